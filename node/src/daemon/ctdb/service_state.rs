//! What systemd hears of a node: when it has joined its cluster, and the status line of `systemctl status`.

use standin_core::time::{Duration, Instant};
use standin_ctdb::Ctdb;
use standin_ctdb::types::{NodeFlags, Pnn, RunState};
use standin_leases::timing::Timing;

use super::plain_words::connected_nodes;
use crate::clock::Clock;
use crate::os::systemd::{Service, serving, waiting};

/// A node that cannot serve counts as started after this: it may be the first of its cluster, or ill on all nodes.
const PATIENCE: Duration = Duration::from_secs(10);

/// The daemon as a service.
#[derive(Debug)]
pub(super) struct ServiceState {
    service: Service,
    /// Since when it has a lease.
    leased: Option<Instant>,
    shown: Option<Status>,
}

/// Changes whenever the status line may.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Status {
    WaitsForMajority {
        up: usize,
        nodes: usize,
    },
    /// The public addresses after so many changes.
    Serves {
        changes: u64,
    },
}

impl ServiceState {
    /// Within a runtime.
    pub(super) fn begin() -> Self {
        Self { service: Service::begin(), leased: None, shown: None }
    }

    /// The machine has had an input.
    pub(super) fn turned(&mut self, machine: &Ctdb, clock: Option<Clock>) {
        if !self.service.is_heard() {
            return;
        }
        let now = clock.map_or(Instant::START, |clock| clock.now());
        let timing = machine.leases_in_force();
        self.leased = machine.lease_end().and(self.leased.or(Some(now)));
        self.show(machine, timing.is_some() && self.leased.is_none());
        let flags = machine.pnn().and_then(|pnn| machine.flags(pnn));
        let healthy = flags.is_some_and(|flags| !flags.contains(NodeFlags::UNHEALTHY));
        self.service.joins(self.has_joined(machine.runstate(), healthy, timing, now));
    }

    /// By leases it has joined when the next node may be restarted: its checks succeed, it has a lease, and has had
    /// it for long enough to answer others, which a node that has just started does not.
    fn has_joined(&self, runstate: RunState, healthy: bool, timing: Option<Timing>, now: Instant) -> bool {
        let running = runstate == RunState::Running;
        let Some(timing) = timing else { return running };
        let silent = timing.longest();
        // Clocks may run apart.
        let answers = |since| now.since(since) > silent + Duration(silent.0 / 20);
        running && healthy && self.leased.is_some_and(answers) || now >= Instant::START + PATIENCE
    }

    fn show(&mut self, machine: &Ctdb, waits: bool) {
        let status = if waits {
            let (up, nodes) = connected_nodes(machine);
            Status::WaitsForMajority { up, nodes }
        } else {
            Status::Serves { changes: machine.public_address_changes() }
        };
        if self.shown.replace(status) == Some(status) {
            return;
        }
        self.service.shows(match status {
            Status::WaitsForMajority { up, nodes } => waiting(up, nodes),
            Status::Serves { .. } => {
                let all = machine.public_addresses().count();
                let own = |holder: Option<Pnn>| holder.is_some() && holder == machine.pnn();
                serving(machine.public_addresses().filter(|public| own(public.holder)).count(), all)
            }
        });
    }

    /// The daemon ends.
    pub(super) fn stops(&self) {
        self.service.stops();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn by_leases_a_node_has_joined_when_it_is_healthy_and_answers_others_or_after_ten_seconds() {
        let at = |millis: u64| Instant(millis * 1_000);
        let state = |leased: Option<u64>| {
            let service = Service::default();
            ServiceState { service, leased: leased.map(at), shown: None }
        };
        let joined =
            |leased, runstate, timing, now| state(leased).has_joined(runstate, true, timing, at(now));
        let (running, leases) = (RunState::Running, Some(Timing::NORMAL));
        assert!(!joined(None, running, leases, 9_999) && joined(None, running, leases, 10_000));
        assert!(!joined(Some(300), running, leases, 1_000) && joined(Some(300), running, leases, 1_100));
        assert!(!joined(Some(300), RunState::Startup, leases, 1_100));
        let ill = |now| state(Some(300)).has_joined(running, false, leases, at(now));
        assert!(!ill(9_999) && ill(10_000));
        let fenced = Some(Timing::NORMAL.with_kernel_fence());
        assert!(!joined(Some(300), running, fenced, 3_500) && joined(Some(300), running, fenced, 3_700));
        assert!(joined(None, running, None, 1) && !joined(None, RunState::Startup, None, 60_000));
    }
}
