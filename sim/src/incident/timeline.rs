//! The hosts' states and the addresses' holders on the timeline.
//!
//! A host with a recording serves an address while its kernel has it and its lease runs. One without a recording does
//! while other nodes show the address there and hear its heartbeats.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::downtime::{self, Outage};
use super::fault::Kind;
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
    pub(super) outages: Vec<Outage>,
    /// From each reload that has removed it, until it is served again.
    pub(super) removed: Vec<(Moment, Moment)>,
    /// It is configured when the timeline begins, and the cluster is just starting.
    is_awaited: bool,
}

impl Holders {
    /// When a cluster that is starting has first served it.
    pub(super) fn first_served(&self) -> Option<Moment> {
        self.changes.iter().find(|(_, hosts)| self.is_awaited && !hosts.is_empty()).map(|(at, _)| *at)
    }

    /// The one host that serves it at a moment.
    pub(super) fn at(&self, moment: Moment) -> Option<HostId> {
        let (_, hosts) = self.changes.iter().rfind(|(at, _)| *at <= moment)?;
        hosts.first().copied().filter(|_| hosts.len() == 1)
    }

    /// The changes as clients see them: no host answers from the beginning of an outage.
    pub(super) fn answering(&self) -> Vec<(Moment, Vec<HostId>)> {
        let early = self.outages.iter().filter(|it| it.from < it.released);
        let mut all = self.changes.clone();
        all.extend(early.map(|it| (it.from, Vec::new())));
        all.sort_by_key(|(at, _)| *at);
        all.dedup_by(|(_, one), (_, other)| one == other);
        all.extend(self.removed.iter().map(|(since, _)| (*since, Vec::new())));
        all.sort_by_key(|(at, _)| *at);
        all.dedup();
        all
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
    let (configs, first) = (configured(incident), incident.runs.iter().min_by_key(|run| run.start()));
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
        let during = |has_it: bool| -> Spans {
            configs
                .iter()
                .filter(|(_, all)| all.contains(&address) == has_it)
                .map(|(span, _)| *span)
                .collect()
        };
        let (changes, unconfigured) =
            (hosts_over_time(&served, incident.end), during(false).without(&during(true)));
        let (mut outages, removed) = downtime::outages(incident, address, &changes, &unconfigured);
        let is_awaited = !was_running && !unconfigured.contains(0);
        outages
            .retain(|it| !(is_awaited && it.before.is_none() && it.during.is_empty() && it.after.is_some()));
        Holders { address, changes, outages, removed, is_awaited }
    };
    addresses.map(of_address).collect()
}

/// When each configuration of each daemon was active, and its addresses.
fn configured(incident: &Incident<'_>) -> Vec<((u64, u64), BTreeSet<IpAddr>)> {
    let mut all = Vec::new();
    for run in &incident.runs {
        let mut until = run.end().0;
        for (since, config) in run.seen.configs.iter().rev() {
            let since = run.clock.moment(*since).0;
            all.push(((since, until), config.addresses.iter().copied().collect()));
            until = since;
        }
    }
    all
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
        let (ended, silent): (Vec<_>, Vec<_>) = absent.partition(|fault| fault.kind != Kind::PowerOff);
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
