//! The guard: a tiny process that takes public addresses off when the daemon dies.
//!
//! A daemon killed outright releases nothing, and its host goes on answering for addresses that
//! another node takes over. So the daemon starts this same program once more as its guard and
//! tells it the public addresses. When their socket closes without a farewell, the daemon is dead,
//! however it died, and the guard takes them off, on whatever interface and with whatever prefix
//! the kernel has them. It also closes their TCP connections, so that servers free the locks of
//! clients that have moved on.
//!
//! A dead daemon's peers need not wait for its lease to expire. The daemon prepares a death notice, and the guard sends
//! it once it has read back a closed packet fence, or has removed all addresses.
//!
//! The guard also removes the addresses of a daemon that lives, but has not renewed its lease. Behind an intact packet
//! fence they may stay a little longer, since the daemon may get them back with their connections.
//!
//! The guard has a session of its own and blocks every signal. Only SIGKILL ends it: a service
//! manager that kills a whole control group outright leaves no process that could release anything. (systemd
//! sends SIGTERM first and gives the guard more time than it needs.) A third of a megabyte is its
//! own memory, the rest are pages of the program's file. A release takes milliseconds, of a
//! thousand addresses a tenth of a second.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::io;
use std::net::IpAddr;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio, exit};
use std::thread::{self, sleep};
use std::time::Duration;
use std::{env, fs};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::socket::{
    AddressFamily, MsgFlags, Shutdown, SockFlag, SockType, recv, send, setsockopt, shutdown, socketpair,
    sockopt,
};
use nix::sys::time::{TimeVal, time_t};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, chdir, getppid, setsid};

use crate::clock::{a_tenth_early, steady_now};
use crate::net::connections::tcp_kill::kill_connections;
use crate::net::connections::tcp_sockets::LocalEnd;
use crate::net::fence::guard_instructions::{Instructions, remove_voided};
use crate::net::fence::orphaned_guards::{NAME, has_successor};
use crate::net::fence::packet_fence::{self, FenceView, owner_pid};
use crate::net::{Kernel, drop_everywhere, routes};
use crate::os::launcher::Launcher;
use crate::os::{descriptors, log, privileges, realtime};

/// The argument that makes this program a guard.
pub const ARGUMENT: &str = "--guard";
/// The command line of a guard that gives up the privileges that it does not need.
pub(crate) const CONFINED: [&str; 3] = [NAME, ARGUMENT, "--confined"];

/// Most addresses in one message, and most bytes: an address takes 41.
const ENTRIES_MAX: usize = 500;
const MESSAGE_BYTES: usize = 32 * 1024;

/// A script that the daemon left behind may still put its address on; it is looked for once more.
/// The next daemon waits for that.
const SECOND_LOOK: Duration = Duration::from_millis(500);

/// Without a lease the guard looks this often whether an address is there again, in microseconds.
const LEASELESS_LOOK: u64 = 50_000;

/// The death notice is sent so many more times, at this interval, in case it is lost.
const NOTICE_REPEATS: u32 = 3;
const NOTICE_INTERVAL: Duration = Duration::from_millis(3);

/// Seconds the daemon waits for its guard: to be there, and to make room for a message.
const PATIENCE: time_t = 2;

const READY: &[u8] = b"ready";
const FAREWELL: &[u8] = b"farewell";

/// The daemon's end. Dropped without [`farewell`](Self::farewell), it is a death: what is held is
/// released.
#[derive(Debug)]
pub struct Guard {
    socket: OwnedFd,
    child: Child,
    known: BTreeSet<IpAddr>,
    instructions: Instructions,
    waits_for_exit: bool,
}

/// A child process, which the launcher may have started.
#[derive(Debug)]
struct Child {
    id: Pid,
    /// Its number may be another process's by now.
    is_collected: bool,
    /// The signal that has ended it, once it is collected.
    ended_by: Option<Signal>,
}

impl Child {
    fn kill(&self) {
        if !self.is_collected {
            let _ = kill(self.id, Signal::SIGKILL);
        }
    }

    fn wait(&mut self) {
        while !self.is_collected {
            let status = waitpid(self.id, None);
            self.is_collected = status != Err(Errno::EINTR);
            if let Ok(WaitStatus::Signaled(_, signal, _)) = status {
                self.ended_by = Some(signal);
            }
        }
    }
}

impl Guard {
    /// Starts a guard. It is ready, and safe from the daemon's signals, when this returns: within
    /// milliseconds, at most two seconds.
    ///
    /// # Errors
    /// If it cannot be started, or does not say that it is ready.
    pub fn spawn() -> io::Result<Self> {
        Self::spawn_from(Path::new("/proc/self/exe"))
    }

    /// The same with the program named, for programs that are not `standind` themselves.
    ///
    /// # Errors
    /// As [`spawn`](Self::spawn).
    pub fn spawn_from(program: &Path) -> io::Result<Self> {
        Self::execute(program, &[ARGUMENT])
    }

    /// Starts a [`CONFINED`] guard.
    pub(crate) fn spawn_confined() -> io::Result<Self> {
        Self::execute(Path::new("/proc/self/exe"), &CONFINED[1..])
    }

    /// Has the launcher start one.
    pub(in crate::net) fn spawn_by(launcher: &Launcher) -> io::Result<Self> {
        Self::connect(|ours, theirs| launcher.start_guard(ours, theirs))
    }

    fn execute(program: &Path, arguments: &[&str]) -> io::Result<Self> {
        Self::connect(|_, theirs| {
            let mut command = Command::new(program);
            command.arg0(NAME).args(arguments).stdin(theirs).stdout(Stdio::null());
            Ok(Pid::from_raw(command.spawn()?.id().cast_signed()))
        })
    }

    fn connect(start: impl FnOnce(&OwnedFd, OwnedFd) -> io::Result<Pid>) -> io::Result<Self> {
        // Packets keep messages apart; closed on exec, so that no script holds the daemon's end.
        let (socket, theirs) =
            socketpair(AddressFamily::Unix, SockType::SeqPacket, None, SockFlag::SOCK_CLOEXEC)?;
        let patience = TimeVal::new(PATIENCE, 0);
        setsockopt(&socket, sockopt::ReceiveTimeout, &patience)?;
        setsockopt(&socket, sockopt::SendTimeout, &patience)?;
        let child = Child { id: start(&socket, theirs)?, is_collected: false, ended_by: None };
        let mut guard = Self {
            socket,
            child,
            known: BTreeSet::new(),
            instructions: Instructions::default(),
            waits_for_exit: true,
        };
        let mut answer = [0; READY.len()];
        let said = recv(guard.socket.as_raw_fd(), &mut answer, MsgFlags::empty());
        if said.is_err() || answer != READY {
            guard.stop();
            return Err(match said {
                Ok(_) => io::Error::other(match guard.child.ended_by {
                    // That may be the signal of `stop`.
                    None | Some(Signal::SIGKILL) => "the guard ended at once".into(),
                    Some(signal) => format!("the guard ended at once, by {signal}"),
                }),
                Err(Errno::EAGAIN) => io::Error::new(
                    io::ErrorKind::TimedOut,
                    format!("it was not ready within {PATIENCE} s; the host may be overloaded"),
                ),
                Err(error) => error.into(),
            });
        }
        Ok(guard)
    }

    /// Says what is to go with the daemon: everything, not only what is new. Only the difference
    /// travels. To be called before an address is put on.
    ///
    /// # Errors
    /// If the guard is gone or takes nothing for two seconds. Then there is no guard any more: one
    /// that woke up later and found itself forgotten would release what a living daemon holds.
    pub fn hold_addresses(&mut self, all: &[IpAddr]) -> io::Result<()> {
        let wanted: BTreeSet<IpAddr> = all.iter().copied().collect();
        // What comes goes first: a daemon that dies in between rather releases too much.
        let new: Vec<IpAddr> = wanted.difference(&self.known).copied().collect();
        let old: Vec<IpAddr> = self.known.difference(&wanted).copied().collect();
        for some in new.chunks(ENTRIES_MAX) {
            self.say(encode_changes('+', some).as_bytes(), MsgFlags::empty())?;
            self.known.extend(some);
        }
        for some in old.chunks(ENTRIES_MAX) {
            self.say(encode_changes('-', some).as_bytes(), MsgFlags::empty())?;
            self.known.retain(|address| !some.contains(address));
        }
        Ok(())
    }

    /// Has the guard take the addresses off at this time of the steady clock (in microseconds) unless it hears of a
    /// later one before, whether the daemon lives or not.
    ///
    /// # Errors
    /// As [`hold_addresses`](Self::hold_addresses), but at once: a daemon that waited would lose its lease.
    pub fn hold_until(&mut self, end: u64) -> io::Result<()> {
        self.say(format!("={end}\n").as_bytes(), MsgFlags::MSG_DONTWAIT)
    }

    /// Sends what has changed since the last call. Fails as [`hold_addresses`](Self::hold_addresses) does.
    pub(in crate::net) fn instruct(&mut self, instructions: &Instructions) -> io::Result<()> {
        // The first message has any change of the fence.
        let mut fence = instructions.fence.filter(|new| Some(*new) != self.instructions.fence);
        for message in instructions.changes_since(&self.instructions) {
            let attached: Vec<_> = fence.take().into_iter().flat_map(|it| it.descriptors).collect();
            self.say_with(&[b"!", &message[..]].concat(), &attached, MsgFlags::empty())?;
        }
        self.instructions.clone_from(instructions);
        Ok(())
    }

    /// Dismisses the guard: it ends and touches nothing. Waits for that, at most two seconds.
    ///
    /// # Errors
    /// If it is gone already, or takes nothing for two seconds and is ended.
    pub fn farewell(mut self) -> io::Result<()> {
        self.say(FAREWELL, MsgFlags::empty())?;
        // Its end closes the socket. If it does not come, it has to be stopped before we go.
        if recv(self.socket.as_raw_fd(), &mut [0], MsgFlags::empty()).is_err() {
            self.child.kill();
        }
        self.child.wait();
        Ok(())
    }

    /// The guard's process id.
    #[must_use]
    pub const fn id(&self) -> u32 {
        self.child.id.as_raw().cast_unsigned()
    }

    /// What it was told of.
    #[must_use]
    pub const fn addresses(&self) -> &BTreeSet<IpAddr> {
        &self.known
    }

    /// A second descriptor of the daemon's end, to notice when the guard exits. The connection stays open as
    /// long as this does.
    ///
    /// # Errors
    /// If the system has no descriptor left.
    pub fn socket(&self) -> io::Result<OwnedFd> {
        self.socket.try_clone()
    }

    /// Ends a guard that is of no use any more; nothing is released.
    pub fn end(mut self) {
        self.stop();
    }

    /// Has it release what is held, as if the daemon had died, without waiting for it.
    pub fn dispatch(mut self) {
        // This process lives, so its death must not be announced. A guard that cannot be told that is killed.
        let _ = self.instruct(&Instructions::default());
        let _ = shutdown(self.socket.as_raw_fd(), Shutdown::Both);
    }

    /// From now on no method waits longer than `limit` for room in the socket, nor at all for a killed guard to exit.
    pub(in crate::net) fn limit_waits(&mut self, limit: Duration) -> io::Result<()> {
        self.waits_for_exit = false;
        socket2::SockRef::from(&self.socket).set_write_timeout(Some(limit))
    }

    /// Kills the guard, and collects it on another thread: its exit can hang with the file system of its log.
    pub(in crate::net) fn end_in_background(mut self) {
        self.child.kill();
        let _ = thread::Builder::new().name("guard".into()).spawn(move || self.child.wait());
    }

    fn stop(&mut self) {
        self.child.kill();
        if self.waits_for_exit {
            self.child.wait();
        }
    }

    /// Sends a message, or else stops the guard.
    fn say(&mut self, message: &[u8], how: MsgFlags) -> io::Result<()> {
        self.say_with(message, &[], how)
    }

    fn say_with(&mut self, message: &[u8], attached: &[RawFd], how: MsgFlags) -> io::Result<()> {
        loop {
            match descriptors::send(&self.socket, message, attached, how) {
                Ok(_) => return Ok(()),
                Err(Errno::EINTR) => {}
                Err(error) => {
                    self.stop();
                    return Err(error.into());
                }
            }
        }
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        // A guard that ended before us leaves nothing behind.
        if !self.child.is_collected {
            let _ = waitpid(self.child.id, Some(WaitPidFlag::WNOHANG));
        }
    }
}

/// Whether this process is to be a guard. To be asked before anything else.
#[must_use]
pub fn is_asked_for() -> bool {
    env::args_os().nth(1).as_deref() == Some(OsStr::new(ARGUMENT))
}

/// Is the guard, over standard input, until the daemon is gone.
pub fn run() -> ! {
    if let Err(error) = guard(io::stdin().as_fd()) {
        log::stderr::write_last(format!("{NAME}: {error}\n"));
        exit(1);
    }
    exit(0)
}

fn guard(socket: BorrowedFd<'_>) -> io::Result<()> {
    // Signals are meant for the daemon. A standard error whose reader is gone raises one too.
    SigSet::all().thread_block()?;
    // Refused only to the leader of a group, which a spawned process is not.
    setsid()?;
    // Process lists and systemd's messages name it by this.
    let _ = fs::write("/proc/self/comm", NAME);
    // No file system stays in use because of us.
    chdir("/")?;
    // Scheduled like the daemon: on a busy host too its addresses have to go at once.
    if realtime::is_parent_realtime() {
        let _ = realtime::enable_realtime();
    }
    let _ = realtime::lock_memory();
    // The last to go when memory runs out; refused without privileges.
    let _ = fs::write("/proc/self/oom_score_adj", "-1000");
    // Opened while all is well.
    let mut kernel = Kernel::open()?;
    let (daemon, mut was_owner) = (getppid().as_raw(), None);
    let is_confined = env::args_os().nth(2).is_some_and(|it| it == CONFINED[2]);
    if is_confined {
        privileges::confine_guard();
    }
    send(socket.as_raw_fd(), READY, MsgFlags::MSG_NOSIGNAL)?;

    let mut held = BTreeSet::new();
    let mut lease: Option<u64> = None;
    let (mut instructions, mut fence) = (Instructions::default(), None::<FenceView>);
    // While the fence tells the lease's end: when it is read next, and since when it is closed.
    let (mut next_reading, mut closed_since) = (0, None);
    let (mut message, mut fence_parts) = (vec![0; MESSAGE_BYTES], Vec::new());
    let is_dead = loop {
        realtime::resume_realtime();
        // While this fails, the last known end of the lease counts: addresses go early, not late.
        if let (None, Some(handle)) = (&fence, instructions.fence) {
            let complain = |error: &io::Error| report(format!("cannot read the packet fence: {error}"));
            fence = FenceView::open(handle, &fence_parts).inspect_err(complain).ok();
        }
        let keeping = fence.as_ref().filter(|_| instructions.keep > 0);
        let deadline = if keeping.is_some() { Some(next_reading) } else { lease };
        // All that was said is read first: a later end may be waiting.
        if let Some(end) = deadline {
            let now = steady_now();
            if !hears_within(socket, milliseconds(end.saturating_sub(now)))? {
                if let Some(fence) = keeping {
                    let wait = check_fence(&mut kernel, &held, fence, instructions.keep, &mut closed_since);
                    next_reading = steady_now().saturating_add(wait);
                } else if now >= end {
                    release(&mut kernel, &held);
                    lease = Some(steady_now() + LEASELESS_LOOK);
                }
                continue;
            }
        }
        // While there is a lease its end is not waited past: what there was to read may have been a signal.
        let flags = if deadline.is_some() { MsgFlags::MSG_DONTWAIT } else { MsgFlags::empty() };
        let (length, attached) = match descriptors::receive(&socket, &mut message, flags) {
            Err(Errno::EINTR | Errno::EAGAIN) => continue,
            Ok((0, _)) => break true,
            // The daemon cannot be heard any more, but it may live.
            Err(_) => break false,
            Ok(received) => received,
        };
        match &message[..length] {
            FAREWELL => return Ok(()),
            [b'=', end @ ..] => lease = String::from_utf8_lossy(end).trim().parse().ok(),
            [b'!', changes @ ..] => {
                let before = (instructions.fence, instructions.keep);
                instructions.apply(changes)?;
                if before.0 != instructions.fence {
                    fence_parts = attached;
                }
                if before != (instructions.fence, instructions.keep) {
                    fence = None;
                    (next_reading, closed_since) = (0, None);
                }
            }
            changes => {
                apply_changes(&mut held, &String::from_utf8_lossy(changes));
                was_owner.get_or_insert_with(|| owner_pid() == Some(daemon));
            }
        }
    };
    let is_superseded = || was_owner == Some(true) && has_successor(daemon);
    clean_up(&mut kernel, &held, (&instructions, fence), is_dead, is_superseded);

    // The guard of CTDB mode is not confined. The next daemon there may be ctdbd, whose addresses the fence would silence.
    if !is_confined && is_dead && was_owner == Some(true) && owner_pid().is_none() {
        packet_fence::clear()?;
    }
    Ok(())
}

/// Removes what the daemon has left, and announces its death if that is certain.
fn clean_up(
    kernel: &mut Kernel,
    held: &BTreeSet<IpAddr>,
    (instructions, fence): (&Instructions, Option<FenceView>),
    is_dead: bool,
    is_superseded: impl Fn() -> bool,
) {
    if is_superseded() {
        return;
    }
    let is_fenced =
        is_dead && fence.is_some_and(|fence| fence.close() && fence.covers(kernel, held).unwrap_or(false));
    if is_fenced {
        instructions.send_notice();
    }
    let is_released = release(kernel, held);
    if is_dead && (is_fenced || is_released) {
        for _ in 0..NOTICE_REPEATS {
            instructions.send_notice();
            sleep(NOTICE_INTERVAL);
        }
        remove_voided_file(instructions);
    }
    // A daemon without addresses had no routes either: those in the kernel are another's.
    if held.is_empty() || is_superseded() {
        return;
    }
    // On a thread, since many connections would delay the second look.
    let ends = local_ends(held);
    let closing = thread::Builder::new().spawn(move || ends.is_empty() || kill_connections(&ends).is_ok());
    // What came along with them: it does no harm for a moment.
    let _ = routes::remove_all(kernel);
    sleep(SECOND_LOOK);
    if !is_superseded() {
        release(kernel, held);
        let _ = closing.map(thread::JoinHandle::join);
    }
}

/// Works on a thread, so that a stalled disk delays nothing. That has until the second look.
fn remove_voided_file(instructions: &Instructions) {
    if !instructions.notice.is_empty()
        && let Some(path) = instructions.voided_by_notice.clone()
    {
        let _ = thread::Builder::new().spawn(move || {
            if let Err(error) = remove_voided(&path) {
                report(format!("cannot remove {}: {error}", path.display()));
            }
        });
    }
}

/// The guard knows no interfaces, so it spares link-local addresses: another interface may have the same one.
fn local_ends(held: &BTreeSet<IpAddr>) -> Vec<LocalEnd> {
    let is_link_local = |address: &IpAddr| matches!(address, IpAddr::V6(v6) if v6.is_unicast_link_local());
    held.iter().copied().filter(|address| !is_link_local(address)).map(LocalEnd::anywhere).collect()
}

/// How long to wait before the clock is looked at again, from microseconds left.
fn milliseconds(left: u64) -> u16 {
    let wait = a_tenth_early(standin_core::time::Duration::from_micros(left));
    u16::try_from(wait.as_micros().div_ceil(1_000)).unwrap_or(u16::MAX)
}

/// Whether there is something to read within so many milliseconds.
fn hears_within(socket: BorrowedFd<'_>, milliseconds: u16) -> io::Result<bool> {
    let mut wanted = [PollFd::new(socket, PollFlags::POLLIN)];
    match poll(&mut wanted, milliseconds) {
        Ok(ready) => Ok(ready > 0),
        // The socket is asked again.
        Err(Errno::EINTR) => Ok(true),
        Err(error) => Err(error.into()),
    }
}

/// Removes the addresses if the fence has been closed for `keep`, or is closed and does not cover them. Returns the time
/// until the next check. All times are in microseconds.
fn check_fence(
    kernel: &mut Kernel,
    held: &BTreeSet<IpAddr>,
    fence: &FenceView,
    keep: u64,
    closed_since: &mut Option<u64>,
) -> u64 {
    if let Ok(left @ 1..) = fence.time_left() {
        *closed_since = None;
        return left.max(LEASELESS_LOOK);
    }
    let now = steady_now();
    if now.saturating_sub(*closed_since.get_or_insert(now)) >= keep
        || !fence.covers(kernel, held).unwrap_or(false)
    {
        release(kernel, held);
    }
    LEASELESS_LOOK
}

/// True if none of the addresses is left.
fn release(kernel: &mut Kernel, held: &BTreeSet<IpAddr>) -> bool {
    match drop_everywhere(kernel, held) {
        Ok(0) => return true,
        Ok(failed) => report(format!("{failed} addresses could not be released")),
        Err(error) => report(format!("addresses could not be released: {error}")),
    }
    false
}

fn report(problem: impl std::fmt::Display) {
    // The next attempt must not wait for the log's reader.
    log::stderr::write_within(Duration::from_millis(20), format!("{NAME}: {problem}\n"));
}

/// What a guard is told: one change a line, `+10.0.0.1` or `-10.0.0.1`.
#[must_use]
pub fn encode_changes(sign: char, all: &[IpAddr]) -> String {
    all.iter().map(|address| format!("{sign}{address}\n")).collect()
}

/// What a guard holds once it has been told this. Lines that say nothing of the kind are passed over.
pub fn apply_changes(held: &mut BTreeSet<IpAddr>, changes: &str) {
    for line in changes.lines() {
        let Some(address) = line.get(1..).and_then(|text| text.parse().ok()) else { continue };
        if line.starts_with('+') {
            held.insert(address);
        } else {
            held.remove(&address);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_guard_that_does_not_get_ready_is_reported_as_late() {
        let error = Guard::execute(Path::new("/bin/sh"), &["-c", "read -r line"]).err().unwrap();
        assert_eq!(error.to_string(), "it was not ready within 2 s; the host may be overloaded");
    }

    #[test]
    fn the_guard_reads_the_address_list_it_is_sent() {
        let (four, six) = ("10.0.0.1".parse().unwrap(), "fd00:88::105".parse().unwrap());
        let mut held = BTreeSet::new();
        apply_changes(&mut held, &encode_changes('+', &[four, six]));
        assert_eq!(held, BTreeSet::from([four, six]));
        apply_changes(&mut held, &encode_changes('-', &[four]));
        assert_eq!(held, BTreeSet::from([six]));
    }

    #[test]
    fn most_addresses_fit_into_a_message() {
        let long = "fd00:1111:2222:3333:4444:5555:6666:7777".parse().unwrap();
        assert!(encode_changes('+', &[long; ENTRIES_MAX]).len() <= MESSAGE_BYTES);
    }
}
