//! Ends a split brain between hosts that are not the two nodes of a pair, such as two clusters that start together.
//!
//! A *conflict* begins when this node receives a beacon that holds an address which it serves itself. The sender is a
//! *contender*. Each of the two then *echoes* the other: its beacons repeat the other's latest clock reading.
//!
//! This node *yields*, which means that it releases the address, only if all of these are true:
//!
//! - It can serve without other voters. A node that needs a majority never yields, because beacons can be forged.
//! - It ranks lower. [`compare_clusters`] decides first, then who has held the address for longer, then the lower node address.
//! - Recent echoes keep proving that the contender hears this node. A deaf host could not hear clients either.
//!
//! Both hosts apply the same order, so the one that ranks higher keeps serving. This file only repairs a split brain;
//! [`rivals`](super::rivals) prevents it.
//!
//! Each `Link` owns one `Conflicts`. `receiving.rs` calls `record_hold` and `record_release`, and has `rivals` bar what this
//! node yields. `link.rs` sends the echoes, and `mod.rs` expires conflicts. A `Sender` (`frame.rs`) is how a beacon
//! describes its node: `founded` dates its cluster, `generation` counts forced quorums, and `daemon` tells clones with one
//! node address apart.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::{Ordering, Reverse};
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::frame::{ECHOES_MAX, Echo, Echoes, Header, Sender, Stamp};

/// The interval between broadcasts while a conflict is being decided.
const REPEAT: Duration = Duration::from_millis(40);
/// How long those frequent broadcasts go on after a conflict has begun, or an echo has arrived.
const DECIDED_WITHIN: Duration = Duration::from_secs(1);
/// A conflict is over if two regular broadcasts, which are a second apart, have not confirmed it.
const EXPIRY: Duration = Duration::from_millis(2_500);
/// The greatest age of an echo that counts, and the longest gap in a run of echoes. An older echo may have waited in a queue.
const RECENT: Duration = Duration::from_millis(300);
/// Ages that differ by no more than this count as equal. It is the grant of the normal timing, and the same for both nodes.
const AGE_MARGIN: Duration = Duration::from_millis(433);
/// Delays can make each node believe that it is the longer holder. After this long, the one that would lose a tie yields.
const TIE_BREAK: Duration = Duration::from_millis(500);

/// Another daemon that holds some of this node's addresses.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Contender {
    sender: Sender,
    /// The clock reading in its latest beacon, which this node echoes.
    stamp: Stamp,
    addresses: BTreeMap<IpAddr, Conflict>,
}

/// The conflict with one contender over one address.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Conflict {
    /// When a beacon of the contender last held the address.
    heard: Instant,
    /// The latest run of beacons in which the contender has also echoed this node.
    echoed: Option<EchoRun>,
}

/// When the first and the last of an unbroken run of recent echoes arrived.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct EchoRun {
    first: Instant,
    last: Instant,
}

/// The conflicts on one link.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Conflicts {
    /// At most [`ECHOES_MAX`], so that each frame can echo all of them.
    contenders: Vec<Contender>,
    /// Until when this node broadcasts every [`REPEAT`].
    urgent_until: Instant,
}

/// Ranks two holders by their clusters. The greater one keeps the address.
///
/// A cluster that knows when it was founded wins, then the older one, then the one whose quorum was forced more often, and
/// then one that needs a majority.
fn compare_clusters(own: &Sender, other: &Sender) -> Ordering {
    fn rank(sender: &Sender) -> impl Ord {
        (sender.knows_cluster(), Reverse(sender.founded), sender.generation(), sender.needs_majority)
    }
    rank(own).cmp(&rank(other))
}

/// How long ago this daemon sent the beacon that `header` echoes. `None` if it echoes none of this daemon's.
fn echo_age(now: Instant, header: &Header<'_>, own: &Sender) -> Option<Duration> {
    let echo = header.echoes.iter().flatten().find(|echo| echo.daemon == own.daemon)?;
    Some(echo.stamp.age(now))
}

/// This node's side of a conflict.
#[derive(Clone, Copy)]
pub(super) struct OwnHold<'a> {
    pub(super) sender: &'a Sender,
    /// For how long this node has held the address, as its beacons state it.
    pub(super) age: Duration,
}

/// The contender's side of a conflict, from the beacon that has just arrived.
#[derive(Clone, Copy)]
pub(super) struct OtherHold<'a> {
    pub(super) header: &'a Header<'a>,
    /// For how long the contender has held the address.
    pub(super) age: Duration,
}

/// For how long the conflict has to last before this node yields; `None` if it never does.
///
/// `own_rank` compares this node's cluster with the contender's. The contender runs this function with the sides swapped, so
/// a change must not let both yield after the same wait.
fn wait_before_yielding(
    own_rank: Ordering,
    own_hold: OwnHold<'_>,
    other_hold: OtherHold<'_>,
) -> Option<Duration> {
    let own = own_hold.sender;
    let other = &other_hold.header.sender;
    if own.needs_majority {
        return None;
    }

    // The daemons decide between clones, which have the same node address.
    let loses_ties = (own.address, own.daemon) > (other.address, other.daemon);
    let ages_differ = other_hold.age.0.abs_diff(own_hold.age.0) > AGE_MARGIN.0;
    let is_junior = if ages_differ { own_hold.age < other_hold.age } else { loses_ties };
    match own_rank {
        Ordering::Less => Some(REPEAT),
        Ordering::Equal if is_junior => Some(REPEAT),
        Ordering::Equal if loses_ties => Some(TIE_BREAK),
        Ordering::Equal | Ordering::Greater => None,
    }
}

/// What this node has to do with a contested address.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// This node ranks higher, or the conflict is not decided yet.
    Keep,
    Yield,
}

/// An address that this node serves, and another host holds too.
pub(super) struct Contested {
    /// The other host's node address.
    pub(super) holder: IpAddr,
    pub(super) address: IpAddr,
}

impl Conflicts {
    /// Records a beacon that holds an address which this node serves too, and decides whether this node has to yield.
    pub(super) fn record_hold(
        &mut self,
        now: Instant,
        address: IpAddr,
        own_hold: OwnHold<'_>,
        other_hold: OtherHold<'_>,
    ) -> Outcome {
        let own = own_hold.sender;
        let header = other_hold.header;
        let other = &header.sender;
        let Some(contender) = Contender::find_or_add(&mut self.contenders, other) else {
            return Outcome::Keep;
        };
        contender.stamp = header.sent;
        let is_new = !contender.addresses.contains_key(&address);
        let conflict = contender.addresses.entry(address).or_default();
        conflict.heard = now;

        // Frequent broadcasts help only if the loser may yield. They go on only while the contender hears them.
        let own_rank = compare_clusters(own, other);
        let echo_age = echo_age(now, header, own);
        let is_decidable = match own_rank {
            Ordering::Less | Ordering::Equal => !own.needs_majority,
            Ordering::Greater => !other.needs_majority,
        };
        if is_decidable && (is_new || echo_age.is_some()) {
            self.urgent_until = now + DECIDED_WITHIN;
        }

        // Without a recent echo the contender may be deaf, or its beacon may be stale.
        let Some(echo_age) = echo_age.filter(|age| *age <= RECENT) else { return Outcome::Keep };
        let run_length = conflict.record_echo(now);

        let Some(wait) = wait_before_yielding(own_rank, own_hold, other_hold) else { return Outcome::Keep };

        // The contender gets time to yield first. It must still hold the address after it has received a beacon that this
        // node sent at least `wait` after the first echo.
        if run_length >= echo_age + wait { Outcome::Yield } else { Outcome::Keep }
    }

    /// Forgets the conflicts that have ended. Returns the addresses that this node has kept and the contender has not.
    pub(super) fn expire(&mut self, now: Instant, serves: impl Fn(IpAddr) -> bool) -> Vec<IpAddr> {
        let mut kept = Vec::new();
        for contender in &mut self.contenders {
            contender.addresses.retain(|address, _| serves(*address));

            let expired =
                contender.addresses.extract_if(.., |_, conflict| now.since(conflict.heard) >= EXPIRY);
            kept.extend(expired.map(|(address, _)| address));
        }

        self.contenders.retain(|contender| !contender.addresses.is_empty());
        kept
    }

    /// Records that a beacon of `sender` lists an address without holding it. Returns whether that ends a conflict.
    pub(super) fn record_release(&mut self, address: IpAddr, sender: &Sender) -> bool {
        let Some(contender) = Contender::find(&mut self.contenders, sender) else { return false };
        contender.addresses.remove(&address).is_some()
    }

    /// The echoes for this node's next beacon: one for each contender.
    pub(super) fn echoes(&self) -> Echoes {
        core::array::from_fn(|index| {
            let contender = self.contenders.get(index)?;
            Some(Echo { daemon: contender.sender.daemon, stamp: contender.stamp })
        })
    }

    /// The interval between broadcasts, if the regular ones are too few.
    pub(super) fn urgent_interval(&self, now: Instant) -> Option<Duration> {
        (now < self.urgent_until && !self.is_empty()).then_some(REPEAT)
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.contenders.is_empty()
    }

    /// Each contested address, once for each other holder.
    pub(super) fn contested(&self) -> impl Iterator<Item = Contested> {
        self.contenders.iter().flat_map(|contender| {
            contender
                .addresses
                .keys()
                .map(|address| Contested { holder: contender.sender.address, address: *address })
        })
    }
}

impl Contender {
    fn find<'a>(contenders: &'a mut [Self], sender: &Sender) -> Option<&'a mut Self> {
        contenders.iter_mut().find(|contender| contender.sender.is_same_daemon(sender))
    }

    /// Returns `None` if a frame has no room for another echo. The sender gets its turn when another conflict has ended.
    fn find_or_add<'a>(contenders: &'a mut Vec<Self>, sender: &Sender) -> Option<&'a mut Self> {
        if contenders.len() < ECHOES_MAX && Self::find(contenders, sender).is_none() {
            contenders.push(Self { sender: *sender, stamp: Stamp::default(), addresses: BTreeMap::new() });
        }
        Self::find(contenders, sender)
    }
}

impl Conflict {
    /// Records a recent echo. Returns for how long echoes have been arriving without a gap.
    fn record_echo(&mut self, now: Instant) -> Duration {
        let first = match self.echoed {
            Some(run) if now.since(run.last) <= RECENT => run.first,
            _ => now,
        };
        self.echoed = Some(EchoRun { first, last: now });
        now.since(first)
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::VecDeque;

    use standin_leases::node_list::GENERATION_SHIFT;

    use super::super::frame::Flags;
    use super::*;
    use crate::testing::host;

    // These tests count time in milliseconds.
    const TICK: u64 = 10;
    const RUN_LENGTH: u64 = 1_500;
    const REGULAR_INTERVAL: u64 = 1_000;
    /// For how long the first holder has held the address when a run begins.
    const FIRST_AGE: u64 = 600;
    /// The delays of one holder's beacons, up to the manual's limit. `None` loses all of them.
    const DELAYS: [Option<u64>; 4] = [None, Some(TICK), Some(50), Some(100)];

    /// What [`compare_clusters`] ranks a holder by.
    #[derive(Clone, Copy)]
    struct Cluster {
        founded: u64,
        generation: u64,
        needs_majority: bool,
    }

    /// From the lowest rank to the highest.
    const CLUSTERS: [Cluster; 6] = [
        Cluster { founded: 0, generation: 0, needs_majority: false },
        Cluster { founded: 7, generation: 0, needs_majority: false },
        Cluster { founded: 7, generation: 0, needs_majority: true },
        Cluster { founded: 7, generation: 1, needs_majority: false },
        Cluster { founded: 5, generation: 0, needs_majority: false },
        Cluster { founded: 5, generation: 0, needs_majority: true },
    ];

    fn sender(node: u8, daemon: u64, cluster: Cluster) -> Sender {
        Sender {
            address: host(node),
            list_name: 0,
            founded: cluster.founded,
            version: (cluster.generation << GENERATION_SHIFT, 0),
            is_paired: false,
            needs_majority: cluster.needs_majority,
            has_partner: false,
            daemon,
            pair: 0,
        }
    }

    fn instant(millis: u64) -> Instant {
        Instant((9_000 + millis) * 1_000)
    }

    /// A beacon on its way to the other holder.
    struct InFlight {
        arrives_at: u64,
        header: Header<'static>,
        age: Duration,
    }

    /// One of two hosts that hold the same address.
    struct Holder {
        sender: Sender,
        initial_age: u64,
        delay: Option<u64>,
        conflicts: Conflicts,
        in_flight: VecDeque<InFlight>,
        sent_at: u64,
        yielded_at: Option<u64>,
    }

    impl Holder {
        fn new(sender: Sender, initial_age: u64, delay: Option<u64>) -> Self {
            Self {
                sender,
                initial_age,
                delay,
                conflicts: Conflicts::default(),
                in_flight: VecDeque::new(),
                sent_at: 0,
                yielded_at: None,
            }
        }

        fn age(&self, millis: u64) -> Duration {
            Duration::from_millis(self.initial_age + millis)
        }

        fn receive_from(&mut self, other: &mut Self, millis: u64) {
            let Some(beacon) = other.in_flight.pop_front_if(|beacon| beacon.arrives_at <= millis) else {
                return;
            };

            let own = OwnHold { sender: &self.sender, age: self.age(millis) };
            let other = OtherHold { header: &beacon.header, age: beacon.age };
            if self.conflicts.record_hold(instant(millis), host(99), own, other) == Outcome::Yield {
                self.yielded_at.get_or_insert(millis);
            }
        }

        fn send_if_due(&mut self, millis: u64) {
            let Some(delay) = self.delay else { return };
            let now = instant(millis);
            let interval =
                self.conflicts.urgent_interval(now).map_or(REGULAR_INTERVAL, |interval| interval.0 / 1_000);
            let is_due = millis == 0 || millis - self.sent_at >= interval;
            if !is_due || self.yielded_at.is_some() {
                return;
            }

            let header = Header {
                sender: self.sender,
                grant: AGE_MARGIN,
                flags: Flags::empty(),
                sent: Stamp::at(now),
                echoes: self.conflicts.echoes(),
                gateways: &[],
            };
            self.in_flight.push_back(InFlight { arrives_at: millis + delay, header, age: self.age(millis) });
            self.sent_at = millis;
        }
    }

    /// Lets two holders exchange beacons. Returns when each has yielded.
    fn run(mut first: Holder, mut second: Holder) -> [Option<u64>; 2] {
        for millis in (0..RUN_LENGTH).step_by(TICK as usize) {
            first.receive_from(&mut second, millis);
            first.send_if_due(millis);
            second.receive_from(&mut first, millis);
            second.send_if_due(millis);
        }
        [first.yielded_at, second.yielded_at]
    }

    /// Runs one conflict and checks who yields. `first_rank` compares the first holder's cluster with the second's.
    fn check_conflict(senders: [Sender; 2], first_rank: Ordering, second_age: u64, delays: [Option<u64>; 2]) {
        let first = Holder::new(senders[0], FIRST_AGE, delays[0]);
        let second = Holder::new(senders[1], second_age, delays[1]);
        let yielded_at = run(first, second);

        let loser = match first_rank {
            Ordering::Less => 0,
            // The second has clearly held the address for longer.
            Ordering::Equal if second_age > 1_150 => 0,
            // The ages differ by about the margin, so the delays decide, and either may yield.
            Ordering::Equal if second_age > 1_000 => usize::from(yielded_at[0].is_none()),
            // The second also loses ties.
            Ordering::Equal | Ordering::Greater => 1,
        };
        let winner = 1 - loser;

        let case = (senders, second_age, delays, yielded_at);
        assert_eq!(yielded_at[winner], None, "{case:?}");
        if senders[loser].needs_majority || delays.contains(&None) {
            assert_eq!(yielded_at[loser], None, "{case:?}");
        } else {
            assert!(yielded_at[loser].is_some_and(|millis| millis <= 1_000), "{case:?}");
        }
    }

    fn check_all_ages_and_delays(senders: [Sender; 2], first_rank: Ordering) {
        // Ages matter only between equal clusters.
        let age_step = if first_rank == Ordering::Equal { 25 } else { 600 };
        for second_age in (0..=1_200).step_by(age_step) {
            for first_delay in DELAYS {
                for second_delay in DELAYS {
                    check_conflict(senders, first_rank, second_age, [first_delay, second_delay]);
                }
            }
        }
    }

    #[test]
    fn exactly_the_lower_ranking_holder_yields_within_a_second_unless_it_is_a_majority_or_unheard() {
        for (first_place, first_cluster) in CLUSTERS.into_iter().enumerate() {
            for (second_place, second_cluster) in CLUSTERS.into_iter().enumerate() {
                // As node 1, the second holder is a clone of the first.
                for second_node in [1, 2] {
                    let senders = [sender(1, 1, first_cluster), sender(second_node, 2, second_cluster)];
                    check_all_ages_and_delays(senders, first_place.cmp(&second_place));
                }
            }
        }
    }
}
