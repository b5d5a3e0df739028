//! How a reply from a floating address to a distant client would leave this host.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;

use netlink_packet_route::address::AddressFlags;
use nix::errno::Errno;
use nix::libc::NETLINK_ROUTE;
use standin_core::address_options::is_link_local;

use super::routes::{self, Source, full_length, has_neighbours};
use super::{Doubt, Finding, Verdict};
use crate::net::neighbours::duplicate_address::shown;
use crate::net::netlink::{Link, Netlink, flags, is_usable, local};
use crate::net::share_network;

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
        let (floating, own): (Vec<_>, _) = usable.partition(|one| floating.contains(&one.address));
        let floating = floating.into_iter().map(|one| (one.address, one)).collect();
        Ok(Self { netlink, links, floating, own })
    }

    /// All addresses, own and floating.
    pub(super) fn addresses(&self) -> BTreeSet<IpAddr> {
        self.own.iter().chain(self.floating.values()).map(|one| one.address).collect()
    }

    /// What the routes alone show. An address with a path has the verdict of one that sends no ping.
    pub(super) fn look_up(&mut self, address: IpAddr) -> io::Result<Finding> {
        let destination = routes::destinations(address)[0];
        let without_path = |verdict| Ok(Finding { address, destination, path: None, verdict });
        if is_link_local(address) {
            return without_path(Verdict::LinkLocal);
        }
        let Some(&source) = self.floating.get(&address) else {
            return without_path(Verdict::CannotTell(Doubt::Moved));
        };
        let vrf = self.links.get(&source.index).and_then(routes::vrf_of);
        let from = Source { address, vrf };
        let Some(route) = from.route_to_others(&mut self.netlink)? else {
            return without_path(Verdict::NoRoute);
        };
        let Some((destination, (index, router))) = from.ping_destination(&mut self.netlink, route)? else {
            return without_path(Verdict::CannotTell(Doubt::NullRouted));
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
            let other = self.links.get(&source.index).filter(|link| has_neighbours(link));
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
