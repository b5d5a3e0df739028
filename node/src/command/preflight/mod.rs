//! Finds what would keep a configuration from working on this host, without changing anything.
//!
//! | warning | not reported for | also from |
//! |---|---|---|
//! | another machine answers for an address | claimed addresses, and those that the local daemon's cluster serves. Without a local daemon, that machine may be another node | `apply` and `reload`, which refuse a new address |
//! | an address is in none of its interface's networks | `lo`; an interface without its own address of that family; claimed and link-local addresses; /32 and /128 with an `address-up` hook | `plan`, `reload`, the log |
//! | a check tests the floating address that depends on it | the content of scripts. Only `check` and `plan` resolve host names | `plan`, `reload`, the log |
//! | a file in `standin.d` does not end in `.toml` | hidden files, and endings such as `~`, `.bak` and `.disabled` | `plan` |

mod client_links;
mod finding;
pub(super) mod health;
mod http_ports;
mod ipv6;
mod network_manager;
pub(super) mod other_holders;
mod peers;
pub(super) mod unsafe_files;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, TcpListener, UdpSocket};
use std::path::{Path, PathBuf};

use crate::checks::late_network;
use crate::checks::next_start::Hindrance;
use crate::checks::units::WatchedUnit;
use crate::command::other_programs::{self, OtherProgram};
use crate::config::host::{Host, Role};
use crate::config::sources::{self, Sources};
use crate::config::words::joined;
use crate::config::{self, ClusterFile, Tolerance};
use crate::net::fence::{Fence, packet_fence};
use crate::os::instance;
use crate::os::realtime::may_change_addresses;
use crate::report::protection;
use nix::unistd::geteuid;
use serde::Serialize;
use standin_base::manual;
use standin_cluster::{CheckConfig, HostName, Status, summarise};
use standin_leases::node_list_file;

pub(crate) use self::finding::Finding;
use self::finding::{AddFindings as _, Fault};
use self::health::CheckResult;
use self::other_holders::{Occupied, OtherHolders};
use super::client::Client;
use super::remote::Draft;

/// What was found.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// The daemon would not start, or not serve.
    pub(crate) wrong: Vec<Finding>,
    /// What root would run although another user can change it. A reload and a first start refuse that, but no restart does.
    pub(crate) unsafe_files: Vec<Finding>,
    /// Odd, and perhaps meant.
    pub(crate) warnings: Vec<Finding>,
    /// Warnings that a correct setup has too.
    pub(crate) expected: Vec<Finding>,
    /// How a correct setup could be safer.
    pub(crate) advice: Vec<String>,
    /// Who else has the addresses.
    pub(crate) other_holders: OtherHolders,
    /// The result of each health check.
    pub(crate) checks: Vec<CheckResult>,
    /// How each unit would be watched.
    pub(crate) units: Vec<WatchedUnit>,
    /// What would keep addresses without a lease off the network here.
    pub(crate) fence: Option<FenceHere>,
    /// What the option `timing` means with that fence.
    pub(crate) timing: Option<Tolerance>,
    /// The file with the cluster's key.
    pub(crate) key: Option<PathBuf>,
    /// The files that were read from `standin.d`.
    pub(crate) fragments: Vec<String>,
    /// The name of this host's node.
    pub(crate) node_name: Option<HostName>,
    /// The addresses whose interface depends on the host, by the one that they have here.
    pub(crate) interfaces: BTreeMap<String, Vec<IpAddr>>,
}

#[derive(Debug, Serialize)]
pub(crate) struct FenceHere {
    #[serde(skip)]
    fence: Fence,
    /// As the option `fence` has it.
    pub(crate) uses: &'static str,
    /// Why it is not `packets`, if that was wanted.
    pub(crate) why: Option<String>,
}

impl Findings {
    /// What the file alone tells.
    fn of(file: &ClusterFile) -> Self {
        let fragments = file.fragments.values().map(|path| path.display().to_string()).collect();
        let warnings = file.warnings().into_iter().map(Finding::from).collect();
        Self { warnings, key: file.key_file.clone(), fragments, ..Self::default() }
    }

    /// Adds what the timing means with the fence that was found.
    fn with_timing(mut self, file: &ClusterFile) -> Self {
        let tolerance = file.tolerance(self.fence.as_ref().map(|here| here.fence));
        self.warnings.add_all(file.timing_warnings(&tolerance));
        Self { timing: Some(tolerance), ..self }
    }
}

/// How much is examined.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Scope<'a> {
    /// Only the files. Nothing is sent or run.
    File,
    /// Also this host, its health checks and the other nodes.
    Host {
        /// The daemon's socket, if it is not the default.
        socket: Option<&'a Path>,
        /// Whether checks that are commands run too.
        run_commands: bool,
        /// The names of those that run in any case.
        also_run: &'a [String],
        /// The kinds that go to [`Findings::expected`], instead of being warnings or errors.
        expected: &'a [Kind],
        /// The addresses that a member without a running daemon has in its present file.
        installed: &'a [IpAddr],
    },
}

/// A kind of finding that a command may have reason to expect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The key file is missing, or cannot be used.
    UnusableKey,
    /// Another machine answers for an address.
    OtherHolder,
    /// Another program on this host manages the addresses.
    OtherProgram,
    /// This host cannot use the packet fence, and the file names no other.
    FenceFallback,
}

/// Examines the configuration at `path`. Blocks for some seconds.
pub(crate) fn run(path: &Path, scope: Scope<'_>) -> Findings {
    examine(Location { stored: Some(path), shown: path }, config::read_with_sources(path), scope)
}

/// The same for a copy of a configuration. The findings name the files beside `original`.
pub(crate) fn run_on_copy(copy: &Path, original: &Path, scope: Scope<'_>) -> Findings {
    examine(Location { stored: Some(copy), shown: original }, read_copy(copy, original), scope)
}

/// The same for the configuration at `path` on another machine.
pub(crate) fn run_on_draft(draft: &Draft, path: &Path, scope: Scope<'_>) -> Findings {
    let mut findings = examine(Location { stored: None, shown: path }, draft.parse(), scope);
    findings.warnings.add_all(draft.ignored.clone());
    findings
}

/// The main file of the configuration that is examined.
#[derive(Clone, Copy)]
struct Location<'a> {
    /// Where it is, if it is on this host.
    stored: Option<&'a Path>,
    /// What the findings call it.
    shown: &'a Path,
}

fn read_copy(copy: &Path, original: &Path) -> Result<(ClusterFile, Sources), String> {
    let directory = sources::directory(original);
    let mut files = Vec::new();
    for source in Sources::read(copy)?.all() {
        let path = if source.path == copy {
            original.to_owned()
        } else {
            directory.join(source.path.file_name().unwrap_or_default())
        };
        files.push((path.into(), source.bytes.clone()));
    }

    let sources = Sources::from_files(files)?;
    Ok((config::file::reader::parse_sources(&sources)?, sources))
}

fn examine(
    location: Location<'_>,
    read: Result<(ClusterFile, Sources), String>,
    scope: Scope<'_>,
) -> Findings {
    let mut findings = match (read, scope) {
        (Ok((file, _)), Scope::File) => Findings::of(&file).with_timing(&file),
        (Ok((file, sources)), Scope::Host { socket, run_commands, also_run, expected, installed }) => {
            let may_run = |check: &CheckConfig| run_commands || also_run.contains(&check.name);
            on_this_host(location, &file, &sources, running(socket).as_ref(), (expected, installed), may_run)
                .with_timing(&file)
        }
        (Err(why), _) => Findings { wrong: why.lines().map(Finding::from).collect(), ..Findings::default() },
    };
    findings.warnings.add_all(location.stored.map_or_default(sources::ignored_file_warnings));
    findings
}

/// What the daemon here sees, if one runs. ctdbd answers too, but it is another program.
pub(super) fn running(socket: Option<&Path>) -> Option<Status> {
    let status = Client::open(socket).ok()?.status();
    let status = status.inspect_err(|failure| super::table::error(&failure.what)).ok()?;
    let has_ctdbd = || other_programs::running().iter().any(|program| program.name == "ctdbd");
    (status.config_file.is_some() || !has_ctdbd()).then_some(status)
}

fn on_this_host(
    Location { stored, shown: path }: Location<'_>,
    file: &ClusterFile,
    sources: &Sources,
    running: Option<&Status>,
    (expected, installed): (&[Kind], &[IpAddr]),
    may_run: impl Fn(&CheckConfig) -> bool,
) -> Findings {
    let mut findings = Findings::of(file);
    // Another user cannot read the key, and need not.
    if geteuid().is_root() {
        let list =
            if expected.contains(&Kind::UnusableKey) { &mut findings.expected } else { &mut findings.wrong };
        list.add_all(file.keys().err());
    }
    findings.wrong.add_all(node_list_damage(file));
    findings.warnings.add_all(file.status_group_problem());
    if let Some(status) = running {
        add_daemon_findings(file, status, &mut findings);
    }
    late_network::wait_for_tentative(file);
    let host = match Host::read() {
        Ok(host) => host,
        Err(error) => {
            findings.wrong.add(format!("cannot list this host's addresses: {error}"));
            return findings;
        }
    };
    let file = &with_interfaces(path, file, &host, running, &mut findings);
    if !may_change_addresses() {
        let why = "cannot check the permission to change addresses: run this command as root, or with `sudo`";
        findings.warnings.add(why);
    } else {
        findings.fence = Some(fence_here(file, &host, running));
    }
    let role = file.role_of(&host);
    let Some(own) = role.node else {
        let nodes = joined(file.nodes.iter().map(|node| file.describe_node(*node)), ", ");
        findings.wrong.add(format!("this host has none of the nodes' addresses (expected one of {nodes})"));
        return findings;
    };
    if let Some(why) = role.instance_refusal() {
        findings.wrong.add(Finding { place: Some(path.display().to_string()), ..why.into() });
        return findings;
    }
    findings.unsafe_files.add_all(unsafe_files::refusals(stored.unwrap_or(path), file, running));
    findings.advice.extend(stored.and_then(|stored| unsafe_files::draft_advice(stored, running)));
    findings.node_name = file.names.get(&own).copied();
    let located = |finding: &_| Finding::in_file(file, path, finding);
    findings.wrong.add_all(role.complaints(&host).iter().map(located));
    findings.warnings.add_all(file.path_warnings(own, &host));
    if file.new_cluster == Some(false)
        && (lacks_node_list(own) || running.is_some_and(|status| status.waits_to_join))
    {
        let why = "`new-cluster = false`, and this host has no stored node list: it will only join a running cluster \
                   (remove the option to found one)";
        findings.warnings.add(why);
    }
    let mut expected_holders = Vec::new();
    if !role.is_witness {
        let file = &file.own_part(role.node);
        let fallback = findings.fence.as_ref().and_then(|fence| fence.why.as_deref());
        if let Some(why) = fallback
            && !file.addresses.is_empty()
        {
            let is_expected = expected.contains(&Kind::FenceFallback);
            let list = if is_expected { &mut findings.expected } else { &mut findings.wrong };
            list.add(standin_cluster::Fence::describe_refusal(why));
        }

        let unmet = sources.check_requirements(file).err().unwrap_or_default();
        // Another user may not be permitted to read what the daemon can.
        let list = if geteuid().is_root() { &mut findings.wrong } else { &mut findings.warnings };
        list.add_all(unmet.parts());
        let units = file.unit_findings(own, None, |_| true);
        findings.wrong.add_all(units.errors.iter().map(located));
        findings.warnings.add_all(units.warnings.iter().map(located));
        findings.units = units.units;
        findings.wrong.add_all(file.claim_errors().iter().map(located));
        findings.warnings.add_all(file.claim_warnings(&host).iter().map(located));
        let mut ignored = Findings::default();
        let of_programs = if expected.contains(&Kind::OtherProgram) { &mut ignored } else { &mut findings };
        let served = look_for_programs(file, &host, of_programs);
        findings.warnings.add_all(file.gateway_and_prefix_warnings(&host).iter().map(located));
        look_for_links(file, &host, &role, &mut findings);
        let loaded = running.iter().flat_map(|status| &status.addresses).map(|one| one.address);
        ipv6::look_for_disabled(
            file,
            &host,
            &loaded.chain(installed.iter().copied()).collect(),
            &mut findings,
        );
        findings.warnings.add_all(file.network_warnings());
        findings.warnings.add_all(network_manager::warnings(file));
        findings.warnings.add_all(subnet_warnings(file, &host, running));
        findings.expected.add_all(client_links::beaten_routes(file, &host));
        findings.expected.add_all(client_links::unasked_gateways(file, own, &host, running));
        findings.advice.extend(client_links::heartbeat_advice(file, own, &host));
        let is_safe = findings.unsafe_files.is_empty();
        findings.checks = health::run(file, running, |check| is_safe && may_run(check));
        findings.warnings.add_all(findings.checks.iter().flat_map(CheckResult::warnings));
        let is_unserved = |address| running.is_none_or(|status| status.holder(address).is_none());
        findings.other_holders = OtherHolders::search(file, &host, is_unserved);
        let list = if expected.contains(&Kind::OtherHolder) {
            &mut expected_holders
        } else {
            &mut findings.warnings
        };
        list.add_all(findings.other_holders.warnings());
        if running.is_none() {
            look_for_addresses(file, &host, &served, &mut findings);
        }
    }
    findings.warnings.add_all(file.own_part(role.node).hook_warnings(role.is_witness));
    let is_here = |address: &IpAddr| address.is_loopback() || host.addresses.contains_key(address);
    let port = config::effective_port(file.port);
    // A daemon that runs has its own port, and needs a new one only after its restart.
    if running.is_none_or(|status| config::effective_port(status.configured_port) != port) {
        file.addresses_of_node(own).filter(is_here).for_each(|own| try_ports(own, port, &mut findings));
    }
    findings.warnings.add_all(http_ports::warnings(file, own, running.is_some()));
    let peers = peers::examine(file, own, is_here, running);
    findings.warnings.add_all(peers.warnings);
    findings.expected.add_all(peers.not_started);
    findings.expected.add_all(expected_holders);
    findings
}

/// Adds what only the running daemon can know. Neither a disabled service nor a pair that has lost its beacons fails `--strict`.
fn add_daemon_findings(file: &ClusterFile, status: &Status, findings: &mut Findings) {
    if !file.no_beacons && file.nodes.len() == 2 {
        if let Some(problem) = protection::never_passed(status) {
            findings.warnings.add(problem.describe(instance::operator()));
        } else if protection::lacks_beacons(status) {
            findings.expected.add_all(file.pair_warning());
        }
    }
    let cannot_restart = status.node(status.this_node).and_then(|own| own.cannot_restart.as_ref());
    let Some(hindrance) = cannot_restart.and_then(Hindrance::decode) else { return };
    let list = match hindrance {
        Hindrance::NotEnabled { .. } => &mut findings.expected,
        Hindrance::KeyReplaced { .. } => &mut findings.warnings,
    };
    list.add(format!("this host would not come back after a reboot: {}", hindrance.describe_here()));
}

/// The file with the interfaces that this host would use.
fn with_interfaces(
    path: &Path,
    file: &ClusterFile,
    host: &Host,
    running: Option<&Status>,
    findings: &mut Findings,
) -> ClusterFile {
    let mut file = file.clone();
    let unchosen = file.choose_interfaces(host, floating(running));
    findings.wrong.add_all(unchosen.iter().map(|it| Finding::in_file(&file, path, &it.finding)));
    for one in file.host_specific() {
        for name in &one.interfaces {
            findings.interfaces.entry(name.clone()).or_default().push(one.address);
        }
    }
    file
}

/// What would leave addresses unreachable, for `plan` and `reload`.
pub(super) fn address_warnings(path: &Path, file: &ClusterFile, running: &Status) -> Vec<String> {
    let (host, mut findings) = (Host::read().unwrap_or_default(), Findings::default());
    let file = with_interfaces(path, file, &host, Some(running), &mut findings);
    let own = file.role_of(&host).node;
    let forbidden: BTreeSet<_> = file
        .addresses
        .iter()
        .filter(|address| !address.nodes.is_empty() && !file.permits(own, address))
        .map(|address| address.public.address)
        .collect();
    let is_left = |address: &IpAddr| forbidden.contains(address);
    let left = summarise(running.only_on(running.this_node).filter(is_left)).map(|addresses| format!(
"this host may no longer serve {addresses}, and no other can yet: expect downtime until one of the new `nodes` is reloaded"));
    let subnets = subnet_warnings(&file, &host, Some(running));
    let unchosen = findings.wrong.iter().map(ToString::to_string).collect();
    [unchosen, file.floating_target_warnings(), subnets, Vec::from_iter(left)].concat()
}

/// The addresses that the file adds for this host, although another machine has them. Without `asks_neighbours`, only a
/// gateway is found.
pub(super) fn occupied_new_addresses(
    file: &ClusterFile,
    running: &Status,
    asks_neighbours: bool,
) -> Vec<Occupied> {
    let host = Host::read().unwrap_or_default();
    let mut file = file.clone();
    file.choose_interfaces(&host, floating(Some(running)));
    let role = file.role_of(&host);
    if role.node.is_none() || role.is_witness {
        return Vec::new();
    }

    let loaded: BTreeSet<_> = floating(Some(running)).collect();
    let is_new = |address| !loaded.contains(&address);
    let should_ask = |address| asks_neighbours && is_new(address);
    OtherHolders::search(&file.own_part(role.node), &host, should_ask).occupied(is_new)
}

fn floating(running: Option<&Status>) -> impl Iterator<Item = IpAddr> {
    running.into_iter().flat_map(|status| &status.addresses).map(|one| one.address)
}

fn subnet_warnings(file: &ClusterFile, host: &Host, running: Option<&Status>) -> Vec<String> {
    file.subnet_warnings(host, floating(running))
}

/// Why a daemon would refuse the stored node list.
fn node_list_damage(file: &ClusterFile) -> Option<String> {
    let stored = fs::read(instance::state_directory().join("nodes")).ok()?;
    node_list_file::open(&stored, &file.nodes).err().map(|damage| damage.describe(instance::operator()))
}

/// Whether this host is known to have stored no node list that names it.
fn lacks_node_list(own: IpAddr) -> bool {
    match fs::read_to_string(instance::state_directory().join("nodes")) {
        Ok(list) => !list.split_whitespace().any(|word| word.parse() == Ok(own)),
        Err(error) => error.kind() == ErrorKind::NotFound,
    }
}

/// The fence that a daemon would use with this file, judged by the interfaces as they are. A daemon that runs and has fallen
/// back knows better: what keeps displacing the fence cannot be seen at one moment.
fn fence_here(file: &ClusterFile, host: &Host, running: Option<&Status>) -> FenceHere {
    if file.role_of(host).is_witness {
        // It attaches nothing, so nothing can make it fall back.
        let fence = file.fence.unwrap_or(Fence::Packets);
        return FenceHere { fence, uses: fence.name(), why: None };
    }
    let own = file.own_part(file.role_of(host).node);
    let interfaces = own.addresses.iter().flat_map(|address| address.public.interfaces.iter().cloned());
    let daemon = running.and_then(|status| status.node(status.this_node)).filter(|node| !node.witness);
    let fallback = daemon.and_then(|node| node.fence_fallback.as_ref());
    let fallback = fallback.map(|why| why.show(instance::operator()).into_owned());
    let has_packet_fence = daemon.is_some_and(|node| node.fence == Some(standin_cluster::Fence::Packets));
    let (fence, why) = match Fence::here(file.fence, &interfaces.collect()) {
        (Fence::Packets, _) if fallback.is_some() => (Fence::Guard, fallback),
        // This command may have fewer capabilities than the daemon.
        (_, Some(_)) if has_packet_fence && !packet_fence::is_permitted() => (Fence::Packets, None),
        found => found,
    };
    FenceHere { fence, uses: fence.name(), why }
}

/// An address had better have an interface with a link. A missing interface is misspelt, or another host's.
fn look_for_links(file: &ClusterFile, host: &Host, role: &Role<'_>, findings: &mut Findings) {
    for name in &role.absent {
        findings.warnings.add(format!("there is no interface {name} here: it will be used when it appears"));
    }
    let wanted: BTreeSet<_> = file.addresses.iter().map(|address| &address.public.interfaces).collect();
    for interfaces in wanted {
        let mut here = interfaces.iter().filter_map(|name| host.interfaces.get(name)).peekable();
        if here.peek().is_some() && here.all(|up| !up) {
            let names = interfaces.join(", ");
            let why = format!("{names} is down, or has no link: its addresses are not served here");
            findings.warnings.add(why);
        }
    }
}

/// Two programs must not manage the same addresses on one host. Returns those that others serve here now.
fn look_for_programs(file: &ClusterFile, host: &Host, findings: &mut Findings) -> BTreeSet<IpAddr> {
    let enabled = other_programs::of_enabled_keepalived();
    if let Some(common) =
        summarise(file.addresses.iter().map(|one| one.public.address).filter(|one| enabled.contains(one)))
    {
        findings.warnings.add(format!(
            "keepalived is enabled here, and would serve {common} too after a reboot: run `systemctl disable keepalived`"
        ));
    }
    let mut all = BTreeSet::new();
    for OtherProgram { name, addresses } in other_programs::running() {
        let mut in_file = file.addresses.iter().map(|address| address.public.address);
        let has_common = in_file.any(|address| addresses.contains(&address));
        let here: Vec<_> = addresses.iter().filter(|address| host.addresses.contains_key(address)).collect();
        let serves = match &here[..] {
            [] => "currently serves no address here".to_owned(),
            here => format!("serves {}", joined(here, ", ")),
        };
        let is_read = || name == "ctdbd" || name == "keepalived" && other_programs::can_read_keepalived();
        let conflict = |what| Finding::of_fault(Fault::OtherProgram { name: name.to_owned() }, what);
        if addresses.is_empty() && is_read() {
            // It only keeps Samba's databases, or does what is not VRRP.
        } else if !has_common {
            findings.warnings.add(format!("{name} runs here too, and {serves}"));
        } else if name == "ctdbd" {
            findings.wrong.add(conflict(format!(
                "ctdbd runs here and {serves}: stop it before the daemon starts on this host, or remove its \
                 public_addresses to run both, as {} explains",
                manual::installed("docs/ctdb/samba.md")
            )));
        } else {
            findings.wrong.add(conflict(format!(
                "{name} runs here and {serves}: stop it before the daemon starts on this host; \
                 {} explains how to switch over",
                manual::installed("docs/guides/migrate.md")
            )));
        }
        all.extend(here);
    }
    all
}

/// An address of the cluster belongs into no other configuration of the host.
fn look_for_addresses(file: &ClusterFile, host: &Host, served: &BTreeSet<IpAddr>, findings: &mut Findings) {
    for public in file.addresses.iter().map(|one| &one.public).filter(|one| !served.contains(&one.address)) {
        if let Some(interface) = host.interface_with(public) {
            let address = public.address;
            let instead = match interface.as_str() {
                "lo" => manual::installed(
                    "; an IPVS real server needs a local route instead, as docs/guides/ipvs.md explains",
                ),
                _ => String::new(),
            };
            findings.warnings.add(format!(
                "{address} is on {interface} although no daemon runs here: remove it from the host's network \
                 configuration{instead}"
            ));
        }
    }
}

/// The daemon needs its port for TCP and UDP.
fn try_ports(own: IpAddr, port: u16, findings: &mut Findings) {
    let at = SocketAddr::new(own, port);
    let tried = [("TCP", TcpListener::bind(at).map(drop)), ("UDP", UdpSocket::bind(at).map(drop))];
    for (protocol, tried) in tried {
        match tried {
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::AddrInUse => {
                findings.wrong.add(format!("another program uses port {port} ({protocol}) of {own}: stop it, or set another `port` on all nodes"));
            }
            Err(error) => findings.wrong.add(format!("port {port} ({protocol}) of {own}: {error}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_findings_about_a_copy_name_the_original() {
        let directory = tempfile::tempdir().unwrap();
        let copy = directory.path().join("standin.toml");
        fs::write(&copy, "nodes = ['10.0.0.1']\nkey-file = '/etc/standin/key'\n").unwrap();
        fs::create_dir(sources::directory(&copy)).unwrap();
        fs::write(sources::directory(&copy).join("web.toml"), "[[address]]\naddress = '192.0.2.10/24'\n")
            .unwrap();

        let findings = run_on_copy(&copy, Path::new("/etc/standin/standin.toml"), Scope::File);

        assert_eq!(findings.fragments, ["/etc/standin/standin.d/web.toml"], "{:?}", findings.wrong);
    }
}
