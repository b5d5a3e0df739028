//! Runs the commands of claims, each under a supervisor that ends a `take` with the lease.

mod findings;

use std::process::Command;

use standin_core::cluster::{ClaimAction, ClaimResult, CommandEnd, Done, ProgramProbe};
use standin_core::time::Duration;
use tokio::sync::watch;

use super::commands::describe;
use crate::os::supervisor;
use crate::runtime::jobs::scripts::run_program;
use crate::runtime::metrics::claims::ClaimCalls;

/// Runs the text in the variable `_0`. That may have secrets, which all users could read on a command line.
const SHELL: [&str; 4] = ["/bin/sh", "-c", "eval \"unset _0; $_0\"", "sh"];

/// A shell command that has one of these reads its action by itself.
const MENTIONS_OF_THE_ACTION: [&str; 6] = ["$1", "${1", "$@", "${@", "$*", "STANDIN_ACTION"];

/// Starts the calls of all claims.
#[derive(Debug, Default)]
pub(super) struct ClaimRunner {
    /// When this node's lease ends, in microseconds of the steady clock; 0 without one.
    lease_end: watch::Sender<u64>,
}

impl ClaimRunner {
    /// To be called after each input, before its jobs run.
    pub(super) fn follow_lease(&self, end: Option<u64>) {
        let end = end.unwrap_or_default();
        self.lease_end.send_if_modified(|known| std::mem::replace(known, end) != end);
    }

    /// One call. Dropping it kills the command.
    pub(super) fn run(
        &self,
        (claim, action): (ProgramProbe, ClaimAction),
        environment: Vec<(String, String)>,
        timeout: Duration,
        calls: &ClaimCalls,
    ) -> impl Future<Output = Done> + use<> {
        // A lookup is harmless without a lease, and a release may follow a graceful shutdown.
        let deadline =
            if action == ClaimAction::Take { self.lease_end.subscribe() } else { watch::channel(u64::MAX).1 };
        let call = calls.begin(action);
        async move {
            let (end, line) = match supervisor::command(deadline) {
                Ok((mut command, feed)) => {
                    add_call(command.envs(environment).as_std_mut(), &claim, action);
                    let limit = std::time::Duration::from_micros(timeout.as_micros());
                    tokio::select! {
                        (outcome, output, _) = run_program(command, limit) => describe(outcome, &output),
                        never = feed => match never {},
                    }
                }
                Err(error) => (CommandEnd::NotStarted(error.to_string()), String::new()),
            };
            call.end(ClaimResult::of(&end));
            Done::Command(end, line)
        }
    }
}

/// What [`SHELL`] runs for a claim. Its arguments are the words of a list, and the action.
fn script(claim: &ProgramProbe) -> String {
    match claim.words.concat() {
        // The shell only searches `PATH`, and reports a program that is missing.
        _ if !claim.shell => "exec \"$@\"".to_owned(),
        text if MENTIONS_OF_THE_ACTION.iter().any(|mention| text.contains(mention)) => text,
        text => format!("{} \"$@\"", text.trim_end()),
    }
}

fn add_call(command: &mut Command, claim: &ProgramProbe, action: ClaimAction) {
    command.args(SHELL).env("_0", script(claim));
    command.args(claim.words.iter().filter(|_| !claim.shell)).arg(action.name());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_gets_its_action_once() {
        for (claim, printed) in [
            ("'echo a'", "a take\n"),
            ("\"echo a\\n\"", "a take\n"),
            ("['echo', '$1 ; b']", "$1 ; b take\n"),
            ("'case $1 in take) echo yes ;; esac'", "yes\n"),
            ("'echo $STANDIN_ACTION a'", "take a\n"),
        ] {
            let file = format!(
                "nodes = '10.0.0.1'\n[[address]]\naddress = '192.0.2.1/32'\ninterface = 'eth0'\nclaim = {claim}"
            );
            let config = crate::cluster::parse(&file).unwrap().to_config();
            let mut command = Command::new("env");
            add_call(
                command.env("STANDIN_ACTION", "take"),
                config.addresses[0].claim.as_ref().unwrap(),
                ClaimAction::Take,
            );
            assert_eq!(command.output().unwrap().stdout, printed.as_bytes(), "{claim}");
        }
    }
}
