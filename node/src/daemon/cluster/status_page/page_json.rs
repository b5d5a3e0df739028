//! `/page.json`: what the page shows, already in words. Only the page of the same daemon reads it, so its fields may change.

use std::net::SocketAddr;

use serde_json::{Value, json};
use standin_cluster::{NodeStatus, Status};

use super::history_json::{self, millis};
use super::past::Past;
use super::row_history::RowHistory;
use super::rows::{self, Row};
use super::timeline::Present;
use super::{Snapshot, document, viewer};
use crate::config::words::joined;
use crate::report::verdict::Verdict;
use crate::report::{OnDisk, Tone, findings, nodes, notes, services};

/// The most spans of a timeline: those of 100 moves.
const SPANS_MAX: usize = 200;
/// The rows that only the search shows share so many spans, which bounds the size of the answer.
const SPANS_OF_HIDDEN_ROWS: usize = 10_000;
const SPANS_MIN: usize = 3;

pub(super) fn build(snapshot: &Snapshot, past: &Past) -> Value {
    let Snapshot { status, now, started, sequence, renumbering, open_port, .. } = snapshot;
    let this = status.node(status.this_node).map(|node| node.address);
    let on_disk = OnDisk { reload_error: None, renumbering: *renumbering };
    json!({
        "document": document::version(),
        "source": { "address": this, "name": rows::name(status, status.this_node), "started": millis(*started) },
        "sequence": sequence,
        "now": millis(*now),
        "port": open_port,
        "verdict": Verdict::of(status),
        "findings": findings::lines(status, &on_disk, viewer()),
        "rows": rows_json(snapshot, past),
        "majority": notes::majority(status),
        "nodes": Value::from_iter(status.nodes.iter().map(|node| node_json(status, node, *open_port))),
        "moves": history_json::moves(status, &past.account),
        "is_past_outdated": snapshot.is_past_outdated,
        "complete_since": past.account.complete_since().map(millis),
    })
}

fn rows_json(snapshot: &Snapshot, past: &Past) -> Value {
    let rows = rows::rows(&snapshot.status, past);
    let hidden = rows.len().saturating_sub(rows::SHOWN);
    let spans_of_hidden_row = (SPANS_OF_HIDDEN_ROWS / hidden.max(1)).clamp(SPANS_MIN, SPANS_MAX);

    let values = rows.iter().enumerate().map(|(at, row)| {
        let history = RowHistory::new(&past.account, &row.addresses, row.state.present, snapshot);
        let spans_max = if at < rows::SHOWN { SPANS_MAX } else { spans_of_hidden_row };
        row_json(&snapshot.status, row, &history, spans_max)
    });
    values.collect()
}

fn row_json(
    status: &Status,
    Row { addresses, state }: &Row,
    history: &RowHistory,
    spans_max: usize,
) -> Value {
    let (holder, alarm) = match state.present {
        Present::Served(host) => (Some(host), None),
        Present::Unavailable(host, _) => (Some(host), Some("NOT AVAILABLE")),
        Present::Unserved => (None, Some("NOT SERVED")),
        Present::Unknown => (None, Some("unknown")),
    };
    let obstacles = state.obstacles.iter().map(|(node, why)| format!("{}: {why}", rows::name(status, *node)));
    json!({
        "addresses": addresses,
        "description": state.description,
        "tone": state.tone,
        "holder": holder.map(|host| history_json::host(status, host)),
        "alarm": alarm,
        "problem": state.problem,
        "since": history.since.map(|since| millis(since.time)),
        "at_least": history.since.is_some_and(|since| since.at_least),
        "standbys": joined(state.standbys.iter().map(|node| rows::name(status, *node)), ", "),
        "no_standby": if state.present == Present::Unknown { "unknown" } else { "no node" },
        "obstacles": Value::from_iter(obstacles),
        "spans": history_json::spans(status, &history.spans, spans_max),
        "drawn_for": history.drawn_for,
        "totals": history_json::totals(&history.totals),
    })
}

fn node_json(status: &Status, node: &NodeStatus, open_port: Option<u16>) -> Value {
    let roles = [
        (status.leader == Some(node.number), "leads"),
        (node.witness, "witness"),
        (node.number == status.this_node, "this host"),
    ];
    let tone = match node.problems.is_empty() {
        true if services::missing_on(status, node).is_some() => Tone::Bad,
        true => Tone::Good,
        false if node.is_in_maintenance() => Tone::Planned,
        false => Tone::Bad,
    };
    // The check of a role is down on every replica.
    let is_failing = |name: &String| {
        let mut failing = status.addresses.iter().flat_map(|one| &one.failing_checks);
        failing.any(|it| it.node.number == node.number && it.check == *name)
    };
    let checks = node.checks.iter().map(|check| {
        let state = check.up.map_or("not run yet", |up| if up { "up" } else { "down" });
        let is_bad = check.makes_unhealthy() || check.up == Some(false) && is_failing(&check.name);
        json!({ "text": format!("{} {state}", check.name), "is_bad": is_bad })
    });
    let is_known = status.knows_holders() || node.witness || node.answers();
    json!({
        "host": history_json::host(status, node.address),
        "address": node.address,
        "link": open_port.map(|port| format!("http://{}/", SocketAddr::new(node.address, port))),
        "roles": joined(roles.into_iter().filter_map(|(applies, role)| applies.then_some(role)), ", "),
        "state": nodes::brief_state(status, node, viewer()),
        "tone": tone,
        "serves": if is_known { status.served_by(node.number).count().to_string() } else { "?".into() },
        "tags": Value::from_iter(checks.chain(node.version.iter().map(|version| json!({ "text": version })))),
    })
}
