//! Faults that keep clients from the holder, on hosts whose routes only the daemon's own code can read.

use std::time::Duration;

use standin_testbed::{CLUSTER_FILE, test_has, usable};

use super::layouts::{DISTANT_WITNESS, Layout, PAIR, POLICY_ROUTING};
use super::site::{HOLDER, STANDBY, Site};
use super::{OBSERVATION, settle};
use crate::common::bed::assert_unless_stalled;
use crate::{STANDIN, shell};

/// As in `docs/guides/reachability.md`, with the router's address in the clients' network.
const PING_CHECK: &str = "name = 'gateway'\ncommand = 'ping -c 1 -W 1 10.80.0.1'\nif-down = 'serve-last'";

fn settled(layout: &'static Layout) -> Option<Site> {
    if !test_has(usable()) {
        return None;
    }
    let mut site = Site::start(layout);
    settle(&mut site);
    Some(site)
}

/// The standby serves, and goes on doing so.
fn assert_standby_serves(site: &mut Site) {
    site.connect_to(STANDBY);
    site.use_connections_for(OBSERVATION + Duration::from_secs(2));
    let is_broken = site.has_broken_connection();
    assert_unless_stalled(&site.bed, !is_broken, "the address has left the standby");
}

fn leaves_a_dead_port(layout: &'static Layout) {
    let Some(mut site) = settled(layout) else { return };
    site.kill_port(HOLDER);
    assert_standby_serves(&mut site);
}

#[test]
#[ignore = "slow: waits for half a minute"]
fn slow_a_gateway_behind_a_group_of_next_hop_objects_decides() {
    leaves_a_dead_port(&Layout {
        name: "hop-objects",
        boot: "sysctl -qw net.ipv4.nexthop_compat_mode=0
               ip nexthop add id 1 via $GATEWAY dev eth1; ip nexthop add id 2 group 1; ip route add default nhid 2",
        ..PAIR
    });
}

#[test]
#[ignore = "slow: waits for half a minute"]
fn slow_the_gateway_in_routes_decides() {
    leaves_a_dead_port(&Layout {
        name: "routes-gateway",
        boot: "",
        address_options: "routes = 'default via 10.78.255.1'",
        ..PAIR
    });
}

#[test]
#[ignore = "slow: waits for half a minute"]
fn slow_a_distant_witness_passes_the_gateways_answer_on() {
    leaves_a_dead_port(&Layout { name: "witness-relay", ..DISTANT_WITNESS });
}

#[test]
fn only_the_reload_of_an_unchanged_file_accepts_a_lost_address() {
    let Some(mut site) = settled(&Layout { name: "lost-address", ..POLICY_ROUTING }) else { return };
    site.on(HOLDER, "ip address delete 10.78.0.1/16 dev eth1");
    site.connect_to(STANDBY);
    let reload = || shell(&site.bed, HOLDER, &format!("{STANDIN} reload")).replace('\n', " ");

    site.on(HOLDER, &format!("echo '# edited' >>{CLUSTER_FILE}"));
    let said = reload();
    assert!(said.contains("eth1 still lacks the host's own address"), "{said}");
    let said = reload();
    assert!(said.contains("eth1 had lost the host's own address"), "{said}");
    let said = reload();
    assert!(!said.contains("own address"), "{said}");
}

#[test]
#[ignore = "slow: waits for half a minute"]
fn slow_a_ping_finds_a_lost_route_beside_another_default_route() {
    let layout = &Layout {
        name: "ping-route",
        boot: "ip route add default via $GATEWAY; ip route add default via 10.77.0.250 table 9",
        check: PING_CHECK,
        fails_back: true,
        ..PAIR
    };
    let Some(mut site) = settled(layout) else { return };
    site.on(HOLDER, "ip link set eth1 down; ip link set eth1 up");
    // The address may fail back once before the check has failed.
    std::thread::sleep(OBSERVATION);
    assert_standby_serves(&mut site);
}

#[test]
#[ignore = "slow: waits for half a minute"]
fn slow_a_ping_finds_a_vlan_in_which_only_arp_is_answered() {
    let Some(mut site) = settled(&Layout { name: "ping-vlan", check: PING_CHECK, ..PAIR }) else { return };
    site.on(
        HOLDER,
        "nft 'table netdev port { chain in { type filter hook ingress device eth1 priority 0; ether type != arp drop; }; }'",
    );
    assert_standby_serves(&mut site);
}
