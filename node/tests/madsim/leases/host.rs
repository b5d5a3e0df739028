//! Hosts in memory with a packet fence, and the check for split brain.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use standin_cluster::{Config, Done, Fact, FenceInstructor, Job, Notice};
use standin_core::host;
use standin_core::machine::JobId;
use standin_core::time::Duration;
use standin_ctdb_tools::WithCtdbTools;
use standin_memory_cluster::{Host, address};
use standin_node::clock::Clock;
use standin_node::driver::{ClockFacts, Driver, HostEvent, HostOps};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::Instant;

/// One host, and what its daemon has last told it.
#[derive(Clone, Default)]
pub(super) struct Node {
    pub(super) host: Host,
    /// The fence closes at this time of the run, even if the daemon is frozen.
    open_until: Duration,
    covered: Vec<IpAddr>,
    blocked: BTreeSet<IpAddr>,
    pub(super) is_leader: bool,
    pub(super) events: Option<UnboundedSender<HostEvent<WithCtdbTools>>>,
    pub(super) exit_status: Option<u8>,
}

impl Node {
    pub(super) fn lose_power(&mut self) {
        self.host.kernel.clear();
        *self = Self { host: self.host.clone(), ..Self::default() };
    }
}

/// All hosts, and the run's log.
pub(super) struct World {
    pub(super) nodes: Vec<Node>,
    pub(super) trace: String,
    /// The first case of split brain.
    pub(super) split_brain: Option<String>,
    began: Instant,
}

impl World {
    fn now(&self) -> Duration {
        Duration(self.began.elapsed().as_micros() as u64)
    }

    pub(super) fn is_open(&self, node: usize) -> bool {
        self.now() < self.nodes[node].open_until
    }

    /// The addresses for which a host answers clients.
    pub(super) fn served(&self, node: usize) -> impl Iterator<Item = IpAddr> {
        let (Node { host, covered, blocked, .. }, is_open) = (&self.nodes[node], self.is_open(node));
        host.served()
            .filter(move |address| !covered.contains(address) || is_open && !blocked.contains(address))
    }

    /// A host begins to answer for an address only in a turn of its daemon, so a check after each misses nothing.
    fn check_split_brain(&mut self) {
        let mut seen = BTreeSet::new();
        let twice =
            (0..self.nodes.len()).flat_map(|node| self.served(node)).find(|address| !seen.insert(*address));
        if let Some(address) = twice {
            let at = self.began.elapsed().as_secs_f64();
            self.split_brain
                .get_or_insert(format!("split brain at {at:.6} s: two hosts answer for {address}"));
        }
    }
}

/// The world, for any task.
#[derive(Clone)]
pub(super) struct Shared(Arc<Mutex<World>>);

impl Shared {
    pub(super) fn new(config: &Config) -> Self {
        let node = Node { host: Host { config: config.clone(), ..Host::default() }, ..Node::default() };
        let nodes = vec![node; config.nodes.len()];
        Self(Arc::new(Mutex::new(World {
            nodes,
            trace: String::new(),
            split_brain: None,
            began: Instant::now(),
        })))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, World> {
        self.0.lock().expect("a run ends with its first panic")
    }
}

/// Runs a node's daemon until it exits.
pub(super) async fn daemon(node: usize, world: Shared) {
    let ((facts, fact_receiver), (events, event_receiver)) = (unbounded_channel(), unbounded_channel());
    let _ = facts.send(Fact::Host(host::Fact::Interface { name: "eth0".into(), index: 2, up: true }));
    world.lock().nodes[node].events = Some(events.clone());
    let machine = world.lock().nodes[node].host.cluster_machine(address(node));
    let clock = Clock::start();
    let host = FencedHost {
        instructor: FenceInstructor::default(),
        node,
        world: world.clone(),
        clock,
        running: BTreeSet::new(),
        facts,
        events,
    };
    let status = Driver::new(machine, host, clock, fact_receiver, event_receiver).run().await;
    world.lock().nodes[node].exit_status = Some(status);
}

struct FencedHost {
    instructor: FenceInstructor,
    node: usize,
    world: Shared,
    clock: Clock,
    running: BTreeSet<JobId>,
    facts: UnboundedSender<Fact>,
    events: UnboundedSender<HostEvent<WithCtdbTools>>,
}

impl HostOps<WithCtdbTools> for FencedHost {
    fn start(&mut self, job: JobId, what: Job) {
        self.running.insert(job);
        let (fact, done) = self.world.lock().nodes[self.node].host.perform_cluster_job(what);
        if let Some(fact) = fact {
            let _ = self.facts.send(fact);
        }
        let _ = self.events.send(HostEvent::Job(job, done));
    }

    fn cancel(&mut self, job: JobId) {
        self.running.remove(&job);
    }

    fn counts(&mut self, job: JobId, _: &Done) -> bool {
        self.running.remove(&job)
    }

    fn noticed(&mut self, _: &WithCtdbTools, notice: &Notice) {
        let mut world = self.world.lock();
        let at = world.began.elapsed().as_secs_f64();
        let _ = writeln!(world.trace, "{at:>11.6} n{} {notice}", self.node);
    }

    fn turned(&mut self, machine: &WithCtdbTools) {
        let mut world = self.world.lock();
        let now = world.now();
        let node = &mut world.nodes[self.node];
        let told = self.instructor.follow(machine.as_ref(), true);
        if let Some(cover) = told.cover {
            node.covered = cover.addresses;
        }
        if let Some(change) = told.blocking {
            change.apply(&mut node.blocked);
        }
        node.open_until = told.open_until.map_or(now, |end| now + end.since(self.clock.now()));
        node.is_leader = machine.as_ref().is_leader();
        world.check_split_brain();
    }
}

impl ClockFacts<WithCtdbTools> for FencedHost {
    fn time_of_day(&self, offset: i64) -> Fact {
        Fact::Host(host::Fact::TimeOfDay { offset })
    }

    fn woke(&self, slept: Duration) -> Fact {
        Fact::Host(host::Fact::Woke { slept })
    }
}
