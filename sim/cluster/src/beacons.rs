//! The clients' link: it carries beacons, and the probes of its gateway.

pub(crate) mod capture;

use standin_base::host::Placed;
use standin_base::time::Duration;
use standin_cluster::{Beacon, Cluster, Done, Fact, GatewayProbe, RouteFinding, RouteQuery};
use standin_sim_engine::kit_helpers::SECOND_INTERFACE;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::{HostId, Net};

use self::capture::{FOLLOWED, Mark, Round};
use crate::daemon::{RunsCluster as _, Simulated, reported_leases};
use crate::host::{self, Faults};
use crate::reach::{find_route, link_routes, reaches_client, reaches_gateway};
use crate::settings::Layout;

/// How long a daemon takes to empty its socket.
pub(crate) const FLUSH: Duration = Duration(50);
/// How long it takes to list the routes.
const LISTING: Duration = Duration(50);
/// How long the gateway takes to answer, and how long a daemon waits for that.
const GATEWAY_ANSWERS: Duration = Duration::from_millis(1);
const GATEWAY_TIMEOUT: Duration = Duration::from_millis(180);
/// How long it takes until some client asks for a neighbour, and how long a daemon listens for that.
const CLIENT_ASKS: Duration = Duration::from_millis(300);
const NEIGHBOUR_TIMEOUT: Duration = Duration::from_secs(1);
const PING_TIMEOUT: Duration = Duration::from_secs(1);

/// Which of a host's beacons the network drops.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Dropped {
    #[default]
    None,
    Incoming,
    Outgoing,
    All,
    /// Those on eth1, in both directions.
    FirstInterface,
    /// Those that it broadcasts, as under storm control.
    Broadcasts,
}

impl Faults {
    pub(crate) fn sends_beacons(&self, interface: &str) -> bool {
        self.passes_beacons(interface, Dropped::Outgoing)
    }

    pub(crate) fn receives_beacons(&self, interface: &str) -> bool {
        self.passes_beacons(interface, Dropped::Incoming)
    }

    fn passes_beacons(&self, interface: &str, direction: Dropped) -> bool {
        !self.lacks_uplink
            && ![direction, Dropped::All].contains(&self.dropped_beacons)
            && (self.dropped_beacons != Dropped::FirstInterface || interface == SECOND_INTERFACE)
    }
}

/// Has a host receive beacons on these interfaces.
pub(crate) fn open(world: &mut World<impl Simulated>, host: HostId, interfaces: Vec<String>) {
    let opened = interfaces.iter().map(|name| (name.clone(), Ok(()))).collect();
    host::activity_mut(world, host).beacon_interfaces = interfaces;
    world.report_soon(host, Fact::BeaconInterfaces(opened));
}

/// Records a beacon for the checkers, and sends it.
pub(crate) fn transmit(layout: &Layout, world: &mut World<impl Simulated>, host: HostId, beacon: &Beacon) {
    record(layout, world, host, beacon);
    send(world, host, beacon);
}

/// The duration and result of listing an interface's routes.
pub(crate) fn list_routes(
    layout: &Layout,
    world: &World<impl Simulated>,
    host: HostId,
    interface: &str,
) -> (Duration, Done) {
    (LISTING, Done::LinkRoutes(link_routes(layout, world, host, interface).map(Box::new)))
}

/// The duration and result of asking the gateway.
pub(crate) fn probe_gateway(
    layout: &Layout,
    world: &mut World<impl Simulated>,
    host: HostId,
) -> (Duration, Done) {
    let result = ask_gateway(layout, world, host);
    let takes = if result == GatewayProbe::Silent { GATEWAY_TIMEOUT } else { GATEWAY_ANSWERS };
    (takes, Done::GatewayProbed(result))
}

/// The duration and result of listening for neighbours.
pub(crate) fn await_neighbour(
    world: &World<impl Simulated>,
    host: HostId,
    networks: &[Placed],
) -> (Duration, Done) {
    let working = networks.iter().find(|place| mac_of(world, host, &place.interface).is_some());
    match working {
        Some(place) if reaches_client(world, host) => {
            (CLIENT_ASKS, Done::NeighbourHeard(Some(place.interface.clone())))
        }
        _ => (NEIGHBOUR_TIMEOUT, Done::NeighbourHeard(None)),
    }
}

/// The duration and result of looking up routes and pinging routers.
pub(crate) fn watch_routers(
    layout: &Layout,
    world: &World<impl Simulated>,
    host: HostId,
    queries: &[RouteQuery],
) -> (Duration, Done) {
    let findings: Vec<_> = queries.iter().map(|query| find_route(layout, world, host, query)).collect();
    let is_silent = queries.iter().zip(&findings).any(|(query, finding)| {
        query.pings && !matches!(finding, RouteFinding::Answered(_) | RouteFinding::NoRoute)
    });
    (if is_silent { PING_TIMEOUT } else { LISTING }, Done::Routers(findings))
}

/// The hardware address of an interface that has a carrier on the clients' network.
pub(crate) fn mac_of(world: &World<impl Simulated>, host: HostId, name: &str) -> Option<[u8; 6]> {
    world.host(host).kernel.interface(name).filter(|it| it.net == Net::Public && it.is_up()).map(|it| it.mac)
}

fn record(layout: &Layout, world: &mut World<impl Simulated>, host: HostId, beacon: &Beacon) {
    let Some(port) = host::interfaces(layout, world, host).iter().position(|name| *name == beacon.interface)
    else {
        return;
    };
    let Some(mut round) = Round::decode(world.now(), port, beacon) else {
        return host::activity_mut(world, host).beacons.malformed = Some(beacon.payload.clone());
    };
    round.has_left = source(world, host, beacon).is_some();
    if !round.sections.is_empty()
        && let Some(daemon) = world.host(host).cluster().filter(|it| reported_leases(it).is_some())
    {
        let followed = world.watched().iter().take(FOLLOWED);
        round.states = followed.map(|address| (*address, daemon.address_state(*address))).collect();
    }
    if round.marked(Mark::Wanted).next().is_some()
        && let Some(leases) = world.host(host).cluster().and_then(Cluster::leases)
    {
        let lists = leases.lists();
        round.unassigned = round
            .marked(Mark::Wanted)
            .filter(|it| !lists.holds.contains(it) && !lists.leaving.contains(it))
            .collect();
    }
    host::activity_mut(world, host).beacons.record(round);
}

/// The sender's hardware address, if a beacon gets past its port.
fn source(world: &World<impl Simulated>, host: HostId, beacon: &Beacon) -> Option<[u8; 6]> {
    let faults = host::faults(world, host);
    let is_limited = beacon.mac.is_none() && faults.dropped_beacons == Dropped::Broadcasts;
    mac_of(world, host, &beacon.interface).filter(|_| faults.sends_beacons(&beacon.interface) && !is_limited)
}

fn send(world: &mut World<impl Simulated>, from: HostId, beacon: &Beacon) {
    let source = source(world, from, beacon);
    if source.is_none() {
        return;
    }
    let mut copies = Vec::new();
    for to in world.members().filter(|to| world.host(*to).runs()) {
        for name in host::activity(world, to).into_iter().flat_map(|it| &it.beacon_interfaces) {
            if let Some(mac) = mac_of(world, to, name)
                && beacon.mac.is_none_or(|wanted| wanted == mac)
                && host::faults(world, to).receives_beacons(name)
                && (to, name) != (from, &beacon.interface)
            {
                copies.push(((to, mac), Beacon::new(name.clone(), source, beacon.payload.clone())));
            }
        }
    }
    copies.into_iter().for_each(|(to, copy)| world.send_frame(from, to, Fact::Beacons(vec![copy])));
}

fn ask_gateway(layout: &Layout, world: &mut World<impl Simulated>, host: HostId) -> GatewayProbe {
    let now = world.host(host).machine_time(world.now());
    let probes = &mut host::activity_mut(world, host).gateway_probes;
    probes[0] = now;
    probes.rotate_left(1);
    if reaches_gateway(layout, world, host) { GatewayProbe::Reached } else { GatewayProbe::Silent }
}
