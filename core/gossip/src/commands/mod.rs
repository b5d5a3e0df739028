//! The clients' side: what they ask for, in Redis' commands and words.
//!
//! A request is looked up ([`command_spec`]), refused or redirected ([`redirection`]), queued
//! ([`transactions`]) or run. What is refused is refused in the words of Redis 7.0.15.
//!
//! A client waits, its further requests unread, while a promise of ours is being saved, while a
//! manual failover holds its write, while an operator has it wait, while the settings it wants kept
//! are being written, and once it was told more than [`SPENT_MAX`] in one go.
//!
//! Each file handles one family of commands. `canned` has the fixed replies, `login` and `permissions` decide
//! who may run what, and `peer_questions` queries data nodes for information that the bus does not carry.
//! `protected_mode` turns away clients on other networks, and `slot_check` decides whether a witness takes a slot.

mod acl;
mod canned;
mod client_command;
mod client_greeting;
mod client_kill;
mod client_pause;
mod client_tracking;
mod cluster;
mod cluster_read;
mod cluster_write;
mod command_list;
mod command_spec;
mod command_table;
mod config_command;
mod empty_keyspace;
mod functions;
mod glob_pattern;
mod info;
mod key_commands;
mod login;
mod newer_commands;
mod peer_questions;
mod permissions;
mod protected_mode;
mod pubsub;
mod redirection;
mod register_commands;
mod replica_commands;
mod request;
mod slot_check;
mod slot_stats;
mod statistics;
mod transactions;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;

use standin_base::machine::{Effect, Endpoint, How, JobId, LinkId, Outbox};
use standin_base::time::Instant;

use self::client_command::ReplyMode;
use self::client_pause::{Pause, Postponed};
use self::client_tracking::Tracking;
use self::command_spec::{CommandSpec, Flags};
use self::login::{Login, Rights};
pub(super) use self::peer_questions::PeerQuestions;
use self::permissions::Permissions;
use self::pubsub::Subscriptions;
use self::replica_commands::Replica;
use self::request::{Outcome, Refusal, Request, refuse, refuse_with_code, shown};
use self::statistics::{Activity, Statistics};
use self::transactions::Transaction;
use super::machine::Gossip;
use super::notice::Notice;
use super::resp::{ARGUMENT_COST, ReplyWriter, Requests, Resp, is};

/// Clients at a time; Redis' default (`maxclients`).
pub(super) const CLIENTS_MAX: usize = 10_000;
/// Bytes said on behalf of clients in one input; a client that wants more waits for the next input.
const SPENT_MAX: usize = 8 << 20;
/// Bytes a waiting client may have unread.
const UNREAD_MAX: usize = 32 << 20;
/// Bytes kept for all clients together …
const KEPT_MAX: usize = 64 << 20;
/// … above which no client may keep more than this.
const KEPT_EACH: usize = 4 << 10;

/// What clients are told where Redis would have ended.
const CANNOT_SAVE: &str = "MISCONF The state file cannot be written. This node's log says why.";

/// A client.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Client {
    /// Counts from 1, as Redis' `CLIENT ID`.
    id: u64,
    requests: Requests,
    resp: Resp,
    name: Vec<u8>,
    login: Login,
    /// Its library's name and version.
    library: [Vec<u8>; 2],
    #[cfg_attr(feature = "serde", serde(skip))]
    activity: Activity,
    /// The client speaks no TLS.
    plain: bool,
    /// The number of the database it selected.
    database: i32,
    /// The client's end of its stream, and ours.
    remote: Endpoint,
    local: Endpoint,
    /// `READONLY`: a replica's data are good enough.
    readonly: bool,
    /// `ASKING`: the next request may use a slot that is on its way here.
    asking: bool,
    transaction: Option<Transaction>,
    /// Registers that must not have changed until `EXEC`.
    watched: Vec<(u16, u64)>,
    /// A request that waits until a manual failover is over, or CLIENT PAUSE.
    postponed: Option<Postponed>,
    /// The job whose end is its answer.
    awaits: Option<JobId>,
    /// A reply that waits for the save with this number.
    #[cfg_attr(feature = "serde", serde(default))]
    unsaved_reply: Option<(u64, Vec<u8>)>,
    subscriptions: Subscriptions,
    /// Whether it wants answers.
    answers: ReplyMode,
    /// Whether it caches what it reads.
    tracking: Option<Tracking>,
    /// The client replicates us, or is about to.
    replica: Replica,
    /// Bytes kept for it when last looked at.
    kept: usize,
}

/// What a request takes in memory, roughly.
fn cost(words: &[Vec<u8>]) -> usize {
    words.iter().map(|word| word.len() + ARGUMENT_COST).sum()
}

impl Client {
    fn weigh(&self) -> usize {
        let postponed = self.postponed.as_ref().map_or(0, |it| cost(&it.words));
        let queued = self.transaction.as_ref().map_or(0, Transaction::bytes);
        let watched = 16 * self.watched.len();
        let followed = self.subscriptions.weight() + self.tracking.as_ref().map_or(0, Tracking::bytes);
        self.requests.weight()
            + postponed
            + queued
            + watched
            + self.name.len()
            + self.login.bytes()
            + self.unsaved_reply.as_ref().map_or(0, |(_, reply)| reply.len())
            + self.library.iter().map(Vec::len).sum::<usize>()
            + followed
    }
}

/// All clients.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Clients {
    all: BTreeMap<LinkId, Client>,
    /// Names and their subscribers, by [`pubsub::Topic`].
    subscribers: [BTreeSet<(Vec<u8>, LinkId)>; 3],
    /// Slots that shard channels may be in, once that was looked at.
    shard_slots: Option<super::slots::SlotSet>,
    /// Clients with requests left that could not be served yet.
    waiting: BTreeSet<LinkId>,
    /// CLIENT PAUSE: which requests wait, and until when.
    pause: Option<Pause>,
    /// The client whose stream ends behind the answer that is being made: it said QUIT, or killed itself.
    leaving: Option<LinkId>,
    /// Names of scripts and of libraries that were loaded here.
    scripts: BTreeSet<Vec<u8>>,
    libraries: BTreeSet<Vec<u8>>,
    /// Bytes said in this input.
    spent: usize,
    /// Bytes kept for all of them.
    kept: usize,
    /// Clients, and requests, so far.
    accepted: u64,
    refused: u64,
    requests: u64,
    #[cfg_attr(feature = "serde", serde(skip))]
    statistics: Statistics,
    #[cfg_attr(feature = "serde", serde(skip))]
    permissions: Permissions,
    #[cfg_attr(feature = "serde", serde(skip))]
    protection: protected_mode::Protection,
    /// Options about keys that CONFIG SET has changed. One of them is a password.
    #[cfg_attr(feature = "serde", serde(skip))]
    key_options: config_command::KeyOptions,
    /// When a client last asked for a save.
    #[cfg_attr(feature = "serde", serde(default))]
    saved: Instant,
}

impl Clients {
    /// A client connects. Returns whether there is room for it.
    pub(super) fn accepted(
        &mut self,
        now: Instant,
        link: LinkId,
        (from, local): (&Endpoint, &Endpoint),
        rights: Rights,
        plain: bool,
    ) -> bool {
        if self.all.len() >= CLIENTS_MAX {
            self.refused += 1;
            return false;
        }
        self.accepted += 1;
        let client = Client {
            id: self.accepted,
            requests: Requests::new(),
            resp: Resp::Two,
            name: Vec::new(),
            login: Login::new(rights),
            library: Default::default(),
            activity: Activity { since: now, last: now, ..Activity::default() },
            plain,
            database: 0,
            remote: from.clone(),
            local: local.clone(),
            readonly: false,
            asking: false,
            transaction: None,
            watched: Vec::new(),
            postponed: None,
            awaits: None,
            unsaved_reply: None,
            subscriptions: Subscriptions::default(),
            answers: ReplyMode::default(),
            tracking: None,
            replica: Replica::default(),
            kept: 0,
        };
        self.all.insert(link, client);
        true
    }

    /// A stream has ended. Returns whether it was a client's.
    pub(super) fn closed(&mut self, link: LinkId) -> bool {
        self.unsubscribe_all(link);
        let Some(client) = self.all.remove(&link) else { return false };
        self.kept -= client.kept;
        self.waiting.remove(&link);
        self.permissions.waiting.remove(&link);
        true
    }

    /// A client is answered when this job is done, and not served before.
    fn wait_for(&mut self, link: LinkId, job: JobId) {
        if let Some(client) = self.all.get_mut(&link) {
            client.awaits = Some(job);
        }
    }

    /// The client that waited for a job, if it is still connected.
    fn waited_for(&mut self, job: JobId) -> Option<(LinkId, Resp)> {
        let (link, client) = self.all.iter_mut().find(|(_, client)| client.awaits == Some(job))?;
        client.awaits = None;
        Some((*link, client.resp))
    }

    /// Another input begins.
    pub(super) const fn begin(&mut self) {
        self.spent = 0;
    }
}

impl Gossip {
    /// There is no room for another client.
    pub(super) fn refuse_client(&mut self, out: &mut Outbox<Self>, link: LinkId) {
        let mut reply = Vec::new();
        ReplyWriter::new(&mut reply, Resp::Two).error("max number of clients reached");
        self.send_bytes(link, reply);
        out.notice(Notice::ClientRefused);
        self.close_after_sending(link);
    }

    pub(super) fn client_bytes(&mut self, now: Instant, out: &mut Outbox<Self>, link: LinkId, bytes: &[u8]) {
        let Some(client) = self.clients.all.get_mut(&link) else { return };
        client.requests.feed(bytes);
        client.activity.bytes_in += bytes.len();
        self.clients.statistics.bytes_in += bytes.len();
        self.serve_requests(now, out, link);
    }

    /// Serves the clients that had to wait, if they need to no longer.
    pub(super) fn resume_clients(&mut self, now: Instant, out: &mut Outbox<Self>) {
        if self.clients.waiting.is_empty() {
            return;
        }
        for link in core::mem::take(&mut self.clients.waiting) {
            if self.is_saving() && !self.must_turn_away(link) {
                self.clients.waiting.insert(link);
                continue;
            }
            let postponed = self.clients.all.get(&link).and_then(|client| client.postponed.as_ref());
            if postponed.is_some_and(|it| self.is_held(now, link, it.writes)) {
                self.clients.waiting.insert(link);
            } else {
                self.serve_requests(now, out, link);
            }
        }
    }

    /// Serves what a client asked, as far as it may be served now.
    fn serve_requests(&mut self, now: Instant, out: &mut Outbox<Self>, link: LinkId) {
        self.clients.waiting.remove(&link);
        self.clients.permissions.waiting.remove(&link);
        let waits = loop {
            let away = self.must_turn_away(link);
            if self.is_saving() && !away || self.clients.spent > SPENT_MAX {
                break true;
            }
            self.send_saved_reply(link);
            let Some(client) = self.clients.all.get_mut(&link) else { return };
            if client.awaits.is_some() || client.unsaved_reply.is_some() {
                break true;
            }
            client.requests.strange(client.login.rights == Rights::None);
            let words =
                match client.postponed.take().map_or_else(|| client.requests.next(), |it| Ok(Some(it.words)))
                {
                    Ok(None) => break false,
                    _ if away => return self.turn_away(out, link),
                    Ok(Some(words)) => words,
                    Err(error) => {
                        let mut reply = Vec::new();
                        ReplyWriter::new(&mut reply, Resp::Two).error(error);
                        self.answer(link, reply);
                        return self.give_up(out, link);
                    }
                };
            // A browser that was made to speak to us: nothing of what follows is run.
            if words.first().is_some_and(|word| is(word, "post") || is(word, "host:")) {
                return self.give_up(out, link);
            }
            if let Some(postponed) = self.request(now, out, link, words)
                && let Some(client) = self.clients.all.get_mut(&link)
            {
                client.postponed = Some(postponed);
                break true;
            }
        };
        let clients = &mut self.clients;
        let Some(client) = clients.all.get_mut(&link) else { return };
        let kept = client.weigh();
        clients.kept = clients.kept - client.kept + kept;
        client.kept = kept;
        if waits && !self.questions.queued.contains(&link) && !clients.permissions.waiting.contains(&link) {
            // The client may have no request left: the next look finds that out.
            clients.waiting.insert(link);
        }
        if kept > UNREAD_MAX || clients.kept > KEPT_MAX && kept > KEPT_EACH {
            self.give_up(out, link);
        }
    }

    fn send_saved_reply(&mut self, link: LinkId) {
        let held = self.clients.all.get(&link).and_then(|client| client.unsaved_reply.as_ref());
        if held.is_some_and(|&(save, _)| self.is_saved(save))
            && let Some((_, reply)) = self.clients.all.get_mut(&link).and_then(|it| it.unsaved_reply.take())
        {
            self.answer(link, reply);
        }
    }

    /// Whether a client is turned away because the state cannot be saved. A client with answers that
    /// have not left yet waits, as does a replica.
    fn must_turn_away(&self, link: LinkId) -> bool {
        let waits = |client: &Client| client.awaits.is_some() || client.replica.takes_stream();
        self.cannot_save() && !self.clients.all.get(&link).is_none_or(waits) && !self.has_unsent(link)
    }

    /// Tells a client, past what waits for the disk, and ends its stream: Redis would have ended.
    fn turn_away(&mut self, out: &mut Outbox<Self>, link: LinkId) {
        self.clients.closed(link);
        self.replica_gone(link);
        let mut bytes = Vec::new();
        ReplyWriter::new(&mut bytes, Resp::Two).error_code(CANNOT_SAVE);
        out.push(Effect::Send { link, bytes });
        out.push(Effect::Close { link, how: How::Orderly });
    }

    /// A client cannot be served any longer.
    fn give_up(&mut self, out: &mut Outbox<Self>, link: LinkId) {
        out.notice(Notice::ClientRefused);
        self.end_client(link);
    }

    /// Ends a client's stream behind what it is told.
    fn end_client(&mut self, link: LinkId) {
        self.clients.closed(link);
        self.replica_gone(link);
        self.close_after_sending(link);
    }

    fn answer(&mut self, link: LinkId, bytes: Vec<u8>) {
        self.clients.spent += bytes.len();
        self.clients.statistics.bytes_out += bytes.len();
        if let Some(client) = self.clients.all.get_mut(&link) {
            client.activity.bytes_out += bytes.len();
        }
        self.send_bytes(link, bytes);
    }

    /// One request; it comes back if it has to wait.
    fn request(
        &mut self,
        now: Instant,
        out: &mut Outbox<Self>,
        link: LinkId,
        words: Vec<Vec<u8>>,
    ) -> Option<Postponed> {
        // A save that is due already is not this request's.
        self.save_in_background();
        let client = self.clients.all.get(&link)?;
        let resp = client.resp;
        let queues = client.transaction.is_some();
        let said = |name| words.first().is_some_and(|word| is(word, name));
        let (asks, about_itself) = (said("asking"), said("client"));
        let mut bytes = Vec::new();
        let mut call = Request { now, out, link, words: &words, bytes: &mut bytes, resp };
        match self.admit(&mut call, queues) {
            Err(Refusal(text)) => {
                call.reply().error_code(text);
                self.clients.statistics.count_refusal(&words, &bytes);
                self.spoil(link);
            }
            Ok(Admission::Postponed { writes }) => return Some(Postponed { words, writes }),
            Ok(Admission::Queue) => {
                call.reply().simple("QUEUED");
                self.queue(link, words);
            }
            Ok(Admission::Run(row)) => self.run(&mut call, row),
        }
        self.clients.requests += 1;
        self.questions.slot_checks.finish(link);
        if let Some(client) = self.clients.all.get_mut(&link) {
            // A verdict is good for the request that waited for it, even if that had no use for it.
            client.login.verdict = None;
            // ASKING is good for one request, or for the transaction that follows; so is CLIENT CACHING.
            if client.transaction.is_none() {
                client.asking &= asks;
                client.tracking.iter_mut().filter(|_| !about_itself).for_each(Tracking::passed);
            }
        }
        if self.wants_answer(link) {
            match self.save_in_background().zip(self.clients.all.get_mut(&link)) {
                Some((save, client)) => client.unsaved_reply = Some((save, bytes)),
                None => self.answer(link, bytes),
            }
        }
        if self.clients.leaving.take() == Some(link) {
            self.end_client(link);
        }
        None
    }

    /// What becomes of a request, in Redis' order of questions.
    fn admit(&mut self, call: &mut Request<'_>, queues: bool) -> Outcome<Admission> {
        let row = match command_spec::find(call.words) {
            Ok(row) => row,
            Err(why @ command_spec::NoCommand::WordCount("exec")) => {
                self.discard(call.link);
                return refuse_with_code(format!("EXECABORT Transaction discarded because of: {why}"));
            }
            Err(why) => return self.sent_on(call, &why).map_or_else(|| refuse(why), refuse_with_code),
        };
        self.check_rights(call, row)?;
        if queues && row.flags.contains(Flags::NO_MULTI) {
            return refuse("Command not allowed inside a transaction");
        }
        let elsewhere = if row.is_exec() { self.redirect_queued(call) } else { self.redirect(call, row) };
        if let Some(error) = elsewhere {
            if row.is_exec() {
                self.discard(call.link);
            }
            return refuse_with_code(error);
        }
        match self.awaits_permission(call, row) {
            Ok(false) => {}
            Ok(true) => return Ok(Admission::Postponed { writes: false }),
            Err(Refusal(why)) if row.is_exec() => {
                self.discard(call.link);
                return refuse_with_code(format!("EXECABORT Transaction discarded because of: {why}"));
            }
            Err(refusal) => return Err(refusal),
        }
        if self.save_has_failed() && !self.keeps_data() && login::changes_cluster(row) {
            return refuse_with_code(CANNOT_SAVE);
        }
        if self.only_listens(call.link) && !row.flags.contains(Flags::WHILE_LISTENING) {
            let name = row.name;
            return refuse(format_args!(
                "Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are \
                 allowed in this context"
            ));
        }
        let writes = if row.is_exec() { self.queued_writes(call.link) } else { row.flags.writes() };
        if self.is_held(call.now, call.link, writes)
            || (!queues && (self.awaits_verdict(call, row) || self.awaits_slot_check(call, row)))
        {
            return Ok(Admission::Postponed { writes });
        }
        if queues && !row.flags.contains(Flags::ENDS_MULTI) {
            return if self.may_queue(call) {
                Ok(Admission::Queue)
            } else {
                refuse("too much for one transaction")
            };
        }
        Ok(Admission::Run(row))
    }

    fn run(&mut self, call: &mut Request<'_>, row: &'static CommandSpec) {
        if let Some(client) = self.clients.all.get_mut(&call.link) {
            client.activity.count(call.now, row.name);
        }
        let before = call.bytes.len();
        let outcome = match row.canned {
            Some(answer) => answer.give(self, call),
            None => (row.run)(self, call),
        };
        if let Err(Refusal(text)) = outcome {
            call.reply().error_code(text);
        }
        self.clients.statistics.count_call(row.name, call.bytes.get(before..).unwrap_or_default());
    }
}

/// What becomes of a request that is not refused.
enum Admission {
    /// The request waits.
    Postponed {
        writes: bool,
    },
    /// The request waits for `EXEC`.
    Queue,
    Run(&'static CommandSpec),
}

#[cfg(test)]
mod tests;
