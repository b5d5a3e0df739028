//! Beside real ctdbd: the stock tool, asked on every node, must see one healthy cluster.

use super::cluster::{Cluster, Program};
use crate::common::bed::others;

const ALL: [usize; 3] = [0, 1, 2];

/// Waits until these nodes serve all addresses, and agree on that and on their leader.
fn wait_whole(cluster: &Cluster, what: &str, nodes: &[usize]) {
    cluster.wait(what, |it| {
        // Asked last: the tool waits for the leader's next broadcast.
        let one_leads = || {
            it.leader(nodes[0])
                .is_some_and(|leader| nodes[1..].iter().all(|&node| it.leader(node) == Some(leader)))
        };
        it.is_served_by(nodes, nodes) && one_leads()
    });
}

fn lives(cluster: &Cluster, ours: &[usize]) {
    cluster.start_all();
    wait_whole(cluster, "served by all", &ALL);
    for node in 0..3 {
        cluster.wait("all nodes are OK", |it| it.tool(node, "status").out.matches(" OK").count() == 3);
    }
    // Every leader in turn gives way, and every node takes part again.
    for _ in 0..3 {
        let leader = cluster.leader(0).expect("a leader");
        cluster.tell(leader, "stop");
        wait_whole(cluster, "served by the others", &others(leader));
        cluster.tell(leader, "continue");
        wait_whole(cluster, "served by all again", &ALL);
    }
    // A ban, from a node of the other kind.
    let banned = ours[0];
    let judge = (0..3).find(|node| !ours.contains(node)).unwrap_or(2);
    cluster.tell(judge, &format!("ban 60 -n {banned}"));
    assert!(cluster.tool(judge, "status").out.contains("BANNED"));
    cluster.tell(judge, &format!("unban -n {banned}"));
    wait_whole(cluster, "served by all after the ban", &ALL);
    // Every daemon dies once.
    for node in 0..3 {
        cluster.kill(node);
        wait_whole(cluster, "served without the dead", &others(node));
        cluster.start(node);
        wait_whole(cluster, "served by all, the dead too", &ALL);
    }
}

#[test]
fn one_standind_beside_two_ctdbd() {
    let programs = [Program::Stock, Program::Ours, Program::Stock];
    lives(&Cluster::new("one", programs), &[1]);
}

#[test]
fn two_standind_beside_one_ctdbd() {
    let programs = [Program::Ours, Program::Stock, Program::Ours];
    lives(&Cluster::new("two", programs), &[0, 2]);
}

#[test]
fn addresses_that_leases_have_placed_move_to_a_ctdbd_that_starts_later() {
    let cluster = Cluster::new("later", [Program::Ours, Program::Stock, Program::Ours]);
    cluster.start(0);
    cluster.start(2);
    cluster.wait("served by leases", |it| it.is_served_by(&[0, 2], &[0, 2]));

    cluster.start(1);
    wait_whole(&cluster, "served by all", &ALL);
}

#[test]
fn three_standind() {
    lives(&Cluster::new("three", [Program::Ours; 3]), &[0, 1, 2]);
}
