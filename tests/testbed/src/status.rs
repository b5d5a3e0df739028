//! What a daemon reports, reduced to the stable fields that tests decide by.

#![expect(missing_docs, reason = "docs/reference/control-protocol.md describes the fields")]

use std::net::IpAddr;

use serde::Deserialize;
use serde_json::Value;

/// The output of `standin status --json`.
#[derive(Clone, Debug, Deserialize)]
pub struct Status {
    pub well: bool,
    pub paused: bool,
    pub protected: Option<bool>,
    #[serde(default)]
    pub trouble_kinds: Vec<String>,
    pub risk_kinds: Vec<String>,
    pub timing: Option<Timing>,
    pub fence: Option<Fence>,
    pub nodes: Vec<Node>,
    pub addresses: Vec<Address>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Node {
    pub number: usize,
    pub up: bool,
    pub leads: bool,
    #[serde(default)]
    pub problem_kinds: Vec<String>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Address {
    pub address: IpAddr,
    pub node: Option<usize>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Timing {
    pub longest_stall_ms: u64,
    pub tolerated_stall_ms: u64,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Fence {
    pub uses: String,
}

impl Status {
    /// The number of the node that leads.
    pub fn leader(&self) -> Option<usize> {
        self.nodes.iter().find(|node| node.leads).map(|node| node.number)
    }

    /// Whether a stall may have cost a lease. Those of a heartbeat's sender and of its receiver add up.
    pub fn has_stalled(&self) -> bool {
        self.timing.as_ref().is_some_and(|timing| 2 * timing.longest_stall_ms > timing.tolerated_stall_ms)
    }
}

/// The fields of each event of one kind in the output of `standind --log json`.
pub fn log_events(log: &str, kind: &str) -> Vec<Value> {
    let lines = log.lines().filter(|line| line.contains(kind));
    let events = lines.filter_map(|line| serde_json::from_str::<Value>(line).ok());
    events.map(|mut event| event["fields"].take()).filter(|fields| fields["kind"] == kind).collect()
}
