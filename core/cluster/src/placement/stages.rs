//! Places new addresses around the others, for the leader and for `standin plan` alike.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_leases::Member;
use standin_leases::addresses::placement::Policy;
use standin_leases::lists::Addresses;
use standin_leases::message::Report;
use standin_leases::ranks::Rank;

use crate::health::criteria::{Criteria, Ranking};

/// Places the addresses that are not `new` as if there were no others, then the new ones that ask for particular nodes,
/// and fills up with the rest. No stage moves what an earlier one has placed.
pub(super) fn place_in_stages(
    reports: &[(Member, Report)],
    new: &Addresses,
    criteria: &Criteria,
    ranking: &Ranking<'_>,
    policy: &Policy<'_>,
) -> BTreeMap<IpAddr, Member> {
    let free = policy
        .preferences
        .iter()
        .filter(|one| one.nodes.is_empty() && one.group.is_none())
        .map(|one| one.address);
    let free =
        free.filter(|address| new.contains(address) && criteria.group_of(*address).is_none()).collect();
    let mut goal = BTreeMap::new();
    for later in [new, &free, &Addresses::new()] {
        let [mut reports, offered] = [reports, ranking.offered].map(|all| for_stage(all, &goal, later));
        criteria.rank(&mut reports, &Ranking { offered: &offered, ..*ranking });
        for (address, member) in policy.place(&reports) {
            goal.entry(address).or_insert(member);
        }
    }
    goal
}

/// The reports without the `later` addresses, and with each `placed` one held and offered by its node alone.
fn for_stage(
    reports: &[(Member, Report)],
    placed: &BTreeMap<IpAddr, Member>,
    later: &Addresses,
) -> Vec<(Member, Report)> {
    let mut reports = reports.to_vec();
    for (member, report) in &mut reports {
        let Some(lists) = report.lists.as_mut().map(Arc::make_mut) else { continue };
        let is_in_stage = |address: &IpAddr| !placed.contains_key(address) && !later.contains(address);
        lists.holds.retain(is_in_stage);
        lists.lower(Rank::None, |_, address| !is_in_stage(&address));
        let own = placed_on(placed, *member);
        lists.holds.merge(&own);
        lists.set_rank(Rank::Full, &own);
    }
    reports
}

pub(super) fn placed_on(goal: &BTreeMap<IpAddr, Member>, member: Member) -> Addresses {
    goal.iter().filter(|(_, to)| **to == member).map(|(address, _)| *address).collect()
}

/// Makes the `reports` say that no node holds these addresses, and restores the offers of them that were held back.
pub(super) fn forget_holders(
    addresses: &Addresses,
    reports: &mut [(Member, Report)],
    offered: &[(Member, Report)],
) {
    for ((_, report), (_, offered)) in reports.iter_mut().zip(offered) {
        if let Some(lists) = report.lists.as_mut().map(Arc::make_mut) {
            lists.holds.retain(|address| !addresses.contains(address));
            let restored = offered.lists().offers.iter().copied().filter(|one| addresses.contains(one));
            lists.set_rank(Rank::Full, &restored.collect());
        }
    }
}
