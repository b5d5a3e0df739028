//! Encodes the two tagged fields that a node of a pair adds to its heartbeats.
//!
//! One *echoes* the last heartbeat of the other node, which takes that as consent to acquire the addresses that it had named.
//! The other names the sender's daemon, so that a clone is noticed. `partner.rs` writes and reads both.
//!
//! Nodes of other versions read these bytes, so the tags and the layout must stay.

use alloc::vec::Vec;

use crate::transport::datagram;

/// The tag of the heartbeat's [`EchoField`].
const ECHO_TAG: u8 = 10;
/// The tag of the field with the u64 by which the sender's beacons name its daemon.
const DAEMON_TAG: u8 = 11;

/// The field by which a heartbeat echoes the receiver's newest one: two little-endian u64, and a u8.
#[derive(Clone, Copy)]
pub(super) struct EchoField {
    /// The incarnation of the receiver that has sent the echoed heartbeat.
    pub(super) incarnation: u64,
    pub(super) number: u64,
    /// The sender has an assigned address that it may not acquire yet.
    pub(super) awaits_consent: bool,
}

impl EchoField {
    /// Appends the echo to the `fields` of a heartbeat.
    pub(super) fn put(self, fields: &mut Vec<u8>) {
        datagram::put_field(fields, ECHO_TAG, &self.encode());
    }

    /// The echo among the `fields` of a heartbeat, unless it is missing or too short.
    pub(super) fn find(fields: &[u8]) -> Option<Self> {
        datagram::field(fields, ECHO_TAG).and_then(Self::decode)
    }

    fn encode(self) -> [u8; 17] {
        let mut bytes = [0; 17];
        bytes[..8].copy_from_slice(&self.incarnation.to_le_bytes());
        bytes[8..16].copy_from_slice(&self.number.to_le_bytes());
        bytes[16] = self.awaits_consent.into();
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (incarnation, rest) = bytes.split_first_chunk()?;
        let (number, rest) = rest.split_first_chunk()?;
        Some(Self {
            incarnation: u64::from_le_bytes(*incarnation),
            number: u64::from_le_bytes(*number),
            awaits_consent: rest.first() == Some(&1),
        })
    }
}

/// Appends the number of this node's `daemon` to the `fields` of a heartbeat.
pub(super) fn put_daemon(fields: &mut Vec<u8>, daemon: u64) {
    datagram::put_field(fields, DAEMON_TAG, &daemon.to_le_bytes());
}

/// The number of the daemon that has sent a heartbeat with these `fields`.
pub(super) fn find_daemon(fields: &[u8]) -> Option<u64> {
    let bytes = datagram::field(fields, DAEMON_TAG)?.first_chunk()?;
    Some(u64::from_le_bytes(*bytes))
}
