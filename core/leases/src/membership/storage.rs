//! Storing the committed list and the *promise*: the version of the latest proposal that this node has accepted.
//!
//! A node acknowledges a proposal only while the disk has both. So a restart can neither take it back to an earlier list
//! than the one that it acknowledged under, nor make it accept an earlier proposal.
//!
//! The caller does the writing. It gets an `Effect::StoreList`, and reports the result with [`Membership::stored`] or
//! [`Membership::store_failed`]. Only one write runs at a time, because two could end in either order.
//!
//! Whoever changes `Membership::list` or `Membership::promised` calls `invalidate` and then `store_if_due`.
//! `Membership::poll` calls `store_if_due` too, which retries a failed write. A write is identified by its list's *name*, a
//! digest.

use alloc::boxed::Box;
use alloc::vec::Vec;

use standin_base::time::{Duration, Instant};

use super::Membership;
use crate::node_list::NodeList;
use crate::{Effect, Leases, Plant};

/// The pause after a failed write.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// How far the disk is behind this node's list and promise.
///
/// Starting a write clears `dirty` and sets `writing`. A change during the write sets `dirty` again, and so does a failure.
/// `failed_at` stays set during the retries, until one succeeds.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Storage {
    /// Whether the state has changed since the last write began, or that write has failed.
    dirty: bool,
    /// The name of the list that is being written.
    writing: Option<u64>,
    /// When the last write failed; `None` if it succeeded.
    failed_at: Option<Instant>,
}

impl Storage {
    /// Notes that the state has to be written again.
    pub(super) const fn invalidate(&mut self) {
        self.dirty = true;
    }

    /// Whether the disk has the present state.
    pub(super) const fn is_current(&self) -> bool {
        !self.dirty && self.writing.is_none()
    }

    /// Whether the last write has failed.
    pub(super) const fn has_failed(&self) -> bool {
        self.failed_at.is_some()
    }

    fn is_write_due(&self, now: Instant) -> bool {
        let is_pausing = self.failed_at.is_some_and(|failed_at| now.since(failed_at) < RETRY_PAUSE);
        self.dirty && self.writing.is_none() && !is_pausing
    }
}

impl Membership {
    /// Starts a write, if one is needed and possible.
    pub(super) fn store_if_due(&mut self, now: Instant, leases: &Leases, out: &mut Vec<Effect>) {
        if !self.storage.is_write_due(now) {
            return;
        }

        let list = self.list_to_store(leases);
        self.storage.dirty = false;
        self.storage.writing = Some(list.name());
        out.push(Effect::StoreList(Box::new(list)));
    }

    /// The committed list, with the promise if that is later.
    fn list_to_store(&self, leases: &Leases) -> NodeList {
        // Of a proposal, only the version is stored. Its nodes must not count after a restart: it may never be committed.
        // The planted bug, which only tests enable, stores them.
        let mut list = match &self.accepted {
            Some(accepted) if leases.plants.has(Plant::ProposalCountsAtAStart) => accepted.list.clone(),
            _ => self.list.clone(),
        };
        if self.promised > list.version {
            list.promised = self.promised;
        }
        list
    }

    /// Reports that an `Effect::StoreList` has completed: the list with this name is stored durably.
    pub fn stored(&mut self, now: Instant, name: u64, leases: &mut Leases, out: &mut Vec<Effect>) {
        if self.storage.writing != Some(name) {
            return;
        }

        self.storage.writing = None;
        self.storage.failed_at = None;
        // An accepted proposal may have been waiting for this write. If it leads to a pair, the next poll is due at once.
        self.acknowledge_if_ready(now, leases, out);
        self.poll_early_if_pair_begins();

        // The state may have changed again during the write.
        self.store_if_due(now, leases, out);
    }

    /// Reports that an `Effect::StoreList` has failed. This node acknowledges no proposal until a retry has succeeded.
    pub fn store_failed(&mut self, now: Instant, name: u64, leases: &mut Leases, out: &mut Vec<Effect>) {
        // The planted bug takes the failure for a success.
        if leases.plants.has(Plant::FailedWriteIsAcknowledged) {
            self.stored(now, name, leases, out);
            return;
        }
        if self.storage.writing != Some(name) {
            return;
        }

        self.storage.writing = None;
        self.storage.failed_at = Some(now);
        self.storage.invalidate();
    }
}
