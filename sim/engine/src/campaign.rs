//! Many seeds: runs each, and adds up the results.
//!
//! Nothing here starts a thread. Seeds that ran side by side are added in the order of their numbers
//! ([`ReorderBuffer`]), so that a campaign's result does not depend on the number of threads.

mod addresses;
pub(crate) mod doubts;

use std::collections::BTreeMap;
use std::hash::Hasher;

use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;
use standin_base::time::Duration;

pub use self::addresses::{Addresses, Worst};
use crate::check::{DETERMINISM, SOMETIMES, Violation};
use crate::explanation::Evidence;
use crate::kit::{Kit, WrongSetting};
use crate::outcome::{Outcome, Verdict};
use crate::plan::aim::Aim;
use crate::plan::{Generator, Overrides, Plan, Setup, dense, episodes, expand, minority};
use crate::run::{Run, play, play_aimed, play_with_evidence};
use crate::trace::diff::first_difference;
use crate::world::Counts;
use crate::world::time::Moment;

/// The plan of a seed, and the kit that runs it. A dense seed with aimed faults is run once to find their moments.
///
/// # Errors
/// What is wrong with a setting.
pub fn prepare<K: Kit>(seed: u64, overrides: &Overrides) -> Result<(K, Plan<K::Action>), WrongSetting> {
    let (kit, mut plan, aims) = draw::<K>(seed, overrides)?;
    if !aims.is_empty() {
        play_aimed(Run::new(K::new(&plan.setup)?, &plan.setup, false), &mut plan, aims);
    }
    Ok((kit, plan))
}

/// What a seed draws without running: its kit, its plan, and the faults that wait for their moment.
pub(crate) type Drawn<K> = (K, Plan<<K as Kit>::Action>, Vec<Aim>);

fn draw<K: Kit>(seed: u64, overrides: &Overrides) -> Result<Drawn<K>, WrongSetting> {
    draw_as::<K>(seed, overrides, overrides.dense || K::ALWAYS_DENSE && !overrides.sparse)
}

/// Draws a dense or a sparse seed, whichever the kit runs by default.
#[doc(hidden, alias = "internal")]
pub fn draw_as<K: Kit>(seed: u64, overrides: &Overrides, is_dense: bool) -> Result<Drawn<K>, WrongSetting> {
    let mut overrides =
        if is_dense { episodes::with_cluster::<K>(seed, overrides) } else { overrides.clone() };
    overrides.nodes = overrides.nodes.map(|nodes| nodes + K::CLIENTS);
    let overrides = &overrides;
    // The setup comes first and alone, because only a kit made for it knows how to undo its actions.
    let calm = Overrides { families: Some(Vec::new()), ..overrides.clone() };
    let mut generator = Generator {
        sizes: K::SIZES,
        settings: K::draw_settings,
        later_settings: K::draw_later_settings,
        dependent_settings: K::draw_dependent_settings,
        tuning: K::TUNING,
        spared: K::SPARED,
        own: &[],
        opening: Vec::new(),
    };
    let setup = expand::<K::Action>(seed, &calm, &generator, |_| None).setup;
    let kit = K::new(&setup)?;
    if is_dense {
        // Faults are drawn for a cluster without its clients.
        let servers = Setup { nodes: setup.nodes - K::CLIENTS, ..setup };
        let (mut plan, aims) = match kit.failover_time() {
            Some(failover) => episodes::expand(&kit, servers, overrides, failover),
            None => dense::expand(&kit, servers, overrides),
        };
        plan.setup.nodes += K::CLIENTS;
        minority::append::<K>(&mut plan, overrides);
        return Ok((kit, plan, aims));
    }
    (generator.own, generator.opening) = (K::families(), kit.opening());
    let plan = expand(seed, overrides, &generator, |action| kit.undo(action));
    Ok((kit, plan, Vec::new()))
}

/// Runs a plan, drawn or written.
///
/// # Errors
/// What is wrong with a setting.
pub fn run_plan<K: Kit>(plan: &Plan<K::Action>, keep_trace: bool) -> Result<Outcome, WrongSetting> {
    Ok(play(K::new(&plan.setup)?, plan, keep_trace))
}

/// Runs one seed.
///
/// # Errors
/// What is wrong with a setting.
pub fn run_seed<K: Kit>(seed: u64, overrides: &Overrides, keep_trace: bool) -> Result<Outcome, WrongSetting> {
    let (kit, mut plan, aims) = draw::<K>(seed, overrides)?;
    Ok(play_aimed(Run::new(kit, &plan.setup, keep_trace), &mut plan, aims))
}

/// Runs one seed of a campaign.
pub(crate) fn examine<K: Kit>(seed: u64, overrides: &Overrides) -> Result<(Outcome, Evidence), WrongSetting> {
    let (kit, mut plan, aims) = draw::<K>(seed, overrides)?;
    Ok(play_with_evidence(Run::new(kit, &plan.setup, false), &mut plan, aims))
}

/// [`examine`], where a second run that differs is a failure.
pub(crate) fn examine_twice<K: Kit>(
    seed: u64,
    overrides: &Overrides,
) -> Result<(Outcome, Evidence), WrongSetting> {
    let (kit, mut plan) = prepare::<K>(seed, overrides)?;
    let (first, evidence) = play_with_evidence(Run::new(kit, &plan.setup, true), &mut plan, Vec::new());
    let outcome = repeat::<K>(&plan, first)?.unwrap_or_else(Difference::into_outcome);
    Ok((Outcome { lines: Vec::new(), ..outcome }, evidence))
}

/// Two runs of one seed that were not the same.
#[derive(Clone, Debug)]
pub struct Difference {
    /// The outcome of the first run.
    pub first: Box<Outcome>,
    /// Where the second run parts from the first.
    pub what: String,
}

impl Difference {
    /// The first run's outcome, failed for not repeating: a promise like any other.
    #[must_use]
    pub fn into_outcome(self) -> Outcome {
        let verdict = Verdict::Broken(Violation::safety(DETERMINISM, self.what));
        Outcome { verdict, ..*self.first }
    }
}

/// Runs one seed twice and compares all that was traced.
///
/// # Errors
/// What is wrong with a setting; inside, where the two runs part.
pub fn check_determinism<K: Kit>(
    seed: u64,
    overrides: &Overrides,
) -> Result<Result<Outcome, Difference>, WrongSetting> {
    let (_, plan) = prepare::<K>(seed, overrides)?;
    check_plan::<K>(&plan)
}

/// Runs a plan twice and compares all that was traced.
///
/// # Errors
/// As [`check_determinism`].
pub fn check_plan<K: Kit>(plan: &Plan<K::Action>) -> Result<Result<Outcome, Difference>, WrongSetting> {
    repeat::<K>(plan, run_plan::<K>(plan, true)?)
}

/// Runs a plan again, and compares that with its `first` run.
fn repeat<K: Kit>(
    plan: &Plan<K::Action>,
    first: Outcome,
) -> Result<Result<Outcome, Difference>, WrongSetting> {
    let second = run_plan::<K>(plan, true)?;
    let what = first_difference(&first.lines, &second.lines).or_else(|| {
        let [one, other] = [&first, &second].map(|run| run.verdict.signature());
        let hashes = format!("hash {:016x} and {:016x}", first.hash, second.hash);
        (first.hash != second.hash || first.verdict != second.verdict)
            .then(|| format!("the traces read the same, but {hashes}; the runs ended `{one}` and `{other}`"))
    });
    Ok(match what {
        None => Ok(first),
        Some(what) => Err(Difference { first: Box::new(first), what }),
    })
}

/// [`check_plan`], where two runs that differ are a failure like any other.
pub(crate) fn run_twice<K: Kit>(plan: &Plan<K::Action>) -> Result<Outcome, WrongSetting> {
    Ok(check_plan::<K>(plan)?.unwrap_or_else(Difference::into_outcome))
}

/// Brings what was finished in any order back into the order it was begun.
#[derive(Clone, Debug)]
pub struct ReorderBuffer<T> {
    next: u64,
    waiting: BTreeMap<u64, T>,
}

impl<T> ReorderBuffer<T> {
    /// Nothing finished; the first is number 0.
    #[must_use]
    pub const fn new() -> Self {
        Self { next: 0, waiting: BTreeMap::new() }
    }

    /// The item numbered `place` is finished.
    pub fn put(&mut self, place: u64, item: T) {
        self.waiting.insert(place, item);
    }

    /// The next item in order, if it is finished.
    pub fn take(&mut self) -> Option<T> {
        let item = self.waiting.remove(&self.next)?;
        self.next += 1;
        Some(item)
    }
}

impl<T> Default for ReorderBuffer<T> {
    fn default() -> Self {
        Self::new()
    }
}

/// A seed that failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// The seed.
    pub seed: u64,
    /// How many hosts ran a daemon.
    pub nodes: u32,
    /// What failures are grouped by.
    pub signature: String,
    /// What happened.
    pub what: String,
    /// Its run's exit status.
    pub status: u8,
    /// When in its run.
    #[serde(rename = "failed_at_us")]
    pub failed_at: Option<Moment>,
    /// What was expected, in the words of the checker that found it broken; nothing after a crash.
    pub promise: String,
}

/// Failures of the same signature together, in the order of their first seeds.
#[must_use]
pub fn failure_groups<'a>(failures: impl IntoIterator<Item = &'a Failure>) -> Vec<Group<'a>> {
    let mut places: BTreeMap<&str, usize> = BTreeMap::new();
    let mut groups: Vec<Group<'_>> = Vec::new();
    for failure in failures {
        let place = *places.entry(&failure.signature).or_insert(groups.len());
        if place == groups.len() {
            groups.push(Group { first: failure, seeds: Vec::new() });
        }
        groups[place].seeds.push(failure.seed);
    }
    groups
}

/// One hash over the seeds and the trace hashes of runs, in order.
#[derive(Clone, Debug, Default)]
pub struct CampaignHash(SipHasher13);

impl CampaignHash {
    /// Adds a run.
    pub fn add(&mut self, seed: u64, trace_hash: u64) {
        self.0.write_u64(seed.to_le());
        self.0.write_u64(trace_hash.to_le());
    }

    /// Of all runs so far.
    #[must_use]
    pub fn get(&self) -> u64 {
        self.0.finish()
    }
}

/// The failures of one signature.
#[derive(Clone, Debug)]
pub struct Group<'a> {
    /// The first failure.
    pub first: &'a Failure,
    /// Their seeds, in the order they ran.
    pub seeds: Vec<u64>,
}

/// The results of all runs so far.
#[derive(Clone, Debug, Default)]
pub struct Totals {
    /// How many runs.
    pub runs: u64,
    /// Simulated time of all.
    pub simulated: Duration,
    /// Events and bytes of all; the most that waited in any.
    pub counts: Counts,
    /// Lines the traces have or would have.
    pub notices: u64,
    /// Faults by family.
    pub faults: BTreeMap<String, u64>,
    /// How often each kind was noticed, in the protocol's order.
    pub kinds: Vec<(&'static str, u64)>,
    /// How often each checker looked, in the order they were asked.
    pub checks: Vec<(&'static str, u64)>,
    /// Samples of what was measured, in microseconds.
    pub figures: BTreeMap<&'static str, Vec<u64>>,
    /// What clients saw of the public addresses.
    pub addresses: Addresses,
    /// Every failure, in the order of the runs.
    pub failures: Vec<Failure>,
    hash: CampaignHash,
}

impl Totals {
    /// Nothing so far.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a run's outcome. The order matters: seeds in order.
    pub fn add(&mut self, outcome: Outcome) {
        self.runs += 1;
        self.simulated = self.simulated + outcome.simulated;
        self.notices += outcome.notices;
        self.hash.add(outcome.seed, outcome.hash);
        add_counts(&mut self.counts, outcome.counts);
        add_up(&mut self.faults, outcome.faults);
        add_named(&mut self.kinds, &outcome.kinds);
        add_named(&mut self.checks, &outcome.checks);
        for (what, samples) in outcome.figures {
            self.figures.entry(what).or_default().extend(samples);
        }
        for address in &outcome.addresses {
            self.addresses.add(outcome.seed, address);
        }
        let verdict = outcome.verdict;
        if verdict != Verdict::Passed {
            self.failures.push(Failure {
                seed: outcome.seed,
                nodes: outcome.nodes,
                signature: verdict.signature(),
                what: verdict.what().to_owned(),
                status: verdict.exit_status(),
                failed_at: outcome.failed_at,
                promise: outcome.promise.to_owned(),
            });
        }
    }

    /// One hash over the seeds and the trace hashes of all runs.
    #[must_use]
    pub fn hash(&self) -> u64 {
        self.hash.get()
    }

    /// How many runs kept every promise.
    #[must_use]
    pub const fn passed(&self) -> u64 {
        self.runs - self.failures.len() as u64
    }

    /// Kinds of notices that no run has shown.
    #[must_use]
    pub fn never_noticed(&self) -> Vec<&'static str> {
        self.kinds.iter().filter(|(_, times)| *times == 0).map(|(kind, _)| *kind).collect()
    }

    /// The ["sometimes" assertions](crate::check::Checker::sometimes) that no run has reached.
    #[must_use]
    pub fn never_reached(&self) -> Vec<&'static str> {
        self.never_noticed().into_iter().filter_map(|kind| kind.strip_prefix(SOMETIMES)).collect()
    }

    /// Failures of the same signature together, in the order of their first seeds.
    #[must_use]
    pub fn groups(&self) -> Vec<Group<'_>> {
        failure_groups(&self.failures)
    }

    /// The campaign's exit status: 3 if a machine crashed, else 1 if a safety promise broke,
    /// else 2 if a liveness promise did, else 0.
    #[must_use]
    pub fn exit_status(&self) -> u8 {
        worst_status(self.failures.iter().map(|failure| failure.status))
    }
}

/// The worst of exit statuses: 3, then 1, then 2, then 0.
pub(crate) fn worst_status(statuses: impl Iterator<Item = u8>) -> u8 {
    statuses.max_by_key(|status| [0, 2, 1, 3][usize::from(*status).min(3)]).unwrap_or_default()
}

/// Adds what a run, or several, counted.
pub(crate) fn add_counts(all: &mut Counts, more: Counts) {
    for (sum, more) in [
        (&mut all.events, more.events),
        (&mut all.wakes, more.wakes),
        (&mut all.segments, more.segments),
        (&mut all.bytes, more.bytes),
    ] {
        *sum = sum.saturating_add(more);
    }
    all.waiting_max = all.waiting_max.max(more.waiting_max);
    all.connections_max = all.connections_max.max(more.connections_max);
}

/// Adds to the sums under their keys.
pub(crate) fn add_up<K: Ord>(all: &mut BTreeMap<K, u64>, more: impl IntoIterator<Item = (K, u64)>) {
    for (key, times) in more {
        let sum = all.entry(key).or_default();
        *sum = sum.saturating_add(times);
    }
}

fn add_named(all: &mut Vec<(&'static str, u64)>, one: &[(&'static str, u64)]) {
    for &(name, times) in one {
        match all.iter_mut().find(|(known, _)| *known == name) {
            Some((_, sum)) => *sum += times,
            None => all.push((name, times)),
        }
    }
}

/// Minimum, median, 99th percentile and maximum of samples, in their own unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Percentiles {
    /// How many.
    pub n: u64,
    /// The least.
    pub min: u64,
    /// Half of them are no more than this.
    pub median: u64,
    /// 99 of 100 are no more than this.
    pub p99: u64,
    /// The most.
    pub max: u64,
}

impl Percentiles {
    /// Of these samples, by nearest rank; nothing of none.
    #[must_use]
    pub fn of(samples: &[u64]) -> Option<Self> {
        let mut sorted = samples.to_vec();
        sorted.sort_unstable();
        let rank = |percent: usize| sorted[(sorted.len() * percent).div_ceil(100) - 1];
        let (&min, &max) = (sorted.first()?, sorted.last()?);
        Some(Self { n: sorted.len() as u64, min, median: rank(50), p99: rank(99), max })
    }

    /// Of samples and how often each was taken.
    pub(crate) fn of_counted(samples: &BTreeMap<u64, u64>) -> Option<Self> {
        let n = samples.values().fold(0_u64, |sum, times| sum.saturating_add(*times));
        let rank = |percent: u128| {
            let (rank, mut below) = ((u128::from(n) * percent).div_ceil(100), 0);
            samples.iter().find_map(|(&sample, &times)| {
                below += u128::from(times);
                (below >= rank).then_some(sample)
            })
        };
        let ((&min, _), (&max, _)) = (samples.first_key_value()?, samples.last_key_value()?);
        Some(Self { n, min, median: rank(50)?, p99: rank(99)?, max })
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;
    use crate::plan::StepAction;
    use crate::test_protocol::TickerKit;
    use crate::world::fault::{AddressRef, Fault, Target};
    use crate::world::ids::Net;
    use crate::world::time::Moment;

    fn overrides(plant: Option<&str>) -> Overrides {
        let hours = Some(Duration::from_secs(600));
        Overrides { hours, plant: plant.map(str::to_owned), ..Overrides::default() }
    }

    fn totals(outcomes: impl IntoIterator<Item = Outcome>) -> Totals {
        let mut totals = Totals::new();
        outcomes.into_iter().for_each(|outcome| totals.add(outcome));
        totals
    }

    fn run(seed: u64, plant: Option<&str>) -> Outcome {
        run_seed::<TickerKit>(seed, &overrides(plant), false).unwrap()
    }

    #[test]
    fn campaign_totals_do_not_depend_on_which_seed_ends_first() {
        let one = totals((0..6).map(|seed| run(seed, Some("panics"))));
        let mut order = ReorderBuffer::new();
        let mut other = Totals::new();
        for place in [3, 1, 0, 5, 4, 2] {
            order.put(place, run(place, Some("panics")));
            while let Some(outcome) = order.take() {
                other.add(outcome);
            }
        }
        assert_eq!(one.runs, 6);
        assert_eq!(format!("{one:?}"), format!("{other:?}"));
        assert_eq!(one.hash(), other.hash());
        assert_ne!(one.hash(), totals((1..7).map(|seed| run(seed, Some("panics")))).hash());
    }

    #[test]
    fn the_worst_failure_is_the_campaigns_status() {
        let with = |verdict: Verdict| Outcome { verdict, ..run(1, None) };
        let crash = || with(Verdict::Crash("a.rs:7: no".into()));
        let safety = || with(Verdict::Broken(Violation::safety("a", String::new())));
        let liveness = || with(Verdict::Broken(Violation::liveness("b", String::new())));
        let passed = || with(Verdict::Passed);
        assert_eq!(totals([]).exit_status(), 0);
        assert_eq!(totals([passed(), passed()]).exit_status(), 0);
        assert_eq!(totals([passed(), liveness()]).exit_status(), 2);
        assert_eq!(totals([liveness(), safety()]).exit_status(), 1);
        assert_eq!(totals([liveness(), safety(), crash(), passed()]).exit_status(), 3);
    }

    #[test]
    fn failures_of_one_signature_are_grouped() {
        let with = |seed, verdict| Outcome { verdict, seed, ..run(1, None) };
        let crash = |seed, index| with(seed, Verdict::Crash(format!("a.rs:7: no index {index}")));
        let safety = |seed| with(seed, Verdict::Broken(Violation::safety("a", String::new())));
        let all = totals([crash(1, 7), safety(2), with(3, Verdict::Passed), crash(4, 90)]);
        let groups = all.groups();
        let told: Vec<_> = groups.iter().map(|group| (group.first.seed, group.seeds.clone())).collect();
        assert_eq!(told, [(1, vec![1, 4]), (2, vec![2])]);
        assert_eq!((all.runs, all.passed()), (4, 1));
    }

    #[test]
    fn an_outcome_tells_of_each_watched_address() {
        let (kit, plan) = prepare::<TickerKit>(5, &overrides(None)).unwrap();
        let mut run = Run::new(kit, &plan.setup, false);
        let served = IpAddr::from([10, 0, 1, 5]);
        [IpAddr::from([10, 0, 1, 6]), served].into_iter().for_each(|address| run.world.watch(address));
        run.start();
        run.until(Moment(2_000_000), |_| true);
        let add = Fault::AddressAdd(Target::All, Net::Public, AddressRef::Given(served), None);
        run.apply(&StepAction::Fault(add));
        run.until(Moment(5_000_000), |_| true);
        run.finish(true);
        let outcome = run.outcome(None);
        let told: Vec<_> = outcome.addresses.iter().map(|one| (one.address, one.served_after)).collect();
        let never = IpAddr::from([10, 0, 1, 6]);
        assert_eq!(told, [(served, Some(Duration::from_secs(2))), (never, None)]);
        let all = totals([outcome, run_seed::<TickerKit>(1, &overrides(None), false).unwrap()]);
        assert_eq!((all.addresses.watched, all.addresses.never_served), (2, 1));
        assert_eq!(all.addresses.worst_twice.map(|worst| worst.longest), Some(Duration::from_secs(3)));
    }

    #[test]
    fn a_run_that_does_not_repeat_says_where_it_differs() {
        let same = check_determinism::<TickerKit>(5, &overrides(None)).unwrap();
        assert_eq!(same.unwrap().verdict, Verdict::Passed);
        let difference = check_determinism::<TickerKit>(5, &overrides(Some("forgets"))).unwrap().unwrap_err();
        assert!(difference.what.contains("then differ"), "{}", difference.what);
        let outcome = difference.into_outcome();
        assert_eq!(outcome.verdict.signature(), "safety: determinism");
        assert_eq!(outcome.verdict.exit_status(), 1);
    }

    #[test]
    fn a_plan_drawn_or_given_leaves_the_same_trace() {
        let (_, plan) = prepare::<TickerKit>(5, &overrides(None)).unwrap();
        assert!(plan.steps.iter().any(|step| step.family.is_some()));
        assert_eq!(run_plan::<TickerKit>(&plan, true).unwrap().hash, run(5, None).hash);
    }

    #[test]
    fn a_wrong_setting_is_refused_before_anything_runs() {
        let overrides = Overrides { settings: vec![("Evry".into(), "1".into())], ..Overrides::default() };
        let wrong = run_seed::<TickerKit>(1, &overrides, false).unwrap_err();
        assert_eq!((wrong.name.as_str(), wrong.nearest.as_deref()), ("Evry", Some("Every")));
    }

    #[test]
    fn percentiles_are_taken_by_nearest_rank() {
        assert_eq!(Percentiles::of(&[]), None);
        assert_eq!(Percentiles::of(&[7]), Some(Percentiles { n: 1, min: 7, median: 7, p99: 7, max: 7 }));
        let samples: Vec<u64> = (1..=200).rev().collect();
        assert_eq!(
            Percentiles::of(&samples),
            Some(Percentiles { n: 200, min: 1, median: 100, p99: 198, max: 200 })
        );
    }
}
