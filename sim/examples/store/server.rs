//! A server: Paxos over the whole state. A candidate collects promises from a majority, adopts their latest state, and
//! then proposes a new state for each request. It answers once a majority has that state on disk, even for a read.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use standin_sim::peer::{DiskJob, FileError, Host, HostId};

use crate::log::Log;
use crate::message::{Message, State};
use crate::{Event, Store, Timer};

const HEARTBEAT: Duration = Duration::from_millis(100);
/// For this long after a leader's message, a server ignores candidates.
const LOYAL_FOR: Duration = Duration::from_millis(300);
/// A leader that has committed nothing for this long steps down.
const STEP_DOWN_AFTER: Duration = Duration::from_secs(2);
/// An epoch is a round times this, plus its candidate's number.
const ROUND: u64 = 1_000;

#[derive(Debug)]
pub(crate) struct Server {
    log: Log,
    role: Role,
    highest_epoch: u64,
    loyal_until: Duration,
    election_at: Duration,
}

#[derive(Debug)]
enum Role {
    Follower,
    Candidate { epoch: u64, promises: BTreeMap<HostId, State> },
    Leader(Leader),
}

#[derive(Debug)]
struct Leader {
    proposed: State,
    /// Each with the answer that waits for it.
    uncommitted: VecDeque<(State, Option<(HostId, Message)>)>,
    committed: Option<State>,
    committed_at: Duration,
    /// The last sequence number that each server has on disk.
    accepted: BTreeMap<HostId, u64>,
}

/// Sends to every server, including this one.
fn broadcast(message: Message, host: &mut Host<Store>) {
    host.servers().for_each(|server| host.send(server, message.encode()));
}

fn majority(host: &Host<Store>) -> usize {
    host.servers().len() / 2 + 1
}

fn next_election(host: &mut Host<Store>) -> Duration {
    let timeout = host.setting("election-timeout-ms").parse().expect("its values are numbers");
    host.now() + Duration::from_millis(host.rng().between(timeout, 2 * timeout))
}

impl Server {
    pub(crate) fn start(host: &mut Host<Store>) -> Self {
        host.after(HEARTBEAT, Timer::Tick);
        let (log, election_at) = (Log::open(host), next_election(host));
        Self { log, role: Role::Follower, highest_epoch: 0, loyal_until: Duration::ZERO, election_at }
    }

    pub(crate) const fn leader_epoch(&self) -> Option<u64> {
        if let Role::Leader(leader) = &self.role { Some(leader.proposed.epoch) } else { None }
    }

    pub(crate) fn disk(&mut self, job: &DiskJob, result: Result<Vec<u8>, FileError>, host: &mut Host<Store>) {
        self.log.done(job, result, host);
    }

    pub(crate) fn tick(&mut self, host: &mut Host<Store>) {
        host.after(HEARTBEAT, Timer::Tick);
        if let Role::Leader(leader) = &mut self.role {
            if host.now() > leader.committed_at + STEP_DOWN_AFTER {
                self.role = Role::Follower;
            } else if !host.buggify("skip-heartbeat") {
                leader.propose(None, host);
            }
        } else if self.log.is_recovered && host.now() >= self.election_at {
            let epoch =
                (self.highest_epoch.max(self.log.promised) / ROUND + 1) * ROUND + u64::from(host.me().0);
            (self.highest_epoch, self.election_at) = (epoch, next_election(host));
            self.role = Role::Candidate { epoch, promises: BTreeMap::new() };
            host.report(Event::Campaigns { epoch });
            broadcast(Message::Prepare { epoch }, host);
        }
    }

    pub(crate) fn receive(&mut self, from: HostId, message: Message, host: &mut Host<Store>) {
        let promised = self.log.promised;
        match (message, &mut self.role) {
            _ if !self.log.is_recovered => {}
            (Message::Prepare { .. }, _) if host.now() < self.loyal_until => {}
            (Message::Prepare { epoch }, _) if epoch > promised => {
                self.log.promised = epoch;
                self.log.reply(from, Message::Promise { epoch, state: self.log.state }, host);
                self.yield_to(epoch);
            }
            (Message::Accept(state @ State { epoch, sequence, .. }), _) if epoch >= promised => {
                (self.log.promised, self.log.state) = (epoch, state.max(self.log.state));
                (self.loyal_until, self.election_at) = (host.now() + LOYAL_FOR, next_election(host));
                self.log.reply(from, Message::Accepted { epoch, sequence }, host);
                self.yield_to(epoch);
            }
            (Message::Prepare { .. } | Message::Accept(_), _) => {
                host.send(from, Message::Reject { promised }.encode());
            }
            (Message::Reject { promised }, _) => self.yield_to(promised),
            (Message::Promise { epoch, state }, Role::Candidate { epoch: own, promises })
                if epoch == *own =>
            {
                promises.insert(from, state);
                if promises.len() >= majority(host) {
                    let latest = promises.values().copied().fold(state, State::max);
                    self.take_over(State { epoch, sequence: 0, ..latest }, host);
                }
            }
            (Message::Accepted { epoch, sequence }, Role::Leader(leader))
                if epoch == leader.proposed.epoch =>
            {
                leader.accepted(from, sequence, host);
            }
            (Message::Read { id, key }, Role::Leader(leader)) => leader.read(from, id, key as usize, host),
            (Message::Write { id, key, value }, Role::Leader(leader)) => {
                leader.proposed.values[key as usize] = value;
                leader.propose(Some((from, Message::Answer { id, value })), host);
            }
            (Message::Read { id, .. } | Message::Write { id, .. }, _) => {
                host.send(from, Message::NotLeader { id }.encode());
            }
            _ => {}
        }
    }

    fn take_over(&mut self, proposed: State, host: &mut Host<Store>) {
        host.report(Event::Elected { epoch: proposed.epoch });
        host.sometimes(
            "a new leader adopts another server's state",
            proposed.values != self.log.state.values,
        );
        let (uncommitted, accepted) = Default::default();
        let mut leader =
            Leader { proposed, uncommitted, committed: None, committed_at: host.now(), accepted };
        leader.propose(None, host);
        self.role = if host.buggify("resign-at-once") { Role::Follower } else { Role::Leader(leader) };
    }

    /// Becomes a follower if this epoch is later than its own.
    fn yield_to(&mut self, epoch: u64) {
        if epoch > self.highest_epoch {
            (self.highest_epoch, self.role) = (epoch, Role::Follower);
        }
    }
}

impl Leader {
    fn propose(&mut self, answer: Option<(HostId, Message)>, host: &mut Host<Store>) {
        self.proposed.sequence += 1;
        self.uncommitted.push_back((self.proposed, answer));
        broadcast(Message::Accept(self.proposed), host);
    }

    fn read(&mut self, client: HostId, id: u64, key: usize, host: &mut Host<Store>) {
        match self.committed {
            // There may be a newer leader by now.
            Some(state) if host.planted("stale-read") => {
                host.send(client, Message::Answer { id, value: state.values[key] }.encode());
            }
            _ => self.propose(Some((client, Message::Answer { id, value: self.proposed.values[key] })), host),
        }
    }

    fn accepted(&mut self, server: HostId, sequence: u64, host: &mut Host<Store>) {
        let last = self.accepted.entry(server).or_default();
        *last = sequence.max(*last);
        let quorum = if host.planted("waits-for-all") { host.servers().len() } else { majority(host) };
        let is_durable =
            |state: &State| self.accepted.values().filter(|it| **it >= state.sequence).count() >= quorum;
        while let Some((state, answer)) = self.uncommitted.pop_front_if(|(state, _)| is_durable(state)) {
            (self.committed, self.committed_at) = (Some(state), host.now());
            if let Some((client, answer)) = answer {
                host.send(client, answer.encode());
            }
        }
    }
}
