//! The only clock: boot time, which counts suspend, as the core's [`Instant`].
//!
//! A time daemon that corrects the time of day bends boot time too, chrony by up to 8 %. Leases allow 1 %, so they
//! go by a steady clock: the raw one, which nothing bends, and the time suspended.

use std::sync::LazyLock;

use nix::time::{ClockId, clock_gettime};
use standin_core::time::{Duration, Instant};

/// Time since the driver began, in microseconds.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    /// What the clock showed at the beginning.
    began: u64,
    /// This is the steady clock, and not boot time.
    steady: bool,
    /// How far boot time was ahead of the time awake when last looked at.
    slept: u64,
    /// From [`Instant`] to 1970, when last looked at.
    offset: i64,
}

/// A time of day that moved by less than this has drifted, and was not set.
const SET_MIN: u64 = 1_000;

/// A suspend shorter than this is none.
const SLEEP_MIN: u64 = 100_000;

/// Reading the time suspended takes less than this, in microseconds, unless something came in between.
const READING_MAX: u64 = 50;

/// Where clocks are slow to read (30 us each, on some virtual machines) the best of so many readings has to do.
const READINGS: u32 = 4;

/// The steady clock, in microseconds: the same for every process of this host.
pub(crate) fn steady_now() -> u64 {
    let raw = read(ClockId::CLOCK_MONOTONIC_RAW);
    let (mut shortest, mut suspended) = (u64::MAX, 0);
    for _ in 0..READINGS {
        let before = read(ClockId::CLOCK_MONOTONIC);
        let boot = read(ClockId::CLOCK_BOOTTIME);
        // A pause between the two readings would count as suspended.
        let took = read(ClockId::CLOCK_MONOTONIC) - before;
        if took < shortest {
            (shortest, suspended) = (took, suspended_between(boot, before));
        }
        if took <= READING_MAX {
            break;
        }
    }
    raw + suspended
}

/// The time suspended, plus a constant, from readings of boot time and of the time awake. A time namespace can set the former
/// behind the latter, which would hide every suspend that is shorter than the difference.
fn suspended_between(boot: u64, awake: u64) -> u64 {
    static BOOT_LAG: LazyLock<u64> =
        LazyLock::new(|| boot_lag(&std::fs::read_to_string("/proc/self/timens_offsets").unwrap_or_default()));
    (boot + *BOOT_LAG).saturating_sub(awake)
}

/// By how many microseconds the `offsets` of a time namespace set boot time behind the time awake.
fn boot_lag(offsets: &str) -> u64 {
    let offset = |clock: &str| {
        let mut numbers = offsets.lines().find_map(|line| line.strip_prefix(clock))?.split_whitespace();
        let mut next = || numbers.next()?.parse::<i64>().ok();
        Some(next()? * 1_000_000 + next()? / 1_000)
    };
    u64::try_from(offset("monotonic").unwrap_or(0) - offset("boottime").unwrap_or(0)).unwrap_or(0)
}

pub(crate) fn read(clock: ClockId) -> u64 {
    // These clocks exist on every kernel we run on; a failure would be a kernel without time.
    let now = clock_gettime(clock).expect("the kernel has this clock");
    now.tv_sec() as u64 * 1_000_000 + now.tv_nsec() as u64 / 1_000
}

/// A tenth less, but for times so short that a bent clock is only some milliseconds wrong about them.
pub(crate) fn a_tenth_early(left: Duration) -> Duration {
    const SHORT: u64 = 110_000;
    if left.as_micros() <= SHORT { left } else { Duration::from_micros(left.as_micros() / 10 * 9) }
}

impl Clock {
    /// Begins now.
    #[must_use]
    pub fn start() -> Self {
        Self::begin(false)
    }

    /// Begins now, and goes by the clock that no time daemon bends.
    #[must_use]
    pub fn start_steady() -> Self {
        Self::begin(true)
    }

    fn begin(steady: bool) -> Self {
        let mut clock = Self { began: 0, steady, slept: 0, offset: 0 };
        clock.began = clock.read();
        clock.slept = suspended_between(read(ClockId::CLOCK_BOOTTIME), read(ClockId::CLOCK_MONOTONIC));
        clock.offset = clock.offset_now();
        clock
    }

    fn read(&self) -> u64 {
        if self.steady { steady_now() } else { read(ClockId::CLOCK_BOOTTIME) }
    }

    /// How long it has run.
    #[must_use]
    pub fn now(&self) -> Instant {
        Instant(self.read().saturating_sub(self.began))
    }

    /// How long to sleep until a time of this clock before looking at it again; none if it has come. Sleep goes by
    /// a clock that may be bent: the steady one is looked at again a tenth early.
    #[must_use]
    pub fn sleep_until(&self, at: Instant) -> Option<Duration> {
        let left = at.since(self.now());
        if left == Duration::ZERO {
            return None;
        }
        Some(if self.steady { a_tenth_early(left) } else { left })
    }

    /// An [`Instant`] as this clock has it for every process of this host, in microseconds.
    #[must_use]
    pub const fn boot_time(&self, at: Instant) -> u64 {
        self.began.saturating_add(at.0)
    }

    /// When this time comes by boot time, which programs in the kernel have too, in nanoseconds. A time daemon
    /// may bend that one meanwhile: to be asked anew when a lease is renewed.
    #[must_use]
    pub fn kernel_deadline(&self, at: Instant) -> u64 {
        if at == Instant::NEVER {
            return u64::MAX;
        }
        // Read first: after a pause between the two the deadline is too early, not too late.
        let boot = read(ClockId::CLOCK_BOOTTIME);
        (boot + at.since(self.now()).as_micros()) * 1_000
    }

    fn offset_now(&self) -> i64 {
        read(ClockId::CLOCK_REALTIME) as i64 - self.now().0 as i64
    }

    /// What to add to an [`Instant`] for microseconds since 1970.
    #[must_use]
    pub const fn offset(&self) -> i64 {
        self.offset
    }

    /// The new [`offset`](Self::offset), if the clock was set since this was last asked.
    pub fn take_change(&mut self) -> Option<i64> {
        let offset = self.offset_now();
        let moved = offset.abs_diff(self.offset) >= SET_MIN;
        self.offset = offset;
        moved.then_some(offset)
    }

    /// How long the host was suspended since this was last asked, if it was.
    pub fn woke(&mut self) -> Option<Duration> {
        let asleep = suspended_between(read(ClockId::CLOCK_BOOTTIME), read(ClockId::CLOCK_MONOTONIC));
        let slept = asleep.saturating_sub(self.slept);
        self.slept = asleep;
        (slept >= SLEEP_MIN).then_some(Duration::from_micros(slept))
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    /// A result, and the boot times between which it was made: the thread may stand still anywhere.
    fn between<T>(make: impl FnOnce() -> T) -> (u64, T, u64) {
        (read(ClockId::CLOCK_BOOTTIME), make(), read(ClockId::CLOCK_BOOTTIME))
    }

    #[test]
    fn only_a_boot_time_that_is_set_behind_lags() {
        assert_eq!(
            boot_lag("monotonic           1         0\nboottime          -60 500000000\n"),
            60_500_000
        );
        assert_eq!([boot_lag("monotonic 0 0\nboottime 3600 0\n"), boot_lag("")], [0, 0]);
    }

    #[test]
    fn the_steady_clock_runs_beside_boot_time() {
        let (first, clock, started) = between(Clock::start_steady);
        std::thread::sleep(std::time::Duration::from_millis(50));
        let (woke, Instant(steady), last) = between(|| clock.now());
        let boot = (woke - started) / 10 * 9..=(last - first) / 10 * 11;
        assert!(boot.contains(&steady), "{steady} us for {boot:?}");
    }

    #[test]
    fn the_kernel_is_told_what_is_left_by_the_steady_clock() {
        let (clock, hour) = (Clock::start_steady(), Duration::from_secs(3_600));
        let (first, end, decided) = between(|| clock.now() + hour);
        std::thread::sleep(std::time::Duration::from_millis(100));
        let (asked, deadline, last) = between(|| clock.kernel_deadline(end) / 1_000 - hour.as_micros());
        let bent = (last - first) / 10;
        let expected = first - (last - asked) - bent..=decided + bent;
        assert!(expected.contains(&deadline), "{deadline} us for {expected:?}");
        assert_eq!(clock.kernel_deadline(Instant::NEVER), u64::MAX);
        assert!(clock.kernel_deadline(Instant::START) <= read(ClockId::CLOCK_BOOTTIME) * 1_000 + 1_000);
    }

    #[test]
    fn the_steady_clock_is_looked_at_again_a_tenth_early() {
        let clock = Clock::start_steady();
        let sleep = clock.sleep_until(clock.now() + Duration::from_secs(10)).unwrap();
        assert!(sleep <= Duration::from_secs(9), "{sleep:?}");
        let past = clock.now();
        // The steady clock may step back by some microseconds.
        std::thread::sleep(std::time::Duration::from_millis(1));
        assert_eq!(clock.sleep_until(past), None);
    }
}
