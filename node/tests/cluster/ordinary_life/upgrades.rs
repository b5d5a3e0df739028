//! The layouts that a stricter rule of reachability would break, while they are upgraded from 0.8.0 in either order.

use standin_testbed::{Network, test_has, usable};

use super::layouts::{
    DISTANT_WITNESS, IGNORED_BY_THE_GATEWAY, Layout, PAIR, ROUTE_FROM_HOOKS_WITH_FAILBACK, UNEQUAL_ROUTES,
};
use super::site::{ADDRESS, HOLDER, STANDBY, Site, WITNESS};
use super::{OBSERVATION, settle};
use crate::common::bed::{assert_unless_stalled, standind, wait};
use crate::upgrade::release;
use crate::{LIMIT, wait_until_healthy};

/// The network drops beacons, and heartbeats use the clients' link.
const FILTERED_BEACONS: Layout = Layout {
    name: "filtered",
    nodes: &["10.78.0.1", "10.78.0.2"],
    boot: "ip route add default via $GATEWAY
           nft 'table netdev beacons { chain in { type filter hook ingress device eth1 priority 0
                    ether type != { ip, ip6, arp } drop; }; }'",
    ..PAIR
};

fn start_old(layout: &'static Layout, name: &str) -> Site {
    let mut site = Site::start_with(layout, name, &release());
    site.bed.discard_recordings();
    settle(&mut site);
    site
}

/// Upgrades a node, and brings the address back to the preferred one.
fn upgrade(site: &mut Site, node: usize) {
    site.bed.stop(node).unwrap();
    site.bed.set_program(node, standind()).unwrap();
    site.bed.start(node).unwrap();
    wait_until_healthy(&site.bed, &Vec::from_iter(site.nodes()));
    let move_back = || site.bed.run_standin(HOLDER, &format!("move {ADDRESS} {HOLDER}")).unwrap();
    wait(LIMIT, || move_back().ok(), || format!("{:?}", move_back()));
    site.connect_to(HOLDER);
}

/// After each node's upgrade the cluster is healthy, and leaves the address alone.
fn upgrade_in_both_orders(layout: &'static Layout, name: &str) {
    if !test_has(usable()) {
        return;
    }
    for order in [[HOLDER, STANDBY, WITNESS], [WITNESS, STANDBY, HOLDER]] {
        let mut site = start_old(layout, name);
        for node in order.into_iter().filter(|node| *node < layout.nodes.len()) {
            upgrade(&mut site, node);
            site.use_connections_for(OBSERVATION);
            let is_broken = site.has_broken_connection();
            assert_unless_stalled(
                &site.bed,
                !is_broken,
                &format!("a connection broke after node {node} of {order:?}"),
            );
            wait_until_healthy(&site.bed, &Vec::from_iter(site.nodes()));
        }
    }
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_unequal_routes() {
    upgrade_in_both_orders(&UNEQUAL_ROUTES, "up-unequal");
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_route_from_hooks() {
    upgrade_in_both_orders(&ROUTE_FROM_HOOKS_WITH_FAILBACK, "up-hooks");
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_ignored_by_the_gateway() {
    upgrade_in_both_orders(&IGNORED_BY_THE_GATEWAY, "up-ignored");
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_distant_witness() {
    upgrade_in_both_orders(&DISTANT_WITNESS, "up-witness");
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_filtered_beacons() {
    upgrade_in_both_orders(&FILTERED_BEACONS, "up-filtered");
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_a_mixed_pair_leaves_a_dead_port_and_a_host_without_its_address() {
    if !test_has(usable()) {
        return;
    }
    for upgraded in [HOLDER, STANDBY] {
        let mut site = start_old(&PAIR, "up-mixed");
        upgrade(&mut site, upgraded);
        site.kill_port(HOLDER);
        site.connect_to(STANDBY);
        site.bed.heal(Network::Public).unwrap();
        wait_until_healthy(&site.bed, &[HOLDER, STANDBY]);
        site.on(STANDBY, "ip address delete 10.78.0.2/16 dev eth1");
        site.connect_to(HOLDER);
    }
}
