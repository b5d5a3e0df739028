//! An observer without an address: asks by ARP who has each public address and hears all who say
//! so. A client hears only the one its neighbour table names.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use nix::ifaddrs::getifaddrs;
use nix::sys::socket::{
    AddressFamily, LinkAddr, MsgFlags, SockFlag, SockProtocol, SockType, bind, recv, send, setsockopt,
    socket, sockopt,
};
use nix::sys::time::{TimeVal, TimeValLike};

use crate::background::Background;
use crate::switch::node_of;
use crate::testbed::Testbed;
use crate::verdict::SAFETY_VIOLATION;
use crate::{Error, Result, netns};

/// How often each address is asked for.
const EVERY: Duration = Duration::from_millis(100);

/// Broadcasts a question an address every 100 ms from sender 0.0.0.0, which changes no neighbour's
/// table, and keeps each answer.
#[derive(Debug)]
pub struct Observer {
    seen: Arc<Mutex<Seen>>,
    _asker: Background,
}

/// The nodes that were seen with an address, from when on, until the next sighting of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sighting {
    /// The public address.
    pub address: Ipv4Addr,
    /// When the question was asked.
    pub at: Instant,
    /// The nodes that answered it: none, one, or two and more when it is hosted twice.
    pub nodes: BTreeSet<usize>,
}

#[derive(Debug)]
struct Seen {
    /// In order of time.
    changes: BTreeMap<Ipv4Addr, Vec<Sighting>>,
    asked: Instant,
}

impl Observer {
    /// Starts to observe a cluster that must have no split brain. One is reported on standard error as soon as it is
    /// seen, which fails the test in CI however it ends. Drop the observer before the testbed.
    ///
    /// # Errors
    ///
    /// The observer's namespace cannot be entered, or its packet socket does not open.
    pub fn start(bed: &Testbed) -> Result<Self> {
        Self::with(bed, EVERY, |Sighting { address, nodes, .. }| {
            eprintln!("{SAFETY_VIOLATION}split brain: nodes {nodes:?} answered for {address}");
        })
    }

    /// Starts to observe a cluster that does not promise to prevent split brain, such as CTDB without a lock.
    ///
    /// # Errors
    ///
    /// As [`start`](Self::start).
    pub fn allowing_split_brain(bed: &Testbed) -> Result<Self> {
        Self::with(bed, EVERY, |_| {})
    }

    /// The same for a few addresses, at a shorter interval and with real-time scheduling.
    ///
    /// # Errors
    ///
    /// As [`start`](Self::start).
    pub fn precise(bed: &Testbed, every: Duration) -> Result<Self> {
        Self::with(bed, every, |_| {})
    }

    fn with(bed: &Testbed, every: Duration, on_split_brain: fn(&Sighting)) -> Result<Self> {
        let opened = netns::inside(&bed.space("observer"), open)?;
        let (socket, mac) =
            opened.map_err(|why| Error::new(format!("the observer's packet socket: {why}")))?;
        let changes = bed.addresses().iter().map(|&address| (address, Vec::new())).collect();
        let seen = Arc::new(Mutex::new(Seen { changes, asked: Instant::now() }));
        let (shared, addresses) = (Arc::clone(&seen), bed.addresses().to_vec());
        let asker = Background::realtime_if(every < EVERY)
            .with(move |stop| look(&socket, mac, &addresses, every, &shared, on_split_brain, stop));
        Ok(Self { seen, _asker: asker })
    }

    /// The nodes that had an address when it was last asked for.
    pub fn hosts(&self, address: Ipv4Addr) -> BTreeSet<usize> {
        let seen = self.seen.lock().expect("no thread panics while polling");
        let last = seen.changes.get(&address).and_then(|changes| changes.last());
        last.map(|last| last.nodes.clone()).unwrap_or_default()
    }

    /// When the requests were sent whose answers [`hosts`](Self::hosts) returns.
    pub fn last_asked(&self) -> Instant {
        self.seen.lock().expect("no thread panics while polling").asked
    }

    /// The addresses that two nodes or more answer for now.
    pub fn twice(&self) -> Vec<Ipv4Addr> {
        let seen = self.seen.lock().expect("no thread panics while polling");
        let twice = seen
            .changes
            .iter()
            .filter(|(_, changes)| changes.last().is_some_and(|last| last.nodes.len() > 1));
        twice.map(|(address, _)| *address).collect()
    }

    /// Every time that two nodes or more have answered for an address.
    pub fn ever_twice(&self) -> Vec<Sighting> {
        self.sightings().into_iter().filter(|seen| seen.nodes.len() > 1).collect()
    }

    /// How long an address was hosted twice between two times, all such spells together.
    pub fn twice_for(&self, address: Ipv4Addr, from: Instant, to: Instant) -> Duration {
        let seen = self.seen.lock().expect("no thread panics while polling");
        let changes = seen.changes.get(&address).map(Vec::as_slice).unwrap_or_default();
        let mut total = Duration::ZERO;
        for (at, change) in changes.iter().enumerate().filter(|(_, change)| change.nodes.len() > 1) {
            let end = changes.get(at + 1).map_or(to, |next| next.at).min(to);
            total += end.saturating_duration_since(change.at.max(from));
        }
        total
    }

    /// Every change that was seen, in order of time.
    pub fn sightings(&self) -> Vec<Sighting> {
        let seen = self.seen.lock().expect("no thread panics while polling");
        let mut all: Vec<Sighting> = seen.changes.values().flatten().cloned().collect();
        all.sort_by_key(|sighting| sighting.at);
        all
    }
}

/// A packet socket on `eth1` of the namespace this thread is in, and its hardware address.
pub(crate) fn open() -> nix::Result<(OwnedFd, [u8; 6])> {
    let socket = socket(AddressFamily::Packet, SockType::Raw, SockFlag::SOCK_CLOEXEC, SockProtocol::EthAll)?;
    let link = |name: &str| -> nix::Result<Option<LinkAddr>> {
        let mut all = getifaddrs()?.filter(|found| found.interface_name == name);
        Ok(all.find_map(|found| found.address?.as_link_addr().copied()))
    };
    let link = link("eth1")?.ok_or(nix::errno::Errno::ENODEV)?;
    bind(socket.as_raw_fd(), &link)?;
    setsockopt(&socket, sockopt::ReceiveTimeout, &TimeVal::milliseconds(10))?;
    Ok((socket, link.addr().unwrap_or_default()))
}

fn look(
    socket: &OwnedFd,
    mac: [u8; 6],
    addresses: &[Ipv4Addr],
    every: Duration,
    seen: &Mutex<Seen>,
    on_split_brain: fn(&Sighting),
    stop: &AtomicBool,
) {
    while !stop.load(Ordering::Relaxed) {
        let asked = Instant::now();
        for &address in addresses {
            // One question more or less: the next is 100 ms away.
            let _ = send(socket.as_raw_fd(), &question(mac, address), MsgFlags::empty());
        }
        if every < EVERY {
            // The socket's timeout is too coarse, and this wakes the thread only once.
            std::thread::sleep(every.saturating_sub(asked.elapsed()));
        }
        let mut round: BTreeMap<Ipv4Addr, BTreeSet<usize>> = BTreeMap::new();
        loop {
            // What has come is read to the end, however late: in the next round it would look like a second host.
            let over = asked.elapsed() >= every;
            let flags = if over { MsgFlags::MSG_DONTWAIT } else { MsgFlags::empty() };
            let mut bytes = [0; 128];
            let got = recv(socket.as_raw_fd(), &mut bytes, flags);
            if over && got.is_err() {
                break;
            }
            if let Some((address, node)) = got.ok().and_then(|length| answer(&bytes[..length], mac)) {
                round.entry(address).or_default().insert(node);
            }
        }
        let mut seen = seen.lock().expect("no thread panics while polling");
        seen.asked = asked;
        for (&address, changes) in &mut seen.changes {
            let nodes = round.remove(&address).unwrap_or_default();
            if changes.last().is_none_or(|last| last.nodes != nodes) {
                let sighting = Sighting { address, at: asked, nodes };
                if sighting.nodes.len() > 1 {
                    on_split_brain(&sighting);
                }
                changes.push(sighting);
            }
        }
    }
}

/// Ethernet, IPv4, six and four bytes of address: how every ARP packet here begins.
const ARP: [u8; 8] = [0x08, 0x06, 0, 1, 0x08, 0, 6, 4];

pub(crate) fn question(mac: [u8; 6], address: Ipv4Addr) -> Vec<u8> {
    let nobody = Ipv4Addr::UNSPECIFIED.octets();
    [&[0xff; 6][..], &mac, &ARP, &[0, 1], &mac, &nobody, &[0; 6], &address.octets()].concat()
}

/// Which node says that it has which address, to us: an announcement is broadcast, and no
/// answer to the question.
fn answer(frame: &[u8], mac: [u8; 6]) -> Option<(Ipv4Addr, usize)> {
    let arp = frame.get(12..42)?;
    if frame[..6] != mac || !arp.starts_with(&ARP) || arp[8..10] != [0, 2] {
        return None;
    }
    let mac: [u8; 6] = arp[10..16].try_into().ok()?;
    let address: [u8; 4] = arp[16..20].try_into().ok()?;
    Some((address.into(), node_of(mac)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 78, 1, 3);

    const US: [u8; 6] = [2, 0x77, 0, 0, 2, 2];

    #[test]
    fn an_observer_asks_by_arp_probe() {
        let asked = question(US, ADDRESS);
        assert_eq!(asked.len(), 42);
        assert_eq!(asked[28..32], [0; 4]);
        assert_eq!(asked[38..], ADDRESS.octets());
        assert_eq!(answer(&asked, US), None);
    }

    #[test]
    fn an_answer_tells_the_node_by_its_hardware_address() {
        let mut said = question([2, 0x77, 0, 0, 1, 4], ADDRESS);
        said[..6].copy_from_slice(&US);
        said[21] = 2;
        said[28..32].copy_from_slice(&ADDRESS.octets());
        assert_eq!(answer(&said, US), Some((ADDRESS, 4)));
        assert_eq!(answer(&said[..41], US), None);
        let mut announced = said.clone();
        announced[..6].fill(0xff);
        assert_eq!(answer(&announced, US), None);
        said[26] = 0;
        assert_eq!(answer(&said, US), None);
    }
}
