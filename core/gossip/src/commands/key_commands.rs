//! Commands that are done where keys are: what is known of them here is where their keys stand, and
//! what Redis says if they have none.

use super::super::machine::Gossip;
use super::super::resp::{is, number};
use super::command_spec::{self, CommandSpec, KeyPositions};
use super::command_table::{R, SECOND, W, far, sub};
use super::request::{NOT_AN_INTEGER, Outcome, Request, SYNTAX_ERROR, refuse, refuse_with_code};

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
pub(super) fn unoffered(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let Ok(row) = command_spec::find(call.words) else { return Ok(()) };
    if row.keys(call.words).is_empty() {
        if SCRIPTED.contains(&row.name)
            && let Some(moved_to_master) = machine.moved_to_master(call)
        {
            return refuse_with_code(moved_to_master);
        }
        // What Redis says to a request that names no key, or not as many as it says.
        if let KeyPositions::Counted(at) | KeyPositions::CountedPairs(at) | KeyPositions::StoredCounted(at) =
            row.keys
        {
            check_key_count(call, row.name, at)?;
        } else if row.keys == KeyPositions::Streams {
            return badly_streamed(call);
        }
    }
    not_offered(machine, row.name)
}

/// A command without keys that every node with data knows: another one does it.
pub(super) fn anywhere(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    match machine.moved_to_master(call) {
        Some(moved_to_master) => refuse_with_code(moved_to_master),
        None => unoffered(machine, call),
    }
}

/// Says that something is not done here, and why.
pub(super) fn not_offered(machine: &Gossip, name: &str) -> Outcome {
    if machine.keeps_data() {
        refuse(format_args!("'{name}' is not offered by a standin node: it keeps one number a slot"))
    } else {
        let role = machine.config.role.word();
        refuse(format_args!("'{name}' is not offered: this node is a standin {role} and stores no keys"))
    }
}

/// At `at` stands how many keys there are.
fn check_key_count(call: &Request<'_>, name: &str, at: usize) -> Outcome {
    let count = number(call.word(at));
    let enough = count.is_some_and(|count| count <= (call.words.len() - at - 1) as i64);
    match name {
        "fcall" | "fcall_ro" => refuse("Function not found"),
        "evalsha" | "evalsha_ro" if call.word(1).len() != 40 => refuse_with_code(NO_SCRIPT),
        "eval" | "eval_ro" | "evalsha" | "evalsha_ro" => match count {
            None => refuse(NOT_AN_INTEGER),
            Some(_) if !enough => refuse(TOO_MANY),
            Some(..0) => refuse("Number of keys can't be negative"),
            Some(_) if name.starts_with("evalsha") => refuse_with_code(NO_SCRIPT),
            Some(_) => Ok(()),
        },
        "lmpop" | "zmpop" | "blmpop" | "bzmpop" | "sintercard" => match count {
            None | Some(..=0) => refuse("numkeys should be greater than 0"),
            Some(_) if name == "sintercard" => refuse(TOO_MANY),
            Some(_) => refuse(SYNTAX_ERROR),
        },
        _ => match count {
            None => refuse(NOT_AN_INTEGER),
            Some(..=0) => refuse(format_args!("at least 1 input key is needed for '{name}' command")),
            Some(_) => refuse(SYNTAX_ERROR),
        },
    }
}

const TOO_MANY: &str = "Number of keys can't be greater than number of args";
const NO_SCRIPT: &str = "NOSCRIPT No matching script. Please use EVAL.";

/// XREAD's and XREADGROUP's options up to `STREAMS`, behind which not every stream has its id.
fn badly_streamed(call: &Request<'_>) -> Outcome {
    let mut at = 1;
    while at + 1 < call.words.len() {
        let (word, value) = (call.word(at), number(call.word(at + 1)));
        if is(word, "streams") {
            return refuse(
                "Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.",
            );
        }
        at += match word {
            _ if is(word, "count") && value.is_none() => return refuse(NOT_AN_INTEGER),
            _ if is(word, "block") && value.is_none() => {
                return refuse("timeout is not an integer or out of range");
            }
            _ if is(word, "count") || is(word, "block") => 2,
            _ if is(word, "group") => 3,
            _ if is(word, "noack") => 1,
            _ => break,
        };
    }
    refuse(SYNTAX_ERROR)
}
