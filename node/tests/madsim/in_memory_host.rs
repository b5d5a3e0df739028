//! The driver's side of a host in memory, whose scripts succeed at once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use standin_core::host::{Done, Fact, Job, LockNews, ScriptEnd};
use standin_core::machine::JobId;
use standin_core::time::Duration;
use standin_ctdb::Ctdb;
use standin_ctdb::notice::Notice;
use standin_memory_cluster::Host;
use standin_node::driver::{ClockFacts, HostEvent, HostOps};
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::Instant;

/// What outlives a daemon, and what the daemons say; all hosts'.
#[derive(Debug)]
pub(crate) struct World {
    /// Every host's disk and its kernel's public addresses.
    pub(crate) hosts: Vec<Host>,
    /// The node that holds the cluster lock.
    pub(crate) lock: Option<usize>,
    /// What was noticed, when, by whom.
    pub(crate) notices: Vec<(u64, usize, Notice)>,
    /// The machines as they were after their last turn; none of a host that is off.
    pub(crate) machines: BTreeMap<usize, Ctdb>,
    began: Instant,
}

/// The world, from any task. One thread runs them all.
#[derive(Clone, Debug)]
pub(crate) struct Shared(Arc<Mutex<World>>);

impl Shared {
    /// A world with these files on every disk.
    pub(crate) fn new(hosts: usize, files: &[(&str, &str)]) -> Self {
        let host = Host { script: Some(|_| ScriptEnd::Ok), ..Host::new(files) };
        Self(Arc::new(Mutex::new(World {
            hosts: vec![host; hosts],
            lock: None,
            notices: Vec::new(),
            machines: BTreeMap::new(),
            began: Instant::now(),
        })))
    }

    /// The world itself, not over an await.
    pub(crate) fn look(&self) -> MutexGuard<'_, World> {
        self.0.lock().expect("a run ends with its first panic")
    }
}

impl World {
    /// Microseconds since the run began.
    pub(crate) fn now(&self) -> u64 {
        self.began.elapsed().as_micros() as u64
    }

    /// What a host loses with its power.
    pub(crate) fn power_lost(&mut self, host: usize) {
        self.hosts[host].kernel.clear();
        self.machines.remove(&host);
        self.lock = self.lock.filter(|holder| *holder != host);
    }
}

/// What one daemon's machine has its host do.
#[derive(Debug)]
pub(crate) struct InMemoryHost {
    host: usize,
    world: Shared,
    under_way: BTreeSet<JobId>,
    lock: Option<JobId>,
    facts: UnboundedSender<Fact>,
    tell: UnboundedSender<HostEvent<Ctdb>>,
}

impl InMemoryHost {
    pub(crate) const fn new(
        host: usize,
        world: Shared,
        facts: UnboundedSender<Fact>,
        tell: UnboundedSender<HostEvent<Ctdb>>,
    ) -> Self {
        Self { host, world, under_way: BTreeSet::new(), lock: None, facts, tell }
    }

    fn done(&mut self, job: JobId, what: Job) -> Done {
        let mut world = self.world.look();
        let lock_is_free = world.lock.is_none();
        if lock_is_free && matches!(what, Job::HoldLock { .. }) {
            world.lock = Some(self.host);
            self.lock = Some(job);
        }
        let (fact, done) = world.hosts[self.host].perform(what, lock_is_free);
        // The kernel reports a change before the job that caused it ends.
        if let Some(fact) = fact {
            let _ = self.facts.send(fact);
        }
        done
    }
}

impl HostOps<Ctdb> for InMemoryHost {
    fn start(&mut self, job: JobId, what: Job) {
        self.under_way.insert(job);
        let done = self.done(job, what);
        let _ = self.tell.send(HostEvent::Job(job, done));
    }

    fn cancel(&mut self, job: JobId) {
        self.under_way.remove(&job);
        if self.lock == Some(job) {
            self.lock = None;
            self.world.look().lock = None;
        }
    }

    fn counts(&mut self, job: JobId, done: &Done) -> bool {
        let more = matches!(done, Done::Lock(LockNews::Held));
        if more { self.under_way.contains(&job) } else { self.under_way.remove(&job) }
    }

    fn noticed(&mut self, _: &Ctdb, notice: &Notice) {
        let mut world = self.world.look();
        let now = world.now();
        world.notices.push((now, self.host, notice.clone()));
    }

    fn turned(&mut self, machine: &Ctdb) {
        self.world.look().machines.insert(self.host, machine.clone());
    }
}

impl ClockFacts<Ctdb> for InMemoryHost {
    fn time_of_day(&self, offset: i64) -> Fact {
        Fact::TimeOfDay { offset }
    }

    fn woke(&self, slept: Duration) -> Fact {
        Fact::Woke { slept }
    }
}
