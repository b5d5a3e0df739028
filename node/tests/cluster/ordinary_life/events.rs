//! The table of harmless events, in the order in which a cluster meets them.

use std::thread::sleep;
use std::time::Duration;

use super::layouts::Layout;
use super::site::{HOLDER, STANDBY, Site, WITNESS};
use crate::STANDIN;

/// How long a passing change lasts: longer than a lease, and than the daemon's grace for a network manager.
const A_WHILE: Duration = Duration::from_secs(2);
/// Longer than a node takes to give a gateway up.
const ROUTER_BOOT: Duration = Duration::from_secs(4);

pub(super) struct Event {
    pub(super) name: &'static str,
    pub(super) suits: fn(&Layout) -> bool,
    pub(super) run: fn(&mut Site),
}

const fn always(name: &'static str, run: fn(&mut Site)) -> Event {
    Event { name, suits: |_| true, run }
}

pub(super) const EVENTS: &[Event] = &[
    always("reload", |site| site.on_all(&format!("{STANDIN} reload"))),
    always("standby-restarts", |site| {
        site.bed.stop(STANDBY).unwrap();
        site.bed.start(STANDBY).unwrap();
    }),
    always("standby-reboots", |site| reboot(site, STANDBY)),
    Event { name: "witness-reboots", suits: |layout| layout.has_witness, run: |site| reboot(site, WITNESS) },
    always("passing-route", |site| {
        come_and_go(site, "ip route add 198.51.100.0/24 dev eth1", "ip route del 198.51.100.0/24");
    }),
    always("passing-interface", |site| {
        let add = "ip link add guest up type veth peer name inside; ip link set inside up
                   ip address add 172.17.0.1/16 dev guest";
        come_and_go(site, add, "ip link del guest");
    }),
    always("lost-packets", |site| {
        let add =
            "nft 'table netdev loss { chain in { type filter hook ingress devices = { eth0, eth1 } priority 0
                       numgen inc mod 10 == 0 counter drop; }; }'";
        let remove = "nft list table netdev loss | grep 'packets [1-9]'; nft delete table netdev loss";
        come_and_go(site, add, remove);
    }),
    always("router-reboots", |site| {
        // That also empties its neighbour cache.
        site.on_router("ip link set eth1 down");
        sleep(ROUTER_BOOT);
        site.on_router("ip link set eth1 up");
    }),
    always("passing-address", |site| {
        come_and_go(
            site,
            "ip address add 192.168.100.2/24 dev eth1",
            "ip address del 192.168.100.2/24 dev eth1",
        );
    }),
    always("prefix-expires", |site| {
        // Hosts that serve only IPv4 configure themselves from an advertisement too.
        site.advertise_prefix();
        site.let_prefix_expire();
    }),
    Event { name: "prefix-returns", suits: |layout| layout.is_dual_stack, run: Site::advertise_prefix },
    // Last, because it stays.
    always("second-address", |site| site.on(HOLDER, "ip address add 10.78.2.1/16 dev eth1")),
];

fn reboot(site: &mut Site, node: usize) {
    site.bed.power_off(node).unwrap();
    site.use_connections_for(A_WHILE);
    site.boot(node);
}

fn come_and_go(site: &mut Site, add: &str, remove: &str) {
    site.on(HOLDER, add);
    site.use_connections_for(A_WHILE);
    site.on(HOLDER, remove);
}
