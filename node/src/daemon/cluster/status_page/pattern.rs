//! What a viewer may mean by a search. People paste addresses from URLs, logs and `ip address`, with all that surrounds them there.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::RangeInclusive;

/// One meaning of a search. Its text is in lower case.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Pattern {
    /// One address, or a network.
    Addresses(RangeInclusive<IpAddr>),
    /// The whole name of a group or a node.
    Name(String),
    /// A part of a name, an address or a description.
    Part(String),
}

impl Pattern {
    /// The meanings of a search, the likeliest first.
    pub(super) fn all_of(typed: &str) -> Vec<Self> {
        let text = typed.trim_matches(|sign: char| sign.is_whitespace() || "\"'`,;".contains(sign));
        let text = text.to_lowercase();
        let Location { host, prefix_length } = Location::parse(&text);
        let address = parse_ip(host);

        let mut patterns = Vec::new();
        if let Some(address) = address {
            let network = prefix_length.and_then(|length| network(address, length));
            patterns.push(Self::Addresses(network.unwrap_or(address..=address)));
        }
        patterns.push(Self::Name(text.clone()));
        patterns.push(Self::Name(host.into()));
        if !text.is_empty() {
            patterns.push(Self::Part(text.clone()));
        }

        if text.contains(':') {
            patterns.push(Self::Part(without_leading_zeros(text.trim_start_matches('['))));
        }
        // Some programs print an IPv6 address and its port without brackets.
        if let Some(address) = without_port(host).and_then(parse_ip) {
            patterns.push(Self::Addresses(address..=address));
        }
        // The configuration may have only a host's short name.
        if address.is_none()
            && let Some((short_name, _)) = host.split_once('.')
        {
            patterns.push(Self::Name(short_name.into()));
        }
        patterns
    }
}

/// The one address that a text spells.
pub(super) fn address(typed: &str) -> Option<IpAddr> {
    parse_ip(Location::parse(typed).host)
}

/// The spellings of an address that a [`Pattern::Part`] is compared with.
pub(super) fn spellings(address: IpAddr) -> String {
    match address {
        IpAddr::V4(_) => address.to_string(),
        IpAddr::V6(address) => {
            let groups = address.segments().map(|group| format!("{group:x}"));
            format!("{address} {}", groups.join(":"))
        }
    }
}

/// A name or an address, without a scheme, brackets, a zone, a port or a path.
struct Location<'a> {
    host: &'a str,
    prefix_length: Option<u32>,
}

impl<'a> Location<'a> {
    fn parse(text: &'a str) -> Self {
        let after_scheme = text.split_once("://").map(|(_, rest)| rest);
        let rest = after_scheme.unwrap_or(text);
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let prefix_length = if after_scheme.is_some() { None } else { path.trim().parse().ok() };

        let host = match authority.strip_prefix('[') {
            Some(inside) => inside,
            None => without_port(authority).filter(|host| !host.contains(':')).unwrap_or(authority),
        };
        let host = host.split([']', '%']).next().unwrap_or_default();
        Self { host: host.trim().trim_end_matches('.'), prefix_length }
    }
}

fn without_port(text: &str) -> Option<&str> {
    let (host, port) = text.rsplit_once(':')?;
    port.bytes().all(|byte| byte.is_ascii_digit()).then_some(host)
}

/// Also accepts leading zeros in IPv4, and takes an IPv4-mapped address for the IPv4 address.
fn parse_ip(text: &str) -> Option<IpAddr> {
    if let Ok(address) = text.parse::<Ipv6Addr>() {
        return Some(address.to_canonical());
    }

    let octets: Option<Vec<u8>> = text.split('.').map(|octet| octet.parse().ok()).collect();
    <[u8; 4]>::try_from(octets?).ok().map(IpAddr::from)
}

/// The addresses of the network that begins at `first`; none if that is the address of a host in such a network.
fn network(first: IpAddr, prefix_length: u32) -> Option<RangeInclusive<IpAddr>> {
    let last: IpAddr = match first {
        IpAddr::V4(first) => {
            let hosts = u32::MAX.unbounded_shr(prefix_length);
            (first.to_bits() & hosts == 0).then(|| Ipv4Addr::from_bits(first.to_bits() | hosts))?.into()
        }
        IpAddr::V6(first) => {
            let hosts = u128::MAX.unbounded_shr(prefix_length);
            (first.to_bits() & hosts == 0).then(|| Ipv6Addr::from_bits(first.to_bits() | hosts))?.into()
        }
    };
    Some(first..=last)
}

/// Turns a part of an IPv6 address such as `0db8:0000:` into `db8:0:`.
fn without_leading_zeros(text: &str) -> String {
    let groups = text.split(':').map(|group| match group.trim_start_matches('0') {
        "" if !group.is_empty() => "0",
        digits => digits,
    });
    Vec::from_iter(groups).join(":")
}
