//! Tells the cause of a failure from a coincidence.
//!
//! Any step shifts later random draws, so a run may pass without a step that has nothing to do with its failure. A *rerun*
//! repeats a run up to some moment, and draws delays and losses anew from there. Only what holds across reruns is reported.

use std::ops::Range;

use standin_base::time::Duration;

use crate::kit::Kit;
use crate::outcome::{Outcome, Verdict};
use crate::plan::Plan;
use crate::run::{Run, play_in};
use crate::world::time::Moment;

/// How many reruns a statement about a cause rests on.
pub(crate) const RERUNS: u64 = 8;

/// Plays a plan in a run that has not begun; nothing if the plan is not valid.
pub(crate) type Play<'p, K> = &'p dyn Fn(Run<K>, &Plan<<K as Kit>::Action>) -> Option<Outcome>;

/// The [`Play`] of a seed's plan.
pub(crate) fn play_plan<K: Kit>(run: Run<K>, plan: &Plan<K::Action>) -> Option<Outcome> {
    Some(play_in(run, plan, Moment::NEVER))
}

/// A run of `plan` that has not begun. With `rerun`, it becomes the rerun of that number at that moment.
pub(crate) fn new_run<K: Kit>(plan: &Plan<K::Action>, rerun: Option<(Moment, u64)>) -> Option<Run<K>> {
    let mut run = Run::new(K::new(&plan.setup).ok()?, &plan.setup, false);
    run.branch = rerun.map(|(from, number)| (from, plan.setup.seed ^ ((number + 1) << 48)));
    Some(run)
}

/// Reruns variations of a failed plan.
pub(crate) struct Reruns<'p, K: Kit> {
    play: Play<'p, K>,
    signature: String,
    /// How many runs it has made.
    pub(crate) runs: u64,
}

impl<'p, K: Kit> Reruns<'p, K> {
    pub(crate) fn new(play: Play<'p, K>, failure: &Verdict) -> Self {
        Self { play, signature: failure.signature(), runs: 0 }
    }

    /// If the step at `place` causes the failure: in how many reruns from that step on the plan fails. That must be at least
    /// half of them, and all must pass without the step.
    pub(crate) fn cause(&mut self, plan: &Plan<K::Action>, place: usize) -> Option<u64> {
        let mut without = plan.clone();
        let from = without.steps.remove(place).at + Duration(1);
        if !self.passes(&without, None) {
            return None;
        }
        let mut others = 0;
        for number in 0..RERUNS {
            others += u64::from(!self.fails(plan, (from, number)));
            if others > RERUNS / 2 {
                return None;
            }
        }
        self.all_pass(&without, from).then_some(RERUNS - others)
    }

    /// In how many reruns from the step at `place` on the plan fails, with that step and without it.
    pub(crate) fn failures_with_and_without(&mut self, plan: &Plan<K::Action>, place: usize) -> [u64; 2] {
        let mut without = plan.clone();
        let from = without.steps.remove(place).at + Duration(1);
        [self.failures(plan, from), self.failures(&without, from)]
    }

    /// In how many reruns the plan fails in the same way.
    pub(crate) fn failures(&mut self, plan: &Plan<K::Action>, from: Moment) -> u64 {
        (0..RERUNS).map(|number| u64::from(self.fails(plan, (from, number)))).sum()
    }

    /// Whether the reruns of these numbers all fail in the same way.
    pub(crate) fn all_fail(&mut self, plan: &Plan<K::Action>, from: Moment, mut numbers: Range<u64>) -> bool {
        numbers.all(|number| self.fails(plan, (from, number)))
    }

    /// Whether all reruns pass.
    pub(crate) fn all_pass(&mut self, plan: &Plan<K::Action>, from: Moment) -> bool {
        (0..RERUNS).all(|number| self.passes(plan, Some((from, number))))
    }

    /// Whether the plan passes, as it is or in one rerun.
    pub(crate) fn passes(&mut self, plan: &Plan<K::Action>, rerun: Option<(Moment, u64)>) -> bool {
        self.verdict(plan, rerun) == Some(Verdict::Passed)
    }

    fn fails(&mut self, plan: &Plan<K::Action>, rerun: (Moment, u64)) -> bool {
        self.verdict(plan, Some(rerun)).is_some_and(|verdict| verdict.signature() == self.signature)
    }

    fn verdict(&mut self, plan: &Plan<K::Action>, rerun: Option<(Moment, u64)>) -> Option<Verdict> {
        self.runs += 1;
        Some((self.play)(new_run(plan, rerun)?, plan)?.verdict)
    }
}
