//! Turns the machine's inputs and decisions into records, without the text of commands.

use serde::{Deserialize, Serialize};
use standin_base::machine::{Datagram, Effect, Endpoint, Input, JobId, LinkId, LinkInput, PortId, Why};
use standin_base::time::Instant;
use standin_cluster::{Done, Fact, Order, Redactor, is_peer_port};

use crate::decisions;
use crate::player::Recordable;
use crate::record::Record;

/// The content of [`Record::Input`].
#[derive(Serialize, Deserialize)]
pub(crate) enum OtherInput {
    Port(PortId, Result<Endpoint, Why>),
    Opened(LinkId, Endpoint),
    Accepted { link: LinkId, port: PortId, from: Endpoint, local: Endpoint, peer_pid: Option<u32> },
    Drained(LinkId),
    Closed(LinkId, Why),
    Fact(Fact),
    Order(Order),
}

/// Encodes the inputs of one machine, from its start. Each method appends one frame to `out`.
#[derive(Debug)]
pub struct Encoder {
    redactor: Redactor,
    decisions: Vec<u8>,
}

/// A job's result as it is recorded. For a large one this can be made on another thread.
#[derive(Debug)]
pub struct EncodedDone(String);

impl EncodedDone {
    /// Redacts and encodes it.
    #[must_use]
    pub fn new(redactor: &Redactor, mut done: Done) -> Self {
        redactor.done(&mut done);
        Self(serde_json::to_string(&done).unwrap_or_default())
    }

    /// Appends its frame.
    pub fn write(&self, now: Instant, job: JobId, out: &mut Vec<u8>) {
        Record::Done { at: now.0, job: job.0, json: &self.0 }.write(out);
    }
}

impl Encoder {
    /// The redactor must be the one that has redacted the configuration of the first snapshot.
    #[must_use]
    pub const fn new(redactor: Redactor) -> Self {
        Self { redactor, decisions: Vec::new() }
    }

    /// An input.
    pub fn input<M: Recordable>(&mut self, now: Instant, input: &Input<'_, M>, out: &mut Vec<u8>) {
        let other = match input {
            Input::Wake => return Record::Wake { at: now.0 }.write(out),
            Input::Link(link, input) => return self.link_input(now, *link, input, out),
            Input::Job(job, done) => {
                return EncodedDone::new(&self.redactor, done.clone()).write(now, *job, out);
            }
            Input::Port(port, result) => OtherInput::Port(*port, result.clone()),
            Input::Fact(fact) => OtherInput::Fact(fact.clone()),
            Input::Order(order) => OtherInput::Order(order.clone()),
        };
        self.other(now, other, out);
    }

    /// A datagram.
    pub fn datagram(&mut self, now: Instant, datagram: &Datagram, out: &mut Vec<u8>) {
        Record::Datagram { at: now.0, from: datagram.peer, bytes: &datagram.bytes }.write(out);
    }

    /// What the machine has decided on the last input.
    pub fn decisions<M: Recordable>(
        &mut self,
        machine: &M,
        effects: &[Effect<M>],
        datagrams: &[Datagram],
        out: &mut Vec<u8>,
    ) {
        for effect in effects {
            if let Effect::Close { link, .. } = effect {
                self.redactor.stream_closed(*link);
            }
        }
        decisions::encode(machine, effects, datagrams, &mut self.decisions);
        Record::Decisions(&self.decisions).write(out);
    }

    fn link_input(&mut self, now: Instant, link: LinkId, input: &LinkInput<'_>, out: &mut Vec<u8>) {
        let other = match input.clone() {
            LinkInput::Bytes(bytes) => {
                return Record::Bytes { at: now.0, link: link.0, bytes: &self.redactor.bytes(link, bytes) }
                    .write(out);
            }
            LinkInput::Opened { local } => OtherInput::Opened(link, local),
            LinkInput::Accepted { port, from, local, peer_pid } => {
                if is_peer_port(port) && from.ip().is_some() {
                    self.redactor.stream_accepted(link);
                }
                OtherInput::Accepted { link, port, from, local, peer_pid }
            }
            LinkInput::Drained => OtherInput::Drained(link),
            LinkInput::Closed(why) => {
                self.redactor.stream_closed(link);
                OtherInput::Closed(link, why)
            }
        };
        self.other(now, other, out);
    }

    fn other(&self, now: Instant, mut input: OtherInput, out: &mut Vec<u8>) {
        if let OtherInput::Order(order) = &mut input {
            self.redactor.order(order);
        }
        // An input that has no encoding must not stop the daemon; the replay reports it.
        Record::Input { at: now.0, json: &serde_json::to_string(&input).unwrap_or_default() }.write(out);
    }
}
