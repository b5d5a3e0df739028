//! `standin status` and `standin addresses`: views of one [`Status`] for people, programs and monitoring systems.

pub(super) mod last_moves;
mod overview;

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use serde_json::json;
use standin_cluster::{AddressStatus, CheckStatus, NodeStatus, Status, Warning};

use super::failure::{Outcome, well_if};
use super::read_timeout::read_within;
use super::{nodes, services, table, terminal};
use crate::config::sources;
use crate::config::words::joined;
use crate::os::instance;
use crate::report::json::{AddressJson, StatusJson};
use crate::report::nagios::{self, Code};
use crate::report::nodes::{address_checks, check_state};
use crate::report::notes::{dropped_lines, fences, majority, timing_advice, without_leases};
use crate::report::verdict::{Verdict, lacking, summary};
use crate::report::{
    self, Advice, OnDisk, beacons, key, next_steps, node_lists, orders, routers, times, versions, warnings,
};
use crate::state_files::last_reload::{self, LastReload, pending_renumbering};

const NODE_NUMBERS: &str = "Node numbers start at 0. Commands also accept a node's address or name.";

/// Prints all nodes and addresses, and what is wrong. A pipe gets the lines that scripts may rely on, unless `is_verbose`.
pub(crate) fn status(status: &Status, socket: &Path, is_verbose: bool, as_json: bool) -> u8 {
    let reader = instance::operator();
    let moves = last_moves::find(status, socket);
    let on_disk = read_on_disk(status);
    let mut advice = report::advice(status, &on_disk, reader);
    let is_overview = !as_json && (is_verbose || terminal::is_terminal());
    if !is_overview {
        advice.extend(routers::notes(status).into_iter().map(Advice::note));
    }
    if as_json {
        let moves = moves.iter().map(|(address, last)| (*address, last.to_json())).collect();
        table::print_json(json!(StatusJson::new(status, &on_disk, &advice, moves)));
    } else if is_overview {
        overview::print(status, moves, &on_disk, is_verbose);
    } else {
        print_nodes(status);
        table::say("");
        print_addresses(status, table::print_wrapped);
        table::say("");
        if last_moves::print(status, &moves) {
            table::say("");
        }
        print_address_checks(status);
        print_node_lists(status);
        table::say(NODE_NUMBERS);
        table::item(majority(status));
        if let Some(warning) = without_leases(status) {
            table::item(format_args!("Warning: {warning}."));
        }
        if let Some(step) = next_steps::for_missing_majority(status) {
            table::item(format_args!("Next step: {}.", step.describe(reader)));
        }
        for advice in &advice {
            table::paragraph(&advice.paragraph());
        }
        beacons::lines(status, reader).iter().for_each(table::item);
        fences(status, reader).iter().for_each(table::item);
        timing_advice(status).iter().for_each(table::item);
        for warning in warnings::sentences(status, &on_disk, reader) {
            table::item(format_args!("Problem: {warning}."));
        }
        for order in orders::sentences(status, reader) {
            table::item(order);
        }
        nodes::print_risks(status);
        next_steps::sentences(status, reader).iter().for_each(table::item);
        key::advice(status, reader).iter().for_each(table::item);
        dropped_lines(status).iter().for_each(table::item);
        versions::difference(status).iter().for_each(table::item);
        table::item(summary(status, &on_disk));
    }
    well_if(status.is_healthy())
}

/// Prints the first line of the overview.
pub(super) fn print_verdict(status: &Status) {
    let Verdict { label, tone, sentence, .. } = Verdict::of(status);
    table::labelled(label, tone.into(), sentence);
}

fn read_on_disk(status: &Status) -> OnDisk {
    // A disk that hangs delays the status, so the configuration is only looked at if it has been edited.
    let is_edited = status.warnings.iter().any(|one| matches!(one, Warning::NotReloaded { .. }));
    OnDisk {
        reload_error: is_edited.then(|| reload_error(status)).flatten(),
        renumbering: pending_renumbering(status),
    }
}

/// Why this daemon has refused its last reload, unless the configuration was edited since.
fn reload_error(status: &Status) -> Option<String> {
    let file = Path::new(status.config_file.as_ref()?);
    let error = LastReload::read().ok().filter(|last| last.file == file)?.wrong.into_iter().next()?;
    let refused = changed_at(&instance::run_directory().join(last_reload::NAME));
    let edited = read_within(file, |file| {
        let fragments = sources::fragments(&sources::directory(file)).unwrap_or_default();
        fragments.iter().filter_map(|fragment| changed_at(fragment)).chain(changed_at(file)).max()
    });
    (edited.ok()? <= refused).then_some(error)
}

/// The inode's change time, which copying tools do not preserve.
fn changed_at(file: &Path) -> Option<(i64, i64)> {
    file.metadata().ok().map(|inode| (inode.ctime(), inode.ctime_nsec()))
}

/// Prints only the addresses.
pub(crate) fn addresses(status: &Status, as_json: bool) -> u8 {
    if as_json {
        let addresses: Vec<_> =
            status.addresses.iter().map(|address| AddressJson::new(status, address)).collect();
        table::print_json(json!({ "addresses": addresses }));
    } else {
        print_addresses(status, table::print);
    }
    well_if(status.unserved().next().is_none())
}

/// Prints one line, and returns the exit status of a Nagios plugin.
pub(crate) fn nagios(status: Outcome<Status>) -> u8 {
    let (code, text) = match status {
        Ok(status) => {
            (Code::of(&status), nagios::text(&status, &read_on_disk(&status), instance::operator()))
        }
        Err(failure) => (Code::Unknown, failure.what),
    };
    table::say(nagios::line(code, &text));
    code as u8
}

/// Where each check that addresses name is up, and why it is down elsewhere.
fn print_address_checks(status: &Status) {
    let mut rows = Vec::new();
    for node in &status.nodes {
        let row = |check: &CheckStatus| {
            [
                check.name.clone(),
                node.name().to_string(),
                check_state(check, instance::operator()),
                String::new(),
            ]
        };
        rows.extend(address_checks(node).map(row));
    }
    if !rows.is_empty() {
        rows.sort_by(|[one, ..], [other, ..]| one.cmp(other));
        table::print_wrapped(["CHECK", "ON NODE", "STATE", ""], rows.into_iter());
        table::say("");
    }
}

fn print_nodes(status: &Status) {
    let row = |node: &NodeStatus| {
        let is_known = status.knows_holders() || node.witness || node.answers();
        let served = if is_known { status.served_by(node.number).count().to_string() } else { "?".into() };
        let down = joined(node.interfaces.iter().filter(|one| !one.up).map(|one| &one.name), ", ");
        let no_link = format!("no link on {down}");
        let drained = match node.drained_since_unix_micros {
            Some(since) => format!("drained since {} UTC", times::moment(&times::timestamp_of(since))),
            None => "stays drained after a restart".to_owned(),
        };
        let notes = [
            (node.problems.is_empty() && !down.is_empty(), no_link.as_str()),
            (status.leader == Some(node.number), "leads"),
            (node.witness, "witness"),
            (node.drain_persists, drained.as_str()),
            (node.number == status.this_node, "this host"),
        ];
        let notes = joined(notes.into_iter().filter_map(|(applies, note)| applies.then_some(note)), ", ");
        let name = node.host_name.map_or_else(|| "-".to_owned(), String::from);
        [
            node.number.to_string(),
            name,
            node.address.to_string(),
            served,
            report::nodes::short_state(status, node, instance::operator()),
            notes,
        ]
    };
    let rows = status.nodes.iter().map(row);
    if status.nodes.iter().any(|node| node.host_name.is_some()) {
        table::print_wrapped(["NODE", "NAME", "ADDRESS", "SERVES", "STATE", ""], rows);
    } else {
        let unnamed =
            |[number, _, address, served, state, notes]: [String; 6]| [number, address, served, state, notes];
        table::print_wrapped(["NODE", "ADDRESS", "SERVES", "STATE", ""], rows.map(unnamed));
    }
}

fn print_addresses(status: &Status, print: impl FnOnce([&'static str; 3], std::vec::IntoIter<[String; 3]>)) {
    if status.addresses.is_empty() {
        return table::say("No addresses are configured.");
    }
    let none =
        if status.knows_holders() { "NOT SERVED".into() } else { format!("unknown: no {}", lacking(status)) };
    let row = |one: &AddressStatus| {
        let holder = one.node.map_or_else(|| none.clone(), |node| nodes::name(status, node));
        let scores =
            one.scores.iter().map(|one| format!("{} on node {}", one.score, nodes::short(status, one.node)));
        let notes = [
            one.service_outage.as_ref().map(|_| "NOT AVAILABLE".to_owned()),
            one.node
                .and_then(|node| status.node(node))
                .filter(|node| beacons::serves_unheard(status, node))
                .map(|_| "according to its beacons".to_owned()),
            one.nodes.as_ref().map(|all| {
                format!("only on node {}", joined(all.iter().map(|node| nodes::short(status, *node)), " or "))
            }),
            orders::pin(one, instance::operator()),
            (!one.checks.is_empty()).then(|| format!("requires {}", one.checks.join(", "))),
            (!one.scores.is_empty()).then(|| format!("scores: {}", joined(scores, ", "))),
            (one.follows_role && one.node.is_some()).then(|| "follows a role".to_owned()),
            super::claims::note(status, one),
            services::note(status, one),
        ];
        [one.address.to_string(), holder, joined(notes.into_iter().flatten(), "; ")]
    };
    print(["ADDRESS", "SERVED BY NODE", ""], Vec::from_iter(status.addresses.iter().map(row)).into_iter());
}

/// Prints each host's list, if they differ.
fn print_node_lists(status: &Status) {
    let Some(own) = status.node_lists.first() else { return };
    table::say("Node lists:");
    for host in &status.node_lists {
        let origin = match host.committed {
            false => "no stored list",
            true if node_lists::are_of_two_clusters(own, host) => "list of another cluster",
            true => "stored list",
        };
        let notes =
            [(host == own, "this host"), (true, origin), (host.removed, "removed"), (host.active, "active")];
        let notes = joined(notes.into_iter().filter_map(|(applies, note)| applies.then_some(note)), ", ");
        table::paragraph(&format!("  {} ({notes}): voters {}", host.address, joined(&host.voters, ", ")));
    }
    table::say("");
}
