//! Scenarios: a cluster, the faults that strike it at given times, and what must hold, as a few lines of text.
//!
//! A failing seed is shrunk to one, and [`test::scenario`](crate::test::scenario) runs it. [`parse`] reads it, and [`run`] plays it.
//!
//! ```text
//! seed 7; nodes 5                   # all hosts, n0 to n4: servers first, then clients
//! at 1s cut private n0 | n1 n2      # or in one direction: n0 -> n1
//! at 2s mend private n0 | n1 n2
//! at 2500ms power-off all
//! at 3s power-on all
//! at 4s crash n1                    # unlike a power loss, this loses no unsynced data
//! at 5s heal                        # undoes all faults
//! ```
//!
//! Other faults include `restart`, `pause` and `resume`, and `disk-full` and `disk-free`. `scenarios/README.md` in the repository has them all.

#[doc(hidden)]
pub mod command;
#[doc(hidden)]
pub mod files;
pub(crate) mod holders;
#[doc(hidden)]
pub mod json;
#[doc(hidden)]
pub mod judge;
#[doc(hidden)]
pub mod line_diff;
#[doc(hidden, alias = "internal")]
pub mod names;
pub mod parse;
pub(crate) mod parse_action;
#[doc(hidden)]
pub mod parse_fault;
pub(crate) mod report;
pub mod run;
#[doc(hidden, alias = "internal")]
pub mod sentences;
mod series;
#[doc(hidden)]
pub mod snapshot;
mod snapshot_commands;
mod variants;
#[doc(hidden)]
pub mod words;

#[cfg(test)]
mod tests;

use std::fmt;

use standin_base::time::Duration;

use crate::plan::{Setup, Step};
use crate::world::time::Moment;

/// A story: a cluster, what is done to it when, and what must be true.
#[derive(Clone, Debug)]
pub struct Scenario<A, F> {
    /// The first comment of the file.
    pub title: Option<String>,
    /// The cluster.
    pub setup: Setup,
    /// Whether every daemon starts at the beginning.
    pub starts: bool,
    /// Whether a daemon may end by itself, with a status other than 0.
    pub may_exit: bool,
    /// In order of time.
    pub steps: Vec<Step<A>>,
    /// The line of each step in the file, from 1.
    pub lines: Vec<usize>,
    /// In the order of their lines.
    pub expectations: Vec<Expectation<F>>,
    /// When it is over.
    pub end: Moment,
}

/// One `expect`.
#[derive(Clone, Debug)]
pub struct Expectation<F> {
    /// Its line in the file, from 1.
    pub line: usize,
    /// Its words.
    pub text: String,
    /// The expectation belongs to the last of this many steps; to the beginning if there are none.
    pub steps: usize,
    /// The time of that step.
    pub since: Moment,
    /// When the fact has to hold.
    pub when: When,
    /// How long it then has to go on holding, with `within`; zero if once is enough.
    pub lasting: Duration,
    /// Whether the fact must hold, or its contrary.
    pub holds: bool,
    /// The fact.
    pub fact: F,
}

/// When an expected fact has to hold, counted from the step before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// At that moment.
    Now,
    /// At some time up to this.
    Within(Duration),
    /// Not before the first, at some time up to the second.
    Between(Duration, Duration),
    /// All the time up to this.
    Throughout(Duration),
}

impl When {
    /// The time after which nothing can change it any more.
    #[must_use]
    pub const fn deadline(self) -> Duration {
        match self {
            Self::Now => Duration::ZERO,
            Self::Within(span) | Self::Between(_, span) | Self::Throughout(span) => span,
        }
    }
}

/// `after 25s within 30s `, with a blank behind unless it is empty.
impl fmt::Display for When {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Now => Ok(()),
            Self::Within(span) => write!(f, "within {span} "),
            Self::Between(after, within) => write!(f, "after {after} within {within} "),
            Self::Throughout(span) => write!(f, "throughout {span} "),
        }
    }
}

impl<F: fmt::Display> Expectation<F> {
    /// The fact or its contrary: `not leader n1`.
    #[must_use]
    pub fn claim(&self) -> String {
        format!("{}{}", if self.holds { "" } else { "not " }, self.fact)
    }

    /// The last moment it looks at.
    #[must_use]
    pub fn deadline(&self) -> Moment {
        self.since + self.when.deadline() + self.lasting
    }
}
