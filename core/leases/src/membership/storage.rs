//! Storing the committed list and the promised version, one write at a time.

use alloc::boxed::Box;
use alloc::vec::Vec;

use standin_base::time::{Duration, Instant};

use super::Membership;
use crate::{Effect, Leases, Plant};

/// The pause after a failed write.
const RETRY: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Storage {
    /// The state has changed since the last write began, or that write has failed.
    dirty: bool,
    /// The name of the list that is being written. Two writes at once could end in either order.
    writing: Option<u64>,
    /// When the last write failed; `None` if it succeeded.
    failed_at: Option<Instant>,
}

impl Storage {
    pub(super) const fn invalidate(&mut self) {
        self.dirty = true;
    }

    /// Whether the disk has the present state.
    pub(super) const fn is_current(&self) -> bool {
        !self.dirty && self.writing.is_none()
    }

    pub(super) const fn has_failed(&self) -> bool {
        self.failed_at.is_some()
    }
}

impl Membership {
    /// Starts a write, if one is needed and possible.
    pub(super) fn store(&mut self, now: Instant, leases: &Leases, out: &mut Vec<Effect>) {
        let Storage { dirty, writing, failed_at } = &mut self.storage;
        if !*dirty || writing.is_some() || failed_at.is_some_and(|at| now.since(at) < RETRY) {
            return;
        }
        let mut list = match &self.accepted {
            Some((proposal, _)) if leases.plants.has(Plant::ProposalCountsAtAStart) => proposal.clone(),
            _ => self.list.clone(),
        };
        if self.promised > list.made {
            list.promised = self.promised;
        }
        (*dirty, *writing) = (false, Some(list.name()));
        out.push(Effect::Keep(Box::new(list)));
    }

    /// Reports that an [`Effect::Keep`] has completed: the list with this name is stored durably.
    pub fn stored(&mut self, now: Instant, name: u64, leases: &mut Leases, out: &mut Vec<Effect>) {
        if self.storage.writing.take_if(|writing| *writing == name).is_some() {
            self.storage.failed_at = None;
            self.acknowledge(now, leases, out);
            self.hasten_pair();
            self.store(now, leases, out);
        }
    }

    /// Reports that an [`Effect::Keep`] has failed. This node acknowledges no proposal until a retry has succeeded.
    pub fn store_failed(&mut self, now: Instant, name: u64, leases: &mut Leases, out: &mut Vec<Effect>) {
        if leases.plants.has(Plant::FailedWriteIsAcknowledged) {
            self.stored(now, name, leases, out);
        } else if self.storage.writing.take_if(|writing| *writing == name).is_some() {
            (self.storage.dirty, self.storage.failed_at) = (true, Some(now));
        }
    }
}
