//! Every shape of service, as Debian 12 ships it, in every state that matters.

use super::*;

const DAEMON: &str = "Type=notify";
const INIT_SCRIPT: &str = "Type=forking GuessMainPID=no RemainAfterExit=yes";
const NO_MAIN_PROCESS: &str = "Type=forking GuessMainPID=no";
const KERNEL_ONLY: &str = "Type=oneshot RemainAfterExit=yes ExecStop=down";
const SETUP_SCRIPT: &str = "Type=simple RemainAfterExit=yes";
const WRAPPER: &str = "Type=oneshot RemainAfterExit=yes Wants=part.service ConsistsOf=part.service";
const TARGET: &str = "Id=app.target Wants=part.service ConsistsOf=part.service";
const WITH_HELPER: &str = "Type=notify Wants=part.service ConsistsOf=part.service";
const WITH_REQUIRED: &str = "Type=notify Requires=part.service ConsistsOf=part.service";
const WITH_DEPENDENCY: &str = "Type=notify Requires=part.service";
const NFS: &str = "Type=oneshot RemainAfterExit=yes ExecStop=down Requires=part.service BoundBy=part.service \
                   Wants=optional.service ConsistsOf=optional.service";
const SOCKET: &str = "Id=app.socket Triggers=part.service";

const RUNNING: &str = "ActiveState=active SubState=running";
const EXITED: &str = "ActiveState=active SubState=exited";
const CRASHED: &str = "ActiveState=failed Result=signal";
const STOPPED: &str = "ActiveState=inactive";

/// `app.service`, `part.service`, and `optional.service`, which has always failed.
fn answers(unit: &str, part: &str) -> Answers {
    let names = ["app.service", "part.service", "optional.service"].map(String::from);
    let answer = |(name, words): (String, &str)| {
        let properties = words.split_whitespace().map(|word| word.split_once('=').unwrap());
        (name.clone(), Unit::new(name, properties.map(|(key, value)| (key.into(), value.into())).collect()))
    };
    names.into_iter().zip([unit, part, CRASHED]).map(answer).collect()
}

fn verdict(unit: &str, part: &str) -> String {
    let has_run = |one: &Unit| one.get("Type") != "oneshot";
    match Service::of("app.service", &answers(unit, part)).unwrap().state(has_run) {
        UnitState::Active(0) => "alive".into(),
        UnitState::Active(restarts) => format!("restarted {restarts}"),
        UnitState::ActiveWith { remark, detail, .. } => format!("alive, {remark:?} {detail}"),
        UnitState::Changing => "changing".into(),
        UnitState::Failing(_) => "dead".into(),
        UnitState::Inactive(_) => "down".into(),
        UnitState::StartFailed { .. } => "failed start".into(),
        other @ UnitState::Unavailable(_) => format!("{other:?}"),
    }
}

#[test]
fn each_shape_is_judged_by_its_unit_and_its_watched_parts() {
    let skipped = "ActiveState=inactive ConditionResult=no ConditionTimestampMonotonic=5";
    for (shape, unit, part, expected) in [
        (DAEMON, RUNNING, STOPPED, "alive"),
        (DAEMON, CRASHED, STOPPED, "down"),
        (DAEMON, "ActiveState=activating SubState=auto-restart Result=signal", STOPPED, "dead"),
        (INIT_SCRIPT, RUNNING, STOPPED, "alive"),
        (INIT_SCRIPT, EXITED, STOPPED, "alive, Exited app.service"),
        (KERNEL_ONLY, EXITED, STOPPED, "alive"),
        (SETUP_SCRIPT, EXITED, STOPPED, "alive"),
        (WRAPPER, EXITED, RUNNING, "alive"),
        (WRAPPER, EXITED, "ActiveState=active NRestarts=2", "restarted 2"),
        (WRAPPER, EXITED, CRASHED, "dead"),
        (WRAPPER, "ActiveState=reloading SubState=reload", CRASHED, "dead"),
        (WRAPPER, EXITED, STOPPED, "dead"),
        (WRAPPER, EXITED, "ActiveState=inactive Type=oneshot RemainAfterExit=no", "alive"),
        (WRAPPER, EXITED, skipped, "alive"),
        (WRAPPER, EXITED, "ActiveState=inactive ConditionResult=no ConditionTimestampMonotonic=0", "dead"),
        (WRAPPER, EXITED, "ActiveState=activating Job=7", "changing"),
        (WRAPPER, STOPPED, "ActiveState=deactivating Job=7", "changing"),
        (WRAPPER, STOPPED, "ActiveState=active Job=7", "changing"),
        (WRAPPER, STOPPED, RUNNING, "dead"),
        (WRAPPER, STOPPED, CRASHED, "down"),
        (TARGET, "ActiveState=active", CRASHED, "dead"),
        (WITH_HELPER, RUNNING, CRASHED, "alive, PartFailed part.service"),
        (WITH_HELPER, RUNNING, "ActiveState=active NRestarts=2", "alive"),
        (WITH_HELPER, RUNNING, "ActiveState=activating Job=7", "alive"),
        (WITH_HELPER, STOPPED, "ActiveState=deactivating Job=7", "changing"),
        (WITH_REQUIRED, RUNNING, CRASHED, "dead"),
        (WITH_REQUIRED, STOPPED, RUNNING, "down"),
        (WITH_REQUIRED, STOPPED, "ActiveState=active Job=7", "changing"),
        (WITH_DEPENDENCY, RUNNING, CRASHED, "alive"),
        (NFS, EXITED, RUNNING, "alive, PartFailed optional.service"),
        (NFS, EXITED, CRASHED, "dead"),
        (SOCKET, "ActiveState=active SubState=listening", STOPPED, "alive"),
        (SOCKET, "ActiveState=active SubState=listening", CRASHED, "alive"),
    ] {
        assert_eq!(verdict(&format!("{shape} {unit}"), part), expected, "{shape} {unit} with {part}");
    }
}

#[test]
fn a_failed_restart_is_told_from_a_crash() {
    for (began, entered, left, expected) in [
        (1, 2, 60, "down"),
        (1, 2, 5, "failed start"),
        (61, 2, 60, "failed start"),
        (1, 0, 0, "failed start"),
    ] {
        let times = format!(
            "ConditionTimestampMonotonic={began}000000 ActiveEnterTimestampMonotonic={entered}000000 \
             ActiveExitTimestampMonotonic={left}000000"
        );
        assert_eq!(verdict(&format!("{DAEMON} {CRASHED} {times}"), STOPPED), expected, "{times}");
    }
}

#[test]
fn the_shapes_whose_death_is_invisible_are_named_before_they_run() {
    for (shape, part, expected) in [
        (DAEMON, DAEMON, None),
        (WRAPPER, DAEMON, None),
        (TARGET, DAEMON, None),
        (WITH_HELPER, INIT_SCRIPT, None),
        (SOCKET, DAEMON, None),
        (WITH_HELPER, SETUP_SCRIPT, None),
        (SETUP_SCRIPT, DAEMON, Some(BlindSpot::MayRemain("app.service"))),
        ("Type=notify RemainAfterExit=yes", DAEMON, Some(BlindSpot::MayRemain("app.service"))),
        (TARGET, SETUP_SCRIPT, Some(BlindSpot::MayRemain("part.service"))),
        (WITH_REQUIRED, KERNEL_ONLY, Some(BlindSpot::MayRemain("part.service"))),
        (INIT_SCRIPT, DAEMON, Some(BlindSpot::StaysActive("app.service"))),
        (WRAPPER, NO_MAIN_PROCESS, Some(BlindSpot::NoMainProcess("part.service"))),
        (NFS, DAEMON, Some(BlindSpot::NoProcess("app.service"))),
        (KERNEL_ONLY, DAEMON, Some(BlindSpot::NoProcess("app.service"))),
        ("Id=app.target", DAEMON, Some(BlindSpot::NoProcess("app.target"))),
    ] {
        let answers = answers(&format!("{shape} {STOPPED}"), &format!("{part} {STOPPED}"));
        assert_eq!(
            Service::of("app.service", &answers).unwrap().blind_spot(),
            expected,
            "{shape} with {part}"
        );
    }
}

#[test]
fn parts_of_an_ignored_part_are_ignored_and_cycles_end() {
    let part = format!("{RUNNING} Requires=optional.service ConsistsOf=optional.service");
    assert_eq!(verdict(&format!("{WITH_HELPER} {RUNNING}"), &part), "alive, PartFailed optional.service");
    assert_eq!(verdict(&format!("{WRAPPER} {EXITED}"), &part), "dead");
    let cycle = format!("{RUNNING} Requires=app.service ConsistsOf=app.service");
    assert_eq!(verdict(&format!("{WRAPPER} {EXITED}"), &cycle), "alive");
}
