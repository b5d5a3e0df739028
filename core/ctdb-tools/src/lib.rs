//! CTDB's protocol in front of a [`Cluster`], for the stock `ctdb` tool.
//!
//! The adapter decides nothing: it answers from the machine's [`Status`], and turns commands into its
//! [`Request`](standin_cluster::Request)s. `clients` owns the links, `router` passes packets between them and to
//! other nodes, and `reports`, `commands`, `settings` and `events` make the answers.
//!
//! **This crate is internal, and promises no stability.**
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;
#[cfg(test)]
extern crate std;

mod clients;
mod commands;
mod events;
mod reports;
mod router;
mod settings;
#[cfg(test)]
mod tests;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;

use standin_base::bytes::DecodeError;
use standin_base::host;
use standin_base::machine::{
    AddressLease, Datagram, DatagramPath, Deadline, Depth, Effect, Input, LinkId, LinkInput, Machine, Outbox,
};
use standin_base::time::Instant;
use standin_cluster::{Cluster, Done, Fact, Job, Notice, Order, Status};

use self::clients::Clients;
use self::commands::Commands;
use self::router::Waiting;
use self::settings::Settings;
use standin_ctdb_wire::statistics::Counters;
use standin_ctdb_wire::types::Pnn;
use standin_ctdb_wire::wire::{DebugLevel, TimeVal};

/// The adapter's own job and request ids begin here, above the machine's and the driver's.
const FIRST_ID: u64 = 1 << 63;

type CachedStatus = Option<((u64, u64), Arc<Status>)>;
type Out<'a> = &'a mut Outbox<WithCtdbTools>;

/// A [`Cluster`] that also speaks CTDB's protocol to the stock `ctdb` tool, on unix sockets.
///
/// Its jobs, facts, orders and notices are the cluster's.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct WithCtdbTools {
    cluster: Cluster,
    /// The cluster's effects; empty between inputs.
    #[cfg_attr(feature = "serde", serde(skip))]
    effects: Outbox<Cluster>,
    clients: Clients,
    commands: Commands,
    waiting: Waiting,
    #[cfg_attr(feature = "serde", serde(default))]
    settings: Settings,
    #[cfg_attr(feature = "serde", serde(default))]
    counters: Counters,
    /// Those of the last input. Nothing depends on them.
    #[cfg_attr(feature = "serde", serde(skip))]
    tool_events: Vec<ToolEvent>,
    /// The last status, with its revision and the second in which it was taken.
    #[cfg_attr(feature = "serde", serde(default, with = "cached_status"))]
    status: CachedStatus,
    pid: u32,
    /// Microseconds from 1970 to the start of the monotonic clock.
    time_offset: i64,
}

/// Something that a tool has done, and that concerns only the driver's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ToolEvent {
    /// This node was banned, or its ban was renewed, `from` another node or by a local client.
    Banned {
        /// For how long.
        seconds: u32,
        /// The node that has sent the ban.
        from: Option<Pnn>,
    },
    /// A tunable has a new value.
    TunableSet {
        /// Its name.
        name: &'static str,
        /// Its former value.
        from: u32,
        /// Its new value.
        to: u32,
    },
    /// The log level is to change.
    LogLevelSet(DebugLevel),
    /// A client has sent an invalid frame, and was disconnected.
    ClientRefused(DecodeError),
}

impl WithCtdbTools {
    /// Wraps a cluster that has had no input yet.
    ///
    /// It listens on `socket`, on `status_socket` for clients that may only read, and on `eventd.socket` in the directory
    /// of `socket`. An empty path opens nothing. `pid` is what `ctdb getpid` prints.
    #[must_use]
    pub fn new(cluster: Cluster, socket: &str, status_socket: &str, pid: u32) -> Self {
        Self {
            cluster,
            effects: Outbox::new(),
            clients: Clients::new(socket, status_socket),
            commands: Commands::default(),
            waiting: Waiting::default(),
            settings: Settings::default(),
            counters: Counters::default(),
            tool_events: Vec::new(),
            status: None,
            pid,
            time_offset: 0,
        }
    }

    /// What tools have done during the last input.
    pub fn tool_events(&self) -> &[ToolEvent] {
        &self.tool_events
    }

    /// The cluster's status. `ctdb ip -v` sends a control for each address, so it is not computed for each.
    fn status(&mut self, now: Instant) -> Arc<Status> {
        let key = (self.cluster.status_revision(), now.since(Instant(0)).as_secs());
        self.status.take_if(|(known, _)| *known != key);
        Arc::clone(&self.status.get_or_insert_with(|| (key, Arc::new(self.cluster.status(now)))).1)
    }

    const fn time_of_day(&self, at: Instant) -> TimeVal {
        let micros = self.time_offset.saturating_add_unsigned(at.0);
        TimeVal { seconds: micros.div_euclid(1_000_000), micros: micros.rem_euclid(1_000_000) }
    }

    fn pass(&mut self, now: Instant, input: Input<'_, Cluster>) {
        self.cluster.handle(now, input, &mut self.effects);
    }

    #[inline(never)]
    fn link_input(&mut self, now: Instant, link: LinkId, input: LinkInput<'_>, out: Out<'_>) {
        if let Some(frames) = self.clients.link_input(link, &input, &mut self.tool_events, out) {
            frames.iter().for_each(|frame| self.client_frame(now, link, frame, out));
            return self.forget_connections(now);
        }
        self.pass(now, Input::Link(link, input));
    }

    /// Passes the cluster's effects on, and does what follows from them.
    fn finish(&mut self, now: Instant, out: Out<'_>) {
        loop {
            for (peer, frame) in self.cluster.take_tunneled() {
                self.peer_frame(now, peer, &frame, out);
            }
            if self.effects.is_empty() {
                break;
            }
            for effect in self.effects.take() {
                self.forward_effect(now, effect, out);
            }
            let mut datagrams = self.effects.take_datagrams();
            for Datagram { peer, bytes } in datagrams.drain(..) {
                self.counters.keepalive_sent();
                out.send_datagram(peer, bytes);
            }
            if self.effects.is_empty() {
                self.effects.restore_datagrams(datagrams);
            }
        }
        self.poll_waiting(now, out);
    }

    fn forward_effect(&mut self, now: Instant, effect: Effect<Cluster>, out: Out<'_>) {
        let effect = match effect {
            Effect::Start { what: Job::Respond(id, response), .. } if id.0 >= FIRST_ID => {
                return self.responded(now, id, response, out);
            }
            Effect::Start { job, what } => {
                if matches!(what, Job::ActivateConfig) {
                    self.commands.config_reloaded();
                }
                Effect::Start { job, what }
            }
            Effect::Listen { port, on } => Effect::Listen { port, on },
            Effect::Unlisten { port } => Effect::Unlisten { port },
            Effect::Dial { link, from, to } => Effect::Dial { link, from, to },
            Effect::Send { link, bytes } => Effect::Send { link, bytes },
            Effect::Close { link, how } => Effect::Close { link, how },
            Effect::Cancel { job } => Effect::Cancel { job },
            Effect::Notice(notice) => Effect::Notice(notice),
            Effect::Exit { status } => Effect::Exit { status },
        };
        out.push(effect);
    }
}

impl AsRef<Cluster> for WithCtdbTools {
    fn as_ref(&self) -> &Cluster {
        &self.cluster
    }
}

impl Machine for WithCtdbTools {
    type Job = Job;
    type Done = Done;
    type Fact = Fact;
    type Order = Order;
    type Notice = Notice;

    fn handle(&mut self, now: Instant, input: Input<'_, Self>, out: &mut Outbox<Self>) {
        self.tool_events.clear();
        self.clients.listen_once(out);
        match input {
            Input::Wake => self.pass(now, Input::Wake),
            // The cluster runs without these sockets too.
            Input::Port(port, _) if Clients::owns(port) => {}
            Input::Port(port, result) => self.pass(now, Input::Port(port, result)),
            Input::Link(link, input) => self.link_input(now, link, input, out),
            Input::Job(job, _) if job.0 >= FIRST_ID => {}
            Input::Job(job, done) => self.pass(now, Input::Job(job, done)),
            Input::Fact(mut fact) => {
                if let Fact::Host(fact) = &mut fact {
                    if let host::Fact::TimeOfDay { offset } = fact {
                        self.time_offset = *offset;
                    }
                    self.commands.override_link(fact);
                }
                self.pass(now, Input::Fact(fact));
            }
            Input::Order(order) => self.pass(now, Input::Order(order)),
        }
        self.finish(now, out);
    }

    fn datagrams_at(&self) -> Option<SocketAddr> {
        self.cluster.datagrams_at()
    }

    fn datagram_paths(&self) -> &[DatagramPath] {
        self.cluster.datagram_paths()
    }

    fn datagram(&mut self, now: Instant, datagram: &Datagram, out: &mut Outbox<Self>) {
        self.tool_events.clear();
        self.counters.keepalive_heard();
        self.cluster.datagram(now, datagram, &mut self.effects);
        self.finish(now, out);
    }

    fn address_lease(&self) -> Option<AddressLease> {
        self.cluster.address_lease()
    }

    /// The cluster's: it wakes for each heartbeat, which is often enough for the adapter's timeouts.
    fn next_deadline(&self) -> Option<Deadline> {
        self.cluster.next_deadline()
    }

    fn check(&self, depth: Depth) {
        assert!(self.effects.is_empty(), "the cluster's effects are passed on within the input");
        self.cluster.check(depth);
    }
}

/// The cached status by value. It may be a second old, so a restored adapter cannot compute it again.
#[cfg(feature = "serde")]
mod cached_status {
    use serde::{Deserialize as _, Deserializer, Serialize as _, Serializer};

    use super::{Arc, CachedStatus, Status};

    pub(crate) fn serialize<S: Serializer>(cached: &CachedStatus, to: S) -> Result<S::Ok, S::Error> {
        cached.as_ref().map(|(key, status)| (key, &**status)).serialize(to)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<CachedStatus, D::Error> {
        Ok(Option::<((u64, u64), Status)>::deserialize(from)?.map(|(key, status)| (key, Arc::new(status))))
    }
}
