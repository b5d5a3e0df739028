//! Node lists, forced quorums, and what is stored and reported of them.

use super::*;
use crate::remedy::Remedy;

pub(super) const PROOFS: &[Proof] = &[
    ("survivors-vote", forced_list_of_the_same_generation),
    ("list-change-follows-rules", proposal_against_the_other_files),
    ("list-change-proceeds", change_that_is_stuck),
    ("grant-limit-is-stored", limit_that_is_never_lowered),
    ("list-warnings-are-true", warning_about_a_working_disk),
    ("quorum-status-is-true", quorum_that_is_lost_without_a_fault),
    ("remedy-is-needed", remedy_although_nothing_was_lost),
];

fn forced_list_of_the_same_generation() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[]);
    cluster.forge(HostId(0), Notice::QuorumForced { voters: vec![[10, 0, 0, 1].into()], probed: false });
    cluster.broken_within(1)
}

fn proposal_against_the_other_files() -> Option<&'static str> {
    let mut cluster =
        CalmCluster::new(&[("invariants", "list-change-follows-rules"), ("first-leader", "n0")]);
    cluster.act("edit all nodes n0 n1 n2 10.0.0.9 and reload n0");
    assert_eq!(cluster.broken_within(1), None);
    cluster.act_secretly("reload n1 and reload n2", 2_000);
    cluster.broken_within(1)
}

fn change_that_is_stuck() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("invariants", "list-change-proceeds")]);
    cluster.act("reconfigure all nodes n0 n1 n2 10.0.0.9");
    cluster.act_secretly("disk-full all", 0);
    cluster.broken_within(5)
}

fn limit_that_is_never_lowered() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[]);
    cluster.0.world.disk(HostId(0)).edit("grant-limit", &Duration::from_secs(2).0.to_le_bytes());
    cluster.broken_at_the_end()
}

fn warning_about_a_working_disk() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[]);
    cluster.forge(HostId(0), Notice::DiskStalled { since: Duration::from_secs(10) });
    cluster.broken_within(1)
}

fn quorum_that_is_lost_without_a_fault() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("invariants", "quorum-status-is-true")]);
    // The statuses are compared once after each change.
    cluster.act("disk-full n1");
    cluster.act("disk-free n1");
    cluster.act_secretly("cut n2 | n0 n1", 6_000);
    cluster.broken_within(1)
}

fn remedy_although_nothing_was_lost() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[]);
    *host::remedy_mut(&mut cluster.0.world) = Some(Remedy::ForceQuorum);
    cluster.broken_at_the_end()
}
