//! The stored drain on a simulated disk.

use standin_base::time::Duration;
use standin_cluster::{Attribution, DrainEnd, DrainRecord};
use standin_sim_engine::world::disk::{Disk, DiskJob};

/// The file is empty if there is no drain. Otherwise it has the beginning, and perhaps the two numbers of the end.
pub(crate) const DRAINED: &str = "drained";
/// Before those numbers there may be this line, and one each for the user and the reason.
const ORDERED_BY: &str = "ordered by\n";

pub(crate) fn stored_drain(disk: &Disk) -> Option<DrainRecord> {
    let mut bytes = disk.read(DRAINED).ok()?;
    let mut by = None;
    if let Some(rest) = bytes.strip_prefix(ORDERED_BY.as_bytes()) {
        let mut lines = rest.splitn(3, |byte| *byte == b'\n');
        let user = String::from_utf8_lossy(lines.next()?);
        let reason = String::from_utf8_lossy(lines.next()?);
        by = Some(Attribution::new(&user, &reason));
        bytes = lines.next()?;
    }

    let (numbers, _) = bytes.as_chunks();
    let (since, end) = numbers.split_first()?;
    let end = end.first_chunk().map(|&[unix_micros, left]| DrainEnd {
        unix_micros: i64::from_le_bytes(unix_micros),
        left: Duration(u64::from_le_bytes(left)),
    });
    Some(DrainRecord { since: Some(i64::from_le_bytes(*since)), end, by })
}

pub(super) fn store_drain(record: Option<&DrainRecord>) -> DiskJob {
    let mut bytes = Vec::new();
    if let Some(DrainRecord { since, end, by }) = record {
        if let Some(by) = by {
            bytes.extend(
                format!("{ORDERED_BY}{}\n{}\n", by.user().for_operator(), by.reason().for_operator()).bytes(),
            );
        }
        bytes.extend(since.unwrap_or(0).to_le_bytes());
        if let Some(end) = end {
            bytes.extend(end.unix_micros.to_le_bytes());
            bytes.extend(end.left.0.to_le_bytes());
        }
    }
    DiskJob::Replace(DRAINED.to_owned(), bytes)
}
