//! Neighbour discovery: the advertisement that an IPv6 address is here, and the question whether it is elsewhere too.

use std::fs;
use std::net::Ipv6Addr;

use crate::net::checksum::checksum;

const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
pub(in crate::net) const ICMPV6: u8 = 58;
pub(in crate::net) const SOLICITATION: u8 = 135;
pub(in crate::net) const ADVERTISEMENT: u8 = 136;
const MESSAGE_BYTES: u8 = 32;
/// No neighbour believes what a router has passed on.
const HOP_LIMIT: u8 = 255;

/// Without this flag, neighbours delete their routes through the address (RFC 4861, 7.2.5).
const ROUTER: u8 = 0x80;
/// What the neighbours have cached is to be overridden.
const OVERRIDE: u8 = 0x20;

/// The options that carry a link-layer address.
const SOURCE_MAC: u8 = 1;
const TARGET_MAC: u8 = 2;

/// Whether the kernel sets the router flag in its own advertisements on an interface.
pub(in crate::net) fn is_router(interface: &str) -> bool {
    let value = fs::read(format!("/proc/sys/net/ipv6/conf/{interface}/forwarding"));
    value.is_ok_and(|value| value.trim_ascii() != b"0")
}

/// An unsolicited advertisement to all nodes of the link.
pub(in crate::net) fn advertisement(mac: [u8; 6], address: Ipv6Addr, is_router: bool) -> Vec<u8> {
    let flags = if is_router { ROUTER | OVERRIDE } else { OVERRIDE };
    frame(mac, (address, ALL_NODES), [ADVERTISEMENT, flags, TARGET_MAC], address)
}

/// Asks who has an address. The source is the link-local address that follows from `mac`: the answer to an unspecified
/// source would go to all nodes, and draw the clients to the other device.
pub(in crate::net) fn probe(mac: [u8; 6], address: Ipv6Addr) -> Vec<u8> {
    let [a, b, c, d, e, f] = mac;
    let from = Ipv6Addr::from([0xfe, 0x80, 0, 0, 0, 0, 0, 0, a ^ 2, b, c, 0xff, 0xfe, d, e, f]);
    solicitation(mac, from, address)
}

/// An ordinary neighbour solicitation.
pub(in crate::net) fn solicitation(mac: [u8; 6], from: Ipv6Addr, address: Ipv6Addr) -> Vec<u8> {
    let solicited = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 1, 0xff00, 0).to_bits() | address.to_bits() & 0xff_ffff;
    frame(mac, (from, solicited.into()), [SOLICITATION, 0, SOURCE_MAC], address)
}

/// The address that an IPv6 packet advertises, if it is a neighbour advertisement.
pub(in crate::net) fn advertised(packet: &[u8]) -> Option<Ipv6Addr> {
    let (header, message) = packet.split_first_chunk::<40>()?;
    let is_advertisement = header[6..8] == [ICMPV6, HOP_LIMIT] && message.starts_with(&[ADVERTISEMENT, 0]);
    is_advertisement.then_some(Ipv6Addr::from(*message.get(8..)?.first_chunk::<16>()?))
}

/// Whether an IPv6 packet with a neighbour advertisement overrides caches. A proxy's answer must not (RFC 4861, 7.2.8).
pub(super) fn overrides(packet: &[u8]) -> bool {
    packet.get(44).is_some_and(|flags| flags & OVERRIDE != 0)
}

/// The source and the target of an IPv6 packet, if it is a neighbour solicitation or advertisement.
pub(in crate::net) fn source_and_target(packet: &[u8]) -> Option<[Ipv6Addr; 2]> {
    let (header, message) = packet.split_first_chunk::<40>()?;
    if header[6..8] != [ICMPV6, HOP_LIMIT] || !matches!(message, [SOLICITATION | ADVERTISEMENT, 0, ..]) {
        return None;
    }
    Some([*header[8..].first_chunk::<16>()?, *message.get(8..)?.first_chunk::<16>()?].map(Ipv6Addr::from))
}

/// A message about `target` to a multicast address, with `mac` in an option.
fn frame(
    mac: [u8; 6],
    (from, to): (Ipv6Addr, Ipv6Addr),
    [kind, flags, option]: [u8; 3],
    target: Ipv6Addr,
) -> Vec<u8> {
    let mut message = vec![kind, 0, 0, 0, flags, 0, 0, 0];
    message.extend(target.octets());
    // Its length is in units of 8 bytes.
    message.extend([option, 1]);
    message.extend(mac);
    let pseudo = [0, 0, 0, MESSAGE_BYTES, 0, 0, 0, ICMPV6];
    let sum = checksum(&[&from.octets(), &to.octets(), &pseudo, &message]);
    message[2..4].copy_from_slice(&sum.to_be_bytes());

    let mut frame = vec![0x33, 0x33];
    frame.extend(&to.octets()[12..]);
    frame.extend(mac);
    frame.extend([0x86, 0xdd]);
    frame.extend([0x60, 0, 0, 0, 0, MESSAGE_BYTES, ICMPV6, HOP_LIMIT]);
    frame.extend(from.octets());
    frame.extend(to.octets());
    frame.extend(message);
    frame
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::ctdbd_frames;

    #[test]
    fn neighbour_advertisement_matches_ctdbd() {
        let frame = advertisement([2, 0, 0, 0, 2, 0], "fd00:88::105".parse().unwrap(), false);
        assert_eq!(frame, ctdbd_frames::frame("unsolicited neighbour advertisement"));
    }

    #[test]
    fn only_a_whole_advertisement_names_an_address() {
        let (mac, address) = ([2, 0, 0, 0, 2, 0], "fe80::1".parse().unwrap());
        let packet = &advertisement(mac, address, true)[14..];
        for length in 0..=packet.len() {
            assert_eq!(advertised(&packet[..length]), (length >= 64).then_some(address));
        }
        assert_eq!(advertised(&probe(mac, address)[14..]), None);
    }
}
