//! What led to a failure: the run's last seconds again, with every input and effect.

use super::report::{Paint, indented, section};
use super::{Program, options::Sim};
use crate::campaign::doubts::NONDETERMINISM;
use crate::campaign::prepare;
use crate::check::ENDLESS_WORK;
use crate::circumstances::{Circumstances, named_hosts};
use crate::kit::{Kit, WrongSetting};
use crate::outcome::{Outcome, Verdict};
use crate::panics::calls_of_panic;
use crate::plan::Overrides;
use crate::run::{Run, play_in};
use crate::trace::Line;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// Lines shown.
const LINES: usize = 15;
/// How long before the failure they may lie, in microseconds.
const BEFORE: u64 = 2_000_000;

/// Runs the seed again up to its failure; nothing to tell of a run that passed.
pub(super) fn told<K: Kit>(
    program: Program<'_>,
    paint: Paint,
    args: &Sim,
    overrides: &Overrides,
    outcome: &Outcome,
) -> Result<String, WrongSetting> {
    let Some(at) = outcome.failed_at else { return Ok(String::new()) };
    let (kit, plan) = prepare::<K>(outcome.seed, overrides)?;
    let is_flood = outcome.verdict.violates(ENDLESS_WORK);
    let from = Moment(at.0.saturating_sub(if is_flood { 100 } else { BEFORE }));
    let (again, calls) = calls_of_panic(|| play_in(Run::recorded(kit, &plan.setup), &plan, from));
    if again.hash != outcome.hash {
        let what = format!(
            "This seed does not repeat, so that cannot be shown. `--check-determinism` finds where two runs part.\n{NONDETERMINISM}"
        );
        return Ok(section(paint, "what led to it", &indented(&what, 2)));
    }
    let hosts = named_hosts(outcome.verdict.what());
    // A failure may have been found some time after it happened.
    let until = again.lines.partition_point(|line| line.at <= at);
    let lines = last_lines(&again.lines[..until], from, &hosts);
    let mut text = String::new();
    if matches!(outcome.verdict, Verdict::Crash(_)) && !calls.is_empty() {
        text += &section(paint, "called by", &indented(&calls.join("\n"), 2));
    }
    for (heading, lines) in Circumstances::of(&again).sections() {
        text += &section(paint, heading, &indented(&lines, 2));
    }
    text += &section(paint, "what led to it", &indented(&lines.join("\n"), 2));
    let closer =
        Sim { check_determinism: false, ..args.bare() }.again_with(program, outcome.protocol, outcome.seed);
    let seconds = from.0 / 1_000_000;
    text += &format!("\nfull trace:  {closer} --trace inputs --trace-from {seconds}s\n");
    let host = hosts.first().copied().or_else(|| again.lines.last()?.host).unwrap_or(HostId(0));
    text += &format!("node state:  {closer} --state {host}@{at}\n");
    Ok(text)
}

/// The last lines before the failure that concern these hosts, or any if there are none.
fn last_lines(lines: &[Line], from: Moment, hosts: &[HostId]) -> Vec<String> {
    let concerns = |line: &&Line| {
        line.at >= from && (hosts.is_empty() || line.host.is_none_or(|host| hosts.contains(&host)))
    };
    let mut last: Vec<String> =
        lines.iter().rev().filter(concerns).take(LINES).map(Line::to_string).collect();
    last.reverse();
    last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_names_its_hosts() {
        assert_eq!(named_hosts("10.0.1.5 is on n2, n10 and n2's; none is on n"), [HostId(2), HostId(10)]);
        assert!(named_hosts("no leader").is_empty());
    }

    #[test]
    fn the_last_lines_are_those_of_the_hosts_concerned() {
        let line = |at: u64, host| Line { text: at.to_string(), ..Line::bare(at, host, "said") };
        let lines = [line(1, Some(1)), line(2, Some(0)), line(3, None), line(4, Some(1))];
        let shown = last_lines(&lines, Moment(2), &[HostId(1)]);
        assert_eq!(shown.len(), 2);
        assert!(shown[0].ends_with("said 3") && shown[1].ends_with("said 4"), "{shown:?}");
        assert_eq!(last_lines(&lines, Moment(0), &[]).len(), 4);
    }
}
