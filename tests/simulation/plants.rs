//! The campaign can fail: every planted bug is found within the seeds its kit states.

use super::parallel;
use standin_sim::campaign::run_seed;
use standin_sim::cluster::ClusterKit;
use standin_sim::ctdb::CtdbKit;
use standin_sim::gossip::GossipKit;
use standin_sim::kit::Kit;
use standin_sim::outcome::Verdict;
use standin_sim::plan::Overrides;
use standin_sim::scenario::parse::parse;
use standin_sim::scenario::run::play;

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
        // About one seed in a thousand finds it, which takes minutes: a scenario below does it instead.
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

/// For each bug that is planted in a cluster, a seed that finds it. `sim --protocol cluster --seeds 2000 --plant NAME` names one.
const CLUSTER_SEEDS: [(&str, u64); 49] = [
    ("lease-without-margin", 12),
    ("majority-of-the-living", 18),
    ("gives-unheard", 3),
    ("any-two-voters-are-a-pair", 959),
    ("failed-write-is-acknowledged", 256),
    ("grant-shrinks", 606),
    ("no-cluster-identity", 489),
    ("pair-keeps-its-incarnation", 288),
    ("long-messages-by-udp-only", 940),
    ("booting-partner-stays", 282),
    ("stop-releases-at-once", 196),
    ("first-move-of-a-group-wins", 999),
    ("clocks-are-not-compared", 651),
    ("rival-ignores-the-verdict", 191),
    ("removed-nodes-are-not-heard", 1106),
    ("outdated-list-is-revived", 3809),
    ("stuck-lists-wait", 872),
    ("removed-node-is-silent", 1022),
    ("other-fence-is-ignored", 1242),
    ("outdated-report-is-a-move", 191),
    ("half-open-stream-is-kept", 507),
    ("tentative-address-is-fatal", 31),
    ("partner-stays-excluded", 1816),
    ("failed-fence-is-trusted", 1929),
    ("unannounced-address-is-kept", 1558),
    ("silence-counts-as-loss", 76),
    ("stop-counts-as-loss", 585),
    ("first-path-only", 3),
    ("pair-leader-keeps-all", 282),
    ("unreachable-address-is-kept", 67),
    ("late-peer-gets-no-connections", 144),
    ("holder-ignores-its-checks", 1797),
    ("weights-are-ignored", 90),
    ("serial-is-used-unconfirmed", 470),
    ("force-ignores-holders", 233),
    ("absent-partner-skips-no-serials", 1138),
    ("serial-reserve-is-reused", 15),
    ("paused-holder-obeys-checks", 1402),
    ("returning-node-revives-pause", 201),
    ("stored-drain-is-ignored", 815),
    ("take-counts-as-verified", 40),
    ("take-outlives-lease", 7),
    ("unknown-counts-as-refusal", 25),
    ("claim-is-verified-once", 3),
    ("refused-claim-is-kept", 39),
    ("claims-are-unbounded", 7),
    ("lease-revives", 4),
    ("notice-before-fence", 9),
    ("forced-list-is-ignored", 19),
];

/// Bugs for which no such seed is known, and a seed that finds each with `--faults SEQUENCE`.
const SEQUENCE_SEEDS: [(&str, &str, u64); 4] = [
    ("one-file-suffices", "wrong-file", 6),
    ("incarnation-is-reused", "restart-in-the-past", 6),
    ("proposal-counts-at-a-start", "dead-nodes-file", 34),
    ("silent-node-gets-a-vote", "add-nodes", 61),
];

/// Whether a seed breaks a promise with a planted bug, and none without it.
fn finds_in_cluster(plant: &str, seed: u64, sequence: Option<&str>) -> bool {
    let status = |plant: Option<&str>| {
        let overrides = Overrides {
            plant: plant.map(str::to_owned),
            families: sequence.map(|name| vec![name.to_owned()]),
            ..Overrides::default()
        };
        run_seed::<ClusterKit>(seed, &overrides, false).expect("it can be planted").verdict.exit_status()
    };
    matches!(status(Some(plant)), 1 | 2) && status(None) == 0
}

/// All planted bugs but one that no known seed finds. The checkers' own tests find it with a scenario.
fn searched_in_cluster() -> Vec<(&'static str, u64)> {
    ClusterKit::PLANTS.iter().copied().filter(|(plant, _)| *plant != "long-grants-are-forgotten").collect()
}

#[test]
fn every_bug_planted_in_a_cluster_is_found() {
    assert_eq!(searched_in_cluster().len(), CLUSTER_SEEDS.len() + SEQUENCE_SEEDS.len());
    parallel::for_each(&searched_in_cluster(), |&(plant, within)| {
        if let Some(&(_, sequence, seed)) = SEQUENCE_SEEDS.iter().find(|(name, ..)| *name == plant) {
            assert!(finds_in_cluster(plant, seed, Some(sequence)), "{plant} was not found by {sequence}");
            return;
        }
        let (_, first) = *CLUSTER_SEEDS.iter().find(|(name, _)| *name == plant).expect("it has a seed");
        let mut seeds = [first].into_iter().chain(1..=within);
        assert!(
            seeds.any(|seed| finds_in_cluster(plant, seed, None)),
            "{plant} was not found within {within} seeds"
        );
    });
}

#[test]
#[ignore = "slow: some thousand seeds"]
fn slow_other_seeds_find_every_bug_planted_in_a_cluster() {
    parallel::for_each(&searched_in_cluster(), |&(plant, within)| {
        let mut seeds = 1_000_000..1_000_000 + within;
        assert!(
            seeds.any(|seed| finds_in_cluster(plant, seed, None)),
            "{plant} was not found within {within} seeds"
        );
    });
}

#[test]
fn votes_of_former_masters_fail_the_regression_scenario() {
    let story = include_str!("../../scenarios/regressions/elections/votes_of_former_masters_counted.scn");
    let story = story.replace("seed 1", "seed 1; plant former-voters-count");
    let scenario = parse::<GossipKit>(&story).expect("it can be read");
    let kit = GossipKit::new(&scenario.setup).expect("it can be built");
    let Verdict::Broken(broken) = play(kit, &scenario, false).outcome.verdict else {
        panic!("no promise broke");
    };
    assert_eq!(broken.checker, "winner-has-majority", "{}", broken.what);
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
