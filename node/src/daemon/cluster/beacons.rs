//! Carries beacons between the machine and the clients' links.
//!
//! Anybody on a link can send them, so the kernel sorts them into two queues: one for this cluster's nodes, and one for all
//! other senders. Each is read at a limited rate, one small batch at a time, and the kernel drops what does not fit.
//!
//! Filters in the kernel drop frames without the magic number, for other hosts or of another VLAN.
//! The machine gets at most 16 frames at a time, between its other inputs.
//!
//! | queue | senders | read at most |
//! |---|---|---|
//! | nodes | a node's hardware address; or whoever names a node that has been silent for 3 s | 2,400 frames a second, and 100 more for each interface |
//! | others | all others, including other clusters | 128 KiB a second |
//!
//! So a flood from other hardware addresses does not hide a partner that is being heard. It can hide another cluster,
//! and it shortens the time that the flight recorder covers.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};

use standin_cluster::{Beacon, Fact};
use standin_core::host;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::watch;
use tokio::task::spawn_local;

use crate::net::neighbours::beacon_socket::{BeaconSocket, Frame, Senders, suffix};

/// The most frames in one fact. A heartbeat may have to wait for that.
const BATCH: usize = 16;
/// The rate of the nodes' frames: 30 of the largest rounds, and a pair's notice on each interface.
const NODE_FRAMES_PER_SECOND: u32 = 2_400;
const NODE_FRAMES_PER_INTERFACE: u32 = 100;
/// The rate of other senders' frames, each of which counts as [`FRAME_OVERHEAD`] bytes longer.
const OTHER_BYTES_PER_SECOND: u32 = 128 << 10;
const FRAME_OVERHEAD: u32 = 64;
/// A queue may be read ahead of its rate by this much.
const BURST: Duration = Duration::from_secs(1);
/// The least that a frame takes of the size that was requested for its queue.
const QUEUED_FRAME_BYTES: usize = 256;
/// A node's hardware address is forgotten after this silence.
const MAC_EXPIRY: Duration = Duration::from_secs(3);
/// The least time between two changes of the filters that frames cause.
const REFILTER_EVERY: Duration = Duration::from_millis(250);

/// The host's side of the machine's jobs and facts about beacons.
pub(super) struct Beacons {
    facts: UnboundedSender<Fact>,
    /// The index of each interface, exactly as the machine knows it.
    indexes: BTreeMap<String, u32>,
    /// The requested interfaces, as last reported. One that does not exist counts as usable, so that the machine listens
    /// there from its first moment.
    requested: BTreeMap<String, Result<(), String>>,
    /// Opened at the first request, and kept: closing a packet socket blocks.
    sockets: Option<Rc<Sockets>>,
}

impl Beacons {
    pub(super) const fn new(facts: UnboundedSender<Fact>) -> Self {
        Self { facts, indexes: BTreeMap::new(), requested: BTreeMap::new(), sockets: None }
    }

    /// Uses these interfaces and no others. [`set_nodes`](Self::set_nodes) must follow.
    pub(super) fn open(&mut self, interfaces: Vec<String>) {
        let mut result = Ok(());
        if let Some(sockets) = &self.sockets {
            sockets.names.borrow_mut().clear();
        } else if !interfaces.is_empty() {
            match Sockets::start(self.facts.clone()) {
                Ok(sockets) => self.sockets = Some(sockets),
                Err(error) => result = Err(format!("cannot open a packet socket: {error}")),
            }
        }
        let opened =
            interfaces.into_iter().map(|name| (name.clone(), result.clone().and(self.attach(&name))));
        self.requested = opened.collect();
        let _ = self.facts.send(Fact::BeaconInterfaces(self.requested.clone()));
    }

    /// Sets whose frames have a queue of their own.
    pub(super) fn set_nodes(&self, nodes: &[IpAddr], own: IpAddr) {
        let Some(sockets) = &self.sockets else { return };
        let others = nodes.iter().filter(|node| **node != own).map(|node| match node {
            IpAddr::V4(node) => suffix(&node.octets()),
            IpAddr::V6(node) => suffix(&node.octets()),
        });
        sockets.nodes.borrow_mut().all = others.collect();
        sockets.is_enabled.set(!self.requested.is_empty());
        sockets.refilter(Instant::now());
    }

    /// To be called before the machine gets a fact.
    pub(super) fn follow(&mut self, fact: &Fact) {
        if let (Fact::Beacons(_), Some(sockets)) = (fact, &self.sockets) {
            sockets.in_flight.send_modify(|count| *count -= 1);
        } else if let Fact::Host(host::Fact::InterfaceGone { name }) = fact {
            if let Some((index, sockets)) = self.indexes.remove(name).zip(self.sockets.as_ref()) {
                sockets.names.borrow_mut().remove(&index);
            }
        } else if let Fact::Host(host::Fact::Interface { name, index, .. }) = fact
            && self.indexes.insert(name.clone(), *index) != Some(*index)
            && self.sockets.is_some()
            && self.requested.contains_key(name)
        {
            let result = self.attach(name);
            if self.requested.insert(name.clone(), result.clone()) != Some(result) {
                let _ = self.facts.send(Fact::BeaconInterfaces(self.requested.clone()));
            }
        }
    }

    fn attach(&self, name: &str) -> Result<(), String> {
        if let Some((index, sockets)) = self.indexes.get(name).zip(self.sockets.as_ref()) {
            // After an error the interface has gone again, and a fact will say so.
            if matches!(sockets.queues[0].socket.is_ethernet(name), Ok(false)) {
                return Err("it is not an Ethernet interface".into());
            }
            sockets.names.borrow_mut().insert(*index, name.into());
        }
        Ok(())
    }

    /// Sends a frame now, or drops it. The machine notices lasting loss by the missing replies.
    pub(super) fn send(&self, beacon: &Beacon) {
        if let Some((index, sockets)) = self.indexes.get(&beacon.interface).zip(self.sockets.as_ref())
            && sockets.names.borrow().contains_key(index)
        {
            let _ = sockets.queues[0].socket.send(*index, beacon.mac, &beacon.payload);
        }
    }

    /// Ends once the machine has all frames that have arrived, except for other clusters' that exceed their rate.
    pub(super) fn flush(&self) -> impl Future<Output = ()> + use<> {
        let sockets = self.sockets.clone();
        async move {
            let Some(sockets) = sockets else { return };
            for queue in &sockets.queues {
                let mut frames = queue.socket.take(queue.bytes / QUEUED_FRAME_BYTES);
                frames.retain(|frame| {
                    sockets.nodes.borrow().all.contains(&frame.node()) || sockets.afford(queue, frame)
                });
                for batch in frames.chunks(BATCH) {
                    sockets.deliver(batch).await;
                }
            }
        }
    }
}

/// One socket with its rate limit.
struct Queue {
    socket: BeaconSocket,
    is_for_nodes: bool,
    bytes: usize,
    /// When the frames that were read so far would have been read at exactly the rate.
    paid_until: Cell<Instant>,
}

impl Queue {
    fn open(is_for_nodes: bool, bytes: usize) -> io::Result<Self> {
        Ok(Self {
            socket: BeaconSocket::open(bytes)?,
            is_for_nodes,
            bytes,
            paid_until: Instant::now().into(),
        })
    }

    /// For how long it must not be read.
    fn pause(&self) -> Option<Duration> {
        self.paid_until.get().checked_duration_since(Instant::now() + BURST)
    }
}

/// What the tasks that read share with [`Beacons`].
struct Sockets {
    queues: [Queue; 2],
    facts: UnboundedSender<Fact>,
    /// How many batches the machine has yet to get.
    in_flight: watch::Sender<usize>,
    /// The interfaces in use, by index.
    names: RefCell<BTreeMap<u32, String>>,
    nodes: RefCell<Nodes>,
    is_enabled: Cell<bool>,
    /// What the filters were last built from, and when that was last checked.
    filter: RefCell<(Senders, bool)>,
    filtered: Cell<Instant>,
}

impl Sockets {
    fn start(facts: UnboundedSender<Fact>) -> io::Result<Rc<Self>> {
        let queues = [Queue::open(true, 1 << 20)?, Queue::open(false, 128 << 10)?];
        let ((in_flight, names, nodes, is_enabled, filter), filtered) =
            (Default::default(), Instant::now().into());
        let sockets = Rc::new(Self { queues, facts, in_flight, names, nodes, is_enabled, filter, filtered });
        for at in 0..sockets.queues.len() {
            let sockets = Rc::clone(&sockets);
            spawn_local(async move { sockets.read(&sockets.queues[at]).await });
        }
        Ok(sockets)
    }

    async fn read(&self, queue: &Queue) {
        while let Ok(frames) = queue.socket.receive(BATCH).await {
            frames.iter().for_each(|frame| self.charge(queue, frame));
            self.deliver(&frames).await;
            if let Some(pause) = queue.pause() {
                tokio::time::sleep(pause).await;
            } else if frames.len() == BATCH {
                tokio::task::yield_now().await;
            }
        }
    }

    /// Charges for a frame if the rate allows it.
    fn afford(&self, queue: &Queue, frame: &Frame) -> bool {
        queue.pause().is_none().then(|| self.charge(queue, frame)).is_some()
    }

    fn charge(&self, queue: &Queue, frame: &Frame) {
        let (amount, per_second) = match queue.is_for_nodes {
            true => {
                (1, NODE_FRAMES_PER_SECOND + NODE_FRAMES_PER_INTERFACE * self.names.borrow().len() as u32)
            }
            false => (frame.payload.len() as u32 + FRAME_OVERHEAD, OTHER_BYTES_PER_SECOND),
        };
        let cost = Duration::from_secs(amount.into()) / per_second;
        queue.paid_until.set(queue.paid_until.get().max(Instant::now()) + cost);
    }

    /// Queues a fact at once, and waits until the machine has it.
    async fn deliver(&self, frames: &[Frame]) {
        let now = Instant::now();
        let named = |frame: &Frame| {
            let name = self.names.borrow().get(&frame.interface)?.clone();
            self.nodes.borrow_mut().hear(now, frame);
            Some(Beacon::new(name, Some(frame.mac), frame.payload.clone()))
        };
        let beacons: Vec<Beacon> = frames.iter().filter_map(named).collect();
        if now - self.filtered.get() >= REFILTER_EVERY {
            self.refilter(now);
        }
        if !beacons.is_empty() && self.facts.send(Fact::Beacons(beacons)).is_ok() {
            self.in_flight.send_modify(|count| *count += 1);
            let _ = self.in_flight.subscribe().wait_for(|count| *count == 0).await;
        }
    }

    fn refilter(&self, now: Instant) {
        self.filtered.set(now);
        let wanted = (self.nodes.borrow_mut().senders(now), self.is_enabled.get());
        let (senders, on) = (&wanted.0, wanted.1);
        let accept = |it: &Queue| it.socket.accept(senders, on && it.is_for_nodes, on && !it.is_for_nodes);
        if *self.filter.borrow() != wanted {
            match self.queues.iter().try_for_each(accept) {
                Ok(()) => *self.filter.borrow_mut() = wanted,
                Err(error) => tracing::debug!(%error, "cannot change the filter for beacons"),
            }
        }
    }
}

/// The other nodes, by the [`suffix`] of their addresses.
#[derive(Default)]
struct Nodes {
    all: BTreeSet<u32>,
    /// The hardware address of a node on an interface, and when it was last heard. While that lasts, a sender that copies the
    /// node's frames does not get into the nodes' queue.
    macs: BTreeMap<(u32, u32), ([u8; 6], Instant)>,
}

impl Nodes {
    fn hear(&mut self, now: Instant, frame: &Frame) {
        if self.all.contains(&frame.node()) {
            let (mac, heard) = self.macs.entry((frame.node(), frame.interface)).or_insert((frame.mac, now));
            if *mac == frame.mac {
                *heard = now;
            }
        }
    }

    /// A node that has not been heard lately is recognised by its node address, so a flood does not hide its first frame.
    fn senders(&mut self, now: Instant) -> Senders {
        self.macs.retain(|_, (_, heard)| now - *heard < MAC_EXPIRY);
        let is_unheard = |node: &u32| self.macs.range((*node, 0)..=(*node, u32::MAX)).next().is_none();
        Senders {
            macs: self.macs.values().map(|(mac, _)| suffix(mac)).collect(),
            nodes: self.all.iter().copied().filter(is_unheard).collect(),
        }
    }
}
