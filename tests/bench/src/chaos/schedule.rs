//! The faults that a seed stands for. Nothing here depends on how a run goes.

use std::time::Duration;
use std::{fmt, iter};

use clap::ValueEnum;
use fastrand::Rng;

use super::Args;

pub(super) const ROUND: Duration = Duration::from_secs(12);

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Kind {
    /// A host loses power.
    Power,
    /// SIGKILL to a daemon, its guard or both, or to its launcher.
    Kill,
    /// A graceful restart.
    Restart,
    /// A restart while another program has the nodes' port.
    BusyPort,
    /// SIGSTOP to a daemon, its guard or both.
    Stop,
    /// The same on all hosts.
    Stall,
    /// Firewalls separate nodes, in one or both directions.
    Partition,
    /// The same for UDP, TCP or 40 % of the packets.
    Loss,
    /// The switch drops a node's beacons.
    Beacons,
    /// A switch port forwards nothing, but keeps its carrier.
    DeadPort,
    /// A cable is pulled, or an interface is set down.
    Link,
    /// An interface loses all addresses.
    Flush,
    /// An interface is deleted and created again.
    Recreate,
    /// The clients' interface is renamed.
    Rename,
    /// It gets a new hardware address.
    Mac,
    /// IPv6 is disabled on it.
    Noipv6,
    /// Unrelated interfaces come and go.
    Churn,
    /// Routes and rules are deleted.
    Route,
    /// Another program replaces a route.
    Replace,
    /// Reloads add and remove addresses.
    Reload,
    /// Reloads change `timing`, and change it back.
    Timing,
    /// One step of a key rotation.
    Key,
    /// `standin drain`.
    Drain,
    /// `standin move`.
    Move,
    /// `standin pause`.
    Pause,
    /// A health check fails.
    Check,
    /// /run or /var/lib/standin is full.
    Full,
    /// The flight recorder's file is truncated.
    Truncate,
}

impl Kind {
    fn weight(self) -> usize {
        if matches!(self, Self::Kill | Self::Stop | Self::Partition) {
            4
        } else if matches!(self, Self::Power | Self::Restart | Self::Link | Self::Reload | Self::Move) {
            2
        } else {
            1
        }
    }

    fn seconds_to_notice(self) -> f64 {
        if matches!(self, Self::Check | Self::Full | Self::BusyPort) {
            1.5
        } else if matches!(self, Self::Partition | Self::Loss | Self::Beacons) {
            0.3
        } else {
            0.0
        }
    }

    pub(super) fn ends_daemon(self) -> bool {
        matches!(self, Self::Power | Self::Kill | Self::Restart | Self::BusyPort)
    }
}

pub(super) struct Fault {
    /// From the start of the round.
    pub(super) at: Duration,
    pub(super) kind: Kind,
    pub(super) node: usize,
    pub(super) span: Duration,
    /// Fixes the details, such as the interface.
    pub(super) seed: u64,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.kind.to_possible_value().expect("no kind is skipped");
        write!(f, "{} on node {} for {:.2} s", kind.get_name(), self.node, self.span.as_secs_f64())
    }
}

/// The node whose daemon no fault ends, so that a leak has time to show.
pub(super) fn survivor(args: &Args) -> usize {
    (args.seed % u64::from(args.nodes)) as usize
}

/// The selected kinds, each as often as its weight.
pub(super) fn kinds(args: &Args) -> Vec<Kind> {
    let all = if args.only.is_empty() { Kind::value_variants() } else { &args.only };
    let selected = all.iter().filter(|kind| !args.without.contains(kind));
    selected.flat_map(|&kind| iter::repeat_n(kind, kind.weight())).collect()
}

/// One fault a second on average, in bursts, each lasting 0.05 to 5 s once it can be noticed.
pub(super) fn rounds(args: &Args) -> impl Iterator<Item = Vec<Fault>> {
    let (mut rng, kinds) = (Rng::with_seed(args.seed), kinds(args));
    (0..args.seconds.div_ceil(ROUND.as_secs())).map(move |_| {
        let (mut faults, mut at, mut node) = (Vec::new(), Duration::ZERO, 0);
        while at < ROUND {
            let kind = kinds[rng.usize(..kinds.len())];
            // Races need several faults on one host.
            while rng.bool() || (kind.ends_daemon() && node == survivor(args)) {
                node = rng.u8(..args.nodes).into();
            }
            // Truncation stops the recorder, which would hide a leak in it.
            let is_spared = kind == Kind::Truncate && node == survivor(args);
            let node = (node + usize::from(is_spared)) % usize::from(args.nodes);
            let span = Duration::from_secs_f64(kind.seconds_to_notice() + 0.05 * 100_f64.powf(rng.f64()));
            faults.push(Fault { at, kind, node, span, seed: rng.u64(..) });
            at += Duration::from_millis(if rng.bool() { rng.u64(..200) } else { rng.u64(..3800) });
        }
        faults
    })
}
