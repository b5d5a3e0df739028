//! Runs one seed and reports its plan, its result and the command that repeats it.

use std::io::{self, BufWriter, Write};
use std::time::Duration as Wall;

use standin_core::time::Duration;

use super::options::{Sim, families};
use super::output_file::AtomicFile;
use super::report::{
    FIGURES, Paint, addresses, facts, figures, grouped, indented, long, rate, section, spinner, tally,
};
use super::trace_view::Traced;
use super::{Program, Refusal, campaign, lead_up, print, wall_clock};
use crate::campaign::{prepare, run_twice};
use crate::kit::Kit;
use crate::outcome::{Exit, Outcome, Verdict};
use crate::page;
use crate::plan::{Overrides, Plan};
use crate::run::{Run, play_in, play_logged};
use crate::shrink::{Shrunk, shrink, shrink_by};
use crate::snapshots::Snapshots;
use crate::trace::Line;

const EXITS_SHOWN: usize = 5;

/// Runs a seed; the answer is the verdict's exit status.
pub(super) fn run<K: Kit>(
    program: Program<'_>,
    args: &Sim,
    seed: u64,
    overrides: &Overrides,
) -> Result<u8, Refusal> {
    let (kit, plan) = prepare::<K>(seed, overrides)?;
    if args.plan {
        print(&as_scenario::<K>(program, &plan));
        return Ok(0);
    }
    if args.shrink {
        return shrunk::<K>(program, args, plan);
    }
    args.view.check::<K>(plan.setup.nodes)?;
    if args.check_determinism && args.view.trace == Some(Traced::Inputs) {
        return Err(Refusal::usage("--trace inputs does not go with --check-determinism".to_owned()));
    }
    if !args.view.state.is_empty() {
        return args.view.states(&Snapshots::of(kit, &plan), plan.setup.nodes, &mut io::stdout().lock());
    }
    let json = args.trace_json.as_deref().map(AtomicFile::begin).transpose()?;
    let html = args.html.as_deref().map(AtomicFile::begin).transpose()?;
    let result = args.json.as_deref().map(AtomicFile::begin).transpose()?;
    let paint = Paint::stdout();
    print(&drew::<K>(paint, &plan, args.dense));
    let keep = args.view.trace.is_some() || json.is_some();
    let spinner = spinner(format!("seed {seed} runs"));
    let (outcome, cpu) = wall_clock::cpu_of(|| {
        if args.check_determinism {
            run_twice::<K>(&plan)
        } else if html.is_some() {
            Ok(play_in(Run::recorded(kit, &plan.setup), &plan, args.view.inputs_from()))
        } else {
            Ok(play_logged(kit, &plan, keep, args.view.inputs_from()))
        }
    });
    spinner.finish_and_clear();
    let outcome = outcome?;
    if args.view.trace.is_some() {
        let mut out = BufWriter::new(io::stdout().lock());
        // A reader that has gone away wants no more.
        let mut lines = outcome.lines.iter().filter(|line| args.view.shows(line));
        let _ = writeln!(out).and_then(|()| lines.try_for_each(|line| writeln!(out, "{line}")));
    }
    if let Some(json) = json {
        json.finish(|out| outcome.lines.iter().try_for_each(|line| writeln!(out, "{}", json_line(line))))?;
    }
    if let Some(html) = html {
        let again = args.bare().again_with(program, outcome.protocol, seed);
        let traced = format!("{again} --trace");
        let heading = page::Heading { title: &format!("Seed {seed}"), again: &again, traced: &traced };
        html.finish(|out| page::write_plan::<K>(heading, &outcome, &plan, out))?;
    }
    // Two runs took the time.
    let cpu = if args.check_determinism { cpu / 2 } else { cpu };
    let lead_up = lead_up::told::<K>(program, paint, args, overrides, &outcome)?;
    print(&report::<K>(program, paint, args, &outcome, &lead_up, cpu));
    let status = outcome.verdict.exit_status();
    if let Some(file) = result {
        campaign::write_single::<K>(program, args, overrides, outcome, file)?;
    }
    Ok(status)
}

fn as_scenario<K: Kit>(program: Program<'_>, plan: &Plan<K::Action>) -> String {
    let protocol =
        if program.is_default(K::NAME) { String::new() } else { format!("protocol {}\n", K::NAME) };
    format!("{protocol}{plan}")
}

/// What of a plan its failure needs, as a scenario whose title says how it fails.
fn shrunk<K: Kit>(program: Program<'_>, args: &Sim, plan: Plan<K::Action>) -> Result<u8, Refusal> {
    let (seed, steps) = (plan.setup.seed, plan.steps.len());
    let spinner = spinner(format!("seed {seed}: {steps} steps"));
    let told = |plan: &Plan<K::Action>| {
        spinner.set_message(format!("seed {seed}: {} of {steps} steps are left", plan.steps.len()));
    };
    let smaller = if args.check_determinism {
        shrink_by::<K>(plan, run_twice::<K>, told)
    } else {
        shrink::<K>(plan, told)
    };
    spinner.finish_and_clear();
    let Some(Shrunk { plan, verdict, runs }) = smaller? else {
        eprintln!("seed {seed} passes: there is nothing to cut down");
        return Ok(0);
    };
    let mut text = String::new();
    for line in format!("{}: {}", verdict.signature(), verdict.what()).lines() {
        text += &format!("# {line}\n");
    }
    let left = plan.steps.len();
    text += &format!(
        "#\n# {left} of {steps} steps are left after {runs} runs of\n# {}\n",
        args.again(program, seed)
    );
    print(&(text + &as_scenario::<K>(program, &plan)));
    Ok(verdict.exit_status())
}

/// What the seed expanded to.
fn drew<K: Kit>(paint: Paint, plan: &Plan<K::Action>, is_dense: bool) -> String {
    let setup = &plan.setup;
    let settings: Vec<_> = setup.settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let faults = plan.steps.iter().filter(|step| step.family.is_some()).count();
    let or = |text: String, else_: &str| if text.is_empty() { else_.to_owned() } else { text };
    let mut rows = vec![
        ("protocol", K::NAME.to_owned()),
        ("nodes", setup.nodes.to_string()),
        ("settings", or(settings.join(" "), "defaults")),
        ("families", or(plan.families.join(" "), "none")),
        ("", format!("{} of {} are on", plan.families.len(), families::<K>(is_dense).len())),
        ("faults", grouped(faults as u64)),
        ("length", format!("{} until everything is healed", long(Duration(plan.heal_at.0)))),
    ];
    if let Some(plant) = &setup.plant {
        rows.insert(1, ("planted", plant.clone()));
    }
    format!("{}\n{}", paint.bold(&format!("seed {}", setup.seed)), facts(&rows))
}

/// The verdict in a line, and what broke under it.
pub(crate) fn verdict(paint: Paint, verdict: &Verdict) -> String {
    let how = match verdict {
        Verdict::Passed => return format!("{}\n", paint.good("PASSED")),
        Verdict::Broken(_) => verdict.signature().replacen(": ", "  ", 1),
        Verdict::Crash(_) => "crash".to_owned(),
    };
    format!("{}  {how}\n{}", paint.bad("FAILED"), indented(verdict.what(), 2))
}

fn report<K: Kit>(
    program: Program<'_>,
    paint: Paint,
    args: &Sim,
    outcome: &Outcome,
    lead_up: &str,
    cpu: Wall,
) -> String {
    let nanos = cpu.as_nanos();
    let mut text = format!("\n{}", verdict(paint, &outcome.verdict));
    if let Some(at) = outcome.failed_at {
        let explained = outcome.verdict.explained::<K>().unwrap_or_default();
        let rows = [
            ("at", at.to_string()),
            ("expected", outcome.promise.to_owned()),
            ("explained", explained.to_owned()),
        ];
        let told: Vec<_> = rows.into_iter().filter(|(_, what)| !what.is_empty()).collect();
        text += &facts(&told);
    }
    text += lead_up;
    text += &section(paint, "daemons that ended by themselves", &exits(&outcome.exits));
    text += &section(paint, FIGURES, &figures(&outcome.figures));
    text += &section(paint, "addresses", &addresses(&outcome.addresses));
    text += &section(paint, "checks", &tally(outcome.checks.iter().copied()));
    text +=
        &section(paint, "faults", &tally(outcome.faults.iter().map(|(name, times)| (name.as_str(), *times))));
    let simulated = rate(outcome.simulated.as_micros(), nanos) / 1_000_000;
    let speed = grouped(rate(outcome.counts.events, nanos));
    let mut rows = vec![
        ("simulated", long(outcome.simulated)),
        ("events", grouped(outcome.counts.events)),
        ("notices", grouped(outcome.notices)),
        ("speed", format!("{speed} events/s, {} simulated s per CPU s", grouped(simulated))),
    ];
    if args.check_determinism && outcome.verdict.signature() != "safety: determinism" {
        rows.push(("repeats", "two runs, one trace".to_owned()));
    }
    text += &section(paint, "totals", &facts(&rows));
    text += &format!("\ntrace hash {:016x}\n", outcome.hash);
    text += &format!("run again: {}\n", args.again_with(program, outcome.protocol, outcome.seed));
    if outcome.verdict != Verdict::Passed {
        text += &format!("cut down:  {}\n", args.less_with(program, outcome.protocol, outcome.seed));
    }
    text
}

/// The first few exits, and how many there were.
fn exits(exits: &[Exit]) -> String {
    let shown: Vec<String> = exits.iter().take(EXITS_SHOWN).map(ToString::to_string).collect();
    let more = exits.len().saturating_sub(EXITS_SHOWN);
    let more = if more == 0 { String::new() } else { format!("\nand {more} more") };
    indented(&(shown.join("\n") + &more), 2)
}

/// A trace line for other programs. The hash is text: JSON's numbers do not hold 64 bits.
#[derive(serde::Serialize)]
struct JsonLine<'a> {
    at_us: u64,
    host: Option<String>,
    columns: &'a str,
    kind: &'a str,
    text: &'a str,
    hash: String,
}

fn json_line(line: &Line) -> String {
    let Line { at, host, columns, kind, text, hash } = line;
    let (host, hash) = (host.map(|host| host.to_string()), format!("{hash:016x}"));
    let line = JsonLine { at_us: at.0, host, columns, kind, text, hash };
    serde_json::to_string(&line).expect("texts and numbers always become JSON")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Violation;
    use crate::world::ids::HostId;
    use crate::world::time::Moment;

    #[test]
    fn a_verdict_names_the_checker_and_what_it_saw() {
        let shown = |it: Verdict| verdict(Paint::PLAIN, &it);
        assert_eq!(shown(Verdict::Passed), "PASSED\n");
        let broken = Violation::liveness("served", "10.0.0.1\nis nowhere".into());
        assert_eq!(shown(Verdict::Broken(broken)), "FAILED  liveness  served\n  10.0.0.1\n  is nowhere\n");
        assert_eq!(shown(Verdict::Crash("a.rs:7: no: x".into())), "FAILED  crash\n  a.rs:7: no: x\n");
    }

    #[test]
    fn a_trace_line_reads_as_json() {
        let (columns, kind, text) = ("..".to_owned(), "said".to_owned(), "\"60\"".to_owned());
        let line = Line { at: Moment(7), host: Some(HostId(1)), columns, kind, text, hash: u64::MAX };
        assert_eq!(
            json_line(&line),
            r#"{"at_us":7,"host":"n1","columns":"..","kind":"said","text":"\"60\"","hash":"ffffffffffffffff"}"#
        );
    }
}
