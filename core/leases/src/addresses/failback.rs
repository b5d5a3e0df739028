//! When a node that has returned may take addresses from others.
//!
//! While a cluster starts, each node that arrives gets its share at once. Afterwards a node must be eligible for a
//! configured delay first: its switch port may not forward yet, or its cable may flap.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::{SortedMap, SortedSet};
use standin_base::time::{Duration, Instant};

use crate::Member;
use crate::message::{Addresses, Report};

/// The longest that a cluster counts as starting.
const STARTUP_MAX: Duration = Duration::from_secs(120);
/// How long it counts as starting once all nodes have arrived.
const STARTUP_AFTER_ALL: Duration = Duration::from_secs(3);
/// A new leader has known no node for long: those that it finds eligible within this time count as stable.
const FOUND_AT_ONCE: Duration = Duration::from_secs(1);

/// Tracks the cluster's start-up, and on the leader since when each node has been eligible.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Failback {
    started: bool,
    startup_ends: Option<Instant>,
    /// For the addresses that are in none of the `sets`.
    eligible_since: SortedMap<Member, Instant>,
    sets: BTreeMap<String, Set>,
}

/// Addresses for which a node becomes eligible together, but apart from the others.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Set {
    addresses: Addresses,
    eligible_since: SortedMap<Member, Instant>,
}

/// Why a node gets no failback yet.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Wait {
    /// It has only just become eligible.
    Returned,
    /// The same, for the set of addresses with this name alone.
    ForSet(String),
}

/// A node that waits, why, and until when.
pub type Waiting = (Member, Wait, Instant);

impl Failback {
    /// Whether the start-up is over: from then on addresses stay where they are, unless failback is configured.
    pub const fn has_started(&self) -> bool {
        self.started
    }

    /// Another node reports that the start-up is over.
    pub const fn set_started(&mut self) {
        self.started = true;
    }

    /// Called while this node has a lease. Every node tracks the start-up, because any may lead next.
    pub fn poll_startup(&mut self, now: Instant, all_arrived: bool) {
        let ends = self.startup_ends.get_or_insert(now + STARTUP_MAX);
        if all_arrived {
            *ends = (*ends).min(now + STARTUP_AFTER_ALL);
        }
        self.started |= now >= *ends;
    }

    /// This node does not lead, and so does not follow which nodes are eligible.
    #[inline]
    pub fn forget_nodes(&mut self) {
        // A follower gets here with every input.
        if !self.eligible_since.is_empty() {
            self.eligible_since.clear();
        }
        if !self.sets.is_empty() {
            self.sets.values_mut().for_each(|set| set.eligible_since.clear());
        }
    }

    /// Follows eligibility for each of these named sets of addresses by itself. A new set inherits the nodes' times.
    pub fn distinguish(&mut self, sets: BTreeMap<String, Addresses>) {
        let mut before = core::mem::take(&mut self.sets);
        for (name, addresses) in sets {
            let known = before.remove(&name).map(|set| set.eligible_since);
            let eligible_since = known.unwrap_or_else(|| self.eligible_since.clone());
            self.sets.insert(name, Set { addresses, eligible_since });
        }
    }

    /// How many nodes have been eligible for `delay`, summed over the sets. Placement is repeated when this changes.
    pub fn stable_nodes(&self, now: Instant, delay: Duration) -> usize {
        let all = self.sets.values().map(|set| &set.eligible_since).chain([&self.eligible_since]);
        all.flat_map(SortedMap::values).filter(|since| !self.started || now.since(**since) >= delay).count()
    }

    /// Turns the offers of nodes that are not stable yet into last resorts. Such a node keeps what it holds, and gets
    /// what an operator moves there. Returns those nodes.
    pub fn hold_back(
        &mut self,
        now: Instant,
        delay: Duration,
        reports: &mut [(Member, Report)],
    ) -> Vec<Waiting> {
        let delay = if self.started { delay } else { Duration::ZERO };
        let is_plain = |address: &IpAddr| self.sets.values().all(|set| !set.addresses.contains(address));
        let returned = hold_back((now, delay), &is_plain, &mut self.eligible_since, reports);
        let mut all: Vec<Waiting> =
            returned.iter().map(|(node, until)| (*node, Wait::Returned, *until)).collect();
        for (name, Set { addresses, eligible_since }) in &mut self.sets {
            let waiting =
                hold_back((now, delay), &|address| addresses.contains(address), eligible_since, reports);
            let others = waiting.into_iter().filter(|one| !returned.contains(one));
            all.extend(others.map(|(node, until)| (node, Wait::ForSet(name.clone()), until)));
        }
        all
    }
}

/// Holds back the offers of the addresses that are `meant`, and notes since when each node has offered any of those.
/// Returns the nodes that wait, and until when.
fn hold_back(
    (now, delay): (Instant, Duration),
    meant: &dyn Fn(&IpAddr) -> bool,
    eligible_since: &mut SortedMap<Member, Instant>,
    reports: &mut [(Member, Report)],
) -> Vec<(Member, Instant)> {
    let eligible = |(member, report): &(Member, Report)| {
        let since = eligible_since.get(member).copied().unwrap_or(now);
        (report.leased && report.lists().offers.iter().any(meant)).then_some((*member, since))
    };
    *eligible_since = reports.iter().filter_map(eligible).collect();
    let first = eligible_since.values().min().map_or(now, |first| *first + FOUND_AT_ONCE);
    let stable = eligible_since.iter().filter(|(_, since)| now.since(**since) >= delay || **since <= first);
    let stable: SortedSet<Member> = stable.map(|(member, _)| *member).collect();
    if stable.len() == eligible_since.len() {
        return Vec::new();
    }
    let offered = reports.iter().filter(|(member, _)| stable.contains(member));
    let offered: Addresses =
        offered.flat_map(|(_, report)| report.lists().offers.iter().copied()).filter(meant).collect();
    for (_, report) in reports.iter_mut().filter(|(member, _)| !stable.contains(member)) {
        report.impair_offers(|lists, address| {
            offered.contains(&address) && !lists.holds.contains(&address) && !lists.wants.contains(&address)
        });
    }
    let waiting = eligible_since.iter().filter(|(member, _)| !stable.contains(*member));
    waiting.map(|(member, since)| (*member, *since + delay)).collect()
}
