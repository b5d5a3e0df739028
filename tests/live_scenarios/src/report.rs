//! What is printed: a line a step and an expectation while a scenario is played, then both sides' figures.

use std::collections::BTreeSet;
use std::fmt::Display;

use standin_core::time::Duration;
use standin_sim::kit::Kit;
use standin_sim::plan::Step;
use standin_sim::scenario::Expectation;
use standin_testbed::{Options, Program};

use crate::scenario::LiveScenario;

const COLUMNS: [&str; 4] = ["first served", "downtime", "longest", "split brain"];

/// What a client saw of one address, in the order of the columns; none: never.
pub(crate) type Figures = [Option<Duration>; COLUMNS.len()];

pub(crate) fn heading(scenario: &LiveScenario<impl Kit>, options: &Options, slack: Duration) -> String {
    let slack = match slack {
        Duration::ZERO => "no tolerance".into(),
        _ => format!("tolerance {}: real scripts take longer", seconds(slack)),
    };
    format!(
        "{}: {}\n{}, {} nodes, {} public addresses, {slack}; beside each time, the simulator's",
        scenario.file.display(),
        scenario.written.title.as_deref().unwrap_or_default(),
        programs(options),
        scenario.nodes(),
        options.public
    )
}

pub(crate) fn step(step: &Step<impl Display>, late: Duration) -> String {
    let late = if late == Duration::ZERO { String::new() } else { format!("  ({} late)", seconds(late)) };
    format!("{:<6}  at {:>8}  {:>9}  {}{late}", "", seconds(Duration(step.at.0)), "", step.deed)
}

/// When an expectation was decided here and in the simulator, after its step, and why it is broken.
pub(crate) fn expectation<F>(
    scenario: &LiveScenario<impl Kit>,
    one: &Expectation<F>,
    after: Duration,
    broken: Option<&str>,
) -> String {
    let there = scenario.simulated.kept.iter().find(|kept| kept.line == one.line && kept.text == one.text);
    let there = there.map_or("broken".into(), |kept| format!("+{}", seconds(kept.after)));
    let (word, why) = broken.map_or(("kept", String::new()), |why| ("BROKEN", format!("  ({why})")));
    format!("{word:<6}  {:>11}  {there:>9}  {}{why}", format!("+{}", seconds(after)), one.text)
}

/// An address a line: what a client saw of it here, and in the simulator. Then both verdicts.
pub(crate) fn figures(
    scenario: &LiveScenario<impl Kit>,
    options: &Options,
    status: i32,
    here: impl Iterator<Item = Figures>,
) -> String {
    let (name, simulated) = (programs(options), &scenario.simulated.outcome);
    let mut lines = Vec::new();
    if !simulated.addresses.is_empty() {
        lines.push(format!("{:<11}{}", "", COLUMNS.map(|what| format!("  {what:^21}")).concat()));
        lines.push(format!("{:<11}{}", "address", format!("  {name:>10} {:>10}", "simulated").repeat(4)));
    }
    for (here, one) in here.zip(&simulated.addresses) {
        let there: Figures =
            [one.served_after, Some(one.out.total), Some(one.out.longest), Some(one.twice.total)];
        let cell = |time: Option<Duration>| time.map_or("never".into(), seconds);
        let pairs = here
            .into_iter()
            .zip(there)
            .map(|(here, there)| format!("  {:>10} {:>10}", cell(here), cell(there)));
        lines.push(format!("{:<11}{}", one.address, String::from_iter(pairs)));
    }
    let verdict = |status| match status {
        0 => "passed",
        1 => "safety",
        2 => "liveness",
        _ => "crash",
    };
    let (there, what) = (verdict(simulated.verdict.exit_status().into()), simulated.verdict.what());
    lines.push(format!("{name}: {}; simulated: {there} {what}", verdict(status)));
    lines.iter().map(|line| format!("{}\n", line.trim_end())).collect()
}

fn programs(options: &Options) -> String {
    let name = |program: &Program| match program {
        Program::Standind { strict: true, .. } => "strict",
        Program::Standind { .. } | Program::Ctdbd | Program::Keepalived { .. } => program.name(),
    };
    let names: BTreeSet<&str> = options.programs.iter().map(name).collect();
    Vec::from_iter(names).join(" and ")
}

fn seconds(time: Duration) -> String {
    format!("{:.3}s", std::time::Duration::from_micros(time.0).as_secs_f64())
}
