//! This node's copy of the cluster's history. It lives on a thread of its own, and the heartbeat thread only passes values on.
//!
//! | module | job |
//! |---|---|
//! | `keeper` | that thread: it records, asks and answers peers, and publishes each change |
//! | `pacing` | when it publishes, so that a mass failover is not slowed down |
//! | `transfers` | cutting the messages between nodes into small parts |
//! | `disk` | reading and writing the files, so that only the history suffers from a bad disk |

mod disk;
mod keeper;
mod pacing;
mod transfers;

use std::net::IpAddr;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::{io, thread};

use standin_cluster::{Fact, HistoryDigest, MoveRecord, Order, SharedHistory, UnixMicros};
use standin_core::time::{Duration, Instant};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use self::disk::Disk;
use self::keeper::Keeper;
use crate::clock::Clock;
use crate::os::instance;
use crate::os::mutex::lock;
use crate::recorder::relay::unix_now;
use crate::runtime::moves_file::Record;

/// How often a node with a lease notes that on its disk. After a crash of all hosts, so much more time counts as unobserved.
const OBSERVED_INTERVAL: Duration = Duration::from_secs(60);
/// Parts from peers that may wait for the thread. Further ones are dropped, and their exchange is retried.
const WAITING_PARTS_MAX: usize = 256;
/// How long an exiting daemon waits for the thread.
const EXIT_TIMEOUT: std::time::Duration = std::time::Duration::from_millis(500);

/// The heartbeat thread's side. No method blocks.
pub(super) struct HistoryStore {
    events: Sender<Event>,
    view: HistoryView,
    clock: Clock,
    /// When `observed-until` is next written; none without a lease.
    observed_due: Option<Instant>,
    /// The last time at which this node had a lease that had lasted [`OBSERVED_INTERVAL`].
    observed_until: Option<Instant>,
    /// The present lease has lasted that long.
    is_settled: bool,
    /// Disconnects when the thread has ended.
    ended: Receiver<()>,
}

/// What the thread is told.
enum Event {
    Moves { now: UnixMicros, moves: Vec<MoveRecord> },
    PeerDigest { peer: IpAddr, digest: Option<HistoryDigest> },
    Part { from: IpAddr, bytes: Vec<u8>, _place: OwnedSemaphorePermit },
    Observed(UnixMicros),
    Exit,
}

impl HistoryStore {
    /// Starts the thread, which reads the files first. It gives digests to `facts`, and messages for peers to `order`.
    ///
    /// `moves`: what `moves.json` had at the daemon's start.
    pub(super) fn start(
        node: IpAddr,
        moves: Vec<Record>,
        clock: Clock,
        facts: UnboundedSender<Fact>,
        order: impl Fn(Order) + Send + 'static,
    ) -> io::Result<Self> {
        let view = HistoryView::of(SharedHistory::new(node));
        let (events, received) = channel();
        let (running, ended) = channel();

        let shown = view.clone();
        thread::Builder::new().name("history".into()).spawn(move || {
            let (disk, history) = Disk::open(instance::state_directory(), node, moves);
            Keeper::new(history, disk, shown, facts, Box::new(order)).run(&received);
            drop(running);
        })?;
        Ok(Self { events, view, clock, observed_due: None, observed_until: None, is_settled: false, ended })
    }

    pub(super) fn view(&self) -> HistoryView {
        self.view.clone()
    }

    /// The function to which the relay gives what peers send about the history.
    pub(super) fn inbox(&self) -> impl Fn(IpAddr, Vec<u8>) + use<> {
        let events = self.events.clone();
        let places = Arc::new(Semaphore::new(WAITING_PARTS_MAX));
        move |from, bytes| {
            if let Ok(place) = Arc::clone(&places).try_acquire_owned() {
                let _ = events.send(Event::Part { from, bytes, _place: place });
            }
        }
    }

    pub(super) fn record(&self, moves: Vec<MoveRecord>) {
        let _ = self.events.send(Event::Moves { now: UnixMicros(unix_now()), moves });
    }

    pub(super) fn peer_reported(&self, peer: IpAddr, digest: Option<HistoryDigest>) {
        let _ = self.events.send(Event::PeerDigest { peer, digest });
    }

    /// To be called after each turn, with the time of its last input.
    ///
    /// A new lease does not count yet. What happened before it is recorded only once the addresses are served, so after another
    /// crash the next daemon still needs the old time.
    pub(super) fn follow_lease(&mut self, now: Instant, lease_end: Option<Instant>) {
        if lease_end.is_none_or(|end| end <= now) {
            self.observed_due = None;
            self.is_settled = false;
            return;
        }

        let is_due = now >= *self.observed_due.get_or_insert(now + OBSERVED_INTERVAL);
        self.is_settled |= is_due;
        if self.is_settled {
            self.observed_until = Some(now);
        }
        if is_due {
            self.observed_due = Some(now + OBSERVED_INTERVAL);
            self.store_observed();
        }
    }

    fn store_observed(&self) {
        if let Some(until) = self.observed_until {
            let ago = self.clock.now().since(until);
            let _ = self.events.send(Event::Observed(UnixMicros(unix_now().saturating_sub_unsigned(ago.0))));
        }
    }
}

/// Waits a moment for the last changes to be written.
impl Drop for HistoryStore {
    fn drop(&mut self) {
        self.store_observed();
        let _ = self.events.send(Event::Exit);
        let _ = self.ended.recv_timeout(EXIT_TIMEOUT);
        disk::flush();
    }
}

/// Lets any thread see the current history.
#[derive(Clone, Debug)]
pub(super) struct HistoryView(Arc<Mutex<Arc<SharedHistory>>>);

impl HistoryView {
    /// The same [`Arc`] until the history changes.
    pub(super) fn current(&self) -> Arc<SharedHistory> {
        Arc::clone(&lock(&self.0))
    }

    pub(super) fn of(history: SharedHistory) -> Self {
        Self(Arc::new(Mutex::new(Arc::new(history))))
    }

    fn show(&self, history: SharedHistory) {
        let former = std::mem::replace(&mut *lock(&self.0), Arc::new(history));
        // Only now, so that no reader waits while it is freed.
        drop(former);
    }
}
