//! A [`Ctdb`] that is built with [`Config::cluster`]: it runs the cluster machine, behind CTDB's jobs, notices and
//! accessors. This module only translates.

#![expect(deprecated, reason = "this is the adapter for those items")]

pub(crate) mod config;
mod inspection;
mod notices;
mod scripts;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use standin_base::host::{Done, Fact, FileError, Job};
use standin_base::machine::{AddressLease, Datagram, Deadline, Depth, Effect, Input, JobId, Machine, Outbox};
use standin_base::time::Instant;
use standin_cluster::{self as cluster, Cluster};
use standin_ctdb_tools::WithCtdbTools;
use standin_leases::node_list_file;

use self::inspection::Snapshot;
use self::scripts::{Event, Purpose};
use crate::config::Config;
use crate::notice::{Notice, StartRefusal};
use crate::{Ctdb, Order};

/// The exit status of a refused start (`EX_CONFIG`).
const EXIT_CONFIG: u8 = 78;

type Out<'a> = &'a mut Outbox<Ctdb>;

/// The cluster machine inside a [`Ctdb`].
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Embedded {
    config: Config,
    stage: Stage,
    /// The host's jobs that are running, and the last id given to one.
    jobs: BTreeMap<JobId, Running>,
    last_job: u64,
    /// The cluster machine's health checks that wait for the running `monitor` event, by name.
    checks: BTreeMap<JobId, String>,
    snapshot: Snapshot,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Stage {
    Unborn(Vec<Fact>),
    /// The `init` event runs. The host's facts arrive meanwhile, and tell which of the nodes this one is.
    Init(Vec<Fact>),
    Running(Box<WithCtdbTools>),
    Exited,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Running {
    /// A job of the cluster machine, under its own id, and the kernel's report of it for `test_mode`.
    Forwarded(JobId, Option<Fact>),
    Event(Event),
}

/// What the cluster machine has asked for, and the answers that it gets without the host.
struct Turn<'a> {
    now: Instant,
    out: Out<'a>,
    inputs: Vec<Input<'static, WithCtdbTools>>,
    /// What a refused start would be due to.
    refusal: Option<StartRefusal>,
}

impl Embedded {
    /// The adapter for a configuration that needs one.
    pub(crate) fn for_config(config: &Config) -> Option<Box<Self>> {
        config.cluster.as_ref()?;
        let (jobs, checks, snapshot) = Default::default();
        let stage = Stage::Unborn(Vec::new());
        Some(Box::new(Self { config: config.clone(), stage, jobs, last_job: 0, checks, snapshot }))
    }

    pub(crate) fn handle(&mut self, now: Instant, input: Input<'_, Ctdb>, out: Out<'_>) {
        let turn = &mut Turn { now, out, inputs: Vec::new(), refusal: None };
        match (input, &mut self.stage) {
            (_, Stage::Exited) => return,
            (Input::Wake, Stage::Unborn(facts)) => {
                self.stage = Stage::Init(core::mem::take(facts));
                self.run_event(turn, Event::new("init", Vec::new(), Purpose::Init));
            }
            (Input::Fact(fact), Stage::Unborn(facts) | Stage::Init(facts)) => facts.push(fact),
            (Input::Order(Order::Stop), Stage::Unborn(_) | Stage::Init(_)) => self.exit(turn, 0),
            (Input::Wake, _) => turn.inputs.push(Input::Wake),
            (Input::Fact(fact), _) => turn.inputs.push(Input::Fact(cluster::Fact::Host(fact))),
            (Input::Link(link, input), _) => {
                self.drive(turn, |inner, out| inner.handle(now, Input::Link(link, input), out));
            }
            (Input::Port(port, result), _) => {
                let failure = self.cluster().map(Cluster::address).zip(result.as_ref().err().copied());
                turn.refusal = failure.map(|(address, why)| StartRefusal::CannotListen { address, why });
                turn.inputs.push(Input::Port(port, result));
            }
            (Input::Job(job, done), _) => self.job_finished(turn, job, done),
            (Input::Order(order), _) => self.order(turn, order),
        }
        self.settle(turn);
    }

    pub(crate) fn datagram(&mut self, now: Instant, datagram: &Datagram, out: Out<'_>) {
        let turn = &mut Turn { now, out, inputs: Vec::new(), refusal: None };
        self.snapshot.count_datagram(datagram.peer.ip());
        self.drive(turn, |inner, out| inner.datagram(now, datagram, out));
        self.settle(turn);
    }

    pub(crate) fn datagrams_at(&self) -> Option<SocketAddr> {
        self.inner()?.datagrams_at()
    }

    pub(crate) fn address_lease(&self) -> Option<AddressLease> {
        self.inner()?.address_lease()
    }

    pub(crate) fn next_deadline(&self) -> Option<Deadline> {
        self.inner()?.next_deadline()
    }

    pub(crate) fn check(&self, depth: Depth) {
        self.inner().inspect(|inner| inner.check(depth));
    }

    fn inner(&self) -> Option<&WithCtdbTools> {
        if let Stage::Running(inner) = &self.stage { Some(inner) } else { None }
    }

    fn cluster(&self) -> Option<&Cluster> {
        self.inner().map(AsRef::as_ref)
    }

    /// Starts the cluster machine, once `init` has succeeded.
    fn start_cluster(&mut self, turn: &mut Turn<'_>) {
        let Stage::Init(facts) = core::mem::replace(&mut self.stage, Stage::Exited) else { return };
        let is_local = |node: &IpAddr| {
            facts.iter().any(|fact| matches!(fact, Fact::Appeared(place) if place.address == *node))
        };
        let mut nodes = self.config.cluster.iter().flat_map(|cluster| &cluster.nodes).copied();
        let Some(address) = self.config.listen.or_else(|| nodes.find(is_local)) else {
            return self.refuse(turn, StartRefusal::NoOwnAddress);
        };
        let Config { socket, status_socket, pid, .. } = &self.config;
        let cluster = Cluster::new(config::startup(&self.config, address));
        let status_socket = status_socket.as_deref().unwrap_or_default();
        self.stage = Stage::Running(Box::new(WithCtdbTools::new(cluster, socket, status_socket, *pid)));
        let facts = facts.into_iter().chain(config::assumed_interfaces(&self.config));
        turn.inputs.push(Input::Wake);
        turn.inputs.extend(facts.map(|fact| Input::Fact(cluster::Fact::Host(fact))));
    }

    fn order(&mut self, turn: &mut Turn<'_>, order: Order) {
        match order {
            Order::Stop => return turn.inputs.push(Input::Order(cluster::Order::Stop)),
            // There is no file to read.
            Order::Reload => return,
            Order::Monitor => {
                let due = scripts::CHECKS.map(|name| Input::Fact(cluster::Fact::ProcessExited(name.into())));
                return turn.inputs.extend(due);
            }
            Order::AnnouncementDropped(address) => {
                return turn.answer(JobId(0), cluster::Done::AnnouncementDropped(address));
            }
            Order::Follow(cluster) => self.config.cluster = Some(cluster),
            Order::SetLeaseTiming(timing) => self.config.quorum = Some(timing),
        }
        self.snapshot.configuration_changed();
        if let Some(address) = self.cluster().map(Cluster::address) {
            let config = Box::new(config::translate(&self.config, address));
            let assumed = config::assumed_interfaces(&self.config);
            turn.inputs.extend(assumed.map(|fact| Input::Fact(cluster::Fact::Host(fact))));
            turn.inputs.push(Input::Order(cluster::Order::Configure(config)));
        }
    }

    /// Feeds the cluster machine until it has no further input.
    fn settle(&mut self, turn: &mut Turn<'_>) {
        let now = turn.now;
        while !turn.inputs.is_empty() {
            for input in core::mem::take(&mut turn.inputs) {
                self.drive(turn, |inner, out| inner.handle(now, input, out));
            }
        }
        if let Stage::Running(inner) = &self.stage {
            self.snapshot.refresh(now, (**inner).as_ref());
        }
    }

    /// Makes one call of the cluster machine, and translates its effects.
    fn drive(
        &mut self,
        turn: &mut Turn<'_>,
        call: impl FnOnce(&mut WithCtdbTools, &mut Outbox<WithCtdbTools>),
    ) {
        let Stage::Running(inner) = &mut self.stage else { return };
        let mut effects = Outbox::new();
        call(inner, &mut effects);
        let address = Cluster::address((**inner).as_ref());
        for Datagram { peer, bytes } in effects.take_datagrams() {
            turn.out.send_datagram(peer, bytes);
        }
        for effect in effects.take() {
            match effect {
                Effect::Listen { port, on } => turn.out.push(Effect::Listen { port, on }),
                Effect::Unlisten { port } => turn.out.push(Effect::Unlisten { port }),
                Effect::Dial { link, from, to } => turn.out.push(Effect::Dial { link, from, to }),
                Effect::Send { link, bytes } => turn.out.send(link, bytes),
                Effect::Close { link, how } => turn.out.push(Effect::Close { link, how }),
                Effect::Start { job, what } => self.start_job(turn, job, what),
                // A script that has started runs to its end.
                Effect::Cancel { job } => drop(self.checks.remove(&job)),
                Effect::Notice(cluster::Notice::StartRefused(_)) => {
                    turn.out.notice(Notice::StartRefused(
                        turn.refusal.unwrap_or(StartRefusal::NotANode { address }),
                    ));
                }
                Effect::Notice(notice) => {
                    self.snapshot.noticed(&notice);
                    notices::translate(notice).into_iter().for_each(|notice| turn.out.notice(notice));
                }
                Effect::Exit { status } => self.exit(turn, status),
            }
        }
    }

    fn start_job(&mut self, turn: &mut Turn<'_>, id: JobId, job: cluster::Job) {
        let file = self.config.node_list_file.as_deref().map(String::from);
        let (job, report) = match (job, file) {
            (cluster::Job::ReadNodeList, Some(name)) => (Job::ReadFile { name }, None),
            (cluster::Job::WriteNodeList(text), Some(name)) => {
                (Job::WriteFile { name, content: text.into_bytes() }, None)
            }
            (cluster::Job::ReadNodeList, None) => {
                return turn.answer(id, cluster::Done::Read(Err(FileError::Missing)));
            }
            (cluster::Job::WriteNodeList(_), None) | (cluster::Job::WriteSerial(_), _) => {
                return turn.answer(id, cluster::Done::Written(Ok(())));
            }
            (
                cluster::Job::StoreDrain(_)
                | cluster::Job::StorePauseVersion(_)
                | cluster::Job::StoreGrantLimit(_)
                | cluster::Job::StoreGrantLimitWithAllowance(..),
                _,
            ) => {
                return turn.answer(id, cluster::Done::Written(Err(FileError::Denied)));
            }
            // The driver has chosen the timing for the fence that it has set up.
            (cluster::Job::AttachPacketFence { .. }, _) => {
                return turn.answer(id, cluster::Done::PacketFence(Ok(())));
            }
            (cluster::Job::LoadConfig, _) => {
                let active = self.cluster().map(|cluster| Box::new(cluster.config().clone()));
                return turn.answer(id, cluster::Done::Config(active.ok_or_else(Vec::new)));
            }
            (cluster::Job::Relayed { .. }, _) => return,
            (cluster::Job::SyncRoutes(_), _) => return turn.answer(id, cluster::Done::Routes(Vec::new())),
            (cluster::Job::FindHolders(_), _) => {
                return turn.answer(id, cluster::Done::Holders(Err("this driver cannot".into())));
            }
            (cluster::Job::AddAddress(place), _) => {
                (Job::AddAddress(place.clone()), Some(Fact::Appeared(place)))
            }
            (cluster::Job::RemoveAddress(place) | cluster::Job::RemoveCopy(place), _) => {
                (Job::DropAddress(place.clone()), Some(Fact::Vanished(place)))
            }
            (cluster::Job::Announce { interface, address }, _) => {
                (Job::Announce { interface, address }, None)
            }
            (cluster::Job::Tickle { connections, .. }, _) => {
                for cluster::Connection { server: from, client: to, .. } in connections {
                    self.start_on_host(turn, Job::Tickle { from, to }, Running::Forwarded(id, None));
                }
                return;
            }
            (
                cluster::Job::WatchConnections(_)
                | cluster::Job::UnwatchConnections(_)
                | cluster::Job::CloseConnections(_)
                | cluster::Job::Claim { .. },
                _,
            ) => return,
            (cluster::Job::Check { name, .. }, _) => return self.start_check(turn, id, name),
            (cluster::Job::Hook { command, environment, .. }, _) => {
                return self.run_event(turn, Event::for_hook(id, &command, &environment));
            }
            (cluster::Job::ActivateConfig | cluster::Job::RecordMoves(_) | cluster::Job::Respond(..), _) => {
                return;
            }
            // Newer jobs serve options that `ClusterConfig` cannot set.
            _ => return,
        };
        self.start_on_host(turn, job, Running::Forwarded(id, report.filter(|_| self.config.test_mode)));
    }

    fn start_on_host(&mut self, turn: &mut Turn<'_>, what: Job, running: Running) {
        self.last_job += 1;
        self.jobs.insert(JobId(self.last_job), running);
        turn.out.push(Effect::Start { job: JobId(self.last_job), what });
    }

    fn job_finished(&mut self, turn: &mut Turn<'_>, job: JobId, done: Done) {
        let (id, report) = match self.jobs.remove(&job) {
            Some(Running::Forwarded(id, report)) => (id, report),
            Some(Running::Event(event)) => return self.continue_event(turn, event, done),
            None => return,
        };
        let done = match done {
            Done::Read(read) => {
                let problem = read
                    .as_ref()
                    .ok()
                    .and_then(|text| node_list_file::parse(&String::from_utf8_lossy(text)).err());
                turn.refusal = Some(StartRefusal::BadNodeList {
                    line: problem.map_or(1, |problem| problem.line as u32),
                });
                cluster::Done::Read(read)
            }
            Done::Wrote(result) => cluster::Done::Written(result),
            Done::Address(result) => {
                turn.inputs.extend(report.map(|fact| Input::Fact(cluster::Fact::Host(fact))));
                cluster::Done::Address(result)
            }
            Done::Announced | Done::Kept(_) | Done::Scripts(_) | Done::Script(_) | Done::Lock(_) => {
                cluster::Done::Finished
            }
        };
        turn.answer(id, done);
    }

    fn refuse(&mut self, turn: &mut Turn<'_>, refusal: StartRefusal) {
        turn.out.notice(Notice::StartRefused(refusal));
        self.exit(turn, EXIT_CONFIG);
    }

    fn exit(&mut self, turn: &mut Turn<'_>, status: u8) {
        self.stage = Stage::Exited;
        turn.out.push(Effect::Exit { status });
    }
}

impl Turn<'_> {
    fn answer(&mut self, job: JobId, done: cluster::Done) {
        self.inputs.push(Input::Job(job, done));
    }
}
