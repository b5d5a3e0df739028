//! Carries out the cluster machine's jobs on this host.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use futures_util::FutureExt as _;
use standin_cluster::{
    Done, Fact, HookConfig, Job, Notice, OtherHolder, Private, RequestId, Response, RouteFailure, RouteSet,
    is_peer_port,
};
use standin_core::address_options::is_link_local;
use standin_core::host;
use standin_core::machine::{Datagram, Effect, Endpoint, Input, JobId, PortId};
use standin_core::time::{Duration, Instant};
use standin_recording::encoder::EncodedDone;
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::{AbortHandle, spawn_local};

use super::active::{Active, Loaded};
use super::announcer::Announcer;
use super::beacons::Beacons;
use super::connections::Connections;
use super::facts::{self, DuplicateWatch, Kernel};
use super::fencing::Fencing;
use super::history_store::HistoryStore;
use super::log::Log;
use super::protection::ProtectionWatch;
use super::start::Extension;
use super::upkeep::AddressUpkeep;
use super::views::{Schedule, Views};
use super::{
    beacon_record, claims, commands, failed_starts, kept_connections, last_held, served_until, started_mark,
};
use crate::checks::probes::Probes;
use crate::checks::units;
use crate::clock::Clock;
use crate::control::Control;
use crate::net::neighbours::announcements::Announcement;
use crate::net::neighbours::router_probe;
use crate::net::routes::gateways::{self, RouteLister};
use crate::net::routes::worker::RouteWorker;
use crate::net::{Which, neighbours};
use crate::os::blocking::{on_file, within};
use crate::os::instance;
use crate::os::launcher::Launcher;
use crate::os::located_error::LocatedError;
use crate::os::worker::RUN_FILES;
use crate::os::{self, realtime};
use crate::recorder::Recorder;
use crate::recorder::relay::Relay;
use crate::runtime::cluster_key::guard::KeyGuard;
use crate::runtime::driver::{ClockFacts, HostEvent, HostOps};
use crate::runtime::jobs::{addresses, files};
use crate::runtime::moves_file::MovesFile;
use crate::runtime::pace::Pace;
use crate::runtime::streams::Handshake;
use crate::runtime::streams::fd_limit::Caller;
use crate::runtime::streams::noise::End;
use crate::state_files::maintenance_files;

/// The host's side of the sans-IO interface.
pub(super) struct ClusterHostOps<E: Extension> {
    /// This node.
    pub(super) address: IpAddr,
    pub(super) extension: E,
    pub(super) clock: Clock,
    pub(super) results: UnboundedSender<HostEvent<E::Machine>>,
    pub(super) facts: UnboundedSender<Fact>,
    pub(super) kernel: Kernel,
    pub(super) active: Active,
    pub(super) key: KeyGuard,
    pub(super) fencing: Fencing,
    pub(super) beacons: Beacons,
    pub(super) duplicates: DuplicateWatch,
    pub(super) probes: Rc<Probes>,
    pub(super) launcher: Launcher,
    pub(super) connections: Connections,
    pub(super) moves: MovesFile,
    pub(super) history: HistoryStore,
    pub(super) control: Control,
    pub(super) views: Views,
    pub(super) recorder: Recorder,
    pub(super) relay: Rc<Relay>,
    pub(super) work: Work,
}

/// What is empty at the start.
#[derive(Default)]
pub(super) struct Work {
    /// The jobs whose results are awaited.
    running: BTreeMap<JobId, AbortHandle>,
    announcer: Announcer,
    /// The file that was loaded last, until it is activated.
    loaded: Rc<Cell<Option<Loaded>>>,
    /// The places of the errors of the file that was refused last, until the machine reports them.
    error_places: Rc<Cell<Vec<Option<String>>>>,
    /// Starts with the first route or rule.
    routes: Option<RouteWorker>,
    /// The revision of the status that the control server knows of.
    status_revision: u64,
    /// The revision of the death notice that the guard has.
    death_notice_revision: Option<u64>,
    /// The number of dropped log lines that the machine knows of.
    log_lines_dropped: u64,
    /// Whether the machine knows the guard to be missing.
    lacks_guard: bool,
    /// What the next daemon has to know. It is written at the exit, when no heartbeat waits for the disk.
    kept_connections: BTreeMap<IpAddr, i64>,
    served_until: Option<i64>,
    route_lister: RouteLister,
    units: units::UnitWatch,
    upkeep: AddressUpkeep,
    protection: ProtectionWatch,
    log: Log,
    /// Limits the time spent on views.
    pace: Pace,
    schedule: Schedule,
}

impl<E: Extension> ClusterHostOps<E> {
    /// Runs a job as a task, which begins after this turn.
    fn spawn(&mut self, job: JobId, work: impl Future<Output = Done> + 'static) {
        let results = self.results.clone();
        let task = spawn_local(async move { drop(results.send(HostEvent::Job(job, work.await))) });
        self.work.running.insert(job, task.abort_handle());
    }

    fn load_config(&self) -> impl Future<Output = Done> + use<E> {
        let (path, slot) = (self.active.path().to_owned(), Rc::clone(&self.work.loaded));
        let (redactor, recorded) = self.recorder.for_loading().unzip();
        let (own, active) = (self.address, Arc::clone(&self.active.file));
        let sources = Arc::clone(&self.active.sources);
        let launcher = self.launcher.clone();
        let ring_size = self.recorder.ring_size();
        let load = move |path: &Path| {
            let (loaded, mut config) = Loaded::read(path, own, &active, ring_size, &launcher)?;
            config.host.is_edited = loaded.sources != sources;
            let encode = |redactor| EncodedDone::new(redactor, Done::Config(Ok(config.clone().into())));
            Ok((loaded, redactor.as_ref().map(encode), config))
        };
        let error_places = Rc::clone(&self.work.error_places);
        error_places.take();
        async move {
            let read = on_file(&path, load).await;
            Done::Config(
                match read.unwrap_or_else(|panicked| Err(LocatedError::from(panicked.to_string()))) {
                    Ok((loaded, encoded, config)) => {
                        slot.set(Some(loaded));
                        if let Some(recorded) = recorded {
                            recorded.set(encoded);
                        }
                        Ok(Box::new(config))
                    }
                    Err(errors) => {
                        error_places.set(errors.places());
                        Err(errors.lines().map(str::to_owned).collect())
                    }
                },
            )
        }
    }

    fn run_hook(
        &mut self,
        job: JobId,
        name: &str,
        command: String,
        mut environment: Vec<(String, String)>,
        timeout: Duration,
    ) {
        self.active.file.add_node_variables(self.address, &mut environment);
        let hook = commands::hook(name, command, environment, timeout);
        let run = commands::run_hook(&self.launcher, name, hook);
        self.spawn(job, run.map(|ended| Done::Command(ended.end, Private::new(ended.line))));
    }

    /// Only a failure has a result.
    fn announce(&self, job: JobId, announcement: Announcement) {
        self.work.announcer.announce(&self.kernel.net, job, announcement, || {
            let results = self.results.clone();
            move |job, address| drop(results.send(HostEvent::Job(job, Done::AnnouncementDropped(address))))
        });
    }

    fn activate_config(&mut self) {
        let Some(loaded) = self.work.loaded.take() else { return };
        self.extension.activated(&loaded.file.own_part(loaded.node), loaded.is_witness);
        self.probes.retain(|name| loaded.file.checks.iter().any(|check| check.name == name));
        self.beacons.set_nodes(&loaded.file.nodes, self.address);
        self.recorder.reloaded(loaded.file.recorder);
        self.relay.set_ring(self.recorder.ring());
        self.active.last_reload.set_ring_size(self.recorder.ring_size());
        self.views.configure(&loaded.file);
        self.active.reloaded(loaded);
    }

    fn sync_routes(&mut self, job: JobId, sets: Vec<RouteSet>) {
        let facts = self.facts.clone();
        let start = || RouteWorker::start(move || drop(facts.send(Fact::RoutesChanged)));
        match self.work.routes.take().map_or_else(start, Ok) {
            Ok(worker) => {
                let synced = self.work.routes.insert(worker).sync(self.active.routes(sets));
                self.spawn(job, async { Done::Routes(synced.await) });
            }
            Err(error) => {
                let problem = format!("routes and rules cannot be installed: {error}");
                self.spawn(job, async { Done::Routes(vec![RouteFailure::new(None, problem)]) });
            }
        }
    }

    /// A status includes what is on disk now, and after a reload its requester finds the new files in the run directory,
    /// unless the disk hangs.
    fn respond(&self, request: RequestId, mut response: Response) {
        if !matches!(response, Response::Reloaded { .. } | Response::Status { .. }) {
            return self.control.respond(request, response);
        }
        let Some(reply) = self.control.take_reply(request) else { return };
        let edits = self.active.edits.clone();
        spawn_local(async move {
            if let Response::Status { status } = &mut response {
                edits.refresh().await;
                edits.add_to(status);
            } else {
                RUN_FILES.flushed().await;
            }
            let _ = reply.send(response);
        });
    }
}

/// Reads the stored serial at the start. A disk that hangs fails the start: the node would count from 0 again.
pub(super) fn read_serial() -> std::io::Result<Result<Vec<u8>, host::FileError>> {
    within(std::time::Duration::from_secs(5), || files::read_blocking(&serial_file()))
}

fn serial_file() -> PathBuf {
    instance::state_directory().join("serial")
}

fn node_list() -> PathBuf {
    instance::state_directory().join("nodes")
}

async fn store_node_list(text: &str) -> Result<(), host::FileError> {
    files::write(&node_list(), text.as_bytes()).await?;
    crate::state_files::founders::remove().await;
    Ok(())
}

impl<E: Extension> HostOps<E::Machine> for ClusterHostOps<E> {
    fn start(&mut self, job: JobId, what: Job) {
        let kernel = self.kernel.clone();
        if let Job::RemoveAddress(placed) | Job::DetachAddress(placed) | Job::RemoveCopy(placed) = &what {
            self.work.announcer.withdraw(job, placed);
        }
        match what {
            Job::ReadNodeList => self.spawn(job, async { Done::Read(files::read(&node_list()).await) }),
            Job::WriteNodeList(text) => {
                self.spawn(job, async move { Done::Written(store_node_list(&text).await) });
            }
            Job::WriteSerial(text) => {
                self.spawn(
                    job,
                    async move { Done::Written(files::write(&serial_file(), text.as_bytes()).await) },
                );
            }
            Job::AttachPacketFence { interfaces } => {
                let attached = self.fencing.attach(interfaces, self.facts.clone());
                self.spawn(job, async { Done::PacketFence(attached) });
            }
            Job::StoreDrain(record) => {
                self.spawn(
                    job,
                    async move { Done::Written(crate::state_files::drain_file::store(record).await) },
                );
            }
            Job::StorePauseVersion(version) => self.spawn(job, async move {
                Done::Written(maintenance_files::store_pause_version(version).await)
            }),
            Job::StoreGrantLimit { limit, allowance } => self.spawn(job, async move {
                Done::Written(maintenance_files::store_grant_limit(limit, allowance).await)
            }),
            Job::LoadConfig => {
                // Stuck runs of a check must not keep its replacement from being tried.
                self.probes.retain(|_| true);
                self.spawn(job, self.load_config());
            }
            Job::ActivateConfig => self.activate_config(),
            Job::AddAddress(placed) => self.spawn(job, async move {
                let added = kernel.net.add(&placed).await;
                kernel.settle().await;
                Done::Address(added)
            }),
            Job::RemoveAddress(placed) => {
                let removal = self.connections.remove_address(placed);
                self.spawn(job, async move {
                    let removed = removal.await;
                    kernel.settle().await;
                    Done::Address(removed)
                });
            }
            Job::DetachAddress(placed) => {
                self.connections.unwatch(placed.address);
                self.spawn(job, async move {
                    let removed = kernel.net.drop(&placed).await;
                    kernel.settle().await;
                    Done::Address(removed)
                });
            }
            Job::DestroyConnections { place, all } => {
                let destruction =
                    self.connections.destroy(place, if all { Which::All } else { Which::Unsilenced });
                self.spawn(job, destruction.map(|()| Done::Finished));
            }
            Job::StoreKeptConnections(all) => self.work.kept_connections = all,
            Job::StoreServedUntil(until) => self.work.served_until = Some(until),
            Job::StoreFailedStarts(lines) => self.spawn(job, failed_starts::store_starts(lines)),
            Job::StoreFailedDrills(drills) => self.spawn(job, failed_starts::store_drills(drills)),
            Job::StoreBeaconRecord(record) => self.spawn(job, beacon_record::store(&record)),
            Job::StoreLastHeld(addresses) => last_held::store(addresses),
            Job::StoreClusterStarted => self.spawn(job, started_mark::store()),
            Job::RemoveCopy(placed) => self.spawn(job, async move {
                let removed = kernel.net.drop(&placed).await;
                if is_link_local(placed.address) {
                    addresses::destroy_connections(&kernel.net, &placed, Which::All).await;
                }
                kernel.settle().await;
                Done::Address(removed)
            }),
            Job::Announce { interface, address } => {
                self.announce(job, Announcement { interface, address, part: None });
            }
            Job::AnnouncePart { interface, address, part } => {
                self.announce(job, Announcement { interface, address, part: Some(part) });
            }
            Job::Tickle { interface, connections } => self.connections.tickle(interface, connections),
            Job::WatchConnections(placed) => self.connections.watch(placed),
            Job::UnwatchConnections(address) => _ = self.connections.unwatch(address),
            Job::CloseConnections(placed) => self.connections.close(placed),
            Job::SyncRoutes(sets) => self.sync_routes(job, sets),
            Job::Check { name, probe, timeout } => {
                let (probes, limit) = (Rc::clone(&self.probes), std::time::Duration::from_micros(timeout.0));
                self.spawn(job, async move {
                    let (end, line) = probes.run(name, probe, limit).await;
                    Done::Command(end, Private::new(line))
                });
            }
            Job::Hook { name, command, environment, timeout } => {
                self.run_hook(job, &name, command, environment, timeout);
            }
            Job::Verdict(call) => {
                let environment = commands::verdict_variables(&call);
                self.run_hook(job, HookConfig::VERDICT, call.command, environment, call.timeout);
            }
            Job::SetCleanup { command, mut environment, timeout, .. } => {
                let queue = commands::queue_of(&environment);
                self.active.file.add_node_variables(self.address, &mut environment);
                let hook = command.map(|command| commands::hook("cleanup", command, environment, timeout));
                commands::set_cleanup(&self.launcher, &queue, hook, self.active.file.commands.at_once);
            }
            Job::Claim { action, command, mut environment, timeout, .. } => {
                self.active.file.add_node_variables(self.address, &mut environment);
                let calls = &self.views.metrics.claim_calls;
                let call = claims::run(&self.launcher, (command, action), environment, timeout, calls);
                self.spawn(job, call);
            }
            Job::StartUnit(unit) => {
                let start = units::start(self.launcher.clone(), unit.clone());
                self.spawn(job, self.work.units.clone().changing(unit, start));
            }
            Job::StopUnit { unit, is_exiting } => {
                let stop = units::stop(self.launcher.clone(), unit.clone(), is_exiting);
                self.spawn(job, self.work.units.clone().changing(unit, stop));
            }
            Job::QueryUnits(all) => {
                self.spawn(job, self.work.units.clone().query(self.launcher.clone(), all));
            }
            Job::GuardUnits(all) => units::guard(&self.launcher, all),
            Job::FindHolders(places) => self.spawn(job, async move {
                let found = kernel.net.find_holders(&places).await.map_err(|error| error.to_string());
                Done::Holders(
                    found.map(|all| all.into_iter().map(|it| OtherHolder::new(it.address, it.mac)).collect()),
                )
            }),
            Job::OpenBeacons { interfaces } => {
                self.beacons.open(interfaces);
                self.beacons.set_nodes(&self.active.file.nodes, self.address);
            }
            Job::SendBeacon(beacon) => self.beacons.send(&beacon),
            Job::FlushBeacons => self.spawn(job, self.beacons.flush().map(|()| Done::Finished)),
            Job::ListRoutes(interface) => {
                let floating = Arc::clone(&self.active.floating);
                let listing = self.work.route_lister.clone().list(kernel.net, interface, floating);
                self.spawn(job, listing.map(Done::LinkRoutes));
            }
            Job::AskGateway { interface, gateway, source } => {
                self.spawn(
                    job,
                    gateways::ask(kernel.net, interface, gateway, source).map(Done::GatewayProbed),
                );
            }
            Job::AwaitNeighbour(networks) => {
                self.spawn(job, neighbours::listen(kernel.net, networks).map(Done::NeighbourHeard));
            }
            Job::WatchRouters(queries) => {
                let floating = Arc::clone(&self.active.floating);
                self.spawn(job, router_probe::watch(kernel.net, queries, floating).map(Done::Routers));
            }
            Job::RecordMoves(moves) => {
                self.moves.record(moves.iter().map(|record| self.views.record(record.clone())));
                self.history.record(moves);
            }
            Job::PeerHistory { peer, digest } => self.history.peer_reported(peer, digest),
            Job::Respond(request, response) => self.respond(request, response),
            Job::Relayed { from, bytes } => self.relay.received(from, bytes),
        }
    }

    fn cancel(&mut self, job: JobId) {
        if let Some(task) = self.work.running.remove(&job) {
            task.abort();
        }
    }

    fn counts(&mut self, job: JobId, done: &Done) -> bool {
        self.work.running.remove(&job).is_some() || matches!(done, Done::AnnouncementDropped(_))
    }

    fn noticed(&mut self, machine: &E::Machine, notice: &Notice) {
        self.work.log.notice(notice, machine.as_ref().log_level(notice), &self.active.file);
        if let Notice::ReloadFailed { errors, .. } = notice {
            self.work.loaded.set(None);
            self.active.reload_failed(errors, self.work.error_places.take());
        } else if let Notice::Listening { .. } = notice {
            self.active.grant_status_access();
        } else if let Notice::Stopping = notice {
            os::systemd::extend_stop_timeout();
        }
    }

    /// Streams between nodes are mostly idle, so only keepalives show that a firewall has begun to drop them.
    fn patience(&self, _: &E::Machine, port: PortId) -> Option<std::time::Duration> {
        is_peer_port(port).then_some(std::time::Duration::from_secs(5))
    }

    fn caller(&self, port: PortId, _: &Endpoint) -> Caller {
        if is_peer_port(port) { Caller::Peer } else { Caller::Client }
    }

    fn woke_late(&mut self, delay: Duration) {
        self.views.metrics.woke_late(delay);
    }

    fn tls_of(&self, port: PortId) -> Option<Handshake> {
        is_peer_port(port).then(|| self.key.handshake(End::Accepts))
    }

    fn tls_to_dial(&self) -> Option<Handshake> {
        Some(self.key.handshake(End::Dials))
    }

    fn seal(&mut self, machine: &E::Machine, datagrams: Vec<Datagram>) -> Vec<Datagram> {
        self.key.seal(machine, datagrams)
    }

    fn open(
        &mut self,
        machine: &E::Machine,
        datagram: Datagram,
        answers: &mut Vec<Datagram>,
    ) -> Option<Datagram> {
        self.key.open(machine, datagram, answers)
    }

    fn giving(&mut self, now: Instant, input: &Input<'_, E::Machine>) {
        self.work.schedule.now = Some(now);
        if !matches!(input, Input::Wake | Input::Fact(Fact::Beacons(_))) {
            self.work.schedule.mark_changed();
        }
        self.recorder.input(now, input);
        self.extension.giving(input);
        if let Input::Fact(fact) = input {
            self.beacons.follow(fact);
            if let Fact::Host(fact) = fact {
                self.active.choice.follow(fact);
            }
            if let Fact::OtherVrfs(all) = fact {
                self.fencing.set_other_vrfs(all);
            } else if let Fact::InterfacesChosen(all) = fact {
                self.active.interfaces_chosen(all);
                self.extension.activated(&self.active.file.own_part(Some(self.address)), false);
            } else if let Fact::Host(host::Fact::Appeared(place)) = fact
                && place.address.is_ipv4()
                && !self.active.floating.contains(&place.address)
            {
                self.work.upkeep.hasten();
            }
        }
    }

    fn giving_datagram(&mut self, now: Instant, datagram: &Datagram) {
        self.work.schedule.now = Some(now);
        self.recorder.datagram(now, datagram);
    }

    fn decided(&mut self, machine: &E::Machine, effects: &[Effect<E::Machine>], datagrams: &[Datagram]) {
        if !effects.iter().all(|effect| matches!(effect, Effect::Start { what: Job::SendBeacon(_), .. })) {
            self.work.schedule.mark_changed();
        }
        self.extension.decided(machine, effects);
        self.work.log.follow(machine.as_ref());
        self.recorder.decided(machine, effects, datagrams);
        self.active.last_reload.set_ring_size(self.recorder.ring_size());
    }

    fn accepts_batches(&self) -> bool {
        true
    }

    fn accepts_batches_of_results(&self) -> bool {
        true
    }

    fn turned(&mut self, machine: &E::Machine) {
        realtime::resume_realtime();
        let (cluster, now) = (machine.as_ref(), self.work.schedule.now.unwrap_or(Instant::START));
        let is_viewed = self.views.follow_lease(cluster, self.clock, now);
        self.history.follow_lease(now, cluster.lease_end());
        if let Some(before) = self.fencing.follow(cluster) {
            self.views.metrics.renewed(before);
        }
        let revision = cluster.death_notice_revision();
        let has_new_sessions = self.key.take_session_change();
        if self.work.death_notice_revision.replace(revision) != Some(revision) || has_new_sessions {
            self.fencing.set_death_notice(cluster, self.key.seal_in_advance(machine, cluster.death_notice()));
        }
        commands::follow_lease(&self.launcher, cluster, self.clock);
        if let Some(peers) = self.key.take_change() {
            let _ = self.facts.send(facts::of_keys(peers));
        }
        let revision = cluster.status_revision();
        if std::mem::replace(&mut self.work.status_revision, revision) != revision {
            self.control.status_changed();
        }
        if !self.work.schedule.is_due(cluster) && !is_viewed {
            return;
        }
        self.work.pace.look(|| {
            self.work.schedule.updated(cluster);
            self.views.metrics.fence_repairs = self.fencing.repairs();
            self.views.follow(cluster, &self.active, now);
            self.extension.poll(cluster, self.clock.now());
            self.work.upkeep.poll(cluster, &self.active, &self.kernel.net, self.clock);
            if cluster.node_list().is_some() {
                self.active.choice.search(&self.active.file, &self.facts);
                self.work.protection.poll(cluster, &self.active.file, self.clock.now());
            }
            if std::mem::replace(&mut self.work.lacks_guard, self.fencing.lacks_guard())
                != self.work.lacks_guard
            {
                let _ = self.facts.send(Fact::GuardMissing(self.work.lacks_guard));
            }
            if let Some(problem) = self.recorder.counts.take_news() {
                let _ = self.facts.send(Fact::RecorderStopped(problem));
            }
            let dropped = os::log::dropped_lines();
            if std::mem::replace(&mut self.work.log_lines_dropped, dropped) != dropped {
                let _ = self.facts.send(Fact::LogLinesDropped(dropped));
            }
            let watch = &mut self.duplicates;
            for fact in
                [watch.new_responders(), watch.follow(cluster), watch.new_claim()].into_iter().flatten()
            {
                let _ = self.facts.send(fact);
            }
        });
    }

    fn ended(&mut self) {
        self.views.end();
        std::mem::take(&mut self.work.running).values().for_each(AbortHandle::abort);
        self.fencing.end();
        if !self.work.kept_connections.is_empty() {
            kept_connections::store(&self.work.kept_connections);
        }
        self.work.served_until.into_iter().for_each(served_until::store);
        last_held::flush();
        self.views.service.stops();
        RUN_FILES.flush();
        self.extension.ended();
        self.relay.close();
        self.recorder.ended();
    }
}

impl<E: Extension> ClockFacts<E::Machine> for ClusterHostOps<E> {
    fn time_of_day(&self, offset: i64) -> Fact {
        Fact::Host(host::Fact::TimeOfDay { offset })
    }

    fn woke(&self, slept: Duration) -> Fact {
        Fact::Host(host::Fact::Woke { slept })
    }
}
