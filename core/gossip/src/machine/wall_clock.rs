//! The time of day, which nodes and clients are told, and our own clock.

use standin_base::time::Instant;

/// What to add to an [`Instant`] to have the time since 1970, in microseconds.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct WallClock(pub(super) i64);

impl WallClock {
    /// Milliseconds since 1970.
    pub(in super::super) fn millis(self, at: Instant) -> u64 {
        self.micros(at) / 1_000
    }

    /// Seconds since 1970, as far as 32 bits hold them.
    #[inline]
    pub(super) fn seconds(self, at: Instant) -> u32 {
        (self.micros(at) / 1_000_000) as u32
    }

    /// A time of day as our clock has it; `None` if it was before our clock began.
    pub(super) fn instant(self, seconds: u32) -> Option<Instant> {
        let micros = i64::from(seconds) * 1_000_000 - self.0;
        u64::try_from(micros).ok().map(Instant)
    }

    fn micros(self, at: Instant) -> u64 {
        u64::try_from((at.0 as i64).saturating_add(self.0)).unwrap_or_default()
    }
}
