//! What in a host's network would keep clients from an address, or lead them to an idle node; for `standin check`.

use std::collections::BTreeSet;
use std::fs;

use super::ClusterFile;
use crate::net::{conntrack, routes, socket_diagnostics_warning, uplinks};

impl ClusterFile {
    /// Problems with this host's bridges, routes, proxy ARP and means to reset clients, a line each.
    pub(crate) fn network_warnings(&self) -> Vec<String> {
        let names = self.addresses.iter().flat_map(|one| one.public.interfaces.iter().cloned()).collect();
        let mut warnings = uplinks::warnings(&names).unwrap_or_default();
        for (route, address) in routes::conflicts(self.first_addresses().flat_map(|one| {
            one.routes.iter().map(|route| (route, &one.public.interfaces[..], one.public.address))
        })) {
            warnings.push(format!(
                "the route `{route}` of {address} conflicts with a route of this host, which will leave the address to \
                 other nodes (expected another `table` or `metric`)"
            ));
        }
        if self.reset_clients {
            warnings.extend(socket_diagnostics_warning().map(String::from));
            warnings.extend(conntrack::warning());
        }
        let ipv4 = self.addresses.iter().filter(|one| one.public.address.is_ipv4());
        for name in ipv4.flat_map(|one| &one.public.interfaces).collect::<BTreeSet<_>>() {
            if is_set(name, "forwarding") && (is_set(name, "proxy_arp") || is_set("all", "proxy_arp")) {
                warnings.push(format!(
                    "proxy_arp is on for {name}: while another node serves an address, this host answers for it too if \
                     it routes it through another interface (expected net.ipv4.conf.{name}.proxy_arp = 0, or a route \
                     to the address through {name})"
                ));
            }
        }
        warnings
    }
}

fn is_set(interface: &str, option: &str) -> bool {
    fs::read(format!("/proc/sys/net/ipv4/conf/{interface}/{option}"))
        .is_ok_and(|value| value.trim_ascii() != b"0")
}
