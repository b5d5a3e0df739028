//! The log, `standin why` and the metrics tell what happened, and raise no false alarms.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use serde_json::{Value, json};
use standin_testbed::Network;
use standin_testbed::test_network::http_get;

use super::common::bed::{assert_unless_stalled, log, shows};
use super::{ALL, LONG_LEASES, NODES, hosts, nodes_line, prefer, section, standin, write};

const METRICS: &str = "127.0.0.1:4380";

#[test]
fn a_restart_is_no_warning_and_a_lost_quorum_is_an_outage_of_its_true_length() {
    let Some(bed) = hosts("toml-history", NODES) else { return };
    let address = bed.addresses()[0];
    write(
        &bed,
        &format!(
            "{}{LONG_LEASES}metrics = '{METRICS}'\n{}{}",
            nodes_line(&ALL),
            section(&address),
            prefer(0)
        ),
    );
    let status = || standin(&bed, 2, "status");
    let metrics = || bed.inside(2, || http_get(METRICS, "/metrics")).unwrap();
    let last = || {
        let why: Value = serde_json::from_str(&standin(&bed, 2, &format!("why {address} --json"))).unwrap();
        why["moves"].as_array().unwrap().last().cloned().unwrap_or_default()
    };
    bed.start_all().unwrap();
    shows(status, "Cluster healthy");

    bed.stop(1).unwrap();
    shows(|| log(&bed, 0), "INFO node-stopped");
    bed.start(1).unwrap();
    shows(status, "Cluster healthy");
    shows(|| last().to_string(), "to_address");
    let logs = ALL.map(|node| log(&bed, node)).concat();
    assert_unless_stalled(&bed, !logs.contains("WARN node-") && !logs.contains("WARN lease-"), &logs);

    bed.partition(Network::Private, &[&[0], &[1], &[2]]).unwrap();
    shows(|| last().to_string(), "provisional");
    let shown = status();
    assert!(
        shown.contains("cannot know") && !shown.contains("NOT SERVED") && !shown.contains("leads"),
        "{shown}"
    );
    assert!(standin(&bed, 2, "status --nagios").starts_with("CRITICAL: no quorum"));
    assert!(log(&bed, 2).contains("WARN holder-unknown"), "{}", log(&bed, 2));
    shows(metrics, "standin_problem{kind=\"no_majority\"} 1");
    shows(metrics, &format!("standin_address_able{{address=\"{address}\"}} 0"));

    bed.heal(Network::Private).unwrap();
    shows(|| last().to_string(), "down_seconds");
    let outage = last();
    assert_eq!(outage["stage"], json!(null), "{outage}");
    assert!(outage["why"].as_str().unwrap().starts_with("the cluster had no quorum"), "{outage}");
    assert!(outage["down_seconds"].as_f64() >= Some(2.0), "{outage}");
    shows(metrics, "standin_address_outages_total{cause=\"no_majority\"} 1");

    let head = bed.inside(2, || {
        let (mut stream, mut answer) = (TcpStream::connect(METRICS).unwrap(), String::new());
        stream.write_all(b"HEAD /metrics HTTP/1.1\r\n\r\n").unwrap();
        stream.read_to_string(&mut answer).unwrap();
        answer
    });
    let head = head.unwrap();
    assert!(head.starts_with("HTTP/1.1 200 OK") && head.ends_with("\r\n\r\n"), "{head}");
}
