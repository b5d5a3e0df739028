//! Short runs that only the oracle judges: random bursts of faults, and every pair of faults.
//!
//! Both take their faults from `table`. Each finding is shrunk, and then either fails or matches one of the `exceptions`.
//! `explanations` judges the history after each single fault. `stage` tries the same faults on a user's cluster.

mod burst;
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

use standin_sim_engine::bursts::{Bursts, Report, Series, Shrunk};
use standin_sim_engine::kit::WrongSetting;
use standin_sim_engine::outcome::Verdict;
use standin_sim_engine::panics::guarded;
use standin_sim_engine::plan::Overrides;

use self::burst::{Burst, settled};
use self::exceptions::Judgement;
pub use self::explanations::{EXPLANATIONS, wrong_explanations};
use self::shrink::{Shrinker, shrink_crash};
use crate::oracle::Finding;

/// The bursts and pairs of a `standin.toml` cluster.
pub const BURSTS: Bursts = Bursts { pairs: pairs::COUNT, distances: pairs::DISTANCES.len() as u64, run };

fn run(series: Series, number: u64, overrides: &Overrides) -> Result<Report, WrongSetting> {
    let mut setup = match series {
        Series::Random => random_files::cluster(number),
        Series::Pairs => pairs::cluster(number - 1),
    };
    setup.plant.clone_from(&overrides.plant);
    let mut burst = Burst::new(setup);
    let mut findings = Ok(Vec::new());
    let ended = guarded(|| {
        findings = settled(&burst.setup).map(|mut player| {
            match series {
                Series::Random => random::play(number, &mut burst, &mut player),
                Series::Pairs => pairs::play(number - 1, &mut burst, &mut player),
            }
            player.findings()
        });
    });
    if let Err(message) = ended {
        let smaller = shrink_crash(burst.clone(), &message);
        let crash = shrunk(&smaller, Verdict::Crash(message), None);
        return Ok(Report { scenario: burst.scenario(None), findings: vec![crash] });
    }
    Ok(report(&burst, &findings?))
}

fn report(burst: &Burst, findings: &[Finding]) -> Report {
    let mut shrinker = Shrinker::default();
    let mut first_failure = None;
    let mut all = Vec::new();
    for original in findings {
        let (smaller, finding) = shrinker.shrink(burst, original);
        let Judgement { known, burst: smaller, finding } = exceptions::judge(original, smaller, finding);
        let exception = known.map(|(exception, _)| exception);
        if exception.is_none() {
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
    Shrunk { verdict, faults, scenario: burst.scenario(harm), exception: None }
}
