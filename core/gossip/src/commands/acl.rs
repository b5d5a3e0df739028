//! ACL: users are kept by the nodes with data, and only Redis' `default` is listed here.

use alloc::vec::Vec;

use super::super::machine::Gossip;
use super::super::resp::is;
use super::command_spec::{self, CommandSpec};
use super::command_table::{admin, sub};
use super::request::{Outcome, Request, refuse};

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

fn whoami(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let user = machine.clients.all.get(&call.link).map_or(USER, |client| client.login.user());
    call.bulk(user)
}

fn users(_: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    call.bulks(&[USER])
}

/// Redis tells a digest of the password; what could be guessed from that is not told here.
fn check_no_password(machine: &Gossip) -> Outcome {
    if machine.config.password.is_none() {
        Ok(())
    } else {
        refuse("a standin node does not show a digest of its password")
    }
}

fn list(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    check_no_password(machine)?;
    call.bulks(&["user default on nopass ~* &* +@all"])
}

fn getuser(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    if call.word(2) != USER.as_bytes() {
        return call.null();
    }
    check_no_password(machine)?;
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
    Ok(())
}

/// `ACL DELUSER name …`: disconnects these guests. It deletes no user, since none is stored here.
fn deluser(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    if call.words[2..].iter().any(|name| name == USER.as_bytes()) {
        return refuse("The 'default' user cannot be removed");
    }
    let names = &call.words[2..];
    machine.revoke(call.out, |client| {
        client.login.forwarded.as_ref().is_some_and(|it| names.contains(&it.user))
    });
    call.integer(0)
}

/// `ACL DRYRUN user command …`: whether the user may; the command is not run.
fn dryrun(_: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    if call.word(2) != USER.as_bytes() {
        return refuse(format_args!("User '{}' not found", call.text(2)));
    }
    let words = &call.words[3..];
    match command_spec::named(words) {
        Ok(row) if row.takes(words.len()) => call.ok(),
        Ok(row) => refuse(command_spec::NoCommand::WordCount(row.name)),
        Err(_) => refuse(format_args!("Command '{}' not found", call.text(3))),
    }
}

/// `ACL LOG [count|RESET]`: what was refused is not kept.
fn log(_: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    match call.words {
        [_, _] => call.empty_list(),
        [_, _, what] if is(what, "reset") => call.ok(),
        [_, _, _] => call.number(2).and_then(|_| call.empty_list()),
        _ => call.misused(),
    }
}

/// Redis' categories; what belongs to each is not kept.
const CATEGORIES: &str = "\
    keyspace read write set sortedset list hash string bitmap hyperloglog geo stream pubsub admin fast slow \
    blocking dangerous connection transaction scripting";

/// `ACL CAT [category]`
fn cat(_: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    match call.words {
        [_, _] => call.bulks(&CATEGORIES.split(' ').collect::<Vec<_>>()),
        [_, _, name] if CATEGORIES.split(' ').any(|known| is(name, known)) => {
            refuse("ACL CAT of a category is not offered by a standin node")
        }
        [_, _, _] => refuse(format_args!("Unknown category '{}'", call.text(2))),
        _ => call.misused(),
    }
}
