//! The *voters*, whose grants and votes count, how many of them make a *quorum*, and how a running node switches to others.
//!
//! The protocol is safe because any two majorities of the voters share a node. A change of the voters preserves that:
//!
//! 1. It adds or removes one voter, so every majority of the old set still shares a node with every majority of the new one.
//! 2. The next change waits until the new set is *settled*. Once a quorum of it has renewed this node's lease, those voters
//!    have left the old set, which can then grant no lease. One longest grant later, all of its leases have expired.
//! 3. Until then a removed voter may still have a lease. The voters are *changing*: no address moves, and no leader is elected.
//!
//! With `standin.toml`, [`Membership`](super::membership::Membership) chooses each set, and follows the first two rules.
//! Without it, the CTDB machine calls [`Leases::step_voters`], which does.
//!
//! A change touches these other parts of `Leases`:
//!
//! - `lease` has the grants that this node has received, and `grants` those that it has given.
//! - `quarantine` is the start-up silence, in which a node that has forgotten its grants gives none.
//! - `start_incarnation` gives up the lease and releases the addresses.
//!
//! `Membership::configure_leases` calls `set_pair` and `set_abstaining`, and `heartbeat.rs` calls `renewed`.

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

/// The voters that this node currently uses.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Voters {
    /// The voters, in ascending order.
    all: Vec<Member>,
    /// Whether either of exactly two voters is a quorum, unless the rule is `suspended`. It is fixed at the start.
    two_node_rule: bool,
    /// Whether that rule is suspended, because two voters are only a stage of a change.
    suspended: bool,
    /// Whether this node neither gives nor counts grants, because these may not be the cluster's current voters.
    abstaining: bool,
    /// Whether the voters count as changing until this set is settled. It is not cleared then: see `voters_are_changing`.
    changed: bool,
    /// When a quorum of this set first renewed this node's lease. The set is settled one longest grant later.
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
        let mentioned = self.voters.all.iter().chain(wanted).copied();
        let differing = mentioned.filter(|member| self.voters.contains(*member) != wanted.contains(member));
        let Some(member) = differing.min() else { return false };

        if !self.lease.is_held() {
            // Without a lease, nothing shows that a majority shares this node's list. So it adopts the new one as if it had
            // just started.
            self.voters = Voters::new(wanted.clone(), self.voters.two_node_rule);
            self.quarantine.restart(now);

            let mut released = Vec::new();
            self.start_incarnation(&mut released);
            assert!(released.is_empty(), "no address is served without a lease");
            return true;
        }

        // A node with a lease never adds or removes itself.
        if !self.voters_are_settled(now) || member == self.me {
            return false;
        }

        let mut voters = self.voters.all.clone();
        match voters.binary_search(&member) {
            Ok(index) => {
                voters.remove(index);
            }
            Err(index) => voters.insert(index, member),
        }
        // The planted bug, which only tests enable, skips the intermediate sets.
        if self.plants.has(Plant::TwoVotersAtOnce) {
            voters = wanted.iter().copied().collect();
        }

        self.switch_voters(now, voters);
        self.voters.changed = true;
        true
    }

    /// Adopts the voters, in ascending order, of a committed node list that continues the current one. The lease carries over.
    pub(super) fn continue_with_voters(&mut self, now: Instant, voters: Vec<Member>) {
        // A voter that an earlier list has removed may still have a lease too.
        let removes_voter = self.voters.all.iter().any(|voter| voters.binary_search(voter).is_err());
        self.voters.changed = removes_voter || self.voters_are_changing(now);
        self.switch_voters(now, voters);
    }

    /// Adopts the voters, in ascending order, of a committed node list that does not continue the current one. This node
    /// starts over with the number `me`, even if no number has changed.
    pub(super) fn start_over_with_voters(
        &mut self,
        now: Instant,
        me: Member,
        voters: Vec<Member>,
        out: &mut Vec<Effect>,
    ) {
        self.start_over_as(now, me, out);
        self.voters.changed = false;
        self.switch_voters(now, voters);
    }

    /// Releases all addresses, forgets everything that refers to nodes by their numbers, and takes the number `me`.
    fn start_over_as(&mut self, now: Instant, me: Member, out: &mut Vec<Effect>) {
        // If this node leads, it steps down.
        self.resign(out);
        self.start_incarnation(out);
        // Addresses that have stayed on the host, fenced, after an earlier lease must go too.
        self.holdings.release_kept(out);

        self.me = me;
        self.peers = Peers::default();
        self.grants = Grants::default();
        self.election.forget_terms();

        // The node has forgotten its grants as in a restart, so it must be silent until all of them have expired.
        self.quarantine.restart(now);
        let silence_end = self.quarantine.end(&self.timing);
        assert!(silence_end >= now + self.longest_grant(), "the silence outlasts the forgotten grants");
    }

    /// Whether all leases granted by an earlier set of voters have expired.
    pub(super) fn voters_are_settled(&self, now: Instant) -> bool {
        self.voters.active_since.is_some_and(|since| now >= since + with_drift(self.longest_grant()))
    }

    /// Whether a removed voter may still have a lease.
    pub(super) fn voters_are_changing(&self, now: Instant) -> bool {
        self.voters.changed && !self.voters_are_settled(now)
    }

    /// Replaces the voters. The current lease keeps its end, but only the new voters can renew it.
    fn switch_voters(&mut self, now: Instant, voters: Vec<Member>) {
        // The end of the lease depends on the size of the quorum, so it is read while the old voters still apply. It is capped
        // at one lease from now, because it may have been carried over from a longer timing.
        let lease_end = self.lease_end().map(|end| end.min(now + self.timing.lease));

        self.voters.all = voters;
        self.voters.active_since = None;

        // Grants, votes and confirmations of the old voters must not add up with those of the new ones.
        self.lease.carry_over(lease_end);
        self.election.discard_tallies();

        // The new voters are asked at once, so that they can renew the lease before it ends.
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

    /// The voters, in ascending order.
    pub(super) fn all(&self) -> &[Member] {
        &self.all
    }

    #[inline]
    pub(super) fn contains(&self, member: Member) -> bool {
        // A voter's number is usually its index, which saves the search. Numbers have gaps only after a node has been removed.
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

    /// Sets whether this node neither gives nor counts grants, because these may not be the cluster's current voters.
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

    /// Records that a quorum of these voters has renewed this node's lease.
    pub(super) fn renewed(&mut self, now: Instant) {
        self.active_since.get_or_insert(now);
    }

    /// Shifts the times for the model checker: see [`relative`](super::relative).
    pub(super) fn shift(&mut self, shift: &Shift) {
        if let Some(since) = &mut self.active_since {
            shift.moment(since);
        }
    }
}
