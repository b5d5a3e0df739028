//! How long leases last, and how much longer others wait.

use crate::time::Duration;

/// The longest lease, fence included, that a node without the kernel's fence may ask for: so long a node that has just started is
/// silent, because it has forgotten what it granted.
pub const LONGEST: Duration = Duration::from_millis(700);

/// What it takes to take one address off, where thousands go at once.
const TAKES_OFF: Duration = Duration::from_micros(300);

/// For how long others wait for a node that goes by other rules than leases: as long as those need to find that it
/// is dead (CTDB's 30 s). A heartbeat that asks for that says that its sender is one.
pub(crate) const OTHER_RULES_WAIT: Duration = Duration::from_secs(30);

/// How long the kernel may keep an address whose lifetime of a second is not renewed.
pub const KERNEL_FENCE: Duration = Duration::from_millis(2_500);

/// For how long a node stands by its word that another's lease has ended, or by its vote.
pub(super) const PROMISE: Duration = Duration::from_millis(100);

/// The same at most, where words take long.
pub(super) const PROMISE_MAX: Duration = Duration::from_millis(800);

/// Intervals of a node. Nodes may differ: each says in its heartbeats what it asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Timing {
    /// Between two heartbeats.
    pub heartbeat: Duration,
    /// After a heartbeat that no majority has answered.
    pub retry: Duration,
    /// How long a lease lasts, counted from when the answered heartbeat was sent.
    pub lease: Duration,
    /// How long after its end an address may still answer.
    pub fence: Duration,
    /// How much longer than usual it takes to take all public addresses of the cluster off.
    pub many: Duration,
}

impl Timing {
    /// For hosts that are busy now and then: pauses of 150 ms cost nothing.
    pub const NORMAL: Self = Self {
        heartbeat: Duration::from_millis(100),
        retry: Duration::from_millis(15),
        lease: Duration::from_millis(380),
        fence: Duration::from_millis(200),
        many: Duration::ZERO,
    };
    /// For quiet hosts on a local network: pauses of 50 ms cost nothing.
    pub const FAST: Self = Self {
        heartbeat: Duration::from_millis(50),
        retry: Duration::from_millis(15),
        lease: Duration::from_millis(220),
        fence: Duration::from_millis(80),
        many: Duration::ZERO,
    };

    /// The same where the kernel is the last to take addresses off: all wait as much longer as it may take.
    #[must_use]
    pub fn with_kernel_fence(self) -> Self {
        Self { fence: self.fence + KERNEL_FENCE, ..self }
    }

    /// The same where the kernel drops their packets when the lease ends: as much longer as its clock may lag when a
    /// time daemon bends it, chrony by up to 8.3 %.
    #[must_use]
    pub fn with_packet_fence(self) -> Self {
        Self { fence: Duration(self.lease.0 * 9 / 100 + 5_000), ..self }
    }

    /// The same for a cluster of so many public addresses, to be asked before a fence is named. Thousands take longer to
    /// be taken off.
    #[must_use]
    pub fn with_addresses(self, count: usize) -> Self {
        Self { fence: self.fence.max(TAKES_OFF.times(count as u64)), ..self }.waiting_for(count)
    }

    /// The same for a node that waits for others which have so many.
    #[must_use]
    pub fn waiting_for(self, count: usize) -> Self {
        let more = Duration(TAKES_OFF.times(count as u64).0.saturating_sub(Self::NORMAL.fence.0));
        Self { many: self.many.max(more), ..self }
    }

    /// Whether the kernel takes addresses off if no process does.
    #[must_use]
    pub fn has_kernel_fence(&self) -> bool {
        self.fence >= KERNEL_FENCE
    }

    /// The longest lease, fence included, that any node of such a cluster may ask for.
    #[must_use]
    pub fn longest(&self) -> Duration {
        let kernel = if self.has_kernel_fence() { KERNEL_FENCE } else { Duration::ZERO };
        LONGEST + self.many + kernel
    }

    /// How long the nodes that answer a heartbeat wait for this node.
    #[must_use]
    pub fn asked(&self) -> Duration {
        self.lease + self.fence
    }
}

/// What a node waits that was asked for `span`: 3 % more, for two clocks that run 1 % apart either way.
pub(super) fn with_drift(span: Duration) -> Duration {
    span + Duration(span.0 * 3 / 100 + 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn others_wait_for_a_packet_fence_as_long_as_its_clock_may_lag() {
        let timing = Timing { lease: Duration::from_secs(1), ..Timing::NORMAL }.with_packet_fence();
        assert_eq!((timing.fence, timing.asked()), (Duration::from_millis(95), Duration::from_millis(1_095)));
        assert!(!timing.has_kernel_fence());
    }

    #[test]
    fn others_wait_longer_for_thousands_of_addresses_that_have_to_be_taken_off() {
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
