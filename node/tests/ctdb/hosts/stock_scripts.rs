//! CTDB's own event scripts that change routes, with and without leases.

use standin_testbed::{Network, Options};

use super::{Hosts, NODES, wait_for};
use crate::common::bed::{others, standind};

const MODES: [(&str, &[&str]); 2] = [("ctdb", &["--no-quorum"]), ("quorum", &[])];

/// A cluster with one more script, on whose nodes `setup` has run.
fn cluster(name: &str, arguments: &[&str], script: &'static str, setup: &str) -> Option<Hosts> {
    Hosts::prepared(name, &Options::new(NODES, &standind()), |bed| {
        bed.set_arguments(arguments).unwrap();
        bed.enable_script(script);
        for node in 0..NODES {
            let done = bed.shell(node, &format!("set -e\n{setup}")).unwrap();
            assert!(done.ok(), "{done:?}");
        }
    })
}

fn ip(hosts: &Hosts, node: usize, arguments: &str) -> String {
    hosts.bed.shell(node, &format!("ip {arguments}")).unwrap().out
}

const NATGW: &str = "cp /etc/ctdb/nodes /etc/ctdb/natgw_nodes
cat >>/etc/ctdb/script.options <<END
CTDB_NATGW_NODES=/etc/ctdb/natgw_nodes
CTDB_NATGW_PRIVATE_NETWORK=$(ip -o -4 route show dev eth0 | cut -d' ' -f1)
CTDB_NATGW_PUBLIC_IP=10.78.200.1/16
CTDB_NATGW_PUBLIC_IFACE=eth1
CTDB_NATGW_DEFAULT_GATEWAY=10.78.200.254
END";

/// The one of `nodes` that has the gateway's address, if the others route through it.
fn gateway(hosts: &Hosts, nodes: &[usize]) -> Option<usize> {
    let has_address = |node: &usize| ip(hosts, *node, "-o address").contains("10.78.200.1/");
    let [gateway] = (0..NODES).filter(has_address).collect::<Vec<_>>()[..] else { return None };
    let private = Network::Private.address(gateway);
    let is_routed = |&node: &usize| {
        let via = if node == gateway { "10.78.200.254" } else { private.trim_end_matches("/24") };
        ip(hosts, node, "route show default").contains(&format!("via {via} "))
    };
    (nodes.contains(&gateway) && nodes.iter().all(is_routed)).then_some(gateway)
}

#[test]
#[ignore = "slow: two clusters have to start"]
fn slow_natgw_moves_the_gateway_and_the_default_routes() {
    for (mode, arguments) in MODES {
        let Some(hosts) = cluster(&format!("nat{mode}"), arguments, "11.natgw", NATGW) else { return };
        // The script prefers the first node of its file.
        wait_for("node 0 is the gateway", || gateway(&hosts, &[0, 1, 2]) == Some(0));
        assert!(hosts.bed.tool(0, &["stop"]).unwrap().ok());
        wait_for("another node is the gateway", || gateway(&hosts, &others(0)).is_some());
        assert!(hosts.bed.tool(0, &["continue"]).unwrap().ok());
        wait_for("node 0 is the gateway again", || gateway(&hosts, &[0, 1, 2]) == Some(0));
    }
}

/// The script edits `rt_tables`, so each node gets a copy of its own.
const PER_IP_ROUTING: &str = "mkdir -p /etc/iproute2
cp -r /etc/iproute2 /run/iproute2
mount --bind /run/iproute2 /etc/iproute2
sed 's,/.*, 10.78.0.0/16,' /etc/ctdb/public_addresses >/etc/ctdb/policy_routing
cat >>/etc/ctdb/script.options <<END
CTDB_PER_IP_ROUTING_CONF=/etc/ctdb/policy_routing
CTDB_PER_IP_ROUTING_RULE_PREF=100
CTDB_PER_IP_ROUTING_TABLE_ID_LOW=1000
CTDB_PER_IP_ROUTING_TABLE_ID_HIGH=1100
END";

/// Whether each node has a rule and a route for the addresses that it holds, and no rule for others.
fn rules_follow_addresses(hosts: &Hosts) -> bool {
    (0..NODES).all(|node| {
        let (held, rules) = (hosts.bed.addresses_on(node).unwrap(), ip(hosts, node, "rule"));
        hosts.bed.addresses().iter().all(|address| {
            let has_rule = rules.contains(&format!("from {address} lookup ctdb.{address}"));
            let has_route =
                || ip(hosts, node, &format!("route show table ctdb.{address}")).contains("10.78.0.0/16");
            if held.contains(address) { has_rule && has_route() } else { !has_rule }
        })
    })
}

#[test]
#[ignore = "slow: two clusters have to start"]
fn slow_per_ip_routing_follows_the_addresses() {
    for (mode, arguments) in MODES {
        let Some(hosts) = cluster(&format!("pir{mode}"), arguments, "13.per_ip_routing", PER_IP_ROUTING)
        else {
            return;
        };
        wait_for("each address has its rule", || rules_follow_addresses(&hosts));
        assert!(hosts.bed.tool(1, &["disable"]).unwrap().ok());
        hosts.all_by(&others(1), 30);
        wait_for("the rules have moved too", || rules_follow_addresses(&hosts));
    }
}
