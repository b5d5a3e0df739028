//! `ci`: every check in order, each named and timed, stopping at the first that fails.
//!
//! `steps` has the table of steps. `test_runs` starts the tests that `suites` selects, and `attempts` decides which of
//! them are retried. `recordings` replays what their daemons have recorded. `supervisor` ends what the gate leaves behind.

mod attempts;
mod daemon;
mod recordings;
mod shellcheck;
mod steps;
mod suites;
mod supervisor;
mod test_runs;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant, SystemTime};
use std::{env, fs, io};

use standin_testbed::verdict::in_ci;

pub use self::attempts::run_test;
use self::steps::{STEPS, Step, Work};
use self::suites::Suite;
pub use self::test_runs::quick;
use self::test_runs::{Report, tests};
use crate::failure::{Failure, no_cargo};
use crate::{build, cargo, madsim, package, shell_status, simulator, tidy};

/// Options of `ci`.
#[derive(clap::Args)]
pub struct Args {
    /// Print the steps and what each runs.
    #[arg(long, conflicts_with = "only")]
    list: bool,
    /// Run one step.
    #[arg(long, value_name = "NAME", value_parser = names())]
    only: Option<String>,
    /// Also run the slow suites.
    #[arg(long, conflicts_with = "only")]
    full: bool,
    /// Run the steps in this process, which the supervisor has started.
    #[arg(long, hide = true)]
    supervised: bool,
}

impl Args {
    fn selects(&self, step: &Step) -> bool {
        match self.only.as_deref() {
            Some(only) => only == step.name || step.aliases.contains(&only),
            None => self.full || !step.slow,
        }
    }
}

/// How a step ended.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Ended {
    Passed,
    Failed(String),
    Skipped(String),
}

/// Runs the steps; 1 if one fails.
pub fn run(root: &Path, args: &Args) -> i32 {
    if args.list {
        for step in STEPS {
            let when = if step.slow { "  (with --full)" } else { "" };
            println!("{:<10}  {}{when}", step.name, command_line(step));
        }
        return 0;
    }
    if !args.supervised {
        return supervisor::run().unwrap_or_else(|why| Failure::cannot_run(why).print());
    }
    let directory = match tempfile::tempdir() {
        Ok(directory) => directory,
        Err(error) => return Failure::cannot_run(format!("no directory for reports: {error}")).print(),
    };
    let reports = directory.path();

    let failed = |done: &[(_, Ended, _)]| done.iter().any(|(_, ended, _)| matches!(ended, Ended::Failed(_)));
    let began = Instant::now();
    let mut done = Vec::new();
    let mut beside: Vec<Beside> = Vec::new();
    for step in STEPS.iter().filter(|step| args.selects(step)) {
        if !failed(&done) {
            done.extend(
                beside.extract_if(.., |other| other.step.load.excludes(step.load)).map(Beside::finish),
            );
        }
        if failed(&done) {
            break;
        }
        println!("── {}: {}", step.name, command_line(step));
        if let (Some(nice), None) = (step.beside, &args.only) {
            println!("── {} runs beside the next steps; its output follows later", step.name);
            beside.push(Beside::start(root, reports, step, nice));
            continue;
        }
        let start = Instant::now();
        let ended = run_step(root, reports, step).unwrap_or_else(Ended::Failed);
        if let Ended::Skipped(why) = &ended {
            println!("── {} is SKIPPED: {why}", step.name);
        }
        done.push((step.name, ended, start.elapsed()));
    }
    // After a failure, the supervisor ends them.
    for step in beside {
        if !failed(&done) {
            done.push(step.finish());
        }
    }
    let mut listed = String::new();
    for (name, ended, _) in &mut done {
        let report = Report::read(&reports.join(*name));
        *ended = report.qualify(ended.clone());
        listed += &report.0;
    }
    print!("{}", summary(&done, began.elapsed(), &listed));
    i32::from(failed(&done))
}

/// A step under way beside others.
struct Beside {
    step: &'static Step,
    start: SystemTime,
    run: io::Result<(Child, PathBuf)>,
}

impl Beside {
    fn start(root: &Path, reports: &Path, step: &'static Step, nice: i8) -> Self {
        let start = || {
            let target = crate::target(root);
            fs::create_dir_all(&target)?;
            let log = target.join(format!("ci-{}.log", step.name));
            let said = File::create(&log)?;
            let mut work = if let Work::Tests(suite) = step.work {
                tests(root, &reports.join(step.name), suite, &[]).map_err(io::Error::other)?
            } else if let Work::Kernel(options, tests) = step.work {
                kernel_tests(root, options, tests).map_err(io::Error::other)?
            } else if let Work::Cargo(args) = step.work {
                let mut cargo = cargo(root);
                cargo.args(args);
                cargo
            } else {
                let mut ours = Command::new(env::current_exe()?);
                ours.args(
                    command_line(step).split(' ').skip_while(|word| matches!(*word, "cargo" | "xtask")),
                );
                ours
            };
            let work = work.stdin(Stdio::null()).stdout(said.try_clone()?).stderr(said).spawn()?;
            Command::new("renice").args(["-n", &nice.to_string(), "-p", &work.id().to_string()]).output()?;
            Ok((work, log))
        };
        Self { step, start: SystemTime::now(), run: start() }
    }

    /// Waits for its end, and prints what it said.
    fn finish(self) -> (&'static str, Ended, Duration) {
        let ended = self.run.and_then(|(mut child, log)| {
            let status = child.wait()?;
            print!("{}", fs::read_to_string(&log)?);
            // The step may have ended long before it was waited for.
            let took = fs::metadata(log)?.modified()?.duration_since(self.start).unwrap_or_default();
            Ok((ended(shell_status(status)), took))
        });
        let (ended, took) = ended.unwrap_or_else(|why| (Ended::Failed(why.to_string()), Duration::ZERO));
        (self.step.name, ended, took)
    }
}

fn run_step(root: &Path, reports: &Path, step: &Step) -> Result<Ended, String> {
    if let Some(tool) = step.tool.filter(|tool| !has_tool(root, tool)) {
        return Ok(lacking(tool, in_ci()));
    }
    Ok(ended(match step.work {
        Work::Cargo(args) => status(cargo(root).args(args).envs(step.env.iter().copied())),
        Work::Tool(name) => run_tool(Command::new(name).current_dir(root))?,
        Work::Shellcheck => run_tool(&mut shellcheck::command(root)?)?,
        Work::Daemon => daemon::check(root)?,
        Work::Build => test_runs::build_all(root)?,
        Work::Run(kind, name, args) => simulator::run(
            root,
            &build::as_tested(root, name, &[kind, name])?,
            args.iter().map(OsString::from),
        ),
        Work::Tests(suite) => {
            let mut tests = tests(root, &reports.join(step.name), suite, &[])?;
            if matches!(suite, Suite::Remaining | Suite::Slow) {
                recordings::keep(root, &mut tests);
            }
            status(&mut tests)
        }
        Work::Kernel(options, tests) => run_tool(&mut kernel_tests(root, options, tests)?)?,
        Work::Replay => return Ok(recordings::replay(root)),
        Work::Tidy => tidy::run(root),
        Work::Madsim(seeds) => madsim::run(root, &madsim::Args::seeds(seeds)),
        Work::Package => package::run(root, &package::Args::trial()),
    }))
}

/// The command that boots Debian's kernel, with the programs that the other tests use.
fn kernel_tests(root: &Path, options: &[&str], tests: &[&str]) -> Result<Command, String> {
    let daemon = build::as_tested(root, "standind", &["--bin=standind", "--bin=standin"])?;
    let mut run = Command::new(root.join("tests/kernels/run"));
    run.args(options).args(daemon.parent()).args(tests);
    Ok(run)
}

fn ended(status: i32) -> Ended {
    match status {
        0 => Ended::Passed,
        package::NOT_TRIED => Ended::Skipped("this machine lets no other systemd start".into()),
        status => Ended::Failed(format!("status {status}")),
    }
}

fn run_tool(tool: &mut Command) -> Result<i32, String> {
    tool.status().map(shell_status).map_err(|why| format!("{}: {why}", tool.get_program().display()))
}

/// The standard output of a command that must succeed.
fn output(command: &mut Command) -> Result<String, String> {
    package::tools::output(command).map_err(|why| why.to_string())
}

fn status(cargo: &mut Command) -> i32 {
    cargo.status().map_or_else(|why| Failure::cannot_run(no_cargo(why)).print(), shell_status)
}

fn has_tool(root: &Path, tool: &str) -> bool {
    match tool.strip_prefix("cargo ") {
        Some(subcommand) => output(cargo(root).args([subcommand, "--version"])).is_ok(),
        None => output(Command::new(tool).arg("--version")).is_ok(),
    }
}

/// A missing tool fails where everything is expected to be there.
fn lacking(tool: &str, in_ci: bool) -> Ended {
    let why = format!("{tool} is not installed");
    if in_ci { Ended::Failed(why) } else { Ended::Skipped(why) }
}

fn command_line(step: &Step) -> String {
    let mut line: String = step.env.iter().map(|(name, value)| format!("{name}='{value}' ")).collect();
    line += &match &step.work {
        Work::Cargo(args) => format!("cargo {}", args.join(" ")),
        Work::Tool(name) => (*name).into(),
        Work::Shellcheck => "shellcheck SCRIPTS".into(),
        Work::Daemon => format!("cargo check {}, without planted bugs", daemon::ALONE),
        Work::Build => format!("cargo test --no-run {}", build::WORKSPACE.join(" ")),
        Work::Tests(suite) => suite.description(),
        Work::Run(kind, name, args) => format!("cargo run {kind} {name} -- {}", args.join(" ")),
        Work::Kernel(options, tests) => {
            [&["tests/kernels/run"], *options, &["target/debug"], tests].concat().join(" ")
        }
        Work::Replay => "standin-sim replay --each target/recordings".into(),
        Work::Tidy => "cargo xtask tidy".into(),
        Work::Package => "cargo xtask package --debug --try".into(),
        Work::Madsim(seeds) => format!("cargo xtask madsim --seeds {seeds}"),
    };
    line
}

fn names() -> Vec<&'static str> {
    let mut seen = BTreeSet::new();
    STEPS
        .iter()
        .flat_map(|step| [&[step.name], step.aliases].concat())
        .filter(|name| seen.insert(*name))
        .collect()
}

/// The table at the end, the tests that were retried or skipped, and the last line.
///
/// That line does not read like a test run's own count: the last of those belongs to the tests.
fn summary(done: &[(&str, Ended, Duration)], total: Duration, listed: &str) -> String {
    let mut text = String::from("\nstep        seconds  result\n");
    let (mut passed, mut skipped, mut failed) = (0, 0, None);
    for (name, ended, took) in done {
        let result = match ended {
            Ended::Passed => "passed".to_string(),
            Ended::Failed(why) => format!("FAILED: {why}"),
            Ended::Skipped(why) => format!("skipped: {why}"),
        };
        text += &format!("{name:<10} {:>8.1}  {result}\n", took.as_secs_f64());
        match ended {
            Ended::Passed => passed += 1,
            Ended::Skipped(_) => skipped += 1,
            Ended::Failed(_) => failed = Some(name),
        }
    }
    // Less than the sum, since some steps run side by side.
    text += &format!("{:<10} {:>8.1}\n", "in all", total.as_secs_f64());
    text += listed;
    text += &match (failed, skipped) {
        (Some(name), _) => format!("ci: stopped at {name}\n"),
        (None, 0) => format!("ci: {passed} steps passed\n"),
        (None, _) => format!("ci: {passed} steps passed, {skipped} skipped\n"),
    };
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_have_names_of_their_own() {
        let names: BTreeSet<_> = STEPS.iter().map(|step| step.name).collect();
        assert_eq!(names.len(), STEPS.len());
        assert!(
            names.iter().all(|name| (1..=10).contains(&name.len())),
            "the table has ten columns for them"
        );
    }

    #[test]
    fn a_missing_tool_fails_ci_and_is_said_aloud_elsewhere() {
        assert_eq!(lacking("cargo fmt", true), Ended::Failed("cargo fmt is not installed".into()));
        assert_eq!(lacking("cargo fmt", false), Ended::Skipped("cargo fmt is not installed".into()));
    }

    #[test]
    fn slow_steps_run_with_full_or_by_name() {
        let runs_fuzz = |only: Option<&str>, full| {
            let args = Args { list: false, only: only.map(Into::into), full, supervised: true };
            STEPS.iter().any(|step| args.selects(step) && step.name == "fuzz")
        };
        assert!(!runs_fuzz(None, false) && runs_fuzz(None, true) && runs_fuzz(Some("fuzz"), false));
    }

    #[test]
    fn the_summary_lists_retries_and_a_step_with_skipped_tests_has_not_passed() {
        let report = Report("retried: a after attempt 1: LATE: b\nskipped: c: d\n".into());
        let text =
            summary(&[("tests", report.qualify(Ended::Passed), Duration::ZERO)], Duration::ZERO, &report.0);
        assert!(text.ends_with(&format!("{}ci: 0 steps passed, 1 skipped\n", report.0)), "{text}");
        assert_eq!(report.qualify(Ended::Failed("e".into())), Ended::Failed("e".into()));
    }

    #[test]
    fn the_summary_names_the_step_that_failed() {
        let second = Duration::from_secs(1);
        let passed = [("fmt", Ended::Passed, second), ("example", Ended::Skipped("no".into()), second)];
        assert!(summary(&passed, second * 2, "").ends_with(
            "fmt             1.0  passed\nexample         1.0  skipped: no\nin all          2.0\n\
             ci: 1 steps passed, 1 skipped\n"
        ));
        assert!(summary(&passed[..1], second, "").ends_with("\nci: 1 steps passed\n"));
        let failed = summary(&[("tidy", Ended::Failed("status 1".into()), second)], second, "");
        assert!(failed.ends_with("FAILED: status 1\nin all          1.0\nci: stopped at tidy\n"), "{failed}");
    }
}
