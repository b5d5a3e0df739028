//! Builds the instrumented simulator, runs it, and keeps what a report needs.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::thread;

use super::source::CRATES;
use crate::failure::{Failure, at};
use crate::package::tools::output;
use crate::{build, shell_status};

const SIMULATOR: &str = "standin-sim-cluster";
/// The directories of the profiles, in the order in which they are added up.
const STAGES: [&str; 3] = ["seeds", "bursts", "scenarios"];
/// Has the numbers of runs. It is written last.
const COUNTS: &str = "counts";
/// Each stage is run in about so many processes. Threads would race for the counters.
const SLICES: u64 = 16;

/// A measurement: its profiles, and copies of the program and the source that they describe.
pub(super) struct Saved {
    pub(super) directory: PathBuf,
    pub(super) seeds: u64,
    pub(super) bursts: u64,
    scenarios: u64,
}

impl Saved {
    /// The last measurement.
    pub(super) fn open(root: &Path) -> Result<Self, Failure> {
        let directory = directory(root);
        let counts = fs::read_to_string(directory.join(COUNTS)).unwrap_or_default();
        let counts: Vec<u64> = counts.split_whitespace().filter_map(|count| count.parse().ok()).collect();
        let [seeds, bursts, scenarios] = counts[..] else {
            return Err(
                format!("{} has no complete measurement: run without --report", directory.display()).into()
            );
        };
        Ok(Self { directory, seeds, bursts, scenarios })
    }

    /// Replaces the last measurement.
    pub(super) fn measure(root: &Path, seeds: u64, bursts: u64) -> Result<Self, Failure> {
        let mut saved = Self { directory: directory(root), seeds, bursts, scenarios: 0 };
        if saved.directory.exists() {
            fs::remove_dir_all(&saved.directory).map_err(at(&saved.directory))?;
        }
        for name in STAGES.into_iter().chain(["source"]) {
            fs::create_dir_all(saved.directory.join(name)).map_err(at(&saved.directory))?;
        }
        output(
            Command::new("cp").args(["-R", "--parents"]).args(CRATES).arg(saved.sources()).current_dir(root),
        )?;
        let scenarios = saved.copy_scenarios(root)?;
        saved.scenarios = scenarios.len() as u64;
        let built = build::with(root, SIMULATOR, &["--profile=coverage", "--package", SIMULATOR], |cargo| {
            cargo.env("RUSTC_WRAPPER", root.join("xtask/tools/src/coverage/instrument"));
        });
        fs::copy(built.map_err(Failure::cannot_run)?, saved.program()).map_err(at(&saved.directory))?;

        eprintln!("xtask: running {seeds} seeds, {bursts} bursts and {} scenarios", saved.scenarios);
        let play =
            |files: &[String]| [&["scenario", "run", "--no-trace"].map(String::from)[..], files].concat();
        let plays = scenarios.chunks(saved.scenarios.div_ceil(SLICES) as usize).map(play).collect();
        let slices = [campaign("sim", seeds), campaign("sim --bursts", bursts), plays];
        let slices = STAGES
            .into_iter()
            .zip(slices)
            .flat_map(|(stage, all)| all.into_iter().map(move |it| (stage, it)));
        saved.run_all(slices)?;
        let counts = saved.directory.join(COUNTS);
        fs::write(&counts, format!("{seeds} {bursts} {}\n", saved.scenarios)).map_err(at(&counts))?;
        Ok(saved)
    }

    pub(super) fn program(&self) -> PathBuf {
        self.directory.join(SIMULATOR)
    }

    /// The copy of the repository's files.
    pub(super) fn sources(&self) -> PathBuf {
        self.directory.join("source")
    }

    /// The title of each stage, and the directory of its profiles.
    pub(super) fn stages(&self) -> impl Iterator<Item = (String, PathBuf)> {
        let counts = [self.seeds.to_string(), format!("+ {}", self.bursts), format!("+ {}", self.scenarios)];
        STAGES
            .into_iter()
            .zip(counts)
            .map(|(name, count)| (format!("{count} {name}"), self.directory.join(name)))
    }

    /// Copies the cluster's scenarios, and returns their names.
    fn copy_scenarios(&self, root: &Path) -> Result<Vec<String>, Failure> {
        let grep = ["-rlE", "--include=*.scn", "^([^#]*; *)?protocol cluster", "scenarios"];
        let files = output(Command::new("grep").args(grep).current_dir(root))?;
        let mut files: Vec<_> = files.lines().map(String::from).collect();
        files.sort_unstable();
        for file in &files {
            let (from, to) = (root.join(file), self.sources().join(file));
            let text = without_catches(&fs::read_to_string(&from).map_err(at(&from))?);
            to.parent()
                .map_or(Ok(()), fs::create_dir_all)
                .and_then(|()| fs::write(&to, text))
                .map_err(at(&to))?;
        }
        Ok(files)
    }

    /// Runs a process on each core.
    fn run_all(
        &self,
        slices: impl Iterator<Item = (&'static str, Vec<String>)> + Send,
    ) -> Result<(), Failure> {
        let slices = Mutex::new(slices.enumerate());
        let next = || slices.lock().expect("no thread panics").next();
        let work = || {
            std::iter::from_fn(next).try_for_each(|(number, (stage, args))| self.run(stage, number, &args))
        };
        thread::scope(|scope| {
            let cores = thread::available_parallelism().map_or(1, usize::from);
            let threads: Vec<_> = (0..cores).map(|_| scope.spawn(work)).collect();
            threads.into_iter().try_for_each(|thread| thread.join().expect("no thread panics"))
        })
    }

    fn run(&self, stage: &str, number: usize, args: &[String]) -> Result<(), Failure> {
        let log = self.directory.join(format!("{stage}/{number}.log"));
        let file = File::create(&log).map_err(at(&log))?;
        let mut simulator = Command::new(self.program());
        simulator
            .args(args)
            .current_dir(self.sources())
            .env("LLVM_PROFILE_FILE", log.with_extension("profraw"));
        match shell_status(simulator.stdin(Stdio::null()).stderr(file.try_clone()?).stdout(file).status()?) {
            0 => {}
            // Other steps of the gate judge the runs.
            1..=3 => eprintln!("xtask: warning: some {stage} fail, and may end early: see {}", log.display()),
            status => {
                return Err(format!("the simulator ended with status {status}: see {}", log.display()).into());
            }
        }
        Ok(())
    }
}

fn directory(root: &Path) -> PathBuf {
    crate::target(root).join("coverage/measurement")
}

/// Command lines that together run the numbers 1 to `runs`.
fn campaign(command: &str, runs: u64) -> Vec<Vec<String>> {
    let size = runs.div_ceil(SLICES);
    let line = |from: u64| format!("{command} --jobs 1 --from {from} --seeds {}", size.min(runs + 1 - from));
    (1..=runs).step_by(size as usize).map(|from| line(from).split(' ').map(String::from).collect()).collect()
}

/// A scenario without its runs with planted bugs: what only they reach has not been shown to work.
fn without_catches(scenario: &str) -> String {
    let line = |line: &str| {
        let statements = line.split(';').filter(|statement| !statement.trim_start().starts_with("catches "));
        if line.starts_with('#') { line.to_owned() } else { Vec::from_iter(statements).join(";") }
    };
    scenario.lines().map(|text| line(text) + "\n").collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slices_of_a_campaign_run_each_number_once() {
        for runs in [1, 16, 17, 1_000] {
            let numbers = campaign("sim", runs).into_iter().flat_map(|words| {
                let [from, count] = [4, 6].map(|at| words[at].parse::<u64>().unwrap());
                from..from + count
            });
            assert!(numbers.eq(1..=runs), "{runs}");
        }
    }

    #[test]
    fn scenarios_run_without_their_planted_bugs() {
        let scenario = "# It catches; catches a bug.\nnodes 2; catches a b; seed 1\ncatches c d\nend 1s\n";
        assert_eq!(without_catches(scenario), "# It catches; catches a bug.\nnodes 2; seed 1\n\nend 1s\n");
    }
}
