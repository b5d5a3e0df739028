//! This daemon beside that of 0.8.0, which `cargo xtask releases` builds.

mod ctdb_mode;
mod failed_drills;
mod rolling;

use std::path::PathBuf;

use standin_testbed::{CommandOutput, Program, Testbed};

use crate::common::bed::{log, shows, standind};
use crate::graceful_stop::stop_as_leader_and_as_follower;
use crate::growing_pair::{Role, grow_and_shrink};
use crate::promotions::{start_pair, states};
use crate::{hosts, shell, transcript};

/// The commit of 0.8.0, the oldest release from which a cluster can be upgraded node by node.
const RELEASE: &str = "aa9f721d";

/// The daemon of 0.8.0.
pub(crate) fn release() -> Program {
    let built = || std::env::home_dir().expect("there is a home directory").join(".cache/standin/releases");
    let path =
        std::env::var_os("STANDIN_RELEASES").map_or_else(built, PathBuf::from).join(RELEASE).join("standind");
    assert!(path.exists(), "{} is missing: run `cargo xtask releases`", path.display());
    Program::Standind { path, strict: false }
}

/// Asserts that no node has taken another for one that is too old to work with.
fn assert_no_obsolete_peer(bed: &Testbed) {
    for node in 0..bed.len() {
        let log = log(bed, node);
        assert!(!log.contains("obsolete-version"), "node {node}: {log}");
    }
}

/// Runs the `standin` of a daemon's release on a node.
fn standin_of(daemon: &Program, bed: &Testbed, node: usize, arguments: &str) -> CommandOutput {
    let Program::Standind { path, .. } = daemon else { panic!("{daemon:?} is not standind") };
    bed.shell(node, &format!("{} {arguments}", path.with_file_name("standin").display())).unwrap()
}

/// Runs the `standin` that is installed on a node.
fn standin(bed: &Testbed, node: usize, arguments: &str) -> CommandOutput {
    standin_of(bed.program(node), bed, node, arguments)
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_the_recorded_session_of_the_ctdb_tool_is_that_of_0_8_0() {
    transcript::replay("tool-previous", &release());
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_0_8_0_does_not_report_a_graceful_stop_of_this_build_as_a_loss() {
    stop_as_leader_and_as_follower("stop-new", &standind(), &release());
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_this_build_does_not_report_a_graceful_stop_of_0_8_0_as_a_loss() {
    stop_as_leader_and_as_follower("stop-old", &release(), &standind());
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_a_pair_whose_leader_runs_0_8_0_grows_and_shrinks() {
    grow_and_shrink("grow-lead", Some((Role::Leader, release())));
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_a_pair_whose_follower_runs_0_8_0_grows_and_shrinks() {
    grow_and_shrink("grow-follow", Some((Role::Follower, release())));
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_no_promotion_waits_beside_0_8_0() {
    for old in [0, 1] {
        let Some(mut bed) = hosts("promote-old", 2) else { return };
        bed.discard_recordings();
        bed.set_program(old, release()).unwrap();
        start_pair(&bed);

        shell(&bed, 0, "touch /run/slow");
        assert!(standin(&bed, 0, "drain").ok());
        shows(|| states(&bed, 1), "MASTER");
        assert_no_obsolete_peer(&bed);
        shell(&bed, 0, "rm /run/slow");
    }
}
