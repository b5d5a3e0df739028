//! Which addresses a node of a pair may take from a silent partner, although their beacons have never passed.
//!
//! On such a link silence does not show that the partner is down. A node may then take only the addresses that it has held
//! last, or all once the partner has died or stopped. At most one node may have that right for an address, so a node
//! forgets having held it whenever its partner gets the right:
//!
//! - **The partner asks for consent.** This node sees that in the heartbeat that it echoes.
//! - **This node stops.** Its partner heeds that only with a fresh echo, so a node that does not hear its partner forgets nothing.
//! - **Its daemon dies.** The guard deletes the stored addresses if it sends a death notice. A node that does not hear its
//!   partner leaves the guard no notice, so that its next daemon can serve again.
//!
//! A *pair* is a cluster of two voters. *Consent* is an *echo*: the partner's heartbeat states the number of a recent one of
//! this node. The *guard* is the process that outlives the daemon, and its *death notice* tells the peers that the daemon has
//! died. A *group* is a set of addresses that move together.
//!
//! `TrackRecord` (`track_record.rs`) owns this state. Its `withhold_unprotected` calls `follow_partner`, `follow_group`,
//! `may_take` and `store`, in that order. `Peer` is what the partner's heartbeats have shown: `up` while they arrive, and in
//! `lists.holds` the addresses that are assigned to it.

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
    /// No heartbeats arrive, so the partner may be serving.
    #[default]
    Silent,
    /// The partner's heartbeats arrive.
    Heard,
    /// The partner has died, or has announced its stop while it heard this node. Its next daemon takes nothing without consent.
    HasLeft,
}

/// The addresses that this node has held last, in memory and on disk.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct LastHeld {
    /// The addresses that this node has acquired since its partner last asked for them.
    addresses: BTreeSet<IpAddr>,
    contact: Contact,
    /// The partner may take everything, because it may have heard of this node's stop.
    is_forfeited: bool,
    /// The addresses on disk, with which the next daemon would start.
    stored: BTreeSet<IpAddr>,
}

impl LastHeld {
    /// Starts with the addresses that the previous daemon has `stored`.
    pub(super) fn new(stored: &BTreeSet<IpAddr>) -> Self {
        Self { addresses: stored.clone(), stored: stored.clone(), ..Self::default() }
    }

    /// Follows the partner's state, and this node's stop. Returns whether that has changed anything.
    ///
    /// `is_echoed`: the partner has echoed a recent heartbeat. `is_stopping`: this node's graceful shutdown has begun.
    pub(super) fn follow_partner(&mut self, peer: &Peer, is_echoed: bool, is_stopping: bool) -> bool {
        let old_contact = self.contact;
        let was_forfeited = self.is_forfeited;

        // A partner that does not hear this node keeps its addresses for its next daemon, so a stop counts only with an echo.
        let stop_counts = peer.has_stopped() && (is_echoed || self.contact == Contact::HasLeft);
        self.contact = if peer.is_dead() || stop_counts {
            Contact::HasLeft
        } else if peer.up {
            Contact::Heard
        } else {
            Contact::Silent
        };

        // A partner that hears of this node's stop may take everything, unless it has stopped or died itself.
        if is_stopping && peer.up {
            self.is_forfeited = !peer.has_stopped() && !peer.is_dead();
        }

        self.contact != old_contact || self.is_forfeited != was_forfeited
    }

    /// Follows which of the two nodes has held a group last.
    pub(super) fn follow_group(&mut self, group: &[IpAddr], peer: &Peer, leases: &Leases) {
        let is_assigned_to_partner = group.iter().any(|address| peer.lists.holds.contains(address));
        for address in group {
            // Admitted means that the pair rule has let this node acquire the address.
            if leases.is_admitted(*address) {
                self.addresses.insert(*address);
            } else if is_assigned_to_partner {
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
        let to_store = if self.is_forfeited { &BTreeSet::new() } else { &self.addresses };
        if *to_store != self.stored {
            self.stored.clone_from(to_store);
            cx.run(Job::StoreLastHeld(self.stored.clone()));
        }
    }

    /// Whether this node may acquire a group without the partner's consent.
    pub(super) fn may_take(&self, group: &[IpAddr]) -> bool {
        self.contact == Contact::HasLeft || group.iter().any(|address| self.addresses.contains(address))
    }

    /// Whether the guard must send no death notice, so that it keeps the stored addresses for the next daemon.
    pub(super) fn withholds_death_notice(&self) -> bool {
        self.contact != Contact::Heard && !self.stored.is_empty()
    }
}
