//! The hosts' states and the addresses' holders on the timeline.
//!
//! A host with a recording serves an address while its kernel has it and its lease runs. One without a recording does
//! while other nodes show the address there and hear its heartbeats.

use std::collections::BTreeSet;
use std::net::IpAddr;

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
    pub(super) fn first_served(&self) -> Option<Moment> {
        self.changes.iter().find(|(_, hosts)| !hosts.is_empty()).map(|(at, _)| *at)
    }

    /// The one host that serves it at a moment.
    pub(super) fn at(&self, moment: Moment) -> Option<HostId> {
        let (_, hosts) = self.changes.iter().rfind(|(at, _)| *at <= moment)?;
        hosts.first().copied().filter(|_| hosts.len() == 1)
    }

    /// From when it is first served; or all of the time, if it never is.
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
            (hosts.len() > 1 || hosts.is_empty() && (place > 0 || self.changes.len() == 1)).then_some(outage)
        })
    }
}

/// Every address of any configuration.
pub(super) fn holders(incident: &Incident<'_>) -> Vec<Holders> {
    let configs = incident.runs.iter().flat_map(|run| &run.seen.configs);
    let mut known = BTreeSet::new();
    let addresses = configs
        .flat_map(|(_, config)| &config.addresses)
        .map(|one| one.address)
        .filter(|address| known.insert(*address));
    let by_others: Vec<_> =
        incident.all_hosts().map(|host| incident.heard(host).without(&incident.covered(host))).collect();
    let of_address = |address: IpAddr| {
        let served = incident.all_hosts().map(|host| {
            let own = incident.runs_of(host).flat_map(|run| run.spans(&run.seen.served(address)));
            let key = (address, incident.hosts[host.index()].node);
            let believed: Spans = incident
                .runs
                .iter()
                .filter_map(|run| Some(run.spans(run.seen.believed.get(&key)?)))
                .flatten()
                .collect();
            own.chain(believed.and(&by_others[host.index()])).collect()
        });
        Holders { address, changes: hosts_over_time(&served.collect::<Vec<_>>(), incident.end) }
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
