//! Options of `[commands]`.

use standin_core::time::Duration;

use super::super::option_values::{command, duration};
use super::Spec;

pub(super) const COMMANDS: &[Spec] = &[
    Spec::new("address-up")
        .takes("a command for `/bin/sh -c`")
        .unset("nothing is run", "\"/usr/local/bin/address-up\"")
        .says(&["Run when an address has come to this node."])
        .read(|value, parsed| command(value).map(|command| parsed.file.commands.address_up = Some(command))),
    Spec::new("address-down")
        .takes("a command for `/bin/sh -c`")
        .unset("nothing is run", "\"/usr/local/bin/address-down\"")
        .says(&["Run when an address has left this node."])
        .read(|value, parsed| command(value).map(|command| parsed.file.commands.address_down = Some(command))),
    Spec::new("start")
        .takes("a command for `/bin/sh -c`")
        .unset("nothing is run", "\"/usr/local/bin/started\"")
        .says(&["Run when the daemon has started, before it has addresses."])
        .read(|value, parsed| command(value).map(|command| parsed.file.commands.start = Some(command))),
    Spec::new("unfit")
        .takes("a command for `/bin/sh -c`")
        .unset("nothing is run", "\"/usr/local/bin/unfit\"")
        .says(&[
            "Run when this node may not have addresses any more: a check is down (but for `serve-last`), it was drained,",
            "or it has lost the others.",
        ])
        .read(|value, parsed| command(value).map(|command| parsed.file.commands.unfit = Some(command))),
    Spec::new("fit")
        .takes("a command for `/bin/sh -c`")
        .unset("nothing is run", "\"/usr/local/bin/fit\"")
        .says(&["Run when it may have some, after the start or again."])
        .read(|value, parsed| command(value).map(|command| parsed.file.commands.fit = Some(command))),
    Spec::new("timeout")
        .takes("a duration from \"100ms\" to \"20s\"")
        .default("\"10s\"")
        .says(&["When any of them is ended, as a check is."])
        .read(|value, parsed| {
            let range = Duration::from_millis(100)..=Duration::from_secs(20);
            duration(value, range).map(|time| parsed.file.commands.timeout = time)
        }),
];
