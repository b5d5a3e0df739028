//! The steps that one address has taken, each with all reports of it.
//!
//! The ends and the starts of tenures are matched separately. A node that was cut off reports one step where there were
//! several, and a node may report the beginning of an outage whose end only another one sees.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_leases::addresses::history::MoveStage;

use super::reports::{Report, Tenure};
use crate::api::shared_history::record::Holder;

/// A record without a serial can only be matched by time. Nodes date one event within so many microseconds.
const SAME_TIME: i64 = 5_000_000;

/// For each node that shares its records: the sequence of its oldest.
pub(super) type SharingSince = BTreeMap<IpAddr, i64>;

/// One thing that has happened to an address.
#[derive(Debug)]
pub(super) struct Step<'a> {
    pub(super) from: Option<Holder>,
    pub(super) to: Option<Holder>,
    end: Option<Tenure>,
    start: Option<Tenure>,
    /// Never empty.
    pub(super) reports: Vec<&'a Report<'a>>,
    pub(super) is_local: bool,
}

/// A place within a tenure.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Start,
    /// By the sequence of the report.
    Within(i64),
    End,
}

impl<'a> Step<'a> {
    fn new(phase: Phase, tenure: Tenure, reports: Vec<&'a Report<'a>>) -> Self {
        let end = (phase != Phase::Start).then_some(tenure);
        let start = (phase != Phase::End).then_some(tenure);

        // A holder without a serial counts only if a node has seen it, and no report names a tenure instead.
        let seen = || reports.iter().filter(|report| !report.is_blind());
        let from = match end {
            Some(_) => reports.iter().find_map(|report| report.from),
            None if seen().any(|report| report.end.is_some()) => None,
            None => seen().find_map(|report| report.from),
        };
        let to = match start {
            Some(_) => reports.iter().find_map(|report| report.to),
            None if seen().any(|report| report.start.is_some()) => None,
            None => seen().find_map(|report| report.to),
        };
        Self { from, to, end, start, reports, is_local: false }
    }

    fn local(report: &'a Report<'a>) -> Self {
        Self {
            from: report.from,
            to: report.to,
            end: None,
            start: None,
            reports: [report].into(),
            is_local: true,
        }
    }

    /// Whether a report speaks of the holder that the address leaves with this step.
    pub(super) fn has_departure(&self, report: &Report<'_>) -> bool {
        match report.end {
            Some(end) => Some(end) == self.end,
            None => is_same_host(report.from, self.from),
        }
    }

    /// The same for the holder that gets it.
    pub(super) fn has_arrival(&self, report: &Report<'_>) -> bool {
        match report.start {
            Some(start) => Some(start) == self.start,
            None => is_same_host(report.to, self.to),
        }
    }

    /// Whether this step lacks an arrival and the `next` a departure, with no other holder in between.
    fn is_continued_by(&self, next: &Self) -> bool {
        if self.is_local || next.is_local {
            return self.to.is_none() && next.from.is_none();
        }
        self.start.is_none()
            && next.end.is_none()
            && (self.to.is_none() || is_same_host(self.to, next.to))
            && (next.from.is_none() || is_same_host(next.from, self.from))
    }

    /// Whether a node has only found a holder, and knows nothing of how the address got there.
    fn is_mere_sighting(&self) -> bool {
        self.reports.iter().all(|report| {
            report.record.is_found
                && report.from.is_none()
                && report.to.is_some()
                && report.downtime.length().is_none()
        })
    }

    fn first_ended(&self) -> i64 {
        self.reports.iter().map(|report| report.ended).min().unwrap_or_default()
    }

    /// Whether this shared step is the one that a local report describes.
    fn covers(&self, local: &Report<'_>) -> bool {
        let is_same_origin =
            is_same_host(local.from, self.from) || local.from.is_none() || self.from.is_none();
        let has_begun = self.reports.iter().any(|report| report.began <= local.ended + SAME_TIME);

        if local.to.is_none() {
            let has_lasted =
                self.to.is_none() || self.reports.iter().any(|report| local.began <= report.ended);
            return (is_same_origin || local.record.is_found) && has_begun && has_lasted;
        }

        let ends_together = self.reports.iter().any(|report| (report.ended - local.ended).abs() <= SAME_TIME);
        is_same_host(local.to, self.to)
            && has_begun
            && (local.is_blind() || (is_same_origin && ends_together))
    }
}

fn is_same_host(one: Option<Holder>, other: Option<Holder>) -> bool {
    one.zip(other).is_some_and(|(one, other)| one.host == other.host)
}

/// The steps of one address, oldest first. Both lists of reports are in the order of their sequence.
pub(super) fn steps<'a>(
    shared: &'a [Report<'a>],
    local: &'a [Report<'a>],
    sharing: &SharingSince,
) -> Vec<Step<'a>> {
    let last_sequence = shared.last().into_iter().chain(local.last()).map(|report| report.sequence).max();
    let mut steps = join(shared_steps(shared, sharing));

    let is_news = |report: &&Report<'_>| {
        report.record.stage != MoveStage::Withdrawn
            && !is_outdated(report, last_sequence)
            && !is_left_to_holder(report, sharing)
            && !steps.iter().any(|step| step.covers(report))
    };
    let news: Vec<&Report<'_>> = local.iter().filter(is_news).collect();
    let mut first_allowed = 0;
    for report in news {
        let is_last = Some(report.sequence) == last_sequence && report.to.is_none();
        let earlier =
            steps[first_allowed..].iter().take_while(|step| is_last || step.first_ended() <= report.ended);
        let index = first_allowed + earlier.count();
        steps.insert(index, Step::local(report));
        first_allowed = index + 1;
    }

    link(join(steps))
}

fn shared_steps<'a>(reports: &'a [Report<'a>], sharing: &SharingSince) -> Vec<Step<'a>> {
    let mut marks: Vec<(Tenure, Phase, &Report<'_>)> = Vec::with_capacity(2 * reports.len());
    for report in reports {
        if is_refuted(report, reports) {
            continue;
        }

        if !report.is_within_tenure() {
            marks.extend(report.end.map(|tenure| (tenure, Phase::End, report)));
            marks.extend(report.start.map(|tenure| (tenure, Phase::Start, report)));
        } else if !is_left_to_holder(report, sharing) && is_first_observer(report, reports) {
            marks.extend(report.end.map(|tenure| (tenure, Phase::Within(report.sequence), report)));
        }
    }
    marks.sort_by_key(|(tenure, phase, _)| (*tenure, *phase));

    let mut steps = Vec::new();
    for same in marks.chunk_by(|one, other| (one.0, one.1) == (other.0, other.1)) {
        let (tenure, phase, _) = same[0];
        steps.push(Step::new(phase, tenure, same.iter().map(|(_, _, report)| *report).collect()));
    }
    steps
}

/// That a node has lost sight of an address matters only until anything else is recorded about it.
fn is_outdated(report: &Report<'_>, last_sequence: Option<i64>) -> bool {
    report.record.stage == MoveStage::Provisional && Some(report.sequence) != last_sequence
}

/// Whether a report ends a tenure that has in fact gone on after a gap. Its author has missed the end of that gap, or the serial.
fn is_refuted(report: &Report<'_>, all: &[Report<'_>]) -> bool {
    let mut gaps = all.iter().filter(|other| other.end == report.end && other.is_within_tenure());
    if report.to.is_none() {
        gaps.any(|gap| gap.sequence > report.sequence && gap.ended > report.ended)
    } else {
        report.start.is_none()
            && is_same_host(report.from, report.to)
            && gaps.any(|gap| gap.ended.abs_diff(report.ended) <= SAME_TIME.unsigned_abs())
    }
}

/// The holder records its repairs and the gaps in its service itself, unless it runs a release that shares nothing.
fn is_left_to_holder(report: &Report<'_>, sharing: &SharingSince) -> bool {
    let Some(holder) = report.to.filter(|to| to.host != report.author()) else { return false };
    report.from == report.to && sharing.get(&holder.host).is_some_and(|since| *since <= report.sequence)
}

/// Of the nodes that have seen gaps in the tenure of a holder which shares nothing, only the lowest counts.
fn is_first_observer(report: &Report<'_>, all: &[Report<'_>]) -> bool {
    report.to.is_some_and(|to| to.host == report.author())
        || !all.iter().any(|other| {
            other.end == report.end && other.is_within_tenure() && other.author() < report.author()
        })
}

/// Makes one step of each departure and the arrival that follows it.
fn join(steps: Vec<Step<'_>>) -> Vec<Step<'_>> {
    let mut joined: Vec<Step<'_>> = Vec::with_capacity(steps.len());
    for step in steps {
        match joined.last_mut() {
            Some(last) if last.is_continued_by(&step) => {
                last.to = step.to;
                last.start = step.start;
                last.is_local &= step.is_local;
                last.reports.extend(step.reports);
            }
            Some(_) | None => joined.push(step),
        }
    }
    joined
}

/// Completes the steps that lack a holder from their neighbours.
fn link(steps: Vec<Step<'_>>) -> Vec<Step<'_>> {
    let mut linked: Vec<Step<'_>> = Vec::with_capacity(steps.len());
    for mut step in steps {
        if let Some(last) = linked.last_mut() {
            if step.is_mere_sighting() && is_same_host(last.to, step.to) {
                continue;
            }
            last.to = last.to.or(step.from);
            step.from = step.from.or(last.to);
        }

        // What a node remembers from before its start is better than nothing.
        step.from = step.from.or_else(|| step.reports.iter().find_map(|report| report.from));
        linked.push(step);
    }

    if let Some(last) = linked.last_mut() {
        last.to = last.to.or_else(|| last.reports.iter().find_map(|report| report.to));
    }
    linked
}
