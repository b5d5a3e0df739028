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
//! This file keeps the holders, and takes each move through those states. An address has at most one incomplete move, either
//! pending or parked. `Pending` (`history/pending.rs`) tracks the cause of one such move, and makes its entry at the end.
//!
//! The callers are `history/` in `core/cluster` and `moves/` in `core/ctdb`. They implement [`Evidence`], through which the
//! history reads their state. A `Member` is a node's number. A *group* is a set of addresses that stay on one node. A *claim*
//! asks a cloud provider to route an address to its holder. A *repair* puts an address right on the same host.

mod inference;
mod pending;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::address_map::AddressMap;
use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use self::pending::{Ending, Pending, SETTLE_TIME};
use super::reason::{Obstacle, Reason};
use crate::Member;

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

    /// Whether the new holder of an address has reported all that the entry of its arrival needs.
    fn is_arrival_reported(&self, _address: IpAddr, _holder: Member) -> bool {
        true
    }

    /// How long after releasing an address a node may report why. A later obstacle is not the cause.
    fn report_delay(&self) -> Duration {
        SETTLE_TIME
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

/// The holders of all addresses, and the moves in progress.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct History {
    /// The last observed holder of each address.
    holders: AddressMap<Option<Member>>,
    /// Addresses whose holder is known only from an earlier run of the daemon. `resume` fills this, and `observe` removes each.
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
        let is_restored_in_place =
            matches!(complete.reason, Reason::Restored { .. }) && self.holder(address) == complete.to;
        if is_restored_in_place
            && let Some(pending) = self.pending.get(&address)
            && pending.is_unexplained_release_by(complete.to)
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

        // If this node is the new holder, it has taken part in the move, and knows its reason.
        let is_from_before_restart = was_stale && !is_local;
        let new_move = Pending::begin(now, address, from, is_from_before_restart, evidence);

        // The new holder may stop asking for the address before the move is complete, so its request is noted now.
        let manual_target = self.account_for_manual_move(address, holder, evidence);

        // If the address was on no node, this change continues the move that is pending or parked.
        let parked = self.parked.remove(&address);
        let pending = self.pending.get_or_insert_with(address, || parked.unwrap_or(new_move));
        pending.restart_settling(now);
        pending.note_manual_target(manual_target);
    }

    /// The holder that was last observed.
    pub fn holder(&self, address: IpAddr) -> Option<Member> {
        self.holders.get(&address).copied().flatten()
    }

    /// Whether the [`holder`](Self::holder) of an address is known only from an earlier run of the daemon.
    pub fn is_stale(&self, address: IpAddr) -> bool {
        self.stale.contains(&address)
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

        let is_doubtful = pending.is_unconfirmed_first_sighting(now, node, evidence);
        if is_doubtful {
            pending.restart_settling(now);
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
            && pending.has_left(node)
        {
            pending.backdate(since, cause);
        }
    }

    /// Replaces the numbers of the nodes, which have changed.
    pub fn renumber(&mut self, new_number: impl Fn(Member) -> Member) {
        for holder in self.holders.values_mut() {
            *holder = holder.map(&new_number);
        }

        for pending in self.pending.values_mut().chain(self.parked.values_mut()) {
            pending.renumber(&new_number);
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
        unserved.map(|(_, pending)| pending.began()).min()
    }

    /// Why an address has left a node, if that move is not complete yet.
    pub fn pending_obstacle(&self, address: IpAddr, node: Member) -> Option<&Obstacle> {
        self.pending.get(&address).filter(|pending| pending.has_left(node))?.obstacle()
    }

    /// Whether [`take_complete`](Self::take_complete) may return something, now or later.
    pub fn has_moves(&self) -> bool {
        !self.pending.is_empty() || !self.parked.is_empty() || !self.complete.is_empty()
    }

    /// Replaces the assumption that a kernel has refused an address, if a peer's new details name another cause. That cannot
    /// wait for the next poll: details that a broken link has delayed arrive together with those that follow its repair.
    pub fn correct_refusals(&mut self, evidence: &dyn Evidence) {
        let refused =
            self.pending.iter().filter(|(_, pending)| pending.obstacle() == Some(&Obstacle::KernelRefused));
        let refused: Vec<IpAddr> = refused.map(|(address, _)| *address).collect();

        for address in refused {
            if let Some(pending) = self.pending.get_mut(&address) {
                pending.refine_vague_obstacle(address, evidence);
            }
        }
    }

    /// Completes the moves that have settled, and returns all complete ones. With `hurry`, as before an exit, an address that
    /// has a holder counts as settled.
    pub fn take_complete(&mut self, now: Instant, hurry: bool, evidence: &dyn Evidence) -> Vec<Move> {
        // Once this node sees all others again, each parked move gets another period in which its holder can appear.
        let sees_all = evidence.sees_all();
        if sees_all {
            for (address, mut parked) in core::mem::take(&mut self.parked) {
                parked.restart_settling(now);
                self.pending.insert(address, parked);
            }
        }

        // The map is taken out of `self` for the loop, whose steps change the other fields.
        let mut all_pending = core::mem::take(&mut self.pending);
        all_pending.retain(|&address, pending| {
            let holder = self.holder(address);
            // The operator's command and the obstacle may both be reported later than the move.
            let manual_target = self.account_for_manual_move(address, holder, evidence);
            pending.note_manual_target(manual_target);
            // These come before `finish` and `park`, which use the cause that they find.
            pending.adopt_late_obstacle(now, address, evidence);
            pending.refine_vague_obstacle(address, evidence);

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
        if !pending.was_parked() {
            self.finish(now, address, pending.provisional_copy(), None, evidence);
        }
        self.parked.insert(address, pending.parked_copy());
    }

    /// Completes the moves away from a node that shuts down, once all have arrived: no later report can change their
    /// reason. Returns whether there were any.
    pub fn complete_handover(&mut self, now: Instant, node: Member, evidence: &dyn Evidence) -> bool {
        // Addresses tend to arrive in ascending order, so a search from the end finds a missing one soonest.
        let mut arrived = Vec::new();
        for (&address, pending) in self.pending.iter().rev() {
            if pending.is_shutdown_handover_by(node) {
                let Some(holder) = self.holder(address) else { return false };
                if !evidence.is_arrival_reported(address, holder) {
                    return false;
                }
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
        let manual_target = evidence.manual_move(address).map(|(target, _)| target);
        let from = if acquiring { self.holder(address).filter(|holder| *holder != here) } else { Some(here) };
        // Where a released address goes is known only for a manual move.
        let to = if acquiring { Some(here) } else { manual_target.filter(|target| *target != here) };
        let obstacle = from.and_then(|from| evidence.obstacle(from, address));

        // An acquisition ends the move that is in progress, if there is one. A release begins a new move.
        let mut pending = match self.pending.get(&address).or_else(|| self.parked.get(&address)) {
            Some(in_progress) if acquiring => in_progress.clone(),
            _ => Pending::new(now, from, obstacle),
        };
        pending.replace_manual_target(manual_target);
        pending.reason(&self.ending(now, address, to), evidence)
    }

    /// Returns `holder` if an operator has moved the address there, and marks that command as used in `accounted`. A second
    /// call for the same command returns `None`, so callers keep the result with `note_manual_target`.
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
        let ending = self.ending(now, address, to);
        if let Some(entry) = pending.into_entry(&ending, evidence) {
            self.complete.push(entry);
        }
    }

    /// The circumstances of a move that ends now, at `to`.
    fn ending(&self, now: Instant, address: IpAddr, to: Option<Member>) -> Ending {
        let eligible_since = to.and_then(|to| self.eligible.get(&to).copied());
        Ending { now, address, to, eligible_since, reloaded_at: self.reloaded }
    }
}
