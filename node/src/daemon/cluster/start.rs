//! `standind --config`: from the command line to a running driver.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::{Arc, Mutex, Weak};
use std::{fs, io};

use standin_cluster::{Cluster, Fact, Order, Startup};
use standin_core::machine::{Effect, Input, Level};
use standin_core::time::{Duration, Instant};
use standin_recording::player::Recordable;
use tokio::signal::unix::SignalKind;
use tokio::sync::mpsc::unbounded_channel;

use super::active::{Active, Loaded};
use super::beacons::Beacons;
use super::connections::Connections;
use super::facts::{DuplicateWatch, Kernel};
use super::fencing::Fencing;
use super::history_store::HistoryStore;
use super::host_ops::{ClusterHostOps, Work, read_serial};
use super::views::Views;
use super::{beacon_record, failed_starts, kept_connections, last_held, served_until, started_mark, upkeep};
use crate::checks::probes::Probes;
use crate::checks::unsafe_files::{self, Executables};
use crate::checks::{late_network, next_start};
use crate::clock::Clock;
use crate::config::file::reader::read_with_sources;
use crate::config::file::sources::Sources;
use crate::config::{ClusterFile, effective_port};
use crate::control::Control;
use crate::net::fence::Fence;
use crate::net::fence::guard::Guard;
use crate::net::fence::guard_supervisor::GuardSupervisor;
use crate::net::fence::packet_fence::{Owner, PacketFence};
use crate::net::routes::remove_left_over;
use crate::net::try_to_listen;
use crate::os::daemon::{self, PidFile, on_signal};
use crate::os::instance;
use crate::os::launcher::Launcher;
use crate::os::log::{self, Form, LevelControl};
use crate::os::startup_error::{StartupError, Status, system};
use crate::os::worker::RUN_FILES;
use crate::os::{privileges, realtime};
use crate::recorder::Recorder;
use crate::recorder::relay::Relay;
use crate::runtime::cluster_key::guard::KeyGuard;
use crate::runtime::driver::{Driver, HostEvent};
use crate::runtime::metrics::node::NodeMetrics;
use crate::runtime::moves_file::{MovesFile, last_holders, last_servers};
use crate::state_files::{DRAINED, founders, maintenance_files};

/// What runs around the cluster machine without being known to it: support for other programs' tools.
pub(crate) trait Extension: 'static {
    /// The cluster machine, or one that contains it.
    type Machine: Recordable;

    fn wrap(&self, cluster: Cluster) -> Self::Machine;
    /// This file is active from now on.
    fn activated(&self, file: &ClusterFile, is_witness: bool);
    /// Its socket that `status-group` may use.
    fn read_only_socket(&self) -> PathBuf;
    /// Logging has begun.
    fn log_began(&mut self, level: LevelControl);
    /// The machine is about to get this input.
    fn giving(&mut self, input: &Input<'_, Self::Machine>);
    /// The machine has handled an input or a datagram.
    fn decided(&mut self, machine: &Self::Machine, effects: &[Effect<Self::Machine>]);
    /// For work that takes time in proportion to the addresses. Not called after every input.
    fn poll(&mut self, cluster: &Cluster, now: Instant);
    /// The daemon exits.
    fn ended(&self);
}

/// Runs the daemon that the file at `path` describes, in the foreground, and returns its exit status.
pub(crate) fn run(path: &Path, form: Form, extension: impl Extension) -> Result<u8, StartupError> {
    // Before any key is read.
    privileges::forbid_core_dumps();
    let (file, sources) = read_with_sources(path).map_err(|what| late_network::unusable_file(path, what))?;
    // From here on `standin` can tell that a daemon is starting.
    let pid_file = PidFile::take_at_start(&instance::run_directory().join("standind.pid"));
    let pid_file = Arc::new(Mutex::new(pid_file.map_err(late_network::retried)?));
    late_network::wait(&file);
    // A host that has run before only reports unsafe files, because it must be able to reboot.
    if unsafe_files::is_first_start() {
        unsafe_files::refuse(path, &Executables::of_this_host(&file)).map_err(StartupError::config)?;
    }
    start(path, (file.clone(), sources), form, extension, Arc::downgrade(&pid_file))
        .map_err(|error| late_network::may_pass(&file, error))
}

fn start(
    path: &Path,
    (file, sources): (ClusterFile, Sources),
    form: Form,
    mut extension: impl Extension,
    pid_file: Weak<Mutex<PidFile>>,
) -> Result<u8, StartupError> {
    let (loaded, config) = Loaded::check(path, file, sources, &ClusterFile::default(), None)
        .map_err(|error| StartupError::config(error.into()))?;
    let port = effective_port(loaded.file.port);
    let address = own_address(path, &loaded, port).map_err(StartupError::config)?;
    if !realtime::may_change_addresses() {
        let what = "not permitted to add addresses to interfaces: run it as root, or with CAP_NET_ADMIN and CAP_NET_RAW";
        return Err(StartupError { status: Status::Denied, what: what.into() });
    }
    extension.log_began(log::begin(log::To::terminal(form), form, Level::Info));
    realtime::claim_resources(true, true, "");
    let (guard, owner) = if instance::name().is_some() { (None, None) } else { take_over_host()? };
    // A failure shows when a file is written there.
    let _ = fs::create_dir_all(instance::state_directory());
    // Releases up to 0.8.0 have left these public, with digests against which a check's password can be tested.
    for name in ["shared-checks", "shared-checks.standind-new"] {
        let _ = fs::remove_file(instance::state_directory().join(name));
    }
    let mut startup = Startup::new(address, config);
    startup.port = port;
    maintenance_files::read(&mut startup);
    startup.kept_connections = kept_connections::take();
    startup.served_until = served_until::take();
    let failures = failed_starts::read();
    startup.failed_starts = failures.starts;
    startup.failed_drills = failures.drills;
    startup.beacon_record = Some(beacon_record::read());
    startup.last_held = last_held::read();
    startup.cluster_started = started_mark::read();
    startup.founders = founders::read(!unsafe_files::is_first_start());
    startup.refuses_fence_fallback = !next_start::may_fall_back();
    startup.version = crate::VERSION.into();
    if let Some(left) = take_drained(&instance::run_directory().join(DRAINED)) {
        (startup.drained, startup.drained_for) = (true, left);
    }
    daemon::in_runtime(async {
        upkeep::keep_files(pid_file);
        drive(path, loaded, startup, (guard, owner), extension).await
    })
}

/// Starts the guard, and removes the fence and the routes that a killed daemon left. In a named instance, both would
/// remove what belongs to the default one.
fn take_over_host() -> Result<(Option<Guard>, Option<Owner>), StartupError> {
    // Before there is anything to guard, and before the runtime.
    let guard = Guard::spawn_confined().map_err(system("cannot start the guard"))?;
    let owner =
        Owner::claim().map_err(system("cannot remove the packet fence of a daemon that was killed"))?;
    if let Err(error) = remove_left_over() {
        tracing::warn!("cannot remove the routes that a killed daemon left: {error}");
    }
    Ok((Some(guard), owner))
}

/// This node's address, if its port is free. Checked before the guard starts, which would remove the floating addresses
/// of another daemon that has the port.
fn own_address(path: &Path, loaded: &Loaded, port: u16) -> Result<IpAddr, String> {
    let none = |tried: String| {
        format!(
            "{}: this host has none of the nodes' addresses (expected one on an interface); {tried}",
            path.display()
        )
    };
    let Some(address) = loaded.node else {
        let tried: Vec<_> = loaded
            .file
            .nodes
            .iter()
            .map(|node| format!("{}: on no interface", loaded.file.describe_node(*node)))
            .collect();
        return Err(none(tried.join("; ")));
    };
    let tried: Vec<_> =
        loaded.file.addresses_of_node(address).map(|own| SocketAddr::new(own, port)).collect();
    let mut failures = Vec::new();
    for at in &tried {
        match try_to_listen(*at) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                return Err(format!(
                    "another daemon runs here: it listens on {at} (stop it, or set another `port` on all nodes: \
                     clusters that share a host need different ports)"
                ));
            }
            Err(error) => failures.push(format!("{}: {error}", at.ip())),
        }
    }
    // One heartbeat path is enough to start with.
    if failures.len() < tried.len() { Ok(address) } else { Err(none(failures.join("; "))) }
}

/// Removes the [`DRAINED`] file. If there was one, returns the time that is left of the drain, if it has a limit.
pub(crate) fn take_drained(file: &Path) -> Option<Option<Duration>> {
    let seconds = fs::read_to_string(file).ok()?;
    let _ = fs::remove_file(file);
    Some(seconds.trim().parse::<u32>().ok().map(|seconds| Duration::from_secs(seconds.into())))
}

async fn drive<E: Extension>(
    path: &Path,
    loaded: Loaded,
    mut startup: Startup,
    (guard, owner): (Option<Guard>, Option<Owner>),
    extension: E,
) -> Result<u8, StartupError> {
    let clock = Clock::start_steady();
    let ((results, events), (facts, observed)) = (unbounded_channel(), unbounded_channel());
    let order = {
        let results = results.clone();
        move |order| drop(results.send(HostEvent::Order(order)))
    };
    handle_signals(&order).map_err(system("cannot install signal handlers"))?;
    let (stop, cleanups) = (order.clone(), facts.clone());
    let launcher = Launcher::spawn(&loaded.sources.to_files(), move || stop(Order::Stop))
        .map_err(system("cannot start the launcher"))?;
    // Before any socket listens. Even a witness loads the fence, since a reload may give it addresses.
    let may_fence = owner.is_some() && matches!(loaded.file.fence, None | Some(Fence::Packets));
    for refusal in privileges::confine_daemon(may_fence && PacketFence::preload()) {
        tracing::warn!("{refusal}");
    }
    super::commands::run_deferred(&launcher);
    launcher.on_cleanup(move |key| {
        if key == crate::checks::units::CLEANUP {
            let _ = cleanups.send(Fact::GuardedUnitsStopped);
        }
        drop(super::commands::cleaned_up(key).map(|fact| cleanups.send(fact)));
    });
    let kernel = Kernel::open(facts.clone()).await.map_err(system("cannot open a netlink socket"))?;
    let relay_order = order.clone();
    let control =
        Control::open(instance::run_directory(), move |id, request| order(Order::Request(id, request)))
            .map_err(system("cannot open the control socket"))?;
    startup.stored_serial = read_serial()
        .map_err(system(&format!("cannot read {}/serial", instance::state_directory().display())))?;
    let (moves, records) = MovesFile::open(instance::state_directory().join("moves.json"))
        .map_err(system("cannot start a thread"))?;
    startup.last_holders = last_holders(&records);
    startup.last_servers = last_servers(&records);
    let history = HistoryStore::start(startup.address, records, clock, facts.clone(), relay_order.clone())
        .map_err(system("cannot start a thread"))?;
    let relay = Relay::open(instance::run_directory(), startup.address, relay_order, history.inbox());
    let is_witness = loaded.is_witness;
    extension.activated(&loaded.file.own_part(loaded.node), is_witness);
    let read_only_sockets = vec![control.read_only_socket(), extension.read_only_socket()];
    let active = Active::new(path, loaded, &kernel, read_only_sockets);
    let interfaces = startup.config.addresses.iter().flat_map(|one| one.interfaces.iter().cloned()).collect();
    kernel.report_other_vrfs(&interfaces).await;
    // Programs that find the daemon running also find its files.
    RUN_FILES.flush();
    let address = startup.address;
    let recorder = Recorder::start(active.file.recorder, &startup, |cluster| extension.wrap(cluster), clock);
    relay.set_ring(recorder.ring());
    let mut metrics = NodeMetrics::new(active.metrics.clone(), clock);
    metrics.recorder = Some(recorder.counts.clone());
    let views = Views::new(metrics, &active.file, history.view(), clock, facts.clone());
    let machine = extension.wrap(Cluster::new(startup));
    let probes = Rc::new(Probes::new(facts.clone()).with_launcher(launcher.clone()));
    let guard = guard.map(|guard| GuardSupervisor::with_launcher(guard, Some(launcher.clone())));
    let host = ClusterHostOps {
        key: KeyGuard::new(active.key.clone(), instance::run_directory().into()),
        fencing: Fencing::new(kernel.net.clone(), clock, guard, owner, is_witness),
        beacons: Beacons::new(facts.clone()),
        duplicates: DuplicateWatch::new(kernel.net.clone()),
        probes,
        connections: Connections::start(kernel.net.clone(), facts.clone())
            .map_err(system("cannot start a thread"))?,
        views,
        work: Work::default(),
        address,
        extension,
        clock,
        results,
        facts,
        kernel,
        active,
        moves,
        history,
        control,
        recorder,
        relay,
        launcher: launcher.clone(),
    };
    // Not as a task: heartbeats would queue behind the jobs of thousands of addresses until the lease expired.
    let status = Driver::new(machine, host, clock, observed, events).run().await;
    Ok(if launcher.has_failed() { Status::System as u8 } else { late_network::exit_status(status) })
}

/// SIGTERM and SIGINT stop the daemon, SIGHUP reloads its file, and SIGUSR1 is ignored.
fn handle_signals(send: &(impl Fn(Order) + Clone + 'static)) -> io::Result<()> {
    on_signal(SignalKind::user_defined1(), || ())?;
    for (kind, order) in [
        (SignalKind::terminate(), Order::Stop),
        (SignalKind::interrupt(), Order::Stop),
        (SignalKind::hangup(), Order::Reload),
    ] {
        let send = send.clone();
        on_signal(kind, move || send(order.clone()))?;
    }
    Ok(())
}
