//! The simulator's side of a Redis Cluster.
//!
//! `settings` lists what can be set of a cluster; `cluster_setup` wires the hosts, writes their
//! state files and boots machines from them. `verbs` lists the actions, `facts` the expectations;
//! `parse` reads both from a scenario. `perform` carries an action out with the requests of
//! `client_requests`, and `operator_log` records it for the checkers. `fault_families` and `dense` list what a
//! seed may draw. `check` holds the promises that every run is checked against.
//!
//! **This crate is internal, and promises no stability.**

pub mod check;
mod client_requests;
mod cluster_setup;
mod dense;
pub mod facts;
mod fault_families;
mod operator_log;
mod packet_text;
mod parse;
mod perform;
mod settings;
pub mod verbs;

use std::rc::Rc;

use standin_base::manual;
use standin_base::rng::Rng;
use standin_base::text::{Piece, Problem};
use standin_base::time::Duration;
use standin_gossip::Gossip;
use standin_gossip::config::Role;
use standin_gossip::plant::Plant;
use standin_sim_engine::check::{Checker, Promise};
use standin_sim_engine::kit::{ColumnMeaning, Configured, Duty, Kit, WrongSetting};
use standin_sim_engine::plan::{Family, Setup, Tuning};
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;

pub use self::cluster_setup::Cluster;
use self::facts::Fact;
use self::verbs::Action;

/// The gossip kit.
#[derive(Debug)]
pub struct GossipKit {
    cluster: Rc<Cluster>,
}

/// The kit for a command line. Programs that call this share one compiled copy of the engine's generic code.
#[cfg(feature = "cli")]
#[inline(never)]
#[must_use]
pub fn protocol() -> standin_sim_engine::cli::Protocol {
    standin_sim_engine::cli::Protocol::of::<GossipKit>()
}

impl Kit for GossipKit {
    type Machine = Gossip;
    type Action = Action;
    type Fact = Fact;

    const NAME: &'static str = "gossip";
    const VERBS: &'static [&'static str] = verbs::VERBS;
    const FACTS: &'static [&'static str] = facts::FACTS;
    const SIZES: [u32; 8] = [3, 6, 6, 6, 7, 8, 9, 12];
    const TUNING: Tuning = fault_families::TUNING;
    const EPISODE_WEIGHTS: &'static [(&'static str, u64)] = dense::WEIGHTS;
    const WORKLOAD: &'static [&'static str] = &["write"];
    const PROMISES: &'static [Promise] = check::PROMISES;
    const SPLIT_BRAIN: Option<&'static str> = Some(
        "Redis Cluster permits split brain: a master that is cut off accepts writes until its node timeout, and \
         they are lost if a replica has taken over.",
    );
    const LEGEND: &'static [ColumnMeaning] = &[
        ColumnMeaning { shown: 'M', means: "master", well: true },
        ColumnMeaning { shown: 'R', means: "replica", well: true },
        ColumnMeaning { shown: 'W', means: "witness", well: true },
        ColumnMeaning { shown: 'E', means: "master without slots", well: true },
        ColumnMeaning { shown: 'm', means: "master, cluster down", well: false },
        ColumnMeaning { shown: 'r', means: "replica, cluster down", well: false },
        ColumnMeaning { shown: 'w', means: "witness, cluster down", well: false },
        ColumnMeaning { shown: 'e', means: "master without slots, cluster down", well: false },
        ColumnMeaning { shown: '?', means: "starting", well: false },
    ];
    const DESCRIBE_PLANT: fn(&str) -> Option<&'static str> = Plant::describe;
    const FAULT_DESCRIPTIONS: &'static str = include_str!("faults.txt");
    const PLANTS: &'static [(&'static str, u64)] = &[
        (Plant::VoteNotPersisted.name(), 20),
        (Plant::VotesTwice.name(), 100),
        (Plant::ReportsNeverExpire.name(), 100),
        (Plant::CollisionIgnored.name(), 50),
        (Plant::UpdateNotSent.name(), 200),
        (Plant::StrangerBelieved.name(), 50),
        (Plant::RankIgnored.name(), 100),
        (Plant::PfailCountedAsFail.name(), 20),
        (Plant::EpochNotBumped.name(), 50),
        (Plant::FailClearedEarly.name(), 50),
        (Plant::BlacklistIgnored.name(), 50),
        (Plant::MinorityServes.name(), 50),
        (Plant::StaleClaimWins.name(), 50),
        (Plant::QuorumOneLess.name(), 50),
        (Plant::HandshakeUnending.name(), 50),
        (Plant::WinnerKeepsEpoch.name(), 20),
        (Plant::WriteNotPassedOn.name(), 50),
        (Plant::LossClearsAll.name(), 100),
        (Plant::WinnerForgets.name(), 200),
        (Plant::FormerVotersCount.name(), 5_000),
        (Plant::WitnessWaitsForDisk.name(), 2_000),
        (Plant::TimeoutNotCompared.name(), 200),
        (Plant::AnyNetworkServed.name(), 50),
        (Plant::HarmfulSlotTaken.name(), 200),
    ];

    fn new(setup: &Setup) -> Result<Self, WrongSetting> {
        Ok(Self { cluster: Rc::new(Cluster::new(setup)?) })
    }

    fn build(&self, setup: &Setup) -> World<Gossip> {
        cluster_setup::world(setup, &self.cluster)
    }

    fn locate_pages(text: &str) -> String {
        manual::installed(text)
    }

    fn checkers(&self, _: &Setup) -> Vec<Box<dyn Checker<Gossip>>> {
        check::all(&self.cluster)
    }

    fn opening(&self) -> Vec<(Duration, Action)> {
        let mut steps = perform::slot_offers(&self.cluster);
        if self.cluster.fresh {
            let at = Duration::from_secs;
            steps.push((at(1), Action::Create));
            steps.extend([5, 8, 11, 14, 30, 60].map(|seconds| (at(seconds), Action::Enlist)));
        }
        steps.sort_by_key(|&(after, _)| after);
        steps
    }

    fn act(&mut self, world: &mut World<Gossip>, action: &Action) {
        perform::act(&self.cluster, world, action);
    }

    fn heal(&mut self, world: &mut World<Gossip>) {
        perform::heal(&self.cluster, world);
    }

    fn undo(&self, action: &Action) -> Option<Action> {
        perform::undo(&self.cluster, action)
    }

    fn holds(&self, world: &World<Gossip>, fact: &Fact, seen: &dyn Fn(HostId, &str) -> bool) -> bool {
        facts::holds(&self.cluster, world, fact, seen)
    }

    fn actual(
        &self,
        world: &World<Gossip>,
        fact: &Fact,
        seen: &dyn Fn(HostId, &str) -> bool,
    ) -> Option<String> {
        Some(facts::actual(&self.cluster, world, fact, seen))
    }

    fn parse_action(words: &[Piece<'_>], hosts: u32) -> Result<Action, Problem> {
        parse::action(words, hosts)
    }

    fn parse_fact(words: &[Piece<'_>], hosts: u32) -> Result<Fact, Problem> {
        parse::fact(words, hosts)
    }

    fn families() -> &'static [Family<Action>] {
        fault_families::FAMILIES
    }

    fn draw_settings(rng: &mut Rng) -> Vec<(String, String)> {
        fault_families::draw_settings(rng)
    }

    fn draw_dense_cluster(rng: &mut Rng) -> Configured {
        dense::draw_cluster(rng)
    }

    /// Up to one and a half node timeouts until a master is suspected, and a second until its replica stands for election.
    fn failover_time(&self) -> Option<Duration> {
        Some(Duration(self.cluster.config.node_timeout.0 * 3 / 2) + Duration::from_secs(1))
    }

    /// All that may have to happen one after the other, each as late as it may: no node comes back
    /// by gossip for a minute after a FORGET; a replication link that is none ends after a minute
    /// of silence; a failed master without a successor is well after two node timeouts; an
    /// election that failed is tried again after four, twice. And then a while in which
    /// nothing happens any more.
    fn settles_within(&self) -> Duration {
        Duration::from_secs(60 + 60 + 30) + self.cluster.config.node_timeout.times(14) + check::QUIET
    }

    /// To serve the slots that each first master began with, judged by the first of them. Two clusters have
    /// each slot twice, and are not shown.
    fn duties(&self, world: &World<Gossip>) -> Vec<Duty> {
        if self.cluster.places.iter().any(|(first, _)| *first != 0) {
            return Vec::new();
        }
        let served = |(first, last)| Duty {
            name: format!("slots {first}-{last}"),
            for_clients: true,
            hosts: world.members().filter(|&host| facts::serves(world, host, first)).collect(),
        };
        self.cluster.first_ranges().map(served).collect()
    }

    /// A letter for what the node is in its own eyes, large where it finds the cluster served:
    /// `M` a master, `R` a replica, `W` a witness, `E` a master without slots, `?` not up yet.
    fn column(&self, world: &World<Gossip>, host: HostId) -> char {
        let Some(machine) = facts::up(world, host) else { return '?' };
        let me = machine.table().me();
        let letter = match (me.is_master(), me.slots().is_empty()) {
            (false, _) => 'R',
            (true, true) => 'E',
            (true, false) if machine.config().role == Role::Witness => 'W',
            (true, false) => 'M',
        };
        if machine.state().is_ok() { letter } else { letter.to_ascii_lowercase() }
    }
}
