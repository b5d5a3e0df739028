//! A simulator program: the name that starts it, and its protocols.

use std::panic;
use std::path::Path;
use std::process::ExitCode;

use clap::{ArgMatches, Command, Parser};

use super::campaign::Participant;
use super::checks::{self, Check};
use super::plant_bench::{self, Search};
use super::protocol_options::{self, ProtocolOption, Support};
use super::scenario::{self, Closely};
use super::{EXIT_STATUS, Refusal, Scenario, Sim, USAGE, bursts, options, sim};
use crate::bursts::Bursts;
use crate::check::Promise;
use crate::kit::{ConfigFile, Kit};
use crate::panics::note_panic;
use crate::scenario::command;

/// The commands that every program has.
#[derive(Debug, Parser)]
#[command(about = "A deterministic simulator that runs clusters under faults and checks their invariants.",
          after_help = EXIT_STATUS)]
pub(super) enum Verbs {
    Sim(Box<Sim>),
    Scenario(Scenario),
}

/// A whole program for protocols of your own: `sim` runs seeds and campaigns of them,
/// `scenario` plays files. `name` is what is typed to start it (`cargo run --`, say): reports name
/// the command that runs a seed again. The first protocol is meant where none is named.
pub fn main(name: &str, protocols: &[Protocol]) -> ExitCode {
    Program { name, protocols }.run(|program, verbs: Verbs| match verbs {
        Verbs::Sim(args) => program.sim(&args),
        Verbs::Scenario(args) => program.scenario(&args),
    })
}

/// The name that starts a program, and its protocols. The first is the default, unless one is [`Protocol::default_for_seeds`].
#[derive(Clone, Copy, Debug)]
pub struct Program<'p> {
    /// What is typed before its commands.
    pub name: &'p str,
    /// Whose seeds and scenarios it plays.
    pub protocols: &'p [Protocol],
}

impl<'p> Program<'p> {
    /// Reads the command line, has it done and tells what came of it: for a program that has
    /// commands besides. Panics of a machine are part of its run's verdict, and are not printed.
    ///
    /// # Panics
    /// If there is no command `sim` among them.
    pub fn run<C: Parser>(self, does: impl FnOnce(Self, C) -> Result<u8, Refusal>) -> ExitCode {
        report_panics_once();
        let ended = match self.parse(std::env::args_os()) {
            Ok(asked) => does(self, asked),
            Err(why) => {
                // Nothing is left to do about a closed terminal.
                let _ = why.print();
                Ok(if why.use_stderr() { USAGE } else { 0 })
            }
        };
        ExitCode::from(ended.unwrap_or_else(|refusal| {
            eprintln!("{refusal}");
            refusal.status
        }))
    }

    /// Reads a command line, the program's own name first.
    ///
    /// # Panics
    /// If there is no command `sim` in it.
    ///
    /// # Errors
    /// What clap has to say: help that was asked for too.
    pub fn parse<C: Parser>(
        self,
        words: impl IntoIterator<Item = impl Into<std::ffi::OsString> + Clone>,
    ) -> Result<C, clap::Error> {
        let command = self.command(C::command());
        let asked: ArgMatches = command.clone().try_get_matches_from(words)?;
        C::from_arg_matches(&asked).map_err(|why| why.format(&mut command.clone()))
    }

    /// The command line as it is told: by this program's name, of these protocols.
    fn command(self, command: Command) -> Command {
        let reads = |file| self.protocols.iter().any(|protocol| (protocol.reads)(file));
        command.bin_name(self.name).mut_subcommand("sim", |sim| options::told(sim, self, reads))
    }

    /// Runs a seed, or a campaign. The answer is the exit status: the verdict's, or the worst.
    ///
    /// # Errors
    /// What of it cannot be done.
    pub fn sim(self, args: &Sim) -> Result<u8, Refusal> {
        sim::run(self, args)
    }

    /// Does what is asked with scenarios. The answer is the exit status: that of the first file that
    /// failed.
    ///
    /// # Errors
    /// If a folder cannot be read.
    pub fn scenario(self, args: &Scenario) -> Result<u8, Refusal> {
        let played: Vec<_> = self.protocols.iter().map(|protocol| protocol.played).collect();
        scenario::run(self, &played, args)
    }

    /// The names of its protocols.
    pub(super) fn names(self) -> Vec<&'static str> {
        self.protocols.iter().map(|protocol| protocol.name).collect()
    }

    /// The protocol of a single seed without `--protocol`.
    pub(super) fn default_protocol(self) -> Option<&'p Protocol> {
        self.protocols.iter().find(|protocol| protocol.is_default_for_seeds).or(self.protocols.first())
    }

    /// Whether a printed scenario may leave out this protocol's name.
    pub(super) fn is_implied_in_scenarios(self, protocol: &str) -> bool {
        self.protocols.first().is_some_and(|first| first.name == protocol && !first.always_named)
    }

    /// Whether a printed command may leave out this protocol's name. A program with two defaults names every protocol, so
    /// that its commands mean the same in all releases.
    pub(super) fn is_implied_in_commands(self, protocol: &str) -> bool {
        self.is_implied_in_scenarios(protocol)
            && !self.protocols.iter().any(|other| other.is_default_for_seeds)
    }

    /// As `--protocol` takes it: a campaign of all of them.
    pub(super) const fn all_protocols(self) -> &'p str {
        if self.protocols.len() == 2 { "both" } else { "all" }
    }

    /// The protocols that a word of `--protocol` stands for, if it names no single one. `both` remains the first two
    /// when a program gets more.
    pub(super) fn several(self, word: &str) -> Option<&'p [Protocol]> {
        match word {
            "both" => self.protocols.get(..2),
            _ => (word == self.all_protocols()).then_some(self.protocols),
        }
    }

    pub(super) fn protocol(self, name: &str) -> Result<Protocol, Refusal> {
        let found = self.protocols.iter().find(|protocol| protocol.name == name);
        found.copied().ok_or_else(|| Refusal::unknown("--protocol", name, "protocol", &self.names()))
    }
}

/// A protocol that a program simulates.
#[derive(Clone, Copy, Debug)]
pub struct Protocol {
    pub(super) name: &'static str,
    pub(super) description: Option<&'static str>,
    pub(super) is_default_for_seeds: bool,
    always_named: bool,
    played: command::Protocol,
    reads: fn(ConfigFile) -> bool,
    pub(super) support: fn(ProtocolOption<'_>) -> Support,
    /// `scenario run` of one file, looked at closely.
    pub(super) closely: fn(Program<'_>, &Path, &str, &Closely) -> Result<u8, Refusal>,
    pub(super) alone: fn(Program<'_>, &Sim) -> Result<u8, Refusal>,
    pub(super) checks: fn() -> Result<Vec<Check>, Refusal>,
    pub(super) promises: &'static [Promise],
    pub(super) plants: &'static [(&'static str, u64)],
    pub(super) describe_plant: fn(&str) -> Option<&'static str>,
    pub(super) split_brain: Option<&'static str>,
    pub(super) locate_pages: fn(&str) -> String,
    pub(super) has_assumptions: bool,
    pub(super) participant: fn(&Sim) -> Result<Participant, Refusal>,
    pub(super) search: Search,
    pub(super) bursts: Option<(Bursts, RunBursts)>,
}

type RunBursts = fn(Program<'_>, &Sim, Bursts) -> Result<u8, Refusal>;

impl Protocol {
    /// The protocol of a kit.
    #[must_use]
    pub const fn of<K: Kit>() -> Self {
        Self {
            name: K::NAME,
            description: None,
            is_default_for_seeds: false,
            always_named: false,
            played: command::Protocol::of::<K>(),
            reads: |file| K::read_config(file, b"").is_some(),
            support: protocol_options::support::<K>,
            closely: scenario::closely::<K>,
            alone: sim::alone::<K>,
            checks: checks::of::<K>,
            promises: K::PROMISES,
            plants: K::PLANTS,
            describe_plant: K::DESCRIBE_PLANT,
            split_brain: K::SPLIT_BRAIN,
            locate_pages: K::locate_pages,
            has_assumptions: !K::ASSUMPTIONS.is_empty(),
            participant: Participant::of::<K>,
            search: plant_bench::search::<K>,
            bursts: None,
        }
    }

    /// The protocol of a kit that also has `--bursts`, `--pairs` and `--triples`.
    #[must_use]
    #[doc(hidden, alias = "internal")]
    pub const fn with_bursts<K: Kit>(bursts: Bursts) -> Self {
        Self { bursts: Some((bursts, bursts::run::<K>)), ..Self::of::<K>() }
    }

    /// Makes printed commands and scenarios name the protocol even if it is the program's first, because another
    /// program may be the one that runs them.
    #[must_use]
    #[doc(hidden, alias = "internal")]
    pub const fn always_named(self) -> Self {
        Self { always_named: true, ..self }
    }

    /// Makes this the protocol of a single seed without `--protocol`. Scenarios without a header remain the first protocol's,
    /// and campaigns keep their order.
    #[must_use]
    #[doc(hidden, alias = "internal")]
    pub const fn default_for_seeds(self) -> Self {
        Self { is_default_for_seeds: true, ..self }
    }

    /// Sets the words that follow "simulate" in the help and in errors, such as `Redis Cluster`.
    #[must_use]
    #[doc(hidden, alias = "internal")]
    pub const fn described_as(self, description: &'static str) -> Self {
        Self { description: Some(description), ..self }
    }

    pub(super) fn description(&self) -> String {
        self.description.map_or_else(|| format!("the protocol `{}`", self.name), str::to_owned)
    }
}

/// A machine's panic is part of its run's verdict; only our own are printed.
fn report_panics_once() {
    let print = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        if !note_panic(panic) {
            print(panic);
        }
    }));
}
