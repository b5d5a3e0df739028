//! The notes of `standin status` on failbacks and other moves that have not happened yet.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_cluster::{Reader, SharedFailure, Status, rounded_up, summarise};

use super::{is_paused, nodes};

pub(crate) fn notes(status: &Status, reader: Reader<'_>) -> Vec<String> {
    let mut by_target: BTreeMap<u32, Vec<_>> = BTreeMap::new();
    for one in &status.addresses {
        one.fails_back_to.into_iter().for_each(|node| by_target.entry(node).or_default().push(one.address));
    }
    let mut notes = Vec::new();
    let is_paused = is_paused(status);
    let delayed = if is_paused { &[] } else { status.held_back.as_slice() };
    // The longest wait first, since a group waits for its last address.
    let mut delayed = Vec::from_iter(delayed);
    delayed.sort_by_key(|one| Reverse(one.seconds_left));
    for one in delayed {
        let group_of = |address: &IpAddr| status.address(*address)?.group.as_ref();
        let groups = BTreeSet::from_iter(one.addresses.iter().filter_map(group_of));
        let waits = |address: &mut IpAddr| {
            one.delays(*address, one.node) || group_of(address).is_some_and(|group| groups.contains(group))
        };
        let node = nodes::name(status, one.node);
        let time = rounded_up(one.seconds_left);
        let Some(due) = by_target.get_mut(&one.node) else {
            let which =
                summarise(one.addresses.iter().copied()).map(|it| format!(" of {it}")).unwrap_or_default();
            notes.push(format!("node {node} gets no failback{which} for {time} (`return-home-after`)."));
            continue;
        };
        if let Some(addresses) = summarise(Vec::from_iter(due.extract_if(.., waits)).into_iter()) {
            notes.push(format!(
                "the failback of {addresses} to node {node} waits for {time} (`return-home-after`)."
            ));
        }
    }
    let wait = if is_paused {
        format!("waits for {}", reader.command("resume"))
    } else {
        "has not happened yet".into()
    };
    for (node, addresses) in by_target {
        let Some(addresses) = summarise(addresses.into_iter()) else { continue };
        notes.push(format!("the failback of {addresses} to node {} {wait}.", nodes::name(status, node)));
    }
    notes.extend(status.shared_failures.iter().map(|one| shared_failure(status, one)));
    notes
}

fn shared_failure(status: &Status, one: &SharedFailure) -> String {
    format!(
        "node {} does not get {} for up to {}: check {} has failed there together with node {}, so it may be no better.",
        nodes::name(status, one.node),
        summarise(one.addresses.iter().copied()).unwrap_or_default(),
        rounded_up(one.seconds_left),
        one.check,
        nodes::name(status, one.holder)
    )
}
