//! Finds out whether the beacons of a pair pass, which only its running daemons can know.

use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_cluster::Status;

use super::hosts::Hosts;
use super::plan::Goal;
use super::protocol::Request;
use crate::os::instance;
use crate::report::protection::{lacks_beacons, never_passed};

/// The daemons decide after five seconds.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(8);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Waits until a pair's beacons pass. Returns the problem of a host at which they never have.
pub(super) fn find_problem(goal: &Goal, hosts: &mut Hosts) -> Option<String> {
    if goal.file.nodes.len() != 2 || goal.file.no_beacons {
        return None;
    }
    let nodes: Vec<_> = goal.file.nodes.iter().filter(|node| hosts.sessions.contains_key(node)).collect();
    let start = Instant::now();
    loop {
        let mut is_undecided = false;
        for &node in &nodes {
            let Ok(Some(status)) = hosts.session(*node).ask::<Option<Status>>(&Request::Status) else {
                continue;
            };
            if let Some(problem) = never_passed(&status) {
                return Some(format!("{}: {}", hosts.name(*node), problem.describe(instance::operator())));
            }
            is_undecided |= lacks_beacons(&status);
        }
        if !is_undecided || start.elapsed() >= VERDICT_TIMEOUT {
            return None;
        }
        sleep(POLL_INTERVAL);
    }
}
