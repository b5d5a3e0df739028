//! Brings the host's addresses in line with the assignment, and tells the other parts what that has changed.

use alloc::string::String;
use core::net::IpAddr;

use standin_base::host::Placed;
use standin_base::time::Duration;
use standin_leases as leases;
use standin_leases::Mode;

use super::Node;
use crate::addresses::claiming::Published;
use crate::addresses::life_cycle::AddressState;
use crate::addresses::local::Outcome;
use crate::changes::Changed;
use crate::context::Context;
use crate::history::repair;
use crate::transport::wire::Message;

impl Node {
    /// Takes the next step for each address whose assignment or kernel state has changed.
    #[inline(never)]
    pub(super) fn reconcile(&mut self, cx: &mut Context<'_>) {
        while let Some(address) = self.addresses.next_marked().or_else(|| {
            let is_defended = |address| self.beacons.defends(cx.now, address);
            let is_barred = |address| self.beacons.is_barred(address);
            self.addresses.next_aborted_wait(
                cx,
                &self.peers,
                &self.quorum,
                &self.pace,
                is_defended,
                is_barred,
            )
        }) {
            let state = self.address_state(address);
            if self.addresses.delays_release(cx, address, state, &self.quorum) {
                continue;
            }
            self.decide_about_sockets(cx, address, state == AddressState::Open);
            let was_kept = self.addresses.local().kept_place(address).cloned();
            let outcome = self.addresses.reconcile(cx, address, &self.settings, &self.quorum, &self.peers);
            if !matches!(outcome, Outcome::Pending | Outcome::Absent(_)) {
                let are_intact = self.addresses.resume_sockets_of(address);
                self.clients.address_returned(cx, address, are_intact, &mut self.transport);
            }
            let published =
                self.addresses.follow_claim(cx, address, &outcome, &self.settings, &mut self.quorum);
            self.claim_published(cx, address, published);
            self.clients.after_reconcile(
                cx,
                (address, &outcome, was_kept.as_ref()),
                &self.settings,
                &self.peers,
                &mut self.transport,
                &self.addresses,
            );
            self.addresses.unblock_if_wanted(address, &self.quorum);
            let report = match outcome {
                Outcome::Pending => continue,
                Outcome::Absent(_) => leases::Input::Released(address),
                Outcome::Present | Outcome::Acquired(_) | Outcome::Repaired { .. } => {
                    leases::Input::Acquired(address)
                }
            };
            self.addresses.follow_provisional(cx, address, &outcome, &self.quorum, &self.pace);
            self.address_changed(cx, outcome);
            if self.quorum.leases().is_relevant(&report) {
                self.quorum.input(cx.now, report);
                self.apply_lease_effects(cx);
            }
        }
    }

    /// Before an address is released: its clients are reset at once, or its sockets are kept until another node has it.
    fn decide_about_sockets(&mut self, cx: &mut Context<'_>, address: IpAddr, is_open: bool) {
        // IPv6 sockets need the packet fence, which ends with the daemon.
        let may_keep = self.settings.config.keep_connections > Duration::ZERO
            && !(address.is_ipv6() && self.shutdown.has_begun());
        let is_closed = self.clients.before_reconcile(
            cx,
            (address, is_open, may_keep),
            &self.peers,
            &self.transport,
            &self.quorum,
            &self.addresses,
        );
        let is_released = !is_open && self.addresses.local().configured(address).is_some();
        if is_released
            && self.addresses.begin_keeping(cx.now, address, is_closed, &self.settings)
            && (self.peers.iter().any(|(_, peer)| peer.serves(address))
                || self.beacons.unheard_holder(cx.now, address, &self.peers).is_some())
        {
            self.addresses.address_taken(address);
        }
    }

    /// Issues serials and runs claims. To be called after reconciling.
    pub(super) fn poll_serials_and_claims(&mut self, cx: &mut Context<'_>) {
        let run_hook = |cx: &mut Context<'_>, place: &Placed, serial| {
            self.hooks.serial_issued(cx, &self.settings.config.hooks, place, serial);
        };
        let issued =
            self.addresses.poll_serials(cx, run_hook, &mut self.transport, &mut self.quorum, &self.pace);
        if issued != Changed::NOTHING {
            let serials = self.addresses.serials().all().map(|(address, serial)| (address, serial.0));
            self.moves.serials_reported(cx.now, self.settings.endpoint.ip(), serials);
        }
        self.changes.record(issued);

        if self.addresses.claims().has_work(cx.now) {
            self.poll_claims(cx);
        }
        if !self.shutdown.has_begun() {
            self.addresses.poll_probe(cx, &self.settings, &self.quorum);
        }
    }

    #[inline(never)]
    fn poll_claims(&mut self, cx: &mut Context<'_>) {
        if self.pace.is_apart(cx, &self.quorum) {
            self.addresses.yield_lost_claims(
                cx.now,
                &self.quorum,
                |config| self.beacons.seems_isolated(config),
                |config| self.beacons.lost_route_for(config).is_some(),
            );
        }

        let Some((addresses, changed)) =
            self.addresses.poll_claims(cx, &self.peers, &self.quorum, &self.pace)
        else {
            return;
        };
        for address in addresses {
            let published = self.addresses.publish_claim(cx, address, &mut self.quorum);
            self.claim_published(cx, address, published);
        }
        self.changes.record(changed);
    }

    fn claim_published(&mut self, cx: &mut Context<'_>, address: IpAddr, published: Published) {
        self.changes.record(published.changed);
        if published.affects_holder {
            self.moves.observe_holder(cx.now, address, &overview!(self), &self.transport);
            self.move_arrived(cx, address);
        }
    }

    /// Follows what reconciling an address on this host has found.
    fn address_changed(&mut self, cx: &mut Context<'_>, outcome: Outcome) {
        let is_exclusive = matches!(outcome, Outcome::Acquired(_)) && self.quorum.mode() != Mode::Pair;
        let address = match outcome {
            Outcome::Pending | Outcome::Present | Outcome::Absent(None) => return,
            Outcome::Acquired(place) => {
                self.addresses.count_unverified_arrival(place.address);
                self.addresses.announce(cx, place.address);
                self.doubt_takeover(cx.now, place.address);
                self.address_hook(cx, &place, true);
                self.move_arrived(cx, place.address);
                place.address
            }
            Outcome::Absent(Some(place)) => {
                self.beacons.forget_takeover(place.address);
                self.address_hook(cx, &place, false);
                place.address
            }
            Outcome::Repaired { since, from, to } => {
                self.address_repaired(cx, cx.now.since(since), from, &to);
                to.address
            }
        };
        self.addresses.mark_routes_of(address);
        self.moves.observe_holder(cx.now, address, &overview!(self), &self.transport);
        if is_exclusive {
            self.moves.acquired_exclusively(cx.now, address, &self.quorum, &self.pace);
        }
    }

    pub(super) fn poll_hooks(&mut self, cx: &mut Context<'_>) {
        let has_lease = self.quorum.leases().lease_end().is_some_and(|end| cx.now < end);
        self.hooks.poll(cx, &self.settings.config.hooks, |address| {
            let state = self.addresses.state(address, &self.quorum);
            (has_lease && state == AddressState::Open).then_some(())?;
            let place = self.addresses.local().held().find(|place| place.address == address)?;
            Some((place, self.addresses.serials().current(address)))
        });
        self.changes.record(self.host.set_failed_hook(self.failed_hook()));
    }

    fn address_hook(&mut self, cx: &mut Context<'_>, place: &Placed, up: bool) {
        let now = cx.now;
        let serial = if up {
            self.addresses.serials().current(place.address)
        } else {
            self.addresses.serials().last(place.address)
        };
        self.hooks.address_event(cx, &self.settings.config.hooks, (place, up, serial), || {
            self.moves.hook_reason(now, place.address, up, &overview!(self))
        });
    }

    fn address_repaired(&mut self, cx: &mut Context<'_>, downtime: Duration, from: String, place: &Placed) {
        let (address, to) = (place.address, place.interface.clone());
        self.addresses.announce(cx, address);
        if from == to {
            // What the hook has set up may have vanished with the address.
            let reason = self.moves.describe(&repair(from.clone(), to.clone()), &self.settings, &self.host);
            let serial = self.addresses.serials().current(address);
            self.hooks.address_event(cx, &self.settings.config.hooks, (place, true, serial), || reason);
        }
        let message = Message::Repaired { address, from: from.clone(), to: to.clone(), downtime: downtime.0 };
        self.transport.broadcast(cx, &message);
        self.moves.repaired(cx.now, (self.quorum.me(), address), (from, to), downtime);
    }
}
