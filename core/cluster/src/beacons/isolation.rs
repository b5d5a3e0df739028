//! A host of a pair that has taken addresses over without hearing anybody may be the one that is cut off.
//!
//! It serves them, but does not [promote](crate::hooks::promotions) their service while the default gateways on their links are
//! silent. The wait ends when a gateway answers, or when the partner or a neighbour is heard. It has no time limit, since a dead
//! port stays dead.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::Placed;
use standin_base::time::Instant;

use super::link::Link;
use super::{Beacons, Parts};
use crate::api::config::AddressConfig;
use crate::api::host::Job;
use crate::api::notice::Notice;
use crate::context::{Context, Purpose};
use crate::reachability::gateway::{Answer, MEETS_WITHIN};
use crate::reachability::own_addresses::is_in_network;

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Isolation {
    waits: Vec<Wait>,
    /// The host is listening for neighbours.
    is_listening: bool,
}

/// The addresses whose groups have the same links.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Wait {
    interfaces: BTreeSet<String>,
    addresses: BTreeSet<IpAddr>,
    groups: BTreeSet<String>,
    began: Instant,
    /// A gateway has missed a probe.
    was_silent: bool,
    is_logged: bool,
    /// Known once somebody has been heard. If the port has only just begun to work, the partner needs time to show what it holds.
    ends: Option<Instant>,
}

impl Beacons {
    /// Begins a wait for an address, unless the partner has consented. [`poll_isolation`](Self::poll_isolation) must follow.
    pub(crate) fn doubt_takeover(&mut self, now: Instant, address: IpAddr, parts: &Parts<'_>) {
        let Some(partner) = self.partner_address() else { return };
        let Some(config) = parts.local.configured(address) else { return };
        if self.has_just_heard_partner(now, parts) {
            return;
        }

        let waits = &mut self.isolation.waits;
        if let Some(group) = &config.group
            && let Some(wait) = waits.iter_mut().find(|wait| wait.groups.contains(group))
        {
            wait.addresses.insert(address);
            return;
        }

        let members = members_of_group(config, parts);
        let excludes_partner =
            |member: &&AddressConfig| !member.nodes.is_empty() && !member.nodes.contains(&partner);
        if members.iter().any(excludes_partner) || parts.settings.config.witnesses.contains(&partner) {
            return;
        }

        let interfaces: BTreeSet<String> =
            members.iter().flat_map(|member| &member.interfaces).cloned().collect();
        let position = waits.iter().position(|wait| wait.interfaces == interfaces).unwrap_or_else(|| {
            waits.push(Wait { interfaces, began: now, ..Wait::default() });
            waits.len() - 1
        });
        waits[position].addresses.insert(address);
        waits[position].groups.extend(config.group.clone());
    }

    /// This node has released an address.
    pub(crate) fn forget_takeover(&mut self, address: IpAddr) {
        self.isolation.waits.retain_mut(|wait| {
            wait.addresses.remove(&address);
            !wait.addresses.is_empty()
        });
    }

    /// Whether this node has heard nobody since it took an address over.
    pub(crate) fn is_isolated_with(&self, address: IpAddr) -> bool {
        self.isolation.waits.iter().any(|wait| wait.addresses.contains(&address))
    }

    /// Whether the gateways on all links of an address are silent.
    pub(crate) fn seems_isolated(&self, config: &AddressConfig) -> bool {
        let is_silent =
            |name: &String| self.links.get(name).is_some_and(|link| link.gateway.suggests_isolation());
        !config.interfaces.is_empty() && config.interfaces.iter().all(is_silent)
    }

    /// The host has stopped listening, and may have `heard` a neighbour on an interface.
    pub(crate) fn listening_ended(&mut self, now: Instant, heard: Option<&str>) {
        self.isolation.is_listening = false;
        let Some(interface) = heard else { return };
        for wait in self.isolation.waits.iter_mut().filter(|wait| wait.interfaces.contains(interface)) {
            wait.ends.get_or_insert(now + MEETS_WITHIN);
        }
    }

    /// Returns whether a wait has ended.
    #[inline]
    pub(crate) fn poll_isolation(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>) -> bool {
        !self.isolation.waits.is_empty() && self.follow_waits(cx, parts)
    }

    #[inline(never)]
    fn follow_waits(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>) -> bool {
        let now = cx.now;
        let partner_heard = self.partner_heard(parts);
        // An earlier probe may have been answered before the port died.
        let since =
            partner_heard.map_or(Instant::START, |heard| heard + parts.pace.timing().heartbeat.times(2));

        for wait in &mut self.isolation.waits {
            let mut links: Vec<&mut Link> =
                self.links.values_mut().filter(|link| wait.interfaces.contains(&link.name)).collect();
            if links.is_empty() || self.partner.is_none() {
                // The file has `beacons = false`, or the pair has ended.
                wait.ends = Some(now);
            } else if partner_heard > Some(wait.began) {
                wait.ends.get_or_insert(now + MEETS_WITHIN);
            } else {
                links.retain(|link| link.is_up);
                wait.follow_gateways(cx, links, since);
            }
        }

        let before = self.isolation.waits.len();
        self.isolation.waits.retain(|wait| wait.ends.is_none_or(|end| now < end));
        self.isolation.listen(cx, parts);
        self.isolation.waits.len() < before
    }

    /// Consent and a death notice are recent. Without either, the partner has been silent for a whole grant.
    fn has_just_heard_partner(&self, now: Instant, parts: &Parts<'_>) -> bool {
        let mut lease = parts.pace.timing().lease;
        if let Some(peer) = self.partner_address().and_then(|partner| parts.peers.get(partner))
            && peer.heard.is_some()
        {
            lease = lease.min(peer.requested);
        }
        self.partner_heard(parts).is_some_and(|heard| now.since(heard) < lease)
    }

    /// When the last heartbeat, death notice or beacon of the partner arrived.
    fn partner_heard(&self, parts: &Parts<'_>) -> Option<Instant> {
        let partner = self.partner_address()?;
        let beacon = self.links.values().filter_map(|link| link.contacts.get(&partner)?.heard).max();
        beacon.max(parts.peers.get(partner)?.heard)
    }
}

impl Isolation {
    pub(super) fn next_deadline(&self) -> Instant {
        self.waits.iter().filter_map(|wait| wait.ends).min().unwrap_or(Instant::NEVER)
    }

    /// Has the host listen for neighbours while anybody is awaited.
    fn listen(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>) {
        let open = self.waits.iter().filter(|wait| wait.ends.is_none());
        let interfaces: BTreeSet<&String> = open.flat_map(|wait| &wait.interfaces).collect();
        if self.is_listening || interfaces.is_empty() {
            return;
        }

        let places = parts.local.held().flat_map(|place| parts.local.held_places(place.address));
        let mut networks: Vec<Placed> =
            places.filter(|place| interfaces.contains(&place.interface)).collect();
        networks.dedup_by(|next, kept| {
            next.interface == kept.interface
                && next.prefix == kept.prefix
                && is_in_network(next.address, kept.address, kept.prefix)
        });
        self.is_listening = true;
        cx.start(Purpose::AwaitNeighbour, Job::AwaitNeighbour(networks));
    }
}

impl Wait {
    /// Follows the probes that were sent on its working `links` `since` that time.
    fn follow_gateways(&mut self, cx: &mut Context<'_>, links: Vec<&mut Link>, since: Instant) {
        let mut is_asked = false;
        let mut is_unreachable = false;
        for link in links {
            let answer = link.gateway.answer_since(since);
            match answer {
                Answer::Given { settled } => {
                    self.ends = Some(self.ends.map_or(settled, |end| end.min(settled)));
                }
                Answer::Outdated => link.gateway.outdate(since),
                Answer::Silent => {
                    self.was_silent = true;
                    is_unreachable |= link.gateway.is_silent();
                }
                Answer::Pending | Answer::NotAsked => {}
            }
            is_asked |= answer != Answer::NotAsked;
        }

        // A default route from DHCP or a router's advertisement expires behind a dead port, so its loss ends no wait.
        if !is_asked && !self.was_silent {
            self.ends = Some(cx.now);
        }
        if is_unreachable && self.ends.is_none() && !self.is_logged {
            self.is_logged = true;
            cx.notice(Notice::PromotionWaits { addresses: self.addresses.iter().copied().collect() });
        }
    }
}

/// An address and the other members of its group, as this host serves them.
fn members_of_group<'a>(config: &'a AddressConfig, parts: &Parts<'a>) -> Vec<&'a AddressConfig> {
    if config.group.is_none() {
        return [config].into();
    }
    let members = parts.settings.config.addresses.iter().filter(|other| other.group == config.group);
    members.filter_map(|member| parts.local.configured(member.address)).collect()
}
