//! Reduces a failing plan to the steps, hosts and settings that its failure needs.
//!
//! Every candidate is run, and is kept if it fails in the same way: by the same checker, or with the same panic. `aim` moves
//! faults whose timing matters, `scenario` applies all this to a scenario file, and `causes` says which of the remaining
//! steps are causes.

mod aim;
pub(crate) mod causes;
#[doc(hidden, alias = "internal")]
pub mod scenario;

use std::collections::BTreeSet;
use std::hash::BuildHasher;

use rustc_hash::FxBuildHasher;
use standin_base::time::Duration;

use crate::campaign::run_plan;
use crate::cutoff::Cutoff;
use crate::kit::{Kit, WrongSetting};
use crate::outcome::{Outcome, Verdict};
use crate::plan::{Plan, StepAction};
use crate::reruns::{Play, new_run, play_plan};
use crate::scenario::parse::parse;
use crate::world::time::Moment;

/// Waiting that is worth a run to spare.
const LEAST_WAIT: Duration = Duration::from_secs(5);
/// After so many runs, the smallest plan so far is the result.
const RUNS_MAX: u32 = 3_000;
/// Up to so many steps, trying to drop each by itself is cheap.
const FEW_STEPS: usize = 8;

/// A plan that fails, with little in it that could be left out.
#[derive(Clone, Debug)]
pub struct Shrunk<A> {
    /// The smallest plan that still fails.
    pub plan: Plan<A>,
    /// How that plan fails.
    pub verdict: Verdict,
    /// How many runs the shrinking took.
    pub runs: u32,
}

/// Cuts a plan down; nothing if it does not fail. Each smaller plan that still fails is told.
///
/// # Errors
/// What is wrong with a setting.
pub fn shrink<K: Kit>(
    plan: Plan<K::Action>,
    told: impl FnMut(&Plan<K::Action>),
) -> Result<Option<Shrunk<K::Action>>, WrongSetting> {
    let first = run_plan::<K>(&plan, false)?;
    Ok(shrink_with::<K>(plan, first, &play_plan::<K>, told))
}

/// [`shrink`], with what runs a plan: once, or twice to compare.
///
/// # Errors
/// What is wrong with a setting.
pub fn shrink_by<K: Kit>(
    plan: Plan<K::Action>,
    run: fn(&Plan<K::Action>) -> Result<Outcome, WrongSetting>,
    told: impl FnMut(&Plan<K::Action>),
) -> Result<Option<Shrunk<K::Action>>, WrongSetting> {
    let first = run(&plan)?;
    Ok(shrink_with::<K>(plan, first, &|_, plan| run(plan).ok(), told))
}

/// Shrinks a plan whose outcome under `play` is `first`.
pub(crate) fn shrink_with<K: Kit>(
    plan: Plan<K::Action>,
    first: Outcome,
    play: Play<'_, K>,
    mut told: impl FnMut(&Plan<K::Action>),
) -> Option<Shrunk<K::Action>> {
    if first.verdict == Verdict::Passed {
        return None;
    }
    let mut shrinker =
        Shrinker::<K> { plan, outcome: first, play, runs: 1, tried: BTreeSet::new(), told: &mut told };
    while shrinker.pass() {}
    shrinker.round_times();
    let Shrinker { plan, outcome, runs, .. } = shrinker;
    Some(Shrunk { plan, verdict: outcome.verdict, runs })
}

struct Shrinker<'s, K: Kit> {
    /// The smallest plan so far.
    plan: Plan<K::Action>,
    outcome: Outcome,
    play: Play<'s, K>,
    runs: u32,
    /// Hashes of the plans that were run.
    tried: BTreeSet<u64>,
    told: &'s mut dyn FnMut(&Plan<K::Action>),
}

impl<K: Kit> Shrinker<'_, K> {
    /// Tries every reduction once, the cheap ones first; whether one was possible.
    fn pass(&mut self) -> bool {
        let sooner = self.heal_sooner();
        let coarse = self.drop_steps(self.plan.steps.len() / FEW_STEPS);
        // Dropping steps one by one from a long run is slow, and rarely works if the timing matters.
        if self.plan.steps.len() > FEW_STEPS && self.timing_matters() && self.isolate(12, 3) {
            return true;
        }
        let less = self.drop_steps(1) | self.heal_instead_of_last_step() | self.take_steps_apart();
        let plainer = self.drop_settings() | self.drop_hosts();
        let shorter = self.wait_less();
        sooner | coarse | less | plainer | shorter || self.aim()
    }

    /// Keeps a smaller plan if it fails as the first did.
    fn take(&mut self, plan: Plan<K::Action>) -> bool {
        if self.runs >= RUNS_MAX || !self.tried.insert(FxBuildHasher.hash_one(plan.to_string())) {
            return false;
        }
        let Some(outcome) = self.failure(&plan, None) else { return false };
        (self.plan, self.outcome) = (plan, outcome);
        (self.told)(&self.plan);
        true
    }

    /// The outcome of a plan or of one of its reruns, if it fails as the first did.
    fn failure(&mut self, plan: &Plan<K::Action>, rerun: Option<(Moment, u64)>) -> Option<Outcome> {
        let mut run = new_run::<K>(plan, rerun)?;
        // Waiting for the cluster to settle is most of a short run. Other settings may take longer to fail.
        let ended = self.ended();
        if plan.setup == self.plan.setup && ended < self.plan.heal_at + run.kit.settles_within() {
            Cutoff::at(&mut run, ended.max(plan.heal_at) + Duration(ended.0 / 4) + LEAST_WAIT);
        }
        let outcome = (self.play)(run, plan)?;
        self.runs += 1;
        (outcome.verdict.signature() == self.outcome.verdict.signature()).then_some(outcome)
    }

    /// When the run of the smallest plan stopped.
    const fn ended(&self) -> Moment {
        Moment(self.outcome.simulated.0)
    }

    /// Whether the failure goes away with other delays.
    fn timing_matters(&mut self) -> bool {
        let plan = self.plan.clone();
        (0..3).any(|number| self.failure(&plan, Some((Moment::START, number))).is_none())
    }

    /// Heals right after the last step, or a little later. What the run did not get to goes with it.
    fn heal_sooner(&mut self) -> bool {
        // A failure may be found long after it happened.
        let (ended, failed_at) = (self.ended(), self.outcome.failed_at);
        failed_at.is_some_and(|at| at < ended && self.heal_after(at)) || self.heal_after(ended)
    }

    fn heal_after(&mut self, ended: Moment) -> bool {
        let mut plan = self.plan.clone();
        plan.steps.retain(|step| step.at <= ended);
        let last = plan.steps.last().map_or(Moment::START, |step| step.at);
        [1, 10, 60, 300].into_iter().any(|seconds| {
            let heal_at = Moment((last + Duration::from_secs(seconds)).0.next_multiple_of(1_000_000));
            heal_at < self.plan.heal_at && self.take(Plan { heal_at, ..plan.clone() })
        })
    }

    /// Leaves out runs of steps: half of them first, in the end `narrowest` at a time.
    fn drop_steps(&mut self, narrowest: usize) -> bool {
        let before = self.plan.steps.len();
        let mut width = before.div_ceil(2);
        while width >= narrowest.max(1) {
            let mut at = 0;
            while at < self.plan.steps.len() {
                let mut less = self.plan.clone();
                less.steps.drain(at..(at + width).min(less.steps.len()));
                if !self.take(less) {
                    at += width;
                }
            }
            width = (width / 2).min(self.plan.steps.len().div_ceil(2));
        }
        self.plan.steps.len() < before
    }

    /// The last step often only undoes a fault, which healing does too.
    fn heal_instead_of_last_step(&mut self) -> bool {
        let mut less = self.plan.clone();
        less.steps.pop().is_some_and(|last| self.take(Plan { heal_at: last.at, ..less }))
    }

    /// Has a step do less: one thing of several, to one host of all.
    fn take_steps_apart(&mut self) -> bool {
        let mut less = false;
        for at in 0..self.plan.steps.len() {
            while self.smaller_actions(at).into_iter().any(|deed| {
                let mut plan = self.plan.clone();
                plan.steps[at].deed = deed;
                self.take(plan)
            }) {
                less = true;
            }
        }
        less
    }

    /// What a step's words still mean with some left out.
    fn smaller_actions(&self, at: usize) -> Vec<StepAction<K::Action>> {
        let nodes = self.plan.setup.nodes;
        let texts = smaller_texts(&self.plan.steps[at].deed.to_string(), nodes);
        texts.iter().filter_map(|text| action::<K>(text, nodes)).collect()
    }

    fn drop_settings(&mut self) -> bool {
        let before = self.plan.setup.settings.len();
        for at in (0..before).rev() {
            let mut less = self.plan.clone();
            less.setup.settings.remove(at);
            self.take(less);
        }
        self.plan.setup.settings.len() < before
    }

    /// Leaves out the last hosts for as long as nothing names them, down to each size that the kit declares.
    fn drop_hosts(&mut self) -> bool {
        let before = self.plan.setup.nodes;
        while let Some(nodes) = K::SIZES.into_iter().filter(|size| *size < self.plan.setup.nodes).max() {
            let mut less = self.plan.clone();
            less.setup.nodes = nodes;
            // The parser refuses a scenario that names a host which is not there.
            if parse::<K>(&less.to_string()).is_err() || !self.take(less) {
                break;
            }
        }
        self.plan.setup.nodes < before
    }

    /// Takes time out between two steps where that makes no difference.
    fn wait_less(&mut self) -> bool {
        let before = self.plan.heal_at;
        for at in 0..self.plan.steps.len() {
            let former = at.checked_sub(1).map_or(Moment::START, |former| self.plan.steps[former].at);
            let wait = self.plan.steps[at].at.since(former);
            for left in [0, 1, 10, 60].map(Duration::from_secs).into_iter().chain([Duration(wait.0 / 2)]) {
                let less = Duration(wait.0.saturating_sub(left.0));
                if less < LEAST_WAIT {
                    break;
                }
                let mut sooner = self.plan.clone();
                sooner.steps[at..].iter_mut().for_each(|step| step.at.0 -= less.0);
                sooner.heal_at.0 -= less.0;
                if self.take(sooner) {
                    break;
                }
            }
        }
        self.plan.heal_at < before
    }

    /// Rounds times to full seconds, or tenths, where that makes no difference.
    fn round_times(&mut self) {
        for unit in [10_000_000, 1_000_000, 100_000, 1_000] {
            for at in 0..self.plan.steps.len() {
                let exact = self.plan.steps[at].at;
                let round = Moment(exact.0 / unit * unit);
                let in_order = at == 0 || self.plan.steps[at - 1].at <= round;
                if round < exact && in_order {
                    let mut plainer = self.plan.clone();
                    plainer.steps[at].at = round;
                    self.take(plainer);
                }
            }
        }
    }
}

/// Reads the words of a step.
fn action<K: Kit>(text: &str, nodes: u32) -> Option<StepAction<K::Action>> {
    let scenario = parse::<K>(&format!("nodes {nodes}\nat 0s {text}")).ok()?;
    Some(scenario.steps.into_iter().next()?.deed)
}

/// `stop n0 and stop n1` without one of them; `crash all` with one host; `n0 n1 | n2` without one.
fn smaller_texts(text: &str, nodes: u32) -> Vec<String> {
    let without = |of: &[&str], left_out: usize, between: &str| {
        let kept = of.iter().enumerate().filter(|(at, _)| *at != left_out).map(|(_, part)| *part);
        kept.collect::<Vec<_>>().join(between)
    };
    let parts: Vec<&str> = text.split(" and ").collect();
    if parts.len() > 1 {
        return (0..parts.len()).map(|at| without(&parts, at, " and ")).collect();
    }
    let words: Vec<&str> = text.split(' ').collect();
    if let Some(all) = words.iter().position(|word| *word == "all") {
        let one = |host| {
            let host = format!("n{host}");
            let mut words = words.clone();
            words[all] = &host;
            words.join(" ")
        };
        return (0..nodes).map(one).collect();
    }
    if !words.contains(&"|") {
        return Vec::new();
    }
    let hosts = (0..words.len()).filter(|&at| words[at].starts_with('n'));
    hosts.map(|at| without(&words, at, " ")).collect()
}

#[cfg(test)]
mod tests;
