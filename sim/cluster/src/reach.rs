//! Which hosts the two clients reach: one is on the clients' link, and the other behind the gateway.
//!
//! The gateway's neighbour table follows the same announcements as that of the client on the link. So both clients ask the same
//! host, and differ only in the way back, unless `gateway-stale` keeps the gateway's packets from that host.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use standin_cluster::{LinkRoutes, RouteFinding, RouteQuery};
use standin_sim_engine::kit_helpers::{second_address, usual_address};
use standin_sim_engine::world::World;
use standin_sim_engine::world::fault::{CutScope, Fault};
use standin_sim_engine::world::ids::{HostId, Net};

use crate::daemon::{RunsCluster as _, Simulated};
use crate::host;
use crate::settings::Layout;

pub(crate) const GATEWAY: IpAddr = IpAddr::V4(Ipv4Addr::new(198, 18, 255, 254));
pub(crate) const IPV6_GATEWAY: IpAddr = IpAddr::V6(Ipv6Addr::new(0xfd01, 0, 0, 0, 0, 0, 0, 1));

/// The own IPv6 address of a dual-stack host. It is in the network of the usual floating ones.
pub(crate) fn own_ipv6_address(host: u32) -> IpAddr {
    Ipv6Addr::new(0xfd01, 0, 0, 0, 0, 0, 0xffff, host as u16 + 1).into()
}

/// Whether frames pass between a host and the client.
pub(crate) fn reaches_client(world: &World<impl Simulated>, host: HostId) -> bool {
    let client = HostId(world.host_count() as u32 - 1);
    world.network().open(Net::Public, host, client) && world.network().open(Net::Public, client, host)
}

/// Whether the gateway would answer a host's probes.
pub(crate) fn reaches_gateway(layout: &Layout, world: &World<impl Simulated>, host: HostId) -> bool {
    !layout.lacks_gateway && !host::faults(world, host).is_ignored_by_gateway && reaches_client(world, host)
}

/// Whether an interface has the host's own address, and with that its default route.
pub(crate) fn has_own_address(world: &World<impl Simulated>, host: HostId, interface: &str) -> bool {
    let is_own = |address, HostId(of)| {
        address == usual_address(Net::Public, false, of) || address == second_address(of)
    };
    let mut there = world.host(host).kernel.interface(interface).into_iter().flat_map(|it| &it.addresses);
    there.any(|it| {
        is_own(it.address, host) || world.original_of(host).is_some_and(|of| is_own(it.address, of))
    })
}

/// Whether a dual-stack host has lost its own IPv6 address.
pub(crate) fn lacks_own_ipv6_address(layout: &Layout, world: &World<impl Simulated>, host: HostId) -> bool {
    let HostId(of) = world.original_of(host).unwrap_or(host);
    layout.dual_stack && !world.host(host).kernel.holds(own_ipv6_address(of))
}

/// Whether a host has a default route of IPv4. That of IPv6 comes from the router, and is never lost.
pub(crate) fn has_default_route(layout: &Layout, world: &World<impl Simulated>, host: HostId) -> bool {
    let holds_any = || world.host(host).cluster().is_some_and(|it| it.held_addresses().next().is_some());
    if layout.holder_route && !holds_any() {
        return false;
    }
    can_have_default_route(layout, world, host)
}

/// Whether it would have that route as a holder.
pub(crate) fn can_have_default_route(layout: &Layout, world: &World<impl Simulated>, host: HostId) -> bool {
    let has_source = layout.routed_elsewhere.contains(&host)
        || host::interfaces(layout, world, host).iter().any(|name| has_own_address(world, host, name));
    !layout.lacks_gateway && !host::faults(world, host).lacks_default_route && has_source
}

/// What a host reports of an interface's addresses and routes.
pub(crate) fn link_routes(
    layout: &Layout,
    world: &World<impl Simulated>,
    host: HostId,
    interface: &str,
) -> Option<LinkRoutes> {
    let mut routes = LinkRoutes::default();
    for held in &world.host(host).kernel.interface(interface)?.addresses {
        if world.watched().contains(&held.address) {
            continue;
        }
        routes.addresses.insert(held.address, held.prefix);
        if is_autoconfigured(held.address) {
            routes.autoconfigured.insert(held.address);
        }
    }
    routes.has_ipv4_default_route = has_default_route(layout, world, host);
    routes.has_ipv6_default_route = layout.dual_stack && !layout.lacks_gateway;
    if !layout.routed_elsewhere.contains(&host) {
        if routes.has_ipv4_default_route && has_own_address(world, host, interface) {
            routes.default_gateways.insert(GATEWAY);
        }
        if routes.has_ipv6_default_route {
            routes.default_gateways.insert(IPV6_GATEWAY);
        }
    }
    routes.next_hops = routes.default_gateways.clone();
    Some(routes)
}

/// What a holder finds when it looks up the route of an address, and perhaps pings the gateway.
pub(crate) fn find_route(
    layout: &Layout,
    world: &World<impl Simulated>,
    host: HostId,
    query: &RouteQuery,
) -> RouteFinding {
    let (address, gateway) = (query.address, if query.address.is_ipv4() { GATEWAY } else { IPV6_GATEWAY });
    let (is_elsewhere, is_heard) =
        (layout.routed_elsewhere.contains(&host), reaches_gateway(layout, world, host));
    if layout.lacks_gateway || address.is_ipv4() && !has_default_route(layout, world, host) {
        RouteFinding::NoRoute
    } else if !query.pings || query.compares && !is_heard {
        if is_elsewhere { RouteFinding::RouteElsewhere } else { RouteFinding::Route }
    } else if is_heard && gateway_delivers_to(world, address) == Some(host) {
        RouteFinding::Answered(Some(gateway))
    } else if is_elsewhere {
        RouteFinding::SilentElsewhere(Some(gateway))
    } else {
        RouteFinding::Silent(Some(gateway))
    }
}

/// The host that gets the gateway's packets for an address.
pub(crate) fn gateway_delivers_to(world: &World<impl Simulated>, address: IpAddr) -> Option<HostId> {
    world.client_served_by(address).filter(|host| !host::faults(world, *host).is_stale_at_gateway)
}

/// Addresses in 2001:db8::/32 stand for those that a router's advertisements give.
fn is_autoconfigured(address: IpAddr) -> bool {
    matches!(address, IpAddr::V6(address) if address.segments().starts_with(&[0x2001, 0xdb8]))
}

/// Whether the client behind the gateway gets answers from an address.
pub(crate) fn answers_routed_client(layout: &Layout, world: &World<impl Simulated>, address: IpAddr) -> bool {
    let Some(host) = gateway_delivers_to(world, address) else { return false };
    !layout.lacks_gateway && (address.is_ipv6() || can_have_default_route(layout, world, host))
}

/// The switch port behind which these hosts are stops forwarding, or works again. They keep their carrier.
pub(crate) fn set_port(layout: &Layout, world: &mut World<impl Simulated>, behind: &[HostId], works: bool) {
    set_connected(world, Net::Public, behind, works);
    if layout.one_cable {
        set_connected(world, Net::Private, behind, works);
    }
}

/// A host's bridges on the clients' network lose their uplink, or get it back. Unlike a dead port, its daemon can see that.
pub(crate) fn set_uplink(layout: &Layout, world: &mut World<impl Simulated>, host: HostId, works: bool) {
    if std::mem::replace(&mut host::faults_mut(world, host).lacks_uplink, !works) == works {
        set_connected(world, Net::Public, &[host], works);
        world.report(host, host::interface_problems(host::interfaces(layout, world, host), !works));
    }
}

fn set_connected(world: &mut World<impl Simulated>, net: Net, hosts: &[HostId], is_connected: bool) {
    let others = (0..world.host_count() as u32).map(HostId).filter(|host| !hosts.contains(host));
    let sides = CutScope::Sides(vec![hosts.to_vec(), others.collect()]);
    world.inject(&if is_connected { Fault::Mend(net, sides) } else { Fault::Cut(net, sides) });
}
