//! A witness knows whether its vote counts, and its remedies work.

use std::fs;
use std::process::Command;

use standin_testbed::test_network::http_get;

use super::cluster::{Cluster, FULL_COVERAGE};

const METRICS: &str = "metrics = \"0.0.0.0:4380\"\ndir = \"state\"";

/// Waits until log, INFO and metrics all report this problem.
#[track_caller]
fn wait_problem(cluster: &Cluster, witness: usize, kind: &str, logged: &str) {
    let address = cluster.address(witness).replace(":6379", ":4380");
    cluster.wait(kind, |it| {
        let (info, page) = (it.ask(witness, "INFO").unwrap_or_default(), http_get(&address, "/metrics"));
        info.contains("standin_vote_counts:0")
            && info.contains(&format!("standin_problem_{}:", kind.replace('-', "_")))
            && page.contains("\nstandin_witness_vote_counts 0")
            && page.contains(&format!("standin_witness_problem{{kind=\"{kind}\"}} 1"))
            && it.log(witness).contains(logged)
    });
}

#[track_caller]
fn wait_counts(cluster: &Cluster, witness: usize) {
    cluster.wait("its vote counts", |it| {
        it.ask(witness, "INFO cluster").is_some_and(|info| info.contains("standin_vote_counts:1"))
    });
    cluster.wait_seen("the master agrees", &[0], witness, |line| line.count() == 1 && !line.has("fail"));
}

/// A master and a witness that share the slots, and have not met.
fn apart(cluster: &mut Cluster) -> usize {
    let (master, witness) = (cluster.redis(), cluster.standin(METRICS));
    cluster.tell(master, "CLUSTER ADDSLOTSRANGE 0 16382");
    cluster.tell(master, "CLUSTER SET-CONFIG-EPOCH 1");
    cluster.tell(witness, "CLUSTER ADDSLOTS 16383");
    cluster.tell(witness, "CLUSTER SET-CONFIG-EPOCH 2");
    witness
}

/// A story of `server_versions`: the bus port opens late, and later the state file is lost.
pub(crate) fn regains_its_vote(mut cluster: Cluster) {
    let witness = apart(&mut cluster);
    let nft = |cluster: &Cluster, rules: &str| {
        let status = cluster.host(witness).within(|| Command::new("nft").arg(rules).status());
        assert!(status.is_ok_and(|status| status.success()), "nft {rules}");
    };
    nft(
        &cluster,
        "add table inet f; add chain inet f in { type filter hook input priority 0; tcp dport 16379 drop; }",
    );
    cluster.meet(witness, 0);
    wait_problem(&cluster, witness, "not-known", "meet-repeated");
    nft(&cluster, "delete table inet f");
    wait_counts(&cluster, witness);

    let old_id = cluster.id(witness);
    cluster.stop(witness);
    fs::remove_file(cluster.dir(witness).join("state/nodes.conf")).expect("it is ours");
    cluster.start(witness);
    wait_problem(&cluster, witness, "state-lost", "CLUSTER FORGET");
    cluster.tell(0, &format!("CLUSTER FORGET {old_id}"));
    cluster.tell(witness, "CLUSTER ADDSLOTS 16383");
    cluster.meet(witness, 0);
    wait_counts(&cluster, witness);
}

#[test]
fn another_node_timeout_is_reported_or_adopted() {
    let Some(mut cluster) = Cluster::new("timeout") else { return };
    let witness = apart(&mut cluster);
    cluster.tell(0, "CONFIG SET cluster-node-timeout 1500");
    cluster.meet(witness, 0);
    wait_problem(&cluster, witness, "node-timeout", "cluster-node-timeout 1500");
    cluster.wait_well(&[0, witness]);
    cluster.stop(witness);
    fs::write(cluster.dir(witness).join("standin.toml"), METRICS).expect("it is ours");
    cluster.start(witness);
    wait_counts(&cluster, witness);
    cluster.wait("adopted", |it| {
        it.ask(witness, "CONFIG GET cluster-node-timeout").is_some_and(|reply| reply.ends_with("\n1500"))
    });
}

#[test]
fn a_witness_that_cannot_save_withholds_its_vote_and_stays_up() {
    let Some(mut cluster) = Cluster::new("unsaved") else { return };
    let mut all = cluster.masters_and_replicas(2);
    let witness = cluster.add_standin(&mut all, &format!("{METRICS}\n{FULL_COVERAGE}"));
    cluster.reshard(1, witness, 1);
    wait_counts(&cluster, witness);
    let (state, aside) = (cluster.dir(witness).join("state"), cluster.dir(witness).join("aside"));
    fs::rename(&state, &aside).expect("it is ours");
    cluster.tell(2, "CLUSTER FAILOVER");
    cluster.wait_seen("the masters' votes suffice", &all, 2, |line| line.has("master"));
    wait_problem(&cluster, witness, "cannot-save", "no vote for");
    let pongs =
        |it: &Cluster| it.info(witness, "cluster_stats_messages_pong_sent").parse::<u32>().expect("a count");
    let before = pongs(&cluster);
    cluster.wait("it is pinged for a while", |it| pongs(it) > before + 12);
    cluster.wait_well(&all);
    assert!(!cluster.log(witness).contains("votes for"), "{}", cluster.log(witness));
    fs::rename(&aside, &state).expect("it is ours");
    wait_counts(&cluster, witness);
}

#[test]
fn slots_from_cluster_create_are_reported() {
    let Some(mut cluster) = Cluster::new("created") else { return };
    let all = [cluster.redis(), cluster.redis(), cluster.standin("")];
    cluster.create(&all, 0);
    let is_reported = |it: &Cluster| it.ask(2, "INFO").unwrap_or_default().contains("Move 5460 of them");
    cluster.wait("it is reported", |it| is_reported(it) && it.log(2).contains("Move 5460 of them"));
}
