//! What keeps clients from reaching the addresses on a host: its uplink, its links, its routes and its `holder-endpoint`.

use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::{AddressConfig, Config};
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::kernel::{Interface, Kernel};
use standin_sim_engine::world::time::Moment;

use super::timeline::{Lingering, Since, before};
use crate::daemon::Simulated;
use crate::host;

/// For how long a host tries to install a route.
const TRIES: Duration = Duration::from_secs(2);
/// The longest time for which it then withholds the address.
const WITHHELD_MAX: Duration = Duration::from_secs(601);
/// For how long a daemon waits for the port of its `holder-endpoint`.
const ENDPOINT_GRACE: Duration = Duration::from_secs(5);

/// What keeps clients from reaching addresses on one host.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reach {
    lacks_uplink: Since<bool>,
    /// An interface with a link lacks the host's own address.
    pub(crate) lacks_own_address: Since<bool>,
    /// Beacons may show that its switch port is dead.
    pub(crate) may_be_cut_off: Since<bool>,
    /// The first address that is on several links, of which one is down.
    lacks_link: Since<Option<IpAddr>>,
    /// The first address whose routes failed when they were last tried.
    lacks_routes: Since<Option<IpAddr>>,
    withholds: Lingering,
    /// The start of the daemon whose `holder-endpoint` does not listen.
    lacks_endpoint: Since<Option<u32>>,
}

impl Reach {
    pub(crate) fn follow(&mut self, world: &World<impl Simulated>, host: HostId, file: &Config) {
        let (now, kernel) = (world.now(), &world.host(host).kernel);
        self.lacks_uplink.set(now, host::faults(world, host).lacks_uplink);
        let lacks_link = |one: &&AddressConfig| {
            one.links.iter().any(|link| working(kernel, &link.interfaces).next().is_none())
        };
        self.lacks_link.set(now, file.addresses.iter().find(lacks_link).map(|one| one.address));
        let unrouted = host::activity(world, host).and_then(|activity| activity.unrouted);
        self.lacks_routes.set(now, unrouted);
        self.withholds.update(now, unrouted.is_some(), WITHHELD_MAX);
        let is_blocked = host::faults(world, host).blocks_endpoint;
        self.lacks_endpoint.set(now, is_blocked.then_some(world.host(host).lives));
    }

    /// Whether its `holder-endpoint` does not listen, and its daemon need not have reported that by `at`.
    pub(crate) fn awaits_endpoint(&self, at: Moment) -> bool {
        self.lacks_endpoint.value.is_some() && at < self.lacks_endpoint.since + ENDPOINT_GRACE
    }

    pub(crate) fn has_uplink(&self, from: Moment) -> bool {
        self.lacks_uplink.was(false, from)
    }

    /// Whether it has surely withheld no address since `from`.
    pub(crate) fn is_flawless(&self, from: Moment) -> bool {
        self.lacks_uplink.was(false, from)
            && self.lacks_own_address.was(false, from)
            && self.may_be_cut_off.was(false, from)
            && self.lacks_link.was(None, from)
            && self.lacks_endpoint.was(None, from)
            && !self.withholds.applies(from)
    }

    /// Why clients have surely not reached an address here since `from`.
    pub(crate) fn obstacle(&self, address: IpAddr, from: Moment) -> Option<&'static str> {
        match () {
            () if self.lacks_uplink.was(true, from) => Some("without an uplink"),
            () if self.lacks_link.was(Some(address), from) => Some("without one of its links"),
            () if self.lacks_endpoint.value.is_some() && !self.awaits_endpoint(from) => {
                Some("without its `holder-endpoint`")
            }
            () if self.lacks_routes.was(Some(address), before(from, TRIES)?) => Some("without its routes"),
            () => None,
        }
    }
}

pub(crate) fn working<'k>(kernel: &'k Kernel, names: &'k [String]) -> impl Iterator<Item = &'k Interface> {
    names.iter().filter_map(|name| kernel.interface(name)).filter(|interface| interface.is_up())
}
