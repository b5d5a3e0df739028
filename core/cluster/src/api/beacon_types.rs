//! Beacons as the host and the status see them.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::private::Private;

/// The type of the Ethernet frames that carry beacons: IEEE 802's first one for local experiments.
pub const BEACON_ETHER_TYPE: u16 = 0x88b5;
/// What the payload of every beacon begins with. Other programs may use the same type.
pub const BEACON_MAGIC: [u8; 4] = *b"SBCN";
/// The longest payload.
pub const BEACON_BYTES_MAX: usize = 1_200;

/// A frame of the type [`BEACON_ETHER_TYPE`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Beacon {
    /// The interface on which it is sent or was received.
    pub interface: String,
    /// The hardware address of the other end: its sender or its receiver. None sends it to all.
    pub mac: Option<[u8; 6]>,
    /// What follows the Ethernet header.
    pub payload: Vec<u8>,
}

impl Beacon {
    /// A frame on `interface`, from or to `mac`.
    #[must_use]
    pub const fn new(interface: String, mac: Option<[u8; 6]>, payload: Vec<u8>) -> Self {
        Self { interface, mac, payload }
    }
}

/// Whether the beacons of a pair's other node have ever arrived on an interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Passage {
    /// At least one has.
    Passed,
    /// None has, although both nodes had a link and exchanged heartbeats for five seconds.
    Never,
}

/// What a node of a pair remembers of its partner's beacons, also across a reboot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct BeaconRecord {
    /// The partner's node address; none outside a pair.
    pub partner: Option<IpAddr>,
    /// The interfaces that have a verdict.
    pub interfaces: BTreeMap<String, Passage>,
}

/// What one probe of a link's gateway has found. A floating address or a node never counts as the default gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum GatewayProbe {
    /// The default gateway has answered a request from the host's own address, and is no guest of this host.
    Reached,
    /// The default gateway has not answered.
    Silent,
    /// Some next hop has answered, but that says nothing about other hosts.
    OtherReached,
    /// The link has no default gateway, and another next hop has not answered.
    OtherSilent,
    /// Nothing was sent: the link has no next hop, and the host no default route.
    NoDefaultRoute,
    /// Nothing was sent, for any other reason.
    Absent,
}

/// The host's own addresses and next hops on one interface, and its default routes on any. All routing tables count.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
pub struct LinkRoutes {
    /// The usable addresses with their prefix lengths, link-local ones included and floating ones not.
    pub addresses: BTreeMap<IpAddr, u8>,
    /// Those of IPv6 that have come from a router or a DHCP server, and expire.
    pub autoconfigured: BTreeSet<IpAddr>,
    /// The next hops of all routes.
    pub next_hops: BTreeSet<IpAddr>,
    /// Those of default routes. Here and below, the routes that the daemon has installed do not count.
    pub default_gateways: BTreeSet<IpAddr>,
    /// Whether the host has a default route of IPv4.
    pub has_ipv4_default_route: bool,
    /// The same for IPv6.
    pub has_ipv6_default_route: bool,
}

/// Whether beacons pass on one interface of this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct BeaconStatus {
    /// Its name.
    pub interface: String,
    /// The numbers of the nodes with which beacons pass in both directions.
    pub reaches: Vec<u32>,
    /// Why the host cannot send beacons there.
    pub problem: Option<Private>,
}
