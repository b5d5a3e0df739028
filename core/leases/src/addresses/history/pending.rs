//! One move of an address that is not complete yet: what has caused it, when it has settled, and which entry it gets.
//!
//! `History` (`history.rs`) begins a [`Pending`] when an address changes its holder, polls it, and ends it with
//! [`Pending::into_entry`]. Nothing here affects who holds an address. [`Evidence`] tells what the machine knows right now.
//!
//! The cause is an [`Obstacle`]: what kept the former holder from serving the address. That node may report it after the move,
//! or vaguely at first, so the cause passes through these states:
//!
//! - *Undecided*: there is no `obstacle`, and the move is not `unhindered`.
//! - *Known*: `obstacle` is set. A vague one may still get its details, and `backdate` replaces any.
//! - *Unhindered*: none was reported in time. A later one is a new fault, and must not be blamed for this move.
//!
//! `History` *parks* a move whose address may be on a node that it cannot hear. Such a move gets two entries: a provisional one
//! at once, and later one that resolves or withdraws it.
//!
//! A `Member` is a node's number. A *claim* asks a cloud provider to route an address to its holder.

use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::inference::{MoveFacts, infer_reason};
use super::{Evidence, Move, MoveStage};
use crate::Member;
use crate::addresses::reason::{Obstacle, Reason};

/// A move is complete after this long without another change.
pub(super) const SETTLE_TIME: Duration = Duration::from_secs(2);
/// A move stays pending for this long if its address is on no node, but may be about to be claimed at a provider.
const CLAIMED_WITHIN: Duration = Duration::from_secs(60);

/// The circumstances in which a move ends.
pub(super) struct Ending {
    pub(super) now: Instant,
    pub(super) address: IpAddr,
    /// The new holder; `None` if the address is on no node.
    pub(super) to: Option<Member>,
    /// When `to` last became eligible for addresses, if that is known.
    pub(super) eligible_since: Option<Instant>,
    /// When the configuration was last reloaded.
    pub(super) reloaded_at: Option<Instant>,
}

impl Ending {
    /// Whether the address only seemed to leave at `began`, because a reload at about that time has added or changed its claim.
    /// Such a reload interrupts nothing.
    fn is_claim_changed_by_reload(&self, began: Instant, evidence: &dyn Evidence) -> bool {
        let Some(reloaded_at) = self.reloaded_at else { return false };
        // `since` is zero for a later instant, so this is the distance in either direction.
        let time_between = reloaded_at.since(began).max(began.since(reloaded_at));
        time_between < SETTLE_TIME && evidence.may_be_claimed(self.address)
    }
}

/// A move that is not complete yet. `History` keeps its address and its present holder, and passes them in.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Pending {
    /// When the address left `from`.
    began: Instant,
    /// When its holder last changed, or the wait for it to settle began again.
    changed: Instant,
    /// The former holder.
    from: Option<Member>,
    /// `from` is known only from an earlier run of this daemon, so the move happened while it was not running.
    unobserved: bool,
    /// What kept the holder from serving the address when it left.
    obstacle: Option<Obstacle>,
    /// The other address of its group to which the obstacle applied. A group is a set of addresses that stay on one node.
    #[cfg_attr(feature = "serde", serde(default))]
    culprit: Option<IpAddr>,
    /// The node to which an operator moved the address, if it went there.
    manual: Option<Member>,
    /// `from` has certainly released the address, and has not only fallen silent.
    released: bool,
    /// No obstacle was reported within [`Evidence::report_delay`].
    unhindered: bool,
    /// The stage of its next entry: `Final` until the move is parked, and `Resolved` from then on. Only the
    /// [`provisional_copy`](Self::provisional_copy) is `Provisional`.
    stage: MoveStage,
}

impl Pending {
    /// A move away from `from` that begins now, and of which only the `obstacle` is known.
    pub(super) const fn new(now: Instant, from: Option<Member>, obstacle: Option<Obstacle>) -> Self {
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

    /// A move away from `from` that has just been seen, with the cause that is known now. If `unobserved`, it has really
    /// happened while this daemon was not running.
    pub(super) fn begin(
        now: Instant,
        address: IpAddr,
        from: Option<Member>,
        unobserved: bool,
        evidence: &dyn Evidence,
    ) -> Self {
        let obstacle = from.and_then(|from| evidence.obstacle(from, address));
        let mut pending = Self { unobserved, ..Self::new(now, from, obstacle) };
        pending.find_culprit(address, evidence);
        pending
    }

    /// When the address left its former holder.
    pub(super) const fn began(&self) -> Instant {
        self.began
    }

    /// Whether `node` is the former holder.
    pub(super) fn has_left(&self, node: Member) -> bool {
        self.from == Some(node)
    }

    /// The cause that has been noted so far.
    pub(super) const fn obstacle(&self) -> Option<&Obstacle> {
        self.obstacle.as_ref()
    }

    /// Whether this daemon has seen the address leave `holder`, and has noted no cause.
    pub(super) fn is_unexplained_release_by(&self, holder: Option<Member>) -> bool {
        self.from == holder && self.obstacle.is_none() && !self.unobserved
    }

    /// Whether this daemon has seen the address leave `node` because that shuts down.
    pub(super) fn is_shutdown_handover_by(&self, node: Member) -> bool {
        self.has_left(node) && self.obstacle == Some(Obstacle::ShuttingDown) && !self.unobserved
    }

    /// Whether the first sighting since the daemon's start, on `node`, contradicts the stored holder, and is too recent to have
    /// been confirmed.
    pub(super) fn is_unconfirmed_first_sighting(
        &self,
        now: Instant,
        node: Member,
        evidence: &dyn Evidence,
    ) -> bool {
        self.unobserved && !self.has_left(node) && now.since(self.changed) < evidence.report_delay()
    }

    /// Begins the wait for the address to settle again.
    pub(super) const fn restart_settling(&mut self, now: Instant) {
        self.changed = now;
    }

    /// Notes the node to which an operator has moved the address. `None` keeps what was noted before.
    pub(super) fn note_manual_target(&mut self, target: Option<Member>) {
        self.manual = target.or(self.manual);
    }

    /// Like [`note_manual_target`](Self::note_manual_target), but `None` forgets what was noted before.
    pub(super) const fn replace_manual_target(&mut self, target: Option<Member>) {
        self.manual = target;
    }

    /// Notes that the former holder had stopped serving the address earlier: `since` then, for this `cause`.
    pub(super) fn backdate(&mut self, since: Instant, cause: &Obstacle) {
        self.began = self.began.min(since);
        self.obstacle = Some(cause.clone());
        // The new cause is the node's own, not that of another address of the group.
        self.culprit = None;
    }

    /// Replaces the numbers of the former holder and of the operator's target.
    pub(super) fn renumber(&mut self, new_number: impl Fn(Member) -> Member) {
        self.from = self.from.map(&new_number);
        self.manual = self.manual.map(&new_number);
    }

    /// Notes that `node` certainly does not have the address, which matters if the address has left that node.
    pub(super) fn confirm_release(&mut self, node: Member) {
        if self.has_left(node) {
            self.released = true;
        }
    }
}

/// Finding the cause.
impl Pending {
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
            (Some(earlier), Some(later)) if gives_details_of(&later, earlier) => Some(later),
            (Some(earlier), _) => Some(earlier.clone()),
            (None, later) => later,
        }
    }

    /// Looks for a cause once `from` has had the time to report one. If there is none by then, no later obstacle counts.
    pub(super) fn adopt_late_obstacle(&mut self, now: Instant, address: IpAddr, evidence: &dyn Evidence) {
        let is_undecided = self.obstacle.is_none() && !self.unhindered;
        if is_undecided && now.since(self.began) >= evidence.report_delay() {
            self.obstacle = self.later_obstacle(address, evidence);
            self.unhindered = self.obstacle.is_none();
            self.find_culprit(address, evidence);
        }
    }

    /// Replaces a vague obstacle as soon as its details are reported: the fault may be repaired before the move is complete.
    pub(super) fn refine_vague_obstacle(&mut self, address: IpAddr, evidence: &dyn Evidence) {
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
}

/// Ending the move.
impl Pending {
    /// Whether the address has been with `holder`, or on no node, for long enough to complete the move.
    pub(super) fn is_settled(
        &self,
        now: Instant,
        address: IpAddr,
        holder: Option<Member>,
        evidence: &dyn Evidence,
    ) -> bool {
        let unchanged_for = now.since(self.changed);
        if holder.is_some() {
            return unchanged_for >= SETTLE_TIME;
        }

        // The next holder may be waiting for the former one to release the address, or for its claim at the provider.
        if unchanged_for < SETTLE_TIME + evidence.release_time(address) {
            return false;
        }
        unchanged_for >= CLAIMED_WITHIN || !evidence.may_be_claimed(address)
    }

    /// Whether the move has been parked before, and thus has its provisional entry.
    pub(super) fn was_parked(&self) -> bool {
        self.stage != MoveStage::Final
    }

    /// The copy from which the provisional entry is made when the move is parked.
    pub(super) fn provisional_copy(&self) -> Self {
        Self { stage: MoveStage::Provisional, ..self.clone() }
    }

    /// The copy that stays parked. Its entry will resolve or withdraw the provisional one.
    pub(super) fn parked_copy(&self) -> Self {
        Self { stage: MoveStage::Resolved, ..self.clone() }
    }

    /// The move's entry in the history. There is none if the address may never have left its node, unless a provisional entry
    /// has to be withdrawn.
    pub(super) fn into_entry(self, ending: &Ending, evidence: &dyn Evidence) -> Option<Move> {
        let &Ending { now, address, to, .. } = ending;

        // An address that is back on the same node was down only if that node has certainly released it.
        let was_interrupted =
            self.from != to || (self.released && !ending.is_claim_changed_by_reload(self.began, evidence));
        let stage = if was_interrupted {
            self.stage
        } else if self.stage == MoveStage::Resolved {
            MoveStage::Withdrawn
        } else {
            return None;
        };

        let reason = if self.unobserved { Reason::Unobserved } else { self.reason(ending, evidence) };
        // A culprit belongs to an obstacle, and only this reason names one.
        let culprit = if matches!(reason, Reason::Ineligible(..)) { self.culprit } else { None };

        // A lost node may have stopped serving just after it was last heard, well before this node gave up on it.
        let began = if let Reason::Ineligible(_, Obstacle::Lost { heard: Some(heard) }) = &reason {
            self.began.min(*heard)
        } else {
            self.began
        };
        let ended = if to.is_some() { self.changed } else { now };
        let downtime = ended.since(began);

        Some(Move { began, address, from: self.from, to, downtime, reason, culprit, stage })
    }

    /// The reason for the move, if it ends like this.
    pub(super) fn reason(&self, ending: &Ending, evidence: &dyn Evidence) -> Reason {
        let &Ending { now, address, to, eligible_since, reloaded_at } = ending;
        let facts = MoveFacts {
            address,
            from: self.from,
            to,
            obstacle: self.best_obstacle(address, evidence),
            manual_target: self.manual,
            since_eligible: eligible_since.map(|since| now.since(since)),
            since_reload: reloaded_at.map(|reloaded_at| now.since(reloaded_at)),
        };
        infer_reason(facts, evidence)
    }
}

/// Whether the obstacle that a node has reported `later` gives the details of the `earlier` one, and is not a new fault.
const fn gives_details_of(later: &Obstacle, earlier: &Obstacle) -> bool {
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
