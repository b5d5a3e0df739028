//! Clusters that need no nodes file of ctdbd's: which nodes are in force is agreed on with the leases, and kept on disk.
//! See [`crate::leases::membership`].

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use super::super::super::files::node_list::{numbered, write};
use super::super::super::files::nodes::Nodes;
use super::super::super::jobs::Purpose;
use super::super::super::notice::Notice;
use super::super::super::types::Pnn;
use super::super::between_daemons::{Access, via};
use super::super::{Ctdb, Daemon, Out};
use super::lease_paths::LeasePaths;
use super::majority::Quorum;
use super::one_leader::FILE_SHIFT;
use super::which_rules::LeaseWords;
use crate::host::{FileError, Job};
use crate::leases::Effect;
use crate::leases::message::{Envelope, Message, VERSION};
use crate::leases::node_list::NodeList;
use crate::machine::Datagram;
use crate::time::Instant;

impl Daemon {
    /// The nodes have these numbers from now on, and this one that of `me`.
    fn take_numbers(&mut self, now: Instant, out: Out<'_>, nodes: Nodes, me: Pnn) {
        if self.state.me == Some(me) {
            return self.follow_nodes(now, out, nodes);
        }
        // This node has come to a cluster: what its numbers meant is over.
        let own = self.state.node(self.state.own()).copied();
        for pnn in self.state.all() {
            self.hang_up(now, out, pnn);
        }
        self.state.adopt(nodes);
        self.state.me = Some(me);
        if let (Some(node), Some(own)) = (self.state.node_mut(me), own) {
            *node = own;
        }
        (self.state.leader, self.state.former_leader) = (None, None);
        self.lease_words = LeaseWords::default();
        self.placement.forget_nodes();
        self.addresses.forget_holders();
        self.dial_new(now, out, self.state.all());
    }
}

impl Ctdb {
    /// A datagram of another node.
    pub(in super::super) fn lease_datagram(&mut self, now: Instant, out: Out<'_>, datagram: &Datagram) {
        if let Ok(said) = Message::decode(&datagram.bytes)
            && !self.is_of_membership(now, out, datagram.peer.ip(), &said)
        {
            let from = self.daemon.state.find(datagram.peer.ip());
            if let (Some(quorum), Some(from)) = (&mut self.quorum, from) {
                quorum.paths.heard(from);
            }
            self.leases_heard(now, out, from, datagram.peer, said);
        }
        self.tend_membership(now, out);
    }

    /// A datagram that came by a node's connection, behind a byte that says whether the node misses ours.
    pub(in super::super) fn lease_message(&mut self, now: Instant, out: Out<'_>, from: Pnn, data: &[u8]) {
        let (Some(peer), [misses, datagram @ ..]) = (self.daemon.lease_peer(from), data) else { return };
        if let Ok(said) = Message::decode(datagram)
            && !self.is_of_membership(now, out, peer.ip(), &said)
        {
            if let Some(quorum) = &mut self.quorum {
                quorum.paths.told(now, from, *misses != 0);
            }
            self.leases_heard(now, out, Some(from), peer, said);
        }
    }

    /// Takes in what a node says of which nodes belong to the cluster. True if it says nothing else.
    fn is_of_membership(&mut self, now: Instant, out: Out<'_>, from: IpAddr, said: &Envelope) -> bool {
        let Some(Quorum { leases, membership: Some(membership), voters, .. }) = &mut self.quorum else {
            return false;
        };
        let mut effects = Vec::new();
        let is_all = !said.message.has_version_1();
        if is_all {
            membership.handle(now, from, said.message.clone(), leases, &mut effects);
        } else {
            let asks = matches!(said.message, Message::Heartbeat { .. });
            if let Message::Heartbeat { report, .. } = &said.message {
                membership.record_heartbeat(now, from, (report.word >> FILE_SHIFT) as u32);
            }
            if said.version == VERSION && said.voters != *voters {
                membership.handle_foreign_list(now, (from, said.voters), asks, leases, &mut effects);
            }
        }
        self.membership_wants(now, out, effects);
        is_all
    }

    /// A list is on this node's disk, or cannot be: then this node forgets it when it ends.
    pub(in super::super) fn list_kept(
        &mut self,
        now: Instant,
        out: Out<'_>,
        name: u64,
        wrote: Result<(), FileError>,
    ) {
        if let Err(error) = wrote {
            out.notice(Notice::NodesNotKept { error });
        }
        let next = self.quorum.as_mut().and_then(|quorum| {
            quorum.writing = false;
            quorum.write_next.take()
        });
        if let Some(next) = next {
            self.keep_list(out, next);
        }
        let Some(Quorum { leases, membership: Some(membership), .. }) = &mut self.quorum else { return };
        let mut effects = Vec::new();
        membership.stored(now, name, leases, &mut effects);
        self.membership_wants(now, out, effects);
    }

    /// The leader's part, and what the file says.
    pub(in super::super) fn tend_membership(&mut self, now: Instant, out: Out<'_>) {
        let Some(Quorum { leases, membership: Some(membership), .. }) = &mut self.quorum else { return };
        if !membership.is_due(now) {
            return;
        }
        let mut effects = Vec::new();
        membership
            .set_configured(now, self.daemon.config.cluster.as_ref().map_or(&[], |cluster| &cluster.nodes));
        membership.poll(now, leases, &mut effects);
        if let Some(at) = membership.take_mismatch(now) {
            out.notice(Notice::NodesWait { at });
        }
        self.membership_wants(now, out, effects);
    }

    fn membership_wants(&mut self, now: Instant, out: Out<'_>, mut effects: Vec<Effect>) {
        let mine = |effect: &mut Effect| matches!(effect, Effect::Tell(..) | Effect::Keep(_));
        for effect in effects.extract_if(.., mine).collect::<Vec<_>>() {
            match (effect, &self.daemon.config.node_list_file) {
                (Effect::Tell(to, message), _) => self.tell_node(now, out, to, &message),
                (Effect::Keep(list), Some(_)) => self.keep_list(out, list),
                (Effect::Keep(list), None) => self.list_kept(now, out, list.name(), Ok(())),
                _ => {}
            }
        }
        let Some(quorum) = &mut self.quorum else { return };
        quorum.carry_out(via!(self, now, out), effects);
        quorum.follow_list(&mut self.daemon, now, out);
    }

    /// Writes a list to the disk, once the last one is there.
    fn keep_list(&mut self, out: Out<'_>, list: Box<NodeList>) {
        let (Some(quorum), Some(file)) = (&mut self.quorum, &self.daemon.config.node_list_file) else {
            return;
        };
        if quorum.writing {
            quorum.write_next = Some(list);
            return;
        }
        quorum.writing = true;
        let job = Job::WriteFile { name: (**file).into(), content: write(&list).into_bytes() };
        self.daemon.jobs.start(out, Purpose::KeepList(list.name()), job);
    }

    /// Sends to a node, also if it belongs to no list.
    fn tell_node(&mut self, now: Instant, out: Out<'_>, to: IpAddr, message: &Message) {
        let Some(quorum) = &self.quorum else { return };
        if let Some(pnn) = self.daemon.state.find(to) {
            return quorum.send(via!(self, now, out), message, |other| other == pnn);
        }
        let peer = SocketAddr::new(to, self.daemon.config.port);
        out.send_datagram(peer, quorum.datagram(self.daemon.state.own(), message));
    }
}

impl Quorum {
    /// The rest of the daemon goes by the list that the leases go by.
    fn follow_list(&mut self, daemon: &mut Daemon, now: Instant, out: Out<'_>) {
        let Some(membership) = &mut self.membership else { return };
        if !membership.take_changed() {
            return;
        }
        let list = membership.list();
        let own = daemon.state.address(daemon.state.own());
        let Some((address, me)) = own.and_then(|own| Some((own, Pnn(list.find(own)?.0)))) else { return };
        let nodes = if membership.is_removed() {
            // This node has no others.
            Nodes::of((0..=me.0).map(|number| (number == me.0).then_some(address)))
        } else {
            numbered(list)
        };
        if daemon.state.file.as_ref() != Some(&nodes) {
            if daemon.state.me != Some(me) {
                self.paths = LeasePaths::default();
            }
            if membership.is_removed() {
                out.notice(Notice::LeftCluster);
            }
            daemon.take_numbers(now, out, nodes, me);
        }
        self.name(&daemon.state);
        self.distributed = None;
    }
}
