//! Which addresses a node of a pair may take from a silent partner, although their beacons have never passed.
//!
//! It may take those that it has held last, and all once the partner has died or stopped. So that never both nodes may take
//! an address, a node forgets having held it whenever its partner gets that right:
//!
//! - **The partner asks for consent.** This node sees that in the heartbeat that it echoes.
//! - **This node stops.** Its partner heeds that only with a fresh echo, so a node that does not hear its partner forgets nothing.
//! - **Its daemon dies.** The guard deletes the stored addresses if it sends a death notice. A node that does not hear its
//!   partner leaves the guard no notice, so that its next daemon can serve again.

use alloc::collections::BTreeSet;
use core::net::IpAddr;

use standin_leases::Leases;

use crate::api::host::Job;
use crate::context::Context;
use crate::transport::peers::Peer;

/// What this node knows of its partner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Contact {
    #[default]
    Silent,
    Heard,
    /// It has died, or has announced its stop while it heard this node. Its next daemon takes nothing without consent.
    HasLeft,
}

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct LastHeld {
    /// The addresses that this node has acquired since its partner last asked for them.
    addresses: BTreeSet<IpAddr>,
    contact: Contact,
    /// The partner may take everything, because it may have heard of this node's stop.
    is_forfeited: bool,
    /// What the next daemon would start with.
    stored: BTreeSet<IpAddr>,
}

impl LastHeld {
    pub(super) fn new(stored: &BTreeSet<IpAddr>) -> Self {
        Self { addresses: stored.clone(), stored: stored.clone(), ..Self::default() }
    }

    /// Follows the partner's state, and this node's stop. Returns whether that has changed anything.
    pub(super) fn follow_partner(&mut self, peer: &Peer, is_echoed: bool, is_stopping: bool) -> bool {
        let before = (self.contact, self.is_forfeited);

        let has_stopped = peer.has_stopped() && (is_echoed || self.contact == Contact::HasLeft);
        self.contact = if peer.is_dead() || has_stopped {
            Contact::HasLeft
        } else if peer.up {
            Contact::Heard
        } else {
            Contact::Silent
        };
        // A partner that stops too takes nothing any more.
        if is_stopping && peer.up {
            self.is_forfeited = !peer.has_stopped() && !peer.is_dead();
        }

        before != (self.contact, self.is_forfeited)
    }

    /// Follows which of the two nodes has a group.
    pub(super) fn follow_group(&mut self, group: &[IpAddr], peer: &Peer, leases: &Leases) {
        let is_wanted_there = group.iter().any(|address| peer.lists.holds.contains(address));
        for address in group {
            if leases.is_admitted(*address) {
                self.addresses.insert(*address);
            } else if is_wanted_there {
                self.addresses.remove(address);
            }
        }
    }

    /// Forgets the addresses that are no longer followed, since they can move unseen.
    pub(super) fn retain(&mut self, is_followed: impl Fn(&IpAddr) -> bool) {
        self.addresses.retain(is_followed);
    }

    /// Stores the addresses for the next daemon, if they have changed.
    pub(super) fn store(&mut self, cx: &mut Context<'_>) {
        let wanted = if self.is_forfeited { &BTreeSet::new() } else { &self.addresses };
        if *wanted != self.stored {
            self.stored.clone_from(wanted);
            cx.run(Job::StoreLastHeld(self.stored.clone()));
        }
    }

    pub(super) fn may_take(&self, group: &[IpAddr]) -> bool {
        self.contact == Contact::HasLeft || group.iter().any(|address| self.addresses.contains(address))
    }

    pub(super) fn withholds_death_notice(&self) -> bool {
        self.contact != Contact::Heard && !self.stored.is_empty()
    }
}
