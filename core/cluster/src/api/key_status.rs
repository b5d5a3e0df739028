//! The cluster key, as the status reports it.

use alloc::collections::BTreeMap;
use alloc::string::String;
use core::net::IpAddr;

/// What a node knows of the cluster key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
pub struct KeyStatus {
    /// The path of this node's key file, if it has a key.
    pub file: Option<String>,
    /// Whether nodes without a key are accepted too.
    pub accept_without_key: bool,
    /// The key of each other node that has been heard.
    pub peers: BTreeMap<IpAddr, PeerKey>,
}

/// Which key another node uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
pub enum PeerKey {
    /// The one that this node uses.
    This,
    /// One that this node only accepts.
    Older,
    /// One that this node does not know.
    Other,
    /// None.
    None,
}
