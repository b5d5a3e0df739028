//! A scenario as a plan that can be shrunk. Each candidate is written as text and read again, so what is printed is what ran.

use standin_base::time::Duration;

use crate::kit::Kit;
use crate::outcome::Outcome;
use crate::plan::{Plan, Setup, StepAction};
use crate::reruns::new_run;
use crate::run::Run;
use crate::scenario::Scenario;
use crate::scenario::parse::parse;
use crate::scenario::run::{CHECKER, Judged, play_in};
use crate::world::fault::Fault;

/// The family that marks the step to which the failed expectation belongs.
pub(super) const EXPECTING: &str = "expecting";

/// What a scenario has besides its plan.
pub(crate) struct Frame<A> {
    starts: bool,
    may_exit: bool,
    ending: Ending<A>,
}

enum Ending<A> {
    /// All faults are healed at the plan's `heal_at`, as in a seed.
    Heal,
    /// The run ends at that time.
    End,
    /// An expectation fails. With another setup or step before it, it would mean something else.
    Expectation { text: String, setup: Setup, step: Option<StepAction<A>> },
}

impl<A: Clone + PartialEq + std::fmt::Display> Frame<A> {
    /// Splits a scenario that failed as in `judged`, and drops the expectations that did not fail. Also returns the outcome
    /// of what is left; nothing if that does not fail in the same way.
    pub(crate) fn split<K: Kit<Action = A>>(
        scenario: &Scenario<A, K::Fact>,
        judged: &Judged,
    ) -> Option<(Self, Plan<A>, Outcome)> {
        let Judged { played, failed_line } = judged;
        let (setup, verdict) = (&scenario.setup, &played.outcome.verdict);
        let whole = Plan {
            setup: setup.clone(),
            steps: scenario.steps.clone(),
            families: Vec::new(),
            heal_at: scenario.end,
        };
        let mut candidates = Vec::new();
        if verdict.violates(CHECKER) {
            for expectation in &scenario.expectations {
                let mut plan = whole.clone();
                let step = expectation.steps.checked_sub(1).map(|place| {
                    plan.steps[place].family = Some(EXPECTING);
                    plan.steps[place].deed.clone()
                });
                let is_kept = played
                    .kept
                    .iter()
                    .any(|kept| kept.line == expectation.line && kept.text == expectation.text);
                if !is_kept && *failed_line == Some(expectation.line) {
                    let text = expectation.text.clone();
                    candidates.push((Ending::Expectation { text, setup: setup.clone(), step }, plan));
                }
            }
        } else {
            let mut healed = whole.clone();
            if let Some(heal) = healed.steps.pop_if(|step| step.deed == StepAction::Fault(Fault::Heal)) {
                healed.heal_at = heal.at;
            }
            candidates.extend([(Ending::Heal, healed), (Ending::End, whole)]);
        }
        candidates.into_iter().find_map(|(ending, plan)| {
            let frame = Self { starts: scenario.starts, may_exit: scenario.may_exit, ending };
            let outcome = frame.play(new_run::<K>(&plan, None)?, &plan)?;
            (outcome.verdict.signature() == verdict.signature()).then_some((frame, plan, outcome))
        })
    }

    /// Plays the scenario of a plan; nothing if the plan has lost what the expectation refers to.
    pub(crate) fn play<K: Kit<Action = A>>(&self, run: Run<K>, plan: &Plan<A>) -> Option<Outcome> {
        if let Ending::Expectation { setup, step, .. } = &self.ending {
            let marked = plan.steps.iter().find(|step| step.family == Some(EXPECTING));
            if *setup != plan.setup || marked.map(|step| &step.deed) != step.as_ref() {
                return None;
            }
        }
        Some(play_in(run, &parse::<K>(&self.text::<K>(plan)).ok()?).outcome)
    }

    /// The scenario of a plan.
    pub(crate) fn text<K: Kit<Action = A>>(&self, plan: &Plan<A>) -> String {
        let mut lines = vec![format!("protocol {}", K::NAME)];
        lines.extend(plan.to_string().lines().take_while(|line| !line.starts_with("at ")).map(str::to_owned));
        lines.extend((!self.starts).then(|| "start none".to_owned()));
        lines.extend((!self.may_exit).then(|| "exits none".to_owned()));
        let first_step = lines.len();
        lines.extend(plan.steps.iter().map(|step| format!("at {} {}", Duration(step.at.0), step.deed)));
        let end = Duration(plan.heal_at.0);
        match &self.ending {
            Ending::Heal => lines.push(format!("at {end} heal")),
            Ending::End => {
                lines.extend(plan.steps.is_empty().then(|| format!("at {end} look")));
                lines.push(format!("end {end}"));
            }
            Ending::Expectation { text, .. } => {
                let marked = plan.steps.iter().position(|step| step.family == Some(EXPECTING));
                lines.insert(first_step + marked.map_or(0, |place| place + 1), text.clone());
            }
        }
        lines.join("\n") + "\n"
    }
}
