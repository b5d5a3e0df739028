//! What can be set of a cluster, by name.

use standin_base::rng::Rng;
use standin_base::time::Duration;
use standin_gossip::config::{Persistence, Role};
use standin_gossip::plant::{Plant, Plants};
use standin_gossip::slots::SLOTS;
use standin_gossip::types::NodeId;
use standin_gossip::{Config, Names};
use standin_sim_engine::kit::WrongSetting;
use standin_sim_engine::kit_helpers::{choice, host_numbers, number, switch, whole_time};
use standin_sim_engine::plan::Setup;
use standin_sim_engine::world::ids::HostId;

use super::cluster_setup::{Cluster, InitialRole, WitnessTimeout};

/// Every setting with what it can be.
pub(super) const SETTINGS: &[(&str, &str)] = &[
    ("masters", "the number of masters with slots of each cluster, 1 to 1000"),
    ("replicas", "the number of replicas a master, 0 to 100; hosts beyond that are masters without slots"),
    ("witnesses", "the number of witnesses of each cluster, 0 to 9: the last hosts, with a slot each"),
    ("node-timeout", "a time from 100ms to 10m"),
    ("witness-timeout", "the witnesses' node timeout: same, adopted, or a time from 100ms to 10m"),
    ("witness-slot", "given or none: whether the witnesses have their slots in the beginning"),
    ("witness-coverage", "same or adopted: whether the witnesses' files have the other nodes' full-coverage"),
    ("persistence", "none, rdb or aof: what a node has of its keys after a restart"),
    ("start", "formed or fresh"),
    ("names", "host or random: what the names of a formed cluster's nodes begin with"),
    ("clusters", "1 or 2: the first half of the hosts is one, the second another"),
    ("full-coverage", "true or false: no slot is served while one is not"),
    ("migration", "true or false: replicas move to masters without any"),
    ("migration-barrier", "replicas a master keeps, 0 to 100"),
    (
        "validity-factor",
        "node timeouts for which a replica's data stay good enough, 0 to 1000; 0 is for ever",
    ),
    ("repl-ping", "whole seconds between a master's pings to its replicas, from 1s to 1h"),
    ("sparing-from", "nodes from which on a cluster gossips sparingly, 0 to 10000; 0 is never"),
    ("no-failover", "hosts that never stand for election, as n1 or n1,n3, or none"),
];

/// Streams of the cluster's seed.
const NAMES: u64 = 40;

/// What is read before it is put together.
struct ClusterShape {
    masters: u32,
    replicas: Option<u32>,
    witnesses: u32,
    witnesses_lack_slots: bool,
    clusters: u32,
    random_names: bool,
}

/// A cluster without members, configured as where nothing is set.
impl Default for Cluster {
    fn default() -> Self {
        let mut config = Config::new([0, 0, 0, 0].into(), 6379);
        config.node_timeout = Duration::from_secs(5);
        config.role = Role::Register;
        let (places, names, no_failover, operator_log) = Default::default();
        Self {
            members: 0,
            config,
            places,
            dictionary: Names::new(0),
            names,
            fresh: false,
            no_failover,
            witness_timeout: WitnessTimeout::Same,
            witnesses_adopt_coverage: false,
            operator_log,
        }
    }
}

impl Cluster {
    /// Reads the settings.
    pub(crate) fn new(setup: &Setup) -> Result<Self, WrongSetting> {
        let mut cluster =
            Self { members: setup.nodes, dictionary: Names::new(setup.seed), ..Self::default() };
        let mut shape = ClusterShape {
            masters: 3,
            replicas: None,
            witnesses: 0,
            witnesses_lack_slots: false,
            clusters: 1,
            random_names: false,
        };
        for (name, value) in &setup.settings {
            cluster.set(&mut shape, name, value)?;
        }
        cluster.lay_out(&shape);
        cluster.name(&shape, setup.seed);
        if let Some(plant) = &setup.plant {
            let planted = Plant::ALL.iter().find(|one| one.name() == plant);
            let planted = planted.ok_or_else(|| WrongSetting::plant(plant))?;
            cluster.config.plants = Plants::with(*planted);
        }
        Ok(cluster)
    }

    fn set(&mut self, shape: &mut ClusterShape, name: &str, value: &str) -> Result<(), WrongSetting> {
        let lower = name.to_ascii_lowercase();
        let Some((known, expected)) = SETTINGS.iter().find(|(known, _)| *known == lower) else {
            let ours: Vec<_> = SETTINGS.iter().map(|(name, _)| *name).collect();
            return Err(WrongSetting::unknown(name, &ours));
        };
        self.set_known(shape, known, value).ok_or_else(|| WrongSetting::value(name, value, expected))
    }

    /// Sets one of [`SETTINGS`]; `None` if the value cannot be.
    fn set_known(&mut self, shape: &mut ClusterShape, name: &str, value: &str) -> Option<()> {
        let config = &mut self.config;
        match name {
            "masters" => shape.masters = number(value, 1..=1_000)?,
            "replicas" => shape.replicas = Some(number(value, 0..=100)?),
            "witnesses" => shape.witnesses = number(value, 0..=9)?,
            "node-timeout" => {
                config.node_timeout =
                    Duration::from_millis(whole_time(value, Duration::from_millis(1), 100..=600_000)?.into());
            }
            "witness-timeout" => {
                self.witness_timeout = match value {
                    "same" => WitnessTimeout::Same,
                    "adopted" => WitnessTimeout::Adopted,
                    _ => WitnessTimeout::Fixed(Duration::from_millis(
                        whole_time(value, Duration::from_millis(1), 100..=600_000)?.into(),
                    )),
                }
            }
            "witness-slot" => shape.witnesses_lack_slots = choice(value, "given", "none")?,
            "witness-coverage" => self.witnesses_adopt_coverage = choice(value, "same", "adopted")?,
            "persistence" => {
                config.persistence = match value {
                    "none" => Persistence::None,
                    "rdb" => Persistence::Rdb,
                    "aof" => Persistence::Aof,
                    _ => return None,
                }
            }
            "start" => self.fresh = choice(value, "formed", "fresh")?,
            "names" => shape.random_names = choice(value, "host", "random")?,
            "clusters" => shape.clusters = number(value, 1..=2)?,
            "full-coverage" => config.require_full_coverage = switch(value)?,
            "migration" => config.allow_replica_migration = switch(value)?,
            "migration-barrier" => config.migration_barrier = number(value, 0..=100)?,
            "sparing-from" => config.sparing_from = number(value, 0..=10_000)?,
            "validity-factor" => config.replica_validity_factor = number(value, 0..=1_000)?,
            "repl-ping" => {
                config.repl_ping_period =
                    Duration::from_secs(whole_time(value, Duration::from_secs(1), 1..=3_600)?.into());
            }
            "no-failover" => self.no_failover = host_numbers(value, 1_000_000)?,
            _ => return None,
        }
        Some(())
    }

    /// The hosts' roles: in each cluster masters first, then their replicas in turn, witnesses last.
    fn lay_out(&mut self, shape: &ClusterShape) {
        let clusters = if self.members < 2 { 1 } else { shape.clusters };
        let half = self.members.div_ceil(clusters);
        for first in (0..self.members).step_by(half as usize) {
            let hosts = half.min(self.members - first);
            let witnesses = shape.witnesses.min(hosts - 1);
            let masters = shape.masters.min(hosts - witnesses);
            let slots = u32::from(SLOTS) - if shape.witnesses_lack_slots { 0 } else { witnesses };
            let end = |master: u32| (2 * slots * master + masters) / (2 * masters);
            for host in 0..hosts {
                let place = if host < masters {
                    InitialRole::Master(end(host) as u16, (end(host + 1) - 1) as u16)
                } else if host >= hosts - witnesses {
                    let slot = (slots + (host + witnesses - hosts)) as u16;
                    InitialRole::Witness((!shape.witnesses_lack_slots).then_some(slot))
                } else {
                    let (round, of) = ((host - masters) / masters, (host - masters) % masters);
                    if shape.replicas.is_some_and(|most| round >= most) {
                        InitialRole::Spare
                    } else {
                        InitialRole::Replica(HostId(first + of))
                    }
                };
                self.places.push((first, place));
            }
        }
    }

    fn name(&mut self, shape: &ClusterShape, seed: u64) {
        let mut rng = Rng::new(seed, NAMES);
        for host in 0..self.members {
            let random = NodeId::random(&mut rng);
            let mut text = random.as_str().to_owned();
            if !shape.random_names {
                text.replace_range(..4, &format!("n{host:03}"));
            }
            self.names.push(NodeId::new(text.as_bytes()).unwrap_or(random));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(nodes: u32, settings: &[(&str, &str)]) -> Result<Cluster, WrongSetting> {
        Cluster::new(&standin_sim_engine::kit_helpers::setup(1, nodes, settings))
    }

    #[test]
    fn three_masters_share_the_slots_as_the_stock_tool_does() {
        let cluster = cluster(8, &[("witnesses", "1")]).unwrap();
        let places: Vec<_> = cluster.places.iter().map(|(_, place)| *place).collect();
        assert_eq!(places[0], InitialRole::Master(0, 5_460));
        assert_eq!(places[1], InitialRole::Master(5_461, 10_921));
        assert_eq!(places[2], InitialRole::Master(10_922, 16_382));
        assert_eq!(places[3..7], [0, 1, 2, 0].map(|of| InitialRole::Replica(HostId(of))));
        assert_eq!(places[7], InitialRole::Witness(Some(16_383)));
    }

    #[test]
    fn two_clusters_share_the_hosts_and_nothing_else() {
        let cluster = cluster(5, &[("clusters", "2"), ("masters", "2"), ("replicas", "0")]).unwrap();
        let first: Vec<_> = cluster.places.iter().map(|(first, _)| *first).collect();
        assert_eq!(first, [0, 0, 0, 3, 3]);
        assert_eq!(cluster.places[2].1, InitialRole::Spare);
        assert_eq!(cluster.places[4].1, InitialRole::Master(8_192, 16_383));
    }

    #[test]
    fn invalid_settings_name_the_valid_ones() {
        for (name, value) in [("masters", "0"), ("start", "warm"), ("node-timeout", "5h"), ("clusters", "3")]
        {
            let wrong = cluster(3, &[(name, value)]).unwrap_err();
            assert_eq!(wrong.what, format!("`{name}` cannot be `{value}`"));
        }
        assert_eq!(cluster(3, &[("mastrs", "1")]).unwrap_err().nearest.as_deref(), Some("masters"));
    }

    #[test]
    fn every_setting_has_its_line_in_the_manual() {
        let manual = include_str!("../../../scenarios/README.md");
        for (name, _) in SETTINGS {
            assert!(manual.contains(&format!("\n| `{name} ")), "{name} is not in scenarios/README.md");
        }
    }
}
