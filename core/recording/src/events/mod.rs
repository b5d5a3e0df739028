//! The events that the account of an incident is made of. Unlike snapshots and inputs, every later release can read them.
//!
//! They follow a snapshot or decisions in the same frame. **The types here are the format**, so
//! they contain no type of the machine. Never change or reorder a variant or a field: add a variant at the end.
//!
//! | module | job |
//! |---|---|
//! | `observer` | takes events from a running machine, and adds them to a recording |
//! | `derive`, `json_0_3` | infers them where a recording has none |

mod derive;
mod json_0_3;
mod observer;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::IpAddr;

use miniz_oxide::deflate::compress_to_vec;
use miniz_oxide::inflate::decompress_to_vec_with_limit;
use serde::{Deserialize, Serialize};
use standin_cluster::Cause;

use self::derive::Deriver;
pub use self::observer::{Observer, annotate};
use crate::file::Part;
use crate::frozen_text;
use crate::record::{Record, append, frames};

/// The most addresses in [`Outline::scenario`].
pub const SCENARIO_ADDRESSES_MAX: usize = 200;

/// The first byte of encoded events.
const PLAIN: u8 = 1;
const DEFLATED: u8 = 2;
/// More bytes than this are compressed.
const PLAIN_MAX: usize = 256;
const INFLATED_MAX: usize = 32 << 20;

/// Something that a daemon has seen or done. Times are microseconds since its start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each variant's text covers its fields")]
pub enum Event {
    /// This configuration is active.
    Configured(Box<Outline>),
    /// The daemon's lease ends at this time, or it has none.
    Lease(Option<u64>),
    /// The last heartbeat of a node has arrived at this time.
    Heard(IpAddr, u64),
    /// Whether the daemon is still starting.
    Starting(bool),
    /// Whether a check of the whole node is down.
    Unhealthy(bool),
    /// Whether the daemon assigns the addresses.
    Leads(bool),
    /// The leader, as far as the daemon knows.
    Leader(Option<IpAddr>),
    /// The node that serves an address, as far as the daemon knows.
    Holder { address: IpAddr, node: Option<IpAddr> },
    /// Whether the kernel has an address on an interface.
    Placed { address: IpAddr, interface: String, is_present: bool },
    /// Whether the fence blocks an address even during a lease.
    Blocked(IpAddr, bool),
    /// A line of the log.
    Logged(Box<Logged>),
    /// An operator's request in the control protocol, and the node that it names.
    Request { json: String, node: Option<IpAddr> },
    /// The daemon was told to stop.
    Stop,
    /// A peer's kernel has closed a connection.
    Closed,
    /// A node was drained before this snapshot.
    WasDrained(IpAddr),
    /// A check was down before this snapshot.
    WasDown(String),
    /// The daemon has added an entry to its move history.
    Moved(Box<Move>),
    /// The values behind the sentence of the [`Logged`] event just before. Releases up to 0.8.0 do not record them.
    Explained(Explanation),
}

/// What an account needs to know of a log event, beyond its [`Logged`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each variant's text covers its fields")]
pub enum Explanation {
    /// Whether the check that is down has timed out.
    CheckDown { has_timed_out: bool },
    /// The cause of a move, in the JSON of the stored history. Commands and their output are redacted.
    Moved { cause: String },
}

/// An entry of the history that `standin why` prints.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    /// The floating address.
    pub address: IpAddr,
    /// The node that held it.
    pub from: Option<IpAddr>,
    /// The node that holds it now.
    pub to: Option<IpAddr>,
    /// When the move began, in microseconds since 1970.
    pub unix_micros: i64,
    /// The downtime that has ended with it in microseconds, if the daemon knows that.
    pub downtime: Option<u64>,
    /// The downtime is an upper bound.
    pub at_most: bool,
}

/// What an account needs of a configuration. Durations are in microseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outline {
    /// In the order of the file.
    pub nodes: Vec<IpAddr>,
    /// The nodes' names.
    pub names: BTreeMap<IpAddr, String>,
    /// The nodes' addresses on further heartbeat paths.
    pub additional_addresses: BTreeMap<IpAddr, Vec<IpAddr>>,
    /// The floating addresses.
    pub addresses: Vec<IpAddr>,
    /// The health checks.
    pub checks: Vec<Check>,
    /// The interval of heartbeats.
    pub heartbeat: u64,
    /// The length of a lease.
    pub lease: u64,
    /// The settings of a scenario with these nodes; empty if they are unknown.
    pub scenario: Vec<(String, String)>,
}

/// The options of a health check that decide how late it reports a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "they are named as in standin.toml")]
pub struct Check {
    pub name: String,
    pub every: u64,
    pub down_after: u32,
    pub up_after: u32,
}

/// A log event.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Logged {
    /// Its released name, such as `node-dead`.
    pub kind: String,
    /// Whether it is a warning or an error.
    pub is_warning: bool,
    /// Its sentence, in which commands and their output are redacted.
    pub text: String,
    /// The floating addresses that it is about.
    pub addresses: Vec<IpAddr>,
    /// The node that it is about, or the two ends of a move.
    pub nodes: Vec<IpAddr>,
    /// The check or interface that it is about, or the reason for a move.
    pub subject: String,
}

impl Logged {
    /// Whether the check that it reports as down has timed out.
    #[must_use]
    pub fn has_timed_out(&self, explanation: Option<&Explanation>) -> bool {
        match explanation {
            Some(Explanation::CheckDown { has_timed_out }) => *has_timed_out,
            Some(Explanation::Moved { .. }) | None => frozen_text::has_timed_out(self),
        }
    }

    /// Words for the cause of the move that it reports. They have no time of day, since an account has its own timeline.
    #[must_use]
    pub fn describe_cause(&self, explanation: Option<&Explanation>) -> String {
        if let Some(Explanation::Moved { cause }) = explanation
            && let Ok(cause) = serde_json::from_str::<Cause>(cause)
            && !matches!(cause, Cause::Stored(_))
        {
            return cause.without_last_heard().describe(standin_cluster::Reader::OPERATOR);
        }
        frozen_text::brief_reason(self).into()
    }
}

/// The bytes that follow a record. Each event has its length, so that a reader can skip one that it does not know.
#[must_use]
pub fn encode(events: &[Event]) -> Vec<u8> {
    let (mut all, mut one) = (vec![PLAIN], Vec::new());
    for event in events {
        one.clear();
        append(event, &mut one);
        append(&one.len(), &mut all);
        all.extend_from_slice(&one);
    }
    if all.len() <= PLAIN_MAX { all } else { [vec![DEFLATED], compress_to_vec(&all[1..], 2)].concat() }
}

/// The events that this release knows. `None` if no events were recorded here.
#[must_use]
pub fn decode(bytes: &[u8]) -> Option<Vec<Event>> {
    let all: Cow<'_, [u8]> = match bytes.split_first()? {
        (&PLAIN, rest) => rest.into(),
        (&DEFLATED, rest) => decompress_to_vec_with_limit(rest, INFLATED_MAX).ok()?.into(),
        _ => return None,
    };
    let (mut rest, mut events) = (&all[..], Vec::new());
    while !rest.is_empty() {
        let (one, after) = postcard::take_from_bytes::<&[u8]>(rest).ok()?;
        events.extend(postcard::from_bytes::<Event>(one).ok());
        rest = after;
    }
    Some(events)
}

/// Reads the events of a recording without running a machine.
#[derive(Debug)]
pub struct Reader {
    /// The configuration at the first snapshot.
    pub outline: Outline,
    first: Vec<Event>,
    deriver: Deriver,
}

impl Reader {
    /// `None` if the recording does not show what its daemon began with.
    #[must_use]
    pub fn new(part: &Part<'_>) -> Option<Self> {
        let frame = frames(part.frames).next()?;
        let Record::Snapshot { state, .. } = frame.record else { return None };
        let mut deriver = Deriver::new(part.header.node);
        let first = decode(frame.events)
            .or_else(|| json_0_3::snapshot(state, part.first, &mut deriver))
            .or_else(|| derive::from_start(part))?;
        let Some(Event::Configured(outline)) = first.first() else { return None };
        Some(Self { outline: Outline::clone(outline), first, deriver })
    }

    /// Calls `each` with the time and the events of every snapshot and input. Returns whether any had to be derived.
    pub fn read(self, part: &Part<'_>, each: &mut dyn FnMut(u64, Vec<Event>)) -> bool {
        let Self { first, mut deriver, .. } = self;
        deriver.follow(&first);
        each(part.first, first);
        let (mut at, mut input, mut is_derived, mut any_derived) = (part.first, None, false, false);
        for frame in frames(part.frames).skip(1) {
            let events = if let Some(time) = frame.record.input_time() {
                (at, input) = (time, Some(frame.record));
                continue;
            } else if let Record::Decisions(decisions) = frame.record {
                let recorded = decode(frame.events);
                is_derived = recorded.is_none();
                any_derived |= is_derived;
                recorded.or_else(|| Some(deriver.turn(at, &input.take()?, decisions))).unwrap_or_default()
            } else if let Record::Mark { cause, .. } = frame.record {
                is_derived.then(|| derive::mark(cause)).into_iter().collect()
            } else {
                // Of a later snapshot only these can be news: the observer does not poll them after every input.
                let is_polled = |event: &Event| matches!(event, Event::Holder { .. } | Event::Leader(_));
                decode(frame.events).into_iter().flatten().filter(is_polled).collect()
            };
            deriver.follow(&events);
            each(at, events);
        }
        // The last input may have no decisions.
        each(at, Vec::new());
        any_derived
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_event_keeps_its_bytes() {
        let (address, text) = (IpAddr::from([9, 9, 9, 9]), |text: &str| text.to_owned());
        let outline = Outline {
            nodes: vec![address],
            names: [(address, text("n"))].into(),
            checks: vec![Check { name: text("c"), every: 3, down_after: 4, up_after: 5 }],
            heartbeat: 6,
            lease: 7,
            scenario: vec![(text("k"), text("v"))],
            ..Outline::default()
        };
        let logged =
            Logged { kind: text("k"), nodes: vec![address], subject: text("s"), ..Logged::default() };
        let moved =
            Move { address, from: None, to: Some(address), unix_micros: 3, downtime: Some(7), at_most: true };
        let all: [(Event, &[u8]); 19] = [
            (
                Event::Configured(outline.into()),
                b"\x01\0\t\t\t\t\x01\0\t\t\t\t\x01n\0\0\x01\x01c\x03\x04\x05\x06\x07\x01\x01k\x01v",
            ),
            (Event::Lease(Some(300)), &[1, 172, 2]),
            (Event::Heard(address, 5), &[0, 9, 9, 9, 9, 5]),
            (Event::Starting(true), &[1]),
            (Event::Unhealthy(true), &[1]),
            (Event::Leads(true), &[1]),
            (Event::Leader(None), &[0]),
            (Event::Holder { address, node: None }, &[0, 9, 9, 9, 9, 0]),
            (Event::Placed { address, interface: text("e"), is_present: true }, &[0, 9, 9, 9, 9, 1, b'e', 1]),
            (Event::Blocked(address, true), &[0, 9, 9, 9, 9, 1]),
            (Event::Logged(logged.into()), &[1, b'k', 0, 0, 0, 1, 0, 9, 9, 9, 9, 1, b's']),
            (Event::Request { json: text("{}"), node: None }, b"\x02{}\0"),
            (Event::Stop, &[]),
            (Event::Closed, &[]),
            (Event::WasDrained(address), &[0, 9, 9, 9, 9]),
            (Event::WasDown(text("c")), b"\x01c"),
            (Event::Moved(moved.into()), &[0, 9, 9, 9, 9, 0, 1, 0, 9, 9, 9, 9, 6, 1, 7, 1]),
            (Event::Explained(Explanation::CheckDown { has_timed_out: true }), &[0, 1]),
            (Event::Explained(Explanation::Moved { cause: text("{}") }), b"\x01\x02{}"),
        ];
        for (kind, (event, fields)) in (0..=17).chain([17]).zip(all) {
            let (events, bytes) = (vec![event], [&[1, fields.len() as u8 + 1, kind][..], fields].concat());
            assert_eq!(encode(&events), bytes);
            assert_eq!(decode(&bytes), Some(events));
        }
    }

    #[test]
    fn an_explanation_counts_and_not_the_sentence() {
        let line = Logged { text: "check web is down: timed out".into(), ..Logged::default() };

        assert!(!line.has_timed_out(Some(&Explanation::CheckDown { has_timed_out: false })));
        assert!(Logged::default().has_timed_out(Some(&Explanation::CheckDown { has_timed_out: true })));
    }

    #[test]
    fn a_cause_of_a_later_release_is_shown_by_its_sentence() {
        let line = Logged { subject: "the rack was flooded".into(), ..Logged::default() };
        let explanation = Explanation::Moved { cause: r#"{"kind":"flood"}"#.into() };

        assert_eq!(line.describe_cause(Some(&explanation)), line.subject);
    }

    #[test]
    fn unknown_events_are_skipped_and_many_are_compressed() {
        assert_eq!(decode(&[PLAIN, 3, 99, 1, 2, 1, 12]), Some(vec![Event::Stop]));
        assert_eq!((decode(&[]), decode(&[PLAIN]), decode(&[PLAIN, 9])), (None, Some(Vec::new()), None));
        let many = vec![Event::Closed; 1_000];
        assert!(encode(&many).len() < 100 && decode(&encode(&many)) == Some(many));
    }
}
