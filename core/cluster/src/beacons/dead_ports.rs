//! Notices that this node is cut off from a link although it has a carrier and its heartbeats pass elsewhere.
//!
//! A *ping* is a beacon that asks for a reply. When a peer misses the regular ping of each second, it gets a *burst* of them.
//! A node has *lost* a peer on a link if it used to reach it there, by beacons or a heartbeat path, and a whole burst goes
//! unanswered. Its *side* of the link is itself and the peers that it still reaches there. Its heartbeats report each loss
//! with the size of that side.
//!
//! A node suspects its own port in two cases:
//!
//! - It is *outnumbered*: a peer that it has lost reports a larger side.
//! - It is *isolated*: it reaches nobody, while another of its interfaces on the same link reaches a peer that it has lost.
//!
//! If no next hop answers there either, the node is *cut off*, and lowers its own rank for the link's addresses. No node demotes
//! another. A rank only influences where addresses are placed, so a wrong verdict can cause a move, but not split brain.
//!
//! `node/settle.rs` calls `poll_ports`, and `mod.rs` passes the heartbeats' field in and out. The results are `is_suspect`,
//! which makes `missed_peers.rs` ask for probes of the gateway, and `is_cut_off`, which `probing.rs` turns into a verdict.
//!
//! This file extends `Link` and `Contact`. `link.rs` sends the regular ping (`pinged`) and records replies (`replied`). It
//! also resets `missed_pings` and sets `has_returned`, on a reply or a change of the carrier. `missed_pings` is 0 while a
//! peer replies, counts up during a burst, and stays at `BURST` while the peer is lost. `rechecks` counts a further burst
//! down without ending the loss.
//!
//! `Link::gateway` has the results of the probes: `is_missing` means that no next hop answers, or that there is none. A
//! *heartbeat path* is a route between two node addresses. A `Plant` is a bug that a test switches on; in production
//! `plants.has(..)` is false.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_leases::{Member, Plant};

use super::frame::Header;
use super::link::{Contact, Link};
use super::{Beacons, Parts};
use crate::addresses::local::LocalAddresses;
use crate::api::config::{AddressConfig, Config};
use crate::context::Context;
use crate::quorum::Quorum;
use crate::transport::datagram;
use crate::transport::peers::{Peer, Peers};

/// The tag of the heartbeat's field that reports losses. Even an empty field says that its sender replies to pings.
///
/// Each loss is a little-endian `u16` with the lost node's number, and another with the size of the sender's side.
const TAG: u8 = 9;
/// The most losses that one heartbeat reports.
const LOSSES_MAX: usize = 24;
/// The number of pings in a burst. With 30 % loss in each direction, one burst in 700,000 goes unanswered.
const BURST: u8 = 20;
/// The interval between checks while a burst runs. Each check sends one of its pings.
const BURST_EVERY: Duration = Duration::from_millis(50);
/// The interval between checks at other times.
const CHECK_EVERY: Duration = Duration::from_millis(150);
/// A ping counts as missed only if the peer's last heartbeat is younger than this, which shows that the peer runs.
const RUNNING_WITHIN: Duration = Duration::from_millis(350);
/// A new heartbeat path counts as up for its first second, so it has proven itself only after so many checks.
const PATH_CHECKS: u8 = 12;
/// A lost node gets only one ping a second, so it may have returned unnoticed this long after its burst began.
const LOSS_IS_OLD: Duration = Duration::from_secs(3);
/// A reply to the previous regular ping is younger than this.
const PREVIOUS_REPLY: Duration = Duration::from_millis(1_500);

/// What a peer's last heartbeat says about this node.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct LossReport {
    /// The size of the peer's side if it has lost this node, and 0 if it has not.
    side: u16,
    /// The peer had lost this node before this daemon started, which therefore cannot know on which link.
    is_inherited: bool,
}

/// The state that all links share. What a single link has shown is in its [`Contact`]s.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct DeadPorts {
    /// The last report of each peer that replies to pings.
    #[cfg_attr(feature = "serde", serde(alias = "verdicts"))]
    reports: SortedMap<IpAddr, LossReport>,
    /// This node's losses, encoded for its heartbeats.
    losses: Vec<u8>,
    /// When the links were last checked.
    checked: Instant,
    /// A burst runs on some link.
    is_bursting: bool,
    /// For each interface, the nodes that need not listen on its link. They are never lost there.
    #[cfg_attr(feature = "serde", serde(default))]
    absent: SortedMap<String, Vec<IpAddr>>,
}

impl DeadPorts {
    /// Works out which nodes need not be on each link: those that none of its addresses needs there.
    pub(crate) fn configure(&mut self, config: &Config, served: &[&AddressConfig]) {
        let limits = config.node_limits();
        self.absent.clear();

        for address in served {
            let allowed_nodes = limits.get(&address.address);
            for name in &address.interfaces {
                let absent = self.absent.entry(name.clone()).or_insert_with(|| config.nodes.clone());
                absent.retain(|node| {
                    let may_not_serve = allowed_nodes.is_some_and(|allowed| !allowed.contains(node));
                    // If the hosts name the interface differently, a witness cannot know on which one to listen.
                    may_not_serve || (address.interfaces_differ && config.witnesses.contains(node))
                });
            }
        }
    }

    /// Appends this node's losses to the tagged fields of a heartbeat.
    pub(crate) fn put_field(&self, fields: &mut Vec<u8>) {
        datagram::put_field(fields, TAG, &self.losses);
    }

    /// Takes in the tagged fields of a peer's newest heartbeat.
    pub(crate) fn heartbeat_received(&mut self, from: IpAddr, fields: &[u8], me: Member) {
        let Some(losses) = datagram::field(fields, TAG) else {
            self.reports.remove(&from);
            return;
        };

        let side = side_that_lost(me, losses).unwrap_or(0);
        // A loss is inherited if every report that this daemon has had from the peer contained it.
        let is_inherited = side > 0 && self.reports.get(&from).is_none_or(|previous| previous.is_inherited);
        self.reports.insert(from, LossReport { side, is_inherited });
    }

    /// Whether a peer should reply to pings on an interface's link.
    pub(crate) fn expects_replies_from(&self, peer: IpAddr, interface: &str) -> bool {
        self.reports.contains_key(&peer) && !self.may_be_absent(peer, interface)
    }

    /// Whether a peer need not be on an interface's link.
    pub(crate) fn may_be_absent(&self, peer: IpAddr, interface: &str) -> bool {
        self.absent.get(interface).is_some_and(|nodes| nodes.contains(&peer))
    }

    /// When the next ping of a burst is due. Other checks can wait for the next input.
    pub(crate) fn next_deadline(&self) -> Instant {
        if self.is_bursting { self.checked + BURST_EVERY } else { Instant::NEVER }
    }

    /// Pings the peers whose reply is overdue on a link. Returns the size of this node's side there.
    fn ping_overdue(
        &self,
        cx: &mut Context<'_>,
        link: &mut Link,
        ping: &Header<'_>,
        parts: &Parts<'_>,
    ) -> u16 {
        let now = cx.now;
        let pinged = link.pinged.unwrap_or(now);
        let misses_per_ping = if parts.settings.plants.has(Plant::OneLostBeaconBlames) { BURST } else { 1 };

        // This node itself is on its side.
        let mut side = 1;
        for (node, peer) in parts.peers.iter() {
            if !is_running(peer, now) {
                continue;
            }

            let path_works = link.heartbeat_path_works(node, peer, parts);
            let report = self.reports.get(&node);
            let contact = link.contacts.entry(node).or_default();
            contact.record_path_check(path_works, self.is_bursting);
            if report.is_none() {
                // The peer no longer replies to pings, so its earlier replies must not make this node expect more.
                contact.replied = None;
            }
            let can_be_lost = report.is_some_and(|report| contact.was_reached() || report.is_inherited);

            // The first case that applies decides: reached, never expected, reply not due yet, need not be here, in a burst,
            // or lost and being rechecked.
            if path_works == Some(true) || contact.replied >= Some(pinged) {
                contact.has_returned |= contact.is_lost();
                contact.missed_pings = 0;
                side += 1;
            } else if !can_be_lost {
                contact.missed_pings = 0;
            } else if contact.missed_pings == 0 && now.since(pinged) < BURST_EVERY {
                // The reply may be on its way. After a stall or a restart, the last one is too old to assume that.
                if contact.has_replied_within(now, PREVIOUS_REPLY) {
                    side += 1;
                }
            } else if self.may_be_absent(node, &link.name) {
                contact.missed_pings = 0;
            } else if !contact.is_lost() {
                // A first burst starts with no misses, and a repeated one with one.
                if contact.missed_pings <= 1 {
                    contact.burst_began = now;
                    contact.rechecks = 0;
                }
                contact.missed_pings += misses_per_ping;
                let to = contact.destination_of_ping(contact.missed_pings);
                link.send(cx, to, ping, &[]);
            } else if contact.rechecks > 0 {
                contact.rechecks -= 1;
                let to = contact.destination_of_ping(contact.rechecks);
                link.send(cx, to, ping, &[]);
            }
        }
        side
    }

    /// Decides whether this node is cut off from a link, on which its side has `side` nodes.
    fn judge(&self, now: Instant, link: &mut Link, side: u16, is_isolated: bool, parts: &Parts<'_>) {
        let is_outnumbered = link.lost_peers().any(|node| self.is_outnumbered_by(node, side, parts.peers));
        link.is_suspect = is_outnumbered || is_isolated;

        // Probes that failed before a repair of the host can uphold a verdict, but must not begin one.
        link.follow_host(parts.local);
        let are_probes_current = link.is_cut_off || !link.gateway.awaits_first_result();
        let lacks_gateway = (link.gateway.is_missing() && are_probes_current)
            || parts.settings.plants.has(Plant::GatewayIsIgnored);

        if is_outnumbered && !link.is_outnumbered && !link.is_cut_off {
            link.recheck_old_losses(now, parts.peers);
        }
        link.is_outnumbered = is_outnumbered;

        // A new verdict must rest on a loss that is not being rechecked.
        let is_confirmed = link.is_cut_off
            || link
                .confirmed_losses()
                .any(|node| is_isolated || self.is_outnumbered_by(node, side, parts.peers));
        link.is_cut_off = link.is_suspect && is_confirmed && lacks_gateway;
    }

    /// Whether a running peer reports that it has lost this node, from a side that is larger than `own_side`.
    fn is_outnumbered_by(&self, node: IpAddr, own_side: u16, peers: &Peers) -> bool {
        is_up(peers, node) && self.reports.get(&node).is_some_and(|report| report.side > own_side)
    }
}

impl Contact {
    /// Whether a whole burst has gone unanswered.
    pub(crate) const fn is_lost(&self) -> bool {
        self.missed_pings >= BURST
    }

    const fn is_in_burst(&self) -> bool {
        if self.is_lost() { self.rechecks > 0 } else { self.missed_pings > 0 }
    }

    /// Whether a reply or a proven heartbeat path has shown that the peer is on this link.
    const fn was_reached(&self) -> bool {
        self.replied.is_some() || self.path_checks >= PATH_CHECKS
    }

    /// Counts the checks at which a heartbeat path on this link `works`, which is `None` without such a path.
    fn record_path_check(&mut self, works: Option<bool>, is_bursting: bool) {
        self.path_checks = match works {
            // Checks come faster during a burst, and would prove a new path too early.
            Some(true) if is_bursting => self.path_checks,
            Some(true) => self.path_checks.saturating_add(1),
            // A path that has failed after proving itself still shows that the peer was on this link.
            Some(false) if self.path_checks >= PATH_CHECKS => PATH_CHECKS,
            Some(false) | None => 0,
        };
    }

    /// Every fourth ping of a burst is a broadcast, since a switch may drop either kind of frame.
    const fn destination_of_ping(&self, number: u8) -> Option<[u8; 6]> {
        if number.is_multiple_of(4) { None } else { self.mac }
    }
}

impl Link {
    /// The peers that this node has lost on this link.
    pub(crate) fn lost_peers(&self) -> impl Iterator<Item = IpAddr> {
        self.contacts.iter().filter(|(_, contact)| contact.is_lost()).map(|(node, _)| *node)
    }

    /// The lost peers that are not being rechecked.
    fn confirmed_losses(&self) -> impl Iterator<Item = IpAddr> {
        self.contacts
            .iter()
            .filter(|(_, contact)| contact.is_lost() && contact.rechecks == 0)
            .map(|(node, _)| *node)
    }

    /// Whether heartbeats to and from a peer pass on this link, or `None` if they have no path here.
    pub(super) fn heartbeat_path_works(&self, node: IpAddr, peer: &Peer, parts: &Parts<'_>) -> Option<bool> {
        parts.transport.path_works((node, peer), |own| self.has_address(own, parts.local), parts.settings)
    }

    /// Whether one of the host's own addresses is on this interface.
    pub(super) fn has_address(&self, own: IpAddr, local: &LocalAddresses) -> bool {
        local.interface_of(own).is_some_and(|name| name == self.name)
    }

    /// Whether this interface reaches a peer that the `other` one has lost.
    fn reaches_loss_of(&self, other: &Self) -> bool {
        other.contacts.iter().filter(|(_, lost)| lost.is_lost()).any(|(node, lost)| {
            let Some(contact) = self.contacts.get(node) else { return false };
            // Links ping at different times, so a reply from before the other's burst proves nothing.
            let has_replied_since = contact.replied > Some(lost.burst_began);
            contact.missed_pings == 0 && (contact.path_checks > 0 || has_replied_since)
        })
    }

    /// Repeats the bursts of old losses. To be called when this node becomes outnumbered.
    ///
    /// A loss is also old if a peer has joined since that this node has yet to ping: the other side may have grown by that peer.
    fn recheck_old_losses(&mut self, now: Instant, peers: &Peers) {
        let last_join = self.last_untried_join(peers);
        for contact in self.contacts.values_mut() {
            let is_old =
                now.since(contact.burst_began) > LOSS_IS_OLD || last_join > Some(contact.burst_began);
            if is_old && contact.rechecks == 0 {
                contact.rechecks = BURST;
            }
        }
    }

    /// When the last [untried](Self::is_untried) peer joined.
    fn last_untried_join(&self, peers: &Peers) -> Option<Instant> {
        peers
            .iter()
            .filter(|(node, peer)| peer.up && self.is_untried(*node, peer))
            .map(|(_, peer)| peer.up_since)
            .max()
    }

    /// Whether a peer has neither replied here since it joined, nor missed a ping.
    fn is_untried(&self, node: IpAddr, peer: &Peer) -> bool {
        let Some(contact) = self.contacts.get(&node) else { return true };
        // The first ping of a burst counts as a miss as soon as it is sent.
        contact.missed_pings <= 1 && contact.replied < Some(peer.up_since)
    }
}

impl Beacons {
    /// Checks the links if that is due. Returns whether [`verdicts`](Self::verdicts) may have changed.
    pub(crate) fn poll_ports(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>, quorum: &Quorum) -> bool {
        let interval = if self.ports.is_bursting { BURST_EVERY } else { CHECK_EVERY };
        let is_due = cx.now.since(self.ports.checked) >= interval;
        if is_due {
            self.check_ports(cx, parts, quorum);
        }
        is_due
    }

    #[inline(never)]
    fn check_ports(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>, quorum: &Quorum) {
        let now = cx.now;
        let ping = self.ping(now, parts, quorum);
        let ports = &mut self.ports;
        ports.checked = now;

        // A node without addresses has no rank to lower, so it checks no link.
        let may_serve = parts.local.configured_count() > 0;
        let mut links: Vec<&mut Link> =
            self.links.values_mut().filter(|link| link.is_up && may_serve).collect();

        repeat_bursts_for_returned_peers(&mut links);
        let mut sides = Vec::with_capacity(links.len());
        for link in &mut links {
            sides.push(ports.ping_overdue(cx, link, &ping, parts));
        }
        // A heartbeat path may have just ended a loss.
        repeat_bursts_for_returned_peers(&mut links);

        ports.is_bursting = links
            .iter()
            .flat_map(|link| link.contacts.iter())
            .any(|(node, contact)| contact.is_in_burst() && is_up(parts.peers, *node));

        for (index, &side) in sides.iter().enumerate() {
            let link = &*links[index];
            let is_alone = side == 1 && link.lost_peers().next().is_some();
            // The other interface is needed only to begin a verdict, not to uphold it.
            let is_isolated =
                is_alone && (link.is_cut_off || has_better_port(link, &links, &sides, parts.local));
            ports.judge(now, links[index], side, is_isolated, parts);
        }
        ports.losses = encode_losses(&links, &sides, parts.peers);
    }
}

fn is_up(peers: &Peers, node: IpAddr) -> bool {
    peers.get(node).is_some_and(|peer| peer.up)
}

fn is_running(peer: &Peer, now: Instant) -> bool {
    peer.up && peer.heard.is_some_and(|heard| now.since(heard) < RUNNING_WITHIN)
}

/// A peer that has just returned on one interface gets another burst on the others, which may only be slower to notice.
fn repeat_bursts_for_returned_peers(links: &mut [&mut Link]) {
    let mut returned = Vec::new();
    for link in links.iter_mut() {
        for (node, contact) in &mut link.contacts {
            if contact.has_returned {
                contact.has_returned = false;
                returned.push(*node);
            }
        }
    }

    for node in returned {
        for link in links.iter_mut().filter(|link| !link.is_cut_off) {
            if let Some(contact) = link.contacts.get_mut(&node) {
                // One miss ends the loss, and makes `ping_overdue` begin a burst at once.
                contact.missed_pings = contact.missed_pings.min(1);
            }
        }
    }
}

/// Whether another interface that could carry the addresses of `link` reaches a peer that `link` has lost.
///
/// `sides` has the size of this node's side on each of `links`.
fn has_better_port(link: &Link, links: &[&mut Link], sides: &[u16], local: &LocalAddresses) -> bool {
    links.iter().zip(sides).any(|(other, &side)| {
        side > 1 && other.reaches_loss_of(link) && local.are_alternatives(&link.name, &other.name)
    })
}

/// The value of the field with [`TAG`]. A peer that is lost on several links is reported with the largest of those sides.
fn encode_losses(links: &[&mut Link], sides: &[u16], peers: &Peers) -> Vec<u8> {
    let mut largest_sides = SortedMap::<u32, u16>::new();
    for (link, &side) in links.iter().zip(sides) {
        for peer in link.lost_peers().filter_map(|node| peers.get(node)) {
            let largest = largest_sides.entry(peer.member.0).or_default();
            *largest = side.max(*largest);
        }
    }

    largest_sides
        .iter()
        // A side of one outnumbers nobody.
        .filter(|(_, side)| **side > 1)
        .take(LOSSES_MAX)
        .flat_map(|(member, side)| (member | (u32::from(*side) << 16)).to_le_bytes())
        .collect()
}

/// The size of the sender's side, if its encoded `losses` name `member`.
fn side_that_lost(member: Member, losses: &[u8]) -> Option<u16> {
    let (entries, _) = losses.as_chunks();
    let entry =
        entries.iter().map(|bytes| u32::from_le_bytes(*bytes)).find(|entry| entry & 0xffff == member.0)?;
    Some((entry >> 16) as u16)
}
