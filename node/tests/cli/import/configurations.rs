//! Twelve shapes of `keepalived.conf` that people publish, and a folder of CTDB's: what is made of each.

use std::path::{Path, PathBuf};

use standin_node::command::import::{Imported, import, report};
use standin_node::config;

/// As their users would give them, from this folder.
const FOLDER: &str = "tests/import/configurations";
const TWO: [&str; 2] = ["10.0.0.1", "10.0.0.2"];

/// Imports files of that folder.
fn imported(files: &[&str], nodes: &[&str]) -> Result<Imported, String> {
    let files: Vec<PathBuf> = files.iter().map(|file| Path::new(FOLDER).join(file)).collect();
    let nodes: Vec<_> = nodes.iter().map(|node| node.parse().unwrap()).collect();
    import(&files, &nodes)
}

/// The new file is accepted, and has these lines; the notes have these words.
#[track_caller]
fn becomes(files: &[&str], nodes: &[&str], lines: &[&str], notes: &[&str]) {
    let Imported { toml, notes: all } = imported(files, nodes).unwrap();
    if let Err(problems) = config::parse(&toml) {
        panic!("{}", problems.render("standin.toml", &toml));
    }
    for line in lines {
        assert!(toml.lines().any(|other| other == *line), "there is no line {line} in:\n{toml}");
    }
    let said = report(&all);
    for note in notes {
        assert!(said.contains(note), "nothing says {note}:\n{said}");
    }
}

#[test]
fn two_web_hosts_become_a_cluster() {
    let lines = [
        "nodes = [\"10.0.0.1\", \"10.0.0.2\"]",
        "address = \"192.0.2.10/24\"",
        "weights = { \"chk_nginx\" = -20 }",
    ];
    let notes = ["a.conf:4,8, tests/import/configurations/web-pair/b.conf:4,8: keepalived sends no mail"];
    becomes(&["web-pair/a.conf", "web-pair/b.conf"], &TWO, &lines, &notes);
}

#[test]
fn two_balancers_name_each_other() {
    let lines = ["nodes = [\"10.0.0.1\", \"10.0.0.2\"]", "group = \"lb\""];
    becomes(&["balancers/lb1.cfg", "balancers/lb2.cfg"], &[], &lines, &[]);
}

#[test]
fn two_hosts_that_both_serve_keep_their_shares() {
    let lines = [
        r#"priority = { "10.0.0.1" = 150, "10.0.0.2" = 100 }"#,
        r#"priority = { "10.0.0.1" = 100, "10.0.0.2" = 150 }"#,
        "return-home-after = \"3s\"",
    ];
    becomes(&["both-serve/1.conf", "both-serve/2.conf"], &TWO, &lines, &[]);
}

#[test]
fn two_firewalls_keep_their_group_and_delay() {
    let lines = [
        "group = \"GATEWAY\"",
        "return-home-after = \"63s\"",
        "file = \"/sys/class/net/eth0/carrier\"",
        "  /etc/conntrackd/primary-backup.sh primary",
    ];
    becomes(&["firewalls/fw1.conf", "firewalls/fw2.conf"], &TWO, &lines, &["DisableExternalCache"]);
}

#[test]
fn three_hosts_of_a_control_plane_become_a_cluster() {
    let files = [1, 2, 3].map(|host| format!("control-plane/keepalived-{host}.conf"));
    let lines = [
        "nodes = [\"10.0.0.1\", \"10.0.0.2\", \"10.0.0.3\"]",
        "address = \"192.0.2.14/32\"",
        r#"priority = { "10.0.0.1" = 101, "10.0.0.2" = 100, "10.0.0.3" = 99 }"#,
        "down-after = 11",
    ];
    let notes = ["the cluster key in `key-file`", "if 2 of the 3 hosts are lost"];
    becomes(&files.each_ref().map(String::as_str), &[], &lines, &notes);
}

#[test]
fn a_load_balancer_stays_with_keepalived() {
    let notes = ["keepalived.conf:18: keep keepalived running", "the other hosts were not given"];
    becomes(&["director/keepalived.conf"], &[], &["address = \"192.0.2.15/24\""], &notes);
}

#[test]
fn addresses_of_both_families_stay_together() {
    let lines = ["address = \"192.0.2.16/24\"", "address = \"2001:db8:0:1::53/64\"", "group = \"DNS\""];
    becomes(
        &["dual-stack/1.conf", "dual-stack/2.conf"],
        &TWO,
        &lines,
        &["`unused` is tracked by no instance"],
    );
}

#[test]
fn one_file_may_speak_of_two_hosts() {
    let lines = [
        "nodes = [\"10.0.0.1\", \"10.0.0.2\"]",
        r#"priority = { "10.0.0.1" = 120, "10.0.0.2" = 110 }"#,
        "preempt = false",
        "user = \"postgres\"",
        "10.0.0.2) priority=110 ;;",
        "  /usr/local/bin/pg_role INSTANCE PGSQL MASTER $priority",
    ];
    becomes(&["database/db.conf"], &[], &lines, &[]);
}

#[test]
fn included_files_and_sequences_are_read() {
    let addresses = [18, 19, 20].map(|last| format!("address = \"192.0.2.{last}/24\""));
    becomes(&["includes/keepalived.conf"], &[], &addresses.each_ref().map(String::as_str), &[]);
}

#[test]
fn addresses_of_several_vlans_keep_their_interfaces() {
    let lines = ["interface = \"eth1.100\"", "interface = \"eth1.200\""];
    becomes(
        &["vlans/keepalived.conf"],
        &TWO,
        &lines,
        &["conf:4,16: addresses have the MAC address of their host"],
    );
}

#[test]
fn mails_and_events_have_something_in_their_place() {
    let lines = [
        "command = \"bash -c '</dev/tcp/127.0.0.1/25'\"",
        "every = \"10s\"",
        "verdict = \"/usr/lib/standin/notify verdict\"",
    ];
    let notes = ["MAIL_TO=noc@example.com", "no SNMP", "a FIFO", "Standin runs this in a shell"];
    becomes(&["monitored/keepalived.conf"], &TWO, &lines, &notes);
}

#[test]
fn a_file_with_mistakes_becomes_what_keepalived_makes_of_it() {
    let notes = [
        "conf:5: `prority` is not a keyword",
        "conf:6: `nopreempt` applies only with a `priority` below 255",
        "conf:9: `192.0.2.300/24` is not an IP address",
        "conf:10: `192.0.2.22/24` is not an address option that the import knows (one address a line)",
        "conf:20: the instance has the `virtual_router_id` of another one",
    ];
    becomes(&["mistaken/keepalived.conf"], &TWO, &["address = \"192.0.2.20/32\""], &notes);
}

#[test]
fn a_folder_of_ctdb_becomes_one_file() {
    let command = "command = \"CTDB_BASE=/etc/ctdb /etc/ctdb/events/legacy/70.own.script monitor\"";
    let lines = ["interface = [\"eth1\", \"eth2\"]", "name = \"70.own\"", command];
    becomes(&["ctdb"], &[], &lines, &["50.samba.script:1: the service queries CTDB"]);
}

#[test]
fn what_makes_no_cluster_is_refused_with_the_cause() {
    let refused = |files: &[&str]| imported(files, &[]).unwrap_err();
    let unknown = refused(&["both-serve/1.conf"]);
    assert!(unknown.contains("expected `--nodes 10.0.0.1,10.0.0.2`"), "{unknown}");
    assert!(refused(&["no-such.conf"]).contains("no-such.conf: No such file"));
    assert!(refused(&["ctdb", "web-pair/a.conf"]).contains("files belong to two programs"));
    assert!(refused(&["web-pair"]).contains("neither keepalived.conf nor a CTDB file"));
}
