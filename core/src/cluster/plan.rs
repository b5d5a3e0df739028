//! A dry run of the leader's placement, for `standin plan`.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use super::config::Config;
use super::status::{NodeStatus, Problem, Status};
use crate::addresses::placement::{Policy, manual_moves};
use crate::addresses::spread::Algorithm;
use crate::leases::Member;
use crate::leases::message::{Lists, Report};

/// The node that would serve each address of `config` if all nodes of a cluster in this state switched to it at once.
///
/// Nodes are named by their addresses. A node that is not running yet gets none, and a healthy node is assumed to have
/// an interface for an address that is new to it.
#[must_use]
pub fn plan(config: &Config, status: &Status) -> BTreeMap<IpAddr, Option<IpAddr>> {
    let running = |address: &IpAddr| status.nodes.iter().find(|node| node.address == *address && node.up);
    let reports: Vec<_> = (0..)
        .map(Member)
        .zip(&config.nodes)
        .filter_map(|(member, address)| Some((member, report(config, status, running(address)?))))
        .collect();
    let policy = Policy {
        preferences: &config.preferences(),
        manual: &manual_moves(&reports),
        numbers: config.nodes.len(),
        number_of: &|address| {
            (0..).map(Member).zip(&config.nodes).find(|(_, node)| **node == address).map(|(at, _)| at)
        },
        algorithm: Algorithm::Lcp2,
        takeover: true,
        failback: config.return_home,
    };
    let placed = policy.place(&reports);
    let holder = |address| config.nodes.get(placed.get(&address)?.0 as usize).copied();
    config.addresses.iter().map(|one| (one.address, holder(one.address))).collect()
}

/// What a node would report to the leader under `config`.
fn report(config: &Config, status: &Status, node: &NodeStatus) -> Report {
    let lacks_addresses = node.witness || node.problems.contains(&Problem::FewerAddresses);
    let is_eligible = node.problems.iter().all(|problem| *problem == Problem::FewerAddresses);
    let serves_last = status.addresses.iter().any(|one| one.last_resort.contains(&node.number));
    let [mut holds, mut wants, mut offers, mut failed] = [const { Vec::new() }; 4];
    for address in config.addresses_of(node.address).iter().map(|one| one.address) {
        let known = status.address(address);
        if let Some(held) = known.filter(|one| one.node == Some(node.number)) {
            holds.push(address);
            wants.extend(held.moved_by_hand.then_some(address));
        }
        match known {
            Some(one) if one.eligible.contains(&node.number) => offers.push(address),
            Some(one) if one.last_resort.contains(&node.number) => failed.push(address),
            Some(_) if !lacks_addresses => {}
            _ if is_eligible => offers.push(address),
            _ => failed.extend(serves_last.then_some(address)),
        }
    }
    let [holds, wants, offers, failed] =
        [holds, wants, offers, failed].map(|list| list.into_iter().collect());
    let lists = Lists { holds, wants, offers, failed, ..Lists::default() };
    Report { leased: true, lists: Some(Arc::new(lists)), ..Report::default() }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::cluster::{AddressConfig, AddressStatus};

    fn node(number: u8) -> IpAddr {
        [10, 0, 0, number].into()
    }

    fn floating(number: u8) -> IpAddr {
        [192, 0, 2, number].into()
    }

    /// Three healthy nodes, each with the floating address of its number.
    fn cluster() -> (Config, Status) {
        let (mut config, mut status) = (Config::default(), Status::default());
        for number in 0..3 {
            config.nodes.push(node(number));
            config.addresses.push(AddressConfig::new(floating(number), 24, Vec::new()));
            status.nodes.push(NodeStatus { up: true, ..NodeStatus::new(number.into(), node(number)) });
            let (node, eligible) = (Some(number.into()), vec![0, 1, 2]);
            status.addresses.push(AddressStatus { node, eligible, ..AddressStatus::new(floating(number)) });
        }
        (config, status)
    }

    #[test]
    fn an_address_fails_back_only_with_return_home_and_unless_it_was_moved_by_hand() {
        let (mut config, mut status) = cluster();
        config.nodes.reverse();
        config.addresses[0].prefer = vec![node(1)];
        assert!(plan(&config, &status).into_values().eq([0, 1, 2].map(|number| Some(node(number)))));
        config.return_home = true;
        assert_eq!(plan(&config, &status)[&floating(0)], Some(node(1)));
        status.addresses[0].moved_by_hand = true;
        assert_eq!(plan(&config, &status)[&floating(0)], Some(node(0)));
    }

    #[test]
    fn witnesses_and_nodes_that_are_not_running_get_nothing() {
        let (mut config, status) = cluster();
        (config.nodes[0], config.witnesses) = (node(9), vec![node(1)]);
        config.addresses.push(AddressConfig::new(floating(3), 24, Vec::new()));
        assert!(plan(&config, &status).into_values().eq([Some(node(2)); 4]));
    }

    #[test]
    fn a_node_that_serves_last_gets_addresses_only_if_no_other_can() {
        let (mut config, mut status) = cluster();
        status.nodes[0].problems.push(Problem::Unhealthy { reason: None });
        for one in &mut status.addresses {
            (one.eligible, one.last_resort) = (vec![1, 2], vec![0]);
        }
        config.addresses.push(AddressConfig::new(floating(3), 24, Vec::new()));
        assert!(plan(&config, &status).into_values().all(|to| to.is_some_and(|to| to != node(0))));
        config.witnesses = vec![node(1), node(2)];
        assert!(plan(&config, &status).into_values().eq([Some(node(0)); 4]));
    }
}
