//! A planted bug: a leader that ignores who holds what.

use standin_base::rng::Rng;
use standin_base::time::Duration;

use super::{Leader, View};
use crate::lists::Addresses;

/// How long an assignment lasts: alternately less than a lease, and long enough for a refusal to be reported.
const PERIODS: [Duration; 2] = [Duration::from_millis(130), Duration::from_secs(3)];

impl Leader {
    /// Gives each node about half of the addresses.
    #[cold]
    pub(super) fn assign_at_random(&mut self, view: &mut View<'_>) {
        let period = PERIODS[(view.now.0 / PERIODS[1].0 % 2) as usize];
        let mut rng = Rng::new(view.now.0 / period.0, self.term.life);
        // The goal depends on what is assigned. If the draws depended on the goal alone, the two could alternate without end.
        let mut all: Addresses = self.goal.iter().flatten().map(|(address, _)| *address).collect();
        for node in self.nodes.values() {
            all.merge(&node.may_hold);
        }
        for &member in view.voters {
            let drawn = all.iter().copied().filter(|_| rng.chance(500_000)).collect();
            self.record_assignment(view, member, drawn);
        }
    }
}
