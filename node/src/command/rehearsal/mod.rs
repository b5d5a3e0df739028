//! A cluster as the simulator knows it: the head of a scenario, from `standin.toml` or from CTDB's folder.

pub(super) mod command;
mod unit_checks;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use standin_cluster::{AddressConfig, CheckConfig, Config, HostName, Probe, ScenarioSettings};
use standin_core::text::decode;
use standin_ctdb::files::public_addresses::PublicAddresses;
use standin_ctdb::files::{ctdb_conf, nodes::Nodes, tunables};

use self::unit_checks::Declared;
pub(super) use self::unit_checks::may_need_units;
use crate::config::ClusterFile;
use crate::config::words::joined;
use crate::runtime::jobs::files::{parsed, parsed_if_there, read_if_there, tunables_files};

/// So many addresses tell what all do; with thousands a rehearsal would take hours.
const ADDRESSES_MAX: usize = 50;
/// Checks that take longer to go down or up are not simulated run by run.
const CHECK_TIME_MAX: Duration = Duration::from_secs(60);

/// About as long as a cloud's command-line tool needs for one call.
const CLAIM_LATENCY: Duration = Duration::from_secs(1);

/// What a file does not tell about a cluster; none where it is to be assumed.
#[derive(Clone, Copy, Debug, Default)]
struct Surroundings<'a> {
    /// Of each host.
    cables: Option<u8>,
    /// How long a call of a claim takes.
    claim_latency: Option<Duration>,
    checks: Declared<'a>,
}

/// A cluster to rehearse, and what was assumed of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rehearsal {
    /// The head of a scenario.
    pub head: String,
    /// The simulated hosts in their order: each node's number and address. Deleted nodes have a number, and no host.
    pub nodes: Vec<(u32, IpAddr)>,
    /// The names of the nodes that have one.
    pub names: BTreeMap<IpAddr, HostName>,
    /// How long each check takes to find out that its service has stopped.
    pub checks: Vec<(String, Duration)>,
    /// Whether the head has those checks; else one check, `monitor`, stands for all, and their time is added.
    pub simulates_checks: bool,
    /// What is not known, and was assumed.
    pub assumed: Vec<String>,
    /// The simulated units.
    pub units: Vec<String>,
    /// The nodes send beacons, which their network drops.
    drops_beacons: bool,
    /// The entry of `assumed` by which the checks that addresses name pass everywhere.
    address_checks_assumption: Option<usize>,
}

impl Rehearsal {
    /// Whether the cluster has a `standin.toml`, and not CTDB's files.
    fn has_standin_toml(&self) -> bool {
        self.head.lines().any(|line| line == "protocol cluster")
    }

    /// `interfaces` has those of each floating address.
    fn new(header: &str, nodes: Vec<(u32, IpAddr)>, interfaces: &[&Vec<String>]) -> Self {
        let mut new = Self { head: format!("{header}nodes {}\n", nodes.len()), nodes, ..Self::default() };
        if interfaces.len() > ADDRESSES_MAX {
            let others = interfaces.len() - ADDRESSES_MAX;
            new.assume(format!(
                "the other {others} addresses behave like the {ADDRESSES_MAX} that were simulated"
            ));
        }
        if interfaces.iter().take(ADDRESSES_MAX).any(|own| *own != interfaces[0]) {
            new.assume("a host's cables to the clients' networks fail together");
        }
        new
    }

    fn set(&mut self, name: &str, value: impl std::fmt::Display) {
        self.head += &format!("set {name} {value}\n");
    }

    fn assume(&mut self, what: impl Into<String>) {
        self.assumed.push(what.into());
    }

    /// What a cluster by `standin.toml` does.
    #[must_use]
    pub fn of(file: &ClusterFile) -> Self {
        Self::with(file, Surroundings::default())
    }

    /// The same with what is known beyond the file. All options are translated, after a few have been adapted.
    fn with(file: &ClusterFile, surroundings: Surroundings<'_>) -> Self {
        let mut config = with_fewest_interfaces(file).to_config();
        let interfaces: Vec<_> = config.addresses.iter().map(|one| &one.interfaces).collect();
        let nodes = (0..).zip(config.nodes.iter().copied()).collect();
        let mut new = Self::new("protocol cluster\n", nodes, &interfaces);
        new.names.clone_from(&config.names);
        new.set_cables(&config, surroundings.cables);
        let tolerance = file.tolerance(None);
        new.assume(format!(
            "nothing exceeds what the timing `{}` tolerates: {}",
            tolerance.name,
            tolerance.limits()
        ));
        if config.fence.is_none() {
            new.assume(
                "the hosts' kernels can drop packets when a lease ends (`standin check` verifies this)",
            );
        }
        new.adapt_paths(&mut config);
        new.adapt_beacons(&mut config);
        new.adapt_claims(&mut config, surroundings.claim_latency.unwrap_or(CLAIM_LATENCY));
        new.adapt_checks(&mut config, surroundings.checks);
        new.units = config.addresses.iter().take(ADDRESSES_MAX).flat_map(|one| one.units.clone()).collect();
        new.units.sort();
        new.units.dedup();
        if !new.units.is_empty() || !config.holder_checks.is_empty() {
            new.assume(
                "services that follow an address start and stop at once; add the time that yours need",
            );
        }

        let mut translated = config.scenario_settings(&config.nodes, ADDRESSES_MAX);
        omit_host_options(file, &mut translated);
        for (name, value) in &translated.settings {
            new.set(name, value);
        }
        if new.drops_beacons {
            new.head += "at 0s beacons-drop all\n";
        }
        if !translated.not_simulated.is_empty() {
            new.assume(format!(
                "what is not simulated makes no difference: {}",
                translated.not_simulated.join(", ")
            ));
        }
        new
    }

    /// A node in the network of a virtual IP most likely has one cable for both. A host route says nothing about its
    /// network, so the worse case is assumed.
    fn set_cables(&mut self, config: &Config, given: Option<u8>) {
        let public = || config.addresses.iter();
        let mut servers = config.nodes.iter().filter(|node| !config.witnesses.contains(node));
        let is_shared = servers.any(|node| public().any(|one| is_in_network(*node, one)));
        let is_host_route = |one: &AddressConfig| one.prefix == if one.address.is_ipv4() { 32 } else { 128 };
        let (cables, why) = match given {
            Some(cables) => (cables, ""),
            None if config.additional_addresses.len() > 1 => (2, ", since `nodes` has two paths"),
            None if is_shared => (1, ", since the nodes are in a virtual IP's network"),
            None if public().any(is_host_route) => (1, ", since a /32 or /128 does not show its network"),
            None => (2, ", since the nodes are in no virtual IP's network"),
        };
        let (what, other) = if cables == 1 { ("one cable", 2) } else { ("separate cables", 1) };
        self.set("cables", cables);
        self.assume(format!(
            "each host has {what} for heartbeats and clients{why} (otherwise use `--cables {other}`)"
        ));
        self.assume("clients still reach both sides when the nodes' network splits");
        if cables == 2 {
            self.assume(
                "the hosts' default gateway is in the clients' network, and so reveals a dead switch port",
            );
        }
    }

    fn adapt_paths(&mut self, config: &mut Config) {
        // A path needs two ends.
        if config.additional_addresses.len() == 1 {
            config.additional_addresses.clear();
        }
        let is_public = |node: &IpAddr| config.addresses.iter().any(|one| is_in_network(*node, one));
        if !config.additional_addresses.values().flatten().all(is_public) {
            self.assume("there are two heartbeat paths, and the second uses the cables to the clients");
        }
    }

    /// Providers pass no beacons, and an address that is routed to its host has no link to send them on.
    fn adapt_beacons(&mut self, config: &mut Config) {
        let is_routed = config.addresses.iter().any(|one| {
            one.claim.is_some() || one.interfaces.iter().any(|name| name == "lo" || name.starts_with("dummy"))
        });
        if config.beacons && is_routed {
            // Only a pair acts differently if its file turns them off.
            if config.nodes.len() == 2 {
                self.drops_beacons = true;
                self.assume(
                    "no beacons pass, since addresses are routed to their hosts. So the pair takes no address from a silent \
                     host, unless it gets a witness or `beacons = false`",
                );
            } else {
                config.beacons = false;
                self.assume("no beacons pass, since addresses are routed to their hosts");
            }
        } else if config.beacons && config.nodes.len() > 1 {
            self.assume(
                "beacons pass between all nodes on the clients' link (`standin status` shows this), also when the nodes' \
                 network splits",
            );
        }
        if let Some(check) = config.checks.iter().find(|check| check.name.contains("gateway")) {
            self.assume(format!("check {} fails without delay behind a dead switch port", check.name));
        }
    }

    fn adapt_claims(&mut self, config: &mut Config, latency: Duration) {
        let all = config.addresses.iter().filter(|one| one.claim.is_some()).count();
        let simulated = config.addresses.iter().take(ADDRESSES_MAX).filter(|one| one.claim.is_some()).count();
        if simulated < all {
            self.assume(format!(
                "{} claims that were not simulated only make the queue of calls longer",
                all - simulated
            ));
        }
        if simulated == 0 {
            return;
        }
        // Fewer addresses need as many rounds of calls as all would.
        config.claims.at_once = (config.claims.at_once * simulated as u32 / all as u32).max(1);
        self.set("provider-latency", format_args!("{}ms", latency.as_millis()));
        self.assume(format!("each call of a `claim` takes {latency:?} and has taken effect by then (otherwise use `--claim-latency`)"));
    }

    fn adapt_checks(&mut self, config: &mut Config, declared: Declared<'_>) {
        let time = |check: &CheckConfig, runs: u32| Duration::from_micros(check.every.as_micros()) * runs;
        // The exit of a process is its check's first failure.
        let runs = |check: &CheckConfig| check.down_after - u32::from(check.probe.watches_process());
        self.checks =
            config.all_checks().map(|check| (check.name.clone(), time(check, runs(check)))).collect();
        if self.checks.len() > 1 {
            self.assume(
                "each check watches a service of its own; of two checks of one service, the faster decides",
            );
        }
        let is_slow =
            |check: &CheckConfig| time(check, check.down_after.max(check.up_after)) > CHECK_TIME_MAX;
        let mut need_units = Vec::new();
        for check in &config.checks {
            let name = &check.name;
            match declared.tests_units(config, check) {
                Some(true) => {
                    self.assume(format!(
                        "check {name} tests a service in `units` (otherwise use `--independent-check {name}`)"
                    ));
                    need_units.push(name.clone());
                }
                Some(false) => self.assume(format!(
                    "check {name} passes while no unit runs (otherwise use `--dependent-check {name}`)"
                )),
                None if declared.dependent.contains(name) => {
                    self.assume(format!("check {name} passes, since no address with `units` waits for it"));
                }
                None => {}
            }
        }
        let has_address_checks =
            config.addresses.iter().take(ADDRESSES_MAX).any(|one| {
                one.checks.iter().chain(one.weights.keys()).any(|name| !need_units.contains(name))
            });
        if config.all_checks().any(is_slow) {
            self.assume(
                "a check that takes over a minute notices a stopped service after `every` times `down-after`",
            );
            if has_address_checks {
                self.assume("the checks of single addresses count for the whole host");
            }
            if !config.holder_checks.is_empty() {
                self.assume(
                    "beside such a slow check, `only-on-holder` and `start-within` are not simulated",
                );
            }
            if config.addresses.iter().any(|one| !one.units.is_empty()) {
                self.assume("beside such a slow check, failures of `units` are not simulated");
            }
            replace_checks_by_monitor(config, &need_units);
        } else {
            self.simulates_checks = !self.checks.is_empty();
            if has_address_checks {
                self.address_checks_assumption = Some(self.assumed.len());
                self.assume(
                    "the checks of single addresses pass on every node; if one passes on one node only, add the time \
                     that your service needs to promote another, or use --live",
                );
            }
        }
        if !need_units.is_empty() {
            self.set("checks-need-units", need_units.join(","));
        }
        // A rehearsal makes a check fail by stopping its service, which would make an inverted check pass.
        config.all_checks_mut().for_each(|check| check.invert = false);
    }

    /// What a cluster by CTDB's own files does, if its daemons support majority leases or not.
    ///
    /// # Errors
    /// What is wrong with a file.
    pub fn of_folder(folder: &Path, quorum: bool) -> Result<Self, String> {
        let conf = parsed_if_there(&folder.join("ctdb.conf"), |bytes| ctdb_conf::read(bytes).into_conf())?;
        let conf = conf.unwrap_or_default();
        // A command that prints the nodes is not run.
        let nodes = conf.nodes_list.as_deref().filter(|list| !list.starts_with('!')).unwrap_or("nodes");
        let nodes = parsed(&folder.join(nodes), Nodes::parse)?;
        let nodes = nodes.iter().filter_map(|(number, address)| Some((number, address?))).collect();
        let public = parsed_if_there(&folder.join("public_addresses"), PublicAddresses::parse)?;
        let public = public.unwrap_or_default();
        let interfaces: Vec<_> = public.entries().iter().map(|one| &one.interfaces).collect();
        let mut new = Self::new("", nodes, &interfaces);
        new.set("addresses", joined(new.nodes.iter().map(|(_, address)| address), ","));
        let simulated = &public.entries()[..interfaces.len().min(ADDRESSES_MAX)];
        if simulated.is_empty() {
            new.set("public", 0);
        } else {
            let listed = simulated.iter().map(|one| format!("{}/{}", one.address, one.bits));
            new.set("public-addresses", joined(listed, ","));
            if simulated.iter().all(|one| one.interfaces.len() > 1) {
                new.set("public-interfaces", 2);
            }
        }
        let files = tunables_files(folder).into_iter().filter_map(|path| read_if_there(&path).ok()?);
        let all: Vec<String> = files.map(|bytes| decode(&bytes).into_owned()).collect();
        let (tuned, _) = tunables::parse_lenient(all.join("\n").as_bytes());
        for (name, value) in tuned.changed() {
            new.set(name, value);
        }
        if let Some(seconds) = conf.leader_timeout_s {
            new.set("leader-timeout", seconds);
        }
        if conf.failover_disabled == Some(true) {
            new.set("failover", "off");
        }
        if conf.lock().is_some() {
            new.set("lock", 1);
            new.assume("a host that is cut off keeps the cluster lock, one without power does not");
        }
        let every = Duration::from_secs(tuned.get("MonitorInterval").unwrap_or_default().into());
        new.checks = vec![("monitor".to_owned(), every)];
        new.assume("each host has separate cables for the nodes' network and for clients");
        new.assume("every node has this host's files, and event scripts succeed");
        if quorum && new.nodes.len() > 2 && conf.failover_disabled != Some(true) {
            new.set("quorum", 1);
            new.assume("all nodes run standind with majority leases (otherwise add --no-quorum)");
        } else {
            new.assume("the cluster follows CTDB's rules, without majority leases");
        }
        Ok(new)
    }
}

/// Simulated hosts are alike, so the one with the fewest interfaces stands for all.
fn with_fewest_interfaces(file: &ClusterFile) -> ClusterFile {
    let mut common = file.clone();
    for address in &mut common.addresses {
        if let Some(by_node) = address.node_interfaces.take() {
            let servers = file.nodes.iter().filter(|node| file.permits(Some(**node), address));
            let fewest =
                servers.map(|node| by_node.get(node).cloned().unwrap_or_default()).min_by_key(Vec::len);
            address.public.interfaces = fewest.unwrap_or_default();
        }
    }
    common
}

/// Lists the options that never reach the machine. A new field does not compile until it is sorted in here.
fn omit_host_options(file: &ClusterFile, translated: &mut ScenarioSettings) {
    let ClusterFile {
        status_group,
        metrics,
        status_page,
        holder_endpoint,
        addresses,
        recorder,
        fragments: _,
        // Every cluster has one, and it changes no decision.
        key_file: _,
        // `Config` has the rest.
        nodes: _,
        additional_addresses: _,
        names: _,
        witnesses: _,
        new_cluster: _,
        no_beacons: _,
        port: _,
        timing: _,
        fence: _,
        return_home: _,
        return_home_after: _,
        reset_clients: _,
        keep_connections: _,
        announcement_rate: _,
        checks: _,
        commands: _,
        claim_options: _,
    } = file;
    translated.omit_if(file.host_specific().next().is_some(), "differences between the hosts' interfaces");
    translated.omit_if(status_group.is_some(), "`status-group`");
    translated.omit_if(metrics.is_some(), "`metrics`");
    translated.omit_if(status_page.is_some(), "`status-page`");
    translated.omit_if(holder_endpoint.is_some(), "`holder-endpoint`");
    translated.omit_if(addresses.iter().any(|one| one.label.is_some()), "`label`");
    translated.omit_if(addresses.iter().any(|address| address.is_preferred), "`deprecated`");
    translated.omit_if(!recorder.is_default(), "`[recorder]`");
}

/// One check that fails at once stands for all but the `kept` ones.
fn replace_checks_by_monitor(config: &mut Config, kept: &[String]) {
    config.checks.retain(|check| kept.contains(&check.name));
    config.holder_checks.clear();
    for one in &mut config.addresses {
        one.checks.retain(|name| kept.contains(name));
        one.weights.clear();
        one.holder_checks.clear();
    }
    let mut monitor = CheckConfig::new("monitor".to_owned(), Probe::Command(String::new()));
    monitor.down_after = 1;
    monitor.up_after = 1;
    config.checks.retain(|check| check.name != monitor.name);
    config.checks.push(monitor);
}

fn is_in_network(node: IpAddr, of: &AddressConfig) -> bool {
    let common = match (node, of.address) {
        (IpAddr::V4(node), IpAddr::V4(address)) => (node.to_bits() ^ address.to_bits()).leading_zeros(),
        (IpAddr::V6(node), IpAddr::V6(address)) => (node.to_bits() ^ address.to_bits()).leading_zeros(),
        _ => return false,
    };
    common >= of.prefix.into()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::config;

    #[test]
    fn a_file_becomes_the_head_of_a_scenario() {
        let file = "nodes = [\"10.0.0.1\", \"10.0.0.2\", \"10.0.0.3\"]\nwitnesses = [\"10.0.0.3\"]\ntiming = \"fast\"\n\
                    fence = \"guard\"\n\
                    [[address]]\naddress = \"10.1.0.1/24\"\ninterface = \"eth0\"\nprefer = [\"10.0.0.2\", \"10.0.0.1\"]\n\
                    group = \"web\"\n[[address]]\naddress = \"10.1.0.2/24\"\ninterface = \"eth0\"\ngroup = \"web\"\n\
                    [[check]]\nname = \"web\"\ncommand = \"true\"\nevery = \"2s\"\n";
        let file = config::parse(file).unwrap();
        let Rehearsal { head, nodes, checks, assumed, .. } = Rehearsal::of(&file);
        for line in [
            "protocol cluster",
            "nodes 3",
            "set node-addresses 10.0.0.1,10.0.0.2,10.0.0.3",
            "set vips 10.1.0.1/24,10.1.0.2/24",
            "set timing fast",
            "set fence guard",
            "set witnesses 2",
            "set checks web every=2s timeout=3s down-after=2 up-after=2",
            "set prefer 10.1.0.1@1+0",
            "set groups 10.1.0.1+10.1.0.2",
        ] {
            assert!(head.lines().any(|one| one == line), "{line} is not in\n{head}");
        }
        assert_eq!(nodes[2], (2, file.nodes[2]));
        assert_eq!(checks, vec![("web".to_owned(), Duration::from_secs(4))]);
        assert!(assumed[0].starts_with("each host has separate cables"), "{assumed:?}");
    }

    #[test]
    fn a_slow_check_is_named_as_an_assumption() {
        let file = "nodes = [\"192.0.2.1\", \"192.0.2.2\"]\nfence = \"guard\"\n\
                    [[address]]\naddress = \"192.0.2.10/24\"\ninterface = \"eth0\"\n\
                    [[check]]\nname = \"web\"\ncommand = \"true\"\nevery = \"1h\"\n";
        let Rehearsal { assumed, simulates_checks, .. } = Rehearsal::of(&config::parse(file).unwrap());
        assert!(!simulates_checks && assumed.iter().any(|one| one.contains("minute")), "{assumed:?}");
    }

    #[test]
    fn the_cables_follow_from_the_networks_unless_they_are_given() {
        for (nodes, address, given, cables) in [
            ("['192.0.2.1', '192.0.2.2']", "192.0.2.10/24", None, 1),
            ("['fd01::1', 'fd01::2']", "fd01::10/64", None, 1),
            ("['10.0.0.1', '10.0.0.2']", "192.0.2.10/32", None, 1),
            ("['10.0.0.1', '10.0.0.2']", "192.0.2.10/24", None, 2),
            ("[['192.0.2.1', '10.0.0.1'], ['192.0.2.2', '10.0.0.2']]", "192.0.2.10/24", None, 2),
            ("['192.0.2.1', '192.0.2.2']", "192.0.2.10/24", Some(2), 2),
            ("['10.0.0.1', '10.0.0.2']", "192.0.2.10/24", Some(1), 1),
        ] {
            let file = format!("nodes = {nodes}\n[[address]]\naddress = '{address}'\ninterface = 'eth0'\n");
            let Rehearsal { head, assumed, .. } = Rehearsal::with(
                &config::parse(&file).unwrap(),
                Surroundings { cables: given, ..Surroundings::default() },
            );
            assert!(head.contains(&format!("set cables {cables}\n")), "{file}{head}");
            assert_eq!(assumed[0].contains("one cable"), cables == 1, "{assumed:?}");
        }
    }

    #[test]
    fn the_checks_and_scores_of_addresses_are_simulated() {
        let file = "nodes = ['10.0.0.1', '10.0.0.2']\n[[address]]\naddress = '192.0.2.10/24'\ninterface = 'eth0'\n\
                    checks = ['db']\npriority = { '10.0.0.2' = 150 }\nweights = { db = -3 }\npreempt = false\n\
                    [[check]]\nname = 'db'\ncommand = 'true'\n";
        let Rehearsal { head, address_checks_assumption, .. } = Rehearsal::of(&config::parse(file).unwrap());
        let lines = "set address-checks 192.0.2.10 db\nset priority 192.0.2.10 n1=150\nset weights 192.0.2.10 db=-3\n\
                     set no-preempt 192.0.2.10\n";
        assert!(head.contains(lines) && address_checks_assumption.is_some(), "{head}");
    }

    #[test]
    fn nodes_with_two_addresses_have_a_second_path() {
        let file = "nodes = [['10.0.0.1', '192.0.2.1'], ['10.0.0.2', '192.0.2.2'], '10.0.0.3']\nfence = 'guard'\n\
                    [[address]]\naddress = '192.0.2.10/24'\ninterface = 'eth0'\n";
        let Rehearsal { head, assumed, .. } = Rehearsal::of(&config::parse(file).unwrap());
        assert!(head.contains("set second-path 0,1\n") && assumed.len() == 5, "{head}{assumed:?}");
    }

    #[test]
    fn a_routed_pair_keeps_its_beacons_and_loses_them_on_the_way() {
        let file =
            "nodes = ['10.0.0.1', '10.0.0.2']\n[[address]]\naddress = '192.0.2.1/32'\ninterface = 'lo'\n";
        let head = Rehearsal::of(&config::parse(file).unwrap()).head;
        assert!(head.ends_with("at 0s beacons-drop all\n"), "{head}");
        assert!(!head.contains("set beacons"), "{head}");
    }

    #[test]
    fn claims_are_simulated_with_as_many_rounds_of_calls() {
        let section = |last| {
            format!("[[address]]\naddress = '192.0.2.{last}/32'\ninterface = 'eth0'\nclaim = 'true'\n")
        };
        let file =
            format!("nodes = ['10.0.0.1', '10.0.0.2']\n{}", (1..=100).map(section).collect::<String>());
        let Rehearsal { head, assumed, .. } = Rehearsal::of(&config::parse(&file).unwrap());
        assert!(head.contains(",192.0.2.50\nset claims-at-once 4\n"), "{head}");
        assert!(head.contains("set provider-latency 1000ms\n"), "{head}");
        assert!(assumed.iter().any(|one| one.contains("`claim` takes 1s")), "{assumed:?}");
    }

    #[test]
    fn ctdbs_folder_becomes_one_too() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let missing = Rehearsal::of_folder(folder, false).unwrap_err();
        assert!(missing.contains("nodes: "), "{missing}");
        fs::write(folder.join("nodes"), "10.0.0.1\n10.0.0.2\n").unwrap();
        fs::write(folder.join("public_addresses"), "10.1.0.1/24 eth0\n").unwrap();
        fs::write(folder.join("ctdb.conf"), "[cluster]\n  cluster lock = /shared/lock\n").unwrap();
        fs::write(folder.join("ctdb.tunables"), "KeepaliveLimit=3\n").unwrap();
        let head = Rehearsal::of_folder(folder, false).unwrap().head;
        let rest = "set public-addresses 10.1.0.1/24\nset KeepaliveLimit 3\nset lock 1\n";
        assert_eq!(head, format!("nodes 2\nset addresses 10.0.0.1,10.0.0.2\n{rest}"));
    }
}
