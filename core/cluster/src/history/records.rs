//! Entries of the history as log lines and stored records.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::addresses::history::MoveStage;

use crate::api::host::{Job, MoveRecord};
use crate::api::notice::Notice;
use crate::context::Context;
use crate::host_facts::HostFacts;
use crate::settings::Settings;

/// The most addresses that one log line names.
const NAMED_MAX: usize = 10;
/// Nodes learn of each other's addresses within this time, so shorter downtimes cannot be told apart.
pub(super) const RESOLUTION: Duration = Duration::from_millis(100);

/// A node's number and address.
pub(super) type Host = (u32, IpAddr);

/// What has happened to one address.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Entry {
    pub(super) address: IpAddr,
    pub(super) from: Option<Host>,
    pub(super) to: Option<Host>,
    pub(super) began: Instant,
    /// Earlier than `began` if an earlier entry has recorded the address as not served.
    pub(super) down_since: Instant,
    /// For how long it may have been down before this daemon's start.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) before_start: Duration,
    pub(super) ended: Instant,
    pub(super) downtime: Downtime,
    pub(super) why: String,
    pub(super) cause: String,
    pub(super) stage: MoveStage,
    pub(super) event: Event,
    pub(super) is_move: bool,
    pub(super) is_outage: bool,
    /// The address has left `to` before this entry was complete.
    pub(super) has_left: bool,
}

/// What the time from `down_since` to `ended` says of the downtime.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Downtime {
    Measured,
    /// Another node may have served the address for a part of it.
    AtMost,
    /// The service failed at some time after its check last passed.
    SinceCheckPassed,
    Unknown,
    /// Unknown, because it lasts. It may have begun later than recorded.
    UnfinishedBound,
}

/// Which log event reports an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Event {
    Moved,
    Outage,
    HolderUnknown,
    HolderKnown,
}

/// What the entries of one log line have in common.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Line {
    from: Option<Host>,
    to: Option<Host>,
    why: String,
    event: Event,
    downtime: Downtime,
    has_left: bool,
}

pub(super) fn log_and_store(
    cx: &mut Context<'_>,
    entries: Vec<Entry>,
    settings: &Settings,
    host: &HostFacts,
) {
    let mut lines: BTreeMap<Line, (Vec<IpAddr>, Duration)> = BTreeMap::new();
    let mut records = Vec::new();
    for entry in entries {
        let Entry { address, from, to, why, event, downtime, has_left, .. } = entry;
        let at_most = !matches!(downtime, Downtime::Measured | Downtime::Unknown);
        let downtime = if downtime == Downtime::UnfinishedBound { Downtime::Unknown } else { downtime };
        let time =
            (downtime != Downtime::Unknown).then(|| entry.ended.since(entry.down_since) + entry.before_start);
        let (addresses, longest) =
            lines.entry(Line { from, to, why: why.clone(), event, downtime, has_left }).or_default();
        addresses.push(address);
        *longest = time.unwrap_or_default().max(*longest);
        let ((from, from_address), (to, to_address)) = (from.unzip(), to.unzip());
        let earlier = if entry.began == Instant::START { entry.before_start } else { Duration::ZERO };
        records.push(MoveRecord {
            unix_micros: host.unix_micros(entry.began).saturating_sub_unsigned(earlier.0),
            address,
            from,
            to,
            from_address,
            to_address,
            why,
            cause: entry.cause,
            downtime: time,
            at_most,
            stage: entry.stage,
            is_move: entry.is_move,
            is_outage: entry.is_outage,
        });
    }
    for (line, (addresses, longest)) in lines {
        cx.notice(line.notice(addresses, longest, |at| settings.name_at(at)));
    }
    if !records.is_empty() {
        cx.run(Job::RecordMoves(records));
    }
}

impl Line {
    fn notice(self, addresses: Vec<IpAddr>, unserved: Duration, name: impl Fn(IpAddr) -> String) -> Notice {
        let Self { from, to, why, event, downtime, has_left } = self;
        let earlier = if has_left { " earlier, and away since" } else { "" };
        let ((from, from_address), (to, to_address)) = (from.unzip(), to.unzip());
        let (all, down) = (list(&addresses), describe_downtime(downtime, unserved));
        let text = match (event, from_address, to_address) {
            (Event::HolderUnknown, ..) => {
                let text = format!("{all}: {why}: NOT SERVED, unless by a node that is out of reach");
                return Notice::HolderUnknown { addresses, why, text };
            }
            (Event::HolderKnown, _, Some(at)) => {
                return Notice::HolderKnown { addresses, at, text: format!("{all}: {why}") };
            }
            (Event::Outage, _, Some(at)) => {
                let text = format!("{all} on {} again: {why}{down}", name(at));
                return Notice::Outage { addresses, at, unserved, why, text };
            }
            (_, Some(from), Some(to)) if from == to => {
                format!("{all}: {why}; down for {} ms", unserved.0.div_ceil(1_000))
            }
            (_, Some(from), Some(to)) => {
                format!("{all} from {} to {}{earlier}: {why}{down}", name(from), name(to))
            }
            (_, None, Some(to)) => format!("{all} to {}{earlier}: {why}{down}", name(to)),
            (_, _, None) => format!("{all}: NOT SERVED any more: {why}"),
        };
        Notice::Moved { addresses, from, to, from_address, to_address, unserved, why, text }
    }
}

fn list(addresses: &[IpAddr]) -> String {
    let named = addresses.iter().take(NAMED_MAX).map(IpAddr::to_string).collect::<Vec<_>>().join(", ");
    match addresses.len().saturating_sub(NAMED_MAX) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

fn describe_downtime(downtime: Downtime, time: Duration) -> String {
    let tenths = time.0.saturating_add(50_000) / 100_000;
    let bound = match downtime {
        Downtime::Unknown | Downtime::UnfinishedBound => return String::new(),
        _ if time < RESOLUTION => return "; down for less than 0.1 s".into(),
        Downtime::Measured => "",
        Downtime::AtMost => " at most",
        Downtime::SinceCheckPassed => " at most, since the check last passed",
    };
    format!("; down for {}.{} s{bound}", tenths / 10, tenths % 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn downtime_is_rounded_and_claimed_only_if_known() {
        let text = |downtime, millis| describe_downtime(downtime, Duration::from_millis(millis));
        assert_eq!(text(Downtime::Measured, 99), "; down for less than 0.1 s");
        assert_eq!(text(Downtime::AtMost, 1_250), "; down for 1.3 s at most");
        assert_eq!(text(Downtime::Unknown, 1_250), "");
    }
}
