//! The interfaces on which a witness sends and receives beacons.
//!
//! A *witness* is a node that only votes. If it is on the clients' link, it can tell which of two servers is cut off. Its
//! interface there may have another name than theirs, so it also uses the interfaces that have its node addresses.
//!
//! A *node address* is one at which peers reach this node: its endpoint, or one of its `additional_addresses`. In
//! `interfaces.rs`, `request_links` has the host open these interfaces and notes them in `Beacons::requested`. `follow`
//! repeats that whenever `is_witness_missing_link` is true.

use super::{Beacons, Parts};

/// The interfaces that have one of this node's node addresses.
pub(super) fn node_interfaces<'a>(parts: &Parts<'a>) -> impl Iterator<Item = &'a str> {
    let own_address = parts.settings.endpoint.ip();
    let local = parts.local;
    let additional =
        parts.settings.config.additional_addresses.get(&own_address).into_iter().flatten().copied();
    additional.chain([own_address]).filter_map(move |address| local.interface_of(address))
}

impl Beacons {
    /// Whether this node is a witness with a node address on an interface that it has not opened, as when a network comes
    /// up late.
    pub(super) fn is_witness_missing_link(&self, parts: &Parts<'_>) -> bool {
        let config = &parts.settings.config;
        let may_serve_any_address = parts.local.configured_count() > 0;
        let is_requested = |name: &str| self.requested.iter().any(|requested| requested == name);

        // This runs with each input, so the cheap test that rules out most servers comes first.
        !may_serve_any_address
            && config.beacons
            && !node_interfaces(parts).all(is_requested)
            && config.only_votes(parts.settings.endpoint.ip())
    }
}
