//! What addresses ask of a node beyond its health: the checks that must be up there, and the score that ranks it.
//!
//! Each node applies the required checks to its own offers, and sends the results of all checks that addresses name with
//! those offers. The leader computes the scores from these results.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::{SortedMap, SortedSet};
use standin_leases::Member;
use standin_leases::lists::{CheckResults, Lists, digest};
use standin_leases::message::Report;
use standin_leases::ranks::Rank;

use crate::api::config::{Config, PRIORITY_DEFAULT, SCORES};
use crate::api::status::CheckStatus;

/// The criteria of all addresses of a configuration.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Criteria {
    /// The groups, and the addresses without a group, that have any criterion.
    groups: Vec<Group>,
    /// The index of each of their addresses in `groups`.
    indices: BTreeMap<IpAddr, usize>,
    /// The checks that addresses name, each with whether it has `serve-last`.
    checks: SortedMap<String, bool>,
}

/// The merged criteria of addresses that stay together.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Group {
    addresses: Vec<IpAddr>,
    pub(crate) required: SortedSet<String>,
    priority: SortedMap<IpAddr, u8>,
    pub(crate) weights: SortedMap<String, i16>,
    pub(crate) preempt: bool,
}

/// What the ranking needs beside the nodes' reports.
pub(crate) struct Ranking<'a> {
    /// The same reports before the offers of nodes that have only just become eligible were held back.
    pub(crate) offered: &'a [(Member, Report)],
    /// Where operators have moved addresses.
    pub(crate) manual: &'a BTreeMap<IpAddr, Member>,
    pub(crate) address_of: &'a dyn Fn(Member) -> Option<IpAddr>,
    /// Whether a check counts as down on another node than the holder, if there is one, because of a shared failure.
    pub(crate) counts_as_down: &'a dyn Fn(&str, Option<Member>, Member) -> bool,
}

/// The result of a check among those that a node has reported.
pub(crate) fn result_of(results: &CheckResults, check: &str) -> Option<bool> {
    results.get(&digest(check.as_bytes())).copied()
}

impl Criteria {
    /// Names of checks that the configuration does not have are ignored.
    pub(crate) fn of(config: &Config) -> Self {
        let mut all = Self::default();
        let mut by_name = BTreeMap::new();
        let mut groups: Vec<Group> = Vec::new();
        for one in &config.addresses {
            let next = groups.len();
            let index = one.group.as_ref().map_or(next, |name| *by_name.entry(name).or_insert(next));
            if index == next {
                groups.push(Group { preempt: true, ..Group::default() });
            }
            let group = &mut groups[index];
            group.addresses.push(one.address);
            group.priority.extend(one.priority.iter().map(|(node, base)| (*node, *base)));
            group.preempt &= one.preempt;
            for check in &config.checks {
                let (is_required, weight) = (one.checks.contains(&check.name), one.weights.get(&check.name));
                group.required.extend(is_required.then(|| check.name.clone()));
                group.weights.extend(weight.map(|weight| (check.name.clone(), *weight)));
                if is_required || weight.is_some() {
                    all.checks.insert(check.name.clone(), check.serve_last);
                }
            }
        }
        for group in groups.into_iter().filter(|group| !group.required.is_empty() || group.has_scores()) {
            all.indices.extend(group.addresses.iter().map(|address| (*address, all.groups.len())));
            all.groups.push(group);
        }
        all
    }

    /// Whether an address names this check, which then does not count for the host.
    pub(crate) fn names(&self, check: &str) -> bool {
        self.checks.contains_key(check)
    }

    pub(crate) fn has_scores(&self) -> bool {
        self.groups.iter().any(Group::has_scores)
    }

    pub(crate) fn has_scores_for(&self, address: IpAddr) -> bool {
        self.group_of(address).is_some_and(Group::has_scores)
    }

    pub(crate) fn group_of(&self, address: IpAddr) -> Option<&Group> {
        self.groups.get(*self.indices.get(&address)?)
    }

    /// The first of a node's `checks` that keeps it from serving an address, even as a last resort.
    pub(crate) fn blocking<'c>(
        &self,
        address: IpAddr,
        checks: impl IntoIterator<Item = &'c CheckStatus>,
    ) -> Option<&'c CheckStatus> {
        self.required(address, checks).find(|check| check.up == Some(false))
    }

    /// Those of a node's `checks` without which it cannot serve an address.
    pub(crate) fn required<'c>(
        &self,
        address: IpAddr,
        checks: impl IntoIterator<Item = &'c CheckStatus>,
    ) -> impl Iterator<Item = &'c CheckStatus> {
        checks.into_iter().filter(move |check| !check.serves_last && self.applies(&check.name, address))
    }

    /// Whether a check lowers a node's rank for an address while it is down.
    pub(crate) fn applies(&self, check: &str, address: IpAddr) -> bool {
        !self.names(check) || self.group_of(address).is_some_and(|group| group.required.contains(check))
    }

    /// The addresses that name a check, with the others of their groups.
    pub(crate) fn addresses_with(&self, check: &str) -> Vec<IpAddr> {
        let names = |group: &&Group| group.required.contains(check) || group.weights.contains_key(check);
        self.groups.iter().filter(names).flat_map(|group| group.addresses.iter().copied()).collect()
    }

    /// What a node reports of the checks that addresses name, given whether each is `up`.
    pub(crate) fn results(&self, up: impl Fn(&str) -> Option<bool>) -> CheckResults {
        self.checks.keys().filter_map(|name| Some((digest(name.as_bytes()), up(name)?))).collect()
    }

    /// Withdraws or demotes a node's offers by the results in its `lists`. A check that a reload has added has no result
    /// at first: until then the node keeps what it `holds`, and gets nothing new.
    pub(crate) fn restrict(&self, lists: &mut Lists, holds: impl Fn(IpAddr) -> bool) {
        if self.checks.is_empty() {
            return;
        }
        let limit = |checks: &CheckResults, address: IpAddr| {
            let required = self.group_of(address).into_iter().flat_map(|group| &group.required);
            let down = required.filter(|name| !result_of(checks, name).unwrap_or_else(|| holds(address)));
            down.map(|name| if self.checks[name] { Rank::LastResort } else { Rank::None }).min()
        };
        for rank in [Rank::None, Rank::LastResort] {
            lists.lower(rank, |lists, address| limit(&lists.checks, address) == Some(rank));
        }
    }

    /// The addresses that a node's failed weighted checks would cost it beside a healthy `partner`, unless an operator has
    /// moved them there.
    pub(crate) fn outweighed(&self, lists: &Lists, [node, partner]: [IpAddr; 2]) -> SortedSet<IpAddr> {
        let groups = self.groups.iter().filter(|group| {
            group.is_outweighed(node, &lists.checks, partner)
                && !group.addresses.iter().any(|address| lists.wants.contains(address))
        });
        groups.flat_map(|group| &group.addresses).copied().collect()
    }

    /// Leaves each address that has scores only in the offers of the nodes that should get it.
    pub(crate) fn rank(&self, reports: &mut [(Member, Report)], ranking: &Ranking<'_>) {
        let mut changes = alloc::vec![(Vec::new(), Vec::new()); reports.len()];
        for group in self.groups.iter().filter(|group| group.has_scores()) {
            let Some(winners) = group.winners(reports, ranking) else { continue };
            for (at, (withdrawn, restored)) in changes.iter_mut().enumerate() {
                if winners.contains(&at) {
                    let offered = &ranking.offered[at].1.lists().offers;
                    restored.extend(group.addresses.iter().copied().filter(|one| offered.contains(one)));
                } else {
                    withdrawn.extend(group.addresses.iter().copied());
                }
            }
        }
        for ((_, report), (withdrawn, restored)) in reports.iter_mut().zip(changes) {
            if let Some(lists) = report.lists.as_mut().filter(|_| withdrawn.len() + restored.len() > 0) {
                let lists = Arc::make_mut(lists);
                lists.set_rank(Rank::Full, &restored.into_iter().collect());
                lists.set_rank(Rank::None, &withdrawn.into_iter().collect());
            }
        }
    }
}

impl Group {
    pub(crate) fn has_scores(&self) -> bool {
        !self.priority.is_empty() || !self.weights.is_empty()
    }

    /// The first required check that is down on a node.
    pub(crate) fn failing(&self, results: &CheckResults) -> Option<&String> {
        self.required.iter().find(|name| result_of(results, name) == Some(false))
    }

    /// A node's score; none until all weighted checks have a result there.
    pub(crate) fn score(&self, node: IpAddr, results: &CheckResults) -> Option<u8> {
        Some(self.score_with(node, self.weight(results)?))
    }

    fn score_with(&self, node: IpAddr, weight: i32) -> u8 {
        let priority = self.priority.get(&node).copied().unwrap_or(PRIORITY_DEFAULT);
        (i32::from(priority) + weight).clamp((*SCORES.start()).into(), (*SCORES.end()).into()) as u8
    }

    /// Whether the checks add less to a node's priority than they did `before`.
    pub(crate) fn has_fallen(&self, before: &CheckResults, now: &CheckResults) -> bool {
        self.weight(before).zip(self.weight(now)).is_some_and(|(before, now)| now < before)
    }

    /// Whether checks that are down cost a node the group, if all are up on the `other`. A priority alone does not.
    fn is_outweighed(&self, node: IpAddr, results: &CheckResults, other: IpAddr) -> bool {
        let Some((own, best)) = self.weight(results).zip(self.weight_if(|_| Some(true))) else {
            return false;
        };
        self.preempt && own < best && self.score_with(node, own) < self.score_with(other, best)
    }

    /// What the checks add to a node's priority.
    fn weight(&self, results: &CheckResults) -> Option<i32> {
        self.weight_if(|name| result_of(results, name))
    }

    /// The same, given whether each is up.
    fn weight_if(&self, is_up: impl Fn(&str) -> Option<bool>) -> Option<i32> {
        let counted = |(name, weight): (&String, &i16)| {
            Some(if is_up(name)? == (*weight > 0) { i32::from(*weight) } else { 0 })
        };
        self.weights.iter().map(counted).sum()
    }

    /// The addresses that a node must offer to get the group.
    ///
    /// One that no node offers is no reason to ignore the scores. Nor is one whose only hosts would serve nothing of the group.
    fn addresses_to_place(&self, reports: &[(Member, Report)]) -> Vec<&IpAddr> {
        let is_of_use = |report: &Report| self.addresses.iter().any(|one| offer(report, one) > Rank::Useless);
        let mut hosts: Vec<&Report> = reports.iter().map(|(_, report)| report).collect();
        if hosts.iter().copied().any(is_of_use) {
            hosts.retain(|report| is_of_use(report));
        }

        let is_offered = |one: &&IpAddr| hosts.iter().any(|report| offer(report, one) != Rank::None);
        self.addresses.iter().filter(is_offered).collect()
    }

    /// The nodes that may get the group, as indices into `reports`; none if scores do not decide.
    fn winners(&self, reports: &[(Member, Report)], ranking: &Ranking<'_>) -> Option<Vec<usize>> {
        let addresses = self.addresses_to_place(reports);
        let weakest = |(_, report): &(Member, Report)| addresses.iter().map(|one| offer(report, one)).min();
        let best = reports.iter().filter_map(weakest).max().filter(|best| *best != Rank::None)?;
        let mut able: Vec<usize> =
            (0..reports.len()).filter(|at| weakest(&reports[*at]) == Some(best)).collect();
        let mut manual = self.addresses.iter().filter_map(|address| ranking.manual.get(address));
        if manual.any(|to| able.iter().any(|at| reports[*at].0 == *to)) {
            return None;
        }
        let lists = |at: usize| reports[at].1.lists();
        let held = |at: usize| addresses.iter().filter(|one| lists(at).holds.contains(**one)).count();
        let holder = able.iter().copied().filter(|at| held(*at) > 0).max_by_key(|at| held(*at));
        let weight = |at: usize| {
            let is_shared = |name: &str| {
                holder != Some(at)
                    && (ranking.counts_as_down)(name, holder.map(|it| reports[it].0), reports[at].0)
            };
            self.weight_if(|name| Some(result_of(&lists(at).checks, name)? && !is_shared(name)))
        };
        let score = |at: usize| Some(self.score_with((ranking.address_of)(reports[at].0)?, weight(at)?));
        if let Some(holder) = holder.filter(|at| !self.preempt || score(*at).is_none()) {
            return Some([holder].into());
        }
        // A node that has only just become eligible waits if its priority is all that is better, but not if its checks are.
        let first = able.iter().copied().max_by_key(|at| (score(*at), weight(*at)))?;
        let waiting = (0..reports.len()).filter(|at| weakest(&ranking.offered[*at]) == Some(Rank::Full));
        let better: Vec<usize> =
            waiting.filter(|at| !able.contains(at) && weight(*at) > weight(first)).collect();
        able.extend(better.into_iter().filter(|at| score(*at) > score(first)));
        let highest = able.iter().map(|at| score(*at)).max()?;
        able.retain(|at| score(*at) == highest);
        Some(able)
    }
}

fn offer(report: &Report, address: &IpAddr) -> Rank {
    if report.leased { report.lists().rank(*address) } else { Rank::None }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::config::{AddressConfig, CheckConfig, Probe};

    #[test]
    fn a_score_is_the_clamped_sum_of_the_priority_and_the_weights_of_a_whole_group() {
        let (first, other) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        let address = |last: u8, weights: &[(&str, i16)]| AddressConfig {
            group: Some("db".into()),
            priority: [(first, 245)].into(),
            weights: weights.iter().map(|(name, weight)| ((*name).into(), *weight)).collect(),
            ..AddressConfig::new([192, 0, 2, last].into(), 24, Vec::new())
        };
        let criteria = Criteria::of(&Config {
            addresses: [address(1, &[("a", 10), ("b", 5)]), address(2, &[("c", -120)])].into(),
            checks: ["a", "b", "c"]
                .map(|name| CheckConfig::new(name.into(), Probe::Process(name.into())))
                .into(),
            ..Config::default()
        });
        let group = criteria.group_of([192, 0, 2, 2].into()).expect("it has weights");
        for (up, scores) in [("abc", [254, 115]), ("bc", [250, 105]), ("c", [245, 100]), ("ab", [140, 1])] {
            let results = criteria.results(|name| Some(up.contains(name)));
            assert_eq!([first, other].map(|node| group.score(node, &results)), scores.map(Some), "{up}");
        }
        assert_eq!(group.score(first, &criteria.results(|name| (name != "b").then_some(true))), None);
    }
}
