//! What a protocol supplies for `sim --bursts`, `--pairs` and `--triples`: short runs that it draws, judges and shrinks itself.

use crate::kit::WrongSetting;
use crate::outcome::Verdict;
use crate::plan::Overrides;

/// A protocol's short runs.
#[derive(Clone, Copy, Debug)]
pub struct Bursts {
    /// How many pairs of faults there are. They are numbered from 1.
    pub pairs: u64,
    /// At how many distances in time each can run. The numbers go on with one round for each.
    pub distances: u64,
    /// How many sets of three lasting faults there are. Any so many consecutive numbers have each once.
    pub triples: fn() -> u64,
    /// Runs one. Of the overrides, only the planted bug counts.
    pub run: fn(Series, u64, &Overrides) -> Result<Report, WrongSetting>,
}

/// How a number becomes a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Series {
    /// It is a seed.
    Random,
    /// It counts through the pairs of faults.
    Pairs,
    /// It counts through the sets of three lasting faults, and is the seed of their order.
    Triples,
}

/// The result of one run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The whole run. It fails if the run has.
    pub scenario: String,
    /// The earliest first.
    pub findings: Vec<Shrunk>,
}

impl Report {
    /// The first finding that fails the run.
    #[must_use]
    pub fn failure(&self) -> Option<&Shrunk> {
        self.findings.iter().find(|finding| finding.fails())
    }

    /// Whether the run's only harm is a short delay.
    #[must_use]
    pub fn is_delay(&self) -> bool {
        !self.findings.is_empty() && self.findings.iter().all(|finding| finding.is_delay)
    }
}

/// A finding, with only the faults that it needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shrunk {
    /// What is wrong.
    pub verdict: Verdict,
    /// The names of those faults.
    pub faults: Vec<String>,
    /// A scenario that fails in the same way.
    pub scenario: String,
    /// Why it does not fail its run.
    pub exception: Option<Exception>,
    /// It is a short delay, which is counted and needs no exception.
    pub is_delay: bool,
}

impl Shrunk {
    /// Whether it fails its run.
    #[must_use]
    pub const fn fails(&self) -> bool {
        self.exception.is_none() && !self.is_delay
    }
}

/// A harm that is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Exception {
    /// Whether it is a known defect, which is to be fixed, or else an accepted limit.
    pub is_defect: bool,
    /// Its name.
    pub name: &'static str,
    /// Its description for operators.
    pub sentence: &'static str,
}
