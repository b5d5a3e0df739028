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
//! The node calls [`Beacons::poll_ports`] with each input. The results are `Link::is_suspect`, which calls for probes of the
//! link's next hop, and `Link::is_cut_off`. This file also owns the counters of each `Contact`, the record of one peer on one
//! link:
//!
//! | The peer          | `missed_pings`      | `rechecks`        |
//! |-------------------|---------------------|-------------------|
//! | replies           | 0                   | ignored           |
//! | gets a burst      | counts up           | 0                 |
//! | is lost           | `BURST` or more     | 0                 |
//! | is rechecked      | `BURST` or more     | counts down       |
//!
//! `link.rs` sends the regular ping (`pinged`) and records replies (`replied`). It also resets `missed_pings` and sets
//! `has_returned`, on a reply or a change of the carrier. A `Plant` is a bug that only tests switch on.

mod loss_field;

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_leases::{Member, Plant};

use self::loss_field::Loss;
use super::frame::Header;
use super::link::{Contact, Destination, Link};
use super::{Beacons, Parts};
use crate::addresses::local::LocalAddresses;
use crate::api::config::{AddressConfig, Config};
use crate::context::Context;
use crate::quorum::Quorum;
use crate::transport::datagram;
use crate::transport::peers::{Peer, Peers};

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
const PREVIOUS_REPLY_WITHIN: Duration = Duration::from_millis(1_500);
/// The size of a side on which this node reaches nobody.
const ALONE: u16 = 1;
/// Stands for the side of a peer that has not lost this node. It outnumbers nobody.
const NOT_LOST: u16 = 0;

/// Whether heartbeats to and from a peer pass on one link.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum HeartbeatPath {
    /// They are not meant to: none of them is sent from an address on this link.
    Absent,
    Broken,
    Working,
}

/// A link during one check.
struct CheckedLink<'a> {
    link: &'a mut Link,
    /// The size of this node's side there.
    side: u16,
}

/// What a peer's last heartbeat says about this node.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct LossReport {
    /// The size of the peer's side if it has lost this node, and [`NOT_LOST`] if it has not.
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
        datagram::put_field(fields, loss_field::TAG, &self.losses);
    }

    /// Takes in the tagged fields of a peer's newest heartbeat.
    pub(crate) fn heartbeat_received(&mut self, from: IpAddr, fields: &[u8], me: Member) {
        let Some(losses) = datagram::field(fields, loss_field::TAG) else {
            self.reports.remove(&from);
            return;
        };

        let side = loss_field::side_that_lost(me, losses).unwrap_or(NOT_LOST);
        // A loss is inherited if every report that this daemon has had from the peer contained it.
        let is_inherited =
            side != NOT_LOST && self.reports.get(&from).is_none_or(|previous| previous.is_inherited);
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

        let mut side = ALONE;
        for (node, peer) in parts.peers.iter() {
            if !has_fresh_heartbeat(peer, now) {
                continue;
            }

            let path = link.heartbeat_path(node, peer, parts);
            let report = self.reports.get(&node);
            let contact = link.contacts.entry(node).or_default();
            contact.record_path_check(path, self.is_bursting);
            if report.is_none() {
                // The peer no longer replies to pings, so its earlier replies must not make this node expect more.
                contact.replied = None;
            }
            let can_be_lost = report.is_some_and(|report| contact.was_reached() || report.is_inherited);

            let is_reached = path == HeartbeatPath::Working || contact.replied >= Some(pinged);
            let may_reply_be_on_its_way = !contact.has_missed_ping() && now.since(pinged) < BURST_EVERY;

            if is_reached {
                contact.has_returned |= contact.is_lost();
                contact.missed_pings = 0;
                side += 1;
            } else if !can_be_lost {
                contact.missed_pings = 0;
            } else if may_reply_be_on_its_way {
                // After a stall or a restart, the last reply is too old to count on the next.
                if contact.has_replied_within(now, PREVIOUS_REPLY_WITHIN) {
                    side += 1;
                }
            } else if self.may_be_absent(node, &link.name) {
                contact.missed_pings = 0;
            } else if let Some(to) = contact.advance_burst(now, misses_per_ping) {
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
        let is_repaired_since_last_probe = link.gateway.awaits_first_result();
        let are_probes_current = link.is_cut_off || !is_repaired_since_last_probe;
        let no_next_hop_answers = link.gateway.is_missing();
        let lacks_gateway =
            (no_next_hop_answers && are_probes_current) || parts.settings.plants.has(Plant::GatewayIsIgnored);

        let is_newly_outnumbered = is_outnumbered && !link.is_outnumbered;
        if is_newly_outnumbered && !link.is_cut_off {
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
        if self.is_lost() { self.rechecks > 0 } else { self.has_missed_ping() }
    }

    /// Whether a reply or a proven heartbeat path has shown that the peer is on this link.
    const fn was_reached(&self) -> bool {
        self.replied.is_some() || self.path_checks >= PATH_CHECKS
    }

    /// Counts the checks at which a heartbeat path on this link works.
    const fn record_path_check(&mut self, path: HeartbeatPath, is_bursting: bool) {
        self.path_checks = match path {
            // Checks come faster during a burst, and would prove a new path too early.
            HeartbeatPath::Working if is_bursting => self.path_checks,
            HeartbeatPath::Working => self.path_checks.saturating_add(1),
            // A path that has failed after proving itself still shows that the peer was on this link.
            HeartbeatPath::Broken if self.path_checks >= PATH_CHECKS => PATH_CHECKS,
            HeartbeatPath::Broken | HeartbeatPath::Absent => 0,
        };
    }

    /// Counts the next ping of a burst or a recheck, and returns where it has to go. Returns `None` once both are over.
    ///
    /// A ping counts as missed as soon as it is sent, until a reply resets the count.
    fn advance_burst(&mut self, now: Instant, misses_per_ping: u8) -> Option<Destination> {
        if !self.is_lost() {
            // A first burst starts with no misses, and a repeated one with one.
            if self.missed_pings <= 1 {
                self.burst_began = now;
                self.rechecks = 0;
            }
            self.missed_pings += misses_per_ping;
            Some(self.destination_of_ping(self.missed_pings))
        } else if self.rechecks > 0 {
            self.rechecks -= 1;
            Some(self.destination_of_ping(self.rechecks))
        } else {
            None
        }
    }

    /// Every fourth ping of a burst is a broadcast, since a switch may drop either kind of frame.
    fn destination_of_ping(&self, number: u8) -> Destination {
        if number.is_multiple_of(4) { Destination::Broadcast } else { Destination::direct_if_known(self.mac) }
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

    pub(super) fn heartbeat_path(&self, node: IpAddr, peer: &Peer, parts: &Parts<'_>) -> HeartbeatPath {
        let is_on_this_link = |own| self.has_address(own, parts.local);
        match parts.transport.path_works((node, peer), is_on_this_link, parts.settings) {
            None => HeartbeatPath::Absent,
            Some(false) => HeartbeatPath::Broken,
            Some(true) => HeartbeatPath::Working,
        }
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
            !contact.has_missed_ping() && (contact.path_checks > 0 || has_replied_since)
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
        let working_links = self.links.values_mut().filter(|link| link.is_up && may_serve);
        let mut links: Vec<_> = working_links.map(|link| CheckedLink { link, side: ALONE }).collect();

        repeat_bursts_for_returned_peers(&mut links);
        for checked in &mut links {
            checked.side = ports.ping_overdue(cx, checked.link, &ping, parts);
        }
        // A heartbeat path may have just ended a loss.
        repeat_bursts_for_returned_peers(&mut links);

        ports.is_bursting = links
            .iter()
            .flat_map(|checked| checked.link.contacts.iter())
            .any(|(node, contact)| contact.is_in_burst() && is_up(parts.peers, *node));

        for index in 0..links.len() {
            let is_isolated = is_isolated(&links[index], &links, parts.local);
            let checked = &mut links[index];
            ports.judge(now, checked.link, checked.side, is_isolated, parts);
        }
        ports.losses = encode_losses(&links, parts.peers);
    }
}

fn is_up(peers: &Peers, node: IpAddr) -> bool {
    peers.get(node).is_some_and(|peer| peer.up)
}

/// Stricter than `Peer::up`, which stays true until the peer's heartbeats time out.
fn has_fresh_heartbeat(peer: &Peer, now: Instant) -> bool {
    peer.up && peer.heard.is_some_and(|heard| now.since(heard) < RUNNING_WITHIN)
}

/// A peer that has just returned on one interface gets another burst on the others, which may only be slower to notice.
fn repeat_bursts_for_returned_peers(links: &mut [CheckedLink<'_>]) {
    let mut returned = Vec::new();
    for checked in links.iter_mut() {
        for (node, contact) in &mut checked.link.contacts {
            if contact.has_returned {
                contact.has_returned = false;
                returned.push(*node);
            }
        }
    }

    for node in returned {
        for checked in links.iter_mut().filter(|checked| !checked.link.is_cut_off) {
            if let Some(contact) = checked.link.contacts.get_mut(&node) {
                // One miss ends the loss, and makes `ping_overdue` begin a burst at once.
                contact.missed_pings = contact.missed_pings.min(1);
            }
        }
    }
}

/// Whether this node is alone on one of its `links`, while another that could carry the same addresses reaches a lost peer.
fn is_isolated(checked: &CheckedLink<'_>, links: &[CheckedLink<'_>], local: &LocalAddresses) -> bool {
    let link = &*checked.link;
    let is_alone = checked.side == ALONE && link.lost_peers().next().is_some();
    let is_better_port = |other: &CheckedLink<'_>| {
        other.side > ALONE
            && other.link.reaches_loss_of(link)
            && local.are_alternatives(&link.name, &other.link.name)
    };

    // The other interface is needed only to begin a verdict, not to uphold it.
    is_alone && (link.is_cut_off || links.iter().any(is_better_port))
}

/// The value of the heartbeats' field. A peer that is lost on several links is reported with the largest of those sides.
fn encode_losses(links: &[CheckedLink<'_>], peers: &Peers) -> Vec<u8> {
    let mut largest_sides = SortedMap::<u32, u16>::new();
    for checked in links {
        for peer in checked.link.lost_peers().filter_map(|node| peers.get(node)) {
            let largest = largest_sides.entry(peer.member.0).or_default();
            *largest = checked.side.max(*largest);
        }
    }

    // A node that is alone outnumbers nobody.
    let worth_reporting = largest_sides.iter().filter(|(_, side)| **side > ALONE);
    loss_field::encode(worth_reporting.map(|(number, side)| Loss { node: Member(*number), side: *side }))
}
