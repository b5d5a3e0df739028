//! CLUSTER's commands.

use super::super::machine::Gossip;
use super::super::resp::is;
use super::super::slots::{SLOTS, key_slot};
use super::cluster_read as read;
use super::cluster_write as write;
use super::command_spec::CommandSpec;
use super::command_table::{A, W, admin, row, sub};
use super::key_commands;
use super::request::{Outcome, Request, SYNTAX_ERROR, refuse};
use super::slot_stats::slot_stats;

/// Redis 7.0's, all of them, and some of later ones and of Valkey.
pub(super) static CLUSTER: &[CommandSpec] = &[
    admin("cluster|addslots", -3, |machine, call| write::addslots(machine, call, 1)),
    admin("cluster|addslotsrange", -4, |machine, call| write::addslots(machine, call, 2)),
    admin("cluster|bumpepoch", 2, write::bumpepoch),
    admin("cluster|count-failure-reports", 3, read::count_failure_reports),
    sub("cluster|countkeysinslot", 3, countkeysinslot),
    admin("cluster|delslots", -3, |machine, call| write::delslots(machine, call, 1)),
    admin("cluster|delslotsrange", -4, |machine, call| write::delslots(machine, call, 2)),
    admin("cluster|failover", -2, write::failover),
    row("cluster|flushslot", -3, W.union(A), flushslot),
    admin("cluster|flushslots", 2, write::flushslots),
    admin("cluster|forget", 3, write::forget),
    sub("cluster|getkeysinslot", 4, getkeysinslot),
    sub("cluster|info", 2, read::info),
    sub("cluster|keyslot", 3, keyslot),
    sub("cluster|links", 2, read::links),
    admin("cluster|meet", -4, write::meet),
    admin("cluster|migrateslots", -3, key_commands::unoffered),
    admin("cluster|migration", -3, key_commands::unoffered),
    sub("cluster|myid", 2, read::myid),
    sub("cluster|myshardid", 2, myshardid),
    sub("cluster|nodes", 2, read::nodes),
    admin("cluster|replicas", 3, read::replicas),
    admin("cluster|replicate", 3, write::replicate),
    admin("cluster|reset", -2, write::reset),
    admin("cluster|saveconfig", 2, write::saveconfig),
    admin("cluster|set-config-epoch", 3, write::set_config_epoch),
    admin("cluster|setslot", -4, write::setslot),
    sub("cluster|shards", 2, read::shards),
    admin("cluster|slaves", 3, read::replicas),
    sub("cluster|slot-stats", -4, slot_stats),
    sub("cluster|slots", 2, read::slots),
    admin("cluster|syncslots", -3, key_commands::unoffered),
];

/// `CLUSTER MYSHARDID`, of Redis 7.2: a replica's is its master's.
fn myshardid(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    match &machine.table.get(machine.speaks_for()).shard_id {
        Some(id) => call.bulk(id.bytes()),
        None => call.null(),
    }
}

/// `CLUSTER FLUSHSLOT slot [SYNC|ASYNC]`, of Valkey 9.
fn flushslot(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let slot = write::slot_named(call.word(2))?;
    match &call.words[3..] {
        [] => {}
        [how] if is(how, "sync") || is(how, "async") => {}
        _ => return refuse(SYNTAX_ERROR),
    }
    if machine.data.has_keys(slot) { key_commands::unoffered(machine, call) } else { call.ok() }
}

fn keyslot(_: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    call.integer(key_slot(call.word(2)).into())
}

pub(super) fn slot_of(number: i64) -> Option<u16> {
    u16::try_from(number).ok().filter(|&slot| slot < SLOTS)
}

fn countkeysinslot(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let slot = slot_of(call.number(2)?).ok_or("Invalid slot")?;
    call.integer(machine.data.has_keys(slot).into())
}

/// A register is kept under its slot, not under a key: what is told is some key of that slot.
fn getkeysinslot(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let (Some(slot), most @ 0..) = (slot_of(call.number(2)?), call.number(3)?) else {
        return refuse("Invalid slot or number of keys");
    };
    if most > 0 && machine.data.has_keys(slot) { call.bulks(&[some_key(slot)]) } else { call.empty_list() }
}

/// The least number that, as a key, falls into a slot; each slot has one below 150,000.
fn some_key(slot: u16) -> alloc::string::String {
    let mut keys = (0_u32..).map(|number| alloc::format!("{number}"));
    keys.find(|key| key_slot(key.as_bytes()) == slot).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_slot_has_a_key_to_tell() {
        for slot in [0, 1, 8191, SLOTS - 1] {
            assert_eq!(key_slot(some_key(slot).as_bytes()), slot);
        }
        let keys = (0..150_000).map(|key| key_slot(alloc::format!("{key}").as_bytes()));
        let found: standin_base::sorted::SortedSet<u16> = keys.collect();
        assert_eq!(found.len(), usize::from(SLOTS));
    }
}
