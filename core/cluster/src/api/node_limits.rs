//! What the option `nodes` of addresses leaves to each node.

use alloc::borrow::Cow;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use super::config::{AddressConfig, CheckConfig, Config};

impl Config {
    /// The addresses that a node may serve.
    pub fn addresses_for(&self, node: IpAddr) -> impl DoubleEndedIterator<Item = &AddressConfig> {
        let all = self.addresses_of(node);
        let omits = move |one: &AddressConfig| !one.nodes.is_empty() && !one.nodes.contains(&node);
        let closed: BTreeSet<_> = all.iter().filter(|one| omits(one)).flat_map(|one| &one.group).collect();
        all.iter().filter(move |one| !omits(one) && one.group.as_ref().is_none_or(|it| !closed.contains(it)))
    }

    /// The checks that a node runs: those of the host, and those of the addresses that it may serve.
    #[must_use]
    pub fn checks_for(&self, node: IpAddr) -> Cow<'_, [CheckConfig]> {
        if self.checks.is_empty() || self.addresses.iter().all(|one| one.nodes.is_empty()) {
            return self.checks_of(node).into();
        }
        let own: Vec<_> = self.addresses_for(node).collect();
        let runs = |CheckConfig { name, .. }: &&CheckConfig| {
            let names = |one: &AddressConfig| one.checks.contains(name) || one.weights.contains_key(name);
            own.iter().copied().any(names) || !own.is_empty() && !self.addresses.iter().any(names)
        };
        self.checks.iter().filter(runs).cloned().collect()
    }

    /// Whether a node is a witness, or acts as one because every address is limited to other nodes.
    #[must_use]
    pub fn only_votes(&self, node: IpAddr) -> bool {
        self.witnesses.contains(&node)
            || !self.addresses.is_empty() && self.addresses_for(node).next().is_none()
    }

    /// The nodes of each address that is limited, by itself or by its group.
    pub(crate) fn node_limits(&self) -> BTreeMap<IpAddr, Vec<IpAddr>> {
        let mut common = BTreeMap::new();
        for one in self.addresses.iter().filter(|one| !one.nodes.is_empty()) {
            let nodes =
                common.entry(one.group.as_ref().ok_or(one.address)).or_insert_with(|| one.nodes.clone());
            nodes.retain(|node| one.nodes.contains(node) && !self.witnesses.contains(node));
        }
        let all = self.addresses.iter();
        all.filter_map(|one| Some((one.address, common.get(&one.group.as_ref().ok_or(one.address))?.clone())))
            .collect()
    }
}
