//! Runs a health check once. Nothing here blocks the thread that sends heartbeats.
//!
//! | module | job |
//! |---|---|
//! | `command` | commands |
//! | `process` | processes by name |
//! | `network`, `http`, `tls` | TCP, HTTP and HTTPS |
//! | `file` | files |
//! | `requirements` | what checks need of this host |
//! | `trial` | one run of all checks outside the daemon |

mod command;
mod file;
mod http;
mod network;
mod process;
mod requirements;
#[cfg(test)]
mod tests;
mod tls;
pub(crate) mod trial;

use std::time::Duration;

use standin_cluster::{CommandEnd, Fact, Private, Probe};
use tokio::sync::mpsc::UnboundedSender;

use self::command::CommandRunner;
pub(crate) use self::command::program_of;
use self::process::Processes;
use crate::config::file::check_commands::of_shell;
use crate::os::launcher::{Launcher, last_line};

/// The result of a built-in probe: it passes, or ends like this.
type Verdict = Result<(), CommandEnd>;

/// What the checks remember from one run to the next.
#[derive(Debug)]
pub(crate) struct Probes {
    commands: CommandRunner,
    processes: Processes,
}

impl Probes {
    pub(crate) fn new(facts: UnboundedSender<Fact>) -> Self {
        Self { commands: CommandRunner::default(), processes: Processes::new(facts) }
    }

    /// Runs commands through the daemon's launcher.
    pub(crate) fn with_launcher(mut self, launcher: Launcher) -> Self {
        self.commands.launcher = launcher;
        self
    }

    /// Runs a check. Returns how it ended, and the last line that it printed.
    pub(crate) async fn run(&self, check: String, probe: Probe, limit: Duration) -> (CommandEnd, String) {
        let verdict = match probe {
            Probe::Command(text) => return self.commands.run(check, &of_shell(text), limit).await,
            Probe::Program(program) => return self.commands.run(check, &program, limit).await,
            Probe::Process(name) => return self.processes.run(check, name, false, limit).await,
            Probe::ProcessAnywhere(name) => return self.processes.run(check, name, true, limit).await,
            Probe::Http(probe) => network::run(limit, http::get(*probe, limit)).await,
            Probe::Tcp(server) => network::run(limit, network::accepts(server, limit)).await,
            Probe::File(probe) => within(limit, file::test(probe)).await,
        };
        (verdict.err().unwrap_or(CommandEnd::Exited(0)), String::new())
    }

    /// After a reload: forgets stuck runs, and the checks that are no longer configured.
    pub(crate) fn retain(&self, configured: impl Fn(&str) -> bool) {
        self.commands.forget_stuck_runs();
        self.processes.retain(configured);
    }
}

async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, CommandEnd>>,
) -> Result<T, CommandEnd> {
    tokio::time::timeout(limit, work).await.unwrap_or(Err(CommandEnd::TimedOut))
}

/// The probe got a negative answer. The reason may quote a server, so it is shortened and escaped.
fn failed(why: impl ToString) -> CommandEnd {
    CommandEnd::Failed(Private::new(last_line(why.to_string().as_bytes())))
}

/// The probe could not ask.
fn not_started(why: impl ToString) -> CommandEnd {
    CommandEnd::NotStarted(Private::new(why.to_string()))
}
