//! CLUSTER's commands.

use super::super::machine::Gossip;
use super::super::resp::{is, number};
use super::super::slots::{SLOTS, key_slot};
use super::super::table::Ix;
use super::cluster_read as read;
use super::cluster_write as write;
use super::command_spec::CommandSpec;
use super::command_table::{A, W, admin, row, sub};
use super::slot_stats::slot_stats;
use super::{Request, key_commands};

/// Redis 7.0's, all of them, and some of later ones and of Valkey.
pub(super) static CLUSTER: &[CommandSpec] = &[
    admin("cluster|addslots", -3, write::addslots),
    admin("cluster|addslotsrange", -4, write::addslotsrange),
    admin("cluster|bumpepoch", 2, write::bumpepoch),
    admin("cluster|count-failure-reports", 3, read::count_failure_reports),
    sub("cluster|countkeysinslot", 3, countkeysinslot),
    admin("cluster|delslots", -3, write::delslots),
    admin("cluster|delslotsrange", -4, write::delslotsrange),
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
fn myshardid(machine: &mut Gossip, call: &mut Request<'_>) {
    let me = machine.table.me();
    let master = me.master.filter(|_| !me.is_master()).unwrap_or(Ix::ME);
    match &machine.table.get(master).shard_id {
        Some(id) => call.reply().bulk(id.bytes()),
        None => call.reply().null(),
    }
}

/// `CLUSTER FLUSHSLOT slot [SYNC|ASYNC]`, of Valkey 9.
fn flushslot(machine: &mut Gossip, call: &mut Request<'_>) {
    let slot = number(call.word(2)).and_then(|slot| u16::try_from(slot).ok()).filter(|&slot| slot < SLOTS);
    let Some(slot) = slot else { return call.error("Invalid or out of range slot") };
    match &call.words[3..] {
        [] => {}
        [how] if is(how, "sync") || is(how, "async") => {}
        _ => return call.syntax_error(),
    }
    if machine.data.has_keys(slot) { key_commands::unoffered(machine, call) } else { call.ok() }
}

fn keyslot(_: &mut Gossip, call: &mut Request<'_>) {
    let slot = key_slot(call.word(2));
    call.reply().integer(slot.into());
}

/// A slot that is a number at all; `None` if there is no such slot.
fn slot_of(call: &mut Request<'_>, at: usize) -> Result<Option<u16>, ()> {
    match number(call.word(at)) {
        Some(slot) => Ok(u16::try_from(slot).ok().filter(|&slot| slot < SLOTS)),
        None => {
            call.not_an_integer();
            Err(())
        }
    }
}

fn countkeysinslot(machine: &mut Gossip, call: &mut Request<'_>) {
    match slot_of(call, 2) {
        Ok(Some(slot)) => call.reply().integer(machine.data.has_keys(slot).into()),
        Ok(None) => call.error("Invalid slot"),
        Err(()) => {}
    }
}

/// A register is kept under its slot, not under a key: what is told is some key of that slot.
fn getkeysinslot(machine: &mut Gossip, call: &mut Request<'_>) {
    let Ok(slot) = slot_of(call, 2) else { return };
    let Some(most) = number(call.word(3)) else { return call.not_an_integer() };
    let (Some(slot), 0..) = (slot, most) else { return call.error("Invalid slot or number of keys") };
    if most == 0 || !machine.data.has_keys(slot) {
        return call.reply().array(0);
    }
    call.reply().array(1);
    call.reply().bulk(some_key(slot));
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
        let found: crate::sorted::SortedSet<u16> = keys.collect();
        assert_eq!(found.len(), usize::from(SLOTS));
    }
}
