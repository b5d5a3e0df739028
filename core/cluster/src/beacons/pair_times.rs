//! The intervals of the [pair rule](super::pair_rule), which follow from the cluster's timing.
//!
//! A *grant* is the longest time for which a node may serve without renewing its lease. A node acquires an address either
//! with *consent*, which is the partner's echo of a recent heartbeat, or after a *notice*, during which its beacons want the
//! address and nothing objects.
//!
//! An echoed heartbeat blocks its addresses at the partner for one grant. Consent must expire at least one notice before
//! that, so that this node's beacons continue the block in time.
//!
//! Of the cluster's `Timing`, `lease` is the length of a lease, which is shorter than the grant, and `retry` is the
//! interval at which a lost message is repeated. `Duration` and `Instant` count microseconds.

use standin_base::time::{Duration, Instant};
use standin_leases::timing::Timing;

/// The notice at `timing = "normal"` and slower timings. Faster timings shorten it in proportion to their lease.
pub(super) const NOTICE: Duration = Duration::from_millis(100);

/// The intervals of the rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Times {
    /// This node's grant.
    pub grant: Duration,
    /// How long beacons must want an address before it is acquired; zero without beacons.
    pub notice: Duration,
    /// The interval between beacons during a notice.
    pub repeat: Duration,
    /// For how long after a heartbeat was sent its echo counts. This and the notice add up to less than the grant.
    pub consent: Duration,
}

impl Times {
    /// The intervals of a node that has opened a link for beacons.
    pub(super) fn with_beacons(timing: &Timing) -> Self {
        let scaled_notice = Duration(NOTICE.0 * timing.lease.0 / Timing::NORMAL.lease.0);
        Self { notice: NOTICE.min(scaled_notice), ..Self::without_beacons(timing) }
    }

    /// The intervals of a node that sends no beacons, and so has no notice to wait for.
    pub(super) fn without_beacons(timing: &Timing) -> Self {
        Self {
            grant: timing.grant(),
            notice: Duration::ZERO,
            repeat: timing.retry.min(Timing::NORMAL.retry),
            // The notice has to fit into the last fifth of the lease and the rest of the grant: see the header.
            consent: Duration(timing.lease.0 * 4 / 5),
        }
    }

    pub(super) fn has_beacons(&self) -> bool {
        self.notice > Duration::ZERO
    }

    /// When a notice has to begin in order to be over by `end`, with one interval between beacons to spare.
    pub(super) const fn notice_start(&self, end: Instant) -> Instant {
        Instant(end.0.saturating_sub(self.notice.0 + self.repeat.0))
    }
}
