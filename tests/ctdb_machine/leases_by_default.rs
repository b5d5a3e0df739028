//! A node that supports leases, in clusters that use them and in those that cannot.

use standin_ctdb::config::Config;
use standin_ctdb::types::RunState;
use standin_leases::timing::Timing;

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
