//! MULTI, EXEC, DISCARD, WATCH: several requests as one.

use alloc::vec::Vec;

use standin_base::machine::LinkId;

use super::super::machine::Gossip;
use super::super::resp::Resp;
use super::super::slots::key_slot;
use super::client_greeting::set;
use super::command_spec;
use super::cost;
use super::request::{Outcome, Request, refuse, refuse_with_code};

/// Requests that may be queued.
pub(super) const QUEUED_MAX: usize = 1 << 16;
/// Bytes of memory they may take together.
const QUEUED_BYTES_MAX: usize = 16 << 20;
/// Bytes of answers, and said to others on the way, from which on nothing more is done.
const ANSWER_MAX: usize = 16 << 20;

/// What was queued since MULTI.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Transaction {
    requests: Vec<Vec<Vec<u8>>>,
    bytes: usize,
    /// Something could not be queued: EXEC will do nothing.
    spoilt: bool,
}

impl Transaction {
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn requests(&self) -> &[Vec<Vec<u8>>] {
        &self.requests
    }
}

impl Gossip {
    fn transaction(&mut self, link: LinkId) -> Option<&mut Transaction> {
        self.clients.all.get_mut(&link)?.transaction.as_mut()
    }

    /// A request of a transaction was refused.
    pub(super) fn spoil(&mut self, link: LinkId) {
        if let Some(transaction) = self.transaction(link) {
            transaction.spoilt = true;
        }
    }

    /// Whether there is room; ours, Redis queues until its memory ends.
    pub(super) fn may_queue(&mut self, call: &Request<'_>) -> bool {
        self.transaction(call.link).is_some_and(|queued| {
            queued.requests.len() < QUEUED_MAX && queued.bytes + cost(call.words) <= QUEUED_BYTES_MAX
        })
    }

    pub(super) fn queue(&mut self, link: LinkId, words: Vec<Vec<u8>>) {
        if let Some(transaction) = self.transaction(link) {
            transaction.bytes += cost(&words);
            transaction.requests.push(words);
        }
    }

    pub(super) fn queued_writes(&self, link: LinkId) -> bool {
        let queued = self.clients.all.get(&link).and_then(|client| client.transaction.as_ref());
        queued.is_some_and(|queued| {
            queued.requests.iter().any(|words| command_spec::find(words).is_ok_and(|row| row.flags.writes()))
        })
    }

    pub(super) fn discard(&mut self, link: LinkId) {
        if let Some(client) = self.clients.all.get_mut(&link) {
            client.transaction = None;
            client.watched.clear();
        }
    }

    /// How often a slot's register was written, 0 if there is none.
    fn writes(&self, slot: u16) -> u64 {
        self.data.get(slot).map_or(0, |register| register.writes)
    }
}

pub(super) fn multi(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let Some(client) = machine.clients.all.get_mut(&call.link) else { return Ok(()) };
    if client.transaction.is_some() {
        return refuse("MULTI calls can not be nested");
    }
    client.transaction = Some(Transaction::default());
    call.ok()
}

pub(super) fn discard(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    if machine.transaction(call.link).is_none() {
        return refuse("DISCARD without MULTI");
    }
    machine.discard(call.link);
    call.ok()
}

pub(super) fn exec(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let Some(client) = machine.clients.all.get_mut(&call.link) else { return Ok(()) };
    let Some(transaction) = client.transaction.take() else {
        return refuse("EXEC without MULTI");
    };
    let watched = core::mem::take(&mut client.watched);
    if transaction.spoilt {
        return refuse_with_code("EXECABORT Transaction discarded because of previous errors.");
    }
    if watched.iter().any(|&(slot, writes)| machine.writes(slot) != writes) {
        call.bytes.extend_from_slice(if call.resp == Resp::Two { b"*-1\r\n" } else { b"_\r\n" });
        return Ok(());
    }
    call.reply().array(transaction.requests.len());
    for words in &transaction.requests {
        let resp = machine.clients.all.get(&call.link).map_or(Resp::Two, |client| client.resp);
        let mut inner = Request { out: call.out, bytes: call.bytes, words, resp, ..*call };
        match command_spec::find(words) {
            Ok(row) if inner.bytes.len() + machine.clients.spent < ANSWER_MAX => machine.run(&mut inner, row),
            _ => inner.reply().error("the answers to this transaction are too long"),
        }
    }
    Ok(())
}

/// The registers of these keys must not change until EXEC.
pub(super) fn watch(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    if machine.transaction(call.link).is_some() {
        return refuse("WATCH inside MULTI is not allowed");
    }
    // All in one slot, or the request would not have come here.
    let slot = key_slot(call.word(1));
    let writes = machine.writes(slot);
    if let Some(client) = machine.clients.all.get_mut(&call.link)
        && !client.watched.iter().any(|&(known, _)| known == slot)
    {
        client.watched.push((slot, writes));
    }
    call.ok()
}

pub(super) fn unwatch(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    set(machine, call, |client| client.watched.clear())
}
