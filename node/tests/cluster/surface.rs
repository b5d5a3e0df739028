//! What running daemons and the `standin` command offer: JSON fields, metrics, JSON log lines and the variables of hooks.

use std::fs::{self, File};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use standin_testbed::test_network::{http_get, in_namespace, ip, wait_until};
use standin_testbed::{CommandOutput, Error, Options, Testbed, comes_true, test_has, usable};

use crate::common::bed::{log, shows, standind, status, unique, wait};
use crate::common::folder::Folder;
use crate::common::process::Process;
use crate::frozen::{Entries, List, json, verify};
use crate::{FILE, LIMIT, STANDIN, hosts, nodes_line, section, shell, wait_until_healthy, write};

const STANDIND: &str = env!("CARGO_BIN_EXE_standind");
const METRICS: &str = "127.0.0.1:4380";
const HOOKS: [&str; 6] = ["address-up", "address-down", "start", "unfit", "fit", "node-lost"];
const INTERFACE: &str = "interface = \"eth1\"\n";
const UNWATCHED: &str = "watch-router = false\n";
/// Labels whose values are fixed words, which queries name.
const WORD_LABELS: [&str; 4] = ["cause", "state", "answer", "kind"];

/// The metrics on a page with their types, and their labels: `standin_node_state{state=drained}`.
fn metrics(page: &str) -> Entries {
    let mut entries = Entries::new();
    for line in page.lines() {
        if let Some(typed) = line.strip_prefix("# TYPE ") {
            entries.insert(typed.replace(' ', ": "));
        } else if let Some((name, rest)) = line.split_once(['{', ' ']).filter(|_| !line.starts_with('#')) {
            let parts: Vec<&str> = rest.split('"').collect();
            let labels =
                parts.as_chunks().0.iter().map(|[name, value]| match name.trim_matches([',', '=']) {
                    label if WORD_LABELS.contains(&label) => format!("{label}={value}"),
                    label => label.to_owned(),
                });
            entries.insert(format!("{name}{{{}}}", Vec::from_iter(labels.collect::<Entries>()).join(",")));
        }
    }
    entries
}

/// The fields of the JSON log lines of these events. Others depend on timing.
fn log_fields(log: &str, events: &[&str]) -> Entries {
    let mut entries = Entries::new();
    for line in log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
        if let Some(kind) = line["fields"]["kind"].as_str().filter(|kind| events.contains(kind)) {
            json::add_fields(&mut entries, kind, &line, &[]);
        }
    }
    // The form of a cause depends on which cause it is.
    let without_cause = |entry: &str| entry.split_inclusive(".cause").next().unwrap_or(entry).to_owned();
    entries.iter().map(|entry| without_cause(entry)).collect()
}

/// The variables with this prefix in the output of `env`, except those that the test has itself.
fn variables(hook: &str, env: &str, prefix: &str) -> Vec<String> {
    let all = env.lines().filter_map(|line| line.split_once('='));
    let own =
        all.filter(|(name, value)| name.starts_with(prefix) && std::env::var(name).as_deref() != Ok(value));
    own.map(|(name, _)| format!("{hook} {name}")).collect()
}

/// Starts four nodes. `fields` collects the JSON fields that `standin` prints.
fn start_cluster(fields: &mut Entries) -> Testbed {
    let mut bed = Testbed::without_ctdb(&unique("surface"), &Options::new(4, &standind())).unwrap();
    let mut text = bed.cluster_file(&format!("metrics = '{METRICS}'"));
    for host in 1..=4 {
        text = text.replace(&format!("\"10.77.0.{host}\""), &format!("['10.77.0.{host}', '10.78.0.{host}']"));
    }
    // Otherwise a note about the missing route would appear after some seconds.
    text = text.replace(INTERFACE, &format!("{INTERFACE}{UNWATCHED}"));
    let dump = |name: &str| format!("'env >/run/env.$$ && mv /run/env.$$ /run/hook-{name}'");
    text += &format!("[[check]]\nname = 'web'\ncommand = {}\n[commands]\n", dump("check"));
    text.extend(HOOKS.map(|hook| format!("{hook} = {}\n", dump(hook))));
    text += "[placement]\nreturn-home = true\nreturn-home-after = '0s'\n";
    bed.go_by(&text).unwrap();
    bed.set_arguments(&["--config", FILE, "--log", "json"]).unwrap();
    note_json(&bed, fields, 0, &format!("check {FILE}"));
    bed.start_all().unwrap();
    settle(&bed, 0);
    bed
}

/// Runs a command with `--json`, and notes its fields.
fn note_json(bed: &Testbed, fields: &mut Entries, node: usize, line: &str) -> Value {
    let output = bed.run_standin(node, &format!("{line} --json")).unwrap();
    let value = json::values(&output.out).pop().unwrap_or_else(|| panic!("standin {line}: {output:?}"));
    json::add_fields(fields, line.split(' ').next().unwrap(), &value, &[]);
    value
}

/// Waits until the cluster is healthy, and returns its leader.
fn settle(bed: &Testbed, node: usize) -> usize {
    let mut leader = None;
    wait_until("a healthy cluster with a leader", || {
        leader = bed.status(node).ok().filter(|status| status.well).and_then(|status| status.leader());
        leader.is_some()
    });
    leader.unwrap()
}

/// Runs each command that asks the daemon or changes it.
fn operate(bed: &Testbed, fields: &mut Entries) {
    let (first, last) = (bed.addresses()[0], bed.addresses().last().unwrap());
    let holder = note_json(bed, fields, 0, "addresses")["addresses"][0]["node"].as_u64().unwrap_or(0);
    let target = (holder + 1) % 3;
    note_json(bed, fields, 0, &format!("move {first} {target} --reason test"));
    shows(|| status(bed, 0).to_string(), "moved by ");
    note_json(bed, fields, 0, "status");
    note_json(bed, fields, 0, "addresses");
    note_json(bed, fields, 0, &format!("why {first}"));
    let plan = format!("sed 's/{last}/10.78.9.9/; 1a timing = \"fast\"' {FILE} >/run/plan.toml");
    assert!(bed.shell(0, &plan).unwrap().ok());
    note_json(bed, fields, 0, "plan /run/plan.toml");
    note_json(bed, fields, 0, &format!("drain {target} --for 10m --reason test"));
    note_json(bed, fields, 0, "status");
    note_json(bed, fields, 0, &format!("undrain {target}"));
}

/// Takes the last node and the last address out of every node's file.
fn shrink(bed: &Testbed, fields: &mut Entries) {
    let text = fs::read_to_string(bed.folder(0).join("etc/standin.toml")).unwrap();
    let last = bed.addresses().last().unwrap();
    let text = text
        .replace(", ['10.77.0.4', '10.78.0.4']", "")
        .replace(&format!("[[address]]\naddress = \"{last}/16\"\n{INTERFACE}{UNWATCHED}"), "");
    std::thread::scope(|scope| {
        for node in 0..4 {
            fs::write(bed.folder(node).join("etc/standin.toml"), &text).unwrap();
            scope.spawn(move || bed.shell(node, &format!("{STANDIN} reload")).unwrap());
        }
    });
    note_json(bed, fields, 0, "reload");
}

/// The variables of each hook, on whichever node it has run.
fn hook_variables(bed: &Testbed) -> Entries {
    let mut entries = Entries::new();
    for hook in HOOKS.into_iter().chain(["check"]) {
        let read = |node| bed.shell(node, &format!("cat /run/hook-{hook}")).unwrap().out;
        wait(LIMIT, || (0..4).any(|node| !read(node).is_empty()), || format!("the hook {hook} has not run"));
        entries.extend(variables(hook, &(0..4).map(read).collect::<String>(), "STANDIN_"));
    }
    entries
}

#[test]
fn json_metrics_log_and_hooks_of_a_standin_toml_cluster_stay() {
    if !test_has(usable()) {
        return;
    }
    let mut fields = Entries::new();
    let bed = &start_cluster(&mut fields);
    let directory = Folder::new("surface-watch");
    let watch = |node: usize| {
        let output = File::create(directory.file(&node.to_string())).unwrap();
        Process::start(bed.command(node, STANDIN).unwrap().args(["watch", "--json"]).stdout(output))
    };
    let _watches = [0, 1, 2].map(watch);
    let events = |node: usize| -> Vec<Value> {
        let text = fs::read_to_string(directory.file(&node.to_string())).unwrap();
        text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    };
    let expect = |node: usize, kind: &str, field: &str| {
        let has_come = || events(node).iter().any(|event| event["kind"] == kind && !event[field].is_null());
        wait(LIMIT, has_come, || format!("`watch` prints no `{kind}` with `{field}`: {:?}", events(node)));
    };
    (0..3).for_each(|node| expect(node, "begin", "time"));

    operate(bed, &mut fields);
    expect(0, "address", "from");
    expect(0, "reason", "last_move");
    let samples = metrics(&bed.inside(0, || http_get(METRICS, "/metrics")).unwrap());
    shrink(bed, &mut fields);
    expect(0, "removed", "node");
    expect(0, "removed", "address");

    // The nodes go one by one, the leader first.
    let leader = settle(bed, 0);
    assert!(leader < 3, "a removed node leads");
    note_json(bed, &mut fields, 0, &format!("why {}", bed.addresses()[0]));
    let (second, last) = ((leader + 1) % 3, (leader + 2) % 3);
    bed.kill(leader).unwrap();
    expect(last, "leader", "node");
    let hooks = hook_variables(bed);
    bed.kill(second).unwrap();
    expect(last, "majority", "majority");
    expect(second, "daemon", "up");

    for event in (0..3).flat_map(events) {
        json::add_fields(&mut fields, &format!("watch {}", event["kind"].as_str().unwrap()), &event, &[]);
    }
    let logs = || log_fields(&(0..4).map(|node| log(bed, node)).collect::<String>(), TOML_EVENTS);
    let log_list = List::open("standin.toml.log.json");
    // `moved` is logged with a delay. If something stays missing, the comparison below names it.
    let _ = comes_true(Duration::from_secs(5), || log_list.compare(&logs()).is_ok());
    verify([
        List::open("standin.cluster.json").compare(&fields),
        List::open("standin.toml.metrics").compare(&samples),
        List::open("standin.toml.hooks").compare(&hooks),
        log_list.compare(&logs()),
    ]);
}

/// Events that every run of the test above has.
const TOML_EVENTS: &[&str] = &[
    "listening",
    "node-connected",
    "node-dead",
    "lease-taken",
    "taking",
    "taken",
    "releasing",
    "addresses-reloaded",
    "moved",
];

#[test]
fn json_and_metrics_of_a_pair_and_of_a_new_host_stay() {
    let Some(bed) = hosts("surface-pair", 3) else { return };
    let file = |nodes: &[usize], options: &str| nodes_line(nodes) + options + &section(&bed.addresses()[0]);
    let check = |node| shell(&bed, node, &format!("{STANDIN} check {FILE}"));
    let mut fields = Entries::new();
    let mut note = |node, field: &str, value: bool| {
        wait(LIMIT, || status(&bed, node)[field] == value, || status(&bed, node).to_string());
        let mut status = status(&bed, node);
        let wanted = ["protected", "beacons", "waits_to_join", "advice"];
        status.as_object_mut().unwrap().retain(|name, _| wanted.contains(&name.as_str()));
        json::add_fields(&mut fields, "status", &status, &[]);
    };
    write(&bed, &file(&[0, 1], &format!("metrics = '{METRICS}'\n")));
    (0..2).for_each(|node| bed.start(node).unwrap());
    wait_until_healthy(&bed, &[0, 1]);
    note(0, "protected", true);
    shows(|| bed.inside(0, || http_get(METRICS, "/metrics")).unwrap(), "\nstandin_pair_protected 1\n");
    assert!(!(check(0) + &check(1)).contains("already answers"));

    write(&bed, &file(&[0, 1], "beacons = false\n"));
    (0..2).for_each(|node| drop(shell(&bed, node, &format!("{STANDIN} reload"))));
    note(0, "protected", false);
    wait_until_healthy(&bed, &[0, 1]);

    write(&bed, &file(&[2, 3, 4], "new-cluster = false\n"));
    shows(|| check(2), &format!("already answers for {}", bed.addresses()[0]));
    bed.start(2).unwrap();
    wait(LIMIT, || status(&bed, 2)["advice"].is_array(), || status(&bed, 2).to_string());
    note(2, "waits_to_join", true);

    write(&bed, &file(&[2, 3, 4], ""));
    shell(&bed, 2, &format!("{STANDIN} reload"));
    let missing = || status(&bed, 2)["missing_founders"].take();
    wait(LIMIT, || missing().is_array(), || status(&bed, 2).to_string());
    json::add_fields(&mut fields, "status", &serde_json::json!({ "missing_founders": missing() }), &[]);
    verify([List::open("standin.pair.json").compare(&fields)]);
}

/// The simulator prints the JSON. Its own test has the fields of a full rehearsal, which takes longer.
#[test]
fn json_fields_of_a_rehearsal_stay() {
    let is_built = Path::new(STANDIN).with_file_name("standin-sim").exists();
    if !test_has(is_built.then_some(()).ok_or_else(|| Error::new("standin-sim is not built"))) {
        return;
    }
    let directory = Folder::new("surface-rehearse");
    directory.write(
        "standin.toml",
        "nodes = ['10.0.0.1', '10.0.0.2']\n[[address]]\naddress = '192.0.2.10/24'\ninterface = 'eth0'\n",
    );
    let mut command = Command::new(STANDIN);
    command.args(["rehearse", "standin.toml", "--off", "0", "--json"]).current_dir(directory.path());
    let output = CommandOutput::from(command.output().unwrap());
    let value = json::values(&output.out).pop().unwrap_or_else(|| panic!("{output:?}"));
    let mut fields = Entries::new();
    json::add_fields(&mut fields, "rehearse", &value, &[]);
    verify([List::open("standin.rehearse.json").compare(&fields)]);
}

/// Starts a daemon in the test's own network, and waits until its metrics have this sample.
fn start(directory: &Folder, command: &mut Command, sample: &str) -> (Process, Entries) {
    let log = File::create(directory.file("log")).unwrap();
    let daemon = Process::start(command.args(["--log", "json"]).stderr(log));
    let page = || http_get(METRICS, "/metrics");
    wait_until(sample, || TcpStream::connect(METRICS).is_ok() && page().contains(sample));
    (daemon, metrics(&page()))
}

#[test]
fn metrics_log_and_script_variables_in_place_of_ctdbd_stay() {
    in_namespace(|| {
        ip("link set lo up");
        let directory = Folder::new("surface-ctdb");
        directory.write("nodes", "127.0.0.1\n");
        directory.write("public_addresses", "192.0.2.10/24 lo\n");
        directory.write("ctdb.conf", "[cluster]\nnode address = 127.0.0.1\nleader timeout = 2\n");
        directory.write("ctdb.tunables", "MonitorInterval=1\nElectionTimeout=1\n");
        let script = format!("[ $1 != init ] || env >{}", directory.file("env").display());
        directory.script("events/legacy/50.env.script", &script);
        let mut command = Command::new(STANDIND);
        command.env("CTDB_TEST_MODE", "yes").env_remove("CTDB_SOCKET").arg("--base").arg(directory.path());
        let (_daemon, mut samples) = start(&directory, command.args(["--metrics", METRICS]), ",node=");
        wait_until("a check has run", || http_get(METRICS, "/metrics").contains("standin_check_up{"));
        samples.extend(metrics(&http_get(METRICS, "/metrics")));
        let read = |name| fs::read_to_string(directory.file(name)).unwrap();
        verify([
            List::open("ctdb.metrics").compare(&samples),
            List::open("ctdb.hooks").compare(&Entries::from_iter(variables("script", &read("env"), "CTDB_"))),
            List::open("ctdb.log.json").compare(&log_fields(&read("log"), CTDB_EVENTS)),
        ]);
    });
}

/// Events that every run of the test above has.
const CTDB_EVENTS: &[&str] = &["listening", "runstate", "recovery-mode", "recovered", "taken-over"];

#[test]
fn metrics_and_log_of_a_witness_stay() {
    in_namespace(|| {
        ip("link set lo up");
        let directory = Folder::new("surface-gossip");
        // A state file with other nodes. In this network none of them answers.
        directory.write("nodes.conf", include_str!("../../../tests/frozen/files/nodes.conf"));
        let file = directory
            .write("witness.toml", &format!("bind = '127.0.0.1'\ndir = '.'\nmetrics = '{METRICS}'\n"));
        let mut command = Command::new(STANDIND);
        let (_daemon, samples) =
            start(&directory, command.arg("--gossip").arg(file), "standin_witness_link_up{");
        let log = fs::read_to_string(directory.file("log")).unwrap();
        verify([
            List::open("witness.metrics").compare(&samples),
            List::open("witness.log.json").compare(&log_fields(&log, &["listening"])),
        ]);
    });
}
