//! Why a node does not get an address yet, as the status reports it.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

/// A node that has not been eligible for `return-home-after` yet.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct HeldBack {
    /// The node's number.
    pub node: u32,
    /// The addresses that wait, in order; empty if the whole node has only just become eligible.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Vec::is_empty"))]
    pub addresses: Vec<IpAddr>,
    /// The checks that those addresses require, if any.
    pub checks: Option<String>,
    /// When the wait ends.
    pub seconds_left: u32,
}

impl HeldBack {
    /// Whether it keeps an address from a node.
    #[must_use]
    pub fn delays(&self, address: IpAddr, node: u32) -> bool {
        self.node == node && (self.addresses.is_empty() || self.addresses.binary_search(&address).is_ok())
    }
}

/// A check is up on a node, but counts as down there because it has failed together with the holder's.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct SharedFailure {
    /// The check's name.
    pub check: String,
    /// The number of the node that waits.
    pub node: u32,
    /// The number of the node that holds the addresses, or held them last.
    pub holder: u32,
    /// The addresses that wait, in order.
    pub addresses: Vec<IpAddr>,
    /// When the wait ends, unless further runs of the check change that.
    pub seconds_left: u32,
}
