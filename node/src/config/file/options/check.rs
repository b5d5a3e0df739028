//! The options of `[[check]]` that say when it runs and how its results count.

use std::ops::RangeInclusive;

use standin_cluster::Alarm;
use standin_core::time::Duration;

use super::super::IfDown;
use super::super::option_values::duration;
use super::Spec;
use crate::config::toml_value::InvalidValue;

const COUNTS: RangeInclusive<u64> = 1..=1_000;
const COUNT: &str = "a number from 1 to 1000";

pub(super) const CHECK: &[Spec] = &[
    Spec::new("if-down")
        .takes("\"serve-nothing\" or \"serve-last\"")
        .default("\"serve-nothing\"")
        .says(&[
            "What a node does while the check is down, with all addresses or with those that have it in `checks`:",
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
            "A run that takes longer fails. A command's processes, except for daemons, get SIGTERM, and SIGKILL 2 s later.",
        ])
        .read(|value, parsed| {
            let range = Duration::from_millis(100)..=Duration::from_secs(60);
            duration(value, range).map(|time| parsed.check().timeout = time)
        }),
    Spec::new("down-after")
        .takes_unquoted(COUNT)
        .default("2")
        .says(&[
            "Consecutive failures after which the check is down. With the defaults, a stopped service causes one to two",
            "seconds of downtime, and one that restarts within a second causes no failover.",
        ])
        .read(|value, parsed| value.number(COUNTS).map(|count| parsed.check().down_after = count as u32)),
    Spec::new("up-after")
        .takes_unquoted(COUNT)
        .default("2")
        .says(&["Consecutive successes after which the check is up again."])
        .read(|value, parsed| value.number(COUNTS).map(|count| parsed.check().up_after = count as u32)),
    Spec::new("invert")
        .takes_unquoted("true or false")
        .default("false")
        .says(&["Whether a run that fails or times out counts as a success, and one that succeeds as a failure."])
        .read(|value, parsed| value.yes_no().map(|yes| parsed.check().invert = yes)),
    Spec::new("alarm")
        .takes("\"all-down\", \"any-down\" or \"never\"")
        .unset("like \"all-down\", with the additions above", "\"all-down\"")
        .says(&[
            "When a check that addresses name is a problem in the status, the log and the metrics:",
            "  all-down  while it is up on no node; for a check that passes on some nodes only, such as a replica",
            "  any-down  while it is down on any node; for a service that runs on all of them",
            "  never     for a check that may be down everywhere",
            "Without this and `role`, it is also a risk while the check is down on the standbys, and a problem while it is down",
            "on the node that serves its address.",
        ])
        .read(|value, parsed| value.one_of(&Alarm::NAMES).map(|alarm| parsed.check().alarm = Some(alarm))),
    super::services::ONLY_ON_HOLDER,
    super::services::START_WITHIN,
    Spec::new("role")
        .takes_unquoted("true or false")
        .unset("false", "true")
        .says(&[
            "Whether a check that addresses name should pass on one node only, as for a database's primary. It is then no",
            "risk that it is down on the standbys. It is a problem while it passes on several nodes for longer than",
            "`every` + `timeout` + 5 s. A move that follows the role is no failover, and does not count as flapping.",
        ])
        .read(|value, parsed| {
            let check = parsed.check();
            check.role = value.yes_no()?;
            if check.role && check.alarm == Some(Alarm::AnyDown) {
                Err(InvalidValue::says("a role is down on all nodes but one, so `alarm` cannot be \"any-down\""))
            } else if check.role && check.only_on_holder {
                Err(InvalidValue::says("a role must be checked on all nodes, so it cannot have `only-on-holder`"))
            } else {
                Ok(())
            }
        }),
];
