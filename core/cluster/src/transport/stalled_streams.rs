//! Notices that nothing gets through on an open stream although heartbeats pass, as behind a switch port with a smaller MTU.
//!
//! Only the sender's kernel knows that, and the stream cannot carry the news. So heartbeats do.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::Member;

use super::datagram;
use super::peers::{Peer, Peers};
use super::streams::Streams;
use crate::changes::Changed;

/// The tag of the heartbeat's field, and how many nodes it names at most.
const TAG: u8 = 17;
const NAMED_MAX: usize = 8;
/// The host reports a retransmission within this time.
const REPORTED_WITHIN: Duration = Duration::from_secs(3);

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct StalledStreams {
    /// By remote address: the retransmissions in vain, and whether the last may have met a peer that was away.
    unanswered: BTreeMap<IpAddr, (u8, bool)>,
    /// The peers to which nothing gets through on any path.
    stalled: Vec<Member>,
}

impl StalledStreams {
    /// Takes in a [`Fact::Retransmissions`](crate::Fact::Retransmissions).
    pub(super) fn reported(&mut self, all: BTreeMap<IpAddr, u8>) {
        let is_excused = |remote, count| self.unanswered.get(&remote) == Some(&(count, true));
        self.unanswered =
            all.into_iter().map(|(remote, count)| (remote, (count, is_excused(remote, count)))).collect();
    }

    pub(super) fn poll(&mut self, now: Instant, peers: &Peers, streams: &Streams) -> Changed {
        if self.unanswered.is_empty() && self.stalled.is_empty() {
            return Changed::NOTHING;
        }
        let before = core::mem::take(&mut self.stalled);
        for (at, peer) in peers.iter() {
            if self.judge(is_present(now, peer), streams.ready_remotes(at)) {
                self.stalled.push(peer.member);
            }
        }
        Changed::STATUS.when(before != self.stalled)
    }

    /// Whether all of a peer's streams are stalled. TCP backs off during a pause or a partition, and may then be silent for as
    /// long again. So only a retransmission counts that a present peer has not answered.
    fn judge(&mut self, is_present: bool, remotes: impl Iterator<Item = IpAddr>) -> bool {
        let is_stalled = |remote| {
            let Some((_, is_excused)) = self.unanswered.get_mut(&remote) else { return false };
            *is_excused |= !is_present;
            !*is_excused
        };
        remotes.map(is_stalled).min() == Some(true)
    }

    pub(crate) fn all(&self) -> &[Member] {
        &self.stalled
    }

    pub(crate) fn put_field(&self, fields: &mut Vec<u8>) {
        if !self.stalled.is_empty() {
            let numbers =
                self.stalled.iter().take(NAMED_MAX).flat_map(|member| (member.0 as u16).to_le_bytes());
            datagram::put_field(fields, TAG, &Vec::from_iter(numbers));
        }
    }
}

fn is_present(now: Instant, peer: &Peer) -> bool {
    peer.up && !peer.is_deaf() && now.since(peer.up_since) >= REPORTED_WITHIN
}

/// The nodes that a heartbeat's tagged fields name.
pub(super) fn named_in(fields: &[u8]) -> Vec<Member> {
    let (numbers, _) = datagram::field(fields, TAG).unwrap_or_default().as_chunks();
    numbers.iter().map(|number| Member(u16::from_le_bytes(*number).into())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::host;

    #[test]
    fn only_a_retransmission_to_a_present_peer_counts() {
        let mut streams = StalledStreams::default();
        let mut judge = |count: u8, is_present| {
            streams.reported([(host(2), count)].into());
            streams.judge(is_present, [host(2)].into_iter())
        };
        assert!(!judge(6, false));
        assert!(!judge(6, true), "the peer has returned, and TCP has not tried again");
        assert!(judge(7, true));
    }

    #[test]
    fn one_working_path_is_enough() {
        let mut streams = StalledStreams::default();
        streams.reported([(host(2), 5)].into());
        assert!(!streams.judge(true, [host(2), host(102)].into_iter()));
        assert!(!streams.judge(true, [].into_iter()), "a stream that does not open has another warning");
    }

    #[test]
    fn the_format_is_frozen() {
        let mut fields = Vec::new();
        StalledStreams::default().put_field(&mut fields);
        let stalled = Vec::from([Member(1), Member(258)]);
        StalledStreams { stalled: stalled.clone(), ..StalledStreams::default() }.put_field(&mut fields);
        assert_eq!(fields, [17, 4, 1, 0, 2, 1]);
        assert_eq!((named_in(&fields), named_in(&[17, 1, 9])), (stalled, Vec::new()));
    }
}
