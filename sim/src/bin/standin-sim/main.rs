//! `standin-sim`: simulates `standin.toml` clusters, CTDB and Redis Cluster, and measures the simulator.

use std::io::{self, Read as _};
use std::path::Path;
use std::process::ExitCode;

use clap::{CommandFactory as _, Parser};
use clap_complete::Shell;
use standin_sim_engine::cli::{self, Program, Protocol};

use self::examples::WithExamples as _;

mod allocate;
mod bench;
mod examples;
#[cfg(test)]
#[path = "../../../../tests/help_examples.rs"]
mod help_examples;
mod page_directory;
mod rehearse;
#[cfg(test)]
#[path = "../../../engine/src/test_protocol.rs"]
mod test_protocol;

/// Standin's deterministic simulator: runs clusters under faults and checks their invariants.
#[derive(Debug, Parser)]
#[command(name = "standin-sim", version = env!("STANDIN_VERSION"), after_help = cli::EXIT_STATUS)]
#[command(with_examples())]
enum Cli {
    Sim(Box<cli::Sim>),
    Scenario(cli::Scenario),
    Bench(bench::Bench),
    Allocate(allocate::Allocate),
    Rehearse(rehearse::Rehearse),
    Replay(standin_sim::Replay),
}

/// The built-in protocols. Their order is fixed: a scenario without a header is the first one's, `--protocol both` means the
/// first two, and they take turns in a campaign.
fn protocols() -> [Protocol; 3] {
    [
        standin_sim_ctdb::protocol().described_as("CTDB mode"),
        standin_sim_gossip::protocol().described_as("Redis Cluster"),
        standin_sim_cluster::protocol().described_as("a standin.toml cluster").default_for_seeds(),
    ]
}

fn main() -> ExitCode {
    let line: Vec<_> = std::env::args_os().collect();
    if let [_, option, folder] = &line[..]
        && option == "--write-manual"
    {
        return match write_manual(folder.as_ref()) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                eprintln!("cannot write the manual: {error}");
                ExitCode::FAILURE
            }
        };
    }
    // Started by cargo, it is `cargo xtask` that runs a seed again.
    let name = if std::env::var_os("CARGO").is_some() { "cargo xtask" } else { "standin-sim" };
    let program = Program { name, protocols: &protocols() };
    program.run(|program, asked| match asked {
        Cli::Sim(args) => program.sim(&args),
        Cli::Scenario(args) => program.scenario(&args),
        Cli::Bench(args) => bench::run(&args),
        Cli::Allocate(args) => allocate::run(&args),
        Cli::Rehearse(args) => rehearse::run(&args),
        Cli::Replay(args) => args.run(),
    })
}

/// What is in a file; `-` is standard input.
fn read_input(file: &Path) -> io::Result<Vec<u8>> {
    if file != Path::new("-") {
        return std::fs::read(file);
    }
    let mut text = Vec::new();
    io::stdin().lock().read_to_end(&mut text).map(|_| text)
}

/// How many cores this program may use.
fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

/// Works on items side by side; `each` hears what came of them, in their order.
fn side_by_side<I: Sync, T: Send>(items: &[I], work: impl Fn(&I) -> T + Sync, mut each: impl FnMut(&I, T)) {
    let work = |place: u64| (place as usize, work(&items[place as usize]));
    let each = |(place, done): (usize, T)| {
        each(&items[place], done);
        true
    };
    cli::campaign::fan_out(items.len() as u64, cores(), || false, work, each);
}

/// Writes manual pages and completions into a folder that is there.
fn write_manual(folder: &Path) -> io::Result<()> {
    let mut command = Cli::command();
    for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
        clap_complete::generate_to(shell, &mut command, "standin-sim", folder)?;
    }
    clap_mangen::generate_to(command, folder)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Cli, clap::Error> {
        Program { name: "cargo xtask", protocols: &protocols() }
            .parse(["standin-sim"].into_iter().chain(line.split_whitespace()))
    }

    #[test]
    fn every_command_is_well_formed() {
        use clap::CommandFactory;
        Cli::command().debug_assert();
        for line in ["--help", "--version", "bench --help", "allocate --help"] {
            assert!(!parse(line).expect_err(line).use_stderr(), "{line}");
        }
        let help = parse("--help").unwrap_err().to_string();
        assert!(help.contains("Usage: cargo xtask <COMMAND>"), "{help}");
    }

    #[test]
    fn every_command_has_valid_examples() {
        help_examples::check(Cli::command());
        let help = parse("sim --help").unwrap_err().to_string();
        assert!(help.contains("\n  cargo xtask sim --seed 42\n"), "{help}");
    }

    #[test]
    fn bench_refuses_what_it_cannot_measure() {
        let why = parse("bench --nodes 3,251").unwrap_err().to_string();
        assert!(why.contains("1 to 250"), "{why}");
        assert!(parse("bench --quick --hours 2").is_err());
        let why = parse("bench --protocol gosip").unwrap_err().to_string();
        assert!(why.contains("'gossip'"), "{why}");
    }
}
