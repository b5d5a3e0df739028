//! `standin.toml`: a file is either rejected with usable messages, or describes a cluster that can run.

use std::collections::BTreeSet;
use std::fmt::Debug;

use standin_core::text::decode;
use standin_core::time::Duration;
use standin_leases::node_list::NodeList;
use standin_node::config::{Address, Check, ClusterFile, Test, parse};

use crate::files::told;
use crate::leases::survives_disk_and_network;

/// Parses a file. Comments and a byte order mark change neither the verdict nor the result.
pub(crate) fn read(file: &[u8]) {
    let text = decode(file);
    let text = text.trim_start_matches('\u{feff}');
    let decorated = parse(&format!("\u{feff}# a comment\n{text}"));
    match parse(text) {
        Ok(mut file) => {
            can_run(&file);
            file.addresses.iter_mut().for_each(|address| address.line += 1);
            assert_eq!(decorated, Ok(file));
        }
        Err(problems) => {
            told(&problems, file);
            assert!(decorated.is_err(), "a comment makes it valid");
        }
    }
}

/// What the daemon relies on without checking it again.
fn can_run(file: &ClusterFile) {
    assert!((1..=250).contains(&file.nodes.len()));
    assert!(file.nodes.iter().all(|node| node.is_ipv4() == file.nodes[0].is_ipv4()));
    assert!(file.witnesses.iter().all(|witness| file.nodes.contains(witness)));
    survives_disk_and_network(&NodeList::from_config(&file.nodes));
    let virtual_ips = file.addresses.iter().map(|address| &address.public.address);
    are_distinct(file.nodes.iter().chain(virtual_ips).map(std::net::IpAddr::to_canonical));
    are_distinct(file.checks.iter().map(|check| &check.name));
    file.addresses.iter().for_each(|address| can_be_served(address, file));
    file.checks.iter().for_each(can_be_checked);
    assert!(file.key_file.as_ref().is_none_or(|path| path.is_absolute()));
    assert!(file.commands.timeout >= Duration::from_millis(100));
}

fn can_be_served(address: &Address, file: &ClusterFile) {
    let (ip, interfaces) = (address.public.address, &address.public.interfaces);
    assert!(!ip.is_unspecified() && !ip.is_multicast() && !ip.is_loopback(), "{ip} is no host's address");
    assert!((1..=if ip.is_ipv4() { 32 } else { 128 }).contains(&address.public.bits));
    assert!(!interfaces.is_empty() || address.node_interfaces.is_some());
    assert!(file.nodes.iter().any(|node| address.nodes.is_empty() || address.nodes.contains(node)));
    are_distinct(interfaces.iter());
    assert!(interfaces.iter().all(|name| (1..=15).contains(&name.as_str().len())));
    assert!(address.label.as_ref().is_none_or(|label| ip.is_ipv4() && label.len() <= 15));
    assert!(address.prefer.iter().all(|node| file.nodes.contains(node) && !file.witnesses.contains(node)));
}

fn can_be_checked(check: &Check) {
    assert!(!check.name.is_empty());
    if let Test::Command(subject) | Test::Process(subject) = &check.test {
        assert!(!subject.trim().is_empty() && !subject.contains('\0'));
    }
    assert!(check.every.min(check.timeout) >= Duration::from_millis(100));
    assert!(check.down_after > 0 && check.up_after > 0);
}

fn are_distinct<T: Ord + Debug + Clone>(all: impl Iterator<Item = T>) {
    let mut seen = BTreeSet::new();
    for one in all {
        assert!(seen.insert(one.clone()), "{one:?} occurs twice");
    }
}
