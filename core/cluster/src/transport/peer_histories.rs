//! Tells the host which peers have a [shared history](crate::SharedHistory), and its digest. The host fetches it.

use alloc::collections::BTreeMap;
use core::net::IpAddr;

use super::peers::{Peer, Peers};
use crate::api::host::Job;
use crate::api::shared_history::HistoryDigest;
use crate::context::Context;

/// The digests that the host has been told.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct PeerHistories {
    reported: BTreeMap<IpAddr, HistoryDigest>,
}

impl PeerHistories {
    /// Reports what has changed. To be called when details arrive, and when a peer is found, lost or removed.
    pub(crate) fn follow(&mut self, cx: &mut Context<'_>, peers: &Peers) {
        let is_gone = |peer: &IpAddr, _: &mut HistoryDigest| peers.get(*peer).and_then(digest_of).is_none();
        for (peer, _) in self.reported.extract_if(.., is_gone) {
            cx.run(Job::PeerHistory { peer, digest: None });
        }

        for (address, peer) in peers.iter() {
            if let Some(digest) = digest_of(peer)
                && self.reported.insert(address, digest) != Some(digest)
            {
                cx.run(Job::PeerHistory { peer: address, digest: Some(digest) });
            }
        }
    }
}

fn digest_of(peer: &Peer) -> Option<HistoryDigest> {
    let (details, _) = peer.details.as_ref()?;
    if peer.up { details.history.map(HistoryDigest) } else { None }
}
