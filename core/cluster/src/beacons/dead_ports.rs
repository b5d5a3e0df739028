//! Notices that this node is cut off from a link although it has a carrier and its heartbeats pass elsewhere.
//!
//! A node has *lost* another on a link if it used to reach it there, by beacons or a heartbeat path, and a burst of pings goes
//! unanswered. Its heartbeats then say so, and how many nodes its own side has. A node that is on the smaller side, and does
//! not reach the link's gateway either, makes itself impaired. No node demotes another.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_leases::{Member, Plant};

use super::frame::Header;
use super::link::{Contact, Link};
use super::{Beacons, Parts};
use crate::api::config::{AddressConfig, Config};
use crate::context::Context;
use crate::quorum::Quorum;
use crate::transport::datagram;
use crate::transport::peers::{Peer, Peers};

/// The tag of the heartbeat's field, which says that its sender replies to beacons. For each node that it has lost, a u16
/// with that node's number follows, and a u16 with the size of the sender's side.
const TAG: u8 = 9;
const LOSSES_MAX: usize = 24;
/// A burst has so many pings. With 30 % loss in each direction, one in 700,000 goes unanswered.
const BURST: u8 = 20;
const BURST_EVERY: Duration = Duration::from_millis(50);
const CHECK_EVERY: Duration = Duration::from_millis(150);
/// A ping counts as missed only while the node's heartbeats show that it runs.
const RUNNING_WITHIN: Duration = Duration::from_millis(350);
/// A new path counts as up for its first second, so it has proven itself only after so many checks.
const PATH_CHECKS: u8 = 12;
/// A lost node gets only one ping a second, so it may have returned unnoticed this long after its burst began.
const LOSS_IS_OLD: Duration = Duration::from_secs(3);
/// A reply to the previous regular ping is younger than this.
const PREVIOUS_REPLY: Duration = Duration::from_millis(1_500);

/// What a peer's heartbeats say.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Verdict {
    /// The size of its side, if it has lost this node; else 0.
    side: u16,
    /// It had lost this node before this daemon started, which therefore cannot know on which link.
    is_inherited: bool,
}

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct DeadPorts {
    /// The peers that reply to beacons.
    verdicts: SortedMap<IpAddr, Verdict>,
    /// The value of this node's field.
    losses: Vec<u8>,
    checked: Instant,
    is_bursting: bool,
    /// For each interface, the nodes that need not listen on its link. They are never lost there.
    #[cfg_attr(feature = "serde", serde(default))]
    absent: SortedMap<String, Vec<IpAddr>>,
}

impl DeadPorts {
    pub(crate) fn configure(&mut self, config: &Config, served: &[&AddressConfig]) {
        let limits = config.node_limits();
        self.absent.clear();
        for one in served {
            let is_absent = |node: &IpAddr| {
                limits.get(&one.address).is_some_and(|nodes| !nodes.contains(node))
                    || one.interfaces_differ && config.witnesses.contains(node)
            };
            for name in &one.interfaces {
                if !self.absent.contains_key(name) {
                    self.absent.insert(name.clone(), config.nodes.clone());
                }
                self.absent.entry(name.clone()).or_default().retain(is_absent);
            }
        }
    }

    pub(crate) fn put_field(&self, fields: &mut Vec<u8>) {
        datagram::put_field(fields, TAG, &self.losses);
    }

    pub(crate) fn heartbeat(&mut self, from: IpAddr, fields: &[u8], me: Member) {
        let Some(losses) = datagram::field(fields, TAG) else {
            self.verdicts.remove(&from);
            return;
        };
        let mut losses = losses.as_chunks().0.iter().map(|entry| u32::from_le_bytes(*entry));
        let side = losses.find(|entry| entry & 0xffff == me.0).map_or(0, |entry| (entry >> 16) as u16);
        let is_inherited = side > 0 && self.verdicts.get(&from).is_none_or(|known| known.is_inherited);
        self.verdicts.insert(from, Verdict { side, is_inherited });
    }

    /// Whether a peer should reply to beacons on an interface's link.
    pub(crate) fn expects(&self, peer: IpAddr, interface: &str) -> bool {
        self.verdicts.contains_key(&peer) && !self.is_absent(peer, interface)
    }

    /// Whether a peer need not be on an interface's link.
    pub(crate) fn is_absent(&self, peer: IpAddr, interface: &str) -> bool {
        self.absent.get(interface).is_some_and(|nodes| nodes.contains(&peer))
    }

    pub(crate) fn next_deadline(&self) -> Instant {
        if self.is_bursting { self.checked + BURST_EVERY } else { Instant::NEVER }
    }

    /// Pings the nodes whose reply is overdue. Returns how many nodes are on this node's side.
    fn ping_overdue(
        &mut self,
        cx: &mut Context<'_>,
        link: &mut Link,
        ping: &Header<'_>,
        parts: &Parts<'_>,
    ) -> u16 {
        let (now, pinged, mut side) = (cx.now, link.pinged.unwrap_or(cx.now), 1);
        let step = if parts.settings.plants.has(Plant::OneLostBeaconBlames) { BURST } else { 1 };
        let is_running = |peer: &Peer| peer.up && peer.heard.is_some_and(|at| now.since(at) < RUNNING_WITHIN);
        for (at, peer) in parts.peers.iter().filter(|(_, peer)| is_running(peer)) {
            let is_on_link = |local| parts.local.interface_of(local).is_some_and(|name| name == link.name);
            let path = parts.transport.path_works((at, peer), is_on_link, parts.settings);
            let contact = link.contacts.entry(at).or_default();
            contact.path_checks = match path {
                Some(true) => contact.path_checks.saturating_add((!self.is_bursting).into()),
                Some(false) if contact.path_checks >= PATH_CHECKS => PATH_CHECKS,
                Some(false) | None => 0,
            };
            let verdict = self.verdicts.get(&at);
            if verdict.is_none() {
                contact.replied = None;
            }
            let was_reached = contact.replied.is_some() || contact.path_checks >= PATH_CHECKS;
            if path == Some(true) || contact.replied >= Some(pinged) {
                contact.has_returned |= contact.is_lost();
                (contact.misses, side) = (0, side + 1);
            } else if !verdict.is_some_and(|verdict| was_reached || verdict.is_inherited) {
                contact.misses = 0;
            } else if contact.misses == 0 && now.since(pinged) < BURST_EVERY {
                // The reply may be on its way. After a stall or a restart, the last one is too old to assume that.
                side += u16::from(contact.replied.is_some_and(|at| now.since(at) < PREVIOUS_REPLY));
            } else if self.absent.get(&link.name).is_some_and(|nodes| nodes.contains(&at)) {
                contact.misses = 0;
            } else if !contact.is_lost() {
                // A repeated burst starts with one miss.
                if contact.misses <= 1 {
                    (contact.burst_began, contact.rechecks) = (now, 0);
                }
                contact.misses += step;
                // Either kind of frame may be the one that a switch drops.
                let to = contact.mac.filter(|_| !contact.misses.is_multiple_of(4));
                link.send(cx, to, ping, &[]);
            } else if contact.rechecks > 0 {
                contact.rechecks -= 1;
                let to = contact.mac.filter(|_| !contact.rechecks.is_multiple_of(4));
                link.send(cx, to, ping, &[]);
            }
        }
        side
    }
}

impl Contact {
    pub(crate) const fn is_lost(&self) -> bool {
        self.misses >= BURST
    }

    const fn is_in_burst(&self) -> bool {
        if self.is_lost() { self.rechecks > 0 } else { self.misses > 0 }
    }
}

impl Link {
    pub(crate) fn lost(&self) -> impl Iterator<Item = IpAddr> {
        self.contacts.iter().filter(|(_, contact)| contact.is_lost()).map(|(at, _)| *at)
    }

    /// Whether this link reaches a node that another has lost. Links ping at different times, so a reply from before the
    /// other's burst proves nothing.
    fn reaches_loss_of(&self, other: &Self) -> bool {
        other.contacts.iter().filter(|(_, lost)| lost.is_lost()).any(|(at, lost)| {
            self.contacts.get(at).is_some_and(|it| {
                it.misses == 0 && (it.path_checks > 0 || it.replied > Some(lost.burst_began))
            })
        })
    }

    /// When the last node joined that has neither replied here since, nor missed a ping.
    fn last_untried_join(&self, peers: &Peers) -> Option<Instant> {
        // The first ping of a burst counts as a miss when it is sent.
        let is_untried = |at: IpAddr, peer: &Peer| {
            self.contacts.get(&at).is_none_or(|it| it.misses <= 1 && it.replied < Some(peer.up_since))
        };
        peers
            .iter()
            .filter(|(at, peer)| peer.up && is_untried(*at, peer))
            .map(|(_, peer)| peer.up_since)
            .max()
    }

    /// Repeats the bursts of old losses when this side becomes the smaller one. A loss is also old if a node has joined
    /// since that this one has yet to ping: the other side may have grown by that node.
    fn recheck_old_losses(&mut self, now: Instant, peers: &Peers, is_outnumbered: bool) {
        let was_outnumbered = core::mem::replace(&mut self.is_outnumbered, is_outnumbered);
        if is_outnumbered && !was_outnumbered && !self.is_cut_off {
            let joined = self.last_untried_join(peers);
            let is_old = |began: Instant| now.since(began) > LOSS_IS_OLD || joined > Some(began);
            let old = self.contacts.values_mut().filter(|it| is_old(it.burst_began));
            old.filter(|it| it.rechecks == 0).for_each(|it| it.rechecks = BURST);
        }
    }
}

/// A node that has just returned on one interface gets another burst on the others, which may only be slower to notice.
fn doubt_old_losses(links: &mut [&mut Link]) {
    let contacts = links.iter_mut().flat_map(|link| link.contacts.iter_mut());
    let returned: Vec<IpAddr> = contacts
        .filter_map(|(at, contact)| core::mem::take(&mut contact.has_returned).then_some(*at))
        .collect();
    for at in returned {
        for contact in
            links.iter_mut().filter(|link| !link.is_cut_off).filter_map(|link| link.contacts.get_mut(&at))
        {
            contact.misses = contact.misses.min(1);
        }
    }
}

impl Beacons {
    /// Returns whether [`verdicts`](Self::verdicts) may have changed.
    pub(crate) fn poll_ports(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>, quorum: &Quorum) -> bool {
        let every = if self.ports.is_bursting { BURST_EVERY } else { CHECK_EVERY };
        (cx.now.since(self.ports.checked) >= every).then(|| self.check_ports(cx, parts, quorum)).is_some()
    }

    #[inline(never)]
    fn check_ports(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>, quorum: &Quorum) {
        let ping = self.ping(cx.now, parts, quorum);
        let (ports, serves) = (&mut self.ports, parts.local.configured_count() > 0);
        ports.checked = cx.now;
        let mut links: Vec<&mut Link> = self.links.values_mut().filter(|link| link.is_up && serves).collect();
        doubt_old_losses(&mut links);
        let sides: Vec<u16> =
            links.iter_mut().map(|link| ports.ping_overdue(cx, link, &ping, parts)).collect();
        // A heartbeat path may have just ended a loss.
        doubt_old_losses(&mut links);
        let is_up = |at: &IpAddr| parts.peers.get(*at).is_some_and(|peer| peer.up);
        let mut contacts = links.iter().flat_map(|link| link.contacts.iter());
        ports.is_bursting = contacts.any(|(at, contact)| contact.is_in_burst() && is_up(at));

        let mut losses = SortedMap::<u32, u16>::new();
        for (at, &side) in sides.iter().enumerate() {
            let link = &*links[at];
            for peer in link.lost().filter_map(|at| parts.peers.get(at)) {
                let largest = losses.entry(peer.member.0).or_default();
                *largest = side.max(*largest);
            }
            let outnumbers = |at: IpAddr| ports.verdicts.get(&at).is_some_and(|verdict| verdict.side > side);
            let has_better_port = || {
                let mut working = links
                    .iter()
                    .zip(&sides)
                    .filter(|(other, side)| **side > 1 && other.reaches_loss_of(link));
                working.any(|(other, _)| parts.local.are_alternatives(&link.name, &other.name))
            };
            let is_alone = side == 1 && link.lost().next().is_some();
            let is_outnumbered = link.lost().filter(is_up).any(outnumbers);
            let is_isolated = is_alone && (link.is_cut_off || has_better_port());
            let is_suspect = is_outnumbered || is_isolated;
            let (link, plants) = (&mut *links[at], parts.settings.plants);
            link.is_suspect = is_suspect;
            link.follow_host(parts.local);
            // Failures from before a repair begin no demotion.
            let is_current = link.is_cut_off || !link.gateway.awaits_first_result();
            let lacks_gateway =
                link.gateway.is_missing() && is_current || plants.has(Plant::GatewayIsIgnored);
            link.recheck_old_losses(cx.now, parts.peers, is_outnumbered);
            let is_confirmed = link.is_cut_off
                || link.contacts.iter().any(|(at, it)| {
                    it.is_lost() && it.rechecks == 0 && (is_isolated || is_up(at) && outnumbers(*at))
                });
            link.is_cut_off = is_suspect && is_confirmed && lacks_gateway;
        }
        let entries = losses.iter().filter(|(_, side)| **side > 1).take(LOSSES_MAX);
        ports.losses =
            entries.flat_map(|(member, side)| (member | u32::from(*side) << 16).to_le_bytes()).collect();
    }
}
