//! A cluster in memory: a few machines, their hosts and clients, and one virtual clock. Links deliver
//! everything after 100 µs and jobs take a millisecond. Nothing is lost and nothing takes longer
//! unless a test's [`Wire`] or the test itself says so.
//!
//! The simulator is the place for bad luck. This is the place for one exact sequence of packets, and
//! for a fuzzer between the nodes.

mod cluster_host;
mod host;
mod resident;

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use standin_core::host::{Fact, Placed};
use standin_core::machine::{
    Datagram, Depth, Effect, Endpoint, Input, JobId, LinkId, LinkInput, Machine, Outbox, PortId, Why,
};
use standin_core::time::Instant;

pub use self::cluster_host::cluster_config;
pub use self::host::Host;
pub use self::resident::{HostJob, Resident};

/// Microseconds of a second.
pub const SECOND: u64 = 1_000_000;
/// How long bytes travel, and how long a job takes.
const LATENCY_US: u64 = 100;
const JOB_US: u64 = 1_000;
/// So many inputs at one instant are a loop.
const INPUTS_MAX: u32 = 20_000;
/// Where clients are: beyond all hosts.
const OUTSIDE: usize = usize::MAX;
/// The process of the first host's clients at a unix socket; other hosts' follow.
const CLIENT_PID: u32 = 1_001;
/// The time of day in the beginning.
const TODAY: i64 = 1_795_293_000_000_000;

/// What a test hears of its machines, and does to what they say to each other.
pub trait Wire<M: Resident>: Clone {
    /// How closely a machine is checked after an input that it notices nothing at.
    const CHECK: Depth;
    /// Whether datagrams pass through [`sent`](Self::sent) and arrive. Otherwise they are lost.
    const CARRIES_DATAGRAMS: bool = false;

    /// A host sends bytes to another, which may be changed; without any, nothing arrives. What is
    /// returned answers them in the other's stead.
    fn sent(&mut self, now: u64, from: usize, to: usize, bytes: &mut Vec<u8>) -> Option<Vec<u8>>;

    /// Bytes arrive at a host.
    fn arrived(&mut self, _to: usize, _bytes: &[u8]) {}

    /// A machine notices something.
    fn noticed(&mut self, now: u64, host: usize, notice: M::Notice);
}

/// A host's end of a link.
type End = (usize, LinkId);

/// What is on its way to a host.
#[derive(Clone)]
enum Due<M: Resident> {
    Wake,
    Port(PortId, Endpoint),
    Link(LinkId, LinkInput<'static>),
    Bytes(LinkId, Vec<u8>),
    Datagram(Datagram),
    Work(JobId, M::Job),
    Fact(Fact),
    Order(M::Order),
}

/// The machines, their hosts and what is on its way between them.
#[derive(Clone)]
pub struct TestCluster<M: Resident, W: Wire<M>> {
    /// Microseconds since the cluster was opened; also every host's clock.
    pub now: u64,
    /// The hosts.
    pub hosts: Vec<Host>,
    /// The machine of each host; none where the test plays the node, or where it has ended.
    pub machines: Vec<Option<M>>,
    /// What the test does between them.
    pub wire: W,
    /// How much later than the other end a dialling host hears that a link is open, in microseconds.
    pub opens_late: u64,
    ports: BTreeMap<(usize, PortId), Endpoint>,
    queue: BTreeMap<(u64, u64), (usize, Due<M>)>,
    /// Numbers what is queued, so that what is due at one instant keeps its order.
    order: u64,
    pipes: BTreeMap<End, End>,
    accepted: u64,
    lock: Option<(usize, JobId)>,
    /// What arrived where no machine reads it, packet by packet.
    heard: Vec<(End, Vec<u8>)>,
    out: Outbox<M>,
}

/// A client of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Client(LinkId);

/// The address of a host.
#[must_use]
pub fn address(host: usize) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(10, 0, 0, host as u8 + 1))
}

impl<M: Resident, W: Wire<M>> TestCluster<M, W> {
    /// Without hosts yet.
    pub fn new(wire: W) -> Self {
        Self {
            now: 0,
            hosts: Vec::new(),
            machines: Vec::new(),
            wire,
            opens_late: 0,
            ports: BTreeMap::new(),
            queue: BTreeMap::new(),
            order: 0,
            pipes: BTreeMap::new(),
            accepted: 1,
            lock: None,
            heard: Vec::new(),
            out: Outbox::new(),
        }
    }

    /// A host with these files, whose machine starts now.
    pub fn add(&mut self, machine: M, files: &[(&str, &str)]) {
        let host = self.hosts.len();
        self.hosts.push(Host::new(files));
        self.machines.push(Some(machine));
        self.post(0, host, Due::Wake);
        let up = |name: &str, index| Fact::Interface { name: name.into(), index, up: true };
        let own = Placed { interface: "eth0".into(), address: address(host), prefix: 24 };
        // The first node is the oldest: it leads where there is no lock.
        let today = Fact::TimeOfDay { offset: TODAY + host as i64 };
        for fact in [today, up("eth0", 1), up("eth1", 2), up("lo", 3), Fact::Appeared(own)] {
            self.fact(host, fact);
        }
    }

    /// A host that the test plays, with one port.
    pub fn add_scripted(&mut self, port: PortId, number: u16) {
        self.ports
            .insert((self.hosts.len(), port), Endpoint::Tcp((address(self.hosts.len()), number).into()));
        self.hosts.push(Host::default());
        self.machines.push(None);
    }

    /// A host observes something.
    pub fn fact(&mut self, host: usize, fact: Fact) {
        self.post(0, host, Due::Fact(fact));
    }

    /// Gives a machine one of its own facts, at once.
    pub fn observe(&mut self, host: usize, fact: M::Fact) {
        self.feed(host, Input::Fact(fact));
    }

    /// The operator's side speaks.
    pub fn order(&mut self, host: usize, order: M::Order) {
        self.post(0, host, Due::Order(order));
    }

    /// Sends a datagram to a host.
    pub fn datagram(&mut self, host: usize, datagram: Datagram) {
        self.post(LATENCY_US, host, Due::Datagram(datagram));
    }

    /// The port of a unix socket on which a host listens.
    pub fn unix_port(&self, host: usize, path: &str) -> Option<PortId> {
        let socket = Endpoint::Unix(path.into());
        self.ports.iter().find(|((at, _), on)| *at == host && **on == socket).map(|((_, port), _)| *port)
    }

    /// A client connects to a port of a host.
    pub fn client(&mut self, host: usize, port: PortId) -> Client {
        let link = LinkId(self.accepted + 1);
        self.connect((OUTSIDE, link), host, port);
        Client(link)
    }

    /// Whether a client is still heard.
    pub fn is_open(&self, client: Client) -> bool {
        self.pipes.contains_key(&(OUTSIDE, client.0))
    }

    /// A client says something.
    pub fn write(&mut self, client: Client, bytes: &[u8]) {
        if let Some(&(host, link)) = self.pipes.get(&(OUTSIDE, client.0)) {
            self.post(LATENCY_US, host, Due::Bytes(link, bytes.to_vec()));
        }
    }

    /// A client goes.
    pub fn hang_up(&mut self, client: Client) {
        self.close((OUTSIDE, client.0));
    }

    /// What a client was told, packet by packet.
    pub fn told(&self, client: Client) -> impl Iterator<Item = &[u8]> {
        let end = (OUTSIDE, client.0);
        self.heard.iter().filter(move |(at, _)| *at == end).map(|(_, bytes)| &bytes[..])
    }

    /// Takes what a client was told since the last time.
    pub fn take_told(&mut self, client: Client) -> Vec<u8> {
        let told = self.told(client).collect::<Vec<_>>().concat();
        self.heard.retain(|(at, _)| *at != (OUTSIDE, client.0));
        told
    }

    /// Takes what a host that the test plays was sent since the last time, packet by packet.
    pub fn take_heard(&mut self, host: usize) -> Vec<Vec<u8>> {
        self.heard.extract_if(.., |(at, _)| at.0 == host).map(|(_, bytes)| bytes).collect()
    }

    /// A host that the test plays dials another's port.
    pub fn dial_as(&mut self, from: usize, to: usize, port: PortId) {
        let link = LinkId(self.accepted + 1);
        self.connect((from, link), to, port);
    }

    /// Bytes that a host never sent, on every stream that it opened to another, or that the other
    /// opened to it. Says whether there is one.
    pub fn speak_as(&mut self, from: usize, to: usize, dialled: bool, bytes: &[u8]) -> bool {
        let streams = self.pipes.iter().filter(|(here, there)| here.0 == from && there.0 == to);
        let links: Vec<LinkId> = streams
            .filter(|(here, _)| here.1.0.is_multiple_of(2) == dialled)
            .map(|(_, there)| there.1)
            .collect();
        for &link in &links {
            self.post(LATENCY_US, to, Due::Bytes(link, bytes.to_vec()));
        }
        !links.is_empty()
    }

    /// Every stream between two breaks.
    pub fn cut(&mut self, one: usize, other: usize) {
        let between = self.pipes.iter().filter(|(here, there)| here.0 == one && there.0 == other);
        let ends: Vec<End> = between.flat_map(|(here, there)| [*here, *there]).collect();
        ends.into_iter().for_each(|end| self.closed(end, Why::Reset));
    }

    /// Goes on for so many microseconds.
    pub fn run(&mut self, us: u64) {
        let end = self.now + us;
        let (mut at, mut inputs) = (self.now, 0);
        while let Some(next) = self.next().filter(|&next| next <= end) {
            self.now = self.now.max(next);
            inputs = if self.now == at { inputs + 1 } else { 0 };
            at = self.now;
            assert!(inputs < INPUTS_MAX, "something goes round in circles at {at} us");
            self.step();
        }
        self.now = end;
    }

    fn next(&self) -> Option<u64> {
        let queued = self.queue.first_key_value().map(|(&(at, _), _)| at);
        let wakes = self.machines.iter().flatten().filter_map(Machine::next_deadline);
        wakes.map(|wake| wake.at.0).chain(queued).min()
    }

    /// The earliest thing happens: what is queued before what is due at the same time.
    fn step(&mut self) {
        if let Some(first) = self.queue.first_entry().filter(|first| first.key().0 <= self.now) {
            let (host, due) = first.remove();
            return self.deliver(host, due);
        }
        let due = |machine: &Option<M>| {
            machine.as_ref().and_then(Machine::next_deadline).filter(|next| next.at.0 <= self.now)
        };
        let host = self.machines.iter().position(|machine| due(machine).is_some()).expect("a machine is due");
        self.feed(host, Input::Wake);
        let still = self.machines[host].as_ref().and_then(Machine::next_deadline);
        if let Some(still) = still.filter(|next| next.at.0 <= self.now) {
            panic!("host {host} spins: {}", still.why);
        }
    }

    fn post(&mut self, delay: u64, host: usize, due: Due<M>) {
        self.order += 1;
        self.queue.insert((self.now + delay, self.order), (host, due));
    }

    fn deliver(&mut self, host: usize, due: Due<M>) {
        match due {
            Due::Wake => self.feed(host, Input::Wake),
            Due::Port(port, endpoint) => self.feed(host, Input::Port(port, Ok(endpoint))),
            Due::Fact(fact) => self.feed(host, Input::Fact(M::Job::fact(fact))),
            Due::Datagram(datagram) => {
                self.turn(host, |machine, now, out| machine.datagram(now, &datagram, out));
            }
            Due::Order(order) => self.feed(host, Input::Order(order)),
            Due::Work(job, work) => self.work(host, job, work),
            // Nothing is heard of a link that this end has closed.
            Due::Link(link, _) | Due::Bytes(link, _) if !self.pipes.contains_key(&(host, link)) => {}
            Due::Link(link, input) => {
                if matches!(input, LinkInput::Closed(_)) {
                    self.pipes.remove(&(host, link));
                }
                self.feed(host, Input::Link(link, input));
            }
            Due::Bytes(link, bytes) => {
                if host != OUTSIDE {
                    self.wire.arrived(host, &bytes);
                }
                match self.machines.get(host) {
                    Some(Some(_)) => self.feed(host, Input::Link(link, LinkInput::Bytes(&bytes))),
                    _ => self.heard.push(((host, link), bytes)),
                }
            }
        }
    }

    fn feed(&mut self, host: usize, input: Input<'_, M>) {
        self.turn(host, |machine, now, out| machine.handle(now, input, out));
    }

    fn turn(&mut self, host: usize, give: impl FnOnce(&mut M, Instant, &mut Outbox<M>)) {
        let Some(Some(machine)) = self.machines.get_mut(host) else { return };
        give(machine, Instant(self.now), &mut self.out);
        let socket = machine.datagrams_at();
        let effects = self.out.take();
        let noticed = effects.iter().any(|effect| matches!(effect, Effect::Notice(_)));
        machine.check(if noticed { Depth::Whole } else { W::CHECK });
        for effect in effects {
            self.carry_out(host, effect);
        }
        for Datagram { peer, mut bytes } in self.out.take_datagrams() {
            let to = (0..self.hosts.len()).find(|to| address(*to) == peer.ip());
            let Some((to, socket)) = to.zip(socket).filter(|_| W::CARRIES_DATAGRAMS) else { continue };
            self.wire.sent(self.now, host, to, &mut bytes);
            if !bytes.is_empty() {
                self.datagram(to, Datagram { peer: socket, bytes });
            }
        }
    }

    fn carry_out(&mut self, host: usize, effect: Effect<M>) {
        match effect {
            Effect::Listen { port, on } => {
                self.ports.insert((host, port), on.clone());
                self.post(0, host, Due::Port(port, on));
            }
            Effect::Unlisten { port } => drop(self.ports.remove(&(host, port))),
            Effect::Dial { link, to, .. } => self.dial((host, link), to),
            Effect::Send { link, bytes } => self.send((host, link), bytes),
            Effect::Close { link, .. } => self.close((host, link)),
            Effect::Start { job, what } => {
                let delay = if what.changes_address() { self.hosts[host].address_delay_us } else { 0 };
                self.post(JOB_US + delay, host, Due::Work(job, what));
            }
            Effect::Cancel { job } => {
                self.lock.take_if(|held| *held == (host, job));
                let is_it = |due: &Due<M>| matches!(due, Due::Work(held, _) if *held == job);
                self.queue.retain(|_, (at, due)| !(*at == host && is_it(due)));
            }
            Effect::Notice(notice) => self.wire.noticed(self.now, host, notice),
            Effect::Exit { .. } => {
                let ends: Vec<_> = self.pipes.keys().filter(|end| end.0 == host).copied().collect();
                ends.into_iter().for_each(|end| self.close(end));
                self.machines[host] = None;
                self.ports.retain(|(at, _), _| *at != host);
            }
        }
    }

    fn dial(&mut self, from: End, to: SocketAddr) {
        let is_it = |at: usize, on: &Endpoint| {
            address(at) == to.ip() && matches!(on, Endpoint::Tcp(on) if on.port() == to.port())
        };
        let port = self.ports.iter().find(|((at, _), on)| is_it(*at, on)).map(|(port, _)| *port);
        if let Some((there, port)) = port {
            return self.connect(from, there, port);
        }
        // Until it is closed, the link leads nowhere but back.
        self.pipes.insert(from, from);
        self.closed(from, Why::Refused);
    }

    /// A link from one end to a port of a host, open at both ends after its latency.
    fn connect(&mut self, from: End, to: usize, port: PortId) {
        let other = (to, LinkId(self.accepted));
        self.accepted += 2;
        self.pipes.insert(from, other);
        self.pipes.insert(other, from);
        let end = |host: usize, number| match self.ports.get(&(to, port)) {
            Some(Endpoint::Unix(_)) => Endpoint::Unix("".into()),
            _ if host == OUTSIDE => Endpoint::Tcp(SocketAddr::new([10, 9, 0, 1].into(), number)),
            _ => Endpoint::Tcp(SocketAddr::new(address(host), number)),
        };
        let (here, there) = (end(from.0, 40_000), end(to, 4_379));
        let peer_pid = matches!(here, Endpoint::Unix(_)).then_some(CLIENT_PID + to as u32);
        let accepted = LinkInput::Accepted { port, from: here.clone(), local: there, peer_pid };
        let opened = Due::Link(from.1, LinkInput::Opened { local: here });
        self.post(LATENCY_US + self.opens_late, from.0, opened);
        self.post(LATENCY_US, to, Due::Link(other.1, accepted));
    }

    fn send(&mut self, from: End, mut bytes: Vec<u8>) {
        let Some(&(to, link)) = self.pipes.get(&from) else { return };
        if to != OUTSIDE
            && let Some(answer) = self.wire.sent(self.now, from.0, to, &mut bytes)
        {
            self.speak_as(to, from.0, true, &answer);
        }
        if !bytes.is_empty() {
            self.post(LATENCY_US, to, Due::Bytes(link, bytes));
        }
    }

    fn close(&mut self, end: End) {
        if let Some(other) = self.pipes.remove(&end) {
            self.closed(other, Why::Eof);
        }
    }

    /// An end will learn that its link is no more.
    fn closed(&mut self, end: End, why: Why) {
        self.post(LATENCY_US, end.0, Due::Link(end.1, LinkInput::Closed(why)));
    }

    /// A job's time is over.
    fn work(&mut self, host: usize, job: JobId, work: M::Job) {
        let is_free = self.lock.is_none();
        if work.takes_lock() {
            self.lock.get_or_insert((host, job));
        }
        let (fact, done) = work.perform(&mut self.hosts[host], is_free);
        if let Some(fact) = fact {
            self.feed(host, Input::Fact(fact));
        }
        self.feed(host, Input::Job(job, done));
    }

    /// Looks into every machine.
    pub fn check(&self) {
        self.machines.iter().flatten().for_each(|machine| machine.check(Depth::Whole));
    }
}

impl<M: Resident, W: Wire<M>> fmt::Debug for TestCluster<M, W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a cluster of {} at {} us", self.hosts.len(), self.now)
    }
}
