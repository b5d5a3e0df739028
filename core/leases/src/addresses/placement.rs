//! The leader's decision: which node should hold each address.
//!
//! The result is only a goal. The leader assigns an address to its new node after the former holder has released it or has lost
//! its lease, so a mistake here cannot put an address on two hosts.
//!
//! [`Policy::place`] works from the nodes' reports, in three steps:
//!
//! 1. For each address, only the nodes with a lease and the highest [rank](crate::ranks) compete. They are said to *offer* it.
//! 2. Manual moves, preferences and groups *pin* an address to one of those nodes.
//! 3. All other addresses are [spread](super::spread) over the nodes that offer them.
//!
//! This file keeps no state. Its input is the `Report` in each node's heartbeats; steps 2 and 3 read only a `Node` from it.
//!
//! The callers build a `Policy` for each placement: `placement/rules.rs` in `core/cluster`, and
//! `machine/who_serves/placement.rs` in `core/ctdb`. A `Member` is a node's number, and also its column on the `Board`, the
//! table that the spreading algorithms rearrange.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use super::spread::{Algorithm, Board, deterministic, even_numbers, lcp2};
use crate::Member;
use crate::message::{Addresses, Lists, Report};
use crate::ranks::Rank;

/// With more addresses than this only their numbers are evened out: the other algorithms would stall the leader.
const ALGORITHM_ADDRESSES_MAX: usize = 500;

/// Where one address should be.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Preference {
    /// The address.
    pub address: IpAddr,
    /// The own addresses of the nodes that it prefers, the best first.
    pub nodes: Vec<IpAddr>,
    /// Addresses of one group are served by one node.
    pub group: Option<String>,
}

/// Everything beside the nodes' reports that decides where addresses go.
pub struct Policy<'a> {
    /// The preferred nodes and the group of each address that has any.
    pub preferences: &'a [Preference],
    /// Where operators have moved addresses: see [`manual_moves`].
    pub manual: &'a BTreeMap<IpAddr, Member>,
    /// One more than the highest node number.
    pub node_count: usize,
    /// Finds the number of a node by its own address, as a [`Preference`] names it.
    pub number_of: &'a dyn Fn(IpAddr) -> Option<Member>,
    /// How addresses without a preference are distributed.
    pub algorithm: Algorithm,
    /// Whether addresses are assigned at all.
    pub takeover: bool,
    /// Whether a served address may move to a preferred node, or for balance.
    pub failback: bool,
}

/// What a node has reported, once `promote_best_ranks` has been applied.
struct Node<'a> {
    member: Member,
    has_lease: bool,
    /// The addresses that are assigned to it.
    holds: &'a Addresses,
    /// The addresses for which it has the full rank. They count only if it has a lease.
    offers: &'a Addresses,
}

impl<'a> Node<'a> {
    fn from_reports(reports: &'a [(Member, Report)]) -> Vec<Self> {
        let nodes = reports.iter().map(|(member, report)| {
            let Lists { holds, offers, .. } = report.lists();
            Self { member: *member, has_lease: report.leased, holds, offers }
        });
        nodes.collect()
    }

    /// Its column on the `Board`.
    const fn column(&self) -> usize {
        self.member.0 as usize
    }
}

/// Where operators have moved addresses, according to the reports: a node *wants* the addresses that were moved to it.
pub fn manual_moves(reports: &[(Member, Report)]) -> BTreeMap<IpAddr, Member> {
    let mut completed = BTreeMap::new();
    let mut pending = BTreeMap::new();
    for (member, report) in reports {
        let Lists { wants, holds, .. } = report.lists();
        for address in wants {
            let moves = if holds.contains(address) { &mut completed } else { &mut pending };
            moves.insert(*address, *member);
        }
    }

    // If two nodes want an address, the later command has named the one that does not hold it yet, so that one wins.
    let mut moves = completed;
    moves.extend(pending);
    moves
}

impl Policy<'_> {
    /// The node that should hold each address, among those that have reported. Addresses that none can serve are absent.
    pub fn place(&self, reports: &[(Member, Report)]) -> BTreeMap<IpAddr, Member> {
        let mut reports = reports.to_vec();
        let offered_count = promote_best_ranks(&mut reports);
        let mut nodes = Node::from_reports(&reports);
        let pinned = self.pinned(&nodes);

        // The board has room only for the known node numbers. If two nodes report holding an address, the last one counts, so
        // the nodes are sorted to make the result independent of the order of their reports.
        nodes.retain(|node| node.column() < self.node_count);
        nodes.sort_by_key(|node| node.member);
        let mut board = self.board(&nodes, &pinned);
        self.spread(&mut board, offered_count);

        board.into_holders().filter_map(|(address, column)| Some((address, Member(column? as u32)))).collect()
    }

    /// The part of [`place`](Self::place) that does not depend on the spreading of addresses.
    pub fn place_pinned(&self, reports: &[(Member, Report)]) -> BTreeMap<IpAddr, Member> {
        let mut reports = reports.to_vec();
        promote_best_ranks(&mut reports);
        self.pinned(&Node::from_reports(&reports))
    }

    /// A board with what each node holds and offers. A pinned address is offered by its node alone, so any algorithm puts it there.
    fn board(&self, nodes: &[Node<'_>], pinned: &BTreeMap<IpAddr, Member>) -> Board {
        let mut known = Addresses::new();
        for node in nodes {
            if node.has_lease {
                known.merge(node.offers);
            }
        }
        for node in nodes {
            known.merge(node.holds);
        }

        let mut board = Board::new(self.node_count, known.into_iter(), self.takeover);
        for node in nodes {
            for address in node.holds {
                board.claim(node.column(), *address);
            }

            if node.has_lease {
                for address in node.offers {
                    let is_pinned_elsewhere =
                        pinned.get(address).is_some_and(|target| *target != node.member);
                    if !is_pinned_elsewhere {
                        board.offer(node.column(), *address);
                    }
                }
            }
        }
        board
    }

    /// Rearranges the board with the configured algorithm.
    fn spread(&self, board: &mut Board, offered_count: usize) {
        let no_failback = !self.failback;
        if offered_count > ALGORITHM_ADDRESSES_MAX {
            even_numbers::run(board, no_failback);
            return;
        }

        // Only CTDB's takeover runs have these.
        let configured_homes = &[];
        let forced_receivers = &[];
        match self.algorithm {
            Algorithm::Deterministic => deterministic::run(board, configured_homes),
            // CTDB's algorithm of this name would never come to rest: where offers differ it may undo its last result, and every
            // move causes another placement.
            Algorithm::NonDeterministic => even_numbers::run(board, no_failback),
            Algorithm::Lcp2 => lcp2::run(board, forced_receivers, no_failback),
        }
    }

    /// The addresses that may be on one node only, and that node.
    fn pinned(&self, nodes: &[Node<'_>]) -> BTreeMap<IpAddr, Member> {
        let mut pinned = BTreeMap::new();
        for group in self.groups() {
            if let Some(target) = self.node_for(&group, nodes) {
                pinned.extend(group.iter().map(|preference| (preference.address, target)));
            }
        }

        // An operator can also move an address that has no preference, and is therefore in none of the groups.
        for (address, target) in self.manual {
            let can_serve = nodes
                .iter()
                .any(|node| node.member == *target && node.has_lease && node.offers.contains(address));
            if can_serve {
                // An entry that exists already is that of the address's group, which must stay together.
                pinned.entry(*address).or_insert(*target);
            }
        }
        pinned
    }

    /// The preferences by group, in the order of their first addresses. An address without a group forms its own, but is left
    /// out if it prefers no node and was not moved by hand.
    fn groups(&self) -> Vec<Vec<&Preference>> {
        let mut groups: Vec<Vec<&Preference>> = Vec::new();
        let mut index_by_name = BTreeMap::new();
        for preference in self.preferences {
            if let Some(name) = &preference.group {
                let index = *index_by_name.entry(name).or_insert(groups.len());
                match groups.get_mut(index) {
                    Some(group) => group.push(preference),
                    None => groups.push(Vec::from([preference])),
                }
            } else if !preference.nodes.is_empty() || self.manual.contains_key(&preference.address) {
                groups.push(Vec::from([preference]));
            }
        }
        groups
    }

    /// The node that a group is pinned to, or `None` if its addresses are spread with the others.
    fn node_for(&self, group: &[&Preference], nodes: &[Node<'_>]) -> Option<Member> {
        // Only an operator can pin a single address that prefers no node.
        let manual = group.iter().find_map(|preference| self.manual.get(&preference.address)).copied();
        let is_unconstrained = matches!(group, [preference] if preference.nodes.is_empty());
        if is_unconstrained && manual.is_none() {
            return None;
        }

        let candidates = Candidates::for_group(group, nodes);
        if let Some(target) = manual
            && candidates.contains(target)
        {
            return Some(target);
        }
        if is_unconstrained {
            return None;
        }

        let holder = candidates.main_holder(group);
        let preferred = group
            .iter()
            .flat_map(|preference| &preference.nodes)
            .filter_map(|own_address| (self.number_of)(*own_address))
            .find(|member| candidates.contains(*member));
        // Without failback a served group stays where it is, and the preference only places one that no candidate holds.
        let chosen = if self.failback { preferred.or(holder) } else { holder.or(preferred) };

        // Spreading would split a group of several addresses, so such a group is pinned even if it has no reason to go anywhere.
        if chosen.is_none() && group.len() > 1 {
            return candidates.least_loaded();
        }
        chosen
    }
}

/// The nodes that could serve a whole group.
struct Candidates<'a>(Vec<&'a Node<'a>>);

impl<'a> Candidates<'a> {
    fn for_group(group: &[&Preference], nodes: &'a [Node<'a>]) -> Self {
        // An address that no node offers is no reason to split its group.
        let required: Vec<IpAddr> = group
            .iter()
            .map(|preference| preference.address)
            .filter(|address| nodes.iter().any(|node| node.offers.contains(address)))
            .collect();

        let candidates = nodes
            .iter()
            .filter(|node| node.has_lease && required.iter().all(|address| node.offers.contains(address)));
        Self(candidates.collect())
    }

    fn contains(&self, member: Member) -> bool {
        self.0.iter().any(|node| node.member == member)
    }

    /// The candidate that holds the most addresses of the group, if any holds one. Of equals, the last is chosen.
    fn main_holder(&self, group: &[&Preference]) -> Option<Member> {
        let held_counts = self.0.iter().map(|node| {
            let held = group.iter().filter(|preference| node.holds.contains(&preference.address));
            (node.member, held.count())
        });
        let (member, _) = held_counts.filter(|(_, count)| *count > 0).max_by_key(|(_, count)| *count)?;
        Some(member)
    }

    /// The candidate that holds the fewest addresses. Of equals, the one with the lowest number is chosen.
    fn least_loaded(&self) -> Option<Member> {
        let node = self.0.iter().min_by_key(|node| (node.holds.len(), node.member))?;
        Some(node.member)
    }
}

/// The addresses for which any node with a lease has the full rank.
fn all_offers(reports: &[(Member, Report)]) -> Addresses {
    let mut offered = Addresses::new();
    for (_, report) in reports {
        if report.leased {
            offered.merge(&report.lists().offers);
        }
    }
    offered
}

/// Where no node has the full rank for an address, gives it to the nodes with the highest rank that there is. The later steps
/// then need to look only at `offers`. Returns how many addresses are offered afterwards.
fn promote_best_ranks(reports: &mut [(Member, Report)]) -> usize {
    let mut offered = all_offers(reports);
    // Highest first, so that an address that one rank has promoted is not promoted for a lower one.
    for rank in [Rank::LastResort, Rank::Impaired, Rank::CutOff, Rank::Useless] {
        // These are the addresses for which this rank is the highest.
        let promoted: Addresses = reports
            .iter()
            .filter(|(_, report)| report.leased)
            .flat_map(|(_, report)| report.lists().with_rank(rank))
            .filter(|address| !offered.contains(*address))
            .copied()
            .collect();
        if promoted.is_empty() {
            continue;
        }

        for (_, report) in &mut *reports {
            if report.leased
                && let Some(lists) = &mut report.lists
            {
                let with_this_rank = lists.with_rank(rank).iter().copied();
                let promoted_here: Addresses =
                    with_this_rank.filter(|address| promoted.contains(address)).collect();
                // The lists are shared with the caller's reports, so this copies them.
                Arc::make_mut(lists).set_rank(Rank::Full, &promoted_here);
            }
        }
        offered.merge(&promoted);
    }
    offered.len()
}
