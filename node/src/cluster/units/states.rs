//! The output of `systemctl show`, and the state of a unit together with those that it wraps.

use standin_core::cluster::UnitState;

pub(super) const SHOW: [&str; 2] = [
    "show",
    "--property=LoadState,ActiveState,SubState,Result,NRestarts,Job,UnitFileState,Wants,ConsistsOf,MainPID,ControlGroup,Type,\
     RemainAfterExit,ConditionResult,ConditionTimestampMonotonic",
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

    fn get(&self, name: &str) -> &str {
        property(&self.properties, name)
    }

    pub(super) fn is_enabled(&self) -> bool {
        self.get("UnitFileState") == "enabled"
    }

    pub(super) fn main_pid(&self) -> Option<i32> {
        self.get("MainPID").parse().ok().filter(|pid| *pid > 0)
    }

    /// The control group of a service that runs without a main process, as Postfix does.
    pub(super) fn group_without_main(&self) -> Option<&str> {
        let is_running = self.get("SubState") == "running" && self.name.ends_with(".service");
        (is_running && self.main_pid().is_none()).then(|| self.get("ControlGroup"))
    }

    /// The units that start and stop with this one, as Debian's `postgresql@15-main.service` with `postgresql.service`.
    pub(super) fn wrapped(&self) -> impl Iterator<Item = String> {
        let is_wanted = |name: &&str| self.get("Wants").split(' ').any(|wanted| wanted == *name);
        // A name with a backslash is quoted as for a shell.
        let unquoted = |name: &str| name.trim_matches('"').replace("\\\\", "\\");
        self.get("ConsistsOf").split_whitespace().filter(is_wanted).map(unquoted)
    }

    fn has_job(&self) -> bool {
        !matches!(self.get("Job"), "" | "0")
    }

    /// Whether it is inactive because it has done its work, or a condition has skipped it.
    fn is_done(&self) -> bool {
        let runs_once = self.get("Type") == "oneshot" && self.get("RemainAfterExit") == "no";
        let is_skipped = self.get("ConditionResult") == "no"
            && !matches!(self.get("ConditionTimestampMonotonic"), "" | "0");
        self.get("ActiveState") == "inactive" && !self.has_job() && (runs_once || is_skipped)
    }

    /// Its own state.
    pub(super) fn state(&self) -> UnitState {
        let [load, active, sub, result, restarts] =
            ["LoadState", "ActiveState", "SubState", "Result", "NRestarts"].map(|name| self.get(name));
        let has_failed = !matches!(result, "" | "success");
        let ended = || match has_failed {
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

/// The state of a unit with its `parts`: active or inactive if all are, and failing if they disagree with no job pending.
pub(super) fn combined(unit: &Shown, parts: &[Shown]) -> UnitState {
    let mut whole = unit.state();
    let is_changing = |one: &Shown| one.has_job() && !matches!(one.state(), UnitState::Failing(_));
    for part in parts.iter().filter(|part| !part.is_done()) {
        whole = match (whole, part.state()) {
            (UnitState::Active(restarts), UnitState::Active(more)) => {
                UnitState::Active(restarts.saturating_add(more))
            }
            (
                down @ (UnitState::Inactive(_) | UnitState::Unavailable(_)),
                UnitState::Inactive(_) | UnitState::Unavailable(_),
            ) => down,
            (UnitState::Changing, _) | (_, UnitState::Changing) => UnitState::Changing,
            _ if is_changing(unit) || parts.iter().any(is_changing) => UnitState::Changing,
            (
                UnitState::Active(_),
                UnitState::Failing(why) | UnitState::Inactive(why) | UnitState::Unavailable(why),
            ) => UnitState::Failing(format!("{}, which it wraps, is down: {why}", part.name)),
            (UnitState::Failing(why) | UnitState::Inactive(why) | UnitState::Unavailable(why), _) => {
                UnitState::Failing(why)
            }
            (other, _) => other,
        };
    }
    whole
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn shown(properties: &str) -> Shown {
        Shown { name: "db@main.service".into(), properties: properties.replace(", ", "\n") }
    }

    #[test]
    fn a_unit_wraps_those_that_it_wants_and_consists_of() {
        let unit = shown(
            r#"Wants=a.service network.target "b\\x2d.service", ConsistsOf=c.service "b\\x2d.service" a.service"#,
        );
        assert_eq!(Vec::from_iter(unit.wrapped()), [r"b\x2d.service", "a.service"]);
    }

    #[test]
    fn a_wrapper_is_judged_with_its_parts() {
        for (wrapper, part, expected) in [
            ("active", "active, NRestarts=2", "Active(2)"),
            ("active", "failed, Result=signal", "Failing(\"db@main.service, which it wraps, is down"),
            ("active", "inactive, Type=oneshot, RemainAfterExit=no", "Active(0)"),
            ("active", "inactive, ConditionResult=no, ConditionTimestampMonotonic=5", "Active(0)"),
            ("active", "inactive, ConditionResult=no, ConditionTimestampMonotonic=0", "Failing"),
            ("active", "activating, Job=7", "Changing"),
            ("inactive", "deactivating, Job=7", "Changing"),
            ("inactive", "active, Job=7", "Changing"),
            ("inactive", "active", "Failing"),
            ("inactive", "failed", "Inactive"),
        ] {
            let [wrapper, part] = [wrapper, part].map(|state| shown(&format!("ActiveState={state}")));
            let state = format!("{:?}", combined(&wrapper, std::slice::from_ref(&part)));
            assert!(state.starts_with(expected), "{wrapper:?} with {part:?}: {state}");
        }
    }

    proptest! {
        #[test]
        fn any_output_gives_a_state_for_all_units_or_none(output in "(ActiveState=|Job=|Wants=|active|\n|.){0,20}") {
            let all = Shown::parse(&["a".into(), "b".into()], &output).unwrap_or_default();
            prop_assert!(matches!(all.len(), 0 | 2));
            if let [unit, parts @ ..] = &all[..] {
                combined(unit, parts);
            }
        }
    }
}
