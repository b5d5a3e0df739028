//! What systemd's properties say of a single unit.

use alloc::borrow::ToOwned as _;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;

use crate::api::service_types::{START_PROVEN_AFTER, UnitState};

/// The properties of one unit.
#[derive(Clone, Debug)]
pub struct Unit {
    pub(super) name: String,
    properties: BTreeMap<String, String>,
}

impl Unit {
    /// `name` is the one that systemd was asked for. The units in a list are unquoted, and separated by spaces.
    pub const fn new(name: String, properties: BTreeMap<String, String>) -> Self {
        Self { name, properties }
    }

    /// A property; empty if this systemd does not have it.
    pub fn get(&self, name: &str) -> &str {
        self.properties.get(name).map_or("", String::as_str)
    }

    /// The units in a property.
    pub fn units(&self, property: &str) -> impl Iterator<Item = String> {
        self.get(property).split_whitespace().map(String::from)
    }

    /// Its real name, also if it was asked for by an alias.
    pub fn id(&self) -> &str {
        Some(self.get("Id")).filter(|id| !id.is_empty()).unwrap_or(&self.name)
    }

    /// Whether it starts at boot.
    pub fn is_enabled(&self) -> bool {
        self.get("UnitFileState") == "enabled"
    }

    /// Its main process.
    pub fn main_pid(&self) -> Option<i32> {
        self.get("MainPID").parse().ok().filter(|pid| *pid > 0)
    }

    /// The control group of a service that runs without a main process, as Postfix does.
    pub fn group_without_main(&self) -> Option<&str> {
        let is_running = self.get("SubState") == "running" && self.id().ends_with(".service");
        (is_running && self.main_pid().is_none()).then(|| self.get("ControlGroup"))
    }

    /// Whether its last start has ended in a failure, at once or within seconds.
    pub(super) fn has_failed_start(&self) -> bool {
        let micros = |name| self.micros(name);
        // Conditions are tested at the beginning of every start.
        let began = micros("ConditionTimestampMonotonic");
        let entered = micros("ActiveEnterTimestampMonotonic");
        let left = micros("ActiveExitTimestampMonotonic");
        let was_brief = left.checked_sub(entered).is_some_and(|lived| lived < START_PROVEN_AFTER.0);
        self.has_failed() && began > 0 && (began > entered || was_brief)
    }

    fn micros(&self, timestamp: &str) -> u64 {
        self.get(timestamp).parse().unwrap_or(0)
    }

    /// Whether it is a server that has ended without a failure. A script that exits soon after its start is none, nor is a
    /// service that waits for its trigger.
    pub(super) fn has_quit(&self) -> bool {
        let entered = self.micros("ActiveEnterTimestampMonotonic");
        let lived = self.micros("ActiveExitTimestampMonotonic").saturating_sub(entered);
        // This is the kernel's `CLD_KILLED`.
        let was_killed = self.get("ExecMainCode") == "2";
        matches!(self.state(), UnitState::Inactive(_))
            && self.id().ends_with(".service")
            && self.get("TriggeredBy").is_empty()
            && (was_killed || lived >= START_PROVEN_AFTER.0)
    }

    /// Whether a start leaves something of it running. A target has nothing of its own.
    pub(super) fn keeps_running(&self) -> bool {
        let is_absent = matches!(self.state(), UnitState::Unavailable(_));
        !(self.id().ends_with(".target") || self.runs_once() || self.is_done() || is_absent)
    }

    fn runs_once(&self) -> bool {
        self.get("Type") == "oneshot" && self.get("RemainAfterExit") == "no"
    }

    pub(super) fn has_failed(&self) -> bool {
        !matches!(self.get("Result"), "" | "success")
    }

    pub(super) fn has_job(&self) -> bool {
        !matches!(self.get("Job"), "" | "0")
    }

    /// Whether it is inactive because it has done its work, or a condition has skipped it.
    pub(super) fn is_done(&self) -> bool {
        let is_skipped = self.get("ConditionResult") == "no"
            && !matches!(self.get("ConditionTimestampMonotonic"), "" | "0");
        self.get("ActiveState") == "inactive" && !self.has_job() && (self.runs_once() || is_skipped)
    }

    /// Its own state.
    pub fn state(&self) -> UnitState {
        let [load, active, sub, result, restarts] =
            ["LoadState", "ActiveState", "SubState", "Result", "NRestarts"].map(|name| self.get(name));
        let ended = || match self.has_failed() {
            true => format!("it has ended with the result `{result}`"),
            false => "it was stopped, or has exited".to_owned(),
        };
        match active {
            "active" | "reloading" | "refreshing" => UnitState::Active(restarts.parse().unwrap_or(0)),
            _ if sub.contains("auto-restart") => UnitState::Failing(ended()),
            "activating" if !matches!(restarts, "" | "0") => {
                UnitState::Failing("it has exited, and systemd is restarting it".into())
            }
            _ if self.has_job() => UnitState::Changing,
            "inactive" | "failed" => match load {
                "not-found" => UnitState::Unavailable("systemd does not know it".into()),
                "masked" => UnitState::Unavailable("it is masked".into()),
                "bad-setting" | "error" => UnitState::Unavailable("its unit file has an error".into()),
                _ => UnitState::Inactive(ended()),
            },
            "deactivating" => UnitState::Failing(ended()),
            _ => UnitState::Changing,
        }
    }
}
