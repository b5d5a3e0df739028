//! The failbacks that have not happened yet, for the status. Only the leader knows its timers.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::addresses::failback::Wait;

use super::assignment::Assignment;
use crate::api::config::Config;
use crate::api::status::{AddressStatus, HeldBack, Status};
use crate::health::criteria::Criteria;

impl Assignment {
    pub(crate) fn add_waits(&self, now: Instant, status: &mut Status, config: &Config, criteria: &Criteria) {
        let targets = self.failback_targets(status, config, criteria);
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

    /// The addresses whose holder works, although their scores or `prefer` choose another eligible node.
    fn failback_targets(
        &self,
        status: &Status,
        config: &Config,
        criteria: &Criteria,
    ) -> BTreeMap<IpAddr, u32> {
        let groups = status.group_candidates(|one, node| one.eligible.contains(&node));
        let mut preferred: BTreeMap<_, Vec<IpAddr>> = BTreeMap::new();
        for one in self.preferences.iter().filter(|one| config.return_home && !one.nodes.is_empty()) {
            preferred.entry(one.group.as_ref().ok_or(one.address)).or_default().extend(&one.nodes);
        }
        let target = |one: &AddressStatus| {
            let eligible = one.group.as_ref().and_then(|group| groups.get(group)).unwrap_or(&one.eligible);
            let holder = one.node.filter(|holder| eligible.contains(holder) && !one.moved_by_hand)?;
            let score = |node: u32| one.scores.iter().find(|it| it.node == node).map(|it| it.score);
            let highest = eligible.iter().map(|node| score(*node)).max()?;
            let best: Vec<u32> = eligible.iter().copied().filter(|node| score(*node) == highest).collect();
            let nodes = preferred.get(&one.group.as_ref().ok_or(one.address)).into_iter().flatten();
            let mut numbers = nodes.filter_map(|at| status.nodes.iter().find(|node| node.address == *at));
            let first = numbers.find(|node| best.contains(&node.number)).map(|node| node.number);
            let preempts =
                criteria.group_of(one.address).is_none_or(|group| group.preempt || !group.has_scores());
            let outscored = (!best.contains(&holder)).then(|| best[0]);
            first.or(outscored).filter(|target| preempts && *target != holder)
        };
        status.addresses.iter().filter_map(|one| Some((one.address, target(one)?))).collect()
    }
}
