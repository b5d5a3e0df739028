//! A graceful stop is no failure: the other nodes log no `daemon-died`, record no incident, and do not run `node-lost`.

use std::thread::sleep;
use std::time::Duration;

use standin_testbed::{Cluster, Options, Program, Testbed, test_has, usable};

use crate::common::bed::{assert_unless_stalled, log, others, shows, standind, unique, wait};
use crate::{ALL, LIMIT, NODES, shell, wait_until_healthy};

/// Leases that outlast most stalls. Each start and each stop of the test waits for one to end.
const TIMING: &str = "timing = '1s'";
/// A little longer than with that timing. The status does not show its end.
const START_UP_SILENCE: Duration = Duration::from_millis(1_500);
/// Longer than the stopped node's last lease, plus the two seconds after which an incident is saved.
const OBSERVATION: Duration = Duration::from_millis(3_500);

#[test]
fn a_holder_that_stops_gracefully_is_not_reported_as_lost() {
    stop_as_leader_and_as_follower("graceful", &standind(), &standind());
}

/// Stops a holder that runs `daemon` twice, beside two nodes that run `peer_daemon`.
pub(crate) fn stop_as_leader_and_as_follower(name: &str, daemon: &Program, peer_daemon: &Program) {
    if !test_has(usable()) {
        return;
    }
    let options = Options { public: 1, ..Options::new(NODES, daemon) };
    let mut cluster = Cluster::up(&unique(name), &options).unwrap();
    let hook = "[commands]\nnode-lost = 'echo $STANDIN_LOST_NODE >>/run/lost'\n";
    cluster.start(&(cluster.bed.cluster_file(TIMING) + hook)).unwrap();
    wait_until_all_vote(&cluster.bed);
    let node = leader(&cluster.bed);
    let peers = others(node);
    if peer_daemon != daemon {
        replace_daemons(&mut cluster.bed, &peers, peer_daemon);
    }

    let bed = &cluster.bed;
    for (role, leads) in [("leader", true), ("follower", false)] {
        let move_here = || bed.run_standin(node, &format!("move {} {node}", bed.addresses()[0])).unwrap();
        wait(LIMIT, || move_here().ok(), || format!("{:?}", move_here()));
        cluster.served_by(&[node]);
        assert_unless_stalled(bed, (leader(bed) == node) == leads, &format!("node {node} is no {role}"));

        bed.stop(node).unwrap();
        cluster.served_by(&peers);
        sleep(OBSERVATION);
        for &peer in &peers {
            let reports = reports_of_loss(bed, peer);
            let message = format!("node {peer} after the {role} has stopped: {reports:?}");
            assert_unless_stalled(bed, reports.is_empty(), &message);
        }
        bed.start(node).unwrap();
        wait_until_healthy(bed, &ALL);
    }

    // A crash shows that these reports would have been noticed.
    bed.kill(node).unwrap();
    for &peer in &peers {
        shows(|| reports_of_loss(bed, peer).join(", "), "daemon-died, incident, node-lost");
    }
    cluster.assert_no_split_brain();
}

/// The leader of a healthy cluster.
fn leader(bed: &Testbed) -> usize {
    bed.status(0).unwrap().leader().unwrap()
}

fn replace_daemons(bed: &mut Testbed, nodes: &[usize], daemon: &Program) {
    bed.discard_recordings();
    for &node in nodes {
        bed.stop(node).unwrap();
        bed.set_program(node, daemon.clone()).unwrap();
        bed.start(node).unwrap();
        wait_until_all_vote(bed);
    }
}

/// A node that has just started is healthy, but cannot yet replace another in a majority.
fn wait_until_all_vote(bed: &Testbed) {
    wait_until_healthy(bed, &ALL);
    sleep(START_UP_SILENCE);
}

/// The ways in which a node has reported the loss of another so far.
fn reports_of_loss(bed: &Testbed, node: usize) -> Vec<&'static str> {
    let incidents = shell(bed, node, "ls /var/lib/standin/incidents 2>/dev/null || true");
    let reports = [
        ("daemon-died", log(bed, node).contains(" daemon-died ")),
        ("incident", !incidents.is_empty()),
        ("node-lost", bed.root(node).unwrap().join("run/lost").exists()),
    ];
    reports.into_iter().filter_map(|(report, is_there)| is_there.then_some(report)).collect()
}
