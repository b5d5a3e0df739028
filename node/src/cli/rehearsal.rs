//! A cluster as the simulator knows it: the head of a scenario, from `standin.toml` or from CTDB's folder.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use standin_core::cluster::HostName;
use standin_core::ctdb::files::public_addresses::{PublicAddress, PublicAddresses};
use standin_core::ctdb::files::{ctdb_conf, nodes::Nodes, tunables};
use standin_core::text::decode;

use crate::cluster::{Check, ClusterFile};
use crate::config::words::joined;
use crate::runtime::jobs::files::{parsed, parsed_if_there, read_if_there, tunables_files};

/// So many addresses tell what all do; with thousands a rehearsal would take hours.
const ADDRESSES_MAX: usize = 50;
/// Checks that take longer to go down or up are not simulated run by run.
const CHECK_TIME_MAX: Duration = Duration::from_secs(60);

/// About as long as a cloud's command-line tool needs for one call.
const CLAIM_LATENCY: Duration = Duration::from_secs(1);

/// What a file does not say about the checks that addresses name.
pub(super) const PASS_EVERYWHERE: &str = "the checks of single addresses pass on every node; if one passes on one node \
    only, add the time that your service needs to promote another, or use --live";

/// A configuration as the settings of a scenario, by name.
type Settings = BTreeMap<&'static str, String>;

/// What a file does not tell about a cluster; none where it is to be assumed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Surroundings {
    /// Of each host.
    pub(super) cables: Option<u8>,
    /// How long a call of a claim takes.
    pub(super) claim_latency: Option<Duration>,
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
}

impl Rehearsal {
    /// `names` are the protocol's settings for the nodes' addresses, for the floating ones, for none of those, and for the
    /// number of interfaces.
    fn new(header: &str, names: [&str; 4], nodes: Vec<(u32, IpAddr)>, public: &[PublicAddress]) -> Self {
        let [own, floating, none, interfaces] = names;
        let mut new = Self { head: format!("{header}nodes {}\n", nodes.len()), nodes, ..Self::default() };
        new.set(own, joined(new.nodes.iter().map(|(_, address)| address), ","));
        let some = &public[..public.len().min(ADDRESSES_MAX)];
        if some.len() < public.len() {
            let others = public.len() - some.len();
            new.assume(format!(
                "the other {others} addresses behave like the {ADDRESSES_MAX} that were simulated"
            ));
        }
        let listed: Vec<_> = some.iter().map(|one| format!("{}/{}", one.address, one.bits)).collect();
        match &listed[..] {
            [] => new.set(none, 0),
            listed => new.set(floating, listed.join(",")),
        }
        if !some.is_empty() && some.iter().all(|one| one.interfaces.len() > 1) {
            new.set(interfaces, 2);
        }
        if some.iter().any(|one| one.interfaces != some[0].interfaces) {
            new.assume("a host's cables to the clients' networks fail together");
        }
        new
    }

    fn set(&mut self, name: &str, value: impl std::fmt::Display) {
        self.head += &format!("set {name} {value}\n");
    }

    /// Sets those of `names` that the configuration has.
    fn copy(&mut self, settings: &Settings, names: &[&str]) {
        for (name, value) in names.iter().filter_map(|name| settings.get_key_value(*name)) {
            self.set(name, value);
        }
    }

    fn assume(&mut self, what: impl Into<String>) {
        self.assumed.push(what.into());
    }

    /// What a cluster by `standin.toml` does.
    #[must_use]
    pub fn of(file: &ClusterFile) -> Self {
        Self::with(file, Surroundings::default())
    }

    /// The same with what is known beyond the file.
    pub(super) fn with(file: &ClusterFile, Surroundings { cables, claim_latency }: Surroundings) -> Self {
        // A link-local address with several sections is placed by its first.
        let (mut file, mut seen) = (file.clone(), BTreeSet::new());
        // Simulated hosts are alike, so the one with the fewest interfaces stands for all.
        for (index, by_node) in std::mem::take(&mut file.node_interfaces) {
            let servers = file
                .nodes
                .iter()
                .filter(|node| file.permits(Some(**node), file.addresses[index].public.address));
            let fewest =
                servers.map(|node| by_node.get(node).cloned().unwrap_or_default()).min_by_key(Vec::len);
            file.addresses[index].public.interfaces = fewest.unwrap_or_default();
        }
        file.addresses.retain(|one| seen.insert(one.public.address));
        let file = &file;
        let mut config = file.to_config();
        // A rehearsal makes a check fail by stopping its service, which would make an inverted check pass.
        config.checks.iter_mut().for_each(|check| check.invert = false);
        let settings = &Settings::from_iter(config.scenario_settings(&file.nodes, ADDRESSES_MAX));
        let public: Vec<_> = file.addresses.iter().map(|one| one.public.clone()).collect();
        let mut new = Self::new(
            "protocol cluster\n",
            ["node-addresses", "vips", "vips", "interfaces"],
            (0..).zip(file.nodes.iter().copied()).collect(),
            &public,
        );
        new.names.clone_from(&file.names);
        if !file.names.is_empty() {
            let name =
                |node: &IpAddr| file.names.get(node).map_or_else(|| node.to_string(), ToString::to_string);
            new.set("node-names", joined(file.nodes.iter().map(name), ","));
        }
        let numbers = |nodes: &[IpAddr]| -> Vec<_> {
            nodes.iter().filter_map(|node| file.nodes.iter().position(|known| known == node)).collect()
        };
        new.set_cables(file, cables);
        let tolerance = file.tolerance(None);
        new.copy(settings, &["timing", "return-home"]);
        new.assume(format!(
            "nothing exceeds what the timing `{}` tolerates: {}",
            tolerance.name,
            tolerance.limits()
        ));
        new.set("return-home-after", file.return_home_after);
        new.copy(settings, &["fence", "witnesses"]);
        if file.fence.is_none() {
            new.assume(
                "the hosts' kernels can drop packets when a lease ends (`standin check` verifies this)",
            );
        }
        let with_paths: Vec<_> = file.additional_addresses.keys().copied().collect();
        if with_paths.len() > 1 {
            new.set("second-path", joined(numbers(&with_paths), ","));
            let is_shared = |all: &Vec<IpAddr>| matches!(all[..], [second] if public.iter().any(|one| is_in_network(second, one)));
            if !file.additional_addresses.values().all(is_shared) {
                new.assume("there are two heartbeat paths, and the second uses the cables to the clients");
            }
        }
        new.set_beacons(file);
        new.copy(settings, &["prefer", "groups", "address-nodes"]);
        new.set_claims(file, settings, claim_latency.unwrap_or(CLAIM_LATENCY));
        new.set_checks(&file.checks, settings);
        new.set_address_checks(settings);
        if let Some(hooks) = settings.get("hooks") {
            new.set("hooks", hooks);
            new.set("hook-timeout", file.commands.timeout);
        }
        new
    }

    /// A node in the network of a virtual IP most likely has one cable for both. A host route says nothing about its
    /// network, so the worse case is assumed.
    fn set_cables(&mut self, file: &ClusterFile, given: Option<u8>) {
        let public = || file.addresses.iter().map(|one| &one.public);
        let mut servers = file.nodes.iter().filter(|node| !file.witnesses.contains(node));
        let is_shared = servers.any(|node| public().any(|one| is_in_network(*node, one)));
        let is_host_route = |one: &PublicAddress| one.bits == if one.address.is_ipv4() { 32 } else { 128 };
        let (cables, why) = match given {
            Some(cables) => (cables, ""),
            None if file.additional_addresses.len() > 1 => (2, ", since `nodes` has two paths"),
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
    }

    /// Providers pass no beacons, and an address that is routed to its host has no link to send them on.
    fn set_beacons(&mut self, file: &ClusterFile) {
        let mut interfaces = file.addresses.iter().flat_map(|one| &one.public.interfaces);
        let is_routed =
            !file.claims.is_empty() || interfaces.any(|name| name == "lo" || name.starts_with("dummy"));
        if file.no_beacons {
            self.set("beacons", false);
        } else if is_routed {
            self.set("beacons", false);
            self.assume("no beacons pass, since addresses are routed to their hosts");
        } else if file.nodes.len() > 1 {
            self.assume(
                "beacons pass between all nodes on the clients' link (`standin status` shows this), also when the nodes' \
                 network splits",
            );
        }
        if let Some(check) = file.checks.iter().find(|check| check.name.contains("gateway")) {
            self.assume(format!("check {} fails without delay behind a dead switch port", check.name));
        }
    }

    fn set_claims(&mut self, file: &ClusterFile, settings: &Settings, latency: Duration) {
        let claimed = settings.get("claims").map_or(0, |all| all.split(',').count());
        if claimed < file.claims.len() {
            self.assume(format!(
                "{} claims that were not simulated only make the queue of calls longer",
                file.claims.len() - claimed
            ));
        }
        if claimed == 0 {
            return;
        }
        self.copy(settings, &["claims", "claim-timeout", "claim-verify-every", "claim-verify-after-move"]);
        // Fewer addresses need as many rounds of calls as all would.
        self.set(
            "claims-at-once",
            (file.claim_options.at_once as usize * claimed / file.claims.len()).max(1),
        );
        self.set("provider-latency", format_args!("{}ms", latency.as_millis()));
        self.assume(format!("each call of a `claim` takes {latency:?} and has taken effect by then (otherwise use `--claim-latency`)"));
    }

    fn set_checks(&mut self, checks: &[Check], settings: &Settings) {
        let time = |check: &Check, runs: u32| Duration::from_micros(check.every.as_micros()) * runs;
        // The exit of a process is its check's first failure.
        let runs = |check: &Check| check.down_after - u32::from(check.test.to_probe().watches_process());
        self.checks = checks.iter().map(|check| (check.name.clone(), time(check, runs(check)))).collect();
        if checks.len() > 1 {
            self.assume(
                "each check watches a service of its own; of two checks of one service, the faster decides",
            );
        }
        let is_slow = |check: &Check| time(check, check.down_after.max(check.up_after)) > CHECK_TIME_MAX;
        if checks.iter().any(is_slow) {
            self.set("checks", "monitor down-after=1 up-after=1");
            self.assume(
                "a check that takes over a minute notices a stopped service after `every` times `down-after`",
            );
        } else if !checks.is_empty() {
            self.simulates_checks = true;
            self.copy(settings, &["checks"]);
        }
    }

    fn set_address_checks(&mut self, settings: &Settings) {
        let naming_checks = ["address-checks", "weights"];
        if naming_checks.iter().any(|name| settings.contains_key(name)) {
            self.assume(if self.simulates_checks {
                PASS_EVERYWHERE
            } else {
                "the checks of single addresses count for the whole host"
            });
        }
        for name in ["address-checks", "priority", "weights", "no-preempt"] {
            if let Some(items) = settings.get(name)
                && (self.simulates_checks || !naming_checks.contains(&name))
            {
                self.set(name, items.replace(',', ", "));
            }
        }
    }

    /// What a cluster by CTDB's own files does, if its daemons run with `--quorum` or without.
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
        let names = ["addresses", "public-addresses", "public", "public-interfaces"];
        let mut new = Self::new("", names, nodes, public.unwrap_or_default().entries());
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
        if quorum {
            new.set("quorum", 1);
        } else {
            new.assume("the daemons run without `--quorum` (add --quorum if they use it)");
        }
        Ok(new)
    }
}

fn is_in_network(node: IpAddr, of: &PublicAddress) -> bool {
    let common = match (node, of.address) {
        (IpAddr::V4(node), IpAddr::V4(address)) => (node.to_bits() ^ address.to_bits()).leading_zeros(),
        (IpAddr::V6(node), IpAddr::V6(address)) => (node.to_bits() ^ address.to_bits()).leading_zeros(),
        _ => return false,
    };
    common >= of.bits.into()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::cluster;

    #[test]
    fn a_file_becomes_the_head_of_a_scenario() {
        let file = "nodes = [\"10.0.0.1\", \"10.0.0.2\", \"10.0.0.3\"]\nwitnesses = [\"10.0.0.3\"]\ntiming = \"fast\"\n\
                    fence = \"guard\"\n\
                    [[address]]\naddress = \"10.1.0.1/24\"\ninterface = \"eth0\"\nprefer = [\"10.0.0.2\", \"10.0.0.1\"]\n\
                    group = \"web\"\n[[address]]\naddress = \"10.1.0.2/24\"\ninterface = \"eth0\"\ngroup = \"web\"\n\
                    [[check]]\nname = \"web\"\ncommand = \"true\"\nevery = \"2s\"\n";
        let file = cluster::parse(file).unwrap();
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
        let Rehearsal { assumed, simulates_checks, .. } = Rehearsal::of(&cluster::parse(file).unwrap());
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
                &cluster::parse(&file).unwrap(),
                Surroundings { cables: given, claim_latency: None },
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
        let Rehearsal { head, assumed, .. } = Rehearsal::of(&cluster::parse(file).unwrap());
        let lines = "set address-checks 192.0.2.10 db\nset priority 192.0.2.10 n1=150\nset weights 192.0.2.10 db=-3\n\
                     set no-preempt 192.0.2.10\n";
        assert!(head.contains(lines) && assumed.iter().any(|one| one == PASS_EVERYWHERE), "{head}");
    }

    #[test]
    fn nodes_with_two_addresses_have_a_second_path() {
        let file = "nodes = [['10.0.0.1', '192.0.2.1'], ['10.0.0.2', '192.0.2.2'], '10.0.0.3']\nfence = 'guard'\n\
                    [[address]]\naddress = '192.0.2.10/24'\ninterface = 'eth0'\n";
        let Rehearsal { head, assumed, .. } = Rehearsal::of(&cluster::parse(file).unwrap());
        assert!(head.contains("set second-path 0,1\n") && assumed.len() == 4, "{head}{assumed:?}");
    }

    #[test]
    fn claims_are_simulated_with_as_many_rounds_of_calls() {
        let section = |last| {
            format!("[[address]]\naddress = '192.0.2.{last}/32'\ninterface = 'eth0'\nclaim = 'true'\n")
        };
        let file =
            format!("nodes = ['10.0.0.1', '10.0.0.2']\n{}", (1..=100).map(section).collect::<String>());
        let Rehearsal { head, assumed, .. } = Rehearsal::of(&cluster::parse(&file).unwrap());
        assert!(head.contains(",192.0.2.50\nset claim-timeout 30s\n"), "{head}");
        assert!(head.contains("set claims-at-once 4\nset provider-latency 1000ms\n"), "{head}");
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
