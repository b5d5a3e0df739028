//! What this node knows of each peer: when it last heard from it, its report and address lists, and whether it is excluded.
//!
//! A *report* is a node's description of its own state, which its heartbeats and votes carry. Its *lists* name the addresses
//! that the node holds, is releasing and could serve. They can be long, so once the receiver has acknowledged their *digest*,
//! a hash, heartbeats carry only that. This file keeps the lists and puts them back. A report whose lists are unknown is
//! never stored, because it would look as if its sender had no address.
//!
//! An *exclusion* is the leader's instruction to give no grants to a node that blocks it.
//!
//! `Leases` owns this as its field `peers`. `dispatch.rs` records each contact, and `dispatch/replies.rs` each acknowledged
//! digest. `heartbeat/answers.rs` resolves and stores the reports, and applies the exclusions. `election.rs` stores the reports
//! in votes, and clears the exclusions in a new term. A `Member` is a node's number.

use alloc::sync::Arc;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::Member;
use super::lists::Digested;
use super::members::Members;
use super::message::{Addresses, Lists, Report};
use super::relative::{Count, Renumber, Shift};

/// How long the exclusions in a leader's heartbeat apply, unless another heartbeat replaces them.
const EXCLUSION_VALIDITY: Duration = Duration::from_secs(1);

/// The digest that a reply names if this node knows no lists of its receiver.
const NO_DIGEST: u64 = 0;

/// What this node has received from one peer, whether or not it has granted its heartbeats.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Contact {
    /// When the peer's last message arrived.
    heard_at: Option<Instant>,
    /// The digest of this node's lists that the peer has acknowledged.
    acknowledged: u64,
    /// The peer's own lists, kept for heartbeats that carry only their digest.
    lists: Option<Digested>,
}

impl Contact {
    fn is_heard_within(&self, now: Instant, window: Duration) -> bool {
        self.heard_at.is_some_and(|heard_at| now.since(heard_at) < window)
    }

    /// The peer's lists, if the known ones have this digest.
    fn lists_with(&self, digest: u64) -> Option<&Arc<Lists>> {
        let known = self.lists.as_ref()?;
        (known.digest == digest).then_some(&known.lists)
    }

    /// Whether the peer's known lists show that it holds any of these addresses.
    fn holds_any(&self, addresses: &Addresses) -> bool {
        let Some(known) = &self.lists else { return false };
        known.lists.holds.iter().any(|address| addresses.contains(address))
    }
}

/// What this node knows of all other nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Peers {
    contacts: SortedMap<Member, Contact>,
    /// The report of each peer's latest granted heartbeat or vote, always with its lists.
    reports: SortedMap<Member, Report>,
    /// The nodes that the leader's last heartbeat has excluded.
    excluded: Members,
    /// When those exclusions end.
    excluded_until: Instant,
}

impl Peers {
    /// Records that a message arrived.
    pub(super) fn record_contact(&mut self, now: Instant, from: Member) {
        self.contacts.entry(from).or_default().heard_at = Some(now);
    }

    /// Whether a message from `member` arrived within `window`.
    pub(super) fn is_heard_within(&self, now: Instant, member: Member, window: Duration) -> bool {
        self.contacts.get(&member).is_some_and(|contact| contact.is_heard_within(now, window))
    }

    /// The nodes from which a message arrived within `window`.
    pub(super) fn heard_within(&self, now: Instant, window: Duration) -> Members {
        self.contacts
            .iter()
            .filter(|(_, contact)| contact.is_heard_within(now, window))
            .map(|(member, _)| *member)
            .collect()
    }

    /// Whether a node from which a message arrived within `window` holds any of these addresses.
    pub(super) fn any_holds(&self, now: Instant, window: Duration, addresses: &Addresses) -> bool {
        self.contacts
            .values()
            .any(|contact| contact.is_heard_within(now, window) && contact.holds_any(addresses))
    }

    /// The time since a node's last message; `None` if there was none.
    pub(super) fn silence(&self, now: Instant, member: Member) -> Option<Duration> {
        let heard_at = self.contacts.get(&member)?.heard_at?;
        Some(now.since(heard_at))
    }

    /// Treats a node as never heard, so that no timeout waits for it. `death.rs` calls this when the node's daemon has died.
    pub(super) fn forget_contact(&mut self, member: Member) {
        self.contacts.entry(member).or_default().heard_at = None;
    }

    /// Forgets a node whose number now belongs to another node, or to none.
    pub(super) fn forget(&mut self, member: Member) {
        self.contacts.remove(&member);
        self.reports.remove(&member);
    }

    /// The report of each peer's latest granted heartbeat or vote, however old it is.
    pub(super) const fn reports(&self) -> &SortedMap<Member, Report> {
        &self.reports
    }

    /// Stores a report whose lists have been [resolved](Self::resolve_lists).
    pub(super) fn set_report(&mut self, member: Member, report: Report) {
        assert!(report.lists.is_some(), "a report's lists are resolved before it is stored");
        self.reports.insert(member, report);
    }

    /// Records that a node knows those lists of this node that have this digest.
    pub(super) fn acknowledge(&mut self, member: Member, digest: u64) {
        self.contacts.entry(member).or_default().acknowledged = digest;
    }

    /// Whether this is the last digest that a node has acknowledged.
    pub(super) fn has_acknowledged(&self, member: Member, digest: u64) -> bool {
        self.contacts.get(&member).is_some_and(|contact| contact.acknowledged == digest)
    }

    /// The digest of a node's lists as known here, for a reply to it; [`NO_DIGEST`] if none are.
    pub(super) fn digest_of(&self, member: Member) -> u64 {
        let lists = self.contacts.get(&member).and_then(|contact| contact.lists.as_ref());
        lists.map_or(NO_DIGEST, |known| known.digest)
    }

    /// A node's lists, if those with this digest are known.
    pub(super) fn lists_with(&self, member: Member, digest: u64) -> Option<&Lists> {
        self.contacts.get(&member)?.lists_with(digest).map(Arc::as_ref)
    }

    /// Returns a report with its lists; `None` if it has only a digest, and that is not the digest of the known lists.
    ///
    /// If the report brings its lists, they become the known ones.
    #[inline]
    pub(super) fn resolve_lists(&mut self, from: Member, report: Report) -> Option<Report> {
        let contact = self.contacts.entry(from).or_default();

        if let Some(lists) = &report.lists {
            // Later heartbeats may carry only the digest of these lists.
            if contact.lists_with(report.digest).is_none() {
                contact.lists = Some(Digested { digest: report.digest, lists: Arc::clone(lists) });
            }
            return Some(report);
        }

        let lists = contact.lists_with(report.digest)?;
        Some(Report { lists: Some(Arc::clone(lists)), ..report })
    }

    /// Replaces the exclusions by those of a leader's heartbeat.
    pub(super) fn exclude(&mut self, now: Instant, excluded: Members) {
        self.excluded = excluded;
        self.excluded_until = now + EXCLUSION_VALIDITY;
    }

    /// Whether a node must not be given grants.
    pub(super) fn is_excluded(&self, now: Instant, member: Member) -> bool {
        now < self.excluded_until && self.excluded.contains(member)
    }

    /// Ends all exclusions. They do not outlast the term of the leader that made them.
    pub(super) fn clear_exclusions(&mut self) {
        self.excluded = Members::default();
        self.excluded_until = Instant::START;
    }

    /// Asserts the invariants.
    pub(super) fn check(&self, me: Member) {
        assert!(!self.contacts.contains_key(&me), "a node is not its own peer");
        assert!(!self.reports.contains_key(&me), "a node does not store its own report");
    }
}

/// The normal form for the model checker: see [`relative`](super::relative).
impl Peers {
    /// Moves all times to the checker's fixed present, keeping their age (`Shift::moment`), and drops what has no effect.
    pub(super) fn shift(&mut self, shift: &Shift) {
        for contact in self.contacts.values_mut() {
            if let Some(heard_at) = &mut contact.heard_at {
                shift.moment(heard_at);
            }
        }

        if self.excluded_until <= shift.now {
            self.clear_exclusions();
        } else {
            shift.moment(&mut self.excluded_until);
        }

        for report in self.reports.values_mut() {
            // In a stored report it only matters whether the peer has accepted any assignment.
            report.assignment = report.assignment.min(1);
        }
    }

    /// Replaces the peers' incarnations by small numbers in the same order.
    pub(super) fn renumber(&mut self, renumber: &mut Renumber<'_>) {
        for (member, report) in &mut self.reports {
            report.incarnation = renumber(Count::Incarnation(*member), report.incarnation);
        }
    }
}
