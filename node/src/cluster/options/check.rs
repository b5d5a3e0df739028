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
        .takes("a name of at most 64 letters, digits, `-`, `_` and `.`, one for each check")
        .required("\"web\"")
        .says(&["What logs call it. A file may have 100 checks."])
        .read(|value, parsed| {
            let name = name(value)?;
            if parsed.file.checks.iter().any(|other| other.name == name) {
                return Err(InvalidValue::says(format!("another check is called `{name}`")));
            }
            parsed.check().name = name;
            Ok(())
        }),
    Spec::new("command")
        .takes("a command for `/bin/sh -c`, which fails if it exits with anything but 0")
        .unset("none, with `process`", "\"curl -fsS http://localhost/\"")
        .says(&["What is run, as root."])
        .read(|value, parsed| command(value).map(|command| parsed.check().test = Test::Command(command))),
    Spec::new("process")
        .takes("a process's name, as `ps -e` shows it")
        .unset("none, with `command`", "\"nginx\"")
        .says(&[
            "In place of a command: the check fails while no process of this name runs. Its end is noticed at once,",
            "and is the first failure.",
        ])
        .read(|value, parsed| {
            let name = process(value)?;
            if parsed.check().test != Test::Command(String::new()) {
                return Err(InvalidValue::says("this check has a `command` already"));
            }
            parsed.check().test = Test::Process(name);
            Ok(())
        }),
    Spec::new("if-down")
        .takes("\"serve-nothing\" or \"serve-last\"")
        .default("\"serve-nothing\"")
        .says(&[
            "What a node does on which it is down:",
            "  serve-nothing  it gives its addresses away; if the check is down on all nodes, none serves",
            "  serve-last     it serves what no other node can; if the check is down on all nodes, all serve on",
        ])
        .read(|value, parsed| {
            let ways = [("serve-nothing", IfDown::ServeNothing), ("serve-last", IfDown::ServeLast)];
            value.one_of(&ways).map(|way| parsed.check().if_down = way)
        }),
    Spec::new("every")
        .takes("a duration from \"100ms\" to \"1h\"")
        .default("\"1s\"")
        .says(&["From one start to the next. A run that takes longer is waited for."])
        .read(|value, parsed| {
            let range = Duration::from_millis(100)..=Duration::from_secs(3_600);
            duration(value, range).map(|time| parsed.check().every = time)
        }),
    Spec::new("timeout")
        .takes("a duration from \"100ms\" to \"60s\"")
        .default("\"3s\"")
        .says(&[
            "When it has failed, and is ended with all it has started: by SIGTERM, 2 s later by SIGKILL.",
        ])
        .read(|value, parsed| {
            let range = Duration::from_millis(100)..=Duration::from_secs(60);
            duration(value, range).map(|time| parsed.check().timeout = time)
        }),
    Spec::new("down-after")
        .takes(COUNT)
        .default("2")
        .says(&[
            "Failures in a row after which it is down. By the defaults a stopped service costs one to two seconds, and",
            "one that is restarted within a second moves no address.",
        ])
        .read(|value, parsed| value.number(COUNTS).map(|count| parsed.check().down_after = count as u32)),
    Spec::new("up-after")
        .takes(COUNT)
        .default("2")
        .says(&["Successes in a row after which it is up again."])
        .read(|value, parsed| value.number(COUNTS).map(|count| parsed.check().up_after = count as u32)),
];
