//! `/page.json`: what the page shows, already in words. Only the page of the same daemon reads it, so its fields may change.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use serde_json::{Value, json};
use standin_cluster::{MoveStage, NodeStatus, Status, summarise};

use super::history::Event;
use super::rows::{self, Row};
use super::timeline::{Present, Span};
use super::{Snapshot, document, viewer};
use crate::config::words::joined;
use crate::report::verdict::Verdict;
use crate::report::{OnDisk, Tone, findings, nodes, notes, services};

const MOVES_SHOWN: usize = 20;
/// A row that only the search shows has no more, which bounds the size of the answer.
const SPANS_OF_HIDDEN_ROW: usize = 5;

pub(super) fn build(snapshot: &Snapshot) -> Value {
    let Snapshot { status, past, now, sequence, renumbering, open_port, .. } = snapshot;
    let this = status.node(status.this_node).map(|node| node.address);
    let on_disk = OnDisk { reload_error: None, renumbering: *renumbering };
    json!({
        "document": document::version(),
        "source": { "address": this, "name": rows::name(status, status.this_node), "started": past.started },
        "sequence": sequence,
        "now": now,
        "port": open_port,
        "verdict": Verdict::of(status),
        "findings": findings::lines(status, &on_disk, viewer()),
        "rows": Value::from_iter(rows::rows(snapshot).iter().enumerate().map(|(at, row)| row_json(status, row, at < rows::SHOWN))),
        "majority": notes::majority(status),
        "nodes": Value::from_iter(status.nodes.iter().map(|node| node_json(status, node, *open_port))),
        "moves": moves_json(snapshot),
    })
}

/// A host's name, and the number that chooses its colour. One that has left the cluster has only its address.
fn host_json(status: &Status, host: IpAddr) -> Value {
    match status.nodes.iter().find(|node| node.address == host) {
        Some(node) => json!({ "name": rows::name(status, node.number), "number": node.number }),
        None => json!({ "name": host }),
    }
}

fn row_json(status: &Status, Row { addresses, state, timeline }: &Row, is_shown: bool) -> Value {
    let skipped = if is_shown { 0 } else { timeline.spans.len().saturating_sub(SPANS_OF_HIDDEN_ROW) };
    let (holder, alarm) = match state.present {
        Present::Served(host) => (Some(host), None),
        Present::Unavailable(host, _) => (Some(host), Some("NOT AVAILABLE")),
        Present::Unserved => (None, Some("NOT SERVED")),
        Present::Unknown => (None, Some("unknown")),
    };
    let span = |Span { time, kind, host, at_most }: &Span| {
        let host = host.map(|host| host_json(status, host));
        json!({ "from": time.start, "to": time.end, "kind": kind, "host": host, "at_most": at_most })
    };
    let obstacles = state.obstacles.iter().map(|(node, why)| format!("{}: {why}", rows::name(status, *node)));
    json!({
        "addresses": addresses,
        "description": state.description,
        "tone": state.tone,
        "holder": holder.map(|host| host_json(status, host)),
        "alarm": alarm,
        "problem": state.problem,
        "since": timeline.since,
        "at_least": timeline.at_least,
        "standbys": joined(state.standbys.iter().map(|node| rows::name(status, *node)), ", "),
        "no_standby": if state.present == Present::Unknown { "unknown" } else { "no node" },
        "obstacles": Value::from_iter(obstacles),
        "spans": Value::from_iter(timeline.spans[skipped..].iter().map(span)),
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
        "host": host_json(status, node.address),
        "address": node.address,
        "link": open_port.map(|port| format!("http://{}/", SocketAddr::new(node.address, port))),
        "roles": joined(roles.into_iter().filter_map(|(applies, role)| applies.then_some(role)), ", "),
        "state": nodes::brief_state(status, node, viewer()),
        "tone": tone,
        "serves": if is_known { status.served_by(node.number).count().to_string() } else { "?".into() },
        "tags": Value::from_iter(checks.chain(node.version.iter().map(|version| json!({ "text": version })))),
    })
}

/// The newest first.
fn moves_json(Snapshot { status, past, .. }: &Snapshot) -> Value {
    // Each event with its addresses, and whether it is the last of any of them.
    let mut all = BTreeMap::<_, (&Event, Vec<IpAddr>, bool)>::new();
    for (address, events) in &past.events {
        for (at, event) in events.iter().enumerate().rev().take(MOVES_SHOWN) {
            let is_last = at + 1 == events.len();
            if is_listed(event, is_last) {
                let entry =
                    all.entry((event.began(), Arc::as_ptr(event))).or_insert((event, Vec::new(), false));
                entry.1.push(*address);
                entry.2 |= is_last;
            }
        }
    }
    let one = |(event, addresses, is_last): (&Event, Vec<IpAddr>, bool)| {
        let what = &event.what;
        let is_unknown = what.stage == MoveStage::Provisional;
        json!({
            "time": event.began(),
            "addresses": if addresses.len() > 2 { summarise(addresses.into_iter()) } else { Some(joined(addresses, ", ")) },
            "from": what.from.map(|host| host_json(status, host)),
            "to": what.to.map(|host| host_json(status, host)),
            "is_unknown": is_unknown,
            "why": what.why.describe(viewer()),
            "downtime": event.downtime(),
            "at_most": what.at_most,
            "is_ongoing": is_last && what.to.is_none() && !is_unknown && !event.is_stored(),
        })
    };
    all.into_values().rev().take(MOVES_SHOWN).map(one).collect()
}

/// As in `standin why`, a provisional record counts until a later one settles it. The first placement is no move.
fn is_listed(event: &Event, is_last: bool) -> bool {
    let what = &event.what;
    match what.stage == MoveStage::Provisional {
        true => is_last,
        false => what.stage != MoveStage::Withdrawn && (what.from.is_some() || what.has_downtime),
    }
}
