use super::scenario::Frame;
use super::*;
use crate::check::Violation;
use crate::plan::Step;
use crate::run::Run;
use crate::scenario::run::judge;
use crate::test_protocol::{Poke, TickerKit};
use crate::world::fault::{Fault, Target};
use crate::world::ids::HostId;

#[test]
fn steps_do_less() {
    assert_eq!(
        smaller_texts("stop n0 and stop n1 and ping n0 n1", 2),
        ["stop n1 and ping n0 n1", "stop n0 and ping n0 n1", "stop n0 and stop n1",]
    );
    assert_eq!(smaller_texts("pause all", 2), ["pause n0", "pause n1"]);
    assert_eq!(
        smaller_texts("cut private n0 n1 | n2", 3),
        ["cut private n1 | n2", "cut private n0 | n2", "cut private n0 n1 |",]
    );
    assert_eq!(smaller_texts("pause n1", 2), [""; 0]);
}

fn ticker_plan(text: &str) -> Plan<Poke> {
    parse::<TickerKit>(text).unwrap_or_else(|why| panic!("{why}")).as_plan().expect("it ends with a heal")
}

/// Fails if a host loses power within a millisecond after one of its ticks.
fn run_with_window(plan: &Plan<Poke>) -> Result<Outcome, WrongSetting> {
    let outcome = run_plan::<TickerKit>(plan, true)?;
    let hits = |step: &Step<Poke>| {
        let StepAction::Fault(Fault::PowerOff(Target::One(host))) = step.deed else { return false };
        let mut ticks = outcome.lines.iter().filter(|line| line.kind == "tick" && line.host == Some(host));
        ticks.any(|tick| tick.at < step.at && step.at.since(tick.at) < Duration::from_millis(1))
    };
    let verdict = Verdict::Broken(Violation::safety("window", String::new()));
    Ok(if plan.steps.iter().any(hits) { Outcome { verdict, ..outcome } } else { outcome })
}

#[test]
fn a_fault_follows_its_event_when_earlier_steps_are_dropped() {
    // The restart does nothing but shift the ticks.
    let mut plan = ticker_plan("nodes 2; at 3.3s crash n1; at 4.7s start n1; at 9s poke n0; at 200s heal");
    let ticks = run_plan::<TickerKit>(&plan, true).unwrap().lines;
    let tick =
        ticks.iter().filter(|line| line.kind == "tick" && line.host == Some(HostId(1))).nth(90).unwrap();
    let deed = StepAction::Fault(Fault::PowerOff(Target::One(HostId(1))));
    plan.steps.push(Step { at: tick.at + Duration(500), deed, family: None });
    let Shrunk { plan, .. } =
        shrink_by::<TickerKit>(plan, run_with_window, |_| {}).unwrap().expect("it fails");
    assert!(matches!(&plan.steps[..], [step] if step.at < Moment(10_000_000)), "{plan}");
}

#[test]
fn a_step_that_only_shifts_random_draws_is_no_cause() {
    let plan = ticker_plan("nodes 2; at 1s poke n0; at 2s crash n1; at 3s heal");
    let verdict = Verdict::Broken(Violation::safety("luck", String::new()));
    // The crash hits only with the delays that follow the poke in the original run.
    let play = |run: Run<TickerKit>, plan: &Plan<Poke>| {
        let is_lucky = plan.steps.len() == 2 && run.branch.is_none_or(|(from, _)| from > Moment(2_000_000));
        Some(run.outcome(is_lucky.then(|| verdict.clone())))
    };
    assert_eq!(
        causes::comments::<TickerKit>(&Shrunk { plan, verdict: verdict.clone(), runs: 1 }, &play),
        "# With other delays it fails in 0 of 8 reruns, so the timing matters.\n\
         # Cause: `crash n1` at 2s. From there, 8 of 8 reruns fail with it, none without.\n"
    );
}

fn shrunk_scenario(text: &str) -> String {
    let scenario = parse::<TickerKit>(text).unwrap_or_else(|why| panic!("{why}"));
    let judged = judge(TickerKit::new(&scenario.setup).unwrap(), &scenario);
    let (frame, plan, first) = Frame::split::<TickerKit>(&scenario, &judged).expect("it fails again");
    let shrunk = shrink_with::<TickerKit>(plan, first, &|run, plan| frame.play(run, plan), |_| {});
    frame.text::<TickerKit>(&shrunk.expect("it fails").plan)
}

#[test]
fn a_scenario_keeps_the_expectation_that_fails_and_drops_the_others() {
    let text = "nodes 2; exits none\nat 1s poke n0\nexpect noticed n0 poked\nat 2s crash n1\nat 3s poke n0\n\
                at 4s look; expect running n0; expect running n1\nat 5s poke n1";
    assert_eq!(
        shrunk_scenario(text),
        "protocol ticker\nseed 1; nodes 2\nexits none\nat 0s crash n1\nat 0s look\nexpect running n1\n"
    );
    // The kit declares no size below two.
    let shrunk = shrunk_scenario("nodes 4; plant stalls; at 1s crash n0; expect not running n0; end 9s");
    assert!(shrunk.contains("nodes 2\nplant stalls\nat ") && !shrunk.contains("crash"), "{shrunk}");
}
