//! How a check, a hook, a claim or a unit has failed: an ending that everybody may know, and private details.

mod codec;

use alloc::format;
use alloc::string::String;
use core::fmt;

use crate::private::Private;
use crate::reader::Reader;

/// A failure. The default is none at all.
///
/// Nodes exchange it as [one string](Self::encode), which is also how it is serialised.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(from = "codec::Encoded", into = "codec::Encoded")
)]
pub struct Failure {
    /// How it has ended, unless only the details say that.
    pub ending: Option<Ending>,
    /// The last line of output, or an error.
    pub details: Private,
}

/// The part of a failure that cannot contain a secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ending {
    /// The program has exited with this status.
    Exited(u8),
    /// This signal has ended it.
    Signalled(i32),
    /// It was killed at its timeout.
    TimedOut,
    /// The process that a check looks for does not run.
    NoProcess,
    /// A unit is still stopping after its `stop-timeout`.
    StopOverdue,
}

impl Failure {
    /// A failure of which everything is private.
    #[must_use]
    pub fn private(details: impl Into<String>) -> Self {
        Self { ending: None, details: Private::new(details) }
    }

    /// Whether it is the default.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.ending.is_none() && self.details.is_empty()
    }

    /// As much of it as the reader may see.
    #[must_use]
    pub fn show(&self, reader: Reader<'_>) -> String {
        match self.ending {
            Some(ending) => format!("{ending}{}", self.details.after_colon(reader)),
            None => self.details.show(reader).into_owned(),
        }
    }

    /// The end of a sentence that is complete without it: a colon and the failure, or nothing.
    #[must_use]
    pub fn after_colon(&self, reader: Reader<'_>) -> String {
        match self.ending {
            Some(_) => format!(": {}", self.show(reader)),
            None => self.details.after_colon(reader),
        }
    }

    /// The failure of something that has called `command`, which has failed in this way. All of it is private.
    #[must_use]
    pub fn of_call(&self, command: &str) -> Self {
        Self::private(format!("`{command}` {}", self.show(Reader::OPERATOR)))
    }

    /// The value for a public file.
    #[must_use]
    pub fn withheld(&self) -> Self {
        Self { ending: self.ending, details: self.details.withheld() }
    }
}

impl From<Ending> for Failure {
    fn from(ending: Ending) -> Self {
        Self { ending: Some(ending), details: Private::default() }
    }
}

impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exited(status) => write!(f, "exited with status {status}"),
            Self::Signalled(signal) => write!(f, "ended by signal {signal}"),
            Self::TimedOut => f.write_str("timed out"),
            Self::NoProcess => f.write_str("no such process is running"),
            Self::StopOverdue => f.write_str("it has not stopped within `stop-timeout`"),
        }
    }
}
