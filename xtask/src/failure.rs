//! Why a command with real daemons could not be done.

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
    pub(crate) fn print_all(errors: impl Iterator<Item = impl ToString>) -> i32 {
        errors.map(|why| Self::from(why).print()).max().unwrap_or(0)
    }
}

impl<E: ToString> From<E> for Failure {
    fn from(why: E) -> Self {
        Self(1, why.to_string())
    }
}
