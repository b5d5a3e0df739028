//! One line about an incident, from the causes that its nodes have marked. A node that is cut off marks all others as lost.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_recording::mark::{Detail, Trigger};

use crate::config::words::joined;

const SHOWN: usize = 8;

/// A cause of an incident.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Marked {
    pub(super) trigger: Trigger,
    /// By the name of each node that has marked it, the details of its marks.
    pub(super) by: BTreeMap<String, Vec<Detail>>,
}

/// The nodes' names by their addresses.
pub(super) type Names = BTreeMap<IpAddr, String>;

/// A part of the line. Nodes are given by their names.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Part<'a> {
    Lost(String),
    CutOff(String),
    CablePulled { node: &'a String, links: BTreeSet<&'a Detail> },
    OnNodes(&'a Trigger, Vec<&'a String>),
    Trigger(&'a Trigger),
    Detail(&'a Detail),
}

impl Part<'_> {
    fn words(&self) -> String {
        match self {
            Self::Lost(node) => format!("node {node} lost"),
            Self::CutOff(node) => format!("node {node} cut off"),
            Self::CablePulled { node, links } => {
                format!("{} on {node} ({})", Trigger::CablePulled, joined(links, ", "))
            }
            Self::OnNodes(trigger, nodes) if nodes.len() >= 4 => {
                format!("{trigger} on {} nodes", nodes.len())
            }
            Self::OnNodes(trigger, nodes) => format!("{trigger} on {}", joined(nodes, ", ")),
            Self::Trigger(trigger) => trigger.to_string(),
            Self::Detail(detail) => detail.to_string(),
        }
    }
}

pub(super) fn describe(causes: &[Marked], names: &Names) -> String {
    let mut parts = parts(causes, names);
    let mut known = BTreeSet::new();
    parts.retain(|part| known.insert(part.clone()));

    let more = (parts.len() > SHOWN).then(|| format!("{} more", parts.len() - SHOWN));
    joined(parts.iter().take(SHOWN).map(Part::words).chain(more), "; ")
}

fn parts<'a>(causes: &'a [Marked], names: &Names) -> Vec<Part<'a>> {
    let running = marked_by(causes, |trigger| matches!(trigger, Trigger::NodeLost(_)));
    let unplugged = marked_by(causes, |trigger| *trigger == Trigger::CablePulled);
    let mut cut_off = unplugged.clone();
    if unplugged.is_empty() {
        cut_off = marked_by(causes, |trigger| *trigger == Trigger::LeaseLapsed);
        cut_off.retain(|node| running.contains(node) && is_marked_as_lost(node, causes, names));
    }

    let mut parts = Vec::new();
    for Marked { trigger, by } in causes {
        let others: Vec<_> = by.keys().filter(|node| !cut_off.contains(node)).collect();
        match trigger {
            Trigger::NodeLost(address) => {
                let node = name_of(*address, names);
                let is_doubted = others.is_empty() && (running.contains(&node) || !unplugged.is_empty());
                if !cut_off.contains(&node) && !is_doubted {
                    parts.push(Part::Lost(node));
                } else if cut_off.contains(&node) && !unplugged.contains(&node) {
                    parts.insert(0, Part::CutOff(node));
                }
            }
            Trigger::CablePulled => {
                for (node, links) in by {
                    parts.insert(0, Part::CablePulled { node, links: links.iter().collect() });
                }
            }
            Trigger::LeaseLapsed if others.is_empty() => {}
            Trigger::LeaseLapsed => parts.push(Part::OnNodes(trigger, others)),
            Trigger::DaemonCrashed => parts.push(Part::OnNodes(trigger, by.keys().collect())),
            Trigger::QuorumRegained | Trigger::Failover(_) | Trigger::Unknown(_) => {
                // Every node marks a move, but they may group its addresses differently. The fullest account is shown.
                match by.values().filter(|all| !all.is_empty()).max_by_key(|all| recorded_size(all)) {
                    Some(details) => parts.extend(details.iter().map(Part::Detail)),
                    None => parts.push(Part::Trigger(trigger)),
                }
            }
        }
    }
    parts
}

/// The nodes that have marked such a trigger.
fn marked_by(causes: &[Marked], is_meant: impl Fn(&Trigger) -> bool) -> BTreeSet<&String> {
    causes.iter().filter(|cause| is_meant(&cause.trigger)).flat_map(|cause| cause.by.keys()).collect()
}

fn is_marked_as_lost(node: &str, causes: &[Marked], names: &Names) -> bool {
    causes
        .iter()
        .any(|cause| matches!(cause.trigger, Trigger::NodeLost(lost) if name_of(lost, names) == node))
}

fn name_of(node: IpAddr, names: &Names) -> String {
    names.get(&node).cloned().unwrap_or_else(|| node.to_string())
}

fn recorded_size(details: &[Detail]) -> usize {
    details.iter().map(|detail| detail.encode().len()).sum()
}
