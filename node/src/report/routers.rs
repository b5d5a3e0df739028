//! What the status says about `watch-router`.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_cluster::{RouterState, Status, summarise};

use super::nodes;
use crate::config::words::joined;

/// A longer list of addresses is shortened.
const LISTED_MAX: usize = 8;

fn with_state(
    status: &Status,
    is_meant: impl Fn(RouterState) -> bool,
) -> impl Iterator<Item = (IpAddr, u32)> {
    let all =
        status.addresses.iter().filter(move |one| one.router.is_some_and(|router| is_meant(router.state)));
    all.filter_map(|one| Some((one.address, one.node?)))
}

/// The addresses that clients in other networks may not reach.
pub(crate) fn unreached(status: &Status) -> Option<String> {
    let is_risk = |state| matches!(state, RouterState::NoRoute | RouterState::RouterSilent);
    summarise(with_state(status, is_risk).map(|(address, _)| address))
}

/// Where the watch is blind. A holder that never had a route looks like a working one whose clients are all on the link, so
/// this changes no verdict.
pub(crate) fn notes(status: &Status) -> Vec<String> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for state in [RouterState::NeverRouted, RouterState::NotSent] {
        for (address, node) in with_state(status, move |other| other == state) {
            groups.entry((node, state)).or_default().push(address);
        }
    }
    let notes = groups.into_iter().map(|((node, state), addresses)| {
        let (node, addresses) = (nodes::name(status, node), summarise(addresses.into_iter()).unwrap_or_default());
        match state == RouterState::NeverRouted {
            true => format!("node {node} has no route from {addresses} to other networks. If that is intended, set `watch-router = false`."),
            false => format!("node {node} cannot send the pings of `watch-router` from {addresses}. Run `standin check --router` there."),
        }
    });
    notes.collect()
}

/// For `--verbose`: a line for the served addresses that share a state.
pub(crate) fn lines(status: &Status) -> Vec<String> {
    let mut by_state = BTreeMap::<_, Vec<_>>::new();
    for one in status.addresses.iter().filter(|one| one.node.is_some() && status.config_file.is_some()) {
        by_state.entry(one.router.map(|router| router.state)).or_default().push(one.address);
    }
    let line = |(state, addresses): (Option<RouterState>, Vec<IpAddr>)| {
        let state = state
            .map_or_else(|| "not watched: the holder has reported nothing yet".into(), |it| it.to_string());
        let addresses = match addresses.len() {
            ..=LISTED_MAX => joined(addresses, ", "),
            _ => summarise(addresses.into_iter()).unwrap_or_default(),
        };
        format!("Route of {addresses}: {state}.")
    };
    by_state.into_iter().map(line).collect()
}
