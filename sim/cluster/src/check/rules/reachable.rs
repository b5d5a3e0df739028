//! Served means reachable: a host whose routes fail, whose uplink is down, or that lacks one of an address's links does
//! not keep the address if another node can serve it.

use standin_cluster::AddressConfig;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::kernel::Interface;

use super::address_checks::Demands;
use crate::check::observe::observer::{Holders, Observer};
use crate::check::observe::reach::working;
use crate::check::{Rule, Verdict};
use crate::daemon::Simulated;
use crate::host;

#[derive(Default)]
pub(super) struct Reachable {
    looked: u64,
}

impl Rule for Reachable {
    const NAME: &'static str = "reachability";
    const PROMISE: &'static str = "A host leaves an address that clients cannot reach there to another node.";

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let Some(from) = seen.horizon(world.now()) else { return Ok(()) };
        let reach = |host| &seen.hosts.get(host).eligibility.reach;
        if seen.hosts.running.iter().all(|host| reach(host).is_flawless(from)) {
            return Ok(());
        }
        let Some((nodes, file)) = seen.agreed(from) else { return Ok(()) };
        let Some(other) = nodes.iter().find(|other| seen.is_eligible(*other, from)) else { return Ok(()) };
        self.looked += 1;
        for (address, holders) in seen.addresses(world) {
            if let Holders::One(host) = holders.value
                && holders.since <= from
                && nodes.contains(host)
                && !world.is_added_by_hand(host, address)
                && let Some(obstacle) = reach(host).obstacle(address, from)
                && Demands::of(seen, file, address).are_met(other, from)
            {
                let what = format!("{host} keeps {address} {obstacle}, although {other} can serve it");
                return Err(Violation::liveness("holder-is-reachable", what));
            }
        }
        Ok(())
    }

    fn healed(&mut self, _: &Observer, world: &World<impl Simulated>) -> Verdict {
        for host in world.members() {
            let kernel = &world.host(host).kernel;
            for AddressConfig { address, links, .. } in &host::files(world, host).config.addresses {
                let has_it =
                    |interface: &Interface| interface.addresses.iter().any(|it| it.address == *address);
                let served =
                    links.iter().filter(|link| working(kernel, &link.interfaces).any(has_it)).count();
                if (1..links.len()).contains(&served) && !world.is_added_by_hand(host, *address) {
                    let what =
                        format!("after healing {host} has {address} on {served} of {} links", links.len());
                    return Err(Violation::liveness("holder-is-reachable", what));
                }
            }
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
