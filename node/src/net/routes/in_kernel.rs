//! The kernel's routes and rules that are ours: listed, put on, taken off.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use netlink_packet_core::{Emitable, NLM_F_CREATE, NLM_F_DUMP, NLM_F_EXCL, Nla as _, Parseable as _};
use netlink_packet_route::AddressFamily;
use netlink_packet_route::route::{RouteAddress, RouteAttribute, RouteHeader, RouteMessage, RouteNextHop};
use netlink_packet_route::rule::{RuleAttribute, RuleFlags, RuleHeader, RuleMessage};
use netlink_sys::protocols::NETLINK_ROUTE;
use nix::errno::Errno;
use nix::libc;
use nix::net::if_::if_nametoindex;

use super::super::kernel_state::Kernel;
use super::super::netlink::{Message, Netlink, bytes};
use super::{Interface, OWN, OWN_NUMBER, Route, Rule};

const FAMILIES: [AddressFamily; 2] = [AddressFamily::Inet, AddressFamily::Inet6];

/// By what the kernel tells routes apart: where to, of which service, in which table, at which cost.
#[derive(Clone, Debug, PartialEq, Eq)]
struct RouteKey {
    to: (IpAddr, u8),
    tos: u8,
    table: u32,
    metric: u32,
}

impl RouteKey {
    fn of(RouteMessage { header, attributes, .. }: &RouteMessage) -> Self {
        let is_ipv4 = header.address_family == AddressFamily::Inet;
        let any = if is_ipv4 { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let to = (any, header.destination_prefix_length);
        let mut key = Self { to, tos: header.tos, table: header.table.into(), metric: 0 };
        for attribute in attributes {
            if let RouteAttribute::Destination(RouteAddress::Inet(address)) = attribute {
                key.to.0 = (*address).into();
            } else if let RouteAttribute::Destination(RouteAddress::Inet6(address)) = attribute {
                key.to.0 = (*address).into();
            } else if let RouteAttribute::Table(table) = attribute {
                key.table = *table;
            } else if let RouteAttribute::Priority(metric) = attribute {
                key.metric = *metric;
            }
        }
        if !is_ipv4 && key.metric == 0 {
            // What the kernel makes of none.
            key.metric = 1024;
        }
        key
    }
}

/// What makes a rule: all but its place among the others.
#[derive(Clone, Debug, PartialEq, Eq)]
struct RuleKey {
    header: RuleHeader,
    attributes: Vec<RuleAttribute>,
    priority: Option<u32>,
}

impl RuleKey {
    fn of(message: &RuleMessage) -> Self {
        let mut key =
            Self { header: message.header.clone(), attributes: message.attributes.clone(), priority: None };
        (key.header.table, key.header.flags) = (0, key.header.flags & RuleFlags::Invert);
        key.attributes.retain(|attribute| {
            if let RuleAttribute::Priority(priority) = attribute {
                key.priority = Some(*priority);
            }
            // The kernel says these of each rule.
            let is_told_always = matches!(
                attribute,
                RuleAttribute::Priority(_)
                    | RuleAttribute::SuppressPrefixLen(u32::MAX)
                    | RuleAttribute::SuppressIfGroup(u32::MAX)
                    | RuleAttribute::Table(0)
                    | RuleAttribute::Other(_)
            );
            !is_told_always
        });
        key.attributes.sort_by_key(RuleAttribute::kind);
        key
    }

    /// Whether a rule of the kernel's is this one, wherever the kernel has put it if that is left to it.
    fn is(&self, there: &Self) -> bool {
        let same_place = self.priority.is_none() || self.priority == there.priority;
        same_place && self.header == there.header && self.attributes == there.attributes
    }
}

/// Routes and rules as they are to be, and as they were put on.
#[derive(Debug)]
pub(super) struct OwnRoutes {
    netlink: Netlink,
    /// What is in the kernel by its key; another with that key takes its place.
    put_on: Vec<(Route, String)>,
}

impl OwnRoutes {
    pub(super) fn open() -> io::Result<Self> {
        Ok(Self { netlink: Netlink::open(NETLINK_ROUTE)?, put_on: Vec::new() })
    }

    /// Takes off what is there and not wanted, and puts on what is wanted and not there. Each route comes with the
    /// interface that its address is on. Says what did not work.
    pub(super) fn bring_to(
        &mut self,
        routes: &[(Route, String)],
        rules: &[Rule],
    ) -> Result<Vec<String>, Errno> {
        let mut problems = Vec::new();
        let there = own_routes(&mut self.netlink)?;
        let wanted: Vec<_> = routes.iter().map(|route| (RouteKey::of(&route.0.message), route)).collect();
        let mut stay = Vec::new();
        for message in there {
            let key = RouteKey::of(&message);
            if wanted.iter().any(|(wanted, route)| *wanted == key && self.put_on.contains(route)) {
                stay.push(key);
            } else {
                remove_route(&mut self.netlink, &message)?;
            }
        }
        for (key, route) in wanted {
            if stay.contains(&key) {
                continue;
            }
            let (Route { text, .. }, interface) = route;
            match resolved(&route.0, interface).and_then(|message| self.ask(libc::RTM_NEWROUTE, &message)) {
                Ok(()) => stay.push(key),
                Err(Errno::EEXIST) => problems.push(format!("route {text}: a conflicting route exists")),
                Err(errno) => problems.push(format!("route {text}: {}", errno.desc())),
            }
        }
        self.put_on = routes.to_vec();

        let mut there = own_rules(&mut self.netlink)?;
        for rule in rules {
            let key = RuleKey::of(&rule.message);
            if let Some(at) = there.iter().position(|message| key.is(&RuleKey::of(message))) {
                there.remove(at);
            } else if let Err(errno) = self.ask(libc::RTM_NEWRULE, &rule.message) {
                problems.push(format!("rule {}: {}", rule.text, errno.desc()));
            }
        }
        there.iter().try_for_each(|message| remove_rule(&mut self.netlink, message))?;
        Ok(problems)
    }

    fn ask(&mut self, kind: u16, message: &impl Emitable) -> Result<(), Errno> {
        self.netlink.ask(kind, NLM_F_CREATE | NLM_F_EXCL, &bytes(message))
    }
}

/// Takes all off, those of an earlier daemon too.
pub(crate) fn remove_all(kernel: &mut Kernel) -> io::Result<()> {
    remove(&mut kernel.netlink).map_err(Into::into)
}

/// Takes off the routes and rules that a daemon has left that was killed with its guard.
pub(crate) fn remove_left_over() -> io::Result<()> {
    remove(&mut Netlink::open(NETLINK_ROUTE)?).map_err(Into::into)
}

fn remove(netlink: &mut Netlink) -> Result<(), Errno> {
    let (routes, rules) = (own_routes(netlink)?, own_rules(netlink)?);
    rules.iter().try_for_each(|rule| remove_rule(netlink, rule))?;
    routes.iter().try_for_each(|route| remove_route(netlink, route))
}

fn own_routes(netlink: &mut Netlink) -> Result<Vec<RouteMessage>, Errno> {
    let mut all = Vec::new();
    for family in FAMILIES {
        let mut asked = RouteMessage::default();
        (asked.header.address_family, asked.header.protocol) = (family, OWN);
        // Before Linux 4.20 it lists those of others too.
        let is_own = |message: &Message<'_>| message.body.get(5) == Some(&OWN_NUMBER);
        let read = |message: &Message<'_>| {
            let route = RouteMessage::parse(message.body).ok().filter(|_| is_own(message));
            route.filter(|route| route.header.address_family == family)
        };
        all.extend(netlink.list_those(libc::RTM_GETROUTE, NLM_F_DUMP, &bytes(&asked), read)?);
    }
    Ok(all)
}

fn own_rules(netlink: &mut Netlink) -> Result<Vec<RuleMessage>, Errno> {
    let mut all = Vec::new();
    for family in FAMILIES {
        let mut asked = RuleMessage::default();
        asked.header.family = family;
        let read = |message: &Message<'_>| {
            let rule = RuleMessage::parse(message.body).ok()?;
            let is_own = rule.attributes.contains(&RuleAttribute::Protocol(OWN));
            (is_own && rule.header.family == family).then_some(rule)
        };
        all.extend(netlink.list_those(libc::RTM_GETRULE, NLM_F_DUMP, &bytes(&asked), read)?);
    }
    Ok(all)
}

/// A route that something else has removed meanwhile is gone as well.
fn remove_route(netlink: &mut Netlink, there: &RouteMessage) -> Result<(), Errno> {
    let mut message = there.clone();
    message.header = RouteHeader { flags: Default::default(), ..message.header };
    message.attributes.retain(|attribute| {
        matches!(
            attribute,
            RouteAttribute::Destination(_) | RouteAttribute::Table(_) | RouteAttribute::Priority(_)
        )
    });
    match netlink.ask(libc::RTM_DELROUTE, 0, &bytes(&message)) {
        Err(Errno::ESRCH) => Ok(()),
        result => result,
    }
}

fn remove_rule(netlink: &mut Netlink, there: &RuleMessage) -> Result<(), Errno> {
    let mut message = there.clone();
    message.header.flags &= RuleFlags::Invert;
    message.attributes.retain(|attribute| !matches!(attribute, RuleAttribute::Other(_)));
    match netlink.ask(libc::RTM_DELRULE, 0, &bytes(&message)) {
        Err(Errno::ENOENT) => Ok(()),
        result => result,
    }
}

/// A route with the numbers that its interfaces have now.
fn resolved(route: &Route, of_address: &str) -> Result<RouteMessage, Errno> {
    let index = |interface: &Interface| match interface {
        Interface::Unsaid => Ok(None),
        Interface::OfAddress => if_nametoindex(of_address).map(Some),
        Interface::Named(name) => if_nametoindex(name.as_str()).map(Some),
    };
    let mut message = route.message.clone();
    message.attributes.extend(index(&route.interface)?.map(RouteAttribute::Oif));
    let next_hop = |(hop, interface): &(RouteNextHop, Interface)| {
        let mut hop = hop.clone();
        hop.interface_index = index(interface)?.unwrap_or(0);
        Ok(hop)
    };
    let next_hops = route.next_hops.iter().map(next_hop).collect::<Result<Vec<_>, Errno>>()?;
    if !next_hops.is_empty() {
        message.attributes.push(RouteAttribute::MultiPath(next_hops));
    }
    Ok(message)
}
