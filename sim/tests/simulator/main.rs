//! What `standin-sim` prints and draws for people, and the copies of that in the README and the manual.

#[path = "../../../tests/browser/mod.rs"]
mod browser;
mod bursts;
mod checks;
mod cloud_budget;
mod deep;
mod default_protocol;
mod empty_passes;
mod experiments;
mod figures;
mod guide_example;
mod history;
mod incidents;
mod kits;
mod messages;
mod page;
mod page_directory;
mod page_navigation;
mod peer;
mod rehearsal;
mod released;
mod remedies;
mod reruns;
mod scenarios;
mod shards;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// A temporary directory, and paths in it that do not exist yet.
fn temporary<const N: usize>(names: [&str; N]) -> (TempDir, [String; N]) {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let files = names.map(|name| directory.path().join(name).display().to_string());
    (directory, files)
}

/// The standard output of a command line that succeeds, as `cargo xtask` prints it.
fn output(line: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_standin-sim"));
    let output = command.args(line.split(' ')).current_dir(root()).env("CARGO", "cargo").output().unwrap();
    assert!(output.status.success(), "standin-sim {line}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// The exit status, and all output.
fn run(line: &str) -> (i32, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_standin-sim")).args(line.split(' ')).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// The content of a temporary file, which is removed.
fn take(file: &str) -> String {
    let text = fs::read_to_string(file).unwrap();
    fs::remove_file(file).unwrap();
    text
}

/// Compares each `text` block of a page that begins like `report` with it. A block may omit lines, or end early.
fn check_excerpts(page: &str, report: &str) {
    let text = fs::read_to_string(root().join(page)).unwrap();
    let heading = report.split(',').next().unwrap();
    let blocks = text.split("```text\n").skip(1).filter_map(|rest| rest.split("```").next());
    let excerpts: Vec<_> = blocks.filter(|block| block.starts_with(heading)).collect();
    assert!(!excerpts.is_empty(), "{page} has no `text` block that begins with `{heading}`:\n{report}");
    for excerpt in excerpts {
        assert!(excerpt.contains("\nPASSED"), "{page} omits the verdict");
        let mut printed = report.lines();
        for line in excerpt.lines().filter(|line| line.trim() != "…") {
            assert!(printed.any(|real| real == line), "{page} shows\n{line}\nbut the output is\n{report}");
        }
    }
}

#[test]
fn the_readme_shows_what_its_first_command_prints() {
    let report = output("sim --seed 42");
    assert!(report.contains("\nPASSED  no split brain"), "the first example needs another seed:\n{report}");
    assert!(report.lines().count() <= 32, "it no longer fits a screen:\n{report}");
    check_excerpts("README.md", &report);
    check_excerpts("docs/simulator/guide.md", &report);
}

#[test]
fn the_readme_shows_a_failure_as_it_is_shrunk() {
    let readme = fs::read_to_string(root().join("README.md")).unwrap();
    let (_, example) = readme.split_once("```sh\ncargo xtask sim --seed 42 --protocol").unwrap();
    let (options, rest) = example.split_once('\n').unwrap();
    let (_, rest) = rest.split_once("```text\n").unwrap();
    let (excerpt, _) = rest.split_once("```").unwrap();

    let (status, report) = run(&format!("sim --seed 42 --protocol{options}"));

    assert_eq!(status, 1, "{report}");
    for line in excerpt.lines().filter(|line| *line != "…") {
        assert!(
            report.lines().any(|real| real == line),
            "the README shows\n{line}\nbut the output is\n{report}"
        );
    }
}

#[test]
fn ctdb_admits_split_brain_in_its_verdict_and_explains_its_exits() {
    let report = output("sim --protocol ctdb --seed 42");
    assert!(report.contains("\nPASSED WITH SPLIT BRAIN\n  This cluster follows CTDB's rules"), "{report}");
    assert!(report.contains("with status 78, after: "), "{report}");
    check_excerpts("docs/simulator/guide.md", &report);
}

#[test]
fn the_verdict_is_qualified_wherever_split_brain_is_permitted() {
    for (options, verdict) in [
        ("--protocol ctdb --nodes 3", "PASSED, SPLIT BRAIN POSSIBLE\n  This cluster follows CTDB's"),
        ("--protocol ctdb --nodes 3 --set quorum=1", "PASSED  no split brain"),
        ("--protocol cluster --nodes 2", "PASSED, SPLIT BRAIN POSSIBLE\n  A two-node cluster"),
        ("--protocol gossip --nodes 3", "PASSED, SPLIT BRAIN POSSIBLE\n  Redis Cluster"),
    ] {
        let report = output(&format!("sim --seed 1 --faults none --hours 0.01 {options}"));
        assert!(report.contains(verdict), "{options}:\n{report}");
    }
}

#[test]
fn settings_and_counts_need_verbose() {
    let line = "sim --protocol cluster --seed 1 --hours 0.003";
    let (short, long) = (output(line), output(&format!("{line} --verbose")));
    for part in ["\n  settings ", "\n  one-holder ", "\nchecks\n", "\ntotals\n"] {
        assert!(long.contains(part) && !short.contains(part), "{part}:\n{short}\n{long}");
    }
}

#[test]
fn a_campaign_ends_with_the_total_of_all_protocols() {
    let report = output("sim --seeds 6 --nodes 3 --faults none --hours 0.003 --jobs 1");
    let total = "== all protocols\nPASSED  2 seeds within the assumptions, all without split brain; \
                 other protocols permit split brain; 6 of 6 seeds passed\n";
    assert!(report.ends_with(total), "{report}");
}

#[test]
fn the_benchmark_finds_a_planted_bug_with_both_strategies() {
    let (_directory, [file]) = temporary(["bench.json"]);
    let report =
        output(&format!("sim bench --plant one-direction-enough --attempts 1 --cap 600 --json {file}"));
    assert!(report.contains("\n  one-direction-enough  "), "{report}");
    let row = &serde_json::from_str::<serde_json::Value>(&take(&file)).unwrap()["rows"][0];
    assert!(row["sparse_s"].is_f64() && row["dense_s"].is_f64(), "{row}");
}

#[test]
fn a_scenario_and_its_page_admit_split_brain() {
    let (_directory, [file]) = temporary(["page.html"]);
    let report = output(&format!("scenario run docs/images/partition_ctdb.scn --no-trace --html {file}"));
    assert!(report.ends_with("\npassed with split brain\n"), "{report}");
    let summary =
        r#""verdict":"Passed with split brain","tone":"caution","caveat":"This cluster follows CTDB's"#;
    assert!(take(&file).contains(summary));
}

#[test]
fn the_picture_in_the_readme_is_what_the_simulator_draws() {
    let draw = "scenario draw docs/images/partition_ctdb.scn docs/images/partition_leases.scn --svg";
    let (_directory, [file]) = temporary(["partition.svg"]);
    output(&format!("{draw} {file}"));
    let picture = take(&file);
    let (ctdb, leases) = picture.split_once("Standin's leases").expect("it has both panels");
    assert!(ctdb.contains(" s of split brain<") && leases.contains(">no split brain<"), "{picture}");
    let is_current = picture == fs::read_to_string(root().join("docs/images/partition.svg")).unwrap();
    assert!(is_current, "draw it again, and look at it: cargo xtask {draw} docs/images/partition.svg");
}
