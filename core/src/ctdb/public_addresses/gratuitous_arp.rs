//! Telling the neighbours where an address lives now: three rounds of frames, and after each a
//! tickle for every connection that another node served before.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use super::super::context::{Cx, Wake};
use super::super::jobs::Purpose;
use super::super::notice::Notice;
use super::super::plant::Plant;
use super::super::wire::{Connection, WireAddr};
use super::{Addresses, Entry};
use crate::host::Job;
use crate::time::{Duration, Instant};

/// How often an address is announced, and how long after one another.
pub(super) const ROUNDS: u8 = 3;
const APART: Duration = Duration::from_millis(1_100);

/// How long after one another with leases: at once, after 50 and 200 ms, after 1 and 3 s. The address moved a moment
/// ago, and a late word of its former host may still turn caches back.
const APART_BY_LEASE: [Duration; 4] = [
    Duration::from_millis(50),
    Duration::from_millis(150),
    Duration::from_millis(800),
    Duration::from_millis(2_000),
];

/// And after these again, for as long as it is held: a switch port may forward half a minute late (spanning tree), and
/// routers may remember the last host for hours. The last interval goes on.
const LATER: [Duration; 8] = [
    Duration::from_secs(3),
    Duration::from_secs(4),
    Duration::from_secs(5),
    Duration::from_secs(5),
    Duration::from_secs(5),
    Duration::from_secs(10),
    Duration::from_secs(20),
    Duration::from_secs(60),
];

/// A round that is later than this is left out, with [`announce_kept`]: we have stood still, and the
/// address may be another's.
///
/// [`announce_kept`]: super::super::config::Fixes::announce_kept
const LATE: Duration = APART;

/// By lease thousands of addresses may come at once: of so many that are announced one after the other, the later rounds
/// are so much later.
const TOGETHER: usize = 50;
const SPREAD: Duration = Duration::from_millis(5);

/// No other host can be reached over it.
const LOOPBACK: &str = "lo";

/// An announcement with rounds to come.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Announcing {
    /// How many rounds there were, as far as that matters.
    #[cfg_attr(feature = "serde", serde(default))]
    done: u8,
    /// When the next of them is due.
    pub(super) next: Instant,
    /// The connections to reset in each.
    tickles: Vec<Connection>,
}

impl Announcing {
    /// A round is over: how long after it the next one follows, if there is one.
    fn next_after(&mut self, by_lease: bool) -> Option<Duration> {
        let done = usize::from(self.done);
        self.done = self.done.saturating_add(1);
        if !by_lease {
            return (self.done < ROUNDS).then_some(APART);
        }
        let first = APART_BY_LEASE.get(done).copied();
        first.or_else(|| {
            // Clients of the last host have heard by now.
            self.tickles.clear();
            let at = (done - APART_BY_LEASE.len()).min(LATER.len() - 1);
            Some(LATER[at])
        })
    }
}

impl Addresses {
    /// The next round of an address is due, unless it was released meanwhile.
    pub(in super::super) fn announce_due(&mut self, cx: &mut Cx<'_>, address: IpAddr) {
        if let Some(entry) = self.get_mut(address)
            && let Some(announcing) = entry.announcing.take()
            // By lease it would not be here any more.
            && !(cx.config.fixes.announce_kept && !cx.by_lease && cx.now > announcing.next + LATE)
        {
            entry.round(cx, announcing);
        }
    }

    /// Announces an address that clients may look for elsewhere: on another interface of ours, or on another host.
    pub(in super::super) fn announce_again(&mut self, cx: &mut Cx<'_>, address: IpAddr) {
        if let Some(entry) = self.get_mut(address) {
            let tickles = entry.stop_announcing(cx).map_or_else(Vec::new, |announcing| announcing.tickles);
            entry.announce(cx, tickles);
        }
    }

    /// Announces every address that is held here, that `have` says our kernel has, and that is
    /// neither being changed nor just announced: they were kept, and others may have heard of
    /// another holder. Their connections live, so they are not tickled.
    pub(in super::super) fn announce_all_held(&mut self, cx: &mut Cx<'_>, have: impl Fn(IpAddr) -> bool) {
        for entry in self.list.iter_mut() {
            let is_new =
                entry.announcing.as_ref().is_some_and(|it| usize::from(it.done) <= APART_BY_LEASE.len());
            if !entry.is_changing() && !is_new && have(entry.address) {
                entry.stop_announcing(cx);
                entry.announce(cx, Vec::new());
            }
        }
    }
}

impl Entry {
    /// Announces an address that was just taken, and shakes off the clients on its list.
    pub(super) fn announce_taken(&mut self, cx: &mut Cx<'_>) {
        let mut tickles = self.tickles.take_all();
        // A take amid an announcement: what was about to be shaken off still is.
        if let Some(before) = self.stop_announcing(cx) {
            tickles.extend(before.tickles);
            tickles.sort_unstable();
            tickles.dedup();
        }
        self.announce(cx, tickles);
    }

    fn announce(&mut self, cx: &mut Cx<'_>, tickles: Vec<Connection>) {
        let silent = cx.config.plants.has(Plant::AnnouncedNever);
        if self.audience().is_some() && !silent {
            cx.notice(Notice::Announcing { address: self.address });
            self.round(cx, Announcing { done: 0, next: cx.now, tickles });
        }
    }

    /// Stops an announcement; what was left of it.
    pub(super) fn stop_announcing(&mut self, cx: &mut Cx<'_>) -> Option<Announcing> {
        let announcing = self.announcing.take()?;
        cx.timers.remove(Wake::Announce(self.address), announcing.next);
        Some(announcing)
    }

    /// The interface to be heard on, if there is one.
    fn audience(&self) -> Option<&str> {
        self.interface().filter(|&name| name != LOOPBACK)
    }

    fn round(&mut self, cx: &mut Cx<'_>, mut announcing: Announcing) {
        let address = self.address;
        let Some(interface) = self.audience().map(String::from) else { return };
        let purpose = || Purpose::Announce(address, interface.clone());
        cx.start(purpose(), Job::Announce { interface: interface.clone(), address });
        for connection in &announcing.tickles {
            let (from, to) = (socket(connection.server), socket(connection.client));
            cx.start(purpose(), Job::Tickle { from, to });
        }
        let before = if cx.by_lease { cx.timers.added() / TOGETHER } else { 0 };
        let Some(apart) = announcing.next_after(cx.by_lease) else { return };
        announcing.next = cx.now + apart + SPREAD.times(before as u64);
        cx.timers.add(Wake::Announce(address), announcing.next);
        self.announcing = Some(announcing);
    }
}

/// IPv4 as IPv4, however it was written.
const fn socket(address: WireAddr) -> SocketAddr {
    SocketAddr::new(address.ip(), address.port())
}
