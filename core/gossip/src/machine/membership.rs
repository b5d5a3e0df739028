//! Which nodes are in the table: taken in, removed, and kept away for a while once forgotten.

use standin_base::time::{Duration, Instant};

use super::super::notice::{ForgetCause, Notice};
use super::super::plant::Plant;
use super::super::table::{Ix, NODES_MAX, Node};
use super::super::types::NodeId;
use super::{Gossip, Out, Todo};

/// How long gossip does not bring a forgotten node back.
const BLACKLISTED: Duration = Duration::from_secs(60);
/// How long another node can have us keep one away: Valkey's time can be set.
const BLACKLISTED_MAX: u64 = 24 * 3_600;

impl Gossip {
    /// Takes a node into the table, if there is room.
    pub(super) fn add_node(&mut self, out: Out<'_>, node: Node) -> Option<Ix> {
        let added = self.table.add(node);
        if added.is_none() && !core::mem::replace(&mut self.health.full, true) {
            out.notice(Notice::TableFull { nodes: self.table.len() as u32 });
        }
        added
    }

    /// Takes a node out of the table, with its streams.
    pub(super) fn remove(&mut self, now: Instant, out: Out<'_>, at: Ix) {
        let node = self.table.get(at);
        for link in [node.outbound, node.inbound].into_iter().flatten() {
            self.drop_link(now, out, link);
        }
        self.migrating.retain(|_, to| *to != at);
        self.importing.retain(|_, from| *from != at);
        self.manual.forget(at);
        self.election.forget(at);
        self.suspects.retain(|&suspect| suspect != at);
        self.table.remove(at);
    }

    /// A node was told to forget another, and tells all others: since Redis 7.2 one command is enough.
    pub(super) fn receive_forget(&mut self, now: Instant, out: Out<'_>, by: Ix, id: &NodeId, seconds: u64) {
        let Some(at) = self.table.find(id) else { return };
        let master = self.table.me().replicates() == Some(at);
        // A node that we have met since is here by a later command.
        let left = Duration::from_secs(seconds.min(BLACKLISTED_MAX));
        let met = self.table.get(at).met.get().is_some_and(|met| met + BLACKLISTED > now + left);
        if at != Ix::ME && at != by && !master && !met {
            self.keep_away(now, out, at, left, ForgetCause::Told);
        }
    }

    /// An operator has us forget a node.
    pub(super) fn forget_by_command(&mut self, now: Instant, out: Out<'_>, at: Ix) {
        self.keep_away(now, out, at, BLACKLISTED, ForgetCause::Command);
    }

    fn keep_away(&mut self, now: Instant, out: Out<'_>, at: Ix, span: Duration, cause: ForgetCause) {
        let id = self.table.get(at).id;
        self.blacklist.retain(|_, until| *until > now);
        if self.blacklist.len() >= NODES_MAX
            && let Some(first) = self.blacklist.iter().min_by_key(|&(_, until)| *until).map(|(&id, _)| id)
        {
            self.blacklist.remove(&first);
        }
        self.blacklist.insert(id, now + span);
        self.remove(now, out, at);
        out.notice(Notice::Forgotten { id, cause });
        self.todo |= Todo::STATE | Todo::SYNC;
    }

    /// Whether a node was forgotten within the last minute, and has not been met again.
    pub(in super::super) fn is_forgotten(&self, now: Instant, id: &NodeId) -> bool {
        self.table.find(id).is_none() && self.blacklist.get(id).is_some_and(|until| *until > now)
    }

    pub(super) fn is_blacklisted(&mut self, now: Instant, id: &NodeId) -> bool {
        self.blacklist.retain(|_, until| *until > now);
        self.blacklist.contains_key(id) && !self.config.plants.has(Plant::BlacklistIgnored)
    }
}

#[cfg(test)]
mod tests {
    use core::net::{IpAddr, Ipv4Addr};

    use standin_base::machine::Outbox;
    use standin_base::rng::Rng;

    use super::super::super::config::Config;
    use super::super::super::types::NodeFlags;
    use super::super::super::wire::{self, Body, Kind, Packet};
    use super::super::heartbeat::FORGOTTEN_TOLD;
    use super::*;

    const HOME: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 9));

    #[test]
    fn forget_blacklist_is_limited() {
        let mut node = Gossip::new(Config::new(HOME, 7000), 1);
        let (mut ids, mut out) = (Rng::new(9, 9), Outbox::new());
        let teller =
            Node::new(NodeId::random(&mut ids), NodeFlags::MASTER, node.table.me().address, Instant(0));
        let by = node.table.add(teller).unwrap();
        // A member that makes up nodes and has them forgotten for a day.
        for number in 0..NODES_MAX as u64 + 100 {
            let id = NodeId::random(&mut ids);
            let address = node.table.me().address;
            node.table.add(Node::new(id, NodeFlags::MASTER, address, Instant(0))).unwrap();
            node.receive_forget(Instant(0), &mut out, by, &id, 1_000 + number);
        }
        assert_eq!(node.blacklist.len(), NODES_MAX);
        assert_eq!(node.blacklist.values().min(), Some(&Instant(1_100_000_000)), "the soonest went first");
        let told = |node: &Gossip, now| {
            let mut packet = node.message_about(now, &[], Kind::Ping, Some(by));
            wire::finish(&mut packet);
            let Body::Gossip { extensions, .. } = Packet::read(&packet).unwrap().body else { panic!() };
            extensions.forgotten().count()
        };
        node.table.get_mut(by).takes_extensions = true;
        assert_eq!(told(&node, Instant(0)), FORGOTTEN_TOLD);
        let last = Instant((1_000 + NODES_MAX as u64 + 98) * 1_000_000);
        assert_eq!(told(&node, last), 1, "those whose time is over hide no other");
    }
}
