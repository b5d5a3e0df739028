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
//! The input is each node's `Report`, from its heartbeats. `leased` says whether the node has a lease, and `lists()` (see
//! `lists.rs`) has:
//!
//! - `holds`: the addresses that are assigned to it;
//! - `offers`: those for which it has `Rank::Full`; `with_rank` returns the lists of the lower ranks;
//! - `wants`: those that an operator has moved to it.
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

/// Where operators have moved addresses, according to the nodes that want them.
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
        // This comes first, and works on a copy: all later steps read only `offers`.
        let offered_count = promote_best_ranks(&mut reports);
        let pinned = self.pinned(&reports);

        // The board has room only for the known node numbers. If two nodes report holding an address, the last one counts, so
        // the reports are sorted to make the result independent of their order.
        reports.retain(|(member, _)| (member.0 as usize) < self.node_count);
        reports.sort_by_key(|(member, _)| *member);
        let mut board = self.board(&reports, &pinned);
        self.spread(&mut board, offered_count);

        board.into_holders().filter_map(|(address, node)| Some((address, Member(node? as u32)))).collect()
    }

    /// The part of [`place`](Self::place) that does not depend on the spreading of addresses.
    pub fn place_pinned(&self, reports: &[(Member, Report)]) -> BTreeMap<IpAddr, Member> {
        let mut reports = reports.to_vec();
        promote_best_ranks(&mut reports);
        self.pinned(&reports)
    }

    /// A board with what each node holds and offers. A pinned address is offered by its node alone, so any algorithm puts it there.
    fn board(&self, reports: &[(Member, Report)], pinned: &BTreeMap<IpAddr, Member>) -> Board {
        let mut known = all_offers(reports);
        for (_, report) in reports {
            known.merge(&report.lists().holds);
        }

        let mut board = Board::new(self.node_count, known.into_iter(), self.takeover);
        for (member, report) in reports {
            let node = member.0 as usize;
            for address in &report.lists().holds {
                board.claim(node, *address);
            }

            if report.leased {
                for address in &report.lists().offers {
                    if pinned.get(address).is_none_or(|target| target == member) {
                        board.offer(node, *address);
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

        match self.algorithm {
            // The empty lists are CTDB's configured home nodes and its forced receivers, which only its takeover runs use.
            Algorithm::Deterministic => deterministic::run(board, &[]),
            // CTDB's algorithm of this name would never come to rest: where offers differ it may undo its last result, and every
            // move causes another placement.
            Algorithm::NonDeterministic => even_numbers::run(board, no_failback),
            Algorithm::Lcp2 => lcp2::run(board, &[], no_failback),
        }
    }

    /// The addresses that may be on one node only, and that node.
    fn pinned(&self, reports: &[(Member, Report)]) -> BTreeMap<IpAddr, Member> {
        let mut pinned = BTreeMap::new();
        for group in self.groups() {
            if let Some(target) = self.node_for(&group, reports) {
                pinned.extend(group.iter().map(|preference| (preference.address, target)));
            }
        }

        // An operator can also move an address that has no preference, and is therefore in none of the groups.
        for (address, target) in self.manual {
            let can_serve = reports.iter().any(|(member, report)| {
                member == target && report.leased && report.lists().offers.contains(address)
            });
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
    fn node_for(&self, group: &[&Preference], reports: &[(Member, Report)]) -> Option<Member> {
        // Only an operator can pin a single address that prefers no node.
        let manual = group.iter().find_map(|preference| self.manual.get(&preference.address)).copied();
        let is_unconstrained = matches!(group, [preference] if preference.nodes.is_empty());
        if is_unconstrained && manual.is_none() {
            return None;
        }

        let candidates = Candidates::for_group(group, reports);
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
            .filter_map(|node| (self.number_of)(*node))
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

/// The nodes that could serve a whole group, with their reports.
struct Candidates<'a>(Vec<&'a (Member, Report)>);

impl<'a> Candidates<'a> {
    fn for_group(group: &[&Preference], reports: &'a [(Member, Report)]) -> Self {
        // An address that no node offers is no reason to split its group.
        let required: Vec<IpAddr> = group
            .iter()
            .map(|preference| preference.address)
            .filter(|address| reports.iter().any(|(_, report)| report.lists().offers.contains(address)))
            .collect();

        let candidates = reports.iter().filter(|(_, report)| {
            report.leased && required.iter().all(|address| report.lists().offers.contains(address))
        });
        Self(candidates.collect())
    }

    fn contains(&self, wanted: Member) -> bool {
        self.0.iter().any(|(member, _)| *member == wanted)
    }

    /// The candidate that holds the most addresses of the group, if any holds one. Of equals, the last is chosen.
    fn main_holder(&self, group: &[&Preference]) -> Option<Member> {
        let held_counts = self.0.iter().map(|(member, report)| {
            let held = group.iter().filter(|preference| report.lists().holds.contains(&preference.address));
            (*member, held.count())
        });
        let (member, _) = held_counts.filter(|(_, count)| *count > 0).max_by_key(|(_, count)| *count)?;
        Some(member)
    }

    /// The candidate that holds the fewest addresses. Of equals, the one with the lowest number is chosen.
    fn least_loaded(&self) -> Option<Member> {
        let (member, _) =
            self.0.iter().min_by_key(|(member, report)| (report.lists().holds.len(), *member))?;
        Some(*member)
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
                let own = lists.with_rank(rank).iter().copied().filter(|address| promoted.contains(address));
                let own: Addresses = own.collect();
                // The lists are shared with the caller's reports, so this copies them.
                Arc::make_mut(lists).set_rank(Rank::Full, &own);
            }
        }
        offered.merge(&promoted);
    }
    offered.len()
}
