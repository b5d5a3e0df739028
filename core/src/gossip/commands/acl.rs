//! ACL: users are kept by the nodes with data, and only Redis' `default` is listed here.

use super::super::machine::Gossip;
use super::super::resp::{is, number};
use super::command_spec::{self, CommandSpec};
use super::command_table::{admin, sub};
use super::{Request, empty_keyspace};

pub(super) static ACL: &[CommandSpec] = &[
    sub("acl|cat", -2, cat),
    admin("acl|deluser", -3, deluser),
    admin("acl|dryrun", -4, dryrun),
    admin("acl|getuser", 3, getuser),
    admin("acl|list", 2, list),
    admin("acl|log", -2, log),
    admin("acl|users", 2, users),
    sub("acl|whoami", 2, whoami),
];

const USER: &str = "default";

fn whoami(machine: &mut Gossip, call: &mut Request<'_>) {
    let user = machine.clients.all.get(&call.link).map_or(USER, |client| client.login.user());
    call.reply().bulk(user);
}

fn users(_: &mut Gossip, call: &mut Request<'_>) {
    call.reply().array(1);
    call.reply().bulk(USER);
}

/// Redis tells a digest of the password; what could be guessed from that is not told here. Whether
/// there is none.
fn tells_all(machine: &Gossip, call: &mut Request<'_>) -> bool {
    let open = machine.config.password.is_none();
    if !open {
        call.error("a standin node does not show a digest of its password");
    }
    open
}

fn list(machine: &mut Gossip, call: &mut Request<'_>) {
    if tells_all(machine, call) {
        call.reply().array(1);
        call.reply().bulk("user default on nopass ~* &* +@all");
    }
}

fn getuser(machine: &mut Gossip, call: &mut Request<'_>) {
    if call.word(2) != USER.as_bytes() {
        return call.reply().null();
    }
    if !tells_all(machine, call) {
        return;
    }
    let mut reply = call.reply();
    reply.map(6);
    reply.key("flags").set(2);
    reply.bulk("on");
    reply.bulk("nopass");
    reply.key("passwords").array(0);
    for (what, rule) in [("commands", "+@all"), ("keys", "~*"), ("channels", "&*")] {
        reply.key(what).bulk(rule);
    }
    reply.key("selectors").array(0);
}

/// `ACL DELUSER name …`
fn deluser(_: &mut Gossip, call: &mut Request<'_>) {
    if call.words[2..].iter().any(|name| name == USER.as_bytes()) {
        return call.error("The 'default' user cannot be removed");
    }
    call.reply().integer(0);
}

/// `ACL DRYRUN user command …`: whether the user may; the command is not run.
fn dryrun(_: &mut Gossip, call: &mut Request<'_>) {
    if call.word(2) != USER.as_bytes() {
        let user = call.text(2);
        return call.error(format_args!("User '{user}' not found"));
    }
    let words = &call.words[3..];
    match command_spec::named(words) {
        Ok(row) if row.takes(words.len()) => call.ok(),
        Ok(row) => call.error(command_spec::NoCommand::WordCount(row.name)),
        Err(_) => {
            let name = call.text(3);
            call.error(format_args!("Command '{name}' not found"));
        }
    }
}

/// `ACL LOG [count|RESET]`: what was refused is not kept.
fn log(_: &mut Gossip, call: &mut Request<'_>) {
    match call.words {
        [_, _] => {}
        [_, _, what] if is(what, "reset") => return call.ok(),
        [_, _, count] if number(count).is_some() => {}
        [_, _, _] => return call.not_an_integer(),
        _ => return empty_keyspace::wrong_subcommand(call),
    }
    call.reply().array(0);
}

/// Redis' categories; what belongs to each is not kept.
const CATEGORIES: &str = "\
    keyspace read write set sortedset list hash string bitmap hyperloglog geo stream pubsub admin fast slow \
    blocking dangerous connection transaction scripting";

/// `ACL CAT [category]`
fn cat(_: &mut Gossip, call: &mut Request<'_>) {
    match call.words {
        [_, _] => {
            let mut reply = call.reply();
            reply.array(CATEGORIES.split(' ').count());
            CATEGORIES.split(' ').for_each(|name| reply.bulk(name));
        }
        [_, _, name] if CATEGORIES.split(' ').any(|known| is(name, known)) => {
            call.error("ACL CAT of a category is not offered by a standin node");
        }
        [_, _, _] => {
            let name = call.text(2);
            call.error(format_args!("Unknown category '{name}'"));
        }
        _ => empty_keyspace::wrong_subcommand(call),
    }
}
