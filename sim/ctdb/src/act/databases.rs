//! Programs that keep data: what they leave on the host they run on. A real one asks its daemon
//! for a record and then changes it in place; here the daemon is told.

use standin_ctdb::Ctdb;
use standin_ctdb::types::DbId;
use standin_ctdb::wire::{LtdbHeader, Record, RecordBuffer, RequestData, Text};
use standin_sim_engine::world::ids::HostId;

use super::super::tool::Packets;

/// The volatile database.
const VOLATILE: &str = "locks.tdb";
/// The persistent database.
const PERSISTENT: &str = "secrets.tdb";
/// The record with the number of a persistent database's last transaction.
const SEQUENCE_NUMBER: &[u8] = b"__db_sequence_number__\0";

/// What a program writes to its daemon so that a record of the volatile database becomes this, there.
pub(super) fn record(machine: &Ctdb, host: HostId, key: u32, number: u32, deleted: bool) -> Packets {
    let data = if deleted { String::new() } else { format!("{host} {number}") };
    let attach = RequestData::DbAttach(Text::from(VOLATILE));
    leave(machine, number, &attach, VOLATILE, &[(format!("k{key}").as_bytes(), data.as_bytes())])
}

/// The same so that the copy of the persistent database becomes this: each transaction is about one of three
/// records.
pub(super) fn transaction(machine: &Ctdb, host: HostId, number: u32) -> Packets {
    let count = u64::from(number).to_le_bytes();
    let (key, data) = (format!("k{}", number % 3), format!("{host} {number}"));
    let attach = RequestData::DbAttachPersistent(Text::from(PERSISTENT));
    leave(
        machine,
        number,
        &attach,
        PERSISTENT,
        &[(SEQUENCE_NUMBER, &count), (key.as_bytes(), data.as_bytes())],
    )
}

/// Attaches a database and leaves records in it, each a key and its data.
fn leave(machine: &Ctdb, number: u32, attach: &RequestData, name: &str, all: &[(&[u8], &[u8])]) -> Packets {
    let Some(dmaster) = machine.pnn() else { return Packets::new() };
    let database = machine.databases().find(|held| *held.name == *name);
    let record = |&(key, data): &(&[u8], &[u8])| {
        // Numbers of the story begin anew above what a recovery may have added; a record's data master
        // deletes it under the number it has.
        let rsn = match database.as_ref().and_then(|held| held.records().find(|held| held.key == key)) {
            Some(held) if data.is_empty() && held.master == dmaster => held.number,
            Some(held) => (held.number >> 20 << 20) + u64::from(number),
            None => number.into(),
        };
        Record::with_header(key, LtdbHeader { rsn, dmaster, reserved: 0, flags: 0 }, data)
    };
    let update = RecordBuffer { id: DbId::of(name), records: all.iter().map(record).collect() };
    Packets::new().ask_here(attach).ask_here(&RequestData::UpdateRecord(update))
}
