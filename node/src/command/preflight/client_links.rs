//! Setups in which clients can be down while the status is healthy. Working setups look the same, so none fails `--strict`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::IpAddr;

use standin_base::manual;
use standin_cluster::{Status, summarise};

use crate::config::ClusterFile;
use crate::config::host::Host;
use crate::config::words::joined;
use crate::net::routes::{Route, gateways, halves};
use crate::net::share_network;

/// The IPv4 routes of the main table that beat or equal `metric 1`: their interface, network and prefix length.
fn preferred_routes() -> Vec<(String, IpAddr, u8)> {
    let read = |line: &str| {
        let [interface, network, _, _, _, _, "0" | "1", mask, ..] =
            Vec::from_iter(line.split_whitespace())[..]
        else {
            return None;
        };
        let [network, mask] = [network, mask].map(|hex| u32::from_str_radix(hex, 16).ok());
        Some((interface.to_owned(), IpAddr::from(network?.to_ne_bytes()), mask?.count_ones() as u8))
    };
    fs::read_to_string("/proc/net/route").unwrap_or_default().lines().filter_map(read).collect()
}

/// A warning for each subnet whose replies leave by another interface, because the address's own route has `metric 1`.
pub(super) fn beaten_routes(file: &ClusterFile, host: &Host) -> Vec<String> {
    let floating = BTreeSet::from_iter(file.addresses.iter().map(|one| one.public.address));
    let own = Vec::from_iter(host.addresses.iter().filter(|(address, _)| !floating.contains(address)));
    let (routes, mut beaten) = (preferred_routes(), BTreeMap::<_, Vec<_>>::new());
    for one in &file.addresses {
        let (public, is_in_subnet) =
            (&one.public, |other| share_network(one.public.address, other, one.public.bits));
        let Some(halves) = halves(public.address, public.bits) else { continue };
        let has_own =
            own.iter().any(|(address, name)| public.interfaces.contains(name) && is_in_subnet(**address));
        let has_remedy = one.routes.iter().any(|route| route.text.contains(&halves[0]));
        let beats = |(name, network, bits): &&(String, IpAddr, u8)| {
            *bits == public.bits && is_in_subnet(*network) && !public.interfaces.contains(name)
        };
        if !has_own
            && !has_remedy
            && let Some(route) = routes.iter().find(beats)
        {
            beaten.entry((route, halves)).or_default().push(public.address);
        }
    }
    let warnings = beaten.into_iter().map(|(((name, network, bits), [first, second]), addresses)| {
        format!(
            "this host's route to {network}/{bits} through {name} beats that of {}, which has `metric 1`: replies to clients in \
             that subnet leave through {name} (expected `routes = [\"{first}\", \"{second}\"]`, unless both interfaces are on one link)",
            summarise(addresses.into_iter()).unwrap_or_default()
        )
    });
    warnings.collect()
}

fn heartbeat_interfaces<'a>(file: &ClusterFile, own: IpAddr, host: &'a Host) -> BTreeSet<&'a String> {
    file.addresses_of_node(own).filter_map(|address| host.addresses.get(&address)).collect()
}

/// A warning for each link on which a dead switch port would stop neither heartbeats, beacons nor a gateway's answers.
pub(super) fn unasked_gateways(
    file: &ClusterFile,
    own: IpAddr,
    host: &Host,
    running: Option<&Status>,
) -> Vec<String> {
    let has_peer = |status: &&Status| {
        status.nodes.iter().any(|node| node.up && !node.witness && node.number != status.this_node)
    };
    let links = running.filter(has_peer).into_iter().flat_map(|status| &status.beacons);
    let names_gateway = |name: &String| {
        file.addresses
            .iter()
            .any(|one| one.public.interfaces.contains(name) && one.routes.iter().any(Route::has_gateway))
    };
    let heartbeats = heartbeat_interfaces(file, own, host);
    links
        .filter(|link| link.reaches.is_empty())
        .map(|link| &link.interface)
        .filter(|name| !heartbeats.contains(name) && names_gateway(name))
        .filter(|name| gateways::has_default_gateway(name).is_ok_and(|has_one| !has_one))
        .map(|name| {
            format!(
                "no beacons pass on {name}, and only `routes` names its gateway: if its switch port dies, the addresses stay \
                 here (expected a link that passes EtherType 0x88B5, or a check that pings the gateway; the status reports \
                 the fault if the router answers pings)"
            )
        })
        .collect()
}

/// Advice if no heartbeat path uses a link of the clients.
pub(super) fn heartbeat_advice(file: &ClusterFile, own: IpAddr, host: &Host) -> Option<String> {
    let heartbeats = heartbeat_interfaces(file, own, host);
    let clients = file.addresses.iter().flat_map(|one| &one.public.interfaces);
    let clients =
        BTreeSet::from_iter(clients.filter(|name| *name != "lo" && host.interfaces.contains_key(*name)));
    let are_apart = !clients.is_empty() && !heartbeats.is_empty() && heartbeats.is_disjoint(&clients);
    (file.nodes.len() > 1 && are_apart).then(|| {
        format!(
            "all heartbeats use {}, and none the clients' link ({}): add a second heartbeat path there, so that a fault of \
             the heartbeats' network does not cut this host off (see {})",
            joined(heartbeats, ", "),
            joined(clients, ", "),
            manual::section("docs/guides/network.md, A second heartbeat path")
        )
    })
}
