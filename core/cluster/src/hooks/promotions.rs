//! The hooks that promote a service wait until no other host's service can still be promoted.
//!
//! A *promotion* is the MASTER call of `on-state`, or an address's own `address-up`. A *demotion* is the call after MASTER, or
//! the own `address-down`. Promotions wait outside the queues: otherwise two hosts that swap addresses would block each other.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::Placed;
use standin_base::time::{Duration, Instant};

use super::jobs::{address_variables, job};
use super::{Hooks, UP};
use crate::addresses::serials::Serial;
use crate::api::config::HookConfig;
use crate::api::hook_types::HookWait;
use crate::changes::Changed;
use crate::context::Context;

/// What a hook does to the service of its address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HookRole {
    Promotion,
    Demotion,
    Other,
}

impl HookRole {
    /// The role of any hook but `on-state`.
    pub(super) fn of(name: &str) -> Self {
        if name == UP[1] {
            Self::Promotion
        } else if name == HookConfig::OWN_DOWN {
            Self::Demotion
        } else {
            Self::Other
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) enum PromotingHook {
    Master,
    OwnUp,
}

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Promotion {
    tells_master: bool,
    runs_own_up: bool,
    reason: String,
    /// When the wait for a demotion began.
    since: Instant,
    waits_for: Option<HookWait>,
}

impl Promotion {
    /// Returns whether it waits for something else than before.
    fn follow(&mut self, now: Instant, obstacle: Option<HookWait>, timeout: Duration) -> bool {
        let before = self.waits_for;
        // A host learns of a demotion only once it hears others.
        if before == Some(HookWait::Contact) {
            self.since = now;
        }

        self.waits_for = match obstacle {
            Some(HookWait::Demotion { .. }) if now.since(self.since) >= timeout => None,
            obstacle => obstacle,
        };
        self.waits_for != before
    }
}

/// The promotions that are not queued yet.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Promotions {
    waiting: BTreeMap<IpAddr, Promotion>,
    is_due: bool,
}

impl Promotions {
    pub(super) fn request(&mut self, now: Instant, address: IpAddr, hook: PromotingHook, reason: String) {
        let new = Promotion { reason, since: now, ..Promotion::default() };
        let promotion = self.waiting.entry(address).or_insert(new);
        match hook {
            PromotingHook::Master => promotion.tells_master = true,
            PromotingHook::OwnUp => promotion.runs_own_up = true,
        }
        self.is_due = true;
    }

    pub(super) fn cancel(&mut self, address: IpAddr) {
        self.waiting.remove(&address);
    }

    pub(super) fn has(&self, address: IpAddr) -> bool {
        self.waiting.contains_key(&address)
    }
}

impl Hooks {
    /// Something has happened that may end a wait.
    pub(crate) fn recheck_promotions(&mut self) {
        self.promotions.is_due = !self.promotions.waiting.is_empty();
    }

    pub(crate) const fn are_promotions_due(&self) -> bool {
        self.promotions.is_due
    }

    /// Queues the promotions that have no `obstacle`. `served` describes an address if this node serves it.
    pub(crate) fn poll_promotions<'a>(
        &mut self,
        cx: &mut Context<'_>,
        config: &HookConfig,
        served: impl Fn(IpAddr) -> Option<(&'a Placed, Serial)>,
        obstacle: impl Fn(IpAddr) -> Option<HookWait>,
    ) -> Changed {
        self.promotions.is_due = false;
        let mut has_changed = false;
        let mut ready = Vec::new();
        for (&address, promotion) in &mut self.promotions.waiting {
            has_changed |= promotion.follow(cx.now, obstacle(address), config.timeout);
            if promotion.waits_for.is_none() {
                ready.extend(served(address));
            }
        }

        for (place, serial) in ready {
            if let Some(promotion) = self.promotions.waiting.remove(&place.address) {
                self.promote(cx, config, place, serial, promotion);
            }
        }
        Changed::STATUS.when(has_changed)
    }

    /// A reload may have removed the hooks since they were requested.
    fn promote(
        &mut self,
        cx: &mut Context<'_>,
        config: &HookConfig,
        place: &Placed,
        serial: Serial,
        promotion: Promotion,
    ) {
        let address = place.address;
        if promotion.tells_master && config.on_state.contains_key(&address) {
            self.states.served(place, serial, promotion.reason.clone());
            self.start_states(cx, config);
        }
        if promotion.runs_own_up
            && let Some(command) = config.own_up.get(&address)
        {
            let variables = address_variables(place, serial, promotion.reason);
            self.queue(cx, config, Some(address), UP[1], job(config, UP[1], command, variables));
        }
    }

    /// What the promotion of an address waits for.
    pub(crate) fn wait_of(&self, address: IpAddr) -> Option<HookWait> {
        self.promotions.waiting.get(&address)?.waits_for
    }

    /// The addresses whose promotion waits or runs. One may come several times.
    pub(crate) fn promoting(&self, config: &HookConfig) -> impl Iterator<Item = IpAddr> {
        let without_serial =
            self.deferred.keys().filter(|address| promoting_hook(config, **address).is_some());
        let unqueued = without_serial.chain(self.promotions.waiting.keys()).copied();
        unqueued.chain(self.states.promoting()).chain(self.with_queued(UP[1]))
    }

    /// The addresses whose demotion is queued or runs. One may come twice.
    pub(crate) fn demoting(&self) -> impl Iterator<Item = IpAddr> {
        self.states.demoting().chain(self.with_queued(HookConfig::OWN_DOWN))
    }

    fn with_queued(&self, name: &'static str) -> impl Iterator<Item = IpAddr> {
        let found =
            self.addresses.iter().filter(move |(_, queue)| queue.iter().any(|hook| hook.name == name));
        found.map(|(address, _)| *address)
    }
}

/// The name of the hook that promotes an address's service, if it has one.
pub(crate) fn promoting_hook(config: &HookConfig, address: IpAddr) -> Option<&'static str> {
    if config.on_state.contains_key(&address) {
        Some(HookConfig::ON_STATE)
    } else {
        config.own_up.contains_key(&address).then_some(UP[1])
    }
}
