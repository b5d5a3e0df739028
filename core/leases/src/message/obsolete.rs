//! Recognises the heartbeats of the obsolete version 1, so that a node can report their sender.
//!
//! A node that speaks only version 1 cannot share leases with this one, but it may serve the same addresses. So this node reads
//! just enough of its heartbeats to know whether it does.
//!
//! `Message::decode` refuses these datagrams. The callers are `core/cluster/src/transport/obsolete.rs` and
//! `core/ctdb/src/machine/who_serves/majority.rs`. Both versions begin with the same fields: the magic, the version, the sender's
//! number, the identifier of its voter list, and the kind of message.
//!
//! A datagram of version 1 does not prove that its sender is obsolete. Release 0.8.0 sends them to a silent partner, and in CTDB
//! mode until it has heard a heartbeat.

use standin_base::bytes::Reader;

use super::wire::{MAGIC, OBSOLETE_VERSION};

/// The kind of a heartbeat in version 1.
const HEARTBEAT: u32 = 1;
/// Stands in a header instead of the identifier of a voter list.
const NO_VOTER_LIST: u64 = 0;
/// The size of the fields between a heartbeat's kind and the number of its addresses.
const SKIPPED_BYTES: usize = 52;

/// As much of a heartbeat of version 1 as a node needs to keep away from its sender's addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ObsoleteHeartbeat {
    /// Identifies the sender's voter list.
    pub voters: u64,
    /// Whether the sender holds any address.
    pub serves: bool,
}

impl ObsoleteHeartbeat {
    /// Reads a heartbeat of version 1. Returns `None` for any other datagram, and for the heartbeat without a voter list that
    /// 0.8.0 sends to a silent partner.
    ///
    /// In CTDB mode 0.8.0 sends each heartbeat in both versions until it has heard the receiver, so one of these does not
    /// prove that its sender is obsolete.
    #[must_use]
    pub fn recognise(datagram: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(datagram);
        let magic = reader.u32_le().ok()?;
        let version = reader.u32_le().ok()?;
        if magic != MAGIC || version != OBSOLETE_VERSION {
            return None;
        }

        let _sender = reader.u32_le().ok()?;
        let voters = reader.u64_le().ok()?;
        let kind = reader.u32_le().ok()?;
        if voters == NO_VOTER_LIST || kind != HEARTBEAT {
            return None;
        }

        reader.skip(SKIPPED_BYTES).ok()?;
        let held_addresses = reader.u32_le().ok()?;
        Some(Self { voters, serves: held_addresses > 0 })
    }
}
