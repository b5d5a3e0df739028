//! What can be expected of a CTDB cluster, each fact printing as its words, and whether it holds.

use std::fmt;
use std::net::IpAddr;

use standin_base::machine::{Machine, Noticed as _};
use standin_ctdb::Ctdb;
use standin_ctdb::types::{Generation, NodeFlags, Pnn, RecoveryMode, RunState};
use standin_sim_engine::kit_helpers::{comma_list, hosts_in_sentence, logged_since_step};
use standin_sim_engine::scenario::words::word_of;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::{HostId, Net};

use super::build::Cluster;

/// The first words of facts.
pub const FACTS: &[&str] = &[
    "connected",
    "dead",
    "pnn",
    "nodes",
    "flags",
    "healthy",
    "unhealthy",
    "banned",
    "runstate",
    "mode",
    "leader",
    "no-leader",
    "generation-agreed",
    "address",
    "all-served",
    "balanced",
    "holds",
    "holder",
    "source",
    "running",
    "noticed",
];

/// What can be expected of a CTDB cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fact {
    /// The first node counts the second as connected.
    Connected(HostId, HostId),
    /// Every running daemon counts every other one as connected.
    AllConnected,
    /// Every other running daemon counts this node as disconnected.
    Dead(HostId),
    /// The node has this number.
    Number(HostId, u32),
    /// The node's nodes file has so many numbers.
    Nodes(HostId, u32),
    /// The first node knows these flags of the second (DISCONNECTED and UNHEALTHY left out).
    Flags(HostId, HostId, NodeFlags),
    /// The node has, or has not, the UNHEALTHY flag of its own.
    Healthy(HostId, bool),
    /// The node has the BANNED flag of its own.
    Banned(HostId),
    /// The daemon has come so far.
    RunState(HostId, RunState),
    /// The daemon is in this recovery mode.
    Mode(HostId, RecoveryMode),
    /// The node leads, and every running active node that counts it as connected follows it.
    Leader(HostId),
    /// No running daemon leads.
    NoLeader,
    /// All running active nodes have the same generation, one that a leader gave them.
    GenerationAgreed,
    /// How a public address stands on the public network.
    Address(IpAddr, Served),
    /// Every public address the cluster began with is on exactly one host.
    AllServed,
    /// Running nodes without a flag hold the same number of public addresses, or one more.
    Balanced,
    /// The host's kernel has so many public addresses.
    Holds(HostId, u32),
    /// The first node's table says that the second holds the address, or that none does.
    Holder(HostId, IpAddr, Option<HostId>),
    /// What the host connects to at the first address sees it come from the second.
    Source(HostId, IpAddr, IpAddr),
    /// The daemon runs.
    Running(HostId),
    /// The node noticed something of this kind since the last `at`.
    Noticed(HostId, String),
}

/// How a public address stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Served {
    /// This host's kernel has the address, and no other's.
    On(HostId),
    /// No host has the address.
    Nowhere,
    /// Two hosts or more have the address.
    Twice,
    /// A client gets answers.
    Answers,
}

/// How an address stands, where a word says it all.
pub(super) const SERVED: [(Served, &str); 3] =
    [(Served::Nowhere, "nowhere"), (Served::Twice, "twice"), (Served::Answers, "answers")];

/// Flags a scenario can name, with their words.
pub(super) const FLAG_WORDS: [(NodeFlags, &str); 5] = [
    (NodeFlags::empty(), "ok"),
    (NodeFlags::PERMANENTLY_DISABLED, "disabled"),
    (NodeFlags::STOPPED, "stopped"),
    (NodeFlags::BANNED, "banned"),
    (NodeFlags::DELETED, "deleted"),
];

/// Recovery modes, with their words.
pub(super) const MODES: [(RecoveryMode, &str); 2] =
    [(RecoveryMode::Normal, "normal"), (RecoveryMode::Active, "recovery")];

/// Runstates, with the tool's words.
pub const RUNSTATES: [(RunState, &str); 6] = [
    (RunState::Init, "INIT"),
    (RunState::Setup, "SETUP"),
    (RunState::FirstRecovery, "FIRST_RECOVERY"),
    (RunState::Startup, "STARTUP"),
    (RunState::Running, "RUNNING"),
    (RunState::Shutdown, "SHUTDOWN"),
];

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Connected(from, to) => write!(f, "connected {from} {to}"),
            Self::AllConnected => f.write_str("connected all"),
            Self::Dead(host) => write!(f, "dead {host}"),
            Self::Number(host, number) => write!(f, "pnn {host} {number}"),
            Self::Nodes(host, count) => write!(f, "nodes {host} {count}"),
            Self::Flags(from, to, flags) => {
                let set = FLAG_WORDS.iter().filter(|(flag, _)| !flag.is_empty() && flags.contains(*flag));
                let words = set.map(|(_, word)| *word).collect::<Vec<_>>().join("|");
                write!(f, "flags {from} {to} {}", if words.is_empty() { "ok" } else { &words })
            }
            Self::Healthy(host, true) => write!(f, "healthy {host}"),
            Self::Healthy(host, false) => write!(f, "unhealthy {host}"),
            Self::Banned(host) => write!(f, "banned {host}"),
            Self::RunState(host, state) => write!(f, "runstate {host} {}", word_of(&RUNSTATES, state)),
            Self::Mode(host, mode) => write!(f, "mode {host} {}", word_of(&MODES, mode)),
            Self::Leader(host) => write!(f, "leader {host}"),
            Self::NoLeader => f.write_str("no-leader"),
            Self::GenerationAgreed => f.write_str("generation-agreed"),
            Self::Address(address, Served::On(host)) => write!(f, "address {address} on {host}"),
            Self::Address(address, served) => write!(f, "address {address} {}", word_of(&SERVED, served)),
            Self::AllServed => f.write_str("all-served"),
            Self::Balanced => f.write_str("balanced"),
            Self::Holds(host, count) => write!(f, "holds {host} {count}"),
            Self::Holder(host, address, Some(holder)) => write!(f, "holder {host} {address} {holder}"),
            Self::Holder(host, address, None) => write!(f, "holder {host} {address} nobody"),
            Self::Source(host, to, from) => write!(f, "source {host} {to} {from}"),
            Self::Running(host) => write!(f, "running {host}"),
            Self::Noticed(host, kind) => write!(f, "noticed {host} {kind}"),
        }
    }
}

/// A number a host goes by in the eyes of another: the line of its address there.
fn number_at(cluster: &Cluster, world: &World<Ctdb>, at: HostId, of: HostId) -> Option<Pnn> {
    cluster.number_of(world.host(at).machine()?, of)
}

/// Whether a daemon counts another host as connected.
pub(super) fn counts_connected(cluster: &Cluster, world: &World<Ctdb>, at: HostId, of: HostId) -> bool {
    let machine = world.host(at).machine();
    number_at(cluster, world, at, of)
        .is_some_and(|pnn| machine.is_some_and(|machine| machine.is_connected(pnn)))
}

/// A node's flags in its own eyes, while its daemon runs and knows its number.
pub(super) fn own_flags(world: &World<Ctdb>, host: HostId) -> Option<NodeFlags> {
    let machine = world.host(host).machine()?;
    machine.flags(machine.pnn()?)
}

/// The running daemon that thinks it leads; the first if several do.
pub(super) fn leads(world: &World<Ctdb>) -> Option<HostId> {
    leaders(world).next()
}

/// The running daemons that think they lead.
pub(super) fn leaders(world: &World<Ctdb>) -> impl Iterator<Item = HostId> {
    let leads = |machine: &Ctdb| machine.pnn().is_some() && machine.leader() == machine.pnn();
    world.members().filter(move |host| world.host(*host).machine().is_some_and(leads))
}

/// What can be seen of a cluster, simulated or real: a fact means the same in both.
pub trait ClusterView {
    /// The hosts that may run a daemon.
    fn members(&self) -> impl Iterator<Item = HostId>;
    /// Whether the host's daemon runs.
    fn runs(&self, host: HostId) -> bool;
    /// Whether the first's daemon counts the second as connected.
    fn counts_connected(&self, at: HostId, of: HostId) -> bool;
    /// The second's flags in the eyes of the first's daemon.
    fn flags(&self, at: HostId, of: HostId) -> Option<NodeFlags>;
    /// How far the host's daemon has come.
    fn runstate(&self, host: HostId) -> Option<RunState>;
    /// The recovery mode of the host's daemon.
    fn mode(&self, host: HostId) -> Option<RecoveryMode>;
    /// The generation of the host's daemon.
    fn generation(&self, host: HostId) -> Option<Generation>;
    /// Whether the first's daemon takes the second for the leader.
    fn follows(&self, at: HostId, leader: HostId) -> bool;
    /// Whether the table of the host's daemon has the address, with this holder or without any.
    fn names_holder(&self, at: HostId, address: IpAddr, holder: Option<HostId>) -> bool;
    /// The public addresses that the cluster began with and can serve.
    fn addresses(&self) -> impl Iterator<Item = IpAddr>;
    /// The hosts that would answer for an address on the public network.
    fn holders(&self, address: IpAddr) -> Vec<HostId>;
    /// How many addresses beside its own a host's kernel has on the public network.
    fn held(&self, host: HostId) -> usize;
    /// Whether a client gets answers from an address.
    fn answers(&self, address: IpAddr) -> bool;
}

impl Fact {
    /// Whether a [`ClusterView`] shows the fact; the simulator sees more.
    #[must_use]
    pub const fn is_visible_from_outside(&self) -> bool {
        !matches!(self, Self::Number(..) | Self::Nodes(..) | Self::Source(..) | Self::Noticed(..))
    }

    /// Whether the fact holds; `None` unless it is visible from outside.
    pub fn holds_in(&self, view: &impl ClusterView) -> Option<bool> {
        let running = || view.members().filter(|&host| view.runs(host));
        let own_flags = |host: HostId| view.flags(host, host);
        let active = |host: &HostId| own_flags(*host).is_some_and(|flags| !flags.is_inactive());
        Some(match *self {
            Self::Connected(from, to) => view.counts_connected(from, to),
            Self::AllConnected => {
                running().count() > 0
                    && running().all(|one| running().all(|other| view.counts_connected(one, other)))
            }
            Self::Dead(host) => {
                let mut others = running().filter(|other| *other != host).peekable();
                others.peek().is_some() && others.all(|other| !view.counts_connected(other, host))
            }
            Self::Flags(from, to, flags) => view
                .flags(from, to)
                .is_some_and(|known| known - NodeFlags::DISCONNECTED - NodeFlags::UNHEALTHY == flags),
            Self::Healthy(host, healthy) => {
                own_flags(host).is_some_and(|flags| flags.contains(NodeFlags::UNHEALTHY) != healthy)
            }
            Self::Banned(host) => own_flags(host).is_some_and(|flags| flags.contains(NodeFlags::BANNED)),
            Self::RunState(host, state) => view.runstate(host) == Some(state),
            Self::Mode(host, mode) => view.mode(host) == Some(mode),
            Self::Leader(host) => {
                let bound = |one: &HostId| *one != host && active(one) && view.counts_connected(*one, host);
                view.follows(host, host) && running().filter(bound).all(|one| view.follows(one, host))
            }
            Self::NoLeader => !view.members().any(|host| view.follows(host, host)),
            Self::GenerationAgreed => {
                let mut all = running().filter(active).filter_map(|host| view.generation(host));
                all.next().is_some_and(|first| first != Generation::INVALID && all.all(|next| next == first))
            }
            Self::Address(address, Served::On(host)) => view.holders(address) == [host],
            Self::Address(address, Served::Nowhere) => view.holders(address).is_empty(),
            Self::Address(address, Served::Twice) => view.holders(address).len() > 1,
            Self::Address(address, Served::Answers) => view.answers(address),
            Self::AllServed => view.addresses().all(|address| view.holders(address).len() == 1),
            Self::Balanced => {
                let fit = running().filter(|host| own_flags(*host) == Some(NodeFlags::empty()));
                let counts: Vec<_> = fit.map(|host| view.held(host)).collect();
                let (least, most) = (counts.iter().min(), counts.iter().max());
                least.zip(most).is_some_and(|(least, most)| most - least <= 1)
            }
            Self::Holds(host, count) => view.held(host) == count as usize,
            Self::Holder(host, address, holder) => view.names_holder(host, address, holder),
            Self::Running(host) => view.runs(host),
            Self::Number(..) | Self::Nodes(..) | Self::Source(..) | Self::Noticed(..) => return None,
        })
    }
}

/// A simulated cluster.
struct Simulated<'a> {
    cluster: &'a Cluster,
    world: &'a World<Ctdb>,
}

impl Simulated<'_> {
    fn machine(&self, host: HostId) -> Option<&Ctdb> {
        self.world.host(host).machine()
    }
}

impl ClusterView for Simulated<'_> {
    fn members(&self) -> impl Iterator<Item = HostId> {
        self.world.members()
    }

    fn runs(&self, host: HostId) -> bool {
        self.world.host(host).runs()
    }

    fn counts_connected(&self, at: HostId, of: HostId) -> bool {
        counts_connected(self.cluster, self.world, at, of)
    }

    fn flags(&self, at: HostId, of: HostId) -> Option<NodeFlags> {
        let machine = self.machine(at)?;
        machine.flags(if at == of { machine.pnn() } else { self.cluster.number_of(machine, of) }?)
    }

    fn runstate(&self, host: HostId) -> Option<RunState> {
        self.machine(host).map(Ctdb::runstate)
    }

    fn mode(&self, host: HostId) -> Option<RecoveryMode> {
        self.machine(host).map(Ctdb::recovery_mode)
    }

    fn generation(&self, host: HostId) -> Option<Generation> {
        self.machine(host).map(Ctdb::generation)
    }

    fn follows(&self, at: HostId, leader: HostId) -> bool {
        let number = number_at(self.cluster, self.world, at, leader);
        number.is_some() && self.machine(at).and_then(Ctdb::leader) == number
    }

    fn names_holder(&self, at: HostId, address: IpAddr, holder: Option<HostId>) -> bool {
        self.machine(at).is_some_and(|machine| {
            let known = machine.knows_public_address(address);
            let wanted = holder.and_then(|holder| self.cluster.number_of(machine, holder));
            known && machine.holder_of(address) == wanted && holder.is_some() == wanted.is_some()
        })
    }

    fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        let due = self.cluster.public().iter().filter(|public| self.cluster.can_be_served(public));
        due.map(|public| public.entry.address)
    }

    fn holders(&self, address: IpAddr) -> Vec<HostId> {
        let holds = |host: &HostId| {
            let there = self.world.host(*host);
            there.awake() && there.kernel.net_of(address) == Some(Net::Public) && there.kernel.usable(address)
        };
        self.members().filter(holds).collect()
    }

    fn held(&self, host: HostId) -> usize {
        let there = self.world.host(host);
        let up = there.kernel.interfaces().iter().filter(|one| one.net == Net::Public && one.is_up());
        let held = up.flat_map(|one| &one.addresses).filter(|held| !self.cluster.is_own(held.address));
        if there.awake() { held.count() } else { 0 }
    }

    fn answers(&self, address: IpAddr) -> bool {
        let seen = self.world.client_view().into_iter().find(|(watched, _)| *watched == address);
        // The client asks only what the cluster began with.
        seen.map_or_else(|| self.holders(address).len() == 1, |(_, summary)| summary.served_by.is_some())
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "`holds_in` names every fact")]
pub(super) fn holds(
    cluster: &Cluster,
    world: &World<Ctdb>,
    fact: &Fact,
    seen: &dyn Fn(HostId, &str) -> bool,
) -> bool {
    let view = Simulated { cluster, world };
    match fact {
        Fact::Number(host, number) => view.machine(*host).and_then(Ctdb::pnn) == Some(Pnn(*number)),
        Fact::Nodes(host, count) => view.machine(*host).map(Ctdb::node_count) == Some(*count),
        Fact::Source(host, to, from) => world.host(*host).kernel.source(*to) == Some(*from),
        Fact::Noticed(host, kind) => seen(*host, kind),
        _ => fact.holds_in(&view) == Some(true),
    }
}

/// The actual value of what a fact is about.
pub(super) fn actual(
    cluster: &Cluster,
    world: &World<Ctdb>,
    fact: &Fact,
    seen: &dyn Fn(HostId, &str) -> bool,
) -> String {
    let view = Simulated { cluster, world };
    let hosts_with = |is_so: &dyn Fn(HostId) -> bool| comma_list(world.members().filter(|host| is_so(*host)));
    let of_each = |describe: &dyn Fn(HostId) -> String| {
        comma_list(
            world
                .members()
                .filter(|host| view.runs(*host))
                .map(|host| format!("{host} ({})", describe(host))),
        )
    };
    let placement = |address| format!("{address} is on {}", hosts_in_sentence(&view.holders(address)));
    let counts = || comma_list(world.members().map(|host| format!("{host} holds {}", view.held(host))));
    let flags = |at, of| match view.flags(at, of) {
        Some(flags) => format!("its flags: {}", comma_list(flags.iter_names().map(|(name, _)| name))),
        None => format!("{at} has no flags for it"),
    };
    match *fact {
        Fact::Connected(..) | Fact::AllConnected | Fact::Dead(_) => {
            format!(
                "each daemon's connections: {}",
                of_each(&|at| hosts_with(&|of| view.counts_connected(at, of)))
            )
        }
        Fact::Leader(_) | Fact::NoLeader => {
            format!("each daemon's leader: {}", of_each(&|at| hosts_with(&|of| view.follows(at, of))))
        }
        Fact::GenerationAgreed => {
            format!("the generations: {}", of_each(&|at| comma_list(view.generation(at).map(|it| it.0))))
        }
        Fact::Number(host, _) => {
            format!("its number is {}", comma_list(view.machine(host).and_then(Ctdb::pnn).map(|it| it.0)))
        }
        Fact::Nodes(host, _) => {
            format!("{host} knows {}", comma_list(view.machine(host).map(Ctdb::node_count)))
        }
        Fact::Flags(at, of, _) => flags(at, of),
        Fact::Healthy(host, _) | Fact::Banned(host) => flags(host, host),
        Fact::RunState(host, _) => {
            format!("its runstate is {}", comma_list(view.runstate(host).map(|it| word_of(&RUNSTATES, &it))))
        }
        Fact::Mode(host, _) => {
            format!("its mode is {}", comma_list(view.mode(host).map(|it| word_of(&MODES, &it))))
        }
        Fact::Address(address, _) => placement(address),
        Fact::AllServed => {
            view.addresses().find(|one| view.holders(*one).len() != 1).map_or_else(counts, placement)
        }
        Fact::Balanced | Fact::Holds(..) => counts(),
        Fact::Holder(at, address, _) => {
            format!("{at} shows it on {}", hosts_with(&|of| view.names_holder(at, address, Some(of))))
        }
        Fact::Source(host, to, _) => {
            format!("the source is {}", comma_list(world.host(host).kernel.source(to)))
        }
        Fact::Running(_) => format!("running: {}", hosts_with(&|host| view.runs(host))),
        Fact::Noticed(host, _) => logged_since_step(host, <Ctdb as Machine>::Notice::KINDS, seen),
    }
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use standin_base::host::Placed;
    use standin_base::time::Duration;
    use standin_sim_engine::kit_helpers;
    use standin_sim_engine::plan::Setup;
    use standin_sim_engine::world::fault::{Fault, Target};
    use standin_sim_engine::world::kernel::Kernel;

    use super::*;
    use crate::build;

    fn setup() -> (Setup, Rc<Cluster>) {
        let setup = kit_helpers::setup(1, 2, &[("public", "4")]);
        let cluster = Cluster::new(&setup).map(Rc::new);
        (setup, cluster.unwrap_or_else(|wrong| panic!("{}", wrong.what)))
    }

    #[test]
    fn a_run_knows_who_is_connected_and_how_far_each_has_come() {
        let (setup, cluster) = setup();
        let mut world = build::world(&setup, &cluster);
        world.inject(&Fault::Start(Target::All));
        kit_helpers::pass(&mut world, Duration::from_secs(20));
        let so = |fact: Fact| holds(&cluster, &world, &fact, &|_, _| false);
        assert!(so(Fact::AllConnected) && !so(Fact::Dead(HostId(1))) && !so(Fact::Banned(HostId(0))));
        assert!(so(Fact::Healthy(HostId(0), true)) != so(Fact::Healthy(HostId(0), false)));
        let states = RUNSTATES.map(|(state, _)| so(Fact::RunState(HostId(0), state)));
        assert_eq!(states.iter().filter(|so| **so).count(), 1);
        let modes = MODES.map(|(mode, _)| so(Fact::Mode(HostId(0), mode)));
        assert_eq!(modes.iter().filter(|so| **so).count(), 1);
        assert!(!(so(Fact::NoLeader) && (so(Fact::Leader(HostId(0))) || so(Fact::Leader(HostId(1))))));
    }

    /// Hosts whose kernels have these addresses; no daemon runs.
    fn wired(cluster: &Rc<Cluster>, hosts: [&[&str]; 2]) -> World<Ctdb> {
        let mut world = World::new(1, cluster.clone());
        for (host, held) in (0..).zip(hosts) {
            let own = kit_helpers::usual_address(Net::Public, false, host);
            let mut kernel = Kernel::new().plugged("eth1", Net::Public, own, 16);
            for address in held {
                let placed =
                    Placed { interface: "eth1".to_owned(), address: address.parse().unwrap(), prefix: 16 };
                kernel.add_address(&placed).unwrap();
            }
            world.add_member(kernel);
        }
        cluster.public().iter().for_each(|public| world.watch(public.entry.address));
        world
    }

    #[test]
    fn where_an_address_is_follows_from_the_kernels() {
        let (_, cluster) = setup();
        let so = |world: &World<Ctdb>, fact: Fact| holds(&cluster, world, &fact, &|_, _| false);
        let address = |text: &str, served| Fact::Address(text.parse().unwrap(), served);
        let some = wired(&cluster, [&["10.1.0.10", "10.1.0.11"], &["10.1.0.11", "10.1.0.12", "10.1.0.77"]]);
        assert!(so(&some, address("10.1.0.10", Served::On(HostId(0)))));
        assert!(!so(&some, address("10.1.0.10", Served::On(HostId(1)))));
        assert!(so(&some, address("10.1.0.11", Served::Twice)));
        assert!(!so(&some, address("10.1.0.11", Served::On(HostId(0)))));
        assert!(so(&some, address("10.1.0.13", Served::Nowhere)));
        assert!(!so(&some, address("10.1.0.13", Served::Answers)));
        assert!(so(&some, address("10.1.0.77", Served::Answers)), "though the client never asks");
        assert!(so(&some, Fact::Holds(HostId(0), 2)) && so(&some, Fact::Holds(HostId(1), 3)));
        assert!(!so(&some, Fact::AllServed));
        let all = wired(&cluster, [&["10.1.0.10", "10.1.0.11"], &["10.1.0.12", "10.1.0.13"]]);
        assert!(so(&all, Fact::AllServed));
        let mut dark = all.clone();
        dark.inject(&Fault::PowerOff(Target::One(HostId(1))));
        assert!(so(&dark, address("10.1.0.12", Served::Nowhere)) && so(&dark, Fact::Holds(HostId(1), 0)));
        // No daemon runs that could be compared.
        assert!(!so(&all, Fact::Balanced) && !so(&all, Fact::GenerationAgreed) && so(&all, Fact::NoLeader));
    }
}
