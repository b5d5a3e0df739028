//! Commands that need no daemon, or find none.

use std::process::Command;

use crate::{STANDIN, STANDIND};

#[test]
fn without_a_daemon_the_command_says_where_it_looked() {
    let socket = std::env::temp_dir().join("standin-no-such.socket");
    let mut command = Command::new(STANDIN);
    let output = command.args(["status", "--socket"]).arg(&socket).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(69), "{said}");
    assert!(said.contains("no daemon answers") && said.contains("standin-no-such.socket"), "{said}");
}

#[test]
fn the_daemon_writes_a_man_page_for_its_configuration_file() {
    let directory = tempfile::tempdir().unwrap();
    let mut standind = Command::new(STANDIND);
    assert!(standind.arg("--write-manual").arg(directory.path()).status().unwrap().success());
    let page = std::fs::read_to_string(directory.path().join("standin.toml.5")).unwrap();
    assert!(page.contains("\n.TH STANDIN.TOML 5 ") && page.contains("\n.SS [[address]]\n"), "{page}");
}

#[test]
fn version_flag_prints_name_and_version() {
    let said = Command::new(STANDIND).arg("--version").output();
    let said = String::from_utf8(said.expect("it runs").stdout).unwrap_or_default();
    assert_eq!(said, concat!("standind ", env!("CARGO_PKG_VERSION"), "\n"));
}
