//! What the account makes of the records of several nodes.

use super::*;
use crate::api::attribution::Attribution;
use crate::api::cause::Blindness;
use crate::api::service_types::MissingService;
use crate::api::shared_history::account::spans::SpanState;
use crate::api::shared_history::account::{Account, AccountEvent, EventDowntime};

const ONE_SECOND: EventDowntime = EventDowntime::Exact(Duration::from_secs(1));

/// The account that all these nodes give once they have exchanged their records.
fn common_account(histories: &[SharedHistory]) -> Account {
    let account_of =
        |own: &SharedHistory| histories.iter().fold(own.clone(), |all, other| merged(&all, other)).account();
    let account = account_of(&histories[0]);
    for history in &histories[1..] {
        assert_eq!(account_of(history).events(), account.events());
    }
    account
}

/// The hosts that the address has left and reached with each event.
fn path(account: &Account) -> Vec<(u8, u8)> {
    let number = |address: Option<IpAddr>| (1..9).find(|number| Some(host(*number)) == address).unwrap_or(0);
    account.events().iter().map(|event| (number(event.from), number(event.to))).collect()
}

fn last(account: &Account) -> &AccountEvent {
    account.events().last().unwrap()
}

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// What a node without a quorum records when it sees the holder again.
fn out_of_sight(began: i64, ended: i64, from: Held, to: Held) -> MoveRecord {
    let why = Cause::OutOfSight { has_moved: true, blindness: Blindness::NoQuorum };
    MoveRecord { downtime: None, had_quorum: false, ended_micros: at(ended).0, ..entry(began, from, to, why) }
}

/// What a node records that has started a second before the address was served again.
fn after_crash(started: i64, from: u8, to: Held) -> MoveRecord {
    MoveRecord { had_quorum: false, at_least: true, ..entry(started, (from, 0), to, Cause::UnservedAtStart) }
}

fn found(time: i64, to: Held) -> MoveRecord {
    MoveRecord { had_quorum: false, ..entry(time, NOBODY, to, Cause::FoundServing { node: node(to.0) }) }
}

fn service_gap(began: i64, holder: Held) -> MoveRecord {
    entry(began, holder, holder, Cause::ServiceDown { missing: MissingService::CheckDown("web".into()) })
}

#[test]
fn a_node_with_a_quorum_beats_the_former_holder_which_beats_the_lowest_node() {
    let moved = entry(0, (2, 1), (3, 2), unhealthy(2));
    let author = |quorums: [bool; 3]| {
        let histories = [1, 2, 3].map(|author| {
            history_of(author, [MoveRecord { had_quorum: quorums[usize::from(author) - 1], ..moved.clone() }])
        });
        last(&common_account(&histories)).author
    };

    assert_eq!(author([true, true, true]), host(2));
    assert_eq!(author([true, false, true]), host(1));
    assert_eq!(author([false, false, true]), host(3));
}

#[test]
fn the_holders_stall_explains_its_loss_and_makes_the_downtime_a_bound() {
    let stall = Cause::Stalled { node: node(1), length: seconds(9), tolerated: seconds(1) };
    let holder = history_of(1, [MoveRecord { why: stall.clone(), ..out_of_sight(0, 9, (1, 1), (2, 2)) }]);

    let account = common_account(&[holder, history_of(2, [entry(0, (1, 1), (2, 2), lost(1))])]);

    assert_eq!(path(&account), [(1, 2)]);
    assert_eq!(last(&account).cause, stall);
    assert_eq!(last(&account).downtime, EventDowntime::AtMost(seconds(1)));
}

#[test]
fn the_downtime_is_a_bound_if_the_holder_only_seemed_lost() {
    let holder = history_of(1, [out_of_sight(0, 9, (1, 1), (2, 2))]);

    let account = common_account(&[holder, history_of(2, [entry(0, (1, 1), (2, 2), lost(1))])]);

    assert_eq!(last(&account).downtime, EventDowntime::AtMost(seconds(1)));
}

#[test]
fn an_outage_does_not_hide_the_local_move_just_before_it() {
    let end = MoveRecord { downtime: Some(seconds(99)), at_most: true, ..placed(100, (2, 102)) };

    let history = history_of(2, [entry(0, (1, 0), (2, 0), lost(1)), end]);

    assert_eq!(path(&history.account()), [(1, 2), (2, 2)]);
}

#[test]
fn a_record_that_names_the_operator_wins() {
    let named = Cause::from(Reason::Manual).ordered_by(Some(Attribution::new("admin", "a test")));
    let holder = history_of(1, [entry(0, (1, 1), (2, 2), Reason::Manual.into())]);

    let account = common_account(&[holder, history_of(2, [entry(0, (1, 1), (2, 2), named.clone())])]);

    assert_eq!(last(&account).cause, named);
    assert!(last(&account).is_planned);
}

#[test]
fn a_node_that_has_missed_moves_adds_none() {
    let witness = history_of(2, [failover(1), failover(2), entry(30, (1, 3), (3, 4), lost(1))]);

    let account = common_account(&[history_of(1, [out_of_sight(5, 60, (1, 1), (3, 4))]), witness]);

    assert_eq!(path(&account), [(1, 2), (2, 1), (1, 3)]);
    assert!(account.events().iter().all(|event| event.author == host(2)));

    // The first two holders have lived on, so they may have served after they were last heard.
    let downtimes: Vec<_> = account.events().iter().map(|event| event.downtime).collect();
    let bound = EventDowntime::AtMost(seconds(1));
    assert_eq!(downtimes, [bound, bound, ONE_SECOND]);
}

#[test]
fn serials_order_the_events_whatever_the_clocks_say() {
    let ahead = history_of(1, [entry(9_000, (3, 1), (1, 2), lost(3))]);
    let behind = history_of(2, [entry(0, (3, 1), (1, 2), lost(3)), entry(10, (1, 2), (2, 3), lost(1))]);

    let account = common_account(&[ahead, behind]);

    assert_eq!(path(&account), [(3, 1), (1, 2)]);
    assert_eq!(account.downtime_of(ADDRESS, at(0)..at(10_000)).at_least, seconds(2));
}

#[test]
fn an_outage_is_one_event_while_it_lasts_and_afterwards() {
    let mut history = history_of(1, [placed(0, (1, 1)), entry(10, (1, 1), NOBODY, unhealthy(1))]);
    assert_eq!(last(&history.account()).downtime, EventDowntime::Ongoing);
    assert_eq!(
        history.account().downtime_of(ADDRESS, at(-5)..at(30)).summary(),
        EventDowntime::Exact(seconds(20))
    );

    write(&mut history, MoveRecord { downtime: Some(seconds(50)), ..placed(60, (2, 2)) });

    let account = history.account();
    assert_eq!(path(&account), [(0, 1), (1, 2)]);
    assert_eq!(last(&account).cause, unhealthy(1));
    assert_eq!(last(&account).began, at(10));
    assert_eq!(last(&account).downtime, EventDowntime::Exact(seconds(50)));
    assert!(!last(&account).is_planned);
}

#[test]
fn an_outage_that_another_node_closes_has_an_upper_bound_if_the_clocks_agree() {
    let downtime = |clocks_apart: i64| {
        let opener = history_of(1, [placed(0, (1, 1)), entry(10, (1, 1), NOBODY, unhealthy(1))]);
        let closer =
            history_of(2, [placed(clocks_apart, (1, 1)), after_crash(59 + clocks_apart, 1, (2, 102))]);

        let account = common_account(&[opener, closer]);
        assert_eq!(path(&account), [(0, 1), (1, 2)]);
        assert_eq!(last(&account).cause, unhealthy(1));
        last(&account).downtime
    };

    assert_eq!(downtime(0), EventDowntime::AtMost(seconds(50)));
    assert_eq!(downtime(-30), EventDowntime::AtLeast(seconds(1)));
}

#[test]
fn after_a_crash_of_all_hosts_the_time_since_the_last_sign_of_life_is_unobserved() {
    let restarted = |author, observed_until| {
        let stored = history_of(author, [placed(0, (1, 1))]).stored();
        let mut history = SharedHistory::resume(host(author), stored, observed_until);
        write(&mut history, after_crash(100, 1, (2, 102)));
        history
    };

    let account = common_account(&[restarted(1, Some(at(43))), restarted(2, Some(at(73)))]);

    let down = SpanState::Down { is_planned: false, at_most: false };
    let spans = Vec::from_iter(
        account.spans_of(ADDRESS, at(200)).into_iter().map(|span| (span.time.end, span.state)),
    );
    let expected = [
        (70, SpanState::Served(host(1))),
        (100, SpanState::Unobserved),
        (101, down),
        (200, SpanState::Served(host(2))),
    ];
    assert_eq!(spans, expected.map(|(end, state)| (at(end), state)));
    assert_eq!(account.worst_downtime(at(0)..at(200)).summary(), EventDowntime::AtLeast(seconds(1)));
    assert_eq!(restarted(1, None).account().unobserved(), [at(0)..at(100)]);
}

#[test]
fn an_outage_from_the_start_is_the_same_on_all_nodes_once_it_has_ended() {
    let histories = [1, 2].map(|author| {
        let opening = MoveRecord { at_least: false, ..after_crash(100 + i64::from(author), 1, NOBODY) };
        let downtime = Some(seconds(60 - u64::from(author)));
        let end = MoveRecord { downtime, at_least: true, had_quorum: false, ..placed(160, (2, 102)) };
        history_of(author, [placed(0, (1, 1)), opening, end])
    });

    let account = common_account(&histories);

    assert_eq!(path(&account), [(0, 1), (1, 2)]);
    assert_eq!(last(&account).cause, Cause::UnservedAtStart);
    assert_eq!(last(&account).downtime, EventDowntime::AtLeast(seconds(59)));
}

#[test]
fn a_move_that_was_only_found_has_no_downtime() {
    let account = common_account(&[history_of(1, [placed(0, (1, 1))]), history_of(3, [found(90, (2, 7))])]);

    assert_eq!(path(&account), [(0, 1), (1, 2)]);
    assert!(last(&account).is_found);
    assert_eq!(account.downtime_of(ADDRESS, at(0)..at(100)).summary(), EventDowntime::Unknown);
}

#[test]
fn finding_the_known_holder_is_no_event() {
    let finder = history_of(3, [found(90, (1, 1)), found(190, (1, 2))]);

    let account = common_account(&[history_of(1, [placed(0, (1, 1))]), finder]);

    assert_eq!(path(&account), [(0, 1)]);
    assert_eq!(last(&account).began, at(0));
}

#[test]
fn a_lost_quorum_is_shown_only_while_it_lasts() {
    let why = Cause::NodeUnreachable;
    let blind = MoveRecord { stage: MoveStage::Provisional, ..entry(10, (1, 1), NOBODY, why) };
    let mut history = history_of(3, [placed(0, (1, 1)), blind]);
    assert_eq!(history.digest(), history_of(3, [placed(0, (1, 1))]).digest());
    assert_eq!(history.account().downtime_of(ADDRESS, at(0)..at(30)).unobserved, seconds(20));

    write(&mut history, MoveRecord { stage: MoveStage::Withdrawn, ..found(40, (1, 1)) });

    assert_eq!(path(&history.account()), [(0, 1)]);
}

#[test]
fn only_the_holders_service_gaps_count() {
    let holder = history_of(2, [placed(0, (2, 1)), service_gap(10, (2, 1)), service_gap(20, (2, 1))]);
    let peer = history_of(1, [placed(0, (2, 1)), service_gap(10, (2, 1)), service_gap(20, (2, 0))]);

    let account = common_account(&[peer, holder]);

    assert_eq!(path(&account), [(0, 2), (2, 2), (2, 2)]);
    assert_eq!(last(&account).author, host(2));
}

#[test]
fn an_outage_ends_if_its_holder_serves_again_under_the_same_serial() {
    let opening = entry(10, (1, 1), NOBODY, unhealthy(1));
    let end = |serial| MoveRecord { downtime: Some(seconds(20)), ..placed(30, (1, serial)) };
    let holder = history_of(1, [placed(0, (1, 1)), opening.clone(), end(1)]);
    let crashed_peer = history_of(3, [opening.clone()]);

    let account = common_account(&[holder, history_of(2, [opening, end(0)]), crashed_peer]);

    assert_eq!(path(&account), [(0, 1), (1, 1)]);
    assert_eq!(last(&account).downtime, EventDowntime::Exact(seconds(20)));
}

#[test]
fn the_lower_serial_may_win_in_a_divided_pair() {
    let entries = [
        placed(0, (1, 1)),
        entry(10, (1, 1), (2, 12), lost(1)),
        entry(20, (2, 12), (1, 1), Cause::PartnerMayHaveServed),
        entry(30, (1, 1), (2, 13), unhealthy(1)),
    ];
    let partner = history_of(1, [entries[0].clone(), entries[3].clone()]);

    let account = common_account(&[partner, history_of(2, entries)]);

    assert_eq!(path(&account), [(0, 1), (1, 2), (2, 1), (1, 2)]);
}

#[test]
fn serials_may_begin_anew() {
    let later = |entry: MoveRecord| MoveRecord {
        unix_micros: entry.unix_micros + 500_000_000,
        ended_micros: entry.ended_micros + 500_000_000,
        ..entry
    };
    let entries = [placed(0, (1, 1)), failover(1), later(placed(0, (1, 1))), later(failover(1))];

    let account = common_account(&[1, 2, 3].map(|author| history_of(author, entries.clone())));

    assert_eq!(path(&account), [(0, 1), (1, 2), (2, 1), (1, 2)]);
    assert_eq!(account.unobserved(), [at(11)..at(500)]);
}

#[test]
fn records_that_each_lack_one_serial_are_one_event() {
    let [former, next] = [(1, (1, 1), (2, 0)), (2, (1, 0), (2, 2))]
        .map(|(author, from, to)| history_of(author, [entry(10, from, to, unhealthy(1))]));

    let account = common_account(&[former, next, history_of(3, [entry(10, (1, 0), (2, 0), lost(1))])]);

    assert_eq!(path(&account), [(1, 2)]);
    assert_eq!(last(&account).downtime, ONE_SECOND);
}

#[test]
fn a_holder_whose_serial_nobody_knows_is_not_skipped() {
    let history = history_of(1, [entry(10, (1, 1), (2, 0), lost(1)), entry(20, (2, 0), (3, 3), lost(2))]);

    assert_eq!(path(&history.account()), [(1, 2), (2, 3)]);
}

#[test]
fn the_records_of_an_earlier_release_precede_the_shared_ones() {
    let mut history = SharedHistory::new(host(1));
    history.import(&[MoveRecord { ended_micros: 0, ..entry(-100, (2, 0), (1, 0), lost(2)) }]);
    write(&mut history, failover(1));

    let account = history.account();

    assert_eq!(path(&account), [(2, 1), (1, 2)]);
    assert_eq!(account.events()[0].ended, Some(at(-99)));
}

#[test]
fn thousands_of_addresses_that_move_in_batches_are_one_event() {
    let histories = [(1, 5_000), (2, 700), (3, 1_300)].map(|(author, batch)| {
        let moves = Vec::from_iter((0..5_000).map(|number| MoveRecord {
            address: address(number),
            ..entry(0, (1, 1), (2, 2 + u64::from(number / 2_000)), unhealthy(1))
        }));
        let mut history = SharedHistory::new(host(author));
        for moves in moves.chunks(batch) {
            history.record(at(3), moves);
        }
        history
    });

    let account = common_account(&histories);

    assert_eq!(path(&account), [(1, 2)]);
    assert_eq!(last(&account).addresses.len(), 5_000);
    assert_eq!(account.events_of(address(4_999)).count(), 1);
}

#[test]
fn different_downtimes_in_one_record_become_an_upper_bound() {
    let quick = MoveRecord { address: address(1), downtime: Some(Duration::from_millis(200)), ..failover(1) };
    let mut history = SharedHistory::new(host(1));

    history.record(at(13), &[failover(1), quick]);

    assert_eq!(last(&history.account()).downtime, EventDowntime::AtMost(seconds(1)));
}

#[test]
fn an_address_without_records_is_unobserved() {
    let total = Account::default().downtime_of(ADDRESS, at(0)..at(10));

    assert_eq!(total.summary(), EventDowntime::Unknown);
}

proptest! {
    #![proptest_config(seeded(256))]

    #[test]
    fn any_records_give_spans_without_gaps(a in any_history(1), b in any_history(2), c in any_history(3)) {
        let account = merged(&merged(&a, &b), &c).account();

        for address in account.addresses() {
            let spans = account.spans_of(address, at(200));
            prop_assert!(spans.iter().all(|span| !span.time.is_empty()));
            prop_assert!(spans.array_windows().all(|[one, next]| one.time.end == next.time.start));

            let total = account.downtime_of(address, at(0)..at(200));
            prop_assert!(total.at_least <= total.at_most);
            prop_assert!(total.at_most + total.unobserved <= seconds(200));

            let listed = account.events().iter().filter(|event| event.addresses.contains(address));
            prop_assert_eq!(listed.count(), account.events_of(address).count());
        }
    }
}
