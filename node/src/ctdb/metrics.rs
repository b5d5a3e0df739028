//! What a node tells of itself and its cluster in metrics: a copy of the state once a second, and what is counted.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_core::ctdb::Ctdb;
use standin_core::ctdb::moves::{Move, Reason, Unfit};
use standin_core::ctdb::types::{NodeFlags, Pnn};
use standin_core::time::{Duration, Instant};

use crate::runtime::clock::Clock;
use crate::runtime::jobs::scripts::Scripts;
use crate::runtime::metrics::page::Page;
use crate::runtime::metrics::{Metrics, State};

/// The least that was left of a lease is that of this time at least, and of twice as much at most.
const MINUTE: Duration = Duration::from_secs(60);

/// Upper bounds of the delays that are counted, in microseconds. A host may stand still for 50 ms with the timing `fast`,
/// and for 150 ms with `normal`.
const BOUNDS: [u64; 6] = [1_000, 10_000, 50_000, 150_000, 500_000, 2_000_000];

/// What a node's flags say, and the label of each.
const STATES: [(NodeFlags, &str); 4] = [
    (NodeFlags::UNHEALTHY, "unhealthy"),
    (NodeFlags::PERMANENTLY_DISABLED, "drained"),
    (NodeFlags::STOPPED, "stopped"),
    (NodeFlags::BANNED, "banned"),
];

/// Causes of moves, as their label has them.
const CAUSES: [&str; 17] = [
    "lost",
    "unhealthy",
    "no_link",
    "refused",
    "drained",
    "stopped",
    "banned",
    "removed",
    "no_majority",
    "shutdown",
    "by_hand",
    "reload",
    "node_ready",
    "spread",
    "put_back",
    "other_interface",
    "unknown",
];

const fn cause(reason: &Reason) -> &'static str {
    match reason {
        Reason::Unfit(_, unfit) => match unfit {
            Unfit::Removed => "removed",
            Unfit::Lost { .. } => "lost",
            Unfit::Banned => "banned",
            Unfit::Stopped => "stopped",
            Unfit::Drained { .. } => "drained",
            Unfit::Stopping => "shutdown",
            Unfit::NoMajority => "no_majority",
            Unfit::Unhealthy { .. } => "unhealthy",
            Unfit::NoLink { .. } => "no_link",
            Unfit::Refused | Unfit::ScriptFailed => "refused",
            Unfit::Unable => "unknown",
        },
        Reason::ByHand => "by_hand",
        Reason::Reloaded => "reload",
        Reason::Back(_) | Reason::First(_) => "node_ready",
        Reason::Spread => "spread",
        Reason::PutBack { .. } => "put_back",
        Reason::OtherInterface { .. } => "other_interface",
        Reason::NotTaken(_) | Reason::Unseen => "unknown",
    }
}

/// Follows a machine.
#[derive(Debug)]
pub(super) struct NodeMetrics {
    metrics: Metrics,
    clock: Clock,
    margin: LeaseMargin,
    delays: Delays,
    /// By cause.
    moves: BTreeMap<&'static str, u64>,
}

/// How much was left of the lease when it was renewed: the least since a time, and of the minute before.
#[derive(Clone, Copy, Debug)]
struct LeaseMargin {
    since: Instant,
    least: Duration,
    before: Duration,
}

/// How late the daemon saw its deadlines.
#[derive(Clone, Copy, Debug, Default)]
struct Delays {
    counts: [u64; BOUNDS.len()],
    count: u64,
    sum: Duration,
}

/// The copy.
struct NodeState {
    /// Each with the node that serves it, and whether this one could.
    addresses: Vec<(IpAddr, Option<Pnn>, bool)>,
    /// The number and the address of each, and whether it is heard.
    nodes: Vec<(Pnn, IpAddr, bool)>,
    flags: NodeFlags,
    checks: Vec<(String, bool)>,
    /// None by CTDB's rules.
    margin: Option<Duration>,
    delays: Delays,
    moves: BTreeMap<&'static str, u64>,
}

impl LeaseMargin {
    const fn new(since: Instant) -> Self {
        Self { since, least: Duration(u64::MAX), before: Duration(u64::MAX) }
    }

    fn note(&mut self, now: Instant, left: Duration) {
        if now.since(self.since) >= MINUTE {
            *self = Self { since: now, least: left, before: self.least };
        }
        self.least = self.least.min(left);
    }
}

impl Delays {
    fn note(&mut self, delay: Duration) {
        let bounds = self.counts.iter_mut().zip(BOUNDS);
        bounds.filter(|(_, bound)| delay.as_micros() <= *bound).for_each(|(count, _)| *count += 1);
        self.count += 1;
        self.sum = Duration(self.sum.0.saturating_add(delay.0));
    }
}

impl NodeMetrics {
    pub(super) fn new(metrics: Metrics, clock: Clock) -> Self {
        let (margin, delays) = (LeaseMargin::new(Instant::START), Delays::default());
        let moves = CAUSES.map(|cause| (cause, 0)).into();
        Self { metrics, clock, margin, delays, moves }
    }

    /// Addresses have moved.
    pub(super) fn moved(&mut self, moves: &[Move]) {
        for one in moves {
            *self.moves.entry(cause(&one.reason)).or_default() += 1;
        }
    }

    /// The daemon saw a deadline so late.
    pub(super) fn woke_late(&mut self, delay: Duration) {
        self.delays.note(delay);
    }

    /// A lease that would have ended then was renewed.
    pub(super) fn renewed(&mut self, end: Instant) {
        let now = self.clock.now();
        self.margin.note(now, end.since(now));
    }

    /// Copies the state, if it is time.
    pub(super) fn turned(&self, machine: &Ctdb, scripts: &Scripts) {
        let Self { metrics, clock, margin, delays, moves } = self;
        metrics.copy(|| {
            let now = clock.now();
            let of_node = |pnn| Some((pnn, machine.address(pnn)?, machine.hears(now, pnn)));
            let nodes: Vec<_> = (0..machine.node_count()).map(Pnn).filter_map(of_node).collect();
            let heard: BTreeSet<Pnn> = nodes.iter().filter(|node| node.2).map(|node| node.0).collect();
            // Both have the same order.
            let mut able = machine.could_serve().peekable();
            let addresses = machine.public_addresses().map(|public| {
                let able = able.next_if_eq(&public.address).is_some();
                (public.address, public.holder.filter(|holder| heard.contains(holder)), able)
            });
            NodeState {
                addresses: addresses.collect(),
                flags: machine.pnn().and_then(|pnn| machine.flags(pnn)).unwrap_or_default(),
                checks: scripts.checks(),
                margin: machine.leases_in_force().map(|_| match machine.lease_end() {
                    Some(end) => margin.least.min(margin.before).min(end.since(now)),
                    None => Duration::ZERO,
                }),
                delays: *delays,
                moves: moves.clone(),
                nodes,
            }
        });
    }
}

fn seconds(time: Duration) -> f64 {
    time.as_micros() as f64 / 1e6
}

impl State for NodeState {
    fn write(&self, page: &mut Page) {
        let names: BTreeMap<Pnn, String> =
            self.nodes.iter().map(|(pnn, address, _)| (*pnn, address.to_string())).collect();
        let help = "Whether a node serves the address, as this one knows it; the label names that node.";
        let mut family = page.family("standin_address_served", "gauge", help);
        for (address, holder, _) in &self.addresses {
            let node = holder.and_then(|holder| names.get(&holder)).map_or("", String::as_str);
            family.sample(&[("address", &address.to_string()), ("node", node)], u8::from(holder.is_some()));
        }
        let help = "Whether this node could serve the address now: the sum over all nodes is how many can.";
        let able = self.addresses.iter().map(|(address, _, able)| (address, *able));
        page.flags("standin_address_able", help, "address", able);
        let help = "Addresses that no node serves, as this one knows it.";
        let unserved = self.addresses.iter().filter(|(_, holder, _)| holder.is_none()).count();
        page.gauge("standin_addresses_unserved", help, unserved);
        let help = "Addresses that have moved, as this node saw it, by the cause.";
        let mut family = page.family("standin_address_moves_total", "counter", help);
        for (cause, count) in &self.moves {
            family.sample(&[("cause", cause)], count);
        }
        let heard = self.nodes.iter().map(|(_, address, heard)| (address, *heard));
        page.flags("standin_node_heard", "Whether this node hears the other.", "node", heard);
        let help = "Whether this node is in a state in which it serves no address.";
        let states = STATES.map(|(flag, name)| (name, self.flags.contains(flag)));
        page.flags("standin_node_state", help, "state", states);
        let checks = self.checks.iter().cloned();
        page.flags("standin_check_up", "Whether a check of this node succeeds.", "check", checks);
        if let Some(margin) = self.margin {
            let help = "Least time that was left of this node's lease within the last minute; 0 without one.";
            page.gauge("standin_lease_margin_seconds", help, seconds(margin));
        }
        self.delays.write(page);
    }
}

impl Delays {
    fn write(&self, page: &mut Page) {
        let help = "How late the daemon woke: its host gave it no processor time, or it was busy.";
        let mut family = page.family("standin_wake_delay_seconds", "histogram", help);
        for (bound, count) in BOUNDS.iter().zip(self.counts) {
            family.part("_bucket", &[("le", &seconds(Duration(*bound)).to_string())], count);
        }
        family.part("_bucket", &[("le", "+Inf")], self.count);
        family.part("_sum", &[], seconds(self.sum));
        family.part("_count", &[], self.count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_margin_is_told_for_a_minute_at_least() {
        let at = |secs| Instant::START + Duration::from_secs(secs);
        let mut margin = LeaseMargin::new(at(0));
        let mut after = |secs, left| {
            margin.note(at(secs), Duration::from_millis(left));
            margin.least.min(margin.before)
        };
        let told =
            [(1, 300), (59, 100), (61, 300), (118, 300), (122, 300)].map(|(secs, left)| after(secs, left));
        assert_eq!(told, [300, 100, 100, 100, 300].map(Duration::from_millis));
    }

    #[test]
    fn a_delay_counts_in_each_bucket_that_it_fits() {
        let mut delays = Delays::default();
        for micros in [500, 50_000, 5_000_000] {
            delays.note(Duration(micros));
        }
        assert_eq!((delays.counts, delays.count, delays.sum), ([1, 1, 2, 2, 2, 2], 3, Duration(5_050_500)));
    }

    /// Prometheus reads it every few seconds.
    #[test]
    fn the_page_of_the_largest_cluster_is_below_a_mebibyte() {
        let address = |number: u32| IpAddr::from((0x0a64_0000 + number).to_be_bytes());
        let state = NodeState {
            addresses: (0..5000).map(|number| (address(number), Some(Pnn(1)), true)).collect(),
            nodes: (0..3).map(|number| (Pnn(number), address(0x1_0000 + number), true)).collect(),
            flags: NodeFlags::empty(),
            checks: Vec::new(),
            margin: None,
            delays: Delays::default(),
            moves: BTreeMap::new(),
        };
        let (mut page, begin) = (Page::default(), std::time::Instant::now());
        state.write(&mut page);
        let (took, bytes) = (begin.elapsed(), page.into_text().len());
        println!("{bytes} bytes in {took:?}");
        assert!((500_000..1 << 20).contains(&bytes), "{bytes}");
    }
}
