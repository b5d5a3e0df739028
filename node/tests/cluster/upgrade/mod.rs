//! This daemon beside those of earlier releases, which `cargo xtask releases` builds.

mod obsolete;
mod rolling;

use std::path::PathBuf;

use standin_testbed::{CommandOutput, Program, Testbed};

use crate::common::bed::standind;
use crate::graceful_stop::stop_as_leader_and_as_follower;
use crate::growing_pair::{Role, grow_and_shrink};
use crate::{LONG_LEASES, STANDIN, nodes_line, one_address, section, shell, transcript, wait_out_start_up};

/// The oldest release that a cluster can be upgraded from node by node.
const OLDEST: &str = "908dc854";

/// The releases that tell a graceful stop from a loss in every role.
const KNOW_GRACEFUL_STOPS: [&str; 3] = ["6d48baaa", "b17b3e73", "21261796"];

/// The daemon of an earlier release.
pub(crate) fn release(commit: &str) -> Program {
    let built = || std::env::home_dir().expect("there is a home directory").join(".cache/standin/releases");
    let path =
        std::env::var_os("STANDIN_RELEASES").map_or_else(built, PathBuf::from).join(commit).join("standind");
    assert!(path.exists(), "{} is missing: run `cargo xtask releases`", path.display());
    Program::Standind { path, strict: false }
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
#[ignore = "slow: needs builds of earlier releases"]
fn slow_the_recorded_session_of_the_ctdb_tool_is_that_of_908dc854() {
    transcript::replay("tool-previous", &release(OLDEST));
}

#[test]
#[ignore = "slow: needs builds of earlier releases"]
fn slow_earlier_releases_do_not_report_a_graceful_stop_of_this_build_as_a_loss() {
    for commit in KNOW_GRACEFUL_STOPS {
        stop_as_leader_and_as_follower("stop-new", &standind(), &release(commit));
    }
}

#[test]
#[ignore = "slow: needs builds of earlier releases"]
fn slow_this_build_does_not_report_a_graceful_stop_of_earlier_releases_as_a_loss() {
    for commit in KNOW_GRACEFUL_STOPS {
        stop_as_leader_and_as_follower("stop-old", &release(commit), &standind());
    }
}

#[test]
#[ignore = "slow: needs builds of earlier releases"]
fn slow_a_host_of_0_6_0_shows_in_the_status_and_prevents_a_drill() {
    let Some(mut cluster) = one_address("drill-old", 2) else { return };
    cluster.bed.discard_recordings();
    cluster.bed.set_program(1, release("b17b3e73")).unwrap();
    let bed = &cluster.bed;
    cluster.start(&(nodes_line(&[0, 1]) + LONG_LEASES + &section(&bed.addresses()[0]))).unwrap();
    wait_out_start_up(bed, &[0, 1]);
    shell(bed, 0, &format!("{STANDIN} move {} 1", bed.addresses()[0]));
    let status = bed.shell(0, &format!("{STANDIN} status")).unwrap();
    assert!(status.ok() && status.out.contains("The versions differ: 0.6.0"), "{status:?}");
    for node in [0, 1] {
        assert_eq!(crate::status(bed, node)["nodes"][1]["version"], "0.6.0 or earlier");
        for command in ["drill --yes", "unpin"] {
            let output = bed.shell(node, &format!("{STANDIN} {command}")).unwrap();
            assert!(
                output.status == 1 && output.err.contains("(10.77.0.2) runs 0.6.0 or earlier"),
                "{output:?}"
            );
        }
    }
}

#[test]
#[ignore = "slow: needs builds of earlier releases"]
fn slow_a_pair_whose_leader_runs_0_7_0_grows_and_shrinks() {
    grow_and_shrink("grow-lead", Some((Role::Leader, release("21261796"))));
}

#[test]
#[ignore = "slow: needs builds of earlier releases"]
fn slow_a_pair_whose_follower_runs_0_7_0_grows_and_shrinks() {
    grow_and_shrink("grow-follow", Some((Role::Follower, release("21261796"))));
}
