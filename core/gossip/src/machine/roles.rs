//! Which nodes are masters, and which master each replica follows.

use core::net::SocketAddr;

use standin_base::time::Instant;

use super::super::config::Role;
use super::super::notice::{FollowCause, Notice, PacketProblem};
use super::super::table::Ix;
use super::super::types::NodeFlags;
use super::super::wire::Packet;
use super::{Gossip, Out, Todo};

impl Gossip {
    /// A sender says whether it is a master, and which master it replicates if not.
    pub(super) fn learn_role(&mut self, out: Out<'_>, at: Ix, packet: &Packet<'_>) {
        if !packet.replica_of_set {
            return self.set_master(out, at);
        }
        let id = self.table.get(at).id;
        if packet.replica_of == Some(id) {
            return out.notice(Notice::PacketRefused { of: Some(id), why: PacketProblem::OwnMaster });
        }
        if self.table.get(at).is_master() {
            self.table.unbind_all(at);
            let mut node = self.table.get_mut(at);
            node.flags.remove(NodeFlags::MASTER | NodeFlags::MIGRATE_TO);
            node.flags.insert(NodeFlags::REPLICA);
            let master = packet.replica_of;
            out.notice(Notice::RoleChanged { id, master });
            self.todo |= Todo::STATE | Todo::SAVE;
        }
        self.table.get_mut(at).flags.insert(NodeFlags::REPLICA);
        let master = packet.replica_of.and_then(|id| self.table.find(&id));
        if let Some(of) = master
            && self.table.get(at).master != master
        {
            let former = self.table.get_mut(at).master.replace(of);
            if of == Ix::ME && self.config.role != Role::Register {
                self.warn_replicated(out, at, former);
            }
            self.count_replicas(former);
            self.table.get_mut(of).flags.insert(NodeFlags::MIGRATE_TO);
            self.todo |= Todo::SAVE;
        }
    }

    /// A node replicates us, and we have no data: its former master has them, or the one with most slots.
    fn warn_replicated(&self, out: Out<'_>, at: Ix, former: Option<Ix>) {
        let masters = self.table.iter().filter(|(at, node)| *at != Ix::ME && node.is_owner());
        let better = masters.max_by_key(|(at, node)| (Some(*at) == former, node.slots().len()));
        let node = self.table.get(at);
        let place = node.address.ip.map(|ip| SocketAddr::new(ip, node.address.port));
        let back_to = better.map(|(_, master)| master.id);
        out.notice(Notice::Replicated { by: node.id, at: place, back_to });
    }

    /// A node is a master, if it was not.
    pub(super) fn set_master(&mut self, out: Out<'_>, at: Ix) {
        let mut node = self.table.get_mut(at);
        if node.is_master() {
            return;
        }
        let id = node.id;
        let former = node.master.take();
        node.flags.remove(NodeFlags::REPLICA);
        node.flags.insert(NodeFlags::MASTER);
        if former.is_some() && at != Ix::ME {
            node.flags.insert(NodeFlags::MIGRATE_TO);
        }
        drop(node);
        self.count_replicas(former);
        out.notice(Notice::RoleChanged { id, master: None });
        self.todo |= Todo::STATE | Todo::SAVE;
    }

    /// A master lost a replica: without any left, none may migrate to it.
    pub(super) fn count_replicas(&mut self, master: Option<Ix>) {
        if let Some(at) = master
            && self.table.replicas_of(at).next().is_none()
        {
            self.table.get_mut(at).flags.remove(NodeFlags::MIGRATE_TO);
        }
    }

    /// Takes our master's place and its slots.
    pub(super) fn promote(&mut self, now: Instant, out: Out<'_>, votes: u32) {
        let Some(master) = self.table.me().master else { return };
        if let Some(shard_id) = self.table.get(master).shard_id.clone() {
            self.table.me_mut().shard_id = Some(shard_id);
        }
        self.set_master(out, Ix::ME);
        self.data_lead(out);
        let slots = self.table.get(master).slots().clone();
        for slot in slots.iter() {
            self.table.bind(slot, Ix::ME);
        }
        out.notice(Notice::Promoted { epoch: self.table.me().epoch, votes });
        self.update_state(now, out);
        self.todo |= Todo::SYNC;
        self.broadcast_pong(now);
        self.manual.reset();
    }

    /// Becomes a replica of a master.
    pub(super) fn become_replica_of(&mut self, out: Out<'_>, master: Ix, cause: FollowCause) {
        let mut me = self.table.me_mut();
        let former = me.master.replace(master);
        me.flags.remove(NodeFlags::MASTER | NodeFlags::MIGRATE_TO);
        me.flags.insert(NodeFlags::REPLICA);
        drop(me);
        self.table.unbind_all(Ix::ME);
        self.migrating.clear();
        self.importing.clear();
        self.count_replicas(former);
        self.table.get_mut(master).flags.insert(NodeFlags::MIGRATE_TO);
        self.manual.reset();
        self.data_follow(out);
        let master = self.table.get(master).id;
        out.notice(Notice::Follows { master, cause });
        self.todo |= Todo::STATE | Todo::SAVE;
    }

    /// Leaves a master that has become a replica for that one's master. Redis looks only when slots change
    /// hands: roles that change later leave it at the end of a chain, where its data stop.
    pub(super) fn leave_chain(&mut self, out: Out<'_>) {
        let master = self.table.me().master.filter(|&at| !self.table.get(at).is_master());
        let grand = master.and_then(|at| self.table.get(at).master).filter(|&of| of != Ix::ME);
        if let Some(grand) = grand.filter(|&of| self.table.get(of).is_master()) {
            self.become_replica_of(out, grand, FollowCause::Chain);
        }
    }
}
