//! One line about an incident, from the causes that its nodes have marked. A node that is cut off marks all others as lost.

use std::collections::{BTreeMap, BTreeSet};

use crate::config::words::joined;
use crate::recorder::triggers::{CABLE_PULLED, LEASE_LAPSED};

const SHOWN: usize = 8;

/// A cause, and by the name of each node that has marked it, the details of its marks.
pub(super) type Cause = (String, BTreeMap<String, Vec<String>>);

/// The nodes' names by their addresses.
pub(super) type Names = BTreeMap<String, String>;

pub(super) fn describe(causes: &[Cause], names: &Names) -> String {
    let lost = |cause: &str| {
        let address = cause.strip_prefix("node ")?.strip_suffix(" lost")?;
        Some(names.get(address).map_or(address, String::as_str).to_owned())
    };
    let marked_by = |is_meant: &dyn Fn(&str) -> bool| -> BTreeSet<&String> {
        causes.iter().filter(|(cause, _)| is_meant(cause)).flat_map(|(_, nodes)| nodes.keys()).collect()
    };
    let all_lost: Vec<_> = causes.iter().filter_map(|(cause, _)| lost(cause)).collect();
    let (running, unplugged) = (marked_by(&|it| lost(it).is_some()), marked_by(&|it| it == CABLE_PULLED));
    let mut cut_off =
        if unplugged.is_empty() { marked_by(&|it| it == LEASE_LAPSED) } else { unplugged.clone() };
    cut_off.retain(|node| unplugged.contains(node) || running.contains(node) && all_lost.contains(node));

    let mut parts = Vec::new();
    for (cause, nodes) in causes {
        let others: Vec<_> = nodes.keys().filter(|node| !cut_off.contains(node)).collect();
        if let Some(node) = lost(cause) {
            let is_doubted = others.is_empty() && (running.contains(&node) || !unplugged.is_empty());
            if !cut_off.contains(&node) && !is_doubted {
                parts.push(format!("node {node} lost"));
            } else if cut_off.contains(&node) && !unplugged.contains(&node) {
                parts.insert(0, format!("node {node} cut off"));
            }
        } else if cause == CABLE_PULLED {
            for (node, details) in nodes {
                parts
                    .insert(0, format!("{cause} on {node} ({})", joined(BTreeSet::from_iter(details), ", ")));
            }
        } else if cause == LEASE_LAPSED {
            parts.extend((!others.is_empty()).then(|| on_nodes(cause, &others)));
        } else if cause == "daemon crashed" {
            parts.push(on_nodes(cause, &Vec::from_iter(nodes.keys())));
        } else {
            // Every node marks a move, but they may group its addresses differently.
            let details = nodes.values().filter(|all| !all.is_empty()).max_by_key(|all| all.concat().len());
            parts.extend(details.cloned().unwrap_or_else(|| vec![cause.clone()]));
        }
    }
    let mut known = BTreeSet::new();
    parts.retain(|part| known.insert(part.clone()));
    let more = (parts.len() > SHOWN).then(|| format!("{} more", parts.len() - SHOWN));
    joined(parts.into_iter().take(SHOWN).chain(more), "; ")
}

fn on_nodes(cause: &str, nodes: &[&String]) -> String {
    match nodes.len() {
        count @ 4.. => format!("{cause} on {count} nodes"),
        _ => format!("{cause} on {}", joined(nodes, ", ")),
    }
}
