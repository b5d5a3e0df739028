//! Stores how long this node's grants may be, so that its next start can wait them out.
//!
//! A *grant* is a voter's promise not to declare a peer's lease expired for some time. A voter that restarts has forgotten its
//! grants, so it stays silent until all have expired. That *start-up silence* must outlast every grant of the last run,
//! whatever the configuration says now, or an address could be reassigned while its holder still serves it.
//!
//! - The *limit* is the longest failover time for which this node gives grants. Zero stands for all those that the usual
//!   silence covers. A higher limit is stored before it is used, and a lower one only once the longer grants have expired.
//! - The *allowance* is what the kernel fence and many addresses add to grants. It is stored with the limit, but grants do not
//!   wait for that: there is no shorter timing to fall back on, so a full disk would be an outage.
//!
//! A limit is a failover time, as in the option `timing`. Its *extension* is the same thing in the unit that the leases need:
//! by how much its grants exceed `LONGEST`, the usual longest grant. The allowance comes on top of that.
//! `FAILOVER_WITHIN_LONGEST` is the longest failover time that needs no extension.
//!
//! `Pace` (`timing.rs`) owns the `GrantLimit`. It calls `configure` and then `poll`, and `written` when the host has finished
//! the job. `Advertised` (`transport/heartbeat.rs`) is what heartbeats carry: peers may use timings up to `offered`, and must
//! allow for running grants up to `granted`.

use alloc::vec::Vec;

use standin_base::host::FileError;
use standin_base::time::{Duration, Instant};
use standin_leases::timing::{FAILOVER_WITHIN_LONGEST, LONGEST, Timing};

use crate::api::config::TimingProfile;
use crate::api::host::Job;
use crate::api::notice::Notice;
use crate::context::{Context, Purpose};
use crate::transport::datagram;
use crate::transport::heartbeat::Advertised;

/// The tag of the heartbeat's field.
const TAG: u8 = 8;
/// The pause after a failed write.
const RETRY: Duration = Duration::from_secs(1);
/// Keeps a damaged file from silencing a node for ever.
const ALLOWANCE_MAX: Duration = Duration::from_secs(60);

impl Advertised {
    /// Appends the field to a heartbeat, unless both limits are zero. It is two little-endian u32 of microseconds.
    pub(crate) fn put(self, fields: &mut Vec<u8>) {
        if self != Self::default() {
            let both = self.offered.0 | (self.granted.0 << 32);
            datagram::put_field(fields, TAG, &both.to_le_bytes());
        }
    }

    /// Finds the field among a heartbeat's tagged fields. Without it, both limits are zero.
    pub(crate) fn from_fields(fields: &[u8]) -> Self {
        let bytes = datagram::field(fields, TAG).and_then(<[u8]>::first_chunk);
        let both = bytes.map_or(0, |bytes| u64::from_le_bytes(*bytes));
        Self { offered: limit_for(Duration(both & 0xffff_ffff)), granted: limit_for(Duration(both >> 32)) }
    }
}

/// The content of the file on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct StoredLimit {
    pub(super) limit: Duration,
    pub(super) allowance: Duration,
}

/// This node's limit and allowance, and the state of their storage.
///
/// `active` follows `wanted`, and `stored_allowance` follows `allowance`. Each falls when a write starts, and rises only when
/// one has succeeded.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct GrantLimit {
    /// The limit that the configuration needs.
    wanted: Duration,
    /// The limit in use. It is never more than the disk has, or may have after a write in flight.
    active: Duration,
    /// The allowance that this node's grants need.
    allowance: Duration,
    /// The allowance on disk, or that of a write in flight if that is lower.
    stored_allowance: Duration,
    /// The write in flight.
    writing: Option<StoredLimit>,
    /// When to try again, if the last write has failed.
    retry_at: Option<Instant>,
}

impl GrantLimit {
    /// Starts with what the last run has stored.
    pub(super) fn new(stored: StoredLimit) -> Self {
        Self {
            wanted: Duration::ZERO,
            active: limit_for(stored.limit),
            allowance: Duration::ZERO,
            stored_allowance: stored.allowance.min(ALLOWANCE_MAX),
            writing: None,
            retry_at: None,
        }
    }

    /// Sets the limit and the allowance that [`poll`](Self::poll) works towards.
    pub(crate) fn configure(&mut self, profile: TimingProfile, allowance: Duration) {
        self.allowance = allowance;
        self.wanted =
            if let TimingProfile::Failover(time) = profile { limit_for(time) } else { Duration::ZERO };
    }

    pub(crate) const fn wanted(&self) -> Duration {
        self.wanted
    }

    /// How far the allowance of the last run exceeds the present one, until its grants have expired.
    pub(super) const fn former_allowance(&self) -> Duration {
        Duration(self.stored_allowance.0.saturating_sub(self.allowance.0))
    }

    /// Whether there is no long timing to agree on, and nothing to store. `allowance` is the one that the leases need now.
    pub(super) fn is_idle(&self, allowance: Duration) -> bool {
        let has_long_timing = self.wanted > Duration::ZERO || self.active > Duration::ZERO;
        !has_long_timing && allowance == self.stored_allowance && self.retry_at.is_none()
    }

    /// What this node's heartbeats report about its limit.
    pub(super) fn advertised(&self) -> Advertised {
        // A limit that is about to fall is no longer offered, so that the peers stop requesting such grants.
        Advertised { offered: self.wanted.min(self.active), granted: self.active }
    }

    /// Starts a write if the limit or the allowance is to change.
    ///
    /// `covers_running_grants` says whether the start-up silence for a given limit would outlast the grants that are running.
    pub(crate) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        covers_running_grants: impl FnOnce(Duration) -> bool,
    ) {
        let current = StoredLimit { limit: self.active, allowance: self.stored_allowance };
        let mut target = StoredLimit { limit: self.wanted, allowance: self.allowance };

        // Neither value may fall while longer grants are running, because a restart would then not wait for those.
        let would_fall = target.limit < current.limit || target.allowance < current.allowance;
        if would_fall && !covers_running_grants(target.limit) {
            target.limit = target.limit.max(current.limit);
            target.allowance = target.allowance.max(current.allowance);
        }

        // A lower limit is active before it is stored, so only `retry_at` shows that the disk still has the old one.
        let needs_write = target != current || self.retry_at.is_some();
        let may_write = self.writing.is_none() && self.retry_at.is_none_or(|retry_at| cx.now >= retry_at);
        if !needs_write || !may_write {
            return;
        }

        // During the write the disk may have either value, so this node relies on the lower one.
        self.active = current.limit.min(target.limit);
        self.stored_allowance = current.allowance.min(target.allowance);
        self.writing = Some(target);
        cx.start(
            Purpose::StoreGrantLimit,
            Job::StoreGrantLimit { limit: target.limit, allowance: target.allowance },
        );
    }

    /// Handles the result of the write in flight.
    pub(crate) fn written(&mut self, cx: &mut Context<'_>, result: Result<(), FileError>) {
        let Some(written) = self.writing.take() else { return };

        match result {
            Ok(()) => {
                self.active = written.limit;
                self.stored_allowance = written.allowance;
                self.retry_at = None;
            }
            Err(error) => {
                let is_first_failure = self.retry_at.is_none();
                self.retry_at = Some(cx.now + RETRY);

                // A failure to lower the values only makes the next start-up silence longer than necessary.
                let was_to_rise = written.limit > self.active || written.allowance > self.stored_allowance;
                if is_first_failure && was_to_rise {
                    cx.notice(Notice::GrantLimitNotStored { error });
                }
            }
        }
    }
}

/// The limit that a failover time needs: zero if the usual silence covers it.
fn limit_for(failover: Duration) -> Duration {
    if failover > FAILOVER_WITHIN_LONGEST { failover.min(Timing::FAILOVER_MAX) } else { Duration::ZERO }
}

/// How far the grants under a limit exceed the usual ones, with any fence.
pub(super) fn extension(limit: Duration) -> Duration {
    Duration(Timing::for_failover(limit).requested().0.saturating_sub(LONGEST.0))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_limit_survives_the_heartbeat(offered in 0_u64..6_000_000, granted in 0_u64..6_000_000) {
            let advertised =
                Advertised { offered: limit_for(Duration(offered)), granted: limit_for(Duration(granted)) };
            let mut fields = Vec::new();
            advertised.put(&mut fields);
            prop_assert_eq!(Advertised::from_fields(&fields), advertised);
        }

        #[test]
        fn no_field_advertises_more_than_the_longest_failover_time(noise: Vec<u8>) {
            let fields = [&[TAG, 8], &noise[..]].concat();
            prop_assert!(Advertised::from_fields(&fields).granted <= Timing::FAILOVER_MAX);
        }
    }
}
