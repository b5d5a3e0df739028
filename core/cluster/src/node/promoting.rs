//! Tells the [promotions](crate::hooks::promotions) what they wait for, and the other nodes when a demotion has ended.

use standin_base::time::Instant;
use standin_leases::Plant;

use super::Node;
use crate::addresses::life_cycle::AddressState;
use crate::api::hook_types::HookWait;
use crate::changes::Changed;
use crate::context::Context;
use crate::hooks::promotions::HookRole;
use crate::transport::hook_progress::Listed;

impl Node {
    /// Runs the hooks that promote a service, unless they have to wait. To be called after serials have been issued.
    #[inline]
    pub(super) fn poll_promotions(&mut self, cx: &mut Context<'_>) {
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
            if self.settings.plants.has(Plant::PromotionDoesNotWait) {
                return None;
            }
            let former = self.peers.yet_to_demote(now, address).next();
            former.map(|node| HookWait::Demotion { node: node.0 })
        };
        self.changes.record(self.hooks.poll_promotions(cx, &self.settings.config.hooks, served, obstacle));
    }

    pub(super) fn hook_ended(&mut self, now: Instant, role: HookRole) {
        // A heartbeat that cannot list the remaining demotions would end no wait.
        if role == HookRole::Demotion && Listed::demotions(self.hooks.demoting()) != Listed::All {
            self.quorum.leases_mut().hasten_heartbeat(now);
        }
        self.changes.record(Changed::STATUS.when(role != HookRole::Other));
    }
}
