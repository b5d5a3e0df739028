//! `standin status` for a person: the verdict, each problem with its next step, then the tables.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_core::cluster::{NodeName, NodeStatus, Risk, Status, Warning};

use super::last_moves::{self, ShownMove};
use super::{beacons, next_steps, node_lists, routers, verdict, versions};
use crate::cli::terminal::Colour;
use crate::cli::{key, nodes, services, status, table};
use crate::cluster::protection;
use crate::config::words::joined;

/// More addresses than this would push the verdict off the screen.
const ADDRESSES_SHOWN: usize = 12;
/// An older move is left to `--verbose` and `standin why`.
const RECENT_SECONDS: u32 = 3_600;

pub(super) fn print(
    now: &Status,
    mut moves: BTreeMap<IpAddr, ShownMove>,
    advice: &[String],
    is_verbose: bool,
) {
    verdict::print(now);
    let findings = findings(now, advice);
    if !findings.is_empty() {
        table::say("");
    }
    for (label, colour, text) in findings {
        table::labelled(label, colour, text);
    }
    table::say("");
    status::print_nodes(now);
    table::say("");
    if is_verbose {
        return print_details(now, &moves);
    }
    let mut short = now.clone();
    if now.addresses.len() > ADDRESSES_SHOWN {
        short.addresses.sort_by_key(standin_core::cluster::AddressStatus::is_available);
        short.addresses.truncate(ADDRESSES_SHOWN);
        short.addresses.sort_by_key(|one| one.address);
    }
    status::print_addresses(&short, table::print_wrapped);
    if let more @ 1.. = now.addresses.len() - short.addresses.len() {
        table::item(format_args!("and {more} more: see `standin addresses`"));
    }
    moves.retain(|address, _| {
        let last = short.address(*address).and_then(|one| one.last_move.as_ref());
        last.is_some_and(|last| last.seconds_ago < RECENT_SECONDS)
    });
    if !moves.is_empty() || !now.node_lists.is_empty() {
        table::say("");
    }
    node_lists::print(now);
    last_moves::print(now, &moves);
}

/// All addresses, and what is true of a healthy cluster too.
fn print_details(now: &Status, moves: &BTreeMap<IpAddr, ShownMove>) {
    status::print_addresses(now, table::print_wrapped);
    table::say("");
    if last_moves::print(now, moves) {
        table::say("");
    }
    status::print_address_checks(now);
    node_lists::print(now);
    table::item(status::NODE_NUMBERS);
    table::item(status::majority(now));
    beacons::lines(now).iter().for_each(table::item);
    routers::lines(now).iter().for_each(table::item);
    status::fences(now).iter().for_each(table::item);
    versions::agreement(now).iter().for_each(table::item);
}

/// A label, its colour and a sentence.
type Finding = (&'static str, Colour, String);

fn next_step(step: &str) -> Finding {
    ("  Next step", Colour::Green, format!("{step}."))
}

/// What needs attention, the most urgent first.
#[expect(clippy::wildcard_enum_match_arm, reason = "a warning is a problem, with two exceptions")]
fn findings(now: &Status, advice: &[String]) -> Vec<Finding> {
    let mut all = Vec::new();
    if now.majority == Some(false) {
        all.push(("Problem", Colour::Red, status::majority(now)));
    }
    all.extend(
        advice.iter().map(|text| ("Advice", Colour::Yellow, text.trim_start_matches("Note: ").to_owned())),
    );
    all.extend(of_nodes(now));
    let warnings = now.warnings.iter().zip(status::troubles(now));
    for (warning, text) in merged(warnings.map(|(warning, text)| (warning, node_of_warning(warning), text))) {
        all.push(match warning {
            Warning::Paused { .. } => ("Maintenance", Colour::Cyan, format!("{text}.")),
            Warning::NotReloaded { .. } if now.reload_expected => ("Note", Colour::Cyan, format!("{text}.")),
            _ => ("Problem", Colour::Red, format!("{text}.")),
        });
        all.extend(next_steps::for_warning(now, warning).as_deref().map(next_step));
    }
    let risks = now.typed_risks();
    for (risk, text) in merged(risks.iter().map(|risk| (risk, node_of_risk(risk), describe_risk(now, risk))))
    {
        all.push(("At risk", Colour::Yellow, format!("{text}.")));
        all.extend(routers::next_step(now, risk).as_deref().map(next_step));
    }
    for text in services::holder_check_advice(now) {
        all.push(("Next step", Colour::Green, text.trim_start_matches("Next step: ").to_owned()));
    }
    all.extend(notes(now).into_iter().map(|text| ("Note", Colour::Cyan, text)));
    all
}

/// The node of a warning that several nodes often share.
const fn node_of_warning(warning: &Warning) -> Option<NodeName> {
    let (Warning::UnitFailed { node, .. }
    | Warning::CheckDown { node, .. }
    | Warning::CheckCannotRun { node, .. }) = warning
    else {
        return None;
    };
    Some(*node)
}

const fn node_of_risk(risk: &Risk) -> Option<NodeName> {
    if let Risk::FailedStart { node, .. } = risk { Some(*node) } else { None }
}

/// Omits the cause of the last failover if a last move, below the tables, has it.
fn describe_risk(now: &Status, risk: &Risk) -> String {
    let text = risk.to_string();
    let mut moves = now.addresses.iter().filter_map(|one| one.last_move.as_ref());
    if let Risk::Flapping { why, .. } = risk
        && moves.any(|last| last.why == *why)
    {
        text.replacen(&format!(" (last: {why})"), "", 1)
    } else {
        text
    }
}

/// Joins the sentences that differ only in their node.
fn merged<T>(all: impl Iterator<Item = (T, Option<NodeName>, String)>) -> Vec<(T, String)> {
    let mut groups: Vec<(T, Vec<NodeName>, (String, String))> = Vec::new();
    for (value, node, text) in all {
        let split = node.and_then(|node| text.split_once(&format!("node {node}")));
        let node = split.and(node);
        let (before, after) = split.unwrap_or((&text, ""));
        let halves = (before.to_owned(), after.to_owned());
        match groups.iter_mut().find(|(_, _, known)| node.is_some() && *known == halves) {
            Some((_, nodes, _)) => nodes.extend(node),
            None => groups.push((value, Vec::from_iter(node), halves)),
        }
    }
    let sentence = |(value, nodes, (before, after)): (T, Vec<NodeName>, (String, String))| {
        let noun = ["", "node ", "nodes "][nodes.len().min(2)];
        (value, format!("{before}{noun}{}{after}", joined(nodes, ", ")))
    };
    groups.into_iter().map(sentence).collect()
}

/// The nodes that have problems, each followed by its steps. Nodes with the same of both share their lines.
fn of_nodes(now: &Status) -> Vec<Finding> {
    let mut groups: BTreeMap<_, Vec<&NodeStatus>> = BTreeMap::new();
    for node in now.nodes.iter().filter(|node| !node.problems.is_empty()) {
        let key = (
            verdict::is_in_maintenance(node),
            nodes::short_state(now, node),
            next_steps::for_node(now, node),
        );
        groups.entry(key).or_default().push(node);
    }
    let mut all = Vec::new();
    for ((is_planned, state, steps), nodes) in groups {
        let (label, colour) =
            if is_planned { ("Maintenance", Colour::Cyan) } else { ("Problem", Colour::Red) };
        let names = joined(nodes.iter().map(|node| node.name()), ", ");
        all.push((
            label,
            colour,
            format!("node{} {names}: {state}.", if nodes.len() == 1 { "" } else { "s" }),
        ));
        all.extend(steps.iter().map(|step| next_step(step)));
    }
    all
}

/// What is no problem by itself, but not as it should be either.
fn notes(now: &Status) -> Vec<String> {
    let mut all = Vec::new();
    if now.majority.is_none() {
        all.push(status::WITHOUT_QUORUM.trim_start_matches("Warning: ").to_owned());
    }
    let has_partner_left = now.nodes.iter().any(|node| node.shut_down_unix_micros.is_some());
    if now.protected == Some(false)
        && now.majority == Some(true)
        && !has_partner_left
        && !now.addresses.is_empty()
    {
        all.push(status::majority(now));
    }
    if protection::lacks_beacons(now) {
        all.extend(beacons::lines(now));
    }
    all.extend(routers::notes(now));
    all.extend(status::fences(now).into_iter().skip(1));
    all.extend(status::timing_advice(now));
    all.extend(key::advice(now));
    all.extend(status::dropped_lines(now));
    all.extend(versions::difference(now));
    all
}
