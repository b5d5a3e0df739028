//! Single cases of the rule, and what it must allow.

mod random_steps;

use alloc::vec;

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
