//! The lengths of leases and grants, and the intervals that follow from them.
//!
//! A node may serve addresses during its *lease*. If that ends, its *fence* silences them within the *fence time*. A
//! *grant* is how long a voter waits before it lets other nodes take those addresses over.
//!
//! This file's part of the guarantee: the grant covers the other two, even if the clocks drift apart.
//!
//! ```text
//! holder:  heartbeat sent ├──────── lease ────────┼─ fence time ─┤ addresses are silent
//! voter:  heartbeat received ├──────── lease ────────┼─ fence time ─┼─ drift ─┤ grant expires
//! ```
//!
//! There are three fences. The *packet fence* is a filter in the kernel that drops packets after a deadline. The
//! *guard* is a process that removes the addresses. The *kernel fence* gives each address a lifetime that has to be
//! renewed.
//!
//! The *limit* is the longest grant that a node gives: [`Timing::longest`], and any extension (`long_grants.rs`). Grants are
//! not stored, so a node that starts gives none until the limit and the margin for drift have passed. This *start-up silence*
//! must cover everything that the node may have forgotten: its grants, and its confirmations that a grant has expired.
//!
//! This file has no state. The caller builds a [`Timing`] from [`Timing::NORMAL`], [`Timing::FAST`] or [`Timing::for_failover`],
//! then applies [`Timing::with_addresses`], and last the fence, unless that is the guard.
//! `for_failover` has a table of the times that follow from a lease, and `Leases::set_timing` says what a change of fence does
//! to a running lease.

use standin_base::time::Duration;

/// The usual limit of the grant that a node may request. A node that starts has forgotten its grants, so its start-up silence
/// is this plus the margin for drift: 722 ms.
pub const LONGEST: Duration = Duration::from_millis(700);

/// The time to release one address when thousands are released at once.
const RELEASE_TIME: Duration = Duration::from_micros(300);

/// The grant for a node whose addresses CTDB's own mechanism places. It equals that mechanism's failure timeout, and
/// requesting it marks the sender as such a node.
pub const EXTERNAL_GRANT: Duration = Duration::from_secs(30);

/// How long the kernel may keep an address whose one-second lifetime is not renewed.
pub const KERNEL_FENCE: Duration = Duration::from_millis(2_500);

/// How long a vote is valid, before `Timing::lengthened` adapts it to a long lease.
pub(super) const VOTE_VALIDITY: Duration = Duration::from_millis(100);

/// How long a voter's confirmation that its grant has expired is valid, in the leader's first query.
pub(super) const CONFIRMATION_VALIDITY: Duration = Duration::from_millis(100);

/// The longest validity of a confirmation. The leader doubles the validity with each query that fails. A voter that
/// restarts forgets its confirmations, so the shortest start-up silence must cover them.
pub(super) const CONFIRMATION_VALIDITY_MAX: Duration = LONGEST;

/// The longest time for which a voter denies grants after a confirmation, whatever validity the query names. It is above
/// `CONFIRMATION_VALIDITY_MAX`, so it cuts no leader's query short.
pub(super) const SUSPENSION_MAX: Duration = Duration::from_millis(800);

/// How long a node delays its heartbeat in order to send it right after a peer's.
pub(super) const ALIGN_WAIT: Duration = Duration::from_millis(5);

/// The longest failover time whose grants fit into [`LONGEST`] with any fence.
pub const FAILOVER_WITHIN_LONGEST: Duration = Duration::from_millis(560);

/// The margin for two clocks that each drift by up to 1 %: this percentage of a time span, plus [`DRIFT_MICROS`].
const DRIFT_PERCENT: u64 = 3;
const DRIFT_MICROS: u64 = 1_000;

/// The packet fence's time: this percentage of the lease, plus [`PACKET_FENCE_MICROS`].
const PACKET_FENCE_PERCENT: u64 = 9;
const PACKET_FENCE_MICROS: u64 = 5_000;

/// The shortest retry interval of any timing.
const RETRY_MIN: Duration = Duration::from_millis(2);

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
    /// The fence time: how long after the lease's end an address may still answer. The named timings have the guard's.
    pub fence: Duration,
    /// How much the longest grant is extended, because releasing all addresses of a large cluster takes longer.
    #[cfg_attr(feature = "serde", serde(alias = "many"))]
    pub release_allowance: Duration,
}

impl Timing {
    /// For hosts that are sometimes busy: survives stalls of 260 ms.
    pub const NORMAL: Self = Self {
        heartbeat: Duration::from_millis(100),
        retry: Duration::from_millis(15),
        lease: Duration::from_millis(380),
        fence: Duration::from_millis(200),
        release_allowance: Duration::ZERO,
    };
    /// For quiet hosts on a local network: survives stalls of 150 ms.
    pub const FAST: Self = Self {
        heartbeat: Duration::from_millis(50),
        retry: Duration::from_millis(15),
        lease: Duration::from_millis(220),
        fence: Duration::from_millis(80),
        release_allowance: Duration::ZERO,
    };

    /// The shortest time for [`for_failover`](Self::for_failover).
    pub const FAILOVER_MIN: Duration = Duration::from_millis(30);
    /// The longest time for [`for_failover`](Self::for_failover).
    pub const FAILOVER_MAX: Duration = Duration::from_secs(5);

    /// The timing whose [grant](Self::grant) lasts `failover` [with the packet fence](Self::with_packet_fence). Like
    /// [`NORMAL`](Self::NORMAL), the result has the guard's fence time. `failover` is clamped to the supported range.
    ///
    /// The lease follows from the grant, and the other times follow from the lease. The table is in milliseconds:
    ///
    /// | what | for a duration | `"30ms"` | `"2s"` |
    /// |---|---|---|---|
    /// | lease | | 21.2 | 1,776 |
    /// | heartbeat | a quarter of the lease, 100 at most | 5.3 | 100 |
    /// | retry | a third of the heartbeat, from 2 to 15; or 4 % of the lease if that is more, 100 at most | 2 | 71 |
    /// | the guard's fence time | 80 up to a lease of 220, else 200, or the packet fence's if that is more | 80 | 200 |
    /// | repeating a query, a pre-vote or an assignment | shorter in proportion for leases under 220 | × 0.096 | × 1 |
    /// | the validity of a vote; the wait for a better leader | longer in proportion for leases over 380, up to four times | × 1 | × 4 |
    /// | turns to campaign; the first validity of a confirmation; the time between queries | both | × 0.096 | × 4 |
    ///
    /// A node that blocks the leader is excluded after 1 s, a lease, or in a pair the peer timeout, whichever is longest. A
    /// peer with slower heartbeats is given up to 220 ms, whatever the node's own timing. All other durations of the
    /// protocol are the same for every timing.
    #[must_use]
    pub const fn for_failover(failover: Duration) -> Self {
        // These steps invert `with_drift` and `with_packet_fence`. All values are microseconds.
        let grant = clamp(failover.0, Self::FAILOVER_MIN.0, Self::FAILOVER_MAX.0);
        let requested = (grant - DRIFT_MICROS) * 100 / (100 + DRIFT_PERCENT);
        let lease = (requested - PACKET_FENCE_MICROS) * 100 / (100 + PACKET_FENCE_PERCENT);

        // Four heartbeats fit into a lease. But peers with any timing rely on ten heartbeats a second.
        let heartbeat = clamp(lease / 4, 0, Self::NORMAL.heartbeat.0);

        // A long lease leaves time for enough retries even if they are further apart: 25 of them, at 4 % each.
        let shortest_retry = clamp(heartbeat / 3, RETRY_MIN.0, Self::NORMAL.retry.0);
        let retry = clamp(lease / 25, shortest_retry, heartbeat);

        // The guard is the fallback for the packet fence, so its time is never the shorter one.
        let guard_time = if lease <= Self::FAST.lease.0 { Self::FAST.fence } else { Self::NORMAL.fence };
        let packet_fence_time = packet_fence_time(Duration(lease));
        let fence = if packet_fence_time.0 > guard_time.0 { packet_fence_time } else { guard_time };

        Self {
            heartbeat: Duration(heartbeat),
            retry: Duration(retry),
            lease: Duration(lease),
            fence,
            release_allowance: Duration::ZERO,
        }
    }

    /// This timing with address lifetimes as the last fence: grants also cover [`KERNEL_FENCE`].
    #[must_use]
    pub fn with_kernel_fence(self) -> Self {
        Self { fence: self.fence + KERNEL_FENCE, ..self }
    }

    /// This timing with a packet filter as the fence.
    #[must_use]
    pub const fn with_packet_fence(self) -> Self {
        Self { fence: packet_fence_time(self.lease), ..self }
    }

    /// This timing for a cluster of `count` addresses, since thousands take longer to release. Apply it before choosing
    /// a fence.
    ///
    /// With more than 666 addresses (fast: 266), the guard's fence time is 0.3 ms per address. With any fence, each address
    /// beyond the 666th adds 0.3 ms to the limit.
    #[must_use]
    pub fn with_addresses(self, count: usize) -> Self {
        let release_time = RELEASE_TIME.times(count as u64);
        let timing = Self { fence: self.fence.max(release_time), ..self };
        timing.waiting_for(count)
    }

    /// This timing for a node whose peers may hold `count` addresses, and request longer grants for them. Unlike
    /// `with_addresses`, it leaves this node's own fence time as it is.
    #[must_use]
    pub fn waiting_for(self, count: usize) -> Self {
        // The usual limit covers the normal fence time already.
        let release_time = RELEASE_TIME.times(count as u64);
        let excess = Duration(release_time.0.saturating_sub(Self::NORMAL.fence.0));
        Self { release_allowance: self.release_allowance.max(excess), ..self }
    }

    /// Whether the kernel removes addresses if no process does.
    #[must_use]
    pub fn has_kernel_fence(&self) -> bool {
        // No flag records the fence, so this infers it from the fence time that `with_kernel_fence` has added. Every other
        // fence time must stay below that: the longest is the guard's for the most addresses (5,000), 1.5 s.
        self.fence >= KERNEL_FENCE
    }

    /// The limit: the longest grant that any node of such a cluster may request, unless the nodes have
    /// [agreed on longer ones](super::Leases::extend_grants).
    ///
    /// A CTDB node without public addresses assumes 5,000 of them. A reload changes the limit, but not the node's own fence time.
    #[must_use]
    pub fn longest(&self) -> Duration {
        let kernel_fence_time = if self.has_kernel_fence() { KERNEL_FENCE } else { Duration::ZERO };
        LONGEST + self.release_allowance + kernel_fence_time
    }

    /// The grant length that this node requests: its lease plus its fence time.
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
        // At worst, the stall begins just before a heartbeat, and ends just after a retry.
        let used_up = self.heartbeat + self.shortened(ALIGN_WAIT) + self.retry;
        Duration(self.lease.0.saturating_sub(used_up.0))
    }

    /// The longest round trip between nodes with which leases are renewed and elections succeed.
    #[must_use]
    pub fn tolerated_round_trip(&self) -> Duration {
        // A vote has to arrive while it is valid, with a tenth of that time to spare.
        let election_limit = Duration(self.lengthened(VOTE_VALIDITY).0 * 9 / 10);
        election_limit.min(self.tolerated_stall())
    }

    /// The highest random packet loss in each direction that costs a node less than one lease a day, even if only one
    /// peer is left to grant it.
    #[must_use]
    pub fn tolerated_loss_percent(&self) -> u32 {
        (1..100).take_while(|percent| self.lapses_per_day(*percent) < 1.0).last().unwrap_or(0)
    }

    /// How many leases a node can expect to lose in a day, if it depends on one peer and packets are lost at random.
    fn lapses_per_day(&self, loss_percent: u32) -> f64 {
        let renewals_per_day = Duration::from_secs(86_400).0 as f64 / self.heartbeat.0.max(1) as f64;
        // The cap only bounds the loop below.
        let attempts_per_renewal = (self.tolerated_stall().0 / self.retry.0.max(1) + 1).min(1_000);

        // An attempt succeeds only if both the heartbeat and the grant arrive.
        let arrival_chance = f64::from(100 - loss_percent) / 100.0;
        let failure_chance = 1.0 - arrival_chance * arrival_chance;

        // A lease is lost if all attempts fail. `f64::powi` is not available without `std`.
        let mut lapses = renewals_per_day;
        for _ in 0..attempts_per_renewal {
            lapses *= failure_chance;
        }
        lapses
    }

    /// Shortens a delay of the protocol in proportion, if the lease is shorter than that of [`FAST`](Self::FAST).
    pub(super) fn shortened(&self, delay: Duration) -> Duration {
        if self.lease >= Self::FAST.lease {
            delay
        } else {
            Duration(delay.0 * self.lease.0 / Self::FAST.lease.0)
        }
    }

    /// Lengthens a timeout that must outlast a round trip, if the lease is longer than that of
    /// [`NORMAL`](Self::NORMAL). It grows in proportion, up to four times.
    pub(super) fn lengthened(&self, timeout: Duration) -> Duration {
        let normal_lease = Self::NORMAL.lease.0;
        let lease = self.lease.0.clamp(normal_lease, normal_lease * 4);
        Duration(timeout.0 * lease / normal_lease)
    }

    /// Scales a time span both ways: it is [shortened](Self::shortened) for short leases, and
    /// [lengthened](Self::lengthened) for long ones.
    pub(super) fn scaled(&self, span: Duration) -> Duration {
        self.shortened(self.lengthened(span))
    }
}

/// How late the packet fence may act after a lease of this length. It uses the kernel's clock, which lags while a time
/// daemon slews it (chrony: by up to 8.3 %).
const fn packet_fence_time(lease: Duration) -> Duration {
    Duration(lease.0 * PACKET_FENCE_PERCENT / 100 + PACKET_FENCE_MICROS)
}

/// [`Ord::clamp`] for constant functions.
const fn clamp(value: u64, min: u64, max: u64) -> u64 {
    if value < min {
        min
    } else if value > max {
        max
    } else {
        value
    }
}

/// How long a peer may be silent before it counts as lost, given this node's own limit and the grant that the peer
/// requests.
///
/// A node with a very short timing must not expect heartbeats more often than its peer sends them.
pub fn peer_silence(own_limit: Duration, requested: Duration) -> Duration {
    // Every timing sends ten heartbeats a second, so even the slowest peer needs no more time than this.
    let peer_limit = requested.min(Timing::FAST.lease);
    own_limit.max(peer_limit)
}

/// Adds the margin for two clocks that each drift by up to 1 %: 3 % and 1 ms.
#[must_use]
pub fn with_drift(span: Duration) -> Duration {
    let margin = Duration(span.0.saturating_mul(DRIFT_PERCENT) / 100 + DRIFT_MICROS);
    span + margin
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grants_cover_the_clock_lag_of_a_packet_fence() {
        let timing = Timing { lease: Duration::from_secs(1), ..Timing::NORMAL }.with_packet_fence();

        assert_eq!(timing.fence, Duration::from_millis(95));
        assert_eq!(timing.requested(), Duration::from_millis(1_095));
        assert!(!timing.has_kernel_fence());
    }

    /// All supported failover times, in steps of a millisecond.
    fn failover_times() -> impl Iterator<Item = Duration> {
        (30..=5_000).map(Duration::from_millis)
    }

    #[test]
    fn a_failover_time_is_the_grant_with_the_packet_fence() {
        let rounding_micros = 5;

        for failover in failover_times() {
            let timing = Timing::for_failover(failover).with_packet_fence();
            let expected = failover.0 - rounding_micros..=failover.0;
            assert!(expected.contains(&timing.grant().0), "{timing:?}");
        }
    }

    #[test]
    fn every_failover_time_tolerates_a_stall_of_two_heartbeats() {
        for failover in failover_times() {
            let timing = Timing::for_failover(failover).with_packet_fence();
            assert!(timing.tolerated_stall() > timing.heartbeat.times(2), "{timing:?}");
        }
    }

    #[test]
    fn the_guards_time_is_between_those_of_the_packet_fence_and_the_kernel_fence() {
        for failover in failover_times() {
            let with_guard = Timing::for_failover(failover);
            assert!(with_guard.fence >= with_guard.with_packet_fence().fence, "{with_guard:?}");
            assert!(!with_guard.has_kernel_fence(), "{with_guard:?}");
        }
    }

    #[test]
    fn short_failover_times_fit_into_the_usual_start_up_silence() {
        for failover in failover_times().filter(|failover| *failover <= FAILOVER_WITHIN_LONGEST) {
            let with_guard = Timing::for_failover(failover);
            assert!(with_guard.requested() <= LONGEST, "{with_guard:?}");
        }
    }

    #[test]
    fn the_named_timings_keep_their_delays() {
        for timing in [Timing::NORMAL, Timing::FAST] {
            assert_eq!(timing.scaled(VOTE_VALIDITY), VOTE_VALIDITY);
        }
    }

    #[test]
    fn the_normal_timing_tolerates_the_documented_stall() {
        assert_eq!(Timing::NORMAL.tolerated_stall(), Duration::from_millis(260));
    }

    #[test]
    fn the_fast_timing_tolerates_less_packet_loss() {
        assert!(Timing::FAST.tolerated_loss_percent() < Timing::NORMAL.tolerated_loss_percent());
    }

    #[test]
    fn hundreds_of_addresses_do_not_raise_the_longest_grant() {
        let normal = Timing::NORMAL.with_addresses(600);
        assert_eq!(normal.fence, Duration::from_millis(200));
        assert_eq!(normal.longest(), Duration::from_millis(700));

        let fast = Timing::FAST.with_addresses(500);
        assert_eq!(fast.fence, Duration::from_millis(150));
        assert_eq!(fast.longest(), Duration::from_millis(700));
    }

    #[test]
    fn grants_cover_the_release_of_thousands_of_addresses() {
        let with_guard = Timing::NORMAL.with_addresses(5_000);
        assert_eq!(with_guard.fence, Duration::from_millis(1_500));
        assert_eq!(with_guard.longest(), Duration::from_millis(2_000));

        // The packet fence silences any number of addresses at once, but peers may depend on their guards.
        let with_packet_fence = with_guard.with_packet_fence();
        assert_eq!(with_packet_fence.fence, Timing::NORMAL.with_packet_fence().fence);
        assert_eq!(with_packet_fence.longest(), Duration::from_millis(2_000));

        let with_kernel_fence = with_guard.with_kernel_fence();
        assert_eq!(with_kernel_fence.fence, Duration::from_millis(4_000));
        assert_eq!(with_kernel_fence.longest(), Duration::from_millis(4_500));
    }
}
