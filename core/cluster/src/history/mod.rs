//! The history of moves. `holders` finds out who serves each address, `outages` what a move meant for the clients, and
//! `records` logs and stores the result, in the `line_order`.
//! `recent` keeps what the status shows of it. `service_gaps` adds the times
//! in which a holder had no service, and `absence` those before this daemon's start. `groups` explains why a group has moved,
//! and `orders` who has ordered a move. `tenures` finds the serial numbers by which the nodes match their entries.

mod absence;
mod groups;
mod holders;
mod line_order;
mod orders;
mod outages;
mod recent;
mod records;
mod service_gaps;
mod tenures;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use core::net::IpAddr;

use standin_base::address_map::AddressMap;
use standin_base::sorted::{SortedMap, SortedSet};
use standin_base::time::{Duration, Instant};
use standin_leases::Member;
use standin_leases::addresses::history::{History, Move, MoveStage};
use standin_leases::addresses::reason::{Obstacle, Reason};
use standin_leases::lists::{CheckResults, Lists};
use standin_leases::node_list::NodeList;

use self::absence::Absence;
use self::groups::Groups;
use self::orders::ReportedOrders;
use self::outages::Outages;
use self::recent::Recent;
use self::service_gaps::ServiceGaps;
use self::tenures::Tenures;
use crate::api::cause::{Cause, CauseNode, UnixMicros};
use crate::api::config::Config;
use crate::api::host::Job;
use crate::api::startup::Startup;
use crate::context::Context;
use crate::host_facts::HostFacts;
use crate::settings::Settings;

/// The history numbers the hosts that have left the cluster from here, since others may get their numbers.
const DEPARTED: u32 = 1 << 31;

/// The history of moves, and the operators' part in it.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Moves {
    history: History,
    /// The hosts that the history names: the number that each last had, and its address.
    hosts: SortedMap<Member, (u32, IpAddr)>,
    outages: Outages,
    #[cfg_attr(feature = "serde", serde(default))]
    recent: Recent,
    #[cfg_attr(feature = "serde", serde(default))]
    service_gaps: ServiceGaps,
    #[cfg_attr(feature = "serde", serde(default))]
    absence: Absence,
    #[cfg_attr(feature = "serde", serde(default))]
    groups: Groups,
    #[cfg_attr(feature = "serde", serde(default))]
    tenures: Tenures,
    #[cfg_attr(feature = "serde", serde(default))]
    orders: ReportedOrders,
    /// Why each holder has last ceased to offer an address, and when. The fault may be over by the time of the release.
    #[cfg_attr(feature = "serde", serde(default))]
    withdrawals: BTreeMap<IpAddr, (Member, Obstacle, Instant)>,
    /// Where an operator last moved each address, and when this node learnt of it.
    manual: BTreeMap<IpAddr, (Member, Instant)>,
    /// The last holder of each address, and until when others' claims may predate that.
    arrivals: AddressMap<(Member, Instant)>,
    /// The addresses that a peer claims which may no longer run, or whose report may be outdated.
    unconfirmed: BTreeSet<IpAddr>,
    /// For those: the peer, and since when it claims the address.
    doubted: BTreeMap<IpAddr, (Member, Instant)>,
    /// The peers that claimed an address in their first report, although another node was last seen with it.
    contested: BTreeSet<(IpAddr, Member)>,
}

impl Moves {
    pub(crate) fn resume(startup: &Startup) -> Self {
        // An address that a reload adds again later has not moved during this daemon's absence.
        let configured: BTreeSet<IpAddr> = startup.config.addresses.iter().map(|one| one.address).collect();
        let mut holders = startup.last_holders.clone();
        holders.retain(|address, _| configured.contains(address));
        let mut absence = Absence::new(startup);
        absence.keep_only(&configured);
        let hosts: SortedSet<(u32, IpAddr)> = holders.values().flatten().copied().collect();
        let hosts: SortedMap<_, _> = (DEPARTED..).map(Member).zip(hosts).collect();
        let member = |host| hosts.iter().find(|(_, known)| **known == host).map(|(member, _)| *member);
        let holders = holders.iter().map(|(address, holder)| (*address, holder.and_then(member))).collect();
        let groups = Groups::new(&startup.config);
        Self { history: History::resume(holders), hosts, absence, groups, ..Self::default() }
    }

    /// The daemon is about to exit: has the host store until when it knows all addresses to have been served.
    pub(crate) fn store_served_until(&self, cx: &mut Context<'_>, host: &HostFacts) {
        let doubts = self.history.unserved_since().into_iter().chain(self.outages.without_quorum_since());
        let own = host.unix_micros(doubts.min().unwrap_or(cx.now));
        if let Some(until) = self.absence.still_unseen().unwrap_or(Some(own)) {
            cx.run(Job::StoreServedUntil(until));
        }
    }

    /// Follows the hosts to their numbers in a new list.
    pub(crate) fn renumber(&mut self, list: &NodeList) {
        let listed = list.iter().map(|(member, entry)| (member, (member.0, entry.address)));
        let mut numbers = SortedMap::new();
        for (unused, (before, host)) in
            (DEPARTED..).zip(core::mem::replace(&mut self.hosts, listed.collect()))
        {
            let member = list.find(host.1).unwrap_or(Member(unused));
            self.hosts.entry(member).or_insert(host);
            numbers.insert(before, member);
        }
        let new = |member: Member| numbers.get(&member).copied().unwrap_or(member);
        self.history.renumber(new);
        self.groups.invalidate();
        self.withdrawals.clear();
        for (member, _) in self.manual.values_mut().chain(self.arrivals.values_mut()) {
            *member = new(*member);
        }
        let contested = self.contested.iter().map(|(address, peer)| (*address, new(*peer)));
        self.contested = contested.filter(|(_, peer)| peer.0 < DEPARTED).collect();
    }

    /// The number and the address of a host that the history names.
    pub(crate) fn host(&self, member: Member) -> Option<(u32, IpAddr)> {
        self.hosts.get(&member).copied()
    }

    pub(crate) const fn recent(&self) -> &Recent {
        &self.recent
    }

    pub(crate) fn node_eligible(&mut self, now: Instant, node: Member) {
        self.history.node_eligible(now, node);
    }

    /// A node on which a check of an address has come up may have become eligible for that.
    pub(crate) fn checks_changed(
        &mut self,
        now: Instant,
        node: Member,
        before: &CheckResults,
        after: &CheckResults,
    ) {
        if after.iter().any(|(check, up)| *up && before.get(check) == Some(&false)) {
            self.node_eligible(now, node);
        }
    }

    pub(crate) fn reloaded(&mut self, now: Instant, config: &Config) {
        self.history.reloaded(now);
        self.recent.reloaded = Some(now);
        let addresses = config.addresses.iter().map(|one| one.address).collect();
        self.groups = Groups::new(config);
        self.withdrawals.clear();
        self.absence.keep_only(&addresses);
        self.outages.keep_only(&addresses);
        self.recent.keep_only(&addresses);
        self.service_gaps.keep_only(&addresses);
        self.tenures.keep_only(&addresses);
    }

    pub(crate) fn manual_move(&mut self, now: Instant, address: IpAddr, to: Member) {
        self.manual.insert(address, (to, now));
    }

    /// A node has restored an address, or moved it `from` one of its interfaces `to` another.
    pub(crate) fn repaired(
        &mut self,
        now: Instant,
        (node, address): (Member, IpAddr),
        (from, to): (String, String),
        downtime: Duration,
    ) {
        let began = Instant(now.0.saturating_sub(downtime.0));
        self.history.push(Move {
            began,
            address,
            from: Some(node),
            to: Some(node),
            downtime,
            reason: repair(from, to),
            culprit: None,
            stage: MoveStage::Final,
        });
    }

    /// Notes the manual moves and the recovered checks in a peer's new lists.
    pub(crate) fn peer_reported(&mut self, now: Instant, peer: Member, before: &Lists, after: &Lists) {
        for address in after.wants.iter().filter(|address| !before.wants.contains(*address)) {
            self.manual_move(now, *address, peer);
        }
        self.checks_changed(now, peer, &before.checks, &after.checks);
        if before.offers != after.offers {
            self.groups.invalidate();
        }
    }

    /// A reason in words, as hooks get it.
    pub(crate) fn describe(&self, reason: &Reason, settings: &Settings, host: &HostFacts) -> String {
        self.resolve(reason, settings, host).describe(settings.reader())
    }

    /// A reason in terms that do not depend on this node's list and clock.
    fn resolve(&self, reason: &Reason, settings: &Settings, host: &HostFacts) -> Cause {
        // Only milliseconds are shown, and causes that read the same must be equal, since they share a log line.
        let time = |at| UnixMicros(host.unix_micros(at).div_euclid(1_000).saturating_mul(1_000));
        reason.clone().resolve(|member| self.node(member, settings), time).into()
    }

    fn node(&self, member: Member, settings: &Settings) -> CauseNode {
        match self.host(member) {
            Some((_, address)) => node_at(address, settings),
            None => CauseNode::Unlisted { number: member.0 },
        }
    }
}

fn node_at(address: IpAddr, settings: &Settings) -> CauseNode {
    CauseNode::Host { address, name: settings.config.names.get(&address).map(|name| name.as_str().into()) }
}

pub(crate) fn repair(from: String, to: String) -> Reason {
    if from == to { Reason::Restored { interface: to } } else { Reason::OtherInterface { from, to } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contested_claims_of_a_removed_node_are_forgotten() {
        let host = |number| IpAddr::from([10, 0, 0, number]);
        let address = IpAddr::from([192, 0, 2, 1]);
        let mut moves = Moves::default();
        moves.renumber(&NodeList::from_config(&[host(1), host(2), host(3)]));
        moves.contested = [(address, Member(1)), (address, Member(2))].into();
        moves.renumber(&NodeList::from_config(&[host(1), host(3)]));
        assert_eq!(moves.contested, [(address, Member(1))].into());
    }
}
