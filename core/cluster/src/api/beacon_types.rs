//! Beacons as the host and the status see them.

use alloc::string::String;
use alloc::vec::Vec;

/// The type of the Ethernet frames that carry beacons: IEEE 802's first one for local experiments.
pub const BEACON_ETHER_TYPE: u16 = 0x88b5;
/// What the payload of every beacon begins with. Other programs may use the same type.
pub const BEACON_MAGIC: [u8; 4] = *b"SBCN";
/// The longest payload.
pub const BEACON_BYTES_MAX: usize = 1_200;

/// A frame of the type [`BEACON_ETHER_TYPE`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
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

/// What one probe of a link's gateway has found. A floating address or a node never counts as the default gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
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

/// Whether beacons pass on one interface of this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct BeaconStatus {
    /// Its name.
    pub interface: String,
    /// The numbers of the nodes with which beacons pass in both directions.
    pub reaches: Vec<u32>,
    /// Why the host cannot send beacons there.
    pub problem: Option<String>,
}
