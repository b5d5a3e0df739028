//! Health checks: when each runs, how its results are counted, and what they mean for the node.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::failure::Failure;
use standin_base::machine::JobId;
use standin_base::private::Private;
use standin_base::time::{Duration, Instant};
use standin_leases::addresses::service_fault::ServiceFault;

use crate::api::config::{Alarm, CheckConfig};
use crate::api::host::{CommandEnd, Job};
use crate::api::notice::Notice;
use crate::api::service_types::{Remark, RemarkKind};
use crate::api::status::CheckStatus;
use crate::context::{Context, Purpose};
use crate::transport::wire::FailedCheck;

/// The leader must know of an overdue run so long before another host's run can time out.
const WARNING_AHEAD: Duration = Duration::from_millis(300);
/// No run is overdue before this.
const OVERDUE_MIN: Duration = Duration::from_millis(200);

/// What the checks that no address names say of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Health {
    /// Not all have run since the daemon started.
    Starting,
    Healthy,
    /// Only checks with `serve-last` are down.
    Degraded,
    Unhealthy,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Check {
    config: CheckConfig,
    status: CheckStatus,
    running: Option<JobId>,
    next_start: Instant,
    times: Times,
    /// Why its last run could not even begin.
    #[cfg_attr(feature = "serde", serde(default))]
    cannot_run: Option<Failure>,
}

/// What tells how long a failure went undetected.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Times {
    /// When the last run began.
    started: Instant,
    /// When the service was last known to work.
    passed: Instant,
    /// How long the slowest of the recent runs took that have passed.
    #[cfg_attr(feature = "serde", serde(default))]
    usual: Duration,
    failure: Option<FailedCheck>,
    /// The end of the last stall that has kept a run from starting.
    #[cfg_attr(feature = "serde", serde(default))]
    stalled: Instant,
}

/// The run of a new or changed check that precedes a reload.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct FirstRun {
    pub(crate) started: Instant,
    pub(crate) failure: Option<Failure>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) cannot_run: Option<Failure>,
}

/// By the name of the check.
pub(crate) type FirstRuns = BTreeMap<String, FirstRun>;

/// The checks of this node, in the order of the file.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Checks {
    all: Vec<Check>,
    /// Every check has run once since the daemon started.
    started: bool,
    /// The health before the last change of the checks. It does not improve while one of them lacks a result.
    #[cfg_attr(feature = "serde", serde(default))]
    health_before: Option<Health>,
    due: Option<Instant>,
}

impl Checks {
    /// Runs these checks from now on. An unchanged check keeps its schedule; a changed one restarts and keeps its state.
    pub(crate) fn configure(
        &mut self,
        cx: &mut Context<'_>,
        configs: &[CheckConfig],
        first_runs: &FirstRuns,
        for_addresses: impl Fn(&str) -> bool,
    ) {
        self.health_before = Some(self.health());
        let mut before = core::mem::take(&mut self.all);
        for config in configs {
            let known = before.iter().position(|check| check.config.name == config.name);
            let mut check = match known {
                Some(at) if before[at].config == *config => before.swap_remove(at),
                _ => {
                    let status = known.map(|at| before[at].status.clone()).unwrap_or_default();
                    let status =
                        CheckStatus { name: config.name.clone(), serves_last: config.serve_last, ..status };
                    let times = known.map(|at| before[at].times.clone()).unwrap_or_default();
                    Check {
                        config: config.clone(),
                        status,
                        running: None,
                        next_start: cx.now,
                        times,
                        cannot_run: None,
                    }
                }
            };
            check.status.for_addresses = for_addresses(&config.name);
            if let Some(run) = first_runs.get(&config.name) {
                let was_up = check.status.up;
                count_first(&mut check.status, config, run);
                check.times.started = run.started;
                check.cannot_run.clone_from(&run.cannot_run);
                check.record(cx, was_up);
                // The process may have exited since, unwatched.
                if !config.probe.watches_process() {
                    check.next_start = run.started + config.every;
                }
            }
            self.all.push(check);
        }
        before.into_iter().filter_map(|check| check.running).for_each(|job| cx.cancel(job));
        self.schedule(cx);
    }

    /// Whether the results so far say nothing about a check: it is new, or tests something else.
    pub(crate) fn is_untested(&self, new: &CheckConfig) -> bool {
        !self.all.iter().any(|Check { config, .. }| {
            (&config.name, &config.probe, config.invert, config.timeout)
                == (&new.name, &new.probe, new.invert, new.timeout)
        })
    }

    /// The status that a check would have after [`configure`](Self::configure).
    pub(crate) fn preview(&self, config: &CheckConfig, first_runs: &FirstRuns) -> CheckStatus {
        let known = self.statuses().find(|status| status.name == config.name).cloned().unwrap_or_default();
        let mut status = CheckStatus { name: config.name.clone(), serves_last: config.serve_last, ..known };
        if let Some(run) = first_runs.get(&config.name) {
            count_first(&mut status, config, run);
        }
        status
    }

    /// Kills the checks that are running, and starts no more.
    pub(crate) fn stop(&mut self, cx: &mut Context<'_>) {
        for check in &mut self.all {
            check.running.take().into_iter().for_each(|job| cx.cancel(job));
            check.next_start = Instant::NEVER;
        }
        self.due = None;
    }

    /// Starts the checks that are due. Returns whether a run has become [overdue](Check::overdue_at).
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> bool {
        if self.due.is_none_or(|due| cx.now < due) {
            return false;
        }

        let mut is_any_overdue = false;
        for check in self.all.iter_mut().filter(|check| cx.now >= check.overdue_at()) {
            check.status.failures = 1;
            check.status.failure = Failure::private("its run takes unusually long");
            is_any_overdue = true;
        }
        self.schedule(cx);
        is_any_overdue
    }

    pub(crate) const fn next_deadline(&self) -> Option<Instant> {
        self.due
    }

    fn schedule(&mut self, cx: &mut Context<'_>) {
        for Check { config, running, next_start, times, .. } in &mut self.all {
            if running.is_none() && cx.now >= *next_start {
                let CheckConfig { name, probe, timeout, .. } = config.clone();
                *running = Some(cx.start(Purpose::Check(name.clone()), Job::Check { name, probe, timeout }));
                (times.started, *next_start) = (cx.now, cx.now + config.every);
            }
        }
        let next_step =
            |check: &Check| if check.running.is_some() { check.overdue_at() } else { check.next_start };
        self.due = self.all.iter().map(next_step).filter(|due| *due != Instant::NEVER).min();
        self.started |= self.all.iter().all(|check| check.status.up.is_some());
    }

    /// The process that a check watches has exited: the check runs at once.
    pub(crate) fn process_exited(&mut self, cx: &mut Context<'_>, name: &str) {
        let is_meant = |check: &&mut Check| check.config.name == name && check.next_start != Instant::NEVER;
        if let Some(check) = self.all.iter_mut().find(is_meant) {
            check.next_start = cx.now;
            if check.status.failures == 0 {
                check.times.passed = cx.now;
            }
            self.schedule(cx);
        }
    }

    /// Counts the result of a run. Returns whether the check's status has changed.
    pub(crate) fn finished(
        &mut self,
        cx: &mut Context<'_>,
        name: &str,
        end: &CommandEnd,
        output: &Private,
    ) -> bool {
        let Some(check) = self.all.iter_mut().find(|check| check.config.name == name) else { return false };
        let before = check.status.clone();
        check.running = None;
        count(&mut check.status, &check.config, failure_of(&check.config, end, output));
        if check.status.failures == 0 {
            let earlier = Duration(check.times.usual.0 / 16 * 15);
            check.times.usual = earlier.max(cx.now.since(check.times.started));
        }
        check.record(cx, before.up);
        let could_not_run = core::mem::replace(&mut check.cannot_run, end.inability(output));
        let changed = check.status != before || check.cannot_run != could_not_run;
        self.schedule(cx);
        changed
    }

    /// The daemon has stalled until now, so the checks that are overdue may have missed a failure.
    pub(crate) fn outdate(&mut self, now: Instant) {
        for check in self.all.iter_mut().filter(|check| check.next_start <= now) {
            check.times.stalled = now;
        }
    }

    /// Whether such a check has neither passed nor gone down since.
    pub(crate) fn are_outdated(&self) -> bool {
        self.all.iter().any(|check| check.status.up == Some(true) && check.times.passed < check.times.stalled)
    }

    pub(crate) fn statuses(&self) -> impl Iterator<Item = &CheckStatus> {
        self.all.iter().map(|check| &check.status)
    }

    /// The checks that cannot run.
    pub(crate) fn remarks(&self) -> impl Iterator<Item = Remark> {
        self.all.iter().filter_map(|check| {
            let detail = check.cannot_run.clone()?;
            Some(Remark {
                name: check.config.name.clone(),
                is_check: true,
                kind: RemarkKind::CannotRun,
                detail,
            })
        })
    }

    /// The last failure of each check that has gone down since the daemon started.
    pub(crate) fn last_failures(&self) -> impl Iterator<Item = &FailedCheck> {
        self.all.iter().filter_map(|check| check.times.failure.as_ref())
    }

    /// The state of a check; none before its first result.
    pub(crate) fn is_up(&self, name: &str) -> Option<bool> {
        self.statuses().find(|status| status.name == name)?.up
    }

    pub(crate) fn health(&self) -> Health {
        let down = self.statuses().filter(|status| status.makes_unhealthy());
        let before = self
            .health_before
            .filter(|_| self.statuses().any(|status| status.up.is_none() && !status.for_addresses));
        match (down.map(|status| status.serves_last).min(), before) {
            _ if !self.started => Health::Starting,
            (Some(false), _) | (_, Some(Health::Unhealthy)) => Health::Unhealthy,
            (Some(true), _) | (_, Some(Health::Degraded)) => Health::Degraded,
            (None, _) => Health::Healthy,
        }
    }
}

impl Check {
    /// When the present run is reported as failing, although the check stays up until the run ends.
    ///
    /// With `down-after = 1`, a check that hangs on all hosts would otherwise go down on the holder while the standby's run, which
    /// began up to `every` later, still hangs. The leader could not see that they share the failure.
    fn overdue_at(&self) -> Instant {
        let CheckConfig { every, timeout, down_after, invert, role, .. } = self.config;
        let is_passing = self.status.up == Some(true) && self.status.failures == 0;
        if self.running.is_none() || !is_passing || down_after > 1 || invert || role {
            return Instant::NEVER;
        }

        let in_time = Duration(timeout.0.saturating_sub((every + WARNING_AHEAD).0));
        if in_time < OVERDUE_MIN {
            return Instant::NEVER;
        }
        self.times.started + in_time.max(self.times.usual.times(2))
    }

    /// Notes the times of a run that has just been counted, and logs a change of state.
    fn record(&mut self, cx: &mut Context<'_>, was_up: Option<bool>) {
        let times = &mut self.times;
        if self.status.failures == 0 {
            times.passed = times.passed.max(times.started);
        } else if (was_up, self.status.up) == (Some(true), Some(false)) {
            times.failure =
                Some(FailedCheck { name: self.config.name.clone(), passed: times.passed.0, down: cx.now.0 });
        }
        if self.status.up != was_up {
            let may_be_down = self.status.for_addresses && self.config.alarm != Alarm::AnyDown;
            let CheckStatus { name: check, up, failure, .. } = self.status.clone();
            cx.notice(if up == Some(true) {
                Notice::CheckUp { check }
            } else if may_be_down {
                Notice::AddressCheckDown { check, failure }
            } else {
                Notice::CheckDown { check, failure }
            });
        }
    }
}

/// Why a run counts as failed; none if it has passed.
pub(crate) fn failure_of(config: &CheckConfig, end: &CommandEnd, output: &Private) -> Option<Failure> {
    // A check that cannot be run has no result to invert.
    let inverts = config.invert && !matches!(end, CommandEnd::NotStarted(_));
    match end.failure(output) {
        None if inverts => Some(Failure::private("it succeeds, and has `invert`")),
        failure => failure.filter(|_| !inverts),
    }
}

/// A failure does not wait for `down-after`: the next node that is reloaded must not rely on this one meanwhile.
fn count_first(status: &mut CheckStatus, config: &CheckConfig, run: &FirstRun) {
    if run.failure.is_some() {
        status.up = None;
    }
    count(status, config, run.failure.clone());
}

/// Counts one result. The first result decides alone.
pub(crate) fn count(status: &mut CheckStatus, config: &CheckConfig, failure: Option<Failure>) {
    let passed = failure.is_none();
    let (streak, other, needed) = match passed {
        true => (&mut status.successes, &mut status.failures, config.up_after),
        false => (&mut status.failures, &mut status.successes, config.down_after),
    };
    (*streak, *other) = (streak.saturating_add(1).min(needed), 0);
    if status.up.is_none() || *streak == needed {
        status.up = Some(passed);
    }
    status.failure = failure.unwrap_or_default();
}

/// The check that makes a node unhealthy. One that takes all addresses away comes before one with `serve-last`.
pub(crate) fn fault(checks: &[CheckStatus]) -> Option<ServiceFault> {
    let down = checks.iter().filter(|check| check.makes_unhealthy());
    let CheckStatus { name: check, serves_last, successes, failure, .. } =
        down.min_by_key(|check| check.serves_last)?.clone();
    Some(match successes {
        0 => ServiceFault::CheckDown { check, serves_last, failure: Some(failure) },
        _ => ServiceFault::CheckRecovering { check, serves_last, successes },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::config::Probe;

    #[test]
    fn a_check_changes_state_after_consecutive_results_and_its_first_result_decides_alone() {
        let config =
            CheckConfig { down_after: 3, ..CheckConfig::new("web".into(), Probe::Command("true".into())) };
        for (results, up) in [
            ("+", true),
            ("-", false),
            ("+--", true),
            ("+---", false),
            ("+--+--", true),
            ("+---+", false),
            ("+---+-++", true),
            ("-++", true),
        ] {
            let mut status = CheckStatus::default();
            results.chars().for_each(|result| {
                count(&mut status, &config, (result == '-').then(|| Failure::private("failed")));
            });
            assert_eq!(status.up, Some(up), "{results}");
        }
    }
}
