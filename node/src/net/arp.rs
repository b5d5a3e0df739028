//! Gratuitous ARP: an IPv4 address lives here. And the question whether it lives elsewhere.

use std::net::Ipv4Addr;

/// Bytes of a frame: what Ethernet asks for at least, and the checksum's room.
const FRAME: usize = 64;

const REQUEST: u16 = 1;
const REPLY: u16 = 2;

/// The broadcast reply that follows a [`request`] for one's own address. Some neighbours heed only one of the two.
pub(super) fn gratuitous_reply(mac: [u8; 6], address: Ipv4Addr) -> Vec<u8> {
    frame(REPLY, mac, address, mac, address)
}

/// Both frames of an announcement.
#[cfg(test)]
pub(super) fn frames(mac: [u8; 6], address: Ipv4Addr) -> [Vec<u8>; 2] {
    [request(mac, address, address), gratuitous_reply(mac, address)]
}

/// An ARP probe: asks who has an address without a sender's address, so that no neighbour's table changes
/// (RFC 5227).
pub(super) fn probe(mac: [u8; 6], address: Ipv4Addr) -> Vec<u8> {
    request(mac, Ipv4Addr::UNSPECIFIED, address)
}

/// An ordinary request.
pub(super) fn request(mac: [u8; 6], from: Ipv4Addr, address: Ipv4Addr) -> Vec<u8> {
    frame(REQUEST, mac, from, [0; 6], address)
}

/// Whether an ARP packet, without its Ethernet header, is a reply.
pub(super) fn is_reply(packet: &[u8]) -> bool {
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
