//! The times in which an address had a holder, but no service.
//!
//! Such a gap counts as downtime of the move that it precedes or follows, whose entry waits for its end. Any other gap gets an
//! entry of its own, and so does the rest of a start that has taken too long to wait for.
//!
//! A move is listed once its service is up, or after ten seconds.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::Member;
use standin_leases::addresses::history::MoveStage;

use super::Moves;
use super::records::{Entry, Host, View};
use super::tenures::EntrySerials;
use crate::api::cause::{Cause, CauseLabel, Downtime, MoveEvent};
use crate::api::service_types::{MissingService, ServiceOutage};
use crate::api::status::{Status, Warning};
use crate::changes::Changed;
use crate::report::Overview;
use crate::transport::Transport;

/// The entry of a move waits this long after the arrival for its service.
const START_AWAITED: Duration = Duration::from_secs(ServiceOutage::GRACE_SECONDS as u64);
/// A gap that has ended waits this long for a move in progress that may include it.
const MOVE_AWAITED: Duration = Duration::from_secs(15);
/// A gap that begins this soon after an arrival belongs to it.
const AFTER_ARRIVAL: Duration = Duration::from_secs(2);

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Gap {
    holder: Host,
    since: Instant,
    /// Never while it lasts.
    until: Instant,
    outage: ServiceOutage,
}

/// The gaps that no entry has accounted for yet.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct ServiceGaps {
    /// The oldest first. Only the last of an address may still last.
    gaps: BTreeMap<IpAddr, Vec<Gap>>,
    /// Since when each address has not been available on any node.
    down_since: BTreeMap<IpAddr, Instant>,
    /// The entries of moves that wait for their service.
    waiting: BTreeMap<IpAddr, Entry>,
    /// The revision of the status, and the time of this node's details, that have been followed.
    followed: (u64, Instant),
    /// How many starts have become a problem.
    overdue: usize,
}

impl ServiceGaps {
    pub(super) fn is_empty(&self) -> bool {
        self.gaps.is_empty() && self.waiting.is_empty()
    }

    fn lasting(&self, address: IpAddr) -> Option<&Gap> {
        self.gaps.get(&address)?.last().filter(|gap| gap.until == Instant::NEVER)
    }

    fn observe(
        &mut self,
        now: Instant,
        address: IpAddr,
        holder: Option<Host>,
        outage: Option<ServiceOutage>,
    ) {
        if holder.is_some() && outage.is_none() {
            self.down_since.remove(&address);
        } else {
            self.down_since.entry(address).or_insert(now);
        }
        let lasting = self.gaps.get_mut(&address).and_then(|all| all.last_mut());
        match (lasting.filter(|gap| gap.until == Instant::NEVER), holder.zip(outage)) {
            (Some(gap), Some((holder, outage))) if gap.holder == holder => {
                if outage.failed && !gap.outage.failed {
                    gap.outage = outage;
                }
            }
            (lasting, new) => {
                lasting.into_iter().for_each(|gap| gap.until = now);
                if let Some((holder, outage)) = new {
                    let gap = Gap { holder, since: now, until: Instant::NEVER, outage };
                    self.gaps.entry(address).or_default().push(gap);
                }
            }
        }
    }

    /// Takes the gap that has lasted until an address left its holder, and returns its beginning.
    pub(super) fn take_before(&mut self, entry: &Entry) -> Option<Instant> {
        let all = self.gaps.get_mut(&entry.address)?;
        let is_before = |gap: &Gap| {
            Some(gap.holder) == entry.from
                && gap.since <= entry.began
                && gap.until <= entry.ended + Downtime::RESOLUTION
                && entry.began <= gap.until + Downtime::RESOLUTION
        };
        Some(all.remove(all.iter().position(is_before)?).since)
    }

    /// The index of the gap with which an address has arrived.
    fn after(&self, entry: &Entry) -> Option<usize> {
        let is_after = |gap: &Gap| {
            Some(gap.holder) == entry.to && (entry.began..=entry.ended + AFTER_ARRIVAL).contains(&gap.since)
        };
        self.gaps.get(&entry.address)?.iter().position(is_after)
    }

    fn is_awaited(&self, now: Instant, entry: &Entry) -> bool {
        let lasts = |at: usize| self.gaps[&entry.address][at].until == Instant::NEVER;
        now.since(entry.ended) < START_AWAITED && self.after(entry).is_some_and(lasts)
    }

    /// Adds that gap to an entry, as far as it has passed.
    fn extend(&mut self, now: Instant, mut entry: Entry) -> Entry {
        if let Some((at, all)) = self.after(&entry).zip(self.gaps.get_mut(&entry.address)) {
            entry.ended += all[at].until.min(now).since(all[at].since);
            if all[at].until == Instant::NEVER {
                all[at].since = now;
            } else {
                all.remove(at);
            }
        }
        entry
    }

    /// Returns the entry of a move that still waits, since the next one of its address is complete.
    pub(super) fn take_waiting(&mut self, now: Instant, address: IpAddr) -> Option<Entry> {
        let entry = self.waiting.remove(&address)?;
        Some(self.extend(now, entry))
    }

    /// Completes the entry of a move with the start that has followed, or keeps it until that has ended.
    pub(super) fn complete(&mut self, now: Instant, entry: Entry) -> Option<Entry> {
        if self.is_awaited(now, &entry) {
            self.waiting.insert(entry.address, entry);
            return None;
        }
        Some(self.extend(now, entry))
    }

    /// The entries of moves that wait no longer; with `hurry` all.
    pub(super) fn take_complete(&mut self, now: Instant, hurry: bool) -> Vec<Entry> {
        let complete = self.waiting.values().filter(|entry| hurry || !self.is_awaited(now, entry));
        let addresses: Vec<IpAddr> = complete.map(|entry| entry.address).collect();
        addresses.into_iter().filter_map(|address| self.take_waiting(now, address)).collect()
    }

    /// Entries for the gaps that have ended, and belong to no move.
    pub(super) fn take_ended(&mut self, now: Instant, are_moves_pending: bool) -> Vec<Entry> {
        let is_due =
            |gap: &mut Gap| gap.until <= now && (!are_moves_pending || now.since(gap.until) >= MOVE_AWAITED);
        let mut entries = Vec::new();
        self.gaps.retain(|address, all| {
            let ended =
                all.extract_if(.., is_due).filter(|gap| gap.until.since(gap.since) >= Downtime::RESOLUTION);
            entries.extend(ended.map(|gap| gap.into_entry(*address)));
            !all.is_empty()
        });
        entries
    }

    /// Forgets the addresses that are no longer configured.
    pub(super) fn keep_only(&mut self, addresses: &BTreeSet<IpAddr>) {
        self.gaps.retain(|address, _| addresses.contains(address));
        self.down_since.retain(|address, _| addresses.contains(address));
    }

    fn seconds_down(&self, now: Instant, address: IpAddr) -> u32 {
        let time = self.down_since.get(&address).map_or(Duration::ZERO, |since| now.since(*since));
        u32::try_from(time.as_secs()).unwrap_or(u32::MAX)
    }
}

impl Gap {
    fn into_entry(self, address: IpAddr) -> Entry {
        Entry {
            address,
            before_start: Duration::ZERO,
            from: Some(self.holder),
            to: Some(self.holder),
            began: self.since,
            down_since: self.since,
            ended: self.until,
            downtime: Downtime::Measured,
            why: Cause::ServiceDown { missing: self.outage.why },
            cause: CauseLabel::Check,
            stage: MoveStage::Final,
            event: MoveEvent::Outage,
            is_move: false,
            is_outage: self.outage.failed,
            has_left: false,
            serials: EntrySerials::default(),
            view: View::Interrupted,
        }
    }
}

impl Moves {
    /// Follows the services of all addresses, if the status or this node's details have changed.
    #[inline]
    pub(crate) fn follow_services(
        &mut self,
        now: Instant,
        revision: u64,
        overview: &Overview<'_>,
        transport: &Transport,
    ) {
        let current = (revision, overview.own.details().1);
        if core::mem::replace(&mut self.service_gaps.followed, current) != current {
            self.observe_services(now, overview, transport);
        }
    }

    /// Follows what changes with time alone: a holder that is confirmed, and a start that becomes a problem.
    pub(crate) fn poll_services(
        &mut self,
        now: Instant,
        overview: &Overview<'_>,
        transport: &Transport,
    ) -> Changed {
        if self.has_pending() {
            self.observe_services(now, overview, transport);
        }
        let all = &mut self.service_gaps;
        let is_overdue = |address: &&IpAddr| {
            all.lasting(**address).is_some()
                && all.seconds_down(now, **address) >= ServiceOutage::GRACE_SECONDS
        };
        let overdue = all.gaps.keys().filter(is_overdue).count();
        Changed::STATUS.when(core::mem::replace(&mut all.overdue, overdue) != overdue)
    }

    #[inline(never)]
    fn observe_services(&mut self, now: Instant, overview: &Overview<'_>, transport: &Transport) {
        // Only during a pause does an address stay on a node where an ordinary check is down.
        let paused =
            overview.settings.config.addresses.iter().take_while(|_| overview.maintenance.is_paused());
        let addresses: BTreeSet<IpAddr> = paused
            .map(|one| one.address)
            .chain(overview.addresses.services().addresses())
            .chain(self.service_gaps.down_since.keys().copied())
            .collect();
        for address in addresses {
            // The holder that the last daemon has stored may have lost the address long ago.
            if self.history.is_stale(address) {
                continue;
            }

            let holder = self.history.holder(address);
            // Without the holder's report a gap ends, but the address has not become available.
            let is_unknown =
                holder.is_some_and(|holder| overview.current_details(holder, transport).is_none());
            if is_unknown && !self.service_gaps.down_since.contains_key(&address) {
                continue;
            }
            let outage = holder.and_then(|holder| overview.service_outage(holder, address, transport));
            let holder = holder.filter(|_| !is_unknown).and_then(|holder| self.host(holder));
            self.service_gaps.observe(now, address, holder, outage);
        }
    }

    /// Adds to a status which of the served addresses are not available.
    pub(crate) fn add_service_outages(
        &self,
        now: Instant,
        status: &mut Status,
        overview: &Overview<'_>,
        transport: &Transport,
    ) {
        let mut problems: BTreeMap<(u32, MissingService), Vec<IpAddr>> = BTreeMap::new();
        for one in &mut status.addresses {
            let Some(node) = one.node else { continue };
            let Some(mut outage) = overview.service_outage(Member(node), one.address, transport) else {
                continue;
            };
            outage.seconds = self.service_gaps.seconds_down(now, one.address);
            if outage.is_problem() {
                problems.entry((node, outage.why.clone())).or_default().push(one.address);
            }
            one.service_outage = Some(outage);
        }
        for ((node, why), addresses) in problems {
            let warning =
                status.node(node).map(|node| Warning::Unavailable { node: node.name(), addresses, why });
            status.warnings.extend(warning);
        }
    }
}
