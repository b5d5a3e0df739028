//! What a simulated host does for its daemon: its files, health checks, hooks, routes and fence.

mod announcements;
mod commands;
mod driver;
mod findings;
mod history;
mod loading;
mod routes;
pub(super) mod shared_history;
mod stored;
mod stored_drain;
mod stored_drills;
pub(super) mod systemd;
pub(crate) mod verdicts;
mod wiring;

use std::collections::{BTreeSet, VecDeque};
use std::net::IpAddr;

use standin_base::host;
use standin_base::machine::{Datagram, JobId};
use standin_base::sorted::{SortedMap, SortedSet};
use standin_base::time::{Duration, Instant};
use standin_cluster::{
    Cluster, Config, Done, Fact, Fence, HookConfig, Job, Request, RequestId, Response, RouteSet, Startup,
    Status,
};
use standin_leases::node_list::NodeList;
use standin_leases::{Plant, Plants, node_list_file};
use standin_sim_engine::world::disk::{Disk, DiskJob};
use standin_sim_engine::world::host_model::HostModel;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::input_text::Payload;
use standin_sim_engine::world::scripts::ScriptFault;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, Translator, World};

use self::commands::{record_run, run_check, run_hook};
use self::findings::find_holders;
pub(super) use self::findings::{NO_UPLINK, endpoint_failure, interface_problems, packet_fence_state};
pub(super) use self::loading::{as_written, awaits_network, has_interface, interfaces, rename_interface};
use self::routes::sync_routes;
pub(super) use self::stored::Files;
use self::stored_drain::store_drain;
pub(super) use self::stored_drain::{DRAINED, stored_drain};
use self::stored_drills::store_drills;
pub(super) use self::stored_drills::stored_drills;
use self::systemd::Systemd;
pub(super) use self::wiring::world;
use super::beacons::{self, Dropped};
use super::clients::{self, Clients};
use super::hooks::state_of;
use super::provider::{self, Provider, ProviderFault};
use super::remedy::Remedy;
use super::settings::Layout;
use crate::daemon::{RunsCluster as _, Simulated, daemon};
use crate::oracle::{Orders, Turn};
use crate::script_faults;

/// The stored node list, on the world's disk.
pub(super) const NODE_LIST: &str = "nodes";
/// The version of the last pause.
const PAUSE_VERSION: &str = "pause-version";
/// The longest timing for which the daemon may have given grants.
const GRANT_LIMIT: &str = "grant-limit";
/// The stored serial, on the world's disk.
pub(super) const SERIAL: &str = "serial";
/// The exit status of a daemon whose file has an error.
const BAD_CONFIG: u8 = 78;
/// How many hooks a host remembers.
const HOOKS_KEPT: usize = 256;

/// How long a command takes, and how long a file, the kernel or the list of processes.
const COMMAND: (Duration, Duration) = (Duration::from_millis(3), Duration::from_millis(15));
const QUICK: (Duration, Duration) = (Duration(100), Duration(900));

/// How long a daemon waits for answers to its ARP and neighbour discovery probes.
const PROBING: Duration = Duration::from_millis(900);

/// What is wrong with a host; it survives a reboot.
#[derive(Clone, Debug, Default)]
pub(super) struct Faults {
    /// By the name of the check.
    pub(super) checks: SortedMap<String, ScriptFault>,
    pub(super) hooks: SortedMap<String, ScriptFault>,
    /// The checks whose service has stopped.
    pub(super) stopped: SortedSet<String>,
    /// The checks whose service runs and does not answer.
    pub(super) hung: SortedSet<String>,
    /// By the name of the unit.
    pub(super) units: SortedMap<String, systemd::UnitEvent>,
    pub(super) refuses_routes: bool,
    pub(super) refuses_removals: bool,
    /// Its log is not read, and the queue before it is full.
    pub(super) log_stalled: bool,
    pub(super) drops_announcements: bool,
    /// Its interfaces on the clients' network are bridges whose uplink is down.
    pub(super) lacks_uplink: bool,
    /// Another program has the port of its `holder-endpoint`.
    pub(super) blocks_endpoint: bool,
    /// Its first interface on the clients' network has another name than the layout's.
    is_renamed: bool,
    pub(super) dropped_beacons: Dropped,
    /// The gateway does not answer its probes, but still forwards the client's packets.
    pub(super) is_ignored_by_gateway: bool,
    /// The gateway's neighbour entries for the addresses that it holds name another machine.
    pub(super) is_stale_at_gateway: bool,
    pub(super) lacks_default_route: bool,
    pub(super) provider: Option<ProviderFault>,
}

/// What a host's daemon has done.
#[derive(Clone, Debug, Default)]
pub(super) struct Activity {
    /// The hooks that it has started, the latest last.
    pub(super) hooks: VecDeque<String>,
    /// Only the oracle asks for these.
    pub(super) turns: Vec<Turn>,
    /// When the last run of a check that hangs will time out.
    pub(super) check_hangs_until: Moment,
    pub(super) hook_log: crate::hooks::HookLog,
    /// The nodes for which it has started `node-lost`, in that order.
    pub(super) lost_nodes: Vec<IpAddr>,
    pub(super) routes: Vec<RouteSet>,
    /// The first address whose routes failed when they were last tried.
    pub(super) unrouted: Option<IpAddr>,
    /// How many connections it has reset.
    pub(super) resets: u32,
    /// The addresses whose connections it watches.
    pub(super) watched: BTreeSet<IpAddr>,
    /// How often it has asked who answers for its addresses, and no host did.
    pub(super) unanswered_probes: u32,
    /// When it sent its last probes to a gateway, by its own clock, the latest last.
    pub(super) gateway_probes: [Option<Instant>; 6],
    /// When it last announced an address.
    pub(super) announced: Moment,
    /// The addresses whose request is on its way, and is followed by a reply and a probe.
    whole_announcements: BTreeSet<IpAddr>,
    log_lines_dropped: u64,
    pub(super) beacon_interfaces: Vec<String>,
    pub(super) beacons: beacons::capture::Capture,
    pub(super) last_request: u64,
    /// Its requests in the order of their ids, each with whether it was done, once it is answered.
    pub(super) requests: Vec<(Request, Option<bool>)>,
    pub(super) unanswered: BTreeSet<RequestId>,
    /// The response to the last request.
    pub(super) response: Option<Response>,
}

#[derive(Clone, Debug, Default)]
struct State {
    faults: Faults,
    orders: Orders,
    activity: Activity,
    systemd: Systemd,
    driver: driver::Driver,
    history: shared_history::Keeper,
    /// The start of the daemon that `activity` belongs to.
    life: u32,
    /// Only the first host has these, for all.
    clients: Clients,
    provider: Provider,
    remedy: Option<Remedy>,
    messages: Vec<verdicts::Message>,
}

pub(super) fn files(world: &World<impl Simulated>, host: HostId) -> &Files {
    world.host(host).disk.typed.get()
}

pub(super) fn files_mut(world: &mut World<impl Simulated>, host: HostId) -> &mut Files {
    world.disk(host).typed.get_mut()
}

pub(super) fn faults(world: &World<impl Simulated>, host: HostId) -> &Faults {
    &world.host(host).attachment.get::<State>().faults
}

pub(super) fn faults_mut(world: &mut World<impl Simulated>, host: HostId) -> &mut Faults {
    &mut world.attachment(host).get_mut::<State>().faults
}

pub(super) fn orders(world: &World<impl Simulated>, host: HostId) -> Orders {
    world.host(host).attachment.get::<State>().orders
}

pub(super) fn orders_mut(world: &mut World<impl Simulated>, host: HostId) -> &mut Orders {
    &mut world.attachment(host).get_mut::<State>().orders
}

pub(super) fn clients(world: &World<impl Simulated>) -> &Clients {
    &world.host(HostId(0)).attachment.get::<State>().clients
}

pub(super) fn clients_mut(world: &mut World<impl Simulated>) -> &mut Clients {
    &mut world.attachment(HostId(0)).get_mut::<State>().clients
}

pub(super) fn provider(world: &World<impl Simulated>) -> &Provider {
    &world.host(HostId(0)).attachment.get::<State>().provider
}

pub(super) fn provider_mut(world: &mut World<impl Simulated>) -> &mut Provider {
    &mut world.attachment(HostId(0)).get_mut::<State>().provider
}

/// The last remedy that was applied after the heal.
pub(super) fn remedy(world: &World<impl Simulated>) -> Option<Remedy> {
    world.host(HostId(0)).attachment.get::<State>().remedy
}

pub(super) fn remedy_mut(world: &mut World<impl Simulated>) -> &mut Option<Remedy> {
    &mut world.attachment(HostId(0)).get_mut::<State>().remedy
}

/// What the daemon that was started last has done; none if it has done nothing.
pub(super) fn activity(world: &World<impl Simulated>, host: HostId) -> Option<&Activity> {
    let state: &State = world.host(host).attachment.get();
    (state.life == world.host(host).lives).then_some(&state.activity)
}

pub(super) fn activity_mut(world: &mut World<impl Simulated>, host: HostId) -> &mut Activity {
    let life = world.host(host).lives;
    let state: &mut State = world.attachment(host).get_mut();
    if std::mem::replace(&mut state.life, life) != life {
        state.activity = Activity::default();
    }
    &mut state.activity
}

/// The configuration that a host's daemon has loaded; without a daemon, its file.
pub(super) fn active_config(world: &World<impl Simulated>, host: HostId) -> &Config {
    world.host(host).cluster().map_or_else(|| &*files(world, host).config, Cluster::config)
}

/// What `standin status` would show on a host whose daemon has joined the cluster.
pub(super) fn status(world: &World<impl Simulated>, host: HostId) -> Option<Status> {
    let (machine, now) = daemon(world, host).filter(|(machine, _)| machine.node_list().is_some())?;
    Some(machine.status(now))
}

/// The node list on a host's disk, if there is one that can be read.
pub(super) fn stored_list(world: &World<impl Simulated>, host: HostId) -> Option<NodeList> {
    let bytes = world.host(host).disk.read(NODE_LIST).ok()?;
    node_list_file::parse(std::str::from_utf8(bytes).ok()?).ok()
}

/// Whether a daemon has seen the end of the cluster's start-up since its host has booted.
pub(super) fn has_seen_start_up(world: &World<impl Simulated>, host: HostId) -> bool {
    files(world, host).started_in == Some((host, world.host(host).disk.reboots))
}

/// The limit for long grants on a disk, and its allowance.
pub(super) fn stored_grant_limit(disk: &Disk) -> [Duration; 2] {
    let (numbers, _) = disk.read(GRANT_LIMIT).unwrap_or_default().as_chunks();
    [0, 1].map(|at| Duration(numbers.get(at).copied().map_or(0, u64::from_le_bytes)))
}

/// The number that the daemon on `at` has for a node.
pub(super) fn number_at(world: &World<impl Simulated>, at: HostId, node: IpAddr) -> Option<u32> {
    Some(world.host(at).cluster()?.node_list()?.find(node)?.0)
}

/// The number that a daemon will have which is still starting.
pub(super) fn number_after_start(world: &World<impl Simulated>, host: HostId) -> Option<u32> {
    let daemon = world.host(host).cluster().filter(|daemon| daemon.node_list().is_none())?;
    let find = |list: NodeList| Some(list.find(daemon.address())?.0);
    stored_list(world, host).and_then(find).or_else(|| find(NodeList::from_config(&daemon.config().nodes)))
}

/// The hosts whose daemon thinks that it leads.
pub(super) fn leaders(world: &World<impl Simulated>) -> impl Iterator<Item = HostId> {
    world.members().filter(|host| world.host(*host).cluster().is_some_and(Cluster::is_leader))
}

/// Whether the routes and rules of an address are in a host's kernel. They go with the address.
pub(super) fn has_routes(world: &World<impl Simulated>, host: HostId, address: IpAddr) -> bool {
    let installed = activity(world, host).is_some_and(|it| {
        it.routes.iter().any(|set| set.address == address && set.routes.len() + set.rules.len() > 0)
    });
    installed && world.host(host).powered && world.host(host).kernel.holds(address)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the host model takes the other jobs")]
impl Translator<Cluster> for Layout {
    fn boot(&self, host: HostId, disk: &Disk, _: u64) -> Cluster {
        let files: &Files = disk.typed.get();
        let config = loading::first_config(self, host, files);
        let mut startup = Startup::new(self.address(files.copied_from.unwrap_or(host)), config);
        (startup.drained, startup.plants) = (files.drained, self.plants);
        startup.keeps_permits = self.keeps_permits;
        if let Some(record) = stored_drain(disk) {
            startup.drain_persists = true;
            startup.drain_record = record;
        }
        let version = disk.read(PAUSE_VERSION).ok().and_then(|bytes| bytes.try_into().ok());
        startup.pause_version = version.map_or(0, u64::from_le_bytes);
        [startup.grant_limit, startup.grant_allowance] = stored_grant_limit(disk);
        startup.last_holders.clone_from(&files.last_holders);
        startup.last_servers.clone_from(&files.last_servers);
        startup.kept_connections.clone_from(&files.kept_connections);
        startup.served_until = files.served_until;
        startup.beacon_record = Some(files.beacon_record.clone());
        startup.last_held.clone_from(&files.last_held);
        startup.failed_starts.clone_from(&files.failed_starts);
        startup.failed_drills = stored_drills(disk).unwrap_or_default();
        if self.forget_failed_starts.contains(&host) {
            startup.plants = Plants::with(Plant::FailedStartIsForgotten);
            // A planted bug would turn them off, but this setting concerns only services.
            startup.keeps_permits = true;
        }
        startup.cluster_started = Some(files.started_in == Some((host, disk.reboots)));
        startup.founders = crate::founders::read(disk);
        startup.stored_serial = disk.read(SERIAL).map(<[u8]>::to_vec);
        Cluster::new(startup)
    }

    fn describe_bytes(&self, bytes: &[u8]) -> String {
        crate::text::message(bytes)
    }

    fn describe_payload(&self, payload: Payload<'_, Cluster>) -> String {
        crate::text::payload(payload)
    }

    fn disk_job(&self, job: &Job) -> Option<DiskJob> {
        match job {
            Job::ReadNodeList => Some(DiskJob::Read(NODE_LIST.to_owned())),
            Job::StoreDrain(record) => Some(store_drain(record.as_ref())),
            Job::StoreFailedDrills(failures) => Some(store_drills(failures)),
            Job::StorePauseVersion(version) => {
                Some(DiskJob::Replace(PAUSE_VERSION.to_owned(), version.to_le_bytes().to_vec()))
            }
            Job::StoreGrantLimit { limit, allowance } => Some(DiskJob::Replace(
                GRANT_LIMIT.to_owned(),
                [limit.0, allowance.0].map(u64::to_le_bytes).concat(),
            )),
            Job::WriteSerial(text) => Some(DiskJob::Replace(SERIAL.to_owned(), text.clone().into_bytes())),
            Job::WriteNodeList(text) => {
                Some(DiskJob::Replace(NODE_LIST.to_owned(), text.clone().into_bytes()))
            }
            _ => None,
        }
    }

    fn job(&self, job: Job) -> host::Job {
        match job {
            Job::AddAddress(placed) => host::Job::AddAddress(placed),
            Job::RemoveAddress(placed) | Job::RemoveCopy(placed) | Job::DetachAddress(placed) => {
                host::Job::DropAddress(placed)
            }
            Job::Announce { interface, address } | Job::AnnouncePart { interface, address, .. } => {
                host::Job::Announce { interface, address }
            }
            other => unreachable!("no simulated host can do {other:?}"),
        }
    }

    fn done(&self, done: host::Done) -> Done {
        match done {
            host::Done::Read(result) => Done::Read(result),
            host::Done::Wrote(result) => Done::Written(result),
            host::Done::Address(result) => Done::Address(result),
            _ => Done::Finished,
        }
    }

    fn fact(&self, fact: host::Fact) -> Option<Fact> {
        Some(Fact::Host(fact))
    }
}

impl<M: Simulated> HostModel<M> for Layout {
    fn refuses_start(&self, disk: &Disk) -> Option<u8> {
        disk.typed.get::<Files>().broken.then_some(BAD_CONFIG)
    }

    fn before_start(&self, world: &mut World<M>, host: HostId) {
        loading::before_start(self, world, host);
    }

    fn start_job(&self, world: &mut World<M>, host: HostId, job: JobId, what: Job) -> Option<Job> {
        let result = match what {
            Job::Check { name, probe, timeout } => {
                let (takes, done) = run_check(world, host, &name, &probe, timeout);
                record_run(world, host, (name, &probe), takes, &done);
                Some((takes, done))
            }
            Job::Hook { name, timeout, environment, .. } if name == HookConfig::ON_STATE => {
                commands::run_state_hook(world, host, &environment, timeout)
            }
            Job::SetCleanup { address, command, environment, .. } if state_of(&environment).is_some() => {
                activity_mut(world, host).hook_log.calls(address).has_cleanup = command.is_some();
                None
            }
            Job::Hook { name, timeout, environment, .. } => {
                let lost = environment.iter().filter(|(variable, _)| variable == "STANDIN_LOST_NODE");
                let lost = lost.filter_map(|(_, node)| node.parse::<IpAddr>().ok());
                activity_mut(world, host).lost_nodes.extend(lost);
                // Faults and facts do not distinguish an address's own hooks.
                let (now, (takes, done)) =
                    (world.now(), run_hook(world, host, name.trim_start_matches("address.").into(), timeout));
                activity_mut(world, host).hook_log.record(name, &environment, now..now + takes, &done);
                Some((takes, done))
            }
            Job::SetCleanup { address, command, .. } => {
                activity_mut(world, host).hook_log.set_cleanup(address, command.is_some());
                None
            }
            Job::Verdict(call) => Some(verdicts::run(world, host, &call)),
            Job::Claim { address, action, timeout, .. } => {
                Some(provider::call(world, (host, job), (address, action), timeout))
            }
            Job::StartUnit(unit) => Some(systemd::start(world, host, unit)),
            Job::StopUnit { unit, .. } => Some(systemd::stop(world, host, &unit, Duration::ZERO)),
            Job::QueryUnits(units) => Some(systemd::query(world, host, units)),
            Job::GuardUnits(units) => {
                systemd::guard(world, host, units);
                None
            }
            Job::AttachPacketFence { .. } => {
                Some((world.draw_effort(QUICK), Done::PacketFence(packet_fence_state(self, world, host))))
            }
            Job::Announce { .. } | Job::AnnouncePart { .. } => {
                return announcements::start(world, host, job, what);
            }
            Job::LoadConfig => {
                let (takes, done) = (world.draw_effort(QUICK), loading::reload(self, world, host));
                world.finish_read_after(host, job, takes, done);
                None
            }
            Job::SyncRoutes(sets) => Some((world.draw_effort(QUICK), sync_routes(world, host, sets))),
            Job::FindHolders(places) => Some((PROBING, find_holders(world, host, &places))),
            Job::AddAddress(_) => {
                systemd::expect_address(world, host);
                let Some(after) = script_faults::refuses_addresses(&world.host(host).scripts) else {
                    return Some(what);
                };
                Some((after + world.draw_effort(QUICK), Done::Address(Err(host::AddressError::Other))))
            }
            Job::RecordMoves(moves) => {
                shared_history::record(world, host, &moves);
                history::record(files_mut(world, host), moves);
                None
            }
            Job::PeerHistory { peer, digest } => {
                shared_history::peer_reported(world, host, peer, digest);
                None
            }
            Job::StoreServedUntil(until) => {
                files_mut(world, host).served_until = Some(until);
                None
            }
            Job::RemoveAddress(_) | Job::DetachAddress(_) if faults(world, host).refuses_removals => {
                let failure = Done::Address(Err(host::AddressError::Other));
                world.finish_after(host, job, Duration::from_millis(1), failure);
                None
            }
            Job::Tickle { .. }
            | Job::WatchConnections(_)
            | Job::UnwatchConnections(_)
            | Job::CloseConnections(_)
            | Job::DestroyConnections { .. }
            | Job::DetachAddress(_)
            | Job::RemoveAddress(_) => return clients::start_job(world, (host, job), what),
            Job::StoreFailedStarts(lines) => {
                files_mut(world, host).failed_starts = lines;
                None
            }
            Job::StoreBeaconRecord(record) => {
                files_mut(world, host).beacon_record = record;
                None
            }
            Job::StoreLastHeld(addresses) => {
                files_mut(world, host).last_held = addresses;
                None
            }
            Job::StoreClusterStarted => {
                let disk = &world.host(host).disk;
                if disk.works() {
                    files_mut(world, host).started_in = Some((host, disk.reboots));
                }
                None
            }
            Job::StoreKeptConnections(all) => {
                files_mut(world, host).kept_connections = all;
                None
            }
            Job::Respond(id, response) => {
                let activity = activity_mut(world, host);
                assert!(activity.unanswered.remove(&id), "{host} has answered {id:?} twice, or unasked");
                if let Some((_, done)) = activity.requests.get_mut(id.0 as usize - 1) {
                    *done = Some(matches!(response, Response::Done));
                }
                if id.0 == activity.last_request {
                    activity.response = Some(response);
                }
                world.news.push(News::Changed);
                None
            }
            Job::WriteSerial(ref text) => {
                files_mut(world, host).serial_written = Some(text.clone());
                return Some(what);
            }

            // Adopting a list with the same nodes logs nothing, but the checkers must see it before the next list.
            Job::WriteNodeList(_)
                if files(world, host).list_replacements > 0 && world.host(host).disk.works() =>
            {
                world.news.push(News::Changed);
                return Some(what);
            }
            Job::ActivateConfig => None,
            // The first job of a daemon.
            Job::ReadNodeList => {
                files_mut(world, host).kept_connections.clear();
                files_mut(world, host).served_until = None;
                shared_history::start(self, world, host);
                if faults(world, host).blocks_endpoint {
                    world.report_soon(host, endpoint_failure(true));
                }
                if faults(world, host).lacks_uplink {
                    world.report_soon(host, interface_problems(interfaces(self, world, host), true));
                }
                return Some(what);
            }
            Job::OpenBeacons { interfaces } => {
                beacons::open(world, host, interfaces);
                None
            }
            Job::SendBeacon(beacon) => {
                beacons::transmit(self, world, host, &beacon);
                None
            }
            Job::FlushBeacons => {
                // The result queues behind the frames that have arrived.
                Some((beacons::FLUSH, Done::Finished))
            }
            Job::ListRoutes(interface) => Some(beacons::list_routes(self, world, host, &interface)),
            Job::AskGateway { .. } => Some(beacons::probe_gateway(self, world, host)),
            Job::AwaitNeighbour(networks) => Some(beacons::await_neighbour(world, host, &networks)),
            Job::WatchRouters(queries) => Some(beacons::watch_routers(self, world, host, &queries)),
            // The world does these, as the `Translator` describes them.
            Job::RemoveCopy(_)
            | Job::WriteNodeList(_)
            | Job::StoreDrain(_)
            | Job::StoreFailedDrills(_)
            | Job::StorePauseVersion(_)
            | Job::StoreGrantLimit { .. } => return Some(what),
            Job::Relayed { .. } => unreachable!("no simulated host relays anything"),
        };
        if let Some((takes, done)) = result {
            world.finish_after(host, job, takes, done);
        }
        None
    }

    fn logged(&self, world: &mut World<M>, host: HostId) {
        if faults(world, host).log_stalled {
            let dropped = &mut activity_mut(world, host).log_lines_dropped;
            *dropped += 1;
            let fact = Fact::LogLinesDropped(*dropped);
            world.report_soon(host, fact);
        }
    }

    fn wake(&self, world: &mut World<M>) {
        provider::apply_calls(world, world.now());
        world.members().for_each(|host| systemd::poll_guard(world, host));
        world.members().for_each(|host| driver::wake(world, host));
        world.members().for_each(|host| loading::search(self, world, host));
    }

    fn turned(&self, world: &mut World<M>, host: HostId, now: Instant) {
        driver::turned(world, host, now, self.plants);
        systemd::show_to_client(world, host);
        loading::turned(world, host);
        shared_history::turned(world, host, now);
    }

    fn announced(&self, world: &mut World<M>, host: HostId, address: IpAddr) {
        announcements::sent(world, host, address);
    }

    fn guard_delay(&self, daemon: &M) -> Duration {
        let machine = daemon.cluster();
        machine.config().lease_timing(machine.address(), Fence::Guard).fence
    }

    fn death_notice(&self, daemon: &M) -> (Vec<Datagram>, bool) {
        let machine = daemon.cluster();
        (machine.death_notice(), self.plants.has(Plant::NoticeBeforeFence))
    }

    fn death_was_reported(&self, world: &mut World<M>, host: HostId) {
        files_mut(world, host).last_held.clear();
    }
}
