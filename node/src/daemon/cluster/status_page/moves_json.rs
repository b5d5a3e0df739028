//! The parts of `/page.json` that list events: the recent moves, and the history of one address.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Not;

use serde::Serialize;
use serde_json::Value;
use standin_cluster::{Account, AccountEvent, CauseNode, EventDowntime, Status};

use super::address_list::{AddressList, LISTED};
use super::downtime::Figure;
use super::history_json::{host, millis};
use super::search::Found;
use super::timeline::{is_first_placement, shown_downtime};
use super::view::View;
use super::{rows, viewer};

/// The overview lists so many moves.
pub(super) const RECENT: usize = 20;

/// A history has up to 1,000 of these, so what is usual is left out.
#[derive(Debug, Serialize)]
pub(super) struct Move {
    time: i64,
    addresses: AddressList,
    from: Option<Value>,
    to: Option<Value>,
    why: String,
    /// None for a first placement.
    downtime: Option<Figure>,
    /// Whose downtime that is, if the addresses may differ in it.
    #[serde(skip_serializing_if = "Option::is_none")]
    downtime_of: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unobserved: Option<[i64; 2]>,
    #[serde(skip_serializing_if = "Not::not")]
    is_found: bool,
    #[serde(skip_serializing_if = "Not::not")]
    is_unserved: bool,
    #[serde(skip_serializing_if = "Not::not")]
    is_local: bool,
}

/// Whose times and downtime an event has.
#[derive(Clone, Copy)]
enum Times {
    /// The earliest time and the longest downtime among all its addresses.
    Joint,
    Of(IpAddr),
}

/// The latest moves of the found addresses, or else from or to the found nodes, or all without a search. The newest
/// comes first.
pub(super) fn recent(status: &Status, account: &Account, found: Option<&Found>, view: &View) -> Vec<Move> {
    let nothing = BTreeSet::new();
    let wanted = found.map_or(&nothing, |found| &found.addresses);

    // The addresses of a class have the same events.
    let mut examples = BTreeMap::new();
    for address in wanted {
        if let Some(class) = account.class_of(*address) {
            examples.entry(class).or_insert(*address);
        }
    }

    if let Some((_, &address)) = examples.first_key_value()
        && examples.len() == 1
    {
        let events = account.events_of(address).rev().filter(|event| !is_first_placement(event));
        let moves = events.map(|event| Move::new(status, event, wanted, Times::Of(address), view));
        return moves.take(RECENT).collect();
    }

    let is_wanted = |event: &&AccountEvent| {
        found.is_none_or(|found| {
            [event.from, event.to].iter().flatten().any(|node| found.means_addresses_of(*node))
                || examples.values().any(|address| event.addresses.contains(*address))
        })
    };
    let events = account.events().iter().rev().filter(|event| !is_first_placement(event)).filter(is_wanted);
    events.take(RECENT).map(|event| Move::new(status, event, wanted, Times::Joint, view)).collect()
}

/// All events of an address, the newest first.
pub(super) fn history(status: &Status, account: &Account, address: IpAddr, view: &View) -> Vec<Move> {
    let wanted = BTreeSet::from([address]);
    let events = account.events_of(address).rev();
    let moves = events.map(|event| Move::new(status, event, &wanted, Times::Of(address), view));
    moves.map(|one_move| Move { downtime_of: None, ..one_move }).collect()
}

impl Move {
    /// It names the `wanted` addresses first.
    fn new(
        status: &Status,
        event: &AccountEvent,
        wanted: &BTreeSet<IpAddr>,
        times: Times,
        view: &View,
    ) -> Self {
        let count = event.addresses.len();
        let downtime_of = (count > 1).then(|| match times {
            Times::Joint => format!("the longest of {count}"),
            Times::Of(address) => format!("of {address}"),
        });

        // Nothing ends the outage of an address that has been removed from the configuration.
        let is_unserved = event.downtime == EventDowntime::Ongoing;
        let is_removed = is_unserved
            && !status.addresses.iter().any(|known| match times {
                Times::Joint => event.addresses.contains(known.address),
                Times::Of(address) => known.address == address,
            });
        let downtime = if is_removed { Figure::Unknown } else { shown_downtime(event, status).into() };

        Self {
            time: millis(event.began),
            addresses: addresses(event, wanted, view),
            from: event.from.map(|from| host(status, from)),
            to: event.to.map(|to| host(status, to)),
            why: cause(status, event),
            downtime: (!is_first_placement(event)).then_some(downtime),
            downtime_of,
            unobserved: event.unobserved.as_ref().map(|time| [millis(time.start), millis(time.end)]),
            is_found: event.is_found,
            is_unserved,
            is_local: event.is_local,
        }
    }
}

fn addresses(event: &AccountEvent, wanted: &BTreeSet<IpAddr>, view: &View) -> AddressList {
    let all = &event.addresses;
    let mut listed: Vec<IpAddr> =
        wanted.iter().copied().filter(|address| all.contains(*address)).take(LISTED).collect();
    if listed.is_empty() {
        listed.extend(all.iter().take(LISTED));
    }

    let first = listed.first().map(IpAddr::to_string).unwrap_or_default();
    let key = format!("{}-{first}", millis(event.began));
    AddressList::new(listed, all.iter(), all.len(), key, view)
}

fn cause(status: &Status, event: &AccountEvent) -> String {
    let name_node = |node: &CauseNode| match node {
        CauseNode::Host { name: Some(name), .. } => name.clone(),
        CauseNode::Host { address, name: None } => name(status, *address),
        CauseNode::Unlisted { .. } => node.to_string(),
    };
    event.cause.withheld().describe_naming(viewer(), &name_node, &name(status, event.author))
}

fn name(status: &Status, host: IpAddr) -> String {
    let node = status.nodes.iter().find(|node| node.address == host);
    node.map_or_else(|| host.to_string(), |node| rows::name(status, node.number))
}
