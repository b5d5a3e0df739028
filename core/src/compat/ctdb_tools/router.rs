//! Where CTDB's packets go: controls to the node that they name, replies back to their requester. Messages are answered
//! on the spot, because this cluster has no takeover runs or recoveries that they could start or stop.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use super::clients::Socket;
use super::{Out, WithCtdbTools};
use crate::bytes::{Wire as _, Writer};
use crate::cluster::Status;
use crate::ctdb::types::{Generation, Pnn, RequestId, SrvId};
use crate::ctdb::wire::{
    Body, ControlReply, ControlRequest, Header, Message, MessageData, Pdu, ReplyData, RequestData,
};
use crate::leases::Member;
use crate::machine::LinkId;
use crate::time::{Duration, Instant};

/// How long `ctdb ipreallocate` waits for addresses to arrive.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);
/// The most requesters that wait for that, or for a leader. More are answered at once.
const WAITING_MAX: usize = 1024;

/// Who has sent a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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

/// Requesters that wait for a message.
#[derive(Clone, Debug, Default)]
pub(super) struct Waiting {
    /// For the leader's number.
    leader: Vec<LinkId>,
    /// For addresses to settle: where the message goes, and when at the latest.
    settled: Vec<(Sender, SrvId, Instant)>,
}

impl WithCtdbTools {
    pub(super) fn client_frame(&mut self, now: Instant, link: LinkId, frame: &[u8], out: Out<'_>) {
        let Some(socket) = self.clients.socket(link) else { return };
        if socket == Socket::Events {
            return self.event_frame(now, link, frame, out);
        }
        // Like ctdbd, ignore a frame that is no packet.
        let Ok(Pdu { header, body }) = Pdu::decode(frame) else { return };
        let own = self.number_of(self.cluster.address());
        let to = if header.destination == Pnn::CURRENT_NODE { own } else { header.destination };
        if let Body::ControlRequest(request) = body {
            self.client_control(now, (link, header.reqid), to, request, out);
        } else if let (Body::Message(message), Socket::Control) = (body, socket) {
            self.message(now, Sender::Client(link), to, message, out);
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
        if let Ok(data @ (RequestData::RegisterSrvId | RequestData::DeregisterSrvId)) = request.decode_data()
        {
            // Messages only ever go to the client that asked for them, so there is nothing else to register.
            let is_new = data == RequestData::RegisterSrvId && !self.waiting.leader.contains(&link);
            self.waiting.leader.extend((is_new && request.srvid == SrvId::LEADER).then_some(link));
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
                self.control(now, reply_to, request, out);
                delivered = true;
            } else {
                let id = reply_to.map_or(RequestId(0), |_| self.clients.forward(link, id, node.address));
                delivered = self.send_to_node(now, node.address, id, Body::ControlRequest(request), out);
            }
        }
        if !delivered {
            self.reply(now, reply_to, Reply::failed("ctdb_control to disconnected node"), out);
        }
    }

    /// A packet from another node's adapter, or from a node of the previous release.
    pub(super) fn peer_frame(&mut self, now: Instant, peer: IpAddr, frame: &[u8], out: Out<'_>) {
        let Ok(Pdu { header, body }) = Pdu::decode(frame) else { return };
        match body {
            Body::Message(Message { srvid: SrvId::LEASES, data }) => self.leases_received(now, peer, data),
            Body::Keepalive(_) | Body::Tunnel(_) | Body::Other { .. } => {}
            // Node numbers mean something else to a peer with another node list, and a peer of an obsolete release would
            // send the orders of CTDB's takeover runs.
            _ if !self.status(now).nodes.iter().any(|node| node.address == peer && node.up) => {}
            Body::Message(message) => {
                self.message(now, Sender::Node(peer), self.number_of(self.cluster.address()), message, out);
            }
            Body::ControlRequest(request) => {
                self.control(
                    now,
                    (!request.wants_no_reply()).then_some((Sender::Node(peer), header.reqid)),
                    request,
                    out,
                );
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
            Ok(data) => {
                self.report(now, &data, request.flags).or_else(|| self.command(now, reply_to, data, out))
            }
            Err(error) => Some(Reply::Failed(alloc::format!("control {}: {error}", request.opcode))),
        };
        if let Some(reply) = reply {
            self.reply(now, reply_to, reply, out);
        }
    }

    /// A message for the node `to`.
    fn message(&mut self, now: Instant, sender: Sender, to: Pnn, message: Message<'_>, out: Out<'_>) {
        match message.decode_data() {
            Ok(MessageData::TakeoverRun(asked)) if asked.srvid != SrvId(0) => {
                // The previous release sends this to all nodes, and expects the leader to answer.
                let status = self.status(now);
                if matches!(sender, Sender::Client(_)) || status.leader == Some(status.this_node) {
                    let has_room = self.waiting.settled.len() < WAITING_MAX;
                    self.waiting.settled.push((
                        sender,
                        asked.srvid,
                        if has_room { now + SETTLE_TIMEOUT } else { now },
                    ));
                }
            }
            Ok(MessageData::DisableTakeoverRuns(asked) | MessageData::DisableRecoveries(asked))
                if asked.answer_to.srvid != SrvId(0) =>
            {
                self.send_number(now, sender, asked.answer_to.srvid, to.0, out);
            }
            Ok(_) | Err(_) => {}
        }
    }

    /// Sends the messages that requesters wait for, if their time has come.
    pub(super) fn poll_waiting(&mut self, now: Instant, out: Out<'_>) {
        self.waiting.leader.retain(|link| self.clients.socket(*link).is_some());
        if self.waiting.leader.is_empty() && self.waiting.settled.is_empty() {
            return;
        }
        let status = self.status(now);
        if let Some(leader) = status.leader {
            for link in core::mem::take(&mut self.waiting.leader) {
                self.send_number(now, Sender::Client(link), SrvId::LEADER, leader, out);
            }
        }
        let is_settled = !self.waiting.settled.is_empty() && is_settled(&status);
        let due: Vec<_> =
            self.waiting.settled.extract_if(.., |(.., until)| is_settled || now >= *until).collect();
        for (sender, srvid, _) in due {
            // The leader's number, or -1 for a failure.
            self.send_number(now, sender, srvid, status.leader.unwrap_or(u32::MAX), out);
        }
    }

    fn send_number(&mut self, now: Instant, to: Sender, srvid: SrvId, number: u32, out: Out<'_>) {
        self.send(
            now,
            to,
            RequestId(0),
            Body::Message(Message { srvid, data: &Pnn(number).to_bytes() }),
            out,
        );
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
            Sender::Client(link) => out.send(link, self.encode(self.cluster.address(), id, body)),
            Sender::Node(peer) => drop(self.send_to_node(now, peer, id, body, out)),
        }
    }

    /// Sends a packet to another node. Returns false if there is no link to it.
    pub(super) fn send_to_node(
        &mut self,
        now: Instant,
        peer: IpAddr,
        id: RequestId,
        body: Body<'_>,
        out: Out<'_>,
    ) -> bool {
        let bytes = self.encode(peer, id, body);
        let Some(link) = self.peers.ctdb_link(peer) else {
            return self.cluster.send_tunnel(now, peer, bytes, &mut self.effects);
        };
        out.send(link, bytes);
        true
    }

    fn encode(&self, to: IpAddr, reqid: RequestId, body: Body<'_>) -> Vec<u8> {
        let (destination, source) = (self.number_of(to), self.number_of(self.cluster.address()));
        let mut bytes = Vec::new();
        Pdu { header: Header { generation: Generation::INVALID, destination, source, reqid }, body }
            .encode(&mut bytes);
        bytes
    }

    fn number_of(&self, node: IpAddr) -> Pnn {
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
