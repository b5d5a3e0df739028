//! Runs one seed and reports its plan, its result and the command that repeats it.

use std::io::{self, BufWriter, Write};
use std::time::Duration as Wall;

use super::options::{Sim, families};
use super::output_file::AtomicFile;
use super::report::{
    FIGURES, Paint, addresses, facts, figures, grouped, indented, long, measured, paragraph, rate, section,
    spinner, tally,
};
use super::trace_view::Traced;
use super::{Program, Refusal, campaign, figure_keys, lead_up, print, shrink, story, wall_clock};
use crate::campaign::{prepare, run_twice};
use crate::check::DETERMINISM;
use crate::explanation::{Explanation, SplitBrain};
use crate::kit::Kit;
use crate::outcome::{Outcome, Verdict};
use crate::page;
use crate::plan::{Overrides, Plan};
use crate::run::{Run, play_in};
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
        return shrink::seed::<K>(program, args, plan);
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
    print(&header(paint, &kit, &plan, args));
    let keep = args.view.trace.is_some() || json.is_some() || html.is_some();
    let spinner = spinner(format!("seed {seed} runs"));
    let mut run = Run::new(kit, &plan.setup, keep).with_recording();
    let explanation = run.explain();
    let (outcome, cpu) = wall_clock::cpu_of(|| play_in(run, &plan, args.view.inputs_from()));
    let story = story::tell(&outcome, args.verbose);
    let outcome = if args.check_determinism { run_twice::<K>(&plan) } else { Ok(outcome) };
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
    let explanation = explanation.take();
    let mut text = format!("\n{}", verdict::<K>(paint, &outcome, &explanation, args.verbose));
    text += &lead_up::told::<K>(program, paint, args, overrides, &outcome)?;
    text += &section(paint, "what happened", &story);
    text += &measurements(paint, &outcome, &explanation, args.verbose);
    if args.verbose {
        text += &counters(paint, &outcome, cpu);
    }
    print(&(text + &footer(program, args, &outcome)));
    let status = outcome.verdict.exit_status();
    if let Some(file) = result {
        campaign::write_single::<K>(program, args, overrides, outcome, &explanation.evidence, file)?;
    }
    Ok(status)
}

pub(super) fn as_scenario<K: Kit>(program: Program<'_>, plan: &Plan<K::Action>) -> String {
    let protocol = if program.is_implied_in_scenarios(K::NAME) {
        String::new()
    } else {
        format!("protocol {}\n", K::NAME)
    };
    format!("{protocol}{plan}")
}

/// The cluster and the faults that the seed has drawn.
fn header<K: Kit>(paint: Paint, kit: &K, plan: &Plan<K::Action>, args: &Sim) -> String {
    let setup = &plan.setup;
    let mut text = format!(
        "{}: protocol {}, {}\n",
        paint.bold(&format!("seed {}", setup.seed)),
        K::NAME,
        plan.size_in_words(kit.cluster_size(setup)),
    );
    let mut rows = Vec::from_iter(setup.plant.clone().map(|plant| ("planted bug", plant)));
    if args.verbose {
        let or = |text: String, else_: &str| if text.is_empty() { else_.to_owned() } else { text };
        let settings: Vec<_> = setup.settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
        rows.extend([
            ("hosts", setup.nodes.to_string()),
            ("settings", or(settings.join(" "), "defaults")),
            ("families", or(plan.families.join(" "), "none")),
            ("", format!("{} of {} are enabled", plan.families.len(), families::<K>(args).len())),
        ]);
    }
    text += &facts(&rows);
    text
}

/// The verdict, and under it the invariants that held or the one that was violated.
fn verdict<K: Kit>(paint: Paint, outcome: &Outcome, explanation: &Explanation, verbose: bool) -> String {
    let how = match &outcome.verdict {
        Verdict::Passed => return passed(paint, outcome, explanation, verbose),
        Verdict::Broken(violation) => format!("{}  {}", violation.kind.name(), violation.checker),
        Verdict::Crash(_) => "crash".to_owned(),
    };
    let rows = [
        ("at", outcome.failed_at.map(|at| at.to_string()).unwrap_or_default()),
        ("invariant", outcome.promise.to_owned()),
        ("see", outcome.verdict.explained::<K>().unwrap_or_default()),
    ];
    let rows: Vec<_> = rows.into_iter().filter(|(_, what)| !what.is_empty()).collect();
    format!("{}  {how}\n{}{}", paint.bad("FAILED"), indented(outcome.verdict.what(), 2), facts(&rows))
}

fn passed(paint: Paint, outcome: &Outcome, explanation: &Explanation, verbose: bool) -> String {
    let Explanation { checked, unchecked, .. } = explanation;
    let (split_brain, why) = explanation.split_brain(outcome);
    let mut text = paint.passed(split_brain);
    text += &match why {
        Some(why) => format!("\n{}\n{}\n", paragraph(&why), paint.bold("invariants that held")),
        None if split_brain == SplitBrain::Excluded && !outcome.addresses.is_empty() => {
            "  no split brain, and these invariants held:\n".to_owned()
        }
        None => "  these invariants held:\n".to_owned(),
    };
    if !verbose {
        let total = checked.len() + unchecked.len();
        let count =
            format!("all that this seed exercises, {} of {total} (--verbose names them)", checked.len());
        return text + &paragraph(&count);
    }
    text +=
        &facts(&checked.iter().map(|(name, statement)| (*name, (*statement).to_owned())).collect::<Vec<_>>());
    if !unchecked.is_empty() {
        text += &paragraph(&format!("(not exercised by this seed: {})", unchecked.join(", ")));
    }
    text
}

/// What clients saw, and why.
fn measurements(paint: Paint, outcome: &Outcome, explanation: &Explanation, verbose: bool) -> String {
    let mut text =
        section(paint, "assumptions", &paragraph(&explanation.evidence.breaches().unwrap_or_default()));
    text += &section(paint, "what a client saw", &addresses(&outcome.addresses));
    if let Some((address, causes)) = &explanation.downtime {
        let lines = causes.iter().map(|(cause, time)| format!("  {:>7}  {cause}\n", measured(time.0)));
        text += &section(paint, &format!("why {address} was down"), &lines.collect::<String>());
    }
    // Beside addresses, the figures about split brain explain its column; the others are for developers.
    let mut shown = outcome.figures.clone();
    shown
        .retain(|what, _| verbose || outcome.addresses.is_empty() || figure_keys::is_about_split_brain(what));
    text += &section(paint, FIGURES, &figures(&shown));
    let mut exits = explanation.exits(&outcome.exits);
    if !verbose && exits.len() > EXITS_SHOWN {
        let more = exits.split_off(EXITS_SHOWN).len();
        exits.push(format!("and {more} more"));
    }
    let is_expected = outcome.verdict == Verdict::Passed;
    let heading = if is_expected { "daemon exits (expected under these faults)" } else { "daemon exits" };
    text + &section(paint, heading, &indented(&exits.join("\n"), 2))
}

/// The counts that only developers need.
fn counters(paint: Paint, outcome: &Outcome, cpu: Wall) -> String {
    let nanos = cpu.as_nanos();
    let simulated = rate(outcome.simulated.as_micros(), nanos) / 1_000_000;
    let speed = grouped(rate(outcome.counts.events, nanos));
    let totals = [
        ("simulated", long(outcome.simulated)),
        ("events", grouped(outcome.counts.events)),
        ("notices", grouped(outcome.notices)),
        ("speed", format!("{speed} events/s, {} simulated s per CPU s", grouped(simulated))),
    ];
    section(paint, "checks", &tally(outcome.checks.iter().copied()))
        + &section(
            paint,
            "faults",
            &tally(outcome.faults.iter().map(|(name, times)| (name.as_str(), *times))),
        )
        + &section(paint, "totals", &facts(&totals))
}

/// The trace hash, and the commands to go on with.
fn footer(program: Program<'_>, args: &Sim, outcome: &Outcome) -> String {
    let repeats = args.check_determinism && !outcome.verdict.violates(DETERMINISM);
    let repeats = if repeats { ", the same in two runs" } else { "" };
    let mut text = format!("\ntrace hash {:016x}{repeats}\n", outcome.hash);
    text += &format!("run again: {}\n", args.again_with(program, outcome.protocol, outcome.seed));
    if outcome.verdict != Verdict::Passed {
        text += &format!("shrink:    {}\n", args.less_with(program, outcome.protocol, outcome.seed));
    }
    if !args.verbose && args.html.is_none() {
        text += "more:      --plan prints a scenario, --html FILE draws the run, --verbose adds details\n";
    }
    text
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
    use crate::campaign::run_seed;
    use crate::check::Violation;
    use crate::test_protocol::TickerKit;
    use crate::world::ids::HostId;
    use crate::world::time::Moment;

    #[test]
    fn a_verdict_names_the_checker_and_what_it_saw() {
        let calm = Overrides { families: Some(Vec::new()), ..Overrides::default() };
        let outcome = run_seed::<TickerKit>(1, &calm, false).unwrap();
        let shown = |it: Verdict| {
            let outcome = Outcome { verdict: it, ..outcome.clone() };
            verdict::<TickerKit>(Paint::PLAIN, &outcome, &Explanation::default(), false)
        };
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
