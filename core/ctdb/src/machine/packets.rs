//! A packet's way through the machine: bytes of a link become frames, frames packets, and each goes to the
//! daemon or to the recovery daemon.

use standin_base::bytes::Wire as _;
use standin_base::machine::{Effect, How, LinkId, LinkInput};
use standin_base::time::Instant;

use super::super::context::{Cx, Wake, cx};
use super::super::node_links::{BUS, Whose};
use super::super::notice::{Cause, Notice, Oddity};
use super::super::pending_requests::{Asker, Task, Ticket};
use super::super::self_messages::{Heard, SelfMessage};
use super::super::types::{Pnn, RunState, SrvId};
use super::super::wire::{Body, Disable, MessageData, Pdu, RecordBuffer, SrvIdMessage};
use super::between_daemons::{Access, via};
use super::controls::Question;
use super::{Ctdb, Out};

impl Ctdb {
    /// Bytes of any link.
    pub(super) fn bytes(&mut self, now: Instant, out: Out<'_>, link: LinkId, bytes: &[u8]) {
        match self.daemon.links.whose(link) {
            Whose::In(pnn) => self.node_bytes(now, out, pnn, link, bytes),
            Whose::Out(pnn) => self.daemon.node_dead(now, out, pnn, Cause::WroteOnOurLink),
            Whose::Gone if self.daemon.clients.has(link) => self.client_bytes(now, out, link, bytes),
            Whose::Gone => {}
        }
    }

    #[inline(never)]
    fn client_bytes(&mut self, now: Instant, out: Out<'_>, link: LinkId, mut bytes: &[u8]) {
        while !self.daemon.over
            && let Some(stream) = self.daemon.clients.stream(link)
        {
            match stream.next_frame(&mut bytes) {
                // A frame that is no packet is ignored and the client kept, as in ctdbd.
                Ok(Some(frame)) => {
                    if let Ok(pdu) = Pdu::decode(&frame) {
                        self.daemon.counters.client_heard(&pdu.body);
                        self.daemon.client_packet(now, out, link, &pdu);
                        self.settle(now, out);
                    }
                }
                Ok(None) => return,
                Err(error) => return self.daemon.client_refused(out, link, error),
            }
        }
    }

    fn node_bytes(&mut self, now: Instant, out: Out<'_>, pnn: Pnn, link: LinkId, mut bytes: &[u8]) {
        // A packet may cost its sender the link, and us our life.
        while !bytes.is_empty()
            && !self.daemon.over
            && let Some(stream) = self.daemon.links.stream(&self.daemon.config, pnn, link)
        {
            let frame = match stream.next_frame(&mut bytes) {
                Ok(Some(frame)) => frame,
                Ok(None) => return,
                Err(error) => return self.daemon.frame_refused(now, out, pnn, error),
            };
            match Pdu::decode(&frame) {
                Ok(pdu) => {
                    self.route(now, out, pnn, &pdu);
                    self.settle(now, out);
                }
                Err(error) => return self.daemon.frame_refused(now, out, pnn, error),
            }
        }
    }

    /// A packet of a node: any is a sign of life, then it goes to its part.
    fn route(&mut self, now: Instant, out: Out<'_>, pnn: Pnn, pdu: &Pdu<'_>) {
        let claims = pdu.header.source;
        if claims != pnn && (self.daemon.config.fixes.check_source || !self.daemon.state.is_peer(claims)) {
            return self.daemon.liar(now, out, pnn, claims);
        }
        let pnn = claims;
        let to = pdu.header.destination;
        if !self.daemon.state.is_me(to) && !to.is_special() {
            // This node has another number there.
            self.daemon.nodes_differ(now, out, pnn, None);
        }
        self.daemon.keepalive.heard(pnn);
        if let Body::Keepalive(keepalive) = &pdu.body {
            self.daemon.counters.keepalive_heard();
            self.daemon.versions_met(now, out, pnn, *keepalive);
        } else {
            self.route_rare(now, out, pnn, pdu);
        }
    }

    /// Every packet but a sign of life.
    #[inline(never)]
    fn route_rare(&mut self, now: Instant, out: Out<'_>, pnn: Pnn, pdu: &Pdu<'_>) {
        self.daemon.counters.node_heard(&pdu.body);
        match &pdu.body {
            Body::ControlRequest(request) => {
                let asker = Asker::Node(pnn, pdu.header.reqid);
                self.daemon.control(now, out, asker, request);
            }
            Body::ControlReply(reply) => {
                if let Some((ticket, heard)) = self.daemon.answered(out, pnn, pdu.header.reqid, reply) {
                    self.own_answer(now, out, pnn, ticket, heard);
                }
            }
            Body::Message(message) if message.srvid == SrvId::KNOWS_LEASES => {
                self.daemon.announcement_received(now, out, pnn, message.data);
            }
            Body::Message(message) if message.srvid == SrvId::LEASES => {
                self.lease_message(now, out, pnn, message.data);
            }
            Body::Message(message) => {
                if let Ok(data) = message.decode_data() {
                    self.message_heard(now, out, &data);
                } else {
                    out.notice(Notice::PacketRefused { pnn, why: Oddity::Message { srvid: message.srvid } });
                }
            }
            Body::Tunnel(tunnel) => self.daemon.tunnel_heard(out, pnn, *tunnel),
            Body::Keepalive(_) | Body::Other { .. } => {}
        }
    }

    pub(super) fn link(&mut self, now: Instant, out: Out<'_>, link: LinkId, input: LinkInput<'_>) {
        let event = match input {
            LinkInput::Bytes(bytes) => return self.bytes(now, out, link, bytes),
            LinkInput::Opened { .. } => self.daemon.links.opened(&mut cx!(self.daemon, now, out), link),
            LinkInput::Accepted { port: BUS, from, .. } => {
                let Some(from) = from.ip() else { return };
                self.daemon.links.accepted(&mut cx!(self.daemon, now, out), &self.daemon.state, link, from)
            }
            LinkInput::Accepted { peer_pid, .. } => {
                if !self.daemon.clients.accepted(link, peer_pid) {
                    out.push(Effect::Close { link, how: How::Orderly });
                }
                return;
            }
            LinkInput::Drained => return,
            LinkInput::Closed(why) => {
                if self.daemon.client_gone(out, link) {
                    return;
                }
                self.daemon.links.closed(&mut cx!(self.daemon, now, out), link, why)
            }
        };
        self.daemon.link_event(now, out, event);
    }

    /// Reads what we have said to ourselves, and what follows from it.
    pub(super) fn read_self_messages(&mut self, now: Instant, out: Out<'_>) {
        while let Some(message) = self.daemon.self_messages.pop_front() {
            if self.daemon.over {
                return self.daemon.self_messages.clear();
            }
            match message {
                SelfMessage::Control(ticket, flags, data) => {
                    let question = Question { asker: Asker::Own(ticket), flags, srvid: SrvId(0) };
                    self.daemon.asked(now, out, question, &data);
                }
                SelfMessage::Answer(ticket, from, heard) => self.own_answer(now, out, from, ticket, heard),
                SelfMessage::Message(data) => self.message_heard(now, out, &data),
            }
            self.settle(now, out);
        }
    }

    /// The answer to a question of ours.
    fn own_answer(&mut self, now: Instant, out: Out<'_>, from: Pnn, ticket: Ticket, heard: Heard) {
        match ticket.task {
            Task::Round | Task::Election => self.recovery.answered(via!(self, now, out), from, ticket, heard),
            Task::Health => self.daemon.health_answer(now, out, &heard),
            Task::Databases => self.daemon.databases_heard(out, from, &heard),
            Task::Keepers => self.daemon.keeper_heard(out, from, &heard),
            Task::LockName => self.daemon.lock_name_answer(now, out, ticket, &heard),
            Task::NodesFiles => self.daemon.nodes_file_heard(now, out, from, ticket, &heard),
            Task::Announce => self.daemon.request_announcement(now, out, from, &heard),
            Task::Unread => {}
        }
    }

    /// A message: acted upon if it is the cluster's, and passed on to clients that listen for it.
    #[expect(clippy::wildcard_enum_match_arm, reason = "what is not the cluster's is the clients'")]
    fn message_heard(&mut self, now: Instant, out: Out<'_>, data: &MessageData) {
        // Before `setup` and after the last event they are not read.
        let reading = (RunState::FirstRecovery..=RunState::Running).contains(&self.daemon.state.runstate);
        match data {
            _ if !reading => {}
            MessageData::Leader(_)
            | MessageData::Election(_)
            | MessageData::TakeoverRun(_)
            | MessageData::RebalanceNode(_)
            | MessageData::Banning(_) => self.recovery.told(via!(self, now, out), data),
            MessageData::DisableTakeoverRuns(disable) => {
                let busy = self.recovery.is_moving_addresses();
                // The leader's own protection of every run is no news.
                let told = disable.answer_to.srvid != SrvId(0) || disable.answer_to.pnn != Pnn::UNKNOWN;
                self.daemon.switch(now, out, Wake::TakeoverRunsOn, *disable, busy, told);
            }
            MessageData::DisableRecoveries(disable) => {
                let busy = self.recovery.is_recovering();
                self.daemon.switch(now, out, Wake::RecoveriesOn, *disable, busy, true);
            }
            MessageData::DisableIpCheck(seconds) => {
                let no_answer = SrvIdMessage { pnn: Pnn::UNKNOWN, srvid: SrvId(0) };
                let disable = Disable { answer_to: no_answer, seconds: seconds.0 };
                let busy = self.recovery.is_moving_addresses();
                self.daemon.switch(now, out, Wake::TakeoverRunsOn, disable, busy, true);
            }
            MessageData::MemDump(asked) => self.daemon.memory_wanted(out, *asked),
            MessageData::Records { srvid, records } => {
                self.daemon.databases.records(*srvid, records.records.len() as u32);
                self.daemon.store.records(*srvid, records);
                self.recovery.records_heard(*srvid, records);
            }
            // `ctdb restoredb` sends records to a server id of its own, and counts them.
            MessageData::Raw { srvid, data } if self.daemon.databases.expects(*srvid) => {
                if let Ok(records) = RecordBuffer::from_bytes(data) {
                    self.daemon.databases.records(*srvid, records.records.len() as u32);
                }
            }
            _ => {}
        }
        self.daemon.tell_clients(out, data);
    }
}
