//! The page of an incident: all nodes on one timeline, with their messages and states.

use std::io::{self, Write};

use rustc_hash::FxHashMap;
use standin_core::time::Duration;

use super::account::{listed, time};
use super::align::{Message, Stamp};
use super::downtime::{Outage, SharedOutage};
use super::faults::seconds;
use super::trace::{columns, message_in_words};
use super::words::Step;
use super::{AFTERMATH, Incident, timeline};
use crate::outcome::{Outcome, Verdict};
use crate::plan::Setup;
use crate::recording::{DutyHistory, FaultSpan, Recording};
use crate::rehearsal::pages::capitalised;
use crate::trace::Line;
use crate::world::availability::history::Sighting;
use crate::world::ids::HostId;
use crate::world::time::Moment;
use standin_sim_engine::page::{
    Arrow, Heading, Interval, Recorded, Reported, ServiceFigures, Stretch, Summary, Tone, write_recorded,
};

/// The times around the incident at which the page has each host's state, in milliseconds.
const STATE_TIMES: [i64; 7] = [-2_000, -500, 0, 250, 500, 1_000, 3_000];
const STATE_BYTES_MAX: usize = 8 << 20;
/// How much is shown at first, before and after the incident.
const SHOWN: (u64, Duration) = (2_000_000, Duration::from_secs(4));
/// A planned move, such as a failback, takes no longer.
const HANDOVER_MAX: u64 = 100_000;

/// What a page begins with.
struct Headline {
    title: String,
    /// What clients saw.
    effect: String,
    from: Moment,
    /// When the cluster reacted.
    cursor: Moment,
    to: Moment,
}

impl Incident<'_> {
    /// Writes the page. `command` replays the files again.
    pub(crate) fn write_page(&self, command: &str, out: &mut dyn Write) -> io::Result<()> {
        let Headline { title, effect, from, cursor, to } = self.headline();
        let traced = format!("{command} --trace");
        let unseen = self.unseen_caveat();
        let caveats: Vec<_> = self
            .problems
            .iter()
            .map(String::as_str)
            .chain(self.downtime_caveat())
            .chain(unseen.as_deref())
            .collect();
        let is_identical = self.stops().next().is_none();
        let (verdict, tone) = match (is_identical, self.problems.is_empty()) {
            (true, _) if !self.is_compared() => ("Not compared", Tone::Caution),
            (true, true) => ("Incident", Tone::Caution),
            (true, false) => ("Incomplete", Tone::Caution),
            (false, _) => ("Differs", Tone::Failed),
        };
        let summary = Summary {
            verdict: verdict.into(),
            tone,
            caveat: (!caveats.is_empty()).then(|| caveats.join(". ")),
            result: format!("{effect} Faults are inferred from what the nodes saw. {}", self.verdict()),
            invariants: Vec::new(),
            exits: Vec::new(),
        };
        let recorded = Recorded {
            hosts: self.hosts.iter().map(|host| host.name.clone()).collect(),
            focus: (Moment(from.0.saturating_sub(SHOWN.0)), (to + SHOWN.1).min(self.end)),
            cursor,
            began: self.began,
            reported: self.reported(),
            stretches: self.outages().iter().map(|shared| self.stretch(shared)).collect(),
            removed: self
                .addresses
                .iter()
                .flat_map(|one| one.removed.iter().map(|(from, to)| (one.address, *from, *to)))
                .collect(),
            messages: self.arrows(),
            states: self.states(cursor),
        };
        write_recorded(
            Heading { title: &title, again: command, traced: &traced },
            summary,
            recorded,
            &self.outcome(),
            out,
        )
    }

    /// The outages of each address, as the account has them.
    fn reported(&self) -> Reported {
        let mut reported = Reported { size: self.size(), ..Reported::new(|length| seconds(length.0)) };
        for holders in &self.addresses {
            let mut figures = ServiceFigures::default();
            for outage in &holders.outages {
                let length = SharedOutage::new(holders.address, outage.clone()).length("at most");
                let interval = Interval { from: outage.from, to: outage.to, lasted: format!("for {length}") };
                if outage.during.is_empty() {
                    figures.outages.push(interval);
                } else {
                    figures.split_brains.push(interval);
                }
            }
            reported.addresses.insert(holders.address.to_string(), figures);
        }
        reported
    }

    fn stretch(&self, shared: &SharedOutage) -> Stretch {
        let Outage { from, to, during, .. } = &shared.longest;
        Stretch {
            from: *from,
            to: *to,
            at: format!("{} ({} UTC)", time(*from), &self.utc(*from)[11..]),
            length: shared.length("<="),
            services: listed(&shared.addresses),
            holders: (!during.is_empty()).then(|| self.names(during)),
        }
    }

    /// The worst outage of the incident that the file was saved for, or else of all, and its cause.
    fn headline(&self) -> Headline {
        let (outages, focus) = (self.outages(), self.focus());
        let is_meant = |outage: &Outage| {
            self.saved_for.is_none_or(|at| outage.from <= at + AFTERMATH && at <= outage.to + AFTERMATH)
                && (outage.length() > HANDOVER_MAX
                    || !outage.during.is_empty()
                    || self.cause_of(outage).is_some())
        };
        let shared = outages
            .iter()
            .filter(|shared| is_meant(&shared.longest))
            .max_by_key(|shared| (shared.longest.during.len(), shared.longest.length()));
        let worst = shared.map(|shared| &shared.longest);
        let latest = || self.reported_faults().filter(|fault| fault.at <= focus).last();
        let cause = worst.map_or_else(latest, |outage| self.cause_of(outage));
        let at = cause.map_or(focus, |fault| fault.at);
        let (from, to) = worst.map_or((at, at), |outage| (outage.from, outage.to));
        let cursor = worst.map_or(at, |it| if it.after.is_some() { it.to } else { it.released });
        let unknown = if worst.is_some() { "Cause not recorded" } else { "No fault found" };
        let what = cause.map_or_else(|| unknown.into(), |fault| capitalised(&self.beginning(fault).text()));
        let effect = shared.map_or_else(
            || "No address failed over.".into(),
            |shared| {
                let outage = &shared.longest;
                let state = if outage.during.is_empty() { "down" } else { "on several hosts" };
                format!(
                    "{}: {state} for {}, {}.",
                    listed(&shared.addresses),
                    shared.length("at most"),
                    self.course(outage)
                )
            },
        );
        Headline { title: format!("{what}, {} UTC", &self.utc(from)[..19]), effect, from, cursor, to }
    }

    /// The log events with the nodes' names, and the faults in words.
    fn log(&self, states: &[Vec<(Moment, char)>]) -> Vec<Line> {
        let mut lines = self.trace(Moment::NEVER);
        lines.retain(|line| line.host.is_some());
        lines.iter_mut().for_each(|line| line.text = self.with_names(&line.text));
        for Step { at, what, hosts, .. } in self.reported_faults().flat_map(|fault| self.steps(fault)) {
            lines.push(Line {
                at,
                host: None,
                columns: columns(states, at),
                kind: what,
                text: hosts,
                hash: 0,
            });
        }
        lines.sort_by_key(|line| (line.at, line.host.is_some()));
        lines
    }

    fn outcome(&self) -> Outcome {
        let states = timeline::states(self);
        let mut times: Vec<Moment> = states.iter().flatten().map(|(at, _)| *at).collect();
        times.sort_unstable();
        times.dedup();
        let sighting = |(at, hosts): &(Moment, Vec<HostId>)| Sighting {
            at: *at,
            by: hosts.first().copied(),
            answering: hosts.clone(),
        };
        let describe = |(id, host): (HostId, &super::Host)| {
            let runs: Vec<_> = self.runs_of(id).map(|run| self.describe_run(run)).collect();
            let none =
                || format!("no recording: {}", host.missing.as_deref().unwrap_or("it is not in the file"));
            (host.name.clone(), if runs.is_empty() { none() } else { runs.join(". ") })
        };
        let span = |fault: &super::Fault| FaultSpan {
            at: fault.at,
            until: fault.until,
            lasts: fault.lasts(),
            text: self.beginning(fault).text(),
            hosts: fault.hosts.clone(),
        };
        let recording = Recording {
            setup: Setup {
                seed: 0,
                nodes: self.len(),
                settings: self.all_hosts().zip(&self.hosts).map(describe).collect(),
                plant: None,
            },
            legend: timeline::LEGEND,
            columns: times.into_iter().map(|at| (at, columns(&states, at))).collect(),
            duties: vec![DutyHistory {
                name: "leader".into(),
                for_clients: false,
                hosts: timeline::leaders(self),
            }],
            faults: self.reported_faults().map(span).collect(),
            addresses: self
                .addresses
                .iter()
                .map(|one| (one.address, one.answering().iter().map(sighting).collect()))
                .collect(),
        };
        Outcome {
            protocol: "cluster",
            seed: 0,
            nodes: self.len(),
            verdict: Verdict::Passed,
            failed_at: None,
            promise: "",
            exits: Vec::new(),
            hash: 0,
            notices: 0,
            simulated: self.end.since(Moment::START),
            counts: Default::default(),
            kinds: Vec::new(),
            faults: Default::default(),
            checks: Vec::new(),
            figures: Default::default(),
            addresses: Vec::new(),
            lines: self.log(&states),
            recording: Some(recording),
        }
    }

    /// The messages in the order of time, each with its text.
    fn arrows(&self) -> Vec<(Arrow, String)> {
        let moment = |(run, at): Stamp| self.runs[run].clock.moment(at);
        let mut all: Vec<_> =
            self.messages.iter().filter_map(|it| Some((moment(it.sent.or(it.received)?), it))).collect();
        all.sort_by_key(|(at, _)| *at);
        // What is sent in the turn in which a message arrives answers it.
        let arrivals: FxHashMap<Stamp, usize> =
            all.iter().enumerate().filter_map(|(place, (_, it))| Some((it.received?, place))).collect();
        let covered: Vec<_> = self.all_hosts().map(|host| self.covered(host)).collect();
        let names = self.names_by_number();
        let arrow = |(place, (at, message)): (usize, &(Moment, &Message<'_>))| {
            let read = message.received.map(|stamp| moment(stamp).max(*at));
            let lost = (read.is_none() && covered[message.to.index()].contains(at.0 + 10_000))
                .then_some("never received");
            let cause =
                message.sent.and_then(|sent| arrivals.get(&sent)).copied().filter(|cause| *cause < place);
            (
                (*at, message.from, message.to, 0, read, lost, cause),
                self.with_names(&message_in_words(&message.bytes, &|node| {
                    Some((*names.get(&node.0)?)?.into())
                })),
            )
        };
        all.iter().enumerate().map(arrow).collect()
    }

    fn states(&self, around: Moment) -> Vec<(Moment, HostId, String)> {
        let near =
            STATE_TIMES.iter().filter_map(|millis| around.0.checked_add_signed(millis * 1_000)).map(Moment);
        let mut times: Vec<_> = near.filter(|at| *at < self.end).chain([Moment::START, self.end]).collect();
        times.sort_by_key(|at| at.0.abs_diff(around.0));
        times.dedup();
        let (mut states, mut bytes) = (Vec::new(), 0);
        for (at, host) in times.into_iter().flat_map(|at| self.all_hosts().map(move |host| (at, host))) {
            if bytes < STATE_BYTES_MAX {
                let state = self.state(host, at);
                bytes += state.len();
                states.push((at, host, state));
            }
        }
        states.sort_by_key(|(at, ..)| *at);
        states
    }
}
