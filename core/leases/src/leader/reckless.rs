//! A deliberate bug for the simulator: a leader that assigns addresses at random, also to several nodes at once.
//!
//! It shows that safety does not depend on the leader. Each node also needs the voters' permit for an address, or in a pair
//! its partner's consent, and that alone must prevent split brain. No daemon runs this code.
//!
//! # Context
//!
//! If `is_planted`, `assignments.rs` calls `assign_at_random` in place of the real plan. That reads the
//! leader's `goal` (the node that should hold each address) and each node's `may_hold` (the addresses that it may hold
//! already). `record_assignment` queues an assignment for a node with a lease, unless it would change nothing. A *permit*
//! is a majority's reservation of one address for one node: see `admission.rs`.

use standin_base::rng::Rng;
use standin_base::time::Duration;

use super::{Leader, View};
use crate::lists::Addresses;
use crate::{Plant, Plants};

/// A time between two draws that is shorter than a lease.
const SHORT_PERIOD: Duration = Duration::from_millis(130);
/// A time between two draws that is long enough for a node to report a refusal.
const LONG_PERIOD: Duration = Duration::from_secs(3);
/// The chance that a node is assigned an address, in parts per million.
const CHANCE: u32 = 500_000;

/// Whether the planted bug is one of those that need this leader.
///
/// With the first, the tests must still pass. The other two also break the permits, so the tests must fail.
pub(super) fn is_planted(plants: Plants) -> bool {
    plants.has(Plant::RecklessLeader)
        || plants.has(Plant::RecklessLeaderIsObeyed)
        || plants.has(Plant::LeaseOutlastsPermit)
}

impl Leader {
    /// Assigns each voter about half of the addresses, whoever holds them.
    #[cold]
    pub(super) fn assign_at_random(&mut self, view: &mut View<'_>) {
        // Phases with short and with long periods alternate. All rounds within a period have the same seed.
        let phase = view.now.0 / LONG_PERIOD.0;
        let period = if phase.is_multiple_of(2) { SHORT_PERIOD } else { LONG_PERIOD };
        // The leader's incarnation, a number that changes with each of its leases, varies the draws.
        let mut rng = Rng::new(view.now.0 / period.0, self.term.incarnation);

        // The goal depends on what is assigned. If the draws depended on the goal alone, the two could alternate without end.
        let mut addresses: Addresses = self.goal.iter().flatten().map(|(address, _)| *address).collect();
        for node in self.nodes.values() {
            addresses.merge(&node.may_hold);
        }

        for &member in view.voters {
            let mut drawn = Addresses::new();
            for &address in &addresses {
                if rng.chance(CHANCE) {
                    drawn.insert(address);
                }
            }
            self.record_assignment(view, member, drawn);
        }
    }
}
