//! The values of `[recorder]`, and the default size of the ring.

use std::ops::RangeInclusive;

/// The sizes of the ring if the file sets none.
const DEFAULT_SIZES: RangeInclusive<u64> = 3 << 20..=8 << 20;

/// The options of `[recorder]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecorderOptions {
    /// Whether the daemon records its inputs.
    pub enabled: bool,
    /// The size of the ring in bytes.
    pub ring_size: u64,
    /// The most bytes of all stored incidents together.
    pub disk_size: u64,
    /// Whether the file sets `ring-size`. Otherwise the size follows the number of addresses.
    pub(super) has_fixed_size: bool,
}

impl Default for RecorderOptions {
    fn default() -> Self {
        Self { enabled: true, ring_size: *DEFAULT_SIZES.start(), disk_size: 64 << 20, has_fixed_size: false }
    }
}

impl RecorderOptions {
    /// Sets the default size for so many addresses. A snapshot needs about 110 bytes for each, and may take an eighth of the ring.
    pub(super) fn fit_to(&mut self, addresses: usize) {
        if !self.has_fixed_size {
            let size = DEFAULT_SIZES.start() + ((addresses as u64 / 1_000) << 20);
            self.ring_size = size.min(*DEFAULT_SIZES.end());
        }
    }

    /// Whether the file changes none of them.
    pub(crate) fn is_default(&self) -> bool {
        *self == Self { ring_size: self.ring_size, ..Self::default() }
    }

    /// Whether a ring of this size does without a restart. A default ring grows at a reload, and never shrinks.
    pub(crate) fn accepts(&self, ring_size: u64) -> bool {
        ring_size == self.ring_size || !self.has_fixed_size && DEFAULT_SIZES.contains(&ring_size)
    }
}
