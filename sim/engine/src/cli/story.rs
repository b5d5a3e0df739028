//! A run's faults and what its client saw, in order of time.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use standin_base::time::Duration;

use crate::episodes::{Change, Group, ServiceHistory};
use crate::outcome::Outcome;
use crate::recording::FaultSpan;
use crate::units::{fault_length, in_millis, measured};
use crate::world::fault::Fault;
use crate::world::time::Moment;

/// With so many lines, the report fits on a screen.
const LINES_MAX: usize = 12;
/// So many of the faults that still last are shown with an episode, the latest first.
const ACTIVE_MAX: usize = 3;
/// A step that has ended may be the cause of an episode that begins within this time, even beside faults that last.
const AFTERMATH: Duration = Duration::from_secs(1);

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
    let services = ServiceHistory::all(recording);
    lines.extend(Group::all(&services, Moment(outcome.simulated.0)).iter().map(client_line));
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
        Some(until) => format!("{} (for {})", fault.text, fault_length(until.since(fault.at))),
        None => fault.text.clone(),
    };
    let until = fault.until.unwrap_or(if fault.lasts { Moment::NEVER } else { fault.at });
    Line { at: fault.at, weight: None, until, text }
}

fn client_line(group: &Group<'_>) -> Line {
    let services = group.services();
    let hosts = group.hosts();
    let length = group.length(|length| measured(length.0));

    let longest = &group.longest;
    let text = match longest.change {
        Change::Move => format!("{services}: now on {hosts}"),
        Change::Outage if hosts.is_empty() => format!("{services}: down for {length}, until the end"),
        Change::Outage => format!("{services}: down for {length}, then on {hosts}"),
        Change::SplitBrain => format!("{services}: split brain for {length}, on {hosts}"),
    };
    Line { at: group.at, weight: Some((longest.change, longest.length())), until: longest.to, text }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::episodes::tests::service;

    #[test]
    fn episodes_begin_once_an_address_is_served_and_equal_ones_share_a_line() {
        let shared = |name| service(name, &[(0, &[]), (100, &[0]), (200, &[]), (400, &[1])]);
        let eventful =
            service("c", &[(0, &[]), (100, &[0]), (300, &[1]), (500, &[1, 2]), (600, &[2]), (700, &[])]);
        let services = [shared("a"), shared("b"), eventful];

        let groups = Group::all(&services, Moment(1_000_000));

        assert_eq!(
            Vec::from_iter(groups.iter().map(|group| client_line(group).text)),
            [
                "a and 1 more: down for 200.0ms, then on n1",
                "c: now on n1",
                "c: split brain for 100.0ms, on n1, n2",
                "c: down for 300.0ms, until the end",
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
