//! `standin plan`: what would move if the nodes read this file now.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

use crate::cluster::last_reload::LastReload;
use crate::cluster::{self, ClusterFile};
use serde_json::json;
use standin_core::ctdb::ipalloc::NodeView;
use standin_core::ctdb::plan_by_leases;
use standin_core::ctdb::tunables::Tunables;
use standin_core::ctdb::types::{ControlFlags, Pnn};

use super::client::Client;
use super::cluster::Cluster;
use super::failure::{Failure, Outcome, WELL};
use super::table;

/// Nodes by their addresses: another file may number them otherwise.
type Holders = BTreeMap<IpAddr, Option<IpAddr>>;

/// Compares the file with what the nodes do now. Nothing is changed.
pub(crate) fn plan(client: &mut Client, path: &Path, as_json: bool) -> Outcome {
    let file = cluster::read(path).map_err(Failure::config)?;
    let cluster = Cluster::read(client)?;
    let address_of = |node: u32| cluster.by_number(node).map(|node| node.address);
    let now: Holders =
        cluster.addresses.iter().map(|held| (held.address, held.node.and_then(address_of))).collect();
    let moved = moved_by_hand(&file, &cluster);
    let then = after(&file, moved, views(client, &file, &cluster)?);
    let all: BTreeSet<_> = now.keys().chain(then.keys()).copied().collect();
    let moves: Vec<_> = all.into_iter().filter(|address| now.get(address) != then.get(address)).collect();
    let running: Vec<_> = cluster.nodes.iter().map(|node| node.address).collect();
    let added: Vec<_> = file.nodes.iter().filter(|node| !running.contains(node)).collect();
    let removed: Vec<_> = running.iter().filter(|node| !file.nodes.contains(node)).collect();
    let restart = LastReload::read().ok().and_then(|last| last.needs_restart(&file).into_iter().next());
    let held = |holders: &Holders, address: &IpAddr| holders.get(address).copied().flatten();
    if as_json {
        let one = |address: &IpAddr| {
            json!({
                "address": address, "from": held(&now, address), "to": held(&then, address),
                "new": !now.contains_key(address), "removed": !then.contains_key(address),
            })
        };
        let moves: Vec<_> = moves.iter().map(one).collect();
        table::print_json(json!({
            "nodes_added": added, "nodes_removed": removed, "moves": moves, "needs_restart": restart,
        }));
        return Ok(WELL);
    }
    added
        .iter()
        .for_each(|node| table::say(format_args!("Node {node} is new: it has no address until it runs.")));
    removed.iter().for_each(|node| table::say(format_args!("Node {node} leaves the cluster.")));
    if let Some(what) = &restart {
        table::say(format_args!("{what}."));
    }
    if moves.is_empty() {
        table::say("No address would move.");
        return Ok(WELL);
    }
    let name = |holders: &Holders, address: &IpAddr, missing: &str| match holders.get(address) {
        Some(Some(node)) => node.to_string(),
        Some(None) => "not served".to_owned(),
        None => missing.to_owned(),
    };
    let row = |address: &IpAddr| {
        [address.to_string(), name(&now, address, "(new)"), name(&then, address, "(removed)")]
    };
    table::print(["ADDRESS", "NOW ON NODE", "THEN ON NODE"], moves.iter().map(row));
    Ok(WELL)
}

/// What each node of the file has of its addresses, and could serve.
fn views(client: &mut Client, file: &ClusterFile, cluster: &Cluster) -> Outcome<Vec<NodeView>> {
    let wanted: Vec<_> = file.addresses.iter().map(|address| address.public.address).collect();
    let mut views = Vec::new();
    for (number, address) in (0..).map(Pnn).zip(&file.nodes) {
        let Some(node) = cluster.nodes.iter().find(|node| node.address == *address && node.up) else {
            views.push(NodeView::default());
            continue;
        };
        let has = |address: &IpAddr| cluster.holder(*address) == Some(node.number);
        let known = wanted.iter().map(|address| (*address, has(address).then_some(number))).collect();
        let mut available = Vec::new();
        if node.is_well() && !file.witnesses.contains(address) {
            // The node says which of its addresses it cannot serve now; new ones it can, as far as is known.
            let mut listed =
                |flags| client.public_ips(Pnn(node.number), flags).map(Option::unwrap_or_default);
            let (all, able) = (listed(ControlFlags::empty())?, listed(ControlFlags::AVAILABLE_ONLY)?);
            let unable = |address: &&IpAddr| all.contains(*address) && !able.contains(*address);
            available = wanted.iter().filter(|address| !unable(address)).copied().collect();
        }
        views.push(NodeView { known, available });
    }
    Ok(views)
}

/// Where operators have moved addresses, by the numbers of the file.
fn moved_by_hand(file: &ClusterFile, cluster: &Cluster) -> BTreeMap<IpAddr, Pnn> {
    let number = |node: u32| {
        let node = cluster.by_number(node)?;
        file.nodes.iter().position(|address| *address == node.address).map(|place| Pnn(place as u32))
    };
    let moved = cluster.addresses.iter().filter(|held| held.moved_by_hand);
    moved.filter_map(|held| Some((held.address, number(held.node?)?))).collect()
}

/// Where the addresses go by the daemon's own rules.
fn after(file: &ClusterFile, moved: BTreeMap<IpAddr, Pnn>, nodes: Vec<NodeView>) -> Holders {
    let mut tunables = Tunables::default();
    let _ = tunables.set("NoIPFailback", u32::from(!file.return_home));
    let plan = plan_by_leases(file.config(false).placement, moved, (&file.nodes, &nodes), &tunables);
    let node = |address: &IpAddr| plan.get(address).and_then(|to| file.nodes.get(to.0 as usize).copied());
    file.addresses.iter().map(|one| (one.public.address, node(&one.public.address))).collect()
}
