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

#[test]
fn an_invalid_recorded_list_is_reported_with_its_line() {
    let folder = Folder::new("bad-record");
    let file = folder.write("w.toml", "dir = '.'\nbind = '127.0.0.1'").display().to_string();
    folder.write("w.toml.data-nodes", "invalid\n");

    let output = run_standind(&["--gossip", &file]);
    assert_eq!(output.status, 78, "{output:?}");
    assert!(output.err.contains("w.toml.data-nodes:1:"), "{output:?}");
}
