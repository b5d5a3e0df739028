//! Gratuitous ARP: an IPv4 address lives here. And the question whether it lives elsewhere.

use std::net::Ipv4Addr;

/// Bytes of a frame: what Ethernet asks for at least, and the checksum's room.
const FRAME: usize = 64;

const REQUEST: u16 = 1;
const REPLY: u16 = 2;

/// A hardware address that no host has: it is reserved for documentation (RFC 9542).
const NOBODY: [u8; 6] = [0x00, 0x00, 0x5e, 0x00, 0x53, 0x00];
/// The sender of a request to [`NOBODY`], by which its reply is recognised: the dummy address of RFC 7600.
pub(super) const DUMMY: Ipv4Addr = Ipv4Addr::new(192, 0, 0, 8);

/// The broadcast reply that follows a [`request`] for one's own address. Some neighbours heed only one of the two.
pub(in crate::net) fn gratuitous_reply(mac: [u8; 6], address: Ipv4Addr) -> Vec<u8> {
    frame(REPLY, mac, address, mac, address)
}

/// Both frames of an announcement.
#[cfg(test)]
pub(in crate::net) fn frames(mac: [u8; 6], address: Ipv4Addr) -> [Vec<u8>; 2] {
    [request(mac, address, address), gratuitous_reply(mac, address)]
}

/// An ARP probe: asks who has an address without a sender's address, so that no neighbour's table changes
/// (RFC 5227).
pub(in crate::net) fn probe(mac: [u8; 6], address: Ipv4Addr) -> Vec<u8> {
    request(mac, Ipv4Addr::UNSPECIFIED, address)
}

/// A request in a frame that is addressed to no host, so a host that has the address drops it. A cloud's virtual network
/// intercepts ARP, and answers it like any other.
pub(in crate::net) fn request_to_nobody(mac: [u8; 6], address: Ipv4Addr) -> Vec<u8> {
    let mut frame = request(mac, DUMMY, address);
    frame[..NOBODY.len()].copy_from_slice(&NOBODY);
    frame
}

/// Whether an ARP packet, without its Ethernet header, answers a [`request_to_nobody`].
pub(in crate::net) fn is_from_network(packet: &[u8]) -> bool {
    is_reply(packet) && packet.get(24..28) == Some(&DUMMY.octets())
}

/// Whether an ARP packet, without its Ethernet header, answers a [`probe`].
pub(super) fn answers_probe(packet: &[u8]) -> bool {
    is_reply(packet) && packet.get(24..28) == Some(&Ipv4Addr::UNSPECIFIED.octets())
}

/// An ordinary request.
pub(in crate::net) fn request(mac: [u8; 6], from: Ipv4Addr, address: Ipv4Addr) -> Vec<u8> {
    frame(REQUEST, mac, from, [0; 6], address)
}

/// Whether an ARP packet, without its Ethernet header, is a reply.
pub(in crate::net) fn is_reply(packet: &[u8]) -> bool {
    packet.get(6..8) == Some(&REPLY.to_be_bytes())
}

fn frame(operation: u16, mac: [u8; 6], from: Ipv4Addr, target: [u8; 6], address: Ipv4Addr) -> Vec<u8> {
    let mut frame = Vec::with_capacity(FRAME);
    frame.extend([0xff; 6]);
    frame.extend(mac);
    frame.extend([0x08, 0x06]);
    // Ethernet, IPv4, and the lengths of their addresses.
    frame.extend([0, 1, 0x08, 0x00, 6, 4]);
    frame.extend(operation.to_be_bytes());
    frame.extend(mac);
    frame.extend(from.octets());
    frame.extend(target);
    frame.extend(address.octets());
    frame.resize(FRAME, 0);
    frame
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::ctdbd_frames;

    #[test]
    fn gratuitous_arp_matches_ctdbd() {
        let [request, reply] = frames([2, 0, 0, 0, 2, 2], Ipv4Addr::new(10, 88, 0, 103));
        assert_eq!(request, ctdbd_frames::frame("gratuitous ARP request"));
        assert_eq!(reply, ctdbd_frames::frame("gratuitous ARP reply"));
    }
}
