//! What a part has changed, and the one place that marks the reports as outdated.

/// Which reports a change affects. A part returns this, and the node passes it to [`ChangeTracker::record`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[must_use = "the reports stay outdated unless the change is recorded"]
pub(crate) struct Changed(u8);

impl Changed {
    pub(crate) const NOTHING: Self = Self(0);
    /// Something that `standin status` shows.
    pub(crate) const STATUS: Self = Self(0b001);
    /// The state or the details that this node sends to its peers.
    pub(crate) const STATE: Self = Self(0b010);
    /// The addresses that this node offers to serve. It includes [`STATE`](Self::STATE).
    pub(crate) const OFFERS: Self = Self(0b110);

    #[inline]
    pub(crate) const fn when(self, condition: bool) -> Self {
        if condition { self } else { Self::NOTHING }
    }

    #[inline]
    pub(crate) const fn and(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    #[inline]
    pub(crate) const fn includes(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }
}

/// Collects the changes of all parts.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct ChangeTracker {
    revision: u64,
    unreported: Changed,
}

impl ChangeTracker {
    #[inline]
    pub(crate) const fn record(&mut self, changed: Changed) {
        self.revision += changed.includes(Changed::STATUS) as u64;
        self.unreported = self.unreported.and(changed);
    }

    /// Grows whenever the status has changed.
    #[inline]
    pub(crate) const fn revision(&self) -> u64 {
        self.revision
    }

    /// Whether the peers have yet to be told of a change.
    #[inline]
    pub(crate) const fn has_unreported(&self) -> bool {
        self.unreported.includes(Changed::STATE)
    }

    #[inline]
    pub(crate) fn take_unreported(&mut self) -> Changed {
        core::mem::take(&mut self.unreported)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_of_the_status_raises_the_revision() {
        let mut tracker = ChangeTracker::default();
        tracker.record(Changed::OFFERS.and(Changed::STATUS.when(false)));
        assert_eq!(tracker.revision(), 0);
        tracker.record(Changed::STATUS);
        assert_eq!(tracker.revision(), 1);
    }

    #[test]
    fn changed_offers_are_reported_once() {
        let mut tracker = ChangeTracker::default();
        tracker.record(Changed::STATUS);
        assert!(!tracker.has_unreported());
        tracker.record(Changed::OFFERS);
        assert!(tracker.has_unreported());
        assert!(tracker.take_unreported().includes(Changed::OFFERS));
        assert!(!tracker.has_unreported());
    }
}
