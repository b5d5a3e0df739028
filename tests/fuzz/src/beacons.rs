//! A pair, or three nodes, with arbitrary frames beside their own beacons.
//!
//! No machine panics, spins or breaks an invariant, and no two hosts serve an address. While heartbeats pass, no frame makes a
//! node release an address.

use std::collections::BTreeSet;
use std::net::IpAddr;

use standin_cluster::{BEACON_BYTES_MAX, Beacon, Fact, Notice};
use standin_core::machine::Depth;
use standin_ctdb_tools::WithCtdbTools;
use standin_memory_cluster::{Host, SECOND, TestCluster, Wire, address, cluster_config};

use crate::unstructured::Unstructured;

const ADDRESSES: u8 = 4;
/// Beacons travel for at most one step. No action is taken after the end.
const STEP: u64 = 10_000;
const END: u64 = 15 * SECOND;

#[derive(Clone, Default)]
struct Heartbeats {
    /// A bit for each node that receives none.
    deaf: u8,
}

impl Wire<WithCtdbTools> for Heartbeats {
    const CHECK: Depth = Depth::Quick;
    const CARRIES_DATAGRAMS: bool = true;

    fn sent(&mut self, _: u64, _: usize, to: usize, bytes: &mut Vec<u8>) -> Option<Vec<u8>> {
        if (self.deaf >> to) & 1 == 1 {
            bytes.clear();
        }
        None
    }

    fn noticed(&mut self, _: u64, _: usize, _: Notice) {}
}

#[derive(Clone)]
struct Run {
    cluster: TestCluster<WithCtdbTools, Heartbeats>,
    /// The longest beacon that each node has sent, and of those the last.
    samples: Vec<Vec<u8>>,
    /// What each node serves, from the start until heartbeats are lost.
    expected: Option<Vec<Vec<IpAddr>>>,
}

thread_local! {
    static SERVING: [Run; 2] = [2, 3].map(Run::start);
}

/// The first byte selects the cluster. Each action is a byte for its kind, a byte for its node, and its arguments.
pub(crate) fn run(bytes: &[u8]) {
    let mut input = Unstructured(bytes);
    let Some(mut run) = SERVING.with(|all| input.one_of(&all.each_ref()).cloned()) else { return };
    while run.cluster.now < END && run.act(&mut input).is_some() {
        run.advance(STEP);
    }
    run.advance(SECOND);
    run.cluster.check();
}

impl Run {
    fn start(nodes: usize) -> Self {
        let mut cluster = TestCluster::new(Heartbeats::default());
        for node in 0..nodes {
            let host = Host {
                config: cluster_config(nodes, ADDRESSES),
                beacons: Some(Vec::new()),
                ..Host::default()
            };
            cluster.add(host.cluster_machine(address(node)), &[]);
            cluster.hosts[node] = host;
        }
        let mut run = Self { cluster, samples: vec![Vec::new(); nodes], expected: None };
        run.advance(6 * SECOND);
        assert_eq!(run.served().concat().len(), usize::from(ADDRESSES));
        assert!(run.samples.iter().all(|sample| !sample.is_empty()), "a node sends no beacons");
        Self { expected: Some(run.served()), ..run }
    }

    fn act(&mut self, input: &mut Unstructured<'_>) -> Option<()> {
        let (kind, number) = (input.byte()? % 4, input.byte()?);
        let node = usize::from(number) % self.samples.len();
        match kind {
            0 => self.advance(u64::from(number) * STEP),
            1 => self.broadcast(node, input.many()?),
            2 => {
                let mut frame = self.samples[node].clone();
                let (at, bytes) = (usize::from(input.byte()?).min(frame.len()), input.some()?);
                frame.splice(at..frame.len().min(at + bytes.len()), bytes.iter().copied());
                self.broadcast(node, &frame);
            }
            _ => (self.cluster.wire.deaf, self.expected) = (number, None),
        }
        Some(())
    }

    fn broadcast(&mut self, from: usize, payload: &[u8]) {
        let beacon = Beacon::new("eth0".into(), Some([from as u8; 6]), payload.into());
        for to in (0..self.samples.len()).filter(|to| *to != from) {
            self.cluster.observe(to, Fact::Beacons(vec![beacon.clone()]));
        }
    }

    fn advance(&mut self, micros: u64) {
        for _ in 0..micros / STEP {
            self.cluster.run(STEP);
            for from in 0..self.samples.len() {
                for Beacon { payload, .. } in
                    self.cluster.hosts[from].beacons.replace(Vec::new()).unwrap_or_default()
                {
                    assert!(payload.len() <= BEACON_BYTES_MAX);
                    self.broadcast(from, &payload);
                    if payload.len() >= self.samples[from].len() {
                        self.samples[from] = payload;
                    }
                }
            }
            let (served, mut seen) = (self.served(), BTreeSet::new());
            assert!(served.iter().flatten().all(|address| seen.insert(*address)), "split brain: {served:?}");
            assert!(
                self.expected.as_ref().is_none_or(|expected| *expected == served),
                "addresses have moved"
            );
        }
    }

    /// The addresses that pass each host's packet fence.
    fn served(&self) -> Vec<Vec<IpAddr>> {
        let unfenced = |(host, machine): (&Host, &Option<WithCtdbTools>)| {
            let node = machine.as_ref().expect("no frame ends a daemon").as_ref();
            let is_open = node.lease_end().is_some_and(|end| self.cluster.now < end.0);
            host.served().filter(|address| is_open && !node.blocked_addresses().contains(address)).collect()
        };
        self.cluster.hosts.iter().zip(&self.cluster.machines).map(unfenced).collect()
    }
}
