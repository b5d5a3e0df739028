//! A server: drives a `RawNode`, and holds its messages back until what they promise is on disk.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use raft::eraftpb::{self, Entry, MessageType};
use raft::storage::MemStorage;
use raft::{Config, RawNode, StateRole};
use standin_sim::peer::{Host, HostId};

use crate::message::{Message, Request};
use crate::{Event, REPLY_BEFORE_FSYNC, STALE_READ, Store, Timer, log};

const ELECTION_TICKS: usize = 5;

pub(crate) struct Server {
    node: RawNode<MemStorage>,
    /// The state machine: what the committed entries amount to.
    values: BTreeMap<u64, u64>,
    /// The clients that wait for an entry, by their request's ID.
    clients: BTreeMap<u64, HostId>,
    /// For each sync under way: the number of the last `Ready` that it covers, and the messages that wait for it.
    syncing: VecDeque<(u64, Vec<eraftpb::Message>)>,
}

/// Raft's IDs begin at 1.
fn raft_id(host: HostId) -> u64 {
    u64::from(host.0) + 1
}

/// Passes the crate's log to `tracing`, and so into the simulator's trace.
struct ToTracing;

impl slog::Drain for ToTracing {
    type Ok = ();
    type Err = slog::Never;

    fn log(&self, record: &slog::Record<'_>, _: &slog::OwnedKVList) -> Result<(), slog::Never> {
        if record.level().is_at_least(slog::Level::Info) {
            tracing::info!("{}", record.msg());
        }
        Ok(())
    }
}

impl Server {
    pub(crate) fn start(file: &[u8], host: &mut Host<Store>) -> Self {
        let storage = MemStorage::new_with_conf_state((host.servers().map(raft_id), []));
        log::recover(file, &storage);
        // The crate draws each election timeout with `thread_rng`, so seeds would not repeat. This range has one value, and the
        // length of a tick is random instead.
        let config = Config {
            election_tick: ELECTION_TICKS,
            min_election_tick: ELECTION_TICKS,
            max_election_tick: ELECTION_TICKS + 1,
            heartbeat_tick: 1,
            max_size_per_msg: 1 << 16,
            ..Config::new(raft_id(host.me()))
        };
        let node = RawNode::new(&config, storage, &slog::Logger::root(ToTracing, slog::o!()))
            .expect("the configuration is valid");
        host.report(Event::Recovered { entries: node.raft.raft_log.last_index() });
        host.after(Duration::ZERO, Timer::Tick);
        Self { node, values: BTreeMap::new(), clients: BTreeMap::new(), syncing: VecDeque::new() }
    }

    pub(crate) fn leader_term(&self) -> Option<u64> {
        (self.node.raft.state == StateRole::Leader).then_some(self.node.raft.term)
    }

    pub(crate) fn tick(&mut self, host: &mut Host<Store>) {
        let tick = Duration::from_millis(host.rng().between(40, 120));
        host.after(tick, Timer::Tick);
        self.node.tick();
        self.handle_ready(host);
    }

    pub(crate) fn receive(&mut self, from: HostId, message: Message, host: &mut Host<Store>) {
        match message {
            // A message that the node cannot use counts as lost.
            Message::Raft(message) => drop(self.node.step(*message)),
            Message::Request(request) => self.serve(from, request, host),
            Message::Answer { .. } | Message::NotLeader { .. } => {}
        }
        self.handle_ready(host);
    }

    /// Reads go through the log too, which proves that this server still leads.
    fn serve(&mut self, client: HostId, request: Request, host: &mut Host<Store>) {
        let leads = self.leader_term().is_some();
        if leads && request.value.is_none() && host.planted(STALE_READ) {
            self.answer(client, request, host);
        } else if leads && self.node.propose(Vec::new(), Message::Request(request).encode()).is_ok() {
            self.clients.insert(request.id, client);
        } else {
            host.send(client, Message::NotLeader { id: request.id }.encode());
        }
    }

    fn answer(&self, client: HostId, Request { id, key, .. }: Request, host: &mut Host<Store>) {
        host.send(
            client,
            Message::Answer { id, value: self.values.get(&key).copied().unwrap_or(0) }.encode(),
        );
    }

    fn apply(&mut self, entry: &Entry, host: &mut Host<Store>) {
        // A new leader's first entry is empty.
        let Some(Message::Request(request)) = Message::decode(&entry.data) else { return };
        self.values.extend(request.value.map(|value| (request.key, value)));
        if let Some(client) = self.clients.remove(&request.id) {
            self.answer(client, request, host);
        }
    }

    fn handle_ready(&mut self, host: &mut Host<Store>) {
        while self.node.has_ready() {
            let mut ready = self.node.ready();
            send(ready.take_messages(), host);
            ready.take_committed_entries().iter().for_each(|entry| self.apply(entry, host));
            self.node.store().wl().append(ready.entries()).expect("the entries follow the log");
            if ready.must_sync() {
                log::write(ready.hs(), ready.entries(), host);
                self.syncing.push_back((0, Vec::new()));
            }
            let (number, messages) = (ready.number(), ready.take_persisted_messages());
            let is_hasty = !ready.entries().is_empty() && host.planted(REPLY_BEFORE_FSYNC);
            self.node.advance_append_async(ready);
            self.node.advance_apply();
            // Messages without a write of their own may still promise what an earlier one stores.
            match self.syncing.back_mut().filter(|_| !is_hasty) {
                Some((last, waiting)) => {
                    *last = number;
                    waiting.extend(messages);
                }
                None => self.persisted(number, messages, host),
            }
        }
    }

    pub(crate) fn synced(&mut self, host: &mut Host<Store>) {
        let (number, messages) = self.syncing.pop_front().expect("each sync has its entry");
        self.persisted(number, messages, host);
        self.handle_ready(host);
    }

    fn persisted(&mut self, number: u64, messages: Vec<eraftpb::Message>, host: &mut Host<Store>) {
        self.node.on_persist_ready(number);
        send(messages, host);
    }
}

fn send(messages: Vec<eraftpb::Message>, host: &mut Host<Store>) {
    for message in messages {
        let to = HostId(message.to as u32 - 1);
        match message.msg_type {
            MessageType::MsgRequestVote => {
                host.report(Event::Voted { term: message.term, candidate: host.me() })
            }
            MessageType::MsgRequestVoteResponse if !message.reject => {
                host.report(Event::Voted { term: message.term, candidate: to });
            }
            _ => {}
        }
        host.send(to, Message::Raft(message.into()).encode());
    }
}
