//! Where our report and our vote decide.

use std::thread::sleep;

use nix::sys::signal::Signal;
use standin_testbed::assert_in_time;
use standin_testbed::test_network::http_get;

use super::client::Line;
use super::cluster::{Cluster, FULL_COVERAGE, NODE_TIMEOUT};
use super::log_times::{now, said_at};

/// A witness joins and gets one slot.
fn joined(cluster: &mut Cluster, all: &mut Vec<usize>) -> usize {
    let witness = cluster.add_standin(all, &format!("metrics = \"0.0.0.0:4380\"\n{FULL_COVERAGE}"));
    cluster.reshard(0, witness, 1);
    witness
}

#[test]
fn two_masters_alone_lose_half_of_the_keys() {
    let Some(mut cluster) = Cluster::new("control") else { return };
    cluster.masters_and_replicas(2);
    cluster.kill(0);
    cluster.wait("silent", |it| it.seen(1, 0).is_some_and(|line| line.has("fail?")));
    sleep(NODE_TIMEOUT * 5);
    assert!(!cluster.seen(1, 0).is_some_and(|line| line.has("fail")), "there is no majority");
    assert!(cluster.seen(2, 2).is_some_and(|line| line.has("slave")), "no replica is promoted");
}

#[test]
fn witness_vote_decides_the_election() {
    let Some(mut cluster) = Cluster::new("decides") else { return };
    let mut all = cluster.masters_and_replicas(2);
    let witness = joined(&mut cluster, &mut all);
    cluster.wait_checked(&[0, witness]);
    cluster.wait("three votes", |it| it.info(2, "cluster_size") == "3");
    // The tool moves the first slot of a master, which is better somewhere else.
    assert!(cluster.log(witness).contains("owns slot 0"), "{}", cluster.log(witness));
    assert_eq!(cluster.ask(1, "SET {b}key value").map(|said| said.len() > 1), Some(true));

    // While the witness stands still there is no majority: two of three owners are silent.
    cluster.signal(witness, Signal::SIGSTOP);
    cluster.kill(0);
    sleep(NODE_TIMEOUT * 4);
    assert!(cluster.seen(2, 2).is_some_and(|line| line.has("slave")), "not without us\n{}", cluster.told());
    cluster.signal(witness, Signal::SIGCONT);
    let is_promoted = |line: Line| line.has("master") && line.count() == 8191;
    cluster.wait_seen("a replica is promoted", &all[1..], 2, is_promoted);
    cluster.wait("the cluster is served", |it| [1, 2, 3, witness].iter().all(|&at| it.is_ok(at)));
    let voted = format!("votes for {}", &cluster.id(2)[..8]);
    assert!(cluster.log(witness).contains(&voted), "{}", cluster.log(witness));
    let address = cluster.address(witness).replace(":6379", ":4380");
    cluster.wait("metrics tell of the vote and of the dead node", |it| {
        let page = http_get(&address, "/metrics");
        let down = format!("standin_witness_link_up{{node=\"{}\"}} 0", it.address(0));
        page.contains("standin_witness_votes_total{answer=\"given\"} 1") && page.contains(&down)
    });
    // The old master comes back as a replica of the new one.
    cluster.start(0);
    cluster.wait_well(&all);
    cluster.wait("it follows", |it| it.seen(witness, 0).is_some_and(|line| line.master == Some(it.id(2))));

    // And the next one falls with the witness well: nothing is waited for but Redis' own delays.
    cluster.kill(1);
    cluster.wait_seen("the other replica is promoted", &[witness], 3, |line| {
        line.has("master") && line.count() == 8192
    });
    cluster.wait("the cluster is served", |it| [0, 2, 3, witness].iter().all(|&at| it.is_ok(at)));
}

#[test]
fn witness_reports_and_votes_as_fast_as_real_nodes() {
    let Some(mut cluster) = Cluster::new("beside") else { return };
    let mut all = cluster.redises(6);
    cluster.create(&all, 1);
    let witness = joined(&mut cluster, &mut all);
    cluster.wait("the tool finds nothing wrong", |it| it.checks(witness) && it.is_ok(witness));
    let (victim, id) = (0, cluster.id(0));
    let successor = (1..6).find(|&at| cluster.seen(at, at).is_some_and(|line| line.is_replica_of(&id)));
    let successor = successor.expect("it has a replica");
    // Not in the seconds in which a day ends.
    if now() > 86_300.0 {
        sleep(std::time::Duration::from_secs(120));
    }
    let killed = now();
    cluster.kill(victim);
    cluster.wait_seen("promoted", &all[1..], successor, |line| line.has("master") && line.count() > 0);
    cluster.wait("the cluster is served", |it| all.iter().skip(1).all(|&at| it.is_ok(at)));
    let after = |at: usize, words: &[String]| {
        let log = cluster.log(at);
        words.iter().filter_map(|words| said_at(&log, words, killed)).map(|at| at - killed).reduce(f64::min)
    };
    let theirs =
        [format!("Marking node {id} as failing (quorum reached)"), "FAIL message received from".to_owned()];
    let ours = [format!("fail FAIL {}", &id[..8])];
    let granted = ["Failover auth granted to".to_owned()];
    let voted = [format!("vote votes for {}", &cluster.id(successor)[..8])];
    let real: Vec<usize> = (1..6).collect();
    let fails: Vec<f64> = real.iter().filter_map(|&at| after(at, &theirs)).collect();
    let votes: Vec<f64> = real.iter().filter_map(|&at| after(at, &granted)).collect();
    let fail = after(witness, &ours).unwrap_or_else(|| panic!("we noticed\n{}", cluster.told()));
    let vote = after(witness, &voted).unwrap_or_else(|| panic!("we voted\n{}", cluster.told()));
    println!("seconds after the kill: FAIL at real nodes {fails:.3?}, at the witness {fail:.3}");
    println!("seconds after the kill: votes of real masters {votes:.3?}, of the witness {vote:.3}");
    assert!(!fails.is_empty() && !votes.is_empty(), "{}", cluster.told());
    assert!(fail >= NODE_TIMEOUT.as_secs_f64() * 0.9, "a node is not dead before the node timeout: {fail}");
    // The first node to find a FAIL tells all others; a request for votes goes to all at once.
    let near = |ours: f64, theirs: &[f64]| theirs.iter().any(|at| (at - ours).abs() < 1.0);
    assert_in_time!(near(fail, &fails), "{fail} and {fails:?}");
    assert_in_time!(near(vote, &votes), "{vote} and {votes:?}");
}

#[test]
fn a_partition_is_seen_from_both_sides_and_heals() {
    let Some(mut cluster) = Cluster::new("parted") else { return };
    let mut all = cluster.masters_and_replicas(2);
    let witness = joined(&mut cluster, &mut all);
    cluster.wait_checked(&[witness]);
    // The witness loses its cable: it is in a minority and says so.
    cluster.cable(witness, false);
    cluster.wait_seen("the others see it fail", &all[..4], witness, |line| line.has("fail"));
    let state = |it: &Cluster| it.ask_there(witness, "CLUSTER INFO");
    cluster.wait_safe("it knows that it is in a minority", |it| state(it).contains("cluster_state:fail"));
    // The witness's slot has no owner then, and full coverage is Redis' default.
    cluster.wait("nothing is served", |it| (0..4).all(|at| !it.is_ok(at)));
    cluster.cable(witness, true);
    cluster.wait_well(&all);
    cluster.wait_checked(&[witness]);
}
