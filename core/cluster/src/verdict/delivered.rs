//! The last message that any node has delivered, as this node knows it.
//!
//! It is not stored: a restarted node learns it from its peers, and a cluster in which no node knows it has just started.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;

use standin_base::time::{Duration, Instant};

use super::opinions::known_kinds;
use crate::api::level::Level;
use crate::api::risks::RECENT_MINUTES;
use crate::api::verdict_types::VerdictStamp;

/// A finding that returns within this time is no news. An address counts as flapping for as long, so flapping is reported once.
const REMEMBERED_FOR: Duration = Duration::from_secs(RECENT_MINUTES * 60);

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Delivered {
    version: u64,
    by: u32,
    level: Level,
    /// The kinds that have been reported, and when the cluster last had each.
    kinds: BTreeMap<String, Instant>,
    learnt: Instant,
}

impl Delivered {
    pub(super) fn new(now: Instant, stamp: &VerdictStamp) -> Self {
        let kinds = known_kinds(&stamp.kinds).map(|kind| (kind, now)).collect();
        Self { version: stamp.version, by: stamp.by, level: stamp.level, kinds, learnt: now }
    }

    pub(super) fn stamp(&self) -> VerdictStamp {
        let kinds = self.kinds.keys().cloned().collect();
        VerdictStamp { version: self.version, by: self.by, level: self.level, kinds }
    }

    pub(super) const fn version(&self) -> u64 {
        self.version
    }

    pub(super) const fn level(&self) -> Level {
        self.level
    }

    pub(super) const fn learnt(&self) -> Instant {
        self.learnt
    }

    pub(super) fn precedes(&self, other: &VerdictStamp) -> bool {
        (self.version, self.by) < (other.version, other.by)
    }

    pub(super) fn covers(&self, kind: &str) -> bool {
        self.kinds.contains_key(kind)
    }

    /// The kinds that still count as reported after a message of this level. A planned stop must not cover a later loss, and
    /// after an all-clear every finding is news.
    pub(super) fn kinds_kept_at(&self, level: Level) -> impl Iterator<Item = &String> {
        let are_kept = level == self.level || level.min(self.level) >= Level::Risk;
        are_kept.then(|| self.kinds.keys()).into_iter().flatten()
    }

    /// Forgets the kinds that have long been absent, so that an old risk does not hide their return.
    pub(super) fn forget_ended_kinds(&mut self, now: Instant, present: &BTreeSet<String>) {
        self.kinds.retain(|kind, seen| {
            if present.contains(kind) {
                *seen = now;
            }
            now.since(*seen) < REMEMBERED_FOR
        });
    }
}
