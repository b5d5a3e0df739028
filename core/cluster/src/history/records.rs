//! Entries of the history as log lines and stored records.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::addresses::history::MoveStage;

use super::line_order::Place;
use super::node_at;
use super::tenures::EntrySerials;
use crate::api::cause::{Cause, CauseLabel, Downtime, MoveEvent, MoveLine};
use crate::api::host::{Job, MoveRecord};
use crate::api::notice::Notice;
use crate::context::Context;
use crate::host_facts::HostFacts;
use crate::settings::Settings;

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
    pub(super) why: Cause,
    pub(super) cause: CauseLabel,
    pub(super) stage: MoveStage,
    pub(super) event: MoveEvent,
    pub(super) is_move: bool,
    pub(super) is_outage: bool,
    /// The address has left `to` before this entry was complete.
    pub(super) has_left: bool,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) serials: EntrySerials,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) view: View,
}

/// How much of an entry this node has seen itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum View {
    /// It had a quorum and heard the cluster throughout.
    Whole,
    /// It knows when the entry began, but has lacked one of those.
    #[default]
    Interrupted,
    /// It has only found the result, and knows that the address left before the entry `ended`.
    Result,
}

/// What the entries of one log line have in common.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Line {
    from: Option<Host>,
    to: Option<Host>,
    place: Place,
    why: Cause,
    event: MoveEvent,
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
        let at_most = !matches!(downtime, Downtime::Measured | Downtime::Unknown | Downtime::AtLeast);
        let downtime = if downtime == Downtime::UnfinishedBound { Downtime::Unknown } else { downtime };
        let time =
            (downtime != Downtime::Unknown).then(|| entry.ended.since(entry.down_since) + entry.before_start);
        let line = Line { from, to, place: Place::of(&why), why: why.clone(), event, downtime, has_left };
        let (addresses, longest) = lines.entry(line).or_default();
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
            from_serial: entry.serials.from,
            to_serial: entry.serials.to,
            had_quorum: entry.view == View::Whole,
            at_least: downtime == Downtime::AtLeast,
            ended_micros: host.unix_micros(entry.ended),
        });
    }

    // A recording has other texts, and must yield the same order.
    let mut lines = Vec::from_iter(lines);
    lines.sort_by_key(|(line, (addresses, _))| line.why.attribution().and(addresses.first().copied()));
    for (line, (addresses, longest)) in lines {
        cx.notice(line.notice(addresses, longest, settings));
    }
    if !records.is_empty() {
        cx.run(Job::RecordMoves(records));
    }
}

impl Line {
    fn notice(self, addresses: Vec<IpAddr>, unserved: Duration, settings: &Settings) -> Notice {
        let Self { from, to, why, event, downtime, has_left, .. } = self;
        let (from, from_address) = from.unzip();
        let (to, to_address) = to.unzip();
        let line = Box::new(MoveLine {
            addresses: addresses.clone(),
            from: from_address.map(|address| node_at(address, settings)),
            to: to_address.map(|address| node_at(address, settings)),
            why: why.clone(),
            event,
            unserved,
            downtime,
            has_left,
        });

        match (event, to_address) {
            (MoveEvent::HolderUnknown, _) => Notice::HolderUnknown { addresses, why, line },
            (MoveEvent::HolderKnown, Some(at)) => Notice::HolderKnown { addresses, at, line },
            (MoveEvent::Outage, Some(at)) => Notice::Outage { addresses, at, unserved, why, line },
            _ => Notice::Moved { addresses, from, to, from_address, to_address, unserved, why, line },
        }
    }
}
