//! The options of `standin.toml` in the words of a scenario: each changes a typed [`Config`]. A `set` line applies one to
//! every host's file, the verb `edit` to some.

mod services;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::RangeInclusive;

use standin_base::time::Duration;
use standin_cluster::{
    AddressConfig, Alarm, CheckConfig, Config, Fence, FileProbe, HookConfig, Probe, ProgramProbe,
    TimingProfile,
};
use standin_leases::lists::digest;
use standin_leases::timing::Timing;
use standin_sim_engine::kit_helpers::{
    self, VIPS_MAX, choice, host_number, host_numbers, number, switch, usual_address, usual_vip4, usual_vip6,
};
use standin_sim_engine::world::ids::{HostId, Net};

pub use self::services::needs_units;

/// The options with what each can be, in the order in which settings are applied.
pub(crate) const OPTIONS: &[(&str, &str)] = &[
    ("nodes", "hosts or IP addresses, each once: `n0 n1 10.0.0.9`"),
    ("witnesses", "hosts, as `n1` or `n1,n3`, or `none`"),
    (
        "second-path",
        "`all`, `none`, or the hosts that have an address on the clients' network in `nodes`: `n0,n1`",
    ),
    ("new-cluster", "`true`, `false` or `auto`"),
    ("beacons", "`true` or `false`"),
    ("port", "a number from 1 to 65535"),
    ("timing", "`normal`, `fast`, or a time from 30ms to 5s"),
    ("fence", "`packets`, `guard`, `kernel` or `auto`"),
    (
        "vips",
        "up to 1000: a number, `4+2` for two IPv6 addresses more, or a list: `10.9.0.1/24,fd02::1/64@n0+n1`",
    ),
    ("add-vip", "an address with its prefix length: `10.1.0.77/16`"),
    ("remove-vip", "an address: `10.1.0.10`"),
    ("prefer", "`10.1.0.10@n0+n1` with commas between them, or `none`"),
    ("address-nodes", "`10.1.0.10@n0+n1` with commas between them, or `none`"),
    ("groups", "`10.1.0.10+10.1.0.11` with commas between them, or `none`"),
    ("routes", "`10.1.0.10 default via 10.1.0.1` with commas between them, or `none`"),
    ("rules", "`10.1.0.10 from 10.1.0.10 table 100` with commas between them, or `none`"),
    ("address-interface", "with `interfaces 2`: `10.1.0.11 eth2` with commas between them"),
    ("both-links", "an address that is on both interfaces at once, with `interfaces 2`: `fe80::1`"),
    ("return-home", "`true` or `false`"),
    ("return-home-after", "a time up to `1h`"),
    (
        "checks",
        "`none`, or with commas between them: a name, then any of `process`, `tcp`, `file`, `if-down=serve-last`, `every=1s`, \
         `timeout=3s`, `down-after=2`, `up-after=2`, `invert`, `mistyped`, `alarm=any-down`",
    ),
    (
        "address-checks",
        "an address and names from `checks`, `10.1.0.10 web db`, with commas between them, or `none`",
    ),
    ("priority", "`10.1.0.10 n0=150 n1=90` with commas between them, or `none`"),
    (
        "weights",
        "an address and names from `checks`, `10.1.0.10 web=20 db=-30`, with commas between them, or `none`",
    ),
    ("no-preempt", "addresses with commas between them, or `none`"),
    (
        "hooks",
        "`all`, `none`, or with commas between them: `address-up`, `address-down`, `start`, `fit`, `unfit`, `node-lost`",
    ),
    (
        "claims",
        "`all`, `none`, or addresses with commas between them; then perhaps `with` and the name of a command",
    ),
    ("claim-timeout", "a time from `1s` to `300s`"),
    ("claim-verify-every", "a time from `2s` to `1h`"),
    ("claim-verify-after-move", "a time from `1500ms` to `60s`"),
    ("claims-at-once", "a number from 1 to 64"),
    (
        "units",
        "an address and one of up to 200 units, `10.1.0.10 db.service`, with commas between them, or `none`",
    ),
    ("start-timeout", "`none`, a time from `1s` to `24h`, or `10.1.0.10 5s` with commas between them"),
    ("stop-timeout", "a time from `1s` to `10m`, or `10.1.0.10 5s` with commas between them"),
    ("holder-checks", "as `checks`, and also `start-within=10s`"),
    ("address-holder-checks", "as `address-checks`, with names from `holder-checks`"),
    ("checks-need-units", "names from `checks` with commas between them, or `none`"),
    ("reset-clients", "`true` or `false`"),
    ("keep-connections", "a time from `0s` to `1h`"),
    ("announcement-rate", "a number from 1 to 10000, or `none`"),
    ("hook-timeout", "a time from `100ms` to `1h`"),
    ("hooks-at-once", "a number from 1 to 1024"),
    ("address-hooks", "`all`, `none`, or addresses with commas between them"),
    ("state-hooks", "`all`, `none`, or addresses with commas between them"),
    ("check-hooks", "`true` or `false`: the hooks `check-down` and `check-up`"),
    ("verdict-hook", "`true` or `false`: the hook `verdict`"),
    ("watch-router", "`true`, `false`, `none`, or `10.1.0.10 true` with commas between them"),
];

pub(crate) const HOOKS: [&str; 6] = HookConfig::NAMES;
pub(crate) const CHECK_HOOKS: [&str; 2] = ["check-down", "check-up"];
pub(crate) const FENCES: [(Fence, &str); 3] =
    [(Fence::Packets, "packets"), (Fence::Guard, "guard"), (Fence::Kernel, "kernel")];

/// A command that cannot be run on any host.
const MISTYPED: &str = "mistyped";
/// The end of the probe of an inverted check.
const INVERTED: &str = "-is-off";

const CHECKS_MAX: usize = 100;
const SHORTEST: Duration = Duration::from_millis(100);
const HOUR: Duration = Duration::from_secs(3_600);

/// What the value of an option refers to.
#[derive(Clone, Copy)]
pub(crate) struct Scope<'a> {
    /// The host whose file it is.
    pub(crate) host: HostId,
    /// The node address of every host.
    pub(crate) hosts: &'a [IpAddr],
    /// The interfaces that floating addresses may be on.
    pub(crate) interfaces: &'a [String],
    pub(crate) one_network: bool,
    /// Addresses that do not set `watch-router` get `false`.
    pub(crate) ignores_routes: bool,
}

/// Sets one of [`OPTIONS`]; `None` if the value is wrong.
pub(crate) fn apply(config: &mut Config, scope: Scope<'_>, option: &str, value: &str) -> Option<()> {
    match option {
        "nodes" => config.nodes = scope.nodes(value).filter(|nodes| !nodes.is_empty())?,
        "witnesses" => config.witnesses = scope.nodes(value)?,
        "second-path" if scope.one_network && value != "none" => return None,
        "second-path" => {
            let all = (0..scope.hosts.len() as u32).map(HostId).collect();
            let hosts = if value == "all" { all } else { host_list(value, scope.hosts.len())? };
            let entry =
                |host: HostId| (scope.hosts[host.index()], vec![usual_address(Net::Public, false, host.0)]);
            config.additional_addresses = hosts.into_iter().map(entry).collect();
        }
        "new-cluster" if value == "auto" => config.new_cluster = None,
        "new-cluster" => config.new_cluster = Some(switch(value)?),
        "beacons" => config.beacons = switch(value)?,
        "port" => config.port = Some(number(value, 1..=65_535)? as u16),
        "timing" if value == "normal" => config.timing = TimingProfile::Normal,
        "timing" if value == "fast" => config.timing = TimingProfile::Fast,
        "timing" => {
            config.timing =
                TimingProfile::Failover(time(value, Timing::FAILOVER_MIN..=Timing::FAILOVER_MAX)?);
        }
        "fence" if value == "auto" => config.fence = None,
        "fence" => config.fence = Some(FENCES.into_iter().find(|(_, name)| *name == value)?.0),
        "vips" => {
            let before = std::mem::take(&mut config.addresses);
            for (address, prefix) in scope.vips(value)? {
                let known = before.iter().find(|one| one.address == address).cloned();
                let mut one = known.unwrap_or_else(|| scope.vip(address, prefix));
                one.prefix = prefix;
                config.addresses.push(one);
            }
        }
        "add-vip" => {
            let (address, prefix) = cidr(value).filter(|(address, _)| !scope.hosts.contains(address))?;
            config.addresses.retain(|one| one.address != address);
            config.addresses.push(scope.vip(address, prefix));
        }
        "remove-vip" => {
            let address: IpAddr = value.parse().ok()?;
            config.addresses.retain(|one| one.address != address);
        }
        "prefer" => set_hosts(config, scope, value, |one| &mut one.prefer)?,
        "address-nodes" => set_hosts(config, scope, value, |one| &mut one.nodes)?,
        "groups" => {
            config.addresses.iter_mut().for_each(|one| one.group = None);
            for (place, group) in items(value).enumerate() {
                for address in group.split('+') {
                    entry(config, address)?.into_iter().for_each(|one| one.group = Some(format!("g{place}")));
                }
            }
        }
        "routes" => set_lines(config, value, |one| &mut one.routes)?,
        "rules" => set_lines(config, value, |one| &mut one.rules)?,
        "address-interface" => {
            for item in items(value) {
                let (address, name) = item.split_once(' ')?;
                let name = scope.interfaces.iter().find(|known| *known == name.trim())?;
                entry(config, address)?.into_iter().for_each(|one| one.interfaces = vec![name.clone()]);
            }
        }
        "both-links" => {
            let [first, second] = scope.interfaces else { return None };
            if let Some(one) = entry(config, value)?.filter(|one| one.links.is_empty()) {
                one.interfaces = vec![first.clone()];
                one.add_link(AddressConfig::new(one.address, one.prefix, vec![second.clone()]));
            }
        }
        "return-home" => config.return_home = switch(value)?,
        "reset-clients" => config.reset_clients = switch(value)?,
        "keep-connections" => config.keep_connections = time(value, Duration::ZERO..=HOUR)?,
        "announcement-rate" if value == "none" => config.announcement_rate = None,
        "announcement-rate" => {
            config.announcement_rate = Some(value.parse().ok().filter(|rate| (1..=10_000).contains(rate))?);
        }
        "return-home-after" => config.return_home_after = time(value, Duration::ZERO..=HOUR)?,
        "checks" => {
            config.checks = items(value).map(check).collect::<Option<_>>()?;
            let names: BTreeSet<_> = config.checks.iter().map(|check| &check.name).collect();
            (names.len() == config.checks.len() && names.len() <= CHECKS_MAX).then_some(())?;
            for one in &mut config.addresses {
                one.checks.retain(|name| names.contains(name));
                one.weights.retain(|name, _| names.contains(name));
            }
        }
        "address-checks" => {
            let mut all = by_address(value, |name| Some((name.to_owned(), ())))?;
            for one in &mut config.addresses {
                one.checks = all.remove(&one.address).unwrap_or_default().into_keys().collect();
            }
            names_only_its_checks(config).then_some(())?;
        }
        "priority" => {
            let mut all = by_address(value, |word| {
                let (node, priority) = word.split_once('=')?;
                Some((*scope.nodes(node)?.first()?, number(priority, 1..=254)? as u8))
            })?;
            config
                .addresses
                .iter_mut()
                .for_each(|one| one.priority = all.remove(&one.address).unwrap_or_default());
        }
        "weights" => {
            let mut all = by_address(value, |word| {
                let (name, weight) = word.split_once('=')?;
                let weight =
                    weight.parse().ok().filter(|weight: &i16| (1..=253).contains(&weight.unsigned_abs()));
                Some((name.to_owned(), weight?))
            })?;
            config
                .addresses
                .iter_mut()
                .for_each(|one| one.weights = all.remove(&one.address).unwrap_or_default());
            names_only_its_checks(config).then_some(())?;
        }
        "no-preempt" => {
            let all: Vec<IpAddr> = items(value).map(|word| word.parse().ok()).collect::<Option<_>>()?;
            config.addresses.iter_mut().for_each(|one| one.preempt = !all.contains(&one.address));
        }
        "units" => services::set_units(config, value)?,
        "start-timeout" => services::set_start_timeouts(config, value)?,
        "stop-timeout" => services::set_stop_timeouts(config, value)?,
        "holder-checks" => services::set_holder_checks(config, value)?,
        "address-holder-checks" => services::assign_holder_checks(config, value)?,
        "checks-need-units" => services::set_checks_that_need_units(config, value)?,
        "claims" => set_claims(config, value)?,
        "claim-timeout" => {
            config.claims.timeout = time(value, Duration::from_secs(1)..=Duration::from_secs(300))?;
        }
        "claim-verify-every" => config.claims.verify_every = time(value, Duration::from_secs(2)..=HOUR)?,
        "claim-verify-after-move" => {
            let range = Duration::from_millis(1_500)..=Duration::from_secs(60);
            config.claims.verify_after_move = time(value, range)?;
        }
        "claims-at-once" => config.claims.at_once = number(value, 1..=64)?,
        "hooks" => set_hooks(&mut config.hooks, value)?,
        "hook-timeout" => config.hooks.timeout = time(value, SHORTEST..=HOUR)?,
        "hooks-at-once" => config.hooks.at_once = number(value, 1..=1024)?,
        "state-hooks" => {
            config.hooks.on_state =
                hooked(config, value)?.into_iter().map(|one| (one, "state".into())).collect();
        }
        "check-hooks" => {
            let is_set = switch(value)?;
            [config.hooks.check_down, config.hooks.check_up] =
                CHECK_HOOKS.map(|name| is_set.then(|| name.into()));
        }
        "verdict-hook" => config.hooks.verdict = switch(value)?.then(|| HookConfig::VERDICT.into()),
        "watch-router" => set_watch_router(config, value)?,
        "address-hooks" => {
            let all = hooked(config, value)?;
            [config.hooks.own_up, config.hooks.own_down] =
                ["up", "down"].map(|command| all.iter().map(|address| (*address, command.into())).collect());
        }
        _ => return None,
    }
    for AddressConfig { links, routes, rules, watch_router, .. } in &mut config.addresses {
        if scope.ignores_routes {
            watch_router.get_or_insert(false);
        }
        if let Some(first) = links.first_mut() {
            (first.routes, first.rules) = (routes.clone(), rules.clone());
        }
    }
    Some(())
}

/// Computes the digests by which nodes compare their files.
pub(super) fn digest_sections(config: &mut Config) {
    let Config { nodes, witnesses, timing, fence, addresses, return_home, return_home_after, hooks, .. } =
        &*config;
    let mut sections = vec![
        ("nodes".to_owned(), format!("{nodes:?}{:?}", config.additional_addresses)),
        ("witnesses".to_owned(), format!("{witnesses:?}")),
        ("timing".to_owned(), format!("{timing:?}")),
        ("fence".to_owned(), format!("{fence:?}")),
        ("address".to_owned(), format!("{addresses:?}")),
        ("placement".to_owned(), format!("{return_home} {return_home_after}")),
        ("commands".to_owned(), format!("{hooks:?}")),
    ];
    let has_claims = addresses.iter().any(|one| one.claim.is_some());
    sections.extend(has_claims.then(|| ("claims".to_owned(), format!("{:?}", config.claims))));
    sections.extend(config.port.map(|port| ("port".to_owned(), port.to_string())));
    sections.extend((!config.beacons).then(|| ("beacons".to_owned(), "false".to_owned())));
    sections.extend((!config.reset_clients).then(|| ("reset-clients".to_owned(), "false".to_owned())));
    sections.extend(config.announcement_rate.map(|rate| ("announcement-rate".to_owned(), rate.to_string())));
    let keep = Some(config.keep_connections).filter(|time| *time != Config::default().keep_connections);
    sections.extend(keep.map(|time| ("keep-connections".to_owned(), time.to_string())));
    sections
        .extend(config.checks.iter().map(|check| (format!("check {}", check.name), format!("{check:?}"))));
    let digested =
        sections.into_iter().map(|(name, text)| (name, format!("{:016x}", digest(text.as_bytes()))));
    config.sections = digested.collect();
}

/// Whether a check fails if its service hangs. The process is still there then, and its kernel accepts connections.
pub const fn awaits_an_answer(check: &CheckConfig) -> bool {
    !check.probe.watches_process() && !matches!(check.probe, Probe::Tcp(_) | Probe::File(_))
}

/// Whether an address names this check, so that it does not count for the host.
pub fn is_for_addresses(config: &Config, check: &str) -> bool {
    config.addresses.iter().any(|one| names(one, check))
}

/// Whether an address requires a check, weighs it, or runs it on its holder.
pub fn names(address: &AddressConfig, check: &str) -> bool {
    address.checks.iter().chain(&address.holder_checks).any(|name| name == check)
        || address.weights.contains_key(check)
}

/// The sections of an address and the others of its group; none if the file does not have it.
pub fn members_of_group(config: &Config, address: IpAddr) -> impl Iterator<Item = &AddressConfig> {
    let group = config.addresses.iter().find(|one| one.address == address).and_then(|own| own.group.as_ref());
    config
        .addresses
        .iter()
        .filter(move |one| one.address == address || group.is_some() && one.group.as_ref() == group)
}

/// An address and the others of its group; empty if the file does not have it.
pub(super) fn group_of(file: &Config, address: IpAddr) -> Vec<IpAddr> {
    members_of_group(file, address).map(|one| one.address).collect()
}

/// Whether any address has `nodes`.
pub(super) fn limits_nodes(config: &Config) -> bool {
    config.addresses.iter().any(|one| !one.nodes.is_empty())
}

/// Whether the `nodes` of an address and of its group leave it to a node.
pub(super) fn permits(config: &Config, address: IpAddr, node: IpAddr) -> bool {
    members_of_group(config, address).all(|one| one.nodes.is_empty() || one.nodes.contains(&node))
}

/// All addresses for which [`permits`] is false.
pub(super) fn barred_addresses(config: &Config, node: IpAddr) -> Vec<IpAddr> {
    let bars = |one: &&AddressConfig| !one.nodes.is_empty() && !one.nodes.contains(&node);
    let groups: Vec<_> = config.addresses.iter().filter(bars).filter_map(|one| one.group.as_ref()).collect();
    config
        .addresses
        .iter()
        .filter(|one| bars(one) || one.group.as_ref().is_some_and(|group| groups.contains(&group)))
        .map(|one| one.address)
        .collect()
}

/// The units of an address and the others of its group.
pub(super) fn units_of(config: &Config, address: IpAddr) -> impl Iterator<Item = &String> {
    members_of_group(config, address).flat_map(|one| &one.units)
}

/// `10.1.0.10/16`.
fn cidr(text: &str) -> Option<(IpAddr, u8)> {
    let (address, prefix) = text.split_once('/')?;
    let address: IpAddr = address.parse().ok()?;
    let prefix = number(prefix, 0..=if address.is_ipv4() { 32 } else { 128 })?;
    is_unicast(address).then_some((address, prefix as u8))
}

pub(super) const fn is_unicast(address: IpAddr) -> bool {
    !address.is_unspecified() && !address.is_multicast()
}

/// Hosts by name or number, with commas between them, or `none`.
pub(super) fn host_list(value: &str, hosts: usize) -> Option<Vec<HostId>> {
    Some(host_numbers(value, hosts as u32 - 1)?.into_iter().map(HostId).collect())
}

pub(super) fn host(word: &str, hosts: usize) -> Option<HostId> {
    host_number(word, hosts as u32 - 1).map(HostId)
}

impl Scope<'_> {
    fn nodes(self, value: &str) -> Option<Vec<IpAddr>> {
        let node = |word: &str| {
            let named = host(word, self.hosts.len()).map(|host| self.hosts[host.index()]);
            named.or_else(|| word.parse().ok().filter(|address| is_unicast(*address)))
        };
        let nodes: Vec<_> = items(value).flat_map(str::split_whitespace).map(node).collect::<Option<_>>()?;
        (nodes.iter().collect::<BTreeSet<_>>().len() == nodes.len()).then_some(nodes)
    }

    /// The floating addresses in this host's file.
    fn vips(self, value: &str) -> Option<Vec<(IpAddr, u8)>> {
        let is_free = |address: &IpAddr| !self.hosts.contains(address);
        if !value.contains('/') {
            let (four, six) = value.split_once('+').unwrap_or((value, "0"));
            let four = number(four, 0..=VIPS_MAX)?;
            let six = number(six, 0..=VIPS_MAX - four)?;
            let four = (0..).map(usual_vip4).filter(is_free).take(four as usize).map(|address| (address, 16));
            let six = (0..).map(usual_vip6).filter(is_free).take(six as usize).map(|address| (address, 64));
            return Some(four.chain(six).collect());
        }
        let (mut all, mut here) = (BTreeSet::new(), Vec::new());
        for item in items(value) {
            let (text, only) = item.split_once('@').map_or((item, None), |(text, only)| (text, Some(only)));
            let (address, prefix) =
                cidr(text).filter(|(address, _)| is_free(address) && all.insert(*address))?;
            let is_here = match only {
                Some(only) => host_list(only, self.hosts.len())?.contains(&self.host),
                None => true,
            };
            here.extend(is_here.then_some((address, prefix)));
        }
        (all.len() <= VIPS_MAX as usize).then_some(here)
    }

    fn vip(self, address: IpAddr, prefix: u8) -> AddressConfig {
        AddressConfig::new(address, prefix, self.interfaces.to_vec())
    }
}

/// What stands between commas; nothing for `none`.
fn items(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim).filter(move |_| value != "none")
}

/// The section of an address, if this file has it; `None` if the word is no address.
fn entry<'c>(config: &'c mut Config, word: &str) -> Option<Option<&'c mut AddressConfig>> {
    let address: IpAddr = word.parse().ok()?;
    Some(config.addresses.iter_mut().find(|one| one.address == address))
}

fn set_hosts(
    config: &mut Config,
    scope: Scope<'_>,
    value: &str,
    list: fn(&mut AddressConfig) -> &mut Vec<IpAddr>,
) -> Option<()> {
    config.addresses.iter_mut().for_each(|one| list(one).clear());
    for item in items(value) {
        let (address, hosts) = item.split_once('@')?;
        let hosts = scope.nodes(&hosts.replace('+', ","))?;
        entry(config, address)?.into_iter().for_each(|one| list(one).clone_from(&hosts));
    }
    Some(())
}

fn set_lines(
    config: &mut Config,
    value: &str,
    lines: fn(&mut AddressConfig) -> &mut Vec<String>,
) -> Option<()> {
    config.addresses.iter_mut().for_each(|one| lines(one).clear());
    for item in items(value) {
        let (address, line) = item.split_once(' ')?;
        entry(config, address)?.into_iter().for_each(|one| lines(one).push(line.trim().to_owned()));
    }
    Some(())
}

/// Items of an address and at least one `word`.
fn by_address<K: Ord, V>(
    value: &str,
    word: impl Fn(&str) -> Option<(K, V)>,
) -> Option<BTreeMap<IpAddr, BTreeMap<K, V>>> {
    let item = |item: &str| {
        let (address, words) = item.split_once(' ')?;
        Some((address.parse().ok()?, words.split_whitespace().map(&word).collect::<Option<_>>()?))
    };
    items(value).map(item).collect()
}

fn names_only_its_checks(config: &Config) -> bool {
    let mut named = config.addresses.iter().flat_map(|one| one.checks.iter().chain(one.weights.keys()));
    named.all(|name| config.checks.iter().any(|check| check.name == *name))
}

fn check(text: &str) -> Option<CheckConfig> {
    let mut words = text.split_whitespace();
    let is_name = |name: &&str| name.chars().all(|char| char.is_ascii_alphanumeric() || "-_.".contains(char));
    let name = words.next().filter(is_name)?;
    let mut check = CheckConfig::new(name.to_owned(), Probe::Command(format!("check-{name}")));
    for word in words {
        match word.split_once('=') {
            None if word == "process" => check.probe = Probe::Process(name.to_owned()),
            None if word == "tcp" => check.probe = Probe::Tcp(name.to_owned()),
            None if word == "file" => check.probe = Probe::File(FileProbe::default()),
            None if word == MISTYPED => check.probe = Probe::Command(MISTYPED.to_owned()),
            None if word == "invert" => check.invert = true,
            None if word == "role" => check.role = true,
            Some(("alarm", value)) => {
                check.alarm_is_explicit = true;
                check.alarm = Alarm::NAMES.into_iter().find(|(name, _)| *name == value)?.1;
            }
            Some(("if-down", value)) => check.serve_last = choice(value, "serve-nothing", "serve-last")?,
            Some(("every", value)) => check.every = time(value, SHORTEST..=HOUR)?,
            Some(("timeout", value)) => check.timeout = time(value, SHORTEST..=Duration::from_secs(60))?,
            Some(("down-after", value)) => check.down_after = number(value, 1..=1_000)?,
            Some(("up-after", value)) => check.up_after = number(value, 1..=1_000)?,
            _ => return None,
        }
    }
    if check.invert
        && !is_mistyped(&check.probe)
        && let Probe::Command(text)
        | Probe::Process(text)
        | Probe::Tcp(text)
        | Probe::File(FileProbe { path: text, .. }) = &mut check.probe
    {
        text.push_str(INVERTED);
    }
    Some(check)
}

pub(crate) fn is_mistyped(probe: &Probe) -> bool {
    matches!(probe, Probe::Command(text) if text == MISTYPED)
}

pub(crate) fn never_passes(probe: &Probe) -> bool {
    is_mistyped(probe) || needs_units(probe)
}

/// Whether a probe belongs to an inverted check. During a reload that check is not among the `active` ones yet.
pub(crate) fn is_inverted(active: &[CheckConfig], name: &str, probe: &Probe) -> bool {
    if let Some(check) = active.iter().find(|check| check.name == name && check.probe == *probe) {
        return check.invert;
    }
    let (Probe::Command(text)
    | Probe::Process(text)
    | Probe::Tcp(text)
    | Probe::File(FileProbe { path: text, .. })) = probe
    else {
        return false;
    };
    text.ends_with(INVERTED)
}

fn set_claims(config: &mut Config, value: &str) -> Option<()> {
    let (which, name) = value.split_once(" with ").unwrap_or((value, "claim"));
    let listed = items(which).filter(|_| which != "all").map(|word| word.parse().ok());
    let listed: Vec<IpAddr> = listed.collect::<Option<_>>()?;
    let command = ProgramProbe { words: vec![name.to_owned()], ..ProgramProbe::default() };
    for one in &mut config.addresses {
        one.claim = (which == "all" || listed.contains(&one.address)).then(|| command.clone());
    }
    Some(())
}

fn set_watch_router(config: &mut Config, value: &str) -> Option<()> {
    let for_all = switch(value);
    config.addresses.iter_mut().for_each(|one| one.watch_router = for_all);
    for item in items(value).filter(|_| for_all.is_none()) {
        let (address, word) = item.split_once(' ')?;
        let is_set = switch(word.trim())?;
        entry(config, address)?.into_iter().for_each(|one| one.watch_router = Some(is_set));
    }
    Some(())
}

/// The addresses that are to have a hook of their own.
fn hooked(config: &Config, value: &str) -> Option<Vec<IpAddr>> {
    match value {
        "all" => Some(config.addresses.iter().map(|one| one.address).collect()),
        _ => items(value).map(|word| word.parse().ok()).collect(),
    }
}

fn set_hooks(hooks: &mut HookConfig, value: &str) -> Option<()> {
    let named: Vec<_> = if value == "all" { HOOKS.to_vec() } else { items(value).collect() };
    named.iter().all(|name| HOOKS.contains(name)).then_some(())?;
    [hooks.address_up, hooks.address_down, hooks.start, hooks.fit, hooks.unfit, hooks.node_lost] =
        HOOKS.map(|name| named.contains(&name).then(|| format!("on-{name}")));
    Some(())
}

/// `1500ms`; a bare number is seconds.
pub(super) fn time(value: &str, range: RangeInclusive<Duration>) -> Option<Duration> {
    kit_helpers::time(value, Duration::from_secs(1), range)
}
