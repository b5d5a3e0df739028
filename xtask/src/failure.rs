//! Why a command could not be done.

use std::io;
use std::path::Path;

use crate::simulator::CANNOT_RUN;

/// The exit status, and a sentence for people. Any error becomes one with status 1.
pub struct Failure(pub i32, pub String);

impl Failure {
    /// A program could not be built or started.
    pub fn cannot_run(why: impl ToString) -> Self {
        Self(CANNOT_RUN, why.to_string())
    }

    /// Prints the sentence, and returns the status.
    pub fn print(self) -> i32 {
        eprintln!("xtask: {}", self.1);
        self.0
    }

    /// Prints every error; 1 if there was any.
    pub fn print_all(errors: impl Iterator<Item = impl ToString>) -> i32 {
        errors.map(|why| Self::from(why).print()).max().unwrap_or(0)
    }
}

impl<E: ToString> From<E> for Failure {
    fn from(why: E) -> Self {
        Self(1, why.to_string())
    }
}

/// Puts a path before what went wrong with it.
pub fn at(path: &Path) -> impl Fn(io::Error) -> String {
    move |why| format!("{}: {why}", path.display())
}

/// The sentence for a cargo that could not be run.
pub fn no_cargo(why: io::Error) -> String {
    format!("cargo did not start: {why}")
}

/// Prints why a program did not start, and returns the exit status.
pub(crate) fn not_started(program: &Path, why: &io::Error) -> i32 {
    Failure::cannot_run(format!("{} did not start: {why}", program.display())).print()
}
