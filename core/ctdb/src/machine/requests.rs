//! Controls and their answers: nodes are asked, and askers are answered.

use alloc::vec::Vec;

use standin_base::time::{Duration, Instant};

use super::super::context::{Cx, cx};
use super::super::control_answers::Answer;
use super::super::notice::{Notice, Oddity, Unanswered};
use super::super::pending_requests::{Asker, Gather, Pending, Task, Ticket};
use super::super::self_messages::{Heard, SelfMessage};
use super::super::types::{ClientId, ControlFlags, Pnn, RequestId, SrvId};
use super::super::wire::{self, Asked, Body, ControlReply, Pdu, RequestData};
use super::{Daemon, Out};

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
        // If it is lost, that is found out in time.
        let asked = Asked { srvid: SrvId(0), client: ClientId(0), flags };
        self.send_node(out, to, reqid, |header, bytes| wire::encode_request(&header, asked, data, bytes));
    }

    /// A control without an answer, to every other connected node.
    pub(super) fn pass_on(&mut self, now: Instant, out: Out<'_>, data: &RequestData) {
        let how = Asking { flags: ControlFlags::NOREPLY, ..self.asking(Task::Unread) };
        for pnn in self.state.others() {
            self.ask_one(now, out, pnn, data, how);
        }
    }

    /// A node has answered a question: its result if the question was ours, else it is passed on to the
    /// client that asked.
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
        match pending.asker {
            Asker::Client(link, reqid) => {
                let body = Body::ControlReply(*reply);
                self.send_client(out, link, reqid, |header, bytes| Pdu { header, body }.encode(bytes));
                None
            }
            Asker::Own(ticket) => {
                let Ok(data) = reply.decode_data(pending.opcode) else {
                    out.notice(Notice::PacketRefused {
                        pnn,
                        why: Oddity::Payload { opcode: pending.opcode },
                    });
                    return Some((ticket, Heard::NOTHING));
                };
                Some((ticket, Heard { status: reply.status, data }))
            }
            Asker::Node(..) => None,
        }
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

    /// Answers all that wait for it: there may be none.
    pub(super) fn reply_all(&mut self, out: Out<'_>, to: impl IntoIterator<Item = Asker>, answer: &Answer) {
        to.into_iter().for_each(|asker| self.reply(out, asker, answer));
    }

    pub(super) fn reply(&mut self, out: Out<'_>, asker: Asker, answer: &Answer) {
        let Answer { status, ref data, error } = *answer;
        let write = |header, bytes: &mut Vec<u8>| wire::encode_reply(&header, status, data, error, bytes);
        match asker {
            Asker::Client(link, reqid) => self.send_client(out, link, reqid, write),
            Asker::Node(pnn, reqid) if self.links.outgoing(pnn).is_some() => {
                self.send_node(out, pnn, reqid, write);
            }
            Asker::Node(pnn, reqid) => {
                let mut bytes = out.buffer();
                write(self.state.header(pnn, reqid), &mut bytes);
                self.send_later(out, pnn, bytes);
            }
            Asker::Own(ticket) => {
                let heard = Heard { status, data: data.clone() };
                self.self_messages.push_back(SelfMessage::Answer(ticket, self.state.own(), heard));
            }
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
