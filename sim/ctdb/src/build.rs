//! The cluster: addresses, disks, and how a daemon is born from them.

use std::net::IpAddr;
use std::rc::Rc;

use standin_base::host::ScriptEnd;
use standin_base::text::{Piece, Problems, decode, lines};
use standin_base::time::Duration;
use standin_ctdb::Ctdb;
use standin_ctdb::config::{Config, Databases, Fixes};
use standin_ctdb::files::public_addresses::PublicAddress;
use standin_ctdb::files::{self, nodes::Nodes};
use standin_ctdb::tunables::{TUNABLES, Tunables};
use standin_ctdb::types::{Capabilities, Pnn};
use standin_sim_engine::kit::Configured;
use standin_sim_engine::kit_helpers::{SECOND_INTERFACE, STRANGER, second_address, usual_address};
use standin_sim_engine::plan::{NODES_MAX, Setup};
use standin_sim_engine::world::disk::Disk;
use standin_sim_engine::world::fault::{Target, interface_name};
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::input_text::variant;
use standin_sim_engine::world::kernel::Kernel;
use standin_sim_engine::world::scripts::{ScriptOutcome, ScriptRun, ScriptView};
use standin_sim_engine::world::{Boot, World};

use super::interface_script;
use super::packet_text;
use super::public_addresses::{Public, Wish};
use super::settings::tunable_range;
use super::verbs::NodesLine;

/// What all daemons of a run have in common.
#[derive(Debug, Default)]
pub struct Cluster {
    /// Hosts that run a daemon.
    pub members: u32,
    /// Their configuration, but for what is said of single hosts and what their disks hold.
    pub config: Config,
    /// A node with one public interface up counts as healthy.
    pub partial: bool,
    /// The stock script changes addresses; else the daemon does so itself.
    pub stock_scripts: bool,
    /// How long the service's script takes for `releaseip`, if not as long as any other.
    pub(super) releaseip_time: Option<Duration>,
    /// The hosts' kernels let every address be bound.
    pub(super) nonlocal_bind: bool,
    /// The hosts' kernels look for other hosts with a new IPv6 address.
    pub(super) duplicate_detection: bool,
    /// What every host's file says of where addresses are at home.
    pub(super) home_nodes: String,
    /// Each daemon is told its address, instead of finding it.
    pub(super) listen: bool,
    /// The members' addresses on the private network.
    pub addresses: Vec<IpAddr>,
    /// Lines that were deleted before the run began.
    pub(super) deleted: Vec<u32>,
    pub(super) public: Vec<Public>,
    /// What the settings of the run ask for.
    pub wish: Wish,
    /// Hosts whose daemon knows no leases, while the others do.
    pub(super) no_quorum: Vec<u32>,
    pub(super) fence: Fence,
    /// Hosts that may not lead.
    pub(super) no_leader: Vec<u32>,
    /// Hosts that may not be location masters.
    pub(super) no_lmaster: Vec<u32>,
    /// Hosts that keep databases, in memory; with any, the others recover them as leaders.
    pub(super) databases: Vec<u32>,
    /// Hosts that neither keep nor recover any.
    pub(super) stub: Vec<u32>,
    /// What the address scripts read.
    pub(super) last_read: interface_script::LastRead,
}

/// What holds a host to its lease's end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Fence {
    /// Its kernel drops the packets of public addresses.
    #[default]
    Packets,
    /// Its guard takes the addresses off.
    Guard,
    /// Its kernel takes off addresses that are not renewed.
    Kernel,
}

/// Files on a host's disk.
pub(super) const NODES: &str = "nodes";
pub(super) const CONF: &str = "ctdb.conf";
/// The event script that sees to public addresses.
const ADDRESS_SCRIPT: &str = "10.interface.script";
/// The event script of an operator's service.
const SERVICE_SCRIPT: &str = "50.service.script";
pub(super) const VERSION: &str = "samba-version";
/// Whether the daemon is started with leases, where that is not as at the beginning.
pub(super) const QUORUM: &str = "quorum";

/// The cluster lock's file, on storage all share.
pub(super) const LOCK: &str = "cluster.lock";

impl Cluster {
    /// The address of a member on the private network.
    #[must_use]
    pub fn address(&self, host: HostId) -> IpAddr {
        self.addresses[host.index()]
    }

    /// The member with that address on the private network.
    #[must_use]
    pub fn host_at(&self, address: IpAddr) -> Option<HostId> {
        self.addresses.iter().position(|held| *held == address).map(|host| HostId(host as u32))
    }

    /// Whether a member has this address for itself, on any network.
    #[must_use]
    pub fn is_own(&self, address: IpAddr) -> bool {
        let usual =
            |host| usual_address(Net::Public, false, host) == address || second_address(host) == address;
        self.addresses.contains(&address) || (0..self.members).any(usual)
    }

    /// What a host may be and can do, as configured.
    #[must_use]
    pub fn capabilities(&self, host: HostId) -> Capabilities {
        let mut capabilities = Capabilities::STOCK;
        capabilities.set(Capabilities::LEADER, !self.no_leader.contains(&host.0));
        let master = !self.no_lmaster.contains(&host.0) && self.role(host) != Databases::Recovers;
        capabilities.set(Capabilities::LMASTER, master);
        capabilities
    }

    /// What a host has to do with databases.
    #[must_use]
    pub fn role(&self, host: HostId) -> Databases {
        if self.databases.is_empty() || self.stub.contains(&host.0) {
            Databases::None
        } else if self.databases.contains(&host.0) {
            Databases::Rehearses
        } else {
            Databases::Recovers
        }
    }

    /// The number a machine's nodes file gives a member; mostly the member's own.
    #[must_use]
    pub fn number_of(&self, machine: &Ctdb, of: HostId) -> Option<Pnn> {
        let (address, likely) = (self.address(of), Pnn(of.0));
        if machine.address(likely) == Some(address) { Some(likely) } else { machine.find(address) }
    }

    /// The nodes file the cluster begins with, and returns to when healed.
    #[must_use]
    pub fn nodes_lines(&self) -> Vec<NodesLine> {
        let mut lines: Vec<NodesLine> = Vec::new();
        let mut members = (0..self.members).map(HostId);
        loop {
            if self.deleted.contains(&(lines.len() as u32)) {
                lines.push(NodesLine::Gone(format!("10.0.250.{}", lines.len() % 250 + 1)));
            } else if let Some(member) = members.next() {
                lines.push(NodesLine::Node(member));
            } else {
                return lines;
            }
        }
    }

    /// The public addresses the cluster begins with, and returns to when healed.
    #[must_use]
    pub fn public(&self) -> &[Public] {
        &self.public
    }

    /// The public addresses that a host has in its file, in the order of the file.
    pub fn public_of(&self, host: HostId) -> impl Iterator<Item = &PublicAddress> {
        self.public.iter().filter(move |public| self.lists(host, public)).map(|public| &public.entry)
    }

    /// Whether any host's file has this address.
    #[must_use]
    pub fn can_be_served(&self, public: &Public) -> bool {
        (0..self.members).any(|host| self.lists(HostId(host), public))
    }

    fn lists(&self, host: HostId, public: &Public) -> bool {
        let has = public.hosts.as_ref().is_none_or(|hosts| hosts.contains(&host.0));
        has && !self.wish.without.contains(&host.0)
    }

    /// A host's public addresses file; none if the host has no such file.
    #[must_use]
    pub fn public_file(&self, host: HostId) -> Option<String> {
        let none = self.public.is_empty() || self.wish.without.contains(&host.0);
        (!none).then(|| self.public_of(host).map(|entry| format!("{entry}\n")).collect())
    }

    /// Lines as they stand in a file.
    #[must_use]
    pub fn file_of(&self, lines: &[NodesLine]) -> String {
        let line = |line: &NodesLine| match line {
            NodesLine::Node(host) => self.address(*host).to_string(),
            NodesLine::Deleted(host) => format!("#{}", self.address(*host)),
            NodesLine::Gone(text) => format!("#{text}"),
            NodesLine::Blank => String::new(),
            NodesLine::Text(text) => text.clone(),
        };
        lines.iter().map(|one| line(one) + "\n").collect()
    }

    /// The tunables in force.
    #[must_use]
    pub const fn tunables(&self) -> &Tunables {
        &self.config.tunables
    }

    /// By how much rounds are further apart than the second that they are by default.
    #[must_use]
    pub fn rounds_later(&self) -> Duration {
        Duration(self.tunables().recover_interval().0.saturating_sub(Duration::from_secs(1).0))
    }

    /// How long a node may be silent before it has to be dead: one interval may already have
    /// begun when it fell silent.
    #[must_use]
    pub fn silence_max(&self) -> Duration {
        let tunables = self.tunables();
        tunables.keepalive_interval().times(u64::from(tunables.keepalive_limit()) + 1)
    }

    /// How long a node has to be silent before it may be dead.
    #[must_use]
    pub fn silence_min(&self) -> Duration {
        let tunables = self.tunables();
        tunables.keepalive_interval().times(u64::from(tunables.keepalive_limit()))
    }

    /// The number a member's line has in a nodes file, counted as ctdbd counts: blank lines
    /// take no number, deleted ones do.
    #[must_use]
    pub fn line_of(&self, file: &str, host: HostId) -> Option<u32> {
        let own = self.address(host).to_string();
        let lines = file.lines().map(str::trim).filter(|line| !line.is_empty());
        lines.zip(0..).find(|(line, _)| *line == own).map(|(_, number)| number)
    }

    /// Whether a host's daemon is started with `--no-quorum`.
    pub(super) fn lacks_leases(&self, host: HostId, disk: &Disk) -> bool {
        match disk.read(QUORUM).unwrap_or_default() {
            b"" => self.no_quorum.contains(&host.0),
            said => said == b"off",
        }
    }
}

impl Boot<Ctdb> for Cluster {
    fn boot(&self, host: HostId, disk: &Disk, seed: u64) -> Ctdb {
        let mut config = self.config.clone();
        if self.listen {
            config.listen = Some(self.address(host));
        }
        let text =
            |name| disk.read(name).ok().and_then(|bytes| std::str::from_utf8(bytes).ok()).unwrap_or_default();
        config.start_as_stopped = text(CONF).contains("start as stopped = true");
        config.start_as_disabled = text(CONF).contains("start as disabled = true");
        config.capabilities = self.capabilities(host);
        config.databases = self.role(host);
        if let Ok(file) = disk.read(&config.tunables_file) {
            (config.tunables, _) = files::tunables::parse_lenient(file);
        }
        config.quorum = config.quorum.filter(|_| !self.lacks_leases(host, disk));
        if config.quorum.is_some() {
            // As `standind` has it: its options exclude each other.
            config.fixes = Fixes::ALL;
        }
        config.version = text(VERSION).parse().unwrap_or(config.version);
        Ctdb::new(config, seed)
    }

    fn describe_order(&self, order: &standin_ctdb::Order) -> String {
        variant(order)
    }

    fn describe_bytes(&self, bytes: &[u8]) -> String {
        packet_text::describe(bytes)
    }

    fn script(&self, host: &ScriptView<'_>, run: &ScriptRun<'_>) -> ScriptOutcome {
        if run.name() == SERVICE_SCRIPT && run.event == "releaseip" {
            return ScriptOutcome {
                takes: self.releaseip_time.map(|time| (time, time)),
                ..ScriptOutcome::default()
            };
        }
        if run.name() != ADDRESS_SCRIPT {
            return ScriptOutcome::default();
        }
        let file = host.disk.read(&self.config.public_addresses_file).unwrap_or_default();
        let found = interface_script::Found {
            kernel: host.kernel,
            entries: &self.last_read.entries(host.host, file),
            partial: self.partial,
            socket: &self.config.socket,
        };
        let ran = interface_script::run(run.event, run.arguments, &found);
        let end = if ran.status == 0 { ScriptEnd::Ok } else { ScriptEnd::Failed(ran.status) };
        let takes =
            (ran.longer > Duration::ZERO).then(|| (ran.longer, ran.longer + Duration::from_millis(500)));
        ScriptOutcome { acts: ran.acts, end, takes }
    }
}

/// The hosts on their networks, with their files.
pub(super) fn world(setup: &Setup, cluster: &Rc<Cluster>) -> World<Ctdb> {
    let mut world = World::new(setup.seed, cluster.clone());
    let kernel = |private: IpAddr, host: u32| {
        let prefix = if private.is_ipv4() { 16 } else { 64 };
        let mut kernel = Kernel::new()
            .plugged(interface_name(Net::Private), Net::Private, private, prefix)
            .plugged(interface_name(Net::Public), Net::Public, usual_address(Net::Public, false, host), 16);
        // As CTDB's own script sets it: an address that goes takes no other with it.
        kernel.promote_secondaries = true;
        kernel.nonlocal_bind = cluster.nonlocal_bind;
        kernel.duplicate_detection = cluster.duplicate_detection;
        if cluster.wish.two && host < STRANGER {
            kernel.plugged(SECOND_INTERFACE, Net::Public, second_address(host), 16)
        } else {
            kernel
        }
    };
    let file = cluster.file_of(&cluster.nodes_lines());
    for host in 0..setup.nodes {
        let host = world.add_member(kernel(cluster.address(HostId(host)), host));
        world.disk(host).edit(NODES, file.as_bytes());
        if let Some(name) = &cluster.config.home_nodes_file {
            world.disk(host).edit(name, cluster.home_nodes.as_bytes());
        }
        if let Some(file) = cluster.public_file(host) {
            world.disk(host).edit(&cluster.config.public_addresses_file, file.as_bytes());
        }
        if cluster.partial {
            let options = b"CTDB_PARTIALLY_ONLINE_INTERFACES=yes\n";
            world.disk(host).edit(&cluster.config.script_options_file, options);
        }
        for name in ["00.ctdb.script", SERVICE_SCRIPT] {
            world.scripts(host).install(name, true);
        }
        world.scripts(host).install(ADDRESS_SCRIPT, cluster.stock_scripts);
    }
    if cluster.config.quorum.is_some() && cluster.fence == Fence::Kernel {
        world.let_addresses_expire(Target::All);
    }
    let ipv6 = cluster.address(HostId(0)).is_ipv6();
    world.add_stranger(kernel(usual_address(Net::Private, ipv6, STRANGER), STRANGER));
    for public in cluster.public() {
        world.watch(public.entry.address);
    }
    world
}

/// A nodes file as settings.
pub(super) fn nodes_file(text: &[u8]) -> Result<Configured, Problems> {
    let nodes = Nodes::parse(text)?;
    let word =
        |(_, address): (u32, Option<IpAddr>)| address.map_or_else(|| "-".to_owned(), |held| held.to_string());
    let words: Vec<_> = nodes.iter().map(word).collect();
    let live = nodes.iter().filter(|(_, address)| address.is_some()).count() as u32;
    if live > NODES_MAX {
        let start = Piece { text: "", line: 1, column: 1 };
        let what = format!("{live} nodes are more than can be rehearsed");
        return Err(start.problem(what, format!("at most {NODES_MAX}")).into());
    }
    let settings = vec![("addresses".to_owned(), words.join(","))];
    Ok(Configured { nodes: Some(live), settings, ..Configured::default() })
}

/// A tunables file as settings. Lines that a daemon passes over are warnings; what is beyond what can
/// be rehearsed is a problem.
pub(super) fn tunables_file(text: &[u8]) -> Result<Configured, Problems> {
    let (tuned, warnings) = files::tunables::parse_lenient(text);
    let mut problems = Problems::new();
    let source = decode(text);
    let mut settings = Vec::new();
    for name in TUNABLES.iter().filter(|tunable| !tunable.obsolete).map(|tunable| tunable.name) {
        let value = tuned.get(name).unwrap_or_default();
        let range = tunable_range(name);
        let is_it = |line: &Piece<'_>| {
            line.split_once('=').is_some_and(|(word, _)| word.trim().text.eq_ignore_ascii_case(name))
        };
        let at = lines(&source).map(Piece::trim).filter(is_it).last();
        // Also where it is the default: a seed would draw another value.
        settings.extend(at.map(|_| (name.to_owned(), value.to_string())));
        if let (false, Some((_, said))) = (range.contains(&value), at.and_then(|line| line.split_once('='))) {
            let what = format!("{name} cannot be {value} in a rehearsal");
            problems.push(
                said.trim().problem(what, format!("a number from {} to {}", range.start(), range.end())),
            );
        }
    }
    problems.into_result(Configured { nodes: None, settings, warnings })
}
