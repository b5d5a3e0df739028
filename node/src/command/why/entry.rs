//! The events that `standin why` shows, from the shared history and from the numbered moves.

use std::net::IpAddr;
use std::ops::Range;

use standin_cluster::{AccountEvent, AddressSet, Cause, EventDowntime, UnixMicros};

use super::hosts::{Host, Hosts};
use super::known::Known;
use super::numbered::time_of;
use crate::runtime::moves_file::Move;

/// How many events are shown without `--since`.
const SHOWN: usize = 100;

/// A move or an outage.
pub(super) enum Entry<'a> {
    Event(&'a AccountEvent),
    /// The first of the moves of these addresses.
    Numbered(&'a Move, AddressSet),
}

/// A part of the history.
pub(super) struct Selection<'a> {
    /// Oldest first.
    pub(super) entries: Vec<Entry<'a>>,
    /// How many earlier events are left out, although the user has not asked for that.
    pub(super) omitted: usize,
    /// The spans in that part that no node has observed.
    pub(super) unobserved: Vec<Range<UnixMicros>>,
}

impl<'a> Selection<'a> {
    pub(super) fn of_one(known: &'a Known, address: IpAddr, since: Option<UnixMicros>) -> Self {
        let numbered = known.numbered.of(address).iter();
        let numbered = numbered.map(|moved| Entry::Numbered(moved, AddressSet::from_iter([address])));
        let entries = numbered.chain(known.account.events_of(address).map(Entry::Event)).collect();
        let unobserved = known.account.events_of(address).filter_map(|event| event.unobserved.clone());
        Self::new(entries, unobserved.collect(), since)
    }

    pub(super) fn of_all(known: &'a Known, since: Option<UnixMicros>) -> Self {
        let groups = known.numbered.groups();
        let mut entries: Vec<_> = groups
            .map(|all| Entry::Numbered(all[0], all.iter().map(|moved| moved.address).collect()))
            .collect();
        entries.extend(known.account.events().iter().map(Entry::Event));
        entries.sort_by_key(Entry::began);
        Self::new(entries, known.account.unobserved(), since)
    }

    fn new(
        mut entries: Vec<Entry<'a>>,
        mut unobserved: Vec<Range<UnixMicros>>,
        since: Option<UnixMicros>,
    ) -> Self {
        if let Some(since) = since {
            entries.retain(|entry| entry.ended().is_none_or(|ended| ended >= since));
            unobserved.retain(|span| span.end >= since);
            return Self { entries, omitted: 0, unobserved };
        }

        let omitted = entries.len().saturating_sub(SHOWN);
        if let Some(last_omitted) = entries.drain(..omitted).next_back() {
            unobserved.retain(|span| span.end > last_omitted.began());
        }
        Self { entries, omitted, unobserved }
    }
}

impl Entry<'_> {
    pub(super) fn began(&self) -> UnixMicros {
        match self {
            Self::Event(event) => event.began,
            Self::Numbered(moved, _) => time_of(moved).unwrap_or(UnixMicros(0)),
        }
    }

    /// None while it lasts.
    fn ended(&self) -> Option<UnixMicros> {
        self.event().map_or_else(|| Some(self.began()), |event| event.ended)
    }

    pub(super) const fn event(&self) -> Option<&AccountEvent> {
        match self {
            Self::Event(event) => Some(event),
            Self::Numbered(..) => None,
        }
    }

    pub(super) const fn addresses(&self) -> &AddressSet {
        match self {
            Self::Event(event) => &event.addresses,
            Self::Numbered(_, addresses) => addresses,
        }
    }

    pub(super) fn former_holder(&self) -> Option<Host> {
        match self {
            Self::Event(event) => event.from.map(Host::Address),
            Self::Numbered(moved, _) => moved.from.map(Host::Number),
        }
    }

    pub(super) fn new_holder(&self) -> Option<Host> {
        match self {
            Self::Event(event) => event.to.map(Host::Address),
            Self::Numbered(moved, _) => moved.to.map(Host::Number),
        }
    }

    /// Whether a node that this one cannot reach may have got the addresses.
    pub(super) fn is_holder_unknown(&self) -> bool {
        self.event().is_some_and(|event| event.to.is_none() && event.downtime == EventDowntime::Unknown)
    }

    /// Whether it has happened at an unknown time before [`Self::began`].
    pub(super) fn is_found(&self) -> bool {
        self.event().is_some_and(|event| event.is_found)
    }

    pub(super) const fn cause(&self) -> &Cause {
        match self {
            Self::Event(event) => &event.cause,
            Self::Numbered(moved, _) => &moved.why,
        }
    }

    /// What to call the node that has recorded the cause.
    pub(super) fn author(&self, hosts: &Hosts) -> String {
        match self {
            Self::Event(event) if !event.is_local => hosts.show(Host::Address(event.author)),
            Self::Event(_) | Self::Numbered(..) => "this node".to_owned(),
        }
    }
}
