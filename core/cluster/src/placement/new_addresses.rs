//! Places new addresses around the others, for the leader and for `standin plan` alike.

use alloc::sync::Arc;
use core::net::IpAddr;

use standin_leases::Member;
use standin_leases::lists::Addresses;
use standin_leases::message::Report;
use standin_leases::ranks::Rank;

use super::rules::{Candidates, Goal, Reports, Rules, placed_on};

/// Places the addresses that are not `new` as if there were no others, then the new ones that ask for particular nodes,
/// and fills up with the rest. No pass moves what an earlier one has placed.
pub(super) fn place_around_others(new: &Addresses, candidates: &Candidates, rules: &Rules<'_>) -> Goal {
    let free = rules.preferences.iter().filter(|one| one.nodes.is_empty() && one.group.is_none());
    let is_free = |address: &IpAddr| new.contains(address) && rules.criteria.group_of(*address).is_none();
    let free = free.map(|one| one.address).filter(is_free).collect();
    let mut goal = Goal::new();
    for later in [new, &free, &Addresses::new()] {
        let [offered, ready] =
            [&candidates.offered, &candidates.ready].map(|all| for_pass(all, &goal, later));
        for (address, member) in rules.place(&rules.rank(&Candidates { offered, ready })) {
            goal.entry(address).or_insert(member);
        }
    }
    goal
}

/// The reports without the `later` addresses, and with each `placed` one held and offered by its node alone.
fn for_pass(reports: &[(Member, Report)], placed: &Goal, later: &Addresses) -> Reports {
    let mut reports = reports.to_vec();
    for (member, report) in &mut reports {
        let Some(lists) = report.lists.as_mut().map(Arc::make_mut) else { continue };
        let is_in_pass = |address: &IpAddr| !placed.contains_key(address) && !later.contains(address);
        lists.holds.retain(is_in_pass);
        lists.lower(Rank::None, |_, address| !is_in_pass(&address));
        let own = placed_on(placed, *member);
        lists.holds.merge(&own);
        lists.set_rank(Rank::Full, &own);
    }
    reports
}

/// The same candidates, of which none holds these addresses or has to wait for them.
pub(super) fn without_holders(addresses: &Addresses, candidates: &Candidates) -> Candidates {
    let mut candidates = candidates.clone();
    for ((_, report), (_, offered)) in candidates.ready.iter_mut().zip(&candidates.offered) {
        if let Some(lists) = report.lists.as_mut().map(Arc::make_mut) {
            lists.holds.retain(|address| !addresses.contains(address));
            let restored = offered.lists().offers.iter().copied().filter(|one| addresses.contains(one));
            lists.set_rank(Rank::Full, &restored.collect());
        }
    }
    candidates
}
