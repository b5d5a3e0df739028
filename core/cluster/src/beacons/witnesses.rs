//! A witness on the clients' link can tell which of two servers is cut off, whatever its interface is called. So it uses
//! the interfaces that have its node addresses.

use super::{Beacons, Parts};

pub(super) fn node_interfaces<'a>(parts: &Parts<'a>) -> impl Iterator<Item = &'a str> {
    let (own, local) = (parts.settings.endpoint.ip(), parts.local);
    let further = parts.settings.config.additional_addresses.get(&own).into_iter().flatten().copied();
    further.chain([own]).filter_map(move |address| local.interface_of(address))
}

impl Beacons {
    /// Whether this node only votes, and has got a node address on a further interface, as when a network comes up late.
    pub(super) fn misses_link(&self, parts: &Parts<'_>) -> bool {
        let config = &parts.settings.config;
        parts.local.configured_count() == 0
            && config.beacons
            && node_interfaces(parts).any(|name| !self.requested.iter().any(|it| it == name))
            && config.only_votes(parts.settings.endpoint.ip())
    }
}
