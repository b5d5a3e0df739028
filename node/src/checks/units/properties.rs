//! Parses the output of `systemctl show`.

use std::collections::BTreeMap;

use standin_cluster::dead_service::Unit;

pub(super) const SHOW: [&str; 2] = [
    "show",
    "--property=Id,LoadState,ActiveState,SubState,Result,NRestarts,Job,UnitFileState,Wants,Requires,ConsistsOf,BoundBy,Triggers,\
     MainPID,ControlGroup,InvocationID,Type,RemainAfterExit,GuessMainPID,PIDFile,ExecStop,ConditionResult,\
     ConditionTimestampMonotonic,ActiveEnterTimestampMonotonic,ActiveExitTimestampMonotonic,ExecMainCode,\
     BindsTo,Upholds,Requisite,PartOf,StopPropagatedFrom,WantedBy,RequiredBy,UpheldBy,RequisiteOf,PropagatesStopTo,\
     TriggeredBy,StopWhenUnneeded,Documentation",
];
/// The properties that list units.
const LISTS: [&str; 16] = [
    "Wants",
    "Requires",
    "ConsistsOf",
    "BoundBy",
    "Triggers",
    "BindsTo",
    "Upholds",
    "Requisite",
    "PartOf",
    "StopPropagatedFrom",
    "WantedBy",
    "RequiredBy",
    "UpheldBy",
    "RequisiteOf",
    "PropagatesStopTo",
    "TriggeredBy",
];

/// Splits the output for these units, if it is complete.
pub(super) fn parse(names: &[String], output: &str) -> Option<Vec<Unit>> {
    // The first value of a repeated property counts.
    let blocks =
        output.split("\n\n").map(|block| BTreeMap::from_iter(block.lines().rev().filter_map(property)));
    let blocks: Vec<_> =
        blocks.filter(|block| block.get("ActiveState").is_some_and(|it| !it.is_empty())).collect();
    let unit = |(name, properties)| Unit::new(name, properties);
    (blocks.len() == names.len()).then(|| names.iter().cloned().zip(blocks).map(unit).collect())
}

fn property(line: &str) -> Option<(String, String)> {
    let (name, value) = line.split_once('=')?;
    // A unit's name with a backslash is quoted as for a shell.
    let value =
        if LISTS.contains(&name) { value.replace('"', "").replace("\\\\", "\\") } else { value.into() };
    Some((name.into(), value))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn names_with_backslashes_are_unquoted() {
        let output = "ActiveState=active\nWants=a.service \"b\\\\x2d.service\"";
        let shown = parse(&["db.service".into()], output).unwrap();
        assert_eq!(Vec::from_iter(shown[0].units("Wants")), ["a.service", r"b\x2d.service"]);
    }

    proptest! {
        #[test]
        fn any_output_gives_a_state_for_all_units_or_none(output in "(ActiveState=|Job=|Wants=|active|\n|.){0,20}") {
            let all = parse(&["a".into(), "b".into()], &output).unwrap_or_default();
            prop_assert!(matches!(all.len(), 0 | 2));
            for unit in all {
                unit.state();
            }
        }
    }
}
