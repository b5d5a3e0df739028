//! Claims: a slot goes from one owner to another by a later epoch only, in every table.

use std::rc::Rc;

use standin_base::sorted::SortedMap;
use standin_gossip::types::{Epoch, NodeId};
use standin_gossip::{Gossip, Notice};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::cluster_setup::Cluster;
use super::super::facts::{all_up, owns};
use super::observation::Suspicion;

/// Slots looked at, at most.
const PROBES_MAX: usize = 64;

/// A slot of each of the first masters.
pub(super) fn probes(cluster: &Cluster) -> Vec<u16> {
    let mut slots: Vec<u16> = cluster.first_ranges().map(|(first, _)| first).collect();
    slots.sort_unstable();
    slots.dedup();
    slots.truncate(PROBES_MAX);
    slots
}

/// The checker.
#[derive(Debug)]
pub(super) struct SlotOwnership {
    cluster: Rc<Cluster>,
    probes: Vec<u16>,
    /// Which node owned each probe in a host's table when it was last looked at.
    owners: SortedMap<HostId, Vec<Option<NodeId>>>,
    suspicion: Suspicion,
    looked: u64,
}

impl SlotOwnership {
    pub(super) fn new(cluster: Rc<Cluster>) -> Self {
        let probes = probes(&cluster);
        Self { cluster, probes, owners: SortedMap::new(), suspicion: Suspicion::default(), looked: 0 }
    }

    fn note(&mut self, host: HostId, machine: &Gossip) {
        let owners = self.probes.iter().map(|&slot| machine.owner_of(slot)).collect();
        self.owners.insert(host, owners);
    }

    fn moved(&mut self, world: &World<Gossip>, host: HostId, to: NodeId, epoch: Epoch) {
        let Some(machine) = world.host(host).machine() else { return };
        let former = self.owners.get(&host).cloned().unwrap_or_default();
        for (&slot, owner) in self.probes.iter().zip(former) {
            let Some(owner) = owner.filter(|owner| *owner != to && machine.owner_of(slot) == Some(to)) else {
                continue;
            };
            if self.cluster.operator_log.borrow().touched.contains(&slot) {
                continue;
            }
            self.looked += 1;
            let Some(at) = machine.table().find(&owner) else { continue };
            let known = machine.table().get(at).epoch;
            // The former owner may have stopped to claim the slot.
            let claims = owner == machine.id()
                || all_up(world).any(|(_, other)| other.id() == owner && owns(other, slot));
            if known >= epoch && claims {
                let what = format!(
                    "{host} gives slot {slot} to {to:.8} by epoch {epoch}, though {owner:.8} has it by {known}"
                );
                self.suspicion.raise(world, host, Violation::safety("later-epoch-owns-slot", what));
            }
        }
    }
}

impl Checker<Gossip> for SlotOwnership {
    name_and_promise!("slot-ownership", "A slot changes its owner only by a later config epoch.");

    fn news(&mut self, world: &World<Gossip>, news: &News<Gossip>) -> Result<(), Violation> {
        self.suspicion.watch(world, news);
        let News::Notice(host, notice) = news else { return Ok(()) };
        match notice {
            Notice::SlotsMoved { to, epoch, .. } => self.moved(world, *host, *to, *epoch),
            Notice::Listening { .. }
            | Notice::RoleChanged { .. }
            | Notice::SlotsEdited { .. }
            | Notice::Promoted { .. }
            | Notice::Follows { .. }
            | Notice::Forgotten { .. }
            | Notice::Reset { .. } => {}
            _ => return Ok(()),
        }
        if let Some(machine) = world.host(*host).machine() {
            self.note(*host, machine);
        }
        Ok(())
    }

    fn due(&self) -> Option<Moment> {
        self.suspicion.due()
    }

    fn look(&mut self, _: &World<Gossip>) -> Result<(), Violation> {
        self.suspicion.look()
    }
}
