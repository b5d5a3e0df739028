//! Tells the [promotions](crate::hooks::promotions) what they wait for, and the other nodes when a demotion has ended.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::Plant;

use super::Node;
use crate::addresses::life_cycle::AddressState;
use crate::api::config::HookConfig;
use crate::api::hook_types::HookWait;
use crate::changes::Changed;
use crate::context::Context;
use crate::hooks::promotions::{HookRole, promoting_hook};
use crate::transport::hook_progress::Listed;

impl Node {
    /// Runs the hooks that promote a service, unless they have to wait. To be called after serials have been issued.
    #[inline]
    pub(super) fn poll_promotions(&mut self, cx: &mut Context<'_>) {
        if self.beacons.poll_isolation(cx, &beacon_parts!(self)) {
            self.hooks.recheck_promotions();
        }
        if self.hooks.are_promotions_due() {
            self.check_promotions(cx);
        }
    }

    #[inline(never)]
    fn check_promotions(&mut self, cx: &mut Context<'_>) {
        let now = cx.now;
        let served = |address| {
            if self.addresses.state(address, &self.quorum) != AddressState::Open {
                return None;
            }
            self.addresses.local().place(address).zip(self.addresses.serials().current(address))
        };
        let obstacle = |address| {
            if self.beacons.delays_promotion_for(address) {
                return Some(HookWait::Contact);
            }
            if self.settings.plants.has(Plant::PromotionDoesNotWait) {
                return None;
            }
            let by_heartbeats = self.peers.yet_to_demote(now, address).next();
            let former = by_heartbeats.or_else(|| self.beacons.yet_to_demote(now, address, &self.peers));
            former.map(|node| HookWait::Demotion { node: node.0 })
        };
        self.changes.record(self.hooks.poll_promotions(cx, &self.settings.config.hooks, served, obstacle));
    }

    /// This node has acquired an address. If it may be isolated, it does not promote the service yet.
    pub(super) fn doubt_takeover(&mut self, now: Instant, address: IpAddr) {
        if promoting_hook(&self.settings.config.hooks, address).is_some()
            && !self.settings.plants.has(Plant::IsolatedHostIsPromoted)
        {
            self.beacons.doubt_takeover(now, address, &beacon_parts!(self));
        }
    }

    /// The same for the held addresses that had no such hook `before` a reload.
    pub(super) fn doubt_new_promotions(&mut self, now: Instant, before: &HookConfig) {
        let held = self.addresses.local().held().map(|place| place.address);
        let without_hook: Vec<IpAddr> =
            held.filter(|address| promoting_hook(before, *address).is_none()).collect();
        for address in without_hook {
            self.doubt_takeover(now, address);
        }
    }

    pub(super) fn hook_ended(&mut self, now: Instant, role: HookRole) {
        // A heartbeat that cannot list the remaining demotions would end no wait.
        if role == HookRole::Demotion && Listed::demotions(self.hooks.demoting()) != Listed::All {
            self.quorum.leases_mut().hasten_heartbeat(now);
        }
        self.changes.record(Changed::STATUS.when(role != HookRole::Other));
    }
}
