//! The stored value of the [serial counter](super::serials). It covers the next [`RESERVE`] numbers, and is renewed when
//! half of them are used, so no move waits for the disk.
//!
//! The file is one line: the value, and `alone` if this node has outlived the other node of its pair.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use standin_base::host::FileError;
use standin_base::time::{Duration, Instant};

use crate::api::host::Job;
use crate::api::notice::Notice;
use crate::context::{Context, Purpose};

/// How many numbers beyond the stored one a node may know without having stored them.
pub(super) const RESERVE: u64 = 100;
/// The pause after a failed write.
const RETRY: Duration = Duration::from_secs(1);
/// FRR uses only this many of a metric's bits as the MED.
const FRR_BITS: u32 = 24;

/// The content of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Record {
    pub(super) serial: u64,
    pub(super) alone: bool,
}

impl Record {
    fn parse(bytes: &[u8]) -> Option<Self> {
        let mut words = core::str::from_utf8(bytes).ok()?.split_whitespace();
        // Later releases may append words.
        Some(Self { serial: words.next()?.parse().ok()?, alone: words.any(|it| it == "alone") })
    }

    fn text(self) -> String {
        format!("{}{}\n", self.serial, if self.alone { " alone" } else { "" })
    }
}

/// Keeps the file up to date, one write at a time.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct SerialFile {
    stored: Option<Record>,
    writing: Option<Record>,
    failed_at: Option<Instant>,
}

impl SerialFile {
    /// Takes in what was read at the start. A bad file is logged, and replaced: the other nodes know the counter too.
    pub(super) fn open(cx: &mut Context<'_>, read: &Result<Vec<u8>, FileError>) -> Self {
        let stored = read.as_deref().ok().and_then(Record::parse);
        match read {
            Ok(_) if stored.is_none() => {
                cx.notice(Notice::SerialNotRead { problem: "it does not begin with a number".into() });
            }
            Ok(_) | Err(FileError::Missing) => {}
            Err(error) => cx.notice(Notice::SerialNotRead { problem: error.to_string() }),
        }
        Self { stored, writing: None, failed_at: None }
    }

    pub(super) const fn stored(&self) -> Option<Record> {
        self.stored
    }

    /// Starts a write if the disk is too far behind this record.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, mut record: Record) {
        let is_enough = |stored: Record| {
            stored.alone == record.alone && record.serial.saturating_sub(stored.serial) <= RESERVE / 2
        };
        if self.stored.is_some_and(is_enough)
            || self.writing.is_some()
            || self.failed_at.is_some_and(|at| cx.now.since(at) < RETRY)
        {
            return;
        }
        if let Some(stored) = self.stored {
            record.serial = record.serial.max(stored.serial);
            if record.serial >> FRR_BITS != stored.serial >> FRR_BITS && self.failed_at.is_none() {
                cx.notice(Notice::MetricCarried { serial: record.serial });
            }
        }
        self.writing = Some(record);
        cx.start(Purpose::WriteSerial, Job::WriteSerial(record.text()));
    }

    /// The write has ended. Of failures in a row the first is logged.
    pub(super) fn written(&mut self, cx: &mut Context<'_>, result: Result<(), FileError>) {
        let record = self.writing.take();
        match result {
            Ok(()) => (self.stored, self.failed_at) = (record, None),
            Err(error) => {
                if self.failed_at.replace(cx.now).is_none() {
                    cx.notice(Notice::SerialNotStored { error });
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_record_is_read_as_it_was_written(serial: u64, alone: bool) {
            let record = Record { serial, alone };
            prop_assert_eq!(Record::parse(record.text().as_bytes()), Some(record));
        }

        #[test]
        fn other_text_is_no_record(text in "[^0-9+\\s].*") {
            prop_assert_eq!(Record::parse(text.as_bytes()), None);
        }
    }
}
