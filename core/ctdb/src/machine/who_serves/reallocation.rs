//! With leases, each node runs `ipreallocated` by itself once a batch of moves is over, as its own table shows it.
//!
//! Scripts set up routes at that event, but some also disturb clients at each one. So it needs another placement than the last
//! one had, or an address that has come here anew. It gives way to any event but `monitor`, so a slow script holds up no move
//! and no recovery.
//!
//! The leader asks for the event too, and commands such as `ctdb disable` return when all nodes have answered. Leases move
//! addresses independently of that request, so the event is held back until the moves are over.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::super::super::events::{Ended, Event, Wanted};
use super::super::super::pending_requests::Asker;
use super::super::super::types::{Pnn, RunState};
use super::super::event_start::After;
use super::super::{Daemon, Out};
use super::give_up::WAITING_MAX;

/// A batch is over when no address has changed its holder for this long.
const SETTLED: Duration = Duration::from_millis(200);
/// The same while an address has lost its holder, and may yet get another.
const SETTLED_UNSERVED: Duration = Duration::from_secs(2);
/// An event that has had to give way begins again after this time. The other event may be the first of a recovery.
const RETRY: Duration = Duration::from_secs(1);
/// The table is compared at most this often, since that takes time for each address.
const COMPARE_EVERY: Duration = Duration::from_millis(50);

/// The served addresses with their holders, in ascending order.
type Holders = Vec<(IpAddr, Pnn)>;

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct Reallocation {
    /// What the scripts could see at the last event.
    reported: Holders,
    /// What the table has shown `since` then.
    current: Holders,
    since: Instant,
    /// The holders of the addresses that are only in other nodes' files.
    foreign: BTreeMap<IpAddr, Pnn>,
    /// An event is needed although the holders may be the same.
    is_owed: bool,
    next_comparison: Instant,
    /// The leader's requests that are held back, oldest first.
    #[cfg_attr(feature = "serde", serde(default))]
    requests: Vec<Request>,
}

/// A leader's request for the event.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Request {
    asker: Option<Asker>,
    at: Instant,
}

impl Reallocation {
    /// The scripts have accepted an address. Its routes may have vanished while it was away.
    pub(in super::super) const fn address_taken(&mut self) {
        self.is_owed = true;
    }

    pub(in super::super) fn event_ended(&mut self, now: Instant, ended: Ended) {
        if ended == Ended::Cancelled {
            self.is_owed = true;
            self.next_comparison = now + RETRY;
        }
    }

    /// That has followed all that the scripts were told before.
    pub(in super::super) const fn leaders_event_ended(&mut self) {
        self.is_owed = false;
    }

    /// Another node serves these of the addresses that this one does not have in its table, and no others.
    pub(in super::super) fn heard_of(&mut self, from: Pnn, addresses: impl Iterator<Item = IpAddr>) {
        self.foreign.retain(|_, holder| *holder != from);
        self.foreign.extend(addresses.map(|address| (address, from)));
    }

    fn observe(&mut self, now: Instant, holders: Holders) {
        if holders != self.current {
            self.current = holders;
            self.since = now;
        }
    }

    fn has_lost_an_address(&self) -> bool {
        let is_served =
            |address: &IpAddr| self.current.binary_search_by_key(address, |(one, _)| *one).is_ok();
        !self.reported.iter().all(|(address, _)| is_served(address))
    }

    fn is_due(&self, now: Instant) -> bool {
        let wait = if self.has_lost_an_address() { SETTLED_UNSERVED } else { SETTLED };
        (self.is_owed || self.current != self.reported) && now.since(self.since) >= wait
    }

    fn report(&mut self) {
        self.reported.clone_from(&self.current);
        self.is_owed = false;
    }
}

impl Daemon {
    fn holders(&self) -> Holders {
        let mut all: Holders =
            self.addresses.iter().filter_map(|entry| Some((entry.address(), entry.holder()?))).collect();
        all.extend(self.reallocation.foreign.iter().map(|(address, holder)| (*address, *holder)));
        all.sort_unstable();
        all
    }

    /// Runs `ipreallocated` if a batch of moves is over, and this node's scripts have been told of its own addresses.
    pub(in super::super) fn poll_reallocation(&mut self, now: Instant, out: Out<'_>) {
        if now < self.reallocation.next_comparison {
            return;
        }
        self.reallocation.next_comparison = now + COMPARE_EVERY;
        self.reallocation.observe(now, self.holders());
        self.poll_leaders_requests(now, out);
        if self.state.runstate == RunState::Running
            && self.waiting_takes.is_empty()
            && self.reallocation.requests.is_empty()
            && self.events.only_monitors()
            && self.reallocation.is_due(now)
        {
            self.reallocation.report();
            // Only a daemon that is about to exit refuses.
            let _ = self.want(now, out, Wanted::giving_way(Event::IpReallocated, After::Moved));
        }
    }

    /// IPREALLOCATED; answered when the event has ended.
    pub(in super::super) fn reallocation_asked(&mut self, now: Instant, out: Out<'_>, asker: Option<Asker>) {
        if self.holds_requests_back() && self.reallocation.requests.len() < WAITING_MAX {
            self.reallocation.requests.push(Request { asker, at: now });
        } else {
            self.reallocate_for_leader(now, out, asker);
        }
    }

    /// Whether addresses may arrive here by leases.
    fn holds_requests_back(&self) -> bool {
        self.rules.lease().is_some_and(|lease| lease.is_held) && self.state.runstate == RunState::Running
    }

    /// Runs the event for each request that need not be held back any longer.
    pub(in super::super) fn poll_leaders_requests(&mut self, now: Instant, out: Out<'_>) {
        // That is a third of a takeover run's time. The leader would blame this node for another's slow script.
        let limit = self.config.tunables.takeover_timeout();
        while let Some(&Request { asker, at }) = self.reallocation.requests.first() {
            let is_moving =
                now.since(at.max(self.reallocation.since)) < SETTLED || !self.waiting_takes.is_empty();
            if is_moving && now.since(at) < limit && self.holds_requests_back() {
                return;
            }
            self.reallocation.requests.remove(0);
            self.reallocate_for_leader(now, out, asker);
        }
    }

    /// The leader's event serves for the moves so far, unless some are under way.
    fn reallocate_for_leader(&mut self, now: Instant, out: Out<'_>, asker: Option<Asker>) {
        if self.rules.are_leases() {
            self.reallocation.observe(now, self.holders());
            if !self.reallocation.has_lost_an_address() {
                self.reallocation.report();
            }
        }
        self.run_event(now, out, Event::IpReallocated, After::Reallocated(asker));
    }
}
