//! Real-time scheduling and locked memory, as ctdbd has them: on a busy host a node must not look dead
//! because it gets no processor time, or waits for a page of its own.
//!
//! A real-time thread leaves its core to no ordinary program, so each has a limit. That of the thread that renews leases is
//! in `throttle`. The others, whose work can wait, have ordinary scheduling for `PAUSE` after a `SLICE` of CPU time. The
//! kernel counts that time and interrupts the thread, so the limit also holds in an endless loop.

use std::cell::Cell;
use std::fs;
use std::mem::zeroed;
use std::ptr::null_mut;

use nix::errno::Errno;
use nix::libc;
use nix::sys::mman::{MlockAllFlags, mlockall};
use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
use nix::time::ClockId;
use nix::unistd::{getppid, gettid};

/// The lowest real-time priority, which is above all that is not real-time.
pub(super) const PRIORITY: libc::c_int = 1;

/// What background work adds to its nice value: it gets a tenth of an ordinary thread's share.
const BACKGROUND: libc::c_int = 10;

/// Processor time that a thread may use with real-time scheduling before it has to [`PAUSE`], in microseconds. A thread that
/// uses it more slowly than that does not pause.
const SLICE: u64 = 20_000;

/// For so long it is scheduled as any other, in microseconds.
const PAUSE: u64 = 100_000;

/// Says that a thread has used another [`SLICE`].
const SLICE_ENDED: Signal = Signal::SIGVTALRM;

thread_local! {
    /// When this thread's last slice ended, and since when it pauses, if it does.
    static LAST_SLICE: Cell<u64> = const { Cell::new(0) };
    static PAUSED: Cell<Option<u64>> = const { Cell::new(None) };
}

/// Asks for locked memory, and real-time scheduling for the calling thread, which renews the leases. Logs what is refused;
/// `alternative` is added to the advice on scheduling.
pub(crate) fn claim_resources(scheduling: bool, memory: bool, alternative: &str) {
    // `RLIMIT_RTPRIO` may permit only the lowest priority, which is too low for the throttle.
    if scheduling && let Err(error) = super::throttle::enable().or_else(|_| enable_realtime()) {
        tracing::warn!(
            "no real-time scheduling, so a busy host can make this node look dead: {} (expected CAP_SYS_NICE and a control group that allows it{alternative})",
            error.desc()
        );
    }
    if is_realtime() {
        // Else a busy host could delay it until its queue overflows.
        super::log::on_log_thread(|| _ = enable_realtime());
    }
    if memory && let Err(error) = lock_memory().and_then(|()| super::program_pages::lock()) {
        tracing::info!(
            "memory is not locked and may be swapped out: {} (expected CAP_IPC_LOCK, or no limit on locked memory)",
            error.desc()
        );
    }
}

/// Gives this thread real-time scheduling (`SCHED_FIFO`), as long as it uses little time; to be called once. Threads and
/// processes that it starts from here on do not inherit it.
///
/// # Errors
/// `EPERM` without `CAP_SYS_NICE`, or where the control group has no real-time share.
pub(crate) fn enable_realtime() -> Result<(), Errno> {
    LAST_SLICE.set(now());
    schedule(libc::SCHED_FIFO, PRIORITY)?;
    watch_slices().or_else(|error| schedule(libc::SCHED_OTHER, 0).and(Err(error)))
}

/// Lowers this thread's priority, for work that can wait.
pub(crate) fn run_in_background() {
    // SAFETY: it takes a number. On Linux it concerns this thread and not its process.
    unsafe { libc::nice(BACKGROUND) };
}

/// Gives real-time scheduling back to a thread that has paused for long enough; to be called often.
pub(crate) fn resume_realtime() {
    if let Some(since) = PAUSED.get()
        && now() >= since + PAUSE
    {
        PAUSED.set(None);
        LAST_SLICE.set(now());
        // What was allowed once is allowed again, or this thread goes on without.
        let _ = schedule(libc::SCHED_FIFO, PRIORITY);
    }
}

/// Has this thread interrupted whenever it has used a slice.
fn watch_slices() -> Result<(), Errno> {
    let action = SigAction::new(SigHandler::Handler(slice_ended), SaFlags::SA_RESTART, SigSet::empty());
    // SAFETY: the handler reads a clock, sets variables without destructors, and makes one call to the kernel.
    unsafe { sigaction(SLICE_ENDED, &action)? };
    SigSet::from(SLICE_ENDED).thread_unblock()?;
    let (mut timer, every) =
        (null_mut(), libc::timespec { tv_sec: 0, tv_nsec: SLICE as libc::c_long * 1_000 });
    let spec = libc::itimerspec { it_interval: every, it_value: every };
    // SAFETY: all zeros are a valid event. The kernel reads both structures, and writes the timer's number, during the
    // calls. The timer ends with the process.
    unsafe {
        let mut event: libc::sigevent = zeroed();
        event.sigev_notify = libc::SIGEV_THREAD_ID;
        event.sigev_signo = SLICE_ENDED as libc::c_int;
        event.sigev_notify_thread_id = gettid().as_raw();
        Errno::result(libc::timer_create(libc::CLOCK_THREAD_CPUTIME_ID, &raw mut event, &raw mut timer))?;
        Errno::result(libc::timer_settime(timer, 0, &raw const spec, null_mut())).map(drop)
    }
}

extern "C" fn slice_ended(_: libc::c_int) {
    let now = now();
    if now - LAST_SLICE.replace(now) < PAUSE && PAUSED.get().is_none() {
        PAUSED.set(Some(now));
        // Ordinary scheduling is never refused.
        let _ = schedule(libc::SCHED_OTHER, 0);
    }
}

fn now() -> u64 {
    crate::clock::read(ClockId::CLOCK_MONOTONIC)
}

fn schedule(policy: libc::c_int, priority: libc::c_int) -> Result<(), Errno> {
    schedule_thread(0, policy, priority)
}

/// Sets the scheduling of a thread of this process; 0 is the calling one.
pub(super) fn schedule_thread(
    thread: libc::pid_t,
    policy: libc::c_int,
    priority: libc::c_int,
) -> Result<(), Errno> {
    let policy = policy | libc::SCHED_RESET_ON_FORK;
    let parameters = libc::sched_param { sched_priority: priority };
    // The C library's call does nothing where that library is musl.
    // SAFETY: the kernel reads the parameters during the call.
    let result =
        unsafe { libc::syscall(libc::SYS_sched_setscheduler, thread, policy, &raw const parameters) };
    Errno::result(result).map(drop)
}

/// Whether the parent process has real-time scheduling, or pauses.
#[must_use]
pub(crate) fn is_parent_realtime() -> bool {
    has_realtime(getppid().as_raw())
}

/// Whether this thread has it, or pauses.
#[must_use]
pub(crate) fn is_realtime() -> bool {
    has_realtime(0)
}

fn has_realtime(thread: libc::pid_t) -> bool {
    // SAFETY: it asks for a number.
    let policy = unsafe { libc::syscall(libc::SYS_sched_getscheduler, thread) };
    // A thread that pauses keeps this mark, which hardly any other program has.
    policy >= 0 && policy & libc::c_long::from(libc::SCHED_RESET_ON_FORK) != 0
}

/// Locks this process's pages in memory once they are used. Programs that it starts do not inherit it.
///
/// # Errors
/// `EPERM` where there is a limit: memory beyond it would be refused later.
pub(crate) fn lock_memory() -> Result<(), Errno> {
    const IPC_LOCK: u64 = 1 << 14;
    let limited = getrlimit(Resource::RLIMIT_MEMLOCK)?.0 != RLIM_INFINITY;
    // In a user namespace of a container that capability lifts no limit.
    if limited && !(has_capabilities(IPC_LOCK) && is_namespace_of_the_host()) {
        return Err(Errno::EPERM);
    }
    let on_touch = MlockAllFlags::from_bits_retain(libc::MCL_ONFAULT);
    mlockall(MlockAllFlags::MCL_CURRENT | MlockAllFlags::MCL_FUTURE | on_touch)
}

/// Whether this process has `CAP_NET_ADMIN` (12) and `CAP_NET_RAW` (13).
#[must_use]
pub(crate) fn may_change_addresses() -> bool {
    has_capabilities(1 << 12 | 1 << 13)
}

/// Whether all of these, a bit each, are among the effective capabilities.
#[must_use]
pub(crate) fn has_capabilities(wanted: u64) -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let held = status.lines().find_map(|line| line.strip_prefix("CapEff:"));
    let held = held.and_then(|bits| u64::from_str_radix(bits.trim(), 16).ok()).unwrap_or(0);
    held & wanted == wanted
}

/// Whether this process is in the host's own user namespace.
pub(crate) fn is_namespace_of_the_host() -> bool {
    let map = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    map.split_whitespace().eq(["0", "0", "4294967295"])
}
