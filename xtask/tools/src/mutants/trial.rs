//! What a mutant has to survive: seeds, scenarios, bursts, the table of outcomes and the model checker.
//! No step compares a hash or a snapshot.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use nix::libc::{SIGABRT, SIGXCPU};
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;

use super::outcome::{Outcome, Verdict};
use super::sample::Mutant;
use super::tree::{MODEL_CHECKER, OUTCOMES, SIMULATOR, Tree};
use crate::failure::Failure;
use crate::package::tools::output;
use crate::shell_status;

/// The work is fixed, so that every machine finds the same mutants.
const ROUNDS: u64 = 12;
const SEEDS_PER_STEP: u64 = 5;
const BURSTS_PER_STEP: u64 = 100;
const SCENARIOS_PER_STEP: usize = 10;
/// Seeds that no planted bug has been tuned on.
const FIRST_SEED: u64 = 98_000_000;
const MODELS: [&str; 4] = [
    "pair_rule::no_fault_gives",
    "states::no_undone_lapse",
    "lost_disks_are_safe_while",
    "membership::changes_of_the_nodes",
];
/// A step that loops is ended after so many CPU seconds. The whole table of outcomes is one step.
const STEP_SECONDS: u32 = 20;
const OUTCOMES_SECONDS: u32 = 300;

pub(super) fn run(tree: &Tree, mutant: Option<&Mutant>, directory: &Path) -> Result<Outcome, Failure> {
    let (copy, log) = (directory.join("program"), directory.join("last-step.log"));
    let mut outcome = Outcome { verdict: Verdict::Survived, seconds: 0.0, detail: String::new() };
    let models = MODELS.map(|name| vec![name.to_owned()]).into();
    let stages = [
        (SIMULATOR, simulations(&tree.results)?, STEP_SECONDS),
        (OUTCOMES, vec![vec!["clients_get_what_the_table_says".to_owned()]], OUTCOMES_SECONDS),
        (MODEL_CHECKER, models, STEP_SECONDS),
    ];
    'trial: for (program, steps, seconds) in stages {
        // The memory is limited to 4 GiB.
        let limits = format!(r#"ulimit -c 0; ulimit -St {seconds}; ulimit -Sv 4194304; exec "$0" "$@""#);
        if !tree.build(mutant, &program, &copy)? {
            return Ok(Outcome { verdict: Verdict::Unviable, ..outcome });
        }
        for step in steps {
            let (file, before) = (File::create(&log)?, children_seconds()?);
            let mut command = Command::new("sh");
            command
                .args(["-c", &limits])
                .arg(&copy)
                .args(&step)
                .current_dir(&tree.results)
                .env("RUST_BACKTRACE", "0");
            let status = shell_status(command.stderr(file.try_clone()?).stdout(file).status()?);
            outcome.seconds += children_seconds()? - before;
            let printed = String::from_utf8_lossy(&fs::read(&log)?).into_owned();
            let (verdict, detail) = judge(status, &printed)
                .ok_or_else(|| format!("a step ended with status {status}: see {}", log.display()))?;
            if !detail.is_empty() {
                outcome = Outcome { verdict, detail, ..outcome };
            }
            if verdict != Verdict::Survived {
                break 'trial;
            }
        }
    }
    fs::remove_file(copy)?;
    Ok(outcome)
}

/// The simulator's command lines, in small steps, since a trial ends with the first that fails.
fn simulations(root: &Path) -> Result<Vec<Vec<String>>, Failure> {
    let line =
        |fixed: &str, more: &[&str]| fixed.split(' ').chain(more.iter().copied()).map(String::from).collect();
    let seeds = |round: u64| {
        let from = FIRST_SEED + round * SEEDS_PER_STEP;
        let sim = format!("sim --protocol cluster --jobs 1 --seeds {SEEDS_PER_STEP} --from {from}");
        let first_burst = FIRST_SEED + round * BURSTS_PER_STEP;
        let bursts = format!(
            "sim --protocol cluster --jobs 1 --bursts --seeds {BURSTS_PER_STEP} --from {first_burst}"
        );
        [line(&sim, &[]), line(&sim, &["--nodes", "2", "--set", "nodes=n0 n1"]), line(&bursts, &[])]
    };
    let grep = ["-rlE", "--include=*.scn", "^([^#]*; *)?protocol cluster", "scenarios"];
    let files = output(Command::new("grep").args(grep).current_dir(root))?;
    let mut files: Vec<_> = files.lines().collect();
    files.sort_unstable();
    let scenarios = files.chunks(SCENARIOS_PER_STEP).map(|files| line("scenario run --no-trace", files));
    Ok(seeds(0).into_iter().chain(scenarios).chain((1..ROUNDS).flat_map(seeds)).collect())
}

/// The verdict of one step, and its evidence. None if the step itself went wrong, or was interrupted.
fn judge(status: i32, printed: &str) -> Option<(Verdict, String)> {
    let mut scenario = String::new();
    for line in printed.lines().map(str::trim).filter(|_| status != 0) {
        if let Some((name, _)) = line.split_once(".scn").filter(|_| line.starts_with("scenarios/")) {
            scenario = format!("{name}.scn: ");
        }
        let is_seed = line.starts_with("seed ") && line.contains(" failed: ");
        let is_scenario = ["safety: ", "liveness: ", "crash"].iter().any(|kind| line.starts_with(kind));
        if let Some(path) = line.strip_prefix("left: Some(") {
            return Some((Verdict::Found, format!("model checker: {path:.160}")));
        } else if let Some(row) = line.strip_prefix("WORSE ") {
            return Some((Verdict::Found, format!("outcomes: {row:.160}")));
        } else if line.starts_with("# safety: ")
            || line.starts_with("# liveness: ")
            || line.starts_with("# crash")
        {
            return Some((Verdict::Found, format!("burst: {:.160}", &line[2..])));
        } else if is_seed || is_scenario || line.contains("panicked at core/") {
            return Some((Verdict::Found, format!("{scenario}{line:.160}")));
        }
    }
    match status {
        0 if printed.contains("running 0 tests") => None,
        0 => Some((Verdict::Survived, String::new())),
        // These tests also count states, look for planted bugs, and fail for a better outcome. That is no violation.
        101 if printed.contains("panicked at tests/simulation/") => {
            Some((Verdict::Survived, "a test failed without a violation".into()))
        }
        _ if status == 128 + SIGXCPU => Some((Verdict::Hung, "a step ran out of time".into())),
        _ if status == 128 + SIGABRT => Some((Verdict::Hung, "a step ran out of memory or stack".into())),
        _ => None,
    }
}

fn children_seconds() -> Result<f64, Failure> {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    Ok((usage.user_time() + usage.system_time()).num_milliseconds() as f64 / 1e3)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failed_check_finds_a_mutant() {
        for (status, printed, verdict) in [
            (1, "seed 7 failed: safety: no-split-brain: …", Some(Verdict::Found)),
            (101, "panicked at tests/simulation/a.rs\n  left: Some(\"two hosts\")", Some(Verdict::Found)),
            (101, "panicked at core/leases/src/check.rs", Some(Verdict::Found)),
            (101, "panicked at tests/simulation/a.rs\nonly 9 states", Some(Verdict::Survived)),
            (2, "# liveness: address-returns: …", Some(Verdict::Found)),
            (101, "WORSE pair/unit/calm/power: …\npanicked at tests/simulation/a.rs", Some(Verdict::Found)),
            (0, "passed", Some(Verdict::Survived)),
            (128 + SIGXCPU, "", Some(Verdict::Hung)),
            (1, "the run (+) differs from the snapshot (-)", None),
            (0, "running 0 tests", None),
            (130, "", None),
        ] {
            assert_eq!(judge(status, printed).map(|(verdict, _)| verdict), verdict, "{printed}");
        }
    }

    #[test]
    fn the_evidence_names_the_scenario() {
        let printed = "scenarios/a.scn: Title\npassed\n\nscenarios/b.scn\nliveness: expect: line 4\n";
        assert_eq!(judge(2, printed).unwrap().1, "scenarios/b.scn: liveness: expect: line 4");
    }
}
