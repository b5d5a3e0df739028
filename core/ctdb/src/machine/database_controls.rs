//! Being asked about databases: as a node without any, or as one that rehearses.

use alloc::vec::Vec;

use standin_base::time::Instant;

use super::super::config::Databases;
use super::super::control_answers::Answer;
use super::super::pending_requests::{Asker, Task};
use super::super::simulated_databases::Told;
use super::super::types::{ControlFlags, DbFlags, DbId, Generation, Pnn, RecoveryMode};
use super::super::wire::{
    LtdbHeader, MessageData, Record, RecordCount, ReplyData, RequestData, Text, Traverse,
};
use super::requests::Asking;
use super::{Ctdb, Daemon, Out};

/// A database of a rehearsal.
#[derive(Clone, Copy, Debug)]
pub struct DatabaseView<'a> {
    /// Its name.
    pub name: &'a Text,
    /// Its kind.
    pub flags: DbFlags,
    /// The number that tells which copy of it is the latest, unless it is volatile; 0 if it has
    /// none.
    pub sequence_number: u64,
    /// Of the recovery that last wrote it, or that it was attached after.
    pub generation: Generation,
    kept: &'a super::super::simulated_databases::Kept,
}

/// This node's copy of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordView<'a> {
    /// Its key.
    pub key: &'a [u8],
    /// Its sequence number.
    pub number: u64,
    /// The node that may change the record.
    pub master: Pnn,
    /// Its data; none if it was deleted.
    pub data: &'a [u8],
}

impl<'a> DatabaseView<'a> {
    /// The records by key.
    pub fn records(&self) -> impl Iterator<Item = RecordView<'a>> + use<'a> {
        let view = |(key, header, data): (_, LtdbHeader, _)| RecordView {
            key,
            number: header.rsn,
            master: header.dmaster,
            data,
        };
        self.kept.records().map(view)
    }
}

impl Ctdb {
    /// The databases this node rehearses with.
    pub fn databases(&self) -> impl Iterator<Item = DatabaseView<'_>> {
        self.daemon.store.iter().map(|kept| DatabaseView {
            name: &kept.name,
            flags: kept.flags,
            sequence_number: kept.sequence_number(),
            generation: kept.generation,
            kept,
        })
    }
}

impl Daemon {
    /// A program walks through a database, of which we have no record. It waits for the last one of
    /// every active node: an empty one, which has no answer.
    fn end_of_records(&mut self, now: Instant, out: Out<'_>, asked: &Traverse) {
        let end = Record { reqid: asked.reqid, key: Vec::new(), data: Vec::new() };
        let how = Asking { flags: ControlFlags::NOREPLY, ..self.asking(Task::Unread) };
        self.ask_one(now, out, asked.pnn, &RequestData::TraverseData(end), how);
    }

    /// The answer to a control about databases; `None` if it is about something else.
    pub(super) fn databases_asked(
        &mut self,
        now: Instant,
        out: Out<'_>,
        asker: Option<Asker>,
        data: &RequestData,
    ) -> Option<Answer> {
        if self.config.databases != Databases::Rehearses {
            match (asker, data) {
                (Some(Asker::Client(..)), RequestData::UpdateRecord(_)) => {
                    return Some(Answer::failed("this node keeps no databases"));
                }
                (Some(Asker::Node(..)) | None, RequestData::DbAttach(name)) => {
                    self.databases_met();
                    self.volatile_met(out, DbId::of(name.as_bytes()));
                }
                (
                    Some(Asker::Node(..)) | None,
                    RequestData::DbAttachPersistent(_) | RequestData::DbAttachReplicated(_),
                ) => self.databases_met(),
                (_, RequestData::TraverseAll(asked)) => {
                    self.end_of_records(now, out, asked);
                    return Some(Answer::OK);
                }
                (_, RequestData::TraverseAllExt(asked)) => {
                    self.end_of_records(now, out, &asked.traverse);
                    return Some(Answer::OK);
                }
                _ => {}
            }
            return self.databases.answer(data);
        }
        // ctdbd lets a program wait that attaches amid a recovery, which is not to find a database
        // that only one node has. A rehearsal's program is refused.
        if let RequestData::DbAttach(name)
        | RequestData::DbAttachPersistent(name)
        | RequestData::DbAttachReplicated(name) = data
            && matches!(asker, Some(Asker::Client(..)))
        {
            if self.state.recovery_mode == RecoveryMode::Active {
                return Some(Answer::REFUSED);
            }
            if self.store.iter().all(|kept| kept.name != *name) {
                // What one node has all are to have.
                self.pass_on(now, out, data);
            }
        }
        Some(match self.store.told(data, self.state.generation, self.state.recovery_mode)? {
            Told::Answer(answer) => answer,
            Told::Send(srvid, records) => {
                let to = match asker {
                    Some(Asker::Node(pnn, _)) => pnn,
                    Some(Asker::Own(_) | Asker::Client(..)) | None => self.state.own(),
                };
                let count = records.records.len() as u32;
                self.tell(out, to, &MessageData::Records { srvid, records });
                Answer::data(ReplyData::RecordCount(RecordCount(count)))
            }
        })
    }
}
