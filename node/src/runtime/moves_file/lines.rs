//! The format of `moves.json` and `moves-private.json`, and which line of the one belongs to which of the other.
//!
//! A line has its cause twice: `why` is a sentence, for people and for 0.8.0, and `reason` is the value. Releases up to
//! 0.8.0 write no `reason`, and drop it when they rewrite a file.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use standin_cluster::{Audience, Cause, MoveStage, Reader};

use super::{Move, Record};

/// A file outlives the name of its instance.
const EVERYBODY: Reader<'static> = Reader { audience: Audience::PublicFile, instance: None };

/// A line of either file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Line {
    time: String,
    address: IpAddr,
    from: Option<u32>,
    to: Option<u32>,
    why: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    from_address: Option<IpAddr>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    to_address: Option<IpAddr>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    down_seconds: Option<f64>,
    #[serde(default, skip_serializing_if = "is_default")]
    at_most: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    stage: MoveStage,
    /// A [`Cause`], perhaps one that only a later release knows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reason: Option<Value>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Line {
    /// The line as 0.8.0 writes it.
    pub(super) fn without_reason(record: &Record, reader: Reader<'_>) -> Self {
        let Record { ref moved, from_address, to_address, down_seconds, at_most, stage } = *record;
        Self {
            time: moved.time.clone(),
            address: moved.address,
            from: moved.from,
            to: moved.to,
            why: moved.why.describe(reader),
            from_address,
            to_address,
            down_seconds,
            at_most,
            stage,
            reason: None,
        }
    }

    fn known_reason(&self) -> Option<Cause> {
        Cause::deserialize(self.reason.as_ref()?).ok()
    }

    /// Whether a private line with the same time and address is about the same move as this public one.
    fn is_completed_by(&self, private: &Self) -> bool {
        if (self.from, self.to, self.stage) != (private.from, private.to, private.stage) {
            return false;
        }

        if let (Some(shown), Some(whole)) = (self.known_reason(), private.known_reason()) {
            shown.withheld() == whole.withheld()
        } else if self.reason.is_none() && private.reason.is_none() {
            Cause::of_stored(&self.why, None).withheld() == Cause::of_stored(&private.why, None).withheld()
        } else {
            true
        }
    }
}

/// The lines of one move.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) public: Line,
    /// Only if the public line leaves something out.
    pub(super) private: Option<Line>,
}

impl Entry {
    pub(super) fn new(record: &Record) -> Self {
        let line = |cause: &Cause, reader| Line {
            reason: serde_json::to_value(cause).ok(),
            ..Line::without_reason(record, reader)
        };
        let whole = &record.moved.why;
        let shown = whole.withheld();

        Self {
            public: line(&shown, EVERYBODY),
            private: (shown != *whole).then(|| line(whole, Reader::OPERATOR)),
        }
    }

    /// The move, with as much of its cause as these lines have.
    pub(super) fn into_record(self) -> Record {
        let Self { public, private } = self;
        let why =
            private.as_ref().unwrap_or(&public).known_reason().unwrap_or_else(|| {
                Cause::of_stored(&public.why, private.as_ref().map(|line| line.why.as_str()))
            });

        let Line { time, address, from, to, from_address, to_address, down_seconds, at_most, stage, .. } =
            public;
        let moved = Move { time, address, from, to, why };
        Record { moved, from_address, to_address, down_seconds, at_most, stage }
    }

    /// Moves the output of a check, which 0.3.0 and earlier have written into the public line, into a private one.
    pub(super) fn withhold_old_output(&mut self) {
        if self.public.reason.is_none() && has_old_output(&self.public.why) {
            self.private.get_or_insert_with(|| self.public.clone());
            self.public.why = Cause::of_stored(&self.public.why, None).describe(EVERYBODY);
        }
    }
}

/// The lines of a text. A torn one is skipped.
pub(super) fn parse(text: &[u8]) -> Vec<Line> {
    text.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok()).collect()
}

/// Gives each public line its private one.
pub(super) fn pair(public: Vec<Line>, private: &[Line]) -> Vec<Entry> {
    let mut by_start: BTreeMap<_, Vec<&Line>> = BTreeMap::new();
    for line in private {
        by_start.entry((line.time.as_str(), line.address)).or_default().push(line);
    }

    let mut entries = Vec::new();
    for line in public {
        let mut candidates = by_start.get(&(line.time.as_str(), line.address)).into_iter().flatten();
        let private = candidates.rfind(|private| line.is_completed_by(private)).map(|line| Line::clone(line));
        entries.push(Entry { public: line, private });
    }
    entries
}

/// Whether a line of the public file, which may be torn, has what 0.3.0 and earlier did not keep private.
pub(super) fn shows_old_output(text: &str) -> bool {
    #[derive(Deserialize)]
    struct Causes {
        why: String,
        reason: Option<Value>,
    }

    match serde_json::from_str(text) {
        Ok(Causes { why, reason }) => reason.is_none() && has_old_output(&why),
        Err(_) => has_old_output(text),
    }
}

fn has_old_output(stored: &str) -> bool {
    let cause = Cause::of_stored(stored, None);
    cause.withheld() != cause
}
