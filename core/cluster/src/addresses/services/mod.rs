//! The services that follow addresses: their systemd units, and the checks that count only on the holder.
//!
//! A release waits for the units while heartbeats report the address as leaving, so the leader assigns it to nobody else.
//! That holds only under the lease with which it was served: when that ends, so does the wait.

mod backoff;
mod failures;
mod holder_checks;
mod units;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::failure::Failure;
use standin_base::private::Private;
use standin_base::time::{Duration, Instant};
use standin_leases::Plant;
use standin_leases::addresses::service_fault::ServiceFault;

pub(super) use self::failures::Standing;
use self::holder_checks::HolderChecks;
use self::units::{Demand, Units};
use crate::api::config::Config;
use crate::api::host::CommandEnd;
use crate::api::service_types::{
    MissingService, Remark, ServiceOutage, ServiceState, ServiceStatus, UnitState,
};
use crate::api::startup::Startup;
use crate::changes::Changed;
use crate::context::Context;

/// How long units wait for the other addresses of their group.
const GROUP_ARRIVES_WITHIN: Duration = Duration::from_secs(1);
const HOOKS_POLLED_EVERY: Duration = Duration::from_millis(100);

/// A group, or an address without one.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Group {
    addresses: Vec<IpAddr>,
    units: Vec<String>,
    checks: BTreeSet<String>,
    start_timeout: Option<Duration>,
    stop_timeout: Duration,
}

/// An address with a service on this host. It keeps its options if a reload removes it.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Tenure {
    since: Instant,
    /// Its units have been active since, or `start-timeout` has ended their start.
    is_start_over: bool,
    incarnation: u64,
    /// It is behind the fence during a lapse, so its units stay as they are.
    is_kept: bool,
    /// When it is released at the latest, once it is no longer assigned.
    release_by: Option<Instant>,
    units: Vec<String>,
    stop_timeout: Duration,
}

/// The services of all addresses, and their state on this node.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Services {
    groups: Vec<Group>,
    /// The index of each address in `groups`.
    indices: BTreeMap<IpAddr, usize>,
    here: BTreeMap<IpAddr, Tenure>,
    units: Units,
    checks: HolderChecks,
    /// [`poll`](Self::poll) has nothing to do before this.
    due: Option<Instant>,
    statuses: Vec<ServiceStatus>,
    /// Those of the groups, and all remarks, as last reported.
    #[cfg_attr(feature = "serde", serde(default))]
    standings: Vec<Option<Standing>>,
    #[cfg_attr(feature = "serde", serde(default))]
    remarks: Vec<Remark>,
    /// The failed starts that the host has stored.
    #[cfg_attr(feature = "serde", serde(default))]
    stored_failures: Vec<String>,
    /// A planted bug.
    #[cfg_attr(feature = "serde", serde(default))]
    forgets_failed_starts: bool,
}

impl Services {
    pub(super) fn new(startup: &Startup) -> Self {
        let mut units = Units::default();
        units.never_retries = startup.plants.has(Plant::ServiceIsNeverRetried);
        Self {
            units,
            stored_failures: startup.failed_starts.clone(),
            forgets_failed_starts: startup.plants.has(Plant::FailedStartIsForgotten),
            ..Self::default()
        }
    }

    /// Follows the file. This node leaves the units of addresses alone that it may not serve.
    pub(super) fn configure(
        &mut self,
        cx: &mut Context<'_>,
        config: &Config,
        may_serve: impl Fn(IpAddr) -> bool,
    ) {
        let mut groups: BTreeMap<Result<&String, IpAddr>, Group> = BTreeMap::new();
        for one in &config.addresses {
            let group = groups.entry(one.group.as_ref().ok_or(one.address)).or_default();
            group.addresses.push(one.address);
            group.checks.extend(one.holder_checks.iter().cloned());
            group.start_timeout = group.start_timeout.max(one.start_timeout);
            for unit in &one.units {
                group.stop_timeout = group.stop_timeout.max(one.stop_timeout);
                if !group.units.contains(unit) {
                    group.units.push(unit.clone());
                }
            }
        }
        let had_any = !self.groups.is_empty();
        self.groups =
            groups.into_values().filter(|it| !it.units.is_empty() || !it.checks.is_empty()).collect();
        let groups = self.groups.iter().enumerate();
        self.indices = groups.flat_map(|(at, it)| it.addresses.iter().map(move |one| (*one, at))).collect();
        let own = self.groups.iter().filter(|it| it.addresses.iter().any(|one| may_serve(*one)));
        self.units.configure(cx.now, own.map(|it| (&it.units[..], it.stop_timeout)));
        self.checks.configure(cx, &config.holder_checks);
        if had_any || !self.stored_failures.is_empty() || !self.groups.is_empty() {
            self.due = Some(cx.now);
        }
    }

    fn group_of(&self, address: IpAddr) -> Option<&Group> {
        self.groups.get(*self.indices.get(&address)?)
    }

    /// An address is served under this `incarnation` of the lease, or kept during a lapse; with none it is neither.
    pub(super) fn follow(&mut self, now: Instant, address: IpAddr, incarnation: Option<u64>, is_kept: bool) {
        let known = self.here.remove(&address).map(|it| (it.since, it.is_start_over));
        if let Some((group, incarnation)) = self.group_of(address).zip(incarnation) {
            let (since, is_start_over) = known.unwrap_or((now, false));
            let (units, stop_timeout) = (group.units.clone(), group.stop_timeout);
            self.here.insert(
                address,
                Tenure { since, is_start_over, incarnation, is_kept, release_by: None, units, stop_timeout },
            );
        } else if known.is_none() {
            return;
        }
        self.due = Some(now);
    }

    /// An address is to be released. Returns whether that waits for its units.
    pub(super) fn delay_release(&mut self, now: Instant, address: IpAddr, incarnation: u64) -> bool {
        let may_wait =
            |it: &&mut Tenure| it.incarnation == incarnation && !it.is_kept && !it.units.is_empty();
        let Some(tenure) = self.here.get_mut(&address).filter(may_wait) else { return false };
        tenure.release_by.get_or_insert(now + tenure.stop_timeout);
        self.due = Some(now);
        true
    }

    /// The addresses whose release waits for units, each with its incarnation.
    pub(super) fn waits(&self) -> impl Iterator<Item = (IpAddr, u64)> {
        self.here
            .iter()
            .filter(|(_, it)| it.release_by.is_some())
            .map(|(address, it)| (*address, it.incarnation))
    }

    pub(super) fn delays_release_of(&self, address: IpAddr) -> bool {
        self.here.get(&address).is_some_and(|it| it.release_by.is_some())
    }

    pub(super) fn abort_wait(&mut self, address: IpAddr) {
        self.here.remove(&address);
    }

    /// Starts and stops what is due. Returns the addresses whose release waits no longer.
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        is_paused: bool,
        is_exiting: bool,
        has_hooks: impl Fn(IpAddr) -> bool,
    ) -> (Vec<IpAddr>, Changed) {
        self.units.is_paused = is_paused;
        // An operator may be working on the service, and a host that shuts down stops it.
        self.units.may_mark = !is_paused && !is_exiting && !self.forgets_failed_starts;
        if self.due.is_none_or(|due| cx.now < due) {
            return (Vec::new(), Changed::NOTHING);
        }
        self.update(cx, is_exiting, has_hooks)
    }

    #[inline(never)]
    fn update(
        &mut self,
        cx: &mut Context<'_>,
        is_exiting: bool,
        has_hooks: impl Fn(IpAddr) -> bool,
    ) -> (Vec<IpAddr>, Changed) {
        let now = cx.now;
        let (mut demand, mut checks) = (Demand { is_exiting, ..Demand::default() }, BTreeSet::new());
        let mut due = self.limit_starts(cx);
        for group in &self.groups {
            let here = || {
                group
                    .addresses
                    .iter()
                    .filter_map(|one| self.here.get(one))
                    .filter(|it| it.release_by.is_none())
            };
            let Some(first) = here().map(|it| it.since).min() else { continue };
            demand.wanted.extend(&group.units);
            if here().count() < group.addresses.len() && now < first + GROUP_ARRIVES_WITHIN {
                due = due.min(first + GROUP_ARRIVES_WITHIN);
            } else if here().all(|it| !it.is_kept) && !is_exiting {
                demand.lists.push(&group.units);
                // A hook may be what starts the service.
                if !group.checks.is_empty() && group.addresses.iter().any(|one| has_hooks(*one)) {
                    due = due.min(now + HOOKS_POLLED_EVERY);
                    continue;
                }
                checks.extend(
                    group.checks.iter().filter(|_| group.units.iter().all(|unit| self.units.runs(unit))),
                );
            }
        }
        due = due.min(self.units.poll(cx, &demand)).min(self.checks.poll(cx, &checks));
        let mut released = Vec::new();
        for (address, tenure) in &self.here {
            let Some(deadline) = tenure.release_by else {
                continue;
            };
            match tenure.units.iter().rfind(|unit| self.units.is_stopping(unit)) {
                Some(_) if now < deadline => due = due.min(deadline),
                late => {
                    late.into_iter().for_each(|unit| self.units.stop_timed_out(cx, unit));
                    released.push(*address);
                }
            }
        }
        released.iter().for_each(|address| _ = self.here.remove(address));
        due = due.min(self.prove_starts(now));
        self.due = Some(due).filter(|due| *due != Instant::NEVER);
        self.store_failed_starts(cx);
        (released, self.update_reports(now))
    }

    fn update_reports(&mut self, now: Instant) -> Changed {
        let statuses = self.units.statuses().chain(self.checks.statuses()).collect();
        let remarks = self.remarks();
        let has_other_statuses = core::mem::replace(&mut self.statuses, statuses) != self.statuses;
        let has_other_remarks = core::mem::replace(&mut self.remarks, remarks) != self.remarks;
        let has_other_standings = self.update_standings(now);
        Changed::OFFERS.when(has_other_statuses || has_other_remarks || has_other_standings)
    }

    /// Applies `start-timeout`, once for each arrival of an address. Returns when to call again.
    fn limit_starts(&mut self, cx: &mut Context<'_>) -> Instant {
        let mut due = Instant::NEVER;
        for (address, tenure) in
            self.here.iter_mut().filter(|(_, it)| !it.is_start_over && it.release_by.is_none())
        {
            let limit = self.indices.get(address).and_then(|at| self.groups[*at].start_timeout);
            let deadline = limit.map_or(Instant::NEVER, |limit| tenure.since + limit);
            match tenure.units.iter().find(|unit| !self.units.runs(unit)) {
                Some(_) if cx.now < deadline => due = due.min(deadline),
                late => {
                    late.into_iter().for_each(|unit| self.units.start_timed_out(cx, unit));
                    tenure.is_start_over = true;
                }
            }
        }
        due
    }

    pub(crate) fn unit_job_finished(&mut self, now: Instant, unit: &str, failure: Option<Failure>) {
        self.units.finished(now, unit, failure);
        self.due = Some(now);
    }

    pub(crate) fn units_observed(&mut self, cx: &mut Context<'_>, states: Vec<(String, UnitState)>) {
        self.units.observed(cx, states);
        self.due = Some(cx.now);
    }

    pub(crate) fn guard_acted(&mut self, cx: &mut Context<'_>) {
        self.units.guard_acted(cx);
        self.due = Some(cx.now);
    }

    pub(crate) fn check_finished(
        &mut self,
        cx: &mut Context<'_>,
        name: String,
        end: &CommandEnd,
        output: &Private,
    ) {
        self.checks.finished(cx, name, (end, output), self.units.may_mark);
        self.due = Some(cx.now);
    }

    pub(crate) fn process_exited(&mut self, now: Instant, check: &str) {
        self.checks.process_exited(now, check);
        self.due = Some(now);
    }

    /// The failure that keeps an address from a node with these statuses.
    pub(crate) fn fault(&self, address: IpAddr, all: &[ServiceStatus]) -> Option<ServiceFault> {
        self.of_address(address, all).find_map(|service| {
            let failure = service.problem.clone()?;
            let name = service.name.clone();
            Some(if service.is_slow_to_stop() {
                ServiceFault::UnitStopping { unit: name }
            } else if service.is_check {
                ServiceFault::HolderCheckFailed { check: name, failure }
            } else {
                ServiceFault::UnitFailed { unit: name, failure }
            })
        })
    }

    /// For how long a release waits for a unit.
    pub(crate) fn unit_stop_timeout(&self, unit: &str) -> Duration {
        let group = self.groups.iter().find(|group| group.units.iter().any(|name| name == unit));
        group.map_or(Duration::ZERO, |group| group.stop_timeout)
    }

    /// The addresses that have units or holder's checks.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.indices.keys().copied()
    }

    pub(crate) fn has_any_units(&self) -> bool {
        self.groups.iter().any(|group| !group.units.is_empty())
    }

    pub(crate) fn has_units(&self, address: IpAddr) -> bool {
        self.group_of(address).is_some_and(|group| !group.units.is_empty())
    }

    /// The unit or check that keeps an address from being available on a holder with these statuses. A failed one comes first.
    /// One that has no status is yet to start, if the holder `has_same_file`.
    pub(crate) fn outage(
        &self,
        address: IpAddr,
        all: &[ServiceStatus],
        has_same_file: impl Fn() -> bool,
    ) -> Option<ServiceOutage> {
        let group = self.group_of(address)?;
        let needed =
            group.units.iter().map(|name| (name, false)).chain(group.checks.iter().map(|name| (name, true)));
        let outages = needed.filter_map(|(name, is_check)| {
            let status = all.iter().find(|one| one.name == *name && one.is_check == is_check);
            let state =
                status.map(|one| one.state).or_else(|| has_same_file().then_some(ServiceState::Starting))?;
            let failed = status.is_some_and(|one| one.problem.is_some());
            let name = name.clone();
            let why = match state {
                ServiceState::Up => return None,
                _ if is_check && failed => MissingService::CheckDown(name),
                _ if is_check => MissingService::CheckPending(name),
                _ if status.is_some_and(ServiceStatus::is_slow_to_stop) => {
                    MissingService::UnitStopOverdue(name)
                }
                _ if failed => MissingService::UnitFailed(name),
                ServiceState::Stopping => MissingService::UnitStopping(name),
                ServiceState::Starting | ServiceState::Failed => MissingService::UnitStarting(name),
            };
            Some(ServiceOutage { why, failed, seconds: 0 })
        });
        outages.min_by_key(|one| !one.failed)
    }

    /// For how long the release of an address may wait.
    pub(crate) fn stop_timeout(&self, address: IpAddr) -> Duration {
        self.group_of(address).map_or(Duration::ZERO, |group| group.stop_timeout)
    }

    /// Whether any release waits for a unit.
    pub(crate) fn is_waiting(&self) -> bool {
        self.here.values().any(|it| it.release_by.is_some())
    }

    /// Without the node's number.
    pub(crate) fn statuses(&self) -> &[ServiceStatus] {
        &self.statuses
    }

    pub(crate) const fn next_deadline(&self) -> Option<Instant> {
        self.due
    }
}
