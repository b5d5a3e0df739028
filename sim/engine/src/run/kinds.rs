//! Counts a run's events by kind.

use crate::check::SOMETIMES;
use crate::interned::interned;

/// The kinds of a machine's notices; or, if they are named at run time, in the order of their first events.
pub(super) struct Kinds(Vec<(&'static str, u64)>);

impl Kinds {
    pub(super) fn new(names: &[&'static str]) -> Self {
        Self(names.iter().map(|name| (*name, 0)).collect())
    }

    pub(super) fn place(&self, name: &str) -> Option<usize> {
        self.0.iter().position(|(known, _)| *known == name)
    }

    /// Counts an event, and returns the place of its kind.
    pub(super) fn count(&mut self, place: usize) -> usize {
        self.0[place].1 += 1;
        place
    }

    /// The same by the name of its kind, which may be new.
    pub(super) fn count_named(&mut self, name: &str) -> usize {
        let place = self.place(name).unwrap_or_else(|| {
            self.0.push((interned(name), 0));
            self.0.len() - 1
        });
        self.count(place)
    }

    /// The counts, followed by the "sometimes" assertions, which campaigns add up in the same way.
    pub(super) fn finish(
        mut self,
        sometimes: impl Iterator<Item = (&'static str, bool)>,
    ) -> Vec<(&'static str, u64)> {
        self.0.extend(
            sometimes.map(|(name, reached)| (interned(&format!("{SOMETIMES}{name}")), reached.into())),
        );
        self.0
    }
}
