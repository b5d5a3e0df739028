//! Pages show messages, beacons, jobs and inputs in words.

use std::fs;

use serde_json::Value;
use standin_cluster::finish_datagram;
use standin_leases::Member;
use standin_leases::message::{Message, Term};
use standin_sim_cluster::text::message;

use crate::{output, take, temporary};

/// Checks the messages, inputs and effects on the page of a scenario, and returns its data.
fn check_page(name: &str, scenario: &str, expected: &[&str]) -> Value {
    let (_directory, [file, html]) = temporary([&format!("words-{name}.scn"), "words.html"]);
    fs::write(&file, scenario).unwrap();
    output(&format!("scenario run {file} --trace inputs --html {html}"));
    let page = take(&html);
    let data = page.split_once("id=\"data\">").unwrap().1.split_once("</script>").unwrap().0;
    let data: Value = serde_json::from_str(data).unwrap();
    let all =
        || rows(&data["close_up"], "messages").chain(rows(&data["trace"], "lines")).map(|(text, _)| text);
    for text in all() {
        assert!(![" bytes: ", " { ", "Ok(", "Some(", "0x"].iter().any(|raw| text.contains(raw)), "{text}");
    }
    for words in expected {
        assert!(all().any(|text| text.contains(words)), "no `{words}` on the page");
    }
    data
}

/// Messages or trace lines, each with its text.
fn rows<'a>(part: &'a Value, name: &'a str) -> impl Iterator<Item = (&'a str, &'a Value)> {
    let text = move |row: &Value| part["words"][row[3].as_u64().unwrap() as usize].as_str().unwrap();
    part[name].as_array().unwrap().iter().map(move |row| (text(row), row))
}

#[test]
fn a_cluster_has_heartbeats_assignments_beacons_and_jobs() {
    let expected =
        ["heartbeat 5", "grant ", "assign 10.1.0.1", "node status", "add address 10.1.0.10/16 on "];
    let data = check_page(
        "cluster",
        "protocol cluster\nnodes 2; set vips 2\nat 15s cut public n0 -> n1\nend 18s",
        &expected,
    );
    let beacons = || rows(&data["close_up"], "messages").filter(|(text, _)| text.starts_with("beacon"));
    assert!(beacons().any(|(text, row)| text.contains("holds 10.1.0.1") && row[4].is_u64()), "none is read");
    assert!(beacons().any(|(_, row)| row[5] == "the link is cut"), "none is lost");
}

#[test]
fn ctdb_has_controls_and_leases() {
    let scenario = "nodes 3; set public 3\nat 39s crash n2\nend 40s";
    check_page("ctdb", scenario, &["TAKEOVER_IP 10.1.0.11 for node ", " is the leader", "script ok"]);
    check_page(
        "leases",
        "nodes 3; set public 3; set quorum 1\nat 14s crash n2\nend 15s",
        &["heartbeat 5", "vote for term "],
    );
}

#[test]
fn redis_has_gossip() {
    check_page("redis", "protocol gossip\nnodes 3\nat 1s meet n0 n1\nend 5s", &["pong from node "]);
}

#[test]
fn a_redis_vote_has_its_request_as_its_cause_and_its_sender_is_known() {
    let scenario = "protocol gossip\nnodes 6\nset masters 3\nat 1s failover n4 force\nend 2s";
    let data = check_page("vote", scenario, &["asks for a vote"]);
    let close_up = &data["close_up"];
    let messages: Vec<_> = rows(close_up, "messages").collect();
    let votes: Vec<_> = messages.iter().filter(|(text, _)| text.starts_with("auth ack")).collect();

    assert_eq!(votes.len(), 3);
    for (text, vote) in votes {
        let (request_text, request) = messages[vote[6].as_u64().unwrap() as usize];
        assert!(request_text.starts_with("auth request"), "{request_text}");
        assert_eq!([&request[1], &request[2]], [&vote[2], &vote[1]]);

        let sender = close_up["node_ids"].as_array().unwrap().iter().find(|entry| entry[1] == vote[1]);
        assert!(text.contains(sender.unwrap()[0].as_str().unwrap()), "{text}");
    }
}

#[test]
fn a_long_assignment_is_shortened_and_a_truncated_one_has_only_a_size() {
    let (addresses, mut bytes) = ((1..=9).map(|last| [10, 1, 0, last].into()).collect(), Vec::new());
    Message::Assignment { term: Term::default(), incarnation: 1, granted_heartbeat: 1, number: 1, addresses }
        .encode(Member(0), 0, &mut bytes);
    finish_datagram(&mut bytes, &[]);
    assert_eq!(message(&bytes), "assign 10.1.0.1, 10.1.0.2, 10.1.0.3, 10.1.0.4 and 5 more");
    for length in 5..bytes.len() {
        assert_eq!(message(&bytes[..length]), format!("{length} bytes"));
    }
}
