//! The hosts' states and the addresses' holders on the timeline.
//!
//! A host with a recording serves an address while its kernel has it and its lease runs. One without a recording does
//! while other nodes show the address there and hear its heartbeats.

use std::collections::BTreeSet;
use std::net::IpAddr;

use standin_recording::events::Outline;

use super::spans::Spans;
use super::{DaemonRun, Incident};
use crate::kit::ColumnMeaning;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// The states beyond those of a simulated host.
pub(super) const LEGEND: &[ColumnMeaning] = &[
    ColumnMeaning { shown: '.', means: "has a lease", well: true },
    ColumnMeaning { shown: '!', means: "a health check fails", well: false },
    ColumnMeaning { shown: 'o', means: "has no lease", well: false },
    ColumnMeaning { shown: '?', means: "starting", well: false },
    ColumnMeaning { shown: ',', means: "no recording", well: true },
    ColumnMeaning { shown: 'x', means: "silent, and no recording", well: false },
];

/// Who has served an address.
pub(super) struct Holders {
    pub(super) address: IpAddr,
    /// Whenever that changes.
    pub(super) changes: Vec<(Moment, Vec<HostId>)>,
    /// Whether it is configured when the timeline begins, and when it ends.
    is_initial: bool,
    is_final: bool,
    /// It is configured at the beginning, and the cluster is not just starting.
    is_due_at_first: bool,
}

/// A time in which an address was down, or on several hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Outage {
    pub(super) from: Moment,
    pub(super) to: Moment,
    pub(super) before: Option<HostId>,
    /// Several are a split brain.
    pub(super) during: Vec<HostId>,
    /// None if the recording ends first.
    pub(super) after: Option<HostId>,
}

impl Holders {
    /// When a cluster that is starting has first served it.
    pub(super) fn first_served(&self) -> Option<Moment> {
        let is_awaited = self.is_initial && !self.is_due_at_first;
        self.changes.iter().find(|(_, hosts)| is_awaited && !hosts.is_empty()).map(|(at, _)| *at)
    }

    /// The one host that serves it at a moment.
    pub(super) fn at(&self, moment: Moment) -> Option<HostId> {
        let (_, hosts) = self.changes.iter().rfind(|(at, _)| *at <= moment)?;
        hosts.first().copied().filter(|_| hosts.len() == 1)
    }

    /// All but those before a start has first served it, and after a reload has removed it.
    pub(super) fn outages(&self, end: Moment) -> impl Iterator<Item = Outage> {
        let first = |place: Option<usize>| self.changes.get(place?)?.1.first().copied();
        self.changes.iter().enumerate().filter_map(move |(place, (from, hosts))| {
            let to = self.changes.get(place + 1).map_or(end, |(at, _)| *at);
            let outage = Outage {
                from: *from,
                to,
                before: first(place.checked_sub(1)),
                during: hosts.clone(),
                after: first(Some(place + 1)),
            };
            let is_due = if place + 1 == self.changes.len() {
                self.is_final
            } else {
                place > 0 || self.is_due_at_first
            };
            (hosts.len() > 1 || hosts.is_empty() && is_due).then_some(outage)
        })
    }
}

/// Every address of any configuration.
pub(super) fn holders(incident: &Incident<'_>) -> Vec<Holders> {
    let configs = incident.runs.iter().flat_map(|run| &run.seen.configs);
    let mut known = BTreeSet::new();
    let addresses =
        configs.flat_map(|(_, config)| &config.addresses).copied().filter(|address| known.insert(*address));
    let by_others: Vec<_> =
        incident.all_hosts().map(|host| incident.heard(host).without(&incident.covered(host))).collect();
    let configured = |config: Option<&(u64, Outline)>| -> BTreeSet<IpAddr> {
        config.iter().flat_map(|(_, config)| &config.addresses).copied().collect()
    };
    let first = incident.runs.iter().min_by_key(|run| run.start());
    let last = incident.runs.iter().max_by_key(|run| run.end());
    let at_start = configured(first.and_then(|run| run.seen.configs.first()));
    let at_end = configured(last.and_then(|run| run.seen.configs.last()));
    let was_running = first.is_some_and(|run| run.part.first > 0);
    let of_address = |address: IpAddr| {
        let own =
            |host| incident.runs_of(host).flat_map(|run| run.spans(&run.seen.served(address))).collect();
        let mut served: Vec<Spans> = incident.all_hosts().map(own).collect();
        for (host, unrecorded) in
            by_others.iter().enumerate().filter(|(_, spans)| spans.iter().next().is_some())
        {
            let key = (address, incident.hosts[host].node);
            let believed =
                incident.runs.iter().filter_map(|run| Some(run.spans(run.seen.believed.get(&key)?)));
            // What others show is a little out of date, and no evidence of split brain.
            let known: Spans = served.iter().flat_map(Spans::iter).collect();
            let added = believed.flatten().collect::<Spans>().and(unrecorded).without(&known);
            served[host] = served[host].iter().chain(added).collect();
        }
        let (is_initial, is_final) = (at_start.contains(&address), at_end.contains(&address));
        let changes = hosts_over_time(&served, incident.end);
        Holders { address, changes, is_initial, is_due_at_first: is_initial && was_running, is_final }
    };
    addresses.map(of_address).collect()
}

/// Who leads.
pub(super) fn leaders(incident: &Incident<'_>) -> Vec<(Moment, Vec<HostId>)> {
    let leads = |host: HostId| {
        let own = incident.runs_of(host).flat_map(|run| run.spans(&run.seen.leads.and(&run.seen.active)));
        let node = incident.hosts[host.index()].node;
        let believed: Spans = incident
            .runs
            .iter()
            .filter_map(|run| Some(run.spans(run.seen.follows.get(&node)?)))
            .flatten()
            .collect();
        own.chain(believed.and(&incident.heard(host)).without(&incident.covered(host))).collect()
    };
    hosts_over_time(&incident.all_hosts().map(leads).collect::<Vec<_>>(), incident.end)
}

/// Each host's state whenever it changes, as a character of the legend.
pub(super) fn states(incident: &Incident<'_>) -> Vec<Vec<(Moment, char)>> {
    let of_host = |host: HostId| {
        let own =
            |of: &dyn Fn(&DaemonRun<'_>) -> Spans| incident.runs_of(host).flat_map(of).collect::<Spans>();
        let absent = incident.faults.iter().filter(|fault| fault.hosts == [host] && fault.is_absence);
        let (ended, silent): (Vec<_>, Vec<_>) =
            absent.partition(|fault| !fault.step.starts_with("power-off"));
        let during = |faults: Vec<&super::Fault>| {
            faults.iter().map(|it| (it.at.0, it.until.unwrap_or(Moment::NEVER).0)).collect()
        };
        let covered = incident.covered(host);
        // The first that applies counts.
        let layers: [(char, Spans); 7] = [
            ('-', during(ended)),
            ('x', during(silent)),
            ('z', covered.without(&own(&|run| run.spans(&run.seen.active)))),
            ('?', own(&|run| run.spans(&run.seen.starting))),
            ('o', covered.without(&own(&|run| run.spans(&run.seen.leased)))),
            ('!', own(&|run| run.spans(&run.seen.unhealthy))),
            ('.', covered),
        ];
        let state =
            |at: u64| layers.iter().find(|(_, spans)| spans.contains(at)).map_or(',', |(shown, _)| *shown);
        let mut changes: Vec<_> = edges(layers.iter().map(|(_, spans)| spans), incident.end)
            .map(|at| (Moment(at), state(at)))
            .collect();
        changes.dedup_by_key(|(_, shown)| *shown);
        changes
    };
    incident.all_hosts().map(of_host).collect()
}

/// The hosts whose spans contain a moment, whenever that changes.
fn hosts_over_time(of_hosts: &[Spans], end: Moment) -> Vec<(Moment, Vec<HostId>)> {
    let hosts = |at| {
        (0..)
            .map(HostId)
            .zip(of_hosts)
            .filter(|(_, spans)| spans.contains(at))
            .map(|(host, _)| host)
            .collect()
    };
    let mut changes: Vec<(Moment, Vec<HostId>)> =
        edges(of_hosts.iter(), end).map(|at| (Moment(at), hosts(at))).collect();
    changes.dedup_by(|(_, one), (_, other)| one == other);
    changes
}

/// Time 0, and each time before the end at which one of these begins or ends.
fn edges<'a>(all: impl Iterator<Item = &'a Spans>, end: Moment) -> impl Iterator<Item = u64> {
    let times = all.flat_map(Spans::iter).flat_map(<[u64; 2]>::from).filter(|at| *at < end.0);
    times.chain([0]).collect::<BTreeSet<_>>().into_iter()
}
