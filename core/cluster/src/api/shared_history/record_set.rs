//! A set of records with a limit.
//!
//! The set keeps the newest records that fit, and the id of the newest that did not. That mark is merged too. Without it a
//! small old record could slip in behind a dropped one, and the result would depend on the order of merges.

use alloc::collections::btree_map::Entry;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;
use core::ops::Bound;

use super::HistoryDigest;
use super::address_set::AddressSet;
use super::record::{Record, RecordId, TIME_MAX};

/// The most events, however many nodes have recorded each.
pub(super) const EVENTS_MAX: usize = 1_000;
/// The most records. A cluster of more than eight nodes keeps fewer events.
const RECORDS_MAX: usize = 8_000;
/// The most blocks in all different sets of addresses. 5,000 consecutive addresses have 80, and 5,000 scattered ones 5,000.
const BLOCKS_MAX: usize = 200_000;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(from = "Batch", into = "Batch")
)]
pub(super) struct RecordSet {
    records: BTreeMap<RecordId, Arc<Record>>,
    /// This record and all before it have been dropped.
    forgotten: Option<RecordId>,
    digest: HistoryDigest,
}

/// Records on their way into or out of a set. Nothing about them has been checked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(from = "super::json::Document", into = "super::json::Document")
)]
pub(super) struct Batch {
    pub(super) forgotten: Option<RecordId>,
    pub(super) records: Vec<Arc<Record>>,
}

/// What the records of one event have in common, as far as the limit needs to know.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum EventKey {
    Arrival(IpAddr, u64),
    Departure(IpAddr, u64),
    Single(RecordId),
}

impl EventKey {
    fn of(id: RecordId, record: &Record) -> Self {
        if record.from == record.to {
            Self::Single(id)
        } else if let Some(to) = record.to
            && let Some(serial) = to.serial
        {
            Self::Arrival(to.host, serial)
        } else if let Some(from) = record.from
            && let Some(serial) = from.serial
        {
            Self::Departure(from.host, serial)
        } else {
            Self::Single(id)
        }
    }
}

impl RecordSet {
    pub(super) const fn digest(&self) -> HistoryDigest {
        self.digest
    }

    pub(super) const fn forgotten(&self) -> Option<RecordId> {
        self.forgotten
    }

    /// The time since which no record has been dropped. A sequence is ahead of the time once any host's clock has been.
    pub(super) fn complete_since(&self) -> Option<i64> {
        let sequence = self.forgotten?.sequence;
        Some(self.records.values().next().map_or(sequence, |oldest| oldest.ended.min(sequence)))
    }

    pub(super) fn last_sequence(&self) -> i64 {
        self.records.keys().next_back().or(self.forgotten.as_ref()).map_or(0, |id| id.sequence)
    }

    /// The records after this one, or all; oldest first.
    pub(super) fn after(&self, id: Option<RecordId>) -> impl Iterator<Item = (&RecordId, &Arc<Record>)> {
        self.records.range((id.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
    }

    /// Adds the valid records of a batch. Returns whether anything has changed.
    pub(super) fn merge(&mut self, batch: Batch) -> bool {
        // A mark that lies beyond a record of its own batch is damaged, and would erase the history on every node.
        let forgotten = batch.forgotten.filter(|mark| {
            (0..TIME_MAX).contains(&mark.sequence)
                && batch.records.iter().all(|record| record.sequence >= mark.sequence)
        });
        if batch.records.is_empty() && forgotten <= self.forgotten {
            return false;
        }
        let mut has_changed = forgotten > self.forgotten;
        self.forget(forgotten);

        let mut sets: BTreeMap<u64, AddressSet> = BTreeMap::new();
        for record in self.records.values() {
            sets.entry(record.addresses.fingerprint()).or_insert_with(|| record.addresses.clone());
        }

        for mut record in batch.records {
            let id = record.id();
            if Some(id) <= self.forgotten || !record.is_valid() {
                continue;
            }

            // Equal sets of addresses share their memory.
            let known =
                sets.entry(record.addresses.fingerprint()).or_insert_with(|| record.addresses.clone());
            if *known == record.addresses {
                Arc::make_mut(&mut record).addresses = known.clone();
            }
            has_changed |= self.insert(id, record);
        }

        if has_changed {
            self.forget(self.newest_beyond_limit());
            let start = self.forgotten.map_or(0, |id| id.fingerprint);
            let terms = self.records.iter().map(|(id, record)| digest_term(*id, record));
            self.digest = HistoryDigest(terms.fold(start, u64::wrapping_add));
        }
        has_changed
    }

    fn insert(&mut self, id: RecordId, record: Arc<Record>) -> bool {
        match self.records.entry(id) {
            Entry::Vacant(entry) => _ = entry.insert(record),
            Entry::Occupied(entry) if entry.get().loss() <= record.loss() => return false,
            Entry::Occupied(mut entry) => _ = entry.insert(record),
        }
        true
    }

    fn forget(&mut self, until: Option<RecordId>) {
        if until > self.forgotten {
            self.forgotten = until;
            self.records.retain(|id, _| Some(*id) > until);
        }
    }

    fn newest_beyond_limit(&self) -> Option<RecordId> {
        let mut events = BTreeSet::new();
        let mut sets = BTreeSet::new();
        let mut blocks = 0;
        for (newer, (id, record)) in self.records.iter().rev().enumerate() {
            events.insert(EventKey::of(*id, record));
            if sets.insert(record.addresses.fingerprint()) {
                blocks += record.addresses.block_count();
            }

            if events.len() > EVENTS_MAX || newer >= RECORDS_MAX || blocks > BLOCKS_MAX {
                return Some(*id);
            }
        }
        None
    }

    pub(super) fn withheld(&self) -> Self {
        let records = self.records.values().map(|record| Arc::new(record.withheld())).collect();
        Batch { forgotten: self.forgotten, records }.into()
    }
}

/// What a record adds to a digest. A copy without its private text counts as another, so that the original is fetched.
pub(super) fn digest_term(id: RecordId, record: &Record) -> u64 {
    id.fingerprint.rotate_left(record.is_withheld.into())
}

impl From<Batch> for RecordSet {
    fn from(batch: Batch) -> Self {
        let mut set = Self::default();
        set.merge(batch);
        set
    }
}

impl From<RecordSet> for Batch {
    fn from(set: RecordSet) -> Self {
        Self { forgotten: set.forgotten, records: set.records.into_values().collect() }
    }
}
