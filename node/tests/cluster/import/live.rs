//! Imported files on hosts in namespaces: their addresses are served, and a live pair moves over without a lost answer.

use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_node::import::import;
use standin_testbed::{
    Client, Network, Options, Program, Published, Testbed, has_keepalived, test_has, usable,
};

use crate::common::bed::{out_less_than, served_by_any, standind, unique};

/// A busy machine is no failure.
const LIMIT: Duration = Duration::from_secs(60);
/// Where hosts have the new file.
const FILE: &str = "/etc/ctdb/standin.toml";

fn node(number: usize) -> std::net::IpAddr {
    Network::Private.address(number).replace("/24", "").parse().unwrap()
}

#[test]
fn hosts_serve_each_published_configuration_also_without_one_of_them() {
    if !test_has(usable()) {
        return;
    }
    for published in Published::ALL {
        eprintln!("{}", published.name);
        let mut bed = published.up(&unique("import"), &standind()).unwrap();
        let addresses = published.addresses();
        let client = Client::asking(&bed, &addresses).unwrap();
        bed.start_all().unwrap();
        served_by_any(&client, &[0, 1, 2], LIMIT);
        bed.power_off(0).unwrap();
        served_by_any(&client, &[1, 2], LIMIT);
    }
}

/// The steps of docs/guides/migrate.md, with a client that asks every 20 ms.
#[test]
fn a_live_pair_moves_over_without_a_lost_answer() {
    if !test_has(usable()) || !test_has(has_keepalived()) {
        return;
    }
    let keepalived = Program::Keepalived { advert_ms: 1_000 };
    let name = unique("move-over");
    let mut bed = Testbed::up(&name, &Options { public: 1, ..Options::new(2, &keepalived) }).unwrap();
    let client = Client::start(&bed).unwrap();
    bed.start_all().unwrap();
    bed.wait_healthy(2, LIMIT).unwrap();
    let all = bed.addresses().to_vec();
    served_by_any(&client, &[0], LIMIT);

    let files = [0, 1].map(|node| bed.folder(node).join("etc/keepalived.conf"));
    let toml = import(&files, &[node(0), node(1)]).unwrap().toml;
    // Where addresses are while hosts change, they stay.
    let stays: String =
        toml.lines().filter(|line| !line.starts_with("priority")).map(|line| format!("{line}\n")).collect();
    assert!(toml.len() > stays.len(), "{toml}");
    bed.go_by(&stays).unwrap();
    let said = bed.command(0, env!("CARGO_BIN_EXE_standin")).unwrap().args(["check", FILE]).output().unwrap();
    let said = String::from_utf8(said.stdout).unwrap();
    assert!(said.contains(&format!("keepalived runs here and serves {}: stop it", all[0])), "{said}");

    // The host that serves nothing goes first.
    let begin = Instant::now();
    for node in [1, 0] {
        bed.stop(node).unwrap();
        bed.set_program(node, standind()).unwrap();
        bed.start(node).unwrap();
        served_by_any(&client, &[1], LIMIT);
        sleep(Duration::from_secs(3));
    }
    // A busy machine is silent for a moment, too.
    out_less_than(&client, begin, Duration::from_millis(500));
}
