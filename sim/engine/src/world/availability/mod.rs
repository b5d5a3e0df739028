//! When each public address is out of service, and when two hosts serve it, as a client sees it that
//! keeps asking. It costs no event a question.
//!
//! Whether it gets an answer changes only when the holders of an address change, the way to a
//! host, or its neighbour table (see [`super::neighbour_table`] for the table's rules). So the client is told
//! of the first two and of announcements, works out the third by itself, and keeps the books:
//!
//! - **served** while the host it believes in holds the address and both ways are open;
//! - **out** otherwise, from the first time it was served: until then the cluster is starting
//!   cold, which is told apart;
//! - **stale** while it is out although a host would answer: the client asks the wrong
//!   host;
//! - **served twice** while two or more hosts would answer it, whichever it believes in.
//!
//! The client is exact to the microsecond, as if it asked all the time. What fell due since it was last
//! called it makes up for with what was true then, so a late call changes no figure; a call at
//! [`Client::next_deadline`] only makes the change known in time. It has a deadline only while an
//! address is out that a host could serve: a healthy cluster costs no events.

pub mod history;
pub(super) mod prober;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_base::time::Duration;

use super::ids::HostId;
use super::neighbour_table::{ArpLimit, Lan, Neighbour, ReachableTime};
use super::time::{Moment, micros};

/// A client on the public network.
#[derive(Clone, Debug)]
pub struct Client {
    reachable: ReachableTime,
    arp_limit: Option<ArpLimit>,
    /// The hosts to which the way is not open.
    paths: BTreeMap<HostId, Path>,
    /// The addresses at which a host does not answer although it may have them.
    without_service: BTreeMap<HostId, Vec<IpAddr>>,
    /// The addresses whose packets reach one host at most, whichever hosts have them.
    routed: BTreeMap<IpAddr, Option<HostId>>,
    distances: BTreeMap<HostId, Duration>,
    watched: BTreeMap<IpAddr, Watched>,
    /// Whether addresses that are watched from now on get a history.
    keeps_history: bool,
}

/// Whether packets pass between a client and a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Path {
    /// From the client to the host.
    pub there: bool,
    /// From the host to the client.
    pub back: bool,
}

impl Path {
    /// Both ways.
    pub const OPEN: Self = Self { there: true, back: true };
    /// Neither.
    pub const CUT: Self = Self { there: false, back: false };
}

/// Another host serves an address now, or none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Change {
    /// Since when.
    pub at: Moment,
    /// Which address.
    pub address: IpAddr,
    /// The host that served it before.
    pub from: Option<HostId>,
    /// The host that serves it now.
    pub to: Option<HostId>,
}

/// Stretches of time in which something was so.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Spans {
    /// All of them together.
    #[serde(rename = "total_us", serialize_with = "micros")]
    pub total: Duration,
    /// The longest one; of several the first.
    #[serde(rename = "longest_us", serialize_with = "micros")]
    pub longest: Duration,
    /// When that began.
    #[serde(rename = "longest_at_us")]
    pub longest_at: Option<Moment>,
    /// How many there were.
    pub count: u32,
    /// Since when it is so at present.
    #[serde(rename = "since_us")]
    pub since: Option<Moment>,
}

/// What a client saw of an address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// How long the client had to ask until it was served for the first time, if it ever was.
    pub served_after: Option<Duration>,
    /// The host that serves it at present.
    pub served_by: Option<HostId>,
    /// No answer, since it was first served; at present if `since` is set.
    pub out: Spans,
    /// Of that: a host would answer, but the client asks another one.
    pub stale: Spans,
    /// Two or more hosts would have answered.
    pub twice: Spans,
    /// The hosts that ever were among two or more.
    pub twice_hosts: BTreeSet<HostId>,
}

#[derive(Clone, Debug)]
struct Watched {
    entry: Neighbour,
    /// The hosts that clients can reach at the address, the nearest first, since the last change.
    holding: Vec<HostId>,
    /// Those among them whose service would answer.
    answering: Vec<HostId>,
    /// When the client began to ask.
    since: Moment,
    seen: Summary,
    history: Option<history::History>,
}

impl Client {
    /// A client that watches nothing yet. The seed is for its neighbour table alone.
    #[must_use]
    pub const fn new(seed: u64) -> Self {
        Self {
            reachable: ReachableTime::new(seed),
            arp_limit: None,
            paths: BTreeMap::new(),
            without_service: BTreeMap::new(),
            routed: BTreeMap::new(),
            distances: BTreeMap::new(),
            watched: BTreeMap::new(),
            keeps_history: false,
        }
    }

    /// Begins to ask an address. Does nothing if it does so already.
    pub fn watch(&mut self, now: Moment, address: IpAddr, lan: &Lan) -> Vec<Change> {
        let history = self.keeps_history.then(Vec::new);
        // Not served so far: the client broadcasts at once.
        let (entry, seen) = (Neighbour::Unknown { asks: now }, Summary::default());
        self.watched.entry(address).or_insert(Watched {
            entry,
            holding: Vec::new(),
            answering: Vec::new(),
            since: now,
            seen,
            history,
        });
        self.holders_changed(now, address, lan)
    }

    /// Whether the client asks an address.
    #[must_use]
    pub fn watches(&self, address: IpAddr) -> bool {
        self.watched.contains_key(&address)
    }

    /// Tells the client that `lan` has other holders of an address.
    pub fn holders_changed(&mut self, now: Moment, address: IpAddr, lan: &Lan) -> Vec<Change> {
        let holding = self.holding(address, lan);
        let has_service =
            |host: &HostId| self.without_service.get(host).is_none_or(|all| !all.contains(&address));
        let answering = holding.iter().copied().filter(has_service).collect();
        self.change(now, address, |watched| {
            watched.holding = holding;
            watched.answering = answering;
        })
    }

    /// Opens or cuts the way to a host.
    pub fn set_path(&mut self, now: Moment, host: HostId, path: Path, lan: &Lan) -> Vec<Change> {
        self.paths.insert(host, path);
        let addresses: Vec<IpAddr> = self.watched.keys().copied().collect();
        let changes = addresses.into_iter().flat_map(|address| self.holders_changed(now, address, lan));
        changes.collect()
    }

    /// Says how far a host is; of several that answer, the nearest is believed, then the lowest
    /// number. Counts from the next change on.
    pub fn set_distance(&mut self, host: HostId, distance: Duration) {
        self.distances.insert(host, distance);
    }

    /// A host announces an address; the client hears it if the way back is open.
    pub fn announced(&mut self, now: Moment, host: HostId, address: IpAddr) -> Vec<Change> {
        if !self.accepts_arp(now, host) {
            return Vec::new();
        }
        self.change(now, address, |watched| watched.entry = watched.entry.announced(host, now))
    }

    /// Whether a host's ARP packet arrives, and is within the limit.
    fn accepts_arp(&mut self, now: Moment, host: HostId) -> bool {
        self.path(host).back && self.arp_limit.as_mut().is_none_or(|limit| limit.accepts(now))
    }

    /// Does what is due in the neighbour table before or at `now`.
    pub fn wake(&mut self, now: Moment) -> Vec<Change> {
        let mut changes = Vec::new();
        for (&address, watched) in &mut self.watched {
            changes.extend(watched.catch_up(address, now, &mut self.reachable));
        }
        changes.sort_by_key(|change| change.at);
        changes
    }

    /// When [`wake`](Self::wake) may have something to report, if no call comes before.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Moment> {
        let waiting = self.watched.values().filter(|watched| watched.could_change());
        waiting.map(|watched| watched.entry.due()).min()
    }

    /// The neighbour table's entry for an address, as of the last call.
    #[must_use]
    pub fn entry(&self, address: IpAddr) -> Option<Neighbour> {
        self.watched.get(&address).map(|watched| watched.entry)
    }

    /// The host that serves an address, as of the last call.
    #[must_use]
    pub fn served_by(&self, address: IpAddr) -> Option<HostId> {
        self.watched.get(&address).and_then(|watched| watched.seen.served_by)
    }

    /// What was seen of each address up to `now`, what is still going on included.
    #[must_use]
    pub fn summary(&self, now: Moment) -> Vec<(IpAddr, Summary)> {
        let mut client = self.clone();
        client.wake(now);
        let until_now = |(address, watched): (IpAddr, Watched)| {
            let Summary { out, stale, twice, .. } = watched.seen;
            let (out, stale, twice) = (out.until(now), stale.until(now), twice.until(now));
            (address, Summary { out, stale, twice, ..watched.seen })
        };
        client.watched.into_iter().map(until_now).collect()
    }

    /// Takes a change at `now` in, after what fell due before it: a question that is due now already sees it.
    fn change(&mut self, now: Moment, address: IpAddr, change: impl FnOnce(&mut Watched)) -> Vec<Change> {
        let Some(watched) = self.watched.get_mut(&address) else { return Vec::new() };
        let mut changes = watched.catch_up(address, now, &mut self.reachable);
        change(watched);
        changes.extend(watched.account(address, now));
        changes.extend(watched.catch_up(address, now, &mut self.reachable));
        changes
    }

    /// Which hosts would answer a broadcast, the nearest first.
    fn holding(&self, address: IpAddr, lan: &Lan) -> Vec<HostId> {
        let mut hosts: Vec<HostId> =
            lan.holders(address).filter(|&host| self.path(host) == Path::OPEN).collect();
        hosts.retain(|host| self.routed.get(&address).is_none_or(|to| *to == Some(*host)));
        hosts.sort_by_key(|host| (self.distances.get(host).copied().unwrap_or_default(), *host));
        hosts
    }

    fn path(&self, host: HostId) -> Path {
        self.paths.get(&host).copied().unwrap_or(Path::OPEN)
    }
}

impl Watched {
    /// Whether time alone may change who serves the address.
    fn could_change(&self) -> bool {
        self.seen.served_by.is_none() && !self.answering.is_empty()
    }

    /// Makes up for what fell due before `now`, and at `now` if that could change something.
    /// The hosts that answer did not change in between, or the client would have been called.
    fn catch_up(&mut self, address: IpAddr, now: Moment, reachable: &mut ReachableTime) -> Vec<Change> {
        let mut changes = Vec::new();
        while self.entry.due() < now || (self.entry.due() == now && self.could_change()) {
            let at = self.entry.due();
            self.entry = self.entry.next(&self.answering, reachable);
            changes.extend(self.account(address, at));
        }
        changes
    }

    /// Enters into the books what is so from `now` on.
    fn account(&mut self, address: IpAddr, now: Moment) -> Option<Change> {
        let twice = self.holding.len() > 1;
        if twice {
            self.seen.twice_hosts.extend(&self.holding);
        }
        self.seen.twice.set(now, twice);
        let to = self.entry.host().filter(|host| self.answering.contains(host));
        if to.is_some() {
            self.seen.served_after.get_or_insert(now.since(self.since));
        }
        let out = to.is_none() && self.seen.served_after.is_some();
        self.seen.out.set(now, out);
        self.seen.stale.set(now, out && !self.answering.is_empty());
        let from = std::mem::replace(&mut self.seen.served_by, to);
        self.remember(now);
        (from != to).then_some(Change { at: now, address, from, to })
    }
}

impl Spans {
    /// Stretches of these microseconds, all over; the longest began `at`.
    #[cfg(test)]
    pub(crate) fn of(all: &[u64], at: Moment) -> Self {
        let (total, longest) = (Duration(all.iter().sum()), Duration(*all.iter().max().unwrap_or(&0)));
        let longest_at = (longest > Duration::ZERO).then_some(at);
        Self { total, longest, longest_at, count: all.len() as u32, since: None }
    }

    /// When the present stretch began, unless it is the longest. One that has stopped the run has no length.
    pub(crate) fn unreported_start(&self) -> Option<Moment> {
        self.since.filter(|since| Some(*since) != self.longest_at)
    }

    /// From `now` on it is so, or is not.
    fn set(&mut self, now: Moment, so: bool) {
        if so && self.since.is_none() {
            self.since = Some(now);
            self.count += 1;
        } else if !so {
            *self = self.until(now);
            self.since = None;
        }
    }

    /// With the stretch that is not over yet counted up to `now`.
    fn until(self, now: Moment) -> Self {
        let Some(since) = self.since else { return self };
        let span = now.since(since);
        let mut until = Self { total: self.total + span, ..self };
        if span > self.longest {
            (until.longest, until.longest_at) = (span, Some(since));
        }
        until
    }
}

#[cfg(test)]
mod tests;
