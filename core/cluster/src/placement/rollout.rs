//! Follows the addresses that a reload adds, until all nodes have them.
//!
//! The first node that is reloaded serves them all, since no other offers them. Once the others do, they are placed
//! anew, as if all nodes had been reloaded at once. Every node follows this, because any may lead by then.

use standin_base::sorted::difference;
use standin_base::time::{Duration, Instant};
use standin_leases::lists::Addresses;

use super::new_addresses::{place_around_others, without_holders};
use super::rules::{Candidates, Goal, Rules};
use crate::api::config::Config;
use crate::transport::peers::{Peer, Peers};

/// A node's offers may arrive this much later than the digests of its file.
const OFFERS_DELAY: Duration = Duration::from_millis(300);
/// The time for the moves.
const PLACING: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Phase {
    #[default]
    Idle,
    /// Some node has not been reloaded yet.
    Waiting,
    Agreed {
        since: Instant,
    },
    Placing {
        since: Instant,
    },
}

/// The changes of this node's addresses that other nodes may not have made yet.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Rollout {
    configured: Addresses,
    added: Addresses,
    /// One that comes back before the other nodes have dropped it is not new.
    removed: Addresses,
    phase: Phase,
}

impl Rollout {
    pub(super) fn configure(&mut self, config: &Config) {
        self.configured = addresses_of(config);
    }

    /// A reload is about to activate this file.
    pub(super) fn reloading(&mut self, config: &Config) {
        let next = addresses_of(config);
        if next != self.configured {
            self.added.extend(
                difference(&next, &self.configured).filter(|one| !self.removed.contains(*one)).copied(),
            );
            self.added.retain(|address| next.contains(address));
            self.removed.extend(difference(&self.configured, &next).copied());
            self.phase = Phase::Waiting;
        }
    }

    /// Returns whether the phase has changed.
    pub(super) fn poll(&mut self, now: Instant, may_move: bool, config: &Config, peers: &Peers) -> bool {
        if !self.removed.is_empty() && may_move {
            self.removed.retain(|address| !self.configured.contains(address) && peers.can_take(*address));
        }
        let mut servers = peers.iter().filter(|(at, _)| !config.witnesses.contains(at));
        let next = match self.phase {
            _ if self.added.is_empty() => Phase::Idle,
            Phase::Placing { since } if now.since(since) >= PLACING => {
                self.added = Addresses::new();
                Phase::Idle
            }
            Phase::Placing { .. } => self.phase,
            _ if !may_move || servers.any(|(_, peer)| self.waits_for(peer, config)) => Phase::Waiting,
            Phase::Idle | Phase::Waiting => Phase::Agreed { since: now },
            Phase::Agreed { since } if now.since(since) >= OFFERS_DELAY => Phase::Placing { since: now },
            Phase::Agreed { .. } => self.phase,
        };
        core::mem::replace(&mut self.phase, next) != next
    }

    /// Whether only its file keeps a peer from offering the added addresses.
    fn waits_for(&self, peer: &Peer, config: &Config) -> bool {
        let has_same_addresses = peer.details.as_ref().is_some_and(|(details, _)| {
            let mut sections = config.sections.iter().filter(|(name, _)| name.starts_with("address"));
            details.addresses as usize == self.configured.len()
                && sections.all(|(name, digest)| details.sections.get(name) == Some(digest))
        });
        peer.up
            && peer.state.flags.is_empty()
            && !has_same_addresses
            && difference(&self.added, &peer.lists.offers).next().is_some()
    }

    /// Whether the added addresses are about to move, or are moving.
    pub(super) const fn is_agreed(&self) -> bool {
        matches!(self.phase, Phase::Agreed { .. } | Phase::Placing { .. })
    }

    /// Places all addresses. The added ones, and those that only other nodes' files have, displace no other.
    pub(super) fn place(&self, candidates: &Candidates, rules: &Rules<'_>) -> Goal {
        let all = candidates.offered.iter();
        let unknown = all.flat_map(|(_, report)| difference(&report.lists().offers, &self.configured));
        let new: Addresses = unknown.chain(&self.added).copied().collect();
        if new.is_empty() {
            rules.place(&rules.rank(candidates))
        } else if matches!(self.phase, Phase::Placing { .. }) {
            place_around_others(&new, &without_holders(&self.added, candidates), rules)
        } else {
            place_around_others(&new, candidates, rules)
        }
    }
}

fn addresses_of(config: &Config) -> Addresses {
    config.addresses.iter().map(|one| one.address).collect()
}
