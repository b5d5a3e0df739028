//! The timelines and downtimes of `/page.json`, and the form of its times and hosts.

use std::net::IpAddr;

use serde_json::{Value, json};
use standin_cluster::{AddressSpan, SpanState, Status, UnixMicros};

use super::downtime::{Figure, PERIODS, Total};
use super::timeline::is_one_outage;

/// A time as the browser takes it.
pub(super) const fn millis(time: UnixMicros) -> i64 {
    time.0 / 1_000
}

/// A node's number, under which the browser finds its name. A host that has left the cluster has only its address.
pub(super) fn host(status: &Status, host: IpAddr) -> Value {
    match status.nodes.iter().find(|node| node.address == host) {
        Some(node) => json!(node.number),
        None => json!(host),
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
