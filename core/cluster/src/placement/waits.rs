//! The failbacks that have not happened yet, for the status. Only the leader knows its timers.

use alloc::collections::BTreeMap;
use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::Member;
use standin_leases::addresses::failback::Wait;
use standin_leases::addresses::placement::{Policy, manual_moves};
use standin_leases::addresses::spread::Algorithm;
use standin_leases::message::Report;
use standin_leases::ranks::Rank;

use super::assignment::Assignment;
use crate::api::config::Config;
use crate::api::status::{AddressStatus, HeldBack, Status};
use crate::health::criteria::{Criteria, Ranking};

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
        for (node, wait, until) in self.waiting.iter().filter(|(.., until)| now < *until) {
            // Otherwise no address would move there anyway.
            if config.return_home || targets.values().any(|target| *target == node.0) {
                let checks = match wait {
                    Wait::Returned => None,
                    Wait::ForSet(name) => Some(name.replace(' ', ", ")),
                };
                let seconds_left = u32::try_from(until.since(now).as_secs() + 1).unwrap_or(u32::MAX);
                status.held_back.push(HeldBack { node: node.0, checks, seconds_left });
            }
        }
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
        let address_of = |Member(number)| status.node(number).map(|node| node.address);
        let number_of = |address| Some(Member(status.nodes.iter().find(|it| it.address == address)?.number));
        let mut reports = offered.to_vec();
        criteria.rank(
            &mut reports,
            &Ranking { offered, manual: &manual, address_of: &address_of, starting: false },
        );
        let policy = Policy {
            preferences: &self.preferences,
            manual: &manual,
            numbers: 0,
            number_of: &number_of,
            algorithm: Algorithm::Lcp2,
            takeover: true,
            failback: config.return_home,
        };
        let pinned = policy.place_pinned(&reports);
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
