//! Bursts and pairs of faults do no harm beyond the listed exceptions, and find planted bugs.
//!
//! The gate's sample of both is in `outcomes/matches.rs`.

use std::sync::Mutex;

use std::ops::RangeInclusive;

use standin_sim_cluster::ClusterKit;
use standin_sim_cluster::bursts::{BURSTS, EXPLANATIONS, wrong_explanations};
use standin_sim_engine::bursts::{Report, Series};
use standin_sim_engine::plan::Overrides;
use standin_sim_engine::scenario::command::{Show, run_text};

use super::parallel;

fn run(series: Series, number: u64, plant: Option<&str>) -> Report {
    let overrides = Overrides { plant: plant.map(str::to_owned), ..Overrides::default() };
    (BURSTS.run)(series, number, &overrides).expect("it can be planted")
}

fn all_pass(series: Series, numbers: RangeInclusive<u64>) {
    parallel::for_each(&Vec::from_iter(numbers), |&number| {
        if let Some(failure) = run(series, number, None).failure() {
            panic!("{series:?} {number}: {}\n{}", failure.verdict.what(), failure.scenario);
        }
    });
}

#[test]
fn the_history_explains_every_single_fault() {
    let wrong = Mutex::new(Vec::new());
    parallel::for_each(&Vec::from_iter(0..EXPLANATIONS), |&number| {
        let found = wrong_explanations(number);
        wrong.lock().unwrap().extend(found);
    });

    let wrong = wrong.into_inner().unwrap();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
#[ignore = "slow: 30,000 runs"]
fn slow_every_pair_of_faults_passes() {
    all_pass(Series::Pairs, 1..=BURSTS.pairs);
}

#[test]
#[ignore = "slow: 10,000 runs"]
fn slow_many_bursts_pass() {
    all_pass(Series::Random, 1..=10_000);
}

#[test]
#[ignore = "slow: 5,000 runs"]
fn slow_a_sample_of_triples_passes() {
    all_pass(Series::Triples, 1..=5_000);
}

#[test]
fn a_finding_repeats_alone_and_as_a_scenario() {
    let mut findings = 0;
    for series in [Series::Random, Series::Pairs] {
        for number in 1..=200 {
            let report = run(series, number, None);
            for finding in &report.findings {
                let verdict =
                    run_text::<ClusterKit>(&finding.scenario, Show::Verdict).unwrap().outcome.verdict;
                assert_eq!(verdict.signature(), finding.verdict.signature(), "{}", finding.scenario);
                assert!(verdict.what().contains(finding.verdict.what()), "{verdict:?}, not {finding:?}");
                // Another thread has settled no cluster yet.
                assert_eq!(std::thread::spawn(move || run(series, number, None)).join().unwrap(), report);
                findings += 1;
            }
        }
    }
    assert!(findings > 5, "only {findings} findings were tried");
}

/// So the exceptions are not too wide for them.
#[test]
#[ignore = "slow: up to 3,000 bursts for each bug"]
fn slow_bursts_find_planted_bugs() {
    let plants = [
        "both-holders-stay",
        "dead-port-is-kept",
        "gateway-is-ignored",
        "late-peer-gets-no-connections",
        "lease-revives",
        "lease-without-margin",
        "notice-before-fence",
        "pair-leader-keeps-all",
        "reckless-leader-is-obeyed",
        "release-destroys-sockets",
        "unreachable-address-is-kept",
    ];
    parallel::for_each(&plants, |plant| {
        let fails = |number, plant| run(Series::Random, number, plant).failure().is_some();
        assert!(
            (1..=3_000).any(|number| fails(number, Some(*plant)) && !fails(number, None)),
            "{plant} was not found"
        );
    });
}

/// The unit of a pair's only eligible host crashes. No exception hides that it must be started again.
#[test]
fn a_pair_finds_a_service_that_is_never_retried() {
    assert_eq!(run(Series::Pairs, 201, None).findings, []);
    let report = run(Series::Pairs, 201, Some("service-is-never-retried"));
    assert_eq!(report.failure().expect("it fails").verdict.signature(), "liveness: address-returns");
}

/// In the run itself a repair ends that outage within seconds.
#[test]
fn an_outage_that_only_a_repair_ends_is_reported_as_lasting() {
    let report = run(Series::Pairs, 201, Some("service-is-never-retried"));

    let failure = report.failure().expect("it fails");
    assert!(failure.verdict.what().contains("has a lasting outage"), "{failure:?}");
}

#[test]
fn a_triple_fails_if_a_holder_without_an_uplink_keeps_its_address() {
    assert_eq!(run(Series::Triples, 7, None).findings, []);

    let report = run(Series::Triples, 7, Some("unreachable-address-is-kept"));
    assert_eq!(report.failure().expect("it fails").faults, ["uplink@holder"]);
}
