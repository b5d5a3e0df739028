//! The next hops of this host's routes, in all tables.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::time::Instant;

use netlink_packet_core::{NLM_F_DUMP, Parseable as _};
use netlink_packet_route::AddressFamily;
use netlink_packet_route::route::{
    RouteAddress, RouteAttribute, RouteMessage, RouteNextHop, RouteNextHopAttribute, RouteType, RouteVia,
};
use nix::libc::{self, NETLINK_ROUTE};
use standin_cluster::LinkRoutes;

use super::OWN;
use crate::net::addresses::link_layers::find;
use crate::net::netlink::{Message, Netlink, bytes};

/// A router may have a million routes. After so many, only default routes are parsed.
const ROUTES_MAX: usize = 10_000;
/// A longer listing is used for so many times as long as it has taken.
const REUSE: u32 = 50;

/// The lengths of `struct rtmsg`, `struct nhmsg` and `struct nexthop_grp`.
const ROUTE_HEADER: usize = 12;
const OBJECT_HEADER: usize = 8;
const GROUP_ENTRY: usize = 8;
const RTA_NH_ID: u16 = 30;
const RTM_GETNEXTHOP: u16 = 106;
const NHA_ID: u16 = 1;
const NHA_GROUP: u16 = 2;
const NHA_OIF: u16 = 5;
const NHA_GATEWAY: u16 = 6;

#[derive(Debug, Default)]
pub(in crate::net) struct NextHops {
    /// By the interface's index and the hop: whether it is that of a default route.
    all: BTreeMap<(u32, IpAddr), bool>,
    has_ipv4_default_route: bool,
    has_ipv6_default_route: bool,
    valid_until: Option<Instant>,
}

impl NextHops {
    /// Lists the routes, unless that was done a moment ago. Blocks.
    pub(in crate::net) fn refresh(&mut self) -> io::Result<()> {
        let began = Instant::now();
        if self.valid_until > Some(began) {
            return Ok(());
        }
        let count = Cell::new(0);
        let read = |message: &Message<'_>| {
            let is_early = count.replace(count.get() + 1) < ROUTES_MAX;
            message.body.get(1).filter(|bits| is_early || **bits == 0)?;
            let route = RouteMessage::parse(message.body).ok()?;
            let object = number(message.body.get(ROUTE_HEADER..)?, RTA_NH_ID);
            (route.header.kind == RouteType::Unicast).then_some((route, object))
        };
        let request = bytes(&RouteMessage::default())?;
        let mut netlink = Netlink::open(NETLINK_ROUTE)?;
        let routes = netlink.list(libc::RTM_GETROUTE, NLM_F_DUMP, &request, read)?;
        let uses_objects = routes.iter().any(|(_, object)| object.is_some());
        let objects = if uses_objects { Objects::list(&mut netlink) } else { Objects::default() };
        let valid_until = (count.get() > ROUTES_MAX).then(|| began + began.elapsed() * REUSE);
        *self = Self { valid_until, ..Self::default() };
        for (route, object) in routes {
            // Only its holder has the routes of a floating address, so they cannot decide between nodes.
            let is_default = route.header.destination_prefix_length == 0 && route.header.protocol != OWN;
            self.has_ipv4_default_route |= is_default && route.header.address_family == AddressFamily::Inet;
            self.has_ipv6_default_route |= is_default && route.header.address_family == AddressFamily::Inet6;
            let of_object = object.into_iter().flat_map(|id| objects.next_hops(id));
            for hop in next_hops(0, &route.attributes).into_iter().chain(of_object) {
                *self.all.entry(hop).or_default() |= is_default;
            }
        }
        Ok(())
    }

    /// Adds the hops on the interface with this index, and the host's default routes.
    pub(in crate::net) fn add_to(&self, routes: &mut LinkRoutes, index: u32) {
        for (&(_, hop), &is_default) in self.all.iter().filter(|((on, _), _)| *on == index) {
            routes.next_hops.insert(hop);
            if is_default {
                routes.default_gateways.insert(hop);
            }
        }
        routes.has_ipv4_default_route = self.has_ipv4_default_route;
        routes.has_ipv6_default_route = self.has_ipv6_default_route;
    }
}

/// The kernel's next-hop objects, by their identifiers. With `nexthop_compat_mode = 0`, a route names nothing else.
#[derive(Debug, Default)]
struct Objects(BTreeMap<u32, Object>);

#[derive(Debug)]
enum Object {
    /// With the index of its interface.
    Gateway(u32, IpAddr),
    /// Its members are no groups.
    Group(Vec<u32>),
}

impl Objects {
    fn list(netlink: &mut Netlink) -> Self {
        let read = |message: &Message<'_>| {
            let attributes = message.body.get(OBJECT_HEADER..)?;
            Some((number(attributes, NHA_ID)?, Object::read(attributes)?))
        };
        let listed = netlink.list(RTM_GETNEXTHOP, NLM_F_DUMP, &[0; OBJECT_HEADER], read);
        Self(listed.into_iter().flatten().collect())
    }

    fn next_hops(&self, id: u32) -> Vec<(u32, IpAddr)> {
        let gateway = |id: &u32| match self.0.get(id)? {
            Object::Gateway(index, address) => Some((*index, *address)),
            Object::Group(_) => None,
        };
        if let Some(Object::Group(members)) = self.0.get(&id) {
            return members.iter().filter_map(gateway).collect();
        }
        gateway(&id).into_iter().collect()
    }
}

impl Object {
    fn read(attributes: &[u8]) -> Option<Self> {
        if let Some(group) = find(attributes, NHA_GROUP) {
            let ids = group.chunks(GROUP_ENTRY).filter_map(|entry| entry.first_chunk().copied());
            return Some(Self::Group(ids.map(u32::from_ne_bytes).collect()));
        }
        let octets = find(attributes, NHA_GATEWAY)?;
        let address = match <[u8; 16]>::try_from(octets) {
            Ok(octets) => IpAddr::from(octets),
            Err(_) => IpAddr::from(*octets.first_chunk::<4>()?),
        };
        Some(Self::Gateway(number(attributes, NHA_OIF)?, address))
    }
}

fn number(attributes: &[u8], kind: u16) -> Option<u32> {
    Some(u32::from_ne_bytes(*find(attributes, kind)?.first_chunk()?))
}

/// The gateways among a route's attributes, each with its interface; that is `index` if the route names none.
pub(in crate::net) fn next_hops(mut index: u32, attributes: &[RouteAttribute]) -> Vec<(u32, IpAddr)> {
    let mut gateway = None;
    for attribute in attributes {
        if let RouteAttribute::MultiPath(hops) = attribute {
            return hops.iter().filter_map(|hop| Some((hop.interface_index, gateway_of(hop)?))).collect();
        } else if let RouteAttribute::Oif(interface) = attribute {
            index = *interface;
        } else if let RouteAttribute::Gateway(RouteAddress::Inet(address)) = attribute {
            gateway = Some(IpAddr::V4(*address));
        } else if let RouteAttribute::Gateway(RouteAddress::Inet6(address))
        | RouteAttribute::Via(RouteVia::Inet6(address)) = attribute
        {
            gateway = Some(IpAddr::V6(*address));
        }
    }
    gateway.map(|gateway| (index, gateway)).into_iter().collect()
}

/// The gateway of one path of a multipath route.
fn gateway_of(hop: &RouteNextHop) -> Option<IpAddr> {
    hop.attributes.iter().find_map(|attribute| {
        if let RouteNextHopAttribute::Gateway(RouteAddress::Inet(address)) = attribute {
            Some(IpAddr::V4(*address))
        } else if let RouteNextHopAttribute::Gateway(RouteAddress::Inet6(address))
        | RouteNextHopAttribute::Via(RouteVia::Inet6(address)) = attribute
        {
            Some(IpAddr::V6(*address))
        } else {
            None
        }
    })
}
