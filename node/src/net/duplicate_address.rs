//! Duplicate address detection: finds other hosts that answer ARP or neighbour discovery for an address of this node.
//!
//! A probe, which changes no neighbour's entry for the address, asks for it when this node takes or announces it. Whenever
//! another host answers or claims the address, this one announces it again, and asks a little later: who still answers then
//! is named in the log. A former holder's last word, or the next one's first, is no alarm.
//!
//! A *provisional* address is not announced in reply: the other host may be the partner of a split pair, and would answer
//! in turn. It is announced once that host no longer answers the question.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsRawFd;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{LinkAddr, recvfrom};
use serde::{Deserialize, Serialize};
use socket2::{Domain, Protocol, Socket, Type};
use standin_core::host::Placed;
use standin_core::time;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::watch;

use super::address_filter::Field;
use super::ndp;
use crate::clock::Clock;
use crate::os::mutex::lock;

/// Shortest time between two warnings about an address.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// So long after the first word of another host one more is no leftover of a move.
pub(super) const LEFTOVER: Duration = Duration::from_secs(2);

/// A host that has an address answers a probe within this time.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_millis(300);

/// A device that answers none of so many probes in a row has the address no more.
pub(super) const PROBES: usize = 3;

/// Shortest time between two answers to other hosts about an address.
const ANSWER_INTERVAL: Duration = Duration::from_secs(1);

/// A claim that all neighbours have heard since the answer is answered once more, so much later: hosts announce in bursts.
const AFTER_A_BURST: Duration = Duration::from_millis(100);

/// A filter is built only for addresses that have not changed for so long, so that a failover does not wait for it.
const FILTER_AFTER: Duration = Duration::from_millis(500);
/// Packets looked at before others have their turn.
const BATCH: usize = 64;

/// Bytes of an ARP packet for IPv4 over Ethernet, and how it begins.
const PACKET: usize = 28;
const KIND: [u8; 6] = [0, 1, 0x08, 0x00, 6, 4];

/// A device that was not heard for so long has an address no more: it is asked every few seconds.
const GONE_AFTER: Duration = Duration::from_secs(10);

/// Another device that answers for an address of this host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OtherHolder {
    /// The address.
    pub address: IpAddr,
    /// The device's hardware address.
    pub mac: String,
}

/// This node's lease. Without one, both times are the start of the clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaseTimes {
    pub(crate) clock: Clock,
    pub(crate) end: time::Instant,
    /// See [`Cluster::lease_confirmed_at`](standin_core::cluster::Cluster::lease_confirmed_at).
    pub(crate) confirmed: time::Instant,
}

impl LeaseTimes {
    fn has_ended(self) -> bool {
        self.clock.now() >= self.end
    }
}

/// The addresses that are ours, with their interfaces.
#[derive(Debug, Default)]
pub(super) struct Held {
    interfaces: Mutex<BTreeMap<IpAddr, Vec<String>>>,
    /// Devices that go on answering for one of them, and when each was last heard.
    others: Mutex<BTreeMap<IpAddr, (Instant, [u8; 6])>>,
    /// The provisional ones, and when another host last claimed each.
    provisional: Mutex<BTreeMap<IpAddr, Option<Instant>>>,
    /// None if the machine reports no leases.
    pub(super) lease: watch::Sender<Option<LeaseTimes>>,
    /// When `interfaces` last changed, and the sockets that have been filtered since.
    filters: Mutex<(Option<Instant>, Vec<Filtered>)>,
}

type Filtered = (Field, Arc<Socket>);

impl Held {
    /// Limits a socket to the held addresses until they change. False if that is done already, or it is too early.
    fn filter(&self, field: Field, socket: &Arc<Socket>) -> bool {
        let (held, mut filters) = (lock(&self.interfaces), lock(&self.filters));
        let (changed, filtered) = &mut *filters;
        if changed.is_some_and(|at| at.elapsed() < FILTER_AFTER)
            || filtered.iter().any(|(done, _)| *done == field)
        {
            return false;
        }
        field.pass_only(socket, held.keys());
        filtered.push((field, Arc::clone(socket)));
        true
    }

    /// Waits until a heartbeat that is sent from now on has renewed the lease. False if the lease ends first.
    pub(super) async fn lease_is_confirmed(&self) -> bool {
        let mut lease = self.lease.subscribe();
        let Some(now) = lease.borrow().map(|it| it.clock.now()) else { return true };
        let decided = lease.wait_for(|it| it.is_some_and(|it| it.confirmed >= now || it.has_ended())).await;
        decided.is_ok_and(|it| !it.is_some_and(LeaseTimes::has_ended))
    }

    /// Replaces the provisional addresses.
    pub(super) fn set_provisional(&self, all: impl Iterator<Item = IpAddr>) {
        let mut known = self.provisional.lock().unwrap_or_else(PoisonError::into_inner);
        *known = all.map(|address| (address, known.get(&address).copied().flatten())).collect();
    }

    /// Whether an address is provisional, and if so when another host last claimed it.
    pub(super) fn provisional(&self, address: IpAddr) -> Option<Option<Instant>> {
        self.provisional.lock().unwrap_or_else(PoisonError::into_inner).get(&address).copied()
    }

    /// When another host last claimed any provisional address.
    pub(super) fn last_claim(&self) -> Option<Instant> {
        self.provisional.lock().unwrap_or_else(PoisonError::into_inner).values().flatten().max().copied()
    }

    fn claimed(&self, address: IpAddr) {
        let mut known = self.provisional.lock().unwrap_or_else(PoisonError::into_inner);
        known.entry(address).and_modify(|last| *last = Some(Instant::now()));
    }

    /// Replaces them; returns those that are new on their interface.
    pub(super) fn set<'p>(&self, all: &'p [Placed]) -> Vec<&'p Placed> {
        let mut held = self.interfaces.lock().unwrap_or_else(PoisonError::into_inner);
        let before = std::mem::take(&mut *held);
        all.iter().for_each(|one| held.entry(one.address).or_default().push(one.interface.clone()));
        if !held.keys().eq(before.keys()) {
            let (_, filtered) =
                std::mem::replace(&mut *lock(&self.filters), (Some(Instant::now()), Vec::new()));
            filtered.iter().for_each(|(field, socket)| field.pass_all(socket));
        }
        all.iter()
            .filter(|one| before.get(&one.address).is_none_or(|on| !on.contains(&one.interface)))
            .collect()
    }

    /// The interfaces that an address of ours is on: one, unless it is link-local.
    pub(super) fn interfaces(&self, address: IpAddr) -> Option<Vec<String>> {
        self.interfaces.lock().unwrap_or_else(PoisonError::into_inner).get(&address).cloned()
    }

    /// Whether a device is reported for an address, and has been silent since it was `asked`.
    pub(super) fn is_silent(&self, address: IpAddr, asked: Instant) -> bool {
        let others = self.others.lock().unwrap_or_else(PoisonError::into_inner);
        others.get(&address).is_some_and(|(heard, _)| *heard < asked)
    }

    /// The device that had an address has gone.
    pub(super) fn forget_other(&self, address: IpAddr) {
        self.others.lock().unwrap_or_else(PoisonError::into_inner).remove(&address);
    }

    /// The devices that answer for addresses of ours now.
    pub(super) fn others(&self) -> Vec<OtherHolder> {
        let mut others = self.others.lock().unwrap_or_else(PoisonError::into_inner);
        others.retain(|address, (heard, _)| {
            heard.elapsed() < GONE_AFTER && self.interfaces(*address).is_some()
        });
        let told = |(address, (_, mac)): (&IpAddr, &(Instant, [u8; 6]))| OtherHolder {
            address: *address,
            mac: shown(*mac),
        };
        others.iter().map(told).collect()
    }
}

/// Another host that says it has an address of ours.
#[derive(Clone, Copy, Debug)]
struct Rival {
    first: Instant,
    last: Instant,
    answered: Instant,
    answered_twice: bool,
    warned: Option<Instant>,
}

/// What is to be done about a word of another host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Reaction {
    /// After how long the address is announced again.
    answers: Option<Duration>,
    warns: bool,
}

impl Rival {
    /// The rival claims the address again, to all neighbours or to this host alone.
    fn says(known: &mut Option<Self>, now: Instant, to_all: bool) -> Reaction {
        let Some(rival) = known.as_mut().filter(|rival| now - rival.last < WARNING_INTERVAL) else {
            *known = Some(Self { first: now, last: now, answered: now, answered_twice: false, warned: None });
            return Reaction { answers: Some(Duration::ZERO), warns: false };
        };
        rival.last = now;
        let answers = if now - rival.answered >= ANSWER_INTERVAL {
            (rival.answered, rival.answered_twice) = (now, false);
            Some(Duration::ZERO)
        } else if to_all && !rival.answered_twice {
            rival.answered_twice = true;
            Some(AFTER_A_BURST)
        } else {
            None
        };
        let quiet = rival.warned.is_some_and(|then| now - then < WARNING_INTERVAL);
        let warns = !quiet && now - rival.first >= LEFTOVER;
        if warns {
            rival.warned = Some(now);
        }
        Reaction { answers, warns }
    }
}

/// A packet whose sender says that it has an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Claim {
    pub(super) mac: [u8; 6],
    pub(super) address: IpAddr,
    /// The interface it came in by.
    pub(super) index: usize,
    /// Whether the neighbours have heard it too.
    to_all: bool,
}

/// A socket that receives the ARP packets of all interfaces, and does not block.
pub(super) fn arp_socket() -> io::Result<Socket> {
    let arp = u16::try_from(libc::ETH_P_ARP).expect("a small constant").to_be();
    let socket = Socket::new(Domain::PACKET, Type::DGRAM, Some(Protocol::from(i32::from(arp))))?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// The same for neighbour advertisements.
pub(super) fn ndp_socket() -> io::Result<Socket> {
    let ipv6 = u16::try_from(libc::ETH_P_IPV6).expect("a small constant").to_be();
    let socket = Socket::new(Domain::PACKET, Type::DGRAM, Some(Protocol::from(i32::from(ipv6))))?;
    // All other IPv6 packets stay in the kernel.
    socket.attach_filter(&Field::Advertised.any())?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// Receives ARP packets or neighbour advertisements from all interfaces. The first one after a change has it attach a filter.
#[derive(Debug)]
pub(super) struct Listener(AsyncFd<Arc<Socket>>, Field);

impl Listener {
    pub(super) fn open(ipv6: bool) -> io::Result<Self> {
        let (socket, field) =
            if ipv6 { (ndp_socket()?, Field::Advertised) } else { (arp_socket()?, Field::ArpSender) };
        // SAFETY: the socket owns its descriptor, gives out no other, and is closed only when
        // its last owner, of which `AsyncFd` is one, is dropped.
        Ok(Self(unsafe { AsyncFd::register_with_interest(Arc::new(socket), Interest::READABLE)? }, field))
    }

    /// Follows for ever. `contested` says which of an address's interfaces a claim concerns: none if it is this host's
    /// own, or about another link. `answer` tells the neighbours after a time who has an address, and asks later who else does.
    pub(super) async fn follow<F: Future<Output = Option<String>>>(
        self,
        held: &Held,
        contested: impl Fn(Claim, Vec<String>) -> F,
        answer: impl Fn(IpAddr, String, Duration),
    ) {
        let mut rivals: BTreeMap<IpAddr, BTreeMap<String, Option<Rival>>> = BTreeMap::new();
        loop {
            let Ok(mut ready) = self.0.readable().await else { return };
            if held.filter(self.1, self.0.get_ref()) {
                rivals.retain(|address, _| held.interfaces(*address).is_some());
            }
            for _ in 0..BATCH {
                let mut packet = [0; 64];
                match recvfrom::<LinkAddr>(self.0.get_ref().as_raw_fd(), &mut packet) {
                    Ok((length, from)) => {
                        let Some(claim) = from.and_then(|from| claim(&packet[..length], &from)) else {
                            continue;
                        };
                        // After the lease the claim may be the rightful holder's.
                        let is_fenced = held.lease.borrow().is_some_and(LeaseTimes::has_ended);
                        let Some(interfaces) = held.interfaces(claim.address).filter(|_| !is_fenced) else {
                            rivals.remove(&claim.address);
                            continue;
                        };
                        let Some(interface) = contested(claim, interfaces).await else { continue };
                        held.claimed(claim.address);
                        let rival =
                            rivals.entry(claim.address).or_default().entry(interface.clone()).or_default();
                        let Reaction { answers, warns } = Rival::says(rival, Instant::now(), claim.to_all);
                        if warns {
                            warn(claim);
                        }
                        if rival.is_some_and(|rival| rival.warned.is_some()) {
                            let mut others = held.others.lock().unwrap_or_else(PoisonError::into_inner);
                            others.insert(claim.address, (Instant::now(), claim.mac));
                        }
                        if let Some(after) = answers {
                            answer(claim.address, interface, after);
                        }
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

pub(super) fn claim(packet: &[u8], from: &LinkAddr) -> Option<Claim> {
    // What we send ourselves passes by too.
    if from.pkttype() == libc::PACKET_OUTGOING {
        return None;
    }
    let (mac, address) = match sender(packet) {
        Some((mac, address)) => (mac, address.into()),
        None => (from.addr()?, ndp::advertised(packet)?.into()),
    };
    let to_all = matches!(from.pkttype(), libc::PACKET_BROADCAST | libc::PACKET_MULTICAST);
    Some(Claim { mac, address, index: from.ifindex(), to_all })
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
pub(super) fn shown(mac: [u8; 6]) -> String {
    mac.map(|byte| format!("{byte:02x}")).join(":")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::arp;

    #[test]
    fn a_filter_does_not_hide_claims_to_a_new_address() {
        let (sender, receiver) = Socket::pair(Domain::UNIX, Type::DGRAM.nonblocking(), None).unwrap();
        let (held, receiver, address) = (Held::default(), Arc::new(receiver), Ipv4Addr::new(10, 0, 0, 1));
        let passes = || {
            sender.send(&arp::frames([2; 6], address)[0][14..]).unwrap();
            io::Read::read(&mut &*receiver, &mut [0; 64]).is_ok()
        };
        assert!(held.filter(Field::ArpSender, &receiver) && !passes());
        held.set(&[Placed { interface: "eth0".into(), address: address.into(), prefix: 24 }]);
        assert!(passes());
    }

    #[test]
    fn an_answer_waits_for_a_newer_renewal_and_is_dropped_with_the_lease() {
        use std::task::{Context, Poll, Waker};

        let (held, clock) = (Held::default(), Clock::start_steady());
        let mut cx = Context::from_waker(Waker::noop());
        let set = |end, confirmed| held.lease.send_replace(Some(LeaseTimes { clock, end, confirmed }));
        std::thread::sleep(Duration::from_millis(2));
        for (end, answers) in [(time::Instant::NEVER, true), (time::Instant::START, false)] {
            set(time::Instant::NEVER, time::Instant::START);
            let mut answer = std::pin::pin!(held.lease_is_confirmed());
            assert_eq!(answer.as_mut().poll(&mut cx), Poll::Pending);
            set(end, clock.now().min(end));
            assert_eq!(answer.poll(&mut cx), Poll::Ready(answers));
        }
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

    #[test]
    fn new_addresses_are_those_not_held_before() {
        let on =
            |interface: &str| Placed { interface: interface.into(), address: [0xfe; 16].into(), prefix: 64 };
        let (held, both) = (Held::default(), [on("eth0"), on("eth1")]);
        assert_eq!(held.set(&both[..1]), [&both[0]]);
        assert_eq!(held.set(&both), [&both[1]]);
        assert_eq!(held.interfaces(both[0].address).unwrap(), ["eth0", "eth1"]);
        assert!(held.set(&[]).is_empty());
        assert_eq!(held.interfaces(both[0].address), None);
    }

    #[test]
    fn another_host_is_answered_at_once_and_is_an_alarm_when_it_goes_on() {
        let (begin, mut rival) = (Instant::now(), None);
        let mut says = |ms| Rival::says(&mut rival, begin + Duration::from_millis(ms), false);
        let reaction = |answers: bool, warns| Reaction { answers: answers.then_some(Duration::ZERO), warns };
        assert_eq!(says(0), reaction(true, false));
        assert_eq!(says(100), reaction(false, false));
        assert_eq!(says(1_200), reaction(true, false));
        assert_eq!(says(2_100), reaction(false, true));
        assert_eq!(says(30_000), reaction(true, false));
        assert_eq!(says(63_000), reaction(true, true));
        // Silent for a minute: what comes next may be the leftover of a move again.
        assert_eq!(says(130_000), reaction(true, false));
    }

    #[test]
    fn a_burst_of_announcements_is_answered_after_its_end_and_no_more_often() {
        let (begin, mut rival) = (Instant::now(), None);
        let says = |ms| Rival::says(&mut rival, begin + Duration::from_millis(ms), true).answers;
        let (at_once, later) = (Some(Duration::ZERO), Some(AFTER_A_BURST));
        assert_eq!([0, 1, 2, 200, 1_000, 1_500].map(says), [at_once, later, None, None, at_once, later]);
    }
}
