//! `cargo xtask` keeps its released commands and flags, and the lists themselves work as described.

use std::fs;

use crate::surface::{self, Entries, List};
use crate::xtask;

#[test]
fn the_surface_of_commands_and_flags_stays() {
    surface::commands::check("xtask", xtask);
}

#[test]
fn exit_statuses_stay() {
    surface::exit_statuses::check_offline("no compiler", env!("CARGO_BIN_EXE_xtask"));
}

#[test]
fn commands_of_other_programs_are_passed_on() {
    for (line, passed) in [
        ("sim --seed 7", "sim --seed 7"),
        ("sim -- a -h -- -V", "sim -- a -h -- -V"),
        ("demo --nodes 2", "demo --nodes 2"),
        ("scenario list", "scenario list"),
        ("allocate problem.json", "allocate problem.json"),
        ("bench --untrained --quick", "bench --quick"),
        ("scenario run --on namespaces a.scn", "--on namespaces a.scn"),
    ] {
        let output = xtask().args(line.split(' ')).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), passed, "cargo xtask {line}: {output:?}");
    }
}

#[test]
fn a_command_builds_only_the_program_that_it_runs_and_names_it() {
    for (line, program) in [
        ("sim --protocol cluster --seed 42", "standin-sim-cluster"),
        ("sim --seeds 9 --protocol=cluster", "standin-sim-cluster"),
        ("sim --protocol cluster --help", "standin-sim"),
        ("sim bench --protocol cluster", "standin-sim"),
        ("sim --protocol ctdb --only cluster", "standin-sim"),
        ("sim --seed 42", "standin-sim-cluster"),
        ("sim --bursts --seeds 9", "standin-sim-cluster"),
        ("sim --seeds 9", "standin-sim"),
        ("sim --seed 42 --set=quorum=1", "standin-sim"),
        ("sim --seed 42 --tuned", "standin-sim"),
        ("sim --plant list", "standin-sim"),
        ("bench failover --help", "standin-bench"),
        ("chaos --list", "standin-bench"),
        ("help cluster up", "standin-bench"),
        ("ci --list", "xtask-tools"),
    ] {
        let output = xtask().args(line.split(' ')).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stderr), format!("xtask: building {program}\n"), "{line}");
    }
}

#[test]
fn a_list_names_what_differs_and_recording_only_adds() {
    let temporary = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let path = temporary.path().join("list.txt");
    fs::write(&path, "key\nnode: number\nnodes: number\n").unwrap();
    let found: Entries = ["key.file: string", "node: string", "nodes: number"].map(str::to_owned).into();

    let report = List::at(path.clone(), false).compare(&found).unwrap_err();
    assert!(report.contains("gone from the product:\n    node: number\nRestore"), "{report}");
    assert!(
        report.contains("\n    key.file: string\n    node: string\nRecord it:\n    STANDIN_RECORD=1 "),
        "{report}"
    );

    let report = List::at(path.clone(), true).compare(&found).unwrap_err();
    assert!(report.contains("node: number") && !report.contains("New"), "{report}");
    let recorded = fs::read_to_string(&path).unwrap();
    assert_eq!(recorded, "key\nkey.file: string\nnode: number\nnode: string\nnodes: number\n");
}
