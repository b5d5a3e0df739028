//! What can be expected of a gossip cluster, each fact printing as its words, and whether it
//! holds.

use std::fmt;

use standin_base::machine::{Machine, Noticed as _};
use standin_base::sorted::SortedMap;
use standin_gossip::Gossip;
use standin_gossip::notice::ClusterState;
use standin_gossip::slots::SLOTS;
use standin_gossip::table::Node;
use standin_gossip::types::{Epoch, NodeFlags, NodeId};
use standin_sim_engine::kit_helpers::{comma_list, logged_since_step};
use standin_sim_engine::scenario::words::word_of;
use standin_sim_engine::world::World;
use standin_sim_engine::world::fault::Target;
use standin_sim_engine::world::ids::HostId;

use super::cluster_setup::Cluster;

/// The first words of facts.
pub const FACTS: &[&str] = &[
    "master",
    "replica",
    "knows",
    "mesh",
    "state",
    "sees",
    "slot",
    "epoch",
    "config-epoch",
    "epochs-unique",
    "agreed",
    "covered",
    "value",
    "holds-writes",
    "running",
    "noticed",
];

/// What can be expected of a gossip cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fact {
    /// The node is a master in its own eyes.
    Master(HostId),
    /// The node is a replica; of this master, if said.
    Replica(HostId, Option<HostId>),
    /// The first node knows the second, by its own name.
    Knows(HostId, HostId),
    /// Every running daemon knows every other one of its cluster.
    AllKnow,
    /// The same, with a link between any two, and no node is suspected.
    Mesh,
    /// The cluster is served, or not, in the eyes of these nodes.
    State(Target, State),
    /// How the first node sees the second.
    Sees(HostId, HostId, PeerState),
    /// The slot's owner, in the eyes of these running daemons.
    Slot(u16, HostId, Target),
    /// The node's current epoch.
    Epoch(HostId, u64),
    /// The node's config epoch.
    ConfigEpoch(HostId, u64),
    /// No two running masters that know each other have one config epoch.
    EpochsUnique,
    /// All running daemons that know each other agree on every slot's owner.
    Agreed,
    /// Every slot is owned, by a running master that agrees, in the tables of all nodes.
    Covered,
    /// A slot's register on this node.
    Value(HostId, u16, u64),
    /// Clients' writes wait for a manual failover.
    HoldsWrites(HostId),
    /// The daemon runs.
    Running(HostId),
    /// The node noticed something of this kind since the last `at`.
    Noticed(HostId, String),
}

/// Whether the cluster is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The cluster is served.
    Ok,
    /// The cluster is not served.
    Down,
}

/// How a node is seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerState {
    /// Neither suspected nor failed.
    Well,
    /// Suspected.
    Pfail,
    /// Failed.
    Fail,
}

/// States, with their words.
pub(super) const STATES: [(State, &str); 2] = [(State::Ok, "ok"), (State::Down, "down")];
/// Sights, with their words.
pub(super) const PEER_STATES: [(PeerState, &str); 3] =
    [(PeerState::Well, "ok"), (PeerState::Pfail, "pfail"), (PeerState::Fail, "fail")];

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Master(host) => write!(f, "master {host}"),
            Self::Replica(host, None) => write!(f, "replica {host}"),
            Self::Replica(host, Some(of)) => write!(f, "replica {host} {of}"),
            Self::Knows(host, other) => write!(f, "knows {host} {other}"),
            Self::AllKnow => f.write_str("knows all"),
            Self::Mesh => f.write_str("mesh"),
            Self::State(who, state) => write!(f, "state {who} {}", word_of(&STATES, state)),
            Self::Sees(host, other, sight) => {
                write!(f, "sees {host} {other} {}", word_of(&PEER_STATES, sight))
            }
            Self::Slot(slot, owner, Target::All) => write!(f, "slot {slot} {owner}"),
            Self::Slot(slot, owner, on) => write!(f, "slot {slot} {owner} on {on}"),
            Self::Epoch(host, epoch) => write!(f, "epoch {host} {epoch}"),
            Self::ConfigEpoch(host, epoch) => write!(f, "config-epoch {host} {epoch}"),
            Self::EpochsUnique => f.write_str("epochs-unique"),
            Self::Agreed => f.write_str("agreed"),
            Self::Covered => f.write_str("covered"),
            Self::Value(host, slot, value) => write!(f, "value {host} {slot} {value}"),
            Self::HoldsWrites(host) => write!(f, "holds-writes {host}"),
            Self::Running(host) => write!(f, "running {host}"),
            Self::Noticed(host, kind) => write!(f, "noticed {host} {kind}"),
        }
    }
}

/// The machine of a daemon that has read its state and listens.
pub(super) fn up(world: &World<Gossip>, host: HostId) -> Option<&Gossip> {
    world.host(host).machine().filter(|machine| world.host(host).powered && machine.is_up())
}

/// A member's name: its own, or its first if its daemon does not run.
pub(super) fn name_of(cluster: &Cluster, world: &World<Gossip>, host: HostId) -> NodeId {
    up(world, host).map_or(cluster.names[host.index()], Gossip::id)
}

/// What a machine knows of a name, once it has shaken hands.
pub(super) fn known<'m>(machine: &'m Gossip, name: &NodeId) -> Option<&'m Node> {
    let at = machine.table().find(name)?;
    Some(machine.table().get(at)).filter(|node| !node.in_handshake())
}

/// Every running daemon's machine.
pub(super) fn all_up(world: &World<Gossip>) -> impl Iterator<Item = (HostId, &Gossip)> {
    world.members().filter_map(|host| Some((host, up(world, host)?)))
}

/// Whether a node owns a slot by its own table.
pub(super) fn owns(machine: &Gossip, slot: u16) -> bool {
    machine.owner_of(slot) == Some(machine.id())
}

/// Whether a host serves a slot to clients: its daemon owns it and finds the cluster served.
pub(super) fn serves(world: &World<Gossip>, host: HostId, slot: u16) -> bool {
    let machine = up(world, host).filter(|machine| world.host(host).brisk() && machine.state().is_ok());
    machine.is_some_and(|machine| owns(machine, slot))
}

/// The first slot on whose owner two running daemons disagree, but for some.
pub(super) fn disputed_slot(one: &Gossip, other: &Gossip, but: &dyn Fn(u16) -> bool) -> Option<u16> {
    let owned = |machine: &Gossip| -> SortedMap<_, _> {
        let owners = machine.table().iter().filter(|(_, node)| !node.slots().is_empty());
        owners.map(|(_, node)| (node.id, node.slots().clone())).collect()
    };
    if owned(one) == owned(other) {
        return None;
    }
    (0..SLOTS).find(|&slot| one.owner_of(slot) != other.owner_of(slot) && !but(slot))
}

/// Whether every slot has an owner that runs and knows it.
pub(super) fn covered(world: &World<Gossip>) -> bool {
    let names: SortedMap<NodeId, &Gossip> =
        all_up(world).map(|(_, machine)| (machine.id(), machine)).collect();
    let whole = |machine: &Gossip| {
        let table = machine.table();
        let mut owners = table.iter().filter(|(_, node)| !node.slots().is_empty());
        table.assigned() == u32::from(SLOTS)
            && owners.all(|(_, node)| {
                let owner = names.get(&node.id);
                owner.is_some_and(|owner| {
                    owner.table().me().is_master() && owner.table().me().slots() == node.slots()
                })
            })
    };
    !names.is_empty() && names.values().all(|machine| whole(machine))
}

pub(super) fn holds(
    cluster: &Cluster,
    world: &World<Gossip>,
    fact: &Fact,
    seen: &dyn Fn(HostId, &str) -> bool,
) -> bool {
    let name = |host: HostId| name_of(cluster, world, host);
    let node = |at: HostId, of: HostId| up(world, at).and_then(|machine| known(machine, &name(of)));
    let same = |one: HostId, other: HostId| cluster.places[one.index()].0 == cluster.places[other.index()].0;
    let pairs = |so: &dyn Fn(&Gossip, &Gossip) -> bool| {
        let up: Vec<_> = all_up(world).collect();
        let apart =
            |one: &(HostId, &Gossip), other: &(HostId, &Gossip)| one.0 != other.0 && same(one.0, other.0);
        !up.is_empty() && up.iter().all(|one| up.iter().all(|other| !apart(one, other) || so(one.1, other.1)))
    };
    let in_the_eyes_of = |who: &Target, so: &dyn Fn(&Gossip) -> bool| match who {
        Target::One(host) => up(world, *host).is_some_and(so),
        Target::All => all_up(world).count() > 0 && all_up(world).all(|(_, machine)| so(machine)),
    };
    match fact {
        Fact::Master(host) => up(world, *host).is_some_and(|machine| machine.table().me().is_master()),
        Fact::Replica(host, of) => up(world, *host).is_some_and(|machine| {
            !machine.table().me().is_master() && of.is_none_or(|of| machine.master() == Some(name(of)))
        }),
        Fact::Knows(host, other) => node(*host, *other).is_some(),
        Fact::AllKnow => pairs(&|one, other| known(one, &other.id()).is_some()),
        Fact::Mesh => pairs(&|one, other| {
            known(one, &other.id()).is_some_and(|node| node.has_link() && !node.is_failing())
        }),
        Fact::State(who, state) => {
            in_the_eyes_of(who, &|machine| (machine.state() == ClusterState::Ok) == (*state == State::Ok))
        }
        Fact::Sees(host, other, sight) => node(*host, *other).is_some_and(|node| match sight {
            PeerState::Well => !node.is_failing(),
            PeerState::Pfail => node.flags.contains(NodeFlags::PFAIL),
            PeerState::Fail => node.flags.contains(NodeFlags::FAIL),
        }),
        Fact::Slot(slot, owner, on) => {
            in_the_eyes_of(on, &|machine| machine.owner_of(*slot) == Some(name(*owner)))
        }
        Fact::Epoch(host, epoch) => {
            up(world, *host).is_some_and(|machine| machine.current_epoch() == Epoch(*epoch))
        }
        Fact::ConfigEpoch(host, epoch) => {
            up(world, *host).is_some_and(|machine| machine.table().me().epoch == Epoch(*epoch))
        }
        Fact::EpochsUnique => pairs(&|one, other| {
            let (mine, theirs) = (one.table().me(), other.table().me());
            let same = mine.is_master() && theirs.is_master() && mine.epoch == theirs.epoch;
            !same || known(one, &theirs.id).is_none()
        }),
        Fact::Agreed => pairs(&|one, other| {
            known(one, &other.id()).is_none() || disputed_slot(one, other, &|_| false).is_none()
        }),
        Fact::Covered => covered(world),
        Fact::Value(host, slot, value) => {
            let register = up(world, *host).and_then(|machine| machine.register(*slot));
            register.unwrap_or_default().value == *value
        }
        Fact::HoldsWrites(host) => up(world, *host)
            .zip(world.host(*host).machine_time(world.now()))
            .is_some_and(|(machine, now)| machine.holds_writes(now)),
        Fact::Running(host) => world.host(*host).runs(),
        Fact::Noticed(host, kind) => seen(*host, kind),
    }
}

/// The actual value of what a fact is about.
pub(super) fn actual(
    cluster: &Cluster,
    world: &World<Gossip>,
    fact: &Fact,
    seen: &dyn Fn(HostId, &str) -> bool,
) -> String {
    let is_true = |fact: Fact| holds(cluster, world, &fact, seen);
    let hosts_with =
        |fact: &dyn Fn(HostId) -> Fact| comma_list(world.members().filter(|host| is_true(fact(*host))));
    let of_each = |what: &str, describe: &dyn Fn(HostId, &Gossip) -> String| {
        format!(
            "{what}: {}",
            comma_list(all_up(world).map(|(at, machine)| format!("{at} ({})", describe(at, machine))))
        )
    };
    let owners = |slot: u16| {
        of_each(&format!("each node's owner of slot {slot}"), &|at, _| {
            hosts_with(&|of| Fact::Slot(slot, of, Target::One(at)))
        })
    };
    match *fact {
        Fact::Master(host) | Fact::Replica(host, _) => {
            format!(
                "masters: {}; {host} replicates {}",
                hosts_with(&Fact::Master),
                hosts_with(&|of| Fact::Replica(host, Some(of)))
            )
        }
        Fact::Knows(at, _) => format!("{at} knows {}", hosts_with(&|of| Fact::Knows(at, of))),
        Fact::AllKnow | Fact::Mesh => of_each("unknown, suspected or unconnected peers", &|at, machine| {
            let is_fine = |of| {
                known(machine, &name_of(cluster, world, of))
                    .is_some_and(|it| it.has_link() && !it.is_failing())
            };
            comma_list(world.members().filter(|of| *of != at && !is_fine(*of)))
        }),
        Fact::State(..) => {
            format!("the cluster is ok for {}", hosts_with(&|at| Fact::State(Target::One(at), State::Ok)))
        }
        Fact::Sees(at, of, _) => {
            let state = PEER_STATES.into_iter().find(|(state, _)| is_true(Fact::Sees(at, of, *state)));
            format!("{at} sees it as {}", state.map_or("unknown", |(_, word)| word))
        }
        Fact::Slot(slot, ..) => owners(slot),
        Fact::Agreed | Fact::Covered => {
            let first = all_up(world).next();
            let disputed = all_up(world).find_map(|(_, other)| disputed_slot(first?.1, other, &|_| false));
            let unowned = || (0..SLOTS).find(|slot| !all_up(world).any(|(_, machine)| owns(machine, *slot)));
            disputed.or_else(unowned).map_or_else(|| "each slot has one running owner".to_owned(), owners)
        }
        Fact::Epoch(..) => of_each("the current epochs", &|_, machine| machine.current_epoch().0.to_string()),
        Fact::ConfigEpoch(..) | Fact::EpochsUnique => {
            of_each("the config epochs", &|_, machine| machine.table().me().epoch.0.to_string())
        }
        Fact::Value(_, slot, _) => {
            of_each("the values", &|_, machine| machine.register(slot).unwrap_or_default().value.to_string())
        }
        Fact::HoldsWrites(_) => format!("hosts that hold writes: {}", hosts_with(&Fact::HoldsWrites)),
        Fact::Running(_) => format!("running: {}", hosts_with(&Fact::Running)),
        Fact::Noticed(host, _) => logged_since_step(host, <Gossip as Machine>::Notice::KINDS, seen),
    }
}
