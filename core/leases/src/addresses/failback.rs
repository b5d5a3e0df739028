//! Tracks the cluster's start-up, during which each node that arrives gets its share of the addresses at once.
//!
//! *Failback* moves a served address to a node that has become available. It interrupts clients, so afterwards it happens only if
//! it is configured. Without the exception for the start-up, the nodes that happen to start first would keep all addresses.
//!
//! Each machine keeps one `Failback` with its placement: `placement/assignment.rs` in `core/cluster`, and
//! `machine/who_serves` in `core/ctdb`. Until `has_started`, it sets `Policy::failback` whatever the configuration says. The
//! nodes report `has_started` to each other, so one that restarts does not begin a second start-up.
//!
//! The start-up ends three seconds after the last node has arrived, or after two minutes. `preempt = false` holds during it
//! too, so that a replica which boots second is not promoted. Hosts that boot together follow their priorities nonetheless,
//! because the leader first waits for the nodes that it hears.

use standin_base::time::{Duration, Instant};

/// The longest that a cluster counts as starting.
const STARTUP_MAX: Duration = Duration::from_secs(120);
/// How long it counts as starting once all nodes have arrived.
const STARTUP_AFTER_ALL: Duration = Duration::from_secs(3);

/// Tracks the cluster's start-up.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Failback {
    /// Whether the start-up is over. It never begins again.
    started: bool,
    /// When the start-up ends, or `None` until this node has had a lease.
    startup_ends: Option<Instant>,
}

impl Failback {
    /// Whether the start-up is over: from then on addresses stay where they are, unless failback is configured.
    pub const fn has_started(&self) -> bool {
        self.started
    }

    /// Ends the start-up, because another node reports that it is over.
    pub const fn set_started(&mut self) {
        self.started = true;
    }

    /// Ends the start-up when it is due. Every node calls this while it has a lease, because any may lead next.
    ///
    /// `all_arrived` is the caller's judgement, from the nodes' reports, that no node is still to come.
    pub fn poll_startup(&mut self, now: Instant, all_arrived: bool) {
        let ends = self.startup_ends.get_or_insert(now + STARTUP_MAX);
        if all_arrived {
            *ends = (*ends).min(now + STARTUP_AFTER_ALL);
        }

        if now >= *ends {
            self.started = true;
        }
    }
}
