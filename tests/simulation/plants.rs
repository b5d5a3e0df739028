//! The campaign can fail: every planted bug is found within the seeds its kit states.

use standin_sim_cluster::ClusterKit;
use standin_sim_ctdb::CtdbKit;
use standin_sim_engine::campaign::run_seed;
use standin_sim_engine::kit::Kit;
use standin_sim_engine::outcome::{Outcome, Verdict};
use standin_sim_engine::plan::Overrides;
use standin_sim_engine::scenario::parse::parse;
use standin_sim_engine::scenario::run::play;
use standin_sim_gossip::GossipKit;

use super::parallel;

/// Bugs that few seeds find, and where the search begins: it takes minutes to find out that the first do not.
const RARE: [(&str, u64); 12] = [
    ("timeout-not-compared", 2),
    ("votes-twice", 12),
    ("busy-release-forgiven", 16),
    ("write-not-passed-on", 16),
    ("update-not-sent", 21),
    ("loss-clears-all", 25),
    ("persistent-mixed", 46),
    ("drop-all-forgotten", 47),
    ("winner-forgets", 127),
    ("stub-stays-master", 150),
    ("witness-waits-for-disk", 250),
    ("masters-copy-ignored", 347),
];

/// Which of so many seeds finds a planted bug, and with which exit status.
fn found<K: Kit>(plant: &str, within: u64) -> Option<(u64, u8)> {
    let overrides = Overrides { plant: Some(plant.to_owned()), ..Overrides::default() };
    let first = RARE.iter().find(|(rare, _)| *rare == plant).map_or(1, |(_, first)| *first);
    (first..=within).chain(1..first).find_map(|seed| {
        let outcome = run_seed::<K>(seed, &overrides, false).expect("a plant of the list is planted");
        let status = outcome.verdict.exit_status();
        (status != 0).then_some((seed, status))
    })
}

fn every_plant_is_found<K: Kit>() {
    parallel::for_each(K::PLANTS, |(plant, within)| {
        // About one seed in a thousand finds it, which takes minutes: the scenario `votes_of_former_masters_counted` catches it.
        if *plant == "former-voters-count" {
            return;
        }
        let Some((seed, status)) = found::<K>(plant, *within) else {
            panic!("{plant} was not found within {within} seeds");
        };
        assert!(matches!(status, 1 | 2), "{plant}: seed {seed} ended with {status}");
    });
}

#[test]
fn every_planted_bug_is_found_within_its_seeds() {
    assert_eq!(CtdbKit::PLANTS.len(), 35);
    every_plant_is_found::<CtdbKit>();
}

#[test]
fn every_bug_planted_in_gossip_is_found_within_its_seeds() {
    assert_eq!(GossipKit::PLANTS.len(), 22);
    every_plant_is_found::<GossipKit>();
}

/// Where the search for the bugs that are planted in a cluster begins.
const FIRST_CLUSTER_SEED: u64 = 1_000_000;

/// For each of them, the offset of a seed that finds it. `sim --protocol cluster --from 1000000 --seeds 2000 --plant NAME`
/// names one.
const CLUSTER_SEEDS: [(&str, u64); 73] = [
    ("absent-partner-skips-no-serials", 1216),
    ("added-address-is-not-fenced", 96),
    ("any-two-voters-are-a-pair", 245),
    ("beacon-grant-is-cut", 1498),
    ("booting-partner-stays", 27),
    ("both-holders-stay", 962),
    ("candidate-counts-as-leader", 342),
    ("claim-is-verified-once", 9),
    ("claims-are-unbounded", 40),
    ("clocks-are-not-compared", 282),
    ("clone-is-believed", 44),
    ("consent-binds-nobody", 230),
    ("dead-port-is-kept", 202),
    ("early-query-waits", 34),
    ("failed-fence-is-trusted", 1083),
    ("failed-write-is-acknowledged", 199),
    ("first-move-of-a-group-wins", 57),
    ("first-path-only", 191),
    ("force-ignores-holders", 287),
    ("forced-list-is-ignored", 9),
    ("gateway-is-ignored", 8),
    ("gives-unheard", 7),
    ("grant-shrinks", 324),
    ("half-open-stream-is-kept", 4581),
    ("holder-ignores-its-checks", 220),
    ("holder-yields-to-deaf-partner", 722),
    ("incarnation-is-reused", 119),
    ("joining-node-founds", 526),
    ("late-peer-gets-no-connections", 962),
    ("lease-revives", 4),
    ("lease-without-margin", 7),
    ("long-grants-are-forgotten", 208),
    ("long-messages-by-udp-only", 251),
    ("majority-of-the-living", 53),
    ("needed-node-is-excluded", 171),
    ("no-cluster-identity", 1823),
    ("notice-before-fence", 22),
    ("one-file-suffices", 3067),
    ("one-lost-beacon-blames", 378),
    ("other-cluster-is-ignored", 1905),
    ("other-fence-is-ignored", 2266),
    ("outdated-list-is-revived", 8),
    ("outdated-report-is-a-move", 44),
    ("pair-does-not-listen", 987),
    ("pair-keeps-its-incarnation", 1586),
    ("pair-leader-keeps-all", 749),
    ("pair-only-broadcasts", 1498),
    ("partner-stays-excluded", 973),
    ("paused-holder-obeys-checks", 498),
    ("placement-outlives-restart", 44),
    ("proposal-counts-at-a-start", 197),
    ("reckless-leader-is-obeyed", 1223),
    ("refused-claim-is-kept", 194),
    ("release-destroys-sockets", 19),
    ("returning-node-revives-pause", 659),
    ("serial-is-used-unconfirmed", 64),
    ("serial-reserve-is-reused", 2),
    ("silence-counts-as-loss", 82),
    ("silent-node-gets-a-vote", 73),
    ("stop-counts-as-loss", 132),
    ("stop-releases-at-once", 85),
    ("stored-drain-is-ignored", 39),
    ("stuck-lists-wait", 1281),
    ("take-counts-as-verified", 3),
    ("take-outlives-lease", 9),
    ("tentative-address-is-fatal", 152),
    ("unannounced-address-is-kept", 136),
    ("unfenced-sockets-are-kept", 5),
    ("unknown-counts-as-refusal", 6),
    ("unreachable-address-is-kept", 632),
    ("unrelated-cluster-silences", 187),
    ("wants-block-nothing", 423),
    ("weights-are-ignored", 173),
];

fn known_offset(plant: &str) -> u64 {
    CLUSTER_SEEDS.iter().find(|(name, _)| *name == plant).expect("it has a seed").1
}

fn run_cluster(seed: u64, plant: Option<&str>) -> Outcome {
    let overrides = Overrides { plant: plant.map(str::to_owned), ..Overrides::default() };
    run_seed::<ClusterKit>(seed, &overrides, false).expect("it can be planted")
}

/// Whether a seed breaks a promise with a planted bug, and none without it.
fn finds_in_cluster(plant: &str, seed: u64) -> bool {
    let status = |plant: Option<&str>| run_cluster(seed, plant).verdict.exit_status();
    matches!(status(Some(plant)), 1 | 2) && status(None) == 0
}

#[test]
fn every_bug_planted_in_a_cluster_is_found() {
    assert_eq!(ClusterKit::PLANTS.len(), CLUSTER_SEEDS.len());
    parallel::for_each(ClusterKit::PLANTS, |&(plant, within)| {
        let mut offsets = [known_offset(plant)].into_iter().chain(0..within);
        assert!(
            offsets.any(|offset| finds_in_cluster(plant, FIRST_CLUSTER_SEED + offset)),
            "{plant} was not found within {within} seeds"
        );
    });
}

/// With permits, the seeds of these bugs do no harm. Most are safety rules of the leases, which permits make a second guard.
const MASKED_BY_PERMITS: [&str; 10] = [
    "clone-is-believed",
    "early-query-waits",
    "gives-unheard",
    "grant-shrinks",
    "incarnation-is-reused",
    "lease-revives",
    "lease-without-margin",
    "outdated-report-is-a-move",
    "placement-outlives-restart",
    "reckless-leader-is-obeyed",
];

#[test]
#[ignore = "slow: another run for each bug"]
fn slow_bugs_planted_in_a_cluster_are_found_with_permits() {
    parallel::for_each(ClusterKit::PLANTS, |&(plant, within)| {
        let overrides = Overrides {
            plant: Some(plant.to_owned()),
            settings: vec![("keep-permits".to_owned(), "true".to_owned())],
            ..Overrides::default()
        };
        let finds = |offset| {
            let outcome = run_seed::<ClusterKit>(FIRST_CLUSTER_SEED + offset, &overrides, false);
            matches!(outcome.expect("it can be planted").verdict.exit_status(), 1 | 2)
        };
        if MASKED_BY_PERMITS.contains(&plant) {
            assert!(!finds(known_offset(plant)), "{plant} is no longer masked");
        } else {
            let mut offsets = [known_offset(plant)].into_iter().chain(0..within);
            assert!(offsets.any(finds), "{plant} was not found within {within} seeds");
        }
    });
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
