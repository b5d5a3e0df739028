//! The examples in `--help` and in the man pages.

use clap::Command;
use clap::builder::Resettable;
use standin_sim_engine::cli::EXIT_STATUS;

/// The command whose help shows an example, the example's purpose, and its arguments after that command.
const EXAMPLES: &[(&str, &str, &str)] = &[
    ("", "Run a cluster under the faults of one seed", "sim --seed 42"),
    (
        "",
        "Run a scenario, and write its timeline for a browser",
        "scenario run outage.scn --html outage.html",
    ),
    ("sim", "Run a cluster under the faults of one seed", "--seed 42"),
    ("sim", "Print its trace", "--seed 42 --trace"),
    ("sim", "Write its timeline for a browser", "--seed 42 --html run.html"),
    ("sim", "Reduce a failing seed to a short scenario", "--seed 42 --shrink"),
    (
        "sim",
        "Choose the size, duration and faults of a CTDB run",
        "--protocol ctdb --nodes 5 --hours 24 --faults power,partition",
    ),
    ("sim", "Run a campaign of short runs with many faults", "--seeds 1_000 --dense --json campaign.json"),
    ("sim", "Run one of eight shards, for `sim merge`", "--seeds 1_000 --shard 3/8 --json part3.json"),
    ("sim", "Plant a bug, and stop at the first seed that fails", "--seeds 200 --plant one-direction-enough"),
    ("sim merge", "Combine the shards of a campaign", "part*.json --json campaign.json"),
    ("sim bench", "How soon is each planted bug found?", "--protocol cluster --attempts 3"),
    ("scenario", "List the scenarios in a clone of the repository", "list"),
    ("scenario", "Run a scenario, and write its timeline for a browser", "run outage.scn --html outage.html"),
    ("scenario run", "Run a scenario, and write its timeline for a browser", "outage.scn --html outage.html"),
    ("scenario run", "Show one host's trace after the first minute", "outage.scn --only n1 --trace-from 60s"),
    ("scenario check", "Has the behaviour of two-node clusters changed?", "scenarios/cluster/pairs"),
    ("scenario list", "List the scenarios about two-node clusters", "scenarios/cluster/pairs"),
    ("scenario accept", "Write outage.snap, for `scenario check`", "outage.scn"),
    ("scenario draw", "Compare two scenarios in one picture", "before.scn after.scn --svg compare.svg"),
    ("bench", "Measure the simulator's speed at two cluster sizes", "--quick --nodes 3,16"),
    ("allocate", "Solve a problem in the format below", "problem.json"),
    ("rehearse", "Fail if a single fault causes over 2 s of downtime", "cluster.scn --at-most 2s"),
    ("replay", "Write the timeline of an incident for a browser", "outage.rec --html outage.html"),
    ("replay", "Turn it into a scenario", "outage.rec --into-scenario outage.scn"),
];

/// Provides `#[command(with_examples())]`.
pub(crate) trait WithExamples {
    /// Adds the examples to the program and all its subcommands.
    fn with_examples(self) -> Self;
}

impl WithExamples for Command {
    fn with_examples(self) -> Self {
        // Deferred until `Program` has set the program's name, and the generic examples of `sim` that ours replace.
        self.defer(|root| {
            let program = root.get_bin_name().unwrap_or(root.get_name()).to_owned();
            let reset = |sim: Self| sim.after_help(EXIT_STATUS).after_long_help(Resettable::Reset);
            add(root.mut_subcommand("sim", reset), &program, "")
        })
    }
}

/// Puts the examples before the closing text of the command at `path`, and of those below it.
fn add(mut command: Command, program: &str, path: &str) -> Command {
    let below = |words: &str| format!("{path} {words}").trim_start().to_owned();
    let own = EXAMPLES.iter().filter(|(of, ..)| *of == path);
    let examples: String = own
        .map(|(_, purpose, arguments)| format!("\n  # {purpose}\n  {program} {}", below(arguments)))
        .collect();
    if !examples.is_empty() {
        let rest = command.get_after_help().map(|text| format!("\n\n{text}")).unwrap_or_default();
        command = command.after_help(format!("Examples:{examples}{rest}"));
    }
    command.mut_subcommands(|subcommand| {
        let path = below(subcommand.get_name());
        add(subcommand, program, &path)
    })
}
