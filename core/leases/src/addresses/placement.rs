//! The leader's decision: which node should hold each address.
//!
//! Manual moves, preferences and groups pin an address to one node. All other addresses are [spread](super::spread)
//! over the nodes that offer them.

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
    /// The nodes it prefers, the best first.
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
    pub numbers: usize,
    /// The number of the node with an address.
    pub number_of: &'a dyn Fn(IpAddr) -> Option<Member>,
    /// How addresses without a preference are distributed.
    pub algorithm: Algorithm,
    /// Whether addresses are assigned at all.
    pub takeover: bool,
    /// Whether a served address may move to a preferred node, or for balance.
    pub failback: bool,
}

/// Where operators have moved addresses. Of two nodes that claim one, the later move went to the one that does not hold
/// it yet.
pub fn manual_moves(reports: &[(Member, Report)]) -> BTreeMap<IpAddr, Member> {
    let mut moves: Vec<(bool, IpAddr, Member)> = Vec::new();
    for (member, report) in reports {
        let Lists { wants, holds, .. } = report.lists();
        moves.extend(wants.iter().map(|address| (!holds.contains(address), *address, *member)));
    }
    moves.sort_by_key(|(pending, ..)| *pending);
    moves.into_iter().map(|(_, address, member)| (address, member)).collect()
}

impl Policy<'_> {
    /// The node that should hold each address, among those that have reported. Addresses that none can serve are absent.
    pub fn place(&self, reports: &[(Member, Report)]) -> BTreeMap<IpAddr, Member> {
        let (mut reports, offered) = with_best_ranks(reports);
        let pinned = self.pinned(&reports);
        reports.retain(|(member, _)| (member.0 as usize) < self.numbers);
        reports.sort_by_key(|(member, _)| *member);
        let mut known = all_offers(&reports);
        reports.iter().for_each(|(_, report)| known.merge(&report.lists().holds));
        let mut board = Board::new(self.numbers, known.into_iter(), self.takeover);
        for (member, report) in &reports {
            let node = member.0 as usize;
            report.lists().holds.iter().for_each(|address| board.claim(node, *address));
            let allowed = offers(report).filter(|address| pinned.get(*address).is_none_or(|to| to == member));
            allowed.for_each(|address| board.offer(node, *address));
        }
        match self.algorithm {
            _ if offered > ALGORITHM_ADDRESSES_MAX => even_numbers::run(&mut board, !self.failback),
            Algorithm::Deterministic => deterministic::run(&mut board, &[]),
            // Where offers differ, CTDB's algorithm may undo its last result, and every move causes another placement.
            Algorithm::NonDeterministic => even_numbers::run(&mut board, !self.failback),
            Algorithm::Lcp2 => lcp2::run(&mut board, &[], !self.failback),
        }
        board.into_holders().filter_map(|(address, node)| Some((address, Member(node? as u32)))).collect()
    }

    /// The part of [`place`](Self::place) that does not depend on the spreading of addresses.
    pub fn place_pinned(&self, reports: &[(Member, Report)]) -> BTreeMap<IpAddr, Member> {
        self.pinned(&with_best_ranks(reports).0)
    }

    /// The addresses that may be on one node only, and that node.
    fn pinned(&self, reports: &[(Member, Report)]) -> BTreeMap<IpAddr, Member> {
        let mut pinned = BTreeMap::new();
        for group in self.groups() {
            if let Some(to) = self.node_for(&group, reports) {
                pinned.extend(group.iter().map(|one| (one.address, to)));
            }
        }
        for (address, to) in self.manual {
            let can_serve = |(member, report): &(Member, Report)| {
                member == to && report.leased && report.lists().offers.contains(address)
            };
            if reports.iter().any(can_serve) {
                pinned.entry(*address).or_insert(*to);
            }
        }
        pinned
    }

    /// The preferences by group, in the order of their first addresses. An address without a group forms its own.
    /// It is left out if it prefers no node and was not moved by hand.
    fn groups(&self) -> Vec<Vec<&Preference>> {
        let mut groups: Vec<Vec<&Preference>> = Vec::new();
        let mut indices = BTreeMap::new();
        let may_be_pinned = |one: &&Preference| {
            one.group.is_some() || !one.nodes.is_empty() || self.manual.contains_key(&one.address)
        };
        for one in self.preferences.iter().filter(may_be_pinned) {
            let index = one.group.as_ref().map(|name| *indices.entry(name).or_insert(groups.len()));
            match index.and_then(|index| groups.get_mut(index)) {
                Some(group) => group.push(one),
                None => groups.push(Vec::from([one])),
            }
        }
        groups
    }

    /// The node that a group is pinned to; none if it is spread with the other addresses.
    fn node_for(&self, group: &[&Preference], reports: &[(Member, Report)]) -> Option<Member> {
        let manual = group.iter().find_map(|one| self.manual.get(&one.address)).copied();
        if manual.is_none() && matches!(group, [one] if one.nodes.is_empty()) {
            return None;
        }
        // An address that no node offers is no reason to split its group.
        let is_offered = |address| reports.iter().any(|(_, report)| report.lists().offers.contains(address));
        let offered: Vec<&IpAddr> =
            group.iter().map(|one| &one.address).filter(|one| is_offered(*one)).collect();
        let serves_all = |report: &Report| offered.iter().all(|one| report.lists().offers.contains(*one));
        let able: Vec<_> = reports.iter().filter(|(_, report)| report.leased && serves_all(report)).collect();
        let is_able = |wanted: &Member| able.iter().any(|(member, _)| member == wanted);

        let manual = manual.filter(is_able);
        if manual.is_some() || matches!(group, [one] if one.nodes.is_empty()) {
            return manual;
        }
        let held =
            |report: &Report| group.iter().filter(|one| report.lists().holds.contains(&one.address)).count();
        let holder =
            able.iter().filter(|(_, report)| held(report) > 0).max_by_key(|(_, report)| held(report));
        let holder = holder.map(|(member, _)| *member);
        let mut preferred =
            group.iter().flat_map(|one| &one.nodes).filter_map(|node| (self.number_of)(*node));
        let preferred = preferred.find(is_able);
        let least_loaded = || {
            let least = able.iter().min_by_key(|(member, report)| (report.lists().holds.len(), *member));
            least.filter(|_| group.len() > 1).map(|(member, _)| *member)
        };
        if self.failback { preferred.or(holder) } else { holder.or(preferred) }.or_else(least_loaded)
    }
}

/// What a node offers; nothing without a lease.
fn offers(report: &Report) -> impl Iterator<Item = &IpAddr> {
    report.lists().offers.iter().filter(|_| report.leased)
}

/// What any of these nodes offers.
fn all_offers(reports: &[(Member, Report)]) -> Addresses {
    let mut all = Addresses::new();
    reports
        .iter()
        .filter(|(_, report)| report.leased)
        .for_each(|(_, report)| all.merge(&report.lists().offers));
    all
}

/// Where no node has the full rank for an address, gives it to those with the highest that there is.
/// Also returns how many addresses are offered then.
fn with_best_ranks(reports: &[(Member, Report)]) -> (Vec<(Member, Report)>, usize) {
    let mut reports = reports.to_vec();
    let mut offered = all_offers(&reports);
    for rank in [Rank::LastResort, Rank::Impaired, Rank::CutOff, Rank::Useless] {
        let leased = reports.iter().filter(|(_, report)| report.leased);
        let candidates = leased.flat_map(|(_, report)| report.lists().with_rank(rank));
        let more: Addresses = candidates.filter(|address| !offered.contains(*address)).copied().collect();
        if more.is_empty() {
            continue;
        }
        for (_, report) in reports.iter_mut().filter(|(_, report)| report.leased) {
            if let Some(lists) = &mut report.lists {
                let own = lists.with_rank(rank).iter().filter(|one| more.contains(*one)).copied().collect();
                Arc::make_mut(lists).set_rank(Rank::Full, &own);
            }
        }
        offered.merge(&more);
    }
    (reports, offered.len())
}
