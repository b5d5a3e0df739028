//! A CTDB scenario played by real daemons in network namespaces: what the simulator expects of it
//! holds of standind too. `cargo xtask ci --full` plays all.
//!
//! Needs root and the package `ctdb`, whose tool is asked.

use std::path::{Path, PathBuf};
use std::process::Command;

use standin_testbed::{Error, assert_in_time, has_ctdb, test_has, usable};

pub(crate) fn player() -> Command {
    let mut player = Command::new(env!("CARGO_BIN_EXE_standin-live-scenarios"));
    player.args(["--on", "namespaces"]);
    player
}

pub(crate) fn standind() -> Result<PathBuf, Error> {
    // Built with the workspace's tests. A compiler that started here would starve the daemons of other tests.
    let standind = Path::new(player().get_program()).with_file_name("standind");
    let missing = || Error::new("standind is not built: run `cargo build -p standin-node`");
    standind.exists().then_some(standind).ok_or_else(missing)
}

fn plays(name: &str) {
    if !test_has(usable().and(has_ctdb()).and(standind().map(drop))) {
        return;
    }
    // The tests may run at the same time, in one process or in several.
    let cluster = format!("story-{}{}", std::process::id(), name[..1].replace('.', "all"));
    let file = format!("scenarios/real/{name}");
    let status = player().args([&file, "--name", &cluster, "--path"]).arg(standind().unwrap()).status();
    let status = status.expect("the player starts").code();
    assert_in_time!(status != Some(2), "an expectation of {file} came too late");
    assert_eq!(status, Some(0), "{file}");
}

#[test]
#[ignore = "slow: each scenario takes as long as it says"]
fn slow_all_real_scenarios_hold() {
    plays(".");
}

#[test]
fn a_deleted_address_comes_back() {
    plays("address_deleted.scn");
}

#[test]
fn what_a_testbed_cannot_play_is_refused_by_line_and_word() {
    let lines = [
        ("at 1s clock-jump n1 3s", "`clock-jump`"),
        ("at 2s cut public n0 | n1 n2", "`cut public"),
        ("at 3s cut private n0 | n1", "`|`"),
        ("at 4s address-del n1 10.9.9.9", "`10.9.9.9`"),
        ("at 5s heal", "`heal`"),
        ("at 6s recover n0", "`recover`"),
        ("expect pnn n1 1", "`pnn`"),
        ("expect address 10.9.9.9 nowhere", "`10.9.9.9`"),
    ];
    assert_refused("nodes 3", &lines);
}

/// Asserts that each line after the header is refused, in a message that begins with the given words.
pub(crate) fn assert_refused(header: &str, lines: &[(&str, &str)]) {
    let file = format!("{}/refused {header}.scn", env!("CARGO_TARGET_TMPDIR"));
    let statements: Vec<_> = lines.iter().map(|(line, _)| *line).collect();
    std::fs::write(&file, format!("{header}\n{}\nend 7s\n", statements.join("\n"))).unwrap();
    let output = player().arg(&file).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!((output.status.code(), said.lines().count()), (Some(65), lines.len()), "{said}");
    for (number, (complaint, (_, word))) in (2..).zip(said.lines().zip(lines)) {
        assert!(complaint.starts_with(&format!("{file}:{number}: {word}")), "{complaint}");
    }
}
