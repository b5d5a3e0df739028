//! Why a command ends without having done its work, and with which status.

use std::fmt::Display;

/// All is as asked for.
pub(crate) const WELL: u8 = 0;
/// Something is out, or could not be done.
pub(crate) const OUT: u8 = 1;
/// The command line is not understood.
pub(crate) const USAGE: u8 = 64;
/// No daemon answers on this host.
pub(crate) const NO_DAEMON: u8 = 69;
/// The configuration file is wrong, or this host is not as it needs it.
pub(crate) const CONFIG: u8 = 78;
/// With `--host`: ssh or sudo has failed, or the connection was lost. ssh has the same status for that.
pub(crate) const NO_LOGIN: u8 = 255;

/// The status of a command that has done its work.
pub(crate) const fn well_if(is_well: bool) -> u8 {
    if is_well { WELL } else { OUT }
}

/// What is printed, and the exit status.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) status: u8,
    pub(crate) what: String,
}

/// Most work may fail.
pub(crate) type Outcome<T = u8> = Result<T, Failure>;

impl Failure {
    /// The command was understood, and could not be done.
    pub(crate) fn refused(what: impl Display) -> Self {
        Self { status: OUT, what: what.to_string() }
    }

    pub(crate) fn usage(what: impl Display) -> Self {
        Self { status: USAGE, what: what.to_string() }
    }

    pub(crate) const fn config(what: String) -> Self {
        Self { status: CONFIG, what }
    }

    pub(crate) fn no_daemon(what: impl Display) -> Self {
        Self { status: NO_DAEMON, what: what.to_string() }
    }

    pub(crate) fn no_login(what: impl Display) -> Self {
        Self { status: NO_LOGIN, what: what.to_string() }
    }
}
