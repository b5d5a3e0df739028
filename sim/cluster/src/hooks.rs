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
    /// Its `STANDIN_REASON`.
    #[cfg(test)]
    pub(super) reason: String,
}

/// The calls of one address's `on-state`.
#[derive(Clone, Debug, Default)]
pub(super) struct StateCalls {
    pub(super) last: String,
    pub(super) ends: Moment,
    pub(super) has_cleanup: bool,
    /// A call has overtaken another, or MASTER has directly followed FAULT.
    pub(super) is_out_of_order: bool,
    pub(super) role: Role,
}

impl StateCalls {
    pub(super) fn record(&mut self, state: &str, time: std::ops::Range<Moment>) {
        self.is_out_of_order |= time.start < self.ends || self.last == "FAULT" && state == "MASTER";
        if state == "MASTER" {
            self.role.promote(time.start);
        } else {
            self.role.demote(time.end);
        }
        (self.last, self.ends) = (state.into(), time.end);
    }
}

/// When hooks last promoted an address's service, and when its demotion ends.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Role {
    pub(super) promoted: Option<Moment>,
    /// Never, until the demotion has begun.
    pub(super) demoted: Moment,
}

impl Role {
    fn promote(&mut self, now: Moment) {
        if self.demoted != Moment::NEVER {
            *self = Self { promoted: Some(now), demoted: Moment::NEVER };
        }
    }

    fn demote(&mut self, ends: Moment) {
        if self.demoted == Moment::NEVER {
            self.demoted = ends;
        }
    }

    pub(super) fn was_promoted(self, at: Moment) -> bool {
        self.promoted.is_some_and(|promoted| promoted <= at) && at < self.demoted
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
    /// What each address's own `address-up` and `address-down` have done.
    pub(super) own_roles: BTreeMap<IpAddr, Role>,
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

    /// Whether an address's own `address-down` is still to come, or has run since `from`.
    pub(super) fn owed_own_down(&self, address: IpAddr, from: Moment) -> bool {
        let is_own_down = |run: &&HookRun| run.address == Some(address) && run.name == HookConfig::OWN_DOWN;
        self.cleanups.contains(&address)
            || self.runs.iter().filter(is_own_down).any(|run| run.time.end > from)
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
        if let Some(address) = address {
            if name == HookConfig::OWN_DOWN {
                self.set_cleanup(address, false);
                self.own_roles.entry(address).or_default().demote(time.end);
            } else if name == "address.address-up" {
                self.own_roles.entry(address).or_default().promote(time.start);
            }
        }
        if let Some((_, check)) = environment.iter().find(|(name, _)| name == "STANDIN_CHECK") {
            self.checks_down.remove(check);
            self.checks_down.extend((name == "check-down").then(|| check.clone()));
        }
        let fails = !matches!(done, Done::Command(CommandEnd::Exited(0), _));
        self.runs.push(HookRun {
            name,
            address,
            time,
            fails,
            has_cleanup,
            #[cfg(test)]
            reason: environment
                .iter()
                .find(|(name, _)| name == "STANDIN_REASON")
                .map_or_default(|(_, reason)| reason.clone()),
        });
    }
}
