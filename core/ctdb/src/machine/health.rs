//! The event `monitor`: when it runs, and what it says of this node's health.

use alloc::vec::Vec;

use standin_base::time::{Duration, Instant};

use super::super::context::Wake;
use super::super::events::{Ended, Event};
use super::super::files::script_options::partially_online;
use super::super::jobs::{FileRead, Purpose};
use super::super::monitor::{self, Health, SHORTEST};
use super::super::notice::{By, FlagsCause, Notice};
use super::super::pending_requests::Task;
use super::super::plant::Plant;
use super::super::self_messages::Heard;
use super::super::types::{NodeFlags, RunState};
use super::super::wire::{NodeFlagChange, ReplyData, RequestData};
use super::event_start::After;
use super::{Daemon, Out};

/// When a monitor event that had to make way is tried again, if that fix is on: out of step with
/// whatever comes once a second.
const MONITOR_AGAIN: Duration = Duration::from_millis(1_300);

impl Daemon {
    pub(super) fn monitor_due(&mut self, now: Instant, out: Out<'_>) {
        if !self.waiting_takes.is_empty() && !self.link_lost {
            // Like a queued `takeip`, one that waits postpones the event: scripts may check the service of each address.
            self.ended.push_back((Event::Monitor, After::Monitor, Ended::Cancelled));
        } else if monitor::may_run(&self.state) || self.rules.are_leases() {
            self.run_event(now, out, Event::Monitor, After::Monitor);
        } else {
            self.timers.set(Wake::Monitor, now + self.monitor.wait());
        }
    }

    /// The monitor event comes earlier: at once for a link that is lost, a little later for one
    /// that is back, so that a loose cable does not move addresses to and fro.
    pub(super) fn hurry_monitor(&mut self, interface: &str, at: Instant) {
        if self.addresses.names(interface) {
            self.monitor_by(at);
        }
    }

    fn monitor_by(&mut self, at: Instant) {
        match self.timers.at(Wake::Monitor) {
            Some(due) => self.timers.set(Wake::Monitor, at.min(due)),
            // The event is under way: it may have looked already.
            None => self.monitor_rerun_at = Some(at),
        }
    }

    /// A lost link has waited long enough: what its monitor event had to make way for, such as an
    /// address being put back, is over.
    pub(super) fn look_at_lost_link(&mut self, now: Instant) {
        if self.link_lost && self.events.is_idle() && self.timers.at(Wake::Monitor).is_some() {
            self.monitor_by(now + Duration::from_micros(1));
        }
    }

    /// A monitor event has ended: which interfaces that an address may be on have a link? The stock
    /// script asks that and judges; where there is none, we do.
    pub(super) fn look_at_links(&mut self, now: Instant, out: Out<'_>, ended: Ended) {
        if ended != Ended::Cancelled {
            for (interface, up) in self.addresses.take_link_news(&self.kernel) {
                out.notice(if up { Notice::LinkUp { interface } } else { Notice::LinkDown { interface } });
            }
        }
        if self.events.has_address_script() {
            self.addresses.forget_declared_links();
        }
        if ended == Ended::Cancelled || self.events.has_address_script() {
            return self.monitored(now, out, ended);
        }
        let (up, down) = self.addresses.adopt_links(&self.kernel);
        if ended != Ended::Ok || down == 0 {
            self.monitored(now, out, ended);
        } else if up == 0 {
            self.monitored(now, out, Ended::Failed);
        } else {
            // Some have: whether that is enough, the operator has said.
            self.jobs.read_file(out, Purpose::ScriptOptions, &self.config.script_options_file);
        }
    }

    pub(super) fn script_options_read(&mut self, now: Instant, out: Out<'_>, read: FileRead) {
        let enough = read.is_ok_and(|file| partially_online(&file));
        self.monitored(now, out, if enough { Ended::Ok } else { Ended::Failed });
    }

    /// What the monitor event, and what we saw ourselves, says of our health.
    fn monitored(&mut self, now: Instant, out: Out<'_>, ended: Ended) {
        let unhealthy = self.state.own_flags().contains(NodeFlags::UNHEALTHY);
        let health = self.monitor.ended(&self.config.tunables, ended, unhealthy);
        if self.state.runstate != RunState::Running {
            return;
        }
        // Something that comes as regularly would have it make way for ever.
        let soon = ended == Ended::Cancelled && self.config.fixes.prompt_rounds;
        let wait = if soon { self.monitor.wait().min(MONITOR_AGAIN) } else { self.monitor.wait() };
        // Where a lost host costs a second, one that is ill shall not cost five.
        let quick = self.rules.lease().map(|_| self.config.tunables.monitor_interval().max(SHORTEST));
        let next = now + quick.map_or(wait, |quick| wait.min(quick));
        // The monitor event has looked at a lost link, unless that was lost meanwhile.
        self.link_lost &= ended == Ended::Cancelled || self.monitor_rerun_at.is_some();
        let rerun = self.monitor_rerun_at.take().unwrap_or(next);
        self.timers.set(Wake::Monitor, next.min(rerun).max(now + Duration::from_micros(1)));
        let unhealthy = match health {
            Health::Unchanged => return,
            Health::BecameUnhealthy if self.config.plants.has(Plant::MonitorIgnored) => return,
            Health::BecameUnhealthy => true,
            Health::BecameHealthy => false,
        };
        self.set_own_flag(out, NodeFlags::UNHEALTHY, unhealthy, FlagsCause::Monitor);
        self.notify(if unhealthy { "unhealthy" } else { "healthy" }, now, out);
        self.tell_health(now, out);
    }

    /// The time that this node was disabled for is over.
    pub(super) fn enable_due(&mut self, now: Instant, out: Out<'_>) {
        self.set_own_flag(out, NodeFlags::PERMANENTLY_DISABLED, false, FlagsCause::Told(By::Client));
        self.tell_health(now, out);
    }

    /// Our flags changed: every node that the leader sees is to know, and addresses may have to move.
    fn tell_health(&mut self, now: Instant, out: Out<'_>) {
        if let Some(leader) = self.state.leader {
            self.ask(now, out, &[leader], &RequestData::GetNodemap, Task::Health);
        }
        self.ask_for_takeover(out);
        self.prompt();
    }

    /// The leader has said which nodes it sees.
    pub(super) fn health_answer(&mut self, now: Instant, out: Out<'_>, heard: &Heard) {
        let ReplyData::NodeMap(map) = &heard.data else { return };
        let (me, flags) = (self.state.own(), self.state.own_flags());
        let change = RequestData::ModifyFlags(NodeFlagChange { pnn: me, new: flags, old: flags });
        let seen = map.nodes.iter().filter(|entry| !entry.flags.intersects(NodeFlags::DISCONNECTED));
        let seen: Vec<_> = seen.map(|entry| entry.pnn).filter(|&pnn| self.state.is_peer(pnn)).collect();
        self.ask(now, out, &seen, &change, Task::Unread);
    }
}
