//! The cluster: roles, names, addresses, state files, and how a daemon is born from them.

use std::cell::RefCell;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;

use standin_base::time::Duration;
use standin_gossip::config::Role;
use standin_gossip::data_nodes::DataNodes;
use standin_gossip::types::NodeId;
use standin_gossip::{Config, Gossip, Names};
use standin_sim_engine::plan::Setup;
use standin_sim_engine::world::disk::Disk;
use standin_sim_engine::world::fault::interface_name;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::input_text::{Envelope, variant};
use standin_sim_engine::world::kernel::Kernel;
use standin_sim_engine::world::{Boot, World};

use super::operator_log::OperatorLog;
use super::packet_text;
use super::verbs::Ranges;

/// What all daemons of a run have in common.
#[derive(Debug)]
pub struct Cluster {
    /// Hosts that run a daemon.
    pub members: u32,
    /// Their configuration, but for what is said of single hosts.
    pub config: Config,
    /// The first host of each member's cluster, and what the member is in the beginning.
    pub(super) places: Vec<(u32, InitialRole)>,
    /// What the members look names up in.
    pub(super) dictionary: Names,
    /// The members' names in a formed cluster.
    pub(super) names: Vec<NodeId>,
    /// No node knows another in the beginning.
    pub(super) fresh: bool,
    /// Hosts that never stand for election.
    pub(super) no_failover: Vec<u32>,
    /// How witnesses get their node timeout.
    pub(super) witness_timeout: WitnessTimeout,
    /// Witnesses have no `require-full-coverage` in their files.
    pub(super) witnesses_adopt_coverage: bool,
    /// What operators and clients did.
    pub(super) operator_log: RefCell<OperatorLog>,
}

/// What a member is in the beginning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InitialRole {
    /// A master of the slots from the first to the last.
    Master(u16, u16),
    /// A replica of this host.
    Replica(HostId),
    /// A witness, and its slot if it has one.
    Witness(Option<u16>),
    /// A master without slots.
    Spare,
}

/// The node timeout in a witness's configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WitnessTimeout {
    /// That of the other nodes.
    Same,
    /// None: it starts with the default, and asks the masters.
    Adopted,
    Fixed(Duration),
}

/// The state file.
pub(super) const STATE: &str = "nodes.conf";
/// What survives of the registers.
const DATA: &str = "data";
/// The stranger's number among addresses, beyond every member's.
const STRANGER: u32 = 50_000;

/// A host's address.
pub(super) fn usual_address(net: Net, host: u32) -> IpAddr {
    let (high, low) = ((host / 200) as u8, (host % 200) as u8 + 1);
    match net {
        Net::Private => Ipv4Addr::new(10, 0, high, low).into(),
        Net::Public => Ipv4Addr::new(198, 18, high, low).into(),
    }
}

impl Cluster {
    /// The member that had this address in the beginning.
    pub(super) fn host_at(&self, address: IpAddr) -> Option<HostId> {
        (0..self.members).map(HostId).find(|host| usual_address(Net::Private, host.0) == address)
    }

    /// The address of a host's clients' port, as far as its kernel has one.
    pub(super) fn clients_port(&self, world: &World<Gossip>, host: HostId) -> Option<SocketAddr> {
        let kernel = &world.host(host).kernel;
        let usual = usual_address(Net::Private, host.0);
        let mut held = kernel.addresses().map(|placed| placed.address);
        let ip = if kernel.holds(usual) {
            Some(usual)
        } else {
            held.find(|ip| kernel.net_of(*ip) == Some(Net::Private))
        };
        Some(SocketAddr::new(ip?, self.config.port))
    }

    /// What a member is in the beginning.
    pub(super) fn place(&self, host: HostId) -> InitialRole {
        self.places[host.index()].1
    }

    /// The first and the last slot of each master in the beginning.
    pub(super) fn first_ranges(&self) -> impl Iterator<Item = (u16, u16)> {
        self.places.iter().filter_map(|(_, place)| match *place {
            InitialRole::Master(first, last) => Some((first, last)),
            InitialRole::Replica(_) | InitialRole::Witness(_) | InitialRole::Spare => None,
        })
    }

    /// The members of a member's cluster.
    pub(super) fn companions(&self, host: HostId) -> impl Iterator<Item = HostId> {
        let first = self.places[host.index()].0;
        (0..self.members).map(HostId).filter(move |other| self.places[other.index()].0 == first)
    }

    /// How long a silence has to be before it is noticed, at most: a ping that is due after half
    /// the node timeout, and the whole of it without an answer.
    pub(super) const fn silence_max(&self) -> Duration {
        Duration(self.config.node_timeout.0 + self.config.node_timeout.0 / 2)
    }

    /// A claim's version in the beginning: masters and witnesses are numbered from 1.
    fn epoch(&self, host: HostId) -> u64 {
        let before = self.companions(host).filter(|other| *other <= host);
        before
            .filter(|other| {
                matches!(self.place(*other), InitialRole::Master(..) | InitialRole::Witness(Some(_)))
            })
            .count() as u64
    }

    /// A member's line in the state files of a formed cluster: what stands before `myself,`, and what behind.
    fn line(&self, host: HostId) -> [String; 2] {
        let id = self.names[host.index()];
        let owner = |first, last| {
            format!("master - 0 1 {} connected {}\n", self.epoch(host), Ranges(vec![(first, last)]))
        };
        let (shard, tail) = match self.place(host) {
            InitialRole::Master(first, last) => (id, owner(first, last)),
            InitialRole::Witness(Some(slot)) => (id, owner(slot, slot)),
            InitialRole::Witness(None) | InitialRole::Spare => (id, "master - 0 1 0 connected\n".to_owned()),
            InitialRole::Replica(of) => {
                let master = self.names[of.index()];
                (master, format!("slave {master} 0 1 {} connected\n", self.epoch(of)))
            }
        };
        let (ip, port, bus) = (usual_address(Net::Private, host.0), self.config.port, self.config.bus_port);
        [format!("{id} {ip}:{port}@{bus},,shard-id={shard} "), tail]
    }

    /// The state files of all nodes in a formed cluster.
    fn state_files(&self) -> Vec<String> {
        let lines: Vec<_> = (0..self.members).map(|host| self.line(HostId(host))).collect();
        let file = |host| {
            let mut file = String::new();
            for other in self.companions(host) {
                let [head, tail] = &lines[other.index()];
                file.extend([head.as_str(), if other == host { "myself," } else { "" }, tail]);
            }
            let latest = self.companions(host).last().map_or(0, |last| self.epoch(last));
            file + &format!("vars currentEpoch {latest} lastVoteEpoch 0\n")
        };
        (0..self.members).map(HostId).map(file).collect()
    }
}

impl Boot<Gossip> for Cluster {
    fn boot(&self, host: HostId, disk: &Disk, seed: u64) -> Gossip {
        let mut config = self.config.clone();
        config.no_failover = self.no_failover.contains(&host.0);
        if matches!(self.place(host), InitialRole::Witness(_)) {
            config.role = Role::Witness;
            config.adopts_coverage = self.witnesses_adopt_coverage;
            config.accepts_full_coverage = config.require_full_coverage && !config.adopts_coverage;
            config.node_timeout = match self.witness_timeout {
                WitnessTimeout::Same => config.node_timeout,
                WitnessTimeout::Adopted => Config::new(config.listen, config.port).node_timeout,
                WitnessTimeout::Fixed(timeout) => timeout,
            };
        }
        let data_nodes = DataNodes {
            adopts_timeout: self.witness_timeout == WitnessTimeout::Adopted,
            ..DataNodes::default()
        };
        let mut machine = Gossip::among(config, seed, self.dictionary.clone()).with_data_nodes(data_nodes);
        // A host that has lost its state file has lost its disk.
        if let Ok(data) = disk.read(STATE).and(disk.read(DATA)) {
            machine.load_data(data);
        }
        machine
    }

    fn ended(&self, machine: &Gossip, disk: &mut Disk, lost_power: bool) {
        disk.edit(DATA, &machine.data_on_disk(lost_power));
    }

    fn describe_order(&self, order: &standin_gossip::Order) -> String {
        variant(order)
    }

    fn describe_bytes(&self, bytes: &[u8]) -> String {
        packet_text::describe(bytes)
    }

    fn envelope(&self, bytes: &[u8]) -> Envelope {
        packet_text::envelope(bytes)
    }
}

/// The hosts on their networks, with their files.
pub(super) fn world(setup: &Setup, cluster: &Rc<Cluster>) -> World<Gossip> {
    let mut world = World::new(setup.seed, cluster.clone());
    let kernel = |host: u32| {
        Kernel::new()
            .plugged(interface_name(Net::Private), Net::Private, usual_address(Net::Private, host), 16)
            .plugged(interface_name(Net::Public), Net::Public, usual_address(Net::Public, host), 16)
    };
    let files = if cluster.fresh { Vec::new() } else { cluster.state_files() };
    for host in 0..setup.nodes {
        let added = world.add_member(kernel(host));
        if let Some(file) = files.get(added.index()) {
            world.disk(added).edit(STATE, file.as_bytes());
        }
    }
    world.add_stranger(kernel(STRANGER));
    world
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_formed_cluster_is_written_as_redis_writes_it() {
        let setup = standin_sim_engine::kit_helpers::setup(1, 3, &[("masters", "1"), ("witnesses", "1")]);
        let cluster = Cluster::new(&setup).unwrap_or_else(|wrong| panic!("{}", wrong.what));
        let files = cluster.state_files();
        let cut: Vec<_> = files[1]
            .lines()
            .map(|line| line.split(' ').map(|word| &word[..word.len().min(20)]).collect::<Vec<_>>().join(" "))
            .collect();
        let id = |host: usize| cluster.names[host].as_str()[..20].to_owned();
        assert_eq!(
            cut,
            [
                format!("{} 10.0.0.1:6379@16379, master - 0 1 1 connected 0-16382", id(0)),
                format!("{} 10.0.0.2:6379@16379, myself,slave {} 0 1 1 connected", id(1), id(0)),
                format!("{} 10.0.0.3:6379@16379, master - 0 1 2 connected 16383", id(2)),
                "vars currentEpoch 2 lastVoteEpoch 0".to_owned(),
            ]
        );
    }
}
