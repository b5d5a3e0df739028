//! A node in ctdbd's place: files → machine → driver, and what it is told from beside: signals, the
//! end of standard input.

use std::collections::BTreeSet;
use std::io;
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::sleep;
use std::time::Instant;

use standin_core::address_options::is_link_local;
use standin_core::host::Fact;
use standin_core::machine::Level;
use standin_ctdb::config::{Config, Databases, Fixes};
use standin_ctdb::files::ctdb_conf::{self, LogLocation};
use standin_ctdb::files::public_addresses::PublicAddresses;
use standin_ctdb::notice::Notice;
use standin_ctdb::{Ctdb, NoLeases, Order};
use standin_leases::lists::SERVED_MAX;
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::Receiver;
use tokio::signal::unix::SignalKind;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use super::fencing::Chosen;
use super::host_state::{HangingLock, HostFiles, WhyNoLeases};
use super::moves::MoveRecord;
use super::records::{LateScripts, Watch};
use super::settings::{self, Settings};
use super::{CtdbHostOps, address_scripts, eventd, log_level, startup_checks};
use crate::clock::Clock;
use crate::config::ctdb_paths::Paths;
use crate::net::fence::guard::Guard;
use crate::net::fence::packet_fence::Owner;
use crate::net::fence::{LeaseOptions, Lifetimes};
use crate::net::{Net, has_tentative};
use crate::os::daemon::{self, PidFile, on_signal};
use crate::os::log::{self, Form, LevelControl, LogFile};
use crate::os::realtime;
use crate::os::startup_error::{StartupError, Status, system};
use crate::os::syslog::Syslog;
use crate::os::systemd::{LOOK_EVERY, PATIENCE, Service};
use crate::runtime::driver::{Driver, HostEvent};
use crate::runtime::jobs::Tools;
use crate::runtime::jobs::scripts::{Scripts, Setting};
use crate::runtime::metrics::node::NodeMetrics;
use crate::runtime::metrics::{ListenAddress, Metrics};
use crate::runtime::streams::socket_file::SocketFile;
use crate::state_files::ctdb_moves;

/// What the command line says.
#[derive(Clone, Debug, Default)]
pub struct StartOptions {
    /// The folder of the files, unless the environment's.
    pub base: Option<PathBuf>,
    /// Whether it stays, and logs to standard error.
    pub foreground: bool,
    /// How log lines look.
    pub log: Form,
    /// Whether it has ctdbd's faults too.
    pub strict: bool,
    /// The version of CTDB it says it is, as keepalives have it; else its neighbours'.
    pub version: Option<u32>,
    /// Whether it recovers databases, of so many bytes each at most.
    pub recover_databases: Option<usize>,
    /// Whether it starts beside scripts whose services keep records in databases.
    pub without_records: bool,
    /// Where its metrics are.
    pub metrics: Option<ListenAddress>,
}

/// Whether public addresses are served by majority leases, once three or more nodes all support them.
#[derive(Clone, Copy, Debug)]
pub enum Quorum {
    /// CTDB's rules always apply.
    Off,
    /// CTDB's rules apply if there are more public addresses than leases support, or if a script adds them itself.
    IfPossible(LeaseOptions),
    /// More public addresses than leases support are an error, and scripts are not examined.
    Required(LeaseOptions),
}

/// Runs the daemon that the files describe to its end, and returns its exit status. Why one in the
/// background does not start is in its log too.
///
/// # Errors
/// Why it does not start.
pub fn begin(options: &StartOptions, quorum: Quorum) -> Result<u8, StartupError> {
    let paths = Paths::find(options.base.clone());
    let ended = start(paths.clone(), options, quorum);
    if let Err(error) = &ended
        && !options.foreground
    {
        log_startup_error(&paths, options.log, error);
    }
    ended
}

/// Writes the lines that standard error gets into the configured log. Where that cannot be opened they
/// are on standard error alone.
fn log_startup_error(paths: &Paths, form: Form, error: &StartupError) {
    if !tracing::dispatcher::has_been_set() {
        // The mistake may be in this very file: what else it says still counts.
        let conf = std::fs::read(paths.base.join("ctdb.conf")).unwrap_or_default();
        let Ok(to) = background_log(paths, ctdb_conf::read(&conf).conf.log_location) else { return };
        let _level = log::begin(to, form, Level::Error);
    }
    error.what.lines().for_each(|line| tracing::error!("{line}"));
}

/// Where a daemon in the background logs.
fn background_log(paths: &Paths, location: Option<LogLocation>) -> Result<log::To, StartupError> {
    let path = match location {
        Some(LogLocation::Syslog(way)) => return Ok(log::To::Syslog(Syslog::new(way, "ctdbd".into()))),
        Some(LogLocation::File(path)) => path.into(),
        None => paths.log_file.clone(),
    };
    log::To::file(&path).map_err(|error| {
        let what = format!("{}: {error} (expected a file to log to)", path.display());
        StartupError::cannot_create(&error, what)
    })
}

/// Runs a daemon with its files at `paths`.
fn start(paths: Paths, options: &StartOptions, quorum: Quorum) -> Result<u8, StartupError> {
    let background = !options.foreground;
    settings::look(&paths).map_err(StartupError::config)?;
    let mut pid_file = PidFile::take_at_start(&paths.pid_file)?;
    let settings = with_own_address(|| settings::read_at_start(&paths, options));
    let Settings { mut config, own_address, log, mut scripts, realtime, mut warnings } = settings?;
    let quorum = lease_options(quorum, &mut config, &mut warnings)?;
    let for_real = !paths.test_mode;
    if for_real && !config.failover_disabled && !realtime::may_change_addresses() {
        let what = "not permitted to add addresses to interfaces: run it as root, or with CAP_NET_ADMIN and \
                    CAP_NET_RAW, or set `disabled = true` under [failover] in ctdb.conf";
        return Err(StartupError { status: Status::Denied, what: what.into() });
    }
    // Opened while standard error is still read.
    let to = if background { background_log(&paths, log)? } else { log::To::terminal(options.log) };
    if background {
        daemon::to_background()
            .and_then(|()| pid_file.renew())
            .map_err(system("cannot go to the background"))?;
    } else {
        // What scripts log themselves goes where their other lines do.
        scripts.environment.retain(|(name, _)| name != "CTDB_LOGGING");
        scripts.environment.push(("CTDB_LOGGING".into(), "file:/dev/stderr".into()));
    }
    config.pid = std::process::id();
    config.quorum = quorum.map(|quorum| quorum.timing);
    if let Some(bytes_max) = options.recover_databases {
        config.databases = Databases::Recovers;
        config.database_bytes_max = bytes_max;
    }
    let log_control = log::begin(to, options.log, log_level(config.debug_level));
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    if quorum.is_none() && !config.failover_disabled {
        // A node is declared dead up to one interval after the limit.
        let interval = config.tunables.keepalive_interval().as_secs();
        let seconds = interval.saturating_mul(config.tunables.keepalive_limit().into()) + interval / 2;
        log::notice(&Notice::QuorumOff { seconds: u32::try_from(seconds).unwrap_or(u32::MAX) });
    }
    realtime::claim_resources(
        realtime,
        for_real,
        ", or `realtime scheduling = false` under [legacy] in ctdb.conf",
    );
    // Before there is anything to guard, and before the runtime.
    let guarded = for_real && !config.failover_disabled && !options.strict;
    let guard = guarded.then(Guard::spawn).transpose().map_err(system("cannot start the guard"))?;
    let owner = for_real.then(Owner::claim).transpose();
    let owner =
        owner.map_err(system("cannot remove the packet fence of a daemon that was killed"))?.flatten();
    let fence =
        quorum.filter(|_| guarded).map(|quorum| Chosen::new(quorum, owner.as_ref(), &interfaces(&config)));
    config.quorum = fence.as_ref().map(Chosen::timing).or(config.quorum);
    let watched = (guard, fence, log_control);
    let metrics = Metrics::default();
    metrics.listen(options.metrics, [own_address]);
    let status = daemon::in_runtime(run(paths, config, scripts, watched, metrics, options));
    drop(owner);
    drop(pid_file);
    status
}

/// The options of the leases, with a timing that suits the number of public addresses; none for CTDB's rules.
fn lease_options(
    quorum: Quorum,
    config: &mut Config,
    warnings: &mut Vec<String>,
) -> Result<Option<LeaseOptions>, StartupError> {
    let (Quorum::IfPossible(options) | Quorum::Required(options)) = quorum else { return Ok(None) };
    if config.failover_disabled {
        return Ok(None);
    }

    config.requires_leases = matches!(quorum, Quorum::Required(_));
    if !config.requires_leases
        && let Some(script) = address_scripts::find(Path::new(&*config.events))
    {
        let script = settings::text_of(&script);
        warnings.push(NoLeases::Script(script.clone()).to_string());
        config.address_script = Some(script);
        return Ok(None);
    }

    let timing = match startup_checks::served_by_leases(config) {
        // A witness knows no address, and waits for nodes that may have all there can be.
        Ok(0) => options.timing.waiting_for(SERVED_MAX),
        Ok(count) => options.timing.with_addresses(count),
        Err(what) if config.requires_leases => return Err(StartupError::config(what)),
        Err(what) => {
            warnings.push(what);
            config.exceeds_leases = true;
            return Ok(None);
        }
    };
    Ok(Some(LeaseOptions { timing, ..options }))
}

/// At boot a host's addresses may come later than its services, and IPv6 ones are tested for a while. As a service: waits,
/// then ends with a status after which it is started again. Otherwise waits only for tentative addresses.
fn with_own_address(read: impl Fn() -> Result<Settings, (String, bool)>) -> Result<Settings, StartupError> {
    let (mut service, begin) = (Service::heard(), Instant::now());
    loop {
        match read() {
            Err((what, true)) if service.is_heard() => {
                if begin.elapsed() >= PATIENCE {
                    return Err(StartupError { status: Status::System, what });
                }
                service.shows("waiting for this host to have the address of a node".into());
                sleep(LOOK_EVERY);
            }
            Err((_, true))
                if begin.elapsed() < PATIENCE && has_tentative(|address| !is_link_local(address)) =>
            {
                sleep(LOOK_EVERY);
            }
            read => return read.map_err(|(what, _)| StartupError::config(what)),
        }
    }
}

async fn run(
    paths: Paths,
    config: Config,
    setting: Setting,
    (guard, fence, log_control): (Option<Guard>, Option<Chosen>, LevelControl),
    metrics: Metrics,
    options: &StartOptions,
) -> Result<u8, StartupError> {
    let clock = if config.quorum.is_some() { Clock::start_steady() } else { Clock::start() };
    let (tell, news) = unbounded_channel::<HostEvent<Ctdb>>();
    let (facts, observed) = unbounded_channel::<Fact>();
    let net = match paths.test_mode {
        true => None,
        false => Some(Net::open(facts).await.map_err(system("cannot open a netlink socket"))?),
    };
    listen_to_signals(&tell, log_control.file()).map_err(system("cannot install signal handlers"))?;
    if paths.test_mode {
        end_with_stdin(&tell);
    }
    let scripts = Scripts::new(setting);
    crate::runtime::file_checks::keep_blocking_thread().map_err(system("cannot start a thread"))?;
    let events = SocketFile::open(&paths.event_socket).map_err(system("cannot open the event socket"))?;
    let directory = PathBuf::from(config.events.as_ref());
    let late_scripts = LateScripts::default();
    let records = (!options.without_records).then(|| Watch::new(directory.clone(), late_scripts.clone()));
    tokio::task::spawn_local(eventd::serve(events, scripts.clone(), directory));
    // Asking the neighbours is nothing that ctdbd does.
    let watched = net.clone().filter(|_| config.fixes != Fixes::NONE);
    // Without a helper we hold lock files ourselves, and exclude daemons that use one.
    let lock_helper = std::env::var_os("CTDB_CLUSTER_MUTEX_HELPER").map(PathBuf::from);
    let moves_file = ctdb_moves::file_of(&paths.socket);
    let moves = MoveRecord::open(moves_file.clone(), clock).map_err(system("cannot start a thread"))?;
    let hanging_lock = HangingLock::default();
    let no_leases = WhyNoLeases::default();
    let host = Arc::new(HostFiles {
        net: net.clone(),
        moves: moves_file,
        hanging_lock: hanging_lock.clone(),
        late_scripts,
        no_leases: no_leases.clone(),
    });
    let tools = Tools { base: paths.base.clone(), scripts, net, lock_helper, host };
    let has_kernel_fence = config.quorum.is_some_and(|timing| timing.has_kernel_fence());
    let kernel_fence = tools.net.clone().filter(|_| has_kernel_fence).map(|net| Lifetimes::new(net, clock));
    let fencing = fence.map(|fence| fence.run(tools.net.as_ref(), clock, tell.clone()));
    let host = CtdbHostOps {
        clock: Some(clock),
        moves: Some(moves),
        metrics: Some(NodeMetrics::new(metrics, clock)),
        kernel_fence,
        fencing,
        hanging_lock,
        records,
        no_leases,
        ..CtdbHostOps::new(tools, guard, tell.clone()).watching(watched).logging(log_control)
    };
    let machine = Ctdb::new(config, daemon::seed());
    let status = daemon::as_task(Driver::new(machine, host, clock, observed, news).run()).await;
    daemon::remove_at_exit([paths.socket, paths.event_socket]);
    Ok(status)
}

/// SIGHUP is for the files that may have changed, and for the log that may have been moved away.
/// SIGUSR1 means nothing to ctdbd either, and shall not end a node.
fn listen_to_signals(tell: &UnboundedSender<HostEvent<Ctdb>>, file: Option<LogFile>) -> io::Result<()> {
    on_signal(SignalKind::user_defined1(), || ())?;
    for kind in [SignalKind::terminate(), SignalKind::interrupt()] {
        let tell = tell.clone();
        on_signal(kind, move || drop(tell.send(HostEvent::Order(Order::Stop))))?;
    }
    let tell = tell.clone();
    on_signal(SignalKind::hangup(), move || {
        if let Some(file) = file.clone() {
            log::on_log_thread(move || file.reopen());
        }
        let _ = tell.send(HostEvent::Order(Order::Reload));
    })
}

/// As ctdbd in test mode: if standard input is a pipe, its end is ours. In the background it is
/// none.
fn end_with_stdin(tell: &UnboundedSender<HostEvent<Ctdb>>) {
    let Ok(stdin) = io::stdin().as_fd().try_clone_to_owned() else { return };
    let Ok(mut stdin) = Receiver::from_owned_fd(stdin) else { return };
    let tell = tell.clone();
    tokio::task::spawn_local(async move {
        let mut ignored = [0; 64];
        while stdin.read(&mut ignored).await.is_ok_and(|length| length > 0) {}
        tracing::info!("standard input closed; stopping");
        let _ = tell.send(HostEvent::Order(Order::Stop));
    });
}

/// Where public addresses may be. A file that is wrong has none: the machine says so when it reads it.
fn interfaces(config: &Config) -> BTreeSet<String> {
    let file = std::fs::read(&*config.public_addresses_file).unwrap_or_default();
    let all = PublicAddresses::parse(&file).unwrap_or_default();
    all.entries().iter().flat_map(|public| public.interfaces.iter().cloned()).collect()
}
