//! Plays all runs of one file: each time of its sweep with each seed, and then the bugs that it claims to catch.

use std::collections::{BTreeMap, BTreeSet};

use standin_base::text::Problems;

use super::command::{Show, kit_for};
use super::names::Names;
use super::parse::{ScenarioOf, parse, parse_variants};
use super::report::{Report, report_on};
use super::run::{CHECKER, play, play_noting_names};
use super::variants::{Catches, Variant, Variants};
use crate::check::{DETERMINISM, Violation};
use crate::kit::Kit;
use crate::outcome::{Outcome, Verdict};
use crate::run::Run;

/// One of so many seeds must catch a planted bug.
const CATCHING_SEEDS: u64 = 20;

/// What a report says beyond the run that it shows.
#[derive(Clone, Debug, Default)]
pub(super) struct Series {
    pub(super) runs: u64,
    pub(super) failed: u64,
    /// If none failed: the runs with a split brain that an exception excuses.
    pub(super) split_brains: u64,
    /// Of several runs: the plain scenario of the first that failed, or else had such a split brain.
    pub(super) repeat: Option<String>,
    /// A sentence for each planted bug that was caught.
    pub(super) caught: Vec<String>,
}

/// Reports the first run that fails, or else the first of all.
pub(super) fn run<K: Kit>(text: &str, show: Show, seeds: u64) -> Result<Report, Problems> {
    let (first, variants) = parse_variants::<K>(text)?;
    let file = File::<K> { text, first, variants };
    let mut report = file.report(file.own(), show)?;
    let mut failed = Vec::from_iter((report.outcome.verdict != Verdict::Passed).then_some(file.own()));
    let mut split = Vec::from_iter(report.outcome.has_split_brain().then_some(file.own()));
    let mut skipped = BTreeMap::<String, u64>::new();
    for variant in file.variants.runs(file.own().seed, seeds).skip(1) {
        let (scenario, mut names) = (file.scenario(variant)?, Names::default());
        let run = Run::new(kit_for::<K>(&scenario)?, &scenario.setup, false);
        let outcome = play_noting_names(run, &scenario, Some(&mut names)).played.outcome;
        names.skipped_steps().for_each(|warning| *skipped.entry(warning).or_default() += 1);
        if outcome.verdict != Verdict::Passed {
            failed.push(variant);
        } else if outcome.has_split_brain() {
            split.push(variant);
        }
    }
    let mut series =
        Series { runs: seeds * file.variants.count(), failed: failed.len() as u64, ..Series::default() };
    if let Some(&variant) = failed.first() {
        report = file.report_failure(variant, show)?;
        series.repeat = (series.runs > 1).then(|| file.plain_text(variant));
    } else {
        series.split_brains = split.len() as u64;
        series.repeat = split.first().filter(|_| series.runs > 1).map(|variant| file.plain_text(*variant));
        for catches in &file.variants.catches {
            match file.catch(catches, seeds.max(CATCHING_SEEDS))? {
                Ok(sentence) => series.caught.push(sentence),
                Err(violation) => {
                    report.outcome.verdict = Verdict::Broken(violation);
                    break;
                }
            }
        }
    }
    skipped.retain(|warning, _| !report.warnings.contains(warning));
    report.warnings.extend(skipped.iter().map(|(warning, runs)| format!("{warning}, in {runs} of the runs")));
    report.series = series;
    Ok(report)
}

fn outcome<K: Kit>(scenario: &ScenarioOf<K>) -> Result<Outcome, Problems> {
    Ok(play(kit_for::<K>(scenario)?, scenario, false).outcome)
}

struct File<'t, K: Kit> {
    text: &'t str,
    first: ScenarioOf<K>,
    variants: Variants<'t>,
}

impl<K: Kit> File<'_, K> {
    const fn own(&self) -> Variant {
        Variant { seed: self.first.setup.seed, index: 0 }
    }

    fn statements(&self, variant: Variant) -> Vec<(usize, String)> {
        let mut all = self.variants.statements(K::NAME, variant);
        if self.variants.needs_its_seed && variant.seed != self.own().seed {
            all.retain(|(_, statement)| !statement.starts_with("expect"));
            if self.variants.steps.is_empty() {
                let before_end = all.len() - usize::from(self.variants.end.is_some());
                all.insert(before_end, (1, "at 0s look".to_owned()));
            }
        }
        all
    }

    fn plain_text(&self, variant: Variant) -> String {
        self.statements(variant).into_iter().map(|(_, statement)| statement + "\n").collect()
    }

    /// The scenario of a run, with the line numbers of the file.
    fn scenario(&self, variant: Variant) -> Result<ScenarioOf<K>, Problems> {
        if variant == self.own() {
            return Ok(self.first.clone());
        }
        let mut scenario = parse::<K>(&self.plain_text(variant))?;
        let statements = self.statements(variant);
        for line in scenario.lines.iter_mut().chain(scenario.expectations.iter_mut().map(|one| &mut one.line))
        {
            *line = statements[*line - 1].0;
        }
        scenario.title.clone_from(&self.first.title);
        Ok(scenario)
    }

    fn report(&self, variant: Variant, show: Show) -> Result<Report, Problems> {
        let scenario = self.scenario(variant)?;
        let run = Run::new(kit_for::<K>(&scenario)?, &scenario.setup, show == Show::Trace);
        Ok(report_on(run, scenario, self.text))
    }

    /// Plays a run again, to record the circumstances of its failure.
    fn report_failure(&self, variant: Variant, show: Show) -> Result<Report, Problems> {
        let scenario = self.scenario(variant)?;
        let run = Run::recorded(kit_for::<K>(&scenario)?, &scenario.setup);
        let mut report = report_on(run, scenario, self.text);
        report.outcome.recording = None;
        if show == Show::Verdict {
            report.outcome.lines.clear();
        }
        if report.outcome.verdict == Verdict::Passed {
            let what = "the run failed, and passed when it was repeated".to_owned();
            report.outcome.verdict = Verdict::Broken(Violation::safety(DETERMINISM, what));
        }
        Ok(report)
    }

    /// Looks for a run that violates the invariant with the planted bug, and passes without it.
    fn catch(&self, catches: &Catches<'_>, seeds: u64) -> Result<Result<String, Violation>, Problems> {
        let plant = catches.plant.text;
        let invariant = catches.invariant.text;
        let mut instead = BTreeSet::new();
        for variant in self.variants.runs(self.own().seed, seeds) {
            let correct = self.scenario(variant)?;
            let mut planted = correct.clone();
            planted.setup.plant = Some(plant.to_owned());
            // An expectation that fails would end the run before the checker has its turn.
            if invariant != CHECKER {
                planted.expectations.clear();
            }
            match outcome::<K>(&planted)?.verdict {
                Verdict::Broken(violation) if violation.checker == invariant => {
                    if variant == self.own() || outcome::<K>(&correct)?.verdict == Verdict::Passed {
                        return Ok(Ok(format!(
                            "catches {plant}: seed {} violates {invariant}",
                            variant.seed
                        )));
                    }
                    instead.insert("a failure without the bug too".to_owned());
                }
                other @ (Verdict::Passed | Verdict::Broken(_) | Verdict::Crash(_)) => {
                    instead.insert(other.signature());
                }
            }
        }
        let what = format!(
            "line {}: expected `plant {plant}` to violate {invariant} with one of {seeds} seeds; their results: {}",
            catches.plant.line,
            Vec::from_iter(instead).join(", ")
        );
        Ok(Err(Violation::safety("catches", what)))
    }
}
