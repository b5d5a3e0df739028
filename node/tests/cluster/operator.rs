//! What `standin` and the log tell an operator while something is out of order.

use std::fs;
use std::net::Ipv4Addr;
use std::time::Instant;

use serde_json::Value;
use standin_testbed::{Client, Network, Testbed};

use super::common::bed::{has_words, log, shows, wait};
use super::common::process::Process;
use super::{
    ALL, LIMIT, LONG_LEASES, NODES, STANDIN, hosts, nodes_line, prefer, section, served_by, shell, write,
};

/// Runs `standin` on node 0: what it prints, and its exit status.
fn standin(bed: &Testbed, arguments: &str) -> (String, i32) {
    let said = bed.shell(0, &format!("{STANDIN} {arguments} 2>&1")).unwrap();
    (said.out, said.status)
}

/// Waits until `standin status` tells of a trouble and exits with 1, and what monitoring is told besides.
fn is_told(bed: &Testbed, words: &str, nagios: i32) {
    let begin = Instant::now();
    let tells = |(said, status): (String, i32)| status == 1 && has_words(&said, words);
    wait(LIMIT, || tells(standin(bed, "status")), || format!("not {words:?}: {:?}", standin(bed, "status")));
    // Worse is said while the addresses are on their way.
    let (left, told) = (LIMIT.saturating_sub(begin.elapsed()), || standin(bed, "status --nagios"));
    wait(left, || told().1 == nagios, || format!("not {nagios} but {}", told().0));
}

fn all_is_well(bed: &Testbed) {
    wait(LIMIT, || standin(bed, "status").1 == 0, || standin(bed, "status").0);
}

/// Why an address moved last, as node 0 tells it once another reason than that one is there.
fn why(bed: &Testbed, address: Ipv4Addr, wanted: &str) {
    let last = || {
        let told: Value = serde_json::from_str(&standin(bed, &format!("why {address} --json")).0).unwrap();
        Some(told["moves"].as_array()?.last()?["why"].as_str()?.to_owned())
    };
    let instead = || format!("{:?} and not {wanted:?}", last());
    wait(LIMIT, || last().is_some_and(|why| why.contains(wanted)), instead);
}

#[test]
fn an_operator_is_told_what_is_out_while_it_is_and_why() {
    // The last host is no node: a device in the same network.
    let Some(bed) = hosts("toml-told", NODES + 1) else { return };
    let device = NODES;
    let interface = Network::Public.interface();
    let addresses = &bed.addresses()[..NODES];
    let sections = ALL.map(|node| section(&addresses[node]) + &prefer(node)).concat();
    let check = "[[check]]\nname = \"web\"\ncommand = \"test ! -e /run/sick || { echo disk full; exit 3; }\"\nevery = \"300ms\"\n";
    let home = "[placement]\nreturn-home = true\nreturn-home-after = \"1s\"\n";
    let file = nodes_line(&ALL) + LONG_LEASES + &sections + home + check;
    write(&bed, &file);
    let client = Client::asking(&bed, addresses).unwrap();
    ALL.iter().for_each(|&node| bed.start(node).unwrap());
    served_by(&client, &ALL);
    all_is_well(&bed);
    let nagios = || standin(&bed, "status --nagios");
    wait(LIMIT, || nagios() == ("OK: 3 addresses are served\n".into(), 0), || nagios().0);
    let [_, address, _] = addresses else { panic!("three addresses") };

    // A cable, a check, an address that vanishes: the cause with its evidence.
    bed.cable(1, Network::Public, false).unwrap();
    is_told(&bed, &format!("unhealthy: no link on {interface}"), 1);
    why(&bed, *address, &format!("had no link on {interface}"));
    bed.cable(1, Network::Public, true).unwrap();
    all_is_well(&bed);
    served_by(&client, &ALL);
    shell(&bed, 1, "touch /run/sick");
    is_told(&bed, "unhealthy: check web is down: exited with status 3: disk full", 1);
    why(&bed, *address, "was unhealthy: check web is down: exited with status 3: disk full");
    shell(&bed, 1, "rm /run/sick");
    all_is_well(&bed);
    served_by(&client, &ALL);
    bed.address_delete(1, *address).unwrap();
    why(&bed, *address, &format!("vanished from {interface}, and was restored"));

    // Another device has the address; heartbeats do not pass; a host has another file.
    let logs = || ALL.map(|node| log(&bed, node)).concat();
    assert!(!logs().contains("ANOTHER HOST"), "{}", logs());
    bed.address_add(device, *address).unwrap();
    is_told(&bed, &format!("answers for {address}"), 2);
    bed.address_delete(device, *address).unwrap();
    bed.drop_udp(true).unwrap();
    is_told(&bed, "open UDP port 4379", 1);
    bed.drop_udp(false).unwrap();
    all_is_well(&bed);
    bed.write_file(2, &file.replace("300ms", "400ms")).unwrap();
    shell(&bed, 2, &format!("{STANDIN} reload"));
    is_told(&bed, "uses a different standin.toml from this host (check web)", 1);
    write(&bed, &file);
    shell(&bed, 2, &format!("{STANDIN} reload"));
    all_is_well(&bed);

    // The last host that can serve is not drained by mistake.
    let (said, status) = standin(&bed, "drain 1");
    assert!(status == 0 && !said.contains("At risk"), "{said}");
    let (said, status) = standin(&bed, "drain 2");
    assert!(status == 0 && said.contains("At risk: only node 0"), "{said}");
    let (said, status) = standin(&bed, "drain 0");
    assert!(status == 1 && said.contains("`--force` drains it anyway"), "{said}");
    served_by(&client, &[0]);
    standin(&bed, "drain 0 --force --for 20s");
    is_told(&bed, "NOT SERVED", 2);
    standin(&bed, "undrain 0");
    served_by(&client, &[0]);

    // One sentence a failover, with nodes by their addresses. Other addresses may have left that node during start-up.
    let node = Network::Private.address(1);
    let failover = format!("moved {address} from node {} to node ", node.split('/').next().unwrap());
    let log = log(&bed, 0);
    let line = log.lines().find(|line| line.contains(&failover)).expect("a line for the failover");
    assert!(line.contains("; down for "), "{line}");
    assert!(!log.contains("pnn"), "{log}");
}

#[test]
fn a_stateful_firewall_is_a_problem_and_a_missing_standby_is_a_risk() {
    let Some(bed) = hosts("toml-firewall", NODES) else { return };
    let address = bed.addresses()[0];
    let check = "checks = ['web']\n[[check]]\nname = 'web'\nfile = '/run/web'\nevery = '200ms'\n";
    write(&bed, &(nodes_line(&ALL) + LONG_LEASES + &section(&address) + check));
    let rules = "type filter hook input priority 0; ct state established accept; th dport 4379 drop;";
    for node in ALL {
        shell(&bed, node, &format!("touch /run/web; nft 'table inet f {{ chain i {{ {rules} }}; }}'"));
    }
    bed.start_all().unwrap();
    is_told(&bed, "TCP port 4379", 1);
    let text = standin(&bed, "status").0;
    assert!(text.lines().all(|line| line.chars().count() <= 100), "{text}");
    for node in ALL {
        shell(&bed, node, "nft delete table inet f");
    }
    all_is_well(&bed);

    shell(&bed, 0, &format!("{STANDIN} move {address}/16 1"));
    let log = bed.folder(0).join("log/watch");
    let output = fs::File::create(&log).unwrap();
    let _watch = Process::start(bed.command(0, STANDIN).unwrap().arg("watch").stdout(output));
    let watched = || fs::read_to_string(&log).unwrap();
    shows(watched, "watching 1 address on 3 nodes");
    for node in [2, 1] {
        shell(&bed, node, "rm /run/web");
    }
    shows(watched, "check web on node 1");
    shows(watched, "could not serve it: check web is down");
    shows(|| standin(&bed, "status --json").0, "no_standby");
    all_is_well(&bed);
    assert_eq!(standin(&bed, "status --nagios").1, 1);
    shows(|| standin(&bed, "status").0, "if check web should pass on one node only");
    assert!(shell(&bed, 1, &format!("{STANDIN} check /etc/ctdb/standin.toml")).contains("`role"));
    shows(|| standin(&bed, "status").0, &format!("Last move of {address}: "));
    assert!(shell(&bed, 2, &format!("{STANDIN} drain")).starts_with("Node 2 "));
    assert!(shell(&bed, 2, &format!("{STANDIN} undrain")).starts_with("Node 2 "));
}
