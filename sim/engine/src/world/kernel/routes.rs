//! Routes to networks, and from which address the host connects to another.
//!
//! IPv4: the primary address of a subnet brings the route. IPv6: all addresses of a network share one, which has an end
//! of its own; the last change of an address decides about it.

use std::cmp::Reverse;
use std::net::{IpAddr, Ipv6Addr};

use standin_base::address_options::same_ipv6_network;

use super::{Interface, InterfaceAddress, Kernel, Net, same_subnet};
use crate::world::time::Moment;

/// A route to an IPv6 network, where an interface is plugged in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PrefixRoute {
    /// Any address of the network.
    network: Ipv6Addr,
    bits: u8,
    pub(super) ends: Option<Moment>,
}

impl PrefixRoute {
    fn covers(&self, address: IpAddr) -> bool {
        same_ipv6_network(self.network.into(), address, self.bits)
    }
}

impl Interface {
    /// An address has come: with the first comes the route, and one that stays has it stay.
    pub(super) fn take_route(&mut self, held: &InterfaceAddress) {
        let (IpAddr::V6(network), true) = (held.address, held.prefix_route) else { return };
        match self.route_of(held) {
            Some(route) if route.ends.is_some() => route.ends = held.ends,
            Some(_) => {}
            None => self.routes.push(PrefixRoute { network, bits: held.prefix, ends: held.ends }),
        }
    }

    /// An address has gone, or has no part in the route any more. An address with an end leaves the route as it is.
    pub(super) fn leave_route(&mut self, held: &InterfaceAddress) {
        if held.ends.is_some() || !held.prefix_route {
            return;
        }
        let shares = |other: &&InterfaceAddress| {
            other.address != held.address
                && other.prefix == held.prefix
                && same_ipv6_network(other.address, held.address, held.prefix)
        };
        let others: Vec<_> = self.addresses.iter().filter(shares).copied().collect();
        if others.iter().any(|other| other.ends.is_none() || !other.prefix_route) {
            return;
        }
        let last = others.iter().filter_map(|other| other.ends).max();
        match (last, self.route_of(held)) {
            (Some(_), Some(route)) => route.ends = last,
            _ => self.routes.retain(|route| route.bits != held.prefix || !route.covers(held.address)),
        }
    }

    /// An address is kept in another way: if it was to stay, the route gets its end, though other addresses need it.
    pub(super) fn change_route(&mut self, former: &InterfaceAddress, held: &InterfaceAddress) {
        let decides = former.ends.is_none() && former.prefix_route;
        if !held.prefix_route {
            self.leave_route(former);
        } else if let (true, Some(route)) = (decides, self.route_of(held)) {
            route.ends = held.ends;
        } else {
            self.take_route(held);
        }
    }

    fn route_of(&mut self, held: &InterfaceAddress) -> Option<&mut PrefixRoute> {
        self.routes.iter_mut().find(|route| route.bits == held.prefix && route.covers(held.address))
    }

    /// The bits of the smallest network here that an address is in, if there is a route to it, and the source.
    fn source(&self, to: IpAddr) -> Option<(u8, IpAddr)> {
        let held = self.addresses.iter().filter(|held| held.tentative_until.is_none());
        if to.is_ipv4() {
            let brings = held.filter(|held| !held.secondary && is_in_network_of(to, held));
            return brings.min_by_key(|held| Reverse(held.prefix)).map(|held| (held.prefix, held.address));
        }
        let bits = self.routes.iter().filter(|route| route.covers(to)).map(|route| route.bits).max()?;
        // Of equal ones the newest.
        let best = held.filter(|held| held.address.is_ipv6()).max_by_key(|held| {
            let same = (0..=held.prefix).rev().find(|bits| same_ipv6_network(held.address, to, *bits));
            (!held.deprecated, same)
        });
        best.map(|held| (bits, held.address))
    }
}

impl Kernel {
    /// The address from which the host connects to another; none if the network is unreachable.
    #[must_use]
    pub fn source(&self, to: IpAddr) -> Option<IpAddr> {
        let ways = self.interfaces.iter().filter(|interface| interface.is_up());
        ways.filter_map(|interface| interface.source(to))
            .min_by_key(|(bits, _)| Reverse(*bits))
            .map(|(_, from)| from)
    }

    /// The same to a host on this network. A gateway reaches hosts of other subnets, from the first address.
    pub(in crate::world) fn source_on(&self, net: Net, to: IpAddr) -> Option<IpAddr> {
        let plugged = || self.interfaces.iter().filter(|interface| interface.net == net && interface.is_up());
        let mut held = plugged().flat_map(|interface| &interface.addresses);
        if held.clone().any(|held| is_in_network_of(to, held)) {
            return plugged().find_map(|interface| interface.source(to)).map(|(_, from)| from);
        }
        let first =
            held.find(|held| held.address.is_ipv4() == to.is_ipv4() && held.tentative_until.is_none());
        first.map(|held| held.address)
    }
}

fn is_in_network_of(address: IpAddr, held: &InterfaceAddress) -> bool {
    same_ipv6_network(address, held.address, held.prefix)
        || same_subnet(&InterfaceAddress { address, ..*held }, held)
}
