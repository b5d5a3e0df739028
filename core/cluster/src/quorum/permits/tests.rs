//! The real rule under the steps of the proof, drawn at random, and what it must allow.

use alloc::vec;

use standin_base::rng::Rng;

use super::*;
use crate::testing::host;

const FENCE: Duration = Duration::from_millis(20);
const LONGEST: Duration = Duration::from_millis(420);

/// A heartbeat that owns its lists.
#[derive(Clone)]
struct Sent {
    node: u8,
    incarnation: u64,
    number: u64,
    length: Duration,
    lists: Lists,
    leaving_is_open: bool,
}

impl Sent {
    fn new(node: u8, number: u64, holds: &[u8], leaving: &[u8]) -> Self {
        let lists = Lists { holds: addresses(holds), leaving: addresses(leaving), ..Lists::default() };
        Self { node, incarnation: 1, number, length: LONGEST, lists, leaving_is_open: false }
    }

    fn heartbeat(&self) -> Heartbeat<'_> {
        let &Self { node, incarnation, number, length, ref lists, leaving_is_open } = self;
        Heartbeat {
            node: host(node),
            incarnation,
            number,
            length,
            lists,
            digest: lists.digest(),
            leaving_is_open,
        }
    }
}

fn addresses(all: &[u8]) -> Addresses {
    all.iter().copied().map(host).collect()
}

const fn at(millis: u64) -> Instant {
    Instant(millis * 1_000)
}

fn permits(voters: u8) -> Permits {
    let mut permits = Permits::default();
    permits.set_voters((0..voters).map(host).collect());
    permits
}

#[derive(Clone)]
enum Message {
    Heartbeat(Sent),
    Grant { voter: u8, of: Sent, refused: Addresses },
    DeathNotice(u8, u64),
}

struct Node {
    /// Its clock's rate, in percent.
    rate: u64,
    last: Sent,
    silent_until: Instant,
    reservations: Reservations,
    permits: Permits,
    /// What its daemon has added to the kernel.
    added: Addresses,
    /// What earlier daemons have left there, and the deadline of their fence.
    left: Vec<(Addresses, Instant)>,
}

impl Node {
    const fn clock(&self, time: Instant) -> Instant {
        Instant(time.0 * self.rate / 100)
    }

    /// How many of its daemons answer for an address.
    fn holders(&self, time: Instant, address: IpAddr) -> usize {
        let all = self
            .left
            .iter()
            .map(|(added, end)| (added, *end))
            .chain([(&self.added, self.permits.deadline())]);
        all.filter(|(added, end)| added.contains(&address) && self.clock(time).since(*end) < FENCE).count()
    }

    fn send(&mut self, now: Instant, rng: &mut Rng) -> Message {
        if rng.chance(200_000) {
            let kinds = [100, 101].map(|address| (address, rng.below(4)));
            let list = |kind| kinds.iter().filter(|it| it.1 == kind).map(|it| host(it.0)).collect();
            self.last.lists = Lists { holds: list(0), leaving: list(1), ..Lists::default() };
        }
        self.last.incarnation += u64::from(rng.chance(50_000));
        self.last.number += 1;
        self.last.leaving_is_open = rng.chance(300_000);
        self.last.length = if rng.chance(300_000) { FENCE.times(3) } else { LONGEST };
        let named = self.last.heartbeat().named();
        self.added.retain(|address| named.contains(address));
        self.permits.send(now, &self.last.heartbeat(), FENCE);
        Message::Heartbeat(self.last.clone())
    }

    fn receive(&mut self, now: Instant, message: &Message, denies: bool) -> Option<Message> {
        match message {
            Message::Heartbeat(of) if denies || now < self.silent_until => {
                self.reservations.release(now, &of.heartbeat());
            }
            Message::Heartbeat(of) => {
                let refused = self.reservations.reserve(now, &of.heartbeat());
                return Some(Message::Grant { voter: self.last.node, of: of.clone(), refused });
            }
            Message::Grant { voter, of, refused } if of.incarnation == self.last.incarnation => {
                self.permits.granted(host(*voter), of.number, refused.clone());
            }
            Message::Grant { .. } => {}
            Message::DeathNotice(node, incarnation) => {
                self.reservations.death_notice(host(*node), *incarnation);
            }
        }
        None
    }

    fn restart(&mut self, now: Instant, voters: u8, has_guard: bool) -> Option<Message> {
        let notice = Message::DeathNotice(self.last.node, self.last.incarnation);
        let left = (core::mem::take(&mut self.added), self.permits.deadline());
        self.left.extend((!has_guard).then_some(left));
        (self.reservations, self.permits) = (Reservations::default(), permits(voters));
        (self.last.incarnation, self.last.number) = (self.last.incarnation + 1_000_000, 0);
        self.silent_until = now + with_drift(LONGEST);
        has_guard.then_some(notice)
    }
}

/// Returns how often an address was acquired.
fn run(seed: u64) -> usize {
    let rng = &mut Rng::new(seed, 0);
    let voters = rng.between(2, 5) as u8;
    let node = |node| Node {
        rate: rng.between(99, 101),
        last: Sent::new(node, 0, &[], &[]),
        silent_until: Instant::START,
        reservations: Reservations::default(),
        permits: permits(voters),
        added: Addresses::new(),
        left: Vec::new(),
    };
    // The last one has no vote.
    let mut nodes: Vec<Node> = (0..=voters).map(node).collect();
    let (mut time, mut acquired, mut network) = (at(1_000), 0, Vec::<(u8, Message)>::new());
    for step in 0..3_000 {
        time += Duration(rng.below(3_000));
        let mut who = rng.below(nodes.len() as u64) as u8;
        // Mostly the newest message arrives. Any other may arrive late, or again.
        let arrival = match rng.below(10) {
            0 => None,
            1 => rng.index(network.len().min(40)).map(|age| network[network.len() - 1 - age].clone()),
            _ => rng.index(network.len().min(3)).map(|age| network.remove(network.len() - 1 - age)),
        };
        who = arrival.as_ref().map_or(who, |(to, _)| *to);
        let node = &mut nodes[usize::from(who)];
        let now = node.clock(time);
        let sent = match arrival {
            Some((_, message)) => node.receive(now, &message, rng.chance(100_000)),
            None if rng.chance(15_000) => node.restart(now, voters, rng.chance(500_000)),
            None => Some(node.send(now, rng)),
        };
        match &sent {
            Some(grant @ Message::Grant { of, .. }) => network.push((of.node, grant.clone())),
            Some(message) => {
                network.extend((0..=voters).filter(|_| rng.chance(850_000)).map(|to| (to, message.clone())));
            }
            None => {}
        }
        let address = host(100 + rng.below(2) as u8);
        acquired += usize::from(node.permits.open(now, &[address]) && node.added.insert(address));
        node.permits.extend(now + Duration(rng.below(LONGEST.0)));
        for address in [100, 101].map(host) {
            let holders: usize = nodes.iter().map(|node| node.holders(time, address)).sum();
            assert!(holders <= 1, "seed {seed}, step {step}: {address} has {holders} holders");
        }
    }
    acquired
}

#[test]
fn arbitrary_requests_delays_duplicates_and_restarts_leave_one_holder() {
    let acquired: usize = (0..100).map(run).sum();
    assert!(acquired > 500, "only {acquired} acquisitions");
}

/// Whether a voter with these earlier grants refuses address 100 to node 9 at some time.
fn is_reserved(grants: &[(u64, &Sent)], time: Instant) -> bool {
    let mut voter = Reservations::default();
    for (millis, sent) in grants {
        voter.reserve(at(*millis), &sent.heartbeat());
    }
    !voter.reserve(time, &Sent::new(9, 1, &[100], &[]).heartbeat()).is_empty()
}

#[test]
fn a_reservation_lasts_from_the_newest_heartbeat_and_never_shrinks() {
    let (first, end) = (Sent::new(1, 1, &[100], &[]), at(10) + with_drift(LONGEST));
    let short = Sent { length: FENCE, ..Sent::new(1, 2, &[100], &[]) };
    for grants in [[(10, &first), (20, &short)], [(10, &first), (300, &first)], [(10, &short), (20, &first)]]
    {
        assert!(is_reserved(&grants, Instant(end.0 - 1)) && !is_reserved(&grants, end));
    }
}

#[test]
fn only_the_newest_heartbeat_begins_or_ends_a_reservation() {
    let holds = |number| Sent::new(1, number, &[100], &[]);
    let (omits, leaves) = (Sent::new(1, 2, &[], &[]), Sent::new(1, 2, &[], &[100]));
    let restarted = Sent { incarnation: 5_000, ..omits.clone() };
    for (first, second, stays) in [
        (&holds(1), &omits, false),
        (&holds(3), &omits, true),
        (&omits, &holds(1), false),
        (&holds(1), &leaves, true),
        (&leaves, &leaves, false),
        (&leaves, &Sent { leaving_is_open: true, ..leaves.clone() }, true),
        (&holds(1), &restarted, true),
    ] {
        assert_eq!(is_reserved(&[(10, first), (20, second)], at(30)), stays);
    }
    let leaves_again = Sent { number: 3, ..leaves.clone() };
    assert!(!is_reserved(&[(10, &holds(1)), (20, &leaves), (900, &leaves_again)], at(910)));
}

#[test]
fn a_death_notice_ends_only_the_reservation_of_its_daemon() {
    let mut voter = Reservations::default();
    voter.reserve(at(1), &Sent::new(1, 1, &[100], &[]).heartbeat());
    for (number, node, incarnation, refused) in [(1, 1, 5_000, &[100][..]), (2, 3, 1, &[100]), (3, 1, 2, &[])]
    {
        voter.death_notice(host(node), incarnation);
        assert_eq!(
            voter.reserve(at(2), &Sent::new(2, number, &[100, 101], &[]).heartbeat()),
            addresses(refused)
        );
    }
}

#[test]
fn a_refusal_limits_the_deadline_only_while_its_address_is_open() {
    let (mut holder, both) = (permits(5), [100, 101].map(host));
    let round = |holder: &mut Permits, number, refused: &[u8]| {
        holder.send(at(number * 100), &Sent::new(0, number, &[100, 101], &[]).heartbeat(), FENCE);
        [0, 1].into_iter().for_each(|voter| holder.granted(host(voter), number, Addresses::new()));
        holder.granted(host(2), number, addresses(refused));
        holder.granted(host(2), number - 1, Addresses::new());
        holder.extend(at(number * 100 + 400));
    };
    round(&mut holder, 1, &[101]);
    assert!(!holder.open(at(100), &both) && holder.deadline() == Instant::NEVER);
    round(&mut holder, 2, &[]);
    assert!(!holder.open(at(600), &both) && holder.open(at(599), &both));
    round(&mut holder, 3, &[101]);
    assert_eq!(
        (holder.deadline(), holder.expiring(at(600)), holder.refusers(&both)),
        (at(600), vec![host(101)], vec![host(2)])
    );
    holder.close(|address| address == host(101));
    assert_eq!(both.map(|address| holder.is_open(address)), [true, false]);
    holder.extend(at(900));
    assert_eq!(holder.deadline(), at(700));
}

#[test]
fn grants_from_before_a_break_count_for_nothing() {
    let mut holder = permits(3);
    for (number, holds) in [(1, &[100, 101][..]), (2, &[101]), (3, &[100, 101])] {
        holder.send(at(number), &Sent::new(0, number, holds, &[]).heartbeat(), FENCE);
    }
    (0..3).for_each(|voter| holder.granted(host(voter), 1, Addresses::new()));
    assert_eq!([100, 101].map(|address| holder.permit_end(host(address))), [Instant::START, at(401)]);
    holder.carry_over(addresses(&[100]), at(50));
    holder.extend(at(400));
    assert_eq!(holder.deadline(), at(50));
}

#[test]
fn an_address_is_closed_once_no_heartbeat_names_it() {
    let mut permits = permits(3);
    permits.carry_over(addresses(&[100, 101]), at(400));
    permits.send(at(0), &Sent::new(0, 1, &[100], &[]).heartbeat(), FENCE);
    assert!(permits.is_open(host(100)) && !permits.is_open(host(101)));
}

#[test]
fn a_reservation_ends_with_the_longest_grant_whatever_was_requested() {
    let mut reservations = Reservations::default();
    let endless = Sent { length: Duration(u64::MAX), ..Sent::new(1, 1, &[10], &[]) };
    assert!(reservations.reserve(at(0), &endless.heartbeat()).is_empty());
    let mut refused =
        |millis, number| reservations.reserve(at(millis), &Sent::new(2, number, &[10], &[]).heartbeat());
    assert_eq!(refused(30_000, 1), addresses(&[10]));
    assert!(refused(31_000, 2).is_empty());
}
