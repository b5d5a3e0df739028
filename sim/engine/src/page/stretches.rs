//! The times that a reader should see first: when clients got no answer, and when several hosts served one thing.

use std::cmp::Reverse;

use serde::Serialize;
use standin_base::time::Duration;

use crate::episodes::{self, Change, Episode, Group, ServiceHistory};
use crate::units::in_millis;
use crate::world::time::Moment;

/// As many are named.
const NAMED: usize = 6;
/// As much is shown at first.
const FOCUS: Duration = Duration::from_secs(60);
/// Of that, what lies before and behind the trouble, to show why it began and how it ended.
const MARGIN: Duration = Duration::from_secs(5);
/// The trouble.
const TROUBLE: Duration = Duration(FOCUS.0 - 2 * MARGIN.0);

/// A line of the text report about an outage or a split brain, which may concern several services.
#[derive(Clone, Debug, Serialize)]
pub struct Stretch {
    /// The beginning for the service that it has hit longest.
    pub from: Moment,
    /// The end for that service, or the run's.
    pub to: Moment,
    /// The beginning in words.
    pub at: String,
    /// `227.8ms`, or a range.
    pub length: String,
    /// `10.1.0.11 and 2 more`
    pub services: String,
    /// The hosts of a split brain; none for an outage.
    pub holders: Option<String>,
}

/// The outages and split brains of a simulated run.
pub(super) fn all(services: &[ServiceHistory], end: Moment, format: fn(Duration) -> String) -> Vec<Stretch> {
    let stretch = |group: &Group<'_>| Stretch {
        from: group.longest.from,
        to: group.longest.to,
        at: format!("{}s", in_millis(group.at)),
        length: group.length(format),
        services: group.services(),
        holders: (group.longest.change == Change::SplitBrain).then(|| group.hosts()),
    };
    Group::all(services, end)
        .iter()
        .filter(|group| group.longest.change != Change::Move)
        .map(stretch)
        .collect()
}

/// The longest outages, then the longest split brains; half of the places are either's.
pub(super) fn worst(mut all: Vec<Stretch>) -> Vec<Stretch> {
    all.sort_by_key(|stretch| (Reverse(stretch.to.since(stretch.from)), stretch.from));
    let (split, down): (Vec<_>, Vec<_>) = all.into_iter().partition(|stretch| stretch.holders.is_some());
    let outages = down.len().min(NAMED - split.len().min(NAMED / 2));
    down.into_iter().take(outages).chain(split.into_iter().take(NAMED - outages)).collect()
}

/// What is shown first: the minute before a failure, else the one in which clients went longest without
/// answers, all services taken together; else the one in which most was served twice; else everything.
pub(super) fn focus(services: &[ServiceHistory], end: Moment, failed_at: Option<Moment>) -> (Moment, Moment) {
    let within = |to: Moment| {
        let to = to.min(end);
        (Moment(to.0.saturating_sub(FOCUS.0)), to)
    };
    if let Some(at) = failed_at {
        return within(at + MARGIN);
    }

    let used = services.iter().filter(|service| service.for_clients);
    let harm = used.flat_map(|service| episodes::harm(&service.seen, end));
    let (split, down): (Vec<_>, Vec<_>) = harm.partition(|episode| episode.change == Change::SplitBrain);
    match worst_minute(&down).or_else(|| worst_minute(&split)) {
        Some(middle) => within(middle + Duration(FOCUS.0 / 2)),
        None => (Moment::START, end),
    }
}

/// The minute around a moment.
pub(super) fn around(at: Moment, end: Moment) -> (Moment, Moment) {
    (Moment(at.0.saturating_sub(FOCUS.0 / 2)), end.min(at + Duration(FOCUS.0 / 2)))
}

/// The middle of these stretches where there is most of them within a minute.
fn worst_minute(stretches: &[Episode]) -> Option<Moment> {
    // How many go on changes at their ends alone, so the sum up to a time is a line between these.
    let mut ends: Vec<(Moment, i64)> =
        stretches.iter().flat_map(|one| [(one.from, 1), (one.to, -1)]).collect();
    ends.sort_unstable();
    let mut sums: Vec<(Moment, i64, u64)> = vec![(Moment::START, 0, 0)];
    for (at, change) in ends {
        let (before, going, sum) = sums[sums.len() - 1];
        sums.push((at, going + change, sum + at.since(before).0 * going.unsigned_abs()));
    }
    let sum_to = |at: Moment| {
        let (since, going, sum) = sums[sums.partition_point(|(other, ..)| *other <= at).max(1) - 1];
        sum + at.since(since).0 * going.unsigned_abs()
    };
    let begins = stretches.iter().flat_map(|stretch| {
        [stretch.from, Moment(stretch.to.0.saturating_sub(TROUBLE.0))].map(|from| (from, stretch.length()))
    });
    let inside = |from: Moment| sum_to(from + TROUBLE) - sum_to(from);
    // Several stretches may each fill all of that time.
    let (from, _) = begins.max_by_key(|&(from, length)| (inside(from), length, Reverse(from)))?;
    let to = from + TROUBLE;
    let met = || stretches.iter().filter(|one| one.from < to && one.to > from);
    let (first, last) = (met().map(|one| one.from).min()?.max(from), met().map(|one| one.to).max()?.min(to));
    Some(Moment(u64::midpoint(first.0, last.0)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::episodes::tests::service;

    const SECOND: u64 = 1_000_000;

    #[test]
    fn the_longest_outages_are_named_first_and_then_split_brains_with_their_holders() {
        let one =
            service("a", &[(0, &[]), (10, &[1]), (100, &[]), (130, &[2]), (200, &[0, 1, 2]), (700, &[1])]);
        let other = service("b", &[(0, &[1]), (150, &[]), (151, &[1]), (300, &[])]);

        let listed = worst(all(&[one, other], Moment(SECOND), |length| length.to_string()));

        let listed: Vec<_> = listed
            .iter()
            .map(|stretch| (&*stretch.services, &*stretch.length, stretch.holders.as_deref()))
            .collect();
        let expected = [
            ("b", "700ms", None),
            ("a", "30ms", None),
            ("b", "1ms", None),
            ("a", "500ms", Some("n0, n1, n2")),
        ];
        assert_eq!(listed, expected);
    }

    #[test]
    fn what_is_shown_first_has_the_worst_trouble_in_its_middle() {
        let seconds = |(from, to): (Moment, Moment)| (from.0 / SECOND, to.0 / SECOND);
        let end = Moment(1_000 * SECOND);
        let out =
            service("a", &[(0, &[1]), (100_000, &[]), (110_000, &[1]), (500_000, &[]), (520_000, &[1])]);
        assert_eq!(seconds(focus(&[out], end, None)), (480, 540));
        let twice = service("a", &[(0, &[1]), (100_000, &[1, 2]), (110_000, &[1])]);
        assert_eq!(seconds(focus(&[twice], end, None)), (75, 135));
        let well = || service("a", &[(0, &[1])]);
        assert_eq!(seconds(focus(&[well()], end, None)), (0, 1_000));
        assert_eq!(seconds(focus(&[well()], end, Some(Moment(700 * SECOND)))), (645, 705));
    }

    #[test]
    fn of_two_outages_that_each_fill_the_minute_the_longer_is_shown_first() {
        let out =
            service("a", &[(0, &[1]), (100_000, &[]), (151_000, &[1]), (500_000, &[]), (600_000, &[1])]);

        let shown = focus(&[out], Moment(1_000 * SECOND), None);

        assert_eq!(shown, (Moment(495 * SECOND), Moment(555 * SECOND)));
    }
}
