//! `standind --config` in network namespaces: three nodes start from one `standin.toml` and no other file, and
//! its checks, commands and rules hold.

mod address_checks;
mod address_nodes;
mod beacons;
mod bgp;
#[path = "../../../tests/browser/mod.rs"]
mod browser;
mod claims;
#[path = "../common/mod.rs"]
mod common;
mod compatibility;
mod control_protocol;
mod demo;
mod drill;
mod exit_statuses;
mod fence;
mod fence_fallback;
mod force_quorum;
#[path = "../../../tests/frozen/surface/mod.rs"]
mod frozen;
mod graceful_stop;
mod growing_pair;
mod heartbeats;
mod history;
mod host_network;
mod import;
mod incidents;
mod instances;
mod interfaces;
mod kept_connections;
mod key;
mod launcher;
mod maintenance;
mod manual;
mod membership;
mod names;
mod network_managers;
mod night;
mod node_list;
mod operator;
mod options;
mod ordinary_life;
mod preflight;
mod private_text;
mod promotions;
mod proxy_arp;
mod reload;
mod remembered_drills;
mod resets;
mod router_check;
mod router_watch;
mod samba;
mod shared_history;
mod silent_faults;
mod stalls;
mod standby_roles;
mod status_page;
mod surface;
mod timing;
mod transcript;
mod units;
mod unsafe_files;
mod upgrade;
mod verdict;

use std::net::Ipv4Addr;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;
use standin_testbed::{
    CLUSTER_FILE as FILE, Client, Cluster, Network, Observer, Options, Testbed, test_has, usable,
};

use self::common::bed::{
    log, out_less_than, served_by_any, served_by_each, shows, standind, status, unique, wait,
};

const NODES: usize = 3;
const ALL: [usize; NODES] = [0, 1, 2];
const OTHERS: [usize; 2] = [0, 2];
const OTHERS_OF_FIRST: [usize; 2] = [1, 2];
/// A busy machine is no failure.
const LIMIT: Duration = Duration::from_secs(60);

/// For tests that assert where addresses are: leases outlast the stalls of a busy machine. It is active once the cluster is
/// healthy.
const LONG_LEASES: &str = "timing = '3s'\n";

const STANDIN: &str = env!("CARGO_BIN_EXE_standin");

/// The first line of a file with these nodes.
fn nodes_line(nodes: &[usize]) -> String {
    format!("nodes = {:?}\n", nodes.iter().map(|&node| Network::Private.address(node)).collect::<Vec<_>>())
}

/// An address's section: it is on the public interface.
fn section(address: &Ipv4Addr) -> String {
    format!("[[address]]\naddress = \"{address}/16\"\ninterface = \"eth1\"\n")
}

/// The line of a section whose address wants to be on this node.
fn prefer(node: usize) -> String {
    format!("prefer = {:?}\n", Network::Private.address(node))
}

fn file(bed: &Testbed, return_home: bool) -> String {
    let mut text = nodes_line(&ALL) + LONG_LEASES;
    for (at, address) in bed.addresses().iter().enumerate() {
        text += &section(address).replace("\"eth1\"", "[\"elsewhere\", \"eth1\"]");
        if at < 2 {
            text += &format!("group = \"pair\"\n{}", prefer(1));
        }
    }
    text += &format!("[placement]\nreturn-home = {return_home}\nreturn-home-after = \"2s\"\n");
    text +=
        "[[check]]\nname = \"sick\"\ncommand = \"test ! -e /run/sick\"\nevery = \"500ms\"\ndown-after = 2\n";
    let command = |name: &str| format!("{name} = 'echo {name} \"$STANDIN_ADDRESS\" >>/run/commands'\n");
    text + "[commands]\n" + &command("address-up") + &command("address-down")
}

/// Hosts with nothing of ctdbd's, that are to go by [`FILE`]. None if there is nothing to test with; in CI there has to be.
fn hosts(name: &str, count: usize) -> Option<Testbed> {
    test_has(usable())
        .then(|| Testbed::without_ctdb(&unique(name), &Options::new(count, &standind())).unwrap())
}

/// The same with one floating address, a client and an observer.
fn one_address(name: &str, count: usize) -> Option<Cluster> {
    let options = Options { public: 1, ..Options::new(count, &standind()) };
    test_has(usable()).then(|| Cluster::up(&unique(name), &options).unwrap())
}

fn write(bed: &Testbed, text: &str) {
    bed.write_files(text).unwrap();
}

fn shell(bed: &Testbed, node: usize, script: &str) -> String {
    let said = bed.shell(node, script).unwrap();
    assert!(said.ok(), "{script}: {said:?}");
    said.out
}

/// What `standin` prints on a node, including errors.
fn standin(bed: &Testbed, node: usize, arguments: &str) -> String {
    bed.shell(node, &format!("{STANDIN} {arguments} 2>&1")).unwrap().out
}

/// Waits until the status on a node meets a condition.
#[track_caller]
fn status_shows(bed: &Testbed, node: usize, test: impl Fn(&Value) -> bool) {
    wait(LIMIT, || test(&status(bed, node)), || format!("{:#}\n{}", status(bed, node), log(bed, node)));
}

/// Whether the first two addresses, which are a group, are where they prefer to be.
fn pair_is_home(bed: &Testbed, client: &Client) {
    let pair = &bed.addresses()[..2];
    let home = |all: &[(Ipv4Addr, Option<usize>)]| {
        all.iter().filter(|(address, _)| pair.contains(address)).all(|(_, who)| *who == Some(1))
    };
    if let Err(why) = client.wait(Instant::now(), LIMIT, home) {
        panic!("{why}; expected the pair on node 1");
    }
}

/// Waits until all addresses answer from these nodes, and each of them serves.
fn served_by(client: &Client, nodes: &[usize]) {
    served_by_each(client, nodes, LIMIT);
}

/// Waits until these nodes report a healthy cluster.
#[track_caller]
fn wait_until_healthy(bed: &Testbed, nodes: &[usize]) {
    for &node in nodes {
        wait(LIMIT, || status(bed, node)["well"] == true, || status(bed, node).to_string());
    }
}

/// Waits for the end of the start-up, during which addresses move for balance. No output shows it: it comes three seconds
/// after all nodes have arrived.
#[track_caller]
fn wait_out_start_up(bed: &Testbed, nodes: &[usize]) {
    wait_until_healthy(bed, nodes);
    sleep(Duration::from_millis(3_500));
}

/// Sends SIGHUP, and waits until the daemon has accepted or refused its file.
fn reload_by_signal(bed: &Testbed, node: usize) {
    let count = || [" reloaded ", " reload-failed "].map(|event| log(bed, node).matches(event).count());
    let before = count();
    shell(bed, node, "kill -HUP $(cat /run/standin/standind.pid)");
    wait(LIMIT, || count() != before, || log(bed, node));
}

#[test]
fn one_file_makes_a_cluster_whose_checks_move_addresses() {
    let Some(bed) = hosts("toml", NODES) else { return };
    write(&bed, &file(&bed, true));
    let (client, observer) = (Client::start(&bed).unwrap(), Observer::start(&bed).unwrap());
    bed.start_all().unwrap();
    served_by(&client, &ALL);
    pair_is_home(&bed, &client);
    wait_out_start_up(&bed, &ALL);

    let checks = || shell(&bed, 1, "cat /run/standin/checks.json");
    shell(&bed, 1, "touch /run/sick");
    served_by(&client, &OTHERS);
    shows(checks, "\"up\":false");
    shell(&bed, 1, "rm /run/sick");
    served_by(&client, &ALL);
    pair_is_home(&bed, &client);
    for command in ["address-up 10.78.1.", "address-down 10.78.1."] {
        shows(|| shell(&bed, 1, "cat /run/commands"), command);
    }

    // A wrong file changes nothing, the next right one does: addresses stay where they are from now on.
    let reload = |text: &str| {
        write(&bed, text);
        ALL.into_iter().for_each(|node| reload_by_signal(&bed, node));
    };
    let stays = file(&bed, false);
    reload(&stays.replacen("\"eth1\"", "\"eth9\"", 1));
    shows(|| log(&bed, 1), "standin.toml:4: there is no interface elsewhere, eth9 here");
    shows(|| log(&bed, 1), "elsewhere is down or has no carrier");
    served_by(&client, &ALL);
    reload(&stays);
    shell(&bed, 1, "touch /run/sick");
    served_by(&client, &OTHERS);
    shell(&bed, 1, "rm /run/sick");
    shows(checks, "\"up\":true");
    // Twice `return-home-after`.
    sleep(Duration::from_secs(4));
    assert!(bed.addresses_on(1).unwrap().is_empty(), "addresses have failed back");
    served_by(&client, &OTHERS);

    // An address leaves an interface that has lost its link for another of its list.
    shell(&bed, 2, "ip link add elsewhere type veth peer name end && ip link set end up");
    shell(&bed, 2, "ip link set elsewhere up && ip link set eth1 down");
    let is_there = || shell(&bed, 2, "ip address show dev elsewhere").contains(" 10.78.1.");
    wait(LIMIT, is_there, || shell(&bed, 2, "ip address"));
    shell(&bed, 2, "ip link set eth1 up && ip link del elsewhere");
    served_by(&client, &OTHERS);

    // An interface that comes after the start is used.
    shell(&bed, 1, "ip link set eth1 down && ip link add elsewhere type veth peer name end");
    shell(&bed, 1, "ip link set end up && ip link set elsewhere up");
    let come = format!("{STANDIN} move {} 1", bed.addresses()[5]);
    let is_there =
        || shell(&bed, 1, &format!("{come} >&2; ip address show dev elsewhere")).contains(" 10.78.1.");
    wait(LIMIT, is_there, || shell(&bed, 1, "ip address"));
    shell(&bed, 1, "ip link del elsewhere && ip link set eth1 up");
    served_by(&client, &OTHERS);
    shell(&bed, 1, &format!("until {STANDIN} status; do sleep 0.1; done"));

    // A group moves as one, and its record says why.
    shell(&bed, 0, &format!("SUDO_USER=admin {STANDIN} move {} 1", bed.addresses()[0]));
    for node in ALL {
        let why = || shell(&bed, node, &format!("{STANDIN} why {}", bed.addresses()[1]));
        wait(LIMIT, || why().ends_with("moved by admin\n"), why);
    }

    // A host whose file lacks an address is named on the others.
    let (begin, last) = stays.rsplit_once("[[address]]").unwrap();
    let (_, end) = last.split_once("[placement]").unwrap();
    bed.write_file(2, &format!("{begin}[placement]{end}")).unwrap();
    reload_by_signal(&bed, 2);
    let status = || status(&bed, 0);
    let problems = ["its file lacks addresses that other nodes have"];
    wait(LIMIT, || status()["nodes"][2]["problems"] == serde_json::json!(problems), || status().to_string());
    assert_eq!(status()["well"], false);

    // Commands end before their daemon does.
    bed.stop(0).unwrap();
    let told = shell(&bed, 0, "cat /run/commands");
    let count = |what: &str| told.lines().filter(|line| line.starts_with(what)).count();
    assert_eq!(count("address-up"), count("address-down"), "{told}");
    assert_eq!(observer.ever_twice(), [], "two hosts answered for one address");
}

/// Four hosts become two and a third, then three others of which one is new, by edits and reloads alone.
#[test]
fn hosts_come_and_go_without_an_outage() {
    let Some(bed) = hosts("toml-hosts", 6) else { return };
    let addresses: String = bed.addresses()[..6].iter().map(section).collect();
    let file = |nodes: &[usize]| nodes_line(nodes) + &addresses;
    let (client, observer) =
        (Client::asking(&bed, &bed.addresses()[..6]).unwrap(), Observer::start(&bed).unwrap());
    let five = [0, 1, 2, 3, 4];
    write(&bed, &file(&five));
    five.iter().for_each(|&node| bed.start(node).unwrap());
    served_by(&client, &five);
    shell(&bed, 0, &format!("setsid {STANDIN} watch >/run/watched 2>&1 &"));
    let watched = || bed.shell(0, "cat /run/watched").unwrap().out;
    shows(watched, "watching ");
    wait_out_start_up(&bed, &five);
    let begin = Instant::now();
    for nodes in [&[2, 0, 1][..], &[3, 4, 5]] {
        write(&bed, &file(nodes));
        let reload = |node: &usize| shell(&bed, *node, &format!("{STANDIN} reload"));
        let said: Vec<String> =
            five.iter().filter(|node| nodes.contains(node) || **node < 3).map(reload).collect();
        assert!(
            said.iter().all(|said| said.starts_with("The daemon now uses /etc/ctdb/standin.toml.")),
            "{said:?}"
        );
        if nodes.contains(&5) {
            bed.start(5).unwrap();
        }
        served_by_any(&client, nodes, LIMIT);
        let in_force = |node: usize| {
            let list = shell(&bed, node, "cat /var/lib/standin/nodes");
            list.lines().count() == 4 && list.matches(" votes stays").count() == 3
        };
        let list = || shell(&bed, nodes[0], "cat /var/lib/standin/nodes");
        wait(LIMIT.saturating_sub(begin.elapsed()), || nodes.iter().all(|&node| in_force(node)), list);
    }
    println!("worst outage {:?}", out_less_than(&client, begin, Duration::from_secs(2)));
    shows(watched, "is no longer in the cluster");
    // The last loss that a majority of three survives.
    bed.kill_all(4).unwrap();
    served_by_any(&client, &[3, 5], LIMIT);
    assert_eq!(observer.ever_twice(), [], "two hosts answered for one address");
}

/// IPv6 is off where the address wants to be: another host has it, and the status is true.
#[test]
fn an_address_goes_to_a_host_whose_kernel_takes_it() {
    let Some(bed) = hosts("toml-six", NODES) else { return };
    let address = "[[address]]\naddress = \"fd89:1::10/64\"\ninterface = \"eth1\"\n";
    write(&bed, &(nodes_line(&ALL) + address + &prefer(0)));
    shell(&bed, 0, &format!("echo 1 >/proc/sys/net/ipv6/conf/{}/disable_ipv6", Network::Public.interface()));
    bed.start_all().unwrap();
    let has_it = |&node: &usize| shell(&bed, node, "ip -6 address").contains("fd89:1::10/");
    wait(LIMIT, || OTHERS_OF_FIRST.iter().any(has_it), || "no host has the address".into());
}

#[test]
fn announcements_outlast_a_switch_port_that_forwards_late() {
    let Some(cluster) = one_address("toml-two", 2) else { return };
    let bed = &cluster.bed;
    cluster.start(&(bed.cluster_file("") + &prefer(0))).unwrap();
    wait_until_healthy(bed, &[0, 1]);
    cluster.served_by(&[0]);

    // The switch port of the only host that is left forwards 4 s after its link is up, and the client remembers.
    bed.spanning_tree(Network::Public, Duration::from_secs(2)).unwrap();
    bed.client_remembers().unwrap();
    bed.cable(1, Network::Public, false).unwrap();
    let plugged = Instant::now();
    bed.cable(1, Network::Public, true).unwrap();
    let begin = Instant::now();
    bed.cable(0, Network::Public, false).unwrap();
    cluster.served_by(&[1]);
    let worst = out_less_than(&cluster.client, begin, Duration::from_secs(10));
    println!("worst outage {worst:?}");
    assert!(plugged.elapsed() > Duration::from_secs(2), "the port forwards at once");
}
