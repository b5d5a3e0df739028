//! The hosts of a run and the files that they begin with, from the run's settings.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use standin_base::time::Duration;
use standin_cluster::Config;
use standin_leases::timing::Timing;
use standin_leases::{Plant, Plants};
use standin_sim_engine::kit::WrongSetting;
use standin_sim_engine::kit_helpers::{SECOND_INTERFACE, choice, refuse_leases_only, switch, usual_address};
use standin_sim_engine::plan::Setup;
use standin_sim_engine::world::fault::interface_name;
use standin_sim_engine::world::ids::{HostId, Net};

use super::options::{self, OPTIONS, Scope};
use crate::check::PROMISES;
use crate::oracle::Harm;
use crate::seeds::Restraint;

/// The settings that describe the hosts and their judges, with what each can be. All [`OPTIONS`] are settings too.
pub(super) const HOST_SETTINGS: &[(&str, &str)] = &[
    ("networks", "1 or 2: with 1, heartbeats and clients share a host's only interface"),
    ("ipv6", "true or false: the nodes have IPv6 addresses"),
    ("node-addresses", "one address for each host, with commas between them"),
    ("node-names", "what a rehearsal calls the hosts, with commas between them"),
    ("cables", "1 or 2: with 1, heartbeats and clients share a host's cable"),
    ("gateway", "true or false: the clients' network has a gateway"),
    (
        "dual-stack",
        "true or false: the hosts also have an IPv6 address and default route on the clients' network",
    ),
    ("routed-elsewhere", "hosts whose default routes use another link, as `n1` or `n1,n3`, or `none`"),
    (
        "holder-route",
        "true or false: a host has its default route only while it holds an address, as hooks may arrange",
    ),
    ("watch-routes", "true, or false to give `watch-router false` to the addresses that do not set it"),
    (
        "router-limit",
        "the ARP packets a second that the client accepts, from 1 to 10000; it then trusts its cache for hours",
    ),
    ("provider-latency", "how long a call of a claim takes: from `10ms` to `60s`"),
    ("interfaces", "1 or 2: the interfaces of a host on the clients' network"),
    (
        "interface-names",
        "with `interfaces 1`: what each host calls eth1, with commas between them, and neither eth0 nor eth2",
    ),
    ("omit-interface", "true or false, with `interfaces 1`: the addresses have no `interface`"),
    ("no-packet-fence", "hosts, as `n1` or `n1,n3`, or `none`"),
    (
        "forget-failed-starts",
        "hosts that forget a failed start after its back-off, as `n1` or `n1,n3`, or `none`",
    ),
    ("first-leader", "a host: `n1`"),
    ("accept_dad", "true or false: the hosts' kernels look for duplicates of new IPv6 addresses"),
    ("ip_nonlocal_bind", "true or false: the hosts' kernels let every address be bound"),
    ("oracle", "true, false, or one of the oracle's invariants, such as `address-returns`"),
    ("invariants", "true, false, or the only one of the usual invariants that counts, such as `pair-waits`"),
    ("check-messages", "true or false: messages and beacons are checked even with a planted bug"),
    ("keep-permits", "true or false: permits apply even with a planted bug that they mask"),
];

/// Floating addresses for each host, unless `vips` is set.
const VIPS_PER_NODE: u32 = 2;

/// A setting of a run.
struct Setting<'a> {
    /// Its position in [`HOST_SETTINGS`] and [`OPTIONS`]. Settings are applied in that order.
    place: usize,
    name: &'static str,
    value: &'a str,
    expected: &'static str,
}

impl Setting<'_> {
    fn wrong(&self) -> WrongSetting {
        WrongSetting::value(self.name, self.value, self.expected)
    }
}

/// The hosts as a run begins; `heal` returns to this.
#[derive(Debug, Default)]
pub struct Layout {
    /// Each host's own address on the nodes' network.
    pub hosts: Vec<IpAddr>,
    /// Each host's `standin.toml`. Equal files are shared.
    pub files: Vec<Arc<Config>>,
    /// The interfaces on the clients' network, as `files` name them.
    pub interfaces: Vec<String>,
    /// What the first hosts call their only one instead.
    interface_names: Vec<String>,
    /// Each daemon chooses that interface by its network.
    pub(super) omits_interface: bool,
    /// Heartbeats and clients share a host's cable.
    pub one_cable: bool,
    /// How long each call of a claim takes; drawn if none.
    pub provider_latency: Option<Duration>,
    /// The hosts whose kernel cannot drop packets.
    pub(super) no_packet_fence: Vec<HostId>,
    /// The hosts that forget a failed start after its back-off.
    pub(super) forget_failed_starts: Vec<HostId>,
    /// They also share its interface.
    pub(super) one_network: bool,
    /// The harms for which the oracle fails the run.
    pub(super) oracle: Vec<Harm>,
    pub(super) skips_invariants: bool,
    /// Violations of the other usual invariants are ignored.
    pub(super) only_invariant: Option<&'static str>,
    /// Messages and beacons are checked although a bug is planted.
    pub(super) checks_messages: bool,
    pub(super) duplicate_detection: bool,
    pub(super) nonlocal_bind: bool,
    pub(super) lacks_gateway: bool,
    pub(super) dual_stack: bool,
    /// The client is a router that accepts so many ARP packets a second.
    pub(super) router_limit: Option<u32>,
    /// The hosts whose default routes use another link.
    pub(super) routed_elsewhere: Vec<HostId>,
    /// Only holders have a default route.
    pub(super) holder_route: bool,
    /// Addresses that do not set `watch-router` get `false`.
    ignores_routes: bool,
    pub(super) plants: Plants,
    pub(super) keeps_permits: bool,
    pub(super) restraint: Restraint,
    pub(super) first_leader: Option<HostId>,
}

impl Layout {
    pub(super) fn new(setup: &Setup) -> Result<Self, WrongSetting> {
        Self::build(setup, options::digest_sections)
    }

    /// Without the digests of the files' sections, which only daemons need.
    pub(super) fn draft(setup: &Setup) -> Result<Self, WrongSetting> {
        Self::build(setup, |_| {})
    }

    fn build(setup: &Setup, digest: fn(&mut Config)) -> Result<Self, WrongSetting> {
        refuse_leases_only(setup)?;

        let mut layout = Self {
            hosts: (0..setup.nodes).map(|host| usual_address(Net::Private, false, host)).collect(),
            interfaces: vec![interface_name(Net::Public).to_owned()],
            restraint: Restraint::of(setup.seed),
            ..Self::default()
        };
        let known = || HOST_SETTINGS.iter().chain(OPTIONS);
        let mut ordered = Vec::new();
        for (written, value) in &setup.settings {
            let Some((place, &(name, expected))) =
                known().enumerate().find(|(_, (name, _))| name.eq_ignore_ascii_case(written))
            else {
                let names: Vec<_> = known().map(|(name, _)| *name).collect();
                return Err(WrongSetting::unknown(written, &names));
            };
            ordered.push(Setting { place, name, value, expected });
        }
        ordered.sort_by_key(|setting| setting.place);

        let (of_hosts, of_files) =
            ordered.split_at(ordered.partition_point(|setting| setting.place < HOST_SETTINGS.len()));
        for setting in of_hosts {
            layout.set(setting.name, setting.value).ok_or_else(|| setting.wrong())?;
        }
        let usual_vips = (setup.nodes * VIPS_PER_NODE).to_string();
        for host in (0..setup.nodes).map(HostId) {
            let mut config = Config::default();
            (config.nodes, config.file) = (layout.hosts.clone(), "/etc/standin/standin.toml".to_owned());
            options::apply(&mut config, layout.scope(host), "vips", &usual_vips).expect("within the limit");
            for setting in of_files {
                options::apply(&mut config, layout.scope(host), setting.name, setting.value)
                    .ok_or_else(|| setting.wrong())?;
            }
            // The digests follow from the rest, and are costly.
            config.sections = layout.files.last().map(|last| last.sections.clone()).unwrap_or_default();
            let shared = layout.files.last().filter(|last| ***last == config).cloned();
            layout.files.push(shared.unwrap_or_else(|| {
                digest(&mut config);
                Arc::new(config)
            }));
        }
        if let Some(name) = &setup.plant {
            let plant = Plant::ALL.iter().find(|plant| plant.name() == name);
            layout.plants = Plants::with(*plant.ok_or_else(|| WrongSetting::plant(name))?);
        }
        Ok(layout)
    }

    /// Sets one of [`HOST_SETTINGS`]; `None` if the value is wrong.
    fn set(&mut self, name: &str, value: &str) -> Option<()> {
        let count = self.hosts.len();
        match name {
            "networks" => {
                self.one_network = choice(value, "2", "1")?;
                self.one_cable = self.one_network;
                self.set("ipv6", "false")?;
            }
            "ipv6" => {
                let ipv6 = switch(value)?;
                let net = if self.one_network && !ipv6 { Net::Public } else { Net::Private };
                self.hosts = (0..count as u32).map(|host| usual_address(net, ipv6, host)).collect();
            }
            "oracle" => {
                self.oracle = match switch(value) {
                    Some(true) => Harm::ALL.into(),
                    Some(false) => Vec::new(),
                    None => vec![Harm::ALL.into_iter().find(|harm| harm.invariant() == value)?],
                };
            }
            "invariants" => {
                (self.skips_invariants, self.only_invariant) = match switch(value) {
                    Some(is_on) => (!is_on, None),
                    None => (false, Some(PROMISES.iter().find(|it| it.0 == value && it.1 != "oracle")?.0)),
                };
            }
            "check-messages" => self.checks_messages = switch(value)?,
            "keep-permits" => self.keeps_permits = switch(value)?,
            "node-addresses" => {
                let address = |word: &str| word.parse().ok().filter(|address| options::is_unicast(*address));
                self.hosts = value.split(',').map(address).collect::<Option<_>>()?;
                let distinct = self.hosts.iter().collect::<BTreeSet<_>>().len();
                (self.hosts.len() == count && distinct == count).then_some(())?;
            }
            "node-names" => {
                (value.split(',').count() <= count && !value.split(',').any(str::is_empty)).then_some(())?;
            }
            "gateway" => self.lacks_gateway = !switch(value)?,
            "router-limit" => {
                self.router_limit = Some(value.parse().ok().filter(|rate| (1..=10_000).contains(rate))?);
            }
            "dual-stack" => self.dual_stack = switch(value)?,
            "routed-elsewhere" => self.routed_elsewhere = options::host_list(value, count)?,
            "watch-routes" => self.ignores_routes = !switch(value)?,
            "holder-route" => self.holder_route = switch(value)?,
            "cables" => self.one_cable = choice(value, "2", "1")? || self.one_network,
            "provider-latency" => {
                let range = Duration::from_millis(10)..=Duration::from_secs(60);
                self.provider_latency = Some(options::time(value, range)?);
            }
            "interfaces" => {
                self.interfaces.truncate(1);
                self.interfaces.extend(choice(value, "1", "2")?.then(|| SECOND_INTERFACE.to_owned()));
            }
            "interface-names" => {
                self.interface_names = value.split(',').map(str::to_owned).collect();
                let is_valid = |name: &String| {
                    (1..=15).contains(&name.len())
                        && name.chars().all(|char| char.is_ascii_alphanumeric() || "-_.".contains(char))
                        && ![interface_name(Net::Private), SECOND_INTERFACE].contains(&name.as_str())
                };
                let fits = self.interfaces.len() == 1 && self.interface_names.len() <= count;
                (fits && self.interface_names.iter().all(is_valid)).then_some(())?;
            }
            "omit-interface" => {
                self.omits_interface = switch(value).filter(|omits| !omits || self.interfaces.len() == 1)?;
            }
            "no-packet-fence" => self.no_packet_fence = options::host_list(value, count)?,
            "forget-failed-starts" => self.forget_failed_starts = options::host_list(value, count)?,
            "first-leader" => self.first_leader = Some(options::host(value, count)?),
            "accept_dad" => self.duplicate_detection = switch(value)?,
            "ip_nonlocal_bind" => self.nonlocal_bind = switch(value)?,
            _ => return None,
        }
        Some(())
    }

    /// Whether the heartbeats of a node with this file have a path on the clients' link.
    pub(super) fn has_path_on_client_link(&self, file: &Config) -> bool {
        self.one_network || !file.additional_addresses.is_empty()
    }

    /// Whether `interface` is omitted, or is a table by node.
    pub(super) const fn interfaces_differ(&self) -> bool {
        self.omits_interface || !self.interface_names.is_empty()
    }

    /// What a host calls [`interfaces`](Self::interfaces), unless it is a clone.
    pub(super) fn interfaces_of(&self, host: HostId) -> &[String] {
        self.interface_names.get(host.index()).map_or(&self.interfaces, std::slice::from_ref)
    }

    /// For editing the file of a host.
    pub(super) fn scope(&self, host: HostId) -> Scope<'_> {
        Scope {
            host,
            hosts: &self.hosts,
            interfaces: &self.interfaces,
            one_network: self.one_network,
            ignores_routes: self.ignores_routes,
        }
    }

    pub(super) fn address(&self, host: HostId) -> IpAddr {
        self.hosts[host.index()]
    }

    pub(super) fn host_at(&self, address: IpAddr) -> Option<HostId> {
        self.hosts.iter().position(|own| *own == address).map(|host| HostId(host as u32))
    }

    /// The floating addresses of all files, in the order in which they first appear.
    pub fn vips(&self) -> Vec<IpAddr> {
        let mut files: Vec<_> = self.files.iter().collect();
        files.dedup_by(|one, other| Arc::ptr_eq(one, other));
        let mut seen = BTreeSet::new();
        let all = files.into_iter().flat_map(|file| &file.addresses).map(|one| one.address);
        all.filter(|address| seen.insert(*address)).collect()
    }
}

/// By how much a file's `timing` may lengthen a failover or a start-up silence: its duration, if that is longer than `normal`.
pub(super) fn long_timing(config: &Config) -> Duration {
    let grant = config.timing.timing().with_packet_fence().grant();
    if config.timing.timing().lease > Timing::NORMAL.lease { grant } else { Duration::ZERO }
}
