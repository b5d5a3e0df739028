//! Other ways that a failed run could have gone: from when on it had to fail, and the nearest run that passes.
//!
//! A branch replays the run up to its moment, since checkers remember and cannot be copied. From there on no
//! fault comes, all are healed, and delays and losses are drawn anew.

use standin_base::time::Duration;

use crate::kit::Kit;
use crate::outcome::Outcome;
use crate::plan::Plan;
use crate::reruns::{RERUNS, Reruns, play_plan};
use crate::world::time::Moment;

/// Branches that must all fail for a moment to be reported. The page states this number.
const BRANCHES: u64 = 24;
/// How many of them guide the search.
const FIRST_BRANCHES: u64 = 3;
/// Inputs that each of the two searches may take; a long run gets a coarser answer.
const EFFORT: u64 = 10_000_000;
/// Faults that are tried as the cause, the latest first.
const FAULTS_MAX: usize = 12;
const PRECISION: Duration = Duration::from_millis(100);

/// What the branches of a failed run showed.
#[derive(Clone, Debug)]
pub struct Branches<A> {
    /// The latest moment found at which a branch did not fail so.
    pub avoidable: Option<Moment>,
    /// The earliest moment found at which all did.
    pub certain: Moment,
    /// A plan that passes, also with other delays, and how it differs, in words.
    pub passing: Option<(String, Plan<A>)>,
}

/// Searches by bisection; nothing if the plan's `outcome` is no failure.
#[must_use]
pub fn explore<K: Kit>(plan: &Plan<K::Action>, outcome: &Outcome) -> Option<Branches<K::Action>> {
    let runs_max = (EFFORT / outcome.counts.events.max(1)).clamp(2 * RERUNS, 160);
    let reruns = || Reruns::<K>::new(&play_plan::<K>, &outcome.verdict);
    let (avoidable, certain) = bisect(&mut reruns(), plan, outcome.failed_at?, runs_max);
    // Later faults may fail in their own right; a failure that is only delayed still shows.
    let short = healed_at(plan, Moment(outcome.simulated.0) + Duration::from_secs(60));
    let healed = if short.heal_at < plan.heal_at { ", healed a minute after the failure" } else { "" };
    // Of a drawn plan, faults are left out and not their undoings.
    let is_drawn = plan.steps.iter().any(|step| step.family.is_some());
    let steps = short.steps.iter().enumerate().rev();
    let faults = steps.filter(|(_, step)| step.at <= certain && step.family.is_some() == is_drawn);
    let mut reruns = reruns();
    let without_one = faults.take(FAULTS_MAX).find_map(|(place, step)| {
        let failures = if reruns.runs < runs_max { reruns.cause(&short, place) } else { None }?;
        let mut without = short.clone();
        without.steps.remove(place);
        let (fault, at) = (&step.deed, Duration(step.at.0));
        let evidence = format!("{failures} of {RERUNS} reruns fail with it, none without");
        Some((format!("without “{fault}” at {at}{healed} ({evidence})"), without))
    });
    let passing = without_one.or_else(|| {
        let at = avoidable?;
        let healed = healed_at(plan, at);
        (reruns.passes(&healed, None) && reruns.all_pass(&healed, at))
            .then(|| (format!("healed at {} (all {RERUNS} reruns pass)", Duration(at.0)), healed))
    });
    Some(Branches { avoidable, certain, passing })
}

/// The latest moment found at which a branch did not fail, and the earliest at which all did.
fn bisect<K: Kit>(
    reruns: &mut Reruns<'_, K>,
    plan: &Plan<K::Action>,
    failed_at: Moment,
    runs_max: u64,
) -> (Option<Moment>, Moment) {
    let mut avoidable: Option<Moment> = None;
    // The moments at which the first branches failed, the earliest last.
    let mut likely = Vec::new();
    loop {
        let (from, to) = (avoidable.unwrap_or(Moment::START), likely.last().copied().unwrap_or(failed_at));
        if reruns.runs < runs_max && to.since(from) > PRECISION {
            let at = Moment(from.0.midpoint(to.0));
            if reruns.all_fail(&healed_at(plan, at), at, 0..FIRST_BRANCHES) {
                likely.push(at);
            } else {
                avoidable = Some(at);
            }
        } else if likely.pop().is_none()
            || reruns.all_fail(&healed_at(plan, to), to, FIRST_BRANCHES..BRANCHES)
        {
            return (avoidable, to);
        } else {
            avoidable = Some(to);
        }
    }
}

fn healed_at<A: Clone>(plan: &Plan<A>, at: Moment) -> Plan<A> {
    let mut plan = Plan { heal_at: plan.heal_at.min(at), ..plan.clone() };
    plan.steps.retain(|step| step.at <= at);
    plan
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Violation;
    use crate::outcome::Verdict;
    use crate::plan::Setup;
    use crate::run::Run;
    use crate::test_protocol::{Poke, TickerKit};

    #[test]
    fn a_moment_from_which_only_most_branches_fail_is_not_reported() {
        let setup = Setup { seed: 0, nodes: 1, settings: Vec::new(), plant: None };
        let plan = Plan { setup, steps: Vec::new(), families: Vec::new(), heal_at: Moment(40_000_000) };
        let verdict = Verdict::Broken(Violation::safety("late", String::new()));
        // From 20 s on, nine of ten branches fail. From 28 s on, all do.
        let play = |run: Run<TickerKit>, _: &Plan<Poke>| {
            let (at, seed) = run.branch?;
            let fails = at.0 >= 28_000_000 || at.0 >= 20_000_000 && !(seed >> 48).is_multiple_of(10);
            Some(run.outcome(fails.then(|| verdict.clone())))
        };
        let (avoidable, certain) =
            bisect(&mut Reruns::<TickerKit>::new(&play, &verdict), &plan, plan.heal_at, 160);
        assert!(avoidable.is_some_and(|at| at.0 < 28_000_000), "{avoidable:?}");
        assert!((28_000_000..=30_000_000).contains(&certain.0), "{certain}");
    }
}
