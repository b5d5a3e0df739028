//! Requests about keys, at a node with registers: one number a slot, whatever the key.

use alloc::format;

use super::super::machine::Gossip;
use super::super::resp::is;
use super::super::slots::key_slot;
use super::command_spec::KeyPositions;
use super::request::{NOT_AN_INTEGER, Outcome, Request, SYNTAX_ERROR, refuse};

/// A value as it is kept: a whole number from 0, in decimal digits.
fn value(word: &[u8]) -> Option<u64> {
    let digits = word.iter().all(u8::is_ascii_digit);
    core::str::from_utf8(word).ok().filter(|_| digits)?.parse().ok()
}

const NO_VALUE: &str = "a register's value is a number from 0 to 18446744073709551615";

fn tell(machine: &Gossip, call: &mut Request<'_>, key: usize) -> Outcome {
    match machine.data.get(key_slot(call.word(key))) {
        Some(register) => call.bulk(format!("{}", register.value)),
        None => call.null(),
    }
}

pub(super) fn get(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    tell(machine, call, 1)
}

pub(super) fn mget(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let count = call.words.len();
    call.reply().array(count - 1);
    (1..count).try_for_each(|key| tell(machine, call, key))
}

pub(super) fn set(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    if call.words.len() > 3 {
        return refuse(SYNTAX_ERROR);
    }
    machine.write(key_slot(call.word(1)), value(call.word(2)).ok_or(NO_VALUE)?);
    call.ok()
}

pub(super) fn mset(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    if call.words.len().is_multiple_of(2) {
        return refuse("wrong number of arguments for 'mset' command");
    }
    let pairs = call.words[1..].chunks(2);
    if pairs.clone().any(|pair| value(&pair[1]).is_none()) {
        return refuse(NO_VALUE);
    }
    for pair in pairs {
        machine.write(key_slot(&pair[0]), value(&pair[1]).unwrap_or_default());
    }
    call.ok()
}

pub(super) fn incr(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let by = if call.words.len() == 3 { value(call.word(2)).ok_or(NOT_AN_INTEGER)? } else { 1 };
    let slot = key_slot(call.word(1));
    let before = machine.data.get(slot).map_or(0, |register| register.value);
    // Redis' integers have a sign.
    let after = before.checked_add(by).and_then(|after| i64::try_from(after).ok());
    let Some(after) = after else { return refuse("increment or decrement would overflow") };
    machine.write(slot, after as u64);
    call.integer(after)
}

/// How many of the keys were there: the first one named takes the register with it.
pub(super) fn del(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let slot = key_slot(call.word(1));
    let held = machine.data.has_keys(slot);
    if held {
        machine.erase(slot);
    }
    call.integer(held.into())
}

/// A key counts as often as it is named.
pub(super) fn exists(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let held = machine.data.has_keys(key_slot(call.word(1)));
    let keys = call.words.len() as i64 - 1;
    call.integer(if held { keys } else { 0 })
}

pub(super) fn kind(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let held = machine.data.has_keys(key_slot(call.word(1)));
    call.simple(if held { "string" } else { "none" })
}

/// A key that is not here cannot be moved, which is no error: a slot that moves is asked for its keys.
/// A register is not moved: its slot has to be emptied by DEL before.
pub(super) fn migrate(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let mut options = &call.words[6..];
    loop {
        options = match options {
            [] => break,
            [option, rest @ ..] if is(option, "copy") || is(option, "replace") => rest,
            [option, _, rest @ ..] if is(option, "auth") => rest,
            [option, _, _, rest @ ..] if is(option, "auth2") => rest,
            [option, ..] if !is(option, "keys") => return refuse(SYNTAX_ERROR),
            _ if call.word(3).is_empty() => break,
            _ => {
                return refuse(
                    "When using MIGRATE KEYS option, the key argument must be set to the empty string",
                );
            }
        };
    }
    // The time it may take, and the number of the database there.
    call.number(5)?;
    call.number(4)?;
    if KeyPositions::Migrate.of(call.words).iter().any(|key| machine.data.has_keys(key_slot(key))) {
        return refuse("a standin node's register stays where it is: delete it before the slot moves");
    }
    call.simple("NOKEY")
}
