//! What an operator changes by command. What Redis refuses is refused in its words.
//!
//! Redis answers before what it changed would survive a power loss; here the answer waits.

use alloc::vec::Vec;

use standin_base::time::Instant;

use super::super::config::Role;
use super::super::notice::{EpochCause, FollowCause, Notice};
use super::super::slots::SlotSet;
use super::super::table::{Ix, Node};
use super::super::types::{Epoch, NodeFlags, NodeId};
use super::denied::Denied;
use super::failover_attempt::Election;
use super::{Gossip, Out, Todo};

/// The node that a slot is on its way to or from, or has now; none if no node has the name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) enum SetSlot {
    Migrating(Option<Ix>),
    Importing(Option<Ix>),
    Stable,
    Node(Option<Ix>),
}

impl Gossip {
    /// Whether this node may own slots, beyond what others would say.
    pub(in super::super) fn may_own(&self) -> Result<(), Denied> {
        match self.config.role {
            Role::Witness | Role::Register => Ok(()),
            role @ (Role::Replica { .. } | Role::Observer) => Err(Denied::RoleFixed(role.word())),
        }
    }

    /// Whether this node may have these slots too. A witness votes with one, and could store the keys of none.
    pub(in super::super) fn may_take(&self, slots: &[u16]) -> Result<(), Denied> {
        self.may_own()?;
        let has_one =
            !self.table.me().slots().is_empty() || self.importing.keys().any(|it| !slots.contains(it));
        let too_many = self.config.role == Role::Witness && (has_one || slots.len() > 1);
        if too_many { Err(Denied::SlotsWithoutKeys) } else { Ok(()) }
    }

    /// The slots of all ranges, each from its first to its last, if each is named once and is
    /// (un)assigned. No range is looked at twice as long as there are slots.
    fn slots_of(&self, ranges: &[(u16, u16)], assigned: bool) -> Result<Vec<u16>, Denied> {
        let mut seen = SlotSet::new();
        let mut slots = Vec::new();
        for &(first, last) in ranges {
            if first > last {
                return Err(Denied::RangeReversed(first, last));
            }
            for slot in first..=last {
                match (self.table.owner(slot).is_some(), assigned) {
                    (true, false) => return Err(Denied::SlotBusy(slot)),
                    (false, true) => return Err(Denied::SlotUnassigned(slot)),
                    _ if seen.contains(slot) => return Err(Denied::SlotTwice(slot)),
                    _ => seen.insert(slot),
                }
                slots.push(slot);
            }
        }
        Ok(slots)
    }

    /// `CLUSTER ADDSLOTS[RANGE]`: all or none. `redis-cli --cluster fix` deals unserved slots to
    /// all masters alike; a witness would refuse their keys while the cluster looks well. In a new cluster,
    /// where no other node has slots, they are its share.
    pub(in super::super) fn add_slots(&mut self, out: Out<'_>, ranges: &[(u16, u16)]) -> Result<(), Denied> {
        self.may_own()?;
        let slots = self.slots_of(ranges, false)?;
        if self.table.iter().any(|(at, node)| at != Ix::ME && node.is_owner()) {
            self.may_take(&slots)?;
        }
        let had_none = self.table.me().slots().is_empty();
        for &slot in &slots {
            self.importing.remove(&slot);
            self.table.bind(slot, Ix::ME);
        }
        if had_none && self.table.iter().any(|(_, node)| node.master.is_some()) {
            self.table.me_mut().flags.insert(NodeFlags::MIGRATE_TO);
        }
        self.edited(out, slots.len(), 0);
        Ok(())
    }

    /// `CLUSTER DELSLOTS[RANGE]`: all or none, whichever node owns them.
    pub(in super::super) fn del_slots(&mut self, out: Out<'_>, ranges: &[(u16, u16)]) -> Result<(), Denied> {
        let slots = self.slots_of(ranges, true)?;
        for &slot in &slots {
            self.table.unbind(slot);
        }
        self.edited(out, 0, slots.len());
        Ok(())
    }

    /// `CLUSTER FLUSHSLOTS`; the caller has made sure that no key is held.
    pub(in super::super) fn flush_slots(&mut self, out: Out<'_>) {
        let freed = self.table.me().slots().len();
        self.table.unbind_all(Ix::ME);
        self.edited(out, 0, freed as usize);
    }

    fn edited(&mut self, out: Out<'_>, assigned: usize, freed: usize) {
        out.notice(Notice::SlotsEdited { assigned: assigned as u32, freed: freed as u32 });
        self.todo |= Todo::STATE | Todo::SYNC;
    }

    /// `CLUSTER SETSLOT`.
    pub(in super::super) fn set_slot(
        &mut self,
        now: Instant,
        out: Out<'_>,
        slot: u16,
        what: SetSlot,
    ) -> Result<(), Denied> {
        if !self.table.me().is_master() {
            return Err(Denied::SetSlotAtReplica);
        }
        let owner = self.table.owner(slot);
        let master = |at: Ix| {
            if self.table.get(at).is_master() { Ok(at) } else { Err(Denied::TargetNotMaster) }
        };
        match what {
            SetSlot::Migrating(to) => {
                if owner != Some(Ix::ME) {
                    return Err(Denied::NotOwner(slot));
                }
                let to = master(to.ok_or(Denied::DontKnow)?)?;
                self.migrating.insert(slot, to);
            }
            SetSlot::Importing(from) => {
                if owner == Some(Ix::ME) {
                    return Err(Denied::AlreadyOwner(slot));
                }
                let from = master(from.ok_or(Denied::DontKnow)?)?;
                self.may_take(&[slot])?;
                self.importing.insert(slot, from);
            }
            SetSlot::Stable => {
                self.migrating.remove(&slot);
                self.importing.remove(&slot);
            }
            SetSlot::Node(to) => {
                let to = master(to.ok_or(Denied::UnknownNode)?)?;
                self.give_slot(now, out, slot, owner, to)?;
            }
        }
        self.todo |= Todo::STATE | Todo::SYNC;
        Ok(())
    }

    /// A witness withdraws its acceptance of a slot.
    pub(in super::super) fn cancel_import(&mut self, slot: u16) {
        if self.importing.remove(&slot).is_some() {
            self.todo |= Todo::SYNC;
        }
    }

    fn give_slot(
        &mut self,
        now: Instant,
        out: Out<'_>,
        slot: u16,
        owner: Option<Ix>,
        to: Ix,
    ) -> Result<(), Denied> {
        let holds = self.data.has_keys(slot);
        if owner == Some(Ix::ME) && to != Ix::ME && holds {
            return Err(Denied::KeysLeft(slot));
        }
        if to == Ix::ME && owner != Some(Ix::ME) {
            self.may_take(&[slot])?;
            if self.config.role == Role::Witness && owner.is_some() && !self.importing.contains_key(&slot) {
                return Err(Denied::NotImported(slot));
            }
        }
        if !holds {
            self.migrating.remove(&slot);
        }
        self.table.bind(slot, to);
        let gave_last = owner == Some(Ix::ME) && to != Ix::ME && self.table.me().slots().is_empty();
        if to == Ix::ME && self.importing.remove(&slot).is_some() {
            self.bump_epoch(out, EpochCause::Import);
            self.broadcast_pong(now);
        }
        self.edited(out, usize::from(to == Ix::ME), usize::from(owner == Some(Ix::ME) && to != Ix::ME));
        if gave_last {
            if self.config.role == Role::Register && self.config.allow_replica_migration {
                self.become_replica_of(out, to, FollowCause::Given);
            } else {
                out.notice(Notice::VoteLost { to: self.table.get(to).id });
            }
        }
        Ok(())
    }

    /// `CLUSTER REPLICATE`.
    pub(in super::super) fn replicate(&mut self, out: Out<'_>, at: Ix) -> Result<(), Denied> {
        if at == Ix::ME {
            return Err(Denied::ReplicateMyself);
        }
        if !self.table.get(at).is_master() {
            return Err(Denied::ReplicateReplica);
        }
        let me = self.table.me();
        if me.is_master() && (!me.slots().is_empty() || self.data.holds_any()) {
            return Err(Denied::NotEmpty);
        }
        if let role @ (Role::Witness | Role::Observer) = self.config.role {
            return Err(Denied::RoleFixed(role.word()));
        }
        self.become_replica_of(out, at, FollowCause::Command);
        self.todo |= Todo::SYNC;
        Ok(())
    }

    /// `CLUSTER FORGET`.
    pub(in super::super) fn forget(&mut self, now: Instant, out: Out<'_>, at: Ix) -> Result<(), Denied> {
        if at == Ix::ME {
            return Err(Denied::ForgetMyself);
        }
        if self.table.me().replicates() == Some(at) {
            return Err(Denied::ForgetMaster);
        }
        self.forget_by_command(now, out, at);
        Ok(())
    }

    /// `CLUSTER SET-CONFIG-EPOCH`.
    pub(in super::super) fn set_config_epoch(&mut self, out: Out<'_>, epoch: Epoch) -> Result<(), Denied> {
        if self.table.len() > 1 {
            return Err(Denied::EpochNotAlone);
        }
        if self.table.me().epoch != Epoch(0) {
            return Err(Denied::EpochSet);
        }
        self.current_epoch = self.current_epoch.max(epoch);
        self.take_epoch(out, epoch, EpochCause::Set);
        Ok(())
    }

    /// `CLUSTER RESET`: alone, a master without slots; HARD also under a new name.
    pub(in super::super) fn reset(&mut self, now: Instant, out: Out<'_>, hard: bool) -> Result<(), Denied> {
        if self.table.me().is_master() && self.data.holds_any() {
            return Err(Denied::ResetWithKeys);
        }
        self.data_reset(out);
        let former = self.table.me().clone();
        for at in self.table.places() {
            if at != Ix::ME {
                self.remove(now, out, at);
            }
        }
        let mut me =
            Node::new(former.id, NodeFlags::MYSELF | NodeFlags::MASTER, former.address, former.since);
        me.epoch = former.epoch;
        me.aux = former.aux;
        // The former shard id stays with our former master or replicas.
        me.shard_id = Some(NodeId::random(&mut self.rng.shards).into());
        if hard {
            me.id = NodeId::random(&mut self.rng.ids);
            me.epoch = Epoch(0);
            self.current_epoch = Epoch(0);
            self.last_vote = Epoch(0);
        }
        self.table.alone(me);
        self.apply_node_settings();
        self.migrating.clear();
        self.importing.clear();
        self.manual.reset();
        self.election = Election::default();
        out.notice(Notice::Reset { hard });
        self.todo |= Todo::STATE | Todo::SYNC;
        Ok(())
    }
}
