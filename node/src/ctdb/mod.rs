//! In ctdbd's place: its start, its files and paths, its event socket, and what its machine has the
//! host do.

pub mod eventd;
pub mod host_state;
mod metrics;
pub mod moves;
pub mod paths;
mod plain_words;
mod service_state;
pub mod settings;
pub mod start;
mod startup_checks;

use std::net::IpAddr;
use std::path::PathBuf;

use standin_core::ctdb::notice::{BadFile, FileFault, Notice};
use standin_core::ctdb::wire::DebugLevel;
use standin_core::ctdb::{Ctdb, has_script_place_address};
use standin_core::host::{Done, Fact, Job, Placed, ScriptEnd};
use standin_core::machine::{Datagram, Endpoint, JobId, Level, Machine as _, PortId};
use standin_core::time::{Duration, Instant};
use tokio::sync::mpsc::UnboundedSender;

use self::metrics::NodeMetrics;
use self::moves::MoveRecord;
use self::service_state::ServiceState;
use crate::net::Net;
use crate::net::fence::Deadline;
use crate::net::guard::Guard;
use crate::net::guard_supervisor::GuardSupervisor;
use crate::os::log::{self, LevelControl};
use crate::os::realtime;
use crate::runtime::clock::Clock;
use crate::runtime::cluster_key::guard::KeyGuard;
use crate::runtime::driver::{ClockFacts, HostEvent, HostOps};
use crate::runtime::jobs::scripts::Scripts;
use crate::runtime::jobs::{Jobs, Tools};
use crate::runtime::pace::Pace;
use crate::runtime::streams::Handshake;
use crate::runtime::streams::fd_limit::Caller;
use crate::runtime::streams::noise::End;

pub use crate::compat::ctdb::*;

/// The level of our log for one of ctdbd's: its NOTICE is information here.
#[must_use]
pub const fn log_level(level: DebugLevel) -> Level {
    match level {
        DebugLevel(..1) => Level::Error,
        DebugLevel(..3) => Level::Warn,
        DebugLevel(..5) => Level::Info,
        DebugLevel(..10) => Level::Debug,
        DebugLevel(_) => Level::Trace,
    }
}

/// Carries out on this host what the CTDB machine asks for.
#[derive(Debug)]
pub struct CtdbHostOps {
    jobs: Jobs,
    /// The folder of the files that it is configured by.
    base: PathBuf,
    scripts: Scripts,
    by_leases: bool,
    /// Has to know a public address before it is put on an interface.
    guard: Option<GuardSupervisor>,
    /// Looks for other hosts that have a public address of this node.
    watch: Option<Net>,
    /// Follows the machine's debug level.
    log_control: Option<LevelControl>,
    /// After so many changes of the public addresses the watch was last told which are here.
    addresses_seen: u64,
    list_seen: u64,
    /// For the guard, which has a clock of its own.
    pub(crate) clock: Option<Clock>,
    lease_end: Option<Instant>,
    /// The end of the lease that the guard was last told.
    guard_knows: Option<Instant>,
    service: ServiceState,
    /// Where moves of addresses are written down.
    pub(crate) moves: Option<MoveRecord>,
    /// Whether this node may have addresses, as was last told.
    may_serve: bool,
    metrics: Option<NodeMetrics>,
    pace: Pace,
    /// Renews the addresses' lifetimes in the kernel, where it is to take them off when we cannot.
    pub(crate) kernel_fence: Option<Net>,
    renewed: Instant,
    /// Has the kernel drop packets of public addresses when the lease ends.
    packet_fence: Option<Deadline>,
    /// Lets in nodes that have the cluster's key; none where ctdbd may be one of them.
    key: Option<KeyGuard>,
}

/// Lifetimes are renewed this often: the kernel may take an address off after 0.75 s.
const RENEW_EVERY: Duration = Duration::from_millis(150);

/// For so long the guard knows that it is to do nothing: a daemon that pauses for less costs no address.
const GUARD_AHEAD: Duration = Duration::from_millis(250);
/// Between two heartbeats that are answered.
const NEXT_RENEWAL: Duration = Duration::from_millis(105);

impl CtdbHostOps {
    /// Without a job yet. Answers go to `tell`.
    #[must_use]
    pub fn new(tools: Tools, guard: Option<Guard>, tell: UnboundedSender<HostEvent<Ctdb>>) -> Self {
        let (answers, mut answered) = tokio::sync::mpsc::unbounded_channel::<(JobId, Done)>();
        tokio::task::spawn_local(async move {
            while let Some((job, done)) = answered.recv().await {
                if tell.send(HostEvent::Job(job, done)).is_err() {
                    return;
                }
            }
        });
        let (base, scripts) = (tools.base.clone(), tools.scripts.clone());
        let (jobs, guard) = (Jobs::new(tools, answers), guard.map(GuardSupervisor::new));
        Self {
            jobs,
            base,
            scripts,
            by_leases: false,
            guard,
            watch: None,
            log_control: None,
            addresses_seen: 0,
            list_seen: 0,
            clock: None,
            lease_end: None,
            guard_knows: None,
            service: ServiceState::begin(),
            moves: None,
            may_serve: false,
            metrics: None,
            pace: Pace::default(),
            kernel_fence: None,
            renewed: Instant::START,
            packet_fence: None,
            key: None,
        }
    }

    /// The machine has read several files as one text: what is wrong is told with its own file and line.
    fn tunables_refused(&self) {
        for (path, problems) in settings::tunables_problems(&self.base) {
            let (name, fault) = (path.to_string_lossy().into(), FileFault::Wrong(problems));
            log::notice(&Notice::TunablesRefused(Box::new(BadFile { name, fault })));
        }
    }

    /// Other hosts that answer for an address of this node are named in the log.
    #[must_use]
    pub fn watching(self, net: Option<Net>) -> Self {
        Self { watch: net, ..self }
    }

    /// Tells the guard how long the lease lasts. Each word wakes it, so it does not hear of renewals that it can do
    /// without until the next.
    fn tell_guard(&mut self, end: Instant, renewed: bool) {
        let (Some(guard), Some(clock)) = (&self.guard, self.clock) else { return };
        let ahead = if renewed { GUARD_AHEAD + NEXT_RENEWAL } else { GUARD_AHEAD };
        let knows_enough = |known: Instant| {
            known == end || known < end && end != Instant::NEVER && known.since(clock.now()) > ahead
        };
        if !self.guard_knows.is_some_and(knows_enough) {
            guard.hold_until(clock.boot_time(end));
            self.guard_knows = Some(end);
        }
    }

    /// Has the kernel keep the public addresses a little longer, while there is a lease; or for good, if that has no end.
    fn renew_lifetimes(&mut self, machine: &Ctdb, end: Instant) {
        let (Some(net), Some(clock)) = (&self.kernel_fence, self.clock) else { return };
        if end == Instant::NEVER {
            return net.renew(held(machine).map(|placed| placed.address).collect(), false, || true);
        }
        let now = clock.now();
        if now >= end || (now.since(self.renewed) < RENEW_EVERY && self.renewed != Instant::START) {
            return;
        }
        self.renewed = now;
        net.renew(machine.leased_addresses().collect(), true, move || clock.now() < end);
    }

    /// Tells the built-in script whether this node may have addresses, and why.
    fn tell_fitness(&mut self, machine: &Ctdb) {
        let may = machine.may_serve();
        if let (Some(built_in), Some(moves)) = (self.scripts.built_in(), &self.moves)
            && std::mem::replace(&mut self.may_serve, may) != may
        {
            built_in.may_serve(may, moves.why_it_may_serve(machine, may));
        }
    }

    /// As much is logged as the machine is told to.
    #[must_use]
    pub fn logging(self, control: LevelControl) -> Self {
        Self { log_control: Some(control), ..self }
    }
}

impl HostOps<Ctdb> for CtdbHostOps {
    fn start(&mut self, job: JobId, what: Job) {
        if self.by_leases && has_script_place_address(&what) {
            self.jobs.skip(job, Done::Script(ScriptEnd::Ok));
        } else {
            self.jobs.start(job, what);
        }
    }

    fn cancel(&mut self, job: JobId) {
        self.jobs.cancel(job);
    }

    fn counts(&mut self, job: JobId, done: &Done) -> bool {
        self.jobs.counts(job, done)
    }

    fn noticed(&mut self, machine: &Ctdb, notice: &Notice) {
        if let Some(moves) = &mut self.moves {
            moves.noticed(machine, notice);
            if let Notice::Taken { address, .. } | Notice::Released { address, .. } = notice
                && let Some(built_in) = self.scripts.built_in()
            {
                let comes = matches!(notice, Notice::Taken { .. });
                built_in.moves(*address, moves.why_now(machine, *address, comes));
            }
        }
        if let Notice::StartRefused(_) = notice {
            // The last thing said, however little is logged.
            log::notice_as(Level::Error, notice);
        } else if let Notice::TunablesRefused(file) = notice
            && let FileFault::Wrong(_) = file.fault
        {
            self.tunables_refused();
        } else if let Notice::ScriptFailed { event: "monitor", script, .. } = notice
            && self.scripts.is_built_in(script)
        {
            // Each check has said so itself when it went down; this comes every second.
            log::notice_as(Level::Debug, notice);
            if let Some((moves, words)) = self.moves.as_mut().zip(self.scripts.failed_check_output()) {
                moves.check_failed(words);
            }
        } else if machine.config().leases_only() {
            plain_words::log(machine, notice);
        } else {
            plain_words::log_as_ctdbd(machine, notice);
        }
    }

    /// Nodes connect by TCP, clients by the daemon's socket.
    fn caller(&self, _: PortId, on: &Endpoint) -> Caller {
        match on {
            Endpoint::Tcp(_) => Caller::Peer,
            Endpoint::Unix(_) => Caller::Client,
        }
    }

    fn woke_late(&mut self, delay: Duration) {
        if let Some(metrics) = &mut self.metrics {
            metrics.woke_late(delay);
        }
    }

    /// Unix sockets are left alone by it.
    fn tls_of(&self, _: PortId) -> Option<Handshake> {
        self.key.as_ref().map(|key| key.handshake(End::Accepts))
    }

    fn tls_to_dial(&self) -> Option<Handshake> {
        self.key.as_ref().map(|key| key.handshake(End::Dials))
    }

    fn seal(&mut self, machine: &Ctdb, datagrams: Vec<Datagram>) -> Vec<Datagram> {
        match (&mut self.key, machine.datagrams_at()) {
            (Some(key), Some(own)) => key.seal(own.ip(), datagrams),
            // The machine has no socket for datagrams either.
            (Some(_), None) => Vec::new(),
            (None, _) => datagrams,
        }
    }

    fn open(&mut self, machine: &Ctdb, datagram: Datagram, answers: &mut Vec<Datagram>) -> Option<Datagram> {
        match (&mut self.key, machine.datagrams_at()) {
            (Some(key), own) => key.open(own?.ip(), datagram, answers),
            (None, _) => Some(datagram),
        }
    }

    fn turned(&mut self, machine: &Ctdb) {
        realtime::resume_realtime();
        if let Some(control) = &mut self.log_control {
            control.set(log_level(machine.config().debug_level));
        }
        if let Some(fence) = &mut self.packet_fence {
            let unwanted = || machine.unwanted_addresses().collect();
            fence.follow(machine.lease_end(), unwanted, |address| machine.is_unwanted(address));
        }
        self.by_leases = machine.goes_by_leases();
        if let Some(end) = machine.lease_end() {
            let before = self.lease_end.replace(end);
            let renewed = before != Some(end);
            self.tell_guard(end, renewed);
            if renewed {
                if let Some((metrics, before)) = self.metrics.as_mut().zip(before) {
                    metrics.renewed(before);
                }
                self.renew_lifetimes(machine, end);
            }
        }
        let list = machine.public_address_list_changes();
        if std::mem::replace(&mut self.list_seen, list) != list {
            // Before the jobs of this input begin, so before an address is put on. All of them: one that another node
            // holds may have been put here by hand.
            let all: Vec<IpAddr> = machine.public_addresses().map(|public| public.address).collect();
            if let Some(fence) = &mut self.packet_fence {
                fence.hold(&all);
            }
            if let Some(guard) = &self.guard {
                guard.hold(all);
            }
        }
        if machine.gives_away() && held(machine).next().is_none() {
            // This daemon has no time to look later.
            self.pace = Pace::default();
        }
        self.tell_fitness(machine);
        self.pace.look(|| {
            self.service.turned(machine, self.clock);
            let moved = self.moves.as_mut().map(|moves| moves.turned(machine)).unwrap_or_default();
            if let Some(metrics) = &mut self.metrics {
                metrics.moved(&moved);
                metrics.turned(machine, &self.scripts);
            }
            let changes = machine.public_address_changes();
            if std::mem::replace(&mut self.addresses_seen, changes) != changes
                && let Some(net) = &self.watch
                && let Err(error) = net.hold(&held(machine).collect::<Vec<_>>())
            {
                tracing::warn!(%error, "cannot receive ARP: duplicate addresses are not detected");
                self.watch = None;
            }
        });
    }

    fn ended(&mut self) {
        self.service.stops();
        self.jobs.cancel_all();
        self.packet_fence = None;
        if let Some(guard) = self.guard.take() {
            guard.end();
        }
    }
}

/// The public addresses that this node holds.
fn held(machine: &Ctdb) -> impl Iterator<Item = Placed> {
    let held =
        machine.public_addresses().filter(|public| public.holder.is_some() && public.holder == machine.pnn());
    held.filter_map(|public| {
        let interface = public.interface?.into();
        Some(Placed { interface, address: public.address, prefix: public.bits })
    })
}

impl ClockFacts<Ctdb> for CtdbHostOps {
    fn time_of_day(&self, offset: i64) -> Fact {
        Fact::TimeOfDay { offset }
    }

    fn woke(&self, slept: Duration) -> Fact {
        Fact::Woke { slept }
    }
}
