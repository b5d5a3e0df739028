//! The longest timing for which this node gives grants.
//!
//! The start-up silence must outlast every grant of the last run, whatever the file says now. So the limit is stored before
//! it rises, and falls only once the longer grants have expired. Limits are failover times; zero stands for all those that
//! the usual silence covers.
//!
//! The *allowance* is what the kernel fence and many addresses add to grants. It is stored with the limit, but grants do not wait
//! for that: there is no shorter timing to fall back on, so a full disk would be an outage.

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
    /// Appends the field, two u32 of microseconds, unless both are zero.
    pub(crate) fn put(self, fields: &mut Vec<u8>) {
        if self != Self::default() {
            datagram::put_field(fields, TAG, &(self.offered.0 | self.granted.0 << 32).to_le_bytes());
        }
    }

    /// Finds the field among a heartbeat's tagged fields.
    pub(crate) fn of(fields: &[u8]) -> Self {
        let both = datagram::field(fields, TAG)
            .and_then(<[u8]>::first_chunk)
            .map_or(0, |all| u64::from_le_bytes(*all));
        Self { offered: limit(Duration(both & 0xffff_ffff)), granted: limit(Duration(both >> 32)) }
    }
}

/// This node's limit, and its storage.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct GrantLimit {
    /// What the configuration needs.
    wanted: Duration,
    /// Never more than the disk has, or may have after a write in flight.
    active: Duration,
    /// The allowance that this node's grants need, and the one on disk.
    allowance: Duration,
    stored_allowance: Duration,
    /// The limit and the allowance of the write in flight.
    writing: Option<(Duration, Duration)>,
    /// When to try again, if the last write has failed.
    retry_at: Option<Instant>,
}

impl GrantLimit {
    pub(crate) fn new((stored, allowance): (Duration, Duration)) -> Self {
        Self {
            wanted: Duration::ZERO,
            active: limit(stored),
            allowance: Duration::ZERO,
            stored_allowance: allowance.min(ALLOWANCE_MAX),
            writing: None,
            retry_at: None,
        }
    }

    pub(crate) fn configure(&mut self, profile: TimingProfile, allowance: Duration) {
        self.allowance = allowance;
        self.wanted = if let TimingProfile::Failover(time) = profile { limit(time) } else { Duration::ZERO };
    }

    pub(crate) const fn wanted(&self) -> Duration {
        self.wanted
    }

    /// How far the allowance of the last run exceeds the present one, until its grants have expired.
    pub(super) const fn former_allowance(&self) -> Duration {
        Duration(self.stored_allowance.0.saturating_sub(self.allowance.0))
    }

    /// Whether there is no long timing to agree on, and nothing to store.
    pub(super) fn is_idle(&self, allowance: Duration) -> bool {
        self.wanted.max(self.active) == Duration::ZERO
            && allowance == self.stored_allowance
            && self.retry_at.is_none()
    }

    pub(super) fn advertised(&self) -> Advertised {
        Advertised { offered: self.wanted.min(self.active), granted: self.active }
    }

    /// Starts a write if the limit is to change. `covers` says whether a lower limit covers the grants that are running.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, covers: impl FnOnce(Duration) -> bool) {
        let may_write = self.writing.is_none() && self.retry_at.is_none_or(|at| cx.now >= at);
        let (mut limit, mut allowance) = (self.wanted, self.allowance);
        if (limit < self.active || allowance < self.stored_allowance) && !covers(limit) {
            (limit, allowance) = (limit.max(self.active), allowance.max(self.stored_allowance));
        }
        // A lower limit is active before it is stored, so only `retry_at` shows that the disk still has the old one.
        if may_write
            && (self.retry_at.is_some() || (limit, allowance) != (self.active, self.stored_allowance))
        {
            self.active = self.active.min(limit);
            self.stored_allowance = self.stored_allowance.min(allowance);
            self.writing = Some((limit, allowance));
            cx.start(Purpose::StoreGrantLimit, Job::StoreGrantLimit { limit, allowance });
        }
    }

    /// A write has ended. Of failures in a row the first is logged.
    pub(crate) fn written(&mut self, cx: &mut Context<'_>, result: Result<(), FileError>) {
        let Some((written, allowance)) = self.writing.take() else { return };
        let Err(error) = result else {
            (self.active, self.stored_allowance, self.retry_at) = (written, allowance, None);
            return;
        };
        if self.retry_at.replace(cx.now + RETRY).is_none()
            && (written > self.active || allowance > self.stored_allowance)
        {
            cx.notice(Notice::GrantLimitNotStored { error });
        }
    }
}

/// The limit that a failover time needs.
fn limit(failover: Duration) -> Duration {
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
        fn a_limit_survives_the_heartbeat(offered in 0_u64..6_000_000, granted in 0_u64..6_000_000, noise: Vec<u8>) {
            let advertised = Advertised { offered: limit(Duration(offered)), granted: limit(Duration(granted)) };
            let mut fields = Vec::new();
            advertised.put(&mut fields);
            prop_assert_eq!(Advertised::of(&fields), advertised);
            prop_assert!(Advertised::of(&[&[TAG, 8], &noise[..]].concat()).granted <= Timing::FAILOVER_MAX);
        }
    }
}
