//! Which nodes hear each other: to hear a node is not to be heard by it, and each needs both to count on the other.

use alloc::sync::Arc;

use super::Member;
use super::lists::Digested;
use super::members::Members;
use super::message::Report;
use super::relative::Shift;
use crate::sorted::SortedMap;
use crate::time::{Duration, Instant};

/// How long the leader's word on shunned nodes counts.
const SHUNNED: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Contact {
    /// When it last said anything.
    heard: Option<Instant>,
    /// The digest of this node's lists that it knows.
    knows: u64,
    /// Its own lists, with their digest.
    lists: Option<Digested>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Contacts {
    members: SortedMap<Member, Contact>,
    /// The nodes that the leader has all others shun, and until when that counts.
    shuns: (Members, Instant),
}

impl Contacts {
    /// A node says something; whether it was not heard for `window` before.
    pub(super) fn note(&mut self, now: Instant, from: Member, window: Duration) -> bool {
        let before = self.members.entry(from).or_default().heard.replace(now);
        before.is_none_or(|before| now.since(before) >= window)
    }

    /// The nodes that this node has heard within `window`.
    pub(super) fn heard(&self, now: Instant, window: Duration) -> Members {
        let lately = |contact: &Contact| contact.heard.is_some_and(|at| now.since(at) < window);
        self.members.iter().filter(|(_, contact)| lately(contact)).map(|(member, _)| *member).collect()
    }

    /// For how long a node has been silent; none if it never spoke.
    pub(super) fn silence(&self, now: Instant, of: Member) -> Option<Duration> {
        self.members.get(&of)?.heard.map(|at| now.since(at))
    }

    /// A number belongs to another node from now on.
    pub(super) fn forget(&mut self, member: Member) {
        self.members.remove(&member);
    }

    /// A node knows this node's lists of that digest.
    pub(super) fn knows(&mut self, member: Member, digest: u64) {
        self.members.entry(member).or_default().knows = digest;
    }

    /// Whether it knows these.
    pub(super) fn has_lists(&self, member: Member, digest: u64) -> bool {
        self.members.get(&member).is_some_and(|contact| contact.knows == digest)
    }

    /// The digest of the lists that this node knows of another.
    pub(super) fn known_of(&self, member: Member) -> u64 {
        let lists = self.members.get(&member).and_then(|contact| contact.lists.as_ref());
        lists.map_or(0, |known| known.digest)
    }

    /// A report with the lists that its digest stands for; none if they are not known.
    pub(super) fn complete(&mut self, from: Member, report: Report) -> Option<Report> {
        let known = &mut self.members.entry(from).or_default().lists;
        if let Some(lists) = &report.lists {
            if known.as_ref().is_none_or(|known| known.digest != report.digest) {
                *known = Some(Digested { digest: report.digest, lists: Arc::clone(lists) });
            }
            return Some(report);
        }
        let Digested { lists, .. } = known.as_ref().filter(|known| known.digest == report.digest)?;
        Some(Report { lists: Some(Arc::clone(lists)), ..report })
    }

    /// The leader has these shunned.
    pub(super) fn shun(&mut self, now: Instant, all: Members) {
        self.shuns = (all, now + SHUNNED);
    }

    /// Whether a node is to be answered no more.
    pub(super) fn is_shunned(&self, now: Instant, member: Member) -> bool {
        now < self.shuns.1 && self.shuns.0.contains(member)
    }

    /// Another node leads.
    pub(super) fn forget_shuns(&mut self) {
        self.shuns = (Members::default(), Instant::START);
    }
}

/// For the model checker: see [`relative`](super::relative).
impl Contacts {
    pub(super) fn shift(&mut self, shift: &Shift) {
        for contact in self.members.values_mut() {
            if let Some(at) = &mut contact.heard {
                shift.moment(at);
            }
        }
        if self.shuns.1 <= shift.now {
            self.forget_shuns();
        } else {
            shift.moment(&mut self.shuns.1);
        }
    }
}
