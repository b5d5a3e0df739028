//! Commands that are done where keys are: what is known of them here is where their keys stand, and
//! what Redis says if they have none.

use super::super::machine::Gossip;
use super::super::resp::{is, number};
use super::Request;
use super::command_spec::{self, CommandSpec, KeyPositions};
use super::command_table::{R, SECOND, W, far, sub};

pub(super) static OBJECT: &[CommandSpec] = &[
    far("object|encoding", 3, R, SECOND),
    far("object|freq", 3, R, SECOND),
    far("object|idletime", 3, R, SECOND),
    far("object|refcount", 3, R, SECOND),
];

pub(super) static MEMORY: &[CommandSpec] =
    &[sub("memory|stats", 2, super::info::memory_stats), far("memory|usage", -3, R, SECOND)];

pub(super) static XGROUP: &[CommandSpec] = &[
    far("xgroup|create", -5, W, SECOND),
    far("xgroup|createconsumer", 5, W, SECOND),
    far("xgroup|delconsumer", 5, W, SECOND),
    far("xgroup|destroy", 4, W, SECOND),
    far("xgroup|setid", -5, W, SECOND),
];

pub(super) static XINFO: &[CommandSpec] = &[
    far("xinfo|consumers", 4, R, SECOND),
    far("xinfo|groups", 3, R, SECOND),
    far("xinfo|stream", -3, R, SECOND),
];

/// Clients send these to any master if they name no key.
const SCRIPTED: [&str; 6] = ["eval", "eval_ro", "evalsha", "evalsha_ro", "fcall", "fcall_ro"];

/// A command whose keys are known, so that clients are sent to where it is done.
pub(super) fn unoffered(machine: &mut Gossip, call: &mut Request<'_>) {
    let Ok(row) = command_spec::find(call.words) else { return };
    if SCRIPTED.contains(&row.name)
        && row.keys.of(call.words).is_empty()
        && let Some(moved_to_master) = machine.moved_to_master(call)
    {
        return call.reply().error_code(&moved_to_master);
    }
    if row.keys.of(call.words).is_empty() && without_keys(call, row) {
        return;
    }
    refuse(machine, call, row.name);
}

/// A command without keys that every node with data knows: another one does it.
pub(super) fn anywhere(machine: &mut Gossip, call: &mut Request<'_>) {
    match machine.moved_to_master(call) {
        Some(moved_to_master) => call.reply().error_code(&moved_to_master),
        None => unoffered(machine, call),
    }
}

/// Says that something is not done here, and why.
pub(super) fn refuse(machine: &Gossip, call: &mut Request<'_>, name: &str) {
    if machine.keeps_data() {
        call.error(format_args!("'{name}' is not offered by a standin node: it keeps one number a slot"));
    } else {
        let role = machine.config.role.word();
        call.error(format_args!("'{name}' is not offered: this node is a standin {role} and stores no keys"));
    }
}

/// The words of Redis for a request that names no key, or not as many as it says. Whether there
/// are any.
fn without_keys(call: &mut Request<'_>, row: &CommandSpec) -> bool {
    match row.keys {
        KeyPositions::Counted(at) | KeyPositions::CountedPairs(at) | KeyPositions::StoredCounted(at) => {
            badly_counted(call, row.name, at)
        }
        KeyPositions::Streams => {
            badly_streamed(call);
            true
        }
        KeyPositions::None
        | KeyPositions::At(..)
        | KeyPositions::Channels(..)
        | KeyPositions::Patterned
        | KeyPositions::Sort
        | KeyPositions::Geo
        | KeyPositions::Migrate => false,
    }
}

/// At `at` stands how many keys there are.
fn badly_counted(call: &mut Request<'_>, name: &str, at: usize) -> bool {
    let count = number(call.word(at));
    let enough = count.is_some_and(|count| count <= (call.words.len() - at - 1) as i64);
    match name {
        "fcall" | "fcall_ro" => call.error("Function not found"),
        "evalsha" | "evalsha_ro" if call.word(1).len() != 40 => no_script(call),
        "eval" | "eval_ro" | "evalsha" | "evalsha_ro" => match count {
            None => call.not_an_integer(),
            Some(_) if !enough => call.error(TOO_MANY),
            Some(..0) => call.error("Number of keys can't be negative"),
            Some(_) if name.starts_with("evalsha") => no_script(call),
            Some(_) => return false,
        },
        "lmpop" | "zmpop" | "blmpop" | "bzmpop" | "sintercard" => match count {
            None | Some(..=0) => call.error("numkeys should be greater than 0"),
            Some(_) if name == "sintercard" => call.error(TOO_MANY),
            Some(_) => call.syntax_error(),
        },
        _ => match count {
            None => call.not_an_integer(),
            Some(..=0) => {
                call.error(format_args!("at least 1 input key is needed for '{name}' command"));
            }
            Some(_) => call.syntax_error(),
        },
    }
    true
}

const TOO_MANY: &str = "Number of keys can't be greater than number of args";

fn no_script(call: &mut Request<'_>) {
    call.reply().error_code("NOSCRIPT No matching script. Please use EVAL.");
}

/// XREAD's and XREADGROUP's options up to `STREAMS`, behind which not every stream has its id.
fn badly_streamed(call: &mut Request<'_>) {
    let mut at = 1;
    while at + 1 < call.words.len() {
        let (word, value) = (call.word(at), number(call.word(at + 1)));
        if is(word, "streams") {
            return call.error(
                "Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.",
            );
        }
        at += match word {
            _ if is(word, "count") && value.is_none() => return call.not_an_integer(),
            _ if is(word, "block") && value.is_none() => {
                return call.error("timeout is not an integer or out of range");
            }
            _ if is(word, "count") || is(word, "block") => 2,
            _ if is(word, "group") => 3,
            _ if is(word, "noack") => 1,
            _ => break,
        };
    }
    call.syntax_error();
}
