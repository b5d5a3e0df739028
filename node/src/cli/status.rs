//! `standin status` and `standin addresses`.

use crate::config::words::joined;
use serde_json::json;

use super::client::Client;
use super::cluster::{Address, Cluster, Node};
use super::failure::{Outcome, well_if};
use super::{key, table, troubles};

/// What operators ask first: which nodes are there, which serves what, and what is out.
pub(crate) fn status(client: &mut Client, as_json: bool) -> Outcome {
    let (cluster, troubles) = read(client)?;
    let keys = key::known(client);
    let (well, risks) = (is_well(&cluster) && troubles.is_empty(), cluster.risks());
    if as_json {
        table::print_json(json!({
            "well": well,
            "this_node": cluster.here,
            "majority": cluster.majority,
            "nodes": cluster.nodes,
            "addresses": cluster.addresses,
            "unserved": cluster.unserved(),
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
    Ok(well_if(well))
}

/// One line and the exit status that monitoring systems know from Nagios' plugins.
pub(crate) fn nagios(client: Outcome<Client>) -> u8 {
    let (status, word, what) = match client.and_then(|mut client| read(&mut client)) {
        Err(failure) => (3, "UNKNOWN", failure.what),
        Ok((cluster, troubles)) => {
            let unserved = cluster.unserved();
            let ill = cluster.nodes.iter().filter(|node| !node.is_well());
            let ill = ill.map(|node| format!("node {}: {}", node.name(), node.state()));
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

/// The cluster, and its troubles.
fn read(client: &mut Client) -> Outcome<(Cluster, Vec<String>)> {
    let mut cluster = Cluster::read(client)?;
    // By CTDB's files each node may have addresses of its own.
    if client.is_by_cluster_file() {
        cluster.compare_files();
    }
    if let Some(keys) = key::known(client) {
        key::explain_lost(&mut cluster, &keys);
    }
    let troubles = troubles::find(client, &cluster)?;
    Ok((cluster, troubles))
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
        table::print_json(json!({ "addresses": cluster.addresses }));
    } else {
        print_addresses(&cluster);
    }
    Ok(well_if(cluster.unserved().is_empty()))
}

fn print_nodes(cluster: &Cluster) {
    let row = |node: &Node| {
        let served = cluster.served_by(node.number).count().to_string();
        let notes = [node.leads.then_some("leads"), (node.number == cluster.here).then_some("this host")];
        let notes = joined(notes.into_iter().flatten(), ", ");
        [node.number.to_string(), node.address.to_string(), served, node.state(), notes]
    };
    table::print(["NODE", "ADDRESS", "SERVES", "STATE", ""], cluster.nodes.iter().map(row));
}

fn print_addresses(cluster: &Cluster) {
    if cluster.addresses.is_empty() {
        return table::say("No addresses are configured.");
    }
    let by = |node: Option<u32>| node.map_or_else(|| "NOT SERVED".to_owned(), |node| cluster.name_of(node));
    let note = |by_hand: bool| if by_hand { "moved there by hand" } else { "" };
    let row = |held: &Address| [held.address.to_string(), by(held.node), note(held.moved_by_hand).to_owned()];
    table::print(["ADDRESS", "SERVED BY NODE", ""], cluster.addresses.iter().map(row));
}

fn majority_in_words(cluster: &Cluster) -> String {
    let (up, all) = (cluster.answering().count(), cluster.nodes.len());
    let rule = match cluster.majority {
        Some(true) if (up, all) == (2, 2) => {
            "neither is a majority, so while they cannot reach each other both serve all addresses"
        }
        Some(true) if all == 2 => {
            "this one serves all addresses; if the other is only cut off, it does so too"
        }
        Some(true) => "a majority",
        Some(false) => "no majority, so this node serves no address",
        None => "addresses are served without asking for a majority (CTDB's rules)",
    };
    format!("{up} of {all} nodes are up: {rule}.")
}
