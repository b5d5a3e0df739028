//! What can be set of a cluster, by name.

use std::net::IpAddr;
use std::ops::RangeInclusive;

use standin_base::time::Duration;
use standin_ctdb::config::Fixes;
use standin_ctdb::files::nodes::Nodes;
use standin_ctdb::plant::{Plant, Plants};
use standin_ctdb::tunables;
use standin_leases as leases;
use standin_leases::timing::Timing;
use standin_sim_engine::kit::WrongSetting;
use standin_sim_engine::kit_helpers::{
    choice, host_numbers, number, refuse_leases_only, switch, usual_address, whole_time,
};
use standin_sim_engine::plan::Setup;
use standin_sim_engine::world::ids::Net;

use super::build::{Cluster, Fence, LOCK};
use super::public_addresses::{self, PER_NODE_MAX, PUBLIC_MAX};

/// Settings beside the tunables, with what each can be.
pub(super) const SETTINGS: &[(&str, &str)] = &[
    ("strict", "true or false: every fault of ctdbd as it is"),
    ("quorum", "true, false or fast: addresses by leases of a majority"),
    ("fence", "packets, guard or kernel: what holds a host to its lease's end"),
    ("no-quorum", "hosts, as n1 or n1,n3, or none"),
    ("listen", "auto or configured"),
    ("deleted", "numbers of deleted lines, as 1 or 1,3"),
    ("ipv6", "true or false: the nodes have IPv6 addresses"),
    ("addresses", "an address a node with commas between them, - for a deleted line"),
    ("public", "the number of public addresses, 0 to 1000"),
    ("public-per-node", "the number of public addresses a node, 0 to 4"),
    ("public6", "how many public addresses are IPv6, 0 to 1000"),
    ("public-interfaces", "1 or 2"),
    ("public-addresses", "ADDR/BITS with commas between them; @0+1 behind one that only n0 and n1 have"),
    ("publicless", "hosts, as n1 or n1,n3, or none"),
    ("lock", "true or false: the cluster has a lock"),
    ("no-leader", "hosts, as n1 or n1,n3, or none"),
    ("no-lmaster", "hosts, as n1 or n1,n3, or none"),
    ("databases", "hosts, as n1 or n1,n3, or none"),
    ("stub", "hosts, as n1 or n1,n3, or none"),
    ("failover", "true or false"),
    ("leader-timeout", "whole seconds, from 1s to 1h"),
    ("partial", "true or false: a node with one interface up is healthy"),
    ("scripts", "stock or builtin"),
    ("releaseip-time", "whole milliseconds, up to 1min: how long the service's script takes for releaseip"),
    ("accept_dad", "true or false: the hosts' kernels look for duplicates of new IPv6 addresses"),
    ("ip_nonlocal_bind", "true or false: the hosts' kernels let every address be bound"),
    ("adopt-version", "true or false: a node takes over the version of an older neighbour"),
    ("home-nodes", "lines of the file home_nodes with commas between them, as 10.1.0.10 2,10.1.0.11 0"),
];

/// The highest number of a host, or of a line, that a setting may name.
const HOST_MAX: u32 = 1_000;

/// The values of a tunable that a rehearsal can go on with.
pub(super) fn tunable_range(name: &str) -> RangeInclusive<u32> {
    match name.to_ascii_lowercase().as_str() {
        "keepaliveinterval" | "monitorinterval" | "electiontimeout" | "takeovertimeout"
        | "recovertimeout" | "recoverinterval" | "eventscripttimeout" => 1..=3_600,
        "keepalivelimit" | "monitortimeoutcount" => 1..=1_000,
        "controltimeout" | "recoverydropallips" | "recoverybanperiod" | "tickleupdateinterval" => 1..=86_400,
        "rerecoverytimeout" => 0..=3_600,
        "recoverygraceperiod" => 0..=86_400,
        "enablebans" | "noipfailback" | "noiptakeover" => 0..=1,
        "ipallocalgorithm" => 0..=2,
        _ => 0..=u32::MAX,
    }
}

/// A tunable's number. A Boolean or a time in seconds may also be written as in any other setting.
pub(super) fn tunable_value(name: &str, value: &str) -> Option<u32> {
    let range = tunable_range(name);
    match range.end() {
        1 => switch(value).map(u32::from),
        3_600 | 86_400 => whole_time(value, Duration::from_secs(1), range),
        _ => number(value, range),
    }
}

impl Cluster {
    /// Reads the settings.
    pub(crate) fn new(setup: &Setup) -> Result<Self, WrongSetting> {
        refuse_leases_only(setup)?;

        let mut cluster = Self {
            members: setup.nodes,
            addresses: (0..setup.nodes).map(|host| usual_address(Net::Private, false, host)).collect(),
            stock_scripts: true,
            ..Self::default()
        };
        for (name, value) in &setup.settings {
            cluster.set(name, value)?;
        }
        let taken = |address: IpAddr| cluster.is_own(address);
        cluster.public = cluster.wish.addresses(setup.nodes, &taken)?;
        if let Some(plant) = &setup.plant {
            cluster.plant(plant).ok_or_else(|| WrongSetting::plant(plant))?;
        }
        cluster.config.quorum = cluster.config.quorum.map(|timing| match cluster.fence {
            Fence::Packets => timing.with_packet_fence(),
            Fence::Guard => timing,
            Fence::Kernel => timing.with_kernel_fence(),
        });
        Ok(cluster)
    }

    /// Plants the bug of that name. One of the leases needs them to be on.
    fn plant(&mut self, name: &str) -> Option<()> {
        if let Some(plant) = Plant::ALL.iter().find(|plant| plant.name() == name) {
            self.config.plants = Plants::with(*plant);
            if matches!(plant, Plant::TakeipDoesNotWait | Plant::SilentNodeIsAwaited) {
                self.config.quorum.get_or_insert(Timing::NORMAL);
            }
        } else {
            let plant = leases::Plant::ALL.iter().find(|plant| plant.name() == name)?;
            self.config.lease_plants = leases::Plants::with(*plant);
            self.config.quorum.get_or_insert(Timing::NORMAL);
        }
        Some(())
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), WrongSetting> {
        let wrong = |expected: &str| WrongSetting::value(name, value, expected);
        let lower = name.to_ascii_lowercase();
        if let Some((known, expected)) = SETTINGS.iter().find(|(known, _)| *known == lower) {
            return self.set_own(known, value).ok_or_else(|| wrong(expected));
        }
        if lower == "leases-version-1" {
            return Err(WrongSetting {
                name: name.to_owned(),
                what: format!(
                    "the setting {name} was removed, because no node speaks version 1 of the lease protocol"
                ),
                expected: "a scenario without it: remove the setting, or the scenario if it tests only that"
                    .to_owned(),
                nearest: None,
            });
        }
        if tunables::position(name).is_none() {
            let ours = SETTINGS.iter().map(|(name, _)| *name);
            let known = ours.clone().chain(tunables::TUNABLES.iter().map(|tunable| tunable.name));
            return Err(WrongSetting {
                name: name.to_owned(),
                what: format!("there is no setting {name}"),
                expected: format!("a tunable's name, or {}", ours.collect::<Vec<_>>().join(", ")),
                nearest: standin_base::text::nearest(name, known).map(str::to_owned),
            });
        }
        let range = tunable_range(name);
        let expected = format!("a number from {} to {}", range.start(), range.end());
        let set = self.config.tunables.set(name, tunable_value(name, value).ok_or_else(|| wrong(&expected))?);
        assert!(set.is_ok(), "{name} was looked up before");
        Ok(())
    }

    /// Sets one of [`SETTINGS`]; `None` if the value cannot be.
    fn set_own(&mut self, name: &'static str, value: &str) -> Option<()> {
        match name {
            "strict" => self.config.fixes = if switch(value)? { Fixes::NONE } else { Fixes::ALL },
            "quorum" => {
                self.config.quorum = match value {
                    "fast" => Some(Timing::FAST),
                    _ => switch(value)?.then_some(Timing::NORMAL),
                };
            }
            "fence" => {
                let all = [("packets", Fence::Packets), ("guard", Fence::Guard), ("kernel", Fence::Kernel)];
                self.fence = all.into_iter().find(|(name, _)| *name == value)?.1;
            }
            "no-quorum" => self.no_quorum = host_numbers(value, HOST_MAX)?,
            "listen" => self.listen = choice(value, "auto", "configured")?,
            "deleted" => {
                self.deleted = host_numbers(value, HOST_MAX)?;
                self.deleted.sort_unstable();
            }
            "ipv6" => {
                let ipv6 = switch(value)?;
                let address = |host| usual_address(Net::Private, ipv6, host);
                self.addresses = (0..self.members).map(address).collect();
            }
            "addresses" => self.set_addresses(value)?,
            "public" => self.wish.count = Some(number(value, 0..=PUBLIC_MAX)?),
            "public-per-node" => self.wish.per_node = number(value, 0..=PER_NODE_MAX)?,
            "public6" => self.wish.six = number(value, 0..=PUBLIC_MAX)?,
            "public-interfaces" => self.wish.two = choice(value, "1", "2")?,
            "public-addresses" => self.wish.listed = Some(public_addresses::listed(value)?),
            "publicless" => self.wish.without = host_numbers(value, HOST_MAX)?,
            "lock" => self.config.cluster_lock = switch(value)?.then(|| LOCK.into()),
            "no-leader" => self.no_leader = host_numbers(value, HOST_MAX)?,
            "no-lmaster" => self.no_lmaster = host_numbers(value, HOST_MAX)?,
            "databases" => self.databases = host_numbers(value, HOST_MAX)?,
            "stub" => self.stub = host_numbers(value, HOST_MAX)?,
            "failover" => self.config.failover_disabled = !switch(value)?,
            "leader-timeout" => {
                self.config.leader_timeout =
                    Duration::from_secs(whole_time(value, Duration::from_secs(1), 1..=3_600)?.into());
            }
            "partial" => self.partial = switch(value)?,
            "home-nodes" => {
                self.config.home_nodes_file = Some("home_nodes".into());
                self.home_nodes = value.replace(',', "\n").replace(" n", " ");
            }
            "adopt-version" => self.config.adopts_version = switch(value)?,
            "scripts" => self.stock_scripts = choice(value, "builtin", "stock")?,
            "releaseip-time" => {
                let millis = whole_time(value, Duration::from_millis(1), 0..=60_000)?;
                self.releaseip_time = Some(Duration::from_millis(millis.into()));
            }
            "accept_dad" => self.duplicate_detection = switch(value)?,
            "ip_nonlocal_bind" => self.nonlocal_bind = switch(value)?,
            _ => return None,
        }
        Some(())
    }

    fn set_addresses(&mut self, value: &str) -> Option<()> {
        let (mut addresses, mut deleted) = (Vec::new(), Vec::new());
        for (line, word) in (0..).zip(value.split(',')) {
            match word {
                "-" => deleted.push(line),
                _ => addresses.push(word.parse().ok()?),
            }
        }
        // The rules of a nodes file: no address twice, none that is no host's.
        let file: String = addresses.iter().map(|address: &IpAddr| format!("{address}\n")).collect();
        if addresses.len() != self.members as usize || Nodes::parse(file.as_bytes()).is_err() {
            return None;
        }
        (self.addresses, self.deleted) = (addresses, deleted);
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use standin_ctdb::types::Capabilities;
    use standin_sim_engine::world::ids::HostId;

    use super::*;

    fn cluster(settings: &[(&str, &str)]) -> Result<Cluster, WrongSetting> {
        Cluster::new(&standin_sim_engine::kit_helpers::setup(1, 3, settings))
    }

    #[test]
    fn leadership_is_set_by_name() {
        let settings = [("lock", "1"), ("no-leader", "2"), ("no-lmaster", "1,2"), ("leader-timeout", "7")];
        let cluster = cluster(&settings).unwrap();
        assert_eq!(cluster.config.cluster_lock.as_deref(), Some(LOCK));
        assert_eq!(cluster.config.leader_timeout, Duration::from_secs(7));
        let neither = Capabilities::STOCK - Capabilities::LEADER - Capabilities::LMASTER;
        assert_eq!(cluster.capabilities(HostId(0)), Capabilities::STOCK);
        assert_eq!(cluster.capabilities(HostId(1)), Capabilities::STOCK - Capabilities::LMASTER);
        assert_eq!(cluster.capabilities(HostId(2)), neither);
    }

    #[test]
    fn what_cannot_be_says_what_can() {
        for (name, value) in [
            ("lock", "2"),
            ("failover", "maybe"),
            ("scripts", "none"),
            ("public", "1001"),
            ("public-per-node", "5"),
            ("public-interfaces", "3"),
            ("no-leader", "m1"),
            ("leader-timeout", "0"),
            ("MonitorInterval", "0"),
            ("IPAllocAlgorithm", "3"),
            ("NoIPTakeover", "2"),
        ] {
            let wrong = cluster(&[(name, value)]).unwrap_err();
            assert_eq!(wrong.what, format!("`{name}` cannot be `{value}`"));
            assert!(!wrong.expected.is_empty(), "{name}");
        }
        let unknown = cluster(&[("publicles", "1")]).unwrap_err();
        assert_eq!(unknown.nearest.as_deref(), Some("publicless"));
    }

    #[test]
    fn every_setting_has_its_line_in_the_manual() {
        let manual = include_str!("../../../scenarios/README.md");
        for (name, _) in SETTINGS {
            assert!(manual.contains(&format!("\n| `{name} ")), "{name} is not in scenarios/README.md");
        }
    }
}
