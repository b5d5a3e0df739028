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

mod heartbeat_field;

use standin_base::host::FileError;
use standin_base::time::{Duration, Instant};
use standin_leases::timing::{FAILOVER_WITHIN_LONGEST, LONGEST, Timing};

use crate::api::config::TimingProfile;
use crate::api::host::Job;
use crate::api::notice::Notice;
use crate::context::{Context, Purpose};
use crate::transport::heartbeat::Advertised;

/// The pause after a failed write.
const RETRY: Duration = Duration::from_secs(1);
/// Keeps a damaged file from silencing a node for ever.
const ALLOWANCE_MAX: Duration = Duration::from_secs(60);

/// The content of the file on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct StoredLimit {
    pub(super) limit: Duration,
    pub(super) allowance: Duration,
}

impl StoredLimit {
    /// Whether the limit or the allowance is higher than in `other`.
    fn exceeds_in_either(self, other: Self) -> bool {
        self.limit > other.limit || self.allowance > other.allowance
    }

    fn higher_of_each(self, other: Self) -> Self {
        Self { limit: self.limit.max(other.limit), allowance: self.allowance.max(other.allowance) }
    }

    fn lower_of_each(self, other: Self) -> Self {
        Self { limit: self.limit.min(other.limit), allowance: self.allowance.min(other.allowance) }
    }
}

/// This node's limit and allowance, and the state of their storage.
///
/// `active` follows `wanted`, and `stored_allowance` follows `allowance`. Each falls when a write starts, and rises only when
/// one has succeeded.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct GrantLimit {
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
    pub(super) fn configure(&mut self, profile: TimingProfile, allowance: Duration) {
        self.allowance = allowance;
        self.wanted =
            if let TimingProfile::Failover(time) = profile { limit_for(time) } else { Duration::ZERO };
    }

    pub(super) const fn wanted(&self) -> Duration {
        self.wanted
    }

    /// Whether the configured timing needs longer grants than the usual start-up silence covers.
    pub(super) fn wants_long_grants(&self) -> bool {
        self.wanted > Duration::ZERO
    }

    /// How far the allowance of the last run exceeds the present one, until its grants have expired.
    pub(super) fn former_allowance(&self) -> Duration {
        // `Duration` subtracts down to zero.
        self.stored_allowance - self.allowance
    }

    /// Whether there is no long timing to agree on, and nothing to store. `allowance` is the one that the leases need now.
    pub(super) fn is_idle(&self, allowance: Duration) -> bool {
        let has_long_timing = self.wants_long_grants() || self.active > Duration::ZERO;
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
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        covers_running_grants: impl FnOnce(Duration) -> bool,
    ) {
        let current = self.relied_on();
        let mut target = StoredLimit { limit: self.wanted, allowance: self.allowance };

        // Neither value may fall while longer grants are running, because a restart would then not wait for those.
        let would_fall = current.exceeds_in_either(target);
        if would_fall && !covers_running_grants(target.limit) {
            target = target.higher_of_each(current);
        }

        // A lower limit is active before it is stored, so only `retry_at` shows that the disk still has the old one.
        let needs_write = target != current || self.retry_at.is_some();
        let may_write = self.writing.is_none() && self.retry_at.is_none_or(|retry_at| cx.now >= retry_at);
        if !needs_write || !may_write {
            return;
        }

        // During the write the disk may have either value, so this node relies on the lower one.
        self.rely_on(current.lower_of_each(target));
        self.writing = Some(target);
        cx.start(
            Purpose::StoreGrantLimit,
            Job::StoreGrantLimit { limit: target.limit, allowance: target.allowance },
        );
    }

    /// What the disk has at least, however a write in flight ends.
    const fn relied_on(&self) -> StoredLimit {
        StoredLimit { limit: self.active, allowance: self.stored_allowance }
    }

    const fn rely_on(&mut self, on_disk: StoredLimit) {
        self.active = on_disk.limit;
        self.stored_allowance = on_disk.allowance;
    }

    /// Handles the result of the write in flight.
    pub(super) fn written(&mut self, cx: &mut Context<'_>, result: Result<(), FileError>) {
        let Some(written) = self.writing.take() else { return };

        match result {
            Ok(()) => {
                self.rely_on(written);
                self.retry_at = None;
            }
            Err(error) => {
                let is_first_failure = self.retry_at.is_none();
                self.retry_at = Some(cx.now + RETRY);

                // A failure to lower the values only makes the next start-up silence longer than necessary.
                let was_to_rise = written.exceeds_in_either(self.relied_on());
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
    let requested_grant = Timing::for_failover(limit).requested();
    // `Duration` subtracts down to zero.
    requested_grant - LONGEST
}
