//! `standin why`: which node had an address when, why it moved, and how long it was down.

use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use crate::ctdb::moves::{self, Move};
use serde_json::json;
use standin_core::cluster::{MoveStage, Status};

use super::client::{Client, sockets};
use super::failure::{Failure, Outcome, well_if};
use super::read_timeout::read_within;
use super::{nodes, services, table};
use crate::runtime::moves_file::{Record, read_records};

/// Moves that are shown.
const SHOWN: usize = 100;

/// What this node's daemon has written down, also while it does not run.
pub(crate) fn why(address: IpAddr, socket: Option<&Path>, as_json: bool) -> Outcome {
    let address = address.to_canonical();
    let mut client = Client::open(socket);
    let status = match &mut client {
        Ok(client) => client.status().map_err(|failure| failure.what),
        Err(failure) => Err(failure.what.clone()),
    };
    // The other lines list the sockets that were tried.
    let failure = status.as_ref().err().and_then(|what| what.lines().next()).unwrap_or_default().to_owned();
    let cluster = status.ok();
    let theirs = match (&mut client, &cluster) {
        (Ok(client), Some(cluster)) => client.moves_known_elsewhere(cluster, address),
        _ => Vec::new(),
    };
    let sockets = client.map_or_else(|_| sockets(socket), |client| vec![client.socket]);
    let file = sockets.first().map(|socket| moves::file_of(socket)).unwrap_or_default();
    let all = read_within(&file, read_records)?
        .map_err(|error| Failure::refused(format!("{}: {error}", file.display())))?;
    let mut all = settled(all.into_iter().filter(|one| one.moved.address == address));
    if let Some(cluster) = &cluster {
        all.iter_mut().for_each(|one| renumber(one, cluster));
    }
    theirs.into_iter().for_each(|one| complete(&mut all, one));
    let moves = all.split_off(all.len().saturating_sub(SHOWN));
    let now = cluster.as_ref().and_then(|now| now.address(address));
    if now.is_none() && moves.is_empty() {
        return Err(Failure::refused(match cluster {
            Some(_) => format!("{address} is not an address of this cluster"),
            None => format!("no daemon answers here, and {} has no record of {address}", file.display()),
        }));
    }
    let node = now.and_then(|now| now.node);
    if as_json {
        let known = cluster.clone().unwrap_or_default();
        // The number of a node that has left may be another's now.
        let is_member = |host: Option<IpAddr>| {
            host.is_none_or(|host| known.nodes.iter().any(|node| node.address == host))
        };
        let named = |one: &Record| {
            let ends = [("from", one.from_address), ("to", one.to_address)];
            let fields: Vec<_> =
                ends.iter().filter(|(_, host)| is_member(*host)).map(|(field, _)| *field).collect();
            nodes::with_names(&known, &fields, json!(one))
        };
        let moves: Vec<_> = moves.iter().map(named).collect();
        let object = json!({ "address": address, "node": node, "moves": moves });
        let mut object = nodes::with_names(&known, &["node"], object);
        if let Some(claim) = now.and_then(|now| now.claim.as_ref()) {
            object["claim"] = json!(claim);
        }
        if let Some(outage) = now.and_then(|now| now.service_outage.as_ref()) {
            object["service_outage"] = json!(outage);
        }
        table::print_json(object);
    } else {
        if cluster.is_none() {
            table::say(format_args!("No daemon answers here ({failure}); showing the moves on disk."));
        } else if now.is_none() {
            table::say(format_args!("{address} is no longer an address of this cluster."));
        }
        print(address, cluster.as_ref(), node, &moves);
        if !file.exists() && cluster.as_ref().is_none_or(|now| now.majority.is_none()) {
            table::say("There is no record of moves on this host: ctdbd keeps none.");
        }
    }
    Ok(well_if(now.is_none() || node.is_some()))
}

/// The records without the provisional ones that a later record has settled.
pub(super) fn settled(records: impl Iterator<Item = Record>) -> Vec<Record> {
    let mut all: Vec<Record> = Vec::new();
    for one in records {
        if matches!(one.stage, MoveStage::Resolved | MoveStage::Withdrawn) {
            all.pop_if(|last| last.stage == MoveStage::Provisional);
        }
        if one.stage != MoveStage::Withdrawn {
            let stage = if one.stage == MoveStage::Provisional { one.stage } else { MoveStage::Final };
            all.push(Record { stage, ..one });
        }
    }
    all
}

/// Gives the hosts of a record the numbers that they have now.
fn renumber(one: &mut Record, cluster: &Status) {
    let number = |host| cluster.nodes.iter().find(|node| Some(node.address) == host).map(|node| node.number);
    one.moved.from = number(one.from_address).or(one.moved.from);
    one.moved.to = number(one.to_address).or(one.moved.to);
}

/// Clocks of hosts differ, and a node hears of a move later than the one that the address leaves.
const SAME_MOVE: Duration = Duration::from_secs(3);

/// Merges a move that another node has recorded: it knows best why it released an address, and it alone knows of a
/// repair.
fn complete(all: &mut Vec<Record>, one: Move) {
    let time = |one: &Move| humantime::parse_rfc3339(&one.time).ok();
    let Some(at) = time(&one) else { return };
    let apart = |other: &Move| match time(other)?.duration_since(at) {
        Ok(later) => Some(later),
        Err(earlier) => Some(earlier.duration()),
    };
    let is_same = |other: &&mut Move| {
        (other.from, other.to) == (one.from, one.to) && apart(other).is_some_and(|apart| apart < SAME_MOVE)
    };
    if one.from == one.to {
        let place = all.iter().take_while(|other| time(&other.moved) <= Some(at)).count();
        all.insert(place, one.into());
    } else if let Some(known) = all.iter_mut().map(|known| &mut known.moved).find(is_same) {
        known.why = one.why;
    }
}

/// A node of a record. One that has left the cluster is named by its address alone: another may have its number.
fn name(cluster: Option<&Status>, node: Option<u32>, host: Option<IpAddr>) -> String {
    let is_member =
        |cluster: &&Status| host.is_none_or(|host| cluster.nodes.iter().any(|node| node.address == host));
    match (node, cluster.filter(is_member), host) {
        (None, ..) => "none".to_owned(),
        (Some(node), Some(cluster), _) => nodes::name(cluster, node),
        (Some(_), None, Some(host)) => host.to_string(),
        (Some(node), None, None) => node.to_string(),
    }
}

fn downtime(one: &Record) -> String {
    match one.down_seconds {
        None => "-".to_owned(),
        Some(seconds) if seconds < 0.1 => "< 0.1 s".to_owned(),
        Some(seconds) => format!("{}{seconds:.1} s", if one.at_most { "<= " } else { "" }),
    }
}

fn print(address: IpAddr, cluster: Option<&Status>, node: Option<u32>, moves: &[Record]) {
    match (cluster, node) {
        (_, Some(_)) => {
            let reservation = cluster.map(|now| services::reservation(now, address)).unwrap_or_default();
            table::say(format_args!(
                "{address} is served by node {}{reservation}.",
                name(cluster, node, None)
            ));
        }
        (Some(cluster), None) if cluster.address(address).is_some() && !cluster.knows_holders() => {
            table::say(format_args!(
                "This node has no {}: it does not serve {address}, and cannot know who does.",
                super::status::lacking(cluster)
            ));
        }
        (Some(cluster), None) if cluster.address(address).is_some() => {
            table::say(format_args!("{address} is NOT SERVED."));
        }
        (_, None) => {}
    }
    if let Some(note) = cluster.and_then(|cluster| super::claims::note(cluster, cluster.address(address)?)) {
        table::say(format_args!("At the provider: {note}."));
    }
    if moves.is_empty() {
        return;
    }
    table::say("");
    let row = |one: &Record| {
        let Move { time, from, to, why, .. } = &one.moved;
        let is_known = one.stage != MoveStage::Provisional;
        let to = if is_known { name(cluster, *to, one.to_address) } else { "unknown".to_owned() };
        [table::moment(time), name(cluster, *from, one.from_address), to, downtime(one), why.clone()]
    };
    table::print(["TIME (UTC)", "FROM NODE", "TO NODE", "DOWNTIME", "WHY"], moves.iter().map(row));
}

#[cfg(test)]
mod tests {
    use standin_core::cluster::NodeStatus;

    use super::*;

    fn record(why: &str, stage: MoveStage) -> Record {
        let (time, address) = (String::new(), [192, 0, 2, 1].into());
        Record { stage, ..Move { time, address, from: Some(0), to: Some(1), why: why.into() }.into() }
    }

    #[test]
    fn a_provisional_record_is_shown_until_it_is_settled() {
        use MoveStage::{Final, Provisional, Resolved, Withdrawn};
        let stages = [Final, Provisional, Withdrawn, Provisional, Resolved, Provisional, Final, Provisional];
        let records = stages.into_iter().enumerate().map(|(at, stage)| record(&at.to_string(), stage));
        assert_eq!(settled(records).into_iter().map(|one| one.moved.why).collect::<String>(), "04567");
    }

    #[test]
    fn a_record_names_the_same_hosts_after_nodes_are_renumbered() {
        let [left, stayed] = [1, 2].map(|host| Some(IpAddr::from([10, 0, 0, host])));
        let mut cluster = Status::default();
        cluster.nodes.push(NodeStatus::new(0, stayed.unwrap()));
        let mut one = Record { from_address: left, to_address: stayed, ..record("", MoveStage::Final) };
        renumber(&mut one, &cluster);
        assert_eq!(name(Some(&cluster), one.moved.from, left), "10.0.0.1");
        assert_eq!(name(Some(&cluster), one.moved.to, stayed), "0 (10.0.0.2)");
    }
}
