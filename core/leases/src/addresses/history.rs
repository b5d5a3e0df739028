//! Which address moved from which node to which, and why, as one node sees it.
//!
//! The machine reports each change of an address's holder. A move is complete once the address has been at rest for a
//! while: it is on no node in between, and why it left may be known only later. An address that returns to the node that
//! released it has had an outage, which is recorded like a move.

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
/// The same for an address that is on no node, but may be about to be claimed.
const CLAIMED_WITHIN: Duration = Duration::from_secs(60);
/// For this long after a node has become eligible, addresses move to it for that reason.
const FAILBACK_WINDOW: Duration = Duration::from_secs(60);
/// For this long after a reload, addresses move because of it.
const RELOAD_WINDOW: Duration = Duration::from_secs(5);

/// What the history needs to know of the cluster.
pub trait Evidence {
    /// What keeps a node from serving an address now.
    fn obstacle(&self, node: Member, address: IpAddr) -> Option<Obstacle>;
    /// The other address of its group to which that obstacle applies, if it is not the address's own.
    fn culprit(&self, _: Member, _: IpAddr) -> Option<IpAddr> {
        None
    }
    /// Whether the configuration of an address prefers the first node to the second.
    fn prefers(&self, _: IpAddr, _: Member, _: Member) -> bool {
        false
    }
    /// The node that an operator last moved an address to, and when this node learnt of that.
    fn manual_move(&self, address: IpAddr) -> Option<(Member, Instant)>;
    /// How long a node must be eligible before addresses fail back to it.
    fn failback_delay(&self) -> Duration;
    /// Whether an address has a claim, which some node is making or could make.
    fn may_be_claimed(&self, _: IpAddr) -> bool {
        false
    }
    /// How long a node may go on holding an address that it no longer serves.
    fn release_time(&self, _: IpAddr) -> Duration {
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
    /// It stands alone.
    #[default]
    Final,
    /// This node has lost sight of the address, and cannot know whether another node serves it.
    Provisional,
    /// It replaces the provisional entry.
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
    /// The same as `from` for a repair, or an outage without a move.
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

/// A move that is not complete yet.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Pending {
    began: Instant,
    changed: Instant,
    from: Option<Member>,
    unobserved: bool,
    /// What kept the holder from serving the address when it left.
    obstacle: Option<Obstacle>,
    /// The other address of its group to which that applied.
    #[cfg_attr(feature = "serde", serde(default))]
    culprit: Option<IpAddr>,
    /// Where an operator wanted it, if it went there.
    manual: Option<Member>,
    /// `from` has certainly released it, and has not only fallen silent.
    released: bool,
    /// No obstacle was reported within [`Evidence::report_delay`].
    unhindered: bool,
    /// [`MoveStage::Resolved`] once a provisional entry has been made.
    stage: MoveStage,
}

impl Pending {
    const fn new(now: Instant, from: Option<Member>, obstacle: Option<Obstacle>) -> Self {
        let (unobserved, released, unhindered, stage) = (false, false, false, MoveStage::Final);
        Self {
            began: now,
            changed: now,
            from,
            unobserved,
            obstacle,
            culprit: None,
            manual: None,
            released,
            unhindered,
            stage,
        }
    }

    /// What keeps `from` from serving the address now, if that may be why it left.
    fn later_obstacle(&self, address: IpAddr, evidence: &dyn Evidence) -> Option<Obstacle> {
        // A shutdown is reported no later than the releases that it causes.
        let is_manual = self.obstacle.is_none() && self.manual.is_some() && self.manual != self.from;
        let obstacle = evidence.obstacle(self.from.filter(|_| !self.unhindered)?, address)?;
        (!is_manual || obstacle != Obstacle::ShuttingDown).then_some(obstacle)
    }

    /// What has kept `from` from serving the address. Its details may have said that only afterwards.
    fn best_obstacle(&self, address: IpAddr, evidence: &dyn Evidence) -> Option<Obstacle> {
        match (&self.obstacle, self.later_obstacle(address, evidence)) {
            // It has handed its addresses over, and then exited.
            (Some(Obstacle::Unknown), Some(Obstacle::Lost { .. })) => Some(Obstacle::ShuttingDown),
            (Some(Obstacle::Unknown) | None, later @ Some(_))
            | (
                Some(Obstacle::Unhealthy { check: None }),
                later @ Some(Obstacle::Unhealthy { .. } | Obstacle::NoLink { .. }),
            )
            | (
                Some(Obstacle::Unclaimed | Obstacle::KernelRefused),
                later @ Some(Obstacle::ClaimRefused { .. }),
            )
            | (
                Some(Obstacle::KernelRefused),
                later @ Some(
                    Obstacle::NoLink { .. }
                    | Obstacle::Unreachable { .. }
                    | Obstacle::RoutesFailed
                    | Obstacle::EndpointDown
                    | Obstacle::AnnouncementsDropped
                    | Obstacle::CheckDown { .. },
                ),
            ) => later,
            (earlier, _) => earlier.clone(),
        }
    }

    /// Takes the details of a fault as soon as they are reported: it may be repaired before the move is complete.
    fn refine(&mut self, address: IpAddr, evidence: &dyn Evidence) {
        let is_vague = matches!(
            self.obstacle,
            Some(Obstacle::Unknown | Obstacle::Unhealthy { check: None } | Obstacle::KernelRefused)
        );
        if is_vague {
            self.obstacle = self.best_obstacle(address, evidence);
        }
    }

    fn find_culprit(&mut self, address: IpAddr, evidence: &dyn Evidence) {
        self.culprit =
            self.from.filter(|_| self.obstacle.is_some()).and_then(|from| evidence.culprit(from, address));
    }
}

/// The holders of all addresses, and the moves in progress.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct History {
    holders: AddressMap<Option<Member>>,
    /// Addresses whose holder is known only from an earlier run.
    stale: BTreeSet<IpAddr>,
    pending: AddressMap<Pending>,
    /// Moves that have a provisional entry, and wait until this node sees a holder, or all nodes.
    parked: BTreeMap<IpAddr, Pending>,
    complete: Vec<Move>,
    /// When each node last became eligible.
    eligible: SortedMap<Member, Instant>,
    /// For each address, the last manual move that has been accounted for.
    accounted: BTreeMap<IpAddr, Instant>,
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

    /// A node has become eligible for addresses.
    pub fn node_eligible(&mut self, now: Instant, node: Member) {
        self.eligible.insert(node, now);
    }

    /// The configuration was reloaded.
    pub const fn reloaded(&mut self, now: Instant) {
        self.reloaded = Some(now);
    }

    /// Records a move that is complete already, such as a repair.
    pub fn push(&mut self, complete: Move) {
        // A peer may have seen the end of the same repair as a release without a cause.
        let address = complete.address;
        let is_same = |one: &Pending| one.obstacle.is_none() && one.from == complete.to && !one.unobserved;
        let is_back =
            matches!(complete.reason, Reason::Restored { .. }) && self.holder(address) == complete.to;
        if is_back && self.pending.get(&address).is_some_and(is_same) {
            self.pending.remove(&address);
        }
        self.complete.push(complete);
    }

    /// Reports the holder of an address, changed or not. `is_local`: the holder is this node.
    pub fn observe(
        &mut self,
        now: Instant,
        (address, holder): (IpAddr, Option<Member>),
        is_local: bool,
        evidence: &dyn Evidence,
    ) {
        let before = self.holders.insert(address, holder);
        let unobserved = self.stale.remove(&address) && !is_local;
        let from = before.flatten();
        if from == holder {
            return;
        }
        // If it leaves the node that an operator chose, that move is over.
        self.account_for_manual_move(address, from, evidence);
        if from.is_some()
            && let Some(earlier) = self.pending.remove(&address)
        {
            self.finish(now, address, earlier, from, evidence);
        }
        let obstacle = from.and_then(|from| evidence.obstacle(from, address));
        let mut new = Pending { unobserved, ..Pending::new(now, from, obstacle) };
        new.find_culprit(address, evidence);
        let new = self.parked.remove(&address).unwrap_or(new);
        // The new holder may stop asking for the address before the move is complete.
        let manual = self.account_for_manual_move(address, holder, evidence);
        let one = self.pending.get_or_insert_with(address, || new);
        (one.changed, one.manual) = (now, manual.or(one.manual));
    }

    /// The holder that was last observed.
    pub fn holder(&self, address: IpAddr) -> Option<Member> {
        self.holders.get(&address).copied().flatten()
    }

    /// A node certainly does not have an address now. If the address returns to it, that was an outage.
    pub fn confirm_release(&mut self, address: IpAddr, node: Member) {
        if let Some(one) = self.pending.get_mut(&address).or_else(|| self.parked.get_mut(&address)) {
            one.released |= one.from == Some(node);
        }
    }

    /// Forgets that an address was found on a node just after this node's start, and returns whether it was. Nothing showed
    /// then how old that report was, so the address may have left long ago.
    pub fn retract(
        &mut self,
        now: Instant,
        (address, node): (IpAddr, Member),
        evidence: &dyn Evidence,
    ) -> bool {
        let is_holder = self.holder(address) == Some(node);
        let is_doubtful = |one: &&mut Pending| {
            is_holder
                && one.unobserved
                && one.from != Some(node)
                && now.since(one.changed) < evidence.report_delay()
        };
        let Some(one) = self.pending.get_mut(&address).filter(is_doubtful) else { return false };
        one.changed = now;
        self.holders.insert(address, None);
        true
    }

    /// A node's lease has `ended` for this `cause`, so it has released everything. Returns what it was believed to hold.
    pub fn lease_ended(
        &mut self,
        now: Instant,
        node: Member,
        (ended, cause): (Instant, &Obstacle),
        evidence: &dyn Evidence,
    ) -> Vec<IpAddr> {
        let held = self.holders.iter().filter(|(_, holder)| **holder == Some(node));
        let held: Vec<IpAddr> = held.map(|(address, _)| *address).collect();
        for address in &held {
            // The last heartbeat may have been a late one of the peer's previous incarnation.
            if self.retract(now, (*address, node), evidence) {
                continue;
            }
            self.observe(now, (*address, None), false, evidence);
            self.backdate(*address, node, (ended, cause));
        }
        for one in self.pending.values_mut().chain(self.parked.values_mut()) {
            one.released |= one.from == Some(node);
        }
        held
    }

    /// A node that has just released an address had stopped serving it earlier: `since` then, for this `cause`.
    pub fn backdate(&mut self, address: IpAddr, node: Member, (since, cause): (Instant, &Obstacle)) {
        if let Some(one) = self.pending.get_mut(&address).filter(|one| one.from == Some(node)) {
            (one.began, one.obstacle, one.culprit) = (one.began.min(since), Some(cause.clone()), None);
        }
    }

    /// The nodes have other numbers from now on.
    pub fn renumber(&mut self, new: impl Fn(Member) -> Member) {
        let pending = self.pending.values_mut().chain(self.parked.values_mut());
        let pending = pending.flat_map(|one| [one.from.as_mut(), one.manual.as_mut()]);
        let complete = self
            .complete
            .iter_mut()
            .flat_map(|one| [one.from.as_mut(), one.to.as_mut(), one.reason.node_mut()]);
        for node in self.holders.values_mut().map(Option::as_mut).chain(pending).chain(complete).flatten() {
            *node = new(*node);
        }
        self.eligible = self.eligible.iter().map(|(node, at)| (new(*node), *at)).collect();
    }

    /// Since when any address has been on no node whose move is not complete yet.
    pub fn unserved_since(&self) -> Option<Instant> {
        let all = self.pending.iter().chain(&self.parked);
        all.filter(|(address, _)| self.holder(**address).is_none()).map(|(_, one)| one.began).min()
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

    /// The moves that have completed. With `hurry`, as before an exit, an address that has a holder counts as settled.
    pub fn take_complete(&mut self, now: Instant, hurry: bool, evidence: &dyn Evidence) -> Vec<Move> {
        let sees_all = evidence.sees_all();
        if sees_all {
            let parked = core::mem::take(&mut self.parked).into_iter();
            self.pending.extend(parked.map(|(address, one)| (address, Pending { changed: now, ..one })));
        }
        let mut pending = core::mem::take(&mut self.pending);
        pending.retain(|&address, one| {
            let holder = self.holder(address);
            // The operator's command may be reported later than the move.
            one.manual = self.account_for_manual_move(address, holder, evidence).or(one.manual);
            if one.obstacle.is_none() && !one.unhindered && now.since(one.began) >= evidence.report_delay() {
                one.obstacle = one.later_obstacle(address, evidence);
                one.unhindered = one.obstacle.is_none();
                one.find_culprit(address, evidence);
            }
            one.refine(address, evidence);
            let at_rest = now.since(one.changed);
            let is_awaited =
                || holder.is_none() && at_rest < CLAIMED_WITHIN && evidence.may_be_claimed(address);
            let release = if holder.is_none() { evidence.release_time(address) } else { Duration::ZERO };
            let is_settled = at_rest >= SETTLED + release && !is_awaited();
            if is_settled && holder.is_none() && !sees_all {
                if one.stage == MoveStage::Final {
                    let provisional = Pending { stage: MoveStage::Provisional, ..one.clone() };
                    self.finish(now, address, provisional, None, evidence);
                }
                self.parked.insert(address, Pending { stage: MoveStage::Resolved, ..one.clone() });
            } else if is_settled || hurry && holder.is_some() {
                self.finish(now, address, one.clone(), holder, evidence);
            } else {
                return true;
            }
            false
        });
        self.pending = pending;
        core::mem::take(&mut self.complete)
    }

    /// Completes the moves away from a node that shuts down, once all have arrived: no later report can change their
    /// reason. Returns whether there were any.
    pub fn complete_handover(&mut self, now: Instant, node: Member, evidence: &dyn Evidence) -> bool {
        let handed_over = self.pending.iter().rev().filter(|(_, one)| {
            one.from == Some(node) && one.obstacle == Some(Obstacle::ShuttingDown) && !one.unobserved
        });
        let arrivals = handed_over.map(|(address, _)| Some((*address, self.holder(*address)?)));
        let arrivals: Vec<_> = arrivals.collect::<Option<_>>().unwrap_or_default();
        for &(address, to) in arrivals.iter().rev() {
            if let Some(one) = self.pending.remove(&address) {
                self.finish(now, address, one, Some(to), evidence);
            }
        }
        !arrivals.is_empty()
    }

    /// Why the node `here` is acquiring an address right now, or releasing it.
    pub fn reason_now(
        &self,
        now: Instant,
        (here, address): (Member, IpAddr),
        acquiring: bool,
        evidence: &dyn Evidence,
    ) -> Reason {
        let last = self.holder(address);
        let manual = evidence.manual_move(address).map(|(to, _)| to);
        let from = if acquiring { last.filter(|last| *last != here) } else { Some(here) };
        let obstacle = from.and_then(|from| evidence.obstacle(from, address));
        let new = Pending { manual, ..Pending::new(now, from, obstacle) };
        let known = self.pending.get(&address).or_else(|| self.parked.get(&address)).filter(|_| acquiring);
        let one = known.map_or(new, |known| Pending { manual, ..known.clone() });
        // Where a released address goes is known only for a manual move.
        let to = if acquiring { Some(here) } else { manual.filter(|to| *to != here) };
        self.reason(now, address, &one, to, evidence)
    }

    /// Returns `holder` if an operator wanted the address there, once for each command.
    fn account_for_manual_move(
        &mut self,
        address: IpAddr,
        holder: Option<Member>,
        evidence: &dyn Evidence,
    ) -> Option<Member> {
        let (to, at) = evidence.manual_move(address).filter(|(to, _)| Some(*to) == holder)?;
        (self.accounted.insert(address, at) != Some(at)).then_some(to)
    }

    /// Completes a move, unless the address may never have left the node that has it.
    fn finish(
        &mut self,
        now: Instant,
        address: IpAddr,
        one: Pending,
        to: Option<Member>,
        evidence: &dyn Evidence,
    ) {
        // A reload that adds or changes a claim interrupts nothing.
        let is_new_claim = || {
            self.reloaded.is_some_and(|at| at.since(one.began).max(one.began.since(at)) < SETTLED)
                && evidence.may_be_claimed(address)
        };
        let stage = match one.stage {
            stage if one.from != to || one.released && !is_new_claim() => stage,
            MoveStage::Resolved => MoveStage::Withdrawn,
            MoveStage::Final | MoveStage::Provisional | MoveStage::Withdrawn => return,
        };
        let reason =
            if one.unobserved { Reason::Unobserved } else { self.reason(now, address, &one, to, evidence) };
        let began = if let Reason::Ineligible(_, Obstacle::Lost { heard: Some(heard) }) = &reason {
            one.began.min(*heard)
        } else {
            one.began
        };
        let end = if to.is_some() { one.changed } else { now };
        self.complete.push(Move {
            began,
            address,
            from: one.from,
            to,
            downtime: end.since(began),
            culprit: one.culprit.filter(|_| matches!(reason, Reason::Ineligible(..))),
            reason,
            stage,
        });
    }

    fn reason(
        &self,
        now: Instant,
        address: IpAddr,
        one: &Pending,
        to: Option<Member>,
        evidence: &dyn Evidence,
    ) -> Reason {
        let obstacle = one.best_obstacle(address, evidence);
        let window = FAILBACK_WINDOW + evidence.failback_delay();
        let has_returned = |node: Member| self.eligible.get(&node).is_some_and(|at| now.since(*at) < window);
        match (one.from, obstacle, to) {
            (_, Some(Obstacle::Unclaimed | Obstacle::ClaimRefused { .. }), _) if one.from == to => {
                Reason::Reclaimed
            }
            (Some(from), Some(obstacle), _) => Reason::Ineligible(from, obstacle),
            (_, None, Some(_)) if one.from == to && evidence.may_be_claimed(address) => Reason::Reclaimed,
            (Some(from), None, Some(to)) if from == to => Reason::NotTaken(from),
            (_, _, Some(_)) if one.manual == to => Reason::Manual,
            _ if self.reloaded.is_some_and(|at| now.since(at) < RELOAD_WINDOW) => Reason::Reloaded,
            (Some(_), None, Some(to)) if has_returned(to) => Reason::Failback(to),
            (Some(from), None, Some(to)) if evidence.prefers(address, to, from) => Reason::Preferred(to),
            (Some(_), None, Some(_)) => Reason::Rebalanced,
            (None, _, Some(to)) => Reason::First(to),
            (Some(from), None, None) => Reason::NotTaken(from),
            (None, _, None) => Reason::Unobserved,
        }
    }
}
