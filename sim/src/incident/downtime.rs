//! Downtime as clients see it. A host still holds an address while its service hangs or its cable is out, so each outage
//! begins when the daemons' move history says, which is what `standin why` prints.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_recording::events::Move;
use standin_recording::record::Record;
use standin_sim_engine::units::range;

use super::faults::seconds;
use super::spans::Spans;
use super::{DaemonRun, Incident};
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// A daemon records a move within this time after the address has arrived.
const RECORDED_WITHIN: u64 = 10_000_000;

/// A time in which an address was down, or on several hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Outage {
    pub(super) from: Moment,
    pub(super) to: Moment,
    pub(super) before: Option<HostId>,
    /// Several are a split brain.
    pub(super) during: Vec<HostId>,
    /// None if the recording ends first, or a reload removes the address.
    pub(super) after: Option<HostId>,
    /// When `before` stopped holding the address.
    pub(super) released: Moment,
    /// Whether a move history has it. Otherwise it begins with the release.
    pub(super) is_in_history: bool,
    /// The failure happened at some time after `from`.
    pub(super) at_most: bool,
}

impl Outage {
    pub(super) const fn length(&self) -> u64 {
        self.to.since(self.from).0
    }
}

/// Outages that have hit several addresses alike.
#[derive(Clone, Debug)]
pub(super) struct SharedOutage {
    pub(super) addresses: Vec<IpAddr>,
    pub(super) longest: Outage,
    /// The length of the shortest.
    pub(super) shortest: u64,
}

impl SharedOutage {
    pub(super) fn new(address: IpAddr, outage: Outage) -> Self {
        Self { addresses: vec![address], shortest: outage.length(), longest: outage }
    }

    /// `0.444 s` or `0.444 s to 0.450 s`. A mere bound follows the words `at_most`.
    pub(super) fn length(&self, at_most: &str) -> String {
        let longest = seconds(self.longest.length());
        if self.longest.at_most {
            format!("{at_most} {longest}")
        } else {
            range(seconds(self.shortest), longest)
        }
    }
}

/// The outages of an address whose holders change like this, and the times from its removal until it is served again.
pub(super) fn outages(
    incident: &Incident<'_>,
    address: IpAddr,
    changes: &[(Moment, Vec<HostId>)],
    unconfigured: &Spans,
) -> (Vec<Outage>, Vec<(Moment, Moment)>) {
    let beginnings = beginnings(incident, address, changes);
    let first = |place: Option<usize>| changes.get(place?)?.1.first().copied();
    let (mut outages, mut removed) = (Vec::new(), Vec::new());
    for (place, (at, hosts)) in changes.iter().enumerate() {
        let counted = beginnings.get(&place);
        let mut outage = Outage {
            from: counted.map_or(*at, |(from, _)| *from),
            to: changes.get(place + 1).map_or(incident.end, |(next, _)| *next),
            before: first(place.checked_sub(1)),
            during: hosts.clone(),
            after: first(Some(place + 1)),
            released: *at,
            is_in_history: counted.is_some(),
            at_most: counted.is_some_and(|(_, at_most)| *at_most),
        };
        if let [host] = hosts[..] {
            (outage.to, outage.during, outage.after) = (*at, Vec::new(), Some(host));
        } else if hosts.is_empty()
            && let Some((since, _)) = unconfigured.iter().find(|(from, to)| *from < outage.to.0 && at.0 < *to)
        {
            let since = Moment(since).max(*at);
            removed.push((since, outage.to));
            (outage.to, outage.after) = (since, None);
        }
        outages.extend((outage.from < outage.to).then_some(outage));
    }
    (outages, removed)
}

/// By the place of the change in which a holder lost the address: when its clients did, and whether that is only a bound.
///
/// The nodes' histories differ by the delays of their messages. The new holder's counts, if it has a recording.
fn beginnings(
    incident: &Incident<'_>,
    address: IpAddr,
    changes: &[(Moment, Vec<HostId>)],
) -> BTreeMap<usize, (Moment, bool)> {
    let mut all = Vec::new();
    for run in &incident.runs {
        all.extend(run.seen.moves.get(&address).into_iter().flatten().map(|(at, one)| (run, *at, one)));
    }
    all.sort_by_key(|(run, _, one)| (one.to.is_none(), one.to != Some(run.part.header.node)));
    let mut found = BTreeMap::new();
    for (run, at, one) in all {
        let Some((place, from)) = locate(incident, run, at, one, changes) else { continue };
        let Some((held_since, holders)) = changes[..place].last() else { continue };
        if let [holder] = holders[..]
            && one.from.is_none_or(|node| incident.host_of(node) == Some(holder))
        {
            let from = from.max(Moment(held_since.0 + 1)).min(changes[place].0);
            found.entry(place).or_insert((from, one.at_most));
        }
    }
    found
}

/// The change that a move begins with, and when its downtime began. `run` has recorded it `at` that time.
fn locate(
    incident: &Incident<'_>,
    run: &DaemonRun<'_>,
    at: u64,
    one: &Move,
    changes: &[(Moment, Vec<HostId>)],
) -> Option<(usize, Moment)> {
    let recorded = run.clock.moment(at);
    let earlier = &changes[..changes.partition_point(|(since, _)| *since <= recorded)];
    let Some(to) = one.to else {
        // A step of the time of day is followed by a snapshot.
        let (snapshot, _) = Record::read(&run.part.frames[run.part.snapshot_before(at)..]).ok()?;
        let Record::Snapshot { unix_offset, .. } = snapshot else { return None };
        let began = u64::try_from(one.unix_micros.saturating_sub(unix_offset)).ok()?.min(at);
        return earlier.last()?.1.is_empty().then(|| (earlier.len() - 1, run.clock.moment(began)));
    };
    let to = incident.host_of(to)?;
    let arrival = earlier.iter().rposition(|(_, hosts)| *hosts == [to])?;
    let (arrived, has_gap) = (earlier[arrival].0, earlier[..arrival].last()?.1.is_empty());
    let began = Moment(arrived.0.saturating_sub(one.downtime?));
    (recorded.since(arrived).0 <= RECORDED_WITHIN).then_some((arrival - usize::from(has_gap), began))
}
