//! The figures that a page shares with its text report. They are put into words here; the scripts only place them.

use std::collections::BTreeMap;

use serde::Serialize;
use standin_base::time::Duration;

use crate::kit::Kit;
use crate::outcome::Outcome;
use crate::plan::Plan;
use crate::units::{counted, fault_length, measured};
use crate::world::time::Moment;

/// How the text report of a run states its figures.
#[derive(Debug)]
pub struct Reported {
    /// `4 nodes, 5 random faults within 40s of simulated time`, or nothing.
    pub size: String,
    /// Formats the length of an outage or a split brain.
    pub length: fn(Duration) -> String,
    /// Formats the length of a fault.
    pub fault_length: fn(Duration) -> String,
    /// By address, if the report counts in a way of its own. Otherwise all counts from the first answer on.
    pub addresses: BTreeMap<String, ServiceFigures>,
}

impl Reported {
    /// Of a report that formats all lengths alike.
    #[must_use]
    pub fn new(length: fn(Duration) -> String) -> Self {
        Self { size: String::new(), length, fault_length: length, addresses: BTreeMap::new() }
    }

    pub(super) fn of_seed<K: Kit>(kit: &K, plan: &Plan<K::Action>) -> Self {
        let size = plan.size_in_words(kit.cluster_size(&plan.setup));
        Self { size, fault_length, ..Self::new(|length| measured(length.0)) }
    }

    /// A scenario's report is exact to the microsecond.
    pub(super) fn of_scenario(outcome: &Outcome) -> Self {
        let size =
            format!("{}, {} of simulated time", counted(outcome.nodes.into(), "host"), outcome.simulated);
        Self { size, ..Self::new(|length| length.to_string()) }
    }
}

/// The figures of one address or duty.
#[derive(Clone, Debug, Default, Serialize)]
pub struct ServiceFigures {
    /// In order of time.
    pub outages: Vec<Interval>,
    /// In order of time.
    pub split_brains: Vec<Interval>,
    /// Its downtime and split brain in the whole run, if the report has them.
    pub totals: Option<String>,
}

/// An outage or a split brain.
#[derive(Clone, Debug, Serialize)]
pub struct Interval {
    /// Its beginning.
    pub from: Moment,
    /// Its end, or the run's.
    pub to: Moment,
    /// `for 227.8ms`, or `until repaired`.
    pub lasted: String,
}
