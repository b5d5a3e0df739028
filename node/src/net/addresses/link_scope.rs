//! Names a link-local address on one interface with a single `IpAddr`, so that the guard, the packet fence and the
//! renewal of lifetimes can tell it from the same address on another interface.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_core::address_options::is_link_local;

/// Replaces the first byte. The result is a multicast address, which no floating address is.
pub(in crate::net) const MARK: u8 = 0xff;
/// Where the interface's index is mixed in, in the machine's byte order. These four bytes are normally zero.
pub(in crate::net) const INDEX_AT: usize = 4;

/// The name of a link-local address on the interface with this index. The packet fence computes it too.
pub(in crate::net) fn scoped(address: IpAddr, index: u32) -> IpAddr {
    let IpAddr::V6(address) = address else { return address };
    let mut bytes = address.octets();
    bytes[0] = MARK;
    bytes[INDEX_AT..].iter_mut().zip(index.to_ne_bytes()).for_each(|(byte, index)| *byte ^= index);
    bytes.into()
}

/// In a set of addresses, this name exempts the interface with this index, which is in another VRF.
pub(crate) fn exemption(index: u32) -> IpAddr {
    scoped([0; 16].into(), index)
}

/// Whether `all` names an address on this interface, or on every interface.
pub(in crate::net) fn is_among(all: &BTreeSet<IpAddr>, index: u32, address: IpAddr) -> bool {
    all.contains(&address) && !all.contains(&exemption(index))
        || is_link_local(address) && all.contains(&scoped(address, index))
}

/// The interfaces that each link-local floating address belongs to, by index.
#[derive(Debug, Default)]
pub(crate) struct LinkScopes(pub(crate) BTreeMap<IpAddr, Vec<u32>>);

impl LinkScopes {
    /// These addresses, with each link-local one replaced by its names on its interfaces.
    pub(crate) fn apply<T: FromIterator<IpAddr>>(&self, all: impl Iterator<Item = IpAddr>) -> T {
        let mut names = Vec::new();
        for address in all {
            match self.0.get(&address) {
                Some(indices) => names.extend(indices.iter().map(|index| scoped(address, *index))),
                None => names.push(address),
            }
        }
        names.into_iter().collect()
    }
}
