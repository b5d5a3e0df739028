//! A simulated host: power, clock, kernel, disk, and its daemon.

use std::collections::VecDeque;
use std::net::SocketAddr;

use standin_base::host::{Done, Fact};
use standin_base::machine::{Endpoint, JobId, LinkId, LinkInput, Machine, PortId, Why};
use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::disk::Disk;
use super::endpoint::EndRef;
use super::firewall::Firewall;
use super::guard::Guard;
use super::host_model::Attachment;
use super::ids::{HostId, Net};
use super::kernel::Kernel;
use super::link_map::LinkMap;
use super::packet_fence::{FencedAddresses, PacketFence};
use super::scripts::Scripts;
use super::time::{EPOCH, Moment};

/// One computer of the world.
#[derive(Clone, Debug)]
pub struct Host<M: Machine> {
    /// Whether it has power.
    pub powered: bool,
    /// Whether it sleeps: nothing runs, nothing is received, the clock will have jumped.
    pub suspended: Option<Moment>,
    /// Network interfaces and addresses.
    pub kernel: Kernel,
    /// The interfaces and addresses it configures by itself when it boots.
    pub(super) wiring: Kernel,
    /// The host of which it is a clone.
    pub(super) original: Option<HostId>,
    /// Files.
    pub disk: Disk,
    /// Its event scripts.
    pub scripts: Scripts,
    /// Its monotonic clock.
    pub clock: Clock,
    /// How far ahead its time of day is, in microseconds; negative is behind.
    pub(super) skew: i64,
    /// How far a fault has set its time of day back.
    pub(super) set_back: Duration,
    /// The daemon, while it runs.
    pub process: Option<Process<M>>,
    /// How often the daemon was started; numbers its lives.
    pub lives: u32,
    /// How often it has lost power.
    #[doc(hidden, alias = "internal")]
    pub power_losses: u32,
    /// How often its guard has cleaned up after a daemon that died.
    #[doc(hidden, alias = "internal")]
    pub guard_cleanups: u32,
    /// When its daemon last received what the dead daemon of each other host had left in a TCP connection.
    #[doc(hidden, alias = "internal")]
    pub received_from_dead: SortedMap<HostId, Moment>,
    /// Whether the daemon is started again once it has ended by itself.
    pub(super) returns: bool,
    pub(super) guard: Guard,
    /// Its kernel ends public addresses that the daemon does not renew.
    pub(super) expires: bool,
    /// The timer that renews those lifetimes runs.
    pub(super) renews: bool,
    /// When a daemon's instruction has last renewed them.
    pub(super) renewed: Option<Moment>,
    pub(super) packet_fence: Option<PacketFence>,
    pub(super) fenced: FencedAddresses,
    /// Another program keeps the packet fence from seeing packets. It does so again after a reboot.
    #[doc(hidden, alias = "internal")]
    pub fence_defeated: bool,
    /// The client gets no answers from it.
    pub(super) service_down: bool,
    /// What the kit keeps of it.
    #[doc(hidden, alias = "internal")]
    pub attachment: Attachment,
    /// When its kernel next does something by itself.
    pub(super) kernel_due: Option<Moment>,
    /// A firewall drops its datagrams, both ways.
    pub(super) drops_datagrams: bool,
    pub(super) firewall: Option<Firewall>,
    /// When a stateful firewall last saw a datagram to each host.
    pub(super) flows: SortedMap<HostId, Moment>,
    /// What happens to the datagrams that it sends.
    pub(super) datagram_fault: Option<super::datagrams::DatagramFault>,
    /// The CPU time that its daemon needs for each datagram or TCP segment that it receives.
    pub(super) message_cost: Duration,
    /// Whether a daemon has ever asked for a file, and for a lock.
    pub(super) uses_disk: bool,
    pub(super) uses_locks: bool,
    /// The jobs that became due while it was suspended.
    pub(super) sleeping_jobs: Vec<super::Event>,
}

impl<M: Machine> Host<M> {
    pub(super) fn new(kernel: Kernel, skew: i64) -> Self {
        Self {
            powered: true,
            suspended: None,
            wiring: kernel.clone(),
            kernel,
            original: None,
            disk: Disk::default(),
            scripts: Scripts::default(),
            clock: Clock::default(),
            skew,
            set_back: Duration::ZERO,
            process: None,
            lives: 0,
            power_losses: 0,
            guard_cleanups: 0,
            received_from_dead: SortedMap::default(),
            returns: false,
            guard: Guard::default(),
            expires: false,
            renews: false,
            renewed: None,
            packet_fence: None,
            fenced: FencedAddresses::default(),
            fence_defeated: false,
            service_down: false,
            attachment: Attachment::default(),
            kernel_due: None,
            drops_datagrams: false,
            firewall: None,
            flows: SortedMap::default(),
            datagram_fault: None,
            message_cost: Duration::ZERO,
            uses_disk: false,
            uses_locks: false,
            sleeping_jobs: Vec::new(),
        }
    }

    /// The interface that is meant where only a network is named: the first it has there.
    pub(super) fn plug(&self, net: Net) -> Option<String> {
        let there = self.wiring.interfaces().iter().find(|interface| interface.net == net);
        there.map(|interface| interface.name.clone())
    }

    /// The time of day it shows, in microseconds since 1970. Faults of the monotonic clock do not
    /// move it: NTP keeps it right, but for a skew of its own.
    #[must_use]
    pub const fn time_of_day(&self, now: Moment) -> i64 {
        EPOCH
            .saturating_add_unsigned(now.0)
            .saturating_add(self.skew)
            .saturating_sub_unsigned(self.set_back.0)
    }

    /// What its process adds to its own time to get the time of day; nothing if none runs.
    #[must_use]
    pub(super) fn offset(&self, now: Moment) -> Option<i64> {
        let process = self.process.as_ref()?;
        Some(self.time_of_day(now).saturating_sub_unsigned(self.clock.read(now).since(process.born).0))
    }

    /// What its daemon was told last to add to its own time to get the time of day; nothing if none
    /// runs.
    #[must_use]
    pub fn told(&self) -> Option<i64> {
        Some(self.process.as_ref()?.told)
    }

    /// The time of day as its daemon works it out, wrong by what its clock has drifted since it was last
    /// told. Nothing if none runs.
    #[must_use]
    pub fn reckoned_time_of_day(&self, now: Moment) -> Option<i64> {
        Some(self.told()?.saturating_add_unsigned(self.machine_time(now)?.0))
    }

    /// The time as its machine was last or would now be told it; nothing if none runs.
    #[must_use]
    pub fn machine_time(&self, now: Moment) -> Option<Instant> {
        let process = self.process.as_ref()?;
        Some(Instant(self.clock.read(now).since(process.born).0))
    }

    /// What happens to the datagrams that it sends.
    #[doc(hidden, alias = "internal")]
    pub const fn datagram_fault(&self) -> Option<super::datagrams::DatagramFault> {
        self.datagram_fault
    }

    /// Whether a firewall drops its datagrams.
    #[doc(hidden, alias = "internal")]
    pub const fn drops_datagrams(&self) -> bool {
        self.drops_datagrams
    }

    /// Whether its kernel answers the network.
    #[must_use]
    pub fn awake(&self) -> bool {
        self.powered && self.suspended.is_none()
    }

    /// Whether its daemon runs and reacts without delay.
    #[must_use]
    pub fn brisk(&self) -> bool {
        self.is_scheduled() && self.message_cost == Duration::ZERO
    }

    /// Whether its daemon has been stopped by a signal.
    #[doc(hidden, alias = "internal")]
    pub fn is_stopped(&self) -> bool {
        self.process.as_ref().is_some_and(|process| process.pace == Pace::Stopped)
    }

    /// The CPU time that its daemon needs for each message.
    #[doc(hidden, alias = "internal")]
    pub const fn message_cost(&self) -> Duration {
        self.message_cost
    }

    /// Whether its daemon runs, and nothing but its own work delays it.
    #[doc(hidden, alias = "internal")]
    pub fn is_scheduled(&self) -> bool {
        self.awake() && self.process.as_ref().is_some_and(|process| process.pace == Pace::Running)
    }

    /// Whether its daemon takes an input at once: it runs at full speed and none waits.
    #[inline]
    pub(super) fn takes_at_once(&self) -> bool {
        let idle = |process: &Process<M>| {
            process.pace == Pace::Running && process.inbox.is_empty() && process.busy_until.is_none()
        };
        self.suspended.is_none() && self.process.as_ref().is_some_and(idle)
    }

    /// Whether its daemon has taken all that has reached its kernel.
    #[must_use]
    pub fn caught_up(&self) -> bool {
        self.brisk() && self.process.as_ref().is_some_and(|process| process.waiting() == 0)
    }

    /// Whether its daemon has been started and not ended, even if it hangs.
    #[must_use]
    pub fn runs(&self) -> bool {
        self.powered && self.process.is_some()
    }

    /// The machine, while its daemon runs.
    #[must_use]
    pub fn machine(&self) -> Option<&M> {
        self.process.as_ref().map(|process| &process.machine)
    }

    /// Whether its daemon waits for the result of a job.
    #[doc(hidden, alias = "internal")]
    pub fn has_jobs(&self) -> bool {
        self.process.as_ref().is_some_and(|process| !process.jobs.is_empty())
    }
}

/// How fast a process takes its inputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// At once.
    Running,
    /// Not at all; its kernel keeps connections open.
    Stopped,
    /// Each one this much late, in order.
    Slow(Duration),
}

/// A running daemon: its machine and what the kernel keeps for it.
#[derive(Clone, Debug)]
pub struct Process<M: Machine> {
    /// The protocol.
    pub machine: M,
    /// Which life of the host's daemon this is, from 1.
    pub life: u32,
    /// How fast it takes its inputs.
    pub pace: Pace,
    /// The host's clock at its start; its `Instant` counts from here.
    pub(super) born: Instant,
    pub(super) links: LinkMap<EndRef>,
    pub(super) listeners: Vec<Listener>,
    pub(super) next_link: u64,
    /// What it was last told to add to its own time to get the time of day.
    pub(super) told: i64,
    /// The deadline last asked for, and the number of the one live wake event.
    pub(super) deadline: Option<Instant>,
    pub(super) wake_serial: u32,
    pub(super) jobs: SortedMap<JobId, Running>,
    /// How the jobs that the kit has started will end: each is an `M::Done`.
    pub(super) results: SortedMap<JobId, Attachment>,
    pub(super) disk_jobs: VecDeque<(JobId, super::disk::DiskJob)>,
    /// Until then it works on a message, and takes no other input.
    pub(super) busy_until: Option<Moment>,
    /// Inputs not yet taken, each with the time it is taken at the earliest.
    pub(super) inbox: VecDeque<(Moment, QueuedInput<M>)>,
}

/// A listening socket.
#[derive(Clone, Debug)]
pub(super) struct Listener {
    pub(super) port: PortId,
    pub(super) on: Endpoint,
}

impl Listener {
    /// Whether a connection to this address reaches it: it listens there, or on all addresses.
    pub(super) fn takes(&self, dialled: &Endpoint) -> bool {
        match (&self.on, dialled) {
            (Endpoint::Tcp(on), Endpoint::Tcp(to)) if on.ip().is_unspecified() => on.port() == to.port(),
            (on, to) => on == to,
        }
    }
}

/// A job under way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Running {
    /// Ends by an event of its own.
    Plain,
    /// Waits for the lock of this name.
    WaitsForLock(String),
    /// Holds the lock of this name.
    HoldsLock(String),
}

impl<M: Machine> Process<M> {
    pub(super) fn new(machine: M, life: u32, born: Instant) -> Self {
        Self {
            machine,
            life,
            pace: Pace::Running,
            born,
            links: LinkMap::default(),
            listeners: Vec::new(),
            next_link: 1,
            told: 0,
            deadline: None,
            wake_serial: 0,
            jobs: SortedMap::new(),
            results: SortedMap::new(),
            disk_jobs: VecDeque::new(),
            busy_until: None,
            inbox: VecDeque::new(),
        }
    }

    /// Whether it has taken its first input.
    pub(super) const fn has_begun(&self) -> bool {
        self.wake_serial > 0
    }

    /// Inputs the kernel holds for it.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.inbox.len()
    }

    /// Connections its kernel has completed and it has not taken.
    pub(super) fn unaccepted(&self) -> usize {
        self.inbox.iter().filter(|(_, input)| matches!(input, QueuedInput::Accepted(..))).count()
    }

    /// Links it has open or is opening.
    #[must_use]
    pub fn links_held(&self) -> usize {
        self.links.len()
    }

    /// The TCP addresses it listens on.
    pub fn listens_on(&self) -> impl Iterator<Item = SocketAddr> + '_ {
        self.listeners.iter().filter_map(|listener| match listener.on {
            Endpoint::Tcp(address) => Some(address),
            Endpoint::Unix(_) => None,
        })
    }
}

/// An input on its way to a machine, owned.
#[derive(Clone, Debug)]
pub(super) enum QueuedInput<M: Machine> {
    Wake,
    Port(PortId, Result<Endpoint, Why>),
    Opened {
        link: LinkId,
        local: Endpoint,
    },
    Accepted(LinkId, Box<LinkInput<'static>>),
    Bytes(LinkId, Vec<u8>),
    Closed(LinkId, Why),
    Job(JobId, Box<Done>),
    Fact(Box<Fact>),
    /// With an `M::Done`.
    OwnJob(JobId, Attachment),
    /// An `M::Fact`.
    OwnFact(Attachment),
    Order(Box<M::Order>),
    Datagram(Box<super::datagrams::InFlight>),
}

impl<M: Machine> QueuedInput<M> {
    pub(super) fn is_time_of_day(&self) -> bool {
        matches!(self, Self::Fact(fact) if matches!(**fact, Fact::TimeOfDay { .. }))
    }
}

/// A host's monotonic clock, which may run fast or slow and jump forward. It counts suspend.
#[derive(Clone, Copy, Debug, Default)]
pub struct Clock {
    base: Instant,
    since: Moment,
    drift_ppm: i32,
    jumps: u32,
}

const MILLION: u128 = 1_000_000;

impl Clock {
    /// What it shows.
    #[must_use]
    pub fn read(&self, now: Moment) -> Instant {
        let passed = now.since(self.since).0;
        if self.drift_ppm == 0 {
            return Instant(self.base.0 + passed);
        }
        Instant(self.base.0 + (u128::from(passed) * self.rate() / MILLION) as u64)
    }

    /// The first moment at which it shows `local` or more.
    #[must_use]
    pub fn when(&self, local: Instant) -> Moment {
        let ahead = local.since(self.base).0;
        if self.drift_ppm == 0 {
            return Moment(self.since.0.saturating_add(ahead));
        }
        let passed = (u128::from(ahead) * MILLION).div_ceil(self.rate());
        Moment(self.since.0.saturating_add(u64::try_from(passed).unwrap_or(u64::MAX)))
    }

    /// How much too fast it runs, in parts of a million; negative is slow.
    #[must_use]
    pub const fn drift_ppm(&self) -> i32 {
        self.drift_ppm
    }

    /// How often it has jumped.
    #[must_use]
    pub const fn jumps(&self) -> u32 {
        self.jumps
    }

    pub(super) fn set_drift(&mut self, now: Moment, drift_ppm: i32) {
        *self = Self { base: self.read(now), since: now, drift_ppm, jumps: self.jumps };
    }

    pub(super) fn jump(&mut self, now: Moment, ahead: Duration) {
        let jumps = self.jumps + 1;
        *self = Self { base: self.read(now) + ahead, since: now, drift_ppm: self.drift_ppm, jumps };
    }

    fn rate(&self) -> u128 {
        (MILLION as i128 + i128::from(self.drift_ppm)).max(1) as u128
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deadline_never_comes_early_whatever_the_drift() {
        for drift in [-200_000, -37, 0, 1, 499, 250_000] {
            let mut clock = Clock::default();
            clock.set_drift(Moment(1_000), drift);
            for local in [1_000, 1_001, 5_000_017, 86_400_000_000] {
                let at = clock.when(Instant(local));
                assert!(clock.read(at) >= Instant(local), "{drift} ppm, {local}");
                assert!(
                    at.0 <= 1_000 || clock.read(Moment(at.0 - 1)) < Instant(local),
                    "{drift} ppm, {local}"
                );
            }
        }
    }

    #[test]
    fn a_jump_moves_the_clock_and_nothing_else() {
        let mut clock = Clock::default();
        clock.jump(Moment(10), Duration(90));
        assert_eq!(clock.read(Moment(10)), Instant(100));
        assert_eq!(clock.read(Moment(15)), Instant(105));
        assert_eq!(clock.when(Instant(105)), Moment(15));
    }
}
