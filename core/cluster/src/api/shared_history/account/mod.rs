//! The account of what has happened: the only place that interprets records.
//!
//! Addresses that are in the same records form a *class*, and each class is worked out once:
//!
//! 1. `reports` reads each node's records, and names the *tenures* in them: an address on one holder under one serial.
//! 2. `steps` puts the tenures in order by their serials, not by any clock, and gathers the reports of each change.
//! 3. `judging` decides whose cause and whose times count for each step.
//!
//! Then `classes` joins the steps that several classes took together into one event, and `spans` adds up the times.

mod classes;
mod judging;
mod reports;
pub(crate) mod spans;
mod steps;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;
use core::ops::Range;

use standin_base::time::Duration;

use super::address_set::AddressSet;
use crate::api::cause::{Cause, CauseLabel, Downtime, UnixMicros};

/// What has happened to the addresses of a cluster. Nodes with the same records derive the same account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Account {
    events: Vec<AccountEvent>,
    /// The events as they were for single classes.
    details: Vec<Detail>,
    /// For each class, the indices of its details, oldest first.
    classes: Vec<Vec<u32>>,
    class_of: BTreeMap<IpAddr, usize>,
    complete_since: Option<UnixMicros>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Detail {
    event: AccountEvent,
    /// For an ongoing outage: from when on it is certain.
    certain_since: UnixMicros,
}

/// A move, an outage or a repair, of one or more addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccountEvent {
    /// The addresses that went this way together.
    pub addresses: AddressSet,
    /// The own address of the node that had them; none if no earlier holder is known.
    pub from: Option<IpAddr>,
    /// The node that has got them; the same after a repair, or an outage without a move. None while they are not served, or
    /// while this node cannot tell: then the downtime is [unknown](EventDowntime::Unknown).
    pub to: Option<IpAddr>,
    /// The number that the node `from` had then.
    pub from_number: Option<u32>,
    /// The same for the node `to`.
    pub to_number: Option<u32>,
    /// When they went down or left, by the clock of a node that saw it. See [`is_found`](Self::is_found).
    pub began: UnixMicros,
    /// When `to` was seen to serve them.
    pub ended: Option<UnixMicros>,
    /// For how long clients were not served.
    pub downtime: EventDowntime,
    /// The time before or during the event that no node has observed.
    pub unobserved: Option<Range<UnixMicros>>,
    /// No node saw it begin, so it began at some time before `began`.
    pub is_found: bool,
    /// Why it happened, with private text and with whoever ordered it.
    pub cause: Cause,
    /// The cause as the label of the metric that counts moves.
    pub label: CauseLabel,
    /// The node that has recorded the cause, and that its words call "this node".
    pub author: IpAddr,
    /// No failure has forced it, and it was brief.
    pub is_planned: bool,
    /// Other nodes do not have this event, because its record has no serial, or says only that this node has lost sight of the holder.
    pub is_local: bool,
}

/// What is known of a downtime.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
pub enum EventDowntime {
    /// It was measured.
    Exact(Duration),
    /// Clients may have been served for a part of this time.
    AtMost(Duration),
    /// It may have begun earlier.
    AtLeast(Duration),
    /// Nothing.
    Unknown,
    /// It has not ended.
    Ongoing,
}

impl EventDowntime {
    /// Downtimes that differ by less cannot be told apart.
    pub const RESOLUTION: Duration = Downtime::RESOLUTION;

    /// The measured time, or the bound.
    #[must_use]
    pub const fn length(self) -> Option<Duration> {
        match self {
            Self::Exact(length) | Self::AtMost(length) | Self::AtLeast(length) => Some(length),
            Self::Unknown | Self::Ongoing => None,
        }
    }

    /// A time that it has not exceeded.
    const fn upper_bound(self) -> Option<Duration> {
        match self {
            Self::Exact(length) | Self::AtMost(length) => Some(length),
            Self::AtLeast(_) | Self::Unknown | Self::Ongoing => None,
        }
    }
}

impl Account {
    /// All events, oldest first. Each has the downtime of the address that was down longest.
    #[must_use]
    pub fn events(&self) -> &[AccountEvent] {
        &self.events
    }

    /// The events of one address, oldest first, with its own times and downtime.
    pub fn events_of(&self, address: IpAddr) -> impl DoubleEndedIterator<Item = &AccountEvent> {
        self.details_of(self.class_of(address)).map(|detail| &detail.event)
    }

    /// The addresses that the records name, in ascending order.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.class_of.keys().copied()
    }

    /// Addresses with the same number have the same events and spans. None for an address that no record names.
    #[must_use]
    pub fn class_of(&self, address: IpAddr) -> Option<usize> {
        self.class_of.get(&address).copied()
    }

    /// Earlier events have been dropped to make room; none if all are there.
    #[must_use]
    pub const fn complete_since(&self) -> Option<UnixMicros> {
        self.complete_since
    }

    /// The times in which no node has observed some address, ascending and apart.
    #[must_use]
    pub fn unobserved(&self) -> Vec<Range<UnixMicros>> {
        let mut all: Vec<_> = self.events.iter().filter_map(|event| event.unobserved.clone()).collect();
        all.sort_by_key(|time| time.start);

        let mut joined: Vec<Range<UnixMicros>> = Vec::new();
        for time in all {
            match joined.last_mut() {
                Some(last) if time.start <= last.end => last.end = last.end.max(time.end),
                Some(_) | None => joined.push(time),
            }
        }
        joined
    }

    fn details_of(&self, class: Option<usize>) -> impl DoubleEndedIterator<Item = &Detail> {
        let indices = class.map_or(&[][..], |class| &self.classes[class]);
        indices.iter().map(|index| &self.details[*index as usize])
    }
}
