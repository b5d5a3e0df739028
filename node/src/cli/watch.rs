//! `standin watch`: changes as they come, a line each.

use std::thread::sleep;
use std::time::Duration;

use crate::os::log::timestamp;
use serde_json::{Value, json};

use super::client::Client;
use super::cluster::{Cluster, Node};
use super::failure::Outcome;
use super::table;

/// How often the cluster is looked at.
const PERIOD: Duration = Duration::from_millis(500);

/// A change, for programs and for people.
struct Change(Value, String);

/// Until it is interrupted. A daemon that goes away is waited for.
pub(crate) fn watch(mut client: Client, as_json: bool) -> Outcome {
    let mut before = Cluster::read(&mut client)?;
    let socket = client.socket.clone();
    let mut connection = Some(client);
    let (nodes, addresses) = (before.nodes.len(), before.addresses.len());
    let begin = format!("watching {addresses} addresses on {nodes} nodes");
    tell(as_json, Change(json!({ "kind": "begin", "nodes": nodes, "addresses": addresses }), begin));
    let tell_of_daemon =
        |up: bool, line: &str| tell(as_json, Change(json!({ "kind": "daemon", "up": up }), line.into()));
    loop {
        sleep(PERIOD);
        let was_there = connection.is_some();
        let read = connection.take().map_or_else(|| Client::open(Some(&socket)), Ok);
        let read = read.and_then(|mut client| Cluster::read(&mut client).map(|now| (client, now)));
        let known = read.ok().filter(|(_, now)| was_there || !now.is_starting());
        let Some((client, now)) = known else {
            if was_there {
                tell_of_daemon(false, "the daemon here does not answer");
            }
            continue;
        };
        if !was_there {
            tell_of_daemon(true, "the daemon here answers again");
        }
        connection = Some(client);
        changes(&before, &now).into_iter().for_each(|change| tell(as_json, change));
        before = now;
    }
}

fn tell(as_json: bool, Change(mut object, line): Change) {
    let time = timestamp();
    if as_json {
        object["time"] = json!(time);
        table::print_json(object);
    } else {
        table::say(format_args!("{}  {line}", table::moment(&time)));
    }
}

/// What is another way now.
fn changes(before: &Cluster, now: &Cluster) -> Vec<Change> {
    let mut changes = Vec::new();
    if before.majority != now.majority {
        let line = match now.majority {
            Some(true) => "a majority is there",
            Some(false) => "this node sees no majority any more",
            None => "no majority is asked for any more",
        };
        changes.push(Change(json!({ "kind": "majority", "majority": now.majority }), line.into()));
    }
    for node in &now.nodes {
        let was = before.by_number(node.number);
        // What is left of a drain is no news.
        let kinds = |node: &Node| (node.up, node.healthy, node.drained, node.problems.len());
        if was.map(kinds) != Some(kinds(node)) {
            let object = json!({ "kind": "node", "node": node.number, "problems": node.problems });
            changes.push(Change(object, format!("node {}: {}", node.name(), node.state())));
        }
        if node.leads && !was.is_some_and(|was| was.leads) {
            let object = json!({ "kind": "leader", "node": node.number });
            changes.push(Change(object, format!("node {} leads", node.name())));
        }
    }
    for held in &now.addresses {
        let was = before.holder(held.address);
        if was == held.node {
            continue;
        }
        let object = json!({ "kind": "address", "address": held.address, "from": was, "to": held.node });
        let from = was.map_or_else(String::new, |was| format!(", before by node {}", now.name_of(was)));
        let line = match held.node {
            Some(node) => format!("{} is served by node {}{from}", held.address, now.name_of(node)),
            None => format!("{} is not served{from}", held.address),
        };
        changes.push(Change(object, line));
    }
    for gone in before.nodes.iter().filter(|node| now.by_number(node.number).is_none()) {
        let object = json!({ "kind": "removed", "node": gone.number });
        changes.push(Change(object, format!("node {} is no longer in the cluster", gone.name())));
    }
    // Addresses are known from the nodes that answer: with a silent node, its addresses are only out of sight.
    let fell_silent =
        before.answering().any(|was| now.by_number(was.number).is_some_and(|node| !node.answers));
    for gone in before.addresses.iter().filter(|held| !fell_silent && now.address(held.address).is_none()) {
        let object = json!({ "kind": "removed", "address": gone.address });
        changes.push(Change(object, format!("{} is no longer a public address", gone.address)));
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_told_as_removed_unless_a_node_fell_silent() {
        let before = Cluster::of(&[true, true], &[[192, 0, 2, 10].into()]);
        let told = |answers: &[bool]| -> Vec<Value> {
            changes(&before, &Cluster::of(answers, &[])).into_iter().map(|change| change.0).collect()
        };
        let address = || json!({ "kind": "removed", "address": "192.0.2.10" });
        assert_eq!(told(&[true, true]), [address()]);
        assert!(told(&[true, false]).is_empty());
        assert_eq!(told(&[true]), [json!({ "kind": "removed", "node": 1 }), address()]);
    }
}
