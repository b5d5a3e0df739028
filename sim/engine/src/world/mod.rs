//! The world: hosts, networks and their faults. It knows no protocol.
//!
//! A discrete-event simulation: [`World::advance`] takes the next event, hands it to the
//! machine it concerns, executes that machine's effects, and asks for its next deadline.
//! Order is (time, sequence); nothing here reads a clock, and every draw comes from the seed.

pub mod availability;
mod clones;
pub mod datagrams;
pub mod disk;
mod dispatch;
mod endpoint;
pub mod fault;
mod fault_injection;
#[doc(hidden, alias = "internal")]
pub mod firewall;
mod frames;
mod guard;
mod health;
pub mod host;
#[doc(hidden, alias = "internal")]
pub mod host_model;
mod idle_faults;
pub mod ids;
pub mod input_log;
#[doc(hidden, alias = "internal")]
pub mod input_text;
mod jobs;
pub(crate) mod kept_messages;
pub mod kernel;
mod lifetimes;
mod link_map;
pub mod lock;
mod manual_addresses;
pub(crate) mod messages;
pub mod neighbour_table;
pub mod network;
pub(crate) mod notes;
mod packet_fence;
pub mod schedule;
pub mod scripted_connection;
pub mod scripts;
mod supervisor;
mod tap;
mod tcp;
pub mod time;
pub(crate) mod tracing_events;

use std::fmt::Debug;
use std::net::IpAddr;
use std::rc::Rc;

use prefetch_index::prefetch_index;
use rustc_hash::FxHashMap;
use standin_base::host::{Done, Fact, Job, Placed};
use standin_base::machine::{Deadline, JobId, Machine, Outbox};
use standin_base::rng::Rng;
use standin_base::time::Duration;

use self::endpoint::{ConnId, EndRef, Side};
use self::host::{Host, QueuedInput};
use self::ids::{HostId, Net};
use self::input_text::{Envelope, Payload};
use self::network::Network;
use self::schedule::Schedule;
use self::scripted_connection::ScriptedConnection;
use self::tcp::{Conns, Piece};
use self::time::Moment;

/// How a protocol's machine fits a simulated host: how one starts, and which jobs, answers and facts of
/// the host its own stand for.
#[expect(unused_variables, reason = "defaults name what they are given")]
pub trait Translator<M: Machine>: Debug {
    /// A machine for a daemon that starts on `host` now, configured by what its disk holds.
    fn boot(&self, host: HostId, disk: &disk::Disk, seed: u64) -> M;
    /// A daemon ends, with its host's power or without: what it has left on the disk other than by its jobs.
    fn ended(&self, machine: &M, disk: &mut disk::Disk, lost_power: bool) {}
    /// A machine's job as the host understands it.
    fn job(&self, job: M::Job) -> Job;
    /// What a job does to a log on the disk, if it is such a one; [`job`](Self::job) is not asked then.
    fn disk_job(&self, job: &M::Job) -> Option<disk::DiskJob> {
        None
    }
    /// A host's answer as the machine understands it.
    fn done(&self, done: Done) -> M::Done;
    /// What an event script does on a host where nothing is wrong with it: asked when it starts,
    /// done when it ends.
    fn script(&self, host: &scripts::ScriptView<'_>, run: &scripts::ScriptRun<'_>) -> scripts::ScriptOutcome {
        scripts::ScriptOutcome::default()
    }
    /// A host's observation, if the machine has a word for it. Among them is that the clock jumped
    /// ([`Fact::Woke`]), which a machine with leases or timeouts has to know.
    fn fact(&self, fact: Fact) -> Option<M::Fact>;
    /// What bytes on a stream say, for a person who reads a trace of inputs.
    fn describe_bytes(&self, bytes: &[u8]) -> String {
        input_log::hexadecimal(bytes)
    }
    /// The same for any part of an input or effect.
    #[doc(hidden, alias = "internal")]
    fn describe_payload(&self, payload: Payload<'_, M>) -> String {
        match payload {
            Payload::Bytes(bytes) => self.describe_bytes(bytes),
            Payload::Job(job) => format!("{job:?}"),
            Payload::Done(done) => format!("{done:?}"),
            Payload::Fact(fact) => format!("{fact:?}"),
            Payload::Order(order) => format!("{order:?}"),
        }
    }
    /// What a page needs to know of a message beyond its words.
    #[doc(hidden, alias = "internal")]
    fn envelope(&self, bytes: &[u8]) -> Envelope {
        Envelope::default()
    }
}

/// A [`Translator`] for a machine whose jobs, answers and facts are the host's own: it only starts them.
#[expect(unused_variables, reason = "defaults name what they are given")]
pub trait Boot<M: Machine>: Debug {
    /// See [`Translator::boot`].
    fn boot(&self, host: HostId, disk: &disk::Disk, seed: u64) -> M;
    /// See [`Translator::ended`].
    fn ended(&self, machine: &M, disk: &mut disk::Disk, lost_power: bool) {}
    /// See [`Translator::describe_bytes`].
    fn describe_bytes(&self, bytes: &[u8]) -> String {
        input_log::hexadecimal(bytes)
    }
    /// The same for an order.
    #[doc(hidden, alias = "internal")]
    fn describe_order(&self, order: &M::Order) -> String {
        format!("{order:?}")
    }
    /// See [`Translator::envelope`].
    #[doc(hidden, alias = "internal")]
    fn envelope(&self, bytes: &[u8]) -> Envelope {
        Envelope::default()
    }
    /// See [`Translator::script`].
    fn script(&self, host: &scripts::ScriptView<'_>, run: &scripts::ScriptRun<'_>) -> scripts::ScriptOutcome {
        scripts::ScriptOutcome::default()
    }
}

impl<M: Machine<Job = Job, Done = Done, Fact = Fact>, B: Boot<M>> Translator<M> for B {
    fn boot(&self, host: HostId, disk: &disk::Disk, seed: u64) -> M {
        Boot::boot(self, host, disk, seed)
    }
    fn ended(&self, machine: &M, disk: &mut disk::Disk, lost_power: bool) {
        Boot::ended(self, machine, disk, lost_power);
    }
    fn job(&self, job: Job) -> Job {
        job
    }
    fn done(&self, done: Done) -> Done {
        done
    }
    fn script(&self, host: &scripts::ScriptView<'_>, run: &scripts::ScriptRun<'_>) -> scripts::ScriptOutcome {
        Boot::script(self, host, run)
    }
    fn fact(&self, fact: Fact) -> Option<Fact> {
        Some(fact)
    }
    fn describe_bytes(&self, bytes: &[u8]) -> String {
        Boot::describe_bytes(self, bytes)
    }
    fn envelope(&self, bytes: &[u8]) -> Envelope {
        Boot::envelope(self, bytes)
    }
    fn describe_payload(&self, payload: Payload<'_, M>) -> String {
        match payload {
            Payload::Bytes(bytes) => Boot::describe_bytes(self, bytes),
            Payload::Job(job) => input_text::host_job(job),
            Payload::Done(done) => input_text::host_done(done),
            Payload::Fact(fact) => input_text::host_fact(fact),
            Payload::Order(order) => self.describe_order(order),
        }
    }
}

/// What the world reports to [`Run`](crate::run::Run), in order.
#[derive(Clone, Debug)]
pub enum News<M: Machine> {
    /// A machine noticed something.
    Notice(HostId, M::Notice),
    /// A daemon was started.
    Started(HostId),
    /// A daemon ended by itself with this status.
    Exited(HostId, u8),
    /// A machine was due again right after its wake: it spins.
    Spins(HostId, Deadline),
    /// Forged bytes were put on the stream between these two, or it was cut.
    Meddled(HostId, HostId),
    /// Power, a process, a clock or a network changed.
    Changed,
}

/// Counts of a whole run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Counts {
    /// Inputs handled by machines: the *events* of every figure.
    pub events: u64,
    /// Of these, wakes.
    pub wakes: u64,
    /// Of these, bytes arriving on a link.
    pub segments: u64,
    /// Bytes in them.
    pub bytes: u64,
    /// The most inputs that waited for one process at any time.
    pub waiting_max: u64,
    /// The most connections at any time.
    pub connections_max: u64,
}

/// A scheduled event.
#[derive(Clone, Debug)]
enum Event {
    Wake { host: HostId, life: u32, serial: u32 },
    Arrive { conn: ConnId, to: Side, piece: Piece, again: bool },
    Syn { conn: ConnId, tries: u32 },
    SynArrives { conn: ConnId },
    SynAck { conn: ConnId },
    Reset { conn: ConnId, to: Side, why: standin_base::machine::Why },
    Retransmit { end: EndRef, serial: u32 },
    Idle { end: EndRef, probes: u32 },
    Inbox { host: HostId, life: u32 },
    Job { host: HostId, life: u32, job: JobId, work: Box<jobs::Work> },
    LockTimeout,
    Prober,
    InterfaceReturns { host: HostId, net: Net },
    FlapToggles { serial: u32 },
    Datagram(Box<datagrams::InFlight>),
    Frame(Box<frames::Frame>),
    Guard { host: HostId, serial: u32 },
    Kernel { host: HostId },
    Renewal { host: HostId },
    Model,
    Restart { host: HostId, life: u32 },
}

/// How far off a host's time of day may be.
const SKEW_MAX: Duration = Duration::from_millis(500);

/// Random streams of the world's seed: a draw from one leaves the others as they are.
#[repr(u64)]
enum Stream {
    Latency = 1,
    Loss = 2,
    Effort = 3,
    Chance = 4,
    Skew = 5,
    Scripts = 6,
    Prober = 7,
    Datagrams = 8,
    Guards = 9,
    Frames = 10,
    Announcements = 11,
}

/// Simulated hosts, their daemons and the networks between them.
///
/// Add all hosts, [`start`](Self::start) daemons, then in turn [`advance`](Self::advance) to a time,
/// take the [`news`](Self::news) and [`inject`](Self::inject) faults. [`Run`](crate::run::Run) does so.
///
/// Time passes in `advance` alone. It is a [`Moment`]; a daemon is told its own host's clock, which
/// may run fast or slow, and jump.
#[derive(Clone, Debug)]
pub struct World<M: Machine> {
    /// What happened and was not read yet. The caller of [`advance`](Self::advance) empties it.
    pub news: Vec<News<M>>,
    /// Counts so far.
    pub counts: Counts,
    now: Moment,
    seed: u64,
    translator: Rc<dyn Translator<M>>,
    model: Option<Rc<dyn host_model::HostModel<M>>>,
    tap: tap::Tap<M>,
    schedule: Schedule<Event>,
    hosts: Vec<Host<M>>,
    /// The first so many hosts run daemons.
    members: u32,
    stranger: Option<HostId>,
    network: Network,
    conns: Conns,
    scripted: Vec<ScriptedConnection>,
    prober: availability::prober::Prober,
    locks: lock::Locks,
    flaps: Vec<fault_injection::Flapping>,
    /// Addresses that were added by hand and are still there.
    added_by_hand: Vec<(HostId, Placed)>,
    clones: Vec<clones::Cloned>,
    outbox: Outbox<M>,
    /// Grows with every change of power, kernels or cuts; connections work out their paths anew then.
    topology: u64,
    /// Which host has an address, for those looked up in this topology.
    homes: (u64, FxHashMap<IpAddr, Option<HostId>>),
    next_serial: u32,
    next_port: u16,
    effort: Rng,
    /// Without it, announcements draw from `effort`.
    announcements: Option<Rng>,
    chance: Rng,
    skew: Rng,
    scripts: Rng,
    datagrams: Rng,
    guards: Rng,
    frames: Rng,
    /// From when on inputs and effects are written down.
    log_from: Moment,
    /// Whether one cable connects each host to both networks.
    #[doc(hidden, alias = "internal")]
    pub one_cable: bool,
    /// Whether `advance` returns when a write to a disk begins.
    pub(crate) stops_at_writes: bool,
    /// The write that it has stopped at: its host, and how long it takes. The caller takes it.
    pub(crate) write_begun: Option<(HostId, Duration)>,
    /// How long a sync of a log takes, at least and at most.
    pub(crate) sync_time: (Duration, Duration),
    /// The longest time between two TCP retransmissions.
    pub(crate) retransmit_max: Duration,
    /// After this much silence an accepted connection is probed, and after as long again closed. None: the system's default.
    #[doc(hidden, alias = "internal")]
    pub accepted_idle_max: Option<Duration>,
    /// How long after it has exited with an error a daemon is started again.
    pub(crate) restarts_after: Option<Duration>,
    pub(crate) notes: notes::Notes<M>,
    /// Whether the machines' `tracing` events go into the log.
    pub(crate) captures_tracing: bool,
    log: Vec<input_log::LoggedStep>,
    /// Takes the place of the log while a page is made.
    messages: Option<Rc<std::cell::RefCell<messages::Messages>>>,
}

impl<M: Machine> World<M> {
    /// An empty world.
    #[must_use]
    pub fn new(seed: u64, translator: Rc<dyn Translator<M>>) -> Self {
        let stream = |stream: Stream| Rng::new(seed, stream as u64);
        Self {
            news: Vec::new(),
            counts: Counts::default(),
            now: Moment::START,
            seed,
            translator,
            model: None,
            tap: tap::Tap::default(),
            schedule: Schedule::new(),
            hosts: Vec::new(),
            members: 0,
            stranger: None,
            network: Network::new(stream(Stream::Latency), stream(Stream::Loss)),
            conns: Conns::default(),
            scripted: Vec::new(),
            prober: availability::prober::Prober::new(stream(Stream::Prober).bits()),
            locks: lock::Locks::new(),
            flaps: Vec::new(),
            added_by_hand: Vec::new(),
            clones: Vec::new(),
            outbox: Outbox::new(),
            topology: 0,
            homes: (0, FxHashMap::default()),
            next_serial: 0,
            next_port: 32_768,
            effort: stream(Stream::Effort),
            announcements: None,
            chance: stream(Stream::Chance),
            skew: stream(Stream::Skew),
            scripts: stream(Stream::Scripts),
            datagrams: stream(Stream::Datagrams),
            guards: stream(Stream::Guards),
            frames: stream(Stream::Frames),
            log_from: Moment::NEVER,
            one_cable: false,
            stops_at_writes: false,
            write_begun: None,
            sync_time: jobs::WRITE,
            retransmit_max: tcp::RTO_MAX,
            accepted_idle_max: None,
            restarts_after: None,
            notes: notes::Notes::new(),
            captures_tracing: false,
            log: Vec::new(),
            messages: None,
        }
    }

    /// Adds a powered computer that may run a daemon. All hosts are added before anything
    /// runs, members first.
    ///
    /// # Panics
    /// If the stranger was added before.
    pub fn add_member(&mut self, kernel: kernel::Kernel) -> HostId {
        assert!(self.stranger.is_none(), "members come first");
        self.members += 1;
        self.add_host(kernel)
    }

    /// Adds the computer that is no member: foreign connections come from it, and clients' questions.
    pub fn add_stranger(&mut self, kernel: kernel::Kernel) -> HostId {
        let host = self.add_host(kernel);
        self.stranger = Some(host);
        host
    }

    fn add_host(&mut self, kernel: kernel::Kernel) -> HostId {
        self.network.add_host();
        let skew = self.skew.below(2 * SKEW_MAX.0 + 1).cast_signed() - SKEW_MAX.0.cast_signed();
        self.hosts.push(Host::new(kernel, skew));
        self.topology += 1;
        HostId(self.hosts.len() as u32 - 1)
    }

    /// All hosts show the same time of day from now on, as hosts on one machine do; before anything
    /// runs.
    pub fn agree_on_time(&mut self) {
        self.hosts.iter_mut().for_each(|host| host.skew = 0);
    }

    /// The hosts have only an interface on the public network, which faults of the private one strike too.
    #[doc(hidden, alias = "internal")]
    pub const fn share_one_network(&mut self) {
        self.network.is_shared = true;
    }

    /// The hosts that may run a daemon.
    pub fn members(&self) -> impl Iterator<Item = HostId> + use<M> {
        (0..self.members).map(HostId)
    }

    /// The time.
    #[must_use]
    pub const fn now(&self) -> Moment {
        self.now
    }

    /// A host, to look at.
    ///
    /// # Panics
    /// If there is no such host.
    #[must_use]
    pub fn host(&self, host: HostId) -> &Host<M> {
        &self.hosts[host.index()]
    }

    /// A host's disk, for the operator to edit.
    pub fn disk(&mut self, host: HostId) -> &mut disk::Disk {
        &mut self.hosts[host.index()].disk
    }

    /// A host's event scripts, to install or change.
    pub fn scripts(&mut self, host: HostId) -> &mut scripts::Scripts {
        &mut self.hosts[host.index()].scripts
    }

    /// How many hosts there are.
    #[must_use]
    pub const fn host_count(&self) -> usize {
        self.hosts.len()
    }

    /// The networks, to look at.
    #[must_use]
    pub const fn network(&self) -> &Network {
        &self.network
    }

    /// The locks on shared storage, to look at.
    #[must_use]
    pub const fn locks(&self) -> &lock::Locks {
        &self.locks
    }

    /// Connections open, opening or half open.
    #[must_use]
    pub fn connections(&self) -> usize {
        self.conns.len()
    }

    /// Gives an order to a host's daemon, if it runs.
    pub fn order(&mut self, host: HostId, order: M::Order) {
        self.deliver(host, QueuedInput::Order(Box::new(order)));
    }

    /// Runs events up to `until`, or until there is news. True if there is.
    ///
    /// # Panics
    /// If a machine's self-check fails.
    pub fn advance(&mut self, until: Moment) -> bool {
        self.advance_within(until, u64::MAX)
    }

    /// A copy for a checker's experiment, which nobody observes.
    #[doc(hidden, alias = "internal")]
    #[must_use]
    pub fn scratch_copy(&self) -> Self {
        let mut copy = self.clone();
        (copy.stops_at_writes, copy.write_begun, copy.log_from) = (false, None, Moment::NEVER);
        copy
    }

    /// From here on delays, losses and torn files are drawn from another seed.
    pub(crate) fn reseed(&mut self, seed: u64) {
        let stream = |stream: Stream| Rng::new(seed, stream as u64);
        (self.network.latency, self.network.loss) = (stream(Stream::Latency), stream(Stream::Loss));
        [self.effort, self.chance, self.scripts, self.datagrams, self.guards] =
            [Stream::Effort, Stream::Chance, Stream::Scripts, Stream::Datagrams, Stream::Guards].map(stream);
        self.frames = stream(Stream::Frames);
        self.announcements = self.announcements.take().map(|_| stream(Stream::Announcements));
        self.seed = seed;
    }

    /// Gives the durations of announcements a stream of their own, so that one more of them changes no other delay.
    #[doc(hidden, alias = "internal")]
    pub fn separate_announcements(&mut self) {
        self.announcements = Some(Rng::new(self.seed, Stream::Announcements as u64));
    }

    /// [`advance`](Self::advance), which also returns true once the run has had so many inputs.
    #[inline(never)]
    pub(crate) fn advance_within(&mut self, until: Moment, inputs: u64) -> bool {
        while self.news.is_empty() && self.counts.events < inputs && self.write_begun.is_none() {
            let Some((at, event)) = self.schedule.pop_until(until) else {
                self.now = until;
                return false;
            };
            self.now = at;
            self.fetch_ahead();
            self.happen(event);
        }
        true
    }

    /// Prefetches the memory that the next event needs: a large cluster does not fit the processor's
    /// caches. It changes nothing but speed.
    #[inline]
    fn fetch_ahead(&self) {
        if let Some(Event::Arrive { conn, piece: Piece::Bytes(bytes), .. }) = self.schedule.ahead() {
            prefetch_index(bytes, 0);
            self.conns.fetch(*conn);
        }
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Arrive { conn, to, piece, again } => self.tcp_arrives(conn, to, piece, again),
            Event::Wake { host, life, serial } => self.wake(host, life, serial),
            Event::Syn { conn, tries } => self.tcp_syn(conn, tries),
            Event::SynArrives { conn } => self.tcp_syn_arrives(conn),
            Event::SynAck { conn } => self.tcp_syn_ack(conn),
            Event::Reset { conn, to, why } => self.tcp_reset(conn, to, why),
            Event::Retransmit { end, serial } => self.tcp_retransmit(end, serial),
            Event::Idle { end, probes } => self.tcp_idle(end, probes),
            Event::Inbox { host, life } => self.drain_inbox(host, life),
            Event::Job { host, life, job, work } => self.finish_job(host, life, job, *work),
            Event::LockTimeout => self.lock_timeout(),
            Event::Prober => self.prober_due(),
            Event::InterfaceReturns { host, net } => self.interface_returns(host, net),
            Event::FlapToggles { serial } => self.toggle_flap(serial),
            Event::Datagram(flight) => self.datagram_arrives(flight),
            Event::Frame(frame) => self.frame_arrives(*frame),
            Event::Guard { host, serial } => self.guard_due(host, serial),
            Event::Kernel { host } => self.kernel_due(host),
            Event::Renewal { host } => self.renewal_due(host),
            Event::Restart { host, life } => self.restart_due(host, life),
            Event::Model => self.model.clone().into_iter().for_each(|model| model.wake(self)),
        }
    }

    /// Power, an interface or a cut changed: streams and clients work out their paths anew, and
    /// checkers look.
    fn changed(&mut self) {
        self.topology += 1;
        self.news.push(News::Changed);
        self.prober_changed();
    }
}

#[cfg(test)]
mod tests;
