//! Epochs: a node's own claim only ever gets later versions, across restarts too, and no node
//! acts on one that its owner's disk does not know yet.

use standin_base::sorted::SortedMap;
use standin_gossip::notice::EpochCause;
use standin_gossip::types::{Epoch, NodeId};
use standin_gossip::{Gossip, Notice};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::{News, World};

use super::observation;

/// The checker.
#[derive(Debug, Default)]
pub(super) struct ConfigEpochs {
    /// The last claim of each name that a node acted on.
    acted: SortedMap<NodeId, Epoch>,
    hosts: SortedMap<NodeId, HostId>,
    looked: u64,
}

impl ConfigEpochs {
    fn acted_on(
        &mut self,
        world: &World<Gossip>,
        by: HostId,
        of: NodeId,
        epoch: Epoch,
    ) -> Result<(), Violation> {
        let Some(&owner) = self.hosts.get(&of) else { return Ok(()) };
        self.looked += 1;
        let Some((name, saved)) = observation::saved_claim(world, owner) else { return Ok(()) };
        if name == of && saved < epoch {
            let what = format!(
                "{by} gave slots to {owner} by epoch {epoch}, but {owner}'s disk knows of {saved} only"
            );
            return Err(Violation::safety("epoch-is-durable", what));
        }
        let last = self.acted.entry(of).or_default();
        *last = (*last).max(epoch);
        Ok(())
    }
}

impl Checker<Gossip> for ConfigEpochs {
    name_and_promise!("config-epochs", "A node's config epoch only grows, also across restarts.");

    fn news(&mut self, world: &World<Gossip>, news: &News<Gossip>) -> Result<(), Violation> {
        let News::Notice(host, notice) = news else { return Ok(()) };
        let Some(machine) = world.host(*host).machine() else { return Ok(()) };
        match notice {
            Notice::Listening { id, .. } => {
                self.hosts.insert(*id, *host);
            }
            Notice::Reset { .. } => {
                self.hosts.insert(machine.id(), *host);
            }
            Notice::SlotsMoved { to, epoch, .. } => return self.acted_on(world, *host, *to, *epoch),
            Notice::EpochTaken { epoch, cause } if *cause != EpochCause::Set => {
                self.looked += 1;
                let acted = self.acted.get(&machine.id()).copied().unwrap_or_default();
                if *epoch <= acted {
                    let what =
                        format!("{host} takes epoch {epoch}, after others acted on its claim of {acted}");
                    return Err(Violation::safety("config-epoch-grows", what));
                }
            }
            _ => {}
        }
        Ok(())
    }
}
