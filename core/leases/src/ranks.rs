//! How well a host could serve each address.
//!
//! Heartbeats carry the ranks as five lists: `offers`, `failed`, `refused`, `cut_off` and `useless`. Apart from the codecs,
//! only this file writes them.

use alloc::vec::Vec;
use core::net::IpAddr;

use crate::lists::{Addresses, Lists};

/// A host's rank for an address, the lowest first. The leader chooses among the hosts with the highest.
// The aliases are for the recordings of releases up to 0.6.0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Rank {
    /// It does not offer the address.
    #[default]
    #[cfg_attr(feature = "serde", serde(alias = "No"))]
    None,
    /// It knows that it would serve nobody: it has no uplink, or the next attempt to add the address or to start its service
    /// is not due.
    Useless,
    /// Its port seems to be dead. It may serve all clients nonetheless, if only the gateway and its peers do not answer.
    CutOff,
    /// It may be cut off from some clients, or has lately failed to serve the address.
    Impaired,
    /// A `serve-last` check is down, or a failed service may be tried again.
    #[cfg_attr(feature = "serde", serde(alias = "ServesLast"))]
    LastResort,
    /// It is healthy, and passes the address's checks.
    #[cfg_attr(feature = "serde", serde(alias = "Working", alias = "Yes"))]
    Full,
}

impl Rank {
    /// Those that have a list, the highest first.
    const LISTED: [Self; 5] = [Self::Full, Self::LastResort, Self::Impaired, Self::CutOff, Self::Useless];

    /// Whether the host offers the address, but is impaired or worse.
    #[must_use]
    pub const fn is_impaired(self) -> bool {
        matches!(self, Self::Impaired | Self::CutOff | Self::Useless)
    }
}

impl Lists {
    /// Lists with these ranks, and nothing else.
    pub fn from_ranks(ranks: impl Iterator<Item = (IpAddr, Rank)>) -> Self {
        let mut by_rank = [const { Vec::new() }; 6];
        ranks.for_each(|(address, rank)| by_rank[rank as usize].push(address));
        let [_, useless, cut_off, refused, failed, offers] = by_rank.map(Addresses::from_iter);
        Self { offers, refused, useless, cut_off, failed, ..Self::default() }
    }

    /// The node's rank for an address.
    #[must_use]
    pub fn rank(&self, address: IpAddr) -> Rank {
        Rank::LISTED.into_iter().find(|rank| self.with_rank(*rank).contains(&address)).unwrap_or(Rank::None)
    }

    /// The addresses that the node offers with exactly this rank.
    #[must_use]
    pub fn with_rank(&self, rank: Rank) -> &Addresses {
        static UNLISTED: Addresses = Addresses::new();
        match rank {
            Rank::Full => &self.offers,
            Rank::LastResort => &self.failed,
            Rank::Impaired => &self.refused,
            Rank::CutOff => &self.cut_off,
            Rank::Useless => &self.useless,
            Rank::None => &UNLISTED,
        }
    }

    /// The addresses for which the node is impaired or worse.
    #[must_use]
    pub fn impaired(&self) -> Addresses {
        let mut all = self.refused.clone();
        all.merge(&self.cut_off);
        all.merge(&self.useless);
        all
    }

    /// Lowers `these` addresses to a rank, unless theirs is lower already.
    pub fn lower(&mut self, to: Rank, these: impl Fn(&Self, IpAddr) -> bool) {
        let higher = Rank::LISTED.into_iter().filter(|rank| *rank > to).flat_map(|rank| self.with_rank(rank));
        let lowered = higher.copied().filter(|address| these(self, *address)).collect();
        self.set_rank(to, &lowered);
    }

    /// Gives addresses a rank, whichever they had.
    pub fn set_rank(&mut self, to: Rank, addresses: &Addresses) {
        if addresses.is_empty() {
            return;
        }
        for (rank, list) in Rank::LISTED.into_iter().zip([
            &mut self.offers,
            &mut self.failed,
            &mut self.refused,
            &mut self.cut_off,
            &mut self.useless,
        ]) {
            if rank == to {
                list.merge(addresses);
            } else {
                list.retain(|address| !addresses.contains(address));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowering_raises_no_rank_and_spares_other_addresses() {
        let all = [Rank::None, Rank::Useless, Rank::CutOff, Rank::Impaired, Rank::LastResort, Rank::Full];
        let [chosen, other] = [1, 2].map(|last| IpAddr::from([192, 0, 2, last]));
        for before in all {
            for to in all {
                let mut lists = Lists::from_ranks([(chosen, before), (other, before)].into_iter());
                lists.lower(to, |_, address| address == chosen);
                assert_eq!(lists, Lists::from_ranks([(chosen, before.min(to)), (other, before)].into_iter()));
                assert_eq!(lists.rank(chosen), before.min(to));
            }
        }
    }
}
