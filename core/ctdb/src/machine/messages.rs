//! Messages, which have no answer: to nodes, to clients that listen for them, and to ourselves.

use alloc::string::ToString as _;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::machine::LinkId;

use super::super::notice::Notice;
use super::super::self_messages::SelfMessage;
use super::super::types::{Pnn, RequestId, SrvId};
use super::super::wire::{self, Header, MessageData, SrvIdMessage, Text};
use super::{Daemon, Out};

impl Daemon {
    /// Sends a packet to a node. Without a link to write on it is lost, as in ctdbd.
    pub(super) fn send_node(
        &mut self,
        out: Out<'_>,
        to: Pnn,
        reqid: RequestId,
        write: impl FnOnce(Header, &mut Vec<u8>),
    ) {
        let Some(link) = self.links.outgoing(to) else { return };
        let mut bytes = out.buffer();
        write(self.state.header(to, reqid), &mut bytes);
        self.counters.sent_to_node();
        out.send(link, bytes);
    }

    /// Sends a packet to a client, unless that is gone.
    pub(super) fn send_client(
        &mut self,
        out: Out<'_>,
        link: LinkId,
        reqid: RequestId,
        write: impl FnOnce(Header, &mut Vec<u8>),
    ) {
        if self.clients.has(link) {
            let mut bytes = out.buffer();
            write(self.state.header(Pnn(0), reqid), &mut bytes);
            self.counters.sent_to_client();
            out.send(link, bytes);
        }
    }

    /// Sends a message: to a node, ourselves, or many.
    pub(super) fn tell(&mut self, out: Out<'_>, to: Pnn, data: &MessageData) {
        if !to.is_broadcast() {
            return self.tell_one(out, to, data);
        }
        for pnn in self.state.all() {
            if self.state.is_meant(pnn, to) {
                self.tell_one(out, pnn, data);
            }
        }
    }

    fn tell_one(&mut self, out: Out<'_>, to: Pnn, data: &MessageData) {
        if self.state.is_me(to) {
            return self.self_messages.push_back(SelfMessage::Message(data.clone()));
        }
        self.send_node(out, to, RequestId(0), |header, bytes| wire::encode_message(&header, data, bytes));
    }

    /// Answers a message that names a node and a server id to answer to; the server id 0 wants no answer.
    pub(super) fn answer_to(&mut self, out: Out<'_>, to: SrvIdMessage, answer: wire::Answer) {
        if to.srvid != SrvId(0) {
            let data = answer.0.to_le_bytes().to_vec();
            self.tell(out, to.pnn, &MessageData::Raw { srvid: to.srvid, data });
        }
    }

    /// Asks for a takeover run: a message to every node, on which the leader acts.
    pub(super) fn ask_for_takeover(&mut self, out: Out<'_>) {
        let asked = SrvIdMessage { pnn: self.state.own(), srvid: SrvId(0) };
        self.tell(out, Pnn::BROADCAST_CONNECTED, &MessageData::TakeoverRun(asked));
    }

    /// Tells the log and the clients that an address has come.
    pub(super) fn say_taken(&mut self, out: Out<'_>, address: IpAddr, interface: &str) {
        out.notice(Notice::Taken { address, interface: interface.into() });
        self.tell_clients(out, &MessageData::TakeIp(Text::from(address.to_string().as_str())));
    }

    /// Tells the log and the clients that an address has gone.
    pub(super) fn say_released(&mut self, out: Out<'_>, address: IpAddr, holder: Option<Pnn>) {
        out.notice(Notice::Released { address, holder });
        self.tell_clients(out, &MessageData::ReleaseIp(Text::from(address.to_string().as_str())));
    }

    /// Passes a message on to the clients that listen for it.
    pub(super) fn tell_clients(&mut self, out: Out<'_>, data: &MessageData) {
        let wanting: Vec<_> = self.subscribers.wants(data.srvid()).collect();
        for link in wanting {
            self.send_client(out, link, RequestId(0), |header, bytes| {
                wire::encode_message(&header, data, bytes);
            });
        }
    }
}
