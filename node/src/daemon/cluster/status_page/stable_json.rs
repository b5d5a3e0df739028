//! `/status.json`: the fields of `standin status --json` that may be public, and the verdict. Programs rely on these names.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{Snapshot, rows};
use crate::report::verdict::Verdict;
use crate::report::{self, OnDisk, times};

/// A field that the command gains later stays out until it is listed here.
const FIELDS: [&str; 16] = [
    "addresses",
    "holders_unknown",
    "majority",
    "next_steps",
    "nodes",
    "paused",
    "protected",
    "quorum_lost",
    "risk_kinds",
    "risks",
    "this_node",
    "trouble_kinds",
    "troubles",
    "unavailable",
    "unserved",
    "well",
];
const OF_NODE: [&str; 11] = [
    "address",
    "drained",
    "healthy",
    "leads",
    "name",
    "number",
    "problem_kinds",
    "problems",
    "up",
    "version",
    "witness",
];
const OF_ADDRESS: [&str; 6] =
    ["address", "moved_by_hand", "node", "node_name", "recent_failovers", "service_outage"];

pub(super) fn build(snapshot: &Snapshot) -> Value {
    let status = &snapshot.status;
    let mut object =
        report::json::status(status, &OnDisk { reload_error: None, renumbering: snapshot.renumbering }, &[]);
    keep(&mut object, &FIELDS);
    for at in 0..status.nodes.len() {
        keep(&mut object["nodes"][at], &OF_NODE);
    }
    let mut since = BTreeMap::new();
    for row in rows::rows(snapshot) {
        since.extend(row.addresses.iter().filter_map(|address| Some((*address, row.timeline.since?))));
    }
    for (at, one) in status.addresses.iter().enumerate() {
        let address = &mut object["addresses"][at];
        keep(address, &OF_ADDRESS);
        address["eligible"] = json!(one.eligible);
        address["since"] = json!(since.get(&one.address).map(|millis| times::timestamp_of(millis * 1_000)));
    }
    let Verdict { level, sentence, .. } = Verdict::of(status);
    object["verdict"] = json!({ "level": level, "sentence": sentence });
    object
}

fn keep(object: &mut Value, fields: &[&str]) {
    if let Some(object) = object.as_object_mut() {
        object.retain(|name, _| fields.contains(&name.as_str()));
    }
}
