//! What follows when an address changes its holder: announcements, hooks and routes here, and the history of moves.
//! What the history reports is interpreted in `outages`, and logged in `records`.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::Placed;
use standin_base::sorted::difference;
use standin_base::sorted::{SortedMap, SortedSet};
use standin_base::time::{Duration, Instant};
use standin_leases::addresses::history::{Evidence, History, Move, MoveStage};
use standin_leases::addresses::reason::{Obstacle, Reason};
use standin_leases::lists::{CheckResults, Lists};
use standin_leases::node_list::NodeList;
use standin_leases::{Member, Plant};

use super::Node;
use super::outages::Outages;
use crate::config::Config;
use crate::context::Context;
use crate::local::Outcome;
use crate::peers::{Peer, is_served};
use crate::wire::Message;

/// The history numbers the hosts that have left the cluster from here, since others may get their numbers.
const DEPARTED: u32 = 1 << 31;
/// A node reports why it has released an address with the same heartbeat, or in details that follow at once.
const REPORT_DELAY: Duration = Duration::from_millis(500);

/// The history of moves, and the operators' part in it.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Moves {
    history: History,
    /// The hosts that the history names: the number that each last had, and its address.
    hosts: SortedMap<Member, (u32, IpAddr)>,
    pub(super) outages: Outages,
    /// Where an operator last moved each address, and when this node learnt of it.
    manual: BTreeMap<IpAddr, (Member, Instant)>,
    /// The last holder of each address, and until when others' claims may predate that.
    arrivals: BTreeMap<IpAddr, (Member, Instant)>,
    /// The addresses that a peer claims which may no longer run, or whose report may be outdated.
    unconfirmed: BTreeSet<IpAddr>,
    /// For those: the peer, and since when it claims the address.
    doubted: BTreeMap<IpAddr, (Member, Instant)>,
    /// The peers that claimed an address in their first report, although another node was last seen with it.
    contested: BTreeSet<(IpAddr, Member)>,
}

impl Moves {
    pub(super) fn resume(holders: &BTreeMap<IpAddr, Option<(u32, IpAddr)>>) -> Self {
        let hosts: SortedSet<(u32, IpAddr)> = holders.values().flatten().copied().collect();
        let hosts: SortedMap<_, _> = (DEPARTED..).map(Member).zip(hosts).collect();
        let member = |host| hosts.iter().find(|(_, known)| **known == host).map(|(member, _)| *member);
        let holders = holders.iter().map(|(address, holder)| (*address, holder.and_then(member))).collect();
        Self { history: History::resume(holders), hosts, ..Self::default() }
    }

    /// Follows the hosts to their numbers in a new list.
    pub(super) fn renumber(&mut self, list: &NodeList) {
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
        for (member, _) in self.manual.values_mut().chain(self.arrivals.values_mut()) {
            *member = new(*member);
        }
        let contested = self.contested.iter().map(|(address, peer)| (*address, new(*peer)));
        self.contested = contested.filter(|(_, peer)| peer.0 < DEPARTED).collect();
    }

    /// The number and the address of a host that the history names.
    pub(super) fn host(&self, member: Member) -> Option<(u32, IpAddr)> {
        self.hosts.get(&member).copied()
    }

    pub(super) fn node_eligible(&mut self, now: Instant, node: Member) {
        self.history.node_eligible(now, node);
    }

    /// A node on which a check of an address has come up may have become eligible for that.
    pub(super) fn checks_changed(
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

    pub(super) fn reloaded(&mut self, now: Instant, config: &Config) {
        self.history.reloaded(now);
        self.outages.keep_only(&config.addresses.iter().map(|one| one.address).collect());
    }

    pub(super) fn manual_move(&mut self, now: Instant, address: IpAddr, to: Member) {
        self.manual.insert(address, (to, now));
    }

    /// A node has restored an address, or moved it `from` one of its interfaces `to` another.
    pub(super) fn repaired(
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
            stage: MoveStage::Final,
        });
    }
}

fn repair(from: String, to: String) -> Reason {
    if from == to { Reason::Restored { interface: to } } else { Reason::OtherInterface { from, to } }
}

/// The node at one moment, as the history sees it.
struct Observer<'a>(&'a Node, Instant);

impl Evidence for Observer<'_> {
    fn obstacle(&self, node: Member, address: IpAddr) -> Option<Obstacle> {
        // During a pause it is the operator who moves an address off a host whose checks fail.
        let is_by_hand = |obstacle: &Obstacle| {
            matches!(obstacle, Obstacle::Unhealthy { .. } | Obstacle::CheckDown { .. })
                && self.0.is_paused()
                && self.manual_move(address).is_some()
        };
        self.0.obstacle(self.1, node, address).filter(|obstacle| !is_by_hand(obstacle))
    }

    /// A manual move counts while its node still asks for the address.
    fn manual_move(&self, address: IpAddr) -> Option<(Member, Instant)> {
        let Self(node, _) = self;
        node.moves.manual.get(&address).copied().filter(|(to, _)| match node.peers.by_member(*to) {
            Some((_, peer)) => peer.lists.wants.contains(&address),
            None => node.own.is_pinned(address),
        })
    }

    fn failback_delay(&self) -> Duration {
        self.0.config.return_home_after
    }

    fn sees_all(&self) -> bool {
        self.0.sees_all_nodes()
    }

    fn report_delay(&self) -> Duration {
        REPORT_DELAY
    }

    fn may_be_claimed(&self, address: IpAddr) -> bool {
        self.0.may_be_claimed(address)
    }
}

impl Node {
    /// Follows what reconciling an address on this host has found.
    pub(super) fn address_changed(&mut self, cx: &mut Context<'_>, outcome: Outcome) {
        let is_exclusive = matches!(outcome, Outcome::Acquired(_)) && !self.quorum.membership.is_pair();
        let address = match outcome {
            Outcome::Pending | Outcome::Present | Outcome::Absent(None) => return,
            Outcome::Acquired(place) => {
                self.local.announce(cx, place.address);
                self.address_hook(cx, &place, true);
                self.move_arrived(cx, place.address);
                place.address
            }
            Outcome::Absent(Some(place)) => {
                self.address_hook(cx, &place, false);
                place.address
            }
            Outcome::Repaired { since, from, to } => {
                self.address_repaired(cx, cx.now.since(since), from, &to);
                to.address
            }
        };
        if self.local.configured(address).is_none_or(|one| !one.routes.is_empty() || !one.rules.is_empty()) {
            self.routes.mark();
        }
        self.observe_holder(cx.now, address);
        if is_exclusive
            && let Some((holder, at)) = self.moves.arrivals.get_mut(&address)
            && *holder == self.quorum.me
        {
            // The assignment may have overtaken a heartbeat in which the previous holder still claims the address.
            *at = cx.now + self.timing.heartbeat;
        }
    }

    fn address_hook(&mut self, cx: &mut Context<'_>, place: &Placed, up: bool) {
        let mut hooks = core::mem::take(&mut self.hooks);
        let now = cx.now;
        let serial = if up { self.serials.current(place.address) } else { self.serials.last(place.address) };
        hooks.address_event(cx, &self.config.hooks, (place, up, serial), || {
            let reason =
                self.moves.history.reason_now(now, (self.quorum.me, place.address), up, &Observer(self, now));
            self.describe(&reason)
        });
        self.hooks = hooks;
    }

    fn address_repaired(&mut self, cx: &mut Context<'_>, downtime: Duration, from: String, place: &Placed) {
        let (address, to) = (place.address, place.interface.clone());
        self.local.announce(cx, address);
        if from == to {
            // What the hook has set up may have vanished with the address.
            let reason = self.describe(&repair(from.clone(), to.clone()));
            let serial = self.serials.current(address);
            self.hooks.address_event(cx, &self.config.hooks, (place, true, serial), || reason);
        }
        let message = Message::Repaired { address, from: from.clone(), to: to.clone(), downtime: downtime.0 };
        self.streams.broadcast(cx, &message);
        self.moves.repaired(cx.now, (self.quorum.me, address), (from, to), downtime);
    }

    /// Reports of a peer are missing between these two, so the one `before` may have been delayed.
    pub(super) fn report_overtaken(&mut self, now: Instant, peer: Member, before: &Lists, after: &Lists) {
        self.with_history(now, |history, evidence| {
            for address in difference(&before.holds, after.served()) {
                history.retract(now, (*address, peer), evidence);
            }
        });
    }

    /// Follows a change of what a peer holds and asks for.
    pub(super) fn peer_lists_changed(
        &mut self,
        cx: &mut Context<'_>,
        peer: Member,
        before: &Lists,
        after: &Lists,
    ) {
        for address in after.wants.iter().filter(|address| !before.wants.contains(*address)) {
            self.moves.manual_move(cx.now, *address, peer);
        }
        self.moves.checks_changed(cx.now, peer, &before.checks, &after.checks);
        for address in difference(&before.holds, &after.holds) {
            self.claims.watch(cx.now, *address);
        }
        let (lost, gained) =
            (difference(before.served(), after.served()), difference(after.served(), before.served()));
        let changed: BTreeSet<IpAddr> = lost.chain(gained).copied().collect();
        let is_first_report = before.holds.is_empty() && before.offers.is_empty() && before.failed.is_empty();
        let is_up = self.peers.by_member(peer).is_some_and(|(_, peer)| peer.up);
        for address in changed {
            let is_found = is_first_report && is_served(after, address);
            self.moves.outages.set_found(address, is_found);
            if is_found && self.moves.arrivals.get(&address).is_some_and(|(last, _)| *last != peer) {
                self.moves.contested.insert((address, peer));
            } else {
                self.moves.contested.remove(&(address, peer));
            }
            if is_served(after, address) {
                self.offer_clients(cx, peer, address);
            }
            if self.local.holds(address) {
                if !is_served(after, address) {
                    // A pair was partitioned, and has healed: clients may have cached the other node.
                    self.local.announce(cx, address);
                }
            } else if self.quorum.leases.lease_end().is_some() {
                self.observe_holder(cx.now, address);
            } else if !is_served(after, address) && self.moves.history.holder(address) == Some(peer) {
                // Without a lease this node cannot know who serves, only that it has lost sight of the holder.
                self.with_history(cx.now, |history, evidence| {
                    history.observe(cx.now, (address, None), false, evidence);
                });
            }
            if is_up && !is_served(after, address) {
                self.moves.history.confirm_release(address, peer);
            }
        }
    }

    /// A peer that was last `heard` then is in a new incarnation: its lease has lapsed, or its daemon has `restarted`.
    pub(super) fn peer_lease_ended(&mut self, now: Instant, peer: Member, heard: Instant, restarted: bool) {
        let (ended, cause) = match restarted {
            true => (heard, Obstacle::Lost { heard: Some(heard) }),
            false => (now.min(heard + self.timing.lease), Obstacle::NoQuorum),
        };
        let held = self
            .with_history(now, |history, evidence| history.lease_ended(now, peer, (ended, &cause), evidence));
        self.moves.unconfirmed.extend(held);
    }

    pub(super) fn observe_all_holders(&mut self, now: Instant) {
        let addresses: Vec<IpAddr> = self.config.addresses.iter().map(|one| one.address).collect();
        addresses.into_iter().for_each(|address| self.observe_holder(now, address));
    }

    pub(super) fn observe_holder(&mut self, now: Instant, address: IpAddr) {
        let is_claiming = self.local.holds(address) && self.claims.is_unverified(address);
        let is_local = self.local.holds(address) && !is_claiming;
        let is_credulous = self.plants.has(Plant::OutdatedReportIsAMove);
        let last = self.moves.arrivals.get(&address).copied().filter(|_| !is_credulous);
        // What a peer has reported is outdated once its lease has ended, or another node has acquired the address.
        let serves = |peer: &&Peer| {
            peer.serves(address)
                && (is_credulous || !self.quorum.leases.is_revoked(peer.member, peer.incarnation()))
                && last.is_none_or(|(holder, at)| holder == peer.member || peer.heard >= Some(at.min(now)))
        };
        let claims = self.peers.iter().map(|(_, peer)| peer).filter(serves);
        // The last holder keeps it for as long as it says so: another's claim may be an old one that has arrived late.
        let rank = |peer: &&Peer| (last.is_some_and(|(holder, _)| holder == peer.member), peer.heard);
        let peer = || claims.max_by_key(rank).map(|peer| peer.member);
        let holder = is_local.then_some(self.quorum.me).or_else(peer).filter(|_| !is_claiming);
        let doubted = self.moves.doubted.remove(&address).filter(|(peer, _)| Some(*peer) == holder);
        let arrived = doubted.map_or(now, |(_, since)| since);
        if let Some(holder) = holder.filter(|holder| !is_credulous && self.may_be_gone(now, *holder, address))
        {
            self.moves.unconfirmed.insert(address);
            // Outdated lists tell no time.
            if self.peers.by_member(holder).is_some_and(|(_, peer)| !peer.lists_outdated) {
                self.moves.doubted.insert(address, (holder, arrived));
            }
            return;
        }
        if let Some(holder) = holder.filter(|holder| is_local || last.is_none_or(|(last, _)| last != *holder))
        {
            self.moves.arrivals.insert(address, (holder, now));
        }
        self.with_history(now, |history, evidence| {
            history.observe(arrived, (address, holder), is_local, evidence);
        });
        if !is_local {
            self.moves.history.confirm_release(address, self.quorum.me);
            if let Some(since) = self.moves.outages.take_lapse(now, address) {
                self.moves.history.backdate(address, self.quorum.me, (since, &Obstacle::NoQuorum));
            }
        }
    }

    /// Whether a peer is known only from a few heartbeats, which may have arrived after its exit. It runs if it accepts a
    /// stream, or outlasts the timeout. A stream does not confirm a contested claim: the next daemon may have accepted it.
    /// Nor are lists believed that the peer has replaced.
    fn may_be_gone(&self, now: Instant, member: Member, address: IpAddr) -> bool {
        self.peers.by_member(member).is_some_and(|(at, peer)| {
            let is_new = now.since(peer.up_since) < self.quorum.leases.peer_timeout().times(2);
            let is_confirmed = self.streams.is_open(at) && !self.moves.contested.contains(&(address, member));
            is_new && !is_confirmed || peer.lists_outdated
        })
    }

    /// Looks again at the claims that were in doubt.
    pub(super) fn confirm_holders(&mut self, now: Instant) {
        let addresses = core::mem::take(&mut self.moves.unconfirmed);
        if self.quorum.leases.lease_end().is_some() {
            addresses.into_iter().for_each(|address| self.observe_holder(now, address));
        } else {
            self.moves.doubted.clear();
        }
    }

    fn with_history<R>(&mut self, now: Instant, work: impl FnOnce(&mut History, &dyn Evidence) -> R) -> R {
        let mut history = core::mem::take(&mut self.moves.history);
        let result = work(&mut history, &Observer(self, now));
        self.moves.history = history;
        result
    }

    /// Logs and stores the moves that have completed; with `hurry` also those that have only just arrived.
    pub(super) fn record_moves(&mut self, cx: &mut Context<'_>, hurry: bool) {
        if !self.moves.history.has_moves() {
            return;
        }
        let now = cx.now;
        let mut moves =
            self.with_history(now, |history, evidence| history.take_complete(now, hurry, evidence));
        if moves.iter().any(|one| one.to.is_none()) {
            // An address that a reload has removed is not down, and a removed node does not follow any.
            let configured: BTreeSet<IpAddr> = self.config.addresses.iter().map(|one| one.address).collect();
            let is_member = !self.quorum.membership.is_removed();
            moves.retain(|one| one.to.is_some() || is_member && configured.contains(&one.address));
        }
        let entries: Vec<_> = moves.into_iter().map(|one| self.interpret(now, one)).collect();
        self.log_and_store(cx, entries);
    }

    /// Why this node has become eligible for addresses, or ineligible.
    pub(super) fn fitness_reason(&self, now: Instant, fit: bool) -> String {
        let me = self.quorum.me;
        let any = self.config.addresses_of(self.endpoint.ip()).first();
        self.describe(&match any.map(|one| self.obstacle(now, me, one.address)) {
            _ if fit => Reason::Failback(me),
            Some(obstacle) => Reason::Ineligible(me, obstacle.unwrap_or(Obstacle::NoQuorum)),
            None => Reason::Reloaded,
        })
    }

    pub(super) fn describe(&self, reason: &Reason) -> String {
        reason.describe(&|member| self.name_of(member), &|at| {
            let millis = self.unix_micros(at).div_euclid(1_000).rem_euclid(86_400_000);
            format!(
                "{:02}:{:02}:{:02}.{:03}",
                millis / 3_600_000,
                millis / 60_000 % 60,
                millis / 1_000 % 60,
                millis % 1_000
            )
        })
    }

    pub(super) fn name_of(&self, member: Member) -> String {
        let Some((_, address)) = self.moves.host(member) else { return format!("node {}", member.0) };
        self.name_at(address)
    }

    /// `node web1 (10.0.0.1)`, or `node 10.0.0.1` without a name.
    pub(super) fn name_at(&self, address: IpAddr) -> String {
        match self.config.names.get(&address) {
            Some(name) => format!("node {name} ({address})"),
            None => format!("node {address}"),
        }
    }

    pub(super) const fn unix_micros(&self, at: Instant) -> i64 {
        self.host.time_of_day.saturating_add_unsigned(at.0)
    }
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
