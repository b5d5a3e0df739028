//! Encodes and decodes the field of a heartbeat in which a node reports the peers that its pings no longer reach.
//!
//! Each loss is a little-endian `u16` with the lost node's number, and another with the size of the sender's side. Other
//! releases read this field, so the format must not change.

use alloc::vec::Vec;

use standin_leases::Member;

/// The tag of the field. Even an empty field says that its sender replies to pings.
pub(super) const TAG: u8 = 9;
/// The most losses that one heartbeat reports.
const LOSSES_MAX: usize = 24;

/// A node that the sender has lost on some link.
pub(super) struct Loss {
    pub(super) node: Member,
    /// How many nodes the sender still reaches on that link, itself included.
    pub(super) side: u16,
}

/// The value of the field. Losses beyond [`LOSSES_MAX`] are left out.
pub(super) fn encode(losses: impl Iterator<Item = Loss>) -> Vec<u8> {
    losses
        .take(LOSSES_MAX)
        .flat_map(|loss| (loss.node.0 | (u32::from(loss.side) << 16)).to_le_bytes())
        .collect()
}

/// The size of the sender's side, if its encoded `losses` name `member`.
pub(super) fn side_that_lost(member: Member, losses: &[u8]) -> Option<u16> {
    let (entries, _) = losses.as_chunks();
    let entry =
        entries.iter().map(|bytes| u32::from_le_bytes(*bytes)).find(|entry| entry & 0xffff == member.0)?;
    Some((entry >> 16) as u16)
}
