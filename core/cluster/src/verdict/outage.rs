//! For how long an outage has lasted.
//!
//! A node that is cut off sees an outage although others serve, but no running node misses a real one. So the shortest time
//! counts, among the nodes that have run throughout.

use standin_base::time::{Duration, Instant};

use super::lasting::OUTAGE_AFTER;
use super::opinions::Opinions;
use crate::api::level::Level;
use crate::api::verdict_types::{OutageLength, SeenOutage};

/// Nodes notice the beginning and the end of an outage up to a second late each, so one that is reported may look this short
/// to another node.
const SHORTEST_REPORTED: Duration = Duration(OUTAGE_AFTER.0 - Duration::from_secs(2).0);

/// Adds up the time for which this node has seen the cluster in an outage.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct OutageMeter {
    seen: SeenOutage,
    /// The last assessment, if it has found an outage.
    counted_until: Option<Instant>,
}

/// A daemon does not know what happened before its start.
impl Default for OutageMeter {
    fn default() -> Self {
        Self { seen: SeenOutage { micros: 0, is_partial: true }, counted_until: None }
    }
}

impl OutageMeter {
    pub(super) fn follow(&mut self, now: Instant, level: Level) {
        if let Some(from) = self.counted_until {
            self.seen.micros += now.since(from).as_micros();
        }
        self.counted_until = (level == Level::Outage).then_some(now);
        self.seen.is_partial |= level == Level::Unknown;
    }

    /// This node has stalled.
    pub(super) const fn lose_sight(&mut self) {
        self.seen.is_partial = true;
        self.counted_until = None;
    }

    /// Clients have been served for a while, and no message has to mention the past any more.
    pub(super) fn reset(&mut self) {
        self.seen = SeenOutage::default();
    }

    pub(super) fn is_reset(&self) -> bool {
        self.seen == SeenOutage::default()
    }

    /// None while the outage lasts.
    pub(super) fn seen(&self) -> Option<SeenOutage> {
        self.counted_until.is_none().then_some(self.seen)
    }

    /// What all nodes together know.
    pub(super) fn length(&self, opinions: &Opinions<'_>) -> OutageLength {
        let all = || opinions.outages_seen_by_peers().chain(self.seen());
        let shortest = all().filter(|seen| !seen.is_partial).map(|seen| Duration(seen.micros)).min();
        let longest = all().map(|seen| Duration(seen.micros)).max();

        match (shortest, longest) {
            (Some(length), _) if length < SHORTEST_REPORTED => OutageLength::Refuted,
            (Some(length), _) => OutageLength::About(length),
            (None, Some(length)) if length >= SHORTEST_REPORTED => OutageLength::AtLeast(length),
            (None, _) => OutageLength::Unknown,
        }
    }
}
