//! The rule that keeps an address on one host. It trusts nothing but the voters, the rates of clocks, and the fence.
//!
//! A heartbeat *names* the addresses in its lists `holds` and `leaving`.
//!
//! 1. A voter that grants a heartbeat [reserves](Reservations::reserve) each address in `holds` for its sender, unless
//!    another daemon's reservation is running. During its start-up silence it grants nothing, not even to itself.
//! 2. Heartbeats that were overtaken only renew reservations. So does `leaving`, unless its sender has permits for it.
//! 3. The grant lists the named addresses that the voter has not reserved.
//! 4. A reservation never shrinks. Only its daemon [ends it early](Reservations::release): by a later heartbeat that omits
//!    the address, or by its death notice.
//! 5. An address may answer while a majority has reserved it, counted from the sending of heartbeats that have named it
//!    without a break: that is its [permit](Permits::permit_end). It is silent before a heartbeat omits it.
//!
//! Two majorities share a voter, which has one reservation for each address. `tests/proof/permits.py` proves that this
//! suffices, with the same names, and `changes.py` beside it that it does while the voters change. `docs/no-split-brain.md`
//! explains the rule and the proofs.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::{SortedMap, difference};
use standin_base::time::{Duration, Instant};
use standin_leases::lists::{Addresses, Lists};
use standin_leases::timing::{EXTERNAL_GRANT, with_drift};

use crate::transport::clones::is_same_daemon;

/// How many sent heartbeats are remembered. A grant for an older one counts for nothing.
const SENT_MAX: usize = 64;

/// What the rule needs of a heartbeat.
#[derive(Clone, Copy, Debug)]
pub(super) struct Heartbeat<'a> {
    pub(super) node: IpAddr,
    pub(super) incarnation: u64,
    /// A daemon numbers its heartbeats through all its incarnations.
    pub(super) number: u64,
    /// For how long after it was sent an address may answer because of it: the lease, and the delay of the fence.
    pub(super) length: Duration,
    pub(super) lists: &'a Lists,
    /// The digest of those lists. While it stays the same, the work does not grow with the number of addresses.
    pub(super) digest: u64,
    /// The sender has permits for all of `leaving`, so none of that is a leftover.
    pub(super) leaving_is_open: bool,
}

impl Heartbeat<'_> {
    fn named(&self) -> Addresses {
        let mut all = self.lists.holds.clone();
        all.merge(&self.lists.leaving);
        all
    }
}

/// In one pass over both, because thousands of addresses may change with each heartbeat.
fn intersection(one: &Addresses, other: &Addresses) -> Addresses {
    difference(one, difference(one, other)).copied().collect()
}

/// What a voter has reserved for one daemon.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Reservation {
    addresses: Addresses,
    reserved_until: Instant,
    /// The incarnation and number of the daemon's newest heartbeat.
    newest: (u64, u64),
    /// When that arrived, which is after all earlier ones were sent.
    arrived: Instant,
    /// The digest of lists that name exactly `addresses`, if one is known.
    digest: Option<u64>,
}

/// A voter's side of the rule. It is not stored: the start-up silence outlasts it.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Reservations {
    /// A node has several after a restart, or if it was cloned.
    by_node: SortedMap<IpAddr, Vec<Reservation>>,
}

impl Reservations {
    /// Any heartbeat has arrived, granted or not. If it is its daemon's newest, that gives up what it omits.
    pub(super) fn release(&mut self, now: Instant, heartbeat: &Heartbeat<'_>) {
        let id = (heartbeat.incarnation, heartbeat.number);
        let Some(own) = self.of_sender(heartbeat).filter(|own| id > own.newest) else { return };
        (own.newest, own.arrived) = (id, now);
        if own.digest != Some(heartbeat.digest) {
            own.addresses = intersection(&own.addresses, &heartbeat.named());
            own.digest = None;
        }
    }

    /// This voter grants a heartbeat, or has one from a node [without a vote](super::admission). Returns the named addresses that it refuses.
    pub(super) fn reserve(&mut self, now: Instant, heartbeat: &Heartbeat<'_>) -> Addresses {
        self.release(now, heartbeat);
        let is_unchanged =
            |own: &&mut Reservation| own.is_running(now) && own.digest == Some(heartbeat.digest);
        if let Some(own) = self.of_sender(heartbeat).filter(is_unchanged) {
            own.renew(heartbeat.length);
            return Addresses::new();
        }

        self.by_node.retain(|_, all| {
            all.retain(|one| one.is_running(now));
            !all.is_empty()
        });
        let id = (heartbeat.incarnation, heartbeat.number);
        let known = self.remove(heartbeat.node, heartbeat.incarnation);
        let mut own =
            known.unwrap_or_else(|| Reservation { newest: id, arrived: now, ..Reservation::default() });
        let named = heartbeat.named();
        if id == own.newest {
            let wanted = if heartbeat.leaving_is_open { &named } else { &heartbeat.lists.holds };
            let new = difference(wanted, &own.addresses).filter(|one| self.is_free(one)).copied().collect();
            own.addresses.merge(&new);
        }
        own.renew(heartbeat.length);
        own.digest = (named == own.addresses).then_some(heartbeat.digest);
        let refused = difference(&named, &own.addresses).copied().collect();
        self.by_node.entry(heartbeat.node).or_default().push(own);
        refused
    }

    /// Whether an address is reserved for no daemon.
    pub(super) fn is_free(&self, address: &IpAddr) -> bool {
        self.by_node.values().flatten().all(|one| !one.addresses.contains(address))
    }

    /// Whether any of these addresses is reserved for a node that is not among the `voters`.
    pub(super) fn is_held_outside(&self, now: Instant, voters: &[IpAddr], addresses: &[IpAddr]) -> bool {
        let outside = self.by_node.iter().filter(|(node, _)| !voters.contains(node));
        let mut running = outside.flat_map(|(_, all)| all).filter(|one| one.is_running(now));
        running.any(|one| addresses.iter().any(|address| one.addresses.contains(address)))
    }

    /// A daemon has died, and its addresses are silent.
    pub(super) fn death_notice(&mut self, node: IpAddr, incarnation: u64) {
        self.remove(node, incarnation);
    }

    fn of_sender(&mut self, heartbeat: &Heartbeat<'_>) -> Option<&mut Reservation> {
        self.by_node
            .get_mut(&heartbeat.node)?
            .iter_mut()
            .find(|one| is_same_daemon(one.newest.0, heartbeat.incarnation))
    }

    fn remove(&mut self, node: IpAddr, incarnation: u64) -> Option<Reservation> {
        let all = self.by_node.get_mut(&node)?;
        let at = all.iter().position(|one| is_same_daemon(one.newest.0, incarnation))?;
        Some(all.remove(at))
    }
}

impl Reservation {
    fn is_running(&self, now: Instant) -> bool {
        now < self.reserved_until
    }

    /// Counts from the newest heartbeat, so that late copies of a lost node's heartbeats do not delay its failover.
    fn renew(&mut self, length: Duration) {
        // The leases grant no more, whatever a peer requests.
        let length = length.min(EXTERNAL_GRANT);
        self.reserved_until = self.reserved_until.max(self.arrived + with_drift(length));
    }
}

/// The latest grant of one voter.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Grant {
    number: u64,
    /// When the fence has to close because of that heartbeat.
    end: Instant,
    refused: Addresses,
}

/// A holder's side of the rule.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Permits {
    voters: Vec<IpAddr>,
    /// The number and [`Grant::end`] of recent heartbeats, the newest first.
    sent: VecDeque<(u64, Instant)>,
    /// For each address that the newest names, the first heartbeat of the unbroken run that does so.
    named_since: SortedMap<IpAddr, u64>,
    /// The digest of its lists, and the first heartbeat that had them.
    lists_since: Option<(u64, u64)>,
    grants: SortedMap<IpAddr, Grant>,
    /// The addresses that may answer, and until when. The fence has one deadline for all.
    open: Addresses,
    open_until: Instant,
}

impl Permits {
    /// Whether so many voters have refused some of these addresses, or have stopped granting, that the others are no majority.
    pub(super) fn are_refused(&self, now: Instant, addresses: &[IpAddr]) -> bool {
        let is_willing =
            |grant: &&Grant| now < grant.end && !addresses.iter().any(|one| grant.refused.contains(one));
        self.grants_of_voters().filter(is_willing).count() < self.majority()
    }

    /// From now on only the grants of these nodes count.
    pub(super) fn set_voters(&mut self, voters: Vec<IpAddr>) {
        self.voters = voters;
    }

    pub(super) fn voters(&self) -> &[IpAddr] {
        &self.voters
    }

    /// This node sends a heartbeat. What it omits must be silent by now. `fence` is how late the fence may close.
    pub(super) fn send(&mut self, now: Instant, heartbeat: &Heartbeat<'_>, fence: Duration) {
        self.sent.push_front((heartbeat.number, now + Duration(heartbeat.length.0.saturating_sub(fence.0))));
        self.sent.truncate(SENT_MAX);
        if self.lists_since.is_none_or(|(digest, _)| digest != heartbeat.digest) {
            let named = heartbeat.named();
            self.close_all_but(&named);
            if !self.named_since.keys().eq(&named) {
                let since =
                    |address| (address, self.named_since.get(&address).copied().unwrap_or(heartbeat.number));
                self.named_since = named.into_iter().map(since).collect();
            }
            self.lists_since = Some((heartbeat.digest, heartbeat.number));
        }
    }

    /// A node, which may be this one, has granted a heartbeat of this daemon.
    pub(super) fn granted(&mut self, voter: IpAddr, number: u64, refused: Addresses) {
        if let Some(&(_, end)) = self.sent.iter().find(|(sent, _)| *sent == number)
            && self.grants.get(&voter).is_none_or(|known| known.number <= number)
        {
            self.grants.insert(voter, Grant { number, end, refused });
        }
    }

    /// Until when a majority's reservations let an address answer.
    pub(super) fn permit_end(&self, address: IpAddr) -> Instant {
        let Some(since) = self.named_since.get(&address) else { return Instant::START };
        let counts = |grant: &&Grant| grant.number >= *since && !grant.refused.contains(&address);
        let mut ends: Vec<Instant> = self.grants_of_voters().filter(counts).map(|grant| grant.end).collect();
        ends.sort_unstable();
        ends.into_iter().nth_back(self.majority() - 1).unwrap_or(Instant::START)
    }

    /// Lets all of these addresses answer if their permits last beyond `needed`, and else none. Returns whether it has.
    pub(super) fn open(&mut self, needed: Instant, addresses: &[IpAddr]) -> bool {
        let mut deadline = self.deadline();
        for end in addresses.iter().map(|address| self.permit_end(*address)) {
            if end <= needed {
                return false;
            }
            deadline = deadline.min(end);
        }
        self.open_until = deadline;
        addresses.iter().for_each(|address| _ = self.open.insert(*address));
        true
    }

    /// Moves the deadline towards `wanted`, as far as the permits of all open addresses allow.
    pub(super) fn extend(&mut self, wanted: Instant) {
        let since = self.lists_since.map_or(u64::MAX, |(_, number)| number);
        let covers_all = |grant: &&Grant| {
            grant.number >= since
                && grant.end >= wanted
                && !grant.refused.iter().any(|one| self.is_open(*one))
        };
        let end = if self.grants_of_voters().filter(covers_all).count() >= self.majority() {
            wanted
        } else {
            self.open.iter().map(|address| self.permit_end(*address)).fold(wanted, Instant::min)
        };
        self.open_until = self.open_until.max(end);
    }

    /// Addresses that can no longer answer do not limit the deadline.
    pub(super) fn close(&mut self, is_silent: impl Fn(IpAddr) -> bool) {
        self.open.retain(|address| !is_silent(*address));
    }

    /// The same for all but these addresses.
    pub(super) fn close_all_but(&mut self, addresses: &Addresses) {
        self.open = intersection(&self.open, addresses);
    }

    /// This node has served without a majority so far. Its addresses need permits from the end of that lease on.
    pub(super) fn carry_over(&mut self, addresses: Addresses, lease_end: Instant) {
        (self.open, self.open_until) = (addresses, lease_end);
    }

    pub(super) fn is_open(&self, address: IpAddr) -> bool {
        self.open.contains(&address)
    }

    /// When the fence has to close.
    pub(super) const fn deadline(&self) -> Instant {
        if self.open.is_empty() { Instant::NEVER } else { self.open_until }
    }

    /// The open addresses whose permits do not last beyond `needed`.
    pub(super) fn expiring(&self, needed: Instant) -> Vec<IpAddr> {
        self.open.iter().copied().filter(|address| self.permit_end(*address) <= needed).collect()
    }

    /// The voters whose latest grant refuses any of these addresses.
    pub(super) fn refusers(&self, addresses: &[IpAddr]) -> Vec<IpAddr> {
        let refuses = |grant: &Grant| addresses.iter().any(|address| grant.refused.contains(address));
        self.voters.iter().copied().filter(|voter| self.grants.get(voter).is_some_and(refuses)).collect()
    }

    fn grants_of_voters(&self) -> impl Iterator<Item = &Grant> {
        self.voters.iter().filter_map(|voter| self.grants.get(voter))
    }

    const fn majority(&self) -> usize {
        self.voters.len() / 2 + 1
    }
}

#[cfg(test)]
mod tests;
