//! Tells the daemons which hosts have failed a drill and which have passed, and words what they remember of it.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use standin_cluster::{self as machine, DrillStage, FailedDrill, Request, Status, summarise};

use super::client_test::ClientTest;
use super::measurement::Measurement;
use super::plan::{Fault, Plan, Round, Verdict};
use super::report::label;
use super::run::{ARRIVAL, Runner};
use crate::command::interruption::is_interrupted;
use crate::command::{nodes, pins};
use crate::os::instance;

/// What the result of a host that was tried has changed in the daemons' memory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Memory {
    Remembered,
    NotRemembered(Obstacle),
    /// The host has passed, and its earlier failure is forgotten.
    Cleared,
    /// The host has passed, but its earlier failure stays.
    NotCleared(Obstacle),
}

/// Why a result has changed nothing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Obstacle {
    /// The first holder has not passed again since, so the fault may be the test's or the client's.
    Unconfirmed,
    /// There is no known good host to compare the first holder with.
    FirstHolder,
    AtMost,
    TestCannotRun,
    /// The earlier failure is that of a test, and none has run for its address.
    NeedsTest,
    /// This node runs release 0.8.0.
    OldRelease(u32),
    /// The daemon's refusal, or why it could not be asked.
    Refused(String),
}

impl Memory {
    /// The state of a failure that has just been seen.
    pub(super) fn of_failure(round: &Round, node: u32, fault: &Fault) -> Self {
        Self::NotRemembered(if node == round.home {
            Obstacle::FirstHolder
        } else if fault.test.as_ref().is_some_and(|test| test.problem.ending().is_none()) {
            Obstacle::TestCannotRun
        } else {
            Obstacle::Unconfirmed
        })
    }
}

impl Obstacle {
    pub(super) fn describe(&self, status: &Status) -> String {
        match self {
            Self::Unconfirmed => "the first holder has not passed again since".into(),
            Self::FirstHolder => "it is the first holder, so the fault may not be its own".into(),
            Self::AtMost => "only `--at-most` has failed".into(),
            Self::TestCannotRun => "the test itself could not run".into(),
            Self::NeedsTest => {
                "a test has failed then, and only a passed `--test` of that address clears it".into()
            }
            Self::OldRelease(node) => format!("node {} runs release 0.8.0", nodes::name(status, *node)),
            Self::Refused(why) => why.clone(),
        }
    }

    /// Fails if the daemon that is asked, or that of `node`, does not know the requests about drills.
    pub(super) fn require_support(status: &Status, node: u32) -> Result<(), Self> {
        match [status.this_node, node].into_iter().find(|node| !status.remembers_drills(*node)) {
            Some(old) => Err(Self::OldRelease(old)),
            None => Ok(()),
        }
    }
}

impl Runner<'_> {
    /// Has the failures remembered that have waited for the first holder to pass again.
    pub(super) fn remember_failures(&mut self, round: &mut Round) {
        for row in &mut round.rows {
            if row.memory == Some(Memory::NotRemembered(Obstacle::Unconfirmed))
                && let Verdict::Failed(fault) = &row.verdict
            {
                let request = failure_request(row.node, round.tested[0], fault);
                row.memory = Some(match self.tell(row.node, &request) {
                    Ok(()) => Memory::Remembered,
                    Err(obstacle) => Memory::NotRemembered(obstacle),
                });
            }
        }
    }

    /// The same for a drill that has stopped, and has returned the addresses without a visit to their first holder.
    pub(super) fn remember_after_stop(&mut self, round: &mut Round, test: Option<&ClientTest>) {
        let unconfirmed = Some(Memory::NotRemembered(Obstacle::Unconfirmed));
        if round.rows.iter().any(|row| row.memory == unconfirmed) && self.first_holder_passes(round, test) {
            // The daemon may have closed the idle connection. If it is gone, the request says so.
            let _ = self.refresh();
            self.remember_failures(round);
        }
    }

    /// Other addresses may have moved by now, so this watches only for an interruption, after which no test can pass.
    fn first_holder_passes(&mut self, round: &Round, test: Option<&ClientTest>) -> bool {
        let is_served = |now: &Status| {
            round.addresses.iter().all(|address| {
                now.address(*address).is_some_and(|entry| {
                    entry.node == Some(round.home) && entry.is_available() && entry.pending_hook.is_none()
                })
            })
        };
        if !self.client.wait_until(ARRIVAL, is_served).is_ok_and(|now| is_served(&now)) {
            return false;
        }

        let Some(test) = test else { return true };
        let Ok(home) = self.node(round.home) else { return false };
        let mut watch = || (!is_interrupted()).ok_or(());
        round.tested.iter().all(|address| {
            watch().is_ok()
                && test
                    .repeat((*address, home.name()), &mut Measurement::default(), &mut watch)
                    .is_ok_and(|answer| answer.problem.is_none())
        })
    }

    /// Reports that a host has passed. The daemon decides what that clears. None if the host had no failure.
    pub(super) fn report_pass(&mut self, round: &Round, node: u32, tested: bool) -> Option<Memory> {
        let address = round.tested[0];
        let had_failed = self.now.has_failed_drill(node, address);

        let told = round.tested.chunks(pins::PER_REQUEST).try_for_each(|addresses| {
            self.tell(node, &Request::DrillPassed { node, addresses: addresses.into(), tested })
        });
        if !had_failed {
            return None;
        }

        let now = told.and_then(|()| self.client.status().map_err(|failure| Obstacle::Refused(failure.what)));
        Some(match now {
            Ok(now) if now.has_failed_drill(node, address) => Memory::NotCleared(Obstacle::NeedsTest),
            Ok(_) => Memory::Cleared,
            Err(obstacle) => Memory::NotCleared(obstacle),
        })
    }

    fn tell(&mut self, node: u32, request: &Request) -> Result<(), Obstacle> {
        // Every node was up at the start, so its release was known.
        Obstacle::require_support(self.before, node)?;
        match self.client.request(request, "the result could not be stored") {
            Ok(_) => Ok(()),
            Err(failure) => Err(Obstacle::Refused(failure.what)),
        }
    }
}

/// `first` is the address that names the round.
fn failure_request(node: u32, first: IpAddr, fault: &Fault) -> Request {
    let private = |text: &str| {
        machine::Failure::private(String::from_iter(text.chars().take(FailedDrill::DETAILS_MAX)))
    };
    match &fault.test {
        Some(test) => Request::DrillFailed {
            node,
            address: test.address,
            stage: DrillStage::Test,
            problem: machine::Failure { ending: test.problem.ending(), ..private(&fault.output) },
        },
        None => Request::DrillFailed {
            node,
            address: first,
            stage: DrillStage::Takeover,
            problem: private(&fault.why),
        },
    }
}

/// What is remembered after a drill, and how to clear it. Addresses with the same result on a host share a sentence.
pub(super) fn sentences(plan: &Plan) -> Vec<String> {
    let status = &plan.before;
    let mut changes: BTreeMap<_, Vec<IpAddr>> = BTreeMap::new();
    let mut untouched: BTreeMap<_, Vec<IpAddr>> = BTreeMap::new();
    for round in &plan.rounds {
        let address = round.tested[0];
        for row in &round.rows {
            if let Some(memory) = &row.memory {
                changes.entry((row.node, memory)).or_default().push(address);
            }
            if matches!(row.memory, None | Some(Memory::NotRemembered(_)))
                && status.has_failed_drill(row.node, address)
            {
                untouched.entry(row.node).or_default().push(address);
            }
        }
    }

    let forget = |node| instance::command(format_args!("drill --forget {}", label(status, node)));
    let mut sentences = Vec::new();
    for ((node, memory), addresses) in changes {
        let host = label(status, node);
        let addresses = summarise(addresses.into_iter()).unwrap_or_default();
        sentences.push(match memory {
            Memory::Remembered => format!(
                "The failure is remembered: {host} is now the last choice for {addresses}. Repair it and drill again, or run {}.",
                forget(node)
            ),
            // The daemon's reason says what is in effect until it restarts.
            Memory::NotRemembered(Obstacle::Refused(why)) => format!("{addresses} has failed on {host}, but {why}."),
            Memory::NotCleared(Obstacle::Refused(why)) => format!(
                "{addresses} has passed on {host}, but {why}. {} clears its earlier failure.",
                forget(node)
            ),
            Memory::NotRemembered(obstacle) => {
                format!("The failure of {addresses} on {host} is not remembered: {}.", obstacle.describe(status))
            }
            Memory::Cleared => format!("The earlier failure of {addresses} on {host} is cleared."),
            Memory::NotCleared(obstacle) => format!(
                "The earlier failure of {addresses} on {host} is still remembered: {}. {} clears it by hand.",
                obstacle.describe(status),
                forget(node)
            ),
        });
    }
    for (node, addresses) in untouched {
        sentences.push(format!(
            "The earlier failure of {} on {} is still remembered. {} clears it by hand.",
            summarise(addresses.into_iter()).unwrap_or_default(),
            label(status, node),
            forget(node)
        ));
    }
    sentences
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use standin_cluster::Ending;

    use super::super::client_test::TestProblem;
    use super::super::plan::FailedTest;
    use super::super::plan::tests::{cluster, fail_drill};
    use super::*;
    use crate::control::lines::Command;

    const FIRST: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 10));
    const SECOND: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 11));

    fn failed_test(problem: TestProblem, output: &str) -> Fault {
        let test = Some(FailedTest { address: SECOND, problem });
        Fault { output: output.into(), test, ..Fault::new("the test fails", "") }
    }

    /// The state of a new failure on a node of the [`cluster`].
    fn memory(node: u32, fault: &Fault) -> Memory {
        Memory::of_failure(&Plan::new(cluster(), None).unwrap().rounds[0], node, fault)
    }

    #[test]
    fn a_standbys_failure_waits_for_the_first_holder() {
        let faults = [
            failed_test(TestProblem::Exited(7), ""),
            failed_test(TestProblem::TimedOut(Duration::from_secs(5)), ""),
            Fault::new("the move has failed", ""),
        ];
        for fault in &faults {
            assert_eq!(memory(2, fault), Memory::NotRemembered(Obstacle::Unconfirmed), "{fault:?}");
        }
    }

    #[test]
    fn a_test_that_cannot_run_says_nothing_about_the_host() {
        let problems = [
            TestProblem::Exited(126),
            TestProblem::Exited(127),
            TestProblem::Killed,
            TestProblem::CannotRun("no memory".into()),
        ];
        for problem in problems {
            assert_eq!(memory(2, &failed_test(problem, "")), Memory::NotRemembered(Obstacle::TestCannotRun));
        }
    }

    #[test]
    fn the_first_holders_failure_is_not_remembered() {
        assert_eq!(
            memory(1, &failed_test(TestProblem::Exited(7), "")),
            Memory::NotRemembered(Obstacle::FirstHolder)
        );
    }

    #[test]
    fn a_failed_test_names_its_own_address_and_keeps_its_output_private() {
        let request = failure_request(2, FIRST, &failed_test(TestProblem::Exited(7), "token=hunter2"));

        let problem = machine::Failure {
            ending: Some(Ending::Exited(7)),
            ..machine::Failure::private("token=hunter2")
        };
        assert_eq!(
            request,
            Request::DrillFailed { node: 2, address: SECOND, stage: DrillStage::Test, problem }
        );
    }

    #[test]
    fn the_longest_failure_fits_into_a_line() {
        let request = failure_request(u32::MAX, FIRST, &Fault::new("\u{1}".repeat(10_000), ""));

        assert!(Command::Request(request).encode().len() < 4_096);
    }

    #[test]
    fn a_daemon_of_0_8_0_is_sent_nothing() {
        let status = cluster();

        assert_eq!(Obstacle::require_support(&status, 2), Err(Obstacle::OldRelease(status.this_node)));
    }

    #[test]
    fn an_earlier_failure_that_the_drill_has_not_touched_is_named() {
        let mut status = cluster();
        fail_drill(&mut status, 2);

        assert_eq!(
            sentences(&Plan::new(status, None).unwrap()),
            [
                "The earlier failure of 192.0.2.10 on 10.0.0.3 is still remembered. `standin drill --forget 10.0.0.3` clears it by hand."
            ]
        );
    }
}
