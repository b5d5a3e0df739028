//! The leader's placement during a pause: an address stays with its holder for as long as that lists it, whatever scores,
//! preferences and balance say. Addresses without such a holder are placed as usual.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use core::net::IpAddr;

use standin_leases::Member;
use standin_leases::message::{Lists, Report};
use standin_leases::node_list::NodeList;
use standin_leases::ranks::Rank;

use super::rules::{Candidates, Goal, Rules, placed_on};
use crate::api::config::Config;

/// The moves that are under way.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct PausedPlacement {
    /// Addresses that have left a node for another. If an assignment in flight brings one back, the move goes on:
    /// otherwise releases and assignments could chase each other.
    leaving: BTreeSet<(Member, IpAddr)>,
}

impl PausedPlacement {
    /// This node does not lead.
    pub(super) fn forget(&mut self) {
        self.leaving.clear();
    }

    /// Places all addresses. One that stays is left in the offers of its holder only.
    pub(super) fn place(
        &mut self,
        config: &Config,
        candidates: &Candidates,
        rules: &Rules<'_>,
        list: &NodeList,
    ) -> Goal {
        let stays = |member| list.get(member).is_some_and(|entry| entry.stays);
        let keepers = self.keepers(config, &candidates.offered, rules.manual, stays);
        let mut ranked = rules.rank(candidates);
        for (member, report) in &mut ranked {
            let Some(lists) = report.lists.as_mut().map(Arc::make_mut) else { continue };
            lists.lower(Rank::None, |_, address| keepers.contains_key(&address));
            lists.set_rank(Rank::Full, &placed_on(&keepers, *member));
        }
        rules.place(&ranked)
    }

    /// Forgets the moves that have arrived, or that the new `goal` has called off.
    pub(super) fn placed(&mut self, goal: &Goal, reports: &[(Member, Report)]) {
        let holds = |node: &Member, address: &IpAddr| {
            lists_of(reports, *node).is_some_and(|lists| lists.holds.contains(address))
        };
        self.leaving
            .retain(|(from, address)| goal.get(address).is_some_and(|to| to != from && !holds(to, address)));
    }

    /// The addresses that stay, each with its node. A group stays as a whole, or not at all.
    fn keepers(
        &mut self,
        config: &Config,
        offered: &[(Member, Report)],
        manual: &Goal,
        stays: impl Fn(Member) -> bool,
    ) -> Goal {
        let can_keep = |lists: &Lists, address: &IpAddr| lists.rank(*address) >= Rank::LastResort;
        // Every address that is held; with none if it may move.
        let mut held: BTreeMap<IpAddr, Option<Member>> = BTreeMap::new();
        for (member, report) in offered.iter().filter(|(_, report)| report.leased) {
            let lists = report.lists();
            self.leaving.extend(lists.leaving.iter().map(|address| (*member, *address)));
            for address in &lists.holds {
                let is_moved =
                    manual.get(address).is_some_and(|to| to != member && lists_of(offered, *to).is_some());
                let is_leaving = self.leaving.contains(&(*member, *address));
                let keeps = can_keep(lists, address) && stays(*member) && !is_moved && !is_leaving;
                agree(&mut held, *address, keeps.then_some(*member));
            }
        }
        let grouped = || config.addresses.iter().filter_map(|one| Some((one.group.as_ref()?, one.address)));
        let mut groups: BTreeMap<&String, Option<Member>> = BTreeMap::new();
        for (group, keeper) in grouped().filter_map(|(group, address)| Some((group, *held.get(&address)?))) {
            agree(&mut groups, group, keeper);
        }
        for (group, address) in grouped() {
            let offers_it =
                |node: &Member| lists_of(offered, *node).is_some_and(|lists| can_keep(lists, &address));
            held.insert(address, groups.get(group).copied().flatten().filter(offers_it));
        }
        held.into_iter().filter_map(|(address, keeper)| Some((address, keeper?))).collect()
    }
}

/// Notes a keeper; none remains if two differ.
fn agree<K: Ord>(keepers: &mut BTreeMap<K, Option<Member>>, of: K, keeper: Option<Member>) {
    let known = keepers.entry(of).or_insert(keeper);
    *known = keeper.filter(|_| *known == keeper);
}

/// The lists of a node that has a lease.
fn lists_of(reports: &[(Member, Report)], node: Member) -> Option<&Lists> {
    reports.iter().find(|(member, report)| *member == node && report.leased).map(|(_, report)| report.lists())
}
