//! What `standin.toml` adds to the options of floating addresses. CTDB mode has the defaults.

use std::collections::BTreeSet;
use std::net::IpAddr;

use netlink_packet_route::address::{AddressAttribute, AddressMessage};
use standin_core::address_options::AddressOptions;

use crate::net::netlink::{local, set_options};

/// The metric of a floating IPv4 address's route to its subnet. dhcpcd deletes that route, and with metric 0 the deletion could
/// match its own instead. A higher one would lose to NetworkManager's routes on other interfaces.
const METRIC: u32 = 1;

#[derive(Debug, Default)]
pub(in crate::net) struct AddressSettings {
    metric: Option<u32>,
    /// The IPv6 addresses that are not deprecated.
    preferred: BTreeSet<IpAddr>,
    /// They have changed since the addresses were last checked, so a difference is no other program's doing.
    pub(in crate::net) are_new: bool,
}

impl AddressSettings {
    pub(in crate::net) fn configure(&mut self, preferred: BTreeSet<IpAddr>) {
        self.metric = Some(METRIC);
        self.are_new |= preferred != self.preferred;
        self.preferred = preferred;
    }

    pub(in crate::net) fn options(&self, address: IpAddr, usual: AddressOptions) -> AddressOptions {
        AddressOptions { deprecated: usual.deprecated && !self.preferred.contains(&address), ..usual }
    }

    /// Writes the `usual` options and these settings into a message.
    pub(in crate::net) fn apply(&self, message: &mut AddressMessage, usual: AddressOptions) {
        let options = local(message).map_or(usual, |address| self.options(address, usual));
        set_options(message, options);
        let metric = self.missing_metric(message);
        message.attributes.extend(metric.map(AddressAttribute::RoutePriority));
    }

    /// The metric that an address should get, if it has none. One that a hook has set stays.
    pub(in crate::net) fn missing_metric(&self, message: &AddressMessage) -> Option<u32> {
        let has_one = message.attributes.iter().any(|it| matches!(it, AddressAttribute::RoutePriority(_)));
        if has_one || local(message)?.is_ipv6() { None } else { self.metric }
    }
}
