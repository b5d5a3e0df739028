//! What the kernel tells about other processes' Unix sockets in this network namespace; nothing without `unix_diag`.

use netlink_packet_core::NLM_F_DUMP;
use nix::libc::{self, NETLINK_SOCK_DIAG};

use crate::net::netlink::{Message, Netlink, find_attribute};

/// From `linux/sock_diag.h` and `linux/unix_diag.h`: the request, socket states, attributes, and the flags that ask for those.
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const ESTABLISHED: u32 = 1 << 1;
const LISTENING: u32 = 1 << 10;
const NAME: u16 = 0;
const PEER: u16 = 2;
const UID: u16 = 7;
const SHOW: u32 = 0x01 | 0x04 | 0x40;

/// The user who listens on a name. Needs Linux 5.3.
pub(in crate::net) fn listening_user(name: &[u8]) -> Option<u32> {
    find(LISTENING, UID, |_, attributes| find_attribute(attributes, NAME).is_some_and(|it| it == name))
}

/// Whether the other end of the socket with this inode is known to be open.
pub(in crate::net) fn has_peer(inode: u64) -> bool {
    find(ESTABLISHED, PEER, |found, _| u64::from(found) == inode).is_some_and(|peer| peer != 0)
}

/// An attribute of the socket that is chosen by its inode and attributes.
fn find(states: u32, attribute: u16, is_it: impl Fn(u32, &[u8]) -> bool) -> Option<u32> {
    let mut request = [0, states, 0, SHOW, 0, 0].map(u32::to_ne_bytes).concat();
    request[0] = libc::AF_UNIX as u8;
    let read = |message: &Message<'_>| {
        let (header, attributes) = message.body.split_first_chunk::<16>()?;
        let inode = u32::from_ne_bytes(*header[4..].first_chunk()?);
        let value = find_attribute(attributes, attribute).filter(|_| is_it(inode, attributes))?;
        Some(u32::from_ne_bytes(*value.first_chunk()?))
    };
    Netlink::open(NETLINK_SOCK_DIAG).ok()?.list(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, &request, read).ok()?.pop()
}
