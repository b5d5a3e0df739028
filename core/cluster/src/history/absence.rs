//! The outages that began while this daemon did not run, as when all hosts reboot.
//!
//! An address that a peer serves in its first report may have been served throughout. Any other was down when this daemon
//! started, at most since the last one knew it to be served.
//!
//! As an upper bound on the downtime, a node gives the wall-clock time since its own graceful shutdown. After a crash or a
//! power loss it gives a lower bound instead: the time for which it has seen the address unserved. A node that starts in the
//! very moment of a move lists that move in the same way.
//!
//! An address without a stored holder, as in a new cluster, has an outage only if it stays unserved for some seconds.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::addresses::history::MoveStage;

use super::Moves;
use super::records::{Entry, View, log_and_store};
use super::tenures::EntrySerials;
use crate::api::cause::{Cause, CauseLabel, Downtime, MoveEvent};
use crate::api::startup::Startup;
use crate::context::Context;
use crate::host_facts::HostFacts;
use crate::report::Overview;

/// A daemon that sees the whole cluster this soon after its start has not been cut off, and counts downtime from its start.
const JOINS_WITHIN: Duration = Duration::from_secs(3);
/// An address that gets its first holder within this time has had no outage: checks need a few runs to come up.
const PLACED_WITHIN: Duration = Duration::from_secs(10);
/// The same if a node may be claiming it at a provider.
const CLAIMED_WITHIN: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Absence {
    /// The addresses that were served when the last daemon ended, and whose holder this one has not seen yet.
    unseen: BTreeSet<IpAddr>,
    /// When it has seen each arrive, until that is recorded.
    arrived: BTreeMap<IpAddr, Instant>,
    /// See [`Startup::served_until`].
    served_until: Option<i64>,
    /// The other addresses that this daemon has not seen served, until their outage is noted.
    #[cfg_attr(feature = "serde", serde(default))]
    unplaced: BTreeMap<IpAddr, Stored>,
    /// Since when this node has had a quorum, heard all nodes and waited for no other cluster. It is followed only while
    /// an address needs it.
    #[cfg_attr(feature = "serde", serde(default))]
    watched_since: Option<Instant>,
}

/// What the stored history has about an address without a holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Stored {
    Nothing,
    /// The beginning of an outage.
    Outage,
}

impl Absence {
    pub(super) fn new(startup: &Startup) -> Self {
        let served = startup.last_holders.iter().filter(|(_, holder)| holder.is_some());
        let unseen = served.map(|(address, _)| *address).collect();

        let mut unplaced = BTreeMap::new();
        for config in &startup.config.addresses {
            let stored = match startup.last_holders.get(&config.address) {
                Some(Some(_)) => continue,
                Some(None) => Stored::Outage,
                None => Stored::Nothing,
            };
            unplaced.insert(config.address, stored);
        }

        Self { unseen, unplaced, served_until: startup.served_until, ..Self::default() }
    }

    pub(super) fn keep_only(&mut self, addresses: &BTreeSet<IpAddr>) {
        self.unseen.retain(|address| addresses.contains(address));
        self.unplaced.retain(|address, _| addresses.contains(address));
    }

    /// An address has a holder, which `was_found` with it or not. Returns whether that ends such an outage.
    pub(super) fn holder_seen(&mut self, now: Instant, address: IpAddr, was_found: bool) -> bool {
        self.unplaced.remove(&address);
        let has_arrived = self.unseen.remove(&address) && !was_found;
        if has_arrived {
            self.arrived.insert(address, now);
        }
        has_arrived
    }

    /// Until when all addresses are known to have been served, if this daemon has seen none since its start.
    pub(super) fn still_unseen(&self) -> Option<Option<i64>> {
        (!self.unseen.is_empty()).then_some(self.served_until)
    }

    /// Turns the first arrival of such an address into the end of its outage.
    pub(super) fn complete(&mut self, entry: &mut Entry, host: &HostFacts) {
        // If the arrival was retracted, this is a later move.
        if entry.to.is_none() || self.arrived.remove(&entry.address).is_none_or(|at| at < entry.began) {
            return;
        }
        entry.is_outage = true;
        entry.event = if entry.from == entry.to { MoveEvent::Outage } else { MoveEvent::Moved };
        entry.why = Cause::UnservedAtStart;

        // The time of day may have been set back.
        let absence = self.served_until.and_then(|until| host.unix_micros(Instant::START).checked_sub(until));
        if let Some(absence) = absence.and_then(|micros| u64::try_from(micros).ok()) {
            (entry.down_since, entry.downtime) = (Instant::START, Downtime::AtMost);
            entry.before_start = Duration(absence);
            entry.began = entry.began.min(if entry.from.is_some() { Instant::START } else { entry.ended });
            entry.view = View::Interrupted;
        } else {
            entry.down_since = self.certainly_down_since(entry.ended);
            entry.downtime = Downtime::AtLeast;
            // An entry without a former holder ends an outage whose beginning is recorded, and has the time of the arrival.
            if entry.from.is_some() {
                entry.began = entry.down_since;
                entry.view = View::Result;
            } else {
                entry.view = View::Interrupted;
            }
        }
    }

    /// Since when no node can have served an address that this daemon has not seen served `until` then.
    fn certainly_down_since(&self, until: Instant) -> Instant {
        let since = self.watched_since.map_or(until, |since| since.min(until));
        if since.since(Instant::START) <= JOINS_WITHIN { Instant::START } else { since }
    }
}

impl Moves {
    /// Records the outage of each address that has had no holder since this daemon's start, once that has lasted.
    pub(crate) fn poll_absence(&mut self, cx: &mut Context<'_>, overview: &Overview<'_>) {
        let absence = &mut self.absence;
        if absence.unseen.is_empty() && absence.unplaced.is_empty() {
            return;
        }

        // What another cluster serves is not down.
        let is_waiting = overview.quorum.is_standing_back(cx.now) || overview.beacons.has_barred_address();
        if is_waiting || !overview.sees_all_nodes() {
            absence.watched_since = None;
            return;
        }

        let watched_for = cx.now.since(*absence.watched_since.get_or_insert(cx.now));
        if watched_for < PLACED_WITHIN {
            return;
        }

        let since = absence.certainly_down_since(cx.now);
        let is_due = |address: &IpAddr, _: &mut Stored| {
            watched_for >= CLAIMED_WITHIN || !overview.may_be_claimed(*address)
        };
        let mut entries = Vec::new();
        for (address, stored) in absence.unplaced.extract_if(.., is_due) {
            self.outages.down_from_start(address, since);
            if stored == Stored::Nothing {
                entries.push(unserved_at_start(address, since, cx.now));
            }
        }
        log_and_store(cx, entries, overview.settings, overview.host);
    }
}

fn unserved_at_start(address: IpAddr, since: Instant, now: Instant) -> Entry {
    Entry {
        address,
        from: None,
        to: None,
        began: since,
        down_since: since,
        before_start: Duration::ZERO,
        ended: now,
        downtime: Downtime::Unknown,
        why: Cause::UnservedAtStart,
        cause: CauseLabel::Unknown,
        stage: MoveStage::Final,
        event: MoveEvent::Moved,
        is_move: false,
        is_outage: true,
        has_left: false,
        serials: EntrySerials::default(),
        view: View::Result,
    }
}
