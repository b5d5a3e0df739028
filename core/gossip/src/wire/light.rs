//! Valkey's light header: 16 bytes instead of 2,256 before a published message.
//!
//! It has the signature, length, version and type where the full header has them, and the top bit of the type set.
//! It names no sender, so it counts only on a connection whose node is known.

use alloc::vec::Vec;

use standin_base::bytes::Writer;

use super::packet::Check;
use super::{Body, Kind, PacketError, VERSION, place, push_publish};
use crate::types::NodeFlags;

/// Bytes of the light header.
pub(super) const LIGHT_HEADER: usize = 16;

/// In the node flags of a full header: the sender accepts the light one. Redis ignores this bit.
pub(in super::super) const ACCEPTS_LIGHT: NodeFlags = NodeFlags::from_bits_retain(1 << 11);

/// In a packet's type: the header is light.
const LIGHT: u16 = 0x8000;

/// The type of a frame, if it is a published message with the light header.
pub(in super::super) fn light_kind(frame: &[u8]) -> Option<Kind> {
    let number = u16::from_be_bytes(*frame.get(place::KIND..)?.first_chunk()?);
    [Kind::Publish, Kind::PublishShard].into_iter().find(|kind| number == kind.to_wire() | LIGHT)
}

/// The body of a frame whose [`light_kind`] is `kind`.
pub(in super::super) fn read_light(kind: Kind, frame: &[u8]) -> Result<Body<'_>, PacketError> {
    match frame.split_first_chunk::<LIGHT_HEADER>() {
        Some((header, body)) if header[place::VERSION..].starts_with(&VERSION.to_be_bytes()) => {
            Check { kind, totlen: frame.len() as u32 }.body(body, 0, 0)
        }
        _ => Err(PacketError::Silent),
    }
}

/// A published message with the light header; [`finish`](super::finish) is to follow.
pub(in super::super) fn begin_light(kind: Kind, channel: &[u8], message: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(LIGHT_HEADER + 8 + channel.len() + message.len());
    let mut to = Writer::new(&mut out);
    to.bytes(b"RCmb");
    to.u32_be(0);
    to.u16_be(VERSION);
    to.u16_be(0);
    to.u16_be(kind.to_wire() | LIGHT);
    to.u16_be(0);
    push_publish(&mut out, channel, message);
    out
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use standin_test_codecs::{any_bytes, few};

    use super::super::finish;
    use super::*;

    proptest! {
        #![proptest_config(few())]

        #[test]
        fn a_light_message_round_trips_and_no_cut_of_it_is_one(name in any_bytes(), text in any_bytes(), cut: usize) {
            let mut frame = begin_light(Kind::PublishShard, &name, &text);
            finish(&mut frame);
            prop_assert_eq!(light_kind(&frame), Some(Kind::PublishShard));
            let Ok(Body::Publish { channel, message }) = read_light(Kind::PublishShard, &frame) else {
                panic!("it cannot be read");
            };
            prop_assert_eq!((channel, message), (&name[..], &text[..]));
            prop_assert!(read_light(Kind::PublishShard, &frame[..cut % frame.len()]).is_err());
        }
    }
}
