//! Routes and rules that follow their address: when they are installed, when that is retried, and when the address is
//! withheld because they fail.
//!
//! A route can only be tried where its address is, and each move interrupts clients. So a node offers such an address
//! again after a time that grows fast, and not at all while the present holder fails too.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::private::Private;
use standin_base::time::{Duration, Instant};

use crate::api::host::{Job, RouteFailure, RouteSet};
use crate::api::notice::Notice;
use crate::context::{Context, Purpose};

/// What could not be installed is retried after this: an interface may be down, or a gateway not reachable yet. If it
/// still fails then, its address is withheld.
const RETRY: Duration = Duration::from_secs(1);
/// For how long after the last failure an address is withheld: the first time, the second, and so on.
const WITHHELD: [Duration; 4] =
    [Duration::from_secs(10), Duration::from_secs(40), Duration::from_secs(160), WITHHELD_MAX];
const WITHHELD_MAX: Duration = Duration::from_secs(600);

/// An address whose routes or rules failed when they were last tried here.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Failing {
    first: Instant,
    problem: Private,
    /// How often the address has been withheld, and until when if it is now.
    times: u8,
    until: Option<Instant>,
}

/// Keeps one [`Job::SyncRoutes`] in flight at most; changes meanwhile are merged into the next.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Routes {
    dirty: bool,
    in_flight: bool,
    /// The addresses of the last job.
    tried: BTreeSet<IpAddr>,
    /// The kernel may have routes or rules of ours.
    installed: bool,
    retry_at: Option<Instant>,
    /// The problems that have been logged.
    problems: BTreeSet<Private>,
    failing: BTreeMap<IpAddr, Failing>,
    /// No address is offered again before this.
    withheld_due: Option<Instant>,
}

impl Routes {
    /// The wanted routes, or those in the kernel, may have changed.
    pub(crate) const fn mark(&mut self) {
        self.dirty = true;
    }

    /// The configuration was loaded: addresses that have left get another chance.
    pub(crate) fn reloaded(&mut self) {
        self.dirty = true;
        self.failing.retain(|address, _| self.tried.contains(address));
    }

    /// Starts a job if one is needed.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, wanted: impl FnOnce() -> Vec<RouteSet>) {
        self.dirty |= self.retry_at.take_if(|at| cx.now >= *at).is_some();
        if self.in_flight || !core::mem::take(&mut self.dirty) {
            return;
        }
        let wanted = wanted();
        if core::mem::replace(&mut self.installed, !wanted.is_empty()) || self.installed {
            (self.in_flight, self.tried) = (true, wanted.iter().map(|set| set.address).collect());
            cx.start(Purpose::Routes, Job::SyncRoutes(wanted));
        }
    }

    /// The job has ended. Each problem is logged once while it lasts. Returns whether [`withheld`](Self::withheld) has
    /// changed.
    pub(crate) fn finished(&mut self, cx: &mut Context<'_>, failures: &[RouteFailure]) -> bool {
        let problems: BTreeSet<Private> = failures.iter().map(|one| Private::new(&one.problem)).collect();
        for problem in problems.difference(&self.problems) {
            cx.notice(Notice::RouteFailed { problem: problem.clone() });
        }
        self.in_flight = false;
        self.installed |= !problems.is_empty();
        self.retry_at = (!problems.is_empty()).then(|| cx.now + RETRY);
        self.problems = problems;

        // The first problem of each address.
        let problems: BTreeMap<_, _> = failures.iter().rev().map(|one| (one.address, &one.problem)).collect();
        let mut changed = false;
        self.failing.retain(|address, failing| failing.times > 0 || self.tried.contains(address));
        for address in self.tried.clone() {
            changed |= match problems.get(&Some(address)).or_else(|| problems.get(&None)) {
                Some(problem) => self.failed(cx, address, &Private::new(*problem)),
                None => self.failing.remove(&address).is_some_and(|failing| failing.until.is_some()),
            };
        }
        changed
    }

    fn failed(&mut self, cx: &mut Context<'_>, address: IpAddr, problem: &Private) -> bool {
        let new = Failing { first: cx.now, problem: Private::default(), times: 0, until: None };
        let failing = self.failing.entry(address).or_insert(new);
        // `first` stays while the address is away: when it returns, one failure is enough.
        if cx.now.since(failing.first) < RETRY {
            return false;
        }
        let begins = failing.until.is_none();
        if begins {
            failing.times = failing.times.saturating_add(1);
            cx.notice(Notice::RoutesMissing { address });
        }
        let span = WITHHELD.get(usize::from(failing.times) - 1).copied().unwrap_or(WITHHELD_MAX);
        failing.until = Some(cx.now + span);
        self.withheld_due = self.withheld_due.into_iter().chain(failing.until).min();
        core::mem::replace(&mut failing.problem, problem.clone()) != *problem || begins
    }

    /// Ends the withholding that is due. Returns whether there was any.
    pub(super) fn poll_withheld(&mut self, now: Instant, holder_fails_too: impl Fn(IpAddr) -> bool) -> bool {
        if self.withheld_due.is_none_or(|due| now < due) {
            return false;
        }
        let mut changed = false;
        for (address, failing) in &mut self.failing {
            if failing.until.is_some_and(|until| now >= until) {
                let waits = holder_fails_too(*address);
                failing.until = waits.then(|| now + RETRY);
                changed |= !waits;
            }
        }
        self.withheld_due = self.failing.values().filter_map(|failing| failing.until).min();
        changed
    }

    pub(crate) fn withholds(&self, address: IpAddr) -> bool {
        self.failing.get(&address).is_some_and(|failing| failing.until.is_some())
    }

    /// The addresses that are left to other nodes, each with its problem.
    pub(crate) fn withheld(&self) -> impl Iterator<Item = (IpAddr, &Private)> {
        let withheld = self.failing.iter().filter(|(_, failing)| failing.until.is_some());
        withheld.map(|(address, failing)| (*address, &failing.problem))
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.retry_at.into_iter().chain(self.withheld_due).min()
    }

    pub(crate) const fn is_idle(&self) -> bool {
        !self.in_flight && !self.dirty
    }
}
