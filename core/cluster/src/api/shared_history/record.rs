//! What one node has seen of one event. All times are microseconds since 1970, by that node's clock.

use core::net::IpAddr;

use standin_base::reader::Reader;
use standin_leases::addresses::history::MoveStage;

use super::account::EventDowntime;
use super::address_set::{AddressSet, Fingerprint};
use crate::api::cause::{Cause, CauseLabel};

/// The most addresses of one record. More get several.
pub(super) const ADDRESSES_MAX: usize = 8_192;
/// The longest cause, in bytes of its words.
pub(super) const CAUSE_BYTES_MAX: usize = 2_048;
/// No time or duration is larger, so sums of a few cannot overflow. It is 36,000 years.
pub(super) const TIME_MAX: i64 = 1 << 60;

/// A node that holds addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Holder {
    pub(super) host: IpAddr,
    /// The number that the node had then.
    pub(super) number: Option<u32>,
    /// The serial under which it holds them, if the author knows that.
    pub(super) serial: Option<u64>,
}

/// Names a record, and orders all records in the same way on every node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct RecordId {
    pub(super) sequence: i64,
    pub(super) fingerprint: u64,
}

/// Only its cause and its label can differ between the nodes that have a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) author: IpAddr,
    /// When it was written, but above the sequence of every record that the author had. So a clock that is wrong, or is set
    /// back, does not make new records look old.
    pub(super) sequence: i64,
    pub(super) addresses: AddressSet,
    pub(super) from: Option<Holder>,
    pub(super) to: Option<Holder>,
    pub(super) began: i64,
    /// When the author saw `to` serve them, or ceased to wait for a holder.
    pub(super) ended: i64,
    pub(super) downtime: EventDowntime,
    /// The outage that it opens may have begun at any time between `began` and `ended`.
    pub(super) may_be_later: bool,
    pub(super) stage: MoveStage,
    pub(super) had_quorum: bool,
    /// The author has only found the result, so the event began before `began`.
    pub(super) is_found: bool,
    /// If the author may have missed the beginning: until when its previous daemon would have recorded that.
    pub(super) observed_until: Option<i64>,
    pub(super) cause: Cause,
    pub(super) label: CauseLabel,
    /// This copy lacks private text that the original has.
    pub(super) is_withheld: bool,
}

impl Record {
    pub(super) fn id(&self) -> RecordId {
        let mut fingerprint = Fingerprint::default();
        fingerprint.add_address(self.author);
        fingerprint.add(self.addresses.fingerprint());
        for time in [self.sequence, self.began, self.ended] {
            fingerprint.add(time.cast_unsigned());
        }
        RecordId { sequence: self.sequence, fingerprint: fingerprint.finish() }
    }

    pub(super) fn has_serial(&self) -> bool {
        self.from.iter().chain(&self.to).any(|holder| holder.serial.is_some())
    }

    /// Whether other nodes get it. That its author has lost sight of an address says nothing about the address.
    pub(super) fn is_shared(&self) -> bool {
        self.has_serial() && self.stage != MoveStage::Provisional
    }

    /// Whether it is within the limits. A record from a file or a peer may be anything.
    pub(super) fn is_valid(&self) -> bool {
        let times = [self.sequence, self.began, self.ended, self.observed_until.unwrap_or(0)];
        times.iter().all(|time| (0..=TIME_MAX).contains(time))
            && self.began <= self.ended
            && self.downtime.length().is_none_or(|length| length.0 <= TIME_MAX.cast_unsigned())
            && (1..=ADDRESSES_MAX).contains(&self.addresses.len())
            && is_short(&self.cause)
    }

    pub(super) fn withheld(&self) -> Self {
        let cause = self.cause.withheld();
        Self { is_withheld: self.is_withheld || cause != self.cause, cause, ..self.clone() }
    }

    /// Of two copies, the one with the lower value is kept. A copy is poorer if it has come from a public file, or through a
    /// release that could read only the sentence of its cause.
    pub(super) fn loss(&self) -> impl Ord {
        (self.is_withheld, matches!(self.cause, Cause::Stored(_)), self.label, &self.cause)
    }
}

pub(super) fn is_short(cause: &Cause) -> bool {
    cause.describe(Reader::OPERATOR).len() <= CAUSE_BYTES_MAX
}
