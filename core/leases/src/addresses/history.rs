//! Records which address moved from which node to which, and why, as one node sees it. The history only observes: it has no
//! part in deciding who holds an address.
//!
//! The machine reports each change of an address's holder to [`History::observe`], and collects the results with
//! [`History::take_complete`]. In between, a move is in one of three states:
//!
//! - *Pending*: the holder has changed. The move is not recorded yet, because the address is on no node for a moment, and
//!   because the former holder may report only later what kept it from serving the address (its [`Obstacle`]).
//! - *Parked*: the address is on no node that this one hears, but it does not hear all nodes. The move gets a provisional entry,
//!   and becomes pending again when a holder or all nodes are seen.
//! - *Complete*: the address has *settled*, which means that its holder has not changed for a while. The result is a [`Move`].
//!
//! An address that returns to the node that released it has had an outage, which is recorded like a move.
//!
//! The callers are `history/` in `core/cluster` and `moves/` in `core/ctdb`. They implement `Evidence`, through which this
//! file reads their state. From `reason.rs` come `Obstacle` (what keeps a node from serving) and `Reason` (the explanation of
//! a whole move). A `Member` is a node's number.
//!
//! A *group* is a set of addresses that stay on one node. A *claim* asks a cloud provider to route an address to its holder.
//! A *repair* puts an address right on the same host; the machine reports it with `History::push`.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::address_map::AddressMap;
use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::reason::{Obstacle, Reason};
use crate::Member;

/// A move is complete after this long without another change.
const SETTLED: Duration = Duration::from_secs(2);
/// A move stays pending for this long if its address is on no node, but may be about to be claimed at a provider.
const CLAIMED_WITHIN: Duration = Duration::from_secs(60);
/// For this long after a node has become eligible, addresses move to it for that reason.
const FAILBACK_WINDOW: Duration = Duration::from_secs(60);
/// For this long after a reload, addresses move because of it.
const RELOAD_WINDOW: Duration = Duration::from_secs(5);

/// Where an address has been seen.
#[derive(Clone, Copy, Debug)]
pub struct Sighting {
    /// The address.
    pub address: IpAddr,
    /// The node that holds it; `None` if it is on no node.
    pub holder: Option<Member>,
    /// Whether its new holder is this node.
    pub is_local: bool,
}

/// An address that this node is acquiring or releasing right now.
#[derive(Clone, Copy, Debug)]
pub struct LocalChange {
    /// This node.
    pub here: Member,
    /// The address.
    pub address: IpAddr,
    /// True for an acquisition, false for a release.
    pub acquiring: bool,
}

/// What the history needs to know of the cluster. Each machine implements this; the defaults suit CTDB mode.
pub trait Evidence {
    /// What keeps a node from serving an address now.
    fn obstacle(&self, node: Member, address: IpAddr) -> Option<Obstacle>;

    /// If the node's [`obstacle`](Self::obstacle) really applies to another address of the same group, that address.
    fn culprit(&self, _node: Member, _address: IpAddr) -> Option<IpAddr> {
        None
    }

    /// Whether the configuration of an address prefers `node` to `other`.
    fn prefers(&self, _address: IpAddr, _node: Member, _other: Member) -> bool {
        false
    }

    /// The node that an operator last moved an address to, and when this node learnt of that.
    fn manual_move(&self, address: IpAddr) -> Option<(Member, Instant)>;

    /// How long a node must be eligible before addresses fail back to it.
    fn failback_delay(&self) -> Duration;

    /// Whether an address must be claimed at a provider, and some node is claiming it or could do so.
    fn may_be_claimed(&self, _address: IpAddr) -> bool {
        false
    }

    /// How long a node may go on holding an address that it no longer serves.
    fn release_time(&self, _address: IpAddr) -> Duration {
        Duration::ZERO
    }

    /// Whether an address is certainly down if no node that this one hears serves it.
    fn sees_all(&self) -> bool {
        true
    }

    /// How long after releasing an address a node may report why. A later obstacle is not the cause.
    fn report_delay(&self) -> Duration {
        SETTLED
    }
}

/// How an entry of the history relates to the one before it for the same address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
pub enum MoveStage {
    /// The entry stands alone.
    #[default]
    Final,
    /// This node has lost sight of the address, and cannot know whether another node serves it.
    Provisional,
    /// The entry replaces a provisional one.
    Resolved,
    /// The provisional entry is void: the holder has kept its lease and the address.
    Withdrawn,
}

/// One complete move of one address.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Move {
    /// When the address left its node, or that node was last heard.
    pub began: Instant,
    /// The address.
    pub address: IpAddr,
    /// The node that held it.
    pub from: Option<Member>,
    /// The node that holds it now. This equals `from` after a repair, or after an outage without a move.
    pub to: Option<Member>,
    /// For how long no node held it, as far as this node knows.
    pub downtime: Duration,
    /// Why it moved.
    pub reason: Reason,
    /// The other address of its group to which the reason applies.
    #[cfg_attr(feature = "serde", serde(default))]
    pub culprit: Option<IpAddr>,
    /// Whether the entry is provisional, or settles one that was.
    pub stage: MoveStage,
}

/// A move that is not complete yet. It has no destination: that is the address's entry in `History::holders` when it ends.
///
/// Three parts of it change independently:
///
/// - The cause. With no `obstacle` and not `unhindered`, it is undecided. After `Evidence::report_delay`,
///   `adopt_late_obstacle` sets one of the two. `refine` may replace a vague obstacle, and `History::backdate` any.
/// - `released` is set once, by `confirm_release`. It matters only if the address returns to `from`.
/// - `stage` is `Final` until the move is parked, and `Resolved` from then on. `Provisional` is only in the copy that
///   `History::park` records, and `History::finish` turns `Resolved` into `Withdrawn` if nothing was interrupted.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Pending {
    /// When the address left `from`.
    began: Instant,
    /// When its holder last changed.
    changed: Instant,
    /// The former holder.
    from: Option<Member>,
    /// `from` is known only from an earlier run of this daemon, so the move happened while it was not running.
    unobserved: bool,
    /// What kept the holder from serving the address when it left.
    obstacle: Option<Obstacle>,
    /// The other address of its group to which the obstacle applied.
    #[cfg_attr(feature = "serde", serde(default))]
    culprit: Option<IpAddr>,
    /// The node to which an operator moved the address, if it went there.
    manual: Option<Member>,
    /// `from` has certainly released the address, and has not only fallen silent.
    released: bool,
    /// No obstacle was reported within [`Evidence::report_delay`].
    unhindered: bool,
    /// [`MoveStage::Resolved`] once a provisional entry has been made.
    stage: MoveStage,
}

impl Pending {
    const fn new(now: Instant, from: Option<Member>, obstacle: Option<Obstacle>) -> Self {
        Self {
            began: now,
            changed: now,
            from,
            unobserved: false,
            obstacle,
            culprit: None,
            manual: None,
            released: false,
            unhindered: false,
            stage: MoveStage::Final,
        }
    }

    /// Notes that `node` certainly does not have the address, which matters if the address has left that node.
    fn confirm_release(&mut self, node: Member) {
        if self.from == Some(node) {
            self.released = true;
        }
    }

    /// What keeps `from` from serving the address now, if that may be why the address left.
    fn later_obstacle(&self, address: IpAddr, evidence: &dyn Evidence) -> Option<Obstacle> {
        if self.unhindered {
            return None;
        }
        let obstacle = evidence.obstacle(self.from?, address)?;

        // A node reports its shutdown no later than the releases that it causes. So a shutdown that appears only after a manual
        // move was not the cause.
        let is_manual = self.obstacle.is_none() && self.manual.is_some() && self.manual != self.from;
        if is_manual && obstacle == Obstacle::ShuttingDown {
            return None;
        }
        Some(obstacle)
    }

    /// The most precise known cause: the obstacle from when the address left, or one that `from` has reported since.
    fn best_obstacle(&self, address: IpAddr, evidence: &dyn Evidence) -> Option<Obstacle> {
        match (&self.obstacle, self.later_obstacle(address, evidence)) {
            // A node that hands its addresses over and then falls silent has exited.
            (Some(Obstacle::Unknown), Some(Obstacle::Lost { .. })) => Some(Obstacle::ShuttingDown),
            (Some(earlier), Some(later)) if explains(&later, earlier) => Some(later),
            (Some(earlier), _) => Some(earlier.clone()),
            (None, later) => later,
        }
    }

    /// Looks for a cause once `from` has had the time to report one. If there is none by then, no later obstacle counts.
    fn adopt_late_obstacle(&mut self, now: Instant, address: IpAddr, evidence: &dyn Evidence) {
        let is_undecided = self.obstacle.is_none() && !self.unhindered;
        if is_undecided && now.since(self.began) >= evidence.report_delay() {
            self.obstacle = self.later_obstacle(address, evidence);
            self.unhindered = self.obstacle.is_none();
            self.find_culprit(address, evidence);
        }
    }

    /// Replaces a vague obstacle as soon as its details are reported: the fault may be repaired before the move is complete.
    fn refine(&mut self, address: IpAddr, evidence: &dyn Evidence) {
        let is_vague = matches!(
            self.obstacle,
            Some(Obstacle::Unknown | Obstacle::Unhealthy { check: None } | Obstacle::KernelRefused)
        );
        if is_vague {
            self.obstacle = self.best_obstacle(address, evidence);
        }
    }

    /// Sets `culprit` to match the present `obstacle`, so it must be called after that is set.
    fn find_culprit(&mut self, address: IpAddr, evidence: &dyn Evidence) {
        self.culprit = match self.from {
            Some(from) if self.obstacle.is_some() => evidence.culprit(from, address),
            _ => None,
        };
    }

    /// Whether the address has been with `holder`, or on no node, for long enough to complete the move.
    fn is_settled(
        &self,
        now: Instant,
        address: IpAddr,
        holder: Option<Member>,
        evidence: &dyn Evidence,
    ) -> bool {
        let unchanged_for = now.since(self.changed);
        if holder.is_some() {
            return unchanged_for >= SETTLED;
        }

        // The next holder may be waiting for the former one to release the address, or for its claim at the provider.
        if unchanged_for < SETTLED + evidence.release_time(address) {
            return false;
        }
        unchanged_for >= CLAIMED_WITHIN || !evidence.may_be_claimed(address)
    }
}

/// Whether the obstacle that a node has reported `later` gives the details of the `earlier` one, and is not a new fault.
const fn explains(later: &Obstacle, earlier: &Obstacle) -> bool {
    matches!(
        (earlier, later),
        (Obstacle::Unknown, _)
            | (Obstacle::Unhealthy { check: None }, Obstacle::Unhealthy { .. } | Obstacle::NoLink { .. })
            | (Obstacle::Unclaimed, Obstacle::ClaimRefused { .. })
            | (
                Obstacle::KernelRefused,
                Obstacle::ClaimRefused { .. }
                    | Obstacle::NoLink { .. }
                    | Obstacle::Unreachable { .. }
                    | Obstacle::RoutesFailed
                    | Obstacle::EndpointDown
                    | Obstacle::AnnouncementsDropped
                    | Obstacle::CheckDown { .. }
            )
    )
}

/// The holders of all addresses, and the moves in progress.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct History {
    /// The last observed holder of each address.
    holders: AddressMap<Option<Member>>,
    /// Addresses whose holder is known only from an earlier run. `resume` fills this, and `observe` removes each.
    stale: BTreeSet<IpAddr>,
    /// Moves that wait for their address to settle.
    pending: AddressMap<Pending>,
    /// Moves that have a provisional entry, and wait until this node sees a holder, or all nodes.
    parked: BTreeMap<IpAddr, Pending>,
    /// Moves that the machine has not collected yet.
    complete: Vec<Move>,
    /// When each node last became eligible.
    eligible: SortedMap<Member, Instant>,
    /// For each address, the time of the last manual move that has been used as a reason. Each explains only one move.
    accounted: BTreeMap<IpAddr, Instant>,
    /// When the configuration was last reloaded.
    reloaded: Option<Instant>,
}

impl History {
    /// Continues the history of an earlier run, which ended with these holders.
    pub fn resume(holders: BTreeMap<IpAddr, Option<Member>>) -> Self {
        Self {
            stale: holders.keys().copied().collect(),
            holders: holders.into_iter().collect(),
            ..Self::default()
        }
    }

    /// Notes that a node has become eligible for addresses.
    pub fn node_eligible(&mut self, now: Instant, node: Member) {
        self.eligible.insert(node, now);
    }

    /// Notes that the configuration was reloaded.
    pub const fn reloaded(&mut self, now: Instant) {
        self.reloaded = Some(now);
    }

    /// Records a move that is complete already, such as a repair.
    pub fn push(&mut self, complete: Move) {
        // A peer may have seen the end of the same repair as a release without a cause, which must not get a second entry.
        let address = complete.address;
        if matches!(complete.reason, Reason::Restored { .. })
            && self.holder(address) == complete.to
            && let Some(pending) = self.pending.get(&address)
            && pending.from == complete.to
            && pending.obstacle.is_none()
            && !pending.unobserved
        {
            self.pending.remove(&address);
        }

        self.complete.push(complete);
    }

    /// Reports the holder of an address, whether or not it has changed.
    pub fn observe(&mut self, now: Instant, sighting: Sighting, evidence: &dyn Evidence) {
        let Sighting { address, holder, is_local } = sighting;
        let from = self.holders.insert(address, holder).flatten();
        let was_stale = self.stale.remove(&address);
        if from == holder {
            return;
        }

        // If the address leaves the node that an operator chose, that command explains no further move.
        self.account_for_manual_move(address, from, evidence);

        // The address leaves a node before its move to that node has settled, so that move ends here.
        if from.is_some()
            && let Some(earlier) = self.pending.remove(&address)
        {
            self.finish(now, address, earlier, from, evidence);
        }

        let obstacle = from.and_then(|from| evidence.obstacle(from, address));
        let mut new = Pending::new(now, from, obstacle);
        // If this node is the new holder, it has taken part in the move, and knows its reason.
        new.unobserved = was_stale && !is_local;
        new.find_culprit(address, evidence);

        // The new holder may stop asking for the address before the move is complete, so its request is noted now.
        let manual = self.account_for_manual_move(address, holder, evidence);

        // If the address was on no node, this change continues the move that is pending or parked.
        let parked = self.parked.remove(&address);
        let pending = self.pending.get_or_insert_with(address, || parked.unwrap_or(new));
        pending.changed = now;
        pending.manual = manual.or(pending.manual);
    }

    /// The holder that was last observed.
    pub fn holder(&self, address: IpAddr) -> Option<Member> {
        self.holders.get(&address).copied().flatten()
    }

    /// Notes that a node certainly does not have an address now. If the address returns to it, that was an outage.
    pub fn confirm_release(&mut self, address: IpAddr, node: Member) {
        if let Some(pending) = self.pending.get_mut(&address).or_else(|| self.parked.get_mut(&address)) {
            pending.confirm_release(node);
        }
    }

    /// Forgets that an address was found on a node just after this node's start, and returns whether it was. Nothing showed
    /// then how old that report was, so the address may have left long ago.
    ///
    /// The move stays pending, with the address on no node.
    pub fn retract_if_doubtful(
        &mut self,
        now: Instant,
        address: IpAddr,
        node: Member,
        evidence: &dyn Evidence,
    ) -> bool {
        if self.holder(address) != Some(node) {
            return false;
        }
        let Some(pending) = self.pending.get_mut(&address) else { return false };

        // The first sighting since the start contradicts the stored holder, and is too recent to have been confirmed.
        let is_doubtful = pending.unobserved
            && pending.from != Some(node)
            && now.since(pending.changed) < evidence.report_delay();
        if is_doubtful {
            pending.changed = now;
            self.holders.insert(address, None);
        }
        is_doubtful
    }

    /// Notes that a node's lease has `ended` for this `cause`, so that it has released everything. Returns the addresses that
    /// it was believed to hold.
    pub fn lease_ended(
        &mut self,
        now: Instant,
        node: Member,
        ended: Instant,
        cause: &Obstacle,
        evidence: &dyn Evidence,
    ) -> Vec<IpAddr> {
        let held: Vec<IpAddr> = self
            .holders
            .iter()
            .filter(|(_, holder)| **holder == Some(node))
            .map(|(address, _)| *address)
            .collect();

        for &address in &held {
            // The last heartbeat may have been a late one of the peer's previous incarnation.
            if self.retract_if_doubtful(now, address, node, evidence) {
                continue;
            }

            self.observe(now, Sighting { address, holder: None, is_local: false }, evidence);
            self.backdate(address, node, ended, cause);
        }

        for pending in self.pending.values_mut().chain(self.parked.values_mut()) {
            pending.confirm_release(node);
        }
        held
    }

    /// Notes that a node which has just released an address had stopped serving it earlier: `since` then, for this `cause`.
    pub fn backdate(&mut self, address: IpAddr, node: Member, since: Instant, cause: &Obstacle) {
        if let Some(pending) = self.pending.get_mut(&address)
            && pending.from == Some(node)
        {
            pending.began = pending.began.min(since);
            pending.obstacle = Some(cause.clone());
            // The new cause is the node's own, not that of another address of the group.
            pending.culprit = None;
        }
    }

    /// Replaces the numbers of the nodes, which have changed.
    pub fn renumber(&mut self, new_number: impl Fn(Member) -> Member) {
        for holder in self.holders.values_mut() {
            *holder = holder.map(&new_number);
        }

        for pending in self.pending.values_mut().chain(self.parked.values_mut()) {
            pending.from = pending.from.map(&new_number);
            pending.manual = pending.manual.map(&new_number);
        }

        for complete in &mut self.complete {
            complete.from = complete.from.map(&new_number);
            complete.to = complete.to.map(&new_number);
            if let Some(node) = complete.reason.node_mut() {
                *node = new_number(*node);
            }
        }

        self.eligible = self.eligible.iter().map(|(node, since)| (new_number(*node), *since)).collect();
    }

    /// The beginning of the oldest incomplete move whose address is on no node, as far as this node knows.
    pub fn unserved_since(&self) -> Option<Instant> {
        let incomplete = self.pending.iter().chain(&self.parked);
        let unserved = incomplete.filter(|(address, _)| self.holder(**address).is_none());
        unserved.map(|(_, pending)| pending.began).min()
    }

    /// Why an address has left a node, if that move is not complete yet.
    pub fn pending_obstacle(&self, address: IpAddr, node: Member) -> Option<&Obstacle> {
        self.pending.get(&address).filter(|pending| pending.from == Some(node))?.obstacle.as_ref()
    }

    /// Whether [`take_complete`](Self::take_complete) may return something, now or later.
    pub fn has_moves(&self) -> bool {
        !self.pending.is_empty() || !self.parked.is_empty() || !self.complete.is_empty()
    }

    /// Replaces the assumption that a kernel has refused an address, if a peer's new details name another cause. That cannot
    /// wait for the next poll: details that a broken link has delayed arrive together with those that follow its repair.
    pub fn correct_refusals(&mut self, evidence: &dyn Evidence) {
        let refused =
            self.pending.iter().filter(|(_, pending)| pending.obstacle == Some(Obstacle::KernelRefused));
        let refused: Vec<IpAddr> = refused.map(|(address, _)| *address).collect();

        for address in refused {
            if let Some(pending) = self.pending.get_mut(&address) {
                pending.refine(address, evidence);
            }
        }
    }

    /// Completes the moves that have settled, and returns all complete ones. With `hurry`, as before an exit, an address that
    /// has a holder counts as settled.
    pub fn take_complete(&mut self, now: Instant, hurry: bool, evidence: &dyn Evidence) -> Vec<Move> {
        // Once this node sees all others again, each parked move gets another period in which its holder can appear.
        let sees_all = evidence.sees_all();
        if sees_all {
            for (address, parked) in core::mem::take(&mut self.parked) {
                self.pending.insert(address, Pending { changed: now, ..parked });
            }
        }

        // The map is taken out of `self` for the loop, whose steps change the other fields.
        let mut all_pending = core::mem::take(&mut self.pending);
        all_pending.retain(|&address, pending| {
            let holder = self.holder(address);
            // The operator's command and the obstacle may both be reported later than the move.
            pending.manual = self.account_for_manual_move(address, holder, evidence).or(pending.manual);
            // These come before `finish` and `park`, which use the cause that they find.
            pending.adopt_late_obstacle(now, address, evidence);
            pending.refine(address, evidence);

            let is_due = pending.is_settled(now, address, holder, evidence) || (hurry && holder.is_some());
            if !is_due {
                return true;
            }

            // Either way the move leaves `pending`, hence the `false` below.
            if holder.is_none() && !sees_all {
                self.park(now, address, pending, evidence);
            } else {
                self.finish(now, address, pending.clone(), holder, evidence);
            }
            false
        });
        self.pending = all_pending;

        core::mem::take(&mut self.complete)
    }

    /// Sets aside a move whose address may be on a node that this one cannot hear.
    fn park(&mut self, now: Instant, address: IpAddr, pending: &Pending, evidence: &dyn Evidence) {
        // A move that is parked a second time has its provisional entry already.
        if pending.stage == MoveStage::Final {
            let provisional = Pending { stage: MoveStage::Provisional, ..pending.clone() };
            self.finish(now, address, provisional, None, evidence);
        }
        self.parked.insert(address, Pending { stage: MoveStage::Resolved, ..pending.clone() });
    }

    /// Completes the moves away from a node that shuts down, once all have arrived: no later report can change their
    /// reason. Returns whether there were any.
    pub fn complete_handover(&mut self, now: Instant, node: Member, evidence: &dyn Evidence) -> bool {
        // Addresses tend to arrive in ascending order, so a search from the end finds a missing one soonest.
        let mut arrived = Vec::new();
        for (&address, pending) in self.pending.iter().rev() {
            let is_handed_over = pending.from == Some(node)
                && pending.obstacle == Some(Obstacle::ShuttingDown)
                && !pending.unobserved;
            if is_handed_over {
                let Some(holder) = self.holder(address) else { return false };
                arrived.push((address, holder));
            }
        }

        for &(address, holder) in arrived.iter().rev() {
            if let Some(pending) = self.pending.remove(&address) {
                self.finish(now, address, pending, Some(holder), evidence);
            }
        }
        !arrived.is_empty()
    }

    /// Why this node is acquiring an address right now, or releasing it. The move is not complete yet, so its entry may
    /// give another reason.
    pub fn reason_now(&self, now: Instant, change: LocalChange, evidence: &dyn Evidence) -> Reason {
        let LocalChange { here, address, acquiring } = change;
        let manual = evidence.manual_move(address).map(|(target, _)| target);
        let from = if acquiring { self.holder(address).filter(|holder| *holder != here) } else { Some(here) };
        // Where a released address goes is known only for a manual move.
        let to = if acquiring { Some(here) } else { manual.filter(|target| *target != here) };
        let obstacle = from.and_then(|from| evidence.obstacle(from, address));

        // An acquisition ends the move that is in progress, if there is one. A release begins a new move.
        let mut pending = match self.pending.get(&address).or_else(|| self.parked.get(&address)) {
            Some(in_progress) if acquiring => in_progress.clone(),
            _ => Pending::new(now, from, obstacle),
        };
        pending.manual = manual;
        self.reason(now, address, &pending, to, evidence)
    }

    /// Returns `holder` if an operator has moved the address there, and marks that command as used in `accounted`. A second
    /// call for the same command returns `None`, so callers keep the result in `Pending::manual`.
    fn account_for_manual_move(
        &mut self,
        address: IpAddr,
        holder: Option<Member>,
        evidence: &dyn Evidence,
    ) -> Option<Member> {
        let (target, commanded_at) = evidence.manual_move(address)?;
        if holder != Some(target) {
            return None;
        }

        let last_accounted = self.accounted.insert(address, commanded_at);
        if last_accounted == Some(commanded_at) { None } else { holder }
    }

    /// Completes a move that has ended at `to`, unless the address may never have left that node.
    fn finish(
        &mut self,
        now: Instant,
        address: IpAddr,
        pending: Pending,
        to: Option<Member>,
        evidence: &dyn Evidence,
    ) {
        // An address that is back on the same node was down only if that node has certainly released it.
        let was_interrupted =
            pending.from != to || (pending.released && !self.is_new_claim(address, pending.began, evidence));
        let stage = if was_interrupted {
            pending.stage
        } else if pending.stage == MoveStage::Resolved {
            MoveStage::Withdrawn
        } else {
            return;
        };

        let reason = if pending.unobserved {
            Reason::Unobserved
        } else {
            self.reason(now, address, &pending, to, evidence)
        };
        let culprit = if matches!(reason, Reason::Ineligible(..)) { pending.culprit } else { None };

        // A lost node may have stopped serving just after it was last heard, well before this node gave up on it.
        let began = if let Reason::Ineligible(_, Obstacle::Lost { heard: Some(heard) }) = &reason {
            pending.began.min(*heard)
        } else {
            pending.began
        };
        let ended = if to.is_some() { pending.changed } else { now };
        let downtime = ended.since(began);

        self.complete.push(Move { began, address, from: pending.from, to, downtime, reason, culprit, stage });
    }

    /// Whether an address only seemed to leave at `began`, because a reload at about that time has added or changed its claim.
    /// Such a reload interrupts nothing.
    fn is_new_claim(&self, address: IpAddr, began: Instant, evidence: &dyn Evidence) -> bool {
        let Some(reloaded) = self.reloaded else { return false };
        // `since` is zero for a later instant, so this is the distance in either direction.
        let time_between = reloaded.since(began).max(began.since(reloaded));
        time_between < SETTLED && evidence.may_be_claimed(address)
    }

    /// The reason for a move that ends at `to`. Several may apply, and the first that does is the answer.
    fn reason(
        &self,
        now: Instant,
        address: IpAddr,
        pending: &Pending,
        to: Option<Member>,
        evidence: &dyn Evidence,
    ) -> Reason {
        let obstacle = pending.best_obstacle(address, evidence);
        let is_back = pending.from == to;

        // An obstacle is the best explanation. A lost claim has a reason of its own if the address has stayed on its node.
        if is_back && matches!(obstacle, Some(Obstacle::Unclaimed | Obstacle::ClaimRefused { .. })) {
            return Reason::Reclaimed;
        }
        if let Some(from) = pending.from {
            if let Some(obstacle) = obstacle {
                return Reason::Ineligible(from, obstacle);
            }
            if is_back {
                return if evidence.may_be_claimed(address) {
                    Reason::Reclaimed
                } else {
                    Reason::NotTaken(from)
                };
            }
        }

        // Next come the actions of an operator.
        if to.is_some() && pending.manual == to {
            return Reason::Manual;
        }
        if self.reloaded.is_some_and(|reloaded| now.since(reloaded) < RELOAD_WINDOW) {
            return Reason::Reloaded;
        }

        // Otherwise the leader has acted by itself, and the reason has to be inferred from the two nodes.
        match (pending.from, to) {
            (Some(_), Some(to)) if self.has_just_returned(now, to, evidence) => Reason::Failback(to),
            (Some(from), Some(to)) if evidence.prefers(address, to, from) => Reason::Preferred(to),
            (Some(_), Some(_)) => Reason::Rebalanced,
            (None, Some(to)) => Reason::First(to),
            (Some(from), None) => Reason::NotTaken(from),
            (None, None) => Reason::Unobserved,
        }
    }

    /// Whether a node has become eligible so recently that a move to it counts as a failback.
    fn has_just_returned(&self, now: Instant, node: Member, evidence: &dyn Evidence) -> bool {
        let window = FAILBACK_WINDOW + evidence.failback_delay();
        self.eligible.get(&node).is_some_and(|since| now.since(*since) < window)
    }
}
