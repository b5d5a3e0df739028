//! `--shrink`: prints what the failure of a seed or a scenario needs, as a scenario whose title says how it fails.

use indicatif::ProgressBar;

use super::options::{Sim, quoted};
use super::report::spinner;
use super::single_run::as_scenario;
use super::{Program, Refusal, print};
use crate::campaign::run_twice;
use crate::kit::Kit;
use crate::outcome::Verdict;
use crate::plan::Plan;
use crate::reruns::play_plan;
use crate::run::Run;
use crate::scenario::Scenario;
use crate::scenario::run::judge;
use crate::shrink::scenario::Frame;
use crate::shrink::{Shrunk, causes, shrink, shrink_by, shrink_with};

/// Shrinks the plan of a seed; the answer is the exit status of its verdict.
pub(super) fn seed<K: Kit>(program: Program<'_>, args: &Sim, plan: Plan<K::Action>) -> Result<u8, Refusal> {
    let (seed, steps) = (plan.setup.seed, plan.steps.len());
    let spinner = spinner(format!("seed {seed}: {steps} steps"));
    let told = |plan: &Plan<K::Action>| show(&spinner, plan, steps);
    let smaller = if args.check_determinism {
        shrink_by::<K>(plan, run_twice::<K>, told)
    } else {
        shrink::<K>(plan, told)
    };
    let causes = match &smaller {
        Ok(Some(shrunk)) if !args.check_determinism => causes::comments::<K>(shrunk, &play_plan::<K>),
        _ => String::new(),
    };
    spinner.finish_and_clear();
    let Some(shrunk) = smaller? else {
        eprintln!(
            "seed {seed} passes: there is nothing to shrink. If it has failed before, try --check-determinism"
        );
        return Ok(0);
    };
    let heading = heading(&shrunk, steps, &args.again_with(program, K::NAME, seed));
    print(&(heading + &causes + &as_scenario::<K>(program, &shrunk.plan)));
    Ok(shrunk.verdict.exit_status())
}

/// Shrinks the scenario in the file `name`; the answer is the exit status of its verdict.
pub(super) fn scenario<K: Kit>(
    program: Program<'_>,
    name: &str,
    kit: K,
    scenario: &Scenario<K::Action, K::Fact>,
) -> u8 {
    let judged = judge(kit, scenario);
    let status = judged.played.outcome.verdict.exit_status();
    if judged.played.outcome.verdict == Verdict::Passed {
        eprintln!("{name} passes: there is nothing to shrink");
        return status;
    }
    let spinner = spinner(format!("{name}: {} steps", scenario.steps.len()));
    let text = Frame::split::<K>(scenario, &judged).and_then(|(frame, plan, first)| {
        let (steps, play) = (plan.steps.len(), |run: Run<K>, plan: &Plan<K::Action>| frame.play(run, plan));
        let shrunk = shrink_with::<K>(plan, first, &play, |plan| show(&spinner, plan, steps))?;
        let heading = heading(&shrunk, steps, &format!("{} scenario run {}", program.name, quoted(name)));
        Some(heading + &causes::comments::<K>(&shrunk, &play) + &frame.text::<K>(&shrunk.plan))
    });
    spinner.finish_and_clear();
    match text {
        Some(text) => print(&text),
        None => eprintln!("{name} cannot be shrunk: it does not fail in the same way when it runs again"),
    }
    status
}

fn show<A>(spinner: &ProgressBar, plan: &Plan<A>, steps: usize) {
    spinner.set_message(format!("{} of {steps} steps are left", plan.steps.len()));
}

/// Comments on how the result fails, and on the command whose run had so many `steps`.
pub(super) fn heading<A>(Shrunk { plan, verdict, runs }: &Shrunk<A>, steps: usize, command: &str) -> String {
    let (signature, what, left) = (verdict.signature(), verdict.what(), plan.steps.len());
    let text = format!(
        "{signature}: {}\n\n{left} of {steps} steps are left after {runs} runs of\n{command}",
        what.trim_end()
    );
    text.lines().map(|line| format!("# {line}").trim_end().to_owned() + "\n").collect()
}
