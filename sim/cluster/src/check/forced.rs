//! When a forced quorum must be refused.

use standin_cluster::Notice;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::super::host;
use super::host_set::HostSet;
use super::observer::{Daemon, Observer};
use super::{Rule, Verdict};
use crate::daemon::Simulated;

#[derive(Default)]
pub(super) struct Refusals {
    /// The hosts that were an undisturbed majority at the last tick, and its time.
    majority: (HostSet, Moment),
    looked: u64,
}

impl Rule for Refusals {
    const NAME: &'static str = "forced-quorum";
    const PROMISE: &'static str = "No quorum is forced beside a majority, or while another host answers.";

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        let Notice::QuorumForced { probed, .. } = notice else { return Ok(()) };
        self.looked += 1;
        let (majority, at) = self.majority;
        let why = if majority.contains(host) && seen.hosts.get(host).daemon.was(Daemon::Running, at) {
            "it is part of a majority"
        } else if *probed && host::activity(world, host).is_some_and(|it| it.unanswered_probes == 0) {
            "another host answers for an address"
        } else {
            return Ok(());
        };
        Err(Violation::safety("force-is-refused", format!("{host} has forced a quorum, although {why}")))
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let is_asked = |host| host::activity(world, host).is_some_and(|it| !it.unanswered.is_empty());
        let from = seen.horizon(world.now()).filter(|_| world.members().any(is_asked));
        let steady = from.and_then(|from| Some(seen.agreed(from)?.0 & seen.hosts.steady(from)));
        let majority = steady.filter(|steady| seen.membership.is_majority(*steady));
        self.majority = (majority.unwrap_or_default(), world.now());
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
