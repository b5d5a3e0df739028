//! Runs the commands of claims. The launcher ends a `take` with the lease.

use standin_cluster::{ClaimAction, ClaimResult, Done, Private, ProgramProbe};
use standin_core::time::Duration;

use crate::checks::claims::script;
use crate::os::launcher::{Ended, Kind, Launcher, Program};
use crate::runtime::metrics::claims::ClaimCalls;

/// One call. Dropping it kills the command.
pub(super) fn run(
    launcher: &Launcher,
    (claim, action): (ProgramProbe, ClaimAction),
    environment: Vec<(String, String)>,
    timeout: Duration,
    calls: &ClaimCalls,
) -> impl Future<Output = Done> + use<> {
    let mut program = program(&claim, action, timeout);
    program.environment.extend(environment);
    let (launcher, call) = (launcher.clone(), calls.begin(action));
    async move {
        let Ended { end, line, .. } = launcher.run(program).await;
        call.end(ClaimResult::of(&end));
        Done::Command(end, Private::new(line))
    }
}

pub(super) fn program(claim: &ProgramProbe, action: ClaimAction, timeout: Duration) -> Program {
    let mut program = Program::shell(script(claim), std::time::Duration::from_micros(timeout.0));
    let words = claim.words.iter().filter(|_| !claim.shell).map(String::as_str);
    program.words.extend(["sh"].into_iter().chain(words).chain([action.name()]).map(String::from));
    // A lookup is harmless without a lease, and a release may follow a graceful shutdown.
    program.kind = Kind::Claim { needs_lease: action == ClaimAction::Take };
    program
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
            let config = crate::config::parse(&file).unwrap().to_config();
            let program =
                program(config.addresses[0].claim.as_ref().unwrap(), ClaimAction::Take, Duration::ZERO);
            let mut command = std::process::Command::new("env");
            command.env("STANDIN_ACTION", "take").envs(program.environment).args(program.words);
            assert_eq!(command.output().unwrap().stdout, printed.as_bytes(), "{claim}");
        }
    }
}
