//! Commands whose answer is the same at every node without keys.

use alloc::format;
use alloc::vec::Vec;

use self::Canned::{EmptyList, EmptyMap, Error, Help, Lines, Saved, Status, Text, Zero};
use super::super::machine::Gossip;
use super::command_spec::{self, CommandSpec, Flags};
use super::command_table::{A, F, N, W, row};
use super::request::{Outcome, Request, refuse_with_code};

/// An answer that does not depend on the request's arguments.
#[derive(Clone, Copy, Debug)]
pub(super) enum Canned {
    Status(&'static str),
    /// A status, after which `LASTSAVE` is later: backup scripts wait for that.
    Saved(&'static str),
    Error(&'static str),
    Text(&'static str),
    /// A list, with a status for each line.
    Lines(&'static str),
    Zero,
    EmptyList,
    EmptyMap,
    /// The commands of the family.
    Help,
}

const fn says(name: &'static str, arity: i32, flags: Flags, answer: Canned) -> CommandSpec {
    CommandSpec { canned: Some(answer), ..row(name, arity, flags, |_, _| Ok(())) }
}

const OK: Canned = Status("OK");
const NOT_BUSY: Canned = Error("NOTBUSY No scripts in execution right now.");
const NO_ACL_FILE: Canned = Error(
    "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL \
     SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in \
     order to store users in the Redis configuration.",
);
const NO_USERS: Canned = Error(
    "ERR A standin node stores no users: it applies those of the masters. To change its own password, use \
     CONFIG SET requirepass.",
);

/// A success here must be true of a node without keys: there is nothing to save, purge or reset.
///
/// A row whose name has a `|` belongs to that family.
pub(super) static CANNED: &[CommandSpec] = &[
    says("acl|help", 2, N, Help),
    says("acl|load", 2, A, NO_ACL_FILE),
    says("acl|save", 2, A, NO_ACL_FILE),
    says("acl|setuser", -3, A, NO_USERS),
    says("bgrewriteaof", 1, A, Status("Background append only file rewriting started")),
    says("bgsave", -1, A, Saved("Background saving started")),
    says("client|capa", -3, N, OK),
    says("client|help", 2, N, Help),
    says("client|import-source", 3, N, Error("ERR Server is not in import mode")),
    says("cluster|cancelslotmigrations", 2, A, Error("ERR No migrations ongoing")),
    says("cluster|getslotmigrations", 2, A, EmptyList),
    says("cluster|help", 2, N, Lines(include_str!("cluster_help.txt"))),
    says("command|docs", -2, N, EmptyMap),
    says("command|help", 2, N, Help),
    says("commandlog|help", 2, N, Help),
    says("config|help", 2, N, Help),
    says("function|help", 2, N, Help),
    says("function|kill", 2, N, NOT_BUSY),
    says("latency|doctor", 2, A, Text("Latency is not monitored: this node stores no keys.\n")),
    says("latency|graph", 3, A, Error("ERR No samples available for this event")),
    says("latency|help", 2, N, Help),
    says("latency|histogram", -2, A, EmptyMap),
    says("latency|history", 3, A, EmptyList),
    says("latency|latest", 2, A, EmptyList),
    says("latency|reset", -2, A, Zero),
    says("memory|doctor", 2, N, Text("This instance is empty: it stores no keys.\n")),
    says("memory|help", 2, N, Help),
    says("memory|malloc-stats", 2, N, Text("Stats not supported for the current allocator")),
    says("memory|purge", 2, N, OK),
    says("module|help", 2, N, Help),
    says("module|list", 2, A, EmptyList),
    says("object|help", 2, N, Help),
    says("pubsub|help", 2, N, Help),
    says("save", 1, A.union(Flags::NO_MULTI), Saved("OK")),
    says("script|help", 2, N, Help),
    says("script|kill", 2, N, NOT_BUSY),
    says("script|show", 3, N, Error("NOSCRIPT No matching script.")),
    says("slowlog|help", 2, N, Help),
    says("slowlog|len", 2, A, Zero),
    says("slowlog|reset", 2, A, OK),
    says("swapdb", 3, W.union(F), Error("ERR SWAPDB is not allowed in cluster mode")),
    says("xgroup|help", 2, N, Help),
    says("xinfo|help", 2, N, Help),
];

impl Canned {
    pub(super) fn give(self, machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
        match self {
            Status(text) => call.reply().simple(text),
            Saved(text) => {
                machine.clients.saved = call.now;
                call.reply().simple(text);
            }
            Error(text) => return refuse_with_code(text),
            Text(text) => call.reply().verbatim(text),
            Lines(text) => {
                call.reply().array(text.lines().count());
                text.lines().for_each(|line| call.reply().simple(line));
            }
            Zero => call.reply().integer(0),
            EmptyList => call.reply().array(0),
            EmptyMap => call.reply().map(0),
            Help => return help(call),
        }
        Ok(())
    }
}

fn help(call: &mut Request<'_>) -> Outcome {
    let Ok(family) = command_spec::named(&call.words[..1]) else { return Ok(()) };
    let mut names: Vec<_> = family.members().map(|row| row.short().to_ascii_uppercase()).collect();
    names.sort_unstable();
    let (mut reply, family) = (call.reply(), family.name.to_ascii_uppercase());
    reply.array(names.len() + 1);
    reply.simple(&format!("{family} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"));
    names.iter().for_each(|name| reply.simple(name));
    Ok(())
}
