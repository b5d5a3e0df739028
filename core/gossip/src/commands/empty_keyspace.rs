//! What a Redis without keys and without a slow log says. At a node that holds registers the
//! commands about all keys are refused: a register has no name to be listed under, and is deleted
//! by its slot.

use super::super::machine::Gossip;
use super::super::resp::{is, number};
use super::command_spec::CommandSpec;
use super::command_table::admin;
use super::request::{NOT_AN_INTEGER, Outcome, Request, SYNTAX_ERROR, refuse, refuse_with_code};

pub(super) static SLOWLOG: &[CommandSpec] = &[admin("slowlog|get", -2, slowlog_get)];

/// Valkey's, in place of the slow log.
pub(super) static COMMANDLOG: &[CommandSpec] = &[
    admin("commandlog|get", 4, commandlog_get),
    admin("commandlog|len", 3, commandlog_len),
    admin("commandlog|reset", 3, commandlog_reset),
];

/// At a replica Redis refuses writes that name no key.
pub(super) fn check_writable(machine: &Gossip) -> Outcome {
    if !machine.table.me().is_master() {
        return refuse_with_code("READONLY You can't write against a read only replica.");
    }
    Ok(())
}

/// Refuses unless there is nothing to tell, as at an empty Redis.
fn check_empty(machine: &Gossip, call: &Request<'_>) -> Outcome {
    if machine.data.holds_any() {
        let name = call.text(0).to_ascii_lowercase();
        return refuse(format_args!("'{name}' is not offered by a standin node that keeps registers"));
    }
    Ok(())
}

/// `KEYS pattern`
pub(super) fn keys(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    check_empty(machine, call)?;
    call.empty_list()
}

pub(super) fn randomkey(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    check_empty(machine, call)?;
    call.null()
}

/// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`: a list of none, and the cursor 0, which
/// ends the walk.
pub(super) fn scan(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    if !is_cursor(call.word(1)) {
        return refuse("invalid cursor");
    }
    for pair in call.words[2..].chunks(2) {
        match pair {
            [option, count] if is(option, "count") && number(count).ok_or(NOT_AN_INTEGER)? > 0 => {}
            [option, _] if is(option, "match") || is(option, "type") => {}
            _ => return refuse(SYNTAX_ERROR),
        }
    }
    check_empty(machine, call)?;
    call.reply().array(2);
    call.reply().bulk("0");
    call.empty_list()
}

/// As C's `strtoul`, but no blank before it.
fn is_cursor(word: &[u8]) -> bool {
    let word = core::str::from_utf8(word).unwrap_or_default();
    let digits = word.strip_prefix(['-', '+']).unwrap_or(word);
    word.is_empty() || digits.parse::<u64>().is_ok() && !digits.starts_with('+')
}

/// `FLUSHALL [SYNC|ASYNC]`, and FLUSHDB: nothing is there.
pub(super) fn flush(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    check_writable(machine)?;
    match call.words {
        [_] => {}
        [_, how] if is(how, "sync") || is(how, "async") => {}
        _ => return refuse(SYNTAX_ERROR),
    }
    check_empty(machine, call)?;
    call.ok()
}

/// `SLOWLOG GET [count]`
fn slowlog_get(_: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    match call.words {
        [_, _] => {}
        [_, _, count] => check_count(count)?,
        _ => return call.misused(),
    }
    call.empty_list()
}

/// How many entries of a log are wanted; -1: all.
fn check_count(word: &[u8]) -> Outcome {
    if number(word) >= Some(-1) { Ok(()) } else { refuse("count should be greater than or equal to -1") }
}

fn check_entry_type(word: &[u8]) -> Outcome {
    if !["slow", "large-request", "large-reply"].iter().any(|kind| is(word, kind)) {
        return refuse("type should be one of the following: slow, large-request, large-reply");
    }
    Ok(())
}

/// `COMMANDLOG GET count type`
fn commandlog_get(_: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    check_count(call.word(2))?;
    check_entry_type(call.word(3))?;
    call.empty_list()
}

fn commandlog_len(_: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    check_entry_type(call.word(2))?;
    call.integer(0)
}

fn commandlog_reset(_: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    check_entry_type(call.word(2))?;
    call.ok()
}
