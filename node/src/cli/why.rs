//! `standin why`: which node had an address when, and why it moved.

use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use crate::ctdb::moves::{self, Move};
use serde_json::json;
use standin_core::cluster::Status;

use super::client::{Client, sockets};
use super::failure::{Failure, Outcome, well_if};
use super::read_timeout::read_within;
use super::{nodes, table};

/// Moves that are shown.
const SHOWN: usize = 100;

/// What this node's daemon has written down, also while it does not run.
pub(crate) fn why(address: IpAddr, socket: Option<&Path>, as_json: bool) -> Outcome {
    let address = address.to_canonical();
    let mut client = Client::open(socket);
    let cluster = client.as_mut().ok().and_then(|client| client.status().ok());
    let theirs = match (&mut client, &cluster) {
        (Ok(client), Some(cluster)) => client.moves_known_elsewhere(cluster, address),
        _ => Vec::new(),
    };
    let sockets = client.map_or_else(|_| sockets(socket), |client| vec![client.socket]);
    let file = sockets.first().map(|socket| moves::file_of(socket)).unwrap_or_default();
    let all = read_within(&file, moves::read)?
        .map_err(|error| Failure::refused(format!("{}: {error}", file.display())))?;
    let mut all: Vec<_> = all.into_iter().filter(|one| one.address == address).collect();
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
        let mut object = json!({ "address": address, "node": node, "moves": moves });
        if let Some(claim) = now.and_then(|now| now.claim.as_ref()) {
            object["claim"] = json!(claim);
        }
        table::print_json(object);
    } else {
        if cluster.is_some() && now.is_none() {
            table::say(format_args!("{address} is no longer an address of this cluster."));
        }
        print(address, cluster.as_ref(), node, &moves);
        if !file.exists() {
            table::say("There is no record of moves on this host: ctdbd keeps none.");
        }
    }
    Ok(well_if(now.is_none() || node.is_some()))
}

/// Clocks of hosts differ, and a node hears of a move later than the one that the address leaves.
const SAME_MOVE: Duration = Duration::from_secs(3);

/// Merges a move that another node has recorded: it knows best why it released an address, and it alone knows of a
/// repair.
fn complete(all: &mut Vec<Move>, one: Move) {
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
        let place = all.iter().take_while(|other| time(other) <= Some(at)).count();
        all.insert(place, one);
    } else if let Some(known) = all.iter_mut().find(is_same) {
        known.why = one.why;
    }
}

fn print(address: IpAddr, cluster: Option<&Status>, node: Option<u32>, moves: &[Move]) {
    let name = |node: Option<u32>| match (node, cluster) {
        (Some(node), Some(cluster)) => nodes::name(cluster, node),
        (Some(node), None) => node.to_string(),
        (None, _) => "none".to_owned(),
    };
    match (cluster, node) {
        (None, _) => {
            table::say("No daemon answers here, or permission was denied; showing the moves on disk.");
        }
        (_, Some(_)) => table::say(format_args!("{address} is served by node {}.", name(node))),
        (Some(cluster), None) if cluster.address(address).is_some() && !cluster.knows_holders() => {
            table::say(format_args!(
                "This node has no quorum: it does not serve {address}, and cannot know who does."
            ));
        }
        (Some(cluster), None) if cluster.address(address).is_some() => {
            table::say(format_args!("{address} is NOT SERVED."));
        }
        (Some(_), None) => {}
    }
    if let Some(note) = cluster.and_then(|cluster| super::claims::note(cluster, cluster.address(address)?)) {
        table::say(format_args!("At the provider: {note}."));
    }
    if moves.is_empty() {
        return;
    }
    table::say("");
    let row = |one: &Move| [table::moment(&one.time), name(one.from), name(one.to), one.why.clone()];
    table::print(["TIME (UTC)", "FROM NODE", "TO NODE", "WHY"], moves.iter().map(row));
}
