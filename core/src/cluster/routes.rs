//! Routes and rules that follow their address: when they are installed, and when that is retried.

use alloc::string::String;
use alloc::vec::Vec;

use super::context::{Context, Purpose};
use super::host::{Job, RouteSet};
use super::notice::Notice;
use crate::time::{Duration, Instant};

/// What could not be installed is retried after this: an interface may be down, or a gateway not reachable yet.
const RETRY: Duration = Duration::from_secs(1);

/// Keeps one [`Job::SyncRoutes`] in flight at most; changes meanwhile are merged into the next.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Routes {
    dirty: bool,
    in_flight: bool,
    /// The kernel may have routes or rules of ours.
    installed: bool,
    retry_at: Option<Instant>,
    /// The problems that have been logged.
    problems: Vec<String>,
}

impl Routes {
    /// The wanted routes, or those in the kernel, may have changed.
    pub(super) const fn mark(&mut self) {
        self.dirty = true;
    }

    /// Starts a job if one is needed.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, wanted: impl FnOnce() -> Vec<RouteSet>) {
        self.dirty |= self.retry_at.take_if(|at| cx.now >= *at).is_some();
        if self.in_flight || !core::mem::take(&mut self.dirty) {
            return;
        }
        let wanted = wanted();
        if core::mem::replace(&mut self.installed, !wanted.is_empty()) || self.installed {
            self.in_flight = true;
            cx.start(Purpose::Routes, Job::SyncRoutes(wanted));
        }
    }

    /// The job has ended. Each problem is logged once while it lasts.
    pub(super) fn finished(&mut self, cx: &mut Context<'_>, problems: Vec<String>) {
        for problem in problems.iter().filter(|problem| !self.problems.contains(problem)) {
            cx.notice(Notice::RouteFailed { problem: problem.clone() });
        }
        self.in_flight = false;
        self.installed |= !problems.is_empty();
        self.retry_at = (!problems.is_empty()).then(|| cx.now + RETRY);
        self.problems = problems;
    }

    pub(super) const fn next_deadline(&self) -> Option<Instant> {
        self.retry_at
    }

    pub(super) const fn is_idle(&self) -> bool {
        !self.in_flight && !self.dirty
    }
}
