//! Two hosts that are not partners hold one address, and at least one receives the other's beacons.
//!
//! Each then echoes the other's beacons. A node that is a quorum alone yields if the other ranks higher, and its echoes keep
//! proving that it hears this node. A deaf host cannot hear clients either. A majority never yields: beacons can be forged.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::{Ordering, Reverse};
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::frame::{ECHOES_MAX, Echoes, Header, Sender, Stamp};

/// The interval between broadcasts while a conflict is being decided, and for how long they go on.
const REPEAT: Duration = Duration::from_millis(40);
const DECIDED_WITHIN: Duration = Duration::from_secs(1);
/// A conflict is over if two regular broadcasts have not confirmed it.
const EXPIRY: Duration = Duration::from_millis(2_500);
/// An older echo may have waited in a queue.
const RECENT: Duration = Duration::from_millis(300);
/// Ages that differ by no more than this count as equal. It is the grant of the normal timing, and the same for both nodes.
const AGE_MARGIN: Duration = Duration::from_millis(433);
/// Delays can make both nodes count themselves as senior. After this long the one that would lose a tie gives up.
const TIE_BREAK: Duration = Duration::from_millis(500);

/// Another daemon that holds some of this node's addresses.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Contender {
    sender: Sender,
    stamp: Stamp,
    addresses: BTreeMap<IpAddr, Conflict>,
}

#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Conflict {
    heard: Instant,
    /// When the first and the last of an unbroken run of recent echoes arrived.
    echoed: Option<(Instant, Instant)>,
}

/// The conflicts on one link.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Conflicts {
    contenders: Vec<Contender>,
    urgent_until: Instant,
}

/// The order of two holders as far as their lists decide it: by cluster as with heartbeats, then a majority first.
fn rank(one: &Sender, other: &Sender) -> Ordering {
    let key = |it: &Sender| (it.knows_cluster(), Reverse(it.founded), it.generation(), it.needs_majority);
    key(one).cmp(&key(other))
}

impl Conflicts {
    /// A beacon holds an address that this node holds too. Each node comes with the age that its beacons state. Returns
    /// whether this node has to yield.
    pub(super) fn hear(
        &mut self,
        now: Instant,
        address: IpAddr,
        (own, own_age): (&Sender, Duration),
        (from, age): (&Header<'_>, Duration),
    ) -> bool {
        let other = &from.sender;
        let order = rank(own, other);
        let Some(contender) = Contender::find_or_add(&mut self.contenders, other) else { return false };
        contender.stamp = from.sent;
        let is_new = !contender.addresses.contains_key(&address);
        let conflict = contender.addresses.entry(address).or_default();
        conflict.heard = now;
        let echo =
            from.echoes.iter().flatten().find(|(daemon, _)| *daemon == own.daemon).map(|(_, it)| it.age(now));
        let is_decidable = match order {
            Ordering::Less | Ordering::Equal => !own.needs_majority,
            Ordering::Greater => !other.needs_majority,
        };
        if is_decidable && (is_new || echo.is_some()) {
            self.urgent_until = now + DECIDED_WITHIN;
        }
        let Some(echo) = echo.filter(|age| *age <= RECENT) else { return false };
        let first =
            conflict.echoed.filter(|(_, last)| now.since(*last) <= RECENT).map_or(now, |(first, _)| first);
        conflict.echoed = Some((first, now));

        // The other has still held the address after it received what this node sent so long after the first echo.
        let has_lasted = |span: Duration| now.since(first) >= echo + span;
        let loses_ties = (own.address, own.daemon) > (other.address, other.daemon);
        let is_junior = if age.0.abs_diff(own_age.0) > AGE_MARGIN.0 { own_age < age } else { loses_ties };
        match order {
            _ if own.needs_majority => false,
            Ordering::Less => has_lasted(REPEAT),
            Ordering::Equal => is_junior && has_lasted(REPEAT) || loses_ties && has_lasted(TIE_BREAK),
            Ordering::Greater => false,
        }
    }

    /// Forgets the conflicts that have ended, and returns the addresses that this node has kept.
    pub(super) fn expire(&mut self, now: Instant, serves: impl Fn(IpAddr) -> bool) -> Vec<IpAddr> {
        let mut kept = Vec::new();
        for contender in &mut self.contenders {
            contender.addresses.retain(|address, _| serves(*address));
            let is_over = |_: &IpAddr, it: &mut Conflict| now.since(it.heard) >= EXPIRY;
            kept.extend(contender.addresses.extract_if(.., is_over).map(|(address, _)| address));
        }
        self.contenders.retain(|it| !it.addresses.is_empty());
        kept
    }

    /// A daemon's beacon lists an address without holding it. Returns whether that ends a conflict.
    pub(super) fn released(&mut self, address: IpAddr, by: &Sender) -> bool {
        self.contenders.iter_mut().any(|it| it.is(by) && it.addresses.remove(&address).is_some())
    }

    pub(super) fn echoes(&self) -> Echoes {
        core::array::from_fn(|at| self.contenders.get(at).map(|it| (it.sender.daemon, it.stamp)))
    }

    /// The interval between broadcasts, if the regular ones are too few.
    pub(super) fn urgency(&self, now: Instant) -> Option<Duration> {
        (now < self.urgent_until && !self.is_empty()).then_some(REPEAT)
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.contenders.is_empty()
    }

    /// The node address of each other holder, with each contested address.
    pub(super) fn iter(&self) -> impl Iterator<Item = (IpAddr, IpAddr)> {
        self.contenders.iter().flat_map(|it| it.addresses.keys().map(|address| (it.sender.address, *address)))
    }
}

impl Contender {
    fn is(&self, sender: &Sender) -> bool {
        (self.sender.address, self.sender.daemon) == (sender.address, sender.daemon)
    }

    /// None if a frame has no room for another echo. The sender gets its turn when another conflict has ended.
    fn find_or_add<'a>(all: &'a mut Vec<Self>, sender: &Sender) -> Option<&'a mut Self> {
        if all.len() < ECHOES_MAX && !all.iter().any(|it| it.is(sender)) {
            all.push(Self { sender: *sender, stamp: Stamp::default(), addresses: BTreeMap::new() });
        }
        all.iter_mut().find(|it| it.is(sender))
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::VecDeque;

    use standin_leases::node_list::GENERATION_SHIFT;

    use super::super::frame::Flags;
    use super::*;
    use crate::testing::host;

    const TICK: u64 = 10;

    fn sender(node: u8, founded: u64, generation: u64, needs_majority: bool) -> Sender {
        let (address, version) = (host(node), (generation << GENERATION_SHIFT, 0));
        Sender {
            address,
            list_name: 0,
            founded,
            version,
            is_paired: false,
            needs_majority,
            has_partner: false,
            daemon: 1,
            pair: 0,
        }
    }

    /// The millisecond at which each of two holders yields. A delay of `None` loses all of that node's beacons.
    fn run(senders: [Sender; 2], ages: [u64; 2], delays: [Option<u64>; 2]) -> [Option<u64>; 2] {
        let mut conflicts = [Conflicts::default(), Conflicts::default()];
        let mut under_way: [VecDeque<(u64, Header<'_>, Duration)>; 2] = Default::default();
        let (mut sent, mut yielded) = ([0; 2], [None; 2]);
        for (millis, at) in (0..150).flat_map(|tick| [(tick * TICK, 0), (tick * TICK, 1)]) {
            let (now, age) = (Instant((9_000 + millis) * 1_000), Duration::from_millis(ages[at] + millis));
            if under_way[1 - at].front().is_some_and(|(arrival, ..)| *arrival <= millis) {
                let (_, header, its_age) = under_way[1 - at].pop_front().unwrap();
                if conflicts[at].hear(now, host(99), (&senders[at], age), (&header, its_age)) {
                    yielded[at].get_or_insert(millis);
                }
            }
            let is_due = millis == 0
                || millis - sent[at] >= conflicts[at].urgency(now).map_or(1_000, |it| it.0 / 1_000);
            if let Some(delay) = delays[at].filter(|_| is_due && yielded[at].is_none()) {
                let (sender, echoes) = (senders[at], conflicts[at].echoes());
                let header = Header {
                    sender,
                    grant: AGE_MARGIN,
                    flags: Flags::empty(),
                    sent: Stamp::of(now),
                    echoes,
                    gateways: &[],
                };
                under_way[at].push_back((millis + delay, header, age));
                sent[at] = millis;
            }
        }
        yielded
    }

    /// Every combination of ranks, ages around the margin, and delays up to the manual's limit.
    #[test]
    fn exactly_the_lower_ranking_holder_yields_within_a_second_unless_it_is_a_majority_or_unheard() {
        // From the lowest rank to the highest.
        let ranks = [(0, 0, false), (7, 0, false), (7, 0, true), (7, 1, false), (5, 0, false), (5, 0, true)];
        let delays = [None, Some(TICK), Some(50), Some(100)];
        let pairs = |count: usize| (0..count * count).map(move |at| [at / count, at % count]);
        for (places, other_node) in pairs(ranks.len()).flat_map(|places| [(places, 1), (places, 2)]) {
            let mut senders = places.map(|at| sender(1, ranks[at].0, ranks[at].1, ranks[at].2));
            (senders[1].address, senders[1].daemon) = (host(other_node), 2);
            for age in (0..=1_200).step_by(if places[0] == places[1] { 25 } else { 600 }) {
                for delays in pairs(delays.len()).map(|both| both.map(|at| delays[at])) {
                    let yielded = run(senders, [600, age], delays);
                    let loser = match places[0].cmp(&places[1]) {
                        Ordering::Less => 0,
                        Ordering::Equal if age > 1_150 => 0,
                        Ordering::Equal if age > 1_000 => usize::from(yielded[0].is_none()),
                        Ordering::Equal | Ordering::Greater => 1,
                    };
                    let must_yield = !senders[loser].needs_majority && !delays.contains(&None);
                    assert_eq!(
                        (yielded[loser].map(|at| at <= 1_000), yielded[1 - loser]),
                        (must_yield.then_some(true), None),
                        "{senders:?}, age {age}, delays {delays:?}: {yielded:?}"
                    );
                }
            }
        }
    }
}
