//! Turns the results of probes and pings into verdicts on this host's interfaces.
//!
//! Two rules can find that clients cannot reach this host on a link:
//!
//! - Pings have shown that its port is dead (`Link::is_cut_off`).
//! - `Link::gateway` *demotes* this node: its probes fail, while a peer, the *voucher*, gets answers from the gateway.
//!
//! A verdict lowers this node's rank. In a *pair*, a cluster of two voters, it also decides whether this node or its *partner*
//! yields if both hold an address. The rule to keep: a verdict never permits a node to acquire one.
//!
//! The node reads the verdicts after each check of the ports or the gateways. Of `Reachability`, this file owns `isolated`
//! (when each interface last reached nothing) and `pair_states` (what the pair rule was last told; `probing.rs` resets it).
//! A `Plant` is a bug that
//! only tests switch on.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::Plant;

use crate::addresses::local::LocalAddresses;
use crate::api::config::AddressConfig;
use crate::beacons::link::Link;
use crate::beacons::pair_slot::LinkState;
use crate::beacons::{Beacons, Parts};
use crate::reachability::verdict::Verdict;

impl Link {
    /// Why clients cannot reach this host on this link, if they cannot.
    fn verdict(&self, now: Instant) -> Option<Verdict> {
        if self.is_cut_off {
            return Some(Verdict::CutOff);
        }
        if !self.gateway.demotes() {
            return None;
        }

        let verdict = if self.gateway.lacks_default_route() {
            // IPv6 is spared only if it still has its route, and nothing suggests that the port is dead.
            let may_port_be_dead = self.gateway.misses_its_voucher();
            let affects_ipv6 = may_port_be_dead || self.default_route.has_lost_ipv6_route();
            if affects_ipv6 { Verdict::LostRoute } else { Verdict::LostIpv4Route }
        } else if self.hears_voucher(now) {
            // The port is not dead, whatever stops the probes and the heartbeats.
            Verdict::Unanswered
        } else {
            Verdict::CutOff
        };
        Some(verdict)
    }

    /// Whether beacons still arrive from the peer whose vouching has demoted this node.
    fn hears_voucher(&self, now: Instant) -> bool {
        let Some((voucher, failing_since)) = self.gateway.demoted_by() else { return false };
        self.contacts.get(&voucher).is_some_and(|contact| contact.is_heard_since(now, failing_since))
    }

    /// What the rule of a pair needs to know of this link.
    fn pair_state(&self, partner: IpAddr) -> LinkState {
        LinkState { is_demoted: self.gateway.demotes(), partner_keeps: self.gateway.partner_keeps(partner) }
    }
}

impl Beacons {
    /// Tells the rule of a pair what the gateways have shown, if that has changed.
    pub(in crate::beacons) fn inform_pair_rule(&mut self, local: &LocalAddresses) {
        let Some(partner) = &mut self.partner else { return };

        let mut states = BTreeMap::new();
        for link in self.links.values() {
            let state = link.pair_state(partner.address);
            if state != LinkState::default() {
                states.insert(link.name.clone(), state);
            }
        }
        if self.reachability.pair_states.as_ref() == Some(&states) {
            return;
        }

        // An address takes the state of its first interface on which the gateway has shown something.
        partner.rule.follow_links(|address| {
            let Some(config) = local.configured(address) else { return LinkState::default() };
            config.interfaces.iter().find_map(|name| states.get(name).copied()).unwrap_or_default()
        });
        self.reachability.pair_states = Some(states);
    }

    /// Whether the partner keeps an address that both nodes of a pair hold, or `None` if the gateway has not decided that.
    pub(crate) fn partner_keeps(&self, address: IpAddr) -> Option<bool> {
        self.partner.as_ref()?.rule.partner_keeps(address)
    }

    /// The interfaces that clients cannot reach, and why.
    pub(crate) fn verdicts(&self, now: Instant, parts: &Parts<'_>) -> BTreeMap<String, Verdict> {
        let mut verdicts = BTreeMap::new();
        if parts.settings.plants.has(Plant::DeadPortIsKept) {
            return verdicts;
        }

        for link in self.links.values() {
            if let Some(verdict) = link.verdict(now) {
                verdicts.insert(link.name.clone(), verdict);
            }
        }
        verdicts
    }

    /// The interfaces on which announcements have to wait, because they could draw clients away from the partner.
    ///
    /// That is so if the gateway was silent while the partner was out of reach, or if only the partner has reached it.
    pub(crate) fn muted(&self) -> BTreeSet<String> {
        let Some(partner) = self.partner_address() else { return BTreeSet::new() };
        self.links
            .values()
            .filter(|link| link.gateway.is_muted() || link.gateway.partner_keeps(partner) == Some(true))
            .map(|link| link.name.clone())
            .collect()
    }

    /// Whether the partner may have served an address at some time after `since`, without this node being able to tell.
    pub(crate) fn was_isolated(&self, config: &AddressConfig, since: Instant) -> bool {
        let isolated = &self.reachability.isolated;
        !config.interfaces.is_empty()
            && config.interfaces.iter().all(|name| isolated.get(name).is_some_and(|last| *last >= since))
    }

    /// Notes the interfaces that reach nothing, for [`was_isolated`](Self::was_isolated).
    pub(super) fn record_isolated_interfaces(&mut self, now: Instant, local: &LocalAddresses) {
        for interface in local.interfaces() {
            let link = self.links.get(&interface.name);
            if !interface.up || link.is_some_and(|link| link.gateway.suggests_isolation()) {
                self.reachability.isolated.insert(interface.name, now);
            }
        }
    }
}
