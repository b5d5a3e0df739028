//! `sim --bursts` and `sim --pairs`: one short run, or a campaign of them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration as Wall;

use super::campaign_file::Seeds;
use super::options::Sim;
use super::output_file::AtomicFile;
use super::report::{Paint, facts, grouped, indented, paragraph, rate, section, spinner};
use super::wall_clock::{self, Stopwatch};
use super::workers::run_seeds;
use super::{CRASH, INTERRUPTED, Program, Refusal, print};
use crate::bursts::{Bursts, Exception, Report, Series, Shrunk};
use crate::kit::Kit;
use crate::page;
use crate::plan::Overrides;
use crate::run::Run;
use crate::scenario::command::prepare;
use crate::scenario::run::play_in;

/// How many findings a campaign prints without `--verbose`.
const FAILURES_SHOWN: usize = 5;

/// A command line that asks for short runs.
struct Request<'a> {
    args: &'a Sim,
    bursts: Bursts,
    series: Series,
    overrides: Overrides,
    /// `burst` or `pair`.
    noun: &'static str,
    /// The command for one run, without its number.
    command: String,
}

/// Returns the exit status.
pub(super) fn run<K: Kit>(program: Program<'_>, args: &Sim, bursts: Bursts) -> Result<u8, Refusal> {
    let series = if args.pairs { Series::Pairs } else { Series::Random };
    let noun = if args.pairs { "pair" } else { "burst" };
    let plant = args.plant.as_ref().map(|plant| format!(" --plant {plant}")).unwrap_or_default();
    let command = format!("{} sim --protocol {} --{noun}s{plant} --seed", program.name, K::NAME);
    let request = Request { args, bursts, series, overrides: args.overrides::<K>()?, noun, command };
    if args.seed.is_some() || args.seeds.is_none() && !args.pairs {
        return request.single::<K>(args.seed.unwrap_or_else(wall_clock::seed));
    }
    if args.plan || args.shrink || args.html.is_some() {
        return Err(Refusal::usage("--plan, --shrink and --html require --seed".to_owned()));
    }
    let rounds = if args.all_distances { bursts.distances } else { 1 };
    request.campaign(Seeds::new(args.from, args.seeds.unwrap_or(bursts.pairs * rounds))?)
}

impl Request<'_> {
    fn check_number(&self, number: u64) -> Result<(), Refusal> {
        let last = self.bursts.pairs * self.bursts.distances;
        if self.series == Series::Pairs && !(1..=last).contains(&number) {
            return Err(Refusal::usage(format!("--pairs: there is no pair {number}; expected 1 to {last}")));
        }
        Ok(())
    }

    fn single<K: Kit>(&self, number: u64) -> Result<u8, Refusal> {
        self.check_number(number)?;
        let report = (self.bursts.run)(self.series, number, &self.overrides)?;
        if self.args.plan {
            print(&report.scenario);
            return Ok(0);
        }
        if let Some(path) = &self.args.html {
            self.write_page::<K>(number, &report, path)?;
        }
        if !self.args.shrink {
            print(&self.describe(number, &report));
        } else if let Some(finding) = report.failure().or(report.findings.first()) {
            print(&self.as_scenario(number, finding));
        } else {
            eprintln!("{} {number} passes: there is nothing to shrink", self.noun);
        }
        Ok(report.failure().map_or(0, |failure| failure.verdict.exit_status()))
    }

    fn describe(&self, number: u64, report: &Report) -> String {
        let paint = Paint::stdout();
        let mut text =
            format!("{}\n{}", paint.bold(&format!("{} {number}", self.noun)), indented(&report.scenario, 2));
        for finding in &report.findings {
            if let Some(Exception { is_defect, name, sentence }) = finding.exception {
                let body = paragraph(finding.verdict.what()) + &paragraph(sentence);
                text += &section(paint, &format!("{} {name}", kind(is_defect)), &body);
            }
        }
        text += &match report.failure() {
            Some(failure) => format!(
                "\n{}  this scenario fails in the same way:\n{}",
                paint.bad("FAILED"),
                self.as_scenario(number, failure)
            ),
            None if report.findings.is_empty() => {
                format!("\n{}  clients got what an ideal cluster gives\n", paint.good("PASSED"))
            }
            None => format!("\n{}  with known harm\n", paint.caution("PASSED")),
        };
        text + &format!("\nrun again: {} {number}\n", self.command)
    }

    fn as_scenario(&self, number: u64, finding: &Shrunk) -> String {
        let Shrunk { verdict, faults, scenario, .. } = finding;
        let heading = format!(
            "{}: {}\nfaults: {}\nfrom: {} {number}",
            verdict.signature(),
            verdict.what().trim_end(),
            faults.join(", "),
            self.command
        );
        heading.lines().flat_map(|line| ["# ", line, "\n"]).chain([scenario.as_str()]).collect()
    }

    fn write_page<K: Kit>(&self, number: u64, report: &Report, path: &Path) -> Result<(), Refusal> {
        let file = AtomicFile::begin(path)?;
        let (kit, scenario) = prepare::<K>(&report.scenario).expect("a burst's scenario is valid");
        let play = |run| play_in(run, &scenario).outcome;
        let outcome = play(Run::recorded(kit, &scenario.setup));
        let again = format!("{} {number}", self.command);
        let heading = page::Heading {
            title: &format!("{} {number}", self.noun),
            again: &again,
            traced: &format!("{again} --plan"),
        };
        file.finish(|out| page::write_closely::<K>(heading, &outcome, None, play, out))
    }

    fn campaign(&self, seeds: Seeds) -> Result<u8, Refusal> {
        self.check_number(seeds.from)?;
        self.check_number(seeds.from + (seeds.seeds - 1))?;
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let jobs = self.args.jobs.map_or(cores, |jobs| jobs as usize);
        let limit = self.args.minutes.as_ref().map(|minutes| Wall::from_micros(minutes.span.as_micros()));
        let Self { bursts, series, .. } = *self;
        let overrides = self.overrides.clone();
        let run = move |number| (number, (bursts.run)(series, number, &overrides));

        let watch = Stopwatch::start();
        let spinner = spinner(String::new());
        let mut totals = Totals::default();
        let mut result = Ok(());
        let is_interrupted = run_seeds(seeds, jobs, limit, run, |(number, report)| {
            result = report.map(|report| totals.add(number, report));
            spinner.set_message(format!(
                "{} of {} {}s, {} failed",
                totals.runs, seeds.seeds, self.noun, totals.failed
            ));
            result.is_ok() && (self.args.plant.is_none() || totals.failed == 0)
        });
        spinner.finish_and_clear();
        result?;
        print(&self.summary(seeds, &totals, watch.cpu()));
        let statuses: Vec<_> =
            totals.failures.iter().map(|(_, failure)| failure.verdict.exit_status()).collect();
        let worst = [CRASH, 1, 2].into_iter().find(|status| statuses.contains(status));
        Ok(worst.unwrap_or(if is_interrupted { INTERRUPTED } else { 0 }))
    }

    fn summary(&self, seeds: Seeds, totals: &Totals, cpu: Wall) -> String {
        let paint = Paint::stdout();
        let Totals { runs, failed, matches, failures } = totals;
        let speed = grouped(rate(runs * 60, cpu.as_nanos()));
        let mut text = format!(
            "{} {}s from {} in {} CPU seconds, {speed} per CPU minute\n",
            grouped(*runs),
            self.noun,
            seeds.from,
            cpu.as_secs()
        );
        for is_defect in [false, true] {
            let rows = matches.iter().filter(|(exception, _)| exception.is_defect == is_defect);
            let rows = rows.map(|(exception, (count, first))| {
                (exception.name, format!("{:>6}  first: {first}", grouped(*count)))
            });
            text +=
                &section(paint, &format!("runs with {}s", kind(is_defect)), &facts(&Vec::from_iter(rows)));
        }
        let shown = if self.args.verbose { failures.len() } else { FAILURES_SHOWN };
        for (number, failure) in failures.iter().take(shown) {
            text += &format!("\n{}", self.as_scenario(*number, failure));
        }
        if failures.len() > shown {
            text += &format!("\n--verbose prints {} more findings\n", failures.len() - shown);
        }
        let verdict = if *failed == 0 { paint.good("PASSED") } else { paint.bad("FAILED") };
        text + &format!("\n{verdict}  {} passed, {} failed\n", grouped(runs - failed), grouped(*failed))
    }
}

const fn kind(is_defect: bool) -> &'static str {
    if is_defect { "known defect" } else { "accepted limit" }
}

#[derive(Default)]
struct Totals {
    runs: u64,
    failed: u64,
    /// How many runs have matched each, and the first of them.
    matches: BTreeMap<Exception, (u64, u64)>,
    /// Each with the number of its run.
    failures: Vec<(u64, Shrunk)>,
}

impl Totals {
    fn add(&mut self, number: u64, report: Report) {
        self.runs += 1;
        self.failed += u64::from(report.failure().is_some());
        for exception in BTreeSet::from_iter(report.findings.iter().filter_map(|finding| finding.exception)) {
            self.matches.entry(exception).or_insert((0, number)).0 += 1;
        }
        let failures = report.findings.into_iter().filter(|finding| finding.exception.is_none());
        self.failures.extend(failures.map(|failure| (number, failure)));
    }
}
