//! `sim --bursts` and `sim --pairs` on the command line.

use std::fs;

use super::{output, run, take, temporary};

#[test]
fn a_campaign_counts_its_exceptions() {
    let report = output("sim --protocol cluster --bursts --seeds 40");
    assert!(
        report.contains("runs with accepted limits") && report.ends_with("40 passed, 0 failed\n"),
        "{report}"
    );
}

#[test]
fn a_failure_gives_a_scenario_and_a_page() {
    let (status, report) = run("sim --bursts --seeds 500 --plant unreachable-address-is-kept");
    let command = report.lines().find_map(|line| line.strip_prefix("# from: ")).expect(&report);
    let command = &command[command.find("sim --protocol").unwrap()..];
    let (alone, scenario) = run(&format!("{command} --shrink"));
    assert!(status != 0 && alone != 0 && report.contains(&scenario), "{report}\n{scenario}");

    let (_directory, [file]) = temporary(["burst.scn"]);
    fs::write(&file, scenario).unwrap();
    assert_eq!(run(&format!("scenario run --no-trace {file}")).0, alone);
    assert_eq!(run(&format!("{command} --html {file}")).0, alone);
    assert!(take(&file).contains(command));
}

#[test]
fn options_that_do_not_apply_are_refused() {
    for (options, complaint) in [
        ("--bursts --protocol ctdb", "expected --protocol cluster"),
        ("--bursts --nodes 5", "cannot be used with"),
        ("--pairs --seed 0", "expected 1 to"),
        ("--pairs --seeds 1_000_000", "expected 1 to"),
        ("--pairs --shrink", "require --seed"),
    ] {
        let (status, text) = run(&format!("sim {options}"));
        assert!(status == 64 && text.contains(complaint), "{options}: {status}: {text}");
    }
}
