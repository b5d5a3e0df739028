//! Sorts addresses into groups, each of which moves between nodes as a whole.
//!
//! This file has no state. The rules of a pair use it whenever the configuration changes.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use crate::addresses::local::LocalAddresses;
use crate::api::config::AddressConfig;

/// Identifies addresses that move together.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum GroupKey<'a> {
    Named(&'a str),
    /// An address without a group moves alone.
    Alone(IpAddr),
}

impl<'a> GroupKey<'a> {
    pub(super) fn of(config: &'a AddressConfig) -> Self {
        config.group.as_deref().map_or(Self::Alone(config.address), Self::Named)
    }
}

/// The addresses that this host may have, by group: the configured ones, and those that a reload has removed until they
/// have left. Each of the latter is a group of its own.
pub(super) fn guarded_groups(local: &LocalAddresses) -> Vec<Vec<IpAddr>> {
    let mut groups: BTreeMap<GroupKey<'_>, Vec<IpAddr>> = BTreeMap::new();
    for address in local.guarded() {
        let key = local.configured(address).map_or(GroupKey::Alone(address), GroupKey::of);
        groups.entry(key).or_default().push(address);
    }
    groups.into_values().collect()
}
