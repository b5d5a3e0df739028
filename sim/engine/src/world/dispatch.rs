//! Hands inputs to machines, executes their effects, and schedules their next deadline.

use standin_base::host::{Done, Fact, LockNews};
use standin_base::machine::{
    Depth, Effect, Endpoint, How, Input, JobId, LinkId, LinkInput, Machine, Outbox, PortId, Why,
};
use standin_base::rng::Rng;
use standin_base::time::{Duration, Instant};

use super::endpoint::Owner;
use super::host::{Listener, Pace, Process, QueuedInput};
use super::ids::HostId;
use super::kernel::Interface;
use super::{Event, News, World};

/// Inputs a process may leave unread before its kernel's receive window closes.
const UNREAD_MAX: usize = 1 << 16;
/// A daemon is told the time of day once it is wrong by this much.
const NOTICEABLE: Duration = Duration::from_millis(1);

impl<M: Machine> World<M> {
    pub(super) fn wake(&mut self, host: HostId, life: u32, serial: u32) {
        let there = &mut self.hosts[host.index()];
        let awake = there.awake();
        let Some(process) = &mut there.process else { return };
        if process.life != life || process.wake_serial != serial {
            return;
        }
        if awake {
            // The deadline stays noted: while its wake waits in the inbox there is no second one.
            self.deliver(host, QueuedInput::Wake);
        } else {
            process.deadline = None;
        }
    }

    /// Brings bytes to a host's daemon, as [`deliver`](Self::deliver). Gives them back if the
    /// daemon has left so much unread that its kernel's window is closed.
    #[inline]
    pub(super) fn deliver_bytes(
        &mut self,
        host: HostId,
        link: LinkId,
        bytes: Vec<u8>,
    ) -> Result<(), Vec<u8>> {
        if !self.hosts[host.index()].takes_at_once() {
            return self.enqueue_bytes(host, link, bytes);
        }
        self.dispatch_bytes(host, link, bytes);
        Ok(())
    }

    #[cold]
    fn enqueue_bytes(&mut self, host: HostId, link: LinkId, bytes: Vec<u8>) -> Result<(), Vec<u8>> {
        let process = self.hosts[host.index()].process.as_ref();
        if process.is_some_and(|process| process.inbox.len() >= UNREAD_MAX) {
            return Err(bytes);
        }
        self.enqueue(host, QueuedInput::Bytes(link, bytes));
        Ok(())
    }

    /// Brings an input to a host's daemon: now, or into its inbox if it does not keep up.
    pub(super) fn deliver(&mut self, host: HostId, input: QueuedInput<M>) {
        if self.hosts[host.index()].takes_at_once() {
            self.dispatch_queued(host, input);
        } else {
            self.enqueue(host, input);
        }
    }

    fn enqueue(&mut self, host: HostId, input: QueuedInput<M>) {
        let Some(process) = &mut self.hosts[host.index()].process else {
            if let QueuedInput::Bytes(_, bytes) = input {
                self.outbox.recycle(bytes);
            }
            return;
        };
        let ready = match process.pace {
            Pace::Running | Pace::Stopped => self.now,
            Pace::Slow(late) => {
                let ready = process.inbox.back().map_or(self.now, |&(last, _)| last).max(self.now + late);
                self.schedule.push(ready, Event::Inbox { host, life: process.life });
                ready
            }
        };
        process.inbox.push_back((ready, input));
        self.counts.waiting_max = self.counts.waiting_max.max(process.inbox.len() as u64);
    }

    /// Hands over the queued inputs that are due.
    pub(super) fn drain_inbox(&mut self, host: HostId, life: u32) {
        loop {
            let now = self.now;
            let there = &mut self.hosts[host.index()];
            let awake = there.awake();
            let Some(process) = there.process.as_mut().filter(|process| process.life == life) else { return };
            let due = process.inbox.front().is_some_and(|&(ready, _)| ready <= now);
            process.busy_until.take_if(|until| *until <= now);
            if !due || process.pace == Pace::Stopped || !awake || process.busy_until.is_some() {
                return;
            }
            let Some((_, input)) = process.inbox.pop_front() else { return };
            let gone = match &input {
                QueuedInput::Bytes(link, _)
                | QueuedInput::Opened { link, .. }
                | QueuedInput::Closed(link, _) => !process.links.contains_key(link),
                QueuedInput::Job(job, done) => {
                    // Its entry goes when it ends; a cancelled one must not be heard.
                    **done == Done::Lock(LockNews::Held) && !process.jobs.contains_key(job)
                }
                QueuedInput::Wake
                | QueuedInput::Port(..)
                | QueuedInput::Accepted(..)
                | QueuedInput::Fact(_)
                | QueuedInput::OwnJob(..)
                | QueuedInput::OwnFact(_)
                | QueuedInput::Datagram(_)
                | QueuedInput::Order(_) => false,
            };
            if !gone {
                self.dispatch_queued(host, input);
            }
        }
    }

    #[inline]
    /// Sets the CPU time that a host's daemon needs for each datagram or TCP segment that it receives.
    #[doc(hidden, alias = "internal")]
    pub fn set_message_cost(&mut self, host: HostId, cost: Duration) {
        if std::mem::replace(&mut self.hosts[host.index()].message_cost, cost) != cost {
            self.changed();
        }
    }

    /// Keeps a daemon busy with the message that it takes now.
    fn charge_message(&mut self, host: HostId) {
        let there = &mut self.hosts[host.index()];
        if there.message_cost > Duration::ZERO
            && let Some(process) = &mut there.process
        {
            let until = *process.busy_until.insert(self.now + there.message_cost);
            self.schedule.push(until, Event::Inbox { host, life: process.life });
        }
    }

    fn dispatch_bytes(&mut self, host: HostId, link: LinkId, bytes: Vec<u8>) {
        self.charge_message(host);
        self.counts.segments += 1;
        self.counts.bytes += bytes.len() as u64;
        if self.now >= self.log_from {
            self.log_bytes(host, link, &bytes);
        }
        self.dispatch(host, false, |machine, now, out| {
            machine.handle(now, Input::Link(link, LinkInput::Bytes(&bytes)), out);
            out.recycle(bytes);
        });
    }

    /// Hands over an input that was queued.
    fn dispatch_queued(&mut self, host: HostId, input: QueuedInput<M>) {
        let input = match input {
            QueuedInput::Bytes(link, bytes) => return self.dispatch_bytes(host, link, bytes),
            QueuedInput::Wake => {
                self.counts.wakes += 1;
                if self.now >= self.log_from {
                    self.log_input(host, &Input::Wake);
                }
                return self.dispatch(host, true, |machine, now, out| machine.handle(now, Input::Wake, out));
            }
            QueuedInput::Datagram(flight) => {
                self.charge_message(host);
                let datagram = flight.datagram;
                if self.now >= self.log_from {
                    self.log_datagram(host, &datagram, None);
                }
                return self.dispatch(host, false, |machine, now, out| {
                    machine.datagram(now, &datagram, out);
                    out.recycle_datagram(datagram.bytes);
                });
            }
            QueuedInput::Port(port, answer) => Some(Input::Port(port, answer)),
            QueuedInput::Opened { link, local } => Some(Input::Link(link, LinkInput::Opened { local })),
            QueuedInput::Accepted(link, accepted) => Some(Input::Link(link, *accepted)),
            QueuedInput::Closed(link, why) => {
                if let Some(process) = &mut self.hosts[host.index()].process {
                    process.links.remove(&link);
                }
                Some(Input::Link(link, LinkInput::Closed(why)))
            }
            QueuedInput::Job(job, done) => Some(Input::Job(job, self.translator.done(*done))),
            QueuedInput::Fact(fact) => self.translator.fact(*fact).map(Input::Fact),
            QueuedInput::OwnJob(job, done) => Some(Input::Job(job, done.get::<M::Done>().clone())),
            QueuedInput::OwnFact(fact) => Some(Input::Fact(fact.take())),
            QueuedInput::Order(order) => Some(Input::Order(*order)),
        };
        if self.now >= self.log_from
            && let Some(input) = &input
        {
            self.log_input(host, input);
        }
        self.dispatch(host, false, |machine, now, out| {
            // A fact that the machine has no word for counts as an event too.
            if let Some(input) = input {
                machine.handle(now, input, out);
            }
        });
    }

    /// One input as `give` gives it, its effects, and the next deadline.
    #[inline]
    fn dispatch(&mut self, host: HostId, woken: bool, give: impl FnOnce(&mut M, Instant, &mut Outbox<M>)) {
        let there = &mut self.hosts[host.index()];
        let Some(process) = &mut there.process else { return };
        let now = Instant(there.clock.read(self.now).since(process.born).0);
        self.counts.events += 1;
        let machine = &mut process.machine;
        if self.captures_tracing {
            let (at, kind) = (self.now, super::tracing_events::KIND);
            let log = |text| self.log.push(super::input_log::LoggedStep { at, host, kind, text });
            super::tracing_events::capture(|| give(machine, now, &mut self.outbox), log);
        } else {
            give(machine, now, &mut self.outbox);
        }
        machine.check(Depth::Quick);
        let next = machine.next_deadline().filter(|next| next.at != Instant::NEVER);
        let (lease, born) = (machine.address_lease(), process.born);
        if next.map(|next| next.at) != process.deadline || woken {
            process.deadline = next.map(|next| next.at);
            process.wake_serial = process.wake_serial.wrapping_add(1);
            if let Some(next) = next {
                if woken && next.at <= now {
                    self.news.push(News::Spins(host, next));
                    return;
                }
                let local = Instant(next.at.0.saturating_add(process.born.0));
                let at = there.clock.when(local).max(self.now);
                let (life, serial) = (process.life, process.wake_serial);
                self.schedule.push(at, Event::Wake { host, life, serial });
            }
        }
        if let Some(model) = self.model.clone() {
            model.turned(self, host, now);
        } else if let Some(lease) = lease {
            self.tell_guard(host, born, lease);
        }
        if self.notes.source.is_some() {
            self.collect_notes(host);
        }
        if !self.outbox.is_empty() {
            self.execute(host);
        }
    }

    /// Does what a machine asked for, in order.
    fn execute(&mut self, host: HostId) {
        if let (Some(reader), (_, datagrams @ [_, ..])) = (self.tap.0.get(), self.outbox.pending()) {
            reader(self, host, datagrams);
        }
        let mut effects = self.outbox.take();
        let mut noticed = false;
        let mut next_end = None;
        let mut left = effects.drain(..);
        while let Some(effect) = left.next() {
            if self.now >= self.log_from {
                self.log_effect(host, &effect);
            }
            let Some(process) = &mut self.hosts[host.index()].process else { continue };
            match effect {
                Effect::Send { link, bytes } => {
                    let end = next_end.take().or_else(|| process.links.get(&link).copied());
                    // A broadcast sends on one link after the other: fetch the next.
                    if let [Effect::Send { link: next, .. }, ..] = left.as_slice()
                        && let Some(&next) = process.links.get(next)
                    {
                        self.conns.fetch(next.conn);
                        next_end = Some(next);
                    }
                    match end {
                        Some(end) => self.tcp_send(end, bytes),
                        None => self.outbox.recycle(bytes),
                    }
                }
                Effect::Notice(notice) => {
                    noticed = true;
                    self.news.push(News::Notice(host, notice));
                    if let Some(model) = self.model.clone() {
                        model.logged(self, host);
                    }
                }
                Effect::Dial { link, from, to } => {
                    assert!(link.0.is_multiple_of(2), "{host} dialled with the driver's number {link:?}");
                    let to = Endpoint::Tcp(to);
                    let end = self.tcp_dial(host, Owner::Machine(link), from, &to);
                    if let Some(process) = &mut self.hosts[host.index()].process {
                        let former = process.links.insert(link, end);
                        assert!(
                            former.is_none(),
                            "{host} dialled with {link:?}, which is another link's number"
                        );
                    }
                    self.counts.connections_max = self.counts.connections_max.max(self.conns.len() as u64);
                }
                Effect::Close { link, how } => {
                    if let Some(end) = process.links.remove(&link) {
                        self.tcp_close(end, how);
                    }
                }
                Effect::Listen { port, on } => self.listen(host, port, on),
                Effect::Unlisten { port } => process.listeners.retain(|listener| listener.port != port),
                Effect::Start { job, what } => self.start_any_job(host, job, what),
                Effect::Cancel { job } => self.cancel_job(host, job),
                Effect::Exit { status } => {
                    self.dismiss_guard(host);
                    self.end_process(host);
                    self.news.push(News::Exited(host, status));
                    if status != 0 {
                        self.schedule_restart(host);
                    }
                }
            }
        }
        drop(left);
        self.outbox.restore(effects);
        if !self.outbox.is_empty() {
            self.send_datagrams(host);
        }
        if noticed && let Some(process) = &self.hosts[host.index()].process {
            process.machine.check(Depth::Whole);
        }
        if self.hosts[host.index()].returns {
            self.start(host);
        }
    }

    fn start_any_job(&mut self, host: HostId, job: JobId, what: M::Job) {
        let left = match self.model.clone() {
            Some(model) => model.start_job(self, host, job, what),
            None => Some(what),
        };
        let Some(what) = left else { return };
        match self.translator.disk_job(&what) {
            Some(what) => self.start_disk_job(host, job, what),
            None => self.start_job(host, job, self.translator.job(what)),
        }
    }

    /// Gives an order that ends the host's daemon, and starts it again as soon as it has ended.
    pub fn restart_by(&mut self, host: HostId, order: M::Order) {
        self.restart_after_exit(host, true);
        self.order(host, order);
    }

    fn listen(&mut self, host: HostId, port: PortId, on: Endpoint) {
        let there = &mut self.hosts[host.index()];
        let Some(process) = &mut there.process else { return };
        let absent = on.ip().is_some_and(|ip| !there.kernel.can_bind(ip));
        let taken = process.listeners.iter().any(|listener| listener.on == on);
        let answer = match (absent, taken) {
            (true, _) => Err(Why::NoAddress),
            (_, true) => Err(Why::InUse),
            _ => {
                process.listeners.push(Listener { port, on: on.clone() });
                Ok(on)
            }
        };
        self.deliver_soon(host, QueuedInput::Port(port, answer));
    }

    /// An answer to an effect is never part of the drain it came from.
    pub(super) fn deliver_soon(&mut self, host: HostId, input: QueuedInput<M>) {
        let Some(process) = &mut self.hosts[host.index()].process else { return };
        process.inbox.push_back((self.now, input));
        let life = process.life;
        self.schedule.push(self.now, Event::Inbox { host, life });
    }

    /// Starts the host's daemon, if it has power and none runs.
    pub fn start(&mut self, host: HostId) {
        let there = &mut self.hosts[host.index()];
        if !there.powered || there.process.is_some() {
            return;
        }
        there.returns = false;
        if let Some(status) = self.model.as_ref().and_then(|model| model.refuses_start(&there.disk)) {
            return self.news.push(News::Exited(host, status));
        }
        self.replace_guard(host);
        if let Some(model) = self.model.clone() {
            model.before_start(self, host);
        }
        let there = &mut self.hosts[host.index()];
        there.lives += 1;
        let seed = Rng::new(self.seed, (u64::from(host.0) << 32) | (1 << 31) | u64::from(there.lives)).bits();
        let machine = self.translator.boot(host, &there.disk, seed);
        there.process = Some(Process::new(machine, there.lives, there.clock.read(self.now)));
        self.changed();
        self.news.push(News::Started(host));
        self.deliver_soon(host, QueuedInput::Wake);
        self.report_kernel_state(host);
    }

    /// Tells a daemon that has just started the time of day, the interfaces and the addresses, before any
    /// other input.
    fn report_kernel_state(&mut self, host: HostId) {
        let now = self.now;
        let there = &mut self.hosts[host.index()];
        let Some(offset) = there.offset(now) else { return };
        let interfaces = there.kernel.interfaces().iter().map(Interface::fact);
        let facts =
            std::iter::once(Fact::TimeOfDay { offset }).chain(interfaces).chain(there.kernel.address_facts());
        let Some(process) = &mut there.process else { return };
        process.told = offset;
        // They wait behind the first wake, whose event takes all that waits.
        process.inbox.extend(facts.map(|fact| (now, QueuedInput::Fact(Box::new(fact)))));
    }

    /// Tells a daemon the time of day if it is noticeably off what it reckons.
    pub(super) fn tell_time(&mut self, host: HostId) {
        let there = &mut self.hosts[host.index()];
        let Some(offset) = there.offset(self.now) else { return };
        let Some(process) = &mut there.process else { return };
        if offset.abs_diff(process.told) >= NOTICEABLE.0 {
            process.told = offset;
            self.deliver_soon(host, QueuedInput::Fact(Box::new(Fact::TimeOfDay { offset })));
        }
    }

    /// Ends the host's daemon as its kernel would: sockets closed, the lock freed. What it
    /// had not read is answered with RST, the rest with FIN.
    pub(super) fn end_process(&mut self, host: HostId) {
        let Some(process) = self.hosts[host.index()].process.take() else { return };
        self.translator.ended(&process.machine, &mut self.hosts[host.index()].disk, false);
        let unread = |link: LinkId| {
            process.inbox.iter().any(|(_, input)| matches!(input, QueuedInput::Bytes(on, _) if *on == link))
        };
        let mut links: Vec<_> = process.links.into_iter().collect();
        links.sort_unstable();
        for (link, end) in links {
            let how = if unread(link) { How::Abort } else { How::Orderly };
            self.tcp_close(end, how);
        }
        self.locks.died(host);
        self.changed();
    }
}
