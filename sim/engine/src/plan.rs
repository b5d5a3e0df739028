//! How a seed becomes a cluster, its settings and its faults: a plan. A person writes one as a
//! scenario, and each prints as the other's text.

pub(crate) mod aim;
pub(crate) mod dense;
pub(crate) mod episodes;
#[doc(hidden, alias = "internal")]
pub mod fault_families;
pub(crate) mod minority;

use std::fmt::{self, Debug, Display};

use standin_base::rng::Rng;
use standin_base::time::Duration;

use self::fault_families::general;
use crate::units::{counted, long};
use crate::world::fault::Fault;
use crate::world::time::Moment;

/// The cluster a run begins with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setup {
    /// Everything random comes from it.
    pub seed: u64,
    /// Hosts that may run a daemon, 1 to [`NODES_MAX`].
    pub nodes: u32,
    /// Settings of the protocol by name.
    pub settings: Vec<(String, String)>,
    /// A planted bug, by name.
    pub plant: Option<String>,
}

/// Hosts a run may have.
pub const NODES_MAX: u32 = 250;

/// What a step does.
#[derive(Clone, Debug, PartialEq)]
pub enum StepAction<A> {
    /// A fault, or the end of one.
    Fault(Fault),
    /// An action of the protocol, by an operator or a client.
    Protocol(A),
    /// Nothing: time passes.
    Look,
    /// Several of these, in this order and at one moment.
    Joined(Vec<Self>),
    /// The words of an action that names the host `leader`. It does nothing if no host leads at its time.
    OnLeader(String),
}

impl<A: Display> Display for StepAction<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fault(fault) => Display::fmt(fault, f),
            Self::Protocol(action) => Display::fmt(action, f),
            Self::Look => f.write_str("look"),
            Self::Joined(all) => {
                f.write_str(&all.iter().map(Self::to_string).collect::<Vec<_>>().join(" and "))
            }
            Self::OnLeader(words) => f.write_str(words),
        }
    }
}

/// An action with its time.
#[derive(Clone, Debug, PartialEq)]
pub struct Step<A> {
    /// When.
    pub at: Moment,
    /// What.
    pub deed: StepAction<A>,
    /// The fault family it belongs to; a scenario's steps have none.
    pub family: Option<&'static str>,
}

/// A whole run: the cluster, and what is done to it when.
#[derive(Clone, Debug)]
pub struct Plan<A> {
    /// The cluster.
    pub setup: Setup,
    /// In order of time.
    pub steps: Vec<Step<A>>,
    /// The families that were switched on.
    pub families: Vec<&'static str>,
    /// When everything is healed; liveness is demanded some time after.
    pub heal_at: Moment,
}

impl<A> Plan<A> {
    /// `4 nodes, 5 random faults within 40s of simulated time`
    pub(crate) fn size_in_words(&self, nodes: u32) -> String {
        let faults = self.steps.iter().filter(|step| step.family.is_some()).count();
        format!(
            "{}, {} within {} of simulated time",
            counted(nodes.into(), "node"),
            counted(faults as u64, "random fault"),
            long(Duration(self.heal_at.0)),
        )
    }
}

/// A kind of fault that a seed may draw.
pub struct Family<A: 'static> {
    /// As `--faults` takes it: `power`.
    pub name: &'static str,
    /// How long it lasts, at least and at most.
    pub lasts: (Duration, Duration),
    /// Draws one; `None` if the cluster is too small for it. The undoing is added by the planner.
    pub draw: fn(&mut Rng, &Setup) -> Option<StepAction<A>>,
}

impl<A> Family<A> {
    /// A row of a table of families.
    #[doc(hidden, alias = "internal")]
    pub const fn new(
        name: &'static str,
        lasts: (Duration, Duration),
        draw: fn(&mut Rng, &Setup) -> Option<StepAction<A>>,
    ) -> Self {
        Self { name, lasts, draw }
    }
}

/// What of a plan is given; the seed draws the rest.
#[derive(Clone, Debug, Default)]
pub struct Overrides {
    /// This many nodes.
    pub nodes: Option<u32>,
    /// So long until everything is healed.
    pub hours: Option<Duration>,
    /// Only these families (an empty list: none).
    pub families: Option<Vec<String>>,
    /// So many faults.
    pub faults: Option<u32>,
    /// These settings.
    pub settings: Vec<(String, String)>,
    /// Whether each seed also changes two to five of the kit's tunables, such as CTDB's timeouts.
    pub tuned: bool,
    /// This planted bug.
    pub plant: Option<String>,
    /// A short run with many faults, some of them aimed at events and at writes to disks.
    pub dense: bool,
    /// A long run with faults minutes apart, even if the kit runs dense seeds by default. `dense` takes precedence.
    pub sparse: bool,
    /// In a test or a campaign, fail instead of warning if a seed does not repeat, or if no client operation succeeds.
    pub strict: bool,
}

impl Overrides {
    /// Whether a family is on: as it was drawn, unless the families are given.
    fn is_on(&self, family: &str, drawn: bool) -> bool {
        self.families.as_ref().map_or(drawn, |names| names.iter().any(|name| name == family))
    }
}

/// Settings and what values of each may be drawn.
pub type Tuning = &'static [(&'static str, &'static [&'static str])];

/// What a protocol lets a seed draw: sizes, settings, fault families.
pub struct Generator<A: 'static> {
    /// The numbers of nodes there may be.
    pub sizes: [u32; 8],
    /// Draws settings: (name, value).
    pub settings: fn(&mut Rng) -> Vec<(String, String)>,
    /// Draws settings that were added later, from a stream of their own: what else a seed draws stays.
    pub later_settings: fn(&mut Rng) -> Vec<(String, String)>,
    /// Draws settings that depend on all the others, from another stream of their own.
    pub dependent_settings: fn(&mut Rng, &Setup) -> Vec<(String, String)>,
    /// What is drawn from where tunables are to be drawn too.
    pub tuning: Tuning,
    /// Fault families of the world that do not concern it.
    pub spared: &'static [&'static str],
    /// Its own families.
    pub own: &'static [Family<A>],
    /// What is done first, each so long after the start.
    pub opening: Vec<(Duration, A)>,
}

/// Streams of the plan's seed: sizes first, then one a family, in order: the world's, and far from
/// them the protocol's own, so that one more of the world's moves none of these.
const SIZES: u64 = 1_000;
const LATER_SETTINGS: u64 = 1_001;
const TUNING: u64 = 1_002;
const DEPENDENT_SETTINGS: u64 = 1_003;
const FAMILY: u64 = 1_100;
const FAMILY_OWN: u64 = 2_000;
/// No fault comes before the cluster is up.
const PEACE: Duration = Duration::from_secs(15);

/// Draws two to five settings, as far as there are so many, each once.
fn tune(tuning: Tuning, rng: &mut Rng) -> Vec<(String, String)> {
    let mut left = tuning.to_vec();
    let mut settings = Vec::new();
    for _ in 0..rng.between(2, 5) {
        let Some(at) = rng.index(left.len()) else { break };
        let (name, values) = left.remove(at);
        let value = values[rng.below(values.len() as u64) as usize];
        settings.push((name.to_owned(), value.to_owned()));
    }
    settings
}

/// Makes the plan of a seed: draws a size and settings, then for each fault family that is on its
/// faults and their undoings.
#[must_use]
pub fn expand<A: Clone + PartialEq + 'static>(
    seed: u64,
    overrides: &Overrides,
    generator: &Generator<A>,
    undo: impl Fn(&A) -> Option<A>,
) -> Plan<A> {
    let mut sizes = Rng::new(seed, SIZES);
    let size = generator.sizes[sizes.below(8) as usize];
    let mut settings = (generator.settings)(&mut sizes);
    settings.extend((generator.later_settings)(&mut Rng::new(seed, LATER_SETTINGS)));
    if overrides.tuned {
        let tuned = tune(generator.tuning, &mut Rng::new(seed, TUNING));
        settings.retain(|(name, _)| !tuned.iter().any(|(one, _)| one == name));
        settings.extend(tuned);
    }
    settings.retain(|(name, _)| {
        !overrides.settings.iter().any(|(overridden, _)| overridden.eq_ignore_ascii_case(name))
    });
    settings.extend(overrides.settings.iter().cloned());
    let minutes = sizes.between(10, 40);
    // Some bugs need hours.
    let minutes = if sizes.chance(30_000) { minutes * 15 } else { minutes };
    let until = Moment::START + overrides.hours.unwrap_or(Duration::from_secs(60 * minutes));
    let nodes = overrides.nodes.unwrap_or(size);
    let mut setup = Setup { seed, nodes, settings, plant: overrides.plant.clone() };
    let dependent = (generator.dependent_settings)(&mut Rng::new(seed, DEPENDENT_SETTINGS), &setup);
    setup.settings.extend(dependent);

    let opening = generator.opening.iter();
    let step = |(after, action): &(Duration, A)| Step {
        at: Moment::START + *after,
        deed: StepAction::Protocol(action.clone()),
        family: None,
    };
    let mut steps: Vec<_> = opening.map(step).collect();
    let mut families = Vec::new();
    let all = general::<A>();
    for (stream, family) in with_streams(&all, generator.spared, generator.own) {
        let mut rng = Rng::new(seed, stream);
        let on = rng.chance(350_000);
        let busy = rng.between(60, 600);
        if !overrides.is_on(family.name, on) {
            continue;
        }
        families.push(family.name);
        let mut at = Moment::START + PEACE + Duration::from_millis(rng.below(busy * 1_000));
        while at < until {
            let (begun, lasts) = (at, rng.span(family.lasts.0, family.lasts.1));
            if let Some(drawn) = (family.draw)(&mut rng, &setup) {
                let step = Step { at, deed: drawn, family: Some(family.name) };
                at = push_with_undoing(&mut steps, step, lasts, until, &undo);
            }
            at = at.max(begun + lasts) + Duration::from_millis(rng.between(1_000, busy * 2_000));
        }
    }
    steps.sort_by_key(|step| step.at);
    if let Some(faults) = overrides.faults {
        keep_first(&mut steps, faults as usize);
    }
    Plan { heal_at: heal_time(&steps, until), setup, steps, families }
}

/// When the faults end, or after the kit's opening if that takes longer.
fn heal_time<A>(steps: &[Step<A>], faults_end: Moment) -> Moment {
    steps.iter().map(|step| step.at).fold(faults_end, Moment::max)
}

/// The families that a protocol meets, each with its random stream.
fn with_streams<'f, A>(
    general: &'f [Family<A>],
    spared: &'f [&str],
    own: &'f [Family<A>],
) -> impl Iterator<Item = (u64, &'f Family<A>)> {
    let known = |name: &&str| general.iter().any(|family| family.name == *name);
    assert!(spared.iter().all(known), "a family is spared that there is not: {spared:?}");
    let general = (FAMILY..FAMILY_OWN).zip(general).filter(|(_, family)| !spared.contains(&family.name));
    general.chain((FAMILY_OWN..).zip(own))
}

/// Adds a fault, and what undoes it before `until`. Returns the time of the last of these steps.
fn push_with_undoing<A: Clone + PartialEq>(
    steps: &mut Vec<Step<A>>,
    step: Step<A>,
    lasts: Duration,
    until: Moment,
    undo: impl Fn(&A) -> Option<A>,
) -> Moment {
    let mut follows = match &step.deed {
        StepAction::Fault(fault) => fault.undo().map(StepAction::Fault),
        StepAction::Protocol(action) => undo(action).map(StepAction::Protocol),
        StepAction::Look | StepAction::Joined(_) | StepAction::OnLeader(_) => None,
    };
    let mut done = vec![step.deed.clone()];
    let mut at = step.at;
    steps.push(step);
    while let Some(undoing) = follows.take_if(|_| at + lasts < until) {
        at += lasts;
        // What is undone by something new goes on: a rolling restart by the next node.
        if let StepAction::Protocol(action) = &undoing {
            done.push(undoing.clone());
            follows = undo(action).map(StepAction::Protocol).filter(|next| !done.contains(next));
        }
        steps.push(Step { at, deed: undoing, family: None });
    }
    at
}

/// Drops all but the first `faults` faults. Undoings stay: undoing nothing changes nothing.
fn keep_first<A>(steps: &mut Vec<Step<A>>, faults: usize) {
    let mut kept = 0;
    steps.retain(|step| {
        kept += usize::from(step.family.is_some());
        step.family.is_none() || kept <= faults
    });
}

/// The names of the world's own families, in the order of their streams.
#[must_use]
pub fn general_names() -> Vec<&'static str> {
    general::<()>().iter().map(|family| family.name).collect()
}

/// A plan prints as a scenario that does the same.
impl<A: Display> Display for Plan<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "seed {}; nodes {}", self.setup.seed, self.setup.nodes)?;
        for (name, value) in &self.setup.settings {
            writeln!(f, "set {name} {value}")?;
        }
        if let Some(plant) = &self.setup.plant {
            writeln!(f, "plant {plant}")?;
        }
        for step in &self.steps {
            writeln!(f, "at {} {}", Duration(step.at.0), step.deed)?;
        }
        writeln!(f, "at {} heal", Duration(self.heal_at.0))
    }
}
