//! How a node is looked at, and which host goes by which name.

use std::cell::RefCell;
use std::rc::Rc;

use standin_base::sorted::SortedMap;
use standin_gossip::Gossip;
use standin_gossip::types::{Epoch, NodeId};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::host::Pace;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::cluster_setup::STATE;

/// Every name that a host ever had. Shared by all checkers; the first of them fills it.
pub(super) type SharedNames = Rc<RefCell<SortedMap<NodeId, HostId>>>;

/// Hosts in groups that only ever merge.
#[derive(Debug, Default)]
pub(super) struct Groups {
    /// Each host's link towards the lowest host of its group, which has none.
    lower: SortedMap<HostId, HostId>,
}

impl Groups {
    /// The lowest host of a host's group.
    pub(super) fn lowest(&self, mut host: HostId) -> HostId {
        while let Some(&lower) = self.lower.get(&host) {
            host = lower;
        }
        host
    }

    /// Makes one group of those of two hosts.
    pub(super) fn merge(&mut self, one: HostId, other: HostId) {
        let (one, other) = (self.lowest(one), self.lowest(other));
        if one != other {
            self.lower.insert(one.max(other), one.min(other));
        }
    }
}

/// What a host's state file would be after a loss of power.
fn state_file(world: &World<Gossip>, host: HostId) -> Option<&str> {
    world.host(host).disk.read(STATE).ok().and_then(|file| std::str::from_utf8(file).ok())
}

/// The epoch a host last voted in, as its state file has it.
pub(super) fn saved_vote(world: &World<Gossip>, host: HostId) -> Option<Epoch> {
    let vars = state_file(world, host)?.lines().rev().find(|line| line.starts_with("vars "))?;
    let mut words = vars.split(' ').skip_while(|word| *word != "lastVoteEpoch");
    words.nth(1)?.parse().ok().map(Epoch)
}

/// The name and config epoch a host has by its state file.
pub(super) fn saved_claim(world: &World<Gossip>, host: HostId) -> Option<(NodeId, Epoch)> {
    let line = state_file(world, host)?.lines().find(|line| line.contains("myself"))?;
    let words: Vec<&str> = line.split(' ').collect();
    Some((NodeId::new(words.first()?.as_bytes())?, Epoch(words.get(6)?.parse().ok()?)))
}

/// The owner of a slot in a node's table, for a sentence.
pub(super) fn owner_in_words(machine: &Gossip, slot: u16) -> String {
    machine.owner_of(slot).map_or("no node".to_owned(), |owner| format!("{owner:.8}"))
}

/// Whether a daemon may say something by itself.
fn speaks(world: &World<Gossip>, host: HostId) -> bool {
    let there = world.host(host);
    there.awake() && there.process.as_ref().is_some_and(|process| process.pace != Pace::Stopped)
}

/// Whether what the second host says may reach the first.
pub(super) fn hears(world: &World<Gossip>, host: HostId, from: HostId) -> bool {
    speaks(world, from) && is_way(world, host, from)
}

/// Whether what the second host's kernel sends may reach the first's.
pub(super) fn is_way(world: &World<Gossip>, host: HostId, from: HostId) -> bool {
    let wired = |host: HostId| world.host(host).kernel.answers_on(Net::Private).next().is_some();
    world.network().open(Net::Private, from, host) && wired(host) && wired(from)
}

/// A promise that looks broken by what a machine is after an input. If more inputs than one were
/// taken at that moment, because a process woke up, it says nothing.
#[derive(Debug, Default)]
pub(super) struct Suspicion {
    /// When conditions last changed.
    changed: Option<Moment>,
    held: Option<(Moment, HostId, Violation)>,
}

impl Suspicion {
    /// A promise looks broken at a host. Whether the suspicion is held now: only at a host that takes its inputs
    /// one by one, and only one at a time.
    pub(super) fn raise(&mut self, world: &World<Gossip>, host: HostId, violation: Violation) -> bool {
        let raised = self.is_plain(world, host) && self.held.is_none();
        if raised {
            self.held = Some((world.now(), host, violation));
        }
        raised
    }

    /// Whether a host takes its inputs one by one at this moment.
    pub(super) fn is_plain(&self, world: &World<Gossip>, host: HostId) -> bool {
        world.host(host).brisk() && self.changed != Some(world.now())
    }

    /// Takes in what happened: a change of conditions clears what was raised at the same moment.
    pub(super) fn watch(&mut self, world: &World<Gossip>, news: &News<Gossip>) {
        if matches!(news, News::Changed) {
            self.changed = Some(world.now());
            self.held.take_if(|(at, ..)| *at == world.now());
        }
    }

    /// The same moment brought this host more: what the machine is now does not tell what it was.
    pub(super) fn withdraw(&mut self, world: &World<Gossip>, host: HostId) {
        self.held.take_if(|(at, of, _)| *of == host && *at == world.now());
    }

    /// When the suspicion becomes certain.
    pub(super) fn due(&self) -> Option<Moment> {
        self.held.as_ref().map(|(at, ..)| Moment(at.0 + 1))
    }

    /// That time has come: the violation, if one is still held.
    pub(super) fn look(&mut self) -> Result<(), Violation> {
        self.held.take().map_or(Ok(()), |(.., violation)| Err(violation))
    }
}
