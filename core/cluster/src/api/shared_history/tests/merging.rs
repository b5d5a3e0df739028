//! The laws of the merge, its limits, and the fetching of records.

use super::*;
use crate::api::shared_history::HistoryDigest;
use crate::api::shared_history::address_set::AddressSet;
use crate::api::shared_history::record::{Record, RecordId, TIME_MAX};
use crate::api::shared_history::record_set::{Batch, EVENTS_MAX, RecordSet};

fn union(one: &RecordSet, other: &RecordSet) -> RecordSet {
    let mut union = one.clone();
    union.merge(other.clone().into());
    union
}

fn check_laws([a, b, c]: [&RecordSet; 3]) {
    assert!(union(a, b) == union(b, a), "not commutative");
    assert!(union(&union(a, b), c) == union(a, &union(b, c)), "not associative");
    assert!(union(a, a) == *a, "not idempotent");
}

/// An author's records of these failovers, added at once.
fn failovers(author: u8, serials: impl Iterator<Item = u64>) -> SharedHistory {
    let mut history = SharedHistory::new(host(author));
    history.import(&Vec::from_iter(serials.map(failover)));
    history
}

proptest! {
    #![proptest_config(seeded(64))]

    #[test]
    fn the_order_of_merges_does_not_matter(a in any_history(1), b in any_history(2), c in any_history(3)) {
        let [a, b, c] = [a, b, c].map(|history| history.records.shared);
        check_laws([&a, &b, &c]);
        check_laws([&a, &union(&a, &b).withheld(), &b]);
    }

    #[test]
    fn fetching_gives_both_nodes_the_union(a in any_history(1), b in any_history(2)) {
        let whole = union(&a.records.shared, &b.records.shared);

        prop_assert_eq!(&merged(&a, &b).records.shared, &whole);
        prop_assert_eq!(merged(&b, &a).digest(), whole.digest());
    }

    #[test]
    fn a_set_of_addresses_survives_its_text(near in prop::collection::vec(0..200_u32, 1..80), far: Vec<IpAddr>) {
        let mut addresses: Vec<IpAddr> = near.into_iter().map(address).chain(far).collect();
        let set: AddressSet = addresses.iter().copied().collect();
        addresses.sort();
        addresses.dedup();

        prop_assert_eq!(Vec::from_iter(set.iter()), addresses.clone());
        prop_assert_eq!(set.len(), addresses.len());
        for number in 0..200 {
            prop_assert_eq!(set.contains(address(number)), addresses.contains(&address(number)));
        }
        prop_assert_eq!(AddressSet::parse(&alloc::format!("{set}")), Some(set));
    }
}

proptest! {
    #![proptest_config(seeded(4))]

    /// The sets have different events, and the same ones, in every part of the time.
    #[test]
    fn the_order_of_merges_does_not_matter_at_the_limit(firsts in [1..600_u64, 1..600_u64, 1..600_u64]) {
        let sets = [1, 2, 3].map(|author| {
            let serials = (firsts[author - 1]..).step_by(author).take(700);
            failovers(author as u8, serials).records.shared
        });

        prop_assert!(union(&sets[0], &sets[2]).forgotten().is_some());
        check_laws([&sets[0], &sets[1], &sets[2]]);
        check_laws([&sets[1], &sets[0], &sets[2]]);
    }
}

#[test]
fn the_limit_counts_events_and_not_their_records() {
    let [one, other] = [1, 2].map(|author| failovers(author, 1..=1_200));

    let account = merged(&one, &other).account();

    assert_eq!(account.events().len(), EVENTS_MAX);
    assert_eq!(account.events()[0].began, at(2_010));
    assert!(account.complete_since().is_some_and(|since| at(2_000) <= since && since <= at(2_010)));
}

#[test]
fn a_node_whose_clock_is_far_behind_keeps_its_new_records() {
    let full = failovers(1, 1..=1_200);
    let mut late = merged(&SharedHistory::new(host(2)), &full);

    write(&mut late, entry(-1_000_000_000, (1, 1_201), (2, 1_202), unhealthy(1)));

    let account = merged(&full, &late).account();
    assert_eq!(account.events().last().map(|event| &event.cause), Some(&unhealthy(1)));
}

#[test]
fn a_clock_that_was_far_ahead_does_not_date_the_limit() {
    let mut history = history_of(1, [placed(1_000_000_000, (1, 1))]);

    history.import(&Vec::from_iter((1..=1_200).map(failover)));

    assert_eq!(history.account().complete_since(), Some(at(2_011)));
}

#[test]
fn local_records_from_before_the_limit_are_not_shown() {
    let old = history_of(2, [entry(-100, (2, 0), (1, 0), lost(2))]);
    let full = failovers(1, 1..=1_200);

    assert!(merged(&old, &full).account().events() == full.account().events());
}

#[test]
fn a_damaged_mark_erases_nothing() {
    let set = history_of(1, [failover(1)]).records.shared;
    let mut batch = Batch::from(set.clone());

    batch.forgotten = Some(RecordId { sequence: TIME_MAX - 1, fingerprint: 0 });

    assert_eq!(RecordSet::from(batch), set);
}

#[test]
fn a_node_goes_on_recording_after_the_highest_sequence() {
    let mut history = SharedHistory::new(host(1));
    history.record(UnixMicros(TIME_MAX), &[failover(1)]);

    write(&mut history, failover(2));

    assert_eq!(history.account().events().len(), 2);
}

#[test]
fn a_new_event_costs_a_few_records() {
    let mut ahead = failovers(1, 1..=900);
    let mut behind = merged(&SharedHistory::new(host(2)), &ahead);
    write(&mut ahead, failover(901));

    let replies = fetch(&mut behind, &ahead);

    assert_eq!(behind.digest(), ahead.digest());
    assert_eq!(replies.len(), 1);
    assert!(replies[0].batch.records.len() < 20);
}

#[test]
fn a_record_without_a_serial_stays_local() {
    let history = history_of(1, [entry(0, (1, 0), (2, 0), lost(1))]);

    assert_eq!(history.digest(), SharedHistory::new(host(2)).digest());
    assert!(history.account().events()[0].is_local);
}

#[test]
fn the_digest_does_not_depend_on_private_text() {
    let [secret, other] =
        [unhealthy(1), unhealthy(1).withheld()].map(|why| history_of(1, [entry(0, (1, 1), (2, 2), why)]));

    assert_eq!(secret.digest(), other.digest());
}

#[test]
fn a_public_copy_gets_its_private_text_back() {
    let original = history_of(1, [entry(0, (1, 1), (2, 2), unhealthy(1))]);
    let public = SharedHistory::resume(host(2), original.stored().withheld(), None);

    assert_eq!(public.account().events()[0].cause, unhealthy(1).withheld());
    assert_eq!(merged(&public, &original).stored(), original.stored());
    assert_eq!(merged(&original, &public).stored(), original.stored());
}

#[test]
fn an_overlong_cause_loses_its_private_text() {
    let why = Cause::of_reported(&alloc::format!("it failed: {}", SECRET.repeat(1_000)));
    let history = history_of(1, [entry(0, (1, 1), (2, 2), why.clone())]);

    assert_eq!(history.account().events()[0].cause, why.withheld());
}

#[test]
fn a_record_beyond_the_limits_is_refused() {
    let valid = Batch::from(history_of(1, [failover(1)]).records.shared).records.remove(0);
    let damages: [fn(&mut Record); 4] = [
        |record| record.sequence = i64::MAX,
        |record| record.began = -1,
        |record| record.addresses = (0..10_000).map(address).collect(),
        |record| record.cause = Cause::of_reported(&SECRET.repeat(1_000)),
    ];

    for damage in damages {
        let mut record = (*valid).clone();
        damage(&mut record);
        assert!(!RecordSet::default().merge(Batch { forgotten: None, records: [record.into()].into() }));
    }
}

#[test]
fn an_equal_history_is_not_fetched() {
    let mut history = history_of(1, [failover(1)]);

    history.peer_reported(host(2), Some(history.digest()));

    assert_eq!(history.next_poll(), None);
    assert_eq!(history.poll(second(9)), None);
}

#[test]
fn a_differing_history_is_fetched_once() {
    let mut history = history_of(1, [failover(1)]);
    let empty = SharedHistory::new(host(2));
    history.peer_reported(host(2), Some(empty.digest()));

    let fetch = history.poll(second(1)).unwrap();
    history.receive(second(1), host(2), empty.answer(&fetch.request));
    assert_eq!(history.next_poll(), None);

    history.peer_reported(host(2), Some(HistoryDigest(7)));
    assert!(history.poll(second(2)).is_some());
}

#[test]
fn a_silent_peer_yields_its_turn_and_is_asked_again() {
    let mut history = SharedHistory::new(host(1));
    let answering = history_of(3, [failover(1)]);
    history.peer_reported(host(2), Some(HistoryDigest(7)));
    history.peer_reported(host(3), Some(answering.digest()));

    let mut asked = Vec::new();
    for now in 0..30 {
        let Some(fetch) = history.poll(second(now)) else { continue };
        asked.push((now, fetch.peer));
        if fetch.peer == host(3) {
            history.receive(second(now), host(3), answering.answer(&fetch.request));
        }
    }

    let expected = [(0, 2), (2, 3), (3, 2), (6, 2), (10, 2), (16, 2), (26, 2)];
    assert_eq!(asked, expected.map(|(now, peer)| (now, host(peer))));
}

#[test]
fn a_lost_peer_is_not_waited_for() {
    let mut history = SharedHistory::new(host(1));
    history.peer_reported(host(2), Some(HistoryDigest(7)));
    history.peer_reported(host(3), Some(HistoryDigest(8)));
    history.poll(second(1));

    history.peer_reported(host(2), None);

    assert_eq!(history.poll(second(1)).map(|fetch| fetch.peer), Some(host(3)));
}
