//! The interface through which a peer acts.

use std::fmt::Display;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use standin_base::machine::{Effect, JobId, Outbox};
use standin_base::rng::Rng;
use standin_base::time::Instant;

use super::daemon::{Kept, Life, PORT, address};
use super::operations::{ANSWER, Operation, REFUSAL, REQUEST, SOMETIMES, Stage};
use super::settings::{self, Buggify};
use super::{DiskJob, HostId, Peer, PeerMachine, Reported, simulated};
use crate::history::Model;
use crate::world::notes::{Content, Note};

/// How often an enabled buggify point fires, in millionths.
const BUGGIFY_FIRES: u32 = 250_000;

/// Everything that a peer can know and do.
pub struct Host<'a, P: Peer> {
    pub(super) now: Instant,
    /// The sender of the message that the peer is handling.
    pub(super) sender: Option<HostId>,
    pub(super) kept: &'a mut Kept<P>,
    pub(super) out: &'a mut Outbox<PeerMachine<P>>,
}

impl<P: Peer> Host<'_, P> {
    /// Which host this is.
    pub const fn me(&self) -> HostId {
        self.kept.me
    }

    /// All hosts, including this one: the servers, then the clients.
    pub fn all(&self) -> impl ExactSizeIterator<Item = HostId> + use<P> {
        (0..self.kept.setup.nodes).map(HostId)
    }

    /// The hosts that are not [clients](Peer::CLIENTS), numbered from 0.
    pub fn servers(&self) -> impl ExactSizeIterator<Item = HostId> + use<P> {
        (0..self.kept.setup.nodes - P::CLIENTS).map(HostId)
    }

    /// Whether this host is one of the [clients](Peer::CLIENTS).
    pub fn is_client(&self) -> bool {
        self.me().index() >= self.servers().len()
    }

    /// The value of one of [`Peer::SETTINGS`].
    pub fn setting(&self, name: &str) -> &str {
        let default = || P::SETTINGS.iter().find(|it| it.0 == name)?.1.first().copied();
        settings::given(&self.kept.setup, name).or_else(default).unwrap_or_default()
    }

    /// Whether this run has that planted bug.
    ///
    /// # Panics
    /// If it is not one of [`Peer::PLANTS`].
    #[track_caller]
    pub fn planted(&self, name: &str) -> bool {
        assert!(P::PLANTS.iter().any(|it| it.0 == name), "`{name}` is missing from Peer::PLANTS");
        self.kept.setup.plant.as_deref() == Some(name)
    }

    /// The time since the daemon started, by the host's clock.
    pub const fn now(&self) -> Duration {
        Duration::from_micros(self.now.0)
    }

    /// The time since 1970.
    pub const fn time_of_day(&self) -> Duration {
        Duration::from_micros(self.now.0.saturating_add_signed(self.kept.offset))
    }

    /// Random numbers, from the run's seed: `bits()` is any `u64`, `below(n)` and `between(low, high)` are in a range, which
    /// includes `high`, and `chance(n)` is true `n` times in a million.
    pub const fn rng(&mut self) -> &mut Rng {
        &mut self.kept.rng
    }

    /// Sends a datagram, or an [ordered message](Peer::ORDERED).
    pub fn send(&mut self, to: HostId, bytes: impl Into<Vec<u8>>) {
        let socket = SocketAddr::new(address(to), PORT);
        match self.kept.life {
            Life::Running if P::ORDERED => {
                self.kept.connections.send(self.now, (to, socket), &bytes.into(), self.out);
            }
            Life::Running => self.out.send_datagram(socket, bytes.into()),
            Life::Exiting(..) | Life::Exited => {}
        }
    }

    /// Has [`Peer::timer`] called, once.
    pub fn after(&mut self, span: Duration, timer: P::Timer) {
        let at = Instant(self.now.0.saturating_add(simulated(span).0.max(1)));
        let serial = self.next_serial();
        self.kept.timers.insert((at, serial), timer);
    }

    /// Begins a job, which ends in [`Peer::disk`].
    pub fn disk(&mut self, what: DiskJob) {
        if self.kept.runs() {
            let job = JobId(self.next_serial());
            self.kept.jobs.insert(job, what.clone());
            self.out.push(Effect::Start { job, what });
        }
    }

    /// Adds an event to the trace. Checkers see it, and faults are aimed at it.
    pub fn report(&mut self, event: P::Event) {
        if self.kept.runs() {
            self.out.notice(Reported(event));
        }
    }

    /// Ends the process. Later calls have no effect, and unfinished disk jobs are lost. After a status other than 0 it
    /// [starts again](Peer::RESTARTS_AFTER).
    pub fn exit(&mut self, status: u8) {
        if self.kept.runs() {
            // A moment later, so that the socket still sends what it has been given.
            self.kept.life = Life::Exiting(Instant(self.now.0 + 1), status);
        }
    }

    /// Whether to take an unusual but legal path now, as with FoundationDB's `BUGGIFY`. A run with `buggify=on` enables
    /// half of the points, and an enabled point fires one time in four. None fires once the faults are healed.
    pub fn buggify(&mut self, point: &'static str) -> bool {
        let is_enabled = self.kept.buggify.is_some() && Buggify::enables(&self.kept.setup, point);
        let fires = is_enabled && self.kept.buggify.as_mut().is_some_and(|rng| rng.chance(BUGGIFY_FIRES));
        if fires {
            self.note("buggify", point);
        }
        fires
    }

    /// Asserts that the condition is true here in some run. A campaign reports the assertions that no seed has reached.
    ///
    /// # Panics
    /// If the name is not one of [`Peer::SOMETIMES`].
    #[track_caller]
    pub fn sometimes(&mut self, name: &'static str, condition: bool) {
        assert!(P::SOMETIMES.contains(&name), "`{name}` is missing from Peer::SOMETIMES");
        if condition {
            self.note(SOMETIMES, name);
        }
    }

    /// Records that a client begins an operation. The operations on each key must be linearizable by the model `M`. One
    /// that is never completed may take effect at any later time, or never.
    pub fn invoke<M: Model + 'static>(&mut self, key: impl Display, request: M::Request) -> Operation<M> {
        let operation = Operation::new(self.next_serial(), key.to_string(), request);
        self.note(REQUEST, operation.record(Stage::Invoked));
        operation
    }

    /// Records the answer to an operation. Only the first answer counts.
    pub fn complete<M: Model + 'static>(&mut self, operation: &Operation<M>, answer: M::Answer) {
        self.note(ANSWER, operation.record(Stage::Answered(answer, self.sender)));
    }

    /// Records that an operation has not taken effect and never will. A timeout is no such refusal.
    pub fn refuse<M: Model + 'static>(&mut self, operation: &Operation<M>) {
        self.note(REFUSAL, operation.record(Stage::Refused));
    }

    pub(super) fn note(&mut self, kind: &'static str, content: impl Content) {
        if self.kept.runs() {
            let host = self.me();
            let target = self.sender.filter(|_| self.is_client()).unwrap_or(host);
            self.kept.notes.push(Note { host, target, kind, content: Rc::new(content) });
        }
    }

    const fn next_serial(&mut self) -> u64 {
        self.kept.serial += 1;
        self.kept.serial
    }
}
