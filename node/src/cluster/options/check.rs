//! Options of `[[check]]`.

use std::ops::RangeInclusive;

use standin_core::time::Duration;

use super::super::option_values::{command, duration, name, process};
use super::super::{IfDown, Test};
use super::Spec;
use crate::config::toml_value::InvalidValue;

const COUNTS: RangeInclusive<u64> = 1..=1_000;
const COUNT: &str = "a number from 1 to 1000";

pub(super) const CHECK: &[Spec] = &[
    Spec::new("name")
        .takes("a name of at most 64 letters, digits, `-`, `_` and `.`, unique among the checks")
        .required("\"web\"")
        .says(&["The check's name in logs, status and metrics. A file may have up to 100 checks."])
        .read(|value, parsed| {
            let name = name(value)?;
            if parsed.file.checks.iter().any(|other| other.name == name) {
                return Err(InvalidValue::says(format!("another check is called `{name}`")));
            }
            parsed.check().name = name;
            Ok(())
        }),
    Spec::new("command")
        .takes("a command for `/bin/sh -c`, where any exit status other than 0 is a failure")
        .unset("none, if `process` is set", "\"curl -fsS http://localhost/\"")
        .says(&["The command to run, as root."])
        .read(|value, parsed| command(value).map(|command| parsed.check().test = Test::Command(command))),
    Spec::new("process")
        .takes("a process name, as `ps -e` shows it")
        .unset("none, if `command` is set", "\"nginx\"")
        .says(&[
            "Instead of a command: the check fails while no process of this name is running. The process's exit is",
            "detected immediately and counts as the first failure.",
        ])
        .read(|value, parsed| {
            let name = process(value)?;
            if parsed.check().test != Test::Command(String::new()) {
                return Err(InvalidValue::says("this check already has a `command`"));
            }
            parsed.check().test = Test::Process(name);
            Ok(())
        }),
    Spec::new("if-down")
        .takes("\"serve-nothing\" or \"serve-last\"")
        .default("\"serve-nothing\"")
        .says(&[
            "What a node does while the check is down:",
            "  serve-nothing  it releases its addresses; if the check is down on all nodes, no address is served",
            "  serve-last     it serves only what no other node can; if the check is down on all nodes, they keep \
             serving",
        ])
        .read(|value, parsed| {
            let ways = [("serve-nothing", IfDown::ServeNothing), ("serve-last", IfDown::ServeLast)];
            value.one_of(&ways).map(|way| parsed.check().if_down = way)
        }),
    Spec::new("every")
        .takes("a duration from \"100ms\" to \"1h\"")
        .default("\"1s\"")
        .says(&["The interval between the starts of two runs. Runs never overlap."])
        .read(|value, parsed| {
            let range = Duration::from_millis(100)..=Duration::from_secs(3_600);
            duration(value, range).map(|time| parsed.check().every = time)
        }),
    Spec::new("timeout")
        .takes("a duration from \"100ms\" to \"60s\"")
        .default("\"3s\"")
        .says(&[
            "A run that takes longer fails. It and its children get SIGTERM, and SIGKILL 2 s later.",
        ])
        .read(|value, parsed| {
            let range = Duration::from_millis(100)..=Duration::from_secs(60);
            duration(value, range).map(|time| parsed.check().timeout = time)
        }),
    Spec::new("down-after")
        .takes(COUNT)
        .default("2")
        .says(&[
            "Consecutive failures after which the check is down. With the defaults, a stopped service causes one to two",
            "seconds of downtime, and one that restarts within a second causes no failover.",
        ])
        .read(|value, parsed| value.number(COUNTS).map(|count| parsed.check().down_after = count as u32)),
    Spec::new("up-after")
        .takes(COUNT)
        .default("2")
        .says(&["Consecutive successes after which the check is up again."])
        .read(|value, parsed| value.number(COUNTS).map(|count| parsed.check().up_after = count as u32)),
];
