//! The cluster machine's health checks and hooks, run as CTDB's event scripts.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::host::{Done, Job, ScriptEnd};
use standin_base::machine::JobId;
use standin_cluster::{self as cluster, CommandEnd};

use super::config::SERVES_LAST;
use super::{Embedded, Running, Turn};
use crate::notice::{Notice, StartRefusal};
use crate::{EVENTS, script_stem};

/// One `monitor` event answers both checks. Only the second fails if a script exits with [`SERVES_LAST`].
pub(super) const CHECKS: [&str; 2] = ["monitor", "monitor-serve-last"];

/// An event whose scripts run one after the other, until one fails.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Event {
    name: String,
    arguments: Vec<String>,
    purpose: Purpose,
    /// The running script last, after those that follow it.
    scripts: Vec<String>,
}

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Purpose {
    Init,
    Checks,
    Hook(JobId),
}

impl Event {
    pub(super) fn new(name: &str, arguments: Vec<String>, purpose: Purpose) -> Self {
        Self { name: name.into(), arguments, purpose, scripts: Vec::new() }
    }

    /// The event that a hook's command names, with CTDB's arguments.
    pub(super) fn for_hook(job: JobId, command: &str, environment: &[(String, String)]) -> Self {
        let value =
            |name: &str| environment.iter().find(|(key, _)| key == name).map(|(_, value)| value.clone());
        let arguments =
            ["STANDIN_INTERFACE", "STANDIN_ADDRESS", "STANDIN_PREFIX"].into_iter().filter_map(value);
        Self::new(command, arguments.collect(), Purpose::Hook(job))
    }
}

impl Embedded {
    pub(super) fn start_check(&mut self, turn: &mut Turn<'_>, job: JobId, name: String) {
        self.checks.insert(job, name);
        let is_monitor =
            |job: &Running| matches!(job, Running::Event(Event { purpose: Purpose::Checks, .. }));
        if !self.jobs.values().any(is_monitor) {
            self.run_event(turn, Event::new("monitor", Vec::new(), Purpose::Checks));
        }
    }

    pub(super) fn run_event(&mut self, turn: &mut Turn<'_>, event: Event) {
        let directory = (*self.config.events).into();
        self.start_on_host(turn, Job::ListScripts { directory }, Running::Event(event));
    }

    /// The scripts of an event have been listed, or one of them has ended.
    pub(super) fn continue_event(&mut self, turn: &mut Turn<'_>, mut event: Event, done: Done) {
        if let Done::Scripts(Ok(found)) = done {
            let enabled =
                found.into_iter().filter(|script| script.enabled && script_stem(&script.name).is_some());
            event.scripts = enabled.map(|script| script.name).collect();
            event.scripts.sort_unstable_by(|a, b| b.cmp(a));
        } else {
            let end = if let Done::Script(end) = done { end } else { ScriptEnd::NotStarted };
            let script = event.scripts.pop().unwrap_or_default();
            if end != ScriptEnd::Ok {
                let name = EVENTS.iter().copied().find(|name| *name == event.name).unwrap_or_default();
                let script = script_stem(&script).unwrap_or_default().into();
                turn.out.notice(Notice::ScriptFailed { event: name, script, end });
                return self.event_ended(turn, event.purpose, end);
            }
        }
        let Some(script) = event.scripts.last() else {
            return self.event_ended(turn, event.purpose, ScriptEnd::Ok);
        };
        let job = Job::RunScript {
            path: format!("{}/{script}", self.config.events),
            event: event.name.clone(),
            arguments: event.arguments.clone(),
            limit: self.config.tunables.event_script_timeout(),
        };
        self.start_on_host(turn, job, Running::Event(event));
    }

    fn event_ended(&mut self, turn: &mut Turn<'_>, purpose: Purpose, end: ScriptEnd) {
        match purpose {
            Purpose::Init if end == ScriptEnd::Ok => self.start_cluster(turn),
            Purpose::Init => self.refuse(turn, StartRefusal::Event { name: "init" }),
            Purpose::Hook(job) => turn.answer(job, result(end)),
            Purpose::Checks => {
                for (job, name) in core::mem::take(&mut self.checks) {
                    let passes = name == CHECKS[0] && end == ScriptEnd::Failed(SERVES_LAST);
                    turn.answer(job, result(if passes { ScriptEnd::Ok } else { end }));
                }
            }
        }
    }
}

fn result(end: ScriptEnd) -> cluster::Done {
    let end = match end {
        ScriptEnd::Ok => CommandEnd::Exited(0),
        ScriptEnd::Failed(status) => CommandEnd::Exited(status),
        ScriptEnd::TimedOut => CommandEnd::TimedOut,
        ScriptEnd::NotStarted => CommandEnd::NotStarted("an event script cannot be started".into()),
    };
    cluster::Done::Command(end, String::new())
}
