//! The outages that began while this daemon did not run, as when all hosts reboot.
//!
//! An address that a peer serves in its first report may have been served throughout. Any other was down when this daemon
//! started, at most since the last one knew it to be served.
//!
//! As an upper bound on the downtime, a node gives the wall-clock time since its own graceful shutdown. After a crash or a
//! power loss it gives none. A node that starts in the very moment of a move lists that move in the same way.

use alloc::collections::{BTreeMap, BTreeSet};
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::records::Entry;
use crate::api::cause::{Cause, Downtime, MoveEvent};
use crate::api::startup::Startup;
use crate::host_facts::HostFacts;

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Absence {
    /// The addresses that were served when the last daemon ended, and whose holder this one has not seen yet.
    unseen: BTreeSet<IpAddr>,
    /// When it has seen each arrive, until that is recorded.
    arrived: BTreeMap<IpAddr, Instant>,
    /// See [`Startup::served_until`].
    served_until: Option<i64>,
}

impl Absence {
    pub(super) fn new(startup: &Startup) -> Self {
        let served = startup.last_holders.iter().filter(|(_, holder)| holder.is_some());
        let unseen = served.map(|(address, _)| *address).collect();
        Self { unseen, arrived: BTreeMap::new(), served_until: startup.served_until }
    }

    pub(super) fn keep_only(&mut self, addresses: &BTreeSet<IpAddr>) {
        self.unseen.retain(|address| addresses.contains(address));
    }

    /// An address has a holder, which `was_found` with it or not. Returns whether that ends such an outage.
    pub(super) fn holder_seen(&mut self, now: Instant, address: IpAddr, was_found: bool) -> bool {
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
        }
    }
}
