//! Whom to believe: the cause, the times and the downtime of each step.

use alloc::vec::Vec;
use core::cmp::Reverse;
use core::net::IpAddr;

use standin_base::time::Duration;
use standin_leases::addresses::history::MoveStage;
use standin_leases::addresses::reason::Obstacle;

use super::EventDowntime;
use super::reports::Report;
use super::steps::Step;
use crate::api::cause::{Cause, CauseLabel};
use crate::api::shared_history::record::Holder;

/// The causes of moves that no failure has forced.
const PLANNED: [CauseLabel; 8] = [
    CauseLabel::ByHand,
    CauseLabel::Drained,
    CauseLabel::NodeReady,
    CauseLabel::Reload,
    CauseLabel::Removed,
    CauseLabel::Shutdown,
    CauseLabel::Spread,
    CauseLabel::Stopped,
];
/// A longer downtime is a failure, whatever has caused the move.
const PLANNED_DOWNTIME_MAX: Duration = Duration::from_secs(10);
/// The times of two nodes are not subtracted if they date one event more than so many microseconds apart.
const CLOCKS_APART_MAX: u64 = 1_000_000;

/// What counts for one step. It is cheap to compare, since many classes reach the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Judgement {
    pub(super) times: Times,
    /// The index of the record whose cause counts.
    pub(super) cause: usize,
    pub(super) from: Option<Holder>,
    pub(super) to: Option<Holder>,
    pub(super) unobserved: Option<Unobserved>,
    pub(super) is_planned: bool,
    pub(super) is_local: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Times {
    pub(super) began: i64,
    /// Without a new holder: from when on the outage is certain.
    pub(super) ended: i64,
    pub(super) downtime: EventDowntime,
    pub(super) is_found: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Unobserved {
    pub(super) since: i64,
    pub(super) until: i64,
}

/// Judges the steps of one address.
pub(super) fn judge(steps: &[Step<'_>]) -> Vec<Judgement> {
    let mut judgements: Vec<Judgement> = Vec::with_capacity(steps.len());
    for (index, step) in steps.iter().enumerate() {
        let Some(cause) = best_cause(step) else { continue };
        let times = measured(step, cause).unwrap_or_else(|| estimated(steps, index, cause));

        let is_first_placement = step.from.is_none() && !times.is_found;
        let is_brief = match times.downtime.upper_bound() {
            Some(length) => length < PLANNED_DOWNTIME_MAX,
            None => times.downtime == EventDowntime::Unknown && is_first_placement,
        };
        judgements.push(Judgement {
            times,
            cause: cause.index,
            from: step.from,
            to: step.to,
            unobserved: unobserved(step, times, judgements.last()),
            is_planned: is_brief && step.to.is_some() && PLANNED.contains(&cause.record.label),
            is_local: step.is_local,
        });
    }
    judgements
}

/// The lowest is the best: a node that had a quorum throughout, then the former holder, then the lowest node.
fn rank(step: &Step<'_>, report: &Report<'_>) -> impl Ord + use<> {
    (!report.record.had_quorum, !is_by_former_holder(step, report), report.author(), Reverse(report.sequence))
}

fn is_by_former_holder(step: &Step<'_>, report: &Report<'_>) -> bool {
    step.from.is_some_and(|from| from.host == report.author())
}

/// Whether the author has seen the address leave its holder.
fn has_seen_departure(step: &Step<'_>, report: &Report<'_>) -> bool {
    step.has_departure(report) && !report.is_blind()
}

/// Whether a report ends where the step does, and begins there too, or knows no better.
fn is_of_whole_step(step: &Step<'_>, report: &Report<'_>) -> bool {
    let is_origin_open = report.from.is_none() || (report.end.is_none() && report.is_blind());
    step.has_arrival(report) && (step.has_departure(report) || is_origin_open)
}

fn best_cause<'a>(step: &Step<'a>) -> Option<&'a Report<'a>> {
    let reports = || step.reports.iter().copied();
    let best = reports().min_by_key(|report| {
        let is_whole = is_of_whole_step(step, report);
        (
            !has_seen_departure(step, report),
            !(step.has_departure(report) || is_whole),
            report.to.is_some() && !step.has_arrival(report),
            // Of the nodes that have not seen it, the one that knows a downtime knows most.
            !has_seen_departure(step, report) && report.downtime.length().is_none(),
            matches!(report.record.cause, Cause::FoundServing { .. }),
            // An arrival has a cause of its own. That explains a first placement, but not an outage.
            (report.from.is_none() && !report.is_blind()) == step.from.is_some(),
            rank(step, report),
        )
    })?;

    // A node without a stream to the operator's node records the move without the name.
    if best.record.cause.attribution().is_none() {
        let named = reports().filter(|report| {
            report.record.cause.attribution().is_some() && report.record.label == best.record.label
        });
        if let Some(named) =
            named.filter(|report| step.has_departure(report)).min_by_key(|report| rank(step, report))
        {
            return Some(named);
        }
    }

    // Other nodes may know only that the holder fell silent, or gave the address up. The holder may know why.
    let is_vague = matches!(
        best.record.cause.obstacle(),
        Some(Obstacle::Lost { .. } | Obstacle::NoQuorum | Obstacle::Unknown)
    );
    if !is_vague {
        return Some(best);
    }
    let explains = |report: &&Report<'_>| {
        let is_specific =
            !matches!(report.record.label, CauseLabel::Lost | CauseLabel::NoMajority | CauseLabel::Unknown);
        has_seen_departure(step, report)
            && (is_stall(report) || (is_specific && is_by_former_holder(step, report)))
    };
    reports().filter(explains).min_by_key(|report| rank(step, report)).or(Some(best))
}

fn is_stall(report: &Report<'_>) -> bool {
    matches!(report.record.cause.innermost(), Cause::Stalled { .. })
}

/// The times of a node that has measured the downtime, or an upper bound of it, on its own clock.
fn measured(step: &Step<'_>, cause: &Report<'_>) -> Option<Times> {
    let candidates = step
        .reports
        .iter()
        .filter(|report| is_of_whole_step(step, report) && report.downtime.upper_bound().is_some());

    // Among nodes that have not seen everything, a measurement beats a bound, and a tight bound a loose one.
    let best = candidates.min_by_key(|report| {
        let is_guess = !report.record.had_quorum && matches!(report.downtime, EventDowntime::AtMost(_));
        (is_guess.then_some(report.downtime), rank(step, report))
    })?;

    // A holder that only seemed lost has answered until its lease ended, and not just until it was last heard. Only a daemon that
    // has lived on knows the serial that it had.
    let has_lived_on = is_stall(cause)
        || step.reports.iter().any(|report| {
            is_by_former_holder(step, report) && report.end.is_some() && step.has_departure(report)
        });
    let mut downtime = best.downtime;
    if let EventDowntime::Exact(length) = downtime
        && has_lived_on
        && matches!(best.record.cause.obstacle(), Some(Obstacle::Lost { .. }))
    {
        downtime = EventDowntime::AtMost(length);
    }
    Some(Times { began: best.began, ended: best.ended, downtime, is_found: false })
}

/// The times of a step that no single node has measured.
fn estimated(steps: &[Step<'_>], index: usize, cause: &Report<'_>) -> Times {
    let step = &steps[index];
    let reports = || step.reports.iter().copied();
    let departure = reports()
        .filter(|report| step.has_departure(report) && !report.record.is_found)
        .min_by_key(|report| (report.is_blind(), rank(step, report)));
    let arrival = reports().filter(|report| step.has_arrival(report)).min_by_key(|report| report.ended);

    if let Some((opening, arrival)) = departure.zip(arrival)
        && let Some(times) = bridged(steps, index, opening, arrival)
    {
        return times;
    }

    let lower_bound = reports()
        .filter(|report| {
            is_of_whole_step(step, report) && matches!(report.downtime, EventDowntime::AtLeast(_))
        })
        .max_by_key(|report| report.downtime);
    let began = departure.or(lower_bound).or(arrival).unwrap_or(cause).began;
    let is_first_placement = step.from.is_none() && !cause.record.is_found;
    let is_found = departure.is_none() && !is_first_placement;

    if step.to.is_none() {
        let opening = departure.unwrap_or(cause);
        let is_certain = reports().any(|report| report.record.stage != MoveStage::Provisional);
        let downtime = if is_certain { EventDowntime::Ongoing } else { EventDowntime::Unknown };
        let ended = if opening.record.may_be_later { opening.ended } else { began };
        return Times { began, ended, downtime, is_found };
    }

    // If nobody has seen the address arrive, it had by the time of the next step.
    let next = steps.get(index + 1).and_then(|next| next.reports.iter().map(|report| report.began).min());
    let ended = lower_bound.or(arrival).map(|report| report.ended).or(next).unwrap_or(cause.ended);
    let downtime = lower_bound.map_or(EventDowntime::Unknown, |report| report.downtime);
    Times { began, ended: ended.max(began), downtime, is_found }
}

/// An upper bound for an outage whose beginning one daemon has seen, and whose end another.
fn bridged(steps: &[Step<'_>], index: usize, opening: &Report<'_>, arrival: &Report<'_>) -> Option<Times> {
    // A node that has watched all the time, and gives no downtime, knows that it cannot date the beginning.
    let is_undated = opening.author() == arrival.author() && arrival.record.had_quorum;
    if opening.downtime != EventDowntime::Ongoing || opening.is_blind() || is_undated {
        return None;
    }

    let mut nearest_first = steps[..=index].iter().rev().chain(&steps[index + 1..]);
    let apart =
        nearest_first.find_map(|step| clocks_apart(step, opening.author(), arrival.author())).unwrap_or(0);
    if apart > CLOCKS_APART_MAX || arrival.ended < opening.ended {
        return None;
    }

    let downtime = EventDowntime::AtMost(Duration(arrival.ended.abs_diff(opening.began) + apart));
    Some(Times { began: opening.began, ended: arrival.ended, downtime, is_found: false })
}

/// How differently two nodes have dated the arrival of a step, if both have seen it.
fn clocks_apart(step: &Step<'_>, one: IpAddr, other: IpAddr) -> Option<u64> {
    let seen_at = |author| {
        let mut reports = step.reports.iter();
        let report = reports
            .find(|report| report.author() == author && step.has_arrival(report) && !report.is_blind())?;
        Some(report.ended)
    };
    Some(seen_at(one)?.abs_diff(seen_at(other)?))
}

fn unobserved(step: &Step<'_>, times: Times, previous: Option<&Judgement>) -> Option<Unobserved> {
    let host = |holder: Option<Holder>| holder.map(|holder| holder.host);
    let is_step_missing = previous.is_some_and(|previous| host(previous.to) != host(step.from));
    let previous_end = previous.map(|previous| previous.times.ended);

    let since = if is_step_missing {
        previous_end
    } else if times.is_found {
        let observed = step.reports.iter().filter_map(|report| report.record.observed_until);
        observed.filter(|until| *until <= times.began).max().max(previous_end)
    } else {
        None
    };

    let until = match times.downtime {
        EventDowntime::Unknown if step.from.is_some() => times.ended,
        EventDowntime::AtLeast(length) if !times.is_found => times.ended - length.0.cast_signed(),
        EventDowntime::Exact(_)
        | EventDowntime::AtMost(_)
        | EventDowntime::AtLeast(_)
        | EventDowntime::Unknown
        | EventDowntime::Ongoing => times.began,
    };
    let since = since.unwrap_or(times.began).min(times.began);
    (since < until).then_some(Unobserved { since, until })
}
