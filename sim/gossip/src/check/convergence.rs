//! After the heal all nodes that are connected by any chain of acquaintance know each other, have links
//! and hold each other for well. They agree on every slot, have config epochs of their own, and serve.

use std::rc::Rc;

use standin_base::sorted::{SortedMap, SortedSet};
use standin_gossip::notice::{ClusterState, ForgetCause};
use standin_gossip::slots::SLOTS;
use standin_gossip::types::{Epoch, NodeId};
use standin_gossip::{Gossip, Notice};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::{News, World};

use super::super::cluster_setup::Cluster;
use super::super::facts::{disputed_slot, known, up};
use super::observation::{Groups, owner_in_words};

/// The checker.
#[derive(Debug)]
pub(super) struct Convergence {
    cluster: Rc<Cluster>,
    /// Hosts that operators made forget a node.
    forgot: SortedSet<HostId>,
    looked: u64,
}

fn broken(what: String) -> Result<(), Violation> {
    Err(Violation::liveness("converged-after-heal", what))
}

impl Convergence {
    pub(super) const fn new(cluster: Rc<Cluster>) -> Self {
        Self { cluster, forgot: SortedSet::new(), looked: 0 }
    }

    /// Hosts connected by any chain of acquaintance, a list each; hosts that no node met count if it is mutual.
    fn circles(machines: &SortedMap<HostId, &Gossip>, unmet: &SortedSet<HostId>) -> Vec<Vec<HostId>> {
        let names: SortedMap<NodeId, HostId> =
            machines.iter().map(|(host, machine)| (machine.id(), *host)).collect();
        let mut groups = Groups::default();
        for (host, machine) in machines {
            let acquainted = machine.table().iter().filter(|(_, node)| !node.in_handshake());
            for other in acquainted.filter_map(|(_, node)| names.get(&node.id)) {
                let met = !unmet.contains(host) && !unmet.contains(other);
                if met || known(machines[other], &machine.id()).is_some() {
                    groups.merge(*host, *other);
                }
            }
        }
        let mut circles: SortedMap<HostId, Vec<HostId>> = SortedMap::new();
        for host in machines.keys() {
            circles.entry(groups.lowest(*host)).or_default().push(*host);
        }
        circles.into_iter().map(|(_, circle)| circle).collect()
    }

    /// Whether operators moved this slot about until no node claims it. As with Redis, nodes remember an
    /// owner until another one claims the slot.
    fn lost_by_hand(&self, machines: &SortedMap<HostId, &Gossip>, circle: &[HostId], slot: u16) -> bool {
        let touched = self.cluster.operator_log.borrow().touched.contains(&slot);
        touched && !circle.iter().any(|host| machines[host].table().me().slots().contains(slot))
    }

    fn mesh(&mut self, machines: &SortedMap<HostId, &Gossip>, circle: &[HostId]) -> Result<(), Violation> {
        for host in circle {
            for other in circle.iter().filter(|other| *other != host) {
                self.looked += 1;
                let Some(node) = known(machines[host], &machines[other].id()) else {
                    return broken(format!("{host} does not know {other}"));
                };
                if node.is_failing() {
                    return broken(format!("{host} holds {other} for {}", node.flags));
                }
                if !node.has_link() {
                    return broken(format!("{host} has no link to {other}"));
                }
            }
        }
        Ok(())
    }

    fn slots(&mut self, machines: &SortedMap<HostId, &Gossip>, circle: &[HostId]) -> Result<(), Violation> {
        let Some((first, others)) = circle.split_first() else { return Ok(()) };
        for other in others {
            self.looked += 1;
            let lost = |slot| self.lost_by_hand(machines, circle, slot);
            if let Some(slot) = disputed_slot(machines[first], machines[other], &lost) {
                let [one, another] = [first, other].map(|host| owner_in_words(machines[host], slot));
                return broken(format!(
                    "slot {slot} is {one}'s in the eyes of {first}, {another}'s in those of {other}"
                ));
            }
        }
        let mut claims: SortedMap<Epoch, HostId> = SortedMap::new();
        for host in circle {
            let me = machines[host].table().me();
            if me.is_master()
                && let Some(other) = claims.insert(me.epoch, *host)
            {
                let what = format!("{host} and {other} both claim by epoch {}", me.epoch);
                return Err(Violation::liveness("epochs-unique", what));
            }
            // A replica's master may have forgotten it, and no operator had them meet again.
            let met = !self.cluster.operator_log.borrow().unmet.contains(host);
            let master = machines[host].master().filter(|_| met && !me.is_master());
            let leads = |name: &NodeId| {
                circle.iter().any(|one| machines[one].id() == *name && machines[one].table().me().is_master())
            };
            // A node that does not migrate stays with its master unless one other took all its slots, as with Redis;
            // a hard reset takes that name out of the world. So does one that had forgotten its master's successor.
            let stays = !machines[host].config().allow_replica_migration || self.forgot.contains(host);
            let gone = |name: &NodeId| machines.values().all(|machine| machine.id() != *name);
            let master = master.filter(|name| !(stays && gone(name)));
            if master.is_some_and(|name| !leads(&name)) {
                return broken(format!("{host} replicates a node that is no master"));
            }
        }
        Ok(())
    }
}

impl Checker<Gossip> for Convergence {
    name_and_promise!(
        "convergence",
        "Healed, every node knows every other, and all agree on the owner of each slot."
    );

    fn news(&mut self, _: &World<Gossip>, news: &News<Gossip>) -> Result<(), Violation> {
        if let News::Notice(host, Notice::Forgotten { cause: ForgetCause::Command | ForgetCause::Told, .. }) =
            news
        {
            self.forgot.insert(*host);
        }
        Ok(())
    }

    fn end(&mut self, world: &World<Gossip>, settled: bool) -> Result<(), Violation> {
        if !settled {
            return Ok(());
        }
        let mut machines = SortedMap::new();
        for host in world.members() {
            let Some(machine) = up(world, host) else { return broken(format!("{host} is not up")) };
            machines.insert(host, machine);
        }
        let unmet = self.cluster.operator_log.borrow().unmet.clone();
        for circle in Self::circles(&machines, &unmet) {
            self.mesh(&machines, &circle)?;
            self.slots(&machines, &circle)?;
            let owned = circle.iter().map(|host| machines[host].table().me().slots().len()).sum::<u32>();
            // A node that was forgotten and never met again took its slots along.
            let lacking = circle.iter().any(|host| unmet.contains(host)) && owned < u32::from(SLOTS);
            let lost = (0..SLOTS).any(|slot| self.lost_by_hand(&machines, &circle, slot));
            let covered = owned > 0 && self.cluster.operator_log.borrow().emptied.is_empty();
            for host in circle.iter().filter(|_| covered) {
                self.looked += 1;
                let state = machines[host].state();
                let by_rule = (lacking || lost) && state == ClusterState::Uncovered;
                if !state.is_ok() && !by_rule {
                    return broken(format!("{host} finds the cluster {state}"));
                }
            }
        }
        Ok(())
    }
}
