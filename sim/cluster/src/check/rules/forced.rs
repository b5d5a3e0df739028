//! When a forced quorum must be refused, and who votes in it.

use standin_cluster::Notice;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::check::observe::host_set::HostSet;
use crate::check::observe::observer::{Daemon, Link, Observer};
use crate::check::{Rule, Verdict};
use crate::daemon::Simulated;
use crate::host;

#[derive(Default)]
pub(super) struct Refusals {
    /// The hosts that were an undisturbed majority at the last tick, and its time.
    majority: (HostSet, Moment),
    looked: u64,
}

/// What is wrong with the list that a host has just forced.
fn wrong_list(seen: &Observer, host: HostId) -> Option<&'static str> {
    let (old, new, from) = (seen.lists.previous(host)?, seen.lists.of(host)?, seen.horizon(seen.hosts.now)?);
    let survives = |other: HostId| {
        old.list.is_committed()
            && seen.lists.of(other).is_some_and(|its| its.list == old.list)
            && seen.lists.sends_to(&seen.hosts, other, host, from)
            && seen.is_undisturbed(from)
    };
    let is_gone = |other: HostId| {
        seen.hosts.get(host).daemon.was(Daemon::Running, from)
            && seen.hosts.link(host, other).was(Link::Severed, from)
    };
    let lost = old.list.voters().filter(|member| new.list.get(*member).is_none_or(|entry| !entry.votes));
    let majority = old.voters.len() as usize / 2 + 1;
    Some(match () {
        () if new.list.generation() <= old.list.generation() => "begins no later generation",
        () if !new.voters.contains(host) || (old.voters - new.voters).iter().any(survives) => {
            "gives a survivor no vote"
        }
        () if new.voters.without(host).iter().any(|other| !old.voters.contains(other) || is_gone(other)) => {
            "gives a vote to a node that is no surviving voter"
        }
        () if old.list.generation() > 0 => return None,
        () if !new.list.lost().eq(lost) => "misstates the lost nodes",
        () if !new.list.is_earlier_majority(majority) || new.list.is_earlier_majority(majority - 1) => {
            "misstates how many lost nodes are a majority"
        }
        () => return None,
    })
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
        if let Some(why) = wrong_list(seen, host) {
            return Err(Violation::safety("survivors-vote", format!("{host} has forced a list that {why}")));
        }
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
