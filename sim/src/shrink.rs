//! Cuts a failing plan down to the steps, hosts and settings that its failure needs.
//!
//! What is tried is run: a smaller plan counts if it fails in the same way, which is to say by the
//! same checker or with the same panic. So what is left need not be the cause, but it is a cause.

use standin_core::time::Duration;

use crate::campaign::run_plan;
use crate::kit::{Kit, WrongSetting};
use crate::outcome::{Outcome, Verdict};
use crate::plan::{Plan, StepAction};
use crate::scenario::parse::parse;
use crate::world::time::Moment;

/// Waiting that is worth a run to spare.
const LEAST_WAIT: Duration = Duration::from_secs(5);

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
    shrink_by::<K>(plan, |plan| run_plan::<K>(plan, false), told)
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
    if first.verdict == Verdict::Passed {
        return Ok(None);
    }
    let signature = first.verdict.signature();
    let ended = Moment(first.simulated.0);
    let mut cut = Shrinker::<K, _> { signature, verdict: first.verdict, plan, ended, run, runs: 1, told };
    while cut.pass() {}
    let Shrinker { plan, verdict, runs, .. } = cut;
    Ok(Some(Shrunk { plan, verdict, runs }))
}

/// The smallest plan so far.
struct Shrinker<K: Kit, T> {
    plan: Plan<K::Action>,
    signature: String,
    verdict: Verdict,
    /// When its run stopped.
    ended: Moment,
    run: fn(&Plan<K::Action>) -> Result<Outcome, WrongSetting>,
    runs: u32,
    told: T,
}

impl<K: Kit, T: FnMut(&Plan<K::Action>)> Shrinker<K, T> {
    /// Tries every reduction once; whether one was possible.
    fn pass(&mut self) -> bool {
        let sooner = self.heal_sooner();
        let less = self.drop_steps() | self.take_steps_apart();
        let plainer = self.drop_settings();
        let fewer = self.drop_hosts();
        let shorter = self.wait_less();
        // Last, for the reader's sake alone: it takes nothing away.
        sooner | less | plainer | fewer | shorter || self.round_times()
    }

    /// Keeps a smaller plan if it fails as the first did.
    fn take(&mut self, plan: Plan<K::Action>) -> bool {
        self.runs += 1;
        let Ok(outcome) = (self.run)(&plan) else { return false };
        let same = outcome.verdict.signature() == self.signature;
        if same {
            (self.plan, self.verdict) = (plan, outcome.verdict);
            self.ended = Moment(outcome.simulated.0);
            (self.told)(&self.plan);
        }
        same
    }

    /// Heals right after the last step, or a little later. What the run did not get to goes with it.
    fn heal_sooner(&mut self) -> bool {
        let ended = self.ended;
        let mut plan = self.plan.clone();
        plan.steps.retain(|step| step.at <= ended);
        let last = plan.steps.last().map_or(Moment::START, |step| step.at);
        [1, 10, 60, 300].into_iter().any(|seconds| {
            let heal_at = Moment((last + Duration::from_secs(seconds)).0.next_multiple_of(1_000_000));
            heal_at < self.plan.heal_at && self.take(Plan { heal_at, ..plan.clone() })
        })
    }

    /// Leaves out steps: the half of them first, in the end each by itself.
    fn drop_steps(&mut self) -> bool {
        let before = self.plan.steps.len();
        let mut width = before.div_ceil(2);
        while width > 0 {
            let mut at = 0;
            while at < self.plan.steps.len() {
                let mut less = self.plan.clone();
                less.steps.drain(at..(at + width).min(less.steps.len()));
                if !self.take(less) {
                    at += width;
                }
            }
            width /= 2;
        }
        self.plan.steps.len() < before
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
        let deed = |text: String| {
            let story = parse::<K>(&format!("nodes {nodes}\nat 0s {text}")).ok()?;
            Some(story.steps.into_iter().next()?.deed)
        };
        smaller_texts(&self.plan.steps[at].deed.to_string(), nodes).into_iter().filter_map(deed).collect()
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

    /// Leaves out the last host for as long as nothing names it.
    fn drop_hosts(&mut self) -> bool {
        let before = self.plan.setup.nodes;
        while self.plan.setup.nodes > 1 {
            let mut less = self.plan.clone();
            less.setup.nodes -= 1;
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
    fn round_times(&mut self) -> bool {
        let before: Vec<Moment> = self.plan.steps.iter().map(|step| step.at).collect();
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
        self.plan.steps.iter().map(|step| step.at).ne(before)
    }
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
mod tests {
    use super::*;
    use crate::campaign::{Difference, prepare};
    use crate::ctdb::CtdbKit;
    use crate::plan::{Overrides, Step};
    use crate::scenario::run::play;
    use crate::world::fault::{Fault, Target};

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
        let Shrunk { plan, verdict, .. } =
            shrink_by::<CtdbKit>(whole, run, |_| {}).unwrap().expect("it fails");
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
}
