//! Which address of a group is to blame when the whole group leaves a node, and which nodes a group prefers.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_leases::Member;

use crate::api::config::Config;
use crate::report::Overview;

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Groups {
    /// The first address of its group, for each address that has one.
    firsts: BTreeMap<IpAddr, IpAddr>,
    /// The preferred nodes of each group by its first address, and of each other address that has any.
    preferred: BTreeMap<IpAddr, Vec<IpAddr>>,
    /// For each node and group: an address that the node does not offer, although another does.
    culprits: Vec<(Member, BTreeMap<IpAddr, IpAddr>)>,
    /// The revision of this node's offers for which those were found; none if anything else has changed since.
    found_for: Option<u64>,
}

impl Groups {
    pub(super) fn new(config: &Config) -> Self {
        let mut groups = Self::default();
        let mut by_name = BTreeMap::new();
        for one in config.preferences() {
            let first = one.group.map(|name| *by_name.entry(name).or_insert(one.address));
            groups.firsts.extend(first.map(|first| (one.address, first)));
            if !one.nodes.is_empty() {
                groups.preferred.entry(first.unwrap_or(one.address)).or_default().extend(one.nodes);
            }
        }
        groups
    }

    /// A peer's offers, or the nodes' numbers, have changed.
    pub(super) const fn invalidate(&mut self) {
        self.found_for = None;
    }

    /// Finds the culprits anew if any offers have changed. That takes one pass, however many addresses move.
    pub(super) fn follow_offers(&mut self, overview: &Overview<'_>) {
        let revision = Some(overview.quorum.leases().offers_changed());
        if self.firsts.is_empty() || core::mem::replace(&mut self.found_for, revision) == revision {
            return;
        }
        let views = overview.views();
        let offered: BTreeSet<&IpAddr> =
            views.iter().filter(|view| view.leased).flat_map(|view| &view.lists.offers).collect();
        self.culprits.clear();
        for view in &views {
            let lacking = self
                .firsts
                .iter()
                .rev()
                .filter(|(one, _)| offered.contains(one) && !view.lists.offers.contains(*one));
            self.culprits
                .push((Member(view.name.number), lacking.map(|(one, first)| (*first, *one)).collect()));
        }
    }

    /// Another address of this one's group that keeps the group from a node.
    pub(super) fn culprit(&self, node: Member, address: IpAddr) -> Option<IpAddr> {
        let (_, by_group) = self.culprits.iter().find(|(member, _)| *member == node)?;
        by_group.get(self.firsts.get(&address)?).copied().filter(|culprit| *culprit != address)
    }

    /// Whether one node stands higher than the other in the `prefer` of an address or its group.
    pub(super) fn prefers(&self, address: IpAddr, one: IpAddr, other: IpAddr) -> bool {
        let mut nodes =
            self.preferred.get(self.firsts.get(&address).unwrap_or(&address)).into_iter().flatten();
        nodes.find(|node| [one, other].contains(node)) == Some(&one)
    }
}
