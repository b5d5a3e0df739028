//! Controls and their answers: nodes are asked, and who has asked is answered.

use alloc::vec::Vec;

use super::super::context::{Cx, cx};
use super::super::control_answers::Answer;
use super::super::notice::{Notice, Oddity, Unanswered};
use super::super::pending_requests::{Asker, Gather, Pending, Task, Ticket};
use super::super::self_messages::{Heard, SelfMessage};
use super::super::types::{ClientId, ControlFlags, Pnn, RequestId, SrvId};
use super::super::wire::{self, Asked, Body, ControlReply, Pdu, RequestData};
use super::{Daemon, Out};
use crate::time::{Duration, Instant};

/// How nodes are asked.
#[derive(Clone, Copy, Debug)]
pub(super) struct Asking {
    /// Comes back with each answer, or with the news that there is none.
    pub(super) ticket: Ticket,
    pub(super) flags: ControlFlags,
    pub(super) patience: Duration,
}

impl Daemon {
    /// Begins a gathering: no flags, and as much patience as `ControlTimeout` says.
    pub(super) fn asking(&mut self, task: Task) -> Asking {
        self.serial = self.serial.wrapping_add(1);
        let ticket = Ticket { task, serial: self.serial, part: 0 };
        Asking { ticket, flags: ControlFlags::empty(), patience: self.config.tunables.control_timeout() }
    }

    /// Asks several nodes the same, in a gathering of its own.
    pub(super) fn ask(
        &mut self,
        now: Instant,
        out: Out<'_>,
        to: &[Pnn],
        data: &RequestData,
        task: Task,
    ) -> Gather {
        let how = self.asking(task);
        to.iter().for_each(|&pnn| self.ask_one(now, out, pnn, data, how));
        Gather::new(how.ticket.serial, to.len() as u32)
    }

    /// Asks a node, which may be this one.
    pub(super) fn ask_one(&mut self, now: Instant, out: Out<'_>, to: Pnn, data: &RequestData, how: Asking) {
        let Asking { ticket, flags, patience } = how;
        if self.state.is_me(to) {
            return self.self_messages.push_back(SelfMessage::Control(ticket, flags, data.clone()));
        }
        if !self.state.is_connected(to) || !self.requests.has_room() {
            return self.self_messages.push_back(SelfMessage::Answer(ticket, to, Heard::NOTHING));
        }
        let reqid = if flags.contains(ControlFlags::NOREPLY) {
            RequestId(0)
        } else {
            self.requests.ask(&mut cx!(self, now, out), to, data.opcode(), Asker::Own(ticket), patience)
        };
        // Without a link to write on it is lost, and found out in time.
        let Some(link) = self.links.outgoing(to) else { return };
        let mut bytes = out.buffer();
        let asked = Asked { srvid: SrvId(0), client: ClientId(0), flags };
        wire::encode_request(&self.state.header(to, reqid), asked, data, &mut bytes);
        self.send_node(out, link, bytes);
    }

    /// A control without an answer, to every other connected node.
    pub(super) fn pass_on(&mut self, now: Instant, out: Out<'_>, data: &RequestData) {
        let how = Asking { flags: ControlFlags::NOREPLY, ..self.asking(Task::Unread) };
        for pnn in self.state.others() {
            self.ask_one(now, out, pnn, data, how);
        }
    }

    /// A node has answered a question: its result if the question was ours, else it is passed on to who
    /// asked.
    pub(super) fn answered(
        &mut self,
        out: Out<'_>,
        pnn: Pnn,
        id: RequestId,
        reply: &ControlReply<'_>,
    ) -> Option<(Ticket, Heard)> {
        let Some(pending) = self.requests.answered(pnn, id) else {
            out.notice(Notice::PacketRefused { pnn, why: Oddity::Unasked });
            return None;
        };
        let (link, reqid) = match pending.asker {
            Asker::Client(link, reqid) => (link, reqid),
            Asker::Own(ticket) => {
                let heard = match reply.decode_data(pending.opcode) {
                    Ok(data) => Heard { status: reply.status, data },
                    Err(_) => {
                        let why = Oddity::Payload { opcode: pending.opcode };
                        out.notice(Notice::PacketRefused { pnn, why });
                        Heard::NOTHING
                    }
                };
                return Some((ticket, heard));
            }
            Asker::Node(..) => return None,
        };
        if self.clients.has(link) {
            let header = self.state.header(Pnn(0), reqid);
            let mut bytes = out.buffer();
            Pdu { header, body: Body::ControlReply(*reply) }.encode(&mut bytes);
            self.send_client(out, link, bytes);
        }
        None
    }

    pub(super) fn unanswered(&mut self, out: Out<'_>, pending: Pending, why: Unanswered) {
        let Pending { to, opcode, asker, .. } = pending;
        if why == Unanswered::TimedOut {
            self.counters.control_timed_out();
        }
        out.notice(Notice::RequestFailed { pnn: to, opcode, why });
        if let Asker::Own(ticket) = asker {
            return self.self_messages.push_back(SelfMessage::Answer(ticket, to, Heard::NOTHING));
        }
        let error = match why {
            Unanswered::Died => "node is disconnected",
            Unanswered::TimedOut => "ctdb_control timed out",
        };
        self.reply(out, asker, &Answer::failed(error));
    }

    /// Answers, if an answer is wanted.
    pub(super) fn reply_if(&mut self, out: Out<'_>, asker: Option<Asker>, answer: &Answer) {
        if let Some(asker) = asker {
            self.reply(out, asker, answer);
        }
    }

    pub(super) fn reply(&mut self, out: Out<'_>, asker: Asker, answer: &Answer) {
        let header = match asker {
            Asker::Client(link, reqid) if self.clients.has(link) => self.state.header(Pnn(0), reqid),
            Asker::Client(..) => return,
            Asker::Node(pnn, reqid) => self.state.header(pnn, reqid),
            Asker::Own(ticket) => {
                let heard = Heard { status: answer.status, data: answer.data.clone() };
                return self.self_messages.push_back(SelfMessage::Answer(ticket, self.state.own(), heard));
            }
        };
        let mut bytes = out.buffer();
        wire::encode_reply(&header, answer.status, &answer.data, answer.error, &mut bytes);
        match asker {
            Asker::Client(link, _) => self.send_client(out, link, bytes),
            Asker::Node(pnn, _) => match self.links.outgoing(pnn) {
                Some(link) => self.send_node(out, link, bytes),
                None => self.send_later(out, pnn, bytes),
            },
            Asker::Own(_) => {}
        }
    }

    /// An answer to a node that our link does not reach yet. ctdbd loses it, and the asker waits for
    /// a minute.
    #[cold]
    fn send_later(&mut self, out: Out<'_>, pnn: Pnn, bytes: Vec<u8>) {
        let lost = if self.config.fixes.both_links { self.links.hold(pnn, bytes) } else { Some(bytes) };
        match lost {
            Some(bytes) => out.recycle(bytes),
            None => self.counters.sent_to_node(),
        }
    }
}
