//! The local routes of other programs, such as Google Cloud's guest agent and `nm-cloud-setup`. With one, a host answers for
//! an address that it does not have.

use std::io;
use std::net::IpAddr;

use netlink_packet_core::{NLM_F_DUMP, Parseable as _};
use netlink_packet_route::AddressFamily;
use netlink_packet_route::route::{RouteAddress, RouteAttribute, RouteMessage, RouteProtocol, RouteType};
use nix::errno::Errno;
use nix::libc::{self, NETLINK_ROUTE};

use crate::net::netlink::{Message, Netlink, bytes};
use crate::net::{routes, share_network};

/// The protocol of the guest agent's routes.
const GUEST_AGENT: u8 = 66;
/// The index of `lo` in every network namespace.
const LOOPBACK: u32 = 1;
/// Where a route's header has its table.
const TABLE_AT: usize = 4;

/// Those of the addresses for which this host has such a route. Blocks.
pub(crate) fn covered(addresses: impl Iterator<Item = IpAddr>) -> io::Result<Vec<IpAddr>> {
    let routes = of_other_programs()?;
    Ok(addresses
        .filter(|&address| routes.iter().any(|&(to, bits)| share_network(address, to, bits)))
        .collect())
}

/// The destination and prefix length of each such route.
fn of_other_programs() -> io::Result<Vec<(IpAddr, u8)>> {
    let mut netlink = Netlink::open(NETLINK_ROUTE)?;
    let mut all = Vec::new();
    for family in [AddressFamily::Inet, AddressFamily::Inet6] {
        let mut asked = RouteMessage::default();
        asked.header.address_family = family;
        asked.header.table = libc::RT_TABLE_LOCAL;
        asked.header.kind = RouteType::Local;
        match netlink.list_those(libc::RTM_GETROUTE, NLM_F_DUMP, &bytes(&asked)?, destination) {
            // The kernel lacks that family, or has not needed its local table yet.
            Err(Errno::EAFNOSUPPORT | Errno::EOPNOTSUPP | Errno::ENOENT) => {}
            listed => all.extend(listed?),
        }
    }
    Ok(all)
}

fn destination(message: &Message<'_>) -> Option<(IpAddr, u8)> {
    // Old kernels list all routes, which may be a million.
    message.body.get(TABLE_AT).filter(|table| **table == libc::RT_TABLE_LOCAL)?;
    let route = RouteMessage::parse(message.body).ok().filter(is_of_other_program)?;
    let address = route.attributes.iter().find_map(|attribute| {
        if let RouteAttribute::Destination(RouteAddress::Inet(address)) = attribute {
            Some((*address).into())
        } else if let RouteAttribute::Destination(RouteAddress::Inet6(address)) = attribute {
            Some((*address).into())
        } else {
            None
        }
    })?;
    Some((address, route.header.destination_prefix_length))
}

/// Whether a route is local, and belongs neither to Standin, nor to an address of this host, nor to an IPVS real server.
fn is_of_other_program(route: &RouteMessage) -> bool {
    let has = |wanted: RouteAttribute| route.attributes.contains(&wanted);
    let has_source =
        route.attributes.iter().any(|attribute| matches!(attribute, RouteAttribute::PrefSource(_)));
    // Any program can use the kernel's protocol. But the kernel's routes have a source in IPv4, and the metric 0 in IPv6.
    let is_of_address =
        route.header.protocol == RouteProtocol::Kernel && (has_source || has(RouteAttribute::Priority(0)));
    // The IPVS guide prescribes a route on `lo`.
    let is_for_ipvs = has(RouteAttribute::Oif(LOOPBACK)) && u8::from(route.header.protocol) != GUEST_AGENT;

    route.header.kind == RouteType::Local
        && route.header.protocol != routes::OWN
        && !is_of_address
        && !is_for_ipvs
}
