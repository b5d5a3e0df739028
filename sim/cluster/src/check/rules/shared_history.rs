//! After the faults have ended, all nodes have the same shared history.

use standin_base::time::Duration;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;

use crate::check::observe::observer::Observer;
use crate::check::{Rule, Verdict};
use crate::daemon::Simulated;
use crate::host::{files, shared_history};

/// A new record has reached all nodes within this time, even if a fetch has failed just before.
const SPREADS_WITHIN: Duration = Duration::from_secs(12);

#[derive(Default)]
pub(super) struct SharedHistory {
    looked: u64,
}

impl Rule for SharedHistory {
    const NAME: &'static str = "shared-history";
    const PROMISE: &'static str = "Once the faults end, all nodes have the same history.";

    fn healed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let mut digests = Vec::new();
        for host in world.members() {
            let is_node = files(world, host).config.nodes.contains(&seen.layout.address(host));
            let keeper = shared_history::keeper(world, host);
            let Some(history) = &keeper.history else { continue };
            if !is_node || !world.host(host).runs() {
                continue;
            }

            // An address may fail back at the very end of a run.
            if world.now().since(keeper.changed) < SPREADS_WITHIN {
                return Ok(());
            }
            digests.push((host, history.digest()));
        }

        for [(one, digest), (other, other_digest)] in digests.array_windows() {
            self.looked += 1;
            if digest != other_digest {
                let what = format!("after healing {one} and {other} have different histories");
                return Err(Violation::liveness("histories-are-equal", what));
            }
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
