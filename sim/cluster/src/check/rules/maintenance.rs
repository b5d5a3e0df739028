//! A pause lasts from the answer to its command until `resume` or the end of its time, on every node that can know of it;
//! meanwhile no check and no preference moves an address. A daemon that starts drained acquires nothing.

use std::net::IpAddr;

use standin_cluster::Notice;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;

use crate::check::observe::observer::{Holders, Observer};
use crate::check::{Rule, Verdict};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::options::group_of;

#[derive(Default)]
pub(super) struct Maintenance {
    looked: u64,
}

/// Whether nothing but checks, scores and preferences can have made a host release an address during a pause.
fn must_keep(seen: &Observer, world: &World<impl Simulated>, host: HostId, address: IpAddr) -> Option<bool> {
    let from =
        seen.horizon(world.now()).filter(|from| seen.pauses.state(*from, world.now()) == Some(true))?;
    let (nodes, file) = seen.agreed(from)?;
    let (it, group) = (seen.hosts.get(host), group_of(file, address));
    let mut of_group = seen.addresses(world).filter(|(one, _)| group.contains(one));
    Some(
        (nodes & seen.pauses.informed & seen.hosts.steady(from)).contains(host)
            && !group.is_empty()
            && of_group.all(|(one, holders)| {
                holders.was(Holders::One(host), from) && !world.is_added_by_hand(host, one)
            })
            && it.eligibility.is_connected(from)
            && !seen.requests.may_be_drained(host, from)
            && !seen.requests.was_moved(&group),
    )
}

impl Rule for Maintenance {
    const NAME: &'static str = "maintenance";
    const PROMISE: &'static str =
        "A pause and a persistent drain last exactly as long as they were meant to.";

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        if let Notice::Releasing { address } = notice
            && must_keep(seen, world, host, *address) == Some(true)
        {
            let what = format!("{host} releases {address} during a pause, although its link works");
            return Err(Violation::safety("paused-address-stays", what));
        }
        if let Notice::Acquiring { address, .. } = notice
            && seen.requests.is_drained(host, seen.hosts.get(host).started, world.now())
        {
            let what = format!("{host} acquires {address}, although it was to stay drained after its start");
            return Err(Violation::safety("drain-survives-restart", what));
        }
        Ok(())
    }

    fn changed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        // The answer to a command promises that it is in effect.
        if seen.pauses.answered() == Some(world.now()) { self.tick(seen, world) } else { Ok(()) }
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let Some(expected) = seen.pauses.state(world.now(), world.now()) else { return Ok(()) };
        for host in seen.pauses.informed.iter() {
            self.looked += 1;
            if world.host(host).cluster().is_some_and(|machine| machine.is_paused() != expected) {
                let what = match expected {
                    true => format!("{host} is not paused, although the pause has not ended"),
                    false => format!("{host} is paused, although the pause has ended"),
                };
                return Err(Violation::safety("pause-lasts-as-ordered", what));
            }
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
