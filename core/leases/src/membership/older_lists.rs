//! A stored list without a checksum, which may have lost its last lines.
//!
//! A node stores such a list again, with a checksum, unless it is *in doubt*: the configuration names nodes that the list
//! lacks. Then either the cluster is growing, or the file was cut, and only other nodes can tell. A node in doubt adopts
//! the whole list if one sends it. Until it knows, it does not serve on its own vote alone.

use core::net::IpAddr;

use standin_base::time::Instant;

use super::Membership;
use crate::node_list::NodeList;

impl Membership {
    /// This node starts with a list that has no checksum.
    pub(super) fn resume_older_list(&mut self) {
        // The identity has the name of a cluster's first list, which serves as its checksum.
        let is_first = self.list.identity.is_some_and(|identity| identity.first_list == self.name);
        self.is_in_doubt = !is_first && self.unlisted().next().is_some();
        if !self.is_in_doubt {
            self.storage.invalidate();
        }
    }

    /// Ends the doubt if another node has the same list, or if all unlisted nodes have sent lists and none was adopted.
    pub(super) fn poll_doubt(&mut self, now: Instant) {
        if !self.is_in_doubt {
            return;
        }

        let has_same_list = |node: &IpAddr| self.peer(now, *node).is_some_and(|peer| peer.list == self.name);
        let have_all_answered = self.unlisted().all(|node| self.received.contains_key(&node));
        if have_all_answered || self.configured.iter().any(has_same_list) {
            self.is_in_doubt = false;
            self.storage.invalidate();
        }
    }

    /// Whether the list is in doubt, and makes this node a quorum by itself. A stated pair has lost no voter.
    pub(super) fn doubts_own_quorum(&self) -> bool {
        self.is_in_doubt && (self.list.voters().count() == 1 || self.is_unstated_pair())
    }

    /// Whether this node's list is what is left of `whole` after a cut.
    pub(super) fn is_cut_from(&self, whole: &NodeList) -> bool {
        let count = self.list.iter().count();
        self.is_in_doubt
            && whole.made == self.list.made
            && whole.iter().count() > count
            && whole.iter().take(count).eq(self.list.iter())
    }

    fn unlisted(&self) -> impl Iterator<Item = IpAddr> {
        self.configured.iter().copied().filter(|node| self.list.find(*node).is_none())
    }
}
