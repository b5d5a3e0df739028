//! COMMAND: what commands there are, and where their keys stand. Cluster clients ask for it.

use alloc::string::String;
use alloc::vec::Vec;

use super::super::machine::Gossip;
use super::super::resp::{ReplyWriter, is};
use super::command_spec::{self, CommandSpec, Flags, KeyPositions};
use super::command_table::sub;
use super::glob_pattern::{PATTERN_MAX, glob};
use super::request::{Outcome, Request, SYNTAX_ERROR, refuse};

pub(super) static COMMAND: &[CommandSpec] = &[
    sub("command|count", 2, count),
    sub("command|getkeys", -4, getkeys),
    sub("command|info", -2, info),
    sub("command|list", -2, list),
];

/// `COMMAND` without more: all of them.
pub(super) fn command(_: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let mut reply = call.reply();
    reply.array(command_spec::all().count());
    command_spec::all().for_each(|row| describe(&mut reply, row));
    Ok(())
}

fn count(_: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    call.integer(command_spec::all().count() as i64)
}

/// All commands, and then those of families.
fn with_members() -> impl Iterator<Item = &'static CommandSpec> {
    command_spec::all().chain(command_spec::all().flat_map(CommandSpec::members))
}

/// `COMMAND INFO [name …]`; far more names than there are commands are refused.
fn info(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    if call.words.len() == 2 {
        return command(machine, call);
    }
    let asked = &call.words[2..];
    if asked.len() > 2 * command_spec::all().count() {
        return refuse("too many commands");
    }
    let mut reply = call.reply();
    reply.array(asked.len());
    for name in asked {
        match with_members().find(|row| is(name, row.name)) {
            Some(row) => describe(&mut reply, row),
            None => reply.null(),
        }
    }
    Ok(())
}

/// `COMMAND LIST [FILTERBY PATTERN pattern]`; with a pattern, those of families too.
fn list(_: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let found: Vec<&str> = match call.words {
        [_, _] => command_spec::all().map(|row| row.name).collect(),
        [_, _, by, what, pattern] if is(by, "filterby") && is(what, "pattern") => {
            if pattern.len() > PATTERN_MAX {
                return refuse("too long a pattern");
            }
            let pattern = pattern.to_ascii_lowercase();
            with_members().map(|row| row.name).filter(|name| glob(&pattern, name.as_bytes())).collect()
        }
        [_, _, by, what, _] if is(by, "filterby") && (is(what, "module") || is(what, "aclcat")) => {
            return refuse("only FILTERBY PATTERN is offered by a standin node");
        }
        _ => return refuse(SYNTAX_ERROR),
    };
    call.bulks(&found)
}

fn getkeys(_: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let words = &call.words[2..];
    let Ok(row) = command_spec::named(words) else { return refuse("Invalid command specified") };
    if matches!(row.keys, KeyPositions::None | KeyPositions::Channels(..)) {
        return refuse("The command has no key arguments");
    }
    if !row.takes(words.len()) {
        return refuse("Invalid number of arguments specified for command");
    }
    let keys = row.keys(words);
    if keys.is_empty() && !row.flags.contains(Flags::NO_MANDATORY_KEYS) {
        return refuse("Invalid arguments specified for command");
    }
    call.bulks(&keys)
}

/// Name, arity, flags, first key, last key, step; then categories, hints and key specifications,
/// all left empty; then what it is the family of.
fn describe(reply: &mut ReplyWriter<'_>, row: &CommandSpec) {
    let mut flags: Vec<String> = row.flags.iter_names().map(|(name, _)| name.to_ascii_lowercase()).collect();
    flags.retain(|name| !matches!(name.as_str(), "ends_multi" | "while_listening" | "may_replicate"));
    let (first, last, step) = match row.keys {
        KeyPositions::None => (0, 0, 0),
        KeyPositions::At(first, last, step) => (first, last, step),
        KeyPositions::Channels(first, last) => (first, last, 1),
        KeyPositions::Migrate => (3, 3, 1),
        KeyPositions::StoredCounted(_) | KeyPositions::Patterned | KeyPositions::Sort | KeyPositions::Geo => {
            (1, 1, 1)
        }
        KeyPositions::Counted(_) | KeyPositions::CountedPairs(_) | KeyPositions::Streams => (0, 0, 0),
    };
    if !matches!(row.keys, KeyPositions::None | KeyPositions::At(..) | KeyPositions::Channels(..)) {
        flags.push("movablekeys".into());
    }
    reply.array(10);
    reply.bulk(row.name);
    reply.integer(row.arity.into());
    reply.array(flags.len());
    flags.iter().for_each(|flag| reply.simple(flag));
    reply.integer(first.into());
    reply.integer(last.into());
    reply.integer(step.into());
    (0..3).for_each(|_| reply.array(0));
    reply.array(row.members().count());
    row.members().for_each(|row| describe(reply, row));
}

// A flag that is no flag of Redis' would be told to clients.
const _: () = assert!(Flags::all().bits() == 2047);
