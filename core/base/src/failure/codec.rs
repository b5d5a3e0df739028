//! A [`Failure`] as one string: between nodes, on the control socket, in `checks.json` and in recordings.
//!
//! **These codes are frozen**, because 0.8.0 sends and stores them. They are not the words that people see, which may change.
//! Whatever is not exactly a code is private, so an unknown string can only hide too much.

use alloc::format;
use alloc::string::String;

use super::{Ending, Failure};
use crate::private::Private;

const EXITED: &str = "exited with status ";
const SIGNALLED: &str = "ended by signal ";
const TIMED_OUT: &str = "timed out";
const NO_PROCESS: &str = "no such process is running";
const STOP_OVERDUE: &str = "it has not stopped within `stop-timeout`";
const BEFORE_DETAILS: &str = ": ";

impl Ending {
    fn encode(self) -> String {
        match self {
            Self::Exited(status) => format!("{EXITED}{status}"),
            Self::Signalled(signal) => format!("{SIGNALLED}{signal}"),
            Self::TimedOut => TIMED_OUT.into(),
            Self::NoProcess => NO_PROCESS.into(),
            Self::StopOverdue => STOP_OVERDUE.into(),
        }
    }

    fn decode(code: &str) -> Option<Self> {
        let ending = match code {
            TIMED_OUT => Self::TimedOut,
            NO_PROCESS => Self::NoProcess,
            STOP_OVERDUE => Self::StopOverdue,
            _ if let Some(status) = code.strip_prefix(EXITED) => Self::Exited(status.parse().ok()?),
            _ => Self::Signalled(code.strip_prefix(SIGNALLED)?.parse().ok()?),
        };
        // A number such as `+01` is no code.
        (ending.encode() == code).then_some(ending)
    }
}

impl Failure {
    /// The whole failure, with its private details.
    #[must_use]
    pub fn encode(&self) -> String {
        let details = self.details.for_operator();
        match self.ending {
            None => details.into(),
            Some(ending) if details.is_empty() => ending.encode(),
            Some(ending) => format!("{}{BEFORE_DETAILS}{details}", ending.encode()),
        }
    }

    /// Reads what [`Self::encode`] has written, in this release or another.
    #[must_use]
    pub fn decode(encoded: &str) -> Self {
        let (code, details) = match encoded.split_once(BEFORE_DETAILS) {
            Some((code, details)) if !details.is_empty() => (code, details),
            _ => (encoded, ""),
        };
        match Ending::decode(code) {
            Some(ending) => Self { ending: Some(ending), details: Private::new(details) },
            None => Self::private(encoded),
        }
    }
}

/// What serde sees of a failure.
#[cfg(feature = "serde")]
#[derive(serde::Serialize, serde::Deserialize)]
#[serde(transparent)]
pub(super) struct Encoded(String);

#[cfg(feature = "serde")]
impl From<Encoded> for Failure {
    fn from(encoded: Encoded) -> Self {
        Self::decode(&encoded.0)
    }
}

#[cfg(feature = "serde")]
impl From<Failure> for Encoded {
    fn from(failure: Failure) -> Self {
        Self(failure.encode())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_strings_of_0_8_0_are_split_and_restored() {
        for (encoded, ending, details) in [
            ("", None, ""),
            ("timed out", Some(Ending::TimedOut), ""),
            ("timed out: ", None, "timed out: "),
            ("exited with status 1: no: hunter2", Some(Ending::Exited(1)), "no: hunter2"),
            ("exited with status 12345678", None, "exited with status 12345678"),
            ("exited with status 01", None, "exited with status 01"),
            ("ended by signal 9", Some(Ending::Signalled(9)), ""),
            ("no such process is running", Some(Ending::NoProcess), ""),
            ("it has not stopped within `stop-timeout`", Some(Ending::StopOverdue), ""),
            ("http://app:hunter2@db: refused", None, "http://app:hunter2@db: refused"),
        ] {
            let failure = Failure::decode(encoded);

            assert_eq!(failure, Failure { ending, details: Private::new(details) }, "{encoded}");
            assert_eq!(failure.encode(), encoded);
        }
    }
}
