//! Seeds in `cargo test`.

use std::io::{self, Write};
use std::{env, fs, thread};

use crate::campaign::{Totals, prepare, run_plan, run_seed};
use crate::kit::{Kit, WrongSetting};
use crate::outcome::Verdict;
use crate::page::{self, Heading};
use crate::plan::Overrides;
use crate::reruns::play_plan;
use crate::run::{Run, play_in};
use crate::shrink::{Shrunk, causes, shrink};
use crate::world::time::Moment;

/// Runs seeds. With `STANDIN_SEED` set it runs that one instead, and prints the trace of the shrunk failure;
/// `STANDIN_HTML` names a file for its page. "Sometimes" assertions that no seed has reached are listed on standard error.
///
/// # Panics
/// At the first that fails, with the promise, the shrunk scenario and the command that repeats it.
#[track_caller]
pub fn seeds<K: Kit>(seeds: impl IntoIterator<Item = u64>) {
    seeds_with::<K>(seeds, &Overrides::default());
}

/// [`seeds`], with settings, a size or faults given.
///
/// # Panics
/// As there, and if a setting is wrong.
#[track_caller]
pub fn seeds_with<K: Kit>(seeds: impl IntoIterator<Item = u64>, overrides: &Overrides) {
    let only = env::var("STANDIN_SEED").ok().map(|text| {
        text.parse().unwrap_or_else(|_| panic!("STANDIN_SEED is `{text}`: expected a whole number"))
    });
    let mut totals = Totals::new();
    for seed in only.into_iter().chain(seeds.into_iter().take_while(|_| only.is_none())) {
        let outcome = run_seed::<K>(seed, overrides, false).unwrap_or_else(|wrong| panic!("{wrong}"));
        if outcome.verdict != Verdict::Passed {
            match failure::<K>(seed, overrides, only.is_some()) {
                Ok(Some(report)) => panic!("{report}"),
                Ok(None) => panic!("seed {seed} failed, but not in a second run: {}", outcome.verdict.what()),
                Err(wrong) => panic!("{wrong}"),
            }
        }
        totals.add(outcome);
    }
    for name in totals.never_reached() {
        // Unlike `eprintln!`, this shows in a test that passes.
        let _ = writeln!(io::stderr(), "{}: NEVER REACHED in {} seeds: {name}", K::NAME, totals.runs);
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
            run_seed::<K>(seed, overrides, false).unwrap_or_else(|wrong| panic!("{wrong}")).verdict
                == Verdict::Passed
        };
        let is_found =
            (1..=limit).any(|seed| !passes(seed, &overrides) && passes(seed, &Overrides::default()));
        assert!(is_found, "the planted bug `{plant}` was not found within {limit} seeds");
    }
}

fn failure<K: Kit>(seed: u64, overrides: &Overrides, traced: bool) -> Result<Option<String>, WrongSetting> {
    let (_, plan) = prepare::<K>(seed, overrides)?;
    let steps = plan.steps.len();
    let Some(shrunk) = shrink::<K>(plan, |_| ())? else { return Ok(None) };
    let causes = causes::comments::<K>(&shrunk, &play_plan::<K>);
    let Shrunk { plan, verdict, .. } = shrunk;
    let outcome = run_plan::<K>(&plan, traced)?;
    outcome.lines.iter().for_each(|line| println!("{line}"));
    let package = env::var("CARGO_PKG_NAME").map(|name| format!(" -p {name}")).unwrap_or_default();
    let test = thread::current().name().filter(|name| *name != "main").unwrap_or_default().to_owned();
    let again = format!("STANDIN_SEED={seed} cargo test{package} {test}");
    if let Ok(file) = env::var("STANDIN_HTML") {
        let recorded = play_in(Run::recorded(K::new(&plan.setup)?, &plan.setup), &plan, Moment::NEVER);
        let heading = Heading { title: &format!("Seed {seed}, shrunk"), again: &again, traced: &again };
        if let Err(why) = fs::File::create(&file)
            .and_then(|mut out| page::write_plan::<K>(heading, &recorded, &plan, &mut out))
        {
            eprintln!("STANDIN_HTML: {file}: {why}");
        }
    }
    let promise =
        if outcome.promise.is_empty() { String::new() } else { format!("  expected: {}\n", outcome.promise) };
    Ok(Some(format!(
        "seed {seed} failed: {}\n  {}\n{promise}\n{} of its {steps} steps are enough:\n\n{causes}{plan}\n\
         with its trace: {again}\nwith a page:    STANDIN_HTML=run.html {again}\n",
        verdict.signature(),
        verdict.what(),
        plan.steps.len(),
    )))
}
