//! Copies: a replica that takes its master's stream holds what the master holds, once all is quiet; and
//! when it takes over while the master's writes wait for that, right then: nothing is lost.
//!
//! A master that loses a slot to another deletes its data and tells no replica, as a real 7.0.15 does:
//! a replica that took the stream then has them still, should the slot ever come back.

use standin_base::sorted::SortedMap;
use standin_gossip::notice::FailoverMode;
use standin_gossip::{Gossip, Notice};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::facts::{all_up, owns, up};
use super::observation::{SharedNames, Suspicion};

/// The checker.
#[derive(Debug, Default)]
pub(super) struct ReplicaData {
    names: SharedNames,
    /// Each replica that takes over with its master's help, and that master.
    helped: SortedMap<HostId, HostId>,
    /// When a master last deleted what it had of a lost slot, and when a replica got everything.
    deleted: SortedMap<HostId, Moment>,
    synced: SortedMap<HostId, Moment>,
    suspicion: Suspicion,
    looked: u64,
}

impl ReplicaData {
    pub(super) fn new(names: SharedNames) -> Self {
        Self { names, ..Self::default() }
    }

    /// Whether a replica was told of all that its master did since it got everything.
    fn was_told(&self, host: HostId, of: HostId) -> bool {
        self.deleted.get(&of).is_none_or(|deleted| self.synced.get(&host) > Some(deleted))
    }

    /// The first slot of the master's, or of those it had, of which the copy is another.
    fn apart(master: &Gossip, copy: &Gossip, owner: &Gossip) -> Option<u16> {
        let mine = |machine: &Gossip| -> SortedMap<u16, _> {
            machine.registers().filter(|(slot, _)| owns(owner, *slot)).collect()
        };
        let (kept, copied) = (mine(master), mine(copy));
        kept.keys().chain(copied.keys()).find(|slot| kept.get(slot) != copied.get(slot)).copied()
    }

    fn took_over(&mut self, world: &World<Gossip>, host: HostId) {
        let Some(from) = self.helped.remove(&host) else { return };
        let Some((machine, master)) = world.host(host).machine().zip(up(world, from)) else { return };
        // A master's writes wait for a time only, and longer than a replica tries; but a host that slept knows no time.
        let now = world.host(from).machine_time(world.now());
        if !now.is_some_and(|now| master.holds_writes(now)) || !self.was_told(host, from) {
            return;
        }
        self.looked += 1;
        if let Some(slot) = Self::apart(master, machine, machine) {
            let has = |machine: &Gossip| machine.register(slot).unwrap_or_default().writes;
            let what = format!(
                "{host} took {from}'s place with its help and has {} of {} writes of slot {slot}",
                has(machine),
                has(master)
            );
            self.suspicion.raise(world, host, Violation::safety("manual-failover-loses-nothing", what));
        }
    }
}

impl Checker<Gossip> for ReplicaData {
    name_and_promise!(
        "replica-data",
        "Healed, a replica has the data of its master; an agreed failover loses none."
    );

    fn news(&mut self, world: &World<Gossip>, news: &News<Gossip>) -> Result<(), Violation> {
        self.suspicion.watch(world, news);
        if let News::Started(host) | News::Exited(host, _) = news {
            self.helped.retain(|by, from| by != host && from != host);
        }
        let &News::Notice(host, ref notice) = news else { return Ok(()) };
        match notice {
            Notice::ManualStarted { how: FailoverMode::Default } => {
                let master = world.host(host).machine().and_then(Gossip::master);
                let from = master.and_then(|master| self.names.borrow().get(&master).copied());
                self.helped.extend(from.map(|from| (host, from)));
            }
            Notice::ManualStarted { .. } | Notice::ManualExpired | Notice::Follows { .. } => {
                self.helped.remove(&host);
            }
            Notice::Promoted { .. } => self.took_over(world, host),
            Notice::SlotsDirty { .. } => drop(self.deleted.insert(host, world.now())),
            Notice::Replicating { .. } => drop(self.synced.insert(host, world.now())),
            _ => {}
        }
        Ok(())
    }

    fn due(&self) -> Option<Moment> {
        self.suspicion.due()
    }

    fn look(&mut self, _: &World<Gossip>) -> Result<(), Violation> {
        self.suspicion.look()
    }

    fn end(&mut self, world: &World<Gossip>, settled: bool) -> Result<(), Violation> {
        let replicas = all_up(world).filter(|(_, machine)| settled && machine.is_replicating());
        for (host, machine) in replicas {
            let master = machine.master();
            let Some((of, master)) = all_up(world).find(|(_, other)| Some(other.id()) == master) else {
                continue;
            };
            if !self.was_told(host, of) {
                continue;
            }
            self.looked += 1;
            if let Some(slot) = Self::apart(master, machine, master) {
                let has = |machine: &Gossip| machine.register(slot).unwrap_or_default();
                let (has, should) = (has(machine), has(master));
                let what = format!(
                    "{host} replicates {of}, whose slot {slot} has {} after {} writes, and has {} after {}",
                    should.value, should.writes, has.value, has.writes
                );
                return Err(Violation::safety("replica-equals-master", what));
            }
        }
        Ok(())
    }
}
