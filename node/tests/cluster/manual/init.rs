//! Fresh hosts: the commands of the README, and those that `standin init` prints.

use std::fs;

use super::{FILE, Reader, blocks, page, prints};
use crate::frozen::{Entries, List, json, verify};

const INIT: &str = "standin init --nodes 10.0.0.1,10.0.0.2 --address 192.0.2.10/24";

const TEMPLATE: &str = "# The options of standin.\n\n#nodes = []\n#timing = \"normal\"\n";

#[test]
fn the_readme_sets_up_a_cluster_without_a_warning() {
    const OWN_MACHINE: usize = 3;

    let Some(reader) = Reader::new("init-readme", 4) else { return };
    reader.start_sshd(0..OWN_MACHINE);
    let readme = page("../README.md");
    let blocks = blocks(&readme);
    let block = |words: &str| blocks.iter().find(|(_, text)| text.contains(words)).expect(words).1;

    reader.on(OWN_MACHINE, &format!("cat >standin.toml <<END\n{}END", block("[[address]]")));
    let commands = block(" apply ").replace(" apply ", " apply --yes ");
    let output = reader.on(OWN_MACHINE, &format!("exec 2>&1\n{commands}"));
    assert!(!output.to_lowercase().contains("warning"), "{output}");
    let file = reader.on(2, &format!("cat {FILE}"));
    assert!(prints(&file, block("[[address]]")), "{file}");
    for host in 0..3 {
        reader.on(host, "until standin status; do sleep 0.1; done");
    }
}

#[test]
fn the_printed_commands_make_two_hosts_serve() {
    let Some(reader) = Reader::new("init-pair", 2) else { return };
    // Long addresses, so that the commands need continuation lines.
    let network = "fd00:1111:2222:3333:4444:5555:6666";
    for host in 0..2 {
        let own = format!("{network}:{}", host + 1);
        reader.on(host, &format!("ip address add {own}/64 dev eth0 nodad; standind --template >{FILE}"));
    }
    reader.on(0, &format!("ln -s 10.0.0.1 /run/shared/{network}:1"));
    let flags = format!("--nodes a={network}:1,b={network}:2 --address 192.0.2.10/24,{network}:10/64");
    let init = format!("umask 077; standin init {flags}");
    let output = reader.on(0, &init);
    assert_fits(&output);
    assert!(output.contains("interface: eth0 for ") && !output.contains("sudo"), "{output}");
    let with_sudo = reader.on(0, &format!("export SUDO_USER=admin; {init}"));
    assert!(with_sudo.trim_end().ends_with("standin apply"), "{with_sudo}");
    assert!(!with_sudo.contains("--key-stdin"), "sudo would record the key: {with_sudo}");
    assert!(!output.contains(reader.on(0, "cat /etc/standin/key").trim()), "it prints the key");
    let command = |title: &str| {
        let step = output.split("\n\n").find(|step| step.starts_with(title)).expect(&output);
        step.split_once(":\n").unwrap().1
    };
    reader.on(0, command("On this host"));

    reader.on(1, "standin key");
    refuses(&reader, 1, command("On b "), 1, "already has a different key");
    reader.on(1, "test ! -e /run/standin.pid; rm /etc/standin/key");
    reader.on(0, "until ip address show eth0 | grep 192.0.2.10/; do sleep 0.1; done");
    let joined = reader.on(1, command("On b "));
    assert_fits(&joined);
    assert!(!joined.contains("warning: another machine"), "{joined}");
    for host in 0..2 {
        reader.on(host, "until standin status; do sleep 0.1; done");
        assert_eq!(reader.on(host, "cd /etc/standin; stat -c '%u %a' key *.toml"), "0 600\n0 600\n");
    }
    assert_eq!(files(&reader, 0), files(&reader, 1));
    assert_eq!(reader.on(0, &init).matches("Kept the existing").count(), 2);

    reader.on(0, "systemctl stop standin");
    for address in ["192.0.2.10/24".to_owned(), format!("{network}:10/64")] {
        reader.on(1, &format!("until ip address show eth0 | grep {address}; do sleep 0.1; done"));
    }
    reader.on(1, "rm /etc/standin/key");
    refuses(&reader, 1, &init, 1, "daemon is running");
}

#[test]
fn a_refusal_changes_nothing() {
    let Some(reader) = Reader::new("init-refuse", 1) else { return };
    for (flags, status, message) in [
        ("--nodes web3", 64, "host names are not resolved"),
        ("--nodes 10.0.0.1", 64, "--nodes: 10.0.0.1 is listed twice"),
        ("--nodes 'a\"b=10.0.0.3'", 64, "is not a valid name"),
        ("--address 192.0.2.11", 64, "--address: "),
        ("--address 192.0.2.10/24", 64, "--address: 192.0.2.10 is listed twice"),
        ("--address 10.0.0.2/24", 64, "a node's own address"),
        ("--address 198.51.100.1/24", 78, "`--interface NAME`"),
        ("--interface eth9", 78, "--interface: there is no interface eth9"),
        ("--instance web", 64, "--instance: "),
        ("--key-stdin </dev/null", 1, "standard input has no key"),
        ("--key-stdin <<END\nsecret\nEND", 1, "standard input, line 1"),
    ] {
        refuses(&reader, 0, &format!("{INIT} {flags}"), status, message);
    }
    refuses(&reader, 0, &INIT.replace("10.0.0.1", "10.0.0.3"), 78, "this host is not listed");

    let edited = format!("echo '{}' >standin.toml", TEMPLATE.replace("#timing", "timing"));
    for (prepare, message) in [
        (edited.as_str(), "standin.toml already has a configuration"),
        ("echo 'not TOML' >standin.toml", "standin.toml already has a configuration"),
        ("mkdir standin.d; echo 'port = 1' >standin.d/a.toml", "a.toml already has a configuration"),
        ("ln -s elsewhere standin.toml", "is a symbolic link"),
        ("standin key; chmod 644 key", "accessible to other users"),
        // There is room for the key, but not for both files.
        ("mount -t tmpfs -o size=1 tmpfs /etc/standin", "standin.toml: No space left"),
    ] {
        reader.on(0, &format!("cd /etc/standin; rm -rf standin.toml standin.d key; {prepare}"));
        refuses(&reader, 0, INIT, 1, message);
    }
}

#[test]
fn a_template_is_replaced_and_a_key_is_reused() {
    let Some(reader) = Reader::new("init-old", 2) else { return };
    fs::write(reader.bed.root(0).unwrap().join(&FILE[1..]), TEMPLATE).unwrap();
    let key = reader.on(0, "standin key >/dev/null; cat /etc/standin/key");
    let taken = reader.bed.inside(0, || std::net::TcpListener::bind("10.0.0.1:4379")).unwrap().unwrap();
    let output = reader.execute(0, &format!("{INIT} --json"));
    let json: serde_json::Value = serde_json::from_str(&output.out).unwrap();
    assert!(json["file_written"] == true && json["key_written"] == false, "{json}");
    assert!(output.status == 78 && json["wrong"].to_string().contains("uses port 4379"), "{json}");
    drop(taken);
    assert!(reader.on(0, INIT).contains("note: node 10.0.0.2 is reachable, but no daemon runs on it yet"));
    assert_eq!(reader.on(0, "cat /etc/standin/key"), key);
    assert_eq!(reader.on(0, &format!("cat {FILE}.orig")).trim(), TEMPLATE.trim());

    let mut fields = Entries::new();
    json::add_fields(&mut fields, "init", &json, &["interfaces"]);
    verify([List::open("standin.init.json").compare(&fields)]);
}

#[track_caller]
fn refuses(reader: &Reader, host: usize, command: &str, status: i32, message: &str) {
    let before = files(reader, host);
    let output = reader.execute(host, command);
    assert!(
        output.status == status && output.err.replace("\n  ", " ").contains(message),
        "{command}: {output:?}"
    );
    assert_fits(&output.err);
    assert_eq!(files(reader, host), before, "{command}");
}

fn files(reader: &Reader, host: usize) -> String {
    reader.on(host, "find /etc/standin -printf '%p %M\\n' -type f -exec sha256sum {} + | sort")
}

#[track_caller]
fn assert_fits(output: &str) {
    assert!(output.lines().all(|line| line.chars().count() <= 80), "{output}");
}
