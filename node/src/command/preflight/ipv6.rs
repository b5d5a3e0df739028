//! IPv6 addresses on interfaces that cannot have any.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::net::IpAddr;

use standin_cluster::summarise;

use super::Findings;
use super::finding::{AddFindings as _, Fault, Finding};
use crate::config::ClusterFile;
use crate::config::host::Host;

/// It is an error unless an address can use another of its interfaces instead, or is among those that the cluster has `loaded` already:
/// an error would keep the package from restarting the daemon, and `apply` from making an unrelated change.
pub(super) fn look_for_disabled(
    file: &ClusterFile,
    host: &Host,
    loaded: &BTreeSet<IpAddr>,
    findings: &mut Findings,
) {
    let mut by_interfaces: BTreeMap<_, Vec<IpAddr>> = BTreeMap::new();
    let config = file.to_config();
    for one in config.addresses.iter().filter(|one| one.address.is_ipv6()) {
        by_interfaces.entry((&one.interfaces, one.links.is_empty())).or_default().push(one.address);
    }
    for ((names, are_alternatives), addresses) in by_interfaces {
        let causes: Vec<_> = names
            .iter()
            .filter(|name| host.interfaces.contains_key(*name))
            .map(|name| (name, cause(name)))
            .collect();
        let has_other = are_alternatives && causes.iter().any(|(_, cause)| cause.is_none());
        // If the host has one, the file would take it from an interface on which it works.
        let is_loaded = addresses.iter().all(|one| loaded.contains(one) && !host.addresses.contains_key(one));
        let list = if has_other || is_loaded { &mut findings.warnings } else { &mut findings.wrong };
        let addresses = summarise(addresses.into_iter()).unwrap_or_default();
        list.add_all(causes.into_iter().filter_map(|(name, cause)| {
            let what =
                format!("IPv6 is switched off on {name}, so {addresses} cannot be added there: {}", cause?);
            Some(Finding::of_fault(Fault::Ipv6Off { interface: name.clone() }, what))
        }));
    }
}

/// Why an existing interface has no IPv6, and the remedy.
fn cause(interface: &str) -> Option<String> {
    match fs::read_to_string(format!("/proc/sys/net/ipv6/conf/{interface}/disable_ipv6")) {
        Ok(value) if value.trim() != "0" => {
            // sysctl writes the dot of a VLAN's name as a slash.
            Some(format!(
                "set `net.ipv6.conf.{}.disable_ipv6` to 0, also in /etc/sysctl.d",
                interface.replace('.', "/")
            ))
        }
        Err(error)
            if error.kind() == ErrorKind::NotFound && fs::exists("/proc/sys/net/ipv4").is_ok_and(|it| it) =>
        {
            Some("raise its MTU to 1280 or more, or boot without `ipv6.disable=1`".into())
        }
        Ok(_) | Err(_) => None,
    }
}
