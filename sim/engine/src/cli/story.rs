//! A run's faults and what its client saw, in order of time.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_base::time::Duration;

use super::report::{long, measured};
use crate::outcome::Outcome;
use crate::recording::FaultSpan;
use crate::world::availability::history::Sighting;
use crate::world::fault::Fault;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// With so many lines, the report fits on a screen.
const LINES_MAX: usize = 12;
/// So many of the faults that still last are shown with an episode, the latest first.
const ACTIVE_MAX: usize = 3;
/// A step that has ended may be the cause of an episode that begins within this time, even beside faults that last.
const AFTERMATH: Duration = Duration::from_secs(1);
/// Addresses share a line if the same happens to them within this time.
const TOGETHER: Duration = Duration::from_millis(10);

/// What a client can notice, the least first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    Move,
    Outage,
    SplitBrain,
}

#[derive(Debug)]
struct Episode {
    at: Moment,
    change: Change,
    length: Duration,
    addresses: Vec<IpAddr>,
    /// The hosts that serve afterwards, or that answer together.
    hosts: BTreeSet<HostId>,
}

#[derive(Debug)]
struct Line {
    at: Moment,
    /// How much it matters to clients; none for a fault.
    weight: Option<(Change, Duration)>,
    /// When a fault ended. A step without a duration ends when it begins.
    until: Moment,
    text: String,
}

/// The story of a recorded run. Without `in_full`, a long one is shortened to its worst moments.
pub(super) fn tell(outcome: &Outcome, in_full: bool) -> String {
    let Some(recording) = &outcome.recording else { return String::new() };
    // The lengths of the faults already say when all were healed.
    let heal = Fault::Heal.to_string();
    let faults = recording.faults.iter().filter(|fault| fault.text != heal);
    let mut lines: Vec<_> = faults.map(fault_line).collect();
    lines.extend(episodes(&recording.addresses, Moment(outcome.simulated.0)).iter().map(Episode::line));
    lines.sort_by_key(|line| line.at);
    let (shown, which) = match outcome.failed_at {
        _ if in_full => ((0..lines.len()).collect(), "all"),
        Some(failure) => {
            let end = lines.partition_point(|line| line.at <= failure);
            (last_lines(&lines[..end], failure), "the last before the failure")
        }
        None if lines.iter().all(|line| line.weight.is_none()) => (most_important(&lines), "the first"),
        None => (most_important(&lines), "the worst for clients"),
    };
    let mut text = String::new();
    for line in shown.iter().map(|index| &lines[*index]) {
        let who = if line.weight.is_some() { "client" } else { "fault" };
        text += &format!("  {:>9}  {who:<6}  {}\n", format!("{}s", in_millis(line.at)), line.text);
    }
    if shown.len() < lines.len() {
        text += &format!("  ({} of {} lines, {which}; --verbose shows all)\n", shown.len(), lines.len());
    }
    text
}

fn in_millis(at: Moment) -> String {
    format!("{}.{:03}", at.0 / 1_000_000, at.0 / 1_000 % 1_000)
}

/// The places of the faults that were active at a moment, the latest first.
fn active_faults(lines: &[Line], at: Moment) -> impl Iterator<Item = usize> {
    let is_active = move |line: &Line| line.weight.is_none() && line.at <= at && at < line.until;
    (0..lines.len()).rev().filter(move |index| is_active(&lines[*index])).take(ACTIVE_MAX)
}

/// The places of the last lines before a failure, and of earlier faults that were still active then.
fn last_lines(lines: &[Line], failure: Moment) -> BTreeSet<usize> {
    let mut chosen = BTreeSet::from_iter(active_faults(lines, failure));
    let others: Vec<_> = (0..lines.len()).rev().filter(|index| !chosen.contains(index)).collect();
    chosen.extend(others.into_iter().take(LINES_MAX - chosen.len()));
    chosen
}

/// The places of the faults that may have caused an episode which begins at a moment.
fn likely_causes(lines: &[Line], at: Moment) -> Vec<usize> {
    let mut causes = Vec::from_iter(active_faults(lines, at));
    let faults = lines.iter().enumerate().filter(|(_, line)| line.weight.is_none());
    let last_ended = faults.filter(|(_, line)| line.until <= at).max_by_key(|(_, line)| line.until);
    if let Some((index, line)) = last_ended
        && (causes.is_empty() || at.since(line.until) <= AFTERMATH)
    {
        causes.push(index);
    }
    causes
}

/// The places of the worst episodes, each with its likely causes. Other faults fill the rest.
fn most_important(lines: &[Line]) -> BTreeSet<usize> {
    let mut worst_first: Vec<_> = (0..lines.len()).collect();
    worst_first.sort_by_key(|index| Reverse(lines[*index].weight));
    let mut chosen = BTreeSet::new();
    for index in worst_first {
        let mut more = chosen.clone();
        more.insert(index);
        if lines[index].weight.is_some() {
            more.extend(likely_causes(lines, lines[index].at));
        }
        if more.len() > LINES_MAX {
            break;
        }
        chosen = more;
    }
    chosen
}

fn fault_line(fault: &FaultSpan) -> Line {
    let text = match fault.until {
        Some(until) => format!("{} (for {})", fault.text, span(until.since(fault.at))),
        None => fault.text.clone(),
    };
    let until = fault.until.unwrap_or(if fault.lasts { Moment::NEVER } else { fault.at });
    Line { at: fault.at, weight: None, until, text }
}

fn span(time: Duration) -> String {
    if time < Duration::from_secs(60) { measured(time.0) } else { long(time) }
}

/// What happened to the addresses after each was first served.
fn episodes(histories: &[(IpAddr, Vec<Sighting>)], end: Moment) -> Vec<Episode> {
    let mut all: Vec<_> =
        histories.iter().flat_map(|(address, history)| episodes_of(*address, history, end)).collect();
    all.sort_by_key(|episode| episode.at);
    let mut merged: Vec<Episode> = Vec::new();
    let mut latest = BTreeMap::new();
    for episode in all {
        let is_alike = |known: &&mut Episode| {
            episode.at < known.at + TOGETHER
                && episode.length.0.abs_diff(known.length.0) < TOGETHER.0
                && !known.addresses.contains(&episode.addresses[0])
        };
        let known = latest.get(&episode.change).and_then(|index: &usize| merged.get_mut(*index));
        if let Some(known) = known.filter(is_alike) {
            known.length = known.length.max(episode.length);
            known.addresses.extend(episode.addresses);
            known.hosts.extend(episode.hosts);
        } else {
            latest.insert(episode.change, merged.len());
            merged.push(episode);
        }
    }
    merged
}

fn episodes_of(address: IpAddr, history: &[Sighting], end: Moment) -> Vec<Episode> {
    let state = |seen: &Sighting| if seen.answering.len() > 1 { None } else { Some(seen.by) };
    let start = history.iter().position(|seen| seen.by.is_some()).unwrap_or(history.len());
    let stretches: Vec<_> = history[start..].chunk_by(|one, next| state(one) == state(next)).collect();
    let mut all = Vec::new();
    for (index, stretch) in stretches.iter().enumerate() {
        let seen = &stretch[0];
        let next = stretches.get(index + 1).map(|next| &next[0]);
        let length = next.map_or(end, |next| next.at).since(seen.at);
        let follows_a_holder = index > 0 && state(&stretches[index - 1][0]).flatten().is_some();
        let (change, length, hosts) = match state(seen) {
            None => {
                (Change::SplitBrain, length, stretch.iter().flat_map(|seen| seen.answering.clone()).collect())
            }
            Some(None) => (Change::Outage, length, next.and_then(|next| next.by).into_iter().collect()),
            Some(Some(host)) if follows_a_holder => (Change::Move, Duration::ZERO, [host].into()),
            Some(Some(_)) => continue,
        };
        all.push(Episode { at: seen.at, change, length, addresses: vec![address], hosts });
    }
    all
}

impl Episode {
    fn line(&self) -> Line {
        let mut addresses = self.addresses[0].to_string();
        if self.addresses.len() > 1 {
            addresses += &format!(" and {} more", self.addresses.len() - 1);
        }
        let hosts = Vec::from_iter(self.hosts.iter().map(HostId::to_string)).join(", ");
        let length = span(self.length);
        let text = match self.change {
            Change::Move => format!("{addresses}: now on {hosts}"),
            Change::Outage if hosts.is_empty() => format!("{addresses}: down for {length}, until the end"),
            Change::Outage => format!("{addresses}: down for {length}, then on {hosts}"),
            Change::SplitBrain => format!("{addresses}: split brain for {length}, on {hosts}"),
        };
        Line { at: self.at, weight: Some((self.change, self.length)), until: self.at + self.length, text }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(changes: &[(u64, &[u32])]) -> Vec<Sighting> {
        let sighting = |(second, hosts): &(u64, &[u32])| {
            let answering: Vec<_> = hosts.iter().copied().map(HostId).collect();
            Sighting { at: Moment(second * 1_000_000), by: answering.first().copied(), answering }
        };
        changes.iter().map(sighting).collect()
    }

    #[test]
    fn episodes_begin_once_an_address_is_served_and_equal_ones_share_a_line() {
        let shared = history(&[(0, &[]), (1, &[0]), (2, &[]), (4, &[1])]);
        let eventful = history(&[(0, &[]), (1, &[0]), (3, &[1]), (5, &[1, 2]), (6, &[2]), (7, &[])]);
        let addresses = [1, 2, 3].map(|last| IpAddr::from([10, 0, 0, last]));
        let histories: Vec<_> = addresses.into_iter().zip([shared.clone(), shared, eventful]).collect();
        let lines: Vec<_> =
            episodes(&histories, Moment(10_000_000)).iter().map(|one| one.line().text).collect();
        let seconds = |count| span(Duration::from_secs(count));
        assert_eq!(
            lines,
            [
                format!("10.0.0.1 and 1 more: down for {}, then on n1", seconds(2)),
                "10.0.0.3: now on n1".to_owned(),
                format!("10.0.0.3: split brain for {}, on n1, n2", seconds(1)),
                format!("10.0.0.3: down for {}, until the end", seconds(3)),
            ]
        );
    }

    #[test]
    fn a_long_story_keeps_the_longest_outages_with_their_faults() {
        let line = |index: u64| {
            let weight = (index % 2 == 1).then_some((Change::Outage, Duration(index)));
            Line { at: Moment(index), weight, until: Moment(index), text: String::new() }
        };
        let lines: Vec<_> = (0..100).map(line).collect();
        assert_eq!(most_important(&lines), (100 - LINES_MAX / 2 * 2..100).collect());
        assert_eq!(most_important(&lines[..LINES_MAX]).len(), LINES_MAX);
    }

    /// A pulled cable, harmless steps once a second, and at 30.5 s a split brain.
    fn cable_among_pings(pings: u64) -> Vec<Line> {
        let second = |number: u64| Moment(number * 1_000_000);
        let fault = |at, until| Line { at, weight: None, until, text: String::new() };
        let mut lines = vec![fault(second(0), second(0)), fault(second(1), second(60))];
        lines.extend((2..=pings).map(|number| fault(second(number), second(number))));
        let weight = Some((Change::SplitBrain, Duration::from_secs(1)));
        lines.push(Line { weight, ..fault(Moment(30_500_000), second(32)) });
        lines
    }

    #[test]
    fn an_episode_is_shown_with_the_active_fault_and_only_a_recent_step() {
        let causes = |pings| likely_causes(&cable_among_pings(pings), Moment(30_500_000));
        assert_eq!(causes(20), [1]);
        assert_eq!(causes(30), [1, 30]);
    }

    #[test]
    fn a_failure_is_shown_with_an_early_fault_that_is_still_active() {
        let shown = last_lines(&cable_among_pings(30), Moment(30_500_000));
        assert_eq!(shown, [1].into_iter().chain(21..32).collect());
    }
}
