//! What a witness tells in metrics.

use std::time::Instant;

use standin_core::gossip::types::NodeFlags;
use standin_core::gossip::{Gossip, Notice};

use crate::metrics::page::Page;
use crate::metrics::{Metrics, State};

/// Follows a machine.
#[derive(Debug)]
pub(super) struct WitnessMetrics {
    metrics: Metrics,
    copied: Option<Instant>,
    /// Votes given, and refused.
    votes: [u64; 2],
}

/// The copy.
struct WitnessState {
    is_served: bool,
    votes: [u64; 2],
    /// Each other node by its address, whether there is a connection with it, and whether it failed.
    nodes: Vec<(String, bool, bool)>,
}

impl WitnessMetrics {
    pub(super) const fn new(metrics: Metrics) -> Self {
        Self { metrics, copied: None, votes: [0; 2] }
    }

    pub(super) fn noticed(&mut self, notice: &Notice) {
        self.votes[0] += u64::from(matches!(notice, Notice::VoteGranted { .. }));
        self.votes[1] += u64::from(matches!(notice, Notice::VoteRefused { .. }));
    }

    /// Copies the state, if it is time.
    pub(super) fn turned(&mut self, machine: &Gossip) {
        let Self { metrics, copied, votes } = self;
        metrics.copy(copied, || {
            let others = machine.table().iter().filter(|(_, node)| !node.flags.contains(NodeFlags::MYSELF));
            let nodes = others.filter_map(|(_, node)| {
                let name = format!("{}:{}", node.address.ip?, node.address.port);
                Some((name, machine.is_connected_to(node), node.flags.contains(NodeFlags::FAIL)))
            });
            WitnessState { is_served: machine.state().is_ok(), votes: *votes, nodes: nodes.collect() }
        });
    }
}

impl State for WitnessState {
    fn write(&self, page: &mut Page) {
        page.family(
            "standin_witness_cluster_served",
            "gauge",
            "Whether the cluster is served, as this node sees it.",
        )
        .sample(&[], u8::from(self.is_served));
        let help = "Replicas that asked for this node's vote, by its answer.";
        let mut family = page.family("standin_witness_votes_total", "counter", help);
        for (answer, count) in ["given", "refused"].iter().zip(self.votes) {
            family.sample(&[("answer", answer)], count);
        }
        let help = "Whether there is a connection with another node.";
        let mut family = page.family("standin_witness_link_up", "gauge", help);
        for (name, linked, _) in &self.nodes {
            family.sample(&[("node", name)], u8::from(*linked));
        }
        let help = "Whether a majority says that a node failed.";
        let mut family = page.family("standin_witness_node_failed", "gauge", help);
        for (name, _, failed) in &self.nodes {
            family.sample(&[("node", name)], u8::from(*failed));
        }
    }
}
