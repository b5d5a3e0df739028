//! Routes and rules that come and go with an address.
//!
//! They carry a number of their own in the kernel, by which a later daemon finds them again: `in_kernel` adds
//! and removes them, and `worker` is the thread that does so. `next_hops`, `gateways` and `local_routes`
//! look at the routes of the host itself.

pub(crate) mod gateways;
mod in_kernel;
pub(crate) mod local_routes;
pub(super) mod next_hops;
pub(crate) mod worker;

use std::net::IpAddr;

use netlink_packet_route::route::{RouteAttribute, RouteMessage, RouteNextHop, RouteProtocol};
use netlink_packet_route::rule::RuleMessage;

pub(crate) use self::in_kernel::{conflicts, remove_all, remove_left_over};

/// What `ip route` shows as `proto 83`: a number that no other program is known to use.
pub(crate) const OWN: RouteProtocol = RouteProtocol::Other(OWN_NUMBER);
const OWN_NUMBER: u8 = 83;

/// A route, but for the numbers of its interfaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// As it was written.
    pub(crate) text: String,
    pub(crate) message: RouteMessage,
    pub(crate) interface: Interface,
    /// Of several ways, each with its interface.
    pub(crate) next_hops: Vec<(RouteNextHop, Interface)>,
    /// Its metric is `$STANDIN_METRIC`.
    pub(crate) follows_serial: bool,
}

/// The two halves of the network with this prefix length that an address is in. None if that is a single address.
pub(crate) fn halves(address: IpAddr, bits: u8) -> Option<[String; 2]> {
    let (number, length) = match address {
        IpAddr::V4(address) => (address.to_bits().into(), 32_u8),
        IpAddr::V6(address) => (address.to_bits(), 128),
    };
    let half: u128 = 1 << length.checked_sub(bits)?.checked_sub(1)?;
    let first = number & !(half | (half - 1));
    Some([first, first | half].map(|number| {
        let network: IpAddr = if address.is_ipv4() {
            (number as u32).to_be_bytes().into()
        } else {
            number.to_be_bytes().into()
        };
        format!("{network}/{}", bits + 1)
    }))
}

impl Route {
    /// Whether it names a gateway.
    pub(crate) fn has_gateway(&self) -> bool {
        !next_hops::next_hops(0, &self.message.attributes).is_empty() || !self.next_hops.is_empty()
    }

    /// The route with this value for `$STANDIN_METRIC`.
    pub(crate) fn with_metric(&self, metric: Option<u32>) -> Self {
        let mut route = self.clone();
        for attribute in &mut route.message.attributes {
            if let (RouteAttribute::Priority(own), Some(metric), true) =
                (attribute, metric, self.follows_serial)
            {
                *own = metric;
            }
        }
        route
    }
}

/// Which interface packets leave by.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Interface {
    /// The kernel finds it by the gateway, or there is none.
    #[default]
    Unsaid,
    /// The interface that the address is on.
    OfAddress,
    Named(String),
}

/// A rule that says which table of routes counts for a packet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// As it was written.
    pub(crate) text: String,
    pub(crate) message: RuleMessage,
}
