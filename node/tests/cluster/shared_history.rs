//! All nodes have the same history, also one that was off, or whose copy is lost.

use std::collections::BTreeSet;
use std::fs;

use serde_json::Value;
use standin_testbed::{Network, Options, Testbed, test_has, usable};

use super::common::bed::{log, optimised_standind, shows, unique, wait};
use super::{
    ALL, LIMIT, LONG_LEASES, NODES, STANDIN, hosts, nodes_line, prefer, section, shell, standin,
    wait_until_healthy, write,
};

#[test]
fn a_witness_that_was_off_prints_the_same_history_without_a_recorder() {
    let Some(mut bed) = hosts("history-off", NODES) else { return };
    let address = bed.addresses()[0];
    let witnesses = format!("witnesses = ['{}']\n", Network::Private.address(2));
    let file = nodes_line(&ALL) + LONG_LEASES + &witnesses + &section(&address) + &prefer(0);
    write(&bed, &(file + "[recorder]\nenabled = false\n"));
    bed.start_all().unwrap();
    wait_until_healthy(&bed, &ALL);

    bed.power_off(2).unwrap();
    shell(&bed, 0, &format!("{STANDIN} drain"));
    shows(|| standin(&bed, 1, "why"), "was drained");

    bed.power_on(2).unwrap();
    fs::write(bed.folder(2).join("moves/history.json"), "{\"version\":").unwrap();
    fs::write(bed.folder(2).join("moves/history-private.json"), "").unwrap();
    bed.start(2).unwrap();

    let history = same_history(&bed, "why");
    assert_eq!(history.matches("was drained").count(), 1, "{history}");
    assert!(log(&bed, 2).contains("history.json is damaged"), "{}", log(&bed, 2));

    // What it has fetched is on its disk, for every user.
    bed.stop(2).unwrap();
    let as_nobody = "setpriv --reuid 65534 --regid 65534 --clear-groups";
    let stored =
        shell(&bed, 2, &format!("cp {STANDIN} /run/standin-copy; {as_nobody} /run/standin-copy why"));
    assert!(stored.contains("was drained"), "{stored}");
}

#[test]
#[ignore = "slow: 5,000 addresses move"]
fn slow_one_drain_of_5000_addresses_leaves_a_history_for_each_on_every_node() {
    if !test_has(usable()) {
        return;
    }
    let options = Options { public: 5_000, ..Options::new(NODES, &optimised_standind()) };
    let bed = Testbed::without_ctdb(&unique("history-many"), &options).unwrap();
    let addresses = bed.addresses();
    let sections: String = addresses.iter().map(|address| section(address) + &prefer(0)).collect();
    write(&bed, &(nodes_line(&ALL) + LONG_LEASES + &sections));
    bed.start_all().unwrap();
    let count_held = || bed.reachable_on(0).unwrap().len();
    wait(LIMIT, || count_held() == addresses.len(), || format!("node 0 holds {}", count_held()));
    wait_until_healthy(&bed, &ALL);

    shell(&bed, 0, &format!("{STANDIN} drain"));

    let expected: BTreeSet<_> = addresses.iter().map(ToString::to_string).collect();
    for node in ALL {
        let missing = || expected.difference(&drained_addresses(&bed, node)).count();
        wait(LIMIT, || missing() == 0, || format!("node {node} lacks the drain of {} addresses", missing()));
    }
    let history = same_history(&bed, "why");
    println!("{history}{}", shell(&bed, 0, "ls -l /var/lib/standin"));
    assert!(!log(&bed, 0).contains("lease-lost"), "{}", log(&bed, 0));
}

/// The addresses whose last move on this node is a drain.
fn drained_addresses(bed: &Testbed, node: usize) -> BTreeSet<String> {
    let why: Value = bed.json(node, "why").unwrap();
    let mut drained = BTreeSet::new();
    for address in why["addresses"].as_array().unwrap() {
        let last = address["moves"].as_array().unwrap().last();
        if last.is_some_and(|last| last["why"].as_str().unwrap().contains("was drained")) {
            drained.insert(address["address"].as_str().unwrap().to_owned());
        }
    }
    drained
}

/// Waits until `standin` prints the same on all nodes, and returns that.
#[track_caller]
pub(crate) fn same_history(bed: &Testbed, arguments: &str) -> String {
    let printed = || ALL.map(|node| standin(bed, node, arguments));
    let is_same = || printed().array_windows().all(|[one, next]| one == next);
    wait(LIMIT, is_same, || printed().join("-----\n"));
    standin(bed, 0, arguments)
}
