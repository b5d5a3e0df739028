//! Recordings of earlier builds keep their account. The samples in `tests/frozen/incidents` are never recorded again.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::process::Command;

use miniz_oxide::deflate::compress_to_vec;
use miniz_oxide::inflate::decompress_to_vec;
use serde_json::{Value, json};
use standin_recording::file::{Section, begin, parse, parts};
use standin_recording::record::{Frame, Record, frames};

use super::{root, take, temporary};

fn sample(name: &str) -> Vec<u8> {
    fs::read(root().join("tests/frozen/incidents").join(name)).unwrap()
}

/// The exit status and the standard output.
fn replay(recording: &[u8], options: &[&str]) -> (i32, String) {
    let (_directory, [file]) = temporary(["incident"]);
    fs::write(&file, recording).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_standin-sim"))
        .args(["replay", &file])
        .args(options)
        .output()
        .unwrap();
    eprint!("{}", String::from_utf8_lossy(&output.stderr));
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
}

fn account(recording: &[u8]) -> Value {
    serde_json::from_str(&replay(recording, &["--other-build", "--json"]).1).unwrap()
}

/// The file as another build's, with what `write` makes of each frame.
fn rewritten(file: &[u8], write: impl Fn(Frame<'_>, &mut Vec<u8>)) -> Vec<u8> {
    let mut out = Vec::new();
    for section in parse(file).0 {
        match section {
            Section::Collection(collection) => out.extend(begin(&Record::Collection(collection.into()))),
            Section::Part(mut part) => {
                part.header.sources = "0".into();
                out.extend(begin(&Record::Header(part.header.into())));
                frames(part.frames).for_each(|frame| write(frame, &mut out));
            }
        }
    }
    out
}

/// The file without events, and with a field of its snapshots renamed, as if this build expected another.
fn without_field(file: &[u8], field: &str) -> Vec<u8> {
    rewritten(file, |frame, out| {
        let Record::Snapshot { at, unix_offset, state } = frame.record else {
            return frame.record.write(out);
        };
        let json = String::from_utf8(decompress_to_vec(state).unwrap()).unwrap();
        let state = &compress_to_vec(json.replace(&format!("\"{field}\":"), "\"renamed\":").as_bytes(), 1);
        Record::Snapshot { at, unix_offset, state }.write(out);
    })
}

/// The samples' accounts call hosts `n0` to `n2`.
fn with_names(text: &str) -> String {
    (0..3).fold(text.to_owned(), |text, host| {
        text.replace(&format!(" n{host}"), &format!(" 10.89.0.{}", host + 1))
    })
}

fn assert_shows_the_power_loss(text: &str) {
    let original = String::from_utf8(sample("231268b9/incident.txt")).unwrap();
    let wanted =
        [" n2 falls", " n2 as lost", " as leader ", " acquires ", " releases ", " asks for ", " s at "];
    let lines: Vec<_> = original.lines().filter(|line| wanted.iter().any(|it| line.contains(it))).collect();
    assert_eq!(lines.len(), 12);
    for line in lines {
        // Faults have other words now, but the same times.
        let line = with_names(line.split_inclusive(" -- ").next().unwrap());
        assert!(text.contains(&line), "no {line:?} in\n{text}");
    }
    assert!(text.contains("power lost or cut off: 10.89.0.3"), "{text}");
}

#[test]
fn a_recording_of_0_3_0_keeps_its_account() {
    let (status, text) = replay(&sample("231268b9/incident"), &["--other-build"]);
    assert_eq!(status, i32::from(text.contains("a decision differs")), "{text}");
    assert_shows_the_power_loss(&text);
    let (status, text) = replay(&sample("231268b9/incident"), &[]);
    assert_eq!(status, 65);
    assert_shows_the_power_loss(&text);
    let stored = sample("231268b9/state/incidents/000001-20261229T040026Z.rec");
    assert!(
        replay(&stored, &["--other-build"]).1.contains("1.020 s at 5.105, moved from 10.89.0.3 to 10.89.0.1")
    );
}

#[test]
fn a_recording_of_0_4_0_keeps_its_account() {
    let original = String::from_utf8(sample("55affbe2/incident.txt")).unwrap();
    let account = &original[original.find("What happened").unwrap()..original.find("\nAll 1436").unwrap()];
    let (_, text) = replay(&sample("55affbe2/incident"), &["--other-build"]);
    assert!(text.contains(account), "{text}");
    let (_, text) =
        replay(&sample("55affbe2/state/incidents/000001-20261231T094058Z.rec"), &["--other-build"]);
    assert!(text.contains("1.001 s at 2.825, moved from 10.89.0.3 to 10.89.0.1"), "{text}");
}

#[test]
fn a_recording_of_0_5_0_keeps_its_account() {
    let original = String::from_utf8(sample("6d48baaa/incident.txt")).unwrap();
    let account = &original[original.find("What happened").unwrap()..original.find("\nAll 1586").unwrap()];
    let (_, text) = replay(&sample("6d48baaa/incident"), &["--other-build"]);
    assert!(text.contains(account), "{text}");
    let (_, text) =
        replay(&sample("6d48baaa/state/incidents/000001-20270101T223320Z.rec"), &["--other-build"]);
    assert!(text.contains("at 2.312, moved from 10.89.0.3 to 10.89.0.2"), "{text}");
}

/// A check fails on the first host, and then the second host's daemon stalls.
#[test]
fn a_recording_of_0_8_0_keeps_its_account() {
    let compressed = root().join("tests/frozen/incidents/aa9f721d/incident.xz");
    let xz = Command::new("xz").arg("-dc").arg(compressed).output().expect("xz is installed");
    assert!(xz.status.success(), "{}", String::from_utf8_lossy(&xz.stderr));

    let (_, text) = replay(&xz.stdout, &["--other-build"]);
    for part in [
        "for 68.178 s",
        "9.525  14:26:04.958  --         check web fails: 10.89.0.1",
        "18.253  14:26:13.686  --         daemon stalls: 10.89.0.2",
        "23.302  14:26:18.736  10.89.0.2  has a lease",
        "0.001 s at 6.598, moved from 10.89.0.2 to 10.89.0.1",
        "<= 2.005 s at 9.021, moved from 10.89.0.1 to 10.89.0.2",
        "1.001 s at 18.228, moved from 10.89.0.2 to 10.89.0.3",
    ] {
        assert!(text.contains(part), "no {part:?} in\n{text}");
    }
}

#[test]
fn its_account_is_derived_if_its_snapshots_do_not_load() {
    // Of every snapshot, of a running node only, of the configuration, and the whole state.
    for field in ["jobs", "holdings", "hooks", "cluster"] {
        let file = without_field(&sample("231268b9/incident"), field);
        let (status, text) = replay(&file, &["--other-build"]);
        assert!(status == 0 && text.contains("no decisions were compared"), "{field}: {text}");
        assert!(
            text.contains("marks an incident: node 10.89.0.3 lost") && !text.contains("identical"),
            "{text}"
        );
        assert_shows_the_power_loss(&text);
        let account = account(&file);
        assert_eq!([&account["identical"], &account["compared"]], [false, false]);
        assert_eq!(account["hosts"][1]["recordings"][0]["aligned_by_messages"], true);
    }
}

#[test]
fn a_recording_that_begins_long_after_the_start_knows_the_holders() {
    let file = without_field(&sample("231268b9/incident"), "jobs");
    let late = parts(&file).next().unwrap().cut(5_000_000, u64::MAX);
    let (_, text) = replay(&late, &["--other-build"]);
    assert!(
        text.contains(
            "Downtime:\n  10.89.1.12: 1.020 s at 0.353, moved from 10.89.0.3 to 10.89.0.1\n  For a"
        ),
        "{text}"
    );
}

#[test]
fn every_output_works_without_a_replay() {
    let file = without_field(&sample("231268b9/incident"), "jobs");
    let (_directory, [page, scenario]) = temporary(["derived.html", "derived.scn"]);
    fs::write(&page, "an earlier page, which everybody may read").unwrap();
    let (status, text) =
        replay(&file, &["--other-build", "--trace=inputs", "--html", &page, "--into-scenario", &scenario]);
    assert!(status == 0 && text.contains(" node-dead "), "{text}");
    assert_eq!(fs::metadata(&page).unwrap().mode() & 0o777, 0o600);
    assert!(take(&page).contains("Not compared") && take(&scenario).contains("power-off n2"));
    assert!(replay(&file, &["--other-build", "--state", "n0@8s"]).1.contains("was not replayed"));
}

/// `incident.json` is what the recording build has printed after a replay.
fn sample_with_events() -> (Vec<u8>, Value) {
    (sample("with-events/incident"), serde_json::from_slice(&sample("with-events/incident.json")).unwrap())
}

/// The events of an account, without the wording of faults.
fn events(account: &Value) -> Vec<Value> {
    let mut all = account["events"].as_array().unwrap().clone();
    for event in &mut all {
        event["text"] = json!(event["host"].as_u64().and(event["text"].as_str()).map(with_names));
    }
    all
}

#[test]
fn downtime_without_a_move_history_has_a_warning() {
    let (_, text) = replay(&sample_with_events().0, &[]);
    assert!(text.contains("downtime may omit the time to detect a fault"), "{text}");
}

#[test]
fn recorded_events_give_the_whole_account_whatever_becomes_of_snapshots_and_inputs() {
    let (file, original) = sample_with_events();
    for keeps_snapshots in [false, true] {
        let file = rewritten(&file, |Frame { mut record, events, .. }, out| {
            if let Record::Input { json, .. } | Record::Done { json, .. } = &mut record {
                *json = "unknown";
            } else if let (Record::Snapshot { state, .. }, false) = (&mut record, keeps_snapshots) {
                *state = b"unknown";
            }
            record.write_with(events, out);
        });
        let account = account(&file);
        assert_eq!((events(&account), &account["addresses"]), (events(&original), &original["addresses"]));
        assert_eq!(account["hosts"][0]["recordings"][0]["account_from"], "events");
    }
}

#[test]
fn the_account_continues_after_a_different_decision() {
    let (file, original) = sample_with_events();
    let file = rewritten(&file, |Frame { record, events, .. }, out| {
        let Record::Decisions(all) = record else { return record.write_with(events, out) };
        Record::Decisions(&[all, &[0; 5]].concat()).write_with(events, out);
    });
    let account = account(&file);
    assert_eq!((&account["identical"], &account["addresses"]), (&json!(false), &original["addresses"]));
}

#[test]
fn derived_downtime_agrees_with_a_replay() {
    let (file, original) = sample_with_events();
    let derived = account(&without_field(&file, "jobs"));
    assert_eq!(derived["hosts"][0]["recordings"][0]["account_from"], "heartbeats");
    for (place, expected) in original["addresses"].as_array().unwrap().iter().enumerate() {
        let (found, downtime) =
            (&derived["addresses"][place], |it: &Value| it["downtime_us"].as_u64().unwrap());
        // The crash in the sample counts from the last input, which is 51 ms before the guard's notice.
        assert!(downtime(found).abs_diff(downtime(expected)) < 60_000, "{found}\n{expected}");
        assert_eq!(found["split_brain_us"], 0);
    }
}
