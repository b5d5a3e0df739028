//! Runs a machine on a real host: feeds it inputs, carries out its effects, and decides nothing.
//!
//! One turn: an input, then every effect it had, in order. What finishes later (a link's bytes, a job's
//! answer, a fact) comes back as a later input.

use std::fmt;

use standin_core::machine::{
    Datagram, Depth, Effect, Endpoint, Input, JobId, LinkInput, Machine, Outbox, PortId, Why,
};
use standin_core::time::{Duration, Instant};
use tokio::sync::mpsc;

use crate::clock::Clock;
use crate::runtime::datagrams::Datagrams;
use crate::runtime::links::{LinkEvent, Links};
use crate::runtime::pace::Pace;
use crate::runtime::streams::Connected as _;
use crate::runtime::streams::Handshake;
use crate::runtime::streams::fd_limit::Caller;
use crate::runtime::timer::Timer;

/// What a machine has its host do besides links and time: jobs, log lines, TLS.
///
/// [`start`](Self::start) begins a job and returns at once; its answers are [`HostEvent::Job`]. After the
/// effects of each input [`turned`](Self::turned) is called, and [`ended`](Self::ended) once at the end.
pub trait HostOps<M: Machine> {
    /// Begins a job.
    fn start(&mut self, job: JobId, what: M::Job);
    /// Ends a job; later answers of it are dropped.
    fn cancel(&mut self, job: JobId);
    /// Whether an answer counts: its job is under way. The last one ends it.
    fn counts(&mut self, job: JobId, done: &M::Done) -> bool;
    /// Something worth a line happened.
    fn noticed(&mut self, machine: &M, notice: &M::Notice);
    /// TCP keepalive of a connection just accepted on `port`: probes begin after this much silence, and it
    /// is closed after as long again. `None`: the system's two hours.
    fn patience(&self, machine: &M, port: PortId) -> Option<std::time::Duration> {
        let _ = (machine, port);
        None
    }
    /// What kind of caller connects to a port that listens on `on`.
    fn caller(&self, port: PortId, on: &Endpoint) -> Caller {
        let _ = (port, on);
        Caller::Client
    }
    /// The TLS settings of a port that speaks it.
    fn tls_of(&self, port: PortId) -> Option<Handshake> {
        let _ = port;
        None
    }
    /// The TLS settings for outgoing connections, if they speak it.
    fn tls_to_dial(&self) -> Option<Handshake> {
        None
    }
    /// A deadline of the machine was seen so late.
    fn woke_late(&mut self, delay: Duration) {
        let _ = delay;
    }
    /// What travels of the machine's datagrams.
    fn seal(&mut self, machine: &M, datagrams: Vec<Datagram>) -> Vec<Datagram> {
        let _ = machine;
        datagrams
    }
    /// The datagram as its sender meant it, if it is genuine; what is to be answered at once goes to `answers`.
    fn open(&mut self, machine: &M, datagram: Datagram, answers: &mut Vec<Datagram>) -> Option<Datagram> {
        let _ = (machine, answers);
        Some(datagram)
    }
    /// The machine is about to get this input.
    fn giving(&mut self, now: Instant, input: &Input<'_, M>) {
        let _ = (now, input);
    }
    /// The machine is about to get this datagram.
    fn giving_datagram(&mut self, now: Instant, datagram: &Datagram) {
        let _ = (now, datagram);
    }
    /// What the machine has asked for in answer to that. None of it has been carried out yet.
    fn decided(&mut self, machine: &M, effects: &[Effect<M>], datagrams: &[Datagram]) {
        let _ = (machine, effects, datagrams);
    }
    /// The effects of an input are done.
    fn turned(&mut self, machine: &M) {
        let _ = machine;
    }
    /// Whether one call of [`turned`](Self::turned) is enough for datagrams that have arrived together and had no effects.
    /// It still precedes the sending of their answers.
    fn accepts_batches(&self) -> bool {
        false
    }

    /// The same for facts and results that are waiting. Their effects are carried out one by one.
    #[doc(hidden, alias = "internal")]
    fn accepts_batches_of_results(&self) -> bool {
        false
    }

    /// The machine has ended.
    fn ended(&mut self) {}
}

/// What reaches the machine besides links and facts.
#[derive(Debug)]
pub enum HostEvent<M: Machine> {
    /// A job's answer.
    Job(JobId, M::Done),
    /// An operator's request: a signal, a reload.
    Order(M::Order),
}

/// Facts of time, in the machine's words.
pub trait ClockFacts<M: Machine> {
    /// The time of day, as [`Clock::offset`] has it.
    fn time_of_day(&self, offset: i64) -> M::Fact;
    /// The host was suspended.
    fn woke(&self, slept: Duration) -> M::Fact;
}

/// A wake this late means that this process stood still. What waits on the links comes first, so that peers
/// are not taken for silent. A driver that runs ahead of other tasks lets only a few hundred of them go first.
const LATE: Duration = Duration::from_millis(200);
/// How often the others may run before such a wake, and how much is heard before it.
const YIELDS: u32 = 32;
const EVENTS_FIRST: u32 = 4096;
/// How often the clock is checked for having been set.
const CLOCK_EVERY: Duration = Duration::from_secs(1);
/// An input that comes at most this much earlier has it checked, which saves a wake-up.
const CLOCK_SLACK: Duration = Duration::from_millis(150);
/// A batch of datagrams ends after this time, since its answers and the renewal of the fence wait for that.
const BATCH_TIME: Duration = Duration::from_micros(250);

/// The same for a batch of facts and results.
const RESULT_BATCH_TIME: Duration = Duration::from_millis(1);

/// Runs a [`Machine`] on a real host. It gives the machine what arrives on sockets, wakes it at its deadlines, and carries out its
/// effects. `H` does the jobs that are specific to the machine.
///
/// Call [`new`](Self::new), then [`run`](Self::run). The example `live_lease` of this crate is a complete program.
///
/// The machine's time is this driver's [`Clock`], which counts from its start and never goes back.
pub struct Driver<M: Machine, H> {
    machine: M,
    host: H,
    clock: Clock,
    timer: Timer,
    links: Links,
    link_events: mpsc::Receiver<LinkEvent>,
    facts: mpsc::UnboundedReceiver<M::Fact>,
    host_events: mpsc::UnboundedReceiver<HostEvent<M>>,
    datagrams: Datagrams,
    out: Outbox<M>,
    now: Instant,
    status: Option<u8>,
    /// How often all of the machine's invariants are checked.
    checks: Pace,
}

impl<M: Machine, H> fmt::Debug for Driver<M, H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Driver").field("now", &self.now).finish_non_exhaustive()
    }
}

impl<M: Machine, H: HostOps<M> + ClockFacts<M>> Driver<M, H> {
    /// A machine that has not been woken yet. Must be made and run inside a `LocalSet`, or
    /// on a node of madsim.
    #[must_use]
    pub fn new(
        machine: M,
        host: H,
        clock: Clock,
        facts: mpsc::UnboundedReceiver<M::Fact>,
        host_events: mpsc::UnboundedReceiver<HostEvent<M>>,
    ) -> Self {
        let (links, link_events) = Links::new();
        let now = clock.now();
        Self {
            machine,
            host,
            clock,
            timer: Timer::new(clock),
            links,
            link_events,
            facts,
            host_events,
            datagrams: Datagrams::default(),
            out: Outbox::new(),
            now,
            status: None,
            checks: Pace::default(),
        }
    }

    /// Runs the machine to its end; its exit status.
    ///
    /// The facts that wait already are told right after its birth, before anything else. Later
    /// ones are told before any news that comes after them.
    pub async fn run(mut self) -> u8 {
        self.input(Input::Wake);
        let offset = self.clock.offset();
        self.input(Input::Fact(self.host.time_of_day(offset)));
        self.take_facts();
        let mut clock_due = self.now + CLOCK_EVERY;
        // A host event waits for the facts before it, in short batches: thousands in one go would hold up the others' heartbeats.
        let mut waiting = None;
        while self.status.is_none() {
            if self.facts.is_empty() && waiting.is_some() {
                self.take_results(None, &mut waiting);
                continue;
            }
            let due = self.machine.next_deadline().map(|deadline| deadline.at);
            self.datagrams.follow(self.machine.datagrams_at(), self.machine.datagram_paths()).await;
            let datagrams = self.out.take_datagrams();
            if !datagrams.is_empty() {
                self.datagrams.send(self.host.seal(&self.machine, datagrams)).await;
            }
            if self.now + CLOCK_SLACK >= clock_due {
                clock_due = self.clock.now().max(self.now) + CLOCK_EVERY;
                self.check_clock();
                self.datagrams.retry().await;
                continue;
            }
            let due = due.filter(|due| *due <= clock_due);
            tokio::select! {
                datagram = self.datagrams.next() => self.receive_batch(datagram).await,
                event = self.link_events.recv() => if let Some(event) = event {
                    self.check_for_suspend();
                    self.link_event(event);
                },
                Some(fact) = self.facts.recv() => {
                    self.check_for_suspend();
                    self.take_results(Some(fact), &mut waiting);
                }
                Some(event) = self.host_events.recv(), if waiting.is_none() => {
                    self.check_for_suspend();
                    waiting = Some(event);
                }
                () = self.timer.until(due.or(Some(clock_due))) => match due {
                    Some(due) => self.wake(due).await,
                    None => clock_due = self.now,
                },
            }
        }
        self.host.ended();
        self.links.close_all();
        // What was queued in order is still written, even if thousands of other tasks are ahead of the writers.
        let _ = tokio::task::spawn_local(async {}).await;
        for _ in 0..YIELDS {
            tokio::task::yield_now().await;
        }
        self.status.unwrap_or_default()
    }

    fn take_facts(&mut self) {
        while self.status.is_none()
            && let Ok(fact) = self.facts.try_recv()
        {
            self.input(Input::Fact(fact));
        }
    }

    /// Handles a datagram, and those that were read with it until one has effects.
    async fn receive_batch(&mut self, first: Datagram) {
        let (mut next, mut began, mut answers) = (Some(first), None, Vec::new());
        while let Some(datagram) = next.and_then(|sealed| self.host.open(&self.machine, sealed, &mut answers))
        {
            self.check_for_suspend();
            self.give_datagram(&datagram);
            let is_short = self.now.since(*began.get_or_insert(self.now)) < BATCH_TIME;
            let goes_on = is_short && self.out.pending().0.is_empty() && self.host.accepts_batches();
            next = if goes_on { self.datagrams.next_of_batch() } else { None };
        }
        if began.is_some() {
            self.finish_turn();
        }
        if !answers.is_empty() {
            self.datagrams.send(answers).await;
        }
    }

    async fn wake(&mut self, due: Instant) {
        let delay = self.clock.now().since(due);
        self.host.woke_late(delay);
        if delay >= LATE {
            self.check_clock();
            let mut left = EVENTS_FIRST;
            for _ in 0..YIELDS {
                tokio::task::yield_now().await;
                while left > 0
                    && self.status.is_none()
                    && let Ok(event) = self.link_events.try_recv()
                {
                    left -= 1;
                    self.link_event(event);
                }
            }
        }
        if self.status.is_none() {
            self.input(Input::Wake);
        }
    }

    /// Advances the time. After a while without input the host may have slept: the machine learns that first.
    fn check_for_suspend(&mut self) {
        let now = self.clock.now();
        if now.since(self.now) >= LATE {
            self.check_clock();
        }
        self.now = self.now.max(now);
    }

    fn check_clock(&mut self) {
        if let Some(slept) = self.clock.woke() {
            self.input(Input::Fact(self.host.woke(slept)));
        }
        if let Some(offset) = self.clock.take_change() {
            self.input(Input::Fact(self.host.time_of_day(offset)));
        }
    }

    fn link_event(&mut self, event: LinkEvent) {
        match event {
            LinkEvent::Opened(link, stream) => {
                let local = stream.local();
                if self.links.opened(link, stream) {
                    self.input(Input::Link(link, LinkInput::Opened { local }));
                }
            }
            LinkEvent::Accepted(port, stream, from) => {
                let local = stream.local();
                let peer_pid = stream.peer_pid();
                let link = self.links.accept(stream, self.host.patience(&self.machine, port));
                self.input(Input::Link(link, LinkInput::Accepted { port, from, local, peer_pid }));
            }
            // The machine has given that link up meanwhile.
            LinkEvent::Bytes(link, _) | LinkEvent::Drained(link) | LinkEvent::Closed(link, _)
                if !self.links.has(link) => {}
            LinkEvent::Bytes(link, bytes) => self.input(Input::Link(link, LinkInput::Bytes(&bytes))),
            LinkEvent::Drained(link) => self.input(Input::Link(link, LinkInput::Drained)),
            LinkEvent::Closed(link, why) => {
                self.links.ended(link);
                self.input(Input::Link(link, LinkInput::Closed(why)));
            }
        }
    }

    /// Handles a fact, or else the `waiting` event. If the host accepts that, those that wait behind it follow for a moment.
    fn take_results(&mut self, mut fact: Option<M::Fact>, waiting: &mut Option<HostEvent<M>>) {
        let began = self.now.max(self.clock.now());
        let mut has_given = false;
        self.now = began;
        loop {
            let input = match fact {
                Some(fact) => Some(Input::Fact(fact)),
                None => match waiting.take() {
                    Some(HostEvent::Job(job, done)) => {
                        self.host.counts(job, &done).then_some(Input::Job(job, done))
                    }
                    Some(HostEvent::Order(order)) => Some(Input::Order(order)),
                    None => break,
                },
            };
            if let Some(input) = input {
                has_given = true;
                self.give(input);
                if !self.carry_out() {
                    return;
                }
            }
            let now = self.clock.now();
            if !self.host.accepts_batches_of_results()
                || self.status.is_some()
                || now.since(began) >= RESULT_BATCH_TIME
            {
                break;
            }
            self.now = self.now.max(now);
            // In this order, so that no fact before the event is overlooked.
            if waiting.is_none() {
                *waiting = self.host_events.try_recv().ok();
            }
            fact = self.facts.try_recv().ok();
        }
        if has_given {
            self.host.turned(&self.machine);
        }
    }

    fn input(&mut self, input: Input<'_, M>) {
        self.now = self.now.max(self.clock.now());
        self.give(input);
        self.finish_turn();
    }

    fn give(&mut self, input: Input<'_, M>) {
        self.host.giving(self.now, &input);
        self.decide(|machine, now, out| machine.handle(now, input, out));
    }

    fn give_datagram(&mut self, datagram: &Datagram) {
        self.host.giving_datagram(self.now, datagram);
        self.decide(|machine, now, out| machine.datagram(now, datagram, out));
    }

    fn decide(&mut self, handle: impl FnOnce(&mut M, Instant, &mut Outbox<M>)) {
        let unsent = self.out.pending().1.len();
        handle(&mut self.machine, self.now, &mut self.out);
        let (effects, datagrams) = self.out.pending();
        self.host.decided(&self.machine, effects, &datagrams[unsent..]);
    }

    fn finish_turn(&mut self) {
        if self.carry_out() {
            self.host.turned(&self.machine);
        }
    }

    /// Carries out the effects, and handles the inputs that follow from those that fail at once. Returns false if the machine
    /// has ended before the last of those.
    fn carry_out(&mut self) -> bool {
        let mut later = self.effects();
        while let Some(follows) = later.pop() {
            if self.status.is_some() {
                return false;
            }
            self.give(follows);
            later.extend(self.effects());
        }
        true
    }

    fn effects(&mut self) -> Vec<Input<'static, M>> {
        let mut follows = Vec::new();
        let mut noticed = false;
        let mut effects = self.out.take();
        for effect in effects.drain(..) {
            match effect {
                Effect::Listen { port, on } => {
                    let caller = self.host.caller(port, &on);
                    let opened = self.links.listen(port, &on, caller, self.host.tls_of(port));
                    follows.push(Input::Port(port, opened));
                }
                Effect::Unlisten { port } => self.links.unlisten(port),
                Effect::Dial { link, from, to } => self.links.dial(link, from, to, self.host.tls_to_dial()),
                Effect::Send { link, bytes } => {
                    if !self.links.send(link, bytes) {
                        tracing::warn!(link = link.0, "a peer does not read: its connection is closed");
                        follows.push(Input::Link(link, LinkInput::Closed(Why::Overflow)));
                    }
                }
                Effect::Close { link, how } => self.links.close(link, how),
                Effect::Start { job, what } => self.host.start(job, what),
                Effect::Cancel { job } => self.host.cancel(job),
                Effect::Notice(notice) => {
                    noticed = true;
                    self.host.noticed(&self.machine, &notice);
                }
                Effect::Exit { status } => self.status = Some(status),
            }
        }
        self.out.restore(effects);
        self.machine.check(Depth::Quick);
        if noticed {
            self.checks.look(|| self.machine.check(Depth::Whole));
        }
        // The last is taken first.
        follows.reverse();
        follows
    }
}
