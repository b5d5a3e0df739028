//! A planted bug: a leader that ignores who holds what.

use standin_base::rng::Rng;
use standin_base::time::Duration;

use super::{Leader, View};

/// How long an assignment lasts: alternately less than a lease, and long enough for a refusal to be reported.
const PERIODS: [Duration; 2] = [Duration::from_millis(130), Duration::from_secs(3)];

impl Leader {
    /// Gives each node about half of the addresses.
    #[cold]
    pub(super) fn assign_at_random(&mut self, view: &mut View<'_>) {
        let period = PERIODS[(view.now.0 / PERIODS[1].0 % 2) as usize];
        let mut rng = Rng::new(view.now.0 / period.0, self.term.life);
        for &member in view.voters {
            let all = self.goal.iter().flatten().map(|(address, _)| *address);
            let drawn = all.filter(|_| rng.chance(500_000)).collect();
            self.record_assignment(view, member, drawn);
        }
    }
}
