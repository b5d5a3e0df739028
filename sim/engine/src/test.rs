//! Runs the simulator in `cargo test`: [`seeds`] searches for bugs, [`scenario`] keeps a found one from returning, and [`plants`]
//! tests the tests.
//!
//! | variable | effect |
//! |---|---|
//! | `STANDIN_SEED=7` | runs only that seed, and prints its trace, or that of its shrunk failure. A test that passes needs `-- --nocapture` |
//! | `STANDIN_HTML=run.html` | writes a page with the messages and states of the failure, or else of the first seed |
//! | `STANDIN_STRICT=1` | turns warnings into failures, like [`Overrides::strict`] |
//!
//! [`plants`] ignores these. To see a planted bug's failure, pass [`Overrides::plant`] to [`seeds_with`].
//!
//! A line of a trace has the simulated time in seconds, the host (`--` for a fault), the state of all hosts, and the event:
//!
//! ```text
//! 0.900000  --   L..cc  cut private n0 | n1 n2
//! ```
//!
//! Each host has one character: `.` is a running server, `L` a leader, and `c` a client. `!` is starting or not
//! [well](crate::peer::Peer::is_well), `-` has no process, `#` no power, `z` is paused, and `~` slow.

use std::io::{self, Write};
use std::sync::{Mutex, PoisonError};
use std::{env, fs, thread};

use crate::campaign::{Totals, doubts, prepare, run_plan, run_seed};
use crate::kit::{Kit, WrongSetting};
use crate::outcome::{Outcome, Verdict};
use crate::page::{self, Heading};
use crate::plan::{Overrides, Plan, Setup};
use crate::reruns::play_plan;
use crate::run::{Run, play_in};
use crate::scenario::parse::{needs_its_seed, parse};
use crate::scenario::run::{self, play};
use crate::shrink::{Shrunk, causes, shrink};
use crate::world::time::Moment;

/// Runs a simulation for each seed, which determines its cluster, its faults and all delays.
///
/// It warns on standard error, also without `--nocapture`, where a pass would mean little: if the first seed or a failing
/// one does not repeat, if no client operation succeeds, and of "sometimes" assertions that no seed has reached.
///
/// # Panics
/// At the first seed that fails, with the violated invariant, the shrunk scenario and the command that repeats it.
#[track_caller]
pub fn seeds<K: Kit>(seeds: impl IntoIterator<Item = u64>) {
    seeds_with::<K>(seeds, &Overrides::default());
}

/// [`seeds`], with settings, a size, faults or a planted bug given.
///
/// # Panics
/// As there, and if a setting is wrong.
#[track_caller]
pub fn seeds_with<K: Kit>(seeds: impl IntoIterator<Item = u64>, overrides: &Overrides) {
    let (only, mut totals) = (chosen_seed(), Totals::new());
    let doubt = |what: String| doubt::<K>(&what, overrides.strict);
    for seed in only.into_iter().chain(seeds.into_iter().take_while(|_| only.is_none())) {
        let outcome = valid(run_seed::<K>(seed, overrides, false));
        let has_failed = outcome.verdict != Verdict::Passed;
        if has_failed || totals.runs == 0 {
            let difference = valid(doubts::difference::<K>(&outcome, overrides));
            assert!(
                !has_failed || difference.is_none(),
                "seed {seed} failed: {}\n{}",
                outcome.verdict.what(),
                difference.unwrap_or_default()
            );
            difference.into_iter().for_each(doubt);
        }
        if has_failed {
            match valid(failure::<K>(seed, overrides, only.is_some())) {
                Some(report) => panic!("{report}"),
                None => panic!("seed {seed} failed, but not in a second run: {}", outcome.verdict.what()),
            }
        } else if totals.runs == 0 && (only.is_some() || env::var_os("STANDIN_HTML").is_some()) {
            let (_, plan) = valid(prepare::<K>(seed, overrides));
            valid(show::<K>(&plan, &format!("Seed {seed}"), only.is_some()));
        }
        totals.add(outcome);
    }
    doubts::no_success(&totals).into_iter().for_each(doubt);
    for name in totals.never_reached() {
        warn::<K>(&format!("NEVER REACHED in {} seeds: {name}", totals.runs));
    }
}

/// Runs a scenario, such as the shrunk one that a failing test has printed, with its own seed and then with each of `seeds`.
///
/// A fix shifts the timing, so that one seed alone may pass by luck. Other seeds keep the faults, and draw all delays anew.
/// It warns as [`seeds`] does. Ranges of times and the header `catches` are left to the command `scenario check`.
///
/// ```ignore
/// standin_sim::test::scenario::<DenseKit<Node>>(include_str!("lost_write.scn"), 1..=100);
/// ```
///
/// # Panics
/// If the text is no valid scenario, or at the first seed that fails.
#[track_caller]
pub fn scenario<K: Kit>(text: &str, seeds: impl IntoIterator<Item = u64>) {
    let mut scenario = match parse::<K>(text) {
        Ok(scenario) => scenario,
        Err(problems) => panic!("{}", problems.render("scenario", text.as_bytes())),
    };
    let (only, mut totals) = (chosen_seed(), Totals::new());
    let (own, needs_its_seed) = (scenario.setup.seed, needs_its_seed::<K>(text));
    let others = seeds.into_iter().take_while(|_| only.is_none());
    for seed in [only.unwrap_or(own)].into_iter().chain(others) {
        scenario.setup.seed = seed;
        if needs_its_seed && seed != own {
            scenario.expectations.clear();
        }
        let once = || play(valid(K::new(&scenario.setup)), &scenario, only.is_some()).outcome;
        let outcome = once();
        outcome.lines.iter().for_each(|line| println!("{line}"));
        if totals.runs == 0 || outcome.verdict != Verdict::Passed {
            if !doubts::agree(&outcome, &once()) {
                doubt::<K>(&format!("seed {seed} does not repeat. {}", doubts::NONDETERMINISM), false);
            }
            let (plan, play) = (scenario.as_plan(), |run| run::play_in(run, &scenario).outcome);
            valid(write_page::<K>(&scenario.setup, &format!("Scenario, seed {seed}"), plan.as_ref(), play));
        }
        assert!(
            outcome.verdict == Verdict::Passed,
            "the scenario failed with seed {seed}: {}\n  {}\n\nwith its trace: {}\n",
            outcome.verdict.signature(),
            outcome.verdict.what(),
            command(seed),
        );
        totals.add(outcome);
    }
    if let Some(what) = doubts::no_success(&totals) {
        doubt::<K>(&what, false);
    }
}

/// Tests the tests: runs seeds from 1 on with each planted bug, until one fails that passes without it.
///
/// # Panics
/// If a bug is not found within its number of seeds.
#[track_caller]
pub fn plants<K: Kit>() {
    for &(plant, limit) in K::PLANTS {
        let overrides = Overrides { plant: Some(plant.to_owned()), ..Overrides::default() };
        let passes = |seed, overrides: &Overrides| {
            valid(run_seed::<K>(seed, overrides, false)).verdict == Verdict::Passed
        };
        let is_found =
            (1..=limit).any(|seed| !passes(seed, &overrides) && passes(seed, &Overrides::default()));
        assert!(is_found, "the planted bug `{plant}` was not found within {limit} seeds");
    }
}

#[track_caller]
fn valid<T>(result: Result<T, WrongSetting>) -> T {
    match result {
        Ok(value) => value,
        Err(wrong) => panic!("{wrong}"),
    }
}

fn chosen_seed() -> Option<u64> {
    let text = env::var("STANDIN_SEED").ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("STANDIN_SEED is `{text}`: expected a whole number")))
}

/// Warns that a pass may mean nothing, or fails if the test or the environment is strict.
fn doubt<K: Kit>(what: &str, is_strict: bool) {
    let is_set = env::var_os("STANDIN_STRICT").is_some_and(|value| value != "0" && !value.is_empty());
    assert!(!is_strict && !is_set, "{what}");
    warn::<K>(&format!("WARNING: {what}"));
}

/// Unlike `eprintln!`, this shows in a test that passes.
fn warn<K: Kit>(what: &str) {
    let _ = writeln!(io::stderr(), "{}: {what}", K::NAME);
}

/// The command that runs the current test with one seed.
fn command(seed: u64) -> String {
    let package = env::var("CARGO_PKG_NAME").map(|name| format!(" -p {name}")).unwrap_or_default();
    let test = thread::current().name().filter(|name| *name != "main").unwrap_or_default().to_owned();
    format!("STANDIN_SEED={seed} cargo test{package} {test}")
}

/// Prints a plan's trace if `traced`, and writes its page if one is wanted. Returns the invariant that it violates, if any.
fn show<K: Kit>(plan: &Plan<K::Action>, title: &str, traced: bool) -> Result<&'static str, WrongSetting> {
    let outcome = run_plan::<K>(plan, traced)?;
    outcome.lines.iter().for_each(|line| println!("{line}"));
    write_page::<K>(&plan.setup, title, Some(plan), |run| play_in(run, plan, Moment::NEVER))?;
    Ok(outcome.promise)
}

/// Writes the page of the run that `play` repeats, if one is wanted.
fn write_page<K: Kit>(
    setup: &Setup,
    title: &str,
    plan: Option<&Plan<K::Action>>,
    play: impl Fn(Run<K>) -> Outcome,
) -> Result<(), WrongSetting> {
    /// All tests write the same file, and one that passes must not replace a failure.
    static SHOWS_FAILURE: Mutex<bool> = Mutex::new(false);
    let Ok(file) = env::var("STANDIN_HTML") else { return Ok(()) };
    let (recorded, again) = (play(Run::recorded(K::new(setup)?, setup)), command(setup.seed));
    let mut shows_failure = SHOWS_FAILURE.lock().unwrap_or_else(PoisonError::into_inner);
    if *shows_failure && recorded.verdict == Verdict::Passed {
        return Ok(());
    }
    *shows_failure = recorded.verdict != Verdict::Passed;
    let heading = Heading { title, again: &again, traced: &again };
    let write = |mut out| page::write_closely::<K>(heading, &recorded, plan, play, &mut out);
    if let Err(why) = fs::File::create(&file).and_then(write) {
        warn::<K>(&format!("STANDIN_HTML: {file}: {why}"));
    }
    Ok(())
}

fn failure<K: Kit>(seed: u64, overrides: &Overrides, traced: bool) -> Result<Option<String>, WrongSetting> {
    let (_, plan) = prepare::<K>(seed, overrides)?;
    let steps = plan.steps.len();
    let Some(shrunk) = shrink::<K>(plan, |_| ())? else { return Ok(None) };
    let causes = causes::comments::<K>(&shrunk, &play_plan::<K>);
    let Shrunk { plan, verdict, .. } = shrunk;
    let (promise, again) = (show::<K>(&plan, &format!("Seed {seed}, shrunk"), traced)?, command(seed));
    let promise = if promise.is_empty() { String::new() } else { format!("  expected: {promise}\n") };
    Ok(Some(format!(
        "seed {seed} failed: {}\n  {}\n{promise}\n{} of its {steps} steps are enough:\n\n{causes}{plan}\n\
         with its trace: {again}\nwith a page:    STANDIN_HTML=run.html {again}\n\
         as a test:      pass the scenario above to `test::scenario`\n",
        verdict.signature(),
        verdict.what(),
        plan.steps.len(),
    )))
}
