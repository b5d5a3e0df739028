//! CTDB's side of a rehearsal.
//!
//! `settings` says what the cluster is like, `public_addresses` what it serves; `build` wires the hosts and
//! boots machines from what their disks hold. `verbs` is what can be done and expected, `read`
//! reads it, `act` does it in the words of `tool`, and `facts` sees whether it is so; `families`
//! and `dense` are what a seed may draw; `check` is what must hold; `figures` are held against those of a real
//! cluster. `interface_script` is CTDB's own; `problem` is what `allocate` is asked.
//!
//! **This crate is internal, and promises no stability.**

mod act;
mod build;
pub mod check;
mod dense;
pub mod facts;
mod families;
pub mod figures;
pub mod interface_script;
mod names;
mod packet_text;
pub mod problem;
mod public_addresses;
mod read;
mod settings;
mod tool;
pub mod verbs;

use std::rc::Rc;

use standin_base::manual;
use standin_base::rng::Rng;
use standin_base::text::{Piece, Problem, Problems};
use standin_base::time::Duration;
use standin_ctdb::Ctdb;
use standin_ctdb::config::Config;
use standin_ctdb::notice::Notice;
use standin_ctdb::plant::Plant;
use standin_ctdb::types::Pnn;
use standin_leases::Plant as LeasePlant;
use standin_sim_engine::check::{Checker, Promise};
use standin_sim_engine::kit::{
    ColumnMeaning, ConfigFile, Configured, Duty, HolderChange, IdleRate, Kit, WrongSetting,
};
use standin_sim_engine::plan::{Family, Setup, Tuning};
use standin_sim_engine::scenario::names::{Name, Statement};
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::scripted_connection::ScriptedConnectionId;

pub use self::build::Cluster;
use self::facts::Fact;
pub use self::public_addresses::Public;
use self::verbs::Action;

/// The CTDB kit.
#[derive(Debug)]
pub struct CtdbKit {
    /// The simulated hosts and their configuration.
    pub cluster: Rc<Cluster>,
    /// Operators' programs that may still wait for an answer.
    tools: Vec<ScriptedConnectionId>,
}

/// The kit for a command line. Programs that call this share one compiled copy of the engine's generic code.
#[cfg(feature = "cli")]
#[inline(never)]
#[must_use]
pub fn protocol() -> standin_sim_engine::cli::Protocol {
    standin_sim_engine::cli::Protocol::of::<CtdbKit>()
}

impl CtdbKit {
    /// What every daemon of the cluster is configured with.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.cluster.config
    }

    /// Programs that have their answer end, before others begin.
    fn hang_up(&mut self, world: &mut World<Ctdb>) {
        self.tools.retain(|&id| {
            let waits = world.scripted_connection(id).heard.is_empty();
            if !waits {
                world.scripted_close(id);
            }
            waits
        });
    }
}

impl Kit for CtdbKit {
    type Machine = Ctdb;
    type Action = Action;
    type Fact = Fact;

    const NAME: &'static str = "ctdb";
    const VERBS: &'static [&'static str] = verbs::VERBS;
    const FACTS: &'static [&'static str] = facts::FACTS;
    const EVENTS: &'static [&'static str] = standin_ctdb::EVENTS;
    const TUNING: Tuning = families::TUNING;
    const EPISODE_WEIGHTS: &'static [(&'static str, u64)] = dense::WEIGHTS;
    const WORKLOAD: &'static [&'static str] = &["records"];
    const PROMISES: &'static [Promise] = check::PROMISES;
    const CHECKED_SETTINGS: &'static [(&'static str, &'static str)] = &[("quorum", "1")];
    const SPLIT_BRAIN: Option<&'static str> = Some(
        "CTDB's rules have no fencing, so they permit split brain. Leases (`--set quorum=1`) permit it only in \
         the cases that docs/reference/guarantees.md lists.",
    );
    const LEGEND: &'static [ColumnMeaning] = &[
        ColumnMeaning { shown: '.', means: "connected with all nodes", well: true },
        ColumnMeaning { shown: 'o', means: "a node is missing", well: false },
        ColumnMeaning { shown: '?', means: "starting", well: false },
    ];
    const DESCRIBE_PLANT: fn(&str) -> Option<&'static str> =
        |name| Plant::describe(name).or_else(|| LeasePlant::describe(name));
    const FAULT_DESCRIPTIONS: &'static str = include_str!("faults.txt");
    const PLANTS: &'static [(&'static str, u64)] = &[
        (Plant::DeadCountNotReset.name(), 100),
        (Plant::LimitOneLess.name(), 20),
        (Plant::LimitOneMore.name(), 20),
        (Plant::OneDirectionEnough.name(), 20),
        (Plant::DeletedLineNotCounted.name(), 50),
        (Plant::ReconnectForgotten.name(), 20),
        (Plant::SourceUnchecked.name(), 20),
        (Plant::KeepaliveToSelf.name(), 20),
        (Plant::StaleLinkCounted.name(), 100),
        (Plant::PendingNotFailed.name(), 50),
        (Plant::YoungerWins.name(), 20),
        (Plant::LockKept.name(), 50),
        (Plant::TakeBeforeReleased.name(), 20),
        (Plant::WrongCulprit.name(), 20),
        (Plant::MapInNormalMode.name(), 20),
        (Plant::NoRerecoveryPause.name(), 20),
        (Plant::NormalModeUnchecked.name(), 50),
        (Plant::AnnouncedNever.name(), 20),
        (Plant::KeptWhenInactive.name(), 20),
        (Plant::UnhealthyOffers.name(), 20),
        (Plant::LeadsInactive.name(), 20),
        (Plant::CheckSkipped.name(), 20),
        (Plant::MonitorIgnored.name(), 20),
        (Plant::BanUnending.name(), 50),
        (Plant::DropAllForgotten.name(), 200),
        (Plant::BusyReleaseForgiven.name(), 200),
        (Plant::OlderCopyWins.name(), 200),
        (Plant::MastersCopyIgnored.name(), 500),
        (Plant::PersistentMixed.name(), 500),
        (Plant::StubStaysMaster.name(), 500),
        (Plant::StopsWithoutHandover.name(), 50),
        (Plant::LostNodeStaysHealthy.name(), 20),
        (Plant::TakeipDoesNotWait.name(), 20),
        (Plant::SilentNodeIsAwaited.name(), 20),
        (LeasePlant::NoMargin.name(), 20),
        (LeasePlant::LivingMajority.name(), 50),
        (LeasePlant::LeaseRevives.name(), 50),
        (LeasePlant::GivesUnheard.name(), 20),
    ];

    fn new(setup: &Setup) -> Result<Self, WrongSetting> {
        Ok(Self { cluster: Rc::new(Cluster::new(setup)?), tools: Vec::new() })
    }

    fn read_config(file: ConfigFile, text: &[u8]) -> Option<Result<Configured, Problems>> {
        Some(match file {
            ConfigFile::Nodes => build::nodes_file(text),
            ConfigFile::Tunables => build::tunables_file(text),
            ConfigFile::PublicAddresses => public_addresses::public_addresses_file(text),
        })
    }

    fn build(&self, setup: &Setup) -> World<Ctdb> {
        build::world(setup, &self.cluster)
    }

    fn locate_pages(text: &str) -> String {
        manual::installed(text)
    }

    fn checkers(&self, _: &Setup) -> Vec<Box<dyn Checker<Ctdb>>> {
        check::all(&self.cluster)
    }

    fn act(&mut self, world: &mut World<Ctdb>, action: &Action) {
        self.hang_up(world);
        let before = world.scripted_connection_count();
        act::act(&self.cluster, world, action);
        self.tools.extend((before..world.scripted_connection_count()).map(ScriptedConnectionId));
    }

    fn heal(&mut self, world: &mut World<Ctdb>) {
        act::heal(&self.cluster, world);
    }

    fn undo(&self, action: &Action) -> Option<Action> {
        act::undo(&self.cluster, action)
    }

    fn holds(&self, world: &World<Ctdb>, fact: &Fact, seen: &dyn Fn(HostId, &str) -> bool) -> bool {
        facts::holds(&self.cluster, world, fact, seen)
    }

    fn actual(
        &self,
        world: &World<Ctdb>,
        fact: &Fact,
        seen: &dyn Fn(HostId, &str) -> bool,
    ) -> Option<String> {
        Some(facts::actual(&self.cluster, world, fact, seen))
    }

    fn names_in(statement: Statement<'_, Action, Fact>) -> Vec<Name> {
        names::used(statement)
    }

    fn existing_names(&self, world: &World<Ctdb>) -> Vec<Name> {
        names::existing(world)
    }

    fn parse_action(words: &[Piece<'_>], hosts: u32) -> Result<Action, Problem> {
        read::action(words, hosts)
    }

    fn parse_fact(words: &[Piece<'_>], hosts: u32) -> Result<Fact, Problem> {
        read::fact(words, hosts)
    }

    fn families() -> &'static [Family<Action>] {
        families::FAMILIES
    }

    fn draw_settings(rng: &mut Rng) -> Vec<(String, String)> {
        families::draw_settings(rng)
    }

    fn draw_later_settings(rng: &mut Rng) -> Vec<(String, String)> {
        families::draw_later_settings(rng)
    }

    fn draw_dependent_settings(rng: &mut Rng, setup: &Setup) -> Vec<(String, String)> {
        families::draw_quorum(rng, setup)
    }

    fn draw_dense_cluster(rng: &mut Rng) -> Configured {
        dense::draw_cluster(rng)
    }

    fn failover_time(&self) -> Option<Duration> {
        let by_timeouts = self.cluster.silence_max() + self.cluster.config.leader_timeout;
        Some(if self.cluster.config.quorum.is_some() { Duration::from_secs(2) } else { by_timeouts })
    }

    /// All that may have to happen one after the other, each as late as it may:
    ///
    /// - both ends of a link find out by silence that it is none, and dial;
    /// - an event that hangs uses up its time, and so does the one that finds the node well again
    ///   a `MonitorInterval` later;
    /// - a leader is missed and elected, and missed and elected once more, if the first is the one
    ///   whose ban was on its way;
    /// - that ban ends: operators take bans back when all is healed, leaders do not;
    /// - a recovery waits for `RerecoveryTimeout`, twice if a node joins just after one;
    /// - a node starts up 3 s after another `RerecoveryTimeout`, and is monitored 2 s later;
    /// - takeover runs are off for 20 s, as the tool that moves an address wants it;
    /// - one fails at its last moment, three `TakeoverTimeout`s later, and the next does not.
    ///
    /// Each of that is begun in a round. And then a while in which nothing happens any more.
    fn settles_within(&self) -> Duration {
        let tunables = self.cluster.tunables();
        let elected = self.cluster.config.leader_timeout + tunables.election_timeout();
        self.cluster.silence_max().times(2)
            + Duration::from_secs(10)
            + self.cluster.rounds_later().times(10)
            + tunables.event_script_timeout().times(2)
            + tunables.monitor_interval()
            + elected.times(2)
            + tunables.recovery_ban_period()
            + tunables.rerecovery_timeout().times(3)
            + Duration::from_secs(5 + 20)
            + tunables.takeover_timeout().times(3)
            + check::QUIET
    }

    fn holder_change(notice: &Notice) -> Option<HolderChange> {
        if let Notice::Taken { address, .. } = notice {
            return Some(HolderChange::Took(*address));
        }
        if let Notice::Released { address, .. } = notice {
            Some(HolderChange::Released(*address))
        } else {
            None
        }
    }

    /// `.` all peers connected, `o` some are missing, `?` still without a number.
    fn column(&self, world: &World<Ctdb>, host: HostId) -> char {
        let Some(machine) = world.host(host).machine() else { return '-' };
        if machine.pnn().is_none() {
            return '?';
        }
        let whole = (0..machine.node_count()).map(Pnn).all(|pnn| {
            use standin_ctdb::types::NodeFlags;
            machine.is_connected(pnn)
                || machine.flags(pnn).is_some_and(|flags| flags.contains(NodeFlags::DELETED))
        });
        if whole { '.' } else { 'o' }
    }

    fn permits_split_brain(&self) -> Option<&'static str> {
        let cluster = &self.cluster;
        let has_leases =
            cluster.config.quorum.is_some() && cluster.members > 2 && cluster.no_quorum.is_empty();
        (!has_leases).then_some(
            "This cluster follows CTDB's rules, which have no fencing: as with ctdbd, two hosts can answer for one \
             address, for example in a partition. Leases on three or more nodes rule that out: see \
             `--protocol cluster`, or `--set quorum=1`.",
        )
    }

    fn duties(&self, world: &World<Ctdb>) -> Vec<Duty> {
        vec![Duty { name: "leader".to_owned(), for_clients: false, hosts: facts::leaders(world).collect() }]
    }

    /// Every node polls every other one once a second; the leader asks each three things more,
    /// and says that it leads; and every five seconds each tells all others that it lives.
    fn idle_rate(nodes: u32) -> Option<IdleRate> {
        let others = u64::from(nodes) - 1;
        let ways = u64::from(nodes) * others;
        let tenths = 20 * ways + 70 * others + 2 * ways;
        Some(IdleRate { tenths, captured_tenths: (nodes == 3).then_some(270) })
    }
}
