//! CLIENT KILL: an operator ends clients' streams.

use alloc::vec::Vec;

use standin_base::machine::LinkId;

use super::super::machine::Gossip;
use super::super::resp::{is, number};
use super::Client;
use super::client_command::{Kind, end_text};
use super::request::{Outcome, Request, SYNTAX_ERROR, refuse};

/// Which clients to end: those that match every filter.
#[derive(Default)]
struct Wanted<'a> {
    id: Option<u64>,
    kind: Option<Kind>,
    user: Option<&'a [u8]>,
    /// The client's end of its stream, and ours.
    remote: Option<&'a [u8]>,
    local: Option<&'a [u8]>,
    /// The client that asks may be ended too.
    me: bool,
}

impl Wanted<'_> {
    fn is(&self, client: &Client) -> bool {
        let at = |said: Option<&[u8]>, end| said.is_none_or(|said| said == end_text(end).as_bytes());
        self.id.is_none_or(|id| id == client.id)
            && self.kind.is_none_or(|kind| kind.is(client))
            && self.user.is_none_or(|user| user == client.login.user().as_bytes())
            && at(self.remote, &client.remote)
            && at(self.local, &client.local)
    }
}

/// `CLIENT KILL address`, or `CLIENT KILL option value …`: ID, TYPE, USER, ADDR, LADDR, SKIPME.
pub(super) fn kill(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let words = call.words;
    if let [_, _, address] = words {
        let killed = end(machine, call, &Wanted { remote: Some(address), me: true, ..Wanted::default() });
        return if killed == 0 { refuse("No such client") } else { call.ok() };
    }
    let mut wanted = Wanted::default();
    for pair in words[2..].chunks(2) {
        let [option, value] = pair else { return refuse(SYNTAX_ERROR) };
        if is(option, "id") {
            let id = number(value).filter(|&id| id > 0).ok_or("client-id should be greater than 0")?;
            wanted.id = Some(id as u64);
        } else if is(option, "type") {
            wanted.kind = Some(Kind::read(value)?);
        } else if is(option, "user") {
            wanted.user = Some(value);
        } else if is(option, "addr") {
            wanted.remote = Some(value);
        } else if is(option, "laddr") {
            wanted.local = Some(value);
        } else if is(option, "skipme") && (is(value, "yes") || is(value, "no")) {
            wanted.me = is(value, "no");
        } else {
            return refuse(SYNTAX_ERROR);
        }
    }
    let killed = end(machine, call, &wanted);
    call.integer(killed as i64)
}

/// Returns how many clients were ended; the client that asks is ended once it has its answer.
fn end(machine: &mut Gossip, call: &Request<'_>, wanted: &Wanted<'_>) -> usize {
    let all = machine.clients.all.iter();
    let meant = all.filter(|&(&link, client)| wanted.is(client) && (wanted.me || link != call.link));
    let meant: Vec<LinkId> = meant.map(|(&link, _)| link).collect();
    for &link in &meant {
        if link == call.link {
            machine.clients.leaving = Some(link);
        } else {
            machine.end_client(link);
        }
    }
    meant.len()
}
