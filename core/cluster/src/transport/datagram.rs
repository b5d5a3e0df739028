//! The end of every lease datagram: the serial counter, optional fields, their length, a checksum and a magic.
//!
//! UDP's own checksum is weak, and offloads and middleboxes may recompute it over damaged bytes.
//!
//! # Layout
//!
//! Numbers are little-endian. A datagram has these parts, in this order:
//!
//! | part | bytes |
//! |---|---|
//! | the lease message | see `core/leases/src/message/wire.rs` |
//! | in a grant that refuses addresses | `RFSD` and their list |
//! | optionally, in the answer to a heartbeat with tag 14 | `TAKN` and a list: the addresses that the requester is acquiring, and that another node has had since it did |
//! | the serial counter | u64 the highest serial that the sender knows, u8 1 while it is recovering, `SERL` |
//! | the fields, or *trailer* | see below |
//! | the end | u8 the trailer's length, which may be 0; u32 checksum; `STDN` |
//!
//! Three kinds of message have a trailer:
//!
//! - A heartbeat: see `heartbeat.rs`.
//! - A confirmation or a revocation, if the sender knows that the node in question has ever stopped gracefully. The trailer is the
//!   u64 incarnation that last did so, for which the hook `node-lost` does not run (`lost_nodes.rs`).
//! - A first-hand warning of a foreign list (message 11). The trailer is one of the sender's virtual IPs in 16 bytes, with IPv4
//!   mapped into IPv6.
//!
//! The checksum covers all bytes before it, as u64 words, followed by one word with the remaining 0 to 7 bytes and zeros. The sum
//! starts as the number of bytes. Each word is XORed in, and the sum is then multiplied by 0x9e3779b97f4a7c15 and rotated left by
//! 29 bits. At the end its halves are XORed. A datagram without a valid checksum is dropped. A receiver adopts a higher serial
//! before it answers.

use alloc::vec::Vec;

use standin_base::bytes::{Reader, Writer};
use standin_leases::lists::{Addresses, put_addresses, take_addresses};
use standin_leases::message::{Envelope, Message};

const MAGIC: [u8; 4] = *b"STDN";

/// Follows the counter, which is a u64 and a u8 that is 1 while its sender is recovering it.
const COUNTER_MAGIC: [u8; 4] = *b"SERL";

const COUNTER_BYTES: usize = 13;
/// One byte says how long the fields are.
pub(crate) const FIELDS_MAX: usize = 255;

/// Precedes the addresses that a grant refuses, between the message and the counter.
const REFUSED_MAGIC: [u8; 4] = *b"RFSD";
/// Precedes the addresses that another node has had since the requester did. They follow the refused ones.
const TAKEN_MAGIC: [u8; 4] = *b"TAKN";
/// The length of a grant, with its header.
const GRANT_BYTES: usize = 68;

/// Appends the addresses that a grant refuses.
pub(crate) fn put_refused(datagram: &mut Vec<u8>, refused: &Addresses) {
    datagram.extend(REFUSED_MAGIC);
    put_addresses(&mut Writer::new(datagram), refused);
}

/// Appends the addresses that another node has had since the requester did.
pub(crate) fn put_taken(datagram: &mut Vec<u8>, taken: &Addresses) {
    datagram.extend(TAKEN_MAGIC);
    put_addresses(&mut Writer::new(datagram), taken);
}

/// The addresses that a grant refuses and those that it calls taken, given the message as [`split`] returns it. None if
/// they cannot be read.
pub(crate) fn refused_and_taken(grant: &[u8]) -> Option<[Addresses; 2]> {
    let mut between = grant.get(GRANT_BYTES..grant.len().saturating_sub(COUNTER_BYTES)).unwrap_or_default();
    let mut take = |magic: [u8; 4]| {
        let Some(list) = between.strip_prefix(&magic) else { return Some(Addresses::new()) };
        let mut reader = Reader::new(list);
        let addresses = take_addresses(&mut reader).ok()?;
        between = reader.rest();
        Some(addresses)
    };
    Some([take(REFUSED_MAGIC)?, take(TAKEN_MAGIC)?])
}

/// Appends the serial counter to a message.
pub(crate) fn put_counter(datagram: &mut Vec<u8>, counter: Counter) {
    datagram.extend(counter.highest.to_le_bytes());
    datagram.push(counter.is_recovering.into());
    datagram.extend(COUNTER_MAGIC);
}

fn counter_after(message: &[u8]) -> Option<Counter> {
    let (flags, rest) = message.strip_suffix(&COUNTER_MAGIC)?.split_last()?;
    Some(Counter { highest: u64::from_le_bytes(*rest.last_chunk()?), is_recovering: flags & 1 != 0 })
}

/// Ends a datagram with these fields, of at most 255 bytes.
pub fn finish(datagram: &mut Vec<u8>, fields: &[u8]) {
    let start = datagram.len();
    datagram.extend(fields);
    finish_from(datagram, start);
}

/// Ends a datagram whose fields have been appended from `start` on.
pub(crate) fn finish_from(datagram: &mut Vec<u8>, start: usize) {
    datagram.push((datagram.len() - start) as u8);
    datagram.extend(checksum(datagram));
    datagram.extend(MAGIC);
}

/// The message of a datagram and what follows it; none if it is damaged.
#[inline]
pub(crate) fn open(datagram: &[u8]) -> Option<(Envelope, Option<Counter>, &[u8])> {
    let (message, counter, fields) = split(datagram)?;
    Some((Message::decode(message).ok()?, counter, fields))
}

/// The same, with the message still encoded.
pub(crate) fn split(datagram: &[u8]) -> Option<(&[u8], Option<Counter>, &[u8])> {
    let (covered, sum) = datagram.strip_suffix(&MAGIC)?.split_last_chunk()?;
    if checksum(covered) != *sum {
        return None;
    }

    let (length, rest) = covered.split_last()?;
    let (message, fields) = rest.split_at(rest.len().checked_sub(usize::from(*length))?);
    Some((message, counter_after(message), fields))
}

/// Appends a tagged field, of at most 255 bytes.
pub(crate) fn put_field(fields: &mut Vec<u8>, tag: u8, value: &[u8]) {
    fields.extend([tag, value.len() as u8]);
    fields.extend(value);
}

/// The first of some tagged fields that has this tag.
pub(crate) fn field(mut fields: &[u8], tag: u8) -> Option<&[u8]> {
    loop {
        let ([found, length], rest) = fields.split_first_chunk()?;
        let value;
        (value, fields) = rest.split_at_checked(usize::from(*length))?;
        if *found == tag {
            return Some(value);
        }
    }
}

fn checksum(bytes: &[u8]) -> [u8; 4] {
    let sum = digest(bytes);
    ((sum >> 32 ^ sum) as u32).to_le_bytes()
}

/// Eight bytes at a time: every datagram passes through this.
pub(super) fn digest(bytes: &[u8]) -> u64 {
    let add = |sum: u64, word: &[u8; 8]| {
        (sum ^ u64::from_le_bytes(*word)).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29)
    };
    let (words, rest) = bytes.as_chunks();
    let last = match bytes.last_chunk() {
        Some(tail) => u64::from_le_bytes(*tail).checked_shr(64 - 8 * rest.len() as u32).unwrap_or(0),
        None => rest.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte)),
    };
    add(words.iter().fold(bytes.len() as u64, add), &last.to_le_bytes())
}

/// What a lease datagram says about the serial counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Counter {
    pub(crate) highest: u64,
    /// The sender has just started, and may have known a higher value before.
    pub(crate) is_recovering: bool,
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use standin_leases::Member;

    use super::*;

    fn message() -> Vec<u8> {
        let mut bytes = Vec::new();
        Message::Revoked { incarnation: 7 }.encode(Member(1), 9, &mut bytes);
        bytes
    }

    #[test]
    fn a_datagram_without_a_checksum_is_dropped() {
        assert_eq!(open(&message()), None);
    }

    #[test]
    fn captured_datagrams_of_0_5_0_are_opened() {
        const GATEWAY_REPORT: u8 = 13;
        let capture = include_bytes!("../../../../tests/frozen/files/6d48baaa/pair/heartbeats.pcap");
        let mut has_gateway_report = false;
        for start in (0..capture.len()).filter(|at| capture[*at..].starts_with(b"AELS")) {
            // The UDP header's length includes its own 8 bytes.
            let length = usize::from(u16::from_be_bytes([capture[start - 4], capture[start - 3]])) - 8;
            let (_, counter, fields) = open(&capture[start..][..length]).expect("an intact datagram");
            assert!(counter.is_some());
            has_gateway_report |= field(fields, GATEWAY_REPORT).is_some();
        }
        assert!(has_gateway_report);
    }

    proptest! {
        #[test]
        fn refusals_travel_between_a_grant_and_the_counter(lists: [Vec<core::net::IpAddr>; 2], highest: u64, noise: Vec<u8>) {
            let [all, taken] = lists.map(|list| list.iter().map(core::net::IpAddr::to_canonical).collect::<Addresses>());
            let mut bytes = Vec::new();
            let grant = Message::Grant { number: 1, incarnation: 2, term: Default::default(), known_digest: 3 };
            grant.encode(Member(1), 9, &mut bytes);
            _ = [REFUSED_MAGIC, TAKEN_MAGIC].map(|magic| refused_and_taken(&[&bytes[..], &magic, &noise].concat()));
            if !all.is_empty() {
                put_refused(&mut bytes, &all);
            }
            if !taken.is_empty() {
                put_taken(&mut bytes, &taken);
            }
            put_counter(&mut bytes, Counter { highest, is_recovering: false });
            finish(&mut bytes, &[]);
            prop_assert_eq!(split(&bytes).and_then(|(message, ..)| refused_and_taken(message)), Some([all, taken]));
            prop_assert_eq!(open(&bytes).map(|(said, counter, _)| (said.message, counter.map(|it| it.highest))), Some((grant, Some(highest))));
        }

        #[test]
        fn a_damaged_datagram_is_dropped(fields: Vec<u8>, highest: u64, is_recovering: bool, at: usize, flip in 1_u8..) {
            let (mut bytes, counter) = (message(), Counter { highest, is_recovering });
            put_counter(&mut bytes, counter);
            finish(&mut bytes, &fields);
            prop_assert_eq!(open(&bytes).map(|(_, counter, fields)| (counter, fields)), Some((Some(counter), &fields[..])));
            let at = at % bytes.len();
            bytes[at] ^= flip;
            prop_assert_eq!(open(&bytes), None);
        }
    }
}
