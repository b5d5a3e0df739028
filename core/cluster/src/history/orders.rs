//! Who has ordered a move, by what the nodes have reported in their details.
//!
//! A node sends its details before the heartbeat that starts a move, and the move is recorded only once it has settled. By
//! then the drain or the pin may be over, so each node's former reports are kept too.

use alloc::collections::{BTreeMap, VecDeque};
use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::addresses::history::Move;
use standin_leases::addresses::reason::{Obstacle, Reason};

use super::Moves;
use crate::api::attribution::Attribution;
use crate::transport::orders::Orders;

/// How many reports are kept of each node.
const KEPT: usize = 16;

/// The last reports of each node that has ever named a user, the oldest first.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct ReportedOrders {
    by_node: BTreeMap<IpAddr, VecDeque<Report>>,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Report {
    orders: Orders,
    /// When the next one has replaced it.
    replaced: Option<Instant>,
}

impl Moves {
    /// Takes in the details of a node, which may be this one.
    pub(crate) fn orders_reported(&mut self, now: Instant, node: IpAddr, orders: &Orders) {
        self.orders.note(now, node, orders);
    }

    /// Who has ordered a move, or the drain that has caused it.
    pub(super) fn attribution_of(&self, one: &Move) -> Option<Attribution> {
        let by = if let Reason::Ineligible(holder, Obstacle::Drained { .. }) = one.reason {
            let (_, holder) = self.host(holder)?;
            self.orders.first_since(one.began, holder, |orders| orders.drain.as_ref())
        } else if one.reason == Reason::Manual {
            let (_, target) = self.host(one.to?)?;
            let mover = |since| self.orders.first_since(since, target, |orders| orders.mover_of(one.address));
            // The report that the pin has ended may overtake the heartbeat that shows the arrival.
            mover(one.began + one.downtime).or_else(|| mover(one.began))
        } else {
            None
        };
        by.cloned()
    }
}

impl ReportedOrders {
    fn note(&mut self, now: Instant, node: IpAddr, orders: &Orders) {
        let names_nobody = orders.drain.is_none() && orders.moves.is_empty();
        if names_nobody && !self.by_node.contains_key(&node) {
            return;
        }

        let reports = self.by_node.entry(node).or_default();
        if let Some(last) = reports.back_mut() {
            if last.orders == *orders {
                return;
            }
            last.replaced = Some(now);
        }

        if reports.len() >= KEPT {
            reports.pop_front();
        }
        reports.push_back(Report { orders: orders.clone(), replaced: None });
    }

    /// The first attribution that `select` finds in what a node has reported for the time `since`, or later.
    fn first_since<'a>(
        &'a self,
        since: Instant,
        node: IpAddr,
        select: impl Fn(&'a Orders) -> Option<&'a Attribution>,
    ) -> Option<&'a Attribution> {
        let reports = self.by_node.get(&node)?.iter();
        reports
            .filter(|report| report.replaced.is_none_or(|replaced| replaced >= since))
            .find_map(|report| select(&report.orders))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{host, second};

    #[test]
    fn a_move_belongs_to_the_drain_of_its_time() {
        let mut reported = ReportedOrders::default();
        for (seconds, user) in [(1, Some("ann")), (3, None), (5, Some("bob")), (7, None)] {
            let drain = user.map(|user| Attribution::new(user, ""));
            reported.note(second(seconds), host(1), &Orders { drain, ..Orders::default() });
        }
        let drainer =
            |seconds| reported.first_since(second(seconds), host(1), |orders| orders.drain.as_ref());

        assert_eq!(drainer(2), Some(&Attribution::new("ann", "")));
        assert_eq!(drainer(4), Some(&Attribution::new("bob", "")), "its details were late");
        assert_eq!(drainer(8), None);
    }
}
