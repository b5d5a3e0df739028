//! The checkers can fail: a scenario catches each planted bug, and seeds find many of them.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::Path;
use std::sync::Mutex;
use std::{env, fs};

use standin_sim_cluster::ClusterKit;
use standin_sim_ctdb::CtdbKit;
use standin_sim_engine::campaign::run_seed;
use standin_sim_engine::kit::Kit;
use standin_sim_engine::outcome::Verdict;
use standin_sim_engine::plan::Overrides;
use standin_sim_engine::scenario::command::{Show, run_text, scenarios};
use standin_sim_engine::scenario::parse::parse;
use standin_sim_engine::scenario::run::play;
use standin_sim_gossip::GossipKit;

use super::parallel;

/// Permits are there to make it harmless. With `reckless-leader-is-obeyed`, they are off.
const HARMLESS: &str = "reckless-leader";

/// A header `catches PLANT INVARIANT`, and the scenario that has it.
pub(super) struct Catch {
    plant: String,
    pub(super) invariant: String,
    /// Without any such header.
    scenario: String,
}

/// Those of a protocol's scenarios. The test of the snapshots verifies each.
pub(super) fn catches<K: Kit>() -> Vec<Catch> {
    let mut all = Vec::new();
    for file in scenarios(&[Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios")]).unwrap() {
        if !fs::read_to_string(file.with_extension("snap")).unwrap().contains(&format!("\n# {},", K::NAME)) {
            continue;
        }
        let text = fs::read_to_string(file).unwrap();
        let statements = text.lines().flat_map(|line| line.split('#').next().unwrap_or_default().split(';'));
        let (headers, rest): (Vec<_>, Vec<_>) =
            statements.map(str::trim).partition(|it| it.starts_with("catches "));
        for header in headers {
            let words: Vec<_> = header.split_whitespace().collect();
            all.push(Catch { plant: words[1].into(), invariant: words[2].into(), scenario: rest.join("\n") });
        }
    }
    // An expectation that fails does not show that a checker works.
    all.retain(|catch| catch.invariant != "expect");
    all
}

fn uncaught<K: Kit>() -> Vec<String> {
    let catches = catches::<K>();
    let plants = K::PLANTS.iter().map(|(name, _)| name).chain(K::RARE_PLANTS);
    let uncaught =
        plants.filter(|name| **name != HARMLESS && catches.iter().all(|catch| catch.plant != **name));
    uncaught.map(|name| format!("{} {name}", K::NAME)).collect()
}

#[test]
fn a_scenario_catches_each_planted_bug_by_an_invariant() {
    let uncaught = [uncaught::<ClusterKit>(), uncaught::<CtdbKit>(), uncaught::<GossipKit>()].concat();
    assert!(
        uncaught.is_empty(),
        "expected a scenario with `catches NAME INVARIANT` for each of {uncaught:?}"
    );
}

/// With permits, the scenarios of these bugs do no harm. Most are safety rules of the leases, which permits make a second guard.
const MASKED_BY_PERMITS: &[&str] = &[
    "both-halves-grow",
    "clone-is-believed",
    "early-query-waits",
    "gives-unheard",
    "grant-shrinks",
    "incarnation-is-reused",
    "lease-revives",
    "lease-without-margin",
    "placement-outlives-restart",
    "reckless-leader-is-obeyed",
    "restarted-voter-obeys",
];

#[test]
#[ignore = "slow: up to 20 runs for each bug"]
fn slow_bugs_planted_in_a_cluster_are_caught_with_permits() {
    let catches = catches::<ClusterKit>();
    let masked = Mutex::new(BTreeSet::from_iter(catches.iter().map(|catch| catch.plant.as_str())));
    parallel::for_each(&catches, |Catch { plant, invariant, scenario }| {
        let text = format!("set keep-permits true; catches {plant} {invariant}\n{scenario}");
        match run_text::<ClusterKit>(&text, Show::Verdict).unwrap().outcome.verdict {
            Verdict::Passed => drop(masked.lock().unwrap().remove(plant.as_str())),
            verdict @ (Verdict::Broken(_) | Verdict::Crash(_)) => {
                assert_eq!(verdict.signature(), "safety: catches", "{text}");
            }
        }
    });
    assert_eq!(Vec::from_iter(masked.into_inner().unwrap()), MASKED_BY_PERMITS);
}

/// Tries the first seeds for each bug, as many as its kit states but at most `budget`. Which seeds find a rare bug changes with
/// every new draw, so a single miss is only reported.
fn search<K: Kit>(budget: u64) {
    let missed = Mutex::new(BTreeSet::new());
    parallel::for_each(K::PLANTS, |&(plant, within)| {
        let status = |seed, plant: Option<&str>| {
            let overrides = Overrides { plant: plant.map(str::to_owned), ..Overrides::default() };
            run_seed::<K>(seed, &overrides, false).expect("it can be planted").verdict.exit_status()
        };
        let seeds = within.min(budget);
        if !(1..=seeds).any(|seed| matches!(status(seed, Some(plant)), 1 | 2) && status(seed, None) == 0) {
            missed.lock().unwrap().insert(format!("not found: {} {plant}, in {seeds} seeds\n", K::NAME));
        }
    });
    let missed = missed.into_inner().unwrap();
    let report = String::from_iter(missed.iter().map(String::as_str));
    print!("{report}");
    // The gate prints this file below its table of steps.
    if let Some(file) = env::var_os("STANDIN_TEST_REPORT") {
        let mut file = fs::File::options().create(true).append(true).open(file).unwrap();
        file.write_all(report.as_bytes()).unwrap();
    }
    assert!(missed.len() <= K::PLANTS.len() * 3 / 4, "seeds find hardly any planted bug");
}

#[test]
#[ignore = "slow: up to 100 seeds for each bug"]
fn slow_seeds_find_bugs_planted_in_a_cluster() {
    search::<ClusterKit>(100);
}

#[test]
#[ignore = "slow: up to 50 seeds for each bug"]
fn slow_seeds_find_bugs_planted_in_ctdb() {
    search::<CtdbKit>(50);
}

#[test]
#[ignore = "slow: up to 50 seeds for each bug"]
fn slow_seeds_find_bugs_planted_in_gossip() {
    search::<GossipKit>(50);
}

#[test]
fn an_address_that_stays_on_two_hosts_fails_a_run() {
    let story = "nodes 3; plant check-skipped\nat 60s address-add n0 public 10.1.0.10\nend 80s\n";
    let scenario = parse::<CtdbKit>(story).expect("it can be read");
    let kit = CtdbKit::new(&scenario.setup).expect("it can be built");
    let Verdict::Broken(broken) = play(kit, &scenario, false).outcome.verdict else {
        panic!("no promise broke");
    };
    assert_eq!(broken.checker, "one-host-per-address", "{}", broken.what);
}

/// The leases' own tests play these for longer, and find the bugs that are planted there.
#[test]
fn no_ways_that_are_broken_between_three_nodes_break_a_promise() {
    let ways = ["n0 -> n1", "n1 -> n0", "n0 -> n2", "n2 -> n0", "n1 -> n2", "n2 -> n1"];
    for bits in 1..64 {
        let broken = (0..6).filter(|way| bits >> way & 1 == 1);
        let cut: String = broken.map(|way| format!("at 10s cut private {}\n", ways[way])).collect();
        let story = format!("nodes 3; set quorum 1\n{cut}end 40s\n");
        let scenario = parse::<CtdbKit>(&story).expect("it can be read");
        let kit = CtdbKit::new(&scenario.setup).expect("it can be built");
        assert_eq!(play(kit, &scenario, false).outcome.verdict, Verdict::Passed, "{story}");
    }
}
