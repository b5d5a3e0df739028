//! The gate's sample of bursts and pairs passes, and `matches.txt` has each of its runs that needs an exception.
//!
//! An exception also hides a new defect with the same faults. Counts would not show that, since other runs may have stopped
//! matching. `cargo xtask outcomes --bursts` runs this test.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::{env, fs};

use standin_sim_cluster::bursts::BURSTS;
use standin_sim_engine::bursts::Series;
use standin_sim_engine::plan::Overrides;

use super::parallel;

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/outcomes/matches.txt");
const HEADER: &str = "# The runs of the gate's sample that match an exception, and why each was accepted. \
                      `cargo xtask outcomes --bursts --record` writes this file.\n";
const SAMPLE: u64 = 1_500;
const SERIES: [(&str, Series); 2] = [("burst", Series::Random), ("pair", Series::Pairs)];

/// The series, the run's number, and the name of the exception.
type Match = (String, u64, String);

/// Each with its reason.
fn parse(text: &str) -> Result<BTreeMap<Match, String>, String> {
    let mut all = BTreeMap::new();
    for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines()) {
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

/// Runs the sample. Returns its matches, each with the scenario that shows it.
fn run_sample() -> BTreeMap<Match, String> {
    let runs = Vec::from_iter(
        SERIES.into_iter().flat_map(|series| (1..=SAMPLE).map(move |number| (series, number))),
    );
    let found = Mutex::new(BTreeMap::new());
    parallel::for_each(&runs, |&((name, series), number)| {
        for finding in
            (BURSTS.run)(series, number, &Overrides::default()).expect("nothing is planted").findings
        {
            let scenario = format!("# {name} {number}: {}\n{}", finding.verdict.what(), finding.scenario);
            let exception = finding.exception.unwrap_or_else(|| panic!("no exception matches:\n{scenario}"));
            found.lock().unwrap().insert((name.to_owned(), number, exception.name.to_owned()), scenario);
        }
    });
    found.into_inner().unwrap()
}

#[test]
fn the_sample_of_bursts_and_pairs_matches_what_is_recorded() {
    let text = fs::read_to_string(PATH).unwrap_or_else(|error| panic!("{PATH}: {error}"));
    let mut recorded = parse(&text).unwrap_or_else(|error| panic!("{PATH}:{error}"));
    let mut new = run_sample();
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
