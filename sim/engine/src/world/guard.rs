//! The guard of a host: a process beside the daemon that takes public addresses off when their lease has
//! ended, whether the daemon lives, hangs or is dead. With a host model it leaves them behind a packet fence for a while, and
//! acts at once when the daemon dies, which it then tells the peers.

use std::net::SocketAddr;

use standin_base::host::Placed;
use standin_base::machine::{AddressLease, Datagram, Machine};
use standin_base::time::{Duration, Instant};

use super::datagrams::source_for;
use super::ids::HostId;
use super::time::Moment;
use super::{Event, World};

/// How long a guard may take to notice its daemon's death and silence the addresses.
const DEATH_DELAY: Duration = Duration::from_millis(5);
/// When it sends each copy of the death notice.
const NOTICE_COPIES: [Duration; 3] = [Duration::ZERO, Duration::from_millis(3), Duration::from_millis(6)];

/// What a host's guard was told. Without a lease it has nothing to do.
#[derive(Clone, Debug, Default)]
pub(super) struct Guard {
    /// Whether the host has a guard.
    runs: bool,
    /// The lease's end, by the host's clock.
    end: Option<Instant>,
    /// How late the addresses may go.
    fence: Duration,
    /// The number of the one live event.
    serial: u32,
    /// Whether that event is under way.
    due: bool,
    /// When the guard begins to act for that event.
    wakes: Moment,
    /// The process was killed: only the kernel still acts at the lease's end.
    killed: bool,
    /// How long after the lease's end addresses may stay behind the packet fence.
    pub(super) keeps: Duration,
    /// The death notice that is to be sent once the addresses are silent, each datagram with its source.
    notice: Vec<(SocketAddr, Datagram)>,
    /// The source of the datagram that it is sending.
    pub(super) socket: Option<SocketAddr>,
}

impl<M: Machine> World<M> {
    /// The daemon tells the guard until when addresses may be on; `born` is the daemon's start.
    pub(super) fn tell_guard(&mut self, host: HostId, born: Instant, mut lease: AddressLease) {
        let there = &self.hosts[host.index()];
        if let (true, Some(model), Some(machine)) = (there.fence_defeated, &self.model, there.machine()) {
            // Whatever the daemon believes, only the guard is left.
            lease.fence = lease.fence.max(model.guard_delay(machine));
        }
        if self.model.is_none() && there.expires {
            return;
        }
        let has_packet_fence = self.hosts[host.index()].has_packet_fence();
        let guard = &mut self.hosts[host.index()].guard;
        guard.runs = true;
        if lease.end == Instant::NEVER {
            // An event that is under way finds nothing to wait for.
            guard.end = None;
            return;
        }
        let end = Instant(lease.end.0.saturating_add(born.0));
        // A daemon that falls back on a slower fence shortens its lease.
        let is_shortened = self.model.is_some() && guard.end.is_some_and(|known| end < known);
        // A repaired packet fence also closes at the end of the running lease, without waiting for the guard.
        let is_repaired = has_packet_fence && guard.end == Some(end) && lease.fence < guard.fence;
        if is_shortened || is_repaired || guard.end.is_none_or(|known| known < end) {
            (guard.end, guard.fence) = (Some(end), lease.fence);
            if is_shortened || is_repaired || !guard.due {
                self.schedule_guard(host);
            }
        }
    }

    /// The daemon tells the guard how long addresses may be kept, with or without a lease.
    pub(super) fn keep_addresses_for(&mut self, host: HostId, keeps: Duration) {
        if std::mem::replace(&mut self.hosts[host.index()].guard.keeps, keeps) > keeps {
            self.guard_sees(host);
        }
    }

    /// Kills a host's daemon.
    pub(super) fn crash(&mut self, host: HostId) {
        let there = &self.hosts[host.index()];
        let told =
            self.model.as_ref().zip(there.machine()).filter(|_| there.guard.runs && !there.guard.killed);
        let notice = told.map(|(model, machine)| {
            let (datagrams, is_early) = model.death_notice(machine);
            let with_source = |one: Datagram| Some((source_for(machine, one.peer)?, one));
            (datagrams.into_iter().filter_map(with_source).collect(), is_early)
        });
        // A guard closes the connections also if its daemon has never had a lease.
        let cleans_up = self.model.is_some() && there.machine().is_some() && !there.guard.killed;
        self.end_process(host);
        self.hosts[host.index()].guard_cleanups += u32::from(cleans_up);
        let Some((notice, is_early)) = notice else { return };
        let there = &mut self.hosts[host.index()];
        (there.guard.notice, there.guard.keeps) = (notice, Duration::ZERO);
        if is_early {
            self.send_death_notice(host);
        }
        let there = &mut self.hosts[host.index()];
        let now = there.clock.read(self.now);
        // A removal that is already due at the end of the lease is not delayed.
        if there.guard.due && there.guard.end.is_some_and(|end| end <= now + DEATH_DELAY) {
            return;
        }
        (there.guard.end, there.guard.fence) = (Some(now), DEATH_DELAY);
        self.schedule_guard(host);
    }

    fn send_death_notice(&mut self, host: HostId) {
        if !self.host(host).guard.notice.is_empty()
            && let Some(model) = self.model.clone()
        {
            model.death_was_reported(self, host);
        }
        for datagram in std::mem::take(&mut self.hosts[host.index()].guard.notice) {
            for late in NOTICE_COPIES {
                self.send_from_guard(host, &datagram, late);
            }
        }
    }

    /// The daemon has ended in order: its guard ends too, unless there is something left to take off.
    pub(super) fn dismiss_guard(&mut self, host: HostId) {
        if self.guarded_places(host).is_empty() {
            self.hosts[host.index()].guard.end = None;
            self.detach_packet_fence(host);
        }
    }

    /// Kills a host's guard. The next daemon starts another.
    #[doc(hidden, alias = "internal")]
    pub fn set_guard_killed(&mut self, host: HostId, killed: bool) {
        if std::mem::replace(&mut self.hosts[host.index()].guard.killed, killed) != killed {
            self.guard_sees(host);
            self.changed();
        }
    }

    #[doc(hidden, alias = "internal")]
    pub fn is_guard_killed(&self, host: HostId) -> bool {
        self.host(host).guard.killed
    }

    /// Whether the lease that the guard was last told of has ended.
    pub(super) fn is_lease_over(&self, host: HostId) -> bool {
        let there = self.host(host);
        there.guard.end.is_some_and(|end| there.clock.read(self.now) >= end)
    }

    /// The host's clock has changed. That does not delay a guard that is already at work.
    pub(super) fn guard_follows_clock(&mut self, host: HostId) {
        let guard = &self.host(host).guard;
        if !(guard.due && guard.wakes <= self.now && self.is_lease_over(host)) {
            self.schedule_guard(host);
        }
    }

    /// The guard looks again: the lease or the host's clock has changed, or an address has appeared.
    fn schedule_guard(&mut self, host: HostId) {
        let there = &mut self.hosts[host.index()];
        let Some(end) = there.guard.end else { return };
        there.guard.serial += 1;
        there.guard.due = true;
        let late = self.guards.span(Duration::ZERO, there.guard.fence);
        there.guard.wakes = there.clock.when(end).max(self.now);
        self.schedule.push(there.guard.wakes + late, Event::Guard { host, serial: there.guard.serial });
    }

    pub(super) fn guard_due(&mut self, host: HostId, serial: u32) {
        let there = &mut self.hosts[host.index()];
        if there.guard.serial != serial {
            return;
        }
        there.guard.due = false;
        if !there.awake() {
            return;
        }
        let Some(end) = there.guard.end else { return };
        if there.clock.read(self.now) < end {
            return self.schedule_guard(host);
        }
        let kept_until = end + there.guard.keeps;
        if there.has_packet_fence() && there.clock.read(self.now) < kept_until {
            // Not `due`: whatever happens before then schedules an earlier look.
            self.schedule.push(there.clock.when(kept_until), Event::Guard { host, serial });
        } else if !there.guard.killed {
            self.guard_takes_off(host);
            self.send_death_notice(host);
        }
        // The daemon may have got a new lease meanwhile.
        if self.is_lease_over(host) {
            self.close_packet_fence(host);
        }
    }

    /// A daemon starts: the guard of the former one has ended, and has taken off what was left.
    pub(super) fn replace_guard(&mut self, host: HostId) {
        let guard = &mut self.hosts[host.index()].guard;
        let notice = if guard.killed { Vec::new() } else { std::mem::take(&mut guard.notice) };
        let former = std::mem::replace(guard, Guard { serial: guard.serial + 1, notice, ..Guard::default() });
        if former.runs {
            self.guard_takes_off(host);
            self.send_death_notice(host);
        }
        self.detach_packet_fence(host);
        // With a host model each daemon chooses its fence.
        self.hosts[host.index()].expires &= self.model.is_none();
    }

    /// What the guard would remove. Without a host model it is not told of addresses, and knows all watched ones.
    fn guarded_places(&self, host: HostId) -> Vec<Placed> {
        let there = self.host(host);
        let is_guarded = |placed: &Placed| match self.model {
            Some(_) => there.fenced.covered.contains(&placed.address),
            None => self.watched().contains(&placed.address),
        };
        there.kernel.addresses().filter(is_guarded).collect()
    }

    fn guard_takes_off(&mut self, host: HostId) {
        for placed in self.guarded_places(host) {
            let kernel = &mut self.hosts[host.index()].kernel;
            if let Ok(facts) = kernel.take_off(&placed.interface, placed.address) {
                self.kernel_changed(host, facts);
            }
        }
    }

    /// Without a lease the guard takes off whatever appears.
    pub(super) fn guard_sees(&mut self, host: HostId) {
        if self.is_lease_over(host) && !self.host(host).guard.due {
            self.schedule_guard(host);
        }
    }
}
