//! What `standin.toml` says, as a typed value.
//!
//! Options that only concern the host (key file, metrics address, status group) stay with the driver.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::net::IpAddr;
use core::ops::RangeInclusive;

use standin_base::reader::Reader;
use standin_base::time::Duration;
use standin_leases::addresses::placement::Preference;
use standin_leases::timing::Timing;

use super::claim_types::ClaimOptions;
use super::host_name::HostName;
use super::probe::{FileProbe, HttpProbe, ProgramProbe};
use super::service_types::HolderCheckConfig;

/// The default port, TCP and UDP, on which nodes reach each other.
pub const PORT: u16 = 4379;

/// The most addresses that a node may have, and so the most heartbeat paths between two nodes.
pub const PATHS_MAX: usize = 4;

/// The range of priorities, to which scores are clamped too, as in VRRP.
pub const SCORES: RangeInclusive<u8> = 1..=254;

/// The priority of a node that [`AddressConfig::priority`] does not name.
pub const PRIORITY_DEFAULT: u8 = 100;

/// A cluster's configuration; the same on all its nodes. [`Default`] has the manual's defaults, and no nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Config {
    /// The nodes, each by its first address, which is its identity.
    pub nodes: Vec<IpAddr>,
    /// The other addresses of the nodes that have several: one for each additional heartbeat path.
    pub additional_addresses: BTreeMap<IpAddr, Vec<IpAddr>>,
    /// The names of the nodes that have one, for messages.
    #[cfg_attr(feature = "serde", serde(default))]
    pub names: BTreeMap<IpAddr, HostName>,
    /// Nodes that vote, but serve no address and run no check.
    pub witnesses: Vec<IpAddr>,
    /// Whether a majority of hosts without a stored node list may found a cluster. If not, they only join one that is
    /// active. With none, three or more nodes found one after all have been heard.
    #[cfg_attr(feature = "serde", serde(default = "founds_by_majority"))]
    pub new_cluster: Option<bool>,
    /// Whether nodes send beacons on the links of the addresses, and heed those of others.
    #[cfg_attr(feature = "serde", serde(default = "enabled"))]
    pub beacons: bool,
    /// The port of all nodes; none for the default.
    pub port: Option<u16>,
    /// How soon a silent node counts as lost.
    pub timing: TimingProfile,
    /// What keeps addresses off the network after a lease has ended; none for the packet fence.
    pub fence: Option<Fence>,
    /// The floating addresses, in the order of the file.
    pub addresses: Vec<AddressConfig>,
    /// Whether addresses fail back to preferred nodes, and are rebalanced, when a node returns.
    pub return_home: bool,
    /// How long a node must be healthy before addresses fail back to it.
    pub return_home_after: Duration,
    /// Whether connections are tracked, and their clients reset when an address moves.
    pub reset_clients: bool,
    /// How long the sockets of a released address stay, unless another node takes it. With zero the release destroys them.
    #[cfg_attr(feature = "serde", serde(default))]
    pub keep_connections: Duration,
    /// The most packets that a host's announcements take in a second, if they are limited.
    #[cfg_attr(feature = "serde", serde(default))]
    pub announcement_rate: Option<u32>,
    /// The health checks.
    pub checks: Vec<CheckConfig>,
    /// The commands that run when something happens to this node.
    pub hooks: HookConfig,
    /// The options of the addresses' claims.
    #[cfg_attr(feature = "serde", serde(default))]
    pub claims: ClaimOptions,
    /// The path of the file, for messages.
    pub file: String,
    /// A digest of each section of the file, by name. Nodes compare theirs.
    pub sections: BTreeMap<String, String>,
    /// The checks that count only on the holder of an address. They are not in `checks`.
    #[cfg_attr(feature = "serde", serde(default))]
    pub holder_checks: Vec<HolderCheckConfig>,
    /// Apart from its `instance`, set only while the file is being reloaded.
    #[cfg_attr(feature = "serde", serde(default))]
    pub host: HostContext,
}

/// What only the host knows about a file that it has read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct HostContext {
    /// This host's address among the file's nodes.
    pub node: Option<IpAddr>,
    /// The daemon's `--instance`, at the start and in each reload. A named instance can only be a witness.
    #[cfg_attr(
        feature = "serde",
        serde(default, alias = "is_named_instance", deserialize_with = "instance_or_flag")
    )]
    pub instance: Option<String>,
    /// The changes to this host's own options that need a restart, a line each. The host logs them itself.
    pub needs_restart: Vec<String>,
    /// The file differs from the active one, if only in a comment. Its reload then accepts no lost own address.
    #[cfg_attr(feature = "serde", serde(default))]
    pub is_edited: bool,
}

impl HostContext {
    /// An operator of this host's daemon.
    #[must_use]
    pub fn reader(&self) -> Reader<'_> {
        Reader { instance: self.instance.as_deref(), ..Reader::OPERATOR }
    }
}

/// Recordings of 0.8.0 say only whether the instance has a name. Replay needs no more, so that name is empty.
#[cfg(feature = "serde")]
fn instance_or_flag<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    #[derive(serde::Deserialize)]
    #[serde(untagged)]
    enum Stored {
        IsNamed(bool),
        Name(Option<String>),
    }

    Ok(match serde::Deserialize::deserialize(deserializer)? {
        Stored::IsNamed(is_named) => is_named.then(String::new),
        Stored::Name(name) => name,
    })
}

#[cfg(feature = "serde")]
const fn enabled() -> bool {
    true
}

/// For the snapshots in recordings from before `new-cluster`.
#[cfg(feature = "serde")]
#[expect(clippy::unnecessary_wraps, reason = "serde needs the type of the field")]
const fn founds_by_majority() -> Option<bool> {
    Some(true)
}

impl Default for Config {
    fn default() -> Self {
        Self {
            nodes: Vec::new(),
            additional_addresses: BTreeMap::new(),
            names: BTreeMap::new(),
            witnesses: Vec::new(),
            new_cluster: None,
            beacons: true,
            port: None,
            timing: TimingProfile::Normal,
            fence: None,
            addresses: Vec::new(),
            return_home: false,
            return_home_after: Duration::from_secs(40),
            reset_clients: true,
            keep_connections: Duration::from_secs(300),
            announcement_rate: None,
            checks: Vec::new(),
            holder_checks: Vec::new(),
            hooks: HookConfig::default(),
            claims: ClaimOptions::default(),
            file: String::new(),
            sections: BTreeMap::new(),
            host: HostContext::default(),
        }
    }
}

impl Config {
    /// The heartbeat paths between two nodes, as an address of each: first with first, second with second, and so on.
    pub fn paths_between(&self, one: IpAddr, other: IpAddr) -> impl Iterator<Item = (IpAddr, IpAddr)> {
        let additional = |node| self.additional_addresses.get(&node).into_iter().flatten().copied();
        [(one, other)].into_iter().chain(additional(one).zip(additional(other))).take(PATHS_MAX)
    }

    /// All addresses, or none for a witness. [`addresses_for`](Self::addresses_for) applies their `nodes` too.
    #[must_use]
    pub fn addresses_of(&self, node: IpAddr) -> &[AddressConfig] {
        if self.witnesses.contains(&node) { &[] } else { &self.addresses }
    }

    /// All checks, or none for a witness. [`checks_for`](Self::checks_for) has those that the node runs.
    #[must_use]
    pub fn checks_of(&self, node: IpAddr) -> &[CheckConfig] {
        if self.witnesses.contains(&node) { &[] } else { &self.checks }
    }

    /// The lease timing of a node that uses `fence`. A witness too must know how long others need to remove their
    /// addresses.
    #[must_use]
    pub fn lease_timing(&self, node: IpAddr, fence: Fence) -> Timing {
        self.lease_timing_of(self.timing, node, fence)
    }

    /// The same with another value of the option `timing`.
    pub(crate) fn lease_timing_of(&self, profile: TimingProfile, node: IpAddr, fence: Fence) -> Timing {
        let timing =
            profile.timing().waiting_for(self.addresses.len()).with_addresses(self.addresses_of(node).len());
        match fence {
            Fence::Packets => timing.with_packet_fence(),
            Fence::Guard => timing,
            Fence::Kernel => timing.with_kernel_fence(),
        }
    }

    /// The changes that take effect only after a restart, a line each, for a node that started with this option `fence`.
    #[must_use]
    pub fn needs_restart(&self, fence_at_start: Option<Fence>) -> Vec<String> {
        (self.fence != fence_at_start)
            .then(|| "changing `fence` requires a restart".into())
            .into_iter()
            .collect()
    }

    /// The same for a node that started with these options `fence` and `port`.
    #[must_use]
    pub fn needs_restart_since(&self, fence: Option<Fence>, port: Option<u16>) -> Vec<String> {
        let mut changes = self.needs_restart(fence);
        changes.extend((self.port != port).then(|| "changing `port` requires a restart of all nodes".into()));
        changes
    }

    pub(crate) fn preferences(&self) -> Vec<Preference> {
        let preference = |one: &AddressConfig| Preference {
            address: one.address,
            nodes: one.prefer.clone(),
            group: one.group.clone(),
        };
        self.addresses.iter().map(preference).collect()
    }

    /// Those of these addresses that are configured, and the other addresses of their groups.
    pub(crate) fn with_groups(&self, addresses: impl IntoIterator<Item = IpAddr>) -> BTreeSet<IpAddr> {
        let named: BTreeSet<IpAddr> = addresses.into_iter().map(|address| address.to_canonical()).collect();
        if named.is_empty() {
            return named;
        }

        let is_named = |entry: &&AddressConfig| named.contains(&entry.address);
        let groups: BTreeSet<&String> =
            self.addresses.iter().filter(is_named).filter_map(|entry| entry.group.as_ref()).collect();
        let is_meant = |entry: &&AddressConfig| {
            is_named(entry) || entry.group.as_ref().is_some_and(|group| groups.contains(group))
        };
        self.addresses.iter().filter(is_meant).map(|entry| entry.address).collect()
    }

    /// An address and the others of its group.
    pub(crate) fn group_of(&self, address: IpAddr) -> Vec<IpAddr> {
        let group =
            self.addresses.iter().find(|one| one.address == address).and_then(|one| one.group.as_ref());
        let belongs =
            |one: &&AddressConfig| one.address == address || group.is_some() && one.group.as_ref() == group;
        self.addresses.iter().filter(belongs).map(|one| one.address).collect()
    }
}

/// How soon a silent node counts as lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
pub enum TimingProfile {
    /// [`Timing::NORMAL`].
    #[default]
    Normal,
    /// [`Timing::FAST`].
    Fast,
    /// [`Timing::for_failover`]: the failover time to aim for.
    Failover(Duration),
}

impl TimingProfile {
    /// Its intervals, with the guard as the fence.
    #[must_use]
    pub const fn timing(self) -> Timing {
        match self {
            Self::Normal => Timing::NORMAL,
            Self::Fast => Timing::FAST,
            Self::Failover(time) => Timing::for_failover(time),
        }
    }
}

/// As a value of the option `timing`: `normal`, `fast`, `100ms` or `2s`.
impl fmt::Display for TimingProfile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Normal => f.write_str("normal"),
            Self::Fast => f.write_str("fast"),
            Self::Failover(time) if time.0.is_multiple_of(1_000_000) => write!(f, "{}s", time.as_secs()),
            Self::Failover(time) => write!(f, "{}ms", time.0 / 1_000),
        }
    }
}

/// What keeps addresses off the network after a lease has ended, even if the daemon hangs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
pub enum Fence {
    /// The kernel drops their packets.
    Packets,
    /// The guard process removes them.
    Guard,
    /// They have a lifetime in the kernel, and the guard process removes them too.
    Kernel,
}

impl Fence {
    /// Its name as a value of the option `fence`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Packets => "packets",
            Self::Guard => "guard",
            Self::Kernel => "kernel",
        }
    }

    /// The error for a host that cannot use the packet fence for this reason, and whose file names no other.
    #[must_use]
    pub fn describe_refusal(why: &str) -> String {
        format!(
            "this host cannot use the packet fence: {why}. Repair that, or set `fence = \"kernel\"` on all nodes. \
             `fence = \"guard\"` works too, but risks split brain if a daemon and its guard are killed together"
        )
    }

    /// The longest stall that costs a node with this fence and timing neither its lease nor its addresses.
    #[must_use]
    pub fn tolerated_stall(self, timing: &Timing) -> Duration {
        /// Address lifetimes may end after 0.75 s, and are renewed at least every 0.25 s.
        const LIFETIME_STALL: Duration = Duration::from_millis(500);
        match self {
            Self::Packets | Self::Guard => timing.tolerated_stall(),
            Self::Kernel => timing.tolerated_stall().min(LIFETIME_STALL),
        }
    }
}

/// One floating address.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct AddressConfig {
    /// The address.
    pub address: IpAddr,
    /// Its prefix length.
    pub prefix: u8,
    /// The interfaces that it may be on.
    pub interfaces: Vec<String>,
    /// The nodes that it prefers, the best first.
    pub prefer: Vec<IpAddr>,
    /// The nodes that may serve it; any if this is empty. A group goes only where all of its addresses may.
    #[cfg_attr(feature = "serde", serde(default))]
    pub nodes: Vec<IpAddr>,
    /// `interfaces` are those of this host, and other nodes may use others.
    #[cfg_attr(feature = "serde", serde(default))]
    pub interfaces_differ: bool,
    /// Addresses of one group are served by one node.
    pub group: Option<String>,
    /// Routes that follow the address, in the syntax of `ip route`.
    pub routes: Vec<String>,
    /// Rules that follow the address, in the syntax of `ip rule`.
    pub rules: Vec<String>,
    /// The links of an address that is on several at once; otherwise empty. `interfaces`, `routes` and `rules` then
    /// hold those of all links.
    #[cfg_attr(feature = "serde", serde(default))]
    pub links: Vec<LinkConfig>,
    /// The checks that must be up on its node. Like the next three fields, this applies to its whole group.
    pub checks: Vec<String>,
    /// The base of each node's score. The eligible node with the highest score serves the address.
    pub priority: BTreeMap<IpAddr, u8>,
    /// What checks add to a node's score: a positive weight while the check is up, a negative one while it is down.
    pub weights: BTreeMap<String, i16>,
    /// Whether a node with a higher score takes the address from an eligible holder.
    pub preempt: bool,
    /// The command that makes a provider route the address to this host. It gets a [`ClaimAction`](crate::ClaimAction).
    #[cfg_attr(feature = "serde", serde(default))]
    pub claim: Option<ProgramProbe>,
    /// The systemd units that run on the node of its group, in the order of their starts.
    #[cfg_attr(feature = "serde", serde(default))]
    pub units: Vec<String>,
    /// How long a release waits for them to stop.
    #[cfg_attr(feature = "serde", serde(default))]
    pub stop_timeout: Duration,
    /// The names of the [`Config::holder_checks`] that apply to its group.
    #[cfg_attr(feature = "serde", serde(default))]
    pub holder_checks: Vec<String>,
    /// How long after its arrival its units must be active. With none, systemd's timeouts decide.
    #[cfg_attr(feature = "serde", serde(default))]
    pub start_timeout: Option<Duration>,
    /// Whether its holder reports a missing route or a silent router. With none it does so only if they have worked before.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub watch_router: Option<bool>,
}

impl AddressConfig {
    /// An address without preference, group, routes, rules or checks of its own.
    #[must_use]
    pub const fn new(address: IpAddr, prefix: u8, interfaces: Vec<String>) -> Self {
        Self {
            address,
            prefix,
            interfaces,
            prefer: Vec::new(),
            nodes: Vec::new(),
            interfaces_differ: false,
            group: None,
            routes: Vec::new(),
            rules: Vec::new(),
            links: Vec::new(),
            checks: Vec::new(),
            priority: BTreeMap::new(),
            weights: BTreeMap::new(),
            preempt: true,
            claim: None,
            units: Vec::new(),
            stop_timeout: Duration::from_secs(10),
            holder_checks: Vec::new(),
            start_timeout: None,
            watch_router: None,
        }
    }

    /// Puts the address on the link of `other` too, as a router has `fe80::1` on each of its networks.
    pub fn add_link(&mut self, other: Self) {
        let link = |Self { interfaces, routes, rules, .. }| LinkConfig { interfaces, routes, rules };
        if self.links.is_empty() {
            self.links.push(link(self.clone()));
        }
        self.interfaces.extend_from_slice(&other.interfaces);
        self.routes.extend_from_slice(&other.routes);
        self.rules.extend_from_slice(&other.rules);
        self.claim = self.claim.take().or_else(|| other.claim.clone());
        self.links.push(link(other));
    }
}

/// One of several links that an address is on at once.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct LinkConfig {
    /// The interfaces on this link; the address is on one of them.
    pub interfaces: Vec<String>,
    /// The routes that belong to this link.
    pub routes: Vec<String>,
    /// The rules that belong to this link.
    pub rules: Vec<String>,
}

/// One health check.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct CheckConfig {
    /// Unique among the checks.
    pub name: String,
    /// What is checked.
    pub probe: Probe,
    /// While the check is down the node still serves what no other node can (`if-down = "serve-last"`).
    pub serve_last: bool,
    /// The time from one start to the next.
    pub every: Duration,
    /// After this a run is killed, and counts as failed.
    pub timeout: Duration,
    /// Consecutive failures after which the check is down.
    pub down_after: u32,
    /// Consecutive successes after which it is up again.
    pub up_after: u32,
    /// A run that fails counts as a success, and the reverse.
    pub invert: bool,
    /// When it is a problem that the check is down, if an address names it.
    pub alarm: Alarm,
    /// The file sets `alarm`. Without that and `role`, the check should pass on every node.
    #[cfg_attr(feature = "serde", serde(default))]
    pub alarm_is_explicit: bool,
    /// It should pass on one node only, as for a database's primary.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "core::ops::Not::not"))]
    pub role: bool,
}

impl CheckConfig {
    /// A check with the manual's defaults.
    #[must_use]
    pub const fn new(name: String, probe: Probe) -> Self {
        let (every, timeout) = (Duration::from_secs(1), Duration::from_secs(3));
        let (invert, alarm) = (false, Alarm::AllDown);
        Self {
            name,
            probe,
            serve_last: false,
            every,
            timeout,
            down_after: 2,
            up_after: 2,
            invert,
            alarm,
            alarm_is_explicit: false,
            role: false,
        }
    }

    /// Whether it has neither `role = true` nor an `alarm`.
    #[must_use]
    pub fn is_undeclared(&self) -> bool {
        self.alarm == Alarm::AllDown && !self.alarm_is_explicit && !self.role
    }

    /// Whether `role` or `alarm` says that it is normal for the check to be down on the standbys of its addresses.
    pub(crate) fn may_be_down_on_standbys(&self) -> bool {
        !self.is_undeclared() && self.alarm != Alarm::AnyDown
    }
}

/// When a check that an address names is reported as a problem.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
pub enum Alarm {
    /// While it is up on no node.
    #[default]
    AllDown,
    /// While it is down on any node.
    AnyDown,
    /// Never.
    Never,
}

impl Alarm {
    /// Each with its name as a value of the option `alarm`.
    pub const NAMES: [(&'static str, Self); 3] =
        [("all-down", Self::AllDown), ("any-down", Self::AnyDown), ("never", Self::Never)];
}

/// What a health check tests.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Probe {
    /// A shell command exits with 0.
    Command(String),
    /// A process of this name runs in the daemon's network namespace.
    Process(String),
    /// A process of this name runs in any network namespace.
    ProcessAnywhere(String),
    /// A command with its own user or argument list exits with 0.
    Program(ProgramProbe),
    /// A web server answers as expected.
    Http(Box<HttpProbe>),
    /// This server, `host:port`, accepts a TCP connection.
    Tcp(String),
    /// A file exists, or contains a number within bounds.
    File(FileProbe),
}

impl Probe {
    /// Whether the host reports the exit of what this probe has found, without waiting for the next run.
    #[must_use]
    pub const fn watches_process(&self) -> bool {
        matches!(self, Self::Process(_) | Self::ProcessAnywhere(_))
    }
}

/// The shell commands of the section `[commands]`, and those of single addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(default))]
pub struct HookConfig {
    /// Runs when this node has acquired an address.
    pub address_up: Option<String>,
    /// Runs when this node has released an address.
    pub address_down: Option<String>,
    /// Runs when the daemon has started.
    pub start: Option<String>,
    /// Runs when this node has become eligible for addresses.
    pub fit: Option<String>,
    /// Runs when it has become ineligible.
    pub unfit: Option<String>,
    /// Runs when a majority has confirmed that the lease of another node has ended, unless that node was stopped gracefully.
    pub node_lost: Option<String>,
    /// After this a command is killed.
    pub timeout: Duration,
    /// The most `address-up` hooks that run at a time, and the most `address-down` hooks.
    pub at_once: u32,
    /// The addresses' own `address-up` hooks, which run after the common one.
    pub own_up: BTreeMap<IpAddr, String>,
    /// Their own `address-down` hooks, which run before the common one, and also if the daemon is killed or frozen.
    pub own_down: BTreeMap<IpAddr, String>,
    /// Their `on-state` hooks, which run when the address's state on this node changes.
    pub on_state: BTreeMap<IpAddr, String>,
    /// Runs when a check that marks no role has gone down on this node.
    pub check_down: Option<String>,
    /// Runs when that check is up again.
    pub check_up: Option<String>,
    /// Runs on one node when the cluster's verdict has changed.
    pub verdict: Option<String>,
}

impl HookConfig {
    /// For how long a hook may keep the `address-down` of another address waiting.
    pub const SLOW: Duration = Duration::from_secs(5);
    /// The name of an address's own `address-down` in [`Job::Hook`](crate::Job::Hook).
    pub const OWN_DOWN: &'static str = "address.address-down";
    /// The name of an address's `on-state` there.
    pub const ON_STATE: &'static str = "address.on-state";
    /// The values of that hook's `STANDIN_STATE`.
    pub const STATES: [&'static str; 4] = ["MASTER", "BACKUP", "FAULT", "STOP"];
    /// The name of the hook of [`Job::Verdict`](crate::Job::Verdict).
    pub const VERDICT: &'static str = "verdict";
}

impl Default for HookConfig {
    fn default() -> Self {
        let timeout = Duration::from_secs(10);
        Self {
            address_up: None,
            address_down: None,
            start: None,
            fit: None,
            unfit: None,
            node_lost: None,
            timeout,
            at_once: 32,
            own_up: BTreeMap::new(),
            own_down: BTreeMap::new(),
            on_state: BTreeMap::new(),
            check_down: None,
            check_up: None,
            verdict: None,
        }
    }
}

/// Whether any hook or unit runs when one of these addresses arrives. It may add a default route.
pub(crate) fn has_commands<'a>(
    hooks: &HookConfig,
    mut served: impl Iterator<Item = &'a AddressConfig>,
) -> bool {
    hooks.address_up.is_some()
        || !hooks.own_up.is_empty()
        || !hooks.on_state.is_empty()
        || served.any(|one| !one.units.is_empty())
}
