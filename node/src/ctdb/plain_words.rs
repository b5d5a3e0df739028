//! Lines of the log that say which host a node is. Operators of clusters by `standin.toml` need not know CTDB: they get
//! nodes by their addresses alone, and states in the words of the job.

use standin_core::ctdb::Ctdb;
use standin_core::ctdb::notice::{Cause, Notice};
use standin_core::ctdb::types::{NodeFlags, Pnn, RunState};
use standin_core::machine::{Level, Noticed as _};

use crate::os::log;

/// Logs a notice in ctdbd's place.
#[expect(clippy::wildcard_enum_match_arm, reason = "most notices read well as they are")]
pub(super) fn log_as_ctdbd(machine: &Ctdb, notice: &Notice) {
    let more = match notice {
        Notice::NodeDead { pnn, .. } | Notice::NodeConnected { pnn } => {
            format!("; {}{}", node_name(machine, *pnn), nodes_left(machine, notice))
        }
        Notice::Listening { pnn, .. } if machine.config().listen.is_none() => {
            let tried = (0..pnn.0).filter_map(|before| machine.address(Pnn(before)));
            tried.map(|address| format!("; {address} cannot be bound here")).collect()
        }
        _ => String::new(),
    };
    log::notice_in(notice.level(), notice, &format!("{notice}{more}"));
}

/// How many nodes are connected, this one included, if the notice is of a change in that.
fn nodes_left(machine: &Ctdb, notice: &Notice) -> String {
    if !matches!(notice, Notice::NodeDead { .. } | Notice::NodeConnected { .. }) {
        return String::new();
    }
    let (connected, all) = connected_nodes(machine);
    format!("; {connected} of {all} nodes connected")
}

/// How many nodes are connected, this one included, and how many there are.
pub(super) fn connected_nodes(machine: &Ctdb) -> (usize, usize) {
    let nodes = || (0..machine.node_count()).map(Pnn).filter(|pnn| machine.address(*pnn).is_some());
    (nodes().filter(|pnn| machine.is_connected(*pnn)).count(), nodes().count())
}

/// Logs a notice of a cluster by `standin.toml`.
#[expect(clippy::wildcard_enum_match_arm, reason = "most notices read well as they are")]
pub(super) fn log(machine: &Ctdb, notice: &Notice) {
    let node = |pnn: &Pnn| node_name(machine, *pnn);
    let mut level = notice.level();
    let words = match notice {
        Notice::Listening { address, .. } => format!("on {address}"),
        Notice::FlagsChanged { pnn, to, .. } => format!("{} {}", node(pnn), state(*to)),
        Notice::NodeDead { pnn, cause: Cause::Silence } => {
            format!("{} has been silent for too long", node(pnn))
        }
        Notice::NodeDead { pnn, .. } => format!("{}: its connection is closed", node(pnn)),
        Notice::LeaderChanged { to: Some(pnn), .. } => {
            format!("{} says which node serves which address", node(pnn))
        }
        Notice::LeaderChanged { to: None, .. } => "no node says which node serves which address".into(),
        Notice::LeaseEnded { pnn } => {
            format!("{} does not answer a majority of nodes: others serve its addresses", node(pnn))
        }
        Notice::Released { address, .. } => address.to_string(),
        Notice::TakeFailed { address, .. } => format!("{address} could not be put on an interface"),
        Notice::RunStateReached { to } => run_state(*to).into(),
        Notice::RecoveryModeChanged { .. } | Notice::TakeoverRequested { .. } => {
            level = Level::Debug;
            in_addresses(machine, &notice.to_string())
        }
        _ => in_addresses(machine, &notice.to_string()),
    };
    log::notice_in(level, notice, &(words + &nodes_left(machine, notice)));
}

const fn state(flags: NodeFlags) -> &'static str {
    match flags {
        _ if flags.contains(NodeFlags::DELETED) => "is no node any more",
        _ if flags.contains(NodeFlags::DISCONNECTED) => "is lost",
        _ if flags.contains(NodeFlags::STOPPED) => "is stopped",
        _ if flags.contains(NodeFlags::BANNED) => "is banned",
        _ if flags.contains(NodeFlags::PERMANENTLY_DISABLED) => "is drained",
        _ if flags.contains(NodeFlags::UNHEALTHY) => "is unhealthy: others serve its addresses",
        _ => "is well: it may serve addresses",
    }
}

const fn run_state(state: RunState) -> &'static str {
    match state {
        RunState::Running => "this node is ready",
        RunState::Shutdown => "this node stops",
        RunState::Unknown
        | RunState::Init
        | RunState::Setup
        | RunState::FirstRecovery
        | RunState::Startup => "this node is starting",
    }
}

pub(super) fn node_name(machine: &Ctdb, pnn: Pnn) -> String {
    machine.address(pnn).map_or_else(|| format!("node {}", pnn.0), |address| format!("node {address}"))
}

/// The same text with the address of each node that it has by number.
fn in_addresses(machine: &Ctdb, text: &str) -> String {
    let mut pieces = text.split("pnn ");
    let mut words = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let digits = piece.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(piece.len());
        match piece[..digits].parse() {
            Ok(number) => words.extend([node_name(machine, Pnn(number)).as_str(), &piece[digits..]]),
            Err(_) => words.extend(["pnn ", piece]),
        }
    }
    words
}
