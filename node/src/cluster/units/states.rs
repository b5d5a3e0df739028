//! The output of `systemctl show`, and what it says of a single unit.

use standin_core::cluster::{START_PROVEN_AFTER, UnitState};

pub(super) const SHOW: [&str; 2] = [
    "show",
    "--property=Id,LoadState,ActiveState,SubState,Result,NRestarts,Job,UnitFileState,Wants,Requires,ConsistsOf,BoundBy,Triggers,\
     MainPID,ControlGroup,InvocationID,Type,RemainAfterExit,GuessMainPID,PIDFile,ExecStop,ConditionResult,\
     ConditionTimestampMonotonic,ActiveEnterTimestampMonotonic,ActiveExitTimestampMonotonic",
];

/// The properties of one unit.
#[derive(Clone, Debug)]
pub(super) struct Shown {
    pub(super) name: String,
    properties: String,
}

impl Shown {
    /// Splits the output for these units, if it is complete.
    pub(super) fn parse(names: &[String], output: &str) -> Option<Vec<Self>> {
        let blocks: Vec<_> =
            output.split("\n\n").filter(|block| !property(block, "ActiveState").is_empty()).collect();
        let unit =
            |(name, block): (&String, &&str)| Self { name: name.clone(), properties: (*block).to_owned() };
        (blocks.len() == names.len()).then(|| names.iter().zip(&blocks).map(unit).collect())
    }

    /// A property; empty if this systemd does not have it.
    pub(super) fn get(&self, name: &str) -> &str {
        property(&self.properties, name)
    }

    /// The units in a property.
    pub(super) fn units(&self, property: &str) -> impl Iterator<Item = String> {
        // A name with a backslash is quoted as for a shell.
        self.get(property).split_whitespace().map(|name| name.trim_matches('"').replace("\\\\", "\\"))
    }

    /// Its real name, also if it was asked for by an alias.
    pub(super) fn id(&self) -> &str {
        Some(self.get("Id")).filter(|id| !id.is_empty()).unwrap_or(&self.name)
    }

    pub(super) fn is_enabled(&self) -> bool {
        self.get("UnitFileState") == "enabled"
    }

    pub(super) fn main_pid(&self) -> Option<i32> {
        self.get("MainPID").parse().ok().filter(|pid| *pid > 0)
    }

    /// The control group of a service that runs without a main process, as Postfix does.
    pub(super) fn group_without_main(&self) -> Option<&str> {
        let is_running = self.get("SubState") == "running" && self.id().ends_with(".service");
        (is_running && self.main_pid().is_none()).then(|| self.get("ControlGroup"))
    }

    /// Whether its last start has ended in a failure, at once or within seconds.
    pub(super) fn has_failed_start(&self) -> bool {
        let micros = |name| self.get(name).parse::<u64>().unwrap_or(0);
        // Conditions are tested at the beginning of every start.
        let began = micros("ConditionTimestampMonotonic");
        let entered = micros("ActiveEnterTimestampMonotonic");
        let left = micros("ActiveExitTimestampMonotonic");
        let was_brief = left.checked_sub(entered).is_some_and(|lived| lived < START_PROVEN_AFTER.0);
        self.has_failed() && began > 0 && (began > entered || was_brief)
    }

    pub(super) fn has_failed(&self) -> bool {
        !matches!(self.get("Result"), "" | "success")
    }

    pub(super) fn has_job(&self) -> bool {
        !matches!(self.get("Job"), "" | "0")
    }

    /// Whether it is inactive because it has done its work, or a condition has skipped it.
    pub(super) fn is_done(&self) -> bool {
        let runs_once = self.get("Type") == "oneshot" && self.get("RemainAfterExit") == "no";
        let is_skipped = self.get("ConditionResult") == "no"
            && !matches!(self.get("ConditionTimestampMonotonic"), "" | "0");
        self.get("ActiveState") == "inactive" && !self.has_job() && (runs_once || is_skipped)
    }

    /// Its own state.
    pub(super) fn state(&self) -> UnitState {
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

fn property<'a>(block: &'a str, name: &str) -> &'a str {
    block.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('=')).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn names_with_backslashes_are_unquoted() {
        let output = "ActiveState=active\nWants=a.service \"b\\\\x2d.service\"";
        let shown = Shown::parse(&["db.service".into()], output).unwrap();
        assert_eq!(Vec::from_iter(shown[0].units("Wants")), ["a.service", r"b\x2d.service"]);
    }

    proptest! {
        #[test]
        fn any_output_gives_a_state_for_all_units_or_none(output in "(ActiveState=|Job=|Wants=|active|\n|.){0,20}") {
            let all = Shown::parse(&["a".into(), "b".into()], &output).unwrap_or_default();
            prop_assert!(matches!(all.len(), 0 | 2));
            for unit in all {
                unit.state();
            }
        }
    }
}
