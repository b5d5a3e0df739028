//! In ctdbd's place: its start, its files, its event socket, and what its machine has the
//! host do.

mod address_scripts;
pub mod eventd;
mod fencing;
pub mod host_state;
mod metrics;
pub mod moves;
mod plain_words;
pub(crate) mod records;
mod service_state;
pub mod settings;
pub mod start;
pub(crate) mod startup_checks;

use std::net::IpAddr;
use std::path::PathBuf;

use standin_core::host::{Done, Fact, Job, Placed, ScriptEnd};
use standin_core::machine::{Endpoint, JobId, Level, PortId};
use standin_core::time::{Duration, Instant};
use standin_ctdb::notice::{BadFile, FileFault, Notice};
use standin_ctdb::wire::DebugLevel;
use standin_ctdb::{Ctdb, Order, has_script_place_address};
use tokio::sync::mpsc::UnboundedSender;

use self::fencing::Fencing;
use self::moves::MoveRecord;
use self::service_state::ServiceState;
use crate::clock::Clock;
use crate::net::Net;
use crate::net::fence::Lifetimes;
use crate::net::fence::guard::Guard;
use crate::net::fence::guard_supervisor::GuardSupervisor;
use crate::os::log::{self, LevelControl};
use crate::os::realtime;
use crate::os::worker::Worker;
use crate::runtime::driver::{ClockFacts, HostEvent, HostOps};
use crate::runtime::jobs::scripts::Scripts;
use crate::runtime::jobs::{Jobs, Tools, addresses};
use crate::runtime::metrics::node::NodeMetrics;
use crate::runtime::pace::Pace;
use crate::runtime::streams::fd_limit::Caller;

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
    service: ServiceState,
    /// Where moves of addresses are written down.
    pub(crate) moves: Option<MoveRecord>,
    metrics: Option<NodeMetrics>,
    pace: Pace,
    /// Renews the addresses' lifetimes in the kernel, where it is to take them off when we cannot.
    pub(crate) kernel_fence: Option<Lifetimes>,
    /// None on a node that was started without leases, and in test mode.
    fencing: Option<Fencing>,
    /// For announcements by leases, of which the machine has to know whether they leave.
    net: Option<Net>,
    orders: UnboundedSender<HostEvent<Ctdb>>,
    /// For `standin status`.
    hanging_lock: host_state::HangingLock,
    /// Unless `--without-records` permits such scripts.
    records: Option<records::Watch>,
    no_leases: host_state::WhyNoLeases,
}

impl CtdbHostOps {
    /// Without a job yet. Answers go to `tell`.
    #[must_use]
    pub fn new(tools: Tools, guard: Option<Guard>, tell: UnboundedSender<HostEvent<Ctdb>>) -> Self {
        let (net, orders) = (tools.net.clone(), tell.clone());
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
            service: ServiceState::begin(),
            moves: None,
            metrics: None,
            pace: Pace::default(),
            kernel_fence: None,
            fencing: None,
            net,
            orders,
            hanging_lock: host_state::HangingLock::default(),
            records: None,
            no_leases: host_state::WhyNoLeases::default(),
        }
    }

    /// The machine has read several files as one text: what is wrong is told with its own file and line.
    fn tunables_refused(&self) {
        static READER: Worker = Worker::new("tunables");
        let base = self.base.clone();
        READER.submit("problems", move || {
            for (path, problems) in settings::tunables_problems(&base) {
                let (name, fault) = (path.to_string_lossy().into(), FileFault::Wrong(problems));
                log::notice(&Notice::TunablesRefused(Box::new(BadFile { name, fault })));
            }
        });
    }

    /// Other hosts that answer for an address of this node are named in the log.
    #[must_use]
    pub fn watching(self, net: Option<Net>) -> Self {
        Self { watch: net, ..self }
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
        } else if let (true, Job::Announce { interface, address }, Some(net)) =
            (self.by_leases, &what, &self.net)
        {
            let (interface, address, net, orders) =
                (interface.clone(), *address, net.clone(), self.orders.clone());
            tokio::task::spawn_local(async move {
                if addresses::log_announcement(&interface, address, net.announce(&interface, address).await) {
                    let _ = orders.send(HostEvent::Order(Order::AnnouncementDropped(address)));
                }
            });
            self.jobs.skip(job, Done::Announced);
        } else {
            self.jobs.start(job, what);
        }
    }

    fn cancel(&mut self, job: JobId) {
        self.jobs.cancel(job);
    }

    fn counts(&mut self, job: JobId, done: &Done) -> bool {
        if let (Some(records), Done::Scripts(Ok(scripts))) = (&mut self.records, done) {
            records.listed(scripts);
        }
        self.jobs.counts(job, done)
    }

    fn noticed(&mut self, machine: &Ctdb, notice: &Notice) {
        if let Some(moves) = &mut self.moves {
            moves.noticed(machine, notice);
        }
        if let Notice::StartRefused(_) = notice {
            // The last thing said, however little is logged.
            log::notice_as(Level::Error, notice);
        } else if let Notice::TunablesRefused(file) = notice
            && let FileFault::Wrong(_) = file.fault
        {
            self.tunables_refused();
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

    fn turned(&mut self, machine: &Ctdb) {
        realtime::resume_realtime();
        if let Some(control) = &mut self.log_control {
            control.set(log_level(machine.config().debug_level));
        }
        if let Some(fencing) = &mut self.fencing {
            fencing.follow(machine);
        }
        self.by_leases = machine.goes_by_leases();
        if let Some(end) = machine.lease_end() {
            let before = self.lease_end.replace(end);
            let renewed = before != Some(end);
            if let Some((guard, clock)) = self.guard.as_mut().zip(self.clock) {
                guard.follow_lease(clock, end);
            }
            if renewed {
                if let Some((metrics, before)) = self.metrics.as_mut().zip(before) {
                    metrics.renewed(before);
                }
                if let Some(lifetimes) = &mut self.kernel_fence {
                    let held = || held(machine).map(|placed| placed.address).collect();
                    lifetimes.renew(end, || machine.leased_addresses().collect(), held);
                }
            }
        }
        let list = machine.public_address_list_changes();
        if std::mem::replace(&mut self.list_seen, list) != list {
            // Before the jobs of this input begin, so before an address is put on. All of them: one that another node
            // holds may have been put here by hand.
            let all: Vec<IpAddr> = machine.public_addresses().map(|public| public.address).collect();
            if let Some(fence) = self.fencing.as_mut().and_then(|fencing| fencing.packets.as_mut()) {
                // A failure is logged.
                let _ = fence.hold(&all);
            }
            if let Some(guard) = &self.guard {
                guard.hold(all);
            }
        }
        if machine.gives_away() && held(machine).next().is_none() {
            // This daemon has no time to look later.
            self.pace = Pace::default();
        }
        self.pace.look(|| {
            self.service.turned(machine, self.clock);
            *crate::os::mutex::lock(&self.hanging_lock) = machine.hanging_lock().map(str::to_owned);
            *crate::os::mutex::lock(&self.no_leases) = machine.why_no_leases();
            let moved = self.moves.as_mut().map(|moves| moves.turned(machine)).unwrap_or_default();
            if let Some(metrics) = &mut self.metrics {
                moved.iter().for_each(|one| metrics.moved(metrics::cause(&one.reason)));
                metrics.fence_repairs = self.fencing.as_ref().map_or(0, Fencing::repairs);
                metrics.publish(|now| {
                    let responders = self.watch.as_ref().map_or_default(Net::responders);
                    metrics::snapshot(machine, &self.scripts, self.fencing.as_ref(), &responders, now)
                });
            }
            let changes = machine.public_address_changes();
            if std::mem::replace(&mut self.addresses_seen, changes) != changes
                && let Some(net) = &self.watch
            {
                net.set_virtual_ips(machine.public_addresses().map(|public| public.address).collect());
                if let Err(error) = net.hold(&held(machine).collect::<Vec<_>>()) {
                    tracing::warn!(%error, "cannot receive ARP: duplicate addresses are not detected");
                    self.watch = None;
                }
            }
        });
    }

    fn ended(&mut self) {
        self.jobs.cancel_all();
        self.fencing = None;
        if let Some(guard) = self.guard.take() {
            guard.end();
        }
        self.service.stops();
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
