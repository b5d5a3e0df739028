//! The gossip of others: what PING, PONG and MEET tell of third nodes.

use standin_base::time::{Duration, Instant};

use super::super::notice::Notice;
use super::super::table::{AT_ONCE, Address, Ix, Marks, Node};
use super::super::types::NodeFlags;
use super::super::wire::{Entries, Entry};
use super::{Gossip, Out, Todo};

/// A clock may be this far ahead of ours before what it says is not believed.
const AHEAD: Duration = Duration::from_millis(500);

impl Gossip {
    /// What a known sender tells of others.
    pub(super) fn receive_gossip(
        &mut self,
        now: Instant,
        out: Out<'_>,
        sender: Ix,
        mut entries: Entries<'_>,
    ) {
        self.note_suspicion(now, sender, entries);
        while !entries.is_empty() {
            let some = entries.split(AT_ONCE);
            let known = self.table.find_each(some.map(|entry| entry.raw_id()));
            for (entry, at) in some.zip(known) {
                // A node that this very packet told of first is known by now.
                match at.or_else(|| self.table.find_raw(entry.raw_id())) {
                    Some(at) if self.merge_healthy_entry(now, at, &entry) => {}
                    Some(at) => self.merge_entry(now, out, sender, at, &entry),
                    None => self.add_from_gossip(now, out, sender, &entry),
                }
            }
        }
    }

    /// Takes an entry about a node that both sides hold for well: at most its last answer is news.
    /// Returns whether the entry was of this kind; any other needs [`Self::merge_entry`].
    #[inline]
    fn merge_healthy_entry(&mut self, now: Instant, at: Ix, entry: &Entry<'_>) -> bool {
        let glance = self.table.glance(at);
        let well = !glance.flags.failing() && !glance.marks.contains(Marks::REPORTED);
        if at == Ix::ME || !well || entry.flags().failing() {
            return false;
        }
        let heard = self.wall.instant(entry.pong_received());
        let known = glance.pong_received.get();
        if let Some(heard) = heard
            && known.is_none_or(|known| heard > known)
            && heard <= now + AHEAD
            && !glance.marks.contains(Marks::PINGED)
        {
            self.table.answered(at, heard);
        }
        true
    }

    fn merge_entry(&mut self, now: Instant, out: Out<'_>, sender: Ix, at: Ix, entry: &Entry<'_>) {
        if at == Ix::ME {
            return self.merge_own_entry(now, out, entry);
        }
        let said = entry.flags();
        // As in Valkey: a majority is one of the owners of slots, so only they are counted.
        if self.table.get(sender).is_owner() {
            if said.failing() {
                self.table.get_mut(at).report(sender, now);
                self.fail_if_majority(now, out, at);
            } else {
                self.table.get_mut(at).keep_reports(|by, _| by != sender);
            }
        }
        let heard = self.wall.instant(entry.pong_received());
        if self.table.get(at).is_reported() {
            // Reports that are too old count no more.
            self.count_reports(now, at);
        }
        let known = self.table.pong_received(at).get();
        let node = self.table.get(at);
        if !said.failing()
            && let Some(heard) = heard
            && known.is_none_or(|known| heard > known)
            && heard <= now + AHEAD
            && !node.is_reported()
            && node.ping_sent.is_never()
            // Only a node's own answer ends its FAIL, and comes only if it is pinged. Redis tells of a failed
            // node often enough for that.
            && !(node.is_failing() && self.is_sparing())
        {
            self.table.answered(at, heard);
        }
        let mut node = self.table.get_mut(at);
        if node.is_failing() && !said.intersects(NodeFlags::NOADDR | NodeFlags::PFAIL | NodeFlags::FAIL) {
            let address = Self::address_of(entry);
            // The second port only matters to clients.
            if address.ip.is_some()
                && node.address != (Address { plain_port: node.address.plain_port, ..address })
            {
                node.flags.remove(NodeFlags::NOADDR);
                drop(node);
                self.change_address(now, out, at, address);
            }
        }
    }

    fn address_of(entry: &Entry<'_>) -> Address {
        Address {
            ip: entry.ip(),
            port: entry.port(),
            bus_port: entry.bus_port(),
            plain_port: entry.plain_port(),
        }
    }

    /// Adds an unknown node to the table, with the name, address and flags of the entry.
    pub(super) fn add_from_gossip(&mut self, now: Instant, out: Out<'_>, sender: Ix, entry: &Entry<'_>) {
        let Some(id) = entry.id() else { return };
        let said = entry.flags();
        let address = Self::address_of(entry);
        if said.intersects(NodeFlags::NOADDR | NodeFlags::HANDSHAKE)
            || address.ip.is_none()
            || address.bus_port == 0
            || self.is_blacklisted(now, &id)
        {
            return;
        }
        // Redis takes the flags as they are told; what is the teller's own business is left out.
        let mut flags = said.difference(NodeFlags::MYSELF | NodeFlags::MEET);
        if flags.contains(NodeFlags::MASTER) {
            flags.remove(NodeFlags::REPLICA);
        }
        let mut node = Node::new(id, flags, address, now);
        node.failed = flags.contains(NodeFlags::FAIL).then_some(now);
        if let Some(at) = self.add_node(out, node) {
            self.grew();
            if flags.contains(NodeFlags::PFAIL) {
                self.suspects.push(at);
            }
            let of = self.table.get(sender).id;
            out.notice(Notice::Heard { id, of });
            self.todo |= Todo::SAVE;
        }
    }
}
