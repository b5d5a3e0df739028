//! Telling the neighbours where an address lives now: three rounds of frames, and after each a
//! tickle for every connection that another node served before.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use standin_base::host::Job;
use standin_base::time::{Duration, Instant};
use standin_leases::addresses::announce;

use super::super::context::{Cx, Wake};
use super::super::jobs::Purpose;
use super::super::notice::Notice;
use super::super::plant::Plant;
use super::super::wire::{Connection, WireAddr};
use super::{Addresses, Entry};

/// How often an address is announced, and how long after one another.
pub(super) const ROUNDS: u8 = 3;
const APART: Duration = Duration::from_millis(1_100);

/// A round that is later than this is left out, with [`announce_kept`]: we have stood still, and the
/// address may be another's.
///
/// [`announce_kept`]: super::super::config::Fixes::announce_kept
const LATE: Duration = APART;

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
    fn next_after(&mut self, cx: &Cx<'_>) -> Option<Duration> {
        let round = usize::from(self.done);
        self.done = self.done.saturating_add(1);
        if !cx.by_lease {
            return (self.done < ROUNDS).then_some(APART);
        }
        if !announce::is_early(round + 1) {
            self.tickles.clear();
        }
        Some(announce::interval(round, cx.timers.added()))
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
            let is_new = entry.announcing.as_ref().is_some_and(|it| announce::is_early(it.done.into()));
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
        self.interface().filter(|name| announce::has_neighbours(name))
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
        let Some(apart) = announcing.next_after(cx) else { return };
        announcing.next = cx.now + apart;
        cx.timers.add(Wake::Announce(address), announcing.next);
        self.announcing = Some(announcing);
    }
}

/// IPv4 as IPv4, however it was written.
const fn socket(address: WireAddr) -> SocketAddr {
    SocketAddr::new(address.ip(), address.port())
}
