//! The launcher: a small process that starts all hooks, checks and claims. This file is the daemon's end.
//!
//! It forks far more cheaply than the daemon, and goes on when that is killed or frozen: it keeps the order and the
//! timeouts of queued programs, and runs the registered cleanups. If it dies itself, the kernel kills the process groups
//! of its running programs, and the daemon shuts down.
//!
//! It keeps the privileges that the daemon gives up, so it runs only what its [`Policy`] permits.

mod control;
mod deadlines;
mod program;
mod running;
mod server;
mod spawn;
mod user;

use std::collections::BTreeMap;
use std::io::Seek as _;
use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};
use std::os::unix::net;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use std::{io, thread};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{MsgFlags, Shutdown, recv, shutdown};
use nix::unistd::Pid;
use serde::Deserialize as _;
use standin_cluster::{CommandEnd, Private};
use tokio::io::Interest;
use tokio::net::UnixStream;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::{JoinSet, spawn_local};
use tokio::time::{MissedTickBehavior, interval};

pub(crate) use self::control::{Files, Policy};
use self::deadlines::Deadlines;
use self::program::{Buffers, Reply, Request};
pub(crate) use self::program::{Ended, Kind, Program, last_line};
pub(crate) use self::server::run_if_asked_for;
pub(crate) use self::user::Account;
use super::mutex::lock;
use super::{descriptors, instance, syscalls};
use crate::os::located_error::LocatedError;

const FAILED: &str = "the launcher process has failed";
/// A launcher that has work and leaves so many pings unanswered, one a second, is killed.
const PINGS_MAX: u32 = 10;

/// Cheap to clone. The default one is a thread of this process, for programs other than the daemon.
#[derive(Clone, Debug, Default)]
pub(crate) struct Launcher {
    state: Arc<Mutex<State>>,
    deadlines: Option<&'static Deadlines>,
    control: Option<Arc<net::UnixStream>>,
    /// The task that talks to it, which ends with the last clone.
    task: Arc<OnceLock<JoinSet<()>>>,
}

#[derive(Debug, Default)]
struct State {
    socket: Option<Arc<UnixStream>>,
    buffers: Buffers,
    needs_attention: Arc<Notify>,
    last_id: u64,
    calls: BTreeMap<u64, oneshot::Sender<Ended>>,
    listeners: Vec<mpsc::UnboundedSender<String>>,
    awaits_guard: bool,
    /// False while no answer is awaited, so that the timer for pings can rest.
    is_in_use: bool,
    has_failed: bool,
}

/// A configuration that the launcher has read. Unless it is activated, dropping it withdraws its commands.
#[derive(Debug)]
pub(crate) struct Proposal {
    launcher: Launcher,
    number: u64,
    is_activated: bool,
}

impl Proposal {
    pub(crate) fn activate(mut self) {
        self.is_activated = true;
        drop(self);
    }
}

impl Drop for Proposal {
    fn drop(&mut self) {
        lock(&self.launcher.state).send(&Request::Settle(self.number, self.is_activated));
    }
}

impl Launcher {
    /// Starts the process, for the configuration in these files. Blocks, and needs a runtime.
    pub(crate) fn spawn(files: &Files, on_failure: impl FnOnce() + 'static) -> io::Result<Self> {
        let (memory, mut first) =
            (syscalls::memory_file(c"deadlines")?, syscalls::memory_file(c"configuration")?);
        let deadlines = Some(Deadlines::map(&memory)?);
        control::write_json(&first, files)?;
        first.rewind()?;
        let ((ours, theirs), (control, input)) = (net::UnixStream::pair()?, net::UnixStream::pair()?);
        descriptors::send(
            &control,
            &[control::BEGIN],
            &[theirs.as_raw_fd(), first.as_raw_fd()],
            MsgFlags::empty(),
        )?;
        // systemd removes the run directory at a stop, which the launcher may outlive. A named instance has no addresses.
        let beside = instance::name().is_none().then(|| instance::run_directory().with_extension("lock"));
        let child = Command::new("/proc/self/exe")
            .arg0(server::NAME)
            .arg(server::ARGUMENT)
            .args(beside)
            .arg(instance::run_directory().join("queues.lock"))
            .stdin(OwnedFd::from(input))
            .stdout(memory)
            .spawn()?;
        let launcher = Self { deadlines, control: Some(Arc::new(control)), ..Self::default() };
        let mut task = JoinSet::new();
        task.spawn_local(supervise(Arc::clone(&launcher.state), Ok(ours), Some(child), on_failure));
        launcher.task.get_or_init(|| task);
        Ok(launcher)
    }

    /// Whether it has died, or was killed because it did not respond.
    pub(crate) fn has_failed(&self) -> bool {
        lock(&self.state).has_failed
    }

    fn ask(&self, request: u8, answer: OwnedFd) -> io::Result<()> {
        let control = self.control.as_ref().ok_or(io::ErrorKind::Unsupported)?;
        descriptors::send(control, &[request], &[answer.as_raw_fd()], MsgFlags::empty())?;
        Ok(())
    }

    /// Has the launcher read the configuration, and parses the same bytes as it does. Blocks.
    pub(crate) fn load<T>(
        &self,
        parse: impl FnOnce(Files) -> Result<T, LocatedError>,
    ) -> Result<(T, Proposal), LocatedError> {
        fn failed(error: impl std::fmt::Display) -> String {
            format!("the launcher process could not read the configuration: {error}")
        }
        let (ours, theirs) = net::UnixStream::pair().map_err(failed)?;
        self.ask(control::LOAD, theirs.into()).map_err(failed)?;
        let mut answers = serde_json::Deserializer::from_reader(io::BufReader::new(ours));
        let parsed = parse(Result::<Files, LocatedError>::deserialize(&mut answers).map_err(failed)??)?;
        let number = Result::<u64, LocatedError>::deserialize(&mut answers).map_err(failed)??;
        Ok((parsed, Proposal { launcher: self.clone(), number, is_activated: false }))
    }

    /// Has a guard started on a pair of sockets, as a child of this process. Blocks.
    pub(crate) fn start_guard(&self, ours: &OwnedFd, theirs: OwnedFd) -> io::Result<Pid> {
        self.ask(control::GUARD, theirs)?;
        // Pings limit this wait.
        lock(&self.state).awaits_guard = true;
        lock(&self.state).send(&Request::Ping);
        while poll(&mut [PollFd::new(ours.as_fd(), PollFlags::POLLIN)], PollTimeout::NONE)
            == Err(nix::Error::EINTR)
        {}
        lock(&self.state).awaits_guard = false;
        let mut id = [0; 4];
        match recv(ours.as_raw_fd(), &mut id, MsgFlags::empty())? {
            4 => Ok(Pid::from_raw(i32::from_ne_bytes(id))),
            _ => Err(io::Error::other("the launcher process could not start it")),
        }
    }

    /// Has a program run, without waiting for the future to be polled. Dropping that kills the program, unless it is a hook.
    pub(crate) fn run(&self, program: Program) -> impl Future<Output = Ended> + use<> {
        let is_hook = matches!(program.kind, Kind::Hook { .. });
        let (id, ended) = self.call(program);
        let cancel = (!is_hook).then(|| CancelOnDrop(self.clone(), id));
        async move {
            let _cancel = cancel;
            ended.await.unwrap_or_else(|_| CommandEnd::NotStarted(Private::new(FAILED)).into())
        }
    }

    /// What a program prints. Blocks, so it is not for the runtime's thread.
    pub(crate) fn output_of(&self, program: Program) -> String {
        self.call(program.with_output()).1.blocking_recv().map(|ended| ended.output).unwrap_or_default()
    }

    fn call(&self, program: Program) -> (u64, oneshot::Receiver<Ended>) {
        self.task.get_or_init(|| {
            JoinSet::from_iter([supervise(Arc::clone(&self.state), start_thread(), None, || ())])
        });
        let (mut state, (result, ended)) = (lock(&self.state), oneshot::channel());
        let id = state.next_id();
        if !state.has_failed {
            state.calls.insert(id, result);
            state.send(&Request::Run(id, program));
        }
        (id, ended)
    }

    /// Sets the programs that run once, in the queue `key`, if the daemon ends or is frozen. An empty list cancels.
    pub(crate) fn set_cleanup(&self, key: &str, programs: Vec<Program>) {
        lock(&self.state).send(&Request::SetCleanup(key.into(), programs));
    }

    /// Calls `tell` with the key of each cleanup that was queued while the daemon was frozen.
    pub(crate) fn on_cleanup(&self, tell: impl Fn(&str) + 'static) {
        let (listener, mut keys) = mpsc::unbounded_channel();
        lock(&self.state).listeners.push(listener);
        spawn_local(async move {
            while let Some(key) = keys.recv().await {
                tell(&key);
            }
        });
    }

    /// Sets when the lease ends, and when the cleanups run, in microseconds of the steady clock.
    pub(crate) fn set_deadlines(&self, lease: Option<u64>, cleanup: u64) {
        if let Some(deadlines) = self.deadlines {
            deadlines.lease.store(lease.unwrap_or_default(), Ordering::SeqCst);
            // What a lease has allowed still holds during its lapse.
            let earlier = if lease.is_some() { 0 } else { deadlines.cleanup.load(Ordering::SeqCst) };
            deadlines.cleanup.store(cleanup.max(earlier), Ordering::SeqCst);
        }
    }
}

struct CancelOnDrop(Launcher, u64);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        let mut state = lock(&self.0.state);
        if state.calls.remove(&self.1).is_some() {
            state.send(&Request::Cancel(self.1));
        }
    }
}

impl State {
    const fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    fn send(&mut self, request: &Request) {
        if !std::mem::replace(&mut self.is_in_use, true) {
            self.needs_attention.notify_one();
        }
        let is_full = self.buffers.has_unsent();
        self.buffers.push(request);
        if !is_full && self.socket.as_ref().is_some_and(|socket| self.buffers.flush(socket).is_err()) {
            self.needs_attention.notify_one();
        }
    }

    fn receive(&mut self, socket: &UnixStream) -> io::Result<()> {
        for reply in self.buffers.receive(socket)? {
            match reply {
                Reply::Ended(id, ended) => drop(self.calls.remove(&id).map(|result| result.send(ended))),
                Reply::CleanupQueued(key) => {
                    self.listeners.retain(|listener| listener.send(key.clone()).is_ok());
                }
                Reply::Pong => {}
            }
        }
        Ok(())
    }
}

fn start_thread() -> io::Result<net::UnixStream> {
    let (ours, theirs) = net::UnixStream::pair()?;
    thread::Builder::new().name("launcher".into()).spawn(|| server::run_on_thread(theirs.into()))?;
    Ok(ours)
}

/// Tells the launcher that the daemon is gone, even if a thread that hangs in a file system keeps the socket open. That thread may be
/// waiting, unkillably, for the launcher's own lookup of the same file, and then neither process could exit.
struct DisconnectOnDrop<'a>(&'a Mutex<State>);

impl Drop for DisconnectOnDrop<'_> {
    fn drop(&mut self) {
        if let Some(socket) = &lock(self.0).socket {
            let _ = shutdown(socket.as_raw_fd(), Shutdown::Both);
        }
    }
}

/// Talks to a launcher until that fails. All calls fail from then on.
async fn supervise(
    state: Arc<Mutex<State>>,
    socket: io::Result<net::UnixStream>,
    child: Option<Child>,
    on_failure: impl FnOnce(),
) {
    let _disconnect = DisconnectOnDrop(&state);
    let Err(error) = async { talk(&state, socket?).await }.await;
    if let Some(mut child) = child {
        tracing::error!(%error, "{FAILED}; handing over and exiting, because only a restart can replace it");
        let _ = child.kill();
        let _ = thread::Builder::new().name("launcher".into()).spawn(move || child.wait());
    }
    on_failure();
    *lock(&state) = State { has_failed: true, ..State::default() };
}

async fn talk(state: &Mutex<State>, socket: net::UnixStream) -> io::Result<std::convert::Infallible> {
    socket.set_nonblocking(true)?;
    let (socket, needs_attention) =
        (Arc::new(UnixStream::from_std(socket)?), Arc::clone(&lock(state).needs_attention));
    lock(state).socket = Some(Arc::clone(&socket));
    // Pings are counted instead of time, because the whole host may have stalled.
    let (mut seconds, mut pings) = (interval(Duration::from_secs(1)), 0);
    seconds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while pings <= PINGS_MAX {
        let has_unsent = lock(state).buffers.has_unsent();
        let is_in_use = lock(state).is_in_use;
        tokio::select! {
            biased;
            received = socket.async_io(Interest::READABLE, || lock(state).receive(&socket)) => {
                received?;
                pings = 0;
            }
            sent = socket.async_io(Interest::WRITABLE, || lock(state).buffers.flush(&socket)), if has_unsent => sent?,
            () = needs_attention.notified() => if !is_in_use { seconds.reset() },
            _ = seconds.tick(), if is_in_use => {
                let mut state = lock(state);
                state.is_in_use = !state.calls.is_empty() || state.awaits_guard;
                if state.is_in_use {
                    pings += 1;
                    state.send(&Request::Ping);
                }
            }
        }
    }
    Err(io::Error::other("it does not respond"))
}
