//! Wakes the driver when a time of its clock has come.

#[cfg(not(madsim))]
use std::os::fd::{AsFd, AsRawFd, RawFd};

#[cfg(not(madsim))]
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
#[cfg(not(madsim))]
use standin_core::time::Duration;
use standin_core::time::Instant;
#[cfg(not(madsim))]
use tokio::io::{Interest, unix::AsyncFd};

use crate::clock::Clock;

/// The kernel's timer: tokio's timers wake the process twice for a time that is further away than 64 ms.
#[cfg(not(madsim))]
#[derive(Debug)]
struct Alarm(TimerFd);

#[cfg(not(madsim))]
impl AsRawFd for Alarm {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_fd().as_raw_fd()
    }
}

#[cfg(not(madsim))]
fn open() -> std::io::Result<AsyncFd<Alarm>> {
    let flags = TimerFlags::TFD_NONBLOCK | TimerFlags::TFD_CLOEXEC;
    let alarm = Alarm(TimerFd::new(ClockId::CLOCK_BOOTTIME, flags)?);
    // SAFETY: the alarm owns its descriptor, gives out no other, and closes it only when dropped.
    Ok(unsafe { AsyncFd::register_with_interest(alarm, Interest::READABLE)? })
}

#[derive(Debug)]
pub(crate) struct Timer {
    clock: Clock,
    /// None if the kernel gives none.
    #[cfg(not(madsim))]
    alarm: Option<AsyncFd<Alarm>>,
    /// What the alarm is set for.
    #[cfg(not(madsim))]
    set_for: Option<Instant>,
}

impl Timer {
    /// Within a runtime.
    pub(crate) fn new(clock: Clock) -> Self {
        Self {
            clock,
            #[cfg(not(madsim))]
            alarm: open().ok(),
            #[cfg(not(madsim))]
            set_for: None,
        }
    }

    /// Sleeps until then; for ever without a time.
    pub(crate) async fn until(&mut self, due: Option<Instant>) {
        let Some(due) = due else { return std::future::pending().await };
        while let Some(left) = self.clock.sleep_until(due) {
            #[cfg(not(madsim))]
            if self.alarm(due, left).await.is_some() {
                continue;
            }
            tokio::time::sleep(std::time::Duration::from_micros(left.as_micros())).await;
        }
    }

    /// None if it cannot be set.
    #[cfg(not(madsim))]
    async fn alarm(&mut self, due: Instant, left: Duration) -> Option<()> {
        let alarm = self.alarm.as_ref()?;
        if self.set_for != Some(due) {
            let left = std::time::Duration::from_micros(left.as_micros());
            alarm.get_ref().0.set(Expiration::OneShot(left.into()), TimerSetTimeFlags::empty()).ok()?;
            self.set_for = Some(due);
        }
        alarm.readable().await.ok()?.clear_ready();
        self.set_for = None;
        Some(())
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn it_wakes_when_the_time_has_come_however_often_that_changes() {
        let clock = Clock::start_steady();
        let mut timer = Timer::new(clock);
        let in_millis = |millis| Some(clock.now() + Duration::from_millis(millis));
        // The steady clock may step back by this.
        let has_come = |due| Some(clock.now() + Duration::from_micros(50)) >= due;
        for _ in 0..3 {
            let (soon, late) = (in_millis(20), in_millis(3_600_000));
            // Given up while another event comes first.
            for due in [late, soon, late] {
                tokio::select! {
                    biased;
                    () = timer.until(due) => assert!(has_come(due), "it is early"),
                    () = tokio::task::yield_now() => {}
                }
            }
            // The alarm rings for a time that is wanted no more.
            timer.until(soon).await;
            assert!(has_come(soon));
        }
    }
}
