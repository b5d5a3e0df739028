//! Computes the *plan*: which addresses each node may hold now, given what all nodes may have.
//!
//! The rule to preserve: a node gets an address that it is not assigned already only if no other node may have it. An address
//! therefore moves in two plans. The first gives it to nobody, so that its holder releases it. Once the holder has reported
//! that, the next gives it to the new node.
//!
//! These functions have no state. `assignments.rs` calls them whenever the leader's goal or its knowledge has changed, checks
//! the rule, and sends each node its part. A node releases every address that its part lacks.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;

use crate::Member;
use crate::message::Addresses;

/// The addresses that each node may hold now. A node without an entry may hold none.
pub(super) type Plan = SortedMap<Member, Addresses>;

/// A node, with all addresses that it may have.
pub(super) struct Holder<'a> {
    pub(super) member: Member,
    /// The addresses that it holds, or will hold if an assignment that is on its way arrives.
    pub(super) assigned: &'a Addresses,
    /// The addresses that are no longer assigned to it, but that it has not released yet.
    pub(super) releasing: &'a Addresses,
}

/// An address that a node may have.
struct Claim {
    address: IpAddr,
    member: Member,
    /// True if the address is assigned to the node; false if the node is releasing it.
    is_assigned: bool,
}

/// The next step towards the `goal`, which names a node for each address.
///
/// This is safe only if `holders` includes every node that may have an address.
pub(super) fn towards_goal<'a>(
    goal: &BTreeMap<IpAddr, Member>,
    holders: impl Iterator<Item = Holder<'a>>,
) -> Plan {
    let claims = sorted_claims(holders);
    let mut by_address = claims.chunk_by(is_same_address).peekable();

    // The goal and the claims are both sorted by address, so one pass matches them.
    let mut plan: SortedMap<Member, Vec<IpAddr>> = SortedMap::new();
    for (&address, &target) in goal {
        // An address that the goal lacks is assigned to nobody, so its holder releases it.
        while by_address.next_if(|claims| claims[0].address < address).is_some() {}

        let claims = by_address.next_if(|claims| claims[0].address == address).unwrap_or_default();
        if let Some(holder) = next_holder(claims, target) {
            plan.entry(holder).or_default().push(address);
        }
    }
    into_plan(plan)
}

/// The plan in which no node gets another address: each keeps those that it is assigned and that no other holder has.
pub(super) fn without_moves<'a>(holders: impl Iterator<Item = Holder<'a>>) -> Plan {
    let mut plan: SortedMap<Member, Vec<IpAddr>> = SortedMap::new();
    for claims in sorted_claims(holders).chunk_by(is_same_address) {
        let first = &claims[0];
        if first.is_assigned && all_belong_to(claims, first.member) {
            plan.entry(first.member).or_default().push(first.address);
        }
    }
    into_plan(plan)
}

/// The node that may hold an address now, given all `claims` to it and the `target` that the goal names for it. `None` if
/// nobody may, because the address has to be released first.
fn next_holder(claims: &[Claim], target: Member) -> Option<Member> {
    // No other node may have the address. This is the only case in which a node gets one that it was not assigned before.
    if all_belong_to(claims, target) {
        return Some(target);
    }

    // The target has it already and keeps it. The other holders' assignments lack it, so they release it.
    if claims.iter().any(|claim| claim.is_assigned && claim.member == target) {
        return Some(target);
    }

    // One other node has it. The target waits until that node reports that it has released it.
    // `claims` is not empty here, or the first case would have applied.
    if all_belong_to(claims, claims[0].member) {
        return None;
    }

    // Several nodes have it, as after a pair's split. It stays with the first until the others have released it.
    claims.iter().find(|claim| claim.is_assigned).map(|claim| claim.member)
}

/// Whether no node but `member` has any of these claims. That is also so if there are none.
fn all_belong_to(claims: &[Claim], member: Member) -> bool {
    claims.iter().all(|claim| claim.member == member)
}

/// The claims of all holders, sorted by address and then in the order of the holders. A holder's assigned claim comes first.
fn sorted_claims<'a>(holders: impl Iterator<Item = Holder<'a>>) -> Vec<Claim> {
    let mut claims = Vec::new();
    for Holder { member, assigned, releasing } in holders {
        claims.extend(assigned.iter().map(|&address| Claim { address, member, is_assigned: true }));
        claims.extend(releasing.iter().map(|&address| Claim { address, member, is_assigned: false }));
    }

    // A stable sort merges the nodes' sorted lists, and keeps the claims to each address in the order of the nodes.
    claims.sort_by_key(|claim| claim.address);
    claims
}

fn is_same_address(claim: &Claim, next: &Claim) -> bool {
    claim.address == next.address
}

/// Turns each node's list of addresses into a set.
fn into_plan(lists: SortedMap<Member, Vec<IpAddr>>) -> Plan {
    lists.into_iter().map(|(member, addresses)| (member, addresses.into_iter().collect())).collect()
}
