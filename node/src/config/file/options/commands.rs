//! Options of `[commands]`, and the hooks of `[[address]]`.

use standin_core::time::Duration;

use super::super::Address;
use super::super::option_values::{command, duration};
use super::{Parsed, Spec};
use crate::config::toml_value::{InvalidValue, Value};

pub(super) const COMMANDS: &[Spec] = &[
    Spec::new("address-up")
        .takes("a command for `/bin/sh -c`")
        .unset("nothing is run", "\"/usr/local/bin/address-up\"")
        .says(&["Run after this node has acquired an address."])
        .read(|value, parsed| command(value).map(|command| parsed.file.commands.address_up = Some(command))),
    Spec::new("address-down")
        .takes("a command for `/bin/sh -c`")
        .unset("nothing is run", "\"/usr/local/bin/address-down\"")
        .says(&["Run after this node has released an address."])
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
            "Run when this node becomes ineligible for addresses: a check is down (except with `serve-last`), it was",
            "drained, or it has lost its quorum.",
        ])
        .read(|value, parsed| command(value).map(|command| parsed.file.commands.unfit = Some(command))),
    Spec::new("fit")
        .takes("a command for `/bin/sh -c`")
        .unset("nothing is run", "\"/usr/local/bin/fit\"")
        .says(&["Run when this node becomes eligible for addresses, after its start or after a problem."])
        .read(|value, parsed| command(value).map(|command| parsed.file.commands.fit = Some(command))),
    Spec::new("check-down")
        .takes("a command for `/bin/sh -c`")
        .unset("nothing is run", "\"/usr/local/bin/check-down\"")
        .says(&[
            "Run when a check is down on this node, also on a standby, and also if only an address names it. STANDIN_CHECK is",
            "its name. It does not run for a check with `only-on-holder`, nor for one that `role` or `alarm` lets be down on",
            "standbys, unless that cannot be run. It runs in order with `fit` and `unfit`, and is skipped if the check is up again by its turn.",
        ])
        .read(|value, parsed| command(value).map(|command| parsed.file.commands.check_down = Some(command))),
    Spec::new("check-up")
        .takes("a command for `/bin/sh -c`")
        .unset("nothing is run", "\"/usr/local/bin/check-up\"")
        .says(&["Run when such a check is up again, with the same variables."])
        .read(|value, parsed| command(value).map(|command| parsed.file.commands.check_up = Some(command))),
    Spec::new("node-lost")
        .takes("a command for `/bin/sh -c`")
        .unset("nothing is run", "\"/usr/local/bin/node-lost\"")
        .says(&[
            "Run once on each surviving node when a majority has confirmed that another node's lease has ended; never",
            "for a graceful stop, and never in a two-node cluster. That node's virtual IPs are silent, but its",
            "host may still run. STANDIN_LOST_NODE is its first address, STANDIN_LOST_NODE_ADDRESSES has all of them, and",
            "STANDIN_LOST_NODE_NAME is its name, or its address if it has none.",
        ])
        .read(|value, parsed| command(value).map(|command| parsed.file.commands.node_lost = Some(command))),
    Spec::new("verdict")
        .takes("a command for `/bin/sh -c`")
        .unset("nothing is run", "\"/usr/lib/standin/notify verdict\"")
        .says(&[
            "Run on one node when the cluster's verdict has changed and lasted: 5 s for OUTAGE, an hour for MAINTENANCE, and 30 s",
            "for anything else. It also runs on a witness and without a quorum, and waits for no other hook. STANDIN_VERDICT is HEALTHY,",
            "MAINTENANCE, AT RISK, UNKNOWN or OUTAGE. STANDIN_MESSAGE is the whole text, and STANDIN_REASON its first line. Exit status 0",
            "means that the message was delivered. Otherwise another node sends it, and this one tries again.",
        ])
        .read(|value, parsed| command(value).map(|command| parsed.file.commands.verdict = Some(command))),
    Spec::new("timeout")
        .takes("a duration from \"100ms\" to \"1h\"")
        .default("\"10s\"")
        .says(&["A hook that takes longer is killed, like a check. The time counts from its start. A shutdown waits for hooks."])
        .read(|value, parsed| {
            let range = Duration::from_millis(100)..=Duration::from_secs(3_600);
            duration(value, range).map(|time| parsed.file.commands.timeout = time)
        }),
    Spec::new("at-once")
        .takes_unquoted("a number from 1 to 1024")
        .default("32")
        .says(&[
            "The most `address-up` hooks that run at a time; others wait. `address-down` hooks have the same limit among",
            "themselves, but count only for their first 5 s. So do `on-state` hooks.",
        ])
        .read(|value, parsed| value.number(1..=1024).map(|count| parsed.file.commands.at_once = Some(count as u32))),
];

/// Reads a hook of the current address into the field that `field` selects.
pub(super) fn own_hook(
    value: &Value<'_>,
    parsed: &mut Parsed,
    field: fn(&mut Address) -> &mut Option<String>,
) -> Result<(), InvalidValue> {
    let command = command(value)?;
    // A link-local address may have several sections.
    if field(parsed.address()).replace(command.clone()).is_some_and(|other| other != command) {
        let address = parsed.address().public.address;
        let see = parsed.see_address(address);
        return Err(InvalidValue::says(format!(
            "{address} has another such hook in an earlier section{see}"
        )));
    }
    Ok(())
}
