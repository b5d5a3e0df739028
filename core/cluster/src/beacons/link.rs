//! One interface that carries beacons: when they are sent, and which nodes reply.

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
/// What each frame adds to the pause before the next round, unless that renews a lease.
const FRAME_SPACING: Duration = Duration::from_millis(2);
/// The most replies to one node between two regular broadcasts: enough for a burst from several interfaces.
const REPLIES_MAX: u8 = 100;
/// The most nodes of other clusters that get their own copy of each broadcast.
const RIVALS_MAX: usize = 3;
const REPLY_TO_ALL_EVERY: Duration = Duration::from_millis(50);
/// For how long a reply shows that the link works.
const REPLY_VALIDITY: Duration = Duration::from_secs(3);
/// After a longer stall, the frames that have queued up say nothing about the link's present state.
const STALL: Duration = Duration::from_millis(200);
/// The time allowed for reading those frames.
const BACKLOG_TIME: Duration = Duration::from_millis(100);

/// Another node, as seen on one link.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Contact {
    pub(super) mac: Option<[u8; 6]>,
    /// The hardware address before that, and when it was last heard: a host may have two interfaces on the link.
    #[cfg_attr(feature = "serde", serde(default))]
    other_mac: Option<([u8; 6], Instant)>,
    /// When its last beacon arrived, and its last reply.
    pub(super) heard: Option<Instant>,
    pub(super) replied: Option<Instant>,
    /// When the last reply arrived that no stall of either node had delayed.
    #[cfg_attr(feature = "serde", serde(default))]
    confirmed: Option<Instant>,
    /// Within how long of its last beacon the next is due.
    grant: Duration,
    /// Until when a partner's beacon counts which says that it hears this node.
    #[cfg_attr(feature = "serde", serde(default))]
    mutual_until: Instant,
    replies: u8,
    /// How often a heartbeat path to it was found working on this link.
    pub(super) path_checks: u8,
    /// Unanswered pings in a row.
    pub(super) misses: u8,
    /// When the last burst of pings began.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) burst_began: Instant,
    /// The pings that are still to confirm an old loss.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) rechecks: u8,
    /// Since the last check, its first reply has arrived, a reply has ended a burst, the loss has ended, or the carrier has returned.
    pub(super) has_returned: bool,
}

impl Contact {
    /// Whether a partner's beacons go on although its heartbeats have ended.
    pub(super) fn outlasts(&self, now: Instant, last_heartbeat: Option<Instant>) -> bool {
        self.heard.is_some_and(|at| {
            now.since(at) < self.grant
                && last_heartbeat.is_none_or(|last| at.since(last) > Duration(self.grant.0 / 4))
        })
    }

    /// Whether beacons have lately passed in both directions.
    pub(super) fn is_two_way(&self, now: Instant) -> bool {
        self.has_replied(now) && self.confirmed.is_some_and(|at| now.since(at) < REPLY_VALIDITY)
    }

    /// Whether its beacons arrive but its replies do not, so that the link may pass only broadcasts.
    fn may_need_broadcasts(&self, now: Instant) -> bool {
        self.heard.is_some_and(|at| now.since(at) < self.grant) && !self.has_replied(now)
    }

    /// Whether its beacons have lately arrived, and after that time.
    pub(super) fn is_heard_since(&self, now: Instant, since: Instant) -> bool {
        self.heard.is_some_and(|at| at > since && now.since(at) < REPLY_VALIDITY)
    }

    fn has_replied(&self, now: Instant) -> bool {
        self.replied.is_some_and(|at| now.since(at) < REPLY_VALIDITY)
    }
}

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Link {
    pub(super) name: String,
    pub(super) is_up: bool,
    pub(super) contacts: SortedMap<IpAddr, Contact>,
    /// The frames of one round.
    frames: Vec<Sections<Instant>>,
    sent: Instant,
    reply_to_all_at: Instant,
    /// Frames that are read before this may have queued up during a stall.
    #[cfg_attr(feature = "serde", serde(default))]
    backlog_ends: Instant,
    /// When the last regular broadcast was sent, which is also a ping.
    pub(super) pinged: Option<Instant>,
    /// A round is to be broadcast as soon as the spacing allows.
    pub(super) is_urgent: bool,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) is_outnumbered: bool,
    /// It is outnumbered or isolated, and is cut off if no next hop answers either.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) is_suspect: bool,
    pub(super) is_cut_off: bool,
    pub(super) gateway: Gateway,
    /// How many probes have gone unanswered, which decides whose turn it is.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) unanswered: usize,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) default_route: DefaultRoute,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) probation: Probation,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) conflicts: Conflicts,
    /// The hardware addresses of other clusters' nodes that list this node's addresses, and when each was last heard.
    #[cfg_attr(feature = "serde", serde(default))]
    rivals: Vec<([u8; 6], Instant)>,
}

/// Why a round may be due.
#[derive(Clone, Copy)]
pub(super) struct Occasion<'a> {
    /// What the round has to say of this node's gateways.
    pub(super) gateways: &'a [u8],
    /// The round must leave now: it goes with a heartbeat of a pair, or begins a notice.
    pub(super) is_required: bool,
    /// The interval between broadcasts while this node waits for objections.
    pub(super) every: Option<Duration>,
    /// The least interval between rounds that are not required.
    pub(super) spacing: Duration,
    pub(super) partner: Option<IpAddr>,
    /// Heartbeats pass in both directions.
    pub(super) is_together: bool,
    pub(super) plants: Plants,
}

impl Link {
    pub(super) fn new(name: String) -> Self {
        Self { name, ..Self::default() }
    }

    pub(super) fn set_up(&mut self, is_up: bool) {
        if core::mem::replace(&mut self.is_up, is_up) != is_up {
            (self.pinged, self.is_suspect, self.is_cut_off) = (None, false, false);
            self.gateway = Gateway::default();
            self.default_route.doubt();
            self.probation = if is_up { Probation::Pending } else { Probation::Over };
            self.contacts.values_mut().for_each(|it| (it.misses, it.has_returned) = (0, is_up));
        }
    }

    /// Whether this node and its partner count as hearing each other's beacons at that time.
    pub(super) fn is_mutual(&self, at: Instant, partner: IpAddr) -> bool {
        self.contacts.get(&partner).is_some_and(|it| at < it.mutual_until)
    }

    pub(super) fn record_stall(&mut self, now: Instant, late: Duration) {
        if late > STALL {
            self.backlog_ends = now + BACKLOG_TIME;
        }
    }

    pub(super) fn set_frames(&mut self, frames: Vec<Sections<Instant>>) {
        self.is_urgent |= core::mem::replace(&mut self.frames, frames) != self.frames;
    }

    /// Sends a round if one is due. Returns when the next is, unless a heartbeat is early enough for that.
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        header: impl FnOnce() -> Header<'static>,
        why: Occasion<'_>,
    ) -> Instant {
        let now = cx.now;
        let why = Occasion { every: why.every.or(self.conflicts.urgency(now)), ..why };
        let is_regular = self.pinged.is_none_or(|at| now.since(at) >= BROADCAST_EVERY);
        if is_regular
            || why.is_required && !(self.frames.is_empty() && why.is_together)
            || now >= self.due(why)
        {
            let mut header = Header { echoes: self.conflicts.echoes(), gateways: why.gateways, ..header() };
            let partner = why.partner.and_then(|partner| self.contacts.get(&partner));
            let hears = partner.and_then(|it| it.heard).is_some_and(|at| now.since(at) < header.grant);
            header.flags.set(Flags::HEARS_PARTNER, hears);
            // Switches limit broadcasts, so the rule of a pair relies on the same path as the replies that prove it.
            let sends_directly = why.is_together || !why.plants.has(Plant::PairOnlyBroadcasts);
            let direct = partner.and_then(|it| it.mac).filter(|_| sends_directly);
            let is_for_all = is_regular || self.is_urgent || why.every.is_some();
            let is_doubtful = !why.is_together && partner.is_some_and(|it| it.may_need_broadcasts(now));
            if direct.is_some() && !(self.frames.is_empty() && why.is_together) {
                self.send_round(cx, direct, header, is_regular && hears && !why.is_together);
                if let Some((mac, heard)) = partner.and_then(|it| it.other_mac).filter(|_| !why.is_together)
                    && now.since(heard) < REPLY_VALIDITY
                {
                    self.send_round(cx, Some(mac), header, is_regular && hears);
                }
            }
            if direct.is_none() || is_for_all || is_doubtful {
                self.send_round(cx, None, header, is_regular);
            }
            self.rivals.retain(|(_, heard)| now.since(*heard) < REPLY_VALIDITY);
            for (mac, _) in self.rivals.iter().filter(|(mac, _)| is_for_all && Some(*mac) != direct) {
                self.send_round(cx, Some(*mac), header, false);
            }
            (self.sent, self.is_urgent) = (now, false);
            if is_regular {
                self.begin_period(now);
            }
        }
        self.due(why)
    }

    fn send_round(&self, cx: &mut Context<'_>, to: Option<[u8; 6]>, mut header: Header<'_>, pings: bool) {
        for at in 0..self.frames.len().max(1) {
            header.flags.set(Flags::PING, pings && at == 0);
            self.send(cx, to, &header, self.frames.get(at).map_or(&[], Vec::as_slice));
        }
    }

    fn begin_period(&mut self, now: Instant) {
        self.pinged = Some(now);
        self.contacts.values_mut().for_each(|contact| contact.replies = 0);
    }

    /// A witness only replies.
    pub(super) fn poll_silently(&mut self, now: Instant) {
        if self.pinged.is_none_or(|at| now.since(at) >= BROADCAST_EVERY) {
            self.begin_period(now);
        }
    }

    fn due(&self, why: Occasion<'_>) -> Instant {
        let pause = if self.is_urgent { Some(why.spacing) } else { why.every };
        pause.filter(|_| !self.frames.is_empty()).map_or(Instant::NEVER, |pause| {
            self.sent + pause.max(FRAME_SPACING.times(self.frames.len() as u64))
        })
    }

    /// A node of another cluster, or a former partner, lists one of this node's addresses.
    pub(super) fn hear_rival(&mut self, now: Instant, mac: [u8; 6]) {
        self.rivals.retain(|(known, _)| *known != mac);
        if self.rivals.len() < RIVALS_MAX {
            self.rivals.push((mac, now));
        }
    }

    /// Takes in the header of a beacon from a node of the list.
    pub(super) fn hear(
        &mut self,
        cx: &mut Context<'_>,
        mac: Option<[u8; 6]>,
        from: &Header<'_>,
        mut own: Header<'_>,
    ) {
        self.rivals.retain(|(known, _)| Some(*known) != mac);
        let is_late = cx.now < self.backlog_ends;
        own.flags |= Flags::REPLY;
        own.flags.set(Flags::LATE, is_late);
        let contact = self.contacts.entry(from.sender.address).or_default();
        // Only a node that may serve alone sends a beacon with each heartbeat.
        let grant = if from.sender.is_paired { from.grant } else { from.grant + BROADCAST_EVERY };
        if contact.mac != mac {
            contact.other_mac = contact.mac.zip(contact.heard);
        }
        (contact.mac, contact.heard, contact.grant) = (mac, Some(cx.now), grant);
        if from.flags.contains(Flags::HEARS_PARTNER) {
            contact.mutual_until = cx.now + grant;
        }
        if from.flags.contains(Flags::REPLY) {
            contact.has_returned |= contact.misses > 0 || contact.replied.is_none();
            (contact.replied, contact.misses) = (Some(cx.now), 0);
            if !is_late && !from.flags.contains(Flags::LATE) {
                contact.confirmed = Some(cx.now);
            }
        }
        if from.flags.contains(Flags::PING) && contact.replies < REPLIES_MAX {
            contact.replies += 1;
            // A node that has just appeared or returned is asked in return.
            own.flags.set(Flags::PING, !contact.has_replied(cx.now) || contact.is_lost());
            self.send(cx, mac, &own, &[]);
        } else if from.flags.contains(Flags::PING) && cx.now >= self.reply_to_all_at {
            // The pings that have used up the replies may be forged, and the real node must not go without one.
            self.reply_to_all_at = cx.now + REPLY_TO_ALL_EVERY;
            self.send(cx, None, &own, &[]);
        }
    }

    pub(super) fn send(
        &self,
        cx: &mut Context<'_>,
        to: Option<[u8; 6]>,
        header: &Header<'_>,
        sections: &[(Mark<Instant>, Addresses)],
    ) {
        cx.run(Job::SendBeacon(Beacon::new(self.name.clone(), to, encode(cx.now, header, sections))));
    }
}
