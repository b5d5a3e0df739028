//! When a daemon of a calm cluster dies and its guard lives, the others do not wait for its lease, whatever the timing.

use standin_base::time::Duration;
use standin_cluster::Notice;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::check::observe::calm::{Calm, Degree};
use crate::check::observe::host_set::HostSet;
use crate::check::observe::observer::{Daemon, Observer};
use crate::check::{Rule, Verdict};
use crate::daemon::Simulated;

/// How soon the addresses are free for other nodes.
const WITHIN: Duration = Duration::from_millis(30);

#[derive(Default)]
pub(super) struct Deaths {
    /// The daemon whose lease is to end, when it died, and the calm before that.
    dead: Option<(HostId, Moment, Calm)>,
    looked: u64,
}

impl Deaths {
    /// The only one of the calm nodes whose daemon has just died, if the others can go on.
    fn victim(seen: &Observer, world: &World<impl Simulated>, nodes: HostSet) -> Option<HostId> {
        let dead = nodes.iter().find(|host| seen.hosts.get(*host).daemon.value == Daemon::Down)?;
        let (survivors, voters) = (nodes.without(dead), seen.membership.settled()?);
        let is_well = |host: HostId| {
            let there = world.host(host);
            there.awake()
                && !there.drops_datagrams()
                && there.datagram_fault().is_none()
                && world.firewall(host).is_none()
        };
        let applies = seen.hosts.running == survivors
            && seen.hosts.are_well
            && nodes.iter().all(is_well)
            && seen.hosts.get(dead).stopping.is_none()
            && !world.is_guard_killed(dead)
            && (survivors.is_majority_of(voters) || voters.len() == 2 && !survivors.is_empty());
        applies.then_some(dead)
    }
}

impl Rule for Deaths {
    const NAME: &'static str = "deaths";
    const PROMISE: &'static str = "The lease of a killed daemon ends within 30 ms.";

    fn changed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        if let Some(calm) = seen.calms.current(Degree::Still)
            && calm.had_one_fault(seen)
            && seen.stepped == world.now()
        {
            self.dead = Self::victim(seen, world, calm.nodes).map(|host| (host, world.now(), calm));
        }
        Ok(())
    }

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        _: HostId,
        notice: &Notice,
    ) -> Verdict {
        if let (Notice::LeaseEnded { at, .. }, Some((host, died, _))) = (notice, self.dead)
            && *at == seen.layout.address(host)
            && world.now().since(died) <= WITHIN
        {
            self.looked += 1;
            self.dead = None;
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        if let Some((host, died, calm)) = self.dead.take_if(|(_, died, _)| world.now().since(*died) > WITHIN)
            && calm.had_one_fault(seen)
        {
            let what =
                format!("the daemon of {host} was killed at {died}, and its lease has outlasted {WITHIN}");
            return Err(Violation::liveness("death-ends-lease", what));
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
