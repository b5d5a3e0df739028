//! Options of configuration files, as entries with a sample value: `[[check]] every = "1s"`. Every listed entry is put
//! into a file and has to be accepted, so a renamed option passes as long as its old name is an alias.

use std::process::Command;

use standin_ctdb::files::{ctdb_conf, tunables};
use standin_ctdb::tunables::TUNABLES;
use standin_testbed::CommandOutput;

use crate::common::folder::Folder;
use crate::frozen::{Entries, List, verify};
use crate::{STANDIN, STANDIND};

/// The options in the template that this flag prints, those in examples too.
fn template(flag: &str) -> Entries {
    let output: CommandOutput = Command::new(STANDIND).arg(flag).output().unwrap().into();
    let lines = output.out.lines().map(|line| line.trim_start_matches('#'));
    let (mut entries, mut section) = (Entries::new(), "");
    for line in lines.filter(|line| !line.starts_with(' ')) {
        if line.starts_with('[') {
            section = line;
        } else if line.contains(" = ") {
            entries.insert(format!("{section} {line}").trim().to_owned());
        }
    }
    assert!(!entries.is_empty(), "standind {flag}: {output:?}");
    entries
}

/// An entry's section header, which may be empty, and its line.
fn split(entry: &str) -> (&str, &str) {
    entry.split_once(' ').filter(|_| entry.starts_with('[')).unwrap_or(("", entry))
}

/// The smallest `standin.toml` with this entry.
fn cluster_file(entry: &str) -> String {
    let (section, line) = split(entry);
    let required: &[&str] = match (section, line.split(' ').next().unwrap_or_default()) {
        ("[[address]]", _) => &["address = '192.0.2.10/24'", "interface = 'eth0'"],
        ("[[check]]", "process" | "any-namespace") => &["name = 'web'", "process = 'nginx'"],
        ("[[check]]", "file" | "at-least" | "at-most") => &["name = 'web'", "file = '/run/ready'"],
        ("[[check]]", "http" | "body" | "ca-file" | "host" | "status" | "verify") => {
            &["name = 'web'", "http = 'https://127.0.0.1/'"]
        }
        ("[[check]]", "tcp") => &["name = 'web'"],
        ("[[check]]", _) => &["name = 'web'", "command = 'true'"],
        _ => &[],
    };
    // The check that the sample values of an address refer to.
    let check = (section == "[[address]]").then_some("[[check]]\nname = 'web'\ncommand = 'true'");
    let nodes = [
        if entry.starts_with("nodes ") { "" } else { "nodes = ['10.0.0.1', '10.0.0.2', '10.0.0.3']" },
        if entry.starts_with("key-file ") { "" } else { "key-file = '/etc/standin/key'" },
        section,
    ];
    let others =
        nodes.iter().chain(required.iter().filter(|other| other.split(' ').next() != line.split(' ').next()));
    others.chain([&line]).chain(&check).map(|line| format!("{line}\n")).collect()
}

#[test]
fn options_of_standin_toml_stay() {
    let directory = Folder::new("surface-toml");
    let is_accepted = |entry: &str| {
        let file = directory.write("standin.toml", &cluster_file(entry));
        Command::new(STANDIN).args(["check", "--no-host"]).arg(file).output().unwrap().status.success()
    };
    assert!(!is_accepted("no-such-option = 1") && !is_accepted("[[check]] no-such-option = 1"));
    verify([List::open("standin.toml.options").probe(&template("--template"), is_accepted)]);
}

#[test]
fn options_of_the_witness_stay() {
    let directory = Folder::new("surface-witness");
    // The second line is always wrong, so the daemon reports the file's problems and does not start.
    let is_accepted = |entry: &str| {
        let file = directory.write("witness.toml", &format!("{entry}\nalways-wrong = 1\n"));
        let output: CommandOutput =
            Command::new("timeout").args(["10", STANDIND, "--gossip"]).arg(file).output().unwrap().into();
        assert!(output.status == 78 && output.err.contains("witness.toml:2:"), "{entry}: {output:?}");
        // Options of TLS need each other, and certificates: of them only the name is checked.
        let complaint = output.err.lines().find(|line| line.contains("witness.toml:1:"));
        complaint.is_none_or(|line| entry.starts_with("tls-") && !line.contains("is not an option"))
    };
    assert!(!is_accepted("no-such-option = 1") && !is_accepted("tls-no-such-option = 1"));
    verify([List::open("witness.options").probe(&template("--gossip-template"), is_accepted)]);
}

#[test]
fn options_of_ctdb_conf_and_tunables_stay() {
    let read = |entry: &str| {
        let (section, line) = split(entry);
        ctdb_conf::read(format!("{section}\n{line}\n").as_bytes())
    };
    let has_effect = |entry: &str| read(entry).into_conf().is_ok_and(|conf| conf != Default::default());
    // The reader names what it knows when it meets something else.
    let known = |entry: &str| -> Vec<String> {
        let warning = read(entry).warnings.iter().next().cloned().expect("it is unknown");
        warning.expected.split('`').skip(1).step_by(2).map(str::to_owned).collect()
    };
    let mut found = Entries::new();
    for section in known("[no-such-section] a = 1") {
        for name in known(&format!("{section} no such option = 1")) {
            let samples = ["true", "1", "192.0.2.1", "syslog", "tcp"]
                .map(|value| format!("{section} {name} = {value}"));
            found.insert(samples.into_iter().find(|entry| has_effect(entry)).expect("a sample value fits"));
        }
    }
    let current = TUNABLES.iter().filter(|tunable| !tunable.obsolete);
    let names = current.map(|tunable| format!("{} = {}", tunable.name, tunable.default)).collect();
    let is_tunable = |entry: &str| tunables::parse(entry.replace(' ', "").as_bytes()).is_ok();
    assert!(!is_tunable("NoSuchTunable = 1"));
    verify([
        List::open("ctdb.conf.options").probe(&found, has_effect),
        List::open("ctdb.tunables.options").probe(&names, is_tunable),
    ]);
}
