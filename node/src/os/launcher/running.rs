//! A program that the launcher has started: its output, its timeout and its end.

use std::fs::File;
use std::io::{self, PipeReader};
use std::os::fd::AsRawFd as _;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Once};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::{Signal, kill, killpg};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, read};
use standin_cluster::{CommandEnd, Private};

use super::deadlines::NEVER;
use super::program::{Ended, Kind, Program, last_line};
use super::spawn::{Child, fcntl};
use crate::os::descendants::{self, Descendant};

/// How often something is checked that causes no event.
pub(super) const TICK: Duration = Duration::from_millis(20);
/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(2);
/// What the searches of `/proc` may add to that: they block on a process that loads its program from a hung disk.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(1);
/// The bytes that are kept of a program's output, and the usual capacity of a pipe.
const OUTPUT_MAX: usize = 64 * 1024;

enum Phase {
    Running,
    /// It is not collected yet, so that its number stays its own.
    Terminating {
        since: Instant,
        group: Arc<Group>,
        search: Option<JoinHandle<()>>,
    },
    Exited,
}

/// A program's process group. It gets one SIGTERM: after the search for descendants, or when that takes too long.
struct Group {
    leader: Pid,
    terminated: Once,
}

impl Group {
    fn terminate(&self) {
        self.terminated.call_once(|| {
            // Just after the fork it has no group yet.
            let _ = killpg(self.leader, Signal::SIGTERM).or_else(|_| kill(self.leader, Signal::SIGTERM));
        });
    }
}

pub(super) struct Running {
    /// None for a cleanup.
    pub(super) id: Option<u64>,
    pub(super) program: Program,
    pub(super) started: Instant,
    /// None once all writers have closed it.
    pub(super) pipe: Option<PipeReader>,
    child: Child,
    output: Vec<u8>,
    phase: Phase,
}

impl Running {
    pub(super) fn start(id: Option<u64>, program: Program, lease: &AtomicU64) -> io::Result<Self> {
        let (pipe, writer) = io::pipe()?;
        fcntl(pipe.as_raw_fd(), libc::F_SETFL, libc::O_NONBLOCK)?;
        let child = Child::spawn(&program, [File::open("/dev/null")?.into(), writer.into()], false, lease)?;
        Ok(Self {
            id,
            program,
            started: Instant::now(),
            pipe: Some(pipe),
            child,
            output: Vec::new(),
            phase: Phase::Running,
        })
    }

    /// Reads a piece of its output. False if there was none.
    pub(super) fn read(&mut self) -> bool {
        let mut piece = [0; OUTPUT_MAX];
        match self.pipe.as_ref().map(|pipe| read(pipe, &mut piece)) {
            Some(Ok(length @ 1..)) => {
                self.output.drain(..(self.output.len() + length).saturating_sub(OUTPUT_MAX));
                self.output.extend_from_slice(&piece[..length]);
                return true;
            }
            Some(Err(Errno::EAGAIN | Errno::EINTR)) => {}
            _ => self.pipe = None,
        }
        false
    }

    /// The time until it must be polled again.
    pub(super) fn patience(&self) -> Duration {
        if matches!(self.phase, Phase::Running) {
            self.program.timeout.saturating_sub(self.started.elapsed())
        } else {
            TICK
        }
    }

    /// Returns the result once: at its exit or its timeout.
    pub(super) fn poll(&mut self) -> Option<Ended> {
        if let Phase::Terminating { since, group, .. } = &self.phase
            && since.elapsed() >= SEARCH_TIMEOUT
        {
            group.terminate();
        }
        if !matches!(self.phase, Phase::Running) {
            return None;
        }
        let end = match waitpid(self.child.id, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::Exited(_, status)) => {
                self.child.start_error().map_or(CommandEnd::Exited(status as u8), |error| {
                    CommandEnd::NotStarted(Private::new(error.to_string()))
                })
            }
            Ok(WaitStatus::Signaled(_, signal, _)) => CommandEnd::Signalled(signal as i32),
            Ok(_) if self.patience().is_zero() => CommandEnd::TimedOut,
            Ok(_) => return None,
            Err(error) => CommandEnd::Failed(Private::new(format!("its exit status is unknown: {error}"))),
        };
        // A process in the background may print without end.
        let _ = (0..16).all(|_| self.read());
        let killed_session = (end == CommandEnd::TimedOut).then_some(self.child.id.as_raw());
        if killed_session.is_some() {
            self.terminate();
        } else {
            self.phase = Phase::Exited;
            // A claim dies with its keeper.
            if !matches!((self.program.kind, &end), (Kind::Claim { .. }, CommandEnd::Signalled(_))) {
                self.child.spare_group();
            }
        }
        let output = if self.program.wants_output {
            String::from_utf8_lossy(&self.output).into()
        } else {
            String::new()
        };
        Some(Ended { end, line: last_line(&self.output), output, killed_session })
    }

    /// Begins to end all its processes, except for daemons that it has started.
    pub(super) fn terminate(&mut self) {
        if !matches!(self.phase, Phase::Running) {
            return;
        }
        let group = Arc::new(Group { leader: self.child.id, terminated: Once::new() });
        // A claim must end at once, and its keeper finds the descendants.
        if matches!(self.program.kind, Kind::Claim { .. }) {
            group.terminate();
        }
        let shared = Arc::clone(&group);
        let search = thread::Builder::new().spawn(move || end_command(&shared)).ok();
        self.phase = Phase::Terminating { since: Instant::now(), group, search };
    }

    /// Whether the next program of its queue may start.
    pub(super) fn is_over(&self) -> bool {
        match &self.phase {
            Phase::Running => false,
            Phase::Terminating { since, search, .. } => {
                since.elapsed() >= GRACE + SEARCH_TIMEOUT
                    || search.as_ref().is_some_and(JoinHandle::is_finished)
            }
            Phase::Exited => true,
        }
    }

    /// Returns the children that remain to be collected.
    pub(super) fn finish(mut self) -> impl Iterator<Item = Pid> {
        self.read();
        let killed = matches!(self.phase, Phase::Terminating { .. }).then_some(self.child.id);
        killed.into_iter().chain(self.pipe.and_then(|pipe| discard_output(pipe).ok()))
    }
}

/// A process in the background would die of SIGPIPE without a reader, and it may outlive the launcher.
fn discard_output(pipe: PipeReader) -> io::Result<Pid> {
    fcntl(pipe.as_raw_fd(), libc::F_SETFL, 0)?;
    let cat = Program { directory: Some("/".into()), ..Program::new(["cat"], Duration::MAX) };
    let null = File::options().write(true).open("/dev/null")?;
    Ok(Child::spawn(&cat, [pipe.into(), null.into()], true, &NEVER.lease)?.id)
}

/// `timeout` leaves the process group, and the command of `su` also the session. They are listed before the first
/// signal, while they still have their parents.
fn end_command(group: &Group) {
    let leader = group.leader.as_raw();
    let until = Instant::now() + GRACE;
    let members = descendants::of_command(leader, &[]);
    group.terminate();
    members.iter().filter(|one| one.group != leader).for_each(|one| one.signal(Signal::SIGTERM));
    while Instant::now() < until && members.iter().any(Descendant::is_alive) {
        thread::sleep(TICK);
    }
    descendants::of_command(leader, &members).iter().for_each(|one| one.signal(Signal::SIGKILL));
}
