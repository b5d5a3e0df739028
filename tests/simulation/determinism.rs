//! The same seed is the same run: twice, and from its own text.

use std::collections::BTreeMap;

use standin_sim_cluster::ClusterKit;
use standin_sim_ctdb::CtdbKit;
use standin_sim_engine::campaign::{Totals, prepare, run_plan, run_seed};
use standin_sim_engine::kit::Kit;
use standin_sim_engine::plan::Overrides;
use standin_sim_engine::scenario::command::{Show, run_text};
use standin_sim_gossip::GossipKit;

/// The hash of a campaign over the first six seeds, and of the other protocol's first three. They change
/// when the known traces do.
const CAMPAIGN: u64 = 0x2af2_a844_44bd_9aa0;
const CAMPAIGN_GOSSIP: u64 = 0x48cf_72c9_a47d_9231;

fn hash_of<K: Kit>(seed: u64) -> u64 {
    run_seed::<K>(seed, &Overrides::default(), false).expect("a seed draws settings that can be").hash
}

fn hash(seed: u64) -> u64 {
    hash_of::<CtdbKit>(seed)
}

#[test]
fn the_same_seed_leaves_the_same_trace() {
    for seed in [0, 42, u64::MAX] {
        assert_eq!(hash(seed), hash(seed), "seed {seed}");
        let gossip = hash_of::<GossipKit>;
        assert_eq!(gossip(seed), gossip(seed), "gossip's seed {seed}");
    }
}

#[test]
fn different_seeds_leave_different_traces() {
    let mut seen = BTreeMap::new();
    for seed in 0..20 {
        if let Some(other) = seen.insert(hash(seed), seed) {
            panic!("seeds {other} and {seed} have the same hash");
        }
    }
}

#[test]
fn keeping_the_trace_changes_nothing() {
    let kept = run_seed::<CtdbKit>(42, &Overrides::default(), true).expect("as before");
    assert_eq!((kept.hash, kept.notices), (hash(42), kept.lines.len() as u64));
}

fn read_back<K: Kit>(seeds: u64) {
    for seed in 0..seeds {
        let (_, plan) = prepare::<K>(seed, &Overrides::default()).expect("as before");
        let text = plan.to_string();
        let report = run_text::<K>(&text, Show::Verdict)
            .unwrap_or_else(|problems| panic!("seed {seed}: {}", problems.render("its text", &text)));
        assert_eq!(report.outcome.hash, hash_of::<K>(seed), "seed {seed}");
    }
}

#[test]
fn a_seed_read_back_from_its_own_text_leaves_the_same_trace() {
    read_back::<CtdbKit>(12);
    read_back::<GossipKit>(4);
    read_back::<ClusterKit>(15);
}

/// A campaign aims faults while it runs; `--plan` and `--shrink` have them as steps.
fn aimed_faults_become_steps<K: Kit>(family: &str) {
    let aimed = Overrides { dense: true, families: Some(vec![family.to_owned()]), ..Overrides::default() };
    let mut struck = 0;
    for seed in 1..=5 {
        let outcome = run_seed::<K>(seed, &aimed, false).expect("nothing is set");
        let (_, plan) = prepare::<K>(seed, &aimed).expect("as before");
        assert_eq!(run_plan::<K>(&plan, false).expect("as before").hash, outcome.hash, "seed {seed}");
        struck += outcome.faults.get(family).copied().unwrap_or_default();
    }
    assert!(struck > 0, "{family} never struck {}", K::NAME);
}

#[test]
fn the_plan_of_a_dense_seed_repeats_its_aimed_faults() {
    aimed_faults_become_steps::<CtdbKit>("after-event");
    aimed_faults_become_steps::<GossipKit>("during-write");
    aimed_faults_become_steps::<ClusterKit>("after-event");
    aimed_faults_become_steps::<ClusterKit>("during-write");
}

fn campaign<K: Kit>(seeds: u64) -> u64 {
    let mut totals = Totals::new();
    for seed in 1..=seeds {
        totals.add(run_seed::<K>(seed, &Overrides::default(), false).expect("nothing is set"));
    }
    totals.hash()
}

#[test]
fn a_campaign_leaves_a_known_hash() {
    let found = campaign::<CtdbKit>(6);
    assert_eq!(found, CAMPAIGN, "found {found:#018x}");
}

#[test]
fn a_campaign_of_gossip_leaves_a_known_hash() {
    let found = campaign::<GossipKit>(3);
    assert_eq!(found, CAMPAIGN_GOSSIP, "found {found:#018x}");
}
