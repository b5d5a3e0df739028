//! Who serves each address, judged from reports that may be late or outdated.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::difference;
use standin_base::time::{Duration, Instant};
use standin_leases::addresses::history::{Evidence, History, LocalChange, MoveStage, Sighting};
use standin_leases::addresses::reason::{Obstacle, Reason};
use standin_leases::lists::Lists;
use standin_leases::ranks::Rank;
use standin_leases::{Member, Plant};

use super::Moves;
use super::groups::Groups;
use super::recent::is_failure;
use super::records::{View, log_and_store};
use super::tenures::Tenures;
use crate::context::Context;
use crate::quorum::Quorum;
use crate::quorum::timing::Pace;
use crate::report::Overview;
use crate::transport::Transport;
use crate::transport::peers::{Peer, Peers, is_served};

/// A node reports why it has released an address with the same heartbeat, or in details that follow at once.
const REPORT_DELAY: Duration = Duration::from_millis(500);
/// How long the network may hold up a heartbeat, or a duplicate of it.
const HEARTBEAT_DELAY_MAX: Duration = Duration::from_secs(1);

/// The node at one moment, as the history sees it.
struct Observer<'a> {
    overview: &'a Overview<'a>,
    manual: &'a BTreeMap<IpAddr, (Member, Instant)>,
    groups: &'a Groups,
    tenures: &'a Tenures,
    withdrawals: &'a BTreeMap<IpAddr, (Member, Obstacle, Instant)>,
    now: Instant,
}

impl Observer<'_> {
    fn own_obstacle(&self, node: Member, address: IpAddr) -> Option<Obstacle> {
        // During a pause it is the operator who moves an address off a host whose checks fail.
        let is_by_hand = |obstacle: &Obstacle| {
            matches!(obstacle, Obstacle::Unhealthy { .. } | Obstacle::CheckDown { .. })
                && self.overview.maintenance.is_paused()
                && self.manual_move(address).is_some()
        };
        let repaired = || {
            let (holder, obstacle, at) = self.withdrawals.get(&address)?;
            let is_cause =
                *holder == node && self.now.since(*at) < REPORT_DELAY && self.manual_move(address).is_none();
            is_cause.then(|| obstacle.clone())
        };
        self.overview
            .obstacle(self.now, node, address)
            .filter(|obstacle| !is_by_hand(obstacle))
            .or_else(repaired)
    }
}

impl Evidence for Observer<'_> {
    fn obstacle(&self, node: Member, address: IpAddr) -> Option<Obstacle> {
        self.own_obstacle(node, address)
            .or_else(|| self.own_obstacle(node, self.groups.culprit(node, address)?))
    }

    fn culprit(&self, node: Member, address: IpAddr) -> Option<IpAddr> {
        let culprit = self.groups.culprit(node, address)?;
        self.own_obstacle(node, address).is_none().then_some(culprit)
    }

    fn prefers(&self, address: IpAddr, one: Member, other: Member) -> bool {
        let host = |member| Some(self.overview.quorum.membership().list().get(member)?.address);
        host(one).zip(host(other)).is_some_and(|(one, other)| self.groups.prefers(address, one, other))
    }

    /// A manual move counts while its node still asks for the address.
    fn manual_move(&self, address: IpAddr) -> Option<(Member, Instant)> {
        self.manual.get(&address).copied().filter(|(to, _)| match self.overview.peers.by_member(*to) {
            Some((_, peer)) => peer.lists.wants.contains(&address),
            None => self.overview.own.is_pinned(address),
        })
    }

    fn failback_delay(&self) -> Duration {
        self.overview.settings.config.return_home_after
    }

    fn sees_all(&self) -> bool {
        self.overview.sees_all_nodes()
    }

    /// Other nodes match the entry by the new holder's serial, which follows the address within milliseconds.
    fn is_arrival_reported(&self, address: IpAddr, holder: Member) -> bool {
        let entry = self.overview.quorum.membership().list().get(holder);
        entry.is_some_and(|entry| self.tenures.last_learnt(address, entry.address).is_some())
    }

    fn report_delay(&self) -> Duration {
        REPORT_DELAY
    }

    fn release_time(&self, address: IpAddr) -> Duration {
        self.overview.addresses.services().stop_timeout(address)
    }

    fn may_be_claimed(&self, address: IpAddr) -> bool {
        self.overview.may_be_claimed(address)
    }
}

impl Moves {
    /// Why an address has just arrived here, or left.
    pub(crate) fn hook_reason(
        &mut self,
        now: Instant,
        address: IpAddr,
        up: bool,
        overview: &Overview<'_>,
    ) -> String {
        let reason = self.with_history(now, overview, |history, evidence| {
            let change = LocalChange { here: overview.quorum.me(), address, acquiring: up };
            history.reason_now(now, change, evidence)
        });

        // A unit may stop so slowly that this node has a new lease when it removes the address.
        let is_unexplained = matches!(reason, Reason::NotTaken(_) | Reason::Ineligible(_, Obstacle::Unknown));
        if !up
            && is_unexplained
            && let Some(since) = self.lapse_of(now, address, overview)
        {
            return self.cause_of_lapse(since, overview).describe(overview.settings.reader());
        }

        // Whether another node takes the address shows only later.
        if !up && matches!(reason, Reason::NotTaken(_)) {
            return "it is no longer assigned to this node".into();
        }
        self.describe(&reason, overview.settings, overview.host)
    }

    /// Why this node has become eligible for addresses, or ineligible.
    pub(crate) fn fitness_reason(&self, now: Instant, fit: bool, overview: &Overview<'_>) -> String {
        let me = overview.quorum.me();
        let any = overview.settings.config.addresses_for(overview.settings.endpoint.ip()).next();
        let reason = match any.map(|one| overview.obstacle(now, me, one.address)) {
            _ if fit => Reason::Failback(me),
            Some(obstacle) => Reason::Ineligible(me, obstacle.unwrap_or(Obstacle::NoQuorum)),
            None => Reason::Reloaded,
        };
        self.describe(&reason, overview.settings, overview.host)
    }

    /// A node's `lists` have changed. Notes why it holds addresses without offering them, while that can be seen.
    pub(crate) fn note_withdrawals(
        &mut self,
        now: Instant,
        node: Member,
        lists: &Lists,
        overview: &Overview<'_>,
    ) {
        for &address in difference(&lists.holds, &lists.offers) {
            let Some(mut obstacle) = overview.obstacle(now, node, address) else { continue };
            // The details of a repair can overtake the last heartbeat of the fault, which then names no cause.
            if obstacle == (Obstacle::Unhealthy { check: None })
                && let Some(known @ Obstacle::NoLink { .. }) = self.history.pending_obstacle(address, node)
            {
                obstacle = known.clone();
            }
            self.withdrawals.insert(address, (node, obstacle, now));
        }
    }

    /// This node has acquired an address that no other can hold at the same time.
    pub(crate) fn acquired_exclusively(
        &mut self,
        now: Instant,
        address: IpAddr,
        quorum: &Quorum,
        pace: &Pace,
    ) {
        if let Some((holder, at)) = self.arrivals.get_mut(&address)
            && *holder == quorum.me()
        {
            // The assignment may have overtaken a heartbeat in which the previous holder still claims the address.
            *at = now + pace.timing().heartbeat;
        }
    }

    /// Reports of a peer are missing between these two, so the one `before` may have been delayed.
    pub(crate) fn report_overtaken(
        &mut self,
        now: Instant,
        peer: Member,
        before: &Lists,
        after: &Lists,
        overview: &Overview<'_>,
    ) {
        self.with_history(now, overview, |history, evidence| {
            for address in difference(&before.holds, after.served()) {
                history.retract_if_doubtful(now, *address, peer, evidence);
            }
        });
    }

    /// A peer has begun or ceased to serve an address.
    pub(crate) fn peer_holding_changed(
        &mut self,
        now: Instant,
        (peer, address): (Member, IpAddr),
        before: &Lists,
        after: &Lists,
        overview: &Overview<'_>,
        transport: &Transport,
    ) {
        let is_first_report = before.holds.is_empty()
            && before.offers.is_empty()
            && before.with_rank(Rank::LastResort).is_empty();
        let is_up = overview.peers.by_member(peer).is_some_and(|(_, peer)| peer.up);
        let is_found = is_first_report && is_served(after, address);
        self.outages.set_found(address, is_found);
        if is_found {
            // It may move again before this node has a lease.
            self.absence.holder_seen(now, address, true);
        }
        if is_found && self.arrivals.get(&address).is_some_and(|(last, _)| *last != peer) {
            self.contested.insert((address, peer));
        } else {
            self.contested.remove(&(address, peer));
        }
        let is_local = overview.addresses.local().holds(address);
        if !is_local && overview.quorum.leases().lease_end().is_some() {
            self.observe_holder(now, address, overview, transport);
        } else if !is_local && !is_served(after, address) && self.history.holder(address) == Some(peer) {
            // Without a lease this node cannot know who serves, only that it has lost sight of the holder.
            self.retract_unless_released(now, address, overview);
            self.with_history(now, overview, |history, evidence| {
                history.observe(now, Sighting { address, holder: None, is_local: false }, evidence);
            });
        }
        if is_up && !is_served(after, address) {
            self.history.confirm_release(address, peer);
        }
    }

    /// A peer that was last `heard` then is in a new incarnation: its lease has lapsed, or its daemon has `restarted`.
    pub(crate) fn peer_lease_ended(
        &mut self,
        now: Instant,
        peer: Member,
        heard: Instant,
        restarted: bool,
        overview: &Overview<'_>,
    ) {
        let (ended, cause) = match restarted {
            true => (heard, Obstacle::Lost { heard: Some(heard) }),
            false => (now.min(heard + overview.pace.timing().lease), Obstacle::NoQuorum),
        };
        let held = self.with_history(now, overview, |history, evidence| {
            history.lease_ended(now, peer, ended, &cause, evidence)
        });
        self.unconfirmed.extend(held);
    }

    pub(crate) fn observe_all_holders(
        &mut self,
        now: Instant,
        overview: &Overview<'_>,
        transport: &Transport,
    ) {
        let addresses: Vec<IpAddr> =
            overview.settings.config.addresses.iter().map(|one| one.address).collect();
        addresses.into_iter().for_each(|address| self.observe_holder(now, address, overview, transport));
    }

    pub(crate) fn observe_holder(
        &mut self,
        now: Instant,
        address: IpAddr,
        overview: &Overview<'_>,
        transport: &Transport,
    ) {
        let is_claiming =
            overview.addresses.local().holds(address) && overview.addresses.claims().is_unverified(address);
        let is_local = overview.addresses.local().holds(address) && !is_claiming;
        let is_credulous = overview.settings.plants.has(Plant::OutdatedReportIsAMove);
        let last = self.arrivals.get(&address).copied().filter(|_| !is_credulous);
        let leases = overview.quorum.leases();
        let is_revoked = |peer: &Peer| leases.is_revoked(peer.member, peer.incarnation());
        // What a peer has reported is outdated once its lease has ended, or another node has acquired the address.
        let serves = |peer: &&Peer| {
            peer.serves(address)
                && (is_credulous || !is_revoked(peer))
                && last.is_none_or(|(holder, at)| holder == peer.member || peer.heard >= Some(at.min(now)))
        };
        let claims = overview.peers.iter().map(|(_, peer)| peer).filter(serves);
        // The last holder keeps it for as long as it says so: another's claim may be an old one that has arrived late.
        let rank = |peer: &&Peer| (last.is_some_and(|(holder, _)| holder == peer.member), peer.heard);
        let unheard = overview.beacons.unheard_holder(now, address, overview.peers);
        let peer = || claims.max_by_key(rank).map(|peer| peer.member).or(unheard);
        let holder = is_local.then_some(overview.quorum.me()).or_else(peer).filter(|_| !is_claiming);
        // A report that seems outdated counts once the next heartbeat repeats it, and no change shows that.
        let may_repeat = |peer: &Peer| peer.serves(address) && !is_revoked(peer);
        if holder.is_none() && overview.peers.iter().any(|(_, peer)| may_repeat(peer)) {
            self.unconfirmed.insert(address);
        }
        // A pair withdraws its revocations when it reunites. The same report then counts again, and no change shows that.
        let partner = leases.partner().and_then(|partner| overview.peers.by_member(partner));
        if holder.is_none() && partner.is_some_and(|(_, peer)| peer.serves(address) && is_revoked(peer)) {
            self.unconfirmed.insert(address);
            // That takes heartbeats in both directions. Until then, beacons show that the partner still serves.
            let beacon = overview.beacons.partner_last_held(address);
            let is_kept = partner.zip(beacon).is_some_and(|((_, peer), at)| {
                self.history.holder(address) == Some(peer.member)
                    && !peer.is_dead()
                    && now.since(at) < peer.requested
            });
            if is_kept && !is_claiming {
                return;
            }
        }
        let doubted = self.doubted.remove(&address).filter(|(peer, _)| Some(*peer) == holder);
        let arrived = doubted.map_or(now, |(_, since)| since);
        if let Some(holder) = holder.filter(|holder| {
            !is_credulous
                && unheard.is_none()
                && self.may_be_gone(*holder, address, overview.peers, transport, overview.quorum)
        }) {
            self.unconfirmed.insert(address);
            // Outdated lists tell no time.
            if overview.peers.by_member(holder).is_some_and(|(_, peer)| !peer.lists_outdated) {
                self.doubted.insert(address, (holder, arrived));
            }
            return;
        }
        if let Some(holder) = holder.filter(|holder| is_local || last.is_none_or(|(last, _)| last != *holder))
        {
            self.arrivals.insert(address, (holder, now));
        }
        if !is_credulous && holder != self.history.holder(address) {
            self.retract_unless_released(now, address, overview);
        }
        let was_found = !is_local && (self.outages.was_found(address) || unheard.is_some());
        let ends_outage = holder.is_some() && self.absence.holder_seen(now, address, was_found);
        self.with_history(now, overview, |history, evidence| {
            // Otherwise an address that is back on its last holder would seem never to have left.
            if let Some(holder) = holder
                && ends_outage
            {
                history.observe(arrived, Sighting { address, holder: None, is_local }, evidence);
                history.confirm_release(address, holder);
            }
            history.observe(arrived, Sighting { address, holder, is_local }, evidence);
        });
        if !is_local {
            self.history.confirm_release(address, overview.quorum.me());
            if let Some(since) = self.take_lapse(now, address, overview) {
                self.history.backdate(address, overview.quorum.me(), since, &Obstacle::NoQuorum);
            }
        }
    }

    /// An address has left its holder. Unless that peer runs and has reported the release, its reports may have been delayed.
    fn retract_unless_released(&mut self, now: Instant, address: IpAddr, overview: &Overview<'_>) {
        let holder = self.history.holder(address).and_then(|holder| overview.peers.by_member(holder));
        if let Some((_, peer)) =
            holder.filter(|(_, peer)| !peer.up || !peer.has_answered || peer.serves(address))
        {
            self.with_history(now, overview, |history, evidence| {
                history.retract_if_doubtful(now, address, peer.member, evidence);
            });
        }
    }

    /// Whether a peer is known only from a few heartbeats, which may have arrived after its exit. It runs if it accepts a
    /// stream, or its heartbeats keep arriving for longer than a late one can take. A stream does not confirm a contested claim,
    /// or one of two daemons at one address: the next daemon may have accepted it. Nor are lists believed that the peer has replaced.
    fn may_be_gone(
        &self,
        member: Member,
        address: IpAddr,
        peers: &Peers,
        transport: &Transport,
        quorum: &Quorum,
    ) -> bool {
        peers.by_member(member).is_some_and(|(at, peer)| {
            let heard_for = peer.heard.map_or(Duration::ZERO, |last| last.since(peer.up_since));
            let is_new = heard_for < quorum.leases().peer_timeout().times(2).max(HEARTBEAT_DELAY_MAX);
            let is_contested = self.contested.contains(&(address, member)) || peer.has_clone();
            let is_confirmed = transport.streams().is_ready(at) && !is_contested;
            is_new && !is_confirmed || peer.lists_outdated
        })
    }

    /// Looks again at the claims that were in doubt.
    pub(crate) fn confirm_holders(&mut self, now: Instant, overview: &Overview<'_>, transport: &Transport) {
        if self.unconfirmed.is_empty() && self.doubted.is_empty() {
            return;
        }
        let addresses = core::mem::take(&mut self.unconfirmed);
        if overview.quorum.leases().lease_end().is_some() {
            addresses.into_iter().for_each(|address| self.observe_holder(now, address, overview, transport));
        } else {
            self.doubted.clear();
        }
    }

    /// Whether any move has yet to be recorded.
    pub(crate) fn has_pending(&self) -> bool {
        self.history.has_moves() || !self.service_gaps.is_empty()
    }

    fn with_history<R>(
        &mut self,
        now: Instant,
        overview: &Overview<'_>,
        work: impl FnOnce(&mut History, &dyn Evidence) -> R,
    ) -> R {
        self.groups.follow_offers(overview);
        work(
            &mut self.history,
            &Observer {
                overview,
                manual: &self.manual,
                groups: &self.groups,
                tenures: &self.tenures,
                withdrawals: &self.withdrawals,
                now,
            },
        )
    }

    /// Records the moves of a peer's shutdown at once, since an operator may ask for them as soon as it has exited.
    #[inline(never)]
    pub(crate) fn record_handovers(&mut self, cx: &mut Context<'_>, overview: &Overview<'_>) {
        let now = cx.now;
        for (_, peer) in overview
            .peers
            .iter()
            .filter(|(_, peer)| peer.up && peer.state.stopping && peer.lists.holds.is_empty())
        {
            if self.with_history(now, overview, |history, evidence| {
                history.complete_handover(now, peer.member, evidence)
            }) {
                self.record_moves(cx, false, overview);
            }
        }
    }

    /// A peer's details have arrived, which may explain a move away from it.
    #[inline(never)]
    pub(crate) fn details_received(&mut self, now: Instant, overview: &Overview<'_>) {
        if self.has_pending() {
            self.with_history(now, overview, |history, evidence| history.correct_refusals(evidence));
        }
    }

    /// Logs and stores the moves that have completed; with `hurry` also those that have only just arrived.
    #[inline(never)]
    pub(crate) fn record_moves(&mut self, cx: &mut Context<'_>, hurry: bool, overview: &Overview<'_>) {
        if !self.has_pending() {
            return;
        }
        let now = cx.now;
        let mut moves =
            self.with_history(now, overview, |history, evidence| history.take_complete(now, hurry, evidence));
        if moves.iter().any(|one| one.to.is_none()) {
            // An address that a reload has removed is not down, and a removed node does not follow any.
            let configured: BTreeSet<IpAddr> =
                overview.settings.config.addresses.iter().map(|one| one.address).collect();
            let is_member = !overview.quorum.membership().is_removed();
            moves.retain(|one| one.to.is_some() || is_member && configured.contains(&one.address));
        }
        let mut entries = Vec::new();
        for one in moves {
            entries.extend(self.service_gaps.take_waiting(now, one.address));
            let left = one.from.filter(|_| one.from != one.to).and_then(|from| self.host(from));
            let is_switching = left.is_some_and(|(_, node)| overview.health.roles().is_switching(now, node));
            let is_failure =
                is_failure(&one.reason, is_switching) && !self.recent.is_claim_of_reload(&one, overview);
            let by = self.attribution_of(&one);
            let serials = self.take_serials(&one, overview);
            let mut entry = self.interpret(now, one, overview);
            entry.why = entry.why.ordered_by(by);
            entry.serials = serials;
            self.absence.complete(&mut entry, overview.host);
            self.recent.record(now, &entry, is_failure);
            entries.extend(self.service_gaps.complete(now, entry));
        }
        entries.extend(self.service_gaps.take_complete(now, hurry));
        for mut entry in self.service_gaps.take_ended(now, self.history.has_moves() && !hurry) {
            entry.adopt_present_serial(overview);
            if self.outages.had_quorum_during(&entry) {
                entry.view = View::Whole;
            }
            self.recent.record(now, &entry, entry.is_outage);
            entries.push(entry);
        }
        for entry in entries.iter().filter(|entry| entry.stage == MoveStage::Final) {
            self.outages.recorded(entry);
        }
        log_and_store(cx, entries, overview.settings, overview.host);
    }
}
