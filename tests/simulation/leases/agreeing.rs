//! Nodes of a world that agree on who belongs to the cluster, as by `standin.toml`.

use std::net::{IpAddr, Ipv4Addr};

use standin_core::time::Instant;
use standin_leases::membership::{Incoming, Membership};
use standin_leases::message::{Envelope, Message};
use standin_leases::node_list::NodeList;
use standin_leases::node_list_file::write;
use standin_leases::{Effect, ForeignMessage, Input, Leases, Member};

use super::world::{Node, World};

/// A node's private address.
pub(crate) fn host(node: usize) -> IpAddr {
    Ipv4Addr::new(10, 1, 0, node as u8 + 1).into()
}

/// How nodes agree on who belongs to the cluster.
#[derive(Clone, Default)]
pub(crate) struct Agrees {
    pub(crate) part: Option<Membership>,
    /// On its disk.
    pub(crate) kept: Option<NodeList>,
    /// Being written.
    pub(super) next: Option<NodeList>,
    pub(crate) file: Vec<IpAddr>,
}

impl World {
    /// A node's number, as another knows it.
    pub(super) fn member_of(&self, by: usize, node: usize) -> Option<Member> {
        match &self.nodes[by].agrees.part {
            Some(members) => members.list().find(host(node)),
            None => Some(Member(node as u32)),
        }
    }

    pub(super) fn host_of(&self, by: usize, member: Member) -> Option<usize> {
        (0..self.nodes.len()).find(|node| self.member_of(by, *node) == Some(member))
    }

    /// As the machine hears what other nodes say.
    pub(super) fn hear_agreeing(&mut self, node: usize, from: usize, message: Message, name: u64) {
        let is_all = matches!(message, Message::NodeList { .. } | Message::ListStored { .. });
        let (sender, sender_now) = (&self.nodes[from], Instant(self.clock(from)));
        let Some(mut says) = sender.agrees.part.as_ref().map(Membership::advertisement) else { return };
        says.silent = sender
            .part
            .as_ref()
            .is_some_and(|leases| leases.lease_end().is_some() && !leases.is_active(sender_now));
        let envelope = Envelope { from: Member(0), voters: name, message: message.clone() };
        self.agree(node, |now, members, part, out| {
            let incoming = Incoming { from: host(from), envelope: &envelope, advertisement: says };
            members.receive(now, incoming, part, out);
        });
        let Some(members) = &self.nodes[node].agrees.part else { return };
        let member = members.list().find(host(from));
        match member.filter(|_| members.list().name() == name) {
            _ if is_all => {}
            Some(member) => self.give(node, Input::Received(member, message)),
            None => {
                let (now, mut effects) = (Instant(self.clock(node)), Vec::new());
                let own_list_prevails = members.prevails_over(now, host(from), name);
                let Some(part) = &mut self.nodes[node].part else { return };
                let foreign = ForeignMessage { from: member, message: &message, own_list_prevails };
                if let Some(answer) = part.handle_foreign(now, foreign, &mut effects) {
                    self.send(node, from, answer);
                }
                self.carry_out(node, effects);
            }
        }
    }

    pub(super) fn agree(
        &mut self,
        node: usize,
        act: impl FnOnce(Instant, &mut Membership, &mut Leases, &mut Vec<Effect>),
    ) {
        let now = Instant(self.clock(node));
        let Node { part: Some(part), agrees: Agrees { part: Some(members), .. }, .. } = &mut self.nodes[node]
        else {
            return;
        };
        let (mut effects, before) = (Vec::new(), members.list().version);
        act(now, members, part, &mut effects);
        if members.list().version != before {
            members.check();
            let list = members.list().clone();
            self.say(|| format!("n{node} goes by {}", write(&list).trim_end().replace('\n', ", ")));
        }
        self.carry_out(node, effects);
    }
}
