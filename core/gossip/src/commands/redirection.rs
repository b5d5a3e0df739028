//! Where a request about keys belongs: here, or elsewhere, or nowhere for now.
//!
//! The questions are asked in the order Redis asks them.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::net::IpAddr;

use super::super::config::Preferred;
use super::super::machine::Gossip;
use super::super::resp::is;
use super::super::slots::key_slot;
use super::super::table::{Ix, Node};
use super::command_spec::{CommandSpec, Flags, KeyPositions, NoCommand, find};
use super::{Client, Request};

/// The owner of a slot, as the node that is asked sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Owner {
    Unassigned,
    Me,
    /// The master that we replicate.
    MyMaster,
    Other,
}

/// A slot, as the node that is asked sees it.
#[derive(Clone, Copy, Debug)]
struct Slot {
    owner: Owner,
    /// The slot is on its way to another node.
    migrating: bool,
    /// The slot is on its way here.
    importing: bool,
}

/// What else the answer depends on.
#[derive(Clone, Copy, Debug)]
struct Asked {
    /// The keys are a shard's channels: whether they exist does not matter.
    channels: bool,
    write: bool,
    /// The client said READONLY, and we could answer.
    readonly: bool,
    asking: bool,
    /// The command is MIGRATE, which works on the keys that are here.
    migrate: bool,
    /// The cluster is served.
    state_ok: bool,
    /// Reads are answered even while it is not.
    reads_when_down: bool,
}

/// The answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    Here,
    CrossSlot,
    Unbound,
    Down,
    DownForWrites,
    TryAgain,
    Ask(u16),
    Moved(u16),
}

/// Redis' `getNodeByQuery`.
fn route(
    keys: &[&[u8]],
    look: impl FnOnce(u16) -> Slot,
    present: impl Fn(u16) -> bool,
    asked: &Asked,
) -> Route {
    let Some((&first, others)) = keys.split_first() else { return Route::Here };
    let number = key_slot(first);
    let slot = look(number);
    if slot.owner == Owner::Unassigned {
        return Route::Unbound;
    }
    if others.iter().any(|&key| key_slot(key) != number) {
        return Route::CrossSlot;
    }
    if !asked.state_ok && !asked.channels {
        if !asked.reads_when_down {
            return Route::Down;
        }
        if asked.write {
            return Route::DownForWrites;
        }
    }
    let migrating = slot.migrating && slot.owner == Owner::Me;
    let importing = slot.importing && !migrating;
    if (migrating || importing) && asked.migrate {
        return Route::Here;
    }
    // A slot keeps one register: all of its keys are there, or none is.
    let missing = !asked.channels && !present(number);
    if migrating && missing {
        return Route::Ask(number);
    }
    if importing && asked.asking {
        let several = others.iter().any(|&key| key != first);
        return if several && missing { Route::TryAgain } else { Route::Here };
    }
    let reads = asked.readonly || asked.channels;
    if slot.owner == Owner::MyMaster && reads && !asked.write {
        return Route::Here;
    }
    if slot.owner == Owner::Me { Route::Here } else { Route::Moved(number) }
}

/// Commands that are not offered here and concern the node they are said to: a client that followed a
/// redirection would stop another one, or slow it down.
const ABOUT_THE_NODE: [&str; 7] =
    ["debug", "hotkeys", "lolwut", "monitor", "pfselftest", "shutdown", "trimslots"];

impl Gossip {
    /// Why a request is not for us, as an error with its code.
    pub(super) fn redirect(&self, call: &Request<'_>, row: &CommandSpec) -> Option<String> {
        let keys = row.keys(call.words);
        let asking = row.flags.contains(Flags::ASKING);
        let channels = matches!(row.keys, KeyPositions::Channels(..));
        let write = row.flags.contains(Flags::WRITE);
        self.redirect_keys(call, &keys, write, channels, asking, row.name == "migrate")
    }

    /// The same for all that was queued, as for one request.
    pub(super) fn redirect_queued(&self, call: &Request<'_>) -> Option<String> {
        let client = self.clients.all.get(&call.link)?;
        let queued = client.transaction.as_ref()?.requests();
        let mut keys = Vec::new();
        let (mut write, mut channels) = (false, true);
        for words in queued {
            let Ok(row) = find(words) else { continue };
            write |= row.flags.contains(Flags::WRITE);
            channels &= matches!(row.keys, KeyPositions::Channels(..) | KeyPositions::None);
            keys.extend(row.keys(words));
        }
        self.redirect_keys(call, &keys, write, channels, false, false)
    }

    fn redirect_keys(
        &self,
        call: &Request<'_>,
        keys: &[&[u8]],
        write: bool,
        channels: bool,
        asking: bool,
        migrate: bool,
    ) -> Option<String> {
        if keys.is_empty() {
            return None;
        }
        let client = self.clients.all.get(&call.link);
        let said = |what: fn(&Client) -> bool| client.is_some_and(what);
        let asked = Asked {
            channels,
            write,
            readonly: said(|client| client.readonly) && self.keeps_data(),
            asking: asking || said(|client| client.asking),
            migrate,
            state_ok: self.state().is_ok(),
            reads_when_down: self.config.allow_reads_when_down,
        };
        let route = route(keys, |slot| self.look(slot), |slot| self.data.has_keys(slot), &asked);
        let to = |code, slot, at: Option<Ix>| self.pointer(call, code, slot, at);
        let error = match route {
            // MIGRATE is about keys that are here, and there are none.
            Route::Here if channels || migrate || self.keeps_data() => return None,
            // Ours: Redis' nodes all store keys.
            Route::Here => {
                let role = self.config.role.word();
                format!("CLUSTERDOWN Hash slot not served: this node is a standin {role} and stores no keys")
            }
            Route::CrossSlot => "CROSSSLOT Keys in request don't hash to the same slot".into(),
            Route::Unbound => "CLUSTERDOWN Hash slot not served".into(),
            Route::Down => "CLUSTERDOWN The cluster is down".into(),
            Route::DownForWrites => "CLUSTERDOWN The cluster is down and only accepts read commands".into(),
            Route::TryAgain => "TRYAGAIN Multiple keys request during rehashing of slot".into(),
            Route::Ask(slot) => to("ASK", slot, self.migrating.get(&slot).copied()),
            Route::Moved(slot) => to("MOVED", slot, self.table.owner(slot)),
        };
        Some(error)
    }

    /// Sends a client to a node for a slot.
    fn pointer(&self, call: &Request<'_>, code: &str, slot: u16, at: Option<Ix>) -> String {
        let node = at.map(|at| self.table.get(at));
        let kind = self.client_kind(call);
        let endpoint = node.map_or(String::new(), |node| self.endpoint(node, kind).unwrap_or_default());
        let port = node.map_or(0, |node| self.port_of(node, kind));
        format!("{code} {slot} {endpoint}:{port}")
    }

    /// A redirection for what any master with data can do and this node cannot: to the working master with
    /// most slots, if it has more than a witness' one. Clients do not remember it.
    pub(super) fn moved_to_master(&self, call: &Request<'_>) -> Option<String> {
        if self.keeps_data() {
            return None;
        }
        let others = self.table.iter().filter(|(at, node)| *at != Ix::ME && node.is_master());
        let well = others.filter(|(_, node)| !node.is_failing() && node.address.ip.is_some());
        let most = well.max_by_key(|(_, node)| node.slots().len());
        let (at, node) = most.filter(|(_, node)| node.slots().len() > 1)?;
        let (slot, _) = *node.slots().ranges().first()?;
        Some(self.pointer(call, "ASK", slot, Some(at)))
    }

    /// Where a command is done that is not known here: nodes with data may be newer than this one, and
    /// say it if there is no such command.
    pub(super) fn sent_on(&self, call: &Request<'_>, why: &NoCommand) -> Option<String> {
        let known =
            self.clients.all.get(&call.link).is_some_and(|client| client.login.rights != super::Rights::None);
        let name = call.word(0);
        let here = ABOUT_THE_NODE.iter().any(|it| is(name, it));
        if self.keeps_data() || !known || here || !matches!(why, NoCommand::Unknown(_)) {
            return None;
        }
        match call.words.get(1) {
            // Most commands name their key first. Where it is something else, the node it leads to knows.
            Some(key) => self.redirect_keys(call, &[key], false, false, false, false),
            None => self.moved_to_master(call),
        }
    }

    /// How this client came here.
    pub(super) fn client_kind(&self, call: &Request<'_>) -> ClientKind {
        let client = self.clients.all.get(&call.link);
        ClientKind {
            tls: client.map_or(self.config.is_tls_cluster(), |client| !client.plain),
            ipv6: client.and_then(|client| client.local.ip()).is_some_and(|ip| ip.to_canonical().is_ipv6()),
        }
    }

    /// The port of a node that such a client is told.
    pub(super) fn port_of(&self, node: &Node, kind: ClientKind) -> u16 {
        let announced =
            node.for_clients.as_deref().map_or(0, |at| if kind.tls { at.tls_port } else { at.port });
        match announced {
            0 => node.address.port_for(kind.tls != self.config.is_tls_cluster()),
            port => port,
        }
    }

    fn look(&self, slot: u16) -> Slot {
        let me = self.table.me();
        let owner = match self.table.owner(slot) {
            None => Owner::Unassigned,
            Some(Ix::ME) => Owner::Me,
            Some(at) if me.replicates() == Some(at) => Owner::MyMaster,
            Some(_) => Owner::Other,
        };
        Slot {
            owner,
            migrating: self.migrating.contains_key(&slot),
            importing: self.importing.contains_key(&slot),
        }
    }

    /// What clients are told to connect to; `None`: what they are connected to.
    pub(super) fn endpoint(&self, node: &Node, kind: ClientKind) -> Option<String> {
        match self.preferred_endpoint() {
            Preferred::Ip => Some(client_ip(node, kind)),
            Preferred::Hostname => Some(node.hostname.as_deref().unwrap_or("?").into()),
            Preferred::Unknown => None,
        }
    }
}

/// How a client came: it is told addresses of its own kind.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClientKind {
    tls: bool,
    ipv6: bool,
}

/// A node's address for such a client, if it is known.
pub(super) fn ip_of(node: &Node, kind: ClientKind) -> Option<IpAddr> {
    let announced = node.for_clients.as_deref().and_then(|at| match kind.ipv6 {
        true => at.ipv6.map(IpAddr::V6),
        false => at.ipv4.map(IpAddr::V4),
    });
    announced.or(node.address.ip)
}

/// The same as text, empty if it is not known.
pub(super) fn client_ip(node: &Node, kind: ClientKind) -> String {
    ip_of(node, kind).map_or(String::new(), |ip| ip.to_string())
}

/// A node's address as other nodes know it, empty if it is not known.
pub(super) fn ip(node: &Node) -> String {
    node.address.ip.map_or(String::new(), |ip| ip.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SERVED: Asked = Asked {
        channels: false,
        write: false,
        readonly: false,
        asking: false,
        migrate: false,
        state_ok: true,
        reads_when_down: false,
    };
    const DOWN: Asked = Asked { state_ok: false, ..SERVED };
    const DOWN_BUT_READS: Asked = Asked { reads_when_down: true, ..DOWN };
    const ASKING: Asked = Asked { asking: true, ..SERVED };
    const READONLY: Asked = Asked { readonly: true, ..SERVED };
    const MINE: Slot = Slot { owner: Owner::Me, migrating: false, importing: false };
    const THEIRS: Slot = Slot { owner: Owner::Other, ..MINE };
    const MASTERS: Slot = Slot { owner: Owner::MyMaster, ..MINE };
    const LEAVING: Slot = Slot { migrating: true, ..MINE };
    const COMING: Slot = Slot { importing: true, ..THEIRS };
    const UNOWNED: Slot = Slot { owner: Owner::Unassigned, ..MINE };
    const A: u16 = 15495;

    #[test]
    fn each_answer_has_its_row() {
        let one: &[&[u8]] = &[b"a"];
        let same: &[&[u8]] = &[b"a", b"{a}b"];
        let twice: &[&[u8]] = &[b"a", b"a"];
        let cross: &[&[u8]] = &[b"a", b"b"];
        let write = |asked| Asked { write: true, ..asked };
        type Answered<'a> = (&'a str, &'a [&'a [u8]], Slot, bool, Asked, Route);
        let rows: &[Answered<'_>] = &[
            ("no key", &[], UNOWNED, false, DOWN, Route::Here),
            ("mine", one, MINE, false, SERVED, Route::Here),
            ("theirs", one, THEIRS, false, SERVED, Route::Moved(A)),
            ("a tag", same, MINE, false, SERVED, Route::Here),
            ("two slots", cross, MINE, false, SERVED, Route::CrossSlot),
            ("two slots, even of another", cross, THEIRS, false, SERVED, Route::CrossSlot),
            ("unowned, met first", cross, UNOWNED, false, SERVED, Route::Unbound),
            ("unowned, though down", one, UNOWNED, false, DOWN, Route::Unbound),
            ("two slots, though down", cross, MINE, true, DOWN, Route::CrossSlot),
            ("down", one, MINE, true, DOWN, Route::Down),
            ("reads when down", one, MINE, true, DOWN_BUT_READS, Route::Here),
            ("no writes when down", one, MINE, true, write(DOWN_BUT_READS), Route::DownForWrites),
            ("channels when down", one, MINE, false, Asked { channels: true, ..DOWN }, Route::Here),
            ("leaving, still here", one, LEAVING, true, SERVED, Route::Here),
            ("leaving, gone", one, LEAVING, false, SERVED, Route::Ask(A)),
            ("leaving, a channel", one, LEAVING, false, Asked { channels: true, ..SERVED }, Route::Here),
            ("leaving, MIGRATE", one, LEAVING, false, Asked { migrate: true, ..SERVED }, Route::Here),
            ("coming", one, COMING, true, SERVED, Route::Moved(A)),
            ("coming, asked for", one, COMING, false, ASKING, Route::Here),
            ("coming, several, none here", same, COMING, false, ASKING, Route::TryAgain),
            ("coming, one named twice", twice, COMING, false, ASKING, Route::Here),
            ("coming, several, here", same, COMING, true, ASKING, Route::Here),
            ("ASKING for what is theirs", one, THEIRS, true, ASKING, Route::Moved(A)),
            ("my master's", one, MASTERS, true, SERVED, Route::Moved(A)),
            ("my master's, READONLY", one, MASTERS, true, READONLY, Route::Here),
            ("my master's, a write", one, MASTERS, true, write(READONLY), Route::Moved(A)),
            ("my master's, a channel", one, MASTERS, true, Asked { channels: true, ..SERVED }, Route::Here),
            ("another's, READONLY", one, THEIRS, true, READONLY, Route::Moved(A)),
        ];
        for &(name, keys, slot, present, asked, expected) in rows {
            assert_eq!(route(keys, |_| slot, |_| present, &asked), expected, "{name}");
        }
    }
}
