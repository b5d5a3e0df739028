//! The gate's sample of bursts and pairs passes, and `matches.txt` has each of its runs that needs an exception.
//! None of them is a delay.
//!
//! An exception also hides a new defect with the same faults. Counts would not show that, since other runs may have stopped
//! matching. `cargo xtask outcomes --bursts` runs this test.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::{env, fs};

use standin_sim_cluster::bursts::BURSTS;
use standin_sim_engine::bursts::{Series, Shrunk};
use standin_sim_engine::plan::Overrides;

use super::parallel;

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/outcomes/matches.txt");
const HEADER: &str = "# The runs of the gate's sample that match an exception, and why each was accepted. \
                      `cargo xtask outcomes --bursts --record` writes this file.\n";
const SAMPLE: u64 = 1_500;
/// How many runs of the sample may be delays. Recording does not change this, and nobody may raise it.
const DELAYS_MAX: usize = 0;
const SERIES: [(&str, Series); 2] = [("burst", Series::Random), ("pair", Series::Pairs)];

/// The series, the run's number, and the name of the exception.
type Match = (String, u64, String);

/// Each with its reason.
fn parse(text: &str) -> Result<BTreeMap<Match, String>, String> {
    let mut all = BTreeMap::new();
    for (number, line) in (1..).zip(text.trim_prefix('\u{feff}').lines()) {
        let (run, reason) = line.split_once('#').unwrap_or((line, ""));
        let wrong = || {
            format!("{number}: expected `burst` or `pair`, a number, an exception, and a reason after `#`")
        };
        match Vec::from_iter(run.split_whitespace())[..] {
            [] => {}
            [series @ ("burst" | "pair"), run, name] if !reason.trim().is_empty() => {
                all.insert(
                    (series.into(), run.parse().map_err(|_| wrong())?, name.into()),
                    reason.trim().into(),
                );
            }
            _ => return Err(wrong()),
        }
    }
    Ok(all)
}

fn format(all: &BTreeMap<Match, String>) -> String {
    let line = |((series, number, name), reason): (&Match, &String)| {
        format!("{series} {number} {name}  # {reason}\n")
    };
    HEADER.to_owned() + &String::from_iter(all.iter().map(line))
}

/// The runs of the sample that have findings, each with the scenario that shows it.
#[derive(Default)]
struct Sample {
    matches: BTreeMap<Match, String>,
    delays: Vec<String>,
}

fn run_sample() -> Sample {
    let runs = Vec::from_iter(
        SERIES.into_iter().flat_map(|series| (1..=SAMPLE).map(move |number| (series, number))),
    );
    let sample = Mutex::new(Sample::default());
    parallel::for_each(&runs, |&((name, series), number)| {
        let report = (BURSTS.run)(series, number, &Overrides::default()).expect("nothing is planted");
        let describe =
            |finding: &Shrunk| format!("# {name} {number}: {}\n{}", finding.verdict.what(), finding.scenario);
        if let Some(failure) = report.failure() {
            panic!("no exception matches:\n{}", describe(failure));
        }

        let mut sample = sample.lock().unwrap();
        if let Some(delay) = report.findings.iter().find(|finding| finding.is_delay) {
            sample.delays.push(describe(delay));
        }
        for finding in &report.findings {
            if let Some(exception) = finding.exception {
                sample
                    .matches
                    .insert((name.to_owned(), number, exception.name.to_owned()), describe(finding));
            }
        }
    });
    sample.into_inner().unwrap()
}

fn check_delays(delays: &[String]) {
    let excess = delays.len().saturating_sub(DELAYS_MAX);
    assert_eq!(excess, 0, "more runs are delayed than permitted:\n{}", delays.join("\n"));
}

#[test]
#[should_panic(expected = "more runs are delayed")]
fn one_more_delay_fails_the_gate() {
    check_delays(&vec![String::new(); DELAYS_MAX + 1]);
}

#[test]
fn the_sample_of_bursts_and_pairs_matches_what_is_recorded() {
    let text = fs::read_to_string(PATH).unwrap_or_else(|error| panic!("{PATH}: {error}"));
    let mut recorded = parse(&text).unwrap_or_else(|error| panic!("{PATH}:{error}"));
    let Sample { matches: mut new, delays } = run_sample();

    // This precedes the recording, so that no reason can accept more.
    println!("{} delays, of {DELAYS_MAX} permitted", delays.len());
    check_delays(&delays);

    let gone = recorded.extract_if(.., |known, _| !new.contains_key(known)).count();
    new.retain(|found, _| !recorded.contains_key(found));
    for ((.., name), scenario) in &new {
        println!("NEW {name}\n{scenario}");
    }
    println!("{} runs: {} new matches, {gone} gone", SAMPLE * 2, new.len());

    if let Ok(reason) = env::var("STANDIN_OUTCOMES_RECORD") {
        let reason = Vec::from_iter(reason.split_whitespace()).join(" ");
        if !reason.is_empty() {
            recorded.extend(std::mem::take(&mut new).into_keys().map(|found| (found, reason.clone())));
        }
        fs::write(PATH, format(&recorded)).unwrap();
    } else {
        // Otherwise a later change could bring them back unnoticed.
        assert!(
            gone == 0 || !new.is_empty(),
            "{gone} matches are gone: run `cargo xtask outcomes --bursts --record`"
        );
    }
    assert!(
        new.is_empty(),
        "more runs need an exception. If that is intended, run `cargo xtask outcomes --bursts --record --reason TEXT`"
    );
}

#[test]
fn a_match_needs_its_reason() {
    let all = parse("\u{feff}# Text.\r\n\r\npair 7 a # it is #1\r\n").unwrap();
    assert_eq!(parse(&format(&all)), Ok(all));
    for line in ["pair 7 a", "pair 7 a #", "pair x a # b", "seed 7 a # b"] {
        assert!(parse(&format!("\n{line}")).unwrap_err().starts_with("2: expected"), "{line}");
    }
}
