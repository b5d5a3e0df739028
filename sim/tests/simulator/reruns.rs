//! Snapshots and shrinking, with a real machine.

use standin_sim::campaign::{Difference, prepare, run_plan};
use standin_sim::kit::Kit;
use standin_sim::plan::{Overrides, Plan, Step, StepAction};
use standin_sim::run::Run;
use standin_sim::scenario::parse::parse;
use standin_sim::scenario::run::play;
use standin_sim::world::World;
use standin_sim::world::fault::{Fault, Target};
use standin_sim::world::time::Moment;
use standin_sim_ctdb::CtdbKit;
use standin_sim_engine::shrink::{Shrunk, shrink, shrink_by};
use standin_sim_engine::snapshots::Snapshots;

#[test]
fn a_moment_is_as_it_was_in_the_run() {
    let prepared = || prepare::<CtdbKit>(42, &Overrides::default()).unwrap_or_else(|wrong| panic!("{wrong}"));
    let (kit, plan) = prepared();
    let snapshots = Snapshots::of(kit, &plan);
    for seconds in [0, 1, 77, 1018] {
        let moment = Moment(seconds * 1_000_000 + 123);
        let mut run = Run::new(prepared().0, &plan.setup, false);
        run.start();
        for step in plan.steps.iter().take_while(|step| step.at <= moment) {
            run.until(step.at, |_| true);
            run.apply(&step.deed);
        }
        run.until(moment, |_| true);
        let told = |world: &World<_>| {
            world.members().map(|host| format!("{:?}", world.host(host).machine())).collect::<Vec<_>>()
        };
        assert_eq!(told(&snapshots.at(moment)), told(&run.world), "at {moment}");
    }
    assert!(snapshots.end() > plan.heal_at);
}

fn plan(seed: u64, plant: Option<&str>) -> Plan<<CtdbKit as Kit>::Action> {
    let overrides = Overrides { plant: plant.map(str::to_owned), ..Overrides::default() };
    prepare::<CtdbKit>(seed, &overrides).unwrap_or_else(|wrong| panic!("{}", wrong.what)).1
}

#[test]
fn shrinking_leaves_out_what_the_failure_does_not_need() {
    let whole = plan(1, Some("limit-one-more"));
    let mut told = Vec::new();
    let Shrunk { plan, verdict, runs } =
        shrink::<CtdbKit>(whole.clone(), |plan| told.push(plan.steps.len())).unwrap().expect("it fails");
    assert!(whole.steps.len() > 100, "there is something to leave out");
    let [step] = &plan.steps[..] else { panic!("one silence is enough: {plan}") };
    assert!(matches!(step.deed, StepAction::Fault(Fault::Hang(_))), "{plan}");
    assert!(told.is_sorted_by(|one, next| one >= next) && (runs as usize) > told.len());

    let read = parse::<CtdbKit>(&plan.to_string()).unwrap_or_else(|why| panic!("{why:?}: {plan}"));
    let kit = CtdbKit::new(&read.setup).unwrap_or_else(|wrong| panic!("{}", wrong.what));
    let again = play(kit, &read, false);
    assert_eq!(again.outcome.verdict, verdict, "the scenario fails as the plan did");
}

#[test]
fn a_plan_that_does_not_repeat_is_shrunk_too() {
    let run = |plan: &Plan<_>| {
        let outcome = run_plan::<CtdbKit>(plan, false)?;
        let pauses = |step: &Step<_>| matches!(step.deed, StepAction::Fault(Fault::Pause(_)));
        if !plan.steps.iter().any(pauses) {
            return Ok(outcome);
        }
        let what = "the traces differ".to_owned();
        Ok(Difference { first: Box::new(outcome), what }.into_outcome())
    };
    let mut whole = plan(42, None);
    let at = whole.steps[9].at;
    let deed = StepAction::Fault(Fault::Pause(Target::All));
    whole.steps.truncate(9);
    whole.steps.push(Step { at, deed, family: None });
    let Shrunk { plan, verdict, .. } = shrink_by::<CtdbKit>(whole, run, |_| {}).unwrap().expect("it fails");
    assert_eq!(verdict.signature(), "safety: determinism");
    assert!(
        matches!(&plan.steps[..], [Step { deed: StepAction::Fault(Fault::Pause(Target::One(_))), .. }]),
        "{plan}"
    );
}

#[test]
fn a_passing_plan_is_not_shrunk() {
    assert!(shrink::<CtdbKit>(plan(42, None), |_| panic!("nothing gets smaller")).unwrap().is_none());
}
