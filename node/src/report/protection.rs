//! Whether a pair lacks the protection of its beacons.

use standin_cluster::{Status, Warning};

/// Whether both nodes of a pair run, and its beacons fail nevertheless.
pub(crate) fn lacks_beacons(status: &Status) -> bool {
    status.protected == Some(false) && !status.beacons.is_empty() && status.nodes.iter().all(|node| node.up)
}

/// The problem of a pair whose beacons have never passed, if it has that.
pub(crate) fn never_passed(status: &Status) -> Option<&Warning> {
    status.warnings.iter().find(|warning| matches!(warning, Warning::NoBeacons { .. }))
}
