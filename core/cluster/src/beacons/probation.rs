//! Keeps a node from taking addresses from a peer until its link has shown that it works.
//!
//! A link is *on probation* after a start, an isolation, or the return of its carrier or of an own address. Without that, an
//! address could fail back to a host behind a dead port before the rule of the [gateway](crate::reachability::gateway) notices.
//! Mostly the first reply to a ping ends the probation, if the host still has its default route.
//!
//! A probation only lowers this node's rank for addresses that a running peer holds, so it delays no failover.
//!
//! This file, `link.rs` and `probing.rs` set `Link::probation` to `Pending`. The node then calls `poll_probation` with each input,
//! which takes it on to `Until` and `Over`, and `withhold_on_probation` when it computes its ranks.
//!
//! The evidence is in the `Link`. `gateway` has the result of the last probe. `default_route.may_be_lost()` means that the
//! host has had a default route here, and no probe has found it since a change.

use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::lists::Lists;
use standin_leases::ranks::Rank;

use super::dead_ports::DeadPorts;
use super::link::Link;
use super::{Beacons, Parts, update};
use crate::addresses::local::LocalAddresses;
use crate::api::config::AddressConfig;
use crate::changes::Changed;
use crate::transport::peers::Peers;

/// The length of a probation. By its end a node that is cut off knows it, unless nobody vouches for the gateway.
const LASTS: Duration = Duration::from_millis(2_500);

/// The state of one link's probation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Probation {
    /// The link is unproven, but no peer has held an address since, so the time has not begun to run.
    Pending,
    /// The probation runs. It ends at this time, or once the gateway has had all its probes if that is later.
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
    /// To be called when the interface works again. If it had lost an address, the default route may have gone with that.
    pub(crate) fn reopen_probation_if_route_in_doubt(&mut self) {
        if self.probation == Probation::Over && self.default_route.may_be_lost() {
            self.probation = Probation::Pending;
        }
    }

    /// The state that this link's probation should have now.
    fn next_probation(&self, now: Instant, ports: &DeadPorts, parts: &Parts<'_>) -> Probation {
        if self.seems_to_work(parts) && !self.default_route.may_be_lost() {
            return Probation::Over;
        }

        let has_probes_to_come = self.gateway.is_undecided();
        match self.probation {
            Probation::Pending if self.has_holding_peer(ports, parts.peers) => Probation::Until(now + LASTS),
            Probation::Until(end) if now >= end && !has_probes_to_come => Probation::Over,
            Probation::Pending | Probation::Until(_) | Probation::Over => self.probation,
        }
    }

    /// Whether something has shown that the port is not dead, or no probe could show that it is.
    fn seems_to_work(&self, parts: &Parts<'_>) -> bool {
        let has_reply_to_last_ping =
            self.pinged.is_some() && self.contacts.values().any(|contact| contact.replied >= self.pinged);

        // Behind a dead port, such a node would hear no peer from which it could take an address.
        let own = parts.settings.endpoint.ip();
        let has_one_node_address = !parts.settings.config.additional_addresses.contains_key(&own);
        let carries_all_heartbeats = has_one_node_address && self.has_address(own, parts.local);

        // Without an address and a route the host cannot probe, which may itself be due to a dead port.
        let is_unconfigured = self.gateway.lacks_default_route() && !parts.local.has_own_address(&self.name);
        let is_silent_or_unprobed = self.gateway.may_be_silent();
        let may_be_cut_off = is_silent_or_unprobed || is_unconfigured;

        has_reply_to_last_ping || carries_all_heartbeats || !may_be_cut_off
    }

    /// Whether a running peer that should be on this link holds any address.
    fn has_holding_peer(&self, ports: &DeadPorts, peers: &Peers) -> bool {
        peers.iter().any(|(node, peer)| {
            peer.up && !peer.lists.holds.is_empty() && ports.expects_replies_from(node, &self.name)
        })
    }

    /// Whether the host has lost the default route that `address` would need on this link.
    fn has_lost_route_for(&self, address: IpAddr) -> bool {
        self.default_route.may_be_lost()
            && self.gateway.lacks_default_route()
            && (address.is_ipv4() || self.default_route.has_lost_ipv6_route())
    }
}

impl Beacons {
    /// Begins and ends the probations of all links.
    pub(crate) fn poll_probation(&mut self, now: Instant, parts: &Parts<'_>) -> Changed {
        let mut has_begun_or_ended = false;
        for link in self.links.values_mut().filter(|link| link.probation != Probation::Over) {
            let next = link.next_probation(now, &self.ports, parts);
            has_begun_or_ended |= next.is_running() != link.probation.is_running();
            link.probation = next;
        }

        // This node must stop withholding what it has acquired meanwhile, or a peer would take that back.
        let has_held_changed = update(&mut self.reachability.held_revision, parts.local.held_revision());

        Changed::OFFERS.when(has_begun_or_ended || (has_held_changed && self.is_on_probation()))
    }

    /// Whether a probation runs on any link.
    pub(crate) fn is_on_probation(&self) -> bool {
        self.links.values().any(|link| link.probation.is_running())
    }

    /// The first usable interface of an address, if the host has lost its default route on all of them.
    ///
    /// Unlike the verdict that takes addresses from a holder, this needs no peer to vouch for the gateway.
    pub(crate) fn lost_route_for<'c>(&self, config: &'c AddressConfig) -> Option<&'c str> {
        let mut first_usable = None;
        for name in &config.interfaces {
            // An interface without beacons is never probed, so this node has to assume that it works.
            let link = self.links.get(name)?;
            if !link.is_up {
                continue;
            }
            if !link.has_lost_route_for(config.address) {
                return None;
            }
            first_usable.get_or_insert(name.as_str());
        }
        first_usable
    }

    /// Lowers this node's rank in `lists` to `Impaired`, for what peers hold on the links that are on probation.
    pub(crate) fn withhold_on_probation(&self, lists: &mut Lists, local: &LocalAddresses, peers: &Peers) {
        if self.is_on_probation() {
            lists.lower(Rank::Impaired, |_, address| self.is_withheld_on_probation(address, local, peers));
        }
    }

    fn is_withheld_on_probation(&self, address: IpAddr, local: &LocalAddresses, peers: &Peers) -> bool {
        // A probation takes nothing from this node, unless it has to yield the address to its partner anyway.
        let must_yield = self.partner_keeps(address) == Some(true);
        let keeps_address = local.holds(address) && !must_yield;
        if keeps_address {
            return false;
        }

        let Some(config) = local.configured(address) else { return false };
        let has_proven_link = config
            .interfaces
            .iter()
            .any(|name| self.links.get(name).is_none_or(|link| link.is_up && !link.probation.is_running()));
        !has_proven_link && peers.iter().any(|(_, peer)| peer.up && peer.lists.holds.contains(&address))
    }
}
