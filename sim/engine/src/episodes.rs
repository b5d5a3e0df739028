//! The outages, split brains and moves in what a client saw. Text reports and pages both take theirs from here.

use std::collections::BTreeSet;

use standin_base::time::Duration;

use crate::recording::Recording;
use crate::units::range;
use crate::world::availability::history::Sighting;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// Episodes form a group if their beginnings and their lengths differ by less than this.
const TOGETHER: Duration = Duration::from_millis(10);

/// What a client can notice, the least first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Change {
    /// Another host serves, without a gap.
    Move,
    /// The client gets no answer.
    Outage,
    /// Several hosts answer.
    SplitBrain,
}

/// A change, from its beginning to its end. An outage and a split brain overlap if the client asks neither holder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Episode {
    /// What has happened.
    pub change: Change,
    /// Its beginning.
    pub from: Moment,
    /// Its end, or the run's.
    pub to: Moment,
    /// The host that serves afterwards, or all that have taken part in a split brain.
    pub hosts: BTreeSet<HostId>,
}

impl Episode {
    /// How long it has lasted.
    #[must_use]
    pub const fn length(&self) -> Duration {
        self.to.since(self.from)
    }
}

/// The outages and split brains of a history. Waiting for the first answer is no outage.
#[must_use]
pub fn harm(history: &[Sighting], end: Moment) -> Vec<Episode> {
    let first_served = history.iter().position(|seen| seen.by.is_some()).unwrap_or(history.len());
    let mut all = outages(&history[first_served..], end);
    all.extend(split_brains(history, end));
    all
}

/// The outages and split brains as far as they lie after `since`, even if there has been no answer yet.
#[must_use]
pub fn harm_since(history: &[Sighting], since: Moment, end: Moment) -> Vec<Episode> {
    let mut all = outages(history, end);
    all.extend(split_brains(history, end));
    for episode in &mut all {
        episode.from = episode.from.max(since);
    }
    all.retain(|episode| episode.from < episode.to);
    all
}

fn outages(history: &[Sighting], end: Moment) -> Vec<Episode> {
    let outage = |period: Period<'_>| Episode {
        change: Change::Outage,
        from: period.sightings[0].at,
        to: period.next.map_or(end, |next| next.at),
        hosts: period.next.and_then(|next| next.by).into_iter().collect(),
    };
    periods(history, |seen| seen.by.is_none()).into_iter().map(outage).collect()
}

fn split_brains(history: &[Sighting], end: Moment) -> Vec<Episode> {
    let split_brain = |period: Period<'_>| Episode {
        change: Change::SplitBrain,
        from: period.sightings[0].at,
        to: period.next.map_or(end, |next| next.at),
        hosts: period.sightings.iter().flat_map(|seen| &seen.answering).copied().collect(),
    };
    periods(history, is_split).into_iter().map(split_brain).collect()
}

fn moves(history: &[Sighting]) -> Vec<Episode> {
    let mut all = Vec::new();
    for [before, after] in history.array_windows() {
        if let (Some(old), Some(new)) = (before.by, after.by)
            && old != new
            && !is_split(before)
            && !is_split(after)
        {
            all.push(Episode { change: Change::Move, from: after.at, to: after.at, hosts: [new].into() });
        }
    }
    all
}

fn is_split(seen: &Sighting) -> bool {
    seen.answering.len() > 1
}

/// Consecutive sightings, and the one that ends them.
struct Period<'a> {
    sightings: &'a [Sighting],
    next: Option<&'a Sighting>,
}

fn periods(history: &[Sighting], applies: fn(&Sighting) -> bool) -> Vec<Period<'_>> {
    let mut all = Vec::new();
    let mut next = 0;
    for sightings in history.chunk_by(|one, other| applies(one) == applies(other)) {
        next += sightings.len();
        if applies(&sightings[0]) {
            all.push(Period { sightings, next: history.get(next) });
        }
    }
    all
}

/// Which hosts have served an address, or have had a duty of the protocol.
#[derive(Clone, Debug)]
pub(crate) struct ServiceHistory {
    /// `10.1.0.10`, or `leader`.
    pub(crate) name: String,
    pub(crate) is_address: bool,
    /// Whether clients wait while no host serves it.
    pub(crate) for_clients: bool,
    pub(crate) seen: Vec<Sighting>,
}

impl ServiceHistory {
    /// The addresses of a run, and then its duties.
    pub(crate) fn all(recording: &Recording) -> Vec<Self> {
        let mut all = Vec::new();
        for (address, seen) in &recording.addresses {
            all.push(Self {
                name: address.to_string(),
                is_address: true,
                for_clients: true,
                seen: seen.clone(),
            });
        }

        for duty in &recording.duties {
            let seen = duty.hosts.iter().map(|(at, hosts)| Sighting {
                at: *at,
                by: hosts.first().copied(),
                answering: hosts.clone(),
            });
            all.push(Self {
                name: duty.name.clone(),
                is_address: false,
                for_clients: duty.for_clients,
                seen: seen.collect(),
            });
        }
        all
    }
}

/// Episodes that are alike, each of another service. A report has one line for them.
#[derive(Debug)]
pub(crate) struct Group<'a> {
    /// When the first began.
    pub(crate) at: Moment,
    pub(crate) longest: Episode,
    shortest: Duration,
    services: Vec<&'a str>,
    hosts: BTreeSet<HostId>,
}

impl<'a> Group<'a> {
    /// All that clients have noticed, in order of time.
    pub(crate) fn all(services: &'a [ServiceHistory], end: Moment) -> Vec<Self> {
        let mut episodes = Vec::new();
        for service in services.iter().filter(|service| service.for_clients) {
            for episode in harm(&service.seen, end).into_iter().chain(moves(&service.seen)) {
                episodes.push((service.name.as_str(), episode));
            }
        }
        episodes.sort_by_key(|(_, episode)| episode.from);

        let mut groups: Vec<Self> = Vec::new();
        for (service, episode) in episodes {
            let mut recent = groups.iter_mut().rev().take_while(|group| episode.from < group.at + TOGETHER);
            match recent.find(|group| group.is_like(&episode) && !group.services.contains(&service)) {
                Some(group) => group.add(service, episode),
                None => groups.push(Self::new(service, episode)),
            }
        }
        groups
    }

    /// `227.8ms`, or `1.4ms to 9.0ms` if the episodes differ.
    pub(crate) fn length(&self, format: fn(Duration) -> String) -> String {
        range(format(self.shortest), format(self.longest.length()))
    }

    /// `10.1.0.11 and 2 more`
    pub(crate) fn services(&self) -> String {
        match self.services.len() - 1 {
            0 => self.services[0].to_owned(),
            more => format!("{} and {more} more", self.services[0]),
        }
    }

    /// `n0, n1`; empty for outages that last until the end.
    pub(crate) fn hosts(&self) -> String {
        Vec::from_iter(self.hosts.iter().map(HostId::to_string)).join(", ")
    }

    fn new(service: &'a str, episode: Episode) -> Self {
        Self {
            at: episode.from,
            shortest: episode.length(),
            services: vec![service],
            hosts: episode.hosts.clone(),
            longest: episode,
        }
    }

    fn is_like(&self, episode: &Episode) -> bool {
        // The hosts of a line about split brain must be the holders of each of its services.
        let hosts_fit = match episode.change {
            Change::SplitBrain => episode.hosts == self.hosts,
            Change::Move | Change::Outage => episode.hosts.is_empty() == self.hosts.is_empty(),
        };
        let difference = episode.length().0.abs_diff(self.longest.length().0);
        episode.change == self.longest.change && hosts_fit && difference < TOGETHER.0
    }

    fn add(&mut self, service: &'a str, episode: Episode) {
        self.services.push(service);
        self.hosts.extend(&episode.hosts);
        self.shortest = self.shortest.min(episode.length());
        if episode.length() > self.longest.length() {
            self.longest = episode;
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    const END: Moment = Moment(1_000_000);

    /// An address with the hosts that answer from each millisecond on. The client asks the first.
    pub(crate) fn service(name: &str, changes: &[(u64, &[u32])]) -> ServiceHistory {
        let sighting = |(millis, hosts): &(u64, &[u32])| {
            let answering: Vec<_> = hosts.iter().copied().map(HostId).collect();
            Sighting { at: Moment(millis * 1_000), by: answering.first().copied(), answering }
        };
        let seen = changes.iter().map(sighting).collect();
        ServiceHistory { name: name.to_owned(), is_address: true, for_clients: true, seen }
    }

    fn lines(services: &[ServiceHistory]) -> Vec<String> {
        let line = |group: &Group<'_>| {
            format!("{}: {}, {}", group.services(), group.length(|length| length.to_string()), group.hosts())
        };
        Group::all(services, END).iter().map(line).collect()
    }

    #[test]
    fn a_group_states_its_shortest_and_its_longest_outage() {
        let short = service("a", &[(0, &[0]), (100, &[]), (101, &[1])]);
        let long = service("b", &[(0, &[0]), (100, &[]), (109, &[2])]);
        let later = service("c", &[(0, &[0]), (200, &[]), (209, &[2])]);
        assert_eq!(lines(&[short, long, later]), ["a and 1 more: 1ms to 9ms, n1, n2", "c: 9ms, n2"]);
    }

    #[test]
    fn split_brains_share_a_line_only_if_they_have_the_same_holders() {
        let two = service("a", &[(0, &[0]), (100, &[0, 1]), (300, &[0])]);
        let three = service("b", &[(0, &[0]), (100, &[0, 1]), (200, &[0, 1, 2]), (300, &[0])]);
        let two_again = ServiceHistory { name: "c".to_owned(), ..two.clone() };
        assert_eq!(lines(&[two, three, two_again]), ["a and 1 more: 200ms, n0, n1", "b: 200ms, n0, n1, n2"]);
    }

    #[test]
    fn an_outage_lasts_until_the_client_asks_a_holder() {
        let mut stale = service("a", &[(0, &[0]), (100, &[]), (400, &[1]), (450, &[1, 2]), (500, &[1])]);
        stale.seen[2].by = None;
        stale.seen[3].by = None;
        assert_eq!(lines(&[stale]), ["a: 400ms, n1", "a: 50ms, n1, n2"]);
    }

    #[test]
    fn waiting_for_the_first_answer_counts_only_from_a_given_time() {
        let late = service("a", &[(0, &[]), (300, &[0])]);
        assert_eq!(harm(&late.seen, END), []);

        let lengths: Vec<_> =
            harm_since(&late.seen, Moment(100_000), END).iter().map(Episode::length).collect();
        assert_eq!(lengths, [Duration::from_millis(200)]);
    }
}
