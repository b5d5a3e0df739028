//! The voters, and how a running node switches to another set of them.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use standin_base::time::Instant;

use super::grants::Grants;
use super::peers::Peers;
use super::relative::Shift;
use super::timing::with_drift;
use super::{Effect, Leases, Member, Plant};

/// What a node needs in order to serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// There is only one voter.
    Single,
    /// The two-node rule applies: either voter is a quorum.
    Pair,
    /// More than half of the voters are a quorum. Without the two-node rule, two voters need each other.
    Majority,
}

impl Mode {
    /// Whether one node is a quorum, so that its lease says nothing about other hosts.
    #[must_use]
    #[inline]
    pub const fn is_quorum_alone(self) -> bool {
        !matches!(self, Self::Majority)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Voters {
    /// In ascending order.
    all: Vec<Member>,
    /// Whether either of exactly two voters is a quorum.
    two_node_rule: bool,
    /// Whether that rule is suspended, because two voters are only a stage of a change.
    suspended: bool,
    /// Whether this node neither gives nor counts grants, because these may not be the real voters.
    abstaining: bool,
    /// Whether leases granted by an earlier set have to be waited out.
    changed: bool,
    /// When a quorum of this set first renewed this node's lease.
    active_since: Option<Instant>,
}

impl Leases {
    /// The voters, in ascending order. Nodes accept each other's messages only if their lists are equal.
    #[must_use]
    pub fn voters(&self) -> &[Member] {
        &self.voters.all
    }

    /// What this node needs in order to serve.
    #[must_use]
    #[inline]
    pub const fn mode(&self) -> Mode {
        self.voters.mode()
    }

    /// The voters other than this node.
    pub fn others(&self) -> impl Iterator<Item = Member> {
        self.voters.all.iter().copied().filter(|voter| *voter != self.me)
    }

    /// Takes one step towards `wanted`, for clusters without a [`Membership`](super::membership::Membership). Returns
    /// whether the voters changed.
    ///
    /// A step adds or removes one voter, so that old and new majorities intersect. The next step waits until all leases
    /// granted by the old set have expired.
    pub fn step_voters(&mut self, now: Instant, wanted: &BTreeSet<Member>) -> bool {
        let differs = |member: &Member| self.voters.contains(*member) != wanted.contains(member);
        let Some(step) = self.voters.all.iter().chain(wanted).copied().filter(differs).min() else {
            return false;
        };
        if !self.lease.is_held() {
            // No majority shares this node's list, so it adopts the new one as if it had just started.
            self.voters = Voters::new(wanted.clone(), self.voters.two_node_rule);
            self.quarantine.restart(now);
            let mut released = Vec::new();
            self.start_incarnation(&mut released);
            assert!(released.is_empty(), "no address is served without a lease");
            return true;
        }
        if !self.voters_are_settled(now) || step == self.me {
            return false;
        }
        let mut voters = self.voters.all.clone();
        match voters.binary_search(&step) {
            _ if self.plants.has(Plant::TwoVotersAtOnce) => voters = wanted.iter().copied().collect(),
            Ok(at) => drop(voters.remove(at)),
            Err(at) => voters.insert(at, step),
        }
        self.switch_voters(now, voters);
        self.voters.changed = true;
        true
    }

    /// Adopts this node's number and the voters from a committed list. With `renumbered`, numbers now stand for other
    /// nodes, so this node forgets its peers and starts over.
    pub(super) fn adopt_voters(
        &mut self,
        now: Instant,
        (me, voters): (Member, Vec<Member>),
        renumbered: bool,
        out: &mut Vec<Effect>,
    ) {
        if renumbered {
            self.resign(out);
            self.start_incarnation(out);
            self.holdings.release_kept(out);
            (self.me, self.peers, self.grants) = (me, Peers::default(), Grants::default());
            self.election.forget_terms();
            self.quarantine.restart(now);
            let silence_ends = self.quarantine.end(&self.timing);
            assert!(silence_ends >= now + self.longest_grant(), "the silence outlasts the forgotten grants");
        }
        let is_removed = |voter: &Member| voters.binary_search(voter).is_err();
        self.voters.changed =
            !renumbered && (self.voters_are_changing(now) || self.voters.all.iter().any(is_removed));
        self.switch_voters(now, voters);
    }

    /// Whether all leases granted by an earlier set of voters have expired.
    pub(super) fn voters_are_settled(&self, now: Instant) -> bool {
        self.voters.active_since.is_some_and(|at| now >= at + with_drift(self.longest_grant()))
    }

    /// Whether a removed voter may still have a lease.
    pub(super) fn voters_are_changing(&self, now: Instant) -> bool {
        self.voters.changed && !self.voters_are_settled(now)
    }

    /// The current lease keeps its end, but only the new voters can renew it.
    fn switch_voters(&mut self, now: Instant, voters: Vec<Member>) {
        let end = self.lease_end().map(|end| end.min(now + self.timing.lease));
        (self.voters.all, self.voters.active_since) = (voters, None);
        self.lease.carry_over(end);
        self.election.discard_tallies();
        self.heartbeats.send_at(now);
    }
}

impl Voters {
    pub(super) fn new(all: BTreeSet<Member>, two_node_rule: bool) -> Self {
        Self {
            all: all.into_iter().collect(),
            two_node_rule,
            suspended: false,
            abstaining: false,
            changed: false,
            active_since: None,
        }
    }

    pub(super) fn all(&self) -> &[Member] {
        &self.all
    }

    #[inline]
    pub(super) fn contains(&self, member: Member) -> bool {
        // Numbers have gaps only after a node has been removed.
        self.all.get(member.0 as usize) == Some(&member) || self.all.binary_search(&member).is_ok()
    }

    /// How many voters make a quorum.
    pub(super) const fn quorum(&self) -> usize {
        if self.mode().is_quorum_alone() { 1 } else { self.all.len() / 2 + 1 }
    }

    /// Sets whether two voters are a pair, if the two-node rule is enabled.
    pub(super) const fn set_pair(&mut self, is_pair: bool) {
        self.suspended = !is_pair;
    }

    pub(super) const fn set_abstaining(&mut self, abstaining: bool) {
        self.abstaining = abstaining;
    }

    pub(super) const fn is_abstaining(&self) -> bool {
        self.abstaining
    }

    const fn mode(&self) -> Mode {
        match self.all.len() {
            0 | 1 => Mode::Single,
            2 if self.two_node_rule && !self.suspended => Mode::Pair,
            _ => Mode::Majority,
        }
    }

    /// A quorum of these voters has renewed this node's lease.
    pub(super) fn renewed(&mut self, now: Instant) {
        self.active_since.get_or_insert(now);
    }

    /// For the model checker: see [`relative`](super::relative).
    pub(super) fn shift(&mut self, shift: &Shift) {
        self.active_since.iter_mut().for_each(|at| shift.moment(at));
    }
}
