//! The history's thread. It sleeps while nothing moves and all digests are equal.

use std::net::IpAddr;
use std::sync::mpsc::{Receiver, RecvTimeoutError};

use serde::Serialize;
use standin_cluster::{Fact, HistoryDigest, Order};
use standin_core::time::{Duration, Instant};
use standin_recording::collection::HistoryKind;
use tokio::sync::mpsc::UnboundedSender;

use super::disk::Disk;
use super::pacing::Pacing;
use super::transfers::{Step, Transfers};
use super::{Event, HistoryView};
use crate::state_files::history::NodeHistory;

pub(super) struct Keeper {
    history: NodeHistory,
    disk: Disk,
    view: HistoryView,
    facts: UnboundedSender<Fact>,
    order: Box<dyn Fn(Order)>,
    transfers: Transfers,
    started: std::time::Instant,
    pacing: Pacing,
    /// The last revision that `pacing` was told of.
    revision: Option<u64>,
    /// What the machine was given last.
    published_digest: Option<HistoryDigest>,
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
            pacing: Pacing::default(),
            revision: None,
            published_digest: None,
        }
    }

    /// Runs until the daemon exits.
    pub(super) fn run(mut self, events: &Receiver<Event>) {
        loop {
            let revision = Some(self.history.shared.revision());
            if self.revision != revision {
                self.revision = revision;
                self.pacing.changed(self.now());
            }
            if self.pacing.due().is_some_and(|due| self.now() >= due) {
                self.publish();
            }
            if let Some(fetch) = self.history.shared.poll(self.now()) {
                self.send(fetch.peer, HistoryKind::Request, &fetch.request);
            }

            match events.recv_timeout(self.time_to_sleep()) {
                Ok(Event::Moves { now, moves }) => {
                    self.history.record(now, &moves);
                    self.pacing.moved(self.now(), moves.len());
                }
                Ok(Event::PeerDigest { peer, digest }) => self.peer_reported(peer, digest),
                Ok(Event::Part { from, bytes, .. }) => self.receive(from, &bytes),
                Ok(Event::Observed(until)) => self.disk.store_observed(until, &self.history),
                Err(RecvTimeoutError::Timeout) => {}
                Ok(Event::Exit) | Err(RecvTimeoutError::Disconnected) => break,
            }
        }

        if self.pacing.due().is_some() {
            self.publish();
        }
    }

    fn now(&self) -> Instant {
        Instant::START + Duration(self.started.elapsed().as_micros() as u64)
    }

    fn time_to_sleep(&self) -> std::time::Duration {
        match self.pacing.due().into_iter().chain(self.history.shared.next_poll()).min() {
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

        self.pacing.published(self.now());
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
