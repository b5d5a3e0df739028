//! Keeps a guard process running and informed of the public addresses. A guard that exits is replaced.
//!
//! The guard ignores every signal but `SIGKILL` and `SIGSTOP`. One that exits is replaced, up to four times a second.

use std::cell::RefCell;
use std::io;
use std::net::IpAddr;
use std::os::fd::OwnedFd;
use std::rc::{Rc, Weak};
use std::time::Duration;

use standin_core::time;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::Notify;
use tokio::task::{AbortHandle, spawn_local};
use tokio::time::{Instant, timeout};

use crate::clock::Clock;
use crate::net::addresses::{drop_everywhere, has_any};
use crate::net::fence::guard::Guard;
use crate::net::fence::guard_instructions::Instructions;
use crate::net::kernel_state::Kernel;
use crate::os::blocking;
use crate::os::launcher::Launcher;

/// Shortest time between two starts of a guard.
const RESTART_INTERVAL: Duration = Duration::from_millis(250);
/// A guard that is not replaced within this time is reported as missing.
const MISSING_AFTER: Duration = Duration::from_secs(1);
/// How soon monitoring the guard is tried again after that has failed.
const MONITOR_RETRY: Duration = Duration::from_secs(1);

/// How long the heartbeat thread waits for a guard whose socket is full, which takes thousands of new addresses.
const SEND_TIMEOUT: Duration = Duration::from_millis(25);

/// A guard process and the task that restarts it.
#[derive(Debug)]
pub(crate) struct GuardSupervisor {
    current: Rc<RefCell<Current>>,
    restarts: AbortHandle,
    /// The end of the lease that the guard was last told.
    lease_end: Option<time::Instant>,
}

impl GuardSupervisor {
    /// Takes over a guard that runs. To be called inside a `LocalSet` or a `LocalRuntime`.
    pub(crate) fn new(guard: Guard) -> Self {
        Self::with_launcher(guard, None)
    }

    /// The same for a daemon that cannot execute programs, and has its launcher start the replacements.
    pub(crate) fn with_launcher(guard: Guard, launcher: Option<Launcher>) -> Self {
        let current = Rc::new(RefCell::new(Current { launcher, ..Current::default() }));
        current.borrow_mut().adopt(guard);
        let restarts = spawn_local(restart_on_exit(Rc::downgrade(&current))).abort_handle();
        Self { current, restarts, lease_end: None }
    }

    /// Sets the addresses that are released if the daemon dies.
    pub(crate) fn hold(&self, public: Vec<IpAddr>) {
        let mut current = self.current.borrow_mut();
        current.public.clone_from(&public);
        current.tell(|guard| guard.hold_addresses(&public));
    }

    /// Whether the guard has ended, and its replacement fails or hangs.
    pub(crate) fn is_missing(&self) -> bool {
        let current = self.current.borrow();
        current.guard.is_none() && current.lost.is_some_and(|lost| lost.elapsed() >= MISSING_AFTER)
    }

    /// Changes the guard's instructions.
    pub(crate) fn instruct(&self, change: impl FnOnce(&mut Instructions)) {
        let mut current = self.current.borrow_mut();
        change(&mut current.instructions);
        let instructions = current.instructions.clone();
        current.tell(|guard| guard.instruct(&instructions));
    }

    /// Tells the guard when the lease ends, if that has changed.
    pub(crate) fn follow_lease(&mut self, clock: Clock, end: time::Instant) {
        if self.lease_end.replace(end) == Some(end) {
            return;
        }
        let (mut current, until) = (self.current.borrow_mut(), clock.boot_time(end));
        current.until = Some(until);
        current.tell(|guard| guard.hold_until(until));
    }

    /// The daemon ends: so does the guard, unless public addresses are left for it to remove.
    pub(crate) fn end(self) {
        self.restarts.abort();
        let Current { guard, public, .. } = self.current.take();
        let Some(guard) = guard else {
            // Its replacement has not started yet.
            let public = public.into_iter().collect();
            if let Err(error) = Kernel::open().and_then(|mut kernel| drop_everywhere(&mut kernel, &public)) {
                tracing::warn!(%error, "no guard process, and public addresses may be left");
            }
            return;
        };
        // If the kernel gives no list, the guard looks for itself.
        if has_any(guard.addresses()).unwrap_or(true) {
            tracing::warn!("public addresses are still on interfaces; guard process removes them");
            guard.dispatch();
        } else if let Err(error) = guard.farewell() {
            tracing::warn!(%error, "guard process was not told of the shutdown");
        }
    }
}

#[derive(Debug, Default)]
struct Current {
    guard: Option<Guard>,
    launcher: Option<Launcher>,
    public: Vec<IpAddr>,
    /// When they are to go, by the steady clock.
    until: Option<u64>,
    instructions: Instructions,
    /// When the last guard was discarded.
    lost: Option<Instant>,
    /// When the last restart was.
    restarted: Option<Instant>,
    /// Wakes the task that restarts it, when the guard has not responded.
    failed: Rc<Notify>,
}

impl Current {
    /// Where no guard runs, the next is told when it starts.
    fn tell(&mut self, say: impl FnOnce(&mut Guard) -> io::Result<()>) {
        if let Some(Err(error)) = self.guard.as_mut().map(say) {
            tracing::warn!(%error, "guard process does not respond; restarting");
            self.discard();
            self.failed.notify_one();
        }
    }

    fn discard(&mut self) {
        if let Some(guard) = self.guard.take() {
            guard.end_in_background();
            self.lost = Some(Instant::now());
        }
    }

    /// Uses a new guard, and tells it what has changed while it was starting.
    fn adopt(&mut self, guard: Guard) {
        self.guard = Some(guard);
        let (public, until, instructions) = (self.public.clone(), self.until, self.instructions.clone());
        self.tell(|guard| {
            guard.limit_waits(SEND_TIMEOUT)?;
            guard.hold_addresses(&public)?;
            guard.instruct(&instructions)?;
            until.map_or(Ok(()), |until| guard.hold_until(until))
        });
    }

    /// Waits until the guard exits; done at once where none runs.
    fn exited(&self) -> impl Future<Output = io::Result<()>> + use<> {
        let socket = self.guard.as_ref().map(Guard::socket);
        async { if let Some(socket) = socket { hung_up(socket?).await } else { Ok(()) } }
    }

    /// Time until another guard may be started.
    fn pause(&self) -> Duration {
        let left = |restarted: Instant| RESTART_INTERVAL.saturating_sub(restarted.elapsed());
        self.restarted.map_or(Duration::ZERO, left)
    }
}

/// Starts another guard when one exits or does not respond, for as long as the supervisor lives.
async fn restart_on_exit(supervised: Weak<RefCell<Current>>) {
    let mut is_failing = false;
    loop {
        let Some(now) = supervised.upgrade() else { return };
        let (was_running, exited) = (now.borrow().guard.is_some(), now.borrow().exited());
        let failed = Rc::clone(&now.borrow().failed);
        drop(now);
        let exited = tokio::select! {
            biased;
            () = failed.notified() => None,
            exited = exited => Some(exited),
        };
        match exited {
            None => {}
            Some(Err(error)) => {
                tracing::warn!(%error, "cannot monitor the guard process");
                if timeout(MONITOR_RETRY, failed.notified()).await.is_err() {
                    continue;
                }
            }
            Some(Ok(())) => {
                let Some(pause) = supervised.upgrade().map(|now| now.borrow().pause()) else { return };
                if was_running {
                    tracing::warn!("guard process exited; restarting");
                }
                // A message for the guard ends the pause.
                let _ = timeout(pause, failed.notified()).await;
            }
        }
        let restarted = restart(&supervised).await;
        let was_failing = std::mem::replace(&mut is_failing, restarted.is_err());
        if let (Err(error), false) = (restarted, was_failing) {
            tracing::error!(%error, "no guard process: public addresses stay if this daemon is killed");
        }
    }
}

/// Replaces the guard. Another thread starts it: loading the program can hang with its disk.
async fn restart(supervised: &Weak<RefCell<Current>>) -> io::Result<()> {
    let Some((public, launcher)) = supervised.upgrade().map(|now| {
        let mut now = now.borrow_mut();
        now.discard();
        now.restarted = Some(Instant::now());
        (now.public.clone(), now.launcher.clone())
    }) else {
        return Ok(());
    };
    let start = move || {
        let mut guard = launcher.as_ref().map_or_else(Guard::spawn, Guard::spawn_by)?;
        guard.hold_addresses(&public).map(|()| guard)
    };
    let guard = blocking::spawning_helper(start).await?;
    if let Some(now) = supervised.upgrade() {
        now.borrow_mut().adopt(guard);
    }
    Ok(())
}

/// Waits until the other end is closed. A guard sends nothing once it is ready.
async fn hung_up(socket: OwnedFd) -> io::Result<()> {
    // SAFETY: an `OwnedFd` is open until it is dropped, which `AsyncFd` does itself.
    let socket = unsafe { AsyncFd::register_with_interest(socket, Interest::READABLE)? };
    socket.readable().await.map(drop)
}
