//! What follows every input: timers, this node's report, and the steps of a shutdown.
//!
//! Most inputs are heartbeats, grants and beacons that change nothing, and they find the processor's caches cold. So each
//! step first tests whether it has work, and keeps that work in a function that is not inlined.

use alloc::vec::Vec;

use standin_base::time::Duration;
use standin_leases::{Input, Member};

use super::Node;
use crate::api::config::Fence;
use crate::api::notice::Notice;
use crate::changes::Changed;
use crate::context::Context;
use crate::hooks::NodeEvent;
use crate::placement::assignment;
use crate::placement::offers::OfferInputs;
use crate::quorum::MembershipNews;
use crate::shutdown::{Shutdown, warn_if_quorum_ends};

/// What is not urgent is checked at most this often. Heartbeats cause an input at least every 100 ms.
const HOUSEKEEPING_EVERY: Duration = Duration::from_millis(50);

impl Node {
    /// Carries out what follows from an input, and what has become due.
    pub(super) fn settle(&mut self, cx: &mut Context<'_>) {
        self.poll_timers(cx);
        self.judge_links(cx);
        // The second pass sends what the first has changed: an assignment, an offer, a finished move.
        for _ in 0..2 {
            self.update_report(cx);
            let before = self.progress();
            self.check_lease(cx);
            self.assign_and_admit(cx);
            self.update_host(cx);
            if !matches!(self.shutdown, Shutdown::Running) {
                self.poll_shutdown(cx);
            }
            let is_due = self.has_news() || cx.now >= self.quorum.leases().next_deadline();
            if !is_due && self.progress() == before && !self.shutdown.has_begun() {
                break;
            }
        }
        // A heartbeat may have reported other lists since, and its beacon must agree with it.
        self.poll_pair(cx);
        self.beacons.follow_demotions(self.hooks.demoting());
        self.beacons.send(cx, &beacon_parts!(self), &self.quorum);
        self.moves.follow_services(cx.now, self.status_revision(), &overview!(self), &self.transport);
        if self.moves.has_pending() {
            self.moves.record_handovers(cx, &overview!(self));
        }
        self.notify_clients(cx);
        self.addresses.poll_routes(cx);
    }

    /// Comes first, so that the later steps see which checks, drains and peers have timed out.
    #[inline]
    fn poll_timers(&mut self, cx: &mut Context<'_>) {
        self.changes.record(self.health.poll(cx));
        self.addresses.poll_retries(cx.now);
        if self.addresses.routes().next_deadline().is_some() {
            self.changes.record(self.addresses.poll_withheld_routes(cx.now, &self.peers));
        }
        self.changes.record(self.maintenance.poll_drains(cx.now));
        let changed = self.maintenance.poll_pause(cx, &self.peers, &mut self.transport, &mut self.quorum);
        self.follow_pause(changed);
        self.transport.poll_listeners(cx);
        if cx.now >= self.transport.streams().next_deadline() {
            self.poll_streams(cx);
        }
        if cx.now.since(self.clock.last_housekeeping) >= HOUSEKEEPING_EVERY
            || cx.now >= self.clock.peer_timeout
        {
            self.housekeeping(cx);
        }
    }

    /// Precedes the report, because a verdict on a link lowers this node's ranks.
    #[inline]
    fn judge_links(&mut self, cx: &mut Context<'_>) {
        let parts = beacon_parts!(self);
        if self.beacons.poll_ports(cx, &parts, &self.quorum)
            | self.beacons.poll_gateways(cx, &parts, &self.quorum)
        {
            let verdicts = self.beacons.verdicts(cx.now, &parts);
            self.changes.record(self.addresses.set_verdicts(cx, verdicts));
            self.addresses.set_muted(cx, self.beacons.muted());
        }
        self.changes.record(self.beacons.poll_link_reports(cx.now, self.addresses.local()));
    }

    /// Precedes the lease, whose heartbeat would otherwise carry outdated ranks. Rivals, probations and probes lower those too.
    #[inline]
    fn update_report(&mut self, cx: &mut Context<'_>) {
        self.changes.record(self.beacons.follow(cx, &beacon_parts!(self), &self.quorum));
        self.changes.record(self.beacons.poll_probation(cx.now, &beacon_parts!(self)));
        let revision = self.changes.revision();
        self.changes.record(self.addresses.follow_probes(
            cx.now,
            revision,
            &self.settings,
            &self.peers,
            &self.quorum,
        ));
        self.changes.record(self.addresses.failed_drills_mut().follow(
            cx.now,
            self.quorum.leases(),
            &self.peers,
            self.assignment.cluster_started(),
        ));
        self.report_self(cx);
    }

    /// Checks the lease against the clock before any address is assigned, added or announced: this node may have stalled.
    /// The pair rule follows, since it says what a lone leader may assign to itself.
    #[inline]
    fn check_lease(&mut self, cx: &mut Context<'_>) {
        self.quorum.poll_closed_fence(cx.now);
        self.quorum.poll(cx.now);
        self.pace.update_address_keeping(self.shutdown.has_begun(), &self.host, &mut self.quorum);
        let news = self.quorum.poll_membership(cx, &self.settings.config, &self.peers);
        if news == MembershipNews::BlockedByOtherFile {
            self.alerts.nodes_wait(cx.now);
        }
        self.apply_lease_effects(cx);
        self.poll_pair(cx);
    }

    /// Places the addresses if this node leads. Permits follow, because an assignment alone admits no address.
    #[inline]
    fn assign_and_admit(&mut self, cx: &mut Context<'_>) {
        let inputs = assignment::Inputs {
            config: &self.settings.config,
            criteria: self.health.criteria(),
            beacons: &self.beacons,
            last_holders: self.addresses.last_holders(),
            prefers_last_holders: self.settings.prefers_last_holders(),
            peers: &self.peers,
            own: self.own.details().0,
            revision: self.changes.revision(),
        };
        self.assignment.poll(cx.now, &inputs, &mut self.quorum);
        self.apply_lease_effects(cx);
        self.lease_changes(cx);
        self.poll_permits(cx);
    }

    /// Adds and removes addresses, now that it is known which are admitted. Claims and services follow, since they need the address.
    #[inline]
    fn update_host(&mut self, cx: &mut Context<'_>) {
        let is_fenced = self.pace.fence() == Fence::Packets && !self.shutdown.is_releasing();
        self.addresses.poll_sockets(cx.now, is_fenced, &self.settings);
        // A release reports the state that its cause implies, so that must be known first.
        let host = (self.addresses.local(), &self.health);
        self.hooks.follow_states(cx, &self.settings.config.hooks, host, self.shutdown.has_begun());
        if self.addresses.needs_reconciling() {
            self.reconcile(cx);
        }
        self.poll_serials_and_claims(cx);
        self.poll_promotions(cx);
        self.changes.record(self.addresses.poll_services(
            cx,
            self.maintenance.is_paused(),
            &self.shutdown,
            |address| self.hooks.has_any_for(address),
        ));
    }

    /// Announces addresses and resets connections. It follows the passes, so that it draws no client to an address that they gave up.
    #[inline]
    fn notify_clients(&mut self, cx: &mut Context<'_>) {
        if self.clock.last_housekeeping == cx.now {
            let partner_keeps = |address| self.beacons.partner_keeps(address) == Some(true);
            self.addresses.poll_muted_repeats(cx, &self.host, &self.quorum, partner_keeps);
        }
        self.addresses.poll_announcements(cx, &self.host, &self.quorum);
        if cx.now >= self.clients.resets().next_deadline() {
            self.clients.poll_resets(
                cx,
                &self.settings,
                &self.peers,
                &mut self.transport,
                &self.quorum,
                &self.addresses,
            );
        }
    }

    #[inline(never)]
    fn poll_streams(&mut self, cx: &mut Context<'_>) {
        let mut events = Vec::new();
        self.transport.poll_streams(cx, &mut events);
        events.into_iter().for_each(|event| self.stream_event(cx, event));
    }

    #[inline(never)]
    fn housekeeping(&mut self, cx: &mut Context<'_>) {
        self.clock.last_housekeeping = cx.now;
        self.poll_peers(cx);
        self.avoid_unreadable_partner(cx);
        self.addresses.poll_problems(cx);
        self.changes.record(self.host.endpoint.poll(cx.now, self.addresses.local().held_revision()));
        self.addresses.poll_turns(cx.now, &self.settings.config.hooks, &self.peers);
        self.changes.record(self.pace.poll_timing(cx, &self.settings, &self.peers, &mut self.quorum));
        let (regained, changed) = self.beacons.poll_conflicts(cx.now, &self.quorum);
        regained.into_iter().for_each(|address| self.addresses.announce(cx, address));
        self.changes.record(changed);
        self.changes.record(self.beacons.poll_track_record(cx, &beacon_parts!(self)));
        self.changes.record(self.quorum.poll_refusals(cx, self.pace.timing()));
        self.poll_commands(cx);
        self.poll_hooks(cx);
        self.changes.record(self.transport.poll_blocked(cx, &self.settings, &self.peers));
        if !self.shutdown.has_begun() {
            self.changes.record(self.health.poll_roles(cx.now, &self.settings, &self.peers));
            self.hooks.follow_checks(cx, &self.settings.config.hooks, &self.health);
            self.changes.record(self.router_watch.poll(cx, &self.settings, &self.addresses));
        }
        self.alerts.poll_check_alarms(cx, &overview!(self));
        self.alerts.standby_checks.poll(cx.now, &overview!(self));
        self.alerts.poll_deferred_warnings(
            cx,
            &self.settings,
            &self.peers,
            &self.transport,
            &mut self.quorum,
            &self.own,
        );
        self.quorum.poll_list_write(cx);
        self.own.poll_ready(cx.now, &self.quorum);
        self.moves.confirm_holders(cx.now, &overview!(self), &self.transport);
        self.moves.poll_absence(cx, &overview!(self));
        self.changes.record(self.moves.poll_services(cx.now, &overview!(self), &self.transport));
        if self.moves.has_pending() {
            self.moves.record_moves(cx, false, &overview!(self));
        }
        self.poll_verdict(cx);
    }

    /// In a majority, acquires and releases what the voters' grants call for.
    fn poll_permits(&mut self, cx: &mut Context<'_>) {
        let local = self.addresses.local();
        let group_of = |address| local.configured(address).and_then(|one| one.group.as_ref()).ok_or(address);
        let withdrawn = self.quorum.poll_permits(cx.now, self.pace.timing(), group_of);
        if !withdrawn.is_empty() {
            if self.pace.fence() == Fence::Packets {
                self.addresses.block(&withdrawn);
                self.quorum.close_blocked(&withdrawn);
            }
            self.beacons.leftovers_changed();
            self.changes.record(self.quorum.report_withdrawal(cx, withdrawn));
        }
        self.apply_lease_effects(cx);
    }

    /// In a pair, acquires and releases what the partner's heartbeats and beacons call for.
    #[inline]
    fn poll_pair(&mut self, cx: &mut Context<'_>) {
        if let Some(partner) = self.quorum.leases().partner() {
            self.follow_partner(cx, partner);
        }
    }

    #[inline(never)]
    fn follow_partner(&mut self, cx: &mut Context<'_>, partner: Member) {
        self.changes.record(self.beacons.follow(cx, &beacon_parts!(self), &self.quorum));
        let Some(steps) = self.beacons.poll_pair(cx, &beacon_parts!(self), &mut self.quorum) else { return };
        self.apply_lease_effects(cx);
        if self.addresses.has_stuck() && self.quorum.leases().lease_end().is_some() {
            self.silence_stuck_addresses(cx);
        }
        if steps.changed && !self.quorum.leases().is_live(cx.now, partner) {
            self.assignment.invalidate();
        }
        steps.announce.into_iter().for_each(|address| self.addresses.announce(cx, address));
        self.changes.record(Changed::STATUS.when(!steps.partner_changed.is_empty()));
        for address in steps.partner_changed {
            self.addresses.partner_served(address, self.peers.by_member(partner).map(|(at, _)| at));
            self.moves.observe_holder(cx.now, address, &overview!(self), &self.transport);
        }
    }

    /// Silences the addresses that this node of a pair cannot remove, once its beacons no longer keep the partner from them.
    #[cold]
    fn silence_stuck_addresses(&mut self, cx: &mut Context<'_>) {
        // The guard interrupts all addresses, and may fail like the daemon. So it must prevent more than downtime.
        let may_wait = self.pace.fence() == Fence::Guard && !self.pace.is_apart(cx, &self.quorum);
        let contested = self.addresses.take_contested(&self.quorum, |address| {
            let is_served_there = self.peers.iter().any(|(_, peer)| peer.up && peer.serves(address));
            is_served_there || (!may_wait && !self.beacons.defends(cx.now, address))
        });
        if contested.is_empty() {
            return;
        }

        self.addresses.block(&contested);
        self.beacons.leftovers_changed();
        self.changes.record(Changed::STATUS);
        match self.pace.fence() {
            // The partner need not wait for an address that no longer answers.
            Fence::Packets => {
                for address in contested {
                    let report = Input::Released(address);
                    if self.quorum.leases().is_relevant(&report) {
                        self.quorum.input(cx.now, report);
                    }
                }
            }
            // The guard acts only when the lease ends.
            Fence::Guard => self.quorum.close_fence(cx.now),
            // The address expires, since its lifetime is not renewed.
            Fence::Kernel => {}
        }
        self.apply_lease_effects(cx);
    }

    /// Changes whenever one part has something new for another.
    fn progress(&self) -> ([u64; 4], bool) {
        let leases = self.quorum.leases();
        let revisions = [
            self.changes.revision(),
            self.addresses.local().offers_revision(),
            leases.changes(),
            leases.offers_changed(),
        ];
        (revisions, self.assignment.cluster_started())
    }

    /// Follows the beginning and the end of the lease.
    fn lease_changes(&mut self, cx: &mut Context<'_>) {
        let changes = self.quorum.log_changes(cx);
        self.changes.record(changes.changed());
        self.moves.follow_quorum_gap(cx.now, changes, &self.peers, &self.addresses);
        if changes.acquired {
            self.addresses.block_leftovers(&self.quorum);
            self.beacons.leftovers_changed();
            self.beacons.holders_changed();
            self.moves.observe_all_holders(cx.now, &overview!(self), &self.transport);
        }
        self.follow_fitness(cx);
    }

    /// Runs the hook `fit` or `unfit` when this node becomes eligible for addresses, or ineligible.
    fn follow_fitness(&mut self, cx: &mut Context<'_>) {
        if let Some(fit) = self.own.update_fitness(cx.now, &self.quorum) {
            let (event, reason) = (
                if fit { NodeEvent::Fit } else { NodeEvent::Unfit },
                self.moves.fitness_reason(cx.now, fit, &overview!(self)),
            );
            self.hooks.node_event(cx, &self.settings.config.hooks, event, reason);
        }
    }

    /// Brings up to date what this node reports, if any input of that has changed.
    fn report_self(&mut self, cx: &mut Context<'_>) {
        let changed = self.changes.take_unreported();
        if self.own.is_state_due(changed, self.assignment.cluster_started(), &self.addresses) {
            self.update_state(cx);
        }
        let is_due =
            self.own.take_offers_due(changed, self.changes.revision(), &self.quorum, &self.addresses);
        if is_due && self.offers_wait_until().is_some() {
            self.own.postpone_offers(cx.now, &mut self.quorum, &self.addresses);
        } else if is_due {
            self.changes.record(self.own.report_offers(
                cx.now,
                &mut self.quorum,
                OfferInputs {
                    endpoint: &self.host.endpoint,
                    settings: &self.settings,
                    peers: &self.peers,
                    health: &self.health,
                    addresses: &self.addresses,
                    beacons: &self.beacons,
                    maintenance: &self.maintenance,
                    shutdown: &self.shutdown,
                },
            ));
            self.changes.record(self.maintenance.movers.retain(|address| self.own.is_pinned(address)));
            self.moves.note_withdrawals(
                cx.now,
                self.quorum.me(),
                &self.quorum.leases().lists(),
                &overview!(self),
            );
        }
        if self.own.are_details_due(cx.now) {
            self.send_details(cx);
        }
    }

    #[inline(never)]
    fn update_state(&mut self, cx: &mut Context<'_>) {
        self.assignment.store_start(cx);
        let state = overview!(self).own_state(self.assignment.cluster_started(), self.shutdown.has_begun());
        if state.flags.is_empty() && !self.own.state().flags.is_empty() {
            self.moves.node_eligible(cx.now, self.quorum.me());
        }
        self.changes.record(self.own.report_state(
            cx,
            state,
            &self.settings,
            &mut self.quorum,
            &self.maintenance,
        ));
        let before = self.own.update_eligibility(&self.health, &self.addresses, &self.maintenance);
        self.moves.checks_changed(cx.now, self.quorum.me(), &before, self.own.results());
        let details = overview!(self).details(cx.now, &self.transport, self.router_watch.encoded());
        self.moves.orders_reported(cx.now, self.settings.endpoint.ip(), &details.orders);
        if self.own.update_details(cx.now, details) {
            self.send_details(cx);
        }
    }

    #[inline(never)]
    fn send_details(&mut self, cx: &mut Context<'_>) {
        self.own.details_were_sent(cx.now);
        self.transport.broadcast(cx, &self.details_message(cx.now));
    }

    /// Begins the shutdown. A second order ends the handover.
    pub(super) fn stop(&mut self, cx: &mut Context<'_>) {
        if self.shutdown.is_releasing() {
            return;
        }
        cx.notice(Notice::Stopping);
        if self.shutdown.has_begun() {
            return self.release_all(cx);
        }
        warn_if_quorum_ends(cx, &self.settings, &self.peers, &self.quorum);
        self.changes.record(self.shutdown.begin_handover(cx, &self.quorum));
    }

    /// Takes the next step of a shutdown, if what it waits for has happened.
    #[inline(never)]
    fn poll_shutdown(&mut self, cx: &mut Context<'_>) {
        match self.shutdown {
            Shutdown::Running | Shutdown::Exited => {}
            Shutdown::HandingOver { .. } => {
                let has_claim = |address| self.addresses.claims().is_configured(address);
                if self.shutdown.poll_handover(cx, has_claim, &self.settings, &self.peers, &self.quorum) {
                    self.release_all(cx);
                }
            }
            Shutdown::Releasing { .. } if self.addresses.services().is_waiting() => {
                self.shutdown.extend_release(cx.now);
            }
            Shutdown::Releasing { .. } => {
                self.shutdown.extend_limit(self.hooks.awaited_until());
                let is_late = self.shutdown.is_release_late(cx.now, !self.hooks.is_idle());
                self.addresses.poll_routes(cx);
                let is_idle = self.hooks.is_idle()
                    && self.addresses.routes().is_idle()
                    && self.addresses.claims().is_idle()
                    && self.addresses.sockets().is_idle();
                if is_late || self.addresses.local().is_empty() && is_idle {
                    self.shutdown.begin_confirming(cx.now, self.pace.timing().retry);
                    self.poll_confirming(cx);
                }
            }
            Shutdown::Confirming { .. } => self.poll_confirming(cx),
            Shutdown::Lingering { .. } => self.shutdown.poll_exit(cx),
        }
    }

    /// Once the voters know of the release, gives up whatever is still under way, and prepares the exit.
    fn poll_confirming(&mut self, cx: &mut Context<'_>) {
        let retry = self.pace.timing().retry;
        if !self.shutdown.poll_confirming(cx.now, retry, &self.peers, &self.transport, &mut self.quorum) {
            return;
        }
        self.addresses.abandon_claims(cx);
        self.hooks.abandon(cx);
        self.addresses.store_sockets(cx, &self.host);
        self.moves.record_moves(cx, true, &overview!(self));
        self.moves.store_served_until(cx, &self.host);
        self.resign(cx);
        let last_heartbeat = self.quorum.leases().spaced_heartbeat(cx.now).unwrap_or(cx.now);
        self.shutdown.linger(last_heartbeat);
    }

    fn release_all(&mut self, cx: &mut Context<'_>) {
        self.changes.record(self.shutdown.begin_release(cx));
        self.health.stop(cx);
        self.quorum.retire(cx.now);
        self.resign(cx);
    }

    /// If this node leads, another is elected at once.
    fn resign(&mut self, cx: &mut Context<'_>) {
        self.quorum.resign();
        self.apply_lease_effects(cx);
    }
}
