//! The log on the simulated disk: a sequence of records, each a length, a kind, and a hard state or an entry.
//!
//! The `raft` crate reads its storage synchronously, and the simulated disk is asynchronous. So the storage stays in memory, and
//! the file only serves to rebuild it after a restart.

use protobuf::Message;
use raft::eraftpb::{Entry, HardState};
use raft::storage::MemStorage;
use standin_sim::peer::{DiskJob, Host};

use crate::{Store, VOTE_NOT_STORED};

const FILE: &str = "raft.log";
const HARD_STATE: u8 = 0;
const ENTRY: u8 = 1;

pub(crate) fn read(host: &mut Host<Store>) {
    host.disk(DiskJob::Read(FILE.into()));
}

/// Cuts off a record that a power loss has torn. That also syncs what a crashed process had only appended.
pub(crate) fn repair(bytes: &[u8], host: &mut Host<Store>) {
    let whole: usize = records(bytes).map(|record| 4 + record.len()).sum();
    host.disk(DiskJob::Replace(FILE.into(), bytes[..whole].into()));
}

fn records(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (length, rest) = bytes.split_first_chunk()?;
        let record;
        (record, bytes) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        Some(record)
    })
}

/// Replays the file. An entry replaces all that have its index or a later one.
pub(crate) fn recover(bytes: &[u8], storage: &MemStorage) {
    const INTACT: &str = "no seed damages the disk";
    for record in records(bytes) {
        if record[0] == HARD_STATE {
            storage.wl().set_hardstate(HardState::parse_from_bytes(&record[1..]).expect(INTACT));
        } else {
            storage.wl().append(&[Entry::parse_from_bytes(&record[1..]).expect(INTACT)]).expect(INTACT);
        }
    }
}

/// Appends records, and begins a sync.
pub(crate) fn write(state: Option<&HardState>, entries: &[Entry], host: &mut Host<Store>) {
    let mut bytes = Vec::new();
    if let Some(state) = state {
        let vote = if host.planted(VOTE_NOT_STORED) { raft::INVALID_ID } else { state.vote };
        // The commit index is left out: a torn write could lose the entries that it counts. The leader repeats it.
        append_record(&mut bytes, HARD_STATE, &HardState { term: state.term, vote, ..HardState::default() });
    }
    entries.iter().for_each(|entry| append_record(&mut bytes, ENTRY, entry));
    host.disk(DiskJob::Append(FILE.into(), bytes));
    host.disk(DiskJob::Sync(FILE.into()));
}

fn append_record(bytes: &mut Vec<u8>, kind: u8, content: &impl Message) {
    bytes.extend((1 + content.compute_size()).to_le_bytes());
    bytes.push(kind);
    content.write_to_vec(bytes).expect("no field is required");
}
