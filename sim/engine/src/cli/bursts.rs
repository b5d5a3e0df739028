//! `sim --bursts`, `--pairs` and `--triples`: one short run, or a campaign of them.

use std::path::Path;

use super::burst_results::{self, BurstTally, as_scenario, kind};
use super::campaign_file::{CampaignFile, RunKind, Seeds};
use super::checkpoint::{self, Output, share};
use super::options::Sim;
use super::output_file::AtomicFile;
use super::report::{Paint, grouped, indented, paragraph, rate, section, spinner};
use super::wall_clock::{self, Stopwatch};
use super::workers::run_seeds;
use super::{Program, Refusal, print};
use crate::bursts::{Bursts, Exception, Report, Series};
use crate::kit::Kit;
use crate::page;
use crate::plan::Overrides;
use crate::run::Run;
use crate::scenario::command::prepare;
use crate::scenario::run::play_in;

/// A command line that asks for short runs.
struct Request<'a> {
    args: &'a Sim,
    bursts: Bursts,
    series: Series,
    overrides: Overrides,
    kind: RunKind,
    protocol: &'static str,
    /// The command for one run, without its number.
    command: String,
}

/// Returns the exit status.
pub(super) fn run<K: Kit>(program: Program<'_>, args: &Sim, bursts: Bursts) -> Result<u8, Refusal> {
    let (series, kind) = if args.pairs {
        (Series::Pairs, RunKind::Pairs)
    } else if args.triples {
        (Series::Triples, RunKind::Triples)
    } else {
        (Series::Random, RunKind::Bursts)
    };
    let plant = args.plant.as_ref().map(|plant| format!(" --plant {plant}")).unwrap_or_default();
    let command = format!("{} sim --protocol {} --{}s{plant} --seed", program.name, K::NAME, kind.noun());
    let request =
        Request { args, bursts, series, overrides: args.overrides::<K>()?, kind, protocol: K::NAME, command };
    if args.seed.is_some() || (args.seeds.is_none() && args.bursts) {
        return request.single::<K>(args.seed.unwrap_or_else(wall_clock::seed));
    }
    if args.plan || args.shrink || args.html.is_some() {
        return Err(Refusal::usage("--plan, --shrink and --html require --seed".to_owned()));
    }
    let rounds = if args.all_distances { bursts.distances } else { 1 };
    let all = if args.triples { (bursts.triples)() } else { bursts.pairs * rounds };
    request.campaign(Seeds::new(args.from, args.seeds.unwrap_or(all))?)
}

impl Request<'_> {
    fn check_number(&self, number: u64) -> Result<(), Refusal> {
        let last = self.bursts.pairs * self.bursts.distances;
        if self.series == Series::Pairs && !(1..=last).contains(&number) {
            return Err(Refusal::usage(format!("--pairs: there is no pair {number}; expected 1 to {last}")));
        }
        Ok(())
    }

    /// The command that repeats a run.
    fn again(&self, number: u64) -> String {
        format!("{} {number}", self.command)
    }

    fn tally(&self, from: u64) -> BurstTally {
        BurstTally::new(self.protocol, self.args.plant.as_deref(), from, self.args.shard.is_some())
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
        if let Some(path) = &self.args.json {
            let mut tally = self.tally(number);
            tally.add(number, &self.again(number), &report);
            let single = CampaignFile::new(self.kind, Seeds::new(number, 1)?, None, vec![tally.result]);
            checkpoint::replace(path, &single)?;
        }
        if !self.args.shrink {
            print(&self.describe(number, &report));
        } else if let Some(finding) = report.failure().or(report.findings.first()) {
            print(&as_scenario(finding, &self.again(number)));
        } else {
            eprintln!("{} {number} passes: there is nothing to shrink", self.kind.noun());
        }
        Ok(report.failure().map_or(0, |failure| failure.verdict.exit_status()))
    }

    fn describe(&self, number: u64, report: &Report) -> String {
        let paint = Paint::stdout();
        let mut text = format!(
            "{}\n{}",
            paint.bold(&format!("{} {number}", self.kind.noun())),
            indented(&report.scenario, 2)
        );
        for finding in &report.findings {
            if finding.is_delay {
                text += &section(paint, "delay", &paragraph(finding.verdict.what()));
            }
            if let Some(Exception { is_defect, name, sentence }) = finding.exception {
                let body = paragraph(finding.verdict.what()) + &paragraph(sentence);
                text += &section(paint, &format!("{} {name}", kind(is_defect)), &body);
            }
        }
        text += &match report.failure() {
            Some(failure) => format!(
                "\n{}  this scenario fails in the same way:\n{}",
                paint.bad("FAILED"),
                as_scenario(failure, &self.again(number))
            ),
            None if report.findings.is_empty() && self.series == Series::Triples => {
                format!(
                    "\n{}  no address stays down beside a host that could serve it\n",
                    paint.good("PASSED")
                )
            }
            None if report.findings.is_empty() => {
                format!("\n{}  clients got what an ideal cluster gives\n", paint.good("PASSED"))
            }
            None if report.is_delay() => format!("\n{}  with a short delay\n", paint.caution("PASSED")),
            None => format!("\n{}  with known harm\n", paint.caution("PASSED")),
        };
        text + &format!("\nrun again: {}\n", self.again(number))
    }

    fn write_page<K: Kit>(&self, number: u64, report: &Report, path: &Path) -> Result<(), Refusal> {
        let file = AtomicFile::begin(path)?;
        let (kit, scenario) = prepare::<K>(&report.scenario).expect("a burst's scenario is valid");
        let play = |run| play_in(run, &scenario).outcome;
        let outcome = play(Run::recorded(kit, &scenario.setup));
        let again = self.again(number);
        let heading = page::Heading {
            title: &format!("{} {number}", self.kind.noun()),
            again: &again,
            traced: &format!("{again} --plan"),
        };
        file.finish(|out| page::write_closely::<K>(heading, &outcome, None, play, out))
    }

    fn campaign(&self, campaign: Seeds) -> Result<u8, Refusal> {
        self.check_number(campaign.from)?;
        self.check_number(campaign.last())?;
        let Self { args, bursts, series, kind, .. } = *self;
        let ours = share(args, kind, campaign)?;
        let mut tally = self.tally(ours.from);
        let file_of =
            |tally: &BurstTally| CampaignFile::new(kind, campaign, args.shard, vec![tally.result.clone()]);
        let empty = file_of(&tally);
        let mut output = Output::open(args, ours, &empty)?;
        print(&output.opening(args, &empty));
        let overrides = self.overrides.clone();
        let run = move |number| (number, (bursts.run)(series, number, &overrides));

        let (left, watch, spinner) = (output.left(), Stopwatch::start(), spinner(String::new()));
        let mut result = Ok(());
        let is_interrupted = run_seeds(left, args.threads(), args.time_limit(), run, |(number, report)| {
            result = report.map(|report| tally.add(number, &self.again(number), &report));
            let (runs, failed) = (tally.result.seeds, tally.result.seeds - tally.result.passed);
            spinner.set_message(format!("{} of {}, {failed} failed", grouped(runs), kind.count(left.seeds)));
            output.poll(|| file_of(&tally));
            result.is_ok() && (args.plant.is_none() || failed == 0)
        });
        spinner.finish_and_clear();
        result?;
        let speed = grouped(rate(tally.result.seeds * 60, watch.cpu().as_nanos()));
        let totals = [
            ("took", format!("{:.1}s", watch.wall().as_secs_f64())),
            ("speed", format!("{speed} {}s per CPU minute", kind.noun())),
        ];
        let file = output.with_earlier(file_of(&tally), is_interrupted);
        output.finish(&file)?;
        // The search for a planted bug is meant to stop early.
        let planned = if args.plant.is_some() { file.ran() } else { ours.seeds };
        print(&burst_results::report(Paint::stdout(), &file, planned, &totals, args.verbose));
        Ok(file.exit_status())
    }
}
