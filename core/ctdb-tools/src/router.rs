//! Where CTDB's packets go: controls to the node that they name, replies back to their requester. Messages are answered
//! on the spot, because this cluster has no takeover runs or recoveries that they could start or stop.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::bytes::{Wire as _, Writer};
use standin_base::machine::LinkId;
use standin_base::time::{Duration, Instant};
use standin_cluster::Status;
use standin_leases::Member;

use super::clients::Socket;
use super::{Out, WithCtdbTools};
use standin_ctdb_wire::types::{Generation, Opcode, Pnn, RequestId, SrvId};
use standin_ctdb_wire::wire::{
    Body, ControlReply, ControlRequest, Header, Message, MessageData, Pdu, ReplyData, RequestData,
};

/// How long `ctdb ipreallocate` waits for addresses to arrive.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);

/// Who has sent a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Sender {
    Client(LinkId),
    Node(IpAddr),
}

/// Where the reply to a control goes, and the control's id; none if no reply is wanted.
pub(super) type ReplyTo = Option<(Sender, RequestId)>;

/// The reply to a control.
#[derive(Clone, Debug)]
pub(super) enum Reply {
    /// 0 for success; some controls answer with this number alone.
    Status(i32),
    Data(ReplyData),
    Failed(String),
}

impl Reply {
    pub(super) const OK: Self = Self::Status(0);

    pub(super) fn failed(why: &str) -> Self {
        Self::Failed(why.into())
    }
}

/// Clients that wait for a message.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Waiting {
    /// For the leader's number.
    leader: BTreeSet<LinkId>,
    /// For addresses to settle: where the message goes, and when at the latest.
    settled: BTreeMap<LinkId, (SrvId, Instant)>,
}

impl WithCtdbTools {
    pub(super) fn client_frame(&mut self, now: Instant, link: LinkId, frame: &[u8], out: Out<'_>) {
        let Some(socket) = self.clients.socket(link) else { return };
        if socket == Socket::Events {
            return self.event_frame(now, link, frame, out);
        }
        // Like ctdbd, ignore a frame that is no packet.
        let Ok(Pdu { header, body }) = Pdu::decode(frame) else { return };
        self.counters.client_heard(&body);
        let own = self.number_of(self.cluster.address());
        let to = if header.destination == Pnn::CURRENT_NODE { own } else { header.destination };
        if let Body::ControlRequest(request) = body {
            self.client_control(now, (link, header.reqid), to, request, out);
        } else if let (Body::Message(message), Socket::Control) = (body, socket) {
            self.message(now, link, to, message, out);
        }
    }

    fn client_control(
        &mut self,
        now: Instant,
        (link, id): (LinkId, RequestId),
        to: Pnn,
        request: ControlRequest<'_>,
        out: Out<'_>,
    ) {
        let reply_to = (!request.wants_no_reply()).then_some((Sender::Client(link), id));
        if matches!(request.opcode, Opcode::REGISTER_SRVID | Opcode::DEREGISTER_SRVID) {
            // Other messages are replies, which reach their client without a registration.
            if (request.opcode, request.srvid) == (Opcode::REGISTER_SRVID, SrvId::LEADER) {
                self.waiting.leader.insert(link);
            }
            return self.reply(now, reply_to, Reply::OK, out);
        }
        if self.clients.socket(link) == Some(Socket::ReadOnly) && !request.opcode.only_asks() {
            return self.reply(now, reply_to, Reply::failed("only root may do that"), out);
        }
        if self.cluster.node_list().is_none() {
            return self.reply(now, reply_to, Reply::failed("the daemon is still starting"), out);
        }
        let status = self.status(now);
        // Like ctdbd, broadcast only what wants no reply.
        let is_meant = |number| number == to.0 || to.is_broadcast() && reply_to.is_none();
        let mut delivered = false;
        for node in status.nodes.iter().filter(|node| node.up && is_meant(node.number)) {
            if node.number == status.this_node {
                if let Ok(RequestData::TcpClient(connection)) = request.decode_data() {
                    self.own_connection(link, &connection);
                }
                self.control(now, reply_to, request, out);
                delivered = true;
            } else {
                let id = reply_to.map_or(RequestId(0), |_| self.clients.forward(link, id, node.address));
                delivered = self.send_to_node(now, node.address, id, Body::ControlRequest(request));
            }
        }
        if !delivered {
            self.reply(now, reply_to, Reply::failed("ctdb_control to disconnected node"), out);
        }
    }

    /// A packet from another node's adapter.
    pub(super) fn peer_frame(&mut self, now: Instant, peer: IpAddr, frame: &[u8], out: Out<'_>) {
        let Ok(Pdu { header, body }) = Pdu::decode(frame) else { return };
        self.counters.node_heard(&body);
        match body {
            Body::Message(_) | Body::Keepalive(_) | Body::Tunnel(_) | Body::Other { .. } => {}
            // Node numbers mean something else to a peer with another node list.
            _ if !self.status(now).nodes.iter().any(|node| node.address == peer && node.up) => {}
            Body::ControlRequest(request) => {
                let reply_to = (!request.wants_no_reply()).then_some((Sender::Node(peer), header.reqid));
                self.control(now, reply_to, request, out);
            }
            Body::ControlReply(_) => {
                if let Some((link, id)) = self.clients.take_forwarded(peer, header.reqid) {
                    self.send(now, Sender::Client(link), id, body, out);
                }
            }
        }
    }

    /// A control for this node.
    fn control(&mut self, now: Instant, reply_to: ReplyTo, request: ControlRequest<'_>, out: Out<'_>) {
        let reply = match request.decode_data() {
            Ok(data) => self
                .report(now, &data, request.flags)
                .or_else(|| self.setting(now, &data))
                .or_else(|| self.command(now, reply_to, data, out)),
            Err(error) => Some(Reply::Failed(format!("control {}: {error}", request.opcode))),
        };
        if let Some(reply) = reply {
            self.reply(now, reply_to, reply, out);
        }
    }

    /// A client's message for the node `to`.
    fn message(&mut self, now: Instant, link: LinkId, to: Pnn, message: Message<'_>, out: Out<'_>) {
        match message.decode_data() {
            Ok(MessageData::TakeoverRun(asked)) if asked.srvid != SrvId(0) => {
                self.waiting.settled.insert(link, (asked.srvid, now + SETTLE_TIMEOUT));
            }
            Ok(MessageData::DisableTakeoverRuns(asked) | MessageData::DisableRecoveries(asked))
                if asked.answer_to.srvid != SrvId(0) =>
            {
                self.send_number(now, link, asked.answer_to.srvid, to.0, out);
            }
            Ok(_) | Err(_) => {}
        }
    }

    /// Sends the messages that clients wait for, if their time has come.
    pub(super) fn poll_waiting(&mut self, now: Instant, out: Out<'_>) {
        self.waiting.leader.retain(|link| self.clients.socket(*link).is_some());
        if self.waiting.leader.is_empty() && self.waiting.settled.is_empty() {
            return;
        }
        self.answer_waiting(now, out);
    }

    #[inline(never)]
    fn answer_waiting(&mut self, now: Instant, out: Out<'_>) {
        let status = self.status(now);
        if let Some(leader) = status.leader {
            for link in core::mem::take(&mut self.waiting.leader) {
                self.send_number(now, link, SrvId::LEADER, leader, out);
            }
        }
        let is_settled = !self.waiting.settled.is_empty() && is_settled(&status);
        let due: Vec<_> =
            self.waiting.settled.extract_if(.., |_, (_, until)| is_settled || now >= *until).collect();
        for (link, (srvid, _)) in due {
            // The leader's number, or -1 for a failure.
            self.send_number(now, link, srvid, status.leader.unwrap_or(u32::MAX), out);
        }
    }

    fn send_number(&mut self, now: Instant, link: LinkId, srvid: SrvId, number: u32, out: Out<'_>) {
        let message = Message { srvid, data: &Pnn(number).to_bytes() };
        self.send(now, Sender::Client(link), RequestId(0), Body::Message(message), out);
    }

    pub(super) fn reply(&mut self, now: Instant, to: ReplyTo, reply: Reply, out: Out<'_>) {
        let Some((to, id)) = to else { return };
        let mut data = Vec::new();
        let (status, error) = match reply {
            Reply::Status(status) => (status, String::new()),
            Reply::Data(payload) => {
                payload.encode(&mut Writer::new(&mut data));
                (0, String::new())
            }
            Reply::Failed(why) => (-1, why),
        };
        self.send(
            now,
            to,
            id,
            Body::ControlReply(ControlReply { status, data: &data, error: error.as_bytes() }),
            out,
        );
    }

    fn send(&mut self, now: Instant, to: Sender, id: RequestId, body: Body<'_>, out: Out<'_>) {
        match to {
            Sender::Client(link) => {
                self.counters.sent_to_client();
                out.send(link, self.encode(self.cluster.address(), id, body));
            }
            Sender::Node(peer) => _ = self.send_to_node(now, peer, id, body),
        }
    }

    /// Sends a packet to another node. Returns false if there is no link to it.
    fn send_to_node(&mut self, now: Instant, peer: IpAddr, id: RequestId, body: Body<'_>) -> bool {
        self.counters.sent_to_node();
        let bytes = self.encode(peer, id, body);
        self.cluster.send_tunnel(now, peer, bytes, &mut self.effects)
    }

    fn encode(&self, to: IpAddr, reqid: RequestId, body: Body<'_>) -> Vec<u8> {
        let (destination, source) = (self.number_of(to), self.number_of(self.cluster.address()));
        let mut bytes = Vec::new();
        Pdu { header: Header { generation: Generation::INVALID, destination, source, reqid }, body }
            .encode(&mut bytes);
        bytes
    }

    pub(super) fn number_of(&self, node: IpAddr) -> Pnn {
        let number = self.cluster.node_list().and_then(|list| list.find(node));
        number.map_or(Pnn::UNKNOWN, |Member(number)| Pnn(number))
    }
}

/// Whether there is a leader, and each address is on a node that is eligible for it, if any is.
fn is_settled(status: &Status) -> bool {
    status.leader.is_some()
        && status.addresses.iter().all(|one| match one.node {
            Some(node) => {
                one.eligible.contains(&node) || one.eligible.is_empty() && one.last_resort.contains(&node)
            }
            None => one.eligible.is_empty() && one.last_resort.is_empty(),
        })
}
