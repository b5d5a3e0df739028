//! The defence of this node's addresses against other hosts that claim them by ARP or neighbour discovery.
//!
//! Whenever another host claims an address, this one announces it again, and probes a little later. A host that still
//! answers then is reported. A former holder's last announcement, or the next one's first, is not.
//!
//! A *provisional* address is not announced in reply: the other host may be the partner of a split pair, and would reply
//! in turn. It is announced once that host no longer answers the probe.
//!
//! A cloud's virtual network answers requests for any address itself. It is no other holder, so its answers are ignored.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use crate::address_map::AddressMap;
use crate::host::Placed;
use crate::time::{Duration, Instant};

/// A host that has an address answers a probe within this time.
pub const PROBE_TIMEOUT: Duration = Duration::from_millis(300);
/// The hardware address with which Azure's virtual network answers.
pub const AZURE_NETWORK: [u8; 6] = [0x12, 0x34, 0x56, 0x78, 0x9a, 0xbc];
/// A host that answers none of so many probes in a row no longer has the address.
const PROBES: u8 = 3;
/// The shortest time between two warnings about an address.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// A claim that comes this long after the first is not left over from a move.
const LEFTOVER: Duration = Duration::from_secs(2);
/// The shortest time between two replies about an address.
const REPLY_INTERVAL: Duration = Duration::from_secs(1);
/// A broadcast claim after the reply gets one more, this much later: hosts announce in bursts.
const AFTER_A_BURST: Duration = Duration::from_millis(100);
/// A host that was not heard for this long no longer has the address: it is probed every few seconds.
const GONE_AFTER: Duration = Duration::from_secs(10);

/// A packet in which another host says that it has an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The address.
    pub address: IpAddr,
    /// The interface on which this node has it.
    pub interface: String,
    /// The sender's hardware address.
    pub mac: [u8; 6],
    /// Whether the neighbours have heard it too.
    pub to_all: bool,
}

/// What to send about an address on an interface, provided that the kernel has it there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Packet {
    /// An announcement, which includes a probe.
    Announcement(IpAddr, String),
    /// Only a probe, which changes no neighbour's entry.
    Probe(IpAddr, String),
}

/// This node's lease. Without one, both times are the start of the clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lease {
    /// When it ends.
    pub end: Instant,
    /// When the heartbeat was sent that last renewed it. A later claim may be the successor's.
    pub confirmed: Instant,
}

/// The state machine. Call [`poll`](Self::poll) whenever [`next_deadline`](Self::next_deadline) has come.
#[derive(Clone, Debug, Default)]
pub struct Defence {
    /// The defended addresses, with their interfaces.
    held: AddressMap<Vec<String>>,
    /// The provisional ones, and when another host last claimed each.
    provisional: BTreeMap<IpAddr, Option<Instant>>,
    /// Those of them whose last claim has not been reported.
    unreported: BTreeSet<IpAddr>,
    /// None if the protocol has no leases.
    lease: Option<Lease>,
    rivals: BTreeMap<(IpAddr, String), Rival>,
    /// The hosts that keep answering, and when each was last heard.
    others: BTreeMap<IpAddr, (Instant, [u8; 6])>,
    /// The hardware address with which the network itself answers for an address.
    network: BTreeMap<IpAddr, [u8; 6]>,
    /// The next step of each reply, by its time.
    steps: BTreeSet<(Instant, IpAddr, String, Step)>,
    /// What follows the timeout of the probe that the host is sending.
    after_probe: Option<(IpAddr, String, Step)>,
    /// The replies that wait for a renewal of the lease, and since when.
    unconfirmed: VecDeque<(Instant, IpAddr, String)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Reply,
    Probe,
    /// The first probe has timed out: announce a provisional address, unless it was answered.
    Reclaim {
        asked: Instant,
    },
    /// So many probes have timed out: send another, or forget a host that has answered none.
    Retry {
        asked: Instant,
        probes: u8,
    },
}

impl Defence {
    /// Replaces the defended addresses. Returns those that are new on their interface, for which the host probes once.
    pub fn hold<'p>(&mut self, all: &'p [Placed]) -> Vec<&'p Placed> {
        let before = core::mem::take(&mut self.held);
        for one in all {
            self.held.get_or_insert_with(one.address, Vec::new).push(one.interface.clone());
        }
        self.rivals.retain(|(address, _), _| self.held.contains_key(address));
        self.others.retain(|address, _| self.held.contains_key(address));
        self.network.retain(|address, _| self.held.contains_key(address));
        all.iter()
            .filter(|one| before.get(&one.address).is_none_or(|on| !on.contains(&one.interface)))
            .collect()
    }

    /// The defended addresses, with their interfaces: one each, unless the address is link-local.
    #[must_use]
    pub const fn held(&self) -> &AddressMap<Vec<String>> {
        &self.held
    }

    /// Replaces the provisional addresses.
    pub fn set_provisional(&mut self, all: &BTreeSet<IpAddr>) {
        if !self.provisional.keys().eq(all) {
            let claimed = |address| self.provisional.get(address).copied().flatten();
            self.provisional = all.iter().map(|address| (*address, claimed(address))).collect();
            self.unreported.retain(|address| all.contains(address));
        }
    }

    /// From now on claims get a reply only as far as this lease allows.
    pub fn set_lease(&mut self, now: Instant, lease: Lease) {
        self.lease = Some(lease);
        if now >= lease.end {
            self.unconfirmed.clear();
        }
    }

    /// Takes in a claim. Returns whether the host should log a warning.
    pub fn claimed(&mut self, now: Instant, Claim { address, interface, mac, to_all }: Claim) -> bool {
        if mac == AZURE_NETWORK || (!to_all && self.network.get(&address) == Some(&mac)) {
            return false;
        }

        let place = (address, interface);
        // After the lease the claim may be the rightful holder's.
        if self.has_lapsed(now) || !self.held.contains_key(&address) {
            self.rivals.remove(&place);
            return false;
        }
        if let Some(last) = self.provisional.get_mut(&address) {
            *last = Some(now);
            self.unreported.insert(address);
        }
        let known = self.rivals.remove(&place).filter(|rival| now.since(rival.last) < WARNING_INTERVAL);
        let mut rival = known.unwrap_or(Rival::new(now));
        rival.last = now;
        if let Some(delay) = rival.reply_after(now, to_all) {
            self.steps.insert((now + delay, address, place.1.clone(), Step::Reply));
        }
        let is_quiet = rival.warned.is_some_and(|then| now.since(then) < WARNING_INTERVAL);
        let warns = !is_quiet && now.since(rival.first) >= LEFTOVER;
        if warns {
            rival.warned = Some(now);
        }
        if rival.warned.is_some() {
            self.others.insert(address, (now, mac));
        }
        self.rivals.insert(place, rival);
        warns
    }

    /// Takes in an answer to a request that was addressed to no host. Only the network itself gives one.
    pub fn network_answered(&mut self, address: IpAddr, mac: [u8; 6]) {
        if !self.held.contains_key(&address) {
            return;
        }

        self.network.insert(address, mac);
        if self.others.get(&address).is_some_and(|(_, other)| *other == mac) {
            self.others.remove(&address);
        }
    }

    /// Whether another host has claimed a provisional address since the last call.
    pub fn take_provisional_claim(&mut self) -> bool {
        !core::mem::take(&mut self.unreported).is_empty()
    }

    /// The addresses for which another host keeps answering, each with its hardware address.
    pub fn other_holders(&self, now: Instant) -> impl Iterator<Item = (IpAddr, [u8; 6])> {
        let recent = self.others.iter().filter(move |(_, (heard, _))| now.since(*heard) < GONE_AFTER);
        recent.map(|(address, (_, mac))| (*address, *mac))
    }

    /// When there may be something to send. A claim or a lease can bring that forward.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        self.confirmed_reply().or_else(|| self.steps.first().map(|(due, ..)| *due))
    }

    /// The next packet that is due. Call this again once it has been sent: only then does a probe's timeout begin.
    pub fn poll(&mut self, now: Instant) -> Option<Packet> {
        if let Some((address, interface, step)) = self.after_probe.take() {
            self.steps.insert((now + PROBE_TIMEOUT, address, interface, step));
        }
        while self.next_deadline()? <= now {
            let packet = if self.confirmed_reply().is_some() { self.reply(now) } else { self.step(now) };
            if packet.is_some() {
                return packet;
            }
        }
        None
    }

    fn has_lapsed(&self, now: Instant) -> bool {
        self.lease.is_some_and(|lease| now >= lease.end)
    }

    /// Since when the first reply has waited, if a heartbeat that was sent after that has renewed the lease.
    fn confirmed_reply(&self) -> Option<Instant> {
        let (since, ..) = self.unconfirmed.front()?;
        self.lease.is_none_or(|lease| lease.confirmed >= *since).then_some(*since)
    }

    fn reply(&mut self, now: Instant) -> Option<Packet> {
        let (_, address, interface) = self.unconfirmed.pop_front()?;
        if self.has_lapsed(now) || !self.held.contains_key(&address) {
            return None;
        }
        self.steps.insert((now + LEFTOVER, address, interface.clone(), Step::Probe));
        (!self.provisional.contains_key(&address)).then_some(Packet::Announcement(address, interface))
    }

    fn step(&mut self, now: Instant) -> Option<Packet> {
        let (_, address, interface, step) =
            self.steps.pop_first().filter(|(_, address, ..)| self.held.contains_key(address))?;
        let has_lapsed = self.has_lapsed(now);
        match step {
            Step::Reply => {
                self.unconfirmed.extend((!has_lapsed).then_some((now, address, interface)));
                None
            }
            Step::Probe => {
                self.after_probe = Some((address, interface.clone(), Step::Reclaim { asked: now }));
                Some(Packet::Probe(address, interface))
            }
            Step::Reclaim { asked } => {
                self.steps.insert((now, address, interface.clone(), Step::Retry { asked, probes: 1 }));
                let is_free = self.provisional.get(&address).is_some_and(|claimed| *claimed < Some(asked));
                is_free.then_some(Packet::Announcement(address, interface))
            }
            Step::Retry { asked, .. }
                if self.others.get(&address).is_none_or(|(heard, _)| *heard >= asked) =>
            {
                None
            }
            Step::Retry { probes: PROBES, .. } => {
                self.others.remove(&address);
                None
            }
            Step::Retry { asked, probes } => {
                self.after_probe =
                    Some((address, interface.clone(), Step::Retry { asked, probes: probes + 1 }));
                Some(Packet::Probe(address, interface))
            }
        }
    }
}

/// Another host that claims an address on one interface.
#[derive(Clone, Copy, Debug)]
struct Rival {
    first: Instant,
    last: Instant,
    replied: Option<Instant>,
    replied_twice: bool,
    warned: Option<Instant>,
}

impl Rival {
    const fn new(now: Instant) -> Self {
        Self { first: now, last: now, replied: None, replied_twice: false, warned: None }
    }

    /// After how long a claim gets a reply, if it gets one.
    fn reply_after(&mut self, now: Instant, to_all: bool) -> Option<Duration> {
        if self.replied.is_none_or(|then| now.since(then) >= REPLY_INTERVAL) {
            (self.replied, self.replied_twice) = (Some(now), false);
            Some(Duration::ZERO)
        } else if to_all && !self.replied_twice {
            self.replied_twice = true;
            Some(AFTER_A_BURST)
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADDRESS: IpAddr = IpAddr::V4(core::net::Ipv4Addr::new(10, 0, 0, 1));

    fn at(ms: u64) -> Instant {
        Instant::START + Duration::from_millis(ms)
    }

    fn on(interface: &str) -> Placed {
        Placed { interface: interface.into(), address: ADDRESS, prefix: 24 }
    }

    fn holder() -> Defence {
        let mut defence = Defence::default();
        defence.hold(&[on("eth0")]);
        defence
    }

    fn claim(defence: &mut Defence, ms: u64, to_all: bool) -> bool {
        defence.claimed(at(ms), Claim { address: ADDRESS, interface: "eth0".into(), mac: [2; 6], to_all })
    }

    /// The times of the announcements and of the probes in the first ten seconds, given those of the claims.
    fn play(defence: &mut Defence, claims: &[u64], to_all: bool) -> [Vec<u64>; 2] {
        let mut sent = [Vec::new(), Vec::new()];
        for ms in 0..10_000 {
            if claims.contains(&ms) {
                claim(defence, ms, to_all);
            }
            while let Some(packet) = defence.poll(at(ms)) {
                sent[usize::from(matches!(packet, Packet::Probe(..)))].push(ms);
            }
        }
        sent
    }

    #[test]
    fn new_addresses_are_those_not_held_before() {
        let (mut defence, both) = (holder(), [on("eth0"), on("eth1")]);
        assert_eq!(defence.hold(&both), [&both[1]]);
        assert_eq!(defence.held().get(&ADDRESS).unwrap(), &["eth0", "eth1"]);
        assert!(defence.hold(&[]).is_empty() && defence.held().is_empty());
    }

    #[test]
    fn a_claim_that_lasts_is_logged_once_a_minute() {
        let mut defence = holder();
        // After a minute of silence, the last one may be left over from a move again.
        let warns = [0, 1_200, 2_100, 30_000, 63_000, 130_000].map(|ms| claim(&mut defence, ms, false));
        assert_eq!(warns, [false, false, true, false, true, false]);
    }

    #[test]
    fn answers_of_the_network_are_ignored() {
        let mut defence = holder();
        defence.network_answered(ADDRESS, [2; 6]);
        assert!(play(&mut defence, &[0, 3_000, 9_000], false).iter().all(Vec::is_empty));
        assert_eq!(defence.other_holders(at(10_000)).count(), 0);
    }

    #[test]
    fn a_host_is_reported_although_the_network_answers_too() {
        let mut defence = holder();
        defence.network_answered(ADDRESS, [4; 6]);
        assert_eq!([0, 3_000].map(|ms| claim(&mut defence, ms, false)), [false, true]);
    }

    #[test]
    fn a_reported_holder_is_forgotten_when_it_turns_out_to_be_the_network() {
        let mut defence = holder();
        assert_eq!([0, 3_000].map(|ms| claim(&mut defence, ms, false)), [false, true]);
        defence.network_answered(ADDRESS, [2; 6]);
        assert_eq!(defence.other_holders(at(3_000)).count(), 0);
    }

    #[test]
    fn only_a_burst_of_broadcasts_gets_a_second_reply() {
        let claims = [0, 1, 2, 200, 1_000, 1_500];
        assert_eq!(play(&mut holder(), &claims, true)[0], [0, 101, 1_000, 1_600]);
        assert_eq!(play(&mut holder(), &claims, false)[0], [0, 1_000]);
    }

    #[test]
    fn a_holder_is_forgotten_after_three_unanswered_probes() {
        let mut defence = holder();
        assert_eq!(play(&mut defence, &[0, 2_001], false)[1], [2_000, 4_001, 4_301, 4_601]);
        assert_eq!(defence.other_holders(at(10_000)).count(), 0);
        claim(&mut defence, 10_000, false);
        assert!(defence.other_holders(at(10_000)).eq([(ADDRESS, [2; 6])]));
    }

    #[test]
    fn a_provisional_address_is_announced_only_after_an_unanswered_probe() {
        let mut defence = holder();
        defence.set_provisional(&[ADDRESS].into());
        assert_eq!(play(&mut defence, &[0, 2_001], false)[0], [4_301]);
        assert!(defence.take_provisional_claim() && !defence.take_provisional_claim());
    }

    #[test]
    fn a_probe_that_is_sent_late_has_its_whole_timeout() {
        let mut defence = holder();
        defence.set_provisional(&[ADDRESS].into());
        claim(&mut defence, 0, false);
        assert!(matches!(
            [0, 2_000, 2_500].map(|ms| defence.poll(at(ms))),
            [None, Some(Packet::Probe(..)), None]
        ));
        assert_eq!(defence.next_deadline(), Some(at(2_800)));
    }

    #[test]
    fn a_reply_waits_for_a_newer_renewal_and_is_dropped_with_the_lease() {
        for lapses in [false, true] {
            let mut defence = holder();
            defence.set_lease(at(0), Lease { end: at(300), confirmed: at(0) });
            claim(&mut defence, 10, true);
            assert_eq!((defence.poll(at(10)), defence.next_deadline()), (None, None));
            if lapses {
                defence.set_lease(at(20), Lease { end: at(0), confirmed: at(0) });
            }
            defence.set_lease(at(51), Lease { end: at(350), confirmed: at(50) });
            assert_eq!(defence.poll(at(51)).is_none(), lapses);
        }
    }
}
