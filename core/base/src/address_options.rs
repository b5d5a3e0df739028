//! How the kernel is to keep a public address, so that the address takes nothing from its host.

use core::net::IpAddr;

/// The lifetime of a public address that its daemon has to renew: the fewest seconds there are.
pub const LIFETIME: u32 = 1;

/// What the kernel is told with an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AddressOptions {
    /// Seconds until the kernel takes it off; none: it stays.
    pub lifetime: Option<u32>,
    /// The host connects from it only where it has no other (IPv6: a preferred lifetime of 0).
    pub deprecated: bool,
    /// The kernel looks for other hosts that have it, before it answers (IPv6).
    pub duplicate_detection: bool,
    /// The route to its network ends with it, unless other addresses need that (IPv6).
    pub prefix_route: bool,
    /// Its secondary addresses stay when the kernel takes it off (IPv4: `promote_secondaries`).
    pub keeps_secondaries: bool,
}

impl AddressOptions {
    /// Those of the host's own addresses, as its network service puts them on.
    pub const OWN: Self = Self {
        lifetime: None,
        deprecated: false,
        duplicate_detection: true,
        prefix_route: true,
        keeps_secondaries: false,
    };

    /// Those of a public address on an interface with these `own` addresses of the host's and their network bits. If it
    /// `expires`, the kernel takes it off unless that is renewed in time.
    ///
    /// - Connections of the host's own have to outlive the address, which moves.
    /// - The cluster sees to it that no other host has it; the kernel would look for a second or two.
    /// - The kernel keeps one route for an IPv6 network. It would end with the lifetime, for the host's own address, too.
    /// - The kernel takes a primary IPv4 address's secondaries along, which may be the host's own.
    #[must_use]
    pub fn public(
        address: IpAddr,
        bits: u8,
        expires: bool,
        mut own: impl Iterator<Item = (IpAddr, u8)>,
    ) -> Self {
        let shared = |(other, its_bits)| its_bits == bits && same_ipv6_network(address, other, bits);
        Self {
            lifetime: expires.then_some(LIFETIME),
            deprecated: address.is_ipv6(),
            duplicate_detection: false,
            prefix_route: !expires || !own.any(shared),
            keeps_secondaries: expires && address.is_ipv4(),
        }
    }
}

/// Whether an address is an IPv6 link-local one. On another interface, the same bits are another address.
#[must_use]
pub const fn is_link_local(address: IpAddr) -> bool {
    matches!(address, IpAddr::V6(address) if address.is_unicast_link_local())
}

/// Whether two IPv6 addresses are in one network of so many bits.
#[must_use]
pub fn same_ipv6_network(one: IpAddr, other: IpAddr, bits: u8) -> bool {
    let (IpAddr::V6(one), IpAddr::V6(other)) = (one, other) else { return false };
    (one.to_bits() ^ other.to_bits()).leading_zeros() >= u32::from(bits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_public_address_that_expires_leaves_the_route_to_the_hosts_own() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        for (own, bits, expires, prefix_route) in [
            ("fd00::1", 64, true, false),
            ("fd00::1", 64, false, true),
            ("fd00::1", 128, true, true),
            ("fd00:0:0:1::1", 64, true, true),
            ("10.0.0.1", 64, true, true),
        ] {
            let options = AddressOptions::public(ip("fd00::10"), 64, expires, [(ip(own), bits)].into_iter());
            assert_eq!(options.prefix_route, prefix_route, "{own}/{bits}");
        }
    }
}
