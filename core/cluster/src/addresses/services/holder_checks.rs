//! Runs the checks that count only on the holder of an address, while its service should be up.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::failure::Failure;
use standin_base::machine::JobId;
use standin_base::private::Private;
use standin_base::time::Instant;

use super::backoff::{Backoff, Member};
use crate::api::config::CheckConfig;
use crate::api::host::{CommandEnd, Job};
use crate::api::notice::Notice;
use crate::api::service_types::{HolderCheckConfig, RemarkKind, ServiceState, ServiceStatus};
use crate::api::status::CheckStatus;
use crate::context::{Context, Purpose};
use crate::health::checks::{count, failure_of};

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Check {
    config: HolderCheckConfig,
    /// Since when its service should be up.
    since: Option<Instant>,
    status: CheckStatus,
    running: Option<JobId>,
    next_start: Instant,
    backoff: Backoff,
    /// Why its last run could not even begin.
    #[cfg_attr(feature = "serde", serde(default))]
    cannot_run: Option<Failure>,
}

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct HolderChecks(Vec<Check>);

impl HolderChecks {
    /// An unchanged check keeps its state. Only one that is down now keeps its back-off. A failed start is kept unless the check
    /// tests something else.
    pub(super) fn configure(&mut self, cx: &mut Context<'_>, configs: &[HolderCheckConfig]) {
        let removed: Vec<Check> = self.0.extract_if(.., |check| !configs.contains(&check.config)).collect();
        removed.iter().filter_map(|check| check.running).for_each(|job| cx.cancel(job));
        self.0.iter_mut().filter(|it| it.status.up != Some(false)).for_each(|it| it.backoff.reset(cx.now));
        for config in configs {
            if self.0.iter().all(|check| check.config != *config) {
                let (since, status, running) = Default::default();
                let check = &config.check;
                let earlier = removed
                    .iter()
                    .find(|it| it.config.check.name == check.name && it.config.check.probe == check.probe);
                let mut backoff = earlier.map(|it| it.backoff.clone()).unwrap_or_default();
                backoff.reset(cx.now);
                self.0.push(Check {
                    config: config.clone(),
                    since,
                    status,
                    running,
                    next_start: cx.now,
                    backoff,
                    cannot_run: None,
                });
            }
        }
    }

    /// Runs the `wanted` checks that are due, and resets the others. Returns when to call again.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, wanted: &BTreeSet<&String>) -> Instant {
        let mut due = Instant::NEVER;
        for check in &mut self.0 {
            if !wanted.contains(&check.config.check.name) {
                check.running.take().into_iter().for_each(|job| cx.cancel(job));
                (check.since, check.status, check.next_start) = (None, CheckStatus::default(), cx.now);
                check.cannot_run = None;
            } else if check.running.is_none() && cx.now >= check.next_start {
                let CheckConfig { name, probe, timeout, every, .. } = check.config.check.clone();
                check.running =
                    Some(cx.start(Purpose::HolderCheck(name.clone()), Job::Check { name, probe, timeout }));
                check.backoff.is_on_trial |= check.since.is_none();
                (check.since, check.next_start) = (check.since.or(Some(cx.now)), cx.now + every);
            } else if check.running.is_none() {
                due = due.min(check.next_start);
            }
            due = due.min(check.backoff.poll(cx.now, check.since.is_some() && check.status.up != Some(true)));
        }
        due
    }

    pub(super) fn process_exited(&mut self, now: Instant, name: &str) {
        self.0.iter_mut().filter(|it| it.config.check.name == name).for_each(|it| it.next_start = now);
    }

    pub(super) fn finished(
        &mut self,
        cx: &mut Context<'_>,
        name: String,
        (end, output): (&CommandEnd, &Private),
        may_mark: bool,
    ) {
        let Some(check) = self.0.iter_mut().find(|it| it.config.check.name == name) else { return };
        check.running = None;
        check.cannot_run = end.inability(output);
        let (was_up, failure) = (check.status.up, failure_of(&check.config.check, end, output));
        let is_starting = check.since.is_some_and(|since| cx.now.since(since) < check.config.start_within);
        if was_up.is_some() || failure.is_none() || !is_starting {
            count(&mut check.status, &check.config.check, failure);
        }
        if check.status.up == Some(true) && was_up != Some(true) {
            check.backoff.recover(cx.now);
            cx.notice(Notice::CheckUp { check: name });
        } else if check.status.up != was_up {
            check.backoff.fail(cx.now, check.status.failure.clone(), may_mark);
            if was_up.is_none() {
                check.backoff.count_as_slow();
            }
            cx.notice(Notice::CheckDown { check: name, failure: check.status.failure.clone() });
        }
    }

    pub(super) fn members(&self) -> impl Iterator<Item = Member<'_>> {
        self.0.iter().map(|check| Member {
            name: &check.config.check.name,
            is_check: true,
            backoff: &check.backoff,
            is_up: check.status.up == Some(true),
            is_down: check.status.up == Some(false),
            awaits_second_start: false,
            cannot_start: false,
            remark: check.cannot_run.as_ref().map(|why| (RemarkKind::CannotRun, why)),
        })
    }

    pub(super) fn backoff_mut(&mut self, name: &str) -> Option<&mut Backoff> {
        self.0.iter_mut().find(|it| it.config.check.name == name).map(|check| &mut check.backoff)
    }

    pub(super) fn statuses(&self) -> impl Iterator<Item = ServiceStatus> {
        self.0.iter().filter_map(|check| {
            let (name, problem) = (check.config.check.name.clone(), check.backoff.problem.clone());
            let state = match check.status.up {
                Some(true) => ServiceState::Up,
                None if check.since.is_some() => ServiceState::Starting,
                _ => problem.as_ref().map(|_| ServiceState::Failed)?,
            };
            Some(ServiceStatus { node: 0, name, is_check: true, state, problem })
        })
    }
}
