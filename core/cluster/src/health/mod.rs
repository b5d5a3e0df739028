//! Health checks: when they run, and what their results mean for the node and for single addresses.

pub(crate) mod checks;
pub(crate) mod criteria;
mod roles;

use standin_base::private::Private;
use standin_base::time::Instant;
use standin_leases::lists::{CheckResults, Lists};
use standin_leases::ranks::Rank;

use self::checks::{Checks, FirstRuns};
use self::criteria::Criteria;
use self::roles::Roles;
use crate::api::host::CommandEnd;
use crate::changes::Changed;
use crate::context::Context;
use crate::settings::Settings;
use crate::transport::peers::Peers;

/// This node's checks, and what the addresses require of them.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct HealthChecks {
    checks: Checks,
    criteria: Criteria,
    #[cfg_attr(feature = "serde", serde(default))]
    roles: Roles,
}

impl HealthChecks {
    /// Follows the configuration. No check is started on a node that `is_exiting`.
    pub(crate) fn configure(
        &mut self,
        cx: &mut Context<'_>,
        is_exiting: bool,
        settings: &Settings,
        first_runs: &FirstRuns,
    ) {
        self.criteria = Criteria::of(&settings.config);
        self.roles.configure(cx.now, &settings.config, &self.criteria);
        if !is_exiting {
            self.checks.configure(
                cx,
                &settings.config.checks_for(settings.endpoint.ip()),
                first_runs,
                |name| self.criteria.names(name),
            );
        }
    }

    pub(crate) fn check_finished(
        &mut self,
        cx: &mut Context<'_>,
        name: &str,
        end: &CommandEnd,
        output: &Private,
    ) -> Changed {
        let were_outdated = self.checks.are_outdated();
        let changed = Changed::STATE.when(self.checks.finished(cx, name, end, output));
        changed.and(Changed::OFFERS.when(were_outdated != self.checks.are_outdated()))
    }

    /// A stall has ended this node's lease.
    pub(crate) fn stalled(&mut self, now: Instant) -> Changed {
        self.checks.outdate(now);
        Changed::OFFERS.when(self.checks.are_outdated())
    }

    /// After a stall, makes this node impaired for what peers serve, until its checks have run again. An instant failback
    /// would otherwise be quicker than a check whose service has failed meanwhile.
    pub(crate) fn withhold_while_outdated(&self, lists: &mut Lists, peers: &Peers) {
        if self.checks.are_outdated() {
            let is_served = |address| peers.iter().any(|(_, peer)| peer.up && peer.serves(address));
            lists.lower(Rank::Impaired, |_, address| is_served(address));
        }
    }

    /// The results of the checks that addresses name.
    pub(crate) fn address_results(&self) -> CheckResults {
        self.criteria.results(|name| self.checks.is_up(name))
    }

    /// The process that a check watches has exited: the check runs at once.
    #[inline]
    pub(crate) fn process_exited(&mut self, cx: &mut Context<'_>, name: &str) {
        self.checks.process_exited(cx, name);
    }

    /// Starts the checks that are due.
    #[inline]
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Changed {
        Changed::STATE.when(self.checks.poll(cx))
    }

    /// Kills the checks that are running, and starts no more.
    #[inline]
    pub(crate) fn stop(&mut self, cx: &mut Context<'_>) {
        self.checks.stop(cx);
    }

    #[inline]
    pub(crate) const fn checks(&self) -> &Checks {
        &self.checks
    }

    #[inline]
    /// Compares the results of all nodes for the checks that mark a role.
    pub(crate) fn poll_roles(&mut self, now: Instant, settings: &Settings, peers: &Peers) -> Changed {
        self.roles.poll(now, &self.checks, settings, peers)
    }

    pub(crate) const fn roles(&self) -> &Roles {
        &self.roles
    }

    pub(crate) const fn criteria(&self) -> &Criteria {
        &self.criteria
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::config::{CheckConfig, Probe};
    use crate::testing::{Harness, startup};

    fn with_one_check(harness: &mut Harness, is_exiting: bool) -> HealthChecks {
        let (mut settings, mut health) = (Settings::new(&startup()), HealthChecks::default());
        settings.config.checks.push(CheckConfig::new("web".into(), Probe::Command("true".into())));
        health.configure(&mut harness.at(0), is_exiting, &settings, &FirstRuns::new());
        assert_eq!(health.poll(&mut harness.at(0)), Changed::NOTHING);
        health
    }

    #[test]
    fn the_first_result_of_a_check_changes_the_state() {
        let mut harness = Harness::default();
        let mut health = with_one_check(&mut harness, false);
        let changed =
            health.check_finished(&mut harness.at(1), "web", &CommandEnd::Exited(1), &Private::default());
        assert_eq!((changed, health.checks().is_up("web")), (Changed::STATE, Some(false)));
    }

    #[test]
    fn a_reload_starts_no_check_on_a_node_that_exits() {
        for is_exiting in [false, true] {
            let mut harness = Harness::default();
            with_one_check(&mut harness, is_exiting);
            assert_eq!(harness.effects().is_empty(), is_exiting);
        }
    }
}
