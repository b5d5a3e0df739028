//! The verdict at the top of a page, and its explanation.

use serde::Serialize;
use standin_core::time::Duration;

use crate::explanation::{Explanation, SplitBrain};
use crate::outcome::{Outcome, Verdict};

/// The colour of a verdict; a class in the page's styles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Tone {
    Good,
    Caution,
    Failed,
}

impl Tone {
    pub(crate) const fn class(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Caution => "caution",
            Self::Failed => "failed",
        }
    }
}

/// What a page says before its timeline.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Summary {
    pub(crate) verdict: String,
    pub(crate) tone: Tone,
    /// Stands out next to the verdict.
    pub(crate) caveat: Option<String>,
    /// Follows the numbers of hosts and faults.
    pub(crate) result: String,
    /// Names and statements.
    pub(crate) invariants: Vec<(&'static str, &'static str)>,
    /// An address, and its downtime by cause in microseconds.
    pub(crate) downtime: Option<(String, Vec<(&'static str, u64)>)>,
    pub(crate) exits: Vec<String>,
}

impl Summary {
    /// The simulator's verdict on a run.
    pub(crate) fn of(outcome: &Outcome, explanation: &Explanation) -> Self {
        let (split_brain, why) = explanation.split_brain(outcome);
        let has_passed = outcome.verdict == Verdict::Passed;
        let (verdict, tone, result) = match split_brain {
            _ if !has_passed => ("Failed", Tone::Failed, "The run stopped at the failure."),
            SplitBrain::Excluded if !outcome.addresses.is_empty() => {
                (split_brain.passed(), Tone::Good, "No split brain, and every invariant held.")
            }
            SplitBrain::Excluded => (split_brain.passed(), Tone::Good, "Every invariant held."),
            SplitBrain::Possible | SplitBrain::Happened => (
                split_brain.passed(),
                Tone::Caution,
                "The invariants held; they do not exclude split brain here.",
            ),
        };
        let in_micros = |(cause, time): &(&'static str, Duration)| (*cause, time.as_micros());
        Self {
            verdict: verdict.to_owned(),
            tone,
            caveat: why.filter(|_| has_passed),
            result: result.to_owned(),
            invariants: if has_passed { explanation.checked.clone() } else { Vec::new() },
            downtime: (explanation.downtime.as_ref())
                .map(|(address, causes)| (address.to_string(), causes.iter().map(in_micros).collect())),
            exits: explanation.exits(&outcome.exits),
        }
    }
}
