//! The launcher's loop: requests, queues and cleanups.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::File;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::fs::OpenOptionsExt as _;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use std::{env, fs, io};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use standin_cluster::{CommandEnd, HookConfig, Private};
use standin_leases::lists::digest;

use super::control::{self, Files, Policy};
use super::deadlines::{Deadlines, NEVER};
use super::program::{Buffers, Ended, Kind, Program, Reply, Request};
use super::running::{Running, TICK};
use super::user::Lookups;
use crate::clock::steady_now;
use crate::os::{log, privileges, realtime};

/// The name of the process.
pub(super) const NAME: &str = "standind-launch";
/// Makes this program a launcher. Paths of the lock file follow, of which it uses the first that it can write.
pub(super) const ARGUMENT: &str = "--launcher";

/// If this process was started as a launcher, it is one until it exits. Its input is the control socket, its output the deadlines.
pub(crate) fn run_if_asked_for<P: Policy + 'static>(policy: fn(Files) -> Result<P, String>) {
    let mut arguments = env::args_os().skip(1);
    if arguments.next().is_none_or(|first| first != ARGUMENT) {
        return;
    }
    let mut serve = || {
        // Signals are meant for the daemon.
        SigSet::all().thread_block()?;
        nix::unistd::setsid()?;
        let _ = fs::write("/proc/self/comm", NAME);
        // A stopped launcher would keep the next daemon's queues locked.
        nix::sys::prctl::set_pdeathsig(Signal::SIGCONT)?;
        // This also closes its memory to a daemon that has the same capabilities.
        privileges::forbid_core_dumps();
        // A launcher that waits for swap would stop the node. The daemon reports a refusal, and locks the shared code.
        let _ = realtime::lock_memory();
        let first = control::next_request().and_then(|(_, attached)| <[OwnedFd; 2]>::try_from(attached).ok());
        let [daemon, files] = first.ok_or_else(|| io::Error::other("it was not started by a daemon"))?;
        let files = serde_json::from_reader(io::BufReader::new(File::from(files)))?;
        let policy: Arc<dyn Policy> = Arc::new(policy(files).map_err(io::Error::other)?);
        let shared = Arc::clone(&policy);
        std::thread::Builder::new().name("control".into()).spawn(move || control::serve(&shared))?;
        let flags = SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK;
        let server = Server {
            daemon: Some(daemon),
            policy: Some(policy),
            exits: Some(SignalFd::with_flags(&Signal::SIGCHLD.into(), flags)?),
            locks: arguments
                .find_map(|path| File::options().create(true).append(true).mode(0o600).open(path).ok()),
            ..Server::default()
        };
        Deadlines::map(io::stdout()).map(|deadlines| server.run(deadlines))
    };
    let result = serve().inspect_err(|error| log::stderr::write_last(format!("{NAME}: {error}\n")));
    std::process::exit(result.is_err().into())
}

/// Is a launcher on this thread, until the socket closes.
pub(super) fn run_on_thread(socket: OwnedFd) {
    let _ = SigSet::all().thread_block();
    Server { daemon: Some(socket), ..Server::default() }.run(&NEVER);
}

#[derive(Default)]
struct Queue {
    waiting: VecDeque<(Option<u64>, Program)>,
    has_lock: bool,
    is_busy: bool,
}

#[derive(Default)]
struct Server {
    /// None once the daemon is gone.
    daemon: Option<OwnedFd>,
    buffers: Buffers,
    /// None on a thread, whose caller could run any program itself.
    policy: Option<Arc<dyn Policy>>,
    lookups: Lookups,
    /// None on a thread, which cannot count on getting SIGCHLD.
    exits: Option<SignalFd>,
    /// A byte of this file is locked for each queue in use, so that the next daemon's launcher waits for this one.
    locks: Option<File>,
    running: Vec<Running>,
    queues: BTreeMap<String, Queue>,
    cleanups: BTreeMap<String, Vec<Program>>,
    /// The queues whose latest programs were those of a cleanup.
    cleaned: BTreeSet<String>,
    uncollected: Vec<Pid>,
}

impl Server {
    fn run(mut self, deadlines: &Deadlines) {
        loop {
            let (now, due) = (steady_now(), deadlines.cleanup.load(Ordering::SeqCst));
            if self.daemon.is_none() || now >= due {
                self.queue_cleanups();
            }
            self.collect();
            for (id, found) in self.lookups.poll() {
                match found {
                    Ok(program) => self.start(Some(id), program, deadlines),
                    Err(end) => self.report(Some(id), None, end.into()),
                }
            }
            self.advance_queues(deadlines);
            if let Some(daemon) = &self.daemon {
                // Reading finds out whether it is gone.
                let _ = self.buffers.flush(daemon);
            } else if self.running.is_empty() && self.queues.is_empty() {
                return;
            }
            let must_poll = self.exits.is_none() || self.queues.values().any(|queue| !queue.is_busy);
            // A wait counts no suspend.
            let cleanup = (!self.cleanups.is_empty())
                .then(|| Duration::from_micros(due.saturating_sub(now).min(1_000_000)));
            self.wait(
                self.running
                    .iter()
                    .map(Running::patience)
                    .chain(must_poll.then_some(TICK))
                    .chain(cleanup)
                    .chain(self.lookups.patience())
                    .min(),
            );
            self.receive(deadlines);
        }
    }

    /// Waits for an event, and reads what the programs have printed.
    fn wait(&mut self, limit: Option<Duration>) {
        let pipes = self.running.iter().filter_map(|one| Some(one.pipe.as_ref()?.as_fd()));
        let readable = pipes.chain(self.exits.iter().map(SignalFd::as_fd));
        let mut sources: Vec<_> = readable.map(|source| PollFd::new(source, PollFlags::POLLIN)).collect();
        let mut events = PollFlags::POLLIN;
        events.set(PollFlags::POLLOUT, self.buffers.has_unsent());
        sources.extend(self.daemon.iter().map(|socket| PollFd::new(socket.as_fd(), events)));
        let _ =
            poll(&mut sources, limit.map(|limit| u16::try_from(limit.as_millis() + 1).unwrap_or(u16::MAX)));
        let ready: Vec<_> = sources.iter().map(|source| source.any() != Some(false)).collect();
        for (one, _) in
            self.running.iter_mut().filter(|one| one.pipe.is_some()).zip(ready).filter(|(_, ready)| *ready)
        {
            one.read();
        }
        let _ = self.exits.as_ref().map(SignalFd::read_signal);
    }

    fn receive(&mut self, deadlines: &Deadlines) {
        let Some(daemon) = &self.daemon else { return };
        match self.buffers.receive(daemon) {
            Ok(requests) => requests.into_iter().for_each(|request| self.handle(request, deadlines)),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(_) => {
                (self.daemon, self.lookups) = (None, Lookups::default());
                self.running
                    .iter_mut()
                    .filter(|one| one.program.queue.is_none())
                    .for_each(Running::terminate);
            }
        }
    }

    fn handle(&mut self, request: Request, deadlines: &Deadlines) {
        match request {
            Request::Run(id, program) => {
                let admitted = self.check(&program, program.queue.is_some()).and_then(|()| {
                    program.user.clone().map_or(Ok(()), |user| self.lookups.start(id, user, program.clone()))
                });
                if let Err(why) = admitted {
                    return self.report(Some(id), None, CommandEnd::NotStarted(Private::new(why)).into());
                }
                if program.user.is_some() {
                    return;
                }
                let Some(name) = program.queue.clone() else {
                    return self.start(Some(id), program, deadlines);
                };
                let is_clean = self.cleaned.remove(&name);
                if matches!(program.kind, Kind::Hook { replaces_cleanup: true })
                    && self.cleanups.remove(&name).is_none()
                    && is_clean
                {
                    return self.report(Some(id), None, CommandEnd::Exited(0).into());
                }
                self.queues.entry(name).or_default().waiting.push_back((Some(id), program));
            }
            Request::Cancel(id) => {
                self.lookups.cancel(id);
                self.running.iter_mut().filter(|one| one.id == Some(id)).for_each(Running::terminate);
                self.queues.values_mut().for_each(|queue| queue.waiting.retain(|(one, _)| *one != Some(id)));
            }
            Request::SetCleanup(key, programs) if programs.is_empty() => drop(self.cleanups.remove(&key)),
            Request::SetCleanup(key, programs) => {
                match programs.iter().try_for_each(|one| self.check(one, true)) {
                    Ok(()) => drop(self.cleanups.insert(key, programs)),
                    Err(why) => {
                        self.report(None, Some(&key), CommandEnd::NotStarted(Private::new(why)).into());
                    }
                }
            }
            Request::Settle(number, is_activated) => {
                self.policy.iter().for_each(|it| it.settle(number, is_activated));
            }
            Request::Ping => self.buffers.push(&Reply::Pong),
        }
    }

    fn check(&self, program: &Program, is_queued: bool) -> Result<(), String> {
        if is_queued && program.user.is_some() {
            return Err("a command with a user cannot be queued".into());
        }
        self.policy.as_ref().map_or(Ok(()), |policy| policy.check(program))
    }

    fn queue_cleanups(&mut self) {
        for (key, programs) in std::mem::take(&mut self.cleanups) {
            let programs = programs.into_iter().map(|program| (None, program.in_queue(&key)));
            self.queues.entry(key.clone()).or_default().waiting.extend(programs);
            self.cleaned.insert(key.clone());
            self.buffers.push(&Reply::CleanupQueued(key));
        }
    }

    fn collect(&mut self) {
        for mut one in std::mem::take(&mut self.running) {
            if let Some(ended) = one.poll() {
                self.report(one.id, one.program.queue.as_deref(), ended);
            }
            if one.is_over() {
                self.set_busy(one.program.queue.as_deref(), false);
                self.uncollected.extend(one.finish());
            } else {
                self.running.push(one);
            }
        }
        self.uncollected.retain(|id| waitpid(*id, Some(WaitPidFlag::WNOHANG)) == Ok(WaitStatus::StillAlive));
    }

    fn advance_queues(&mut self, deadlines: &Deadlines) {
        let slow = Duration::from_micros(HookConfig::SLOW.0);
        let counts = |one: &&Running| one.program.at_once.is_some() && one.started.elapsed() < slow;
        let (mut limited, mut next) = (self.running.iter().filter(counts).count() as u32, Vec::new());
        self.queues.retain(|name, queue| {
            if !queue.is_busy {
                let Some(limit) = queue.waiting.front().map(|(_, program)| program.at_once) else {
                    set_lock(self.locks.as_ref(), name, libc::F_UNLCK);
                    return false;
                };
                queue.has_lock = queue.has_lock || set_lock(self.locks.as_ref(), name, libc::F_WRLCK);
                if queue.has_lock && limit.is_none_or(|limit| limited < limit) {
                    limited += u32::from(limit.is_some());
                    next.extend(queue.waiting.pop_front());
                }
            }
            true
        });
        for (id, program) in next {
            self.start(id, program, deadlines);
        }
    }

    fn start(&mut self, id: Option<u64>, program: Program, deadlines: &Deadlines) {
        let queue = program.queue.clone();
        match Running::start(id, program, &deadlines.lease) {
            Ok(running) => {
                self.set_busy(queue.as_deref(), true);
                self.running.push(running);
            }
            Err(error) => self.report(
                id,
                queue.as_deref(),
                CommandEnd::NotStarted(Private::new(error.to_string())).into(),
            ),
        }
    }

    fn set_busy(&mut self, queue: Option<&str>, is_busy: bool) {
        if let Some(queue) = queue.and_then(|name| self.queues.get_mut(name)) {
            queue.is_busy = is_busy;
        }
    }

    /// Tells the daemon a result, or logs a failure that no daemon waits for.
    fn report(&mut self, id: Option<u64>, queue: Option<&str>, ended: Ended) {
        if let Some(id) = id.filter(|_| self.daemon.is_some()) {
            self.buffers.push(&Reply::Ended(id, ended));
        } else if let Some(queue) = queue
            && let Some(failure) = ended.describe_failure()
        {
            let text = format!("{NAME}: a command for {queue} {failure}");
            log::stderr::write_within(TICK, format!("{}\n", text.trim_end()));
        }
    }
}

/// False only if another launcher has the queue: programs must run even if locks do not work.
fn set_lock(file: Option<&File>, queue: &str, kind: libc::c_int) -> bool {
    let (l_type, l_whence) = (kind as libc::c_short, libc::SEEK_SET as libc::c_short);
    let l_start = (digest(queue.as_bytes()) % libc::off_t::MAX as u64) as libc::off_t;
    let byte = libc::flock { l_type, l_whence, l_start, l_len: 1, l_pid: 0 };
    file.is_none_or(|file| {
        !matches!(fcntl(file, FcntlArg::F_SETLK(&byte)), Err(Errno::EAGAIN | Errno::EACCES))
    })
}
