//! The failed drills on a simulated disk. They are no typed file, so that the faults of the disk strike them.

use standin_base::failure::Failure;
use standin_cluster::{DrillStage, FailedDrill};
use standin_sim_engine::scenario::words::word_of;
use standin_sim_engine::world::disk::{Disk, DiskJob};

/// The file has a line for each failure: its address, time, stage and problem.
const FAILED_DRILLS: &str = "failed-drills";
const STAGES: [(DrillStage, &str); 2] = [(DrillStage::Takeover, "takeover"), (DrillStage::Test, "test")];

/// What a daemon would read at its start; `None` if the file is damaged.
pub(crate) fn stored_drills(disk: &Disk) -> Option<Vec<FailedDrill>> {
    let bytes = disk.read(FAILED_DRILLS).unwrap_or_default();
    str::from_utf8(bytes).ok()?.lines().map(parse_line).collect()
}

fn parse_line(line: &str) -> Option<FailedDrill> {
    let mut fields = line.splitn(4, ' ');
    let address = fields.next()?.parse().ok()?;
    let unix_micros = fields.next()?.parse().ok()?;
    let stage_word = fields.next()?;
    let (stage, _) = STAGES.into_iter().find(|(_, word)| *word == stage_word)?;
    let problem = Failure::decode(fields.next()?);

    Some(FailedDrill { address, unix_micros, stage, problem })
}

pub(super) fn store_drills(failures: &[FailedDrill]) -> DiskJob {
    let lines = failures.iter().map(|FailedDrill { address, unix_micros, stage, problem }| {
        format!("{address} {unix_micros} {} {}\n", word_of(&STAGES, stage), problem.encode())
    });
    DiskJob::Replace(FAILED_DRILLS.to_owned(), String::from_iter(lines).into_bytes())
}
