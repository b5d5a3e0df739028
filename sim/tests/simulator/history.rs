//! The linearizability check and what its failures say.

use proptest::collection::vec;
use proptest::test_runner::{Config, RngSeed};
use proptest::{prop_assert_eq, proptest};
use standin_sim::history::{History, KeyedHistory, Model, Register};
use standin_sim::peer::HostId;
use standin_sim::world::time::Moment;

/// A register that gives the search no hints.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Plain(Register<u64>);

impl Model for Plain {
    type Request = Option<u64>;
    type Answer = u64;

    fn apply(&mut self, request: &Option<u64>) -> u64 {
        self.0.apply(request)
    }
}

/// When it was requested and answered (0: never), what it writes, and the answer.
type Row = (u64, u64, Option<u64>, u64);

/// When the history fails.
fn failure<M: Model<Request = Option<u64>, Answer = u64>>(rows: &[Row]) -> Option<u64> {
    let mut history = History::<M>::default();
    for &(asked, answered, request, answer) in rows {
        let number = history.ask(Moment(asked), request);
        if answered > 0 {
            history.answer(number, Moment(answered), answer);
        }
    }
    let violation = history.check().err()?;
    assert_eq!(violation.checker, "linearizable", "{}", violation.what);
    Some(violation.time().expect("it is dated").0)
}

/// The same for both models.
fn fails_at(rows: &[Row]) -> Option<u64> {
    let at = failure::<Register<u64>>(rows);
    assert_eq!(failure::<Plain>(rows), at, "without hints");
    at
}

#[test]
fn overlapping_writes_take_either_order_but_only_one() {
    for (first, second, at) in [(1, 1, None), (2, 2, None), (1, 2, Some(8)), (0, 0, Some(6))] {
        assert_eq!(
            fails_at(&[(1, 4, Some(1), 1), (2, 3, Some(2), 2), (5, 6, None, first), (7, 8, None, second)]),
            at
        );
    }
}

#[test]
fn a_request_at_the_moment_of_an_answer_comes_after_it() {
    assert_eq!(fails_at(&[(1, 2, Some(1), 1), (2, 3, None, 0)]), Some(3));
}

#[test]
fn an_unanswered_write_takes_effect_late_or_never() {
    for (first, second, at) in [(0, 0, None), (0, 1, None), (1, 0, Some(8))] {
        assert_eq!(fails_at(&[(1, 0, Some(1), 0), (5, 6, None, first), (7, 8, None, second)]), at);
    }
}

#[test]
fn unanswered_operations_do_not_make_a_long_history_hard() {
    // Every tenth write has no answer, and every other one of those takes effect. Values repeat.
    let (mut rows, mut value) = (Vec::new(), 0);
    for round in 1..=300_u64 {
        let (at, written) = (10 * round, round % 7 + 1);
        rows.push((at, if round.is_multiple_of(10) { 0 } else { at + 1 }, Some(written), written));
        value = if round.is_multiple_of(20) { value } else { written };
        rows.push((at + 2, if round.is_multiple_of(13) { 0 } else { at + 3 }, None, value));
    }
    assert_eq!(fails_at(&rows), None);
    rows.push((5_000, 5_001, None, 99));
    assert_eq!(fails_at(&rows), Some(5_001));
}

/// Forty writes at once, of which the first to be answered takes effect last.
fn concurrent_writes() -> Vec<Row> {
    (1..=40).map(|it| (it, 100 + it, Some(it), it)).chain([(200, 201, None, 1)]).collect()
}

#[test]
fn many_concurrent_writes_are_easy_for_a_register() {
    assert_eq!(failure::<Register<u64>>(&concurrent_writes()), None);
}

#[test]
#[ignore = "slow: searches until it gives up"]
fn slow_many_concurrent_writes_are_too_hard_without_hints() {
    let mut history = History::<Plain>::default();
    for (asked, answered, request, answer) in concurrent_writes() {
        let number = history.ask(Moment(asked), request);
        history.answer(number, Moment(answered), answer);
    }
    assert_eq!(history.check().map_err(|violation| violation.checker), Err("history-too-hard"));
}

#[test]
fn a_failure_names_the_time_the_key_the_hosts_and_the_operations() {
    let mut history = KeyedHistory::<Register<u64>>::default();
    let second = |at: u64| Moment(at * 1_000_000);
    let rows = [
        ("a", Some(6), 6),
        ("a", Some(7), 7),
        ("b", Some(1), 1),
        ("a", Some(8), 8),
        ("a", None, 7),
        ("b", None, 0),
    ];
    for (at, (key, request, answer)) in (1..).step_by(2).zip(rows) {
        let client = HostId(if request.is_some() { 3 } else { 4 });
        let number = history.ask(second(at), client, key, request);
        history.answer(number, second(at + 1), Some(HostId(client.0 - 3)), answer);
    }
    let refused = history.ask(second(1), HostId(3), "a", Some(7));
    history.refuse(refused, second(2));
    assert_eq!(
        history.check().unwrap_err().what,
        "key a: no order explains the answers up to the last one below (happened at 10.000000s)
  3.000000 to 4.000000  n3: write 7 (answered by n0)
  7.000000 to 8.000000  n3: write 8 (answered by n0)
  9.000000 to 10.000000  n4: read -> 7 (answered by n1), expected 8"
    );
    assert_eq!(history.operations().iter().filter(|operation| operation.conflicts).count(), 3);
}

/// Tries every order.
fn is_linearizable(value: u64, left: &[Row]) -> bool {
    let can_be_next = |(place, &(asked, answered, request, answer)): (usize, &Row)| {
        let (value, rest) = (request.unwrap_or(value), [&left[..place], &left[place + 1..]].concat());
        rest.iter().all(|other| other.1 == 0 || other.1 > asked)
            && (answered == 0 || answer == value)
            && is_linearizable(value, &rest)
    };
    left.iter().all(|row| row.1 == 0) || left.iter().enumerate().any(can_be_next)
}

proptest! {
    #![proptest_config(Config { cases: 2_000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() })]
    #[test]
    fn the_search_agrees_with_trying_every_order(drawn in vec((0..10_u64, 0..8_u64, proptest::bool::ANY, 0..4_u64), 0..8)) {
        // No two times are equal.
        let rows: Vec<Row> = (0..).zip(drawn).map(|(place, (asked, takes, writes, value))| {
            let answered = if takes < 2 { 0 } else { (asked + takes - 2) * 100 + 50 + place };
            (asked * 100 + place, answered, writes.then_some(value), value)
        }).collect();
        let until = |time: u64| -> Vec<Row> {
            let begun = rows.iter().filter(|row| row.0 < time);
            begun.map(|&(asked, answered, request, answer)| (asked, if answered > time { 0 } else { answered }, request, answer)).collect()
        };
        let first_wrong = rows.iter().map(|row| row.1).filter(|time| !is_linearizable(0, &until(*time))).min();
        prop_assert_eq!(fails_at(&rows), first_wrong);
    }
}
