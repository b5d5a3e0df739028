//! How nodes come to know each other, and what it costs: a list they all read, flooding, gossip
//! with few of many, and Redis Cluster's gossip, each in the same world.

mod dissemination;
mod searches;
mod seeker;

use std::convert::Infallible;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;

use standin_core::host::{Done, Fact, Job};
use standin_core::machine::{Endpoint, Machine};
use standin_core::rng::Rng;
use standin_core::time::Duration;
use standin_ctdb::types::Pnn;
use standin_gossip::config::{Role, SPARING_FROM};
use standin_gossip::slots::SLOTS;
use standin_gossip::{Config, Gossip};
use standin_sim_engine::kit_helpers::{pass, setup};

pub use self::dissemination::{ENTRY, Silent, Spread, Way};
pub use self::searches::{Searching, search};
pub use self::seeker::WAYS;
use crate::kit::Kit;
use crate::plan::NODES_MAX;
use crate::world::disk::Disk;
use crate::world::ids::{HostId, Net};
use crate::world::kernel::Kernel;
use crate::world::{Boot, Translator, World};
use standin_sim_ctdb::CtdbKit;

/// A way to find each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topology {
    /// CTDB's nodes file, and a link each way between every two.
    List,
    /// Flooding, over four links a node.
    Flood,
    /// Each second ten random members to three random ones, and back.
    FewOfMany,
    /// Each second everything to one random member, and back.
    AllToOne,
    /// Redis Cluster's gossip, MEET along a chain, node timeout 15 s.
    Redis,
    /// The same of nodes that gossip sparingly.
    Sparing,
}

impl Topology {
    /// All of them, in the order of the table.
    pub const ALL: [Self; 6] =
        [Self::List, Self::Flood, Self::FewOfMany, Self::AllToOne, Self::Redis, Self::Sparing];

    /// As the table has it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::List => "central list (nodes file), full mesh",
            Self::Flood => "flooding, 4 links a node",
            Self::FewOfMany => "gossip, 10 members to 3 a second",
            Self::AllToOne => "gossip, all members to 1 a second",
            Self::Redis => "Redis Cluster, MEET in a chain",
            Self::Sparing => "the same, sparingly (ours)",
        }
    }

    /// Whether so many nodes can be run.
    #[must_use]
    pub const fn runs(self, nodes: u32) -> bool {
        match self {
            // As many as a simulated CTDB cluster takes.
            Self::List => nodes <= NODES_MAX,
            Self::Flood | Self::FewOfMany | Self::AllToOne | Self::Redis => true,
            // Smaller ones do as Redis does.
            Self::Sparing => nodes >= SPARING_FROM,
        }
    }
}

/// What became of a cluster that starts from nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Spreading {
    /// Until every node knew (with a list: was connected to) every other; none within the limit.
    pub all_know_us: Option<u64>,
    /// Bytes of payload a node sent until then, the mean.
    pub bytes_a_node: u64,
    /// Bytes of payload a node sent in each of the ten seconds that began twenty seconds later.
    pub idle_bytes_a_second: u64,
}

/// When a run is given up.
const LIMIT: Duration = Duration::from_secs(300);
/// How often the members' tables are read.
const LOOK: Duration = Duration::from_millis(20);

/// Starts so many nodes at once and lets them find each other.
#[must_use]
pub fn spread(topology: Topology, nodes: u32, seed: u64) -> Spreading {
    let gossip = |peers, entries| Way::Gossip { peers, entries };
    match topology {
        Topology::List => list(nodes, seed),
        Topology::Flood => small(Way::Flood, nodes, seed),
        Topology::FewOfMany => small(gossip(3, 10), nodes, seed),
        Topology::AllToOne => small(gossip(1, 0), nodes, seed),
        Topology::Redis => redis(nodes, 0, seed),
        Topology::Sparing => redis(nodes, SPARING_FROM, seed),
    }
}

/// Where a node lives: a /16 has room for all.
fn address(node: u32) -> IpAddr {
    Ipv4Addr::new(10, 0, (node / 250) as u8, (node % 250) as u8 + 1).into()
}

fn socket(node: u32) -> SocketAddr {
    SocketAddr::new(address(node), 7_000)
}

/// A world of so many hosts, their daemons started.
fn started<M: Machine>(nodes: u32, seed: u64, daemons: Rc<dyn Translator<M>>) -> World<M> {
    let mut world = World::new(seed, daemons);
    for node in 0..nodes {
        let host = world.add_member(Kernel::new().plugged("eth0", Net::Private, address(node), 16));
        world.start(host);
    }
    world
}

#[derive(Debug)]
struct Members {
    way: Way,
}

impl Translator<Spread> for Members {
    fn boot(&self, host: HostId, _: &Disk, seed: u64) -> Spread {
        let mut rng = Rng::new(seed, 2);
        let links = if self.way == Way::Flood { 4 } else { 1 };
        let mut bootstrap: Vec<u32> =
            (0..links).filter(|_| host.0 > 0).map(|_| rng.below(host.0.into()) as u32).collect();
        bootstrap.sort_unstable();
        bootstrap.dedup();
        Spread::new(self.way, host.0, socket, bootstrap, seed)
    }
    fn job(&self, job: Infallible) -> Job {
        match job {}
    }
    fn done(&self, _: Done) {}
    fn fact(&self, _: Fact) -> Option<()> {
        None
    }
}

fn small(way: Way, nodes: u32, seed: u64) -> Spreading {
    watch(started(nodes, seed, Rc::new(Members { way })), nodes, |member| member.known() == nodes as usize)
}

fn list(nodes: u32, seed: u64) -> Spreading {
    let setup = setup(seed, nodes, &[]);
    let mut world = CtdbKit::new(&setup).expect("the defaults are right").build(&setup);
    world.members().for_each(|host| world.start(host));
    watch(world, nodes, |machine| (0..nodes).all(|other| machine.is_connected(Pnn(other))))
}

#[derive(Debug)]
struct Redis {
    sparing_from: u32,
}

impl Boot<Gossip> for Redis {
    fn boot(&self, host: HostId, _: &Disk, seed: u64) -> Gossip {
        let mut config = Config::new(address(host.0), 7_000);
        // A witness refuses more than one slot.
        config.role = Role::Register;
        config.require_full_coverage = false;
        config.sparing_from = self.sparing_from;
        Gossip::new(config, seed)
    }
}

fn redis(nodes: u32, sparing_from: u32, seed: u64) -> Spreading {
    let mut world: World<Gossip> = started(nodes, seed, Rc::new(Redis { sparing_from }));
    // All are up before the first is told to meet another.
    pass(&mut world, Duration::from_secs(1));
    // As real ones were measured: epochs and slots first, then each meets the one before it.
    for node in 0..nodes {
        let slot = |node: u32| u32::from(SLOTS) * node / nodes;
        let (epoch, first, last) = (node + 1, slot(node), slot(node + 1) - 1);
        let mut says =
            format!("CLUSTER SET-CONFIG-EPOCH {epoch}\r\nCLUSTER ADDSLOTSRANGE {first} {last}\r\n");
        if node > 0 {
            says.push_str(&format!("CLUSTER MEET {} 7000\r\n", address(node - 1)));
        }
        world.scripted_send_once(HostId(node), &Endpoint::Tcp(socket(node)), says.into_bytes());
    }
    watch(world, nodes, |machine| {
        machine.table().len() == nodes as usize
            && machine.table().iter().all(|(_, node)| !node.in_handshake())
    })
}

/// Runs until every node knows every other, and then a little longer.
fn watch<M: Machine>(mut world: World<M>, nodes: u32, knows_all: impl Fn(&M) -> bool) -> Spreading {
    let (start, bytes) = (world.now(), world.counts.bytes);
    let mut all_know_us = None;
    while all_know_us.is_none() && world.now().since(start) < LIMIT {
        pass(&mut world, LOOK);
        if world.members().all(|host| world.host(host).machine().is_some_and(&knows_all)) {
            all_know_us = Some(world.now().since(start).as_micros());
        }
    }
    let bytes_a_node = (world.counts.bytes - bytes) / u64::from(nodes);
    pass(&mut world, Duration::from_secs(20));
    let before = world.counts.bytes;
    pass(&mut world, Duration::from_secs(10));
    let idle_bytes_a_second = (world.counts.bytes - before) / 10 / u64::from(nodes);
    Spreading { all_know_us, bytes_a_node, idle_bytes_a_second }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_clusters_come_to_know_each_other_and_repeat() {
        for topology in Topology::ALL.into_iter().filter(|topology| topology.runs(10)) {
            let once = spread(topology, 10, 7);
            assert!(once.all_know_us.is_some(), "{topology:?}: {once:?}");
            assert_eq!(once, spread(topology, 10, 7), "{topology:?}");
        }
    }
}
