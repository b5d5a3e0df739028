//! The hook `on-state`: which state each address is in on this node, and the calls that report it.
//!
//! The state follows from what is true now, not from the order of events. An address's calls run one after the other, and
//! beside its other hooks. From the start of MASTER until that of the next call, the host has a cleanup that reports BACKUP.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::Placed;
use standin_base::time::Instant;

use super::QUEUED_MAX;
use super::jobs::{address_variables, environment};
use super::promotions::{HookRole, Promotions};
use crate::addresses::local::LocalAddresses;
use crate::addresses::serials::Serial;
use crate::api::config::HookConfig;
use crate::api::host::Job;
use crate::context::{Context, Purpose};
use crate::health::HealthChecks;

/// In the order of [`HookConfig::STATES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum State {
    Master,
    Backup,
    Fault,
    Stop,
}

type Variables = Vec<(String, String)>;

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Call {
    state: State,
    variables: Variables,
}

/// An address that has the hook.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Entry {
    /// It outlasts a reload that removes the address, whose holder is still told BACKUP.
    command: String,
    /// The state while the node does not serve the address. None until its checks have results.
    idle: Option<State>,
    /// The last state that was queued, and the last that was started.
    latest: Option<State>,
    started: Option<State>,
    waiting: VecDeque<Call>,
    is_running: bool,
    has_failed: bool,
    /// The last call that was started has ended a MASTER.
    #[cfg_attr(feature = "serde", serde(default))]
    has_left_master: bool,
}

/// The states of all addresses that have the hook.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct States {
    entries: BTreeMap<IpAddr, Entry>,
    /// The addresses with a call that waits, and none that runs.
    ready: BTreeSet<IpAddr>,
    running: u32,
    /// When the calls started that count towards `at-once`.
    counted: BTreeMap<IpAddr, Instant>,
    /// The addresses for which the host has reported BACKUP by itself.
    cleaned_up: BTreeSet<IpAddr>,
    /// What the idle states were computed from: the revision of links and addresses, the shutdown, and the checks.
    seen: Option<(u64, bool)>,
    seen_checks: Vec<Option<bool>>,
}

impl States {
    /// Follows the checks, the links and the shutdown.
    pub(super) fn follow(
        &mut self,
        config: &HookConfig,
        (local, health): (&LocalAddresses, &HealthChecks),
        is_stopping: bool,
        promotions: &Promotions,
    ) {
        let results = || health.checks().statuses().map(|check| check.up);
        let seen = Some((local.link_revision(), is_stopping));
        if self.seen == seen && results().eq(self.seen_checks.iter().copied()) {
            return;
        }
        (self.seen, self.seen_checks) = (seen, results().collect());
        let unlinked = local.without_link();
        for (&address, command) in config.on_state.iter().filter(|(one, _)| local.configured(**one).is_some())
        {
            let entry = self.entries.entry(address).or_default();
            entry.command.clone_from(command);
            let required = || health.criteria().required(address, health.checks().statuses());
            let (state, reason) = if is_stopping {
                (State::Stop, "the daemon is shutting down".into())
            } else if entry.idle != Some(State::Backup) && required().any(|check| check.up.is_none()) {
                continue;
            } else if let Some(check) = required().find(|check| check.up == Some(false)) {
                (State::Fault, format!("the check {} is down", check.name))
            } else if unlinked.contains(&address) {
                (State::Fault, "an interface has no link".into())
            } else {
                (State::Backup, "the node has no fault".into())
            };
            entry.idle = Some(state);
            // A reload may give a holder its hook, and BACKUP would demote a service that works.
            let begins_with_master = entry.latest.is_none() && promotions.has(address);
            if entry.latest != Some(State::Master) && entry.latest != Some(state) && !begins_with_master {
                self.queue(address, state, idle_variables(address, reason));
            }
        }
    }

    pub(super) fn has(&self, address: IpAddr) -> bool {
        self.entries.contains_key(&address)
    }

    /// The node has acquired or restored an address.
    pub(super) fn served(&mut self, place: &Placed, serial: Serial, reason: String) {
        self.queue(place.address, State::Master, environment(address_variables(place, serial, reason)));
    }

    pub(super) fn released(&mut self, address: IpAddr, reason: String) {
        let Some(entry) = self.entries.get(&address) else { return };
        let state = match entry.latest {
            Some(State::Master) => entry.idle.or(Some(State::Backup)),
            // Its first call was to be MASTER.
            None => entry.idle,
            Some(State::Backup | State::Fault | State::Stop) => None,
        };
        if let Some(state) = state {
            self.queue(address, state, idle_variables(address, reason));
        }
    }

    /// Follows a reload. It repeats only failed calls, and tells a new hook on a holder MASTER alone: a BACKUP would
    /// demote a service that works. Returns the addresses that are to be told MASTER.
    pub(super) fn reloaded(
        &mut self,
        cx: &mut Context<'_>,
        [before, config]: [&HookConfig; 2],
        held: &[(&Placed, Option<Serial>)],
    ) -> Vec<IpAddr> {
        self.seen = None;
        let mut promoted = Vec::new();
        for (place, serial) in held {
            let (address, command) = (place.address, config.on_state.get(&place.address));
            if command.is_none() && !self.has(address) {
                continue;
            }
            let entry = self.entries.entry(address).or_default();
            if entry.started == Some(State::Master) {
                cx.run(cleanup(config, address, command));
            }
            let Some(command) = command else {
                // What it was last told still counts if the hook returns while that call runs.
                let Entry { is_running, started, has_left_master, .. } = *entry;
                *entry = Entry { is_running, started, has_left_master, ..Entry::default() };
                continue;
            };
            entry.command.clone_from(command);
            if serial.is_some() && (entry.latest.is_none() || entry.has_failed) {
                promoted.push(address);
            }
        }
        // A hook that returns after its address has left was last told MASTER too, until its next call starts.
        for (&address, command) in
            config.on_state.iter().filter(|(one, _)| !before.on_state.contains_key(one))
        {
            if self
                .entries
                .get(&address)
                .is_some_and(|it| it.started == Some(State::Master) && it.latest.is_none())
            {
                cx.run(cleanup(config, address, Some(command)));
            }
        }
        self.entries.retain(|address, entry| {
            let (is_master, is_wanted) =
                (entry.latest == Some(State::Master), config.on_state.contains_key(address));
            if !is_master && (entry.has_failed || !before.on_state.contains_key(address)) {
                entry.latest = None;
            }
            is_wanted || is_master || entry.is_busy()
        });
        promoted
    }

    /// The host has reported BACKUP, because this daemon was frozen.
    pub(super) fn cleaned_up(&mut self, address: IpAddr) {
        if self
            .entries
            .get(&address)
            .is_some_and(|it| it.latest == Some(State::Master) && it.waiting.is_empty())
        {
            self.cleaned_up.insert(address);
        }
    }

    /// Repeats MASTER for those of them that the node goes on serving.
    pub(super) fn resume<'a>(&mut self, served: impl Fn(IpAddr) -> Option<(&'a Placed, Option<Serial>)>) {
        for address in self.cleaned_up.clone() {
            if let Some((place, Some(serial))) = served(address) {
                self.served(place, serial, "the daemon was frozen".into());
            }
        }
    }

    fn queue(&mut self, address: IpAddr, state: State, variables: Variables) {
        self.cleaned_up.remove(&address);
        let Some(entry) = self.entries.get_mut(&address) else { return };
        if entry.waiting.len() >= QUEUED_MAX {
            entry.waiting.pop_front();
        }
        entry.waiting.push_back(Call { state, variables });
        (entry.latest, entry.has_failed) = (Some(state), false);
        if !entry.is_running {
            self.ready.insert(address);
        }
    }

    /// Starts the calls for which there is room. Returns whether there were any.
    pub(super) fn start(&mut self, cx: &mut Context<'_>, config: &HookConfig) -> bool {
        self.counted.retain(|_, started| cx.now.since(*started) < HookConfig::SLOW);
        let before = self.running;
        while self.counted.len() < config.at_once as usize
            && let Some(address) = self.ready.pop_first()
        {
            let Some(entry) = self.entries.get_mut(&address) else { continue };
            let Some((state, variables)) = entry.take_next(address) else { continue };
            let was_master = entry.started.replace(state) == Some(State::Master);
            if state == State::Master {
                cx.run(cleanup(config, address, Some(&entry.command)));
            }
            let job = Job::Hook {
                name: HookConfig::ON_STATE.into(),
                command: entry.command.clone(),
                environment: with_state(state, variables),
                timeout: config.timeout,
            };
            cx.start(Purpose::StateHook(address), job);
            entry.has_left_master = was_master && state != State::Master;
            if entry.has_left_master {
                cx.run(cleanup(config, address, None));
            }
            entry.is_running = true;
            self.running += 1;
            self.counted.insert(address, cx.now);
        }
        self.running > before
    }

    pub(super) fn finished(&mut self, address: IpAddr, has_failed: bool) -> HookRole {
        let Some(entry) = self.entries.get_mut(&address) else { return HookRole::Other };
        (entry.is_running, entry.has_failed) = (false, has_failed && entry.waiting.is_empty());
        self.running -= 1;
        self.counted.remove(&address);
        if !entry.waiting.is_empty() {
            self.ready.insert(address);
        }

        if entry.started == Some(State::Master) {
            HookRole::Promotion
        } else if entry.has_left_master {
            HookRole::Demotion
        } else {
            HookRole::Other
        }
    }

    /// The addresses with a call that runs or waits.
    pub(super) fn busy(&self) -> impl Iterator<Item = IpAddr> {
        self.select(Entry::is_busy)
    }

    /// The addresses whose MASTER call runs or waits.
    pub(super) fn promoting(&self) -> impl Iterator<Item = IpAddr> {
        self.select(|entry| entry.latest == Some(State::Master) && entry.is_busy())
    }

    /// The addresses whose call after MASTER runs or waits.
    pub(super) fn demoting(&self) -> impl Iterator<Item = IpAddr> {
        self.select(Entry::is_demoting)
    }

    /// The addresses of some busy entries. Each heartbeat asks, so an idle node does not search.
    fn select(&self, is_meant: fn(&Entry) -> bool) -> impl Iterator<Item = IpAddr> {
        let searched = if self.is_idle() { 0 } else { self.entries.len() };
        let found = self.entries.iter().take(searched).filter(move |(_, entry)| is_meant(entry));
        found.map(|(address, _)| *address)
    }

    pub(super) fn is_busy(&self, address: IpAddr) -> bool {
        self.entries.get(&address).is_some_and(Entry::is_busy)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.running == 0 && self.ready.is_empty()
    }
}

impl Entry {
    fn is_busy(&self) -> bool {
        self.is_running || !self.waiting.is_empty()
    }

    fn is_demoting(&self) -> bool {
        if self.started == Some(State::Master) {
            self.waiting.iter().any(|call| call.state != State::Master)
        } else {
            self.is_running && self.has_left_master
        }
    }

    fn take_next(&mut self, address: IpAddr) -> Option<(State, Variables)> {
        // A MASTER that has ended would promote a service while another node serves.
        while self.waiting.front()?.state == State::Master && self.waiting.len() > 1 {
            self.waiting.pop_front();
        }
        if self.started == Some(State::Fault) && self.waiting.front()?.state == State::Master {
            return Some((State::Backup, idle_variables(address, "the node is about to serve".into())));
        }
        self.waiting.pop_front().map(|call| (call.state, call.variables))
    }
}

fn idle_variables(address: IpAddr, reason: String) -> Variables {
    environment([("ADDRESS", address.to_string()), ("REASON", reason)])
}

fn with_state(state: State, mut variables: Variables) -> Variables {
    variables.extend(environment([("STATE", HookConfig::STATES[state as usize].into())]));
    variables
}

fn cleanup(config: &HookConfig, address: IpAddr, command: Option<&String>) -> Job {
    let environment =
        with_state(State::Backup, idle_variables(address, "the daemon has ended or is frozen".into()));
    Job::SetCleanup { address, command: command.cloned(), environment, timeout: config.timeout }
}
