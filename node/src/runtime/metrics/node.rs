//! What a node tells of itself and its cluster in metrics: a copy of the state once a second, and what is counted.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use standin_cluster::{ConnectionCounts, MoveRecord, TimingStatus};
use standin_core::time::{Duration, Instant};

use super::claims::{self, CallCounts, ClaimCalls};
use super::page::Page;
use super::recorder::RecorderCounts;
use super::{Metrics, State};
use crate::clock::Clock;
use crate::net::fence::Fence;

/// The least that was left of a lease is that of this time at least, and of twice as much at most.
const MINUTE: Duration = Duration::from_secs(60);

/// Upper bounds of the delays that are counted, in microseconds.
const BOUNDS: [u64; 6] = [1_000, 10_000, 50_000, 150_000, 500_000, 2_000_000];

/// The states in which a node serves no address, as their label has them.
const STATES: [&str; 4] = ["unhealthy", "drained", "stopped", "banned"];

/// Causes of moves, as their label has them.
const CAUSES: &[&str] = &[
    "lost",
    "rejected",
    "unhealthy",
    "check",
    "score",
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
    "claim",
    "unknown",
];

/// Follows a machine.
#[derive(Debug)]
pub(crate) struct NodeMetrics {
    metrics: Metrics,
    clock: Clock,
    margin: LeaseMargin,
    delays: Delays,
    /// By cause.
    moves: BTreeMap<&'static str, Counts>,
    /// How often the packet fence was repaired.
    pub(crate) fence_repairs: u64,
    pub(crate) claim_calls: ClaimCalls,
    /// None in CTDB mode.
    pub(crate) recorder: Option<Arc<RecorderCounts>>,
    /// None by CTDB's rules.
    pub(crate) connections: Option<ConnectionCounts>,
}

/// What has happened to addresses for one cause.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    moves: u64,
    outages: u64,
    downtime: Duration,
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

/// What a machine contributes to the page.
pub(crate) struct Snapshot {
    /// Each address, the number of the node that serves it, and whether this node could.
    pub(crate) addresses: Vec<(IpAddr, Option<u32>, bool)>,
    /// Each node's number and address, and whether it is up.
    pub(crate) nodes: Vec<(u32, IpAddr, bool)>,
    /// For nodes with several heartbeat paths: the node, its address on one path, and whether that works.
    pub(crate) paths: Vec<(IpAddr, IpAddr, bool)>,
    /// Whether this node is unhealthy, drained, stopped and banned.
    pub(crate) states: [bool; 4],
    pub(crate) checks: Vec<(String, bool)>,
    pub(crate) address_checks: AddressChecks,
    /// The units that should run on this node or have failed there, each with whether it runs.
    pub(crate) units: BTreeMap<String, bool>,
    /// Whether each address is served, and its service works; empty by CTDB's rules.
    pub(crate) available: Vec<(IpAddr, bool)>,
    /// The addresses that have a claim.
    pub(crate) claims: Vec<(IpAddr, standin_cluster::ClaimState)>,
    /// The time left of this node's lease, zero without one; none by CTDB's rules.
    pub(crate) lease_left: Option<Duration>,
    /// The fence that this node relies on, and why that is not the packet fence; none without leases.
    pub(crate) fence: Option<(&'static str, Option<String>)>,
    /// None by CTDB's rules.
    pub(crate) timing: Option<TimingStatus>,
    /// Whether beacons protect the pair; none in other clusters.
    pub(crate) protected: Option<bool>,
    /// How many problems of each kind `standin status` shows.
    pub(crate) problems: BTreeMap<&'static str, usize>,
}

/// What follows from the checks that addresses name.
#[derive(Default)]
pub(crate) struct AddressChecks {
    /// Each such check, and whether it is a problem.
    pub(crate) alarms: Vec<(String, bool)>,
    /// Each address that requires checks, and whether only those keep this node from serving it.
    pub(crate) standby: Vec<(IpAddr, bool)>,
    /// This node's score for each address that has scores.
    pub(crate) scores: Vec<(IpAddr, u8)>,
}

/// The copy that the server's thread reads.
struct NodeState {
    snapshot: Snapshot,
    margin: Option<Duration>,
    delays: Delays,
    moves: BTreeMap<&'static str, Counts>,
    fence_repairs: u64,
    claim_calls: CallCounts,
    recorder: Option<Arc<RecorderCounts>>,
    connections: Option<ConnectionCounts>,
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
    pub(crate) fn new(metrics: Metrics, clock: Clock) -> Self {
        let (margin, delays) = (LeaseMargin::new(Instant::START), Delays::default());
        let moves = CAUSES.iter().map(|cause| (*cause, Counts::default())).collect();
        Self {
            metrics,
            clock,
            margin,
            delays,
            moves,
            fence_repairs: 0,
            claim_calls: ClaimCalls::default(),
            recorder: None,
            connections: None,
        }
    }

    /// Counts a move.
    pub(crate) fn moved(&mut self, cause: &str) {
        if let Some(counts) = self.moves.get_mut(cause) {
            counts.moves += 1;
        }
    }

    /// Counts an entry of a `standin.toml` cluster's history.
    pub(crate) fn recorded(&mut self, record: &MoveRecord) {
        if let Some(counts) = self.moves.get_mut(record.cause.as_str()) {
            counts.moves += u64::from(record.is_move);
            counts.outages += u64::from(record.is_outage);
            counts.downtime =
                Duration(counts.downtime.0.saturating_add(record.downtime.unwrap_or_default().0));
        }
    }

    /// The daemon saw a deadline so late.
    pub(crate) fn woke_late(&mut self, delay: Duration) {
        self.delays.note(delay);
    }

    /// A lease that would have ended then was renewed.
    pub(crate) fn renewed(&mut self, end: Instant) {
        let now = self.clock.now();
        self.margin.note(now, end.since(now));
    }

    /// Copies the state, if it is time.
    pub(crate) fn publish(&self, snapshot: impl FnOnce(Instant) -> Snapshot) {
        self.metrics.copy(|| {
            let snapshot = snapshot(self.clock.now());
            let margin = snapshot.lease_left.map(|left| self.margin.least.min(self.margin.before).min(left));
            NodeState {
                snapshot,
                margin,
                delays: self.delays,
                moves: self.moves.clone(),
                fence_repairs: self.fence_repairs,
                claim_calls: self.claim_calls.counts(),
                recorder: self.recorder.clone(),
                connections: self.connections,
            }
        });
    }
}

fn seconds(time: Duration) -> f64 {
    time.as_micros() as f64 / 1e6
}

impl State for NodeState {
    fn write(&self, page: &mut Page) {
        let Snapshot { addresses, nodes, states, checks, .. } = &self.snapshot;
        let names: BTreeMap<u32, String> =
            nodes.iter().map(|(number, address, _)| (*number, address.to_string())).collect();
        let help = "Whether a node serves the address, as seen by this node; the label names that node.";
        let mut family = page.family("standin_address_served", "gauge", help);
        for (address, holder, _) in addresses {
            let node = holder.and_then(|holder| names.get(&holder)).map_or("", String::as_str);
            family.sample(&[("address", &address.to_string()), ("node", node)], u8::from(holder.is_some()));
        }
        let help = "Whether this node could serve the address now: the sum over all nodes is how many can.";
        let able = addresses.iter().map(|(address, _, able)| (address, *able));
        page.flags("standin_address_able", help, "address", able);
        let help = "Addresses that no node serves, as seen by this node.";
        let unserved = addresses.iter().filter(|(_, holder, _)| holder.is_none()).count();
        page.gauge("standin_addresses_unserved", help, unserved);
        let help = "Addresses that have moved, as seen by this node, by cause.";
        let mut family = page.family("standin_address_moves_total", "counter", help);
        for (cause, counts) in &self.moves {
            family.sample(&[("cause", cause)], counts.moves);
        }
        let help = "Problems that `standin status` shows on this node, by kind.";
        let mut family = page.family("standin_problem", "gauge", help);
        for (kind, count) in &self.snapshot.problems {
            family.sample(&[("kind", kind)], count);
        }
        let heard = nodes.iter().map(|(_, address, heard)| (address, *heard));
        page.flags(
            "standin_node_heard",
            "Whether this node receives the other node's heartbeats.",
            "node",
            heard,
        );
        if !self.snapshot.paths.is_empty() {
            let help = "Whether heartbeats pass both ways between this node and one of several addresses of another.";
            let mut family = page.family("standin_path_up", "gauge", help);
            for (node, remote, up) in &self.snapshot.paths {
                family.sample(&[("node", &node.to_string()), ("remote", &remote.to_string())], u8::from(*up));
            }
        }
        let help =
            "Whether this node is `unhealthy`, `drained`, `stopped` or `banned`, and so serves nothing.";
        let states = STATES.into_iter().zip(*states);
        page.flags("standin_node_state", help, "state", states);
        let checks = checks.iter().cloned();
        page.flags("standin_check_up", "Whether a check of this node succeeds.", "check", checks);
        self.snapshot.address_checks.write(page);
        if !self.snapshot.units.is_empty() {
            let mut family =
                page.family("standin_unit_up", "gauge", "Whether a unit runs that this node has started.");
            for (unit, up) in &self.snapshot.units {
                family.sample(&[("unit", unit)], u8::from(*up));
            }
        }
        if !self.snapshot.available.is_empty() {
            let help = "Whether a node serves the address, and its units and required checks are up there.";
            page.flags("standin_address_available", help, "address", self.snapshot.available.iter().copied());
        }
        claims::write(page, &self.snapshot.claims, &self.claim_calls);
        if let Some(margin) = self.margin {
            let help = "Minimum remaining time of this node's lease during the last minute; 0 without one.";
            page.gauge("standin_lease_margin_seconds", help, seconds(margin));
        }
        if let Some((used, fallback)) = &self.snapshot.fence {
            let fences = Fence::NAMES.map(|name| (name, name == *used));
            page.flags("standin_fence", "Whether this node relies on this fence now.", "fence", fences);
            let help =
                "Whether this node relies on the guard because the packet fence is not effective, and why.";
            let reason = fallback.as_deref().unwrap_or_default();
            page.flags("standin_fence_fallback", help, "reason", [(reason, fallback.is_some())]);
            let help = "How often the packet fence was found displaced or removed, and was attached again.";
            page.family("standin_fence_repairs_total", "counter", help).sample(&[], self.fence_repairs);
        }
        if let Some(protected) = self.snapshot.protected {
            let help = "Whether beacons pass both ways between the two nodes on the link of every address.";
            page.gauge("standin_pair_protected", help, u8::from(protected));
        }
        self.snapshot.timing.iter().for_each(|timing| write_timing(page, timing));
        if let Some(counts) = &self.connections {
            write_outages(page, &self.moves);
            write_connections(page, counts);
        }
        self.recorder.iter().for_each(|counts| counts.write(page));
        self.delays.write(page);
    }
}

fn write_timing(page: &mut Page, timing: &TimingStatus) {
    let mut write = |name, help, stall: u32, round_trip: u32| {
        let mut family = page.family(name, "gauge", help);
        family.sample(&[("kind", "stall")], f64::from(stall) / 1e3);
        family.sample(&[("kind", "round_trip")], f64::from(round_trip) / 1e3);
    };
    let help =
        "This node's longest stall during the last minute, and its round trip to the most distant node.";
    write("standin_timing_measured_seconds", help, timing.longest_stall_ms, timing.round_trip_ms);
    let help = "The `stall` and the `round_trip` that this node's timing tolerates.";
    write(
        "standin_timing_tolerated_seconds",
        help,
        timing.tolerated_stall_ms,
        timing.tolerated_round_trip_ms,
    );
}

fn write_outages(page: &mut Page, causes: &BTreeMap<&'static str, Counts>) {
    let help = "Outages that no other node ended within two seconds, or that a lost quorum caused.";
    let mut family = page.family("standin_address_outages_total", "counter", help);
    for (cause, counts) in causes {
        family.sample(&[("cause", cause)], counts.outages);
    }
    let help =
        "Downtime of finished moves and outages, with detection time, summed over addresses, by cause.";
    let mut family = page.family("standin_address_downtime_seconds_total", "counter", help);
    for (cause, counts) in causes {
        family.sample(&[("cause", cause)], seconds(counts.downtime));
    }
}

fn write_connections(page: &mut Page, counts: &ConnectionCounts) {
    let help = "Open TCP connections to the addresses that this node holds.";
    page.gauge("standin_connections_tracked", help, counts.tracked);
    let help = "Connections of other or earlier holders, which this node resets when it has their address.";
    page.gauge("standin_connections_standby", help, counts.standby);
    let help = "Connections that were not kept because of a limit: their clients are not reset.";
    page.family("standin_connections_ignored_total", "counter", help).sample(&[], counts.ignored);
    let help = "Connections of earlier holders that this node has sent a tickle ACK for.";
    page.family("standin_connections_reset_total", "counter", help).sample(&[], counts.reset);
}

impl AddressChecks {
    fn write(&self, page: &mut Page) {
        if !self.alarms.is_empty() {
            let help =
                "Whether a check that addresses name is down where its option `alarm` requires it to be up.";
            page.flags("standin_check_alarm", help, "check", self.alarms.iter().cloned());
        }
        if !self.standby.is_empty() {
            let help = "Whether this node is healthy, but a check that the address requires is down on it.";
            page.flags("standin_address_standby", help, "address", self.standby.iter().copied());
        }
        if !self.scores.is_empty() {
            let help = "This node's priority for the address plus the weights of its checks.";
            let mut family = page.family("standin_address_score", "gauge", help);
            for (address, score) in &self.scores {
                family.sample(&[("address", &address.to_string())], score);
            }
        }
    }
}

impl Delays {
    fn write(&self, page: &mut Page) {
        let help =
            "A histogram of how late the daemon's timers fired, because it got no CPU time or was busy.";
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
    use standin_cluster::ClaimState;

    use super::*;
    use crate::reference_pages::{compare, metrics_table};
    use crate::runtime::metrics::ListenAddress;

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

    fn address(number: u32) -> IpAddr {
        IpAddr::from((0x0a64_0000 + number).to_be_bytes())
    }

    /// A node with so many addresses that exports every metric.
    fn full_state(addresses: u32) -> NodeState {
        let (first, check) = (address(0), (String::from("web"), true));
        let snapshot = Snapshot {
            addresses: (0..addresses).map(|number| (address(number), Some(1), true)).collect(),
            nodes: (0..3).map(|number| (number, address(0x1_0000 + number), true)).collect(),
            paths: vec![(first, first, true)],
            states: [false; 4],
            checks: vec![check.clone()],
            address_checks: AddressChecks {
                alarms: vec![check.clone()],
                standby: vec![(first, true)],
                scores: vec![(first, 100)],
            },
            available: vec![(first, true)],
            claims: vec![(first, ClaimState::Verified)],
            units: BTreeMap::from([check]),
            lease_left: None,
            fence: Some(("packets", None)),
            timing: Some(TimingStatus::default()),
            protected: Some(true),
            problems: BTreeMap::from([("lost", 0)]),
        };
        NodeState {
            snapshot,
            margin: Some(MINUTE),
            delays: Delays::default(),
            moves: BTreeMap::from([("lost", Counts::default())]),
            claim_calls: CallCounts::default(),
            recorder: Some(Arc::default()),
            fence_repairs: 0,
            connections: Some(ConnectionCounts::default()),
        }
    }

    #[test]
    fn the_reference_pages_are_current() {
        let metrics = Metrics::default();
        metrics.listen(Some(ListenAddress::Socket(([127, 0, 0, 1], 0).into())), []);
        metrics.copy(|| full_state(1));
        compare("docs/reference/metrics.md", "metrics", &metrics_table(&metrics.0.site.page()));
    }

    /// Prometheus reads it every few seconds.
    #[test]
    fn the_page_of_the_largest_cluster_is_below_a_mebibyte() {
        let state = full_state(5000);
        let (mut page, begin) = (Page::default(), std::time::Instant::now());
        state.write(&mut page);
        let (took, bytes) = (begin.elapsed(), page.into_text().len());
        println!("{bytes} bytes in {took:?}");
        assert!((500_000..1 << 20).contains(&bytes), "{bytes}");
    }
}
