//! How a reply from a floating address to a distant client would leave this host.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use netlink_packet_core::{NLM_F_ACK, Parseable as _};
use netlink_packet_route::AddressFamily;
use netlink_packet_route::address::AddressFlags;
use netlink_packet_route::route::{RouteAttribute, RouteMessage, RouteType};
use netlink_sys::protocols::NETLINK_ROUTE;
use nix::errno::Errno;
use nix::libc;
use standin_core::address_options::is_link_local;

use super::{Doubt, Finding, Verdict};
use crate::net::duplicate_address::shown;
use crate::net::netlink::{Link, Message, Netlink, bytes, flags, is_usable, local};
use crate::net::next_hops::next_hops;
use crate::net::share_network;

/// Documentation addresses. Test networks use these ranges too, so there is a choice.
const IPV4_DESTINATIONS: [IpAddr; 3] = [
    IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1)),
    IpAddr::V4(Ipv4Addr::new(198, 51, 100, 1)),
    IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
];
const IPV6_DESTINATIONS: [IpAddr; 2] = [
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0xffff, 0, 0, 0, 0, 1)),
    IpAddr::V6(Ipv6Addr::new(0x3fff, 0, 0, 0, 0, 0, 0, 1)),
];

/// The first hop of a route.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Path {
    /// The interface through which packets leave.
    pub(crate) interface: String,
    /// None on a point-to-point link.
    pub(crate) router: Option<IpAddr>,
    /// That interface's MAC address, if it has one.
    pub(crate) mac: Option<String>,
    /// The host's own address on that interface, which serves as a control.
    pub(crate) own_address: Option<IpAddr>,
    pub(crate) delivery: Delivery,
    /// The VRF whose routes apply.
    pub(super) vrf: Option<String>,
}

/// How the router would find the floating address.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Delivery {
    /// By ARP or neighbour discovery.
    Neighbour,
    /// By a route, since the address is in no subnet of the link.
    Routed,
    /// The address is on this other interface, so requests and replies take different ways.
    OtherInterface(String),
}

/// An address on an interface.
#[derive(Clone, Copy, Debug)]
struct Local {
    address: IpAddr,
    bits: u8,
    index: u32,
    is_deprecated: bool,
}

/// This host's interfaces and addresses.
#[derive(Debug)]
pub(super) struct Host {
    netlink: Netlink,
    links: BTreeMap<u32, Link>,
    floating: BTreeMap<IpAddr, Local>,
    /// In the kernel's order, so primary addresses come first.
    own: Vec<Local>,
    /// For IPv4 and for IPv6.
    destinations: [IpAddr; 2],
}

impl Host {
    /// Lists them. Every address that is not `floating` counts as the host's own.
    pub(super) fn read(floating: &BTreeSet<IpAddr>) -> io::Result<Self> {
        let mut netlink = Netlink::open(NETLINK_ROUTE)?;
        let links = netlink.links()?.into_iter().map(|link| (link.index, link)).collect();
        let usable = netlink.addresses()?.into_iter().filter(is_usable).filter_map(|message| {
            Some(Local {
                address: local(&message)?,
                bits: message.header.prefix_len,
                index: message.header.index,
                is_deprecated: flags(&message).contains(AddressFlags::Deprecated),
            })
        });
        let all = Vec::from_iter(usable);
        let distant = |choice: &[IpAddr]| {
            let is_distant = |to: &&IpAddr| !all.iter().any(|one| one.has_in_subnet(**to));
            *choice.iter().find(is_distant).unwrap_or(&choice[0])
        };
        let destinations = [distant(&IPV4_DESTINATIONS), distant(&IPV6_DESTINATIONS)];
        let (floating, own): (Vec<_>, _) = all.into_iter().partition(|one| floating.contains(&one.address));
        let floating = floating.into_iter().map(|one| (one.address, one)).collect();
        Ok(Self { netlink, links, floating, own, destinations })
    }

    /// All addresses, own and floating.
    pub(super) fn addresses(&self) -> BTreeSet<IpAddr> {
        self.own.iter().chain(self.floating.values()).map(|one| one.address).collect()
    }

    /// What the routes alone show. An address with a path has the verdict of one that sends no ping.
    pub(super) fn look_up(&mut self, address: IpAddr) -> io::Result<Finding> {
        let destination = self.destinations[usize::from(address.is_ipv6())];
        let without_path = |verdict| Ok(Finding { address, destination, path: None, verdict });
        if is_link_local(address) {
            return without_path(Verdict::LinkLocal);
        }
        let Some(&source) = self.floating.get(&address) else {
            return without_path(Verdict::CannotTell(Doubt::Moved));
        };
        let vrf = self
            .links
            .get(&source.index)
            .and_then(|link| if link.layers.is_vrf { Some(link.index) } else { link.layers.vrf });
        let Some((index, router)) = self.route(address, destination, vrf)? else {
            return without_path(Verdict::NoRoute);
        };
        let link = self.links.get(&index).ok_or(Errno::ENODEV)?;
        let path = Path {
            interface: link.name.clone(),
            router,
            mac: link.mac.map(shown),
            own_address: self.control(address, index, router),
            delivery: self.delivery(source, link),
            vrf: vrf.and_then(|index| Some(self.links.get(&index)?.name.clone())),
        };
        Ok(Finding { address, destination, path: Some(path), verdict: Verdict::TooMany })
    }

    /// The interface and the gateway that `ip route get TO from FROM` shows, so policy rules apply.
    fn route(
        &mut self,
        from: IpAddr,
        to: IpAddr,
        vrf: Option<u32>,
    ) -> io::Result<Option<(u32, Option<IpAddr>)>> {
        let mut request = RouteMessage::default();
        request.header.address_family = if to.is_ipv4() { AddressFamily::Inet } else { AddressFamily::Inet6 };
        request.header.source_prefix_length = full_length(from);
        request.header.destination_prefix_length = full_length(to);
        request.attributes =
            vec![RouteAttribute::Source(from.into()), RouteAttribute::Destination(to.into())];
        request.attributes.extend(vrf.map(RouteAttribute::Oif));
        let read = |message: &Message<'_>| {
            let route =
                RouteMessage::parse(message.body).ok().filter(|it| it.header.kind == RouteType::Unicast)?;
            let index = route.attributes.iter().find_map(|attribute| {
                if let RouteAttribute::Oif(index) = attribute { Some(*index) } else { None }
            })?;
            Some((index, next_hops(index, &route.attributes).first().map(|(_, gateway)| *gateway)))
        };
        // Only the acknowledgement ends an answer that is no dump.
        match self.netlink.list(libc::RTM_GETROUTE, NLM_F_ACK, &bytes(&request), read) {
            Ok(mut routes) => Ok(routes.pop()),
            // No route, or one of the types `unreachable`, `prohibit` and `blackhole`.
            Err(Errno::ENETUNREACH | Errno::EHOSTUNREACH | Errno::EACCES | Errno::EINVAL) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// The own address on an interface that the router is most likely to answer.
    fn control(&self, floating: IpAddr, index: u32, router: Option<IpAddr>) -> Option<IpAddr> {
        let fits = |one: &&Local| {
            one.index == index && one.address.is_ipv6() == floating.is_ipv6() && !is_link_local(one.address)
        };
        // A deprecated address may be a floating one of another instance.
        let rank =
            |one: &&Local| (!router.is_some_and(|router| one.has_in_subnet(router)), one.is_deprecated);
        self.own.iter().filter(fits).min_by_key(rank).map(|one| one.address)
    }

    fn delivery(&self, source: Local, through: &Link) -> Delivery {
        if source.index != through.index {
            let has_neighbours =
                |link: &&Link| !(link.loopback || link.layers.is_dummy || link.layers.is_vrf);
            let other = self.links.get(&source.index).filter(has_neighbours);
            return other.map_or(Delivery::Routed, |link| Delivery::OtherInterface(link.name.clone()));
        }
        let is_in_subnet = source.bits < full_length(source.address)
            || self.own.iter().any(|own| own.index == source.index && own.has_in_subnet(source.address));
        if is_in_subnet && through.mac.is_some() { Delivery::Neighbour } else { Delivery::Routed }
    }
}

impl Local {
    fn has_in_subnet(&self, other: IpAddr) -> bool {
        share_network(self.address, other, self.bits)
    }
}

const fn full_length(address: IpAddr) -> u8 {
    if address.is_ipv4() { 32 } else { 128 }
}
