//! Which nodes may be sent passwords, and what a node without data takes over from them.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use super::config::Config;

/// How a node without data queries the nodes with data.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct DataNodes {
    /// Where the nodes are that may be sent passwords (`data-nodes`).
    pub trusted: Vec<AddressRange>,
    /// The user that this node logs in as there, with its `requirepass` (`data-node-user`).
    pub user: Box<str>,
    /// Whether their node timeout replaces the configured one.
    pub adopts_timeout: bool,
}

impl Default for DataNodes {
    fn default() -> Self {
        Self { trusted: Vec::new(), user: "default".into(), adopts_timeout: false }
    }
}

impl DataNodes {
    /// Whether the configuration vouches for the member with this client address. Without a list it does so only if
    /// other hosts cannot join: the bus demands a certificate, or listens on a loopback address.
    pub(super) fn trusts(&self, config: &Config, address: SocketAddr) -> bool {
        if self.trusted.is_empty() {
            return config.is_tls_cluster() || config.listen.is_loopback() && address.ip().is_loopback();
        }
        self.trusted.iter().any(|range| range.contains(address))
    }
}

/// An IP address, an address with a port, or a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct AddressRange {
    ip: IpAddr,
    /// Trailing bits of an address that are not compared.
    host_bits: u32,
    port: Option<u16>,
}

impl AddressRange {
    /// Parses `10.0.0.1`, `10.0.0.1:6379`, `[fd00::1]:6379` or `10.0.0.0/24`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        if let Ok(address) = text.parse::<SocketAddr>() {
            return Some(Self { ip: address.ip(), host_bits: 0, port: Some(address.port()) });
        }
        let (ip, prefix) = text.split_once('/').map_or((text, None), |(ip, prefix)| (ip, Some(prefix)));
        let ip: IpAddr = ip.parse().ok()?;
        let width: u32 = if ip.is_ipv4() { 32 } else { 128 };
        let host_bits = prefix.map_or(Some(0), |prefix| width.checked_sub(prefix.parse().ok()?))?;
        Some(Self { ip, host_bits, port: None })
    }

    fn contains(&self, address: SocketAddr) -> bool {
        let differing = match (self.ip, address.ip().to_canonical()) {
            (IpAddr::V4(one), IpAddr::V4(other)) => u128::from(one.to_bits() ^ other.to_bits()),
            (IpAddr::V6(one), IpAddr::V6(other)) => one.to_bits() ^ other.to_bits(),
            (IpAddr::V4(_), IpAddr::V6(_)) | (IpAddr::V6(_), IpAddr::V4(_)) => return false,
        };
        differing.unbounded_shr(self.host_bits) == 0 && self.port.is_none_or(|port| port == address.port())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use standin_test_codecs::few;

    use super::*;

    #[test]
    fn ranges_contain_their_addresses_only() {
        for (range, inside, outside) in [
            ("10.0.0.1", "10.0.0.1:1", "10.0.0.2:1"),
            ("10.0.0.1:6379", "10.0.0.1:6379", "10.0.0.1:6380"),
            ("10.0.0.0/23", "10.0.1.255:1", "10.0.2.0:1"),
            ("0.0.0.0/0", "[::ffff:10.0.0.1]:1", "[fd00::1]:1"),
            ("::/0", "[fd00::1]:1", "10.0.0.1:1"),
            ("fd00::/64", "[fd00::9]:1", "[fd00:0:0:1::9]:1"),
        ] {
            let parsed = AddressRange::parse(range).unwrap();
            let found = [inside, outside].map(|address| parsed.contains(address.parse().unwrap()));
            assert_eq!(found, [true, false], "{range}");
        }
        for wrong in ["", "redis.example.org", "10.0.0.0/33", "10.0.0.0/", "10.0.0.0/8:6379", "::/129"] {
            assert_eq!(AddressRange::parse(wrong), None, "{wrong}");
        }
    }

    proptest! {
        #![proptest_config(few())]

        #[test]
        fn a_network_contains_its_own_address(ip: [u8; 4], prefix in 0_u32..40) {
            let ip = IpAddr::from(ip);
            let range = AddressRange::parse(&alloc::format!("{ip}/{prefix}"));
            prop_assert_eq!(range.is_some_and(|range| range.contains((ip, 1).into())), prefix <= 32);
        }
    }
}
