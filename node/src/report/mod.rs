//! What a [`Status`] means for an operator: the verdict, the problems and the next steps, as values and sentences.
//!
//! `standin status`, the status page and `/status.json` all show these, so they cannot disagree. Nothing here prints, or reads
//! a file. Whatever can be private, or suggests a command for this host, is worded for a [`Reader`].

pub(crate) mod beacons;
mod failbacks;
pub(crate) mod findings;
pub(crate) mod json;
pub(crate) mod key;
pub(crate) mod message;
pub(crate) mod nagios;
pub(crate) mod next_steps;
pub(crate) mod node_lists;
pub(crate) mod nodes;
pub(crate) mod notes;
pub(crate) mod orders;
pub(crate) mod protection;
pub(crate) mod risks;
pub(crate) mod routers;
pub(crate) mod services;
pub(crate) mod step;
pub(crate) mod times;
pub(crate) mod verdict;
pub(crate) mod versions;
pub(crate) mod warnings;

use serde::Serialize;
use standin_cluster::{Reader, Renumbering, Status, Warning};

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

/// What is no problem, but needs the operator's attention.
#[derive(Clone, Debug)]
pub(crate) struct Advice {
    text: String,
    /// It informs, and does not call for action. Its text then continues a label.
    is_note: bool,
}

impl Advice {
    const fn urgent(text: String) -> Self {
        Self { text, is_note: false }
    }

    pub(crate) const fn note(text: String) -> Self {
        Self { text, is_note: true }
    }

    /// Its words where it has no other label.
    pub(crate) fn paragraph(&self) -> String {
        if self.is_note { format!("Note: {}", self.text) } else { self.text.clone() }
    }
}

/// All advice, the most urgent first.
pub(crate) fn advice(status: &Status, on_disk: &OnDisk, reader: Reader<'_>) -> Vec<Advice> {
    let mut all = Vec::new();
    if may_be_served_by_another(status) {
        all.push(Advice::urgent(ANOTHER_MAY_SERVE.into()));
    }
    all.extend(node_lists::advice(status).into_iter().map(Advice::urgent));

    if let Some(change) = on_disk.renumbering {
        all.push(Advice::note(format!("{}.", change.describe(reader))));
    }
    all.extend(services::notes(status).into_iter().map(Advice::note));
    all.extend(failbacks::notes(status, reader).into_iter().map(Advice::note));
    all
}

pub(crate) fn is_paused(status: &Status) -> bool {
    status.warnings.iter().any(|warning| matches!(warning, Warning::Paused { .. }))
}

/// The warning that a forced quorum applies.
pub(crate) fn forced_quorum(status: &Status) -> Option<&Warning> {
    status.warnings.iter().find(|warning| matches!(warning, Warning::QuorumForced { .. }))
}
