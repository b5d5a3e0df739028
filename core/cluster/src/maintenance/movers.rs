//! Who has moved the addresses that are pinned to this node.

use alloc::vec::Vec;
use core::net::IpAddr;

use crate::api::attribution::Attribution;
use crate::changes::Changed;
use crate::transport::orders::MoveOrder;

/// How many different users and reasons a node keeps. Its details carry them all, so the oldest is forgotten.
const KEPT: usize = 64;

/// The moves to this node that have an attribution, the oldest first.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Movers {
    orders: Vec<MoveOrder>,
}

impl Movers {
    /// These addresses are being moved here. Whoever has moved them before no longer counts.
    pub(crate) fn moved(&mut self, mut addresses: Vec<IpAddr>, by: Option<Attribution>) -> Changed {
        addresses.sort_unstable();
        let changed = self.retain(|address| addresses.binary_search(&address).is_err());
        let Some(by) = by else { return changed };

        for earlier in self.orders.extract_if(.., |order| order.by == by) {
            addresses.extend(earlier.addresses);
        }
        addresses.sort_unstable();

        if self.orders.len() >= KEPT {
            self.orders.remove(0);
        }
        self.orders.push(MoveOrder { addresses, by });
        Changed::STATE
    }

    /// Forgets who has moved the other addresses.
    pub(crate) fn retain(&mut self, is_kept: impl Fn(IpAddr) -> bool) -> Changed {
        let mut has_changed = false;
        for order in &mut self.orders {
            let before = order.addresses.len();
            order.addresses.retain(|address| is_kept(*address));
            has_changed |= order.addresses.len() != before;
        }

        self.orders.retain(|order| !order.addresses.is_empty());
        Changed::STATE.when(has_changed)
    }

    pub(super) fn orders(&self) -> &[MoveOrder] {
        &self.orders
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;
    use crate::testing::host;

    fn admin() -> Attribution {
        Attribution::new("admin", "")
    }

    #[test]
    fn the_moves_of_one_user_share_an_entry() {
        let mut movers = Movers::default();
        for number in [2, 1, 2] {
            _ = movers.moved([host(number)].into(), Some(admin()));
        }

        assert_eq!(movers.orders(), [MoveOrder { addresses: [host(1), host(2)].into(), by: admin() }]);
    }

    #[test]
    fn an_anonymous_move_is_not_put_down_to_the_last_user() {
        let mut movers = Movers::default();
        _ = movers.moved([host(1)].into(), Some(admin()));

        assert_eq!(movers.moved([host(1)].into(), None), Changed::STATE);
        assert_eq!(movers.orders(), []);
    }

    #[test]
    fn only_the_newest_reasons_are_kept() {
        let mut movers = Movers::default();
        for number in 0..=64 {
            _ = movers.moved([host(number)].into(), Some(Attribution::new("admin", &format!("{number}"))));
        }

        assert_eq!(movers.orders().len(), KEPT);
        assert_eq!(movers.orders()[0].addresses, [host(1)]);
    }
}
