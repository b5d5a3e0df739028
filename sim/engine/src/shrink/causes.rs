//! Which steps of a shrunk plan cause its failure, as comments for its scenario.

use standin_base::time::Duration;

use super::Shrunk;
use super::scenario::EXPECTING;
use crate::kit::Kit;
use crate::reruns::{Play, RERUNS, Reruns};
use crate::world::time::Moment;

/// Of more steps, only the last so many are tested.
const STEPS_MAX: usize = 10;

/// Reruns the plan with and without each step, and reports what held.
pub(crate) fn comments<K: Kit>(shrunk: &Shrunk<K::Action>, play: Play<'_, K>) -> String {
    let (plan, mut reruns) = (&shrunk.plan, Reruns::<K>::new(play, &shrunk.verdict));
    let failures = reruns.failures(plan, Moment::START);
    let timing = if failures < RERUNS { ", so the timing matters" } else { "" };
    let mut text = format!("# With other delays it fails in {failures} of {RERUNS} reruns{timing}.\n");
    let steps = plan.steps.iter().enumerate().skip(plan.steps.len().saturating_sub(STEPS_MAX));
    for (place, step) in steps.filter(|(_, step)| step.family != Some(EXPECTING)) {
        let step = format!("`{}` at {}", step.deed, Duration(step.at.0));
        text += &match reruns.cause(plan, place) {
            Some(failures) => {
                format!(
                    "# Cause: {step}. From there, {failures} of {RERUNS} reruns fail with it, none without.\n"
                )
            }
            None => {
                let [with, without] = reruns.failures_with_and_without(plan, place);
                if with + without == 0 {
                    // The failure needs the exact delays after this step, so its reruns say nothing about it.
                    continue;
                }
                format!(
                    "# Step: {step}. From there, {with} of {RERUNS} reruns fail with it, {without} without.\n"
                )
            }
        };
    }
    text
}
