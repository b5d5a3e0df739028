//! What a [`Status`] means for an operator: the verdict, the problems and the next steps, as values and sentences.
//!
//! `standin status`, the status page and `/status.json` all show these, so they cannot disagree. Nothing here prints, or reads
//! a file.

pub(crate) mod beacons;
mod failbacks;
pub(crate) mod findings;
pub(crate) mod json;
pub(crate) mod key;
pub(crate) mod nagios;
pub(crate) mod next_steps;
pub(crate) mod node_lists;
pub(crate) mod nodes;
pub(crate) mod notes;
pub(crate) mod protection;
pub(crate) mod routers;
pub(crate) mod services;
pub(crate) mod times;
pub(crate) mod verdict;
pub(crate) mod versions;

use serde::Serialize;
use standin_cluster::{Renumbering, Status, Warning};

use crate::os::instance;

/// What the daemon's run directory adds to its status.
#[derive(Clone, Debug, Default)]
pub(crate) struct OnDisk {
    /// Why the daemon has refused its last reload, unless the configuration was edited since.
    pub(crate) reload_error: Option<String>,
    /// The change of its node address that waits for a restart.
    pub(crate) renumbering: Option<Renumbering>,
}

/// How urgent a statement is. A terminal and the page each have a colour for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Tone {
    Bad,
    Warning,
    /// Unusual, but intended or harmless.
    Planned,
    Good,
}

const ANOTHER_MAY_SERVE: &str = "Every running node is drained, so another program, such as keepalived, may be serving the \
    addresses. Stop it first: until then, do not start Standin on its host, and do not end a drain, or two hosts would answer.";

/// Whether no running node would serve an address, as during a switch-over from keepalived.
pub(crate) fn may_be_served_by_another(status: &Status) -> bool {
    let mut running = status.nodes.iter().filter(|node| node.up && !node.witness).peekable();
    status.config_file.is_some()
        && status.unserved().next().is_some()
        && running.peek().is_some()
        && running.all(|node| node.drained().is_some())
}

/// What is no problem, but needs the operator's attention, a paragraph each.
pub(crate) fn advice(status: &Status, on_disk: &OnDisk) -> Vec<String> {
    let mut all = Vec::from_iter(may_be_served_by_another(status).then(|| ANOTHER_MAY_SERVE.to_owned()));
    all.extend(node_lists::advice(status));
    all.extend(on_disk.renumbering.map(|change| format!("Note: {change}.")));
    all.extend(services::notes(status));
    all.extend(failbacks::notes(status));
    all
}

/// The warnings as text. A renumbered host needs a restart rather than another reload.
pub(crate) fn troubles(status: &Status, on_disk: &OnDisk) -> Vec<String> {
    let describe = |warning: &Warning| {
        if *warning == Warning::NodesPending && on_disk.renumbering.is_some() {
            "the `nodes` of standin.toml are not active yet: this host needs a restart".into()
        } else if let Some(text) = node_lists::wait_for_new_nodes(status, warning) {
            text
        } else if let Warning::NotReloaded { file, valid: true } = warning
            && let Some(error) = &on_disk.reload_error
        {
            format!(
                "{file} has changed on this host and was not reloaded: the last reload was refused ({error}). \
                 Correct that before the next reload or restart, or undo the edit"
            )
        } else if let Warning::UnitFailed { node, unit, problem } = warning
            && services::is_up(status, node.number, unit)
        {
            format!(
                "unit {unit} runs again on node {node} after a failure ({problem}); this clears once it has kept running"
            )
        } else if matches!(warning, Warning::NodeListNotStored { node, .. } if node.number == status.this_node)
        {
            instance::in_message(warning.to_string())
        } else {
            warning.to_string()
        }
    };
    status.warnings.iter().map(describe).collect()
}

pub(crate) fn is_paused(status: &Status) -> bool {
    status.warnings.iter().any(|warning| matches!(warning, Warning::Paused { .. }))
}

/// The warning that a forced quorum applies.
pub(crate) fn forced_quorum(status: &Status) -> Option<&Warning> {
    status.warnings.iter().find(|warning| matches!(warning, Warning::QuorumForced { .. }))
}
