//! The result of a scenario's file, and its text.

use super::names::Names;
use super::parse::{ScenarioOf, protocol};
use super::run::{Kept, Played, play_noting_names};
use super::series::Series;
use super::snapshot::{self, Form};
use crate::circumstances::Circumstances;
use crate::explanation::{Explanation, SplitBrain};
use crate::kit::Kit;
use crate::outcome::{Outcome, Verdict};
use crate::run::Run;
use crate::world::time::Moment;

/// What came of a file.
#[derive(Clone, Debug)]
pub struct Report {
    /// The scenario's title.
    pub title: Option<String>,
    /// Its expectations that came true.
    pub kept: Vec<Kept>,
    /// Its run. Of several, the first that failed, or else the first.
    pub outcome: Outcome,
    /// When each expectation came true.
    kept_at: Vec<Moment>,
    /// Where the promise that broke is explained.
    explained: Option<String>,
    explanation: Explanation,
    circumstances: Circumstances,
    /// Whether the file has the header `protocol`.
    names_protocol: bool,
    pub(super) warnings: Vec<String>,
    pub(super) series: Series,
}

/// Plays a scenario in a run that has not begun. `text` is that of its file.
pub(crate) fn report_on<K: Kit>(mut run: Run<K>, scenario: ScenarioOf<K>, text: &str) -> Report {
    let explanation = run.explain();
    let mut names = Names::of_settings::<K>(text);
    let Played { kept, outcome } = play_noting_names(run, &scenario, Some(&mut names)).played;
    // All of them did, in their order, if the run passed; no other has a snapshot.
    let kept_at = scenario.expectations.iter().zip(&kept).map(|(one, kept)| one.since + kept.after).collect();
    let explained = outcome.verdict.explained::<K>();
    Report {
        title: scenario.title,
        kept,
        kept_at,
        explained,
        explanation: explanation.take(),
        circumstances: Circumstances::of(&outcome),
        names_protocol: protocol(text).is_some(),
        warnings: names.warnings(),
        series: Series::default(),
        outcome,
    }
}

/// For a file without the header `protocol` that is refused or fails.
pub(super) fn default_protocol_note(protocol: &str) -> String {
    format!("note: the file has no `protocol` line, and was read as `protocol {protocol}`")
}

/// How a run ended, in a line.
pub(super) fn ended(verdict: &Verdict) -> String {
    match verdict {
        Verdict::Passed => "passed".to_owned(),
        Verdict::Broken(_) => format!("{}: {}", verdict.signature(), verdict.what()),
        Verdict::Crash(said) => format!("crash: {said}"),
    }
}

impl Report {
    /// Its warnings, each on an indented line.
    pub(super) fn indented_warnings(&self) -> String {
        self.warnings.iter().map(|warning| format!("  {warning}\n")).collect()
    }

    /// How many of several runs have failed or had a split brain, and the plain scenario of the first. Empty for a single run.
    pub(super) fn repetition(&self) -> String {
        let Series { runs, failed, split_brains, repeat: Some(text), .. } = &self.series else {
            return String::new();
        };
        let lines: String = text.lines().map(|line| format!("    {line}\n")).collect();
        let count = match failed {
            0 => format!("{split_brains} of {runs} runs passed with split brain"),
            _ => format!("{failed} of {runs} runs failed"),
        };
        format!("{count}. This scenario repeats the first:\n{lines}")
    }

    /// The text of its snapshot.
    #[must_use]
    pub fn snapshot(&self, form: Form) -> String {
        let kept = self.kept_at.iter().zip(&self.kept).map(|(&at, kept)| (at, kept.text.as_str()));
        match form {
            Form::Trace => snapshot::trace_text(&self.outcome),
            Form::Holders => snapshot::holders_text(&self.outcome, &self.explanation.holders),
            Form::Summary => snapshot::summary(&self.outcome, &kept.collect::<Vec<_>>()),
        }
    }
}

/// Expectations with their times, the trace if it was kept, a line an address that a client
/// asked, the hash, the verdict.
impl std::fmt::Display for Report {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for Kept { text, after, .. } in &self.kept {
            let time = format!("+{}s", snapshot::seconds(Moment(after.0)));
            writeln!(f, "kept  {time:>12}  {text}")?;
        }
        for line in &self.outcome.lines {
            writeln!(f, "{line}")?;
        }
        for address in &self.outcome.addresses {
            writeln!(f, "{address}")?;
        }
        writeln!(f, "trace hash {:016x}", self.outcome.hash)?;
        for exit in self.explanation.exits(&self.outcome.exits) {
            writeln!(f, "{exit}")?;
        }
        if let Some(breaches) = self.explanation.evidence.breaches() {
            writeln!(f, "{breaches}")?;
        }
        if let Some(place) = &self.explained {
            writeln!(f, "explained in {place}")?;
        }
        for (heading, lines) in self.circumstances.sections() {
            writeln!(f, "{heading}:\n{lines}")?;
        }
        f.write_str(&self.repetition())?;
        for line in self.series.caught.iter().chain(&self.warnings) {
            writeln!(f, "{line}")?;
        }
        if self.outcome.verdict != Verdict::Passed {
            if !self.names_protocol {
                writeln!(f, "{}", default_protocol_note(self.outcome.protocol))?;
            }
            return writeln!(f, "{}", ended(&self.outcome.verdict));
        }
        if self.series.runs > 1 {
            writeln!(f, "all {} runs passed; the times above are those of the first", self.series.runs)?;
        }
        let held: Vec<_> = self.explanation.checked.iter().map(|(name, _)| *name).collect();
        writeln!(f, "invariants that held: {}", held.join(", "))?;
        let (split_brain, why) = self.explanation.split_brain(&self.outcome);
        if let Some(why) = why {
            writeln!(f, "{why}")?;
        }
        let split_brain = if self.series.split_brains > 0 { SplitBrain::Happened } else { split_brain };
        writeln!(f, "{}", split_brain.passed().to_lowercase())
    }
}
