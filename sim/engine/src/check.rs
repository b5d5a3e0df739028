//! Checkers: what must hold while faults rage, and what must come true after healing.

#[doc(hidden, alias = "internal")]
pub mod backlog;

use standin_base::machine::Machine;
use standin_base::text::parse_duration;
use standin_base::time::Duration;

use crate::history::ClientOperation;
use crate::world::ids::HostId;
use crate::world::time::Moment;
use crate::world::{News, World};

/// A promise that was not kept.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Violation {
    /// Which kind of promise.
    pub kind: Kind,
    /// The checker's name; failures are grouped by it.
    pub checker: &'static str,
    /// What happened, with hosts and times.
    pub what: String,
}

/// Safety: something happened that must never. Liveness: something did not happen in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// Must never happen.
    Safety,
    /// Must happen in time.
    Liveness,
}

impl Kind {
    /// Its name in reports.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Safety => "safety",
            Self::Liveness => "liveness",
        }
    }
}

impl Violation {
    /// A broken safety promise.
    #[must_use]
    pub const fn safety(checker: &'static str, what: String) -> Self {
        Self { kind: Kind::Safety, checker, what }
    }

    /// A broken liveness promise.
    #[must_use]
    pub const fn liveness(checker: &'static str, what: String) -> Self {
        Self { kind: Kind::Liveness, checker, what }
    }

    /// Dates a violation that was found later than it happened. Reports, suggested commands and the page go to this time.
    ///
    /// The time becomes part of [`what`](Self::what), so it survives if a caller adds to that text.
    #[must_use]
    pub fn at(mut self, time: Moment) -> Self {
        let end = self.what.find('\n').unwrap_or(self.what.len());
        self.what.insert_str(end, &format!("{DATED}{time}s)"));
        self
    }

    /// The time that was given to [`at`](Self::at).
    #[must_use]
    pub fn time(&self) -> Option<Moment> {
        let (time, _) = self.what.split_once(DATED)?.1.split_once(')')?;
        Some(Moment::START + parse_duration(time).ok()?)
    }
}

/// Precedes the time in the text of a dated violation.
const DATED: &str = " (happened at ";

/// Precedes the name of a "sometimes" assertion among the kinds of an [`Outcome`](crate::outcome::Outcome).
pub(crate) const SOMETIMES: &str = "sometimes: ";

/// A promise's name, as a [`Violation`] has it; the name of its [`Checker`]; and where it is explained, for
/// people.
pub type Promise = (&'static str, &'static str, &'static str);

/// The promise that messages do not multiply.
pub(crate) const ENDLESS_WORK: &str = "endless-work";
/// The promise that a seed repeats.
pub(crate) const DETERMINISM: &str = "determinism";

/// What is promised of every run, whatever its protocol.
#[doc(hidden, alias = "internal")]
pub const OF_EVERY_RUN: &[Promise] = &[
    ("timer-spins", "bounded-work", "docs/simulator/library.md, Rules for a machine"),
    ("bounded-queues", "bounded-work", "docs/simulator/library.md, Rules for a machine"),
    (ENDLESS_WORK, "bounded-work", "docs/simulator/library.md, Rules for a machine"),
    (DETERMINISM, "determinism", "docs/simulator/library.md, Rules for a machine"),
    ("error-notice", "error-notice", "docs/simulator/library.md, Rules for a machine"),
    ("exits", "exits", "scenarios/README.md, Header"),
    ("expect", "expect", "scenarios/README.md, Expectations"),
];

/// One family of promises about machines `M`.
///
/// [`news`](Self::news) comes after every event that is news, [`look`](Self::look) at the time that
/// [`due`](Self::due) asked for, [`end`](Self::end) once. The first error ends the run.
#[expect(unused_variables, reason = "defaults name what they are given")]
pub trait Checker<M: Machine> {
    /// Its name, as reports print it.
    fn name(&self) -> &'static str;

    /// What must hold, in a sentence for `sim --checks list`.
    fn promise(&self) -> &'static str {
        ""
    }

    /// Something happened.
    ///
    /// # Errors
    /// The promise that broke.
    fn news(&mut self, world: &World<M>, news: &News<M>) -> Result<(), Violation>;

    /// A fault or an action was carried out; its [`news`](Self::news), if it makes any, comes next.
    fn stepped(&mut self, world: &World<M>) {}

    /// When the checker wants to look by itself.
    fn due(&self) -> Option<Moment> {
        None
    }

    /// The time that the checker asked for has come.
    ///
    /// # Errors
    /// The promise that broke.
    fn look(&mut self, world: &World<M>) -> Result<(), Violation> {
        Ok(())
    }

    /// The run is over; every fault was healed long enough ago, if `settled`.
    ///
    /// # Errors
    /// The promise that broke.
    fn end(&mut self, world: &World<M>, settled: bool) -> Result<(), Violation> {
        Ok(())
    }

    /// How many single promises the checker has looked at.
    fn looked(&self) -> u64 {
        0
    }

    /// The documented exceptions that have excused a split brain in this run, each as a clause for reports.
    fn exceptions(&self) -> Vec<&'static str> {
        Vec::new()
    }

    /// The [assumptions](crate::kit::Kit::ASSUMPTIONS) that this run has broken, by their clauses. They include all
    /// [`exceptions`](Self::exceptions).
    fn broken_assumptions(&self) -> Vec<&'static str> {
        Vec::new()
    }

    /// For each main invariant: its name, for how long it was checked, and for how long it applied.
    fn coverage(&self) -> Vec<(&'static str, Duration, Duration)> {
        Vec::new()
    }

    /// Figures worth telling, as (what, samples in microseconds).
    fn figures(&self) -> Vec<(&'static str, Vec<u64>)> {
        Vec::new()
    }

    /// "Sometimes" assertions: situations that some seeds should reach, and whether this run has. A campaign counts the
    /// seeds that reach each.
    fn sometimes(&self) -> Vec<(&'static str, bool)> {
        Vec::new()
    }

    /// The client operations for the page to draw, from a [history](crate::history).
    fn operations(&self) -> Vec<ClientOperation> {
        Vec::new()
    }
}

/// What every machine owes its driver: it does not spin, and its queues stay bounded.
#[derive(Debug, Default)]
pub struct BoundedWork {
    looked: u64,
}

/// Inputs that may wait for a process that does not take them.
const WAITING_MAX: usize = 1 << 16;
/// Links a process may hold for each host there is.
const LINKS_PER_HOST_MAX: usize = 32;

impl<M: Machine> Checker<M> for BoundedWork {
    fn name(&self) -> &'static str {
        "bounded-work"
    }

    fn promise(&self) -> &'static str {
        "No daemon spins, and no queue grows without limit."
    }

    fn news(&mut self, world: &World<M>, news: &News<M>) -> Result<(), Violation> {
        self.looked += 1;
        match news {
            News::Spins(host, next) => {
                let what = format!("{host}'s timer `{}` stays due at {} after its wake", next.why, next.at);
                Err(Violation::safety("timer-spins", what))
            }
            News::Changed => world.members().try_for_each(|host| bounded(world, host)),
            News::Notice(..) | News::Started(_) | News::Exited(..) | News::Meddled(..) => Ok(()),
        }
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}

fn bounded<M: Machine>(world: &World<M>, host: HostId) -> Result<(), Violation> {
    let Some(process) = &world.host(host).process else { return Ok(()) };
    let links_max = LINKS_PER_HOST_MAX * world.host_count();
    let (waiting, held) = (process.waiting(), process.links_held());
    let unbounded = |what| Err(Violation::safety("bounded-queues", what));
    if waiting > WAITING_MAX {
        return unbounded(format!("{waiting} inputs wait for {host}"));
    }
    // Operators and clients may stay for as long as they like.
    if held > links_max && held > links_max + world.scripted_connections_open() {
        return unbounded(format!("{host} holds {held} links, more than {links_max}"));
    }
    Ok(())
}
