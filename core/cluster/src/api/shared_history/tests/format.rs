//! The history as JSON: in a file, in messages, damaged, and from a later release.

use alloc::string::String;

use serde_json::{Value, json};

use super::*;
use crate::api::attribution::Attribution;
use crate::api::shared_history::StoredHistory;
use crate::api::shared_history::account::EventDowntime;
use crate::api::shared_history::exchange::{HISTORY_MESSAGE_BYTES_MAX, HistoryReply, HistoryRequest};
use standin_base::reader::Reader;

fn text(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).unwrap()
}

fn with_secrets() -> SharedHistory {
    let ordered = Cause::from(Reason::Manual).ordered_by(Some(Attribution::new(SECRET, SECRET)));
    history_of(1, [entry(0, (1, 1), (2, 2), unhealthy(1)), entry(9, (2, 2), (1, 3), ordered)])
}

/// The stored form of a history, with each shared record changed.
fn edited(history: &SharedHistory, edit: impl Fn(&mut Value)) -> StoredHistory {
    let mut file = json!(history.stored());
    for record in file["shared"]["records"].as_array_mut().unwrap() {
        edit(record);
    }
    serde_json::from_value(file).unwrap()
}

#[test]
fn the_first_format_opens() {
    let file = r#"{"shared":{"sets":["192.0.2.0+6 2001:db8::1"],"records":[{"author":"10.0.0.2",
        "sequence":1800000003000000,"set":0,"from":{"host":"10.0.0.1","number":0,"serial":1},
        "to":{"host":"10.0.0.2","number":1,"serial":2},"began":1800000000000000,"ended":1800000000400000,
        "downtime":{"at-most":400000},"had_quorum":true,"label":"by_hand",
        "reason":{"kind":"inferred","reason":"manual"},"why":"moved by hand"}]},"local":{"sets":[],"records":[]}}"#;

    let account = serde_json::from_str::<StoredHistory>(file).unwrap().account();

    let [event] = account.events() else { panic!("{account:?}") };
    assert_eq!(event.addresses.len(), 3);
    assert_eq!(event.downtime, EventDowntime::AtMost(Duration::from_millis(400)));
    assert_eq!(event.cause, Cause::from(Reason::Manual));
}

#[test]
fn the_public_copy_has_no_private_text() {
    let stored = with_secrets().stored();

    assert!(text(&stored).contains(SECRET));
    assert!(!text(&stored.withheld()).contains(SECRET));
}

#[test]
fn a_cause_of_a_later_release_keeps_its_words_and_its_secrets() {
    let original = with_secrets();

    let stored = edited(&original, |record| {
        record["reason"] = json!({ "kind": "meteorite" });
        record["label"] = json!("meteorite");
        record["crater"] = json!(7);
    });

    let words = |stored: &StoredHistory| {
        Vec::from_iter(stored.account().events().iter().map(|event| event.cause.describe(Reader::OPERATOR)))
    };
    assert_eq!(words(&stored), words(&original.stored()));
    assert!(!text(&stored.withheld()).contains(SECRET));
    assert_eq!(SharedHistory::resume(host(2), stored, None).digest(), original.digest());
}

#[test]
fn an_unreadable_record_is_skipped() {
    let stored = edited(&with_secrets(), |record| {
        if record["label"] == "by_hand" {
            record["downtime"] = json!("forever");
        }
    });

    assert_eq!(stored.account().events().len(), 1);
}

#[test]
fn failovers_of_thousands_of_addresses_take_little_space() {
    let mut history = SharedHistory::new(host(1));
    for serial in 1..=20 {
        let moves =
            (0..5_000).step_by(3).map(|number| MoveRecord { address: address(number), ..failover(serial) });
        history.record(at(10 * serial as i64), &Vec::from_iter(moves));
    }

    assert_eq!(history.account().events().len(), 20);
    assert!(text(&history.stored()).len() < 20 * 700);
}

#[test]
fn the_largest_records_fit_into_messages() {
    let why = Cause::of_reported(&alloc::format!("it failed: {}", "\"".repeat(2_000)));
    let mut history = SharedHistory::new(host(1));
    for serial in 1..=50_u64 {
        let scattered =
            |number: u128| IpAddr::V6((u128::MAX - (number << 70) - u128::from(serial << 8)).into());
        let moves = (0..170).map(|number| MoveRecord {
            address: scattered(number),
            why: why.clone(),
            ..failover(serial)
        });
        history.record(at(10 * serial as i64), &Vec::from_iter(moves));
    }

    let mut other = SharedHistory::new(host(2));
    let replies = fetch(&mut other, &history);

    assert_eq!(other.digest(), history.digest());
    assert!(replies.iter().all(|reply| text(reply).len() <= HISTORY_MESSAGE_BYTES_MAX));
}

/// Replaces one byte. Digits and letters keep most texts well-formed.
fn damaged(text: String, index: prop::sample::Index, byte: u8) -> Vec<u8> {
    let mut bytes = text.into_bytes();
    *index.get_mut(&mut bytes) = byte;
    bytes
}

fn any_byte() -> impl Strategy<Value = u8> {
    prop_oneof![b'0'..=b'9', Just(b'-'), Just(b'f'), any::<u8>()]
}

proptest! {
    #![proptest_config(seeded(128))]

    #[test]
    fn a_history_survives_its_file(history in any_history(1)) {
        for stored in [history.stored(), history.stored().withheld()] {
            prop_assert_eq!(serde_json::from_str::<StoredHistory>(&text(&stored)).unwrap(), stored);
        }
    }

    #[test]
    fn a_damaged_reply_is_an_error_or_leaves_a_usable_history(
        other in any_history(2),
        index: prop::sample::Index,
        byte in any_byte(),
    ) {
        let mut history = with_secrets();
        let reply = other.answer(&HistoryRequest::new(&history.records.shared, None));

        if let Ok(reply) = serde_json::from_slice::<HistoryReply>(&damaged(text(&reply), index, byte)) {
            history.receive(second(1), host(2), reply);
        }
        write(&mut history, MoveRecord { address: address(9), ..failover(7) });

        prop_assert_eq!(history.account().events_of(address(9)).count(), 1);
        prop_assert_eq!(serde_json::from_str::<StoredHistory>(&text(&history.stored())).unwrap(), history.stored());
    }

    #[test]
    fn any_request_is_answered(buckets in prop::collection::vec(any::<u64>(), 0..300)) {
        let request: HistoryRequest = serde_json::from_value(json!({ "after": null, "buckets": buckets })).unwrap();

        prop_assert!(!with_secrets().answer(&request).batch.records.is_empty());
    }
}
