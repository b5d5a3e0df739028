//! `standin.toml`: its content, parser and validation.
//!
//! | module | job |
//! |---|---|
//! | this file, `options`, `option_values`, `ip_words`, `link_sections`, `reader` | the file: its content, options, template and parser |
//! | `sources`, `address_ranges`, `names` | the files in `standin.d`; ranges of addresses; names of nodes in messages and hooks |
//! | `key_line` | the line `key-file`, and how to add it |
//! | `timing` | the option `timing`, and what its values tolerate |
//! | `address_checks` | which checks an address depends on, and the options that have no effect |
//! | [`host`], `finding`, `own_part`, `network_warnings` | what the file means on this host |
//! | `servers`, `check_commands`, `check_warnings` | what checks test, and the mistakes that this shows |
//! | `recorder_options` | the options of `[recorder]` |
//! | `sections` | the digests by which hosts compare their files |

mod address_checks;
mod address_ranges;
pub(crate) mod check_commands;
pub(crate) mod check_warnings;
pub(crate) mod finding;
pub mod host;
mod ip_words;
mod key_line;
mod link_sections;
mod names;
mod network_warnings;
mod option_values;
pub(crate) mod options;
mod own_part;
pub(crate) mod reader;
pub(crate) mod recorder_options;
pub(crate) mod sections;
pub(crate) mod servers;
pub(crate) mod sources;
pub(crate) mod timing;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::rc::Rc;

use standin_base::address_syntax::PublicAddress;
use standin_cluster::{
    self as machine, AddressConfig, Alarm, CheckConfig, Config, HookConfig, HostName, Probe, ProgramProbe,
};
use standin_core::time::Duration;

pub(crate) use self::ip_words::routing_tables;
#[cfg(test)]
use self::reader::{parse, read};
use self::recorder_options::RecorderOptions;
use self::timing::Profile;
use crate::net::fence::Fence;
use crate::net::routes::{Route, Rule};
use crate::os::services::service_port;
use crate::runtime::cluster_key::{Key, key_file};
use crate::runtime::http::Binding;
use crate::runtime::metrics::ListenAddress;

/// The most nodes a file may name.
const NODES_MAX: usize = 250;

/// The most checks: each is a process every few seconds.
const CHECKS_MAX: usize = 100;

/// What a file says: complete, and right as far as it can be known without the host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterFile {
    /// The nodes' private addresses. A node's number, which other programs show, is its place here, from 0.
    pub nodes: Vec<IpAddr>,
    /// The other addresses of the nodes that have several: one for each additional heartbeat path.
    pub additional_addresses: BTreeMap<IpAddr, Vec<IpAddr>>,
    /// The names of the nodes that have one.
    pub names: BTreeMap<IpAddr, HostName>,
    /// The nodes that only vote: they serve no address.
    pub witnesses: Vec<IpAddr>,
    /// The option `new-cluster`, if the file has it.
    pub new_cluster: Option<bool>,
    /// Whether the file has `beacons = false`.
    pub no_beacons: bool,
    /// The files that were read from `standin.d`, by the number that their first line has in [`Address::line`].
    pub fragments: BTreeMap<usize, PathBuf>,
    /// The port of all nodes, TCP and UDP; none for the default.
    pub port: Option<u16>,
    /// The file with the secret that all nodes share. [`read`](reader::read) refuses a configuration without one.
    pub key_file: Option<PathBuf>,
    /// The group whose members may ask how the cluster is.
    pub status_group: Option<String>,
    /// How soon a silent node counts as lost.
    pub timing: Profile,
    /// What keeps addresses off the network after their lease; none for the best that a host has.
    pub fence: Option<Fence>,
    /// Where each node's metrics are.
    pub metrics: Option<ListenAddress>,
    /// Where each node's status page is.
    pub status_page: Option<SocketAddr>,
    /// Where each node tells load balancers which addresses it serves.
    pub holder_endpoint: Option<SocketAddr>,
    /// The addresses that the cluster serves, in the order of the file.
    pub addresses: Vec<Address>,
    /// Whether an address goes back when a node that it prefers is there again.
    pub return_home: bool,
    /// For how long that node has to be well before.
    pub return_home_after: Duration,
    /// Whether connections are tracked, and their clients reset when an address moves.
    pub reset_clients: bool,
    /// How long the sockets of a released address stay, if the file says so.
    pub keep_connections: Option<Duration>,
    /// The most packets that a host's announcements take in a second, if they are limited.
    pub announcement_rate: Option<u32>,
    /// What a node has to pass to have addresses.
    pub checks: Vec<Check>,
    /// What is run when an address comes or goes.
    pub commands: Commands,
    /// The options of `[claims]`.
    pub claim_options: machine::ClaimOptions,
    /// The options of `[recorder]`.
    pub recorder: RecorderOptions,
}

/// An address that the cluster serves.
///
/// A link-local address has one of these for each of its sections. They differ only in the fields up to `line`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// The address, its network's bits, and the interfaces it may be on.
    pub public: PublicAddress,
    /// If `interface` is a table or unset, the interfaces of the nodes in that table. The parser then leaves those of
    /// `public` empty.
    pub node_interfaces: Option<BTreeMap<IpAddr, Vec<String>>>,
    /// The nodes that it prefers, the best first; none if it may be anywhere.
    pub prefer: Vec<IpAddr>,
    /// Addresses of one group are on one node.
    pub group: Option<String>,
    /// What tools call it.
    pub label: Option<String>,
    /// Routes that come and go with it.
    pub routes: Vec<Route>,
    /// Rules that come and go with it.
    pub rules: Vec<Rule>,
    /// The line that its section begins in. The count continues through [`ClusterFile::fragments`].
    pub line: usize,
    /// The only nodes that may serve it, by its own option or by those of its group; empty if it has no limit.
    pub nodes: Vec<IpAddr>,
    /// The checks that must be up on its node.
    pub checks: Vec<String>,
    /// The base of each node's score.
    pub priority: BTreeMap<IpAddr, u8>,
    /// What each check adds to a node's score.
    pub weights: BTreeMap<String, i16>,
    /// The option `preempt`, if it is set.
    pub preempt: Option<bool>,
    /// The systemd units that follow it.
    pub units: Vec<ListedUnit>,
    /// The option `start-timeout`, if it is set.
    pub start_timeout: Option<Duration>,
    /// The option `stop-timeout`, if it is set.
    pub stop_timeout: Option<Duration>,
    /// The command that makes a provider route it to this host.
    pub claim: Option<ProgramProbe>,
    /// Its own hook `address-up`.
    pub address_up: Option<String>,
    /// Its own hook `address-down`.
    pub address_down: Option<String>,
    /// Its hook `on-state`.
    pub on_state: Option<String>,
    /// The option `watch-router`, if it is set.
    pub watch_router: Option<bool>,
    /// Whether it is an IPv6 address with `deprecated = false`.
    pub is_preferred: bool,
}

/// An entry of the option `units`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedUnit {
    /// Its name, with its type.
    pub name: String,
    /// The line that names it, counted like [`Address::line`].
    pub line: usize,
}

/// What says whether this node may have addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    /// Unique in the file.
    pub name: String,
    /// What is looked at.
    pub test: Test,
    /// What this node does while it is down.
    pub if_down: IfDown,
    /// Time between two starts.
    pub every: Duration,
    /// When it is ended, and has failed.
    pub timeout: Duration,
    /// The check is down after so many failures in a row.
    pub down_after: u32,
    /// The check is up again after so many successes in a row.
    pub up_after: u32,
    /// Whether a failure counts as a success, and the reverse.
    pub invert: bool,
    /// The option `alarm`, if it is set.
    pub alarm: Option<Alarm>,
    /// Whether it should pass on one node only.
    pub role: bool,
    /// Whether it runs only while this node holds an address that depends on it.
    pub only_on_holder: bool,
    /// The option `start-within`, if it is set.
    pub start_within: Option<Duration>,
}

/// What a check looks at.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Test {
    /// A command for `/bin/sh -c`, which has to succeed.
    Command(String),
    /// A process of this name, which has to run.
    Process(String),
    /// Any other probe.
    Other(Probe),
}

impl Test {
    pub(crate) fn to_probe(&self) -> Probe {
        match self.clone() {
            Self::Command(command) => Probe::Command(command),
            Self::Process(name) => Probe::Process(name),
            Self::Other(probe) => probe,
        }
    }
}

/// What a node does while a check is down there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfDown {
    /// The node has no addresses.
    ServeNothing,
    /// The node has the addresses that no other node can serve.
    ServeLast,
}

/// Commands for `/bin/sh -c`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Commands {
    /// Run when an address has come to this node.
    pub address_up: Option<String>,
    /// Run when an address has left this node.
    pub address_down: Option<String>,
    /// Run when the daemon has started.
    pub start: Option<String>,
    /// Run when this node may not have addresses any more.
    pub unfit: Option<String>,
    /// Run when it may have some.
    pub fit: Option<String>,
    /// Run when another node has been lost.
    pub node_lost: Option<String>,
    /// When such a command is ended.
    pub timeout: Duration,
    /// The option `at-once`; none for the default.
    pub at_once: Option<u32>,
    /// Run when a check that marks no role has gone down on this node.
    pub check_down: Option<String>,
    /// Run when that check is up again.
    pub check_up: Option<String>,
    /// Run on one node when the cluster's verdict has changed.
    pub verdict: Option<String>,
}

/// The port on which nodes with this option `port` listen.
pub(crate) fn effective_port(configured: Option<u16>) -> u16 {
    configured.or_else(service_port).unwrap_or(machine::PORT)
}

impl Address {
    /// The defaults of a section that begins in this line, before its address is known.
    fn new(line: usize) -> Self {
        Self {
            public: PublicAddress { address: Ipv4Addr::UNSPECIFIED.into(), bits: 0, interfaces: Vec::new() },
            node_interfaces: Some(BTreeMap::new()),
            prefer: Vec::new(),
            group: None,
            label: None,
            routes: Vec::new(),
            rules: Vec::new(),
            line,
            nodes: Vec::new(),
            checks: Vec::new(),
            priority: BTreeMap::new(),
            weights: BTreeMap::new(),
            preempt: None,
            units: Vec::new(),
            start_timeout: None,
            stop_timeout: None,
            claim: None,
            address_up: None,
            address_down: None,
            on_state: None,
            watch_router: None,
            is_preferred: false,
        }
    }

    /// Its own hooks, each after the name of its option.
    pub(crate) fn hooks(&self) -> impl Iterator<Item = (&'static str, &String)> {
        [("address-up", &self.address_up), ("address-down", &self.address_down), ("on-state", &self.on_state)]
            .into_iter()
            .filter_map(|(name, command)| Some((name, command.as_ref()?)))
    }

    /// Whether anything comes along with it.
    #[must_use]
    pub const fn has_routes(&self) -> bool {
        !self.routes.is_empty() || !self.rules.is_empty()
    }

    fn to_config(&self) -> AddressConfig {
        let PublicAddress { address, bits, interfaces } = self.public.clone();
        let defaults = AddressConfig::new(address, bits, interfaces);
        AddressConfig {
            prefer: self.prefer.clone(),
            group: self.group.clone(),
            routes: self.routes.iter().map(|route| route.text.clone()).collect(),
            rules: self.rules.iter().map(|rule| rule.text.clone()).collect(),
            interfaces_differ: self.node_interfaces.is_some(),
            nodes: self.nodes.clone(),
            checks: self.checks.clone(),
            priority: self.priority.clone(),
            weights: self.weights.clone(),
            preempt: self.preempt.unwrap_or(defaults.preempt),
            units: self.units.iter().map(|unit| unit.name.clone()).collect(),
            start_timeout: self.start_timeout,
            stop_timeout: self.stop_timeout.unwrap_or(defaults.stop_timeout),
            claim: self.claim.clone(),
            watch_router: self.watch_router,
            ..defaults
        }
    }
}

impl Default for Check {
    fn default() -> Self {
        Self {
            name: String::new(),
            test: Test::Command(String::new()),
            if_down: IfDown::ServeNothing,
            every: Duration::from_secs(1),
            timeout: Duration::from_secs(3),
            down_after: 2,
            up_after: 2,
            invert: false,
            alarm: None,
            role: false,
            only_on_holder: false,
            start_within: None,
        }
    }
}

impl Check {
    fn to_config(&self) -> CheckConfig {
        CheckConfig {
            name: self.name.clone(),
            probe: self.test.to_probe(),
            serve_last: self.if_down == IfDown::ServeLast,
            every: self.every,
            timeout: self.timeout,
            down_after: self.down_after,
            up_after: self.up_after,
            invert: self.invert,
            alarm: self.alarm.unwrap_or_default(),
            alarm_is_explicit: self.alarm.is_some(),
            role: self.role,
        }
    }
}

impl ClusterFile {
    /// The IPv4 addresses that a load balancer may deliver: with `holder-endpoint`, those without a network of their own.
    pub(crate) fn balanced_addresses(&self) -> BTreeSet<IpAddr> {
        if self.holder_endpoint.is_none() {
            return BTreeSet::new();
        }
        let alone = self.addresses.iter().filter(|one| one.public.address.is_ipv4() && one.public.bits == 32);
        alone.map(|one| one.public.address).collect()
    }

    /// Where `holder-endpoint` listens. A standby listens on a floating address too, and answers once it has that.
    pub(crate) fn holder_endpoint_binding(&self) -> Option<Binding> {
        let endpoint = self.holder_endpoint?;
        let is_floating = self.addresses.iter().any(|one| one.public.address == endpoint.ip().to_canonical());
        Some(if is_floating { Binding::optional(endpoint) } else { Binding::required(endpoint) })
    }

    /// All addresses of a node, its identity first.
    pub(crate) fn addresses_of_node(&self, node: IpAddr) -> impl Iterator<Item = IpAddr> {
        [node].into_iter().chain(self.additional_addresses.get(&node).into_iter().flatten().copied())
    }

    /// The node that has this address, on any path.
    pub(crate) fn node_at(&self, address: IpAddr) -> Option<IpAddr> {
        self.nodes.iter().copied().find(|node| self.addresses_of_node(*node).any(|own| own == address))
    }

    /// The keys that count by this file, read from the file that it names.
    ///
    /// # Errors
    /// What is wrong with that file.
    pub fn keys(&self) -> Result<Vec<Rc<Key>>, String> {
        key_file::read(self.key_file.as_ref().ok_or("there is no `key-file`")?)
    }

    /// The file as the machine and the simulator take it, without the file's path and section digests.
    #[must_use]
    pub fn to_config(&self) -> Config {
        let mut config = Config::default();
        config.nodes.clone_from(&self.nodes);
        config.additional_addresses.clone_from(&self.additional_addresses);
        config.names.clone_from(&self.names);
        config.witnesses.clone_from(&self.witnesses);
        config.new_cluster = self.new_cluster;
        config.beacons = !self.no_beacons;
        config.timing = self.timing.to_config();
        config.fence = self.fence.map(timing::fence_to_config);
        config.addresses = link_sections::merged(&self.addresses);
        (config.return_home, config.return_home_after) = (self.return_home, self.return_home_after);
        config.reset_clients = self.reset_clients;
        // That hook lets other hosts take over Samba's locks, so a node that is cut off must give them up.
        let shares_locks =
            self.commands.node_lost.as_ref().is_some_and(|hook| hook.contains("ctdb-node-lost"));
        let usual = if shares_locks { Duration::ZERO } else { config.keep_connections };
        config.keep_connections = self.keep_connections.unwrap_or(usual);
        config.announcement_rate = self.announcement_rate;
        config.checks = self.checks.iter().map(Check::to_config).collect();
        for check in self.checks.iter().filter(|check| check.only_on_holder) {
            config.run_only_on_holder(&check.name, check.start_within);
        }
        config.claims = self.claim_options;
        config.hooks = self.hook_config();
        config.port = self.port;
        config
    }

    fn hook_config(&self) -> HookConfig {
        let commands = self.commands.clone();
        let by_address = |hook: fn(&Address) -> &Option<String>| {
            self.addresses
                .iter()
                .filter_map(|address| Some((address.public.address, hook(address).clone()?)))
                .collect()
        };
        HookConfig {
            address_up: commands.address_up,
            address_down: commands.address_down,
            start: commands.start,
            fit: commands.fit,
            unfit: commands.unfit,
            node_lost: commands.node_lost,
            timeout: commands.timeout,
            at_once: commands.at_once.unwrap_or(HookConfig::default().at_once),
            own_up: by_address(|address| &address.address_up),
            own_down: by_address(|address| &address.address_down),
            on_state: by_address(|address| &address.on_state),
            check_down: commands.check_down,
            check_up: commands.check_up,
            verdict: commands.verdict,
        }
    }

    /// The IPv6 addresses with `deprecated = false`.
    pub(crate) fn preferred_addresses(&self) -> BTreeSet<IpAddr> {
        self.addresses
            .iter()
            .filter(|address| address.is_preferred)
            .map(|address| address.public.address)
            .collect()
    }

    /// The units of all addresses.
    pub(crate) fn units(&self) -> impl Iterator<Item = &ListedUnit> {
        self.addresses.iter().flat_map(|address| &address.units)
    }

    /// The warning for a pair that beacons do not protect.
    pub(crate) fn pair_warning(&self) -> Option<String> {
        let paths = if self.additional_addresses.len() == 2 { "all heartbeat paths" } else { "heartbeats" };
        let cause = match self.no_beacons {
            true => "of `beacons = false` (expected beacons,",
            false => "no beacons pass on the clients' link (expected a link that passes EtherType 0x88B5,",
        };
        (self.nodes.len() == 2).then(|| format!(
            "a two-node cluster permits split brain if {paths} fail, because {cause} or a third node, which may be one of \
             `witnesses`)"
        ))
    }

    /// What is odd and no mistake, a line each.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        let count = |node: &IpAddr| self.addresses_of_node(*node).count();
        let has_most =
            |node: &&IpAddr| self.nodes.iter().all(|other| other == *node || count(other) < count(node));
        if let Some(node) = self.additional_addresses.keys().find(has_most) {
            warnings.push(format!(
                "no other node has as many addresses as {node}, so its last one is not used (expected the same \
                 number in each entry of `nodes`: a path joins the addresses at one position)"
            ));
        }
        // With beacons, only the running daemons can tell.
        warnings.extend(self.pair_warning().filter(|_| self.no_beacons));
        warnings.extend(self.floating_target_warnings());
        if let Some(addresses) = machine::summarise(self.preferred_addresses().into_iter())
            && self.fence == Some(Fence::Kernel)
        {
            warnings.push(format!(
                "`deprecated = false` does not help {addresses}: with `fence = \"kernel\"` a router would advertise a lifetime \
                 of one second (give dnsmasq or radvd an explicit prefix, or use the default fence)"
            ));
        }
        for Check { name, test, .. } in &self.checks {
            warnings.extend(
                check_commands::self_match_warning(&test.to_probe())
                    .map(|why| format!("check {name}: {why}")),
            );
        }
        if self.addresses.is_empty() {
            warnings.push("there is no address to serve (expected an [[address]])".into());
        }
        warnings.extend(self.address_check_warnings());
        warnings
    }
}

#[cfg(test)]
mod tests;
