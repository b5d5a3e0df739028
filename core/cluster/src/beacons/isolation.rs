//! Delays the promotion of a service on a host of a pair that may be cut off.
//!
//! A host that has taken addresses over without hearing anybody cannot tell a dead partner from its own dead port. It serves
//! the addresses, which harms nobody behind a dead port. But it does not run the hook that [promotes](crate::hooks::promotions)
//! their service to primary, because the partner may still be the primary.
//!
//! This [`Wait`] lasts while the default gateways on the addresses' links are silent. It ends when a gateway answers, or when the
//! partner or a *neighbour*, which is any other host on the link, is heard. It has no time limit, since a dead port stays dead.
//!
//! A *pair* is a cluster of two voters, each the other's *partner*. `node/promoting.rs` begins and polls the waits, and holds
//! the hook back. `node/reconciling.rs` reports released addresses, and `node/inputs.rs` the end of listening.
//!
//! This file owns `Beacons::isolation`. It sends no probes, and only reads their results from each link's `gateway`.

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

/// All waits of this node.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Isolation {
    waits: Vec<Wait>,
    /// The host is listening for neighbours.
    is_listening: bool,
}

/// The wait of all addresses whose groups use the same interfaces.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Wait {
    /// The interfaces on which a sign of life ends the wait.
    interfaces: BTreeSet<String>,
    /// The addresses whose promotion waits.
    addresses: BTreeSet<IpAddr>,
    /// The names of their groups. A member that is acquired later joins this wait.
    groups: BTreeSet<String>,
    began: Instant,
    /// A gateway has missed a probe.
    was_silent: bool,
    /// The log has said that the promotion waits.
    is_logged: bool,
    /// When the wait ends, once somebody has been heard. That is not always at once: if the port has only just begun to work,
    /// the partner needs time to show what it holds.
    ends: Option<Instant>,
}

impl Beacons {
    /// Begins a wait for an address that this node has acquired, unless it has just heard its partner.
    ///
    /// A call of [`poll_isolation`](Self::poll_isolation) must follow.
    pub(crate) fn doubt_takeover(&mut self, now: Instant, address: IpAddr, parts: &Parts<'_>) {
        let Some(partner) = self.partner_address() else { return };
        let Some(config) = parts.local.configured(address) else { return };
        if self.has_just_heard_partner(now, parts) {
            return;
        }

        if let Some(group) = &config.group
            && let Some(wait) = self.isolation.waits.iter_mut().find(|wait| wait.groups.contains(group))
        {
            wait.addresses.insert(address);
            return;
        }

        // A partner that cannot serve the group cannot be the primary of its service either.
        let members = members_of_group(config, parts);
        let excludes_partner = members.iter().any(|member| !allows_node(member, partner));
        if excludes_partner || parts.settings.config.witnesses.contains(&partner) {
            return;
        }

        let interfaces = members.iter().flat_map(|member| &member.interfaces).cloned().collect();
        let wait = self.isolation.find_or_begin_wait(now, interfaces);
        wait.addresses.insert(address);
        if let Some(group) = &config.group {
            wait.groups.insert(group.clone());
        }
    }

    /// Ends the wait of an address that this node has released.
    pub(crate) fn forget_takeover(&mut self, address: IpAddr) {
        self.isolation.waits.retain_mut(|wait| {
            wait.addresses.remove(&address);
            !wait.addresses.is_empty()
        });
    }

    /// Whether the promotion for an address still waits.
    pub(crate) fn delays_promotion_for(&self, address: IpAddr) -> bool {
        self.isolation.waits.iter().any(|wait| wait.addresses.contains(&address))
    }

    /// Whether more than one probe in a row has failed on each link of an address. A gateway that only the address's `routes`
    /// name does not count.
    pub(crate) fn seems_isolated(&self, config: &AddressConfig) -> bool {
        !config.interfaces.is_empty()
            && config
                .interfaces
                .iter()
                .all(|name| self.links.get(name).is_some_and(|link| link.gateway.suggests_isolation()))
    }

    /// Notes that the host has stopped listening. If it has heard a neighbour, `heard_on` is the interface.
    pub(crate) fn listening_ended(&mut self, now: Instant, heard_on: Option<&str>) {
        self.isolation.is_listening = false;

        let Some(interface) = heard_on else { return };
        for wait in self.isolation.waits.iter_mut().filter(|wait| wait.interfaces.contains(interface)) {
            wait.end_after_meeting(now);
        }
    }

    /// Follows the gateways and the partner. Returns whether a wait has ended.
    #[inline]
    pub(crate) fn poll_isolation(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>) -> bool {
        !self.isolation.waits.is_empty() && self.follow_waits(cx, parts)
    }

    #[inline(never)]
    fn follow_waits(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>) -> bool {
        let now = cx.now;
        let partner_heard = self.partner_last_heard(parts);
        // A probe from about the time when the partner was last heard may have been answered before the port died.
        let probes_count_from = match partner_heard {
            Some(heard) => heard + parts.pace.timing().heartbeat.times(2),
            None => Instant::START,
        };

        for wait in &mut self.isolation.waits {
            let mut links: Vec<&mut Link> =
                self.links.values_mut().filter(|link| wait.interfaces.contains(&link.name)).collect();
            if links.is_empty() || self.partner.is_none() {
                // The configuration has `beacons = false`, or the pair has ended, so there is nothing to wait for.
                wait.ends = Some(now);
            } else if partner_heard > Some(wait.began) {
                wait.end_after_meeting(now);
            } else {
                links.retain(|link| link.is_up);
                wait.follow_gateways(cx, links, probes_count_from);
            }
        }

        let waits_before = self.isolation.waits.len();
        self.isolation.waits.retain(|wait| wait.ends.is_none_or(|end| now < end));
        let has_wait_ended = self.isolation.waits.len() < waits_before;

        // This comes last, so that the host does not listen for waits that have just ended.
        self.isolation.listen_for_neighbours(cx, parts);
        has_wait_ended
    }

    /// Whether the partner was heard within the shorter of the two nodes' leases.
    ///
    /// That is so if the partner has agreed to the takeover, or has reported the death of its daemon. Before any other
    /// takeover, it was silent for longer than that.
    fn has_just_heard_partner(&self, now: Instant, parts: &Parts<'_>) -> bool {
        let mut lease = parts.pace.timing().lease;
        if let Some(peer) = self.partner_address().and_then(|partner| parts.peers.get(partner))
            && peer.heard.is_some()
        {
            // `requested` is the length of the grant that the partner's heartbeats ask for.
            lease = lease.min(peer.requested);
        }
        self.partner_last_heard(parts).is_some_and(|heard| now.since(heard) < lease)
    }

    /// When the last heartbeat, death notice or beacon of the partner arrived.
    fn partner_last_heard(&self, parts: &Parts<'_>) -> Option<Instant> {
        let partner = self.partner_address()?;
        let peer = parts.peers.get(partner)?;
        let last_beacon = self.links.values().filter_map(|link| link.contacts.get(&partner)?.heard).max();
        last_beacon.max(peer.heard)
    }
}

impl Isolation {
    pub(super) fn next_deadline(&self) -> Instant {
        self.waits.iter().filter_map(|wait| wait.ends).min().unwrap_or(Instant::NEVER)
    }

    fn find_or_begin_wait(&mut self, now: Instant, interfaces: BTreeSet<String>) -> &mut Wait {
        match self.waits.iter().position(|wait| wait.interfaces == interfaces) {
            Some(index) => &mut self.waits[index],
            None => self.waits.push_mut(Wait { interfaces, began: now, ..Wait::default() }),
        }
    }

    /// Has the host listen for neighbours on the interfaces of all waits whose end is not known yet.
    fn listen_for_neighbours(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>) {
        let open = self.waits.iter().filter(|wait| wait.ends.is_none());
        let interfaces: BTreeSet<&String> = open.flat_map(|wait| &wait.interfaces).collect();
        if self.is_listening || interfaces.is_empty() {
            return;
        }

        // The host needs only one held address of each network to recognise the neighbours in it.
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
    /// Somebody has been heard, so the port works. The wait ends once the partner, if it runs, must have been heard too.
    fn end_after_meeting(&mut self, now: Instant) {
        self.ends.get_or_insert(now + MEETS_WITHIN);
    }

    /// Follows the probes on this wait's working `links`. An answer counts only if its probe was sent at `since` or later.
    fn follow_gateways(&mut self, cx: &mut Context<'_>, links: Vec<&mut Link>, since: Instant) {
        let mut has_gateway = false;
        let mut is_unreachable = false;
        for link in links {
            let answer = link.gateway.answer_since(since);
            match answer {
                // `settled` has passed already, unless the gateway was silent until just now.
                Answer::Given { settled } => {
                    self.ends = Some(self.ends.map_or(settled, |end| end.min(settled)));
                }
                // The answer is too old to count, so the link probes again at once.
                Answer::Outdated => link.gateway.outdate(since),
                Answer::Silent => {
                    self.was_silent = true;
                    let has_failed_repeatedly = link.gateway.is_silent();
                    is_unreachable |= has_failed_repeatedly;
                }
                Answer::Pending | Answer::NotAsked => {}
            }
            has_gateway |= answer != Answer::NotAsked;
        }

        // Without a gateway to ask, this node does not wait. But a default route from DHCP or a router's advertisement expires
        // behind a dead port, so the loss of a gateway that was silent ends no wait.
        if !has_gateway && !self.was_silent {
            self.ends = Some(cx.now);
        }

        if is_unreachable && self.ends.is_none() && !self.is_logged {
            self.is_logged = true;
            cx.notice(Notice::PromotionWaits { addresses: self.addresses.iter().copied().collect() });
        }
    }
}

/// Whether an address's `nodes` allow a node to serve it. An empty list allows all.
fn allows_node(config: &AddressConfig, node: IpAddr) -> bool {
    config.nodes.is_empty() || config.nodes.contains(&node)
}

/// An address and the other members of its group, as this host serves them.
fn members_of_group<'a>(config: &'a AddressConfig, parts: &Parts<'a>) -> Vec<&'a AddressConfig> {
    if config.group.is_none() {
        return [config].into();
    }

    let members = parts.settings.config.addresses.iter().filter(|other| other.group == config.group);
    members.filter_map(|member| parts.local.configured(member.address)).collect()
}
