//! Listens for the ARP and neighbour discovery of other hosts, which shows that this host's switch port works.
//!
//! `arp` and `ndp` build the packets that `announcements` sends. `duplicate_address` and `holder_search` find other holders
//! of an address, and `proxies` and `responders` tell those from proxy ARP. `beacon_socket` carries beacons, and
//! `router_probe` tests a router.

pub(super) mod address_filter;
pub(crate) mod announcements;
pub(super) mod arp;
pub(crate) mod beacon_socket;
pub(super) mod duplicate_address;
pub(super) mod guests;
pub(super) mod holder_search;
pub(super) mod ndp;
mod proxies;
mod responders;
pub(crate) mod router_probe;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsRawFd as _;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::libc;
use nix::sys::socket::{LinkAddr, recvfrom};
use socket2::Socket;
use standin_core::host::Placed;
use tokio::sync::oneshot;

use self::duplicate_address::{arp_socket, ndp_socket, sender};
use self::guests::Guests;
use super::Net;
use super::addresses::share_network;
use super::kernel_state::KernelState;
use crate::os::thread_pool::spawn_blocking;

const TIMEOUT: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(10);
/// The most packets that are read from a socket between two pauses.
const BATCH: usize = 256;
/// The offset of the target's address in an ARP packet.
const ARP_TARGET: usize = 24;

/// The first interface on which another host sends a packet from or about an address in these networks, within about a second.
pub(crate) async fn listen(net: Net, networks: Vec<Placed>) -> Option<String> {
    let (sender, result) = oneshot::channel();
    if let Ok(listener) = net.look_up(|state| Listener::new(state, &networks)).await {
        drop(spawn_blocking(move || {
            listener
                .run(|interface| _ = sender.send(interface))
                .inspect_err(|error| tracing::debug!(%error, "cannot listen for neighbours"))
        }));
        if let Ok(interface) = result.await {
            return interface;
        }
    }

    // The machine asks again at once.
    tokio::time::sleep(TIMEOUT).await;
    None
}

struct Listener {
    /// By the index of their interface.
    networks: BTreeMap<usize, Vec<Placed>>,
    /// Those of this host, and of the guests that have been heard.
    local_macs: BTreeSet<[u8; 6]>,
    guests: Guests,
}

impl Listener {
    fn new(state: &KernelState, places: &[Placed]) -> Self {
        let mut networks: BTreeMap<usize, Vec<Placed>> = BTreeMap::new();
        for place in places {
            if let Some(link) = state.link(&place.interface) {
                networks.entry(link.index as usize).or_default().push(place.clone());
            }
        }
        let local_macs = state.links.values().filter_map(|link| link.mac).collect();
        Self { networks, local_macs, guests: Guests::new(state) }
    }

    /// Reports the result before it closes its sockets, which is slow.
    fn run(mut self, report: impl FnOnce(Option<String>)) -> io::Result<()> {
        let sockets = [arp_socket()?, ndp_socket()?];
        sockets[1].attach_filter(&address_filter::neighbour_discovery())?;
        report(self.wait(&sockets)?);
        Ok(())
    }

    fn wait(&mut self, sockets: &[Socket]) -> io::Result<Option<String>> {
        let start = Instant::now();
        while start.elapsed() < TIMEOUT {
            sleep(PAUSE);
            for socket in sockets {
                if let Some(interface) = self.read(socket)? {
                    return Ok(Some(interface));
                }
            }
        }
        Ok(None)
    }

    /// The interface of a neighbour's packet, if one has arrived.
    fn read(&mut self, socket: &Socket) -> io::Result<Option<String>> {
        let mut packet = [0; 64];
        for _ in 0..BATCH {
            let Ok((length, Some(from))) = recvfrom::<LinkAddr>(socket.as_raw_fd(), &mut packet) else {
                break;
            };
            let Some(networks) = self.networks.get(&from.ifindex()) else { continue };
            let Some(mac) = from.addr() else { continue };
            // What this host sends passes by too, and so do frames with the tag of a VLAN that it has no interface for.
            let is_for_host = !matches!(from.pkttype(), libc::PACKET_OUTGOING | libc::PACKET_OTHERHOST);
            if !is_for_host || self.local_macs.contains(&mac) || !concerns(networks, &packet[..length]) {
                continue;
            }

            if !self.guests.have(mac)? {
                return Ok(networks.first().map(|place| place.interface.clone()));
            }
            self.local_macs.insert(mac);
        }
        Ok(None)
    }
}

/// Whether a packet is ARP or neighbour discovery, with its sender or its target in one of the networks.
fn concerns(networks: &[Placed], packet: &[u8]) -> bool {
    let by_arp = || {
        let (_, source) = sender(packet)?;
        let target = Ipv4Addr::from(*packet.get(ARP_TARGET..)?.first_chunk::<4>()?);
        Some([source, target].map(IpAddr::from))
    };
    let named = by_arp().or_else(|| Some(ndp::source_and_target(packet)?.map(IpAddr::from)));
    named
        .into_iter()
        .flatten()
        .any(|address| networks.iter().any(|place| share_network(address, place.address, place.prefix)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::arp;
    use super::*;

    const MAC: [u8; 6] = [2, 0, 0, 0, 0, 1];
    const ETHERNET_HEADER: usize = 14;

    fn network(address: &str, prefix: u8) -> [Placed; 1] {
        [Placed { interface: "eth1".into(), address: address.parse().unwrap(), prefix }]
    }

    fn asks(from: &str, target: &str) -> Vec<u8> {
        let frame = match (from.parse().unwrap(), target.parse().unwrap()) {
            (IpAddr::V4(from), IpAddr::V4(target)) => arp::request(MAC, from, target),
            (IpAddr::V6(from), IpAddr::V6(target)) => ndp::solicitation(MAC, from, target),
            _ => unreachable!("both are of one family"),
        };
        frame[ETHERNET_HEADER..].to_vec()
    }

    #[test]
    fn only_a_host_in_the_network_counts() {
        let network = network("192.0.2.10", 24);
        assert!(concerns(&network, &asks("192.0.2.7", "192.0.2.8")));
        assert!(!concerns(&network, &asks("198.51.100.7", "198.51.100.8")));
    }

    #[test]
    fn a_question_for_the_address_counts_from_any_source() {
        assert!(concerns(&network("192.0.2.10", 32), &asks("198.51.100.7", "192.0.2.10")));
        assert!(concerns(&network("2001:db8::10", 64), &asks("fe80::1", "2001:db8::10")));
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::with_cases(64)
        })]

        #[test]
        fn a_truncated_packet_does_not_count(length in 0_usize..64) {
            let packet = asks("fe80::1", "2001:db8::10");
            prop_assert!(!concerns(&network("2001:db8::10", 64), &packet[..length]));
        }
    }
}
