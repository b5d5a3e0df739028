//! Which changes to the cluster prevent the harm of a row, whatever the delays.
//!
//! One run without harm proves little: a change also shifts every delay, and some harm needs a rare coincidence. So each pair of
//! faults first runs on the unchanged cluster with other seeds, until it has done harm [`HARMFUL_RUNS`] times. A remedy must then
//! withstand it with [`MARGIN`] times as many seeds. A change that makes no difference passes that by chance at most once in
//! `(MARGIN + 1) ^ HARMFUL_RUNS` = 64 times, however rare the harm is.
//!
//! The rows share one budget, and take short turns. The next turn goes to the row that has spent least, among those without a
//! remedy if there are any. So an expensive row cannot starve a cheap one, and no row gets a second remedy while another lacks its first.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use standin_sim_cluster::ClusterKit;

use super::metered;
use super::trials::{Pair, Purpose, try_pairs};
use crate::rehearsal::advice::{Change, is_about_checks};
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
/// A row tries at most so many seeds of a remedy in one turn.
const SEEDS_PER_TURN: u64 = HARMFUL_RUNS * MARGIN;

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

/// What a remedy has to prevent.
#[derive(Clone, Debug)]
pub(super) struct Goal {
    pub(super) pairs: Vec<Pair>,
    /// Whether a service or a check fails in every pair. Otherwise no change to the checks can prevent them all.
    pub(super) involves_checks: bool,
}

/// The search for the remedies of one cluster's rows, which share a budget.
pub(super) struct Search<'r> {
    rehearsal: &'r Rehearsal<ClusterKit>,
    /// How many addresses the cluster serves. A remedy must not serve fewer.
    addresses: usize,
    workers: Workers,
    allowed: u64,
    spent: u64,
}

impl<'r> Search<'r> {
    /// A search that is `allowed` so many events.
    pub(super) const fn new(
        rehearsal: &'r Rehearsal<ClusterKit>,
        addresses: usize,
        workers: Workers,
        allowed: u64,
    ) -> Self {
        Self { rehearsal, addresses, workers, allowed, spent: 0 }
    }

    /// The remedies for each goal.
    pub(super) fn remedies(&mut self, goals: &[Goal]) -> Vec<Remedies> {
        let changes = self.rehearsal.changes(None);
        let mut rows: Vec<_> = goals.iter().map(|goal| RowSearch::new(goal, &changes)).collect();

        while let Some(row) = rows
            .iter_mut()
            .filter(|row| row.is_open())
            .min_by_key(|row| (!row.remedies.confirmed.is_empty(), row.spent))
        {
            let before = self.spent;
            row.remedies.cut_short = self.take_turn(row).err();
            row.spent += self.spent - before;
        }
        rows.into_iter().map(|row| row.remedies).collect()
    }

    fn take_turn(&mut self, row: &mut RowSearch<'_>) -> Result<(), CutShort> {
        if self.spent >= self.allowed {
            return Err(CutShort::Budget);
        }

        match &mut row.phase {
            Phase::Screening => {
                row.candidates = self.screen(row.pairs, row.candidates.make_contiguous())?;
                row.phase = Phase::Measuring(Baseline::new(row.pairs));
            }
            Phase::Measuring(baseline) => {
                self.measure_next_seed(baseline)?;
                if baseline.is_complete() {
                    row.phase = Phase::Confirming(baseline.tallies()?);
                }
            }
            Phase::Confirming(tallies) => {
                let (what, change) = row.candidates[0];
                let withstands = self.withstands_next_seeds(&change.cluster, tallies)?;
                if withstands && tallies.values().any(|tally| !tally.next_seeds().is_empty()) {
                    return Ok(());
                }

                if withstands && have_struck_enough(tallies) {
                    row.remedies.confirmed.push(what.clone());
                }
                row.candidates.pop_front();
                for tally in tallies.values_mut() {
                    *tally = Tally::new(tally.needed);
                }
            }
        }
        Ok(())
    }

    /// The changes that withstand the pairs with the seed of the report.
    fn screen<'c>(
        &mut self,
        pairs: &[Pair],
        changes: &[Candidate<'c>],
    ) -> Result<VecDeque<Candidate<'c>>, CutShort> {
        let pairs: Vec<_> = pairs.iter().collect();
        let addresses = self.addresses;
        let work = |candidate: &Candidate<'c>| {
            let (_, change) = *candidate;
            metered(|spent| {
                let result = try_pairs(&change.cluster, &pairs, Purpose::Screening, spent);
                result.is_ok_and(|tried| !tried.struck.is_empty() && tried.is_harmless(addresses))
            })
        };

        let mut passed = VecDeque::new();
        let tried = self.workers.run("pairs: changes", changes, work, |candidate, (passes, events)| {
            if passes {
                passed.push_back(*candidate);
            }
            self.spent += events;
            self.spent <= self.allowed
        });
        if tried < changes.len() { Err(CutShort::Budget) } else { Ok(passed) }
    }

    /// Runs the unchanged cluster with one more seed, against the pairs that have not yet harmed it often enough.
    fn measure_next_seed(&mut self, baseline: &mut Baseline<'_>) -> Result<(), CutShort> {
        baseline.seeds += 1;
        let cluster = with_other_seed(&self.rehearsal.cluster, baseline.seeds);
        let open: Vec<_> = baseline.open.keys().copied().collect();
        let tried = try_pairs(&cluster, &open, Purpose::Measuring, &mut self.spent)
            .map_err(|message| CutShort::Crash(format!("seed {}: {message}", cluster.setup.seed)))?;

        for pair in tried.harmful {
            let harmful_runs = baseline.open.entry(pair).or_default();
            *harmful_runs += 1;
            if *harmful_runs == HARMFUL_RUNS {
                baseline.open.remove(pair);
                baseline.needed.insert(pair, baseline.seeds * MARGIN);
            }
        }
        Ok(())
    }

    /// Tries each pair with its next seeds, and counts them. It stops at the first harm.
    fn withstands_next_seeds(
        &mut self,
        changed: &Cluster,
        tallies: &mut BTreeMap<&Pair, Tally>,
    ) -> Result<bool, CutShort> {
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
}

/// A change, after its description.
type Candidate<'c> = &'c (String, Change);

/// How far the search has come for one row.
struct RowSearch<'g> {
    pairs: &'g [Pair],
    /// The changes that are neither confirmed nor ruled out.
    candidates: VecDeque<Candidate<'g>>,
    phase: Phase<'g>,
    remedies: Remedies,
    spent: u64,
}

impl<'g> RowSearch<'g> {
    fn new(goal: &'g Goal, changes: &'g [(String, Change)]) -> Self {
        let candidates =
            changes.iter().filter(|(_, change)| goal.involves_checks || !is_about_checks(change.against));
        Self {
            pairs: &goal.pairs,
            candidates: candidates.collect(),
            phase: Phase::Screening,
            remedies: Remedies::default(),
            spent: 0,
        }
    }

    fn is_open(&self) -> bool {
        !self.candidates.is_empty() && self.remedies.cut_short.is_none()
    }
}

/// What a row does in its next turn.
enum Phase<'p> {
    /// It tries all candidates with the seed of the report.
    Screening,
    /// It tries the unchanged cluster with another seed. All candidates share these runs.
    Measuring(Baseline<'p>),
    /// It tries its first candidate with other seeds.
    Confirming(BTreeMap<&'p Pair, Tally>),
}

/// How often the pairs harm the unchanged cluster.
struct Baseline<'p> {
    /// How many other seeds have been tried.
    seeds: u64,
    /// The harmful runs of the pairs that have too few.
    open: BTreeMap<&'p Pair, u64>,
    /// With how many seeds a remedy must withstand each other pair.
    needed: BTreeMap<&'p Pair, u64>,
}

impl<'p> Baseline<'p> {
    fn new(pairs: &'p [Pair]) -> Self {
        Self { seeds: 0, open: pairs.iter().map(|pair| (pair, 0)).collect(), needed: BTreeMap::new() }
    }

    fn is_complete(&self) -> bool {
        self.open.is_empty() || self.seeds == SEEDS_MAX
    }

    /// What a remedy has to withstand.
    fn tallies(&self) -> Result<BTreeMap<&'p Pair, Tally>, CutShort> {
        if self.needed.is_empty() {
            return Err(CutShort::RareHarm);
        }

        let frequent = self.needed.iter().map(|(&pair, &needed)| (pair, Tally::new(needed)));
        // Those tell a remedy from luck. It must still withstand the rare pairs, with the most seeds.
        let rare = self.open.keys().map(|&pair| (pair, Tally::new(REMEDY_SEEDS_MAX)));
        Ok(frequent.chain(rare).collect())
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
    const fn new(needed: u64) -> Self {
        Self { needed, seeds: 0, strikes: 0 }
    }

    /// The numbers of the seeds for the next turn. There are none for a pair that has had its seeds and has never struck.
    fn next_seeds(&self) -> Range<u64> {
        let never_strikes = self.seeds >= self.needed && self.strikes == 0;
        let missing = if never_strikes { 0 } else { self.needed - self.strikes };
        let next = self.seeds + 1;
        next..next + missing.min(SEEDS_PER_TURN).min(REMEDY_SEEDS_MAX - self.seeds)
    }
}

/// A change can remove the moment for a pair, as when the first fault now leaves no standby for the second. Such a pair is exempt.
fn have_struck_enough(tallies: &BTreeMap<&Pair, Tally>) -> bool {
    let fewest_strikes = tallies.values().map(|tally| tally.strikes).filter(|strikes| *strikes > 0).min();
    fewest_strikes.is_some_and(|strikes| strikes >= STRIKES_MIN)
}

fn with_other_seed(cluster: &Cluster, number: u64) -> Cluster {
    let mut cluster = cluster.clone();
    cluster.setup.seed = cluster.setup.seed.wrapping_add(number);
    cluster
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rehearsal::deep::rows::Label;

    const WITNESS: &str = "a witness: one more node, elsewhere, that only votes";

    fn two_hosts() -> Rehearsal<ClusterKit> {
        let file = "protocol cluster\nnodes 2\nset cables 1\nset vips 1\nset checks nginx process\n";
        Rehearsal::read(file).unwrap().0
    }

    /// It lets every change compete.
    fn on_holder(first: &str, second: &str) -> Goal {
        let label = |words: &str| Label { place: "a holder", words: words.to_owned() };
        Goal { pairs: vec![Pair { first: label(first), second: Some(label(second)) }], involves_checks: true }
    }

    fn remedies_on_holder(first: &str, second: &str, jobs: usize, allowed: u64) -> Remedies {
        let workers = Workers { jobs, shows_progress: false };
        Search::new(&two_hosts(), 1, workers, allowed).remedies(&[on_holder(first, second)]).remove(0)
    }

    #[test]
    fn changes_to_checks_are_tried_only_if_checks_are_involved() {
        let changes = two_hosts().changes(None);
        let has_check_change = |involves_checks| {
            let goal = Goal { pairs: Vec::new(), involves_checks };
            RowSearch::new(&goal, &changes)
                .candidates
                .iter()
                .any(|(what, _)| what.ends_with("in check nginx"))
        };

        assert!(has_check_change(true));
        assert!(!has_check_change(false));
    }

    #[test]
    fn a_pair_that_has_not_struck_yet_gets_all_its_seeds_in_short_turns() {
        let next_seeds = |seeds| Tally { needed: 18, seeds, strikes: 0 }.next_seeds();

        assert_eq!(next_seeds(0), 1..10);
        assert_eq!(next_seeds(9), 10..19);
        assert!(next_seeds(18).is_empty());
    }

    #[test]
    #[ignore = "slow: searches for four rows"]
    fn slow_the_last_row_gets_a_remedy_from_a_budget_that_the_first_two_could_use_up() {
        let rehearsal = two_hosts();
        let workers = Workers { jobs: 2, shows_progress: false };
        let goals = vec![on_holder("beacons are dropped", "all heartbeats are lost"); 3];
        let mut alone = Search::new(&rehearsal, 1, workers, u64::MAX);
        alone.remedies(&goals[..1]);

        let all = Search::new(&rehearsal, 1, workers, 2 * alone.spent).remedies(&goals);

        for remedies in &all {
            assert_eq!(remedies.confirmed.first().map(String::as_str), Some(WITNESS), "{all:?}");
        }
        assert!(all.iter().any(|remedies| remedies.cut_short == Some(CutShort::Budget)), "{all:?}");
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
            WITNESS,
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
