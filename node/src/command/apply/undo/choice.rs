//! Which of the directories in the hosts' `previous/` an undo restores. Pure.
//!
//! Nothing stored ties the directories of one run together, and a host has none for a run that has not changed it. So each
//! host proposes its newest directory that differs from its files, and the newest proposal wins.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::saved::Run;

/// The run to undo. `apply.json` stores this until the undo has finished.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::command::apply) struct Choice {
    /// The host from which the configuration is read.
    pub(super) source: IpAddr,
    /// The name of the run's directory on each host that has one.
    pub(super) directories: BTreeMap<IpAddr, String>,
}

/// `present` is the digest of the configuration that all hosts have. Each host's runs come newest first.
///
/// Returns none if no host has earlier files.
pub(super) fn choose(present: &str, hosts: &BTreeMap<IpAddr, Vec<Run>>) -> Option<Choice> {
    let all: Vec<_> = hosts.iter().filter_map(|(node, runs)| Proposal::of(*node, runs, present)).collect();

    let is_outdated = |proposal: &Proposal<'_>| all.iter().any(|other| proposal.lags_behind(other));
    let mut proposals: Vec<_> = all.iter().filter(|proposal| !is_outdated(proposal)).collect();
    if proposals.is_empty() {
        // The hosts contradict each other, so only the ages can decide.
        proposals = all.iter().collect();
    }

    let winner = of_last_run(&proposals)?;
    proposals.retain(|proposal| proposal.is_of_same_change(winner));

    // On the host where the edit was made, the editor has also replaced or deleted the scripts.
    let source = proposals.iter().min_by_key(|proposal| (proposal.run.was_edited, proposal.age()))?;
    let directories = proposals.iter().map(|proposal| (proposal.node, proposal.run.name.clone())).collect();
    Some(Choice { source: source.node, directories })
}

/// The last run may have replaced different files, for example a draft on a host that it has added. Then the most common ones
/// win, or else those of the host on which it began.
fn of_last_run<'a>(proposals: &[&'a Proposal<'a>]) -> Option<&'a Proposal<'a>> {
    // A run opens all hosts before it saves anything, and locks them until it ends.
    let last_opened = proposals.iter().map(|proposal| proposal.age()).min()?;
    let mut last_run = proposals.to_vec();
    last_run.retain(|proposal| proposal.age().saturating_sub(proposal.run.saved_after) <= last_opened);

    let votes =
        |proposal: &Proposal<'_>| last_run.iter().filter(|other| other.is_of_same_change(proposal)).count();
    last_run.iter().copied().max_by_key(|proposal| (votes(proposal), proposal.age()))
}

/// A host's newest run that has replaced something which the host no longer has.
struct Proposal<'a> {
    node: IpAddr,
    run: &'a Run,
    /// The host's runs before that one.
    earlier: &'a [Run],
    /// Otherwise only scripts differ.
    changes_configuration: bool,
}

impl<'a> Proposal<'a> {
    fn of(node: IpAddr, runs: &'a [Run], present: &str) -> Option<Self> {
        // A key rotation and a refused change both leave a directory with the present files.
        let index =
            runs.iter().position(|run| run.configuration != present || !run.changed_scripts.is_empty())?;
        let run = &runs[index];

        // A host that was no member had no configuration of this cluster.
        run.nodes.contains(&node).then(|| Self {
            node,
            run,
            earlier: &runs[index + 1..],
            changes_configuration: run.configuration != present,
        })
    }

    fn age(&self) -> Duration {
        self.run.age.unwrap_or(Duration::MAX)
    }

    /// Whether the other host has replaced this configuration, and then another one. That needs no clock. It also tells a
    /// change from a run that has only brought a skipped or restored host up to date.
    fn lags_behind(&self, other: &Self) -> bool {
        self.changes_configuration
            && self.run.configuration != other.run.configuration
            && other.had_earlier(&self.run.configuration)
            && !self.had_earlier(&other.run.configuration)
    }

    fn had_earlier(&self, configuration: &str) -> bool {
        self.earlier.iter().any(|run| run.configuration == configuration)
    }

    /// A change that was interrupted and continued has taken several runs, so their times may be far apart.
    fn is_of_same_change(&self, other: &Self) -> bool {
        self.run.configuration == other.run.configuration
            && (self.changes_configuration
                || !self.run.changed_scripts.is_disjoint(&other.run.changed_scripts))
    }
}

#[cfg(test)]
mod tests;
