//! Turns the machine's entries, one for each address, into records of the addresses that went the same way together.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Duration;
use standin_leases::addresses::history::MoveStage;

use super::account::EventDowntime;
use super::address_set::AddressSet;
use super::record::{ADDRESSES_MAX, Holder, Record, TIME_MAX, is_short};
use crate::api::cause::UnixMicros;
use crate::api::host::MoveRecord;

/// Equal entries that began within so many microseconds share a record.
const TOGETHER: u64 = 1_000_000;
/// An entry may join one of so many latest groups: one for each node and serial of a failover.
const JOINABLE: usize = 256;
/// The machine records a move two seconds after it, so a daemon's last moments leave no record. In microseconds.
const UNRECORDED: i64 = 3_000_000;

#[derive(Clone, Debug)]
pub(super) struct Grouping {
    own: IpAddr,
    observed_until: Option<i64>,
    /// For each address that is not served: the record which says so.
    openings: BTreeMap<IpAddr, Arc<Record>>,
    no_addresses: AddressSet,
}

struct Group {
    record: Record,
    first_began: i64,
    shortest: Option<Duration>,
    addresses: Vec<IpAddr>,
}

impl Grouping {
    pub(super) fn new(own: IpAddr, observed_until: Option<UnixMicros>) -> Self {
        Self {
            own,
            observed_until: observed_until.map(|time| clamp(time.0.saturating_sub(UNRECORDED))),
            openings: BTreeMap::new(),
            no_addresses: AddressSet::default(),
        }
    }

    /// The records, without their sequence. Those of one address keep their order.
    pub(super) fn group(&mut self, moves: &[MoveRecord]) -> Vec<Record> {
        let mut groups: Vec<Group> = Vec::new();
        let mut first_allowed: BTreeMap<IpAddr, usize> = BTreeMap::new();
        for entry in moves {
            let Some(mut draft) = self.draft(entry) else { continue };
            self.follow_outage(entry.address, &mut draft);

            let first = first_allowed.entry(entry.address).or_default();
            let mut joinable = (*first..groups.len()).rev().take(JOINABLE);
            let index = joinable.find(|index| groups[*index].accepts(&draft)).unwrap_or(groups.len());
            *first = index + 1;
            match groups.get_mut(index) {
                Some(group) => group.add(entry.address, &draft),
                None => groups.push(Group::new(entry.address, draft)),
            }
        }
        groups.into_iter().map(Group::finish).collect()
    }

    /// A record without addresses; none for an entry that has only the numbers of its nodes.
    fn draft(&self, entry: &MoveRecord) -> Option<Record> {
        if (entry.from.is_some() && entry.from_address.is_none())
            || (entry.to.is_some() && entry.to_address.is_none())
        {
            return None;
        }
        let from =
            entry.from_address.map(|host| Holder { host, number: entry.from, serial: entry.from_serial });
        let to = entry.to_address.map(|host| Holder { host, number: entry.to, serial: entry.to_serial });

        let length = entry.downtime.map(|length| Duration(length.0.min(TIME_MAX.cast_unsigned())));
        let downtime = match length {
            _ if entry.stage == MoveStage::Provisional => EventDowntime::Unknown,
            _ if to.is_none() => EventDowntime::Ongoing,
            Some(length) if entry.at_least => EventDowntime::AtLeast(length),
            Some(length) if entry.at_most => EventDowntime::AtMost(length),
            Some(length) => EventDowntime::Exact(length),
            None => EventDowntime::Unknown,
        };

        // `moves.json` has no end. It dates an entry without a former holder at the arrival, and any other at the loss.
        let dated = clamp(entry.unix_micros);
        let length = downtime.length().map(|length| length.0.cast_signed());
        let ended = match length {
            _ if entry.ended_micros != 0 => clamp(entry.ended_micros),
            Some(length) if from.is_some() => clamp(dated + length),
            Some(_) | None => dated,
        };
        let began = length.map_or(dated.min(ended), |length| clamp(ended - length));

        let is_found = entry.at_least || (entry.why.is_unobserved() && !entry.at_most);
        Some(Record {
            author: self.own,
            sequence: 0,
            addresses: self.no_addresses.clone(),
            from,
            to,
            began,
            ended,
            downtime,
            may_be_later: entry.at_most && to.is_none(),
            stage: entry.stage,
            had_quorum: entry.had_quorum,
            is_found,
            observed_until: if is_found || from.is_none() { self.observed_until } else { None },
            cause: entry.why.clone(),
            label: entry.cause,
            is_withheld: false,
        })
    }

    /// Makes sure that other nodes learn of both the opening and the end of an outage, if only one of them has a serial.
    fn follow_outage(&mut self, address: IpAddr, draft: &mut Record) {
        if draft.downtime == EventDowntime::Ongoing {
            self.openings.insert(address, Arc::new(draft.clone()));
            return;
        }
        let Some(opening) = self.openings.remove(&address) else { return };
        let (None, Some(to)) = (draft.from, draft.to) else { return };

        if opening.has_serial() {
            // A holder that serves again may do so under its old serial. If it has a new one, its own record says so.
            if to.serial.is_none() && opening.from.is_some_and(|from| from.host == to.host) {
                draft.to = opening.from;
            }
        } else if to.serial.is_some() {
            draft.from = opening.from;
            draft.cause = opening.cause.clone();
            draft.label = opening.label;
            draft.is_found |= opening.is_found;
            if draft.downtime == EventDowntime::Unknown {
                draft.began = draft.began.min(opening.began);
            }
        }
    }
}

impl Group {
    fn new(address: IpAddr, record: Record) -> Self {
        Self {
            first_began: record.began,
            shortest: record.downtime.length(),
            addresses: [address].into(),
            record,
        }
    }

    fn accepts(&self, draft: &Record) -> bool {
        let record = &self.record;
        record.to == draft.to
            && record.from == draft.from
            && self.first_began.abs_diff(draft.began) <= TOGETHER
            && core::mem::discriminant(&record.downtime) == core::mem::discriminant(&draft.downtime)
            && record.may_be_later == draft.may_be_later
            && record.stage == draft.stage
            && record.had_quorum == draft.had_quorum
            && record.is_found == draft.is_found
            && record.label == draft.label
            && record.cause == draft.cause
            && self.addresses.len() < ADDRESSES_MAX
    }

    fn add(&mut self, address: IpAddr, draft: &Record) {
        self.addresses.push(address);
        self.shortest = self.shortest.min(draft.downtime.length());
        self.record.downtime = self.record.downtime.max(draft.downtime);
        self.record.began = self.record.began.min(draft.began);
        self.record.ended = self.record.ended.max(draft.ended);
    }

    /// The downtime must hold for each of the addresses.
    fn finish(self) -> Record {
        let shortest = self.shortest.unwrap_or_default();
        let downtime = match self.record.downtime {
            EventDowntime::Exact(longest) if longest - shortest >= EventDowntime::RESOLUTION => {
                EventDowntime::AtMost(longest)
            }
            EventDowntime::AtLeast(_) => EventDowntime::AtLeast(shortest),
            other @ (EventDowntime::Exact(_)
            | EventDowntime::AtMost(_)
            | EventDowntime::Unknown
            | EventDowntime::Ongoing) => other,
        };

        let cause = if is_short(&self.record.cause) {
            self.record.cause
        } else {
            Some(self.record.cause.withheld()).filter(is_short).unwrap_or_default()
        };
        Record { addresses: self.addresses.into_iter().collect(), downtime, cause, ..self.record }
    }
}

fn clamp(time: i64) -> i64 {
    time.clamp(0, TIME_MAX)
}
