//! The program with the cluster kit alone prints the same commands as `standin-sim`.

use std::process::Command;

#[test]
fn the_command_that_repeats_a_run_names_the_protocol() {
    let line = "sim --seed 42";
    let output =
        Command::new(env!("CARGO_BIN_EXE_standin-sim-cluster")).args(line.split(' ')).output().unwrap();
    let report = String::from_utf8(output.stdout).unwrap();
    assert!(report.contains("cargo xtask sim --seed 42 --protocol cluster"), "{report}");
}
