//! The steps of the gate, in order.

use super::suites::Suite;
use crate::build::{SIMULATION, WORKSPACE};

/// One step.
pub(super) struct Step {
    pub(super) name: &'static str,
    /// Other names by which `--only` selects it. Several steps may share one.
    pub(super) aliases: &'static [&'static str],
    pub(super) work: Work,
    pub(super) load: Load,
    /// Additional environment for [`Work::Cargo`].
    pub(super) env: &'static [(&'static str, &'static str)],
    /// A program or a cargo subcommand that it needs.
    pub(super) tool: Option<&'static str>,
    /// Runs beside the steps that follow, with this niceness.
    pub(super) beside: Option<i8>,
    /// Runs only with `--full`, or by name.
    pub(super) slow: bool,
}

pub(super) enum Work {
    /// `cargo ARGS…`
    Cargo(&'static [&'static str]),
    /// A program on the `PATH` or in the repository, without arguments.
    Tool(&'static str),
    /// Lints every shell script.
    Shellcheck,
    /// Checks the daemon with the features that it is released with.
    Daemon,
    /// Builds all debug programs and tests.
    Build,
    /// A program as the tests have built it: `--bin` or `--example`, its name, its arguments.
    Run(&'static str, &'static str, &'static [&'static str]),
    /// Tests, by cargo-nextest where it is installed.
    Tests(Suite),
    /// One boot of a kernel: the options of `tests/kernels/run` that choose it, and the tests of `tests/kernels/guest`.
    Kernel(&'static [&'static str], &'static [&'static str]),
    /// Replays what the daemons of the tests before it have recorded.
    Replay,
    /// This program's own `tidy`.
    Tidy,
    /// This program's own `madsim`, over so many seeds.
    Madsim(u64),
    /// This program's own `package`, with its trial.
    Package,
}

/// How a step uses the machine, once the steps before it have run.
#[derive(Clone, Copy)]
pub(super) enum Load {
    /// It runs compilers.
    Compiles,
    /// It only runs programs that are already built.
    Computes,
    /// It runs real daemons, which have deadlines.
    Live,
}

impl Load {
    /// Whether one step must end before the other starts. Niceness does not limit a compiler's use of memory and disk.
    pub(super) fn excludes(self, other: Self) -> bool {
        matches!((self, other), (Self::Compiles, Self::Live) | (Self::Live, Self::Compiles))
    }
}

const COMPILES: Step = Step {
    name: "",
    aliases: &[],
    work: Work::Tidy,
    load: Load::Compiles,
    env: &[],
    tool: None,
    beside: None,
    slow: false,
};
const COMPUTES: Step = Step { load: Load::Computes, ..COMPILES };
const LIVE: Step = Step { load: Load::Live, ..COMPILES };
const SLOW: Step = Step { slow: true, ..COMPILES };

/// Cheap checks first. Then the two builds, each followed by its comparisons with committed files, which are what most changes
/// fail. Then everything else that compiles, and then the tests.
pub(super) const STEPS: &[Step] = &[
    Step {
        name: "fmt",
        work: Work::Cargo(&["fmt", "--all", "--check"]),
        tool: Some("cargo fmt"),
        ..COMPUTES
    },
    Step { name: "tidy", work: Work::Tidy, ..COMPUTES },
    Step { name: "shellcheck", work: Work::Shellcheck, tool: Some("shellcheck"), ..COMPUTES },
    Step {
        name: "deny",
        work: Work::Cargo(&["deny", "--locked", "check", "licenses", "sources", "bans"]),
        tool: Some("cargo deny"),
        ..COMPUTES
    },
    // The optimised build is one long chain of crates, and leaves a core to this one.
    Step {
        name: "prebuild",
        work: Work::Cargo(&[
            "build",
            WORKSPACE[0],
            WORKSPACE[1],
            WORKSPACE[2],
            WORKSPACE[3],
            "--bins",
            "--tests",
        ]),
        beside: Some(19),
        ..COMPILES
    },
    Step {
        name: "build-sim",
        work: Work::Cargo(&["test", "--no-run", "--profile", "sim", "-p", SIMULATION]),
        ..COMPILES
    },
    Step { name: "snapshots", aliases: &["scenarios"], work: Work::Tests(Suite::Snapshots), ..COMPUTES },
    Step { name: "build", work: Work::Build, ..COMPILES },
    Step { name: "lists", work: Work::Tests(Suite::Lists), ..COMPUTES },
    Step { name: "proof", work: Work::Tool("tests/proof/run"), tool: Some("python3"), ..COMPUTES },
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
        tool: Some("cargo clippy"),
        ..COMPILES
    },
    Step { name: "api", work: Work::Cargo(&["xtask", "api"]), ..COMPILES },
    Step { name: "daemon", work: Work::Daemon, ..COMPILES },
    // Three hosts that mostly wait.
    Step { name: "package", work: Work::Package, beside: Some(-10), ..LIVE },
    // The guest's clock counts instructions, so it has no deadline on the host.
    Step { name: "kernel", work: Work::Kernel(&[], &["fence", "beacons"]), beside: Some(15), ..COMPUTES },
    // It gets the processor time that the live tests leave.
    Step {
        name: "campaign",
        aliases: &["scenarios", "tuned", "builds"],
        work: Work::Tests(Suite::Simulation),
        beside: Some(19),
        ..COMPUTES
    },
    Step { name: "verdict", work: Work::Run("--bin", "standin-sim", &["sim", "--seed", "42"]), ..COMPUTES },
    Step { name: "seeds", work: Work::Run("--bin", "standin-sim", &["sim", "--seeds", "6"]), ..COMPUTES },
    Step { name: "example", work: Work::Run("--example", "lease", &["sim", "--seeds", "1000"]), ..COMPUTES },
    Step {
        name: "plays",
        work: Work::Run("--example", "lease", &["scenario", "check", "sim/examples/lease"]),
        ..COMPUTES
    },
    Step { name: "quick", aliases: &["tests", "scenarios"], work: Work::Tests(Suite::Quick), ..LIVE },
    Step { name: "units", aliases: &["tests", "live-units"], work: Work::Tests(Suite::OtherUnits), ..LIVE },
    Step { name: "tests", aliases: &["stories"], work: Work::Tests(Suite::Remaining), ..LIVE },
    Step { name: "replay", work: Work::Replay, ..COMPUTES },
    Step {
        name: "slow-sim",
        work: Work::Tests(Suite::SlowSimulation),
        beside: Some(19),
        slow: true,
        ..COMPUTES
    },
    // Each of these five compiles the workspace in another configuration.
    Step { name: "madsim", work: Work::Madsim(10), ..SLOW },
    Step {
        name: "doc",
        work: Work::Cargo(&["doc", "--no-deps", "--workspace"]),
        env: &[("RUSTDOCFLAGS", "-D warnings")],
        ..SLOW
    },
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
        ..SLOW
    },
    Step {
        name: "core-bare",
        work: Work::Cargo(&["check", "-p", "standin-sim", "--no-default-features"]),
        ..SLOW
    },
    Step {
        name: "node-bare",
        work: Work::Cargo(&["check", "-p", "standin-node", "--no-default-features"]),
        ..SLOW
    },
    Step { name: "coverage", work: Work::Cargo(&["xtask", "coverage"]), ..SLOW },
    Step { name: "crates", work: Work::Tool(".ci/crates"), ..SLOW },
    Step { name: "raft", work: Work::Tool("sim/examples/raft/check"), ..SLOW },
    Step { name: "api-full", work: Work::Cargo(&["xtask", "api", "--full"]), ..SLOW },
    Step { name: "releases", work: Work::Cargo(&["xtask", "releases"]), ..SLOW },
    // As `kernel`, these use the processor time that the live tests leave.
    Step {
        name: "slowkernel",
        work: Work::Kernel(&[], &["netem", "conntrack", "ipvs", "isolation"]),
        beside: Some(15),
        slow: true,
        ..COMPUTES
    },
    Step {
        name: "oldkernel",
        work: Work::Kernel(&["--debian-11"], &["fence", "beacons", "failover", "conntrack"]),
        beside: Some(15),
        slow: true,
        ..COMPUTES
    },
    Step { name: "slow-tests", work: Work::Tests(Suite::Slow), slow: true, ..LIVE },
    Step { name: "slowreplay", work: Work::Replay, slow: true, ..COMPUTES },
    Step { name: "arm64", work: Work::Tool(".ci/arm64"), ..SLOW },
    Step { name: "workflows", work: Work::Tool("actionlint"), slow: true, ..COMPUTES },
    Step { name: "site", work: Work::Tool(".ci/site"), ..SLOW },
    Step { name: "packages", work: Work::Cargo(&["xtask", "package", "--try"]), ..SLOW },
    Step { name: "fuzz", work: Work::Cargo(&["xtask", "fuzz", "--seconds", "10"]), ..SLOW },
];
