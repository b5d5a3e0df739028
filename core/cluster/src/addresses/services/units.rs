//! Starts, watches and stops systemd units. Each has one job at a time.
//!
//! The state that systemd reports afterwards decides how a job has ended, and not its exit status: `systemctl` may lose its
//! connection, or return before the units that this one wraps have followed.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::failure::{Ending, Failure};
use standin_base::machine::JobId;
use standin_base::time::{Duration, Instant};

use super::backoff::{Backoff, Member};
use crate::api::host::Job;
use crate::api::notice::Notice;
use crate::api::service_types::{RemarkKind, ServiceState, ServiceStatus, UnitState};
use crate::context::{Context, Purpose};

/// How often systemd is asked while a unit runs here, and otherwise.
const QUERY_EVERY: Duration = Duration::from_millis(500);
const IDLE_QUERY_EVERY: Duration = Duration::from_secs(5);
/// The same while a release waits for a stop that has outlasted its job.
const STOP_QUERY_EVERY: Duration = Duration::from_millis(100);
/// How long a restart by an operator or a package upgrade may take.
const RESTART_MAX: Duration = Duration::from_secs(10);
/// How long a release waits for a systemd that does not answer, as while it is executed again.
const SILENT_STOP_MAX: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Phase {
    #[default]
    Stopped,
    Starting,
    Running {
        restarts: u32,
        changing_since: Option<Instant>,
    },
    Failed {
        retry: Instant,
    },
    /// It waits for later units to stop, and is then stopped even if it is wanted again.
    StopPending,
    /// With the time after which nothing waits for it.
    Stopping(Instant),
}

/// The part of a [`UnitState`] that decides the next step.
#[derive(PartialEq, Eq)]
enum State {
    Active(u32),
    Changing,
    Failing(Failure),
    Inactive(Failure),
    Unavailable(Failure),
}

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Unit {
    phase: Phase,
    /// An address here needs it, so it is no stray if an earlier unit pulls it in.
    is_wanted: bool,
    /// The start or stop that is running.
    job: Option<JobId>,
    /// The answer to a query that began before this is outdated.
    job_ended: Instant,
    /// How the last job has failed, if it has.
    job_failure: Option<Failure>,
    /// When systemd last reported its state.
    observed: Instant,
    /// Its place in the order of starts.
    rank: u64,
    /// The units before it in any list.
    after: BTreeSet<String>,
    stop_timeout: Duration,
    backoff: Backoff,
    stop_problem: Option<Failure>,
    /// How often it has been started since its address arrived.
    #[cfg_attr(feature = "serde", serde(default))]
    starts: u32,
    /// Its start has outlasted `start-timeout`, and may still go on.
    #[cfg_attr(feature = "serde", serde(default))]
    is_overdue: bool,
    /// systemd cannot start it.
    #[cfg_attr(feature = "serde", serde(default))]
    is_unavailable: bool,
    /// What systemd has reported beside its being active.
    #[cfg_attr(feature = "serde", serde(default))]
    remark: Option<(RemarkKind, Failure)>,
}

/// What the addresses on this host need.
#[derive(Default)]
pub(super) struct Demand<'a> {
    /// These units may go on running.
    pub(super) wanted: BTreeSet<&'a String>,
    /// These are started, each list in its order.
    pub(super) lists: Vec<&'a [String]>,
    pub(super) is_exiting: bool,
}

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Units {
    /// In the order of the file.
    configured: Vec<String>,
    /// Also those that a reload has removed, until they have stopped.
    all: BTreeMap<String, Unit>,
    last_rank: u64,
    /// What the host stops if the daemon dies, in that order.
    guarded: Vec<(String, Duration)>,
    queried: Option<Instant>,
    is_querying: bool,
    /// A job has ended since the last query began.
    is_query_due: bool,
    /// An operator may be working on the units, so none is restarted, and no stray one is stopped.
    pub(super) is_paused: bool,
    /// Whether a failure can count as a failed start now.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) may_mark: bool,
    /// A planted bug.
    #[cfg_attr(feature = "serde", serde(skip))]
    pub(super) never_retries: bool,
}

impl Unit {
    fn fail(&mut self, cx: &mut Context<'_>, name: &str, problem: Failure, may_mark: bool) {
        if self.backoff.problem.as_ref() != Some(&problem) {
            cx.notice(Notice::UnitFailed { unit: name.into(), problem: problem.clone() });
        }
        let was_started = matches!(self.phase, Phase::Starting | Phase::Running { .. });
        let retry = self.backoff.fail(cx.now, problem, may_mark && was_started);
        self.cancel_start(cx);
        if matches!(self.phase, Phase::Starting | Phase::Running { .. } | Phase::Failed { .. }) {
            self.phase = Phase::Failed { retry };
        }
    }

    fn run(&mut self, cx: &mut Context<'_>, name: &str, restarts: u32) {
        (self.phase, self.stop_problem) = (Phase::Running { restarts, changing_since: None }, None);
        self.is_overdue = false;
        self.backoff.recover(cx.now);
        cx.notice(Notice::UnitStarted { unit: name.into() });
    }

    fn cancel_start(&mut self, cx: &mut Context<'_>) {
        if let Some(job) = self.job.take_if(|_| self.phase == Phase::Starting) {
            cx.cancel(job);
        }
    }

    fn request_stop(&mut self, cx: &mut Context<'_>) {
        self.cancel_start(cx);
        if !matches!(self.phase, Phase::Stopped | Phase::Stopping(_)) {
            self.phase = Phase::StopPending;
        }
    }

    fn stop_failed(&mut self, cx: &mut Context<'_>, name: &str, problem: Failure) {
        if self.stop_problem.replace(problem.clone()).is_none() {
            cx.notice(Notice::UnitNotStopped { unit: name.into(), problem });
        }
    }

    /// Judges a start whose job has ended. If systemd stays silent, only the job's result is left.
    fn judge_start(&mut self, cx: &mut Context<'_>, name: &str, state: Option<State>, may_mark: bool) {
        let reported = self.job_failure.as_ref().map(|why| why.of_call("systemctl start"));
        match (state, reported) {
            (Some(State::Active(restarts)), _) => self.run(cx, name, restarts),
            (Some(State::Changing), _) => self.job_failure = None,
            (Some(State::Failing(why) | State::Inactive(why) | State::Unavailable(why)), reported) => {
                self.fail(cx, name, reported.unwrap_or(why), may_mark);
            }
            (None, _) if cx.now.since(self.job_ended.max(self.observed)) < RESTART_MAX => {}
            (None, Some(why)) => self.fail(cx, name, why, may_mark),
            (None, None) => self.run(cx, name, 0),
        }
    }

    /// Judges a stop whose job has ended. A unit that still runs afterwards is a stray, and is stopped again.
    fn judge_stop(&mut self, cx: &mut Context<'_>, name: &str, state: Option<&State>) {
        let is_down = matches!(state, Some(State::Inactive(_) | State::Unavailable(_)));
        let is_unfinished = state.map_or_else(
            || cx.now.since(self.job_ended.max(self.observed)) < SILENT_STOP_MAX,
            |state| *state == State::Changing,
        );
        if is_unfinished && self.stop_problem.is_none() {
            return;
        }
        self.phase = Phase::Stopped;
        if let Some(why) = self.job_failure.take().filter(|_| !is_down) {
            self.stop_failed(cx, name, why.of_call("systemctl stop"));
        } else if is_down || state.is_none() {
            self.stop_problem = None;
            cx.notice(Notice::UnitStopped { unit: name.into() });
        }
    }

    /// Why a running unit counts as failed in this state.
    fn failure(&mut self, now: Instant, state: State) -> Option<Failure> {
        let Phase::Running { restarts, changing_since } = &mut self.phase else { return None };
        match state {
            State::Active(count) => {
                *changing_since = None;
                (count > core::mem::replace(restarts, count))
                    .then(|| Failure::private("it has exited, and systemd has restarted it"))
            }
            State::Changing => (now.since(*changing_since.get_or_insert(now)) >= RESTART_MAX)
                .then(|| Failure::private(format!("it has not been active for {RESTART_MAX}"))),
            State::Failing(why) | State::Inactive(why) | State::Unavailable(why) => Some(why),
        }
    }

    /// Notes what a report says beyond the unit's state, and returns that state.
    fn take_report(&mut self, now: Instant, report: UnitState) -> State {
        self.observed = now;
        self.remark = None;
        self.is_unavailable = matches!(report, UnitState::Unavailable(_));
        match report {
            UnitState::Active(restarts) => State::Active(restarts),
            UnitState::ActiveWith { restarts, remark, detail } => {
                self.remark = Some((remark, Failure::private(detail)));
                State::Active(restarts)
            }
            UnitState::Changing => State::Changing,
            UnitState::Failing(why) => State::Failing(Failure::private(why)),
            UnitState::Inactive(why) => State::Inactive(Failure::private(why)),
            UnitState::Unavailable(why) => State::Unavailable(Failure::private(why)),
            UnitState::StartFailed { why, is_down } => {
                // Someone else has restarted it.
                self.backoff.is_on_trial = true;
                let why = Failure::private(why);
                if is_down { State::Inactive(why) } else { State::Failing(why) }
            }
        }
    }

    fn member<'a>(&'a self, name: &'a str) -> Member<'a> {
        let is_up = matches!(self.phase, Phase::Running { .. });
        Member {
            name,
            is_check: false,
            backoff: &self.backoff,
            is_up,
            is_down: self.is_overdue || matches!(self.phase, Phase::Failed { .. }),
            awaits_second_start: self.starts == 1 && self.backoff.failed_start.is_some() && !is_up,
            cannot_start: self.stop_problem.is_some()
                || self.is_unavailable && self.backoff.problem.is_some(),
            remark: if is_up { self.remark.as_ref().map(|(kind, detail)| (*kind, detail)) } else { None },
        }
    }
}

impl Units {
    /// Takes the lists of the file, each with its `stop-timeout`. Units that have failed get another chance.
    pub(super) fn configure<'a>(
        &mut self,
        now: Instant,
        lists: impl Iterator<Item = (&'a [String], Duration)>,
    ) {
        (self.configured, self.queried) = (Vec::new(), self.queried.filter(|_| self.is_querying));
        for (list, stop_timeout) in lists {
            for (at, name) in list.iter().enumerate() {
                let unit = self.all.entry(name.clone()).or_default();
                if !self.configured.contains(name) {
                    self.configured.push(name.clone());
                    unit.stop_timeout = stop_timeout;
                }
                unit.after.extend(list[..at].iter().cloned());
                match &mut unit.phase {
                    Phase::Failed { retry } => *retry = now,
                    Phase::Starting => {}
                    Phase::Stopped | Phase::Running { .. } | Phase::StopPending | Phase::Stopping(_) => {
                        unit.backoff.reset(now);
                    }
                }
            }
        }
    }

    /// Takes the next steps towards the demand. Returns when to call again.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, demand: &Demand<'_>) -> Instant {
        let mut due = Instant::NEVER;
        self.all.retain(|name, unit| unit.phase != Phase::Stopped || self.configured.contains(name));
        for (name, unit) in &mut self.all {
            unit.is_wanted = demand.wanted.contains(name);
            if !unit.is_wanted {
                unit.starts = 0;
                unit.is_overdue = false;
                unit.request_stop(cx);
            }
            if matches!(unit.phase, Phase::Stopping(limit) if cx.now >= limit) {
                unit.stop_failed(cx, name, Ending::StopOverdue.into());
            }
            let is_down = matches!(unit.phase, Phase::Starting | Phase::Failed { .. });
            due = due.min(unit.backoff.poll(cx.now, is_down));
        }
        self.stop_next(cx, demand.is_exiting);
        for unit in self.all.values().filter(|unit| unit.stop_problem.is_none()) {
            if let Phase::Stopping(limit) = unit.phase {
                due = due.min(limit);
            }
        }
        // A unit that replaces another may need its port.
        let is_retiring = self
            .all
            .iter()
            .any(|(name, unit)| !self.configured.contains(name) && unit.stop_problem.is_none());
        for list in demand.lists.iter().filter(|_| !is_retiring) {
            let Some(name) = list.iter().find(|name| !self.runs(name)) else { continue };
            let Some(unit) = self.all.get_mut(name) else { continue };
            if let (Phase::Failed { retry }, false) = (unit.phase, self.is_paused || self.never_retries) {
                if cx.now < retry {
                    due = due.min(retry);
                    continue;
                }
            } else if unit.phase != Phase::Stopped {
                continue;
            } else {
                // After a failure it keeps its place, since the later units still run.
                self.last_rank += 1;
                unit.rank = self.last_rank;
            }
            unit.starts = unit.starts.saturating_add(1);
            unit.backoff.is_on_trial = true;
            let job = cx.start(Purpose::Unit(name.clone()), Job::StartUnit(name.clone()));
            (unit.phase, unit.job) = (Phase::Starting, Some(job));
        }
        self.guard(cx);
        due.min(self.query(cx))
    }

    fn stop_next(&mut self, cx: &mut Context<'_>, is_exiting: bool) {
        let waits = |name: &String, unit: &Unit| {
            let mut stopping =
                self.all.values().filter(|it| matches!(it.phase, Phase::StopPending | Phase::Stopping(_)));
            stopping.any(|later| {
                later.stop_problem.is_none() && later.rank > unit.rank && later.after.contains(name)
            })
        };
        let next =
            self.all.iter().filter(|(name, unit)| unit.phase == Phase::StopPending && !waits(name, unit));
        for name in next.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            let job = cx.start(Purpose::Unit(name.clone()), Job::StopUnit { unit: name.clone(), is_exiting });
            let unit = self.all.entry(name).or_default();
            (unit.phase, unit.job) = (Phase::Stopping(cx.now + unit.stop_timeout), Some(job));
        }
    }

    fn guard(&mut self, cx: &mut Context<'_>) {
        let mut running: Vec<_> = self
            .all
            .iter()
            .filter(|(_, it)| it.phase != Phase::Stopped || it.stop_problem.is_some())
            .collect();
        running.sort_by_key(|(_, unit)| core::cmp::Reverse(unit.rank));
        let running: Vec<_> =
            running.into_iter().map(|(name, unit)| (name.clone(), unit.stop_timeout)).collect();
        if running != self.guarded {
            self.guarded.clone_from(&running);
            cx.run(Job::GuardUnits(running));
        }
    }

    fn query(&mut self, cx: &mut Context<'_>) -> Instant {
        if self.is_querying || self.all.is_empty() {
            return Instant::NEVER;
        }
        let interval = |unit: &Unit| match unit.phase {
            Phase::Stopped => IDLE_QUERY_EVERY,
            Phase::Stopping(_) if unit.job.is_none() => STOP_QUERY_EVERY,
            Phase::Starting
            | Phase::Running { .. }
            | Phase::Failed { .. }
            | Phase::StopPending
            | Phase::Stopping(_) => QUERY_EVERY,
        };
        let every = self.all.values().map(interval).min().unwrap_or(IDLE_QUERY_EVERY);
        let due = self.queried.filter(|_| !self.is_query_due).map_or(cx.now, |last| last + every);
        if cx.now < due {
            return due;
        }
        (self.queried, self.is_querying, self.is_query_due) = (Some(cx.now), true, false);
        cx.start(Purpose::QueryUnits, Job::QueryUnits(self.all.keys().cloned().collect()));
        Instant::NEVER
    }

    /// Takes in systemd's answer. A unit without a state keeps its last one.
    pub(super) fn observed(&mut self, cx: &mut Context<'_>, states: Vec<(String, UnitState)>) {
        self.is_querying = false;
        let mut states: BTreeMap<String, UnitState> = states.into_iter().collect();
        for (name, unit) in &mut self.all {
            if unit.job.is_some() || Some(unit.job_ended) > self.queried {
                continue;
            }
            let state = states.remove(name).map(|report| unit.take_report(cx.now, report));
            match (unit.phase, state) {
                (Phase::Starting, state) => unit.judge_start(cx, name, state, self.may_mark),
                (Phase::Stopping(_), state) => unit.judge_stop(cx, name, state.as_ref()),
                (_, None) => {}
                (Phase::Stopped, Some(State::Inactive(_))) => unit.stop_problem = None,
                (Phase::Stopped, Some(State::Unavailable(why))) => {
                    unit.stop_problem = None;
                    unit.fail(cx, name, why, false);
                }
                (Phase::Stopped, _) if !self.is_paused && !unit.is_wanted => {
                    self.last_rank += 1;
                    (unit.phase, unit.rank) = (Phase::StopPending, self.last_rank);
                    if unit.stop_problem.is_none() {
                        cx.notice(Notice::StrayUnit { unit: name.clone() });
                    }
                }
                (Phase::Failed { .. }, Some(State::Active(restarts))) if self.is_paused => {
                    unit.run(cx, name, restarts);
                    unit.backoff.reset(cx.now);
                }
                (_, Some(state)) => {
                    if let Some(problem) = unit.failure(cx.now, state) {
                        unit.fail(cx, name, problem, self.may_mark);
                    }
                }
            }
        }
    }

    /// The job of a start or a stop has ended.
    pub(super) fn finished(&mut self, now: Instant, name: &str, failure: Option<Failure>) {
        if let Some(unit) = self.all.get_mut(name) {
            (unit.job, unit.job_ended, unit.job_failure) = (None, now, failure);
            self.is_query_due = true;
        }
    }

    /// A unit is not active although `start-timeout` is over. systemd goes on starting it while its address stays.
    pub(super) fn start_timed_out(&mut self, cx: &mut Context<'_>, name: &str) {
        if let Some(unit) = self.all.get_mut(name).filter(|unit| !matches!(unit.phase, Phase::Failed { .. }))
        {
            unit.fail(cx, name, Failure::private("it has not started within `start-timeout`"), self.may_mark);
            unit.backoff.count_as_slow();
            unit.is_overdue = true;
        }
    }

    /// The host has begun to stop the guarded units itself.
    pub(super) fn guard_acted(&mut self, cx: &mut Context<'_>) {
        self.guarded.clear();
        self.all.values_mut().for_each(|unit| unit.request_stop(cx));
    }

    /// An address is released although this unit has not stopped.
    pub(super) fn stop_timed_out(&mut self, cx: &mut Context<'_>, name: &str) {
        if let Some(unit) = self.all.get_mut(name) {
            unit.stop_failed(cx, name, Ending::StopOverdue.into());
        }
    }

    pub(super) fn runs(&self, name: &str) -> bool {
        self.all.get(name).is_some_and(|unit| matches!(unit.phase, Phase::Running { .. }))
    }

    pub(super) fn is_stopping(&self, name: &str) -> bool {
        self.all.get(name).is_some_and(|unit| matches!(unit.phase, Phase::StopPending | Phase::Stopping(_)))
    }

    pub(super) fn members(&self) -> impl Iterator<Item = Member<'_>> {
        self.all.iter().map(|(name, unit)| unit.member(name))
    }

    pub(super) fn member(&self, name: &str) -> Option<Member<'_>> {
        self.all.get_key_value(name).map(|(name, unit)| unit.member(name))
    }

    pub(super) fn backoff_mut(&mut self, name: &str) -> Option<&mut Backoff> {
        self.all.get_mut(name).map(|unit| &mut unit.backoff)
    }

    pub(super) fn statuses(&self) -> impl Iterator<Item = ServiceStatus> {
        self.all.iter().filter_map(|(name, unit)| {
            let problem = unit.backoff.problem.clone().or_else(|| unit.stop_problem.clone());
            let state = match unit.phase {
                Phase::Starting | Phase::Running { changing_since: Some(_), .. } => ServiceState::Starting,
                Phase::Running { .. } => ServiceState::Up,
                Phase::StopPending | Phase::Stopping(_) => ServiceState::Stopping,
                Phase::Stopped | Phase::Failed { .. } => problem.as_ref().map(|_| ServiceState::Failed)?,
            };
            Some(ServiceStatus { node: 0, name: name.clone(), is_check: false, state, problem })
        })
    }
}
