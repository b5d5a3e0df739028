//! What is out of order beside nodes and addresses: each with what to do about it.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::last_reload::LastReload;
use crate::cluster::{self, ClusterFile};
use crate::ctdb::host_state::HostState;
use standin_core::ctdb::types::Pnn;

use super::client::Client;
use super::cluster::Cluster;
use super::failure::Outcome;

/// Asks every node that answers.
pub(crate) fn find(client: &mut Client, cluster: &Cluster) -> Outcome<Vec<String>> {
    let mut hosts = BTreeMap::new();
    let mut troubles = Vec::new();
    for node in cluster.answering() {
        for other in client.report(Pnn(node.number))?.into_iter().flat_map(|report| report.unheard) {
            troubles.push(format!(
                "heartbeats of node {} do not arrive at node {}: open UDP port 4379 between them",
                cluster.name_of(other.0),
                node.name()
            ));
        }
        hosts.insert(node.number, client.host_state(Pnn(node.number))?);
    }
    for (node, other) in
        hosts.iter().flat_map(|(node, host)| host.other_holders.iter().map(move |one| (node, one)))
    {
        troubles.push(format!(
            "another device, {}, answers for {}, which node {} serves: find it, and take the address off there",
            other.mac,
            other.address,
            cluster.name_of(*node)
        ));
    }
    let by_file = client.is_by_cluster_file().then(|| hosts.get(&cluster.here)).flatten();
    if let Some(here) = by_file.and_then(|host| host.file.as_ref()) {
        if let Ok(file) = cluster::read(&here.file) {
            troubles.extend(of_the_file(cluster, &file));
        }
        troubles.extend(hosts.iter().filter_map(|(node, host)| differs(cluster, *node, host, here)));
    }
    Ok(troubles)
}

/// What is not as the file has it.
fn of_the_file(cluster: &Cluster, file: &ClusterFile) -> Vec<String> {
    let mut troubles = Vec::new();
    if !cluster.has_nodes(&file.nodes) {
        let what = "the `nodes` of standin.toml are not in force: run `standin reload` on every host that has the file";
        troubles.push(what.to_owned());
    }
    let mut groups: BTreeMap<&str, BTreeSet<u32>> = BTreeMap::new();
    for address in &file.addresses {
        if let (Some(group), Some(node)) = (&address.group, cluster.holder(address.public.address)) {
            groups.entry(group).or_default().insert(node);
        }
    }
    for (group, nodes) in groups.iter().filter(|(_, nodes)| nodes.len() > 1) {
        let names: Vec<_> = nodes.iter().map(|node| cluster.name_of(*node)).collect();
        troubles.push(format!(
            "the addresses of group {group} are on several nodes, {}: one of these cannot serve all of them, see its log",
            names.join(" and ")
        ));
    }
    troubles
}

/// Whether a node goes by another file than the one here.
fn differs(cluster: &Cluster, node: u32, host: &HostState, here: &LastReload) -> Option<String> {
    let (here, there) = (&here.sections, &host.file.as_ref()?.sections);
    let names: BTreeSet<&String> = here.keys().chain(there.keys()).collect();
    let other: Vec<_> =
        names.into_iter().filter(|name| here.get(*name) != there.get(*name)).cloned().collect();
    (!other.is_empty() && !there.is_empty()).then(|| {
        format!(
            "node {} goes by another standin.toml than this host ({}): make the files the same, then `standin reload` on both",
            cluster.name_of(node),
            other.join(", ")
        )
    })
}
