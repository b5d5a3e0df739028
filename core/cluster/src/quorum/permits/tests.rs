//! Single cases of the rule for permits: what a voter's [`Reservations`] refuse, and what a holder's [`Permits`] allow.
//!
//! Nodes and addresses are both given as numbers for [`host`]. Nodes are below 10, and virtual IPs from 100 on.
//!
//! `permits.rs` states the rule. `reserve` returns the addresses that the voter refuses, and `granted` takes them as its last
//! argument. A heartbeat *names* its lists `holds` (assigned) and `leaving` (not removed yet). An address is *open* while it
//! may answer. `random_steps.rs` shares the helpers of this file.

mod random_steps;

use super::*;
use crate::testing::host;

/// How late the fence may close.
const FENCE: Duration = Duration::from_millis(20);
/// The length that heartbeats request, unless a test shortens it. Their permits last 400 ms.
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
    /// A heartbeat of the node's first incarnation.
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

fn addresses(numbers: &[u8]) -> Addresses {
    numbers.iter().copied().map(host).collect()
}

/// An instant, given in milliseconds.
const fn at(millis: u64) -> Instant {
    Instant(millis * 1_000)
}

/// A holder whose voters are the nodes below `voters`.
fn permits(voters: u8) -> Permits {
    let mut permits = Permits::default();
    permits.set_voters((0..voters).map(host).collect());
    permits
}

/// A voter that has granted these heartbeats, each at a time in milliseconds.
fn voter_after(grants: &[(u64, &Sent)]) -> Reservations {
    let mut voter = Reservations::default();
    for (millis, sent) in grants {
        voter.reserve(at(*millis), &sent.heartbeat());
    }
    voter
}

/// Whether a voter would refuse address 100 to another node at some time.
fn is_reserved(voter: &Reservations, time: Instant) -> bool {
    let rival = Sent::new(9, 1, &[100], &[]);
    !voter.clone().reserve(time, &rival.heartbeat()).is_empty()
}

/// Whether address 100 is reserved just after two heartbeats have arrived in this order.
fn is_reserved_after(first: &Sent, second: &Sent) -> bool {
    is_reserved(&voter_after(&[(10, first), (20, second)]), at(30))
}

/// A heartbeat of node 1 that holds address 100.
fn holds(number: u64) -> Sent {
    Sent::new(1, number, &[100], &[])
}

/// A heartbeat of node 1 that is releasing address 100.
fn leaves(number: u64) -> Sent {
    Sent::new(1, number, &[], &[100])
}

/// A heartbeat of node 1 that names no address.
fn omits(number: u64) -> Sent {
    Sent::new(1, number, &[], &[])
}

/// An incarnation so far from the first that it belongs to another daemon: `is_same_daemon` allows less than 1,000.
const RESTARTED: u64 = 5_000;

#[test]
fn a_reservation_lasts_from_the_newest_heartbeat_and_never_shrinks() {
    let long = holds(1);
    let short = Sent { length: FENCE, ..holds(2) };
    let end = at(10) + with_drift(LONGEST);

    for (case, grants) in [
        ("a shorter request follows", [(10, &long), (20, &short)]),
        ("a copy arrives late", [(10, &long), (300, &long)]),
        ("the longer request was overtaken", [(10, &short), (20, &long)]),
    ] {
        let voter = voter_after(&grants);
        assert!(is_reserved(&voter, Instant(end.0 - 1)), "{case}");
        assert!(!is_reserved(&voter, end), "{case}");
    }
}

#[test]
fn only_the_newest_heartbeat_begins_or_ends_a_reservation() {
    assert!(!is_reserved_after(&holds(1), &omits(2)), "a newer omission ends it");
    assert!(is_reserved_after(&holds(3), &omits(2)), "an overtaken omission does not end it");
    assert!(!is_reserved_after(&omits(2), &holds(1)), "an overtaken request does not begin it");
}

#[test]
fn a_restarted_daemon_does_not_end_the_reservation_of_its_predecessor() {
    assert!(is_reserved_after(&holds(1), &Sent { incarnation: RESTARTED, ..omits(2) }));
}

#[test]
fn a_leaving_address_stays_reserved() {
    assert!(is_reserved_after(&holds(1), &leaves(2)));
}

#[test]
fn a_leaving_address_begins_a_reservation_only_if_it_is_open() {
    assert!(!is_reserved_after(&leaves(2), &leaves(2)));
    assert!(is_reserved_after(&leaves(2), &Sent { leaving_is_open: true, ..leaves(2) }));
}

#[test]
fn a_leaving_address_does_not_revive_an_expired_reservation() {
    let voter = voter_after(&[(10, &holds(1)), (20, &leaves(2)), (900, &leaves(3))]);
    assert!(!is_reserved(&voter, at(910)));
}

#[test]
fn a_death_notice_ends_only_the_reservation_of_its_daemon() {
    let mut voter = voter_after(&[(1, &holds(1))]);
    let rival = Sent::new(2, 1, &[100, 101], &[]);

    voter.death_notice(host(1), RESTARTED);
    assert_eq!(voter.reserve(at(2), &rival.heartbeat()), addresses(&[100]), "another daemon has died");

    voter.death_notice(host(3), 1);
    assert_eq!(voter.reserve(at(2), &rival.heartbeat()), addresses(&[100]), "another node has died");

    voter.death_notice(host(1), 2);
    assert_eq!(voter.reserve(at(2), &rival.heartbeat()), addresses(&[]), "its next incarnation has died");
}

/// Node 0 names addresses 100 and 101 at `number` times 100 ms. Three voters grant that, and the third refuses `refused`.
///
/// With five voters those three are a bare majority, so one refusal denies the permit. A permit ends 400 ms after the round.
fn heartbeat_round(holder: &mut Permits, number: u64, refused: &[u8]) {
    holder.send(at(number * 100), &Sent::new(0, number, &[100, 101], &[]).heartbeat(), FENCE);
    holder.granted(host(0), number, Addresses::new());
    holder.granted(host(1), number, Addresses::new());
    holder.granted(host(2), number, addresses(refused));

    // A late grant for the previous heartbeat must not replace the refusal.
    holder.granted(host(2), number - 1, Addresses::new());
    holder.extend(at(number * 100 + 400));
}

#[test]
fn no_address_of_a_group_opens_while_one_is_refused() {
    let mut holder = permits(5);
    heartbeat_round(&mut holder, 1, &[101]);

    assert!(!holder.open(at(100), &[host(100), host(101)]));
    // `NEVER` means that nothing is open.
    assert_eq!(holder.deadline(), Instant::NEVER);
}

#[test]
fn an_address_opens_only_if_its_permit_lasts_beyond_the_needed_time() {
    let mut holder = permits(5);
    heartbeat_round(&mut holder, 1, &[]);

    assert!(!holder.open(at(500), &[host(100)]));
    assert!(holder.open(at(499), &[host(100)]));
}

#[test]
fn a_refusal_limits_the_deadline_only_while_its_address_is_open() {
    let mut holder = permits(5);
    let both = [host(100), host(101)];
    heartbeat_round(&mut holder, 1, &[101]);
    heartbeat_round(&mut holder, 2, &[]);
    assert!(holder.open(at(599), &both));

    heartbeat_round(&mut holder, 3, &[101]);
    assert_eq!(holder.deadline(), at(600));
    assert_eq!(holder.expiring(at(600)), [host(101)]);
    assert_eq!(holder.refusers(&both), [host(2)]);

    holder.close(|address| address == host(101));
    assert!(holder.is_open(host(100)));
    assert!(!holder.is_open(host(101)));

    holder.extend(at(900));
    assert_eq!(holder.deadline(), at(700));
}

#[test]
fn grants_from_before_a_break_count_for_nothing() {
    // The second heartbeat omits address 100, and only the first is granted.
    let mut holder = permits(3);
    holder.send(at(1), &Sent::new(0, 1, &[100, 101], &[]).heartbeat(), FENCE);
    holder.send(at(2), &Sent::new(0, 2, &[101], &[]).heartbeat(), FENCE);
    holder.send(at(3), &Sent::new(0, 3, &[100, 101], &[]).heartbeat(), FENCE);
    for voter in 0..3 {
        holder.granted(host(voter), 1, Addresses::new());
    }

    assert_eq!(holder.permit_end(host(100)), Instant::START);
    assert_eq!(holder.permit_end(host(101)), at(401));

    // Nor do those grants extend the deadline of an address that is open for another reason.
    holder.carry_over(addresses(&[100]), at(50));
    holder.extend(at(400));
    assert_eq!(holder.deadline(), at(50));
}

#[test]
fn an_address_is_closed_once_no_heartbeat_names_it() {
    let mut holder = permits(3);
    holder.carry_over(addresses(&[100, 101]), at(400));

    holder.send(at(0), &Sent::new(0, 1, &[100], &[]).heartbeat(), FENCE);

    assert!(holder.is_open(host(100)));
    assert!(!holder.is_open(host(101)));
}

#[test]
fn a_reservation_ends_with_the_longest_grant_whatever_was_requested() {
    let endless = Sent { length: Duration(u64::MAX), ..holds(1) };
    let voter = voter_after(&[(0, &endless)]);

    // The longest grant is `EXTERNAL_GRANT`, 30 s, and the margin for drift adds about 3 %.
    assert!(is_reserved(&voter, at(30_000)));
    assert!(!is_reserved(&voter, at(31_000)));
}
