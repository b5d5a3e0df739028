//! What a Redis without keys and without a slow log says. At a node that holds registers the
//! commands about all keys are refused: a register has no name to be listed under, and is deleted
//! by its slot.

use super::super::machine::Gossip;
use super::super::resp::{is, number};
use super::Request;
use super::command_spec::CommandSpec;
use super::command_table::admin;

pub(super) static SLOWLOG: &[CommandSpec] = &[admin("slowlog|get", -2, slowlog_get)];

/// Valkey's, in place of the slow log.
pub(super) static COMMANDLOG: &[CommandSpec] = &[
    admin("commandlog|get", 4, commandlog_get),
    admin("commandlog|len", 3, commandlog_len),
    admin("commandlog|reset", 3, commandlog_reset),
];

/// A master: at a replica Redis refuses writes that name no key.
pub(super) fn is_writable(machine: &Gossip, call: &mut Request<'_>) -> bool {
    let master = machine.table.me().is_master();
    if !master {
        call.reply().error_code("READONLY You can't write against a read only replica.");
    }
    master
}

/// As Redis refuses more words than a command of a family takes.
pub(super) fn wrong_subcommand(call: &mut Request<'_>) {
    let (what, family) = (call.text(1), call.text(0).to_ascii_uppercase());
    call.error(format_args!(
        "unknown subcommand or wrong number of arguments for '{what}'. Try {family} HELP."
    ));
}

/// Whether there is nothing to tell, as an empty Redis would; else it is refused.
fn is_empty(machine: &Gossip, call: &mut Request<'_>) -> bool {
    let empty = !machine.data.holds_any();
    if !empty {
        let name = call.text(0).to_ascii_lowercase();
        call.error(format_args!("'{name}' is not offered by a standin node that keeps registers"));
    }
    empty
}

/// `KEYS pattern`
pub(super) fn keys(machine: &mut Gossip, call: &mut Request<'_>) {
    if is_empty(machine, call) {
        call.reply().array(0);
    }
}

pub(super) fn randomkey(machine: &mut Gossip, call: &mut Request<'_>) {
    if is_empty(machine, call) {
        call.reply().null();
    }
}

/// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`: a list of none, and the cursor 0, which
/// ends the walk.
pub(super) fn scan(machine: &mut Gossip, call: &mut Request<'_>) {
    if !is_cursor(call.word(1)) {
        return call.error("invalid cursor");
    }
    for at in (2..call.words.len()).step_by(2) {
        let (option, value) = (call.word(at), call.words.get(at + 1));
        match value {
            Some(value) if is(option, "count") => match number(value) {
                None => return call.not_an_integer(),
                Some(..=0) => return call.syntax_error(),
                Some(_) => {}
            },
            Some(_) if is(option, "match") || is(option, "type") => {}
            _ => return call.syntax_error(),
        }
    }
    if is_empty(machine, call) {
        let mut reply = call.reply();
        reply.array(2);
        reply.bulk("0");
        reply.array(0);
    }
}

/// As C's `strtoul`, but no blank before it.
fn is_cursor(word: &[u8]) -> bool {
    let word = core::str::from_utf8(word).unwrap_or_default();
    let digits = word.strip_prefix(['-', '+']).unwrap_or(word);
    word.is_empty() || digits.parse::<u64>().is_ok() && !digits.starts_with('+')
}

/// `FLUSHALL [SYNC|ASYNC]`, and FLUSHDB: nothing is there.
pub(super) fn flush(machine: &mut Gossip, call: &mut Request<'_>) {
    if !is_writable(machine, call) {
        return;
    }
    match call.words {
        [_] => {}
        [_, how] if is(how, "sync") || is(how, "async") => {}
        _ => return call.syntax_error(),
    }
    if is_empty(machine, call) {
        call.ok();
    }
}

/// `SLOWLOG GET [count]`
fn slowlog_get(_: &mut Gossip, call: &mut Request<'_>) {
    match call.words {
        [_, _] => {}
        [_, _, count] => {
            if number(count).is_none_or(|count| count < -1) {
                return call.error("count should be greater than or equal to -1");
            }
        }
        _ => return wrong_subcommand(call),
    }
    call.reply().array(0);
}

/// Whether a word names a kind of entry; it is told if not.
fn is_entry(call: &mut Request<'_>, at: usize) -> bool {
    let known = ["slow", "large-request", "large-reply"].iter().any(|kind| is(call.word(at), kind));
    if !known {
        call.error("type should be one of the following: slow, large-request, large-reply");
    }
    known
}

/// `COMMANDLOG GET count type`
fn commandlog_get(_: &mut Gossip, call: &mut Request<'_>) {
    if number(call.word(2)).is_none_or(|count| count < -1) {
        return call.error("count should be greater than or equal to -1");
    }
    if is_entry(call, 3) {
        call.reply().array(0);
    }
}

fn commandlog_len(_: &mut Gossip, call: &mut Request<'_>) {
    if is_entry(call, 2) {
        call.reply().integer(0);
    }
}

fn commandlog_reset(_: &mut Gossip, call: &mut Request<'_>) {
    if is_entry(call, 2) {
        call.ok();
    }
}
