//! Other ways that a failed run could have gone: from when on it had to fail, and the nearest run that passes.
//!
//! A branch replays the run up to its moment, since checkers remember and cannot be copied. From there on no
//! fault comes, all are healed, and delays and losses are drawn anew.

use standin_core::time::Duration;

use crate::kit::Kit;
use crate::outcome::{Outcome, Verdict};
use crate::plan::Plan;
use crate::run::{Run, play_in};
use crate::world::time::Moment;

/// Branches that have to fail for a failure to count as certain.
const BRANCHES: u64 = 4;
/// Inputs that each of the two searches may take; a long run gets a coarser answer.
const EFFORT: u64 = 10_000_000;
const PRECISION: Duration = Duration::from_millis(100);

/// What the branches of a failed run showed.
#[derive(Clone, Debug)]
pub struct Branches<A> {
    /// The latest moment found at which a branch did not fail so.
    pub avoidable: Option<Moment>,
    /// The earliest moment found at which all did.
    pub certain: Moment,
    /// A plan that passes, and how it differs, in words.
    pub passing: Option<(String, Plan<A>)>,
}

fn verdict<K: Kit>(plan: &Plan<K::Action>, branch: Option<(Moment, u64)>) -> Option<Verdict> {
    let mut run = Run::new(K::new(&plan.setup).ok()?, &plan.setup, false);
    run.branch = branch;
    Some(play_in(run, plan, Moment::NEVER).verdict)
}

fn healed_at<A: Clone>(plan: &Plan<A>, at: Moment) -> Plan<A> {
    let mut plan = Plan { heal_at: plan.heal_at.min(at), ..plan.clone() };
    plan.steps.retain(|step| step.at <= at);
    plan
}

/// Searches by bisection; nothing if the plan's `outcome` is no failure.
#[must_use]
pub fn explore<K: Kit>(plan: &Plan<K::Action>, outcome: &Outcome) -> Option<Branches<K::Action>> {
    let (mut avoidable, mut certain) = (None, outcome.failed_at?);
    let runs_max = (EFFORT / outcome.counts.events.max(1)).clamp(2 * BRANCHES, 100);
    let mut runs = 0;
    while runs < runs_max && certain.since(avoidable.unwrap_or_default()) > PRECISION {
        let at = Moment(avoidable.unwrap_or(Moment::START).0.midpoint(certain.0));
        let all_fail = (1..=BRANCHES).all(|branch| {
            runs += 1;
            let verdict = verdict::<K>(&healed_at(plan, at), Some((at, plan.setup.seed ^ (branch << 48))));
            verdict.is_some_and(|it| it.signature() == outcome.verdict.signature())
        });
        if all_fail { certain = at } else { avoidable = Some(at) }
    }
    // Of a drawn plan, faults are left out and not their undoings.
    let is_drawn = plan.steps.iter().any(|step| step.family.is_some());
    let faults = plan
        .steps
        .iter()
        .enumerate()
        .rev()
        .filter(|(_, it)| it.at <= certain && it.family.is_some() == is_drawn);
    let without_one = faults.take(runs_max.min(12) as usize).map(|(place, step)| {
        // Later faults may fail in their own right; a failure that is only delayed still shows.
        let mut less = healed_at(plan, Moment(outcome.simulated.0) + Duration::from_secs(60));
        less.steps.remove(place);
        let healed = if less.heal_at < plan.heal_at { ", healed a minute after the failure" } else { "" };
        (format!("without “{}” at {}{healed}", step.deed, Duration(step.at.0)), less)
    });
    let healed = avoidable.map(|at| (format!("healed at {}", Duration(at.0)), healed_at(plan, at)));
    let passing =
        without_one.chain(healed).find(|(_, plan)| verdict::<K>(plan, None) == Some(Verdict::Passed));
    Some(Branches { avoidable, certain, passing })
}
