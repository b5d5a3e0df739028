//! `standin drain` and `standin undrain`: a node hands its addresses over, and becomes eligible again.

use std::fs;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use serde_json::json;
use standin_base::manual;
use standin_cluster::{
    Attribution, Maintenance, NodeStatus, Request, Status, Warning, rounded_up, summarise,
};

use super::attribution::Recording;
use super::client::Client;
use super::failure::{Failure, OUT, Outcome, WELL, well_if};
use super::services::{self, Progress};
use super::{nodes, quorum, table};
use crate::os::instance;
use crate::state_files::DRAINED;

/// How long a drained node may take to release its addresses, and other nodes to acquire them.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(60);
const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(10);
/// A standby whose link has just returned is healthy, and offers its addresses within this time.
const STANDBY_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to wait for an unserved address that the drained node did not have. No node may be able to serve it.
const TRANSIT_TIMEOUT: Duration = Duration::from_secs(2);
/// A drain of up to this length does not wait to see that services keep running: that would use up half of it.
const SHORT_DRAIN_SECONDS: u32 = 20;
/// How long to wait for an undrained node to get addresses. It may never get any.
const FAILBACK_TIMEOUT: Duration = Duration::from_secs(5);
/// The same in a `standin.toml` cluster, where it gets them at once or only after `return-home-after`.
const PROMPT_FAILBACK: Duration = Duration::from_secs(1);
/// How long the status may lag behind a node's answer.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(1);

/// The options of `standin drain`.
#[derive(Clone, Copy)]
pub(crate) struct Options {
    /// The drain ends by itself after this time.
    pub(crate) seconds: Option<u32>,
    /// Drain the node even if that leaves an address unserved, or splits a group.
    pub(crate) force: bool,
    /// Fail if the drain will not outlast a restart.
    pub(crate) must_persist: bool,
}

/// Drains a node. It waits for the addresses' services, and undoes the drain if one fails on all other nodes.
pub(crate) fn drain(
    client: &mut Client,
    named: Option<&str>,
    options: Options,
    by: &Attribution,
    as_json: bool,
) -> Outcome {
    let Options { seconds, force, must_persist } = options;
    let mut before = client.status()?;
    let number = reachable(&before, named)?.number;
    if !force && awaits_standby(&before, number) {
        before = client.wait_until(STANDBY_TIMEOUT, |now| !awaits_standby(now, number))?;
    }
    let node = reachable(&before, named)?;
    let name = node.name();
    if !force && let Some(why) = before.drain_refusal(number) {
        return Err(Failure::refused(format!(
            "node {name} is not drained: {why} (`--force` drains it anyway)"
        )));
    }
    let recording = Recording::new(by, &before, Some(node));
    let start = Instant::now();
    let not_stored = begin(client, &before, node, options, recording.by.clone())?;
    let moved: Vec<_> = before.served_by(number).collect();
    let timeout =
        seconds.map_or(RELEASE_TIMEOUT, |seconds| RELEASE_TIMEOUT.min(Duration::from_secs(seconds.into())));
    let now = client.wait_until(timeout, |now| {
        let drained = now.node(number).is_some_and(|node| node.drained().is_some());
        let acquired = moved.iter().all(|address| now.holder(*address).is_some());
        let is_claiming = moved.iter().any(|address| super::claims::pending_on(now, *address).is_some());
        drained
            && now.served_by(number).next().is_none()
            && (acquired || start.elapsed() > ACQUIRE_TIMEOUT && !is_claiming)
    })?;
    services::outwait(client, now, &moved)?;
    let left = |seconds: u32| Duration::from_secs(seconds.into()).saturating_sub(start.elapsed());
    let limit = seconds.map_or(services::START_MAX, left);
    let is_target = |node| node != number && seconds.is_none_or(|seconds| seconds > SHORT_DRAIN_SECONDS);
    let (now, progress) = services::await_available(client, &before, &moved, limit, is_target)?;
    if progress == Progress::Failed && !force && node.drained().is_none() {
        return undo(client, &now, node, &moved, as_json);
    }
    // An earlier command or a failover may still be moving another address.
    let other_unserved = |now: &Status| {
        let others = now.unserved().filter(|address| !moved.contains(address));
        if now.knows_holders() { others.collect() } else { Vec::new() }
    };
    // The report must not be of a time after the drain.
    let limit = seconds.map_or(TRANSIT_TIMEOUT, |seconds| TRANSIT_TIMEOUT.min(left(seconds) / 2));
    let now = match other_unserved(&now).is_empty() {
        true => now,
        false => client.wait_until(limit, |now| other_unserved(now).is_empty())?,
    };
    let (kept, unserved): (Vec<_>, Vec<_>) = (now.served_by(number).collect(), now.unserved().collect());
    let persists = before.config_file.is_some() && not_stored.is_none();
    let has_moved = kept.is_empty() && unserved.is_empty() && progress <= Progress::Unproven;
    let exit_status = well_if(has_moved && (persists || !must_persist));
    let stop_warning = stop_warning(&now, node);
    if as_json {
        let mut object = json!({
            "node": number, "drained": true, "seconds": seconds, "moved": moved, "kept": kept,
            "unserved": unserved, "risks": nodes::risks(&now),
        });
        if now.config_file.is_some() {
            object["unavailable"] = json!(Vec::from_iter(now.unavailable()));
        }
        if stop_warning.is_some() {
            object["stop_ends_quorum"] = true.into();
        }
        if persists {
            object["persists"] = true.into();
        }
        if let Some(why) = not_stored {
            object["not_stored"] = why.into();
        }
        recording.add_to(&mut object);
        table::print_json(nodes::with_names(&before, &["node"], object));
        return Ok(exit_status);
    }
    let short = nodes::short(&now, number);
    let until = match seconds {
        Some(seconds) => format!("for {}", rounded_up(seconds)),
        None => format!("until {}", instance::command(format_args!("undrain {short}"))),
    };
    let restarts = if persists { ", also across restarts" } else { "" };
    table::sentence(format_args!("Node {name} is drained {until}{restarts}."));
    for address in other_unserved(&now) {
        table::sentence(format_args!("{address} is NOT SERVED: see {}", instance::command("status")));
    }
    print_holders(&now, &moved);
    if let Some(why) = not_stored {
        table::item(format_args!("Warning: {why}."));
    }
    recording.warn();
    stop_warning.iter().for_each(table::item);
    Ok(exit_status)
}

/// Requests the drain. If it is in effect on a `standin.toml` node but has not been stored, returns why.
fn begin(
    client: &mut Client,
    before: &Status,
    node: &NodeStatus,
    options: Options,
    by: Option<Attribution>,
) -> Outcome<Option<String>> {
    let Options { seconds, force, must_persist } = options;
    let number = node.number;
    let context = format!("draining node {}", node.name());
    let old_release = format!(
        "the drain of node {} will not outlast a restart, because release 0.8.0 stores no `--for`",
        node.name()
    );

    // CTDB mode stores no drain, and refuses if it is asked to.
    let is_ctdb = before.config_file.is_none();
    let asks_to_store = if is_ctdb { must_persist } else { seconds.is_none() || before.stores_timed_drains };
    if !asks_to_store {
        client.request(
            &Request::Drain { node: number, state: Maintenance::Drained, seconds, force, by },
            context,
        )?;
        return Ok((!is_ctdb).then_some(old_release));
    }

    let start = Instant::now();
    match client.request(&Request::DrainPersistently { node: number, seconds, force, by }, context) {
        Ok(_) if seconds.is_none() => Ok(None),
        Ok(_) => {
            // A node with 0.8.0 answers that too, but has stored nothing.
            let is_stored = |now: &Status| now.node(number).is_some_and(|node| node.drain_persists);
            let is_settled = |now: &Status| is_stored(now) && is_in_effect(now, number, seconds, start);
            let now = client.wait_until(HEARTBEAT_TIMEOUT, is_settled)?;
            let has_ended = now.node(number).is_some_and(|node| node.drained().is_none());
            Ok((!is_stored(&now) && !has_ended).then_some(old_release))
        }
        Err(failure) if must_persist || failure.status != OUT => Err(failure),
        Err(failure) => {
            // A node whose disk fails refuses the request, but is drained all the same.
            let is_drained = |now: &Status| is_in_effect(now, number, seconds, start);
            let now = client.wait_until(HEARTBEAT_TIMEOUT, is_drained)?;
            if is_drained(&now) { Ok(Some(failure.what)) } else { Err(failure) }
        }
    }
}

/// Whether the daemon that has answered is drained.
pub(super) fn is_own_node_drained(status: &Status) -> bool {
    status.node(status.this_node).is_some_and(|node| node.drained().is_some())
}

/// Whether a node is drained for as long as a request that was sent at `start` has asked.
fn is_in_effect(status: &Status, node: u32, seconds: Option<u32>, start: Instant) -> bool {
    let Some(left) = status.node(node).and_then(NodeStatus::drained) else { return false };
    match (left, seconds) {
        (Some(left), Some(seconds)) => {
            seconds.checked_sub(left).is_some_and(|passed| u64::from(passed) <= start.elapsed().as_secs() + 1)
        }
        _ => left == seconds,
    }
}

/// A drained node still votes. Says so if the majority needs its vote, or that of the drained nodes together.
fn stop_warning(status: &Status, node: &NodeStatus) -> Option<String> {
    if status.nodes.iter().filter(|one| one.votes).count() < 2 {
        return None;
    }
    let which = if quorum::needs(status, node, |_| false) {
        format!("node {}", node.name())
    } else if quorum::needs(status, node, |other| other.drained().is_some()) {
        "all drained nodes".into()
    } else {
        return None;
    };
    Some(format!(
        "Warning: if you stop {which} now, the majority is lost, and no address is served. See {}.",
        manual::section("docs/guides/maintenance.md, Switch two of three hosts off")
    ))
}

/// Whether only this node of a `standin.toml` cluster can serve some address, although another server is healthy.
fn awaits_standby(status: &Status, node: u32) -> bool {
    let is_standby = |other: &NodeStatus| other.number != node && !other.witness && nodes::is_eligible(other);
    status.config_file.is_some()
        && status.nodes.iter().any(is_standby)
        && status.drain_refusal(node).is_some()
}

/// Ends the drain of a node whose `moved` addresses have `failed` elsewhere, and waits until they are back.
fn undo(client: &mut Client, failed: &Status, node: &NodeStatus, moved: &[IpAddr], as_json: bool) -> Outcome {
    let (number, name) = (node.number, node.name());
    let request = Request::Undrain { node: number, state: Maintenance::Drained };
    client.request(&request, format_args!("undoing the drain of node {name}"))?;
    let is_offered = |now: &Status| {
        moved.iter().filter_map(|address| now.address(*address)).all(|one| one.eligible.contains(&number))
    };
    client.wait_until(FAILBACK_TIMEOUT, is_offered)?;
    let (now, _) = services::await_available(client, failed, moved, services::START_MAX, |_| false)?;
    if as_json {
        let kept = Vec::from_iter(now.served_by(number));
        let object = json!({
            "node": number, "drained": false, "undone": true, "seconds": null, "moved": moved, "kept": kept,
            "unserved": Vec::from_iter(now.unserved()), "unavailable": Vec::from_iter(now.unavailable()),
            "risks": nodes::risks(&now),
        });
        table::print_json(nodes::with_names(&now, &["node"], object));
    } else {
        let lost =
            summarise(failed.unavailable().filter(|address| moved.contains(address))).unwrap_or_default();
        table::sentence(format_args!(
            "Node {name} is not drained: the drain was undone, because the service of {lost} has failed on every other node."
        ));
        let is_cause = |one: &&Warning| {
            matches!(
                one,
                Warning::UnitFailed { .. } | Warning::CheckDown { .. } | Warning::CheckDownEverywhere { .. }
            )
        };
        failed
            .warnings
            .iter()
            .filter(is_cause)
            .for_each(|one| table::item(format_args!("Problem: {}.", one.describe(instance::operator()))));
        print_holders(&now, moved);
    }
    Ok(well_if(false))
}

fn print_holders(now: &Status, addresses: &[IpAddr]) {
    for address in addresses {
        if let Some(to) = now.holder(*address) {
            let reservation = services::reservation(now, *address);
            table::sentence(format_args!(
                "{address} is served by node {}{reservation}",
                nodes::name(now, to)
            ));
        } else {
            let claim = now.address(*address).and_then(|one| super::claims::note(now, one));
            let why = claim.as_deref().unwrap_or("no other node can serve it");
            table::sentence(format_args!("{address} is NOT SERVED: {why}"));
        }
    }
    nodes::print_risks(now);
}

/// If this node is drained, makes its daemon start drained the next time, even if the drain is not stored.
pub(crate) fn keep(client: &mut Client) -> Outcome {
    let status = client.status()?;
    let node = status.this_node;
    let Some(seconds_left) = status.node(node).and_then(NodeStatus::drained) else { return Ok(WELL) };

    let text = seconds_left.map_or_else(String::new, |left| left.to_string());
    fs::write(instance::run_directory().join(DRAINED), text).map_err(Failure::refused)?;

    // Release 0.8.0 stores a drain only if it is asked to, and the restart may be postponed. If its disk fails, the file
    // above still serves a restart that follows now.
    if status.config_file.is_some() && !status.stores_timed_drains && seconds_left.is_none() {
        _ = client.request(
            &Request::DrainPersistently { node, seconds: None, force: true, by: None },
            "storing the drain",
        );
    }
    Ok(WELL)
}

/// Ends a drain.
pub(crate) fn undrain(client: &mut Client, named: Option<&str>, as_json: bool) -> Outcome {
    let before = client.status()?;
    let node = reachable(&before, named)?;
    let (number, name) = (node.number, node.name());
    let request = Request::Undrain { node: number, state: Maintenance::Drained };
    client.request(&request, format_args!("undraining node {name}"))?;
    let start = Instant::now();
    let now = client.wait_until(FAILBACK_TIMEOUT, |now| {
        let serves = node.witness
            || now.served_by(number).next().is_some()
            || now.config_file.is_some() && start.elapsed() >= PROMPT_FAILBACK;
        now.node(number).is_some_and(|node| node.drained().is_none() && (serves || !nodes::is_eligible(node)))
    })?;
    let serves: Vec<_> = now.served_by(number).collect();
    let ineligible = now.node(number).filter(|node| !nodes::is_eligible(node));
    let problems =
        ineligible.map(|node| nodes::problems(&now, node, instance::operator())).unwrap_or_default();
    if as_json {
        table::print_json(nodes::with_names(
            &before,
            &["node"],
            json!({
                "node": number, "drained": false, "serves": serves, "problems": problems, "risks": nodes::risks(&now),
            }),
        ));
    } else if node.witness {
        table::sentence(format_args!("Node {name} is not drained. It is a witness, and serves no address."));
    } else {
        let served = summarise(serves.iter().copied()).unwrap_or_else(|| "no address at present".into());
        table::sentence(match problems.is_empty() {
            true => format!("Node {name} is eligible again; it serves {served}."),
            false => format!(
                "Node {name} is no longer drained, but it is still ineligible: {}.",
                problems.join("; ")
            ),
        });
        nodes::print_risks(&now);
    }
    Ok(well_if(problems.is_empty()))
}

/// The named node, or else this host.
fn reachable<'a>(status: &'a Status, named: Option<&str>) -> Outcome<&'a NodeStatus> {
    let node = nodes::find(status, named.unwrap_or(&status.this_node.to_string()))?;
    let lost = || {
        Failure::refused(format!("node {} is lost: it serves nothing, and cannot be reached", node.name()))
    };
    node.up.then_some(node).ok_or_else(lost)
}
