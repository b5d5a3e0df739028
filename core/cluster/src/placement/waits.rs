//! The moves that have not happened yet, for the status.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::Member;
use standin_leases::addresses::placement::manual_moves;
use standin_leases::message::Report;
use standin_leases::ranks::Rank;

use super::assignment::Assignment;
use super::recent_offers::Wait;
use super::rules::{Candidates, Rules};
use super::shared_failures::addresses_by_holder;
use crate::addresses::last_holders::LastHolders;
use crate::api::config::Config;
use crate::api::status::{AddressStatus, HeldBack, SharedFailure, Status};
use crate::health::criteria::Criteria;

impl Assignment {
    pub(crate) fn add_waits(
        &self,
        now: Instant,
        status: &mut Status,
        reports: &[(Member, Report)],
        config: &Config,
        criteria: &Criteria,
    ) {
        let targets = self.failback_targets(status, reports, config, criteria);
        for one in &mut status.addresses {
            one.fails_back_to = targets.get(&one.address).copied();
        }
        if !self.cluster_started() {
            return;
        }
        let most_held = reports.iter().map(|(_, report)| report.lists().holds.len()).max().unwrap_or(0);
        for wait in self.recent.waits(&self.preferences, reports) {
            let one = held_back(now, &wait, config, criteria);
            let is_target = wait.addresses.iter().any(|address| targets.get(address) == Some(&one.node));
            let has_few =
                reports.iter().any(|(node, it)| *node == wait.node && it.lists().holds.len() + 1 < most_held);
            // Otherwise no address would move there anyway.
            if is_target || config.return_home && has_few {
                status.held_back.push(one.clone());
            }
            status.recent_offers.push(one);
        }
    }

    /// The nodes whose check is up, and that would get addresses if it had not failed together with their holder's.
    pub(crate) fn shared_failures(
        &self,
        now: Instant,
        status: &Status,
        reports: &[(Member, Report)],
        (config, criteria, last_holders): (&Config, &Criteria, &LastHolders),
    ) -> Vec<SharedFailure> {
        let mut all = Vec::new();
        if self.shared.next_deadline().is_none() {
            return all;
        }
        let held = addresses_by_holder(config, reports, |address| {
            let last = last_holders.of(address)?;
            status.nodes.iter().find(|node| node.address == last).map(|node| Member(node.number))
        });
        for check in &config.checks {
            let is_up = |Member(node)| status.node(node)?.checks.iter().find(|it| it.name == check.name)?.up;
            for wait in self.shared.waits(&check.name) {
                if (is_up(wait.holder), is_up(wait.other)) != (Some(false), Some(true)) {
                    continue;
                }
                let mut addresses = held.get(&wait.holder).cloned().unwrap_or_default();
                addresses.retain(|address| {
                    wait.concerns(*address, check, criteria)
                        && status.address(*address).is_some_and(|one| one.eligible.contains(&wait.other.0))
                });
                addresses.sort_unstable();
                all.extend((!addresses.is_empty()).then(|| SharedFailure {
                    check: check.name.clone(),
                    node: wait.other.0,
                    holder: wait.holder.0,
                    addresses,
                    seconds_left: seconds_until(now, wait.until),
                }));
            }
        }
        all
    }

    /// The addresses whose holder works, although the placement would choose another node if nothing had to wait.
    /// Moves that only even out the numbers are left out.
    fn failback_targets(
        &self,
        status: &Status,
        offered: &[(Member, Report)],
        config: &Config,
        criteria: &Criteria,
    ) -> BTreeMap<IpAddr, u32> {
        let manual = manual_moves(offered);
        let rules = Rules {
            preferences: &self.preferences,
            criteria,
            manual: &manual,
            shared: &self.shared,
            nodes: status.nodes.iter().map(|node| (Member(node.number), node.address)).collect(),
            failback: config.return_home,
        };
        let reports = rules.rank(&Candidates::without_delay(offered.to_vec()));
        let pinned = rules.place_pinned(&reports);
        let groups = status.group_candidates(|one, node| one.eligible.contains(&node));
        let target = |one: &AddressStatus| {
            let eligible = one.group.as_ref().and_then(|group| groups.get(group)).unwrap_or(&one.eligible);
            let holder = one.node.filter(|it| eligible.contains(it) && !manual.contains_key(&one.address))?;
            let best =
                reports.iter().filter(|(_, it)| it.leased && it.lists().rank(one.address) == Rank::Full);
            let holder_or_first = || best.map(|(member, _)| member).min_by_key(|it| (it.0 != holder, **it));
            let Member(target) = *pinned.get(&one.address).or_else(holder_or_first)?;
            (target != holder).then_some(target)
        };
        status.addresses.iter().filter_map(|one| Some((one.address, target(one)?))).collect()
    }
}

fn held_back(now: Instant, wait: &Wait, config: &Config, criteria: &Criteria) -> HeldBack {
    let addresses = if wait.is_whole_node { Vec::new() } else { wait.addresses.iter().copied().collect() };
    let group = addresses.first().and_then(|address| criteria.group_of(*address));
    let required = Vec::from_iter(group.into_iter().flat_map(|group| &group.required).cloned());
    HeldBack {
        node: wait.node.0,
        addresses,
        checks: (!required.is_empty()).then(|| required.join(", ")),
        seconds_left: seconds_until(now, wait.since + config.return_home_after),
    }
}

/// Rounded up.
fn seconds_until(now: Instant, end: Instant) -> u32 {
    u32::try_from(end.since(now).as_secs() + 1).unwrap_or(u32::MAX)
}
