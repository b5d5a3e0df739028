//! Served means reachable: a host whose routes fail, whose uplink is down, or that lacks one of an address's links does
//! not keep the address if another node can serve it.

use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::{AddressConfig, Config};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::kernel::{Interface, Kernel};
use standin_sim_engine::world::time::Moment;

use super::super::host;
use super::address_checks::Demands;
use super::observer::{Holders, Observer};
use super::timeline::{Lingering, Since, before};
use super::{Rule, Verdict};
use crate::daemon::Simulated;

/// For how long a host tries to install a route.
const TRIES: Duration = Duration::from_secs(2);
/// The longest time for which it then withholds the address.
const WITHHELD_MAX: Duration = Duration::from_secs(601);

/// What keeps clients from reaching addresses on one host.
#[derive(Clone, Debug, Default)]
pub(super) struct Reach {
    lacks_uplink: Since<bool>,
    /// Beacons may show that its switch port is dead.
    pub(super) may_be_cut_off: Since<bool>,
    /// The first address that is on several links, of which one is down.
    lacks_link: Since<Option<IpAddr>>,
    /// The first address whose routes failed when they were last tried.
    lacks_routes: Since<Option<IpAddr>>,
    withholds: Lingering,
}

impl Reach {
    pub(super) fn follow(&mut self, world: &World<impl Simulated>, host: HostId, file: &Config) {
        let (now, kernel) = (world.now(), &world.host(host).kernel);
        self.lacks_uplink.set(now, host::faults(world, host).lacks_uplink);
        let lacks_link = |one: &&AddressConfig| {
            one.links.iter().any(|link| working(kernel, &link.interfaces).next().is_none())
        };
        self.lacks_link.set(now, file.addresses.iter().find(lacks_link).map(|one| one.address));
        let unrouted = host::activity(world, host).and_then(|activity| activity.unrouted);
        self.lacks_routes.set(now, unrouted);
        self.withholds.update(now, unrouted.is_some(), WITHHELD_MAX);
    }

    /// Whether it has surely withheld no address since `from`.
    pub(super) fn is_flawless(&self, from: Moment) -> bool {
        self.lacks_uplink.was(false, from)
            && self.may_be_cut_off.was(false, from)
            && self.lacks_link.was(None, from)
            && !self.withholds.applies(from)
    }

    /// Why clients have surely not reached an address here since `from`.
    fn obstacle(&self, address: IpAddr, from: Moment) -> Option<&'static str> {
        match () {
            () if self.lacks_uplink.was(true, from) => Some("without an uplink"),
            () if self.lacks_link.was(Some(address), from) => Some("without one of its links"),
            () if self.lacks_routes.was(Some(address), before(from, TRIES)?) => Some("without its routes"),
            () => None,
        }
    }
}

fn working<'k>(kernel: &'k Kernel, names: &'k [String]) -> impl Iterator<Item = &'k Interface> {
    names.iter().filter_map(|name| kernel.interface(name)).filter(|interface| interface.is_up())
}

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
