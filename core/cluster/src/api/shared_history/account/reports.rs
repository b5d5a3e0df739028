//! What each node says about one address, and which tenures it speaks of.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_leases::addresses::history::MoveStage;

use super::EventDowntime;
use crate::api::cause::Cause;
use crate::api::shared_history::record::{Holder, Record};

/// The nodes record one arrival within so many microseconds.
const RECORDED_WITHIN: u64 = 60_000_000;

/// The time for which one node holds an address under one serial. Tenures sort in the order in which they began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Tenure {
    /// How often the serials have begun anew, because all nodes had lost their state.
    era: u32,
    serial: u64,
    /// How many older tenures have resumed since that serial was issued. In a divided pair, the node with the lower serial
    /// may be the one that keeps the address.
    resumed: u32,
    host: IpAddr,
}

/// One node's view of one event. If that node has recorded an outage's beginning and its end, this is both.
#[derive(Clone, Copy, Debug)]
pub(super) struct Report<'a> {
    /// The record with the cause, and its index among all records.
    pub(super) record: &'a Record,
    pub(super) index: usize,
    pub(super) sequence: i64,
    pub(super) from: Option<Holder>,
    pub(super) to: Option<Holder>,
    /// The tenure that has ended, and the one that has started, as far as their serials are known.
    pub(super) end: Option<Tenure>,
    pub(super) start: Option<Tenure>,
    pub(super) began: i64,
    pub(super) ended: i64,
    pub(super) downtime: EventDowntime,
}

impl<'a> Report<'a> {
    pub(super) fn new(index: usize, record: &'a Record) -> Self {
        // A withdrawal says only who the holder is.
        let from = if record.stage == MoveStage::Withdrawn { None } else { record.from };
        Self {
            record,
            index,
            sequence: record.sequence,
            from,
            to: record.to,
            end: None,
            start: None,
            began: record.began,
            ended: record.ended,
            downtime: record.downtime,
        }
    }

    pub(super) const fn author(&self) -> IpAddr {
        self.record.author
    }

    /// Whether its cause is about what the author could not see, and not about what has happened.
    pub(super) fn is_blind(&self) -> bool {
        let cause = &self.record.cause;
        self.record.is_found
            || self.record.stage == MoveStage::Provisional
            || cause.is_unobserved()
            || matches!(cause, Cause::WhileIsolated { .. })
            || matches!(cause.innermost(), Cause::OutOfSight { .. } | Cause::PartnerMayHaveServed)
    }

    /// Whether it is a repair or a gap in the service, which has not ended the tenure.
    pub(super) fn is_within_tenure(&self) -> bool {
        self.end.is_some() && self.end == self.start
    }

    /// Whether a later report of the same author is the end of the outage that this one opens.
    fn is_closed_by(&self, next: &Self) -> bool {
        let is_same_tenure = self.from.is_some_and(|from| from.serial.is_some()) && self.from == next.to;
        self.downtime == EventDowntime::Ongoing
            && next.from.is_none()
            && next.to.is_some()
            && (next.downtime.upper_bound().is_some() || is_same_tenure)
    }
}

/// Joins each outage that one node has followed from its beginning to its end. The reports are in the order of their sequence.
pub(super) fn join_outages<'a>(reports: impl Iterator<Item = Report<'a>>) -> Vec<Report<'a>> {
    let mut joined: Vec<Option<Report<'a>>> = Vec::new();
    let mut last_of: BTreeMap<IpAddr, usize> = BTreeMap::new();
    for mut report in reports {
        if let Some(last) = last_of.insert(report.author(), joined.len())
            && let Some(opening) = joined[last].take_if(|opening| opening.is_closed_by(&report))
        {
            let is_measured = report.downtime.upper_bound().is_some();
            let began = if is_measured { report.began } else { opening.began.min(report.began) };
            report =
                Report { record: opening.record, index: opening.index, from: opening.from, began, ..report };
        }
        joined.push(Some(report));
    }
    joined.into_iter().flatten().collect()
}

/// Fills in the tenures of the reports, which are in the order of their sequence.
pub(super) fn name_tenures(reports: &mut [Report<'_>]) {
    let era_starts = era_starts(reports);
    let mut era = 0;
    let mut resumed: BTreeMap<Tenure, Tenure> = BTreeMap::new();
    for (index, report) in reports.iter_mut().enumerate() {
        era += u32::from(era_starts.contains(&index));
        let tenure =
            |holder: Holder| Some(Tenure { era, serial: holder.serial?, resumed: 0, host: holder.host });
        let current = |tenure: Tenure| resumed.get(&tenure).copied().unwrap_or(tenure);
        let original_start = report.to.and_then(tenure);
        report.end = report.from.and_then(tenure).map(current);
        report.start = original_start.map(current);

        if let (Some(end), Some(start), Some(original)) = (report.end, report.start, original_start)
            && start < end
        {
            let continued = Tenure { resumed: end.resumed + 1, host: start.host, ..end };
            resumed.insert(original, continued);
            report.start = Some(continued);
        }
    }
}

/// The indices of the reports with which the serials begin anew.
///
/// A node that acquires an address gets a higher serial than any that it has seen, unless it has lost its state.
fn era_starts(reports: &[Report<'_>]) -> Vec<usize> {
    let mut starts = Vec::new();
    let mut highest: BTreeMap<IpAddr, u64> = BTreeMap::new();
    for (index, report) in reports.iter().enumerate() {
        let from_serial = report.from.and_then(|from| from.serial);
        if let Some(Holder { host, serial: Some(serial), .. }) = report.to
            && host == report.author()
            && from_serial.is_none()
            && report.record.stage == MoveStage::Final
            && highest.get(&host).is_some_and(|highest| serial <= *highest)
        {
            starts.push(first_of_arrival(reports, index));
            highest.clear();
        }

        if let Some(serial) = from_serial.max(report.to.and_then(|to| to.serial)) {
            let known = highest.entry(report.author()).or_default();
            *known = serial.max(*known);
        }
    }
    starts
}

/// Other nodes may have recorded an arrival just before the holder did. Returns the index of the first such report.
fn first_of_arrival(reports: &[Report<'_>], holders: usize) -> usize {
    let arrival = &reports[holders];
    let mut first = holders;
    while let Some(earlier) = reports[..first].last()
        && earlier.to == arrival.to
        && earlier.sequence.abs_diff(arrival.sequence) <= RECORDED_WITHIN
        && reports[first..=holders].iter().all(|report| report.author() != earlier.author())
    {
        first -= 1;
    }
    first
}
