//! Messages between daemons, each with its end and the message that led to it: the arrows of a page.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use standin_base::machine::JobId;

use super::endpoint::ConnId;
use super::ids::HostId;
use super::input_text::{Envelope, Exchange};
use super::kept_messages::{KeptMessages, Message};
use super::time::Moment;

/// After so many messages, those that never arrived are forgotten, unless they are kept.
const CLEANUP_INTERVAL: usize = 100_000;

/// The way of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Route {
    pub(super) from: HostId,
    pub(super) to: HostId,
    /// None for a datagram or a frame.
    pub(super) stream: Option<ConnId>,
}

/// A message that leaves its host.
pub(super) struct Outgoing<'a> {
    pub(super) route: Route,
    pub(super) bytes: &'a [u8],
    pub(super) text: String,
    pub(super) envelope: Envelope,
    /// Why it is lost at once.
    pub(super) lost: Option<&'static str>,
}

/// A message that a daemon has read.
#[derive(Clone, Copy, Debug)]
struct Cause {
    number: usize,
    sender: HostId,
}

/// A daemon's work on one input that goes back to a message.
#[derive(Clone, Copy, Debug)]
struct Turn {
    host: HostId,
    at: Moment,
    cause: Cause,
    /// The input is the result of a job that the message has started.
    is_resumed: bool,
}

/// The messages of a run.
#[derive(Debug, Default)]
pub(crate) struct Messages {
    pub(crate) kept: KeptMessages,
    /// What the senders have called themselves.
    pub(crate) node_ids: BTreeSet<(String, HostId)>,
    under_way: BTreeMap<(Route, Vec<u8>), VecDeque<usize>>,
    turn: Option<Turn>,
    jobs: BTreeMap<(HostId, JobId), Cause>,
    /// The number of each [`Exchange::Request`], by its sender, its receiver and its key.
    requests: BTreeMap<(HostId, HostId, u64), usize>,
}

impl Messages {
    pub(super) fn new(kept: KeptMessages) -> Self {
        Self { kept, ..Self::default() }
    }

    pub(super) fn sent(&mut self, now: Moment, outgoing: Outgoing<'_>) {
        let Outgoing { route, bytes, text, envelope, lost } = outgoing;
        let Route { from, to, .. } = route;
        let number = self.kept.count();

        // After a job, a daemon may also send what it had held back for other reasons.
        let turn = self.turn_of(from, now).filter(|turn| !turn.is_resumed || turn.cause.sender == to);
        let mut cause = turn.map(|turn| turn.cause.number);
        match envelope.exchange {
            Some(Exchange::Request(key)) => drop(self.requests.insert((from, to, key), number)),
            Some(Exchange::Reply(key)) => cause = self.requests.get(&(to, from, key)).copied(),
            None => {}
        }

        self.node_ids.extend(envelope.sender_id.map(|id| (id, from)));
        if lost.is_none() {
            self.under_way.entry((route, bytes.to_vec())).or_default().push_back(number);
        }
        self.kept.add(Message { number, sent: now, from, to, text, end: lost.map(Err), cause });

        if number.is_multiple_of(CLEANUP_INTERVAL) {
            let kept = &mut self.kept;
            self.under_way.retain(|_, numbers| numbers.iter().any(|number| kept.get_mut(*number).is_some()));
        }
    }

    /// A daemon begins to work on another input.
    pub(super) const fn begin_turn(&mut self) {
        self.turn = None;
    }

    /// The input is a message. Returns whether such a one was under way.
    pub(super) fn read(&mut self, now: Moment, route: Route, bytes: &[u8]) -> bool {
        let Some(number) = self.end(route, bytes, Ok(now)) else { return false };
        let cause = Cause { number, sender: route.from };
        self.turn = Some(Turn { host: route.to, at: now, cause, is_resumed: false });
        true
    }

    pub(super) fn lost(&mut self, route: Route, bytes: &[u8], why: &'static str) {
        self.end(route, bytes, Err(why));
    }

    pub(super) fn job_started(&mut self, now: Moment, host: HostId, job: JobId) {
        match self.turn_of(host, now) {
            Some(turn) => self.jobs.insert((host, job), turn.cause),
            None => self.jobs.remove(&(host, job)),
        };
    }

    /// The input is a job's result. So an answer that waits for the disk still has its request as its cause.
    pub(super) fn job_ended(&mut self, now: Moment, host: HostId, job: JobId) {
        let cause = self.jobs.remove(&(host, job));
        self.turn = cause.map(|cause| Turn { host, at: now, cause, is_resumed: true });
    }

    fn turn_of(&self, host: HostId, now: Moment) -> Option<Turn> {
        self.turn.filter(|turn| turn.host == host && turn.at == now)
    }

    /// Of equal messages it is the first on a stream that ends, and the last of datagrams. Returns its number.
    fn end(&mut self, route: Route, bytes: &[u8], end: Result<Moment, &'static str>) -> Option<usize> {
        let (key, mut equal) = self.under_way.remove_entry(&(route, bytes.to_vec()))?;
        let number = if route.stream.is_some() { equal.pop_front() } else { equal.pop_back() }?;
        if !equal.is_empty() {
            self.under_way.insert(key, equal);
        }

        if let Some(message) = self.kept.get_mut(number) {
            message.end = Some(end);
        }
        Some(number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VOTER: HostId = HostId(0);
    const JOB: JobId = JobId(1);

    fn route(from: u32, to: u32) -> Route {
        Route { from: HostId(from), to: HostId(to), stream: None }
    }

    fn send(messages: &mut Messages, at: u64, route: Route, exchange: Option<Exchange>) {
        let envelope = Envelope { sender_id: None, exchange };
        messages.sent(Moment(at), Outgoing { route, bytes: b"", text: String::new(), envelope, lost: None });
    }

    /// The voter has read the first message, from n1, and has begun to write to its disk.
    fn saving() -> Messages {
        let mut messages = Messages::new(KeptMessages::new(&[], 10));
        send(&mut messages, 1, route(1, 0), None);
        assert!(messages.read(Moment(2), route(1, 0), b""));
        messages.job_started(Moment(2), VOTER, JOB);
        messages
    }

    fn causes(messages: Messages) -> Vec<Option<usize>> {
        messages.kept.finish().iter().map(|message| message.cause).collect()
    }

    #[test]
    fn only_the_answer_after_a_job_has_the_request_as_its_cause() {
        let mut messages = saving();

        messages.job_ended(Moment(9), VOTER, JOB);
        send(&mut messages, 9, route(0, 1), None);
        send(&mut messages, 9, route(0, 2), None);

        assert_eq!(causes(messages), [None, Some(0), None]);
    }

    #[test]
    fn a_reply_has_its_own_request_as_its_cause_whatever_started_the_job() {
        let mut messages = saving();

        send(&mut messages, 3, route(1, 0), Some(Exchange::Request(7)));
        send(&mut messages, 4, route(2, 0), Some(Exchange::Request(7)));
        messages.job_ended(Moment(9), VOTER, JOB);
        send(&mut messages, 9, route(0, 1), Some(Exchange::Reply(7)));
        send(&mut messages, 9, route(0, 2), Some(Exchange::Reply(7)));

        assert_eq!(causes(messages), [None, None, None, Some(1), Some(2)]);
    }

    #[test]
    fn what_is_sent_outside_the_turn_has_no_cause() {
        let mut messages = saving();

        send(&mut messages, 2, route(2, 1), None);
        send(&mut messages, 3, route(0, 1), None);

        assert_eq!(causes(messages), [None; 3]);
    }
}
