//! A campaign: many seeds side by side, told as if they had run one after the other.

use std::io::{self, IsTerminal};
use std::time::Duration as Wall;

use indicatif::{ProgressBar, ProgressStyle};
use standin_base::time::Duration;

use super::assumptions::Assumptions;
use super::campaign_file::{CampaignFile, ClusterSize, ProtocolResult, RunKind, Runs, Seeds, turn};
use super::checkpoint::{Output, share};
use super::options::Sim;
use super::output_file::AtomicFile;
use super::protocol_options::warn_if_not_tunable;
use super::report::{
    FIGURES, Paint, facts, grouped, indented, long, paragraph, percentiles, rate, section, tally, worst,
    wrapped,
};
use super::shrunk_failures::{self, Member, ShrinkSeed, listed};
use super::wall_clock::Stopwatch;
use super::workers::{is_interrupted, run_seeds};
use super::{Program, Refusal, print, report};
use crate::campaign::{Totals, doubts, examine, examine_twice, failure_groups, prepare};
use crate::explanation::{Evidence, SplitBrain};
pub use crate::fan_out::fan_out;
use crate::kit::{Kit, WrongSetting};
use crate::outcome::{Outcome, Verdict};
use crate::plan::Overrides;

type RunSeed = fn(u64, &Overrides) -> Result<(Outcome, Evidence), WrongSetting>;
type Repeat = fn(&Outcome, &Overrides) -> Result<Option<String>, WrongSetting>;

/// A protocol that takes part in a campaign.
pub(super) struct Participant {
    name: &'static str,
    plants: &'static [(&'static str, u64)],
    overrides: Overrides,
    run: RunSeed,
    /// None if `run` does that.
    repeat: Option<Repeat>,
    size: fn(u64, &Overrides) -> Result<u32, WrongSetting>,
    shrink: ShrinkSeed,
}

/// The number of nodes that a seed's cluster begins with.
fn cluster_size<K: Kit>(seed: u64, overrides: &Overrides) -> Result<u32, WrongSetting> {
    let (kit, plan) = prepare::<K>(seed, &Overrides { families: Some(Vec::new()), ..overrides.clone() })?;
    Ok(kit.cluster_size(&plan.setup))
}

impl Participant {
    /// A kit's protocol, if the options fit the kit.
    pub(super) fn of<K: Kit>(args: &Sim) -> Result<Self, Refusal> {
        let overrides = args.overrides::<K>()?;
        let size = cluster_size::<K>;
        size(args.from, &overrides)?;
        warn_if_not_tunable::<K>(args);
        let run: RunSeed = if args.check_determinism { examine_twice::<K> } else { examine::<K> };
        let repeat = (!args.check_determinism).then_some(doubts::difference::<K> as Repeat);
        Ok(Self {
            name: K::NAME,
            plants: K::PLANTS,
            overrides,
            run,
            repeat,
            size,
            shrink: shrunk_failures::shrink_seed::<K>,
        })
    }
}

/// What one protocol's seeds have shown so far.
#[derive(Clone, Default)]
struct Tally {
    totals: Totals,
    /// Trace hashes, of a shard only.
    hashes: Vec<u64>,
    sizes: Vec<ClusterSize>,
    assumptions: Option<Assumptions>,
}

/// Runs a campaign; the answer is the worst failure's exit status. Several protocols take turns, seed by
/// seed: of two the first has the odd ones.
pub(super) fn run(
    program: Program<'_>,
    args: &Sim,
    seeds: u64,
    participants: &[Participant],
) -> Result<u8, Refusal> {
    let campaign = Seeds::new(args.from, seeds)?;
    let ours = share(args, RunKind::Seeds, campaign)?;
    let mut tallies = vec![Tally::default(); participants.len()];
    let file_of = |tallies: &[Tally]| {
        let results = participants.iter().zip(tallies).map(
            |(participant, Tally { totals, hashes, sizes, assumptions })| {
                let Participant { name: protocol, overrides, .. } = participant;
                let runs = Runs { program, args, protocol, overrides };
                let result = ProtocolResult::new(
                    &runs,
                    ours.from,
                    totals,
                    args.shard.is_some().then_some(&hashes[..]),
                );
                ProtocolResult { sizes: sizes.clone(), assumptions: assumptions.clone(), ..result }
            },
        );
        CampaignFile::new(RunKind::Seeds, campaign, args.shard, results.collect())
    };
    let empty = file_of(&tallies);
    let mut output = Output::open(args, ours, &empty)?;
    print(&output.opening(args, &empty));
    let (done, left) = (output.resumed_after(), output.left());

    let runs: Vec<_> =
        participants.iter().map(|it| (it.run, it.repeat, it.size, it.overrides.clone())).collect();
    let run = move |seed: u64| {
        let at = turn(seed, runs.len());
        let (run, repeat, size, overrides) = &runs[at];
        let ended = run(seed, overrides).and_then(|(outcome, evidence)| {
            let is_first = seed - left.from < runs.len() as u64;
            let difference = match repeat {
                Some(repeat) if is_first || outcome.verdict != Verdict::Passed => {
                    repeat(&outcome, overrides)?
                }
                _ => None,
            };
            Ok((outcome, evidence, size(seed, overrides)?, difference))
        });
        (at, ended)
    };
    let watch = Stopwatch::start();
    let (mut wrong, mut first_difference) = (None, None);
    let mut progress = Progress::new(left.seeds, watch);
    let interrupted = run_seeds(left, args.threads(), args.time_limit(), run, |(at, ended)| match ended {
        Ok((outcome, evidence, nodes, difference)) => {
            first_difference = first_difference.take().or(difference);
            let Tally { totals, hashes, sizes, assumptions } = &mut tallies[at];
            Assumptions::append(assumptions, Assumptions::of(&outcome, &evidence).as_ref());
            ClusterSize { nodes, seeds: 1 }.add_to(sizes);
            let before = totals.failures.len();
            if args.shard.is_some() {
                hashes.push(outcome.hash);
            }
            totals.add(outcome);
            if let [known @ .., new] = &totals.failures[..]
                && known.len() == before
                && known.iter().all(|failure| failure.signature != new.signature)
            {
                progress.tell(&format!("seed {} failed: {}: {}", new.seed, new.signature, new.what));
            }
            progress.show(&tallies);
            output.poll(|| file_of(&tallies));
            args.plant.is_none() || tallies[at].totals.failures.is_empty()
        }
        Err(refused) => {
            wrong = Some(refused);
            false
        }
    });
    progress.finish();
    if let Some(wrong) = wrong {
        return Err(wrong.into());
    }
    let mut file = output.with_earlier(file_of(&tallies), interrupted);
    // Before shrinking, which would lower the speed.
    let alone = participants.len() == 1 && done == 0;
    let times: Vec<_> = file.protocols.iter().map(|result| time_taken(args, result, &watch, alone)).collect();
    // Shrinking can take minutes, which a campaign with a time limit does not have.
    let shrinks = args.json.is_some() && args.plant.is_none() && args.minutes.is_none();
    if shrinks && file.protocols.iter().any(|it| !it.failures.is_empty()) {
        output.save_unfinished(file.clone());
        for (Participant { shrink, overrides, .. }, result) in participants.iter().zip(&mut file.protocols) {
            shrunk_failures::shrink_first(&mut result.failures, args.threads(), |entry| {
                shrink(program, entry, overrides)
            });
        }
        file.interrupted |= is_interrupted();
    }
    output.finish(&file)?;
    let report = Report { program, paint: Paint::stdout(), file: &file, verbose: args.verbose };
    for ((participant, result), took) in participants.iter().zip(&file.protocols).zip(&times) {
        print(&report.protocol(result, took));
        if let Some(plant) = &args.plant {
            print(&found(plant, participant, result));
        }
    }
    // The search for a planted bug is meant to stop early.
    print(&report.total(if args.plant.is_some() { file.ran() } else { ours.seeds }));
    let doubted = warn(first_difference, &tallies);
    Ok(if args.strict && file.exit_status() == 0 { doubted } else { file.exit_status() })
}

/// Prints why the result may mean nothing. Returns the exit status for `--strict`: 1 for a difference, 2 without a success.
fn warn(difference: Option<String>, tallies: &[Tally]) -> u8 {
    let unanswered = tallies.iter().filter_map(|tally| Some((2, doubts::no_success(&tally.totals)?)));
    let all: Vec<_> = difference.map(|what| (1, what)).into_iter().chain(unanswered).collect();
    all.iter().for_each(|(_, what)| eprintln!("warning: {what}"));
    all.first().map_or(0, |(status, _)| *status)
}

/// Writes a single run as a campaign of one seed.
pub(super) fn write_single<K: Kit>(
    program: Program<'_>,
    args: &Sim,
    overrides: &Overrides,
    outcome: Outcome,
    evidence: &Evidence,
    file: AtomicFile,
) -> Result<(), Refusal> {
    let from = outcome.seed;
    let sizes = vec![ClusterSize { nodes: cluster_size::<K>(from, overrides)?, seeds: 1 }];
    let assumptions = Assumptions::of(&outcome, evidence);
    let mut totals = Totals::new();
    totals.add(outcome);
    let runs = Runs { program, args, protocol: K::NAME, overrides };
    let result = ProtocolResult { sizes, assumptions, ..ProtocolResult::new(&runs, from, &totals, None) };
    let single = CampaignFile::new(RunKind::Seeds, Seeds::new(from, 1)?, None, vec![result]);
    file.finish(|out| single.write(out))
}

/// How far a campaign is: a bar on a terminal, else a line now and then.
struct Progress {
    bar: Option<ProgressBar>,
    seeds: u64,
    watch: Stopwatch,
    next_line: Wall,
}

const BETWEEN_LINES: Wall = Wall::from_secs(10);

impl Progress {
    fn new(seeds: u64, watch: Stopwatch) -> Self {
        let bar = io::stderr().is_terminal().then(|| {
            let style = "{bar:30} {pos}/{len} seeds  {msg}  {eta} left";
            let style = ProgressStyle::with_template(style).expect("the template is well formed");
            let bar = ProgressBar::new(seeds).with_style(style.progress_chars("##-"));
            bar.enable_steady_tick(Wall::from_millis(200));
            bar
        });
        Self { bar, seeds, watch, next_line: BETWEEN_LINES }
    }

    fn show(&mut self, tallies: &[Tally]) {
        let wall = self.watch.wall();
        let runs: u64 = tallies.iter().map(|tally| tally.totals.runs).sum();
        let said = || {
            let events = tallies.iter().map(|tally| tally.totals.counts.events).sum();
            let failed: usize = tallies.iter().map(|tally| tally.totals.failures.len()).sum();
            format!("{failed} failed  {} events/s", grouped(rate(events, wall.as_nanos())))
        };
        match &self.bar {
            Some(bar) => {
                bar.set_position(runs);
                bar.set_message(said());
            }
            None if wall >= self.next_line => {
                eprintln!("{}s  {runs}/{} seeds  {}", wall.as_secs(), self.seeds, said());
                self.next_line = wall + BETWEEN_LINES;
            }
            None => {}
        }
    }

    /// Says something that cannot wait for the end.
    fn tell(&self, what: &str) {
        match &self.bar {
            Some(bar) => bar.println(what),
            None => eprintln!("{what}"),
        }
    }

    fn finish(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

/// How long a campaign took, and how fast it was.
fn time_taken(
    args: &Sim,
    result: &ProtocolResult,
    watch: &Stopwatch,
    alone: bool,
) -> Vec<(&'static str, String)> {
    let mut rows = vec![("took", format!("{:.1}s", watch.wall().as_secs_f64()))];
    // Two protocols side by side share the time.
    if alone {
        // A second run of each seed, to compare, takes its time too.
        let runs = if args.check_determinism { 2 } else { 1 };
        let speed = grouped(rate(result.counts.events * runs, watch.cpu().as_nanos()));
        rows.push(("speed", format!("{speed} events/s per core")));
        let seeds = grouped(rate(result.seeds * runs * 60, watch.cpu().as_nanos()));
        rows.push(("", format!("{seeds} seeds per CPU minute")));
    }
    rows
}

/// The text report on a campaign.
pub(super) struct Report<'a> {
    pub(super) program: Program<'a>,
    pub(super) paint: Paint,
    pub(super) file: &'a CampaignFile,
    pub(super) verbose: bool,
}

impl Report<'_> {
    /// The result of one protocol's seeds, under its name if there are others; `more` goes with the totals.
    pub(super) fn protocol(&self, result: &ProtocolResult, more: &[(&str, String)]) -> String {
        let paint = self.paint;
        let mut text = String::new();
        if self.file.protocols.len() > 1 {
            text += &format!("\n{}\n", paint.bold(&format!("== {}", result.protocol)));
        }
        text += &failures(paint, result);
        text += &self.shrunk_failures(result);
        text += &section(paint, "what clients saw", &worst(&result.addresses));
        if self.verbose || result.addresses.watched == 0 {
            text += &section(paint, FIGURES, &percentiles(&result.figures_us));
        }
        let checks =
            result.check_order.iter().filter_map(|name| Some((name.as_str(), *result.checks.get(name)?)));
        let mut totals = vec![("simulated", long(Duration::from_micros(result.simulated_us)))];
        if self.verbose {
            text += &section(paint, "checks", &tally(checks));
            text += &coverage(paint, result);
            totals.extend([
                ("per seed", long(Duration::from_micros(result.simulated_us / result.seeds.max(1)))),
                ("events", grouped(result.counts.events)),
                ("notices", grouped(result.notices)),
            ]);
        } else if result.failures.is_empty() {
            let held: Vec<_> = checks.filter(|(_, count)| *count > 0).map(|(name, _)| name).collect();
            text += &section(paint, "invariants that held", &paragraph(&held.join(", ")));
        }
        text += &section(paint, "\"sometimes\" assertions", &report::sometimes(&result.kinds));
        text += &section(paint, "totals", &facts(&[&totals, more].concat()));
        text += &match self.assumptions(result) {
            Some(assumptions) => assumptions.sections(paint, result.seeds),
            None => section(paint, "split brain", &paragraph(&self.exceptions(result).unwrap_or_default())),
        };
        text += &format!("\ncampaign hash {}\n", result.hash);
        if self.file.protocols.len() > 1 {
            text += &format!("{}\n", self.verdict(std::slice::from_ref(result)));
        }
        text
    }

    /// The end of the report, whose last line is the verdict on all seeds. There were to be `planned` of them.
    pub(super) fn total(&self, planned: u64) -> String {
        let all = &self.file.protocols;
        let text = if all.len() > 1 {
            format!("\n{}\n", self.paint.bold("== all protocols"))
        } else {
            String::new()
        };
        text + &self.verdict(all) + &self.file.shortfall(planned) + "\n"
    }

    /// The failures again, by the faults that they need.
    fn shrunk_failures(&self, result: &ProtocolResult) -> String {
        let members = result.failures.iter().filter_map(|entry| {
            let (seed, signature) = (entry.failure.seed, &entry.failure.signature);
            Some(Member { seed, signature, again: &entry.again, shrunk: entry.shrunk.as_ref()? })
        });
        let members: Vec<_> = members.collect();
        let mut text = shrunk_failures::groups(self.paint, RunKind::Seeds, &members, self.verbose);
        if !members.is_empty() && members.len() < result.failures.len() {
            let others = report::seeds((result.failures.len() - members.len()) as u64);
            text += &format!("\nfailed, but not shrunk: {others}\n");
        }
        text
    }

    /// When a protocol permits split brain.
    fn exceptions(&self, result: &ProtocolResult) -> Option<String> {
        let protocol = self.program.protocol(&result.protocol).ok()?;
        protocol.split_brain.map(protocol.locate_pages)
    }

    /// The counts by assumption, if the protocol names any.
    fn assumptions(&self, result: &ProtocolResult) -> Option<Assumptions> {
        let has_any = self.program.protocol(&result.protocol).is_ok_and(|it| it.has_assumptions);
        result.assumptions.clone().or_else(|| has_any.then(Assumptions::default))
    }

    fn verdict(&self, results: &[ProtocolResult]) -> String {
        let seeds = report::seeds(results.iter().map(|result| result.seeds).sum());
        // `split_brain` is about the protocols that name no assumptions.
        let (mut assumptions, mut split_brain) = (None, SplitBrain::Excluded);
        for result in results {
            if let Some(more) = self.assumptions(result) {
                Assumptions::append(&mut assumptions, Some(&more));
            } else if result.addresses.worst_twice.is_some() {
                split_brain = SplitBrain::Happened;
            } else if self.exceptions(result).is_some() {
                split_brain = split_brain.max(SplitBrain::Possible);
            }
        }
        let failed: u64 = results.iter().map(|result| result.failures.len() as u64).sum();
        if failed > 0 {
            return format!("{}  {} of {seeds}", self.paint.bad("FAILED"), grouped(failed));
        }
        let passed = grouped(results.iter().map(|result| result.passed).sum());
        let Some(assumptions) = assumptions else {
            return format!("{}  {passed} of {seeds}", self.paint.passed(split_brain));
        };
        let others = match split_brain {
            SplitBrain::Excluded => "",
            SplitBrain::Possible => "; other protocols permit split brain",
            SplitBrain::Happened => "; other protocols had split brain",
        };
        let is_clean = others.is_empty() && assumptions.support_the_guarantee();
        let verdict = if is_clean { self.paint.good("PASSED") } else { self.paint.caution("PASSED") };
        format!("{verdict}  {}{others}; {passed} of {seeds} passed", assumptions.headline())
    }
}

/// Each group of failures, with the commands for its first seed.
fn failures(paint: Paint, result: &ProtocolResult) -> String {
    let mut text = String::new();
    for group in failure_groups(result.failures.iter().map(|entry| &entry.failure)) {
        let first = group.first;
        text += &format!("\n{}  {}\n", paint.bad("FAILED"), first.signature);
        text += &indented(&first.what, 2);
        text += &format!("  {}\n", listed(RunKind::Seeds, &group.seeds));
        if let Some(entry) = result.failures.iter().find(|entry| entry.failure.seed == first.seed) {
            text += &format!("  run again: {}\n  shrink:    {}\n", entry.again, entry.cut_down);
        }
    }
    text
}

/// The faults and cluster sizes that the seeds had, and the notices that none produced.
fn coverage(paint: Paint, result: &ProtocolResult) -> String {
    let faults = result.faults.iter().map(|(name, times)| (name.as_str(), *times));
    let size = |size: &ClusterSize| vec![format!("{:<10}", size.nodes), report::seeds(size.seeds)];
    let never: Vec<_> = result.never_noticed.iter().map(String::as_str).collect();
    section(paint, "faults", &tally(faults))
        + &section(paint, "nodes", &report::columns(&result.sizes.iter().map(size).collect::<Vec<_>>()))
        + &section(paint, "never noticed", &wrapped(&never))
}

/// Whether and how soon a planted bug was found.
fn found(plant: &str, participant: &Participant, result: &ProtocolResult) -> String {
    let limit = participant.plants.iter().find(|(name, _)| *name == plant).map_or(0, |(_, limit)| *limit);
    let seeds = report::seeds(result.seeds);
    match result.failures.first().map(|first| first.failure.seed) {
        Some(seed) => format!("plant {plant}: found within {seeds}, by seed {seed}; its limit is {limit}\n"),
        None => format!("plant {plant}: not found within {seeds}; its limit is {limit}\n"),
    }
}
