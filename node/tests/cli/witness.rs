//! The Redis witness's template, and errors in its file.

use crate::common::folder::Folder;
use crate::common::process::run_standind;

#[test]
fn the_template_is_printed_and_taken() {
    let said = run_standind(&["--gossip-template"]);
    assert_eq!((said.status, said.err.as_str()), (0, ""));
    assert!(said.out.contains("\n#node-timeout = \"15s\"\n"), "{}", said.out);
    assert_eq!(run_standind(&["--gossip-template", "--strict"]).status, 64);
    assert_eq!(run_standind(&["--gossip", "x.toml", "--base", "/x"]).status, 64);
}

#[test]
fn a_wrong_file_is_told_and_nothing_begins() {
    let folder = Folder::new("wrong");
    let file = folder.write("w.toml", "prot = 6379\nnode-timeout = 15000\n");
    let said = run_standind(&["--gossip", &file.display().to_string()]);
    assert_eq!(said.status, 78, "{said:?}");
    let at = file.display();
    for line in [
        &format!("standind: {at}:1:1: `prot` is not an option"),
        "standind:     = did you mean `port`?",
        &format!("standind: {at}:2:16: `15000` has no unit"),
    ] {
        assert!(said.err.contains(line), "{line}\n{}", said.err);
    }
    assert!(!folder.file("nodes.conf").exists());
}

/// Runs what a package upgrade runs. Returns the recorded addresses, if there is a list.
fn record(folder: &Folder, options: &str, state: &str) -> Option<String> {
    folder.write("nodes.conf", state);
    let file = folder.write("w.toml", &format!("dir = '.'\n{options}"));
    let said = run_standind(&["--record-data-nodes", &file.display().to_string()]);
    assert!(said.ok(), "{said:?}");
    let list = std::fs::read_to_string(folder.file("w.toml.data-nodes")).ok()?;
    Some(list.lines().filter(|line| !line.starts_with('#')).collect::<Vec<_>>().join(" "))
}

const STATE: &str = include_str!("../../../tests/frozen/files/nodes.conf");

#[test]
fn members_are_recorded_once_with_replicas_and_failed_nodes() {
    let folder = Folder::new("record");
    let state =
        STATE.replace("127.0.0.1:7003", "fd00::3:7003").replace("17002 master", "17002 master,handshake");
    let members = Some("127.0.0.1:7001 127.0.0.1:7004 [fd00::3]:7003");
    assert_eq!(record(&folder, "", &state).as_deref(), members);
    assert_eq!(record(&folder, "", STATE).as_deref(), members, "the list has changed");
}

#[test]
fn no_members_are_recorded_where_no_list_is_needed() {
    for (options, state) in [("data-nodes = '10.0.0.1'", STATE), ("bind = '127.0.0.1'", STATE), ("", "")] {
        assert_eq!(record(&Folder::new("no-record"), options, state), None, "{options}");
    }
}

#[test]
fn an_invalid_state_file_or_recorded_list_is_reported_with_its_line() {
    let folder = Folder::new("bad-record");
    let file = folder.write("w.toml", "dir = '.'\nbind = '127.0.0.1'").display().to_string();
    for (flag, name) in [("--record-data-nodes", "nodes.conf"), ("--gossip", "w.toml.data-nodes")] {
        folder.write(name, "invalid\n");
        let said = run_standind(&[flag, &file]);
        assert!(said.status == 78 && said.err.contains(&format!("{name}:1:")), "{said:?}");
    }
}
