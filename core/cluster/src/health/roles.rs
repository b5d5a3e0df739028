//! Tells a check that marks a role, such as a database's primary, from one of a service that runs on several nodes.
//!
//! With `role = true` nothing is guessed, and it is a problem while the check passes on several nodes for longer than a
//! switchover takes.
//!
//! Otherwise a check marks a role until it has passed on several nodes at once, in a way that no switchover explains. Nodes tell
//! each other what they have found, and store it, so it is forgotten only if the probe changes.
//!
//! No switchover explains a check that passes on three nodes at once, on two from their start, or on two for longer
//! than `every` + `timeout` + 5 s.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::{SortedMap, SortedSet};
use standin_base::time::{Duration, Instant};

use super::checks::Checks;
use super::criteria::{Criteria, result_of};
use crate::api::config::{Alarm, CheckConfig, Config};
use crate::api::host::Job;
use crate::api::status::CheckStatus;
use crate::changes::Changed;
use crate::context::Context;
use crate::settings::Settings;
use crate::transport::peers::Peers;

/// For how long two nodes may really have a role during a switchover.
const OVERLAP: Duration = Duration::from_secs(5);
/// A longer time between two polls is a stall of this node, after which the results are outdated.
const STALL: Duration = Duration::from_secs(1);

/// What has been seen of the checks that addresses name.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Roles {
    checks: SortedMap<String, Observed>,
    polled: Instant,
    /// The shared checks that the host has stored.
    #[cfg_attr(feature = "serde", serde(default))]
    stored: Vec<String>,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Observed {
    config: CheckConfig,
    /// Earlier results may be those of the probe that a reload has replaced.
    valid_from: Instant,
    /// It has passed on several nodes at once.
    is_shared: bool,
    /// Each node's last state.
    results: SortedMap<IpAddr, bool>,
    /// The nodes on which it has ever been down.
    has_failed: SortedSet<IpAddr>,
    /// When it last went up or down on each node.
    switched: SortedMap<IpAddr, Instant>,
    /// The two nodes on which it passes, and since when.
    overlap: Option<([IpAddr; 2], Instant)>,
    /// With `role = true`: since when it has passed on several nodes, and which those are once that has lasted too long.
    #[cfg_attr(feature = "serde", serde(default))]
    contested_since: Option<Instant>,
    #[cfg_attr(feature = "serde", serde(default))]
    rivals: Vec<IpAddr>,
}

/// The longest time until a run of a check shows a change.
fn lag(check: &CheckConfig) -> Duration {
    check.every + check.timeout
}

impl Observed {
    fn new(config: &CheckConfig, valid_from: Instant) -> Self {
        let (results, has_failed, switched, overlap, contested_since, rivals) = Default::default();
        let config = config.clone();
        Self {
            config,
            valid_from,
            is_shared: false,
            results,
            has_failed,
            switched,
            overlap,
            contested_since,
            rivals,
        }
    }

    fn observe<'a>(
        &mut self,
        now: Instant,
        own: IpAddr,
        all: impl Iterator<Item = (IpAddr, &'a CheckStatus)>,
    ) {
        let mut passing = Vec::new();
        for (node, status) in all {
            let Some(up) = status.up else { continue };
            if self.results.insert(node, up) == Some(!up) {
                self.switched.insert(node, now);
            }
            if !up {
                self.has_failed.insert(node);
            } else if status.failures == 0 {
                passing.push(node);
            }
        }
        if self.config.role {
            return self.observe_declared_role(now, passing);
        }
        let since = self.overlap.filter(|(nodes, _)| passing == nodes).map_or(now, |(_, since)| since);
        self.overlap = passing[..].try_into().ok().map(|nodes| (nodes, since));
        // In a switchover the check was down on one of the two. A third node that has just started may have missed that.
        let from_start = passing.contains(&own) && !passing.iter().any(|node| self.has_failed.contains(node));
        let tolerated = if from_start { self.config.every } else { lag(&self.config) + OVERLAP };
        self.is_shared |= passing.len() > 2 || now.since(since) > tolerated;
    }

    fn observe_declared_role(&mut self, now: Instant, mut passing: Vec<IpAddr>) {
        self.contested_since = self.contested_since.or(Some(now)).filter(|_| passing.len() > 1);
        let has_lasted =
            self.contested_since.is_some_and(|since| now.since(since) > lag(&self.config) + OVERLAP);
        passing.sort_unstable();
        self.rivals = if has_lasted { passing } else { Vec::new() };
    }

    fn is_service(&self) -> bool {
        self.is_shared || self.config.alarm == Alarm::AnyDown
    }

    fn is_guessed(&self) -> bool {
        self.config.alarm == Alarm::AllDown && !self.config.alarm_is_explicit && !self.config.role
    }
}

impl Roles {
    pub(super) fn resume(stored: Vec<String>) -> Self {
        Self { stored, ..Self::default() }
    }

    pub(super) fn configure(&mut self, now: Instant, config: &Config, criteria: &Criteria) {
        let mut before = core::mem::take(&mut self.checks);
        for check in config.checks.iter().filter(|check| criteria.names(&check.name)) {
            let mut observed = match before.remove(&check.name) {
                Some(known) if (&known.config.probe, known.config.invert) == (&check.probe, check.invert) => {
                    Observed { config: check.clone(), ..known }
                }
                Some(_) => Observed::new(check, now + check.timeout),
                None => {
                    let is_shared = self.stored.contains(&check.name);
                    Observed { is_shared, ..Observed::new(check, now) }
                }
            };
            if check.role {
                observed.is_shared = false;
            } else {
                (observed.contested_since, observed.rivals) = (None, Vec::new());
            }
            self.checks.insert(check.name.clone(), observed);
        }
    }

    pub(super) fn poll(&mut self, now: Instant, own: &Checks, settings: &Settings, peers: &Peers) -> Changed {
        let has_stalled = now.since(core::mem::replace(&mut self.polled, now)) >= STALL;
        let (me, mut changed) = (settings.endpoint.ip(), Changed::NOTHING);
        for (name, one) in self.checks.iter_mut().filter(|(_, one)| !one.is_shared && now >= one.valid_from) {
            let running = peers.iter().filter(|(_, peer)| peer.up && !peer.state.stopping);
            let known = running.filter_map(|(at, peer)| Some((at, peer, &peer.details.as_ref()?.0)));
            // In another file the name may stand for another probe.
            let alike: Vec<_> =
                known.filter(|(.., details)| details.sections == settings.config.sections).collect();
            let others = alike.iter().filter_map(|(at, peer, details)| {
                let status = details.checks.iter().find(|status| status.name == *name)?;
                (status.up == result_of(&peer.lists.checks, name)).then_some((*at, status))
            });
            let local = own.statuses().find(|status| status.name == *name).map(|status| (me, status));
            one.overlap.take_if(|_| has_stalled);
            one.contested_since.take_if(|_| has_stalled);
            let rivals = one.rivals.clone();
            one.observe(now, me, others.chain(local));
            one.is_shared |=
                !one.config.role && alike.iter().any(|(.., details)| details.shared_checks.contains(name));
            changed = changed
                .and(Changed::STATE.when(one.is_shared))
                .and(Changed::STATUS.when(one.rivals != rivals));
        }
        changed
    }

    /// Has the host store the shared checks, if they have changed.
    pub(super) fn store(&mut self, cx: &mut Context<'_>) {
        if !self.stored.iter().eq(self.shared()) {
            let names: Vec<String> = self.shared().cloned().collect();
            self.stored.clone_from(&names);
            cx.run(Job::StoreSharedChecks(names));
        }
    }

    /// The checks that have passed on several nodes at once.
    pub(crate) fn shared(&self) -> impl Iterator<Item = &String> {
        self.checks.iter().filter(|(_, one)| one.is_shared).map(|(name, _)| name)
    }

    /// The checks with `role = true` that have passed on several nodes for too long, each with those nodes.
    pub(crate) fn contested(&self) -> impl Iterator<Item = (&String, &[IpAddr])> {
        self.checks
            .iter()
            .filter(|(_, one)| !one.rivals.is_empty())
            .map(|(name, one)| (name, &one.rivals[..]))
    }

    /// Whether the file leaves it open if a check marks a role.
    pub(crate) fn is_guessed(&self, check: &str) -> bool {
        self.checks.get(check).is_some_and(Observed::is_guessed)
    }

    /// Whether a check has no `alarm`, and has turned out to be that of a service.
    pub(crate) fn is_detected_service(&self, check: &str) -> bool {
        self.checks.get(check).is_some_and(|one| one.is_shared && one.is_guessed())
    }

    /// Whether it is normal that a check is down on the standbys. `role` or an explicit `alarm` decides that. Nothing is guessed for an
    /// address that `has_units`: a check of those passes on one node at a time too, and prevents every failover.
    pub(crate) fn marks_role(&self, check: &str, has_units: bool) -> bool {
        self.checks.get(check).is_some_and(|one| match one.is_guessed() {
            true => !one.is_shared && !has_units,
            false => one.config.alarm != Alarm::AnyDown,
        })
    }

    /// Whether a node has just gained or lost a role. Its other checks, such as that for a replica, change with that.
    pub(crate) fn is_switching(&self, now: Instant, node: IpAddr) -> bool {
        let mut roles = self.checks.values().filter(|one| !one.is_service());
        roles.any(|one| one.switched.get(&node).is_some_and(|at| now.since(*at) < lag(&one.config) + OVERLAP))
    }
}
