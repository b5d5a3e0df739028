//! What the page's scripts are given. Times are microseconds since the run began, hosts are numbers.

use std::net::IpAddr;

use serde::Serialize;
use standin_base::time::Duration;

use super::close_up::CloseUp;
use super::reported::Reported;
use super::service::Service;
use super::stretches::{self, Stretch};
use super::summary::Summary;
use super::trace_lines::TraceLines;
use super::{ForOperators, Heading};
use crate::circumstances::Circumstances;
use crate::episodes::ServiceHistory;
use crate::explanation::Explanation;
use crate::history::ClientOperation;
use crate::kit::ColumnMeaning;
use crate::outcome::{Outcome, Verdict};
use crate::recording::{FaultSpan, Recording};
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// What the world itself says of hosts in the trace.
const WORLD_LEGEND: [ColumnMeaning; 4] = [
    ColumnMeaning { shown: '#', means: "no power", well: false },
    ColumnMeaning { shown: '-', means: "no daemon", well: false },
    ColumnMeaning { shown: 'z', means: "paused or suspended", well: false },
    ColumnMeaning { shown: '~', means: "slow", well: false },
];

/// All that a page shows.
#[derive(Debug, Serialize)]
pub(super) struct Data<'a> {
    #[serde(flatten)]
    heading: Heading<'a>,
    protocol: &'a str,
    /// Text: JavaScript's numbers do not hold 64 bits.
    seed: String,
    nodes: u32,
    settings: &'a [(String, String)],
    plant: Option<&'a str>,
    size: &'a str,
    pub(super) summary: Summary,
    pub(super) downtime: Option<Downtime>,
    pub(super) rehearsal: Option<ForOperators<'a>>,
    /// The hosts' names, if real daemons have recorded this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) recorded: Option<Vec<String>>,
    /// Their time 0, in microseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) began: Option<i64>,
    failure: Option<Failure<'a>>,
    pub(super) end: Moment,
    /// What is shown first, and the moment in it that matters most.
    pub(super) focus: (Moment, Moment),
    pub(super) cursor: Moment,
    pub(super) close_up: CloseUp,
    /// Until when the failure could be avoided, and from when on it could not.
    pub(super) certain: Option<(Option<Moment>, Moment)>,
    /// The nearest run that passes; its title says how it differs.
    pub(super) passing: Option<Box<Self>>,
    pub(super) stretches: Vec<Stretch>,
    legend: Vec<ColumnMeaning>,
    /// Of each host: since when it is in which state, a character of the legend.
    hosts: Vec<Vec<(Moment, char)>>,
    pub(super) services: Vec<Service>,
    pub(super) operations: Vec<ClientOperation>,
    faults: Vec<Fault<'a>>,
    trace: TraceLines<'a>,
}

/// A promise that broke, or a crash.
#[derive(Debug, Serialize)]
struct Failure<'a> {
    /// `safety: failure-detection`, or `crash: …`.
    signature: String,
    what: &'a str,
    at: Moment,
    expected: &'a str,
    #[serde(flatten)]
    circumstances: Circumstances,
}

/// Why the address with the most downtime was down.
#[derive(Debug, Serialize)]
pub(super) struct Downtime {
    address: IpAddr,
    /// The longest first.
    causes: Vec<DowntimeCause>,
}

#[derive(Debug, Serialize)]
struct DowntimeCause {
    cause: &'static str,
    length: String,
}

/// A fault, and when it was over.
#[derive(Debug, Serialize)]
struct Fault<'a> {
    at: Moment,
    until: Option<Moment>,
    /// `for 2.4s`; none if it is over at once.
    lasted: Option<String>,
    text: &'a str,
    hosts: &'a [HostId],
}

impl<'a> Data<'a> {
    /// What there is to show of a run.
    pub(super) fn new(
        heading: Heading<'a>,
        outcome: &'a Outcome,
        recording: &'a Recording,
        reported: &'a Reported,
    ) -> Self {
        let end = Moment(outcome.simulated.0);
        let failure = (outcome.verdict != Verdict::Passed).then(|| Failure {
            signature: outcome.verdict.signature(),
            what: outcome.verdict.what(),
            at: outcome.failed_at.unwrap_or(end),
            expected: outcome.promise,
            circumstances: Circumstances::of(outcome),
        });
        let services = ServiceHistory::all(recording);
        let stretches = stretches::worst(stretches::all(&services, end, reported.length));
        let mut focus = stretches::focus(&services, end, failure.as_ref().map(|failure| failure.at));
        let mut steps = outcome.lines.iter().filter(|line| line.host.is_none()).map(|line| line.at);
        let cursor = if let Some(failure) = &failure {
            steps.rfind(|at| *at <= failure.at).unwrap_or(failure.at)
        } else {
            steps.find(|at| (focus.0..focus.1).contains(at)).unwrap_or(focus.0)
        };
        if cursor < focus.0 {
            focus = stretches::around(cursor, end);
        }
        let ends = stretches.iter().flat_map(|stretch| [stretch.from, stretch.to]);
        let near: Vec<Moment> = ends.chain(failure.as_ref().map(|failure| failure.at)).collect();
        Self {
            heading,
            protocol: outcome.protocol,
            seed: outcome.seed.to_string(),
            nodes: outcome.nodes,
            settings: &recording.setup.settings,
            plant: recording.setup.plant.as_deref(),
            size: &reported.size,
            summary: Summary::of(outcome, &Explanation::default()),
            downtime: None,
            rehearsal: None,
            recorded: None,
            began: None,
            failure,
            end,
            focus,
            cursor,
            close_up: CloseUp::default(),
            certain: None,
            passing: None,
            stretches,
            legend: WORLD_LEGEND.iter().chain(recording.legend).copied().collect(),
            hosts: (0..outcome.nodes as usize).map(|host| states(recording, host)).collect(),
            services: services.into_iter().map(|history| Service::new(history, outcome, reported)).collect(),
            operations: Vec::new(),
            faults: recording
                .faults
                .iter()
                .map(|fault| Fault::new(fault, end, reported.fault_length))
                .collect(),
            trace: TraceLines::new(&outcome.lines, &near),
        }
    }
}

impl Downtime {
    pub(super) fn of(explanation: &Explanation, format: fn(Duration) -> String) -> Option<Self> {
        let (address, causes) = explanation.downtime.as_ref()?;
        let causes = causes.iter().map(|&(cause, length)| DowntimeCause { cause, length: format(length) });
        Some(Self { address: *address, causes: causes.collect() })
    }
}

impl<'a> Fault<'a> {
    /// One that lasts and was never undone is over with the run.
    fn new(fault: &'a FaultSpan, end: Moment, format: fn(Duration) -> String) -> Self {
        let lasted = match fault.until {
            Some(until) => Some(format!("for {}", format(until.since(fault.at)))),
            None => fault.lasts.then(|| "until the end".to_owned()),
        };
        let until = fault.until.or(fault.lasts.then_some(end));
        Self { at: fault.at, until, lasted, text: &fault.text, hosts: &fault.hosts }
    }
}

/// A host's states, out of everyone's.
fn states(recording: &Recording, host: usize) -> Vec<(Moment, char)> {
    let of_host = |(at, all): &(Moment, String)| Some((*at, all.chars().nth(host)?));
    let mut states: Vec<_> = recording.columns.iter().filter_map(of_host).collect();
    states.dedup_by_key(|(_, shown)| *shown);
    states
}
