//! The entries of `nodes`, and the options that refer to them.
//!
//! An entry is an address, a list with one address for each heartbeat path, or a table that adds a name to either.

use std::net::IpAddr;

use standin_cluster::{HostName, PATHS_MAX};
use standin_core::text::nearest;

use super::super::option_values::{node, node_address, one_line};
use super::super::{ClusterFile, NODES_MAX};
use super::{Parsed, Section};
use crate::config::toml_value::{InvalidValue, Value};
use crate::config::words::{joined, quoted};

/// Adds the node of one entry, or the nodes of a table of names.
pub(super) fn add(entry: &Value<'_>, parsed: &mut Parsed) -> Result<(), InvalidValue> {
    if !entry.value.is_table() {
        return add_addresses(entry, parsed).map(drop).map_err(|invalid| match entry.value.as_str() {
            Some(text) if HostName::new(text).is_ok() => {
                entry.wrong(NOT_RESOLVED).meant(format!("{{ name = \"{text}\", address = \"…\" }}"))
            }
            _ => invalid,
        });
    }
    let mut fields = entry.entries()?;
    fields.sort_by_key(|(_, key, _)| key.start());
    let field = |wanted: &str| fields.iter().find(|(key, ..)| *key == wanted).map(|(.., value)| value);
    if fields.is_empty() || field("name").or(field("address")).is_some() {
        if let Some((text, key, _)) = fields.iter().find(|(key, ..)| !["name", "address"].contains(key)) {
            let what = format!("a node has only `name` and `address`, not {}", quoted(text));
            return Err(InvalidValue::says(what).or_meant(nearest(text, ["name", "address"])).at(key));
        }
        let addresses = field("address").ok_or_else(|| InvalidValue::says("this node has no `address`"))?;
        let node = add_addresses(addresses, parsed)?;
        let Some(name) = field("name") else { return Ok(()) };
        return name.text().and_then(|text| add_name(text, node, &mut parsed.file)).map_err(|it| it.at(name));
    }
    for (name, key, addresses) in &fields {
        if super::of(Section::Top).any(|option| option.name == *name) {
            return Err(InvalidValue::says(format!("`{name}` belongs before [nodes]")).at(key));
        } else if addresses.value.is_table() {
            let what = "a name takes an address or a list, and must be in quotes if it contains a dot";
            return Err(InvalidValue::says(what).at(key));
        }
        let node = add_addresses(addresses, parsed)?;
        add_name(name, node, &mut parsed.file).map_err(|invalid| invalid.at(key))?;
    }
    Ok(())
}

const NOT_RESOLVED: &str = "is a name, not an address: host names are not resolved";

/// The node that an option refers to by its name or its address; none for a name while `nodes` has errors.
pub(super) fn find(text: &str, parsed: &Parsed) -> Result<Option<IpAddr>, InvalidValue> {
    let file = &parsed.file;
    if HostName::new(text).is_ok() {
        let found = file.node_named(text);
        return if found.is_some() || !parsed.nodes_are_known { Ok(found) } else { Err(unknown(text, file)) };
    }
    let node = node_address(text)?;
    if let Some(first) = file.node_at(node).filter(|first| *first != node) {
        let what = format!("{node} is not the first address of its node");
        return Err(InvalidValue::says(what).meant(format!("\"{first}\"")));
    }
    if parsed.nodes_are_known && !file.nodes.contains(&node) {
        return Err(InvalidValue::says(format!("{node} is not one of the nodes")));
    }
    Ok(Some(node))
}

/// The same for a node that is to serve an address.
pub(super) fn find_serving(text: &str, parsed: &Parsed) -> Result<Option<IpAddr>, InvalidValue> {
    let node = find(text, parsed)?;
    match node.filter(|node| parsed.file.witnesses.contains(node)) {
        Some(node) => {
            let what = format!("{} is a witness and serves no address", parsed.file.describe_node(node));
            Err(InvalidValue::says(what))
        }
        None => Ok(node),
    }
}

/// The text of a value that refers to a node.
pub(super) fn reference<'a>(value: &Value<'a>) -> Result<&'a str, InvalidValue> {
    one_line(value, value.text()?.trim())
}

fn unknown(name: &str, file: &ClusterFile) -> InvalidValue {
    let names = || file.names.values().map(HostName::as_str);
    let known = match file.names.len() {
        0 => format!(
            "host names are not resolved, so write {{ name = \"{name}\", address = \"…\" }} in `nodes`"
        ),
        1..=8 => format!("the names are {}", joined(names(), ", ")),
        _ => "see `nodes`".into(),
    };
    InvalidValue::says(format!("no node has the name `{name}`: {known}"))
        .or_meant(nearest(name, names()).map(|name| format!("\"{name}\"")))
}

fn add_name(text: &str, node: IpAddr, file: &mut ClusterFile) -> Result<(), InvalidValue> {
    let name = HostName::new(text)
        .map_err(|rule| InvalidValue::says(format!("{} is not a valid name: {rule}", quoted(text))))?;
    if let Some((other, taken)) = file.names.iter().find(|(_, taken)| taken.matches(text)) {
        let case = if *taken == name { "" } else { ", and case does not matter" };
        return Err(InvalidValue::says(format!("node {other} already has the name `{taken}`{case}")));
    }
    file.names.insert(node, name);
    Ok(())
}

/// Adds a node with this address, or this list of addresses, and returns the first.
fn add_addresses(entry: &Value<'_>, parsed: &mut Parsed) -> Result<IpAddr, InvalidValue> {
    let file = &mut parsed.file;
    let mut addresses = Vec::new();
    for value in entry.items() {
        let address = match value.value.as_str().map(HostName::new) {
            Some(Ok(_)) => Err(value.wrong(NOT_RESOLVED)),
            _ => node(&value).and_then(|address| check(address, &addresses, file).map(|()| address)),
        };
        addresses.push(address.map_err(|invalid| invalid.at(&value))?);
    }
    let Some((&first, additional)) = addresses.split_first() else {
        return Err(InvalidValue::says("this node has no address: its list is empty").at(entry));
    };
    if file.nodes.len() == NODES_MAX {
        return Err(
            InvalidValue::says(format!("{first} is one too many: at most {NODES_MAX} nodes")).at(entry)
        );
    }
    file.nodes.push(first);
    if !additional.is_empty() {
        file.additional_addresses.insert(first, additional.to_vec());
    }
    parsed.address_lines.extend(addresses.iter().map(|address| (*address, parsed.line)));
    Ok(first)
}

/// Whether an address may follow the `earlier` ones of its entry.
fn check(address: IpAddr, earlier: &[IpAddr], file: &ClusterFile) -> Result<(), InvalidValue> {
    let other_family =
        file.nodes.iter().chain(earlier).next().filter(|one| one.is_ipv4() != address.is_ipv4());
    Err(InvalidValue::says(match other_family {
        _ if earlier.contains(&address) || file.node_at(address).is_some() => {
            format!("{address} is listed twice")
        }
        Some(first) if earlier.is_empty() => {
            format!("{address} cannot reach {first}: one is IPv4, the other IPv6")
        }
        Some(first) => {
            format!("{address} and {first} are of different families: all paths are IPv4, or all IPv6")
        }
        None if earlier.len() == PATHS_MAX => {
            format!("{address} is one too many: a node has at most {PATHS_MAX} addresses")
        }
        None if earlier.first().is_some_and(|first| first.is_loopback() != address.is_loopback()) => {
            format!(
                "{address} and {} cannot be one node's: other hosts reach no loopback address",
                earlier[0]
            )
        }
        None => return Ok(()),
    }))
}

#[cfg(test)]
mod tests {
    use super::super::super::parse;

    const ADDRESS: &str = "[[address]]\naddress = '192.0.2.10/24'\ninterface = 'eth0'\n";

    #[test]
    fn the_first_address_of_a_list_is_the_node() {
        let file = parse("nodes = [['10.0.0.1', '10.1.0.1/24'], ['10.0.0.2'], '10.0.0.3']").unwrap();
        assert_eq!(format!("{:?}", file.nodes), "[10.0.0.1, 10.0.0.2, 10.0.0.3]");
        assert_eq!(format!("{:?}", file.to_config().additional_addresses), "{10.0.0.1: [10.1.0.1]}");
        assert!(file.warnings()[0].starts_with("no other node has as many addresses as 10.0.0.1"));
    }

    #[test]
    fn names_change_nothing_but_the_names() {
        let file = |nodes: &str, [first, second, third]: [&str; 3]| {
            let options = format!("prefer = '{second}'\npriority = {{ '{first}' = 7 }}");
            let mut file = parse(&format!("witnesses = '{third}'\n{nodes}\n{ADDRESS}{options}")).unwrap();
            file.addresses[0].line = 0;
            file
        };
        let plain = file(
            "nodes = ['10.0.0.3', ['10.0.0.1', '10.1.0.1'], '10.0.0.2']",
            ["10.0.0.3", "10.0.0.1", "10.0.0.2"],
        );
        for nodes in [
            "nodes = [{ name = 'z', address = '10.0.0.3' }, { address = ['10.0.0.1', '10.1.0.1'], name = 'a.b' }, \
             { name = 'Web', address = '10.0.0.2' }]",
            "nodes = { z = '10.0.0.3', 'a.b' = ['10.0.0.1', '10.1.0.1'], Web = '10.0.0.2' }",
            "[nodes]\nz = '10.0.0.3'\n'a.b' = ['10.0.0.1', '10.1.0.1']\nWeb = '10.0.0.2'",
            "[[nodes]]\nname = 'z'\naddress = '10.0.0.3'\n[[nodes]]\nname = 'a.b'\n\
             address = ['10.0.0.1', '10.1.0.1']\n[[nodes]]\nname = 'Web'\naddress = '10.0.0.2'",
        ] {
            let mut named = file(nodes, ["z", "a.b", "WEB"]);
            let names = std::mem::take(&mut named.names);
            assert_eq!(format!("{names:?}"), r#"{10.0.0.1: "a.b", 10.0.0.2: "Web", 10.0.0.3: "z"}"#);
            assert_eq!(named, plain, "{nodes}");
        }
    }

    #[test]
    fn a_bad_name_is_refused_once_with_its_place_and_cause() {
        let second = |entry: &str| format!("nodes = [{{ name = 'web1', address = '10.0.0.1' }},\n{entry}]\n");
        let named = |name: &str| second(&format!("{{ name = '{name}', address = '10.0.0.2' }}"));
        let uses = |option: &str| format!("{}witnesses = 'web2'\n{ADDRESS}{option}", named("web2"));
        for (text, place, cause) in [
            (named("web1"), "2:10", "node 10.0.0.1 already has the name `web1`"),
            (named("WEB1") + "witnesses = 'web2'", "2:10", "case does not matter"),
            (named("1"), "2:10", "starts with a letter"),
            (named(""), "2:10", "starts with a letter"),
            (named("10.0.0.9"), "2:10", "starts with a letter"),
            (named("fd00::1"), "2:10", "has only ASCII letters"),
            (named("a b"), "2:10", "has only ASCII letters"),
            (named(&"a".repeat(64)), "2:10", "at most 63 characters"),
            (second("'web2'"), "2:1", "did you mean `{ name = \"web2\", address = "),
            (second("{ name = 'a', address = 'a.example' }"), "2:25", "host names are not resolved"),
            (second("{ name = 'a' }"), "2:1", "this node has no `address`"),
            (second("{ name = 'a', adress = '10.0.0.2' }"), "2:15", "did you mean `address`"),
            ("nodes = {}".into(), "1:9", "this node has no `address`"),
            ("nodes = { a.b = '10.0.0.1' }".into(), "1:11", "in quotes if it contains a dot"),
            ("[nodes]\na = '10.0.0.1'\ntiming = 'fast'".into(), "3:1", "`timing` belongs before [nodes]"),
            ("nodes = '10.0.0.1'\nwitnesses = 'a'".into(), "2:13", "write { name = \"a\", address = "),
            (uses("prefer = 'wbe1'"), "7:10", "did you mean `\"web1\"`"),
            (uses("prefer = 'web2'"), "7:10", "web2 (10.0.0.2) is a witness"),
            (uses("priority = { db = 5 }"), "7:14", "no node has the name `db`: the names are web1, web2"),
            (uses("priority = { '10.0.0.1' = 5, web1 = 6 }"), "7:30", "web1 (10.0.0.1) is listed twice"),
        ] {
            let problems = parse(&text).expect_err(&text);
            let message = problems.to_string();
            assert!(
                problems.len() == 1 && message.starts_with(place) && message.contains(cause),
                "{text}\n{message}"
            );
        }
        assert!(parse(&named(&"a".repeat(63))).is_ok());
    }

    #[test]
    fn a_bad_entry_is_refused_with_its_place_and_cause() {
        for (entry, rest, expected) in [
            ("[]", "", "3:1: this node has no address"),
            ("['10.0.0.2',\n'10.0.0.2']", "", "4:1: 10.0.0.2 is listed twice"),
            ("['10.0.0.2', '10.1.0.1']", "", "3:14: 10.1.0.1 is listed twice"),
            ("'10.1.0.1'", "", "3:1: 10.1.0.1 is listed twice"),
            ("['10.0.0.2', 'fd00::2']", "", "3:14: fd00::2 and 10.0.0.1 are of different families"),
            ("['10.0.0.2', '127.0.0.1']", "", "3:14: 127.0.0.1 and 10.0.0.2 cannot be one node's"),
            ("['10.0.0.2', ['10.1.0.2']]", "", "3:14: `['10.1.0.2']` is a list"),
            (
                "['10.0.0.2', '10.1.0.2', '10.2.0.2', '10.3.0.2',\n'10.4.0.2']",
                "",
                "4:1: 10.4.0.2 is one too many",
            ),
            ("['10.0.0.2', '192.0.2.10']", ADDRESS, "6:11: 192.0.2.10 is a node's own address"),
            ("'10.0.0.2'", "witnesses = '10.1.0.1'", "5:13: 10.1.0.1 is not the first address of its node"),
        ] {
            let text = format!("nodes = [\n['10.0.0.1', '10.1.0.1'],\n{entry}\n]\n{rest}");
            let problems = parse(&text).expect_err(&text).render("file", &text);
            assert!(problems.starts_with(&format!("file:{expected}")), "{problems}");
        }
    }
}
