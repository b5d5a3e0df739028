//! Membership: a node learns of others from known nodes only; a forgotten node stays away for its
//! minute; clusters that no operator joined stay apart; a handshake without an answer ends.

use std::collections::VecDeque;
use std::rc::Rc;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_gossip::notice::ForgetCause;
use standin_gossip::types::NodeId;
use standin_gossip::{Gossip, Notice};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::{daemon, name_and_promise};
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::cluster_setup::Cluster;
use super::super::facts::known;
use super::observation::{Groups, SharedNames, Suspicion};
use super::{SLACK, stretched};

/// How long gossip does not bring back a node that was forgotten.
const AWAY: Duration = Duration::from_secs(60);
/// Looks at a handshake that should have ended, before it is said.
const STRIKES: u8 = 3;

/// The checker.
#[derive(Debug, Default)]
pub(super) struct Membership {
    cluster: Rc<Cluster>,
    names: SharedNames,
    /// The hosts that operators have brought together.
    camps: Groups,
    /// The nodes that each host was told to forget, and until when by its clock.
    away: SortedMap<(HostId, NodeId), Instant>,
    /// When a host has to have done with a handshake, and how often it had not.
    greetings: VecDeque<(Moment, HostId, u8)>,
    /// A host that added a node on an unknown node's word, unless it was told meanwhile to forget
    /// the teller.
    suspicion: Suspicion,
    looked: u64,
}

impl Membership {
    pub(super) fn new(cluster: Rc<Cluster>, names: SharedNames) -> Self {
        let mut camps = Groups::default();
        for (host, name) in (0..).map(HostId).zip(&cluster.names).filter(|_| !cluster.fresh) {
            camps.merge(host, HostId(cluster.places[host.index()].0));
            names.borrow_mut().insert(*name, host);
        }
        Self { cluster, names, camps, ..Self::default() }
    }

    fn acquainted(&mut self, host: HostId, id: NodeId) -> Result<(), Violation> {
        self.looked += 1;
        let Some(other) = self.names.borrow().get(&id).copied() else { return Ok(()) };
        if self.camps.lowest(host) == self.camps.lowest(other) {
            return Ok(());
        }
        let what = format!("{host} knows {other} ({id:.8}), and no operator had their clusters meet");
        Err(Violation::safety("clusters-stay-apart", what))
    }

    fn heard(
        &mut self,
        world: &World<Gossip>,
        host: HostId,
        id: NodeId,
        of: NodeId,
    ) -> Result<(), Violation> {
        let Some((machine, now)) = daemon(world, host) else { return Ok(()) };
        if of == machine.id() || known(machine, &of).is_none() {
            let what = format!("{host} took in {id:.8} on the word of a stranger");
            self.suspicion.raise(world, host, Violation::safety("unknown-sender-is-ignored", what));
        }
        if self.away.get(&(host, id)).is_some_and(|until| now < *until) {
            let what =
                format!("{host} was told to forget {id:.8}, and took it back from gossip before its time");
            return Err(Violation::safety("forgotten-node-stays-away", what));
        }
        self.acquainted(host, id)
    }
}

impl Checker<Gossip> for Membership {
    name_and_promise!("membership", "Nodes become known by MEET or by the gossip of a known node only.");

    fn news(&mut self, world: &World<Gossip>, news: &News<Gossip>) -> Result<(), Violation> {
        self.suspicion.watch(world, news);
        if let News::Started(host) = news {
            self.away.retain(|(at, _), _| at != host);
        }
        let &News::Notice(host, ref notice) = news else { return Ok(()) };
        match notice {
            Notice::Listening { id, .. } => drop(self.names.borrow_mut().insert(*id, host)),
            Notice::Reset { .. } => {
                if let Some(machine) = world.host(host).machine() {
                    self.names.borrow_mut().insert(machine.id(), host);
                }
            }
            Notice::Handshake { address, ours } => {
                let is_there = |other: &HostId| world.host(*other).kernel.holds(address.ip());
                if *ours && let Some(other) = world.members().find(is_there) {
                    self.camps.merge(host, other);
                }
                let limit = stretched(self.cluster.config.handshake_timeout()) + SLACK;
                self.greetings.push_back((world.now() + limit, host, 0));
            }
            Notice::Met { id, .. } => {
                self.away.remove(&(host, *id));
                return self.acquainted(host, *id);
            }
            Notice::Heard { id, of } => return self.heard(world, host, *id, *of),
            Notice::Forgotten { id, cause: ForgetCause::Command } => {
                if let Some(now) = world.host(host).machine_time(world.now()) {
                    self.away.insert((host, *id), now + AWAY);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn due(&self) -> Option<Moment> {
        let greeting = self.greetings.front().map(|(at, ..)| *at);
        greeting.into_iter().chain(self.suspicion.due()).min()
    }

    fn look(&mut self, world: &World<Gossip>) -> Result<(), Violation> {
        if self.suspicion.due().is_some_and(|due| due <= world.now()) {
            self.suspicion.look()?;
        }
        let Some((_, host, strikes)) = self.greetings.pop_front_if(|(at, ..)| *at <= world.now()) else {
            return Ok(());
        };
        let Some((machine, now)) = daemon(world, host) else { return Ok(()) };
        self.looked += 1;
        let limit = machine.config().handshake_timeout() + Duration::from_secs(1);
        let late =
            machine.table().iter().any(|(_, node)| node.in_handshake() && now.since(node.since) > limit);
        if !late || !world.host(host).caught_up() {
            return Ok(());
        }
        if strikes >= STRIKES {
            let what = format!("{host} goes on with a handshake that gets no answer");
            return Err(Violation::liveness("handshakes-end", what));
        }
        let again = world.now() + Duration::from_secs(1);
        let place = self.greetings.partition_point(|(at, ..)| *at <= again);
        self.greetings.insert(place, (again, host, strikes + 1));
        Ok(())
    }
}
