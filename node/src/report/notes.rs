//! Sentences about the quorum, the fence, the timing and the log.

use standin_cluster::{Reader, Status, Warning};

use super::{beacons, forced_quorum, node_lists};

/// The warning for a node that follows CTDB's rules. It does not affect the exit status.
pub(crate) fn without_leases(status: &Status) -> Option<String> {
    status.no_leases.as_ref().map(|why| format!("split brain is possible, because {why}"))
}

pub(crate) fn majority(status: &Status) -> String {
    let voters = || status.nodes.iter().filter(|node| node.votes);
    let (up, all) = (voters().filter(|node| node.answers()).count(), voters().count());
    let is_pair = status.pair.unwrap_or(all == 2);
    let rule = match status.majority {
        Some(true) if is_pair => beacons::pair_rule(status, up == 2),
        Some(true) if forced_quorum(status).is_some() => "a forced quorum",
        Some(true) => "a majority",
        Some(false) if 2 * up > all => node_lists::why_no_majority(status),
        Some(false) => "no majority, so this node serves no address",
        None => "no majority is required to serve addresses (CTDB's rules)",
    };
    let nodes = if all == status.nodes.len() { "nodes" } else { "voting nodes" };
    format!("{up} of {all} {nodes} are up: {rule}.")
}

/// The fence of this node, and the [unusual](unusual_fences) ones.
pub(crate) fn fences(status: &Status, reader: Reader<'_>) -> Vec<String> {
    let Some(own) = status.fence else { return Vec::new() };
    let is_witness = status.node(status.this_node).is_some_and(|node| node.witness);

    let mut lines =
        vec![format!("Fence: {}.", if is_witness { "none needed on a witness" } else { own.name() })];
    lines.extend(unusual_fences(status, reader));
    lines
}

/// The fence of each node that has fallen back, or uses another than this node.
pub(super) fn unusual_fences(status: &Status, reader: Reader<'_>) -> Vec<String> {
    let Some(own) = status.fence else { return Vec::new() };

    let mut lines = Vec::new();
    for node in &status.nodes {
        if let Some(why) = &node.fence_fallback {
            let why = why.show(reader);
            lines.push(format!("Fence of node {}: guard; packets cannot be dropped: {why}.", node.name()));
        } else if let Some(other) = node.fence.filter(|fence| *fence != own) {
            lines.push(format!("Fence of node {}: {}.", node.name(), other.name()));
        }
    }
    lines
}

/// A timing that is given as a duration has a warning instead.
pub(crate) fn timing_advice(status: &Status) -> Option<String> {
    let is_own = |warning: &Warning| matches!(warning, Warning::TimingTooShort { node, .. } if node.number == status.this_node);
    let timing = status.timing.as_ref()?;
    (!timing.fits() && !status.warnings.iter().any(is_own)).then(|| {
        format!(
            "This node has lately stalled for {} ms, and its longest round trip is {} ms, but its `timing` \
             tolerates {} ms and {} ms. If that recurs, choose a longer one.",
            timing.longest_stall_ms,
            timing.round_trip_ms,
            timing.tolerated_stall_ms,
            timing.tolerated_round_trip_ms
        )
    })
}

pub(crate) fn dropped_lines(status: &Status) -> Option<String> {
    let lines = status.log_lines_dropped;
    (lines > 0).then(|| {
        format!("This node has dropped {lines} log lines: its log was not read, or could not be written.")
    })
}
