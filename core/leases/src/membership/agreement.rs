//! Whether the nodes' configurations name the same nodes, and which one prevails if they do not.
//!
//! Every heartbeat carries a *digest* of the nodes in its sender's configuration. `configured` and `configured_digest` are this
//! node's, and `list` is the committed list. Its *staying* nodes are those that are not marked as leaving.
//!
//! One edited file must not change the cluster. So the leader (`changes.rs`) begins a change only if `majority_agrees`, and
//! takes each step only while `all_configured_agree`. If another configuration prevails instead (`poll_outvoted`), it hands
//! over. On any node, `take_mismatch` tells the operator who blocks a change.
//!
//! This file sets `outvoted_since` and `mismatch_reported`, and changes no list.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::Membership;
use crate::Member;
use crate::lists::digest;

/// How long configurations may differ before that has consequences: they are edited one host at a time.
const MISMATCH_GRACE: Duration = Duration::from_secs(3);
/// What a heartbeat without a digest has in its place.
const NO_DIGEST: u32 = 0;

impl Membership {
    /// A running node whose different configuration has been blocking the change to this node's. It is returned once
    /// per configuration, after a grace period.
    pub fn take_mismatch(&mut self, now: Instant) -> Option<IpAddr> {
        let is_in_grace = now.since(self.configured_at) < MISMATCH_GRACE;
        if self.mismatch_reported || is_in_grace || self.list.has_staying_nodes(&self.configured) {
            return None;
        }

        let blocking_node = self.blocking_node(now)?;
        self.mismatch_reported = true;
        Some(blocking_node)
    }

    /// The first node whose configuration keeps the list from changing to this node's configuration.
    fn blocking_node(&self, now: Instant) -> Option<IpAddr> {
        // A change needs the agreement of every configured node that runs.
        if let Some(node) = self.configured.iter().find(|node| self.runs_other_configuration(now, **node)) {
            return Some(*node);
        }

        // Of the current voters, it needs only a majority.
        if self.majority_agrees(now) {
            return None;
        }
        self.list.voter_addresses().find(|voter| self.runs_other_configuration(now, *voter))
    }

    /// Whether a majority of the committed voters has this node's configuration. In a pair, which is two voters of which either
    /// is a quorum, one suffices if the other is down.
    pub(super) fn majority_agrees(&self, now: Instant) -> bool {
        if self.majority_has(now, self.configured_digest) {
            return true;
        }
        self.is_pair
            && self.list.voter_addresses().any(|voter| self.configured_digest_of(now, voter).is_none())
    }

    /// Whether a majority of the committed voters runs with the configuration that has this digest.
    fn majority_has(&self, now: Instant, digest: u32) -> bool {
        let voters = self
            .list
            .voter_addresses()
            .filter(|voter| self.configured_digest_of(now, *voter) == Some(digest));
        voters.count() >= self.list.majority()
    }

    /// Whether every running node that the configuration names has the same configuration.
    pub(super) fn all_configured_agree(&self, now: Instant) -> bool {
        !self.configured.iter().any(|node| self.runs_other_configuration(now, *node))
    }

    /// Whether a listed node runs with the configuration that has this digest.
    pub(super) fn has_configuration(&self, now: Instant, member: Member, digest: u32) -> bool {
        self.list
            .get(member)
            .is_some_and(|entry| self.configured_digest_of(now, entry.address) == Some(digest))
    }

    /// Tracks for how long another configuration has prevailed, and returns its digest once the grace period is over.
    pub(super) fn poll_outvoted(&mut self, now: Instant) -> Option<u32> {
        let Some(digest) = self.prevailing_configuration(now) else {
            self.outvoted_since = None;
            return None;
        };

        let since = *self.outvoted_since.get_or_insert(now);
        (now.since(since) >= MISMATCH_GRACE).then_some(digest)
    }

    /// The digest of another configuration that the cluster should follow instead of this node's, if there is one.
    fn prevailing_configuration(&self, now: Instant) -> Option<u32> {
        // The usual case: all running nodes have this node's configuration.
        if !self.peers.values().any(|peer| self.is_other_configuration(peer.advertisement.configured_digest))
        {
            return None;
        }

        // A leader that can go on does so. Otherwise it and a majority of leaving nodes would take turns for ever.
        let can_go_on = self.all_configured_agree(now)
            && (self.list.has_staying_nodes(&self.configured) || self.majority_agrees(now));
        if can_go_on {
            return None;
        }

        // A configuration prevails if a majority of the voters has it.
        let mut digests =
            self.list.voter_addresses().filter_map(|voter| self.configured_digest_of(now, voter));
        if let Some(digest) = digests.find(|digest| self.majority_has(now, *digest))
            && self.is_other_configuration(digest)
        {
            return Some(digest);
        }

        // It also prevails if the committed list is on its way there, and all staying nodes that run have it.
        let staying: Vec<IpAddr> = self.list.staying_addresses().collect();
        let target = nodes_digest(&staying);
        let is_shared = staying
            .iter()
            .filter_map(|node| self.configured_digest_of(now, *node))
            .all(|digest| digest == target);
        (is_shared && self.is_other_configuration(target)).then_some(target)
    }

    /// Whether a digest is that of another configuration than this node's.
    const fn is_other_configuration(&self, digest: u32) -> bool {
        digest != NO_DIGEST && digest != self.configured_digest
    }
}

/// A 30-bit digest of a set of nodes, independent of their order. Never 0.
#[must_use]
pub fn nodes_digest(nodes: &[IpAddr]) -> u32 {
    let sorted: BTreeSet<&IpAddr> = nodes.iter().collect();
    let bytes: Vec<u8> = sorted.iter().flat_map(|address| ipv6_octets(address)).collect();

    // A heartbeat's flags have room for 30 bits, in which 0 is `NO_DIGEST`.
    let full = digest(&bytes);
    let folded = ((full >> 32) ^ full) as u32;
    (folded >> 2).max(1)
}

/// The bytes of an IPv6 address, or of an IPv4 address that is mapped to one.
const fn ipv6_octets(address: &IpAddr) -> [u8; 16] {
    match address {
        IpAddr::V4(ipv4) => ipv4.to_ipv6_mapped().octets(),
        IpAddr::V6(ipv6) => ipv6.octets(),
    }
}
