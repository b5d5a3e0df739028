//! The order and pace of one host's announcements.
//!
//! 1. First announcements go first, at once. With `announcement-rate`, or while very many addresses arrive, all their requests
//!    go before their replies and probes.
//! 2. An address's first two repetitions follow when no first announcement has left for a moment.
//! 3. All further repetitions share a budget that grows with the addresses. Their intervals vary, so that a router's limit does
//!    not drop the same ones in each round.
//!
//! A whole IPv4 announcement is a request, a reply and a probe for conflicts. Unless the budget delays it, an address gets:
//!
//! | when | packets |
//! |---|---|
//! | at once | all three |
//! | after 50 ms and 0.2 s | the request |
//! | after about a second | the request; all three if the host has at most two addresses |
//! | at least every 5 s until 40 s, then once or twice a minute | all three |
//!
//! The rounds begin again when the host hears another node after it heard none during the first requests, and when a pair meets
//! after a split.
//!
//! Probes of the gateway, and replies to another host's claims, do not pass through here.

use alloc::collections::{BTreeMap, BTreeSet};
use core::net::IpAddr;

use standin_base::address_map::AddressMap;
use standin_base::rng::Rng;
use standin_base::time::{Duration, Instant};
use standin_leases::addresses::announce;

use crate::api::host::AnnouncementPart;

/// Up to so many addresses stay within 15 packets in any second, together with five probes of the gateway.
const FEW: u64 = 2;
/// The budget has so many packets at once, and one more for each address in each period.
const BURST: u64 = 8;
const PERIOD: Duration = Duration::from_secs(1);
/// With more addresses, a round should not begin with more packets than a router's limit lets through at once.
const BURST_OF_MANY: u64 = 5;
/// With thousands of addresses, repetitions leave in batches of about this time.
const BATCH: Duration = Duration::from_millis(10);
/// Repetitions wait this long after a first announcement. They wait longer for each address that is still being added.
const QUIET: Duration = Duration::from_millis(50);
const QUIET_PER_ARRIVAL: Duration = Duration::from_millis(1);
const QUIET_MAX: Duration = Duration::from_secs(1);
/// While more addresses than this are being added, only requests are sent: those are what clients wait for.
const MANY_ARRIVALS: usize = 100;
/// The first round whose interval varies.
const FIRST_VARIED: usize = 2;
/// Rounds before this one are only a request.
const FIRST_WHOLE: usize = 4;
/// Rounds before this one ignore the budget. It waits until the first two have left a switch's window of one second.
const FIRST_BUDGETED: usize = 3;
const WINDOW: Duration = Duration::from_millis(1_050);
/// A port with spanning tree may begin to forward at any time until then, so no interval may exceed 5 s. The shorter limit leaves
/// time to wait for the budget.
const PORT_FORWARDS_WITHIN: Duration = Duration::from_secs(40);
const EARLY_INTERVALS: [Duration; 2] = [Duration::from_secs(3), Duration::from_secs(4)];
/// The round that is repeated meanwhile.
const LAST_EARLY: usize = 9;
/// Long intervals end at multiples of this, so that an idle host with many addresses wakes seldom.
const GRID: Duration = Duration::from_millis(100);

/// What is to be sent for an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Packets {
    All,
    One(AnnouncementPart),
}

/// The head of the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Announcement {
    pub(super) packets: Packets,
    /// It begins the rounds.
    pub(super) is_first: bool,
}

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Rounds {
    /// The next one, from 0, and since when it is due.
    next: usize,
    due: Instant,
    /// On how many links the address is.
    links: u64,
    /// Whether a whole announcement has left since the address has arrived.
    has_probed: bool,
    /// When round 0 left.
    #[cfg_attr(feature = "serde", serde(default))]
    began: Instant,
    /// The last round that ignores the budget.
    #[cfg_attr(feature = "serde", serde(default))]
    last_prompt: usize,
}

impl Rounds {
    /// With few addresses there is room for a reply after one second, which some routers need.
    const fn is_whole(self) -> bool {
        self.next >= FIRST_WHOLE || self.next == FIRST_BUDGETED && self.last_prompt == FIRST_BUDGETED
    }
}

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct AnnouncementQueue {
    /// The least time between two packets, if `announcement-rate` is set.
    spacing: Option<Duration>,
    rounds: AddressMap<Rounds>,
    /// The addresses whose next round is 0, another that ignores the budget, or a later one.
    waiting: [BTreeSet<(Instant, IpAddr)>; 3],
    /// The next packet of each announcement that has been divided.
    unfinished: BTreeMap<IpAddr, AnnouncementPart>,
    /// When `spacing` permits the next packet.
    free_at: Instant,
    /// When the budget will be full again.
    refilled_at: Instant,
    /// When repetitions may follow the last first announcement.
    quiet_until: Instant,
}

fn packets_of_whole(address: IpAddr) -> u64 {
    if address.is_ipv4() { 3 } else { 2 }
}

fn part_after(part: AnnouncementPart, address: IpAddr) -> Option<AnnouncementPart> {
    match part {
        AnnouncementPart::Request if address.is_ipv4() => Some(AnnouncementPart::Reply),
        AnnouncementPart::Request | AnnouncementPart::Reply => Some(AnnouncementPart::Probe),
        AnnouncementPart::Probe => None,
    }
}

impl AnnouncementQueue {
    pub(super) fn configure(&mut self, rate: Option<u32>) {
        self.spacing = rate.map(|rate| Duration(1_000_000_u64.div_ceil(rate.max(1).into())));
    }

    /// Whether the reply or the probe of some announcement is still to follow.
    pub(super) fn has_unfinished(&self) -> bool {
        !self.unfinished.is_empty()
    }

    /// Begins the rounds of an address, or begins them again.
    pub(super) fn start(&mut self, now: Instant, address: IpAddr, links: usize) {
        let before = self.rounds.get(&address).copied();
        // One that waits for its first round keeps its place.
        let due = before.filter(|it| it.next == 0).map_or(now, |it| it.due);
        let has_probed = before.is_some_and(|it| it.has_probed);
        self.stop(address);
        self.schedule(
            address,
            Rounds { next: 0, due, links: links as u64, has_probed, began: now, last_prompt: 0 },
        );
    }

    /// The addresses whose first round has left after a moment.
    pub(super) fn begun_after(&self, moment: Instant) -> impl Iterator<Item = IpAddr> {
        self.addresses()
            .filter(move |address| self.rounds.get(address).is_some_and(|rounds| rounds.began > moment))
    }

    pub(super) fn stop(&mut self, address: IpAddr) {
        self.unfinished.remove(&address);
        self.unschedule(address);
    }

    pub(super) fn contains(&self, address: IpAddr) -> bool {
        self.rounds.contains_key(&address)
    }

    pub(super) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.rounds.keys().copied()
    }

    /// Whether the first request since the address's rounds have begun is still to be sent.
    pub(super) fn awaits_request(&self, address: IpAddr) -> bool {
        self.rounds.get(&address).is_some_and(|it| it.next == 0)
    }

    /// Whether the first probe since its arrival is.
    pub(super) fn awaits_probe(&self, address: IpAddr) -> bool {
        self.rounds.get(&address).is_some_and(|it| !it.has_probed)
    }

    /// The index in `waiting`.
    fn rank(&self, rounds: Rounds) -> usize {
        match rounds.next {
            0 => 0,
            next if next <= rounds.last_prompt.max(1) => 1,
            _ => 2,
        }
    }

    fn schedule(&mut self, address: IpAddr, rounds: Rounds) {
        self.waiting[self.rank(rounds)].insert((rounds.due, address));
        self.rounds.insert(address, rounds);
    }

    fn unschedule(&mut self, address: IpAddr) -> Option<Rounds> {
        let rounds = self.rounds.remove(&address)?;
        self.waiting[self.rank(rounds)].remove(&(rounds.due, address));
        Some(rounds)
    }

    /// What a packet takes from the budget, as the time that refills it.
    fn cost(&self) -> Duration {
        Duration(PERIOD.0 / FEW.max(self.rounds.len() as u64))
    }

    /// The whole budget in the same unit.
    fn budget(&self) -> Duration {
        let burst = if self.rounds.len() as u64 > FEW { BURST_OF_MANY } else { BURST };
        self.cost().times(burst).max(BATCH.times(2))
    }

    /// When the budget has room for so many packets.
    fn affordable_at(&self, packets: u64) -> Instant {
        let needed = self.cost().times(packets).min(self.budget());
        Instant((self.refilled_at + needed).0.saturating_sub(self.budget().0))
    }

    /// The address whose turn is next, and from when on.
    fn head(&self) -> Option<(Instant, IpAddr)> {
        let [firsts, prompt, later] = &self.waiting;
        if let Some(&(due, address)) = firsts.first() {
            return Some((due.max(self.free_at), address));
        }
        if let Some(&address) = self.unfinished.keys().next() {
            let due = if self.spacing.is_some() { self.free_at } else { self.quiet_until };
            return Some((due, address));
        }
        let later = later.first().map(|&(due, address)| {
            let rounds = self.rounds.get(&address).expect("a waiting address has rounds");
            let packets = if rounds.is_whole() { packets_of_whole(address) } else { 1 };
            (due.max(self.affordable_at(packets * rounds.links)), address)
        });
        let (due, address) = prompt.first().copied().into_iter().chain(later).min()?;
        Some((due.max(self.quiet_until).max(self.free_at), address))
    }

    #[inline]
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        if self.rounds.is_empty() {
            return None;
        }
        let (due, _) = self.head()?;
        let is_batched = self.cost() < BATCH && self.spacing.is_none() && self.waiting[0].is_empty();
        Some(if is_batched { Instant(due.0.next_multiple_of(BATCH.0)) } else { due })
    }

    /// The address that [`take`](Self::take) would announce now.
    pub(super) fn due(&self, now: Instant) -> Option<IpAddr> {
        self.head().filter(|(due, _)| now >= *due).map(|(_, address)| address)
    }

    /// Takes the turn of the address that is [`due`](Self::due), while so many others are `arriving`.
    pub(super) fn take(&mut self, now: Instant, address: IpAddr, arriving: usize) -> Option<Announcement> {
        let mut rounds = self.unschedule(address)?;
        let is_first = rounds.next == 0;
        let is_restart = is_first && rounds.has_probed;
        let mut packets = Packets::All;
        if let Some(part) = self.unfinished.remove(&address) {
            packets = Packets::One(part);
            self.unfinished.extend(part_after(part, address).map(|next| (address, next)));
        } else {
            let whole = packets_of_whole(address) * rounds.links;
            let is_whole = match rounds.next {
                // A request is never delayed. If the rounds begin again and again, the rest is left out.
                0 => !rounds.has_probed || now >= self.affordable_at(whole + 2 * rounds.links),
                _ => rounds.is_whole(),
            };
            if !is_whole {
                packets = Packets::One(AnnouncementPart::Request);
            } else if self.spacing.is_some() || (is_first && arriving > MANY_ARRIVALS) {
                packets = Packets::One(AnnouncementPart::Request);
                self.unfinished
                    .extend(part_after(AnnouncementPart::Request, address).map(|next| (address, next)));
            }
            if is_first {
                rounds.began = now;
            }
            // Repetitions that ignore the budget follow only a round that was within it.
            if is_first && is_whole {
                let is_few = (self.rounds.len() + 1 + arriving) as u64 * rounds.links <= FEW;
                rounds.last_prompt = if is_few { FIRST_BUDGETED } else { FIRST_BUDGETED - 1 };
            }
            rounds.due = self.time_after(now, address, rounds);
            rounds.next += if is_first && !is_whole { 2 } else { 1 };
            if now.since(rounds.began) < PORT_FORWARDS_WITHIN {
                rounds.next = rounds.next.min(LAST_EARLY);
            }
        }
        rounds.has_probed |= matches!(packets, Packets::All | Packets::One(AnnouncementPart::Probe));
        self.schedule(address, rounds);
        if is_first {
            self.quiet_until = now + (QUIET + QUIET_PER_ARRIVAL.times(arriving as u64)).min(QUIET_MAX);
        }
        let sent = if packets == Packets::All { packets_of_whole(address) } else { 1 };
        self.count(now, rounds.links * sent, is_restart);
        Some(Announcement { packets, is_first })
    }

    fn count(&mut self, now: Instant, packets: u64, is_restart: bool) {
        // First announcements may exceed the budget, and leave it empty. Rounds that begin again also take the next packet's turn.
        let debt = if is_restart { self.cost() } else { Duration::ZERO };
        let limit = now + self.budget() + debt;
        self.refilled_at = (self.refilled_at.max(now) + self.cost().times(packets)).min(limit);
        if let Some(spacing) = self.spacing {
            self.free_at = now + spacing.times(packets);
        }
    }

    /// When the round is due that follows the one which leaves now.
    fn time_after(&self, now: Instant, address: IpAddr, rounds: Rounds) -> Instant {
        let round = rounds.next;
        if round + 1 == FIRST_BUDGETED {
            return (rounds.began + WINDOW).max(now + QUIET);
        }
        let interval = announce::interval(round, 0);
        let is_early = round >= FIRST_WHOLE && now.since(rounds.began) < PORT_FORWARDS_WITHIN;
        let [shortest, longest] =
            if is_early { EARLY_INTERVALS } else { [Duration(interval.0 / 2), interval] };
        if round + 1 < FIRST_VARIED || (self.rounds.len() as u64) < FEW {
            return now + interval.min(longest);
        }
        let bits = match address {
            IpAddr::V4(address) => address.to_bits().into(),
            IpAddr::V6(address) => (address.to_bits() ^ address.to_bits() >> 64) as u64,
        };
        let due =
            now + Rng::new(bits, now.since(rounds.began).as_secs() + round as u64).span(shortest, longest);
        if round < FIRST_WHOLE { due } else { Instant(due.0 - due.0 % GRID.0) }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::api::host::AnnouncementPart::{Probe, Reply, Request};

    type Packet = (Instant, IpAddr, AnnouncementPart);

    fn address(number: u32) -> IpAddr {
        (0x0a01_0000 + number).to_be_bytes().into()
    }

    /// The packets of two minutes. The rounds of all addresses begin at each of `starts`, in milliseconds.
    fn packets(count: u32, rate: Option<u32>, starts: &[u64]) -> Vec<Packet> {
        let mut queue = AnnouncementQueue::default();
        queue.configure(rate);
        let mut starts = starts.iter().map(|millis| Instant(millis * 1_000)).peekable();
        let mut sent = Vec::new();
        loop {
            let now = queue.next_deadline().into_iter().chain(starts.peek().copied()).min().unwrap();
            if now > Instant(120_000_000) {
                return sent;
            }
            if starts.next_if_eq(&now).is_some() {
                (0..count).for_each(|number| queue.start(now, address(number), 1));
            }
            while let Some(address) = queue.due(now) {
                match queue.take(now, address, 0).unwrap().packets {
                    Packets::All => sent.extend([Request, Reply, Probe].map(|part| (now, address, part))),
                    Packets::One(part) => sent.push((now, address, part)),
                }
            }
        }
    }

    fn most_in_a_second(sent: &[Packet]) -> usize {
        let from =
            |first: usize| sent[first..].partition_point(|(at, ..)| at.since(sent[first].0).0 < 1_000_000);
        (0..sent.len()).map(from).max().unwrap()
    }

    #[test]
    fn two_addresses_leave_room_for_five_probes_of_the_gateway_and_are_repeated_soon() {
        for count in [1, 2] {
            for starts in [&[0][..], &[0, 300], &[0, 2_500], &[0, 20_000]] {
                let sent = packets(count, None, starts);
                // No request waits, even if the rounds begin again within their first second.
                let most = if count == 2 && starts == [0, 300] { 12 } else { 10 };
                assert!(most_in_a_second(&sent) <= most, "{count} at {starts:?}: {sent:?}");
                let early = sent.iter().filter(|(at, _, part)| at.0 <= 200_000 && *part == Request);
                assert_eq!(early.count(), 3 * count as usize);
            }
        }
    }

    #[test]
    fn the_third_request_is_prompt_and_no_interval_of_the_first_40_s_exceeds_5_s() {
        for count in [1, 2, 3, 4, 10, 30, 200] {
            let sent = packets(count, None, &[0]);
            for one in (0..count).map(address) {
                let requests = sent.iter().filter(|(_, address, part)| *address == one && *part == Request);
                let times = Vec::from_iter(requests.map(|(at, ..)| at.0 / 1_000));
                assert!(times[2] <= 210, "{count}: {times:?}");
                assert!(
                    times.windows(2).all(|two| two[0] >= 40_000 || two[1] - two[0] <= 5_000),
                    "{count}: {times:?}"
                );
            }
            assert!(count > 3 || most_in_a_second(&sent) <= 15, "{count}");
        }
    }

    #[test]
    fn with_a_rate_all_requests_go_first_and_no_second_has_more() {
        let sent = packets(30, Some(20), &[0]);
        assert_eq!(most_in_a_second(&sent), 20);
        let of = |packets: &[Packet], wanted| {
            packets
                .iter()
                .filter(|(.., part)| *part == wanted)
                .map(|(_, address, _)| *address)
                .collect::<BTreeSet<_>>()
        };
        assert_eq!(of(&sent[..30], Request).len(), 30);
        assert_eq!([Reply, Probe].map(|part| of(&sent[30..90], part).len()), [30, 30]);
    }

    /// How many addresses a router has heard of after so many `seconds`, if it accepts `limit` packets a second.
    fn heard(sent: &[Packet], limit: u64, seconds: u64) -> usize {
        let mut busy_until = Instant::START;
        let mut heard = BTreeSet::new();
        for &(at, address, part) in sent {
            // It accepts five packets at once.
            if at.0 <= seconds * 1_000_000 && busy_until.since(at).0 <= 4_000_000 / limit {
                busy_until = busy_until.max(at) + Duration(1_000_000 / limit);
                heard.extend((part != Probe).then_some(address));
            }
        }
        heard.len()
    }

    #[test]
    fn a_routers_limit_lets_every_address_through_in_the_end() {
        for (count, limit, seconds) in [(30, 50, 2), (30, 15, 15), (100, 100, 3), (200, 50, 60)] {
            let heard = heard(&packets(count, None, &[0]), limit, seconds);
            assert_eq!(heard, count as usize, "{count} addresses, {limit} a second");
        }
    }

    #[test]
    fn far_more_addresses_than_the_limit_need_a_rate_for_the_last_few() {
        assert!(heard(&packets(1_000, None, &[0]), 200, 60) >= 990);
        assert_eq!(heard(&packets(1_000, Some(150), &[0]), 200, 7), 1_000);
    }
}
