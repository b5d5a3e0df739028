//! The entries of `nodes`: an address, or a list with one address for each heartbeat path.

use std::net::IpAddr;

use standin_core::cluster::PATHS_MAX;

use super::super::option_values::node;
use super::super::{ClusterFile, NODES_MAX};
use crate::config::toml_value::{InvalidValue, Value};

/// Adds the node of one entry.
pub(super) fn add(entry: &Value<'_>, file: &mut ClusterFile) -> Result<(), InvalidValue> {
    let mut addresses = Vec::new();
    for value in entry.items() {
        let address = node(&value).and_then(|address| check(address, &addresses, file).map(|()| address));
        addresses.push(address.map_err(|invalid| invalid.at(&value))?);
    }
    let Some((&first, additional)) = addresses.split_first() else {
        return Err(InvalidValue::says("this node has no address: its list is empty"));
    };
    if file.nodes.len() == NODES_MAX {
        return Err(InvalidValue::says(format!("{first} is one too many: at most {NODES_MAX} nodes")));
    }
    file.nodes.push(first);
    if !additional.is_empty() {
        file.additional_addresses.insert(first, additional.to_vec());
    }
    Ok(())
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
