//! `standin replay`: runs the inputs that real daemons have recorded through the machine, and tells what happened.
//!
//! | module | job |
//! |---|---|
//! | `load` | reads files, and sets aside what is damaged or of another cluster or build |
//! | `play` | replays one run of a daemon, and compares its decisions |
//! | `observe` | what the replay, or else the recorded events, show of the daemon and its peers |
//! | `align` | one timeline for all clocks, from the messages between them |
//! | `timeline`, `spans` | the hosts' states and the addresses' holders on it |
//! | `downtime` | the outages, dated by the daemons' move history |
//! | `fault`, `faults`, `words` | what a fault is, which ones explain the incident, and what to call them |
//! | `account`, `trace`, `page`, `scenario` | what is printed and written |

pub(crate) mod account;
mod align;
pub(crate) mod command;
mod downtime;
mod fault;
mod faults;
pub(crate) mod load;
mod observe;
pub(crate) mod page;
pub(crate) mod play;
pub(crate) mod scenario;
mod spans;
mod timeline;
pub(crate) mod trace;
mod words;

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_core::time::Duration;

use self::align::{Clock, Message};
use self::downtime::Outage;
use self::fault::{Cable, Fault, Kind};
use self::load::Loaded;
use self::observe::Observed;
use self::play::{Played, Stop};
use self::spans::Spans;
use self::timeline::Holders;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// A fault that is over explains an outage that begins within this time.
const AFTERMATH: Duration = Duration::from_secs(5);

/// The replayed recordings of one cluster, on one timeline.
pub(crate) struct Incident<'a> {
    /// `n0` is the first.
    hosts: Vec<Host>,
    /// By host, then by time.
    runs: Vec<DaemonRun<'a>>,
    messages: Vec<Message<'a>>,
    /// The time of day at which the timeline begins, in microseconds since 1970.
    began: i64,
    pub(crate) end: Moment,
    /// The time that `standin incident save` was asked for.
    saved_for: Option<Moment>,
    addresses: Vec<Holders>,
    faults: Vec<Fault>,
    /// What is wrong with the files.
    pub(crate) problems: Vec<String>,
}

/// A node of the cluster, whether it has a recording or not.
struct Host {
    node: IpAddr,
    /// Its name, or else its address.
    name: String,
    /// Why it has no recording, if that is known.
    missing: Option<String>,
}

/// One run of one daemon.
struct DaemonRun<'a> {
    host: HostId,
    part: standin_recording::file::Part<'a>,
    played: Played,
    seen: Observed<'a>,
    clock: Clock,
}

impl<'a> Incident<'a> {
    /// Replays all that was loaded.
    pub(crate) fn replay(loaded: Loaded<'a>) -> Self {
        let Loaded { parts, missing, incident, problems } = loaded;
        let replayed: Vec<_> =
            parts.into_iter().map(|(part, start)| (observe::observe(&part, start), part)).collect();
        let configs = || replayed.iter().flat_map(|((_, seen), _)| &seen.configs).map(|(_, config)| config);
        let named = configs().flat_map(|config| config.nodes.iter().copied());
        let mut hosts: Vec<Host> = Vec::new();
        for node in named.chain(replayed.iter().map(|(_, part)| part.header.node)) {
            if hosts.iter().all(|host| host.node != node) {
                let name = configs().find_map(|config| config.names.get(&node));
                let name = name.map_or_else(|| node.to_string(), |name| standin_recording::printable(name));
                hosts.push(Host { node, name, missing: missing.get(&node).cloned() });
            }
        }
        let mut host_at: BTreeMap<IpAddr, HostId> =
            hosts.iter().map(|host| host.node).zip((0..).map(HostId)).collect();
        for (node, others) in configs().flat_map(|config| &config.additional_addresses) {
            let host = host_at.get(node).copied();
            others
                .iter()
                .filter_map(|other| Some((*other, host?)))
                .for_each(|(other, host)| _ = host_at.entry(other).or_insert(host));
        }
        let run = |((played, seen), part): (_, standin_recording::file::Part<'a>)| DaemonRun {
            host: host_at[&part.header.node],
            clock: Clock::by_time_of_day(&part),
            part,
            played,
            seen,
        };
        let mut runs: Vec<_> = replayed.into_iter().map(run).collect();
        runs.sort_by_key(|run| (run.host, run.part.unix(run.part.first)));
        let messages = align::match_messages(&runs, &host_at);
        let began = align::align(&mut runs, &messages);
        runs.iter_mut().for_each(|run| run.seen.forget_datagrams());
        let end = runs.iter().map(DaemonRun::end).max().unwrap_or_default();
        let saved_for = incident
            .and_then(|at| u64::try_from(at.saturating_sub(began)).ok())
            .map(|at| Moment(at).min(end));
        let (addresses, faults) = Default::default();
        let mut incident = Self { hosts, runs, messages, began, end, saved_for, addresses, faults, problems };
        incident.addresses = timeline::holders(&incident);
        incident.faults = faults::infer(&incident);
        incident
    }

    /// How many hosts there are.
    pub(crate) fn len(&self) -> u32 {
        self.hosts.len() as u32
    }

    /// Where and why replays have stopped early.
    pub(crate) fn stops(&self) -> impl Iterator<Item = &Stop> {
        self.runs.iter().filter_map(|run| run.played.stop.as_ref())
    }

    /// Whether the decisions of every recording were compared, at least up to a difference.
    fn is_compared(&self) -> bool {
        self.runs.iter().all(|run| run.played.skipped.is_none())
    }

    fn all_hosts(&self) -> impl Iterator<Item = HostId> + use<> {
        (0..self.len()).map(HostId)
    }

    fn host_of(&self, node: IpAddr) -> Option<HostId> {
        self.hosts.iter().position(|host| host.node == node).map(|host| HostId(host as u32))
    }

    fn runs_of(&self, host: HostId) -> impl Iterator<Item = &DaemonRun<'a>> {
        self.runs.iter().filter(move |run| run.host == host)
    }

    /// When a host's own recordings say what it did.
    fn covered(&self, host: HostId) -> Spans {
        self.runs_of(host).map(|run| (run.start().0, run.end().0)).collect()
    }

    /// When any other host has heard it.
    fn heard(&self, host: HostId) -> Spans {
        let node = self.hosts[host.index()].node;
        self.runs.iter().flat_map(|run| run.heard(node)).collect()
    }

    /// The faults without those that another implies, and without the hosts' absence while the cluster starts.
    fn reported_faults(&self) -> impl Iterator<Item = &Fault> {
        let settled = self.settled();
        self.faults.iter().filter(move |fault| {
            let is_start = fault.at == Moment::START && fault.until.is_some_and(|until| until <= settled);
            !is_start && fault.cable != Cable::Consequence
        })
    }

    /// The fault that best explains an outage: one that was not over, of the previous holder, and the latest.
    fn cause_of(&self, outage: &Outage) -> Option<&Fault> {
        let end =
            |fault: &Fault| fault.until.unwrap_or_else(|| if fault.lasts() { self.end } else { fault.at });
        let latest = outage.to.min(outage.released + AFTERMATH);
        let near = self.reported_faults().filter(|it| it.at <= latest && outage.from <= end(it) + AFTERMATH);
        // A check that keeps failing on another host takes no address from its holder.
        let is_unrelated = |it: &Fault| {
            matches!(it.kind, Kind::CheckDown { .. })
                && end(it) >= outage.to
                && outage.before.is_some_and(|host| !it.hosts.contains(&host))
        };
        near.filter(|it| !is_unrelated(it)).max_by_key(|it| {
            let is_of_holder = outage.before.is_some_and(|host| it.hosts.contains(&host));
            (is_of_holder && end(it) >= outage.from, it.at)
        })
    }

    /// What a reader should see first.
    fn focus(&self) -> Moment {
        self.saved_for
            .or_else(|| {
                self.faults.iter().rev().find(|fault| fault.at > self.settled()).map(|fault| fault.at)
            })
            .unwrap_or_default()
    }

    /// When the cluster's start is over, if that was recorded. What came before is no incident.
    fn settled(&self) -> Moment {
        self.addresses.iter().filter_map(Holders::first_served).max().unwrap_or_default()
    }
}

impl DaemonRun<'_> {
    fn start(&self) -> Moment {
        self.clock.moment(self.part.first)
    }

    /// The last input that the account covers.
    fn end(&self) -> Moment {
        self.clock.moment(self.seen.until)
    }

    /// Times of this daemon on the timeline, as far as the account covers it.
    fn spans(&self, local: &Spans) -> Spans {
        let moment = |at: u64| self.clock.moment(at.clamp(self.part.first, self.seen.until)).0;
        local.iter().map(|(from, to)| (moment(from), moment(to))).collect()
    }

    fn heard(&self, node: IpAddr) -> Spans {
        self.seen.heard.get(&node).map(|spans| self.spans(spans)).unwrap_or_default()
    }
}
