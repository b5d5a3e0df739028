//! An address is in the wrong place, or a change does not take effect.

use standin_cluster::ClaimAction;

use super::*;

pub(super) const PROOFS: &[Proof] = &[
    ("address-stays", || address_leaves_without_a_reason("false")),
    ("preferred-node-serves", || address_leaves_without_a_reason("true")),
    ("slow-move-is-awaited", move_is_given_up_early),
    ("ineligible-node-is-idle", drained_node_serves),
    ("address-on-its-nodes", address_is_outside_its_nodes),
    ("group-on-one-node", group_is_split),
    ("reload-leaves-a-server", every_node_accepts_a_mistyped_check),
    ("served-after-heal", || run_ends_right_after("edit all add-vip 10.1.0.77/16")),
    ("nodes-follow-files", || run_ends_right_after("edit all nodes n0 n1")),
    ("routes-follow-address", || run_ends_right_after("edit all routes 10.1.0.10 default via 10.1.0.1")),
    ("request-is-answered", || run_ends_right_after("reload n0")),
];

fn address_leaves_without_a_reason(return_home: &str) -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("return-home", return_home), ("return-home-after", "1s")]);
    cluster.ask_secretly(DRAIN);
    cluster.broken_within(3)
}

fn move_is_given_up_early() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("claims", "10.1.0.10")]);
    cluster.act("provider-refuse n0");
    cluster.act("provider-point 10.1.0.10 n2");
    // The checker sees the first `take` accepted again, and the daemon does not.
    let calls = &mut host::provider_mut(&mut cluster.0.world).calls;
    let first_take = calls.iter().find(|call| call.action == ClaimAction::Take).unwrap();
    calls.push(*first_take);
    cluster.broken_within(6)
}

fn drained_node_serves() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("return-home", "true"), ("return-home-after", "0s")]);
    cluster.act("drain n0");
    assert_eq!(cluster.broken_within(5), None);
    cluster.ask_secretly(Request::Undrain { node: 0, state: Maintenance::Drained });
    cluster.broken_within(3)
}

fn address_is_outside_its_nodes() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("address-nodes", "10.1.0.10@0+1")]);
    cluster.act("edit all address-nodes 10.1.0.10@2 and sighup all");
    cluster.pass_secretly();
    cluster.act("status n0");
    cluster.broken_within(1)
}

fn group_is_split() -> Option<&'static str> {
    // After a secret move, destroyed sockets would be found first.
    let settings = [("groups", "10.1.0.10+10.1.0.11"), ("return-home", "true"), ("keep-connections", "0s")];
    let mut cluster = CalmCluster::new(&settings);
    cluster.act("edit all groups none and sighup all");
    cluster.pass_secretly();
    cluster.act("status n0");
    cluster.broken_within(3)
}

fn every_node_accepts_a_mistyped_check() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[]);
    cluster.act("edit all checks web mistyped and reload n1 and reload n2");
    assert_eq!(cluster.broken_within(2), None);
    cluster.ask_secretly(Request::ForceReload);
    cluster.broken_within(3)
}

fn run_ends_right_after(action: &str) -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[]);
    cluster.act(action);
    cluster.broken_at_the_end()
}
