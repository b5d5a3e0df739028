//! Recognises the heartbeats of the obsolete version 1, so that a node can report their sender.

use standin_base::bytes::Reader;

use super::{MAGIC, OBSOLETE_VERSION};

const HEARTBEAT: u32 = 1;
/// The fields between a heartbeat's kind and the number of its addresses.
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
    /// None for any other datagram, and for the heartbeat without a voter list that 0.8.0 sends to a silent partner.
    ///
    /// In CTDB mode 0.8.0 sends each heartbeat in both versions until it has heard the receiver, so one of these does not
    /// prove that its sender is obsolete.
    #[must_use]
    pub fn recognise(datagram: &[u8]) -> Option<Self> {
        let mut from = Reader::new(datagram);
        if from.u32_le().ok()? != MAGIC || from.u32_le().ok()? != OBSOLETE_VERSION {
            return None;
        }

        let _sender = from.u32_le().ok()?;
        let voters = from.u64_le().ok()?;
        if voters == 0 || from.u32_le().ok()? != HEARTBEAT {
            return None;
        }

        from.skip(SKIPPED_BYTES).ok()?;
        Some(Self { voters, serves: from.u32_le().ok()? > 0 })
    }
}
