//! Asks the kernel how a packet from a floating address would leave this host.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use netlink_packet_core::{NLM_F_ACK, Parseable as _};
use netlink_packet_route::AddressFamily;
use netlink_packet_route::route::{RouteAttribute, RouteMessage, RouteType};
use nix::errno::Errno;
use nix::libc;

use crate::net::netlink::{Link, Message, Netlink, bytes};
use crate::net::routes::next_hops::next_hops;

/// Addresses that stand for a distant client, because no bogon list has them. They are only looked up, and get no packet.
const IPV4_ORDINARY: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 31, 196, 1));
const IPV6_ORDINARY: IpAddr = IpAddr::V6(Ipv6Addr::new(0x2001, 4, 0x112, 0, 0, 0, 0, 1));

/// Documentation addresses, for pings. Test networks use these ranges too, so there is a choice.
const IPV4_DESTINATIONS: [IpAddr; 3] = [
    IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1)),
    IpAddr::V4(Ipv4Addr::new(198, 51, 100, 1)),
    IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
];
const IPV6_DESTINATIONS: [IpAddr; 2] = [
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0xffff, 0, 0, 0, 0, 1)),
    IpAddr::V6(Ipv6Addr::new(0x3fff, 0, 0, 0, 0, 0, 0, 1)),
];

/// The index of an interface, and the gateway there. A point-to-point link has none.
pub(super) type Hop = (u32, Option<IpAddr>);

/// A floating address, and the index of the VRF whose routes apply to it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Source {
    pub(super) address: IpAddr,
    pub(super) vrf: Option<u32>,
}

impl Source {
    /// The route that replies to distant clients take.
    pub(super) fn route_to_others(self, netlink: &mut Netlink) -> io::Result<Option<Hop>> {
        self.route(netlink, if self.address.is_ipv4() { IPV4_ORDINARY } else { IPV6_ORDINARY })
    }

    /// A documentation address that is neither null-routed nor on one of this host's links, and its route. Only `others`, the
    /// route to distant clients, shows that a route without a gateway leads to a router.
    pub(super) fn ping_destination(
        self,
        netlink: &mut Netlink,
        others: Hop,
    ) -> io::Result<Option<(IpAddr, Hop)>> {
        for &destination in destinations(self.address) {
            if let Some(hop) = self.route(netlink, destination)?
                // The router would answer a ping to itself with no error.
                && hop.1.map_or(hop == others, |router| router != destination)
            {
                return Ok(Some((destination, hop)));
            }
        }
        Ok(None)
    }

    /// What `ip route get TO from ADDRESS` shows, so policy rules apply.
    fn route(self, netlink: &mut Netlink, to: IpAddr) -> io::Result<Option<Hop>> {
        let mut request = RouteMessage::default();
        request.header.address_family = if to.is_ipv4() { AddressFamily::Inet } else { AddressFamily::Inet6 };
        request.header.source_prefix_length = full_length(self.address);
        request.header.destination_prefix_length = full_length(to);
        request.attributes =
            vec![RouteAttribute::Source(self.address.into()), RouteAttribute::Destination(to.into())];
        request.attributes.extend(self.vrf.map(RouteAttribute::Oif));
        let read = |message: &Message<'_>| {
            let route =
                RouteMessage::parse(message.body).ok().filter(|it| it.header.kind == RouteType::Unicast)?;
            let index = route.attributes.iter().find_map(|attribute| {
                if let RouteAttribute::Oif(index) = attribute { Some(*index) } else { None }
            })?;
            Some((index, next_hops(index, &route.attributes).first().map(|(_, gateway)| *gateway)))
        };
        // Only the acknowledgement ends an answer that is no dump.
        match netlink.list(libc::RTM_GETROUTE, NLM_F_ACK, &bytes(&request)?, read) {
            Ok(mut routes) => Ok(routes.pop()),
            // No route, or one of the types `unreachable`, `prohibit` and `blackhole`.
            Err(Errno::ENETUNREACH | Errno::EHOSTUNREACH | Errno::EACCES | Errno::EINVAL) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}

/// The addresses that pings from this one may go to.
pub(super) const fn destinations(from: IpAddr) -> &'static [IpAddr] {
    if from.is_ipv4() { &IPV4_DESTINATIONS } else { &IPV6_DESTINATIONS }
}

/// The VRF whose routes apply to the addresses of an interface.
pub(super) const fn vrf_of(link: &Link) -> Option<u32> {
    if link.layers.is_vrf { Some(link.index) } else { link.layers.vrf }
}

/// Whether an interface is on a link. The addresses of any other are reached by a route.
pub(super) const fn has_neighbours(link: &Link) -> bool {
    !(link.loopback || link.layers.is_dummy || link.layers.is_vrf)
}

pub(super) const fn full_length(address: IpAddr) -> u8 {
    if address.is_ipv4() { 32 } else { 128 }
}
