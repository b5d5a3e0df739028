//! Hosts whose node lists differ: reused, new, removed and renumbered ones.

use std::time::{Duration, Instant};

use serde_json::json;
use standin_testbed::{Client, Network, Observer, Testbed};

use super::common::bed::{log, out_less_than, served_by_any, shows, status, wait};
use super::{
    ALL, FILE, LIMIT, NODES, STANDIN, frozen, hosts, nodes_line, section, shell, wait_until_healthy, write,
};

const JOIN_ONLY: &str = "new-cluster = false\n";

/// What a command prints, without line breaks.
fn standin(bed: &Testbed, node: usize, arguments: &str) -> String {
    bed.shell(node, &format!("{STANDIN} {arguments} 2>&1 </dev/null")).unwrap().out.replace('\n', " ")
}

pub(crate) fn node_address(node: usize) -> String {
    Network::Private.address(node).split('/').next().unwrap().to_owned()
}

fn file(bed: &Testbed, nodes: &[usize], options: &str) -> String {
    nodes_line(nodes) + options + &section(&bed.addresses()[0])
}

fn write_on(bed: &Testbed, node: usize, text: &str) {
    bed.write_file(node, text).unwrap();
}

fn watch(bed: &Testbed) -> (Client, Observer) {
    (Client::asking(bed, &bed.addresses()[..1]).unwrap(), Observer::start(bed).unwrap())
}

/// Starts a cluster of these nodes, and waits until all have stored its list.
fn found(bed: &Testbed, nodes: &[usize]) {
    write(bed, &file(bed, nodes, ""));
    nodes.iter().for_each(|&node| bed.start(node).unwrap());
    wait_until_healthy(bed, nodes);
    for &node in nodes {
        shows(|| bed.shell(node, "cat /var/lib/standin/nodes").unwrap().out, " votes stays");
    }
}

/// Gives a host a second address: that of the node whose number is higher by 20.
fn add_new_address(bed: &Testbed, node: usize) {
    let (address, interface) = (Network::Private.address(node + 20), Network::Private.interface());
    shell(bed, node, &format!("ip address add {address} dev {interface}"));
}

/// Restarts a renumbered host, and waits as its reload has advised.
fn restart_renumbered(bed: &Testbed, node: usize) {
    bed.stop(node).unwrap();
    bed.start(node).unwrap();
    let is_done = || {
        let (status, old) = (status(bed, node), node_address(node));
        status["majority"] == true
            && status["nodes"].as_array().unwrap().iter().all(|one| one["address"] != old)
    };
    wait(LIMIT, is_done, || standin(bed, node, "status"));
}

#[test]
fn a_host_that_is_reused_for_another_cluster_does_not_silence_the_majority() {
    let Some(bed) = hosts("toml-reused", 4) else { return };
    let (client, _observer) = watch(&bed);
    found(&bed, &ALL);
    bed.stop(2).unwrap();
    shell(&bed, 2, "rm /var/lib/standin/nodes");
    // As a witness it holds no address that would show which cluster it belongs to.
    let witness = format!("witnesses = {:?}\n", Network::Private.address(2));
    for node in [3, 2] {
        write_on(&bed, node, &(nodes_line(&[2, 3]) + &witness + &section(&bed.addresses()[1])));
        bed.start(node).unwrap();
    }
    wait_until_healthy(&bed, &[2, 3]);

    bed.stop(1).unwrap();
    shows(|| standin(&bed, 0, "status"), "no majority");
    bed.start(1).unwrap();
    shows(|| standin(&bed, 1, "status"), "2 of 3 nodes are up: a majority");
    served_by_any(&client, &[0, 1], LIMIT);
    shows(|| standin(&bed, 0, "status"), "another cluster, remove it from `nodes` or stop it");
}

#[test]
fn new_hosts_that_may_not_found_a_cluster_wait_until_they_reach_it() {
    let Some(bed) = hosts("toml-join", NODES) else { return };
    let (client, observer) = watch(&bed);
    found(&bed, &[0]);
    bed.partition(Network::Private, &[&[0], &[1, 2]]).unwrap();
    write(&bed, &file(&bed, &ALL, JOIN_ONLY));
    let warns = |node| standin(&bed, node, &format!("check {FILE}")).contains("has no stored node list");
    assert_eq!([0, 1].map(warns), [false, true]);
    assert!(standin(&bed, 0, &format!("plan {FILE}")).contains("No address would move"));
    write_on(&bed, 0, &file(&bed, &ALL, ""));
    standin(&bed, 0, "reload");
    for node in [1, 2] {
        bed.start(node).unwrap();
    }
    shows(|| standin(&bed, 1, "status"), "2 of 3 nodes are up: no majority, because this host does not vote");
    // The command takes longer than the two would need to found a cluster.
    assert!(standin(&bed, 1, "force-quorum").contains("still answers for"));
    let waiting = status(&bed, 1);
    assert!(waiting["waits_to_join"] == true && waiting["majority"] == false, "{waiting}");
    assert!(waiting["advice"][0].as_str().unwrap().starts_with("This host waits to join"), "{waiting}");

    // The files differ in the option, which is no problem.
    bed.heal(Network::Private).unwrap();
    wait_until_healthy(&bed, &ALL);
    served_by_any(&client, &ALL, LIMIT);
    assert_eq!(observer.ever_twice(), []);
}

#[test]
fn a_new_cluster_names_the_host_that_it_waits_for() {
    let Some(bed) = hosts("toml-found", NODES) else { return };
    write(&bed, &file(&bed, &ALL, ""));
    for node in [0, 1] {
        bed.start(node).unwrap();
    }
    shows(|| log(&bed, 1), "founding-waits");
    shows(|| standin(&bed, 1, "status"), "no majority, because a new cluster waits for all its nodes");

    let waiting = status(&bed, 1);
    assert_eq!(waiting["missing_founders"], json!([node_address(2)]));
    assert!(waiting["advice"][0].as_str().unwrap().contains(&node_address(2)), "{waiting}");

    bed.start(2).unwrap();
    wait_until_healthy(&bed, &ALL);
}

#[test]
fn a_quorum_can_be_forced_on_a_host_without_a_list() {
    let Some(bed) = hosts("toml-blank", NODES) else { return };
    let (client, _observer) = watch(&bed);
    write(&bed, &file(&bed, &ALL, JOIN_ONLY));
    bed.start_all().unwrap();
    shows(|| standin(&bed, 1, "force-quorum"), "none that this host knows");
    let said = standin(&bed, 1, "force-quorum --yes");
    assert!(said.starts_with("The quorum is forced."), "{said}");
    wait_until_healthy(&bed, &ALL);
    served_by_any(&client, &ALL, LIMIT);
}

#[test]
fn a_quorum_can_be_forced_on_a_removed_node() {
    let Some(bed) = hosts("toml-removed", 4) else { return };
    let (client, _observer) = watch(&bed);
    found(&bed, &[0, 1, 2, 3]);
    write(&bed, &file(&bed, &ALL, ""));
    let said = standin(&bed, 3, "reload");
    assert!(said.contains("leaves the cluster") && !said.contains("restart"), "{said}");
    ALL.into_iter().for_each(|node| drop(standin(&bed, node, "reload")));
    shows(|| standin(&bed, 3, "status"), "(this host, stored list, removed)");
    for node in ALL {
        bed.stop(node).unwrap();
    }
    shows(|| standin(&bed, 3, "force-quorum"), "add it to `nodes`");

    write(&bed, &file(&bed, &[3], ""));
    standin(&bed, 3, "reload");
    shows(|| standin(&bed, 3, "status"), "does not name, then run `standin force-quorum` on one host");
    let (own, mut fields) = (status(&bed, 3)["node_lists"][0].take(), frozen::Entries::new());
    assert_eq!(own["voters"], json!(ALL.map(node_address)));
    frozen::json::add_fields(&mut fields, "status", &json!({ "node_lists": [own] }), &[]);
    frozen::verify([frozen::List::open("standin.node-lists.json").compare(&fields)]);
    let said = standin(&bed, 3, "force-quorum --yes");
    assert!(said.starts_with("The quorum is forced.") && said.contains("is served by node"), "{said}");
    served_by_any(&client, &[3], LIMIT);
    wait_until_healthy(&bed, &[3]);
}

#[test]
fn renumbering_all_hosts_as_advised_keeps_the_address_served() {
    let Some(bed) = hosts("toml-renumber", NODES) else { return };
    let (client, _observer) = watch(&bed);
    found(&bed, &ALL);
    served_by_any(&client, &ALL, LIMIT);
    let begin = Instant::now();
    write(&bed, &file(&bed, &[20, 21, 22], JOIN_ONLY));
    for node in ALL {
        add_new_address(&bed, node);
        for command in [&format!("plan {FILE}"), "reload", "status"] {
            let said = standin(&bed, node, command);
            assert!(said.contains("then restart one host at a time"), "{command}: {said}");
            assert!(!said.contains("not served"), "{command}: {said}");
        }
    }
    ALL.into_iter().for_each(|node| restart_renumbered(&bed, node));
    wait_until_healthy(&bed, &ALL);
    println!("worst outage {:?}", out_less_than(&client, begin, Duration::from_secs(1)));
}

#[test]
fn a_pair_is_renumbered_one_address_at_a_time() {
    let Some(bed) = hosts("toml-renum2", 2) else { return };
    let (client, _observer) = watch(&bed);
    found(&bed, &[0, 1]);
    served_by_any(&client, &[0, 1], LIMIT);
    let begin = Instant::now();
    (0..2).for_each(|node| add_new_address(&bed, node));
    write(&bed, &file(&bed, &[20, 21], JOIN_ONLY));
    let said = standin(&bed, 0, "reload");
    assert!(said.contains("cannot replace both nodes at once") && said.contains("reload failed"), "{said}");
    for (node, nodes) in [(0, [20, 1]), (1, [20, 21])] {
        write(&bed, &file(&bed, &nodes, JOIN_ONLY));
        for host in 0..2 {
            assert_eq!(standin(&bed, host, "reload").contains("requires a restart"), host == node);
        }
        restart_renumbered(&bed, node);
    }
    wait_until_healthy(&bed, &[0, 1]);
    println!("worst outage {:?}", out_less_than(&client, begin, Duration::from_secs(2)));
}
