//! `standin check --router` on real daemons, with a Linux router between them and the client.

use std::process::Command;

use serde_json::{Value, json};
use standin_testbed::{CommandOutput, Testbed};

use super::common::bed::{has_words, status, wait};
use super::{LIMIT, LONG_LEASES, STANDIN, hosts, nodes_line, prefer, shell, wait_until_healthy, write};

const ROUTER: &str = "10.78.255.1";
const IPV4: &str = "10.78.1.1";
const IPV6: &str = "fd78::100";
/// No host has it.
const STALE_MAC: &str = "02:00:00:00:00:99";

/// Hosts behind a router with both families. The first holds these addresses, each on the interface of its
/// subnet or on `lo`.
fn site(name: &str, count: usize, addresses: &[&str]) -> Option<Testbed> {
    let bed = hosts(name, count)?;
    bed.add_router().unwrap();
    on_router(
        &bed,
        "echo 1 >/proc/sys/net/ipv6/conf/all/forwarding
        echo 0 >/proc/sys/net/ipv6/conf/eth1/disable_ipv6
        ip address add fd78::ffff/64 dev eth1 nodad
        ip route add default via 10.80.0.2",
    );
    shell(&bed, 0, "ip address add fd78::1/64 dev eth1 nodad && ip route add default via fd78::ffff");
    let nodes = Vec::from_iter(0..count);
    let mut file = nodes_line(&nodes) + LONG_LEASES + "status-group = 'games'\n";
    for address in addresses {
        let interface = match *address {
            _ if address.ends_with("/32") => "lo",
            _ if address.starts_with("10.77.") => "eth0",
            _ => "eth1",
        };
        file += &format!("[[address]]\naddress = '{address}'\ninterface = '{interface}'\n{}", prefer(0));
        // Tests count the command's pings, so the daemon sends none.
        file += "watch-router = false\n";
    }
    write(&bed, &file);
    bed.start_all().unwrap();
    wait_until_healthy(&bed, &nodes);
    let holds_all = || status(&bed, 0)["addresses"].as_array().unwrap().iter().all(|one| one["node"] == 0);
    wait(LIMIT, holds_all, || status(&bed, 0).to_string());
    Some(bed)
}

fn on_router(bed: &Testbed, script: &str) -> String {
    let output = bed.inside_router(|| Command::new("sh").args(["-ec", script]).output().unwrap());
    let output = CommandOutput::from(output.unwrap());
    assert!(output.ok(), "{script}: {output:?}");
    output.out
}

/// The command that adds a chain with these rules.
fn nft(hook: &str, rules: &str) -> String {
    let kind = if hook == "postrouting" { "nat" } else { "filter" };
    format!("nft 'table inet {hook}_test {{ chain c {{ type {kind} hook {hook} priority 0; {rules}; }}; }}'")
}

fn make_static(bed: &Testbed, address: &str) {
    on_router(bed, &format!("ip neigh replace {address} dev eth1 lladdr {STALE_MAC} nud permanent"));
}

/// Runs the test on the first host, and checks its exit status and these phrases.
#[track_caller]
fn assert_prints(bed: &Testbed, exit_status: i32, phrases: &[&str]) {
    let command =
        format!("NO_COLOR=1 script -qec 'stty cols 80; {STANDIN} check --router' /dev/null </dev/null");
    let output = bed.shell(0, &command).unwrap();
    println!("{}", output.out);
    assert_eq!(output.status, exit_status, "{output:?}");
    assert!(output.out.lines().all(|line| line.chars().count() <= 80), "{}", output.out);
    for phrase in phrases {
        assert!(has_words(&output.out, phrase), "no {phrase:?} in {}", output.out);
    }
}

/// The reason for each address on the first host, or its result if it has none.
fn results(bed: &Testbed, arguments: &str) -> Vec<String> {
    let report: Value = bed.json(0, &format!("check --router {arguments}")).unwrap();
    let word = |one: &Value| one["reason"].as_str().or(one["result"].as_str()).unwrap().to_owned();
    report["addresses"].as_array().unwrap().iter().map(word).collect()
}

fn mac(bed: &Testbed) -> String {
    let links: Value = serde_json::from_str(&shell(bed, 0, "ip -json link show eth1")).unwrap();
    links[0]["address"].as_str().unwrap().to_owned()
}

#[test]
fn a_working_router_passes_and_lost_routes_are_named() {
    let Some(bed) = site("router-works", 1, &["10.78.1.1/16", "fd78::100/64", "fe80::100/64"]) else {
        return;
    };
    // The answers count even if the host's firewall drops them.
    shell(&bed, 0, &nft("input", "ip protocol icmp drop; icmpv6 type { 1, 3 } drop"));
    let expected = json!({ "address": IPV4, "result": "answered", "reason": null, "destination": "203.0.113.1",
        "interface": "eth1", "router": ROUTER, "mac": mac(&bed), "own_address": "10.78.0.1" });
    let report: Value = bed.json(0, "check --router").unwrap();
    assert_eq!((&report["right"], &report["addresses"][0]), (&json!(true), &expected));
    let passes = [
        "OK: router 10.78.255.1 on eth1 reaches 10.78.1.1",
        "OK: router fd78::ffff on eth1 reaches fd78::100",
    ];
    assert_prints(&bed, 0, &[passes[0], passes[1], "NOT TESTED: fe80::100"]);

    let bogons = |verb| {
        format!("for net in 192.0.2 198.51.100 203.0.113; do ip route {verb} blackhole $net.0/24; done")
    };
    shell(&bed, 0, &bogons("add"));
    assert_prints(&bed, 0, &["CANNOT TELL: there is a route from 10.78.1.1 to other networks"]);
    shell(&bed, 0, &bogons("del"));

    shell(&bed, 0, "ip route flush table default");
    assert_prints(&bed, 1, &["FAILED: this host has no route from 10.78.1.1", "`ip rule`", passes[1]]);

    // Only the floating address has a route now, and it is the one that counts.
    shell(&bed, 0, &format!("ip route add default via {ROUTER} table 7 && ip rule add from {IPV4} table 7"));
    shell(&bed, 0, "ip -6 route replace unreachable default");
    assert_eq!(results(&bed, ""), ["answered", "no_route", "link_local"]);
}

#[test]
fn static_entries_and_a_stale_route_on_the_router_are_named() {
    let addresses = ["10.55.0.1/32", "10.55.0.2/32", "10.78.1.1/16", "10.78.1.2/16", "fd78::100/64"];
    let Some(bed) = site("router-static", 1, &addresses) else { return };
    // The host's own address has no route, so the control has to take that of the floating ones.
    let policy = "ip rule add from 10.78.1.0/24 table 7; ip rule add from 10.55.0.0/24 table 7";
    shell(
        &bed,
        0,
        &format!("ip route flush table default; ip route add default via {ROUTER} table 7; {policy}"),
    );
    on_router(&bed, "ip route add 10.55.0.1 via 10.78.0.99; ip route add 10.55.0.2 via 10.78.0.1");
    [IPV4, IPV6, "10.78.0.99"].iter().for_each(|address| make_static(&bed, address));
    // The switch floods the answers to the stale MAC address, and a promiscuous interface receives them.
    shell(&bed, 0, "ip link set eth1 promisc on");
    let mac = mac(&bed);
    let phrases = [
        "reaches 10.55.0.2 on this host",
        "reaches 10.78.1.2 on this host",
        "FAILED: router 10.78.255.1 on eth1 answers this host's own address 10.78.0.1, but not 10.78.1.1.",
        &format!("the ARP entry for 10.78.1.1 with this host's MAC address, {mac}."),
        "own address fd78::1, but not fd78::100.",
        &format!("the neighbour entry for fd78::100 with this host's MAC address, {mac}."),
        "but not 10.55.0.1.",
        "the router's route to 10.55.0.1 leads to this host, 10.78.0.1.",
    ];
    assert_prints(&bed, 1, &phrases);
}

#[test]
fn a_result_that_proves_nothing_is_no_fault() {
    let addresses = ["10.77.0.100/24", "10.78.1.1-10.78.1.3/16", "fd79::100-fd79::101/64"];
    let Some(bed) = site("router-silent", 1, &addresses) else { return };
    on_router(&bed, "ip route add 10.77.0.100 via 10.78.0.1; ip address add fd79::ffff/64 dev eth1 nodad");
    shell(&bed, 0, &nft("output", "ip saddr 10.78.1.2 drop"));
    shell(&bed, 0, &nft("postrouting", "ip saddr 10.78.1.3 masquerade"));
    shell(&bed, 0, "ip route replace default via fd79::ffff && ip address del fd78::1/64 dev eth1");
    make_static(&bed, "fd79::101");
    let expected = ["other_interface", "answered", "not_sent", "translated", "answered", "no_own_address"];
    assert_eq!(results(&bed, ""), expected);

    on_router(&bed, &nft("output", "ip protocol icmp drop"));
    let neither = "CANNOT TELL: router 10.78.255.1 on eth1 answers neither 10.78.1.1, 10.78.1.3 nor";
    assert_prints(
        &bed,
        0,
        &[neither, &mac(&bed), "10.77.0.100 is on eth0, but its replies leave through eth1"],
    );
}

#[test]
fn many_addresses_and_a_rate_limit_cause_no_false_diagnosis() {
    let Some(bed) = site("router-many", 1, &["10.78.1.1-10.78.1.250/16"]) else { return };
    on_router(&bed, &nft("output", "ip protocol icmp limit rate over 20/second burst 5 packets drop"));
    on_router(&bed, &nft("prerouting", "ip daddr 203.0.113.1 counter"));
    let all = results(&bed, "");
    let count = |word: &str| all.iter().filter(|one| *one == word).count();
    assert!(count("answered") > 0 && count("rate_limit") > 0, "{all:?}");
    assert_eq!((count("answered") + count("rate_limit"), count("too_many")), (200, 50), "{all:?}");
    let counter = on_router(&bed, "nft list table inet prerouting_test");
    let pings: usize = counter.split_once("packets ").unwrap().1.split(' ').next().unwrap().parse().unwrap();
    assert!((200..=2 * 201 + 9).contains(&pings), "{pings} pings");
    assert_eq!(results(&bed, "--address 10.78.1.250"), ["answered"]);
}

#[test]
fn only_root_on_the_holder_sends_pings_and_only_on_request() {
    let Some(bed) = site("router-refuses", 2, &["10.78.1.1/16"]) else { return };
    on_router(&bed, &nft("prerouting", "ip daddr 203.0.113.1 counter"));
    let assert_refuses = |node: usize, command: &str, exit_status: i32, phrase: &str| {
        let output = bed.shell(node, command).unwrap();
        assert!(output.status == exit_status && output.err.contains(phrase), "{command}: {output:?}");
    };
    let check = format!("{STANDIN} check --router");
    assert_refuses(1, &check, 1, "holds no address: node 0 (10.77.0.1) holds 10.78.1.1");
    assert_refuses(0, &format!("{check} --address 10.78.9.9"), 1, "10.78.9.9 is not a floating address");
    assert_refuses(0, &format!("{check} --no-host"), 64, "--no-host");
    // Another user may not be permitted to enter the directory of the build.
    let as_user = "setpriv --reuid games --regid games --clear-groups /proc/self/fd/3 check --router";
    assert_refuses(0, &format!("{as_user} 3<{STANDIN}"), 69, "sends raw packets");
    shell(&bed, 0, &format!("{STANDIN} check {}", super::FILE));
    bed.stop(1).unwrap();
    assert_refuses(1, &check, 69, "no daemon answers");
    assert!(on_router(&bed, "nft list table inet prerouting_test").contains("packets 0 "));
}
