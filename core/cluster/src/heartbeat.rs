//! What the cluster machine adds to a lease heartbeat: the report's free 64-bit field, and a trailer.
//!
//! Earlier releases send no trailer, so it also tells the releases apart.

use standin_base::time::Instant;
use standin_leases::membership::Advertisement;

use super::control::Maintenance;

bitflags::bitflags! {
    /// Why a node is ineligible for addresses. Values and names are those of earlier releases.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    pub struct NodeFlags: u32 {
        /// It is starting, a check is down, or no interface has a link.
        const UNHEALTHY = 0x02;
        /// [`Maintenance::Drained`].
        const PERMANENTLY_DISABLED = 0x04;
        /// [`Maintenance::Banned`].
        const BANNED = 0x08;
        /// [`Maintenance::Stopped`].
        const STOPPED = 0x20;
    }
}

impl NodeFlags {
    pub(super) const fn of(state: Maintenance) -> Self {
        match state {
            Maintenance::Drained => Self::PERMANENTLY_DISABLED,
            Maintenance::Stopped => Self::STOPPED,
            Maintenance::Banned => Self::BANNED,
        }
    }

    pub(super) const fn is_in(self, state: Maintenance) -> bool {
        self.contains(Self::of(state))
    }

    pub(super) const fn describe(self) -> &'static str {
        match self {
            _ if self.is_in(Maintenance::Stopped) => "is stopped",
            _ if self.is_in(Maintenance::Banned) => "is banned",
            _ if self.is_in(Maintenance::Drained) => "is drained",
            _ if self.contains(Self::UNHEALTHY) => "is unhealthy",
            _ => "is healthy",
        }
    }
}

/// Why a node's [`NodeFlags`] have changed. The JSON log has the variants' names, which are those of earlier releases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum FlagsCause {
    /// This node's health checks or links.
    #[default]
    Monitor,
    /// This node was banned.
    Ban,
    /// Its ban has expired.
    BanEnd,
    /// Another node has reported its own flags.
    Itself,
    /// An operator's request, or the end of the time that it has specified.
    Told(RequestOrigin),
}

/// Where an operator has made a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum RequestOrigin {
    /// On this node.
    Client,
    /// On the node with this number.
    Node(u32),
}

/// What a node reports of itself in every heartbeat.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct NodeState {
    pub(super) flags: NodeFlags,
    /// The cluster's start-up is over.
    pub(super) cluster_started: bool,
    /// The node has no address to serve.
    pub(super) witness: bool,
    /// A digest of the `nodes` in its file, in 30 bits.
    pub(super) file: u32,
    /// Its checks have not all run yet. Travels in the trailer.
    pub(super) starting: bool,
    /// It is about to exit. Travels in the trailer.
    pub(super) stopping: bool,
    /// It cannot write the node list. Travels in the trailer.
    pub(super) storage_failed: bool,
    /// Its next daemon starts drained. Travels in the trailer.
    pub(super) drain_persists: bool,
}

impl NodeState {
    /// The report's free field.
    pub(super) fn word(&self) -> u64 {
        u64::from(self.flags.bits())
            | u64::from(self.cluster_started) << 32
            | u64::from(self.witness) << 33
            | u64::from(self.file) << 34
    }

    pub(super) fn decode(word: u64, trailer: Option<Trailer>) -> Self {
        let bit = |at: u8| trailer.is_some_and(|trailer| trailer.bits >> at & 1 != 0);
        Self {
            flags: NodeFlags::from_bits_truncate(word as u32),
            cluster_started: word >> 32 & 1 != 0,
            witness: word >> 33 & 1 != 0,
            file: (word >> 34) as u32,
            starting: bit(0),
            stopping: bit(1),
            storage_failed: bit(2),
            drain_persists: bit(3),
        }
    }

    /// The trailer: u64 clock, u8 bits, u64 `founded`. [Tagged fields](Trailer::tagged) may follow.
    pub(super) fn trailer(&self, now: Instant, founded: u64) -> [u8; 17] {
        let mut fields = [0; 17];
        fields[..8].copy_from_slice(&now.0.to_le_bytes());
        fields[8] = u8::from(self.starting)
            | u8::from(self.stopping) << 1
            | u8::from(self.storage_failed) << 2
            | u8::from(self.drain_persists) << 3;
        fields[9..].copy_from_slice(&founded.to_le_bytes());
        fields
    }
}

/// What a heartbeat with this free field and trailer says to the membership.
pub(super) fn advertisement(word: u64, trailer: Option<Trailer>) -> Advertisement {
    let NodeState { file: configured, storage_failed, .. } = NodeState::decode(word, trailer);
    let mut advertisement = Advertisement::default();
    advertisement.configured = configured;
    advertisement.upgraded = trailer.is_some();
    advertisement.storage_failed = storage_failed;
    advertisement.founded = trailer.map_or(0, |trailer| trailer.founded);
    advertisement
}

/// The fields after a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Trailer {
    /// The sender's monotonic clock, in microseconds.
    pub(super) clock: u64,
    bits: u8,
    /// When the sender's cluster was founded.
    founded: u64,
}

impl Trailer {
    /// The tagged fields after the fixed ones.
    pub(super) fn tagged(fields: &[u8]) -> &[u8] {
        fields.get(17..).unwrap_or_default()
    }

    /// Decodes the fields after a heartbeat; none if an earlier release sent it.
    pub(super) fn of(fields: &[u8]) -> Option<Self> {
        let (clock, fields) = fields.split_first_chunk()?;
        let (bits, fields) = fields.split_first()?;
        Some(Self {
            clock: u64::from_le_bytes(*clock),
            bits: *bits,
            founded: u64::from_le_bytes(*fields.first_chunk()?),
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_state_survives_the_heartbeat(flags: u32, bits: [bool; 6], file in 0_u32..1 << 30, clock: u64) {
            let [cluster_started, witness, starting, stopping, storage_failed, drain_persists] = bits;
            let flags = NodeFlags::from_bits_truncate(flags);
            let state = NodeState { flags, cluster_started, witness, file, starting, stopping, storage_failed, drain_persists };
            let trailer = Trailer::of(&state.trailer(Instant(clock), !clock));
            prop_assert_eq!(trailer.map(|trailer| (trailer.clock, trailer.founded)), Some((clock, !clock)));
            prop_assert_eq!(NodeState::decode(state.word(), trailer), state);
        }
    }
}
