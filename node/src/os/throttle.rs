//! Limits the real-time CPU use of the thread that renews leases, without costing it a lease.
//!
//! While that thread uses more than half a core, it has ordinary scheduling for a [`PAUSE`] after each [`SLICE`]. A second
//! thread of higher priority makes both changes: the first may be in an endless loop, or get no CPU while it pauses.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc::{self, SCHED_FIFO, SCHED_OTHER};
use nix::time::{ClockId, ClockNanosleepFlags, clock_nanosleep};
use nix::unistd::gettid;

use super::realtime::{PRIORITY, schedule_thread};

/// The most CPU time that can be saved up.
const CREDIT_MAX: Duration = Duration::from_millis(10);
/// The least CPU time between two pauses. The kernel extends it to its next tick.
const SLICE: Duration = Duration::from_millis(2);
/// Well below the stall that the shortest `timing` tolerates.
const PAUSE: Duration = Duration::from_millis(5);
/// The pause while much of the lease is left. A busy daemon then has its priority for about a sixth of the time.
const PAUSE_MAX: Duration = Duration::from_millis(20);
/// One line is logged for each such period with this many pauses. Fewer are usual at a start or a reload.
const REPORT: (Duration, u32) = (Duration::from_secs(60), 200);

/// What was left of the lease at the last input, in microseconds.
static LEASE_LEFT: AtomicU64 = AtomicU64::new(0);

/// Lets a pause take up to an eighth of so many microseconds.
pub(crate) fn set_lease_left(micros: u64) {
    LEASE_LEFT.store(micros, Ordering::Relaxed);
}

/// Gives the calling thread real-time scheduling within the limit.
pub(super) fn enable() -> Result<(), Errno> {
    let (target, mut clock, (started, result)) = (gettid().as_raw(), 0, channel());
    // SAFETY: this thread exists, and the call only writes `clock`.
    if unsafe { libc::pthread_getcpuclockid(libc::pthread_self(), &raw mut clock) } != 0 {
        return Err(Errno::ENOTSUP);
    }
    let run = move || {
        let enabled = schedule_thread(0, SCHED_FIFO, PRIORITY + 1)
            .and_then(|()| schedule_thread(target, SCHED_FIFO, PRIORITY));
        let _ = started.send(enabled);
        if enabled.is_ok()
            && let Err(error) = limit(target, ClockId::from_raw(clock))
            && schedule_thread(target, SCHED_OTHER, 0).is_ok()
        {
            tracing::warn!(
                "no real-time scheduling any more, so a busy host can make this node look dead: {}",
                error.desc()
            );
        }
    };
    thread::Builder::new().name("throttle".into()).spawn(run).or(Err(Errno::EAGAIN))?;
    result.recv().unwrap_or(Err(Errno::EAGAIN))
}

/// Sleeps on the target's CPU clock, so it hardly wakes while the daemon is idle. Returns only with an error.
fn limit(target: libc::pid_t, clock: ClockId) -> Result<(), Errno> {
    let (mut credit, mut period, mut pauses) = (CREDIT_MAX, Instant::now(), 0);
    loop {
        let (began, before) = (Instant::now(), clock.now()?);
        match clock_nanosleep(clock, ClockNanosleepFlags::empty(), &credit.max(SLICE).into()) {
            Ok(_) | Err(Errno::EINTR) => {}
            Err(error) => return Err(error),
        }
        let used = Duration::from(clock.now()?).saturating_sub(before.into());
        credit = (credit + began.elapsed() / 2).saturating_sub(used).min(CREDIT_MAX);
        if !credit.is_zero() {
            continue;
        }
        schedule_thread(target, SCHED_OTHER, 0)?;
        let pause = Duration::from_micros(LEASE_LEFT.load(Ordering::Relaxed) / 8).clamp(PAUSE, PAUSE_MAX);
        thread::sleep(pause);
        schedule_thread(target, SCHED_FIFO, PRIORITY)?;
        if period.elapsed() > REPORT.0 {
            (period, pauses) = (Instant::now(), 0);
        }
        pauses += 1;
        if pauses == REPORT.1 {
            tracing::warn!(
                "real-time scheduling is throttled: the heartbeat thread uses more than half a core, and gives way to other programs for {pause:?} at a time"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endless_loop_keeps_losing_and_regaining_its_priority() {
        // The CPU time that this thread uses until it no longer has this policy.
        let spin_while = |policy| {
            let now = || Duration::from(ClockId::CLOCK_THREAD_CPUTIME_ID.now().unwrap());
            let began = now();
            // SAFETY: it asks for a number.
            while unsafe { libc::sched_getscheduler(0) } == policy | libc::SCHED_RESET_ON_FORK {
                assert!(now() - began < Duration::from_secs(10), "policy {policy} does not end");
            }
            now() - began
        };
        let runaway = move || {
            if enable() == Err(Errno::EPERM) {
                return eprintln!("skipped: real-time scheduling is not permitted");
            }
            let rounds = [(); 10].map(|()| [SCHED_FIFO, SCHED_OTHER].map(spin_while));
            // On a busy machine it does not run during some pauses, and so misses them.
            let is_short = |[slice, pause]: &[Duration; 2]| {
                (SLICE / 2..SLICE * 50).contains(slice) && *pause < PAUSE * 2
            };
            assert!(rounds.iter().any(is_short), "{rounds:?}");
        };
        thread::spawn(runaway).join().unwrap();
    }
}
