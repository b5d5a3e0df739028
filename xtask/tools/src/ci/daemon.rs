//! The daemon as it is released. The tests build it together with the simulator, which enables the planted bugs.

use std::path::Path;

use super::{output, status};
use crate::cargo;

pub(super) const ALONE: &str = "--package=standin-node";

/// Checks that nothing enables the planted bugs in the daemon, and that it compiles without them.
pub(super) fn check(root: &Path) -> Result<i32, String> {
    if has_plants(root, ALONE)? {
        return Err(format!(
            "the daemon has the feature `plants`: see `cargo tree {ALONE} --edges=normal,features`"
        ));
    }
    Ok(status(cargo(root).args(["check", ALONE])))
}

fn has_plants(root: &Path, package: &str) -> Result<bool, String> {
    let features =
        output(cargo(root).args(["tree", package, "--edges=normal", "--prefix=none", "--format={f}"]))?;
    Ok(features.split([',', ' ', '\n']).any(|feature| feature == "plants"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_simulator_has_planted_bugs_and_the_daemon_has_none() {
        assert_eq!(has_plants(&crate::root(), "--package=standin-sim"), Ok(true));
        assert_eq!(has_plants(&crate::root(), ALONE), Ok(false));
    }
}
