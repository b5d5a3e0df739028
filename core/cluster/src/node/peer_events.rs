//! What follows when other nodes join, report, fall silent or leave.

use alloc::collections::BTreeSet;
use core::net::IpAddr;

use standin_base::sorted::difference;
use standin_base::time::Duration;
use standin_leases::lists::{Addresses, Lists};
use standin_leases::message::Report;
use standin_leases::{Member, Plant};

use super::Node;
use crate::api::node_flags::FlagsCause;
use crate::api::notice::Notice;
use crate::changes::Changed;
use crate::context::Context;
use crate::transport::peer_updates::Silence;
use crate::transport::peers::is_served;

/// After so long without an acknowledgement, TCP retransmits only every few seconds.
const TCP_BACKS_OFF_AFTER: Duration = Duration::from_secs(2);

impl Node {
    /// Follows the list of nodes, if the membership uses another than before.
    pub(super) fn follow_node_list(&mut self, cx: &mut Context<'_>) {
        if self.quorum.take_list_changed() {
            self.node_list_changed(cx);
        }
    }

    #[inline(never)]
    fn node_list_changed(&mut self, cx: &mut Context<'_>) {
        let (own, membership) = (self.settings.endpoint.ip(), self.quorum.membership());
        let list = (!membership.is_removed()).then(|| membership.list());
        let (added, removed) = self.peers.follow(cx.now, own, list);
        match list {
            None => cx.notice(Notice::LeftCluster),
            // The first list is no change.
            Some(list) if self.changes.revision() > 0 && (added > 0 || !removed.is_empty()) => {
                cx.notice(Notice::NodesChanged {
                    count: list.iter().count() as u32,
                    added,
                    removed: removed.len() as u32,
                });
            }
            Some(_) => {}
        }
        self.changes.record(self.quorum.adopt_list(own));
        self.moves.renumber(self.quorum.membership().list());
        self.commands.follow_forced_list(cx, &self.quorum);
        self.transport.update_paths(cx, &self.settings, self.quorum.membership(), &self.peers);
        self.assignment.invalidate();
        self.peer_histories.follow(cx, &self.peers);
        for peer in removed {
            self.addresses.peer_may_have_served(None, &peer.lists);
            self.peer_lists_changed(cx, peer.member, &peer.lists, &Lists::default());
        }
    }

    /// A port that fails for less than a lease causes no failover, but clients may have missed an address's first announcements.
    fn announce_after_silence(&mut self, cx: &Context<'_>, at: IpAddr) {
        let is_overdue = |heard| cx.now.since(heard) > self.pace.timing().heartbeat.times(2);
        if !self.peers.get(at).is_some_and(|peer| peer.up && peer.heard.is_some_and(is_overdue)) {
            return;
        }

        let last_heard = self.peers.iter().filter_map(|(_, peer)| peer.heard).max();
        if let Some(last_heard) = last_heard.filter(|heard| is_overdue(*heard)) {
            self.addresses.repeat_announcements_since(cx, last_heard);
        }
    }

    /// Takes in a peer's heartbeat that names this node's list. Returns the addresses that an operator has just moved there.
    pub(super) fn heartbeat_received(
        &mut self,
        cx: &mut Context<'_>,
        at: IpAddr,
        number: u64,
        report: &Report,
        fields: &[u8],
    ) -> Addresses {
        self.announce_after_silence(cx, at);
        let Some(peer) = self.peers.get(at) else { return Addresses::new() };
        let (incarnation, heard) = (peer.incarnation(), peer.heard);
        let sent_before = peer.sent;
        let is_consecutive =
            peer.is_newest((report.incarnation, number.wrapping_sub(1))) && !peer.lists_outdated;
        let Some((peer, update, changed)) = self.peers.accept_heartbeat(cx.now, at, number, report, fields)
        else {
            return Addresses::new();
        };
        if changed != Changed::NOTHING {
            self.hooks.recheck_promotions();
        }
        if update.may_have_served {
            self.addresses
                .peer_may_have_served(Some(at), update.lists_before.as_ref().unwrap_or(&peer.lists));
        }
        let silence = Duration(peer.sent.saturating_sub(sent_before));
        let (member, node, state) = (peer.member, peer.member.0, peer.state);
        let lists = update.lists_before.map(|before| (before, peer.lists.clone()));
        self.peers.watch_for_loss(at, report, &self.settings, self.quorum.leases(), self.quorum.membership());
        if update.returned {
            self.transport.peer_returned(cx.now, at);
            self.addresses.reclaim_clients(cx, member, &self.quorum);
        }
        if update.is_first && !self.settings.plants.has(Plant::HalfOpenStreamIsKept) {
            self.transport.peer_appeared(cx, at);
        }
        // Only a stall of this node hides such a silence. The peer may have dropped the stream, while TCP here has backed off.
        if update.was_up && !update.restarted && silence > TCP_BACKS_OFF_AFTER + self.pace.timing().grant() {
            self.transport.peer_appeared(cx, at);
        }
        if update.restarted && !self.settings.plants.has(Plant::HalfOpenStreamIsKept) {
            // After a reboot the stream is open on this side only. Writing finds that out before a command is lost.
            self.transport.send(cx, at, &self.details_message(cx.now));
        }
        if !update.was_up {
            let (up, all) = self.peers.counts();
            cx.notice(Notice::NodeUp { node, at, up, all });
            self.peer_histories.follow(cx, &self.peers);
        }
        let (from, to) = (update.state_before.flags, state.flags);
        if from != to {
            cx.notice(Notice::FlagsChanged { node, at, from, to, cause: FlagsCause::Itself });
        }
        if to.is_empty() && (from != to || update.returned) {
            self.moves.node_eligible(cx.now, member);
        }
        if state.turn != update.state_before.turn {
            self.changes.record(Changed::OFFERS.when(self.addresses.follows_peers()));
        }
        if state.cluster_started {
            self.assignment.set_cluster_started();
        }
        if let Some(millionths) =
            update.clock_apart.filter(|_| !self.settings.plants.has(Plant::ClocksAreNotCompared))
        {
            cx.notice(Notice::ClockApart { node, at, millionths });
        }
        self.changes.record(changed);
        if let Some(heard) = heard.filter(|_| incarnation != report.incarnation) {
            self.moves.peer_lease_ended(cx.now, member, heard, update.restarted, &overview!(self));
        }
        self.addresses.partner_heard(
            cx,
            (at, update.returned),
            lists.as_ref().map(|(before, _)| &**before),
            &self.peers,
            &self.quorum,
            &self.pace,
        );
        let Some((before, after)) = lists else { return Addresses::new() };
        if !is_consecutive
            && incarnation == report.incarnation
            && !self.settings.plants.has(Plant::OutdatedReportIsAMove)
        {
            self.moves.report_overtaken(cx.now, member, &before, &after, &overview!(self));
        }
        self.peer_lists_changed(cx, member, &before, &after);
        if update.returned {
            // Its moves may be of any age.
            return Addresses::new();
        }
        difference(&after.wants, &before.wants).copied().collect()
    }

    /// Finds the peers that have fallen silent, and those of an obsolete release.
    pub(super) fn poll_peers(&mut self, cx: &mut Context<'_>) {
        let Silence { lost, next_timeout, changed } =
            self.peers.find_silent(cx, self.clock.grace_ends, self.quorum.leases());
        self.clock.peer_timeout = next_timeout;
        self.hooks.recheck_promotions();
        self.changes.record(changed);
        for (at, member, has_stopped, lists) in lost {
            let (up, all) = self.peers.counts();
            let node = member.0;
            cx.notice(match has_stopped {
                true => Notice::NodeStopped { node, at, up, all },
                false => Notice::NodeDown { node, at, up, all },
            });
            self.transport.peer_lost(cx, at);
            self.peer_histories.follow(cx, &self.peers);
            if self.settings.plants.has(Plant::SilenceCountsAsLoss) {
                self.report_loss(cx, at);
            }
            self.peers.forget_losses_if_cut_off(self.quorum.leases());
            self.addresses.peer_may_have_served(Some(at), &lists);
            self.peer_lists_changed(cx, member, &lists, &Lists::default());
        }

        self.changes.record(self.peers.report_obsolete(cx));
    }

    /// Follows a change of what a peer holds and asks for.
    fn peer_lists_changed(&mut self, cx: &mut Context<'_>, peer: Member, before: &Lists, after: &Lists) {
        self.moves.peer_reported(cx.now, peer, before, after);
        if before.offers != after.offers {
            self.moves.note_withdrawals(cx.now, peer, after, &overview!(self));
        }
        self.beacons.holders_changed();
        self.changes.record(Changed::OFFERS.when(self.addresses.follows_peers()));
        self.changes.record(Changed::OFFERS.when(self.health.checks().are_outdated()));
        self.addresses.peer_service_changed(self.peers.by_member(peer).map(|(at, _)| at), before, after);
        for address in difference(&before.holds, &after.holds) {
            self.addresses.watch_claim(cx.now, *address);
        }
        let (lost, gained) =
            (difference(before.served(), after.served()), difference(after.served(), before.served()));
        let changed: BTreeSet<IpAddr> = lost.chain(gained).copied().collect();
        for address in changed {
            if is_served(after, address) {
                self.clients.offer_clients(cx, peer, address, &self.peers, &mut self.transport);
            } else if self.addresses.local().holds(address) {
                // A pair was partitioned, and has healed: clients may have cached the other node.
                self.addresses.announce(cx, address);
            }
            self.moves.peer_holding_changed(
                cx.now,
                (peer, address),
                before,
                after,
                &overview!(self),
                &self.transport,
            );
        }
    }

    /// This node has sent or received a revocation. The leader repeats it for a while.
    pub(super) fn revocation_seen(&mut self, cx: &mut Context<'_>, of: Member, incarnation: u64) {
        if let Some(at) = self.peers.lost_by_revocation(
            cx.now,
            of,
            incarnation,
            self.quorum.leases(),
            self.quorum.membership(),
        ) {
            self.report_loss(cx, at);
        }
    }

    fn report_loss(&mut self, cx: &mut Context<'_>, at: IpAddr) {
        if self.peers.take_loss(at) {
            self.hooks.node_lost(cx, &self.settings.config, at);
        }
    }
}
