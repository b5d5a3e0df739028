//! The lengths of leases and grants.

use crate::time::Duration;

/// The longest grant that a node without the kernel fence may request. It is also the length of the start-up silence,
/// because a node that starts has forgotten its grants.
pub const LONGEST: Duration = Duration::from_millis(700);

/// The time to release one address when thousands are released at once.
const RELEASE_TIME: Duration = Duration::from_micros(300);

/// The grant for a node that uses external placement: that mechanism's failure timeout (CTDB's 30 s). Requesting it
/// marks the sender as such a node.
pub(crate) const EXTERNAL_GRANT: Duration = Duration::from_secs(30);

/// How long the kernel may keep an address whose one-second lifetime is not renewed.
pub const KERNEL_FENCE: Duration = Duration::from_millis(2_500);

/// How long a vote is valid.
pub(super) const VOTE_VALIDITY: Duration = Duration::from_millis(100);

/// How long a confirmation that a lease has expired is valid, at first.
pub(super) const CONFIRMATION_VALIDITY: Duration = Duration::from_millis(100);

/// The limit for that validity, which doubles on slow networks.
pub(super) const CONFIRMATION_VALIDITY_MAX: Duration = Duration::from_millis(800);

/// A node's intervals. Nodes may differ: each heartbeat carries the grant length that its sender needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Timing {
    /// The interval between heartbeats.
    pub heartbeat: Duration,
    /// The interval after a heartbeat that no majority has granted.
    pub retry: Duration,
    /// The length of a lease, counted from when the granted heartbeat was sent.
    pub lease: Duration,
    /// How long after the lease's end an address may still answer.
    pub fence: Duration,
    /// The extra time that releasing all addresses of a large cluster takes.
    pub many: Duration,
}

impl Timing {
    /// For hosts that are sometimes busy: survives stalls of 150 ms.
    pub const NORMAL: Self = Self {
        heartbeat: Duration::from_millis(100),
        retry: Duration::from_millis(15),
        lease: Duration::from_millis(380),
        fence: Duration::from_millis(200),
        many: Duration::ZERO,
    };
    /// For quiet hosts on a local network: survives stalls of 50 ms.
    pub const FAST: Self = Self {
        heartbeat: Duration::from_millis(50),
        retry: Duration::from_millis(15),
        lease: Duration::from_millis(220),
        fence: Duration::from_millis(80),
        many: Duration::ZERO,
    };

    /// This timing with address lifetimes as the last fence: grants also cover [`KERNEL_FENCE`].
    #[must_use]
    pub fn with_kernel_fence(self) -> Self {
        Self { fence: self.fence + KERNEL_FENCE, ..self }
    }

    /// This timing with a packet filter as the fence: grants cover the lag of the kernel's clock while a time daemon
    /// slews it (chrony: up to 8.3 %).
    #[must_use]
    pub fn with_packet_fence(self) -> Self {
        Self { fence: Duration(self.lease.0 * 9 / 100 + 5_000), ..self }
    }

    /// This timing for a cluster of `count` addresses, since thousands take longer to release. Apply it before choosing
    /// a fence.
    #[must_use]
    pub fn with_addresses(self, count: usize) -> Self {
        Self { fence: self.fence.max(RELEASE_TIME.times(count as u64)), ..self }.waiting_for(count)
    }

    /// This timing for a node whose peers may hold `count` addresses, and request longer grants for them.
    #[must_use]
    pub fn waiting_for(self, count: usize) -> Self {
        let more = Duration(RELEASE_TIME.times(count as u64).0.saturating_sub(Self::NORMAL.fence.0));
        Self { many: self.many.max(more), ..self }
    }

    /// Whether the kernel removes addresses if no process does.
    #[must_use]
    pub fn has_kernel_fence(&self) -> bool {
        self.fence >= KERNEL_FENCE
    }

    /// The longest grant that any node of such a cluster may request.
    #[must_use]
    pub fn longest(&self) -> Duration {
        let kernel = if self.has_kernel_fence() { KERNEL_FENCE } else { Duration::ZERO };
        LONGEST + self.many + kernel
    }

    /// The grant length that this node requests: its lease plus its fence.
    #[must_use]
    pub fn requested(&self) -> Duration {
        self.lease + self.fence
    }
}

/// Adds the margin for two clocks that each drift by up to 1 %: 3 % and 1 ms.
pub(super) fn with_drift(span: Duration) -> Duration {
    span + Duration(span.0 * 3 / 100 + 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grants_cover_the_clock_lag_of_a_packet_fence() {
        let timing = Timing { lease: Duration::from_secs(1), ..Timing::NORMAL }.with_packet_fence();
        assert_eq!(
            (timing.fence, timing.requested()),
            (Duration::from_millis(95), Duration::from_millis(1_095))
        );
        assert!(!timing.has_kernel_fence());
    }

    #[test]
    fn grants_cover_the_release_of_thousands_of_addresses() {
        let ms = Duration::from_millis;
        let waits = |timing: Timing| (timing.fence, timing.longest());
        assert_eq!(waits(Timing::NORMAL.with_addresses(600)), (ms(200), ms(700)));
        assert_eq!(waits(Timing::FAST.with_addresses(500)), (ms(150), ms(700)));
        let many = Timing::NORMAL.with_addresses(5_000);
        assert_eq!(waits(many), (ms(1_500), ms(2_000)));
        assert_eq!(waits(many.with_packet_fence()), (Timing::NORMAL.with_packet_fence().fence, ms(2_000)));
        assert_eq!(waits(many.with_kernel_fence()), (ms(4_000), ms(4_500)));
    }
}
