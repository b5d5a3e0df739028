//! One interface that carries beacons: when they are sent, to whom, and which nodes reply.
//!
//! A *round* lists this node's addresses on the link, in one or more frames. Once a second the round is a *regular broadcast*,
//! whose first frame is also a *ping*: every other node replies to it with an empty frame. A [`Contact`] records what has
//! arrived from one of those nodes.
//!
//! A pair without heartbeats relies on beacons against split brain, because a node takes no address that its partner's
//! beacons list (see [`pair_rule`](super::pair_rule)). This file's part in that is to send each
//! [required](Occasion::is_required) round at once, whatever the limits on other rounds.
//!
//! `Beacons` owns the links. `marks.rs` gives them their frames, and `sending.rs` polls them last with each input.
//! `receiving.rs` passes beacons in, and sets `is_urgent` when one needs an answer. `Link` also stores the state of rules that
//! work link by link. Of that state, this file only resets what a reply or a change of the carrier has disproved.
//!
//! A *pair* is a cluster of two voters, each the other's *partner*. A *grant* is the longest time for which a node may serve
//! without renewing its lease. A *rival* is a host that this node's leases do not bind. A `Plant` is a bug that a test
//! switches on; in production `plants.has(..)` is false.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_leases::lists::Addresses;
use standin_leases::{Plant, Plants};

use super::conflicts::Conflicts;
use super::frame::{Flags, Header, Mark, Sections, encode};
use super::probation::Probation;
use crate::api::beacon_types::Beacon;
use crate::api::host::Job;
use crate::context::Context;
use crate::reachability::default_route::DefaultRoute;
use crate::reachability::gateway::Gateway;

/// The interval between regular broadcasts.
const BROADCAST_EVERY: Duration = Duration::from_secs(1);
/// What each frame adds to the pause before the next round, unless that round is required.
const FRAME_SPACING: Duration = Duration::from_millis(2);
/// The most replies to one node between two regular broadcasts: enough for a burst of pings from several interfaces.
const REPLIES_MAX: u8 = 100;
/// The most nodes of other clusters that get their own copy of each broadcast.
const RIVALS_MAX: usize = 3;
/// The least interval between the broadcast replies that replace direct ones beyond [`REPLIES_MAX`].
const REPLY_TO_ALL_EVERY: Duration = Duration::from_millis(50);
/// For how long a reply shows that the link works.
const REPLY_VALIDITY: Duration = Duration::from_secs(3);
/// After a longer stall, the frames that have queued up say nothing about the link's present state.
const STALL: Duration = Duration::from_millis(200);
/// The time allowed for reading the frames that have queued up during a stall.
const BACKLOG_TIME: Duration = Duration::from_millis(100);

/// A hardware address.
type Mac = [u8; 6];

/// Where a frame goes.
#[derive(Clone, Copy)]
pub(super) enum Destination {
    Broadcast,
    Direct(Mac),
}

impl Destination {
    /// One host, or everybody if its hardware address is unknown.
    pub(super) fn direct_if_known(mac: Option<Mac>) -> Self {
        mac.map_or(Self::Broadcast, Self::Direct)
    }
}

/// A hardware address, and when a beacon last came from it.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct HeardMac {
    mac: Mac,
    heard: Instant,
}

impl HeardMac {
    fn is_recent(self, now: Instant) -> bool {
        now.since(self.heard) < REPLY_VALIDITY
    }
}

/// Another node, as seen on one link.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Contact {
    /// The hardware address from which its last beacon came.
    pub(super) mac: Option<Mac>,
    /// The hardware address that it used before `mac`: a host may have two interfaces on the link.
    #[cfg_attr(feature = "serde", serde(default))]
    other_mac: Option<HeardMac>,
    /// When its last beacon of any kind arrived.
    pub(super) heard: Option<Instant>,
    /// When its last reply to a ping arrived.
    pub(super) replied: Option<Instant>,
    /// When the last reply arrived that no stall of either node had delayed.
    #[cfg_attr(feature = "serde", serde(default))]
    confirmed: Option<Instant>,
    /// How soon after its last beacon the next one is due.
    grant: Duration,
    /// Until when this node believes the partner's last beacon that said that it hears this node.
    #[cfg_attr(feature = "serde", serde(default))]
    mutual_until: Instant,
    /// How many replies this node has sent to it since the last regular broadcast.
    replies: u8,
    /// How often a heartbeat path to it was found working on this link.
    pub(super) path_checks: u8,
    /// How many pings in a row it has not answered. [`dead_ports`](super::dead_ports) sends such a node a *burst* of pings,
    /// and counts it as *lost* if it answers none. That file owns this field, `path_checks` and the following ones.
    #[cfg_attr(feature = "serde", serde(alias = "misses"))]
    pub(super) missed_pings: u8,
    /// When the last burst of pings to it began.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) burst_began: Instant,
    /// How many more pings must go unanswered to confirm an old loss.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) rechecks: u8,
    /// Since the last check of the ports, its first reply has arrived, a reply has ended a burst, its loss has ended, or
    /// the carrier has returned.
    pub(super) has_returned: bool,
}

impl Contact {
    /// Whether a partner's beacons go on although its heartbeats have ended.
    pub(super) fn outlasts_heartbeats(&self, now: Instant, last_heartbeat: Option<Instant>) -> bool {
        let Some(heard) = self.heard else { return false };
        // A beacon goes with each heartbeat, so one that has arrived just after the last heartbeat shows nothing.
        let margin = Duration(self.grant.0 / 4);
        let is_after_heartbeats = last_heartbeat.is_none_or(|heartbeat| heard.since(heartbeat) > margin);
        now.since(heard) < self.grant && is_after_heartbeats
    }

    /// Whether beacons have lately passed in both directions.
    pub(super) fn is_two_way(&self, now: Instant) -> bool {
        let is_confirmed = self.confirmed.is_some_and(|confirmed| now.since(confirmed) < REPLY_VALIDITY);
        self.has_valid_reply(now) && is_confirmed
    }

    /// Whether its last beacon is recent, and arrived after `since`.
    pub(super) fn is_heard_since(&self, now: Instant, since: Instant) -> bool {
        self.heard.is_some_and(|heard| heard > since && now.since(heard) < REPLY_VALIDITY)
    }

    /// Whether it has left a ping unanswered since it was last reached.
    pub(super) const fn has_missed_ping(&self) -> bool {
        self.missed_pings > 0
    }

    /// Whether its last reply is younger than `age`.
    pub(super) fn has_replied_within(&self, now: Instant, age: Duration) -> bool {
        self.replied.is_some_and(|replied| now.since(replied) < age)
    }

    fn has_valid_reply(&self, now: Instant) -> bool {
        self.has_replied_within(now, REPLY_VALIDITY)
    }

    fn is_heard_within(&self, now: Instant, age: Duration) -> bool {
        self.heard.is_some_and(|heard| now.since(heard) < age)
    }

    /// Whether its beacons arrive but its replies do not, so that the link may pass only broadcasts.
    fn may_need_broadcasts(&self, now: Instant) -> bool {
        self.is_heard_within(now, self.grant) && !self.has_valid_reply(now)
    }

    /// Records a beacon of any kind that has come from `mac`.
    fn record_beacon(&mut self, now: Instant, mac: Option<Mac>, header: &Header<'_>) {
        if self.mac != mac {
            self.other_mac = self.mac.zip(self.heard).map(|(mac, heard)| HeardMac { mac, heard });
        }
        self.mac = mac;
        self.heard = Some(now);

        // Only a node of a pair sends a beacon with each heartbeat. Others may wait for their next regular broadcast.
        self.grant = if header.sender.is_paired { header.grant } else { header.grant + BROADCAST_EVERY };
        if header.flags.contains(Flags::HEARS_PARTNER) {
            self.mutual_until = now + self.grant;
        }
    }

    /// Records a reply to a ping. It `is_late` if a stall of either node may have delayed it.
    fn record_reply(&mut self, now: Instant, is_late: bool) {
        if self.has_missed_ping() || self.replied.is_none() {
            self.has_returned = true;
        }
        self.replied = Some(now);
        self.missed_pings = 0;
        if !is_late {
            self.confirmed = Some(now);
        }
    }
}

/// An interface on which the host sends and receives beacons, with the state of each rule that works link by link.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Link {
    /// The name of the interface.
    pub(super) name: String,
    /// The interface has a carrier, and this node may serve addresses on it.
    pub(super) is_up: bool,
    /// The other nodes, by their node address.
    pub(super) contacts: SortedMap<IpAddr, Contact>,
    /// The frames of one round. There are none if this node has no address to list here.
    frames: Vec<Sections<Instant>>,
    /// When the last round was sent.
    sent: Instant,
    /// The earliest time for the next broadcast reply.
    reply_to_all_at: Instant,
    /// Frames that are read before this time may have queued up during a stall.
    #[cfg_attr(feature = "serde", serde(default))]
    backlog_ends: Instant,
    /// When the last regular broadcast was sent, which is also a ping.
    /// `None` makes one due at once.
    pub(super) pinged: Option<Instant>,
    /// A round is to be broadcast as soon as the spacing allows.
    pub(super) is_urgent: bool,
    /// A node that this one has lost here reaches more nodes than this one does. See [`dead_ports`](super::dead_ports).
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) is_outnumbered: bool,
    /// This node is outnumbered or isolated here, and is cut off if no next hop answers either.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) is_suspect: bool,
    /// This node has concluded from pings that its port is dead.
    pub(super) is_cut_off: bool,
    /// What this node's probes and its peers' reports have shown of the link's gateway.
    pub(super) gateway: Gateway,
    /// How many probes have gone unanswered, which decides which of several gateways is asked next.
    #[cfg_attr(feature = "serde", serde(default))]
    #[cfg_attr(feature = "serde", serde(alias = "unanswered"))]
    pub(super) unanswered_probes: usize,
    /// Whether the host has had a default route on this link, and may have lost it.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) default_route: DefaultRoute,
    /// Whether the link has yet to show that it works, before this node takes addresses from a peer.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) probation: Probation,
    /// The addresses that both this node and a rival hold.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) conflicts: Conflicts,
    /// The nodes of other clusters that list this node's addresses.
    #[cfg_attr(feature = "serde", serde(default))]
    rivals: Vec<HeardMac>,
}

/// What decides whether a round is due, and to whom it goes. It is the same for all links.
#[derive(Clone, Copy)]
pub(super) struct Occasion<'a> {
    /// This node's encoded reports on its gateways, which the round is to carry.
    pub(super) gateways: &'a [u8],
    /// The round must leave now: it goes with a heartbeat of a pair, or begins the notice before a takeover.
    pub(super) is_required: bool,
    /// The interval between broadcasts while this node waits for objections.
    pub(super) repeat_every: Option<Duration>,
    /// The least interval between rounds that are not required.
    pub(super) min_spacing: Duration,
    /// The node address of the other node of a pair.
    pub(super) partner: Option<IpAddr>,
    /// Heartbeats pass in both directions between this node and its partner.
    pub(super) is_together: bool,
    pub(super) plants: Plants,
}

impl Link {
    pub(super) fn new(name: String) -> Self {
        Self { name, ..Self::default() }
    }

    /// Follows the carrier. A change discards the verdicts on this link, since the cable may lead elsewhere now.
    pub(super) fn follow_carrier(&mut self, is_up: bool) {
        if self.is_up == is_up {
            return;
        }

        self.is_up = is_up;
        self.make_broadcast_due();
        self.is_suspect = false;
        self.is_cut_off = false;
        self.gateway = Gateway::default();
        self.default_route.doubt();
        self.probation = if is_up { Probation::Pending } else { Probation::Over };
        for contact in self.contacts.values_mut() {
            contact.missed_pings = 0;
            contact.has_returned = is_up;
        }
    }

    /// Makes the next poll send a regular broadcast.
    pub(super) const fn make_broadcast_due(&mut self) {
        self.pinged = None;
    }

    /// Whether this node and its partner still count as hearing each other's beacons at `time`.
    pub(super) fn hears_partner_both_ways(&self, time: Instant, partner: IpAddr) -> bool {
        self.contacts.get(&partner).is_some_and(|contact| time < contact.mutual_until)
    }

    /// Notes how `late` this node runs.
    pub(super) fn record_stall(&mut self, now: Instant, late: Duration) {
        if late > STALL {
            self.backlog_ends = now + BACKLOG_TIME;
        }
    }

    /// Sets what each round lists. A change is broadcast without waiting for the next regular broadcast.
    pub(super) fn set_frames(&mut self, frames: Vec<Sections<Instant>>) {
        if self.frames != frames {
            self.is_urgent = true;
        }
        self.frames = frames;
    }

    /// Sends a round if one is due, and returns when the next one is.
    ///
    /// That deadline leaves out regular broadcasts, because heartbeats wake this node often enough for them.
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        header: impl FnOnce() -> Header<'static>,
        mut occasion: Occasion<'_>,
    ) -> Instant {
        let now = cx.now;
        // A conflict with another holder also calls for repeated beacons.
        occasion.repeat_every = occasion.repeat_every.or(self.conflicts.urgent_interval(now));
        let is_regular = self.is_regular_broadcast_due(now);
        let is_required = occasion.is_required && self.has_round_for_partner(occasion);

        if is_regular || is_required || now >= self.next_round(occasion) {
            let header = Header { echoes: self.conflicts.echoes(), gateways: occasion.gateways, ..header() };
            self.rivals.retain(|rival| rival.is_recent(now));
            self.send_to_recipients(cx, header, occasion, is_regular);

            self.sent = now;
            self.is_urgent = false;
            if is_regular {
                self.begin_period(now);
            }
        }
        self.next_round(occasion)
    }

    /// Takes the place of [`poll`](Self::poll) on a link that is not up. This node may still reply there, as a witness does.
    pub(super) fn renew_reply_allowance(&mut self, now: Instant) {
        if self.is_regular_broadcast_due(now) {
            self.begin_period(now);
        }
    }

    fn is_regular_broadcast_due(&self, now: Instant) -> bool {
        self.pinged.is_none_or(|pinged| now.since(pinged) >= BROADCAST_EVERY)
    }

    /// An empty round tells the partner nothing while heartbeats pass.
    fn has_round_for_partner(&self, occasion: Occasion<'_>) -> bool {
        !self.frames.is_empty() || !occasion.is_together
    }

    /// When the next round is due that is neither regular nor required.
    fn next_round(&self, occasion: Occasion<'_>) -> Instant {
        let pause = if self.is_urgent { Some(occasion.min_spacing) } else { occasion.repeat_every };
        match pause {
            Some(pause) if !self.frames.is_empty() => {
                self.sent + pause.max(FRAME_SPACING.times(self.frames.len() as u64))
            }
            _ => Instant::NEVER,
        }
    }

    /// Begins the period from one regular broadcast to the next.
    fn begin_period(&mut self, now: Instant) {
        self.pinged = Some(now);
        for contact in self.contacts.values_mut() {
            contact.replies = 0;
        }
    }

    /// Sends a round to the partner, to everybody, and to each rival, as far as they need it.
    fn send_to_recipients(
        &self,
        cx: &mut Context<'_>,
        mut header: Header<'_>,
        occasion: Occasion<'_>,
        is_regular: bool,
    ) {
        let now = cx.now;
        let is_apart = !occasion.is_together;
        let partner = occasion.partner.and_then(|partner| self.contacts.get(&partner));
        let hears_partner = partner.is_some_and(|partner| partner.is_heard_within(now, header.grant));
        header.flags.set(Flags::HEARS_PARTNER, hears_partner);

        // The partner gets its round directly. Switches limit broadcasts, and replies prove only that direct frames pass.
        let only_broadcasts = is_apart && occasion.plants.has(Plant::PairOnlyBroadcasts);
        let partner_mac = if only_broadcasts { None } else { partner.and_then(|partner| partner.mac) };
        if let Some(mac) = partner_mac
            && self.has_round_for_partner(occasion)
        {
            let direct = with_ping_if(is_regular && hears_partner && is_apart, header);
            self.send_round(cx, Destination::Direct(mac), direct);

            // The partner may have two interfaces on the link, and this node cannot tell which of them still receives.
            if is_apart
                && let Some(other) = partner.and_then(|partner| partner.other_mac)
                && other.is_recent(now)
            {
                self.send_round(cx, Destination::Direct(other.mac), direct);
            }
        }

        let is_for_all = is_regular || self.is_urgent || occasion.repeat_every.is_some();
        let direct_may_fail = is_apart && partner.is_some_and(|partner| partner.may_need_broadcasts(now));
        if partner_mac.is_none() || is_for_all || direct_may_fail {
            self.send_round(cx, Destination::Broadcast, with_ping_if(is_regular, header));
        }

        // A rival gets its own copy, in case a switch drops the broadcast.
        if is_for_all {
            for rival in &self.rivals {
                if Some(rival.mac) != partner_mac {
                    self.send_round(cx, Destination::Direct(rival.mac), header);
                }
            }
        }
    }

    /// Sends all frames of a round, or an empty one if there are none.
    fn send_round(&self, cx: &mut Context<'_>, to: Destination, mut header: Header<'_>) {
        if self.frames.is_empty() {
            self.send(cx, to, &header, &[]);
        }
        for frame in &self.frames {
            self.send(cx, to, &header, frame);
            // One reply is enough, so at most the first frame is a ping.
            header.flags.set(Flags::PING, false);
        }
    }

    /// Sends one frame.
    pub(super) fn send(
        &self,
        cx: &mut Context<'_>,
        to: Destination,
        header: &Header<'_>,
        sections: &[(Mark<Instant>, Addresses)],
    ) {
        let mac = match to {
            Destination::Broadcast => None,
            Destination::Direct(mac) => Some(mac),
        };
        let payload = encode(cx.now, header, sections);
        cx.run(Job::SendBeacon(Beacon::new(self.name.clone(), mac, payload)));
    }

    /// Notes that a node of another cluster, or a former partner, lists one of this node's addresses.
    pub(super) fn record_rival_mac(&mut self, now: Instant, mac: Mac) {
        self.rivals.retain(|rival| rival.mac != mac);
        if self.rivals.len() < RIVALS_MAX {
            self.rivals.push(HeardMac { mac, heard: now });
        }
    }

    /// Takes in the header of a beacon from a node of this cluster. If that is a ping, replies with the header `own`.
    pub(super) fn hear_member(
        &mut self,
        cx: &mut Context<'_>,
        mac: Option<Mac>,
        received: &Header<'_>,
        own: Header<'_>,
    ) {
        let now = cx.now;
        let is_backlog = now < self.backlog_ends;
        // The sender may have been a rival before it joined.
        self.rivals.retain(|rival| Some(rival.mac) != mac);

        let contact = self.contacts.entry(received.sender.address).or_default();
        contact.record_beacon(now, mac, received);
        if received.flags.contains(Flags::REPLY) {
            contact.record_reply(now, is_backlog || received.flags.contains(Flags::LATE));
        }
        if !received.flags.contains(Flags::PING) {
            return;
        }

        let mut reply = own;
        reply.flags |= Flags::REPLY;
        reply.flags.set(Flags::LATE, is_backlog);
        if contact.replies < REPLIES_MAX {
            contact.replies += 1;
            // This node pings a node that has just appeared or returned, to learn at once that the link works both ways.
            let is_newcomer = !contact.has_valid_reply(now) || contact.is_lost();
            self.send(cx, Destination::direct_if_known(mac), &with_ping_if(is_newcomer, reply), &[]);
        } else if now >= self.reply_to_all_at {
            // The pings that have used up the replies may be forged, and the real node must not go without one.
            self.reply_to_all_at = now + REPLY_TO_ALL_EVERY;
            self.send(cx, Destination::Broadcast, &reply, &[]);
        }
    }
}

fn with_ping_if(is_ping: bool, mut header: Header<'_>) -> Header<'_> {
    header.flags.set(Flags::PING, is_ping);
    header
}
