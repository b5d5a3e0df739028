//! Short runs that only the oracle judges: random bursts of faults, and every pair and triple of faults.
//!
//! All take their faults from `table`. Each finding is shrunk, and fails unless it is one of the `delays` or `exceptions`.
//! Before that, `unrepaired` looks for the harm that repairs have hidden.
//! `explanations` judges the history after each single fault. `stage` tries the same faults on a user's cluster.

mod burst;
mod delays;
mod exceptions;
mod exceptions_file;
mod explanations;
mod pairs;
mod random;
mod random_files;
mod shrink;
pub mod stage;
mod table;
#[cfg(test)]
mod tests;
mod triples;
mod unrepaired;

use standin_sim_engine::bursts::{Bursts, Report, Series, Shrunk};
use standin_sim_engine::kit::WrongSetting;
use standin_sim_engine::outcome::Verdict;
use standin_sim_engine::panics::guarded;
use standin_sim_engine::plan::Overrides;

use self::burst::{Burst, settled};
use self::exceptions::Judgement;
pub use self::explanations::{EXPLANATIONS, wrong_explanations};
use self::shrink::{Shrinker, shrink_crash};
use self::unrepaired::{Crash, Harmed};
use crate::oracle::{Finding, Harm};

/// The bursts, pairs and triples of a `standin.toml` cluster.
pub const BURSTS: Bursts =
    Bursts { pairs: pairs::COUNT, distances: pairs::DISTANCES.len() as u64, triples: triples::count, run };

fn run(series: Series, number: u64, overrides: &Overrides) -> Result<Report, WrongSetting> {
    let mut setup = match series {
        Series::Random => random_files::cluster(number),
        Series::Pairs => pairs::cluster(number - 1),
        Series::Triples => triples::cluster(number),
    };
    setup.plant.clone_from(&overrides.plant);
    let mut burst = Burst::new(setup);
    let mut findings = Ok(Vec::new());
    let ended = guarded(|| {
        findings = settled(&burst.setup).map(|mut player| {
            match series {
                Series::Random => random::play(number, &mut burst, &mut player),
                Series::Pairs => pairs::play(number - 1, &mut burst, &mut player),
                Series::Triples => triples::play(number, &mut burst, &mut player),
            }
            player.findings()
        });
    });
    if let Err(message) = ended {
        return Ok(crash_report(&burst, Crash { burst: burst.clone(), message }));
    }

    let findings = findings?;
    if series == Series::Triples {
        return Ok(triple_report(&burst, &findings));
    }
    Ok(match unrepaired::whole_harm(&burst, &findings) {
        Ok(harms) => report(&burst, &findings, &harms),
        Err(crash) => crash_report(&burst, *crash),
    })
}

fn crash_report(burst: &Burst, crash: Crash) -> Report {
    let smaller = shrink_crash(crash.burst, &crash.message);
    let finding = shrunk(&smaller, Verdict::Crash(crash.message), None);
    Report { scenario: burst.scenario(None), findings: vec![finding] }
}

/// A split brain is judged as in any burst. Of other harm only a lasting outage counts, and only `triples` can excuse that.
fn triple_report(burst: &Burst, findings: &[Finding]) -> Report {
    let mut shrinker = Shrinker::default();
    let mut first_failure = None;
    let mut all = Vec::new();
    for original in findings.iter().filter(|finding| finding.is_lasting() || finding.harm == Harm::Split) {
        let (mut smaller, mut finding) = shrinker.shrink(burst, original);
        let exception = if finding.is_lasting() {
            triples::explain(&smaller, &finding)
        } else {
            let judgement = exceptions::judge(original, smaller, finding);
            smaller = judgement.burst;
            finding = judgement.finding;
            judgement.known.map(|(exception, _)| exception)
        };

        if exception.is_none() {
            first_failure.get_or_insert(finding.harm);
        }
        let verdict = Verdict::Broken(finding.harm.violation(finding.what.clone()));
        all.push(Shrunk { exception, ..shrunk(&smaller, verdict, Some(&finding)) });
    }
    Report { scenario: burst.scenario(first_failure), findings: all }
}

fn report(burst: &Burst, findings: &[Finding], harms: &[Harmed]) -> Report {
    let mut shrinker = Shrinker::default();
    let mut first_failure = None;
    let mut all = Vec::new();
    // This comes first, so that the number of delays does not depend on the list of exceptions.
    let is_delay = harms.iter().all(|harmed| delays::is_slightly_late(&harmed.finding))
        && delays::is_delay(burst, findings);
    for Harmed { burst: run, finding: original } in harms {
        let (smaller, finding) = shrinker.shrink(run, original);
        if is_delay {
            let verdict = Verdict::Broken(finding.harm.violation(finding.what.clone()));
            all.push(Shrunk { is_delay, ..shrunk(&smaller, verdict, Some(&finding)) });
            continue;
        }

        let Judgement { known, burst: smaller, finding } = exceptions::judge(original, smaller, finding);
        let exception = known.map(|(exception, _)| exception);
        // The burst's own scenario does not show what only a rerun has found.
        if exception.is_none() && run == burst {
            first_failure.get_or_insert(finding.harm);
        }
        let verdict = Verdict::Broken(finding.harm.violation(finding.what.clone()));
        all.push(Shrunk { exception, ..shrunk(&smaller, verdict, Some(&finding)) });
    }
    Report { scenario: burst.scenario(first_failure), findings: all }
}

fn shrunk(burst: &Burst, verdict: Verdict, finding: Option<&Finding>) -> Shrunk {
    let harm = finding.map(|finding| finding.harm);
    let holder = finding.and_then(|finding| finding.holder);
    let faults = burst.faults.iter().map(|fault| exceptions::describe(fault, holder)).collect();
    Shrunk { verdict, faults, scenario: burst.scenario(harm), exception: None, is_delay: false }
}
