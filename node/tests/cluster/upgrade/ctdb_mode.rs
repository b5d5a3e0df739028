//! `standind` in ctdbd's place: a rolling upgrade from 0.8.0 and back, under a client.

use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_testbed::{Client, Cluster, Observer, Options, Program, Testbed, has_ctdb, test_has, usable};

use super::{assert_no_obsolete_peer, release};
use crate::LIMIT;
use crate::common::bed::{log, out_less_than, served_by_each, shows, standind, status, unique, wait};

/// Allows for a takeover run after an election. CTDB needs 25 s to give up on a silent node.
const DOWNTIME_MAX: Duration = Duration::from_secs(15);
/// Several times what nodes with a majority need to elect a leader and acquire the addresses.
const OBSERVATION: Duration = Duration::from_secs(8);

/// Hosts with CTDB's files, which run no daemon yet.
fn hosts(name: &str, programs: Vec<Program>, arguments: &[&str]) -> Option<Cluster> {
    if !test_has(usable().and_then(|()| has_ctdb())) {
        return None;
    }

    let defaults = Options::new(programs.len(), &standind());
    let mut bed = Testbed::up(&unique(name), &Options { programs, ..defaults }).unwrap();
    bed.discard_recordings();
    bed.set_arguments(arguments).unwrap();
    Some(Cluster { observer: Observer::start(&bed).unwrap(), client: Client::start(&bed).unwrap(), bed })
}

/// Waits until every node is healthy and serves.
fn settle(cluster: &Cluster) {
    let count = cluster.bed.len();
    served_by_each(&cluster.client, &Vec::from_iter(0..count), LIMIT);
    cluster.bed.wait_healthy(count, LIMIT).unwrap();
}

fn all_but(cluster: &Cluster, node: usize) -> Vec<usize> {
    (0..cluster.bed.len()).filter(|other| *other != node).collect()
}

fn restart_as(cluster: &mut Cluster, node: usize, daemon: &Program) {
    cluster.bed.stop(node).unwrap();
    cluster.served_by(&all_but(cluster, node));

    cluster.bed.set_program(node, daemon.clone()).unwrap();
    cluster.bed.start(node).unwrap();
    settle(cluster);
}

/// Disables and enables a node with the `ctdb` tool of another.
fn disable_and_enable(cluster: &Cluster, from: usize, node: usize) {
    let tool = |command| {
        let output = cluster.bed.tool(from, &[command, "-n", &node.to_string()]).unwrap();
        assert!(output.ok(), "ctdb {command} on node {from}: {output:?}");
    };

    tool("disable");
    cluster.served_by(&all_but(cluster, node));
    tool("enable");
    settle(cluster);
}

/// In each direction, the first and the last node command each other while their releases differ.
fn upgrade_and_downgrade(name: &str, count: usize, arguments: &[&str]) {
    let Some(mut cluster) = hosts(name, vec![release(); count], arguments) else { return };
    cluster.bed.start_all().unwrap();
    settle(&cluster);

    for (what, daemon) in [("upgrade", standind()), ("downgrade", release())] {
        let begin = Instant::now();
        restart_as(&mut cluster, 0, &daemon);
        disable_and_enable(&cluster, 0, count - 1);
        disable_and_enable(&cluster, count - 1, 0);
        for node in 1..count {
            restart_as(&mut cluster, node, &daemon);
        }

        cluster.assert_no_split_brain();
        println!("longest downtime: {what} {:?}", out_less_than(&cluster.client, begin, DOWNTIME_MAX));
    }
    assert_no_obsolete_peer(&cluster.bed);
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_a_pair() {
    upgrade_and_downgrade("up-c2", 2, &[]);
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_three_nodes() {
    upgrade_and_downgrade("up-c3", 3, &[]);
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_a_pair_with_quorum() {
    upgrade_and_downgrade("up-q2", 2, &["--quorum"]);
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_three_nodes_with_quorum() {
    upgrade_and_downgrade("up-q3", 3, &["--quorum"]);
}

/// Nodes of 0.8.0 need the option for what this build does by default.
#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_a_node_without_options_joins_the_leases_of_0_8_0() {
    let Some(mut cluster) = hosts("up-qjoin", vec![release(); 3], &["--quorum"]) else { return };
    cluster.bed.start_all().unwrap();
    settle(&cluster);

    cluster.bed.set_arguments(&[]).unwrap();
    restart_as(&mut cluster, 0, &standind());
    for node in 0..cluster.bed.len() {
        assert_eq!(status(&cluster.bed, node)["majority"], true);
    }
    cluster.assert_no_split_brain();
}

/// After each power loss, the majority consists of one node of each release.
#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_a_mixed_majority_replaces_a_lost_node() {
    let daemons = vec![release(), standind(), standind()];
    let Some(mut cluster) = hosts("up-qlost", daemons, &["--quorum"]) else { return };
    cluster.bed.start_all().unwrap();
    settle(&cluster);

    for lost in [1, 2] {
        for node in 0..cluster.bed.len() {
            let status = || status(&cluster.bed, node);
            wait(LIMIT, || status()["majority"] == true, || status().to_string());
        }
        // A node's next heartbeats tell the others that it depends on its lease.
        sleep(Duration::from_secs(2));

        let begin = Instant::now();
        cluster.bed.power_off(lost).unwrap();
        cluster.served_by(&all_but(&cluster, lost));
        println!("failover {:?}", out_less_than(&cluster.client, begin, DOWNTIME_MAX));

        cluster.bed.power_on(lost).unwrap();
        cluster.bed.start(lost).unwrap();
        settle(&cluster);
    }
    cluster.assert_no_split_brain();
    assert_no_obsolete_peer(&cluster.bed);
}

/// Three new nodes are a majority of their nodes file, but must leave the addresses to a pair that does not list them.
fn start_beside_a_pair(name: &str, pair_daemon: &Program, new_daemon: &Program) {
    const PAIR: [usize; 2] = [0, 1];
    const NEW: [usize; 3] = [2, 3, 4];
    let mut daemons = vec![pair_daemon.clone(); PAIR.len()];
    daemons.extend(vec![new_daemon.clone(); NEW.len()]);
    let Some(cluster) = hosts(name, daemons, &["--quorum"]) else { return };
    let bed = &cluster.bed;

    for node in PAIR {
        fs::write(bed.folder(node).join("etc/nodes"), "10.77.0.1\n10.77.0.2\n").unwrap();
        bed.start(node).unwrap();
    }
    served_by_each(&cluster.client, &PAIR, LIMIT);

    for node in NEW {
        bed.start(node).unwrap();
    }
    for node in NEW {
        shows(|| log(bed, node), "served-elsewhere");
    }
    sleep(OBSERVATION);
    for node in NEW {
        assert!(bed.addresses_on(node).unwrap().is_empty(), "node {node} serves: {}", log(bed, node));
    }

    for node in PAIR {
        bed.stop(node).unwrap();
    }
    cluster.served_by(&NEW);
    cluster.assert_no_split_brain();
    assert_no_obsolete_peer(bed);
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_this_build_waits_for_a_pair_of_0_8_0_with_a_shorter_nodes_file() {
    start_beside_a_pair("up-wait-new", &release(), &standind());
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_0_8_0_waits_for_a_pair_of_this_build_with_a_shorter_nodes_file() {
    start_beside_a_pair("up-wait-old", &standind(), &release());
}
