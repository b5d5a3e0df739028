//! After a start, an isolation, or the return of a carrier or an own address, a node takes no address from a peer until the link has shown that it works.
//!
//! Mostly the first reply shows that, if the host still has its default route. Otherwise failback could be quicker than the rule of the [gateway](crate::reachability::gateway).

use alloc::string::String;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::lists::Lists;
use standin_leases::ranks::Rank;

use super::link::Link;
use super::{Beacons, Parts};
use crate::addresses::local::LocalAddresses;
use crate::api::config::AddressConfig;
use crate::changes::Changed;
use crate::transport::peers::Peers;

/// By then a node that is cut off knows it, unless nobody vouches for the gateway.
const LASTS: Duration = Duration::from_millis(2_500);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Probation {
    /// No peer has held an address since the link came up.
    Pending,
    Until(Instant),
    #[default]
    Over,
}

impl Probation {
    pub(crate) const fn is_running(self) -> bool {
        matches!(self, Self::Until(_))
    }
}

impl Link {
    /// A problem of the interface has ended. If that was a lost address, the verdict on its route may be still to come.
    pub(crate) fn problem_ended(&mut self) {
        if self.probation == Probation::Over && self.default_route.may_be_lost() {
            self.probation = Probation::Pending;
        }
    }
}

impl Beacons {
    pub(crate) fn poll_probation(&mut self, now: Instant, parts: &Parts<'_>) -> Changed {
        let mut has_changed = false;
        for link in self.links.values_mut().filter(|link| link.probation != Probation::Over) {
            let has_holder = parts.peers.iter().any(|(at, peer)| {
                peer.up && !peer.lists.holds.is_empty() && self.ports.expects(at, &link.name)
            });
            let own = parts.settings.endpoint.ip();
            let carries_all_heartbeats = !parts.settings.config.additional_addresses.contains_key(&own)
                && parts.local.interface_of(own).is_some_and(|name| name == link.name);
            let has_reply =
                link.pinged.is_some() && link.contacts.values().any(|it| it.replied >= link.pinged);
            let may_be_cut_off = link.gateway.may_be_silent()
                || link.gateway.lacks_default_route() && !parts.local.has_own_address(&link.name);
            let works = has_reply || carries_all_heartbeats || !may_be_cut_off;
            let next = match link.probation {
                _ if works && !link.default_route.may_be_lost() => Probation::Over,
                Probation::Until(end) if now >= end && !link.gateway.is_undecided() => Probation::Over,
                Probation::Pending if has_holder => Probation::Until(now + LASTS),
                Probation::Pending | Probation::Until(_) | Probation::Over => link.probation,
            };
            has_changed |= core::mem::replace(&mut link.probation, next).is_running() != next.is_running();
        }
        // What this node has acquired meanwhile is no longer withheld, or a peer would take it back.
        let held = parts.local.held_revision();
        let has_acquired = core::mem::replace(&mut self.reachability.held_revision, held) != held;
        Changed::OFFERS.when(has_changed || has_acquired && self.is_on_probation())
    }

    pub(crate) fn is_on_probation(&self) -> bool {
        self.links.values().any(|link| link.probation.is_running())
    }

    /// The interface on which an address would lack the default route that this host has had, if it has no better one.
    /// That needs no peer's word, unlike the verdict that takes addresses from a holder.
    pub(crate) fn lost_route_for<'c>(&self, config: &'c AddressConfig) -> Option<&'c str> {
        let has_lost_route = |link: &Link| {
            link.default_route.may_be_lost()
                && link.gateway.lacks_default_route()
                && (config.address.is_ipv4() || link.default_route.has_lost_ipv6_route())
        };
        let is_usable = |name: &&String| self.links.get(*name).is_none_or(|link| link.is_up);
        let mut usable = config.interfaces.iter().filter(is_usable);

        let first = usable.clone().next()?;
        usable.all(|name| self.links.get(name).is_some_and(has_lost_route)).then_some(first)
    }

    /// Makes this node impaired for what peers hold on the links that are on probation.
    pub(crate) fn withhold_on_probation(&self, lists: &mut Lists, local: &LocalAddresses, peers: &Peers) {
        if !self.is_on_probation() {
            return;
        }
        let works = |name: &String| {
            self.links.get(name).is_none_or(|link| link.is_up && !link.probation.is_running())
        };
        let is_withheld = |address: &IpAddr| {
            (!local.holds(*address) || self.partner_keeps(*address) == Some(true))
                && local.configured(*address).is_some_and(|one| !one.interfaces.iter().any(works))
                && peers.iter().any(|(_, peer)| peer.up && peer.lists.holds.contains(address))
        };
        lists.lower(Rank::Impaired, |_, address| is_withheld(&address));
    }
}
