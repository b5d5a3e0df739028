//! The cluster's start-up, during which each node that arrives gets its share at once.

use standin_base::time::{Duration, Instant};

/// The longest that a cluster counts as starting.
const STARTUP_MAX: Duration = Duration::from_secs(120);
/// How long it counts as starting once all nodes have arrived.
const STARTUP_AFTER_ALL: Duration = Duration::from_secs(3);

/// Tracks the cluster's start-up.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Failback {
    started: bool,
    startup_ends: Option<Instant>,
}

impl Failback {
    /// Whether the start-up is over: from then on addresses stay where they are, unless failback is configured.
    pub const fn has_started(&self) -> bool {
        self.started
    }

    /// Another node reports that the start-up is over.
    pub const fn set_started(&mut self) {
        self.started = true;
    }

    /// Called while this node has a lease. Every node tracks the start-up, because any may lead next.
    pub fn poll_startup(&mut self, now: Instant, all_arrived: bool) {
        let ends = self.startup_ends.get_or_insert(now + STARTUP_MAX);
        if all_arrived {
            *ends = (*ends).min(now + STARTUP_AFTER_ALL);
        }
        self.started |= now >= *ends;
    }
}
