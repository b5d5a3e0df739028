//! The result of a mutant's trial: in a file, and in the report.

use std::path::Path;
use std::{fmt, fs, io};

use serde_json::{Value, json};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Found,
    Survived,
    /// No check failed, but a step ran out of time or memory.
    Hung,
    /// It does not compile.
    Unviable,
}

impl Verdict {
    const ALL: [Self; 4] = [Self::Found, Self::Survived, Self::Hung, Self::Unviable];

    const fn name(self) -> &'static str {
        match self {
            Self::Found => "found",
            Self::Survived => "survived",
            Self::Hung => "hung",
            Self::Unviable => "unviable",
        }
    }
}

#[derive(Debug, PartialEq)]
pub(super) struct Outcome {
    pub(super) verdict: Verdict,
    /// CPU time, without the builds.
    pub(super) seconds: f64,
    /// What failed.
    pub(super) detail: String,
}

impl Outcome {
    /// A file that an interruption has cut short counts as missing.
    pub(super) fn load(file: &Path) -> Option<Self> {
        let saved: Value = serde_json::from_slice(&fs::read(file).ok()?).ok()?;
        Some(Self {
            verdict: Verdict::ALL.into_iter().find(|verdict| saved["verdict"] == verdict.name())?,
            seconds: saved["seconds"].as_f64()?,
            detail: saved["detail"].as_str()?.into(),
        })
    }

    pub(super) fn save(&self, file: &Path, mutant: Option<&str>) -> io::Result<()> {
        let Self { verdict, seconds, detail } = self;
        let saved =
            json!({ "mutant": mutant, "verdict": verdict.name(), "seconds": seconds, "detail": detail });
        fs::write(file, format!("{saved}\n"))
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { verdict, seconds, detail } = self;
        match verdict {
            Verdict::Unviable => write!(f, "does not compile"),
            Verdict::Survived => write!(f, "SURVIVED for {seconds:.1} s"),
            Verdict::Found | Verdict::Hung => write!(f, "{} after {seconds:.1} s: {detail}", verdict.name()),
        }
    }
}

pub(super) fn summary(outcomes: &[Outcome]) -> String {
    let with = |verdict| outcomes.iter().filter(move |one| one.verdict == verdict);
    let mut times: Vec<f64> = with(Verdict::Found).map(|one| one.seconds).collect();
    times.sort_by(f64::total_cmp);
    let [found, survived, hung, _] = Verdict::ALL.map(|verdict| with(verdict).count());
    let counts = format!("{found} of {} found, {survived} survived, {hung} hung", outcomes.len());
    let Some(longest) = times.last() else { return counts };
    let median = times[(found - 1) / 2].midpoint(times[found / 2]);
    format!("{counts}\nCPU time to find one: median {median:.1} s, longest {longest:.1} s")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(verdict: Verdict, seconds: f64) -> Outcome {
        Outcome { verdict, seconds, detail: "a \"seed\"".into() }
    }

    #[test]
    fn only_found_mutants_have_a_time() {
        let all = [outcome(Verdict::Found, 4.0), outcome(Verdict::Found, 1.0), outcome(Verdict::Hung, 9.0)];
        assert_eq!(
            summary(&all),
            "2 of 3 found, 0 survived, 1 hung\nCPU time to find one: median 2.5 s, longest 4.0 s"
        );
        assert_eq!(summary(&all[2..]), "0 of 1 found, 0 survived, 1 hung");
    }

    #[test]
    fn only_a_complete_file_is_resumed() {
        let temporary = tempfile::tempdir().unwrap();
        let file = temporary.path().join("outcome");
        outcome(Verdict::Hung, 1.5).save(&file, None).unwrap();
        assert_eq!(Outcome::load(&file), Some(outcome(Verdict::Hung, 1.5)));
        fs::write(&file, &fs::read(&file).unwrap()[..20]).unwrap();
        assert_eq!(Outcome::load(&file), None);
    }
}
