//! A daemon that records every input, and the scripts of its host.

use std::fmt;
use std::net::SocketAddr;

use standin_base::machine::{Datagram, Effect, Endpoint, Input, LinkInput, Noticed, PortId};
use standin_base::time::Instant;

use super::super::scripts::{ScriptAction, ScriptOutcome, ScriptRun, ScriptView};
use super::super::*;

/// Follows orders and records its inputs.
#[derive(Clone, Debug, Default)]
pub(super) struct Recorder {
    pub(super) heard: Vec<(Instant, Received)>,
    /// Cancels this job as soon as it hears of an address.
    cancels: Option<JobId>,
    listens: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Received {
    Wake,
    Fact(Fact),
    Done(JobId, Done),
    Port,
    Bytes(Vec<u8>),
    Closed,
    Datagram(SocketAddr, Vec<u8>),
}

#[derive(Clone, Debug)]
pub(super) enum Order {
    /// Asks the host for this.
    Ask(Effect<Recorder>),
    CancelOnFact(u64),
    Datagram(SocketAddr, Vec<u8>),
}

#[derive(Clone, Debug)]
pub(super) struct Silence;

impl fmt::Display for Silence {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        Ok(())
    }
}

impl Noticed for Silence {
    const KINDS: &'static [&'static str] = &["silence"];
    fn kind(&self) -> usize {
        0
    }
    fn words(&self, _: &mut dyn FnMut(u64)) {}
}

pub(super) const SOCKET: &str = "/run/scribe.sock";

/// Where each receives datagrams.
pub(super) const DATAGRAMS: u16 = 4000;

impl Machine for Recorder {
    type Job = Job;
    type Done = Done;
    type Fact = Fact;
    type Order = Order;
    type Notice = Silence;

    fn datagrams_at(&self) -> Option<SocketAddr> {
        Some(([0, 0, 0, 0], DATAGRAMS).into())
    }

    fn datagram(&mut self, now: Instant, datagram: &Datagram, _: &mut Outbox<Self>) {
        self.heard.push((now, Received::Datagram(datagram.peer, datagram.bytes.clone())));
    }

    fn handle(&mut self, now: Instant, input: Input<'_, Self>, out: &mut Outbox<Self>) {
        let heard = match input {
            Input::Wake => {
                if !std::mem::replace(&mut self.listens, true) {
                    out.push(Effect::Listen { port: PortId(1), on: Endpoint::Unix(SOCKET.into()) });
                }
                Received::Wake
            }
            Input::Fact(fact) => {
                if let Some(job) = self.cancels.filter(|_| matches!(fact, Fact::Appeared(_))) {
                    out.push(Effect::Cancel { job });
                }
                Received::Fact(fact)
            }
            Input::Job(job, done) => Received::Done(job, done),
            Input::Port(..) => Received::Port,
            Input::Link(_, LinkInput::Bytes(bytes)) => Received::Bytes(bytes.to_vec()),
            Input::Link(_, LinkInput::Closed(_)) => Received::Closed,
            Input::Link(..) => return,
            Input::Order(Order::Ask(effect)) => return out.push(effect),
            Input::Order(Order::CancelOnFact(job)) => {
                self.cancels = Some(JobId(job));
                return;
            }
            Input::Order(Order::Datagram(to, bytes)) => return out.send_datagram(to, bytes),
        };
        self.heard.push((now, heard));
    }

    fn next_deadline(&self) -> Option<Deadline> {
        None
    }
}

/// `takeip INTERFACE ADDRESS PREFIX` puts an address there and says so on the daemon's socket.
#[derive(Debug)]
pub(super) struct RecorderTranslator;

impl Boot<Recorder> for RecorderTranslator {
    fn boot(&self, _: HostId, _: &disk::Disk, _: u64) -> Recorder {
        Recorder::default()
    }
    fn script(&self, host: &ScriptView<'_>, run: &ScriptRun<'_>) -> ScriptOutcome {
        let [interface, address, prefix] = run.arguments else { return ScriptOutcome::default() };
        assert!(host.kernel.interface("eth1").is_some() && host.disk.names().count() == 0);
        let address = address.parse().expect("an address");
        let placed =
            Placed { interface: interface.clone(), address, prefix: prefix.parse().expect("a prefix") };
        let say = ScriptAction::Say(Endpoint::Unix(SOCKET.into()), b"taken".to_vec());
        let acts = match (run.name(), run.event) {
            ("10.wires", "takeip") => {
                vec![ScriptAction::InterfaceUp("eth1".into()), ScriptAction::Add(placed), say]
            }
            ("10.wires", "releaseip") => vec![ScriptAction::Drop(placed)],
            _ => Vec::new(),
        };
        ScriptOutcome { acts, ..ScriptOutcome::default() }
    }
}
