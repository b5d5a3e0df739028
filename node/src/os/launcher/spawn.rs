//! From `fork` to `exec`. Unlike `std::process`, this does not wait for `exec`, which hangs with the program's file system.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ffi::CString;
use std::io::{self, PipeReader, PipeWriter};
use std::os::fd::{AsRawFd as _, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt as _;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{env, ptr};

use nix::errno::Errno;
use nix::libc::{self, c_char, c_int, c_ulong};
use nix::sys::prctl::{set_child_subreaper, set_name, set_pdeathsig};
use nix::sys::resource::{Resource, setrlimit};
use nix::sys::signal::{SigSet, Signal, killpg};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, chdir, fork, getpid, getppid, read, setpgid, setsid, write};

use super::program::{Kind, Program, UserIds};
use crate::clock::steady_now;
use crate::os::descendants;

/// The exit status of a claim that was killed: nobody knows what it has done.
const UNKNOWN: c_int = 75;
/// The longest wait before the lease is read again, in microseconds: it may end early, and waits count no suspend.
const WAIT_MAX: u64 = 20_000;
/// Linux's number on all architectures but PA-RISC; `libc` lacks it for glibc.
const F_SETSIG: c_int = 10;

/// A process that leads a session of its own.
pub(super) struct Child {
    pub(super) id: Pid,
    /// Delivers the error number if the program could not be executed.
    error: PipeReader,
    /// Only the launcher keeps this pipe open. When either end closes, the kernel kills the program's process group.
    lifeline: Option<(PipeReader, PipeWriter)>,
}

impl Child {
    /// Starts a program that dies with this value or with the launcher, unless it `is_detached`.
    pub(super) fn spawn(
        program: &Program,
        [input, output]: [OwnedFd; 2],
        is_detached: bool,
        lease: &AtomicU64,
    ) -> io::Result<Self> {
        let words =
            program.words.iter().map(|word| CString::new(word.as_str())).collect::<Result<Vec<_>, _>>()?;
        let (name, environment) = (words.first().ok_or(Errno::ENOENT)?, environment(program)?);
        let (arguments, variables) = (pointers(&words), pointers(&environment));
        let (lifeline, (error, report)) = ((!is_detached).then(io::pipe).transpose()?, io::pipe()?);
        fcntl(error.as_raw_fd(), libc::F_SETFL, libc::O_NONBLOCK)?;
        let launcher = getpid();
        let execute = || -> nix::Result<Infallible> {
            setsid()?;
            nix::unistd::dup2_stdin(&input)?;
            nix::unistd::dup2_stdout(&output)?;
            nix::unistd::dup2_stderr(&output)?;
            if let Kind::Claim { needs_lease } = program.kind {
                fork_below_keeper(launcher, needs_lease.then_some(lease), report.as_raw_fd())?;
            }
            for end in lifeline.iter().flat_map(|(one, other)| [one.as_raw_fd(), other.as_raw_fd()]) {
                fcntl(end, libc::F_SETOWN, -getpid().as_raw())?;
                fcntl(end, F_SETSIG, libc::SIGKILL)?;
                fcntl(end, libc::F_SETFL, libc::O_ASYNC)?;
            }
            close_all_but(report.as_raw_fd());
            program.directory.as_deref().map_or(Ok(()), chdir)?;
            program.ids.as_ref().map_or(Ok(()), switch_user)?;
            SigSet::empty().thread_set_mask()?;
            // SAFETY: both lists end with a null pointer, and their strings outlive the call.
            unsafe {
                libc::signal(libc::SIGPIPE, libc::SIG_DFL);
                libc::execvpe(name.as_ptr(), arguments.as_ptr(), variables.as_ptr());
            }
            Err(Errno::last())
        };
        // SAFETY: the child never returns, and makes only system calls. A keeper also allocates, which the C library allows.
        match unsafe { fork() }? {
            ForkResult::Parent { child } => Ok(Self { id: child, error, lifeline }),
            ForkResult::Child => {
                let Err(errno) = execute();
                let _ = write(&report, &(errno as i32).to_ne_bytes());
                exit(127)
            }
        }
    }

    /// Why it could not be executed. To be called after its exit.
    pub(super) fn start_error(&self) -> Option<io::Error> {
        let mut errno = [0; 4];
        (read(&self.error, &mut errno) == Ok(4))
            .then(|| io::Error::from_raw_os_error(i32::from_ne_bytes(errno)))
    }

    /// Lets what it has left in the background live on.
    pub(super) fn spare_group(&self) {
        if let Some((one, other)) = &self.lifeline {
            let _ = [one.as_raw_fd(), other.as_raw_fd()].map(|end| fcntl(end, libc::F_SETFL, 0));
        }
    }
}

/// Starts this program again, with `socket` as its input, on which it first sends its process number. It becomes a child
/// of the daemon, which can therefore kill and collect it without the launcher.
pub(super) fn sibling(words: &[&str], socket: &OwnedFd) -> io::Result<()> {
    let words = words.iter().copied().map(CString::new).collect::<Result<Vec<_>, _>>()?;
    let (arguments, null) = (pointers(&words), std::fs::File::options().write(true).open("/dev/null")?);
    // SAFETY: without a new stack this is a `fork`. The child makes only system calls, and never returns.
    unsafe {
        let (flags, none) = ((libc::CLONE_PARENT | libc::SIGCHLD) as c_ulong, 0 as c_ulong);
        if Errno::result(libc::syscall(libc::SYS_clone, flags, none, none, none, none))? == 0 {
            // An old C library would return the launcher's number.
            let id = libc::syscall(libc::SYS_getpid) as i32;
            if write(socket, &id.to_ne_bytes())
                .and(nix::unistd::dup2_stdin(socket))
                .and(nix::unistd::dup2_stdout(&null))
                .is_ok()
            {
                close_all_but(null.as_raw_fd());
                libc::execv(c"/proc/self/exe".as_ptr(), arguments.as_ptr());
            }
            exit(127)
        }
    }
    Ok(())
}

/// The home directory of the daemon's user. It is read from the file alone, because a user database on the network may hang.
static HOME: LazyLock<Option<String>> = LazyLock::new(|| {
    let (users, own) = (std::fs::read("/etc/passwd").ok()?, nix::unistd::geteuid().to_string());
    String::from_utf8_lossy(&users).lines().find_map(|line| {
        let [_, _, id, _, _, home, ..] = Vec::from_iter(line.split(':'))[..] else { return None };
        (id == own).then(|| home.to_owned())
    })
});

fn environment(program: &Program) -> io::Result<Vec<CString>> {
    let mut all: BTreeMap<_, _> = env::vars_os().collect();
    all.retain(|name, _| !crate::os::systemd::VARIABLES.iter().any(|own| name == own));
    // systemd sets none for a service without `User`, and programs such as kubectl look for their files there.
    if let Some(home) = &*HOME {
        all.entry("HOME".into()).or_insert_with(|| home.into());
    }
    all.extend(program.environment.iter().map(|(name, value)| (name.into(), value.into())));
    all.iter()
        .map(|(name, value)| Ok(CString::new([name.as_bytes(), value.as_bytes()].join(&b'='))?))
        .collect()
}

fn pointers(texts: &[CString]) -> Vec<*const c_char> {
    texts.iter().map(|text| text.as_ptr()).chain([ptr::null()]).collect()
}

/// A child that hangs in `exec` must not keep the launcher's socket and lifelines open.
fn close_all_but(kept: RawFd) {
    for (first, last) in [(3, kept - 1), (kept + 1, c_int::MAX)] {
        // SAFETY: the calls take only numbers, and this process never returns to the owners of the descriptors.
        unsafe {
            if libc::syscall(libc::SYS_close_range, first, last, 0) != 0 {
                // Before Linux 5.9.
                (first..=last.min(kept + 1024)).for_each(|descriptor| _ = libc::close(descriptor));
            }
        }
    }
}

fn switch_user(UserIds { user, group, groups }: &UserIds) -> nix::Result<()> {
    // With the daemon's limit the user could run at a higher priority than heartbeats.
    setrlimit(Resource::RLIMIT_RTPRIO, 0, 0)?;
    // SAFETY: the calls take numbers, and a list with its length.
    unsafe {
        // The output pipe is the launcher's, so the user could not open `/dev/stdout`.
        libc::fchown(libc::STDOUT_FILENO, *user, *group);
        // A daemon that is not root would pass its capabilities on.
        let (clear, zero) = (libc::PR_CAP_AMBIENT_CLEAR_ALL as c_ulong, 0 as c_ulong);
        libc::prctl(libc::PR_CAP_AMBIENT, clear, zero, zero, zero);
        Errno::result(libc::setgroups(groups.len(), groups.as_ptr()))?;
        Errno::result(libc::setgid(*group))?;
        Errno::result(libc::setuid(*user)).map(drop)
    }
}

/// Returns in a child. This process stays as its keeper, and exits with its status. At SIGTERM, the launcher's death or
/// the end of the `lease` it kills all descendants, which only an ancestor can find once they have detached.
fn fork_below_keeper(launcher: Pid, lease: Option<&AtomicU64>, report: RawFd) -> nix::Result<()> {
    set_name(c"standin-claim")?;
    set_child_subreaper(true)?;
    set_pdeathsig(Signal::SIGTERM)?;
    let time_left = || {
        // The clock is read first, so that a stall in between cannot hide a renewal.
        let now = steady_now();
        lease.map_or(WAIT_MAX, |end| end.load(Ordering::SeqCst).saturating_sub(now).min(WAIT_MAX))
    };
    if time_left() > 0 && getppid() == launcher {
        // SAFETY: this process has one thread.
        let ForkResult::Parent { child } = unsafe { fork() }? else { return setpgid(getpid(), getpid()) };
        close_all_but(report);
        let signals = Signal::SIGCHLD | Signal::SIGTERM;
        while let micros @ 1.. = time_left() {
            let wait = libc::timespec { tv_sec: 0, tv_nsec: micros as libc::c_long * 1_000 };
            // SAFETY: both structures outlive the call. The launcher has blocked all signals.
            if unsafe { libc::sigtimedwait(signals.as_ref(), ptr::null_mut(), &raw const wait) }
                == libc::SIGTERM
            {
                break;
            }
            match waitpid(child, Some(WaitPidFlag::WNOHANG)) {
                Ok(WaitStatus::Exited(_, status)) => exit(status),
                // The lifeline of a dying launcher is faster than its SIGTERM.
                Ok(WaitStatus::Signaled(_, Signal::SIGKILL, _)) | Err(_) => break,
                Ok(WaitStatus::Signaled(_, signal, _)) => exit(128 + signal as c_int),
                Ok(_) => {}
            }
        }
        // The group goes first, since `/proc` can block. A later round finds what was started during the one before.
        let _ = killpg(child, Signal::SIGKILL);
        for _ in 0..3 {
            descendants::of(getpid()).iter().for_each(|one| one.signal(Signal::SIGKILL));
        }
    }
    let why = if time_left() == 0 { "\nkilled, because this node's lease has ended\n" } else { "\nkilled\n" };
    let _ = write(io::stderr(), why.as_bytes());
    exit(UNKNOWN)
}

fn exit(status: c_int) -> ! {
    // SAFETY: it takes a number, and runs no handlers of the process that this one is a copy of.
    unsafe { libc::_exit(status) }
}

pub(super) fn fcntl(descriptor: RawFd, operation: c_int, value: c_int) -> nix::Result<()> {
    // SAFETY: the operations used here take a number, not a pointer.
    Errno::result(unsafe { libc::fcntl(descriptor, operation, value) }).map(drop)
}
