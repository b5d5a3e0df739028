//! A daemon breaks a rule of the lease protocol, or misses its times.

use standin_cluster::TimingProfile;
use standin_sim_engine::scenario::parse::parse;
use standin_sim_engine::scenario::run::play;
use standin_sim_engine::world::fault::Target;
use standin_sim_engine::world::firewall::{Drops, Firewall};

use super::*;
use crate::firewall::{KIND_OFFSET, MESSAGES};

pub(super) const PROOFS: &[Proof] = &[
    ("times-follow-file", heartbeat_is_late),
    ("start-is-silent", || planted("newcomer-speaks", "at 2s restart n1")),
    ("lease-rests-on-grants", || planted("lease-counts-from-answer", "at 1s look")),
    ("lease-rests-on-grants", || planted("one-way-counts", "at 2s cut private n0 -> n1")),
    ("expiry-is-confirmed", || planted("lease-without-margin", "at 2s power-off n2")),
    // The candidate counts n4 as lost, although its grant should still run.
    ("leader-is-elected", || {
        planted(
            "lease-without-margin",
            "nodes 5; set invariants leader-is-elected; at 2s power-off n4 and power-off n0",
        )
    }),
    ("retries-back-off", lone_node_sends_too_often),
    ("calm-cluster-is-quiet", calm_nodes_send_too_often),
    ("tolerated-fault-is-harmless", lease_is_lost_without_a_fault),
    ("failover-is-timely", failover_is_late),
    ("status-shows-timing", status_shows_a_stall_that_was_not_injected),
    ("lease-changes-are-logged", lease_is_logged_twice),
    ("lease-changes-are-logged", lost_lease_is_not_logged),
];

/// A run in which n0 leads, and which passes without the bug. That may be one that only the model checker plants.
fn planted(plant: &str, text: &str) -> Option<&'static str> {
    let text = format!("set check-messages true; set first-leader n0; set vips 1; {text}\nend 4s");
    assert_eq!(broken_by(&text), None, "{text}");
    let mut scenario = parse::<ClusterKit>(&text).unwrap();
    scenario.setup.plant = Some(plant.into());
    reported(play(ClusterKit::new(&scenario.setup).unwrap(), &scenario, false).outcome.verdict)
}

/// Stops n0 for less time than its lease tolerates.
fn stall_secretly(cluster: &mut CalmCluster) {
    cluster.0.world.inject(&Fault::Pause(Target::One(HostId(0))));
    pass(&mut cluster.0.world, Duration::from_millis(200));
    cluster.0.world.inject(&Fault::Resume(Target::One(HostId(0))));
    cluster.pass_secretly();
}

fn heartbeat_is_late() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[]);
    stall_secretly(&mut cluster);
    cluster.broken_within(1)
}

fn lone_node_sends_too_often() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("invariants", "retries-back-off")]);
    cluster.configure_secretly(HostId(0), |config| config.timing = TimingProfile::Fast);
    for host in [1, 2] {
        cluster.inject(Fault::PowerOff(Target::One(HostId(host))));
    }
    cluster.broken_within(10)
}

fn calm_nodes_send_too_often() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("invariants", "calm-cluster-is-quiet")]);
    for host in [0, 1] {
        cluster.configure_secretly(HostId(host), |config| config.timing = TimingProfile::Fast);
    }
    cluster.broken_within(5)
}

/// Drops a host's lease messages of one kind, unknown to the checkers until something else changes.
fn drop_secretly(cluster: &mut CalmCluster, host: u32, kind: &str) {
    let value = MESSAGES.iter().find(|(_, name)| *name == kind).expect(kind).0;
    let drops = Drops::Matching { offset: KIND_OFFSET, value };
    cluster.0.world.set_firewall(HostId(host), Some(Firewall { drops, only: None }));
    cluster.0.world.news.clear();
}

fn lease_is_lost_without_a_fault() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("invariants", "tolerated-fault-is-harmless")]);
    drop_secretly(&mut cluster, 1, "grant");
    drop_secretly(&mut cluster, 2, "grant");
    cluster.broken_within(1)
}

fn failover_is_late() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("first-leader", "n1")]);
    cluster.inject(Fault::PowerOff(Target::One(HostId(0))));
    drop_secretly(&mut cluster, 2, "confirmation");
    cluster.broken_within(1)
}

fn status_shows_a_stall_that_was_not_injected() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("invariants", "status-shows-timing")]);
    stall_secretly(&mut cluster);
    cluster.act("status n0");
    cluster.broken_within(6)
}

fn lease_is_logged_twice() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[]);
    cluster.forge(HostId(0), Notice::LeaseAcquired);
    cluster.broken_within(1)
}

fn lost_lease_is_not_logged() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("invariants", "lease-changes-are-logged")]);
    for host in [1, 2] {
        cluster.inject(Fault::PowerOff(Target::One(HostId(host))));
    }
    cluster.pass_secretly();
    cluster.broken_within(1)
}
