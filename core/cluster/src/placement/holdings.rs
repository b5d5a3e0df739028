//! The first stage of a placement: which node counts as the holder of each address, and what operators have asked for.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use core::net::IpAddr;

use standin_leases::addresses::placement::manual_moves;
use standin_leases::message::Report;
use standin_leases::node_list::NodeList;
use standin_leases::ranks::Rank;
use standin_leases::{Leases, Member, Mode};

use super::rules::{Goal, Reports};
use crate::api::config::Config;
use crate::beacons::Beacons;

/// The nodes' reports, in which no address has two holders.
pub(super) struct Holdings {
    /// The leader's own is the last.
    pub(super) reports: Reports,
    /// Where operators have moved addresses.
    pub(super) manual: Goal,
    /// Both nodes of a pair have reported some address as theirs.
    pub(super) was_split: bool,
}

impl Holdings {
    /// Corrects what the nodes have reported to the leader.
    pub(super) fn of(
        mut reports: Reports,
        leases: &Leases,
        list: &NodeList,
        beacons: &Beacons,
        config: &Config,
    ) -> Self {
        let was_split = is_split(&reports);
        claim_kept_addresses(&mut reports, leases);
        for (member, report) in &mut reports {
            if list.get(*member).is_some_and(|entry| !entry.stays) {
                report.impair_offers(|_, _| true);
            }
            withdraw_superseded_moves(report);
        }
        if leases.mode() == Mode::Pair {
            demote_isolated_partner(&mut reports, beacons);
            let unserved = unserved_by_partner(&reports, config);
            resolve_claims(&mut reports, |address| {
                // After a stall, the leader may have assigned itself an address by an old report, without getting consent.
                let has_served_first = leases.partner_keeps(address) || !leases.is_admitted(address);
                let is_senior = || has_served_first && !unserved.contains(&address);
                beacons.partner_keeps(address).unwrap_or_else(is_senior)
            });
        }

        let manual = manual_moves(&reports);
        leases.anticipate_assignments(&mut reports);
        Self { reports, manual, was_split }
    }
}

/// Whether both nodes of a pair hold some address.
fn is_split(reports: &[(Member, Report)]) -> bool {
    let [(_, partner), (_, own)] = reports else { return false };
    partner.lists().holds.iter().any(|address| own.lists().holds.contains(address))
}

/// A node that has kept addresses during a lapse counts as their holder, unless another has got them since.
fn claim_kept_addresses(reports: &mut [(Member, Report)], leases: &Leases) {
    if !reports.iter().any(|(_, report)| report.is_resuming()) {
        return;
    }
    let reported = reports.iter().map(|(member, report)| (*member, &report.lists().holds));
    let all = reported.chain(leases.holders());
    let mut holders: BTreeMap<IpAddr, Member> =
        all.flat_map(|(member, held)| held.iter().map(move |address| (*address, member))).collect();
    for (member, report) in reports.iter_mut().filter(|(_, report)| report.is_resuming()) {
        if let Some(lists) = report.lists.as_mut().map(Arc::make_mut) {
            let is_free = |address: &IpAddr| *holders.entry(*address).or_insert(*member) == *member;
            lists.holds = lists.leaving.iter().copied().filter(is_free).collect();
        }
    }
}

/// A partner that was cut off from the gateway is impaired for what both hold. Its first report may still offer
/// that, since its probation begins only when it learns of the other holder.
fn demote_isolated_partner(reports: &mut [(Member, Report)], beacons: &Beacons) {
    if is_split(reports)
        && let [(_, partner), (_, own)] = reports
    {
        partner.impair_offers(|lists, address| {
            let is_contested = lists.holds.contains(&address) && own.lists().rank(address) == Rank::Full;
            is_contested && beacons.partner_keeps(address) == Some(false)
        });
    }
}

/// What a pair's partner has yet to acquire. It has no clients there, so an assignment that has lasted gives it no seniority.
/// An address with a `claim` is also reported as coming while its holder renews that, which the nodes of a split pair do in turn.
fn unserved_by_partner(reports: &[(Member, Report)], config: &Config) -> BTreeSet<IpAddr> {
    let [(_, partner), _] = reports else { return BTreeSet::new() };
    let unclaimed = config.addresses.iter().filter(|one| one.claim.is_none()).map(|one| one.address);
    unclaimed.filter(|address| partner.lists().coming.contains(address)).collect()
}

/// Where both nodes of a pair hold an address after a partition, only one claim counts: the partner's if
/// `partner_keeps` it, else that of the leader, whose report is the last.
fn resolve_claims(reports: &mut [(Member, Report)], partner_keeps: impl Fn(IpAddr) -> bool) {
    if let [(_, Report { lists: Some(partner), .. }), (_, Report { lists: Some(own), .. })] = reports
        && partner.holds.iter().any(|address| own.holds.contains(address))
    {
        Arc::make_mut(own)
            .holds
            .retain(|address| !(partner.holds.contains(address) && partner_keeps(*address)));
        Arc::make_mut(partner).holds.retain(|address| !own.holds.contains(address));
    }
}

/// A node that is releasing an address may still report the manual move that once brought it there.
fn withdraw_superseded_moves(report: &mut Report) {
    if let Some(lists) =
        report.lists.as_mut().filter(|lists| !lists.wants.is_empty() && !lists.leaving.is_empty())
    {
        let lists = Arc::make_mut(lists);
        lists.wants.retain(|address| !lists.leaving.contains(address));
    }
}
