//! The local routes of Google Cloud's guest agent. With one, a host answers for an address that it does not have.

use std::io;
use std::net::IpAddr;

use netlink_packet_core::{NLM_F_DUMP, Parseable as _};
use netlink_packet_route::AddressFamily;
use netlink_packet_route::route::{RouteAddress, RouteAttribute, RouteMessage, RouteProtocol, RouteType};
use nix::errno::Errno;
use nix::libc::{self, NETLINK_ROUTE};

use super::netlink::{Message, Netlink, bytes};
use super::share_network;

/// The agent's number. Local routes of other protocols, such as those for IPVS, are an operator's own.
const GUEST_AGENT: u8 = 66;
/// Where a route's header has its protocol.
const PROTOCOL_AT: usize = 5;

/// Those of the addresses for which this host has such a route. Blocks.
pub(crate) fn covered(addresses: impl Iterator<Item = IpAddr>) -> io::Result<Vec<IpAddr>> {
    let routes = of_guest_agent()?;
    Ok(addresses
        .filter(|&address| routes.iter().any(|&(to, bits)| share_network(address, to, bits)))
        .collect())
}

/// The destination and prefix length of each such route.
fn of_guest_agent() -> io::Result<Vec<(IpAddr, u8)>> {
    let mut netlink = Netlink::open(NETLINK_ROUTE)?;
    let mut all = Vec::new();
    for family in [AddressFamily::Inet, AddressFamily::Inet6] {
        let mut asked = RouteMessage::default();
        asked.header.address_family = family;
        asked.header.table = libc::RT_TABLE_LOCAL;
        asked.header.protocol = RouteProtocol::Other(GUEST_AGENT);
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
    message.body.get(PROTOCOL_AT).filter(|protocol| **protocol == GUEST_AGENT)?;
    let route =
        RouteMessage::parse(message.body).ok().filter(|route| route.header.kind == RouteType::Local)?;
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
