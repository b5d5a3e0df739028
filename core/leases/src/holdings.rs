//! This node's addresses: its assignment, how far the host has followed it, and what heartbeats report of both.
//!
//! An *assignment* is the complete set of addresses that the leader allows one incarnation of this node to hold. The
//! node releases every other address at once. It acquires the assigned ones while it has a lease, and if the caller
//! requires that, only after the caller has *admitted* each. The host adds and removes addresses asynchronously:
//!
//! ```text
//! (absent) ──► Acquiring ──► Held ──► Releasing ──► (absent)
//!                  ▲          │           ▲
//!                  └──────── Kept ────────┘
//! ```
//!
//! An address can also be released while it is being acquired. A *kept* address has stayed on the host after the end of
//! a lease, silenced by the *fence*: see [`lapse`](super::lapse).
//!
//! This file's part of the guarantee:
//!
//! - A node accepts only a current assignment, and only while it has a lease ([`Leases::on_assignment`]).
//! - Heartbeats name an address until the host has removed it, or the fence has surely silenced it
//!   ([`Holdings::publish`]). The leader waits for that before it assigns the address to another node.
//!
//! # Context
//!
//! The methods of `Leases` here decide, and those of `Holdings` do the bookkeeping. `dispatch.rs` and `leading.rs` pass
//! in assignments, `lib.rs` the host's replies, and `heartbeat.rs` calls `acquire_assigned` at each renewal of the lease.
//! `lapse.rs` keeps addresses, `admission.rs` admits them, and `external.rs` calls `adopt_external`. This file uses:
//!
//! - `Hosted` (`hosted.rs`): the map from addresses to the states above. *Served* means `Acquiring` or `Held`.
//! - `Lists` (`lists.rs`): `holds` is the assignment, `coming` the part of it that is not ready, and `leaving` what the
//!   host has beyond it. The other lists are the caller's *offers*, which only guide placement. A *digest* is their hash.
//! - `incarnation`, which increases whenever this node starts or loses its lease, and `term()`, the latest leader's
//!   period in office (`election.rs`).
//! - `pair`: the state for a cluster in which either of two voters is a quorum. The other voter is the *partner*.
//! - `has_lease`: the grants received amount to a lease. `holds_unexpired_lease` also requires that this node has begun it.
//! - `heartbeats.send_at(now)`: makes a heartbeat due, which reports the change.
//! - `difference(a, b)`: the items of `a` that `b` lacks. Both must be in ascending order.
//!
//! A condition `plants.has(…)` is a deliberate bug for the tests. It is always false in a daemon.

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

/// The assignment number before any is accepted. No leader gives out this number.
const NO_ASSIGNMENT: u64 = 0;

/// This node's assignment, and the addresses on its host.
///
/// When a lease ends, two independent timers start. At `fenced_at` the `fenced` addresses are forgotten, and
/// `kept_omitted` is set if any are kept; a new lease cancels that timer and clears the flag. At `kept_until` the
/// addresses that are still kept are released.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Holdings {
    /// The addresses of the last assignment that this node accepted.
    assigned: Addresses,
    /// That assignment's number; [`NO_ASSIGNMENT`] if none was accepted in this term and incarnation.
    #[cfg_attr(feature = "serde", serde(alias = "assignment"))]
    assignment_number: u64,
    /// The state of each address that the host has or may have.
    hosted: Hosted,
    /// The assigned addresses that were [admitted](super::admission), and have not been acquired yet.
    #[cfg_attr(feature = "serde", serde(default))]
    admitted: Addresses,
    /// The addresses that heartbeats report as not acquired yet, even if the host has them.
    ///
    /// The caller sets them, for example until a cloud provider has confirmed that it routes an address to this host.
    unverified: Addresses,
    /// Whether there may be an assigned address to acquire. This saves comparing both sets at every renewal.
    ///
    /// Whatever may leave an assigned address missing sets it, and `acquire` clears it.
    #[cfg_attr(feature = "serde", serde(alias = "incomplete"))]
    may_have_missing: bool,
    /// Whether the last call of [`Self::acquire`] was limited to admitted addresses.
    #[cfg_attr(feature = "serde", serde(default))]
    awaits_admission: bool,
    /// The addresses that were being released when the last lease ended.
    fenced: Addresses,
    /// When the fence has surely silenced `fenced`; [`Instant::NEVER`] if this node is not waiting for the fence.
    fenced_at: Instant,
    /// When the kept addresses are released. It has no meaning while there are none.
    kept_until: Instant,
    /// Whether heartbeats omit the kept addresses: the fence has silenced them, and there is no lease to serve them
    /// with.
    kept_omitted: bool,
    /// Counts the changes from which `holds`, `coming` and `leaving` are computed. `offer` updates `published` directly.
    changes: u64,
    /// The address lists for heartbeats.
    published: Digested,
    /// The value of `changes` that `published` reflects.
    published_changes: u64,
}

/// An assignment as received from the leader.
pub(super) struct Assignment {
    /// The leader's term.
    pub(super) term: Term,
    /// The incarnation of this node that it is meant for.
    pub(super) incarnation: u64,
    /// The number of this node's last heartbeat that the leader had granted.
    pub(super) granted_heartbeat: u64,
    /// Increases with each assignment of that leader.
    pub(super) number: u64,
    pub(super) addresses: Addresses,
}

impl Leases {
    /// The addresses that the host has or is adding, including those that it has yet to remove.
    pub(crate) fn hosted_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.holdings.hosted.iter().map(|(address, _)| address)
    }

    /// Sets whether heartbeats report an address as not acquired yet, even once the host has added it. Returns whether
    /// that is a change.
    pub fn set_unverified(&mut self, now: Instant, address: IpAddr, is_unverified: bool) -> bool {
        let unverified = &mut self.holdings.unverified;
        let has_changed =
            if is_unverified { unverified.insert(address) } else { unverified.remove(&address) };

        if has_changed {
            self.holdings.changes += 1;
            self.heartbeats.send_at(now);
        }
        has_changed
    }

    /// Prepares this node to exit: it gives up its assignment, and treats every later one as empty. Heartbeats name
    /// each address until the host has removed it.
    pub fn retire(&mut self, now: Instant, out: &mut Vec<Effect>) {
        self.is_retired = true;

        if !self.holdings.assigned.is_empty() {
            self.holdings.accept(self.holdings.assignment_number, Addresses::new(), out);
            self.heartbeats.send_at(now);
        }
    }

    /// Whether `peer` has answered a heartbeat that had this node's current address lists.
    #[must_use]
    pub fn has_answered_lists(&self, peer: Member) -> bool {
        self.holdings.is_published() && self.peers.has_acknowledged(peer, self.holdings.published.digest)
    }

    /// Accepts an assignment, unless it is stale or this node may not serve.
    pub(super) fn on_assignment(&mut self, now: Instant, assignment: Assignment, out: &mut Vec<Effect>) {
        // A later leader may rely on this node's report, so an earlier one must not change its addresses any more.
        if assignment.term < self.term() {
            return;
        }
        // The planted bug obeys a stale assignment.
        if self.is_stale_assignment(&assignment) && !self.plants.has(Plant::LateOrderObeyed) {
            return;
        }

        // The assignment shows that there is a leader, even if this node cannot accept it. Adopting a later term also resets
        // `assignment_number`.
        self.observe_term(assignment.term);
        self.election.record_leader_activity();
        self.end_campaign_backoff(now);

        if !self.may_accept_assignment(now) {
            return;
        }

        let Assignment { number, addresses, .. } = assignment;
        // A retired node is about to exit: see `retire`.
        if self.is_retired && !addresses.is_empty() {
            // This node still acknowledges the assignment, or the leader would count its addresses as held until the
            // lease has expired. It does not do so at once, because the leader may answer with the same assignment each
            // time.
            self.holdings.accept(number, Addresses::new(), out);
            self.heartbeats.send_no_later_than(now + self.timing.retry);
            return;
        }

        // The partner in a pair can consent to an added address only by answering a heartbeat that names it, which is one
        // after the last that was sent.
        if self.pair.requires_admission && self.holdings.lacks_any_of(&addresses) {
            self.pair.assigned_after = self.heartbeats.number();
        }
        self.holdings.accept(number, addresses, out);

        // The next heartbeat is the acknowledgement.
        self.heartbeats.send_at(now);
        self.acquire_assigned(now, out);
    }

    /// Whether the leader may have given the addresses of an assignment to another node since it sent it.
    fn is_stale_assignment(&self, assignment: &Assignment) -> bool {
        let is_for_other_incarnation = assignment.incarnation != self.incarnation;
        // The leader sent it before it had granted any heartbeat of this lease, and may have revoked this node since.
        let predates_lease = self.lease.began_after(assignment.granted_heartbeat);
        let is_overtaken =
            assignment.term == self.term() && assignment.number <= self.holdings.assignment_number;

        is_for_other_incarnation || predates_lease || is_overtaken
    }

    /// Whether this node is in a state to follow the leader's assignments.
    fn may_accept_assignment(&self, now: Instant) -> bool {
        // CTDB's own mechanism places the addresses.
        if self.external.is_active() {
            return false;
        }
        // Nodes with another list of voters may be serving the addresses (`foreign_lists.rs`).
        if self.defers_to_foreign_list(now) {
            return false;
        }
        // The assignment's leader may have been replaced.
        if self.may_have_forgotten_a_term(now) {
            return false;
        }

        // A node without a lease does not keep an assignment for later: the leader may revoke it in the meantime.
        self.has_lease(now) || self.plants.has(Plant::EarlyOrderKept)
    }

    /// Whether this node's previous daemon may have voted for a later leader than this one knows.
    ///
    /// That leader would still trust the report in the vote, so this node must not follow an earlier one. The doubt
    /// ends with the start-up silence, or when a quorum of *other* voters has granted: one of them knows the later
    /// term, and has passed it on with its grant.
    fn may_have_forgotten_a_term(&self, now: Instant) -> bool {
        // A lease is not enough: it needs one grant fewer, because this node counts itself.
        let quorum_of_others_has_granted = self.lease.renewed_at(self.voters.quorum()).is_some();

        // The *quarantine* includes the start-up silence.
        self.is_quarantined(now)
            && self.mode() == Mode::Majority
            && !quorum_of_others_has_granted
            && !self.plants.has(Plant::RestartedVoterObeys)
    }

    /// Acquires the assigned addresses that the host lacks, if this node has a lease.
    pub(super) fn acquire_assigned(&mut self, now: Instant, out: &mut Vec<Effect>) {
        // Addresses that have waited for admission no longer need it once this node is the only voter.
        let is_admission_lifted = self.holdings.awaits_admission && !self.needs_admission();
        let may_have_work = self.holdings.may_have_missing || is_admission_lifted;

        if may_have_work && self.holds_unexpired_lease(now) {
            self.holdings.acquire(self.needs_admission(), out);
        }
    }

    /// Handles the news that the host has added an address.
    pub(super) fn on_acquired(&mut self, now: Instant, address: IpAddr) {
        if self.holdings.state(address) != Some(State::Acquiring) {
            return;
        }
        self.holdings.mark_held(address);

        // One heartbeat reports a whole batch of addresses.
        if !self.holdings.any(State::Acquiring) {
            self.heartbeats.send_at(now);
        }
    }

    /// Handles the news that the host has removed an address.
    pub(super) fn on_released(&mut self, now: Instant, address: IpAddr, out: &mut Vec<Effect>) {
        // Placement ignores an operator's move of an address to this node during its release. The caller places the addresses
        // again when this counter changes.
        let is_moved_here = self.holdings.lists().wants.contains(&address);
        if is_moved_here {
            self.offers_changed += 1;
        }

        self.holdings.mark_removed(address);
        self.acquire_after_release(now, address, out);

        // The next holder is waiting for the report. One heartbeat reports a whole batch of addresses.
        if !self.is_releasing() {
            self.heartbeats.send_at(now);
        }
    }

    /// Acquires what has waited for the removal of an address: that address itself, if it is assigned again, and the
    /// kept addresses, if it was the last to be removed.
    fn acquire_after_release(&mut self, now: Instant, address: IpAddr, out: &mut Vec<Effect>) {
        let is_assigned = self.holdings.assigned.contains(&address);
        let unblocks_kept = self.holdings.any(State::Kept) && !self.is_releasing();
        if !is_assigned && !unblocks_kept {
            return;
        }

        // Thousands of removals may follow one by one, and comparing all addresses each time would be quadratic. So
        // while more are to come and nothing else is missing, this node considers only this address.
        let needs_admission = self.needs_admission();
        let is_only_one_missing =
            !self.holdings.may_have_missing && self.holdings.awaits_admission == needs_admission;
        if is_only_one_missing && self.is_releasing() && self.holds_unexpired_lease(now) {
            let was_admitted = self.holdings.admitted.remove(&address);
            if was_admitted || !needs_admission {
                self.holdings.start_acquiring(address, out);
            }
        } else {
            self.holdings.may_have_missing = true;
            self.acquire_assigned(now, out);
        }
    }

    /// Releases every address that this node serves, unless an external mechanism places them.
    pub(super) fn release_all(&mut self, out: &mut Vec<Effect>) {
        if !self.external.is_active() {
            let served = self.holdings.serving().collect();
            self.holdings.release(served, out);
        }
    }
}

/// Construction and queries.
impl Holdings {
    pub(super) fn new() -> Self {
        Self {
            assigned: Addresses::new(),
            assignment_number: NO_ASSIGNMENT,
            hosted: Hosted::default(),
            admitted: Addresses::new(),
            unverified: Addresses::new(),
            may_have_missing: false,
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

    pub(super) const fn assigned(&self) -> &Addresses {
        &self.assigned
    }

    pub(super) const fn assignment_number(&self) -> u64 {
        self.assignment_number
    }

    pub(super) const fn admitted(&self) -> &Addresses {
        &self.admitted
    }

    /// A counter that increases with each change of the assignment or of an address's state.
    pub(super) const fn changes(&self) -> u64 {
        self.changes
    }

    /// The state of an address; `None` if the host does not have it.
    pub(super) fn state(&self, address: IpAddr) -> Option<State> {
        self.hosted.get(address)
    }

    /// How many addresses this node offers, or how many the host has if those are more.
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

    /// The addresses that the host has yet to remove.
    pub(super) fn releasing(&self) -> impl Iterator<Item = IpAddr> {
        self.hosted.all_in(State::Releasing)
    }

    /// Whether any of these addresses is assigned to this node, whether or not the host has it.
    pub(super) fn overlaps(&self, addresses: &Addresses) -> bool {
        addresses.iter().any(|address| self.assigned.contains(address))
    }

    /// Whether any of these addresses is not assigned to this node.
    fn lacks_any_of(&self, addresses: &Addresses) -> bool {
        difference(addresses, &self.assigned).next().is_some()
    }

    /// Checks the invariants.
    pub(super) fn check(&self) {
        self.hosted.check();

        let served_but_unassigned = difference(self.serving(), self.assigned.iter().copied()).next();
        assert!(served_but_unassigned.is_none(), "only assigned addresses are served");

        if self.is_published() {
            assert!(self.lists().holds == self.assigned, "heartbeats report the current assignment");
        }
    }
}

/// The address lists that heartbeats report.
impl Holdings {
    /// The lists as last published.
    pub(super) const fn lists(&self) -> &Arc<Lists> {
        &self.published.lists
    }

    /// A value that changes whenever the lists are computed again: the count of changes that they reflect, and their
    /// digest.
    pub(super) const fn revision(&self) -> (u64, u64) {
        (self.published_changes, self.published.digest)
    }

    /// Whether the published lists are up to date.
    const fn is_published(&self) -> bool {
        self.published_changes == self.changes
    }

    /// Brings the lists up to date and returns them.
    pub(super) fn publish(&mut self) -> Digested {
        if !self.is_published() {
            self.published = Digested::new(self.current_lists());
            self.published_changes = self.changes;
        }
        self.published.clone()
    }

    /// Computes the lists. Every address that may answer on the host is either in `holds` or in `leaving`. The offers are
    /// copied from the last lists.
    fn current_lists(&self) -> Lists {
        let ready = difference(self.hosted.all_in(State::Held), self.unverified.iter().copied());
        let coming = difference(self.assigned.iter().copied(), ready).collect();

        let reported = self
            .hosted
            .iter()
            .filter(|(_, state)| *state != State::Kept || !self.kept_omitted)
            .map(|(address, _)| address);
        let leaving = difference(reported, self.assigned.iter().copied()).collect();

        Lists { holds: self.assigned.clone(), coming, leaving, ..Lists::clone(self.lists()) }
    }

    /// Publishes which addresses this node can serve, and how well. Returns whether that has changed.
    ///
    /// It ignores `holds`, `coming` and `leaving` of `offered`. The comparison must name every other field of `Lists`.
    pub(super) fn offer(&mut self, offered: &Lists) -> bool {
        let published: &Lists = self.lists();
        let is_unchanged = published.offers == offered.offers
            && published.refused == offered.refused
            && published.failed == offered.failed
            && published.wants == offered.wants
            && published.checks == offered.checks
            && published.useless == offered.useless
            && published.cut_off == offered.cut_off;
        if is_unchanged {
            return false;
        }

        let Lists { holds, coming, leaving, .. } = published.clone();
        self.published = Digested::new(Lists { holds, coming, leaving, ..offered.clone() });
        true
    }
}

/// Following assignments.
impl Holdings {
    /// Makes an assignment the current one, and releases the addresses that it lacks.
    fn accept(&mut self, number: u64, addresses: Addresses, out: &mut Vec<Effect>) {
        self.assignment_number = number;
        if self.assigned != addresses {
            self.assigned = addresses;
            self.may_have_missing = true;
            self.changes += 1;
        }

        self.release_unassigned(out);

        // The first assignment after a lapse decides which of the kept addresses this node gets back.
        if self.any(State::Kept) {
            let lost = self.hosted.all_in(State::Kept).filter(|address| !self.assigned.contains(address));
            self.release(lost.collect(), out);
        }
    }

    /// Forgets the assignment's number, because another leader numbers them from now on. The addresses stay.
    pub(super) const fn reset_assignment_number(&mut self) {
        self.assignment_number = NO_ASSIGNMENT;
    }

    /// Starts a new incarnation, which releases all served addresses unless it `keeps_addresses`.
    ///
    /// That is true only while CTDB's own mechanism places them. Addresses in the state `Kept` stay in either case.
    pub(super) fn restart(&mut self, keeps_addresses: bool, out: &mut Vec<Effect>) {
        if !keeps_addresses {
            self.assigned.clear();
        }
        self.assignment_number = NO_ASSIGNMENT;
        self.changes += 1;

        self.release_unassigned(out);
    }

    /// Treats exactly these addresses as assigned and held, because an external mechanism has placed them. If
    /// `has_mode_changed`, that counts as a change even if the addresses are the same.
    pub(super) fn adopt_external(&mut self, held: Addresses, has_mode_changed: bool) {
        if self.assigned != held || has_mode_changed {
            self.changes += 1;
        }

        self.hosted = held.iter().map(|address| (*address, State::Held)).collect();
        self.assigned = held;
        self.may_have_missing = true;
    }

    /// Lets the next [`Self::acquire`] take the `admitted` addresses, and releases the `withdrawn` ones although they
    /// stay assigned.
    pub(super) fn admit(&mut self, admitted: &[IpAddr], withdrawn: &[IpAddr], out: &mut Vec<Effect>) {
        let missing = admitted
            .iter()
            .copied()
            .filter(|address| self.assigned.contains(address) && !self.hosted.is_served(*address));
        self.admitted.extend(missing);
        self.may_have_missing = true;

        for address in withdrawn {
            self.admitted.remove(address);
        }
        let served = withdrawn.iter().copied().filter(|address| self.hosted.is_served(*address)).collect();
        self.release(served, out);
    }

    /// Asks the host to add the assigned addresses that it lacks. The caller has checked the lease.
    fn acquire(&mut self, needs_admission: bool, out: &mut Vec<Effect>) {
        self.may_have_missing = false;
        self.awaits_admission = needs_admission;
        if needs_admission && self.admitted.is_empty() {
            return;
        }

        // An address that is being released counts as present, so it is acquired again only after its removal. Kept
        // addresses may answer again only once those that were not assigned have left the host.
        let may_resume_kept = !self.any(State::Releasing);
        let present = self
            .hosted
            .iter()
            .filter(|(_, state)| *state != State::Kept || !may_resume_kept)
            .map(|(address, _)| address);
        let missing: Vec<IpAddr> = difference(self.assigned.iter().copied(), present)
            .filter(|address| !needs_admission || self.admitted.contains(address))
            .collect();

        for address in missing {
            self.start_acquiring(address, out);
        }

        // An admission is good for one acquisition.
        self.admitted = difference(self.admitted.iter().copied(), self.serving()).collect();
    }

    fn start_acquiring(&mut self, address: IpAddr, out: &mut Vec<Effect>) {
        self.hosted.set(address, State::Acquiring);
        self.changes += 1;
        out.push(Effect::Acquire(address));
    }

    fn mark_held(&mut self, address: IpAddr) {
        self.hosted.set(address, State::Held);
        self.changes += 1;
    }

    /// Releases the served addresses that the assignment lacks, and withdraws the admission of any that it lacks.
    fn release_unassigned(&mut self, out: &mut Vec<Effect>) {
        self.admitted.retain(|address| self.assigned.contains(address));

        let unassigned = difference(self.serving(), self.assigned.iter().copied()).collect();
        self.release(unassigned, out);
    }

    /// Asks the host to remove these addresses.
    fn release(&mut self, addresses: Vec<IpAddr>, out: &mut Vec<Effect>) {
        for address in addresses {
            self.hosted.set(address, State::Releasing);
            self.changes += 1;
            out.push(Effect::Release(address));
        }
    }

    fn mark_removed(&mut self, address: IpAddr) {
        self.hosted.remove(address);
        self.fenced.remove(&address);
        self.changes += 1;
    }

    /// Records addresses that an earlier daemon left on the host, and that the caller is removing.
    pub(super) fn add_leftovers(&mut self, leftovers: &[IpAddr]) {
        for address in leftovers {
            self.hosted.set(*address, State::Releasing);
        }
        self.changes += 1;
    }
}

/// After the end of a lease.
impl Holdings {
    /// Stops serving the held addresses, but keeps them on the host until `until` at the latest.
    pub(super) fn keep(&mut self, until: Instant, out: &mut Vec<Effect>) {
        // A second lapse must not extend the time of addresses that are kept already.
        if !self.any(State::Kept) {
            self.kept_until = until;
        }

        let held: Vec<IpAddr> = self.hosted.all_in(State::Held).collect();
        for address in held {
            self.hosted.set(address, State::Kept);
            self.changes += 1;
            // The caller sees from `Leases::keeps` that it must leave the address in the kernel.
            out.push(Effect::Release(address));
        }
    }

    /// When the kept addresses are released; `None` if there are none.
    pub(super) fn kept_until(&self) -> Option<Instant> {
        self.any(State::Kept).then_some(self.kept_until)
    }

    /// Asks the host to remove the kept addresses.
    pub(super) fn release_kept(&mut self, out: &mut Vec<Effect>) {
        let kept: Vec<IpAddr> = self.hosted.all_in(State::Kept).collect();

        // A fence that is about to act silences these too.
        let is_fence_expected = self.fenced_at != Instant::NEVER;
        if is_fence_expected {
            self.fenced.extend(kept.iter().copied());
        }

        self.release(kept, out);
    }

    /// Treats the kept addresses as assigned. Only a planted bug calls this.
    pub(super) fn revive_kept(&mut self) {
        self.assigned = self.hosted.all_in(State::Kept).collect();
        self.may_have_missing = true;
    }

    /// Records that the fence will have silenced the addresses that are being released by `deadline`, even if the host
    /// never reports their removal.
    pub(super) fn expect_fence(&mut self, deadline: Instant) {
        self.fenced = self.releasing().collect();
        self.fenced_at = deadline;
    }

    /// Stops relying on the fence, because a new lease may have reached it before it acted.
    pub(super) const fn cancel_fence(&mut self) {
        self.fenced_at = Instant::NEVER;

        // Heartbeats name the kept addresses again, so that the leader can give them back to this node.
        if self.kept_omitted {
            self.kept_omitted = false;
            self.changes += 1;
        }
    }

    /// Counts the fenced addresses as released once the fence has surely acted.
    pub(super) fn poll_fence(&mut self, now: Instant) {
        if now < self.fenced_at {
            return;
        }

        self.fenced_at = Instant::NEVER;
        for address in core::mem::take(&mut self.fenced) {
            self.hosted.remove(address);
        }
        self.kept_omitted = self.any(State::Kept);
        self.may_have_missing = true;
        self.changes += 1;
    }
}

/// For the model checker: see [`relative`](super::relative).
impl Holdings {
    /// Moves all times to a fixed present, and resets the counts of changes.
    pub(super) fn shift(&mut self, shift: &Shift) {
        shift.moment(&mut self.fenced_at);
        self.kept_until = self.kept_until().unwrap_or(Instant::NEVER);
        shift.moment(&mut self.kept_until);

        // It only matters whether the published lists are out of date.
        self.changes = if self.is_published() { 0 } else { 1 };
        self.published_changes = 0;
    }

    /// Replaces the assignment's number, which is one of `leader`'s, by what `renumber` returns for it.
    pub(super) fn renumber(&mut self, leader: Member, renumber: &mut Renumber<'_>) {
        self.assignment_number = renumber(Count::Assignment(leader), self.assignment_number);
    }
}
