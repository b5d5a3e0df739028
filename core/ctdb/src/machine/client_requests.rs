//! Programs on this host, the `ctdb` tool above all: their packets are answered here, or passed on to other
//! nodes.

use standin_base::bytes::DecodeError;
use standin_base::machine::{Effect, How, LinkId};
use standin_base::time::Instant;

use super::super::context::{Cx, cx};
use super::super::control_answers::Answer;
use super::super::notice::Notice;
use super::super::pending_requests::Asker;
use super::super::types::{Pnn, RequestId};
use super::super::wire::{Body, ControlRequest, Pdu};
use super::{Daemon, Out};

impl Daemon {
    pub(super) fn client_refused(&mut self, out: Out<'_>, link: LinkId, error: DecodeError) {
        out.notice(Notice::ClientRefused { error });
        out.push(Effect::Close { link, how: How::Orderly });
        self.client_gone(out, link);
    }

    /// A client's packet: ours to answer, or another node's.
    pub(super) fn client_packet(&mut self, now: Instant, out: Out<'_>, link: LinkId, pdu: &Pdu<'_>) {
        let Some(me) = self.state.me else { return };
        let to = if pdu.header.destination == Pnn::CURRENT_NODE { me } else { pdu.header.destination };
        let request = match &pdu.body {
            Body::ControlRequest(request) => request,
            Body::Message(message) => {
                let Ok(data) = message.decode_data() else { return };
                return self.tell(out, to, &data);
            }
            Body::Tunnel(tunnel) => return self.client_tunnel(out, to, *tunnel),
            Body::ControlReply(_) | Body::Keepalive(_) | Body::Other { .. } => return,
        };
        let asker = Asker::Client(link, pdu.header.reqid);
        let wanting = (!request.wants_no_reply()).then_some(asker);
        if to.is_broadcast() {
            // Without NOREPLY a control for many is dropped and never answered, as in ctdbd.
            for pnn in self.state.all().filter(|_| wanting.is_none()) {
                if self.state.is_meant(pnn, to) && !self.over {
                    self.forward(now, out, asker, pnn, request);
                }
            }
        } else if to == me || self.state.is_connected(to) {
            self.forward(now, out, asker, to, request);
        } else {
            self.reply_all(out, wanting, &Answer::failed("ctdb_control to disconnected node"));
        }
    }

    /// A client's control goes to a node, which may be this one.
    fn forward(&mut self, now: Instant, out: Out<'_>, asker: Asker, to: Pnn, request: &ControlRequest<'_>) {
        if self.state.is_me(to) {
            return self.control(now, out, asker, request);
        }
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
        // If it is lost, the asker hears of that in time.
        let client = self.clients.id(client).unwrap_or_default();
        let body = Body::ControlRequest(ControlRequest { client, ..*request });
        self.send_node(out, to, reqid, |header, bytes| Pdu { header, body }.encode(bytes));
    }
}
