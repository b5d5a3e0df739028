//! `standin drain` and `standin undrain`: a node gives its addresses to others, and may have some again.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::json;
use standin_core::bytes::Wire as _;
use standin_core::ctdb::types::{Opcode, Pnn, SrvId};
use standin_core::ctdb::wire::{MessageData, RequestData, Seconds, SrvIdMessage};

use crate::cluster::RUN;
use crate::ctdb::settings::DRAINED;

use super::client::Client;
use super::cluster::{Cluster, first_and_more, span};
use super::failure::{Failure, Outcome, WELL, well_if};
use super::{table, wait};

/// By then addresses have moved, or there is no other node for them.
const PATIENCE: Duration = Duration::from_secs(60);

/// Takes all addresses from a node, for so many seconds or until it is undrained. An address that others could not serve is a
/// reason not to, unless it is to be done by `force`.
pub(crate) fn drain(
    client: &mut Client,
    named: &str,
    (seconds, force): (Option<u32>, bool),
    as_json: bool,
) -> Outcome {
    let before = Cluster::read(client)?;
    let node = before.node(named)?;
    let (number, name) = (node.number, node.name());
    if !node.up {
        return Err(Failure::refused(format!("node {name} is lost: it serves nothing, and cannot be told")));
    }
    if let Some(last) = first_and_more(&before.only_on(number)).filter(|_| !force) {
        return Err(Failure::refused(format!(
            "node {name} is not drained: no other node can serve {last} now (`--force` drains it all the same)"
        )));
    }
    let question = match seconds {
        Some(seconds) => {
            RequestData::Raw { opcode: Opcode::DISABLE_NODE_FOR, data: Seconds(seconds).to_bytes() }
        }
        None => RequestData::DisableNode,
    };
    let reply = client.ask(Pnn(number), &question)?;
    if seconds.is_some() && reply.status != 0 {
        let why = "its daemon cannot do that for a time (ctdbd, or an older standind)";
        return Err(Failure::refused(format!("node {name} is not drained: {why}; leave out --for")));
    }
    reply.done(&format!("draining node {name}"))?;
    reallocate(client, &before)?;
    let moved: Vec<_> = before.served_by(number).collect();
    let begin = Instant::now();
    let patience = seconds.map_or(PATIENCE, |seconds| PATIENCE.min(Duration::from_secs(seconds.into())));
    let now = wait::until(client, patience, |now| {
        let drained = now.by_number(number).is_some_and(|node| node.drained);
        // Its addresses may be on no node for a moment.
        let left = moved.iter().any(|moved| now.unserved().contains(moved));
        drained && now.served_by(number).next().is_none() && (!left || begin.elapsed() > PATIENCE / 6)
    })?;
    let (kept, unserved): (Vec<_>, Vec<_>) = (now.served_by(number).collect(), now.unserved());
    let status = well_if(kept.is_empty() && unserved.is_empty());
    if as_json {
        table::print_json(json!({
            "node": number, "drained": true, "seconds": seconds, "moved": moved, "kept": kept,
            "unserved": unserved, "risks": now.risks(),
        }));
        return Ok(status);
    }
    let until = match seconds {
        Some(seconds) => format!("for {}", span(seconds)),
        None => format!("until `standin undrain {number}`"),
    };
    table::say(format_args!("Node {name} is drained {until}."));
    for address in &moved {
        match now.holder(*address) {
            Some(to) => table::say(format_args!("{address} is served by node {}", now.name_of(to))),
            None => table::say(format_args!("{address} is NOT SERVED: no other node can")),
        }
    }
    now.say_risks();
    Ok(status)
}

/// Has the next start of the daemon here begin drained, if it is.
pub(crate) fn keep(client: &mut Client) -> Outcome {
    let cluster = Cluster::read(client)?;
    if let Some(here) = cluster.by_number(cluster.here).filter(|here| here.drained) {
        let left = here.drained_seconds_left.map_or_else(String::new, |left| left.to_string());
        fs::write(Path::new(RUN).join(DRAINED), left).map_err(Failure::refused)?;
    }
    Ok(WELL)
}

/// Lets a node have addresses again.
pub(crate) fn undrain(client: &mut Client, named: &str, as_json: bool) -> Outcome {
    let before = Cluster::read(client)?;
    let node = before.node(named)?;
    let (number, name) = (node.number, node.name());
    if !node.up {
        return Err(Failure::refused(format!("node {name} is lost, and cannot be told")));
    }
    client.ask(Pnn(number), &RequestData::EnableNode)?.done(&format!("undraining node {name}"))?;
    reallocate(client, &before)?;
    // The node gets addresses if that is fairer, and if it is well: there may be none to wait for.
    let settled = |now: &Cluster| {
        let node = now.by_number(number);
        let serves = now.served_by(number).next().is_some();
        node.is_some_and(|node| !node.drained && (serves || !node.is_well()))
    };
    let now = wait::until(client, Duration::from_secs(5), settled)?;
    let serves: Vec<_> = now.served_by(number).collect();
    let problems = now.by_number(number).map(|node| node.problems.clone()).unwrap_or_default();
    if as_json {
        table::print_json(json!({
            "node": number, "drained": false, "serves": serves, "problems": problems, "risks": now.risks(),
        }));
    } else {
        table::say(format_args!("Node {name} may have addresses again; it serves {}.", serves.len()));
        if !problems.is_empty() {
            table::say(format_args!("It is not well: {}", problems.join("; ")));
        }
        now.say_risks();
    }
    Ok(well_if(problems.is_empty()))
}

/// Has the leader look at once where addresses belong.
fn reallocate(client: &mut Client, cluster: &Cluster) -> Outcome<()> {
    let no_answer = SrvIdMessage { pnn: Pnn(cluster.here), srvid: SrvId(0) };
    client.tell(Pnn::BROADCAST_CONNECTED, &MessageData::TakeoverRun(no_answer))
}
