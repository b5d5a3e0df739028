//! Values that remember when they changed.

use standin_base::time::Duration;
use standin_sim_engine::world::time::Moment;

/// A value, and since when it has been so.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Since<T> {
    pub(crate) value: T,
    pub(crate) since: Moment,
}

impl<T: PartialEq> Since<T> {
    /// Returns whether the value has changed.
    pub(crate) fn set(&mut self, now: Moment, value: T) -> bool {
        let differs = self.value != value;
        if differs {
            *self = Self { value, since: now };
        }
        differs
    }

    /// Whether it has had this value ever since `from`.
    pub(crate) fn was(&self, value: T, from: Moment) -> bool {
        self.value == value && self.since <= from
    }
}

/// An effect that lasts as long as its cause, and a while longer.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Lingering {
    until: Moment,
}

impl Lingering {
    pub(crate) fn update(&mut self, now: Moment, caused: bool, aftermath: Duration) {
        if caused {
            self.until = Moment::NEVER;
        } else if self.until == Moment::NEVER {
            self.until = now + aftermath;
        }
    }

    /// Whether it has applied at any time since `from`.
    pub(crate) fn applies(self, from: Moment) -> bool {
        from < self.until
    }
}

/// The moment so long before `now`, unless the run is younger.
pub(crate) fn before(now: Moment, span: Duration) -> Option<Moment> {
    now.0.checked_sub(span.0).map(Moment)
}
