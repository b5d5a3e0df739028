//! The result of a run.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

use serde::Serialize;
use standin_base::time::Duration;

use crate::check::{Kind, OF_EVERY_RUN, Violation};
use crate::kit::Kit;
use crate::recording::Recording;
use crate::trace::Line;
use crate::world::Counts;
use crate::world::availability::{Spans, Summary};
use crate::world::ids::HostId;
use crate::world::time::{Moment, micros, micros_if};

/// How a run ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// Every promise kept.
    Passed,
    /// One was not.
    Broken(Violation),
    /// A machine panicked: its own invariant broke.
    Crash(String),
}

impl Verdict {
    /// The process's exit status: 0 passed, 1 safety, 2 liveness, 3 crash.
    #[must_use]
    pub const fn exit_status(&self) -> u8 {
        match self {
            Self::Passed => 0,
            Self::Broken(Violation { kind: Kind::Safety, .. }) => 1,
            Self::Broken(Violation { kind: Kind::Liveness, .. }) => 2,
            Self::Crash(_) => 3,
        }
    }

    /// What failures are grouped by: the checker, or the panic's file and line, or else its message without its numbers.
    #[must_use]
    pub fn signature(&self) -> String {
        match self {
            Self::Passed => "passed".to_owned(),
            Self::Broken(violation) => format!("{}: {}", violation.kind.name(), violation.checker),
            Self::Crash(said) => {
                let first = said.lines().next().unwrap_or_default();
                let is_place = |text: &&str| {
                    text.rsplit_once(".rs:").is_some_and(|(_, line)| line.parse::<u32>().is_ok())
                };
                if let Some(place) = first.split(": ").next().filter(is_place) {
                    return format!("crash: {place}");
                }
                let mut text: Vec<_> =
                    first.chars().map(|c| if c.is_ascii_digit() { '_' } else { c }).collect();
                text.dedup_by(|one, other| (*one, *other) == ('_', '_'));
                format!("crash: {}", String::from_iter(text))
            }
        }
    }

    /// Whether this is the promise that broke.
    pub(crate) fn violates(&self, promise: &str) -> bool {
        matches!(self, Self::Broken(violation) if violation.checker == promise)
    }

    /// Where the promise that broke is explained, if it is.
    pub(crate) fn explained<K: Kit>(&self) -> Option<String> {
        let Self::Broken(violation) = self else { return None };
        let mut promises = K::PROMISES.iter().chain(OF_EVERY_RUN);
        promises.find(|(promise, ..)| *promise == violation.checker).map(|(.., place)| K::locate_pages(place))
    }

    /// What happened, in words; nothing if the run passed.
    #[must_use]
    pub fn what(&self) -> &str {
        match self {
            Self::Passed => "",
            Self::Broken(violation) => &violation.what,
            Self::Crash(said) => said,
        }
    }
}

/// The result of one run.
#[derive(Clone, Debug, Serialize)]
pub struct Outcome {
    /// The protocol's name.
    pub protocol: &'static str,
    /// The seed.
    pub seed: u64,
    /// How many hosts ran a daemon.
    pub nodes: u32,
    /// How it ended.
    pub verdict: Verdict,
    /// When a promise broke or a machine panicked.
    #[serde(rename = "failed_at_us")]
    pub failed_at: Option<Moment>,
    /// What was expected, in the words of the checker that found it broken.
    pub promise: &'static str,
    /// Daemons that ended by themselves, with a status other than 0.
    pub exits: Vec<Exit>,
    /// The trace hash.
    pub hash: u64,
    /// Lines the trace has or would have.
    pub notices: u64,
    /// Simulated time, in microseconds.
    #[serde(serialize_with = "micros")]
    pub simulated: Duration,
    /// Events and bytes.
    pub counts: Counts,
    /// How often each kind was noticed. `sometimes: NAME` is 1 if the run reached that assertion, else 0.
    pub kinds: Vec<(&'static str, u64)>,
    /// How often each fault family struck.
    pub faults: BTreeMap<String, u64>,
    /// How often each checker looked.
    pub checks: Vec<(&'static str, u64)>,
    /// Samples of what was measured, in microseconds.
    pub figures: BTreeMap<&'static str, Vec<u64>>,
    /// What a client saw of each address it asked, in order of address; empty if it asked none.
    pub addresses: Vec<AddressOutcome>,
    /// The trace, if it was kept.
    #[serde(skip)]
    pub lines: Vec<Line>,
    /// States and faults over time, if they were recorded.
    #[serde(skip)]
    pub recording: Option<Recording>,
}

impl Outcome {
    /// Whether two hosts ever answered a client for one address.
    pub(crate) fn has_split_brain(&self) -> bool {
        self.addresses.iter().any(|one| one.twice.total > Duration::ZERO)
    }
}

/// A daemon that ended by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Exit {
    /// When.
    #[serde(rename = "at_us")]
    pub at: Moment,
    /// Where.
    pub host: HostId,
    /// With which exit status.
    pub status: u8,
}

/// `n1's daemon exited at 60.000000 with status 1`
impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { at, host, status } = self;
        write!(f, "{host}'s daemon exited at {at} with status {status}")
    }
}

/// What a client saw of a public address in a whole run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct AddressOutcome {
    /// The address.
    pub address: IpAddr,
    /// How long the client asked until a host served it, if one ever did: the cold start.
    #[serde(rename = "served_after_us", serialize_with = "micros_if")]
    pub served_after: Option<Duration>,
    /// No host answered, from the first time it was served on.
    pub out: Spans,
    /// Of that: a host would have answered, but the client asked another one.
    pub stale: Spans,
    /// Two or more hosts would have answered.
    pub twice: Spans,
}

impl AddressOutcome {
    /// From a client's summary.
    #[must_use]
    pub fn new(address: IpAddr, summary: &Summary) -> Self {
        let &Summary { served_after, out, stale, twice, .. } = summary;
        Self { address, served_after, out, stale, twice }
    }
}

/// The verdict on an address: `10.0.1.5: first served after 2.1s; downtime 27.3s at 312.000000`.
impl fmt::Display for AddressOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.address)?;
        match self.served_after {
            Some(after) => write!(f, "first served after {after}")?,
            None => f.write_str("never served")?,
        }
        let mut spans = |what: &str, spans: &Spans| match spans.longest_at {
            None => Ok(()),
            Some(at) if spans.count == 1 => write!(f, "; {what} {} at {at}", spans.total),
            Some(at) => {
                let Spans { total, longest, count, .. } = spans;
                write!(f, "; {what} {total} in {count} periods, longest {longest} at {at}")
            }
        };
        spans("downtime", &self.out)?;
        spans("of that, stale neighbour cache", &self.stale)?;
        spans("split brain", &self.twice)?;
        self.twice
            .unreported_start()
            .map_or(Ok(()), |at| write!(f, "; split brain from {at} until the run ended"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome() -> AddressOutcome {
        AddressOutcome {
            address: [10, 0, 1, 5].into(),
            served_after: Some(Duration(2_100_000)),
            out: Spans::of(&[26_000_000, 1_300_000], Moment(312_000_000)),
            stale: Spans::default(),
            twice: Spans::of(&[300_000], Moment(7)),
        }
    }

    #[test]
    fn panics_are_grouped_by_their_place_or_else_by_their_words() {
        let signature = |said: &str| Verdict::Crash(said.into()).signature();
        assert_eq!(signature("raft-0.7.0/src/log.rs:292: index 82"), "crash: raft-0.7.0/src/log.rs:292");
        assert_eq!(signature("index 9 is missing"), signature("index 120 is missing"));
    }

    #[test]
    fn an_address_outcome_prints_as_one_line() {
        let outcome = outcome();
        let text = "10.0.1.5: first served after 2.1s; downtime 27.3s in 2 periods, longest 26s at 312.000000; \
                    split brain 300ms at 0.000007";
        assert_eq!(outcome.to_string(), text);
        let none = Spans::default();
        let never = AddressOutcome { served_after: None, out: none, twice: none, ..outcome };
        assert_eq!(never.to_string(), "10.0.1.5: never served");
    }

    #[test]
    fn times_in_json_are_microseconds() {
        let json = serde_json::to_value(outcome()).expect("it is numbers and text");
        let expected = serde_json::json!({
            "address": "10.0.1.5",
            "served_after_us": 2_100_000,
            "out": {
                "total_us": 27_300_000, "longest_us": 26_000_000, "longest_at_us": 312_000_000,
                "count": 2, "since_us": null,
            },
            "stale": {
                "total_us": 0, "longest_us": 0, "longest_at_us": null, "count": 0, "since_us": null,
            },
            "twice": {
                "total_us": 300_000, "longest_us": 300_000, "longest_at_us": 7, "count": 1, "since_us": null,
            },
        });
        assert_eq!(json, expected);
    }
}
