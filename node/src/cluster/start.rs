//! `standind --config`: a daemon by this file, from its start over each reload to its end.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;
use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock};

use standin_core::ctdb::config::ClusterConfig;
use standin_core::ctdb::files::public_addresses::PublicAddress;
use tokio::sync::Notify;

use super::base::{self, SCRIPT};
use super::checks::Checks;
use super::host::Host;
use super::last_reload::LastReload;
use super::user_commands::UserCommands;
use super::{Address, ClusterFile, RUN, late_network, read};
use crate::ctdb::paths::Paths;
use crate::ctdb::settings::{Settings, by_one_file};
use crate::ctdb::start::{ClusterParts, ClusterSource, StartOptions, start};
use crate::net::fence::LeaseOptions;
use crate::net::routes::keeper::{RouteKeeper, WithAddress};
use crate::net::routes::remove_left_over;
use crate::os::log::Form;
use crate::os::startup_error::StartupError;
use crate::runtime::cluster_key::ClusterKey;
use crate::runtime::jobs::scripts::{BuiltIn, Outcome};
use crate::runtime::metrics::Metrics;
use crate::runtime::mutex::lock;

/// Runs the daemon that this file describes to its end, in the foreground, and returns its exit status.
///
/// # Errors
/// Why it does not start.
pub fn begin(file: &Path, log: Form) -> Result<u8, StartupError> {
    let cluster = Arc::new(read(file).map_err(StartupError::config)?);
    let warnings =
        cluster.warnings().iter().map(|warning| format!("{}: {warning}", file.display())).collect();
    late_network::wait(&cluster);
    let (checks_changed, metrics, key) = (Arc::new(Notify::new()), Metrics::default(), ClusterKey::default());
    let events = Arc::new(Events {
        cluster: Mutex::new(Arc::clone(&cluster)),
        checks: Checks::new(Path::new(RUN), Arc::clone(&checks_changed)),
        commands: UserCommands::default(),
        here: Mutex::default(),
        routes: OnceLock::new(),
    });
    let (script, last) = (events.clone(), LastReload::none(file, &cluster));
    let file = Box::new(InForce { events, last, metrics: metrics.clone(), key: key.clone() });
    let extension = ClusterParts { file, warnings, script, metrics, checks_changed, key };
    let options = StartOptions { foreground: true, log, metrics: cluster.metrics, ..StartOptions::default() };
    let ended = start(paths(), &options, Some(cluster.leases()), Some(extension));
    ended.map_err(|error| late_network::may_pass(&cluster, error))
}

fn paths() -> Paths {
    let run = Path::new(RUN);
    Paths {
        base: run.join("base"),
        socket: run.join("ctdbd.socket"),
        event_socket: run.join("eventd.socket"),
        pid_file: run.join("standind.pid"),
        log_file: run.join("log"),
        test_mode: false,
    }
}

/// Which node this host is, and what it is to do, if it can. CTDB's tools find it in a folder of their own.
fn here(file: &Path, cluster: &ClusterFile) -> Result<(Option<IpAddr>, ClusterConfig), String> {
    let host = Host::read().map_err(|error| format!("cannot list this host's addresses: {error}"))?;
    let role = cluster.role_of(&host);
    let wrong: Vec<_> =
        role.complaints(&host).iter().map(|what| format!("{}:{what}", file.display())).collect();
    if !wrong.is_empty() {
        return Err(wrong.join("\n"));
    }
    let new = Path::new(RUN).join("base.new");
    let written = cluster.write_base(&new, role.is_witness).and_then(|()| base::replace(&new, &paths().base));
    written.map_err(|error| format!("{}: {error}", new.display()))?;
    Ok((role.node, cluster.config(role.is_witness)))
}

/// The file that the daemon goes by, and what follows it at a reload.
struct InForce {
    events: Arc<Events>,
    last: LastReload,
    metrics: Metrics,
    key: ClusterKey,
}

impl InForce {
    /// Reads the file again. A wrong one changes nothing.
    fn take_over(&mut self, file: &Path) -> Result<(ClusterConfig, LeaseOptions), String> {
        let Self { events, last, metrics, key } = self;
        let cluster = read(file)?;
        let keys = cluster.keys()?;
        let (_, config) = here(file, &cluster)?;
        key.replace(keys);
        let (before, leases) = (events.cluster(), cluster.leases());
        (last.wrong, last.needs_restart) = (Vec::new(), last.needs_restart(&cluster));
        for warning in last.needs_restart.iter().chain(&cluster.warnings()) {
            tracing::warn!("{}: {warning}", file.display());
        }
        if cluster.metrics != before.metrics {
            metrics.listen(cluster.metrics);
        }
        *lock(&events.cluster) = Arc::new(cluster);
        events.follow_checks();
        events.follow_commands(&before);
        events.follow_routes();
        events.open_status_socket();
        tracing::info!("{}: read again", file.display());
        last.note_sections();
        last.write();
        Ok((config, leases))
    }
}

impl ClusterSource for InForce {
    fn settings(&mut self) -> Result<Settings, String> {
        let (file, cluster) = (&self.last.file.clone(), self.events.cluster());
        self.key.replace(cluster.keys()?);
        let (own, config) = here(file, &cluster)?;
        self.last.note_sections();
        self.last.write();
        let mut settings = by_one_file(&paths(), file, own, config)?;
        if let Err(error) = remove_left_over() {
            let what = format!("routes that a daemon has left here that was killed stay: {error}");
            settings.warnings.push(what);
        }
        Ok(settings)
    }

    fn reread(&mut self) -> Option<(ClusterConfig, LeaseOptions)> {
        let file = self.last.file.clone();
        self.last.count += 1;
        let taken = self.take_over(&file);
        if let Err(wrong) = &taken {
            wrong.lines().for_each(|line| tracing::error!("{line}"));
            self.last.wrong = wrong.lines().map(str::to_owned).collect();
            self.last.write();
            tracing::error!("{}: not taken over; the daemon goes on as before", file.display());
        }
        taken.ok()
    }

    fn absent_interfaces(&self) -> Vec<String> {
        let (cluster, host) = (self.events.cluster(), Host::read().unwrap_or_default());
        cluster.role_of(&host).absent.into_iter().map(str::to_owned).collect()
    }

    fn labels(&self) -> BTreeMap<IpAddr, String> {
        let label = |one: &Address| Some((one.public.address, one.label.clone()?));
        self.events.cluster().addresses.iter().filter_map(label).collect()
    }
}

/// What happens at each event of the machine.
#[derive(Debug)]
struct Events {
    cluster: Mutex<Arc<ClusterFile>>,
    checks: Checks,
    commands: UserCommands,
    /// The interface of each address that has come.
    here: Mutex<BTreeMap<IpAddr, String>>,
    /// Runs from the first address on that comes with a route or a rule.
    routes: OnceLock<RouteKeeper>,
}

impl Events {
    fn cluster(&self) -> Arc<ClusterFile> {
        Arc::clone(&lock(&self.cluster))
    }

    /// Runs the checks of this host from now on.
    fn follow_checks(&self) {
        let cluster = self.cluster();
        let is_witness = Host::read().is_ok_and(|host| cluster.role_of(&host).is_witness);
        self.checks.follow(if is_witness { &[] } else { &cluster.checks });
    }

    /// A new `address-up` counts for the addresses that are here, too.
    fn follow_commands(&self, before: &ClusterFile) {
        let cluster = self.cluster();
        if cluster.commands.address_up == before.commands.address_up {
            return;
        }
        let host = Host::read().unwrap_or_default();
        for PublicAddress { address, bits, .. } in cluster.addresses.iter().map(|one| &one.public) {
            if let Some(interface) = host.addresses.get(address) {
                let arguments = [interface.clone(), address.to_string(), bits.to_string()];
                self.commands.address_event(&cluster.commands, "takeip", &arguments);
            }
        }
    }

    /// An address has come to an interface, or gone.
    fn follow_address(&self, address: &str, interface: Option<&String>) {
        let Ok(address) = address.parse() else { return };
        match interface {
            Some(interface) => lock(&self.here).insert(address, interface.clone()),
            None => lock(&self.here).remove(&address),
        };
        if self.cluster().addresses.iter().any(|one| one.has_routes() && one.public.address == address) {
            self.follow_routes();
        }
    }

    /// Has those routes and rules here that come with the addresses that are.
    fn follow_routes(&self) {
        let (cluster, here) = (self.cluster(), lock(&self.here));
        let with = |one: &Address| {
            let interface = here.get(&one.public.address)?.clone();
            let (routes, rules) = (one.routes.clone(), one.rules.clone());
            Some((one.public.address, WithAddress { interface, routes, rules }))
        };
        let all: BTreeMap<_, _> =
            cluster.addresses.iter().filter(|one| one.has_routes()).filter_map(with).collect();
        if !all.is_empty() && self.routes.get().is_none() {
            match RouteKeeper::start() {
                Ok(keeper) => drop(self.routes.set(keeper)),
                Err(error) => tracing::error!("routes and rules of addresses are not put on: {error}"),
            }
        }
        if let Some(keeper) = self.routes.get() {
            keeper.keep(all);
        }
    }

    fn open_status_socket(&self) {
        let cluster = self.cluster();
        tokio::task::spawn_blocking(move || cluster.open_status_socket(Path::new(RUN)));
    }
}

impl BuiltIn for Events {
    fn script(&self) -> &str {
        SCRIPT
    }

    fn run<'a>(
        &'a self,
        event: &'a str,
        arguments: &'a [String],
    ) -> Pin<Box<dyn Future<Output = (Outcome, Vec<u8>)> + Send + 'a>> {
        Box::pin(async move {
            match event {
                // The first of all events.
                "init" => self.follow_checks(),
                // The daemon has just opened its sockets.
                "setup" => self.open_status_socket(),
                "monitor" => return self.checks.verdict().await,
                "startup" => {
                    let (commands, why) = (&self.cluster().commands, "the daemon has started".to_owned());
                    self.commands.node_event("start", commands.start.as_deref(), commands.timeout, why);
                }
                "takeip" | "releaseip" => {
                    if let [interface, address, _] = arguments {
                        self.follow_address(address, Some(interface).filter(|_| event == "takeip"));
                    }
                    self.commands.address_event(&self.cluster().commands, event, arguments);
                }
                "updateip" => {
                    if let [_, interface, address, _] = arguments {
                        self.follow_address(address, Some(interface));
                    }
                }
                // The daemon ends, and what it runs with it.
                "shutdown" => {
                    lock(&self.here).clear();
                    self.follow_routes();
                    if self.routes.get().is_some() {
                        // There is no time to wait for the thread that keeps them.
                        let _ = tokio::task::spawn_blocking(remove_left_over).await;
                    }
                    self.commands.finish().await;
                }
                _ => {}
            }
            (Outcome::Exited(0), Vec::new())
        })
    }

    fn moves(&self, address: IpAddr, why: String) {
        self.commands.moves(address, why);
    }

    fn may_serve(&self, may: bool, why: String) {
        let commands = &self.cluster().commands;
        let (name, command) = if may { ("fit", &commands.fit) } else { ("unfit", &commands.unfit) };
        self.commands.node_event(name, command.as_deref(), commands.timeout, why);
    }

    fn checks(&self) -> Vec<(String, bool)> {
        self.checks.up()
    }
}
