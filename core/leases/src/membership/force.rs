//! Forcing a quorum: an operator makes the surviving nodes the only voters, without a majority's consent.
//!
//! The forced list begins a new [generation](NodeList::generation), which is later than every list that the lost nodes
//! can have committed. They stay in it as non-voters. One that returns adopts it like any later list, releases
//! everything, and is promoted like a new node. Only a majority of them that reaches no survivor can still serve.
//! That would be split brain, which the protocol cannot rule out here: the operator vouches that they are down.
//!
//! The command (`core/cluster/src/commands/force_quorum.rs`) does step 1 with the help of `force_refusal`, and then calls `force`
//! for step 2. Steps 3 and 4 are the ordinary handling of a later list.
//!
//! 1. The node waits a second, or a grant if that is longer. It refuses if it receives heartbeats from a majority or a
//!    lease holder. Then it sends three ARP or neighbour discovery probes for each address, and refuses if any is
//!    answered.
//! 2. It commits a list by itself, even if it has none or was removed, in which only it and the voters that it
//!    exchanges heartbeats with have a vote. The list's term is the time of day in seconds times 2^32, plus the node's
//!    number times 2^24, and in any case later than all terms that it knows. The bits from 24 up are the *generation*.
//!    No election reaches the next one, so the list is later than any that the lost nodes have.
//! 3. A node that adopts a list of another generation releases all addresses and begins its start-up silence again, as
//!    does the node that forces. If two nodes of a cluster hold one address, the later generation prevails.
//! 4. A lost node that returns receives the list in reply to its first heartbeat, long before its start-up silence
//!    ends. The leader promotes it like a new node.
//!
//! `list` is the list in use. `latest_list()` differs from it only on a removed node, where it is the list that omits the node.
//! A *blank* node has no committed list. A *term* is one leader's period in office, and lists are ordered by it.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;

use super::Membership;
use super::adoption::Adoption;
use crate::message::{Message, Term};
use crate::node_list::{GENERATION_SHIFT, ListVersion, NodeList};
use crate::{Effect, Leases, Member, Plant};

/// The latest time of day that counts, in 2097. A clock that is further ahead leaves room for later generations.
const SECONDS_MAX: u64 = 0xf000_0000;
/// Where the time of day begins in a term's number. The forcing node's number lies between this and [`GENERATION_SHIFT`].
const SECONDS_SHIFT: u32 = 32;
/// How many node numbers fit there.
const NODE_NUMBERS: u32 = 1 << (SECONDS_SHIFT - GENERATION_SHIFT);

/// Why a quorum is not to be forced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// This node reaches a majority of the voters.
    HasMajority,
    /// This node reaches a majority, or a lease holder, of a list that was forced.
    AlreadyForced,
    /// Another node has a lease: the one with this address, if that is known.
    ServedElsewhere(Option<IpAddr>),
    /// The cluster has removed this node, and its own configuration does not name it.
    Removed,
}

impl Membership {
    /// Why a quorum is not to be forced now; `None` if, as far as this node can tell, no node has one.
    pub fn force_refusal(&self, now: Instant, leases: &Leases) -> Option<Refusal> {
        if self.is_removed() {
            if !self.configured.contains(&self.me) {
                return Some(Refusal::Removed);
            }
            // A removed node receives no heartbeats, so it relies on the `ServedElsewhere` answers of the voters that have
            // removed it. `Membership::receive` records those.
            let mut removers = self.latest_list().voter_addresses();
            if let Some(remover) = removers.find(|voter| self.is_active_elsewhere(now, *voter)) {
                return Some(Refusal::ServedElsewhere(Some(remover)));
            }
        }

        // A node defers while it knows that nodes with another list serve. Like a removed or abstaining node it then gives
        // no vote, so the voters that it hears do not show that there is a majority.
        let defers = leases.defers_to_foreign_list(now);
        let votes = !self.is_removed() && !leases.voters.is_abstaining() && !defers;
        let has_majority = leases.lease_end().is_some() || (votes && self.hears_own_majority(now));
        let lease_holder = self.running_peers(now).find(|(_, peer)| peer.leased);
        let holder_has_same_list = lease_holder.is_some_and(|(_, peer)| peer.list_name == self.name);

        if self.list.is_forced() && (has_majority || holder_has_same_list) {
            Some(Refusal::AlreadyForced)
        } else if has_majority {
            Some(Refusal::HasMajority)
        } else if let Some((holder, _)) = lease_holder {
            Some(Refusal::ServedElsewhere(Some(*holder)))
        } else if defers {
            Some(Refusal::ServedElsewhere(None))
        } else {
            None
        }
    }

    /// Switches to a list whose only voters are this node and the voters that it exchanges heartbeats with. The start-up
    /// silence begins again, and outlasts any lease of the earlier list. The list need not be stored to be used.
    pub fn force(&mut self, now: Instant, unix_seconds: u64, leases: &mut Leases, out: &mut Vec<Effect>) {
        // If this node has been removed, it first adds itself again.
        let mut list = self.latest_list().clone();
        let me = list.admit(self.me);
        // The entries that pass keep or get a vote, and all others lose theirs.
        list.force(|entry| entry.address == self.me || (entry.votes && self.will_follow(now, entry.address)));

        let latest_term = list.version.term.max(self.promised.term).max(leases.term());
        let number = first_term(latest_term.number, unix_seconds, me);
        let term = Term { number, leader: me, incarnation: leases.incarnation };
        list.version = ListVersion { term, number: 0 };
        list.ensure_identity();

        // `Restart` releases all addresses and begins the start-up silence (step 3).
        self.activate(now, list, Adoption::Restart, leases, out);
    }

    /// Whether another node would adopt a list that this one forces, so that it can keep its vote.
    fn will_follow(&self, now: Instant, node: IpAddr) -> bool {
        // A node without a committed list follows only a leader with a lease, so it gets its vote afterwards.
        !self.is_blank()
            && !self.is_removed()
            && self.peer_with_same_list(now, node).is_some_and(|peer| peer.hears_me)
    }

    /// Whether a force lies between this node's list and `list`, so that leases of the one mean nothing under the other.
    pub(super) fn is_other_generation(&self, list: &NodeList) -> bool {
        !self.is_blank() && list.generation() != self.list.generation()
    }

    /// Whether [`Plant::ForcedListIsIgnored`] drops a host's message. Without that bug, this is always false.
    pub(super) fn planted_bug_ignores(
        &self,
        now: Instant,
        host: IpAddr,
        message: &Message,
        leases: &Leases,
    ) -> bool {
        if !leases.plants.has(Plant::ForcedListIsIgnored) {
            return false;
        }

        let own_generation = self.list.generation();
        let sender_is_later = self.peer(now, host).is_some_and(|peer| peer.generation > own_generation);
        let list_is_later =
            matches!(message, Message::NodeList { list, .. } if list.generation() > own_generation);
        sender_is_later || list_is_later
    }
}

/// The number of the first term of a new generation. It is greater than `latest_term`, the latest that `node` knows.
fn first_term(latest_term: u64, unix_seconds: u64, node: Member) -> u64 {
    // The upper half is the time of day, so that the latest force prevails even over one that this node has never
    // learnt of. If the clock is behind, the upper half still grows by one.
    let seconds = unix_seconds.min(SECONDS_MAX).max((latest_term >> SECONDS_SHIFT) + 1);

    // The node's number tells apart two forces in the same second.
    let node_bits = u64::from(node.0 % NODE_NUMBERS) << GENERATION_SHIFT;
    seconds.saturating_mul(1 << SECONDS_SHIFT) | node_bits
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A time of day in 2027.
    const NOW: u64 = 1_800_000_000;

    const fn generation(term: u64) -> u64 {
        term >> GENERATION_SHIFT
    }

    #[test]
    fn a_later_force_prevails_over_one_that_its_node_does_not_know() {
        let unknown = first_term(917, NOW, Member(2));
        let later = first_term(0, NOW + 1, Member(0));

        assert!(later > unknown + 917);
    }

    #[test]
    fn two_nodes_that_force_in_the_same_second_begin_different_generations() {
        let first = first_term(917, NOW, Member(2));
        let second = first_term(0, NOW, Member(1));

        assert_ne!(generation(first), generation(second));
    }

    #[test]
    fn a_generation_is_later_than_the_last_whatever_the_clock_says() {
        let first = first_term(917, NOW, Member(2));

        for clock in [0, NOW, u64::MAX] {
            let second = first_term(first + 5, clock, Member(0));
            let third = first_term(second, clock, Member(0));

            assert!(generation(second) > generation(first));
            assert!(third > second);
        }
    }
}
