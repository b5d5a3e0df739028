//! A holder that works gives an address up only to a node with which it exchanges heartbeats.
//!
//! A node that has just returned offers addresses before it has heard who holds them. Once it has, it may withdraw the offer for
//! its probation, and the holder would have stopped its service in vain. The holder also needs the connection to pass its clients on.

use alloc::collections::{BTreeMap, BTreeSet};
use core::net::IpAddr;

use standin_base::sorted::difference;
use standin_base::time::Instant;
use standin_leases::message::Report;
use standin_leases::{Leases, Member, Members};

/// The failbacks and other moves by choice that the last placement has postponed.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Handovers {
    /// Each holder with its successor.
    postponed: BTreeSet<(Member, Member)>,
}

impl Handovers {
    /// Leaves addresses with their holders in the `goal` until those are linked with their successors. `manual` moves do not wait.
    pub(super) fn postpone(
        &mut self,
        now: Instant,
        goal: &mut BTreeMap<IpAddr, Member>,
        reports: &[(Member, Report)],
        manual: &BTreeMap<IpAddr, Member>,
        leases: &Leases,
    ) {
        self.postponed.clear();
        for (holder, report) in reports.iter().filter(|(_, report)| works(report)) {
            for address in &report.lists().holds {
                let Some(successor) = goal.get_mut(address) else { continue };
                let is_by_choice = successor != holder && manual.get(address) != Some(successor);
                if is_by_choice && !are_linked(now, *holder, *successor, leases) {
                    self.postponed.insert((*holder, *successor));
                    *successor = *holder;
                }
            }
        }
    }

    /// Whether a postponed move can begin.
    pub(super) fn is_due(&self, now: Instant, leases: &Leases) -> bool {
        self.postponed.iter().any(|(holder, successor)| are_linked(now, *holder, *successor, leases))
    }
}

/// Whether a node offers all that it holds, and none of its addresses' checks is down.
fn works(report: &Report) -> bool {
    let lists = report.lists();
    let offers_all = difference(&lists.holds, &lists.offers).next().is_none();
    report.leased && offers_all && lists.checks.values().all(|is_up| *is_up)
}

/// Whether each of two nodes grants the other's heartbeats.
fn are_linked(now: Instant, one: Member, other: Member, leases: &Leases) -> bool {
    let reaches = |from, to: Member| match leases.report_of(from) {
        Some(report) => report.reaches.contains(to) || to.0 >= Members::MAX,
        // Only this node has no stored report.
        None => leases.is_live(now, to),
    };
    reaches(one, other) && reaches(other, one)
}
