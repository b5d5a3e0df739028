//! Three nodes that share a key, on a network that loses, repeats, redirects, changes and invents datagrams.
//!
//! A node accepts only what its peer sent to it, and at most once. Once the network is sound, traffic flows again.
//! A fourth peer has the key too and chooses its counters freely. It is written from the documented format, so it also
//! pins that format.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Prk, Salt};
use ring::hmac;
use standin_core::machine::Datagram;
use standin_node::runtime::cluster_key::sealed_datagrams::SealedDatagrams;
use standin_node::runtime::cluster_key::{Key, Keys};

use crate::unstructured::Unstructured;

const NODES: usize = 3;
/// The secret that every node has at all times.
const SECRET: [u8; 32] = [1; 32];

/// Runs the actions that the bytes encode, then heals the network.
pub(crate) fn run(bytes: &[u8]) {
    let mut network = Network::new();
    let mut input = Unstructured(bytes);
    while network.act(&mut input).is_some() {}
    network.recovers();
}

struct Network {
    now: Instant,
    nodes: Vec<(SealedDatagrams, Keys)>,
    /// Every datagram that was ever on the network: sender, receiver, bytes.
    recorded: Vec<(usize, usize, Vec<u8>)>,
    /// How many of them were delivered or lost.
    done: usize,
    /// The payloads that were sent and not accepted yet, with sender and receiver. No two are equal.
    pending: BTreeSet<(usize, usize, Vec<u8>)>,
    sent: u64,
}

impl Network {
    fn new() -> Self {
        let nodes = (0..NODES).map(|node| (SealedDatagrams::new(address(node).ip()), keys(&[1]))).collect();
        Self { now: Instant::now(), nodes, recorded: Vec::new(), done: 0, pending: BTreeSet::new(), sent: 0 }
    }

    fn act(&mut self, input: &mut Unstructured<'_>) -> Option<()> {
        let (action, link) = (input.byte()?, usize::from(input.byte()?));
        let from = link % NODES;
        let to = (from + 1 + link / NODES % (NODES - 1)) % NODES;
        match action % 11 {
            0 => self.send(from, to),
            1 => self.deliver_all(),
            2 => self.done = self.recorded.len(),
            3 => self.now += Duration::from_millis(10 * link as u64),
            4 => self.nodes[from].0 = SealedDatagrams::new(address(from).ip()),
            5 => {
                let (node, own) = &mut self.nodes[from];
                *own = keys(input.one_of(&[&[1][..], &[2, 1], &[1, 2], &[3, 1]])?);
                node.follow(own);
            }
            6 => {
                let (from, to, bytes) = self.pick(input)?;
                self.receive(from, to, bytes);
            }
            7 => {
                let (_, _, bytes) = self.pick(input)?;
                self.receive(from, to, bytes);
            }
            8 => {
                let (from, to, mut bytes) = self.pick(input)?;
                match bytes.get_mut(link) {
                    Some(byte) => *byte ^= input.byte()?.max(1),
                    None => bytes.truncate(link % bytes.len()),
                }
                self.is_ignored(from, to, bytes);
            }
            9 => {
                // The start of a real datagram gets invented bytes past the check of the header.
                let (_, _, real) = self.pick(input)?;
                let kept = usize::from(input.byte()?) % 10;
                self.is_ignored(from, to, [&real[..kept], input.some()?].concat());
            }
            _ => self.free_counters(to, input)?,
        }
        Some(())
    }

    fn pick(&self, input: &mut Unstructured<'_>) -> Option<(usize, usize, Vec<u8>)> {
        self.recorded.iter().rev().cycle().nth(input.byte()?.into()).cloned()
    }

    fn send(&mut self, from: usize, to: usize) {
        self.sent += 1;
        let bytes = format!("payload {:08}", self.sent).into_bytes();
        self.pending.insert((from, to, bytes.clone()));
        let (mut out, (node, keys)) = (Vec::new(), &mut self.nodes[from]);
        node.seal(self.now, keys, Datagram { peer: address(to), bytes }, &mut out);
        self.record(from, out);
    }

    fn record(&mut self, from: usize, out: Vec<Datagram>) {
        for Datagram { peer, bytes } in out {
            assert!(!bytes.windows(8).any(|part| part == b"payload "), "a payload is sent in the clear");
            let to = (0..NODES).find(|node| address(*node) == peer).expect("it goes to a node");
            self.recorded.push((from, to, bytes));
        }
    }

    fn open(&mut self, from: usize, to: usize, bytes: Vec<u8>) -> (Option<Vec<u8>>, Vec<Datagram>) {
        let (mut out, (node, keys)) = (Vec::new(), &mut self.nodes[to]);
        (node.open(self.now, keys, Datagram { peer: address(from), bytes }, &mut out).bytes, out)
    }

    fn receive(&mut self, from: usize, to: usize, bytes: Vec<u8>) {
        let (payload, out) = self.open(from, to, bytes);
        self.record(to, out);
        if let Some(payload) = payload {
            assert!(
                self.pending.remove(&(from, to, payload)),
                "{to} accepts a replay or a forgery from {from}"
            );
        }
    }

    fn is_ignored(&mut self, from: usize, to: usize, bytes: Vec<u8>) {
        let (payload, answers) = self.open(from, to, bytes);
        assert!(payload.is_none() && answers.is_empty(), "a forged datagram has an effect");
    }

    fn deliver_all(&mut self) {
        while let Some((from, to, bytes)) = self.recorded.get(self.done).cloned() {
            self.done += 1;
            self.receive(from, to, bytes);
        }
    }

    /// After a pause and two heartbeats, every heartbeat arrives.
    fn recovers(&mut self) {
        self.deliver_all();
        for pause_ms in [3_000, 50, 50] {
            self.now += Duration::from_millis(pause_ms);
            let before = self.pending.len();
            for (from, to) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
                self.send(from, to);
            }
            self.deliver_all();
            if self.pending.len() <= before {
                return;
            }
        }
        panic!("heartbeats are still lost on a sound network");
    }

    /// A peer with the key opens a session and sends with the counters of the input. The receiver accepts exactly those
    /// that are new and among the 64 highest.
    fn free_counters(&mut self, to: usize, input: &mut Unstructured<'_>) -> Option<()> {
        let root = Salt::new(HKDF_SHA256, b"standin 1").extract(&SECRET);
        let header = |kind: u8| [&b"KEY1"[..], &derive(&root, b"label")[..4], &[kind]].concat();
        let link = [mapped(NODES), mapped(to)].concat();
        let mut ask = [&header(1)[..], &[7; 32]].concat();
        let greeting = hmac::Key::new(hmac::HMAC_SHA256, &derive(&root, b"greeting"));
        ask.extend(hmac::sign(&greeting, &[&ask[..], &link].concat()).as_ref());
        let (_, answers) = self.open(NODES, to, ask);
        let [answer] = &answers[..] else { panic!("{} answers to a request for a ticket", answers.len()) };
        let (incarnation, ticket) = answer.bytes[9..33].split_at(16);
        let sessions = Prk::new_less_safe(HKDF_SHA256, &derive(&root, b"datagrams"));
        let parts = [incarnation, ticket, &link];
        let key = sessions.expand(&parts, &CHACHA20_POLY1305).expect("the length is the cipher's");
        let key = LessSafeKey::new(UnboundKey::from(key));

        let (base, mut accepted) = (input.wide()?, BTreeSet::new());
        for offset in input.some()? {
            let counter = base.wrapping_add((*offset).into());
            let about = [&header(3)[..], ticket, &counter.to_be_bytes()].concat();
            let nonce = Nonce::try_assume_unique_for_key(&[&[0; 4][..], &counter.to_be_bytes()].concat());
            let mut sealed = vec![*offset];
            key.seal_in_place_append_tag(nonce.expect("12 bytes"), Aad::from(&about), &mut sealed)
                .expect("it is short");
            let in_window = accepted.last().is_none_or(|highest: &u64| highest.saturating_sub(counter) < 64);
            // No sender gets as far as the last counter.
            let expected = counter != u64::MAX && in_window && accepted.insert(counter);
            let (payload, _) = self.open(NODES, to, [about, sealed].concat());
            assert_eq!(payload, expected.then(|| vec![*offset]), "counter {counter} after {accepted:?}");
        }
        Some(())
    }
}

fn address(node: usize) -> SocketAddr {
    SocketAddr::from(([192, 0, 2, node as u8 + 1], 4379))
}

/// A node's address, mapped into IPv6.
fn mapped(node: usize) -> [u8; 16] {
    [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 192, 0, 2, node as u8 + 1]
}

fn keys(secrets: &[u8]) -> Keys {
    Keys { all: secrets.iter().map(|secret| Rc::new(Key::new(&[*secret; 32]))).collect(), ..Keys::default() }
}

fn derive(root: &Prk, purpose: &[u8]) -> [u8; 32] {
    let mut key = [0; 32];
    root.expand(&[purpose], HKDF_SHA256).and_then(|derived| derived.fill(&mut key)).expect("32 bytes");
    key
}
