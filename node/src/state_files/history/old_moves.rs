//! Which lines of `moves.json` the history lacks, and how they become its entries.

use std::net::IpAddr;
use std::time::UNIX_EPOCH;

use serde::{Deserialize, Serialize};
use standin_cluster::{CauseLabel, MoveRecord, MoveStage, Reason};
use standin_core::time::Duration;

use crate::runtime::moves_file::Record;

/// The last line of `moves.json` that the history has. Lines have no numbers, and the file loses its oldest ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Position {
    unix_micros: i64,
    address: IpAddr,
    stage: MoveStage,
    /// The latest time of any line so far. A line has the time at which its move began, so they are not in order.
    latest_micros: i64,
}

impl Position {
    /// The position once these records have followed.
    pub(super) fn advance(before: Option<Self>, records: &[MoveRecord]) -> Option<Self> {
        let Some(last) = records.last() else { return before };
        let times = records.iter().map(|record| record.unix_micros);
        let latest_micros = times.fold(before.map_or(0, |before| before.latest_micros), i64::max);
        Some(Self { unix_micros: last.unix_micros, address: last.address, stage: last.stage, latest_micros })
    }

    fn is_at(&self, line: &Record) -> bool {
        line.moved.address == self.address
            && line.stage == self.stage
            && unix_micros(line) == Some(self.unix_micros)
    }
}

/// The lines that follow a position. If its own line has been dropped, or was never written, their times decide.
pub(super) fn after(position: Option<Position>, lines: &[Record]) -> Vec<&Record> {
    let Some(position) = position else { return lines.iter().collect() };
    match lines.iter().rposition(|line| position.is_at(line)) {
        Some(index) => lines[index + 1..].iter().collect(),
        None => lines.iter().filter(|line| unix_micros(line) > Some(position.latest_micros)).collect(),
    }
}

/// A line as the machine would have recorded it, without serials. None if its time cannot be read.
pub(super) fn convert(line: &Record) -> Option<MoveRecord> {
    let Record { ref moved, from_address, to_address, .. } = *line;
    Some(MoveRecord {
        unix_micros: unix_micros(line)?,
        address: moved.address,
        from: moved.from,
        to: moved.to,
        from_address,
        to_address,
        why: moved.why.clone(),
        cause: moved.why.reason().map_or(CauseLabel::Unknown, Reason::label),
        downtime: line.down_seconds.map(|seconds| Duration((seconds * 1e6).round() as u64)),
        at_most: line.at_most,
        stage: line.stage,
        is_move: moved.from.is_some() && moved.to.is_some() && from_address != to_address,
        is_outage: moved.to.is_none(),
        from_serial: None,
        to_serial: None,
        had_quorum: false,
        at_least: false,
        ended_micros: 0,
    })
}

fn unix_micros(line: &Record) -> Option<i64> {
    let time = humantime::parse_rfc3339(&line.moved.time).ok()?;
    time.duration_since(UNIX_EPOCH).ok()?.as_micros().try_into().ok()
}
