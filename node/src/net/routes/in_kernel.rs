//! The kernel's routes and rules that are ours: listed, put on, taken off.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use netlink_packet_core::{NLM_F_ACK, NLM_F_CREATE, NLM_F_DUMP, NLM_F_ECHO, NLM_F_EXCL, Parseable as _};
use netlink_packet_route::AddressFamily;
use netlink_packet_route::route::{RouteAddress, RouteAttribute, RouteFlags, RouteMessage, RouteNextHop};
use netlink_packet_route::rule::{RuleAttribute, RuleFlags, RuleHeader, RuleMessage};
use nix::errno::Errno;
use nix::libc::{self, NETLINK_ROUTE};
use nix::net::if_::if_nametoindex;

use super::super::kernel_state::Kernel;
use super::super::netlink::{Message, Netlink, bytes};
use super::{Interface, OWN, OWN_NUMBER, Route, Rule};

const FAMILIES: [AddressFamily; 2] = [AddressFamily::Inet, AddressFamily::Inet6];

const CREATE: u16 = NLM_F_CREATE | NLM_F_EXCL;

/// By what the kernel tells routes apart: where to, of which service, in which table, at which cost.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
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

/// Routes as the kernel reports them, without what changes with time or with an interface's link.
type Forms = BTreeMap<RouteKey, Vec<RouteMessage>>;

fn forms_of(routes: Vec<RouteMessage>) -> Forms {
    let mut forms = Forms::new();
    for mut route in routes {
        route.header.flags = Default::default();
        route
            .attributes
            .retain(|it| !matches!(it, RouteAttribute::CacheInfo(_) | RouteAttribute::Expires(_)));
        for attribute in &mut route.attributes {
            if let RouteAttribute::MultiPath(hops) = attribute {
                hops.iter_mut().for_each(|hop| hop.flags = Default::default());
            }
        }
        forms.entry(RouteKey::of(&route)).or_default().push(route);
    }
    forms
}

/// A rule as the kernel reports it, without the flags that change with interfaces.
#[derive(Clone, Debug, PartialEq, Eq)]
struct RuleKey(RuleHeader, Vec<RuleAttribute>);

impl RuleKey {
    fn of(RuleMessage { header, attributes, .. }: &RuleMessage) -> Self {
        let mut header = header.clone();
        header.flags &= RuleFlags::Invert;
        Self(header, attributes.clone())
    }
}

/// A wanted route or rule, by its index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Wanted {
    Route(usize),
    Rule(usize),
}

/// The routes and rules that have been installed.
#[derive(Debug)]
pub(super) struct OwnRoutes {
    netlink: Netlink,
    /// Each with the interface that its address is on.
    routes: Vec<(Route, String)>,
    /// Wanted routes for which the kernel has an equivalent one already.
    shared: Vec<RouteMessage>,
    /// The kernel's form of our routes after the last change.
    forms: Forms,
    /// Each with the kernel's form of it, which omits zeros and adds defaults.
    rules: Vec<(Rule, RuleKey)>,
}

impl OwnRoutes {
    pub(super) fn open() -> io::Result<Self> {
        let (routes, shared, forms, rules) = Default::default();
        Ok(Self { netlink: Netlink::open(NETLINK_ROUTE)?, routes, shared, forms, rules })
    }

    /// Removes what is there and not wanted, and adds what is wanted and not there. Each route comes with the interface
    /// that its address is on. Returns what has failed.
    pub(super) fn bring_to(
        &mut self,
        routes: &[(Route, String)],
        rules: &[Rule],
    ) -> Result<BTreeMap<Wanted, String>, Errno> {
        let mut problems = BTreeMap::new();
        self.remove_other_routes(routes)?;
        for (at, route) in routes.iter().enumerate() {
            if let Err(errno) = self.add_route(route) {
                let why = if errno == Errno::EEXIST { "a conflicting route exists" } else { errno.desc() };
                problems.insert(Wanted::Route(at), format!("route {}: {why}", route.0.text));
            }
        }
        self.forms = forms_of(own_routes(&mut self.netlink)?);
        self.remove_other_rules(rules)?;
        for (at, rule) in rules.iter().enumerate() {
            if let Err(errno) = self.add_rule(rule) {
                problems.insert(Wanted::Rule(at), format!("rule {}: {}", rule.text, errno.desc()));
            }
        }
        Ok(problems)
    }

    /// Whether the kernel still has exactly what was installed.
    pub(super) fn is_intact(&mut self) -> Result<bool, Errno> {
        for wanted in &self.shared {
            if !with_same_key(&mut self.netlink, wanted)?.iter().any(|there| serves_as(there, wanted)) {
                return Ok(false);
            }
        }
        let rules: Vec<_> = own_rules(&mut self.netlink)?.iter().map(RuleKey::of).collect();
        Ok(rules.len() == self.rules.len()
            && self.rules.iter().all(|(_, key)| rules.contains(key))
            && self.routes.iter().all(|(route, _)| self.forms.contains_key(&RouteKey::of(&route.message)))
            && forms_of(own_routes(&mut self.netlink)?) == self.forms)
    }

    /// Whether a message is about another program's route that stands in for a wanted one.
    pub(super) fn relies_on(&self, message: &Message<'_>) -> bool {
        !self.shared.is_empty()
            && RouteMessage::parse(message.body)
                .is_ok_and(|route| self.shared.iter().any(|it| RouteKey::of(it) == RouteKey::of(&route)))
    }

    fn remove_other_routes(&mut self, wanted: &[(Route, String)]) -> Result<(), Errno> {
        let there = own_routes(&mut self.netlink)?;
        let before = std::mem::take(&mut self.routes).into_iter().filter(|route| wanted.contains(route));
        let mut before: Vec<_> = before.map(|route| (RouteKey::of(&route.0.message), route)).collect();
        self.shared.clear();
        // Old kernels list each next hop of an IPv6 route by itself.
        for (key, form) in forms_of(there) {
            match before.iter().position(|(known, _)| *known == key) {
                Some(at) if self.forms.get(&key) == Some(&form) => self.routes.push(before.swap_remove(at).1),
                _ => form.iter().try_for_each(|message| remove_route(&mut self.netlink, message))?,
            }
        }
        Ok(())
    }

    fn add_route(&mut self, route: &(Route, String)) -> Result<(), Errno> {
        if self.routes.contains(route) {
            return Ok(());
        }
        let message = resolved(&route.0, &route.1)?;
        let is_same = |(other, on): &(Route, String)| resolved(other, on).is_ok_and(|other| other == message);
        match self.netlink.ask(libc::RTM_NEWROUTE, CREATE, &bytes(&message)?) {
            Ok(()) => self.routes.push(route.clone()),
            Err(Errno::EEXIST) if self.routes.iter().any(is_same) => {}
            Err(Errno::EEXIST)
                if with_same_key(&mut self.netlink, &message)?
                    .iter()
                    .any(|there| serves_as(there, &message)) =>
            {
                self.shared.push(message);
            }
            Err(errno) => return Err(errno),
        }
        Ok(())
    }

    fn remove_other_rules(&mut self, wanted: &[Rule]) -> Result<(), Errno> {
        let there = own_rules(&mut self.netlink)?;
        let mut before = std::mem::take(&mut self.rules);
        before.retain(|(rule, _)| wanted.contains(rule));
        for message in there {
            let key = RuleKey::of(&message);
            match before.iter().position(|(_, known)| *known == key) {
                Some(at) => self.rules.push(before.swap_remove(at)),
                None => remove_rule(&mut self.netlink, &message)?,
            }
        }
        Ok(())
    }

    fn add_rule(&mut self, rule: &Rule) -> Result<(), Errno> {
        if self.rules.iter().any(|(known, _)| known == rule) {
            return Ok(());
        }
        let read = |message: &Message<'_>| {
            Some((rule.clone(), RuleKey::of(&RuleMessage::parse(message.body).ok()?)))
        };
        match self.netlink.list(
            libc::RTM_NEWRULE,
            CREATE | NLM_F_ECHO | NLM_F_ACK,
            &bytes(&rule.message)?,
            read,
        ) {
            Ok(echo) => self.rules.extend(echo),
            Err(Errno::EEXIST) if self.rules.iter().any(|(known, _)| is_reworded(known, rule)) => {}
            Err(errno) => return Err(errno),
        }
        Ok(())
    }
}

/// Whether two rules differ only in their words or the order of those.
fn is_reworded(Rule { message: one, .. }: &Rule, Rule { message: other, .. }: &Rule) -> bool {
    let is_in_other = |attribute| other.attributes.contains(attribute);
    one.header == other.header
        && one.attributes.len() == other.attributes.len()
        && one.attributes.iter().all(is_in_other)
}

/// The texts of the routes that conflict with another program's route on this host, whichever of their interfaces the
/// address is on; each with its address, and the halves of its destination.
pub(crate) fn conflicts<'r>(
    all: impl Iterator<Item = (&'r Route, &'r [String], IpAddr)>,
) -> Vec<(&'r str, IpAddr, Option<[String; 2]>)> {
    let Ok(mut netlink) = Netlink::open(NETLINK_ROUTE) else { return Vec::new() };
    let conflicts = |(route, interfaces, _): &(&Route, &[String], IpAddr)| {
        let mut there = with_same_key(&mut netlink, &route.message).unwrap_or_default();
        there.retain(|there| there.header.protocol != OWN);
        let mut wanted = interfaces.iter().filter_map(|name| resolved(route, name).ok());
        !there.is_empty() && !wanted.any(|wanted| there.iter().any(|there| serves_as(there, &wanted)))
    };
    let describe = |(route, _, address): (&'r Route, _, _)| {
        let (network, bits) = RouteKey::of(&route.message).to;
        (route.text.as_str(), address, super::halves(network, bits))
    };
    all.filter(conflicts).map(describe).collect()
}

/// The routes in the kernel that leave no room for this one.
fn with_same_key(netlink: &mut Netlink, route: &RouteMessage) -> Result<Vec<RouteMessage>, Errno> {
    let (key, mut asked) = (RouteKey::of(route), RouteMessage::default());
    asked.header.address_family = route.header.address_family;
    asked.attributes.push(RouteAttribute::Table(key.table));
    let read = |message: &Message<'_>| {
        // A table may have a million routes: most are ruled out by their prefix length, without parsing.
        message.body.get(1).filter(|bits| **bits == key.to.1)?;
        RouteMessage::parse(message.body).ok().filter(|there| RouteKey::of(there) == key)
    };
    netlink.list_those(libc::RTM_GETROUTE, NLM_F_DUMP, &bytes(&asked)?, read)
}

/// Whether a route with the same key has everything that the wanted one specifies.
fn serves_as(there: &RouteMessage, wanted: &RouteMessage) -> bool {
    let has_gateway =
        |route: &RouteMessage| route.attributes.iter().any(|it| matches!(it, RouteAttribute::Gateway(_)));
    let is_met = |attribute: &RouteAttribute| {
        let is_in_key = matches!(attribute, RouteAttribute::Destination(_) | RouteAttribute::Priority(_));
        is_in_key || there.attributes.contains(attribute)
    };
    there.header.kind == wanted.header.kind
        && has_gateway(there) == has_gateway(wanted)
        && wanted.attributes.iter().all(is_met)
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
            // Those kernels also list the copies that they make for path MTUs and redirects.
            route.filter(|route| {
                route.header.address_family == family && !route.header.flags.contains(RouteFlags::Cloned)
            })
        };
        all.extend(unless_disabled(netlink.list_those(
            libc::RTM_GETROUTE,
            NLM_F_DUMP,
            &bytes(&asked)?,
            read,
        ))?);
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
        all.extend(unless_disabled(netlink.list_those(
            libc::RTM_GETRULE,
            NLM_F_DUMP,
            &bytes(&asked)?,
            read,
        ))?);
    }
    Ok(all)
}

/// A kernel without IPv6, or without policy routing, refuses a listing that would be empty.
fn unless_disabled<T>(listed: Result<Vec<T>, Errno>) -> Result<Vec<T>, Errno> {
    match listed {
        Err(Errno::EAFNOSUPPORT | Errno::EOPNOTSUPP) => Ok(Vec::new()),
        listed => listed,
    }
}

/// A route that something else has removed meanwhile is gone as well.
fn remove_route(netlink: &mut Netlink, there: &RouteMessage) -> Result<(), Errno> {
    let mut message = there.clone();
    message.header.flags = Default::default();
    message.attributes.retain(|attribute| {
        matches!(
            attribute,
            RouteAttribute::Destination(_) | RouteAttribute::Table(_) | RouteAttribute::Priority(_)
        )
    });
    match netlink.ask(libc::RTM_DELROUTE, 0, &bytes(&message)?) {
        Err(Errno::ESRCH) => Ok(()),
        result => result,
    }
}

fn remove_rule(netlink: &mut Netlink, there: &RuleMessage) -> Result<(), Errno> {
    let mut message = there.clone();
    message.header.flags &= RuleFlags::Invert;
    message.attributes.retain(|attribute| !matches!(attribute, RuleAttribute::Other(_)));
    match netlink.ask(libc::RTM_DELRULE, 0, &bytes(&message)?) {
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
