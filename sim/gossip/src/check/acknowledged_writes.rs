//! What a master acknowledged it has, as long as it lives and is the slot's master; and it ceases to be
//! that only by a failover, or because an operator wanted so. Replication does not wait: what a failover
//! or a lost life costs is a figure (`lost_writes`), and no promise.
//!
//! An operator who has a master take an epoch without a vote (`SETSLOT NODE`, `BUMPEPOCH`, `TAKEOVER`) may
//! want more than is meant: should an election elsewhere have had the same epoch, the two masters'
//! names settle which of them has all of its slots. Real Redis does the same. And where two clusters were made
//! one, the later epoch has the slot.

use std::rc::Rc;

use standin_base::sorted::{SortedMap, SortedSet};
use standin_gossip::notice::EpochCause;
use standin_gossip::slots::SlotSet;
use standin_gossip::types::NodeId;
use standin_gossip::{Gossip, Notice};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::{News, World};

use super::super::cluster_setup::Cluster;
use super::super::facts::{owns, up};
use super::super::operator_log::ClientWrite;
use super::observation::owner_in_words;

/// The checker.
#[derive(Debug, Default)]
pub(super) struct AcknowledgedWrites {
    cluster: Rc<Cluster>,
    /// Writes that are not for their first master to keep any more, by their places among all.
    over: SortedSet<usize>,
    /// Nodes that were elected, or told to take an epoch, and the slots each had then.
    risen: SortedMap<NodeId, SlotSet>,
    looked: u64,
}

impl AcknowledgedWrites {
    pub(super) fn new(cluster: Rc<Cluster>) -> Self {
        Self { cluster, ..Self::default() }
    }

    /// A life is over, and the data with it.
    fn forget(&mut self, host: HostId) {
        let operator_log = self.cluster.operator_log.borrow();
        let asked = |write: &ClientWrite| write.asked.is_some_and(|(asked, _)| asked == host);
        let writes = operator_log.writes.iter().enumerate().filter(|(_, write)| asked(write));
        self.over.extend(writes.map(|(place, _)| place));
    }

    /// Looks whether a host has what it acknowledged, and which slots it lost to which node.
    fn survey(&mut self, world: &World<Gossip>, host: HostId) -> Result<(), Violation> {
        let Some(machine) = up(world, host) else { return Ok(()) };
        let operator_log = self.cluster.operator_log.borrow();
        // How often a register was written at least.
        let mut least: SortedMap<u16, u64> = SortedMap::new();
        for (place, write) in operator_log.writes.iter().enumerate() {
            let Some((asked, before)) = write.asked else { continue };
            if asked != host || self.over.contains(&place) {
                continue;
            }
            let heard = write.acknowledged(world);
            if machine.table().me().is_master() && owns(machine, write.slot) {
                *least.entry(write.slot).or_insert(before) += heard;
                continue;
            }
            self.over.insert(place);
            self.looked += 1;
            let owner = machine.owner_of(write.slot);
            let by_hand = |told: &HostId| {
                *told == host || up(world, *told).is_some_and(|machine| Some(machine.id()) == owner)
            };
            let wanted = operator_log.merged
                || operator_log.touched.contains(&write.slot)
                || operator_log.emptied.iter().any(by_hand);
            let risen = owner.and_then(|owner| self.risen.get(&owner));
            if heard > 0 && !wanted && !risen.is_some_and(|slots| slots.contains(write.slot)) {
                let owner = owner_in_words(machine, write.slot);
                let what = format!(
                    "{host} acknowledged {heard} writes to slot {} and lost it to {owner} without a failover",
                    write.slot
                );
                return Err(Violation::safety("slot-loss-needs-a-failover", what));
            }
        }
        for (slot, least) in least {
            self.looked += 1;
            let writes = machine.register(slot).unwrap_or_default().writes;
            if writes < least {
                let what = format!(
                    "{host} is slot {slot}'s master still and has {writes} of {least} writes that were acknowledged"
                );
                return Err(Violation::safety("acknowledged-write-is-kept", what));
            }
        }
        Ok(())
    }
}

impl Checker<Gossip> for AcknowledgedWrites {
    name_and_promise!(
        "acknowledged-writes",
        "An acknowledged write stays for as long as its master lives and owns the slot."
    );

    fn news(&mut self, world: &World<Gossip>, news: &News<Gossip>) -> Result<(), Violation> {
        if let News::Started(host) | News::Exited(host, _) = news {
            self.forget(*host);
        }
        let &News::Notice(host, ref notice) = news else { return Ok(()) };
        match notice {
            Notice::Promoted { .. }
            | Notice::EpochTaken {
                cause: EpochCause::Import | EpochCause::Bump | EpochCause::Takeover,
                ..
            } => {
                if let Some(machine) = world.host(host).machine() {
                    let slots = self.risen.entry(machine.id()).or_default();
                    machine.table().me().slots().iter().for_each(|slot| slots.insert(slot));
                }
            }
            Notice::SlotsMoved { .. }
            | Notice::SlotsEdited { .. }
            | Notice::SlotsDirty { .. }
            | Notice::Follows { .. }
            | Notice::Forgotten { .. }
            | Notice::Reset { .. } => self.survey(world, host)?,
            _ => {}
        }
        Ok(())
    }

    fn end(&mut self, world: &World<Gossip>, _: bool) -> Result<(), Violation> {
        world.members().try_for_each(|host| self.survey(world, host))
    }
}
