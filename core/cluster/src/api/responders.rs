//! The other devices that answer for a node's addresses: second holders, and proxies.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use super::status::{NodeName, OtherHolder, Warning};

/// What a host has found out about the other devices that answer for its addresses. A device that it is still testing is in
/// neither list.
///
/// Only the status depends on this. Decisions follow [`Fact::OtherHolders`](super::host::Fact::OtherHolders), which has them all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Responders {
    /// The devices that have an address themselves, one for each address.
    pub holders: Vec<OtherHolder>,
    /// The devices that answer for unrelated addresses too.
    pub proxies: Vec<ArpProxy>,
}

/// A device with proxy ARP, or with its counterpart for IPv6.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ArpProxy {
    /// Its hardware address.
    pub mac: String,
    /// The virtual IPs for which it answers, all of one family.
    pub addresses: Vec<IpAddr>,
}

impl Responders {
    /// The warnings about the addresses of `node`. Release 0.8.0 reports only `untested`, which then all count as holders.
    #[must_use]
    pub fn warnings(tested: Option<&Self>, untested: &[OtherHolder], node: NodeName) -> Vec<Warning> {
        let mut warnings = Vec::new();
        for OtherHolder { address, mac } in tested.map_or(untested, |tested| &tested.holders) {
            warnings.push(Warning::OtherHolder { address: *address, mac: mac.clone(), node });
        }

        for ArpProxy { mac, addresses } in tested.iter().flat_map(|tested| &tested.proxies) {
            warnings.push(Warning::ProxyArp { addresses: addresses.clone(), mac: mac.clone(), node });
        }
        warnings
    }
}
