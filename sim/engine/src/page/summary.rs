//! The verdict at the top of a page, and its explanation.

use serde::Serialize;

use crate::explanation::{Explanation, SplitBrain};
use crate::outcome::{Outcome, Verdict};

/// The colour of a verdict; a class in the page's styles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Tone {
    /// Passed.
    Good,
    /// Passed, with something to look at.
    Caution,
    /// Failed.
    Failed,
}

impl Tone {
    /// The name of the class.
    pub const fn class(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Caution => "caution",
            Self::Failed => "failed",
        }
    }
}

/// What a page says before its timeline.
#[derive(Clone, Debug, Serialize)]
pub struct Summary {
    #[doc(hidden, alias = "internal")]
    pub verdict: String,
    #[doc(hidden, alias = "internal")]
    pub tone: Tone,
    /// Stands out next to the verdict.
    #[doc(hidden, alias = "internal")]
    pub caveat: Option<String>,
    /// Follows the numbers of hosts and faults.
    #[doc(hidden, alias = "internal")]
    pub result: String,
    /// Names and statements.
    #[doc(hidden, alias = "internal")]
    pub invariants: Vec<(&'static str, &'static str)>,
    #[doc(hidden, alias = "internal")]
    pub exits: Vec<String>,
}

impl Summary {
    /// The simulator's verdict on a run.
    #[doc(hidden, alias = "internal")]
    pub fn of(outcome: &Outcome, explanation: &Explanation) -> Self {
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
        Self {
            verdict: verdict.to_owned(),
            tone,
            caveat: why.filter(|_| has_passed),
            result: result.to_owned(),
            invariants: if has_passed { explanation.checked.clone() } else { Vec::new() },
            exits: explanation.exits(&outcome.exits),
        }
    }
}
