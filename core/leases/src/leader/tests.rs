//! Tests of the leader's assignments, expiry queries and exclusions. They run its rounds without the rest of a node.
//!
//! # Context
//!
//! The tests play the part of `leading.rs`: they set a *goal* (a node for each address), record the nodes' *reports*, and
//! call `Leader::poll`. The leader *reaches* a node while it has given it an unexpired grant. It sends *expiry queries*
//! about nodes that it does not reach, and *excludes* a node that keeps it waiting for a second (`blocking.rs`).

use alloc::sync::Arc;

use super::*;
use crate::grants::{GrantRequest, HeartbeatId};
use crate::message::{Lists, Message};

/// The leading node.
const ME: Member = Member(0);

/// A leader, with the parts of its node's state that a round needs.
struct Fixture {
    leader: Leader,
    voters: Vec<Member>,
    /// The grants that the leader has given.
    grants: Grants,
    /// The grants that the leader has received.
    lease: OwnLease,
    /// The number of the last assignment or expiry query.
    sequence: u64,
}

impl Fixture {
    /// A new leader of this many voters, which has not heard from any.
    fn new(voters: u32) -> Self {
        let undoes_lapses = false;
        Self {
            leader: Leader::new(Term { number: 1, leader: ME, incarnation: 1 }, undoes_lapses),
            voters: (0..voters).map(Member).collect(),
            grants: Grants::default(),
            lease: OwnLease::default(),
            sequence: 0,
        }
    }

    /// The leader grants the heartbeat with this number of a node's first incarnation, and so reaches it for a second.
    fn grant(&mut self, now: Instant, member: Member, heartbeat: u64) {
        let heartbeat = HeartbeatId { incarnation: 1, number: heartbeat };
        let length = Duration::from_secs(1);
        self.grants.grant_or_deny(now, GrantRequest { from: member, heartbeat, length, is_eligible: true });
    }

    /// Runs one round, and returns the messages that it sends to single nodes.
    fn poll(&mut self, now: Instant) -> Vec<Message> {
        let mut view = View {
            now,
            me: ME,
            voters: &self.voters,
            timing: Timing::NORMAL,
            // These two are set only where one node is a quorum.
            apart_at: None,
            peer_timeout: None,
            reached: Members::default(),
            peers: &Peers::default(),
            lease: &self.lease,
            grants: &mut self.grants,
            sequence: &mut self.sequence,
            plants: Plants::default(),
        };
        let mut out = Vec::new();
        self.leader.poll(&mut view, &mut out);

        let mut messages = Vec::new();
        for effect in out {
            if let Effect::Send(_, message) = effect {
                messages.push(message);
            }
        }
        messages
    }

    /// Records a node's report and runs a round. Returns the numbers of the assignments that the leader sends.
    fn assignments_after(&mut self, member: Member, report: &Report) -> Vec<u64> {
        self.leader.record_report(member, report);

        let mut numbers = Vec::new();
        for message in self.poll(Instant::START) {
            if let Message::Assignment { number, .. } = message {
                numbers.push(number);
            }
        }
        numbers
    }
}

/// The report of a lease holder that has accepted the assignment with this number, and holds these addresses.
fn report(accepted: u64, holds: &[IpAddr]) -> Report {
    let lists = Lists { holds: holds.iter().copied().collect(), ..Lists::default() };
    Report {
        incarnation: 1,
        assignment: accepted,
        leased: true,
        digest: lists.digest(),
        lists: Some(Arc::new(lists)),
        ..Report::default()
    }
}

#[test]
fn a_node_that_lost_assigned_addresses_is_assigned_them_again() {
    let other = Member(1);
    let address = IpAddr::from([10, 0, 0, 1]);
    let mut fixture = Fixture::new(2);
    fixture.grant(Instant::START, other, 1);
    // Any number but 0 keeps the leader from sending itself a first assignment, which would take a number.
    fixture.leader.record_report(ME, &report(9, &[]));
    fixture.leader.set_goal(BTreeMap::from([(address, other)]));

    assert_eq!(fixture.assignments_after(other, &report(0, &[])), [1]);
    assert_eq!(fixture.assignments_after(other, &report(1, &[address])), []);

    // The node used external placement meanwhile, and holds nothing.
    assert_eq!(fixture.assignments_after(other, &report(1, &[])), [2]);
}

#[test]
fn no_confirmation_is_valid_beyond_the_silence_of_a_restarted_voter() {
    let mut fixture = Fixture::new(3);

    // Nobody confirms, so the validity doubles with each query until it reaches its limit.
    let mut longest = Duration::ZERO;
    for second in 1..10 {
        for message in fixture.poll(Instant::START + Duration::from_secs(second)) {
            if let Message::ExpiryQuery { validity, .. } = message {
                longest = longest.max(validity);
            }
        }
    }

    // This is the longest grant, which a restarted voter waits out before it grants again.
    assert_eq!(longest, Timing::NORMAL.longest());
}

/// The nodes that a leader excludes while it sends node 1 another assignment every 30 ms, for three seconds.
/// `acknowledges` turns the number of the last assignment into the one that the node reports.
fn excluded_while_the_goal_changes(acknowledges: impl Fn(u64) -> u64) -> Members {
    let busy = Member(1);
    let idle = Member(2);
    let mut fixture = Fixture::new(3);

    for step in 1..=100 {
        let now = Instant::START + Duration::from_millis(30 * u64::from(step));
        // Grants pass in both directions, so only a missing acknowledgement can cause an exclusion.
        for member in [busy, idle] {
            fixture.grant(now, member, step.into());
            fixture.lease.count_grant(member, now);
        }

        fixture.leader.record_report(ME, &report(1, &[]));
        fixture.leader.record_report(idle, &report(1, &[]));
        fixture.leader.record_report(busy, &report(acknowledges(fixture.sequence), &[]));
        fixture.leader.set_goal(BTreeMap::from([(IpAddr::from([10, 0, 0, step]), busy)]));
        fixture.poll(now);
    }

    fixture.leader.excluded()
}

#[test]
fn a_node_that_is_always_one_assignment_behind_is_not_excluded() {
    let excluded = excluded_while_the_goal_changes(|last| last.saturating_sub(1));
    assert_eq!(excluded, Members::default());
}

#[test]
fn a_node_that_acknowledges_no_assignment_is_excluded() {
    let excluded = excluded_while_the_goal_changes(|_| 0);
    assert_eq!(excluded, Members::from_iter([Member(1)]));
}
