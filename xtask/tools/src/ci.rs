//! `ci`: every check in order, each named and timed, stopping at the first that fails.
//!
//! The steps are the table `STEPS`; a machine's CI runs this and nothing else. `test_runs` starts tests, and
//! `attempts` decides which of them are retried. `recordings` replays what their daemons have recorded.

mod attempts;
mod recordings;
mod test_runs;

use std::ffi::OsString;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant, SystemTime};
use std::{env, fs, io};

use standin_testbed::verdict::in_ci;

pub use self::attempts::run_test;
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
}

impl Args {
    fn selects(&self, step: &Step) -> bool {
        match self.only.as_deref() {
            Some(only) => only == step.name || step.aliases.contains(&only),
            None => self.full || !step.slow,
        }
    }
}

/// One step.
struct Step {
    name: &'static str,
    /// What its parts were once called.
    aliases: &'static [&'static str],
    work: Work,
    /// Environment of the step alone.
    env: &'static [(&'static str, &'static str)],
    /// A cargo subcommand it cannot do without.
    tool: Option<&'static str>,
    /// Runs beside the steps that follow, with this niceness.
    beside: Option<i8>,
    /// Runs only with `--full`, or by name.
    slow: bool,
}

enum Work {
    /// `cargo ARGS…`
    Cargo(&'static [&'static str]),
    /// A program on the `PATH`, without arguments.
    Tool(&'static str),
    /// A program as the tests have built it: `--bin` or `--example`, its name, its arguments.
    Run(&'static str, &'static str, &'static [&'static str]),
    /// `cargo test` of these packages and targets, by cargo-nextest where it is installed.
    Tests(&'static [&'static str]),
    /// Replays what the daemons of the tests before it have recorded.
    Replay,
    /// This program's own `tidy`.
    Tidy,
    /// This program's own `madsim`, over so many seeds.
    Madsim(u64),
    /// This program's own `package`, with its trial.
    Package,
}

const STEP: Step =
    Step { name: "", aliases: &[], work: Work::Tidy, env: &[], tool: None, beside: None, slow: false };
const BESIDE: Step = Step { beside: Some(19), ..STEP };

/// All programs as the tests build them, so that nothing is built twice. With an example among them, libraries get the
/// features that the tests' own dependencies ask for.
pub(crate) const AS_TESTED: &[&str] =
    &["--workspace", "--exclude", "standin-simulation", "--all-features", "--bins", "--example", "lease"];

/// Cheap and telling first. Most tests wait for real daemons: simulations run beside them, with what they leave.
const STEPS: &[Step] = &[
    Step { name: "fmt", work: Work::Cargo(&["fmt", "--all", "--check"]), tool: Some("fmt"), ..STEP },
    Step { name: "tidy", work: Work::Tidy, ..STEP },
    Step {
        name: "deny",
        work: Work::Cargo(&["deny", "--locked", "check", "licenses", "sources", "bans"]),
        tool: Some("deny"),
        ..STEP
    },
    Step {
        name: "clippy",
        work: Work::Cargo(&[
            "clippy",
            "--workspace",
            "--all-targets",
            "--all-features",
            "--",
            "-D",
            "warnings",
        ]),
        tool: Some("clippy"),
        ..STEP
    },
    Step {
        name: "campaign",
        aliases: &["scenarios", "tuned", "builds"],
        work: Work::Tests(&["--profile", "sim", "-p", "standin-simulation", "--no-fail-fast"]),
        ..BESIDE
    },
    // Three hosts that mostly wait, and have times to keep: they run while the tests are built.
    Step { name: "package", work: Work::Package, beside: Some(-10), ..STEP },
    Step { name: "verdict", work: Work::Run("--bin", "standin-sim", &["sim", "--seed", "42"]), ..STEP },
    Step { name: "seeds", work: Work::Run("--bin", "standin-sim", &["sim", "--seeds", "6"]), ..STEP },
    Step {
        name: "tests",
        aliases: &["stories"],
        work: Work::Tests(&[
            "--workspace",
            "--exclude",
            "standin-simulation",
            "--all-features",
            "--no-fail-fast",
        ]),
        ..STEP
    },
    Step { name: "replay", work: Work::Replay, ..STEP },
    Step {
        name: "doctests",
        work: Work::Cargo(&[
            "test",
            "--doc",
            "--workspace",
            "--exclude",
            "standin-simulation",
            "--all-features",
        ]),
        ..STEP
    },
    Step { name: "example", work: Work::Run("--example", "lease", &["sim", "--seeds", "1000"]), ..STEP },
    Step {
        name: "plays",
        work: Work::Run("--example", "lease", &["scenario", "check", "sim/examples/lease"]),
        ..STEP
    },
    Step { name: "api", work: Work::Cargo(&["xtask", "api"]), ..STEP },
    Step {
        name: "slow-sim",
        work: Work::Tests(&[
            "--profile",
            "sim",
            "-p",
            "standin-simulation",
            "--no-fail-fast",
            "--",
            "--ignored",
            "slow_",
        ]),
        slow: true,
        ..BESIDE
    },
    // Each of these four builds the workspace in another configuration.
    Step { name: "madsim", work: Work::Madsim(10), slow: true, ..STEP },
    Step {
        name: "doc",
        work: Work::Cargo(&["doc", "--no-deps", "--workspace"]),
        env: &[("RUSTDOCFLAGS", "-D warnings")],
        slow: true,
        ..STEP
    },
    Step {
        name: "core-bare",
        work: Work::Cargo(&["check", "-p", "standin-sim", "--no-default-features"]),
        slow: true,
        ..STEP
    },
    Step {
        name: "node-bare",
        work: Work::Cargo(&["check", "-p", "standin-node", "--no-default-features"]),
        slow: true,
        ..STEP
    },
    Step { name: "releases", work: Work::Cargo(&["xtask", "releases"]), slow: true, ..STEP },
    Step {
        name: "slow-tests",
        work: Work::Tests(&[
            "--workspace",
            "--exclude",
            "standin-simulation",
            "--all-features",
            "--no-fail-fast",
            "--",
            "--ignored",
            "slow_",
        ]),
        slow: true,
        ..STEP
    },
    Step { name: "slowreplay", work: Work::Replay, slow: true, ..STEP },
    Step { name: "workflows", work: Work::Tool("actionlint"), slow: true, ..STEP },
    Step { name: "packages", work: Work::Cargo(&["xtask", "package", "--try"]), slow: true, ..STEP },
    Step { name: "fuzz", work: Work::Cargo(&["xtask", "fuzz", "--seconds", "10"]), slow: true, ..STEP },
];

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
    let only = args.only.as_deref();
    let mut done = Vec::new();
    let mut beside = Vec::new();
    for step in STEPS.iter().filter(|step| args.selects(step)) {
        println!("── {}: {}", step.name, command_line(step));
        if let (Some(nice), None) = (step.beside, only) {
            println!("── {} runs beside the next steps; what it says comes after them", step.name);
            beside.push(Beside::start(root, step, nice));
            continue;
        }
        let start = Instant::now();
        let ended = run_step(root, step);
        if let Ended::Skipped(why) = &ended {
            println!("── {} is SKIPPED: {why}", step.name);
        }
        let stop = matches!(ended, Ended::Failed(_));
        done.push((step.name, ended, start.elapsed()));
        if stop {
            break;
        }
    }
    let failed = |done: &[(_, Ended, _)]| done.iter().any(|(_, ended, _)| matches!(ended, Ended::Failed(_)));
    for step in beside {
        if failed(&done) {
            step.stop();
        } else {
            done.push(step.finish());
        }
    }
    let mut listed = String::new();
    for (name, ended, _) in &mut done {
        let report = Report::take(root, name);
        *ended = report.qualify(ended.clone());
        listed += &report.0;
    }
    print!("{}", summary(&done, &listed));
    i32::from(failed(&done))
}

/// A step under way beside others.
struct Beside {
    name: &'static str,
    start: SystemTime,
    run: io::Result<(Child, PathBuf)>,
}

impl Beside {
    fn start(root: &Path, step: &Step, nice: i8) -> Self {
        let start = || {
            let target = crate::target(root);
            fs::create_dir_all(&target)?;
            let log = target.join(format!("ci-{}.log", step.name));
            let said = File::create(&log)?;
            let mut work = if let Work::Tests(args) = step.work {
                // cargo-nextest ends its tests when it is ended.
                tests(root, step.name, args)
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
        Self { name: step.name, start: SystemTime::now(), run: start() }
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
        (self.name, ended, took)
    }

    /// Ends it. While cargo-nextest still builds, it does not pass the signal on to cargo.
    fn stop(self) {
        if let Ok((mut child, _)) = self.run {
            let pid = child.id().to_string();
            let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
            let _ = Command::new("kill").arg(pid).args(children.split_whitespace()).output();
            let _ = child.wait();
        }
    }
}

fn run_step(root: &Path, step: &Step) -> Ended {
    if let Some(tool) = step.tool.filter(|tool| !has_tool(root, tool)) {
        return lacking(tool, in_ci());
    }
    let status = match &step.work {
        Work::Cargo(args) => run_cargo(root, step, args),
        Work::Tool(name) => match Command::new(name).current_dir(root).status() {
            Ok(status) => shell_status(status),
            Err(why) => return Ended::Failed(format!("{name}: {why}")),
        },
        Work::Run(_, name, args) => match build::with(root, name, AS_TESTED, |_| {}) {
            Ok(program) => simulator::run(root, &program, args.iter().map(OsString::from)),
            Err(why) => return Ended::Failed(why),
        },
        Work::Tests(args) => {
            let mut tests = tests(root, step.name, args);
            if args.contains(&"--workspace") {
                recordings::keep(root, &mut tests);
            }
            status(tests.envs(step.env.iter().copied()))
        }
        Work::Replay => return recordings::replay(root),
        Work::Tidy => tidy::run(root, &tidy::Args::default()),
        Work::Madsim(seeds) => madsim::run(root, &madsim::Args::seeds(*seeds)),
        Work::Package => package::run(root, &package::Args::trial()),
    };
    ended(status)
}

fn ended(status: i32) -> Ended {
    match status {
        0 => Ended::Passed,
        package::NOT_TRIED => Ended::Skipped("this machine lets no other systemd start".into()),
        status => Ended::Failed(format!("status {status}")),
    }
}

fn run_cargo(root: &Path, step: &Step, args: &[&str]) -> i32 {
    status(cargo(root).args(args).envs(step.env.iter().copied()))
}

fn status(cargo: &mut Command) -> i32 {
    cargo.status().map_or_else(|why| Failure::cannot_run(no_cargo(why)).print(), shell_status)
}

fn has_tool(root: &Path, tool: &str) -> bool {
    let quiet: fn(&mut Command) -> &mut Command = |cargo| cargo.stdout(Stdio::null()).stderr(Stdio::null());
    quiet(cargo(root).args([tool, "--version"])).status().is_ok_and(|status| status.success())
}

/// A missing tool fails where everything is expected to be there.
fn lacking(tool: &str, in_ci: bool) -> Ended {
    let why = format!("cargo {tool} is not installed");
    if in_ci { Ended::Failed(why) } else { Ended::Skipped(why) }
}

fn command_line(step: &Step) -> String {
    let mut line: String = step.env.iter().map(|(name, value)| format!("{name}='{value}' ")).collect();
    line += &match &step.work {
        Work::Cargo(args) => format!("cargo {}", args.join(" ")),
        Work::Tool(name) => (*name).into(),
        Work::Tests(args) => format!("cargo test {}", args.join(" ")),
        Work::Run(kind, name, args) => format!("cargo run {kind} {name} -- {}", args.join(" ")),
        Work::Replay => "standin-sim replay --each target/recordings".into(),
        Work::Tidy => "cargo xtask tidy".into(),
        Work::Package => "cargo xtask package --debug --try".into(),
        Work::Madsim(seeds) => format!("cargo xtask madsim --seeds {seeds}"),
    };
    line
}

fn names() -> Vec<&'static str> {
    STEPS.iter().flat_map(|step| [&[step.name], step.aliases].concat()).collect()
}

/// The table at the end, the tests that were retried or skipped, and the last line.
///
/// That line does not read like a test run's own count: the last of those belongs to the tests.
fn summary(done: &[(&str, Ended, Duration)], listed: &str) -> String {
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
        let mut names = names();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), STEPS.iter().map(|step| 1 + step.aliases.len()).sum::<usize>());
        assert!(
            names.iter().all(|name| (1..=10).contains(&name.len())),
            "the table has ten columns for them"
        );
    }

    #[test]
    fn a_missing_tool_fails_ci_and_is_said_aloud_elsewhere() {
        assert_eq!(lacking("fmt", true), Ended::Failed("cargo fmt is not installed".into()));
        assert_eq!(lacking("fmt", false), Ended::Skipped("cargo fmt is not installed".into()));
    }

    #[test]
    fn slow_steps_run_with_full_or_by_name() {
        let runs_fuzz = |only: Option<&str>, full| {
            let args = Args { list: false, only: only.map(Into::into), full };
            STEPS.iter().any(|step| args.selects(step) && step.name == "fuzz")
        };
        assert!(!runs_fuzz(None, false) && runs_fuzz(None, true) && runs_fuzz(Some("fuzz"), false));
    }

    #[test]
    fn the_summary_lists_retries_and_a_step_with_skipped_tests_has_not_passed() {
        let report = Report("retried: a after attempt 1: LATE: b\nskipped: c: d\n".into());
        let text = summary(&[("tests", report.qualify(Ended::Passed), Duration::ZERO)], &report.0);
        assert!(text.ends_with(&format!("{}ci: 0 steps passed, 1 skipped\n", report.0)), "{text}");
        assert_eq!(report.qualify(Ended::Failed("e".into())), Ended::Failed("e".into()));
    }

    #[test]
    fn the_summary_names_the_step_that_failed() {
        let second = Duration::from_secs(1);
        let passed = [("fmt", Ended::Passed, second), ("example", Ended::Skipped("no".into()), second)];
        assert!(summary(&passed, "").ends_with(
            "fmt             1.0  passed\nexample         1.0  skipped: no\nci: 1 steps passed, 1 skipped\n"
        ));
        assert!(summary(&passed[..1], "").ends_with("\nci: 1 steps passed\n"));
        let failed = summary(&[("tidy", Ended::Failed("status 1".into()), second)], "");
        assert!(failed.ends_with("FAILED: status 1\nci: stopped at tidy\n"), "{failed}");
    }
}
