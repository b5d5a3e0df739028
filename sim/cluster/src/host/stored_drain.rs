//! The stored drain on a simulated disk.

use standin_base::time::Duration;
use standin_cluster::{DrainEnd, DrainRecord};
use standin_sim_engine::world::disk::{Disk, DiskJob};

/// The file is empty if there is no drain. Otherwise it has the beginning, and perhaps the two numbers of the end.
pub(crate) const DRAINED: &str = "drained";

pub(crate) fn stored_drain(disk: &Disk) -> Option<DrainRecord> {
    let (numbers, _) = disk.read(DRAINED).ok()?.as_chunks();
    let (since, end) = numbers.split_first()?;
    let end = end.first_chunk().map(|&[unix_micros, left]| DrainEnd {
        unix_micros: i64::from_le_bytes(unix_micros),
        left: Duration(u64::from_le_bytes(left)),
    });
    Some(DrainRecord { since: Some(i64::from_le_bytes(*since)), end })
}

pub(super) fn store_drain(record: Option<DrainRecord>) -> DiskJob {
    let mut bytes = Vec::new();
    if let Some(DrainRecord { since, end }) = record {
        bytes.extend(since.unwrap_or(0).to_le_bytes());
        if let Some(end) = end {
            bytes.extend(end.unix_micros.to_le_bytes());
            bytes.extend(end.left.0.to_le_bytes());
        }
    }
    DiskJob::Replace(DRAINED.to_owned(), bytes)
}
