//! No single fault gives a split brain at any moment of a procedure that changes nodes or timing, not even an excused one.
//!
//! Each scenario in `scenarios/cluster/procedures` begins its procedure at 5 s, and ends it with a `look`.

use std::path::Path;

use standin_sim_cluster::ClusterKit;
use standin_sim_engine::kit::Kit as _;
use standin_sim_engine::outcome::Verdict;
use standin_sim_engine::scenario::command::scenarios;
use standin_sim_engine::scenario::parse::parse;
use standin_sim_engine::scenario::run::play;

use super::parallel;

const BEGIN_MILLIS: u64 = 5_000;

/// An action, and its time in milliseconds.
type Step = (u64, String);

fn step(line: &str) -> Option<Step> {
    let (seconds, action) = line.strip_prefix("at ")?.split_once("s ")?;
    let (whole, fraction) = seconds.split_once('.').unwrap_or((seconds, ""));
    Some((format!("{whole}{fraction:0<3}").parse().expect("a time in seconds"), action.to_owned()))
}

/// A host loses its heartbeats for good, stalls, or restarts.
fn faults(at: u64, host: u32, hosts: u32) -> [Vec<Step>; 3] {
    let others: Vec<_> = (0..hosts).filter(|other| *other != host).map(|other| format!("n{other}")).collect();
    [
        vec![(at, format!("cut private n{host} | {}", others.join(" ")))],
        vec![(at, format!("pause n{host}")), (at + 2_800, format!("resume n{host}"))],
        vec![(at, format!("restart n{host}"))],
    ]
}

fn sweep(every_millis: usize, seeds: u64) {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios/cluster/procedures");
    let mut runs = Vec::new();
    for file in scenarios(&[directory]).unwrap() {
        let text = std::fs::read_to_string(file).unwrap();
        let hosts = parse::<ClusterKit>(&text).unwrap().setup.nodes;
        let (header, end) = (text.split_once("\nat ").unwrap().0, text.lines().last().unwrap());
        let steps: Vec<Step> = text.lines().filter_map(step).collect();
        let times = (BEGIN_MILLIS..=steps.last().unwrap().0).step_by(every_millis);
        for fault in times.flat_map(|at| (0..hosts).flat_map(move |host| faults(at, host, hosts))) {
            let mut all = [steps.clone(), fault].concat();
            all.sort_by_key(|(at, _)| *at);
            let lines: Vec<_> = all.iter().map(|(at, action)| format!("at {at}ms {action}")).collect();
            runs.extend(
                (1..=seeds).map(|seed| format!("{header}\nseed {seed}\n{}\n{end}\n", lines.join("\n"))),
            );
        }
    }
    assert!(runs.len() > 300, "only {} runs", runs.len());
    parallel::for_each(&runs, |text| {
        let scenario = parse::<ClusterKit>(text).unwrap();
        let outcome = play(ClusterKit::new(&scenario.setup).unwrap(), &scenario, false).outcome;
        assert_eq!(outcome.verdict, Verdict::Passed, "{text}");
        assert!(outcome.addresses.iter().all(|address| address.twice.count == 0), "split brain:\n{text}");
    });
}

#[test]
fn procedures_survive_a_sample_of_faults() {
    sweep(1_100, 1);
}

#[test]
#[ignore = "slow: 20,000 runs"]
fn slow_procedures_survive_a_fault_at_every_50_ms() {
    sweep(50, 2);
}
