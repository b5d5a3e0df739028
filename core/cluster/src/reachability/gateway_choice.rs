//! Chooses the next hop that a probe asks, and says what its answer is worth.
//!
//! A probe is one packet. If a link has several gateways, it goes to the one that answered last, and to the next after a failure.
//!
//! The host's default gateways come first, and among them those of the virtual IPs' families. If the link has virtual IPs of both
//! families, an answer in either suffices. A host that has had no default route there asks the gateway in an address's `routes`.
//! A holder that has had neither beacons nor heartbeats on the link stops asking such a gateway after its first answer, because
//! behind isolated switch ports all hosts would ask for ever.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use super::own_addresses::is_in_network;
use crate::api::beacon_types::{GatewayProbe, LinkRoutes};

/// Five probes decide, so more gateways would not all be asked twice.
const GATEWAYS_MAX: usize = 3;

/// What this node may serve on a link.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Floating {
    has_ipv4: bool,
    has_ipv6: bool,
    /// The default gateways in the addresses' `routes`.
    gateways: BTreeSet<IpAddr>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Role {
    /// The next hop of one of the host's default routes.
    Default,
    /// A default gateway in `routes`. Every node's file names it, but only the holder has that route.
    Configured,
    /// Any other next hop. It decides nothing between two nodes.
    Other,
}

/// One probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Question {
    pub(crate) gateway: IpAddr,
    pub(crate) source: Option<IpAddr>,
    pub(crate) role: Role,
    /// The host has an own address from which it could serve clients.
    is_numbered: bool,
}

impl Floating {
    pub(crate) fn add(&mut self, address: IpAddr, routes: &[String]) {
        self.gateways.extend(routes.iter().flat_map(|route| default_gateways(route)));
        self.has_ipv4 |= address.is_ipv4();
        self.has_ipv6 |= address.is_ipv6();
    }

    fn of_own_families(&self, hops: &[IpAddr]) -> Vec<IpAddr> {
        let floats = |hop: &IpAddr| if hop.is_ipv4() { self.has_ipv4 } else { self.has_ipv6 };
        hops.iter().copied().filter(floats).collect()
    }

    /// The question after so many have gone `unanswered` on the link, or the result if there is nobody to ask. No address that
    /// `is_ours` counts as a gateway. If the host `expects_route` there, no gateway in `routes` hides the loss of that.
    pub(crate) fn choose(
        &self,
        routes: &LinkRoutes,
        unanswered: usize,
        expects_route: bool,
        is_ours: impl Fn(IpAddr) -> bool,
    ) -> Result<Question, GatewayProbe> {
        let is_numbered = routes.addresses.keys().any(|own| match own {
            IpAddr::V4(own) => !own.is_link_local(),
            IpAddr::V6(own) => !own.is_unicast_link_local() && !self.has_ipv4,
        });
        let lacks_ipv4_route = self.has_ipv4 && !routes.has_ipv4_default_route;
        let relies_on_routes = !self.gateways.is_empty() && !expects_route;
        // The default route then comes with the address, and its absence is no fault.
        let without_route =
            if relies_on_routes { GatewayProbe::Absent } else { GatewayProbe::NoDefaultRoute };
        if lacks_ipv4_route && !is_numbered {
            return Err(without_route);
        }
        // An IPv6 gateway is of no use to the clients of an IPv4 address.
        let is_of_use = |hop: &IpAddr| hop.is_ipv4() || !lacks_ipv4_route;
        let is_gateway = |hop: &IpAddr| is_of_use(hop) && !is_ours(*hop);
        let defaults: Vec<IpAddr> = routes.default_gateways.iter().copied().filter(is_gateway).collect();
        let is_near =
            |hop: &IpAddr| routes.addresses.iter().any(|(own, bits)| is_in_network(*hop, *own, *bits));
        let is_asked = |hop: &IpAddr| relies_on_routes && is_gateway(hop) && is_near(hop);
        let configured: Vec<IpAddr> = self.gateways.iter().copied().filter(is_asked).collect();
        let others: Vec<IpAddr> = routes.next_hops.iter().copied().filter(is_of_use).collect();

        // The gateway of one family may answer although the other is blocked.
        let candidates = [
            (Role::Default, self.of_own_families(&defaults)),
            (Role::Configured, configured),
            (Role::Default, defaults),
            (Role::Other, self.of_own_families(&others)),
            (Role::Other, others),
        ];
        let Some((role, hops)) = candidates.into_iter().find(|(_, hops)| !hops.is_empty()) else {
            let has_route = routes.has_ipv4_default_route || routes.has_ipv6_default_route && !self.has_ipv4;
            return Err(if has_route { GatewayProbe::Absent } else { without_route });
        };
        let gateway = hops[unanswered % hops.len().min(GATEWAYS_MAX)];
        let source = nearest_address(routes, gateway);
        Ok(Question { gateway, source, role, is_numbered: is_numbered && source.is_some() })
    }
}

impl Question {
    /// What the probe has found, given the host's `answer`.
    pub(crate) fn result(&self, answer: GatewayProbe) -> GatewayProbe {
        let is_other = self.role == Role::Other;
        // A router among this host's guests answers behind a dead port too.
        let is_unanswered = matches!(answer, GatewayProbe::OtherReached | GatewayProbe::Silent);
        if answer == GatewayProbe::Reached && (is_other || !self.is_numbered) {
            GatewayProbe::OtherReached
        } else if is_unanswered && is_other {
            GatewayProbe::OtherSilent
        } else {
            answer
        }
    }
}

/// The next hops of a default route, written as for `ip route`; none for any other route.
fn default_gateways(route: &str) -> Vec<IpAddr> {
    let words: Vec<&str> =
        route.split_whitespace().filter(|word| !matches!(*word, "inet" | "inet6")).collect();
    let is_default = |(at, word): (usize, &&str)| {
        let is_destination = at == 0 || matches!(words[at - 1], "to" | "unicast");
        is_destination && (*word == "default" || word.ends_with("/0"))
    };
    if !words.iter().enumerate().any(is_default) {
        return Vec::new();
    }
    let hops = words.windows(2).filter(|pair| pair[0] == "via");
    hops.filter_map(|pair| pair[1].parse().ok()).collect()
}

/// An own address in the gateway's subnet, or else any of its family.
fn nearest_address(routes: &LinkRoutes, gateway: IpAddr) -> Option<IpAddr> {
    let of_family = routes.addresses.iter().filter(|(own, _)| own.is_ipv4() == gateway.is_ipv4());
    let nearest = of_family.max_by_key(|(own, bits)| is_in_network(gateway, **own, **bits));
    nearest.map(|(own, _)| *own)
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use super::*;

    /// The routes of a link with these own addresses and default gateways.
    fn link(own: &[&str], gateways: &[&str]) -> LinkRoutes {
        let mut routes = LinkRoutes::default();
        routes.addresses.extend(own.iter().map(|text| (text.parse::<IpAddr>().unwrap(), 24)));
        routes.default_gateways.extend(gateways.iter().map(|text| text.parse::<IpAddr>().unwrap()));
        routes.next_hops = routes.default_gateways.clone();
        routes.has_ipv4_default_route = routes.next_hops.iter().any(IpAddr::is_ipv4);
        routes.has_ipv6_default_route = routes.next_hops.iter().any(IpAddr::is_ipv6);
        routes
    }

    fn serving(addresses: &[&str]) -> Floating {
        let mut floating = Floating::default();
        addresses.iter().for_each(|text| floating.add(text.parse().unwrap(), &[]));
        floating
    }

    /// Whom the first two probes ask if both fail.
    fn asked(floating: &Floating, routes: &LinkRoutes) -> [String; 2] {
        [0, 1].map(|turn| floating.choose(routes, turn, false, |_| false).unwrap().gateway.to_string())
    }

    #[test]
    fn a_gateway_in_routes_is_asked_only_without_another_and_from_its_subnet() {
        let mut floating = Floating::default();
        floating.add([192, 0, 2, 10].into(), &["default via 192.0.2.253 table 100".into()]);
        assert_eq!(asked(&floating, &link(&["192.0.2.1"], &[])), ["192.0.2.253"; 2]);
        assert_eq!(asked(&floating, &link(&["192.0.2.1"], &["192.0.2.254"])), ["192.0.2.254"; 2]);
        let elsewhere = floating.choose(&link(&["198.51.100.1"], &[]), 0, false, |_| false);
        assert_eq!(elsewhere, Err(GatewayProbe::Absent));
        let after_a_loss = floating.choose(&link(&["192.0.2.1"], &[]), 0, true, |_| false);
        assert_eq!(after_a_loss, Err(GatewayProbe::NoDefaultRoute));
    }

    #[test]
    fn only_default_routes_name_gateways() {
        for (route, count) in [
            ("default via 192.0.2.254", 1),
            ("to 0.0.0.0/0 via inet6 fe80::1 table 7", 1),
            ("::/0 nexthop via fd00::1 nexthop via fd00::2", 2),
            ("default dev eth0", 0),
            ("10.0.0.0/8 via 192.0.2.254 table default", 0),
            ("via", 0),
            ("", 0),
        ] {
            assert_eq!(default_gateways(route).len(), count, "{route}");
        }
    }

    #[test]
    fn only_gateways_of_floating_families_are_asked_if_there_are_any() {
        let own = ["192.0.2.1", "fd00::1"];
        let both = link(&own, &["192.0.2.254", "fd00::fe"]);
        assert_eq!(asked(&serving(&["192.0.2.10"]), &both), ["192.0.2.254"; 2]);
        assert_eq!(asked(&serving(&["fd00::10"]), &both), ["fd00::fe"; 2]);
        assert_eq!(asked(&serving(&["192.0.2.10", "fd00::10"]), &both), ["192.0.2.254", "fd00::fe"]);
        assert_eq!(asked(&serving(&["fd00::10"]), &link(&own, &["192.0.2.254"])), ["192.0.2.254"; 2]);
    }
}
