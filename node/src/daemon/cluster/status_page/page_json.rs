//! `/page.json`: what the page shows, already in words. Only the page of the same daemon reads it, so its fields may change.

use std::net::SocketAddr;
use std::sync::OnceLock;

use serde_json::{Value, json};
use standin_cluster::{NodeStatus, Status, summarise};

use super::address_list::{AddressList, LISTED};
use super::history_json::{self, millis};
use super::past::Past;
use super::row_history::RowHistory;
use super::rows::{self, Row, Table};
use super::search::{Found, Index};
use super::timeline::Present;
use super::view::View;
use super::{Snapshot, document, moves_json, pattern, viewer};
use crate::config::words::joined;
use crate::report::verdict::Verdict;
use crate::report::{OnDisk, Tone, findings, nodes, notes, services};

/// The most spans of a timeline: those of 100 moves.
const SPANS_OF_ROW: usize = 200;
/// The timelines of a page share so many spans, which bounds the size of the answer.
const SPANS_OF_PAGE: usize = 4_000;

/// What all views of one copy of the status have in common.
#[derive(Debug)]
pub(super) struct Page {
    /// The fields that are in every answer.
    common: Value,
    table: Table,
    /// The first search builds it.
    index: OnceLock<Index>,
}

impl Page {
    pub(super) fn new(snapshot: &Snapshot, past: &Past) -> Self {
        Self {
            common: common(snapshot, past),
            table: Table::new(&snapshot.status, past),
            index: OnceLock::new(),
        }
    }

    /// The snapshot and the past must be those from which it was made.
    pub(super) fn answer(&self, snapshot: &Snapshot, past: &Past, view: &View) -> Value {
        let mut answer = self.common.clone();
        match &view.address {
            Some(address) => self.add_history(&mut answer, snapshot, past, address, view),
            None => self.add_overview(&mut answer, snapshot, past, view),
        }
        answer
    }

    fn add_history(&self, answer: &mut Value, snapshot: &Snapshot, past: &Past, typed: &str, view: &View) {
        let address = pattern::address(typed);
        let found = Found { addresses: address.into_iter().collect(), ..Found::default() };
        let moves =
            address.map(|address| moves_json::history(&snapshot.status, &past.account, address, view));

        answer["chosen"] = json!(address);
        answer["rows"] = rows_json(snapshot, past, &self.table.rows(Some(&found)), view);
        answer["moves"] = json!(moves.unwrap_or_default());
    }

    fn add_overview(&self, answer: &mut Value, snapshot: &Snapshot, past: &Past, view: &View) {
        let status = &snapshot.status;
        let found = view
            .search
            .as_ref()
            .map(|typed| self.index.get_or_init(|| Index::new(status, &past.account)).find(typed));
        let rows = self.table.rows(found.as_ref());

        if let Some(found) = &found {
            let addresses: usize = rows.iter().map(|row| row.addresses().len()).sum();
            let nodes = status.nodes.iter().filter(|node| found.nodes.contains(&node.address));
            let numbers: Vec<u32> = nodes.map(|node| node.number).collect();
            answer["found"] = json!({ "addresses": addresses, "nodes": numbers });
        }

        // Rows may have merged since the link was made.
        let skipped_pages = view.skipped_pages.min(rows.len().saturating_sub(1) / rows::SHOWN);
        let first = skipped_pages * rows::SHOWN;
        let end = rows.len().min(first + rows::SHOWN);
        answer["paging"] = json!({ "page": skipped_pages + 1, "before": first, "after": rows.len() - end });
        answer["rows"] = rows_json(snapshot, past, &rows[first..end], view);

        let moves = moves_json::recent(status, &past.account, found.as_ref(), view);
        answer["may_have_older_moves"] = json!(moves.len() == moves_json::RECENT);
        answer["moves"] = json!(moves);
    }
}

fn common(snapshot: &Snapshot, past: &Past) -> Value {
    let Snapshot { status, now, started, sequence, renumbering, open_port, .. } = snapshot;
    let this = status.node(status.this_node).map(|node| node.address);
    let on_disk = OnDisk { reload_error: None, renumbering: *renumbering };
    json!({
        "document": document::version(),
        "source": { "address": this, "name": rows::name(status, status.this_node), "started": millis(*started) },
        "sequence": sequence,
        "now": millis(*now),
        "port": open_port,
        // A cluster has no name, but no other has its addresses.
        "title": summarise(status.addresses.iter().map(|known| known.address)),
        "address_count": status.addresses.len(),
        "verdict": Verdict::of(status),
        "findings": findings::lines(status, &on_disk, viewer()),
        "majority": notes::majority(status),
        "nodes": Value::from_iter(status.nodes.iter().map(|node| node_json(status, node, *open_port))),
        "is_past_outdated": snapshot.is_past_outdated,
        "complete_since": past.account.complete_since().map(millis),
    })
}

fn rows_json(snapshot: &Snapshot, past: &Past, rows: &[Row<'_>], view: &View) -> Value {
    let spans_max = (SPANS_OF_PAGE / rows.len().max(1)).min(SPANS_OF_ROW);
    rows.iter().map(|row| row_json(snapshot, past, row, spans_max, view)).collect()
}

fn row_json(snapshot: &Snapshot, past: &Past, row: &Row<'_>, spans_max: usize, view: &View) -> Value {
    let status = &snapshot.status;
    let state = row.state;
    let addresses = Vec::from_iter(row.addresses());
    let history = RowHistory::new(&past.account, &addresses, state.present, snapshot);

    let listed = row.addresses().take(LISTED).collect();
    let list = AddressList::new(listed, row.addresses(), addresses.len(), addresses[0].to_string(), view);
    let alarm = match state.present {
        Present::Served(_) => None,
        Present::Unavailable(..) => Some("NOT AVAILABLE"),
        Present::Unserved => Some("NOT SERVED"),
        Present::Unknown => Some("unknown"),
    };
    json!({
        "addresses": list,
        "description": row.description(),
        "tone": state.tone,
        "holder": state.present.holder().map(|host| history_json::host(status, host)),
        "alarm": alarm,
        "problem": state.problem,
        "since": history.since.map(|since| millis(since.certain)),
        "at_least": history.since.is_some_and(|since| since.at_least),
        "standbys": state.standbys,
        "no_standby": if state.present == Present::Unknown { "unknown" } else { "no node" },
        "obstacles": state.obstacles,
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
        "number": node.number,
        "name": rows::name(status, node.number),
        "address": node.address,
        "link": open_port.map(|port| format!("http://{}/", SocketAddr::new(node.address, port))),
        "roles": joined(roles.into_iter().filter_map(|(applies, role)| applies.then_some(role)), ", "),
        "state": nodes::brief_state(status, node, viewer()),
        "tone": tone,
        "serves": if is_known { status.served_by(node.number).count().to_string() } else { "?".into() },
        "tags": Value::from_iter(checks.chain(node.version.iter().map(|version| json!({ "text": version })))),
    })
}
