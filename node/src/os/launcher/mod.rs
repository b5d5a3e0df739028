//! The launcher: a small process that starts all hooks, checks and claims. This file is the daemon's end.
//!
//! It forks far more cheaply than the daemon, and goes on when that is killed or frozen: it keeps the order and the
//! timeouts of queued programs, and runs the registered cleanups. If it dies itself, the kernel kills the process groups
//! of its running programs, and the daemon starts another.

mod deadlines;
mod program;
mod running;
mod server;
mod spawn;

use std::collections::BTreeMap;
use std::fs::File;
use std::os::fd::OwnedFd;
use std::os::unix::net;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use std::{io, thread};

use standin_core::cluster::CommandEnd;
use tokio::io::Interest;
use tokio::net::UnixStream;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::{JoinSet, spawn_local};
use tokio::time::{MissedTickBehavior, interval, sleep};

use self::deadlines::Deadlines;
use self::program::{Buffers, Reply, Request};
pub(crate) use self::program::{Ended, Kind, Program, UserIds, last_line};
pub(crate) use self::server::run_if_asked_for;
use super::mutex::lock;
use super::{blocking, instance, syscalls};

const RESTART_PAUSE: Duration = Duration::from_millis(100);
/// A launcher that has work and leaves so many pings unanswered, one a second, is replaced.
const PINGS_MAX: u32 = 10;

/// Cheap to clone. The default one is a thread of this process, for programs other than the daemon.
#[derive(Clone, Debug, Default)]
pub(crate) struct Launcher {
    state: Arc<Mutex<State>>,
    deadlines: Option<&'static Deadlines>,
    /// The task that talks to it, which ends with the last clone.
    task: Arc<OnceLock<JoinSet<()>>>,
}

#[derive(Debug, Default)]
struct State {
    socket: Option<Arc<UnixStream>>,
    buffers: Buffers,
    socket_is_full: Arc<Notify>,
    last_id: u64,
    calls: BTreeMap<u64, Call>,
    cleanups: BTreeMap<String, (u64, Vec<Program>)>,
    listeners: Vec<mpsc::UnboundedSender<String>>,
}

#[derive(Debug)]
struct Call {
    result: oneshot::Sender<Ended>,
    /// What the next launcher is to run if this one dies.
    retry: Option<Program>,
}

/// The socket to a launcher, and its process if it has one.
type Connection = (net::UnixStream, Option<Child>);

impl Launcher {
    /// Starts the process. Blocks, and needs a runtime.
    pub(crate) fn spawn() -> io::Result<Self> {
        let memory = Arc::new(syscalls::memory_file(c"deadlines")?);
        let launcher = Self { deadlines: Some(Deadlines::map(&memory)?), ..Self::default() };
        let first = connect(Some(&memory))?;
        launcher.start_task(Some(first), Some(memory));
        Ok(launcher)
    }

    fn start_task(&self, first: Option<Connection>, memory: Option<Arc<File>>) {
        self.task.get_or_init(|| JoinSet::from_iter([supervise(Arc::clone(&self.state), first, memory)]));
    }

    /// Has a program run, without waiting for the future to be polled. Dropping that kills the program, unless it is a hook.
    pub(crate) fn run(&self, program: Program) -> impl Future<Output = Ended> + use<> {
        self.start_task(None, None);
        let (mut state, (result, ended)) = (lock(&self.state), oneshot::channel());
        let id = state.next_id();
        if let (Kind::Hook { replaces_cleanup: true }, Some(queue)) = (program.kind, &program.queue) {
            state.cleanups.remove(queue);
        }
        let cancel = (!matches!(program.kind, Kind::Hook { .. })).then(|| CancelOnDrop(self.clone(), id));
        let retry = (!matches!(program.kind, Kind::Claim { .. })).then(|| program.clone());
        state.calls.insert(id, Call { result, retry });
        state.send(&Request::Run(id, program));
        async move {
            let _cancel = cancel;
            ended
                .await
                .unwrap_or_else(|_| CommandEnd::NotStarted("the launcher process has failed".into()).into())
        }
    }

    /// Sets the programs that run once, in the queue `key`, if the daemon ends or is frozen. An empty list cancels.
    pub(crate) fn set_cleanup(&self, key: &str, programs: Vec<Program>) {
        let mut state = lock(&self.state);
        let id = state.next_id();
        state.cleanups.remove(key);
        state.cleanups.extend((!programs.is_empty()).then(|| (key.into(), (id, programs.clone()))));
        state.send(&Request::SetCleanup(id, key.into(), programs));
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
        let is_full = self.buffers.has_unsent();
        self.buffers.push(request);
        if !is_full && self.socket.as_ref().is_some_and(|socket| self.buffers.flush(socket).is_err()) {
            self.socket_is_full.notify_one();
        }
    }

    fn receive(&mut self, socket: &UnixStream) -> io::Result<()> {
        for reply in self.buffers.receive(socket)? {
            match reply {
                // The last hook of an address is repeated if need be, or its service would stay.
                Reply::Started(id) => {
                    if let Some(call) = self.calls.get_mut(&id) {
                        call.retry.take_if(|program| {
                            !matches!(program.kind, Kind::Hook { replaces_cleanup: true })
                        });
                    }
                }
                Reply::Ended(id, ended) => drop(self.calls.remove(&id).map(|call| call.result.send(ended))),
                Reply::CleanupQueued(id, key) => {
                    if self.cleanups.get(&key).is_some_and(|(newest, _)| *newest == id) {
                        self.cleanups.remove(&key);
                    }
                    self.listeners.retain(|listener| listener.send(key.clone()).is_ok());
                }
                Reply::Pong => {}
            }
        }
        Ok(())
    }

    /// Prepares the requests for the next launcher. Calls that cannot be repeated fail.
    fn disconnect(&mut self) {
        (self.socket, self.buffers) = (None, Buffers::default());
        self.calls.retain(|id, call| {
            call.retry.take().map(|program| self.buffers.push(&Request::Run(*id, program))).is_some()
        });
        for (key, (id, programs)) in self.cleanups.clone() {
            self.buffers.push(&Request::SetCleanup(id, key, programs));
        }
    }
}

/// Starts a process that shares this `memory`, or else a thread.
fn connect(memory: Option<&File>) -> io::Result<Connection> {
    let (ours, theirs) = net::UnixStream::pair()?;
    ours.set_nonblocking(true)?;
    let Some(memory) = memory else {
        thread::Builder::new().name("launcher".into()).spawn(|| server::run_on_thread(theirs.into()))?;
        return Ok((ours, None));
    };
    let mut command = Command::new("/proc/self/exe");
    // systemd removes the run directory at a stop, which the launcher may outlive. A named instance has no addresses.
    let beside = instance::name().is_none().then(|| instance::run_directory().with_extension("lock"));
    command
        .arg0(server::NAME)
        .arg(server::ARGUMENT)
        .args(beside)
        .arg(instance::run_directory().join("queues.lock"));
    Ok((ours, Some(command.stdin(OwnedFd::from(theirs)).stdout(memory.try_clone()?).spawn()?)))
}

/// Keeps a launcher running.
async fn supervise(state: Arc<Mutex<State>>, mut first: Option<Connection>, memory: Option<Arc<File>>) {
    let mut is_failing = false;
    loop {
        let memory = memory.clone();
        let connection = match first.take() {
            Some(first) => Ok(first),
            None => blocking::spawning_helper(move || connect(memory.as_deref())).await,
        };
        let was_failing = std::mem::replace(&mut is_failing, connection.is_err());
        match connection {
            Ok((socket, child)) => {
                let Err(error) = talk(&state, socket).await;
                tracing::warn!(%error, "the launcher process has failed; restarting it");
                // Before its socket closes, or it would run the cleanups.
                if let Some(mut child) = child {
                    let _ = child.kill();
                    let _ = thread::Builder::new().name("launcher".into()).spawn(move || child.wait());
                }
            }
            Err(_) if was_failing => {}
            Err(error) => tracing::error!(%error, "no launcher process: hooks, checks and claims cannot run"),
        }
        lock(&state).disconnect();
        sleep(RESTART_PAUSE).await;
    }
}

async fn talk(state: &Mutex<State>, socket: net::UnixStream) -> io::Result<std::convert::Infallible> {
    let (socket, socket_is_full) =
        (Arc::new(UnixStream::from_std(socket)?), Arc::clone(&lock(state).socket_is_full));
    lock(state).socket = Some(Arc::clone(&socket));
    // Pings are counted instead of time, because the whole host may have stalled.
    let (mut seconds, mut pings) = (interval(Duration::from_secs(1)), 0);
    seconds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while pings <= PINGS_MAX {
        let has_unsent = lock(state).buffers.has_unsent();
        tokio::select! {
            biased;
            received = socket.async_io(Interest::READABLE, || lock(state).receive(&socket)) => {
                received?;
                pings = 0;
            }
            sent = socket.async_io(Interest::WRITABLE, || lock(state).buffers.flush(&socket)), if has_unsent => sent?,
            () = socket_is_full.notified() => {}
            _ = seconds.tick() => {
                let mut state = lock(state);
                if !state.calls.is_empty() {
                    pings += 1;
                    state.send(&Request::Ping);
                }
            }
        }
    }
    Err(io::Error::other("it does not respond"))
}
