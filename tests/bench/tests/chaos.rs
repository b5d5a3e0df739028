//! `cargo xtask chaos` against the debug programs, which `cargo xtask ci` builds beforehand.

use std::path::Path;
use std::process::Command;

use standin_testbed::{CommandOutput, RECORDINGS, assert_in_time, test_has, usable};

fn chaos(options: &str) -> CommandOutput {
    let bench = Path::new(env!("CARGO_BIN_EXE_standin-bench"));
    let mut command = Command::new(bench);
    command.arg("chaos").args(options.split(' ')).arg("--standind").arg(bench.with_file_name("standind"));
    // Faults damage recordings, so the gate must not replay them.
    command.env_remove(RECORDINGS).output().unwrap().into()
}

fn passes(options: &str) {
    if test_has(usable()) {
        let output = chaos(options);
        println!("{}", output.out);
        assert!(output.ok(), "{}", output.err.trim_start_matches("xtask: "));
    }
}

#[test]
fn three_nodes_survive_a_minute() {
    passes("--seed 1");
}

#[test]
fn a_pair_survives_a_minute() {
    passes("--seed 2 --nodes 2");
}

#[test]
#[ignore = "slow: five minutes of faults"]
fn slow_five_nodes_survive_without_growth() {
    passes("--seed 3 --nodes 5 --seconds 300");
}

#[test]
#[ignore = "slow: five minutes of faults"]
fn slow_a_pair_survives_without_growth() {
    passes("--seed 5 --nodes 2 --seconds 300");
}

#[test]
fn a_planted_duplicate_of_100_ms_fails_the_run() {
    if !test_has(usable()) {
        return;
    }
    let CommandOutput { status, err, .. } = chaos("--plant --timing 3s --only churn --seconds 1");
    for address in ["10.78.1.10", "fd78::10"] {
        assert_in_time!(
            err.contains(&format!(", 99}} answer for {address}\n")),
            "not found: {address}\n{err}"
        );
    }
    assert_eq!(status, 1);
    assert!(
        err.starts_with("xtask: seed 1 failed") && err.contains("Repeat: cargo xtask chaos --plant"),
        "{err}"
    );
    let logs = Path::new(err.lines().find_map(|line| line.strip_prefix("Logs and recordings: ")).unwrap());
    // On an overloaded machine a daemon may need a second start, and only its last run leaves a recording.
    let mut files = logs.join("n2").read_dir().unwrap().map(|entry| entry.unwrap().path());
    let recording = files.find(|path| path.extension() == Some("ring".as_ref())).expect("a recording");
    for file in [logs.join("history"), logs.join("n0/1.log"), recording] {
        assert!(file.metadata().unwrap().len() > 0, "{}", file.display());
    }
    std::fs::remove_dir_all(logs).unwrap();
}

#[test]
fn the_seed_fixes_the_schedule() {
    let list = |options| chaos(&format!("--list {options}")).out;
    assert!(list("--seed 7 --seconds 600").starts_with(&list("--seed 7")));
    assert_ne!(list("--seed 7"), list("--seed 8"));
    assert!(list("--only mac,kill --without kill").lines().all(|line| line.contains(" mac ")));
    assert_eq!(chaos("--only mac --without mac").status, 64);
}
