//! The command line of a simulator: [`main`] is all that a program for your own protocol needs.
//!
//! Reading order: [`program`] (what is typed, and for which protocols), `options` (what can be asked for),
//! `sim` (whose work it is), `protocol_options` (which protocol has an option), `single_run` and `story` (a seed), [`campaign`] (many seeds), `bursts` (short runs),
//! `merge` and `checkpoint` (the parts of both), `plant_bench` (how soon bugs are found), `scenario`, `shrink`. [`report`],
//! [`option_values`], [`output_file`] and [`wall_clock`] serve them, and the commands that a program has
//! besides.

use std::fmt;
use std::io::{self, Write};
use std::path::Path;

use standin_base::text::nearest;

use crate::kit::WrongSetting;
use crate::scenario::command::REFUSED;

mod assumptions;
mod burst_results;
mod bursts;
pub mod campaign;
mod campaign_file;
mod checkpoint;
mod checks;
mod figure_keys;
mod lead_up;
mod merge;
pub mod option_values;
mod options;
pub mod output_file;
mod plant_bench;
pub mod program;
mod protocol_options;
pub mod report;
mod scenario;
mod shrink;
mod shrunk_failures;
mod sim;
mod single_run;
mod story;
#[cfg(test)]
mod tests;
#[doc(hidden, alias = "internal")]
pub mod trace_view;
pub mod wall_clock;
mod workers;

pub use self::options::Sim;
pub use self::program::{Program, Protocol, main};
pub use self::scenario::Scenario;

/// A command line that is not understood: what clap calls 2, which is a liveness failure here.
pub const USAGE: u8 = 64;
/// A file that cannot be read, understood or written.
pub const BAD_FILE: u8 = REFUSED;

/// Something crashed that had no verdict to say so.
pub const CRASH: u8 = 3;

/// A campaign that was interrupted, and has found nothing so far.
const INTERRUPTED: u8 = 130;

/// What every command's help ends with.
pub const EXIT_STATUS: &str = "\
Exit status:
  0   passed
  1   a safety invariant was violated, or a run differs from its snapshot
  2   a liveness invariant was violated: something did not happen in time
  3   a simulated daemon crashed
  64  invalid command line
  65  a file cannot be read, parsed or written
  130 a campaign was interrupted before it found a failure
A campaign exits with its worst failure (3, then 1, then 2), scenarios with their first.";

/// Why a command did nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The exit status.
    pub status: u8,
    /// What is wrong.
    pub said: String,
}

impl Refusal {
    /// Something is wrong with the command line.
    #[must_use]
    pub fn usage(said: String) -> Self {
        Self { status: USAGE, said }
    }

    /// Something is wrong with a file.
    #[must_use]
    pub fn file(file: &Path, why: &str) -> Self {
        Self { status: BAD_FILE, said: format!("{}: {why}", file.display()) }
    }

    /// An option names something that does not exist.
    #[must_use]
    pub fn unknown(option: &str, name: &str, kind: &str, names: &[&str]) -> Self {
        let hint = match (nearest(name, names.iter().copied()), names) {
            (Some(near), _) => format!("did you mean `{near}`?"),
            (None, []) => format!("there is no {kind} at all"),
            (None, _) => format!("expected one of: {}", names.join(", ")),
        };
        Self::usage(format!("{option}: there is no {kind} `{name}`\n  {hint}"))
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "error: {}", self.said)
    }
}

impl std::error::Error for Refusal {}

impl From<WrongSetting> for Refusal {
    fn from(wrong: WrongSetting) -> Self {
        Self::usage(format!("--set {wrong}"))
    }
}

/// Prints to standard output. A reader that has gone away wants no more: not our failure.
pub fn print(text: &str) {
    if cfg!(test) {
        return print!("{text}"); // where the test harness catches it
    }
    let mut out = io::stdout().lock();
    let written = out.write_all(text.as_bytes()).and_then(|()| out.flush());
    // A closed pipe is a reader that has seen enough; anything else is a lost report.
    if let Err(why) = written
        && why.kind() != io::ErrorKind::BrokenPipe
    {
        eprintln!("error: standard output: {why}");
        std::process::exit(i32::from(BAD_FILE));
    }
}
