//! Follows the checks with `role = true`, such as that for a database's primary.
//!
//! It is a problem while one passes on several nodes for longer than a switchover takes: `every` + `timeout` + 5 s.
//!
//! A check whose `alarm` lets it be down on the standbys has switchovers too, but may pass on any number of nodes.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::checks::Checks;
use super::criteria::{Criteria, result_of};
use crate::api::config::{CheckConfig, Config};
use crate::api::status::CheckStatus;
use crate::changes::Changed;
use crate::settings::Settings;
use crate::transport::peers::Peers;

/// For how long two nodes may really have a role during a switchover.
const OVERLAP: Duration = Duration::from_secs(5);
/// A longer time between two polls is a stall of this node, after which the results are outdated.
const STALL: Duration = Duration::from_secs(1);

/// The checks that addresses name, and what has been seen of the roles among them.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Roles {
    checks: SortedMap<String, Observed>,
    polled: Instant,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Observed {
    config: CheckConfig,
    /// Earlier results may be those of the probe that a reload has replaced.
    valid_from: Instant,
    /// Each node's last state.
    results: SortedMap<IpAddr, bool>,
    /// When it last went up or down on each node, in a way that a switchover explains.
    switched: SortedMap<IpAddr, Instant>,
    /// Since when it has passed on several nodes, and which those are once that has lasted too long.
    #[cfg_attr(feature = "serde", serde(default))]
    contested_since: Option<Instant>,
    #[cfg_attr(feature = "serde", serde(default))]
    rivals: Vec<IpAddr>,
}

/// The longest time for which the results of a switchover may overlap.
fn switchover_time(check: &CheckConfig) -> Duration {
    check.every + check.timeout + OVERLAP
}

impl Observed {
    fn new(config: &CheckConfig, valid_from: Instant) -> Self {
        let (results, switched, contested_since, rivals) = Default::default();
        Self { config: config.clone(), valid_from, results, switched, contested_since, rivals }
    }

    fn observe<'a>(&mut self, now: Instant, all: impl Iterator<Item = (IpAddr, &'a CheckStatus)>) {
        let mut passing = Vec::new();
        let mut changed = Vec::new();
        for (node, status) in all {
            let Some(up) = status.up else { continue };
            if self.results.insert(node, up) == Some(!up) {
                changed.push(node);
            }
            if up && status.failures == 0 {
                passing.push(node);
            }
        }

        for node in changed {
            // A check that passes on several other nodes is that of a service, unless the file calls it a role.
            if self.config.role || passing.iter().filter(|other| **other != node).count() <= 1 {
                self.switched.insert(node, now);
            }
        }

        let is_contested = self.config.role && passing.len() > 1;
        self.contested_since = is_contested.then_some(self.contested_since.unwrap_or(now));
        let has_lasted =
            self.contested_since.is_some_and(|since| now.since(since) > switchover_time(&self.config));
        passing.sort_unstable();
        self.rivals = if has_lasted { passing } else { Vec::new() };
    }
}

impl Roles {
    pub(super) fn configure(&mut self, now: Instant, config: &Config, criteria: &Criteria) {
        let mut before = core::mem::take(&mut self.checks);
        for check in config.checks.iter().filter(|check| criteria.names(&check.name)) {
            let observed = match before.remove(&check.name) {
                Some(known) if (&known.config.probe, known.config.invert) != (&check.probe, check.invert) => {
                    Observed::new(check, now + check.timeout)
                }
                Some(known) if check.may_be_down_on_standbys() => Observed { config: check.clone(), ..known },
                Some(known) => Observed::new(check, known.valid_from),
                None => Observed::new(check, now),
            };
            self.checks.insert(check.name.clone(), observed);
        }
    }

    pub(super) fn poll(&mut self, now: Instant, own: &Checks, settings: &Settings, peers: &Peers) -> Changed {
        let has_stalled = now.since(core::mem::replace(&mut self.polled, now)) >= STALL;
        let (me, mut changed) = (settings.endpoint.ip(), Changed::NOTHING);
        let followed = self.checks.iter_mut().filter(|(_, one)| one.config.may_be_down_on_standbys());
        for (name, one) in followed.filter(|(_, one)| now >= one.valid_from) {
            let running = peers.iter().filter(|(_, peer)| peer.up && !peer.state.stopping);
            let known = running.filter_map(|(at, peer)| Some((at, peer, &peer.details.as_ref()?.0)));
            // In another file the name may stand for another probe.
            let alike = known.filter(|(.., details)| details.sections == settings.config.sections);
            let others = alike.filter_map(|(at, peer, details)| {
                let status = details.checks.iter().find(|status| status.name == *name)?;
                (status.up == result_of(&peer.lists.checks, name)).then_some((at, status))
            });
            let local = own.statuses().find(|status| status.name == *name).map(|status| (me, status));

            one.contested_since.take_if(|_| has_stalled);
            let rivals = one.rivals.clone();
            one.observe(now, others.chain(local));
            changed = changed.and(Changed::STATUS.when(one.rivals != rivals));
        }
        changed
    }

    /// The checks with `role = true` that have passed on several nodes for too long, each with those nodes.
    pub(crate) fn contested(&self) -> impl Iterator<Item = (&String, &[IpAddr])> {
        self.checks
            .iter()
            .filter(|(_, one)| !one.rivals.is_empty())
            .map(|(name, one)| (name, &one.rivals[..]))
    }

    /// Whether addresses name a check that has neither `role = true` nor an `alarm`.
    pub(crate) fn is_undeclared(&self, check: &str) -> bool {
        self.checks.get(check).is_some_and(|one| one.config.is_undeclared())
    }

    /// Whether addresses name a check, and the file says that it may be down on their standbys.
    pub(crate) fn may_be_down_on_standbys(&self, check: &str) -> bool {
        self.checks.get(check).is_some_and(|one| one.config.may_be_down_on_standbys())
    }

    /// Whether a node has just gained or lost a role. Its other checks, such as that for a replica, change with that.
    pub(crate) fn is_switching(&self, now: Instant, node: IpAddr) -> bool {
        let mut roles = self.checks.values().filter(|one| one.config.may_be_down_on_standbys());
        roles.any(|one| {
            one.switched.get(&node).is_some_and(|at| now.since(*at) < switchover_time(&one.config))
        })
    }
}
