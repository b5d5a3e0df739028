//! Shards of made-up bursts and pairs, which fail and match exceptions often.

use std::cell::Cell;

use super::*;
use crate::bursts::{Bursts, Exception, Report, Series, Shrunk};
use crate::check::Violation;
use crate::cli::Protocol;
use crate::cli::tests::sim;
use crate::outcome::Verdict;
use crate::test_protocol::TickerKit;

const BURSTS: Bursts =
    Bursts { pairs: 30, distances: 2, triples: || 50, run: |series, number, _| Ok(made_up(series, number)) };
const PROTOCOLS: &[Protocol] = &[Protocol::with_bursts::<TickerKit>(BURSTS)];

fn made_up(series: Series, number: u64) -> Report {
    let finding = |faults: &[&str], exception: Option<(bool, &'static str)>| Shrunk {
        verdict: Verdict::Broken(Violation::safety("split", format!("in run {number}"))),
        faults: faults.iter().map(|&fault| fault.to_owned()).collect(),
        scenario: format!("shrunk {number}\n"),
        exception: exception.map(|(is_defect, name)| Exception { is_defect, name, sentence: "" }),
        is_delay: false,
    };
    let findings = [
        (2, finding(&["port"], Some((false, "a-limit")))),
        (4, finding(&["port"], Some((false, "a-limit")))),
        (13, finding(&["udp"], Some((true, "a-defect")))),
        (7, finding(&["power", "stall"], None)),
        (14, finding(&["power", "stall"], None)),
        (9, finding(&["stall", "power"], None)),
        (10, finding(&["route"], None)),
        (11, Shrunk { is_delay: true, ..finding(&["cable"], None) }),
        (25, Shrunk { is_delay: true, ..finding(&["cable"], None) }),
    ];
    let findings = findings.into_iter().filter(|(nth, _)| number.is_multiple_of(*nth));
    Report {
        scenario: format!("{series:?} {number}\n"),
        findings: findings.map(|(_, found)| found).collect(),
    }
}

/// A temporary directory for the files of campaigns.
struct Directory(tempfile::TempDir, Cell<u32>);

impl Directory {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap(), Cell::new(0))
    }

    /// The name of a new file.
    fn file(&self) -> String {
        self.0.path().join(format!("{}.json", self.1.replace(self.1.get() + 1))).display().to_string()
    }

    /// Runs a command line, and returns the name of its file.
    fn run(&self, line: &str) -> String {
        let file = self.file();
        run(&format!("{line} --json {file}")).expect(line);
        file
    }

    /// A copy of a file with one change.
    fn changed(&self, file: &str, from: &str, to: &str) -> String {
        let (text, copy) = (fs::read_to_string(file).unwrap(), self.file());
        assert!(text.contains(from), "{from}: {text}");
        fs::write(&copy, text.replace(from, to)).unwrap();
        copy
    }
}

fn run(line: &str) -> Result<u8, Refusal> {
    Program { name: "simulator", protocols: PROTOCOLS }.sim(&sim(line))
}

fn read(file: &str) -> CampaignFile<BurstResult> {
    serde_json::from_slice(&fs::read(file).unwrap()).unwrap()
}

#[test]
fn merged_bursts_and_pairs_equal_a_campaign_in_one_piece() {
    let directory = Directory::new();
    for campaign in ["--bursts --from 5 --seeds 41", "--pairs", "--pairs --all-distances", "--triples"] {
        let whole = fs::read_to_string(directory.run(campaign)).unwrap();
        for of in [1, 2, 7] {
            let parts =
                (1..=of).rev().map(|number| directory.run(&format!("{campaign} --shard {number}/{of}")));
            let merged = directory.run(&format!("merge {}", Vec::from_iter(parts).join(" ")));
            assert_eq!(fs::read_to_string(merged).unwrap(), whole, "{campaign} in {of} parts");
        }
    }
}

#[test]
fn a_report_counts_exceptions_and_has_one_example_for_each_set_of_faults() {
    let directory = Directory::new();
    let parts = [1, 2].map(|number| directory.run(&format!("--pairs --shard {number}/2"))).join(" ");
    assert_eq!(run(&format!("merge {parts}")), Ok(1));
    let file = read(&directory.run(&format!("merge {parts}")));
    let expected = "
runs with accepted limits
  a-limit         15  first: 2

runs with known defects
  a-defect         2  first: 13

runs with only a short delay
  delays           2  first: 11

FAILED  safety: split, shrunk to: power, stall
  7 pairs: 7 9 14 18 21 ...
  example: simulator sim --protocol ticker --pairs --seed 7

# safety: split: in run 7
# faults: power, stall
# from: simulator sim --protocol ticker --pairs --seed 7
shrunk 7

FAILED  safety: split, shrunk to: route
  3 pairs: 10 20 30
  example: simulator sim --protocol ticker --pairs --seed 10

# safety: split: in run 10
# faults: route
# from: simulator sim --protocol ticker --pairs --seed 10
shrunk 10

campaign hash HASH
FAILED  20 passed, 10 failed
";
    let expected = expected.replace("HASH", file.protocols[0].summary().hash);
    assert_eq!(burst_results::report(Paint::PLAIN, &file, 30, &[], false), expected);
}

#[test]
fn a_shard_of_bursts_resumes_from_its_file() {
    let directory = Directory::new();
    let shard = "--bursts --seeds 40 --shard 1/2";
    let whole = fs::read_to_string(directory.run(shard)).unwrap();
    // The first 10 bursts of that shard, with a mark that running them again would remove.
    let begun = directory.run("--bursts --seeds 20 --shard 1/2");
    let begun = directory.changed(&begun, r#""from":1,"seeds":20}"#, r#""from":1,"seeds":40}"#);
    let begun = directory.changed(&begun, "in run 7", "marked");
    let other = directory.run("--bursts --seeds 40 --shard 2/2");
    let early = read(&directory.run(&format!("merge {begun} {other}")));
    let report = burst_results::report(Paint::PLAIN, &early, 40, &[], false);
    assert!(report.ends_with(" failed (stopped after 30 of 40 bursts)\n"), "{report}");

    assert_eq!(run(&format!("{shard} --json {begun}")), Ok(1));
    assert_eq!(fs::read_to_string(&begun).unwrap(), whole.replace("in run 7", "marked"));
    // The file of other runs is replaced.
    assert_eq!(run(&format!("--pairs --seeds 40 --shard 1/2 --json {begun}")), Ok(1));
    assert!(!fs::read_to_string(&begun).unwrap().contains("marked"));
}

#[test]
fn shards_that_make_no_campaign_of_bursts_are_refused() {
    let directory = Directory::new();
    let [one, two, third, pairs, seeds, single] = [
        "--bursts --seeds 20 --shard 1/2",
        "--bursts --seeds 20 --shard 2/2",
        "--bursts --seeds 20 --shard 2/3",
        "--pairs --seeds 20 --shard 2/2",
        "--hours 0.01 --seeds 20 --shard 2/2",
        "--bursts --seed 7",
    ]
    .map(|line| directory.run(line));
    let changed = |from, to| directory.changed(&two, from, to);
    for (other, cause) in [
        (pairs, format!("this is a shard of pairs, but {one} is one of bursts")),
        (seeds, format!("this is a shard of seeds, but {one} is one of bursts")),
        (third, format!("`part.of` is 3, but 2 in {one}")),
        (one.clone(), format!("this is part 1/2, and so is {one}")),
        (single, "this is not a shard".into()),
        (
            changed(r#""passed":7"#, r#""passed":11"#),
            "of ticker's 10 bursts, 11 have passed and 3 failed".into(),
        ),
        (changed(r#""hashes":""#, r#""hashes":"0"#), "the file is damaged".into()),
        (changed(r#""exceptions""#, r#""other""#), "missing field `exceptions` at line 1".into()),
        (changed(r#""series":"bursts""#, r#""series":"other""#), "unknown variant `other`".into()),
    ] {
        let Refusal { status, said } = run(&format!("merge {one} {other}")).expect_err(&cause);
        assert!(status == 65 && said.starts_with(&other) && said.contains(&cause), "{cause}: {said}");
        assert!(said.contains("expected"), "{said}");
    }
    assert!(run(&format!("merge {two}")).unwrap_err().said.starts_with("parts are missing: 1/2"));
    let refused = run(&format!("--pairs --shard 1/31 --json {two}")).unwrap_err();
    assert_eq!(refused.said, "--shard: 30 pairs are not enough for 31 parts");
}
