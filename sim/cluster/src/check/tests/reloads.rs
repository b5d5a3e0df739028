//! Reloads, and checks that cannot pass.

use standin_cluster::{FlagsCause, NodeFlags};

use super::*;

pub(super) const PROOFS: &[Proof] = &[
    ("refusal-is-needed", refusal_beside_a_standby),
    ("untested-check-is-not-up", healthy_with_a_mistyped_check),
    ("reload-follows-plan", new_address_on_another_node),
];

fn refusal_beside_a_standby() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[]);
    cluster.forge(HostId(0), Notice::ReloadFailed { errors: Vec::new(), can_be_forced: true });
    cluster.broken_within(1)
}

fn healthy_with_a_mistyped_check() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[]);
    cluster.act("edit n2 checks web mistyped and reload n2");
    assert_eq!(cluster.broken_within(2), None);
    let (at, from, to) = ([10, 0, 0, 3].into(), NodeFlags::UNHEALTHY, NodeFlags::empty());
    cluster.forge(HostId(2), Notice::FlagsChanged { node: 2, at, from, to, cause: FlagsCause::Monitor });
    cluster.broken_within(1)
}

fn new_address_on_another_node() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("invariants", "reload-follows-plan")]);
    cluster.act("reconfigure all add-vip 10.1.0.77/16");
    assert_eq!(cluster.broken_within(1), None);
    cluster.ask_secretly(Request::Move { address: [10, 1, 0, 77].into(), node: 0, by: None });
    cluster.broken_within(5)
}
