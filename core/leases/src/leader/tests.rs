//! Tests of the leader's assignments.

use alloc::sync::Arc;

use super::*;
use crate::message::Lists;

#[test]
fn a_node_that_lost_assigned_addresses_is_assigned_them_again() {
    let (me, other) = (Member(0), Member(1));
    let address = IpAddr::from([10, 0, 0, 1]);
    let mut leader = Leader::new(Term { number: 1, leader: me, life: 1 }, false);
    let (mut grants, peers, mut sequence) = (Grants::default(), Peers::default(), 0);
    grants.request(Instant::START, other, (1, 1), Duration::from_secs(1), true);
    let mut assignments = |order: u64, holds: &[IpAddr]| {
        let lists = Lists { holds: holds.iter().copied().collect(), ..Lists::default() };
        let own = Report { life: 1, order: 9, leased: true, ..Report::default() };
        let digest = lists.digest();
        leader.record_report(me, &own);
        leader.record_report(other, &Report { order, digest, lists: Some(Arc::new(lists)), ..own });
        leader.set_goal(BTreeMap::from([(address, other)]));
        let mut out = Vec::new();
        let mut view = View {
            now: Instant::START,
            me,
            voters: &[me, other],
            timing: Timing::NORMAL,
            apart_at: None,
            timeout: None,
            reaches: Members::default(),
            peers: &peers,
            lease: &OwnLease::default(),
            grants: &mut grants,
            sequence: &mut sequence,
            plants: Plants::default(),
        };
        leader.poll(&mut view, &mut out);
        let number = |effect| {
            let Effect::Send(_, Message::Order { number, .. }) = effect else { return None };
            Some(number)
        };
        out.into_iter().filter_map(number).collect::<Vec<_>>()
    };
    assert_eq!(assignments(0, &[]), [1]);
    assert_eq!(assignments(1, &[address]), []);
    // The node used external placement meanwhile, and holds nothing.
    assert_eq!(assignments(1, &[]), [2]);
}

#[test]
fn no_confirmation_is_valid_beyond_the_silence_of_a_restarted_voter() {
    let (me, timing) = (Member(0), Timing::NORMAL);
    let mut leader = Leader::new(Term { number: 1, leader: me, life: 1 }, false);
    let (mut grants, mut sequence, mut out) = (Grants::default(), 0, Vec::new());
    for second in 1..10 {
        let mut view = View {
            now: Instant::START + Duration::from_secs(second),
            me,
            voters: &[0, 1, 2].map(Member),
            timing,
            apart_at: None,
            timeout: None,
            reaches: Members::default(),
            peers: &Peers::default(),
            lease: &OwnLease::default(),
            grants: &mut grants,
            sequence: &mut sequence,
            plants: Plants::default(),
        };
        leader.poll(&mut view, &mut out);
    }
    let validity = |effect| {
        let Effect::Send(_, Message::HasEnded { lasts, .. }) = effect else { return None };
        Some(lasts)
    };
    assert_eq!(out.into_iter().filter_map(validity).max(), Some(timing.longest()));
}

/// The nodes that a leader excludes while it sends node 1 another assignment every 30 ms, for three seconds.
/// `acknowledges` turns the number of the last assignment into the one that the node reports.
fn excluded_while_the_goal_changes(acknowledges: impl Fn(u64) -> u64) -> Members {
    let voters = [0, 1, 2].map(Member);
    let [me, busy, idle] = voters;
    let mut leader = Leader::new(Term { number: 1, leader: me, life: 1 }, false);
    let mut grants = Grants::default();
    let mut lease = OwnLease::default();
    let mut sequence = 0;
    let mut last_assignment = 0;

    for step in 1..=100 {
        let now = Instant::START + Duration::from_millis(30 * u64::from(step));
        for member in [busy, idle] {
            grants.request(now, member, (1, step.into()), Duration::from_secs(1), true);
            lease.count_grant(member, now);
        }

        let settled = Report { life: 1, order: 1, leased: true, ..Report::default() };
        leader.record_report(me, &settled);
        leader.record_report(idle, &settled);
        leader.record_report(busy, &Report { order: acknowledges(last_assignment), ..settled });
        leader.set_goal(BTreeMap::from([(IpAddr::from([10, 0, 0, step]), busy)]));

        let mut view = View {
            now,
            me,
            voters: &voters,
            timing: Timing::NORMAL,
            apart_at: None,
            timeout: None,
            reaches: Members::default(),
            peers: &Peers::default(),
            lease: &lease,
            grants: &mut grants,
            sequence: &mut sequence,
            plants: Plants::default(),
        };
        leader.poll(&mut view, &mut Vec::new());
        last_assignment = sequence;
    }
    leader.excluded()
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
