//! A host of a pair whose beacons have never passed does not take an address from a partner that is only silent.

use standin_cluster::{AddressState, Notice};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::stability::partner;
use crate::check::observe::never_passed::is_unprotected;
use crate::check::observe::observer::{Daemon, Holders, Link, Observer};
use crate::check::{Rule, Verdict};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::host;

#[derive(Default)]
pub(super) struct Guesses {
    /// When the two hosts had last been in contact for a while.
    met: Option<Moment>,
    looked: u64,
}

impl Rule for Guesses {
    const NAME: &'static str = "guesses";
    const PROMISE: &'static str =
        "A pair whose beacons have never passed leaves an address with its silent holder.";

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let Some(from) = seen.horizon(world.now()) else { return Ok(()) };
        let steady = seen.hosts.steady(from);
        for host in steady.iter() {
            if let Some(other) = partner(seen, host)
                && steady.contains(other)
                && seen.hosts.link(host, other).was(Link::Clear, from)
            {
                self.met = Some(world.now());
            }
        }

        // Other rules trust this file when they excuse a host that waits.
        for (address, holders) in seen.addresses(world) {
            if let Holders::One(host) = holders.value
                && (Moment(1)..=from).contains(&seen.never_passed.since(host))
                && holders.since <= from
                && steady.contains(host)
                && is_unprotected(seen, world, host, address)
                && world
                    .host(host)
                    .cluster()
                    .is_some_and(|it| it.address_state(address) == AddressState::Open)
            {
                self.looked += 1;
                if !host::files(world, host).last_held.contains(&address) {
                    let what =
                        format!("{host} serves {address}, and would not take it again after a power loss");
                    return Err(Violation::liveness("pair-takes-over", what));
                }
            }
        }
        Ok(())
    }

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        let &Notice::Acquiring { address, .. } = notice else { return Ok(()) };
        let Some(other) = partner(seen, host) else { return Ok(()) };
        let follows_rule = |one: HostId| {
            is_unprotected(seen, world, one, address)
                && self.met >= Some(seen.never_passed.since(one))
                && world.clone_of(one).is_none()
        };
        if !follows_rule(host) || !follows_rule(other) {
            return Ok(());
        }

        self.looked += 1;
        let there = seen.hosts.get(other);
        let is_served_there = there.daemon.value == Daemon::Running
            && there.stopping.is_none()
            && world.host(other).cluster().is_some_and(|it| it.address_state(address) == AddressState::Open);
        if is_served_there {
            let what = format!(
                "{host} acquires {address}, which {other} serves, although no beacon has ever passed"
            );
            return Err(Violation::safety("pair-does-not-guess", what));
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
