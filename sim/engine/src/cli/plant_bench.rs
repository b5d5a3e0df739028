//! `sim bench`: how much CPU time a campaign needs to find each planted bug, with sparse and with dense seeds.

use std::path::PathBuf;
use std::time::Duration as Wall;

use serde::Serialize;
use serde_json::json;
use standin_base::time::Duration;

use super::option_values::{Span, seconds, whole, within};
use super::output_file::AtomicFile;
use super::protocol_options::{ProtocolOption, Selection};
use super::report::Paint;
use super::wall_clock::Stopwatch;
use super::{Program, Refusal, print};
use crate::campaign::draw_as;
use crate::cutoff::Cutoff;
use crate::kit::{Kit, WrongSetting};
use crate::outcome::{Outcome, Verdict};
use crate::plan::{Overrides, Plan};
use crate::run::{Run, play_aimed};
use crate::world::time::Moment;

/// Measure the median CPU time until a campaign finds each planted bug, with sparse and with dense seeds.
///
/// Sparse seeds are long runs with faults minutes apart, none of them aimed. Dense seeds are those of --dense. Each attempt
/// runs fresh seeds on one core until one fails or the cap is reached. A failure counts only if it needs the planted bug.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct PlantBench {
    /// Only the planted bugs of this protocol.
    #[arg(long, value_name = "NAME")]
    protocol: Option<String>,
    /// Only these planted bugs, separated by commas.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    plant: Vec<String>,
    /// Attempts for each bug and strategy, 1 to 99. Of an even number, the median is the longer of the middle two.
    #[arg(long, value_name = "N", value_parser = within(1, 99), default_value = "5")]
    attempts: u64,
    /// CPU seconds after which an attempt is given up, up to 86400, fractions allowed.
    #[arg(long, value_name = "SECONDS", value_parser = seconds, default_value = "10")]
    cap: Span,
    /// The first seed. Each bug and attempt has a range of seeds of its own.
    #[arg(long, value_name = "S", value_parser = whole, default_value = "1000000")]
    from: u64,
    /// Write the medians as one JSON object.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
}

/// Seeds between the first seeds of two attempts.
const RANGE: u64 = 10_000_000;
/// How often a run checks the CPU time, in simulated time.
const POLL: Duration = Duration::from_secs(10);

/// [`search`] for some kit.
pub(super) type Search = fn(&Attempt<'_>) -> Result<Option<Wall>, WrongSetting>;

/// One search for a planted bug.
pub(super) struct Attempt<'a> {
    plant: &'a str,
    is_dense: bool,
    from: u64,
    cap: Wall,
}

/// Median CPU seconds; none if that is over the cap.
#[derive(Clone, Copy, Serialize)]
struct Medians {
    sparse_s: Option<f64>,
    dense_s: Option<f64>,
}

#[derive(Serialize)]
struct Row {
    protocol: &'static str,
    plant: &'static str,
    #[serde(flatten)]
    medians: Medians,
}

/// Measures, and prints each row as soon as it is known.
pub(super) fn run(program: Program<'_>, args: &PlantBench) -> Result<u8, Refusal> {
    let protocols = match &args.protocol {
        Some(name) => vec![program.protocol(name)?],
        None => program.protocols.to_vec(),
    };
    let known: Vec<_> =
        protocols.iter().flat_map(|protocol| protocol.plants).map(|(name, _)| *name).collect();
    if let Some(name) = args.plant.iter().find(|name| !known.contains(&name.as_str())) {
        let refusal = Refusal::unknown("--plant", name, "planted bug", &known);
        return Err(Selection::Named(&protocols).explain(program, &[ProtocolOption::Plant(name)], refusal));
    }
    if known.is_empty() {
        return Err(Refusal::usage("there is no planted bug to search for".to_owned()));
    }
    let file = args.json.as_deref().map(AtomicFile::begin).transpose()?;
    let cap = Wall::from_micros(args.cap.span.as_micros());
    let (paint, attempts, cap_text) = (Paint::stdout(), args.attempts, &args.cap.text);
    print(&format!(
        "median CPU seconds to the first failure, of {attempts} attempts capped at {cap_text} s\n"
    ));
    let mut rows: Vec<Row> = Vec::new();
    for protocol in &protocols {
        let first = rows.len();
        for (place, &(plant, _)) in (0_u64..).zip(protocol.plants) {
            if !args.plant.is_empty() && !args.plant.iter().any(|name| name == plant) {
                continue;
            }
            if rows.len() == first {
                print(&format!("\n{}", paint.bold(&line(protocol.name, ["sparse", "dense", "speed-up"]))));
            }
            let measure = |is_dense| {
                let from = |number: u64| args.from.wrapping_add((place * 100 + number) * RANGE);
                median_of(attempts, cap, |number, cap| {
                    (protocol.search)(&Attempt { plant, is_dense, from: from(number), cap })
                })
            };
            let medians = Medians { sparse_s: measure(false)?, dense_s: measure(true)? };
            print(&medians.line(&format!("  {plant}"), &args.cap));
            rows.push(Row { protocol: protocol.name, plant, medians });
        }
        print(&summary(&rows[first..], &args.cap));
    }
    if rows.iter().any(|row| row.protocol != rows[0].protocol) {
        print(&format!("\n{}\n{}", paint.bold("all protocols"), summary(&rows, &args.cap)));
    }
    if let Some(file) = file {
        let all =
            json!({ "attempts": attempts, "cap_s": cap.as_secs_f64(), "from": args.from, "rows": rows });
        file.finish(|out| writeln!(out, "{all:#}"))?;
    }
    Ok(0)
}

/// The median of some attempts, in seconds. An attempt is given up, or not begun, once it cannot change the median.
fn median_of<E>(
    attempts: u64,
    cap: Wall,
    mut attempt: impl FnMut(u64, Wall) -> Result<Option<Wall>, E>,
) -> Result<Option<f64>, E> {
    let (middle, mut times) = (attempts / 2, Vec::new());
    for number in 0..attempts {
        if times.len() as u64 + (attempts - number) <= middle {
            break;
        }
        times.extend(attempt(number, times.get(middle as usize).copied().unwrap_or(cap))?);
        times.sort_unstable();
    }
    Ok(times.get(middle as usize).map(Wall::as_secs_f64))
}

/// The CPU time until a seed fails because of the planted bug; nothing if that is over the cap.
pub(super) fn search<K: Kit>(attempt: &Attempt<'_>) -> Result<Option<Wall>, WrongSetting> {
    let overrides = Overrides { plant: Some(attempt.plant.to_owned()), ..Overrides::default() };
    let (mut spent, mut seed) = (Wall::ZERO, attempt.from);
    while let Some(left) = attempt.cap.checked_sub(spent) {
        let watch = Stopwatch::start();
        let (kit, mut plan, aims) = draw_as::<K>(seed, &overrides, attempt.is_dense)?;
        let mut run = Run::new(kit, &plan.setup, false);
        Cutoff::when(&mut run, POLL, move || watch.cpu() > left);
        let outcome = play_aimed(run, &mut plan, aims);
        spent += watch.cpu();
        if spent <= attempt.cap && outcome.verdict != Verdict::Passed && needs_plant::<K>(plan, &outcome)? {
            return Ok(Some(spent));
        }
        seed = seed.wrapping_add(1);
    }
    Ok(None)
}

/// Whether a failed plan gets as far without its planted bug.
fn needs_plant<K: Kit>(mut plan: Plan<K::Action>, failed: &Outcome) -> Result<bool, WrongSetting> {
    plan.setup.plant = None;
    let mut run = Run::new(K::new(&plan.setup)?, &plan.setup, false);
    Cutoff::at(&mut run, Moment(failed.simulated.0 + 1));
    let verdict = play_aimed(run, &mut plan, Vec::new()).verdict;
    let is_needed = verdict == Verdict::Passed || Cutoff::ended(&verdict);
    if !is_needed {
        eprintln!(
            "seed {} does not count: it also fails without the planted bug ({})",
            failed.seed,
            verdict.signature()
        );
    }
    Ok(is_needed)
}

/// The median over several bugs, and how many were found; nothing for a single bug.
fn summary(rows: &[Row], cap: &Span) -> String {
    if rows.len() < 2 {
        return String::new();
    }
    let sorted = |time: fn(&Row) -> Option<f64>| {
        let mut times: Vec<_> = rows.iter().filter_map(time).collect();
        times.sort_by(f64::total_cmp);
        times
    };
    let (sparse, dense) = (sorted(|row| row.medians.sparse_s), sorted(|row| row.medians.dense_s));
    let middle = rows.len() / 2;
    let medians = Medians { sparse_s: sparse.get(middle).copied(), dense_s: dense.get(middle).copied() };
    medians.line(&format!("median of {} bugs", rows.len()), cap)
        + &line("found within the cap", [&sparse.len().to_string(), &dense.len().to_string(), ""])
}

impl Medians {
    /// A capped time is shown as a bound, and so is a ratio with one.
    fn line(self, name: &str, cap: &Span) -> String {
        let time =
            |time: Option<f64>| time.map_or_else(|| format!(">{}", cap.text), |time| format!("{time:.3}"));
        let cap = Wall::from_micros(cap.span.as_micros()).as_secs_f64();
        let ratio = match (self.sparse_s, self.dense_s) {
            (Some(sparse), Some(dense)) => format!("{:.1}", sparse / dense),
            (None, Some(dense)) => format!(">{:.1}", cap / dense),
            (Some(sparse), None) => format!("<{:.1}", sparse / cap),
            (None, None) => "unknown".to_owned(),
        };
        line(name, [&time(self.sparse_s), &time(self.dense_s), &ratio])
    }
}

fn line(name: &str, [sparse, dense, ratio]: [&str; 3]) -> String {
    format!("{name:<36} {sparse:>8} {dense:>8} {ratio:>9}").trim_end().to_owned() + "\n"
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn giving_up_early_does_not_change_the_median(times in prop::collection::vec(1_u64..20, 1..9)) {
            let attempt = |number: u64, cap: Wall| {
                Ok::<_, Infallible>(Some(Wall::from_secs(times[number as usize])).filter(|time| *time <= cap))
            };
            let mut sorted = times.clone();
            sorted.sort_unstable();
            let median = Some(sorted[times.len() / 2] as f64).filter(|median| *median <= 10.0);
            prop_assert_eq!(median_of(times.len() as u64, Wall::from_secs(10), attempt), Ok(median));
        }
    }

    #[test]
    fn capped_results_are_shown_as_bounds() {
        let shown = |sparse_s, dense_s| {
            let line = Medians { sparse_s, dense_s }.line("bug", &seconds("2").unwrap());
            line.split_whitespace().collect::<Vec<_>>().join(" ")
        };
        assert_eq!(shown(Some(1.0), Some(0.25)), "bug 1.000 0.250 4.0");
        assert_eq!(shown(None, Some(0.25)), "bug >2 0.250 >8.0");
        assert_eq!(shown(Some(1.0), None), "bug 1.000 >2 <0.5");
        assert_eq!(shown(None, None), "bug >2 >2 unknown");
    }
}
