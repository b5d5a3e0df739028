//! The hooks that a simulated host has run, and those that it would run without its daemon.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_cluster::{CommandEnd, Done, HookConfig};
use standin_sim_engine::world::time::Moment;

#[derive(Clone, Debug)]
pub(super) struct HookRun {
    pub(super) name: String,
    pub(super) address: Option<IpAddr>,
    pub(super) time: std::ops::Range<Moment>,
    pub(super) fails: bool,
    /// Whether its address had a cleanup when it started.
    pub(super) has_cleanup: bool,
}

/// The calls of one address's `on-state`.
#[derive(Clone, Debug, Default)]
pub(super) struct StateCalls {
    pub(super) last: String,
    pub(super) ends: Moment,
    pub(super) has_cleanup: bool,
    /// A call has overtaken another, or MASTER has directly followed FAULT.
    pub(super) is_out_of_order: bool,
}

impl StateCalls {
    pub(super) fn record(&mut self, state: &str, time: std::ops::Range<Moment>) {
        self.is_out_of_order |= time.start < self.ends || self.last == "FAULT" && state == "MASTER";
        (self.last, self.ends) = (state.into(), time.end);
    }
}

/// The address and the state that a call of `on-state` has in its environment.
pub(super) fn state_of(environment: &[(String, String)]) -> Option<(IpAddr, &str)> {
    let of = |wanted| environment.iter().find(|(name, _)| name == wanted).map(|(_, value)| value.as_str());
    let state = of("STANDIN_STATE")?;
    Some((of("STANDIN_ADDRESS")?.parse().ok()?, state))
}

#[derive(Clone, Debug, Default)]
pub(super) struct HookLog {
    pub(super) runs: Vec<HookRun>,
    cleanups: BTreeSet<IpAddr>,
    pub(super) states: BTreeMap<IpAddr, StateCalls>,
    /// The checks whose last hook was `check-down`.
    pub(super) checks_down: BTreeSet<String>,
}

impl HookLog {
    pub(super) fn calls(&mut self, address: IpAddr) -> &mut StateCalls {
        self.states.entry(address).or_default()
    }

    pub(super) fn set_cleanup(&mut self, address: IpAddr, is_set: bool) {
        self.cleanups.remove(&address);
        self.cleanups.extend(is_set.then_some(address));
    }

    pub(super) fn record(
        &mut self,
        name: String,
        environment: &[(String, String)],
        time: std::ops::Range<Moment>,
        done: &Done,
    ) {
        let address = environment
            .iter()
            .find(|(name, _)| name == "STANDIN_ADDRESS")
            .and_then(|(_, text)| text.parse().ok());
        let has_cleanup = address.is_some_and(|address| self.cleanups.contains(&address));
        if let Some(address) = address.filter(|_| name == HookConfig::OWN_DOWN) {
            self.set_cleanup(address, false);
        }
        if let Some((_, check)) = environment.iter().find(|(name, _)| name == "STANDIN_CHECK") {
            self.checks_down.remove(check);
            self.checks_down.extend((name == "check-down").then(|| check.clone()));
        }
        let fails = !matches!(done, Done::Command(CommandEnd::Exited(0), _));
        self.runs.push(HookRun { name, address, time, fails, has_cleanup });
    }
}
