//! Forcing a quorum: an operator makes the surviving nodes the only voters, without a majority's consent.
//!
//! The forced list begins a new [generation](NodeList::generation), which is later than every list that the lost nodes
//! can have committed. They stay in it as non-voters. One that returns adopts it like any later list, releases
//! everything, and is promoted like a new node. Only a majority of them that reaches no survivor can still serve.
//!
//! The first step is in the cluster machine's `commands/force_quorum.rs`.
//!
//! 1. The node waits a second, or a grant if that is longer. It refuses if it receives heartbeats from a majority or a
//!    lease holder. Then it sends three ARP or neighbour discovery probes for each address, and refuses if any is
//!    answered.
//! 2. It commits a list by itself, even if it is blank or was removed, in which only it and the voters that it
//!    exchanges heartbeats with have a vote. The list's term is the time of day in seconds times 2^32, plus the node's
//!    number times 2^24, and in any case later than all terms that it knows. The bits from 24 up are the *generation*.
//!    No election reaches the next one, so the list is later than any that the lost nodes have.
//! 3. A node that adopts a list of another generation releases all addresses and begins its start-up silence again, as
//!    does the node that forces. If two nodes of a cluster hold one address, the later generation prevails.
//! 4. A lost node that returns receives the list in reply to its first heartbeat, long before its start-up silence
//!    ends. The leader promotes it like a new node.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;

use super::Membership;
use super::adoption::Adoption;
use crate::message::{Message, Term};
use crate::node_list::{GENERATION_SHIFT, Identity, ListVersion, NodeList};
use crate::{Effect, Leases, Member, Plant};

/// The latest time of day that counts, in 2097. A clock that is further ahead leaves room for later generations.
const SECONDS_MAX: u64 = 0xf000_0000;

/// Why a quorum is not to be forced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// This node reaches a majority of the voters.
    HasMajority,
    /// It reaches a majority, or a lease holder, of a list that was forced.
    AlreadyForced,
    /// Another node has a lease: the one with this address, if that is known.
    ServedElsewhere(Option<IpAddr>),
    /// The cluster has removed this node, and its own configuration does not name it.
    Removed,
}

impl Membership {
    /// Why a quorum is not to be forced now; `None` if, as far as this node can tell, no node has one.
    pub fn force_refusal(&self, now: Instant, leases: &Leases) -> Option<Refusal> {
        let votes =
            !self.is_removed() && !leases.voters.is_abstaining() && !leases.defers_to_foreign_list(now);
        let has_majority = leases.lease_end().is_some() || votes && self.hears_own_majority(now);
        let mut members = self.latest().voter_addresses().filter(|_| self.is_removed());
        let remover = members.find(|node| self.says_it_is_active(now, *node));
        let leased = self.peers.keys().find_map(|node| {
            self.peer(now, *node).filter(|peer| peer.leased).map(|peer| (*node, peer.list == self.name))
        });
        let is_served = has_majority || leased.is_some_and(|(_, same_list)| same_list);
        match leased {
            _ if self.is_removed() && !self.configured.contains(&self.me) => Some(Refusal::Removed),
            _ if remover.is_some() => Some(Refusal::ServedElsewhere(remover)),
            _ if is_served && self.list.is_forced() => Some(Refusal::AlreadyForced),
            _ if has_majority => Some(Refusal::HasMajority),
            Some((node, _)) => Some(Refusal::ServedElsewhere(Some(node))),
            None => leases.defers_to_foreign_list(now).then_some(Refusal::ServedElsewhere(None)),
        }
    }

    /// Switches to a list whose only voters are this node and the voters that it exchanges heartbeats with. The start-up
    /// silence begins again, and outlasts any lease of the earlier list. The list need not be stored to be used.
    pub fn force(&mut self, now: Instant, unix_seconds: u64, leases: &mut Leases, out: &mut Vec<Effect>) {
        // A node without a committed list follows only a leader with a lease, so it gets its vote afterwards.
        let follows = |node: IpAddr| {
            !self.is_blank()
                && !self.is_removed()
                && self.peer(now, node).is_some_and(|peer| peer.list == self.name && peer.hears_me)
        };
        let mut list = self.latest().clone();
        let me = list.admit(self.me);
        list.force(|entry| entry.address == self.me || entry.votes && follows(entry.address));
        let latest = list.made.term.max(self.promised.term).max(leases.term());
        let number = first_term(latest.number, unix_seconds, me);
        list.made = ListVersion { term: Term { number, leader: me, life: leases.incarnation }, number: 0 };
        list.identity = list.identity.or_else(|| Some(Identity::of_first(&list)));
        self.activate(now, list, Adoption::Restart, leases, out);
    }

    /// Whether a force lies between this node's list and `list`, so that leases of the one mean nothing under the other.
    pub(super) fn is_other_generation(&self, list: &NodeList) -> bool {
        !self.is_blank() && list.generation() != self.list.generation()
    }

    /// Whether a planted bug drops a host's message.
    pub(super) fn ignores(&self, now: Instant, host: IpAddr, message: &Message, leases: &Leases) -> bool {
        let own = self.list.generation();
        leases.plants.has(Plant::ForcedListIsIgnored)
            && (self.peer(now, host).is_some_and(|peer| peer.generation > own)
                || matches!(message, Message::Nodes { list, .. } if list.generation() > own))
    }
}

/// The first term of a new generation. Its upper half is the time of day, so that the latest force prevails even over one
/// that this node has never learnt of. The node's number tells apart two in the same second.
fn first_term(latest: u64, unix_seconds: u64, node: Member) -> u64 {
    let seconds = unix_seconds.min(SECONDS_MAX).max((latest >> 32) + 1);
    seconds.saturating_mul(1 << 32) | u64::from(node.0 % 256) << GENERATION_SHIFT
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_generation_is_later_than_the_last_whatever_the_clock_says() {
        let first = first_term(917, 1_800_000_000, Member(2));
        assert!(first_term(0, 1_800_000_001, Member(0)) > first + 917);
        assert_ne!(first_term(0, 1_800_000_000, Member(1)) >> GENERATION_SHIFT, first >> GENERATION_SHIFT);
        for clock in [0, 1_800_000_000, u64::MAX] {
            let second = first_term(first + 5, clock, Member(0));
            assert!(second >> GENERATION_SHIFT > first >> GENERATION_SHIFT);
            assert!(first_term(second, clock, Member(0)) > second);
        }
    }
}
