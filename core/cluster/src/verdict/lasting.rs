//! For how long the cluster's level and its kinds of findings have lasted, and how long they must.
//!
//! A level that alternates with worse ones has lasted too, and so has an improvement that alternates with better ones.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;

use standin_base::time::{Duration, Instant};

use crate::api::level::Level;

/// Longer than a failover.
pub(super) const OUTAGE_AFTER: Duration = Duration::from_secs(5);
/// Longer than a daemon needs to start. It also applies to any improvement.
pub(super) const RISK_AFTER: Duration = Duration::from_secs(30);
/// Maintenance is news only if it may have been forgotten.
const MAINTENANCE_AFTER: Duration = Duration::from_secs(3_600);

const LEVELS: [Level; 6] =
    [Level::Healthy, Level::Starting, Level::Maintenance, Level::Risk, Level::Unknown, Level::Outage];

/// Since when each condition has held. One that does not hold now has no entry.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Lasting {
    at_least: BTreeMap<Level, Instant>,
    at_most: BTreeMap<Level, Instant>,
    kinds: BTreeMap<String, Instant>,
    /// This node's own level is an outage.
    own_outage: Option<Instant>,
}

impl Lasting {
    /// Takes in the cluster's level and kinds, and this node's own level.
    pub(super) fn follow(&mut self, now: Instant, level: Level, kinds: &BTreeSet<String>, own: Level) {
        self.at_least.retain(|bound, _| level >= *bound);
        self.at_most.retain(|bound, _| level <= *bound);
        for bound in LEVELS {
            if level >= bound {
                self.at_least.entry(bound).or_insert(now);
            }
            if level <= bound {
                self.at_most.entry(bound).or_insert(now);
            }
        }

        self.kinds.retain(|kind, _| kinds.contains(kind));
        for kind in kinds {
            self.kinds.entry(kind.clone()).or_insert(now);
        }

        self.own_outage = (own == Level::Outage).then(|| self.own_outage.unwrap_or(now));
    }

    /// When a change for the worse to this level is due.
    pub(super) fn due(&self, level: Level) -> Option<Instant> {
        let wait = if level == Level::Outage { OUTAGE_AFTER } else { wait_for_findings(level) };
        Some(*self.at_least.get(&level)? + wait)
    }

    /// When a new kind of finding is due, if the level stays.
    pub(super) fn kind_due(&self, kind: &str, level: Level) -> Option<Instant> {
        Some(*self.kinds.get(kind)? + wait_for_findings(level))
    }

    /// Since when the level has been no worse than this.
    pub(super) fn at_most(&self, level: Level) -> Option<Instant> {
        self.at_most.get(&level).copied()
    }

    pub(super) const fn own_outage(&self) -> Option<Instant> {
        self.own_outage
    }
}

/// During an outage, findings come and go as nodes try to take over. So a further one waits like a risk.
fn wait_for_findings(level: Level) -> Duration {
    if level == Level::Maintenance { MAINTENANCE_AFTER } else { RISK_AFTER }
}
