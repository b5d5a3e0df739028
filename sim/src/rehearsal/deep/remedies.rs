//! Which changes to the cluster prevent the harm of a row, whatever the delays.
//!
//! One run without harm proves little: a change also shifts every delay, and some harm needs a rare coincidence. So each pair of
//! faults first runs on the unchanged cluster with other seeds, until it has done harm [`HARMFUL_RUNS`] times. A remedy must then
//! withstand it with [`MARGIN`] times as many seeds. A change that makes no difference passes that by chance at most once in
//! `(MARGIN + 1) ^ HARMFUL_RUNS` = 64 times, however rare the harm is.

use std::collections::{BTreeMap, BTreeSet};

use standin_sim_cluster::ClusterKit;
use standin_sim_cluster::bursts::stage::Injection;

use super::rows::{Label, Row};
use super::{Subject, metered};
use crate::rehearsal::advice::Change;
use crate::rehearsal::progress::Workers;
use crate::rehearsal::{Cluster, Rehearsal};

/// How often each pair must harm the unchanged cluster with other seeds.
const HARMFUL_RUNS: u64 = 3;
/// The most seeds that this may take.
const SEEDS_MAX: u64 = 40;
/// A remedy runs with so many times the seeds that it took.
const MARGIN: u64 = 3;

/// The changes that prevent the harm of a row.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Remedies {
    /// Their descriptions.
    pub(super) confirmed: Vec<String>,
    /// Why there may be more.
    pub(super) cut_short: Option<CutShort>,
}

/// Why a search for remedies has ended early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum CutShort {
    Budget,
    /// With other seeds the unchanged cluster is harmed so rarely that a change without effect would pass.
    RareHarm,
    /// The unchanged cluster has crashed with another seed.
    Crash(String),
}

/// One first fault of a row, and one of its second faults if it has any.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pair {
    first: Label,
    second: Option<Label>,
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

/// The search for the remedies of one cluster's rows, which share a budget.
pub(super) struct Search<'r> {
    cluster: &'r Cluster,
    changes: Vec<(String, Change)>,
    /// How many addresses the cluster serves. A remedy must not serve fewer.
    addresses: usize,
    workers: Workers,
    allowed: u64,
    spent: u64,
}

impl<'r> Search<'r> {
    /// A search that is `allowed` so many events.
    pub(super) fn new(
        rehearsal: &'r Rehearsal<ClusterKit>,
        addresses: usize,
        workers: Workers,
        allowed: u64,
    ) -> Self {
        let changes = rehearsal.changes(None);
        Self { cluster: &rehearsal.cluster, changes, addresses, workers, allowed, spent: 0 }
    }

    /// The changes that prevent the harm of all these pairs.
    pub(super) fn remedies(&mut self, pairs: &[Pair]) -> Remedies {
        let mut confirmed = Vec::new();
        let cut_short = self.find(pairs, &mut confirmed).err();
        Remedies { confirmed, cut_short }
    }

    fn find(&mut self, pairs: &[Pair], confirmed: &mut Vec<String>) -> Result<(), CutShort> {
        let candidates = self.candidates(pairs)?;
        if candidates.is_empty() {
            return Ok(());
        }

        let seeds_needed = self.seeds_needed(pairs)?;
        for (what, change) in candidates {
            if self.holds(&change.cluster, &seeds_needed)? {
                confirmed.push(what);
            }
        }
        Ok(())
    }

    /// The changes that withstand the pairs with the seed of the report.
    fn candidates(&mut self, pairs: &[Pair]) -> Result<Vec<(String, Change)>, CutShort> {
        self.check_budget()?;

        let pairs: Vec<_> = pairs.iter().collect();
        let addresses = self.addresses;
        let work = |(_, change): &(String, Change)| {
            metered(|spent| {
                let result = try_pairs(&change.cluster, &pairs, Purpose::Screening, spent);
                result.is_ok_and(|tried| tried.has_struck && tried.is_harmless(addresses))
            })
        };

        let mut candidates = Vec::new();
        let tried = self.workers.run("pairs: changes", &self.changes, work, |change, (passes, events)| {
            if passes {
                candidates.push(change.clone());
            }
            self.spent += events;
            self.spent <= self.allowed
        });
        if tried < self.changes.len() { Err(CutShort::Budget) } else { Ok(candidates) }
    }

    /// With how many other seeds a remedy must withstand each pair.
    fn seeds_needed<'p>(&mut self, pairs: &'p [Pair]) -> Result<BTreeMap<&'p Pair, u64>, CutShort> {
        let mut open: BTreeMap<&Pair, u64> = pairs.iter().map(|pair| (pair, 0)).collect();
        let mut needed = BTreeMap::new();
        for number in 1..=SEEDS_MAX {
            self.check_budget()?;

            let cluster = with_other_seed(self.cluster, number);
            let open_pairs: Vec<_> = open.keys().copied().collect();
            let tried = try_pairs(&cluster, &open_pairs, Purpose::Measuring, &mut self.spent)
                .map_err(|message| CutShort::Crash(format!("seed {}: {message}", cluster.setup.seed)))?;

            for pair in tried.harmful {
                let harmful_runs = open.entry(pair).or_default();
                *harmful_runs += 1;
                if *harmful_runs == HARMFUL_RUNS {
                    open.remove(pair);
                    needed.insert(pair, number * MARGIN);
                }
            }
            if open.is_empty() {
                return Ok(needed);
            }
        }
        Err(CutShort::RareHarm)
    }

    /// Whether a changed cluster withstands each pair with so many other seeds. It stops at the first harm.
    fn holds(&mut self, changed: &Cluster, seeds_needed: &BTreeMap<&Pair, u64>) -> Result<bool, CutShort> {
        self.check_budget()?;

        let numbers: Vec<u64> = (1..=seeds_needed.values().copied().max().unwrap_or(0)).collect();
        let addresses = self.addresses;
        let work = |number: &u64| {
            let due = seeds_needed.iter().filter(|(_, needed)| **needed >= *number);
            let pairs: Vec<&Pair> = due.map(|(pair, _)| *pair).collect();
            let cluster = with_other_seed(changed, *number);
            metered(|spent| {
                let result = try_pairs(&cluster, &pairs, Purpose::Confirming, spent);
                result.is_ok_and(|tried| tried.is_harmless(addresses))
            })
        };

        let mut holds = true;
        let tried = self.workers.run("pairs: seeds of a remedy", &numbers, work, |_, (passes, events)| {
            holds &= passes;
            self.spent += events;
            holds && self.spent <= self.allowed
        });
        if holds && tried < numbers.len() { Err(CutShort::Budget) } else { Ok(holds) }
    }

    const fn check_budget(&self) -> Result<(), CutShort> {
        if self.spent < self.allowed { Ok(()) } else { Err(CutShort::Budget) }
    }
}

fn with_other_seed(cluster: &Cluster, number: u64) -> Cluster {
    let mut cluster = cluster.clone();
    cluster.setup.seed = cluster.setup.seed.wrapping_add(number);
    cluster
}

/// Why pairs are tried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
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
struct Tried<'p> {
    /// How many addresses it served before the faults.
    addresses: usize,
    /// Whether any of the pairs fits the cluster.
    has_struck: bool,
    harmful: BTreeSet<&'p Pair>,
}

impl Tried<'_> {
    fn is_harmless(&self, addresses: usize) -> bool {
        self.harmful.is_empty() && self.addresses >= addresses
    }

    /// The first harm rules a change out.
    fn is_decided(&self, purpose: Purpose) -> bool {
        purpose != Purpose::Measuring && !self.harmful.is_empty()
    }
}

/// Tries each pair on all hosts that it fits, and adds the events to `spent`. The error is the message of a crash.
fn try_pairs<'p>(
    cluster: &Cluster,
    pairs: &[&'p Pair],
    purpose: Purpose,
    spent: &mut u64,
) -> Result<Tried<'p>, String> {
    let rehearsal = Rehearsal::of(cluster.clone()).map_err(|problems| problems.to_string())?;
    let subject = Subject::new(&rehearsal);
    let calm = subject.calm()?;
    *spent += calm.events();

    let mut tried = Tried { addresses: calm.addresses().len(), has_struck: false, harmful: BTreeSet::new() };
    for first in calm.faults() {
        let label = Label::of(&first);
        let begun: Vec<&Pair> = pairs.iter().copied().filter(|pair| pair.first == label).collect();
        if begun.is_empty() {
            continue;
        }

        let (stage, harm) = subject.strike(&calm, &purpose.fault(&first), spent)?;
        tried.has_struck |= begun.iter().any(|pair| pair.second.is_none());
        if harm.is_some() {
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

            let (_, harm) = subject.strike(&stage, &purpose.fault(&second), spent)?;
            tried.has_struck = true;
            if harm.is_some() {
                tried.harmful.extend(ended);
            }
            if tried.is_decided(purpose) {
                return Ok(tried);
            }
        }
    }
    Ok(tried)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn remedies_on_holder(first: &str, second: &str, jobs: usize, allowed: u64) -> Remedies {
        let file = "protocol cluster\nnodes 2\nset cables 1\nset vips 1\nset checks nginx process\n";
        let (rehearsal, _) = Rehearsal::read(file).unwrap();
        let label = |words: &str| Label { place: "a holder", words: words.to_owned() };
        let pair = Pair { first: label(first), second: Some(label(second)) };

        Search::new(&rehearsal, 1, Workers { jobs, shows_progress: false }, allowed).remedies(&[pair])
    }

    /// Nearly every change withstands one run of this pair.
    #[test]
    fn only_a_third_node_or_a_second_path_remedies_a_rare_split_brain() {
        let remedies = remedies_on_holder("beacons are dropped", "10% of heartbeats are lost", 2, u64::MAX);

        let expected = [
            "a witness: one more node, elsewhere, that only votes",
            "one more node that serves addresses",
            "a second heartbeat path, over a cable of its own",
        ];
        assert_eq!(remedies, Remedies { confirmed: expected.map(str::to_owned).into(), cut_short: None });
    }

    #[test]
    #[ignore = "slow: tries the most seeds"]
    fn slow_harm_that_other_seeds_do_not_repeat_gets_no_remedy() {
        let remedies = remedies_on_holder("disk is full", "beacons are dropped", 2, u64::MAX);

        assert_eq!(remedies, Remedies { confirmed: Vec::new(), cut_short: Some(CutShort::RareHarm) });
    }

    #[test]
    #[ignore = "slow: searches with many budgets"]
    fn slow_remedies_within_a_budget_do_not_depend_on_the_threads() {
        for allowed in [1, 20_000, 80_000, 160_000] {
            let search =
                |jobs| remedies_on_holder("beacons are dropped", "all heartbeats are lost", jobs, allowed);
            assert_eq!(search(1), search(4), "with {allowed} events");
        }
    }
}
