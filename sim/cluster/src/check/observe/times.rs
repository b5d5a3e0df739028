//! The documented times of each `timing` and fence. They are computed apart from the daemon's, so that an error there shows.

use standin_base::time::Duration;
use standin_cluster::{Cluster, Fence, TimingProfile};

/// The longest grant that needs no stored limit, and the longest `timing` that needs no agreement.
pub(crate) const USUAL_LIMIT: Duration = Duration::from_millis(700);
const LONG_FROM: Duration = Duration::from_millis(560);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Times {
    pub(crate) lease: Duration,
    pub(crate) heartbeat: Duration,
    pub(crate) retry: Duration,
    /// The lease and the fence time.
    pub(crate) requested: Duration,
    /// What the kernel fence and many addresses add to the limit of grants.
    pub(crate) allowance: Duration,
}

/// With the margin for two clocks: 3 % and 1 ms.
pub(crate) const fn with_margin(span: Duration) -> Duration {
    Duration(span.0 * 103 / 100 + 1_000)
}

impl Times {
    /// Those of a daemon's file, with the fence that its status shows.
    pub(crate) fn of(daemon: &Cluster) -> Self {
        Self::with(daemon, daemon.config().timing)
    }

    /// The shortest that it may use while the others do not allow its long timing.
    pub(crate) fn at_least(daemon: &Cluster) -> Self {
        let TimingProfile::Failover(time) = daemon.config().timing else { return Self::of(daemon) };
        Self::with(daemon, TimingProfile::Failover(time.min(LONG_FROM)))
    }

    fn with(daemon: &Cluster, timing: TimingProfile) -> Self {
        let (lease, heartbeat, retry) = if let TimingProfile::Failover(grant) = timing {
            let lease = ((grant.0 - 1_000) * 100 / 103 - 5_000) * 100 / 109;
            let heartbeat = (lease / 4).min(100_000);
            (lease, heartbeat, (heartbeat / 3).clamp(2_000, 15_000).max(lease / 25).min(100_000))
        } else if timing == TimingProfile::Fast {
            (220_000, 50_000, 15_000)
        } else {
            (380_000, 100_000, 15_000)
        };
        let (file, fence) = (daemon.config(), daemon.fence());
        let [own, all] =
            [file.addresses_of(daemon.address()), &file.addresses].map(|it| it.len() as u64 * 300);
        let packets = lease * 9 / 100 + 5_000;
        let guard = packets.max(own).max(if lease <= 220_000 { 80_000 } else { 200_000 });
        let kernel = if fence == Some(Fence::Kernel) { 2_500_000 } else { 0 };
        Self {
            lease: Duration(lease),
            heartbeat: Duration(heartbeat),
            retry: Duration(retry),
            requested: Duration(lease + if fence == Some(Fence::Packets) { packets } else { guard + kernel }),
            allowance: Duration(kernel + all.saturating_sub(200_000)),
        }
    }

    /// The longest time between two heartbeats: a node may wait a little for another's.
    pub(crate) fn longest_interval(self) -> Duration {
        self.heartbeat + Duration((self.lease.0 * 5 / 220).min(5_000))
    }

    pub(crate) fn vote_validity(self) -> Duration {
        Duration((self.lease.0 * 100 / 380).clamp(100_000, 400_000))
    }

    pub(crate) fn tolerated_stall(self) -> Duration {
        Duration(self.lease.0 - self.longest_interval().0 - self.retry.0)
    }

    pub(crate) fn tolerated_round_trip(self) -> Duration {
        Duration(self.vote_validity().0 * 9 / 10).min(self.tolerated_stall())
    }

    /// Half of the tolerated loss at most, since all of it may cost a lease a day.
    pub(crate) const fn harmless_loss_ppm(self) -> u32 {
        match self.lease.0 {
            380_000.. => 130_000,
            220_000.. => 60_000,
            _ => 10_000,
        }
    }
}
