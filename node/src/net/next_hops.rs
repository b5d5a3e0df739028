//! The next hops of this host's routes, in all tables.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::time::Instant;

use netlink_packet_core::{NLM_F_DUMP, Parseable as _};
use netlink_packet_route::AddressFamily;
use netlink_packet_route::route::{RouteAddress, RouteAttribute, RouteMessage, RouteType, RouteVia};
use netlink_sys::protocols::NETLINK_ROUTE;
use nix::libc;
use standin_core::cluster::LinkRoutes;

use super::netlink::{Message, Netlink, bytes};
use super::routes::OWN;

/// A router may have a million routes. After so many, only default routes are parsed.
const ROUTES_MAX: usize = 10_000;
/// A longer listing is used for so many times as long as it has taken.
const REUSE: u32 = 50;

#[derive(Debug, Default)]
pub(super) struct NextHops {
    /// By the interface's index and the hop: whether it is that of a default route.
    all: BTreeMap<(u32, IpAddr), bool>,
    has_ipv4_default_route: bool,
    has_ipv6_default_route: bool,
    valid_until: Option<Instant>,
}

impl NextHops {
    /// Lists the routes, unless that was done a moment ago. Blocks.
    pub(super) fn refresh(&mut self) -> io::Result<()> {
        let began = Instant::now();
        if self.valid_until > Some(began) {
            return Ok(());
        }
        let count = Cell::new(0);
        let read = |message: &Message<'_>| {
            let is_early = count.replace(count.get() + 1) < ROUTES_MAX;
            message.body.get(1).filter(|bits| is_early || **bits == 0)?;
            RouteMessage::parse(message.body).ok().filter(|route| route.header.kind == RouteType::Unicast)
        };
        let request = bytes(&RouteMessage::default());
        let routes = Netlink::open(NETLINK_ROUTE)?.list(libc::RTM_GETROUTE, NLM_F_DUMP, &request, read)?;
        let valid_until = (count.get() > ROUTES_MAX).then(|| began + began.elapsed() * REUSE);
        *self = Self { valid_until, ..Self::default() };
        for route in routes {
            // Only its holder has the routes of a floating address, so they cannot decide between nodes.
            let is_default = route.header.destination_prefix_length == 0 && route.header.protocol != OWN;
            self.has_ipv4_default_route |= is_default && route.header.address_family == AddressFamily::Inet;
            self.has_ipv6_default_route |= is_default && route.header.address_family == AddressFamily::Inet6;
            for hop in next_hops(0, &route.attributes) {
                *self.all.entry(hop).or_default() |= is_default;
            }
        }
        Ok(())
    }

    /// Adds the hops on the interface with this index, and the host's default routes.
    pub(super) fn add_to(&self, routes: &mut LinkRoutes, index: u32) {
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

fn next_hops(mut index: u32, attributes: &[RouteAttribute]) -> Vec<(u32, IpAddr)> {
    let mut gateway = None;
    for attribute in attributes {
        if let RouteAttribute::MultiPath(hops) = attribute {
            return hops.iter().flat_map(|hop| next_hops(hop.interface_index, &hop.attributes)).collect();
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
