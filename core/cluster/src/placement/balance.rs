//! A fault that moves one address does not move a working one the other way, only to even out the numbers.
//!
//! So a working address does not move for balance to a node that is impaired or worse for another address.

use standin_leases::Member;
use standin_leases::addresses::placement::Preference;
use standin_leases::lists::{Addresses, Lists};
use standin_leases::message::Report;

use crate::health::criteria::Criteria;

/// A node that is impaired or useless for some address gets no other address for balance.
///
/// It still gets those that their holder cannot serve, and those that `prefer`, a score or an operator sends there.
pub(super) fn spare_impaired_nodes(
    preferences: &[Preference],
    criteria: &Criteria,
    reports: &mut [(Member, Report)],
) {
    if !reports.iter().any(|(_, report)| is_impaired(report.lists())) {
        return;
    }

    let placed_by_file: Addresses = preferences
        .iter()
        .filter(|preference| preference.group.is_some() || !preference.nodes.is_empty())
        .map(|preference| preference.address)
        .collect();
    let mut working = Addresses::new();
    for (_, report) in reports.iter().filter(|(_, report)| report.leased) {
        let lists = report.lists();
        let mut held = lists.holds.clone();
        held.retain(|address| lists.offers.contains(address));
        working.merge(&held);
    }
    working.retain(|address| !placed_by_file.contains(address) && !criteria.has_scores_for(*address));

    for (_, report) in reports.iter_mut().filter(|(_, report)| is_impaired(report.lists())) {
        report.impair_offers(|lists, address| {
            working.contains(&address) && !lists.holds.contains(&address) && !lists.wants.contains(&address)
        });
    }
}

fn is_impaired(lists: &Lists) -> bool {
    !lists.impaired().is_empty()
}
