//! The history that all nodes share, and the one account that is derived from it.
//!
//! Each node writes down what it has seen, and never changes such a record. Nodes exchange their records, so a merge is the
//! union of two sets. Only the [`Account`] decides which records describe the same event, and whom to believe.
//!
//! The host keeps a [`SharedHistory`] beside the machine, so that the machine's snapshots do not grow. The machine only
//! carries the [digests](HistoryDigest) between the nodes.
//!
//! | module | job |
//! |---|---|
//! | `address_set` | thousands of addresses in a few bytes |
//! | `record` `grouping` | one node's record of one event, and how the machine's entries become such records |
//! | `record_set` | the merge, the limits and the digest |
//! | `exchange` `fetching` | what nodes send each other; whom to ask, and when |
//! | `json` | the format of records in files and messages |
//! | `account/` | the interpretation |

pub(crate) mod account;
pub(crate) mod address_set;
pub(crate) mod exchange;
mod fetching;
mod grouping;
#[cfg(feature = "serde")]
mod json;
mod record;
mod record_set;
#[cfg(test)]
mod tests;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;

use self::account::Account;
use self::exchange::{HistoryFetch, HistoryReply, HistoryRequest};
use self::fetching::Fetching;
use self::grouping::Grouping;
use self::record::{Record, TIME_MAX};
use self::record_set::{Batch, RecordSet};
use super::cause::UnixMicros;
use super::host::MoveRecord;

/// No stored history is longer. A longer file must not be parsed.
pub const HISTORY_FILE_BYTES_MAX: usize = 256 << 20;

/// Equal on nodes that have the same shared records. It does not depend on any private text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(transparent))]
pub struct HistoryDigest(pub u64);

/// One node's copy of the cluster's history.
#[derive(Clone, Debug)]
pub struct SharedHistory {
    records: StoredHistory,
    grouping: Grouping,
    fetching: Fetching,
    revision: u64,
}

/// The part of a [`SharedHistory`] that outlasts the daemon. **Its serialised form is a stored format.**
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct StoredHistory {
    shared: RecordSet,
    /// The provisional records, and those without a serial, which cannot be matched with those of other nodes.
    local: RecordSet,
}

impl StoredHistory {
    /// The value for a public file.
    #[must_use]
    pub fn withheld(&self) -> Self {
        Self { shared: self.shared.withheld(), local: self.local.withheld() }
    }

    /// What has happened, according to these records.
    #[must_use]
    pub fn account(&self) -> Account {
        Account::of(&self.shared, &self.local)
    }
}

impl SharedHistory {
    /// The empty history of the node at this address.
    #[must_use]
    pub fn new(own: IpAddr) -> Self {
        Self::resume(own, StoredHistory::default(), None)
    }

    /// Continues a stored history. `observed_until` is the last time at which the previous daemon is known to have had a lease.
    /// If no other node has seen what followed, the account shows the time from then on as unobserved.
    #[must_use]
    pub fn resume(own: IpAddr, stored: StoredHistory, observed_until: Option<UnixMicros>) -> Self {
        Self {
            records: stored,
            grouping: Grouping::new(own, observed_until),
            fetching: Fetching::default(),
            revision: 0,
        }
    }

    /// Adds the entries of a [`Job::RecordMoves`](crate::Job::RecordMoves).
    pub fn record(&mut self, now: UnixMicros, moves: &[MoveRecord]) {
        let drafts = self.grouping.group(moves);
        self.append(drafts.into_iter().map(|draft| Record { sequence: now.0, ..draft }));
    }

    /// Adds the entries of `moves.json`, oldest first. They have no serials, so they stay on this node.
    pub fn import(&mut self, moves: &[MoveRecord]) {
        let drafts = self.grouping.group(moves);
        self.append(drafts.into_iter().map(|draft| Record { sequence: draft.ended, ..draft }));
    }

    /// Raises the sequence of each draft above all that this node knows, and stores it.
    fn append(&mut self, drafts: impl Iterator<Item = Record>) {
        let mut last = self.records.shared.last_sequence().max(self.records.local.last_sequence());
        let mut shared = Vec::new();
        let mut local = Vec::new();
        for draft in drafts {
            last = draft.sequence.max(last.saturating_add(1)).min(TIME_MAX);
            let record = Arc::new(Record { sequence: last, ..draft });
            if record.is_shared() {
                shared.push(record);
            } else {
                local.push(record);
            }
        }

        self.revision += u64::from(self.records.shared.merge(Batch { forgotten: None, records: shared }));
        self.revision += u64::from(self.records.local.merge(Batch { forgotten: None, records: local }));
    }

    /// What the machine must be told, as [`Fact::HistoryDigest`](crate::Fact::HistoryDigest).
    #[must_use]
    pub const fn digest(&self) -> HistoryDigest {
        self.records.shared.digest()
    }

    /// Grows whenever [`stored`](Self::stored) changes.
    #[must_use]
    pub const fn revision(&self) -> u64 {
        self.revision
    }

    /// What the next daemon resumes. It has private text.
    #[must_use]
    pub fn stored(&self) -> StoredHistory {
        self.records.clone()
    }

    /// What has happened. Its cost grows with the events, times the number of addresses whose events differ.
    #[must_use]
    pub fn account(&self) -> Account {
        self.records.account()
    }

    /// Takes in a [`Job::PeerHistory`](crate::Job::PeerHistory).
    pub fn peer_reported(&mut self, peer: IpAddr, digest: Option<HistoryDigest>) {
        self.fetching.peer_reported(peer, digest);
    }

    /// The request to send now, if any. To be called after every change, and at [`next_poll`](Self::next_poll).
    pub fn poll(&mut self, now: Instant) -> Option<HistoryFetch> {
        let next = self.fetching.poll(now, self.digest())?;
        let request = HistoryRequest::new(&self.records.shared, next.after);
        Some(HistoryFetch { peer: next.peer, request })
    }

    /// When to [`poll`](Self::poll) again, which may be in the past; none while there is nothing to fetch.
    #[must_use]
    pub fn next_poll(&self) -> Option<Instant> {
        self.fetching.next_poll(self.digest())
    }

    /// The records that the sender of a request may lack.
    #[must_use]
    pub fn answer(&self, request: &HistoryRequest) -> HistoryReply {
        request.answer(&self.records.shared)
    }

    /// Merges a peer's reply, even a late one.
    pub fn receive(&mut self, now: Instant, from: IpAddr, reply: HistoryReply) {
        self.fetching.replied(now, from, reply.after, reply.continues_after);

        let mut batch = reply.batch;
        batch.records.retain(|record| record.is_shared());
        self.revision += u64::from(self.records.shared.merge(batch));
    }
}
