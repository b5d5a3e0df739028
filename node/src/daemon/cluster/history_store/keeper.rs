//! The history's thread. It sleeps while nothing moves and all digests are equal.

use std::net::IpAddr;
use std::sync::mpsc::{Receiver, RecvTimeoutError};

use serde::Serialize;
use standin_cluster::{Fact, HistoryDigest, Order};
use standin_core::time::{Duration, Instant};
use standin_recording::collection::HistoryKind;
use tokio::sync::mpsc::UnboundedSender;

use super::disk::Disk;
use super::transfers::{Step, Transfers};
use super::{Event, HistoryView};
use crate::state_files::history::NodeHistory;

/// Changes are published at most so often. Thousands of addresses move in many small batches, and each new digest goes to all peers.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Keeper {
    history: NodeHistory,
    disk: Disk,
    view: HistoryView,
    facts: UnboundedSender<Fact>,
    order: Box<dyn Fn(Order)>,
    transfers: Transfers,
    started: std::time::Instant,
    /// What the files, the page and the machine were given last.
    published_revision: Option<u64>,
    published_digest: Option<HistoryDigest>,
    next_publication: Instant,
}

impl Keeper {
    pub(super) fn new(
        history: NodeHistory,
        disk: Disk,
        view: HistoryView,
        facts: UnboundedSender<Fact>,
        order: Box<dyn Fn(Order)>,
    ) -> Self {
        Self {
            history,
            disk,
            view,
            facts,
            order,
            transfers: Transfers::default(),
            started: std::time::Instant::now(),
            published_revision: None,
            published_digest: None,
            next_publication: Instant::START,
        }
    }

    /// Runs until the daemon exits.
    pub(super) fn run(mut self, events: &Receiver<Event>) {
        loop {
            if self.has_changed() && self.now() >= self.next_publication {
                self.publish();
            }
            if let Some(fetch) = self.history.shared.poll(self.now()) {
                self.send(fetch.peer, HistoryKind::Request, &fetch.request);
            }

            match events.recv_timeout(self.time_to_sleep()) {
                Ok(Event::Moves { now, moves }) => self.history.record(now, &moves),
                Ok(Event::PeerDigest { peer, digest }) => self.peer_reported(peer, digest),
                Ok(Event::Part { from, bytes, .. }) => self.receive(from, &bytes),
                Ok(Event::Observed(until)) => self.disk.store_observed(until, &self.history),
                Err(RecvTimeoutError::Timeout) => {}
                Ok(Event::Exit) | Err(RecvTimeoutError::Disconnected) => break,
            }
        }

        if self.has_changed() {
            self.publish();
        }
    }

    fn now(&self) -> Instant {
        Instant::START + Duration(self.started.elapsed().as_micros() as u64)
    }

    fn has_changed(&self) -> bool {
        self.published_revision != Some(self.history.shared.revision())
    }

    fn time_to_sleep(&self) -> std::time::Duration {
        let publication = self.has_changed().then_some(self.next_publication);
        match publication.into_iter().chain(self.history.shared.next_poll()).min() {
            Some(due) => std::time::Duration::from_micros(due.since(self.now()).0),
            None => std::time::Duration::MAX,
        }
    }

    fn publish(&mut self) {
        let shared = &self.history.shared;
        self.disk.store(&self.history);
        self.view.show(shared.clone());
        if self.published_digest.replace(shared.digest()) != Some(shared.digest()) {
            let _ = self.facts.send(Fact::HistoryDigest(shared.digest()));
        }

        self.published_revision = Some(shared.revision());
        self.next_publication = self.now() + PUBLISH_INTERVAL;
    }

    fn peer_reported(&mut self, peer: IpAddr, digest: Option<HistoryDigest>) {
        if digest.is_none() {
            self.transfers.forget(peer);
        }
        self.history.shared.peer_reported(peer, digest);
    }

    fn receive(&mut self, from: IpAddr, part: &[u8]) {
        match self.transfers.receive(from, part) {
            Step::Ignored => {}
            Step::Continue(bytes) => (self.order)(Order::Relay { to: from, bytes }),
            Step::Complete { kind, bytes } => {
                if let Err(error) = self.handle(from, kind, &bytes) {
                    tracing::debug!(%error, "cannot read what {from} has sent about the history");
                }
            }
        }
    }

    fn handle(&mut self, from: IpAddr, kind: HistoryKind, message: &[u8]) -> serde_json::Result<()> {
        match kind {
            HistoryKind::Request => {
                let reply = self.history.shared.answer(&serde_json::from_slice(message)?);
                self.send(from, HistoryKind::Reply, &reply);
            }
            HistoryKind::Reply => {
                let now = self.now();
                self.history.shared.receive(now, from, serde_json::from_slice(message)?);
            }
        }
        Ok(())
    }

    fn send(&mut self, to: IpAddr, kind: HistoryKind, message: &impl Serialize) {
        match serde_json::to_vec(message) {
            Ok(bytes) => (self.order)(Order::Relay { to, bytes: self.transfers.send(to, kind, bytes) }),
            Err(error) => tracing::debug!(%error, "cannot encode a message about the history for {to}"),
        }
    }
}
