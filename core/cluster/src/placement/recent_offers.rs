//! The failback delay: the switch port of a node that has returned may not forward yet, or its cable may flap.
//!
//! An offer is *recent* until this node has seen it for `return-home-after` without a break. A recent offer counts as impaired
//! if another node holds and offers the address, or has an offer of it that is not recent.
//!
//! Every node follows the offers, because any may lead next. One that has been away knows only recent offers, and so leaves
//! all addresses where they are.
//!
//! An election therefore neither ends a wait nor restarts it. A daemon whose stall has ended its lease gets no failback until
//! its overdue checks have passed, even with `return-home-after = "0s"`.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::{SortedMap, difference};
use standin_base::time::{Duration, Instant};
use standin_leases::addresses::placement::Preference;
use standin_leases::lists::Addresses;
use standin_leases::message::Report;
use standin_leases::{Leases, Member};

/// Offers of a node that begin within this time of the first wait together. Otherwise the first address would move there to even
/// out the numbers, and away again when the next one fails back.
const TOGETHER: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct RecentOffers {
    nodes: SortedMap<Member, Offers>,
    /// None while this node is away.
    followed: Option<Inputs>,
    /// When the first of the recent offers began.
    oldest: Option<Instant>,
}

/// The offers are compared again when any of these changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Inputs {
    revision: u64,
    incarnation: u64,
    /// Only on the leader does the revision follow a peer's silence.
    live_peers: usize,
}

/// The offers of one incarnation of a node.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Offers {
    incarnation: u64,
    all: Addresses,
    /// Those that are recent, by when they began.
    recent: Vec<(Instant, Addresses)>,
    /// When the first of those began that a new offer would wait with.
    batch_began: Instant,
}

impl Offers {
    fn update(&mut self, now: Instant, offers: &Addresses) {
        let mut new: Addresses = difference(offers, &self.all).copied().collect();
        if !new.is_empty() {
            match self
                .recent
                .pop_if(|(since, _)| *since >= self.batch_began && now.since(self.batch_began) < TOGETHER)
            {
                Some((_, earlier)) => new.merge(&earlier),
                None => self.batch_began = now,
            }
            self.recent.push((now, new));
        }
        self.recent.iter_mut().for_each(|(_, some)| some.retain(|address| offers.contains(address)));
        self.recent.retain(|(_, some)| !some.is_empty());
        self.all = offers.clone();
    }
}

/// Addresses that a node does not get yet.
pub(super) struct Wait {
    pub(super) node: Member,
    pub(super) addresses: Addresses,
    /// When their offers began.
    pub(super) since: Instant,
    /// All offers of the node began then.
    pub(super) is_whole_node: bool,
}

impl RecentOffers {
    /// Follows the offers. Returns whether one has just stopped being recent.
    #[inline]
    pub(super) fn poll(&mut self, now: Instant, delay: Duration, leases: &Leases, me: Member) -> bool {
        let live_peers = leases.others().filter(|other| leases.is_live(now, *other)).count();
        // A node of a pair keeps its lease while it is the one that is cut off.
        let is_present = leases.lease_end().is_some() && (leases.partner().is_none() || live_peers > 0);
        let inputs =
            Inputs { revision: leases.offers_changed(), incarnation: leases.incarnation(), live_peers };
        if !is_present {
            *self = Self::default();
        } else if self.followed != Some(inputs) {
            if self.followed.replace(inputs).is_some_and(|before| before.incarnation != inputs.incarnation) {
                self.nodes.clear();
            }
            self.follow(now, leases, me);
        }
        if self.oldest.is_none_or(|since| now.since(since) < delay) {
            return false;
        }
        self.nodes.values_mut().for_each(|it| it.recent.retain(|(since, _)| now.since(*since) < delay));
        self.oldest = self.nodes.values().filter_map(|it| Some(it.recent.first()?.0)).min();
        true
    }

    #[inline(never)]
    fn follow(&mut self, now: Instant, leases: &Leases, me: Member) {
        let mut before = core::mem::take(&mut self.nodes);
        let own = leases.lists();
        let live = leases.others().filter(|other| leases.is_live(now, *other));
        let reports = live.filter_map(|other| Some((other, leases.report_of(other).filter(|it| it.leased)?)));
        let others = reports.map(|(other, report)| (other, report.incarnation, &report.lists().offers));
        for (member, incarnation, offers) in others.chain([(me, leases.incarnation(), &own.offers)]) {
            let mut known =
                before.remove(&member).filter(|it| it.incarnation == incarnation).unwrap_or_default();
            if known.all != *offers {
                known.update(now, offers);
                self.oldest.get_or_insert(now);
            }
            self.nodes.insert(member, Offers { incarnation, ..known });
        }
    }

    /// Lowers the offers that have to wait.
    pub(super) fn hold_back(&self, preferences: &[Preference], reports: &mut [(Member, Report)]) {
        let waits = self.waits(preferences, reports);
        for (member, report) in reports {
            let own = waits.iter().filter(|wait| wait.node == *member);
            let waiting: Addresses = own.flat_map(|wait| &wait.addresses).copied().collect();
            if !waiting.is_empty() {
                report.impair_offers(|_, address| waiting.contains(&address));
            }
        }
    }

    /// The offers that have to wait. A node keeps what it holds, and gets what an operator moves there.
    pub(super) fn waits(&self, preferences: &[Preference], reports: &[(Member, Report)]) -> Vec<Wait> {
        let mut waits = Vec::new();
        if self.oldest.is_none() {
            return waits;
        }
        let covered = self.covered(preferences, reports);
        for (node, report) in reports {
            let Some(offers) = self.nodes.get(node) else { continue };
            let lists = report.lists();
            for (since, recent) in &offers.recent {
                let mut addresses = recent.clone();
                addresses.retain(|one| {
                    covered.contains(one) && !lists.holds.contains(one) && !lists.wants.contains(one)
                });
                if !addresses.is_empty() {
                    let is_whole_node = recent.len() == offers.all.len();
                    waits.push(Wait { node: *node, addresses, since: *since, is_whole_node });
                }
            }
        }
        waits
    }

    /// The addresses that some node can serve without waiting. It must be able to serve their whole group, or a failover would
    /// split that.
    fn covered(&self, preferences: &[Preference], reports: &[(Member, Report)]) -> Addresses {
        let leased = || reports.iter().filter(|(_, report)| report.leased);
        let mut groups: BTreeMap<&str, Vec<IpAddr>> = BTreeMap::new();
        for Preference { address, group, .. } in preferences {
            if let Some(name) = group
                && leased().any(|(_, report)| report.lists().offers.contains(address))
            {
                groups.entry(name).or_default().push(*address);
            }
        }
        let mut covered = Addresses::new();
        for (member, report) in leased() {
            let Some(offers) = self.nodes.get(member) else { continue };
            let recent: Addresses = offers.recent.iter().flat_map(|(_, some)| some).copied().collect();
            let mut ready = report.lists().offers.clone();
            ready.retain(|one| !recent.contains(one) || report.lists().holds.contains(one));
            let incomplete = groups.values().filter(|group| !group.iter().all(|one| ready.contains(one)));
            let incomplete: Addresses = incomplete.flatten().copied().collect();
            ready.retain(|one| !incomplete.contains(one));
            covered.merge(&ready);
        }
        covered
    }
}
