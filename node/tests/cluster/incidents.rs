//! The flight recorder: incidents on real hosts are recorded, collected, and replayed with identical decisions.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use standin_recording::events;
use standin_recording::file::parts;
use standin_recording::record::{Record, frames, records};
use standin_testbed::{Client, CommandOutput, Network, Testbed, assert_in_time};

use super::common::bed::{assert_unless_stalled, log, served_by_any, shows, wait};
use super::{
    ALL, LIMIT, LONG_LEASES, NODES, STANDIN, hosts, nodes_line, prefer, reload_by_signal, section, shell,
    standin, wait_out_start_up, wait_until_healthy, write,
};

/// In the text and the output of commands.
const SECRET: &str = "hunter2";
/// An interface's name, which only the recording brings into the page.
const MARKUP: &str = "<b>&x";

/// A directory as the nodes see it; outside it is `log`.
const SHARED: &str = "/var/log/ctdb";

fn replay(file: &Path, arguments: &[&str]) -> CommandOutput {
    let directory = file.parent().unwrap();
    Command::new(STANDIN)
        .current_dir(directory)
        .arg("replay")
        .arg(file)
        .args(arguments)
        .output()
        .unwrap()
        .into()
}

/// Saves the latest incident on a node, and returns the file's content.
fn save(bed: &Testbed, node: usize) -> Vec<u8> {
    shell(bed, node, &format!("{STANDIN} incident save --output {SHARED}/incident"));
    fs::read(bed.folder(node).join("log/incident")).unwrap()
}

/// The events of a file, which must have them for every input that its daemons have handled.
fn events_of(file: &[u8]) -> String {
    let all = parts(file).flat_map(|part| frames(part.frames));
    let all = all.filter(|frame| matches!(frame.record, Record::Snapshot { .. } | Record::Decisions(_)));
    format!("{:?}", all.flat_map(|frame| events::decode(frame.events).unwrap()).collect::<Vec<_>>())
}

/// The same file with the first record changed that `change` has a replacement for.
fn rewritten(file: &[u8], change: impl for<'a> Fn(&Record<'a>) -> Option<Record<'a>>) -> Vec<u8> {
    let start = standin_recording::file::MAGIC.len() + 4;
    let part = parts(file).next().unwrap().cut(0, u64::MAX);
    let (mut out, mut is_changed) = (part[..start].to_vec(), false);
    for (_, record) in records(&part[start..]) {
        let changed = change(&record).filter(|_| !is_changed);
        is_changed |= changed.is_some();
        changed.unwrap_or(record).write(&mut out);
    }
    out
}

#[test]
fn a_partition_and_a_power_loss_are_recorded_collected_and_replayed() {
    let Some(mut bed) = hosts("toml-replay", NODES) else { return };
    let addresses = bed.addresses()[..2].to_vec();
    let mut text = nodes_line(&ALL);
    for (address, node) in addresses.iter().zip([1, 2]) {
        text += &(section(address).replace("\"eth1\"", &format!("['eth1', '{MARKUP}']")) + &prefer(node));
    }
    text += &format!(
        "[[check]]\nname = 'web'\ncommand = '[ ! -e /run/sick ] || {SECRET}'\nevery = '200ms'\n\
         [commands]\naddress-up = 'echo {SECRET}'\n"
    );
    write(&bed, &text);
    let client = Client::asking(&bed, &addresses).unwrap();
    bed.start_all().unwrap();
    client.wait(Instant::now(), LIMIT, |all| all[0].1 == Some(1) && all[1].1 == Some(2)).unwrap();
    // The shell's complaint quotes the command, and travels to the other nodes. A reload reads the command again.
    shell(&bed, 0, "touch /run/sick");
    shows(|| log(&bed, 0), "check-down");
    shows(|| standin(&bed, 1, "status --json"), SECRET);
    shell(&bed, 0, &format!("rm /run/sick && {STANDIN} reload"));
    shows(|| standin(&bed, 1, "status"), "Cluster healthy");
    sleep(Duration::from_secs(2));

    bed.partition(Network::Private, &[&[1], &[0, 2]]).unwrap();
    served_by_any(&client, &[0, 2], LIMIT);
    sleep(Duration::from_millis(1_500));
    bed.heal(Network::Private).unwrap();
    sleep(Duration::from_secs(2));
    wait_until_healthy(&bed, &ALL);
    let lost = Instant::now();
    bed.power_off(2).unwrap();
    served_by_any(&client, &[0, 1], LIMIT);
    let measured = client.longest_gap(addresses[1], lost, Instant::now()).length().as_secs_f64();
    sleep(Duration::from_millis(1_500));
    shows(|| log(&bed, 0), "incident-saved");
    let list = standin(&bed, 0, "incident list");
    assert!(list.contains("node 10.77.0.3 lost"), "{list}");
    assert!(
        list.contains("node 10.77.0.2 cut off") && list.contains("10.77.0.3: it is not reachable"),
        "{list}"
    );
    let (bytes, file) = (save(&bed, 0), bed.folder(0).join("log/incident"));
    assert_eq!(
        shell(&bed, 0, "cd /var/lib/standin; stat -c %a /run/standin/recording incidents incidents/*"),
        "600\n700\n600\n"
    );

    let replayed = replay(&file, &["--json", "--html", "page.html"]);
    assert!(replayed.ok(), "{replayed:?}");
    let account: Value = serde_json::from_str(&replayed.out).unwrap();
    assert_eq!((&account["identical"], &account["problems"]), (&json!(true), &json!([])));
    for host in [0, 1] {
        let recording = &account["hosts"][host]["recordings"][0];
        assert!(
            recording["decisions"].as_u64() > Some(500) && recording["aligned_by_messages"] == true,
            "{account}"
        );
    }
    assert!(
        account["addresses"].as_array().unwrap().iter().all(|one| one["split_brain_us"] == 0),
        "{account}"
    );
    let last = account["addresses"][1]["outages"].as_array().unwrap().last().unwrap();
    let reported = (last["to_us"].as_f64().unwrap() - last["from_us"].as_f64().unwrap()) / 1e6;
    assert_unless_stalled(&bed, last["before"] == 2, &last.to_string());
    assert_in_time!((reported - measured).abs() < 0.2, "{measured} s: {last}");
    let page = fs::read_to_string(file.with_file_name("page.html")).unwrap();
    assert!(page.contains("\\u003cb>&x") && !page.contains(MARKUP));

    let (trace, states) = (
        replay(&file, &["--trace", "inputs"]).out,
        replay(&file, &["--state", "n0@8s", "--state", "n1@8s"]).out,
    );
    assert!(
        trace.contains(" input datagram from ")
            && trace.contains(" lease-lost ")
            && states.contains("[redacted "),
        "{states}"
    );
    let stored = fs::read_dir(bed.folder(0).join("moves/incidents")).unwrap().next().unwrap().unwrap().path();
    let events = [events_of(&bytes), events_of(&fs::read(stored).unwrap())];
    assert!(events.iter().all(|all| all.contains("check-down") && !all.contains(SECRET)));
    for recorded in [String::from_utf8_lossy(&bytes).into_owned(), trace, states, page] {
        assert!(!recorded.contains(SECRET));
    }

    let derived = replay(&file, &["--into-scenario", "incident.scn"]).out;
    let scenario = fs::read_to_string(file.with_file_name("incident.scn")).unwrap();
    // Faults are inferred from gaps between heartbeats, which a stall of the lost host leaves too.
    assert_in_time!(derived.contains("it fails over the same way"), "{derived}{scenario}");
    assert_in_time!(
        scenario.contains("partition private n0 n2 | n1") && scenario.contains("power-off n2"),
        "{scenario}"
    );
    drop(client);
    for option in ["--html", "--into-scenario"] {
        assert!(!replay(&file, &[option, "incident"]).ok() && fs::read(&file).unwrap() == bytes, "{option}");
    }
    bad_files_are_replayed_as_far_as_valid(&bytes, &file.with_file_name("bad"));
}

fn bad_files_are_replayed_as_far_as_valid(bytes: &[u8], path: &Path) {
    let mut flipped = bytes.to_vec();
    flipped[bytes.len() / 4] ^= 4;
    let with_header = |change: fn(&mut standin_recording::record::Header)| {
        rewritten(bytes, |record| {
            let Record::Header(mut header) = record.clone() else { return None };
            change(&mut header);
            Some(Record::Header(header))
        })
    };
    let other_build = with_header(|header| header.sources = "0".into());
    let undecided = rewritten(bytes, |record| {
        matches!(record, Record::Decisions(all) if all.len() > 12).then_some(Record::Decisions(&[]))
    });
    for (content, arguments, status, said, is_replayed) in [
        (bytes[..bytes.len() - 13].to_vec(), &[][..], 65, "the last record is torn", true),
        (flipped, &[], 65, "in the recording of 10.77.0.1: ", true),
        ([bytes, &with_header(|header| header.installation += 1)].concat(), &[], 65, "another cluster", true),
        (other_build.clone(), &[], 65, "recorded by another build", false),
        (other_build, &["--other-build"], 0, "recorded by another build", true),
        (undecided, &[], 1, "a decision differs", false),
        (b"nodes = []".to_vec(), &[], 65, "not a recording", false),
    ] {
        fs::write(path, content).unwrap();
        let result = replay(path, arguments);
        assert!(
            result.status == status && format!("{}{}", result.err, result.out).contains(said),
            "{said}: {result:?}"
        );
        assert_eq!(result.out.contains("decisions are identical"), is_replayed, "{said}: {result:?}");
    }
}

/// Saves what node 2 can collect, and returns the account and the data of the page.
fn account_and_page(bed: &Testbed, which: &str) -> (Value, Value) {
    shell(bed, 2, &format!("{STANDIN} incident save {which} --output {SHARED}/incident"));
    let file = bed.folder(2).join("log/incident");
    let replayed = replay(&file, &["--json", "--html", "page.html"]);
    assert!(replayed.ok(), "{replayed:?}");
    let page = fs::read_to_string(file.with_file_name("page.html")).unwrap();
    let (data, _) = page.split_once("id=\"data\">").unwrap().1.split_once("</script>").unwrap();
    (serde_json::from_str(&replayed.out).unwrap(), serde_json::from_str(data).unwrap())
}

fn named_nodes() -> String {
    let [a, b, c] = ALL.map(|node| Network::Private.address(node));
    format!("nodes = {{ web1 = '{a}', web2 = '{b}', web3 = '{c}' }}\n{LONG_LEASES}")
}

/// Makes an address fail over from web1 to web2, and compares every report of its downtime with a client's.
fn compare_downtimes(name: &str, fault: fn(&mut Testbed), repair: fn(&Testbed), [title, listed]: [&str; 2]) {
    /// The daemons count from the last heartbeat or passed check, which precedes the fault by up to an interval.
    const EARLY: f64 = 0.7;
    const LATE: f64 = 0.3;

    let Some(mut bed) = hosts(name, NODES) else { return };
    let address = bed.addresses()[0];
    let rest = "prefer = ['web1', 'web2']\n[placement]\nreturn-home-after = '10m'\n[[check]]\nname = 'web'\n\
                command = '[ ! -e /run/hangs ] || sleep 60'\nevery = '300ms'\ntimeout = '1500ms'\n";
    write(&bed, &(named_nodes() + &section(&address) + rest));
    let client = Client::asking(&bed, &[address]).unwrap();
    bed.start_all().unwrap();
    wait_out_start_up(&bed, &ALL);
    served_by_any(&client, &[0], LIMIT);

    let began = Instant::now();
    fault(&mut bed);
    let injection = began.elapsed().as_secs_f64();
    served_by_any(&client, &[1], LIMIT);
    let measured = client.longest_gap(address, began, Instant::now()).length().as_secs_f64();
    let last_move = || {
        let why: Value = serde_json::from_str(&standin(&bed, 1, &format!("why {address} --json"))).unwrap();
        why["moves"].as_array().unwrap().last().cloned().unwrap_or_default()
    };
    wait(LIMIT, || last_move()["to"] == 1, || last_move().to_string());
    let why = last_move()["down_seconds"].as_f64().unwrap();
    repair(&bed);
    shows(|| standin(&bed, 2, "incident list"), &format!("{listed}; {address} moved to web2"));

    let (account, page) = account_and_page(&bed, "");
    let outages = account["addresses"][0]["outages"].as_array().unwrap();
    let outage = outages.iter().rfind(|it| it["after"] == 1).unwrap();
    let seconds = |from: &Value, to: &Value| (to.as_f64().unwrap() - from.as_f64().unwrap()) / 1e6;
    let replayed = seconds(&outage["from_us"], &outage["to_us"]);
    let figures = format!("client {measured:.3} s, why {why} s, replay {replayed} s: {outage}");
    println!("{figures}");
    let is_drawn = |it: &Value| it["from"] == outage["from_us"] && it["to"] == outage["to_us"];
    assert!(page["stretches"].as_array().unwrap().iter().any(is_drawn), "{figures}: {}", page["stretches"]);
    assert!(replayed > why - 0.002, "{figures}");
    // A replay counts from the last heartbeat that was sent, and web2 from when it read that.
    assert_in_time!(replayed < why + 0.05, "{figures}");
    assert_in_time!((-LATE - injection..EARLY + injection).contains(&(why - measured)), "{figures}");
    assert_in_time!(page["title"].as_str().unwrap().starts_with(title), "{}", page["title"]);
    assert!(
        page["close_up"].to_string().contains("heartbeat ")
            && !page["close_up"].to_string().contains("of node 0")
    );
    let is_cause = |it: &&Value| it["text"].as_str().unwrap().eq_ignore_ascii_case(title);
    let cause = page["faults"].as_array().unwrap().iter().rfind(is_cause).unwrap();
    assert_in_time!(seconds(&outage["from_us"], &cause["at"]).abs() < 2.0, "{figures}: {cause}");
}

#[test]
fn downtime_of_a_hung_service_is_the_clients() {
    let hang = |bed: &mut Testbed| {
        // Neither the client nor the check gets an answer.
        shell(bed, 0, "ip rule add to 10.78.0.0/16 blackhole && : >/run/hangs");
    };
    compare_downtimes(
        "toml-hung",
        hang,
        |_| (),
        ["Service of check web hangs: web1", "check web failed on web1"],
    );
}

#[test]
fn downtime_of_a_pulled_cable_is_the_clients() {
    fn plug(bed: &Testbed, is_in: bool) {
        [Network::Private, Network::Public].into_iter().for_each(|net| bed.cable(0, net, is_in).unwrap());
    }
    let words = ["Cable pulled: web1", "cable pulled on web1 (no link on eth1)"];
    compare_downtimes(
        "toml-pulled",
        |bed| plug(bed, false),
        |bed| {
            plug(bed, true);
            wait_until_healthy(bed, &ALL);
        },
        words,
    );
}

#[test]
fn downtime_of_a_power_loss_is_the_clients() {
    let words = ["Power lost or cut off: web1", "node web1 lost"];
    compare_downtimes("toml-dark", |bed| bed.power_off(0).unwrap(), |_| (), words);
}

#[test]
fn a_removed_address_is_not_down_and_a_removed_check_does_not_fail() {
    let Some(bed) = hosts("toml-removed", NODES) else { return };
    let [kept, restored, removed] = [0, 1, 2].map(|place| section(&bed.addresses()[place]));
    let check = "[[check]]\nname = 'web'\ncommand = '[ ! -e /run/sick ]'\nevery = '200ms'\n";
    write(&bed, &(named_nodes() + &kept + &restored + &removed + check));
    bed.start_all().unwrap();
    wait_until_healthy(&bed, &ALL);
    shell(&bed, 0, "touch /run/sick");
    shows(|| log(&bed, 0), "check-down");
    for text in [named_nodes() + &kept, named_nodes() + &kept + &restored] {
        write(&bed, &text);
        ALL.into_iter().for_each(|node| reload_by_signal(&bed, node));
        wait_until_healthy(&bed, &ALL);
        sleep(Duration::from_secs(2));
    }
    let (account, page) = account_and_page(&bed, "--last 5m");
    assert!(account["events"].to_string().contains("check web removed: web1"), "{account}");
    let is_brief = |it: &Value| it["to"].as_u64().unwrap() - it["from"].as_u64().unwrap() < 1_900_000;
    assert_in_time!(page["stretches"].as_array().unwrap().iter().all(is_brief), "{}", page["stretches"]);
    let mut addresses = account["addresses"].as_array().unwrap().iter();
    assert_in_time!(addresses.all(|it| it["downtime_us"].as_u64().unwrap() < 1_900_000), "{account}");
}

#[test]
fn a_crash_is_saved_by_the_next_start_and_full_file_systems_stop_only_the_recording() {
    let Some(bed) = hosts("toml-crash", 1) else { return };
    let text = nodes_line(&[0]) + &section(&bed.addresses()[0]);
    write(&bed, &(text.clone() + "[recorder]\nring-size = '256KiB'\n"));
    let (file, client) =
        (bed.folder(0).join("log/incident"), Client::asking(&bed, &bed.addresses()[..1]).unwrap());
    let start = || {
        bed.start(0).unwrap();
        shows(|| standin(&bed, 0, "status"), "Cluster healthy");
        served_by_any(&client, &[0], LIMIT);
    };
    let crash = || {
        bed.kill(0).unwrap();
        wait(LIMIT, || !bed.runs(0).unwrap() && bed.addresses_on(0).unwrap().is_empty(), String::new);
    };
    start();
    // The records of these requests are more than the ring holds.
    let requests = "import socket; s = socket.socket(socket.AF_UNIX); s.connect('/run/standin/control.socket'); f = s.makefile('rw')\n\
                    for _ in range(3000): f.write('{\\\"version\\\":1,\\\"command\\\":\\\"connections\\\",\\\"address\\\":\\\"10.78.1.1\\\"}\\n'); f.flush(); f.readline()";
    shell(&bed, 0, &format!("python3 -c \"{requests}\""));
    assert_eq!(standin(&bed, 0, "incident list"), "No incident has been recorded.\n");
    assert_eq!(shell(&bed, 0, "ls /var/lib/standin/incidents 2>/dev/null || true"), "");

    crash();
    assert!(standin(&bed, 0, "incident list").contains("daemon crashed on this host"));
    start();
    shows(|| log(&bed, 0), "-crash.rec");
    assert!(parts(&save(&bed, 0)).any(|part| part.crashed && part.first > 0), "the ring has not wrapped");
    let replayed = replay(&file, &[]);
    assert!(replayed.ok() && replayed.out.contains("daemon killed or crashed: 10.77.0.1"), "{replayed:?}");

    crash();
    shell(&bed, 0, "mount -t tmpfs -o size=4k full /var/lib/standin/incidents");
    start();
    shows(|| log(&bed, 0), "WARN incident-not-saved /var/lib/standin/incidents: the disk is full");
    assert!(parts(&save(&bed, 0)).any(|part| part.crashed) && replay(&file, &[]).ok());

    bed.stop(0).unwrap();
    shell(&bed, 0, "mount -t tmpfs -o size=128k small /run/standin");
    start();
    shows(|| log(&bed, 0), "WARN recorder-in-memory");
    shell(&bed, 0, &format!("{STANDIN} incident save --last 1m --output {SHARED}/incident"));
    assert!(replay(&file, &[]).ok());

    write(&bed, &(text + "[recorder]\nenabled = false\n"));
    shell(&bed, 0, &format!("{STANDIN} reload"));
    assert!(standin(&bed, 0, "incident list").contains("it is not recording"));
}

#[test]
fn the_default_ring_follows_the_number_of_addresses_at_a_reload_and_a_start() {
    let Some(bed) = hosts("toml-ring", 1) else { return };
    let configure = |count: usize| {
        let sections =
            (0..count).map(|at| section(&[10, 78, 1 + (at / 250) as u8, 1 + (at % 250) as u8].into()));
        // Without its peers the node adds none of them.
        write(&bed, &(nodes_line(&ALL) + &sections.collect::<String>()));
    };
    let expect_ring = |mebibytes: u64| {
        shows(|| standin(&bed, 0, "status --json"), "this_node");
        assert_eq!(shell(&bed, 0, "stat -c %s /run/standin/recording").trim(), (mebibytes << 20).to_string());
        let save = || {
            bed.shell(0, &format!("{STANDIN} incident save --last 1m --output {SHARED}/incident")).unwrap()
        };
        let saved = || fs::read(bed.folder(0).join("log/incident")).unwrap_or_default();
        shell(&bed, 0, &format!("rm -f {SHARED}/incident"));
        let has_recording = || {
            save();
            parts(&saved()).next().is_some()
        };
        wait(LIMIT, has_recording, || format!("{:?}", save()));
        let replayed = replay(&bed.folder(0).join("log/incident"), &[]);
        assert!(replayed.ok() && replayed.out.contains("identical"), "{replayed:?}");
    };
    configure(1);
    bed.start(0).unwrap();
    expect_ring(3);
    for count in [5_000, 1_000] {
        configure(count);
        shell(&bed, 0, &format!("{STANDIN} reload"));
        expect_ring(8);
    }
    bed.stop(0).unwrap();
    bed.start(0).unwrap();
    expect_ring(4);
    assert!(!log(&bed, 0).contains("recorder-stopped"), "{}", log(&bed, 0));
}

#[test]
fn the_state_directory_of_0_3_0_opens_and_its_incident_is_listed_saved_and_told() {
    let Some(bed) = hosts("toml-old-state", 1) else { return };
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/frozen/incidents/231268b9");
    let copied =
        Command::new("cp").arg("-r").arg(sample.join("state/.")).arg(bed.folder(0).join("moves")).status();
    assert!(copied.unwrap().success());
    write(&bed, &fs::read_to_string(sample.join("standin.toml")).unwrap());
    let check = || {
        let list = standin(&bed, 0, "incident list");
        assert!(list.contains("node 10.89.0.3 lost; failover from a lost node"), "{list}");
        shell(&bed, 0, &format!("{STANDIN} incident save 20261229T040026Z --output {SHARED}/incident"));
        let told = replay(&bed.folder(0).join("log/incident"), &["--other-build"]);
        assert!(
            told.out.contains("10.89.1.12: 1.020 s at 5.105, moved from 10.89.0.3 to 10.89.0.1"),
            "{told:?}"
        );
        assert!(standin(&bed, 0, "why 10.89.1.12").contains("node 10.89.0.3 was lost"));
    };
    check();
    shell(&bed, 0, "ip address add 10.89.0.1/24 dev eth0");
    bed.start(0).unwrap();
    wait(LIMIT, || standin(&bed, 0, "status").contains("10.89.0.3"), || log(&bed, 0));
    check();
}
