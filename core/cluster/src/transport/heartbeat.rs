//! What the cluster machine adds to a lease heartbeat: the report's free 64-bit field, and a trailer.

use alloc::vec::Vec;

use standin_base::time::{Duration, Instant};
use standin_leases::membership::Advertisement;

use super::datagram;
use super::turn::Turn;
use crate::api::node_flags::NodeFlags;

/// The tag of [`NodeState::drained_since`].
const DRAINED_SINCE: u8 = 24;

/// What a node reports of itself in every heartbeat.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct NodeState {
    pub(crate) flags: NodeFlags,
    /// The cluster's start-up is over.
    pub(crate) cluster_started: bool,
    /// The node has no address to serve.
    pub(crate) witness: bool,
    /// A digest of the `nodes` in its file, in 30 bits.
    pub(crate) file: u32,
    /// Its checks have not all run yet. Travels in the trailer.
    pub(crate) starting: bool,
    /// It is about to exit. Travels in the trailer.
    pub(crate) stopping: bool,
    /// It cannot write the node list. Travels in the trailer.
    pub(crate) storage_failed: bool,
    /// Its next daemon starts drained. Travels in the trailer.
    pub(crate) drain_persists: bool,
    /// When that drain began, in microseconds since 1970. Travels in a tagged field.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) drained_since: Option<i64>,
    /// The last run of one of its checks has failed. Travels in the trailer.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) has_failed_run: bool,
    /// That of all its services, if it has any. Travels in a tagged field.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) turn: Option<Turn>,
}

impl NodeState {
    /// The report's free field.
    pub(crate) fn word(&self) -> u64 {
        u64::from(self.flags.bits())
            | u64::from(self.cluster_started) << 32
            | u64::from(self.witness) << 33
            | u64::from(self.file) << 34
    }

    pub(crate) fn decode(word: u64, trailer: Option<Trailer>) -> Self {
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
            drained_since: None,
            has_failed_run: bit(6),
            turn: None,
        }
    }

    /// Adds what a heartbeat's tagged fields have of the state.
    pub(crate) fn with_tagged(self, tagged: &[u8]) -> Self {
        let since = datagram::field(tagged, DRAINED_SINCE).and_then(<[u8]>::first_chunk);
        Self { drained_since: since.copied().map(i64::from_le_bytes), turn: Turn::in_fields(tagged), ..self }
    }

    /// Appends the tagged field of a node whose drain is stored.
    pub(crate) fn put_field(&self, fields: &mut Vec<u8>) {
        if let Some(since) = self.drained_since {
            datagram::put_field(fields, DRAINED_SINCE, &since.to_le_bytes());
        }
    }

    /// The trailer: u64 clock, u8 bits, u64 `founded`. [Tagged fields](Trailer::tagged) may follow.
    pub(crate) fn trailer(&self, now: Instant, says: Advertisement) -> [u8; 17] {
        let mut fields = [0; 17];
        fields[..8].copy_from_slice(&now.0.to_le_bytes());
        fields[8] = u8::from(self.starting)
            | u8::from(self.stopping) << 1
            | u8::from(self.storage_failed) << 2
            | u8::from(self.drain_persists) << 3
            | u8::from(says.silent) << 4
            | u8::from(says.abstains) << 5
            | u8::from(self.has_failed_run) << 6;
        fields[9..].copy_from_slice(&says.founded.to_le_bytes());
        fields
    }
}

/// What a heartbeat with this free field and trailer says to the membership.
pub(crate) fn advertisement(word: u64, trailer: Option<Trailer>) -> Advertisement {
    let NodeState { file: configured, storage_failed, .. } = NodeState::decode(word, trailer);
    let mut advertisement = Advertisement {
        configured_digest: configured,
        storage_failed,
        founded: trailer.map_or(0, |trailer| trailer.founded),
        ..Advertisement::default()
    };
    [advertisement.silent, advertisement.abstains] =
        [4, 5].map(|at| trailer.is_some_and(|it| it.bits >> at & 1 != 0));
    advertisement
}

/// The fields after a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Trailer {
    /// The sender's monotonic clock, in microseconds.
    pub(crate) clock: u64,
    bits: u8,
    /// When the sender's cluster was founded.
    founded: u64,
}

impl Trailer {
    /// The tagged fields after the fixed ones.
    pub(crate) fn tagged(fields: &[u8]) -> &[u8] {
        fields.get(17..).unwrap_or_default()
    }

    /// Decodes the fields after a heartbeat; none if they are too short, as those of other messages are.
    pub(crate) fn of(fields: &[u8]) -> Option<Self> {
        let (clock, fields) = fields.split_first_chunk()?;
        let (bits, fields) = fields.split_first()?;
        Some(Self {
            clock: u64::from_le_bytes(*clock),
            bits: *bits,
            founded: u64::from_le_bytes(*fields.first_chunk()?),
        })
    }
}

/// What a node's heartbeats say of its limit for long grants.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Advertised {
    /// Other nodes may use timings up to this.
    pub(crate) offered: Duration,
    /// It may have given grants for timings up to this.
    pub(crate) granted: Duration,
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_state_survives_the_heartbeat(flags: u32, bits: [bool; 7], file in 0_u32..1 << 30, clock: u64, drained_since: Option<i64>, turn: Option<(Option<u64>, bool)>) {
            let turn = turn.map(|(due, is_kept)| Turn { due, is_kept });
            let [cluster_started, witness, starting, stopping, storage_failed, drain_persists, has_failed_run] = bits;
            let flags = NodeFlags::from_bits_truncate(flags);
            let state = NodeState { flags, cluster_started, witness, file, starting, stopping, storage_failed, drain_persists, drained_since, has_failed_run, turn };
            let says = Advertisement { founded: !clock, ..Advertisement::default() };
            let trailer = Trailer::of(&state.trailer(Instant(clock), says));
            prop_assert_eq!(trailer.map(|trailer| (trailer.clock, trailer.founded)), Some((clock, !clock)));
            let mut tagged = Vec::new();
            state.put_field(&mut tagged);
            if let Some(turn) = turn {
                turn.put_field(datagram::FIELDS_MAX, &mut tagged);
            }
            prop_assert_eq!(NodeState::decode(state.word(), trailer).with_tagged(&tagged), state);
        }
    }
}
