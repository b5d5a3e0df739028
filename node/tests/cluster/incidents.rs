//! The flight recorder: incidents on real hosts are recorded, collected, and replayed with identical decisions.
//!
//! Each daemon records its inputs and decisions in a *ring* file, and stores the part around an *incident*. `standin incident
//! save` collects the recordings of all nodes in one file, and `standin replay` runs them again. Its *account* is the output
//! of `--json`, and its *page* that of `--html`.
//!
//! The hosts are network namespaces. A test returns at once if `hosts` cannot make them. `assert_in_time!` marks the
//! assertions that a stall of the test machine can break.
//!
//! The helpers are from `main.rs` and `common/bed.rs`:
//!
//! - `write` installs the configuration. `nodes_line`, `section` (one address, on `eth1`) and `prefer` are parts of its text,
//!   and `LONG_LEASES` is a timing that outlasts the stalls of a busy machine.
//! - `shell` runs a script on a node, which must succeed. `standin` runs that command, which may fail. Both return the output.
//!   `log` is the daemon's log. `ALL` are the numbers of the three nodes, and `LIMIT` is a generous timeout.
//! - `shows` waits until a text contains a string, `wait` until a condition holds, and `served_by_any` until each address of
//!   a `Client` answers from one of the given nodes. The client keeps asking, and so measures downtime.
//! - `wait_out_start_up` waits until addresses no longer move for balance. `reload_by_signal` waits for its reload.
//! - `assert_unless_stalled` is an assertion whose failure is excused only if a daemon has measured a stall.
//!
//! Nodes 0, 1 and 2 are 10.77.0.1 to 10.77.0.3 on the private network; the virtual IPs are in 10.78.0.0/16, the public one.
//! A *part* of a file is the recording of one run of one daemon. It consists of *records*: a header, snapshots of the state,
//! inputs and decisions. A *frame* is a record with the log events that belong to it.
//!
//! The JSON that the tests read; times are in microseconds, and nodes are numbers:
//!
//! - The account has `addresses[].outages[]`, each from `from_us` to `to_us`, with the holders `before` and `after` it.
//! - The page's data has `stretches[]` (the outages that it draws, `from` and `to`), `faults[]` (`at` and `text`), and a
//!   `close_up` (the messages around the failover).

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use standin_recording::events;
use standin_recording::file::parts;
use standin_recording::record::{Header, Record, frames, records};
use standin_testbed::{Client, CommandOutput, Network, Testbed, assert_in_time};

use super::common::bed::{assert_unless_stalled, log, served_by_any, shows, wait};
use super::{
    ALL, LIMIT, LONG_LEASES, NODES, STANDIN, hosts, nodes_line, prefer, reload_by_signal, section, shell,
    standin, wait_out_start_up, wait_until_healthy, write,
};

/// Appears in the text and the output of commands, and must not appear in a recording.
const SECRET: &str = "hunter2";
/// An interface name that the page must escape. Only the recording brings it there.
const MARKUP: &str = "<b>&x";

/// The nodes' path of a directory that the test sees as `log` in each node's directory.
const SHARED: &str = "/var/log/ctdb";

/// The exit status of `replay` for a damaged or unsuitable file.
const BAD_DATA: i32 = 65;
/// Its exit status if the replayed daemon decides otherwise than the recorded one.
const DECISION_DIFFERS: i32 = 1;

/// Time for the daemons to record the aftermath of a failover.
const AFTERMATH: Duration = Duration::from_millis(1_500);

/// Where the test finds a node's `/var/lib/standin`.
fn state_directory(bed: &Testbed, node: usize) -> PathBuf {
    bed.folder(node).join("moves")
}

/// Runs `standin replay` in the directory of the file.
fn replay(file: &Path, arguments: &[&str]) -> CommandOutput {
    let mut command = Command::new(STANDIN);
    command.current_dir(file.parent().unwrap()).arg("replay").arg(file).args(arguments);
    command.output().unwrap().into()
}

/// Replays a file, which must succeed, and returns the output.
#[track_caller]
fn replay_ok(file: &Path, arguments: &[&str]) -> String {
    let replayed = replay(file, arguments);
    assert!(replayed.ok(), "{replayed:?}");
    replayed.out
}

#[track_caller]
fn assert_contains(text: &str, expected: &str) {
    assert!(text.contains(expected), "{expected:?} is missing from: {text}");
}

/// The command that writes [`incident_file`]. An empty `selection` selects the latest incident.
fn save_command(selection: &str) -> String {
    format!("{STANDIN} incident save {selection} --output {SHARED}/incident")
}

/// Where the test finds the incident that a node has saved.
fn incident_file(bed: &Testbed, node: usize) -> PathBuf {
    bed.folder(node).join("log/incident")
}

/// Saves the latest incident on a node, and returns the file's content.
fn save(bed: &Testbed, node: usize) -> Vec<u8> {
    shell(bed, node, &save_command(""));
    fs::read(incident_file(bed, node)).unwrap()
}

fn array(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

/// The seconds between two times in microseconds.
fn seconds_between(from: &Value, to: &Value) -> f64 {
    (to.as_f64().unwrap() - from.as_f64().unwrap()) / 1e6
}

/// The events of a file, as text. Every snapshot and every record of decisions must have valid ones.
fn events_of(file: &[u8]) -> String {
    let events: Vec<_> = parts(file)
        .flat_map(|part| frames(part.frames))
        .filter(|frame| matches!(frame.record, Record::Snapshot { .. } | Record::Decisions(_)))
        .flat_map(|frame| events::decode(frame.events).unwrap())
        .collect();
    format!("{events:?}")
}

/// Saves the last minute on node 0. Returns the file, its events, its replayed inputs and the list of incidents as one text.
pub(super) fn all_recorded_text(bed: &Testbed) -> String {
    shell(bed, 0, &save_command("--last 1m"));
    let file = incident_file(bed, 0);
    let saved = fs::read(&file).unwrap();

    let trace = replay_ok(&file, &["--trace", "inputs"]);
    let list = standin(bed, 0, "incident list");
    [String::from_utf8_lossy(&saved).into_owned(), events_of(&saved), trace, list].join("\n")
}

/// The first recording of a file, with one record replaced: the first for which `change` returns a replacement.
fn rewritten(file: &[u8], change: impl for<'a> Fn(&Record<'a>) -> Option<Record<'a>>) -> Vec<u8> {
    // A file begins with its magic and the version of its format.
    let records_start = standin_recording::file::MAGIC.len() + size_of::<u32>();
    // The cut covers all times, so it yields the whole part as a file.
    let part = parts(file).next().unwrap().cut(0, u64::MAX);

    let mut result = part[..records_start].to_vec();
    let mut is_changed = false;
    for (_, record) in records(&part[records_start..]) {
        if !is_changed && let Some(replacement) = change(&record) {
            is_changed = true;
            replacement.write(&mut result);
        } else {
            record.write(&mut result);
        }
    }
    result
}

/// The first recording of a file, with a changed header.
fn with_header(file: &[u8], change: fn(&mut Header)) -> Vec<u8> {
    rewritten(file, |record| {
        let Record::Header(mut header) = record.clone() else { return None };
        change(&mut header);
        Some(Record::Header(header))
    })
}

/// Recording takes many seconds, so all checks of a replay share this one incident.
#[test]
fn a_partition_and_a_power_loss_are_recorded_collected_and_replayed() {
    let Some(mut bed) = hosts("toml-replay", NODES) else { return };
    let addresses = bed.addresses()[..2].to_vec();
    write(&bed, &config_with_secrets(&addresses));
    let client = Client::asking(&bed, &addresses).unwrap();
    bed.start_all().unwrap();
    // The client reports each address with the node that answers for it: here, the one that it prefers.
    client.wait(Instant::now(), LIMIT, |holders| matches!(holders, [(_, Some(1)), (_, Some(2))])).unwrap();

    spread_the_secret(&bed);

    // Node 1 is cut off, and comes back.
    bed.partition(Network::Private, &[&[1], &[0, 2]]).unwrap();
    served_by_any(&client, &[0, 2], LIMIT);
    sleep(AFTERMATH);
    bed.heal(Network::Private).unwrap();
    sleep(Duration::from_secs(2));
    wait_until_healthy(&bed, &ALL);

    // Node 2 loses power, and the client measures the downtime of its address.
    let lost = Instant::now();
    bed.power_off(2).unwrap();
    served_by_any(&client, &[0, 1], LIMIT);
    let measured = client.longest_gap(addresses[1], lost, Instant::now()).length().as_secs_f64();
    sleep(AFTERMATH);

    shows(|| log(&bed, 0), "incident-saved");
    assert_both_faults_are_listed(&bed);

    let bytes = save(&bed, 0);
    let file = incident_file(&bed, 0);
    assert_recordings_are_private(&bed);

    let (account, page) = replay_to_account_and_page(&file);
    assert_identical_without_split_brain(&account);
    assert_last_outage_is_the_power_loss(&bed, &account, measured);
    assert_markup_is_escaped(&page);
    assert_secret_is_redacted(&bed, &file, &page);
    assert_scenario_has_both_faults(&file);

    drop(client);
    assert_replay_does_not_overwrite(&file, &bytes);
    bad_files_are_replayed_as_far_as_valid(&bytes, &file.with_file_name("bad"));
}

fn assert_both_faults_are_listed(bed: &Testbed) {
    let list = standin(bed, 0, "incident list");
    assert_contains(&list, "node 10.77.0.3 lost");
    assert_contains(&list, "node 10.77.0.2 cut off");
    // Node 2 has no power, so the command cannot ask it for its incidents.
    assert_contains(&list, "10.77.0.3: it is not reachable");
}

/// The ring, the directory of incidents and its one file must be for their owner alone.
fn assert_recordings_are_private(bed: &Testbed) {
    let modes = shell(bed, 0, "cd /var/lib/standin; stat -c %a /run/standin/recording incidents incidents/*");
    assert_eq!(modes, "600\n700\n600\n");
}

/// The page has [`MARKUP`] in JSON inside a script element, where `<` must be escaped.
fn assert_markup_is_escaped(page: &str) {
    assert!(page.contains("\\u003cb>&x"), "the page lacks the escaped interface name");
    assert!(!page.contains(MARKUP), "the page has unescaped markup");
}

/// `replay` must refuse to write its output to the file that it reads, which is named `incident` and has this content.
fn assert_replay_does_not_overwrite(file: &Path, content: &[u8]) {
    for option in ["--html", "--into-scenario"] {
        assert!(!replay(file, &[option, "incident"]).ok(), "{option} accepts the recording as its output");
        assert!(fs::read(file).unwrap() == content, "{option} has overwritten the recording");
    }
}

/// A configuration with [`SECRET`] in a check and a hook. The two addresses prefer nodes 1 and 2, and name [`MARKUP`].
fn config_with_secrets(addresses: &[Ipv4Addr]) -> String {
    let mut text = nodes_line(&ALL);
    for (address, node) in addresses.iter().zip([1, 2]) {
        text += &section(address).replace("\"eth1\"", &format!("['eth1', '{MARKUP}']"));
        text += &prefer(node);
    }
    text += &format!(
        "[[check]]\nname = 'web'\ncommand = '[ ! -e /run/sick ] || {SECRET}'\nevery = '200ms'\n\
         [commands]\naddress-up = 'echo {SECRET}'\n"
    );
    text
}

/// Brings the secret into the daemons' inputs, and leaves the cluster healthy.
fn spread_the_secret(bed: &Testbed) {
    // The shell's error message quotes the check's command, and travels to the other nodes.
    shell(bed, 0, "touch /run/sick");
    shows(|| log(bed, 0), "check-down");
    shows(|| standin(bed, 1, "status --json"), SECRET);

    // A reload reads the command again.
    shell(bed, 0, &format!("rm /run/sick && {STANDIN} reload"));
    shows(|| standin(bed, 1, "status"), "Cluster healthy");
    sleep(Duration::from_secs(2));
}

/// Replays a file, and returns the account and the HTML of the page.
fn replay_to_account_and_page(file: &Path) -> (Value, String) {
    let account = replay_ok(file, &["--json", "--html", "page.html"]);
    let page = fs::read_to_string(file.with_file_name("page.html")).unwrap();
    (serde_json::from_str(&account).unwrap(), page)
}

fn assert_identical_without_split_brain(account: &Value) {
    /// Enough to show that the replay has compared more than a daemon's start.
    const DECISIONS_MIN: u64 = 500;

    assert_eq!(account["identical"], true, "{account}");
    assert_eq!(account["problems"], json!([]));

    // Node 2 has no power, so its recording could not be collected.
    for host in [0, 1] {
        let recording = &account["hosts"][host]["recordings"][0];
        assert!(recording["decisions"].as_u64() > Some(DECISIONS_MIN), "{account}");
        // The hosts' clocks were matched by the messages between them.
        assert_eq!(recording["aligned_by_messages"], true, "{account}");
    }

    for address in array(&account["addresses"]) {
        assert_eq!(address["split_brain_us"], 0, "{account}");
    }
}

/// The last outage of the second address must begin on node 2, and last about the `measured` seconds.
fn assert_last_outage_is_the_power_loss(bed: &Testbed, account: &Value, measured: f64) {
    const TOLERANCE_SECONDS: f64 = 0.2;

    let outage = array(&account["addresses"][1]["outages"]).last().unwrap();
    let reported = seconds_between(&outage["from_us"], &outage["to_us"]);
    assert_unless_stalled(bed, outage["before"] == 2, &outage.to_string());
    assert_in_time!((reported - measured).abs() < TOLERANCE_SECONDS, "{measured} s: {outage}");
}

/// The secret must be neither in the saved file, nor in the events that node 0 has stored, nor in any output of `replay`.
fn assert_secret_is_redacted(bed: &Testbed, file: &Path, page: &str) {
    let trace = replay(file, &["--trace", "inputs"]).out;
    assert!(trace.contains(" input datagram from "), "the trace has no inputs");
    assert!(trace.contains(" lease-lost "), "the trace has no log events");
    assert!(!trace.contains(SECRET));

    // The states of nodes 0 and 1 at 8 s into the recording. They include the commands, which must be redacted.
    let states = replay(file, &["--state", "n0@8s", "--state", "n1@8s"]).out;
    assert_contains(&states, "[redacted ");
    assert!(!states.contains(SECRET));

    let saved = fs::read(file).unwrap();
    assert!(!String::from_utf8_lossy(&saved).contains(SECRET));
    assert!(!page.contains(SECRET));

    let mut incidents = fs::read_dir(state_directory(bed, 0).join("incidents")).unwrap();
    let stored = fs::read(incidents.next().unwrap().unwrap().path()).unwrap();
    for recording in [saved, stored] {
        let events = events_of(&recording);
        assert!(events.contains("check-down"));
        assert!(!events.contains(SECRET));
    }
}

/// `--into-scenario` writes a script for the simulator and runs it. That must have the partition and the power loss.
fn assert_scenario_has_both_faults(file: &Path) {
    let output = replay(file, &["--into-scenario", "incident.scn"]).out;
    let scenario = fs::read_to_string(file.with_file_name("incident.scn")).unwrap();

    // Faults are inferred from gaps between heartbeats, which a stall of the lost host leaves too.
    assert_in_time!(output.contains("it fails over the same way"), "{output}{scenario}");
    assert_in_time!(scenario.contains("partition private n0 n2 | n1"), "{scenario}");
    assert_in_time!(scenario.contains("power-off n2"), "{scenario}");
}

/// How `replay` must treat a bad file.
struct Expected {
    status: i32,
    /// Part of its output, on either stream.
    message: &'static str,
    /// Whether it still replays the valid part, with identical decisions.
    is_replayed: bool,
}

#[track_caller]
fn assert_replay(path: &Path, arguments: &[&str], expected: Expected) {
    let result = replay(path, arguments);
    assert_eq!(result.status, expected.status, "{result:?}");
    assert_contains(&format!("{}{}", result.err, result.out), expected.message);
    assert_eq!(result.out.contains("decisions are identical"), expected.is_replayed, "{result:?}");
}

/// Damages a valid file in several ways, and replays each result from `path`.
fn bad_files_are_replayed_as_far_as_valid(valid: &[u8], path: &Path) {
    // Any number will do for which the file ends inside a record.
    let missing_bytes = 13;
    let truncated = &valid[..valid.len() - missing_bytes];
    fs::write(path, truncated).unwrap();
    assert_replay(
        path,
        &[],
        Expected { status: BAD_DATA, message: "the last record is torn", is_replayed: true },
    );

    let mut flipped = valid.to_vec();
    // The first quarter ends inside the first of the two recordings, which is node 0's.
    let any_bit = 0b100;
    flipped[valid.len() / 4] ^= any_bit;
    fs::write(path, flipped).unwrap();
    let message = "in the recording of 10.77.0.1: ";
    assert_replay(path, &[], Expected { status: BAD_DATA, message, is_replayed: true });

    // `installation` identifies the cluster.
    let other_cluster = with_header(valid, |header| header.installation += 1);
    fs::write(path, [valid, &other_cluster].concat()).unwrap();
    assert_replay(path, &[], Expected { status: BAD_DATA, message: "another cluster", is_replayed: true });

    // `sources` identifies the code that has made the recording.
    let other_build = with_header(valid, |header| header.sources = "0".into());
    fs::write(path, other_build).unwrap();
    let message = "recorded by another build";
    assert_replay(path, &[], Expected { status: BAD_DATA, message, is_replayed: false });
    assert_replay(path, &["--other-build"], Expected { status: 0, message, is_replayed: true });

    // The first record with a fair amount of encoded decisions loses them, so the replay makes some that were not recorded.
    let decisions_dropped = rewritten(valid, |record| {
        let has_decisions = matches!(record, Record::Decisions(decisions) if decisions.len() > 12);
        has_decisions.then_some(Record::Decisions(&[]))
    });
    fs::write(path, decisions_dropped).unwrap();
    assert_replay(
        path,
        &[],
        Expected { status: DECISION_DIFFERS, message: "a decision differs", is_replayed: false },
    );

    fs::write(path, "nodes = []").unwrap();
    assert_replay(path, &[], Expected { status: BAD_DATA, message: "not a recording", is_replayed: false });
}

/// Saves what node 2 can collect, and returns the account and the JSON data inside the page.
fn account_and_page_data(bed: &Testbed, selection: &str) -> (Value, Value) {
    shell(bed, 2, &save_command(selection));
    let (account, page) = replay_to_account_and_page(&incident_file(bed, 2));

    let (_, rest) = page.split_once("id=\"data\">").unwrap();
    let (data, _) = rest.split_once("</script>").unwrap();
    (account, serde_json::from_str(data).unwrap())
}

/// The start of a configuration in which nodes 0, 1 and 2 are named web1, web2 and web3.
fn named_nodes() -> String {
    let [web1, web2, web3] = ALL.map(|node| Network::Private.address(node));
    format!("nodes = {{ web1 = '{web1}', web2 = '{web2}', web3 = '{web3}' }}\n{LONG_LEASES}")
}

/// One address that prefers web1, then web2, and does not fail back during a test. The check hangs once `/run/hangs` exists.
fn config_for_failover(address: Ipv4Addr) -> String {
    let placement = "prefer = ['web1', 'web2']\n[placement]\nreturn-home-after = '10m'\n";
    let check = "[[check]]\nname = 'web'\ncommand = '[ ! -e /run/hangs ] || sleep 60'\nevery = '300ms'\ntimeout = '1500ms'\n";
    named_nodes() + &section(&address) + placement + check
}

/// A failure of web1, and the words with which it must be reported.
struct Failure {
    /// Names the test's network namespaces and directory.
    testbed_name: &'static str,
    inject: fn(&mut Testbed),
    /// Runs after the failover, before the recordings are collected.
    repair: fn(&Testbed),
    /// How the page names the failure.
    title: &'static str,
    /// How `incident list` names it.
    listed: &'static str,
}

/// Makes an address fail over from web1 to web2, and compares every report of its downtime with a client's measurement.
fn compare_downtimes(failure: &Failure) {
    /// How many seconds more than the client the daemons may report. They count from the last heartbeat or passed check,
    /// which precedes the fault by up to an interval.
    const EARLY: f64 = 0.7;
    /// How many seconds less they may report.
    const LATE: f64 = 0.3;
    /// By how many seconds a replay and `standin why` may differ. A replay has each node's own times, while the author of the
    /// history's record learns of one end of the outage by a heartbeat.
    const DELIVERY: f64 = 0.05;

    let Some(mut bed) = hosts(failure.testbed_name, NODES) else { return };
    let address = bed.addresses()[0];
    write(&bed, &config_for_failover(address));
    let client = Client::asking(&bed, &[address]).unwrap();
    bed.start_all().unwrap();
    wait_out_start_up(&bed, &ALL);
    served_by_any(&client, &[0], LIMIT);

    // The downtime that the client measures. Injecting the fault takes time, which widens the tolerance.
    let began = Instant::now();
    (failure.inject)(&mut bed);
    let injection = began.elapsed().as_secs_f64();
    served_by_any(&client, &[1], LIMIT);
    let measured = client.longest_gap(address, began, Instant::now()).length().as_secs_f64();

    // The downtime that `standin why` reports.
    wait(LIMIT, || last_move(&bed, address)["to"] == 1, || last_move(&bed, address).to_string());
    let why = last_move(&bed, address)["down_seconds"].as_f64().unwrap();

    // The downtime that a replay reports.
    (failure.repair)(&bed);
    shows(|| standin(&bed, 2, "incident list"), &format!("{}; {address} moved to web2", failure.listed));
    assert_incident_is_listed_with_downtime_and_replays(&bed, address);
    let (account, page) = account_and_page_data(&bed, "");
    let outage =
        array(&account["addresses"][0]["outages"]).iter().rfind(|outage| outage["after"] == 1).unwrap();
    let replayed = seconds_between(&outage["from_us"], &outage["to_us"]);

    let figures = format!("client {measured:.3} s, why {why} s, replay {replayed} s: {outage}");
    println!("{figures}");
    assert_page_shows_outage(&page, outage, failure.title, &figures);
    assert_in_time!((replayed - why).abs() < DELIVERY, "{figures}");
    let tolerated = (-LATE - injection)..(EARLY + injection);
    assert_in_time!(tolerated.contains(&(why - measured)), "{figures}");
}

/// The incident in which an address has moved to web2 has the downtime that `standin why` reports, and replays by its ID.
fn assert_incident_is_listed_with_downtime_and_replays(bed: &Testbed, address: Ipv4Addr) {
    let listed = || {
        let list: Value = bed.json(2, "incident list").unwrap();
        let is_failover =
            |incident: &&Value| incident["description"].as_str().unwrap().contains("moved to web2");
        array(&list["incidents"]).iter().rfind(is_failover).unwrap().clone()
    };
    let agrees = || listed()["down_seconds"] == last_move(bed, address)["down_seconds"];
    wait(LIMIT, agrees, || format!("{} against {}", listed(), last_move(bed, address)));

    let incident = listed();
    let id = incident["id"].as_str().unwrap();
    let replayed = shell(bed, 2, &format!("{STANDIN} replay {id} --html {SHARED}/by-id.html"));
    assert_contains(&replayed, "moved from web1 to web2");
    assert_contains(&shell(bed, 2, &format!("cat {SHARED}/by-id.html")), &format!("standin replay {id}"));

    assert_incident_reaches_a_workstation(bed, id);

    let of_file = bed.shell(2, &format!("cd /run && echo text >{id} && {STANDIN} replay {id}")).unwrap();
    assert_eq!(of_file.status, BAD_DATA, "a file of that name comes first: {of_file:?}");
    assert_contains(&standin(bed, 2, "replay 20200101T000000Z"), "there is no incident 20200101T000000Z");
}

/// With `--host`, an incident is saved and replayed. The login leads to another directory of the same host.
fn assert_incident_reaches_a_workstation(bed: &Testbed, id: &str) {
    let programs = Path::new(STANDIN).parent().unwrap().display();
    let output = shell(
        bed,
        2,
        &format!(
            r#"set -e; mkdir {SHARED}/workstation; cd {SHARED}/workstation; PATH=$PWD:{programs}:$PATH
            printf '%s\n' '#!/bin/sh' '[ "$1" = -G ] && exit' 'shift $(($# - 1)); cd ..; exec sh -c "$1"' >ssh
            chmod +x ssh
            standin --host web3 incident save {id} --output saved.rec
            stat -c 'mode %a' saved.rec
            standin --host web3 replay {id}"#
        ),
    );

    assert_contains(&output, "to saved.rec");
    assert_contains(&output, "mode 600");
    assert_contains(&output, "moved from web1 to web2");
    assert!(parts(&fs::read(bed.folder(2).join("log/workstation/saved.rec")).unwrap()).count() > 0);
}

/// The last move of an address according to web2, or null.
fn last_move(bed: &Testbed, address: Ipv4Addr) -> Value {
    let why: Value = serde_json::from_str(&standin(bed, 1, &format!("why {address} --json"))).unwrap();
    array(&why["moves"]).last().cloned().unwrap_or_default()
}

/// The page must draw an outage of the account, and name the fault `title` as its cause. `figures` is for failure messages.
fn assert_page_shows_outage(page: &Value, outage: &Value, title: &str, figures: &str) {
    /// How many seconds may lie between the start of the outage and the time that the page gives its cause.
    const CAUSE_WITHIN: f64 = 2.0;

    let stretches = &page["stretches"];
    let is_drawn = array(stretches)
        .iter()
        .any(|stretch| stretch["from"] == outage["from_us"] && stretch["to"] == outage["to_us"]);
    assert!(is_drawn, "{figures}: {stretches}");

    let close_up = page["close_up"].to_string();
    assert_contains(&close_up, "heartbeat ");
    assert!(!close_up.contains("of node 0"), "the page has a number instead of a name: {close_up}");

    assert_in_time!(page["title"].as_str().unwrap().starts_with(title), "{}", page["title"]);
    let cause = array(&page["faults"])
        .iter()
        .rfind(|fault| fault["text"].as_str().unwrap().eq_ignore_ascii_case(title))
        .unwrap();
    assert_in_time!(
        seconds_between(&outage["from_us"], &cause["at"]).abs() < CAUSE_WITHIN,
        "{figures}: {cause}"
    );
}

#[test]
fn downtime_of_a_hung_service_is_the_clients() {
    compare_downtimes(&Failure {
        testbed_name: "toml-hung",
        inject: |bed| {
            // Neither the client nor the check gets an answer.
            shell(bed, 0, "ip rule add to 10.78.0.0/16 blackhole && : >/run/hangs");
        },
        repair: |_| (),
        title: "Service of check web hangs: web1",
        listed: "check web failed on web1",
    });
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Cables {
    PluggedIn,
    Pulled,
}

fn set_cables_of_web1(bed: &Testbed, cables: Cables) {
    for network in [Network::Private, Network::Public] {
        bed.cable(0, network, cables == Cables::PluggedIn).unwrap();
    }
}

#[test]
fn downtime_of_a_pulled_cable_is_the_clients() {
    compare_downtimes(&Failure {
        testbed_name: "toml-pulled",
        inject: |bed| set_cables_of_web1(bed, Cables::Pulled),
        repair: |bed| {
            set_cables_of_web1(bed, Cables::PluggedIn);
            wait_until_healthy(bed, &ALL);
        },
        title: "Cable pulled: web1",
        listed: "cable pulled on web1 (no link on eth1)",
    });
}

#[test]
fn downtime_of_a_power_loss_is_the_clients() {
    compare_downtimes(&Failure {
        testbed_name: "toml-dark",
        inject: |bed| bed.power_off(0).unwrap(),
        repair: |_| (),
        title: "Power lost or cut off: web1",
        listed: "node web1 lost",
    });
}

#[test]
fn a_removed_address_is_not_down_and_a_removed_check_does_not_fail() {
    /// Less than the two seconds for which each of the later configurations is active.
    const BRIEF_MICROS: u64 = 1_900_000;

    let Some(bed) = hosts("toml-removed", NODES) else { return };
    let [kept, restored, removed] = [0, 1, 2].map(|index| section(&bed.addresses()[index]));
    let check = "[[check]]\nname = 'web'\ncommand = '[ ! -e /run/sick ]'\nevery = '200ms'\n";
    write(&bed, &(named_nodes() + &kept + &restored + &removed + check));
    bed.start_all().unwrap();
    wait_until_healthy(&bed, &ALL);
    shell(&bed, 0, "touch /run/sick");
    shows(|| log(&bed, 0), "check-down");

    // The first reload removes the failing check and two addresses, and the second restores one of them.
    for text in [named_nodes() + &kept, named_nodes() + &kept + &restored] {
        write(&bed, &text);
        for node in ALL {
            reload_by_signal(&bed, node);
        }
        wait_until_healthy(&bed, &ALL);
        sleep(Duration::from_secs(2));
    }

    let (account, page) = account_and_page_data(&bed, "--last 5m");
    assert!(account["events"].to_string().contains("check web removed: web1"), "{account}");
    for stretch in array(&page["stretches"]) {
        let length = stretch["to"].as_u64().unwrap() - stretch["from"].as_u64().unwrap();
        assert_in_time!(length < BRIEF_MICROS, "{}", page["stretches"]);
    }
    for address in array(&account["addresses"]) {
        assert_in_time!(address["downtime_us"].as_u64().unwrap() < BRIEF_MICROS, "{account}");
    }
}

/// Starts the only node, and waits until it serves.
fn start_and_serve(bed: &Testbed, client: &Client) {
    bed.start(0).unwrap();
    shows(|| standin(bed, 0, "status"), "Cluster healthy");
    served_by_any(client, &[0], LIMIT);
}

/// Kills the only node's daemon, and waits until its address is gone.
fn crash(bed: &Testbed) {
    bed.kill(0).unwrap();
    wait(LIMIT, || !bed.runs(0).unwrap() && bed.addresses_on(0).unwrap().is_empty(), String::new);
}

/// Sends node 0 so many requests that their records exceed a ring of 256 KiB.
fn overflow_the_ring(bed: &Testbed) {
    let script = r#"
import json, socket
control = socket.socket(socket.AF_UNIX)
control.connect("/run/standin/control.socket")
stream = control.makefile("rw")
request = {"version": 1, "command": "connections", "address": "10.78.1.1"}
for _ in range(3000):
    print(json.dumps(request, separators=(",", ":")), file=stream, flush=True)
    stream.readline()
"#;
    shell(bed, 0, &format!("python3 -c '{script}'"));
}

#[test]
fn a_crash_is_saved_by_the_next_start_and_full_file_systems_stop_only_the_recording() {
    let Some(bed) = hosts("toml-crash", 1) else { return };
    let config = nodes_line(&[0]) + &section(&bed.addresses()[0]);
    write(&bed, &format!("{config}[recorder]\nring-size = '256KiB'\n"));
    let file = incident_file(&bed, 0);
    let client = Client::asking(&bed, &bed.addresses()[..1]).unwrap();
    start_and_serve(&bed, &client);

    // Nothing is stored without an incident, even when the ring wraps.
    overflow_the_ring(&bed);
    assert_eq!(standin(&bed, 0, "incident list"), "No incident has been recorded.\n");
    assert_eq!(shell(&bed, 0, "ls /var/lib/standin/incidents 2>/dev/null || true"), "");

    // A crash is listed at once, and the next start stores it.
    crash(&bed);
    assert_contains(&standin(&bed, 0, "incident list"), "daemon crashed on this host");
    start_and_serve(&bed, &client);
    shows(|| log(&bed, 0), "-crash.rec");
    // `first` is the time of the oldest snapshot, which is zero until the ring overwrites the start of the run.
    assert!(parts(&save(&bed, 0)).any(|part| part.crashed && part.first > 0), "the ring has not wrapped");
    assert_contains(&replay_ok(&file, &[]), "daemon killed or crashed: 10.77.0.1");

    // With a full disk the node still serves, and a crash can still be saved.
    crash(&bed);
    shell(&bed, 0, "mount -t tmpfs -o size=4k full /var/lib/standin/incidents");
    start_and_serve(&bed, &client);
    shows(|| log(&bed, 0), "WARN incident-not-saved /var/lib/standin/incidents: the disk is full");
    assert!(parts(&save(&bed, 0)).any(|part| part.crashed));
    replay_ok(&file, &[]);

    // Without room for the ring, the daemon records in memory.
    bed.stop(0).unwrap();
    shell(&bed, 0, "mount -t tmpfs -o size=128k small /run/standin");
    start_and_serve(&bed, &client);
    shows(|| log(&bed, 0), "WARN recorder-in-memory");
    shell(&bed, 0, &save_command("--last 1m"));
    replay_ok(&file, &[]);

    // A reload can switch the recorder off.
    write(&bed, &format!("{config}[recorder]\nenabled = false\n"));
    shell(&bed, 0, &format!("{STANDIN} reload"));
    assert_contains(&standin(&bed, 0, "incident list"), "it is not recording");
}

/// Configures `count` addresses. Only one of the three nodes exists, so it has no majority and adds none of them.
fn configure_addresses(bed: &Testbed, count: usize) {
    /// How many addresses each /24 gets, from .1 on.
    const PER_SUBNET: usize = 250;

    let mut text = nodes_line(&ALL);
    for (subnet, first) in (1..).zip((0..count).step_by(PER_SUBNET)) {
        let last = PER_SUBNET.min(count - first);
        text += &format!(
            "[[address]]\naddress = '10.78.{subnet}.1-10.78.{subnet}.{last}/16'\ninterface = 'eth1'\n"
        );
    }
    write(bed, &text);
}

/// The documented default of `recorder.ring-size`: 3 MiB, and 1 MiB more for every 1,000 addresses.
const fn default_ring_mebibytes(addresses: u64) -> u64 {
    3 + addresses / 1_000
}

/// Node 0 must have a ring of this size, with a recording that can be saved and replayed.
fn assert_ring(bed: &Testbed, mebibytes: u64) {
    // Only a running daemon answers with this field.
    shows(|| standin(bed, 0, "status --json"), "this_node");
    let size = shell(bed, 0, "stat -c %s /run/standin/recording");
    assert_eq!(size.trim(), (mebibytes << 20).to_string());

    // A new ring may still be empty, so the test saves until the file has a recording.
    let file = incident_file(bed, 0);
    let command = save_command("--last 1m");
    shell(bed, 0, &format!("rm -f {SHARED}/incident"));
    wait(
        LIMIT,
        || {
            bed.shell(0, &command).unwrap();
            parts(&fs::read(&file).unwrap_or_default()).next().is_some()
        },
        || format!("{:?}", bed.shell(0, &command).unwrap()),
    );

    assert_contains(&replay_ok(&file, &[]), "identical");
}

#[test]
fn the_default_ring_follows_the_number_of_addresses_at_a_reload_and_a_start() {
    let Some(bed) = hosts("toml-ring", 1) else { return };
    configure_addresses(&bed, 1);
    bed.start(0).unwrap();
    assert_ring(&bed, default_ring_mebibytes(1));

    // A reload grows the ring, but does not shrink it.
    for count in [5_000, 1_000] {
        configure_addresses(&bed, count);
        let reload = bed.shell(0, &format!("{STANDIN} reload")).unwrap();
        assert_in_time!(!reload.out.contains("could not be read within"), "{reload:?}");
        assert!(reload.ok(), "{reload:?}");
        assert_ring(&bed, default_ring_mebibytes(5_000));
    }

    // A restart does.
    bed.stop(0).unwrap();
    bed.start(0).unwrap();
    assert_ring(&bed, default_ring_mebibytes(1_000));
    assert!(!log(&bed, 0).contains("recorder-stopped"), "{}", log(&bed, 0));
}

/// The incident in the state directory of 0.3.0 must be listed, saved, replayed and explained. Its name, addresses and times
/// are those of the sample in `tests/frozen/incidents`.
fn assert_old_incident_is_usable(bed: &Testbed) {
    assert_contains(&standin(bed, 0, "incident list"), "node 10.89.0.3 lost; failover from a lost node");

    shell(bed, 0, &save_command("20261229T040026Z"));
    let replayed = replay(&incident_file(bed, 0), &["--other-build"]);
    let outage = "10.89.1.12: 1.020 s at 5.105, moved from 10.89.0.3 to 10.89.0.1";
    assert!(replayed.out.contains(outage), "{replayed:?}");

    assert_contains(&standin(bed, 0, "why 10.89.1.12"), "10.89.0.3 was lost");
}

#[test]
fn the_state_directory_of_0_3_0_opens_and_its_incident_is_listed_saved_and_told() {
    let Some(bed) = hosts("toml-old-state", 1) else { return };
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/frozen/incidents/231268b9");
    let copied =
        Command::new("cp").arg("-r").arg(sample.join("state/.")).arg(state_directory(&bed, 0)).status();
    assert!(copied.unwrap().success());
    write(&bed, &fs::read_to_string(sample.join("standin.toml")).unwrap());

    // Without a daemon, the command reads the files itself.
    assert_old_incident_is_usable(&bed);

    // The daemon starts only on a host that has the address of one of the sample's nodes.
    shell(&bed, 0, "ip address add 10.89.0.1/24 dev eth0");
    bed.start(0).unwrap();
    wait(LIMIT, || standin(&bed, 0, "status").contains("10.89.0.3"), || log(&bed, 0));
    assert_old_incident_is_usable(&bed);
}
