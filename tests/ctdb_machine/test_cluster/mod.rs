//! CTDB nodes in memory, for one exact sequence of packets. Nothing fails here unless a rule says so,
//! and all that crosses a wire is written down.

pub(crate) mod client;
pub(crate) mod node_messages;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::{Deref, DerefMut};

use standin_core::host::{Fact, Placed};
use standin_core::machine::PortId;
use standin_ctdb::Ctdb;
use standin_ctdb::config::Config;
use standin_ctdb::notice::Notice;
use standin_ctdb::types::{Generation, NodeFlags, Pnn, RecoveryMode, RunState};
pub(crate) use standin_memory_cluster::SECOND;
use standin_memory_cluster::address;

use self::node_messages::NodeMessages;

#[derive(Clone)]
pub(crate) struct TestCluster {
    cluster: standin_memory_cluster::TestCluster<Ctdb, NodeMessages>,
    /// Numbers the clients' questions.
    asked: u32,
}

impl Deref for TestCluster {
    type Target = standin_memory_cluster::TestCluster<Ctdb, NodeMessages>;
    fn deref(&self) -> &Self::Target {
        &self.cluster
    }
}

impl DerefMut for TestCluster {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.cluster
    }
}

impl TestCluster {
    /// A cluster of `machines` nodes that start now, after `scripted` ones that the test plays. Each
    /// serves `public`, lines of the public addresses file.
    pub(crate) fn open(scripted: usize, machines: usize, public: &str, config: &Config) -> Self {
        Self::open_each(scripted, public, &vec![config.clone(); scripted + machines])
    }

    /// The same, each node configured for itself.
    pub(crate) fn open_each(scripted: usize, public: &str, configs: &[Config]) -> Self {
        let nodes: String = (0..configs.len()).map(|host| format!("{}\n", address(host))).collect();
        let files = [("nodes", &nodes[..]), ("public_addresses", public)];
        let mut cluster = standin_memory_cluster::TestCluster::new(NodeMessages::default());
        (0..scripted).for_each(|_| cluster.add_scripted(PortId(0), 4379));
        for (host, config) in configs.iter().enumerate().skip(scripted) {
            let config = Config { listen: Some(address(host)), ..config.clone() };
            cluster.add(Ctdb::new(config, host as u64 + 7), &files);
        }
        Self { cluster, asked: 0 }
    }

    /// Three nodes, long enough after their start to serve four addresses.
    pub(crate) fn settled(config: &Config) -> Self {
        Self::settled_with(FOUR, config)
    }

    /// The same with other addresses.
    pub(crate) fn settled_with(public: &str, config: &Config) -> Self {
        Self::settled_each(public, &vec![config.clone(); 3])
    }

    /// The same, each node configured for itself.
    pub(crate) fn settled_each(public: &str, configs: &[Config]) -> Self {
        let mut cluster = Self::open_each(0, public, configs);
        cluster.run(45 * SECOND);
        cluster.assert_settled();
        cluster
    }

    /// Goes on until something holds, at most so many microseconds; says whether it does.
    pub(crate) fn run_until(&mut self, us: u64, holds: impl Fn(&Self) -> bool) -> bool {
        let end = self.now + us;
        while !holds(self) && self.now < end {
            self.run(SECOND / 100);
        }
        holds(self)
    }

    /// A node that the test plays dials another.
    pub(crate) fn dial_as(&mut self, scripted: usize, to: usize) {
        self.cluster.dial_as(scripted, to, PortId(0));
    }

    /// A packet on the link from one node to another, as if that one had sent it.
    pub(crate) fn send_as(&mut self, scripted: u32, to: u32, bytes: &[u8]) {
        assert!(self.speak_as(scripted as usize, to as usize, true, bytes), "it has dialled");
    }

    /// An operator adds an address to a host's eth1 by hand.
    pub(crate) fn put_by_hand(&mut self, pnn: u32, address: IpAddr) {
        let placed = Placed { interface: "eth1".into(), address, prefix: 24 };
        self.hosts[pnn as usize].kernel.insert(placed.clone());
        self.fact(pnn as usize, Fact::Appeared(placed));
    }

    /// What a node's machine is, if it runs.
    pub(crate) fn machine(&self, pnn: u32) -> &Ctdb {
        self.machines[pnn as usize].as_ref().expect("it runs")
    }

    /// The node that all follow.
    pub(crate) fn leader(&self) -> Pnn {
        let leader = self.machine(self.hosts.len() as u32 - 1).leader();
        leader.expect("a leader")
    }

    /// What the first node noticed, from a place in the list on.
    pub(crate) fn noticed(&self, from: usize) -> impl Iterator<Item = &Notice> {
        self.wire.notices[from..].iter().filter(|(_, who, _)| *who == Pnn(0)).map(|(_, _, notice)| notice)
    }

    /// Whether the first node has finished a recovery since then.
    pub(crate) fn has_recovered(&self, from: usize) -> bool {
        self.noticed(from).any(|notice| matches!(notice, Notice::RecoveryFinished { .. }))
    }

    /// All nodes are healthy: one leader, one generation, everything served once.
    pub(crate) fn assert_settled(&self) {
        let generation = self.machine(0).generation();
        assert_ne!(generation, Generation::INVALID);
        for pnn in 0..self.hosts.len() as u32 {
            let machine = self.machine(pnn);
            assert_eq!(machine.recovery_mode(), RecoveryMode::Normal, "n{pnn}");
            assert_eq!(machine.runstate(), RunState::Running, "n{pnn}");
            assert_eq!(machine.generation(), generation, "n{pnn}");
            assert_eq!(machine.leader(), Some(self.leader()), "n{pnn}");
            for other in 0..self.hosts.len() as u32 {
                assert_eq!(machine.flags(Pnn(other)), Some(NodeFlags::empty()), "n{other} as n{pnn} sees it");
            }
            for held in machine.public_addresses() {
                let serves = |pnn: &usize| self.hosts[*pnn].served().any(|served| served == held.address);
                let holders: Vec<_> = (0..self.hosts.len()).filter(serves).collect();
                assert_eq!(holders.len(), 1, "{} is at {holders:?}", held.address);
                assert_eq!(held.holder, Some(Pnn(holders[0] as u32)), "{} as n{pnn} sees it", held.address);
            }
        }
        self.assert_served_once();
    }

    /// No address is at two hosts.
    pub(crate) fn assert_served_once(&self) {
        let mut seen = BTreeMap::new();
        for (pnn, host) in self.hosts.iter().enumerate() {
            for address in host.served() {
                assert_eq!(seen.insert(address, pnn), None, "{address} is also at n{pnn}");
            }
        }
    }
}

/// Four public addresses.
pub(crate) const FOUR: &str = "10.1.0.1/24 eth1\n10.1.0.2/24 eth1\n10.1.0.3/24 eth1\n10.1.0.4/24 eth1\n";

/// As long as a control may take, and a little.
pub(crate) const PATIENCE: u64 = 61 * SECOND;

/// The bytes that an encoder writes.
pub(crate) fn encoded(encode: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode(&mut bytes);
    bytes
}
