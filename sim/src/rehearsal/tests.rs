//! Rehearsals of small clusters, judged by what clients see.

use standin_core::time::Duration;

use super::troubles::{LOOSE_CABLE, SPLIT};
use super::{Outage, Rehearsal, Seen};
use crate::scenario::command::prepare;
use standin_sim_cluster::ClusterKit;

fn cluster(nodes: u32, more: &str) -> Rehearsal<ClusterKit> {
    let head = format!(
        "protocol cluster\nnodes {nodes}\nset vips 10.9.0.1/24\nset checks web down-after=1 up-after=1\n\
         set return-home true\nset return-home-after 0s\n{more}"
    );
    Rehearsal::read(&head).expect("it is well formed").0
}

/// What the first trouble of this name does to the only address.
fn worst(cluster: &Rehearsal<ClusterKit>, name: &str) -> Seen {
    let (all, _) = cluster.troubles(true);
    let trouble = all.iter().find(|trouble| trouble.kind.name == name).expect("there is such a trouble");
    cluster.rehearse(trouble).unwrap_or_else(|why| panic!("{}: {why:?}", trouble.steps)).seen[0]
}

#[test]
fn of_two_hosts_both_serve_what_a_third_would_forbid() {
    let split = "heartbeats and beacons both fail";
    assert!(worst(&cluster(2, ""), split).twice_until_mended);
    assert_eq!(worst(&cluster(3, "set witnesses n2\n"), split).twice, Duration::ZERO);
}

#[test]
fn a_lost_host_costs_an_address_a_moment_where_another_can_serve_it() {
    let lost = "a host loses power";
    let home = "set prefer 10.9.0.1@0\n";
    let out = worst(&cluster(3, home), lost).out;
    assert!(out > Outage::For(Duration::ZERO) && out < Outage::For(Duration::from_secs(1)), "{out:?}");
    assert_eq!(worst(&cluster(3, &format!("{home}set witnesses n1,n2\n")), lost).out, Outage::UntilMended);
}

#[test]
fn everything_that_can_break_can_be_played() {
    let cluster = cluster(5, "");
    let (all, sampled) = cluster.troubles(true);
    assert!(sampled);
    for trouble in &all {
        let text = cluster.scenario(trouble);
        prepare::<ClusterKit>(&text).unwrap_or_else(|why| panic!("{}", why.render(&trouble.what, &text)));
    }
}

#[test]
fn a_sample_of_splits_has_the_halves_that_leave_no_majority() {
    assert_eq!(worst(&cluster(6, ""), SPLIT).out, Outage::UntilMended);
}

#[test]
fn a_delay_and_a_second_link_keep_an_address_from_following_a_loose_cable() {
    let cluster = cluster(3, "set prefer 10.9.0.1@0\n");
    let moves = |cluster: &Rehearsal<ClusterKit>| worst(cluster, LOOSE_CABLE).moves;
    let changes = cluster.changes(None);
    let with = |word| {
        let (_, change) = changes.iter().find(|(_, change)| change.what.contains(word)).unwrap();
        Rehearsal::of(change.cluster.clone()).unwrap()
    };
    assert_eq!([&cluster, &with("return-home-after"), &with("second link")].map(moves), [8, 1, 0]);
}

#[test]
fn a_head_that_is_wrong_says_where() {
    let why = Rehearsal::<ClusterKit>::read("protocol cluster\nnodes 2\nset prefer 10.9.0.1\n").unwrap_err();
    assert!(why.render("head", "").contains("prefer"), "{why:?}");
}
