//! A client's name, and how it wants to be spoken to.

use alloc::vec::Vec;

use super::super::machine::Gossip;
use super::super::resp::{Resp, is, number};
use super::Client;
use super::client_command::ReplyMode;
use super::command_spec::NoCommand;
use super::login::{Login, Rights, log_in};
use super::request::{Outcome, Request, refuse, refuse_with_code, shown};

pub(super) fn ping(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    match call.words {
        [_, _, _, ..] => refuse(NoCommand::WordCount("ping")),
        _ if machine.only_listens(call.link) => call.bulks(&[b"pong", call.word(1)]),
        [_, text] => call.bulk(text),
        _ => call.simple("PONG"),
    }
}

pub(super) fn echo(_: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    call.bulk(call.word(1))
}

/// `HELLO [2|3] [AUTH user password] [SETNAME name]`.
pub(super) fn hello(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let mut resp = call.resp;
    if call.words.len() > 1 {
        resp = match number(call.word(1)) {
            Some(2) => Resp::Two,
            Some(3) => Resp::Three,
            Some(_) => return refuse_with_code("NOPROTO unsupported protocol version"),
            None => return refuse("Protocol version is not an integer or out of range"),
        };
    }
    let mut options = call.words.get(2..).unwrap_or_default();
    loop {
        options = match options {
            [] => break,
            [option, user, password, rest @ ..] if is(option, "auth") => {
                log_in(machine, call, user, password)?;
                rest
            }
            [option, name, rest @ ..] if is(option, "setname") => {
                let name = client_name(name)?;
                machine.clients.all.entry(call.link).and_modify(|client| client.name = name);
                rest
            }
            [option, ..] => return refuse(format_args!("Syntax error in HELLO option '{}'", shown(option))),
        };
    }
    let is_master = machine.table.me().is_master();
    let Some(client) = machine.clients.all.get_mut(&call.link) else { return Ok(()) };
    if client.login.rights == Rights::None {
        return refuse_with_code(
            "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH \
             <user> <pass> option can be used to authenticate the client and select the RESP protocol version \
             at the same time",
        );
    }
    client.resp = resp;
    let id = client.id;
    call.resp = resp;
    let mut reply = call.reply();
    reply.map(7 + usize::from(machine.config.zone.is_some()));
    reply.key("server").bulk(if machine.server().is_valkey { "valkey" } else { "redis" });
    reply.key("version").bulk(&*machine.server().version);
    reply.key("proto").integer(if resp == Resp::Three { 3 } else { 2 });
    reply.key("id").integer(id as i64);
    reply.key("mode").bulk("cluster");
    reply.key("role").bulk(if is_master { "master" } else { "replica" });
    reply.key("modules").array(0);
    if let Some(zone) = &machine.config.zone {
        reply.key("availability_zone").bulk(zone.as_bytes());
    }
    Ok(())
}

/// Clusters of Valkey 9 may have several databases. How many is told to no other node, and all are
/// empty here: any will do.
pub(super) fn select(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    match i32::try_from(call.number(1)?) {
        Ok(database) if database == 0 || database > 0 && !machine.keeps_data() => {
            set(machine, call, |client| client.database = database)
        }
        Ok(1..) => refuse("SELECT is not allowed in cluster mode"),
        Ok(_) => refuse("DB index is out of range"),
        Err(_) => refuse("value is out of range, value must between -2147483648 and 2147483647"),
    }
}

pub(super) fn quit(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    machine.clients.leaving = Some(call.link);
    call.ok()
}

/// As if the client had just come.
pub(super) fn reset(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    machine.discard(call.link);
    machine.clients.unsubscribe_all(call.link);
    let rights = machine.anonymous_rights();
    if let Some(client) = machine.clients.all.get_mut(&call.link) {
        client.resp = Resp::Two;
        client.name.clear();
        client.login = Login::new(rights);
        client.database = 0;
        client.readonly = false;
        client.asking = false;
        client.answers = ReplyMode::default();
        client.tracking = None;
    }
    call.simple("RESET")
}

pub(super) fn set(machine: &mut Gossip, call: &mut Request<'_>, what: impl FnOnce(&mut Client)) -> Outcome {
    if let Some(client) = machine.clients.all.get_mut(&call.link) {
        what(client);
    }
    call.ok()
}

pub(super) fn readonly(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    set(machine, call, |client| client.readonly = true)
}

pub(super) fn readwrite(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    set(machine, call, |client| client.readonly = false)
}

pub(super) fn asking(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    set(machine, call, |client| client.asking = true)
}

pub(super) fn is_name(name: &[u8]) -> bool {
    name.iter().all(|&byte| (b'!'..=b'~').contains(&byte))
}

pub(super) fn client_name(word: &[u8]) -> Outcome<Vec<u8>> {
    if !is_name(word) {
        return refuse("Client names cannot contain spaces, newlines or special characters.");
    }
    Ok(word.to_vec())
}
