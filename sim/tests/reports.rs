//! What `standin-sim` prints and draws for people, and the copies of that in the README and the manual.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use standin_core::time::Duration;
use standin_sim::cluster::ClusterKit;
use standin_sim::rehearsal::Rehearsal;
use standin_sim::rehearsal::pages::Index;
use standin_sim::rehearsal::report::Report;
use standin_sim::rehearsal::troubles::SERVICE;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn temporary(name: &str) -> String {
    format!("{}/reports-{}-{name}", env!("CARGO_TARGET_TMPDIR"), std::process::id())
}

/// The standard output of a command line that succeeds, as `cargo xtask` prints it.
fn output(line: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_standin-sim"));
    let output = command.args(line.split(' ')).current_dir(root()).env("CARGO", "cargo").output().unwrap();
    assert!(output.status.success(), "standin-sim {line}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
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
    let report = output("sim --protocol cluster --seed 42");
    assert!(report.contains("\nPASSED  no split brain"), "the first example needs another seed:\n{report}");
    assert!(report.lines().count() <= 32, "it no longer fits a screen:\n{report}");
    check_excerpts("README.md", &report);
    check_excerpts("docs/guides/simulator.md", &report);
}

#[test]
fn ctdb_admits_split_brain_in_its_verdict_and_explains_its_exits() {
    let report = output("sim --seed 42");
    assert!(report.contains("\nPASSED WITH SPLIT BRAIN\n  This cluster follows CTDB's rules"), "{report}");
    assert!(report.contains("with status 78, after: "), "{report}");
    check_excerpts("docs/guides/simulator.md", &report);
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
    for part in ["\n  settings ", "\nchecks\n", "\ntotals\n"] {
        assert!(long.contains(part) && !short.contains(part), "{part}:\n{short}\n{long}");
    }
}

#[test]
fn a_campaign_ends_with_the_total_of_all_protocols() {
    let report = output("sim --seeds 6 --nodes 3 --faults none --hours 0.003 --jobs 1");
    assert!(report.ends_with("== all protocols\nPASSED, SPLIT BRAIN POSSIBLE  6 of 6 seeds\n"), "{report}");
}

#[test]
fn a_scenario_and_its_page_admit_split_brain() {
    let file = temporary("page.html");
    let report = output(&format!("scenario run docs/images/partition_ctdb.scn --no-trace --html {file}"));
    assert!(report.ends_with("\npassed with split brain\n"), "{report}");
    let summary =
        r#""verdict":"Passed with split brain","tone":"caution","caveat":"This cluster follows CTDB's"#;
    assert!(take(&file).contains(summary));
}

#[test]
fn the_picture_in_the_readme_is_what_the_simulator_draws() {
    let draw = "scenario draw docs/images/partition_ctdb.scn docs/images/partition_leases.scn --svg";
    let file = temporary("partition.svg");
    output(&format!("{draw} {file}"));
    let picture = take(&file);
    let (ctdb, leases) = picture.split_once("Standin's leases").expect("it has both panels");
    assert!(ctdb.contains(" s of split brain<") && leases.contains(">no split brain<"), "{picture}");
    let is_current = picture == fs::read_to_string(root().join("docs/images/partition.svg")).unwrap();
    assert!(is_current, "draw it again, and look at it: cargo xtask {draw} docs/images/partition.svg");
}

#[test]
fn the_pages_of_a_rehearsal_agree_with_its_table() {
    let head = "protocol cluster\nnodes 2\nset node-addresses 192.0.2.1,192.0.2.2\nset vips 1\n";
    let (rehearsal, _) = Rehearsal::<ClusterKit>::read(head).unwrap();
    let (mut troubles, _) = rehearsal.troubles(true);
    troubles.retain(|trouble| [SERVICE, "the nodes' network splits"].contains(&trouble.kind.name));
    troubles.truncate(3);
    let mut report = Report { noticed_after: Duration::from_secs(2), ..Report::default() };
    troubles.iter().for_each(|trouble| report.add(trouble, &rehearsal.rehearse(trouble).unwrap()));
    let pages = rehearsal.pages(&troubles, &report, Index::new("pair.toml", &[], "")).unwrap();
    let read = |link: &str| {
        let page = pages.iter().find(|(name, _)| Some(&**name) == link.split('"').next());
        String::from_utf8(page.expect("links lead to pages").1.clone()).unwrap()
    };
    let index = read("index.html");
    assert!(index.contains("<h1>Rehearsal of pair.toml</h1>"), "{index}");
    let rows: Vec<_> = index.lines().filter_map(|line| line.strip_prefix("<tr><td><a href=\"")).collect();
    assert!(rows.len() == 2 && rows[1].contains("class=\"failed\""), "{index}");
    for row in rows {
        let (cells, page): (Vec<_>, _) = (row.split("<td").collect(), read(row));
        let downtime = cells[1].split_once('>').unwrap().1;
        assert!(page.contains(&format!("Longest downtime: {downtime}.")), "{row}");
        assert!(page.contains(r#""host_names":["192.0.2.1","192.0.2.2"]"#), "{row}");
        if let Some((_, link)) = cells[2].split_once("href=\"") {
            assert!(read(link).contains(r#""verdict":"Split brain","tone":"failed""#), "{row}");
        }
    }
}
