//! The names and states of nodes in words.

use serde_json::{Value, json};
use standin_cluster::{
    Audience, CheckStatus, MissingService, NodeName, NodeStatus, Problem, Reader, Status, rounded_up,
};

use super::key::WrongKey;
use super::{beacons, services, times};
use crate::config::words::joined;

/// Adds `FIELD_name` for each of these fields of a JSON object that has the number of a node with a name.
pub(crate) fn with_names(status: &Status, fields: &[&str], mut object: Value) -> Value {
    for field in fields {
        let number = object.get(field).and_then(Value::as_u64).and_then(|number| number.try_into().ok());
        if let Some(name) = number.and_then(|number| status.node(number)?.host_name) {
            object[format!("{field}_name")] = json!(name);
        }
    }
    object
}

/// `web3 (10.0.0.3)` or `2 (10.0.0.3)`, or only the number of a node that has left the cluster.
pub(crate) fn name(status: &Status, number: u32) -> String {
    status.node(number).map_or_else(|| number.to_string(), |node| node.name().to_string())
}

/// What a command line would call a node: its name, or else its number.
pub(crate) fn short(status: &Status, number: u32) -> String {
    status.node(number).and_then(|node| node.host_name).map_or_else(|| number.to_string(), String::from)
}

/// `node A`, or `nodes A, B`.
pub(super) fn listed(nodes: &[NodeName]) -> String {
    format!("{} {}", if nodes.len() == 1 { "node" } else { "nodes" }, joined(nodes, ", "))
}

/// A node's problems, or what the rest of the status knows better.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NodeState {
    /// It seems lost because of its key.
    WrongKey(WrongKey),
    ShutDown {
        unix_seconds: i64,
    },
    /// It was shut down, and its host has returned without it.
    BackWithoutDaemon,
    /// It has no problem of its own, but an address is down for lack of this service.
    LacksService(MissingService),
    /// Its heartbeats are missing, but its beacons say that it serves.
    ServesUnheard,
    /// None if it is well.
    Problems(Vec<Problem>),
}

impl NodeState {
    pub(super) fn of(status: &Status, node: &NodeStatus) -> Self {
        if let Some(unix_micros) = node.shut_down_unix_micros
            && node.is_in_maintenance()
        {
            return Self::ShutDown { unix_seconds: unix_micros / 1_000_000 };
        }
        if node.problems.is_empty()
            && let Some(missing) = services::missing_on(status, node)
        {
            return Self::LacksService(missing);
        }
        Self::of_problems(status, node)
    }

    /// The same for its own problems only. A node that was shut down counts as lost.
    fn of_problems(status: &Status, node: &NodeStatus) -> Self {
        if let Some(wrong_key) = WrongKey::of(status, node) {
            Self::WrongKey(wrong_key)
        } else if node.back_without_daemon {
            Self::BackWithoutDaemon
        } else if node.problems == [Problem::Lost] && beacons::serves_unheard(status, node) {
            Self::ServesUnheard
        } else {
            Self::Problems(node.problems.clone())
        }
    }

    /// Whether the reader cannot tell the two apart.
    pub(super) fn is_alike(&self, other: &Self, reader: Reader<'_>) -> bool {
        let (Self::Problems(own), Self::Problems(others)) = (self, other) else { return self == other };

        own.len() == others.len()
            && own.iter().zip(others).all(|pair| match pair {
                (Problem::Drained { seconds_left: own }, Problem::Drained { seconds_left: other }) => {
                    own.map(rounded_up) == other.map(rounded_up)
                }
                (Problem::Unhealthy { reason: Some(own) }, Problem::Unhealthy { reason: Some(other) })
                    if reader.audience != Audience::Operator =>
                {
                    own.withheld() == other.withheld()
                }
                (own, other) => own == other,
            })
    }

    fn clauses(&self, reader: Reader<'_>) -> Vec<String> {
        match self {
            Self::WrongKey(key) => vec![format!("lost: it {}: {}", key.cause(), key.remedy(reader))],
            Self::ShutDown { unix_seconds } => {
                let time = times::timestamp_of(unix_seconds * 1_000_000);
                vec![format!("shut down at {} UTC", times::moment(&time))]
            }
            Self::BackWithoutDaemon => {
                vec!["lost: its host was away and is back, but its daemon has not started".into()]
            }
            Self::LacksService(missing) => vec![missing.to_string()],
            Self::ServesUnheard => vec!["lost: no heartbeats, but it still serves".into()],
            Self::Problems(problems) => problems.iter().map(|problem| problem.describe(reader)).collect(),
        }
    }

    fn describe(&self, reader: Reader<'_>) -> String {
        let clauses = self.clauses(reader);
        if clauses.is_empty() { "ok".into() } else { clauses.join("; ") }
    }

    /// Without the remedy for a wrong key, which is too long for a table.
    pub(super) fn short(&self, reader: Reader<'_>) -> String {
        if let Self::WrongKey(key) = self {
            format!("lost: it {}", key.cause())
        } else {
            self.describe(reader)
        }
    }
}

/// A node's problems in words. If it seems lost because of its key, that is named.
pub(crate) fn problems(status: &Status, node: &NodeStatus, reader: Reader<'_>) -> Vec<String> {
    NodeState::of_problems(status, node).clauses(reader)
}

/// `ok`, or a node's problems on one line.
pub(crate) fn state(status: &Status, node: &NodeStatus, reader: Reader<'_>) -> String {
    NodeState::of(status, node).describe(reader)
}

/// The same for a table.
pub(crate) fn short_state(status: &Status, node: &NodeStatus, reader: Reader<'_>) -> String {
    NodeState::of(status, node).short(reader)
}

/// A node's state without its explanation.
pub(crate) fn brief_state(status: &Status, node: &NodeStatus, reader: Reader<'_>) -> String {
    match NodeState::of(status, node) {
        NodeState::ShutDown { .. } => "shut down".into(),
        NodeState::WrongKey(_) | NodeState::ServesUnheard => brief_problem(&Problem::Lost, reader),
        NodeState::BackWithoutDaemon => "daemon not started".into(),
        NodeState::LacksService(missing) => missing.to_string(),
        NodeState::Problems(problems) if problems.is_empty() => "ok".into(),
        NodeState::Problems(problems) => {
            joined(problems.iter().map(|problem| brief_problem(problem, reader)), ", ")
        }
    }
}

fn brief_problem(problem: &Problem, reader: Reader<'_>) -> String {
    match problem {
        Problem::Lost => "lost".into(),
        Problem::ObsoleteVersion => "runs a release before 0.8.0".into(),
        Problem::Unhealthy { .. } => "unhealthy".into(),
        Problem::CannotVote { .. } => "cannot vote".into(),
        Problem::NoAnswer
        | Problem::OtherNodeList
        | Problem::Starting
        | Problem::ShuttingDown
        | Problem::Drained { .. }
        | Problem::Stopped
        | Problem::Banned
        | Problem::NoMajority
        | Problem::FewerAddresses => problem.describe(reader),
    }
}

/// A check's state in words.
pub(crate) fn check_state(check: &CheckStatus, reader: Reader<'_>) -> String {
    match check.up {
        None => "not run yet".to_owned(),
        Some(true) => "up".to_owned(),
        Some(false) if check.failure.is_empty() => "down, recovering".to_owned(),
        Some(false) => format!("down: {}", check.failure.show(reader)),
    }
}

/// The checks of a node that count for single addresses.
pub(crate) fn address_checks(node: &NodeStatus) -> impl Iterator<Item = &CheckStatus> {
    node.checks.iter().filter(|check| check.for_addresses)
}
