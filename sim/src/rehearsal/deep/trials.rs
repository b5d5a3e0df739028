//! Tries the pairs of faults of a row on one cluster, with one seed.

use std::collections::BTreeSet;

use standin_sim_cluster::bursts::stage::{Damage, Injection, Stage};

use super::Subject;
use super::rows::{Label, Row};
use crate::rehearsal::{Cluster, Rehearsal};

/// One first fault of a row, and one of its second faults if it has any.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pair {
    pub(super) first: Label,
    pub(super) second: Option<Label>,
}

impl Pair {
    pub(super) fn all_of(row: &Row) -> Vec<Self> {
        let mut seconds: Vec<_> = row.seconds.iter().cloned().map(Some).collect();
        if seconds.is_empty() {
            seconds.push(None);
        }

        let mut pairs = Vec::new();
        for first in &row.firsts {
            pairs.extend(seconds.iter().map(|second| Self { first: first.clone(), second: second.clone() }));
        }
        pairs
    }

    /// With one more host, "a standby" can have become "the same host".
    fn ends_with(&self, first: &Injection, second: &Injection) -> bool {
        self.second
            .as_ref()
            .is_some_and(|label| *label == Label::after(first, second) || *label == Label::of(second))
    }
}

/// Why pairs are tried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Whether a change withstands the faults as they are reported.
    Screening,
    /// Which pairs harm the unchanged cluster.
    Measuring,
    /// Whether a change withstands what has been measured.
    Confirming,
}

impl Purpose {
    /// Random loss does harm about once in a hundred runs, which would take too many seeds.
    fn fault(self, reported: &Injection) -> Injection {
        match self {
            Self::Screening => reported.clone(),
            Self::Measuring | Self::Confirming => reported.aggravated(),
        }
    }
}

/// What some pairs have done to one cluster with one seed.
pub(super) struct Tried<'p> {
    /// How many addresses it served before the faults.
    pub(super) addresses: usize,
    /// The pairs whose faults have all found a host to strike.
    pub(super) struck: BTreeSet<&'p Pair>,
    pub(super) harmful: BTreeSet<&'p Pair>,
}

impl Tried<'_> {
    pub(super) fn is_harmless(&self, addresses: usize) -> bool {
        self.harmful.is_empty() && self.addresses >= addresses
    }

    /// The first harm rules a change out.
    fn is_decided(&self, purpose: Purpose) -> bool {
        purpose != Purpose::Measuring && !self.harmful.is_empty()
    }
}

/// Tries each pair on all hosts that it fits, and adds the events to `spent`. The error is the message of a crash.
pub(super) fn try_pairs<'p>(
    cluster: &Cluster,
    pairs: &[&'p Pair],
    purpose: Purpose,
    spent: &mut u64,
) -> Result<Tried<'p>, String> {
    let rehearsal = Rehearsal::of(cluster.clone()).map_err(|problems| problems.to_string())?;
    let subject = Subject::new(&rehearsal);
    let calm = subject.calm()?;
    *spent += calm.events();

    let mut tried =
        Tried { addresses: calm.addresses().len(), struck: BTreeSet::new(), harmful: BTreeSet::new() };
    for first in calm.faults() {
        let label = Label::of(&first);
        let begun: Vec<&Pair> = pairs.iter().copied().filter(|pair| pair.first == label).collect();
        if begun.is_empty() {
            continue;
        }

        let fault = purpose.fault(&first);
        let mut stage = subject.with_fault(&calm, &fault, spent)?;
        let mut is_harmed = subject.is_harmed(&calm, &stage, spent)?;
        // If the aggravated fault does harm alone, that is not the harm of a pair.
        if is_harmed && fault != first && begun.iter().any(|pair| pair.second.is_some()) {
            stage = subject.with_fault(&calm, &first, spent)?;
            is_harmed = subject.is_harmed(&calm, &stage, spent)?;
        }
        tried.struck.extend(begun.iter().copied().filter(|pair| pair.second.is_none()));
        if is_harmed {
            tried.harmful.extend(begun);
            if tried.is_decided(purpose) {
                return Ok(tried);
            }
            continue;
        }

        for second in stage.faults() {
            let ended: Vec<&Pair> =
                begun.iter().copied().filter(|pair| pair.ends_with(&first, &second)).collect();
            if ended.is_empty() {
                continue;
            }

            let last = subject.with_fault(&stage, &purpose.fault(&second), spent)?;
            tried.struck.extend(ended.iter().copied());
            if subject.is_harmed(&stage, &last, spent)? {
                tried.harmful.extend(ended);
            }
            if tried.is_decided(purpose) {
                return Ok(tried);
            }
        }
    }
    Ok(tried)
}

impl Subject<'_> {
    /// A stage with one more fault. Adds the events that it took to `spent`.
    fn with_fault(&self, stage: &Stage, fault: &Injection, spent: &mut u64) -> Result<Stage, String> {
        let next = stage.with(fault, self.times.distance)?;
        *spent += next.events() - stage.events();
        Ok(next)
    }

    /// Whether the fault that led from `before` to `after` does any harm. Only an avoidable outage has to be watched for
    /// longer: a split brain counts however it ends.
    fn is_harmed(&self, before: &Stage, after: &Stage, spent: &mut u64) -> Result<bool, String> {
        let distance = self.times.distance;
        let Some(harm) = after.harm(distance)? else { return Ok(false) };
        if !harm.is_avoidable || matches!(harm.damage, Damage::SplitBrain | Damage::BriefSplitBrain) {
            return Ok(true);
        }

        let lasting = self.times.lasting;
        *spent += (after.events() - before.events()) * (lasting.0 - distance.0) / distance.0;
        Ok(after.harm(lasting)?.is_some())
    }
}
