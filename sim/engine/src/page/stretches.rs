//! The times that a reader should see first: when clients got no answer, and when two hosts served one thing.

use std::cmp::Reverse;

use serde::Serialize;
use standin_base::time::Duration;

use super::data::Service;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// As many are named.
const NAMED: usize = 6;
/// Stretches whose ends are as near to each other have one cause, and are told as one.
pub(super) const TOGETHER: Duration = Duration::from_secs(2);
/// As much is shown at first.
const FOCUS: Duration = Duration::from_secs(60);
/// Of that, what lies before and behind the trouble, to show why it began and how it ended.
const MARGIN: Duration = Duration::from_secs(5);
/// The trouble.
const TROUBLE: Duration = Duration(FOCUS.0 - 2 * MARGIN.0);

/// A stretch of time in which something was wrong with services.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Stretch {
    /// Their places.
    pub(super) services: Vec<usize>,
    /// Whether two or more hosts served one of them; else none did, after one had.
    pub(super) twice: bool,
    /// Its beginning.
    pub(super) from: Moment,
    /// Its end, or the run's.
    pub(super) to: Moment,
    /// The host that served them last, or the hosts that served them together.
    pub(super) hosts: Vec<HostId>,
}

impl Stretch {
    const fn lasted(&self) -> Duration {
        self.to.since(self.from)
    }

    fn together_with(&self, other: &Self, within: Duration) -> bool {
        let near = |one: Moment, other: Moment| one.0.abs_diff(other.0) <= within.0;
        self.twice == other.twice
            && near(self.from, other.from)
            && near(self.to, other.to)
            && !other.services.iter().any(|it| self.services.contains(it))
    }
}

/// All such stretches of a service, in order of time.
fn of(place: usize, service: &Service, end: Moment) -> Vec<Stretch> {
    let mut found: Vec<Stretch> = Vec::new();
    let mut last: Option<HostId> = None;
    for (at, (from, by, others)) in service.seen.iter().enumerate() {
        let to = service.seen.get(at + 1).map_or(end, |(next, ..)| *next);
        let twice = usize::from(by.is_some()) + others.len() > 1;
        if service.removed.iter().any(|(since, until)| (since..until).contains(&from)) {
            last = None;
        }
        let out = by.is_none() && last.is_some();
        let mut add = |twice: bool, hosts: Vec<HostId>| {
            // The stretch goes on, though others may take part in it.
            if let Some(before) = found.iter_mut().rev().find(|one| one.twice == twice)
                && before.to == *from
            {
                before.to = to;
                before.hosts.extend(hosts);
                before.hosts.sort_unstable();
                before.hosts.dedup();
                return;
            }
            found.push(Stretch { services: vec![place], twice, from: *from, to, hosts });
        };
        if out {
            add(false, last.into_iter().collect());
        }
        if twice {
            add(true, by.iter().chain(others).copied().collect());
        }
        last = by.or(last);
    }
    found
}

/// All stretches of what clients use.
fn all(services: &[Service], end: Moment) -> Vec<Stretch> {
    let used = services.iter().enumerate().filter(|(_, service)| service.for_clients);
    used.flat_map(|(place, service)| of(place, service, end)).collect()
}

/// The longest times without an answer, then the longest with two; half of the places are either's.
pub(super) fn worst(services: &[Service], end: Moment, within: Duration) -> Vec<Stretch> {
    let mut all = all(services, end);
    all.sort_by_key(|one| (Reverse(one.lasted()), one.from));
    let mut told: Vec<Stretch> = Vec::new();
    for one in all {
        match told.iter_mut().take(2 * NAMED).find(|other| other.together_with(&one, within)) {
            Some(other) => other.services.extend(one.services),
            None => told.push(one),
        }
    }
    let (twice, out): (Vec<_>, Vec<_>) = told.into_iter().partition(|one| one.twice);
    let outs = out.len().min(NAMED - twice.len().min(NAMED / 2));
    out.into_iter().take(outs).chain(twice.into_iter().take(NAMED - outs)).collect()
}

/// What is shown first: the minute before a failure, else the one in which clients went longest without
/// answers, all services taken together; else the one in which most was served twice; else everything.
pub(super) fn focus(services: &[Service], end: Moment, failed_at: Option<Moment>) -> (Moment, Moment) {
    let within = |to: Moment| {
        let to = to.min(end);
        (Moment(to.0.saturating_sub(FOCUS.0)), to)
    };
    if let Some(at) = failed_at {
        return within(at + MARGIN);
    }
    let (twice, out): (Vec<_>, Vec<_>) = all(services, end).into_iter().partition(|one| one.twice);
    match worst_minute(&out).or_else(|| worst_minute(&twice)) {
        Some(middle) => within(middle + Duration(FOCUS.0 / 2)),
        None => (Moment::START, end),
    }
}

/// The minute around a moment.
pub(super) fn around(at: Moment, end: Moment) -> (Moment, Moment) {
    (Moment(at.0.saturating_sub(FOCUS.0 / 2)), end.min(at + Duration(FOCUS.0 / 2)))
}

/// The middle of these stretches where there is most of them within a minute.
fn worst_minute(stretches: &[Stretch]) -> Option<Moment> {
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
    let begins = stretches.iter().flat_map(|one| [one.from, Moment(one.to.0.saturating_sub(TROUBLE.0))]);
    let inside = |from: Moment| sum_to(from + TROUBLE) - sum_to(from);
    let from = begins.max_by_key(|from| (inside(*from), Reverse(*from)))?;
    let to = from + TROUBLE;
    let met = || stretches.iter().filter(|one| one.from < to && one.to > from);
    let (first, last) = (met().map(|one| one.from).min()?.max(from), met().map(|one| one.to).max()?.min(to));
    Some(Moment(u64::midpoint(first.0, last.0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000;

    /// Which node serves it from which second on; `3` is both 1 and 2.
    fn service(seen: &[(u64, u32)]) -> Service {
        let host = |bit: u32, of: u32| (of & bit != 0).then_some(HostId(bit));
        let seen = seen.iter().map(|&(at, by)| {
            let first = host(1, by).or(host(2, by));
            (Moment(at * SECOND), first, if by == 3 { vec![HostId(2)] } else { Vec::new() })
        });
        Service {
            name: String::new(),
            address: true,
            for_clients: true,
            seen: seen.collect(),
            removed: Vec::new(),
        }
    }

    fn told(stretches: &[Stretch]) -> Vec<(Vec<usize>, bool, u64, u64)> {
        let told = |one: &Stretch| (one.services.clone(), one.twice, one.from.0 / SECOND, one.to.0 / SECOND);
        stretches.iter().map(told).collect()
    }

    #[test]
    fn the_longest_outages_are_named_first_and_those_of_one_cause_together() {
        let one = service(&[(0, 0), (10, 1), (100, 0), (130, 2), (200, 3), (220, 1)]);
        let other = service(&[(0, 1), (101, 0), (130, 1), (300, 0)]);
        // Nothing is out before it was served for the first time.
        let expected = [(vec![1], false, 300, 400), (vec![0, 1], false, 100, 130), (vec![0], true, 200, 220)];
        assert_eq!(told(&worst(&[one, other], Moment(400 * SECOND), TOGETHER)), expected);
    }

    #[test]
    fn two_outages_of_one_address_stay_apart_and_its_removal_is_none() {
        let mut one = service(&[(0, 1), (10, 0), (11, 1), (12, 0), (13, 1), (20, 0), (31, 1)]);
        one.removed.push((Moment(20 * SECOND), Moment(30 * SECOND)));
        let expected = [(vec![0], false, 10, 11), (vec![0], false, 12, 13)];
        assert_eq!(told(&worst(&[one], Moment(40 * SECOND), TOGETHER)), expected);
    }

    #[test]
    fn what_is_shown_first_has_the_worst_trouble_in_its_middle() {
        let seconds = |(from, to): (Moment, Moment)| (from.0 / SECOND, to.0 / SECOND);
        let end = Moment(1_000 * SECOND);
        let out = service(&[(0, 1), (100, 0), (110, 1), (500, 0), (520, 1)]);
        assert_eq!(seconds(focus(&[out], end, None)), (480, 540));
        let twice = service(&[(0, 1), (100, 3), (110, 1)]);
        assert_eq!(seconds(focus(&[twice], end, None)), (75, 135));
        let well = || service(&[(0, 1)]);
        assert_eq!(seconds(focus(&[well()], end, None)), (0, 1_000));
        assert_eq!(seconds(focus(&[well()], end, Some(Moment(700 * SECOND)))), (645, 705));
    }
}
