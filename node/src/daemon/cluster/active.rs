//! Loading `standin.toml`, and activating the options that only concern this host.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use standin_cluster::{Config, Renumbering, RouteSet};
use tokio::sync::watch;
use tokio::task::spawn_local;

use super::edits::Edits;
use super::facts::Kernel;
use super::interface_choice::InterfaceChoice;
use crate::checks::unsafe_files::{self, Executables};
use crate::config::file::host::Host;
use crate::config::file::reader::parse_sources;
use crate::config::file::sections::sections;
use crate::config::file::sources::Sources;
use crate::config::restart::recorder_change;
use crate::config::{Address, ClusterFile};
use crate::net::Net;
use crate::net::routes::worker::WithAddress;
use crate::os::instance;
use crate::os::launcher::{Launcher, Proposal};
use crate::os::located_error::LocatedError;
use crate::os::worker::Worker;
use crate::runtime::cluster_key::{ClusterKey, Key, Keys};
use crate::runtime::metrics::Metrics;
use crate::state_files::last_reload::LastReload;

/// A file that is valid, and fits this host.
#[derive(Debug)]
pub(super) struct Loaded {
    pub(super) file: Arc<ClusterFile>,
    /// This host's address among the file's nodes.
    pub(super) node: Option<IpAddr>,
    pub(super) is_witness: bool,
    pub(super) sources: Arc<Sources>,
    keys: Vec<Key>,
    host: Host,
    /// Why some addresses have no interface, a line each.
    unplaced: Vec<String>,
    renumbering: Option<Renumbering>,
    /// None at the start.
    proposal: Option<Proposal>,
}

impl Loaded {
    /// Reads and validates the file and the key file that it names, for the daemon that runs as `own` with the `active`
    /// file and a recorder of `ring_size`. Blocks, and changes nothing.
    pub(super) fn read(
        path: &Path,
        own: IpAddr,
        active: &ClusterFile,
        ring_size: u64,
        launcher: &Launcher,
    ) -> Result<(Self, Config), LocatedError> {
        let ((file, sources), proposal) = launcher.load(|files| {
            let sources = Sources::from_files(files)?;
            Ok((parse_sources(&sources)?, sources))
        })?;
        let (loaded, mut config) = Self::check(path, file, sources, active, Some(launcher))?;
        unsafe_files::refuse(path, &Executables::of_node(&loaded.file, loaded.node, loaded.is_witness))?;
        config.host.node = loaded.node;
        config.host.needs_restart.extend(recorder_change(ring_size, loaded.file.recorder));
        let renumbering = Renumbering::of(own, loaded.node, &config);
        Ok((Self { renumbering, proposal: Some(proposal), ..loaded }, config))
    }

    /// Validates a file that has been parsed already.
    pub(super) fn check(
        path: &Path,
        mut file: ClusterFile,
        sources: Sources,
        active: &ClusterFile,
        launcher: Option<&Launcher>,
    ) -> Result<(Self, Config), LocatedError> {
        // Unwrapped, so that they can leave this thread.
        let keys = file.keys()?.into_iter().filter_map(Rc::into_inner).collect();
        let host = Host::read().map_err(|error| format!("cannot list this host's addresses: {error}"))?;
        let unchosen = file.choose_interfaces(&host, active.addresses.iter().map(|one| one.public.address));
        file.keep_interfaces(active);
        let role = file.role_of(&host);
        if let Some(why) = role.instance_refusal() {
            return Err(LocatedError::at(path.display(), why));
        }
        let missing = role.unplaced.iter().map(|one| one.public.address).zip(role.complaints(&host));
        let findings = unchosen.into_iter().map(|it| (it.address, it.finding)).chain(missing);
        // A network that is down must not keep a daemon from starting, or from reloading. Only a change can be a mistake.
        let is_starting = active.nodes.is_empty();
        let (unplaced, findings): (Vec<_>, Vec<_>) =
            findings.partition(|(address, _)| is_starting || file.places_alike(active, role.node, *address));
        let unplaced = unplaced.iter().map(|(_, what)| file.located(path, what)).collect();
        let findings = findings.into_iter().map(|(_, what)| what);
        // Nor must the state of a unit: the node would lose its vote. A running daemon leaves that address to others.
        let is_new = |unit: &str| !is_starting && !active.has_unit(unit);
        let units = role.node.map(|own| file.unit_findings(own, launcher, is_new).errors).unwrap_or_default();
        if let Some(errors) = LocatedError::join(findings.chain(units).map(|what| file.error_of(path, &what)))
        {
            return Err(errors);
        }
        // A host that leaves may have been a witness.
        if !role.is_witness && role.node.is_some() {
            sources.check_requirements(&file.own_part(role.node))?;
        }
        let (node, is_witness) = (role.node, role.is_witness);
        let mut config = file.to_config();
        config.file = path.display().to_string();
        config.host.instance = instance::name().map(Into::into);
        config.sections = sections(&sources.texts(), &file);
        Ok((
            Self {
                file: Arc::new(file),
                node,
                is_witness,
                sources: Arc::new(sources),
                host,
                unplaced,
                keys,
                renumbering: None,
                proposal: None,
            },
            config,
        ))
    }
}

/// The addresses of these nodes on all paths. A former node address that has become a virtual IP is left out.
fn own_addresses(file: &ClusterFile, nodes: impl Iterator<Item = IpAddr>) -> impl Iterator<Item = IpAddr> {
    let all = nodes.flat_map(|node| file.addresses_of_node(node));
    all.filter(|own| file.addresses.iter().all(|address| address.public.address != *own))
}

/// The active file, and what follows it.
#[derive(Debug)]
pub(super) struct Active {
    pub(super) file: Arc<ClusterFile>,
    pub(super) sources: Arc<Sources>,
    /// The floating addresses that the kernel may have.
    pub(super) floating: Arc<BTreeSet<IpAddr>>,
    pub(super) choice: InterfaceChoice,
    pub(super) edits: Edits,
    pub(super) last_reload: LastReload,
    pub(super) key: ClusterKey,
    pub(super) metrics: Metrics,
    /// The node that the daemon runs as, even if a reload has removed or renumbered it.
    started_as: Option<IpAddr>,
    net: Net,
    /// The interfaces whose uplinks are watched.
    interfaces: watch::Sender<BTreeSet<String>>,
    /// The addresses whose local routes are watched.
    configured: watch::Sender<Arc<[IpAddr]>>,
    /// The sockets that `status-group` may use.
    read_only_sockets: Vec<PathBuf>,
}

impl Active {
    /// Activates the file that the daemon starts with.
    pub(super) fn new(path: &Path, loaded: Loaded, kernel: &Kernel, read_only_sockets: Vec<PathBuf>) -> Self {
        let (last_reload, (file, key, metrics)) = (LastReload::none(path, &loaded.file), Default::default());
        let (net, interfaces) = (kernel.net.clone(), kernel.watch_uplinks());
        let edits = Edits::start(kernel.facts.clone());
        super::silent_faults::watch(&kernel.facts, crate::config::effective_port(loaded.file.port));
        let mut active = Self {
            file,
            sources: Arc::clone(&loaded.sources),
            floating: Arc::default(),
            choice: InterfaceChoice::new(),
            edits,
            last_reload,
            key,
            metrics,
            started_as: loaded.node,
            net,
            interfaces,
            configured: super::silent_faults::watch_local_routes(kernel.facts.clone()),
            read_only_sockets,
        };
        active.apply(loaded);
        active
    }

    pub(super) fn path(&self) -> &Path {
        &self.last_reload.file
    }

    /// Activates a reloaded file.
    pub(super) fn reloaded(&mut self, mut loaded: Loaded) {
        if let Some(proposal) = loaded.proposal.take() {
            proposal.activate();
        }
        self.last_reload.count += 1;
        self.last_reload.renumbering = loaded.renumbering;
        if let Some(change) = loaded.renumbering {
            tracing::warn!("{}: {}", self.path().display(), change.describe(instance::operator()));
        }
        self.apply(loaded);
        self.grant_status_access();
    }

    /// Records that a reload has failed. `places` has an entry for each of the errors, or none at all.
    pub(super) fn reload_failed(&mut self, errors: &[String], places: Vec<Option<String>>) {
        self.last_reload.count += 1;
        self.last_reload.failed(errors, places);
    }

    /// The machine is about to be told that these interfaces have been chosen.
    pub(super) fn interfaces_chosen(&mut self, chosen: &BTreeMap<IpAddr, Vec<String>>) {
        for Address { public, .. } in &mut Arc::make_mut(&mut self.file).addresses {
            if let Some(names) = chosen.get(&public.address).filter(|_| self.choice.lacks_interface(public)) {
                public.interfaces.clone_from(names);
                self.interfaces.send_modify(|all| all.extend(names.iter().cloned()));
            }
        }
    }

    fn apply(&mut self, Loaded { file, sources, host, unplaced, keys, node, is_witness, .. }: Loaded) {
        unplaced.iter().for_each(|why| tracing::warn!("{why}"));
        let labels = keys.iter().map(|key| key.label).collect();
        let all = keys.into_iter().map(Rc::new).collect();
        self.key.replace(Keys { all, file: file.key_file.clone().unwrap_or_default() });
        // A reload repeats no warning.
        let mut expected = if self.last_reload.count > 0 { self.file.warnings() } else { Vec::new() };
        let subnets = file.subnet_warnings(&host, self.file.addresses.iter().map(|one| one.public.address));
        if !subnets.is_empty() {
            expected.extend(self.file.subnet_warnings(&host, std::iter::empty()));
        }
        for warning in file.warnings().into_iter().chain(subnets) {
            match expected.contains(&warning) {
                true => tracing::info!("{}: {warning}", self.path().display()),
                false => tracing::warn!("{}: {warning}", self.path().display()),
            }
        }
        self.metrics.listen(file.metrics, own_addresses(&file, self.started_as.into_iter().chain(node)));
        self.net.configure_addresses(file.preferred_addresses());
        self.net.set_balanced(file.balanced_addresses());
        self.net.set_virtual_ips(file.addresses.iter().map(|address| address.public.address).collect());
        let label = |one: &Address| Some((one.public.address, one.label.clone()?));
        self.net.label(file.addresses.iter().filter_map(label).collect());
        let served = file.addresses.iter().filter(|address| !is_witness && file.permits(node, address));
        self.choice.configure(node.filter(|_| !is_witness));
        // An address that this reload removes may still be in the kernel.
        let floating = file.addresses.iter().chain(&self.file.addresses).map(|one| one.public.address);
        self.floating = Arc::new(floating.collect());
        self.interfaces.send_replace(served.flat_map(|one| one.public.interfaces.iter().cloned()).collect());
        self.configured.send_replace(file.addresses.iter().map(|one| one.public.address).collect());
        self.metrics.name_nodes(file.names.clone());
        self.edits.activated(&file, &sources, labels);
        self.edits.unsafe_files().activated(self.path(), &file, node, is_witness);
        self.sources = Arc::clone(&sources);
        self.last_reload.activated(&file, sources);
        self.file = file;
    }

    /// Opens the read-only sockets to `status-group`, after this turn, whose effects may create them.
    pub(super) fn grant_status_access(&self) {
        static GROUPS: Worker = Worker::new("status-group");
        let (file, sockets) = (Arc::clone(&self.file), self.read_only_sockets.clone());
        spawn_local(async { GROUPS.submit("access", move || file.grant_status_access(&sockets)) });
    }

    /// The parsed form of routes and rules, which the machine knows by their text.
    pub(super) fn routes(&self, sets: Vec<RouteSet>) -> Vec<WithAddress> {
        let mut with_routes: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for one in self.file.addresses.iter().filter(|one| one.has_routes()) {
            with_routes.entry(one.public.address).or_default().push(one);
        }
        let parsed = |set: RouteSet| {
            let sections = with_routes.get(&set.address)?.iter();
            let (routes, rules) =
                (sections.clone().flat_map(|one| &one.routes), sections.flat_map(|one| &one.rules));
            Some(WithAddress {
                address: set.address,
                routes: routes
                    .filter(|route| set.routes.contains(&route.text))
                    .map(|route| route.with_metric(set.metric))
                    .collect(),
                rules: rules.filter(|rule| set.rules.contains(&rule.text)).cloned().collect(),
                interface: set.interface,
            })
        };
        sets.into_iter().filter_map(parsed).collect()
    }
}
