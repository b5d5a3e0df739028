//! Bridges, routes, rules and IPv6 on real kernels.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

use standin_testbed::{Network, Testbed};

use super::common::bed::{has_words, log, wait};
use super::{ALL, FILE, LIMIT, NODES, STANDIN, hosts, nodes_line, prefer, section, shell, write};

/// Waits until a command on a node prints this.
#[track_caller]
fn shows(bed: &Testbed, node: usize, command: &str, wanted: &str) {
    let output = || bed.shell(node, &format!("({command}) 2>&1")).unwrap().out;
    wait(LIMIT, || has_words(&output(), wanted), || format!("`{command}` lacks {wanted:?}: {}", output()));
}

/// Waits until a node has an address with its prefix length on an interface.
#[track_caller]
fn has(bed: &Testbed, node: usize, interface: &str, address: &str) {
    shows(bed, node, &format!("ip address show dev {interface}"), &format!(" {address} "));
}

/// Whether a connection from a node to a closed port is refused, which takes an answer.
fn answers(bed: &Testbed, from: usize, address: &str) -> bool {
    let connect = format!("LC_ALL=C timeout 1 bash -c 'echo >/dev/tcp/{address}/9' 2>&1");
    bed.shell(from, &connect).unwrap().out.contains("refused")
}

fn standin(command: &str) -> String {
    format!("{STANDIN} {command}")
}

fn move_to(bed: &Testbed, address: &str, node: usize) {
    shows(bed, 0, &standin(&format!("move {address} {node} && echo ok")), "ok");
}

#[test]
fn an_address_leaves_a_bridge_without_its_uplink_and_a_host_with_a_conflicting_route() {
    let Some(bed) = hosts("toml-reach", NODES) else { return };
    let address = bed.addresses()[0];
    let (cidr, status) = (format!("{address}/16"), standin("status"));
    let file = nodes_line(&ALL) + &section(&address) + "routes = \"198.51.100.0/24 via 10.78.1.250\"\n";
    let bridge = "ip link add br0 up type bridge && ip link add guest up master br0 type veth peer name inside && \
                  ip link set inside up && ip address flush dev eth1 && ip link set eth1 master br0";
    ALL.into_iter().for_each(|node| drop(shell(&bed, node, bridge)));
    // Node 1 has a conflicting route, and node 2 an equivalent one.
    shell(&bed, 1, "ip route add blackhole 198.51.100.0/24");
    shell(&bed, 2, "ip route add 198.51.100.0/24 via 10.78.1.250 dev br0 onlink");
    shell(&bed, 1, "cd /proc/sys/net/ipv4/conf/eth1 && echo 1 >forwarding && echo 1 >proxy_arp");
    write(&bed, &file);
    let found = bed.shell(1, &standin(&format!("check {FILE}"))).unwrap().out;
    for wanted in ["eth1 is a port of br0", "conflicts with a route of this host", "proxy_arp is on for eth1"]
    {
        assert!(found.contains(wanted), "{wanted}: {found}");
    }

    write(&bed, &file.replace("eth1", "br0"));
    bed.start_all().unwrap();
    move_to(&bed, &address.to_string(), 0);
    shell(&bed, 2, &standin("drain 2"));
    bed.cable(0, Network::Public, false).unwrap();
    has(&bed, 1, "br0", &cidr);
    shows(&bed, 2, &status, "br0 is a bridge without a working uplink (eth1 has no link)");
    shows(&bed, 2, &status, "(route 198.51.100.0/24 via 10.78.1.250: a conflicting route exists)");
    shell(&bed, 2, &standin("undrain 2"));
    has(&bed, 2, "br0", &cidr);
    shows(&bed, 2, &standin(&format!("why {address}")), "could not install its routes or rules");
    assert!(!log(&bed, 2).contains("route-failed"));
    shell(&bed, 2, "ip route del 198.51.100.0/24");
    shows(&bed, 2, "ip route show proto 83", "198.51.100.0/24");

    // Spanning tree holds the uplink back after its cable is plugged in.
    shell(&bed, 0, "ip link set br0 type bridge stp_state 1 forward_delay 200");
    bed.cable(0, Network::Public, true).unwrap();
    wait(LIMIT, || log(&bed, 0).contains("interface-reachable"), || log(&bed, 0));
    assert!(log(&bed, 0).contains("eth1 does not forward"), "{}", log(&bed, 0));
}

#[test]
fn a_link_local_address_belongs_to_its_links() {
    let Some(bed) = hosts("toml-fe80", NODES) else { return };
    let on =
        |interface: &str| format!("[[address]]\naddress = \"fe80::1/64\"\ninterface = \"{interface}\"\n");
    write(&bed, &(nodes_line(&ALL) + &on("eth1") + &prefer(0) + &on("lan")));
    for node in ALL {
        shell(
            &bed,
            node,
            "echo 0 >/proc/sys/net/ipv6/conf/all/disable_ipv6 && echo 1 >/proc/sys/net/ipv6/conf/all/forwarding",
        );
        shell(&bed, node, "ip link add lan up type veth peer name far && ip link set far up");
        shell(
            &bed,
            node,
            &format!("for it in eth0 eth1; do ip address add fe80::f{node}/64 dev $it nodad; done"),
        );
    }
    shell(&bed, 0, "ip address add fe80::1/64 dev eth0 nodad");
    bed.start_all().unwrap();
    move_to(&bed, "fe80::1", 0);
    ["eth1", "lan"].into_iter().for_each(|interface| has(&bed, 0, interface, "fe80::1/64"));
    shell(&bed, 0, "ip address del fe80::1/64 dev lan");
    has(&bed, 0, "lan", "fe80::1/64");

    // An announcement replaces a neighbour's entry, with the router flag.
    shell(&bed, 2, "ip neighbour replace fe80::1 dev eth1 lladdr 02:00:00:00:99:99 nud stale");
    shows(&bed, 2, "ip neighbour show fe80::1 dev eth1", "router");

    // Without a lease the packet fence and the guard spare the host's own address.
    let daemon = "$(cat /run/standin/standind.pid)";
    [1, 2].into_iter().for_each(|node| drop(shell(&bed, node, &format!("kill -STOP {daemon}"))));
    shell(&bed, 0, &format!("kill -STOP {daemon} $(pgrep -x standind-guard)"));
    wait(LIMIT, || !answers(&bed, 2, "fe80::1%eth1"), || "the fence lets fe80::1 answer on eth1".into());
    has(&bed, 0, "eth1", "fe80::1/64");
    assert!(answers(&bed, 2, "fe80::1%eth0"));
    shell(&bed, 0, &format!("kill -KILL {daemon}; kill -CONT $(pgrep -x standind-guard)"));
    shows(&bed, 0, "ip -o address | grep -c ' fe80::1/'", "1");
    has(&bed, 0, "eth0", "fe80::1/64");

    // Another device on one of the links is found by probes.
    [1, 2].into_iter().for_each(|node| drop(shell(&bed, node, &format!("kill -CONT {daemon}"))));
    shell(&bed, 1, "ip link set far down");
    has(&bed, 2, "lan", "fe80::1/64");
    shows(&bed, 2, &standin("status"), "lan has no link");
    shell(&bed, 1, "ip link add rival up link eth1 address 02:00:00:00:77:77 type macvlan");
    shell(&bed, 1, "ip address add fe80::1/64 dev rival nodad");
    shows(&bed, 2, &standin("status"), "another device, 02:00:00:00:77:77, answers for fe80::1");
}

#[test]
fn a_start_waits_for_a_tentative_address_and_installed_rules_are_left_alone() {
    let Some(bed) = hosts("toml-rules", 1) else { return };
    let rules =
        "[\"fwmark 0x0/0xff table 100\", \"ipproto 0 table 100\", \"priority 0 from 192.0.2.9 table 100\"]";
    let file = format!(
        "nodes = \"fd00:77::1\"\n[[address]]\naddress = \"192.0.2.9/32\"\ninterface = \"eth1\"\nrules = {rules}\n\
         routes = [\"default via 192.0.2.1 onlink table 100\", \"default table 101 nexthop via 192.0.2.1 onlink\"]\n"
    );
    write(&bed, &file);
    let tested = "cd /proc/sys/net/ipv6/conf/eth0 && echo 0 >disable_ipv6 && echo 1 >accept_dad";
    shell(&bed, 0, &format!("{tested} && ip address add fd00:77::1/64 dev eth0"));
    bed.start_all().unwrap();
    shows(&bed, 0, "ip route show table 101", "default via 192.0.2.1 dev eth1");
    shows(&bed, 0, "ip rule | grep -c 'lookup 100'", "3");
    // The route's return shows that a synchronisation has run.
    let disturb = "sleep 0.2; ip route flush table 100; until ip route show table 100 | grep -q eth1; do sleep 0.1; done";
    let changes = shell(&bed, 0, &format!("ip monitor rule & {disturb}; sleep 0.2; kill $!"));
    assert_eq!(changes, "");

    // A copy on another interface is removed, and the address keeps its connections.
    let connect = || {
        let listener = TcpListener::bind("192.0.2.9:0").unwrap();
        (TcpStream::connect(listener.local_addr().unwrap()).unwrap(), listener.accept().unwrap().0)
    };
    let (mut client, mut server) = bed.inside(0, connect).unwrap();
    shell(&bed, 0, &format!("ip address add 192.0.2.9/32 dev eth0 && {STANDIN} reload"));
    shows(&bed, 0, "ip -o address | grep -c 192.0.2.9", "1");
    shows(&bed, 0, &standin("status"), "healthy");
    assert!(log(&bed, 0).contains("stray-address removing 192.0.2.9 from eth0"));
    server.write_all(b"!").unwrap();
    client.read_exact(&mut [0]).unwrap();
}

#[test]
fn a_service_outlasts_a_busy_port_and_restores_what_other_programs_change() {
    let Some(bed) = hosts("toml-upkeep", 1) else { return };
    let addresses = "[[address]]\naddress = '192.0.2.9/24'\ninterface = 'eth1'\n\
        routes = ['default via 192.0.2.1 table 100', 'default via 192.0.2.1 table 101']\n\
        [[address]]\naddress = 'fd78::1/64'\ninterface = 'eth1'\n";
    let service = format!("NOTIFY_SOCKET=/run/notify {} --config {FILE}", env!("CARGO_BIN_EXE_standind"));
    write(&bed, &(nodes_line(&[0]) + "key-file = '/run/not-mounted/key'\n" + addresses));
    assert_eq!(shell(&bed, 0, &format!("{service} 2>/dev/null; echo $?")).trim(), "71");

    write(&bed, &(nodes_line(&[0]) + addresses));
    let other = bed.inside(0, || TcpListener::bind("0.0.0.0:4379")).unwrap().unwrap();
    shell(&bed, 0, &format!("setsid env {service} </dev/null >/run/service.log 2>&1 & sleep 0.5"));
    drop(other);
    let routes = "ip route show table all proto 83 | grep -c 'via 192.0.2.1 '";
    shows(&bed, 0, routes, "2");
    has(&bed, 0, "eth1", "fd78::1/64");

    shell(
        &bed,
        0,
        "set -e; ip route replace default via 192.0.2.2 table 100; ip route del default table 100
         ip route replace default via 192.0.2.2 table 101 proto 83
         ip address change 192.0.2.9/24 dev eth1 valid_lft 900 preferred_lft 900
         ip address change fd78::1/64 dev eth1 preferred_lft forever
         cd /run/standin; truncate -s 0 recording standind.pid in-force.toml; rm reload.json recorder.socket",
    );
    shows(&bed, 0, routes, "2");
    shows(&bed, 0, "ip address show to 192.0.2.9", "valid_lft forever");
    shows(&bed, 0, "ip address show to fd78::1", "deprecated");
    let files = "test -s standind.pid -a -s in-force.toml -a -s reload.json -a -S recorder.socket";
    shows(&bed, 0, &format!("cd /run/standin && {files} && echo restored"), "restored");
    shows(&bed, 0, "cat /run/service.log", "recorder-stopped");
    shell(&bed, 0, "ip address add 192.0.2.9/25 dev eth1 && ip address del 192.0.2.9/24 dev eth1");
    has(&bed, 0, "eth1", "192.0.2.9/24");
    shows(&bed, 0, routes, "2");
    shows(&bed, 0, &standin("status"), "the flight recorder has stopped on node 0");
    shell(&bed, 0, &standin("status"));
    shell(&bed, 0, "kill $(cat /run/standin/standind.pid)");
    assert_eq!(shell(&bed, 0, "grep -c 'restoring them' /run/service.log").trim(), "2");
}
