//! `standin plan`: what would move if the nodes read this file now.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

use serde_json::json;
use standin_cluster::{
    Config, PlannedWait, Renumbering, Status, plan as place, planned_waits, rounded_up, summarise,
};

use super::failure::{Failure, Outcome, WELL};
use super::preflight::{self, health, other_holders};
use super::remote::caller;
use super::{nodes, services, table};
use crate::config::host::Host;
use crate::config::{self, sources};
use crate::os::instance;
use crate::report::beacons;
use crate::state_files::last_reload::{LastReload, planned_restarts};

/// The node of each floating address, by its own address: another file may number the nodes differently.
pub(super) type Holders = BTreeMap<IpAddr, Option<IpAddr>>;

pub(super) fn holders(status: &Status) -> Holders {
    let address_of = |node: u32| status.node(node).map(|node| node.address);
    status.addresses.iter().map(|one| (one.address, one.node.and_then(address_of))).collect()
}

/// The holders once all nodes of a cluster in this state have loaded `config`.
pub(super) fn planned_holders(config: &Config, status: &Status) -> Holders {
    let mut then = place(config, status);
    // Without heartbeats, nothing is taken from a partner whose beacons hold it.
    for node in status.nodes.iter().filter(|node| beacons::serves_unheard(status, node)) {
        if config.beacons && config.nodes.contains(&node.address) {
            for address in status.served_by(node.number) {
                then.entry(address).and_modify(|holder| *holder = Some(node.address));
            }
        }
    }
    then
}

/// Compares the file with the running cluster. Nothing is changed.
pub(crate) fn plan(status: &Status, path: Option<&Path>, run_commands: bool, as_json: bool) -> Outcome {
    let path = path.or(status.config_file.as_deref().map(Path::new)).unwrap_or(instance::config_file());
    let (read, ignored_files) = match caller::draft() {
        Some(draft) => (draft.parse(), draft.ignored.clone()),
        None => (config::read_with_sources(path), sources::ignored_file_warnings(path)),
    };
    let (file, _) = read.map_err(Failure::config)?;
    let config = file.to_config();
    let name_now = |node: &IpAddr| status.nodes.iter().find(|one| one.address == *node)?.host_name;
    let name_of = |node: &IpAddr| file.names.get(node).copied().or_else(|| name_now(node));
    let describe =
        |node: &IpAddr| name_of(node).map_or_else(|| node.to_string(), |name| format!("{name} ({node})"));
    let address_of = |node: u32| status.node(node).map(|node| node.address);
    let now = holders(status);
    let in_file = Host::read().ok().and_then(|host| file.role_of(&host).node);
    let own = address_of(status.this_node).filter(|_| status.config_file.is_some());
    let renumbering = own.and_then(|own| Renumbering::of(own, in_file, &config));
    let serves = in_file.is_some_and(|node| !config.only_votes(node));
    let unsafe_files = preflight::unsafe_files::refusals(path, &file, Some(status));
    let checks = if serves {
        health::run(&file.own_part(in_file), Some(status), |_| run_commands && unsafe_files.is_empty())
    } else {
        health::skip(&file)
    };
    let mut warnings = preflight::address_warnings(path, &file, status);
    warnings.extend(unsafe_files);
    let gateways = other_holders::refusals(&preflight::occupied_new_addresses(&file, status, false));
    warnings.extend(gateways.iter().map(|why| format!("for `apply` and `reload`, {why}")));
    warnings.extend(ignored_files);
    warnings.extend(checks.iter().flat_map(health::CheckResult::warnings));
    let mut with_results = status.clone();
    for check in &checks {
        health::set_result(&mut with_results, status.this_node, &check.name, check.up);
    }
    let mut then = planned_holders(&config, &with_results);
    if renumbering.is_some()
        && !status.nodes.iter().any(|node| node.up && config.nodes.contains(&node.address))
    {
        // The old nodes keep serving until one has restarted at its new address.
        then.iter_mut().for_each(|(address, holder)| *holder = now.get(address).copied().flatten());
    }
    let waits = planned_waits(&config, &with_results, &then);
    let all: BTreeSet<_> = now.keys().chain(then.keys()).copied().collect();
    let moves: Vec<_> = all.into_iter().filter(|address| now.get(address) != then.get(address)).collect();
    let running: Vec<_> = status.nodes.iter().map(|node| node.address).collect();
    let added: Vec<_> = config.nodes.iter().filter(|node| !running.contains(node)).collect();
    let removed: Vec<_> = running.iter().filter(|node| !config.nodes.contains(node)).collect();
    let mut restart = planned_restarts(status, LastReload::read().ok().as_ref(), &file);
    if let Some(change) = renumbering {
        restart
            .push(change.refusal(&running, &config).unwrap_or_else(|| change.describe(instance::operator())));
    }
    let restart = (!restart.is_empty()).then(|| restart.join("; "));
    let held = |holders: &Holders, address: &IpAddr| holders.get(address).copied().flatten();
    let mut stopping = services::stopping_units(status, &config, |address| held(&then, &address));
    let is_needed = |unit: &String| {
        config.addresses.iter().any(|one| one.units.contains(unit) && held(&then, &one.address) == own)
    };
    let strays = services::running_new_units(status, &config).into_iter().filter(|unit| !is_needed(unit));
    stopping.extend(strays.map(|unit| (status.this_node, unit)));
    if as_json {
        let one = |address: &IpAddr| {
            let (from, to) = (held(&now, address), held(&then, address));
            let mut object = json!({
                "address": address, "from": from, "to": to,
                "new": !now.contains_key(address), "removed": !then.contains_key(address),
            });
            for (field, node) in [("from_name", from), ("to_name", to)] {
                if let Some(name) = node.as_ref().and_then(name_of) {
                    object[field] = json!(name);
                }
            }
            if let Some(wait) = waits.get(address) {
                add_wait(&mut object, *wait);
            }
            object
        };
        let moves: Vec<_> = moves.iter().map(one).collect();
        let mut object = json!({
            "nodes_added": added, "nodes_removed": removed, "moves": moves, "needs_restart": restart,
        });
        if !checks.is_empty() {
            object["checks"] = json!(checks);
        }
        if !warnings.is_empty() {
            object["warnings"] = json!(warnings);
        }
        if !stopping.is_empty() {
            let unit = |(node, unit): &(u32, String)| json!({ "node": address_of(*node), "unit": unit });
            object["units_stopped"] = stopping.iter().map(unit).collect();
        }
        table::print_json(object);
        return Ok(WELL);
    }
    warnings.iter().for_each(|warning| table::sentence(format_args!("warning: {warning}")));
    checks.iter().filter(|check| !check.is_warning).for_each(table::sentence);
    if !checks.is_empty() {
        table::sentence(
            "Where a check was not run, as on the other nodes, its last result counts; a new one counts as up.",
        );
    }
    added.iter().for_each(|node| {
        table::sentence(format_args!(
            "Node {} is new: it gets no address until its daemon runs.",
            describe(node)
        ));
    });
    removed
        .iter()
        .for_each(|node| table::sentence(format_args!("Node {} leaves the cluster.", describe(node))));
    for node in running.iter().filter(|node| config.nodes.contains(node)) {
        match file.names.get(node) {
            name if name == name_now(node).as_ref() => {}
            Some(name) => table::sentence(format_args!("Node {node} gets the name {name}.")),
            None => table::sentence(format_args!("Node {} loses its name.", describe(node))),
        }
    }
    if let Some(active) = status.config_file.as_deref().map(|active| sources::directory(Path::new(active)))
        && file.fragments.is_empty()
        && sources::fragments(&active).is_ok_and(|all| !all.is_empty())
    {
        table::sentence(format_args!("Note: {} is not beside this file, and is left out.", active.display()));
    }
    if let Some(what) = &restart {
        table::paragraph(&format!("Note: {what}."));
    }
    for (node, unit) in &stopping {
        table::sentence(format_args!("Unit {unit} would stop on node {}.", nodes::name(status, *node)));
    }
    if moves.is_empty() {
        table::sentence("No address would move.");
        return Ok(WELL);
    }
    let name = |holders: &Holders, address: &IpAddr, missing: &str| match holders.get(address) {
        Some(Some(node)) => describe(node),
        Some(None) => "not served".to_owned(),
        None => missing.to_owned(),
    };
    let row = |address: &IpAddr| {
        [address.to_string(), name(&now, address, "(new)"), name(&then, address, "(removed)")]
    };
    table::print(["ADDRESS", "CURRENT NODE", "PLANNED NODE"], moves.iter().map(row));
    print_waits(&waits);
    Ok(WELL)
}

/// Adds the fields that say why a move waits.
pub(super) fn add_wait(object: &mut serde_json::Value, wait: PlannedWait) {
    let (cause, seconds) = match wait {
        PlannedWait::Resume => ("resume", None),
        PlannedWait::ReturnHomeAfter(seconds) => ("return-home-after", seconds),
        PlannedWait::SharedFailure(seconds) => ("shared-failure", Some(seconds)),
    };
    object["waits_for"] = cause.into();
    if let Some(seconds) = seconds {
        object["seconds_left"] = seconds.into();
    }
}

fn print_waits(waits: &BTreeMap<IpAddr, PlannedWait>) {
    for wait in BTreeSet::from_iter(waits.values().copied()) {
        let words = match wait {
            PlannedWait::Resume => {
                format!("waits for {}, because the cluster is paused", instance::command("resume"))
            }
            PlannedWait::ReturnHomeAfter(Some(seconds)) => {
                format!("waits for {} (`return-home-after`)", rounded_up(seconds))
            }
            PlannedWait::SharedFailure(seconds) => format!(
                "waits for up to {}, because a check has failed on both nodes together",
                rounded_up(seconds)
            ),
            PlannedWait::ReturnHomeAfter(None) => {
                "may wait for `return-home-after`, if the leader has only just returned".into()
            }
        };
        let addresses = waits.iter().filter(|(_, known)| **known == wait).map(|(address, _)| *address);
        if let Some(addresses) = summarise(addresses) {
            table::item(format_args!("The move of {addresses} {words}."));
        }
    }
}
