//! The parts of `/page.json` that word the cluster's [`Account`].

use std::net::IpAddr;

use serde_json::{Value, json};
use standin_cluster::{
    Account, AccountEvent, AddressSpan, CauseNode, EventDowntime, SpanState, Status, UnixMicros, summarise,
};

use super::downtime::{Figure, PERIODS, Total};
use super::timeline::is_one_outage;
use super::{rows, viewer};
use crate::config::words::joined;

const MOVES_SHOWN: usize = 20;

/// A time as the browser takes it.
pub(super) const fn millis(time: UnixMicros) -> i64 {
    time.0 / 1_000
}

/// A host's name, and the number that chooses its colour. One that has left the cluster has only its address.
pub(super) fn host(status: &Status, host: IpAddr) -> Value {
    match status.nodes.iter().find(|node| node.address == host) {
        Some(node) => json!({ "name": rows::name(status, node.number), "number": node.number }),
        None => json!({ "name": host }),
    }
}

/// The last `limit` spans. One more marks the time of those that are left out.
pub(super) fn spans(status: &Status, spans: &[AddressSpan], limit: usize) -> Value {
    let states: Vec<&[AddressSpan]> = spans.chunk_by(is_one_outage).collect();
    let omitted = states.len().saturating_sub(limit);
    let mut values = Vec::new();
    if omitted > 0 {
        let from = millis(spans[0].time.start);
        values.push(json!({ "from": from, "to": millis(states[omitted][0].time.start), "kind": "omitted" }));
    }

    let is_unobserved =
        |at: usize| states.get(at).is_some_and(|parts| parts[0].state == SpanState::Unobserved);
    for (at, parts) in states.iter().enumerate().skip(omitted) {
        let time = parts[0].time.start..parts[parts.len() - 1].time.end;
        let mut value = json!({ "from": millis(time.start), "to": millis(time.end) });
        match parts[0].state {
            SpanState::Served(holder) => {
                value["kind"] = "served".into();
                value["host"] = host(status, holder);
            }
            SpanState::Down { .. } => {
                let is_planned =
                    parts.iter().all(|part| matches!(part.state, SpanState::Down { is_planned: true, .. }));
                let at_most =
                    parts.iter().any(|part| matches!(part.state, SpanState::Down { at_most: true, .. }));
                let length = time.end.0.abs_diff(time.start.0);
                let may_be_longer = is_unobserved(at + 1) || at.checked_sub(1).is_some_and(is_unobserved);
                value["kind"] = if is_planned { "planned" } else { "down" }.into();
                value["downtime"] = json!(match (at_most, may_be_longer) {
                    (false, false) => Figure::Exact(length),
                    (false, true) => Figure::AtLeast(length),
                    (true, false) => Figure::AtMost(length),
                    (true, true) => Figure::Unknown,
                });
            }
            SpanState::Unobserved => value["kind"] = "unknown".into(),
        }
        values.push(value);
    }
    values.into()
}

/// By the minutes of their periods.
pub(super) fn totals(totals: &[Total; PERIODS.len()]) -> Value {
    let periods = PERIODS.iter().zip(totals).map(|(minutes, total)| {
        let unobserved = total.downtime.unobserved.as_micros();
        (minutes.to_string(), json!({ "downtime": total.figure(), "unobserved": unobserved }))
    });
    Value::Object(periods.collect())
}

/// The newest first.
pub(super) fn moves(status: &Status, account: &Account) -> Value {
    let listed = account.events().iter().rev().filter(|event| !is_first_placement(event));
    listed.take(MOVES_SHOWN).map(|event| one_move(status, event)).collect()
}

fn is_first_placement(event: &AccountEvent) -> bool {
    event.from.is_none()
        && event.to.is_some()
        && event.downtime == EventDowntime::Unknown
        && event.unobserved.is_none()
}

fn one_move(status: &Status, event: &AccountEvent) -> Value {
    let addresses = if event.addresses.len() > 2 {
        summarise(event.addresses.iter())
    } else {
        Some(joined(event.addresses.iter(), ", "))
    };

    let author = name(status, event.author);
    let name_node = |node: &CauseNode| match node {
        CauseNode::Host { name: Some(name), .. } => name.clone(),
        CauseNode::Host { address, name: None } => name(status, *address),
        CauseNode::Unlisted { .. } => node.to_string(),
    };

    // Nothing ends the outage of an address that has been removed from the configuration.
    let is_unserved = event.downtime == EventDowntime::Ongoing;
    let is_removed =
        is_unserved && !status.addresses.iter().any(|known| event.addresses.contains(known.address));
    let downtime = if is_removed { Figure::Unknown } else { event.downtime.into() };

    json!({
        "time": millis(event.began),
        "is_found": event.is_found,
        "addresses": addresses,
        "from": event.from.map(|from| host(status, from)),
        "to": event.to.map(|to| host(status, to)),
        "why": event.cause.withheld().describe_naming(viewer(), &name_node, &author),
        "is_unserved": is_unserved,
        "downtime": downtime,
        "is_of_several": event.addresses.len() > 1,
        "unobserved": event.unobserved.as_ref().map(|time| [millis(time.start), millis(time.end)]),
        "is_local": event.is_local,
    })
}

fn name(status: &Status, host: IpAddr) -> String {
    let node = status.nodes.iter().find(|node| node.address == host);
    node.map_or_else(|| host.to_string(), |node| rows::name(status, node.number))
}
