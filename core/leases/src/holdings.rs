//! The addresses of this node: its assignment, how far the host has followed it, and what heartbeats report of both.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::difference;
use standin_base::time::Instant;

use super::hosted::{Hosted, State};
use super::lists::Digested;
use super::message::{Addresses, Lists, Term};
use super::relative::{Count, Renumber, Shift};
use super::{Effect, Leases, Member, Mode, Plant};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Holdings {
    /// The addresses of the last assignment accepted.
    assigned: Addresses,
    /// That assignment's number; 0 if none was accepted in this term and incarnation.
    assignment: u64,
    hosted: Hosted,
    /// The assigned addresses that were [admitted](super::admission), and have not been acquired yet.
    #[cfg_attr(feature = "serde", serde(default))]
    admitted: Addresses,
    /// The addresses that heartbeats report as coming although the host has them.
    unverified: Addresses,
    /// Whether an assigned address may be missing from `hosted`.
    incomplete: bool,
    #[cfg_attr(feature = "serde", serde(default))]
    awaits_admission: bool,
    /// The addresses that were being released when the last lease ended.
    fenced: Addresses,
    /// When the fence has surely cut those off.
    fenced_at: Instant,
    /// When the kept addresses are released.
    kept_until: Instant,
    /// Whether heartbeats omit the kept addresses: the fence has cut them off, and there is no lease to serve them with.
    kept_omitted: bool,
    /// Counts changes of `assigned` and `hosted`.
    changes: u64,
    /// The lists for heartbeats, and the value of `changes` that they reflect.
    published: Digested,
    published_changes: u64,
}

/// An assignment as received from the leader.
pub(super) struct Assignment {
    pub(super) term: Term,
    /// The incarnation that it is meant for.
    pub(super) incarnation: u64,
    /// The receiver's last heartbeat that the leader had seen.
    pub(super) heartbeat: u64,
    pub(super) number: u64,
    pub(super) addresses: Addresses,
}

impl Leases {
    /// Addresses that the host has on or is to put on, those that are to go included.
    pub(crate) fn hosted_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.holdings.hosted.iter().map(|(address, _)| address)
    }

    /// Changes whenever this node may have lost its addresses with its lease.
    pub const fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// Sets whether an address is reported as coming even once the host has added it. Returns whether that is a change.
    pub fn set_unverified(&mut self, now: Instant, address: IpAddr, is_unverified: bool) -> bool {
        let Holdings { unverified, changes, .. } = &mut self.holdings;
        let differs = if is_unverified { unverified.insert(address) } else { unverified.remove(&address) };
        if differs {
            *changes += 1;
            self.heartbeats.send_at(now);
        }
        differs
    }

    /// This node is about to exit: it gives up its assignment, and takes every later one for empty. Heartbeats name each
    /// address until the host has removed it.
    pub fn retire(&mut self, now: Instant, out: &mut Vec<Effect>) {
        self.is_retired = true;
        if !self.holdings.assigned.is_empty() {
            self.holdings.accept(self.holdings.assignment, Addresses::new(), out);
            self.heartbeats.send_at(now);
        }
    }

    /// Whether another node has answered a heartbeat that had this node's present lists.
    #[must_use]
    pub fn has_answered_lists(&self, other: Member) -> bool {
        let Holdings { changes, published, published_changes, .. } = &self.holdings;
        published_changes == changes && self.peers.has_acknowledged(other, published.digest)
    }

    /// Accepts an assignment unless it is stale or this node has no lease.
    pub(super) fn on_assignment(&mut self, now: Instant, assignment: Assignment, out: &mut Vec<Effect>) {
        let Assignment { term, incarnation, heartbeat, number, addresses } = assignment;
        let stale = incarnation != self.incarnation
            || self.lease.began_after(heartbeat)
            || (term == self.term() && number <= self.holdings.assignment);
        if term < self.term() || (stale && !self.plants.has(Plant::LateOrderObeyed)) {
            return;
        }
        self.observe_term(term);
        self.election.leader_is_active();
        self.end_campaign_backoff(now);
        // Without a lease an assignment is neither accepted nor kept for later.
        if self.external.is_active()
            || self.defers_to_foreign_list(now)
            || self.may_have_forgotten_a_term(now)
            || !self.has_lease(now) && !self.plants.has(Plant::EarlyOrderKept)
        {
            return;
        }
        if self.is_retired && !addresses.is_empty() {
            // It is still acknowledged, or the leader would count its addresses as held until the lease has expired. But not
            // at once: a leader that insists would answer each acknowledgement with the same assignment.
            self.holdings.accept(number, Addresses::new(), out);
            let due = self.heartbeats.due().min(now + self.timing.retry);
            return self.heartbeats.send_at(due);
        }
        if self.pair.requires_admission && difference(&addresses, &self.holdings.assigned).next().is_some() {
            self.pair.assigned_after = self.heartbeats.number();
        }
        self.holdings.accept(number, addresses, out);
        // The heartbeat is the acknowledgement.
        self.heartbeats.send_at(now);
        self.acquire_assigned(now, out);
    }

    /// Whether the previous daemon may have voted for a later leader, which still trusts the report in that vote. Any
    /// quorum of the other voters includes one that knows that leader's term, and passes it on with its grant.
    fn may_have_forgotten_a_term(&self, now: Instant) -> bool {
        self.is_quarantined(now)
            && self.mode() == Mode::Majority
            && self.lease.renewed_at(self.voters.quorum()).is_none()
            && !self.plants.has(Plant::RestartedVoterObeys)
    }

    /// Acquires the assigned addresses if this node has a lease. One that is still being released is acquired again
    /// once that has completed.
    pub(super) fn acquire_assigned(&mut self, now: Instant, out: &mut Vec<Effect>) {
        // What waits to be admitted is acquired once this node is the only voter.
        let is_due = self.holdings.incomplete || self.holdings.awaits_admission && !self.needs_admission();
        if is_due && self.lease.is_held() && self.has_lease(now) {
            self.holdings.acquire(self.needs_admission(), out);
        }
    }

    /// The host has removed an address. Thousands may follow one by one, so the others are visited only if they may be due.
    pub(super) fn on_released(&mut self, now: Instant, address: IpAddr, out: &mut Vec<Effect>) {
        let (needs_admission, has_lease) =
            (self.needs_admission(), self.lease.is_held() && self.has_lease(now));
        let holdings = &mut self.holdings;
        let was_complete = !holdings.incomplete && holdings.awaits_admission == needs_admission;
        // The leader ignores a manual move to this node while it releases the address.
        self.offers_changed += u64::from(holdings.lists().wants.contains(&address));
        if !holdings.released(address) {
            return;
        }
        if !(was_complete && has_lease && holdings.any(State::Releasing)) {
            return self.acquire_assigned(now, out);
        }
        holdings.incomplete = false;
        if holdings.admitted.remove(&address) || !needs_admission {
            holdings.hosted.set(address, State::Acquiring);
            holdings.changes += 1;
            out.push(Effect::PutOn(address));
        }
    }

    /// Releases every address, unless an external mechanism places them.
    pub(super) fn release_all(&mut self, out: &mut Vec<Effect>) {
        if !self.external.is_active() {
            self.holdings.release(self.holdings.serving().collect(), out);
        }
    }
}

impl Holdings {
    pub(super) fn new() -> Self {
        Self {
            assigned: Addresses::new(),
            assignment: 0,
            hosted: Hosted::default(),
            admitted: Addresses::new(),
            unverified: Addresses::new(),
            incomplete: false,
            awaits_admission: false,
            fenced: Addresses::new(),
            fenced_at: Instant::NEVER,
            kept_until: Instant::NEVER,
            kept_omitted: false,
            changes: 0,
            published: Digested::new(Lists::default()),
            published_changes: 0,
        }
    }

    pub(super) const fn assignment(&self) -> u64 {
        self.assignment
    }

    pub(super) const fn changes(&self) -> u64 {
        self.changes
    }

    pub(super) fn state(&self, address: IpAddr) -> Option<State> {
        self.hosted.get(address)
    }

    /// How many addresses this node offers, or the host has if those are more.
    pub(super) fn address_count(&self) -> usize {
        self.lists().offers.len().max(self.hosted.len())
    }

    /// Whether any address is in this state.
    pub(super) const fn any(&self, state: State) -> bool {
        self.hosted.any(state)
    }

    /// The addresses that are held or being acquired.
    pub(super) fn serving(&self) -> impl Iterator<Item = IpAddr> {
        self.hosted.iter().filter(|(_, state)| state.is_served()).map(|(address, _)| address)
    }

    /// Whether any of these addresses is assigned to this node.
    pub(super) fn overlaps(&self, addresses: &Addresses) -> bool {
        addresses.iter().any(|address| self.assigned.contains(address))
    }

    /// The lists as last published.
    pub(super) const fn lists(&self) -> &Arc<Lists> {
        &self.published.lists
    }

    /// Brings the lists up to date and returns them.
    pub(super) fn publish(&mut self) -> Digested {
        if core::mem::replace(&mut self.published_changes, self.changes) != self.changes {
            let assigned = || self.assigned.iter().copied();
            let served = difference(self.hosted.all_in(State::Held), self.unverified.iter().copied());
            let coming = difference(assigned(), served).collect();
            let reported =
                self.hosted.iter().filter(|(_, state)| *state != State::Kept || !self.kept_omitted);
            let hosted = reported.map(|(address, _)| address);
            let leaving = difference(hosted, assigned()).collect();
            let holds = self.assigned.clone();
            self.published = Digested::new(Lists { holds, coming, leaving, ..Lists::clone(self.lists()) });
        }
        self.published.clone()
    }

    /// Publishes which addresses this node can serve. Returns whether that changed.
    pub(super) fn offer(&mut self, could: &Lists) -> bool {
        let known = &**self.lists();
        let changed = (&known.offers, &known.refused, &known.failed, &known.wants, &known.checks)
            != (&could.offers, &could.refused, &could.failed, &could.wants, &could.checks)
            || known.useless != could.useless
            || known.cut_off != could.cut_off;
        if changed {
            let Lists { holds, coming, leaving, .. } = known.clone();
            self.published = Digested::new(Lists { holds, coming, leaving, ..could.clone() });
        }
        changed
    }

    /// The host has added an address. Returns whether that was awaited.
    pub(super) fn acquired(&mut self, address: IpAddr) -> bool {
        let awaited = self.state(address) == Some(State::Acquiring);
        if awaited {
            self.hosted.set(address, State::Held);
            self.changes += 1;
        }
        awaited
    }

    /// The host has removed an address. Returns whether it has to be acquired again, or kept addresses were waiting for that.
    pub(super) fn released(&mut self, address: IpAddr) -> bool {
        self.hosted.remove(address);
        self.fenced.remove(&address);
        self.changes += 1;
        let acquires =
            self.assigned.contains(&address) || self.any(State::Kept) && !self.any(State::Releasing);
        self.incomplete |= acquires;
        acquires
    }

    pub(super) fn add_leftovers(&mut self, left: &[IpAddr]) {
        for address in left {
            self.hosted.set(*address, State::Releasing);
        }
        self.changes += 1;
    }

    /// Treats exactly these addresses as assigned and held. `changed` counts a change even if they are the same.
    pub(super) fn adopt(&mut self, held: Addresses, changed: bool) {
        self.hosted = held.iter().map(|address| (*address, State::Held)).collect();
        self.incomplete = true;
        self.changes += u64::from(self.assigned != held || changed);
        self.assigned = held;
    }

    /// Another leader numbers the assignments from now on. The addresses stay.
    pub(super) const fn reset_assignment_number(&mut self) {
        self.assignment = 0;
    }

    /// A new incarnation starts, without addresses unless `keep` is set.
    pub(super) fn restart(&mut self, keep: bool, out: &mut Vec<Effect>) {
        if !keep {
            self.assigned.clear();
        }
        self.assignment = 0;
        self.changes += 1;
        self.release_unassigned(out);
    }

    /// The lease has lapsed: the held addresses are no longer served, but stay on the host until `until` at the latest.
    pub(super) fn keep(&mut self, until: Instant, out: &mut Vec<Effect>) {
        if !self.any(State::Kept) {
            self.kept_until = until;
        }
        for address in self.hosted.all_in(State::Held).collect::<Vec<_>>() {
            self.hosted.set(address, State::Kept);
            self.changes += 1;
            out.push(Effect::TakeOff(address));
        }
    }

    /// When the kept addresses are released; `None` if there are none.
    pub(super) fn kept_until(&self) -> Option<Instant> {
        self.any(State::Kept).then_some(self.kept_until)
    }

    pub(super) fn release_kept(&mut self, out: &mut Vec<Effect>) {
        let kept: Vec<IpAddr> = self.hosted.all_in(State::Kept).collect();
        if self.fenced_at != Instant::NEVER {
            self.fenced.extend(kept.iter().copied());
        }
        self.release(kept, out);
    }

    /// Treats the kept addresses as assigned. Only a planted bug does this.
    pub(super) fn revive_kept(&mut self) {
        self.assigned = self.hosted.all_in(State::Kept).collect();
        self.incomplete = true;
    }

    /// The lease has ended: the fence cuts off what is being released by this time, even if the host never reports it.
    pub(super) fn expect_fence(&mut self, at: Instant) {
        (self.fenced, self.fenced_at) = (self.releasing().collect(), at);
    }

    /// A new lease has reached the fence, possibly before it acted.
    pub(super) const fn cancel_fence(&mut self) {
        self.fenced_at = Instant::NEVER;
        if core::mem::replace(&mut self.kept_omitted, false) {
            self.changes += 1;
        }
    }

    /// Counts fenced addresses as released once the fence has surely acted.
    pub(super) fn poll_fence(&mut self, now: Instant) {
        if now >= self.fenced_at {
            self.fenced_at = Instant::NEVER;
            for address in core::mem::take(&mut self.fenced) {
                self.hosted.remove(address);
            }
            self.kept_omitted = self.any(State::Kept);
            self.incomplete = true;
            self.changes += 1;
        }
    }

    pub(super) fn check(&self) {
        self.hosted.check();
        assert!(
            difference(self.serving(), self.assigned.iter().copied()).next().is_none(),
            "only assigned addresses are served"
        );
        assert!(
            self.published_changes != self.changes || self.lists().holds == self.assigned,
            "heartbeats report the current assignment"
        );
    }

    fn accept(&mut self, number: u64, addresses: Addresses, out: &mut Vec<Effect>) {
        self.assignment = number;
        if self.assigned != addresses {
            self.assigned = addresses;
            self.incomplete = true;
            self.changes += 1;
        }
        self.release_unassigned(out);
        if self.any(State::Kept) {
            let lost = self.hosted.all_in(State::Kept).filter(|address| !self.assigned.contains(address));
            self.release(lost.collect(), out);
        }
    }

    pub(super) fn admit(&mut self, acquire: &[IpAddr], release: &[IpAddr], out: &mut Vec<Effect>) {
        let is_served = |address: &IpAddr| self.hosted.get(*address).is_some_and(State::is_served);
        self.admitted
            .extend(acquire.iter().copied().filter(|one| self.assigned.contains(one) && !is_served(one)));
        release.iter().for_each(|address| _ = self.admitted.remove(address));
        self.incomplete = true;
        self.release(release.iter().copied().filter(is_served).collect(), out);
    }

    pub(super) const fn assigned(&self) -> &Addresses {
        &self.assigned
    }

    pub(super) const fn admitted(&self) -> &Addresses {
        &self.admitted
    }

    pub(super) fn releasing(&self) -> impl Iterator<Item = IpAddr> {
        self.hosted.all_in(State::Releasing)
    }

    pub(super) const fn revision(&self) -> (u64, u64) {
        (self.published_changes, self.published.digest)
    }

    fn acquire(&mut self, needs_admission: bool, out: &mut Vec<Effect>) {
        (self.incomplete, self.awaits_admission) = (false, needs_admission);
        if needs_admission && self.admitted.is_empty() {
            return;
        }
        // Kept addresses answer again only once those that were not assigned have left the host.
        let resumes = !self.any(State::Releasing);
        let present = self.hosted.iter().filter(|(_, state)| *state != State::Kept || !resumes);
        let missing = difference(self.assigned.iter().copied(), present.map(|(address, _)| address));
        for address in
            missing.filter(|one| !needs_admission || self.admitted.contains(one)).collect::<Vec<_>>()
        {
            self.hosted.set(address, State::Acquiring);
            self.changes += 1;
            out.push(Effect::PutOn(address));
        }
        self.admitted = difference(self.admitted.iter().copied(), self.serving()).collect();
    }

    fn release_unassigned(&mut self, out: &mut Vec<Effect>) {
        self.admitted.retain(|address| self.assigned.contains(address));
        self.release(difference(self.serving(), self.assigned.iter().copied()).collect(), out);
    }

    fn release(&mut self, addresses: Vec<IpAddr>, out: &mut Vec<Effect>) {
        for address in addresses {
            self.hosted.set(address, State::Releasing);
            self.changes += 1;
            out.push(Effect::TakeOff(address));
        }
    }
}

/// For the model checker: see [`relative`](super::relative).
impl Holdings {
    pub(super) fn shift(&mut self, shift: &Shift) {
        shift.moment(&mut self.fenced_at);
        self.kept_until = self.kept_until().unwrap_or(Instant::NEVER);
        shift.moment(&mut self.kept_until);
        // It only matters whether the published lists are out of date.
        (self.changes, self.published_changes) = (u64::from(self.changes != self.published_changes), 0);
    }

    pub(super) fn renumber(&mut self, leader: Member, new: &mut Renumber<'_>) {
        self.assignment = new(Count::Order(leader), self.assignment);
    }
}
