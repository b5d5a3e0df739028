//! The lengths of leases and grants.
//!
//! # Derived times
//!
//! The table is in milliseconds. A duration as `timing` is the grant with the packet fence, and the lease follows from
//! that. The other times follow from the lease:
//!
//! | what | for a duration | `"30ms"` | `"2s"` |
//! |---|---|---|---|
//! | lease | | 21.2 | 1,776 |
//! | heartbeat | a quarter of the lease, 100 at most | 5.3 | 100 |
//! | retry | a third of the heartbeat, from 2 to 15; or 4 % of the lease if that is more, 100 at most | 2 | 71 |
//! | the guard's fence time | 80 up to a lease of 220, else 200, or the packet fence's if that is more | 80 | 200 |
//! | repeating a query, a pre-vote or an assignment | shorter in proportion for leases under 220 | × 0.096 | × 1 |
//! | the validity of a vote; the wait for a better leader | longer in proportion for leases over 380, up to four times | × 1 | × 4 |
//! | turns to campaign; the first validity of a confirmation; the time between queries | both | × 0.096 | × 4 |
//!
//! A node that blocks the leader is excluded after 1 s, a lease, or in a pair the peer timeout, whichever is longest. A
//! peer with slower heartbeats is given up to 220 ms, whatever the node's own timing. All other durations of the
//! protocol are the same for every timing.
//!
//! With `--fence guard` the fence time is how long the daemon and the guard may take to remove addresses: 200 ms (fast:
//! 80 ms). The grant is then 598 ms (fast: 310 ms). With more than 666 addresses (fast: 266), the fence time is 0.3 ms
//! per address.
//!
//! A node whose packet fence fails requests the guard's grant in an early heartbeat, and discards the grants that it
//! has. They do not cover the slower fence, so its running lease ends earlier by the difference, but not before one
//! more heartbeat interval has passed.
//!
//! A node accepts requests for grants of up to 700 ms. Its start-up silence is that limit plus 3 % and 1 ms, which is
//! 722 ms. With any fence, each address beyond the 666th adds 0.3 ms to the limit; a CTDB node without public addresses
//! assumes 5,000 addresses. `--fence kernel` adds 2,500 ms to both the limit and the fence time. Long timings raise the
//! limit too. A reload changes the limit, but not the node's own fence time.

use standin_base::time::Duration;

/// The longest grant that a node without the kernel fence may request. It is also the length of the start-up silence,
/// because a node that starts has forgotten its grants.
pub const LONGEST: Duration = Duration::from_millis(700);

/// The time to release one address when thousands are released at once.
const RELEASE_TIME: Duration = Duration::from_micros(300);

/// The grant for a node that uses external placement: that mechanism's failure timeout (CTDB's 30 s). Requesting it
/// marks the sender as such a node.
pub const EXTERNAL_GRANT: Duration = Duration::from_secs(30);

/// How long the kernel may keep an address whose one-second lifetime is not renewed.
pub const KERNEL_FENCE: Duration = Duration::from_millis(2_500);

/// How long a vote is valid.
pub(super) const VOTE_VALIDITY: Duration = Duration::from_millis(100);

/// How long a confirmation that a lease has expired is valid, at first.
pub(super) const CONFIRMATION_VALIDITY: Duration = Duration::from_millis(100);

/// The limit for that validity, which doubles on slow networks. A voter that restarts forgets its confirmations, so the
/// shortest start-up silence must cover them.
pub(super) const CONFIRMATION_VALIDITY_MAX: Duration = LONGEST;

/// The longest validity that a voter honours.
pub(super) const SUSPENSION_MAX: Duration = Duration::from_millis(800);

/// How long a node delays its heartbeat for the one that it aligns with.
pub(super) const ALIGN_WAIT: Duration = Duration::from_millis(5);

/// The longest failover time whose grants fit into [`LONGEST`] with any fence.
pub const FAILOVER_WITHIN_LONGEST: Duration = Duration::from_millis(560);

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
    /// For hosts that are sometimes busy: survives stalls of 260 ms.
    pub const NORMAL: Self = Self {
        heartbeat: Duration::from_millis(100),
        retry: Duration::from_millis(15),
        lease: Duration::from_millis(380),
        fence: Duration::from_millis(200),
        many: Duration::ZERO,
    };
    /// For quiet hosts on a local network: survives stalls of 150 ms.
    pub const FAST: Self = Self {
        heartbeat: Duration::from_millis(50),
        retry: Duration::from_millis(15),
        lease: Duration::from_millis(220),
        fence: Duration::from_millis(80),
        many: Duration::ZERO,
    };

    /// The shortest time for [`for_failover`](Self::for_failover).
    pub const FAILOVER_MIN: Duration = Duration::from_millis(30);
    /// The longest time for [`for_failover`](Self::for_failover).
    pub const FAILOVER_MAX: Duration = Duration::from_secs(5);

    /// The timing whose [grant](Self::grant) lasts `failover` [with the packet fence](Self::with_packet_fence). Like the
    /// constants, it has the guard's fence time. `failover` is clamped to the supported range.
    #[must_use]
    pub const fn for_failover(failover: Duration) -> Self {
        let grant = clamp(failover.0, Self::FAILOVER_MIN.0, Self::FAILOVER_MAX.0);
        // The inverse of `with_drift` and `with_packet_fence`.
        let lease = Duration(((grant - 1_000) * 100 / 103 - 5_000) * 100 / 109);
        // Peers with any timing rely on ten heartbeats a second.
        let heartbeat = Duration(clamp(lease.0 / 4, 0, Self::NORMAL.heartbeat.0));
        let quick = clamp(heartbeat.0 / 3, 2_000, Self::NORMAL.retry.0);
        let retry = Duration(clamp(lease.0 / 25, quick, heartbeat.0));
        let guard = if lease.0 <= Self::FAST.lease.0 { Self::FAST.fence } else { Self::NORMAL.fence };
        let timing = Self { heartbeat, retry, lease, fence: guard, many: Duration::ZERO };
        Self { fence: Duration(clamp(timing.with_packet_fence().fence.0, guard.0, u64::MAX)), ..timing }
    }

    /// This timing with address lifetimes as the last fence: grants also cover [`KERNEL_FENCE`].
    #[must_use]
    pub fn with_kernel_fence(self) -> Self {
        Self { fence: self.fence + KERNEL_FENCE, ..self }
    }

    /// This timing with a packet filter as the fence: grants cover the lag of the kernel's clock while a time daemon
    /// slews it (chrony: up to 8.3 %).
    #[must_use]
    pub const fn with_packet_fence(self) -> Self {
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

    /// The longest grant that any node of such a cluster may request, unless the nodes have
    /// [agreed on longer ones](super::Leases::extend_grants).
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

    /// How long the other nodes wait after this node's last heartbeat before they take its addresses over.
    #[must_use]
    pub fn grant(&self) -> Duration {
        with_drift(self.requested())
    }

    /// The longest stall of a node or of the network that costs no lease, whenever it begins.
    #[must_use]
    pub fn tolerated_stall(&self) -> Duration {
        Duration(self.lease.0.saturating_sub((self.heartbeat + self.shortened(ALIGN_WAIT) + self.retry).0))
    }

    /// The longest round trip between nodes with which leases are renewed and elections succeed.
    #[must_use]
    pub fn tolerated_round_trip(&self) -> Duration {
        Duration(self.lengthened(VOTE_VALIDITY).0 * 9 / 10).min(self.tolerated_stall())
    }

    /// The highest random packet loss in each direction that costs a node less than one lease a day, even if only one
    /// peer is left to grant it.
    #[must_use]
    pub fn tolerated_loss_percent(&self) -> u32 {
        let attempts = (self.tolerated_stall().0 / self.retry.0.max(1) + 1).min(1_000);
        let renewals = Duration::from_secs(86_400).0 as f64 / self.heartbeat.0.max(1) as f64;
        let lapses = |percent: u32| {
            let passes = f64::from(100 - percent) / 100.0;
            (0..attempts).fold(renewals, |all, _| all * (1.0 - passes * passes))
        };
        (1..100).take_while(|percent| lapses(*percent) < 1.0).last().unwrap_or(0)
    }

    /// A delay of the protocol, in proportion for leases that are shorter than [`FAST`](Self::FAST)'s.
    pub(super) fn shortened(&self, delay: Duration) -> Duration {
        if self.lease >= Self::FAST.lease {
            delay
        } else {
            Duration(delay.0 * self.lease.0 / Self::FAST.lease.0)
        }
    }

    /// A timeout that must outlast a round trip, in proportion for leases that are longer than
    /// [`NORMAL`](Self::NORMAL)'s, up to four times.
    pub(super) fn lengthened(&self, timeout: Duration) -> Duration {
        let normal = Self::NORMAL.lease.0;
        Duration(timeout.0 * self.lease.0.clamp(normal, normal * 4) / normal)
    }

    /// A time that is both [shortened](Self::shortened) and [lengthened](Self::lengthened).
    pub(super) fn scaled(&self, span: Duration) -> Duration {
        self.shortened(self.lengthened(span))
    }
}

/// [`Ord::clamp`] for constant functions.
const fn clamp(value: u64, least: u64, most: u64) -> u64 {
    match value {
        _ if value < least => least,
        _ if value > most => most,
        _ => value,
    }
}

/// How long a peer that requests such grants may be silent, for a node whose own limit is `own`. A node with a very short
/// timing must not expect heartbeats more often than its peer sends them.
pub fn peer_silence(own: Duration, requested: Duration) -> Duration {
    own.max(requested.min(Timing::FAST.lease))
}

/// Adds the margin for two clocks that each drift by up to 1 %: 3 % and 1 ms.
#[must_use]
pub fn with_drift(span: Duration) -> Duration {
    span + Duration(span.0.saturating_mul(3) / 100 + 1_000)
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
    fn a_failover_time_is_the_grant_with_the_packet_fence() {
        for millis in 30..=5_000 {
            let failover = Duration::from_millis(millis);
            let (guard, timing) =
                (Timing::for_failover(failover), Timing::for_failover(failover).with_packet_fence());
            assert!((failover.0 - 5..=failover.0).contains(&timing.grant().0), "{timing:?}");
            assert!(timing.tolerated_stall() > timing.heartbeat.times(2), "{timing:?}");
            assert!(guard.fence >= timing.fence && !guard.has_kernel_fence(), "{guard:?}");
            assert!(failover > FAILOVER_WITHIN_LONGEST || guard.requested() <= LONGEST, "{guard:?}");
        }
    }

    #[test]
    fn the_named_timings_keep_their_delays() {
        for timing in [Timing::NORMAL, Timing::FAST] {
            assert_eq!(timing.scaled(VOTE_VALIDITY), VOTE_VALIDITY);
        }
        assert_eq!(Timing::NORMAL.tolerated_stall(), Duration::from_millis(260));
        assert!(Timing::FAST.tolerated_loss_percent() < Timing::NORMAL.tolerated_loss_percent());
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
