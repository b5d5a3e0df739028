//! Plays a scenario: its steps in order, its expectations followed all the while.

use standin_base::time::Duration;

use super::judge::{Breach, Observation};
use super::names::{Names, Statement};
use super::{Expectation, Scenario, When};
use crate::check::Violation;
use crate::kit::Kit;
use crate::outcome::{Outcome, Verdict};
use crate::panics::guarded;
use crate::plan::{Plan, Step, StepAction};
use crate::run::Run;
use crate::world::fault::Fault;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// What broken expectations are grouped by.
pub(crate) const CHECKER: &str = "expect";

/// An expectation that came true.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kept {
    /// Its line in the file.
    pub line: usize,
    /// Its words.
    pub text: String,
    /// When it was decided, after the step it belongs to.
    pub after: Duration,
}

/// What came of a scenario.
#[derive(Clone, Debug)]
pub struct Played {
    /// What came of its run.
    pub outcome: Outcome,
    /// The expectations kept until it ended, in the order of their lines.
    pub kept: Vec<Kept>,
}

/// What came of a scenario, with what the stable [`Played`] has no field for.
pub(crate) struct Judged {
    pub(crate) played: Played,
    /// The line of the expectation that failed, if one did.
    pub(crate) failed_line: Option<usize>,
}

/// Plays a scenario to its end, or to the first promise that breaks.
///
/// A `heal` with no action after it demands what the heal at a campaign's end demands, if the run
/// goes on long enough for the cluster to settle.
#[must_use]
pub fn play<K: Kit>(kit: K, scenario: &Scenario<K::Action, K::Fact>, keep_trace: bool) -> Played {
    play_in(Run::new(kit, &scenario.setup, keep_trace), scenario)
}

/// [`play`] in a run that has not begun, with all that it was made to keep.
#[must_use]
pub fn play_in<K: Kit>(run: Run<K>, scenario: &Scenario<K::Action, K::Fact>) -> Played {
    play_noting_names(run, scenario, None).played
}

/// [`play`] without a trace, which also tells which expectation failed.
pub(crate) fn judge<K: Kit>(kit: K, scenario: &Scenario<K::Action, K::Fact>) -> Judged {
    play_noting_names(Run::new(kit, &scenario.setup, false), scenario, None)
}

/// [`play_in`], which also records the names that the steps and expectations use, and those that exist.
#[inline(never)]
pub(super) fn play_noting_names<K: Kit>(
    mut run: Run<K>,
    scenario: &Scenario<K::Action, K::Fact>,
    mut names: Option<&mut Names>,
) -> Judged {
    let mut applied = 0;
    let mut watch = Watch::<K> {
        expectations: &scenario.expectations,
        open: Vec::new(),
        kept: Vec::new(),
        failed_line: None,
    };
    run.may_exit = scenario.may_exit;
    let moved = guarded(|| {
        if scenario.starts {
            run.start();
        }
        watch.open(&mut run, 0);
        for (place, step) in scenario.steps.iter().enumerate() {
            watch.pass(&mut run, step.at);
            if run.broken().is_some() {
                break;
            }
            run.forget_recent();
            if let Some(names) = &mut names {
                names.observe(&run);
                names.step(&run, scenario.lines[place], &step.deed);
            }
            applied += 1;
            run.apply(&step.deed);
            watch.look(&mut run, false);
            watch.open(&mut run, place + 1);
        }
        watch.pass(&mut run, scenario.end);
        watch.close(&mut run);
        let healed = healed(&scenario.steps);
        let settled = healed.is_some_and(|at| run.world.now() >= at + run.kit.settles_within());
        run.finish(settled);
    });
    if let Some(names) = names {
        names.observe(&run);
        for one in scenario.expectations.iter().filter(|one| one.steps <= applied) {
            names.uses::<K>(one.line, Statement::Fact(&one.fact));
        }
    }
    watch.kept.sort_by_key(|&(place, _)| place);
    let outcome = run.outcome(moved.err().map(Verdict::Crash));
    let kept = watch.kept.into_iter().map(|(_, kept)| kept).collect();
    Judged { played: Played { outcome, kept }, failed_line: watch.failed_line }
}

impl<A: Clone, F> Scenario<A, F> {
    /// The plan that does the same, if there is one: as a shrunk seed, it ends with a heal and expects nothing.
    pub(crate) fn as_plan(&self) -> Option<Plan<A>> {
        let heal_at = healed(&self.steps).filter(|_| self.starts && self.expectations.is_empty())?;
        let steps = self.steps.split_last().filter(|(last, _)| last.at == heal_at)?.1.to_vec();
        Some(Plan { setup: self.setup.clone(), steps, families: Vec::new(), heal_at })
    }
}

/// When everything was healed for good.
fn healed<A>(steps: &[Step<A>]) -> Option<Moment> {
    let last = steps.iter().rev().find(|step| !matches!(step.deed, StepAction::Look))?;
    matches!(last.deed, StepAction::Fault(Fault::Heal)).then_some(last.at)
}

/// Follows the expectations whose time has come.
struct Watch<'s, K: Kit> {
    expectations: &'s [Expectation<K::Fact>],
    /// Places of those undecided, and since when each holds that has to last.
    open: Vec<(usize, Option<Duration>)>,
    kept: Vec<(usize, Kept)>,
    failed_line: Option<usize>,
}

impl<K: Kit> Watch<'_, K> {
    /// Takes up the expectations of the last of `steps` steps.
    fn open(&mut self, run: &mut Run<K>, steps: usize) {
        let here = self.expectations.iter().enumerate().filter(|(_, one)| one.steps == steps);
        self.open.extend(here.map(|(place, _)| (place, None)));
        self.look(run, false);
    }

    /// Lets time pass, stopping at every moment some expectation waits for.
    fn pass(&mut self, run: &mut Run<K>, until: Moment) {
        while run.broken().is_none() {
            let now = run.world.now();
            let marks = self.open.iter().flat_map(|&(place, held)| marks(&self.expectations[place], held));
            let next = marks.filter(|mark| *mark > now).min().map_or(until, |mark| mark.min(until));
            run.until(next, |run| {
                self.look(run, false);
                run.broken().is_none()
            });
            self.look(run, true);
            if next == until {
                return;
            }
        }
    }

    /// Decides what can be decided. `over` says that nothing more happens at this moment.
    fn look(&mut self, run: &mut Run<K>, over: bool) {
        if run.broken().is_some() {
            return;
        }
        let mut open = std::mem::take(&mut self.open);
        open.retain_mut(|(place, held)| {
            let place = *place;
            let one = &self.expectations[place];
            let seen = |host: HostId, kind: &str| run.noticed(host, kind);
            let holds = run.kit.holds(&run.world, &one.fact, &seen);
            let passed = run.world.now().since(one.since);
            match one.judge(Observation { holds, asked: passed, known: passed, over }, held) {
                None => return true,
                Some(Ok(after)) => {
                    self.kept.push((place, Kept { line: one.line, text: one.text.clone(), after }));
                }
                Some(Err(breach)) => {
                    let mut violation = violation(one, breach, run.world.now());
                    if let Some(actual) = run.kit.actual(&run.world, &one.fact, &seen) {
                        violation.what += &format!(": {actual}");
                    }
                    self.failed_line.get_or_insert(one.line);
                    run.fail(violation);
                }
            }
            false
        });
        self.open = open;
    }

    /// What is undecided at the end was not kept. A scenario read from text leaves nothing.
    fn close(&mut self, run: &mut Run<K>) {
        if run.broken().is_none()
            && let Some(&(place, _)) = self.open.first()
        {
            let one = &self.expectations[place];
            self.failed_line = Some(one.line);
            run.fail(Violation::liveness(CHECKER, said(one, "the run is over before that")));
        }
    }
}

/// The moments at which an expectation has to be looked at even if nothing happens.
fn marks<F>(one: &Expectation<F>, held: Option<Duration>) -> impl Iterator<Item = Moment> + use<F> {
    let first = match one.when {
        When::Between(after, _) => Some(one.since + after),
        When::Now | When::Within(_) | When::Throughout(_) => None,
    };
    let lasted = held.map(|held| one.since + held + one.lasting);
    first.into_iter().chain([one.since + one.when.deadline()]).chain(lasted)
}

/// The broken promise, in words.
fn violation<F: std::fmt::Display>(one: &Expectation<F>, breach: Breach, now: Moment) -> Violation {
    let clock = Duration(now.0);
    let but = match breach {
        Breach::False => "it is false".to_owned(),
        Breach::Interrupted => format!("it is false at {clock}"),
        Breach::TooEarly => format!("it is true already at {clock}"),
        Breach::TooLate => format!("it is still false at {clock}"),
        Breach::DidNotLast(held) => {
            format!("it was true from {} on, and no longer at {clock}", Duration((one.since + held).0))
        }
    };
    let kind = if breach.is_liveness() { Violation::liveness } else { Violation::safety };
    kind(CHECKER, said(one, &but))
}

/// `line 4: expected within 40s of 60s: leader n1; it is still false at 100s`.
fn said<F: std::fmt::Display>(one: &Expectation<F>, but: &str) -> String {
    let since = Duration(one.since.0);
    let when = match one.when {
        When::Now => format!("at {since}"),
        When::Within(span) => format!("within {span} of {since}"),
        When::Between(after, within) => format!("after {after} and within {within} of {since}"),
        When::Throughout(span) => format!("throughout {span} from {since}"),
    };
    let lasting =
        if one.lasting == Duration::ZERO { String::new() } else { format!(", for {}", one.lasting) };
    format!("line {}: expected {when}{lasting}: {}; {but}", one.line, one.claim())
}
