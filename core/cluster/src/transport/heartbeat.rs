//! What the cluster machine adds to a lease heartbeat: the report's free 64-bit field, and a trailer.
//!
//! # The report's free field
//!
//! | bits | meaning |
//! |---|---|
//! | 0 to 31 | CTDB's node flags |
//! | 32 | the cluster has started |
//! | 33 | the node has no addresses configured |
//! | from 34 | a digest of the nodes that its `standin.toml` names, or 0 |
//!
//! # The trailer
//!
//! Numbers are little-endian, and times are microseconds unless stated otherwise. Later releases may append fields.
//!
//! | field | meaning |
//! |---|---|
//! | u64 | the sender's monotonic clock. While the sender answers promptly, the receiver compares its rate with its own, and logs `clock-apart` if they differ |
//! | u8 | bit 0: its checks have not all run yet; bit 1: it is about to exit; bit 2: it cannot write the node list; bit 3: it starts drained next time; bit 4: it has a lease, but its start-up silence lasts; bit 5: it has no list, and may not found a cluster; bit 6: the last run of one of its checks has failed |
//! | u64 | when its cluster was founded, from the node list's identity; 0 without one |
//! | tagged fields | each a u8 tag, a u8 length and so many bytes, in any order. Unknown tags are skipped |
//!
//! The modules that use a tag encode it, so look here for a free number.
//!
//! | tag | meaning | fields |
//! |---|---|---|
//! | 1 | the last `pause` or `resume` that the sender knows | u64 version; u8 phase (0 unknown after a restart, 1 paused, 2 ended); u32 the node where it was given; u32 its age in seconds; u32 milliseconds left, all ones without a limit |
//! | 8 | its limit for long grants, omitted if both are zero | u32 the longest timing that others may use; u32 the longest for which it may have given grants |
//! | 9 | it replies to beacons | for each node that it has lost on a link: u16 that node's number; u16 the size of its own side |
//! | 10 | a pair's echo | u64 incarnation and u64 number of the partner's newest heartbeat; u8 1 while the sender awaits consent |
//! | 11 | in a pair, the daemon | u64 as in its beacons |
//! | 12 | it has permits for all addresses that it has not released yet | none |
//! | 13 | it probes gateways | for each link, in at most 60 bytes: u8 flags (1 IPv6, 2 silent, 4 vouches; 8 and 16 the same before a reunion); u8 the link's position among those of the following address; u16 the probe's age in milliseconds; a virtual IP |
//! | 14 | it has kept the sockets of an address in its assignment | none |
//! | 15 | always: it lets a peer tell whether an assignment has ended unserved | u32 how often its daemon has given up an address that the host had or was adding, or has added one with an unverified claim |
//! | 16 | it passes gateway reports on, while one says "silent" | for each report of the last 0.5 s, in at most 120 bytes: u16 its origin's number; the report as in tag 13, with its age by now |
//! | 17 | its TCP data is not acknowledged by nodes whose heartbeats arrive | u16 the number of each, for at most eight |
//! | 18 | it has released addresses whose demotion is queued or runs: the call of `on-state` after MASTER, or the own `address-down`. The next holder's promotion waits while a peer names an address here, in `holds` or in `leaving` | a list, as in the heartbeat. Tags 18 and 19 share at most 64 bytes; a longer list is sent empty, and means all |
//! | 19 | it has addresses whose MASTER or own `address-up` has not ended. Only the status uses this | the same |
//! | 24 | its drain is stored | i64 when that began, in microseconds since 1970 |
//! | 30 | it has units or holder-only checks. This counts for their turns if it contradicts older details | u8 1 if one is starting or is owed another start; if any has failed, u64 when the last retry is due, by the sender's clock |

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
