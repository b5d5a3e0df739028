//! Adds to log lines which host a node is, and how many nodes are connected.

use standin_core::machine::Noticed as _;
use standin_ctdb::Ctdb;
use standin_ctdb::notice::Notice;
use standin_ctdb::types::Pnn;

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

pub(super) fn node_name(machine: &Ctdb, pnn: Pnn) -> String {
    machine.address(pnn).map_or_else(|| format!("node {}", pnn.0), |address| format!("node {address}"))
}
