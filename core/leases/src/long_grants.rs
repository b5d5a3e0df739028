//! Grants that are longer than [`Timing::longest`](super::timing::Timing::longest), for long failover times.
//!
//! A node forgets its grants when it restarts, so it may give long ones only if its next start will wait them out. The
//! caller ensures that, by storing the limit before it raises it here.

use standin_base::time::{Duration, Instant};

use super::Leases;
use super::timing::{LONGEST, with_drift};

/// How far grants may exceed the usual limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Extension {
    /// Those that this node gives.
    own: Duration,
    /// Those that any node may have given.
    any: Duration,
}

impl Leases {
    /// Lets this node give grants that exceed the usual limit by `own`, and makes it wait out grants that exceed it by
    /// `any`: in a start-up silence that has not ended yet, in later ones, and between changes of the voters.
    ///
    /// After a restart the caller must pass at least the last `own` as `any`, before the first input.
    pub fn extend_grants(&mut self, now: Instant, own: Duration, any: Duration) {
        self.extension = Extension { own, any: any.max(own) };
        self.quarantine.extend(now, &self.timing, self.extension.any);
    }

    /// The longest grant that any node may have given.
    #[doc(hidden, alias = "internal")]
    pub fn longest_grant(&self) -> Duration {
        self.timing.longest() + self.extension.any
    }

    /// What the kernel fence and many addresses add to the longest grant.
    #[doc(hidden, alias = "internal")]
    pub fn grant_allowance(&self) -> Duration {
        Duration(self.timing.longest().0 - LONGEST.0)
    }

    /// The longest grant that this node gives.
    pub(super) fn grant_limit(&self) -> Duration {
        self.timing.longest() + self.extension.own
    }

    /// Whether a start-up silence with this extension would cover all grants of this node, and of its last run.
    #[doc(hidden, alias = "internal")]
    pub fn grants_end_within(&self, now: Instant, extension: Duration) -> bool {
        let covered = now + with_drift(self.timing.longest() + extension);
        !self.quarantine.is_starting(now, &self.timing) && self.grants.last_expiry() <= covered
    }
}
