use std::rc::Rc;

use proptest::prelude::*;

use super::*;

/// Three nodes and all that was ever sent between them.
struct Network {
    now: Instant,
    nodes: Vec<(SealedDatagrams, Keys)>,
    /// From, to, bytes.
    sent: Vec<(usize, usize, Vec<u8>)>,
    /// How many of `sent` have arrived or are lost.
    seen: usize,
    /// The text of each datagram: its sender, its receiver, and the time when it was made.
    heard: Vec<String>,
    said: u64,
}

fn address(node: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, node as u8 + 1], 4379))
}

fn keys(secrets: &[u8]) -> Keys {
    let all = secrets.iter().map(|secret| Rc::new(Key::new(&[*secret; 32]))).collect();
    Keys { all, ..Keys::default() }
}

impl Network {
    fn new(secrets: &[u8]) -> Self {
        let node = |node: usize| (SealedDatagrams::new(address(node).ip()), keys(secrets));
        let nodes = (0..3).map(node).collect();
        Self { now: Instant::now(), nodes, sent: Vec::new(), seen: 0, heard: Vec::new(), said: 0 }
    }

    fn restart(&mut self, node: usize) {
        self.nodes[node].0 = SealedDatagrams::new(address(node).ip());
    }

    fn follow(&mut self, node: usize, keys: Keys) {
        self.nodes[node].0.follow(&keys);
        self.nodes[node].1 = keys;
    }

    fn put(&mut self, from: usize, out: Vec<Datagram>) {
        let to = |datagram: &Datagram| (0..3).find(|&node| address(node) == datagram.peer).unwrap();
        self.sent.extend(out.into_iter().map(|datagram| (from, to(&datagram), datagram.bytes)));
    }

    fn say(&mut self, from: usize, to: usize) -> String {
        self.said += 1;
        let text = format!("{from} to {to}: {}", self.said);
        let datagram = Datagram { peer: address(to), bytes: text.clone().into_bytes() };
        let (mut out, (node, keys)) = (Vec::new(), &mut self.nodes[from]);
        node.seal(self.now, keys, datagram, &mut out);
        self.put(from, out);
        text
    }

    /// A datagram that was ever sent arrives, or arrives again, at `to`, as if from `from`.
    fn arrive(&mut self, (from, to): (usize, usize), bytes: Vec<u8>) -> Opened {
        let (mut out, (node, keys)) = (Vec::new(), &mut self.nodes[to]);
        let opened = node.open(self.now, keys, Datagram { peer: address(from), bytes }, &mut out);
        self.put(to, out);
        if let Some(bytes) = &opened.bytes {
            let text = String::from_utf8(bytes.clone()).unwrap();
            assert!(text.starts_with(&format!("{from} to {to}: ")), "{to} hears {text:?} from {from}");
            self.heard.push(text);
        }
        opened
    }

    /// All that is under way arrives, and what that brings about; what the last of it says of its sender.
    fn deliver(&mut self) -> Option<Has> {
        let mut has = None;
        while let Some((from, to, bytes)) = self.sent.get(self.seen).cloned() {
            self.seen += 1;
            has = self.arrive((from, to), bytes).has.or(has);
        }
        has
    }

    fn beats(&mut self, count: usize) {
        for _ in 0..count {
            self.beat();
        }
    }

    /// A heartbeat's interval with heartbeats from all to all; how many arrive.
    fn beat(&mut self) -> usize {
        let before = self.heard.len();
        for (from, to) in [(0, 1), (1, 0), (0, 2), (2, 0), (1, 2), (2, 1)] {
            self.say(from, to);
            self.deliver();
        }
        self.now += Duration::from_millis(100);
        self.heard.len() - before
    }

    fn play_all_again(&mut self) {
        let (all, heard) = (self.sent.clone(), self.heard.len());
        for (_, _, bytes) in all {
            for (from, to) in [(0, 1), (1, 0), (0, 2), (2, 0), (1, 2), (2, 1)] {
                let _ = self.arrive((from, to), bytes.clone());
            }
        }
        assert_eq!(self.heard.len(), heard, "a recording was heard");
        self.seen = self.sent.len();
    }
}

#[test]
fn every_datagram_is_heard_once_and_recordings_never() {
    let mut network = Network::new(&[1]);
    for restarted in [None, Some(0), None, Some(2), Some(1)] {
        if let Some(node) = restarted {
            network.restart(node);
            network.play_all_again();
        }
        assert!((0..3).map(|_| network.beat()).min() >= Some(4), "the first may wait for a ticket");
        assert_eq!(network.beat(), 6);
        network.play_all_again();
    }
    let shown = network.sent.iter().any(|(_, _, bytes)| bytes.windows(4).any(|part| part == b" to "));
    assert!(!shown, "nothing is sent in the open");
}

#[test]
fn a_key_is_changed_host_by_host_while_all_are_heard() {
    let mut network = Network::new(&[1]);
    for secrets in [&[2, 1][..], &[2]] {
        for node in 0..3 {
            network.follow(node, keys(secrets));
            network.heard.clear();
            network.beats(4);
            network.heard.sort_unstable();
            network.heard.dedup();
            assert!(network.heard.len() >= 22, "{secrets:?}, node {node}: {:?}", network.heard);
        }
    }
}

#[test]
fn a_node_with_another_key_is_named_and_not_heard() {
    let mut network = Network::new(&[1]);
    network.beat();
    network.follow(2, keys(&[2]));
    let mut named = None;
    for _ in 0..30 {
        network.heard.clear();
        network.beat();
        assert_eq!(network.heard.len(), 2, "the others hear each other: {:?}", network.heard);
        network.say(0, 2);
        network.deliver();
        network.say(2, 0);
        named = network.deliver();
    }
    assert_eq!(named, Some(Has::Other));
    network.follow(2, keys(&[1]));
    network.beats(3);
    assert_eq!(network.beat(), 6);
}

#[test]
fn a_node_that_sends_only_plain_datagrams_is_named_and_not_heard() {
    let mut network = Network::new(&[1]);
    network.beat();
    let plain = |network: &mut Network| network.arrive((2, 0), b"2 to 0: plain".to_vec());

    // A node of 0.8.0 with `accept-without-key` may send both kinds.
    for _ in 0..30 {
        assert_eq!(plain(&mut network), Opened::default());
        network.beat();
    }

    plain(&mut network);
    network.now += TOLD_AFTER;
    assert_eq!(plain(&mut network), Opened { bytes: None, has: Some(Has::None) });
}

#[test]
fn counters_count_once_within_the_last_64() {
    let mut seen = Seen::default();
    for (counter, known) in [
        (5, false),
        (5, true),
        (3, false),
        (3, true),
        (200, false),
        (137, false),
        (136, true),
        (137, true),
        (200, true),
    ] {
        assert_eq!(seen.has(counter), known, "{counter}");
        if !known {
            seen.note(counter);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Whatever is lost, late, doubled, changed or sent to another node: what is heard was said by that node to this one,
    /// and is heard once. After that all hear each other again.
    #[test]
    fn whatever_the_network_does_nothing_is_heard_twice(
        steps in prop::collection::vec((0_u8..8, 0_usize..3, 0_usize..3, any::<prop::sample::Index>(), any::<u8>()), 0..200),
    ) {
        let mut network = Network::new(&[1, 2]);
        for (what, from, to, which, byte) in steps {
            match what {
                0..=2 if from != to => drop(network.say(from, to)),
                3 => network.restart(from),
                4 => network.now += Duration::from_millis(byte.into()),
                5 => _ = network.deliver(),
                _ if !network.sent.is_empty() => {
                    let (_, _, mut bytes) = which.get(&network.sent).clone();
                    if what == 7 {
                        let at = which.index(bytes.len());
                        bytes[at] ^= byte;
                        bytes.truncate(bytes.len() - usize::from(byte) % 3);
                    }
                    let _ = network.arrive((from, to), bytes);
                }
                _ => {}
            }
        }
        let heard = network.heard.len();
        network.heard.sort_unstable();
        network.heard.dedup();
        prop_assert_eq!(network.heard.len(), heard);
        network.beats(4);
        prop_assert_eq!(network.beat(), 6);
    }
}

#[test]
fn two_paths_share_one_session_and_one_replay_window() {
    let second = |node: usize| SocketAddr::from(([10, 1, 0, node as u8 + 1], 4379));
    let now = Instant::now();
    let keys = keys(&[1]);
    let [mut sender, mut receiver] = [(0, 1), (1, 0)].map(|(own, other)| {
        let mut node = SealedDatagrams::new(address(own).ip());
        node.set_paths(&[DatagramPath::new(second(own).ip(), second(other).ip(), address(other).ip())]);
        node
    });
    let [mut asks, mut tells, mut data] = [const { Vec::new() }; 3];
    for peer in [address(1), second(1)] {
        sender.seal(now, &keys, Datagram { peer, bytes: b"beat".to_vec() }, &mut asks);
    }
    // The first path is down: only what is sent on the second arrives.
    let on_second = |all: &[Datagram], to: usize| {
        let bytes = all.iter().find(|one| one.peer == second(to)).expect("it is sent on both").bytes.clone();
        Datagram { peer: second(1 - to), bytes }
    };
    receiver.open(now, &keys, on_second(&asks, 1), &mut tells);
    sender.open(now, &keys, on_second(&tells, 0), &mut data);
    let mut arrives = |datagram| receiver.open(now, &keys, datagram, &mut Vec::new()).bytes;
    assert_eq!(arrives(on_second(&data, 1)), Some(b"beat".to_vec()));
    assert_eq!(
        arrives(Datagram { peer: address(0), ..on_second(&data, 1) }),
        None,
        "replayed on the other path"
    );
    assert_eq!(arrives(Datagram { peer: address(0), ..data[0].clone() }), Some(b"beat".to_vec()));
}

#[test]
fn what_is_sealed_in_advance_counts_once_however_late_and_only_in_its_session() {
    let mut network = Network::new(&[1]);
    let seal = |network: &mut Network, text: &str| {
        let (node, _) = &mut network.nodes[0];
        let sealed = node.seal_in_advance(Datagram { peer: address(1), bytes: text.into() });
        (node.take_session_change(), sealed.map(|datagram| datagram.bytes))
    };
    assert_eq!(seal(&mut network, "0 to 1: first").1, None, "nothing travels in the clear");
    network.beats(2);
    let (_, first) = seal(&mut network, "0 to 1: first");
    assert_eq!(seal(&mut network, "0 to 1: first"), (false, first.clone()));
    let (first, other) = (first.unwrap(), seal(&mut network, "0 to 1: other").1.unwrap());
    assert_ne!(first[..HEADER + 16], other[..HEADER + 16], "a nonce is used twice");

    network.restart(1);
    network.beats(2);
    assert_eq!(network.arrive((0, 1), other).bytes, None);
    let (has_changed, last) = seal(&mut network, "0 to 1: last");
    assert!(has_changed);
    network.beats(100);
    assert!(network.arrive((0, 1), last.clone().unwrap()).bytes.is_some());
    assert_eq!(network.arrive((0, 1), last.unwrap()).bytes, None);

    network.restart(0);
    network.beats(2);
    assert_eq!(network.beat(), 6, "the next daemon is heard");
}
