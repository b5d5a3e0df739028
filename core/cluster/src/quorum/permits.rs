//! The rule that keeps an address on one host. It trusts nothing but the voters, the rates of clocks, and the fence.
//! In particular it does not trust the leader, which only decides who *requests* an address.
//!
//! # Terms
//!
//! - A *daemon* is one process on a node. It starts a new *incarnation* whenever it loses its lease.
//! - A heartbeat *names* the addresses in its lists `holds` (assigned) and `leaving` (unassigned, but not removed yet).
//! - A *grant* is a voter's positive reply to a heartbeat.
//! - The *fence* silences the host's addresses at a deadline, even if the daemon hangs.
//! - An address is *open* while its holder lets it answer, and *closed* once it is silent.
//!
//! # The rule
//!
//! [`Reservations`] is the voter's side, and [`Permits`] the holder's. Each node has both.
//!
//! 1. A voter that grants a heartbeat [reserves](Reservations::reserve) each address in `holds` for its sender, unless
//!    another daemon's reservation is running. During its start-up silence it grants nothing, not even to itself.
//! 2. A heartbeat that was overtaken by a later one only renews reservations. So does `leaving`, unless the sender has
//!    permits for it.
//! 3. The grant lists the named addresses that the voter has not reserved.
//! 4. A reservation is never shortened. Only its own daemon [ends it early](Reservations::release): by a later heartbeat
//!    that omits the address, or by its death notice.
//! 5. An address may answer while a majority has reserved it, counted from the sending of heartbeats that have named it
//!    without a break: that is its [permit](Permits::permit_end). It is silent before a heartbeat omits it.
//!
//! # Why two hosts cannot hold one address
//!
//! Two permits need two majorities, which share a voter. That voter reserves the address for one daemon at a time. Its
//! reservation outlasts the permit, because it counts from the heartbeat's arrival and includes a margin for clock drift,
//! while the permit counts from the sending. So the voter refuses the second daemon until the first one's address is silent.
//!
//! `tests/proof/permits.py` proves this, with the same names, and `changes.py` beside it proves that it holds while the
//! voters change. `docs/development/no-split-brain.md` explains the rule and the proofs.
//!
//! # What this relies on
//!
//! Only `admission.rs` and its submodules call this. They pass in each heartbeat and grant, and act on the results. Nothing here
//! sends a message or touches an address. Nodes are identified by their own IP addresses.
//!
//! - `is_same_daemon` compares two incarnations. A daemon's first is the time of day in microseconds, so close ones belong to
//!   one process.
//! - `with_drift` adds the margin for clock drift, and `EXTERNAL_GRANT` is the longest grant that the leases give.
//! - The *start-up silence* is the time after a start in which a voter grants nothing. A *death notice* comes from the
//!   *guard*, a separate process that outlives its daemon.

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

/// What the rule needs to know about a heartbeat.
#[derive(Clone, Copy, Debug)]
pub(super) struct Heartbeat<'a> {
    /// The sender's own address.
    pub(super) node: IpAddr,
    pub(super) incarnation: u64,
    /// A daemon numbers its heartbeats through all its incarnations.
    pub(super) number: u64,
    /// For how long after it was sent an address may answer because of it: the lease, plus the delay of the fence.
    pub(super) length: Duration,
    pub(super) lists: &'a Lists,
    /// The digest of `lists`. While it stays the same, the work does not grow with the number of addresses.
    pub(super) digest: u64,
    /// The sender has permits for all of `leaving`, so none of that is left over from an earlier lease.
    pub(super) leaving_is_open: bool,
}

impl Heartbeat<'_> {
    pub(super) const fn id(&self) -> HeartbeatId {
        HeartbeatId { incarnation: self.incarnation, number: self.number }
    }

    /// The addresses that the sender holds, may acquire, or has not removed yet.
    fn named(&self) -> Addresses {
        let mut named = self.lists.holds.clone();
        named.merge(&self.lists.leaving);
        named
    }
}

/// Identifies a heartbeat of one daemon. Later heartbeats compare as greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct HeartbeatId {
    pub(super) incarnation: u64,
    pub(super) number: u64,
}

/// The addresses in both sets. It takes linear time, because thousands of addresses may change with each heartbeat.
fn intersection(left: &Addresses, right: &Addresses) -> Addresses {
    difference(left, difference(left, right)).copied().collect()
}

/// What a voter has reserved for one daemon.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Reservation {
    addresses: Addresses,
    reserved_until: Instant,
    /// The daemon's newest heartbeat that has arrived.
    newest: HeartbeatId,
    /// When that heartbeat arrived, which is after all earlier ones were sent.
    arrived: Instant,
    /// The digest of lists that name exactly `addresses`, if one is known.
    digest: Option<u64>,
}

impl Reservation {
    fn is_running(&self, now: Instant) -> bool {
        now < self.reserved_until
    }

    /// Whether this reservation is for the daemon that has this incarnation.
    const fn belongs_to(&self, incarnation: u64) -> bool {
        is_same_daemon(self.newest.incarnation, incarnation)
    }

    /// Makes the reservation outlast a permit of this length.
    fn renew(&mut self, length: Duration) {
        // The leases grant no more than this, whatever a peer requests.
        let length = length.min(EXTERNAL_GRANT);

        // Counting from the newest heartbeat keeps late copies of a lost node's heartbeats from delaying its failover.
        let end = self.arrived + with_drift(length);
        self.reserved_until = self.reserved_until.max(end);
    }
}

/// A voter's side of the rule: no address is in two running reservations.
///
/// It is not stored on disk. A voter that restarts is silent until all that it has forgotten has expired.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Reservations {
    /// One reservation for each daemon. A node has several after a restart, or if it was cloned.
    by_node: SortedMap<IpAddr, Vec<Reservation>>,
}

impl Reservations {
    /// Ends the sender's reservation of the addresses that a heartbeat omits. The heartbeat need not be granted.
    pub(super) fn release(&mut self, now: Instant, heartbeat: &Heartbeat<'_>) {
        let Some(reservation) = self.reservation_of_sender(heartbeat) else { return };

        // An overtaken heartbeat may omit an address that its sender has acquired since.
        if heartbeat.id() <= reservation.newest {
            return;
        }
        reservation.newest = heartbeat.id();
        reservation.arrived = now;

        if reservation.digest != Some(heartbeat.digest) {
            reservation.addresses = intersection(&reservation.addresses, &heartbeat.named());
            // The lists may name more than is reserved, so the next `reserve` must not take its shortcut.
            reservation.digest = None;
        }
    }

    /// Reserves what a heartbeat names, as far as it is free. Returns the named addresses that this voter refuses.
    ///
    /// The caller has granted the heartbeat, or its sender is a node without a vote, which gets no grant but may still serve.
    pub(super) fn reserve(&mut self, now: Instant, heartbeat: &Heartbeat<'_>) -> Addresses {
        // This also updates `newest` and `arrived`, on which the steps below depend.
        self.release(now, heartbeat);

        // Usually the heartbeat names exactly what is already reserved for its sender.
        if let Some(reservation) = self.reservation_of_sender(heartbeat)
            && reservation.is_running(now)
            && reservation.digest == Some(heartbeat.digest)
        {
            reservation.renew(heartbeat.length);
            return Addresses::new();
        }

        // While the sender's reservation is taken out, `is_free` sees only the running ones of other daemons.
        self.remove_expired(now);
        let mut reservation = match self.remove(heartbeat.node, heartbeat.incarnation) {
            Some(reservation) => reservation,
            None => Reservation { newest: heartbeat.id(), arrived: now, ..Reservation::default() },
        };

        // Only the newest heartbeat adds addresses, since the sender may have given up those of an older one.
        let named = heartbeat.named();
        if heartbeat.id() == reservation.newest {
            // An address that is left over from an earlier lease is silent, and must not block its next holder.
            let wanted = if heartbeat.leaving_is_open { &named } else { &heartbeat.lists.holds };
            let missing = difference(wanted, &reservation.addresses);
            let free = missing.filter(|address| self.is_free(address)).copied().collect();
            reservation.addresses.merge(&free);
        }
        reservation.renew(heartbeat.length);
        reservation.digest = (named == reservation.addresses).then_some(heartbeat.digest);

        let refused = difference(&named, &reservation.addresses).copied().collect();
        self.by_node.entry(heartbeat.node).or_default().push(reservation);
        refused
    }

    /// Whether an address is in no reservation. An expired one counts until it is removed.
    pub(super) fn is_free(&self, address: &IpAddr) -> bool {
        self.by_node.values().flatten().all(|reservation| !reservation.addresses.contains(address))
    }

    /// Whether any of these addresses is reserved for a node that is not among the `voters`.
    pub(super) fn any_reserved_for_non_voter(
        &self,
        now: Instant,
        voters: &[IpAddr],
        addresses: &[IpAddr],
    ) -> bool {
        self.by_node
            .iter()
            .filter(|(node, _)| !voters.contains(node))
            .flat_map(|(_, reservations)| reservations)
            .filter(|reservation| reservation.is_running(now))
            .any(|reservation| addresses.iter().any(|address| reservation.addresses.contains(address)))
    }

    /// Ends the reservation of a daemon that has died. Its guard sends the notice only once its addresses are silent.
    pub(super) fn death_notice(&mut self, node: IpAddr, incarnation: u64) {
        self.remove(node, incarnation);
    }

    /// The reservation of the daemon that has sent a heartbeat.
    fn reservation_of_sender(&mut self, heartbeat: &Heartbeat<'_>) -> Option<&mut Reservation> {
        let reservations = self.by_node.get_mut(&heartbeat.node)?;
        reservations.iter_mut().find(|reservation| reservation.belongs_to(heartbeat.incarnation))
    }

    /// Takes out the reservation of the daemon that has this incarnation.
    fn remove(&mut self, node: IpAddr, incarnation: u64) -> Option<Reservation> {
        let reservations = self.by_node.get_mut(&node)?;
        let index = reservations.iter().position(|reservation| reservation.belongs_to(incarnation))?;
        Some(reservations.remove(index))
    }

    fn remove_expired(&mut self, now: Instant) {
        self.by_node.retain(|_, reservations| {
            reservations.retain(|reservation| reservation.is_running(now));
            !reservations.is_empty()
        });
    }
}

/// A heartbeat that this daemon has sent.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct SentHeartbeat {
    number: u64,
    /// When the fence has to close, if a permit rests on this heartbeat.
    end: Instant,
}

/// The address lists of this daemon's newest heartbeat.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct CurrentLists {
    digest: u64,
    /// The number of the heartbeat since which they have not changed.
    first_heartbeat: u64,
}

/// The latest grant of one voter.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Grant {
    /// The number of the granted heartbeat.
    number: u64,
    /// That heartbeat's [`SentHeartbeat::end`].
    end: Instant,
    /// The addresses that the heartbeat has named, but the voter has not reserved.
    refused: Addresses,
}

impl Grant {
    fn refuses_any(&self, addresses: &[IpAddr]) -> bool {
        addresses.iter().any(|address| self.refused.contains(address))
    }
}

/// A holder's side of the rule: the fence's [deadline](Self::deadline) is within the permit of every open address.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Permits {
    voters: Vec<IpAddr>,
    /// Recent heartbeats, the newest first.
    sent: VecDeque<SentHeartbeat>,
    /// For each address that the newest heartbeat names, the number of the heartbeat since which all have named it.
    named_since: SortedMap<IpAddr, u64>,
    /// None until the first heartbeat.
    #[cfg_attr(feature = "serde", serde(alias = "lists_since"))]
    current_lists: Option<CurrentLists>,
    /// The latest grant of each node. Only those of `voters` count.
    grants: SortedMap<IpAddr, Grant>,
    /// The addresses that may answer.
    open: Addresses,
    /// Until when they may answer. The fence has one deadline for all of them. `open` can lower it, and `extend` raises it.
    /// It is meaningless while nothing is open, so read it through `deadline`.
    open_until: Instant,
}

impl Permits {
    /// Sets the nodes whose grants count from now on.
    pub(super) fn set_voters(&mut self, voters: Vec<IpAddr>) {
        self.voters = voters;
    }

    pub(super) fn voters(&self) -> &[IpAddr] {
        &self.voters
    }

    /// Records a heartbeat that this node sends. What it omits must be silent by now.
    pub(super) fn send(&mut self, now: Instant, heartbeat: &Heartbeat<'_>, fence_delay: Duration) {
        // The fence may close late, so its deadline is earlier than the time for which the voters reserve.
        let end = now + (heartbeat.length - fence_delay);
        self.sent.push_front(SentHeartbeat { number: heartbeat.number, end });
        self.sent.truncate(SENT_MAX);

        if self.current_lists.is_some_and(|lists| lists.digest == heartbeat.digest) {
            return;
        }
        self.current_lists =
            Some(CurrentLists { digest: heartbeat.digest, first_heartbeat: heartbeat.number });

        // The voters release what this heartbeat omits, so earlier grants must never count for those addresses again.
        let named = heartbeat.named();
        self.close_all_but(&named);
        let names_same_addresses = self.named_since.keys().eq(&named);
        if !names_same_addresses {
            self.named_since = named
                .into_iter()
                .map(|address| (address, self.named_since.get(&address).copied().unwrap_or(heartbeat.number)))
                .collect();
        }
    }

    /// Records that a node, which may be this one, has granted a heartbeat of this daemon.
    pub(super) fn granted(&mut self, voter: IpAddr, number: u64, refused: Addresses) {
        let Some(sent) = self.sent.iter().find(|sent| sent.number == number) else { return };

        let is_overtaken = self.grants.get(&voter).is_some_and(|latest| latest.number > number);
        if !is_overtaken {
            self.grants.insert(voter, Grant { number, end: sent.end, refused });
        }
    }

    /// Until when a majority's reservations let an address answer. Without a majority that is [`Instant::START`].
    pub(super) fn permit_end(&self, address: IpAddr) -> Instant {
        let Some(&named_since) = self.named_since.get(&address) else { return Instant::START };

        // A grant from before a heartbeat that omitted the address does not count: the voter may have released it.
        let mut ends: Vec<Instant> = self
            .grants_of_voters()
            .filter(|grant| grant.number >= named_since && !grant.refused.contains(&address))
            .map(|grant| grant.end)
            .collect();

        // The permit rests on the majority whose grants last longest, and ends with the first of those.
        ends.sort_unstable();
        ends.into_iter().nth_back(self.majority() - 1).unwrap_or(Instant::START)
    }

    /// Whether an address has a permit that lasts beyond `needed`.
    pub(super) fn lasts_beyond(&self, needed: Instant, address: IpAddr) -> bool {
        self.permit_end(address) > needed
    }

    /// Opens all of these addresses if all their permits last beyond `needed`, and otherwise none. Returns whether it has.
    pub(super) fn open(&mut self, needed: Instant, addresses: &[IpAddr]) -> bool {
        let mut deadline = self.deadline();
        for address in addresses {
            let end = self.permit_end(*address);
            if end <= needed {
                return false;
            }
            deadline = deadline.min(end);
        }

        self.open_until = deadline;
        for address in addresses {
            self.open.insert(*address);
        }
        true
    }

    /// Moves the deadline towards `wanted`, as far as the permits of all open addresses allow.
    pub(super) fn extend(&mut self, wanted: Instant) {
        let end = if self.one_majority_covers_all(wanted) {
            wanted
        } else {
            self.open.iter().map(|address| self.permit_end(*address)).fold(wanted, Instant::min)
        };

        // A later refusal does not take back a permit, because the earlier reservations still run to their end.
        self.open_until = self.open_until.max(end);
    }

    /// Whether the same majority has reserved all open addresses until `wanted`. That is the usual case, and checking it
    /// does not visit each address.
    fn one_majority_covers_all(&self, wanted: Instant) -> bool {
        let Some(lists) = self.current_lists else { return false };

        // A grant for the current lists covers every open address that it does not refuse.
        let covering = self
            .grants_of_voters()
            .filter(|grant| grant.number >= lists.first_heartbeat && grant.end >= wanted)
            .filter(|grant| !grant.refused.iter().any(|address| self.is_open(*address)));
        covering.count() >= self.majority()
    }

    /// Closes the addresses that can no longer answer, so that they do not limit the deadline.
    pub(super) fn close(&mut self, is_silent: impl Fn(IpAddr) -> bool) {
        self.open.retain(|address| !is_silent(*address));
    }

    /// Closes all addresses but these. The others must be silent.
    pub(super) fn close_all_but(&mut self, addresses: &Addresses) {
        self.open = intersection(&self.open, addresses);
    }

    /// Opens addresses that this node has served without a majority so far. They need permits from the end of that lease on.
    pub(super) fn carry_over(&mut self, addresses: Addresses, lease_end: Instant) {
        self.open = addresses;
        self.open_until = lease_end;
    }

    pub(super) fn is_open(&self, address: IpAddr) -> bool {
        self.open.contains(&address)
    }

    /// When the fence has to close. With no open address that is [`Instant::NEVER`].
    pub(super) const fn deadline(&self) -> Instant {
        if self.open.is_empty() { Instant::NEVER } else { self.open_until }
    }

    /// The open addresses whose permits do not last beyond `needed`.
    pub(super) fn expiring(&self, needed: Instant) -> Vec<IpAddr> {
        self.open.iter().copied().filter(|address| !self.lasts_beyond(needed, *address)).collect()
    }

    /// Whether so many voters have refused some of these addresses, or have stopped granting, that the others are no majority.
    pub(super) fn lack_willing_majority(&self, now: Instant, addresses: &[IpAddr]) -> bool {
        let willing =
            self.grants_of_voters().filter(|grant| now < grant.end && !grant.refuses_any(addresses));
        willing.count() < self.majority()
    }

    /// The voters whose latest grant refuses any of these addresses.
    pub(super) fn refusers(&self, addresses: &[IpAddr]) -> Vec<IpAddr> {
        let voters = self.voters.iter().copied();
        voters
            .filter(|voter| self.grants.get(voter).is_some_and(|grant| grant.refuses_any(addresses)))
            .collect()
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
