//! A rolling upgrade from 0.8.0 and back, under a client that asks every 20 ms.

use std::time::{Duration, Instant};

use standin_leases::node_list_file::without_checksum;
use standin_testbed::{Cluster, Network, Options, Program, has_ctdb, test_has, usable};

use super::{assert_no_obsolete_peer, release, standin, standin_of};
use crate::LIMIT;
use crate::common::bed::{log, out_less_than, served_by_any, served_by_each, shows, standind, unique, wait};

/// By how much two handovers may differ on a busy machine. A failover, which waits for a lease to end, takes longer.
const NOISE: Duration = Duration::from_millis(300);

/// `standin status` warns if UDP is blocked.
#[derive(Clone, Copy, PartialEq)]
enum Udp {
    Passes,
    Blocked,
}

/// Starts a cluster in which each node is preferred by two addresses, so that they leave it and fail back at each restart.
fn start(name: &str, daemons: Vec<Program>) -> Option<Cluster> {
    if !test_has(usable()) {
        return None;
    }
    let count = daemons.len();
    let options = Options { programs: daemons, ..Options::new(count, &standind()) };
    let mut cluster = Cluster::up(&unique(name), &options).unwrap();
    let bed = &mut cluster.bed;
    bed.discard_recordings();
    let nodes: Vec<String> = (0..count).map(|node| Network::Private.address(node)).collect();
    let mut file = format!("nodes = {nodes:?}\n");
    file += "[placement]\nreturn-home = true\nreturn-home-after = \"1s\"\n";
    for (address, prefer) in bed.addresses().iter().zip(nodes.iter().cycle()) {
        file +=
            &format!("[[address]]\naddress = \"{address}/16\"\ninterface = \"eth1\"\nprefer = {prefer:?}\n");
    }
    cluster.start(&file).unwrap();
    settle(&cluster, Udp::Passes);
    let has_list = |node| cluster.bed.shell(node, "test -s /var/lib/standin/nodes").unwrap().ok();
    wait(LIMIT, || (0..count).all(has_list), || "no node list is stored".into());
    Some(cluster)
}

/// Waits until each address is on its preferred node, and each node's own `standin` finds no problem.
fn settle(cluster: &Cluster, udp: Udp) {
    let (bed, count) = (&cluster.bed, cluster.bed.len());
    let is_home = || cluster.client.all().iter().enumerate().all(|(at, (_, node))| *node == Some(at % count));
    let is_healthy = |node| {
        let status = standin(bed, node, "status --json");
        let all_up = || status.out.matches("\"problems\":[]").count() == count;
        status.ok() || udp == Udp::Blocked && all_up()
    };
    let report = |node| format!("{:?}\n{}", standin(bed, node, "status"), log(bed, node));
    wait(LIMIT, || is_home() && (0..count).all(is_healthy), || (0..count).map(report).collect());
}

/// Restarts one node after the other as `daemon`.
fn roll(cluster: &mut Cluster, daemon: &Program, udp: Udp) {
    for node in 0..cluster.bed.len() {
        let before = log(&cluster.bed, node).len();
        cluster.bed.stop(node).unwrap();
        let others = (0..cluster.bed.len()).filter(|other| *other != node);
        let held: usize = others.map(|other| cluster.bed.addresses_on(other).unwrap().len()).sum();
        assert_eq!(
            held,
            cluster.bed.addresses().len(),
            "no handover: {}",
            &log(&cluster.bed, node)[before..]
        );

        let (list, moves) = (stored(cluster, node, "nodes"), stored(cluster, node, "moves.json"));
        cluster.bed.set_program(node, daemon.clone()).unwrap();
        cluster.bed.start(node).unwrap();
        settle(cluster, udp);
        assert_eq!(without_checksum(&stored(cluster, node, "nodes")), without_checksum(&list));
        assert_history_continues(cluster, node, &moves);
    }
}

fn stored(cluster: &Cluster, node: usize, name: &str) -> String {
    let read = cluster.bed.shell(node, &format!("cat /var/lib/standin/{name}")).unwrap();
    assert!(read.ok() && !read.out.is_empty(), "{read:?}");
    read.out
}

/// The daemon appends to the moves that its predecessor has recorded, and `standin why` shows them all.
fn assert_history_continues(cluster: &Cluster, node: usize, before: &str) {
    let has_grown =
        || stored(cluster, node, "moves.json").strip_prefix(before).is_some_and(|new| !new.is_empty());
    wait(LIMIT, has_grown, || format!("{before}has become\n{}", stored(cluster, node, "moves.json")));
    let address = cluster.bed.addresses()[node];
    let shown = standin(&cluster.bed, node, &format!("why {address} --json")).out;
    let why: serde_json::Value = serde_json::from_str(&shown).unwrap();
    let moves = why["moves"].as_array().unwrap();
    for line in before.lines().filter(|line| line.contains(&format!("\"{address}\""))) {
        let recorded = serde_json::from_str(line).unwrap();
        assert!(moves.iter().any(|listed| is_same_move(listed, &recorded)), "{line} is not in {shown}");
    }
}

/// The shared history may have another node's record of a move, whose time differs by a moment.
fn is_same_move(one: &serde_json::Value, other: &serde_json::Value) -> bool {
    let [first, second] = [one, other].map(|record| {
        let time = humantime::parse_rfc3339(record["time"].as_str().unwrap()).unwrap();
        time.duration_since(std::time::UNIX_EPOCH).unwrap()
    });

    one["from"] == other["from"] && one["to"] == other["to"] && first.abs_diff(second).as_millis() < 500
}

/// Restarts 0.8.0, upgrades it, and goes back.
fn upgrade_and_downgrade(cluster: &mut Cluster, udp: Udp) {
    let begin = Instant::now();
    roll(cluster, &release(), udp);
    let restart = out_less_than(&cluster.client, begin, LIMIT);
    for (what, daemon) in [("upgrade", standind()), ("downgrade", release())] {
        let begin = Instant::now();
        roll(cluster, &daemon, udp);
        println!(
            "longest downtime: restart {restart:?}, {what} {:?}",
            out_less_than(&cluster.client, begin, LIMIT)
        );
        cluster.assert_no_split_brain();
        out_less_than(&cluster.client, begin, restart + NOISE);
    }
    assert_no_obsolete_peer(&cluster.bed);
}

fn upgrade(name: &str, nodes: usize) {
    if let Some(mut cluster) = start(name, vec![release(); nodes]) {
        upgrade_and_downgrade(&mut cluster, Udp::Passes);
    }
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_three_nodes() {
    upgrade("up-three", 3);
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_a_pair() {
    upgrade("up-pair", 2);
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_three_nodes_where_udp_is_blocked() {
    let Some(mut cluster) = start("up-tcp", vec![release(); 3]) else {
        return;
    };
    cluster.bed.drop_udp(true).unwrap();
    let warns = || standin(&cluster.bed, 0, "status").out.contains("open UDP port");
    wait(LIMIT, warns, || log(&cluster.bed, 0));
    settle(&cluster, Udp::Blocked);
    upgrade_and_downgrade(&mut cluster, Udp::Blocked);
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_a_node_that_still_accepts_others_without_a_key_works_and_is_named() {
    let Some(cluster) = start("up-accepts", vec![release(), standind(), standind()]) else { return };
    let bed = &cluster.bed;
    let accept = format!("sed -i '1i accept-without-key = true' {}", crate::FILE);
    assert!(bed.shell(0, &accept).unwrap().ok());
    bed.stop(0).unwrap();
    bed.start(0).unwrap();

    let status = || standin(bed, 1, "status").out;
    wait(LIMIT, || status().contains("(accept-without-key)"), status);
    bed.stop(2).unwrap();
    served_by_each(&cluster.client, &[0, 1], LIMIT);
    cluster.assert_no_split_brain();
}

/// Node 0 runs 0.8.0, then this build, and then 0.8.0 again.
#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_a_drain_and_the_node_list_go_forwards_and_back() {
    let Some(mut cluster) = start("up-drain", vec![release(), standind(), standind()]) else { return };
    let command = |cluster: &Cluster, node, arguments: &str| {
        let said = standin_of(&standind(), &cluster.bed, node, arguments);
        assert!(said.ok(), "standin {arguments} on node {node}: {said:?}");
        Vec::from_iter(said.out.split_whitespace()).join(" ")
    };
    let restart_drained = |cluster: &mut Cluster, daemon: Program| {
        cluster.bed.stop(0).unwrap();
        let logged = log(&cluster.bed, 0).len();
        cluster.bed.set_program(0, daemon).unwrap();
        cluster.bed.start(0).unwrap();
        shows(|| log(&cluster.bed, 0).split_off(logged), "this node stays drained until `standin undrain`");
        shows(|| standin(&cluster.bed, 0, "status").out, "run `standin undrain 0`");
    };

    for node in [0, 1] {
        let said = command(&cluster, node, "drain 0 --for 10m --reason upgrade");
        assert!(said.contains("will not outlast a restart"), "{said}");
        assert!(said.contains("the reason was not recorded"), "{said}");
    }

    // The package hands the drain over, and then postpones the restart.
    assert!(standin(&cluster.bed, 0, "drain").ok());
    command(&cluster, 0, "keep-drain");
    assert!(cluster.bed.shell(0, "rm /run/standin/drained").unwrap().ok());
    restart_drained(&mut cluster, standind());
    shows(|| stored(&cluster, 0, "nodes"), " sum ");

    assert!(command(&cluster, 1, "drain 0 --for 10m").contains("also across restarts"));
    restart_drained(&mut cluster, release());
    assert!(standin(&cluster.bed, 0, "undrain").ok());
    settle(&cluster, Udp::Passes);
    cluster.assert_no_split_brain();
}

/// Node 0 still runs 0.8.0.
#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_a_mixed_cluster_takes_commands_and_fails_over() {
    let daemons = vec![release(), standind(), standind()];
    let cluster = test_has(has_ctdb()).then(|| start("up-commands", daemons)).flatten();
    let Some(mut cluster) = cluster else { return };
    let (bed, client, begin) = (&cluster.bed, &cluster.client, Instant::now());
    let logged = log(bed, 0).len();

    for (from, to) in [(0, 1), (1, 0)] {
        let tool = |command| {
            let output = bed.tool(from, &[command, "-n", &to.to_string()]).unwrap();
            assert!(output.ok(), "ctdb {command} on node {from}: {output:?}");
        };
        tool("disable");
        served_by_any(client, &[from, 2], LIMIT);
        tool("enable");
        settle(&cluster, Udp::Passes);
    }
    // The `standin` of 0.8.0 on its own daemon, and on this one as after a downgrade of the package.
    for node in [0, 1] {
        let previous = |arguments: &str| {
            let said = standin_of(&release(), bed, node, arguments);
            assert!(said.ok(), "standin {arguments} on node {node}: {said:?}");
        };
        previous("drain 2 --for 10m");
        served_by_any(client, &[0, 1], LIMIT);
        previous("undrain 2");
        settle(&cluster, Udp::Passes);
        for to in [2, 0] {
            previous(&format!("move {} {to}", bed.addresses()[0]));
        }
        previous("status");
    }
    let since = log(bed, 0).split_off(logged);
    assert!(!since.contains("node-dead"), "{since}");
    out_less_than(client, begin, Duration::from_secs(1));

    for (lost, left) in [(0, [1, 2]), (1, [0, 2])] {
        cluster.bed.power_off(lost).unwrap();
        served_by_any(&cluster.client, &left, LIMIT);
        cluster.bed.power_on(lost).unwrap();
        cluster.bed.start(lost).unwrap();
        settle(&cluster, Udp::Passes);
    }
    cluster.assert_no_split_brain();
    assert_no_obsolete_peer(&cluster.bed);
}
