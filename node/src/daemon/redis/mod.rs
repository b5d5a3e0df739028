//! The daemon in a Redis Cluster: its configuration file, its state file, and what its machine asks of the
//! host.
//!
//! Reading order: `options` (the table of all options), [`settings`] (the file), `recorded_data_nodes` (a list beside it),
//! [`tls`] (certificates), `config_rewrite` (CONFIG REWRITE), `metrics`, [`state_file`] (locked while the daemon runs),
//! then this file; `process_usage` has the figures for INFO.

mod config_rewrite;
mod metrics;
mod options;
mod process_usage;
mod recorded_data_nodes;
pub mod settings;
pub mod state_file;
pub mod tls;

pub use self::options::template;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use standin_core::host::{AddressError, Done, Fact, FileError, Job, LockNews, ScriptEnd};
use standin_core::machine::{Endpoint, JobId, Level, Noticed as _, PortId};
use standin_core::time::Duration;
use standin_gossip::data_nodes::DataNodes;
use standin_gossip::{BUS, CLIENTS, Config, Gossip, Notice, Order, TLS_CLIENTS};
use tokio::signal::unix::SignalKind;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::task::{AbortHandle, spawn_local};
use tokio::time::MissedTickBehavior;

use self::config_rewrite::ConfigRewriter;
use self::metrics::WitnessMetrics;
use self::settings::Settings;
use self::state_file::StateFile;
use self::tls::{Credentials, Files};
use crate::clock::Clock;
use crate::os::daemon::{as_task, on_signal};
use crate::os::log;
use crate::runtime::driver::{ClockFacts, Driver, HostEvent, HostOps};
use crate::runtime::metrics::Metrics;
use crate::runtime::streams::Handshake;
use crate::runtime::streams::fd_limit::Caller;

/// What the host does for the machine: reads and writes its state file, and writes its settings back into the
/// file they came from; nothing else.
#[derive(Debug)]
pub struct GossipHostOps {
    state: Rc<StateFile>,
    rewriter: Rc<ConfigRewriter>,
    /// On the clients' port that speaks it, and on the bus if that does.
    tls: Option<(Credentials, bool)>,
    metrics: WitnessMetrics,
    under_way: BTreeMap<JobId, AbortHandle>,
    tell: UnboundedSender<HostEvent<Gossip>>,
}

impl GossipHostOps {
    /// Without a job yet; `file` is what these settings were read from. Answers go to `tell`.
    #[must_use]
    pub fn new(
        state: StateFile,
        file: PathBuf,
        read: &Config,
        tell: UnboundedSender<HostEvent<Gossip>>,
    ) -> Self {
        let (state, rewriter) = (Rc::new(state), Rc::new(ConfigRewriter::new(file, read.changeable())));
        let metrics = WitnessMetrics::new(Metrics::default());
        Self { state, rewriter, tls: None, metrics, under_way: BTreeMap::new(), tell }
    }

    /// Speaks TLS: with clients, and on the bus if the cluster does.
    #[must_use]
    pub fn secured(self, tls: Option<Credentials>, cluster: bool) -> Self {
        Self { tls: tls.map(|tls| (tls, cluster)), ..self }
    }

    fn on_the_bus(&self) -> Option<&Credentials> {
        self.tls.as_ref().filter(|(_, cluster)| *cluster).map(|(tls, _)| tls)
    }
}

/// The machine names one file only, and asks for nothing but to read and write it, and to keep its
/// settings.
async fn run(state: &StateFile, rewriter: &ConfigRewriter, what: Job) -> Done {
    match what {
        Job::ReadFile { .. } => Done::Read(state.read().await),
        Job::WriteFile { content, .. } => Done::Wrote(state.write(&content).await),
        Job::KeepSettings { settings } => Done::Kept(rewriter.keep(&settings).await),
        Job::ListScripts { .. } => Done::Scripts(Err(FileError::Denied)),
        Job::RunScript { .. } => Done::Script(ScriptEnd::NotStarted),
        Job::AddAddress(_) | Job::DropAddress(_) => Done::Address(Err(AddressError::Other)),
        Job::Announce { .. } | Job::Tickle { .. } => Done::Announced,
        Job::HoldLock { .. } => Done::Lock(LockNews::Failed),
    }
}

impl HostOps<Gossip> for GossipHostOps {
    fn start(&mut self, job: JobId, what: Job) {
        let (state, rewriter, tell) = (Rc::clone(&self.state), Rc::clone(&self.rewriter), self.tell.clone());
        let task = spawn_local(async move {
            let done = run(&state, &rewriter, what).await;
            let _ = tell.send(HostEvent::Job(job, done));
        });
        self.under_way.insert(job, task.abort_handle());
    }

    fn cancel(&mut self, job: JobId) {
        if let Some(task) = self.under_way.remove(&job) {
            task.abort();
        }
    }

    fn counts(&mut self, job: JobId, _: &Done) -> bool {
        self.under_way.remove(&job).is_some()
    }

    fn noticed(&mut self, _: &Gossip, notice: &Notice) {
        self.metrics.noticed(notice);
        // What ends the daemon is an error, however a rehearsal takes it.
        let fatal = matches!(notice, Notice::StartRefused(_));
        log::notice_as(if fatal { Level::Error } else { notice.level() }, notice);
        if fatal {
            tracing::error!("the state file is {}", self.state.path().display());
        }
    }

    fn turned(&mut self, machine: &Gossip) {
        self.metrics.turned(machine);
    }

    fn caller(&self, port: PortId, _: &Endpoint) -> Caller {
        if port == BUS { Caller::Peer } else { Caller::Client }
    }

    /// Two node timeouts, as with Redis. A changed timeout holds for new connections only.
    fn patience(&self, machine: &Gossip, port: PortId) -> Option<std::time::Duration> {
        match port {
            BUS => Some(std::time::Duration::from_micros(machine.config().node_timeout.times(2).0)),
            CLIENTS | TLS_CLIENTS => Some(CLIENTS_PATIENCE),
            _ => None,
        }
    }

    fn tls_of(&self, port: PortId) -> Option<Handshake> {
        let server = match port {
            BUS => &self.on_the_bus()?.bus,
            TLS_CLIENTS => &self.tls.as_ref()?.0.clients,
            _ => return None,
        };
        Some(Handshake::Accepts(server.clone()))
    }

    /// This node dials other nodes only.
    fn tls_to_dial(&self) -> Option<Handshake> {
        self.on_the_bus().map(|tls| Handshake::Dials(tls.dials.clone()))
    }
}

impl ClockFacts<Gossip> for GossipHostOps {
    fn time_of_day(&self, offset: i64) -> Fact {
        Fact::TimeOfDay { offset }
    }

    fn woke(&self, slept: Duration) -> Fact {
        Fact::Woke { slept }
    }
}

/// How long a silent client is left alone: Redis' `tcp-keepalive`.
const CLIENTS_PATIENCE: std::time::Duration = std::time::Duration::from_secs(300);

/// Runs a member to its end; its exit status. Its settings were read from `file`. Must be run inside
/// a `LocalSet`.
///
/// # Errors
/// If the system has no signals or no random numbers for us.
pub async fn serve(file: &Path, settings: Settings, state: StateFile) -> io::Result<u8> {
    let data_nodes = read_settings(file).map(|(_, data_nodes)| data_nodes).unwrap_or_default();
    serve_with(file, settings, data_nodes, state).await
}

/// Reads the configuration file. Without `data-nodes`, the list that an upgrade has recorded applies.
pub(crate) fn read_settings(file: &Path) -> Result<(Settings, DataNodes), String> {
    let (settings, mut data_nodes) = settings::read_all(file)?;
    if data_nodes.trusted.is_empty() {
        data_nodes.trusted = recorded_data_nodes::read(file)?;
    }
    Ok((settings, data_nodes))
}

/// As [`serve`], with all that was read from `file`.
pub(crate) async fn serve_with(
    file: &Path,
    settings: Settings,
    data_nodes: DataNodes,
    state: StateFile,
) -> io::Result<u8> {
    let (tell, news) = unbounded_channel();
    let (observed, facts) = unbounded_channel();
    watch_ourselves(observed);
    let secrets = settings.tls.as_ref().map(tls::load).transpose();
    let secrets = secrets.map_err(|unfit| io::Error::other(unfit.to_string()))?;
    listen_to_signals(&tell, settings.tls.zip(secrets.clone()))?;
    let metrics = Metrics::default();
    metrics.listen(settings.metrics, [settings.config.listen]);
    let hands = GossipHostOps::new(state, file.into(), &settings.config, tell)
        .secured(secrets, settings.config.is_tls_cluster());
    let hands = GossipHostOps { metrics: WitnessMetrics::new(metrics), ..hands };
    let machine =
        Gossip::new(Config { has_file: true, ..settings.config }, seed()?).with_data_nodes(data_nodes);
    Ok(as_task(Driver::new(machine, hands, Clock::start(), facts, news).run()).await)
}

/// Tells what we cost, for INFO: now, and once a second.
fn watch_ourselves(observed: UnboundedSender<Fact>) {
    spawn_local(async move {
        let mut seconds = tokio::time::interval(std::time::Duration::from_secs(1));
        seconds.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            seconds.tick().await;
            let Some(spent) = process_usage::spent() else { return };
            if observed.send(Fact::Spent(spent)).is_err() {
                return;
            }
        }
    });
}

fn listen_to_signals(
    tell: &UnboundedSender<HostEvent<Gossip>>,
    tls: Option<(Files, Credentials)>,
) -> io::Result<()> {
    for kind in [SignalKind::terminate(), SignalKind::interrupt()] {
        let tell = tell.clone();
        on_signal(kind, move || drop(tell.send(HostEvent::Order(Order::Stop))))?;
    }
    // As with Redis, the end of a terminal is not ours.
    on_signal(SignalKind::hangup(), move || match &tls {
        None => tracing::info!("SIGHUP: the configuration is read only at startup"),
        Some((files, secrets)) => renew(files, secrets),
    })
}

fn renew(files: &Files, secrets: &Credentials) {
    match secrets.renew(files) {
        Ok(()) => tracing::info!("SIGHUP: certificates reloaded for new connections"),
        Err(unfit) => tracing::error!("SIGHUP: {unfit}; the old certificates stay in use"),
    }
}

/// Ids and election delays are drawn from it, so every daemon needs one of its own.
fn seed() -> io::Result<u64> {
    let mut bytes = [0; 8];
    File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    Ok(u64::from_le_bytes(bytes))
}
