//! A value that counts how often it was open to change.

use core::ops::{Deref, DerefMut};

/// Each mutable access counts, whatever comes of it, so that no change goes unseen.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Tracked<T> {
    value: T,
    accesses: u64,
}

impl<T> Tracked<T> {
    pub(super) const fn accesses(&self) -> u64 {
        self.accesses
    }
}

impl<T> Deref for Tracked<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> DerefMut for Tracked<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.accesses = self.accesses.wrapping_add(1);
        &mut self.value
    }
}
