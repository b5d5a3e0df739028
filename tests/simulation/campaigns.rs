//! Every seed of a campaign passes, and leaves the same trace when it is run again.

use std::ops::RangeInclusive;

use standin_core::time::Duration;
use standin_sim_cluster::ClusterKit;
use standin_sim_ctdb::CtdbKit;
use standin_sim_engine::campaign::{check_determinism, prepare, run_seed};
use standin_sim_engine::kit::Kit;
use standin_sim_engine::outcome::{Outcome, Verdict};
use standin_sim_engine::plan::Overrides;
use standin_sim_engine::scenario::command::{Show, run_text};
use standin_sim_gossip::GossipKit;

use super::parallel;

fn passed(seed: u64, outcome: &Outcome) {
    assert_eq!(outcome.verdict, Verdict::Passed, "seed {seed}");
}

fn passes_and_repeats<K: Kit>(seeds: u64, settings: &[(&str, &str)]) {
    let settings = settings.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    let set = Overrides { settings, ..Overrides::default() };
    parallel::for_each(&(1..=seeds).collect::<Vec<_>>(), |&seed| {
        let checked = check_determinism::<K>(seed, &set).expect("it can be set");
        passed(seed, &checked.unwrap_or_else(|difference| panic!("seed {seed}: {difference:?}")));
    });
}

#[test]
fn ctdb_seeds_pass_and_repeat() {
    // Seeds by leases cost more: they have a test of their own.
    passes_and_repeats::<CtdbKit>(40, &[("quorum", "0")]);
}

#[test]
fn gossip_seeds_pass_and_repeat() {
    passes_and_repeats::<GossipKit>(20, &[]);
}

#[test]
fn cluster_seeds_pass() {
    parallel::for_each(&(1..=1_000).collect::<Vec<_>>(), |&seed| {
        passed(seed, &run_seed::<ClusterKit>(seed, &Overrides::default(), false).expect("nothing is set"));
    });
}

/// Without permits the same leader splits most seeds: that is the planted bug `reckless-leader-is-obeyed`.
fn passes_with_a_reckless_leader(seeds: RangeInclusive<u64>) {
    parallel::for_each(&Vec::from_iter(seeds), |&seed| {
        // A pair's consent is part of its beacons: without them it trusts its leader. Permits need none.
        let has_beacons = seed <= 40;
        let reckless = Overrides {
            nodes: (!has_beacons).then_some(5),
            settings: vec![("beacons".into(), has_beacons.to_string())],
            plant: Some("reckless-leader".into()),
            ..Overrides::default()
        };
        passed(seed, &run_seed::<ClusterKit>(seed, &reckless, false).expect("it can be planted"));
    });
}

#[test]
fn a_leader_that_assigns_at_random_causes_no_split_brain() {
    passes_with_a_reckless_leader(33..=42);
}

#[test]
#[ignore = "slow: every run moves its addresses all the time"]
fn slow_a_leader_that_assigns_at_random_causes_no_split_brain_in_fifty_seeds() {
    passes_with_a_reckless_leader(1..=50);
}

#[test]
fn cluster_seeds_pass_and_repeat() {
    passes_and_repeats::<ClusterKit>(10, &[]);
}

#[test]
fn a_sparse_cluster_seed_is_long_and_passes() {
    let sparse = Overrides { sparse: true, nodes: Some(3), ..Overrides::default() };
    let (_, plan) = prepare::<ClusterKit>(1, &sparse).expect("nothing is set");
    assert!(plan.heal_at.0 >= Duration::from_secs(600).as_micros(), "{plan}");
    passed(1, &run_seed::<ClusterKit>(1, &sparse, false).expect("nothing is set"));
}

fn passes_when_dense<K: Kit>(seeds: u64) {
    let dense = Overrides { dense: true, ..Overrides::default() };
    parallel::for_each(&(1..=seeds).collect::<Vec<_>>(), |&seed| {
        passed(seed, &run_seed::<K>(seed, &dense, false).expect("nothing is set"));
    });
}

#[test]
fn dense_ctdb_and_gossip_seeds_pass() {
    passes_when_dense::<CtdbKit>(20);
    passes_when_dense::<GossipKit>(10);
}

/// Each with a few tunables as operators set them.
fn passes_when_tuned<K: Kit>(seeds: u64) {
    let tuned = Overrides { tuned: true, ..Overrides::default() };
    parallel::for_each(&(1..=seeds).collect::<Vec<_>>(), |&seed| {
        passed(seed, &run_seed::<K>(seed, &tuned, false).expect("operators set what can be set"));
    });
}

#[test]
fn tuned_ctdb_seeds_pass() {
    passes_when_tuned::<CtdbKit>(30);
}

/// Public addresses by leases: whatever happens, none has two hosts.
#[test]
fn ctdb_seeds_pass_by_leases() {
    for (nodes, seeds) in [(3, 60), (5, 5)] {
        let by_lease = Overrides {
            nodes: Some(nodes),
            hours: Some(Duration::from_secs(360)),
            settings: vec![("quorum".into(), "1".into())],
            ..Overrides::default()
        };
        parallel::for_each(&(1..=seeds).collect::<Vec<_>>(), |&seed| {
            passed(seed, &run_seed::<CtdbKit>(seed, &by_lease, false).expect("it can be set"));
        });
    }
}

/// With CTDB's default tunables. An IPv6 address would wait for the stock script's search for duplicates.
#[test]
fn no_network_restart_costs_a_fifth_of_a_second() {
    let settings = "KeepaliveInterval=5 KeepaliveLimit=5 RecoveryBanPeriod=300 IPAllocAlgorithm=2 NoIPTakeover=0 \
                    NoIPFailback=0 strict=0 quorum=0 ipv6=0 public6=0";
    let settings = settings.split(' ').filter_map(|setting| setting.split_once('='));
    let restarts = Overrides {
        families: Some(vec!["network-restart".into()]),
        settings: settings.map(|(name, value)| (name.into(), value.into())).collect(),
        ..Overrides::default()
    };
    // In these, two leaders meet when the network is back.
    let seeds: Vec<u64> = (1..=60).chain([402, 419, 590, 624, 699, 892]).collect();
    parallel::for_each(&seeds, |&seed| {
        let outcome = run_seed::<CtdbKit>(seed, &restarts, false).expect("it can be set");
        passed(seed, &outcome);
        let worst = outcome.addresses.iter().map(|address| address.out.longest).max();
        assert!(worst <= Some(Duration::from_millis(200)), "seed {seed}: {worst:?}");
    });
}

#[test]
fn tuned_gossip_seeds_pass() {
    passes_when_tuned::<GossipKit>(15);
}

/// Only about one seed in a thousand has enough addresses for heartbeats to be spaced.
#[test]
fn spaced_heartbeats_hand_over_and_fail_over() {
    let text = "set vips 510; set first-leader n0\n\
                at 3s stop n1\nexpect within 100ms not running n1\n\
                at 3.3s start n1\nexpect all-served\n\
                at 6s power-off n0\nexpect within 600ms all-served\nend 7s";
    let report = run_text::<ClusterKit>(text, Show::Verdict).expect("the scenario is valid");
    assert_eq!(report.outcome.verdict, Verdict::Passed);
}
