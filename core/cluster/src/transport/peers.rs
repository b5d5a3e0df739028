//! What this node knows of the others from their heartbeats and details: who is up, in which state, holding what.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_leases::Member;
use standin_leases::clock_rate::ClockRate;
use standin_leases::message::{Lists, Report};
use standin_leases::node_list::NodeList;
use standin_leases::ranks::Rank;

use super::clock_lead::ClockLead;
use super::clones::is_same_daemon;
use super::hearing::Hearing;
use super::heartbeat::{Advertised, NodeState, Trailer};
use super::hook_progress::HookProgress;
use super::obsolete::{REPORTED_AFTER, Signs, is_obsolete_version};
use super::releases::Releases;
use super::round_trip::RoundTrip;
use super::wire::Details;

/// For how long a sign of another node list or of missing datagrams counts.
const RECENT: Duration = Duration::from_secs(1);
/// Heartbeats that arrive only by TCP for this long are logged.
const UDP_BLOCKED_AFTER: Duration = Duration::from_secs(3);

/// A heartbeat that took this much longer than the one before has waited in a queue.
const LATE: Duration = Duration::from_millis(150);
/// Queued heartbeats arrive together. If later ones seem late too, the sender's clock has stood still.
const BURST: Duration = Duration::from_millis(50);

/// A daemon that starts asks the link for other holders before it offers anything.
const OFFERS_WITHIN: Duration = Duration::from_millis(300);

/// Another node of the list.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Peer {
    pub(crate) member: Member,
    /// Its heartbeats arrive, and name this node's list.
    pub(crate) up: bool,
    /// When the first of those arrived.
    pub(crate) up_since: Instant,
    /// When the first heartbeat of its present daemon arrived.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) appeared: Instant,
    /// When the last heartbeat under this node's list arrived.
    pub(crate) heard: Option<Instant>,
    /// The incarnation and number of the newest.
    newest: (u64, u64),
    /// When it was sent, by the sender's clock.
    pub(crate) sent: u64,
    /// When the first late heartbeat arrived since the peer went down.
    late_since: Option<Instant>,
    pub(crate) leased: bool,
    pub(crate) state: NodeState,
    /// What it holds and offers; empty while it is down.
    #[cfg_attr(feature = "serde", serde(with = "standin_leases::serde_as::lists"))]
    pub(crate) lists: Arc<Lists>,
    /// The last lists that it has sent, and their digest. It leaves them out of its heartbeats once they are known.
    #[cfg_attr(feature = "serde", serde(with = "standin_leases::serde_as::lists"))]
    sent_lists: Arc<Lists>,
    digest: u64,
    /// `lists` was emptied when the peer went down.
    stale_lists: bool,
    /// `lists` may be outdated: its last heartbeat names others, which have not arrived.
    pub(crate) lists_outdated: bool,
    /// Its last details, and when they arrived.
    pub(crate) details: Option<(Details, Instant)>,
    /// When a heartbeat that names another list last arrived.
    pub(crate) other_list: Option<Instant>,
    /// What has arrived from it that this node cannot read.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) signs: Option<Signs>,
    /// It has been logged as [obsolete](super::obsolete), and still is.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) is_reported_obsolete: bool,
    pub(crate) path: Path,
    clock: ClockRate,
    /// Until then an answer shows that its messages wait in no long queue. A growing one would look like a slow clock.
    #[cfg_attr(feature = "serde", serde(default))]
    prompt_until: Instant,
    /// It has answered a heartbeat of this daemon, so not all its messages are late copies.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) has_answered: bool,
    pub(crate) loss: Loss,
    /// The serials of its addresses, as last reported.
    pub(crate) serials: BTreeMap<IpAddr, u64>,
    /// The grant length that it requests.
    pub(crate) requested: Duration,
    pub(crate) grant_limit: Advertised,
    /// Whether this node's messages reach [another daemon](super::clones) with its address.
    pub(super) clone_answers: bool,
    /// When a message of such a daemon was last ignored.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) clone_heard: Option<Instant>,
    pub(crate) round_trip: RoundTrip,
    /// The last incarnation whose death notice has arrived.
    dead: Option<u64>,
    /// Since when its heartbeats say that it does not hear this node.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) deaf_since: Option<Instant>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) clock_lead: ClockLead,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) hearing: Hearing,
    /// The digest of the `nodes` in its file, if its last heartbeat under another list said that it hears no node.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) alone_with_file: Option<u32>,
    /// The count in its newest heartbeat.
    #[cfg_attr(feature = "serde", serde(default))]
    releases: Option<Releases>,
    /// The nodes to which nothing of it gets through by TCP.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) stalled_to: Vec<Member>,
    /// What its newest heartbeat reports of its hooks.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) hooks: HookProgress,
}

/// The incarnations of a peer that decide whether its loss is reported; 0 for none.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Loss {
    /// The last one that was heard with a lease.
    pub(crate) leased: u64,
    /// The last one that has begun a graceful stop.
    pub(crate) stopped: u64,
    reported: u64,
}

impl Loss {
    /// The lease has ended. Returns whether that is still to be reported.
    pub(crate) fn take(&mut self) -> bool {
        let is_news = self.leased > self.stopped.max(self.reported);
        self.reported = self.reported.max(self.leased);
        is_news
    }
}

/// How a heartbeat has changed a peer.
#[derive(Debug)]
pub(crate) struct Update {
    /// It was down, or is in a new incarnation.
    pub(crate) returned: bool,
    pub(crate) was_up: bool,
    /// Its daemon has restarted too quickly to count as down.
    pub(crate) restarted: bool,
    /// It was down, and this daemon has not been heard before.
    pub(crate) is_first: bool,
    pub(crate) state_before: NodeState,
    /// Its previous lists, if they are others now.
    pub(crate) lists_before: Option<Arc<Lists>>,
    /// It may have served what was coming in its previous lists.
    pub(crate) may_have_served: bool,
    pub(crate) lease_changed: bool,
    /// By how many millionths its clock runs fast, the first time that this is too much.
    pub(crate) clock_apart: Option<i32>,
}

impl Peer {
    /// Takes in a heartbeat; none if a newer one is known, or it has no trailer.
    pub(crate) fn heartbeat(
        &mut self,
        now: Instant,
        number: u64,
        report: &Report,
        fields: &[u8],
    ) -> Option<Update> {
        let trailer = Trailer::of(fields)?;
        if self.dead == Some(report.incarnation) {
            return None;
        }
        // After a silence an earlier incarnation counts too: its clock may have been set back before it restarted.
        let is_same_process = self.is_same_process(report.incarnation);
        if (self.up || is_same_process) && (report.incarnation, number) <= self.newest {
            return None;
        }
        (self.sent, self.late_since) = (trailer.clock, None);
        if is_same_process {
            self.clock_lead.sample(now, self.sent);
        } else {
            self.clock_lead = ClockLead::default();
        }
        let returned = !self.up || report.incarnation != self.newest.0;
        // Heartbeats are numbered from the start of the process, whose clock the trailer has.
        let restarted = self.up && number < self.newest.1;
        if restarted || !self.up {
            self.clock = ClockRate::default();
        }
        if !self.up {
            self.up_since = now;
        }
        if !is_same_process {
            self.appeared = now;
        }
        let new = report.lists.as_ref().filter(|_| report.digest != self.digest);
        if let Some(lists) = new {
            (self.sent_lists, self.digest) = (Arc::clone(lists), report.digest);
        }
        let is_news = new.is_some() || self.stale_lists && report.digest == self.digest;
        self.stale_lists &= !is_news;
        self.lists_outdated = report.digest != self.digest;
        let lists_before = is_news.then(|| core::mem::replace(&mut self.lists, Arc::clone(&self.sent_lists)));
        let earlier = core::mem::replace(&mut self.releases, Releases::of(Trailer::tagged(fields)));
        let before = lists_before.as_ref().unwrap_or(&self.lists);
        let are_releases_shown = || {
            let counts = self.releases.zip(earlier);
            is_same_process
                && counts.is_some_and(|(count, earlier)| count.are_shown_since(earlier, before, &self.lists))
        };
        let may_have_served = !before.coming.is_empty() && !are_releases_shown();
        (self.heard, self.newest) = (Some(now), (report.incarnation, number));
        let state = NodeState::decode(report.flags, Some(trailer)).with_tagged(Trailer::tagged(fields));
        Some(Update {
            returned,
            restarted,
            is_first: !self.up && !is_same_process,
            was_up: core::mem::replace(&mut self.up, true),
            state_before: core::mem::replace(&mut self.state, state),
            lists_before,
            may_have_served,
            lease_changed: core::mem::replace(&mut self.leased, report.leased) != report.leased,
            clock_apart: if now < self.prompt_until {
                self.clock.record_reading(now, trailer.clock)
            } else {
                None
            },
        })
    }

    /// It has answered the heartbeat that was sent at `sent`. `tolerated` is the longest regular round trip.
    pub(super) fn answered(&mut self, now: Instant, sent: Instant, tolerated: Duration) {
        self.round_trip.record(now.since(sent));
        self.prompt_until = self.prompt_until.max(sent + tolerated + LATE);
    }

    /// Whether an incarnation belongs to the daemon that sent the newest heartbeat.
    pub(super) const fn is_same_process(&self, incarnation: u64) -> bool {
        is_same_daemon(self.newest.0, incarnation)
    }

    /// Whether a heartbeat was held up by TCP or a queue while the peer counted as down: its sender may be gone.
    ///
    /// One that has waited for less than `LATE` looks fresh. So after a stall, a node of a pair may briefly release the
    /// addresses that such a heartbeat names, even if its partner has died since.
    pub(super) fn is_stale(&mut self, now: Instant, incarnation: u64, trailer: Option<Trailer>) -> bool {
        if self.up || !self.is_same_process(incarnation) {
            return false;
        }
        let Some((heard, trailer)) = self.heard.zip(trailer) else { return false };
        let late = now.since(heard).0.saturating_sub(trailer.clock.saturating_sub(self.sent));
        late > LATE.0 && now.since(*self.late_since.get_or_insert(now)) < BURST
    }

    /// Takes in a death notice. Returns whether that is news of the incarnation that is up, which has served until now.
    pub(super) fn died(&mut self, now: Instant, incarnation: u64) -> bool {
        let is_news = self.dead.replace(incarnation) != Some(incarnation) && self.up && self.is_dead();
        if is_news {
            self.heard = Some(now);
        }
        is_news
    }

    /// Whether its guard has reported the death of its last known incarnation.
    pub(crate) fn is_dead(&self) -> bool {
        self.dead == Some(self.newest.0)
    }

    /// Whether the heartbeat with this incarnation and number is the newest that was taken in.
    pub(crate) fn is_newest(&self, heartbeat: (u64, u64)) -> bool {
        self.newest == heartbeat
    }

    /// The incarnation that its lists are from.
    pub(crate) const fn incarnation(&self) -> u64 {
        self.newest.0
    }

    /// A recent reading of the peer's clock as one of this node's.
    pub(crate) fn local_time(&self, micros: u64) -> Option<Instant> {
        Some(Instant(self.heard?.0.saturating_add(micros).saturating_sub(self.sent)))
    }

    /// Whether its last known incarnation has announced a graceful shutdown, to this node or to another.
    pub(crate) const fn has_stopped(&self) -> bool {
        self.state.stopping || self.loss.stopped > 0 && self.loss.stopped >= self.incarnation()
    }

    /// Marks the peer as down, and returns what it held.
    pub(super) fn lose(&mut self) -> Arc<Lists> {
        (self.up, self.leased, self.stale_lists) = (false, false, true);
        (self.path.stream_only_since, self.deaf_since) = (None, None);
        core::mem::take(&mut self.lists)
    }

    /// Whether the peer's kernel has an address, by its last heartbeat.
    pub(crate) fn serves(&self, address: IpAddr) -> bool {
        is_served(&self.lists, address)
    }

    /// Whether the leader could assign it an address.
    pub(crate) fn can_take(&self, address: IpAddr) -> bool {
        let offers = self.lists.rank(address) >= Rank::LastResort;
        self.leased && !self.state.stopping && offers
    }

    /// Whether its heartbeats have said for a while that it does not hear this node.
    pub(crate) fn is_deaf(&self) -> bool {
        self.deaf_since.zip(self.heard).is_some_and(|(since, last)| last.since(since) >= RECENT)
    }

    /// Whether its heartbeats have said for a while that it does not hear another peer, whose own have kept arriving here.
    pub(crate) fn misses(&self, other: &Self) -> bool {
        other.heard.is_some_and(|last| self.hearing.has_missed(other.member, (other.up_since, last)))
    }

    /// Whether it still hears a peer that has fallen silent here.
    pub(crate) fn still_hears(&self, other: &Self) -> bool {
        self.hearing.of(other.member, other.heard.map_or(Instant::START, |last| last + self.requested))
            == Some(true)
    }

    pub(crate) fn has_other_list(&self, now: Instant) -> bool {
        is_recent(now, self.other_list)
    }

    /// Whether a daemon runs there whose messages this node [cannot read](super::obsolete).
    pub(crate) fn is_unreadable(&self, now: Instant) -> bool {
        !self.up && self.signs.is_some_and(|signs| signs.show_unreadable(now))
    }

    /// Whether it runs a release before 0.8.0.
    pub(super) fn is_obsolete(&self, now: Instant) -> bool {
        if !self.up {
            return self.signs.is_some_and(|signs| signs.show_obsolete(now));
        }

        // After an upgrade the details are those of the previous daemon at first.
        let reports_obsolete_version = self.details.as_ref().is_some_and(|(details, arrived)| {
            now >= self.appeared + REPORTED_AFTER
                && *arrived + RECENT >= self.appeared
                && is_obsolete_version(&details.version)
        });
        // Every heartbeat of a supported release has the count.
        self.releases.is_none() || reports_obsolete_version
    }
}

/// Whether a node's kernel has an address, by its lists.
pub(crate) fn is_served(lists: &Lists, address: IpAddr) -> bool {
    lists.holds.contains(&address) && !lists.coming.contains(&address)
}

fn is_recent(now: Instant, at: Option<Instant>) -> bool {
    at.is_some_and(|at| now.since(at) < RECENT)
}

/// Whether datagrams pass between this node and a peer.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Path {
    last_udp: Instant,
    /// When the peer last said that it receives no datagrams from us.
    missed: Option<Instant>,
    /// When it began to say so.
    #[cfg_attr(feature = "serde", serde(default))]
    missed_since: Instant,
    /// Since when lease messages arrive by TCP only.
    stream_only_since: Option<Instant>,
    last_stream: Instant,
    /// That has lasted, and has been logged.
    pub(crate) udp_blocked: bool,
}

impl Path {
    /// A datagram has arrived. Returns whether UDP had counted as blocked.
    pub(super) fn by_udp(&mut self, now: Instant) -> bool {
        (self.last_udp, self.stream_only_since) = (now, None);
        core::mem::take(&mut self.udp_blocked)
    }

    /// A lease message has arrived by TCP. Returns whether UDP counts as blocked from now on.
    pub(crate) fn by_stream(&mut self, now: Instant, misses_udp: bool) -> bool {
        if !is_recent(now, self.missed) {
            self.missed_since = now;
        }
        self.missed = misses_udp.then_some(now);
        // After a stall of either node nothing has arrived at all, which says nothing about UDP.
        if !is_recent(now, Some(core::mem::replace(&mut self.last_stream, now))) {
            self.stream_only_since = None;
        }
        let blocked = now.since(*self.stream_only_since.get_or_insert(now)) >= UDP_BLOCKED_AFTER;
        blocked && !core::mem::replace(&mut self.udp_blocked, true)
    }

    /// Whether lease messages must go by TCP too, and if so whether this node is the one that misses datagrams. That
    /// begins before a `lease` ends for want of them.
    pub(crate) fn stream_needed(&self, now: Instant, lease: Duration) -> Option<bool> {
        let misses = now.since(self.last_udp).times(2) >= lease;
        // A peer that has only stalled says so once, and duplicates would add to its backlog.
        let lasts = |last: Instant| (Duration(lease.0 / 3) + last.since(self.missed_since)).min(RECENT);
        (misses || self.missed.is_some_and(|last| now.since(last) < lasts(last))).then_some(misses)
    }
}

/// The other nodes of the list that this node uses.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Peers(SortedMap<IpAddr, Peer>);

impl Peers {
    /// Follows a list; none if this node has been removed. Returns how many peers were added, and those that were removed.
    pub(crate) fn follow(&mut self, now: Instant, own: IpAddr, list: Option<&NodeList>) -> (u32, Vec<Peer>) {
        let mut before = core::mem::take(&mut self.0);
        let mut added = 0;
        for (member, entry) in
            list.iter().flat_map(|list| list.iter()).filter(|(_, entry)| entry.address != own)
        {
            let peer = before.remove(&entry.address).unwrap_or_else(|| {
                added += 1;
                Peer { path: Path { last_udp: now, ..Path::default() }, ..Peer::default() }
            });
            self.0.insert(entry.address, Peer { member, ..peer });
        }
        (added, before.into_iter().map(|(_, peer)| peer).collect())
    }

    pub(crate) fn get(&self, address: IpAddr) -> Option<&Peer> {
        self.0.get(&address)
    }

    pub(crate) fn get_mut(&mut self, address: IpAddr) -> Option<&mut Peer> {
        self.0.get_mut(&address)
    }

    pub(crate) fn by_member(&self, member: Member) -> Option<(IpAddr, &Peer)> {
        self.iter().find(|(_, peer)| peer.member == member)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (IpAddr, &Peer)> {
        self.0.iter().map(|(address, peer)| (*address, peer))
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (IpAddr, &mut Peer)> {
        self.0.iter_mut().map(|(address, peer)| (*address, peer))
    }

    /// How many nodes are up, and how many there are, both with this one.
    pub(crate) fn counts(&self) -> (u32, u32) {
        (self.0.values().filter(|peer| peer.up).count() as u32 + 1, self.0.len() as u32 + 1)
    }

    /// Whether a peer has started so recently that its first offers may be yet to come.
    pub(crate) fn awaits_offers(&self, now: Instant) -> bool {
        let may_serve = |peer: &&Peer| peer.up && !peer.state.stopping && !peer.state.witness;
        self.0.values().filter(may_serve).any(|peer| now.since(peer.appeared) < OFFERS_WITHIN)
    }

    /// Whether a peer with a lease offers an address, if only as a degraded node.
    pub(crate) fn can_take(&self, address: IpAddr) -> bool {
        self.0.values().any(|peer| peer.can_take(address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn udp_counts_as_blocked_after_seconds_of_heartbeats_by_tcp_but_not_after_a_stall() {
        let blocked_at = |tenths: &[u64]| {
            let mut path = Path::default();
            tenths.iter().copied().find(|at| path.by_stream(Instant(at * 100_000), false))
        };
        assert_eq!(blocked_at(&(10..60).collect::<Vec<_>>()), Some(40));
        assert_eq!(blocked_at(&[10, 60, 61]), None);
    }
}
