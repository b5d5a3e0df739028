//! A host's *rank* for an address: how well the host could serve it.
//!
//! Each node reports its ranks to the leader, which places an address on one of the hosts with the highest rank for it. Ranks only
//! choose the holder. A wrong rank can cost availability, but cannot put an address on two hosts.
//!
//! Heartbeats carry the ranks as five disjoint [`Lists`], which [`Lists::with_rank`] names. Apart from the codecs, only this file
//! writes those lists. Three of the fields are not named after their rank: `offers` is `Full`, `failed` is `LastResort`, and
//! `refused` is `Impaired`.
//!
//! The caller determines this host's ranks, and passes them to `Leases::offer`. The leader's placement reads and lowers the ranks
//! in the nodes' reports.

use alloc::vec::Vec;
use core::net::IpAddr;

use crate::lists::{Addresses, Lists};

/// A host's rank for an address, the lowest first. The leader chooses among the hosts with the highest.
// The aliases are for the recordings of releases up to 0.6.0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Rank {
    /// The host does not offer the address.
    #[default]
    #[cfg_attr(feature = "serde", serde(alias = "No"))]
    None,
    /// The host knows that it would serve nobody: it has no uplink, or the next attempt to add the address or to start its service
    /// is not due.
    Useless,
    /// The host's port seems to be dead, because neither the gateway nor its peers answer. It may serve all clients nonetheless.
    CutOff,
    /// The host may be cut off from some clients, or has lately failed to serve the address.
    Impaired,
    /// A `serve-last` check is down, or a failed service may be tried again.
    #[cfg_attr(feature = "serde", serde(alias = "ServesLast"))]
    LastResort,
    /// The host is healthy, and passes the address's checks.
    #[cfg_attr(feature = "serde", serde(alias = "Working", alias = "Yes"))]
    Full,
}

impl Rank {
    /// The ranks that have a list, the highest first. A new one also needs a field in [`Lists`], a place in their encoding, and
    /// an entry in `from_ranks` and `set_rank`.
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
        // There is one list for each rank, and `Full` is the last.
        let mut by_rank = [const { Vec::new() }; Rank::Full as usize + 1];
        for (address, rank) in ranks {
            by_rank[rank as usize].push(address);
        }

        // The lists are in the order in which `Rank` declares its variants.
        let [_not_offered, useless, cut_off, refused, failed, offers] = by_rank.map(Addresses::from_iter);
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

    /// Lowers the selected addresses to `new_rank`, unless their rank is lower already.
    pub fn lower(&mut self, new_rank: Rank, is_selected: impl Fn(&Self, IpAddr) -> bool) {
        let higher_ranks = Rank::LISTED.into_iter().filter(|rank| *rank > new_rank);
        let candidates = higher_ranks.flat_map(|rank| self.with_rank(rank));
        let lowered = candidates.copied().filter(|address| is_selected(self, *address)).collect();
        self.set_rank(new_rank, &lowered);
    }

    /// Gives these addresses `new_rank`, whichever rank they had.
    pub fn set_rank(&mut self, new_rank: Rank, addresses: &Addresses) {
        if addresses.is_empty() {
            return;
        }

        let lists = [
            (Rank::Full, &mut self.offers),
            (Rank::LastResort, &mut self.failed),
            (Rank::Impaired, &mut self.refused),
            (Rank::CutOff, &mut self.cut_off),
            (Rank::Useless, &mut self.useless),
        ];
        for (rank, list) in lists {
            if rank == new_rank {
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
        let ranks = [Rank::None, Rank::Useless, Rank::CutOff, Rank::Impaired, Rank::LastResort, Rank::Full];
        let selected = IpAddr::from([192, 0, 2, 1]);
        let other = IpAddr::from([192, 0, 2, 2]);
        for old_rank in ranks {
            for new_rank in ranks {
                let mut lists = Lists::from_ranks([(selected, old_rank), (other, old_rank)].into_iter());

                lists.lower(new_rank, |_, address| address == selected);

                let expected = old_rank.min(new_rank);
                assert_eq!(lists, Lists::from_ranks([(selected, expected), (other, old_rank)].into_iter()));
                assert_eq!(lists.rank(selected), expected);
            }
        }
    }
}
