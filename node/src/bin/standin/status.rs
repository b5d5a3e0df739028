//! `standin status` and `standin addresses`.

use serde_json::json;
use standin_node::words::joined;

use crate::client::Client;
use crate::cluster::{Cluster, Node};
use crate::failure::{OUT, Outcome, WELL};
use crate::{key, table, troubles};

/// What everybody asks first: who is there, who serves what, and what is out.
pub(crate) fn status(client: &mut Client, as_json: bool) -> Outcome {
    let cluster = read(client)?;
    let keys = key::known(client);
    let troubles = troubles::find(client, &cluster)?;
    let (unserved, well, risks) =
        (cluster.unserved(), is_well(&cluster) && troubles.is_empty(), cluster.risks());
    if as_json {
        table::print_json(&json!({
            "version": 1,
            "well": well,
            "this_node": cluster.here,
            "majority": cluster.majority,
            "nodes": cluster.nodes,
            "addresses": cluster.addresses,
            "unserved": unserved,
            "troubles": troubles,
            "risks": risks,
            "key": key::to_json(&cluster, keys.as_ref()),
        }));
    } else {
        print_nodes(&cluster);
        table::say("");
        print_addresses(&cluster);
        table::say("");
        table::say(majority_in_words(&cluster));
        troubles.iter().for_each(|trouble| table::say(format_args!("Out: {trouble}.")));
        cluster.say_risks();
        keys.and_then(|keys| key::in_words(&cluster, &keys)).iter().for_each(table::say);
        table::say(match (well, risks.is_empty()) {
            (true, true) => "All is well.",
            (true, false) => "All addresses are served, but see above what is at risk.",
            (false, _) => "Something is out, see above.",
        });
    }
    Ok(if well { WELL } else { OUT })
}

/// One line and the exit status that monitoring systems know from Nagios' plugins.
pub(crate) fn nagios(client: Outcome<Client>) -> u8 {
    let look = |mut client: Client| {
        let cluster = read(&mut client)?;
        let troubles = troubles::find(&mut client, &cluster)?;
        Ok((cluster, troubles))
    };
    let (status, word, what) = match client.and_then(look) {
        Err(failure) => (3, "UNKNOWN", failure.what),
        Ok((cluster, troubles)) => {
            let unserved = cluster.unserved();
            let ill = cluster.nodes.iter().filter(|node| !node.is_well());
            let ill = ill.map(|node| format!("node {}: {}", node.name(), node.problems.join("; ")));
            let mut all: Vec<String> = ill.chain(troubles).chain(cluster.risks()).collect();
            if !unserved.is_empty() {
                all.insert(0, format!("not served: {}", joined(unserved, ", ")));
                (2, "CRITICAL", all.join("; "))
            } else if all.is_empty() && is_well(&cluster) {
                (0, "OK", format!("{} addresses are served", cluster.addresses.len()))
            } else {
                (1, "WARNING", all.join("; "))
            }
        }
    };
    table::say(format_args!("{word}: {}", what.replace('\n', " ")));
    status
}

fn read(client: &mut Client) -> Outcome<Cluster> {
    let mut cluster = Cluster::read(client)?;
    // By CTDB's files each node may have addresses of its own.
    if client.is_by_cluster_file() {
        cluster.compare_files();
    }
    if let Some(keys) = key::known(client) {
        key::explain_lost(&mut cluster, &keys);
    }
    Ok(cluster)
}

fn is_well(cluster: &Cluster) -> bool {
    cluster.majority != Some(false)
        && cluster.unserved().is_empty()
        && cluster.nodes.iter().all(Node::is_well)
}

/// Only the addresses.
pub(crate) fn addresses(client: &mut Client, as_json: bool) -> Outcome {
    let cluster = Cluster::read(client)?;
    if as_json {
        table::print_json(&json!({ "version": 1, "addresses": cluster.addresses }));
    } else {
        print_addresses(&cluster);
    }
    Ok(if cluster.unserved().is_empty() { WELL } else { OUT })
}

fn print_nodes(cluster: &Cluster) {
    let row = |node: &Node| {
        let state = if node.is_well() { "ok".to_owned() } else { node.problems.join("; ") };
        let served = cluster.served_by(node.number).count().to_string();
        let mut notes = Vec::new();
        if node.leads {
            notes.push("leads");
        }
        if node.number == cluster.here {
            notes.push("this host");
        }
        [node.number.to_string(), node.address.to_string(), served, state, notes.join(", ")]
    };
    let rows: Vec<_> = cluster.nodes.iter().map(row).collect();
    table::print(["NODE", "ADDRESS", "SERVES", "STATE", ""], &rows);
}

fn print_addresses(cluster: &Cluster) {
    if cluster.addresses.is_empty() {
        return table::say("No addresses are configured.");
    }
    let by = |node: Option<u32>| node.map_or_else(|| "NOT SERVED".to_owned(), |node| cluster.name_of(node));
    let note = |by_hand: bool| if by_hand { "moved there by hand" } else { "" };
    let rows: Vec<_> = cluster
        .addresses
        .iter()
        .map(|held| [held.address.to_string(), by(held.node), note(held.moved_by_hand).to_owned()])
        .collect();
    table::print(["ADDRESS", "SERVED BY NODE", ""], &rows);
}

fn majority_in_words(cluster: &Cluster) -> String {
    let (up, all) = (cluster.nodes.iter().filter(|node| node.answers).count(), cluster.nodes.len());
    if cluster.majority == Some(true) && all == 2 {
        let rule = match up {
            2 => "neither is a majority, so while they cannot reach each other both serve all addresses",
            _ => "this one serves all addresses; if the other is only cut off, it does so too",
        };
        return format!("{up} of 2 nodes are up: {rule}.");
    }
    let rule = match cluster.majority {
        Some(true) => "a majority",
        Some(false) => "no majority, so this node serves no address",
        None => "addresses are served without asking for a majority (CTDB's rules)",
    };
    format!("{up} of {all} nodes are up: {rule}.")
}
