//! A client's name, and how it wants to be spoken to.

use super::super::machine::Gossip;
use super::super::resp::{Resp, is, number};
use super::client_command::ReplyMode;
use super::login::{Login, Rights, log_in};
use super::{Client, Request};

pub(super) fn ping(machine: &mut Gossip, call: &mut Request<'_>) {
    let text = call.word(1).to_vec();
    if call.words.len() > 2 {
        return call.error("wrong number of arguments for 'ping' command");
    }
    if machine.only_listens(call.link) {
        call.reply().array(2);
        call.reply().bulk("pong");
        return call.reply().bulk(text);
    }
    if call.words.len() == 1 { call.reply().simple("PONG") } else { call.reply().bulk(text) }
}

pub(super) fn echo(_: &mut Gossip, call: &mut Request<'_>) {
    let text = call.word(1).to_vec();
    call.reply().bulk(text);
}

/// `HELLO [2|3] [AUTH user password] [SETNAME name]`.
pub(super) fn hello(machine: &mut Gossip, call: &mut Request<'_>) {
    let mut resp = call.resp;
    if call.words.len() > 1 {
        resp = match number(call.word(1)) {
            Some(2) => Resp::Two,
            Some(3) => Resp::Three,
            Some(_) => return call.reply().error_code("NOPROTO unsupported protocol version"),
            None => return call.error("Protocol version is not an integer or out of range"),
        };
    }
    let mut at = 2;
    while at < call.words.len() {
        let left = call.words.len() - at - 1;
        if is(call.word(at), "auth") && left >= 2 {
            let words = call.words;
            if !log_in(machine, call, &words[at + 1], &words[at + 2]) {
                return;
            }
            at += 3;
        } else if is(call.word(at), "setname") && left >= 1 {
            let name = call.word(at + 1).to_vec();
            if !is_name(&name) {
                return bad_name(call);
            }
            if let Some(client) = machine.clients.all.get_mut(&call.link) {
                client.name = name;
            }
            at += 2;
        } else {
            let option = call.text(at);
            return call.error(format_args!("Syntax error in HELLO option '{option}'"));
        }
    }
    let is_master = machine.table.me().is_master();
    let Some(client) = machine.clients.all.get_mut(&call.link) else { return };
    if client.login.rights == Rights::None {
        return call.reply().error_code(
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
}

/// Clusters of Valkey 9 may have several databases. How many is told to no other node, and all are
/// empty here: any will do.
pub(super) fn select(machine: &mut Gossip, call: &mut Request<'_>) {
    match number(call.word(1)).map(i32::try_from) {
        Some(Ok(database)) if database == 0 || database > 0 && !machine.keeps_data() => {
            set(machine, call, |client| client.database = database);
        }
        Some(Ok(1..)) => call.error("SELECT is not allowed in cluster mode"),
        Some(Ok(_)) => call.error("DB index is out of range"),
        Some(Err(_)) => call.error("value is out of range, value must between -2147483648 and 2147483647"),
        None => call.not_an_integer(),
    }
}

pub(super) fn quit(machine: &mut Gossip, call: &mut Request<'_>) {
    call.ok();
    machine.clients.leaving = Some(call.link);
}

/// As if the client had just come.
pub(super) fn reset(machine: &mut Gossip, call: &mut Request<'_>) {
    machine.discard(call.link);
    machine.clients.unsubscribe_all(call.link);
    if let Some(client) = machine.clients.all.get_mut(&call.link) {
        client.resp = Resp::Two;
        client.name.clear();
        client.login = Login::new(machine.config.password.is_none());
        client.database = 0;
        client.readonly = false;
        client.asking = false;
        client.answers = ReplyMode::default();
        client.tracking = None;
    }
    call.reply().simple("RESET");
}

pub(super) fn set(machine: &mut Gossip, call: &mut Request<'_>, what: impl FnOnce(&mut Client)) {
    if let Some(client) = machine.clients.all.get_mut(&call.link) {
        what(client);
    }
    call.ok();
}

pub(super) fn readonly(machine: &mut Gossip, call: &mut Request<'_>) {
    set(machine, call, |client| client.readonly = true);
}

pub(super) fn readwrite(machine: &mut Gossip, call: &mut Request<'_>) {
    set(machine, call, |client| client.readonly = false);
}

pub(super) fn asking(machine: &mut Gossip, call: &mut Request<'_>) {
    set(machine, call, |client| client.asking = true);
}

pub(super) fn is_name(name: &[u8]) -> bool {
    name.iter().all(|&byte| (b'!'..=b'~').contains(&byte))
}

pub(super) fn bad_name(call: &mut Request<'_>) {
    call.error("Client names cannot contain spaces, newlines or special characters.");
}
