//! Duplicate address detection: finds other hosts that answer ARP or neighbour discovery for an address of this node.
//!
//! These are the sockets, their filters and the timer. [`Defence`] decides what is sent and what is reported.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsRawFd;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{LinkAddr, recvfrom};
use serde::{Deserialize, Serialize};
use socket2::{Domain, Protocol, Socket, Type};
use standin_base::defence::{self, Defence, Lease, Packet};
use standin_cluster::Responders;
use standin_core::host::Placed;
use standin_core::time;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::Notify;

use super::address_filter::Field;
use super::responders::Claimants;
use super::{arp, ndp};
use crate::clock::Clock;
use crate::os::mutex::lock;

/// A host that has an address answers a probe within this time.
pub(in crate::net) const PROBE_TIMEOUT: Duration = Duration::from_micros(defence::PROBE_TIMEOUT.as_micros());

/// A filter is built only for addresses that have not changed for so long, so that a failover does not wait for it.
const FILTER_AFTER: Duration = Duration::from_millis(500);
/// Packets looked at before others have their turn.
const BATCH: usize = 64;

/// Bytes of an ARP packet for IPv4 over Ethernet, and how it begins.
const PACKET: usize = 28;
const KIND: [u8; 6] = [0, 1, 0x08, 0x00, 6, 4];

/// Another device that answers for an address of this host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OtherHolder {
    /// The address.
    pub address: IpAddr,
    /// The device's hardware address.
    pub mac: String,
}

/// The addresses that are ours, and their defence.
#[derive(Debug)]
pub(in crate::net) struct Held {
    pub(in crate::net) defence: Mutex<Defence>,
    /// The clock of the defence. It is the machine's, if that has leases.
    clock: Mutex<Clock>,
    /// The defence's deadline may have come forward.
    has_work: Notify,
    /// When the addresses last changed, and the sockets that have been filtered since.
    filters: Mutex<(Option<Instant>, Vec<Filtered>)>,
    /// Who claims the addresses, and the last report that was made of it. The defence reads neither.
    pub(super) claimants: Mutex<Claimants>,
    pub(super) responders: Mutex<Arc<Responders>>,
    /// `claimants` has a new claim.
    pub(super) has_claim: Notify,
}

type Filtered = (Field, Arc<Socket>);

impl Default for Held {
    fn default() -> Self {
        Self {
            defence: Mutex::default(),
            clock: Mutex::new(Clock::start_steady()),
            has_work: Notify::new(),
            filters: Mutex::default(),
            claimants: Mutex::default(),
            responders: Mutex::default(),
            has_claim: Notify::new(),
        }
    }
}

impl Held {
    pub(super) fn now(&self) -> time::Instant {
        lock(&self.clock).now()
    }

    /// Limits a socket to the held addresses until they change, unless that is done already, or it is too early.
    fn filter(&self, field: Field, socket: &Arc<Socket>) {
        let (defence, mut filters) = (lock(&self.defence), lock(&self.filters));
        let (changed, filtered) = &mut *filters;
        if changed.is_none_or(|at| at.elapsed() >= FILTER_AFTER)
            && filtered.iter().all(|(done, _)| *done != field)
        {
            field.pass_only(socket, defence.held().keys());
            filtered.push((field, Arc::clone(socket)));
        }
    }

    /// Replaces them; returns those that are new on their interface.
    pub(in crate::net) fn set<'p>(&self, all: &'p [Placed]) -> Vec<&'p Placed> {
        let mut defence = lock(&self.defence);
        let before = defence.held().len();
        let new = defence.hold(all);
        if !new.is_empty() || defence.held().len() != before {
            let (_, filtered) =
                std::mem::replace(&mut *lock(&self.filters), (Some(Instant::now()), Vec::new()));
            filtered.iter().for_each(|(field, socket)| field.pass_all(socket));
            lock(&self.claimants).retain(|address| defence.held().contains_key(address));
        }
        new
    }

    /// The first call must precede the first address, and all must have the same clock.
    pub(in crate::net) fn set_lease(&self, clock: Clock, lease: Lease) {
        *lock(&self.clock) = clock;
        self.update(|defence, now| defence.set_lease(now, lease));
    }

    /// Gives the defence an input.
    fn update<T>(&self, input: impl FnOnce(&mut Defence, time::Instant) -> T) -> T {
        let mut defence = lock(&self.defence);
        let before = defence.next_deadline();
        let result = input(&mut defence, self.now());
        if defence.next_deadline() != before {
            self.has_work.notify_one();
        }
        result
    }

    /// Waits for the next packet that the defence wants sent. For one caller only.
    pub(in crate::net) async fn next_packet(&self) -> Packet {
        loop {
            let now = self.now();
            if let Some(packet) = lock(&self.defence).poll(now) {
                return packet;
            }
            let deadline = lock(&self.defence).next_deadline();
            let left = deadline.map_or(Duration::MAX, |at| Duration::from_micros(at.since(now).as_micros()));
            let _ = tokio::time::timeout(left, self.has_work.notified()).await;
        }
    }

    /// The devices that answer for addresses of ours now.
    pub(in crate::net) fn others(&self) -> Vec<OtherHolder> {
        let holder = |(address, mac)| OtherHolder { address, mac: shown(mac) };
        lock(&self.defence).other_holders(self.now()).map(holder).collect()
    }
}

/// A packet whose sender says that it has an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::net) struct Claim {
    pub(in crate::net) mac: [u8; 6],
    pub(in crate::net) address: IpAddr,
    /// The interface it came in by.
    pub(in crate::net) index: usize,
    /// Whether the neighbours have heard it too.
    to_all: bool,
    /// Whether the sender has shown by this packet that it is the network itself, and no host.
    pub(in crate::net) is_from_network: bool,
    pub(super) evidence: Evidence,
}

/// How strongly a claim suggests that its sender has the address itself, from the weakest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Evidence {
    /// It has answered an ordinary ARP request, or an announcement. Every proxy does that.
    Reply,
    /// It has answered a probe. Some proxies do that, but for IPv4 not Linux.
    ProbeReply,
    /// It has sent an ARP request from the address, or an advertisement that overrides caches. No proxy does that.
    Use,
}

/// A neighbour. It may be a proxy on one link, or for one family, and not for another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Device {
    pub(super) mac: [u8; 6],
    /// The interface on which it is heard.
    pub(super) index: usize,
    is_ipv6: bool,
}

impl Claim {
    pub(super) const fn device(&self) -> Device {
        Device { mac: self.mac, index: self.index, is_ipv6: self.address.is_ipv6() }
    }

    /// A claim by the device with this number to an address in 192.0.2.0/24.
    #[cfg(test)]
    pub(super) const fn sample(device: u8, host: u8, evidence: Evidence) -> Self {
        let address = IpAddr::V4(Ipv4Addr::new(192, 0, 2, host));
        Self {
            mac: [2, 0, 0, 0, 0, device],
            address,
            index: 1,
            to_all: false,
            is_from_network: false,
            evidence,
        }
    }
}

/// A socket that receives the ARP packets of all interfaces, and does not block.
pub(in crate::net) fn arp_socket() -> io::Result<Socket> {
    let arp = u16::try_from(libc::ETH_P_ARP).expect("a small constant").to_be();
    let socket = Socket::new(Domain::PACKET, Type::DGRAM, Some(Protocol::from(i32::from(arp))))?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// The same for neighbour advertisements.
pub(in crate::net) fn ndp_socket() -> io::Result<Socket> {
    let ipv6 = u16::try_from(libc::ETH_P_IPV6).expect("a small constant").to_be();
    let socket = Socket::new(Domain::PACKET, Type::DGRAM, Some(Protocol::from(i32::from(ipv6))))?;
    // All other IPv6 packets stay in the kernel.
    socket.attach_filter(&Field::Advertised.any())?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// Receives ARP packets or neighbour advertisements from all interfaces. The first one after a change has it attach a filter.
#[derive(Debug)]
pub(in crate::net) struct Listener(AsyncFd<Arc<Socket>>, Field);

impl Listener {
    pub(in crate::net) fn open(ipv6: bool) -> io::Result<Self> {
        let (socket, field) =
            if ipv6 { (ndp_socket()?, Field::Advertised) } else { (arp_socket()?, Field::ArpSender) };
        // SAFETY: the socket owns its descriptor, gives out no other, and is closed only when
        // its last owner, of which `AsyncFd` is one, is dropped.
        Ok(Self(unsafe { AsyncFd::register_with_interest(Arc::new(socket), Interest::READABLE)? }, field))
    }

    /// Follows for ever. `contested` says which of an address's interfaces a claim concerns: none if it is this host's
    /// own, or about another link.
    pub(in crate::net) async fn follow<F: Future<Output = Option<String>>>(
        self,
        held: &Held,
        contested: impl Fn(Claim, Vec<String>) -> F,
    ) {
        loop {
            let Ok(mut ready) = self.0.readable().await else { return };
            held.filter(self.1, self.0.get_ref());
            for _ in 0..BATCH {
                let mut packet = [0; 64];
                match recvfrom::<LinkAddr>(self.0.get_ref().as_raw_fd(), &mut packet) {
                    Ok((length, from)) => {
                        let Some(claim) = from.and_then(|from| claim(&packet[..length], &from)) else {
                            continue;
                        };
                        let Claim { address, mac, to_all, .. } = claim;
                        let Some(interfaces) = lock(&held.defence).held().get(&address).cloned() else {
                            continue;
                        };
                        let Some(interface) = contested(claim, interfaces).await else { continue };
                        lock(&held.claimants).note(held.now(), &claim);
                        if claim.is_from_network {
                            lock(&held.defence).network_answered(address, mac);
                            continue;
                        }
                        let heard = defence::Claim { address, interface, mac, to_all };
                        if held.update(|defence, now| defence.claimed(now, heard)) {
                            warn(claim);
                        }
                        held.has_claim.notify_one();
                    }
                    Err(Errno::EINTR) => {}
                    Err(_) => {
                        ready.clear_ready();
                        break;
                    }
                }
            }
            tokio::task::yield_now().await;
        }
    }
}

pub(in crate::net) fn claim(packet: &[u8], from: &LinkAddr) -> Option<Claim> {
    // What this host sends passes by too, and so do frames with the tag of a VLAN that it has no interface for.
    if matches!(from.pkttype(), libc::PACKET_OUTGOING | libc::PACKET_OTHERHOST) {
        return None;
    }
    let (mac, address): (_, IpAddr) = match sender(packet) {
        Some((mac, address)) => (mac, address.into()),
        None => (from.addr()?, ndp::advertised(packet)?.into()),
    };
    let to_all = matches!(from.pkttype(), libc::PACKET_BROADCAST | libc::PACKET_MULTICAST);
    let is_from_network = address.is_ipv4() && arp::is_from_network(packet);
    let evidence = match address {
        IpAddr::V4(_) if arp::answers_probe(packet) => Evidence::ProbeReply,
        IpAddr::V4(_) if arp::is_reply(packet) => Evidence::Reply,
        IpAddr::V6(_) if !ndp::overrides(packet) => Evidence::ProbeReply,
        IpAddr::V4(_) | IpAddr::V6(_) => Evidence::Use,
    };
    Some(Claim { mac, address, index: from.ifindex(), to_all, is_from_network, evidence })
}

/// The sender that an ARP packet names. A probe's address is 0.0.0.0, which no host has.
#[must_use]
pub fn sender(packet: &[u8]) -> Option<([u8; 6], Ipv4Addr)> {
    let packet: &[u8; PACKET] = packet.first_chunk()?;
    if packet[..6] != KIND {
        return None;
    }
    let mac = *packet[8..].first_chunk::<6>()?;
    let address = Ipv4Addr::from(*packet[14..].first_chunk::<4>()?);
    Some((mac, address))
}

fn warn(claim: Claim) {
    let Claim { mac, address, index, .. } = claim;
    let interface = nix::net::if_::if_indextoname(u32::try_from(index).unwrap_or(0));
    let interface = interface.as_ref().ok().and_then(|name| name.to_str().ok()).unwrap_or("?");
    tracing::warn!(
        "ANOTHER HOST ANSWERS for {address}, which this node serves: {} on {interface}; clients may reach either \
         until one of them removes it",
        shown(mac)
    );
}

/// A hardware address as tools print it.
pub(in crate::net) fn shown(mac: [u8; 6]) -> String {
    mac.map(|byte| format!("{byte:02x}")).join(":")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::neighbours::arp;

    #[test]
    fn a_filter_does_not_hide_claims_to_a_new_address() {
        let (sender, receiver) = Socket::pair(Domain::UNIX, Type::DGRAM.nonblocking(), None).unwrap();
        let (held, receiver, address) = (Held::default(), Arc::new(receiver), Ipv4Addr::new(10, 0, 0, 1));
        let passes = || {
            sender.send(&arp::frames([2; 6], address)[0][14..]).unwrap();
            io::Read::read(&mut &*receiver, &mut [0; 64]).is_ok()
        };
        held.filter(Field::ArpSender, &receiver);
        assert!(!passes());
        held.set(&[Placed { interface: "eth0".into(), address: address.into(), prefix: 24 }]);
        assert!(passes());
    }

    #[test]
    fn an_arp_packet_names_its_sender_and_a_probe_has_no_address() {
        let (mac, address) = ([2, 0, 0, 0, 2, 2], Ipv4Addr::new(10, 0, 0, 1));
        for frame in arp::frames(mac, address) {
            assert_eq!(sender(&frame[14..]), Some((mac, address)));
        }
        assert_eq!(sender(&arp::probe(mac, address)[14..]), Some((mac, Ipv4Addr::UNSPECIFIED)));
        assert_eq!(sender(&[0; PACKET]), None);
        assert_eq!(sender(&arp::probe(mac, address)[14..14 + PACKET - 1]), None);
    }
}
