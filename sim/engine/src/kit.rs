//! A *kit* is what a protocol brings to the simulator: how to build its cluster, the verbs and facts of its
//! scenarios, its own fault families, its checkers and its trace column.

use std::borrow::Cow;
use std::fmt::{self, Debug, Display};
use std::net::IpAddr;
use std::ops::Range;

use standin_base::machine::{Level, Machine, Noticed as _};
use standin_base::rng::Rng;
use standin_base::text::{Piece, Problem, Problems, nearest};
use standin_base::time::Duration;

use crate::check::{Checker, Promise};
use crate::plan::{Family, Setup, Step, Tuning};
use crate::scenario::names::{Name, Statement};
use crate::world::World;
use crate::world::fault::Fault;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// What the simulator needs to know of a protocol: how to build its cluster, which faults and settings to draw, and what to check.
///
/// For a protocol of messages, timers and files, use the ready-made [`DenseKit`](crate::peer::DenseKit). Implement this trait for
/// a [`Machine`] that also needs raw streams, addresses or scripts; the example `lease` of `standin-sim` does.
///
/// One value serves one run, called in this order: [`new`](Self::new), [`build`](Self::build),
/// [`checkers`](Self::checkers), [`opening`](Self::opening); then [`act`](Self::act) and
/// [`holds`](Self::holds) as steps and expectations come, and [`heal`](Self::heal). Every time is the
/// world's, and none of these calls lets time pass.
#[expect(unused_variables, reason = "defaults name what they are given")]
pub trait Kit: Sized {
    /// Its machine.
    type Machine: Machine;
    /// What a scenario or a seed can do to it beyond the world's faults. Prints as its words.
    type Action: Clone + Debug + Display + PartialEq + 'static;
    /// What a scenario can expect of it. Prints as its words.
    type Fact: Clone + Debug + Display;

    /// The protocol's name: `ctdb`.
    const NAME: &'static str;
    /// The first words of its actions.
    const VERBS: &'static [&'static str] = &[];
    /// The first words of its facts.
    const FACTS: &'static [&'static str] = &[];
    /// What its scripts are run for; none, if it runs none.
    const EVENTS: &'static [&'static str] = &[];
    /// The numbers of nodes a seed may draw, each as likely as the others.
    const SIZES: [u32; 8] = [2, 3, 3, 3, 4, 5, 6, 8];
    /// How many of the hosts, the last ones, are only clients. [`SIZES`](Self::SIZES) and a scenario's `nodes` count them,
    /// `--nodes` does not, and dense seeds aim no fault at them. [`new`](Self::new) must refuse a cluster without servers.
    const CLIENTS: u32 = 0;
    /// How soon a healthy majority must work, if it must. Half of the dense seeds then end with a minority that stays
    /// broken for that long; a checker of the kit has to judge it.
    const RECOVERS_WITHIN: Option<Duration> = None;
    /// Whether its traces have kinds of lines that are named at run time, as by [`event_kind`](Self::event_kind).
    const NAMES_KINDS: bool = false;
    /// What its tunables may be where a seed is to draw them too.
    const TUNING: Tuning = &[];
    /// Its planted bugs, with the seeds within which a campaign must find each.
    const PLANTS: &'static [(&'static str, u64)] = &[];
    /// What the planted bug of this name does wrong, for `--plant list`.
    const DESCRIBE_PLANT: fn(&str) -> Option<&'static str> = |_| None;
    /// A line `NAME: Sentence.` for each of its own fault families, for `--faults list`.
    const FAULT_DESCRIPTIONS: &'static str = "";
    /// Planted bugs that need a scenario, because random seeds hardly ever find them.
    const RARE_PLANTS: &'static [&'static str] = &[];
    /// The promises of its checkers, where they have names of their own or are explained somewhere.
    const PROMISES: &'static [Promise] = &[];
    /// Settings that bring checkers of their own: (name, value).
    const CHECKED_SETTINGS: &'static [(&'static str, &'static str)] = &[];
    /// What each character of [`column`](Self::column) means.
    const LEGEND: &'static [ColumnMeaning] = &[];
    /// The world's fault families that do not concern it; a seed draws from all others.
    const SPARED: &'static [&'static str] = &[];
    /// Whether its seeds are [dense](crate::plan::Overrides::dense) without being asked to.
    const ALWAYS_DENSE: bool = false;
    /// For how long a dense seed has faults, at least and at most. They begin after a quarter of the shorter time.
    const DENSE_LENGTH: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(240));
    /// With a [`failover_time`](Self::failover_time): how often an episode has each of these families. Others have weight 1.
    const EPISODE_WEIGHTS: &'static [(&'static str, u64)] = &[];
    /// With a [`failover_time`](Self::failover_time): the families that write data. Each episode begins with these.
    const WORKLOAD: &'static [&'static str] = &[];
    /// The families of [`draw_sequences`](Self::draw_sequences).
    const SEQUENCES: &'static [&'static str] = &[];
    /// When the protocol permits split brain, as sentences for reports; none if it never does, or has no such notion.
    const SPLIT_BRAIN: Option<&'static str> = None;

    /// What its guarantee against split brain assumes: a stable name, and a clause that describes a breach.
    const ASSUMPTIONS: &'static [(&'static str, &'static str)] = &[];

    /// A kit for one run.
    ///
    /// # Errors
    /// What is wrong with a setting: its name, and what was expected.
    fn new(setup: &Setup) -> Result<Self, WrongSetting>;

    /// Reads one of the protocol's own configuration files into settings, so that a
    /// real cluster can be simulated. `None` if the protocol has no such file.
    ///
    /// # Errors
    /// Everything that is wrong with it.
    fn read_config(file: ConfigFile, text: &[u8]) -> Option<Result<Configured, Problems>> {
        None
    }

    /// The world at the beginning: hosts wired, disks written, nothing started.
    fn build(&self, setup: &Setup) -> World<Self::Machine>;

    /// What must hold.
    fn checkers(&self, setup: &Setup) -> Vec<Box<dyn Checker<Self::Machine>>>;

    /// What is done to a seed's cluster before its first fault, each so long after the start. A scenario
    /// has its own steps for that.
    fn opening(&self) -> Vec<(Duration, Self::Action)> {
        Vec::new()
    }

    /// Does an action now.
    fn act(&mut self, world: &mut World<Self::Machine>, action: &Self::Action);

    /// Undoes every fault, the world's and the protocol's own.
    fn heal(&mut self, world: &mut World<Self::Machine>) {
        world.inject(&Fault::Heal);
    }

    /// What an operator would do next if the healed cluster has settled without recovering. The cluster then gets time to
    /// settle again, and this is called again, so it must return `None` eventually.
    fn remedy(&mut self, world: &mut World<Self::Machine>) -> Option<Self::Action> {
        None
    }

    /// What undoes an action, if anything has to.
    fn undo(&self, action: &Self::Action) -> Option<Self::Action> {
        None
    }

    /// Whether a fact holds now. `seen` tells whether a host noticed a kind since the last `at`.
    fn holds(
        &self,
        world: &World<Self::Machine>,
        fact: &Self::Fact,
        seen: &dyn Fn(HostId, &str) -> bool,
    ) -> bool;

    /// The actual value of what a fact is about, for the report of a failed expectation: `10.1.0.10 is on n2`.
    fn actual(
        &self,
        world: &World<Self::Machine>,
        fact: &Self::Fact,
        seen: &dyn Fn(HostId, &str) -> bool,
    ) -> Option<String> {
        None
    }

    /// The names that a statement refers to. A scenario warns of those that never exist.
    #[doc(hidden, alias = "internal")]
    fn names_in(statement: Statement<'_, Self::Action, Self::Fact>) -> Vec<Name> {
        Vec::new()
    }

    /// The names that exist now, beyond the world's addresses and scripts.
    #[doc(hidden, alias = "internal")]
    fn existing_names(&self, world: &World<Self::Machine>) -> Vec<Name> {
        Vec::new()
    }

    /// Reads an action; the first word is one of [`VERBS`](Self::VERBS).
    ///
    /// # Errors
    /// What is wrong, at which word.
    fn parse_action(words: &[Piece<'_>], hosts: u32) -> Result<Self::Action, Problem> {
        Err(words[0].problem(format!("{} has no actions of its own", Self::NAME), "a fault"))
    }

    /// Reads a fact; the first word is one of [`FACTS`](Self::FACTS).
    ///
    /// # Errors
    /// What is wrong, at which word.
    fn parse_fact(words: &[Piece<'_>], hosts: u32) -> Result<Self::Fact, Problem> {
        Err(words[0].problem(format!("{} has no facts of its own", Self::NAME), "what any cluster can be"))
    }

    /// Its own fault families, in the order of their streams.
    #[must_use]
    fn families() -> &'static [Family<Self::Action>] {
        &[]
    }

    /// Whether this dense seed does without a family of single faults, unless the families are given.
    fn omits_family(&self, family: &str) -> bool {
        false
    }

    /// For a dense seed: procedures of several steps that depend on each other, of the `wanted` ones of
    /// [`SEQUENCES`](Self::SEQUENCES). They begin within `time`, and the run lasts until their last step.
    fn draw_sequences(&self, rng: &mut Rng, wanted: &[&str], time: Range<Moment>) -> Vec<Step<Self::Action>> {
        Vec::new()
    }

    /// About how long it takes to detect a lost host and replace it. If it is known, dense seeds are a series of *episodes* at
    /// that pace, each with a few faults and the recovery from them.
    fn failover_time(&self) -> Option<Duration> {
        None
    }

    /// For a dense seed: a size and settings that replace what the seed draws, such as few hosts and short timeouts.
    fn draw_dense_cluster(rng: &mut Rng) -> Configured {
        Configured::default()
    }

    /// How many of the hosts are nodes at the beginning.
    fn cluster_size(&self, setup: &Setup) -> u32 {
        setup.nodes
    }

    /// Settings a seed may draw: (name, value).
    fn draw_settings(rng: &mut Rng) -> Vec<(String, String)> {
        Vec::new()
    }

    /// Settings that came later, drawn from a stream of their own.
    fn draw_later_settings(_: &mut Rng) -> Vec<(String, String)> {
        Vec::new()
    }

    /// Settings that depend on the others: `setup` has all that was drawn or given. From a stream of their own, too.
    fn draw_dependent_settings(_: &mut Rng, _: &Setup) -> Vec<(String, String)> {
        Vec::new()
    }

    /// How long after healing the cluster has to be whole again.
    fn settles_within(&self) -> Duration;

    /// With [`NAMES_KINDS`](Self::NAMES_KINDS): the kind of a notice, instead of its own. There must be few names.
    fn event_kind(notice: &<Self::Machine as Machine>::Notice) -> Option<Cow<'static, str>> {
        None
    }

    /// Whether a notice says that its host has taken or released a floating address.
    #[doc(hidden, alias = "internal")]
    fn holder_change(notice: &<Self::Machine as Machine>::Notice) -> Option<HolderChange> {
        None
    }

    /// The level at which a daemon logs a notice of its last input.
    #[doc(hidden, alias = "internal")]
    fn log_level(machine: &Self::Machine, notice: &<Self::Machine as Machine>::Notice) -> Level {
        notice.level()
    }

    /// One character for a host in the trace.
    fn column(&self, world: &World<Self::Machine>, host: HostId) -> char;

    /// What one host at a time should do, and which hosts do it now: lead, or serve a range of slots. A
    /// page about the run shows each over time.
    fn duties(&self, world: &World<Self::Machine>) -> Vec<Duty> {
        Vec::new()
    }

    /// Prepares a text of [`PROMISES`](Self::PROMISES) or [`SPLIT_BRAIN`](Self::SPLIT_BRAIN) for a report. Standin's own kits
    /// give the pages of its manual their installed paths. Another project's kit names that project's files, which must stay.
    #[doc(hidden, alias = "internal")]
    fn locate_pages(text: &str) -> String {
        text.to_owned()
    }

    /// Why this cluster permits split brain in an ordinary partition, as sentences for reports; none if it does not.
    fn permits_split_brain(&self) -> Option<&'static str> {
        Self::SPLIT_BRAIN
    }

    /// For each floating address, why it is down if clients get no answer now. Reports add up downtime by these causes.
    fn downtime_causes(&self, world: &World<Self::Machine>) -> Vec<(IpAddr, &'static str)> {
        Vec::new()
    }

    /// How much its nodes have to say to each other while nothing happens, if that is known.
    fn idle_rate(nodes: u32) -> Option<IdleRate> {
        None
    }
}

/// What a host has done with a floating address.
#[doc(hidden, alias = "internal")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HolderChange {
    /// It holds the address now.
    Took(IpAddr),
    /// It no longer holds it.
    Released(IpAddr),
}

/// What a character in the trace says of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub struct ColumnMeaning {
    /// As [`Kit::column`] answers.
    pub shown: char,
    /// In a few words.
    pub means: &'static str,
    /// Whether nothing is wrong with such a host.
    pub well: bool,
}

/// A duty: what one host at a time should do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Duty {
    /// In a few words; the same at any time.
    pub name: String,
    /// Whether clients wait while no host does it.
    pub for_clients: bool,
    /// The hosts that do it now.
    pub hosts: Vec<HostId>,
}

/// Packets a second between all nodes of a cluster in which nothing happens, in tenths.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdleRate {
    /// As the protocol's intervals say.
    pub tenths: u64,
    /// As captured from a real cluster of that size, if one was.
    pub captured_tenths: Option<u64>,
}

/// A configuration file a protocol may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigFile {
    /// The nodes of the cluster.
    Nodes,
    /// What can be tuned.
    Tunables,
    /// What is served to clients.
    PublicAddresses,
}

/// What a configuration file means.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Configured {
    /// Hosts that run a daemon, if the file says so.
    pub nodes: Option<u32>,
    /// Settings by name.
    pub settings: Vec<(String, String)>,
    /// What a daemon passes over, and so do we.
    pub warnings: Problems,
}

/// A setting that cannot be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WrongSetting {
    /// The setting's name as given.
    pub name: String,
    /// What is wrong.
    pub what: String,
    /// What was expected.
    pub expected: String,
    /// The valid name nearest to it.
    pub nearest: Option<String>,
}

impl WrongSetting {
    /// There is no setting of that name, but these.
    #[must_use]
    pub fn unknown(name: &str, known: &[&str]) -> Self {
        let expected = if known.is_empty() { "no settings".to_owned() } else { known.join(", ") };
        let nearest = nearest(name, known.iter().copied()).map(str::to_owned);
        Self { name: name.to_owned(), what: format!("there is no setting `{name}`"), expected, nearest }
    }

    /// The setting cannot have that value.
    #[must_use]
    pub fn value(name: &str, value: &str, expected: &str) -> Self {
        let (name, what) = (name.to_owned(), format!("`{name}` cannot be `{value}`"));
        Self { name, what, expected: expected.to_owned(), nearest: None }
    }

    /// No planted bug has that name.
    #[must_use]
    pub fn plant(name: &str) -> Self {
        let what = format!("no planted bug is called `{name}`");
        Self { name: name.to_owned(), what, expected: "a name of `--plant list`".to_owned(), nearest: None }
    }
}

impl Display for WrongSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, what, expected, nearest } = self;
        write!(f, "{name}: {what}\n  expected {expected}")?;
        nearest.as_ref().map_or(Ok(()), |near| write!(f, "\n  did you mean `{near}`?"))
    }
}

impl std::error::Error for WrongSetting {}
