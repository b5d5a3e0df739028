//! Among last resorts, a host on which an address has failed a drill comes last.
//!
//! Such a host [lowers its own rank](crate::addresses::failed_drills) to that of a last resort. If a `serve-last` check then
//! fails everywhere, it would tie with the holder, and `prefer` or balance could move the address to it.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_leases::Member;
use standin_leases::lists::Lists;
use standin_leases::message::Report;
use standin_leases::ranks::Rank;

/// Lowers the last resorts with a failed drill below the others. Each keeps what it holds, and gets what an operator moves there.
///
/// `failed_on` returns the addresses that have failed a drill on a node, with their groups.
pub(super) fn rank_last(reports: &mut [(Member, Report)], failed_on: impl Fn(Member) -> BTreeSet<IpAddr>) {
    let failures: Vec<BTreeSet<IpAddr>> = reports.iter().map(|(member, _)| failed_on(*member)).collect();
    if failures.iter().all(BTreeSet::is_empty) {
        return;
    }

    let gives_way = |lists: &Lists, failed: &BTreeSet<IpAddr>, address: IpAddr| {
        failed.contains(&address) && !lists.holds.contains(&address) && !lists.wants.contains(&address)
    };

    let mut with_better_host = BTreeSet::new();
    for ((_, report), failed) in reports.iter().zip(&failures).filter(|((_, report), _)| report.leased) {
        let lists = report.lists();
        let last_resorts = lists.with_rank(Rank::LastResort).iter().copied();
        with_better_host.extend(last_resorts.filter(|address| !gives_way(lists, failed, *address)));
    }

    for ((_, report), failed) in reports.iter_mut().zip(&failures).filter(|(_, failed)| !failed.is_empty()) {
        let Some(lists) = &mut report.lists else { continue };
        Arc::make_mut(lists).lower(Rank::Impaired, |lists, address| {
            with_better_host.contains(&address)
                && lists.rank(address) == Rank::LastResort
                && gives_way(lists, failed, address)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::ADDRESS;

    fn lists(rank: Rank) -> Lists {
        Lists::from_ranks([(ADDRESS, rank)].into_iter())
    }

    /// The final rank of a node with a failed drill, beside another without.
    fn rank_beside(own: Lists, other: Lists) -> Rank {
        let report = |lists| Report { leased: true, lists: Some(Arc::new(lists)), ..Report::default() };
        let mut reports = [(Member(0), report(own)), (Member(1), report(other))];

        rank_last(&mut reports, |member| (member == Member(0)).then_some(ADDRESS).into_iter().collect());
        reports[0].1.lists().rank(ADDRESS)
    }

    #[test]
    fn a_failed_drill_loses_a_tie_among_last_resorts() {
        assert_eq!(rank_beside(lists(Rank::LastResort), lists(Rank::LastResort)), Rank::Impaired);
    }

    #[test]
    fn a_failed_drill_still_beats_an_impaired_host() {
        assert_eq!(rank_beside(lists(Rank::LastResort), lists(Rank::Impaired)), Rank::LastResort);
    }

    #[test]
    fn a_host_that_has_raised_its_rank_keeps_that() {
        assert_eq!(rank_beside(lists(Rank::Full), lists(Rank::LastResort)), Rank::Full);
    }

    #[test]
    fn a_holder_is_not_lowered() {
        let holder = Lists { holds: [ADDRESS].into_iter().collect(), ..lists(Rank::LastResort) };

        assert_eq!(rank_beside(holder, lists(Rank::LastResort)), Rank::LastResort);
    }
}
