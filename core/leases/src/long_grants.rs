//! How long a grant may be, and how long a node has to wait for grants that it does not know.
//!
//! A *grant* is a voter's commitment not to declare a peer's lease expired for some time. A node forgets its grants when it
//! restarts, so it begins with a *start-up silence* that lasts as long as the longest grant. That is the sum of:
//!
//! - `LONGEST`, the 700 ms that apply to every cluster;
//! - the *allowance*, which follows from this node's fence and number of addresses. `Timing::longest` is these two parts;
//! - the *extension* for a `timing` above 560 ms, which the caller passes to `extend_grants`. This file owns it.
//!
//! This file's part of the guarantee: a node gives no grant above `grant_limit`, which its next start-up silence covers.
//! `heartbeat/answers.rs` enforces that limit. The caller has to store the extension on disk before it raises the limit
//! here, and to pass it in again after a restart. There are three exceptions: the 30 s grants of `external.rs` and the
//! grants in a pair, on which no address's safety rests, and an allowance that has not been stored (step 5).
//!
//! # The caller's part
//!
//! The cluster machine carries out these steps, in its `quorum/grant_limit.rs` and `quorum/timing.rs`. The *limit* that it
//! stores is a failover time, from which it computes the extension.
//!
//! 1. A node with a long timing stores it as its *limit*. Only then does it give such grants, and offer them in its
//!    heartbeats.
//! 2. It uses the longest timing that it, a majority and every voter that is up offer, and 560 ms at least.
//! 3. After a change to a shorter timing it withdraws the offer at once. It lowers the stored limit when all longer
//!    grants have expired.
//! 4. The start-up silence covers the stored limit, the configured timing, and any limit that peers report meanwhile.
//!    So does the wait between two node lists.
//! 5. The *allowance* that the kernel fence and many addresses add to grants is stored with the limit, and waited out
//!    in the same way. Grants do not wait for that write, since a full disk would then be an outage. A failure is
//!    logged as `grant-limit-not-stored`.

use standin_base::time::{Duration, Instant};

use super::Leases;
use super::timing::{LONGEST, with_drift};

/// How far grants may exceed the usual limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Extension {
    /// The extension of the grants that this node gives.
    own: Duration,
    /// The extension of the grants that any node may have given. It is at least `own`.
    ///
    /// It decides how long this node waits, whereas `own` decides what it grants.
    any: Duration,
}

impl Leases {
    /// Lets this node give grants that exceed the usual limit by `own`, and makes it wait out grants that exceed it by
    /// `any`. It waits in a start-up silence that has not ended yet, in later ones, and between changes of the voters.
    ///
    /// After a restart the caller must pass at least the last `own` as `any`, before the first input.
    pub fn extend_grants(&mut self, now: Instant, own: Duration, any: Duration) {
        self.extension = Extension { own, any: any.max(own) };
        self.quarantine.extend(now, &self.timing, self.extension.any);
    }

    /// The longest grant that any node may have given.
    pub fn longest_grant(&self) -> Duration {
        self.timing.longest() + self.extension.any
    }

    /// How much the kernel fence and a large number of addresses add to the longest grant.
    pub fn grant_allowance(&self) -> Duration {
        Duration(self.timing.longest().0 - LONGEST.0)
    }

    /// The longest grant that this node gives.
    pub(super) fn grant_limit(&self) -> Duration {
        self.timing.longest() + self.extension.own
    }

    /// Whether a start-up silence that began now, with this extension, would cover all grants of this daemon and of the
    /// previous one. The caller may then store that extension in place of a longer one.
    pub fn grants_end_within(&self, now: Instant, extension: Duration) -> bool {
        // The grants of the previous daemon are unknown, and may run until the current silence ends.
        if self.quarantine.is_starting(now, &self.timing) {
            return false;
        }

        // Like each grant, a silence includes a margin for clock drift.
        let silence_end = now + with_drift(self.timing.longest() + extension);
        self.grants.last_expiry() <= silence_end
    }
}
