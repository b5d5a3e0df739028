//! Packets between nodes go ahead of other traffic, on this host and in switches that honour DSCP.

use std::net::IpAddr;

use socket2::SockRef;

/// DSCP CS6, "network control" (RFC 4594), in the upper six bits of the header's byte. VRRP and BFD use it too.
const CS6: u32 = 48 << 2;
/// `TC_PRIO_INTERACTIVE`: the first band of `pfifo_fast`, and the highest priority that needs no privilege.
pub(in crate::net) const PRIORITY: u32 = 6;

/// Marks what a socket with this local address sends. If the kernel refuses, it is sent unmarked.
pub(crate) fn prioritise(socket: &SockRef<'_>, local: IpAddr) {
    let marked = if local.is_ipv4() { socket.set_tos_v4(CS6) } else { socket.set_tclass_v6(CS6) };
    // Second, because setting the type of service sets a priority too.
    if let Err(error) = marked.and(socket.set_priority(PRIORITY)) {
        tracing::debug!("packets from {local} have no priority: {error}");
    }
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;

    use super::*;

    #[test]
    fn a_socket_has_both_marks() {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let (local, socket) = (socket.local_addr().unwrap().ip(), SockRef::from(&socket));
        prioritise(&socket, local);
        assert_eq!((socket.tos_v4().unwrap(), socket.priority().unwrap()), (0xc0, 6));
    }
}
