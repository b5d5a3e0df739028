//! A pair becomes a cluster with a majority, and a pair again, under a client and an observer.

use std::time::{Duration, Instant};

use standin_testbed::{Cluster, Options, Program, Testbed, test_has, usable};

use crate::common::bed::{assert_unless_stalled, out_less_than, standind, unique, wait};
use crate::membership::node_address;
use crate::{LIMIT, LONG_LEASES, nodes_line, section, shell, wait_out_start_up, wait_until_healthy, write};

const PAIR: [usize; 2] = [0, 1];
/// Leaves a handover time on a busy machine, but is shorter than a failover with [`LONG_LEASES`].
const DOWNTIME_MAX: Duration = Duration::from_secs(2);

/// A node's role in the pair when that begins to grow.
#[derive(Clone, Copy)]
pub(crate) enum Role {
    Leader,
    Follower,
}

#[test]
fn a_pair_grows_to_three_nodes_and_shrinks_back() {
    grow_and_shrink("grow-three", None);
}

#[test]
fn a_pair_accepts_two_new_nodes_in_one_file() {
    let Some(cluster) = start_pair("grow-four", 4, None) else { return };
    let begin = Instant::now();
    change_nodes(&cluster.bed, &PAIR, &[0, 1, 2, 3]);
    spread_addresses(&cluster, [2, 3]);
    assert_undisturbed(&cluster, begin);
}

/// `earlier` is another daemon for one node of the pair.
pub(crate) fn grow_and_shrink(name: &str, earlier: Option<(Role, Program)>) {
    let Some(mut cluster) = start_pair(name, 3, earlier) else { return };
    let (bed, begin) = (&cluster.bed, Instant::now());
    let first_leader = leader(bed);
    change_nodes(bed, &PAIR, &[0, 1, 2]);
    // The node that leaves must hand an address over.
    spread_addresses(&cluster, [2, first_leader]);
    change_nodes(bed, &[0, 1, 2], &PAIR);
    bed.stop(2).unwrap();
    cluster.served_by(&PAIR);
    assert_undisturbed(&cluster, begin);

    // Only a pair's node can go on alone.
    cluster.bed.power_off(first_leader).unwrap();
    cluster.served_by(&[1 - first_leader]);
    cluster.assert_no_split_brain();
}

/// Starts a pair on the first two hosts. Each of its nodes holds one address.
fn start_pair(name: &str, hosts: usize, earlier: Option<(Role, Program)>) -> Option<Cluster> {
    if !test_has(usable()) {
        return None;
    }
    let options = Options { public: 2, ..Options::new(hosts, &standind()) };
    let mut cluster = Cluster::up(&unique(name), &options).unwrap();
    let bed = &mut cluster.bed;
    write(bed, &file(bed, &PAIR));
    match earlier {
        None => PAIR.into_iter().for_each(|node| bed.start(node).unwrap()),
        Some((Role::Leader, daemon)) => start_mixed_pair(bed, &daemon, &standind()),
        Some((Role::Follower, daemon)) => start_mixed_pair(bed, &standind(), &daemon),
    }
    wait_for_voters(bed, &PAIR);
    wait_out_start_up(bed, &PAIR);
    spread_addresses(&cluster, PAIR);
    Some(cluster)
}

/// Either node can win the election, so both begin with the leader's daemon.
fn start_mixed_pair(bed: &mut Testbed, leader_daemon: &Program, follower_daemon: &Program) {
    bed.discard_recordings();
    for node in PAIR {
        bed.set_program(node, leader_daemon.clone()).unwrap();
        bed.start(node).unwrap();
    }
    wait_for_voters(bed, &PAIR);
    let follower = 1 - leader(bed);
    bed.stop(follower).unwrap();
    bed.set_program(follower, follower_daemon.clone()).unwrap();
    bed.start(follower).unwrap();
    wait_until_healthy(bed, &PAIR);
    assert_unless_stalled(bed, leader(bed) != follower, "the restarted node leads");
}

fn file(bed: &Testbed, nodes: &[usize]) -> String {
    nodes_line(nodes) + LONG_LEASES + &bed.addresses().iter().map(section).collect::<String>()
}

/// The leader of a healthy cluster.
fn leader(bed: &Testbed) -> usize {
    bed.status(0).unwrap().leader().unwrap()
}

/// Follows the manual: all hosts get one file, the running ones reload it, and the new ones start last.
fn change_nodes(bed: &Testbed, from: &[usize], to: &[usize]) {
    write(bed, &format!("new-cluster = false\n{}", file(bed, to)));
    for &node in from {
        let output = bed.run_standin(node, "reload").unwrap();
        assert!(output.ok(), "node {node}: {output:?}");
    }
    to.iter().filter(|node| !from.contains(node)).for_each(|&node| bed.start(node).unwrap());
    wait_for_voters(bed, to);
}

/// Waits until each of these nodes has stored a list of exactly these voters, and is healthy.
fn wait_for_voters(bed: &Testbed, nodes: &[usize]) {
    for &node in nodes {
        let stored = || shell(bed, node, "cat /var/lib/standin/nodes || true");
        let is_final = || {
            let list = stored();
            let votes = |voter: &usize| list.contains(&format!(" {} votes stays\n", node_address(*voter)));
            list.lines().skip(1).count() == nodes.len() && nodes.iter().all(votes)
        };
        wait(LIMIT, is_final, || format!("node {node} has stored:\n{}", stored()));
    }
    wait_until_healthy(bed, nodes);
}

/// Moves each address to its holder, and waits until the client sees that.
fn spread_addresses(cluster: &Cluster, holders: [usize; 2]) {
    for (&address, holder) in cluster.bed.addresses().iter().zip(holders) {
        let command = format!("move {address} {}", node_address(holder));
        let move_it = || cluster.bed.run_standin(holder, &command).unwrap();
        wait(LIMIT, || move_it().ok(), || format!("{:?}", move_it()));
        let answers = || cluster.client.answers(address);
        wait(LIMIT, || answers() == Some(holder), || format!("{address} is served by {:?}", answers()));
    }
}

#[track_caller]
fn assert_undisturbed(cluster: &Cluster, since: Instant) {
    cluster.assert_no_split_brain();
    println!("longest downtime {:?}", out_less_than(&cluster.client, since, DOWNTIME_MAX));
}
