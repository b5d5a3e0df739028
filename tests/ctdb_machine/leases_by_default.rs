//! A node that supports leases, in clusters that use them and in those that cannot.

use std::fmt::Write as _;

use standin_ctdb::config::Config;
use standin_ctdb::types::{Pnn, RunState};
use standin_ctdb::{NoLeases, Order};
use standin_leases::timing::Timing;
use standin_memory_cluster::Host;

use super::test_cluster::{FOUR, SECOND, TestCluster};

fn with_leases() -> Config {
    Config { quorum: Some(Timing::NORMAL), ..Config::default() }
}

/// Whether the first node completes its `startup` event within so many seconds.
fn starts_within(cluster: &mut TestCluster, seconds: u64) -> bool {
    cluster.run_until(seconds * SECOND, |cluster| cluster.machine(0).runstate() == RunState::Running)
}

/// The first node waits for its first recovery and the pause after it, and then takes part by CTDB's rules.
fn assert_starts_like_ctdbd(configs: &[Config]) {
    let mut cluster = TestCluster::open_each(0, FOUR, configs);
    assert!(!starts_within(&mut cluster, 13));

    cluster.run(45 * SECOND);
    cluster.assert_settled();
    assert!(!cluster.machine(0).goes_by_leases());
}

#[test]
fn a_majority_with_leases_starts_at_once() {
    let mut cluster = TestCluster::open(0, 3, FOUR, &with_leases());
    assert!(starts_within(&mut cluster, 1));
}

#[test]
fn a_node_among_others_without_leases_starts_like_ctdbd() {
    assert_starts_like_ctdbd(&[with_leases(), Config::default(), Config::default()]);
}

#[test]
fn a_majority_beside_a_node_without_leases_starts_like_ctdbd() {
    assert_starts_like_ctdbd(&[with_leases(), with_leases(), Config::default()]);
}

#[test]
fn one_or_two_nodes_start_like_ctdbd() {
    assert_starts_like_ctdbd(&[with_leases()]);
    assert_starts_like_ctdbd(&[with_leases(), with_leases()]);
}

#[test]
fn a_node_knows_why_it_uses_no_leases() {
    let disabled = Config { failover_disabled: true, ..with_leases() };
    for (configs, expected) in [
        (vec![with_leases(); 3], None),
        (vec![with_leases(); 2], Some(NoLeases::TooFewNodes)),
        (vec![disabled; 3], Some(NoLeases::FailoverDisabled)),
        (vec![Config::default(), with_leases(), with_leases()], Some(NoLeases::TurnedOff)),
        (vec![with_leases(), with_leases(), Config::default()], Some(NoLeases::Node(Pnn(2)))),
    ] {
        let mut cluster = TestCluster::open_each(0, FOUR, &configs);
        cluster.run(10 * SECOND);
        assert_eq!(cluster.machine(0).why_no_leases(), expected);
    }
}

/// Three nodes with leases, after the first has reloaded more addresses than fit into a heartbeat.
fn after_reloading_too_many_addresses(config: &Config) -> TestCluster {
    let mut cluster = TestCluster::open(0, 3, FOUR, config);
    cluster.run(15 * SECOND);

    let mut file = FOUR.to_owned();
    for network in 0..2_000 {
        writeln!(file, "2001:db8:{network:x}::1/64 eth1").unwrap();
    }
    cluster.hosts[0].files.insert("public_addresses".into(), file.into_bytes());
    cluster.order(0, Order::Reload);
    cluster.run(SECOND / 10);
    cluster
}

#[test]
fn too_many_addresses_return_all_nodes_to_ctdbs_rules() {
    let cluster = after_reloading_too_many_addresses(&with_leases());

    assert_eq!(cluster.machine(0).public_addresses().len(), 2_004);
    assert_eq!(cluster.machine(0).why_no_leases(), Some(NoLeases::TooLarge));
    for other in [1, 2] {
        assert_eq!(cluster.machine(other).why_no_leases(), Some(NoLeases::Node(Pnn(0))));
    }
    cluster.assert_served_once();
}

#[test]
fn a_node_that_requires_leases_refuses_too_many_addresses() {
    let cluster = after_reloading_too_many_addresses(&Config { requires_leases: true, ..with_leases() });

    assert_eq!(cluster.machine(0).public_addresses().len(), 4);
    assert!(cluster.machine(0).goes_by_leases());
}

#[test]
fn node_numbers_beyond_those_of_leases_mean_ctdbs_rules() {
    let mut cluster = TestCluster::open(0, 3, FOUR, &with_leases());
    let deleted = "# 10.9.9.9\n".repeat(256);
    for host in &mut cluster.hosts {
        let nodes = host.files.get_mut("nodes").unwrap();
        nodes.splice(..0, deleted.bytes());
    }
    cluster.run(45 * SECOND);

    assert_eq!(cluster.machine(0).why_no_leases(), Some(NoLeases::TooLarge));
    assert_eq!(cluster.hosts.iter().flat_map(Host::served).count(), 4);
}
