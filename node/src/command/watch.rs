//! `standin watch`: changes as they come, a line each.

use std::mem::discriminant;
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use serde_json::{Value, json};
use standin_cluster::{NodeStatus, Problem, Status};

use super::client::Client;
use super::failure::Outcome;
use super::status::last_moves::ShownMove;
use super::{nodes, table};
use crate::config::words::counted;
use crate::os::instance;
use crate::os::log::timestamp;
use crate::report::is_paused;
use crate::report::nodes::{address_checks, check_state, problems, state};
use crate::report::verdict::lacking;

/// How often a daemon that has gone away is tried again.
const RECONNECT_INTERVAL: Duration = Duration::from_millis(500);

/// A change, for programs and for people.
struct Change(Value, String);

/// Runs until it is interrupted. A daemon that goes away is waited for.
pub(crate) fn watch(socket: Option<&Path>, as_json: bool) -> Outcome {
    let mut client = Client::open(socket)?;
    let mut before = client.next_status()?;
    let (nodes, addresses) = (before.nodes.len(), before.addresses.len());
    let begin = format!(
        "watching {} on {}",
        counted(addresses, "address", "addresses"),
        counted(nodes, "node", "nodes")
    );
    print(as_json, Change(json!({ "kind": "begin", "nodes": nodes, "addresses": addresses }), begin));
    let daemon =
        |up: bool, line: &str| print(as_json, Change(json!({ "kind": "daemon", "up": up }), line.into()));
    loop {
        let now = client.next_status().unwrap_or_else(|_| {
            daemon(false, "the local daemon does not answer");
            let now;
            (client, now) = reconnect(socket);
            daemon(true, "the local daemon answers again");
            now
        });
        for Change(object, line) in changes(&before, &now) {
            // A node that has left is only in the earlier snapshot.
            let named = |object, status| nodes::with_names(status, &["node", "from", "to"], object);
            print(as_json, Change([&before, &now].into_iter().fold(object, named), line));
        }
        before = now;
    }
}

/// Waits for a daemon that has finished starting, and so knows the cluster. After an upgrade it may have other sockets.
fn reconnect(socket: Option<&Path>) -> (Client, Status) {
    loop {
        sleep(RECONNECT_INTERVAL);
        if let Ok(mut client) = Client::open(socket)
            && let Ok(status) = client.next_status()
            && status.node(status.this_node).is_none_or(|node| !node.problems.contains(&Problem::Starting))
        {
            return (client, status);
        }
    }
}

fn print(as_json: bool, Change(mut object, line): Change) {
    let time = timestamp();
    if as_json {
        object["time"] = json!(time);
        table::print_json(object);
    } else {
        table::sentence(format_args!("{}  {line}", table::moment(&time)));
    }
}

/// The differences between two snapshots.
fn changes(before: &Status, now: &Status) -> Vec<Change> {
    let mut changes = Vec::new();
    if before.majority != now.majority {
        let line = match now.majority {
            Some(true) => "this node reaches a majority",
            Some(false) => "this node no longer reaches a majority",
            None => "a majority is no longer required",
        };
        changes.push(Change(json!({ "kind": "majority", "majority": now.majority }), line.into()));
    }
    let paused = is_paused(now);
    if is_paused(before) != paused {
        let line = if paused { "the cluster is paused" } else { "the pause is over" };
        changes.push(Change(json!({ "kind": "pause", "paused": paused }), line.into()));
    }
    for node in &now.nodes {
        let was = before.node(node.number);
        // The countdown of a drain, or a check's new output, is not a change.
        let kinds = |node: &NodeStatus| {
            (node.up, node.healthy, Vec::from_iter(node.problems.iter().map(discriminant)))
        };
        if was.map(kinds) != Some(kinds(node)) {
            let object = json!({ "kind": "node", "node": node.number, "problems": problems(now, node, instance::operator()) });
            changes.push(Change(
                object,
                format!("node {}: {}", node.name(), state(now, node, instance::operator())),
            ));
        }
        changes.extend(check_changes(was, node));
        if now.leader == Some(node.number) && before.leader != now.leader {
            let object = json!({ "kind": "leader", "node": node.number });
            changes.push(Change(object, format!("node {} is now the leader", node.name())));
        }
    }
    for held in &now.addresses {
        let was = before.holder(held.address);
        if was == held.node {
            continue;
        }
        let object = json!({ "kind": "address", "address": held.address, "from": was, "to": held.node });
        let from =
            was.map_or_else(String::new, |was| format!(", previously by node {}", nodes::name(before, was)));
        let line = match held.node {
            Some(node) => format!("{} is served by node {}{from}", held.address, nodes::name(now, node)),
            None if !now.knows_holders() => {
                format!("without a {} it is unknown who serves {}{from}", lacking(now), held.address)
            }
            None => format!("{} is not served{from}", held.address),
        };
        changes.push(Change(object, line));
    }
    changes.extend(reasons(before, now));
    for gone in before.nodes.iter().filter(|node| now.node(node.number).is_none()) {
        let object = json!({ "kind": "removed", "node": gone.number });
        changes.push(Change(object, format!("node {} is no longer in the cluster", gone.name())));
    }
    // Addresses are known from the nodes that answer: with a silent node, its addresses are only out of sight.
    let fell_silent = before
        .nodes
        .iter()
        .any(|was| was.answers() && now.node(was.number).is_some_and(|node| !node.answers()));
    for gone in before.addresses.iter().filter(|held| !fell_silent && now.address(held.address).is_none()) {
        let object = json!({ "kind": "removed", "address": gone.address });
        changes.push(Change(object, format!("{} is no longer configured", gone.address)));
    }
    changes
}

/// The checks of addresses that have gone up or down on a node.
fn check_changes(was: Option<&NodeStatus>, node: &NodeStatus) -> impl Iterator<Item = Change> {
    let earlier = move |name: &str| was?.checks.iter().find(|check| check.name == name)?.up;
    address_checks(node).filter(move |check| check.up.is_some() && check.up != earlier(&check.name)).map(|check| {
        let object = json!({
            "kind": "check", "node": node.number, "check": check.name, "up": check.up, "failure": check.failure,
        });
        let state = check_state(check, instance::operator());
        Change(object, format!("check {} on node {} is {state}", check.name, node.name()))
    })
}

/// The moves whose reasons have become known, which takes up to two seconds.
fn reasons(before: &Status, now: &Status) -> impl Iterator<Item = Change> {
    now.addresses.iter().filter_map(|one| {
        let earlier = before.address(one.address).and_then(ShownMove::of);
        let last = ShownMove::of(one).filter(|last| Some(last) != earlier.as_ref())?;
        let object = json!({ "kind": "reason", "address": one.address, "last_move": last.to_json() });
        Some(Change(object, format!("last move of {}: {}", one.address, last.describe(now))))
    })
}

#[cfg(test)]
mod tests {
    use standin_cluster::AddressStatus;

    use super::*;

    /// Nodes from 0 on that are up or not, and no addresses.
    fn cluster(up: &[bool]) -> Status {
        let mut status = Status::default();
        for (number, up) in (0..).zip(up) {
            let mut node = NodeStatus::new(number, [10, 0, 0, 1].into());
            node.up = *up;
            status.nodes.push(node);
        }
        status
    }

    fn objects(before: &Status, now: &Status) -> Vec<Value> {
        changes(before, now).into_iter().map(|change| change.0).collect()
    }

    #[test]
    fn an_address_is_reported_as_removed_unless_a_node_fell_silent() {
        let mut before = cluster(&[true, true]);
        before.addresses.push(AddressStatus::new([192, 0, 2, 10].into()));
        let address = || json!({ "kind": "removed", "address": "192.0.2.10" });
        assert_eq!(objects(&before, &cluster(&[true, true])), [address()]);
        assert_eq!(
            objects(&before, &cluster(&[true, false])),
            [json!({ "kind": "node", "node": 1, "problems": [] })]
        );
        assert_eq!(objects(&before, &cluster(&[true])), [json!({ "kind": "removed", "node": 1 }), address()]);
    }

    #[test]
    fn another_problem_is_a_change_but_a_countdown_is_not() {
        let with = |problem| {
            let mut status = cluster(&[true]);
            status.nodes[0].problems.push(problem);
            status
        };
        let drained = |seconds| with(Problem::Drained { seconds_left: Some(seconds) });
        assert!(objects(&drained(9), &drained(8)).is_empty());
        let changed = json!({ "kind": "node", "node": 0, "problems": ["cannot reach a majority"] });
        assert_eq!(objects(&drained(1), &with(Problem::NoMajority)), [changed]);
    }
}
