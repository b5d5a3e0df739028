//! The order in which hooks run. Addresses never wait for them.
//!
//! The hooks of one address run one after the other, and so do those of the whole node. An address's hook also waits
//! for the node's hooks that were queued before it, except those of checks. `node-lost` is queued under the lost node's address. It neither
//! delays other hooks nor waits for them.
//!
//! `at-once` limits the running `address-up` hooks, and separately the `address-down` hooks. So that slow hooks do not hold
//! up the latter, three things change after [`HookConfig::SLOW`]: a running one no longer counts towards the limit; a waiting
//! one cancels the `address-up` hooks of its address that have not started; and it passes node hooks that have a long timeout.
//!
//! `on-state` has queues of its own, in `states`. Of the other hooks it waits only for `start`.
//! MASTER and an address's own `address-up` are queued only when [`promotions`] allows it.

mod checks;
mod jobs;
pub(crate) mod promotions;
mod states;

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::cell::LazyCell;
use core::net::IpAddr;

use standin_base::failure::Failure;
use standin_base::host::Placed;
use standin_base::time::{Duration, Instant};

use self::checks::ReportedChecks;
use self::jobs::{address_variables, environment, job};
use self::promotions::{HookRole, PromotingHook, Promotions};
use self::states::States;
use crate::addresses::local::LocalAddresses;
use crate::addresses::serials::Serial;
use crate::api::config::{Config, HookConfig};
use crate::api::host::{FailedHook, Job};
use crate::api::notice::Notice;
use crate::context::{Context, Purpose};
use crate::health::HealthChecks;

/// The most hooks in one queue. Beyond that the two oldest that wait are dropped: an event and its opposite.
const QUEUED_MAX: usize = 64;

/// The longest timeout that fits into an ordinary shutdown, and that an `address-down` waits out for a hook of the node.
const SHORT_TIMEOUT: Duration = Duration::from_secs(20);

const RELOADED: &str = "the configuration was reloaded";
const NODE_LOST: &str = "node-lost";
/// The names of the hook in `[commands]`, and of an address's own.
const UP: [&str; 2] = ["address-up", "address.address-up"];
const DOWN: [&str; 2] = ["address-down", HookConfig::OWN_DOWN];

/// An event of the whole node.
#[derive(Clone, Copy, Debug)]
pub(super) enum NodeEvent {
    Start,
    Fit,
    Unfit,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Hook {
    /// Counts up over all queues.
    serial: u64,
    name: String,
    /// None once it is running.
    job: Option<Job>,
    #[cfg_attr(feature = "serde", serde(default))]
    queued: Option<Instant>,
}

impl Hook {
    fn is_down(&self) -> bool {
        DOWN.contains(&self.name.as_str())
    }

    fn is_overdue(&self, now: Instant) -> bool {
        self.is_down() && self.queued.is_some_and(|queued| now.since(queued) >= HookConfig::SLOW)
    }
}

/// The hooks that run or wait. The first of each queue runs, or is next.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(default))]
pub(super) struct Hooks {
    serial: u64,
    node: VecDeque<Hook>,
    /// No queue here is empty.
    addresses: BTreeMap<IpAddr, VecDeque<Hook>>,
    /// The reason of each `address-up` that waits for the serial of its address.
    deferred: BTreeMap<IpAddr, String>,
    /// When the hooks started that count towards the limit: `address-up`, and `address-down`.
    counted: [BTreeMap<IpAddr, Instant>; 2],
    /// The [`Job::SetCleanup`] of each address whose own `address-down` is owed, even if a reload removes the address.
    cleanups: BTreeMap<IpAddr, Job>,
    /// The addresses for which the host has run that hook by itself.
    cleaned_up: BTreeSet<IpAddr>,
    /// The hooks whose last run has failed, oldest first.
    failed: Vec<FailedHook>,
    /// Until when a shutdown waits for hooks, beyond its usual limit.
    awaited_until: Option<Instant>,
    states: States,
    checks: ReportedChecks,
    promotions: Promotions,
}

impl Hooks {
    /// Queues the hook for an event of the whole node, if one is configured.
    pub(super) fn node_event(
        &mut self,
        cx: &mut Context<'_>,
        config: &HookConfig,
        event: NodeEvent,
        reason: String,
    ) {
        let (name, command) = match event {
            NodeEvent::Start => ("start", &config.start),
            NodeEvent::Fit => ("fit", &config.fit),
            NodeEvent::Unfit => ("unfit", &config.unfit),
        };
        if let Some(command) = command {
            self.queue(cx, config, None, name, job(config, name, command, [("REASON", reason)]));
        }
    }

    /// Queues the next `check-down` or `check-up`. One at a time keeps a hundred failing checks from crowding out other hooks.
    pub(super) fn follow_checks(&mut self, cx: &mut Context<'_>, config: &HookConfig, health: &HealthChecks) {
        if config.check_down.is_none() && config.check_up.is_none() {
            self.checks = ReportedChecks::default();
        } else if self.node.is_empty()
            && let Some((name, check, reason)) = self.checks.next(health)
            && let Some(command) = if name == checks::UP { &config.check_up } else { &config.check_down }
        {
            self.queue(
                cx,
                config,
                None,
                name,
                job(config, name, command, [("CHECK", check), ("REASON", reason)]),
            );
        }
    }

    /// Queues `address-up` or `address-down`, if it is configured. Without a serial the first waits for it, and the second is
    /// dropped with the first.
    pub(super) fn address_event(
        &mut self,
        cx: &mut Context<'_>,
        config: &HookConfig,
        (place, up, serial): (&Placed, bool, Option<Serial>),
        reason: impl FnOnce() -> String,
    ) {
        let reason = LazyCell::new(reason);
        let reason = || String::clone(&reason);
        let address = place.address;
        self.deferred.remove(&address);
        self.cleaned_up.remove(&address);
        if !up {
            self.promotions.cancel(address);
        }
        self.failed.retain(|one| one.address != Some(address));
        if self.states.has(address) && (!up || config.on_state.contains_key(&address)) {
            match (up, serial) {
                (true, Some(_)) => self.promotions.request(cx.now, address, PromotingHook::Master, reason()),
                (true, None) => _ = self.deferred.insert(address, reason()),
                (false, _) => self.states.released(address, reason()),
            }
            self.start_states(cx, config);
        }
        if up {
            return self.address_up(cx, config, (place, serial), [true; 2], reason);
        }
        let own = if let Some(Job::SetCleanup { command, .. }) = self.cleanups.remove(&address) {
            command
        } else {
            None
        };
        let Some(serial) = serial.filter(|_| own.is_some() || config.address_down.is_some()) else { return };
        let variables = address_variables(place, serial, reason());
        for (name, command) in [(DOWN[1], &own), (DOWN[0], &config.address_down)] {
            if let Some(command) = command {
                self.queue(cx, config, Some(address), name, job(config, name, command, variables.clone()));
            }
        }
    }

    /// Queues `on-state` where checks, links or the shutdown have changed the state.
    #[inline]
    pub(super) fn follow_states(
        &mut self,
        cx: &mut Context<'_>,
        config: &HookConfig,
        host: (&LocalAddresses, &HealthChecks),
        is_stopping: bool,
    ) {
        if !config.on_state.is_empty() {
            self.states.follow(config, host, is_stopping, &self.promotions);
        }
        if !self.states.is_idle() {
            self.start_states(cx, config);
        }
    }

    fn start_states(&mut self, cx: &mut Context<'_>, config: &HookConfig) {
        let has_started = self.node.front().is_none_or(|hook| hook.name != "start");
        if has_started && self.states.start(cx, config) && config.timeout > SHORT_TIMEOUT {
            self.await_next(cx.now, config.timeout);
        }
    }

    /// The running `on-state` of an address has ended.
    pub(super) fn state_finished(
        &mut self,
        cx: &mut Context<'_>,
        config: &HookConfig,
        address: IpAddr,
        failure: Option<Failure>,
    ) -> HookRole {
        let role = self.states.finished(address, failure.is_some());
        self.record_result(cx, config, (HookConfig::ON_STATE.into(), Some(address)), failure);
        role
    }

    /// The host has run an address's `on-state`, because this daemon was frozen.
    pub(super) fn state_cleaned_up(&mut self, address: IpAddr) {
        self.states.cleaned_up(address);
    }

    /// Registers the address's cleanup, and requests those of [`UP`] that are `wanted`.
    fn address_up(
        &mut self,
        cx: &mut Context<'_>,
        config: &HookConfig,
        (place, serial): (&Placed, Option<Serial>),
        wanted: [bool; 2],
        reason: impl FnOnce() -> String,
    ) {
        let (address, commands) = (place.address, up_commands(config, place.address));
        let down = config.own_down.get(&address);
        let has_cleanup = down.is_some() || self.cleanups.contains_key(&address);
        if commands == [None; 2] && !has_cleanup {
            return;
        }
        let Some(serial) = serial else {
            self.deferred.entry(address).or_insert_with(reason);
            return;
        };
        if has_cleanup {
            let environment =
                environment(address_variables(place, serial, "the daemon has ended or is frozen".into()));
            let cleanup =
                Job::SetCleanup { address, command: down.cloned(), environment, timeout: config.timeout };
            self.cleanups.insert(address, cleanup.clone());
            cx.run(cleanup);
        }
        let reason = reason();
        if wanted[0]
            && let Some(command) = commands[0]
        {
            let variables = address_variables(place, serial, reason.clone());
            self.queue(cx, config, Some(address), UP[0], job(config, UP[0], command, variables));
        }
        if wanted[1] && commands[1].is_some() {
            self.promotions.request(cx.now, address, PromotingHook::OwnUp, reason);
        }
    }

    /// Runs `address-up` for the `held` addresses if it has changed or had failed, and forgets the failures of changed hooks.
    /// With `forgets_all`, as after an operator's reload, it forgets the others too.
    pub(super) fn reloaded<'a>(
        &mut self,
        cx: &mut Context<'_>,
        [before, config]: [&HookConfig; 2],
        held: impl Iterator<Item = (&'a Placed, Option<Serial>)>,
        forgets_all: bool,
    ) {
        let held: Vec<_> = held.collect();
        for address in self.states.reloaded(cx, [before, config], &held) {
            self.promotions.request(cx.now, address, PromotingHook::Master, RELOADED.into());
        }
        let failed = self.failed.clone();
        self.failed.retain(|one| !forgets_all && command_of(before, one) == command_of(config, one));
        let failed: BTreeSet<_> = failed.iter().map(|one| (one.address, one.hook.as_str())).collect();
        for (place, serial) in held {
            let [old, new] = [before, config].map(|config| up_commands(config, place.address));
            let wanted =
                [0, 1].map(|at| old[at] != new[at] || failed.contains(&(Some(place.address), UP[at])));
            let [old, new] = [before, config]
                .map(|config| (config.own_down.get(&place.address), config.timeout, config.at_once));
            if wanted != [false; 2] || old != new {
                self.address_up(cx, config, (place, serial), wanted, || RELOADED.into());
            }
        }
    }

    /// The host has run an address's own `address-down`, because this daemon was frozen.
    pub(super) fn cleaned_up(&mut self, address: IpAddr) {
        if self.cleanups.contains_key(&address) {
            self.cleaned_up.insert(address);
        }
    }

    /// Follows the passing of time. `served` describes an address if this node serves it under a lease.
    pub(super) fn poll<'a>(
        &mut self,
        cx: &mut Context<'_>,
        config: &HookConfig,
        served: impl Fn(IpAddr) -> Option<(&'a Placed, Option<Serial>)>,
    ) {
        self.states.resume(&served);
        if self.cleaned_up.is_empty() && self.counted[1].is_empty() && self.addresses.is_empty() {
            return;
        }
        for held in self.cleaned_up.clone().into_iter().filter_map(served) {
            self.cleaned_up.remove(&held.0.address);
            self.address_up(cx, config, held, [false, true], || "the daemon was frozen".into());
        }
        self.counted[1].retain(|_, started| cx.now.since(*started) < HookConfig::SLOW);
        if self.node.is_empty() || config.timeout > SHORT_TIMEOUT {
            for queue in self.addresses.values_mut() {
                if let Some(at) = queue.iter().position(Hook::is_down)
                    && queue[at].is_overdue(cx.now)
                {
                    let running = usize::from(queue[0].job.is_none());
                    queue.drain(running.min(at)..at);
                }
            }
        }
        self.start_waiting(cx, config);
    }

    /// The oldest failure that still applies.
    pub(super) fn failure(&self) -> Option<FailedHook> {
        self.failed.first().map(|first| FailedHook { others: self.failed.len() as u32 - 1, ..first.clone() })
    }

    /// A shutdown waits for as long as hooks succeed, and waits out a long timeout.
    pub(super) const fn awaited_until(&self) -> Option<Instant> {
        self.awaited_until
    }

    /// An address that this node holds has got its serial.
    pub(super) fn serial_issued(
        &mut self,
        cx: &mut Context<'_>,
        config: &HookConfig,
        place: &Placed,
        serial: Serial,
    ) {
        let reason = self.deferred.remove(&place.address);
        self.address_event(cx, config, (place, true, Some(serial)), || {
            reason.unwrap_or_else(|| "it was assigned again before its release had ended".into())
        });
    }

    /// Queues `node-lost`, if it is configured.
    pub(super) fn node_lost(&mut self, cx: &mut Context<'_>, config: &Config, node: IpAddr) {
        if let Some(command) = &config.hooks.node_lost {
            let additional = config.additional_addresses.get(&node).into_iter().flatten();
            let addresses: Vec<String> =
                [&node].into_iter().chain(additional).map(IpAddr::to_string).collect();
            let variables = [
                ("LOST_NODE", node.to_string()),
                ("LOST_NODE_ADDRESSES", addresses.join(" ")),
                ("REASON", alloc::format!("the lease of node {node} has ended")),
            ];
            self.queue(
                cx,
                &config.hooks,
                Some(node),
                NODE_LOST,
                job(&config.hooks, NODE_LOST, command, variables),
            );
        }
    }

    fn queue(
        &mut self,
        cx: &mut Context<'_>,
        config: &HookConfig,
        address: Option<IpAddr>,
        name: &str,
        job: Job,
    ) {
        self.serial += 1;
        let queue = address.map_or(&mut self.node, |address| self.addresses.entry(address).or_default());
        if queue.len() >= QUEUED_MAX {
            for Hook { name: hook, .. } in queue.drain(1..3) {
                cx.notice(Notice::HookFailed {
                    hook,
                    address,
                    failure: Failure::private("dropped: too many are waiting"),
                });
            }
        }
        queue.push_back(Hook {
            serial: self.serial,
            name: name.into(),
            job: Some(job),
            queued: Some(cx.now),
        });
        self.start_next(cx, config, address);
    }

    /// The running hook of an address, or of the node, has ended.
    pub(super) fn finished(
        &mut self,
        cx: &mut Context<'_>,
        config: &HookConfig,
        address: Option<IpAddr>,
        failure: Option<Failure>,
    ) -> HookRole {
        let Some(Hook { name: hook, .. }) = self.queue_of(address).and_then(VecDeque::pop_front) else {
            return HookRole::Other;
        };
        let role = HookRole::of(&hook);
        self.record_result(cx, config, (hook, address), failure);
        if let Some(address) = address {
            self.counted.iter_mut().for_each(|running| _ = running.remove(&address));
            if self.addresses.get(&address).is_some_and(VecDeque::is_empty) {
                self.addresses.remove(&address);
            }
        }
        self.start_next(cx, config, address);
        self.start_waiting(cx, config);
        role
    }

    fn record_result(
        &mut self,
        cx: &mut Context<'_>,
        config: &HookConfig,
        (hook, address): (String, Option<IpAddr>),
        failure: Option<Failure>,
    ) {
        self.failed.retain(|one| one.address != address || one.hook != hook);
        if let Some(failure) = failure {
            self.failed.push(FailedHook { hook: hook.clone(), address, problem: failure.clone(), others: 0 });
            cx.notice(Notice::HookFailed { hook, address, failure });
        } else {
            self.await_next(cx.now, config.timeout);
        }
    }

    fn await_next(&mut self, now: Instant, timeout: Duration) {
        self.awaited_until = self.awaited_until.max(Some(now + timeout + HookConfig::SLOW));
    }

    /// Logs the hooks that have not ended when the daemon exits.
    pub(super) fn abandon(&self, cx: &mut Context<'_>) {
        let queues = self.addresses.iter().map(|(address, queue)| (Some(*address), queue));
        let hooks = queues
            .chain([(None, &self.node)])
            .flat_map(|(address, queue)| queue.iter().map(move |hook| (address, hook.name.as_str())));
        for (address, name) in hooks.chain(self.states.busy().map(|one| (Some(one), HookConfig::ON_STATE))) {
            let failure = Failure::private("abandoned: the shutdown has taken too long");
            cx.notice(Notice::HookFailed { hook: name.into(), address, failure });
        }
    }

    /// Whether a hook of an address runs or waits.
    pub(super) fn has_any_for(&self, address: IpAddr) -> bool {
        self.addresses.contains_key(&address)
            || self.deferred.contains_key(&address)
            || self.promotions.has(address)
            || self.states.is_busy(address)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.node.is_empty() && self.addresses.is_empty() && self.states.is_idle()
    }

    fn queue_of(&mut self, address: Option<IpAddr>) -> Option<&mut VecDeque<Hook>> {
        address.map_or(Some(&mut self.node), |address| self.addresses.get_mut(&address))
    }

    fn start_waiting(&mut self, cx: &mut Context<'_>, config: &HookConfig) {
        // The lowest of all addresses.
        let mut from = IpAddr::from([0; 4]);
        while let Some((&address, _)) =
            self.addresses.range(from..).find(|(_, queue)| self.may_start(cx.now, config, &queue[0]))
        {
            self.start_next(cx, config, Some(address));
            from = address;
        }
    }

    /// The cleanup of an address that has returned while its own `address-down` was waiting. It may have left again.
    fn next_cleanup(&self, address: IpAddr) -> Option<Job> {
        let mut later = self.addresses.get(&address)?.iter().filter(|hook| hook.name == HookConfig::OWN_DOWN);
        if let Some(Job::Hook { command, environment, timeout, .. }) = later.find_map(|hook| hook.job.clone())
        {
            return Some(Job::SetCleanup { address, command: Some(command), environment, timeout });
        }
        self.cleanups.get(&address).cloned()
    }

    /// Whether the first hook of an address's queue may start.
    fn may_start(&self, now: Instant, config: &HookConfig, hook: &Hook) -> bool {
        let has_room = self.counted[usize::from(hook.is_down())].len() < config.at_once as usize;
        let is_next = || {
            let mut awaited =
                self.node.iter().filter(|one| ![checks::DOWN, checks::UP].contains(&one.name.as_str()));
            awaited.next().is_none_or(|first| hook.serial < first.serial)
                || config.timeout > SHORT_TIMEOUT && hook.is_overdue(now)
        };
        hook.job.is_some() && (hook.name == NODE_LOST || has_room && is_next())
    }

    fn start_next(&mut self, cx: &mut Context<'_>, config: &HookConfig, address: Option<IpAddr>) {
        if address
            .and_then(|address| self.addresses.get(&address))
            .is_some_and(|queue| !self.may_start(cx.now, config, &queue[0]))
        {
            return;
        }
        let Some(hook) = self.queue_of(address).and_then(VecDeque::front_mut) else { return };
        let Some(job) = hook.job.take() else { return };
        cx.start(Purpose::Hook(address), job);
        if let Some(address) = address.filter(|_| hook.name != NODE_LOST) {
            let (is_down, ends_cleanup) = (hook.is_down(), hook.name == HookConfig::OWN_DOWN);
            self.counted[usize::from(is_down)].insert(address, cx.now);
            if ends_cleanup && let Some(cleanup) = self.next_cleanup(address) {
                cx.run(cleanup);
            }
        }
        if config.timeout > SHORT_TIMEOUT {
            self.await_next(cx.now, config.timeout);
        }
    }
}

fn command_of<'a>(config: &'a HookConfig, failed: &FailedHook) -> Option<&'a String> {
    let own = |hooks: &'a BTreeMap<IpAddr, String>| hooks.get(&failed.address?);
    let all = [
        ("start", config.start.as_ref()),
        ("fit", config.fit.as_ref()),
        ("unfit", config.unfit.as_ref()),
        ("node-lost", config.node_lost.as_ref()),
        (checks::DOWN, config.check_down.as_ref()),
        (checks::UP, config.check_up.as_ref()),
        (UP[0], config.address_up.as_ref()),
        (UP[1], own(&config.own_up)),
        (DOWN[0], config.address_down.as_ref()),
        (DOWN[1], own(&config.own_down)),
        (HookConfig::ON_STATE, own(&config.on_state)),
    ];
    all.into_iter().find(|(name, _)| *name == failed.hook)?.1
}

fn up_commands(config: &HookConfig, address: IpAddr) -> [Option<&String>; 2] {
    [config.address_up.as_ref(), config.own_up.get(&address)]
}
