//! Encrypted datagrams between nodes that share a key. Each is valid for one receiver, once.
//!
//! A sender requests a *ticket* from the receiver, which starts a session in that direction. The session key is derived from
//! the cluster key, the ticket, both addresses and the receiver's *instance ID* (`life`: 16 random bytes, new at each start).
//! So a recorded datagram is invalid at any other node and after a restart, and a replay window rejects it within its
//! session. Neither side needs a clock or a disk. This is our own construction, without outside review: see `SECURITY.md`.
//!
//! | message | after `KEY1`, the key's label and the kind |
//! |---|---|
//! | 1 request (`Ask`) | sender's instance ID, a challenge of 16 random bytes, HMAC |
//! | 2 response (`Tell`) | sender's instance ID, u64 ticket, the challenge, HMAC |
//! | 3 data | u64 ticket, u64 counter, the datagram encrypted with ChaCha20-Poly1305 |
//!
//! The HMAC covers both addresses, too. Numbers are big-endian.
//!
//! These addresses are the nodes' identities, whichever path a datagram takes. So two nodes have one session and one replay
//! window for all their paths, and a datagram from one path cannot be replayed on another.
//!
//! A death notice is sealed long before it is sent. Its counter is from 2^63 upwards, so it is ahead of the replay window
//! whenever it arrives, and no nonce is used twice. Receiving it ends the session.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use ring::hmac;
use ring::rand::{SecureRandom as _, SystemRandom};
use standin_core::machine::{Datagram, DatagramPath};

use super::peers::Has;
use super::{Key, Keys, Label};

const MAGIC: [u8; 4] = *b"KEY1";
const HEADER: usize = 9;
const MAC: usize = 32;
const TAG: usize = 16;

const ASK: u8 = 1;
const TELL: u8 = 2;
const DATA: u8 = 3;

/// The first counter of datagrams that are sealed in advance. No others get that far.
const IN_ADVANCE: u64 = 1 << 63;

/// Datagrams that wait for a session; older heartbeats are dropped.
const HELD_MAX: usize = 8;
/// After this long without an authentic datagram a new ticket is requested: the peer may have lost the session.
const SILENT: Duration = Duration::from_millis(300);
/// The minimum interval between requests.
const ASK_AGAIN: Duration = Duration::from_millis(10);
/// While a node uses a key that is not our first it is asked for that so often.
const ASK_FOR_FIRST: Duration = Duration::from_secs(2);
/// What a node lacks is told once it has lacked it for so long.
const TOLD_AFTER: Duration = Duration::from_secs(2);

type Random = [u8; 16];

fn random() -> Random {
    let mut bytes = Random::default();
    SystemRandom::new().fill(&mut bytes).expect("the system has random numbers");
    bytes
}

/// All sessions of one node.
#[derive(Debug)]
pub struct SealedDatagrams {
    own: IpAddr,
    life: Random,
    /// The last ticket that was given.
    ticket: u64,
    /// By identity.
    peers: BTreeMap<IpAddr, Peer>,
    paths: Vec<DatagramPath>,
    /// An outgoing session has begun or ended.
    session_changed: bool,
}

#[derive(Debug, Default)]
struct Peer {
    outgoing: Option<Outgoing>,
    incoming: Option<Incoming>,
    /// What a ticket has to come with.
    asked: Option<Random>,
    /// When it was last asked, at each of its addresses.
    asked_at: BTreeMap<IpAddr, Instant>,
    /// The peer has restarted, or has other keys.
    is_new: bool,
    held: Vec<(Instant, Datagram)>,
    /// When it last sent something that cannot be a replay.
    heard: Option<Instant>,
    /// Since when it has said only what it has no key of ours for.
    stranger_since: Option<Instant>,
}

#[derive(Debug)]
struct Outgoing {
    key: LessSafeKey,
    label: Label,
    life: Random,
    ticket: u64,
    counter: u64,
    /// The counter and the plain bytes of what was last sealed in advance.
    in_advance: (u64, Vec<u8>),
}

#[derive(Debug)]
struct Incoming {
    key: LessSafeKey,
    label: Label,
    ticket: u64,
    seen: Seen,
}

/// Which counters were seen: the highest, and a bit for each of the 64 below it.
#[derive(Clone, Copy, Debug, Default)]
struct Seen {
    next: u64,
    before: u64,
}

impl Seen {
    const fn has(self, counter: u64) -> bool {
        match self.next.checked_sub(counter) {
            None | Some(0) => false,
            Some(behind) => behind > 64 || self.before >> (behind - 1) & 1 == 1,
        }
    }

    const fn note(&mut self, counter: u64) {
        if counter >= self.next {
            let ahead = counter - self.next + 1;
            self.before = if ahead > 63 { 0 } else { self.before << ahead };
            self.next = counter + 1;
        }
        self.before |= 1 << (self.next - 1 - counter);
    }
}

fn nonce(counter: u64) -> Nonce {
    let mut bytes = [0; 12];
    bytes[4..].copy_from_slice(&counter.to_be_bytes());
    Nonce::assume_unique_for_key(bytes)
}

fn octets(address: IpAddr) -> [u8; 16] {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().octets(),
        IpAddr::V6(address) => address.octets(),
    }
}

/// Derives a session key from the receiver's instance ID and one of its tickets.
fn session_key(key: &Key, life: &Random, ticket: u64, (from, to): (IpAddr, IpAddr)) -> LessSafeKey {
    let parts: [&[u8]; 4] = [life, &ticket.to_be_bytes(), &octets(from), &octets(to)];
    let derived = key.datagrams.expand(&parts, &CHACHA20_POLY1305).expect("the length is the cipher's");
    LessSafeKey::new(UnboundKey::from(derived))
}

fn header(label: Label, kind: u8) -> Vec<u8> {
    [&MAGIC[..], &label, &[kind]].concat()
}

/// Appends the HMAC to a handshake message.
fn sign(key: &Key, mut greeting: Vec<u8>, (from, to): (IpAddr, IpAddr)) -> Vec<u8> {
    let signed = [&greeting[..], &octets(from), &octets(to)].concat();
    greeting.extend_from_slice(hmac::sign(&key.greeting, &signed).as_ref());
    greeting
}

/// The content of a handshake message, if its HMAC is valid.
fn signed<'a>(key: &Key, greeting: &'a [u8], (from, to): (IpAddr, IpAddr)) -> Option<&'a [u8]> {
    let (says, mac) = greeting.split_at_checked(greeting.len().checked_sub(MAC)?)?;
    let signed = [says, &octets(from), &octets(to)].concat();
    hmac::verify(&key.greeting, &signed, mac).ok()?;
    says.get(HEADER..)
}

/// What came of a datagram.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Opened {
    /// What the sender meant, if it is one.
    pub bytes: Option<Vec<u8>>,
    /// What this says of the sender's keys.
    pub(crate) has: Option<Has>,
}

impl SealedDatagrams {
    /// Of a node with this address, which has heard of no other yet.
    pub fn new(own: IpAddr) -> Self {
        Self {
            own,
            life: random(),
            ticket: 0,
            peers: BTreeMap::new(),
            paths: Vec::new(),
            session_changed: true,
        }
    }

    pub(crate) const fn own(&self) -> IpAddr {
        self.own
    }

    /// Peers have these additional addresses from now on.
    pub(crate) fn set_paths(&mut self, paths: &[DatagramPath]) {
        if self.paths != paths {
            self.paths = paths.to_vec();
        }
    }

    /// The identity of the node that has this address.
    pub(crate) fn node_at(&self, address: SocketAddr) -> IpAddr {
        self.paths.iter().find(|path| path.remote == address.ip()).map_or(address.ip(), |path| path.peer)
    }

    /// Other keys count. What came by those that are gone counts no more, and all nodes are asked anew.
    pub fn follow(&mut self, keys: &Keys) {
        (self.life, self.session_changed) = (random(), true);
        for peer in self.peers.values_mut() {
            peer.incoming = peer.incoming.take().filter(|session| keys.find(session.label).is_some());
            peer.outgoing = peer.outgoing.take().filter(|session| keys.find(session.label).is_some());
            (peer.is_new, peer.stranger_since) = (true, None);
        }
    }

    /// What travels for one datagram.
    pub fn seal(&mut self, now: Instant, keys: &Keys, datagram: Datagram, out: &mut Vec<Datagram>) {
        let (own, to, node) = (self.own, datagram.peer, self.node_at(datagram.peer));
        let peer = self.peers.entry(node).or_default();
        let silent = peer.heard.is_none_or(|heard| now.duration_since(heard) >= SILENT);
        let best = peer.outgoing.as_ref().and_then(|session| keys.find(session.label)).map(|(at, _)| at);
        let again =
            if best.is_some_and(|at| at > 0) && !silent && !peer.is_new { ASK_FOR_FIRST } else { ASK_AGAIN };
        let is_due = peer.asked_at.get(&to.ip()).is_none_or(|asked| now.duration_since(*asked) >= again);
        if is_due && (silent || peer.is_new || best != Some(0)) {
            let challenge = *peer.asked.get_or_insert_with(random);
            peer.asked_at.insert(to.ip(), now);
            for key in &keys.all {
                let ask = [&header(key.label, ASK)[..], &self.life, &challenge].concat();
                out.push(Datagram { peer: to, bytes: sign(key, ask, (own, node)) });
            }
        }
        match &mut peer.outgoing {
            Some(session) => out.push(Datagram { peer: to, bytes: session.seal(datagram.bytes) }),
            None => {
                if peer.held.len() == HELD_MAX {
                    peer.held.remove(0);
                }
                peer.held.push((now, datagram));
            }
        }
    }

    /// What travels for a datagram that is sent at any later time, as the last of its session. None without a session.
    pub(crate) fn seal_in_advance(&mut self, datagram: Datagram) -> Option<Datagram> {
        let node = self.node_at(datagram.peer);
        let session = self.peers.get_mut(&node)?.outgoing.as_mut()?;
        // The same bytes keep their counter, so that the result does not change.
        if session.in_advance.1 != datagram.bytes {
            session.in_advance = (session.in_advance.0 + 1, datagram.bytes.clone());
        }
        Some(Datagram { peer: datagram.peer, bytes: session.seal_with(session.in_advance.0, datagram.bytes) })
    }

    pub(crate) fn take_session_change(&mut self) -> bool {
        std::mem::take(&mut self.session_changed)
    }

    /// Takes what came. What is to be answered at once goes to `out`.
    pub fn open(&mut self, now: Instant, keys: &Keys, datagram: Datagram, out: &mut Vec<Datagram>) -> Opened {
        let (from, node) = (datagram.peer, self.node_at(datagram.peer));
        let Some(rest) = datagram.bytes.strip_prefix(&MAGIC) else {
            return self.stranger(now, node, Has::None);
        };
        let Some((label, [kind, ..])) = rest.split_first_chunk::<4>() else { return Opened::default() };
        let Some((at, key)) = keys.find(*label) else { return self.stranger(now, node, Has::Other) };
        let (way, bytes) = ((node, self.own), &datagram.bytes[..]);
        let opened = match *kind {
            ASK => self.asked(key, signed(key, bytes, way), from, out).map(|()| None),
            TELL => self.told(now, key, signed(key, bytes, way), node, out).map(|()| None),
            DATA => self.data(now, key, bytes, node).map(Some),
            _ => None,
        };
        let has = if at == 0 { Has::This } else { Has::Older };
        // An old request may be a replay.
        let has = opened.is_some().then_some(has).filter(|_| *kind != ASK);
        Opened { bytes: opened.flatten(), has }
    }

    /// What a node says that nothing can be made of tells what it lacks, once it has said nothing else for a while.
    fn stranger(&mut self, now: Instant, from: IpAddr, has: Has) -> Opened {
        // An address that no datagram goes to is no node's.
        let Some(peer) = self.peers.get_mut(&from) else { return Opened::default() };
        let since = *peer.stranger_since.get_or_insert(now);
        let long = now.duration_since(since) >= TOLD_AFTER;
        Opened { bytes: None, has: long.then_some(has) }
    }

    /// Answers a request for a ticket. No state is kept, since it may be a replay.
    fn asked(
        &mut self,
        key: &Key,
        says: Option<&[u8]>,
        from: SocketAddr,
        out: &mut Vec<Datagram>,
    ) -> Option<()> {
        let (life, challenge) = says?.split_first_chunk::<16>()?;
        let challenge: &Random = challenge.try_into().ok()?;
        self.ticket += 1;
        let tell = [&header(key.label, TELL)[..], &self.life, &self.ticket.to_be_bytes(), challenge].concat();
        let node = self.node_at(from);
        let tell = sign(key, tell, (self.own, node));
        // On every path: the one that brought the request may not work in the other direction.
        let additional = self.paths.iter().filter(|path| path.peer == node).map(|path| path.remote);
        for to in [node].into_iter().chain(additional) {
            let mut peer = from;
            peer.set_ip(to);
            out.push(Datagram { peer, bytes: tell.clone() });
        }
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.is_new |= peer.outgoing.as_ref().is_some_and(|session| session.life != *life);
        }
        Some(())
    }

    /// Handles a response with a ticket.
    fn told(
        &mut self,
        now: Instant,
        key: &Key,
        says: Option<&[u8]>,
        from: IpAddr,
        out: &mut Vec<Datagram>,
    ) -> Option<()> {
        let (life, rest) = says?.split_first_chunk::<16>()?;
        let (ticket, challenge) = rest.split_first_chunk::<8>()?;
        let peer = self.peers.get_mut(&from)?;
        if peer.asked.is_none_or(|asked| asked != *challenge) {
            return None;
        }
        let ticket = u64::from_be_bytes(*ticket);
        (peer.asked, peer.is_new) = (None, false);
        (peer.heard, peer.stranger_since) = (Some(now), None);
        let mut session = Outgoing {
            key: session_key(key, life, ticket, (self.own, from)),
            label: key.label,
            life: *life,
            ticket,
            counter: 0,
            in_advance: (IN_ADVANCE, Vec::new()),
        };
        let held = std::mem::take(&mut peer.held).into_iter();
        let held = held.filter(|(at, _)| now.duration_since(*at) < SILENT);
        out.extend(held.map(|(_, Datagram { peer, bytes })| Datagram { peer, bytes: session.seal(bytes) }));
        peer.outgoing = Some(session);
        self.session_changed = true;
        Some(())
    }

    fn data(&mut self, now: Instant, key: &Key, bytes: &[u8], from: IpAddr) -> Option<Vec<u8>> {
        let (about, sealed) = bytes.split_at_checked(HEADER + 16)?;
        let (ticket, counter) = about[HEADER..].split_first_chunk::<8>()?;
        let (ticket, counter) = (u64::from_be_bytes(*ticket), u64::from_be_bytes(counter.try_into().ok()?));
        // No sender gets that far, and `Seen` could not note it.
        if counter == u64::MAX {
            return None;
        }
        let open = |with: &LessSafeKey| {
            let mut bytes = sealed.to_vec();
            let length = with.open_in_place(nonce(counter), Aad::from(about), &mut bytes).ok()?.len();
            bytes.truncate(length);
            Some(bytes)
        };
        let known = self.peers.get_mut(&from).and_then(|peer| peer.incoming.as_mut());
        let last = known.as_ref().map_or(0, |session| session.ticket);
        let opened = match known {
            Some(session) if session.ticket == ticket => {
                if session.label != key.label || session.seen.has(counter) {
                    return None;
                }
                let opened = open(&session.key)?;
                session.seen.note(counter);
                opened
            }
            // Older ones are over, and none can have one that was not given.
            _ if ticket > last && ticket <= self.ticket => {
                let with = session_key(key, &self.life, ticket, (from, self.own));
                let opened = open(&with)?;
                let mut seen = Seen::default();
                seen.note(counter);
                let incoming = Incoming { key: with, label: key.label, ticket, seen };
                self.peers.entry(from).or_default().incoming = Some(incoming);
                opened
            }
            _ => return None,
        };
        let peer = self.peers.get_mut(&from)?;
        (peer.heard, peer.stranger_since) = (Some(now), None);
        Some(opened)
    }
}

impl Outgoing {
    fn seal(&mut self, bytes: Vec<u8>) -> Vec<u8> {
        self.counter += 1;
        self.seal_with(self.counter - 1, bytes)
    }

    fn seal_with(&self, counter: u64, mut bytes: Vec<u8>) -> Vec<u8> {
        let mut all = Vec::with_capacity(HEADER + 16 + bytes.len() + TAG);
        for part in [&MAGIC[..], &self.label, &[DATA], &self.ticket.to_be_bytes(), &counter.to_be_bytes()] {
            all.extend_from_slice(part);
        }
        let tag = self.key.seal_in_place_separate_tag(nonce(counter), Aad::from(&all), &mut bytes);
        let tag = tag.expect("a datagram is short enough");
        all.extend_from_slice(&bytes);
        all.extend_from_slice(tag.as_ref());
        all
    }
}

#[cfg(test)]
mod tests;
