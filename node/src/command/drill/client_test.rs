//! The operator's test: a shell command that asks an address as a client would.

use std::fmt;
use std::io::{self, PipeReader, Read as _};
use std::net::IpAddr;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle, sleep};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::{Pid, setsid};
use serde::{Deserialize, Serialize};
use standin_cluster::{Ending, NodeName};

use super::measurement::Measurement;
use super::privileged::Caller;
use super::protocol::TestLimits;
use crate::os::launcher::last_line;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The pause between two runs.
pub(super) const RETRY_AFTER: Duration = Duration::from_millis(300);
/// How long the output may take after the command's end. A daemon that it has started may never close the pipe.
const OUTPUT_WAIT: Duration = Duration::from_millis(200);
/// So many bytes at the end of the output are kept.
const OUTPUT_KEPT: usize = 4_096;

/// Where the test runs.
pub(super) enum Shell {
    /// This process runs the command.
    Own(String),
    /// This process is privileged, and its caller runs the command.
    Callers(Caller),
}

pub(super) struct ClientTest {
    shell: Shell,
    /// For how long it is repeated.
    timeout: Duration,
    /// `--at-most`.
    pub(super) at_most: Option<Duration>,
    /// The longest run before the first move.
    usual_time: Duration,
}

/// The result of a test.
#[derive(Serialize, Deserialize)]
pub(super) struct Answer {
    /// How it has failed.
    pub(super) problem: Option<TestProblem>,
    /// The last line that it printed.
    pub(super) output: String,
}

/// How a run has failed. It prints as what follows "the test".
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum TestProblem {
    Exited(u8),
    Killed,
    TimedOut(Duration),
    CannotRun(String),
}

impl TestProblem {
    /// How it has ended, if that says something about the host. A shell exits with 126 or 127 if it cannot run a program.
    pub(super) const fn ending(&self) -> Option<Ending> {
        match self {
            Self::Exited(126 | 127) | Self::Killed | Self::CannotRun(_) => None,
            Self::Exited(status) => Some(Ending::Exited(*status)),
            Self::TimedOut(_) => Some(Ending::TimedOut),
        }
    }
}

impl fmt::Display for TestProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exited(status) => write!(f, "exits with {status}"),
            Self::Killed => f.write_str("is killed by a signal"),
            Self::TimedOut(limit) => write!(f, "does not end within {:.1} s", limit.as_secs_f32()),
            Self::CannotRun(error) => write!(f, "cannot be run: {error}"),
        }
    }
}

/// An address, and the node that serves it.
pub(super) type Subject = (IpAddr, NodeName);
/// It is called while a test runs, and its error ends the test.
pub(super) type Watch<'a, E> = &'a mut dyn FnMut() -> Result<(), E>;

impl ClientTest {
    pub(super) const fn new(shell: Shell, limits: TestLimits) -> Self {
        Self { shell, timeout: limits.timeout, at_most: limits.at_most, usual_time: Duration::ZERO }
    }

    pub(super) const fn is_own(&self) -> bool {
        matches!(self.shell, Shell::Own(_))
    }

    /// Runs it once, before the first move.
    pub(super) fn run_first<E>(&mut self, subject: Subject, watch: Watch<'_, E>) -> Result<Answer, E> {
        let start = Instant::now();
        let answer = self.run(subject, self.timeout, watch)?;
        self.usual_time = self.usual_time.max(start.elapsed());
        Ok(answer)
    }

    /// Runs it until it passes, or the timeout is over.
    pub(super) fn repeat<E>(
        &self,
        subject: Subject,
        counts: &mut Measurement,
        watch: Watch<'_, E>,
    ) -> Result<Answer, E> {
        let end = Instant::now() + self.timeout;
        let left = || end.saturating_duration_since(Instant::now());
        let mut run = || {
            let answer = self.run(subject, self.run_limit().min(left()), watch)?;
            counts.runs += 1;
            counts.failed += usize::from(answer.problem.is_some());
            Ok(answer)
        };
        let mut answer = run()?;
        while answer.problem.is_some() && left() > RETRY_AFTER + self.usual_time {
            sleep(RETRY_AFTER);
            let next = run()?;
            // The last run may have been ended before it could say anything.
            if next.problem.is_none() || !left().is_zero() {
                answer = next;
            }
        }
        Ok(answer)
    }

    /// Runs it once more on a host on which it has passed.
    pub(super) fn run_again<E>(
        &self,
        subject: Subject,
        counts: &mut Measurement,
        watch: Watch<'_, E>,
    ) -> Result<(), E> {
        let failed =
            usize::from(self.run(subject, self.run_limit().min(self.timeout), watch)?.problem.is_some());
        counts.runs += 1;
        counts.failed += failed;
        counts.failed_later += failed;
        Ok(())
    }

    /// A run that began before the network had followed the move may hang, and must leave time for another.
    fn run_limit(&self) -> Duration {
        (self.timeout / 2).max(self.usual_time * 3)
    }

    fn run<E>(&self, subject: Subject, limit: Duration, watch: Watch<'_, E>) -> Result<Answer, E> {
        match &self.shell {
            Shell::Own(command) => run_command(command, subject, limit, watch),
            Shell::Callers(caller) => caller.run_test(subject, limit, watch),
        }
    }
}

/// Runs the test once in this process's name.
pub(super) fn run_command<E>(
    command: &str,
    subject: Subject,
    limit: Duration,
    watch: Watch<'_, E>,
) -> Result<Answer, E> {
    let start = Instant::now();
    let mut process = match Process::start(command, subject) {
        Ok(process) => process,
        Err(error) => {
            return Ok(Answer {
                problem: Some(TestProblem::CannotRun(error.to_string())),
                output: String::new(),
            });
        }
    };
    let problem = loop {
        match process.child.try_wait() {
            Ok(Some(status)) if status.success() => break None,
            Ok(Some(status)) => {
                let code = status.code().and_then(|code| code.try_into().ok());
                break Some(code.map_or(TestProblem::Killed, TestProblem::Exited));
            }
            Err(error) => break Some(TestProblem::CannotRun(error.to_string())),
            Ok(None) if start.elapsed() >= limit => break Some(TestProblem::TimedOut(limit)),
            Ok(None) => sleep(POLL_INTERVAL),
        }
        watch()?;
    };
    Ok(Answer { problem, output: process.last_line() })
}

/// One run. Its process group is killed when it is dropped.
struct Process {
    child: Child,
    output: Arc<Mutex<Vec<u8>>>,
    reader: JoinHandle<()>,
}

impl Process {
    fn start(command: &str, (address, node): Subject) -> io::Result<Self> {
        let (pipe, writer) = io::pipe()?;
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", command]).stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer);
        shell.env("STANDIN_ADDRESS", address.to_string()).env("STANDIN_NODE", node.address.to_string());
        shell.env(
            "STANDIN_ADDRESS_IN_URL",
            if address.is_ipv6() { format!("[{address}]") } else { address.to_string() },
        );
        shell.env("STANDIN_NODE_NAME", node.host_name.map_or_else(|| node.address.to_string(), String::from));
        // Without a terminal, Ctrl-C is no failure of the test, and ssh cannot wait for a password.
        // SAFETY: `setsid` is async-signal-safe.
        unsafe { shell.pre_exec(|| setsid().map(drop).map_err(io::Error::from)) };
        let output = Arc::default();
        let kept = Arc::clone(&output);
        let reader = thread::Builder::new().spawn(move || keep_end(pipe, &kept))?;
        Ok(Self { child: shell.spawn()?, output, reader })
    }

    fn kill(&self) {
        let _ = killpg(Pid::from_raw(self.child.id().cast_signed()), Signal::SIGKILL);
    }

    fn last_line(self) -> String {
        self.kill();
        let start = Instant::now();
        while !self.reader.is_finished() && start.elapsed() < OUTPUT_WAIT {
            sleep(Duration::from_millis(2));
        }
        last_line(&self.output.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        let _ = self.child.wait();
    }
}

fn keep_end(mut pipe: PipeReader, kept: &Mutex<Vec<u8>>) {
    let mut buffer = vec![0; 1 << 16];
    while let Ok(length @ 1..) = pipe.read(&mut buffer) {
        let mut kept = kept.lock().unwrap_or_else(PoisonError::into_inner);
        kept.extend_from_slice(&buffer[..length]);
        let excess = kept.len().saturating_sub(OUTPUT_KEPT);
        kept.drain(..excess);
    }
}

#[cfg(test)]
mod tests {
    use standin_cluster::NodeStatus;

    use super::*;

    fn answer(command: &str, seconds: u64) -> (Option<String>, String) {
        let node = NodeStatus::new(1, [10, 0, 0, 2].into());
        let limits = TestLimits { timeout: Duration::from_secs(seconds), at_most: None };
        let mut test = ClientTest::new(Shell::Own(command.into()), limits);
        let answer = test.run_first(([192, 0, 2, 10].into(), node.name()), &mut || Ok::<_, ()>(())).unwrap();
        (answer.problem.map(|problem| problem.to_string()), answer.output)
    }

    #[test]
    fn the_last_line_of_any_output_is_kept_as_text() {
        let command =
            r#"seq 100000; printf '\033[2J%s on %s\n\n' "$STANDIN_ADDRESS" "$STANDIN_NODE_NAME" >&2; exit 3"#;
        assert_eq!(
            answer(command, 60),
            (Some("exits with 3".into()), r"\u{1b}[2J192.0.2.10 on 10.0.0.2".into())
        );
    }

    #[test]
    fn a_test_that_hangs_is_ended() {
        assert_eq!(answer("sleep 600 | cat", 1).0.unwrap(), "does not end within 1.0 s");
    }
}
