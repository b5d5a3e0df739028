//! Which changes to the cluster prevent the harm of a row, whatever the delays.
//!
//! One run without harm proves little: a change also shifts every delay, and some harm needs a rare coincidence. So each pair of
//! faults first runs on the unchanged cluster with other seeds, until it has done harm [`HARMFUL_RUNS`] times. A remedy must then
//! withstand it with [`MARGIN`] times as many seeds. A change that makes no difference passes that by chance at most once in
//! `(MARGIN + 1) ^ HARMFUL_RUNS` = 64 times, however rare the harm is.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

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
/// The most seeds with which a remedy runs against one pair.
const REMEDY_SEEDS_MAX: u64 = SEEDS_MAX * MARGIN;
/// If those run out, the pair must have struck with so many of them.
const STRIKES_MIN: u64 = HARMFUL_RUNS * MARGIN;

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
    /// With other seeds each pair harms the unchanged cluster so rarely that a change without effect would pass.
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
                result.is_ok_and(|tried| !tried.struck.is_empty() && tried.is_harmless(addresses))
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
        if needed.is_empty() {
            return Err(CutShort::RareHarm);
        }

        // The other pairs tell a remedy from luck. It must still withstand the rare ones, with the most seeds.
        needed.extend(open.into_keys().map(|pair| (pair, REMEDY_SEEDS_MAX)));
        Ok(needed)
    }

    /// Whether a changed cluster withstands each pair with so many other seeds. Only those with which the pair strikes count.
    fn holds(&mut self, changed: &Cluster, seeds_needed: &BTreeMap<&Pair, u64>) -> Result<bool, CutShort> {
        let mut tallies: BTreeMap<&Pair, Tally> = seeds_needed
            .iter()
            .map(|(&pair, &needed)| (pair, Tally { needed, seeds: 0, strikes: 0 }))
            .collect();
        while tallies.values().any(|tally| !tally.next_seeds().is_empty()) {
            if !self.withstands_next_seeds(changed, &mut tallies)? {
                return Ok(false);
            }
        }

        // A change can remove the moment for a pair, as when the first fault now leaves no standby for the second.
        let fewest_strikes = tallies.values().map(|tally| tally.strikes).filter(|strikes| *strikes > 0).min();
        Ok(fewest_strikes.is_some_and(|strikes| strikes >= STRIKES_MIN))
    }

    /// Tries each pair with the seeds that it still lacks, and counts them. It stops at the first harm.
    fn withstands_next_seeds(
        &mut self,
        changed: &Cluster,
        tallies: &mut BTreeMap<&Pair, Tally>,
    ) -> Result<bool, CutShort> {
        self.check_budget()?;

        let mut due: BTreeMap<u64, Vec<&Pair>> = BTreeMap::new();
        for (&pair, tally) in &mut *tallies {
            for number in tally.next_seeds() {
                due.entry(number).or_default().push(pair);
                tally.seeds = number;
            }
        }

        let numbers: Vec<u64> = due.keys().copied().collect();
        let addresses = self.addresses;
        let work = |number: &u64| {
            let cluster = with_other_seed(changed, *number);
            metered(|spent| try_pairs(&cluster, &due[number], Purpose::Confirming, spent))
        };

        let mut holds = true;
        let tried = self.workers.run("pairs: seeds of a remedy", &numbers, work, |_, (result, events)| {
            match result {
                Ok(tried) if tried.is_harmless(addresses) => {
                    for pair in tried.struck {
                        tallies.entry(pair).and_modify(|tally| tally.strikes += 1);
                    }
                }
                _ => holds = false,
            }
            self.spent += events;
            holds && self.spent <= self.allowed
        });
        if holds && tried < numbers.len() { Err(CutShort::Budget) } else { Ok(holds) }
    }

    const fn check_budget(&self) -> Result<(), CutShort> {
        if self.spent < self.allowed { Ok(()) } else { Err(CutShort::Budget) }
    }
}

/// How far a remedy has come against one pair.
struct Tally {
    /// With how many seeds the pair should strike.
    needed: u64,
    /// How many seeds have been tried.
    seeds: u64,
    /// With how many of them the pair has struck.
    strikes: u64,
}

impl Tally {
    /// The numbers of the seeds to try next. There are none for a pair that has been tried and has never struck.
    fn next_seeds(&self) -> Range<u64> {
        let never_strikes = self.seeds > 0 && self.strikes == 0;
        let missing = if never_strikes { 0 } else { self.needed - self.strikes };
        let next = self.seeds + 1;
        next..next + missing.min(REMEDY_SEEDS_MAX - self.seeds)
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
    /// The pairs whose faults have all found a host to strike.
    struck: BTreeSet<&'p Pair>,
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

    let mut tried =
        Tried { addresses: calm.addresses().len(), struck: BTreeSet::new(), harmful: BTreeSet::new() };
    for first in calm.faults() {
        let label = Label::of(&first);
        let begun: Vec<&Pair> = pairs.iter().copied().filter(|pair| pair.first == label).collect();
        if begun.is_empty() {
            continue;
        }

        let fault = purpose.fault(&first);
        let (mut stage, mut harm) = subject.strike(&calm, &fault, spent)?;
        // If the aggravated fault does harm alone, that is not the harm of a pair.
        if harm.is_some() && fault != first && begun.iter().any(|pair| pair.second.is_some()) {
            (stage, harm) = subject.strike(&calm, &first, spent)?;
        }
        tried.struck.extend(begun.iter().copied().filter(|pair| pair.second.is_none()));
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
            tried.struck.extend(ended.iter().copied());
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

    #[test]
    fn seeds_without_a_strike_are_made_up_for_within_a_limit() {
        let next_seeds = |seeds, strikes| Tally { needed: 9, seeds, strikes }.next_seeds();

        assert_eq!(next_seeds(0, 0), 1..10);
        assert_eq!(next_seeds(9, 7), 10..12);
        assert_eq!(next_seeds(REMEDY_SEEDS_MAX - 1, 2).count(), 1);
        assert!(next_seeds(9, 9).is_empty());
        assert!(next_seeds(9, 0).is_empty());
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
