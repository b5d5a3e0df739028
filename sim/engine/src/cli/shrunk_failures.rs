//! Shrinks a campaign's failures, and groups them by the faults that remain: one invariant can fail for several causes.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Program;
use super::campaign_file::{FailureEntry, RunKind};
use super::report::Paint;
use super::shrink::heading;
use super::single_run::as_scenario;
use super::workers::is_interrupted;
use crate::campaign::{prepare, run_plan};
use crate::fan_out::fan_out;
use crate::kit::Kit;
use crate::plan::{Overrides, Plan, StepAction};
use crate::reruns::play_plan;
use crate::run::Run;
use crate::shrink::shrink_with;

/// So many failing seeds of each signature are shrunk. A campaign's first are among its shards' first, so it does not matter
/// how it is split.
const SHRUNK_MAX: usize = 25;
/// The runs that shrinking one of them may take.
const RUNS_MAX: u32 = 300;
/// Seeds named of each group of failures.
const SEEDS_SHOWN: usize = 5;
/// How many groups have their scenario printed without `--verbose`.
const SCENARIOS_SHOWN: usize = 5;

/// What is left of a failing run after shrinking.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ShrunkFailure {
    /// In alphabetical order.
    pub(super) faults: Vec<String>,
    /// It fails in the same way. Its first comments say how.
    pub(super) scenario: String,
}

/// [`shrink_seed`] of some kit.
pub(super) type ShrinkSeed = fn(Program<'_>, &FailureEntry, &Overrides) -> Option<ShrunkFailure>;

/// Nothing if the failure does not repeat, or after Ctrl-C.
pub(super) fn shrink_seed<K: Kit>(
    program: Program<'_>,
    entry: &FailureEntry,
    overrides: &Overrides,
) -> Option<ShrunkFailure> {
    let (_, plan) = prepare::<K>(entry.failure.seed, overrides).ok()?;
    let first = run_plan::<K>(&plan, false).ok();
    let first = first.filter(|first| first.verdict.signature() == entry.failure.signature)?;
    let (steps, runs) = (plan.steps.len(), Cell::new(1));
    let play = |run: Run<K>, plan: &Plan<K::Action>| {
        let may_run = runs.replace(runs.get() + 1) < RUNS_MAX && !is_interrupted();
        may_run.then(|| play_plan::<K>(run, plan)).flatten()
    };
    let shrunk = shrink_with::<K>(plan, first, &play, |_| {}).filter(|_| !is_interrupted())?;
    let mut verbs = BTreeSet::new();
    for step in shrunk.plan.steps.iter().filter(|step| !matches!(step.deed, StepAction::Look)) {
        let words = step.deed.to_string();
        verbs.extend(words.split(" and ").filter_map(|action| action.split(' ').next()).map(str::to_owned));
    }
    let scenario = heading(&shrunk, steps, &entry.again) + &as_scenario::<K>(program, &shrunk.plan);
    Some(ShrunkFailure { faults: verbs.into_iter().collect(), scenario })
}

/// Shrinks the first failures of each signature, unless an earlier run of the shard has.
pub(super) fn shrink_first(
    failures: &mut [FailureEntry],
    jobs: usize,
    shrink: impl Fn(&FailureEntry) -> Option<ShrunkFailure> + Sync,
) {
    let is_first = first_of_signature(failures);
    let due: Vec<_> =
        (0..failures.len()).filter(|&at| is_first[at] && failures[at].shrunk.is_none()).collect();
    if due.is_empty() || is_interrupted() {
        return;
    }
    eprintln!("shrinking {} that failed; Ctrl-C skips that", RunKind::Seeds.count(due.len() as u64));
    let mut results = Vec::new();
    let work = |place: u64| shrink(&failures[due[place as usize]]);
    fan_out(due.len() as u64, jobs, is_interrupted, work, |shrunk| {
        results.push(shrunk);
        true
    });
    due.into_iter().zip(results).for_each(|(at, shrunk)| failures[at].shrunk = shrunk);
}

/// Forgets what shards have shrunk beyond the first failures of the whole campaign.
pub(super) fn keep_first(failures: &mut [FailureEntry]) {
    for (is_first, entry) in first_of_signature(failures).into_iter().zip(failures) {
        entry.shrunk.take_if(|_| !is_first);
    }
}

/// For each failure, whether it is among the first of its signature.
fn first_of_signature(failures: &[FailureEntry]) -> Vec<bool> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    let mut is_first = Vec::new();
    for entry in failures {
        let count = counts.entry(&entry.failure.signature).or_default();
        *count += 1;
        is_first.push(*count <= SHRUNK_MAX);
    }
    is_first
}

/// A shrunk failure of a seed, a burst or a pair.
pub(super) struct Member<'a> {
    pub(super) seed: u64,
    pub(super) signature: &'a str,
    /// The command that repeats it.
    pub(super) again: &'a str,
    pub(super) shrunk: &'a ShrunkFailure,
}

/// A report on each group of failures with the same signature and faults, the largest first. Its example is its first run.
pub(super) fn groups(paint: Paint, series: RunKind, members: &[Member<'_>], verbose: bool) -> String {
    let mut groups = BTreeMap::new();
    for member in members {
        let key = (member.signature, &member.shrunk.faults);
        let (_, seeds) = groups.entry(key).or_insert((member, Vec::new()));
        // A burst can have several findings.
        if seeds.last() != Some(&member.seed) {
            seeds.push(member.seed);
        }
    }
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_by_key(|(example, seeds)| (std::cmp::Reverse(seeds.len()), example.seed));
    let shown = if verbose { groups.len() } else { SCENARIOS_SHOWN };
    let mut text = String::new();
    for (place, (Member { signature, again, shrunk, .. }, seeds)) in groups.iter().enumerate() {
        let faults = if shrunk.faults.is_empty() { "no fault".to_owned() } else { shrunk.faults.join(", ") };
        text += &format!("\n{}  {signature}, shrunk to: {faults}\n", paint.bad("FAILED"));
        text += &format!("  {}\n  example: {again}\n", listed(series, seeds));
        if place < shown {
            text += &format!("\n{}", shrunk.scenario);
        }
    }
    if groups.len() > shown {
        text += &format!("\n--verbose prints the scenarios of all {} groups\n", groups.len());
    }
    text
}

/// How many runs these are, and the first of them: `7 seeds: 1 2 3 5 8 ...`.
pub(super) fn listed(series: RunKind, seeds: &[u64]) -> String {
    let shown: Vec<_> = seeds.iter().take(SEEDS_SHOWN).map(u64::to_string).collect();
    let more = if seeds.len() > SEEDS_SHOWN { " ..." } else { "" };
    format!("{}: {}{more}", series.count(seeds.len() as u64), shown.join(" "))
}
