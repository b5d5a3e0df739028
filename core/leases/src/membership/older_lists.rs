//! A stored list without a checksum, which may have lost its last lines.
//!
//! Releases before file format 4 wrote no checksum. A list that was cut has fewer voters, so its node could take itself
//! for a quorum while the real majority serves too.
//!
//! A node stores such a list again, with a checksum, unless it is *in doubt*: the configuration names nodes that the list
//! lacks. Then either the cluster is growing, or the file was cut, and only other nodes can tell. A node in doubt adopts
//! the whole list if one sends it. Until it knows, it does not serve on its own vote alone.
//!
//! The state is the flag `is_in_doubt`. `resume_older_list` may set it at the start. Each poll calls `poll_doubt`, which may
//! clear it, and any switch to another list clears it too. While `doubts_own_quorum` is true, the node takes no lease.

use core::net::IpAddr;

use standin_base::time::Instant;

use super::Membership;
use crate::node_list::NodeList;

impl Membership {
    /// Decides whether the list without a checksum, with which this node starts, is in doubt.
    pub(super) fn resume_older_list(&mut self) {
        // A cluster's identity has the digest of its first list, which serves as a checksum. `self.name` is this list's digest.
        let is_whole_first_list = self.list.identity.is_some_and(|identity| identity.first_list == self.name);
        let lacks_configured_node = self.unlisted_nodes().next().is_some();

        if lacks_configured_node && !is_whole_first_list {
            self.is_in_doubt = true;
        } else {
            self.trust_stored_list();
        }
    }

    /// Ends the doubt if another node has the same list, or if all unlisted nodes have sent lists and none was adopted.
    pub(super) fn poll_doubt(&mut self, now: Instant) {
        if !self.is_in_doubt {
            return;
        }

        let is_confirmed = self.configured.iter().any(|node| self.peer_with_same_list(now, *node).is_some());
        // The unlisted nodes get no heartbeats from this one, so `other_lists.rs` asks them for their lists.
        let all_have_answered = self.unlisted_nodes().all(|node| self.has_refused_list_of(node));
        if is_confirmed || all_have_answered {
            self.trust_stored_list();
        }
    }

    /// Takes the list for whole, and has it stored again with a checksum.
    const fn trust_stored_list(&mut self) {
        self.is_in_doubt = false;
        self.storage.invalidate();
    }

    /// Whether the list is in doubt, and makes this node a quorum by itself.
    pub(super) fn doubts_own_quorum(&self) -> bool {
        // A file that states the two-node rule was written for two voters, so it has lost none. An unstated pair has two
        // voters without that statement, and may be the remains of three.
        self.is_in_doubt && (self.list.voters().count() == 1 || self.is_pair_under_older_format())
    }

    /// Whether this node's list is what is left of `whole` after a cut: the same version, with only its first nodes.
    pub(super) fn own_list_is_cut_from(&self, whole: &NodeList) -> bool {
        let own_length = self.list.iter().count();
        self.is_in_doubt
            && whole.version == self.list.version
            && whole.iter().count() > own_length
            && whole.iter().take(own_length).eq(self.list.iter())
    }

    /// The configured nodes that the list lacks.
    fn unlisted_nodes(&self) -> impl Iterator<Item = IpAddr> {
        self.configured.iter().copied().filter(|node| self.list.find(*node).is_none())
    }
}
