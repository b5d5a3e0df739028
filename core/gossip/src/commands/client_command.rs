//! CLIENT: which other clients are here, and how each wants to be spoken to.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;

use standin_base::machine::{Endpoint, LinkId};
use standin_base::time::Instant;

use super::super::machine::Gossip;
use super::super::resp::{Resp, is, number};
use super::client_greeting::{client_name, is_name, set};
use super::client_tracking::Tracking;
use super::command_spec::CommandSpec;
use super::command_table::{admin, sub};
use super::pubsub::Topic;
use super::request::{Outcome, Request, SYNTAX_ERROR, refuse, shown};
use super::{Client, client_kill, client_pause, client_tracking};

pub(super) static CLIENT: &[CommandSpec] = &[
    sub("client|caching", 3, client_tracking::caching),
    sub("client|getname", 2, getname),
    sub("client|getredir", 2, client_tracking::getredir),
    sub("client|id", 2, id),
    sub("client|info", 2, info),
    admin("client|kill", -3, client_kill::kill),
    admin("client|list", -2, list),
    admin("client|no-evict", 3, on_or_off),
    sub("client|no-touch", 3, on_or_off),
    admin("client|pause", -3, client_pause::pause),
    sub("client|reply", 3, reply),
    sub("client|setinfo", 4, setinfo),
    sub("client|setname", 3, setname),
    sub("client|tracking", -3, client_tracking::tracking),
    sub("client|trackinginfo", 2, client_tracking::trackinginfo),
    admin("client|unblock", -3, client_pause::unblock),
    admin("client|unpause", 2, client_pause::unpause),
];

fn getname(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let name = machine.clients.all.get(&call.link).map_or(&[][..], |client| &client.name);
    if name.is_empty() { call.null() } else { call.bulk(name) }
}

fn setname(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let name = client_name(call.word(2))?;
    set(machine, call, |client| client.name = name)
}

/// `CLIENT SETINFO LIB-NAME|LIB-VER text`
fn setinfo(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let (option, text) = (call.text(2), call.word(3).to_vec());
    match ["lib-name", "lib-ver"].iter().position(|it| is(call.word(2), it)) {
        Some(at) if is_name(&text) => set(machine, call, |client| client.library[at] = text),
        Some(_) => refuse(format_args!("{option} cannot contain spaces, newlines or special characters.")),
        None => refuse(format_args!("Unrecognized option '{option}'")),
    }
}

/// No client is evicted, and no key is touched.
fn on_or_off(_: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let known = is(call.word(2), "on") || is(call.word(2), "off");
    if known { call.ok() } else { refuse(SYNTAX_ERROR) }
}

fn id(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let id = machine.clients.all.get(&call.link).map_or(0, |client| client.id);
    call.integer(id as i64)
}

/// An end of a client's stream.
pub(super) fn end_text(end: &Endpoint) -> String {
    match end {
        Endpoint::Tcp(address) => format!("{address}"),
        Endpoint::Unix(path) => format!("{path}:0"),
    }
}

/// The type of a client. (Our own master is no client.)
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Normal,
    Master,
    Replica,
    Listener,
}

impl Kind {
    pub(super) fn read(word: &[u8]) -> Outcome<Self> {
        let kinds = [
            ("normal", Self::Normal),
            ("master", Self::Master),
            ("replica", Self::Replica),
            ("slave", Self::Replica),
            ("pubsub", Self::Listener),
        ];
        let known = kinds.into_iter().find(|(name, _)| is(word, name));
        Ok(known.ok_or_else(|| format!("Unknown client type '{}'", shown(word)))?.1)
    }

    pub(super) fn is(self, client: &Client) -> bool {
        let kind = if client.replica.takes_stream() {
            Self::Replica
        } else if !client.subscriptions.is_empty() {
            Self::Listener
        } else {
            Self::Normal
        };
        self == kind
    }
}

/// A client in the fields of Redis 8. Buffers are the driver's, and count as empty.
fn describe(now: Instant, link: LinkId, client: &Client) -> String {
    let letters = [
        (client.replica.takes_stream(), "S"),
        (!client.subscriptions.is_empty(), "P"),
        (client.transaction.is_some(), "x"),
        (client.readonly, "r"),
    ];
    let letters = letters.into_iter().filter_map(|(applies, letter)| applies.then_some(letter));
    let flags: String = letters.chain(client.tracking.as_ref().map(Tracking::letters)).collect();
    let flags = if flags.is_empty() { "N" } else { &flags };
    let Client { id, database, activity, kept, .. } = client;
    let [name, library, version] =
        [&client.name, &client.library[0], &client.library[1]].map(|it| String::from_utf8_lossy(it));
    let [age, idle] = [activity.since, activity.last].map(|at| now.since(at).as_secs());
    format!(
        "id={id} addr={} laddr={} fd={} name={name} age={age} idle={idle} flags={flags} db={database} sub={} \
         psub={} ssub={} multi={} watch={} qbuf={} qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 \
         omem=0 tot-mem={kept} events=r cmd={} user={} redir={} resp={} lib-name={library} lib-ver={version} \
         io-thread=0 tot-net-in={} tot-net-out={} tot-cmds={}\n",
        end_text(&client.remote),
        end_text(&client.local),
        link.0,
        client.subscriptions.of(Topic::Channel).len(),
        client.subscriptions.of(Topic::Pattern).len(),
        client.subscriptions.of(Topic::Shard).len(),
        client.transaction.as_ref().map_or(-1, |queued| queued.requests().len() as i64),
        client.watched.len(),
        client.requests.held(),
        activity.last_command.unwrap_or("NULL"),
        client.login.user(),
        client.tracking.as_ref().map_or(-1, |tracking| tracking.redirect() as i64),
        if client.resp == Resp::Three { 3 } else { 2 },
        activity.bytes_in,
        activity.bytes_out,
        activity.commands,
    )
}

fn info(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let Some(client) = machine.clients.all.get(&call.link) else { return Ok(()) };
    let text = describe(call.now, call.link, client);
    call.verbatim(&text)
}

/// `CLIENT LIST [TYPE normal|master|replica|pubsub] [ID id …]`
fn list(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let (mut kind, mut among) = (None, None);
    match call.words {
        [_, _] => {}
        [_, _, option, word] if is(option, "type") => kind = Some(Kind::read(word)?),
        [_, _, option, ids @ ..] if is(option, "id") && !ids.is_empty() => {
            let ids: Option<BTreeSet<u64>> =
                ids.iter().map(|id| number(id).and_then(|id| u64::try_from(id).ok())).collect();
            among = Some(ids.ok_or("Invalid client ID")?);
        }
        _ => return refuse(SYNTAX_ERROR),
    }
    let wanted = |client: &Client| {
        kind.is_none_or(|kind| kind.is(client)) && among.as_ref().is_none_or(|ids| ids.contains(&client.id))
    };
    let listed = machine.clients.all.iter().filter(|(_, client)| wanted(client));
    let text: String = listed.map(|(&link, client)| describe(call.now, link, client)).collect();
    call.verbatim(&text)
}

/// Whether a client wants answers: `CLIENT REPLY`. What is published it hears anyway.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum ReplyMode {
    #[default]
    On,
    Off,
    /// Neither to `CLIENT REPLY SKIP`,
    SkipThis,
    /// nor to what follows.
    SkipNext,
}

impl Gossip {
    /// A request was run: whether its client is told what came of it.
    pub(super) fn wants_answer(&mut self, link: LinkId) -> bool {
        let Some(client) = self.clients.all.get_mut(&link) else { return false };
        let now = client.answers;
        client.answers = match now {
            ReplyMode::SkipThis => ReplyMode::SkipNext,
            ReplyMode::SkipNext => ReplyMode::On,
            ReplyMode::On | ReplyMode::Off => now,
        };
        now == ReplyMode::On
    }
}

fn reply(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let answers = match call.word(2) {
        word if is(word, "on") => ReplyMode::On,
        word if is(word, "off") => ReplyMode::Off,
        word if is(word, "skip") => ReplyMode::SkipThis,
        _ => return refuse(SYNTAX_ERROR),
    };
    let Some(client) = machine.clients.all.get_mut(&call.link) else { return Ok(()) };
    // A client that is told nothing at all needs to skip nothing.
    if answers == ReplyMode::SkipThis && client.answers == ReplyMode::Off {
        return Ok(());
    }
    client.answers = answers;
    call.ok()
}
