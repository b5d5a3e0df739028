//! Idle clients are reset when their address moves.

use std::io::{ErrorKind, Read as _};
use std::net::{IpAddr, TcpListener, TcpStream};
use std::process::Command;
use std::time::Duration;

use standin_testbed::test_network::http_get;
use standin_testbed::{IdleConnections, Testbed, assert_in_time};

use crate::common::bed::wait;
use crate::{FILE, LIMIT, STANDIN, hosts, nodes_line, shell, write};

const ADDRESSES: [&str; 3] = ["10.78.1.1/16", "fd78::1/64", "fd79::1/128"];
/// Shorter than the last round of tickles.
const RESET_LIMIT: Duration = Duration::from_secs(20);

/// Hosts that prefer the addresses in the order of their numbers. The last address is reachable only by its own rule.
fn cluster(name: &str, count: usize) -> Option<Testbed> {
    let bed = hosts(name, count)?;
    let nodes = Vec::from_iter(0..count);
    let prefer = nodes_line(&nodes).replace("nodes", "prefer");
    let section = |address| format!("[[address]]\naddress = '{address}'\ninterface = 'eth1'\n{prefer}");
    let routing = "routes = 'fd7a::/64 table 100'\nrules = 'from fd79::1 table 100'\n";
    // With beacons a pair would not split.
    let options = format!("metrics = '127.0.0.1:4380'\nbeacons = {}\n", count > 2);
    write(&bed, &(nodes_line(&nodes) + &options + &ADDRESSES.map(section).concat() + routing));
    in_client(
        &bed,
        "ip address add fd78::fa/64 dev eth1 nodad && ip address add fd7a::fa/128 dev eth1 nodad && \
         ip route add fd79::1 dev eth1 src fd7a::fa",
    );
    bed.start_all().unwrap();
    wait(LIMIT, || bed.shell(0, &format!("{STANDIN} status")).unwrap().ok(), || "not healthy".into());
    Some(bed)
}

fn in_client(bed: &Testbed, script: &str) {
    let output = bed.inside_client(|| Command::new("sh").args(["-c", script]).output()).unwrap().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
}

/// Twenty connections to each address, once `node` serves it.
fn connect(bed: &Testbed, node: usize) -> Vec<IdleConnections> {
    let state = || shell(bed, node, "ip address; ip -6 rule; ip -6 route show table all");
    let is_there =
        |state: String| ADDRESSES.iter().chain(&["fd7a::/64", "from fd79"]).all(|it| state.contains(it));
    wait(LIMIT, || is_there(state()), state);
    let address = |text: &str| text.split_once('/').unwrap().0.parse::<IpAddr>().unwrap();
    ADDRESSES.map(|text| IdleConnections::open(bed, node, address(text), 20).unwrap()).into()
}

fn all_are_reset(all: &[IdleConnections], when: &str) {
    for (connections, address) in all.iter().zip(ADDRESSES) {
        let waiting = connections.wait_for_resets(RESET_LIMIT);
        assert_in_time!(waiting == 0, "{waiting} clients of {address} still wait after {when}");
    }
}

fn has_metric(bed: &Testbed, node: usize, line: &str) {
    let page = || bed.inside(node, || http_get("127.0.0.1:4380", "/metrics")).unwrap();
    wait(LIMIT, || page().lines().any(|one| one == line), page);
}

#[test]
fn idle_clients_are_reset_after_a_power_loss_a_drain_and_the_last_hosts_drain() {
    let Some(mut bed) = cluster("resets", 3) else { return };
    // As the usual firewalls do.
    in_client(
        &bed,
        "nft 'add table inet t; add chain inet t c { type filter hook input priority 0; }; \
         add rule inet t c meta l4proto tcp ct state invalid drop'",
    );
    let connections = connect(&bed, 0);
    has_metric(&bed, 0, "standin_connections_tracked 60");
    has_metric(&bed, 1, "standin_connections_standby 60");
    bed.power_off(0).unwrap();
    all_are_reset(&connections, "a power loss");
    has_metric(&bed, 1, "standin_connections_reset_total 60");

    // These are too young to have been listed.
    let connections = connect(&bed, 1);
    shell(&bed, 1, &format!("{STANDIN} drain 1"));
    all_are_reset(&connections, "a drain");

    // Without a successor a holder that keeps no connections resets them, while it has its routes.
    shell(&bed, 2, &format!("sed -i \"1i keep-connections = '0s'\" {FILE} && {STANDIN} reload"));
    let connections = connect(&bed, 2);
    let mut drain = bed.command(2, STANDIN).unwrap().args(["drain", "--force", "2"]).spawn().unwrap();
    all_are_reset(&connections, "the last host's drain");
    // It would wait for a successor.
    drain.kill().unwrap();
    drain.wait().unwrap();
}

#[test]
fn an_idle_ipv6_client_on_the_next_holder_is_reset() {
    let Some(bed) = cluster("resets-local", 3) else { return };
    shell(&bed, 1, "ip address add fd78::f1/64 dev eth1 nodad");
    let listener = bed.inside(0, || TcpListener::bind("[fd78::1]:7")).unwrap().unwrap();
    let mut client = bed.inside(1, || TcpStream::connect("[fd78::1]:7")).unwrap().unwrap();
    let _server = listener.accept().unwrap();
    has_metric(&bed, 1, "standin_connections_standby 1");
    shell(&bed, 0, &format!("{STANDIN} drain 0"));
    client.set_read_timeout(Some(RESET_LIMIT)).unwrap();
    let error = client.read(&mut [0]).unwrap_err();
    assert_in_time!(error.kind() != ErrorKind::WouldBlock, "the client still waits");
}

#[test]
fn a_holder_whose_guard_has_removed_its_addresses_destroys_their_sockets() {
    let Some(bed) = cluster("resets-pause", 3) else { return };
    let connections = connect(&bed, 0);
    has_metric(&bed, 1, "standin_connections_standby 60");
    bed.pause(0, true).unwrap();
    all_are_reset(&connections, "a stall");
    wait(LIMIT, || bed.addresses_on(0).unwrap().is_empty(), || "the guard does nothing".into());
    bed.pause(0, false).unwrap();
    let sockets = || shell(&bed, 0, "ss -Htn state established '( src 10.78.1.1 or src [fd78::1] )'");
    wait(LIMIT, || sockets().is_empty(), sockets);
}

#[test]
fn idle_clients_are_reset_behind_address_translation_and_strict_connection_tracking() {
    let Some(mut bed) = cluster("resets-nat", 3) else { return };
    let firewall =
        "ip address add 192.0.2.7/32 dev lo && ip address add fd7b::7/128 dev lo && nft 'table inet t {
        chain n { type nat hook prerouting priority -100;
            ip daddr 10.78.1.1 meta l4proto tcp dnat ip to 192.0.2.7;
            ip6 daddr fd78::1 meta l4proto tcp dnat ip6 to fd7b::7; };
        chain i { type filter hook input priority 0; iifname eth1 meta l4proto tcp ct state invalid drop; };
        chain o { type filter hook output priority 0; oifname eth1 meta l4proto tcp ct state invalid drop; };
        }' && echo 0 >/proc/sys/net/netfilter/nf_conntrack_tcp_loose";
    (0..3).for_each(|node| drop(shell(&bed, node, firewall)));
    let connections = connect(&bed, 0);
    has_metric(&bed, 1, "standin_connections_standby 60");
    bed.power_off(0).unwrap();
    all_are_reset(&connections, "a power loss");

    let connections = connect(&bed, 1);
    shell(&bed, 1, &format!("{STANDIN} drain 1"));
    all_are_reset(&connections, "a drain");
    assert_eq!(shell(&bed, 1, "ss -Htn state established src 192.0.2.7"), "");
}
