//! Why a daemon does not start.

use std::io;

/// A status and what to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartupError {
    /// What the process exits with.
    pub status: Status,
    /// What is wrong; a line each.
    pub what: String,
}

/// What a process exits with that does not start (`sysexits.h`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The command line, or a variable that stands for a flag, is invalid.
    Usage = 64,
    /// The system refuses what a daemon needs.
    System = 71,
    /// A capability is missing.
    Denied = 77,
    /// A file is wrong.
    Config = 78,
}

impl StartupError {
    /// A file is wrong.
    #[must_use]
    pub const fn config(what: String) -> Self {
        Self { status: Status::Config, what }
    }

    /// A file that the configuration names cannot be created. A full disk is no mistake of the configuration: the
    /// service manager may try again.
    pub(crate) fn cannot_create(error: &io::Error, what: String) -> Self {
        let is_full = matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
        Self { status: if is_full { Status::System } else { Status::Config }, what }
    }
}

/// An error of the system in our words.
pub(crate) fn system(what: &str) -> impl Fn(io::Error) -> StartupError {
    move |error| StartupError { status: Status::System, what: format!("{what}: {error}") }
}
