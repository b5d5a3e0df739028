//! Shows in the status which holders have yet to promote their service, and what they wait for.

use alloc::collections::BTreeSet;
use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::Member;

use super::Overview;
use crate::api::hook_types::{HookWait, PendingHook};
use crate::api::status::Status;
use crate::hooks::Hooks;
use crate::hooks::promotions::promoting_hook;

impl Overview<'_> {
    pub(crate) fn add_pending_hooks(&self, now: Instant, status: &mut Status, hooks: &Hooks) {
        let config = &self.settings.config.hooks;
        let promoting: BTreeSet<IpAddr> = hooks.promoting(config).collect();
        let demoting: BTreeSet<IpAddr> = hooks.demoting().collect();
        let me = self.quorum.me();

        for entry in &mut status.addresses {
            let address = entry.address;
            let Some(hook) = promoting_hook(config, address) else { continue };
            let Some(holder) = entry.assigned_to().map(Member) else { continue };

            let waits_for = if holder == me && promoting.contains(&address) {
                hooks.wait_of(address)
            } else if self
                .peers
                .by_member(holder)
                .is_some_and(|(_, peer)| peer.hooks.promoting.contains(address))
            {
                // Its heartbeats do not say what it waits for, but this node hears the same demotions.
                let other = self.peers.yet_to_demote(now, address).find(|node| *node != holder);
                let former = if demoting.contains(&address) { Some(me) } else { other };
                former.map(|node| HookWait::Demotion { node: node.0 })
            } else {
                continue;
            };
            entry.pending_hook = Some(PendingHook { hook: hook.into(), waits_for });
        }
    }
}
