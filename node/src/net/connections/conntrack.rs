//! The kernel's connection tracking, as far as clients' connections depend on it (`linux/netfilter/nfnetlink_conntrack.h`).
//!
//! A request would load its modules, so none is made unless `/proc/sys` shows that it is in use.

use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::net::{IpAddr, SocketAddr};

use netlink_packet_core::{NLM_F_CREATE, NLM_F_DUMP, NLM_F_EXCL};
use nix::errno::Errno;
use nix::libc::{self, NETLINK_NETFILTER};
use standin_cluster::Connection;

use crate::net::addresses::link_layers::find;
use crate::net::netlink::{Message, Netlink, attribute, errno};

const CT_NEW: u16 = 0x100;
const CT_GET: u16 = 0x101;
const NESTED: u16 = 0x8000;
const CTA_TUPLE_ORIG: u16 = 1;
const CTA_TUPLE_REPLY: u16 = 2;
const CTA_STATUS: u16 = 3;
const CTA_PROTOINFO: u16 = 4;
const CTA_TIMEOUT: u16 = 7;
const CTA_TUPLE_IP: u16 = 1;
const CTA_TUPLE_PROTO: u16 = 2;
const CTA_PROTO_NUM: u16 = 1;
/// Each of these three is followed by the attribute for the destination.
const CTA_IP_V4_SRC: u16 = 1;
const CTA_IP_V6_SRC: u16 = 3;
const CTA_PROTO_SRC_PORT: u16 = 2;
const CTA_PROTOINFO_TCP: u16 = 1;
const CTA_TCP_STATE: u16 = 1;
/// For the original direction, and for replies.
const CTA_TCP_FLAGS: [u16; 2] = [4, 5];
const IPS_SEEN_REPLY: u32 = 1 << 1;
const IPS_CONFIRMED: u32 = 1 << 3;
const IPS_SRC_NAT: u32 = 1 << 4;
const IPS_DST_NAT: u32 = 1 << 5;
const IPS_FIXED_TIMEOUT: u32 = 1 << 10;
const TCP: u8 = libc::IPPROTO_TCP as u8;
const TCP_ESTABLISHED: u8 = 3;
/// Any sequence number is valid.
const TCP_BE_LIBERAL: u8 = 8;
/// A SYN after the reset gets a new entry, without the fixed timeout.
const TCP_CLOSE_INIT: u8 = 4;

/// How many seconds a client has to answer a tickle.
const ADMITTED_SECONDS: u32 = 2;

/// Connections as their server sees them, each with what its client sees.
pub(in crate::net) type Translations = HashMap<Connection, Connection>;

/// How many connections the kernel tracks.
pub(in crate::net) fn count() -> u64 {
    setting("count").unwrap_or(0)
}

/// Whether packets count as invalid if this host has not seen their connection's handshake.
pub(in crate::net) fn is_strict() -> bool {
    setting("tcp_loose") == Some(0)
}

fn setting(name: &str) -> Option<u64> {
    fs::read_to_string(format!("/proc/sys/net/netfilter/nf_conntrack_{name}")).ok()?.trim().parse().ok()
}

/// The TCP connections to these addresses whose destination is translated. Takes time in proportion to [`count`].
/// If the kernel refuses, there are none; `standin check` reports that.
pub(in crate::net) fn translations(addresses: &BTreeSet<IpAddr>) -> Translations {
    if count() == 0 {
        return Translations::new();
    }
    // Before Linux 5.15 the kernel ignores this filter.
    let mut request = vec![0; 4];
    attribute(&mut request, CTA_STATUS, &IPS_DST_NAT.to_be_bytes());
    let read = |message: &Message<'_>| {
        let tuple = |kind| read_tuple(find(message.body.get(4..)?, kind)?);
        let (client, server) = tuple(CTA_TUPLE_ORIG).filter(|(_, to)| addresses.contains(&to.ip()))?;
        let (local, remote) = tuple(CTA_TUPLE_REPLY)?;
        (local != server).then(|| (Connection::new(local, remote), Connection::new(server, client)))
    };
    let listed = open().and_then(|mut netlink| netlink.list(CT_GET, NLM_F_DUMP, &request, read));
    listed.into_iter().flatten().collect()
}

/// Whether the source of a connection of any protocol is translated to one of these IPv4 addresses. Stops at the first.
pub(in crate::net) fn is_any_a_translated_source(addresses: &BTreeSet<IpAddr>) -> bool {
    if count() == 0 {
        return false;
    }
    let mut request = vec![libc::AF_INET as u8, 0, 0, 0];
    attribute(&mut request, CTA_STATUS, &IPS_SRC_NAT.to_be_bytes());
    let is_translated = |message: &Message<'_>| {
        let address = |tuple, end| {
            let ends = find(find(message.body.get(4..)?, tuple)?, CTA_TUPLE_IP)?;
            Some(IpAddr::from(*find(ends, end)?.first_chunk::<4>()?))
        };
        let original = address(CTA_TUPLE_ORIG, CTA_IP_V4_SRC);
        let translated = address(CTA_TUPLE_REPLY, CTA_IP_V4_SRC + 1);
        translated != original && translated.is_some_and(|source| addresses.contains(&source))
    };
    open().and_then(|netlink| netlink.lists_any(CT_GET, &request, is_translated)).unwrap_or(false)
}

/// Has the kernel track these connections briefly, so that a tickle, its answer and the reset are valid. Loose tracking
/// does so by itself when it sees the tickle. Existing entries stay as they are.
pub(in crate::net) fn admit(connections: &[Connection]) -> Result<(), Errno> {
    let (mut netlink, mut tcp, mut protocol) = (open()?, Vec::new(), Vec::new());
    attribute(&mut tcp, CTA_TCP_STATE, &[TCP_ESTABLISHED]);
    CTA_TCP_FLAGS
        .into_iter()
        .for_each(|kind| attribute(&mut tcp, kind, &[TCP_BE_LIBERAL | TCP_CLOSE_INIT; 2]));
    attribute(&mut protocol, NESTED | CTA_PROTOINFO_TCP, &tcp);
    connections.iter().try_for_each(|connection| {
        let mut request = request_about(connection);
        attribute(
            &mut request,
            CTA_STATUS,
            &(IPS_SEEN_REPLY | IPS_CONFIRMED | IPS_FIXED_TIMEOUT).to_be_bytes(),
        );
        attribute(&mut request, CTA_TIMEOUT, &ADMITTED_SECONDS.to_be_bytes());
        attribute(&mut request, NESTED | CTA_PROTOINFO, &protocol);
        match netlink.ask(CT_NEW, NLM_F_CREATE | NLM_F_EXCL, &request) {
            Err(Errno::EEXIST) => Ok(()),
            result => result,
        }
    })
}

/// A warning if connection tracking is in use, but has no netlink interface.
pub(crate) fn warning() -> Option<String> {
    let clients = match is_strict() {
        true => "with nf_conntrack_tcp_loose = 0, idle clients",
        false if count() > 0 => "idle clients behind REDIRECT or DNAT",
        false => return None,
    };
    let nowhere = SocketAddr::from(([0; 4], 0));
    let request = request_about(&Connection::new(nowhere, nowhere));
    let error = open().and_then(|mut netlink| netlink.ask(CT_GET, 0, &request)).err()?;
    (![Errno::ENOENT, Errno::EPERM].contains(&error)).then(|| format!(
        "connection tracking cannot be accessed: {clients} may not be reset when an address moves (expected the \
         kernel module nf_conntrack_netlink)"
    ))
}

fn open() -> Result<Netlink, Errno> {
    Netlink::open(NETLINK_NETFILTER).map_err(|error| errno(&error))
}

fn request_about(&Connection { server, client, .. }: &Connection) -> Vec<u8> {
    let family = if server.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
    let mut request = vec![family as u8, 0, 0, 0];
    attribute(&mut request, NESTED | CTA_TUPLE_ORIG, &tuple(client, server));
    attribute(&mut request, NESTED | CTA_TUPLE_REPLY, &tuple(server, client));
    request
}

fn tuple(from: SocketAddr, to: SocketAddr) -> Vec<u8> {
    let (mut addresses, mut ports, mut tuple) = (Vec::new(), Vec::new(), Vec::new());
    attribute(&mut ports, CTA_PROTO_NUM, &[TCP]);
    for (side, end) in [(0, from), (1, to)] {
        match end.ip() {
            IpAddr::V4(address) => attribute(&mut addresses, CTA_IP_V4_SRC + side, &address.octets()),
            IpAddr::V6(address) => attribute(&mut addresses, CTA_IP_V6_SRC + side, &address.octets()),
        }
        attribute(&mut ports, CTA_PROTO_SRC_PORT + side, &end.port().to_be_bytes());
    }
    attribute(&mut tuple, NESTED | CTA_TUPLE_IP, &addresses);
    attribute(&mut tuple, NESTED | CTA_TUPLE_PROTO, &ports);
    tuple
}

/// The source and the destination, if the protocol is TCP.
fn read_tuple(tuple: &[u8]) -> Option<(SocketAddr, SocketAddr)> {
    let (addresses, ports) = (find(tuple, CTA_TUPLE_IP)?, find(tuple, CTA_TUPLE_PROTO)?);
    find(ports, CTA_PROTO_NUM).filter(|number| *number == [TCP])?;
    let end = |side: u16| {
        let address = match find(addresses, CTA_IP_V4_SRC + side) {
            Some(octets) => IpAddr::from(*octets.first_chunk::<4>()?),
            None => IpAddr::from(*find(addresses, CTA_IP_V6_SRC + side)?.first_chunk::<16>()?),
        };
        Some(SocketAddr::new(
            address,
            u16::from_be_bytes(*find(ports, CTA_PROTO_SRC_PORT + side)?.first_chunk()?),
        ))
    };
    end(0).zip(end(1))
}
