//! What nodes keep, give up and run when a lease, a link or another node is lost.

use standin_cluster::ClaimAction;
use standin_sim_engine::kit_helpers::usual_vip4;

use super::*;

pub(super) const PROOFS: &[Proof] = &[
    ("stall-removes-nothing", release_after_a_short_stall),
    ("fenced-address-goes", fenced_address_that_stays),
    ("overload-ends", busy_node_that_loses_its_lease),
    ("survivors-run-node-lost", survivors_without_their_hook),
    ("holder-has-serial", move_without_a_serial),
    ("claim-is-released", drain_without_a_release),
    ("kept-sockets-go", sockets_that_are_kept_too_long),
];

fn release_after_a_short_stall() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("invariants", "stall-removes-nothing")]);
    cluster.act("cut n0 | n1 | n2");
    assert_eq!(cluster.broken_within(1), None);
    cluster.act("mend n0 | n1 | n2");
    cluster.forge(HostId(0), Notice::LeaseAcquired);
    cluster.forge(HostId(0), Notice::Releasing { address: usual_vip4(0) });
    cluster.broken_within(1)
}

fn fenced_address_that_stays() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("invariants", "fenced-address-goes")]);
    cluster.forge(HostId(0), Notice::AddressFenced { address: usual_vip4(0) });
    assert_eq!(cluster.broken_within(3), None);
    cluster.broken_within(1)
}

fn busy_node_that_loses_its_lease() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("invariants", "overload-ends")]);
    cluster.act("message-cost all 100us");
    assert_eq!(cluster.broken_within(11), None);
    cluster.act_secretly("cut n2 | n0 n1", 2_000);
    cluster.broken_within(1)
}

fn survivors_without_their_hook() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("invariants", "survivors-run-node-lost"), ("hooks", "node-lost")]);
    cluster.act_secretly("reconfigure all hooks none", 100);
    cluster.act("power-off n2");
    cluster.broken_within(5)
}

fn move_without_a_serial() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("invariants", "holder-has-serial")]);
    cluster.act_secretly("move 10.1.0.10 n2", 1_000);
    cluster.act("status n0");
    cluster.broken_within(5)
}

fn drain_without_a_release() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("invariants", "claim-is-released"), ("claims", "all")]);
    cluster.act("drain n0");
    // Before the next tick, the provider's record of the call is changed.
    cluster.0.until(cluster.0.world.now() + Duration::from_secs(1), |run| {
        let calls = host::provider_mut(&mut run.world).calls.iter_mut();
        calls
            .filter(|call| call.action == ClaimAction::Release)
            .for_each(|call| call.action = ClaimAction::Verify);
        true
    });
    cluster.broken_within(1)
}

fn sockets_that_are_kept_too_long() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("invariants", "kept-sockets-go"), ("keep-connections", "10s")]);
    cluster.act("clients-connect 10.1.0.10 1");
    cluster.act("cable-pull all public");
    assert_eq!(cluster.broken_within(3), None);
    cluster.act_secretly("clock-rate all -50%", 10_000);
    cluster.broken_within(1)
}
