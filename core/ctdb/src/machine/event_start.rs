//! Events begin, or wait for those before them. What follows their end is said here, and done in
//! `event_end`.

use alloc::string::ToString as _;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::{Job, Placed};
use standin_base::time::Instant;

use super::super::context::{Cx, cx};
use super::super::events::{Ended, Event, Wanted};
use super::super::jobs::Purpose;
use super::super::pending_requests::Asker;
use super::super::types::{Pnn, RecoveryMode, RunState};
use super::{Daemon, Out};

/// What follows an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum After {
    Init,
    Setup,
    Startup,
    StartRecovery(Option<Asker>),
    Recovered(Option<Asker>),
    Reallocated(Option<Asker>),
    Takeover(Option<Asker>, IpAddr),
    Release(Option<Asker>, IpAddr, Option<Pnn>),
    Drop(IpAddr),
    /// Scripts have heard of an address that goes by leases.
    Told(IpAddr),
    Monitor,
    Shutdown(u8),
    /// Scripts have heard that a batch of moves by leases is over.
    Moved,
}

impl Daemon {
    /// Runs an event that is about no address, or queues it. A node that ends has no more to do for recoveries
    /// and takeover runs: it says so at once, and no leader waits for its last scripts.
    pub(super) fn run_event(&mut self, now: Instant, out: Out<'_>, event: Event, after: After) {
        let ends = self.state.runstate == RunState::Shutdown && event != Event::Shutdown;
        if ends && self.config.fixes.run_after_change {
            return self.ended.push_back((event, after, Ended::Ok));
        }
        let drops = matches!(event, Event::Setup | Event::Shutdown);
        let left = if drops { self.left_behind() } else { Vec::new() };
        if !self.want(now, out, Wanted::dropping(event, left, after)) {
            self.ended.push_back((event, after, Ended::Cancelled));
        }
    }

    /// Whether an event may be run now. By leases addresses wait for no recovery.
    pub(super) fn may_run(&self, event: Event) -> bool {
        self.rules.are_leases()
            || event.allowed_in_recovery()
            || self.state.recovery_mode == RecoveryMode::Normal
    }

    /// Requests an event; false if it will not run. A daemon that is about to end begins no more.
    #[must_use]
    pub(super) fn want(&mut self, now: Instant, out: Out<'_>, wanted: Wanted<After>) -> bool {
        if self.stopping.is_some() {
            return false;
        }
        match self.events.request(&mut cx!(self, now, out), wanted) {
            // That event has made way, or will be tried again.
            Some(other @ ((Event::Monitor, ..) | (_, After::Moved, _))) => self.ended.push_back(other),
            Some(_) => return false,
            None => {}
        }
        true
    }

    /// Every public address of ours that the kernel has, and everywhere it is: what the stock script gives
    /// up at the start and at the end, and we where there is none.
    fn left_behind(&self) -> Vec<Placed> {
        self.addresses.iter().flat_map(|entry| self.kernel.places_of(entry.address())).collect()
    }

    /// Tells the notify script, and does not wait for it.
    pub(super) fn notify(&mut self, what: &str, now: Instant, out: Out<'_>) {
        let job = Job::RunScript {
            path: self.config.notify.to_string(),
            event: what.into(),
            arguments: Vec::new(),
            limit: self.config.tunables.event_script_timeout(),
        };
        cx!(self, now, out).start(Purpose::Notify, job);
    }
}
