//! Messages that are missing, or have no cause.

use standin_cluster::{Level, Occasion};

use super::*;
use crate::host::verdicts::{Message, messages_mut};

pub(super) const PROOFS: &[Proof] = &[
    ("outage-is-reported", outage_on_a_node_that_has_dropped_its_hook),
    ("outage-is-reported", second_outage_without_a_message),
    ("outage-end-is-reported", alarm_that_stays_the_last_word),
    ("reported-outage-was-seen", outage_in_a_calm_cluster),
];

fn cluster_with_hook(invariant: &str) -> CalmCluster {
    let mut cluster = CalmCluster::new(&[("invariants", invariant), ("verdict-hook", "true")]);
    assert_eq!(cluster.broken_within(55), None);
    cluster
}

fn lose_quorum_silently(mut cluster: CalmCluster) -> Option<&'static str> {
    cluster.configure_secretly(HostId(0), |config| config.hooks.verdict = None);
    cluster.pass_secretly();
    cluster.act("power-off n1 and power-off n2");
    cluster.broken_within(45)
}

fn outage_on_a_node_that_has_dropped_its_hook() -> Option<&'static str> {
    lose_quorum_silently(cluster_with_hook("outage-is-reported"))
}

fn second_outage_without_a_message() -> Option<&'static str> {
    let mut cluster = cluster_with_hook("outage-is-reported");
    cluster.act("power-off n1 and power-off n2");
    assert_eq!(cluster.broken_within(45), None);
    cluster.act("power-on n1 and power-on n2");
    assert_eq!(cluster.broken_within(70), None);

    lose_quorum_silently(cluster)
}

fn alarm_that_stays_the_last_word() -> Option<&'static str> {
    let mut cluster = cluster_with_hook("outage-end-is-reported");
    forge_outage(&mut cluster);
    cluster.broken_within(75)
}

fn outage_in_a_calm_cluster() -> Option<&'static str> {
    let mut cluster = cluster_with_hook("reported-outage-was-seen");
    forge_outage(&mut cluster);
    cluster.broken_within(1)
}

/// Adds a message that no daemon knows of.
fn forge_outage(cluster: &mut CalmCluster) {
    let message = Message {
        host: HostId(1),
        at: cluster.0.world.now(),
        takes: Duration::ZERO,
        level: Level::Outage,
        occasion: Occasion::Change,
        is_delivered: true,
        heard: Vec::new(),
    };
    messages_mut(&mut cluster.0.world).push(message);
}
