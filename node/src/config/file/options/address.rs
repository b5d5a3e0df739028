//! Options of `[[address]]`.

use std::net::IpAddr;

use standin_base::address_syntax::PublicAddress;
use standin_core::address_options::is_link_local;

use super::super::address_ranges::{ADDRESSES_MAX, AddressRange};
use super::super::ip_words;
use super::super::option_values::{label, name};
use super::{Parsed, Spec, address_checks, address_places, nodes};
use crate::config::toml_value::{InvalidValue, Value};

pub(super) const ADDRESS: &[Spec] = &[
    Spec::new("address")
        .takes_list("an IP address or a range with its prefix length, or a list of them: \"192.0.2.10/24\", \"192.0.2.10-192.0.2.50/24\"")
        .required("\"192.0.2.10/24\"")
        .says(&[
            "The virtual IP. It must not be one of the nodes' own addresses. A link-local IPv6 address may",
            "have one section for each link; one node then serves it on all of them. A range includes both ends, and lies",
            "in one network. A range or a list has the same effect as a copy of the section for each address.",
        ])
        .read(add),
    Spec::new("interface")
        .takes("an interface name, a list of them, or a table by node: \"eth0\", [\"eth0\", \"eth1\"], { web1 = \"eth0\" }")
        .unset("the one interface of each host that is in the address's network", "\"eth0\"")
        .says(&[
            "The interface to add the address to. From a list, one that is up is used; each host that may serve the address",
            "needs at least one. A node that a table omits uses the default. A link-local address has no default.",
        ])
        .read(address_places::interface),
    Spec::new("prefer")
        .takes_list("names or addresses from `nodes`, in order of preference")
        .unset("any node: addresses are spread evenly", "[\"10.0.0.1\"]")
        .says(&["The nodes that should serve the address when they are eligible."])
        .read(|value, parsed| {
            let node = nodes::find_serving(nodes::reference(value)?, parsed)?;
            parsed.address().prefer.extend(node);
            Ok(())
        }),
    Spec::new("group")
        .takes("a name of at most 64 letters, digits, `-`, `_` and `.`")
        .unset("no group", "\"web\"")
        .says(&["The addresses of a group stay together on one node, unless no node can serve them all."])
        .read(|value, parsed| name(value).map(|name| parsed.address().group = Some(name))),
    Spec::new("checks")
        .takes_list("a list of names of checks")
        .unset("none", "[\"web\"]")
        .says(&[
            "The checks that must be up on the node that serves this address. A check that any address names here or in",
            "`weights` no longer counts for the whole node. This and the next three options apply to the whole group.",
            "If a check should pass on one node only, give it `role = true`.",
        ])
        .read(address_checks::required),
    Spec::new("priority")
        .takes("a table of nodes with numbers from 1 to 254: { \"10.0.0.1\" = 150 }, { web1 = 150 }")
        .unset("100 for each node", "{ \"10.0.0.1\" = 150 }")
        .says(&[
            "The base of each node's score. The eligible node with the highest score serves the address, and `prefer` only",
            "breaks ties. A node that has just become eligible waits for `return-home-after`, unless its checks weigh more.",
        ])
        .read(address_checks::priority),
    Spec::new("weights")
        .takes("a table of checks with numbers from -253 to 253, except 0: { web = 20 }")
        .unset("none", "{ web = 20 }")
        .says(&[
            "What checks add to a node's score: a positive weight while the check is up, a negative one while it is down.",
            "The sum is limited to the range from 1 to 254.",
        ])
        .read(address_checks::weights),
    Spec::new("preempt")
        .takes_unquoted("true or false")
        .default("true")
        .says(&[
            "Whether a node with a higher score takes the address from an eligible node. With false, scores only choose",
            "the next node, and the first while the cluster starts.",
        ])
        .read(address_checks::preempt),
    Spec::new("nodes")
        .takes("a list of names or addresses from the cluster's `nodes`")
        .unset("all nodes except witnesses", "[\"10.0.0.1\", \"10.0.0.2\"]")
        .says(&[
            "The only nodes that may serve the address, even if all of them are down. Other hosts need neither its interface",
            "nor its checks. A group goes only to the nodes that its addresses have in common.",
        ])
        .read(address_places::limit),
    super::services::UNITS,
    super::services::START_TIMEOUT,
    super::services::STOP_TIMEOUT,
    Spec::new("claim")
        .takes("a command for `/bin/sh`, or a list of a program and its arguments")
        .unset("none: ARP and neighbour advertisements move the address", "\"/usr/lib/standin/claim-aws route rtb-0example\"")
        .says(&[
            "Makes a provider, such as a cloud, send the address's packets to this host. Its last argument is `take`,",
            "`verify` or `release`. It exits with 0 for yes, 1 for no or refused, and 75 for unknown. The address counts as",
            "served only once it is verified. See docs/guides/clouds.md.",
        ])
        .read(super::claims::claim),
    Spec::new("address-up")
        .takes("a command for `/bin/sh -c`")
        .unset("nothing is run", "\"/usr/local/bin/start-app\"")
        .says(&["A hook for this address alone. It runs after the one in `[commands]`, with the same variables and limits. It waits like MASTER of `on-state`."])
        .read(|value, parsed| super::commands::own_hook(value, parsed, |address| &mut address.address_up)),
    Spec::new("address-down")
        .takes("a command for `/bin/sh -c`")
        .unset("nothing is run", "\"/usr/local/bin/stop-app\"")
        .says(&[
            "A hook for this address alone. It runs before the one in `[commands]`. Unlike that, it also runs if the daemon",
            "is killed, or is frozen until the address is lost. The next holder's own `address-up` and MASTER wait for it.",
        ])
        .read(|value, parsed| super::commands::own_hook(value, parsed, |address| &mut address.address_down)),
    Spec::new("on-state")
        .takes("a command for `/bin/sh -c`")
        .unset("nothing is run", "\"/usr/local/bin/set-role\"")
        .says(&[
            "A hook that runs on each node that may serve the address, when its state there changes. STANDIN_STATE is the first",
            "that applies: MASTER while the node serves it; STOP while the daemon shuts down; FAULT while a check that the host or",
            "the group requires is down (except with `serve-last`), or an interface of the group has no link; otherwise BACKUP.",
            "The first call waits for those checks and for `start`. BACKUP always comes between FAULT and MASTER, and is also",
            "reported if the holder's daemon is killed or frozen. Only MASTER gets the prefix, interface, serial and metric.",
            "Calls run in order, beside the address's other hooks; a waiting MASTER is skipped once it has ended. A reload",
            "calls the hook only if the address had none, or if its last call has failed.",
            "MASTER waits until the former holder's next call has ended, while that node is heard, for at most `commands.timeout`.",
        ])
        .read(|value, parsed| super::commands::own_hook(value, parsed, |address| &mut address.on_state)),
    Spec::new("watch-router")
        .takes_unquoted("true or false")
        .unset("a lost route is reported, and so is a router that has stopped answering", "true")
        .says(&[
            "The holder can ping its first router from the virtual IP, and report a risk if the replies or the route are missing",
            "for 30 s. That never moves the address. With true it is a risk even if they have never been there. Not all routers",
            "reply, so test that first: move the address to each host, and run `standin check --router` there.",
            "With false nothing is watched or sent. See docs/guides/reachability.md.",
        ])
        .read(|value, parsed| value.yes_no().map(|yes| parsed.address().watch_router = Some(yes))),
    Spec::new("deprecated")
        .takes_unquoted("true or false")
        .default("true")
        .says(&[
            "Whether an IPv6 address has a preferred lifetime of 0. With false, a router can advertise its prefix, but it can",
            "become the source of the host's own connections, which each move then breaks. IPv4 addresses ignore it.",
        ])
        .read(|value, parsed| {
            let address = parsed.address();
            // IPv4 has no such state, so a list of both families may share the option.
            if !value.yes_no()? && address.public.address.is_ipv6() {
                address.is_preferred = true;
            }
            Ok(())
        }),
    Spec::new("label")
        .takes("at most 15 characters, starting with the interface name")
        .unset("none", "\"eth0:web\"")
        .says(&["The label of an IPv4 address, as `ip address` and `ifconfig` show it."])
        .read(|value, parsed| {
            let label = label(value, &parsed.address().public)?;
            parsed.address().label = Some(label);
            Ok(())
        }),
    Spec::new("routes")
        .takes_list("a list of routes in the syntax of `ip route`")
        .unset("none", "[\"default via 192.0.2.1 table 100\"]")
        .says(&[
            "Routes that are added and removed with the address, and restored if something deletes them. Without `via`",
            "or `dev`, they use the interface that the address is on.",
            "The destination may be `$STANDIN_ADDRESS`. `metric $STANDIN_METRIC` falls with each move of the address.",
        ])
        .read(|value, parsed| {
            let address = parsed.address();
            let route = ip_words::route(value, address.public.address)?;
            address.routes.push(route);
            Ok(())
        }),
    Spec::new("rules")
        .takes_list("a list of rules in the syntax of `ip rule`")
        .unset("none", "[\"from 192.0.2.10 table 100\"]")
        .says(&["Policy routing rules, which follow the address like its routes.", "In both, write `tos` with `0x`: \
            a bare number is decimal if that gives a multiple of 4, otherwise", "hexadecimal as for `ip`."])
        .read(|value, parsed| {
            let address = parsed.address();
            let rule = ip_words::rule(value, address.public.address.is_ipv4())?;
            address.rules.push(rule);
            Ok(())
        }),
];

/// Adds an address or a range to the current section.
fn add(value: &Value<'_>, parsed: &mut Parsed) -> Result<(), InvalidValue> {
    let range = AddressRange::of(value)?;
    let is_first = parsed.address().public.address.is_unspecified();
    let total =
        parsed.file.addresses.len() - usize::from(is_first) + parsed.further_addresses.len() + range.count;
    if range.count > 1 && total > ADDRESSES_MAX {
        let what =
            format!("this range makes {total} addresses in all, and a cluster has at most {ADDRESSES_MAX}");
        return Err(InvalidValue::says(what));
    }
    let is_taken = |address: &IpAddr| match is_link_local(*address) {
        true => parsed.file.node_at(*address).is_some(),
        false => parsed.address_lines.contains_key(address),
    };
    if let Some(address) = range.addresses().find(is_taken) {
        let what = match parsed.file.node_at(address) {
            Some(_) => "is a node's own address".into(),
            None if range.count > 1 => format!("of this range {}", parsed.repetition()),
            None => parsed.repetition().into(),
        };
        return Err(InvalidValue::says(format!("{address} {what}{}", parsed.see_address(address))));
    }
    for address in range.addresses() {
        parsed.address_lines.entry(address).or_insert(parsed.line);
    }
    let mut all =
        range.addresses().map(|address| PublicAddress { address, bits: range.bits, interfaces: Vec::new() });
    if is_first && let Some(first) = all.next() {
        parsed.set_address(first);
    }
    parsed.further_addresses.extend(all);
    Ok(())
}
