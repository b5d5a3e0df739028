//! The problems, risks and notes of a status in the order of their urgency, each followed by its next steps.

use std::collections::BTreeMap;

use standin_cluster::{NodeName, NodeStatus, Risk, Status, Warning};

use super::protection;
use super::{
    OnDisk, Tone, beacons, next_steps, nodes, notes, routers, services, troubles, verdict, versions,
};
use crate::config::words::joined;

/// A label, its tone and a sentence.
pub(crate) type Finding = (&'static str, Tone, String);

fn next_step(step: &str) -> Finding {
    ("  Next step", Tone::Good, format!("{step}."))
}

/// What needs attention, the most urgent first. The caller passes any advice on the key, since that is not for everybody to read.
#[expect(clippy::wildcard_enum_match_arm, reason = "a warning is a problem, with two exceptions")]
pub(crate) fn all(now: &Status, on_disk: &OnDisk, key_advice: Option<String>) -> Vec<Finding> {
    let advice = super::advice(now, on_disk);
    let mut all = Vec::new();
    if now.majority == Some(false) {
        all.push(("Problem", Tone::Bad, notes::majority(now)));
    }
    all.extend(notes::serving_without_majority(now).map(next_step));
    all.extend(
        advice.iter().map(|text| ("Advice", Tone::Warning, text.trim_start_matches("Note: ").to_owned())),
    );
    all.extend(of_nodes(now));
    let warnings = now.warnings.iter().zip(troubles(now, on_disk));
    for (warning, text) in merged(warnings.map(|(warning, text)| (warning, node_of_warning(warning), text))) {
        all.push(match warning {
            Warning::Paused { .. } => ("Maintenance", Tone::Planned, format!("{text}.")),
            Warning::NotReloaded { .. } if now.reload_expected => ("Note", Tone::Planned, format!("{text}.")),
            _ => ("Problem", Tone::Bad, format!("{text}.")),
        });
        all.extend(next_steps::for_warning(now, warning).as_deref().map(next_step));
    }
    let risks = now.typed_risks();
    for (risk, text) in merged(risks.iter().map(|risk| (risk, node_of_risk(risk), describe_risk(now, risk))))
    {
        all.push(("At risk", Tone::Warning, format!("{text}.")));
        all.extend(routers::next_step(now, risk).as_deref().map(next_step));
    }
    for text in services::holder_check_advice(now) {
        all.push(("Next step", Tone::Good, text.trim_start_matches("Next step: ").to_owned()));
    }
    all.extend(notes::without_leases(now).map(|text| ("Warning", Tone::Warning, format!("{text}."))));
    all.extend(remarks(now, key_advice).into_iter().map(|text| ("Note", Tone::Planned, text)));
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
        let (label, tone) = if is_planned { ("Maintenance", Tone::Planned) } else { ("Problem", Tone::Bad) };
        let names = joined(nodes.iter().map(|node| node.name()), ", ");
        all.push((label, tone, format!("node{} {names}: {state}.", if nodes.len() == 1 { "" } else { "s" })));
        all.extend(steps.iter().map(|step| next_step(step)));
    }
    all
}

/// What is no problem by itself, but not as it should be either.
fn remarks(now: &Status, key_advice: Option<String>) -> Vec<String> {
    let mut all = Vec::new();
    let has_partner_left = now.nodes.iter().any(|node| node.shut_down_unix_micros.is_some());
    if now.protected == Some(false)
        && now.majority == Some(true)
        && !has_partner_left
        && !now.addresses.is_empty()
    {
        all.push(notes::majority(now));
    }
    if protection::lacks_beacons(now) {
        all.extend(beacons::lines(now));
    }
    all.extend(routers::notes(now));
    all.extend(notes::fences(now).into_iter().skip(1));
    all.extend(notes::timing_advice(now));
    all.extend(key_advice);
    all.extend(notes::dropped_lines(now));
    all.extend(versions::difference(now));
    all
}
