//! Simulated time, which no host's clock shows exactly.

use std::fmt;
use std::ops::{Add, AddAssign};

use standin_base::time::Duration;

/// What a right clock on the wall shows when a run begins, in microseconds since 1970: the
/// first of January 2026, midnight UTC.
pub const EPOCH: i64 = 1_767_225_600_000_000;

/// A point in simulated time, in microseconds since the run began.
///
/// Not the [`Instant`](standin_base::time::Instant) of any host: their clocks may run fast, slow or jump.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
pub struct Moment(pub u64);

impl Moment {
    /// The beginning of the run.
    pub const START: Self = Self(0);
    /// After everything.
    pub const NEVER: Self = Self(u64::MAX);

    /// How long after `earlier` this is; zero if it is not after it.
    #[must_use]
    #[inline]
    pub const fn since(self, earlier: Self) -> Duration {
        Duration(self.0.saturating_sub(earlier.0))
    }
}

/// For other programs: a span as microseconds.
///
/// # Errors
/// The serializer's own.
pub fn micros<S: serde::Serializer>(span: &Duration, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_u64(span.as_micros())
}

/// What [`micros`] wrote.
///
/// # Errors
/// The deserializer's own.
pub fn from_micros<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
    serde::Deserialize::deserialize(from).map(Duration::from_micros)
}

/// [`micros`], or nothing.
///
/// # Errors
/// The serializer's own.
pub fn micros_if<S: serde::Serializer>(span: &Option<Duration>, to: S) -> Result<S::Ok, S::Error> {
    serde::Serialize::serialize(&span.map(Duration::as_micros), to)
}

impl Add<Duration> for Moment {
    type Output = Self;
    #[inline]
    fn add(self, span: Duration) -> Self {
        Self(self.0.saturating_add(span.0))
    }
}

impl AddAssign<Duration> for Moment {
    #[inline]
    fn add_assign(&mut self, span: Duration) {
        *self = *self + span;
    }
}

/// Seconds with microseconds: `27.100000`.
impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:06}", self.0 / 1_000_000, self.0 % 1_000_000)
    }
}
