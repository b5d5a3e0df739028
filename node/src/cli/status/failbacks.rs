//! The notes of `standin status` on failbacks that have not happened yet.

use std::collections::BTreeMap;

use standin_core::cluster::{Status, rounded_up, summarise};

use crate::cli::{nodes, pause};

pub(super) fn notes(status: &Status) -> Vec<String> {
    let mut by_target: BTreeMap<u32, Vec<_>> = BTreeMap::new();
    for one in &status.addresses {
        one.fails_back_to.into_iter().for_each(|node| by_target.entry(node).or_default().push(one.address));
    }
    let mut notes = Vec::new();
    let is_paused = pause::is_paused(status);
    let delayed = if is_paused { &[] } else { status.held_back.as_slice() };
    for one in delayed {
        by_target.remove(&one.node);
        let cause = match &one.checks {
            Some(checks) => format!("has only just passed {checks}"),
            None => "has only just become eligible".to_owned(),
        };
        notes.push(format!(
            "Note: node {} {cause}, and gets no failback for {} (`return-home-after`).",
            nodes::name(status, one.node),
            rounded_up(one.seconds_left)
        ));
    }
    let wait = if is_paused { "waits for `standin resume`" } else { "has not happened yet" };
    for (node, addresses) in by_target {
        let addresses = summarise(addresses.into_iter()).unwrap_or_default();
        notes
            .push(format!("Note: the failback of {addresses} to node {} {wait}.", nodes::name(status, node)));
    }
    notes
}
