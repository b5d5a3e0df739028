//! Cuts the history's requests and replies into parts, and joins them again. The receiver asks for each part after the first, so
//! that a long history never queues in front of other messages.
//!
//! One request and one reply can be under way to each peer, and from it. A new one replaces the old one. Nothing is repeated
//! here: if a part is lost, the history's own timeout makes it ask again.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_cluster::HISTORY_MESSAGE_BYTES_MAX;
use standin_recording::collection::{CHUNK, HistoryKind, Message};

#[derive(Debug, Default)]
pub(super) struct Transfers {
    last_id: u64,
    outgoing: BTreeMap<(IpAddr, HistoryKind), Transfer>,
    incoming: BTreeMap<(IpAddr, HistoryKind), Transfer>,
}

/// All of an outgoing message, or what has arrived of an incoming one.
#[derive(Debug)]
struct Transfer {
    id: u64,
    bytes: Vec<u8>,
}

/// What follows from a peer's bytes.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Ignored,
    /// Send this to the peer.
    Continue(Vec<u8>),
    /// A whole message has arrived.
    Complete {
        kind: HistoryKind,
        bytes: Vec<u8>,
    },
}

impl Transfers {
    /// Begins a transfer, and returns its first part.
    pub(super) fn send(&mut self, to: IpAddr, kind: HistoryKind, bytes: Vec<u8>) -> Vec<u8> {
        self.last_id += 1;
        self.next_part(to, kind, Transfer { id: self.last_id, bytes }, 0)
    }

    pub(super) fn receive(&mut self, from: IpAddr, bytes: &[u8]) -> Step {
        match Message::decode(bytes) {
            Some(Message::HistoryPart { kind, id, offset, total, bytes })
                if total <= HISTORY_MESSAGE_BYTES_MAX as u64 && bytes.len() <= CHUNK =>
            {
                if offset == 0 {
                    self.incoming.insert((from, kind), Transfer { id, bytes: Vec::new() });
                }
                match take(&mut self.incoming, (from, kind), id) {
                    Some(transfer) if transfer.bytes.len() as u64 == offset => {
                        self.append(from, kind, transfer, bytes, total)
                    }
                    _ => Step::Ignored,
                }
            }
            Some(Message::HistoryNext { kind, id, offset }) => {
                match take(&mut self.outgoing, (from, kind), id) {
                    Some(transfer) if offset < transfer.bytes.len() as u64 => {
                        Step::Continue(self.next_part(from, kind, transfer, offset as usize))
                    }
                    _ => Step::Ignored,
                }
            }
            _ => Step::Ignored,
        }
    }

    /// Frees what is under way with a peer that is gone.
    pub(super) fn forget(&mut self, peer: IpAddr) {
        self.outgoing.retain(|(to, _), _| *to != peer);
        self.incoming.retain(|(from, _), _| *from != peer);
    }

    fn next_part(&mut self, to: IpAddr, kind: HistoryKind, transfer: Transfer, offset: usize) -> Vec<u8> {
        let total = transfer.bytes.len();
        let end = total.min(offset + CHUNK);
        let bytes = &transfer.bytes[offset..end];
        let part =
            Message::HistoryPart { kind, id: transfer.id, offset: offset as u64, total: total as u64, bytes }
                .encode();

        if end < total {
            self.outgoing.insert((to, kind), transfer);
        } else {
            self.outgoing.remove(&(to, kind));
        }
        part
    }

    fn append(
        &mut self,
        from: IpAddr,
        kind: HistoryKind,
        mut transfer: Transfer,
        part: &[u8],
        total: u64,
    ) -> Step {
        transfer.bytes.extend_from_slice(part);
        let offset = transfer.bytes.len() as u64;
        if offset == total {
            return Step::Complete { kind, bytes: transfer.bytes };
        }
        if offset > total || part.is_empty() {
            return Step::Ignored;
        }

        let next = Message::HistoryNext { kind, id: transfer.id, offset };
        self.incoming.insert((from, kind), transfer);
        Step::Continue(next.encode())
    }
}

/// Removes a transfer if it has this ID.
fn take(
    transfers: &mut BTreeMap<(IpAddr, HistoryKind), Transfer>,
    key: (IpAddr, HistoryKind),
    id: u64,
) -> Option<Transfer> {
    if transfers.get(&key)?.id == id { transfers.remove(&key) } else { None }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    const PEER: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 2));

    /// Passes parts back and forth, and returns the receiver's last step.
    fn deliver(sender: &mut Transfers, receiver: &mut Transfers, mut part: Vec<u8>) -> Step {
        loop {
            assert!(part.len() < CHUNK + 64);
            let next = match receiver.receive(PEER, &part) {
                Step::Continue(next) => next,
                last @ (Step::Ignored | Step::Complete { .. }) => return last,
            };
            match sender.receive(PEER, &next) {
                Step::Continue(following) => part = following,
                last @ (Step::Ignored | Step::Complete { .. }) => return last,
            }
        }
    }

    #[test]
    fn a_message_of_any_permitted_length_arrives_and_leaves_nothing_behind() {
        for length in [0, 1, CHUNK, CHUNK + 1, HISTORY_MESSAGE_BYTES_MAX] {
            let mut sender = Transfers::default();
            let mut receiver = Transfers::default();
            let bytes: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();

            let first = sender.send(PEER, HistoryKind::Reply, bytes.clone());

            let last = deliver(&mut sender, &mut receiver, first);
            assert!(last == Step::Complete { kind: HistoryKind::Reply, bytes }, "{length} bytes");
            assert!(sender.outgoing.is_empty() && receiver.incoming.is_empty());
        }
    }

    #[test]
    fn a_longer_message_is_ignored() {
        let first =
            Transfers::default().send(PEER, HistoryKind::Reply, vec![0; HISTORY_MESSAGE_BYTES_MAX + 1]);

        assert_eq!(Transfers::default().receive(PEER, &first), Step::Ignored);
    }

    #[test]
    fn a_new_message_replaces_one_that_is_under_way() {
        let mut sender = Transfers::default();
        let mut receiver = Transfers::default();
        let old = sender.send(PEER, HistoryKind::Request, vec![1; 2 * CHUNK]);
        let Step::Continue(late) = receiver.receive(PEER, &old) else { panic!("it has two parts") };

        let new = sender.send(PEER, HistoryKind::Request, vec![2; 2 * CHUNK]);

        assert_eq!(sender.receive(PEER, &late), Step::Ignored);
        let last = deliver(&mut sender, &mut receiver, new);
        assert!(last == Step::Complete { kind: HistoryKind::Request, bytes: vec![2; 2 * CHUNK] });
    }

    #[test]
    fn the_parts_have_their_recorded_bytes() {
        let part = Transfers::default().send(PEER, HistoryKind::Reply, b"{}".into());
        let next = Message::HistoryNext { kind: HistoryKind::Request, id: 1, offset: 300 };

        assert_eq!(part, b"\x04\x01\x01\x00\x02\x02{}");
        assert_eq!(next.encode(), b"\x05\x00\x01\xac\x02");
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        /// Small bytes after a known kind of message are mostly valid fields.
        #[test]
        fn no_bytes_complete_a_message_of_another_length_than_they_state(
            messages in prop::collection::vec((4_u8..6, prop::collection::vec(0_u8..3, 3..9)), 0..40),
        ) {
            let mut transfers = Transfers::default();
            transfers.send(PEER, HistoryKind::Reply, vec![0; 2 * CHUNK]);
            for (variant, fields) in messages {
                let message = [&[variant], &fields[..]].concat();
                if let Step::Complete { bytes, .. } = transfers.receive(PEER, &message) {
                    prop_assert_eq!(bytes.len(), usize::from(fields[3]));
                }
            }
        }
    }
}
