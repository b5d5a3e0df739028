//! The last move of each address, and how often failures have moved it lately.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::addresses::history::Move;
use standin_leases::addresses::reason::{Obstacle, Reason};

use super::records::{Entry, View};
use crate::api::cause::{Cause, CauseLabel, Downtime, LastMove, MoveEvent};
use crate::api::notice::Notice;
use crate::api::risks::RECENT_MINUTES;
use crate::api::status::Status;
use crate::host_facts::HostFacts;
use crate::report::Overview;

const WINDOW: Duration = Duration::from_secs(RECENT_MINUTES * 60);
/// How far apart the nodes may reload one file.
const RELOAD_SPREAD: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Recent {
    addresses: BTreeMap<IpAddr, OfAddress>,
    revision: u64,
    /// When this node last reloaded its file.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) reloaded: Option<Instant>,
}

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct OfAddress {
    /// Without its times, which follow from `began`.
    last: LastMove,
    began: Instant,
    failovers: Vec<Instant>,
    /// The reason for the last of those.
    failure: Cause,
}

/// Whether a reason is a failure. While a role `is_switching`, the checks of addresses are expected to change.
pub(super) const fn is_failure(reason: &Reason, is_switching: bool) -> bool {
    let Reason::Ineligible(_, obstacle) = reason else { return matches!(reason, Reason::Reclaimed) };
    match obstacle {
        Obstacle::Removed
        | Obstacle::Stopped
        | Obstacle::Drained { .. }
        | Obstacle::ShuttingDown
        | Obstacle::Unknown => false,
        Obstacle::CheckDown { .. } => !is_switching,
        Obstacle::LowerScore { down, .. } => !is_switching && !down.is_empty(),
        Obstacle::Lost { .. }
        | Obstacle::Banned
        | Obstacle::NoQuorum
        | Obstacle::PermitLost
        | Obstacle::Unhealthy { .. }
        | Obstacle::NoLink { .. }
        | Obstacle::KernelRefused
        | Obstacle::ScriptFailed
        | Obstacle::AnnouncementsDropped
        | Obstacle::RoutesFailed
        | Obstacle::EndpointDown
        | Obstacle::Unreachable { .. }
        | Obstacle::Unclaimed
        | Obstacle::ClaimRefused { .. } => true,
    }
}

impl Recent {
    pub(super) fn record(&mut self, now: Instant, entry: &Entry, is_failure: bool) {
        let is_first = entry.from.is_none()
            && entry.downtime == Downtime::Unknown
            && !self.addresses.contains_key(&entry.address);
        let has_stayed = entry.from == entry.to && !entry.is_move && !entry.is_outage;
        if is_first || has_stayed || matches!(entry.event, MoveEvent::HolderUnknown | MoveEvent::HolderKnown)
        {
            return;
        }
        // To a node that was cut off, every holder has seemed lost.
        let unplanned = is_failure && entry.cause != CauseLabel::Unknown;
        let [from, to] = [entry.from, entry.to].map(|host| host.map(|(_, address)| address));
        let one = self.addresses.entry(entry.address).or_default();
        // What seemed the beginning of a switchover was a failure if the role returns to the same node.
        let has_returned = from.is_none()
            && to == one.last.from
            && one.last.cause == CauseLabel::Check
            && !one.last.unplanned;
        let unplanned = unplanned || has_returned;
        if unplanned {
            one.failure.clone_from(if has_returned { &one.last.why } else { &entry.why });
        }
        let before = entry.view == View::Result;
        one.last = LastMove {
            before,
            from,
            to,
            why: entry.why.clone(),
            cause: entry.cause,
            unplanned,
            ..LastMove::default()
        };
        one.began = if before { entry.ended } else { entry.began };
        one.failovers.retain(|at| now.since(*at) < WINDOW);
        one.failovers.extend(unplanned.then_some(now));
        self.revision += 1;
    }

    /// Whether a move may only be the new claim that follows a change of the file, here or on a node that has reloaded first.
    pub(super) fn is_claim_of_reload(&self, one: &Move, overview: &Overview<'_>) -> bool {
        let is_near = |at: Instant| at.since(one.began).max(one.began.since(at)) < RELOAD_SPREAD;
        let running = overview.peers.iter().filter(|(_, peer)| peer.up);
        let mut details = running.filter_map(|(_, peer)| peer.details.as_ref());
        one.reason == Reason::Reclaimed
            && (self.reloaded.is_some_and(is_near)
                || details.any(|(details, _)| details.sections != overview.settings.config.sections))
    }

    /// Forgets the addresses that are no longer configured.
    pub(super) fn keep_only(&mut self, addresses: &BTreeSet<IpAddr>) {
        self.addresses.retain(|address, _| addresses.contains(address));
    }

    /// Whether a notice of the last input reports an unplanned move or outage.
    pub(crate) fn is_failover(&self, notice: &Notice) -> bool {
        let (Notice::Moved { addresses, why, .. } | Notice::Outage { addresses, why, .. }) = notice else {
            return false;
        };
        addresses
            .iter()
            .filter_map(|address| self.addresses.get(address))
            .any(|one| one.last.unplanned && one.last.why == *why)
    }

    pub(crate) fn add_to_status(&self, now: Instant, status: &mut Status, host: &HostFacts) {
        for one in &mut status.addresses {
            let Some(OfAddress { last, began, failovers, failure }) = self.addresses.get(&one.address) else {
                continue;
            };
            let seconds_ago = u32::try_from(now.since(*began).as_secs()).unwrap_or(u32::MAX);
            one.last_move =
                Some(LastMove { unix_micros: host.unix_micros(*began), seconds_ago, ..last.clone() });
            one.recent_failovers = failovers.iter().filter(|at| now.since(**at) < WINDOW).count() as u32;
            one.recent_failure = (one.recent_failovers > 0).then(|| failure.clone());
        }
    }

    /// Grows with each move.
    pub(crate) const fn revision(&self) -> u64 {
        self.revision
    }
}
