//! What `standin rehearse` predicts for services that follow an address.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use standin_testbed::{Error, test_has};

use crate::STANDIN;
use crate::common::folder::Folder;

const GUIDE: &str = include_str!("../../../docs/guides/services.md");
const PAIR: &str = "nodes = ['192.0.2.1', '192.0.2.2']\nnew-cluster = false\nstatus-group = 'adm'\n";

#[test]
fn rehearsals_are_right_about_units_and_checks_on_the_holder() {
    let is_built = Path::new(STANDIN).with_file_name("standin-sim").exists();
    if !test_has(is_built.then_some(()).ok_or_else(|| Error::new("standin-sim is not built"))) {
        return;
    }
    let examples: Vec<_> = GUIDE.split("```").filter_map(|block| block.strip_prefix("toml\n")).collect();
    let [units, hooks] = examples[..] else { panic!("expected two examples: {examples:?}") };
    let slow = format!("{hooks}every = '5s'\ndown-after = 4\n");
    let check = "[[check]]\nname = 'proxy'\ntcp = '127.0.0.1:80'\n";
    let of_host = format!("{units}{check}");
    let of_address = format!("{units}checks = 'proxy'\n{check}");
    let on_holder = format!("{of_address}only-on-holder = true\n");
    let directory = Folder::new("rehearse-services");
    for (file, arguments, verdict) in [
        (units, "--stop-service app.service 0 --at-most 1s", "ok"),
        (hooks, "--stop-service app 0 --at-most 3s", "ok"),
        (&slow, "--stop-service app 0 --at-most 5s", "too slow"),
        (&of_host, "--off 0 --at-most 5s", "ok"),
        (&of_host, "--off 0 --at-most 5s --dependent-check proxy", "stays down"),
        (&of_address, "--off 0 --at-most 5s", "stays down"),
        (&of_address, "--off 0 --at-most 5s --independent-check proxy", "ok"),
        (&on_holder, "--off 0 --at-most 5s", "ok"),
    ] {
        let text = format!("{PAIR}{file}").replace("[[address]]\n", "[[address]]\nprefer = '192.0.2.1'\n");
        directory.write("standin.toml", &text);
        let mut command = Command::new(STANDIN);
        command.args(["rehearse", "standin.toml"]).args(arguments.split(' ')).current_dir(directory.path());
        let output = command.output().unwrap();
        let report = String::from_utf8_lossy(&output.stdout);
        assert!(report.contains(&format!("Verdict: {verdict}.")), "{text}{output:?}");
        assert_eq!(output.status.code(), Some((verdict != "ok").into()), "{report}");
        assert_eq!(report.contains("answered by 192.0.2.2"), verdict != "stays down", "{report}");
        let unserved =
            "Even without a fault, the simulated cluster serves no address.\nLikely cause: check proxy";
        assert_eq!(report.starts_with(unserved), verdict == "stays down", "{report}");
        assert!(report.contains("no difference: `new-cluster`, `status-group`."), "{report}");
    }
}

/// A directory with a file and a copy of `standin`, but no simulator.
fn without_simulator(name: &str) -> (Folder, PathBuf) {
    let directory = Folder::new(name);
    let standin = directory.file("standin");
    // A copy by another process: a file that we have open for writing could not be executed.
    assert!(Command::new("cp").arg(STANDIN).arg(&standin).status().unwrap().success());
    directory.write(
        "standin.toml",
        &format!("{PAIR}[[address]]\naddress = '192.0.2.10/24'\ninterface = 'eth0'\n"),
    );
    (directory, standin)
}

#[test]
fn a_killed_simulator_is_reported() {
    let (directory, standin) = without_simulator("killed-simulator");
    // The shell takes its first argument for a script.
    symlink("/bin/sh", directory.file("standin-sim")).unwrap();
    directory.write("rehearse", "kill -KILL $$\n");
    let mut command = Command::new(standin);
    let output = command.args(["rehearse", "standin.toml"]).current_dir(directory.path()).output().unwrap();
    let message = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(message.contains("killed by signal 9") && message.contains("memory"), "{message}");
}

#[test]
fn a_check_cannot_be_both_dependent_and_independent() {
    let arguments = ["rehearse", "--dependent-check", "proxy", "--independent-check", "proxy"];
    let output = Command::new(STANDIN).args(arguments).output().unwrap();
    assert_eq!(output.status.code(), Some(64), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("both name proxy"), "{output:?}");
}

#[test]
fn commands_say_how_to_add_a_missing_simulator() {
    let (directory, standin) = without_simulator("no-simulator");
    for arguments in [["rehearse", "standin.toml"], ["replay", "incident.rec"]] {
        let mut command = Command::new(&standin);
        command.args(arguments).current_dir(directory.path()).env("PATH", directory.path());
        let output = command.output().unwrap();
        let message = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        assert!(message.contains("the simulator is not installed"), "{message}");
        assert!(message.contains("cargo install --locked --path sim"), "{message}");
    }
}
