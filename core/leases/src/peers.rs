//! What this node knows of each peer: its last message, its report and address lists, and whether it is excluded.

use alloc::sync::Arc;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::Member;
use super::lists::Digested;
use super::members::Members;
use super::message::{Addresses, Lists, Report};
use super::relative::{Count, Renumber, Shift};

/// How long the exclusions in a leader's heartbeat apply.
const EXCLUSION_VALIDITY: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Contact {
    /// When its last message arrived.
    heard_at: Option<Instant>,
    /// The digest of this node's lists that it has acknowledged.
    acknowledged: u64,
    /// Its own lists, kept for heartbeats that carry only the digest.
    lists: Option<Digested>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Peers {
    contacts: SortedMap<Member, Contact>,
    /// The report of each peer's latest granted heartbeat or vote.
    reports: SortedMap<Member, Report>,
    /// The nodes that the leader excludes.
    excluded: Members,
    excluded_until: Instant,
}

impl Peers {
    /// Records that a message arrived. Returns whether the sender had been silent for `window`.
    pub(super) fn record_contact(&mut self, now: Instant, from: Member, window: Duration) -> bool {
        let before = self.contacts.entry(from).or_default().heard_at.replace(now);
        before.is_none_or(|before| now.since(before) >= window)
    }

    /// The nodes from which a message arrived within `window`.
    pub(super) fn heard_within(&self, now: Instant, window: Duration) -> Members {
        let recent = |contact: &Contact| contact.heard_at.is_some_and(|at| now.since(at) < window);
        self.contacts.iter().filter(|(_, contact)| recent(contact)).map(|(member, _)| *member).collect()
    }

    /// Whether a node from which a message arrived within `window` holds any of these addresses.
    pub(super) fn any_holds(&self, now: Instant, window: Duration, addresses: &Addresses) -> bool {
        let recent = |contact: &&Contact| contact.heard_at.is_some_and(|at| now.since(at) < window);
        let mut known = self.contacts.values().filter(recent).filter_map(|contact| contact.lists.as_ref());
        known.any(|known| known.lists.holds.iter().any(|address| addresses.contains(address)))
    }

    /// The time since a node's last message; `None` if there was none.
    pub(super) fn silence(&self, now: Instant, of: Member) -> Option<Duration> {
        self.contacts.get(&of)?.heard_at.map(|at| now.since(at))
    }

    /// A node counts as never heard, so that no timeout waits for it.
    pub(super) fn forget_contact(&mut self, member: Member) {
        self.contacts.entry(member).or_default().heard_at = None;
    }

    /// The number now belongs to another node, or to none.
    pub(super) fn forget(&mut self, member: Member) {
        self.contacts.remove(&member);
        self.reports.remove(&member);
    }

    pub(super) const fn reports(&self) -> &SortedMap<Member, Report> {
        &self.reports
    }

    pub(super) fn set_report(&mut self, member: Member, report: Report) {
        assert!(report.lists.is_some(), "a report's lists are resolved before it is stored");
        self.reports.insert(member, report);
    }

    /// A node has acknowledged this node's lists with this digest.
    pub(super) fn acknowledge(&mut self, member: Member, digest: u64) {
        self.contacts.entry(member).or_default().acknowledged = digest;
    }

    /// Whether a node has acknowledged this digest.
    pub(super) fn has_acknowledged(&self, member: Member, digest: u64) -> bool {
        self.contacts.get(&member).is_some_and(|contact| contact.acknowledged == digest)
    }

    /// The digest of a node's lists as known here; 0 if none are.
    pub(super) fn digest_of(&self, member: Member) -> u64 {
        let lists = self.contacts.get(&member).and_then(|contact| contact.lists.as_ref());
        lists.map_or(0, |known| known.digest)
    }

    /// A node's lists, if those with this digest are known.
    pub(super) fn lists_with(&self, member: Member, digest: u64) -> Option<&Lists> {
        self.contacts
            .get(&member)?
            .lists
            .as_ref()
            .filter(|known| known.digest == digest)
            .map(|known| &*known.lists)
    }

    /// Fills in a report's lists from its digest. `None` if they are not known.
    #[inline]
    pub(super) fn resolve_lists(&mut self, from: Member, report: Report) -> Option<Report> {
        let known = &mut self.contacts.entry(from).or_default().lists;
        if let Some(lists) = &report.lists {
            if known.as_ref().is_none_or(|known| known.digest != report.digest) {
                *known = Some(Digested { digest: report.digest, lists: Arc::clone(lists) });
            }
            return Some(report);
        }
        let Digested { lists, .. } = known.as_ref().filter(|known| known.digest == report.digest)?;
        Some(Report { lists: Some(Arc::clone(lists)), ..report })
    }

    /// Applies the exclusions of a leader's heartbeat.
    pub(super) fn exclude(&mut self, now: Instant, all: Members) {
        (self.excluded, self.excluded_until) = (all, now + EXCLUSION_VALIDITY);
    }

    /// Whether a node must not be given grants.
    pub(super) fn is_excluded(&self, now: Instant, member: Member) -> bool {
        now < self.excluded_until && self.excluded.contains(member)
    }

    /// Exclusions end with the term of the leader that made them.
    pub(super) fn clear_exclusions(&mut self) {
        (self.excluded, self.excluded_until) = (Members::default(), Instant::START);
    }

    pub(super) fn check(&self, me: Member) {
        assert!(
            !self.contacts.contains_key(&me) && !self.reports.contains_key(&me),
            "a node is not its own peer"
        );
    }
}

/// For the model checker: see [`relative`](super::relative).
impl Peers {
    pub(super) fn shift(&mut self, shift: &Shift) {
        for contact in self.contacts.values_mut() {
            if let Some(at) = &mut contact.heard_at {
                shift.moment(at);
            }
        }
        if self.excluded_until <= shift.now {
            self.clear_exclusions();
        } else {
            shift.moment(&mut self.excluded_until);
        }
        for report in self.reports.values_mut() {
            // It only matters whether the peer has accepted any assignment.
            report.order = report.order.min(1);
        }
    }

    pub(super) fn renumber(&mut self, new: &mut Renumber<'_>) {
        for (member, report) in &mut self.reports {
            report.life = new(Count::Life(*member), report.life);
        }
    }
}
