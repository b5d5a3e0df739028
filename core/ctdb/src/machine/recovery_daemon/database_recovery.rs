//! Databases in a recovery that we lead: one after the other, each collected from the nodes that
//! keep it, merged here, and sent to all that take part.
//!
//! We hold one database at a time, for as long as that takes. Whatever is said of a database on a
//! wire is of the nodes; what we hold is counted, and a database that is too large makes us give up
//! leading, so that a node with storage does it.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::string::ToString;
use alloc::vec;
use alloc::vec::Vec;

use standin_base::sorted::{SortedMap, SortedSet};

use super::super::super::config::Databases;
use super::super::super::notice::{DatabaseStep, Notice, RecoveryStep};
use super::super::super::plant::Plant;
use super::super::super::record_merge::{Kind, Lot, Merge, RECORD_BYTES_MAX, Unfit};
use super::super::super::types::{ControlFlags, DbId, Pnn, SrvId};
use super::super::super::wire::{
    DbMap, DbStream, DbTransaction, MessageData, RecordBuffer, ReplyData, RequestData, Text, WideDbId,
};
use super::recovery::Recovery;
use super::rounds::Stage;
use super::{Access, RecoveryDaemon};

/// Databases a cluster may have. (Our limit: clusters have dozens.)
const DATABASES_MAX: usize = 4096;
/// How often the recovery of a database is tried, and how many failures of one node within a
/// recovery get it banned.
const ATTEMPTS: u32 = 3;

/// The databases of a recovery.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Restoring {
    /// The databases that are left, the one under way first.
    found: SortedMap<DbId, Found>,
    step: DatabaseStep,
    attempt: u32,
    /// Failures by the node that caused them.
    credits: SortedMap<Pnn, u32>,
    /// Nodes that were disconnected since this began, for whatever cause: each may have started anew, without
    /// what it told of before.
    away: SortedSet<Pnn>,
    name: Option<Text>,
    /// Some nodes may have committed what was merged. It stays for the next attempt then: they have
    /// forgotten what was deleted, and a node that has not committed would bring it back.
    committed: bool,
    merge: Merge,
    /// Why the records are more than we may hold, if they are.
    too_large: Option<Unfit>,
    /// The stream that a node sends us, and the nodes that are asked after it.
    pull: Option<Pull>,
    next: VecDeque<Pnn>,
    /// The highest sequence number, and the node that has it.
    latest: Option<(u64, Pnn)>,
    /// The stream we send, how many records and messages have gone to each node, and after which
    /// key the next begin.
    push: SrvId,
    records: u32,
    messages: u32,
    more: Option<Box<[u8]>>,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Found {
    kind: Kind,
    /// The nodes that have the database.
    at: Vec<Pnn>,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Pull {
    from: Pnn,
    srvid: SrvId,
    count: u32,
    /// Some of it means nothing.
    bad: bool,
}

impl Restoring {
    /// Notes that a node has these databases; false if that cannot be so.
    pub(super) fn note(&mut self, from: Pnn, map: &DbMap) -> bool {
        map.databases.iter().all(|entry| {
            let kind = Kind::of(entry.flags);
            if self.found.len() >= DATABASES_MAX && !self.found.contains_key(&entry.id) {
                return false;
            }
            let found = self.found.entry(entry.id).or_insert(Found { kind, at: Vec::new() });
            let new = found.at.last() != Some(&from);
            if new {
                found.at.push(from);
            }
            new && found.kind == kind
        })
    }

    /// Records are collected from these nodes, beside what some have committed already.
    fn collect(&mut self, merge: Merge, from: Vec<Pnn>) {
        if !self.committed {
            self.merge = merge;
        }
        self.next = from.into();
    }

    /// What was merged is of no use any more.
    fn forget_merged(&mut self) {
        (self.merge, self.committed) = (Merge::default(), false);
    }

    /// The name of the current database.
    fn known_name(&self) -> &Text {
        self.name.as_ref().expect("the first step has asked for it")
    }

    fn current(&self) -> Option<(DbId, &Found)> {
        self.found.first_key_value().map(|(&id, found)| (id, found))
    }

    /// An answer; whether the step can go on with it.
    pub(super) fn accepts(&mut self, from: Pnn, data: &ReplyData) -> bool {
        let Some((id, found)) = self.found.first_key_value() else { return true };
        match (self.step, data) {
            // Nodes that have it have to mean the same.
            (DatabaseStep::Name, ReplyData::Text(name)) => {
                let known = self.name.get_or_insert_with(|| name.clone());
                known == name && DbId::of(name.as_bytes()) == *id
            }
            (DatabaseStep::SeqNum, ReplyData::SeqNum(number)) => {
                // A node that has only just attached it has nothing to offer, unless another leader was there
                // meanwhile.
                let has = found.at.contains(&from) || number.0 > 0;
                let better =
                    self.latest.is_none_or(|(held, pnn)| number.0 > held || (number.0 == held && from < pnn));
                if has && better {
                    self.latest = Some((number.0, from));
                }
                true
            }
            (DatabaseStep::Pull, ReplyData::RecordCount(count)) => {
                let pull = self.pull.as_ref().filter(|pull| pull.from == from);
                pull.is_some_and(|pull| pull.count == count.0 && !pull.bad) || self.too_large.is_some()
            }
            (DatabaseStep::Confirm, ReplyData::RecordCount(count)) => count.0 == self.records,
            (DatabaseStep::Name | DatabaseStep::SeqNum | DatabaseStep::Pull | DatabaseStep::Confirm, _) => {
                false
            }
            _ => true,
        }
    }

    /// Records came; nothing happens if no node was asked for this stream.
    fn hear(&mut self, srvid: SrvId, buffer: &RecordBuffer) {
        let current = self.current().map(|(id, _)| id);
        let Some(pull) = self.pull.as_mut().filter(|pull| pull.srvid == srvid) else { return };
        pull.bad |= current != Some(buffer.id);
        pull.count = pull.count.saturating_add(buffer.records.len() as u32);
        for record in &buffer.records {
            if pull.bad || self.too_large.is_some() {
                return;
            }
            match self.merge.add(pull.from, record) {
                Ok(()) => {}
                Err(Unfit::NoHeader) => pull.bad = true,
                Err(unfit @ (Unfit::TooMuch | Unfit::TooLong)) => {
                    self.too_large = Some(unfit);
                    return self.forget_merged();
                }
            }
        }
    }
}

/// How far the databases of a recovery are.
pub(super) enum Progress {
    /// Nodes were asked; once all have answered it goes on.
    UnderWay,
    Recovered,
    /// A database was tried often enough; the node to blame, if there is one.
    Failed(Option<Pnn>),
}

impl RecoveryDaemon {
    /// A node is gone, if only for a moment: it is not to blame for what it has lost.
    pub(in super::super) fn recovery_without(&mut self, pnn: Pnn) {
        if let Stage::Recovery(recovery) = &mut self.rounds.stage {
            recovery.restoring.away.insert(pnn);
        }
    }

    /// Records came from a node, perhaps those we asked for.
    pub(in super::super) fn records_heard(&mut self, srvid: SrvId, buffer: &RecordBuffer) {
        if let Stage::Recovery(recovery) = &mut self.rounds.stage
            && recovery.step() == RecoveryStep::Data
            && recovery.restoring.step == DatabaseStep::Pull
        {
            recovery.restoring.hear(srvid, buffer);
        }
    }

    /// Begins with the next database, from the first step; after the last the recovery goes on.
    pub(super) fn next_database(&mut self, via: &mut Access<'_>, recovery: &mut Recovery) -> Progress {
        let data = &mut recovery.restoring;
        let Some((id, at)) = data.current().map(|(id, found)| (id, found.at.clone())) else {
            return Progress::Recovered;
        };
        (data.name, data.latest) = (None, None);
        (data.pull, data.next) = (None, VecDeque::new());
        self.database_step(via, recovery, DatabaseStep::Name, &at, &RequestData::GetDbName(id))
    }

    /// The nodes that are asked about databases: all that take part. We have nothing to say ourselves, except
    /// in a rehearsal.
    fn keepers(&self, via: &Access<'_>, recovery: &Recovery) -> Vec<Pnn> {
        let itself = via.daemon.config.databases == Databases::Rehearses;
        recovery.participants.iter().copied().filter(|&pnn| itself || !via.daemon.state.is_me(pnn)).collect()
    }

    fn database_step(
        &mut self,
        via: &mut Access<'_>,
        recovery: &mut Recovery,
        step: DatabaseStep,
        nodes: &[Pnn],
        request: &RequestData,
    ) -> Progress {
        let mut how = via.asking_for(via.daemon.config.tunables.recover_timeout());
        how.flags.set(ControlFlags::ATTACH_FOR_RECOVERY, step == DatabaseStep::Attach);
        recovery.gather = via.ask_each(nodes, request, how);
        recovery.restoring.step = step;
        Progress::UnderWay
    }

    /// Every answer of a step is in: the next one.
    pub(super) fn next_database_step(&mut self, via: &mut Access<'_>, recovery: &mut Recovery) -> Progress {
        let keepers = self.keepers(via, recovery);
        let generation = recovery.generation;
        let data = &mut recovery.restoring;
        let Some((id, found)) = data.current() else { return Progress::Recovered };
        if data.step == DatabaseStep::Cancel {
            return self.database_again(via, recovery);
        }
        if data.too_large.is_some() || !recovery.gather.failed.is_empty() {
            return self.database_failed(via, recovery, id);
        }
        let kind = found.kind;
        let change = DbTransaction { id, generation };
        let freeze = RequestData::DbFreeze(id);
        let merge = Merge::new(kind, via.daemon.config.plants, via.daemon.config.database_bytes_max);
        let (next, nodes, request) = match data.step {
            DatabaseStep::Name => {
                let without: Vec<_> = keepers.iter().copied().filter(|pnn| !found.at.contains(pnn)).collect();
                if without.is_empty() {
                    (DatabaseStep::Freeze, keepers, freeze)
                } else {
                    (DatabaseStep::Attach, without, kind.attach(data.known_name().clone()))
                }
            }
            DatabaseStep::Attach => (DatabaseStep::Freeze, keepers, freeze),
            DatabaseStep::Freeze => (DatabaseStep::Begin, keepers, RequestData::DbTransactionStart(change)),
            DatabaseStep::Begin if kind == Kind::Volatile => {
                data.collect(merge, keepers);
                return self.pull(via, recovery, id);
            }
            DatabaseStep::Begin => (DatabaseStep::SeqNum, keepers, RequestData::GetDbSeqNum(WideDbId(id))),
            DatabaseStep::SeqNum => {
                let (_, latest) = data.latest.expect("a node that has it has said its number");
                let mixed = via.daemon.config.plants.has(Plant::PersistentMixed);
                data.collect(merge, if mixed { keepers } else { vec![latest] });
                return self.pull(via, recovery, id);
            }
            DatabaseStep::Pull if !data.next.is_empty() => return self.pull(via, recovery, id),
            DatabaseStep::Pull => (DatabaseStep::Wipe, keepers, RequestData::WipeDatabase(change)),
            DatabaseStep::Wipe => {
                (data.push, data.records, data.messages, data.more) = (self.next_stream(), 0, 0, None);
                let stream = DbStream { id, lmaster: Pnn::UNKNOWN, srvid: data.push };
                (DatabaseStep::Announce, keepers, RequestData::DbPushStart(stream))
            }
            DatabaseStep::Announce | DatabaseStep::Push => {
                return self.push(via, recovery, id, &keepers);
            }
            DatabaseStep::Confirm => {
                data.committed = kind == Kind::Volatile;
                (DatabaseStep::Commit, keepers, RequestData::DbTransactionCommit(change))
            }
            DatabaseStep::Commit => (DatabaseStep::Thaw, keepers, RequestData::DbThaw(id)),
            DatabaseStep::Thaw => {
                let name = data.known_name().to_string().into();
                let Restoring { records, messages, .. } = *data;
                via.out.notice(Notice::DatabaseRecovered { id, name, records, messages });
                data.found.remove(&id);
                data.attempt = 0;
                data.forget_merged();
                return self.next_database(via, recovery);
            }
            DatabaseStep::Cancel => unreachable!("what follows it was done above"),
        };
        self.database_step(via, recovery, next, &nodes, &request)
    }

    /// A number for a stream of records. None comes twice in a life, and each life begins
    /// elsewhere: what is late belongs to none.
    fn next_stream(&mut self) -> SrvId {
        self.streams = self.streams % 0xffff_ffff + 1;
        SrvId(SrvId::RECOVERY_PREFIX.0 + self.streams)
    }

    /// Asks the next node for its records, in a stream of its own. One after the other, as ctdbd
    /// does: each has all the time that a step may take.
    fn pull(&mut self, via: &mut Access<'_>, recovery: &mut Recovery, id: DbId) -> Progress {
        let data = &mut recovery.restoring;
        let from = data.next.pop_front().expect("a node is left to ask");
        let srvid = self.next_stream();
        data.pull = Some(Pull { from, srvid, count: 0, bad: false });
        let stream = DbStream { id, lmaster: Pnn::UNKNOWN, srvid };
        self.database_step(via, recovery, DatabaseStep::Pull, &[from], &RequestData::DbPull(stream))
    }

    /// Sends a message of records to all that take part, and waits until all have read it.
    fn push(&mut self, via: &mut Access<'_>, recovery: &mut Recovery, id: DbId, to: &[Pnn]) -> Progress {
        let data = &mut recovery.restoring;
        let Lot { records, more } = data.merge.lot(data.more.as_deref());
        data.records += records.len() as u32;
        data.messages += 1;
        data.more = more;
        let message = MessageData::Records { srvid: data.push, records: RecordBuffer { id, records } };
        for &pnn in to {
            via.daemon.tell(via.out, pnn, &message);
        }
        let (step, request) = if data.more.is_some() {
            (DatabaseStep::Push, RequestData::GetRunState)
        } else {
            (DatabaseStep::Confirm, RequestData::DbPushConfirm(id))
        };
        self.database_step(via, recovery, step, to, &request)
    }

    /// Takes back what was begun.
    fn database_failed(&mut self, via: &mut Access<'_>, recovery: &mut Recovery, id: DbId) -> Progress {
        let step = recovery.restoring.step;
        if let Some(unfit) = recovery.restoring.too_large {
            self.too_large(via, id, unfit);
        }
        let failed = core::mem::take(&mut recovery.gather.failed);
        for &pnn in &failed {
            via.out.notice(Notice::DatabaseFailed { id, step, pnn });
        }
        // (ctdbd forgives a node that does not say a name, and recovers for ever.)
        let blames = matches!(
            step,
            DatabaseStep::Name | DatabaseStep::Attach | DatabaseStep::Freeze | DatabaseStep::Pull
        );
        let restoring = &mut recovery.restoring;
        for pnn in failed.into_iter().filter(|pnn| blames && !restoring.away.contains(pnn)) {
            *restoring.credits.entry(pnn).or_default() += 1;
        }
        if !recovery.restoring.committed {
            recovery.restoring.forget_merged();
        }
        let keepers = self.keepers(via, recovery);
        let cancel = RequestData::DbTransactionCancel(id);
        self.database_step(via, recovery, DatabaseStep::Cancel, &keepers, &cancel)
    }

    /// Another node leads from now on, if one can; else this recovery fails, and the next
    /// one too, until there is less of it or we may hold more.
    fn too_large(&mut self, via: &mut Access<'_>, id: DbId, unfit: Unfit) {
        let record = unfit == Unfit::TooLong;
        let bytes_max = if record { RECORD_BYTES_MAX } else { via.daemon.config.database_bytes_max } as u64;
        let another = via.daemon.leave_leading_to_others();
        via.out.notice(Notice::DatabaseTooLarge { id, record, bytes_max, another });
    }

    /// What was begun is taken back, as far as it could be: once more, unless it was the last time.
    fn database_again(&mut self, via: &mut Access<'_>, recovery: &mut Recovery) -> Progress {
        recovery.restoring.attempt += 1;
        let Restoring { attempt, too_large, .. } = recovery.restoring;
        if attempt < ATTEMPTS && too_large.is_none() {
            return self.next_database(via, recovery);
        }
        let credits = &recovery.restoring.credits;
        let worst = credits.iter().rev().max_by_key(|(_, count)| **count).map(|(&pnn, &count)| (pnn, count));
        let worst = worst.filter(|&(_, count)| count >= ATTEMPTS).map(|(pnn, _)| pnn);
        let active = worst.filter(|&pnn| via.daemon.state.is_active(pnn));
        if let Some(pnn) = active.filter(|_| via.daemon.config.tunables.enable_bans()) {
            via.ask_for_ban(pnn);
        }
        Progress::Failed(worst)
    }
}
