//! A move to the node that has the address is done at once, but the leader may already have ordered that node to release it.
//!
//! A release normally ends the pin. This one must not, because the leader has decided before it knew of the move. With the pin,
//! the leader returns the address.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::Leases;
use standin_leases::lists::Addresses;

/// For how long after a move its pin can outlast a release.
const CROSSING_MAX: Duration = Duration::from_millis(500);

/// The recent moves of addresses that this node had already.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct CrossedMoves {
    last_heartbeat: u64,
    moves: BTreeMap<IpAddr, Move>,
}

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Move {
    at: Instant,
    /// The number of the last heartbeat that lacks its pin.
    heartbeat_before: u64,
    is_crossed: bool,
}

impl CrossedMoves {
    pub(crate) const fn heartbeat_sent(&mut self, number: u64) {
        self.last_heartbeat = number;
    }

    /// An operator has moved these addresses to this node, which is about to pin them.
    pub(crate) fn moved_here(&mut self, now: Instant, moved: impl Iterator<Item = IpAddr>, leases: &Leases) {
        self.moves.retain(|_, earlier| now.since(earlier.at) < CROSSING_MAX);

        for address in moved {
            if leases.serves(address) {
                let new = Move { at: now, heartbeat_before: self.last_heartbeat, is_crossed: false };
                self.moves.insert(address, new);
            } else {
                self.moves.remove(&address);
            }
        }
    }

    /// The leader has assigned these addresses to this node, knowing its heartbeats up to `granted_heartbeat`.
    pub(crate) fn assignment_received(&mut self, granted_heartbeat: u64, assigned: &Addresses) {
        for (address, recent) in &mut self.moves {
            recent.is_crossed |= granted_heartbeat <= recent.heartbeat_before && !assigned.contains(address);
        }
    }

    /// Whether the pin of an address outlasts its release.
    pub(crate) fn keeps_pin(&self, now: Instant, address: IpAddr, leases: &Leases) -> bool {
        let Some(recent) = self.moves.get(&address) else { return false };

        recent.is_crossed && now.since(recent.at) < CROSSING_MAX && leases.lease_end().is_some()
    }

    /// Operators have moved these addresses to another node. Returns those whose pins here have outlasted a release.
    pub(crate) fn moved_elsewhere(&mut self, moved: &Addresses, leases: &Leases) -> Vec<IpAddr> {
        let replaced = self.moves.extract_if(.., |address, _| moved.contains(address));
        let kept = replaced.filter(|(address, recent)| recent.is_crossed && !leases.serves(*address));
        kept.map(|(address, _)| address).collect()
    }
}
