//! What `sim` does without `--protocol`, and with an option of another protocol.

use std::fs;

use serde_json::Value;

use super::{output, run, take, temporary};

const ADD_CTDB: &str = "add `--protocol ctdb` to simulate CTDB mode\n";
const ADD_GOSSIP: &str = "add `--protocol gossip` to simulate Redis Cluster\n";
const SHORT: &str = "--nodes 3 --faults none --hours 0.003";

/// The error for a command line that is invalid.
fn refusal(options: &str) -> String {
    let (status, text) = run(&format!("sim {options}"));
    assert_eq!(status, 64, "{options}: {text}");
    text
}

#[test]
fn the_fault_families_are_those_of_a_cluster() {
    assert_eq!(output("sim --faults list"), output("sim --protocol cluster --faults list"));
}

#[test]
fn the_error_says_what_is_simulated_and_what_to_add() {
    assert_eq!(
        refusal("--seed 1 --set quorum=1"),
        "error: `--set quorum=1` does not apply to a standin.toml cluster, which is simulated by default\n  \
         add `--protocol ctdb` to simulate CTDB mode\n"
    );
}

#[test]
fn an_option_of_another_protocol_names_that_protocol() {
    for (options, advice) in [
        ("--nodes-file nodes", ADD_CTDB),
        ("--tunables-file ctdb.tunables", ADD_CTDB),
        ("--public-addresses-file public_addresses", ADD_CTDB),
        ("--set KeepaliveInterval=1", ADD_CTDB),
        ("--set quorum=perhaps", ADD_CTDB),
        ("--set ipv6=true --set persistence=aof", ADD_GOSSIP),
        ("--plant limit-one-more --shrink", ADD_CTDB),
        ("--faults power,moveip", ADD_CTDB),
        ("--trace --hide keepalive-missed", ADD_CTDB),
        (
            "--tuned",
            "add `--protocol ctdb` to simulate CTDB mode, or `--protocol gossip` to simulate Redis Cluster\n",
        ),
    ] {
        let error = refusal(&format!("--seed 1 {options}"));
        assert!(error.ends_with(advice), "{options}: {error}");
    }
}

#[test]
fn a_value_of_another_protocol_names_that_protocol_after_the_valid_values() {
    let error = refusal("--seed 1 --set witnesses=9");
    assert!(error.contains("\n  expected "), "{error}");
    assert!(error.ends_with(&format!("for `--set witnesses=9`, {ADD_GOSSIP}")), "{error}");
}

#[test]
fn a_wrong_protocol_is_corrected() {
    for (options, protocol) in [
        ("--protocol ctdb --seed 1 --set vips=1", "cluster"),
        ("--protocol gossip --seeds 2 --set quorum=1", "ctdb"),
        ("--protocol all --seeds 2 --set persistence=aof", "gossip"),
        ("--protocol cluster --checks duplicate-addresses", "ctdb"),
        ("--protocol both --checks votes,one-holder", "cluster"),
        ("bench --protocol cluster --plant limit-one-more", "ctdb"),
    ] {
        let error = refusal(options);
        assert!(
            error.contains(&format!("\n  use `--protocol {protocol}` to simulate ")),
            "{options}: {error}"
        );
    }
}

#[test]
fn a_mistake_gets_the_error_of_the_protocol_that_was_meant() {
    for (options, complaint) in [
        ("--seed 1 --set vps=1", "did you mean `vips`?"),
        ("--seeds 2 --set vps=1", "did you mean `vips`?"),
        ("--seeds 2 --set persistence=disk", "expected none, rdb or aof"),
    ] {
        let error = refusal(options);
        assert!(error.contains(complaint) && !error.contains("--protocol"), "{options}: {error}");
    }
}

#[test]
fn a_campaign_runs_the_protocols_that_accept_its_options() {
    let report = output(&format!("sim --seeds 1 {SHORT} --set quorum=1"));
    assert!(report.starts_with("ctdb seeds 1 to 1, "), "{report}");
}

/// A campaign of all protocols with `--tuned` prints such a command for a failure.
#[test]
fn a_named_cluster_runs_with_tuned_and_warns() {
    let (status, text) = run(&format!("sim --seed 1 --protocol cluster {SHORT} --tuned"));
    assert_eq!(status, 0, "{text}");
    assert!(text.contains("warning: `--tuned` has no effect"), "{text}");
}

#[test]
fn the_printed_command_repeats_the_run_of_each_protocol() {
    for protocol in ["", " --protocol ctdb", " --protocol gossip"] {
        let report = output(&format!("sim --seed 1 {SHORT}{protocol}"));
        let again =
            report.lines().find_map(|line| line.strip_prefix("run again: cargo xtask ")).expect(&report);
        assert_eq!(output(again), report);
    }
}

#[test]
fn a_printed_scenario_has_a_header_unless_it_is_of_ctdb() {
    assert!(output(&format!("sim --seed 1 {SHORT} --plan")).starts_with("protocol cluster\n"));
    assert!(!output(&format!("sim --seed 1 {SHORT} --plan --protocol ctdb")).contains("protocol "));
}

#[test]
fn merging_names_ctdb_in_the_commands_of_0_8_0() {
    let (_directory, [shard, merged]) = temporary(["unnamed.json", "named.json"]);
    output(&format!("sim --protocol ctdb --seeds 1 {SHORT} --shard 1/1 --json {shard}"));
    let mut file: Value = serde_json::from_str(&take(&shard)).unwrap();
    file["protocols"][0]["passed"] = 0.into();
    file["protocols"][0]["failures"] = serde_json::json!([{
        "seed": 1, "nodes": 3, "signature": "safety: example", "what": "an example", "status": 1, "failed_at_us": 0,
        "promise": "", "again": "standin-sim sim --seed 1 --nodes 3",
        "cut_down": "standin-sim sim --seed 1 --nodes 3 --shrink",
        "shrunk": { "faults": [], "scenario": "# standin-sim sim --seed 1 --nodes 3\nnodes 3\n" },
    }]);
    fs::write(&shard, file.to_string()).unwrap();

    let (_, report) = run(&format!("sim merge {shard} --json {merged}"));

    let command = "standin-sim sim --seed 1 --protocol ctdb --nodes 3";
    for line in
        [format!("run again: {command}\n"), format!("{command} --shrink\n"), format!("\n# {command}\n")]
    {
        assert!(report.contains(&line), "no {line:?} in\n{report}");
    }
    let merged: Value = serde_json::from_str(&take(&merged)).unwrap();
    assert_eq!(merged["failures"][0]["again"], command);
}
