//! Imported files on hosts in namespaces: their addresses are served, and a live pair moves over without a lost answer.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_node::import::import;
use standin_testbed::{
    Client, Network, Options, Program, Published, Testbed, has_keepalived, test_has, usable,
};

/// A busy machine is no failure.
const LIMIT: Duration = Duration::from_secs(60);
/// Where hosts have the new file.
const FILE: &str = "/etc/ctdb/standin.toml";

fn standind() -> Program {
    Program::Standind { path: PathBuf::from(env!("CARGO_BIN_EXE_standind")), strict: false }
}

fn node(number: usize) -> std::net::IpAddr {
    Network::Private.address(number).replace("/24", "").parse().unwrap()
}

/// Waits until these addresses answer, from one of these nodes.
fn served(client: &Client, nodes: &[usize], addresses: &[Ipv4Addr]) {
    let served = |all: &[(Ipv4Addr, Option<usize>)]| {
        let mut asked = all.iter().filter(|(address, _)| addresses.contains(address));
        asked.all(|(_, who)| who.is_some_and(|who| nodes.contains(&who)))
    };
    if let Err(why) = client.wait(Instant::now(), LIMIT, served) {
        panic!("not served by {nodes:?}: {why}");
    }
}

#[test]
fn hosts_serve_each_published_configuration_also_without_one_of_them() {
    if !test_has(usable()) {
        return;
    }
    for published in Published::ALL {
        eprintln!("{}", published.name);
        let mut bed = published.up(&format!("import-{}", std::process::id() % 100_000), &standind()).unwrap();
        let addresses = published.addresses();
        let client = Client::asking(&bed, &addresses).unwrap();
        bed.start_all().unwrap();
        served(&client, &[0, 1, 2], &addresses);
        bed.power_off(0).unwrap();
        served(&client, &[1, 2], &addresses);
    }
}

/// The steps of docs/keepalived.md, with a client that asks every 20 ms.
#[test]
fn a_live_pair_moves_over_without_a_lost_answer() {
    if !test_has(usable()) || !test_has(has_keepalived()) {
        return;
    }
    let keepalived = Program::Keepalived { advert_ms: 1_000 };
    let name = format!("move-over-{}", std::process::id() % 100_000);
    let mut bed = Testbed::up(&name, &Options { public: 1, ..Options::new(2, &keepalived) }).unwrap();
    let client = Client::start(&bed).unwrap();
    bed.start_all().unwrap();
    bed.wait_healthy(2, LIMIT).unwrap();
    let all = bed.addresses().to_vec();
    served(&client, &[0], &all);

    let files = [0, 1].map(|node| bed.folder(node).join("etc/keepalived.conf"));
    let toml = import(&files, &[node(0), node(1)]).unwrap().toml;
    // Where addresses are while hosts change, they stay.
    let stays: String =
        toml.lines().filter(|line| !line.starts_with("prefer")).map(|line| format!("{line}\n")).collect();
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
        served(&client, &[1], &all);
        sleep(Duration::from_secs(3));
    }
    let gap = client.worst_gap(&all, begin, Instant::now()).unwrap().1.length();
    // A busy machine is silent for a moment, too.
    assert!(gap < Duration::from_millis(500), "{gap:?}");
}
