//! Checks that run a command.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use standin_cluster::{CommandEnd, ProgramProbe};
use tokio::sync::RwLock;
use tokio::time::{Instant, timeout};

use super::not_started;
use crate::config::Check;
use crate::config::file::check_commands::{of_probe, searches_command_lines, words};
use crate::os::launcher::{Ended, Launcher, Program};
use crate::os::{blocking, descendants};

/// With so many killed runs of a check still alive, new runs wait.
const STUCK_MAX: usize = 3;
/// After this one more run is tried, in case the hung resource was replaced. Doubles with each further stuck run.
const STUCK_RETRY: Duration = Duration::from_secs(60);

/// How long other commands wait for one that searches command lines.
const SEARCH_TURN: Duration = Duration::from_secs(1);
/// How long a command that searches command lines waits for any other.
const OTHER_TURN: Duration = Duration::from_millis(250);

/// Runs the commands of all checks.
#[derive(Debug, Default)]
pub(super) struct CommandRunner {
    pub(super) launcher: Launcher,
    /// The sessions of each check that were killed and may still be alive, oldest first.
    killed: RefCell<BTreeMap<String, Vec<(Instant, i32)>>>,
    /// Checks start at the same moment, so `pgrep -f x` would find every other check that mentions `x`. It runs alone.
    turn: RwLock<()>,
    /// The working directory, if it is not this process's.
    pub(super) directory: Option<&'static str>,
}

impl CommandRunner {
    pub(super) async fn run(
        &self,
        check: String,
        program: &ProgramProbe,
        limit: Duration,
    ) -> (CommandEnd, String) {
        if let Err(end) = self.limit_stuck_runs(&check).await {
            return (end, String::new());
        }
        let mut command = to_program(&check, program, limit);
        command.directory = self.directory.map(Into::into);
        let (guard, turn) = match searches_command_lines(&words(program)) {
            true => ((Some(self.turn.write().await), None), SEARCH_TURN),
            false => ((None, Some(self.turn.read().await)), OTHER_TURN),
        };
        let mut run = pin!(self.launcher.run(command));
        let in_turn = timeout(turn, &mut run).await;
        drop(guard);
        let Ended { end, line, killed_session, .. } = match in_turn {
            Ok(ended) => ended,
            Err(_) => run.await,
        };
        if let Some(session) = killed_session {
            self.killed.borrow_mut().entry(check).or_default().push((Instant::now(), session));
        }
        (end, line)
    }

    /// Lets every check run again: the operator may have replaced what hung.
    pub(super) fn forget_stuck_runs(&self) {
        self.killed.borrow_mut().clear();
    }

    /// A process that hangs in the kernel survives SIGKILL, and so would every further run.
    async fn limit_stuck_runs(&self, check: &str) -> Result<(), CommandEnd> {
        let Some(killed) = self.killed.borrow().get(check).cloned() else { return Ok(()) };
        let mut stuck = Vec::new();
        for (when, session) in killed {
            if is_alive(session).await {
                stuck.push((when, session));
            }
        }
        let (count, newest) = (stuck.len(), stuck.last().map(|(when, _)| when.elapsed()));
        self.killed.borrow_mut().insert(check.to_owned(), stuck);
        match count.checked_sub(STUCK_MAX).zip(newest) {
            Some((excess, age)) if age < STUCK_RETRY * (1 << excess.min(16)) => {
                Err(not_started(format!("{count} earlier runs timed out and have not exited yet")))
            }
            _ => Ok(()),
        }
    }
}

fn to_program(check: &str, program: &ProgramProbe, limit: Duration) -> Program {
    let mut command = if program.shell {
        Program::shell(program.words.concat(), limit)
    } else {
        // The shell interprets nothing. It searches `PATH`, and reports a program that is missing.
        let words = program.words.iter().map(String::as_str);
        Program::new(["/bin/sh", "-c", "exec \"$@\"", "sh"].into_iter().chain(words), limit)
    };
    command.environment.push(("STANDIN_CHECK".into(), check.into()));
    command.user.clone_from(&program.user);
    command
}

/// What the launcher runs for a check that is not built in.
pub(crate) fn program_of(check: &Check) -> Option<Program> {
    Some(to_program(&check.name, &of_probe(&check.test.to_probe())?, Duration::from_micros(check.timeout.0)))
}

/// Also true if `/proc` does not answer: it blocks on a process that loads its program from a hung disk.
async fn is_alive(session: i32) -> bool {
    let search = blocking::on_file("/proc".as_ref(), move |_| descendants::in_session(session).is_empty());
    !matches!(timeout(Duration::from_secs(1), search).await, Ok(Ok(true)))
}
