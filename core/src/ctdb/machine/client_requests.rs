//! Programs on this host, the `ctdb` tool above all: their packets are answered here, or passed on to other
//! nodes.

use super::super::context::{Cx, cx};
use super::super::control_answers::Answer;
use super::super::notice::Notice;
use super::super::pending_requests::Asker;
use super::super::types::{Pnn, RequestId};
use super::super::wire::{self, Body, ControlRequest, Pdu};
use super::{Daemon, Out};
use crate::bytes::DecodeError;
use crate::machine::{Effect, How, LinkId};
use crate::time::Instant;

impl Daemon {
    pub(super) fn client_refused(&mut self, out: Out<'_>, link: LinkId, error: DecodeError) {
        out.notice(Notice::ClientRefused { error });
        out.push(Effect::Close { link, how: How::Orderly });
        self.client_gone(out, link);
    }

    /// A client's packet: ours to answer, or another node's.
    pub(super) fn client_packet(&mut self, now: Instant, out: Out<'_>, link: LinkId, pdu: &Pdu<'_>) {
        if self.clients.only_asks(link) {
            let Body::ControlRequest(request) = &pdu.body else { return };
            if !request.opcode.only_asks() {
                let wanting = (!request.wants_no_reply()).then_some(Asker::Client(link, pdu.header.reqid));
                return self.reply_if(out, wanting, &Answer::failed("only root may do that"));
            }
        }
        if let Body::Message(message) = &pdu.body {
            return self.client_message(out, pdu.header.destination, message);
        }
        if let Body::Tunnel(tunnel) = &pdu.body {
            return self.client_tunnel(out, pdu.header.destination, *tunnel);
        }
        let Body::ControlRequest(request) = &pdu.body else { return };
        let asker = Asker::Client(link, pdu.header.reqid);
        let to = pdu.header.destination;
        if self.state.me.is_none() {
            return;
        }
        if to == Pnn::CURRENT_NODE || self.state.is_me(to) {
            return self.control(now, out, asker, request);
        }
        if to.is_broadcast() {
            return self.client_broadcast(now, out, asker, to, request);
        }
        if !self.state.is_connected(to) {
            let wanting = (!request.wants_no_reply()).then_some(asker);
            return self.reply_if(out, wanting, &Answer::failed("ctdb_control to disconnected node"));
        }
        self.forward(now, out, asker, to, request);
    }

    /// A client's message: read here, or sent on, to whichever nodes it is for.
    fn client_message(&mut self, out: Out<'_>, to: Pnn, message: &wire::Message<'_>) {
        let Ok(data) = message.decode_data() else { return };
        let to = if to == Pnn::CURRENT_NODE { self.state.me } else { Some(to) };
        if let Some(to) = to.filter(|_| self.state.me.is_some()) {
            self.tell(out, to, &data);
        }
    }

    /// A control for many: without NOREPLY it is dropped and never answered, as in ctdbd.
    fn client_broadcast(
        &mut self,
        now: Instant,
        out: Out<'_>,
        asker: Asker,
        to: Pnn,
        request: &ControlRequest<'_>,
    ) {
        if !request.wants_no_reply() {
            return;
        }
        for pnn in self.state.all() {
            if !self.state.is_meant(pnn, to) || self.over {
                continue;
            }
            if self.state.is_me(pnn) {
                self.control(now, out, asker, request);
            } else {
                self.forward(now, out, asker, pnn, request);
            }
        }
    }

    fn forward(&mut self, now: Instant, out: Out<'_>, asker: Asker, to: Pnn, request: &ControlRequest<'_>) {
        let Asker::Client(client, _) = asker else { return };
        if !request.wants_no_reply() && !self.requests.has_room() {
            return self.reply(out, asker, &Answer::failed("too many questions under way"));
        }
        let reqid = if request.wants_no_reply() {
            RequestId(0)
        } else {
            let patience = self.config.tunables.control_timeout();
            self.requests.ask(&mut cx!(self, now, out), to, request.opcode, asker, patience)
        };
        // Without a link to write on it is lost, as in ctdbd; the asker hears of it in time.
        let Some(link) = self.links.outgoing(to) else { return };
        let header = self.state.header(to, reqid);
        let client = self.clients.id(client).unwrap_or_default();
        let mut bytes = out.buffer();
        Pdu { header, body: Body::ControlRequest(ControlRequest { client, ..*request }) }.encode(&mut bytes);
        self.send_node(out, link, bytes);
    }
}
