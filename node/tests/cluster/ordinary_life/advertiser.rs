//! The router's IPv6 advertisements, from which the hosts' kernels configure an address.

use std::net::{Ipv6Addr, SocketAddrV6};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread;
use std::time::Duration;

use socket2::{Domain, Protocol, Socket, Type};
use standin_testbed::Testbed;

pub(super) const PREFIX: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 1, 0, 0, 0, 0, 0);
const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
const INTERVAL: Duration = Duration::from_millis(500);
/// Long enough for the prefix to outlast the router's reboot.
const PREFIX_SECONDS: u32 = 14;

/// Advertises [`PREFIX`] until it is dropped.
pub(super) struct Advertiser {
    _stop: Sender<()>,
}

impl Advertiser {
    pub(super) fn start(bed: &Testbed, is_default_router: bool) -> Self {
        let open = || {
            let socket = Socket::new(Domain::IPV6, Type::RAW, Some(Protocol::ICMPV6)).unwrap();
            socket.bind_device(Some(b"eth1")).unwrap();
            socket.set_multicast_hops_v6(255).unwrap();
            socket.set_multicast_loop_v6(false).unwrap();
            socket
        };
        let socket = bed.inside_router(open).unwrap();
        let packet = advertisement(if is_default_router { 1_800 } else { 0 });
        let (stop, stopped) = mpsc::channel();
        thread::spawn(move || {
            while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                // This fails while the router reboots.
                let _ = socket.send_to(&packet, &SocketAddrV6::new(ALL_NODES, 0, 0, 0).into());
            }
        });
        Self { _stop: stop }
    }
}

/// RFC 4861, sections 4.2 and 4.6.2. The kernel fills in the checksum.
fn advertisement(router_seconds: u16) -> Vec<u8> {
    let header = [&[134, 0, 0, 0, 64, 0][..], &router_seconds.to_be_bytes(), &[0; 8]];
    let lifetime = PREFIX_SECONDS.to_be_bytes();
    // A prefix of 64 bits, on the link and for autoconfiguration.
    let option = [&[3, 4, 64, 0xc0][..], &lifetime, &lifetime, &[0; 4], &PREFIX.octets()];
    [header.concat(), option.concat()].concat()
}
