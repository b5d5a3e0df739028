//! What in a host's network would keep clients from an address, or lead them to an idle node; for `standin check`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::IpAddr;

use nix::ifaddrs::getifaddrs;
use standin_cluster::{Risk, summarise};
use standin_core::address_options::is_link_local;

use super::host::{Host, share_network};
use super::{Address, ClusterFile};
use crate::net::addresses::uplinks;
use crate::net::connections::conntrack;
use crate::net::routes::{self, local_routes};
use crate::net::socket_diagnostics_warning;

impl ClusterFile {
    /// A line for each interface whose own networks do not contain its floating addresses. An interface without an address
    /// of that family proves nothing. `active` are the running daemon's floating addresses.
    pub(crate) fn subnet_warnings(&self, host: &Host, active: impl Iterator<Item = IpAddr>) -> Vec<String> {
        let role = self.role_of(host);
        if role.is_witness || role.node.is_none() {
            return Vec::new();
        }
        let floating: BTreeSet<_> =
            self.addresses.iter().map(|one| one.public.address).chain(active).collect();
        let mut networks = BTreeMap::<_, Vec<_>>::new();
        for (&own, name) in &host.addresses {
            if !floating.contains(&own)
                && !is_link_local(own)
                && name != "lo"
                && let Some(&bits) = host.bits.get(&own)
            {
                networks.entry((name, own.is_ipv4())).or_default().push((own, bits));
            }
        }
        let mut outside = BTreeMap::<_, Vec<_>>::new();
        for Address { public, claim, .. } in
            self.addresses.iter().filter(|address| self.permits(role.node, address))
        {
            let address = public.address;
            let is_alone = public.bits == if address.is_ipv4() { 32 } else { 128 };
            // A provider routes it, or a hook or a load balancer may.
            let is_routed = claim.is_some()
                || is_alone && (self.commands.address_up.is_some() || self.holder_endpoint.is_some());
            for name in public.interfaces.iter().filter(|_| !is_routed && !is_link_local(address)) {
                if let Some(own) = networks.get(&(name, address.is_ipv4()))
                    && !own.iter().any(|&(own, bits)| share_network(address, own, bits.min(public.bits)))
                {
                    outside.entry((name, own[0])).or_default().push(address);
                }
            }
        }
        outside.into_iter().filter_map(|((name, (own, bits)), addresses)| Some(format!(
"{name} has {own}/{bits} here, and none of its networks contains {}, which clients may therefore not \
                     reach on this host (expected another `address` or `interface`, or `nodes` for the address without this host)",
summarise(addresses.into_iter())?))).collect()
    }

    /// Problems with this host's bridges, routes, MAC addresses, proxy ARP and means to reset clients, a line each.
    pub(crate) fn network_warnings(&self) -> Vec<String> {
        let names: BTreeSet<String> =
            self.addresses.iter().flat_map(|one| one.public.interfaces.iter().cloned()).collect();
        let mut warnings = uplinks::warnings(&names).unwrap_or_default();
        for (route, address, halves) in routes::conflicts(self.first_addresses().flat_map(|one| {
            one.routes.iter().map(|route| (route, &one.public.interfaces[..], one.public.address))
        })) {
            let split = halves
                .map(|[one, other]| format!("two routes, to {one} and {other}; or "))
                .unwrap_or_default();
            warnings.push(format!(
                "the route `{route}` of {address} conflicts with a route of this host, which will leave the address to \
                 other nodes (expected {split}a higher metric on the host's route)"
            ));
        }
        let covered = local_routes::covered(self.addresses.iter().map(|one| one.public.address));
        if let Some(addresses) = summarise(covered.unwrap_or_default().into_iter()) {
            warnings.push(format!("this host answers for {addresses} {}", Risk::LOCAL_ROUTE_ADVICE));
        }
        if !self.no_beacons {
            for name in with_vrrp_mac().iter().filter(|name| names.contains(*name)) {
                warnings.push(format!(
                    "{name} has a VRRP MAC address: if other nodes have it too, a standby's beacons make the switch send \
                     the clients' packets to that standby (expected a MAC address that only this host has, or \
                     `beacons = false`)"
                ));
            }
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

/// The interfaces whose MAC address is that of a virtual router, for IPv4 or IPv6 (RFC 9568, section 7.3).
fn with_vrrp_mac() -> Vec<String> {
    let mut names = Vec::new();
    for found in getifaddrs().into_iter().flatten() {
        let mac = found.address.as_ref().and_then(|address| address.as_link_addr()?.addr());
        if matches!(mac, Some([0, 0, 0x5e, 0, 1 | 2, _])) {
            names.push(found.interface_name);
        }
    }
    names
}

fn is_set(interface: &str, option: &str) -> bool {
    fs::read(format!("/proc/sys/net/ipv4/conf/{interface}/{option}"))
        .is_ok_and(|value| value.trim_ascii() != b"0")
}
