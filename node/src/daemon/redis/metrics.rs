//! What a witness tells in metrics.

use standin_gossip::notice::VoteProblem;
use standin_gossip::types::NodeFlags;
use standin_gossip::{Gossip, Notice};

use crate::runtime::metrics::page::Page;
use crate::runtime::metrics::{Metrics, State};

/// Follows a machine.
#[derive(Debug)]
pub(super) struct WitnessMetrics {
    metrics: Metrics,
    /// Votes given, and refused.
    votes: [u64; 2],
}

/// The copy.
struct WitnessState {
    is_served: bool,
    vote_counts: bool,
    /// The kinds of the current problems.
    problems: Vec<&'static str>,
    votes: [u64; 2],
    /// Each other node by its address, whether there is a connection with it, and whether it failed.
    nodes: Vec<(String, bool, bool)>,
}

impl WitnessMetrics {
    pub(super) const fn new(metrics: Metrics) -> Self {
        Self { metrics, votes: [0; 2] }
    }

    pub(super) fn noticed(&mut self, notice: &Notice) {
        self.votes[0] += u64::from(matches!(notice, Notice::VoteGranted { .. }));
        self.votes[1] += u64::from(matches!(notice, Notice::VoteRefused { .. }));
    }

    /// Copies the state, if it is time.
    pub(super) fn turned(&self, machine: &Gossip) {
        self.metrics.copy(|| {
            let others = machine.table().iter().filter(|(_, node)| !node.flags.contains(NodeFlags::MYSELF));
            let nodes = others.filter_map(|(_, node)| {
                let name = format!("{}:{}", node.address.ip?, node.address.port);
                Some((name, machine.is_connected_to(node), node.flags.contains(NodeFlags::FAIL)))
            });
            WitnessState {
                is_served: machine.state().is_ok(),
                vote_counts: machine.vote_counts(),
                problems: machine.vote_problems().map(|problem| problem.kind()).collect(),
                votes: self.votes,
                nodes: nodes.collect(),
            }
        });
    }
}

impl State for WitnessState {
    fn write(&self, page: &mut Page) {
        let help = "Whether the cluster is served, as this node sees it.";
        page.gauge("standin_witness_cluster_served", help, u8::from(self.is_served));
        let help = "Whether this node's vote would count in an election.";
        page.gauge("standin_witness_vote_counts", help, u8::from(self.vote_counts));
        let help = "Whether this witness has a problem. INFO and the log give the remedy.";
        let problems = VoteProblem::KINDS.iter().map(|kind| (kind, self.problems.contains(kind)));
        page.flags("standin_witness_problem", help, "kind", problems);
        let help = "Vote requests from replicas, by this node's answer: `given` or `refused`.";
        let mut family = page.family("standin_witness_votes_total", "counter", help);
        for (answer, count) in ["given", "refused"].iter().zip(self.votes) {
            family.sample(&[("answer", answer)], count);
        }
        let help = "Whether there is a connection with another node.";
        let linked = self.nodes.iter().map(|(name, linked, _)| (name, *linked));
        page.flags("standin_witness_link_up", help, "node", linked);
        let help = "Whether a majority reports a node as failed.";
        let failed = self.nodes.iter().map(|(name, _, failed)| (name, *failed));
        page.flags("standin_witness_node_failed", help, "node", failed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reference_pages::{compare, metrics_table};

    #[test]
    fn the_reference_pages_are_current() {
        let (mut page, nodes) = (Page::default(), vec![(String::new(), true, false)]);
        let state =
            WitnessState { is_served: true, vote_counts: true, problems: Vec::new(), votes: [0; 2], nodes };
        state.write(&mut page);
        compare("docs/redis/log-events.md", "metrics", &metrics_table(&page.into_text()));
    }
}
