//! `standin move`: one address goes to another node, as `ctdb moveip` does it.

use std::net::IpAddr;
use std::thread::sleep;
use std::time::Duration;

use crate::config::words::joined;
use serde_json::json;
use standin_core::ctdb::types::{ControlFlags, Pnn};
use standin_core::ctdb::wire::{MessageData, PublicIp, ReplyData, RequestData, Seconds, WireAddr};

use super::client::Client;
use super::cluster::{Cluster, Node};
use super::failure::{Failure, Outcome, WELL};
use super::{table, wait};

/// How long the leader leaves addresses where they are, so that it does not undo half of a move.
const UNDISTURBED: u32 = 10;
/// A node that is changing the address, or that hears of its release late, refuses it.
const TRIES: usize = 5;

/// Moves it, and waits until it is there.
pub(crate) fn move_address(client: &mut Client, address: IpAddr, named: &str, as_json: bool) -> Outcome {
    let before = Cluster::read(client)?;
    let node = before.node(named)?;
    let address = address.to_canonical();
    let Some(held) = before.address(address) else {
        let all = joined(before.addresses.iter().map(|held| held.address), ", ");
        return Err(Failure::usage(format!("{address} is no address of this cluster; there are {all}")));
    };
    let (to, name) = (node.number, node.name());
    let mut after = None;
    // By leases it stays where it was moved to, also if it was there before.
    if held.node != Some(to) || before.majority.is_some() {
        may_serve(client, node, address)?;
        ask_to_move(client, &before, to, address)?;
        let arrived = |now: &Cluster| now.holder(address) == Some(to);
        let now = wait::until(client, Duration::from_secs(10), arrived)?;
        if !arrived(&now) {
            let why = "the node did not take it: see its log";
            return Err(Failure::refused(format!("{address} is not on node {name}: {why}")));
        }
        after = Some(now);
    }
    if as_json {
        table::print_json(json!({ "address": address, "from": held.node, "to": to }));
    } else {
        table::say(format_args!("{address} is served by node {name}."));
        after.as_ref().unwrap_or(&before).say_risks();
    }
    Ok(WELL)
}

/// Whether a node would take the address, and else why not.
fn may_serve(client: &mut Client, node: &Node, address: IpAddr) -> Outcome<()> {
    let refused = |why: &str| Failure::refused(format!("{address} cannot go to node {}: {why}", node.name()));
    if !node.is_well() {
        return Err(refused(&node.state()));
    }
    let able = client.public_ips(Pnn(node.number), ControlFlags::AVAILABLE_ONLY)?;
    if able.ok_or_else(|| refused("it does not say what it could serve"))?.contains(&address) {
        return Ok(());
    }
    Err(refused("it does not have this address in its configuration, or no interface with a link for it"))
}

/// All others give it up, then it is taken.
fn ask_to_move(client: &mut Client, cluster: &Cluster, to: u32, address: IpAddr) -> Outcome<()> {
    let ip = PublicIp { pnn: Pnn(to), address: WireAddr::public(address) };
    let mut last = Ok(ReplyData::Empty);
    for attempt in 0..TRIES {
        if attempt > 0 {
            sleep(Duration::from_secs(1));
        }
        client.tell(Pnn::BROADCAST_CONNECTED, &MessageData::DisableIpCheck(Seconds(UNDISTURBED)))?;
        let others = cluster.nodes.iter().filter(|node| node.up && node.number != to);
        let releases = others.map(|other| (other.number, RequestData::ReleaseIp(ip)));
        // After a release that failed, a take would put the address on a second host.
        for (node, order) in releases.chain([(to, RequestData::TakeoverIp(ip))]) {
            last = client.ask(Pnn(node), &order)?.done(&format!("{address} is not moved"));
            if last.is_err() {
                break;
            }
        }
        if last.is_ok() {
            break;
        }
    }
    client.tell(Pnn::BROADCAST_CONNECTED, &MessageData::DisableIpCheck(Seconds(0)))?;
    last.map(drop)
}
