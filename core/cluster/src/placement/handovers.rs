//! A holder that works gives an address up only to a node with which it exchanges heartbeats.
//!
//! A node that has just returned offers addresses before it has heard who holds them. Once it has, it may withdraw the offer for
//! its probation, and the holder would have stopped its service in vain. The holder also needs the connection to pass its clients on.

use alloc::collections::{BTreeMap, BTreeSet};
use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::addresses::placement::Preference;
use standin_leases::message::Report;
use standin_leases::{Leases, Member, Members};

use super::holdings::Holdings;
use super::rules::{Goal, Rules};

/// The failbacks and other moves by choice that the last placement has postponed.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Handovers {
    /// Each holder with its successor.
    postponed: BTreeSet<(Member, Member)>,
}

impl Handovers {
    /// Leaves addresses with their holders in the `goal` until those are linked with their successors.
    pub(super) fn postpone(&mut self, now: Instant, goal: &mut Goal, it: &Inputs<'_>) {
        let mut waiting = BTreeMap::new();
        for (holder, report) in &it.holdings.reports {
            for address in &report.lists().holds {
                let Some(&successor) = goal.get(address).filter(|successor| *successor != holder) else {
                    continue;
                };
                if !are_linked(now, *holder, successor, it.leases)
                    && it.is_by_choice(*address, report, successor)
                {
                    waiting.insert(*address, *holder);
                }
            }
        }
        self.postponed.clear();
        if waiting.is_empty() {
            return;
        }

        // A group waits as a whole, or not at all.
        let goes_ahead =
            |one: &&Preference| goal.contains_key(&one.address) && !waiting.contains_key(&one.address);
        let moving: BTreeSet<_> =
            it.rules.preferences.iter().filter(goes_ahead).filter_map(|one| one.group.as_ref()).collect();
        for one in it.rules.preferences {
            if one.group.as_ref().is_some_and(|group| moving.contains(group)) {
                waiting.remove(&one.address);
            }
        }
        for (address, holder) in waiting {
            self.postponed.extend(goal.insert(address, holder).map(|successor| (holder, successor)));
        }
    }

    /// Whether a postponed move can begin.
    pub(super) fn is_due(&self, now: Instant, leases: &Leases) -> bool {
        self.postponed.iter().any(|(holder, successor)| are_linked(now, *holder, *successor, leases))
    }
}

/// What decides whether a move may wait.
pub(super) struct Inputs<'a> {
    pub(super) holdings: &'a Holdings,
    pub(super) rules: &'a Rules<'a>,
    pub(super) leases: &'a Leases,
}

impl Inputs<'_> {
    /// Whether neither an operator nor a fault of the `holder` is the reason for a move.
    fn is_by_choice(&self, address: IpAddr, holder: &Report, successor: Member) -> bool {
        let Some((_, next)) = self.holdings.reports.iter().find(|(member, _)| *member == successor) else {
            return false;
        };
        let checks = self.rules.criteria.group_of(address);
        let weighs_less =
            checks.is_some_and(|it| it.has_fallen(&next.lists().checks, &holder.lists().checks));
        let works = holder.leased && holder.lists().offers.contains(&address) && !weighs_less;
        works && self.holdings.manual.get(&address) != Some(&successor)
    }
}

/// Whether each of two nodes grants the other's heartbeats. The successor must also have reported in this leader's term.
fn are_linked(now: Instant, holder: Member, successor: Member, leases: &Leases) -> bool {
    let reaches = |from, to: Member| match leases.report_of(from) {
        Some(report) => report.reaches.contains(to) || to.0 >= Members::MAX,
        // Only this node has no stored report.
        None => leases.is_live(now, to),
    };
    reaches(holder, successor) && reaches(successor, holder) && !leases.is_expired(successor)
}
